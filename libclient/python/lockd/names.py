# SPDX-License-Identifier: Apache-2.0
"""Names of nodes: `conf/port` stands for `/ls/local/conf/port`, as with lockctl."""

from __future__ import annotations

from lockd.errors import Invalid

LOCAL = "/ls/local"
PATH_MAX = 1024  # Bytes below the cell's root.
_SENT_MAX = 4096  # Bytes of a full name.  The cell refuses shorter ones that exceed PATH_MAX.


def full_name(name: str) -> bytes:
    """The name in the form that the cell expects.  "" is the root."""
    if not isinstance(name, str):
        raise TypeError(f"a name must be a str, not {type(name).__name__}")
    full = name if name.startswith("/") else f"{LOCAL}/{name}" if name else LOCAL
    if full != LOCAL and not full.startswith("/ls/"):
        raise Invalid(f"{name!r}: names look like conf/port, or begin with /ls/CELL/")
    encoded = encode(full.rstrip("/"))
    if len(encoded) > _SENT_MAX:
        raise Invalid(f"{name[:60]}...: a path has at most {PATH_MAX} bytes; shorten it")
    return encoded


def encode(name: str) -> bytes:
    """For the library."""
    if not isinstance(name, str):
        raise TypeError(f"a name or sequencer must be a str, not {type(name).__name__}")
    try:
        encoded = name.encode()
    except UnicodeEncodeError as error:
        raise Invalid(f"{name!r}: names are valid Unicode text: {error.reason}") from None
    if b"\0" in encoded:
        raise Invalid(f"{name!r}: a name can't contain NUL characters")
    return encoded


def within(name: str, root: str) -> str:
    """The part of a full name below `root`; "" for `root` itself.  Events name the cell, where the
    program may have used `local`."""
    return "/".join(name.split("/")[len(root.split("/")):])


def path_in_cell(name: bytes) -> bytes:
    """The part of a full name that is the same for each spelling of the cell."""
    return b"".join(name.split(b"/", 3)[3:])


def shown_name(name: str, given: str) -> str:
    """An event's full name, in the form of the name that the program has `given`."""
    return name if given.startswith("/") else "/".join(name.split("/")[3:])

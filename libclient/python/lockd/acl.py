# SPDX-License-Identifier: Apache-2.0
"""Access lists.  Each call returns its steps; see core.py."""

from __future__ import annotations

import codecs
import re
from dataclasses import dataclass
from typing import Iterable, List, Optional

from lockd import calls, writes
from lockd._native import ffi, lib
from lockd.core import ANSWERED, Deadline, Owned, Steps, read
from lockd.errors import Conflict, Invalid, NotFound, text_of
from lockd.names import LOCAL, encode, full_name
from lockd.operations import Put

NAME_MAX = 64  # Bytes of a list's name.
PRINCIPAL_MAX = 64

_INCLUSION = re.compile(r"list[ \t]+(.+)", re.IGNORECASE)


@dataclass(frozen=True)
class Acl:
    """The names of a node's access lists.  "" allows everyone."""

    read: str
    write: str
    change: str


def acl(client: Owned, name: str, timeout: Optional[float]) -> Steps[Acl]:
    path = full_name(name)
    answer = yield from read(client, name or LOCAL, lambda native, _, ms, note:
                             lib.lockd_get_acl_async(native, path, ffi.NULL, ms, ANSWERED, note),
                             timeout)
    return Acl(text_of(answer.acl.read), text_of(answer.acl.write), text_of(answer.acl.change))


def principals(client: Owned, name: str, timeout: Optional[float]) -> Steps[List[str]]:
    file = yield from calls.get(client, _file_of(name), "linearizable", None, timeout)
    return list(filter(None, map(_entry_of, _lines_of(file.content))))


def add(client: Owned, name: str, entries: Iterable[str], timeout: Optional[float]) -> Steps[None]:
    return _edit(client, name, entries, timeout, adds=True)


def remove(client: Owned, name: str, entries: Iterable[str], timeout: Optional[float]
           ) -> Steps[None]:
    return _edit(client, name, entries, timeout, adds=False)


def _edit(client: Owned, name: str, entries: Iterable[str], timeout: Optional[float], *, adds: bool
          ) -> Steps[None]:
    """Changes some lines of a list, and keeps its comments and other clients' changes."""
    path, deadline, given = _file_of(name), Deadline(timeout), dict.fromkeys(map(_checked, entries))
    while True:
        try:
            file = yield from calls.get(client, path, "linearizable", None, deadline.left)
        except NotFound:
            if not adds:
                raise
            file = None
        old = [] if file is None else _lines_of(file.content)
        if adds:
            present = set(map(_entry_of, old))
            lines = old + [entry.encode() for entry in given if entry not in present]
        else:
            lines = [line for line in old if _entry_of(line) not in given]
        if file is not None and lines == old:
            return
        content = b"".join(line + b"\n" for line in lines)
        put = (Put(path, content, 0) if file is None
               else Put(path, content, file.generation, if_instance=file.stat.instance))
        try:
            yield from writes.write(client, put, deadline.left)
            return
        except (Conflict, NotFound):
            if deadline.left == 0:
                raise Conflict(f"{path}: not changed, because other clients keep changing it; try "
                               "again later") from None


def _file_of(name: str) -> str:
    if not 1 <= len(encode(name)) <= NAME_MAX or "/" in name:
        raise Invalid(f"{name!r}: the name of an access list has 1 to {NAME_MAX} bytes and no "
                      'slash; pass "admins" for the file acl/admins')
    return f"acl/{name}"


def _lines_of(content: bytes) -> List[bytes]:
    lines = content.removeprefix(codecs.BOM_UTF8).split(b"\n")
    return lines if lines[-1] else lines[:-1]


def _entry_of(line: bytes) -> str:
    """A principal or "list NAME"; "" for a comment."""
    text = line.partition(b"#")[0].strip(b" \t\r").decode("utf-8", "backslashreplace")
    included = _INCLUSION.fullmatch(text)
    return f"list {included[1]}" if included else text


def _checked(entry: str) -> str:
    """Refuses text that would be read as something else, such as two lines."""
    if not isinstance(entry, str):
        raise TypeError(f"pass each principal as a str, not as a {type(entry).__name__}")
    line = encode(entry)
    if entry.startswith("list ") and b"\n" not in line and _entry_of(line) == entry:
        _file_of(entry.removeprefix("list "))
    elif not re.fullmatch(f"[!-~]{{1,{PRINCIPAL_MAX}}}", entry) or "#" in entry:
        raise Invalid(f"{entry!r}: a principal has 1 to {PRINCIPAL_MAX} ASCII characters, without "
                      'blanks and #; "list NAME" includes another list')
    return entry

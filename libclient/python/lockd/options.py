# SPDX-License-Identifier: Apache-2.0
"""How to reach a cell: arguments of connect(), or else the environment variables of lockctl."""

from __future__ import annotations

import inspect
import math
import os
import re
from dataclasses import dataclass
from typing import Any, Callable, Dict, Iterable, List, Optional, Union

from lockd import pipes
from lockd._native import ffi, lib
from lockd.errors import Invalid, error_of, text_of
from lockd.session import SessionCallback

LEASE_MIN, LEASE_MAX = 1.0, 60.0
DRIFT_MAX = 0.2  # More would leave too little time to renew a lease before its locks are lost.
FOREVER_MS = 2**31 - 1  # The library counts timeouts in an int.
WHY_MAX = 1024  # Bytes of an explanation from the library.
_PPM = 1_000_000

_VARIABLES = {
    "endpoints": "LOCKD_ENDPOINTS", "ca": "LOCKD_CA", "cert": "LOCKD_CERT", "key": "LOCKD_KEY",
    "tls_name": "LOCKD_TLS_NAME", "credential": "LOCKD_CREDENTIAL_FILE",
}
_FILES = ("ca", "cert", "key", "credential")
_ONLY_GIVEN = "LOCKD_ONLY_GIVEN"
_OFF = ("", "0", "false", "no", "off")


def milliseconds(timeout: Optional[float]) -> int:
    """A timeout for the library.  None means forever."""
    if timeout is None:
        return int(lib.LOCKD_FOR_EVER)
    if not isinstance(timeout, (int, float)):
        raise TypeError(f"a timeout must be a number of seconds, not {type(timeout).__name__}")
    if not timeout >= 0:  # Also refuses NaN.
        raise Invalid(f"a timeout of {timeout} s; it must be 0 or more seconds, or None for "
                      "no limit")
    ms = timeout * 1000
    return int(lib.LOCKD_FOR_EVER) if ms > FOREVER_MS else -int(-ms // 1)


@dataclass(frozen=True)
class Options:
    """Checked arguments of connect()."""

    timeout: float
    lease: float
    label: Optional[str]
    endpoints: Optional[str]
    ca: Optional[str]
    cert: Optional[str]
    key: Optional[str]
    tls_name: Optional[str]
    credential: Optional[str]
    cache: bool
    on_session: Optional[SessionCallback]
    only_given: bool
    grace: float
    connect_timeout: float
    clock_drift: float

    def to_native(self, keep: List[Any]) -> Any:
        """The struct for lockd_client_new().  It is valid as long as `keep` is."""
        options = ffi.new("struct lockd_client_options *")
        options.size = ffi.sizeof("struct lockd_client_options")
        options.only_given = bool(self.only_given)
        options.connect_ms = milliseconds(self.connect_timeout)
        options.drift_ppm = math.ceil(self.clock_drift * _PPM)
        source = self if redirect is None else redirect(self)
        for member in (*_VARIABLES, "label"):
            value = getattr(source, member)
            if value is not None:
                keep.append(ffi.new("char[]", value.encode("utf-8", "surrogateescape")))
                setattr(options, member, keep[-1])
        return options

    def variables(self) -> Dict[str, Optional[str]]:
        """The environment with which lockctl acts as this client.  None: remove the variable."""
        source = self if redirect is None else redirect(self)
        texts = {variable: getattr(source, member) for member, variable in _VARIABLES.items()}
        return {**texts, _ONLY_GIVEN: "1" if self.only_given else None}


# Set by lockd.testing, which directs all clients of the process to its cell.
redirect: Optional[Callable[[Options], Options]] = None


def make_options(endpoints: Union[str, Iterable[str], None], timeout: Optional[float], lease: float,
                 label: Optional[str], *, cache: bool, only_given: bool, grace: float,
                 connect_timeout: float, clock_drift: float, on_session: Optional[SessionCallback],
                 **files: Union[str, os.PathLike[str], None]) -> Options:
    """Raises Invalid with the reason, without contacting the cell."""
    if not LEASE_MIN * 1000 <= milliseconds(lease) <= LEASE_MAX * 1000:
        raise Invalid(f"a lease of {lease} s; it must be {LEASE_MIN:.0f} to "
                      f"{LEASE_MAX:.0f} seconds")
    timeout = math.inf if timeout is None else timeout
    milliseconds(timeout)
    _check_range("grace", grace, FOREVER_MS // 1000)
    _check_range("connect_timeout", connect_timeout, LEASE_MAX)
    _check_range("clock_drift", clock_drift, DRIFT_MAX)
    if on_session is not None and not callable(on_session):
        raise TypeError(f"on_session must be a function, not {type(on_session).__name__}")
    if inspect.iscoroutinefunction(on_session):
        raise TypeError("on_session must be a plain function; it can start a task")
    given = {name: None if value is None else os.fsdecode(value) for name, value in files.items()}
    if endpoints is not None:
        given["endpoints"] = _join(endpoints)
    texts = {name: given.get(name) or os.environ.get(variable) or None
             for name, variable in _VARIABLES.items()}
    texts["endpoints"] = _tidy(texts["endpoints"])
    for name, value in (*texts.items(), ("label", label)):
        if value is not None and not isinstance(value, str):
            raise TypeError(f"{name} must be a str, not {type(value).__name__}")
        if value is not None and "\0" in value:
            raise Invalid(f"{name}: it has a NUL character")
        if name in _FILES and "\n" in (value or ""):
            raise Invalid(f"{name}: pass the name of a file, not its content")  # A secret.
    only_given = only_given or os.environ.get(_ONLY_GIVEN, "").strip().lower() not in _OFF
    paths = {name: path for name, path in texts.items() if name in _FILES and path is not None}
    texts.update({name: pipes.rereadable(name, path) for name, path in paths.items()})
    options = Options(timeout=timeout, lease=lease, label=label, cache=cache,
                      only_given=only_given, on_session=on_session, grace=grace,
                      connect_timeout=connect_timeout, clock_drift=clock_drift, **texts)
    _check(options, paths)
    return options


def _check_range(name: str, value: float, most: float) -> None:
    """Refuses 0, for which the library would use its default."""
    if not isinstance(value, (int, float)):
        raise TypeError(f"{name} must be a number, not {type(value).__name__}")
    if not 0 < value <= most:
        raise Invalid(f"{name}={value}; it must be more than 0, and at most {most}")


def _join(endpoints: Union[str, Iterable[str]]) -> str:
    if isinstance(endpoints, str):
        return endpoints
    listed = list(endpoints) if isinstance(endpoints, Iterable) else []
    if not listed or not all(isinstance(each, str) for each in listed):
        raise TypeError('endpoints are like "10.0.0.1:7400,10.0.0.2:7400", or a list of such texts')
    return ",".join(listed)


def _tidy(endpoints: Optional[str]) -> Optional[str]:
    """Without the blanks, line ends and last comma that a file or a shell may have left."""
    parts = [part.strip() for part in (endpoints or "").split(",")]
    return ",".join(part for part in parts if part) or endpoints


def _check(options: Options, paths: Dict[str, str]) -> None:
    """`paths` are the files as the program has named them."""
    keep: List[Any] = []
    why = ffi.new("char[]", WHY_MAX)
    lib.lockd_client_check(options.to_native(keep), why, WHY_MAX)
    if why[0] != b"\0":
        text = text_of(why)
        for name, path in paths.items():
            copy = getattr(options, name)
            if copy != path:
                text = f"the pipe {path}".join(re.split(rf"{copy}\b", text))
        raise Invalid(f"connect: {text}")


def new_client(options: Options, log_note: Any) -> Any:
    """A client of the library, which reports its log lines to the note."""
    keep: List[Any] = []
    native = options.to_native(keep)
    native.log = ffi.addressof(lib, "note_log")
    native.log_context = log_note
    client = ffi.new("struct lockd_client **")
    rc = lib.lockd_client_new(native, client)
    if rc != lib.LOCKD_OK:
        raise error_of(rc, "connect")
    return client[0]

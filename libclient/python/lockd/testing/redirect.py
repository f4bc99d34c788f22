# SPDX-License-Identifier: Apache-2.0
"""Directs the clients of this process and its subprocesses to a temporary cell."""

from __future__ import annotations

import contextlib
import dataclasses
import os
from typing import Dict, Iterator, List

from lockd import options
from lockd.cell import Cell, _cells
from lockd.errors import Invalid

# With lockctl's, which name the session and locks of a parent process.
VARIABLES = ("LOCKD_ENDPOINTS", "LOCKD_CA", "LOCKD_CERT", "LOCKD_KEY", "LOCKD_TLS_NAME",
             "LOCKD_CREDENTIAL_FILE", "LOCKD_ONLY_GIVEN", "LOCKD_SESSION",
             "LOCKD_SEQUENCER", "LOCKD_SEQUENCERS")

_running: List[str] = []  # The endpoints of each temporary cell, the newest last.


def environment(endpoints: str) -> Dict[str, str]:
    """A copy of the environment that names only this cell."""
    others = {name: value for name, value in os.environ.items() if name not in VARIABLES}
    return {**others, "LOCKD_ENDPOINTS": endpoints}


def refuse_real_clients() -> None:
    """Raises Invalid if a client is connected to a cell that isn't temporary."""
    real = [] if _running else connected()
    if real:
        raise Invalid(f"{real[0]!r} is already in use, and tests must not reach that cell; "
                      "import the application later, or run pytest with `-p lockd.testing`")


@contextlib.contextmanager
def to(endpoints: str) -> Iterator[None]:
    before = {name: os.environ[name] for name in VARIABLES if name in os.environ}
    _running.append(endpoints)
    set_environment()
    options.redirect = _redirected
    try:
        yield
    finally:
        _running.remove(endpoints)
        options.redirect = _redirected if _running else None
        os.environ.pop("LOCKD_ENDPOINTS", None)
        os.environ.update(before)


def set_environment() -> None:
    """Directs subprocesses to the newest temporary cell."""
    for name in VARIABLES:
        os.environ.pop(name, None)
    os.environ["LOCKD_ENDPOINTS"] = _running[-1]


def connected() -> List[Cell]:
    """The clients of this process that are in use."""
    return [cell for cell in list(_cells) if cell._link is not None and not cell._closed]


def disconnect(endpoints: str, older: List[Cell]) -> None:
    """Ends the sessions with a cell that is about to stop.  The `older` clients were connected
    before it started.  The next use connects a client again, so one that a module has made at
    import also works with the next temporary cell."""
    for cell in connected():
        link = cell._link
        if link and cell not in older and str(_redirected(cell._options).endpoints) in endpoints:
            cell._link = None
            link.close()


def _redirected(given: options.Options) -> options.Options:
    addresses = {address for endpoints in _running for address in endpoints.split(",")}
    is_temporary = set((given.endpoints or "").split(",")) <= addresses
    return dataclasses.replace(given, endpoints=given.endpoints if is_temporary else _running[-1],
                               ca=None, cert=None, key=None, tls_name=None, credential=None)

# SPDX-License-Identifier: Apache-2.0
"""Lets the clients of this process learn at once of an expiry, or of restored files."""

from __future__ import annotations

import asyncio
import gc
import os
from typing import Any, Collection, Dict, List

from lockd import threads
from lockd._native import ffi, lib
from lockd.aio import loop
from lockd.core import Deadline, Session
from lockd.errors import text_of
from lockd.names import LOCAL
from lockd.testing import redirect
from lockd.written import Written


class Clients:
    """Sends a request in each of these sessions, which the cell refuses."""

    def __init__(self, ids: Collection[str]) -> None:
        self.sessions: Dict[str, Session] = {}  # By id: the ones that this process has.
        self._stalled: List[loop.Link] = []  # Their event loop can't run while the caller waits.
        for link in [each for each in gc.get_objects() if type(each) in (threads.Link, loop.Link)]:
            session = getattr(link, "_session", None)
            if session is None or link.pid != os.getpid():
                continue
            found = text_of(lib.lockd_session_id(session.owned.pointer))
            if found not in ids:
                continue
            if not isinstance(link, threads.Link) and link.loop.is_closed():
                continue
            self.sessions[found] = session
            if isinstance(link, threads.Link):
                _request(link)
            elif link.loop.is_running() and link.loop is not asyncio._get_running_loop():
                link.loop.call_soon_threadsafe(_request, link)
            else:
                _request(link)
                self._stalled.append(link)

    def untold(self) -> bool:
        """Whether a client has yet to process the refusal."""
        for link in self._stalled:
            if not link.closed:
                link._turn()
        return any(session.alive for session in self.sessions.values())


def await_mirrors(names: List[str]) -> None:
    """Waits until the mirrors for threads show these nodes.  A module may keep one across tests."""
    for link in [cell._link for cell in redirect.connected()]:
        if isinstance(link, threads.Link):
            link._await_mirrors(Written([name.encode() for name in names], Deadline(None)))


def _request(link: Any) -> None:
    client, session = link._client, link._session
    if client is not None and session is not None:  # The root exists, so this never changes it.
        lib.lockd_create_async(client.pointer, session.owned.pointer, LOCAL.encode(),
                               lib.LOCKD_DIRECTORY, lib.LOCKD_FOR_EVER, ffi.NULL, ffi.NULL)

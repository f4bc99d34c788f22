# SPDX-License-Identifier: Apache-2.0
"""Closes the session of an asyncio cell that the program has dropped, or left open at its end.

The event loop may have ended by then, so the client is driven here until the cell has answered.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import os
import weakref
from typing import Callable, Optional

from lockd._native import lib
from lockd.core import Deadline, Owned, Session
from lockd.exits import close_at_exit
from lockd.threads import Calls, close_session
from lockd.waiting import Event, Inbox, start_thread

_POLL = 0.002  # A monkey patch removes select.poll(), and select() fails for high descriptors.


class Leftover:
    """What remains of a Link.  It keeps neither the Link nor its locks alive."""

    def __init__(self, loop: asyncio.AbstractEventLoop, client: Owned, timeout: float) -> None:
        self.pid = os.getpid()
        self._loop = loop
        self._client: Optional[Owned] = client
        self._timeout = timeout
        self._session: Optional[Owned] = None
        self._holders: Callable[[], Optional[Session]] = lambda: None
        self._done = Event()
        close_at_exit(self)

    def follow(self, session: Session) -> None:
        self._session, self._holders = session.owned, weakref.ref(session)

    def forget(self) -> None:
        """The program has closed the cell."""
        self._client = self._session = None
        self._done.set()

    def abandon(self) -> None:
        """The program has dropped the cell.  For any thread; doesn't wait."""
        if self.pid == os.getpid():
            self._where_safe(self._leave_in_background)

    def begin_close(self) -> Callable[[], None]:
        """The process ends."""
        deadline = Deadline(self._timeout)
        runs_elsewhere = self._loop.is_running() and asyncio._get_running_loop() is not self._loop
        if runs_elsewhere:
            self._where_safe(self._leave_in_background)
        finish = None if runs_elsewhere else self._leave()

        def wait() -> None:
            if finish is not None:
                finish()
            self._done.wait(deadline.left)
        return wait

    def _where_safe(self, function: Callable[[], None]) -> None:
        """While the loop runs, only its thread may use the client, and only between callbacks."""
        if self._loop.is_running():
            with contextlib.suppress(RuntimeError):  # It has just been closed.
                self._loop.call_soon_threadsafe(function)
                return
        function()

    def _leave_in_background(self) -> None:
        finish = self._leave()
        try:
            start_thread(finish, "lockd-close")
        except RuntimeError:  # The interpreter is shutting down.
            finish()

    def _leave(self) -> Callable[[], None]:
        """Takes the client from the loop, and begins to close its session."""
        client, session, self._client = self._client, self._session, None
        if client is None:
            return lambda: None
        holders, deadline = self._holders(), Deadline(self._timeout)
        if holders is not None:
            while holders.holders:
                with contextlib.suppress(RuntimeError):  # A task of a closed loop can't be woken.
                    holders.end_holders()
        if not self._loop.is_closed():
            self._loop.remove_reader(lib.lockd_fd(client.pointer))
        calls = Calls([] if session is None else [close_session(session, deadline)])
        lib.lockd_process(client.pointer)
        return functools.partial(self._drive, client, calls, deadline)

    def _drive(self, client: Owned, calls: Calls, deadline: Deadline) -> None:
        pause = Inbox()
        while True:
            lib.lockd_process(client.pointer)
            calls.wait(0)
            if calls.waiting == 0 or deadline.left == 0:
                break
            pause.take(_POLL)
        self.forget()

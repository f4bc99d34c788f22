# SPDX-License-Identifier: Apache-2.0
"""Locks and elections for threads."""

from __future__ import annotations

import logging
import os
import threading
from types import TracebackType
from typing import Callable, Optional, Type, TypeVar

from lockd import core
from lockd.errors import LockLost
from lockd.grant import Grant, RequestBase
from lockd.threads import Link
from lockd.values import Content, content_of

H = TypeVar("H", bound="Held")

_log = logging.getLogger("lockd")


class Lost(threading.Event):
    """Set when a lock is about to be lost.

    After a pause of the whole program, its other threads may run before the one that sets this.  So
    is_set() and wait() also check the clock."""

    def __init__(self, session: core.Session) -> None:
        super().__init__()
        self._session = session

    def is_set(self) -> bool:
        session = self._session
        if not super().is_set() and session.left <= 0 and session.end_if_due() is None:
            self.set()  # Another thread may be ending the lock, and not have set this yet.
        return super().is_set()

    def wait(self, timeout: Optional[float] = None) -> bool:
        return super().wait(timeout) or self.is_set()


class Held(Grant):
    """A lock that this program holds.

    `lost` is set when the program gives it back, or else some seconds before the cell can grant it
    to another client."""

    lost: threading.Event

    def __init__(self, cell: Callable[[], Link], lock: core.Lock,
                 on_lost: Optional[Callable[[Held], object]]) -> None:
        super().__init__(lock)
        self.lost = Lost(lock.session)
        self._cell = cell  # It must live as long as its locks.
        self._link = link = cell()
        self._on_lost = on_lost
        self._margin = lock.session.margin
        self._in_block = False
        link.hold(lock.session, self)

    def release(self) -> None:
        """Gives the lock back.  Raises LockLost if it was lost meanwhile."""
        lock = self._leave()
        if lock is not None:
            try:
                problem = self._link.run(core.release(lock, self._link.options.timeout))
            except BaseException:  # A signal may have come before it began.
                core.give_up(lock)
                raise
            if problem is not None:
                raise problem

    def __enter__(self: H) -> H:
        if self.valid_for == 0:
            self.release()  # Raises LockLost, unless it was released before.
            raise self._loss()
        self._in_block = True
        self._adopt()
        return self

    def __exit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException],
                 trace: Optional[TracebackType]) -> None:
        try:
            self.release()
        except LockLost as lost:
            if error is None or (isinstance(error, Exception) and not isinstance(error, LockLost)):
                raise lost from error

    def _end(self) -> None:
        if self._pid != os.getpid():
            threading.Event.__init__(self.lost)  # A thread of the parent may have locked it.
        self.lost.set()

    def _report_loss(self) -> None:
        self._link.call_later(self._margin, self._give_up_idle)  # The program needs that to stop.
        try:  # On a thread of its own, because a log handler or on_lost may wait.
            threading.Thread(target=self._tell, name="lockd-lost", daemon=True).start()
        except RuntimeError as error:  # There are too many, or the program ends.
            core.log(logging.ERROR, "the lock %s is lost, and on_lost can't run: %s", self.name,
                     error)

    def _tell(self) -> None:
        core.log(logging.WARNING, "the lock %s is lost", self.name)
        if self._on_lost is not None:
            try:
                self._on_lost(self)
            except Exception:
                _log.exception("on_lost for %s", self.name)

    def _give_up_idle(self) -> None:
        if not self._in_block:  # The end of a block gives it back.
            self._give_up()


class Term(Held):
    """The time for which this program leads."""

    def proclaim(self, value: Content) -> None:
        """Publishes a new value."""
        lock = self._lock
        if lock is None:
            raise self._loss()
        self._link.run(core.proclaim(lock, content_of(value), self._link.options.timeout))


class Request(RequestBase[H]):
    """What lock() and elect() return: a context manager.  Without a block, acquire() takes the
    lock, and release() of this object or of the result gives it back."""

    def __init__(self, cell: Callable[[], Link], kind: Type[H], options: core.LockOptions,
                 timeout: Optional[float], on_lost: Optional[Callable[[Held], object]]) -> None:
        super().__init__(options, timeout)
        if on_lost is not None and not callable(on_lost):
            raise TypeError(f"on_lost must be a function, not {type(on_lost).__name__}")
        self._cell = cell
        self._kind = kind
        self._on_lost = on_lost

    def acquire(self) -> H:
        """Waits for the lock."""
        self._take()
        try:
            return self._ask()
        finally:
            self._free()

    def release(self) -> None:
        """Gives the lock back.  Raises LockLost if it was lost meanwhile."""
        self._acquired().release()

    def __enter__(self) -> H:
        self._take()
        try:
            return self._ask().__enter__()
        except BaseException:
            self._free()
            raise

    def __exit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException],
                 trace: Optional[TracebackType]) -> None:
        try:
            self._acquired().__exit__(kind, error, trace)
        finally:
            self._free()

    def _ask(self) -> H:
        link = self._cell()
        lock = link.run(core.acquire(link.client, self._options, self._timeout))
        try:
            self._held = self._kind(self._cell, lock, self._on_lost)
        except BaseException:  # A signal handler has raised, and no object refers to the lock.
            core.give_up(lock)
            raise
        return self._held

# SPDX-License-Identifier: Apache-2.0
"""Locks and elections for threads."""

from __future__ import annotations

import contextlib
import logging
import os
import threading
from types import TracebackType
from typing import Callable, Optional, Sequence, Type, TypeVar

from lockd import acquire, core, waiting
from lockd.errors import LockLost, Unavailable
from lockd.grant import Grant, Grants, Holding, current_user
from lockd.threads import Link, must_not_wait
from lockd.unwinding import finished_anyway
from lockd.values import Content, content_of

B = TypeVar("B", bound="Block")

_log = logging.getLogger("lockd")


class Lost(waiting.Event):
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


class AnyLost(waiting.Event):
    """Set when one of several locks is about to be lost.  Like Lost, it also checks the clock."""

    def __init__(self, parts: Sequence[threading.Event]) -> None:
        super().__init__()
        self._parts = parts

    def is_set(self) -> bool:
        return super().is_set() or any(part.is_set() for part in self._parts)

    def wait(self, timeout: Optional[float] = None) -> bool:
        return self.is_set() or super().wait(timeout) or self.is_set()


class Block(Holding):
    """The context manager of Held and HeldAll."""

    _link: Link

    @property
    def _members(self) -> Sequence[Held]:
        raise NotImplementedError

    def release(self) -> None:
        """Gives the lock back.

        Raises: LockLost if it was lost meanwhile, and Unavailable if a cell of a group refuses the
        release until the timeout."""
        problem, finish = None, self._finisher()
        try:
            locks, lost = self._leave_all()
            if must_not_wait():
                for lock in locks:
                    acquire.give_up(lock)
            elif locks:
                deadline = core.Deadline(self._link.options.timeout)
                problem = self._link.run(acquire.release(locks, deadline))
        except BaseException:  # A signal may have come before the release began.
            finish()
            raise
        problem = lost or problem
        if problem is not None:
            raise problem

    def __enter__(self: B) -> B:
        """Raises: LockLost."""
        ended = self._ended()
        if ended is not None:
            with contextlib.suppress(Unavailable):
                self.release()  # Raises LockLost, unless it was released before.
            raise ended._loss()
        for held in self._members:
            held._in_block = True
        self._enter()
        return self

    @finished_anyway
    def __exit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException],
                 trace: Optional[TracebackType]) -> None:
        """Raises: LockLost."""
        try:
            self.release()
        except LockLost as lost:
            if error is None or (isinstance(error, Exception) and not isinstance(error, LockLost)):
                raise lost from error
        except Unavailable:
            pass  # The block's work is done, and the exception would invite a retry.


class Held(Grant, Block):
    """A lock that this program holds.

    `lost` is set when the program gives it back, or else some seconds before the cell can grant it
    to another client."""

    lost: threading.Event
    _link: Link
    _in_block = False  # A close() on another thread may read it during __init__().

    def __init__(self, cell: Callable[[], Link], lock: acquire.Lock, outer: Optional[Held]) -> None:
        super().__init__(lock, outer)
        self.lost = Lost(lock.session) if outer is None else outer.lost
        self._cell = cell  # It must live as long as its locks.
        self._link = cell() if outer is None else outer._link
        self._on_lost: Optional[Callable[[Held], object]] = None

    @property
    def _members(self) -> Sequence[Held]:
        return (self,)

    def _end(self) -> None:
        self._set_lost()

    def _report_loss(self) -> None:
        self._give_up_later()
        try:  # On a thread of its own, because a log handler or on_lost may wait.
            waiting.spawn(self._tell, "lockd-lost")
        except RuntimeError:  # There are too many, or the program ends.
            self._link.call_soon(self._tell)

    def _tell(self) -> None:
        if self._pid != os.getpid():  # A greenlet survives a fork.
            return
        if self._outer is None:
            core.log(logging.WARNING, "the lock %s is lost", self.name)
        if self._on_lost is not None:
            try:
                self._on_lost(self)
            except Exception:
                _log.exception("on_lost for %s", self.name)

    def _is_stopping(self) -> bool:
        return (self._in_block and bool(self._levels)
                and self._user() not in (None, current_user(), waiting.current_user()))

    def _give_up_idle(self) -> None:
        if not (self._in_block and self._levels):  # The end of a block gives it back.
            self._give_up()


class Term(Held):
    """The time for which this program leads."""

    def proclaim(self, value: Content) -> None:
        """Publishes a new value.

        Raises: LockLost, Denied, Unavailable, OutcomeUnknown, Invalid."""
        lock = self._lock
        if lock is None:
            raise self._loss()
        self._link.run(acquire.proclaim(lock, content_of(value), self._link.options.timeout))


class HeldAll(Grants[Held], Block):
    """Several locks that this program holds.

    `held[name]` is the Held of one, and `tokens` has the token of each name.  Iteration gives the
    Held of each name.  `lost` is set when any of the locks is lost."""

    lost: threading.Event

    def __init__(self, names: Sequence[str], locks: Sequence[Held]) -> None:
        super().__init__(names, locks)
        self.lost = AnyLost([held.lost for held in locks])
        self._follow()

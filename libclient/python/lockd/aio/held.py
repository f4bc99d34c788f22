# SPDX-License-Identifier: Apache-2.0
"""Locks and elections for asyncio.  A block that loses its lock is cancelled."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import threading
from types import TracebackType
from typing import Any, List, Optional, Sequence, Type, TypeVar

from lockd import acquire, core
from lockd.aio import cancel
from lockd.aio.loop import Link
from lockd.errors import LockLost, Unavailable
from lockd.grant import Grant, Grants, Holding
from lockd.values import Content, content_of

B = TypeVar("B", bound="Block")

# How often a cancelled block is examined, in seconds.  If it has swallowed the cancellation, it is
# cancelled in several turns of the loop in a row, because a timer may always meet it at one point.
LOOK, TURNS = 0.05, 8
GRACE = 0.8  # A block that has caught the cancellation on purpose gets this share of the margin.


class Lost(asyncio.Event):
    """Set when a lock is about to be lost.

    The loop may have been paused, so is_set() also checks the clock.  Other threads may call it,
    but only the loop's thread may end a block."""

    def __init__(self, session: core.Session) -> None:
        super().__init__()
        self._session = session
        self._thread = threading.get_ident()

    def is_set(self) -> bool:
        if not super().is_set() and self._session.left <= 0:
            if threading.get_ident() != self._thread:
                return True
            self._session.end_if_due()
        return super().is_set()


class AnyLost(asyncio.Event):
    """Set when one of several locks is about to be lost.  Like Lost, it also checks the clock."""

    def __init__(self, parts: Sequence[asyncio.Event]) -> None:
        super().__init__()
        self._parts = parts

    def is_set(self) -> bool:
        return super().is_set() or any(part.is_set() for part in self._parts)


class Block(Holding):
    """The context manager of Held and HeldAll."""

    _link: Link
    _task: Optional[asyncio.Task[Any]] = None  # That runs the block.
    _cancels = 0  # Of the task, that don't concern the block.
    _cancelled_by: Optional[Held] = None

    @property
    def _members(self) -> Sequence[Held]:
        raise NotImplementedError

    async def release(self) -> None:
        """Gives the lock back.

        Raises: LockLost if it was lost meanwhile, Unavailable if a cell of a group refuses the
        release until the timeout, and Invalid if its event loop has ended."""
        locks, lost = self._leave_all()
        problem = None
        if locks:
            deadline = core.Deadline(self._link.options.timeout)
            problem = await self._link.run(acquire.release(locks, deadline))
        problem = lost or problem
        if problem is not None:
            raise problem

    def _cancel(self, lost: Held) -> None:
        if self._task is None or self._cancelled_by is not None or self._link.loop.is_closed():
            return
        requester = None if lost._request is None else lost._request[0]()
        if self._task.done() and isinstance(requester, asyncio.Task):
            # An AsyncExitStack has entered the block within gather() or wait_for().
            self._task, self._cancels = requester, _cancels(requester)
        if not (self._link.closed and self._task is asyncio.current_task()):
            self._cancelled_by = lost
            workers = cancel.awaited_tasks(self._task)
            earlier = cancel.cancellations_in([self._task, *workers])
            if not cancel.is_under_way(self._task):
                self._cancels = _cancels(self._task)
            self._task.cancel()
            self._link.loop.call_later(lost._margin * GRACE, self._cancel_again, workers, earlier)

    def _cancel_again(self, workers: List[Any], earlier: List[BaseException], turns: int = TURNS
                      ) -> None:
        """`workers` have got the cancellation through the block's task, and may outlive it."""
        workers = [task for task in workers if not task.done()]
        runs = self._cancelled_by is not None and bool(self._cancelled_by._unreleased)
        tasks = [*workers, self._task] if runs and self._task and not self._task.done() else workers
        if cancel.repeat_all(tasks, earlier) and turns > 1:
            self._link.loop.call_soon(self._cancel_again, workers, earlier, turns - 1)
        elif tasks:
            self._link.loop.call_later(LOOK, self._cancel_again, workers, earlier)

    async def __aenter__(self: B) -> B:
        """Raises: LockLost."""
        ended = self._ended()
        if ended is not None:
            with contextlib.suppress(Unavailable):
                await self.release()  # Raises LockLost, unless it was released before.
            raise ended._loss()
        for held in self._members:
            held._block = self
        self._enter()
        self._task = asyncio.current_task()
        self._cancels = _cancels(self._task)
        return self

    async def __aexit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException],
                        trace: Optional[TracebackType]) -> None:
        """Raises: LockLost."""
        task, self._task = self._task, None
        cause, self._cancelled_by = self._cancelled_by, None
        for held in self._members:
            held._block = None
        others = cause is not None and await _take_back(task, self._cancels, error)
        # The block may have released the lock after it was cancelled.
        lost = None if cause is None else cause._lost_lease()
        try:
            await self.release()
        except LockLost as problem:
            lost = problem
        except Unavailable:
            pass  # The block's work is done, and the exception would invite a retry.
        if others:  # The program or an outer block has cancelled the task, too.
            raise asyncio.CancelledError from lost
        if lost is None or isinstance(error, LockLost):
            return
        # The cancellation of a generator's consumer arrives here as the closing of the generator.
        is_cancelled = isinstance(error, asyncio.CancelledError) or (
            isinstance(error, GeneratorExit) and task is asyncio.current_task())
        if error is None or isinstance(error, Exception) or (cause is not None and is_cancelled):
            raise lost from error


class Held(Grant, Block):
    """A lock that this program holds.

    `lost` is set when the program gives it back, or else some seconds before the cell can grant it
    to another client.  A block that never awaits can't be cancelled, and stops the loop, which
    sends the KeepAlives.  Run it in a thread that calls check() before each step."""

    lost: asyncio.Event
    _link: Link

    def __init__(self, link: Link, lock: acquire.Lock, outer: Optional[Held]) -> None:
        super().__init__(lock, outer)
        self.lost = Lost(lock.session) if outer is None else outer.lost
        self._link = link if outer is None else outer._link
        self._block: Optional[Block] = None  # That runs under this lock.

    @property
    def _members(self) -> Sequence[Held]:
        return (self,)

    def _end(self) -> None:
        self._set_lost()
        if self._block is not None:
            self._block._cancel(self)

    def _report_loss(self) -> None:
        if self._outer is None:
            core.log(logging.WARNING, "the lock %s is lost", self.name)
        self._give_up_later()

    def _is_stopping(self) -> bool:
        task = None if self._block is None else self._block._task
        return task is not None and task is not asyncio.current_task() and not task.done()

    def _give_up_idle(self) -> None:
        if self._block is None:  # The end of a block gives it back.
            self._give_up()


async def _take_back(task: Any, before: int, error: Optional[BaseException]) -> bool:
    """Takes back our request to cancel the task.  True: there is another one."""
    if not isinstance(error, asyncio.CancelledError):
        try:
            await asyncio.sleep(0)  # It may not have arrived yet.
        except asyncio.CancelledError:
            pass
    return hasattr(task, "uncancel") and int(task.uncancel()) > before


def _cancels(task: Any) -> int:
    """How many requests to cancel the task are open.  Python counts them from 3.11 on."""
    return int(task.cancelling()) if hasattr(task, "cancelling") else 0


class Term(Held):
    """The time for which this program leads."""

    async def proclaim(self, value: Content) -> None:
        """Publishes a new value.

        Raises: LockLost, Denied, Unavailable, OutcomeUnknown, Invalid."""
        lock = self._lock
        if lock is None:
            raise self._loss()
        await self._link.run(acquire.proclaim(lock, content_of(value), self._link.options.timeout))


class HeldAll(Grants[Held], Block):
    """Several locks that this program holds.

    `held[name]` is the Held of one, and `tokens` has the token of each name.  Iteration gives the
    Held of each name.  `lost` is set when any of the locks is lost."""

    lost: asyncio.Event

    def __init__(self, names: Sequence[str], locks: Sequence[Held]) -> None:
        super().__init__(names, locks)
        self.lost = AnyLost([held.lost for held in locks])
        self._follow()

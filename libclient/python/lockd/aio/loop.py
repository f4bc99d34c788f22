# SPDX-License-Identifier: Apache-2.0
"""Runs steps in an event loop, which also drives the library's client.  There are no threads."""

from __future__ import annotations

import asyncio
import os
import weakref
from typing import TYPE_CHECKING, Any, Callable, Dict, List, Optional, Sequence, Tuple, TypeVar

from lockd._native import ffi, lib
from lockd.aio.leftover import Leftover
from lockd.core import ANSWERED, TRY, Begin, Deadline, Holder, NeedSession, Owned, Pause
from lockd.core import Session, Steps, Within, open_session
from lockd.errors import Invalid, Unavailable, error_of
from lockd.options import Options, milliseconds, new_client
from lockd.session import CLOSED, Changes, SessionStatus, report, status_of
from lockd.threads import CLOSING, Refusal, log_line, mirror_deadline
from lockd.waiting import Inbox, WeakBag
from lockd.written import Written

if TYPE_CHECKING:
    from lockd.aio.mirror import Follower

T = TypeVar("T")

PIN = 1.0  # A forgotten cell stays open for up to this many seconds after its last lock.


class Link:
    """The client of one event loop."""

    def __init__(self, options: Options) -> None:
        self.options = options
        self.pid = os.getpid()
        self.loop = asyncio.get_running_loop()
        self.closed = False
        self._ended = False  # The loop doesn't drive the client any more.
        self.streams: WeakBag[Any] = WeakBag()  # Processes of lockctl, to close with the cell.
        self.mirrors: WeakBag[Follower] = WeakBag()
        self._changes = Changes()
        self.inbox = Inbox()
        self._news = ffi.new("struct news *")
        log_note = self.inbox.note()
        self._client: Optional[Owned] = Owned(None)
        self._client.own(lib.OWNED_CLIENT, new_client(options, log_note), log_note)
        self._last_tag = 0
        self._answers: Dict[int, asyncio.Future[Any]] = {}
        self._listeners: Dict[int, Callable[[Any], None]] = {}
        self._session: Optional[Session] = None
        self._opening: Optional[asyncio.Task[None]] = None
        self._closer: Optional[asyncio.Task[Any]] = None  # It is in close().
        self._close_ended = asyncio.Event()
        self._timer: Optional[asyncio.TimerHandle] = None
        self._pin: Optional[asyncio.TimerHandle] = None  # Keeps this object while it has locks.
        self._descriptor = lib.lockd_fd(self.client.pointer)
        # Neither the loop nor the finalizer keeps this object, as a program may forget to close it.
        self._itself = weakref.ref(self)
        self._leftover = Leftover(self.loop, self._client, min(CLOSING, options.timeout))
        self.loop.add_reader(self._descriptor, _turn, self._itself)
        self._finalizer = weakref.finalize(self, self._leftover.abandon)
        self._finalizer.atexit = False

    @property
    def client(self) -> Owned:
        """Raises Invalid after close()."""
        if self._client is None:
            raise error_of(lib.LOCKD_E_CLOSED, "cell")
        return self._client

    @property
    def status(self) -> SessionStatus:
        return CLOSED if self.closed else status_of(self._session)

    async def run(self, steps: Steps[T]) -> T:
        """Runs the steps of an operation and returns its result."""
        if self.loop.is_closed():
            raise Invalid("the event loop in which this began has ended; close a cell before its "
                          "loop ends")
        result: Any = None
        try:
            while True:
                step = steps.send(result)
                if isinstance(step, NeedSession):
                    result = await self._need(step.deadline)
                elif isinstance(step, Pause):
                    await asyncio.sleep(step.seconds)
                elif isinstance(step, Within):
                    result = await self._wait_within(step)
                elif isinstance(step, Written):
                    await self._await_mirrors(step)
                    result = None
                elif isinstance(step, list):
                    result = await self._wait(step)
                else:
                    result = (await self._wait((step,)))[0]
        except StopIteration as done:
            return done.value  # type: ignore[no-any-return]
        finally:
            steps.close()

    def listen(self, listener: Callable[[Any], None]) -> Tuple[Any, int]:
        """A note whose news goes to the listener, and its tag for forget()."""
        self._last_tag += 1
        self._listeners[self._last_tag] = listener
        return self.inbox.note(self._last_tag), self._last_tag

    def forget(self, tag: int) -> None:
        self._listeners.pop(tag, None)

    def hold(self, session: Session, holder: Holder) -> None:
        """Arranges for the lock to end when the session is about to end."""
        session.holders.add(holder)
        if self.closed:  # Another task waits in close().
            session.end_holders()
        session.end_if_due()  # The timer may already belong to the next session.
        if self._pin is None:
            self._pin_while_held()

    def call_later(self, seconds: float, function: Callable[[], None]) -> None:
        if not self.loop.is_closed():
            self.loop.call_later(seconds, function)

    def _pin_while_held(self) -> None:
        """A program may drop its last reference after acquire(), and still rely on the lock."""
        is_held = self._session is not None and self._session.holders
        self._pin = self.loop.call_later(PIN, self._pin_while_held) if is_held else None

    async def close(self) -> None:
        """Ends the session, which gives back its locks, and all waits."""
        if self.closed:
            if self._closer not in (None, asyncio.current_task()) and not self.loop.is_closed():
                await self._close_ended.wait()  # Or asyncio.run() might cancel that task.
            return
        self.closed, self._closer = True, asyncio.current_task()
        for stream in self.streams:
            stream.close()
        try:
            for pause in self._session.stop_blocks() if self._session else ():
                await asyncio.sleep(pause)
        finally:
            try:
                await self._end_session()
            finally:
                self._closer = None
                self._close_ended.set()

    async def _end_session(self) -> None:
        session = self._session
        try:
            if session is not None:
                session.end_holders()
            if self._opening is not None:  # The cell may have opened that session already.
                await asyncio.wait([self._opening], timeout=min(TRY, self.options.timeout))
                session = self._session
            if session is not None and session.alive:
                pointer, timeout = session.owned.pointer, min(CLOSING, self.options.timeout)
                await self._wait([lambda note: lib.lockd_session_close_async(
                    pointer, milliseconds(timeout), ANSWERED, note)])
        finally:
            for timer in filter(None, (self._timer, self._pin)):
                timer.cancel()
            self.loop.remove_reader(self._descriptor)
            self._finalizer.detach()
            self._ended = True
            for answer in self._answers.values():
                if not answer.done():
                    answer.set_result(Refusal(lib.LOCKD_E_CLOSED))
            for listener in list(self._listeners.values()):
                listener(None)
            # Frees them, when all that belongs to them is gone.
            self._client = self._session = None
            self._leftover.forget()
            self._report(self._changes.at_close())

    # --------------------------------------------------------------- waiting

    async def _wait(self, begins: Sequence[Begin]) -> List[Any]:
        """Begins calls, and returns their answers."""
        if self._ended:
            return [Refusal(lib.LOCKD_E_CLOSED) for _ in begins]
        answers: List[Any] = []
        notes: Dict[int, Any] = {}
        for begin in begins:
            self._last_tag += 1
            note = self.inbox.note(self._last_tag)
            rc = begin(note)
            if rc == lib.LOCKD_OK:
                answer = self.loop.create_future()
                self._answers[self._last_tag] = answer
                notes[self._last_tag] = note
                answers.append(answer)
            else:
                lib.note_free(note)
                answers.append(Refusal(rc))
        try:
            return [await answer if isinstance(answer, asyncio.Future) else answer
                    for answer in answers]
        except asyncio.CancelledError:  # The task's next calls must not overtake these.
            for tag, note in notes.items():
                if tag in self._answers and not self._ended:  # Otherwise the note may be freed.
                    lib.note_abandon(note)
            raise

    async def _wait_within(self, step: Within) -> Any:
        def stop_waiting(tag: int) -> None:
            answer = self._answers.get(tag)
            if answer is not None and not answer.done():
                answer.set_result(Refusal(lib.LOCKD_E_UNKNOWN))

        timer = self.loop.call_later(step.seconds, stop_waiting, self._last_tag + 1)
        try:
            return (await self._wait((step.begin,)))[0]
        finally:
            timer.cancel()

    async def _await_mirrors(self, step: Written) -> None:
        followers = list(self.mirrors)
        if followers:
            paths, deadline = list(step.paths), mirror_deadline(step, self.options)
            for follower in followers:
                await follower.await_writes(paths, deadline)

    async def _need(self, deadline: Deadline) -> Session:
        """Returns the session.  All tasks that need one wait for the same session to open."""
        while True:
            if self.closed:  # Meanwhile, by another task.
                raise error_of(lib.LOCKD_E_CLOSED, "session")
            session = self._session
            if session is not None and session.alive:
                return session
            opening = self._opening
            if opening is None:
                opening = self._opening = self.loop.create_task(self._open())
                opening.add_done_callback(_see_error)  # The waiters may have given up.
            done, _ = await asyncio.wait([opening], timeout=deadline.left)
            if not done:
                raise error_of(lib.LOCKD_E_UNAVAILABLE, "session")
            error = opening.exception()
            if error is not None and (deadline.left == 0 or not isinstance(error, Unavailable)):
                raise error

    async def _open(self) -> None:
        old, note = self._session, self.inbox.note()
        try:
            self._session = await self.run(open_session(
                self.client, self.options, note, Deadline(max(TRY, self.options.timeout))))
            self._leftover.follow(self._session)
            if old is not None:
                old.end_if_due()
            self._look()
        finally:
            self._opening = None

    # ------------------------------------------------------------- the loop

    def _turn(self) -> None:
        """Lets the library do the work that is due."""
        lib.lockd_process(self.client.pointer)
        news, inbox = self._news, self.inbox.pointer
        while lib.inbox_take(inbox, 0, news):
            if news.kind == lib.NEWS_ANSWER:
                answer = ffi.gc(news.answer, lib.lockd_answer_free)
                future = self._answers.pop(news.tag)
                if not future.done():  # It is, if its task was cancelled.
                    future.set_result(answer)
            elif news.kind == lib.NEWS_LOG:
                log_line(news)()
            elif news.kind == lib.NEWS_STATE:
                self._look()
            elif news.tag in self._listeners:
                self._listeners[news.tag](news)

    def _look(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        left = self._session.end_if_due() if self._session is not None else None
        self._timer = None if left is None else self.loop.call_later(left, _look, self._itself)
        if self.options.on_session is not None and not self.closed:
            self._report(self._changes.since_last(self._session))

    def _report(self, statuses: List[SessionStatus]) -> None:
        callback = self.options.on_session
        if callback is not None:
            for status in statuses:
                self.loop.call_soon(report, callback, status)


def _turn(link: weakref.ref[Link]) -> None:
    found = link()
    if found is not None:
        found._turn()


def _look(link: weakref.ref[Link]) -> None:
    found = link()
    if found is not None:
        found._look()


def _see_error(task: asyncio.Task[None]) -> None:
    """Marks the error as handled, or asyncio logs it."""
    if not task.cancelled():
        task.exception()

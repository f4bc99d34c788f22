# SPDX-License-Identifier: Apache-2.0
"""Runs steps on the caller's thread, next to the thread with which liblockd drives its client."""

from __future__ import annotations

import collections
import contextlib
import functools
import logging
import math
import os
import threading
import time
from typing import (TYPE_CHECKING, Any, Callable, Deque, List, Optional, Sequence, Set, Tuple,
                    TypeVar)

from lockd import green
from lockd._native import ffi, lib
from lockd.core import ANSWERED, TRY, Begin, Deadline, Holder, NeedSession, Owned, Pause
from lockd.core import Read, Session, Steps, Within, log, open_session, unavailable
from lockd.errors import Error, Unavailable, error_of, text_of
from lockd.exits import close_at_exit
from lockd.options import Options, new_client
from lockd.session import CLOSED, Changes, SessionCallback, SessionStatus, report, status_of
from lockd.waiting import Inbox, Mutex, WeakBag, sleep, spawn, start_thread
from lockd.written import Written

if TYPE_CHECKING:
    from lockd.mirror import Follower

T = TypeVar("T")

CLOSING = 3.0  # How long close() waits for a cell that is out of reach.
OPENING = 10.0  # Without a timeout: seconds of one attempt to open a session, so close() ends it.

_LEVELS = {lib.LOCKD_DEBUG: logging.DEBUG, lib.LOCKD_INFO: logging.INFO,
           lib.LOCKD_WARNING: logging.WARNING}
_attendants: Set[int] = set()  # The system's ids of the threads that report losses.


def must_not_wait() -> bool:
    """Whether the garbage collector runs the caller on a thread that must report losses in time."""
    return threading.get_native_id() in _attendants


class Refusal:
    """In place of an answer: the call could not begin, or the wait for it has ended."""

    detail = refused_part = ffi.new("char[]", b"")
    epoch = left_ms = refused_place = 0
    quota = ffi.NULL

    def __init__(self, rc: int) -> None:
        self.rc = rc


def log_line(news: Any) -> Callable[[], None]:
    """Takes a log line of the library.  Returns a function that passes it to `logging`."""
    line = functools.partial(log, _LEVELS[news.severity], "%s", text_of(news.text))
    lib.news_clear(news)
    return line


class Calls:
    """Calls that were begun together.  They continue if a wait for them is interrupted."""

    def __init__(self, begins: Sequence[Begin], inbox: Optional[Inbox] = None) -> None:
        self.waiting = 0
        self._inbox = Inbox() if inbox is None else inbox
        self._answers: List[Any] = []
        for tag, begin in enumerate(begins):
            note = self._inbox.note(tag)
            rc = begin(note)
            self._answers.append(Refusal(lib.LOCKD_E_UNKNOWN if rc == lib.LOCKD_OK else rc))
            if rc == lib.LOCKD_OK:
                self.waiting += 1
            else:
                lib.note_free(note)

    def wait(self, timeout: Optional[float] = None) -> List[Any]:
        """Returns the answers.  Signals are handled meanwhile."""
        deadline = Deadline(timeout)
        while self.waiting > 0:
            left = deadline.left
            # After a signal, Python runs its handler here.  That may raise, as Ctrl-C does.
            news = self._inbox.take(left)
            if news is not None and news.kind != lib.NEWS_ANSWER:
                return [Refusal(lib.LOCKD_E_CLOSED) for _ in self._answers]
            if news is not None:
                self._answers[news.tag] = ffi.gc(news.answer, lib.lockd_answer_free)
                self.waiting -= 1
            elif left == 0:
                break
        return self._answers

    @classmethod
    def run(cls, begins: Sequence[Begin]) -> List[Any]:
        """Begins calls and waits.  After an interruption, the thread's next calls won't overtake
        these."""
        inbox = Inbox()
        try:
            return cls(begins, inbox).wait()
        except BaseException:
            lib.inbox_abandon(inbox.pointer)
            raise

    def abandon(self) -> None:
        """Ends the wait, also from another thread.  Only for calls that change nothing."""
        self._wake = self._inbox.waker()  # Kept, because freeing it would withdraw its news.
        self._wake()


class Opening:
    """An attempt to open a session.  If its caller is interrupted, the next caller continues it.
    Otherwise the cell would keep a session that nothing closes."""

    def __init__(self, steps: Steps[Session], deadline: Deadline) -> None:
        self.deadline = deadline
        self._steps = steps
        step = next(steps)
        assert callable(step)
        self.calls = Calls([step])

    def result(self) -> Session:
        """Raises the reason if there is no session."""
        try:
            self._steps.send(self.calls.wait(0)[0])
        except StopIteration as done:
            return done.value  # type: ignore[no-any-return]
        raise AssertionError("a session opens in one step")


class CallQueue:
    """Calls one function after the other, and never on the caller's thread.  The program's
    callbacks and log handlers may wait, but the thread that reports lost locks must not."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._queue: Deque[Callable[[], None]] = collections.deque()
        self._running = Mutex()
        self._is_due = False  # A thread has yet to begin with the queue.

    def add(self, functions: List[Callable[[], None]]) -> None:
        self._queue.extend(functions)
        # A program that is stopping would end the function halfway.
        if functions and not self._is_due and not green.is_stopped():
            self._is_due = True
            try:
                spawn(self._drain, self._name)
            except RuntimeError:  # The next call tries again.
                self._is_due = False

    def _drain(self) -> None:
        with self._running:
            self._is_due = False
            while self._queue:
                self._queue.popleft()()


class Reporter:
    """Calls `on_session` for one status after the other."""

    def __init__(self, callback: SessionCallback) -> None:
        self.changes = Changes()
        self._callback = callback
        self._calls = CallQueue("lockd-session")

    def tell(self, statuses: List[SessionStatus]) -> None:
        self._calls.add([functools.partial(report, self._callback, each) for each in statuses])


class Link:
    """The client of one process, and the thread that tells holders when they lose their locks."""

    def __init__(self, options: Options) -> None:
        self.options = options
        self.pid = os.getpid()
        self.closed = False
        self.streams: WeakBag[Any] = WeakBag()  # To close with the cell.
        self.mirrors: WeakBag[Follower] = WeakBag()
        self.inbox = Inbox()
        self._wake = self.inbox.waker()
        log_note = self.inbox.note()
        self._client: Optional[Owned] = Owned(None)
        self._client.own(lib.OWNED_CLIENT, new_client(options, log_note), log_note)
        rc = lib.lockd_client_start(self.client.pointer)
        if rc != lib.LOCKD_OK:
            raise error_of(rc, "connect")
        self._session: Optional[Session] = None
        self._reads: Set[Calls] = set()  # That threads wait for.  Other calls end with the session.
        self._opener = Mutex()
        self._opening: Optional[Opening] = None
        self._later: Deque[Tuple[float, Callable[[], None]]] = collections.deque()
        self._soon: Deque[Callable[[], None]] = collections.deque()
        start_thread(self._attend, "lockd")
        close_at_exit(self)

    @property
    def client(self) -> Owned:
        """Raises Invalid after close()."""
        if self._client is None:
            raise error_of(lib.LOCKD_E_CLOSED, "cell")
        return self._client

    @property
    def status(self) -> SessionStatus:
        return CLOSED if self.closed else status_of(self._session)

    def run(self, steps: Steps[T]) -> T:
        """Runs the steps of an operation and returns its result."""
        result: Any = None
        try:
            while True:
                step = steps.send(result)
                if isinstance(step, NeedSession):
                    result = self._need(step.deadline)
                elif isinstance(step, Pause):
                    sleep(step.seconds)
                elif isinstance(step, Within):
                    result = Calls([step.begin]).wait(step.seconds)[0]
                elif isinstance(step, Written):
                    self._await_mirrors(step)
                    result = None
                elif isinstance(step, list):
                    result = self._call(step)
                else:
                    result = self._call([step])[0]
        except StopIteration as done:
            return done.value  # type: ignore[no-any-return]
        finally:
            steps.close()

    def hold(self, session: Session, holder: Holder) -> None:
        """Arranges for the lock to end when the session is about to end."""
        session.holders.add(holder)
        if self.closed:  # By another thread, which may have missed this lock.
            session.end_holders()
        session.end_if_due()  # The thread may serve the next session already.

    def call_later(self, seconds: float, function: Callable[[], None]) -> None:
        """Schedules a call on the thread.  `seconds` never varies, so calls are due in order."""
        self._later.append((time.monotonic() + seconds, function))
        self._wake()

    def call_soon(self, function: Callable[[], None]) -> None:
        """Like call_later(), for a function that has no other thread to run on."""
        self._soon.append(function)
        self._wake()

    def close(self) -> None:
        """Ends the session, which gives back its locks.  Does nothing in a forked child."""
        finish = self.begin_close(is_exit=False)
        if not must_not_wait():
            finish()
            return
        with contextlib.suppress(RuntimeError):  # Without a thread, the session expires.
            start_thread(finish, "lockd-close")

    def begin_close(self, is_exit: bool = True) -> Callable[[], None]:
        """The half of close() that doesn't wait for the cell.  Returns the other half."""
        if self.closed or self.pid != os.getpid():
            return lambda: None
        if is_exit and self._session is not None and self._session.owes_a_delay():
            self._session.end_holders()
            return lambda: None  # The session expires, as after a crash.
        self.closed = True
        self._later = collections.deque(maxlen=0)  # A function there would keep the cell alive.
        self._wake()
        for stream in self.streams:
            stream.close()
        for read in self._reads.copy():
            read.abandon()
        try:
            for pause in self._session.stop_blocks() if self._session and not is_exit else ():
                sleep(pause)
        finally:
            deadline = self._closing_deadline()
            calls = self._end(self._session, deadline)

        def finish() -> None:
            calls.wait(deadline.left)
            self._end_opening(deadline)
            self._client = self._session = None  # Frees them, when all that is theirs is gone.
        return finish

    def forked(self) -> None:
        """In a child process: what the parent holds is not the child's."""
        if self._session is not None:
            self._session.end_holders()

    def _call(self, begins: Sequence[Begin]) -> List[Any]:
        if not (begins and isinstance(begins[0], Read)):
            return Calls.run(begins)
        calls = Calls(begins)
        try:
            self._reads.add(calls)
            if self.closed:
                calls.abandon()
            return calls.wait()
        finally:
            self._reads.discard(calls)

    def _closing_deadline(self) -> Deadline:
        return Deadline(min(CLOSING, self.options.timeout))

    @staticmethod
    def _end(session: Optional[Session], deadline: Deadline) -> Calls:
        if session is None:
            return Calls([])
        session.end_holders()
        return Calls([close_session(session.owned, deadline)] if session.alive else [])

    def _end_opening(self, deadline: Deadline) -> None:
        """Closes the session of a caller that was interrupted."""
        if not self._opener.acquire(0):  # The caller is still there, and closes it.
            return
        try:
            opening, self._opening = self._opening, None
            if opening is not None:
                opening.calls.wait(min(TRY, deadline.left or 0.0))
                with contextlib.suppress(Error):
                    session = opening.result()
                    self._end(session, deadline).wait(deadline.left)
        finally:
            self._opener.release()

    def _await_mirrors(self, step: Written) -> None:
        followers = list(self.mirrors)
        if followers:
            paths, deadline = list(step.paths), mirror_deadline(step, self.options)
            for follower in followers:
                follower.await_writes(paths, deadline)

    def _need(self, deadline: Deadline) -> Session:
        if self.closed:  # Meanwhile, by another thread.
            raise error_of(lib.LOCKD_E_CLOSED, "session")
        session = self._session
        if session is not None and session.alive:
            return session
        if not self._opener.acquire(deadline.left):
            raise unavailable(self.client, "session")
        try:
            old = self._session
            if old is None or not old.alive:
                self._session = session = self._open(deadline)
                if self.closed:
                    self._session = None
                    self._end(session, self._closing_deadline()).wait()
                    raise error_of(lib.LOCKD_E_CLOSED, "session")
                if old is not None:
                    old.end_if_due()
                self._wake()
                return session
            return old
        finally:
            self._opener.release()

    def _open(self, deadline: Deadline) -> Session:
        """Each attempt that fails is logged."""
        while True:
            opening, timeout = self._opening, deadline.left
            is_new = opening is None
            if opening is None:
                seconds = max(TRY, self.options.timeout)
                seconds = OPENING if seconds == math.inf else seconds
                attempt = Deadline(seconds if timeout is None else min(timeout, seconds))
                opening = self._opening = Opening(
                    open_session(self.client, self.options, self.inbox.note(), attempt), attempt)
            # An earlier attempt may outlast this call, and a signal may have cost its answer.
            opening.calls.wait(None if is_new else min(
                (left for left in (timeout, opening.deadline.left) if left is not None),
                default=None))
            if opening.calls.waiting and opening.deadline.left != 0:
                raise unavailable(self.client, "session")
            self._opening = None
            try:
                session = opening.result()
                if is_new or session.alive:
                    return session
            except Unavailable:
                if self.closed:
                    raise error_of(lib.LOCKD_E_CLOSED, "session") from None
                if deadline.left == 0:
                    raise

    def _attend(self) -> None:
        """What the thread does."""
        _attendants.add(threading.get_native_id())
        try:
            self._report()
        finally:
            _attendants.discard(threading.get_native_id())

    def _report(self) -> None:
        callback = self.options.on_session
        reporter = None if callback is None else Reporter(callback)
        lines = CallQueue("lockd-log")
        left: Optional[float] = None
        while not self.closed:
            news = self.inbox.take(left)
            if news is not None and news.kind == lib.NEWS_LOG:
                lines.add([log_line(news)])
            session = self._session
            left = session.end_if_due() if session is not None else None
            if reporter is not None:
                statuses = reporter.changes.since_last(session)
                if not self.closed:  # A session that is being closed looks as if in jeopardy.
                    reporter.tell(statuses)
            while self._soon:
                self._soon.popleft()()
            later = self._later
            while later and later[0][0] <= time.monotonic():
                later.popleft()[1]()
            if later:
                wait_for = max(0.001, later[0][0] - time.monotonic())
                left = wait_for if left is None else min(left, wait_for)
        if reporter is not None:
            reporter.tell(reporter.changes.at_close())


def close_session(session: Owned, deadline: Deadline) -> Begin:
    return lambda note: lib.lockd_session_close_async(session.pointer, deadline.left_ms, ANSWERED,
                                                      note)


def mirror_deadline(step: Written, options: Options) -> Deadline:
    """How long a write waits for mirrors: for the rest of its timeout, but never forever."""
    left = step.deadline.left
    return Deadline(max(TRY, options.timeout if left is None else left))

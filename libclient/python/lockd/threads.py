# SPDX-License-Identifier: Apache-2.0
"""Runs steps on the caller's thread, next to the thread with which liblockd drives its client."""

from __future__ import annotations

import collections
import logging
import os
import threading
import time
import weakref
from typing import Any, Callable, Deque, List, Optional, Sequence, Tuple, TypeVar

from lockd._native import ffi, lib
from lockd.core import ANSWERED, TRY, Begin, Deadline, Holder, NeedSession, Owned, Pause
from lockd.core import Session, Steps, Within, log, open_session
from lockd.errors import Unavailable, error_of, text_of
from lockd.options import Options, milliseconds, new_client

T = TypeVar("T")

CLOSING = 3.0  # How long close() waits for a cell that is out of reach.

_LEVELS = {lib.LOCKD_DEBUG: logging.DEBUG, lib.LOCKD_INFO: logging.INFO,
           lib.LOCKD_WARNING: logging.WARNING}


class Refusal:
    """In place of an answer: the call could not begin, or the wait for it has ended."""

    detail = refused_part = ffi.new("char[]", b"")
    epoch = left_ms = refused_place = 0
    quota = ffi.NULL

    def __init__(self, rc: int) -> None:
        self.rc = rc


def log_line(news: Any) -> None:
    """Passes a log line of the library to `logging`."""
    log(_LEVELS[news.severity], "%s", text_of(news.text))
    lib.news_clear(news)


class Inbox:
    """Where the library leaves notes for Python."""

    def __init__(self) -> None:
        self.pointer = ffi.gc(lib.inbox_new(), lib.inbox_free)

    def note(self, tag: int = 0) -> Any:
        note = lib.note_new(self.pointer, tag)
        if note == ffi.NULL:
            raise MemoryError
        return note

    def take(self, timeout: Optional[float]) -> Any:
        """Waits for news.  None: there is none, or a signal has arrived."""
        news = ffi.new("struct news *")
        return news if lib.inbox_take(self.pointer, milliseconds(timeout), news) else None


def wait(begins: Sequence[Begin], timeout: Optional[float] = None) -> List[Any]:
    """Begins calls, and returns their answers.  Signals are handled meanwhile."""
    inbox, answers, waiting, deadline = Inbox(), [], 0, Deadline(timeout)
    for tag, begin in enumerate(begins):
        note = inbox.note(tag)
        rc = begin(note)
        answers.append(Refusal(lib.LOCKD_E_UNKNOWN if rc == lib.LOCKD_OK else rc))
        if rc == lib.LOCKD_OK:
            waiting += 1
        else:
            lib.note_free(note)
    while waiting > 0 and deadline.left != 0:
        # After a signal, Python runs its handler here.  That may raise, as Ctrl-C does.
        news = inbox.take(deadline.left)
        if news is not None:
            answers[news.tag] = ffi.gc(news.answer, lib.lockd_answer_free)
            waiting -= 1
    return answers


class Link:
    """The client of one process, and the thread that tells holders when they lose their locks."""

    def __init__(self, options: Options) -> None:
        self.options = options
        self.pid = os.getpid()
        self.closed = False
        self.streams: weakref.WeakSet[Any] = weakref.WeakSet()  # To close with the cell.
        self.inbox = Inbox()
        self._waker = ffi.gc(self.inbox.note(), lib.note_free)
        log_note = self.inbox.note()
        self._client: Optional[Owned] = Owned(None)
        self._client.own(lib.OWNED_CLIENT, new_client(options, log_note), log_note)
        rc = lib.lockd_client_start(self.client.pointer)
        if rc != lib.LOCKD_OK:
            raise error_of(rc, "connect")
        self._session: Optional[Session] = None
        self._opening = threading.Lock()
        self._later: Deque[Tuple[float, Callable[[], None]]] = collections.deque()
        threading.Thread(target=self._attend, name="lockd", daemon=True).start()

    @property
    def client(self) -> Owned:
        """Raises Invalid after close()."""
        if self._client is None:
            raise error_of(lib.LOCKD_E_CLOSED, "cell")
        return self._client

    def run(self, steps: Steps[T]) -> T:
        """Runs the steps of an operation and returns its result."""
        result: Any = None
        try:
            while True:
                step = steps.send(result)
                if isinstance(step, NeedSession):
                    result = self._need(step.deadline)
                elif isinstance(step, Pause):
                    time.sleep(step.seconds)
                elif isinstance(step, Within):
                    result = wait([step.begin], step.seconds)[0]
                else:
                    result = wait(step) if isinstance(step, list) else wait([step])[0]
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

    def close(self) -> None:
        """Ends the session, which gives back its locks.  Does nothing in a forked child."""
        if self.closed or self.pid != os.getpid():
            return
        self.closed = True
        for stream in list(self.streams):
            stream.close()
        session = self._session
        if session is not None:
            self._end(session)
        self._client = self._session = None  # Frees them, when all that belongs to them is gone.
        self._later = collections.deque(maxlen=0)  # A function there would keep the cell alive.
        self._wake()

    def forked(self) -> None:
        """In a child process: what the parent holds is not the child's."""
        if self._session is not None:
            self._session.end_holders()

    def _end(self, session: Session) -> None:
        session.end_holders()
        if session.alive:
            pointer, timeout = session.owned.pointer, min(CLOSING, self.options.timeout)
            wait([lambda note: lib.lockd_session_close_async(pointer, milliseconds(timeout),
                                                             ANSWERED, note)])

    def _wake(self) -> None:
        lib.note_state(self._waker, ffi.NULL, lib.LOCKD_SAFE)

    def _need(self, deadline: Deadline) -> Session:
        if self.closed:  # Meanwhile, by another thread.
            raise error_of(lib.LOCKD_E_CLOSED, "session")
        session = self._session
        if session is not None and session.alive:
            return session
        left = deadline.left
        if not self._opening.acquire(timeout=-1 if left is None else left):
            raise error_of(lib.LOCKD_E_UNAVAILABLE, "session")
        try:
            old = self._session
            if old is None or not old.alive:
                self._session = session = self._open(deadline)
                if self.closed:
                    self._session = None
                    self._end(session)
                    raise error_of(lib.LOCKD_E_CLOSED, "session")
                if old is not None:
                    old.end_if_due()
                self._wake()
                return session
            return old
        finally:
            self._opening.release()

    def _open(self, deadline: Deadline) -> Session:
        """Each attempt that fails is logged."""
        while True:
            left = deadline.left
            attempt = max(TRY, self.options.timeout)
            attempt = attempt if left is None else min(left, attempt)
            try:
                return self.run(open_session(self.client, self.options.lease, self.inbox.note(),
                                             Deadline(attempt)))
            except Unavailable:
                if deadline.left == 0 or self.closed:
                    raise

    def _attend(self) -> None:
        """What the thread does."""
        left: Optional[float] = None
        while not self.closed:
            news = self.inbox.take(left)
            if news is not None and news.kind == lib.NEWS_LOG:
                log_line(news)
            session = self._session
            left = session.end_if_due() if session is not None else None
            later = self._later
            while later and later[0][0] <= time.monotonic():
                later.popleft()[1]()
            if later:
                wait_for = max(0.001, later[0][0] - time.monotonic())
                left = wait_for if left is None else min(left, wait_for)

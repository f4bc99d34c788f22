# SPDX-License-Identifier: Apache-2.0
"""Waits that work for threads and greenlets alike, and between them.

The classes of `threading` can't be used.  One that was made before a monkey patch blocks all
greenlets, and those of eventlet can't wake another thread.  So every wait here is a wait for an
inbox, which decides at that moment whether to block the thread or only the greenlet.
"""

from __future__ import annotations

import contextlib
import os
import sys
import threading
import time
import weakref
from typing import TYPE_CHECKING, Any, Callable, Dict, Generic, Iterator, Optional, Set, TypeVar

from lockd import green
from lockd._native import ffi, lib
from lockd.errors import Invalid, error_of
from lockd.options import milliseconds

T = TypeVar("T")

if TYPE_CHECKING:
    ThreadEvent = threading.Event
else:
    ThreadEvent = green.original("threading", "Event")


class Inbox:
    """Where the library leaves notes for Python."""

    def __init__(self) -> None:
        self.pointer = ffi.gc(lib.inbox_new(), lib.inbox_free)

    def note(self, tag: int = 0) -> Any:
        note = lib.note_new(self.pointer, tag)
        if note == ffi.NULL:
            raise MemoryError
        return note

    def waker(self) -> Callable[[], None]:
        """A function that ends take().  Any thread may call it."""
        note = ffi.gc(self.note(), lib.note_free)
        return lambda: lib.note_state(note, ffi.NULL, lib.LOCKD_SAFE)  # type: ignore[no-any-return]

    def take(self, timeout: Optional[float]) -> Any:
        """Waits for news.  None: there is none yet, or a signal has arrived."""
        news, timeout_ms = ffi.new("struct news *"), milliseconds(timeout)
        bell = green.bell() if timeout_ms != 0 and "greenlet" in sys.modules else None
        if bell is not None:
            bell.sleep(self.pointer, timeout)
            if bell.pid != os.getpid():  # Unlike a thread, a greenlet survives a fork.
                raise error_of(lib.LOCKD_E_FORKED, "cell")
            timeout_ms = 0
        return news if lib.inbox_take(self.pointer, timeout_ms, news) else None


class Signal:
    """Wakes the threads that wait for a condition.  It has no lock, so it is safe to use in a
    signal handler, in a finalizer and after a fork."""

    def __init__(self) -> None:
        self._wakers: Dict[Callable[[], None], None] = {}  # In the order of their arrival.

    def notify(self, count: Optional[int] = None) -> None:
        """Call it after the condition has changed.  Wakes `count` threads, or all."""
        for wake in list(self._wakers)[:count]:
            wake()

    def wait_for(self, condition: Callable[[], bool], timeout: Optional[float] = None) -> bool:
        """Returns whether the condition became true in time."""
        end = None if timeout is None else time.monotonic() + timeout
        while not condition():
            left = None if end is None else end - time.monotonic()
            if left is not None and not left > 0:
                return False
            inbox = Inbox()
            wake = inbox.waker()
            try:
                self._wakers[wake] = None
                if condition():
                    break
                with contextlib.suppress(Invalid):  # After a fork, the wait continues here.
                    inbox.take(left)
            finally:
                self._wakers.pop(wake, None)
        return True


class Event(ThreadEvent):
    """A threading.Event that uses none of the locks of its base class."""

    def __init__(self) -> None:
        self._is_set = False
        self._sets = 0  # A wait also ends if clear() follows at once.
        self._signal = Signal()

    def __repr__(self) -> str:
        return f"<{type(self).__name__}: {'set' if self._is_set else 'unset'}>"

    def is_set(self) -> bool:
        return self._is_set

    def set(self) -> None:
        self._is_set = True
        self._sets += 1
        self._signal.notify()

    def clear(self) -> None:
        self._is_set = False

    def wait(self, timeout: Optional[float] = None) -> bool:
        sets = self._sets
        return self._signal.wait_for(lambda: self._is_set or self._sets != sets, timeout)


class Mutex:
    """A lock within this process."""

    def __init__(self) -> None:
        self._owner: Dict[None, object] = {}  # setdefault() is atomic.
        self._signal = Signal()

    def acquire(self, timeout: Optional[float] = None) -> bool:
        me, acquired = object(), False
        try:
            acquired = self._signal.wait_for(lambda: self._owner.setdefault(None, me) is me,
                                             timeout)
            return acquired
        finally:
            if not acquired and self._owner.get(None) is me:  # A signal handler has raised.
                self.release()
            elif not acquired:  # This thread may be the one that release() has woken.
                self._signal.notify(1)

    def release(self) -> None:
        self._owner.clear()
        self._signal.notify(1)

    def __enter__(self) -> None:
        self.acquire()

    def __exit__(self, *_: object) -> None:
        self.release()


class WeakBag(Generic[T]):
    """Like a weakref.WeakSet, but one thread may iterate while another adds."""

    def __init__(self) -> None:
        self._references: Set[weakref.ref[T]] = set()

    def add(self, item: T) -> None:
        self._references.add(weakref.ref(item, self._references.discard))

    def discard(self, item: T) -> None:
        self._references.discard(weakref.ref(item))

    def __iter__(self) -> Iterator[T]:
        items = (reference() for reference in self._references.copy())
        return (item for item in items if item is not None)


def sleep(seconds: float) -> None:
    Signal().wait_for(lambda: False, seconds)


class _Thread(threading.Thread):
    def _delete(self) -> None:
        with contextlib.suppress(KeyError):  # A monkey patch has changed get_ident() meanwhile.
            super()._delete()  # type: ignore[misc]


def has_other_threads() -> bool:
    """Whether the program has a thread besides the caller's and this package's."""
    caller = threading.current_thread()
    return any(thread is not caller and not isinstance(thread, _Thread)
               for thread in threading.enumerate())


def start_thread(function: Callable[[], object], name: str) -> None:
    """Runs the function on a daemon thread of the system, also in a patched program.  That thread
    runs while a greenlet computes, and doesn't survive a fork.  It must not use patched locks, so
    it leaves logging and the program's callbacks to spawn() or aside().  Raises RuntimeError."""
    if green.has_green_threads():
        green.bell()  # For spawn() on the new thread.
        green.original("_thread", "start_new_thread")(function, ())
    else:
        _Thread(target=function, name=name, daemon=True).start()


def spawn(function: Callable[[], object], name: str) -> None:
    """Runs the function concurrently, in a greenlet if the program is patched.  Raises
    RuntimeError."""
    green.bell()
    home = green.home()
    if home is None:
        start_thread(function, name)
    else:
        home.spawn(function)


def aside(function: Callable[[], object]) -> None:
    """Calls the function at once, or soon in a greenlet if the program is patched."""
    home = green.home()
    if home is None:
        function()
    else:
        home.spawn(function)


class _User:
    """Stands for a thread.  A monkey patch changes what threading.current_thread() returns."""


_local = green.original("_thread", "_local")()


def current_user() -> object:
    """Identifies the greenlet or thread of the caller.  It can be referred to weakly."""
    user = green.current_greenlet()
    return user if user is not None else vars(_local).setdefault("user", _User())

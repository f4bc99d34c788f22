# SPDX-License-Identifier: Apache-2.0
"""Lets a greenlet of gevent or eventlet wait for an inbox, while other greenlets run.

Each hub has one bell: an inbox with a descriptor, which the hub polls.  A greenlet that waits has
its own inbox ring the bell.  So any number of waits need one descriptor.  Only the program
loads these packages.  Each wait checks for them again, as a program may be patched at any time.
"""

from __future__ import annotations

import collections
import importlib
import itertools
import os
import sys
import threading
import traceback
import weakref
from typing import Any, Callable, Deque, Dict, Optional, Tuple, Type

from lockd._native import ffi, lib

# gevent raises LoopExit in a wait without a timer, because the bell doesn't keep its hub alive.
SLEEP_MAX = 24 * 3600.0
# A signal handler that raises in eventlet's hub can cost a wakeup, or the listener.
_EVENTLET_SLEEP_MAX = 2.0
_GEVENT_READ = 1
_CALLS = 0  # The tag of the note that announces functions to spawn.


class Bell:
    """Wakes the greenlets of one hub.  Only spawn() may be called from other threads."""

    def __init__(self, hub: Any) -> None:
        self.pid = os.getpid()
        self._inbox = ffi.gc(lib.inbox_new(), lib.inbox_free)
        self._descriptor = descriptor = lib.inbox_descriptor(self._inbox)
        if descriptor < 0:
            raise OSError(ffi.errno, os.strerror(ffi.errno))
        self._waker = self._note(_CALLS)
        self._tags = itertools.count(_CALLS + 1)
        self._sleepers: Dict[int, Callable[[], None]] = {}
        self._calls: Deque[Callable[[], object]] = collections.deque()
        self._listen(hub, descriptor)

    def sleep(self, inbox: Any, timeout: Optional[float]) -> None:
        """Returns when the inbox has news, or after the timeout, or earlier."""
        tag = next(self._tags)
        note = self._note(tag)
        try:
            wait, self._sleepers[tag] = self._event()
            lib.inbox_announce(inbox, note)
            wait(SLEEP_MAX if timeout is None else min(timeout, SLEEP_MAX))
        finally:
            self._sleepers.pop(tag, None)
            ffi.release(note)

    def spawn(self, function: Callable[[], object]) -> None:
        """Runs the function in a new greenlet of this hub."""
        self._calls.append(function)
        lib.note_state(self._waker, ffi.NULL, lib.LOCKD_SAFE)

    def ring(self) -> None:
        """The hub calls this when the descriptor is readable."""
        news = ffi.new("struct news *")
        try:
            while lib.inbox_take(self._inbox, 0, news):
                wake = self._sleepers.get(news.tag)
                if wake is not None:
                    wake()
            for _ in range(len(self._calls)):
                self._spawn(self._call_next)
        except BaseException:
            # A signal handler has raised, perhaps after a note was taken and before it was used.
            self.spawn(self._wake_all)
            raise

    def _call_next(self) -> None:
        if self._calls:
            self._calls.popleft()()

    def _wake_all(self) -> None:
        for wake in list(self._sleepers.values()):
            wake()

    def _note(self, tag: int) -> Any:
        note = lib.note_new(self._inbox, tag)
        if note == ffi.NULL:
            raise MemoryError
        return ffi.gc(note, lib.note_free)

    @staticmethod
    def is_patched(module: str) -> bool:
        """Whether the package has patched this module, such as "threading"."""
        raise NotImplementedError

    @staticmethod
    def hub(create: bool) -> Tuple[Any, Any]:
        """The hub of this thread and its greenlet, or None twice."""
        raise NotImplementedError

    def _listen(self, hub: Any, descriptor: int) -> None:
        raise NotImplementedError

    def _event(self) -> Tuple[Callable[[float], object], Callable[[], None]]:
        """A function that waits, and one that ends the wait and may be called repeatedly."""
        raise NotImplementedError

    def _spawn(self, function: Callable[[], object]) -> None:
        raise NotImplementedError


class GeventBell(Bell):
    @staticmethod
    def is_patched(module: str) -> bool:
        test = _loaded("gevent.monkey", "is_module_patched")
        return test is not None and bool(test(module))

    @staticmethod
    def hub(create: bool) -> Tuple[Any, Any]:
        find = _loaded("gevent.hub", "get_hub" if create else "_get_hub")
        hub = None if find is None else find()
        return hub, hub

    def _listen(self, hub: Any, descriptor: int) -> None:
        def ring() -> None:
            if not _ring(itself):
                watcher.stop()

        itself: weakref.ref[Bell] = weakref.ref(self)
        self._watcher = watcher = hub.loop.io(descriptor, _GEVENT_READ, ref=False)
        # A signal handler may raise in any Python code, and gevent permanently stops a watcher
        # whose callback raises.  So the callback only schedules ring().
        watcher.start(hub.loop.run_callback, ring)

    def _event(self) -> Tuple[Callable[[float], object], Callable[[], None]]:
        event = importlib.import_module("gevent.event").Event()
        return event.wait, event.set

    def _spawn(self, function: Callable[[], object]) -> None:
        sys.modules["gevent"].spawn(function)


class EventletBell(Bell):
    @staticmethod
    def is_patched(module: str) -> bool:
        test = _loaded("eventlet.patcher", "is_monkey_patched")
        return test is not None and bool(test("thread" if module == "threading" else module))

    @staticmethod
    def hub(create: bool) -> Tuple[Any, Any]:
        hub = (sys.modules["eventlet.hubs"].get_hub() if create
               else getattr(_loaded("eventlet.hubs", "_threadlocal"), "hub", None))
        return hub, None if hub is None else hub.greenlet

    def _listen(self, hub: Any, descriptor: int) -> None:
        def ring(_: int) -> None:
            try:
                _ring(itself)
            except Exception:  # From a signal handler.  The hub would remove the listener.
                traceback.print_exc()

        # A forked child must not remove the listener: it shares its epoll set with the parent.
        itself: weakref.ref[Bell] = weakref.ref(self)
        hub.mark_as_reopened(descriptor)
        hub.add(hub.READ, descriptor, ring, lambda *_: None, None)

    def _event(self) -> Tuple[Callable[[float], object], Callable[[], None]]:
        hub = self.hub(create=False)[0]
        if self._descriptor not in hub.listeners[hub.READ]:
            self._listen(hub, self._descriptor)
        semaphore = sys.modules["eventlet.semaphore"].Semaphore(0)
        return (lambda timeout: semaphore.acquire(timeout=min(timeout, _EVENTLET_SLEEP_MAX)),
                semaphore.release)

    def _spawn(self, function: Callable[[], object]) -> None:
        sys.modules["eventlet"].spawn_n(function)


_KINDS: Tuple[Type[Bell], ...] = (GeventBell, EventletBell)
_home: Optional[Bell] = None
_stopped = False


def bell() -> Optional[Bell]:
    """The bell for a wait of the caller.  None: the caller is to block its thread."""
    global _home
    current = _loaded("greenlet", "getcurrent")
    if current is None or _stopped:
        return None
    pid = os.getpid()
    is_main = threading.get_native_id() == pid
    for kind in _KINDS:
        patched = is_main and (kind.is_patched("threading") or kind.is_patched("socket"))
        hub, runner = kind.hub(create=patched)
        if hub is not None and (patched or runner):  # A greenlet is true while it runs.
            found: Optional[Bell] = getattr(hub, "_lockd_bell", None)
            if found is None or found.pid != pid:
                found = hub._lockd_bell = kind(hub)
            if is_main:
                _home = found
            return None if current() is runner else found  # The hub can't switch to itself.
    return None


def home() -> Optional[Bell]:
    """The bell of the main thread, if the program's threads are greenlets."""
    found = _home
    if found is None or found.pid != os.getpid() or _stopped:
        return None
    return found if found.is_patched("threading") else None


def stop() -> None:
    """The process ends, so no wait may run other greenlets any more."""
    global _stopped
    _stopped = True


def is_stopped() -> bool:
    return _stopped


def has_green_threads() -> bool:
    return any(kind.is_patched("threading") for kind in _KINDS)


def can_start_process() -> bool:
    """False where the Popen of gevent would start a process, and then fail to watch it."""
    return not GeventBell.is_patched("subprocess") or threading.get_native_id() == os.getpid()


def original(module: str, name: str) -> Any:
    """A name of the module threading or _thread, as it was before any patch."""
    if GeventBell.is_patched("threading"):
        return sys.modules["gevent.monkey"].get_original(module, name)
    if EventletBell.is_patched("threading") and module == "_thread":
        return getattr(sys.modules["eventlet.patcher"].original(module), name)
    return getattr(sys.modules[module], name)


def current_greenlet() -> Optional[object]:
    """None for the greenlet with which a thread begins."""
    current = _loaded("greenlet", "getcurrent")
    found = None if current is None else current()
    return None if found is None or found.parent is None else found


def _loaded(module: str, name: str) -> Any:
    """None unless the program has imported the module."""
    return getattr(sys.modules.get(module), name, None)


def _ring(reference: weakref.ref[Bell]) -> bool:
    """False: the bell is gone, or belongs to the parent of this process."""
    found = reference()
    if found is None or found.pid != os.getpid():
        return False
    found.ring()
    return True

# SPDX-License-Identifier: Apache-2.0
"""Closes the sessions of a process that ends normally.

A forked worker usually leaves through os._exit(), which runs no function of `atexit`.  The
finalizers of multiprocessing are no substitute: they run while the worker's other threads still
work, and Celery's workers skip them.  So in a worker that uses a cell, os._exit() is wrapped.
"""

from __future__ import annotations

import os
import sys
import threading
import weakref
from typing import Any, Callable, NoReturn, Optional, Protocol

from lockd import green
from lockd.errors import Error
from lockd.waiting import WeakBag, has_other_threads

_POOLS = ("multiprocessing", "billiard")  # The second is Celery's.


class Closable(Protocol):
    pid: int

    def begin_close(self) -> Callable[[], None]:
        """Ends the locks, and begins to close the session.  Returns a function that waits for the
        cell's answer, until a deadline that is already running."""


_open: WeakBag[Closable] = WeakBag()
_importer = os.getpid()
_plain_exit: Optional[Callable[[int], NoReturn]] = None  # What _exit() has replaced.


def close_at_exit(link: Closable) -> None:
    global _plain_exit
    _open.add(link)
    if _plain_exit is None and _is_worker():
        _plain_exit = os._exit
        setattr(os, "_exit", _exit)


def _is_worker() -> bool:
    """Also if this package was imported after the fork."""
    modules = (sys.modules.get(f"{pool}.process") for pool in _POOLS)
    return os.getpid() != _importer or any(
        getattr(module.current_process(), "_parent_pid", None) is not None
        for module in modules if module is not None)


def _exit(status: int) -> NoReturn:
    """Replaces os._exit()."""
    assert _plain_exit is not None
    try:
        if _ends_normally(status, sys._getframe(1).f_globals.get("__name__", "")):
            _close_all()
    finally:
        _plain_exit(status)


def _ends_normally(status: int, caller: str) -> bool:
    """Whether the module `caller` ends a worker whose work is over.

    A program may also call os._exit() to stop its other threads at once, as `on_lost` may.  Closing
    would release their locks, and let them continue until the cell has answered.  And after a
    failure, the lock-delays must apply."""
    if caller.partition(".")[0] in _POOLS:
        return threading.get_native_id() == os.getpid()
    return status == 0 and not has_other_threads()


def _close_all() -> None:
    """Closes all sessions at once, so that cells that are down delay the end only once."""
    links = [link for link in _open if link.pid == os.getpid()]
    if links:
        green.stop()
        _silence_threads()
    for wait in [link.begin_close() for link in links]:
        wait()


def _silence_threads() -> None:
    """A daemon thread that uses a cell now gets an exception, which isn't worth a traceback."""
    report = threading.excepthook

    def excepthook(failure: Any) -> None:
        if not isinstance(failure.exc_value, Error):
            report(failure)
    threading.excepthook = excepthook


# Functions that are registered with atexit after this line run first, so they can use their cells.
weakref.finalize(_open, _close_all)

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
from typing import Any, Callable, NoReturn, Protocol

from lockd import green
from lockd.errors import Error
from lockd.waiting import WeakBag

_POOLS = ("multiprocessing", "billiard")  # The second is Celery's.


class Closable(Protocol):
    pid: int

    def begin_close(self) -> Callable[[], None]:
        """Ends the locks, and begins to close the session.  Returns a function that waits for the
        cell's answer, until a deadline that is already running."""


_open: WeakBag[Closable] = WeakBag()
_importer = os.getpid()
_wrapped = False


def close_at_exit(link: Closable) -> None:
    global _wrapped
    _open.add(link)
    if not _wrapped and _is_worker():
        _wrapped = True
        setattr(os, "_exit", _closing(os._exit))


def _is_worker() -> bool:
    """Also if this package was imported after the fork."""
    modules = (sys.modules.get(f"{pool}.process") for pool in _POOLS)
    return os.getpid() != _importer or any(
        getattr(module.current_process(), "_parent_pid", None) is not None
        for module in modules if module is not None)


def _closing(leave: Callable[[int], NoReturn]) -> Callable[[int], NoReturn]:
    def _exit(status: int) -> NoReturn:
        try:
            # A program that passes another status has failed, so its lock-delays must apply.
            caller = sys._getframe(1).f_globals.get("__name__", "")
            if status == 0 or caller.partition(".")[0] in _POOLS:
                _close_all()
        finally:
            leave(status)
    return _exit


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


# This runs after all functions for atexit that were registered since this line.
weakref.finalize(_open, _close_all)

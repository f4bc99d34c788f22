# SPDX-License-Identifier: Apache-2.0
"""Tells whether one asyncio task waits for another.

asyncio has no interface for that, so this follows the callbacks of its futures.  An unknown kind of
callback counts as not waiting, so a delete is then refused.
"""

from __future__ import annotations

import contextlib
import functools
import gc
import sys
import time
from typing import Any, Iterator, List, Optional

# A job on a thread may begin before its task awaits it.  These are the pauses for that.
_PAUSES, _PAUSE = 500, 0.002


def waiters(task: object) -> Iterator[Any]:
    """Yields an asyncio future, and then all that its end would wake, directly or through gather(),
    shield(), wait(), wait_for(), as_completed(), a TaskGroup or further tasks."""
    futures, seen = [task], {id(task)}
    for future in futures:
        yield future
        for callback, _ in getattr(future, "_callbacks", None) or ():
            new = {id(each): each for each in _known_to(callback)
                   if hasattr(type(each), "add_done_callback") and id(each) not in seen}
            seen.update(new)
            futures.extend(new.values())


def acts_for(parent: object, child: Any) -> bool:
    """Whether a task, or a thread that runs the loop, does nothing but wait for the caller.

    `child` is the caller's task, or else its thread.  A task that consists of one call of this
    package may have siblings, if the parent has made that call itself."""
    asyncio = sys.modules.get("asyncio")
    work = child if hasattr(type(child), "add_done_callback") else _future_of_job()
    if asyncio is None or work is None:
        return False
    around = list(waiters(work))
    waiter = parent if hasattr(type(parent), "add_done_callback") else next(
        filter(_ends_the_loop, around), None)
    if waiter not in around:
        return False
    between = around[:around.index(waiter)]
    if work is child and all(map(_is_of_a_library, between)):
        return True
    gathered = [each for future in between for each in getattr(future, "_children", ())]
    gathered += [each for task in (*between, waiter) for each in _candidates(task)]
    return all(each in around or each.done() or waiter not in waiters(each)
               for each in (*asyncio.all_tasks(work.get_loop()), *gathered))


def _candidates(task: Any) -> List[Any]:
    """Futures that may wake a task, besides the one that it awaits.  They needn't be tasks."""
    asyncio = sys.modules["asyncio"]
    awaited: Any = task.get_coro() if hasattr(task, "get_coro") else None
    while (getattr(awaited, "cr_frame", None) is not None and
           awaited.cr_code is not asyncio.Queue.get.__code__):
        if awaited.cr_code is asyncio.wait.__code__:
            return list(awaited.cr_frame.f_locals.get("fs", ()))
        awaited = awaited.cr_await
    if awaited is None or type(awaited).__name__ == "FutureIter":
        return []
    # A queue, as in as_completed(), doesn't know who feeds it, and a generator hides what it
    # awaits.  This search is too slow for the usual cases above.
    return [each for each in gc.get_objects() if issubclass(type(each), asyncio.Future)]


def _is_of_a_library(future: Any) -> bool:
    """Whether it is no task, or one that has none of the program's functions on its stack."""
    if not hasattr(future, "get_coro"):
        return True
    awaited = future.get_coro()
    if getattr(awaited, "cr_running", False):  # Its stack is the caller's.
        frame: Any = sys._getframe()
        while frame is not awaited.cr_frame and _is_library_frame(frame):
            frame = frame.f_back
        return _is_library_frame(frame)
    while _is_library_frame(getattr(awaited, "cr_frame", None)):
        awaited = awaited.cr_await
    return type(awaited).__name__ == "FutureIter"


def _is_library_frame(frame: Any) -> bool:
    module = "" if frame is None else str(frame.f_globals.get("__name__"))
    return module == "contextlib" or module.startswith(("lockd.", "asyncio."))


def _ends_the_loop(task: Any) -> bool:
    return any("run_until_complete" in getattr(callback, "__qualname__", "")
               for callback, _ in getattr(task, "_callbacks", None) or ())


def _future_of_job() -> Optional[Any]:
    """On a thread of asyncio.to_thread(): the future that its task awaits."""
    frame: Any = sys._getframe()
    while frame is not None and frame.f_globals.get("__name__") != "concurrent.futures.thread":
        frame = frame.f_back
    job = None
    while frame is not None and job is None:
        job, frame = getattr(frame.f_locals.get("self"), "future", None), frame.f_back
    for _ in range(0 if job is None else _PAUSES):
        for callback in list(getattr(job, "_done_callbacks", ())):
            for future in _known_to(callback):
                if hasattr(type(future), "get_loop") and any(
                        hasattr(each, "get_coro") for each in waiters(future)):
                    return future
        time.sleep(_PAUSE)
    return None


def _known_to(callback: Any) -> List[object]:
    owner = getattr(callback, "__self__", None)
    known = [owner, getattr(owner, "_on_completed_fut", None)]  # That a TaskGroup's exit awaits.
    known += getattr(callback, "__defaults__", None) or ()
    if isinstance(callback, functools.partial):
        known += callback.args
    for cell in getattr(callback, "__closure__", None) or ():
        with contextlib.suppress(ValueError):  # The variable has no value.
            known.append(cell.cell_contents)
    for queue in (getattr(owner, "_done", None), *known):  # The results of as_completed().
        if type(queue).__module__ == "asyncio.queues":
            known += getattr(queue, "_getters", ())
    # A task waits only through its own method.  From Python 3.14, the callbacks of gather() and
    # others also refer to the task that called them, whether it waits or not.
    return [each for each in known if each is owner or not hasattr(type(each), "get_coro")]

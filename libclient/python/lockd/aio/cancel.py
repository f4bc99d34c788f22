# SPDX-License-Identifier: Apache-2.0
"""Repeats a cancellation that a task has swallowed, without interrupting its cleanup.

Before Python 3.12, asyncio.wait_for() drops a cancellation that arrives together with a result, and
other libraries do the same.  asyncio can't tell whether a task still handles a cancellation, so
this examines the task's coroutines.
"""

from __future__ import annotations

import asyncio
import gc
import sys
from typing import Any, Iterable, Iterator, List, Mapping, Tuple

# The attribute with what an object of each type awaits.  Wrappers have none.
_AWAITED = {"coroutine": "cr_await", "async_generator": "ag_await", "generator": "gi_yieldfrom",
            "async_generator_asend": None, "async_generator_athrow": None,
            "coroutine_wrapper": None, "anext_awaitable": None}


def awaited_tasks(task: Any) -> List[Any]:
    """The tasks that this one awaits, directly or through gather(), and theirs."""
    futures, seen = [task], {task, None}
    for future in futures:
        new = {getattr(future, "_fut_waiter", None), *getattr(future, "_children", ())} - seen
        seen |= new
        futures += new
    return [each for each in futures[1:] if isinstance(each, asyncio.Task)]


def cancellations_in(tasks: Iterable[Any]) -> List[BaseException]:
    """The cancellations that the tasks are handling, or have kept in a variable."""
    return list(filter(_is_cancellation, gc.get_referents(
        *(each for task in tasks for each in _coroutines(task)))))


def is_under_way(task: Any) -> bool:
    """Whether the task is about to receive a cancellation, or is handling one.

    Task.cancelling() can't tell: in Python 3.11, it stays raised after a TaskGroup has failed."""
    tasks = [task, *awaited_tasks(task)]
    waiters = [getattr(each, "_fut_waiter", None) for each in tasks]
    return (any(getattr(each, "_must_cancel", False) for each in tasks)
            or any(each is not None and each.cancelled() for each in waiters)
            or any(getattr(each, "_cancel_requested", False) for each in waiters)
            or bool(cancellations_in(tasks)) or _is_cancellation(sys.exc_info()[1]))


def repeat_all(futures: Iterable[object], earlier: List[BaseException]) -> bool:
    """Cancels cancelled tasks again, or the tasks that they have passed the cancellation to, if
    they continue as if nothing had happened.  Returns whether there was such a task.

    `earlier` is the result of cancellations_in() from before the tasks were cancelled."""
    return sum(_repeat(each, earlier) for each in futures
               if isinstance(each, asyncio.Task) and not each.done()) > 0


def _is_cancellation(error: object) -> bool:
    """Also true for an exception that was raised while a cancellation was handled, except for a
    timeout, which is the end of its cancellation."""
    return isinstance(error, asyncio.CancelledError) or (
        isinstance(error, BaseException) and isinstance(error.__context__, asyncio.CancelledError)
        and not isinstance(error, (asyncio.TimeoutError, TimeoutError)))


def _repeat(task: Any, earlier: List[BaseException]) -> bool:
    function, variables = _call_of_asyncio(list(_coroutines(task)))
    waiter = getattr(task, "_fut_waiter", None)
    if function == "_cancel_and_wait":
        return repeat_all([variables.get("fut")], earlier)
    if getattr(variables.get("self"), "_aborting", False):  # A TaskGroup.
        return repeat_all(variables["self"]._tasks, earlier)
    if any(each not in earlier for each in cancellations_in([task])):
        # It is in a handler, a `finally` clause or the exit of a `with` statement, where it may
        # wait for tasks that it has cancelled itself.
        return repeat_all([each for each in awaited_tasks(task)
                           if hasattr(each, "cancelling") and each.cancelling() > 0], earlier)
    if isinstance(waiter, asyncio.Task) or getattr(waiter, "_cancel_requested", False):  # gather()
        return repeat_all(getattr(waiter, "_children", [waiter]), earlier)
    if function == "wait_for" and asyncio.isfuture(variables.get("fut")):
        variables["fut"].cancel()  # Its result would swallow this cancellation too.
    task.cancel()
    if hasattr(task, "uncancel") and task.cancelling() > 1:
        task.uncancel()  # It is still one request.
    return True


def _coroutines(task: Any) -> Iterator[Any]:
    """The task's coroutine, the one that it awaits, and so on."""
    each = task.get_coro()
    while _is_link(each):
        awaited = _AWAITED[type(each).__name__]
        if awaited is None:
            each = next(filter(_is_link, gc.get_referents(each)), None)
        else:
            yield each
            each = getattr(each, awaited)


def _is_link(item: object) -> bool:
    return type(item).__name__ in _AWAITED and type(item).__module__ == "builtins"


def _call_of_asyncio(coroutines: List[Any]) -> Tuple[str, Mapping[str, Any]]:
    """The name and the variables of the innermost coroutine, if it is part of asyncio."""
    frame = getattr(coroutines[-1], "cr_frame", None) if coroutines else None
    if frame is None or not frame.f_globals.get("__name__", "").startswith("asyncio."):
        return "", {}
    return frame.f_code.co_name, frame.f_locals

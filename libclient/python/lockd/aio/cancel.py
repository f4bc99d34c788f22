# SPDX-License-Identifier: Apache-2.0
"""Repeats a cancellation that a task has swallowed, without interrupting its cleanup.

Before Python 3.12, asyncio.wait_for() drops a cancellation that arrives together with a result, and
other libraries do the same.  asyncio can't tell whether a task still handles a cancellation, so
this examines the task's coroutines.
"""

from __future__ import annotations

import asyncio
import gc
import inspect
from typing import Any, Iterable, Iterator, List, Mapping, Tuple


def awaited_tasks(task: Any) -> List[Any]:
    """The tasks that this one awaits, directly or through gather(), and theirs."""
    futures, seen = [task], {task, None}
    for future in futures:
        new = {getattr(future, "_fut_waiter", None), *getattr(future, "_children", ())} - seen
        seen |= new
        futures += new
    return [each for each in futures[1:] if isinstance(each, asyncio.Task)]


def repeat_all(futures: Iterable[object]) -> bool:
    """Cancels cancelled tasks again, or the tasks that they have passed the cancellation to, if
    they continue as if nothing had happened.  Returns whether there was such a task."""
    return sum(_repeat(each) for each in futures
               if isinstance(each, asyncio.Task) and not each.done()) > 0


def _is_cancellation(error: object) -> bool:
    """Also true for an exception that was raised while a cancellation was handled."""
    return isinstance(error, asyncio.CancelledError) or (
        isinstance(error, BaseException) and isinstance(error.__context__, asyncio.CancelledError))


def _repeat(task: Any) -> bool:
    coroutines = list(_coroutines(task))
    function, variables = _call_of_asyncio(coroutines)
    waiter = getattr(task, "_fut_waiter", None)
    if function == "_cancel_and_wait":
        return repeat_all([variables.get("fut")])
    if getattr(variables.get("self"), "_aborting", False):  # A TaskGroup.
        return repeat_all(variables["self"]._tasks)
    if any(map(_is_cancellation, gc.get_referents(*coroutines))):
        # It is in a handler, a `finally` clause or the exit of a `with` statement, where it may
        # wait for tasks that it has cancelled itself.
        return repeat_all(each for each in awaited_tasks(task)
                          if hasattr(each, "cancelling") and each.cancelling() > 0)
    if isinstance(waiter, asyncio.Task) or getattr(waiter, "_cancel_requested", False):  # gather()
        return repeat_all(getattr(waiter, "_children", [waiter]))
    if function == "wait_for" and asyncio.isfuture(variables.get("fut")):
        variables["fut"].cancel()  # Its result would swallow this cancellation too.
    task.cancel()
    if hasattr(task, "uncancel") and task.cancelling() > 1:
        task.uncancel()  # It is still one request.
    return True


def _coroutines(task: Any) -> Iterator[Any]:
    """The task's coroutine, the one that it awaits, and so on."""
    each = task.get_coro()
    while inspect.iscoroutine(each) or inspect.isasyncgen(each):
        yield each
        each = each.cr_await if inspect.iscoroutine(each) else each.ag_await
        if type(each).__name__.startswith("async_generator_"):  # One step of such a generator.
            each = next(filter(inspect.isasyncgen, gc.get_referents(each)), None)


def _call_of_asyncio(coroutines: List[Any]) -> Tuple[str, Mapping[str, Any]]:
    """The name and the variables of the innermost coroutine, if it is part of asyncio."""
    frame = getattr(coroutines[-1], "cr_frame", None) if coroutines else None
    if frame is None or not frame.f_globals.get("__name__", "").startswith("asyncio."):
        return "", {}
    return frame.f_code.co_name, frame.f_locals

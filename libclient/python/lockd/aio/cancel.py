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


def repeat(task: Any) -> bool:
    """Cancels a cancelled task again, or the tasks that it has passed the cancellation to, if they
    continue as if nothing had happened.  Returns whether there was such a task."""
    coroutines = list(_coroutines(task))
    function, variables = _call_of_asyncio(coroutines)
    waiter = getattr(task, "_fut_waiter", None)
    if function == "_cancel_and_wait":
        return _repeat_all([variables.get("fut")])
    if getattr(variables.get("self"), "_aborting", False):  # A TaskGroup.
        return _repeat_all(variables["self"]._tasks)
    if any(isinstance(each, asyncio.CancelledError) for each in gc.get_referents(*coroutines)):
        return False  # It is in a handler, a `finally` clause or the exit of a `with` statement.
    if isinstance(waiter, asyncio.Task) or getattr(waiter, "_cancel_requested", False):  # gather()
        return _repeat_all(getattr(waiter, "_children", [waiter]))
    if function == "wait_for" and asyncio.isfuture(variables.get("fut")):
        variables["fut"].cancel()  # Its result would swallow this cancellation too.
    task.cancel()
    if hasattr(task, "uncancel") and task.cancelling() > 1:
        task.uncancel()  # It is still one request.
    return True


def _repeat_all(futures: Iterable[object]) -> bool:
    return sum(repeat(each) for each in futures
               if isinstance(each, asyncio.Task) and not each.done()) > 0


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

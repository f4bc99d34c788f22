# SPDX-License-Identifier: Apache-2.0
"""Tells whether one asyncio task waits for another.

asyncio has no interface for that, so this follows the callbacks of its futures.  An unknown kind of
callback counts as not waiting, so a delete is then refused.
"""

from __future__ import annotations

import contextlib
import functools
from typing import Any, List


def waits_for(waiter: object, task: object) -> bool:
    """Whether the end of an asyncio task would wake another, directly or through gather(),
    shield(), wait(), wait_for(), as_completed(), a TaskGroup or further tasks."""
    futures, seen = [task], {id(task)}
    for future in futures:
        if future is waiter:
            return True
        for callback, _ in getattr(future, "_callbacks", None) or ():
            new = {id(each): each for each in _known_to(callback)
                   if hasattr(type(each), "add_done_callback") and id(each) not in seen}
            seen.update(new)
            futures.extend(new.values())
    return False


def _known_to(callback: Any) -> List[object]:
    owner = getattr(callback, "__self__", None)
    known = [owner, getattr(owner, "_parent_task", None)]
    known += getattr(callback, "__defaults__", None) or ()
    if isinstance(callback, functools.partial):
        known += callback.args
    for cell in getattr(callback, "__closure__", None) or ():
        with contextlib.suppress(ValueError):  # The variable has no value.
            known.append(cell.cell_contents)
    for queue in (getattr(owner, "_done", None), *known):  # The results of as_completed().
        if type(queue).__module__ == "asyncio.queues":
            known += getattr(queue, "_getters", ())
    return known

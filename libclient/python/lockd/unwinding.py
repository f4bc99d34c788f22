# SPDX-License-Identifier: Apache-2.0
"""Finishes the end of a `with` statement whose __exit__() a signal handler has interrupted.

A pending signal is handled when a function begins, so no `try` in __exit__() can catch what its
handler raises.  That isn't rare: a signal stays pending throughout a long last statement, such as
a sort.  But the statement drops its reference to __exit__ as it ends.  So each statement gets an
object of its own, and a weak reference reports when that object is gone.
"""

from __future__ import annotations

import functools
import sys
import weakref
from typing import Any, Callable, List, Optional, Set, TypeVar, cast

from lockd import frames
from lockd.errors import Error

F = TypeVar("F", bound=Callable[..., None])

_unfinished: Set[weakref.ref[Any]] = set()  # A reference must exist for its callback to run.


def finished_anyway(function: F) -> F:
    """Decorates __exit__().  The class needs a method _finisher(), which has no effect and returns
    a function.  That function ends the current block without waiting, however far __exit__() has
    come."""
    # Other implementations drop objects later, when another block may be the current one.
    return cast(F, _Exit(function)) if sys.implementation.name == "cpython" else function


class _Exit:
    def __init__(self, function: Callable[..., None]) -> None:
        self._function = function

    def __get__(self, manager: Any, owner: Optional[type] = None) -> Any:
        if manager is None or not frames.begins_with_statement(sys._getframe(1)):
            return self._function.__get__(manager, owner)
        finishers: List[Callable[[], None]] = []

        @functools.lru_cache(maxsize=0)  # It counts the call in C, before a handler can run.
        def leave(*exception: object) -> None:
            finishers.append(manager._finisher())
            try:
                self._function(manager, *exception)
            except Error:
                _unfinished.discard(reference)
                raise
            _unfinished.discard(reference)

        def on_dropped(_: object) -> None:
            _unfinished.discard(reference)
            if leave.cache_info().misses > 0:  # Otherwise __enter__() has failed.
                (finishers[0] if finishers else manager._finisher())()

        own = functools.partial(leave)
        reference = weakref.ref(own, on_dropped)
        _unfinished.add(reference)
        return own

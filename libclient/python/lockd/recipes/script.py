# SPDX-License-Identifier: Apache-2.0
"""Lets one generator serve threads and asyncio.

A script yields each call of the cell, as in `file = yield cell.get(name)`, and receives its result.
With threads the call is done by then; with asyncio it is awaited here.
"""

from __future__ import annotations

import contextlib
import inspect
from typing import Any, Callable, ClassVar, Generator, Generic, Optional, Type, TypeVar

from lockd import waiting
from lockd.core import Deadline
from lockd.errors import LockLost, OutcomeUnknown, QuotaReached, Unavailable
from lockd.names import full_name

T = TypeVar("T")
C = TypeVar("C")

Script = Generator[Any, Any, T]

BACKOFF = 0.5  # Seconds before a failed call is repeated.


class Recipe(Generic[C]):
    """What a recipe keeps in the directory `name` of a cell."""

    _kind: ClassVar[type]  # Of the cell.
    _timeout_error: ClassVar[Type[Exception]] = TimeoutError
    _sleep: ClassVar[Callable[[float], Any]] = waiting.sleep

    def __init__(self, cell: C, name: str) -> None:
        self._cell = cell
        if not isinstance(cell, self._kind):
            raise TypeError("lockd.recipes needs the result of lockd.connect(), and "
                            f"lockd.aio.recipes one of lockd.aio.connect(); not {cell!r}")
        self._directory = full_name(name).decode()
        self._calls: Any = cell  # For scripts, which work with both kinds.
        self.name = name

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.name}>"

    def _retry(self, deadline: Deadline, call: Callable[..., Any], *arguments: Any, **options: Any
               ) -> Script[Any]:
        """Repeats a call through an outage, until the deadline.  It must be safe to repeat."""
        while True:
            try:
                return (yield call(*arguments, **options))
            except (Unavailable, OutcomeUnknown) as error:
                if deadline.left == 0 or isinstance(error, QuotaReached):
                    raise
            yield type(self)._sleep(at_most(BACKOFF, deadline))


def at_most(seconds: float, deadline: Deadline) -> float:
    left = deadline.left
    return seconds if left is None else min(seconds, left)


def release(held: Optional[Any]) -> Script[None]:
    """For a lock that only saves work, so that its loss does no harm."""
    if held is not None:
        with contextlib.suppress(LockLost, Unavailable):
            yield held.release()


def run(script: Script[T]) -> T:
    result = None
    try:
        while True:
            result = script.send(result)
    except StopIteration as done:
        return done.value  # type: ignore[no-any-return]
    except BaseException as error:  # From a signal handler, perhaps between two steps.
        with contextlib.suppress(StopIteration):
            result = script.throw(error)
            while True:
                result = script.send(result)
        raise


async def run_async(script: Script[T]) -> T:
    try:
        call = next(script)
        while True:
            try:
                result = await call if inspect.isawaitable(call) else call
            except BaseException as error:  # Also a cancellation: the script releases its locks.
                call = script.throw(error)
            else:
                call = script.send(result)
    except StopIteration as done:
        return done.value  # type: ignore[no-any-return]

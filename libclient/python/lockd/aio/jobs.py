# SPDX-License-Identifier: Apache-2.0
"""Jobs that many hosts start and one runs, as coroutines."""

from __future__ import annotations

import asyncio
import inspect
import logging
from typing import (TYPE_CHECKING, Any, Awaitable, Callable, Coroutine, Optional, Protocol, TypeVar,
                    cast, overload)

from lockd.aio.cell import Cell, connect
from lockd.aio.held import Held
from lockd.decorator import Job, Unrelated, calls_one
from lockd.errors import NotAcquired, WaitEnded
from lockd.jobs import check_every, is_done, mark_of, now
from lockd.results import computed, futures_in, refusal, refuse_unfinished

if TYPE_CHECKING:
    from typing_extensions import Concatenate, ParamSpec

    P = ParamSpec("P")

R = TypeVar("R")
S = TypeVar("S")
Result = Coroutine[Any, Any, Optional[R]]

_log = logging.getLogger("lockd")


class Once(Protocol):
    """The decorator that once() returns.  Callers leave out `held`, and may get None."""

    @overload
    def __call__(self, function: Callable[Concatenate[Unrelated, P], Awaitable[R]]
                 ) -> Callable[..., Result[R]]: ...

    @overload
    def __call__(self, function: Callable[Concatenate[Held, P], Awaitable[R]]
                 ) -> Callable[P, Result[R]]: ...

    @overload
    def __call__(self, function: Callable[Concatenate[S, Unrelated, P], Awaitable[R]]
                 ) -> Callable[..., Result[R]]: ...

    @overload
    def __call__(self, function: Callable[Concatenate[S, Held, P], Awaitable[R]]
                 ) -> Callable[Concatenate[S, P], Result[R]]: ...

    @overload
    def __call__(self, function: Callable[P, Awaitable[R]]) -> Callable[P, Result[R]]: ...


def once(name: str, every: float, *, timeout: Optional[float] = None, cell: Optional[Cell] = None
         ) -> Once:
    """lockd.once() for coroutine functions.

    Raises: Invalid; and a call of the function also LockLost, WaitEnded, Conflict, NotFound,
    Denied, Unavailable, OutcomeUnknown."""
    check_every(every)

    def decorate(function: Callable[..., Awaitable[R]]) -> Callable[..., Awaitable[Optional[R]]]:
        if calls_one(function, inspect.isasyncgenfunction):
            raise refusal(name, "is a generator")
        decorated = Job(function)

        async def run(*arguments: object, **named: object) -> Optional[R]:
            def job(held: Held) -> Awaitable[R]:
                return cast(Awaitable[R], decorated.call(held, arguments, named))

            wait = every / 2 if timeout is None else timeout
            if cell is not None:
                return await _run(cell, name, every, wait, job)
            async with connect() as opened:
                return await _run(opened, name, every, wait, job)
        return decorated.wrap(run)
    return cast(Once, decorate)


async def _run(cell: Cell, name: str, every: float, timeout: float,
               job: Callable[[Held], Awaitable[R]]) -> Optional[R]:
    called = now()
    try:
        held = await cell.lock(name, timeout).acquire()
    except WaitEnded:  # See lockd.jobs.
        raise
    except NotAcquired as error:
        _log.info("%s is running on another host: %s", name, error)
        return None
    async with held:
        record = await cell.get(name)
        if is_done(record, every, called):
            return None
        result: R = await _awaited(computed(await _awaited(await job(held))))
        refuse_unfinished(name, result, awaitable=False)
        held.check()
        await cell.put(name, mark_of(called), if_generation=record.generation)
        return result


async def _awaited(result: R) -> R:
    await asyncio.gather(*map(asyncio.wrap_future, futures_in(result)), return_exceptions=True)
    return result

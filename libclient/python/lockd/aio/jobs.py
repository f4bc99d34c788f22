# SPDX-License-Identifier: Apache-2.0
"""Jobs that many hosts start and one runs, as coroutines."""

from __future__ import annotations

import asyncio
import functools
import inspect
import logging
from typing import Awaitable, Callable, Optional, TypeVar

from lockd.aio.cell import Cell, connect
from lockd.aio.held import Held
from lockd.errors import NotAcquired
from lockd.jobs import (arguments_for, calls_one, check_every, futures_in, is_done, items_in, now,
                        mark_of, refusal, refuse_unfinished)

R = TypeVar("R")

_log = logging.getLogger("lockd")


def once(name: str, every: float, *, timeout: Optional[float] = None, cell: Optional[Cell] = None
         ) -> Callable[[Callable[..., Awaitable[R]]], Callable[..., Awaitable[Optional[R]]]]:
    """lockd.once() for coroutine functions."""
    check_every(every)

    def decorate(function: Callable[..., Awaitable[R]]) -> Callable[..., Awaitable[Optional[R]]]:
        if calls_one(function, inspect.isasyncgenfunction):
            raise refusal(name, "is a generator")

        @functools.wraps(function)
        async def run(*arguments: object, **named: object) -> Optional[R]:
            def job(held: Held) -> Awaitable[R]:
                return function(*arguments, **named, **arguments_for(function, held))

            wait = every / 2 if timeout is None else timeout
            if cell is not None:
                return await _run(cell, name, every, wait, job)
            async with connect() as opened:
                return await _run(opened, name, every, wait, job)
        return run
    return decorate


async def _run(cell: Cell, name: str, every: float, timeout: float,
               job: Callable[[Held], Awaitable[R]]) -> Optional[R]:
    called = now()
    try:
        held = await cell.lock(name, timeout).acquire()
    except NotAcquired as error:
        _log.info("%s is running on another host: %s", name, error)
        return None
    async with held:
        record = await cell.get(name)
        if is_done(record, every, called):
            return None
        result = await job(held)
        items = items_in(result)
        await asyncio.gather(*map(asyncio.wrap_future, futures_in(items)), return_exceptions=True)
        refuse_unfinished(name, items, awaitable=False)
        held.check()
        await cell.put(name, mark_of(called), if_generation=record.generation)
        return result

# SPDX-License-Identifier: Apache-2.0
"""Jobs that many hosts start and one runs, such as cron jobs."""

from __future__ import annotations

import concurrent.futures
import contextlib
import datetime
import inspect
import json
import logging
import os
import socket
from typing import TYPE_CHECKING, Callable, Optional, Protocol, TypeVar, cast, overload

from lockd.cell import Cell, connect
from lockd.decorator import Job, Unrelated, calls_one
from lockd.errors import Invalid, NotAcquired, WaitEnded
from lockd.held import Held
from lockd.options import milliseconds
from lockd.results import computed, futures_in, refusal, refuse_unfinished
from lockd.values import File

if TYPE_CHECKING:
    from typing_extensions import Concatenate, ParamSpec

    P = ParamSpec("P")

R = TypeVar("R")
S = TypeVar("S")

_log = logging.getLogger("lockd")


def now() -> datetime.datetime:
    return datetime.datetime.now(datetime.timezone.utc)


def is_done(mark: File, every: float, at: datetime.datetime) -> bool:
    """Whether the lock's file records that this run of the job was done.

    Hosts start it at about the same time.  So a start belongs to this run if it is less than half
    of `every` away, and the clocks of the hosts may differ by as much."""
    if not mark.content:
        return False
    try:
        last = json.loads(mark.content)
        started = datetime.datetime.fromisoformat(last["started"])
        done = abs((at - started).total_seconds()) < every / 2
    except (ValueError, TypeError, KeyError, RecursionError):
        raise Invalid(f"{mark.name}: this file doesn't contain the time of a job; "
                      "give the job a name of its own") from None
    if done:
        _log.info("%s was done by %s, which began at %s", mark.name, last.get("by"), started)
    return done


def mark_of(started: datetime.datetime) -> str:
    """The content of the lock's file after a job."""
    return json.dumps({"started": started.isoformat(timespec="milliseconds"),
                       "by": f"{socket.gethostname()}:{os.getpid()}"})


def check_every(every: float) -> None:
    if milliseconds(every) <= 0:
        raise Invalid(f"every={every}; it is the time between two runs, in seconds")


class Once(Protocol):
    """The decorator that once() returns.  Callers leave out `held`, and may get None."""

    @overload
    def __call__(self, function: Callable[Concatenate[Unrelated, P], R]
                 ) -> Callable[..., Optional[R]]: ...

    @overload
    def __call__(self, function: Callable[Concatenate[Held, P], R]) -> Callable[P, Optional[R]]: ...

    @overload
    def __call__(self, function: Callable[Concatenate[S, Unrelated, P], R]
                 ) -> Callable[..., Optional[R]]: ...

    @overload
    def __call__(self, function: Callable[Concatenate[S, Held, P], R]
                 ) -> Callable[Concatenate[S, P], Optional[R]]: ...

    @overload
    def __call__(self, function: Callable[P, R]) -> Callable[P, Optional[R]]: ...


def once(name: str, every: float, *, timeout: Optional[float] = None, cell: Optional[Cell] = None
         ) -> Once:
    """Of all hosts that call the function at about the same time, one runs it.

        @lockd.once("report", every=3600)
        def report(held): ...

    `every` is the time between two runs, in seconds.  The other hosts wait, take over if the first
    one fails, and else return None.  They wait for `timeout` seconds, by default half of `every`.
    If the function raises, it doesn't count as done.  A coroutine or generator would run after the
    lock is given back, so a function that is or returns one raises TypeError.  If it returns
    futures of an executor, or the result of its map(), the lock is held until they are done.  A
    generator expression, `map` or `filter` over data in memory is computed under the lock.

    The function gets the lock if it has a parameter `held`.  A long job calls held.check() before
    each step.  The lock's file tells when the job was last begun, and where.  Without `cell`, each
    call connects as connect() does.

    Raises: Invalid; and a call of the function also LockLost, WaitEnded, Conflict if its file was
    written meanwhile, NotFound if that was deleted, Denied, Unavailable, OutcomeUnknown."""
    check_every(every)

    def decorate(function: Callable[..., R]) -> Callable[..., Optional[R]]:
        if any(calls_one(function, test) for test in (
                inspect.iscoroutinefunction, inspect.isgeneratorfunction,
                inspect.isasyncgenfunction)):
            raise refusal(name, "is a coroutine or generator")
        decorated = Job(function)

        def run(*arguments: object, **named: object) -> Optional[R]:
            def job(held: Held) -> R:
                return cast(R, decorated.call(held, arguments, named))

            wait = every / 2 if timeout is None else timeout
            if cell is not None:
                return _run(cell, name, every, wait, job)
            with connect() as opened:
                return _run(opened, name, every, wait, job)
        return decorated.wrap(run)
    return cast(Once, decorate)


def _run(cell: Cell, name: str, every: float, timeout: float, job: Callable[[Held], R]
         ) -> Optional[R]:
    called = now()
    try:
        held = cell.lock(name, timeout).acquire()
    except WaitEnded:  # The lock may have been free, with no other host running the job.
        raise
    except NotAcquired as error:
        _log.info("%s is running on another host: %s", name, error)
        return None
    with held:
        record = cell.get(name)
        if is_done(record, every, called):
            return None
        result: R = _awaited(computed(_awaited(job(held))))
        refuse_unfinished(name, result, awaitable=True)
        held.check()
        cell.put(name, mark_of(called), if_generation=record.generation)
        return result


def _awaited(result: R) -> R:
    for future in futures_in(result):
        with contextlib.suppress(concurrent.futures.CancelledError):
            future.exception()  # Waits.
    return result

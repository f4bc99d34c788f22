# SPDX-License-Identifier: Apache-2.0
"""Finishes the work that a job of once() has left in its result, while the job has its lock.

A generator may format finished results, or do the job's real work, and nothing shows which.  A
refusal would make every host repeat the first kind of job, and the second kind would run without
the lock if it were returned as it is.  So it runs to its end here, and the caller gets its items.
"""

from __future__ import annotations

import concurrent.futures
import gc
import inspect
import itertools
import logging
import time
from typing import (Any, AsyncIterator, Callable, Dict, Generator, Iterable, Iterator, List,
                    Optional, Tuple)

from lockd.core import log
from lockd.decorator import is_future

# Yields a future to wait for, an async generator to get the next item of, or None to let an event
# loop run.  The shell sends the item, or END.
Finishing = Generator[Any, Any, Any]
END = object()

ITEMS_MAX = 1_000_000  # Of one iterator, which may be endless.
TURN = 0.05  # Seconds for which an iterator may block an event loop, which sends the KeepAlives.

_CONTAINERS = (list, tuple, set, frozenset, dict)
_HOLDERS: Tuple[type, ...] = (
    *_CONTAINERS, enumerate, zip, map, filter, type(iter([])), type(iter(())))


def refusal(name: str, what: str) -> TypeError:
    return TypeError(f"{name}: the job {what}, so its work would run without the lock; finish the "
                     "work in the function, and use lockd.aio.once for an async def")


def finish(name: str, function: Callable[..., Any], result: Any, check: Callable[[], None],
           awaited: bool) -> Finishing:
    """Returns the result for the job's caller.  Raises if the job has failed, or has returned work
    that can't be finished here.  `check` raises if the lock is lost."""
    body = getattr(result, "gen", None) if type(result).__module__ == "contextlib" else result
    if inspect.isgenerator(body) or inspect.isasyncgen(body):
        code = body.gi_code if inspect.isgenerator(body) else getattr(body, "ag_code")
        if code is getattr(inspect.unwrap(function), "__code__", None):  # Below a decorator.
            raise refusal(name, "is a generator")
    if (not awaited and inspect.isawaitable(result) and not is_future(result)
            and not inspect.iscoroutine(result)):
        raise refusal(name, f"has returned a {type(result).__name__}")
    work = _Work(name, check, awaited)
    finished = yield from work.finish(result)
    # A failure that was known when the job returned is a part of its results, unless it is all.
    if work.has_waited or (is_future(result) and not result.cancelled()):
        for future in work.futures.values():
            future.result()
    return finished


class _Work:
    def __init__(self, name: str, check: Callable[[], None], awaited: bool) -> None:
        self.futures: Dict[int, Any] = {}
        self.has_waited = False
        self._name = name
        self._check = check
        self._awaited = awaited
        self._finished: Dict[int, Tuple[Any, Any]] = {}  # By id(): an object, and its replacement.

    def finish(self, value: Any) -> Finishing:
        """Returns the value, or its replacement."""
        if id(value) in self._finished:
            return self._finished[id(value)][1]
        parts = _parts_of(value)
        yield from self._wait(parts)
        if not any(map(_is_lazy, parts)):
            return value
        self._finished[id(value)] = value, value
        finished = yield from (self._finish_items(value) if type(value) in _CONTAINERS
                               else self._drain(value))
        self._finished[id(value)] = value, finished
        return finished

    def _wait(self, parts: List[Any]) -> Finishing:
        """An executor's threads can't be stopped, so the job waits for them with its lock."""
        futures = {id(part): part for part in parts if is_future(part)}
        self.futures.update(futures)
        for future in [each for each in futures.values() if not each.done()]:
            if isinstance(future, concurrent.futures.Future):
                self.has_waited = True
                yield future
            elif self._awaited and getattr(future, "cancelling", bool)():  # The job has ended it.
                yield future
        unfinished = [part for part in parts if _stop(part)]
        if unfinished:
            raise refusal(self._name, f"has returned a {type(unfinished[0]).__name__}")

    def _finish_items(self, container: Any) -> Finishing:
        items = list(container.values() if isinstance(container, dict) else container)
        for place, item in enumerate(items):
            if gc.is_tracked(item):
                items[place] = yield from self.finish(item)
        if isinstance(container, dict):
            container.update(zip(list(container), items))
        elif isinstance(container, list):
            container[:] = items
        else:
            return type(container)(items)
        return container

    def _drain(self, iterator: Any) -> Finishing:
        is_async = inspect.isasyncgen(iterator)
        if is_async and not self._awaited:
            raise refusal(self._name, "has returned an async generator")
        if isinstance(iterator, itertools.groupby):  # Each step ends the previous group.
            iterator = ((key, iter(list(group))) for key, group in iterator)
        futures = [part for part in _parts_of(iterator, with_variables=True)
                   if isinstance(part, concurrent.futures.Future)]
        yield from self._wait(futures)
        items: List[Any] = []
        failure, turn = None, time.monotonic()
        try:
            while len(items) < ITEMS_MAX:
                item = (yield iterator) if is_async else next(iterator, END)
                if item is END:
                    break
                items.append(item)
                self._check()
                if time.monotonic() > turn + TURN:
                    yield None
                    turn = time.monotonic()
            else:
                log(logging.WARNING, "%s: the job has returned an iterator with %d items or more; "
                    "it computes the others without the lock", self._name, ITEMS_MAX)
        except Exception as error:
            if not any(_has_raised(future, error) for future in futures):
                raise
            failure = error  # As in the result of an executor's map().
        items = yield from self.finish(items)
        return _replay_async(items, iterator) if is_async else _replay(items, failure, iterator)


def _parts_of(value: object, with_variables: bool = False) -> List[Any]:
    """The value, and what the built-in containers and iterators in it hold.  `with_variables`: also
    what its generators refer to."""
    parts, seen = [value], {id(value)}
    for part in parts:
        if type(part) in _HOLDERS or type(part).__module__ == "itertools":
            inner: Iterable[object] = gc.get_referents(part)
        elif with_variables and inspect.isgenerator(part) and part.gi_frame is not None:
            inner = part.gi_frame.f_locals.values()
        else:
            continue
        new = {id(each): each for each in inner if gc.is_tracked(each) and id(each) not in seen}
        seen.update(new)
        parts.extend(new.values())
    return parts


def _is_lazy(part: Any) -> bool:
    if inspect.isgenerator(part):
        return part.gi_frame is not None
    if inspect.isasyncgen(part):
        return part.ag_frame is not None
    return type(part) in (map, filter, itertools.starmap)


def _stop(part: Any) -> bool:
    """Ends a coroutine or task that hasn't finished.  Returns whether the part was one."""
    if is_future(part) and not part.done():
        part.cancel()
        return True
    if inspect.iscoroutine(part) and part.cr_frame is not None:
        part.close()
        return True
    return False


def _has_raised(future: concurrent.futures.Future[Any], error: Exception) -> bool:
    if future.cancelled():
        return isinstance(error, concurrent.futures.CancelledError)
    return future.exception() is error


def _replay(items: List[Any], failure: Optional[Exception], rest: Iterator[Any]) -> Iterator[Any]:
    yield from items
    if failure is not None:
        raise failure
    yield from rest


async def _replay_async(items: List[Any], rest: AsyncIterator[Any]) -> AsyncIterator[Any]:
    for item in items:
        yield item
    async for item in rest:
        yield item

# SPDX-License-Identifier: Apache-2.0
"""The work that a job of once() has left in its result, which must not run without the lock.

A generator expression over a list may format finished results, or do the job's real work, and
nothing shows which.  So it is computed under the lock.  Other unfinished work is refused, because
it may never end.
"""

from __future__ import annotations

import collections
import concurrent.futures
import csv
import gc
import inspect
import io
import itertools
import types
from typing import Any, Dict, Iterable, Iterator, List, Tuple

from lockd.decorator import is_future, stop_if_unfinished

_CONTAINERS = (list, tuple, set, frozenset, dict)
_SAMPLES: Tuple[Iterable[object], ...] = (
    [], (), set(), {}, {}.values(), {}.items(), range(0), "", "\xff", b"", collections.deque(),
    collections.OrderedDict(), reversed([]), reversed({}), reversed({}.values()),
    reversed({}.items()), csv.reader([]), io.StringIO(), io.BytesIO())
_ADAPTERS = (enumerate, zip, map, filter, reversed,
             *(type(iter(sample)) for sample in _SAMPLES))
# These never end, or have items that the next item invalidates.
_NOT_LISTABLE = (itertools.count, itertools.cycle, itertools.repeat, itertools.groupby)
_SHARED_MAX = 100  # How many expressions _is_shared() compares with each reference in the heap.
# Generators from these modules, as from Executor.map() or Path.glob(), do none of the job's work.
_LIBRARIES = ("concurrent", "multiprocessing", "glob", "os", "pathlib")


def refusal(name: str, what: str) -> TypeError:
    return TypeError(f"{name}: the job {what}, so its work would run without the lock; finish the "
                     "work in the function, and use lockd.aio.once for an async def")


def futures_in(result: object) -> List[concurrent.futures.Future[Any]]:
    """The executor futures.  Their threads can't be stopped, so the job waits with its lock."""
    return [part for part in _parts_of(result) if isinstance(part, concurrent.futures.Future)]


def computed(result: Any) -> Any:
    """The result, with each generator expression, `map` and `filter` over data in memory replaced
    by an iterator over its items.  Lists and dictionaries are changed in place."""
    replacements: Dict[int, Tuple[Any, Any]] = {}  # The original keeps its id() from being reused.

    def replace(value: Any) -> Any:
        if id(value) not in replacements:
            replacements[id(value)] = value, value
            replacements[id(value)] = value, compute(value)
        return replacements[id(value)][1]

    def compute(value: Any) -> Any:
        parts = _parts_of(value)
        if not any(map(_is_expression, parts)):
            return value
        if type(value) is dict:
            value.update({key: replace(item) for key, item in value.items()})
        elif type(value) is list:
            value[:] = map(replace, value)
        elif type(value) in _CONTAINERS:
            return type(value)(map(replace, value))
        elif all(_is_listable(part) for part in parts if isinstance(part, Iterator)):
            items = replace(list(value))
            return _replay(items) if inspect.isgenerator(value) else iter(items)
        return value

    return result if _is_shared(result) else replace(result)


def refuse_unfinished(name: str, result: object, awaitable: bool) -> None:
    """Raises TypeError if the job has returned work that is still to be done, and ends that work.
    `awaitable`: a result that is any object for `await` counts as such."""
    parts = _parts_of(result)
    unfinished = [part for part in parts
                  if not _delivers(part) and not _has_ended(part) and stop_if_unfinished(part)]
    if awaitable and inspect.isawaitable(result) and not (is_future(result) or _has_ended(result)):
        unfinished.append(result)
    if unfinished:
        raise refusal(name, f"has returned a {type(unfinished[0]).__name__}")
    for future in filter(is_future, parts):
        future.result()  # Raises if the job has failed.


def _parts_of(value: object) -> List[Any]:
    """The value, and what the built-in containers and iterators in it hold."""
    parts: List[Any] = [value]
    seen = {id(value)}
    for part in parts:
        inner: Iterable[object]
        if type(part) in _CONTAINERS or _is_adapter(part):
            inner = gc.get_referents(part)
        elif _delivers(part):
            inner = part.gi_frame.f_locals.values()
        elif inspect.isgenerator(part) and _is_expression(part):
            inner = [part.gi_frame.f_locals.get(".0")]  # The iterator of its first `for`.
        else:
            continue
        new = {id(each): each for each in inner if id(each) not in seen
               and (gc.is_tracked(each) or hasattr(type(each), "__next__"))}
        seen.update(new)
        parts.extend(new.values())
    return parts


def _replay(items: List[Any]) -> Iterator[Any]:
    yield from items


def _is_adapter(part: object) -> bool:
    return type(part) in _ADAPTERS or type(part).__module__ == "itertools"


def _is_expression(part: object) -> bool:
    if inspect.isgenerator(part):
        return part.gi_frame is not None and part.gi_code.co_name == "<genexpr>"
    return type(part) in (map, filter)


def _delivers(part: object) -> bool:
    """Whether it is a generator that does none of the job's work."""
    if not inspect.isgenerator(part) or part.gi_frame is None or _is_expression(part):
        return False
    module = part.gi_frame.f_globals.get("__name__", "")
    return module == __name__ or module.partition(".")[0] in _LIBRARIES


def _is_listable(iterator: object) -> bool:
    return (_is_expression(iterator) or _delivers(iterator) or _has_ended(iterator)
            or (_is_adapter(iterator) and not isinstance(iterator, _NOT_LISTABLE))
            or any(type(each.__self__).__module__ == "_sre"  # From re.finditer().
                   for each in gc.get_referents(iterator) if inspect.isbuiltin(each)))


def _is_shared(result: object) -> bool:
    """Whether the program keeps an expression of the result elsewhere too, as in `return
    self.rows`.  Computing the expression would leave that copy empty."""
    parts = _parts_of(result)
    # A list would be copied into a tuple of arguments, which would be another holder.
    expressions = tuple(filter(_is_expression, parts))[:_SHARED_MAX]
    own = {id(parts), id(expressions), *map(id, parts),
           *(id(part.gi_frame.f_locals) for part in parts
             if inspect.isgenerator(part) and part.gi_frame is not None)}
    passing = (types.FrameType, types.CoroutineType, StopIteration)
    return bool(expressions) and not all(
        id(holder) in own or isinstance(holder, passing) or is_future(holder)
        for holder in gc.get_referrers(*expressions))


def _has_ended(part: object) -> bool:
    return ((inspect.isgenerator(part) and part.gi_frame is None)
            or (inspect.iscoroutine(part) and part.cr_frame is None))

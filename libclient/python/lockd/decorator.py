# SPDX-License-Identifier: Apache-2.0
"""Functions that run under a lock: what the decorators of locks and once() have in common."""

from __future__ import annotations

import collections
import contextlib
import functools
import gc
import inspect
import itertools
import types
import warnings
from typing import Any, Callable, Dict, Iterator, List, Optional, Tuple, TypeVar

from lockd.core import Deadline
from lockd.request import Wanted

F = TypeVar("F", bound=Callable[..., Any])

_COLLECTIONS: Tuple[Any, ...] = (list, tuple, set, frozenset, collections.deque,
                                 type({}.keys()), type({}.values()), type({}.items()))
# The last two are what @contextmanager and @asynccontextmanager make of a generator.
_LAZY = (map, filter, contextlib._GeneratorContextManager, contextlib._AsyncGeneratorContextManager)
_SEARCHED_MAX = 10_000  # Items of a result.


class Unrelated:
    """Only a parameter of the type Any or object accepts this.  Its overloads keep a type checker
    from taking such a parameter for `held`."""


def calls_one(function: object, test: Callable[..., Any]) -> bool:
    """Whether a function, a partial or a callable object passes a test of `inspect`.  A wrapper
    counts by itself, since it may run what it wraps to its end."""
    while isinstance(function, functools.partial):
        function = function.func
    return bool(test(function) or test(getattr(type(function), "__call__", None)))


def is_future(item: object) -> bool:
    """Whether it is a future of asyncio or of an executor."""
    return hasattr(type(item), "add_done_callback")


def stop_if_unfinished(item: Any) -> bool:
    """Ends work that is still to be done.  Returns whether the item was such work."""
    if is_future(item):
        unfinished = not item.done()
        if unfinished:
            item.cancel()
        return unfinished
    if inspect.iscoroutine(item) or inspect.isgenerator(item):
        item.close()
        return True
    return inspect.isasyncgen(item) or isinstance(item, _LAZY)


def _is_a(item: object, kinds: Any) -> bool:
    """Unlike isinstance(), this doesn't make a lazy proxy load its object."""
    return issubclass(type(item), kinds)


def _is_work(item: object) -> bool:
    return is_future(item) or _is_a(item, types.CoroutineType)


def _is_pending(item: Any) -> bool:
    if is_future(item):
        return not (item.done() or hasattr(item, "cancelling") and item.cancelling() > 0)
    return _is_a(item, types.CoroutineType) and item.cr_frame is not None


def _contents_of(part: Any) -> List[List[Any]]:
    """A collection's items, a dictionary's keys and its values, or a future's result.  Runs no
    code of a subclass, and doesn't retrieve a future's exception."""
    if _is_a(part, dict):
        return [list(dict.keys(part)), list(dict.values(part))]
    if _is_a(part, type({}.items())):
        return [[key for key, _ in part], [value for _, value in part]]
    if _is_a(part, _COLLECTIONS):
        return [list(kind.__iter__(part)) for kind in _COLLECTIONS if _is_a(part, kind)]
    return [[getattr(part, "_result", None)]] if is_future(part) else []


def _pending_in(result: object) -> Iterator[Tuple[object, bool]]:
    """Yields pending work at any depth, and whether the result has nothing but work around it.

    Work beside data may be part of a program's state.  A large result is almost always data, so
    the search is limited."""
    parts, seen, budget = [(result, True)], {id(result)}, _SEARCHED_MAX
    for part, is_bare in parts:
        if budget <= 0:
            return
        for items in _contents_of(part):
            budget -= 1 + len(items)
            tracked = list(filter(gc.is_tracked, items))  # Numbers and strings aren't.
            for pending in itertools.islice(filter(_is_pending, tracked), 1):
                yield pending, is_bare and all(map(_is_work, items))
            are_bare = is_bare and all(
                _is_work(each) or _is_a(each, (dict, *_COLLECTIONS)) for each in items)
            new = {id(each): (each, are_bare) for each in tracked if id(each) not in seen}
            seen.update(new)
            parts.extend(new.values())


class Function:
    """A function that gets the lock if it has a parameter `held`."""

    def __init__(self, function: Callable[..., Any]) -> None:
        self._function = function
        self._signature: Optional[inspect.Signature] = None  # Without `held`, if it has that.
        self._position: Optional[int] = None  # Of `held`, unless it is a keyword.
        with contextlib.suppress(ValueError):  # Some built-in functions have no signature.
            self._find_held(inspect.signature(function))

    def wrap(self, wrapper: F) -> F:
        """Gives the wrapper the function's name, and the signature that callers see."""
        functools.update_wrapper(wrapper, self._function)
        if self._signature is not None:
            setattr(wrapper, "__signature__", self._signature)
        return wrapper

    def call(self, held: object, arguments: Tuple[object, ...], named: Dict[str, object]) -> Any:
        at = self._position
        if self._signature is None:
            return self._function(*arguments, **named)
        if at is None or len(arguments) < at:
            return self._function(*arguments, **named, held=held)
        return self._function(*arguments[:at], held, *arguments[at:], **named)

    def _find_held(self, signature: inspect.Signature) -> None:
        held = signature.parameters.get("held")
        if held is None or held.kind in (held.VAR_POSITIONAL, held.VAR_KEYWORD):
            return
        self._signature = signature.replace(
            parameters=[each for each in signature.parameters.values() if each is not held])
        if held.kind is not held.KEYWORD_ONLY:
            self._position = list(signature.parameters).index("held")


class Job(Function):
    """A function that once() decorates.  It gets `held` by position, unless a decorator below
    once() expects the keyword."""

    def call(self, held: object, arguments: Tuple[object, ...], named: Dict[str, object]) -> Any:
        if self._position is None or self._needs_position(self._position, arguments, named):
            return super().call(held, arguments, named)
        return self._function(*arguments, **named, held=held)

    def _needs_position(self, at: int, arguments: Tuple[object, ...], named: Dict[str, object]
                        ) -> bool:
        wrappers: List[Callable[..., Any]] = []
        inspect.unwrap(self._function, stop=wrappers.append)
        signatures = []
        for wrapper in wrappers:
            with contextlib.suppress(ValueError):  # As for functools.lru_cache.
                signatures.append(inspect.signature(wrapper, follow_wrapped=False))
        for signature in (*signatures, inspect.signature(self._function)):
            for bind in (signature.bind, signature.bind_partial):  # A wrapper may add arguments.
                by_position = _binds(bind, (*arguments[:at], None, *arguments[at:]), named)
                if by_position != _binds(bind, arguments, {**named, "held": None}):
                    return by_position
        return not any(map(_mentions_held, wrappers))


def _mentions_held(wrapper: Callable[..., Any]) -> bool:
    """Whether a wrapper or its helpers have the string "held", as for kwargs["held"]."""
    function = wrapper if inspect.isfunction(wrapper) else type(wrapper).__call__
    code, names = getattr(function, "__code__", None), getattr(function, "__globals__", {})
    helpers = filter(inspect.isfunction, map(names.get, getattr(code, "co_names", ())))
    values = [code, *(helper.__code__ for helper in helpers),
              *getattr(wrapper, "__dict__", {}).values()]
    for cell in getattr(function, "__closure__", None) or ():
        with contextlib.suppress(ValueError):  # The variable has no value.
            values.append(cell.cell_contents)
    for value in values:
        values += value.co_consts if inspect.iscode(value) else ()
    return any(isinstance(value, str) and value == "held" for value in values)


def _binds(bind: Callable[..., object], arguments: Tuple[object, ...], named: Dict[str, object]
           ) -> bool:
    try:
        bind(*arguments, **named)
    except TypeError:
        return False
    return True


class Decorated(Function):
    """A function that a lock decorates."""

    def __init__(self, function: Callable[..., Any], wanted: Wanted, awaited: bool) -> None:
        self._subject = str(wanted)
        self._check_kind(function, awaited)
        super().__init__(function)
        Deadline(wanted.timeout)  # Wrong arguments show at once, not at the first call.
        wanted.options.to_native()
        if not any(map(callable, wanted.names)):
            wanted.locks()
        self._refuse_template(wanted)

    def finished(self, result: Any) -> Any:
        """The function's result.  Raises TypeError if that is work that has yet to run."""
        found = [(result, True)] if stop_if_unfinished(result) else _pending_in(result)
        for work, is_certain in found:
            refusal = self._refusal(
                f"has returned a {type(work).__name__}",
                "finish the work in the function, or take the lock where the work runs")
            if is_certain:
                raise refusal
            # Beside other data, it may be unrelated to the lock, like a task in a program's state.
            warnings.warn(str(refusal), RuntimeWarning, stacklevel=3)
        return result

    def _check_kind(self, function: Callable[..., Any], awaited: bool) -> None:
        if isinstance(function, (type, staticmethod, classmethod)) or not callable(function):
            raise TypeError(f"{self._subject}: a lock decorates a function, not a "
                            f"{type(function).__name__}; write @cell.lock(NAME) right above a def")
        if calls_one(function, inspect.isgeneratorfunction) or calls_one(
                function, inspect.isasyncgenfunction):
            raise self._refusal("is a generator", "use a with statement in the generator")
        if calls_one(function, inspect.iscoroutinefunction):
            if not awaited:
                raise self._refusal("is an async def", "use a cell of lockd.aio")
        elif awaited and not calls_one(inspect.unwrap(function), inspect.iscoroutinefunction):
            raise TypeError(f"{self._subject}: a lock of lockd.aio decorates an async def; for "
                            "other functions, use a cell of lockd.connect()")

    def _refuse_template(self, wanted: Wanted) -> None:
        """All calls would silently share one lock."""
        code = getattr(inspect.unwrap(self._function), "__code__", None)
        parameters = code.co_varnames[:code.co_argcount + code.co_kwonlyargcount] if code else ()
        for name in wanted.names:
            if isinstance(name, str) and any("{" + each + end in name
                                             for each in parameters for end in "}.[:!"):
                raise TypeError(f"{name}: a name isn't a template; pass a function that returns "
                                f"the name, such as lambda {', '.join(parameters)}: f{name!r}")

    def _refusal(self, what: str, advice: str) -> TypeError:
        return TypeError(f"{self._subject}: the function {what}, so its work would run without "
                         f"the lock; {advice}")

# SPDX-License-Identifier: Apache-2.0
"""Fails a test in which a public call raises an exception that its docstring doesn't list.

The list follows the word "Raises:", and a class covers its subclasses.  A call of lockd.aio without
a list has the list of the same call for threads.  Only the package's own exceptions are checked.
"""

from __future__ import annotations

import functools
import inspect
import re
import sys
from typing import Any, Callable, Iterator, List, Set, Tuple

import pytest

import lockd
import lockd.aio

PACKAGES = ("lockd", "lockd.aio", "lockd.recipes", "lockd.aio.recipes", "lockd.testing")
SPECIAL = ("__enter__", "__exit__", "__aenter__", "__aexit__", "__next__", "__anext__")
# In lockd.aio, these calls of Cell begin their work when their result is awaited or entered.
BEGUN_BY = {"Mirror": "mirror", "Observer": "observe", "Registration": "register", "Watch": "watch"}

undocumented: List[str] = []


def listed(call: Callable[..., Any]) -> Set[str]:
    """The words after "Raises:"."""
    words = set(re.findall(r"\w+", (call.__doc__ or "").partition("Raises:")[2]))
    if words or ".aio" not in call.__module__:
        return words
    twin = sys.modules.get(call.__module__.replace(".aio", ""))
    for name in call.__qualname__.replace("__a", "__").split("."):
        twin = getattr(twin, name, None)
    twin = twin.fget if isinstance(twin, property) else twin
    return set() if twin is None else listed(twin)


def public_calls() -> Iterator[Tuple[object, str, Any]]:
    """The exported functions, and each method and property of the exported classes and of
    requests, once."""
    packages = [sys.modules[name] for name in PACKAGES if name in sys.modules]
    yield from ((package, name, getattr(package, name)) for package in (lockd, lockd.aio)
                for name in package.__all__ if inspect.isfunction(getattr(package, name)))
    exported = [getattr(package, name) for package in packages
                for name in package.__all__] + [lockd.locks.Request, lockd.aio.locks.Request]
    classes = {base for each in exported if isinstance(each, type) for base in each.__mro__
               if base.__module__.startswith("lockd.")}
    for owner in classes:
        for name, member in list(vars(owner).items()):
            if (name in SPECIAL or not name.startswith("_")) and (
                    inspect.isfunction(member) or isinstance(member, property)):
                yield owner, name, member


def checked(call: Callable[..., Any]) -> Callable[..., Any]:
    def check(error: lockd.Error, arguments: Tuple[Any, ...]) -> None:
        if sys._getframe(2).f_globals.get("__name__", "").startswith("lockd."):
            return  # The package has called itself.
        allowed = listed(call)
        if call.__name__ == "__aenter__" and type(arguments[0]).__name__ in BEGUN_BY:
            allowed = listed(getattr(lockd.aio.Cell, BEGUN_BY[type(arguments[0]).__name__]))
        kinds = {kind.__name__ for kind in type(error).__mro__ if kind is not lockd.Error}
        if not kinds & allowed:
            undocumented.append(f"{call.__module__}.{call.__qualname__} raised {error!r}")

    def plain(*arguments: Any, **named: Any) -> Any:
        try:
            return call(*arguments, **named)
        except lockd.Error as error:
            check(error, arguments)
            raise

    async def awaited(*arguments: Any, **named: Any) -> Any:
        try:
            return await call(*arguments, **named)
        except lockd.Error as error:
            check(error, arguments)
            raise

    return functools.wraps(call)(awaited if inspect.iscoroutinefunction(call) else plain)


@pytest.fixture(scope="session")
def checked_calls() -> None:
    for owner, name, member in public_calls():
        setattr(owner, name, member.getter(checked(member.fget)) if isinstance(member, property)
                else checked(member))


@pytest.fixture(autouse=True)
def documented_errors(checked_calls: None) -> Iterator[None]:
    yield
    found, undocumented[:] = sorted(set(undocumented)), []
    assert not found, "\n".join(['These are missing after "Raises:" in the docstring:', *found])

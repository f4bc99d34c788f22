# SPDX-License-Identifier: Apache-2.0
"""The fixture `connect`, with which a test runs once for threads and once for asyncio."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import threading
from typing import Any, Callable, Iterator

import pytest
from harness import protection
from harness.cell import Cell

import lockd
import lockd.aio


class OnLoop:
    """An object of lockd.aio with the interface of its twin.  Its loop runs on another thread."""

    def __init__(self, target: Any, loop: asyncio.AbstractEventLoop) -> None:
        self.target = target
        self.loop = loop

    def __getattr__(self, name: str) -> Any:
        member = getattr(self.target, name)
        if not callable(member):
            return member

        async def call(*arguments: Any, **named: Any) -> Any:
            result = member(*arguments, **{key: value.target if isinstance(value, OnLoop) else value
                                           for key, value in named.items()})
            result = await result if inspect.isawaitable(result) else result
            is_aio = type(result).__module__.startswith("lockd.aio")
            return OnLoop(result, self.loop) if is_aio else result

        return lambda *arguments, **named: asyncio.run_coroutine_threadsafe(
            call(*arguments, **named), self.loop).result()


@pytest.fixture(params=["threads", "asyncio"])
def connect(request: pytest.FixtureRequest) -> Iterator[Callable[..., Any]]:
    """Takes the arguments of lockd.connect().  The cells are closed after the test."""
    with contextlib.ExitStack() as stack:
        loop = stack.enter_context(contextlib.closing(asyncio.new_event_loop()))
        thread = threading.Thread(target=loop.run_forever)
        thread.start()
        stack.callback(thread.join)
        stack.callback(loop.call_soon_threadsafe, loop.stop)
        package = lockd if request.param == "threads" else OnLoop(lockd.aio, loop)
        yield lambda *arguments, **named: stack.enter_context(contextlib.closing(
            package.connect(*arguments, **named)))


@pytest.fixture
def top(request: pytest.FixtureRequest) -> str:
    """A top-level name that no other test has."""
    return "".join(filter(str.isalnum, request.node.name))


def become_admin(cell: Cell, monkeypatch: pytest.MonkeyPatch) -> None:
    """Clients that connect from now on act as the cell's administrator."""
    monkeypatch.delenv("LOCKD_CREDENTIAL_FILE")
    for name, value in cell.identity(protection.ADMIN).items():
        monkeypatch.setenv(name, value)

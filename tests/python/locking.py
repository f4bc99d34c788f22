# SPDX-License-Identifier: Apache-2.0
"""For tests of locks: runs a test, written for asyncio, with lockd.aio and with threads."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import inspect
from typing import Any, AsyncIterator, Awaitable, Callable

import pytest
from harness.cell import Cell

import lockd
import lockd.aio

LONG_LEASE = 60


async def done(result: Any) -> Any:
    """The result of a call of either shell."""
    return await result if inspect.isawaitable(result) else result


@contextlib.asynccontextmanager
async def block(manager: Any) -> AsyncIterator[Any]:
    """`with` or `async with`."""
    async with contextlib.AsyncExitStack() as stack:
        yield (await stack.enter_async_context(manager) if hasattr(manager, "__aenter__")
               else stack.enter_context(manager))


def both_shells(test: Callable[..., Awaitable[None]]) -> Callable[..., None]:
    """The test gets a `client` and a `name` that no other test uses, and then its fixtures."""
    def run(shell: Any, endpoints: str, request: pytest.FixtureRequest) -> None:
        async def main() -> None:
            async with block(shell.connect(endpoints, lease=LONG_LEASE)) as client:
                await test(client, name, *fixtures)

        name = f"{test.__name__}/{shell.__name__}"
        fixtures = [request.getfixturevalue(each)
                    for each in list(inspect.signature(test).parameters)[2:]]
        asyncio.run(main())

    functools.update_wrapper(run, test)
    del run.__wrapped__  # type: ignore[attr-defined]
    return pytest.mark.parametrize("shell", [lockd, lockd.aio], ids=["threads", "asyncio"])(run)


def is_free(endpoints: str, name: str) -> bool:
    with lockd.connect(endpoints) as other:
        try:
            other.lock(name, timeout=0).acquire().release()
        except lockd.NotAcquired:
            return False
        return True


def end_session(cell: Cell, name: str) -> None:
    """Ends the session of a lock's holder.  Its client learns that with its next write."""
    with cell.master().connect(principal="root") as root:
        lock = root.call("lock.list", name=f"/ls/local/{name}")["locks"][0]
        root.call("session.end", session_id=lock["claims"][0]["session"])

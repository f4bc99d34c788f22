# SPDX-License-Identifier: Apache-2.0
"""Locks as decorators."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import inspect
import sys
import threading
import warnings
from concurrent.futures import Future, ThreadPoolExecutor

import pytest
from locking import is_free

import lockd
import lockd.aio


@pytest.fixture
def client(endpoints):
    with lockd.connect(endpoints) as client:
        yield client


def test_each_call_takes_the_lock(client):
    inside = threading.Lock()

    @client.lock("decorator/threads")
    def work(number, held):
        assert inside.acquire(blocking=False) and client.valid(held.sequencer)
        inside.release()
        return number, held.token

    with ThreadPoolExecutor(4) as threads:
        numbers, tokens = zip(*threads.map(work, range(40)))
    assert numbers == tuple(range(40)) and len(set(tokens)) == 40


def test_exception_releases_the_lock(client, endpoints):
    with pytest.raises(ZeroDivisionError):
        client.lock("decorator/raises")(lambda: 1 / 0)()
    assert is_free(endpoints, "decorator/raises")


def test_names_may_depend_on_the_arguments(client):
    class Bank:
        @client.lock(lambda self, number: f"decorator/{number}", ephemeral=True)
        def close(self, held, number):
            return held.name

        @classmethod
        @client.lock_all("decorator/bank", lambda cls, *both: map("decorator/{}".format, both))
        def move(cls, source, target, *, held):
            return held.names

    assert (Bank().close(1), Bank().close(number=2)) == ("decorator/1", "decorator/2")
    assert Bank.move(4, 3) == ("decorator/bank", "decorator/4", "decorator/3")
    with pytest.raises(TypeError, match="only a decorator"):
        client.lock(lambda: "x").acquire()


def test_callers_see_the_signature_without_held(client):
    @client.elect("decorator/signature", "me")
    def lead(first, held, second=2):
        """Leads."""
        return first, type(held), second

    assert (lead.__name__, lead.__doc__) == ("lead", "Leads.")
    assert str(inspect.signature(lead)) == "(first, second=2)"
    assert lead(1) == lead(1, 2) == lead(second=2, first=1) == (1, lockd.Term, 2)


def test_recursion_needs_a_reentrant_lock(client):
    def count(depth):
        return depth and 1 + locked(depth - 1)

    locked = client.lock("decorator/recursion", reentrant=True)(count)
    assert locked(5) == 5
    locked = client.lock("decorator/recursion")(count)
    with pytest.raises(lockd.SelfDeadlock):
        locked(1)


def test_async_def_is_decorated_before_its_loop_runs(endpoints):
    client, inside = lockd.aio.connect(endpoints), []

    @client.lock(lambda number: f"decorator/aio/{number % 2}")
    async def work(number, held):
        assert held.name not in inside
        inside.append(held.name)
        assert await client.valid(held.sequencer)
        inside.remove(held.name)
        return number

    async def main():
        async with client:
            return await asyncio.gather(*map(work, range(10)))

    assert inspect.iscoroutinefunction(work) and asyncio.run(main()) == list(range(10))


def generator():
    yield


async def coroutine():
    pass


async def async_generator():
    yield


@pytest.mark.parametrize("shell, function, text", [
    (lockd, generator, "is a generator"), (lockd, async_generator, "is a generator"),
    (lockd, coroutine, "lockd.aio"), (lockd, functools.partial(coroutine), "lockd.aio"),
    (lockd, staticmethod(len), "right above a def"), (lockd, dict, "not a type"),
    (lockd.aio, async_generator, "is a generator"), (lockd.aio, len, "decorates an async def"),
])
def test_function_that_would_run_without_the_lock_is_refused(shell, function, text):
    with pytest.raises(TypeError, match=text):
        shell.connect().lock("x")(function)


@pytest.mark.parametrize("function", [generator, coroutine, async_generator,
                                      contextlib.contextmanager(generator), Future,
                                      lambda: map(print, "ab")])
def test_result_that_would_run_without_the_lock_is_refused(client, function):
    with pytest.raises(TypeError, match="has returned a .* without the lock"):
        client.lock("decorator/lazy")(lambda: function())()


def test_task_that_would_run_without_the_lock_is_cancelled(endpoints):
    client, ran = lockd.aio.connect(endpoints), []

    async def work():
        ran.append(True)

    @client.lock("decorator/task")
    async def start():
        return asyncio.create_task(work())

    async def main():
        async with client:
            with pytest.raises(TypeError, match="has returned a Task"):
                await start()

    asyncio.run(main())
    assert not ran


def test_wrong_arguments_are_refused_before_the_first_call():
    client = lockd.connect()
    for request in (client.lock("/etc"), client.lock("x", -1), client.lock(str, lock_delay=61)):
        with pytest.raises(lockd.Invalid):
            request(print)
    with pytest.raises(TypeError, match="lambda order: f'orders/{order}'"):
        client.lock("orders/{order}")(lambda order: None)


def test_result_may_contain_proxies_and_cancelled_tasks(endpoints: str) -> None:
    class Lazy:
        @property
        def __class__(self):
            raise LookupError("the proxy was evaluated")

    async def work() -> None:
        async with lockd.aio.connect(endpoints) as cell:
            @cell.lock("decorator/proxies")
            async def race():
                loser = asyncio.ensure_future(asyncio.sleep(3600))
                loser.cancel()
                return [{loser}] if sys.version_info >= (3, 11) else [], [Lazy()]

            with warnings.catch_warnings():
                warnings.simplefilter("error")
                assert len(await race()) == 2

    asyncio.run(work())

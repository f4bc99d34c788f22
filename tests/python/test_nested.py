# SPDX-License-Identifier: Apache-2.0
"""A request for a lock within the caller's own block of that lock."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import math
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.cell import Cell
from harness.holding import wait_claims
from harness.tap import wait_for
from locking import block, both_shells, done, end_session, is_free

import lockd
import lockd.aio


@pytest.fixture(autouse=True)
def short_grace(monkeypatch):
    monkeypatch.setattr("lockd.request.GRACE_PAUSES", 1)


@both_shells
async def test_endless_wait_for_the_own_lock_is_refused(client, name):
    async with block(client.lock(name)) as held:
        for inner in (client.lock(name), client.lock(f"/ls/local/{name}/"),
                      client.lock(f"/ls/test/{name}", math.inf), client.lock(name, shared=True),
                      client.elect(name), client.lock_all(f"{name}-other", name)):
            with pytest.raises(lockd.SelfDeadlock, match="already holds .*reentrant=True"):
                await done(inner.acquire())
        with pytest.raises(lockd.NotAcquired):
            await done(client.lock(name, timeout=0).acquire())
        assert not await done(client.exists(f"{name}-other"))
        held.check()


@both_shells
async def test_shared_lock_is_not_upgraded(client, name):
    async with block(client.lock(name, shared=True)), block(client.lock(name, shared=True)):
        for reentrant in (False, True):
            with pytest.raises(lockd.SelfDeadlock, match="take the exclusive lock first"):
                await done(client.lock(name, reentrant=reentrant).acquire())


@both_shells
async def test_semaphore_is_refused_when_the_caller_has_all_places(client, name):
    async with block(client.lock(name, places=2)), block(client.lock(name, places=2)):
        with pytest.raises(lockd.SelfDeadlock):
            await done(client.lock(name, places=2).acquire())


@both_shells
async def test_lock_that_has_ended_within_its_block_can_be_taken_again(client, name):
    for reentrant in (False, True):
        for end in (lambda: held.release(), lambda: client.delete(name)):
            async with block(client.lock(name)) as held:
                await done(end())
                async with block(client.lock(name, reentrant=reentrant)) as again:
                    assert again.token > held.token


def test_second_cell_object_is_recognized(endpoints):
    with lockd.connect(endpoints) as one, one.lock("nested/second") as held:
        for spelling in (endpoints, f"{endpoints},127.0.0.1:1"):
            with lockd.connect(spelling) as other, pytest.raises(lockd.SelfDeadlock):
                other.lock("nested/second").acquire()
        with lockd.connect(endpoints) as other, other.lock(held.name, reentrant=True) as inner:
            assert inner.token == held.token


@pytest.mark.parametrize("cell_name", ["test", "other"])
def test_same_name_in_a_different_cell_is_a_different_lock(endpoints, cell_name):
    with lockd.connect(endpoints) as one, one.lock("twin"), Cell(1, cell_name) as second:
        second.start()
        files = {key: second.identity()[f"LOCKD_{key.upper()}"] for key in ("ca", "cert", "key")}
        with lockd.connect(second.endpoints, **files) as other:
            with other.lock("twin", reentrant=True) as held:
                assert other.valid(held.sequencer)


def test_event_loop_within_a_block_is_within_it(endpoints):
    async def work():
        async with lockd.aio.connect(endpoints) as in_loop:
            for inner in (client, in_loop):  # Several tasks could be in the block at once.
                with pytest.raises(lockd.SelfDeadlock, match="the same thread or task"):
                    await done(inner.lock("nested/loop", reentrant=True).acquire())

    with lockd.connect(endpoints) as client, client.lock("nested/loop"):
        asyncio.run(work())


def test_lock_that_another_thread_releases_can_be_awaited(cell):
    def release():
        wait_claims(cell, "nested/handed", 1, 1)
        first.release()

    with lockd.connect(cell.endpoints) as client, ThreadPoolExecutor(1) as thread:
        first = client.lock("nested/handed").acquire()
        thread.submit(release)
        assert client.lock("nested/handed").acquire().token > first.token


@pytest.mark.parametrize("places", [None, 1])
@pytest.mark.parametrize("way", ["stack", "call", "wrapper", "generator", "release"])
def test_block_that_another_thread_ends_can_be_awaited(cell, monkeypatch, way, places):
    def holding():
        with lock:
            yield

    def release():
        if way not in ("generator", "release"):  # Those requests first wait outside the queue.
            wait_claims(cell, name, 1, 1)
        end()

    name = f"nested/{way}/{places}"
    monkeypatch.setattr("lockd.request.GRACE_PAUSES", 10**6)
    with lockd.connect(cell.endpoints) as client, ThreadPoolExecutor(1) as thread:
        lock, stack = client.lock(name, places=places), contextlib.ExitStack()
        end = stack.close
        if way == "call":
            lock.__enter__()
            stack.push(lock)
        elif way == "generator":
            next(stack.enter_context(contextlib.closing(holding())))
        elif way != "release":
            stack.enter_context(lock if way == "stack" else contextlib.contextmanager(holding)())
        with lock if way == "release" else contextlib.nullcontext():
            end = lock.release if way == "release" else end
            thread.submit(release)
            client.lock(name, places=places).acquire()


def test_with_statement_that_has_handed_its_lock_over_doesnt_count(cell):
    @contextlib.contextmanager
    def place():
        with contextlib.ExitStack() as stack:
            stack.enter_context(client.lock("nested/over"))
            yield stack

    def work(stack):
        with stack:
            wait_claims(cell, "nested/over", 1, 1)

    with lockd.connect(cell.endpoints) as client, ThreadPoolExecutor(1) as thread:
        for _ in range(2):
            with place() as stack:
                thread.submit(work, stack.pop_all())
        client.lock("nested/over").acquire()


def test_block_that_another_task_ends_can_be_awaited(cell, caplog):
    async def work():
        async def release():
            await asyncio.to_thread(wait_claims, cell, "nested/stack", 1, 1)
            await stack.aclose()

        async with lockd.aio.connect(cell.endpoints) as client:
            stack = contextlib.AsyncExitStack()
            await stack.enter_async_context(client.lock("nested/stack"))
            worker = asyncio.create_task(release())
            async with client.lock("nested/stack"):
                await worker

    asyncio.run(work())
    assert "nested/stack: this thread or task waits for a lock that it has taken" in caplog.text


def test_with_statement_is_recognized_among_other_threads(endpoints):
    def holding():
        with client.lock("nested/busy"):
            yield

    async def in_a_task():
        async with lockd.aio.connect(endpoints) as cell, cell.lock("nested/busy"):
            with pytest.raises(lockd.SelfDeadlock):
                await cell.lock("nested/busy").acquire()

    with lockd.connect(endpoints) as client, ThreadPoolExecutor(1) as thread:
        thread.submit(int)
        for outer in (lambda: client.lock("nested/busy"), contextlib.contextmanager(holding),
                      lambda: client.lock("nested/busy").acquire()):
            with outer(), pytest.raises(lockd.SelfDeadlock):
                client.lock("nested/busy").acquire()
        for _ in holding():
            with pytest.raises(lockd.SelfDeadlock):
                client.lock("nested/busy").acquire()
        asyncio.run(in_a_task())


def test_pool_thread_is_not_in_the_block_that_it_entered_for_an_earlier_request(cell):
    """As in a web framework, which runs each step of a request on any thread of a pool."""
    with lockd.connect(cell.endpoints) as client, ThreadPoolExecutor(1) as pool:
        lock = client.lock("nested/pool", reentrant=True)
        first = pool.submit(contextvars.Context().run, lock.__enter__).result()
        second = pool.submit(contextvars.Context().run, lock.acquire)
        wait_claims(cell, "nested/pool", 1, 1)
        lock.__exit__(None, None, None)
        assert second.result().token > first.token


def test_abandoned_async_generator_is_given_time_to_end_its_block(endpoints, monkeypatch):
    """After a `break`, asyncio closes the generator in a task of its own."""
    monkeypatch.setattr("lockd.request.GRACE_PAUSES", 10**6)
    monkeypatch.setattr("lockd.waiting.has_other_threads", lambda: False)  # The harness has some.

    async def rows():
        async with client.lock("nested/rows") as held:
            try:
                yield held.token
            finally:
                await asyncio.sleep(0)

    async def work():
        async with client:
            async for token in rows():
                break
            async with client.lock("nested/rows") as held:
                assert held.token > token
            monkeypatch.setattr("lockd.request.GRACE_PAUSES", 1)
            async for _ in rows():
                with pytest.raises(lockd.SelfDeadlock):
                    await client.lock("nested/rows").acquire()

    client = lockd.aio.connect(endpoints)
    asyncio.run(work())


def test_child_task_waits_for_its_parent(cell):
    async def work():
        async with lockd.aio.connect(cell.endpoints) as client:
            async with client.lock("nested/task") as held:
                child = asyncio.create_task(client.lock("nested/task", reentrant=True).acquire())
                await asyncio.to_thread(wait_claims, cell, "nested/task", 1, 1)
            assert (await child).token > held.token

    asyncio.run(work())


@both_shells
async def test_outermost_block_releases_a_reentrant_lock(client, name, endpoints):
    lock = client.lock(name, reentrant=True)
    async with block(lock) as outer:
        for request in (lock, client.lock(f"/ls/test/{name}", 0, shared=True, reentrant=True)):
            async with block(request) as inner:
                assert (inner.token, inner.sequencer) == (outer.token, outer.sequencer)
                await done(client.put(f"{name}-file", "", if_lock=inner))
                await done(inner.release())
            assert inner.valid_for == 0 and not outer.lost.is_set()
            assert not is_free(endpoints, name)
    assert is_free(endpoints, name)


@both_shells
async def test_reentrant_acquires_are_counted(client, name, endpoints):
    lock = client.lock(name, reentrant=True)
    assert len({(await done(lock.acquire())).token for _ in range(3)}) == 1
    for _ in range(3):
        assert not is_free(endpoints, name)
        await done(lock.release())
    assert is_free(endpoints, name)
    with pytest.raises(lockd.Invalid, match="wasn't acquired by this thread or task"):
        await done(lock.release())


@both_shells
async def test_last_level_releases_the_lock(client, name, endpoints):
    """Levels may end in any order, as those of two generators do."""
    first, second = (block(client.lock(name, reentrant=True)) for _ in range(2))
    await first.__aenter__()
    async with second as held:
        await first.__aexit__(None, None, None)
        assert not held.lost.is_set() and not is_free(endpoints, name)
        async with block(client.lock(name, 0, reentrant=True)) as third:
            assert third.token == held.token
    assert held.lost.is_set() and is_free(endpoints, name)


@both_shells
async def test_level_that_outlasts_the_first_learns_of_a_loss(client, name, cell):
    first = await done(client.lock(name, reentrant=True).acquire())
    second = await done(client.lock(name, reentrant=True).acquire())
    await done(first.release())
    end_session(cell, name)
    await done(client.put(f"{name}-file", ""))
    with pytest.raises(lockd.LockLost, match="an operator has ended"):
        await done(second.release())


def test_locks_of_two_cell_objects_are_released_together(endpoints):
    async def work():
        async with lockd.aio.connect(endpoints) as one, one.lock("two/a"):
            async with lockd.aio.connect(endpoints) as other:
                one._link.run = None  # It wouldn't notice the answers of the other client.
                async with other.lock_all("two/a", "two/b", reentrant=True):
                    pass
                del one._link.run
                assert is_free(endpoints, "two/b") and not is_free(endpoints, "two/a")

    asyncio.run(work())


@both_shells
async def test_inner_level_may_delete_the_file(client, name):
    async with block(client.lock(name)) as outer, block(client.lock(name, reentrant=True)) as inner:
        await done(client.delete(name, if_lock=inner))
        assert outer.lost.is_set() and inner.lost.is_set()


@both_shells
async def test_only_an_election_is_reentered_as_one(client, name):
    async with block(client.elect(name, "outer")):
        async with block(client.elect(name, "inner", reentrant=True)) as term:
            assert (await done(client.get(name))).text == "outer"
            await done(term.proclaim("new"))
    async with block(client.lock(name)):
        with pytest.raises(lockd.SelfDeadlock, match=r"call elect\(\) first"):
            await done(client.elect(name, reentrant=True).acquire())


def test_threads_share_one_reentrant_object(endpoints):
    inside = threading.Lock()

    def work(_):
        with lock as outer, lock as inner:
            assert inside.acquire(blocking=False) and inner.token == outer.token
            client.exists("x")
            inside.release()
        return outer.token

    with lockd.connect(endpoints) as client, ThreadPoolExecutor(4) as threads:
        lock = client.lock("nested/threads", reentrant=True)
        assert len(set(threads.map(work, range(40)))) == 40
        assert not lock._levels


def test_loss_reaches_all_levels(endpoints, outage):
    told = []
    with lockd.connect(endpoints, lease=60) as client:
        lock = client.lock("nested/loss", reentrant=True, on_lost=told.append)
        with pytest.raises(lockd.LockLost), lock as outer:
            with pytest.raises(lockd.LockLost, match="was lost"), lock as inner:
                outage.begin(outer)
                inner.lost.wait()
                wait_for("both levels to be told", lambda: set(told) == {outer, inner})
            outage.end()
            with pytest.raises(lockd.LockLost, match="was lost"):
                lock.acquire()
        with lock as again:
            assert again.token > outer.token


def test_loss_cancels_all_levels(endpoints, outage):
    async def work():
        async with lockd.aio.connect(endpoints, lease=60) as client:
            lock = client.lock("nested/cancel", reentrant=True)
            for outermost in (lock, contextlib.AsyncExitStack()):
                if outermost is not lock:
                    await lock.acquire()
                with pytest.raises(lockd.LockLost):
                    async with outermost, lock as inner:
                        outage.begin(inner)
                        await asyncio.Event().wait()
                outage.end()
                await asyncio.sleep(0)  # No cancellation is left.

    asyncio.run(work())

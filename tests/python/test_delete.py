# SPDX-License-Identifier: Apache-2.0
"""A delete never takes a lock from another thread or task, and never ends one silently."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.holding import wait_claims
from harness.tap import wait_for

import lockd
import lockd.aio
from lockd import Delete, Get, If


def elsewhere(function):
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(function).result()


@pytest.mark.parametrize("kind", ["exclusive", "shared", "places", "election"])
def test_only_the_holder_deletes(endpoints, kind):
    name = f"delete/{kind}"
    options = {"shared": {"shared": True}, "places": {"places": 2}}.get(kind, {})
    with lockd.connect(endpoints) as cell:
        with (cell.elect if kind == "election" else cell.lock)(name, **options) as held:
            for clean_up in (lambda: cell.delete(name), lambda: cell.delete(f"/ls/test/{name}"),
                             lambda: cell.txn(Get(name), Delete(name))):
                with pytest.raises(lockd.NotAcquired, match="another thread or task"):
                    elsewhere(clean_up)
            assert not elsewhere(lambda: cell.txn(Delete(name), when=If(name, locked=False)))
            assert cell.valid(held.sequencer) and not held.lost.is_set()
            cell.txn(Delete(name))
            assert held.lost.is_set() and held.valid_for == 0
            with pytest.raises(lockd.LockLost, match="has deleted"):
                held.check()
        assert not cell.exists(name)


def test_refused_delete_keeps_the_lock(endpoints):
    name = "delete/refused"
    with lockd.connect(endpoints) as cell, cell.lock(name) as held:
        with pytest.raises(lockd.Conflict):
            cell.delete(name, if_generation=9)
        assert not cell.txn(Delete(name), when=If(name, exists=False))
        held.check()
        assert not held.lost.is_set() and cell.valid(held.sequencer)


def test_guard_lets_another_thread_delete(endpoints):
    with lockd.connect(endpoints) as cell:
        for guard in (lambda: held, lambda: held.sequencer):
            with cell.lock("delete/guard") as held:
                elsewhere(lambda: cell.delete("delete/guard", if_lock=guard()))
                assert held.lost.is_set()


def test_lock_is_lost_before_the_cell_answers(cell):
    replica = cell.master()
    with lockd.connect(cell.endpoints) as client, client.lock("delete/unknown") as held:
        replica.pause()
        try:
            with ThreadPoolExecutor(1) as thread:
                delete = thread.submit(client.delete, held.name, timeout=0.3, if_lock=held)
                held.lost.wait()
                assert isinstance(delete.exception(), lockd.OutcomeUnknown)
        finally:
            replica.resume()
        assert held.valid_for == 0
        with client.lock("delete/unknown") as again:
            assert client.valid(again.sequencer)


def test_waiting_thread_gets_the_lock_after_the_delete(cell):
    with lockd.connect(cell.endpoints) as client, ThreadPoolExecutor(1) as thread:
        with client.lock("delete/awaited"):
            waiter = thread.submit(client.lock("delete/awaited").acquire)
            wait_claims(cell, "delete/awaited", 1, 1)
            client.delete("delete/awaited")
        assert client.valid(waiter.result().sequencer)


def test_threads_that_clean_up_exclude_each_other(endpoints):
    inside = threading.Lock()

    def work(cell):
        for _ in range(15):
            with cell.lock("delete/race") as held:
                assert inside.acquire(blocking=False) and cell.valid(held.sequencer)
                inside.release()
            with contextlib.suppress(lockd.NotAcquired, lockd.NotFound):
                cell.delete("delete/race")

    with lockd.connect(endpoints) as one, lockd.connect(endpoints) as other, \
            ThreadPoolExecutor(4) as threads:
        list(threads.map(work, (one, one, one, other)))
        wait_for("the last thread to delete the file", lambda: not one.exists("delete/race"))


def test_tasks(endpoints):
    async def work():
        async with lockd.aio.connect(endpoints) as cell:
            async def unrelated():
                await entered.wait()
                await cell.delete("delete/task")

            async with cell.lock("delete/task"):  # A child of an earlier block has no right.
                entered, earlier = asyncio.Event(), asyncio.create_task(unrelated())
            async with cell.lock("delete/task") as held:
                entered.set()
                with pytest.raises(lockd.NotAcquired):
                    await earlier
                with pytest.raises(lockd.Conflict):
                    await cell.delete("delete/task", if_generation=9)
                held.check()
                await cell.delete("delete/task")
                assert held.lost.is_set() and held.valid_for == 0
                return await cell.exists("delete/task")

    assert asyncio.run(work()) is False


def test_child_that_runs_beside_the_holder_doesnt_delete(endpoints):
    async def work():
        async def handler():
            try:
                await cell.delete("delete/beside")
            finally:
                ended.set()

        async with lockd.aio.connect(endpoints) as cell, cell.lock("delete/beside") as held:
            ended, child = asyncio.Event(), asyncio.create_task(handler())
            await ended.wait()
            with pytest.raises(lockd.NotAcquired):
                await child
            held.check()

    asyncio.run(work())


async def in_a_group(call):
    if not hasattr(asyncio, "TaskGroup"):
        return await call
    async with asyncio.TaskGroup() as group:
        group.create_task(call)


@pytest.mark.parametrize("child", [
    in_a_group, lambda call: asyncio.wait([asyncio.create_task(call)]),
    asyncio.gather, asyncio.shield, asyncio.create_task, lambda call: asyncio.wait_for(call, 600),
    lambda call: asyncio.gather(asyncio.wait_for(call, 600)),
    lambda call: next(asyncio.as_completed([call]))])
def test_child_of_the_holder_deletes(endpoints, child):
    async def work():
        async with lockd.aio.connect(endpoints) as cell:
            async with cell.lock("delete/child") as held:
                await child(cell.delete("delete/child"))
                assert held.lost.is_set()
            held = await cell.lock("delete/child").acquire()
            await child(cell.txn(Delete("delete/child")))
            assert held.lost.is_set()
            for delete in (child, lambda call: call):
                held = await asyncio.create_task(cell.lock("delete/child").acquire())
                await delete(cell.delete("delete/child"))
                assert held.lost.is_set()

    asyncio.run(work())


def test_thread_that_a_block_awaits_deletes(endpoints):
    with lockd.connect(endpoints) as cell, cell.lock("delete/to_thread") as held:
        asyncio.run(asyncio.to_thread(cell.delete, held.name))
        assert held.lost.is_set()


@pytest.mark.parametrize("on_thread", [False, True])
@pytest.mark.parametrize("holder", ["thread", "task"])
@pytest.mark.parametrize("way", ["background", "gather", "alone"])
def test_sweeper_deletes_only_while_the_holder_does_nothing_else(endpoints, on_thread, holder, way):
    async def sweep():
        try:
            await asyncio.to_thread(cell.delete, name) if on_thread else cell.delete(name)
        except lockd.NotAcquired:
            pass
        finally:
            swept.append(True)

    async def work():
        while not swept:
            await asyncio.sleep(0.01)

    async def main():
        with cell.lock(name) if holder == "task" else contextlib.nullcontext():
            sweeper = asyncio.create_task(sweep())
            await (work() if way == "background" else
                   asyncio.gather(work(), sweeper) if way == "gather" else sweeper)

    name, swept = "delete/swept", []
    with lockd.connect(endpoints) as cell:
        with cell.lock(name) if holder == "thread" else contextlib.nullcontext():
            asyncio.run(main())
        assert cell.exists(name) == (way != "alone")


async def wait_for_all(*awaitables):
    futures = [asyncio.ensure_future(each) for each in awaitables]
    await asyncio.wait(futures)
    return [each.result() for each in futures]


async def take_as_completed(*awaitables):
    for each in asyncio.as_completed(awaitables):
        await each


async def take_from_queue(*awaitables):
    done = asyncio.Queue()
    futures = [asyncio.ensure_future(each) for each in awaitables]
    for each in futures:
        each.add_done_callback(done.put_nowait)
    for _ in futures:
        (await done.get()).result()


async def wait_in_generator(*awaitables):
    async def results():
        yield await wait_for_all(*awaitables)

    return [each async for each in results()]


JOINS = [asyncio.gather, wait_for_all, take_as_completed, take_from_queue, wait_in_generator]


@pytest.mark.parametrize("join", JOINS)
def test_sweeper_may_delete_once_the_other_work_has_ended(endpoints, join):
    async def work():
        async def sweep():
            await asyncio.wait([job])
            await cell.delete("delete/last")

        async with lockd.aio.connect(endpoints) as cell, cell.lock("delete/last") as held:
            job = asyncio.get_running_loop().run_in_executor(None, int)
            await join(sweep(), job)
            assert held.lost.is_set()

    asyncio.run(work())


@pytest.mark.parametrize("join", JOINS)
@pytest.mark.parametrize("sibling", ["task", "executor"])
def test_sweeper_beside_other_work_cant_hide_behind_a_task(endpoints, sibling, join):
    async def work():
        async def sweep():
            try:
                with pytest.raises(lockd.NotAcquired):
                    await asyncio.wait_for(cell.delete("delete/hidden"), 600)
            finally:
                swept.set()

        swept = threading.Event()
        async with lockd.aio.connect(endpoints) as cell, cell.lock("delete/hidden"):
            await join(sweep(), asyncio.to_thread(swept.wait) if sibling == "task" else
                       asyncio.get_running_loop().run_in_executor(None, swept.wait))

    asyncio.run(work())


def bare(cell, method):
    """The method without the wrapper of documented.py, which would count as the program's code."""
    return inspect.unwrap(getattr(type(cell), method)).__get__(cell)


class Awaitable:
    def __init__(self, function):
        self.function = function

    def __await__(self):
        return self.function().__await__()


def in_a_generator(function):
    async def steps():
        yield await function()

    return steps().__anext__()


@pytest.mark.parametrize("call", [lambda delete: delete, asyncio.create_task])
@pytest.mark.parametrize("wrapper", ["wait_for", "decorator", "generator", "awaitable"])
def test_sweeper_beside_other_work_cant_hide_in_a_wrapper(endpoints, wrapper, call):
    async def work():
        async def sweep():
            try:
                with pytest.raises(lockd.NotAcquired):
                    await call(bare(cell, "delete")("delete/wrapped"))
            finally:
                swept.set()

        swept = threading.Event()
        wrap = {"wait_for": lambda function: asyncio.wait_for(function(), 600),
                "decorator": lambda function: cell.lock("delete/wrapper")(function)(),
                "generator": in_a_generator, "awaitable": Awaitable}[wrapper]
        async with lockd.aio.connect(endpoints) as cell, cell.lock("delete/wrapped") as held:
            await asyncio.gather(wrap(sweep), asyncio.to_thread(swept.wait))
            held.check()

            async def delete():
                await call(bare(cell, "delete")(held.name))

            await asyncio.gather(wrap(delete))
            assert held.lost.is_set()

    asyncio.run(work())


@pytest.mark.parametrize("wrap", [lambda call: call, lambda call: asyncio.wait_for(call, 600)])
def test_holder_may_gather_its_own_delete_with_other_work(endpoints, wrap):
    async def work():
        async with lockd.aio.connect(endpoints) as cell:
            for delete in (bare(cell, "delete"), lambda name: bare(cell, "txn")(Delete(name))):
                async with cell.lock("delete/gathered") as held:
                    await asyncio.gather(wrap(delete(held.name)), held.lost.wait())
                assert not await cell.exists(held.name)

    asyncio.run(work())


def test_lock_that_was_handed_to_a_task_is_safe_from_its_relatives(endpoints):
    async def work():
        async def hold():
            async with held:
                entered.set()
                await leave.wait()
                held.check()

        async with lockd.aio.connect(endpoints) as cell:
            entered, leave = asyncio.Event(), asyncio.Event()
            held = await cell.lock("delete/handed").acquire()
            holder = asyncio.create_task(hold())
            await entered.wait()
            for call in (cell.delete(held.name), asyncio.create_task(cell.delete(held.name))):
                with pytest.raises(lockd.NotAcquired):
                    await call
            leave.set()
            await holder

    asyncio.run(work())

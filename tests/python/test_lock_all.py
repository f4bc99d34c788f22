# SPDX-License-Identifier: Apache-2.0
"""Several locks at once."""

from __future__ import annotations

import asyncio
import itertools
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.holding import wait_claims
from harness.tap import wait_for
from locking import block, both_shells, done, end_session, is_free

import lockd
import lockd.aio


@both_shells
async def test_each_name_has_its_lock(client, name, endpoints):
    a, b = f"{name}/a", f"{name}/b"
    async with block(client.lock_all(b, [a, f"/ls/test/{b}"])) as held:
        first, second, third = held
        assert first is third is held[b] is held[0] and second is held[f"/ls/local/{a}"]
        assert held.tokens == {b: first.token, a: second.token, f"/ls/test/{b}": first.token}
        assert a in held and name not in held and len(held) == 3
        assert not is_free(endpoints, a) and not is_free(endpoints, b)
        held.check(1)
        assert held.valid_for > 1 and not held.lost.is_set()
        with pytest.raises(KeyError):
            held[name]
    assert held.lost.is_set() and is_free(endpoints, a) and is_free(endpoints, b)


def test_no_order_of_names_deadlocks(endpoints):
    def work(names):
        with lockd.connect(endpoints) as client:
            for _ in range(5):
                with client.lock_all(names, ephemeral=True) as held:
                    assert all(client.valid(each.sequencer) for each in held)

    orders = list(itertools.permutations(["all/order/a", "/ls/test/all/order/b", "all/order/c"]))
    with ThreadPoolExecutor(7) as threads:
        list(threads.map(work, orders + [("/ls/local/all/order/c", "all/order/b")]))


@both_shells
async def test_failure_leaves_no_lock(client, name, endpoints):
    with lockd.connect(endpoints) as other, other.lock(f"{name}/b"):
        with pytest.raises(lockd.NotAcquired, match=f"^{name}/b: "):
            await done(client.lock_all(f"{name}/b", f"{name}/a", timeout=0).acquire())
        assert is_free(endpoints, f"{name}/a")


def test_one_timeout_is_for_all(endpoints, monkeypatch):
    deadlines, request = [], lockd.acquire._request
    monkeypatch.setattr("lockd.acquire._request",
                        lambda *given: deadlines.append(given[-1].at) or request(*given))
    with lockd.connect(endpoints) as client, client.lock_all("all-a", "all-b", timeout=60):
        assert len(deadlines) == 2 and len(set(deadlines)) == 1


def test_cancelled_wait_leaves_no_lock(cell):
    async def work():
        async with lockd.aio.connect(cell.endpoints) as client, client.lock("all/cancel/b"):
            wait = asyncio.create_task(client.lock_all("all/cancel/a", "all/cancel/b").acquire())
            await asyncio.to_thread(wait_claims, cell, "all/cancel/b", 1, 1)
            wait.cancel()
            await asyncio.to_thread(wait_claims, cell, "all/cancel/a", 0, 0)
            assert wait.cancelled()

    asyncio.run(work())


def test_lock_that_is_lost_during_the_wait_for_the_next_is_taken_again(cell):
    with lockd.connect(cell.endpoints, lease=60) as client, \
            lockd.connect(cell.endpoints) as other, ThreadPoolExecutor(1) as thread:
        with other.lock("all/again/b"):
            wait = thread.submit(client.lock_all("all/again/a", "all/again/b").acquire)
            wait_claims(cell, "all/again/b", 1, 1)
            first = other.stat("all/again/a").token
            end_session(cell, "all/again/a")
            client.put("all/again/file", "")
        assert wait.result().tokens["all/again/a"] > first > 0


def test_loss_is_reported_once(endpoints, outage):
    told = []
    with lockd.connect(endpoints, lease=60) as client:
        with pytest.raises(lockd.LockLost, match="was lost"):
            with client.lock_all("all/loss/a", "all/loss/b", on_lost=told.append) as held:
                outage.begin(held[0])
                held.lost.wait()
                wait_for("on_lost to be called", lambda: told)
        outage.end()
        assert client.lock_all(held.names).acquire().valid_for > 0 and told == [held]


def test_loss_cancels_the_block(endpoints, outage):
    async def work():
        async with lockd.aio.connect(endpoints, lease=60) as client:
            with pytest.raises(lockd.LockLost, match="was lost"):
                async with client.lock_all("all/aio/a", "all/aio/b") as held:
                    outage.begin(held[0])
                    await asyncio.Event().wait()
            outage.end()
            await held.lost.wait()
            await client.lock_all(held.names).acquire()

    asyncio.run(work())


@both_shells
async def test_end_of_one_lock_ends_the_whole(client, name):
    async with block(client.lock_all(f"{name}/a", f"{name}/b")) as held:
        with pytest.raises(lockd.Conflict):
            await done(client.delete(f"{name}/a", if_generation=9))
        assert not held.lost.is_set()
        await done(client.delete(f"{name}/a"))
        assert await done(held.lost.wait()) and held.valid_for == 0 and held[1].valid_for > 0
        with pytest.raises(lockd.LockLost, match="has deleted"):
            held.check()


@both_shells
async def test_write_depends_on_every_lock(client, name):
    async with block(client.lock_all(f"{name}/a", f"{name}/b")) as held:
        await done(client.put(f"{name}/file", "held", if_lock=held))
        held[1].sequencer += "0"  # As if the cell had ended it without the client's knowledge.
        with pytest.raises(lockd.LockLost):
            await done(client.put(f"{name}/file", "lost", if_lock=held))
    assert (await done(client.get(f"{name}/file"))).text == "held"


@both_shells
async def test_reentrant_call_takes_only_the_missing_locks(client, name, endpoints):
    a, b = f"{name}/a", f"{name}/b"
    async with block(client.lock(a)) as outer:
        async with block(client.lock_all(a, b, reentrant=True)) as held:
            assert held.tokens[a] == outer.token
            async with block(client.lock(b, reentrant=True)) as inner:
                assert inner.token == held.tokens[b]
        assert held.lost.is_set() and not outer.lost.is_set()
        assert is_free(endpoints, b) and not is_free(endpoints, a)


@both_shells
async def test_wrong_arguments_take_no_lock(client, name):
    for names, kind, text in [
            ([], lockd.Invalid, "with 0 names"), ([name, "/etc"], lockd.Invalid, "names look like"),
            ([[f"{name}/{n}" for n in range(1001)]], lockd.Invalid, "1 to 1000"),
            ([[name], 5], TypeError, "timeout="), ([[name, 5]], TypeError, "must be a str")]:
        with pytest.raises(kind, match=text):
            await done(client.lock_all(*names).acquire())
    assert not await done(client.exists(name))

# SPDX-License-Identifier: Apache-2.0
"""A program that loses its lock learns so before the cell can grant the lock to another one."""

from __future__ import annotations

import asyncio
import ctypes
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Iterator, List

import pytest
from harness.cell import Cell, Replica
from harness.tap import wait_for

import lockd
import lockd.aio
from lockd.aio import held as aio_held
from lockd.held import Lost

LEASE = 1.0


@pytest.fixture
def replica(cell: Cell) -> Iterator[Replica]:
    """The only one.  The test may pause it."""
    replica = cell.master()
    yield replica
    replica.resume()


def test_lost_lock_is_loud(cell: Cell, replica: Replica) -> None:
    told = []
    with lockd.connect(cell.endpoints, lease=LEASE) as client:
        with pytest.raises(lockd.LockLost, match="check what was done under it"):
            with client.lock("loss/loud", on_lost=told.append) as held:
                begun = time.monotonic()
                replica.pause()
                assert held.lost.wait(LEASE)  # The cell frees the lock later than that.
                assert time.monotonic() - begun < LEASE * 0.9
                assert held.valid_for == 0
                with pytest.raises(lockd.LockLost):
                    held.check()
        wait_for("on_lost to be called", lambda: told == [held], 10)
        replica.resume()


def test_error_of_the_block_is_the_cause(cell: Cell, replica: Replica) -> None:
    with lockd.connect(cell.endpoints, lease=LEASE) as client:
        with pytest.raises(lockd.LockLost) as caught:
            with client.lock("loss/cause") as held:
                replica.pause()
                held.lost.wait()
                raise OSError("the database refused it")
        assert isinstance(caught.value.__cause__, OSError)
        replica.resume()


def test_release_that_cannot_be_confirmed_is_no_loss(cell: Cell, replica: Replica) -> None:
    """The lock was held until the end of the block.  liblockd releases it in the background."""
    with lockd.connect(cell.endpoints, timeout=0.1) as client:
        with client.lock("loss/unconfirmed"):
            replica.pause()
        replica.resume()
        client.lock("loss/unconfirmed", timeout=20).acquire().release()


def test_closed_cell_has_no_locks(endpoints: str) -> None:
    told: List[object] = []
    client = lockd.connect(endpoints)
    held = client.lock("loss/closed", on_lost=told.append).acquire()
    client.close()
    assert held.lost.is_set() and held.valid_for == 0 and told == []
    with pytest.raises(lockd.LockLost, match="out of reach or closed"):
        held.release()


def test_slow_callback_delays_no_other_loss(cell: Cell, replica: Replica) -> None:
    with lockd.connect(cell.endpoints, lease=LEASE) as client:
        held = [client.lock(f"loss/slow/{number}", on_lost=lambda _: time.sleep(3)).acquire()
                for number in range(3)]
        replica.pause()
        assert all(each.lost.wait(LEASE) for each in held)
        replica.resume()


def test_callback_runs_on_another_thread(cell: Cell, replica: Replica) -> None:
    """So it may want what the thread has that asks."""
    mutex, told = threading.Lock(), threading.Event()

    def on_lost(_: lockd.Held) -> None:
        with mutex:
            told.set()

    with lockd.connect(cell.endpoints, lease=LEASE) as client:
        held = client.lock("loss/mutex", on_lost=on_lost).acquire()
        replica.pause()
        with mutex:
            while held.valid_for > 0:
                time.sleep(0.001)
        assert told.wait(10)
        replica.resume()


def test_waiting_thread_learns_of_close(endpoints: str) -> None:
    client = lockd.connect(endpoints)
    lost = client.lock("loss/waiting").acquire().lost
    thread = threading.Thread(target=lost.wait)
    thread.start()
    client.close()
    thread.join(10)
    assert not thread.is_alive() and lost.is_set()


def test_lock_can_be_taken_again_where_its_loss_is_handled(cell: Cell, replica: Replica) -> None:
    with lockd.connect(cell.endpoints, lease=LEASE) as client:
        try:
            with client.lock("loss/handled") as held:
                replica.pause()
                held.lost.wait()
                replica.resume()
        except lockd.LockLost:
            client.lock("loss/handled", timeout=5).acquire().release()


def test_lost_lock_begins_no_block(cell: Cell, replica: Replica) -> None:
    async def work() -> None:
        async with lockd.aio.connect(cell.endpoints, lease=LEASE) as client:
            late = await client.lock("loss/late").acquire()
            replica.pause()
            while not late.lost.is_set():
                await asyncio.sleep(0.01)
            with pytest.raises(lockd.LockLost):
                async with late:
                    raise AssertionError
            replica.resume()

    with lockd.connect(cell.endpoints) as client:
        held = client.lock("loss/released").acquire()
        held.release()
        with pytest.raises(lockd.LockLost):
            with held:
                raise AssertionError
    asyncio.run(work())


def test_block_keeps_its_lock_while_the_session_lives(cell: Cell, replica: Replica) -> None:
    """The block is slow to stop.  For the cell the lock is held, so no other client gets it."""
    with lockd.connect(cell.endpoints, lease=LEASE) as client, lockd.connect(
            cell.endpoints) as other:
        with pytest.raises(lockd.LockLost):
            with client.lock("loss/long") as held:
                replica.pause()
                held.lost.wait()
                replica.resume()
                time.sleep(LEASE)
                with pytest.raises(lockd.NotAcquired):
                    other.lock("loss/long", timeout=0).acquire()
        other.lock("loss/long", timeout=5).acquire().release()


def test_surviving_session_keeps_no_lost_lock(cell: Cell, replica: Replica) -> None:
    """The cell was away for less than the lease, and the program never calls release()."""
    with lockd.connect(cell.endpoints, lease=LEASE) as client:
        held = client.lock("loss/survives").acquire()
        replica.pause()
        assert held.lost.wait(LEASE)
        replica.resume()
        client.lock("loss/survives", timeout=5).acquire().release()
        assert repr(held).startswith("<Held /ls/")
        with pytest.raises(lockd.LockLost, match="the lock was lost"):
            held.release()


def test_request_may_ask_again_after_a_loss(cell: Cell, replica: Replica) -> None:
    with lockd.connect(cell.endpoints, lease=LEASE) as client:
        lock = client.lock("loss/request", timeout=20)
        held = lock.acquire()
        replica.pause()
        held.lost.wait()
        replica.resume()
        assert lock.acquire().token > held.token


def test_end_of_a_block_ends_those_who_work_under_it(endpoints: str) -> None:
    async def work() -> None:
        async with lockd.aio.connect(endpoints) as client:
            async with client.lock("loss/ends") as held:
                waiting = asyncio.ensure_future(held.lost.wait())
                await asyncio.sleep(0)
            assert await asyncio.wait_for(waiting, 5)

    with lockd.connect(endpoints) as client:
        with client.lock("loss/ends") as held:
            thread = threading.Thread(target=held.lost.wait)
            thread.start()
        thread.join(10)
        assert not thread.is_alive()
        with pytest.raises(lockd.LockLost, match="given back"):
            held.check()
    asyncio.run(work())


def test_failing_callback_is_logged(cell: Cell, replica: Replica,
                                    caplog: pytest.LogCaptureFixture) -> None:
    with lockd.connect(cell.endpoints, lease=LEASE) as client:
        held = client.lock("loss/callback", on_lost=lambda _: 1 // 0).acquire()
        other = client.lock("loss/other").acquire()
        replica.pause()
        assert held.lost.wait(LEASE) and other.lost.wait(LEASE)
        replica.resume()
    wait_for("the log", lambda: any(record.exc_info for record in caplog.records), 10)


def test_lock_is_usable_as_soon_as_the_cell_is_back(cell: Cell, replica: Replica) -> None:
    with lockd.connect(cell.endpoints, lease=LEASE) as client:
        held = client.lock("loss/back").acquire()
        replica.pause()
        held.lost.wait()
        replica.resume()
        with pytest.raises(lockd.LockLost):
            held.release()
        with client.lock("loss/back", timeout=20) as held:
            assert not held.lost.is_set()


def test_keepalives_go_on_while_python_is_stuck(endpoints: str) -> None:
    """PyDLL keeps the interpreter's lock during the call, as a slow function in C does."""
    with lockd.connect(endpoints, lease=1) as client, client.lock("loss/stuck") as held:
        client.put("loss/noise", "x")
        ctypes.PyDLL(None).usleep(2_500_000)
        held.check()


def test_paused_program_sees_its_loss_at_once(cell: Cell) -> None:
    """The step during which it was paused must be its last, even before the thread that sets `lost`
    has run."""
    source = f"""
import lockd, time
held = lockd.connect({cell.endpoints!r}, lease=1).lock("loss/paused").acquire()
print("held", flush=True)
before, paused = time.monotonic(), False
while not held.lost.is_set():
    if paused:
        print("worked on", flush=True)
    now = time.monotonic()
    paused = now - before > 1
    before = now
print("lost", flush=True)
"""
    with subprocess.Popen([sys.executable, "-c", source], stdout=subprocess.PIPE) as program:
        assert program.stdout is not None and program.stdout.readline() == b"held\n"
        program.send_signal(signal.SIGSTOP)
        with lockd.connect(cell.endpoints) as client:
            client.lock("loss/paused", timeout=20).acquire().release()
        program.send_signal(signal.SIGCONT)
        assert program.stdout.readline() == b"lost\n"


def test_lost_checks_the_clock() -> None:
    """Even if the thread that sets `lost` hasn't run yet."""
    class Due:
        left = 0.0

        def end_if_due(self) -> None:
            lost.set()

    async def ask_in_loop() -> None:
        nonlocal lost
        lost = aio_held.Lost(Due())  # type: ignore[arg-type]
        assert lost.is_set()

    lost: Any = Lost(Due())  # type: ignore[arg-type]
    assert lost.is_set()
    lost = Lost(Due())  # type: ignore[arg-type]
    assert lost.wait(timeout=0)
    asyncio.run(ask_in_loop())


def test_writes_go_on_after_a_pause(cell: Cell) -> None:
    """The session has ended meanwhile.  The next one writes."""
    source = f"""
import lockd
with lockd.connect({cell.endpoints!r}, lease=1) as cell:
    for number in range(10**9):
        cell.put("loss/writes", str(number))
        print(number, flush=True)
"""
    with subprocess.Popen([sys.executable, "-c", source], stdout=subprocess.PIPE) as program:
        assert program.stdout is not None and program.stdout.readline() == b"0\n"
        program.send_signal(signal.SIGSTOP)
        time.sleep(1.5)
        program.send_signal(signal.SIGCONT)
        numbers = [int(program.stdout.readline()) for _ in range(300)]
        program.kill()
    assert numbers == list(range(1, 301))


def test_asyncio_cancels_the_block(cell: Cell, replica: Replica) -> None:
    took = []

    async def work() -> None:
        async with lockd.aio.connect(cell.endpoints, lease=LEASE) as client:
            async with client.lock("loss/cancel") as held:
                begun = time.monotonic()
                replica.pause()
                try:
                    await asyncio.sleep(60)
                finally:
                    took.append(time.monotonic() - begun)
                    assert held.lost.is_set()
                    replica.resume()

    with pytest.raises(lockd.LockLost) as caught:
        asyncio.run(work())
    assert isinstance(caught.value.__cause__, asyncio.CancelledError)
    assert took[0] < LEASE * 0.9  # The cell frees the lock later than that.


def test_asyncio_task_goes_on_after_a_lost_lock(cell: Cell, replica: Replica) -> None:
    """Neither a request to cancel it, nor one of the program, is left behind or swallowed."""
    async def lose(client: lockd.aio.Cell, swallow: bool) -> None:
        with pytest.raises(lockd.LockLost):
            async with client.lock("loss/again", timeout=20) as held:
                replica.pause()
                try:
                    while not held.lost.is_set():
                        await asyncio.sleep(0.01)
                    await asyncio.sleep(60)
                except asyncio.CancelledError:
                    if not swallow:
                        raise
        replica.resume()
        await asyncio.sleep(0)

    async def work() -> None:
        async with lockd.aio.connect(cell.endpoints, lease=1) as client:
            await lose(client, swallow=True)
            await lose(client, swallow=False)
            if sys.version_info >= (3, 11):
                task = asyncio.current_task()
                assert task is not None and task.cancelling() == 0

    asyncio.run(work())
    asyncio.run(work(), debug=True)  # It tells of calls from a wrong thread.


def test_close_by_another_task_ends_the_block(endpoints: str) -> None:
    async def work() -> None:
        client = lockd.aio.connect(endpoints)

        async def hold() -> None:
            async with client.lock("loss/closer"):
                await asyncio.sleep(60)

        task = asyncio.ensure_future(hold())
        while not await client.exists("loss/closer"):
            await asyncio.sleep(0.01)
        await asyncio.sleep(0.1)
        await client.close()
        with pytest.raises(lockd.LockLost, match="closed"):
            await asyncio.wait_for(task, 5)

    asyncio.run(work())


def test_close_ends_all_calls_of_asyncio(cell: Cell, replica: Replica) -> None:
    async def work() -> None:
        client = lockd.aio.connect(cell.endpoints, timeout=60)
        assert not await client.exists("loss/closing")
        replica.pause()
        calls = [asyncio.ensure_future(call) for call in (
            client.get("loss/closing"), client.lock("loss/closing").acquire())]
        await asyncio.sleep(0)
        await client.close()
        for call in calls:
            with pytest.raises(lockd.Invalid, match="closed"):
                await asyncio.wait_for(call, 5)

    asyncio.run(work())


def test_asyncio_keeps_a_cancellation_by_others(endpoints: str) -> None:
    async def work() -> None:
        async with lockd.aio.connect(endpoints) as client:
            with pytest.raises(asyncio.TimeoutError):
                async def hold() -> None:
                    async with client.lock("loss/timeout"):
                        await asyncio.sleep(60)
                await asyncio.wait_for(hold(), 0.1)
            async with client.lock("loss/timeout", timeout=1):
                pass

    asyncio.run(work())


def test_blocked_loop_loses_the_lock_loudly(endpoints: str) -> None:
    """The block never awaits, so it can't be cancelled, and no KeepAlives are sent."""
    async def work() -> None:
        async with lockd.aio.connect(endpoints, lease=1) as client:
            with pytest.raises(lockd.LockLost):
                async with client.lock("loss/blocked") as held:
                    time.sleep(1.2)
                    assert held.lost.is_set()
            await asyncio.sleep(0)  # No late cancellation.

    asyncio.run(work())


def test_thread_of_an_asyncio_program_can_check(cell: Cell, replica: Replica) -> None:
    """The way for a block that never awaits: the thread isn't cancelled, but can ask."""
    def slow(held: lockd.aio.Held) -> None:
        while True:
            held.check()
            time.sleep(0.01)

    async def work() -> None:
        async with lockd.aio.connect(cell.endpoints, lease=1) as client:
            with pytest.raises(lockd.LockLost):
                async with client.lock("loss/thread", timeout=20) as held:
                    thread = asyncio.get_running_loop().run_in_executor(None, slow, held)
                    await asyncio.sleep(1.5)  # Longer than the lease.
                    held.check()
                    replica.pause()
                    await asyncio.shield(thread)
            with pytest.raises(lockd.LockLost):
                await thread
            replica.resume()

    asyncio.run(work())


def test_endless_wait_outlasts_a_silent_cell(cell: Cell, replica: Replica,
                                             caplog: pytest.LogCaptureFixture) -> None:
    """The cell receives the request for a session, and doesn't answer in time."""
    async def wait() -> int:
        async with lockd.aio.connect(cell.endpoints, timeout=0.3) as client:
            await client.exists("loss")
            await asyncio.to_thread(both.wait)
            async with client.lock("loss/endless") as held:
                return held.token

    both = threading.Barrier(2, action=replica.pause)
    with lockd.connect(cell.endpoints, timeout=0.3) as client, ThreadPoolExecutor(2) as threads:
        client.exists("loss")
        waits = [threads.submit(asyncio.run, wait())]
        both.wait()
        waits.append(threads.submit(lambda: client.lock("loss/endless").acquire().release()))
        try:
            wait_for("both to fail to open a session", lambda: len(
                {r.thread for r in caplog.records if r.getMessage().startswith("session:")}) == 2)
        finally:
            replica.resume()
        assert [each.exception() for each in waits] == [None, None]

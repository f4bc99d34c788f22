# SPDX-License-Identifier: Apache-2.0
"""A program that loses its lock learns so before the cell can grant the lock to another one.

Tests that hold whenever the lock is lost use the lease SHORT and pause the replica.  Those that
need the lock until a certain moment, or the session after it, use the lease LONG and an `outage`.
"""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import gc
import logging
import os
import signal
import subprocess
import sys
import threading
import time
import weakref
from concurrent.futures import ThreadPoolExecutor, wait
from typing import Any, List

import pytest
from harness.cell import Cell, Replica
from harness.holding import wait_claims
from harness.tap import wait_for

import lockd
import lockd.aio
from lockd import _native
from lockd.aio import held as aio_held
from lockd.held import Lost

SHORT, LONG = 1.0, 60.0


def test_lost_lock_is_loud(endpoints: str, outage: Any) -> None:
    told = []
    with lockd.connect(endpoints, lease=LONG) as client:
        with pytest.raises(lockd.LockLost, match="check what was done under it"):
            with client.lock("loss/loud", on_lost=told.append) as held:
                outage.begin(held)
                held.lost.wait()
                assert held.valid_for == 0
                with pytest.raises(lockd.LockLost):
                    held.check()
        wait_for("on_lost to be called", lambda: told == [held], 10)
        outage.end()


def test_loss_names_the_operator(endpoints: str, replica: Replica) -> None:
    with lockd.connect(endpoints, lease=LONG) as client:
        with pytest.raises(lockd.LockLost, match="an operator has ended the session"):
            with client.lock("loss/ended") as held, replica.connect(principal="root") as root:
                lock = root.call("lock.list", name="/ls/local/loss/ended")["locks"][0]
                root.call("session.end", session_id=lock["claims"][0]["session"])
                client.lock("loss/next").acquire().release()  # Sooner than the next KeepAlive.
                held.lost.wait()


def test_cell_that_closes_soon_after_a_loss_is_freed(endpoints: str, outage: Any) -> None:
    with lockd.connect(endpoints, lease=LONG) as client:
        held = client.lock("loss/freed").acquire()
        outage.begin(held, margin=LONG)
        link = client._connected()
        wait_for("the loss to be reported", lambda: link._later)
        outage.end()
    freed = weakref.ref(client)
    del client, held
    wait_for("the cell to be freed", lambda: gc.collect() >= 0 and freed() is None)


def test_lock_is_lost_a_quarter_of_the_lease_early(endpoints: str, replica: Replica) -> None:
    with lockd.connect(endpoints, lease=SHORT) as client:
        held = client.lock("loss/early").acquire()
        replica.pause()
        timer = client._connected()._session.end_if_due()
        assert timer is None or timer <= SHORT * 3 / 4
        while True:
            asked, valid_for = time.monotonic(), held.valid_for
            if valid_for == 0:
                break
            assert valid_for + (time.monotonic() - asked) > SHORT / 4 - 0.01
            time.sleep(0.005)
        replica.resume()


def test_error_of_the_block_is_the_cause(endpoints: str, outage: Any) -> None:
    with lockd.connect(endpoints, lease=LONG) as client:
        with pytest.raises(lockd.LockLost) as caught:
            with client.lock("loss/cause") as held:
                outage.begin(held)
                held.lost.wait()
                raise OSError("the database refused it")
        assert isinstance(caught.value.__cause__, OSError)
        outage.end()


def test_release_that_cannot_be_confirmed_is_no_loss(cell: Cell, replica: Replica) -> None:
    """The lock was held until the end of the block.  liblockd releases it in the background."""
    with lockd.connect(cell.endpoints, timeout=0.1) as client:
        with client.lock("loss/unconfirmed"):
            replica.pause()
        replica.resume()
        client.lock("loss/unconfirmed").acquire().release()


@pytest.mark.parametrize("package", [lockd, lockd.aio], ids=["threads", "asyncio"])
def test_release_without_a_master_is_sent_later(cell: Cell, package: Any) -> None:
    """Also while the program keeps an exception whose traceback refers to the lock."""
    async def result_of(value: Any) -> Any:
        return await value if package is lockd.aio else value

    async def work() -> None:
        client = package.connect(cell.endpoints, lease=LONG, timeout=0.5)
        term = await result_of(client.elect("loss/later").acquire())
        cell.master().kill()
        with pytest.raises((lockd.Unavailable, lockd.OutcomeUnknown)) as kept:
            await result_of(term.proclaim("x"))
        await result_of(term.release())
        cell.restart_killed()
        await asyncio.to_thread(wait_claims, cell, "loss/later", 0, 0, 10)
        assert kept.traceback
        await result_of(client.close())

    asyncio.run(work())


def test_closed_cell_has_no_locks(endpoints: str) -> None:
    told: List[object] = []
    client = lockd.connect(endpoints)
    held = client.lock("loss/closed", on_lost=told.append).acquire()
    client.close()
    assert held.lost.is_set() and held.valid_for == 0 and told == []
    with pytest.raises(lockd.LockLost, match="unreachable or closed"):
        held.release()


def test_slow_callback_delays_no_other_loss(cell: Cell, replica: Replica) -> None:
    all_called = threading.Barrier(4)
    with lockd.connect(cell.endpoints, lease=SHORT) as client:
        held = [client.lock(f"loss/slow/{number}", on_lost=lambda _: all_called.wait()).acquire()
                for number in range(3)]
        replica.pause()
        all_called.wait()
        assert all(each.lost.is_set() for each in held)
        replica.resume()


def test_callback_runs_on_another_thread(cell: Cell, replica: Replica) -> None:
    """So it may want what the thread has that asks."""
    mutex, told = threading.Lock(), threading.Event()

    def on_lost(_: lockd.Held) -> None:
        with mutex:
            told.set()

    with lockd.connect(cell.endpoints, lease=SHORT) as client:
        held = client.lock("loss/mutex", on_lost=on_lost).acquire()
        replica.pause()
        with mutex:
            while held.valid_for > 0:
                time.sleep(0.001)
        told.wait()
        replica.resume()


def test_waiting_thread_learns_of_close(endpoints: str) -> None:
    client = lockd.connect(endpoints)
    lost = client.lock("loss/waiting").acquire().lost
    thread = threading.Thread(target=lost.wait)
    thread.start()
    client.close()
    thread.join(10)
    assert not thread.is_alive() and lost.is_set()


def test_lock_can_be_taken_again_where_its_loss_is_handled(endpoints: str, outage: Any) -> None:
    with lockd.connect(endpoints, lease=LONG) as client:
        try:
            with client.lock("loss/handled") as held:
                outage.begin(held)
                held.lost.wait()
                outage.end()
        except lockd.LockLost:
            assert client.lock("loss/handled").acquire().token > held.token
        else:
            raise AssertionError("the block has ended normally")


def test_lost_lock_begins_no_block(cell: Cell, replica: Replica) -> None:
    async def work() -> None:
        async with lockd.aio.connect(cell.endpoints, lease=SHORT) as client:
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


def test_block_keeps_its_lock_while_the_session_lives(endpoints: str, outage: Any) -> None:
    """The block is slow to stop.  For the cell the lock is held, so no other client gets it."""
    told = threading.Event()
    with lockd.connect(endpoints, lease=LONG) as client, lockd.connect(endpoints) as other:
        with pytest.raises(lockd.LockLost):
            with client.lock("loss/long", on_lost=lambda _: told.set()) as held:
                outage.begin(held)
                told.wait()
                outage.end()
                wait_for("the time to stop to be over", lambda: not held._link._later)
                client.put("loss/after", "")  # The cell executes it after a release, if any.
                with pytest.raises(lockd.NotAcquired):
                    other.lock("loss/long", timeout=0).acquire()
        other.lock("loss/long").acquire().release()


def test_surviving_session_keeps_no_lost_lock(endpoints: str, outage: Any) -> None:
    """The cell was away for less than the lease, and the program never calls release()."""
    with lockd.connect(endpoints, lease=LONG) as client:
        held = client.lock("loss/survives").acquire()
        outage.begin(held)
        held.lost.wait()
        outage.end()
        client.lock("loss/survives").acquire().release()
        assert repr(held).startswith("<Held /ls/")
        with pytest.raises(lockd.LockLost, match="the lock was lost"):
            held.release()


def test_request_may_ask_again_after_a_loss(cell: Cell, replica: Replica) -> None:
    with lockd.connect(cell.endpoints, lease=SHORT) as client:
        lock = client.lock("loss/request")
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
            assert await waiting

    with lockd.connect(endpoints) as client:
        with client.lock("loss/ends") as held:
            thread = threading.Thread(target=held.lost.wait)
            thread.start()
        thread.join(10)
        assert not thread.is_alive()
        with pytest.raises(lockd.LockLost, match="was released"):
            held.check()
    asyncio.run(work())


def test_failing_callback_is_logged(cell: Cell, replica: Replica,
                                    caplog: pytest.LogCaptureFixture) -> None:
    with lockd.connect(cell.endpoints, lease=SHORT) as client:
        held = client.lock("loss/callback", on_lost=lambda _: 1 // 0).acquire()
        other = client.lock("loss/other").acquire()
        replica.pause()
        assert held.lost.wait() and other.lost.wait()
        replica.resume()
    wait_for("the log", lambda: any(record.exc_info for record in caplog.records), 10)


def test_lock_is_usable_as_soon_as_the_cell_is_back(cell: Cell, outage: Any) -> None:
    """The cell grants it before it answers the next KeepAlive."""
    with lockd.connect(cell.endpoints, lease=LONG) as client, ThreadPoolExecutor(1) as thread:
        held = client.lock("loss/back").acquire()
        outage.begin(held)
        held.lost.wait()
        outage.session.margin = LONG
        outage.replica.resume()
        with pytest.raises(lockd.LockLost):
            held.release()
        again = thread.submit(client.lock("loss/back-again").acquire)
        wait_claims(cell, "loss/back-again", 1, 0)
        client.put("loss/after", "")  # Its answer follows the grant.
        outage.end()
        assert not again.result().lost.is_set()


def test_keepalives_go_on_while_python_is_stuck(endpoints: str) -> None:
    """PyDLL keeps the interpreter's lock during a call, as a slow function in C does."""
    stuck, interval = ctypes.PyDLL(_native.__file__), sys.getswitchinterval()
    with lockd.connect(endpoints) as client, client.lock("loss/stuck") as held:
        lock = ctypes.c_void_p(int(_native.ffi.cast("uintptr_t", held._lock.owned.pointer)))
        sys.setswitchinterval(1000)
        try:
            before = left = stuck.lockd_lock_valid_for_ms(lock)
            while 0 < left <= before:
                stuck.usleep(10_000)
                before, left = left, stuck.lockd_lock_valid_for_ms(lock)
        finally:
            sys.setswitchinterval(interval)
        held.check()


def run_with_a_pause(cell: Cell, after: str) -> bytes:
    """The output of a program that is paused until its session has expired, and then runs `after`.
    Its first statement runs before the program's other threads do."""
    source = f"""
import lockd, os, signal, sys
cell = lockd.connect({cell.endpoints!r}, lease={SHORT})
held = cell.lock("loss/paused").acquire()
object.__setattr__(cell._options, "lease", {LONG})  # For the next session.
sys.setswitchinterval(1000)
os.kill(os.getpid(), signal.SIGSTOP)
{after}
"""
    with subprocess.Popen([sys.executable, "-c", source], stdout=subprocess.PIPE) as program:
        assert os.WIFSTOPPED(os.waitpid(program.pid, os.WUNTRACED)[1])
        wait_claims(cell, "loss/paused", 0, 0)
        program.send_signal(signal.SIGCONT)
        return program.communicate()[0]


def test_paused_program_sees_its_loss_at_once(cell: Cell) -> None:
    assert run_with_a_pause(cell, "print(held.lost.is_set())") == b"True\n"


def test_loss_shows_while_another_thread_is_ending_the_lock(endpoints: str, outage: Any) -> None:
    """After a pause both threads wake at once, and either may be interrupted anywhere."""
    interrupted, resumed = threading.Event(), threading.Event()

    def end_late() -> None:
        interrupted.set()
        resumed.wait()
        end()

    with lockd.connect(endpoints, lease=LONG) as client:
        held = client.lock("loss/race").acquire()
        end, held._end = held._end, end_late
        outage.begin(held)
        interrupted.wait()
        seen = held.lost.wait(timeout=0)
        resumed.set()
        outage.end()
    assert seen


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
    """The session has ended meanwhile.  The next one writes, once."""
    assert run_with_a_pause(cell, "print(cell.put('loss/writes', '').generation)") == b"1\n"


def test_asyncio_cancels_the_block(endpoints: str, outage: Any) -> None:
    async def work() -> None:
        async with lockd.aio.connect(endpoints, lease=LONG) as client:
            async with client.lock("loss/cancel") as held:
                outage.begin(held)
                try:
                    await asyncio.sleep(3600)
                finally:
                    # The timer has cancelled the block, not a change of the session's state.
                    assert held.lost.is_set() and outage.session.valid_for > LONG / 2
                    outage.end()

    with pytest.raises(lockd.LockLost) as caught:
        asyncio.run(work())
    assert isinstance(caught.value.__cause__, asyncio.CancelledError)


def test_asyncio_task_goes_on_after_a_lost_lock(endpoints: str, outage: Any) -> None:
    """Neither a request to cancel it, nor one of the program, is left behind or swallowed."""
    async def lose(client: lockd.aio.Cell, swallow: bool) -> None:
        with pytest.raises(lockd.LockLost):
            async with client.lock("loss/again") as held:
                outage.begin(held)
                try:
                    while not held.lost.is_set():
                        await asyncio.sleep(0.01)
                    await asyncio.sleep(60)
                except asyncio.CancelledError:
                    if not swallow:
                        raise
        outage.end()
        await asyncio.sleep(0)

    async def work() -> None:
        async with lockd.aio.connect(endpoints, lease=LONG) as client:
            await lose(client, swallow=True)
            await lose(client, swallow=False)
            if sys.version_info >= (3, 11):
                task = asyncio.current_task()
                assert task is not None and task.cancelling() == 0

    asyncio.run(work())
    asyncio.run(work(), debug=True)  # It tells of calls from a wrong thread.


async def work_off_a_backlog() -> None:
    """Before Python 3.12, no cancellation interrupts this: each meets a result."""
    async def take() -> None:
        pass

    while True:
        await asyncio.wait_for(take(), 60)


async def swallow_once() -> None:
    with contextlib.suppress(asyncio.CancelledError):
        await asyncio.sleep(3600)
    await asyncio.sleep(3600)


async def in_a_task_group(work: Any) -> None:
    async with asyncio.TaskGroup() as group:
        group.create_task(work)


async def until_finally(work: Any) -> None:
    task = asyncio.ensure_future(work)
    try:
        await asyncio.sleep(3600)
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


class Awaitable:
    def __init__(self, work: Any) -> None:
        self.work = work

    def __await__(self) -> Any:
        return (yield from self.work.__await__())


async def behind_an_awaitable(work: Any) -> None:
    await Awaitable(work)


WAYS_TO_AWAIT = {
    "awaitable": behind_an_awaitable,
    "directly": lambda work: work,
    "task": asyncio.ensure_future,
    "gather": lambda work: asyncio.gather(work, asyncio.sleep(3600), return_exceptions=True),
    "wait_for": lambda work: asyncio.wait_for(work, 3600),
    **({"group": in_a_task_group, "finally": until_finally} if sys.version_info >= (3, 11) else {}),
}


def lose_during(endpoints: str, outage: Any, block: Any) -> None:
    async def work() -> None:
        async with lockd.aio.connect(endpoints, lease=LONG) as client:
            with pytest.raises(lockd.LockLost):
                async with client.lock("loss/swallowed") as held:
                    outage.begin(held)
                    await block()
            outage.end()
            assert aio_held._cancels(asyncio.current_task()) == 0

    asyncio.run(work())


@pytest.mark.parametrize("way", WAYS_TO_AWAIT)
@pytest.mark.parametrize("work", [work_off_a_backlog, swallow_once])
def test_asyncio_block_ends_although_it_swallows_a_cancellation(endpoints: str, outage: Any,
                                                                way: str, work: Any) -> None:
    lose_during(endpoints, outage, lambda: WAYS_TO_AWAIT[way](work()))


async def after_a_timeout() -> None:
    with contextlib.suppress(asyncio.CancelledError):
        await asyncio.sleep(3600)
    try:
        await asyncio.wait_for(asyncio.sleep(3600), 0.01)
    except asyncio.TimeoutError:
        await work_off_a_backlog()


async def after_a_cancellation() -> None:
    child = asyncio.ensure_future(asyncio.sleep(3600))
    child.cancel()
    try:
        await child
    except asyncio.CancelledError:
        await work_off_a_backlog()


async def after_a_failed_task_group() -> None:
    async def fail() -> None:
        await asyncio.sleep(0)
        raise ValueError

    with contextlib.suppress(Exception):
        await in_a_task_group(fail())
    await asyncio.sleep(3600)


@pytest.mark.parametrize("work", [after_a_timeout, after_a_cancellation, after_a_failed_task_group])
def test_other_cancellations_dont_hide_a_loss(endpoints: str, outage: Any, work: Any) -> None:
    async def lead() -> None:
        async with lockd.aio.connect(endpoints, lease=LONG) as client:
            with pytest.raises(lockd.LockLost):
                async with client.lock("loss/other") as held:
                    asyncio.get_running_loop().call_later(0.1, outage.begin, held)
                    await work()
            outage.end()

    asyncio.run(lead())


def test_consumer_of_a_generator_learns_of_its_loss(endpoints: str, outage: Any) -> None:
    async def jobs(client: lockd.aio.Cell) -> Any:
        async with client.lock("loss/generator") as held:
            yield held

    async def work() -> None:
        async with lockd.aio.connect(endpoints, lease=LONG) as client:
            generator = jobs(client)
            with pytest.raises(lockd.LockLost):
                try:
                    async for held in generator:
                        outage.begin(held)
                        await asyncio.sleep(3600)
                finally:
                    await generator.aclose()
            outage.end()

    asyncio.run(work())


def test_asyncio_worker_doesnt_outlive_its_block(endpoints: str, outage: Any) -> None:
    async def work() -> None:
        worker = asyncio.ensure_future(work_off_a_backlog())
        async with lockd.aio.connect(endpoints, lease=LONG) as client:
            with pytest.raises(lockd.LockLost):
                async with client.lock("loss/workers") as held:
                    outage.begin(held)
                    await asyncio.gather(worker, asyncio.sleep(3600))
            outage.end()
            await asyncio.wait([worker])

    asyncio.run(work())


@pytest.mark.parametrize("way", WAYS_TO_AWAIT)
def test_asyncio_block_finishes_its_cleanup(endpoints: str, outage: Any, way: str) -> None:
    cleaned = []

    async def items() -> Any:
        try:
            yield await asyncio.sleep(3600)
        finally:
            cleaned.append(await asyncio.wait_for(asyncio.sleep(3 * aio_held.LOOK, "items"), 60))

    async def work() -> None:
        try:
            async for _ in items():
                pass
        finally:
            cleaned.extend(await asyncio.gather(asyncio.sleep(3 * aio_held.LOOK, "work")))

    lose_during(endpoints, outage, lambda: WAYS_TO_AWAIT[way](work()))
    assert cleaned == ["items", "work"]


@pytest.mark.parametrize("turns", range(4))
def test_watch_keeps_a_cancellation_that_meets_news(endpoints: str, turns: int) -> None:
    async def work() -> None:
        async with lockd.aio.connect(endpoints) as client, client.watch("loss/quiet") as watch:
            waiting = asyncio.ensure_future(watch.next(timeout=5))
            await asyncio.sleep(0.01)
            watch.arrived.set()
            for _ in range(turns):
                await asyncio.sleep(0)
            waiting.cancel()
            await asyncio.wait([waiting])
            assert waiting.cancelled()

    asyncio.run(work())


def test_inner_block_passes_on_the_outer_cancellation(endpoints: str, outage: Any) -> None:
    async def work() -> None:
        async with lockd.aio.connect(endpoints, lease=LONG) as client:
            with pytest.raises(lockd.LockLost, match="loss/leader"):
                async with client.lock("loss/leader"):
                    with contextlib.suppress(lockd.LockLost):
                        async with client.lock("loss/job") as job:
                            outage.begin(job)
                            while True:
                                job.check()
                    pytest.fail("the outer block has continued")
            outage.end()

    asyncio.run(work())


def test_asyncio_cancels_a_block_that_a_helper_has_entered(endpoints: str, outage: Any) -> None:
    async def work() -> None:
        async with lockd.aio.connect(endpoints, lease=LONG) as client:
            with pytest.raises(lockd.LockLost):
                async with contextlib.AsyncExitStack() as stack:
                    locks = await asyncio.gather(*(
                        stack.enter_async_context(client.lock(f"loss/{name}")) for name in "ab"))
                    outage.begin(locks[0])
                    await asyncio.sleep(20)
                    pytest.fail("the block has continued")
            outage.end()

    asyncio.run(work())


def test_late_release_spares_the_next_user_of_a_request(endpoints: str, outage: Any) -> None:
    with lockd.connect(endpoints, lease=LONG) as client, ThreadPoolExecutor(1) as earlier:
        request = client.lock("loss/shared-request")
        lost = earlier.submit(request.acquire).result()
        outage.begin(lost)
        lost.lost.wait()
        outage.end()
        with request as held:
            with pytest.raises(lockd.LockLost):
                earlier.submit(request.release).result()
            held.check()


@pytest.mark.parametrize("take", ["acquire", "__enter__"])
def test_signal_after_the_grant_leaves_no_lock(endpoints: str, take: str) -> None:
    def interrupt(*_: Any, **__: Any) -> None:
        raise KeyboardInterrupt

    with lockd.connect(endpoints) as client:
        request: Any = client.lock("loss/signal")
        request._keep = interrupt
        with pytest.raises(KeyboardInterrupt):
            getattr(request, take)()
        client.lock("loss/signal", timeout=10).acquire().release()


def test_log_handler_that_waits_doesnt_delay_a_loss(endpoints: str, replica: Replica) -> None:
    class Stuck(logging.Handler):
        def handle(self, record: logging.LogRecord) -> bool:
            return resume.wait(60)

    resume, told, handler = threading.Event(), threading.Event(), Stuck()
    logging.getLogger("lockd").addHandler(handler)
    try:
        with lockd.connect(endpoints, lease=6) as client:
            held = client.lock("loss/handler").acquire()
            threading.Thread(target=lambda: held.lost.wait() and told.set(), daemon=True).start()
            replica.pause()
            try:
                assert told.wait(30)
            finally:
                replica.resume()
                resume.set()
    finally:
        logging.getLogger("lockd").removeHandler(handler)


def test_forgotten_asyncio_cell_keeps_its_lock(endpoints: str) -> None:
    async def work() -> None:
        held = weakref.ref(await lockd.aio.connect(endpoints).lock("loss/forgotten").acquire())
        for _ in range(3):
            await asyncio.sleep(0.6)
            gc.collect()
        found = held()
        assert found is not None
        await found.release()

    asyncio.run(work())


def test_close_by_another_task_ends_the_block(endpoints: str) -> None:
    async def work() -> None:
        client, inside = lockd.aio.connect(endpoints), asyncio.Event()

        async def hold() -> None:
            async with client.lock("loss/closer"):
                inside.set()
                await asyncio.sleep(3600)

        task = asyncio.ensure_future(hold())
        await inside.wait()
        await client.close()
        with pytest.raises(lockd.LockLost, match="closed"):
            await task

    asyncio.run(work())


def test_close_lets_a_task_stop_before_the_lock_is_free(endpoints: str) -> None:
    async def work() -> None:
        client, inside, steps = lockd.aio.connect(endpoints), asyncio.Event(), []

        async def hold() -> None:
            async with client.lock("loss/stopping-task"):
                try:
                    inside.set()
                    await asyncio.sleep(3600)
                finally:
                    await asyncio.sleep(0.2)
                    steps.append("stopped")

        task = asyncio.ensure_future(hold())
        await inside.wait()
        first = asyncio.ensure_future(client.close())
        await asyncio.sleep(0)
        await client.close()
        assert steps == ["stopped"] and first.done()
        with pytest.raises(lockd.LockLost, match="closed"):
            await task

    asyncio.run(work())


@pytest.mark.parametrize("lock_delay, was_lost, checks", [
    (30, False, False), (30, True, False), (0, False, True)])
def test_close_lets_a_thread_stop_before_the_lock_is_free(endpoints: str, lock_delay: int,
                                                          was_lost: bool, checks: bool) -> None:
    client, inside, steps = lockd.connect(endpoints, lease=LONG), threading.Event(), []

    def hold() -> None:
        with client.lock("loss/stopping-thread", lock_delay=lock_delay) as held:
            held._lock.session.margin = 0.01  # So only the lock-delay or check() delays the close.
            if checks:
                held.check(LONG / 3)
            if was_lost:
                held._lock.session.end_holders()
            inside.set()
            held.lost.wait()
            time.sleep(0.5)
            steps.append("stopped")

    with ThreadPoolExecutor() as pool:
        job = pool.submit(hold)
        inside.wait()
        client.close()
        assert steps == ["stopped"]
        assert isinstance(job.exception(), lockd.LockLost)


def test_finalizer_on_the_reporting_thread_waits_for_no_cell(endpoints: str, replica: Replica
                                                             ) -> None:
    with lockd.connect(endpoints, lease=LONG, timeout=3600) as client:
        held, link, done = client.lock("loss/garbage").acquire(), client._connected(), []
        replica.pause()
        link.call_soon(lambda: done.append(held.release()))
        try:
            wait_for("the release to return", lambda: done)
        finally:
            replica.resume()


@pytest.mark.parametrize("is_released", [False, True])
def test_lost_lock_keeps_its_lock_delay(endpoints: str, outage: Any, is_released: bool) -> None:
    with lockd.connect(endpoints, lease=LONG) as client, lockd.connect(endpoints) as other:
        delayed = client.lock(f"loss/delayed-{is_released}", lock_delay=60).acquire()
        plain = client.lock("loss/undelayed").acquire()
        delayed._margin = plain._margin = 0.05
        outage.begin(plain, margin=LONG)
        wait_for("the loss to be reported", lambda: delayed.lost.is_set() and plain.lost.is_set())
        outage.end()
        other.lock("loss/undelayed").acquire().release()
        if is_released:
            with pytest.raises(lockd.LockLost):
                delayed.release()
        with pytest.raises(lockd.NotAcquired):
            other.lock(f"loss/delayed-{is_released}", timeout=0.2).acquire()


def test_block_that_ends_before_the_report_keeps_its_lock_delay(endpoints: str) -> None:
    with lockd.connect(endpoints, lease=LONG) as client, lockd.connect(endpoints) as other:
        with pytest.raises(lockd.LockLost), client.lock("loss/unreported", lock_delay=60) as held:
            held._lock.session.end_holders()  # The first half of a loss.
        client.put("loss/after-unreported", "")  # A release would have come first.
        with pytest.raises(lockd.NotAcquired):
            other.lock("loss/unreported", timeout=0).acquire()


@pytest.mark.parametrize("has_session", [False, True])
def test_close_ends_the_endless_calls_of_threads(cell: Cell, replica: Replica, has_session: bool,
                                                 monkeypatch: pytest.MonkeyPatch) -> None:
    client = lockd.connect(cell.endpoints, timeout=None, lease=60)
    assert client.open_session() if has_session else not client.exists("loss/closing")
    monkeypatch.setattr("lockd.threads.OPENING", 0.1)
    monkeypatch.setattr("lockd.threads.CLOSING", 0.1)
    replica.pause()
    with ThreadPoolExecutor() as pool:
        get, tree, put = (pool.submit(client.get, "loss/closing"),
                          pool.submit(client.list, "loss", recursive=True),
                          pool.submit(client.put, f"loss/unsure-{has_session}", ""))
        waiting = wait([get, tree, put], 0.2).not_done
        client.close()
        hanging = wait(waiting, 30).not_done
        replica.resume()
    assert len(waiting) == 3 and not hanging
    assert isinstance(get.exception(), lockd.Invalid) and "closed" in str(tree.exception())
    # A write that may have been sent must not be reported as not executed.
    assert isinstance(put.exception(), lockd.OutcomeUnknown) or (
        isinstance(put.exception(), lockd.Invalid)
        and cell.lockctl("stat", f"loss/unsure-{has_session}").returncode == 66)


def test_close_ends_all_calls_of_asyncio(cell: Cell, replica: Replica) -> None:
    async def work() -> None:
        client = lockd.aio.connect(cell.endpoints, timeout=3600)
        assert not await client.exists("loss/closing")
        replica.pause()
        calls = [asyncio.ensure_future(call) for call in (
            client.get("loss/closing"), client.lock("loss/closing").acquire())]
        await asyncio.sleep(0)
        await client.close()
        for call in calls:
            with pytest.raises(lockd.Invalid, match="closed"):
                await call

    asyncio.run(work())


def test_asyncio_keeps_a_cancellation_by_others(endpoints: str) -> None:
    async def work() -> None:
        async with lockd.aio.connect(endpoints) as client:
            async def hold() -> None:
                async with client.lock("loss/timeout"):
                    inside.set()
                    await asyncio.sleep(3600)

            inside = asyncio.Event()
            task = asyncio.ensure_future(hold())
            await inside.wait()
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(task, 0.01)
            async with client.lock("loss/timeout", timeout=0):
                pass

    asyncio.run(work())


def test_blocked_loop_loses_the_lock_loudly(endpoints: str, outage: Any) -> None:
    """The block never awaits, so it can't be cancelled, and no KeepAlives are sent."""
    async def work() -> None:
        async with lockd.aio.connect(endpoints, lease=LONG) as client:
            with pytest.raises(lockd.LockLost):
                async with client.lock("loss/blocked") as held:
                    outage.begin(held)
                    wait_for("the loss", held.lost.is_set)
                    outage.end()
            await asyncio.sleep(0)  # No late cancellation.

    asyncio.run(work())


def test_thread_of_an_asyncio_program_can_check(endpoints: str, outage: Any) -> None:
    """The way for a block that never awaits: the thread isn't cancelled, but can ask."""
    def slow(held: lockd.aio.Held) -> None:
        while True:
            held.check()
            time.sleep(0.01)

    async def work() -> None:
        async with lockd.aio.connect(endpoints, lease=LONG) as client:
            with pytest.raises(lockd.LockLost):
                async with client.lock("loss/thread") as held:
                    await asyncio.to_thread(held.check)
                    thread = asyncio.get_running_loop().run_in_executor(None, slow, held)
                    outage.begin(held)
                    await asyncio.shield(thread)
            with pytest.raises(lockd.LockLost):
                await thread
            outage.end()

    asyncio.run(work())


def test_session_may_take_longer_to_open_than_the_timeout(endpoints: str) -> None:
    async def work() -> None:
        async with lockd.aio.connect(endpoints, timeout=0) as client:
            await client.lock("loss/hasty", shared=True).acquire()

    with lockd.connect(endpoints, timeout=0) as client:
        client.lock("loss/hasty", shared=True).acquire()
    asyncio.run(work())


def test_endless_wait_outlasts_a_silent_cell(cell: Cell, replica: Replica,
                                             caplog: pytest.LogCaptureFixture) -> None:
    """The cell receives the request for a session, and doesn't answer in time."""
    async def wait() -> int:
        async with lockd.aio.connect(cell.endpoints, timeout=0.3) as client:
            await client.exists("loss", timeout=3600)
            await asyncio.to_thread(both.wait)
            async with client.lock("loss/endless") as held:
                return held.token

    both = threading.Barrier(2, action=replica.pause)
    with lockd.connect(cell.endpoints, timeout=0.3) as client, ThreadPoolExecutor(2) as threads:
        client.exists("loss", timeout=3600)
        waits = [threads.submit(asyncio.run, wait())]
        both.wait()
        waits.append(threads.submit(lambda: client.lock("loss/endless").acquire().release()))
        try:
            wait_for("both to fail to open a session", lambda: len(
                {r.thread for r in caplog.records if r.getMessage().startswith("session:")}) == 2)
        finally:
            replica.resume()
        assert [each.exception() for each in waits] == [None, None]

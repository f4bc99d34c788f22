# SPDX-License-Identifier: Apache-2.0
"""Locks and elections of threads."""

from __future__ import annotations

import asyncio
import gc
import os
import signal
import subprocess
import sys
import threading
import time
from typing import Any, List

import pytest
from harness.cell import Cell
from harness.holding import wait_claims
from harness.tap import PATIENCE, wait_for

import lockd
import lockd.aio

BEFORE_EXPIRY = 40 / PATIENCE  # A wait that ends before a lease of 60 seconds does.


def test_lock_is_exclusive_and_its_token_grows(endpoints: str,
                                               monkeypatch: pytest.MonkeyPatch) -> None:
    with lockd.connect(endpoints) as one, lockd.connect(endpoints) as other:
        with one.lock("locks/exclusive", timeout=10) as held:
            assert held.sequencer.endswith(f"/locks/exclusive:exclusive:{held.token}")
            assert 0 < held.valid_for <= 12 and not held.lost.is_set()
            held.check(seconds=1)
            assert one.valid(held.sequencer)
            with pytest.raises(lockd.NotAcquired, match="a longer timeout"):
                other.lock("locks/exclusive", timeout=0).acquire()
            with pytest.raises(lockd.NotAcquired, match="lockctl locks locks/exclusive"), \
                    monkeypatch.context() as patch:
                patch.setattr("lockd.core.Deadline.left_ms", 100)  # With none left, it is a try.
                other.lock("locks/exclusive", timeout=0.1).acquire()
        with other.lock("locks/exclusive", timeout=0) as next_held:
            assert next_held.token > held.token
        assert not one.valid(held.sequencer)
        with pytest.raises(lockd.LockLost):
            held.check()


def test_threads_of_one_cell_exclude_each_other(endpoints: str) -> None:
    inside = []
    overlaps = []

    def work(cell: lockd.Cell) -> None:
        for _ in range(20):
            with cell.lock("locks/threads"):
                inside.append(1)
                overlaps.append(len(inside) > 1)
                time.sleep(0.0005)
                inside.pop()

    with lockd.connect(endpoints) as cell:
        threads = [threading.Thread(target=work, args=(cell,)) for _ in range(5)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
    assert len(overlaps) == 100 and not any(overlaps)


def test_shared_locks_keep_only_exclusive_ones_out(endpoints: str) -> None:
    with lockd.connect(endpoints) as cell:
        with cell.lock("locks/shared", shared=True), cell.lock("locks/shared", 0, shared=True):
            with pytest.raises(lockd.NotAcquired):
                cell.lock("locks/shared", timeout=0).acquire()
        cell.lock("locks/shared", timeout=0).acquire().release()


def test_block_is_entered_once_at_a_time(endpoints: str) -> None:
    with lockd.connect(endpoints) as cell:
        request = cell.lock("locks/again")
        with request:
            with pytest.raises(lockd.Invalid, match="call lock\\(\\) for each"):
                request.__enter__()
        with request as held:
            assert held.valid_for > 0


def test_lock_without_a_block_lives_as_long_as_its_holder(endpoints: str) -> None:
    def hold() -> lockd.Held:
        # Nothing else refers to the cell.
        return lockd.connect(endpoints).lock("locks/orphan").acquire()

    held = hold()
    with lockd.connect(endpoints) as cell:
        with pytest.raises(lockd.NotAcquired):
            cell.lock("locks/orphan", timeout=0.2).acquire()
        held.release()
        held.release()  # Once more changes nothing.
        cell.lock("locks/orphan", timeout=0).acquire().release()


def test_program_that_ends_without_close_frees_its_locks_at_once(cell: Cell) -> None:
    source = (f"import lockd; cell = lockd.connect({cell.endpoints!r}, lease=60)\n"
              "held = cell.lock('locks/end').acquire()")
    subprocess.run([sys.executable, "-c", source], check=True)
    wait_claims(cell, "locks/end", 0, 0, BEFORE_EXPIRY)


@pytest.mark.parametrize("source", [
    # In asyncio, without close().
    "import asyncio, lockd.aio\n"
    "async def main():\n"
    " global held; held = await lockd.aio.connect(lease=60).lock('locks/end').acquire()\n"
    "asyncio.run(main())",
    # Registered before the cell is used, so it runs before the cell is closed.
    "import atexit, lockd; cell = lockd.connect(lease=60)\n"
    "atexit.register(lambda: held.release()); held = cell.lock('locks/end').acquire()",
    # A generator that ends with the interpreter, when no thread can start.
    "import lockd; cell = lockd.connect()\n"
    "def late():\n try: yield\n finally: cell.put('locks/late', '')\n"
    "generator = late(); next(generator)",
], ids=["asyncio", "atexit", "late"])
def test_program_ends_well(cell: Cell, source: str) -> None:
    done = subprocess.run([sys.executable, "-c", source], check=True,
                          env={**os.environ, "LOCKD_ENDPOINTS": cell.endpoints},
                          stderr=subprocess.PIPE)
    assert b"Traceback" not in done.stderr or b"interpreter is shutting down" in done.stderr, done
    wait_claims(cell, "locks/end", 0, 0, BEFORE_EXPIRY)


def test_request_can_be_acquired_and_released(endpoints: str) -> None:
    with lockd.connect(endpoints) as cell:
        lock = cell.lock("locks/request")
        with pytest.raises(lockd.Invalid, match="wasn't acquired"):
            lock.release()
        for _ in range(2):
            lock.acquire()
            with pytest.raises(lockd.Invalid, match="call lock\\(\\) for each"):
                lock.acquire()
            lock.release()
        cell.lock("locks/request", timeout=0).acquire().release()


def test_forgotten_and_closed_cells_keep_no_descriptors(endpoints: str) -> None:
    async def work() -> None:
        for _ in range(20):
            await lockd.aio.connect(endpoints).exists("x")
        gc.collect()
        await asyncio.sleep(0)

    def descriptors() -> int:
        gc.collect()
        return len(os.listdir("/proc/self/fd"))

    before = descriptors()
    asyncio.run(work())
    cells = [lockd.connect(endpoints) for _ in range(20)]
    for cell in cells:
        cell.mkdir("locks")
        cell.close()
    wait_for("the descriptors to be closed", lambda: descriptors() < before + 10, every=0.2)


def test_close_during_the_first_call_ends_that_call(endpoints: str, monkeypatch: Any) -> None:
    cell, links = lockd.connect(endpoints), []

    def close_and_connect(options: Any) -> Any:
        cell.close()
        links.append(lockd.threads.Link(options))
        return links[0]

    monkeypatch.setattr(lockd.cell, "Link", close_and_connect)
    with pytest.raises(lockd.Invalid, match="was closed"):
        cell.lock("locks/closed").acquire()
    assert links[0].closed


def test_interrupted_wait_leaves_no_waiter(cell: Cell) -> None:
    source = (f"import lockd; cell = lockd.connect({cell.endpoints!r}, lease=60)\n"
              "cell.lock('locks/interrupt').acquire()")
    with lockd.connect(cell.endpoints) as first:
        with first.lock("locks/interrupt"):
            with subprocess.Popen([sys.executable, "-c", source], stderr=subprocess.PIPE) as other:
                wait_claims(cell, "locks/interrupt", 1, 1)
                other.send_signal(signal.SIGINT)
                assert other.stderr is not None and b"KeyboardInterrupt" in other.stderr.read()
            wait_claims(cell, "locks/interrupt", 1, 0, BEFORE_EXPIRY)


def test_lock_delay_says_how_long_to_wait(endpoints: str) -> None:
    source = f"""
import lockd, os
held = lockd.connect({endpoints!r}, lease=1).lock("locks/delay", lock_delay=60).acquire()
os.kill(os.getpid(), 9)
"""
    subprocess.run([sys.executable, "-c", source], check=False)
    with lockd.connect(endpoints) as cell:
        def refusal() -> lockd.NotAcquired:
            with pytest.raises(lockd.NotAcquired) as caught:
                cell.lock("locks/delay", timeout=0).acquire()
            return caught.value

        wait_for("its session to expire", lambda: refusal().retry_after is not None, 20)
        assert "closed after its holder failed" in str(refusal())
        assert 1 < (refusal().retry_after or 0) < 62


def test_election_shows_its_leader(endpoints: str) -> None:
    with lockd.connect(endpoints) as cell, cell.observe("elections/office") as leaders:
        assert leaders.next(timeout=10) is None
        with cell.elect("elections/office", value="one") as term:
            leader = leaders.next(timeout=10)
            assert leader is not None and (leader.value, leader.token) == ("one", term.token)
            term.proclaim(b"\xff")
            leader = leaders.next(timeout=10)
            assert leader is not None and leader.content == b"\xff"
            with pytest.raises(lockd.Invalid, match="isn't UTF-8"):
                leader.value
            with pytest.raises(TimeoutError, match="nothing has happened for 0.01 s"):
                leaders.next(timeout=0.01)
        assert leaders.next(timeout=10) is None
        assert cell.leader("elections/office") is None


def test_interrupted_wait_is_over_while_its_error_is_kept(cell: Cell) -> None:
    """Ctrl-C at an interactive prompt keeps the error, and a list of results does."""
    async def work() -> None:
        async with lockd.aio.connect(cell.endpoints) as client:
            waits = [asyncio.ensure_future(client.lock("locks/kept").acquire()) for _ in range(3)]
            await asyncio.to_thread(wait_claims, cell, "locks/kept", 1, 3)
            for wait in waits:
                wait.cancel()
            kept.append(await asyncio.gather(*waits, return_exceptions=True))
            held.release()
            await client.lock("locks/kept").acquire()

    kept: List[object] = []
    with lockd.connect(cell.endpoints) as first:
        held = first.lock("locks/kept").acquire()
        asyncio.run(work())
    assert len(kept) == 1


def test_one_request_has_one_lock_at_a_time(endpoints: str) -> None:
    async def work() -> None:
        async with lockd.aio.connect(endpoints) as client:
            request = client.lock("locks/one", shared=True)

            async def enter() -> None:
                async with request as held:
                    await asyncio.sleep(0.05)
                    held.check()

            results = await asyncio.gather(enter(), enter(), return_exceptions=True)
            assert None in results and "call lock() for each" in str(results)

    asyncio.run(work())


def test_any_number_of_tasks_may_ask(endpoints: str) -> None:
    """The cell remembers 256 outcomes of a session, and refuses more."""
    async def work() -> None:
        async with lockd.aio.connect(endpoints) as client:
            held = await asyncio.gather(*(client.lock(f"many-{number}").acquire()
                                          for number in range(600)))
            assert len({each.token for each in held}) == 600

    asyncio.run(work())


def test_endless_timeout(endpoints: str) -> None:
    with lockd.connect(endpoints) as cell:
        cell.lock("locks/endless", timeout=float("inf")).acquire().release()
        with pytest.raises(lockd.Invalid):
            cell.valid("\ud800")


def test_close_ends_a_wait_on_another_thread(cell: Cell) -> None:
    """It must not open another session and get the lock after that."""
    results = []

    def work() -> None:
        with pytest.raises(lockd.Invalid, match="connect again after close"):
            waiting.lock("locks/close").acquire()
        results.append("ended")

    with lockd.connect(cell.endpoints) as first, lockd.connect(cell.endpoints, lease=60) as waiting:
        with first.lock("locks/close"):
            thread = threading.Thread(target=work)
            thread.start()
            wait_claims(cell, "locks/close", 1, 1)
            waiting.close()
            thread.join()
        wait_claims(cell, "locks/close", 0, 0, BEFORE_EXPIRY)
    assert results == ["ended"]


def test_asyncio_calls_end_in_time_and_can_be_cancelled(endpoints: str, nowhere: str) -> None:
    wrong: List[object] = []

    async def work() -> None:
        asyncio.get_running_loop().set_exception_handler(lambda _, context: wrong.append(context))
        async with lockd.aio.connect(nowhere, timeout=3600) as unreachable:
            with pytest.raises(lockd.Unavailable), pytest.MonkeyPatch.context() as patch:
                patch.setattr("lockd.core.TRY", 0.1)
                await unreachable.lock("x", timeout=0.1).acquire()
        async with lockd.aio.connect(endpoints) as cell:
            for _ in range(20):
                reads = [asyncio.ensure_future(cell.exists("x")) for _ in range(10)]
                await asyncio.sleep(0)
                for task in reads[::2]:
                    task.cancel()
                assert await asyncio.gather(*reads[1::2]) == [False] * 5

    asyncio.run(work())
    assert wrong == []


def test_calls_without_a_cell_end_in_time(nowhere: str) -> None:
    def reason() -> str:
        with pytest.raises(lockd.Unavailable, match="lockctl health") as caught:
            cell.get("x")
        return str(caught.value)

    with lockd.connect(nowhere, timeout=0.3) as cell:
        wait_for("the error to name the reason", lambda: "Connection refused" in reason())
    with lockd.connect(nowhere, timeout=3600) as cell, pytest.raises(lockd.Unavailable):
        cell.lock("x", timeout=0.3).acquire()


def test_a_burst_of_ended_waits_fails_no_other_call(endpoints: str) -> None:
    """One release grants more shared locks than a session may leave unacknowledged."""
    waiters, writes = 400, 50

    async def work() -> None:
        async with lockd.aio.connect(endpoints) as cell:
            first = await cell.lock("locks/burst").acquire()
            waits = asyncio.gather(*(cell.lock("locks/burst", shared=True).acquire()
                                     for _ in range(waiters)))
            while len(await cell.waiters("locks/burst")) < waiters:
                await asyncio.sleep(0.01)
            await asyncio.gather(first.release(),
                                 *(cell.put(f"burst/{number}", "") for number in range(writes)))
            assert not any(held.lost.is_set() for held in await waits)
            assert len(await cell.list("burst")) == writes

    asyncio.run(work())

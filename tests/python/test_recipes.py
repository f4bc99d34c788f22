# SPDX-License-Identifier: Apache-2.0
"""The queue and the barrier of lockd.recipes, also while masters and workers fail."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Callable, Iterator

import pytest
from harness.tap import PATIENCE, wait_for

import lockd
import lockd.aio
import lockd.aio.recipes
from lockd.recipes import Barrier, Queue
from lockd.recipes.queue import PAGE
from lockd.testing import TemporaryCell

Start = Callable[[str], "subprocess.Popen[str]"]


@pytest.fixture(scope="module")
def shared() -> Iterator[TemporaryCell]:
    with TemporaryCell() as cell:
        yield cell


@pytest.fixture
def temporary(shared: TemporaryCell, monkeypatch: Any) -> Iterator[TemporaryCell]:
    for second in ("lockd.core.TRY", "lockd.recipes.barrier.ARRIVAL"):  # Too short when busy.
        monkeypatch.setattr(second, PATIENCE * 10.0)
    with shared.isolated():
        yield shared


@pytest.fixture
def client(temporary: TemporaryCell) -> Iterator[lockd.Cell]:
    with lockd.connect(lease=60, timeout=60) as cell:
        yield cell


@pytest.fixture
def pool(client: lockd.Cell) -> Iterator[ThreadPoolExecutor]:
    with ThreadPoolExecutor(16) as threads:
        yield threads
        client.close()  # Ends the waits of a test that has failed.


@pytest.fixture
def start(temporary: TemporaryCell) -> Iterator[Start]:
    """Runs a program that has a `cell` with the label "worker"."""
    with contextlib.ExitStack() as stack:
        def run(program: str) -> subprocess.Popen[str]:
            process = stack.enter_context(subprocess.Popen(
                [sys.executable, "-Buc", "import lockd; from lockd.recipes import *\n"
                 f"cell = lockd.connect(label='worker')\n{program}"],
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
            stack.callback(process.kill)
            return process

        yield run


def await_tickets(cell: lockd.Cell, number: int, count: int) -> None:
    def arrived() -> bool:
        with contextlib.suppress(lockd.NotFound):
            return (cell.stat(f"b/{number}").children == count
                    and cell.stat("b/round").token == 0)
        return False

    wait_for(f"{count} parties", arrived, 20)


# -------------------------------------------------------------------- queue


def test_jobs_come_in_order_and_return_after_an_exception(client: lockd.Cell) -> None:
    queue = Queue(client, "q")
    for other in ("q/about", "q/readme"):
        client.put(other, "no job")
    names = [queue.put(content) for content in ("a", b"\xff")]
    with pytest.raises(KeyError), queue.take(0) as job:
        raise KeyError
    with queue.take(0) as job, queue.take(0) as second:
        assert (job.name, job.text, second.content) == (names[0], "a", b"\xff")
        client.txn(lockd.Delete(job.name, if_lock=job.held), lockd.Put("result", "done"))
    with pytest.raises(TimeoutError, match="q: no job"), queue.take(0.05):
        pass
    assert [entry.name for entry in client.list("q")] == ["about", "readme"]


def test_a_try_finds_a_job_while_another_worker_has_the_turn(client: lockd.Cell) -> None:
    Queue(client, "q").put("a")
    with lockd.connect() as other, other.lock("q"), Queue(client, "q").take(0) as job:
        assert job.text == "a"


def test_a_job_that_was_done_since_the_listing_is_skipped(client: lockd.Cell, monkeypatch: Any
                                                          ) -> None:
    queue = Queue(client, "q")
    first, _ = queue.put("a"), queue.put("b")
    stale = client.list("q")
    client.delete(first)
    monkeypatch.setattr(client, "list", lambda *_, **__: stale)
    with queue.take(0) as job:
        assert job.text == "b" and not client.exists(first)


def test_a_job_is_found_although_no_event_follows_a_refused_try(client: lockd.Cell, monkeypatch: Any
                                                                ) -> None:
    queue, original = Queue(client, "q"), client.lock
    name, refusals = queue.put("a"), [lockd.WaitEnded("as after a pause")] * 2

    def lock(wanted: str, *arguments: Any, **options: Any) -> Any:
        if wanted == name and refusals:
            raise refusals.pop()
        return original(wanted, *arguments, **options)

    monkeypatch.setattr(client, "lock", lock)
    monkeypatch.setattr("lockd.recipes.queue.RELIST", 0.01)
    with queue.take() as job:
        assert job.name == name and not refusals


def test_the_cost_of_a_job_depends_on_neither_backlog_nor_idle_workers(
        client: lockd.Cell, pool: ThreadPoolExecutor, monkeypatch: Any) -> None:
    queue, listed, original = Queue(client, "q"), [], client.list

    def counted(*arguments: Any, **options: Any) -> Any:
        listed.append(len(entries := original(*arguments, **options)))
        return entries

    def work() -> str:
        with queue.take() as job:
            return job.text

    monkeypatch.setattr(client, "list", counted)
    monkeypatch.setattr("lockd.recipes.queue.RELIST", 600)
    client.mkdir("q")
    workers = [pool.submit(work) for _ in range(16)]
    wait_for("idle workers", lambda: len(client.waiters("q")) == 15 and len(listed) >= 2, 20)
    assert len(listed) == 2
    client.txn(*[lockd.Create("q/job-", str(n), sequential=True) for n in range(4 * PAGE)])
    assert sorted(int(worker.result()) for worker in workers) == list(range(16))
    assert len(listed) == 2 + 16 and max(listed) == PAGE
    with contextlib.ExitStack() as stack:  # More than a page is in progress.
        taken = [stack.enter_context(queue.take(0)).text for _ in range(PAGE + 2)]
        assert taken == [str(16 + n) for n in range(PAGE + 2)]


@pytest.mark.parametrize("fault", [signal.SIGKILL, signal.SIGSTOP])
def test_the_job_of_a_failed_worker_returns(temporary: TemporaryCell, client: lockd.Cell,
                                            pool: ThreadPoolExecutor, start: Start, fault: int
                                            ) -> None:
    queue = Queue(client, "q")
    name = queue.put("a")
    worker = start("try:\n with Queue(cell, 'q').take() as job: print(job.name); input()\n"
                   "except lockd.LockLost: print('lost')")
    assert worker.stdout.readline() == f"{name}\n"
    worker.send_signal(fault)
    taking = queue.take()
    heir = pool.submit(taking.__enter__)
    wait_for("the next worker", lambda: client.stat("q").token, 20)
    temporary.expire_session(name, wait=False)
    assert heir.result().name == name
    if fault == signal.SIGSTOP:
        worker.send_signal(signal.SIGCONT)
        assert worker.communicate("\n")[0] == "lost\n"
    assert client.exists(name)
    taking.__exit__(None, None, None)
    assert client.list("q") == []


def test_each_job_is_done_once_while_masters_die(temporary: TemporaryCell, client: lockd.Cell,
                                                 pool: ThreadPoolExecutor) -> None:
    queue, done = Queue(client, "q"), []

    def work() -> None:
        while True:
            with queue.take() as job:
                if not job.content:
                    return
                done.append(int(job.text))

    workers = [pool.submit(work) for _ in range(4)]
    for number in range(100):
        queue.put(str(number))
        if number % 30 == 29:
            temporary.kill_master()
    for _ in workers:
        queue.put("")
    assert [worker.result() for worker in workers] == [None] * 4
    assert sorted(done) == list(range(100)) and client.list("q") == []


# ------------------------------------------------------------------ barrier


def test_a_barrier_is_reusable_while_masters_die(temporary: TemporaryCell, client: lockd.Cell,
                                                 pool: ThreadPoolExecutor) -> None:
    barrier, arrivals = Barrier(client, "b", 5), []

    def party(kills: bool) -> None:
        for number in range(6):
            if kills and number % 2:
                temporary.kill_master()
            arrivals.append(number)
            assert barrier.wait() == number and arrivals.count(number) == 5

    list(pool.map(party, [True] + [False] * 4))
    assert [entry.name for entry in client.list("b")] == ["round"]


def test_each_round_has_exactly_its_parties(client: lockd.Cell, pool: ThreadPoolExecutor) -> None:
    rounds = pool.map(Barrier(client, "b", 3).wait, [None] * 12)
    assert sorted(rounds) == [number // 3 for number in range(12)]


def test_a_party_that_timed_out_does_not_count(client: lockd.Cell) -> None:
    for timeout in (0, 0.05, 0):
        with pytest.raises(TimeoutError, match="fewer than 2 parties"):
            Barrier(client, "b", 2).wait(timeout)
    assert Barrier(client, "b", 1).wait(0) == 0


def test_a_party_that_leaves_while_the_last_one_counts_is_not_counted(
        client: lockd.Cell, monkeypatch: Any) -> None:
    with lockd.connect() as other:
        client.put("b/round", "0")
        ticket, original = other.lock("b/0/other", ephemeral=True).acquire(), client.stat

        def count_and_leave(name: str) -> lockd.Stat:
            stat = original(name)
            if not ticket.lost.is_set():
                other.txn(lockd.Put("b/round", "0"), lockd.Delete(ticket.name, if_lock=ticket))
            return stat

        monkeypatch.setattr(client, "stat", count_and_leave)
        with pytest.raises(TimeoutError):
            Barrier(client, "b", 2).wait(0)


def test_a_dead_party_does_not_count_twice_when_it_is_restarted(
        temporary: TemporaryCell, client: lockd.Cell, pool: ThreadPoolExecutor, start: Start
        ) -> None:
    worker = start("Barrier(cell, 'b', 2, party='one').wait()")
    await_tickets(client, 0, 1)
    worker.kill()
    restarted = pool.submit(Barrier(client, "b", 2, party="one").wait)
    wait_for("the restarted party", lambda: client.waiters("b/0/one"), 20)
    temporary.expire_session(label="worker", wait=False)
    await_tickets(client, 0, 1)
    assert not restarted.done()
    assert Barrier(client, "b", 2, party="two").wait() == restarted.result() == 0


def test_a_paused_party_arrives_again(temporary: TemporaryCell, client: lockd.Cell, start: Start
                                      ) -> None:
    worker = start("print(Barrier(cell, 'b', 2).wait())")
    await_tickets(client, 0, 1)
    worker.send_signal(signal.SIGSTOP)
    temporary.expire_session(label="worker", wait=False)
    with pytest.raises(TimeoutError):
        Barrier(client, "b", 2).wait(0)
    worker.send_signal(signal.SIGCONT)
    assert Barrier(client, "b", 2).wait() == 0 and worker.stdout.read() == "0\n"


# --------------------------------------------------------------------- both


@pytest.mark.parametrize("executed", [False, True])
def test_waits_outlast_an_outage_at_any_call(client: lockd.Cell, monkeypatch: Any, executed: bool
                                             ) -> None:
    def failing(original: Callable[..., Any]) -> Callable[..., Any]:
        def call(*arguments: Any, **options: Any) -> Any:
            nonlocal calls
            calls += 1
            if calls != failure:
                return original(*arguments, **options)
            if executed:
                original(*arguments, **options)
            raise (lockd.OutcomeUnknown if executed else lockd.Unavailable)("an outage")

        return call

    for method in ("exists", "mkdir", "list", "get", "stat", "txn", "watch"):
        monkeypatch.setattr(client, method, failing(getattr(client, method)))
    monkeypatch.setattr("lockd.recipes.script.BACKOFF", 0)
    for failure in itertools.count(1):
        calls, name = 0, Queue(client, "q").put("a")
        assert Barrier(client, "b", 1).wait() == failure - 1
        with Queue(client, "q").take() as job:
            assert job.name == name
        if calls < failure:
            break
    assert failure > 8 and client.locks() == []


def test_an_outage_beyond_the_timeout_is_reported(temporary: TemporaryCell) -> None:
    temporary.kill_all()
    with lockd.connect(timeout=0.01) as cell:
        with pytest.raises(lockd.Unavailable):
            Barrier(cell, "b", 2).wait(0.05)
        with pytest.raises(lockd.Unavailable), Queue(cell, "q").take(0.05):
            pass


def test_wrong_arguments_are_refused(client: lockd.Cell) -> None:
    client.put("b/round", "text")
    for wrong in (lambda: Barrier(client, "b", 0), lambda: Barrier(client, "b", 2, party="a/b"),
                  lambda: Barrier(client, "b", 1).wait(), lambda: Barrier(client, "c", 1).wait(-1),
                  lambda: Queue(client, "/q"), lambda: Queue(client, "b/round").take().__enter__()):
        with pytest.raises(lockd.Invalid):
            wrong()
    with pytest.raises(TypeError, match="lockd.aio.recipes"):
        Queue(lockd.aio.connect(), "q")


# ------------------------------------------------------------------ asyncio


def test_tasks_share_a_queue_and_a_barrier(temporary: TemporaryCell) -> None:
    async def main() -> None:
        async with lockd.aio.connect() as cell:
            queue = lockd.aio.recipes.Queue(cell, "q")
            barrier = lockd.aio.recipes.Barrier(cell, "b", 3)

            async def work() -> str:
                async with queue.take() as job:
                    await barrier.wait()
                    return job.text

            for call in (work(), barrier.wait()):  # A cancelled call leaves no lock.
                with pytest.raises(asyncio.TimeoutError):
                    await asyncio.wait_for(call, 0.2)
            with pytest.raises(asyncio.TimeoutError):
                await barrier.wait(0)
            workers = asyncio.gather(work(), work(), work())
            await queue.put("a")
            await queue.put("b")
            await queue.put("c")
            assert sorted(await workers) == ["a", "b", "c"]
            name = await queue.put("d")
            with pytest.raises(lockd.LockLost):
                async with queue.take():
                    temporary.expire_session(name)
                    await asyncio.Event().wait()
            assert await cell.exists(name) and await cell.locks() == []

    asyncio.run(main())

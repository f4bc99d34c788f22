# SPDX-License-Identifier: Apache-2.0
"""Jobs that many hosts start and one runs.  Each host is a thread with a cell of its own."""

from __future__ import annotations

import asyncio
import collections
import contextlib
import csv
import datetime
import functools
import inspect
import io
import itertools
import json
import pathlib
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor, as_completed
from typing import Any, List, Optional

import pytest
from locking import both_shells, done

import lockd
import lockd.aio
from lockd import jobs


def start_everywhere(endpoints: str, name: str, job: Any, every: float = 3600,
                     hosts: int = 4) -> List[Optional[str]]:
    """What the call returns on each host."""
    results: List[Optional[str]] = []

    def host() -> None:
        with lockd.connect(endpoints) as cell:
            try:
                results.append(lockd.once(name, every=every, cell=cell)(job)())
            except OSError as error:
                results.append(str(error))

    threads = [threading.Thread(target=host) for _ in range(hosts)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return results


def test_one_host_runs_the_job(endpoints: str) -> None:
    results = start_everywhere(endpoints, "once/one", lambda: time.sleep(0.05) or "done")
    assert sorted(map(str, results)) == ["None", "None", "None", "done"]
    assert start_everywhere(endpoints, "once/one", lambda: "again") == [None] * 4


def test_next_time_it_runs_again(endpoints: str) -> None:
    an_hour_ago = datetime.datetime.now(datetime.timezone.utc) - datetime.timedelta(hours=1)
    with lockd.connect(endpoints) as cell:
        for _ in range(3):
            assert start_everywhere(endpoints, "once/next", lambda: "done").count("done") == 1
            cell.put("once/next", jobs.mark_of(an_hour_ago))


def test_another_host_takes_over_after_a_failure(endpoints: str) -> None:
    runs: List[int] = []

    def job(held: lockd.Held) -> str:
        held.check()
        runs.append(held.token)
        if len(runs) == 1:
            raise OSError("disk full")
        return "done"

    with lockd.connect(endpoints) as cell:
        with pytest.raises(OSError):
            lockd.once("once/failure", every=3600, cell=cell)(job)()
        assert lockd.once("once/failure", every=3600, cell=cell)(job)() == "done"
        mark = json.loads(cell.get("once/failure").content)
        assert set(mark) == {"started", "by"}
        assert len(runs) == 2 and runs[0] < runs[1]


def test_waiting_host_takes_over_at_once(endpoints: str) -> None:
    runs: List[int] = []

    def job() -> str:
        runs.append(1)
        time.sleep(0.1)  # The others wait meanwhile.
        if len(runs) == 1:
            raise OSError("disk full")
        return "done"

    results = start_everywhere(endpoints, "once/over", job)
    assert sorted(map(str, results)) == ["None", "None", "disk full", "done"]


def test_lost_lock_leaves_the_job_undone(endpoints: str, outage: Any) -> None:
    def job(held: lockd.Held) -> None:
        outage.begin(held)
        held.lost.wait()
        outage.end()

    with lockd.connect(endpoints, lease=60) as client:
        with pytest.raises(lockd.LockLost):
            lockd.once("once/lost", every=3600, cell=client)(job)()
        assert client.get("once/lost").content == b""


def test_host_doesnt_wait_for_ever(endpoints: str) -> None:
    with lockd.connect(endpoints) as cell, cell.lock("once/busy"):
        assert lockd.once("once/busy", every=0.2, cell=cell)(lambda: "run")() is None
        assert lockd.once("once/busy", every=3600, timeout=0, cell=cell)(lambda: "run")() is None


def test_clock_of_the_last_host_may_differ() -> None:
    at = datetime.datetime(2030, 1, 1, tzinfo=datetime.timezone.utc)

    def is_done(seconds: float) -> bool:
        mark = jobs.mark_of(at + datetime.timedelta(seconds=seconds)).encode()
        return jobs.is_done(lockd.File("job", mark, None, 0), 3600, at)  # type: ignore[arg-type]

    assert [is_done(seconds) for seconds in (-3600, -1801, -1799, 0, 1799, 1801, 1e9)] == [
        False, False, True, True, True, False, False]


def test_wrong_use_is_named(endpoints: str, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(lockd.Invalid, match="the time between two runs"):
        lockd.once("once/zero", every=0)
    monkeypatch.setenv("LOCKD_ENDPOINTS", endpoints)
    with lockd.connect() as cell:
        cell.put("once/other", "hello")
    with pytest.raises(lockd.Invalid, match="give the job a name of its own"):
        lockd.once("once/other", every=60)(print)()


def test_coroutines(endpoints: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LOCKD_ENDPOINTS", endpoints)

    @lockd.aio.once("once/coroutine", every=3600)
    async def job(argument: int, held: lockd.aio.Held) -> int:
        """Its text."""
        held.check()
        await asyncio.sleep(0)
        return argument

    async def work() -> List[Optional[int]]:
        return list(await asyncio.gather(*(job(5) for _ in range(3))))

    assert sorted(map(str, asyncio.run(work()))) == ["5", "None", "None"]
    assert job.__doc__ == "Its text."


async def coroutine(*_: Any) -> None:
    raise AssertionError("ran without its lock")


def generator() -> Any:
    yield


async def async_generator() -> Any:
    yield


class Callable:
    __call__ = coroutine


@pytest.mark.parametrize("job", [coroutine, generator, async_generator, Callable(),
                                 functools.partial(Callable(), 1)])
def test_job_that_would_run_later_is_refused(job: Any) -> None:
    with pytest.raises(TypeError, match="without the lock"):
        lockd.once("once/later", every=3600)(job)


def test_work_that_a_job_returns_isnt_done(endpoints: str) -> None:
    async def in_asyncio(job: Any) -> None:
        async def wrapper() -> Any:
            return job()

        async with lockd.aio.connect(endpoints) as cell:
            await lockd.aio.once("once/returned", every=3600, cell=cell)(wrapper)()

    with lockd.connect(endpoints) as cell:
        decorate = lockd.once("once/returned", every=3600, cell=cell)
        for job in (lambda: coroutine(), lambda: generator(), lambda: async_generator(),
                    contextlib.contextmanager(generator), lambda: [coroutine(), coroutine()],
                    lambda: enumerate(generator()), lambda: {"rest": (1, generator())},
                    lambda: itertools.islice(generator(), 5)):
            with pytest.raises(TypeError, match="without the lock"):
                decorate(job)()
            with pytest.raises(TypeError, match="without the lock"):
                asyncio.run(in_asyncio(job))
        with pytest.raises(TypeError, match="Task"):
            asyncio.run(in_asyncio(lambda: asyncio.create_task(coroutine())))
        with ThreadPoolExecutor(1) as thread, pytest.raises(ZeroDivisionError):
            decorate(lambda: thread.submit(lambda: 1 / 0))()
        with ThreadPoolExecutor(1) as thread:
            def several() -> Any:
                return [thread.submit(time.sleep, 0.05), thread.submit(lambda: 1 / 0)]

            with pytest.raises(ZeroDivisionError):
                decorate(several)()
            with pytest.raises(ZeroDivisionError):
                asyncio.run(in_asyncio(several))
        assert cell.get("once/returned").content == b""
        cycle: List[Any] = [zip("ab", "cd")]
        cycle.append(cycle)
        assert lockd.once("once/data", every=3600, cell=cell)(lambda: cycle)() is cycle
        # A wrapper that runs a coroutine to its end is a job like any other.
        assert decorate(functools.wraps(coroutine)(lambda: asyncio.run(asyncio.sleep(0, 1))))() == 1


def once(client, name, function):
    """The function as a job, for either shell."""
    async def job(held):
        return function(held)

    if isinstance(client, lockd.Cell):
        return lockd.once(name, 3600, cell=client)(function)
    return lockd.aio.once(name, 3600, cell=client)(job)


@both_shells
async def test_iterator_in_a_result_runs_under_the_lock(client, name):
    def work(held):
        return (held.valid_for > 0 for _ in range(2))

    def in_a_pool(held):
        with ThreadPoolExecutor(1) as pool:
            return pool.map(bool, work(held))

    def completed(held):
        with ThreadPoolExecutor(1) as pool:
            return as_completed([pool.submit(bool, each) for each in work(held)])

    cases = [(work, list), (in_a_pool, list),
             (completed, lambda result: [future.result() for future in result]),
             (lambda held: map(lambda _: held.valid_for > 0, "ab"), list),
             (lambda held: itertools.islice(work(held), 5), list),
             (lambda held: enumerate(work(held)), lambda result: list(dict(result).values())),
             (lambda held: (each for each in in_a_pool(held)), list),
             (lambda held: pathlib.Path(__file__).parent.glob("test_once.p[y]"),
              lambda result: [path.exists() for path in result] * 2),
             (lambda held: map(bool, re.finditer("a", "aa")), list),
             (lambda held: map(bool, csv.reader(io.StringIO("a\nb"))), list),
             (lambda held: map(bool, collections.OrderedDict(a=1, b=2).items()), list),
             (lambda held: {"a": [(1, work(held))]}, lambda result: list(result["a"][0][1]))]
    for number, (function, items) in enumerate(cases):
        job = once(client, f"{name}/{number}", function)
        assert items(await done(job())) == [True, True]
        assert await done(job()) is None


@both_shells
async def test_failure_in_a_result_is_the_jobs(client, name):
    def mapped(held):
        with ThreadPoolExecutor(1) as pool:
            return pool.map(lambda number: 1 / number, (1, 0))

    def listed(held):
        with ThreadPoolExecutor(1) as pool:
            return [pool.submit(lambda: 1 / 0)]

    for job in (mapped, listed, lambda held: (1 / number for number in (1, 0))):
        with pytest.raises(ZeroDivisionError):
            await done(once(client, name, job)())


@both_shells
async def test_iterator_that_cant_be_listed_is_refused(client, name):
    kept = {}
    for job in (lambda held: map(str, itertools.count()),
                lambda held: (line for line in iter(threading.Event().wait, None)),
                lambda held: (pair for pair in itertools.groupby("aabb")),
                lambda held: kept.setdefault("rows", map(str, "ab")),
                lambda held: {"rows": kept.setdefault("more", (row for row in "ab"))},
                lambda held: (item for item in generator()),
                lambda held: (coroutine() for _ in "ab"),
                lambda held: contextlib.contextmanager(generator)()):
        with pytest.raises(TypeError, match="without the lock"):
            await done(once(client, name, job)())


def held_of(named):
    return named["held"]


@both_shells
async def test_decorators_below_once_get_held_as_they_accept_it(client, name):
    def plain(day, held):
        return day, held.name

    async def awaited(day, held):
        return plain(day, held)

    shell, job = (lockd, plain) if isinstance(client, lockd.Cell) else (lockd.aio, awaited)
    keyword = "held"
    positional = functools.wraps(job)(lambda *arguments: job(*arguments))
    for number, wrapper in enumerate([
            lambda *arguments, **named: job(*arguments, held=named["held"]),
            lambda *arguments, **named: arguments[1].token and job(*arguments, **named),
            lambda *arguments, **named: job(*arguments),
            lambda *arguments, **named: job(*arguments, **{keyword: named[keyword]}),
            lambda *arguments, **named: (lambda: job(*arguments, held=named["held"]))(),
            lambda *arguments, **named: held_of(named).token and job(*arguments, **named),
            lambda day, **named: job(day, **named),
            lambda day, lock, **named: job(day, lock), lambda day, held, /: job(day, held),
            positional, None]):
        wrapper = functools.wraps(job)(wrapper) if wrapper else functools.wraps(positional)(
            lambda *arguments, **named: positional(*arguments, **named))
        run = shell.once(f"{name}/{number}", 3600, cell=client)(wrapper)
        assert await done(run(7)) == (7, f"{name}/{number}")


def test_held_may_come_before_other_parameters(endpoints: str) -> None:
    with lockd.connect(endpoints) as cell:
        @lockd.once("once/first", every=3600, cell=cell)
        def job(held: lockd.Held, day: int) -> str:
            return f"{held.name} {day}"

        assert job(7) == "once/first 7"


@pytest.mark.parametrize("shell", [lockd, lockd.aio], ids=["threads", "asyncio"])
def test_callers_see_the_signature_without_held(shell):
    """Celery checks the arguments of a task against it."""
    assert str(inspect.signature(shell.once("x", 60)(lambda held, day: None))) == "(day)"


@both_shells
async def test_wait_that_ends_with_its_session_is_not_taken_for_a_run(client, name, monkeypatch):
    def ended(session, deadline):
        return False
        yield

    monkeypatch.setattr("lockd.acquire.is_safe", ended)
    shell = lockd if isinstance(client, lockd.Cell) else lockd.aio
    with pytest.raises(lockd.WaitEnded):
        await done(shell.once(name, 60, timeout=0, cell=client)(print)())

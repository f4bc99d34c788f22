# SPDX-License-Identifier: Apache-2.0
"""A forked child gets a client of its own, and the parent's lock stays the parent's."""

from __future__ import annotations

import asyncio
import multiprocessing
import os
import threading
from typing import Callable, Iterator

import pytest
from harness.tap import wait_for

import lockd
import lockd.aio


def in_child(body: Callable[[], None]) -> None:
    """Runs it in a forked child, which must end well."""
    child = os.fork()
    if child == 0:
        status = 1
        try:
            body()
            status = 0
        finally:
            os._exit(status)
    assert os.waitpid(child, 0)[1] == 0


@pytest.fixture
def cell(endpoints: str) -> Iterator[lockd.Cell]:
    with lockd.connect(endpoints) as cell:
        yield cell


def test_child_uses_the_cell(cell: lockd.Cell) -> None:
    cell.put("fork/file", "parent")

    def child() -> None:
        assert cell.get("fork/file").text == "parent"
        with cell.lock("fork/child", timeout=0):
            cell.put("fork/file", "child")

    in_child(child)
    assert cell.get("fork/file").text == "child"


def test_child_takes_the_lock_of_a_decorator_for_itself(cell: lockd.Cell) -> None:
    @cell.lock("fork/decorated", timeout=0, reentrant=True)
    def work(held: lockd.Held) -> None:
        assert cell.valid(held.sequencer)

    def refused() -> None:
        with pytest.raises(lockd.NotAcquired):
            work()

    with cell.lock("fork/decorated"):
        in_child(refused)
    in_child(work)


def test_lock_stays_with_the_parent(cell: lockd.Cell) -> None:
    def child() -> None:
        assert held.lost.is_set() and held.valid_for == 0
        with pytest.raises(lockd.LockLost, match="the lock is the parent's"):
            held.check()
        with pytest.raises(lockd.LockLost, match="the lock is the parent's"):
            held.release()
        with pytest.raises(lockd.NotAcquired):
            cell.lock("fork/parent", timeout=0).acquire()
        cell.close()

    with cell.lock("fork/parent") as held:
        in_child(child)
        held.check()
        assert cell.valid(held.sequencer)


def test_fork_while_other_threads_call(cell: lockd.Cell) -> None:
    """They may have locked anything at that moment."""
    stop = threading.Event()

    def work() -> None:
        while not stop.is_set():
            with cell.lock(f"fork/{threading.get_ident()}"):
                pass

    threads = [threading.Thread(target=work) for _ in range(3)]
    for thread in threads:
        thread.start()
    try:
        for _ in range(20):
            in_child(lambda: cell.put("fork/busy", "x") and None)
    finally:
        stop.set()
        for thread in threads:
            thread.join()


def test_fork_while_other_threads_connect(endpoints: str) -> None:
    """A handshake, and the exit of a thread that has used TLS, take OpenSSL's global locks."""
    stop = threading.Event()

    def visit() -> None:
        with lockd.connect(endpoints, timeout=None) as cell:
            cell.exists("fork/file")

    def work() -> None:
        while not stop.is_set():
            visitor = threading.Thread(target=visit)
            visitor.start()
            visitor.join()

    threads = [threading.Thread(target=work) for _ in range(2)]
    for thread in threads:
        thread.start()
    try:
        for _ in range(200):
            in_child(visit)
    finally:
        stop.set()
        for thread in threads:
            thread.join()


def test_mirror_follows_in_the_child_too(cell: lockd.Cell) -> None:
    cell.put("fork/mirror/port", "1")
    mirror = cell.mirror("fork/mirror")
    begun = mirror.snapshots()
    next(begun)

    def child() -> None:
        assert mirror["port"] == "1"
        cell.put("fork/mirror/port", "2")
        for snapshots in (mirror.snapshots(), begun):
            for settings in snapshots:
                if settings == {"port": "2"}:
                    break

    in_child(child)
    wait_for("the parent's mirror to follow", lambda: mirror["port"] == "2", 10)


def test_watch_and_observer_refuse_in_the_child(cell: lockd.Cell) -> None:
    watch, leaders = cell.watch("fork/file"), cell.observe("fork/office")

    def child() -> None:
        for stream in (watch, leaders):
            with pytest.raises(lockd.Invalid, match="after a fork, connect in the child"):
                next(stream)

    in_child(child)
    assert leaders.next(timeout=10) is None


def use(cell: lockd.Cell) -> str:
    with cell.lock("fork/pool"):
        return cell.get("fork/file").text


def test_pool_of_processes(cell: lockd.Cell) -> None:
    cell.put("fork/file", "here")
    with multiprocessing.get_context("fork").Pool(4) as pool:
        assert pool.map(use_global, range(20)) == ["here"] * 20


def use_global(_: int) -> str:
    """As a worker of gunicorn or Celery does, with a cell that its module has made."""
    assert GLOBAL is not None
    return use(GLOBAL)


GLOBAL: lockd.Cell


@pytest.fixture(autouse=True)
def module(cell: lockd.Cell) -> None:
    global GLOBAL
    GLOBAL = cell


def test_asyncio_after_a_fork(endpoints: str) -> None:
    cell = lockd.aio.connect(endpoints)

    async def work(name: str) -> None:
        async with cell.lock(name):
            await cell.put("fork/aio", name)

    asyncio.run(work("fork/one"))
    in_child(lambda: asyncio.run(work("fork/two")))
    asyncio.run(work("fork/three"))  # A cell may be used by one loop after the other.

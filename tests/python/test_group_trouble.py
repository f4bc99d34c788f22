# SPDX-License-Identifier: Apache-2.0
"""Trouble in one cell of a group doesn't reach the calls that don't need that cell."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
from typing import Any, Iterator

import pytest
from conftest import become_user
from harness import twophase
from harness.cell import PREVIOUS
from harness.group import LATE_ANSWER, Group
from harness.tap import PATIENCE, wait_for

import lockd
import lockd.aio
from lockd._native import ffi, lib

WAIT = 30
OLDER_LEVEL = 9
RESERVED = "west/balance"
CAUSE = "has reserved the name"


@pytest.fixture(scope="module")
def shared_group() -> Iterator[Group]:
    with Group("east", "west") as group:
        group.form()
        twophase.open_accounts(group)
        for name in group.cells:  # Or a client might have to ask the other cell for it.
            group.ctl("group", "pin", name, name)
        yield group


@pytest.fixture
def threads() -> Iterator[concurrent.futures.Executor]:
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        yield pool


@contextlib.contextmanager
def reservation(group: Group) -> Iterator[None]:
    """The coordinator, east, is stopped while its transaction has reserved RESERVED."""
    try:
        twophase.halt_before_decision(group, twophase.puts("1", "east", "west"))
        yield
    finally:
        group.root.replicas[0].resume()
    twophase.wait_until_idle(group)


@contextlib.contextmanager
def native_session(cell: lockd.Cell, **options: int) -> Iterator[Any]:
    """The client and a new session, as a C program would use them."""
    cell.whoami()  # Creates the client.
    client, session = cell._link.client.pointer, ffi.new("struct lockd_session **")
    native = ffi.new("struct lockd_session_options *",
                     {"size": ffi.sizeof("struct lockd_session_options"), **options})
    assert lib.lockd_session_open(client, native, WAIT * 1000, session) == lib.LOCKD_OK
    try:
        yield client, session[0]
    finally:
        lib.lockd_session_close(session[0], WAIT * 1000)
        lib.lockd_session_free(session[0])


def wait_until_refused(group: Group, times: int = 3) -> None:
    """Each attempt of a waiting write takes a slot of the log."""
    def slot() -> int:
        return group["west"].replicas[0].status()["slot_applied"]

    first = slot()
    wait_for("the attempts of a write", lambda: slot() >= first + times)


def test_other_threads_pass_a_write_that_waits_for_a_reservation(group: Group, threads: Any
                                                                 ) -> None:
    with lockd.connect(group["west"].endpoints, timeout=WAIT) as cell:
        # Later writes to the participant's directory first make sure that it has applied this.
        assert cell.txn(lockd.Put("east/balance", "0"), lockd.Put(RESERVED, "0"))
        twophase.wait_until_idle(group)
        for round_ in "12":
            held = cell.lock("west/lock").acquire() if round_ == "2" else None
            with reservation(group):
                waiting = threads.submit(cell.put, RESERVED, round_)
                wait_until_refused(group)
                cell.put("west/other", round_, timeout=5)
                if held is not None:
                    held.release()
                    assert not cell.valid(held.sequencer)
                with pytest.raises(lockd.Error, match=CAUSE) as refusal:
                    cell.put(RESERVED, "late", timeout=PATIENCE)
                is_open = LATE_ANSWER in str(refusal.value)
                assert refusal.type is (lockd.OutcomeUnknown if is_open else lockd.Unavailable)
                assert "no master" not in str(refusal.value)
                cell.put("west/other", round_)  # The cell has then refused the last attempt, too.
                assert not waiting.done()
            waiting.result(WAIT)
            assert cell.get(RESERVED).text == round_


def test_synchronous_calls_in_c_pass_each_other(group: Group, threads: Any) -> None:
    def put(name: str, seconds: int) -> int:
        return lib.lockd_put(client, session, f"/ls/prod/{name}".encode(), b"0", 1, lib.LOCKD_ANY,
                             seconds * 1000, ffi.NULL)

    with lockd.connect(group["west"].endpoints) as cell, native_session(cell) as (client, session):
        with reservation(group):
            waiting = threads.submit(put, RESERVED, WAIT)
            wait_until_refused(group)
            assert put("west/other", 10) == lib.LOCKD_OK
        assert waiting.result(WAIT) == lib.LOCKD_OK


def test_other_threads_pass_a_transaction_that_waits_for_a_cell(group: Group, threads: Any) -> None:
    with lockd.connect(group["west"].endpoints, timeout=WAIT) as cell:
        cell.put("east/other", "")
        held = cell.lock("west/lock").acquire()
        group.kill("east")
        try:
            waiting = [threads.submit(cell.put, "east/other", "1"),
                       threads.submit(cell.txn, lockd.Put("east/a", "1"), lockd.Put("west/a", "1"))]
            assert not concurrent.futures.wait(waiting, 0.3).done
            cell.put("west/other", "", timeout=10)
            held.release()
            assert not cell.valid(held.sequencer)
        finally:
            group.restart_killed()
        assert not concurrent.futures.wait(waiting, WAIT).not_done


def test_a_client_that_has_lost_one_cell_keeps_no_lock_from_others(group: Group, threads: Any
                                                                   ) -> None:
    with lockd.connect(group["west"].endpoints, lease=2 * PATIENCE, grace=600) as cell, \
            lockd.connect(group["west"].endpoints, timeout=WAIT) as other, \
            cell.register("east/member", ""):
        witness = cell.lock("west/witness").acquire()
        first = other.lock("west/lock").acquire()
        waiter = threads.submit(cell.lock("west/lock", timeout=4 * WAIT).acquire)
        wait_for("the waiter", lambda: twophase.count(group["west"], "locks_waiting"))
        group.kill("east")
        try:
            wait_for("the end of the lease", witness.lost.is_set, WAIT)
            first.release()
            other.lock("west/lock", timeout=WAIT).acquire().release()
            assert not waiter.done()
        finally:
            group.restart_killed()
        waiter.result(WAIT).release()


def test_a_reserved_lock_is_released_and_granted_after_the_decision(group: Group, threads: Any
                                                                    ) -> None:
    def count(what: str) -> int:
        return twophase.count(group["west"], what)

    with lockd.connect(group["west"].endpoints, timeout=WAIT) as cell, \
            lockd.connect(group["west"].endpoints, timeout=WAIT) as other:
        held = cell.lock(RESERVED).acquire()
        waiter = threads.submit(other.lock(RESERVED).acquire)
        wait_for("the waiter", lambda: count("locks_waiting"))
        with reservation(group):
            held.release()
            assert (count("locks_held"), count("locks_waiting"), count("reservations")) == (0, 1, 1)
            with pytest.raises(lockd.Unavailable, match=CAUSE):
                cell.valid(held.sequencer, timeout=PATIENCE)
        waiter.result(WAIT).release()


def test_a_release_that_an_older_cell_refuses_is_reported_and_completed(request: Any) -> None:
    with Group("east", "west") as group:
        group["west"].start(binary=PREVIOUS.with_name("lockd-before-ephemeral"))
        wait_for("the level", lambda: group["west"].master().status()["level"] == OLDER_LEVEL)
        group.form()
        twophase.open_accounts(group)
        group.ctl("group", "pin", "west", "west")
        become_user(group.root, request)
        with lockd.connect(group["west"].endpoints, timeout=4) as cell:
            held = cell.lock(RESERVED, timeout=WAIT).acquire()
            with reservation(group):
                with pytest.raises(lockd.Unavailable, match=f"not released yet.*{CAUSE}"):
                    held.release()
                cell.put("west/other", "", timeout=10)
            wait_for("the release", lambda: not cell.valid(held.sequencer, timeout=WAIT))


def test_a_cancelled_write_does_not_follow_the_release_of_its_lock(group: Group) -> None:
    async def main() -> None:
        async with lockd.aio.connect(group["west"].endpoints, timeout=WAIT) as cell:
            with reservation(group):
                async with cell.lock("west/lock"):
                    cancelled = asyncio.ensure_future(cell.put(RESERVED, "cancelled"))
                    await asyncio.sleep(0.1)
                    await cell.put("west/other", "", timeout=10)
                    cancelled.cancel()
            await asyncio.sleep(1)  # Longer than the pause between two attempts.
            assert (await cell.get(RESERVED)).text != "cancelled"

    asyncio.run(main())


def test_standbys_outwait_the_outage_of_their_cell(group: Group, threads: Any) -> None:
    def stand_by(request: Any) -> None:
        request.acquire().release()

    def stand_by_in_c() -> None:
        with native_session(cell, lease_ms=3000, grace_ms=1) as (_, session):
            lock = ffi.new("struct lockd_lock **")
            rc = lib.lockd_acquire(session, b"/ls/prod/west/lock", ffi.NULL, -1, lock)
            # On a busy machine, the whole session may expire.
            assert rc == lib.LOCKD_OK or lib.lockd_session_state(session) == lib.LOCKD_EXPIRED

    with lockd.connect(group.endpoints, lease=60, timeout=WAIT) as holder, \
            lockd.connect(group.endpoints, lease=1, grace=0.5) as cell:
        with holder.lock("west/lock"), holder.elect("west/leader", "one"):
            waiting = [threads.submit(stand_by, cell.lock("west/lock")),
                       threads.submit(stand_by, cell.elect("west/leader", "two")),
                       threads.submit(stand_by_in_c)]
            wait_for("the waiters", lambda: twophase.count(group["west"], "locks_waiting") >= 3)
            group["west"].replicas[0].pause()
            try:
                assert not concurrent.futures.wait(waiting[:2], 4).done
            finally:
                group["west"].replicas[0].resume()
        for each in waiting:
            with contextlib.suppress(lockd.LockLost):  # The lease is short for a busy machine.
                each.result(WAIT)

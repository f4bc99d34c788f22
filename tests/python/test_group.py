# SPDX-License-Identifier: Apache-2.0
"""The package in a group of two cells, while directories move."""

from __future__ import annotations

import asyncio
import itertools

import pytest
from harness.group import Group
from harness.tap import wait_for
from shells import become_admin

import lockd
import lockd.aio

WAIT = 30


def move(group: Group, name: str) -> None:
    group.ctl("group", "move", name, group.other(name).name)


def test_files_are_found_from_any_cell(group: Group) -> None:
    names = sorted(group.free_name(cell, "files") for cell in group.cells.values())
    for endpoints in (cell.endpoints for cell in group.cells.values()):
        with lockd.connect(endpoints) as cell:
            for name in names:
                cell.mkdir(f"{name}/sub")
                cell.put(f"/ls/prod/{name}/port", endpoints)
                assert cell.get(f"{name}/port").text == endpoints
                assert cell.create(f"{name}/sub/", sequential=True).startswith(f"{name}/sub/0")
            listed = [entry.name for entry in cell.list()]
            assert [name for name in listed if name.startswith(("files", "."))] == names


def test_a_transaction_has_names_in_both_cells(group: Group) -> None:
    with lockd.connect(group.endpoints) as cell:
        names = [group.free_name(each, "txn") for each in group.cells.values()]
        assert cell.txn(*(lockd.Put(f"{name}/a", "1") for name in names))
        for here, there in (names, reversed(names)):
            with cell.lock(f"{there}/lock") as held:
                assert cell.put(f"{here}/a", "2", if_lock=held).generation == 2
            with pytest.raises(lockd.LockLost):
                cell.put(f"{here}/a", "3", if_lock=held.sequencer)
            file = cell.txn(lockd.Put(f"{there}/b", "x"), lockd.Get(f"{here}/a")).results[1]
            assert file.text == "2"
            with cell.watch(file.name, since=file.revision) as watch:
                cell.put(file.name, "4")
                change = watch.next(WAIT)
                assert change is not None and change.generation == 3


def test_what_a_group_refuses(group: Group) -> None:
    with lockd.connect(group.endpoints) as cell:
        with pytest.raises(lockd.Invalid, match="top-level") as refusal:
            cell.txn(lockd.Put("acl/txn", "2"), lockd.Put("txn-other", "2"))
        assert "/ls/CELL/" not in str(refusal.value)
        with pytest.raises(lockd.Invalid, match="top-level"):
            cell.mirror("")


def test_a_lock_and_a_term_outlast_a_move(group: Group) -> None:
    with lockd.connect(group.endpoints) as cell, lockd.connect(group.endpoints) as other:
        cell.mkdir("held")
        with cell.lock("held/lock") as held, cell.elect("held/leader", "one") as term, \
                other.observe("held/leader") as observer:
            first = observer.next(WAIT)
            assert first is not None and first.value == "one"
            move(group, "held")
            held.check()
            assert held.sequencer.startswith("/ls/prod/held/lock:") and other.valid(held.sequencer)
            cell.put("held/data", "x", if_lock=held)
            with pytest.raises(lockd.NotAcquired):
                other.lock("held/lock", timeout=0).acquire()
            term.proclaim("two")
            second = observer.next(WAIT)
            assert second is not None and (second.value, second.token) == ("two", first.token)
        with other.lock("held/lock", timeout=WAIT) as later:
            assert later.token > held.token


def test_a_leader_needs_no_right_to_read(group: Group, monkeypatch: pytest.MonkeyPatch) -> None:
    with lockd.connect(group.endpoints) as user:
        become_admin(group.root, monkeypatch)
        with lockd.connect(group.endpoints) as admin:
            admin.put("blind/leader", "")
            admin.set_acl("blind/leader", read="admins")
            with user.elect("blind/leader", "one") as term:
                assert admin.get("blind/leader").text == "one"
                term.proclaim("two")
                assert admin.get("blind/leader").text == "two"
                user.put("blind/leader", "three", if_lock=term.sequencer)
                assert admin.get("blind/leader").text == "three"


def test_a_watch_and_a_mirror_follow(group: Group) -> None:
    name = group.free_name(group["west"], "watched")
    with lockd.connect(group.endpoints) as writer, lockd.connect(group.endpoints) as cell:
        writer.mkdir(name)
        since = writer.put(f"{name}/port", "before").revision
        writer.put(f"{name}/port", "0")
        with cell.watch(name, recursive=True, since=since) as watch, cell.mirror(name) as mirror:
            changes = [watch.next(WAIT)]
            for text in "12":
                move(group, name)
                changes.append(watch.next(WAIT))
                writer.put(f"{name}/port", text)
                changes.append(watch.next(WAIT))
            assert [(change.kind, change.text) for change in changes] == [
                ("written", "0"), ("gap", None), ("written", "1"), ("gap", None), ("written", "2")]
            assert changes[-1].name == f"{name}/port"
            revisions = [change.revision for change in changes]
            assert revisions == sorted(revisions)
            wait_for("the mirror", lambda: dict(mirror) == {"port": "2"})


def test_a_job_runs_once(group: Group) -> None:
    name = group.free_name(group["west"], "job")
    runs = itertools.count()
    with lockd.connect(group.endpoints) as cell:
        job = lockd.once(name, every=3600, cell=cell)(lambda: next(runs))
        assert job() == 0
        move(group, name)
        assert job() is None


def test_asyncio_follows_a_move(group: Group) -> None:
    name = group.free_name(group["west"], "aio")

    async def main() -> None:
        async with lockd.aio.connect(group.endpoints) as cell:
            await cell.mkdir(name)
            async with cell.lock(f"{name}/lock") as held, cell.watch(f"{name}/port") as watch, \
                    cell.mirror(name) as mirror:
                await asyncio.get_running_loop().run_in_executor(None, move, group, name)
                assert (await watch.next(WAIT)).kind == "gap"
                assert await cell.txn(lockd.Put(f"{name}/port", "1", if_lock=held))
                assert (await watch.next(WAIT)).text == "1"
                async for snapshot in mirror.snapshots():
                    if snapshot.get("port") == "1":
                        break
            assert name in [entry.name for entry in await cell.list()]

    asyncio.run(main())


def test_locks_in_both_cells_are_held_together(group: Group) -> None:
    names = [group.free_name(each, "all") for each in group.cells.values()]
    with lockd.connect(group.endpoints) as cell:
        with cell.lock_all([f"{name}/lock" for name in names], ephemeral=True) as held:
            cell.put(f"{names[0]}/file", "", if_lock=held)
            with pytest.raises(lockd.SelfDeadlock):
                cell.lock(f"/ls/prod/{names[1]}/lock").acquire()
        assert [cell.exists(name) for name in names] == [True, False]

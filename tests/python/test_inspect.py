# SPDX-License-Identifier: Apache-2.0
"""Claims, access lists, health, the cache, fences and the version."""

from __future__ import annotations

import asyncio
import concurrent.futures
import pathlib
from typing import Any

import pytest
from harness import protection
from harness.cell import Cell
from harness.tap import wait_for
from shells import become_admin

import lockd
import lockd.aio
from lockd import Get, If, Put, SetAcl

WAIT = 30


def test_holders_and_waiters(connect: Any, endpoints: str, top: str) -> None:
    cell, name = connect(endpoints), f"{top}/a"
    assert cell.holders(name) == cell.waiters(name) == cell.locks(top) == []
    with lockd.connect(endpoints, label="one") as one, lockd.connect(endpoints, label="two") as two:
        with concurrent.futures.ThreadPoolExecutor() as pool, one.lock(name, lock_delay=2) as held:
            pool.submit(lambda: two.lock(name, WAIT, shared=True).acquire().release())
            waiter, = wait_for("the waiter", lambda: cell.waiters(name), WAIT)
            holder, = cell.holders(name)
            assert (holder.label, holder.session, holder.token, holder.lock_delay) == (
                "one", one.session.id, held.token, 2)
            assert (waiter.label, waiter.token, waiter.shared) == ("two", 0, True)
            with one.lock(f"{top}-beside"):
                assert cell.locks(top) == [lockd.Claims(name, (holder,), (waiter,), ())]
            assert [lock.name for lock in cell.locks(f"/ls/test/{top}")] == [f"/ls/test/{name}"]


def test_claims_are_read_to_their_end(endpoints: str, top: str) -> None:
    count = 1001  # More than a page.

    async def main() -> None:
        async with lockd.aio.connect(endpoints, timeout=WAIT) as cell:
            await cell.mkdir(top)
            held = await asyncio.gather(*(cell.lock(f"{top}/{name}", shared=True).acquire()
                                          for name in [*range(count), *["all"] * count]))
            locks = await cell.locks(top)
            assert len(locks) == count + 1 and sum(len(lock.holders) for lock in locks) == len(held)
            assert len(await cell.holders(f"{top}/all")) == count

    asyncio.run(main())


def test_access_lists(connect: Any, cell: Cell, top: str, monkeypatch: pytest.MonkeyPatch) -> None:
    user = connect(cell.endpoints)
    principal = user.whoami()
    become_admin(cell, monkeypatch)
    admin = connect(cell.endpoints)
    assert admin.whoami() == protection.ADMIN != principal
    stat = admin.put(f"{top}/secret/file", "1")
    with pytest.raises(lockd.Invalid, match="add_principals"):
        admin.set_acl(top, read=top)
    admin.add_principals(top, protection.ADMIN)
    done = admin.txn(SetAcl(f"{top}/secret", read=top),
                     SetAcl(f"{top}/secret/file", read=top, if_generation=stat.acl_generation))
    assert done.results[1].acl_generation > stat.acl_generation
    assert admin.acl(f"{top}/secret") == lockd.Acl(top, admin.acl(top).write, admin.acl(top).change)
    with pytest.raises(lockd.Conflict):
        admin.set_acl(f"{top}/secret/file", read="", if_generation=stat.acl_generation)
    assert user.list(top, recursive=True) == [lockd.Entry("secret", None, True)]
    with pytest.raises(lockd.Denied):
        user.add_principals(top, principal)
    admin.add_principals(top, principal)
    assert user.get(f"{top}/secret/file").text == "1"
    admin.remove_principals(top, principal)
    with pytest.raises(lockd.Denied):
        user.get(f"{top}/secret/file")


def test_an_edit_keeps_the_rest_of_a_list(cell: Cell, top: str, monkeypatch: pytest.MonkeyPatch
                                          ) -> None:
    become_admin(cell, monkeypatch)
    with lockd.connect(cell.endpoints) as admin, concurrent.futures.ThreadPoolExecutor(4) as pool:
        admin.put(f"acl/{top}", "\ufeffann\r\n# the team\n bob # new\nLIST  ops\nann")
        admin.remove_principals(top, "ann", "missing")
        admin.add_principals(top, "bob", "list ops", "*")
        assert admin.get(f"acl/{top}").text == "# the team\n bob # new\nLIST  ops\n*\n"
        list(pool.map(lambda name: admin.add_principals(top, name), "abcdefgh"))
        assert set(admin.principals(top)) == {"bob", "list ops", "*", *"abcdefgh"}
        admin.add_principals(f"{top}-empty")
        assert admin.principals(f"{top}-empty") == []
        with pytest.raises(lockd.NotFound):
            admin.remove_principals(f"{top}-missing")
        for wrong in ("eve\n*", "two words", "", "a#b", "list a\n*", "list a/b"):
            with pytest.raises(lockd.Invalid):
                admin.add_principals(top, wrong)


def test_health(three: Cell, connect: Any) -> None:
    cell = connect(three.endpoints)
    assert wait_for("health", lambda: cell.health().verdict == "healthy", WAIT)
    master = three.master()
    master.kill()
    health = cell.health(WAIT)
    assert health and health.verdict == "weak" and "survives 0" in health.summary
    wait_for("the problem", lambda: f"\nreplica {master.number} " in str(cell.health()), WAIT)
    three.followers()[0].kill()
    wait_for("the end", lambda: cell.health(0.5).verdict == "down", WAIT)


def test_health_raises_nothing_without_a_cell(connect: Any, nowhere: str) -> None:
    health = connect(nowhere).health(0.2)
    assert not health and health.verdict == "down" and "no master" in health.summary


def test_the_cache_is_never_stale(connect: Any, endpoints: str, top: str) -> None:
    cell, other = connect(endpoints, cache=True), connect(endpoints)
    with pytest.raises(lockd.NotFound):
        cell.get(top)
    for text in "123":
        other.put(top, text)
        assert cell.get(top).text == text
        assert wait_for("a hit", lambda: cell.get(top).cached, WAIT)
    assert not other.get(top).cached and not cell.get(top, level="stale").cached


def test_levels_and_only_given(connect: Any, three: Cell, top: str) -> None:
    connect(three.endpoints).put(f"{top}/a/b", "1")
    follower = three.followers()[0]
    three.wait_caught_up(follower)
    cell = connect(follower.address(), only_given=True)
    assert cell.stat(f"{top}/a/b", level="stale").size == 1
    assert len(cell.list(top, level="stale")) == 1
    assert len(cell.list(top, level="sequential", recursive=True)) == 2


def test_a_watch_of_children(connect: Any, endpoints: str, top: str) -> None:
    cell = connect(endpoints)
    cell.put(f"{top}/deep/a", "")
    with pytest.raises(lockd.Invalid, match="revision"):
        cell.watch(top, since=-1)
    watch = cell.watch(top, children=True, old_content=True)
    cell.put(f"{top}/deep/a", "unseen")
    cell.register(f"{top}/web", "1").update("2")
    created, written = watch.next(WAIT), watch.next(WAIT)
    assert (created.kind, created.name, created.ephemeral) == ("created", f"{top}/web", True)
    assert (written.old_content, written.content) == (b"1", b"2")


def test_results_by_operation(connect: Any, endpoints: str, top: str) -> None:
    cell, before, put, after = connect(endpoints), Get(top), Put(top, "1"), Get(top)
    done = cell.txn(before, put, after)
    assert done[before] is None and done[after].text == "1" and done[Put(top, "1")].size == 1
    instance = done[put].instance
    cell.delete(top, if_instance=instance)
    cell.put(top, "2")
    with pytest.raises(lockd.Conflict):
        cell.put(top, "3", if_instance=instance)
    with pytest.raises(KeyError):
        cell.txn(put, when=If(top, instance=instance))[put]


def test_a_fence_refuses_a_former_holder(tmp_path: pathlib.Path) -> None:
    path = tmp_path / "fence"
    with lockd.Fence(path) as fence, fence.admit("/ls/a/x:exclusive:7"):
        with pytest.raises(lockd.Conflict):
            lockd.Fence(path)
        with pytest.raises(lockd.Invalid, match="nest"), fence.admit("/ls/a/y:exclusive:1"):
            pass
    with lockd.Fence(path) as fence:
        for sequencer, kind in (("/ls/a/x:exclusive:6", lockd.LockLost), ("7", lockd.Invalid)):
            with pytest.raises(kind), fence.admit(sequencer):
                pass
    path.write_text("something else\n")
    with pytest.raises(lockd.Invalid, match="damaged"):
        lockd.Fence(path)


def test_the_version_is_the_release(cell: Cell) -> None:
    assert lockd.__version__ in cell.lockctl("--version").stdout.decode().split()

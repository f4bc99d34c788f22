# SPDX-License-Identifier: Apache-2.0
"""What a mirror promises about its cell object's writes, outages and binary files."""

from __future__ import annotations

import asyncio
import json
import threading
from typing import Any, Iterator

import pytest
from harness.cell import Cell, Replica
from harness.group import Group
from harness.tap import wait_for
from shells import become_admin

import lockd
import lockd.aio
from lockd import Create, Delete, Put, SetAcl

LARGE = "x" * 5000  # An event doesn't carry it.


@pytest.fixture
def client(endpoints: str) -> Iterator[lockd.Cell]:
    with lockd.connect(endpoints, timeout=60) as client:
        yield client


def test_mirror_shows_own_writes(client: lockd.Cell) -> None:
    mirror, inner = client.mirror("own"), client.mirror("/ls/test/own/sub")
    for text in ("1", LARGE, "2") * 10:
        client.put("own/sub/a", text)
        assert mirror["sub/a"] == inner.snapshot()["a"] == text
        name = client.create("own/job-", text, sequential=True)
        assert mirror[name[len("own/"):]] == text
        client.txn(Delete(name), Put("own/b", text), Create("own/sub/c"))
        assert mirror == {"sub/a": text, "b": text, "sub/c": ""}
        with client.register("own/service", text) as registration:
            assert mirror["service"] == text
            registration.update("new")
            assert mirror["service"] == "new"
        assert "service" not in mirror
        client.delete("own", recursive=True)
        assert mirror == inner == {} and mirror.in_touch


def test_mirror_shows_own_writes_in_asyncio(endpoints: str) -> None:
    async def work() -> None:
        async with lockd.aio.connect(endpoints, timeout=60) as client:
            mirror = await client.mirror("own-aio")

            async def write(name: str) -> None:
                for text in ("1", LARGE) * 5:
                    await client.put(f"own-aio/{name}", text)
                    assert mirror[name] == text
                    await client.delete(f"own-aio/{name}")
                    assert name not in mirror

            await asyncio.gather(*map(write, "abc"))

    asyncio.run(work())


def test_mirror_shows_more_writes_than_its_queue_holds(client: lockd.Cell) -> None:
    mirror = client.mirror("burst")
    for text in ("a" * 4000, "b" * 4000):
        def write(first: int) -> None:
            client.txn(*(Put(f"burst/{first + number}", text) for number in range(100)))
            shown.append(all(mirror[str(first + number)] == text for number in range(100)))

        shown: list[bool] = []
        threads = [threading.Thread(target=write, args=(100 * n,)) for n in range(6)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert shown == [True] * 6


def test_mirror_shows_own_writes_after_a_failover(three: Cell) -> None:
    with lockd.connect(three.endpoints, timeout=60) as client:
        mirror = client.mirror("failover")
        for number in range(3):
            client.put("failover/a", str(number))
            assert mirror["a"] == str(number)
            three.transfer()


def test_mirror_shows_own_writes_in_a_group(group: Group) -> None:
    names = [group.free_name(each, "own") for each in group.cells.values()]
    with lockd.connect(group.endpoints, timeout=60) as client:
        for name in names:
            client.mkdir(name)
        mirrors = [client.mirror(name) for name in names]
        for text in map(str, range(20)):
            client.txn(*(Put(f"{name}/a", text) for name in names))
            assert [mirror["a"] for mirror in mirrors] == [text, text]
        mover = threading.Thread(target=group.ctl,
                                 args=("group", "move", names[0], group.other(names[0]).name))
        mover.start()
        while mover.is_alive():
            for text in "xy":
                client.put(f"{names[0]}/a", text)
                assert mirrors[0]["a"] == text


def test_write_succeeds_if_the_mirror_is_stuck(client: lockd.Cell, monkeypatch: Any) -> None:
    mirror = client.mirror("stuck")
    with monkeypatch.context() as patch:
        patch.setattr("lockd.files.next_change", lambda *_: None)
        patch.setattr("lockd.threads.mirror_deadline", lambda *_: lockd.core.Deadline(0.05))
        client.put("stuck/a", "1")
        assert "a" not in mirror and not mirror.in_touch
    wait_for("the mirror to catch up", lambda: mirror.in_touch)
    assert mirror["a"] == "1"


def test_mirror_says_that_it_is_out_of_touch(cell: Cell, replica: Replica) -> None:
    async def work() -> None:
        async with lockd.aio.connect(cell.endpoints, timeout=60) as other:
            mirrors = [await other.mirror("touch"), client.mirror("touch")]

            async def until(in_touch: bool) -> None:
                while any(mirror.in_touch != in_touch for mirror in mirrors):
                    await asyncio.sleep(0.01)

            assert [mirror.out_of_touch_for for mirror in mirrors] == [0, 0]
            replica.kill()
            await until(False)
            assert all(mirror.out_of_touch_for > 0 and mirror["a"] == "1" for mirror in mirrors)
            replica.start()
            await until(True)
        client.close()
        assert not any(mirror.in_touch for mirror in mirrors)

    with lockd.connect(cell.endpoints, timeout=60) as client:
        client.put("touch/a", "1")
        asyncio.run(work())


def test_binary_file_breaks_no_iteration(client: lockd.Cell) -> None:
    client.txn(Put("binary/logo", b"a\xff"), Put("binary/name", "größe"))
    mirror, wanted = client.mirror("binary"), {"logo": "a\\xff", "name": "größe"}
    for view in (mirror, mirror.snapshot(), next(mirror.snapshots())):
        assert dict(view) == dict(view.items()) == {**view} == view == wanted
        assert {name: view[name] for name in view} == json.loads(json.dumps(dict(view))) == wanted
        assert sorted(view.values()) == sorted(wanted.values()) and "größe" in view.values()
        assert {view.file(name).content for name in view} == {b"a\xff", "größe".encode()}
        assert "binary" in repr(view)


def test_mirror_follows_nodes_that_come_and_go(client: lockd.Cell, endpoints: str) -> None:
    def churn() -> None:
        with lockd.connect(endpoints, timeout=60) as other:
            while not stop.is_set():
                for name in ("churn/a/b", "churn/a", "churn"):  # A directory, then a file.
                    other.lock(name, ephemeral=True).acquire().release()

    mirror, stop = client.mirror("churn"), threading.Event()
    thread = threading.Thread(target=churn)
    thread.start()
    try:
        for _ in range(100):
            mirror._follower.files._listed = False  # As after a gap.
            mirror._follower.watch.wake()
            client.exists("churn")
            assert set(dict(mirror.items())) <= {"a", "a/b"}
    finally:
        stop.set()
        thread.join()
    client.put("churn/end", "x")
    assert mirror == {"end": "x"}


def test_views_are_live_and_iterate_over_one_snapshot(client: lockd.Cell) -> None:
    mirror = client.mirror("views")
    items, values = mirror.items(), mirror.values()
    client.txn(Put("views/a", "1"), Put("views/b", "2"))
    begun = iter(items), iter(values)
    client.delete("views/b")
    assert dict(begun[0]) == {"a": "1", "b": "2"} and sorted(begun[1]) == ["1", "2"]
    assert list(items) == [("a", "1")] and list(values) == ["1"] and "2" not in values


def test_mirror_shows_that_a_file_is_ephemeral(client: lockd.Cell) -> None:
    mirror = client.mirror("kinds")
    with client.register("kinds/service"):
        assert mirror.file("service").stat.ephemeral


@pytest.mark.parametrize("write", [lambda name: Put(name, "2"), Delete], ids=["put", "delete"])
def test_own_write_removes_a_file_that_has_become_unreadable(
        connect: Any, cell: Cell, top: str, write: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    user = connect(cell.endpoints)
    principal = user.whoami()
    become_admin(cell, monkeypatch)
    admin = connect(cell.endpoints)
    admin.add_principals(top, principal)
    admin.txn(Put(f"{top}/a", "1"), SetAcl(f"{top}/a", read=top))
    mirror = user.mirror(top)
    admin.remove_principals(top, principal)  # From now on, the mirror gets no event for the file.
    user.txn(write(f"{top}/a"))
    assert mirror.snapshot() == {} and mirror.in_touch


def test_mirror_of_a_file_is_refused(client: lockd.Cell) -> None:
    client.put("just-a-file", "x")
    with pytest.raises(lockd.Invalid, match="pass a directory"):
        client.mirror("just-a-file")

# SPDX-License-Identifier: Apache-2.0
"""Transactions, writes that depend on a lock, and the other options of writes."""

from __future__ import annotations

import copy
import dataclasses
import math
import pickle
from typing import Any, Callable, Iterator

import pytest

import lockd
import lockd.aio
from harness.cell import Cell
from harness.manual import programs
from harness.tap import wait_for
from lockd import Create, Delete, Get, If, Put
from test_files import InLoop


@pytest.fixture(params=["threads", "asyncio"])
def client(request: pytest.FixtureRequest, endpoints: str) -> Iterator[Any]:
    client = lockd.connect(endpoints) if request.param == "threads" else InLoop(endpoints)
    yield client
    client.close()


def set_quota(cell: Cell, name: str, nodes: int) -> None:
    with cell.client("root") as client:
        client.call("cell.configure", name=f"/ls/local/{name}", nodes=nodes)


def test_transaction_is_executed_whole_or_not(client: Any) -> None:
    root = f"txn/{type(client).__name__}"
    client.put(f"{root}/waiting/7", "mail")
    steps = (Delete(f"{root}/waiting/7"), Put(f"{root}/done/7", "ok"), Get(f"{root}/done/7"),
             Get(f"{root}/nowhere"), Create(f"{root}/log/", sequential=True))
    there = If(f"{root}/waiting/7", exists=True)
    done = client.txn(*steps, when=there, otherwise=Get(f"{root}/done/7"))
    assert done and done.succeeded
    deleted, written, read, missing, created = done.results
    assert deleted is missing is None
    assert written.generation == 1 and read.text == "ok" and read.name == f"{root}/done/7"
    assert created.startswith(f"{root}/log/") and client.exists(created)

    again = client.txn(*steps, when=[there], otherwise=[Get(f"{root}/done/7")])
    assert not again and [file.text for file in again.results] == ["ok"]
    with pytest.raises(lockd.NotFound, match=r"waiting/7: .*then\[1\]"):
        client.txn(Put(f"{root}/more", ""), Delete(f"{root}/waiting/7"))
    assert not client.exists(f"{root}/more")


def test_each_condition_is_tested(client: Any) -> None:
    name = f"conditions/{type(client).__name__}"
    client.put(name, "a")
    lock = client.lock(name + ".lock") if isinstance(client, lockd.Cell) else None
    for condition, holds in [
            (If(name, exists=True), True), (If(name, exists=False), False),
            (If(name, generation=1), True), (If(name, generation=2), False),
            (If(name + "s", generation=0), True), (If(name, content="a"), True),
            (If(name, content=b"b"), False), (If(name, locked=False), True),
            (If(name, locked=True), False), (If(held="/ls/local/x:exclusive:1"), False)]:
        assert bool(client.txn(Get(name), when=condition)) == holds, condition
    if lock is not None:
        with lock as held:
            assert client.txn(Get(name), when=[If(held=held), If(name + ".lock", locked=True)])


def test_write_depends_on_a_lock(endpoints: str) -> None:
    with lockd.connect(endpoints) as cell, lockd.connect(endpoints) as other:
        with cell.lock("guard/lock") as held:
            cell.put("guard/file", "1", if_lock=held)
            other.put("guard/file", "2", if_lock=held.sequencer)
            assert cell.txn(Put("guard/file", "3", if_lock=held), Get("guard/file"))
            name = cell.create("guard/once", "x", if_lock=held)
            cell.delete(name, if_lock=held)
        for call in (lambda: cell.put("guard/file", "4", if_lock=held),
                     lambda: other.put("guard/file", "4", if_lock=held.sequencer),
                     lambda: other.delete("guard/file", if_lock=held.sequencer),
                     lambda: cell.txn(Put("guard/file", "4", if_lock=held.sequencer)),
                     lambda: cell.txn(Get("guard/file"), when=If(held=held))):
            with pytest.raises(lockd.LockLost):
                call()
        assert cell.get("guard/file").text == "3"


def test_write_in_a_loop_depends_on_a_lock(endpoints: str) -> None:
    async def run() -> None:
        async with lockd.aio.connect(endpoints) as cell:
            async with cell.lock("guard/loop") as held:
                await cell.put("guard/looped", "1", if_lock=held)
            with pytest.raises(lockd.LockLost):
                await cell.put("guard/looped", "2", if_lock=held)
            assert (await cell.get("guard/looped")).text == "1"

    InLoop(endpoints).loop.run_until_complete(run())


def test_numbered_names_grow(client: Any) -> None:
    root = f"numbered/{type(client).__name__}"
    names = [client.create(f"{root}/job-", str(i), sequential=True) for i in range(3)]
    assert names == sorted(names) and len(set(names)) == 3
    assert [client.get(name).text for name in names] == ["0", "1", "2"]
    assert client.create(f"/ls/local/{root}/x") == f"/ls/local/{root}/x"
    with pytest.raises(lockd.Exists):
        client.create(f"{root}/x")


def test_file_expires_and_directory_has_content(client: Any) -> None:
    root = f"options/{type(client).__name__}"
    client.put(f"{root}/soon", "", ttl=1)
    client.put(f"{root}/later", "", ttl=60 * 24 * 3600)  # More than an int of milliseconds.
    assert client.stat(f"{root}/later").ttl == 60 * 24 * 3600
    client.put(f"{root}/later", "", ttl=math.inf)
    assert client.stat(f"{root}/later").ttl is None
    client.mkdir(f"{root}/d")
    client.put(f"{root}/d", "about", directory=True)
    assert client.get(f"{root}/d").text == "about" and client.stat(f"{root}/d").directory
    assert client.create(f"{root}/e", "new", directory=True) == f"{root}/e"
    assert client.get(f"{root}/e").text == "new"
    wait_for("the file to expire", lambda: not client.exists(f"{root}/soon"), every=0.1)


def test_quota_is_shown_and_reached(client: Any, cell: Cell) -> None:
    root = f"quota/{type(client).__name__}"
    client.mkdir(root)
    set_quota(cell, root, nodes=1)
    client.put(f"{root}/a", "abc")
    with pytest.raises(lockd.QuotaReached, match="quota of .*1 of 1 nodes.*; delete some") as error:
        client.put(f"{root}/b", "")
    assert isinstance(error.value, lockd.Unavailable)
    stat = client.stat(root)
    assert stat.quota.name.endswith(root) and stat.quota.principal == ""
    assert (stat.quota.nodes, stat.quota.bytes, stat.quota.used_nodes) == (1, None, 1)
    assert stat.owner == "tester" and client.stat(f"{root}/a").quota is None


def test_lock_does_not_wait_for_a_quota(cell: Cell) -> None:
    with lockd.connect(cell.endpoints) as client:
        client.mkdir("quota/locks")
        set_quota(cell, "quota/locks", nodes=0)
        with pytest.raises(lockd.QuotaReached):
            client.lock("quota/locks/a", timeout=3600).acquire()


def test_lock_has_places(endpoints: str) -> None:
    with lockd.connect(endpoints) as cell:
        with cell.lock("places", places=2) as one, cell.lock("places", places=2) as two:
            assert one.token != two.token
            with pytest.raises(lockd.NotAcquired):
                cell.lock("places", 0, places=2).acquire()
            with pytest.raises(lockd.Conflict, match="2 places: all .* must name this number"):
                cell.lock("places", 0, places=3).acquire()
            with pytest.raises(lockd.Conflict):
                cell.lock("places", 0).acquire()
            with cell.lock("plain"), pytest.raises(lockd.Conflict, match="without places"):
                cell.lock("plain", 0, places=2).acquire()
        for places, kind in ((0, lockd.Invalid), (10_001, lockd.Invalid), ("2", TypeError)):
            with pytest.raises(kind):
                cell.lock("places", places=places).acquire()  # type: ignore[arg-type]
        with pytest.raises(lockd.Invalid):
            cell.lock("places", places=2, shared=True).acquire()


@pytest.mark.parametrize("program", ["queue", "guarded"])
def test_program_of_the_page_works(program: str, endpoints: str, monkeypatch: pytest.MonkeyPatch,
                                   capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setenv("LOCKD_ENDPOINTS", endpoints)
    exec(programs("python")[program], {})
    assert capsys.readouterr().out == "work\n"


@pytest.mark.parametrize("call, kind, text", [
    (lambda cell: cell.txn(), ValueError, "at least one operation"),
    (lambda cell: cell.txn(*[Get("x")] * 129), ValueError, "at most 128"),
    (lambda cell: cell.txn(*[Put("x", "y" * 200_000)] * 4), ValueError, "768 KiB"),
    (lambda cell: cell.txn("x"), TypeError, "Put, Create, Delete, Get, not str"),
    (lambda cell: cell.txn(Get("x"), when=Get("x")), TypeError, "Get"),
    (lambda cell: cell.txn(Get("x"), when=If("x")), ValueError, "with none"),
    (lambda cell: cell.txn(Get("x"), when=If("x", exists=True, locked=True)), ValueError,
     "exists and locked"),
    (lambda cell: cell.txn(Get("x"), when=If("x", held="y")), ValueError, "only held"),
    (lambda cell: cell.txn(Get("x"), when=If(exists=True)), ValueError, "it has a name"),
    (lambda cell: cell.put(3000 * "d/" + "x", ""), ValueError, "at most 1024 bytes"),
    (lambda cell: cell.put("x", "", ttl=0.5), ValueError, "1 second to 10 years"),
    (lambda cell: cell.put("x", "", ttl=math.nan), ValueError, "1 second to 10 years"),
    (lambda cell: cell.put("x", "", ttl="1"), TypeError, "a number of seconds"),
    (lambda cell: cell.put("x", "", ttl=5, directory=True), ValueError, "only files have a ttl"),
    (lambda cell: cell.put("x", "", if_lock=7), TypeError, "the sequencer of one, not int"),
    (lambda cell: cell.put("x", "", if_lock="y"), ValueError, "invalid call"),
])
def test_wrong_argument_is_named(client: Any, call: Callable[[Any], Any], kind: type, text: str
                                 ) -> None:
    with pytest.raises(kind, match=text):
        call(client)


def test_result_of_a_transaction_is_a_plain_value(endpoints: str) -> None:
    class Local(Put):
        pass

    buffer = bytearray(b"2")
    with lockd.connect(endpoints) as cell, cell.lock_all("pickled/a", "pickled/b") as held:
        first, second = (Put("pickled/file", "1", if_lock=held["pickled/a"]) for _ in range(2))
        operations = (first, second, Local("pickled/c", "", if_lock=held), Get("pickled/file"))
        done = cell.txn(*operations, Put("pickled/view", memoryview(buffer)))
    buffer.clear()  # No view of it is left.
    for each in (done, pickle.loads(pickle.dumps(done)), copy.copy(done), copy.deepcopy(done),
                 dataclasses.replace(done)):
        assert each == done and hash(each) == hash(done)
        assert each[operations[2]].generation == 1 and each[operations[3]].text == "1"
    assert (done[first].generation, done[second].generation) == (1, 2)
    assert list(dataclasses.asdict(done)) == ["succeeded", "results", "revision"]


@pytest.mark.parametrize("name", ["Committed", "Create", "Delete", "Get", "If", "Put"])
def test_pickles_of_0_3_0_find_their_classes(name: str) -> None:
    assert pickle.loads(f"clockd.writes\n{name}\n.".encode()) is getattr(lockd, name)

# SPDX-License-Identifier: Apache-2.0
"""Znodes in the life of a cell: fail-overs, restarts, snapshots, backups and shortages."""

import contextlib
import itertools
import os
import pathlib
import struct
import time

from harness import zookeeper as zk
from harness.cell import FIRM, LOCKD, SANITIZED, Cell
from harness.group import Group
from harness.outcome import ok
from harness.rpc import Closed
from harness.tap import case, main, wait_for
from harness.znodes import (LARGE, connect, is_expired, populate, serving_cell, tree,
                            wait_until_gone)


def check_kinds_survive(client, root):
    """For a tree from populate(): what no stat shows."""
    assert client.ok(zk.create(f"{root}/n-", kind=zk.SEQUENTIAL)) == f"{root}/n-0000000007"
    client.ok(zk.delete(f"{root}/box/child"))
    wait_until_gone(client, f"{root}/box")


@case("a session survives the master, and setWatches delivers what it has missed")
def _():
    with serving_cell() as cell:
        master, (first, second) = cell.master(), cell.followers()
        with connect(first) as client:
            for path in ("/changed", "/same", "/deleted", "/parent"):
                client.ok(zk.create(path))
            client.ok(zk.create("/mine", kind=zk.EPHEMERAL))
            master.kill()
            assert client.rest() == b""
        with connect(second) as other:
            for request in (zk.set_data("/changed", b""), zk.delete("/deleted"), zk.create("/new"),
                            zk.create("/parent/child")):
                other.ok(request)
            assert other.ok(zk.exists("/mine")).owner == client.session.id
            with connect(first, client.session, zxid=client.zxid) as again:
                again.ok(zk.set_watches(client.zxid, ["/changed", "/same", "/deleted"], ["/new"],
                                        ["/parent", "/same"], recursive=["/parent"]))
                assert again.take_events() == [
                    (zk.CHANGED, "/changed"), (zk.DELETED, "/deleted"),
                    (zk.CREATED, "/new"), (zk.CHILDREN_CHANGED, "/parent")]
                other.ok(zk.set_data("/same", b""))
                other.ok(zk.delete("/parent/child"))
                assert again.take_events() == [(zk.CHANGED, "/same"), (zk.DELETED, "/parent/child")]
                again.ok(zk.close_session())
            assert other.call(zk.exists("/mine")).error == zk.NO_NODE


@case("when the master is killed or hands over, pipelined writes take effect without a gap")
def _():
    with serving_cell() as cell:
        for end_mastership in (cell.transfer, lambda: cell.master().kill()):
            follower = cell.followers()[0]
            with connect(follower) as client:
                root = client.ok(zk.create("/gapless-", kind=zk.SEQUENTIAL))
                client.send(*(zk.create(f"{root}/{number}") for number in range(1000)))
                answered = [client.reply()]
                end_mastership()
                try:
                    while True:
                        answered.append(client.reply())
                except Closed:
                    assert {reply.error for reply in answered} == {zk.OK}
            with connect(follower, client.session, zxid=client.zxid) as again:
                numbers = sorted(map(int, again.ok(zk.get_children(root))))
            assert numbers == list(range(len(numbers))) and len(numbers) >= len(answered)


@case("a restart of all replicas keeps nodes, sessions and counters, from the log or the tables")
def _():
    with Cell(zookeeper=True, **FIRM) as cell:
        with connect(cell.start()) as client:
            populate(client, "/kept")
            client.ok(zk.create("/kept/large/mine", kind=zk.EPHEMERAL))
            before = tree(client, "/kept")
        for stop in ("kill", "terminate", "terminate"):
            for replica in cell.replicas:
                getattr(replica, stop)()
            with connect(cell.restart_killed(), client.session, zxid=client.zxid) as again:
                assert tree(again, "/kept") == before
                assert again.ok(zk.get_ephemerals()) == ["/kept/large/mine"]
            slot = cell.master().status()["slot_applied"]
            wait_for("the tables", lambda: cell.master().status()["slot_tables"] >= slot)
        with connect(cell.master(), client.session) as again:
            check_kinds_survive(again, "/kept")
            again.ok(zk.close_session())
        with connect(cell.master()) as other:
            assert other.call(zk.exists("/kept/large/mine")).error == zk.NO_NODE
        cell.wait_settled()


@case("a new replica gets the znodes in a snapshot, and serves them as the master")
def _():
    with Cell(1, zookeeper=True, **FIRM) as cell:
        with connect(cell.start()) as client:
            populate(client, "/copied")
            client.ok(zk.create("/copied/large/mine", kind=zk.EPHEMERAL))
            before = tree(client, "/copied")
        new = cell.new_replica(2)
        ok(cell.root("member", "add", new.number, new.peer))
        cell.join(new)
        assert "fetching a snapshot" in new.log()
        cell.wait_settled()
        wait_for("the new master",
                 lambda: cell.master() is new or cell.transfer(new.number) is None, 20)
        with connect(new, client.session) as again:
            assert tree(again, "/copied") == before
            check_kinds_survive(again, "/copied")


@case("a restore keeps znodes, ends sessions, raises the zxid, and waits for old lock holders")
def _():
    with Cell(1, zookeeper=True, **FIRM) as cell:
        replica, backup, clock = cell.start(), cell.folder / "backup", cell.folder / "clock"
        with connect(replica) as client:
            populate(client, "/saved")
            client.ok(zk.create("/mine", kind=zk.EPHEMERAL))
            before = tree(client, "/saved")
            ok(cell.root("backup", backup))
            for _ in range(20):
                client.ok(zk.create("/lost-", kind=zk.SEQUENTIAL))
        replica.kill()
        replica.wipe()
        ok(replica.lockd("restore", backup))
        clock.write_bytes(bytes(16))
        replica.start(under=("env", f"LOCKD_TEST_CLOCK={clock}",
                             f"LD_PRELOAD={LOCKD.parents[1]}/tests/process/paused_clock.so"))
        cell.master()
        with zk.Connection(replica.zookeeper) as connection:
            connection.write(zk.handshake())
            assert connection.rest() == b"" and replica.status()["closed_ms"] > 0
        with open(clock, "r+b", buffering=0) as file:
            for passed_ms in itertools.count(step=200):  # A large jump would count as a pause.
                os.pwrite(file.fileno(), struct.pack("q", -passed_ms * 10**6), 0)
                if not replica.status().get("closed_ms"):
                    break
        with connect(replica, zxid=client.zxid) as new:
            assert tree(new, "/saved") == before
            assert sorted(new.ok(zk.get_children("/"))) == ["saved", "zookeeper"]
            assert new.ok(zk.create2("/new"))[1].czxid > client.zxid
            check_kinds_survive(new, "/saved")


@case("a second restore of a backup continues above the zxid of a recovery in between")
def _():
    with Cell(1, zookeeper=True, **FIRM) as cell:
        replica, backup = cell.start(), cell.folder / "backup"
        with connect(replica) as client:
            client.ok(zk.create("/saved"))
            ok(cell.root("backup", backup))
        zxids = []
        for command in (("restore", backup), ("recover", "--force"), ("restore", backup)):
            replica.terminate()
            if command[0] == "restore":
                replica.wipe()
            ok(replica.lockd(*command))
            replica.start()
            cell.master()
            zxids.append(int(zk.word(replica.zookeeper, "srvr").split("Zxid: ")[1].split()[0], 16))
        assert zxids[0] < zxids[1] < zxids[2] + 60 * 256 * 1000, zxids  # As if a minute had passed.


@case("a client whose pings wait behind replies that it hasn't read keeps its session")
def _():
    with Cell(zookeeper=True, **FIRM) as cell:
        master = cell.start()
        with connect(master) as rival, connect(cell.followers()[0], timeout_ms=4000) as slow:
            slow.ok(zk.create("/large", bytes(100000)))
            slow.ok(zk.create("/leader", kind=zk.EPHEMERAL))
            slow.send(*[zk.get_data("/large")] * 600)
            for _ in range(2 * slow.timeout_ms // 250):
                slow.send(zk.ping())
                time.sleep(0.25)
            assert rival.call(zk.exists("/leader")).error == zk.OK
            wait_for("the session to expire without pings",
                     lambda: rival.call(zk.exists("/leader")).error != zk.OK, 30, 0.25)


@case("a quota for the principal zookeeper limits znodes, also at the next master")
def _():
    with Cell(zookeeper=True, **FIRM) as cell:
        master = cell.start()
        with connect(cell.followers()[0]) as client:
            ok(cell.admin("quota", "--principal", "zookeeper", "--nodes", "5", "--bytes", "1000"))
            client.ok(zk.create("/a", LARGE[:900]))
            assert client.call(zk.create("/b", LARGE[:900])).error == zk.QUOTA_EXCEEDED
        assert b"1 of 5 nodes, 901 of 1000 bytes" in cell.admin("quota").stdout
        master.terminate()
        with connect(cell.master()) as client:
            assert client.call(zk.set_data("/a", LARGE[:1000])).error == zk.QUOTA_EXCEEDED
            client.ok(zk.delete("/a"))
            client.ok(zk.create("/b", LARGE[:900]))


@case("with little memory, znodes can be read and deleted, but don't grow")
def _():
    with Cell(1, zookeeper=True) as cell:
        replica = cell.start()
        limit_mib = replica.rss_kib() // 1024 + 48
        replica.terminate()
        replica.write_config(memory_limit_mib=limit_mib)
        with connect(cell.restart_killed()) as client:
            written = 0
            while (reply := client.call(zk.create(f"/{written}", LARGE[:250_000]))).error == zk.OK:
                written += 1
                assert written < limit_mib * 8
            assert reply.error == zk.SYSTEM_ERROR and "memory.low" in replica.log(), reply
            assert client.ok(zk.get_data("/0"))[0] == LARGE[:250_000]
            for number in range(written):
                client.ok(zk.delete(f"/{number}"))


@case("znodes that fill the memory, also as small ephemeral ones, leave room for native clients")
def _():
    with Cell(1, zookeeper=True, **FIRM) as cell:
        replica = cell.start()
        limit_mib = replica.rss_kib() // 1024 + 96
        replica.terminate()
        replica.write_config(memory_limit_mib=limit_mib)
        with connect(cell.restart_killed()) as client:
            names = (f"/{number}" for number in range(limit_mib * 100))
            for size, kind in (250_000, zk.PERSISTENT), (4096, zk.EPHEMERAL):
                errors = {zk.OK}
                while errors == {zk.OK}:
                    count = 1 if kind == zk.PERSISTENT else 32
                    client.send(*(zk.create(next(names), LARGE[:size], kind=kind)
                                  for _ in range(count)))
                    errors = {client.reply().error for _ in range(count)}
                assert zk.SYSTEM_ERROR in errors, errors
                if SANITIZED:
                    return  # The sanitizer's own memory grows in steps that skip stages.
                ok(cell.lockctl("put", f"file-{size}", "1"))
                ok(cell.lockctl("lock", f"lock-{size}", "--", "true"))


@case("threads serve these clients as the loop does, at the master and at a follower")
def _():
    def has_threads(replica):
        zk.word(replica.zookeeper, "ruok")  # Threads begin when there is work.
        tasks = pathlib.Path(f"/proc/{replica.process.pid}/task")
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # A thread has ended.
            return any(name.read_text().startswith("lockd-io") for name in tasks.glob("*/comm"))
        return False

    with Cell(zookeeper=True, io_threads=2, io_busy_percent=0, **FIRM) as cell:
        for replica in (cell.start(), cell.followers()[0]):
            wait_for("the threads", lambda replica=replica: has_threads(replica))
            with connect(replica, source="127.0.0.9") as client:
                path = client.ok(zk.create("/threads-", kind=zk.SEQUENTIAL))
                client.ok(zk.add_watch(path))
                sizes = [0, 1, 7, 8, 4097, len(LARGE)] * 20
                for size in sizes:
                    client.send(zk.set_data(path, LARGE[:size]), zk.get_data(path))
                    assert (client.reply().error, client.reply().value[0]) == (zk.OK, LARGE[:size])
                assert client.take_events() == [(zk.CHANGED, path)] * len(sizes)
                assert client.ok(zk.who_am_i()) == [("ip", "127.0.0.9")]
                assert zk.word(replica.zookeeper, "ruok") == "imok"
                client.ok(zk.close_session())
                assert client.rest() == b""


@case("an operator's end of a session closes its connection, and its lock lasts until it expires")
def _():
    with serving_cell() as cell, connect(cell.master()) as other, \
            connect(cell.followers()[0]) as hung:
        hung.ok(zk.create("/hung", kind=zk.EPHEMERAL))
        ok(cell.admin("sessions", "end", f"{hung.session.id:016x}"))
        assert hung.rest() == b"" and is_expired(cell.master(), hung.session)
        assert other.ok(zk.exists("/hung")).children == 0


@case("in a group, each cell keeps its own znodes and their sessions while directories move")
def _():
    with Group("east", "west", zookeeper=True) as group:
        east, west = (group[name].start() for name in ("east", "west"))
        with connect(east) as first, connect(west) as second:
            for client, data in ((first, b"east"), (second, b"west")):
                client.ok(zk.create("/same", data, kind=zk.EPHEMERAL))
            group.form()
            group.ctl("put", "-p", "same/file", "native")
            for name in group.cells:
                group.ctl("group", "move", "same", name)
            assert [client.ok(zk.get_data("/same"))[0] for client in (first, second)] == \
                [b"east", b"west"]
            first.ok(zk.set_data("/same", b""))
            assert group.ctl("get", "same/file") == "native"
            removal = east.cell.admin("group", "remove", "west")
            assert removal.returncode == 0, removal
            for text in (removal.stderr, west.cell.admin("health").stdout):
                assert b"the only copy of 1 znode," in text and b"znode import" in text, text


main()

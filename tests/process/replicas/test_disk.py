# SPDX-License-Identifier: Apache-2.0
"""Full, slow and failing disks: what the cell still serves, and how it recovers."""

import contextlib
import json
import mmap
import os
import pathlib
import shutil
import sqlite3
from itertools import count

from harness import znodes
from harness import zookeeper as zk
from harness.cell import FIRM, STEADY, Cell
from harness.disk import SMALL_MIB, faulty, fill, mount_small, unmount
from harness.outcome import ok
from harness.protection import ADMIN, USER
from harness.rpc import RpcError
from harness.sessions import Session
from harness.tap import Skip, case, main, note, wait_for
from harness.writers import Writers

NAME = "/ls/local/f"
LOCK = "/ls/local/lock"
STALL_MS = 3600000  # Killing the replica ends the stall.


@contextlib.contextmanager
def small_disks(mib=SMALL_MIB, **settings):
    """A cell in which each replica has its own small file system."""
    with contextlib.ExitStack() as stack, Cell(**FIRM, **settings) as cell:
        # The cell can't delete the folders while they are mounted.
        stack.callback(shutil.rmtree, cell.folder, ignore_errors=True)
        for replica in cell.replicas:
            mount_small(replica.folder, mib)
            stack.callback(unmount, replica.folder)
        cell.start()
        yield cell


def refusal(cell, method, **params):
    """Makes a request once and returns the master's error or None; CellClient would retry."""
    try:
        with cell.master().connect() as connection:
            connection.call(method, **params)
    except RpcError as error:
        return error
    return None


def wait_refused(cell):
    """Waits until writes that need space are refused, with a message that says why."""
    error = wait_for("writes that need space to be refused", lambda: refusal(
        cell, "node.put", name=NAME, content="more"))
    assert error.name == "overloaded" and "nearly full" in error.message, error


def wait_accepted(cell):
    wait_for("writes that need space to be accepted", lambda: refusal(
        cell, "node.put", name=NAME, content="more") is None)


@case("the master's disk is nearly full: writes that need space are refused, all else goes on",
      seconds=90)
def _():
    with small_disks() as cell, cell.client() as client:
        session = Session(cell.addresses, lease_ms=60000)
        for name in (NAME, LOCK):
            client.call("node.put", name=name, content="x")
        token = session.acquire(LOCK)
        master = cell.master()
        fill(master.folder, leave_mib=40)
        wait_refused(cell)
        error = refusal(cell, "node.create", name="/ls/local/new", kind="directory")
        assert error.name == "overloaded", error
        health = cell.lockctl("health")
        assert health.returncode == 1 and b"need space are refused" in health.stdout, health
        session.keep_alive()
        session.release(LOCK, token)
        session.call("lock.acquire", name=LOCK)  # The file exists.
        assert client.call("node.get", name=NAME)["content"]
        client.call("node.delete", name=NAME)
        session.close()
        assert "space.low" in master.log()
        (master.folder / "core").unlink()
        wait_accepted(cell)
        assert "space.enough" in master.log()
        assert cell.lockctl("health").returncode == 0


@case("on a nearly full disk, znodes don't grow, but can be read, deleted and used as locks",
      seconds=90)
def _():
    with small_disks(zookeeper=True) as cell, znodes.connect(cell.master()) as client:
        client.ok(zk.create("/old", b"x"))
        fill(cell.master().folder, leave_mib=40)
        wait_refused(cell)
        for request in (zk.create("/new"), zk.set_data("/old", b"more"),
                        zk.multi(zk.delete("/old"), zk.create("/new"))):
            assert client.call(request).error == zk.SYSTEM_ERROR, request
        client.ok(zk.create("/lock-", kind=zk.EPHEMERAL_SEQUENTIAL))
        assert client.ok(zk.get_data("/old"))[0] == b"x"
        client.ok(zk.set_acl("/old", [(1, "world", "anyone")]))
        client.ok(zk.delete("/old"))
        (cell.master().folder / "core").unlink()
        wait_accepted(cell)
        client.ok(zk.create("/new"))


@case("writes go on with one full follower but not with two: a majority needs space", seconds=90)
def _():
    with small_disks() as cell, cell.client() as client:
        master = cell.master()
        one, other = cell.followers()
        fill(one.folder, leave_mib=40)
        wait_for("the master to report low space", lambda: any(
            member.get("low_space") for member in master.status()["members"]))
        client.call("node.put", name=NAME, content="x")
        fill(other.folder, leave_mib=40)
        wait_refused(cell)
        assert "space.low" not in master.log()
        (one.folder / "core").unlink()
        wait_accepted(cell)


@case("a voter that is down doesn't count as having space")
def _():
    with small_disks() as cell:
        down, full = cell.followers()
        down.kill()
        fill(full.folder, leave_mib=40)
        wait_for("writes to be refused", lambda: cell.master().status()["low_space"])


@case("an audit log leaves the store's reserve alone")
def _():
    with small_disks(count=1) as cell:
        replica = cell.replicas[0]
        replica.kill()
        replica.write_config(audit={"file": str(replica.folder / "audit")})
        replica.start()
        fill(replica.folder, leave_mib=40)
        wait_for("a warning", lambda: cell.lockctl("lock", "acl", "--", "true") and
                 b"the store needs the space" in cell.lockctl("health").stdout)
        (replica.folder / "core").unlink()
        wait_for("the log to resume", lambda: "audit.resumed" in replica.log())


def pipeline(connection, session, numbers, requests):
    """Sends numbered requests at once, and returns their answers in the same order."""
    first = next(numbers)
    ack = {"ack": [first - 1]} if first > 1 else {}
    ids = [connection.request(method, session=session, request=next(numbers) if at else first,
                              **ack, **params) for at, (method, params) in enumerate(requests)]
    answers = {answer["id"]: answer for answer in (connection.answer() for _ in ids)}
    return [answers[number] for number in ids]


@case("locks fill nearly full disks neither with history, nor with log for a replica that is down",
      seconds=240)
def _():
    names = [f"/ls/local/{('n' * 240 + '/') * 4}{number}" for number in range(100)]
    with small_disks() as cell, cell.master().connect() as connection:
        for name in names:
            connection.call("node.put", name=name, content="", parents=True)
        session, numbers = connection.call("session.open", lease_ms=60000)["session"], count(1)
        cell.followers()[0].kill()
        for replica in cell.running():
            fill(replica.folder, leave_mib=36)
        wait_refused(cell)
        for _ in range(200):  # 40 MiB of each.
            connection.call("session.keepalive", session=session)
            held = pipeline(connection, session, numbers,
                            [("lock.acquire", {"name": name}) for name in names])
            pipeline(connection, session, numbers,
                     [("lock.release", {"name": name, "token": answer["result"]["token"]})
                      for name, answer in zip(names, held)])
        assert cell.master().status()["history_bytes"] <= 1024 * 1024
        for replica in cell.running():
            assert (replica.folder / "store.db").stat().st_size < 26 * 1024 * 1024


@case("on a nearly full disk, a session that leaks locks gets no more, but other sessions do")
def _():
    with small_disks() as cell, cell.master().connect() as connection:
        connection.call("node.put", name=LOCK, content="")
        leaking, other = (connection.call("session.open", lease_ms=60000)["session"] for _ in "12")
        numbers, handles = count(1), count(1)

        def acquire(session, times):
            return pipeline(connection, session, numbers, [
                ("lock.acquire", {"name": LOCK, "mode": "shared", "handle": next(handles)})
                for _ in range(times)])[-1]

        for _ in range(41):
            assert "result" in acquire(leaking, 100)
        fill(cell.master().folder, leave_mib=24)
        error = wait_for("a refusal", lambda: acquire(leaking, 1).get("error"))
        assert "many locks" in error["message"], error
        numbers = count(1)
        assert "result" in acquire(other, 1)


@case("on a nearly full disk, deleting files that lie between others ends no replica", seconds=120)
def _():
    with small_disks(mib=160, count=1) as cell, cell.master().connect() as connection:
        names = [f"/ls/local/{n}" for n in range(12000)]
        for first in range(0, len(names), 50):
            connection.call("node.txn", then=[
                {"op": "put", "name": name + suffix, "content": content}
                for name in names[first:first + 50]
                for suffix, content in (("", ""), ("-kept", "x" * 900))])
        applied = cell.master().status()["slot_applied"]
        wait_for("a checkpoint", lambda: cell.master().status()["slot_tables"] >= applied)
        fill(cell.master().folder, leave_mib=10)
        wait_refused(cell)
        for first in range(0, len(names), 100):
            connection.request("node.txn", then=[{"op": "delete", "name": name}
                                                 for name in names[first:first + 100]])
        assert all("result" in connection.answer() for _ in range(0, len(names), 100))
        applied = cell.master().status()["slot_applied"]
        wait_for("a checkpoint", lambda: cell.master().status()["slot_tables"] >= applied)


def scatter_ephemeral_files(connection):
    """Puts each on a page of its own.  Returns the parameters that close their session."""
    session, numbers = connection.call("session.open", lease_ms=60000)["session"], count(1)
    for first in range(0, 6000, 100):
        connection.call("session.keepalive", session=session)
        answers = pipeline(connection, session, numbers, [
            request for n in range(first, first + 100) for request in (
                ("node.open", {"name": f"/ls/local/{n}", "create": "file", "ephemeral": True}),
                ("node.txn", {"then": [{"op": "put", "name": f"/ls/local/{n}{suffix}",
                                        "content": "x" * 800} for suffix in "abcd"]}))])
        assert all("result" in answer for answer in answers), answers
    return {"session": session, "request": next(numbers)}


def check_small_wal(replica):
    size = (replica.folder / "store.db-wal").stat().st_size
    assert size < 12 << 20, size


@case("checkpoints fit a nearly full disk, although the store has many free pages", seconds=240)
def _():
    large = [f"{NAME}{number}" for number in range(800)]
    with small_disks(mib=440, count=1) as cell, cell.master().connect() as connection:
        replica = cell.master()
        for name in large:
            connection.call("node.put", name=name, content="x" * 250000)
        close = scatter_ephemeral_files(connection)
        for name in large:
            connection.call("node.delete", name=name)
        replica.terminate()  # This truncates the WAL.
        fill(replica.folder, leave_mib=24)
        replica.start()
        with cell.master().connect() as again:
            again.call("session.close", **close)
            wait_for_checkpoint(again)
        check_small_wal(replica)


@case("the checkpoints of a replay fit a nearly full disk", seconds=240)
def _():
    with small_disks(mib=440, count=1) as cell, cell.master().connect() as connection:
        replica, before = cell.master(), cell.folder / "before.db"
        close = scatter_ephemeral_files(connection)
        ok(cell.root("member", "add", "2", cell.new_replica(2).peer))  # The log is kept for it.
        replica.terminate()
        shutil.copy(replica.folder / "store.db", before)
        replica.start()
        with cell.master().connect() as again:
            again.call("session.close", **close)
        replica.terminate()
        # As if the replica had crashed before the first checkpoint of the session's end.
        with contextlib.closing(sqlite3.connect(replica.folder / "store.db")) as store:
            store.execute("ATTACH ? AS old", (str(before),))
            store.executescript("""
                DELETE FROM state; INSERT INTO state SELECT * FROM old.state;
                REPLACE INTO meta SELECT * FROM old.meta WHERE id = 5""")  # The applied slot.
        fill(replica.folder, leave_mib=20)
        replica.start()
        assert refusal(cell, "node.stat", name="/ls/local/5999").name == "no_node"
        check_small_wal(replica)


@case("a follower that has no room for its snapshot doesn't count as a spare voter", seconds=120)
def _():
    with small_disks(mib=300) as cell, cell.client() as client:
        lagging = cell.followers()[0]
        lagging.kill()
        for number in range(400):  # More than the log keeps.
            client.call("node.put", name=f"{NAME}{number % 80}", content="x" * 200000)
        fill(lagging.folder, leave_mib=18)
        lagging.start()
        wait_for("the snapshot to be dropped", lambda: "snapshot.dropped" in lagging.log(), 60)
        assert cell.lockctl("health").stdout.startswith(b"weak: 3 voters, survives 0")
        (lagging.folder / "core").unlink()
        wait_for("a healthy cell", lambda: cell.lockctl("health").returncode == 0, 60, 0.5)


@case("a replica exits when its disk is full; deleting the ballast lets it start again",
      seconds=120)
def _():
    with small_disks() as cell, cell.client() as client:
        follower = cell.followers()[0]
        fill(follower.folder, leave_mib=0)
        with Writers(cell, 4) as writers:
            assert follower.wait_exit() == 1
            writers.wait(50)
        writers.check()
        assert "disk is full" in follower.log(), follower.log()
        follower.start(wait=False)
        assert follower.wait_exit() == 1
        with open(follower.folder / "store.db-wal", "ab") as wal:  # As after a large checkpoint.
            wal.truncate(wal.tell() + (32 << 20))
        (follower.folder / "ballast").unlink()
        follower.start()
        cell.wait_caught_up(follower)
        (follower.folder / "core").unlink()
        client.call("node.put", name=NAME, content="x")
        cell.wait_settled()


@case("a full disk for the audit log stops no request; health warns until it has space again")
def _():
    with contextlib.ExitStack() as stack, Cell(count=1) as cell:
        stack.callback(shutil.rmtree, cell.folder, ignore_errors=True)
        folder, replica = cell.folder / "small", cell.replicas[0]
        mount_small(folder)
        stack.callback(unmount, folder)
        replica.write_config(audit={"file": str(folder / "audit")})
        cell.start()

        def health():
            return cell.lockctl("health").stdout.decode()

        assert "audit" not in health()
        fill(folder, 0)
        names = [f"/ls/test/f{number}" for number in range(41)]  # More than a block takes.
        with replica.connect() as connection:
            for name in names[:-1]:
                connection.call("node.put", name=name, content="")
            wait_for("a warning", lambda: "the audit log can't be written: No space" in health())
            assert "No space" in cell.lockctl("status").stdout.decode()
            assert "error audit.failed" in replica.log()
            connection.call("node.put", name=names[-1], content="")
        (folder / "core").unlink()
        wait_for("no warning", lambda: "audit" not in health())
        wait_for("the last line", lambda: names[-1] in (folder / "audit").read_text())
        lines = [json.loads(line) for line in (folder / "audit").read_text().splitlines()]
        assert [line["name"] for line in lines if line["principal"] == USER] == names, lines
        assert "audit.resumed" in replica.log()


@case("a replica exits at once when a sync fails, and loses nothing that it acknowledged",
      seconds=90)
def _():
    with Cell(**FIRM) as cell:
        cell.init()
        controls = {replica: cell.folder / f"disk{replica.number}" for replica in cell.replicas}
        for replica in cell.replicas:
            replica.start(wait=False, under=faulty(controls[replica]))
        cell.restrict()
        master = cell.master()
        with Writers(cell, 4) as writers:
            writers.wait(50)
            controls[master].write_text("fail")
            assert master.wait_exit() == 1
            assert "store.failed" in master.log()
            writers.wait(50)
            controls[master].unlink()
            master.start()
            cell.wait_caught_up(master)
        writers.check()
        cell.wait_settled()


@contextlib.contextmanager
def on_a_faulty_disk():
    """Runs a cell of one replica; yields a connection to it, and the file that controls its
    disk."""
    with Cell(count=1, **FIRM) as cell:
        cell.init()
        replica, control = cell.replicas[0], cell.folder / "disk"
        replica.start(under=faulty(control))
        cell.restrict()
        with replica.connect() as connection:
            yield connection, control
            control.unlink()


def read_bytes(pid):
    """Bytes that the process had the disk read."""
    lines = pathlib.Path(f"/proc/{pid}/io").read_text().splitlines()
    return int(dict(line.split(": ") for line in lines)["read_bytes"])


def need_direct_reads(path):
    """Skips the case where reads don't reach a disk, as on tmpfs."""
    before = read_bytes("self")
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_DIRECT)
    except OSError as error:
        raise Skip(f"{path}: {error}") from error
    with open(descriptor, "rb", buffering=0) as file, mmap.mmap(-1, 4096) as page:
        file.readinto(page)
    if read_bytes("self") == before:
        raise Skip("this file system reads from no disk")


@case("damage is searched on the disk itself, although the store is in the page cache")
def _():
    with Cell(count=1) as cell:
        cell.start()
        replica, client = cell.replicas[0], cell.client()
        with client:
            for number in range(8):
                client.call("node.put", name=f"{NAME}{number}", content="x" * 200000)
        replica.terminate()
        store = replica.folder / "store.db"
        need_direct_reads(store)
        replica.start()
        size = store.stat().st_size
        assert size > 1000000
        wait_for("the disk to be read", lambda: read_bytes(replica.process.pid) >= size)
        assert "store.damaged" not in replica.log()


@case("a KeepAlive is answered while a write waits for the disk, also after a large read")
def _():
    with on_a_faulty_disk() as (connection, control):
        connection.call("node.put", name=NAME, content="x" * 256 * 1024)
        session = connection.call("session.open")["session"]
        connection.call("node.get", name=NAME)
        control.write_text(f"slow {STALL_MS}")
        connection.request("node.put", name=NAME, content="small")
        number = connection.request("session.keepalive", session=session)
        assert connection.answer()["id"] == number, "the write was answered first"


@case("cell.status is answered while 100 writes wait for the disk")
def _():
    with on_a_faulty_disk() as (connection, control):
        control.write_text(f"slow {STALL_MS}")
        for _ in range(100):
            connection.request("node.put", name=NAME, content="small")
        number = connection.request("cell.status")
        assert connection.answer()["id"] == number, "the write was answered first"


@case("a master whose disk stalls hands over, and the cell goes on", seconds=90)
def _():
    with Cell(disk_stall_ms=500, **STEADY) as cell:
        cell.init()
        controls = {replica: cell.folder / f"disk{replica.number}" for replica in cell.replicas}
        for replica in cell.replicas:
            replica.start(wait=False, under=faulty(controls[replica]))
        cell.restrict()
        slow = cell.master()
        with Writers(cell, 4) as writers:
            writers.wait(50)
            controls[slow].write_text("slow 3000")
            wait_for("another master", lambda: cell.find_master() not in (None, slow), 20)
            writers.wait(50)
            controls[slow].unlink()
            cell.wait_caught_up(slow)
        writers.check()
        note(f"longest gap {writers.longest_gap() * 1000:.0f} ms")


@case("checkpoints stay small on a small disk, although no space is reserved")
def _():
    with small_disks(count=1, disk_reserve_mib=0) as cell, cell.client() as client:
        for number in range(120):
            client.call("node.put", name=f"{NAME}{number % 40}", content=f"{number:05}" * 50000)
        size = (cell.master().folder / "store.db-wal").stat().st_size
        assert size < 7 << 20, size


@contextlib.contextmanager
def one_small_disk():
    with small_disks(count=1, disk_reserve_mib=0) as cell, \
            cell.master().connect(principal=ADMIN) as connection:
        yield cell, connection


def next_piece(connection, piece):
    connection.request("cell.backup", slot=piece["slot"], at=piece["next"])
    return connection.answer()


def snapshot_of_large_files(cell, connection, leave_mib):
    """Stores 40 MB and fills the disk.  Returns the files' names and a snapshot's first piece."""
    names = [f"{NAME}{number}" for number in range(160)]
    for name in names:
        connection.call("node.put", name=name, content="x" * 250000)
    wait_for_checkpoint(connection)
    fill(cell.master().folder, leave_mib)
    return names, connection.call("cell.backup", max_level=connection.call("cell.status")["level"])


def wait_for_checkpoint(connection):
    slot = connection.call("cell.status")["slot_chosen"]
    wait_for("the checkpoint", lambda: connection.call("cell.status")["slot_tables"] >= slot)


def change_during_snapshot(method, leave_mib):
    with one_small_disk() as (cell, connection):
        names, piece = snapshot_of_large_files(cell, connection, leave_mib)
        session = connection.call("session.open", lease_ms=60000)["session"]
        for number, name in enumerate(names, 1):
            connection.call(method, name=name, session=session, request=number)
        wait_for_checkpoint(connection)
        wait_for("the warning", lambda: "snapshot.dropped" in cell.master().log())
        assert next_piece(connection, piece)["error"]["data"]["code"] == "unavailable"
        ok(cell.root("backup", cell.folder / "backup"))


@case("locks on large files end a snapshot before it fills the disk", seconds=120)
def _():
    change_during_snapshot("lock.acquire", leave_mib=24)


@case("deletions of large files end a snapshot before it fills the disk", seconds=120)
def _():
    change_during_snapshot("node.delete", leave_mib=20)


@case("a few changes don't end a snapshot, even on a nearly full disk", seconds=120)
def _():
    with one_small_disk() as (cell, connection):
        names, piece = snapshot_of_large_files(cell, connection, leave_mib=12)
        connection.call("node.delete", name=names[-1])
        wait_for_checkpoint(connection)
        assert "result" in next_piece(connection, piece)


@case("a replica without room for a snapshot keeps running, and catches up later", seconds=180)
def _():
    with Cell(**FIRM, disk_reserve_mib=0) as cell, contextlib.ExitStack() as stack:
        small = cell.replicas[2]
        mount_small(small.folder)
        stack.callback(unmount, small.folder)
        cell.start()
        small.terminate()
        with cell.client() as client:
            for number in range(360):  # More than the log keeps, for a state of 40 MB.
                client.call("node.put", name=f"{NAME}{number % 160}", content="x" * 250000)
        wait_for("a trimmed log", lambda: all(
            one.status()["log_first"] > 50 for one in cell.replicas[:2]))
        fill(small.folder, leave_mib=36)
        small.start(wait=False)
        wait_for("the warning", lambda: "snapshot.dropped" in small.log())
        (small.folder / "core").unlink()
        cell.wait_caught_up(small, 60)
        assert small.log().count("installed a snapshot") == 1


main()

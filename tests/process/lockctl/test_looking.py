# SPDX-License-Identifier: Apache-2.0
"""`lockctl history` and `lockctl locks --deadlocks`."""

import contextlib
import json
import re
import time

from harness.cell import LOCKCTL, STEADY, Cell, shared_cell
from harness.holding import ended, lockctl, wait_claims
from harness.line_proxy import Meddler
from harness.outcome import fails, ok
from harness.rpc import Connection, RpcError
from harness.sessions import Session
from harness.tap import case, main, wait_for

USAGE, CONFLICT, NO_NODE, DENIED, LOST = 64, 65, 66, 77, 79
BEGIN = "history begins with the cell, and is complete"


def history(cell, *arguments):
    return ok(cell.lockctl("history", *arguments)).splitlines()


def rows(cell, *arguments):
    return [json.loads(line) for line in
            ok(cell.lockctl("-o", "json", "history", *arguments)).splitlines()]


def revision_of_put(cell, name, content):
    return json.loads(ok(cell.lockctl("-o", "json", "put", name, content)))["revision"]


# -------------------------------------------------------------------- history


@case("history shows changes and whole holdings, oldest first, also of a deleted node")
def _():
    with Cell(1) as cell:
        cell.start()
        fails(NO_NODE, cell.lockctl("history", "f"), "no such node", "history")
        created = revision_of_put(cell, "f", "abc")
        ok(cell.lockctl("put", "other", "x"))
        with lockctl(cell, "lock", "f") as holder:
            wait_claims(cell, "f", 1, 0)
            with lockctl(cell, "lock", "f") as waiter:
                wait_claims(cell, "f", 1, 1)
                lines = history(cell, "f")
                assert lines[0] == BEGIN and len(lines) == 3, lines
                assert re.search(rf"revision {created}  created by tester, 3 bytes$",
                                 lines[1]), lines
                assert re.search(r"locked by tester, session \w{16} \(lockctl@.*\), held for "
                                 r"[\d.]+ s until now$", lines[2]), lines
                time.sleep(0.3)
                holder.terminate()
                ended(holder, 0)
                wait_claims(cell, "f", 1, 0)
                waiter.terminate()
                ended(waiter, 0)
        ok(cell.admin("acl", "set", "--read", "anyone", "f"))
        ok(cell.lockctl("put", "f", "x"))
        ok(cell.lockctl("rm", "f"))
        changes = rows(cell, "f")
        assert [row["kind"] for row in changes] == [
            "created", "granted", "granted", "acl_changed", "written", "deleted"], changes
        first, second = changes[1:3]
        assert first["released_revision"] == second["revision"] == second["token"], changes
        assert second["waited_ms"] > 200 and "waited_ms" not in first, changes
        assert first["released_ms"] - first["modified_ms"] > 200, changes
        assert [row["principal"] for row in changes] == [
            *3 * ["tester"], "admin", *2 * ["tester"]], changes
        lines = history(cell, "f")
        assert "after a wait of" in lines[3] and lines[-1].endswith("deleted by tester"), lines
        assert history(cell, "--limit", "2", "f") == lines[-2:]
        assert history(cell, "--since", "1h", "-n9", "f") == lines[1:]
        assert history(cell, "--since", "2100-01-01", "f") == []
        fails(USAGE, cell.lockctl("history", "--since", "yesterday", "f"), "2h", "UTC")
        names = [row["name"] for row in rows(cell, "-r", "/") if row["revision"] >= created]
        assert {"/ls/test/f", "/ls/test/other"} == set(names), names
        # A directory's own history lacks what is created in it.
        ok(cell.lockctl("mkdir", "d"))
        ok(cell.lockctl("put", "--dir", "d", "x"))
        ok(cell.lockctl("put", "d/f", "x"))
        assert [row["kind"] for row in rows(cell, "d")] == ["written"]


@case("history says that a session expired with the lock, and how long that closed it")
def _():
    with shared_cell(1) as cell:
        session = Session(cell.addresses, lease_ms=4000)
        session.acquire("/ls/local/lost", lock_delay_ms=1500)
        session.close_connection()
        wait_claims(cell, "lost", 0, 0)
        line = history(cell, "lost")[2]
        assert "until the session expired; then closed for 1.5 s" in line, line
        row = rows(cell, "lost")[1]
        assert (row["failed"], row["lock_delay_ms"]) == (True, 1500), row


@case("history doesn't count a wait that was given up toward a later grant")
def _():
    with shared_cell(1) as cell:
        holder, late = Session(cell.addresses), Session(cell.addresses)
        for mode in ("exclusive", "shared"):
            name = f"/ls/local/given-up-{mode}"
            token = holder.acquire(name, mode=mode)
            with contextlib.suppress(RpcError):
                late.acquire(name, wait_ms=50)
            if mode == "exclusive":
                holder.release(name, token)
            late.acquire(name, mode=mode)
            assert not any("waited_ms" in row for row in rows(cell, name)), rows(cell, name)


def write_many(cell, name, count):
    """Writes a file many times, over one connection."""
    with Connection(cell.master().client) as connection:
        for first in range(0, count, 500):
            connection.send(b"".join(
                b'{"jsonrpc":"2.0","id":%d,"method":"node.put","params":{"name":"/ls/local/%s",'
                b'"content":"%d"}}\n' % (number, name.encode(), number)
                for number in range(first, first + 500)))
            for _ in range(500):
                assert "result" in connection.answer()


@case("history has every single one of many changes, and says which are gone", seconds=120)
def _():
    with Cell(3, **STEADY) as cell:
        cell.start()
        first = revision_of_put(cell, "early", "x") + 1
        end = first + 30000
        write_many(cell, "busy", 30000)
        ok(cell.lockctl("put", "late", "x"))
        revisions = [row["revision"] for row in rows(cell, "busy")]
        assert revisions == list(range(first, end)), (len(revisions), revisions[:3])
        assert len(history(cell, "early")) == len(history(cell, "late")) == 2
        ok(cell.root("settings", "history=1MiB"))
        ok(cell.lockctl("put", "late", "y"))
        lines = history(cell, "late")
        begin = re.match(r"history begins at (20\S+Z), revision (\d+); older changes are gone$",
                         lines[0])
        assert begin and len(lines) == 3, lines
        assert history(cell, "early") == lines[:1]
        gap, *changes = rows(cell, "busy")
        assert (gap["kind"], gap["revision"]) == ("gap", int(begin[2])), gap
        assert [row["revision"] for row in changes] == list(range(gap["revision"] + 1, end))


@case("history shows only what the user may read")
def _():
    with shared_cell(1) as cell:
        ok(cell.lockctl("put", "secret", "x"))
        ok(cell.lockctl("put", "open", "x"))
        ok(cell.admin("acl", "set", "--read", "admins", "secret"))
        fails(DENIED, cell.lockctl("history", "secret"), "not allowed")
        text = ok(cell.lockctl("history", "-r", "/"))
        assert "/open" in text and "/secret  access changed" not in text, text


# ------------------------------------------------------------------ deadlocks


class Party(Session):
    """A session that can wait for locks without blocking the test."""

    def __init__(self, cell, label):
        super().__init__(cell.addresses, lease_ms=60000, label=label)
        self.cell = cell

    def wait_for_lock(self, name, **params):
        waiting = self.cell.replicas[0].status()["locks_waiting"]
        self.number += 1
        self.connection.request("lock.acquire", session=self.credential, request=self.number,
                                name=f"/ls/local/{name}", create=True, **params)
        wait_for("the wait", lambda: self.cell.replicas[0].status()["locks_waiting"] > waiting)

    def hold(self, name, **params):
        self.acquire(f"/ls/local/{name}", **params)


def deadlocks(cell):
    """The labels of the sessions in each circle."""
    done = cell.lockctl("-o", "json", "locks", "--deadlocks")
    circles = [[party["label"] for party in json.loads(line)["deadlock"]]
               for line in done.stdout.decode().splitlines()]
    assert done.returncode == (CONFLICT if circles else 0), done
    return sorted(sorted(circle) for circle in circles)


@case("locks --deadlocks names the sessions that wait for each other, and the locks")
def _():
    with Cell(1) as cell:
        cell.start()
        assert ok(cell.lockctl("locks", "--deadlocks")) == "there is no deadlock\n"
        a, b, c, d = (Party(cell, label) for label in "abcd")
        a.hold("1")
        b.hold("2")
        c.hold("3")
        a.wait_for_lock("2")
        b.wait_for_lock("3")
        d.wait_for_lock("1")
        assert deadlocks(cell) == []
        c.wait_for_lock("1")
        assert deadlocks(cell) == [["a", "b", "c"]]
        done = cell.lockctl("locks", "--deadlocks")
        text = done.stdout.decode()
        assert done.returncode == CONFLICT and "deadlock of 3 sessions" in text, done
        assert re.search(rf"session {a.id} \(a\) has been waiting since \S+ for /ls/test/2, "
                         r"which session "
                         rf"{b.id} holds", text), text
        assert "1 more session waits for these" in text, text
        fails(USAGE, cell.lockctl("locks", "--deadlocks", "1"), "all locks")
        c.close()
        assert deadlocks(cell) == []


@case("locks --deadlocks finds a session that waits for itself, and counts readers and queues")
def _():
    with Cell(1) as cell:
        cell.start()
        own = Party(cell, "own")
        own.hold("1", handle=1)
        own.wait_for_lock("1", handle=2)
        assert deadlocks(cell) == [["own"]]
        assert b"which it holds itself" in cell.lockctl("locks", "--deadlocks").stdout
        own.close()

        # Many readers: the one that is stuck is far behind the first page of the list.
        readers = [Party(cell, f"r{number}") for number in range(150)]
        for reader in readers:
            reader.hold("many", mode="shared")
        writer = Party(cell, "writer")
        writer.hold("2")
        writer.wait_for_lock("many")
        assert deadlocks(cell) == []
        readers[140].wait_for_lock("2")
        assert deadlocks(cell) == [["r140", "writer"]]
        readers[140].close()
        assert deadlocks(cell) == []

        # A reader waits behind a writer that waits for another reader.
        late = Party(cell, "late")
        late.hold("3")
        late.wait_for_lock("many", mode="shared")
        readers[7].wait_for_lock("3")
        assert deadlocks(cell) == [["late", "r7", "writer"]]


@case("locks --deadlocks reports only what is in both of its lists")
def _():
    with Cell(1) as cell:
        cell.start()
        a, b = (Party(cell, label) for label in "ab")
        a.hold("1")
        b.hold("2")
        a.wait_for_lock("2")
        with Meddler(cell.master(), b"lock.list", lambda: b.wait_for_lock("1"), count=2) as proxy:
            ok(cell.lockctl("locks", "--deadlocks", endpoints=proxy.address))
        assert deadlocks(cell) == [["a", "b"]]


@case("a lock with places blocks only while all places are taken by sessions that are stuck")
def _():
    with Cell(1) as cell:
        cell.start()
        a, b, c = (Party(cell, label) for label in "abc")
        a.hold("many", places=2)
        b.hold("many", places=2)
        c.hold("one")
        c.wait_for_lock("many", places=2)
        a.wait_for_lock("one")
        assert deadlocks(cell) == []  # b can make room.
        b.wait_for_lock("one")
        circles = deadlocks(cell)
        assert len(circles) == 1 and "c" in circles[0], circles
        text = cell.lockctl("locks", "--deadlocks").stdout.decode()
        assert "all its 2 places are taken" in text and "1 more session waits" in text, text


@case("locks --deadlocks finds scripts that take two locks in different order")
def _():
    with Cell(1) as cell:
        cell.start()
        # Both have their first lock before they ask for the second.
        gate = Party(cell, "gate")
        gate.hold("both")
        script = '"$0" lock both true; exec "$0" lock "$1" true'
        with contextlib.ExitStack() as stack:
            for first, second in (("a", "b"), ("b", "a")):
                stack.enter_context(lockctl(
                    cell, "lock", first, "env", f"LOCKD_ENDPOINTS={cell.endpoints}", "sh", "-c",
                    script, LOCKCTL, second))
            wait_claims(cell, "both", 1, 2)
            assert deadlocks(cell) == []
            gate.close()
            wait_claims(cell, "a", 1, 1)
            wait_claims(cell, "b", 1, 1)
            circle = deadlocks(cell)
            assert len(circle) == 1 and len(circle[0]) == 4, circle
            text = cell.lockctl("locks", "--deadlocks").stdout.decode()
            assert text.count("is waiting for its CMD") == 2, text


main()

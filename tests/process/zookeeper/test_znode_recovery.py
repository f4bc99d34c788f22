# SPDX-License-Identifier: Apache-2.0
"""Znodes in damaged stores and in backups, with the largest data and the longest names."""

import contextlib
import sqlite3

from harness import zookeeper as zk
from harness.cell import LOCKDUMP, Cell, run
from harness.outcome import ok
from harness.tap import case, main, wait_for

LONG = "/" + "n" * 16384
LARGE = b"megabyte" * 128_000
OF_ANN = [(zk.ALL, "digest", zk.digest("ann:secret"))]


def fill(replica):
    with zk.Client(replica.zookeeper) as client:
        client.ok(zk.create(LONG, LARGE))
        client.ok(zk.create("/parent", b"unlucky"))
        client.ok(zk.create("/parent/child", b"1", OF_ANN))
        client.ok(zk.create("/leaf", b"unlucky"))
        client.ok(zk.create("/large", b"unlucky" * 1000))


def rows_of(replica):
    with contextlib.closing(sqlite3.connect(replica.folder / "store.db")) as store:
        return store.execute("SELECT key, value FROM state ORDER BY key").fetchall()


def damage(replica, statement, *arguments):
    with contextlib.closing(sqlite3.connect(replica.folder / "store.db")) as store:
        assert store.execute(statement, arguments).rowcount > 0
        store.commit()
        store.execute("PRAGMA wal_checkpoint(TRUNCATE)")


def damage_rows(replica, text):
    damage(replica, "UPDATE state SET sum = sum + 1 WHERE instr(value, ?) > 0", text)


def lockd(replica, *words):
    done = replica.lockd(*words)
    assert done.returncode == 0, done
    return (done.stdout + done.stderr).decode()


def dump(replica):
    done = run(LOCKDUMP, "--log", "--nodes", replica.folder)
    assert done.returncode == 0, done.stderr
    return done.stdout.decode()


@case("recover --salvage: names the lost znodes, and keeps the others")
def _():
    with Cell(count=1, zookeeper=True) as cell:
        replica = cell.start()
        fill(replica)
        assert replica.terminate() == 0
        damage_rows(replica, b"unlucky")
        damage(replica, "DELETE FROM log")
        text = lockd(replica, "recover", "--salvage", "--force")
        for line in ("Lost: the znode /leaf\n", "Lost: the data of the znode /large; it is null",
                     "Lost: the znode /parent; a new one has its readable children"):
            assert line in text, text
        assert "without a known name" not in text, text
        rows = [value for _, value in rows_of(replica)]
        assert sum(value.count(b"megabyte") for value in rows) == LARGE.count(b"megabyte")
        parts = (LONG[1:].encode(), b"\6parent", b"\5child", b"\4leaf", b"unlucky")
        assert [sum(part in value for value in rows) for part in parts] == [1, 1, 1, 0, 0]
        replica.start()
        wait_for("a serving master", lambda: (replica.status() or {}).get("serving"), 20)


@case("a replica with damaged znodes fetches them from the others")
def _():
    with Cell(zookeeper=True) as cell:
        fill(cell.start())
        cell.wait_settled()
        replica = cell.followers()[0]
        assert replica.terminate() == 0
        damage_rows(replica, b"megabyte")
        replica.start(wait=False)
        wait_for("store.mended in the log", lambda: "store.mended" in replica.log(), 20)
        replica.wait_ready()
        cell.wait_settled(40)
        assert replica.terminate() == 0
        assert sum(value.count(b"megabyte") for _, value in rows_of(replica)) == 128_000


@case("a backup restores all znodes, and lockdump shows them without data and hashes")
def _():
    def of_znodes(rows):
        return [value for _, value in rows if b"megabyte" in value or b"n" * 16384 in value]

    with Cell(count=1, zookeeper=True) as cell:
        replica = cell.start()
        fill(replica)
        backup = cell.folder / "backup"
        ok(cell.admin("backup", backup))
        assert replica.terminate() == 0
        before, text = of_znodes(rows_of(replica)), dump(replica)
        assert '"child"' in text and "megabyte" not in text and OF_ANN[0][2] not in text, text
        replica.wipe()
        lockd(replica, "restore", backup)
        assert len(before) == 5 and of_znodes(rows_of(replica)) == before


main()

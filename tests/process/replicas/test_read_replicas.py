# SPDX-License-Identifier: Apache-2.0
"""Read replicas: members that answer weak reads, and never count toward a majority."""

from __future__ import annotations

import json
import urllib.request
from typing import Any

from harness.cell import PREVIOUS, STEADY, Cell, Replica
from harness.rpc import RpcError
from harness.sessions import Session
from harness.tap import case, main, wait_for


def ctl(cell: Cell, *words: object, status: int = 0) -> str:
    done = cell.root(*words)
    assert done.returncode == status, done
    return str((done.stdout + done.stderr).decode())


def member(cell: Cell, number: int) -> Any:
    return next(m for m in cell.master().status()["members"] if m["id"] == number)


def add_read_replica(cell: Cell, number: int) -> Replica:
    wait_for("level 11", lambda: cell.master().status()["level"] >= 11)
    replica = cell.new_replica(number)
    assert "is a read replica" in ctl(cell, "member", "add", "--read-replica", number, replica.peer)
    return cell.join(replica)


def weak_read(replica: Replica, name: str, **options: object) -> Any:
    """The result, or None if the replica refuses."""
    with replica.connect() as connection:
        try:
            return connection.call("node.get", name=f"/ls/local/{name}", level="stale", **options)
        except RpcError:
            return None


def wait_content(replica: Replica, name: str, content: str) -> None:
    wait_for(f"{content} at {replica}",
             lambda: (weak_read(replica, name, max_age_ms=5000) or {}).get("content") == content)


def get(replica: Replica, path: str) -> str:
    with urllib.request.urlopen(f"http://{replica.http}{path}", timeout=20) as answer:
        return str(answer.read().decode())


def health(cell: Cell) -> Any:
    return json.loads(cell.lockctl("-o", "json", "health").stdout)


@case("read replicas answer weak reads, are shown as such, and change no majority", seconds=90)
def _() -> None:
    with Cell(**STEADY) as cell:
        cell.start()
        voters = list(cell.replicas)
        readers = [add_read_replica(cell, number) for number in (4, 5)]
        assert cell.lockctl("put", "motd", "one").returncode == 0
        for reader in readers:
            wait_content(reader, "motd", "one")
        assert member(cell, 4)["read_replica"] and member(cell, 4)["learner"]
        good = {"health": "healthy", "voters": 3, "survives": 1, "allowed": 1, "read_replicas": 2,
                "problems": []}
        wait_for("a healthy cell", lambda: health(cell) == good)
        assert ctl(cell, "member", "list").count(" reader ") == 2
        assert cell.lockctl("status").stdout.count(b" reader ") == 2
        assert get(readers[0], "/readyz") == "ok\n"
        for line in ("lockd_read_replica 1", "lockd_read_replicas 2", "lockd_learners 0",
                     "lockd_voters 3", "lockd_failures_survivable_max 1"):
            assert f"\n{line}\n" in get(readers[0], "/metrics"), line
        assert "promote it first" in ctl(cell, "transfer", 4, status=65)
        assert "member promote 4" in ctl(cell, "member", "add", 4, readers[0].peer, status=65)

        # Two of five members are enough if both vote.
        for reader in readers:
            reader.kill()
        wait_for("the findings", lambda: len(health(cell)["problems"]) == 2)
        assert health(cell)["health"] == "healthy"
        assert "stays a read replica" in ctl(cell, "member", "promote", 4, status=65)
        cell.master().kill()
        assert cell.lockctl("put", "motd", "two").returncode == 0
        for reader in readers:
            reader.start()
            wait_content(reader, "motd", "two")

        # Three of five aren't, if only one votes.
        last = cell.master()
        next(r for r in voters if r.process is not None and r is not last).kill()
        wait_for("the master to step down", lambda: not last.status()["serving"])
        wait_for("an old state", lambda: weak_read(readers[0], "motd", max_age_ms=1000) is None)
        assert weak_read(readers[0], "motd")["content"] == "two"
        assert cell.find_master() is None


@case("a read replica is replaced by another, which votes once it is promoted", seconds=90)
def _() -> None:
    with Cell(2, plain=True, **STEADY) as cell:
        cell.start()
        lost = add_read_replica(cell, 3)
        lost.kill()
        cell.replicas.remove(lost)
        new = cell.new_replica(4)
        ctl(cell, "member", "replace", "--read-replica", 1, 4, new.peer, status=65)
        for _attempt in range(2):
            assert "is a read replica" in ctl(cell, "member", "replace", 3, 4, new.peer)
        cell.join(new)
        assert member(cell, 4)["read_replica"]
        assert "no member has this id" in ctl(cell, "member", "promote", 3, status=65)
        ctl(cell, "member", "promote", "--read-replica", 4, status=64)
        ctl(cell, "member", "promote", 4)
        wait_for("its vote", lambda: not member(cell, 4).get("learner"))
        assert "already a voter" in ctl(cell, "member", "promote", 4)
        cell.replicas[0].kill()
        assert cell.lockctl("put", "motd", "promoted").returncode == 0


@case("a cell with an older build refuses a read replica")
def _() -> None:
    with Cell(1, plain=True) as cell:
        master = cell.start(binary=PREVIOUS.with_name("lockd-before-ephemeral"))
        address = cell.new_replica(2).peer
        assert "format level 11" in ctl(cell, "member", "add", "--read-replica", 2, address,
                                        status=65)
        with master.connect() as connection:
            try:
                connection.call("member.add", replica=2, address=address, read_replica=True)
                raise AssertionError("the replica was added")
            except RpcError as error:
                assert error.name == "not_possible" and "upgrade" in error.message, error
        assert len(master.status()["members"]) == 1


@case("recover makes a cell of a read replica that lags, and no number goes back", seconds=90)
def _() -> None:
    with Cell(1) as cell:
        master = cell.start()
        reader = add_read_replica(cell, 2)
        assert cell.lockctl("put", "motd", "copied").returncode == 0
        wait_content(reader, "motd", "copied")
        assert reader.terminate() == 0
        assert cell.lockctl("put", "motd", "lost").returncode == 0
        Session([master.client], lease_ms=60000).acquire("/ls/local/job")
        before = master.status()  # Its revision is at least every token.
        master.kill()
        cell.replicas.remove(master)
        reader.write_config()
        done = reader.lockd("recover", "--force")
        assert done.returncode == 0, done
        reader.start()
        after = cell.master().status()
        assert [m.get("learner") or m.get("read_replica") for m in after["members"]] == [None]
        assert after["cell_id"] != before["cell_id"]
        assert after["revision"] > before["revision"] and after["epoch"] > before["epoch"]
        assert after["closed_ms"] > 30000  # The copy lacks the lock, whose holder may still run.
        assert cell.lockctl("get", "motd").stdout == b"copied"
        assert cell.lockctl("put", "motd", "again").returncode == 0


main()

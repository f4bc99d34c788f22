# SPDX-License-Identifier: Apache-2.0
"""The next steps that lockctl member names lead to the members that the operator wanted."""

import json

from harness.advice import command, obey, told
from harness.cell import FIRM, PREVIOUS, STEADY, Cell
from harness.outcome import fails, ok
from harness.tap import case, main, wait_for

CONFLICT = 65


def member(cell, *arguments, **options):
    return cell.admin("member", *arguments, **options)


def kinds(cell):
    rows = map(json.loads, ok(cell.admin("-o", "json", "member", "list")).splitlines())
    return {row["id"]: "reader" if row.get("read_replica") else
            "learner" if row["learner"] else "voter" for row in rows}


def wait_kinds(cell, wanted):
    wait_for(str(wanted), lambda: kinds(cell) == wanted, 30)


def start_as_told(cell, said, replica):
    cell.replicas.append(replica)
    replica.write_config()
    ok(obey(command(said, "lockd init", FILE=replica.config_path), cell))
    replica.start()


def lose(cell, replica):
    replica.kill()
    cell.replicas.remove(replica)


@case("a voter isn't removed if another one has only just gone silent")
def _():
    with Cell(master_lease_ms=3000) as cell:
        master = cell.start()
        silent, other = cell.followers()
        silent.pause()
        fails(CONFLICT, member(cell, "remove", other.number, endpoints=master.client), "too few")
        ok(master.lockctl("put", "f", "still served"))


def grow_without_a_voter(cell):
    """Returns the two other founders, and the voter that has missed the replicas 4 and 5."""
    cell.start()
    cell.wait_settled()
    *old, absent = cell.replicas
    lose(cell, absent)
    cell.master()
    for number in 4, 5:
        new = cell.new_replica(number)
        ok(member(cell, "add", number, new.peer))
        cell.join(new)
        wait_for("its vote", lambda: kinds(cell)[number] == "voter", 30)
    cell.wait_settled()
    return old, absent


@case("a voter that was down while all the others were replaced catches up by itself", seconds=120)
def _():
    with Cell(**STEADY) as cell:
        old, absent = grow_without_a_voter(cell)
        for replica in old:
            ok(member(cell, "remove", replica.number))
            lose(cell, replica)
        cell.replicas.append(absent)
        absent.start()
        wait_for("its return", lambda: cell.admin("health").returncode == 0, 60)


@case("a voter that has missed two new members forms a majority with them", seconds=120)
def _():
    with Cell(**STEADY) as cell:
        old, absent = grow_without_a_voter(cell)
        for replica in old:
            lose(cell, replica)
        cell.replicas.append(absent)
        absent.start()
        wait_for("a write", lambda: cell.lockctl("put", "f", "served").returncode == 0, 60)


@case("two voters that have missed all the others form a majority with one of them", seconds=180)
def _():
    with Cell(5, **STEADY) as cell:
        cell.start()
        cell.wait_settled()
        absent, old = cell.replicas[:2], cell.replicas[2:]
        for replica in absent:
            lose(cell, replica)
        cell.master()
        for number, replica in enumerate(old, 6):
            new = cell.new_replica(number)
            ok(member(cell, "add", number, new.peer))
            cell.join(new)
            wait_for("its vote", lambda: kinds(cell)[number] == "voter", 30)
            ok(member(cell, "remove", replica.number))
            lose(cell, replica)
        ok(cell.lockctl("put", "f", "kept"))
        cell.wait_settled()
        *others, last = cell.replicas
        last.terminate()
        for replica in others:
            lose(cell, replica)
        cell.replicas += absent
        for replica in cell.replicas:
            replica.start()
        wait_for("the file", lambda: cell.lockctl("get", "f").stdout == b"kept", 60)


@case("a voter joins, and is replaced when its store is lost")
def _():
    with Cell(**FIRM) as cell:
        cell.start()
        ok(cell.transfer(1))
        lost, new, newer = cell.replicas[2], cell.new_replica(4), cell.new_replica(6)
        lose(cell, lost)
        said = told(member(cell, "add", 3, lost.peer), "is already a voter, but the master has no")
        fails(CONFLICT, member(cell, "replace", "--read-replica", 3, 4, new.peer))
        told(member(cell, "replace", "--read-replica", 3, 4, new.peer), "leave out --read-replica")
        said = told(obey(command(said, "lockctl member", NEW=4, HOST_PORT=new.peer), cell),
                    "If it isn't running yet, run lockd-install")
        start_as_told(cell, said, new)
        wait_kinds(cell, {1: "voter", 2: "voter", 4: "voter"})

        lose(cell, new)
        said = told(member(cell, "add", 5, new.peer), "has the same address; if it is gone")
        ok(obey(command(said, "lockctl member remove"), cell))
        assert kinds(cell) == {1: "voter", 2: "voter", 5: "learner"}

        said = told(member(cell, "replace", 2, 5, newer.peer), "at a different address, so nothing")
        assert new.peer in ok(obey(command(said, "lockctl member"), cell))
        said = told(member(cell, "replace", 3, 6, newer.peer), "it was already removed, or never")
        assert newer.peer in ok(obey(command(said, "lockctl member"), cell))
        ok(member(cell, "remove", 5))
        said = told(member(cell, "add", 4, new.peer), "; see: lockctl member list")
        assert "take a higher one" in said
        for number in range(7, 12):
            ok(member(cell, "add", "--read-replica", number, f"{cell.host}:{number}"))
        told(member(cell, "add", 12, new.peer), "at most 8 members; remove one first")
        ok(member(cell, "remove", 6))
        ok(member(cell, "add", 12, new.peer))
        done = member(cell, "replace", 7, 8, f"{cell.host}:8")
        assert b"shrinks from 8 to 7 members" in done.stderr and 7 not in kinds(cell), done


@case("a member changes its kind as the messages say")
def _():
    with Cell(**FIRM) as cell:
        cell.start()
        ok(cell.transfer(1))
        voter, reader, newer = cell.replicas[2], cell.new_replica(4), cell.new_replica(5)
        said = told(member(cell, "add", "--read-replica", 3, voter.peer),
                    "can't become a read replica")
        lose(cell, voter)
        ok(obey(command(said, "lockctl member remove"), cell))
        ok(member(cell, "add", "--read-replica", 4, reader.peer))

        told(member(cell, "replace", 4, 5, newer.peer), "if you have to repeat this command")
        ok(member(cell, "replace", "--read-replica", 4, 5, newer.peer))
        assert kinds(cell)[5] == "reader"
        promote = command(told(member(cell, "add", 5, newer.peer), "to give it a vote"),
                          "lockctl member promote")
        told(obey(promote, cell), "so it stays a read replica.  Start it first")
        cell.join(newer)
        assert "promote it first" in fails(CONFLICT, cell.admin("transfer", 5))
        said = told(obey(promote, cell), "becomes a voter as soon as it has caught up")
        wait_for("its vote", lambda: b"healthy: 3 voters" in obey(
            command(said, "lockctl health"), cell).stdout, 30)
        ok(cell.transfer(5))


@case("a command that went to the wrong place, or lost its answer, succeeds as the message says")
def _():
    with Cell(count=2, **FIRM) as cell, Cell(count=1, name="other") as other:
        master, follower = cell.start(), cell.followers()[0]
        other.start()
        add = ("member", "add", "--read-replica", 3, f"{cell.host}:3")
        told(cell.admin(*add, endpoints=f"{cell.endpoints},{other.endpoints}"),
             "give endpoints of one cell")
        told(cell.lockctl(*add, endpoints=follower.local), "use the local socket on its machine")
        ok(master.lockctl(*add))

        follower.pause()  # The change can't be chosen, so no answer comes.
        said = told(master.lockctl("--timeout", "1s", "member", "remove", 3),
                    "the outcome is unknown: no answer came")
        follower.resume()
        wait_for("the outcome", lambda: b" reader " not in obey(
            command(said, "lockctl status"), cell).stdout)


@case("read replicas can be added once all replicas are upgraded")
def _():
    with Cell(count=1) as cell:
        old = PREVIOUS.with_name("lockd-before-twophase")
        replica = cell.start(binary=old)
        add = ("member", "add", "--read-replica", 2, f"{cell.host}:2")
        told(replica.lockctl(*add), "some replicas run an older build; upgrade them first")
        replica.terminate()
        replica.start()
        wait_for("the new level", lambda: replica.lockctl(*add).returncode == 0)


main()

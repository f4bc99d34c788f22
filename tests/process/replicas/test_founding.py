# SPDX-License-Identifier: Apache-2.0
"""The founding of a cell, which needs all its replicas.  A replica that has lost its
store, or that belongs to another cell, never counts towards a majority."""

import time

from harness.cell import Cell, elapsed
from harness.tap import case, main, note, wait_for


def start_all(replicas):
    for replica in replicas:
        replica.start(wait=False)


def assert_no_master(cell, seconds):
    """Checks that no master serves for `seconds`; an election would take less."""
    start = time.monotonic()
    while elapsed(start) < seconds:
        assert cell.find_master() is None, "a master serves"
        time.sleep(0.1)


def put(client, content):
    """The master may change meanwhile, and this write can be repeated like a read."""
    client.read("node.put", name="/ls/local/x", content=content)


def log_has(replica, *words):
    """A condition for wait_for(): one line of the log contains all the words."""
    return lambda: any(all(word in line for word in words) for line in replica.log().splitlines())


@case("a cell forms when all its founders run; that one of them restarts doesn't prevent it")
def _():
    with Cell() as cell:
        cell.init()
        first, second, third = cell.replicas
        start_all((first, second))
        for replica in (first, second):
            replica.wait_ready()
        assert_no_master(cell, 2.0)
        for replica in (first, second):
            assert replica.status()["role"] == "forming", replica
        health = cell.lockctl("health")
        assert health.returncode == 2 and b"once all its replicas run" in health.stdout, health
        for replica in (first, second):
            wait_for("the log to name the missing replica",
                     log_has(replica, "forming: replica 3", "initialise all members again"), 15)
        first.kill()
        third.start()
        assert_no_master(cell, 1.0)
        first.start(wait=False)
        cell.master()
        cell.wait_settled()


@case("a founder with a different list of members is refused, and the cell does not form")
def _():
    with Cell() as cell:
        first, second, third = cell.replicas
        third.write_config(peers={"1": first.peer, "3": third.peer, "4": second.peer})
        cell.init()
        start_all(cell.replicas)
        wait_for("the refusal in a log", lambda: any(
            log_has(replica, "3")() and "members" in replica.log() for replica in (first, second)))
        assert_no_master(cell, 1.0)
        for replica in (first, second):
            lines = [line for line in replica.log().splitlines() if "members" in line]
            note("\n".join(lines[:3]))


@case("a founder with different settings is refused, and the cell does not form")
def _():
    with Cell() as cell:
        cell.replicas[2].write_config(lease_reads=True)
        cell.init()
        start_all(cell.replicas)
        wait_for("the refusal in a log",
                 lambda: any("settings" in replica.log() for replica in cell.replicas))
        assert_no_master(cell, 1.0)


@case("if a store is lost during the founding, it stops and the log says why")
def _():
    with Cell() as cell:
        cell.init()
        start_all(cell.replicas[:2])
        first, second, third = cell.replicas

        # Replicas 1 and 2 pin each other's identity; then 2 loses its store.
        wait_for("replica 1 to pin an identity", log_has(first, "pinned"), 10)
        second.kill()
        second.wipe()
        second.init()
        second.start(wait=False)
        third.start(wait=False)
        wait_for("the refusal in the log", log_has(first, "refused replica 2: it shows identity"))
        assert_no_master(cell, 1.0)


@case("if a store is lost after the founding, a new one in its place never votes")
def _():
    with Cell() as cell:
        cell.start()
        cell.wait_settled()
        lost = cell.followers()[0]
        lost.kill()
        lost.wipe()

        # Without init it does not even start.
        lost.start(wait=False)
        assert lost.wait_exit() != 0
        assert "init" in lost.log()

        # After init it has a new identity under its old number, which the others refuse.
        lost.init()
        lost.start(wait=False)
        refusal = f"refused replica {lost.number}: it shows identity"
        wait_for("the refusal in a log", lambda: any(
            log_has(replica, refusal)() for replica in cell.replicas))
        with cell.client() as client:
            put(client, "1")
            assert client.read("node.get", name="/ls/local/x")["content"] == "1"

            # One member and the new store are no majority.
            other = [replica for replica in cell.followers() if replica is not lost][0]
            other.kill()
            wait_for("the master to step down", lambda: cell.find_master() is None, 10)
            assert_no_master(cell, 1.5)
            other.start(wait=False)
            cell.master(among=[replica for replica in cell.replicas if replica is not lost])
            assert client.read("node.get", name="/ls/local/x")["content"] == "1"


@case("if all stores are lost, new ones form a new cell; a replica with an old store never votes")
def _():
    with Cell() as cell:
        old = cell.start().status()["cell_id"]
        with cell.client() as client:
            put(client, "old")
        cell.wait_settled()
        for replica in cell.replicas:
            replica.kill()
            replica.folder.rename(cell.folder / f"old-{replica.number}")
        master = cell.start()
        new = master.status()["cell_id"]
        assert new != old
        cell.wait_settled()

        # The store belongs to a member's number and address, but to another cell.
        victim = cell.followers()[0]
        victim.kill()
        victim.write_config(data_dir=str(cell.folder / f"old-{victim.number}"))
        victim.start(wait=False)
        # Killed so soon, it may not have stored that its cell was formed, and name none.
        assert wait_for("the replica's status", victim.status)["cell_id"] != new
        with cell.client() as client:
            put(client, "1")

            # One member and the replica of the old cell are no majority.
            [member] = [replica for replica in cell.followers() if replica is not victim]
            member.kill()
            wait_for("the master to step down", lambda: cell.find_master() is None, 10)
            assert_no_master(cell, 1.5)
            member.start(wait=False)
            cell.master(among=[replica for replica in cell.replicas if replica is not victim])
            assert client.read("node.get", name="/ls/local/x")["content"] == "1"


main()

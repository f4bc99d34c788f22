# SPDX-License-Identifier: Apache-2.0
"""Old copies: a replica whose disk was rolled back is ended by the others, even if all of them have
restarted since."""

import contextlib
import sqlite3
import tempfile

from harness.cell import FIRM, Cell
from harness.tap import case, main, wait_for

NAME = "/ls/local/f"
META_PEERS = 7  # The row of a store with what the other replicas have reported.


def read_disk(replica):
    """The store's files at one moment, as a snapshot of the disk has them."""
    replica.pause()
    files = {path: path.read_bytes() for path in replica.folder.glob("store.*")}
    replica.resume()
    return files


def stored_reports(replica):
    with tempfile.TemporaryDirectory() as folder:
        for path, content in read_disk(replica).items():
            with open(f"{folder}/{path.name}", "wb") as copy:
                copy.write(content)
        with contextlib.closing(sqlite3.connect(f"{folder}/store.db")) as store:
            return store.execute("SELECT value FROM meta WHERE id = ?", [META_PEERS]).fetchall()


def roll_back(files):
    """Replaces the contents only.  The store remains the same file, so it can't tell."""
    for path, content in files.items():
        with open(path, "r+b") as file:
            file.truncate()
            file.write(content)


def write(cell, content):
    with cell.client() as client:
        client.call("node.put", name=NAME, content=content)


def check_ended(cell, replica):
    """The replica on the old copy must end, and the others must have lost nothing."""
    for other in cell.replicas:
        other.start(wait=False)
    wait_for(f"the end of {replica}", lambda: replica.process.poll() is not None, 20)
    assert replica.wait_exit() != 0
    assert "its store is an old copy" in replica.log()
    others = [other for other in cell.replicas if other is not replica]
    cell.master(among=others)
    with cell.client() as client:
        assert client.call("node.get", name=NAME)["content"] == "new"
    write(cell, "newer")
    for other in others:
        assert "replica.ended" not in other.log()


@case("a follower's disk is rolled back after all replicas were stopped")
def _():
    with Cell(**FIRM) as cell:
        cell.start()
        write(cell, "old")
        cell.wait_settled()
        replica = cell.followers()[0]
        files = read_disk(replica)
        write(cell, "new")
        cell.wait_settled()
        for other in cell.replicas:
            assert other.terminate() == 0
        roll_back(files)
        check_ended(cell, replica)


@case("the master's disk is rolled back after all replicas were killed")
def _():
    with Cell(**FIRM) as cell:
        replica = cell.start()
        write(cell, "old")
        cell.wait_settled()
        files = read_disk(replica)
        write(cell, "new")
        cell.wait_settled()
        for follower in cell.followers():
            before = stored_reports(follower)
            write(cell, "new")
            wait_for(f"{follower} to store what the master has reported",
                     lambda: stored_reports(follower) != before, 20, every=0.2)
        assert cell.master() is replica
        for other in cell.replicas:
            other.kill()
        roll_back(files)
        check_ended(cell, replica)


main()

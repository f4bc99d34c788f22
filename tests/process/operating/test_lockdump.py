# SPDX-License-Identifier: Apache-2.0
"""lockdump prints and copies the store of a stopped replica, and never changes it."""

import re
import sqlite3

from harness.cell import LOCKDUMP, Cell, run
from harness.tap import case, main


def store_bytes(replica):
    return {path.name: path.read_bytes() for path in replica.folder.iterdir() if path.is_file()}


def stopped_cell(cell):
    """Starts a cell, writes two files, kills replica 1 and ends the others with SIGTERM."""
    cell.start()
    with cell.client() as client:
        client.call("node.create", name="/ls/local/conf", kind="directory")
        client.call("node.put", name="/ls/local/conf/motd", content="hello, lockdump")
        client.call("node.put", name="/ls/local/gone", content="1")
        client.call("node.delete", name="/ls/local/gone")
    cell.wait_settled()
    killed, *terminated = cell.replicas
    killed.kill()
    for replica in terminated:
        replica.terminate()


@case("lockdump prints and copies a store without changing it, and overwrites no file")
def _():
    with Cell() as cell:
        stopped_cell(cell)
        for replica in cell.replicas[:2]:
            before = store_bytes(replica)
            done = run(LOCKDUMP, replica.folder)
            assert done.returncode == 0, done.stderr.decode()
            output = done.stdout.decode()
            for word in ("test", "conf/motd", "gone", *(r.peer for r in cell.replicas)):
                assert word in output, f"{word} is missing in:\n{output[:3000]}"
            changes = [r'delete "gone" principal "tester"']
            if replica is not cell.replicas[0]:  # The killed one hasn't written its tables yet.
                changes.append(r'revision \d+ wall \d+ deleted \d+ "gone" principal "tester"')
            for change in changes:
                assert re.search(change, output), f"{change} doesn't match in:\n{output[:3000]}"

            out = cell.folder / f"copy{replica.number}.db"
            done = run(LOCKDUMP, "--copy", replica.folder, out)
            assert done.returncode == 0, done.stderr.decode()
            with sqlite3.connect(out) as database:
                tables = [row[0] for row in database.execute(
                    "SELECT name FROM sqlite_master WHERE type IN ('table', 'view')")]
                rows = {name: database.execute(f'SELECT * FROM "{name}"').fetchall()
                        for name in tables}
            assert any("motd" in str(row) for row in sum(rows.values(), [])), tables
            copied = out.read_bytes()
            done = run(LOCKDUMP, "--copy", replica.folder, out)
            assert done.returncode != 0 and str(out).encode() in done.stderr, done
            assert out.read_bytes() == copied
            assert store_bytes(replica) == before, "lockdump changed the store"
        cell.restart_killed()
        with cell.client() as client:
            result = client.read("node.get", name="/ls/local/conf/motd")
            assert result["content"] == "hello, lockdump"


@case("the store of a running replica, a folder without a store and a missing folder are refused")
def _():
    with Cell(count=1) as cell:
        master = cell.start()
        for folder in (master.folder, cell.folder, cell.folder / "none"):
            done = run(LOCKDUMP, folder)
            assert done.returncode not in (0, 99), (folder, done)
            assert str(folder).encode() in done.stderr, (folder, done.stderr)
        with cell.client() as client:
            client.call("node.put", name="/ls/local/x", content="still served")


main()

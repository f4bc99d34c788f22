# SPDX-License-Identifier: Apache-2.0
"""Checkpoints and the replay of a log need little memory beyond that of the state."""

import contextlib
import shutil
import sqlite3

from harness.cell import SANITIZED, Cell
from harness.tap import case, main, wait_for

FILES = 200
SIZE = 250000
STATE_KIB = FILES * SIZE // 1024
# The largest copy of changed rows, SQLite's large cache, and 1 MiB for the rest.
CHECKPOINT_KIB_MAX = (16 + 8 + 1) * 1024
SETTINGS = {"plain": True, "master_lease_ms": 5000, "disk_stall_ms": 60000}
META_APPLIED = 5


def content(number):
    return f"{number:05}" * (SIZE // 5)


def fill(client, prefix):
    for number in range(FILES):
        client.call("node.put", name=f"/ls/local/{prefix}{number}", content=content(number))


@case("locking many large files at once doesn't copy them, and they are stored intact")
def _():
    with Cell(1, requests_max=256, **SETTINGS) as cell:
        replica = cell.start()
        with replica.connect() as connection:
            fill(connection, "f")
            session = connection.call("session.open", lease_ms=60000)["session"]
            # The last checkpoint of the fill may copy 16 MiB, which the locks didn't cause.
            filled = connection.call("cell.status")["slot_chosen"]
            wait_for("the checkpoint",
                     lambda: connection.call("cell.status")["slot_tables"] >= filled)
            before = replica.peak_rss_kib()
            replica.pause()  # So that one entry has all or most of them.
            for number in range(FILES):
                connection.request("lock.acquire", name=f"/ls/local/f{number}", session=session,
                                   request=number + 1)
            replica.resume()
            assert all("result" in connection.answer() for _ in range(FILES))
            connection.call("node.put", name="/ls/local/after", content="x")
        grown = replica.peak_rss_kib() - before
        assert SANITIZED or grown < CHECKPOINT_KIB_MAX, grown
        assert replica.terminate() == 0
        replica.start()
        with cell.client() as client:
            for number in range(0, FILES, 9):
                got = client.read("node.get", name=f"/ls/local/f{number}")
                assert got["content"] == content(number), number


@case("a start whose log replaces all files doesn't hold the old and the new ones")
def _():
    with Cell(3, **SETTINGS) as cell:
        cell.start()
        replica, absent = cell.followers()
        with cell.client() as client:
            fill(client, "old")
            cell.wait_settled()
            absent.kill()  # The others retain their logs for it.
            assert replica.terminate() == 0
            store, old = replica.folder / "store.db", cell.folder / "old.db"
            shutil.copy(store, old)
            replica.start()
            before = replica.peak_rss_kib()
            for number in range(FILES):
                client.call("node.delete", name=f"/ls/local/old{number}")
            fill(client, "new")
        cell.wait_caught_up(replica)
        assert replica.terminate() == 0

        # As if it had stored the votes, but none of the checkpoints.
        with contextlib.closing(sqlite3.connect(store)) as db:
            db.execute("ATTACH ? AS old", (str(old),))
            db.executescript(f"""
                DELETE FROM state; INSERT INTO state SELECT * FROM old.state;
                REPLACE INTO meta SELECT * FROM old.meta WHERE id = {META_APPLIED};""")
        for _ in range(2):  # The second start loads what the first has written.
            replica.start()
            assert SANITIZED or replica.peak_rss_kib() - before < STATE_KIB * 2 // 3
            cell.wait_caught_up(replica)
            assert "store.mended" not in replica.log()
            replica.kill()


main()

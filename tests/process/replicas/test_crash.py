# SPDX-License-Identifier: Apache-2.0
"""Replicas are killed while clients write.  No acknowledged write is lost, and no
write is executed twice."""

from harness.cell import FIRM, Cell, shared_cell
from harness.rpc import Unknown
from harness.tap import case, main, note
from harness.writers import Writers

CLIENTS = 32


@case("kill -9 of the master under 32 writing clients, twice", seconds=150)
def _():
    with shared_cell(**FIRM) as cell:
        with Writers(cell, CLIENTS) as writers:
            for _ in range(2):
                writers.wait(200)
                master = cell.master()
                master.kill()
                writers.wait(200)
                master.start()
        note(writers)
        note(f"longest gap {writers.longest_gap() * 1000:.0f} ms")
        writers.check()
        cell.wait_settled()


@case("kill -9 of all three under writing clients, and restart: no write is lost", seconds=90)
def _():
    with shared_cell(**FIRM) as cell:
        with Writers(cell, CLIENTS) as writers:
            writers.wait(200)
            for replica in cell.replicas:
                replica.kill()
            for replica in cell.replicas:
                replica.start(wait=False)
            writers.wait(100)
        note(writers)
        writers.check()
        cell.wait_settled()

        # Restart again without clients, so that all state comes from the disks.
        for replica in cell.replicas:
            replica.kill()
        for replica in cell.replicas:
            replica.start(wait=False)
        cell.master()
        writers.check()
        cell.wait_settled()


@case("a follower killed under load catches up: equal slots, equal digests", seconds=90)
def _():
    with shared_cell(**FIRM) as cell:
        follower = cell.followers()[0]
        with Writers(cell, 8) as writers:
            writers.wait(100)
            follower.kill()
            writers.wait(500)
            follower.start()
            writers.wait(200)
        writers.check()
        statuses = cell.wait_settled()
        note(f"slot {statuses[0]['slot_applied']}, digest {statuses[0]['digest']}")


@case("five replicas: kill -9 of a follower and the master, and later of the next master",
      seconds=120)
def _():
    with Cell(count=5, **FIRM) as cell:
        cell.start()
        with Writers(cell, CLIENTS) as writers:
            writers.wait(200)
            master = cell.master()
            other = cell.followers()[0]
            other.kill()
            master.kill()
            writers.wait(200)
            master.start()
            cell.master().kill()
            writers.wait(200)
            for replica in cell.replicas:
                if replica.process is None:
                    replica.start()
        note(writers)
        writers.check()
        cell.wait_settled()


@case("without a majority no write is acknowledged; once restored, the cell goes on", seconds=90)
def _():
    with shared_cell(**FIRM) as cell:
        with cell.client() as client:
            client.call("node.put", name="/ls/local/before", content="1")
        first, second = cell.followers()
        first.kill()
        second.kill()
        with cell.client(timeout=2.0, exchange=2.0) as client:
            try:
                client.call("node.put", name="/ls/local/alone", content="1")
            except (Unknown, TimeoutError) as error:
                note(f"without a majority: {error!r}")
            else:
                raise AssertionError("a single replica acknowledged a write")
        first.start(wait=False)
        cell.master()
        with cell.client() as client:
            assert client.read("node.get", name="/ls/local/before")["content"] == "1"
            client.call("node.put", name="/ls/local/after", content="1")


main()

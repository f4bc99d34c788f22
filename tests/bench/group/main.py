# SPDX-License-Identifier: Apache-2.0
"""main.py -- what changes of a group, and transactions between its cells, cost.

    tools/dev/run.sh group [--moves N] [--directories N] [--rounds N]
    tools/dev/run.sh group --transactions      # Only those, in about two minutes.
"""

from __future__ import annotations

import argparse
import os
import statistics
import time
from typing import Any

from chaos.clients import Clients, Seat
from chaos.history import longest_probe_ms
from commits import measure_commits
from harness.cell import Cell, elapsed
from harness.group import Group, look
from harness.measuring import show

KIB = 1024
IN_FLIGHT = 32

# Files and the bytes of each.  The last two are just below GROUP_MIGRATION_BYTES_MAX and
# GROUP_MIGRATION_NODES_MAX, and the very last is near both.
SIZES = ((10, 100), (1000, 100), (31, 256 * KIB), (19990, 0), (19990, 280))


def create(cell: Cell, nodes: list[dict[str, Any]]) -> None:
    """Creates those of the nodes that belong in this cell."""
    with cell.master().connect() as connection:
        for first in range(0, len(nodes), IN_FLIGHT):
            for _ in [connection.request("node.create", **node)
                      for node in nodes[first:first + IN_FLIGHT]]:
                answer = connection.answer()
                assert "result" in answer or answer["error"]["data"]["code"] == "moved", answer


def pauses(files: int, size: int, moves: int) -> list[float]:
    """Moves a directory back and forth while a client writes and locks a file in it."""
    with Group("east", "west", count=3, plain=True) as group:
        group.start()
        group.ctl("mkdir", "d0")
        create(group.root, [{"name": f"/ls/local/d0/{number}", "kind": "file",
                             "content": "x" * size} for number in range(files)])
        group.form()
        times = []
        clients = Clients(group.root.folder, "probe", [Seat(group.root)], seed=1)
        for _ in range(moves):
            time.sleep(0.5)  # The stores finish with the last move.
            target, start = group.other("d0"), time.monotonic_ns()
            group.ctl("group", "move", "d0", target.name, "--max-pause", "10s", timeout=120)
            clients.wait_for("probe")
            times.append((start, time.monotonic_ns()))
        clients.finish()
        calls = clients.calls()
        return [longest_probe_ms(calls, 0, *when) for when in times]


def measure_pauses(moves: int) -> None:
    rows = []
    for files, size in SIZES:
        times = pauses(files, size, moves)
        rows.append([f"{files:,} files of {size:,} bytes", f"{statistics.median(times):.0f}",
                     f"{max(times):.0f}"])
    show([f"pause in {moves} moves of", "median, ms", "worst, ms"], rows)


def counts(group: Group) -> dict[str, int]:
    found = {}
    for cell in group.cells.values():
        with cell.client() as client:
            found[cell.name] = look(client).names
    return found


def measure_growth(directories: int) -> None:
    """Each directory has one small file."""
    with Group("east", "west", "north", "south", count=3, plain=True) as group:
        group.form("west", "north")
        tops = [f"/ls/local/service-{number}" for number in range(directories)]
        for name in ("east", "west", "north"):
            create(group[name], [{"name": top, "kind": "directory"} for top in tops])
            create(group[name], [{"name": f"{top}/port", "kind": "file", "content": "80"}
                                 for top in tops])
        rows = []
        for verb, cell in (("add", group["south"].endpoints), ("remove", "south")):
            start = time.monotonic()
            done = group.json("group", verb, cell, timeout=3600)
            seconds = elapsed(start)
            members = [count for count in counts(group).values() if count > 0]
            assert sum(members) == directories, members
            spread = max(abs(count * len(members) / directories - 1) for count in members)
            rows.append([f"{verb} the fourth cell", f"{done['moved']:,}", f"{seconds:.1f}",
                         " ".join(map(str, members)), f"{spread:.1%}"])
    show([f"{directories:,} directories", "moved", "seconds", "in each cell", "from the mean"],
         rows)


def main() -> None:
    parser = argparse.ArgumentParser(prog="run.sh group", description="""Measures the
        pause of a move, the time to add and remove a cell, and transactions between cells.  Each
        cell has three replicas.""")
    parser.add_argument("lockd", help=argparse.SUPPRESS)
    parser.add_argument("lockctl", help=argparse.SUPPRESS)
    parser.add_argument("--moves", type=int, default=10,
                        help="of a directory of each size (default: 10; 0: none)")
    parser.add_argument("--directories", type=int, default=10000,
                        help="in the group that grows (default: 10000; 0: none)")
    parser.add_argument("--rounds", type=int, default=3,
                        help="of each kind of transaction (default: 3; 0: none)")
    parser.add_argument("--seconds", type=float, default=1.5, help="of a round (default: 1.5)")
    parser.add_argument("--transactions", action="store_true", help="measure only these")
    options = parser.parse_args()
    print(f"{os.cpu_count()} processors; load average {os.getloadavg()[0]:.1f} at the start\n")
    if options.moves > 0 and not options.transactions:
        measure_pauses(options.moves)
        print()
    if options.directories > 0 and not options.transactions:
        measure_growth(options.directories)
        print()
    if options.rounds > 0:
        measure_commits(options.rounds, options.seconds)


main()

# SPDX-License-Identifier: Apache-2.0
"""commits.py -- what a transaction between cells costs, beside one within a cell.

Each transaction writes three files in three top-level directories.  Only their cells differ.
The placements take turns, so other load on the machine affects all of them.
"""

from __future__ import annotations

import statistics
from typing import NamedTuple

from harness.cell import LOCKD, run
from harness.disk import faulty
from harness.group import Group
from harness.measuring import show
from harness.outcome import ok

COMMITS = LOCKD.parents[1] / "tests" / "bench" / "group" / "commits"
CELLS = ("east", "west", "north")
# Each directory is in the cell after which it is named.
PLACEMENTS = (("east-1", "east-2", "east-3"), ("east-1", "east-2", "west-1"),
              ("east-1", "west-1", "north-1"))
# So slow that only the number of syncs in a row counts, which is that of rounds of consensus.
SLOW_SYNC_MS = 20


class Load(NamedTuple):
    name: str
    clients: int = 1
    rest_ms: int = 0
    files: str = "own"
    sync_ms: int = 0


LATENCY = (Load("one client, with rests", rest_ms=5),
           Load("one client, without rests"),
           Load(f"with rests, syncs of {SLOW_SYNC_MS} ms", rest_ms=5 * SLOW_SYNC_MS,
                sync_ms=SLOW_SYNC_MS),
           Load(f"without rests, syncs of {SLOW_SYNC_MS} ms", sync_ms=SLOW_SYNC_MS))
THROUGHPUT = (Load("32 clients, files of their own", clients=32),
              Load("4 clients, the same files", clients=4, files="shared"),
              Load("32 clients, the same files", clients=32, files="shared"))


def measure(group: Group, load: Load, rounds: int, seconds: float) -> list[list[float]]:
    """For each placement, the milliseconds of all its transactions, in ascending order."""
    (group.root.folder / "disk").write_text(f"slow {load.sync_ms}" if load.sync_ms else "")
    times: list[list[float]] = [[] for _ in PLACEMENTS]
    for _ in range(rounds):
        for found, directories in zip(times, PLACEMENTS):
            output = ok(run(COMMITS, group.endpoints, load.clients, int(seconds * 1000),
                            load.rest_ms, load.files, *directories, timeout=seconds + 120))
            found += [int(line) / 1000 for line in output.split()]
    return [sorted(found) for found in times]


def with_ratios(values: list[float], form: str) -> list[str]:
    return [f"{values[0]:{form}}", *(f"{value:{form}} ({value / values[0]:.2f} x)"
                                     for value in values[1:])]


def measure_commits(rounds: int, seconds: float) -> None:
    with Group(*CELLS, count=3, plain=True) as group:
        group.start(under=faulty(group.root.folder / "disk"))
        group.form()
        for directory in sorted({name for names in PLACEMENTS for name in names}):
            group.ctl("mkdir", directory)
            group.ctl("group", "move", directory, directory.partition("-")[0])
        head = ["1 cell", "2 cells", "3 cells"]
        rows = []
        for load in LATENCY:
            medians = [statistics.median(times) for times in measure(group, load, rounds, seconds)]
            rows.append([load.name, *with_ratios(medians, ".2f")])
        show(["median latency, ms", *head], rows)
        print()
        rows = []
        for load in THROUGHPUT:
            found = measure(group, load, rounds, seconds)
            rows.append([load.name, *with_ratios([len(times) / (rounds * seconds)
                                                  for times in found], ",.0f")])
            rows.append(["... 99th percentile and worst, ms",
                         *(f"{times[len(times) * 99 // 100]:.0f}, {times[-1]:.0f}"
                           for times in found)])
        show(["transactions a second", *head], rows)

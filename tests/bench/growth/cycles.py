# SPDX-License-Identifier: Apache-2.0
"""cycles.py -- what ephemeral locks with different names leave behind, and how fast they are
compared with locks on existing files.  The kinds take turns in one cell, so that changes of the
machine's speed affect all alike."""

from __future__ import annotations

import json
import pathlib
import statistics
import subprocess
from typing import NamedTuple

from harness.cell import STEADY, Cell
from harness.outcome import ok
from harness.tap import wait_for

# By the value of lockbench's --fresh.
KINDS = {"none": "existing file", "file": "new name", "directory": "new name and directory"}
BASELINE = "none"
CLIENTS, QUICK_CLIENTS = 256, 64
TURN_S, QUICK_TURN_S = 2.0, 0.2
RATIO_MIN = 0.8
MIB = 1 << 20
# What may be added for each ephemeral lock in the second half.  A file takes 600 bytes of memory
# and 200 of disk.
STATE_BYTES_MAX, RESIDENT_BYTES_MAX, DISK_BYTES_MAX = 16, 32, 16


class Turn(NamedTuple):
    """One run of lockbench."""

    cycles: int
    rate: float
    server_us: float


class Size(NamedTuple):
    """The largest values among the replicas, after this many ephemeral locks."""

    cycles: int
    nodes: int
    state: int
    resident: int
    disk: int


def take_turn(lockbench: pathlib.Path, cell: Cell, kind: str, quick: bool) -> Turn:
    """Runs lockbench, for longer if the machine was too busy to finish a cycle."""
    clients, seconds = (QUICK_CLIENTS, QUICK_TURN_S) if quick else (CLIENTS, TURN_S)
    pids = ",".join(str(replica.process.pid) for replica in cell.replicas)
    while True:
        done = subprocess.run(
            [str(lockbench), "lock", "--fresh", kind, "--clients", str(clients), "--seconds",
             str(seconds), "--warmup", "0", "--endpoints", cell.endpoints, "--pids", pids,
             "--json"], capture_output=True, check=False)
        assert done.stdout, done
        result = json.loads(done.stdout)
        assert result["errors"] == 0, result
        if result["ops"] > 0:
            return Turn(result["ops"], result["ops_per_s"], result["server_cpu_us_per_op"])
        seconds *= 4


def size_of(cell: Cell, cycles: int) -> Size:
    """Waits for a checkpoint, because the state remembers deleted rows until then."""
    cell.wait_settled()
    slot = cell.master().status()["slot_applied"]
    wait_for("the tables", lambda: all(replica.status()["slot_tables"] >= slot
                                       for replica in cell.replicas), 60)
    statuses = [replica.status() for replica in cell.replicas]
    return Size(cycles, max(status["nodes"] for status in statuses),
                max(status["memory_bytes"] for status in statuses),
                max(replica.rss_kib() * 1024 for replica in cell.replicas),
                max(sum(path.stat().st_size for path in replica.folder.glob("store.db*"))
                    for replica in cell.replicas))


def judge_sizes(sizes: list[Size], quick: bool) -> list[str]:
    """Prints the sizes at the start and after each half, and returns what has grown.  History
    fills during the first half."""
    first, half, last = sizes
    print("| ephemeral locks | nodes | state, MiB | resident, MiB | store, MiB |\n"
          "|---|---|---|---|---|")
    for size in sizes:
        print(f"| {size.cycles:,} | {size.nodes} | {size.state / MIB:.1f} | "
              f"{size.resident / MIB:.1f} | {size.disk / MIB:.1f} |")
    limits = {"state": STATE_BYTES_MAX}
    if not quick:  # A short run doesn't fill the buffers and the WAL.
        limits.update(resident=RESIDENT_BYTES_MAX, disk=DISK_BYTES_MAX)
    faults = ["nodes are left"] if any(size.nodes != first.nodes for size in sizes) else []
    for what, limit in limits.items():
        each = (getattr(last, what) - getattr(half, what)) / (last.cycles - half.cycles)
        if each > limit:
            faults.append(f"{what} grows by {each:.0f} bytes for each lock")
    return faults


def judge_rates(turns: dict[str, list[Turn]]) -> list[str]:
    """Prints medians, and returns what is too slow.  A ratio compares turns of the same round."""
    faults = []
    print("\n| lock on | cycles a second | ratio | server us for a cycle |\n|---|---|---|---|")
    for kind, title in KINDS.items():
        ratio = statistics.median(turn.rate / baseline.rate
                                  for turn, baseline in zip(turns[kind], turns[BASELINE]))
        print(f"| {title} | {statistics.median(turn.rate for turn in turns[kind]):,.0f} | "
              f"{ratio:.2f} | {statistics.median(turn.server_us for turn in turns[kind]):.0f} |")
        if ratio < RATIO_MIN:
            faults.append(f"{title}: less than {RATIO_MIN} of the rate on existing files")
    return faults


def measure_cycles(lockbench: pathlib.Path, cycles: int, quick: bool) -> bool:
    """Runs at least this many cycles of each ephemeral kind.  Returns whether all limits hold."""
    turns: dict[str, list[Turn]] = {kind: [] for kind in KINDS}
    order = list(KINDS)

    def counts() -> list[int]:
        return [sum(turn.cycles for turn in turns[kind]) for kind in KINDS if kind != BASELINE]

    with Cell(plain=True, **STEADY) as cell:
        cell.start()
        if quick:
            ok(cell.root("settings", "history=1MiB"))
        take_turn(lockbench, cell, BASELINE, quick)  # Creates the existing files.
        sizes = [size_of(cell, 0)]
        for _ in range(2):
            goal = min(counts()) + (cycles + 1) // 2
            while min(counts()) < goal:
                for kind in order:
                    turns[kind].append(take_turn(lockbench, cell, kind, quick))
                order.append(order.pop(0))
            sizes.append(size_of(cell, sum(counts())))
    faults = judge_sizes(sizes, quick) + ([] if quick else judge_rates(turns))
    print("\n" + ("; ".join(faults) or "ephemeral locks leave nothing behind"))
    return not faults

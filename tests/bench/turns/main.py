#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""main.py -- the longest turn when many things end at once.

    tools/dev/run.sh turns [--only PATTERN] [--size N] [--replicas 1]

Each kind (kinds.py) runs twice in a new cell, with its size and with a tenth.  The replicas measure
their own turns, and report them as lockd_longest_turn_seconds.  ../README.md explains the table.
"""

from __future__ import annotations

import argparse
import contextlib
import dataclasses
import http.client
import re
import resource
import sys
import threading
import time
from typing import Sequence

from harness.cell import Cell, Replica
from harness.measuring import show
from harness.rpc import Closed
from kinds import KINDS, MILLION, NEW_MASTER, Kind
from load import PATIENCE_S, Clients, Failed

TURN_MS_MAX = 50  # A tenth of the default master lease.
WINDOW_S = 3  # Of the metric.
BUSY_S = 20  # The longest wait for idle replicas, after an end is complete.


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="run.sh turns", description=f"""Piles up each kind
        of thing, and ends it all at once.  Exits with 1 if a turn takes more than {TURN_MS_MAX} ms
        of CPU time, the master changes by itself, or a replica exceeds its memory limit.""")
    parser.add_argument("lockd", help=argparse.SUPPRESS)
    parser.add_argument("lockctl", help=argparse.SUPPRESS)
    parser.add_argument("--only", metavar="PATTERN", default="",
                        help="only the kinds whose names match this regular expression")
    parser.add_argument("--list", action="store_true", help="print the kinds and their sizes")
    parser.add_argument("--size", metavar="N", type=int, default=MILLION, help="""the number of
        things (default: 1000000); kinds with a lower limit shrink in proportion""")
    parser.add_argument("--no-tenth", action="store_true", help="skip the runs with a tenth")
    parser.add_argument("--replicas", type=int, choices=(1, 3), default=3, help="(default: 3)")
    parser.add_argument("--memory-mib", metavar="N", type=int, default=2048,
                        help="each replica's memory_limit_mib (default: 2048)")
    parser.add_argument("--master-lease-ms", metavar="N", type=int, default=500,
                        help="raise it on a busy machine (default: 500)")
    return parser.parse_args()


def scrape(replica: Replica) -> dict[str, float]:
    with contextlib.closing(http.client.HTTPConnection(replica.http, timeout=PATIENCE_S)) as port:
        port.request("GET", "/metrics")
        lines = port.getresponse().read().decode().splitlines()
    return {name: float(value) for name, _, value in (line.rpartition(" ") for line in lines)
            if not name.startswith("#")}


class Observer(threading.Thread):
    """Collects the longest turn of one replica."""

    def __init__(self, replica: Replica, done: threading.Event) -> None:
        super().__init__(daemon=True)
        self.replica, self.done = replica, done
        self.longest_ms = 0.0
        self.scraped = time.monotonic()
        self.start()

    def run(self) -> None:
        while not self.done.wait(0.4):
            with contextlib.suppress(OSError, http.client.HTTPException):
                began = time.monotonic()
                metrics = scrape(self.replica)
                # After a gap, only the long window is sure to have every turn.
                window = WINDOW_S if time.monotonic() - self.scraped < WINDOW_S - 1 else 60
                turn = metrics.get(f'lockd_longest_turn_seconds{{window="{window}s"}}', 0)
                self.longest_ms, self.scraped = max(self.longest_ms, 1000 * turn), began

    def take_ms(self) -> float:
        longest_ms, self.longest_ms = self.longest_ms, 0.0
        return longest_ms


@dataclasses.dataclass
class Result:
    piling_ms: float = 0
    ending_ms: Sequence[float] = (0,)  # The first master, then the others.
    ending_s: float = 0
    elections: int = 0
    peak_mib: int = 0
    failure: str = ""


def wait_for_zero(cell: Cell, metrics: Sequence[str]) -> None:
    give_up = time.monotonic() + PATIENCE_S
    while metrics and any(map(scrape(cell.master(PATIENCE_S)).get, metrics)):
        if time.monotonic() > give_up:
            raise Failed(f"not 0 after {PATIENCE_S} s: {', '.join(metrics)}")
        time.sleep(0.2)


def wait_for_calm(cell: Cell, most_s: float) -> None:
    """Waits until the replicas are idle, and the metric's window has passed their last work."""
    give_up = time.monotonic() + most_s
    before, used = -1.0, 0.0
    while used - before > 0.05 and time.monotonic() < give_up:
        before = sum(replica.cpu_seconds() for replica in cell.replicas)
        time.sleep(0.5)
        used = sum(replica.cpu_seconds() for replica in cell.replicas)
    time.sleep(WINDOW_S)


def observe(clients: Clients, kind: Kind, count: int, result: Result) -> None:
    cell = clients.cell
    observers = [Observer(replica, clients.done) for replica in (clients.master, *cell.followers())]
    changes = scrape(clients.master)["lockd_master_changes_total"]
    steps = kind.steps(clients, count)
    wait_for_zero(cell, next(steps))
    wait_for_calm(cell, most_s=2)
    result.piling_ms = max(observer.take_ms() for observer in observers)
    began = time.monotonic()
    try:
        wait_for_zero(cell, next(steps))
        result.ending_s = time.monotonic() - began
    finally:
        wait_for_calm(cell, BUSY_S)
        result.ending_ms = [observer.take_ms() for observer in observers]
        result.peak_mib = max(replica.peak_rss_kib() for replica in cell.replicas) >> 10
        changes = scrape(clients.master)["lockd_master_changes_total"] - changes
        result.elections = int(changes) - kind.name.startswith(NEW_MASTER)


def measure(kind: Kind, count: int, options: argparse.Namespace) -> Result:
    cell = Cell(options.replicas, plain=True, zookeeper={"all_words": True}, requests_max=256,
                memory_limit_mib=options.memory_mib, master_lease_ms=options.master_lease_ms,
                disk_stall_ms=options.master_lease_ms if options.master_lease_ms > 2000 else None,
                cache_lease_ms=min(60000, 10000 + count // 4))
    result = Result()
    with contextlib.ExitStack() as stack:
        stack.callback(cell.end)
        for replica in cell.replicas:
            replica.write_config(http=replica.http)
        cell.start()
        wait_for_calm(cell, most_s=0)  # A late candidate may outbid the first master.
        clients = Clients(cell)
        stack.callback(clients.close)
        stack.callback(cell.end)
        try:
            observe(clients, kind, count, result)
        except (Failed, Closed, OSError, AssertionError) as error:
            result.failure = "; ".join(cell.troubles()) or str(error) or repr(error)
    print(f"{kind.name}, {count:,}: {result}", file=sys.stderr)
    return result


def row(kind: Kind, count: int, full: Result, tenth: Result) -> list[str]:
    small_ms = max(tenth.ending_ms)
    return [kind.name + (" (failed)" if full.failure or tenth.failure else ""), f"{count:,}",
            f"{full.piling_ms:.0f}", " / ".join(f"{ms:.0f}" for ms in full.ending_ms),
            f"{small_ms:.0f}" if small_ms else "-",
            f"{max(full.ending_ms) / small_ms:.1f}" if small_ms else "-",
            f"{full.ending_s:.1f}", str(full.elections + tenth.elections), str(full.peak_mib)]


def main() -> int:
    options = arguments()
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    rows, results = [], []
    for kind in KINDS:
        count = max(10, kind.size * options.size // MILLION)
        if not re.search(options.only, kind.name) or \
                (options.replicas == 1 and kind.name.startswith(NEW_MASTER)):
            continue
        if options.list:
            print(f"{count:>9,}  {kind.name}")
            continue
        results += [measure(kind, count, options),
                    Result() if options.no_tenth else measure(kind, count // 10, options)]
        rows.append(row(kind, count, *results[-2:]))
    if rows:
        show(["kind", "size", "piling, ms", "ending, ms: master / others", "a tenth, ms", "ratio",
              "ending, s", "elections", f"peak of {options.memory_mib} MiB"], rows)
    return any(r.failure or r.elections or r.peak_mib > options.memory_mib or
               max(r.piling_ms, *r.ending_ms) > TURN_MS_MAX for r in results)


if __name__ == "__main__":
    sys.exit(main())

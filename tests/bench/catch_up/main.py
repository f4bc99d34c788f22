#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""main.py -- how long a new replica needs to fetch the state, and what that costs a writer.

    tools/dev/run.sh catch-up [--megabytes N] [--pairs N] [--seconds S]

The time counts from `lockctl member add` until the new replica has a vote.  All four replicas share
this machine's disk and processors, so the writer is slowed more than in a real cell.
"""

from __future__ import annotations

import argparse
import concurrent.futures
import math
import os
import statistics
import time
from collections.abc import Callable

from harness.cell import Cell, Replica
from harness.measuring import WITH, WITHOUT, Pairs, show
from harness.outcome import ok
from harness.tap import wait_for

FILE_BYTES = 10_000
PUTS_AT_ONCE = 50
PAUSE_S = 0.002  # Between two writes, so that the writer doesn't occupy a processor.
CATCH_UP_S_MAX = 600


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="run.sh catch-up", description="""Measures how long a new
        replica needs to fetch the state, and one writer's latency before and meanwhile.""")
    parser.add_argument("lockd", help=argparse.SUPPRESS)
    parser.add_argument("lockctl", help=argparse.SUPPRESS)
    parser.add_argument("--megabytes", type=int, default=200,
                        help="of content, in files of 10,000 bytes (default: 200)")
    parser.add_argument("--pairs", type=int, default=3,
                        help="measurements without and with a new replica (default: 3)")
    parser.add_argument("--seconds", type=float, default=3,
                        help="of each one without, and of the pause before it (default: 3)")
    options = parser.parse_args()
    if min(options.megabytes, options.pairs, options.seconds) <= 0:
        parser.error("--megabytes, --pairs and --seconds must be above 0")
    return options


def fill(cell: Cell, megabytes: int) -> None:
    with cell.master().connect() as connection:
        for first in range(0, megabytes * 1_000_000 // FILE_BYTES, PUTS_AT_ONCE):
            for number in range(first, first + PUTS_AT_ONCE):
                connection.request("node.put", name=f"/ls/local/file-{number}",
                                   content=os.urandom(FILE_BYTES // 2).hex())
            for _ in range(PUTS_AT_ONCE):
                answer = connection.answer()
                assert "result" in answer, answer


def write_during(cell: Cell, action: Callable[..., None], *parameters: object) -> dict[str, float]:
    """Returns the duration of the action, and a writer's latencies meanwhile."""
    latencies_ms: list[float] = []
    with cell.master().connect() as writer, concurrent.futures.ThreadPoolExecutor() as pool:
        begun = time.monotonic()
        running = pool.submit(action, *parameters)
        while not latencies_ms or not running.done():
            content, sent = os.urandom(128).hex(), time.monotonic()
            writer.call("node.put", name="/ls/local/written", content=content)
            latencies_ms.append((time.monotonic() - sent) * 1000)
            time.sleep(PAUSE_S)
        running.result()
    return {"seconds": time.monotonic() - begun, "p50": statistics.median(latencies_ms),
            "p99": sorted(latencies_ms)[math.ceil(0.99 * len(latencies_ms)) - 1],
            "worst": max(latencies_ms)}


def add(cell: Cell, new: Replica) -> None:
    with cell.master().connect() as master:

        def has_vote() -> bool:
            return any(member["id"] == new.number and not member.get("learner")
                       for member in master.call("cell.status")["members"])

        ok(cell.root("member", "add", new.number, new.peer, timeout=CATCH_UP_S_MAX))
        wait_for(f"a vote for {new}", has_vote, CATCH_UP_S_MAX, every=0.05)


def catch_up(cell: Cell, number: int) -> dict[str, float]:
    """Measures the addition of a replica, and removes it again."""
    new = cell.new_replica(4)
    new.number = number  # An id can't be used twice, but the ports and the folder can.
    cell.replicas.append(new)
    new.write_config()
    ok(new.lockd("init", "--join"))
    new.start(wait=False)
    wait_for(f"{new} to listen", new.status)
    result = write_during(cell, add, cell, new)
    ok(cell.root("member", "remove", number))
    new.kill()
    new.wipe()
    cell.replicas.remove(new)
    return result


def main() -> None:
    options, pairs = arguments(), Pairs()
    with Cell(plain=True) as cell:
        cell.start()
        fill(cell, options.megabytes)
        for number in range(4, 4 + options.pairs):
            time.sleep(options.seconds)  # The replicas finish their checkpoints.
            pairs.add(write_during(cell, time.sleep, options.seconds), catch_up(cell, number))
    times = pairs.all(WITH, "seconds")
    print(f"A new replica fetched {options.megabytes} MB in {statistics.median(times):.2f} s "
          f"({min(times):.2f} to {max(times):.2f}); medians of {options.pairs} pairs.\n")
    show(("one writer", "usual, ms", "meanwhile, ms", "ratio"),
         [(name, *(f"{pairs.median(side, name):.2f}" for side in (WITHOUT, WITH)),
           f"{pairs.ratio(name):.2f}") for name in ("p50", "p99", "worst")])


main()

#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""main.py -- what a slow part of a cell costs its clients.

    tools/dev/run.sh slow-parts [--only TEXT] [--pairs N] [--seconds S] [--no-bounds]

Clients write alternately without and with each trouble.  The trouble begins while they write.

A follower that catches up writes hundreds of MiB within seconds, which would slow all replicas on a
shared disk.  Its store is therefore in memory, and it runs only when a core is idle.  It still
disturbs the machine, so a catch-up from the log is compared with the same one in a second cell.

A write waits for the faster of two followers, so a near one hides the other's waits for a
processor.  A distant one can't, and that alone may double the 99th percentile on shared cores.  It
is therefore compared with a near read replica, which does the same work and has no vote.
"""

import concurrent.futures
import contextlib
import dataclasses
import sys
import time
import typing

import troubles
from troubled import Troubled, TwoVoters

from harness.measuring import (WITH, WITHOUT, Pairs, chosen, describe, in_ms, parser_of, show,
                               work)
from harness.tap import complain

CLIENTS = ("--clients", "64")
RATIO_MAX = 1.5      # Of latencies with and without the trouble: median and 99th percentile.
MORE_US_MAX = 20000  # While a state is copied, only this bounds the growth of the 99th percentile.
LEAD_S = 1.0         # From the start of lockbench to the trouble.


@dataclasses.dataclass(frozen=True)
class Trouble:
    name: str
    scene: typing.Callable
    copies: bool = False
    # The run without the trouble has it in another cell, which uses the same processors.
    next_door: bool = False
    two_voters: bool = False  # The run without the trouble measures a TwoVoters cell.


# (settings of a cell, troubles to measure there).  A replica that writes much is `apart`, or it
# would slow the others down by its use of the shared disk and processors.
CELLS = (
    ({}, (Trouble("nothing", troubles.nothing),
          Trouble("a follower is stopped", troubles.stopped),
          Trouble("a follower is killed", troubles.killed),
          Trouble("a follower's syncs take 50 ms", troubles.slow_disk))),
    ({"far": True}, (Trouble("a follower is 50 ms away", troubles.slow_link, two_voters=True),)),
    ({"apart": True},
     (Trouble("a follower catches up from the log", troubles.catches_up, next_door=True),)),
    ({"apart": True, "state_mib": troubles.STATE_MIB},
     (Trouble("a follower takes a snapshot", troubles.takes_snapshot, copies=True),
      Trouble("the cell is backed up", troubles.backed_up, copies=True))),
)


def arguments():
    parser = parser_of("run.sh slow-parts", "trouble", 9, """Measures what a slow part of a
        cell costs its clients.  Fails if latencies grew by more than half or, while the state is
        copied, if the 99th percentile grew by more than 20 ms.""")
    parser.add_argument("--no-bounds", action="store_true",
                        help="fail only if writes failed, however slow they were")
    return parser.parse_args()


class Outcome:
    """The results of one trouble under one load."""

    def __init__(self, trouble, load, options):
        self.trouble = trouble
        self.load = load
        self.options = options  # For lockbench.
        self.pairs = Pairs()

    def succeeded(self):
        return all(one and one["errors"] == 0 for pair in self.pairs.pairs for one in pair)

    def within_bounds(self):
        if self.trouble.copies:
            return self.pairs.more("p99_us") <= MORE_US_MAX
        return max(self.pairs.ratio("p50_us"), self.pairs.ratio("p99_us")) <= RATIO_MAX

    def row(self):
        cells = [self.trouble.name, self.load]
        for member in ("p50_us", "p99_us"):
            cells += [in_ms(self.pairs.median(side, member)) for side in (WITHOUT, WITH)]
            cells.append(f"{self.pairs.ratio(member):.2f}")
        return cells + [f"{self.pairs.median(side, 'mib_per_s') or 0:.0f}"
                        for side in (WITHOUT, WITH)]


HEAD = ("trouble", "writes a second", "p50 ms", "with it", "ratio", "p99 ms", "with it", "ratio",
        "MiB/s to disk", "with it")


def work_during(scene, cell, seconds, options):
    """Measures `cell` while a prepared scene plays, and ends the scene."""
    with concurrent.futures.ThreadPoolExecutor() as pool:
        working = pool.submit(work, cell, seconds, *options)
        time.sleep(LEAD_S)
        next(scene)
    for _ in scene:
        pass
    return working.result()


def pair(cell, neighbour, outcome, seconds):
    """Measures once without the trouble and once with it."""
    scene = outcome.trouble.scene(cell)
    next(scene)
    if outcome.trouble.next_door:
        elsewhere = outcome.trouble.scene(neighbour)
        next(elsewhere)
        quiet = work_during(elsewhere, cell, seconds, outcome.options)
    else:
        quiet = work(neighbour if outcome.trouble.two_voters else cell, seconds, *outcome.options)
    troubled = work_during(scene, cell, seconds, outcome.options)
    outcome.pairs.add(quiet, troubled)
    complain(f"{outcome.trouble.name}, {outcome.load}: " + ", then ".join(
        f"{in_ms(one['p50_us'])} {in_ms(one['p99_us'])} {in_ms(one['max_us'])} ms, "
        f"{one['waited']:.0%} waited, {one['errors']} errors" if one else "nothing"
        for one in (quiet, troubled)))


def measure(settings, wanted, options):
    """Measures the troubles in turns; returns their outcomes."""
    with contextlib.ExitStack() as stack:
        cell, neighbour = stack.enter_context(Troubled(**settings)), None
        cell.start()
        if any(trouble.next_door for trouble in wanted):
            neighbour = stack.enter_context(Troubled(**settings))
            neighbour.start()
        elif any(trouble.two_voters for trouble in wanted):
            neighbour = stack.enter_context(TwoVoters())
            neighbour.start()
        most = work(cell, min(options.seconds, 2), *CLIENTS)["ops_per_s"]
        rate = 100 * max(1, round(most / 300))
        outcomes = [Outcome(trouble, load, words) for trouble in wanted
                    for load, words in ((f"{rate:,.0f}", (*CLIENTS, "--rate", rate)),
                                        ("one client", ("--clients", "1")))]
        for _ in range(options.pairs):
            for outcome in outcomes:
                pair(cell, neighbour, outcome, options.seconds)
    return outcomes


def main():
    options = arguments()
    outcomes = []
    for settings, there in CELLS:
        wanted = chosen(there, options)
        outcomes += measure(settings, wanted, options) if wanted else []
    if not outcomes:
        sys.exit("slow-parts: no trouble has such a name")
    describe(options.pairs, options.seconds, [outcome.pairs for outcome in outcomes])
    show(HEAD, [outcome.row() for outcome in outcomes])
    failed = [f"{outcome.trouble.name} ({outcome.load})" for outcome in outcomes
              if not outcome.succeeded() or not (options.no_bounds or outcome.within_bounds())]
    if failed:
        complain("clients suffered too much under: " + ", ".join(failed))
    sys.exit(1 if failed else 0)


main()

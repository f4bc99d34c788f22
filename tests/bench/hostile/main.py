#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""main.py -- what hostile clients cost honest ones.

    tools/dev/run.sh hostile [--only TEXT] [--pairs N] [--seconds S]

The honest clients are 32 writers of lockbench in a closed loop, and sessions that each hold a
lock.  They are measured alternately without and with each kind of hostile client.  So other load
on the machine affects both sides.

Each kind of client in kinds.py stands for one machine.  Thousands of machines that each send little
are a matter for a firewall.
"""

import contextlib
import json
import re
import subprocess
import sys
import time

from attack import Attacker
from kinds import FEW, MANY, kinds, kinds_of_few, prepare

from harness.cell import ENVIRONMENT, LOCKD, Cell
from harness.measuring import (WITH, WITHOUT, Pairs, chosen, describe, in_ms, parser_of, show,
                               work)
from harness.tap import complain

HOLDERS = LOCKD.parents[1] / "tests" / "bench" / "hostile" / "holders"
HONEST = ("--clients", "32")
CONNECTIONS, SESSIONS = 4, 8  # Of the lock holders; SESSIONS on each connection.
LEASE_MS = 3000               # A KeepAlive each second.
RATIO_MAX = 2.0
LEAD_S = 0.5                  # From the beginning of an attack to the measurement.


def arguments():
    return parser_of("run.sh hostile", "attack", 3, """Measures what hostile clients cost
        honest ones.  Fails if a KeepAlive came too late, if a session was lost, or if the 99th
        percentile of honest writes more than doubled.""").parse_args()


class Holders:
    """A process of holders.c: sessions that each hold a lock."""

    def __init__(self, cell):
        self.process = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", str(HOLDERS), cell.endpoints, str(CONNECTIONS),
             str(SESSIONS), str(LEASE_MS)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=ENVIRONMENT)
        held = self._answer()["held"]
        assert held == CONNECTIONS * SESSIONS

    def _answer(self):
        line = self.process.stdout.readline()
        assert line, "the lock holders have ended"
        return json.loads(line)

    def report(self):
        """Jeopardies, lost sessions and the lowest remaining lease since the last report."""
        self.process.stdin.write(b"\n")
        self.process.stdin.flush()
        return self._answer()

    def close(self):
        self.process.stdin.close()
        assert self.process.wait(60) == 0


class Outcome:
    """The results of one attack."""

    def __init__(self, attack):
        self.attack = attack
        self.pairs = Pairs()
        self.jeopardies = self.lost = 0
        self.left_ms = LEASE_MS

    def add(self, quiet, attacked, report):
        self.pairs.add(quiet, attacked)
        self.jeopardies += report["jeopardies"]
        self.lost += report["lost"]
        self.left_ms = min(self.left_ms, report["left_ms"])

    def passed(self):
        return self.jeopardies == 0 and self.lost == 0 and self.pairs.ratio("p99_us") <= RATIO_MAX

    def row(self):
        times = [in_ms(self.pairs.median(side, member))
                 for member in ("p50_us", "p99_us") for side in (WITHOUT, WITH)]
        return (self.attack.name, *times, f"{self.pairs.ratio('p99_us'):.2f}",
                str(self.jeopardies), str(self.lost), f"{self.left_ms / 1000:.1f}")


HEAD = ("attack", "p50 ms", "attacked", "p99 ms", "attacked", "ratio", "jeopardies", "lost",
        "least lease s")


@contextlib.contextmanager
def honest_cell(descriptors):
    """Starts three replicas with this limit of descriptors each, and the lock holders."""
    with Cell(plain=True) as cell:
        cell.init()
        for replica in cell.replicas:
            replica.start(under=["prlimit", f"--nofile={descriptors}:{descriptors}"])
        with cell.master().connect() as connection:
            prepare(connection)
        holders = Holders(cell)
        yield cell, holders
        holders.close()


def pair(cell, holders, outcome, seconds):
    """Measures once without the attack and once with it."""
    quiet = work(cell, seconds, *HONEST)
    master = cell.master()
    targets = [address for replica in cell.followers()
               for address in (master.address(), replica.address())]
    logged = {replica: len(replica.log()) for replica in cell.replicas}
    holders.report()  # Starts a new count.
    with Attacker(outcome.attack, targets) as attacker:
        time.sleep(LEAD_S)
        attacked = work(cell, seconds, *HONEST)
    outcome.add(quiet, attacked, holders.report())
    slow_ms = [int(ms) for replica in cell.replicas
               for ms in re.findall(r"loop\.slow\b.*?\bms=(\d+)", replica.log()[logged[replica]:])]
    complain(f"{outcome.attack.name}: {attacker.opened} connections opened, {attacker.ended} "
             f"ended by the cell, {attacker.sent >> 10} KiB sent, {attacker.read >> 10} KiB read; "
             f"slow loop turns: {slow_ms or 'none'} ms")


def measure(descriptors, attacks, options):
    """Measures the attacks in turns; returns their outcomes."""
    outcomes = [Outcome(attack) for attack in chosen(attacks, options)]
    if outcomes:
        with honest_cell(descriptors) as (cell, holders):
            for _ in range(options.pairs):
                for outcome in outcomes:
                    pair(cell, holders, outcome, options.seconds)
    return outcomes


def main():
    options = arguments()
    outcomes = measure(MANY, kinds(), options) + measure(FEW, kinds_of_few(), options)
    if not outcomes:
        sys.exit("hostile: no attack has such a name")
    describe(options.pairs, options.seconds, [outcome.pairs for outcome in outcomes])
    show(HEAD, [outcome.row() for outcome in outcomes])
    failed = [outcome.attack.name for outcome in outcomes if not outcome.passed()]
    if failed:
        complain("honest clients suffered too much under: " + ", ".join(failed))
    sys.exit(1 if failed else 0)


main()

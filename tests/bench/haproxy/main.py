# SPDX-License-Identifier: Apache-2.0
"""main.py -- failovers and throughput behind HAProxy, round robin.

    tools/dev/run.sh haproxy [--protected] [--failovers N] [--rounds N] [--workload ARGUMENTS]
"""

from __future__ import annotations

import argparse
import json
import statistics
import time
from collections.abc import Sequence

from balanced.haproxy import Balancer, Clients, balanced
from harness.cell import Cell, run
from harness.measuring import LOCKBENCH, show
from harness.outcome import ok

LEASE_S = 3
WORKLOADS = [f"{workload} --clients {clients}" for workload in ("get", "put", "lock")
             for clients in ("1", "32", "256", "256 --connections 4")]


def measure_failovers(balancer: Balancer, count: int) -> None:
    rows = []
    with Clients(balancer, LEASE_S) as clients:
        for name, event in {"Transfers": clients.transfer, "Kills": clients.kill_master}.items():
            before = clients.report()
            gaps = [event().gap_s for _ in range(count)]
            time.sleep(LEASE_S)  # A holder may notice a loss only when its lease ends.
            after = clients.report()
            rows.append([f"{count} {name.lower()}", f"{statistics.median(gaps):.3f}",
                         f"{max(gaps):.3f}", str(after.lost - before.lost),
                         str(after.unknown - before.unknown)])
    show(["", "median gap, s", "worst gap, s", "lost locks", "unknown puts"], rows)


def measure_throughput(balancer: Balancer, workloads: list[str], rounds: int,
                       seconds: float) -> None:
    def rate(workload: str, address: str) -> float:
        done = run(LOCKBENCH, *workload.split(), "--endpoints", address, "--warmup", 1, "--seconds",
                   seconds, "--json", *balancer.cell.identity_options(), timeout=60 + seconds)
        return float(json.loads(ok(done))["ops_per_s"])

    def compare(rates: Sequence[float], direct: Sequence[float]) -> str:
        ratios = [one / other for one, other in zip(rates, direct)]
        return f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"

    balancer.await_master()
    addresses = (balancer.cell.master().client, balancer.master_address, balancer.address)
    rows = []
    for workload in workloads:
        direct, *others = zip(*([rate(workload, address) for address in addresses]
                                for _ in range(rounds)))
        rows.append([workload, f"{statistics.median(direct):.0f}",
                     *(compare(rates, direct) for rates in others)])
    show(["", "direct, per second", "HAProxy to the master", "HAProxy, round robin"], rows)


def main() -> None:
    parser = argparse.ArgumentParser(prog="run.sh haproxy")
    parser.add_argument("programs", nargs=2, help=argparse.SUPPRESS)
    parser.add_argument("--protected", action="store_true", help="with TLS and access lists")
    parser.add_argument("--failovers", type=int, default=50, metavar="N",
                        help="N transfers, and N kills (default: 50)")
    parser.add_argument("--rounds", type=int, default=5, help="of lockbench runs (default: 5)")
    parser.add_argument("--seconds", type=float, default=2, help="of each run (default: 2)")
    parser.add_argument("--workload", action="append", metavar="ARGUMENTS",
                        help="of lockbench, instead of the usual ones; can be repeated")
    options = parser.parse_args()
    settings = {"io_threads": None, "io_busy_percent": None}  # The daemon's defaults.
    with Cell(plain=not options.protected, **settings) as cell, balanced(cell) as balancer:
        if options.failovers > 0:
            measure_failovers(balancer, options.failovers)
        if options.rounds > 0:
            measure_throughput(balancer, options.workload or WORKLOADS, options.rounds,
                               options.seconds)


main()

#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures three ZooKeeper servers and three lockd replicas in turns, with ZooKeeper's C client.

    tests/peers/zkbench.py                       # about four minutes
    tests/peers/zkbench.py --rounds 1 put get    # only these rows

Prints a Markdown table of medians.  Each ratio is the median of the ratios within a round, because
the speed of a virtual machine changes within seconds.  The exit status is 1 if lockd misses a
target.  Both systems have their default settings, and sync each write to a folder in TMPDIR
(default: /var/tmp), which must be on a disk.  Nothing else should run meanwhile.

LOCKD_BUILD is the build's folder (default: build).  Needs root, and the packages of Debian
libzookeeper-java, libzookeeper-st-dev, libssl-dev and default-jre-headless.
"""

import argparse
import contextlib
import os
import pathlib
import re
import statistics
import subprocess
import sys
import time

sys.dont_write_bytecode = True

import sandbox
import servers
from measuring import compile_zkbench

ZNODES = 100000
JIT_SECONDS = 4  # Of each workload, before anything is measured.
# Name -> (title, how many times better than ZooKeeper lockd must be).
ROWS = {
    "put": ("Writes per second", 2),
    "get": ("Reads per second", 2),
    "syncget": ("Reads after `sync` per second", None),
    "lock": ("Lock cycles per second", 2),
    "memory": (f"MiB of three new servers with {ZNODES:,} znodes", 5),
    "memory-used": ("The same, after the workloads above", None),
    "failover": ("Milliseconds from the master's death to the next lock", 4),
}
RATES = ("put", "get", "syncget", "lock")


@contextlib.contextmanager
def both_systems(folder):
    """Yields new ensembles of lockd and of ZooKeeper."""
    with servers.ensemble("lockd", folder, 2181) as lockd, \
            servers.ensemble("zookeeper", folder, 2281) as zookeeper:
        yield lockd, zookeeper


def zkbench(ensemble, workload, clients, amount, first=0):
    """Runs zkbench.c, whose first client prefers the server with the index `first`."""
    hosts = ensemble.hosts.split(",")
    command = ["./zkbench", ",".join(hosts[first:] + hosts[:first]), workload, clients, amount]
    return float(subprocess.check_output([str(word) for word in command], timeout=180))


def memory(ensemble):
    zkbench(ensemble, "fill", 64, ZNODES)
    time.sleep(1)  # The slowest follower applies the last writes.
    files = [pathlib.Path(f"/proc/{process.pid}/status") for process in ensemble.processes.values()]
    return sum(int(re.search(r"VmRSS:\s+(\d+)", file.read_text())[1]) for file in files) / 1024


def failover(ensemble, turn):
    port = ensemble.master()
    # The client's server is the master and each follower in turn.
    first = (ensemble.ports.index(port) + turn) % len(ensemble.ports)
    gap_ms = zkbench(ensemble, "failover", 1, ensemble.processes[port].pid, first)
    ensemble.kill(port)
    ensemble.start(port)
    ensemble.master()
    return gap_ms


def measure(options, folder):
    """Returns row -> a list of (lockd's figure, ZooKeeper's figure)."""
    figures = {row: [] for row in options.rows}

    def in_turns(row, systems, function, *arguments):
        figures[row].append([function(system, *arguments) for system in systems])
        print(f"{row}: lockd {figures[row][-1][0]:.0f}, ZooKeeper {figures[row][-1][1]:.0f}",
              file=sys.stderr)

    # In ensembles of its own, because the other workloads make the JVM's heap grow.
    if "memory" in figures:
        with both_systems(folder / "memory") as systems:
            in_turns("memory", systems, memory)
    rates = [row for row in RATES if row in figures]
    with both_systems(folder / "speed") as systems:
        for row in rates:
            zkbench(systems[1], row, options.clients, JIT_SECONDS)
        for row in rates * options.rounds:
            in_turns(row, systems, zkbench, row, options.clients, options.seconds)
        if "memory-used" in figures:
            in_turns("memory-used", systems, memory)
        for turn in range(options.rounds if "failover" in figures else 0):
            in_turns("failover", systems, failover, turn)
    return figures


def report(figures):
    """Prints the table.  Returns whether lockd meets all targets."""
    met = True
    print("| | lockd | ZooKeeper | Times better | Target |\n|---|---|---|---|---|")
    for row, pairs in figures.items():
        title, target = ROWS[row]
        ours, theirs = (statistics.median(column) for column in zip(*pairs))
        ratio = statistics.median(a / b if row in RATES else b / a for a, b in pairs)
        missed = target is not None and ratio < target
        met = met and not missed
        print(f"| {title} | {ours:,.0f} | {theirs:,.0f} | {ratio:.2f} | "
              f"{target or 'none'}{', missed' if missed else ''} |")
    return met


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--clients", type=int, default=256, help="sessions (default: 256)")
    parser.add_argument("--seconds", type=int, default=2, help="of a measurement (default: 2)")
    parser.add_argument("--rounds", type=int, default=9,
                        help="measurements of each rate and of the failover (default: 9)")
    parser.add_argument("rows", nargs="*", metavar="ROW",
                        help=f"{', '.join(ROWS)} (default: all but syncget, which has no target)")
    options = parser.parse_args()
    for row in options.rows:
        if row not in ROWS:
            parser.error(f"unknown row {row}; choose from {', '.join(ROWS)}")
    if min(options.clients, options.seconds, options.rounds) < 1:
        parser.error("clients, seconds and rounds must be at least 1")
    options.rows = options.rows or [row for row, (_, target) in ROWS.items() if target]
    return options


def main():
    options = parse_options()
    folder = sandbox.enter(servers.ZOOKEEPER_NEEDS)
    os.chdir(folder)
    compile_zkbench(folder)
    return 0 if report(measure(options, folder)) else 1


if __name__ == "__main__":
    sys.exit(main())

#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Counts the locks that one Python process takes and gives back in a second, next to lockbench.

    tests/bench/python_locks.py BUILD [SECONDS [ROUNDS]]

Each runs on a new cell of three replicas on loopback, and they take turns.  Prints medians, and the
share of lockbench's figure with as many clients.  Use a release build.
"""

import asyncio
import json
import pathlib
import statistics
import subprocess
import sys
import threading
import time

BUILD = pathlib.Path(sys.argv[1]).resolve()
SECONDS = float(sys.argv[2]) if len(sys.argv) > 2 else 5.0
ROUNDS = int(sys.argv[3]) if len(sys.argv) > 3 else 3
sys.argv[1:] = [str(BUILD / "lockd" / "lockd"), str(BUILD / "tools" / "lockctl")]
sys.path[:0] = [str(BUILD / "libclient" / "python"),
                str(pathlib.Path(__file__).resolve().parents[1] / "process")]

from harness.cell import Cell

import lockd
import lockd.aio


def in_loop(endpoints, clients):
    """Tasks of one event loop, each with a lock of its own."""
    async def task(cell, number, until):
        count = 0
        while time.monotonic() < until:
            async with cell.lock(f"bench-{number}"):
                count += 1
        return count

    async def work():
        async with lockd.aio.connect(endpoints) as cell:
            until = time.monotonic() + SECONDS
            return sum(await asyncio.gather(*(task(cell, n, until) for n in range(clients))))

    return asyncio.run(work()) / SECONDS


def in_threads(endpoints, clients):
    counts = []

    def work(cell, number, until):
        count = 0
        while time.monotonic() < until:
            with cell.lock(f"bench-{number}"):
                count += 1
        counts.append(count)

    with lockd.connect(endpoints) as cell:
        until = time.monotonic() + SECONDS
        threads = [threading.Thread(target=work, args=(cell, n, until)) for n in range(clients)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
    return sum(counts) / SECONDS


def in_c(endpoints, clients):
    """lockbench, with one connection for all clients, as the Python process has."""
    done = subprocess.run([BUILD / "tools" / "lockbench", "lock", f"--clients={clients}",
                           "--connections=1", f"--seconds={SECONDS}", "--warmup=0", "--json",
                           f"--endpoints={endpoints}"], check=True, stdout=subprocess.PIPE)
    return json.loads(done.stdout.splitlines()[-1])["ops_per_s"]


def main():
    found = {}
    for _ in range(ROUNDS):
        for name, function, clients in (
                ("lockbench", in_c, 1), ("asyncio", in_loop, 1), ("threads", in_threads, 1),
                ("lockbench", in_c, 256), ("asyncio", in_loop, 256), ("threads", in_threads, 16)):
            with Cell(3, plain=True) as cell:
                cell.start()
                found.setdefault((name, clients), []).append(function(cell.endpoints, clients))
    for (name, clients), rates in found.items():
        rate = statistics.median(rates)
        same = found.get(("lockbench", clients))
        share = f"{rate / statistics.median(same):.2f} of lockbench" if same else ""
        print(f"{name:10}{clients:4} clients {rate:9.0f} locks/s  {share}")


if __name__ == "__main__":
    main()

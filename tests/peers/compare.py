#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Compares five programs under faults, each with lockd, kazoo and python-etcd3.

    tests/peers/compare.py                     # all clients, about three minutes each
    tests/peers/compare.py --times 4 kazoo     # each fault four times

Prints a Markdown table.  LOCKD_BUILD is the build's folder (default: build).  Needs root, and the
packages of Debian python3-kazoo, python3-etcd3, zookeeper, default-jre-headless, etcd-server and
etcd-client.
"""

from __future__ import annotations

import argparse
import contextlib
import io
import os
import pathlib
import sys
import tempfile
import tokenize
from typing import Dict, Iterator, List, Set

HERE = pathlib.Path(__file__).resolve().parent
BUILD = pathlib.Path(os.environ.get("LOCKD_BUILD", HERE.parents[1] / "build")).resolve()
WORDS = sys.argv[1:]
sys.argv[1:] = [str(BUILD / "lockd" / "lockd"), str(BUILD / "tools" / "lockctl")]  # The harness's.
if not pathlib.Path(sys.argv[1]).exists():
    sys.exit(f"compare.py: {BUILD} has no lockd; run `ninja -C build`, or set LOCKD_BUILD")
sys.path.insert(0, str(HERE.parent / "process"))
sys.dont_write_bytecode = True

from cells import Etcd, ZooKeeper  # noqa: E402
from harness.cell import Cell  # noqa: E402
from harness.instances import Network, enter_namespace  # noqa: E402
from harness.recipes import (FAULTS, RECIPES, Lockd, Outcome, Play, Servers,  # noqa: E402
                             write_programs)

PEERS = {"kazoo": ZooKeeper, "etcd3": Etcd}
FAULT_SECONDS = 20.0
AFTER_SECONDS = 10.0


def count_lines(source: str) -> int:
    """The lines of code, without blank ones, comments and docstrings."""
    lines: Set[int] = set()
    previous = tokenize.NEWLINE
    for token in tokenize.generate_tokens(io.StringIO(source).readline):
        if token.type in (tokenize.NL, tokenize.COMMENT):
            continue
        alone = token.type == tokenize.STRING and previous in (tokenize.NEWLINE, tokenize.INDENT)
        if not alone and token.string.strip():
            lines.update(range(token.start[0], token.end[0] + 1))
        previous = token.type
    return len(lines)


@contextlib.contextmanager
def running_servers(client: str, folder: pathlib.Path) -> Iterator[Servers]:
    """A new cell for the programs of this client."""
    if client == "lockd":
        with Cell(plain=True) as cell:
            cell.start()
            yield Lockd(cell)
        return
    servers = PEERS[client](folder)
    try:
        servers.start()
        yield servers
    finally:
        servers.stop()


def programs(client: str, folder: pathlib.Path) -> Dict[str, pathlib.Path]:
    if client == "lockd":
        return write_programs(folder)
    return {recipe: HERE / f"{client}_{recipe}.py" for recipe in RECIPES}


def span(values: List[float]) -> str:
    low, high = f"{min(values):.1f}", f"{max(values):.1f}"
    return f"{low} s" if low == high else f"{low} to {high} s"


def describe(recipe: str, outcomes: List[Outcome]) -> str:
    """One cell of the table, from all runs."""
    parts = []
    stale = [outcome.verdict for outcome in outcomes if outcome.verdict.stale_steps]
    if stale:
        steps = max(verdict.stale_steps for verdict in stale)
        seconds = max(verdict.stale_for for verdict in stale)
        long = "for one step" if steps == 1 else f"for up to {seconds:.1f} s"
        parts.append(f"**two holders** {long} in {len(stale)} of {len(outcomes)} runs")
    if recipe == "config":
        parts.append(f"current after {span([outcome.late for outcome in outcomes])}")
    elif recipe == "cron":
        counts = sorted({outcome.done for outcome in outcomes})
        parts.append("done once" if counts == [1] else f"done {counts} times")
    else:
        parts.append(f"idle for {span([outcome.verdict.idle_for for outcome in outcomes])}")
        missing = sum(outcome.back is None for outcome in outcomes)
        if missing:
            parts.append(f"not back in {missing} of {len(outcomes)} runs")
    return "; ".join(parts + [words for outcome in outcomes for words in outcome.ended])


def play(client: str, fault: str, network: Network) -> Dict[str, Outcome]:
    """Plays a fault for the five programs of a client."""
    with tempfile.TemporaryDirectory(prefix="lockd-peers-") as name:
        folder = pathlib.Path(name)
        with running_servers(client, folder) as servers:
            performance = Play(servers, programs(client, folder), folder, network)
            try:
                return performance.run(fault, FAULT_SECONDS, AFTER_SECONDS)
            finally:
                performance.stop()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--times", type=int, default=1, metavar="N", help="runs of each fault")
    parser.add_argument("client", nargs="*", help="lockd, kazoo or etcd3; all by default")
    arguments = parser.parse_args(WORDS)
    clients = arguments.client or ["lockd", *PEERS]
    unknown = {*clients} - {"lockd", *PEERS}
    if unknown:
        parser.error(f"unknown client {unknown.pop()}; there are lockd, {', '.join(PEERS)}")
    if arguments.times < 1:
        parser.error("--times needs a number from 1 on")
    for client in {*clients} & {*PEERS}:
        missing = PEERS[client].missing()
        if missing:
            parser.error(f"{client} needs {missing}; install {PEERS[client].packages}")
    if not enter_namespace([__file__, *WORDS]):
        sys.exit("compare.py: needs root, unshare and nft, to cut the network of one program")
    network = Network()
    print("| program | client | lines |", " | ".join(FAULTS), "|")
    print("|---|---|---|" + "---|" * len(FAULTS), flush=True)
    for client in clients:
        runs = {fault: [play(client, fault, network) for _ in range(arguments.times)]
                for fault in FAULTS}
        with tempfile.TemporaryDirectory() as folder:
            lines = {recipe: count_lines(path.read_text())
                     for recipe, path in programs(client, pathlib.Path(folder)).items()}
        for recipe in RECIPES:
            cells = [describe(recipe, [run[recipe] for run in runs[fault]]) for fault in FAULTS]
            print(f"| {recipe} | {client} | {lines[recipe]} |", " | ".join(cells), "|", flush=True)


if __name__ == "__main__":
    main()

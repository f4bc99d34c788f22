#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Compares builds in short, alternating runs of lockbench.

    tests/bench/pairs.py [OPTION]... BUILD OTHER... -- LOCKBENCH-ARGUMENT...
    tests/bench/pairs.py before after -- put --clients 256

Each build gets a cell of three replicas on loopback.  A round runs the lockbench of every build
once, for 0.3 s, and every other round in reverse order.  Each figure is divided by that of the
first build in the same round, because the speed of a virtual machine changes within seconds.

Prints the median of these ratios, and the range in which the true median lies with a confidence of
90 %.  A range that includes 1 shows no difference.  Use release builds.

With --lockbench, one program drives all cells.  That compares only the servers, and also works for
a build whose own lockbench lacks the workload.

With --judge, the exit status is 1 if a figure's whole range is worse than the tolerance allows.

A replica does postponed work, such as a checkpoint, between two runs.  If the builds differ in
how long they postpone it, give --seconds 2 after the workload.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import math
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from unittest import mock

FIGURES = {
    "ops_per_s": "operations a second",
    "p50_us": "median, us",
    "p99_us": "99th percentile, us",
    "server_cpu_us_per_op": "servers, us an operation",
    "client_cpu_us_per_op": "client, us an operation",
}
WINDOW = ["--warmup", "0.1", "--seconds", "0.3"]
FIRST_RUN = ["--seconds", "3"]  # Not counted: files and memory still grow.
PAIRS_MIN = 5  # With fewer, not even the extremes give the confidence.
# Undoes what the harness sets for tests.
DAEMON_DEFAULTS = dict.fromkeys(("io_threads", "io_busy_percent", "limits", "operators", "http"))


def confidence_range(ratios: list[float]) -> tuple[float, float]:
    """Leaves out as many values at each end as a sign test allows."""
    ordered, count = sorted(ratios), len(ratios)
    left_out = 0
    while sum(math.comb(count, below) for below in range(left_out + 2)) <= 0.05 * 2**count:
        left_out += 1
    return ordered[left_out], ordered[-1 - left_out]


def is_worse(figure: str, ratios: list[float], tolerance_percent: float) -> bool:
    low, high = confidence_range(ratios)
    if figure == "ops_per_s":
        return high < 1 - tolerance_percent / 100
    return low > 1 + tolerance_percent / 100


@contextlib.contextmanager
def replica(lockd: pathlib.Path, config: pathlib.Path) -> Iterator[int]:
    with config.with_suffix(".log").open("w") as log:
        subprocess.run([lockd, "init", "--config", config], stdout=log, stderr=log, check=True)
        with subprocess.Popen([lockd, "--config", config], stdout=log, stderr=log) as process:
            try:
                yield process.pid
            finally:
                process.kill()


def start_cell(stack: contextlib.ExitStack, build: pathlib.Path, number: int,
               settings: dict[str, object]) -> list[str]:
    """Returns the options with which lockbench uses the new cell."""
    folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory())).resolve()
    host = f"127.{200 + number}.{os.getpid() >> 8 & 255}.{os.getpid() & 255}"
    ids, pids = (1, 2, 3), []
    for own in ids:
        config = folder / f"{own}.json"
        config.write_text(json.dumps({
            "cell": "bench", "replica": own, "data_dir": str(folder / str(own)),
            "listen": f"{host}:{7400 + own}", "peers": {i: f"{host}:{7500 + i}" for i in ids},
            **settings}))
        pids.append(stack.enter_context(replica(build / "lockd" / "lockd", config)))
    return ["--pids", ",".join(map(str, pids)),
            "--endpoints", ",".join(f"{host}:{7400 + i}" for i in ids)]


def start_protected_cell(stack: contextlib.ExitStack, build: pathlib.Path, lockctl: pathlib.Path,
                         settings: dict[str, object]) -> list[str]:
    """Like start_cell(), for a cell like those of the process tests."""
    lockd = (build / "lockd" / "lockd").resolve()
    sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "process"))
    # The harness takes its programs from the arguments when it is imported.
    with mock.patch("sys.argv", ["", str(lockd), str(lockctl)]):
        from harness.cell import Cell

    cell = stack.enter_context(Cell(**{**DAEMON_DEFAULTS, **settings}))
    cell.start(lockd)
    return ["--pids", ",".join(str(one.process.pid) for one in cell.replicas),
            "--endpoints", cell.endpoints, *cell.identity_options()]


def lockbench_of(options: argparse.Namespace, build: pathlib.Path) -> pathlib.Path:
    return pathlib.Path(options.lockbench or build / "tools" / "lockbench").resolve()


def lockctl_of(options: argparse.Namespace) -> pathlib.Path:
    return lockbench_of(options, options.builds[-1]).with_name("lockctl")


def run(command: list[str]) -> dict[str, float]:
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        sys.exit(f"pairs.py: {command[0]} failed:\n{done.stderr}")
    result = json.loads(done.stdout.splitlines()[0])
    return {figure: result[figure] for figure in FIGURES if result.get(figure)}


def measure(options: argparse.Namespace, arguments: list[str]) -> list[list[dict[str, float]]]:
    """Returns the runs of each build."""
    runs: list[list[dict[str, float]]] = [[] for _ in options.builds]
    with contextlib.ExitStack() as stack:
        commands = []
        for number, build in enumerate(options.builds):
            if options.protected:
                cell = start_protected_cell(stack, build, lockctl_of(options), options.settings)
            else:
                cell = start_cell(stack, build, number, options.settings)
            commands.append([str(lockbench_of(options, build)), "--json", *cell, *WINDOW,
                             *arguments])
        for command in commands:
            run(command + FIRST_RUN)
        for number in range(options.pairs):
            for command, own in list(zip(commands, runs))[::-1 if number % 2 else 1]:
                own.append(run(command))
    return runs


def ratios_of(figure: str, own: list[dict[str, float]],
              first: list[dict[str, float]]) -> list[float]:
    return [one[figure] / other[figure] for one, other in zip(own, first)]


def print_figure(figure: str, builds: list[pathlib.Path],
                 runs: list[list[dict[str, float]]]) -> None:
    print(FIGURES[figure])
    for build, own in zip(builds, runs):
        line = f"    {statistics.median(one[figure] for one in own):12,.1f}  "
        if own is runs[0]:
            line += " " * 22
        else:
            ratios = ratios_of(figure, own, runs[0])
            low, high = confidence_range(ratios)
            line += f"{statistics.median(ratios):.3f} ({low:.2f} to {high:.2f})  "
        print(f"{line}{build}")


def judgement(text: str) -> tuple[str, float | None]:
    """Parses FIGURE[:PERCENT]."""
    figure, colon, percent = text.partition(":")
    if figure not in FIGURES:
        raise argparse.ArgumentTypeError(f"{figure} isn't one of {', '.join(FIGURES)}")
    return figure, float(percent) if colon else None


def parse_arguments() -> tuple[argparse.Namespace, list[str]]:
    """Returns this program's options, and the arguments for lockbench."""
    parser = argparse.ArgumentParser(usage=argparse.SUPPRESS, description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--pairs", type=int, default=40, help="rounds (default 40)")
    parser.add_argument("--dir", help="for the cells' files, on a real disk (default $TMPDIR)")
    parser.add_argument("--settings", type=json.loads, default={}, metavar="JSON",
                        help="an object with further settings for all replicas")
    parser.add_argument("--lockbench", metavar="PROGRAM",
                        help="drive all cells with this lockbench (default: each build's own)")
    parser.add_argument("--protected", action="store_true",
                        help="use mutual TLS, access lists, an audit log and a client that isn't "
                        "an administrator; needs a lockctl beside the last build's lockbench, or "
                        "beside --lockbench")
    parser.add_argument("--judge", action="append", default=[], type=judgement,
                        metavar="FIGURE[:PERCENT]",
                        help="fail if another build is worse than the first in this figure; may "
                        "be repeated: " + ", ".join(FIGURES))
    parser.add_argument("--tolerance", type=float, default=3, metavar="PERCENT",
                        help="for a --judge without its own (default 3)")
    parser.add_argument("builds", type=pathlib.Path, nargs="+", metavar="BUILD")
    split = sys.argv.index("--") if "--" in sys.argv else len(sys.argv)
    options, arguments = parser.parse_args(sys.argv[1:split]), sys.argv[split + 1:]
    if len(options.builds) < 2 or not arguments or options.pairs < PAIRS_MIN:
        parser.error(f"needs two builds, at least {PAIRS_MIN} pairs, and a workload after --")
    for build in options.builds:
        for program in (build / "lockd" / "lockd", lockbench_of(options, build),
                        *([lockctl_of(options)] if options.protected else [])):
            if not program.exists():
                parser.error(f"{program} is missing; build it first")
    return options, arguments


def main() -> None:
    options, arguments = parse_arguments()
    tolerances = {figure: options.tolerance if percent is None else percent
                  for figure, percent in options.judge}
    if options.dir:
        tempfile.tempdir = os.path.abspath(options.dir)
    runs = measure(options, arguments)
    for figure in FIGURES:
        if all(figure in one for own in runs for one in own):
            print_figure(figure, options.builds, runs)
        elif figure in tolerances:
            sys.exit(f"pairs.py: lockbench didn't report {figure} in every run")
    worse = [f"pairs.py: {build} is more than {percent:g} % worse than "
             f"{options.builds[0]}: {FIGURES[figure]}"
             for figure, percent in tolerances.items()
             for build, own in zip(options.builds[1:], runs[1:])
             if is_worse(figure, ratios_of(figure, own, runs[0]), percent)]
    if worse:
        sys.stdout.flush()
        sys.exit("\n".join(worse))


if __name__ == "__main__":
    main()

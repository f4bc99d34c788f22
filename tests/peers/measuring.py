# SPDX-License-Identifier: Apache-2.0
"""measuring.py -- what the parts of table.py share: running a load, and comparing figures."""

from __future__ import annotations

import dataclasses
import json
import os
import pathlib
import shlex
import statistics
import subprocess
from collections.abc import Callable, Iterator, Mapping, Sequence

from sandbox import BUILD, HERE, PROGRAM

# A workload's name, a system's name, and operations per second or a latency in microseconds.
Figure = tuple[str, str, float]
# A workload's name -> a system's name -> one figure for each round.
Figures = dict[str, dict[str, list[float]]]

SETUP_SECONDS_MAX = 300  # For compiling, or for all that a load does outside its measured time.


class Failure(SystemExit):
    """A command or a measurement has failed.  Unless it is caught, the program prints it."""

    def __init__(self, reason: str) -> None:
        super().__init__(f"{PROGRAM}: {reason}")


@dataclasses.dataclass(frozen=True)
class Plan:
    folder: pathlib.Path
    rounds: int
    seconds: int
    warm: bool  # Whether unmeasured load precedes a measurement.

    def warmup(self, seconds: int) -> int:
        return seconds if self.warm else 0


@dataclasses.dataclass(frozen=True)
class Part:
    needs: Mapping[str, str]  # For sandbox.enter().
    measure: Callable[[Plan], Iterator[Figure]]
    table: Callable[[Figures], Iterator[Sequence[str]]]  # Yields the head, then the rows.


@dataclasses.dataclass(frozen=True)
class Workload:
    title: str
    operation: str  # put, get, stale-get, lock, handoff or app.
    clients: int

    @property
    def name(self) -> str:
        return f"{self.operation}-{self.clients}"

    @property
    def is_latency(self) -> bool:
        """The figure is the median latency for one client, and the rate for several."""
        return self.clients == 1

    def format(self, figures: Sequence[float]) -> str:
        """The median, to three significant digits."""
        median = float(f"{statistics.median(figures):.3g}")
        return f"{median / 1000:.2f} ms" if self.is_latency else f"{median:,.0f}"


PUT_LATENCY = Workload("Median put latency", "put", 1)
LOCK_LATENCY = Workload("Median acquire latency", "lock", 1)
PUTS = Workload("Puts per second", "put", 256)
GETS = Workload("Linearizable gets per second", "get", 256)
STALE_GETS = Workload("Stale gets per second", "stale-get", 256)
LOCKS = Workload("Acquire-release cycles per second", "lock", 256)
HANDOFFS = Workload("Handoffs of one lock per second", "handoff", 32)
MIXED = Workload("Mixed operations per second", "app", 256)


def run(*command: object, seconds: int = 0) -> str:
    """Returns the output of a command that measures for `seconds`."""
    words = [str(word) for word in command]
    try:
        done = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              timeout=SETUP_SECONDS_MAX + seconds, check=False)
    except subprocess.TimeoutExpired:
        raise Failure(f"{shlex.join(words)} timed out") from None
    if done.returncode != 0:
        raise Failure(f"{shlex.join(words)} exited with {done.returncode}:\n{done.stderr.strip()}")
    return done.stdout


def compile_c(name: str, folder: pathlib.Path, *inputs: object) -> pathlib.Path:
    """Compiles NAME.c and further sources or libraries into the folder, and returns the program."""
    run("cc", "-O2", "-I", HERE.parents[1], "-o", folder / name, HERE / f"{name}.c", *inputs)
    return folder / name


def compile_zkbench(folder: pathlib.Path) -> None:
    compile_c("zkbench", folder, *sorted(HERE.glob("zk_*.c")), "-lzookeeper_st", "-lssl",
              "-lcrypto")


def compile_etcdbench(folder: pathlib.Path) -> None:
    """Uses Debian's sources of etcd, and downloads nothing."""
    cache = os.environ.get("GOCACHE", folder / "go-cache")
    run("env", "GO111MODULE=off", "GOPATH=/usr/share/gocode", f"GOCACHE={cache}",
        "go", "build", "-o", folder / "etcdbench", *sorted(HERE.glob("*.go")))


def lockbench(workload: Workload, seconds: int, warmup: int, *options: str) -> float:
    """Measures lockd.  Without --endpoints among the options, lockbench starts a new cell."""
    operation = workload.operation.replace("stale-get", "get --level stale").split()
    result = json.loads(run(BUILD / "tools" / "lockbench", *operation, "--clients",
                            workload.clients, "--seconds", seconds, "--warmup", warmup, "--json",
                            *options, seconds=seconds))
    if result["errors"] > 0 or result["ops"] == 0:
        raise Failure(f"lockbench {workload.name} completed {result['ops']} operations, "
                      f"with the errors {result['errors_by_code']}")
    return float(result["p50_us" if workload.is_latency else "ops_per_s"])


def ratio(dividends: Sequence[float], divisors: Sequence[float]) -> str:
    """The median and the range of the ratios within a round."""
    ratios = [dividend / divisor for dividend, divisor in zip(dividends, divisors)]
    return f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"

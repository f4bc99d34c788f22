#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""main.py -- how much a noisy principal slows down the clients of others.

    tools/dev/run.sh fairness [--only TEXT] [--pairs N] [--seconds S] [--rate N] [--tls]
                              [--io-threads N]

Ten polite clients put and get at a fixed rate.  The noise uses processors and the disk, too, which
all replicas share here.  So each measurement is compared with one in which the same noise goes to
another cell on this machine.  Only the difference is lockd's.

It runs without and with limits for the noisy principal.  It fails if a polite client's put takes
more than three times as long as with the noise at the other cell, if a KeepAlive of the noise waits
more than 4 s, or if a dead holder's lock passes on more than 1 s late.
docs/reference/performance.md has the results.
"""

import argparse
import contextlib
import dataclasses
import json
import subprocess
import sys
import time
from typing import Any, Iterator, Optional

from harness.cell import ENVIRONMENT, LOCKD, STEADY, Cell
from harness.certificates import Authority
from harness.measuring import (LOCKBENCH, WITH, WITHOUT, Pairs, chosen, describe, in_ms, parser_of,
                               show, waited_s)

NOISY = LOCKD.parents[1] / "tests" / "bench" / "fairness" / "noisy"
# Each of ten connections has many operations in progress if the cell is slow, as ten clients would
# that don't wait for each other.
POLITE = ("--clients", "500", "--connections", "10", "--warmup", "0.5")
FREE, LIMITED = "free", "limited"
LIMITS = {LIMITED: {"requests": 1000, "bytes": 2000000}}
FOLDER = "/ls/local/noisy"
LISTED = 1000  # Entries of the directory that is listed: the most of one answer.
LEAD_S = 0.5   # From the start of the noise to the measurement.

LEASE_MS = 1000  # Of the holder that dies.
# The bounds: a polite put against its control; a third of the default lease; after the end of the
# holder's lease.
RATIO_MAX, KEEPALIVE_MS_MAX, LATE_MS_MAX = 3, 4000, 1000


@dataclasses.dataclass(frozen=True)
class Noise:
    """Requests of one kind on some connections, as fast as the replica takes them."""

    kind: str
    connections: int
    principal: str
    value_bytes: int = 256
    keepalives: bool = False

    @property
    def name(self):
        size = "" if self.value_bytes == Noise.value_bytes else f" of {self.value_bytes} B"
        sessions = " with sessions" if self.keepalives else ""
        return f"{self.principal} {self.kind}{size} by {self.connections}{sessions}"


FLOODS = [Noise("put", 64, FREE, 100000), Noise("put", 64, FREE, 20, keepalives=True),
          Noise("put", 64, FREE, 100000, keepalives=True), Noise("txn", 64, FREE, keepalives=True),
          Noise("session", 64, FREE)]
# Lists come last, because their large replies use up the limit for seconds.
NOISES = [Noise(kind, connections, principal) for principal in (LIMITED, FREE)
          for kind in ("put", "get", "acquire", "list") for connections in (1, 64)] + FLOODS


def prepare(cell):
    with cell.master().connect() as connection:
        for name in (FOLDER, FOLDER + "/many"):
            connection.call("node.create", name=name, kind="directory")
        connection.call("node.put", name=FOLDER + "/file", content="x" * 256)
        for first in range(0, LISTED, 50):
            for number in range(first, first + 50):
                connection.request("node.put", name=f"{FOLDER}/many/{number:020}", content="x")
            for _ in range(50):
                assert "result" in connection.answer()


@contextlib.contextmanager
def made(noise: Noise, cell: Cell, tls: dict[str, str], result: dict[str, float]) -> Iterator[None]:
    """Adds to `result` how many requests a second were answered, and not refused."""
    host, _, port = cell.master().address(noise.principal).rpartition(":")
    options = ["-v", str(noise.value_bytes), *(["-k"] if noise.keepalives else [])]
    if tls:
        options += ["-t", tls["ca"], "-c", tls["cert"], "-p", tls["key"]]
    process = subprocess.Popen(
        ["setpriv", "--pdeathsig", "KILL", str(NOISY), *options, host, port,
         str(noise.connections), noise.kind],
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=ENVIRONMENT)
    assert process.stdout is not None and process.stdout.readline(), "the noise didn't begin"
    start = time.monotonic()
    time.sleep(LEAD_S)
    yield
    seconds = time.monotonic() - start
    counts = json.loads(process.communicate()[0])
    result["answered"] = (counts["replies"] - counts["refused"]) / seconds
    result["refused"] = counts["refused"] / seconds
    result["keepalive"] = counts["keepalive_ms"]


def handed_over_late_ms(master: Any) -> float:
    """How long after the lease of a dead holder the next client gets its lock."""
    lock = {"name": "/ls/local/held", "request": 1, "create": True, "wait_ms": 30000}
    with master.connect() as connection:
        waiter = connection.call("session.open", lease_ms=60000)["session"]
        holder = connection.call("session.open", lease_ms=LEASE_MS)["session"]
        start = time.monotonic()
        connection.call("lock.acquire", session=holder, **lock)
        connection.call("lock.acquire", session=waiter, timeout=40, **lock)
        late_ms = (time.monotonic() - start) * 1000 - LEASE_MS
        connection.call("session.close", session=waiter, request=2)
    return late_ms


def measured(noise: Noise, polite: Cell, noisy: Cell, tls: dict[str, str],
             options: argparse.Namespace) -> dict[str, float]:
    """Latencies of the polite clients of one cell, while `noisy` is the cell with the noise."""
    result: dict[str, float] = {}
    master = polite.master()
    certificate = [f"--{name}={tls[name]}" for name in ("ca", "cert", "key") if tls]
    with made(noise, noisy, tls, result):
        waited, start = waited_s(master), time.monotonic()
        runs = {kind: subprocess.Popen(
            [LOCKBENCH, kind, *POLITE, f"--rate={options.rate}", f"--seconds={options.seconds}",
             "--json", "--endpoints", polite.endpoints, *certificate], stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL, env=ENVIRONMENT) for kind in ("put", "get")}
        result["late"] = handed_over_late_ms(master)
        for kind, run in runs.items():
            figures = json.loads(run.communicate()[0])
            assert figures["errors"] == 0, figures
            result.update({f"{kind} {name}": figures[f"{name}_us"] for name in ("p50", "p99")})
        result["waited"] = (waited_s(master) - waited) / (time.monotonic() - start)
    return result


FIGURES = ("get p50", "get p99", "put p50", "put p99")
HEAD = ("noise, connections", "answered a second", "refused",
        *(text for figure in FIGURES for text in (f"{figure} ms", "control")),
        "put p50 / control", "KeepAlive ms", "expiry late ms")


def keepalive_ms(pairs: Pairs) -> float:
    """The longest wait of a KeepAlive of the noise, in either cell."""
    return float(max(pairs.all(WITH, "keepalive") + pairs.all(WITHOUT, "keepalive")))


def row(noise, pairs):
    cells = [noise.name]
    cells += [f"{pairs.median(WITH, member):,.0f}" for member in ("answered", "refused")]
    cells += [in_ms(pairs.median(side, figure)) for figure in FIGURES for side in (WITH, WITHOUT)]
    return cells + [f"{pairs.ratio('put p50'):.1f}",
                    f"{keepalive_ms(pairs):,.0f}" if noise.keepalives else "-",
                    f"{max(pairs.all(WITH, 'late')):,.0f}"]


def exceeded(pairs: Pairs) -> Optional[str]:
    """The bound that a figure exceeds, if any."""
    if pairs.ratio("put p50") > RATIO_MAX:
        return f"a put takes more than {RATIO_MAX} times as long as the control"
    if keepalive_ms(pairs) > KEEPALIVE_MS_MAX:
        return f"a KeepAlive waited more than {KEEPALIVE_MS_MAX} ms"
    if max(pairs.all(WITH, "late")) > LATE_MS_MAX:
        return f"a session expired more than {LATE_MS_MAX} ms late"
    return None


def main():
    parser = parser_of("run.sh fairness", "noise", 3, """Measures how much a noisy principal
        slows down polite clients of another one, without and with limits.  In the columns
        "control" the same noise goes to another cell on this machine.""")
    parser.add_argument("--rate", type=int, default=1000, metavar="N", help="""puts a second of all
        polite clients, and as many gets; lower it on a slow machine (default: 1000)""")
    parser.add_argument("--tls", action="store_true", help="all clients use TLS")
    parser.add_argument("--io-threads", type=int, metavar="N",
                        help="threads that serve the clients (default: as lockd chooses)")
    options = parser.parse_args()
    noises = chosen(NOISES, options)
    if not noises:
        sys.exit("fairness: no noise has such a name")
    results = {noise: Pairs() for noise in noises}
    settings = {"principals": (FREE, LIMITED), "limits": LIMITS, "io_threads": options.io_threads,
                **STEADY}
    settings["plain"] = True
    with Cell(**settings) as polite, Cell(**settings) as other, Authority() as authority:
        for cell in (polite, other):
            if options.tls:
                authority.protect(cell, peers=False)
            cell.start()
            prepare(cell)
        tls = authority.files("client-test") if options.tls else {}
        for _ in range(options.pairs):
            for noise, pairs in results.items():
                pairs.add(measured(noise, polite, other, tls, options),
                          measured(noise, polite, polite, tls, options))
    describe(options.pairs, options.seconds, results.values())
    show(HEAD, [row(noise, pairs) for noise, pairs in results.items()])
    failures = [f"{noise.name}: {exceeded(pairs)}" for noise, pairs in results.items()
                if exceeded(pairs)]
    sys.exit("\n".join(failures) or 0)


main()

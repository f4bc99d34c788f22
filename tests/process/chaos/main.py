# SPDX-License-Identifier: Apache-2.0
"""main.py -- the command line of chaos; tools/dev/faults/chaos.sh starts it.

It is the first process in namespaces for processes, mounts and network, and has its files in
memory.  So everything that it started or wrote ends with it, even after kill -9.  Only evidence is
copied out.
"""

from __future__ import annotations

import argparse
import collections
import contextlib
import math
import pathlib
import signal
import sys
import tempfile
import time
import traceback

sys.dont_write_bytecode = True
sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])

from chaos import nemesis
from chaos.languages import Languages
from chaos.moves import Moves
from chaos.net import must
from chaos.one_cell import CONTROLS, OneCell
from chaos.run import STEP_S
from chaos.soak import Soak
from chaos.transfers import Transfers
from harness.tap import complain

WORKLOADS = {"cell": OneCell, "moves": Moves, "transfers": Transfers, "languages": Languages,
             "soak": Soak}
WORKLOAD_OF = {"control": "cell", "gentle": "cell", "restore": "moves", "caches": "transfers"}
EVIDENCE = tempfile.gettempdir()


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="chaos.sh", description="""Injects faults into
        cells of real processes, and checks what their clients saw.""")
    add = parser.add_argument
    add("lockd", help=argparse.SUPPRESS)
    add("lockctl", help=argparse.SUPPRESS)
    add("--workload", choices=WORKLOADS, default="cell", help="""cell (default): several faults at a
        time in one cell; moves: directories move between three cells; transfers: clients commit
        transactions between three cells; languages: clients in five languages contend for locks
        that move between two cells; soak: languages with further kinds of clients, in one long run
        whose memory must stay flat""")
    add("--steps", "--injections", type=int, metavar="N", help="default: " + ", ".join(
        f"{workload.STEPS} for {name}" for name, workload in WORKLOADS.items()))
    add("--minutes", type=float, help="run for about this long instead")
    add("--seed", type=int, default=1, help="of the first run; each further one has the next")
    add("--kinds", type=lambda text: text.split(","),
        help="only these faults, separated by commas: " + " ".join(nemesis.KINDS))
    add("--plain", action="store_true", help="no TLS, access lists, limits, audit log or HTTP")
    add("--keep", action="store_true", help="keep the evidence also without a violation")
    add("--control", choices=CONTROLS, help="""cell: cause a violation that the checks must find.
        unfenced: the file server ignores tokens; lying: the disks lose synced data""")
    add("--gentle", action="store_true", help="cell: fewer calls, to save processor time")
    add("--restore", action="store_true", help="""moves: after half of the steps, destroy a cell,
        restore it and readmit it; this takes over a minute""")
    add("--tight", action="store_true", help="""in a group: the default master lease and pause of a
        move, and leases of 4 s must survive moves; a starved machine may fail at that""")
    add("--caches", action="store_true", help="transfers: some clients cache balances")
    options = parser.parse_args()
    for name, workload in WORKLOAD_OF.items():
        if getattr(options, name) and options.workload != workload:
            parser.error(f"--{name} goes with --workload {workload}")
    allowed = WORKLOADS[options.workload].KINDS
    for kind in set(options.kinds or ()) - set(allowed):
        parser.error(f"this workload has no fault {kind!r}; choose from: {' '.join(allowed)}")
    if any(number is not None and number <= 0 for number in (options.steps, options.minutes)):
        parser.error("--steps and --minutes must be above 0")
    if options.workload == "soak":
        if options.plain:
            parser.error("--workload soak needs protected cells")
        if options.minutes:  # All in one run.
            options.steps, options.minutes = math.ceil(60 * options.minutes / STEP_S), None
    return options


def replay_command(options: argparse.Namespace, seed: int, steps: int) -> str:
    words = [f"tools/dev/faults/chaos.sh --workload {options.workload}",
             f"--seed {seed} --steps {steps}"]
    words += [f"--{name}" for name in ("plain", "gentle", "restore", "tight", "caches")
              if getattr(options, name)]
    return " ".join(words + ([f"--kinds {','.join(options.kinds)}"] if options.kinds else []))


def run_once(options: argparse.Namespace, seed: int, steps: int,
             faults: collections.Counter[str]) -> int | None:
    """Returns the number of checked calls; None after a violation.  Adds to `faults`."""
    calls = None
    with contextlib.closing(WORKLOADS[options.workload](options, seed)) as run:
        try:
            run.start()
            run.operate(steps)
            run.heal()
            calls = run.judge()
        except Exception:
            complain(traceback.format_exc())
            print(f"seed {seed} FAILED; repeat with {replay_command(options, seed, steps)}")
        if calls is None or options.keep:
            folder = tempfile.mkdtemp(prefix="lockd-chaos.", dir=EVIDENCE)
            run.keep_evidence(pathlib.Path(folder))
            print(f"histories, logs and stores are in {folder}")
        faults += run.faults
    return calls


def main() -> int:
    options = arguments()
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda number, _: sys.exit(128 + number))
    must("mount", "-t", "tmpfs", "none", "/run")
    tempfile.tempdir = "/run"
    if options.control:
        with contextlib.closing(OneCell(options, options.seed)) as run:
            run.start()
            found = run.finds_control()
        print(f"control {options.control}: {'found' if found else 'NOT found'}")
        return 0 if found else 1

    workload, start = WORKLOADS[options.workload], time.monotonic()
    end = start + 60 * (options.minutes or 1e6)
    left = options.steps or (1000000 if options.minutes else workload.STEPS)
    faults: collections.Counter[str] = collections.Counter()
    results: list[int | None] = []
    while left > 0 and time.monotonic() < end:
        # The checks need a run of the default length, even if the time is almost up.
        fitting = max(workload.STEPS, int((end - time.monotonic()) / STEP_S))
        steps = min(left, workload.STEPS_PER_RUN, fitting)
        results.append(run_once(options, options.seed + len(results), steps, faults))
        left -= steps
    print(" ".join(f"{name}:{count}" for name, count in sorted(faults.items())))
    print(f"{sum(faults.values())} faults, {sum(filter(None, results))} calls checked, "
          f"{results.count(None)} of {len(results)} runs failed, {time.monotonic() - start:.0f} s")
    return 1 if None in results else 0


sys.exit(main())

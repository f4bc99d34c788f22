# SPDX-License-Identifier: Apache-2.0
"""part_protected.py -- what TLS, access lists and the audit log together cost a cell."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence
from unittest import mock

from measuring import GETS, LOCKS, PUTS, Figure, Figures, Part, Plan, Workload, lockbench, ratio
from sandbox import BUILD, HERE

sys.path.insert(0, str(HERE.parent / "process"))

WORKLOADS = (PUTS, GETS, LOCKS)
# The harness sets these for tests.  None leaves the daemon's defaults, as `lockctl setup` does.
DEFAULTS = {"io_threads": None, "io_busy_percent": None, "limits": None}


def measure_cell(plan: Plan, workload: Workload, plain: bool) -> float:
    # The harness takes its programs from the arguments when it is imported.
    with mock.patch("sys.argv", ["", f"{BUILD}/lockd/lockd", f"{BUILD}/tools/lockctl"]):
        from harness.cell import Cell
        from harness.protection import USER

    with Cell(plain=plain, **DEFAULTS) as cell:
        cell.start()
        certificate = [f"--{variable.removeprefix('LOCKD_').lower()}={file}"
                       for variable, file in cell.identity(USER).items()]
        return lockbench(workload, plan.seconds, plan.warmup(2), "--endpoints", cell.endpoints,
                         *certificate)


def measure(plan: Plan) -> Iterator[Figure]:
    for workload in WORKLOADS * plan.rounds:
        yield workload.name, "plain", measure_cell(plan, workload, plain=True)
        yield workload.name, "protected", measure_cell(plan, workload, plain=False)


def table(figures: Figures) -> Iterator[Sequence[str]]:
    yield "Workload", "Clients", "Plain cell", "Protected cell", "Fraction"
    for workload in WORKLOADS:
        plain, protected = (figures[workload.name][cell] for cell in ("plain", "protected"))
        yield (workload.title, str(workload.clients), workload.format(plain),
               workload.format(protected), ratio(protected, plain))


PART = Part({}, measure, table)

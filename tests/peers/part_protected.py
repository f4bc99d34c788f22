# SPDX-License-Identifier: Apache-2.0
"""part_protected.py -- what TLS, access lists and the audit log together cost a cell."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import tls_servers
from measuring import GETS, LOCKS, PUTS, Figure, Figures, Part, Plan, Workload, lockbench, ratio

WORKLOADS = (PUTS, GETS, LOCKS)


def measure_cell(plan: Plan, workload: Workload, plain: bool) -> float:
    with tls_servers.lockd(plain=plain) as options:
        return lockbench(workload, plan.seconds, plan.warmup(2), *options)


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

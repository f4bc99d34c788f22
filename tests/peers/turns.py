# SPDX-License-Identifier: Apache-2.0
"""turns.py -- rounds in which lockd, etcd and ZooKeeper take turns, and their table."""

from __future__ import annotations

import contextlib
import dataclasses
import pathlib
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence

import cells
import servers
from measuring import (GETS, HANDOFFS, LOCK_LATENCY, LOCKS, MIXED, PUT_LATENCY, PUTS, STALE_GETS,
                       Failure, Figure, Figures, Part, Plan, Workload, compile_etcdbench,
                       compile_zkbench, lockbench, ratio, run)
from servers import Ensemble

SYSTEMS = ("lockd", "ZooKeeper", "etcd")
# The mixed workload is last, so that its data doesn't affect the others.
ORDER = (LOCK_LATENCY, LOCKS, HANDOFFS, PUT_LATENCY, PUTS, GETS, STALE_GETS, MIXED)
WARMUP_SECONDS = 2
ATTEMPTS_MAX = 3
# ZooKeeper's plain read may be stale.
ZKBENCH_NAMES = {"get": "syncget", "stale-get": "get"}
# The unmeasured load with which a new JVM compiles its hot code.
JIT_CLIENTS = 64
JIT_SECONDS = {"app": 10, "put": 8, "lock": 8, "syncget": 6}


@dataclasses.dataclass(frozen=True)
class Comparison:
    """A table's rows, and how to start each system.  etcd and ZooKeeper get an empty folder."""

    rows: Sequence[Workload]
    lockd: Callable[[], contextlib.AbstractContextManager[list[str]]]  # Yields lockbench's options.
    etcd: Callable[[pathlib.Path], cells.Etcd]
    zookeeper: Callable[[pathlib.Path], Ensemble]
    client_options: Callable[[], list[str]]  # For etcdbench and zkbench.

    def part(self) -> Part:
        return Part({**servers.ZOOKEEPER_NEEDS, **servers.ETCD_NEEDS}, self.measure, self.table)

    def measure(self, plan: Plan) -> Iterator[Figure]:
        """Yields only complete rounds, so that an interrupted run saves comparable figures."""
        compile_zkbench(plan.folder)
        compile_etcdbench(plan.folder)
        with contextlib.closing(Turns(self, plan)) as turns:
            for number in range(1, plan.rounds + 1):
                start = time.monotonic()
                yield from [*turns.lockd(), *retried(turns.etcd), *retried(turns.zookeeper)]
                print(f"Round {number} took {time.monotonic() - start:.0f} s.", file=sys.stderr)

    def table(self, figures: Figures) -> Iterator[Sequence[str]]:
        yield ("Workload", "Clients", *SYSTEMS,
               *(f"Times better than {peer}" for peer in SYSTEMS[1:]))
        for workload in self.rows:
            if workload is MIXED and MIXED.name not in figures:  # Older files of --save lack it.
                continue
            ours, *peers = (figures[workload.name][system] for system in SYSTEMS)
            yield (workload.title, str(workload.clients), *map(workload.format, (ours, *peers)),
                   *(ratio(peer, ours) if workload.is_latency else ratio(ours, peer)
                     for peer in peers))


class Turns:
    """Each system's turn.  ZooKeeper runs until close(), so that it keeps its compiled code."""

    def __init__(self, comparison: Comparison, plan: Plan) -> None:
        self.comparison = comparison
        self.plan = plan
        self.workloads = sorted(comparison.rows, key=ORDER.index)
        self.ensemble: Ensemble | None = None
        self.cleanup = contextlib.ExitStack()

    def lockd(self) -> Iterator[Figure]:
        for workload in self.workloads:
            with self.comparison.lockd() as options:
                yield workload.name, "lockd", lockbench(
                    workload, self.plan.seconds, self.plan.warmup(WARMUP_SECONDS), *options)

    def etcd(self) -> Iterator[Figure]:
        with tempfile.TemporaryDirectory() as folder, \
                servers.running(self.comparison.etcd(pathlib.Path(folder))) as cell:
            for workload in self.workloads:
                hosts = cell.endpoints.split(",")
                if workload.is_latency:
                    leader = cell.leader()
                    assert leader is not None, "etcd has lost its leader"
                    hosts = [hosts[leader - 1]]
                yield workload.name, "etcd", self._generate_load(
                    "etcdbench", hosts, workload.operation, workload)

    def zookeeper(self) -> Iterator[Figure]:
        try:
            ensemble = self.ensemble = self.ensemble or self._start_zookeeper()
            for workload in self.workloads:
                hosts = ensemble.hosts.split(",")
                if workload.is_latency:  # The only client connects to the first host.
                    hosts.insert(0, hosts.pop(ensemble.ports.index(ensemble.master())))
                operation = ZKBENCH_NAMES.get(workload.operation, workload.operation)
                yield workload.name, "ZooKeeper", self._generate_load(
                    "zkbench", hosts, operation, workload)
        except Failure:
            self.close()
            raise

    def close(self) -> None:
        self.ensemble = None
        self.cleanup.close()

    def _start_zookeeper(self) -> Ensemble:
        folder = pathlib.Path(self.cleanup.enter_context(tempfile.TemporaryDirectory()))
        ensemble: Ensemble = self.cleanup.enter_context(self.comparison.zookeeper(folder))
        if self.plan.warm:
            for operation, seconds in JIT_SECONDS.items():
                run(self.plan.folder / "zkbench", *self.comparison.client_options(), "-w", 0,
                    ensemble.hosts, operation, JIT_CLIENTS, seconds)
        return ensemble

    def _generate_load(self, program: str, hosts: Sequence[str], operation: str,
                       workload: Workload) -> float:
        plan = self.plan
        figure = float(run(plan.folder / program, *self.comparison.client_options(),
                           *(["-l"] if workload.is_latency else []),
                           "-w", plan.warmup(WARMUP_SECONDS), ",".join(hosts), operation,
                           workload.clients, plan.seconds, seconds=plan.seconds))
        if figure == 0:
            raise Failure(f"{program} {workload.name} completed no operation")
        return figure


def retried(turn: Callable[[], Iterator[Figure]]) -> list[Figure]:
    """Repeats a turn that fails.  ZooKeeper sometimes stalls until its client times out."""
    for _ in range(ATTEMPTS_MAX - 1):
        try:
            return list(turn())
        except Failure as failure:
            print(f"{failure}\nRepeating the turn with new servers.", file=sys.stderr)
    return list(turn())

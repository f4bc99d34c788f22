# SPDX-License-Identifier: Apache-2.0
"""part_peers.py -- lockd beside ZooKeeper and etcd.  Only one system runs at a time."""

from __future__ import annotations

import os
import pathlib
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence

import servers
from measuring import (GETS, HANDOFFS, LOCK_LATENCY, LOCKS, PUT_LATENCY, PUTS, STALE_GETS, Failure,
                       Figure, Figures, Part, Plan, Workload, compile_zkbench, lockbench, ratio,
                       run)
from sandbox import HERE

SYSTEMS = ("lockd", "ZooKeeper", "etcd")
ROWS = (PUT_LATENCY, LOCK_LATENCY, PUTS, GETS, STALE_GETS, LOCKS, HANDOFFS)
TURN = (LOCK_LATENCY, LOCKS, HANDOFFS, PUT_LATENCY, PUTS, GETS, STALE_GETS)  # In this order.
WARMUP_SECONDS = 2
ATTEMPTS_MAX = 3
# ZooKeeper's plain read may be stale.
ZKBENCH_NAMES = {"get": "syncget", "stale-get": "get"}
# The unmeasured load with which a new JVM compiles its hot code.
JIT_CLIENTS = 64
JIT_SECONDS = {"put": 8, "lock": 8, "syncget": 6}


def compile_etcdbench(folder: pathlib.Path) -> None:
    """Uses Debian's sources of etcd, and downloads nothing."""
    cache = os.environ.get("GOCACHE", folder / "go-cache")
    run("env", "GO111MODULE=off", "GOPATH=/usr/share/gocode", f"GOCACHE={cache}",
        "go", "build", "-o", folder / "etcdbench", HERE / "etcdbench.go")


def generate_load(plan: Plan, program: str, hosts: str, operation: str,
                  workload: Workload) -> float:
    figure = float(run(plan.folder / program, *(["-l"] if workload.is_latency else []),
                       "-w", plan.warmup(WARMUP_SECONDS), hosts, operation, workload.clients,
                       plan.seconds, seconds=plan.seconds))
    if figure == 0:
        raise Failure(f"{program} {workload.name} completed no operation")
    return figure


def measure_lockd(plan: Plan) -> Iterator[Figure]:
    for workload in TURN:
        yield workload.name, "lockd", lockbench(workload, plan.seconds, plan.warmup(WARMUP_SECONDS))


def measure_etcd(plan: Plan) -> Iterator[Figure]:
    with tempfile.TemporaryDirectory() as folder, servers.etcd(pathlib.Path(folder)) as cell:
        for workload in TURN:
            hosts = cell.endpoints
            if workload.is_latency:
                leader = cell.leader()
                assert leader is not None, "etcd has lost its leader"
                hosts = hosts.split(",")[leader - 1]
            yield workload.name, "etcd", generate_load(plan, "etcdbench", hosts,
                                                       workload.operation, workload)


def measure_zookeeper(plan: Plan) -> Iterator[Figure]:
    with tempfile.TemporaryDirectory() as folder, \
            servers.ensemble("zookeeper", pathlib.Path(folder)) as ensemble:
        if plan.warm:
            for operation, seconds in JIT_SECONDS.items():
                run(plan.folder / "zkbench", "-w", 0, ensemble.hosts, operation, JIT_CLIENTS,
                    seconds)
        for workload in TURN:
            hosts = ensemble.hosts.split(",")
            if workload.is_latency:  # The only client connects to the first host.
                hosts.insert(0, hosts.pop(ensemble.ports.index(ensemble.master())))
            operation = ZKBENCH_NAMES.get(workload.operation, workload.operation)
            yield workload.name, "ZooKeeper", generate_load(plan, "zkbench", ",".join(hosts),
                                                            operation, workload)


def retried(turn: Callable[[Plan], Iterator[Figure]], plan: Plan) -> list[Figure]:
    """Repeats a turn that fails.  ZooKeeper sometimes stalls until its client times out."""
    for _ in range(ATTEMPTS_MAX - 1):
        try:
            return list(turn(plan))
        except Failure as failure:
            print(f"{failure}\nRepeating the turn with new servers.", file=sys.stderr)
    return list(turn(plan))


def measure(plan: Plan) -> Iterator[Figure]:
    compile_zkbench(plan.folder)
    compile_etcdbench(plan.folder)
    for _ in range(plan.rounds):
        yield from measure_lockd(plan)
        yield from retried(measure_etcd, plan)
        yield from retried(measure_zookeeper, plan)


def table(figures: Figures) -> Iterator[Sequence[str]]:
    yield ("Workload", "Clients", *SYSTEMS, *(f"Times better than {peer}" for peer in SYSTEMS[1:]))
    for workload in ROWS:
        ours, *peers = (figures[workload.name][system] for system in SYSTEMS)
        yield (workload.title, str(workload.clients), *map(workload.format, (ours, *peers)),
               *(ratio(peer, ours) if workload.is_latency else ratio(ours, peer) for peer in peers))


PART = Part({**servers.ZOOKEEPER_NEEDS, **servers.ETCD_NEEDS}, measure, table)

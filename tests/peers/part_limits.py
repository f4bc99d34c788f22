# SPDX-License-Identifier: Apache-2.0
"""part_limits.py -- lockd beside programs that do only what the sockets or the disk require."""

from __future__ import annotations

import csv
from collections.abc import Iterator, Sequence

import servers
from measuring import (GETS, HANDOFFS, PUT_LATENCY, PUTS, Figure, Figures, Part, Plan, Workload,
                       compile_c, lockbench, ratio, run)

LIMITS = {
    GETS: "Bare echo",
    PUTS: "One Redis that syncs every write",
    PUT_LATENCY: "Floor of three synced disks",
    HANDOFFS: "One handoff per latency of the floor",
}
# redis-benchmark takes a number of requests instead of a duration.
REDIS_REQUESTS_PER_SECOND = 60000


def measure_redis(plan: Plan) -> float:
    output = run("redis-benchmark", "-t", "set", "-c", PUTS.clients, "-r", PUTS.clients, "-d", 256,
                 "-n", plan.seconds * REDIS_REQUESTS_PER_SECOND, "--csv", seconds=plan.seconds)
    return float(next(csv.DictReader(output.splitlines()))["rps"])


def measure(plan: Plan) -> Iterator[Figure]:
    def lockd(workload: Workload) -> Figure:
        return workload.name, "lockd", lockbench(workload, plan.seconds, plan.warmup(1))

    def limit(*command: object) -> float:
        return float(run(*command, plan.seconds, seconds=plan.seconds))

    echo, floor = compile_c("echo", plan.folder), compile_c("floor", plan.folder)
    with servers.redis(plan.folder):
        for _ in range(plan.rounds):
            yield PUTS.name, "limit", measure_redis(plan)
            yield lockd(PUTS)
            yield lockd(GETS)
            yield GETS.name, "limit", limit(echo, GETS.clients)
            floor_us = limit(floor, plan.folder)
            yield PUT_LATENCY.name, "limit", floor_us
            yield lockd(PUT_LATENCY)
            yield HANDOFFS.name, "limit", 1e6 / floor_us
            yield lockd(HANDOFFS)


def table(figures: Figures) -> Iterator[Sequence[str]]:
    yield "Workload", "Clients", "lockd", "Limit", "Set by", "lockd / limit"
    for workload, description in LIMITS.items():
        ours, limit = (figures[workload.name][system] for system in ("lockd", "limit"))
        yield (workload.title, str(workload.clients), workload.format(ours),
               workload.format(limit), description, ratio(ours, limit))


PART = Part({**servers.C_NEEDS, **servers.REDIS_NEEDS}, measure, table)

# SPDX-License-Identifier: Apache-2.0
"""native_clients.py -- lock cycles over one connection, in lockbench and in Go, Java and Node.

    tools/dev/clients.sh bench

The programs take turns on one plain cell of three replicas.
"""

from __future__ import annotations

import json
import statistics

from harness.cell import Cell
from harness.drivers import LANGUAGES, command
from harness.outcome import ok
from harness.programs import LOCKCTL, run

ROUNDS = 3
WARMUP_S, MEASURED_S = 6, 4  # The compilers of Java and Node need the warm-up.


def rate(cell: Cell, program: str, tasks: int) -> float:
    if program == "lockbench":
        report = ok(run(LOCKCTL.with_name("lockbench"), "lock", "--json", "--connections", 1,
                        "--clients", tasks, "--warmup", 1, "--seconds", MEASURED_S,
                        "--endpoints", cell.endpoints))
        return float(json.loads(report)["ops_per_s"])
    return float(ok(run("env", f"LOCKD_ENDPOINTS={cell.endpoints}", *command(program, jvm=()),
                        "bench", tasks, 1000 * WARMUP_S, 1000 * MEASURED_S)))


def main() -> None:
    with Cell(plain=True) as cell:
        cell.start()
        print("tasks  program    cycles/s  ratio to lockbench in each round")
        for tasks in 1, 16, 64:
            rounds = [{program: rate(cell, program, tasks) for program in ("lockbench", *LANGUAGES)}
                      for _ in range(ROUNDS)]
            for program in rounds[0]:
                median = statistics.median(each[program] for each in rounds)
                ratios = " ".join(f"{each[program] / each['lockbench']:.2f}" for each in rounds)
                print(f"{tasks:5}  {program:<9}  {median:8.0f}  {ratios}", flush=True)


main()

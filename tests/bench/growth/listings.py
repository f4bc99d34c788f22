# SPDX-License-Identifier: Apache-2.0
"""listings.py -- what each listing of lockctl costs at one size, and at ten times that size."""

from __future__ import annotations

import contextlib
import os
import pathlib
import subprocess
from typing import Callable

from harness.cell import LOCKCTL, Cell
from harness.crowd import Crowd

RATIO_MAX = 20
RUNS = 3  # The fastest counts.
WAITS_MAX = 10000  # On one connection.


def server_ms(cell: Cell) -> float:
    tasks = pathlib.Path(f"/proc/{cell.replicas[0].process.pid}/task")
    return sum(int(path.read_text().split()[0]) for path in tasks.glob("*/schedstat")) / 1e6


def cost_ms(cell: Cell, command: str) -> tuple[float, float]:
    """The processor time of lockctl, and of the replica."""
    before = server_ms(cell)
    with subprocess.Popen([LOCKCTL, "--endpoints", cell.endpoints, *command.split()],
                          stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as process:
        _, status, usage = os.wait4(process.pid, 0)
        assert process.stderr is not None and status == 0, (command, process.communicate())
    return 1000 * (usage.ru_utime + usage.ru_stime), server_ms(cell) - before


Connect = Callable[[], Crowd]


def files(connect: Connect, count: int) -> None:
    connect().directories(["d"])
    connect().files(f"d/{i}" for i in range(count))


def directories(connect: Connect, count: int) -> None:
    connect().directories(["d", *(f"d/{i}" for i in range(count))])


def writes(connect: Connect, count: int) -> None:
    connect().files(["once", *("f" for _ in range(count))])


def locks(connect: Connect, count: int) -> None:
    crowd = connect()
    session, = crowd.sessions(1)
    crowd.directories(["d"])
    crowd.hold((session, f"d/{i}") for i in range(count))


def holders(connect: Connect, count: int) -> None:
    crowd = connect()
    session, = crowd.sessions(1)
    crowd.hold(((session, "f") for _ in range(count)), mode="shared")


def waiters(connect: Connect, count: int) -> None:
    crowd = connect()
    holder, *sessions = crowd.sessions(1 + count)
    crowd.hold([(holder, "f")])
    for first in range(0, count, WAITS_MAX):
        connect().wait([(session, "f") for session in sessions[first:first + WAITS_MAX]])


def quotas(connect: Connect, count: int) -> None:
    connect().quotas([f"{i}" for i in range(count)])


def access_lists(connect: Connect, count: int) -> None:
    """A tenth as many, because each is read by itself."""
    connect().directories(["acl", "acl/credentials"])
    connect().files(f"acl/{i}" for i in range(count // 10))
    connect().files(f"acl/credentials/{i:016x}" for i in range(count // 10))


LISTINGS: tuple[tuple[Callable[[Connect, int], None], tuple[str, ...]], ...] = (
    (files, ("ls d", "ls -r d", "export d -", "history -r d", "rm -r d")),
    (directories, ("ls -r d", "rm -r d")),
    (writes, ("history f", "history once")),
    (locks, ("locks", "locks --deadlocks", "history -r d")),
    (holders, ("locks f", "history f")),
    (waiters, ("locks f", "locks --deadlocks", "top --once")),
    (quotas, ("quota",)),
    (access_lists, ("acl ls", "credential list")),
)


def costs_ms(fill: Callable[[Connect, int], None], commands: tuple[str, ...],
             count: int) -> list[tuple[float, ...]]:
    with Cell(1, plain=True) as cell, contextlib.ExitStack() as crowds:
        cell.start()
        fill(lambda: crowds.enter_context(Crowd(cell)), count)
        runs = [[cost_ms(cell, command) for _ in range(1 if command.startswith("rm") else RUNS)]
                for command in commands]
        return [tuple(min(column) for column in zip(*each)) for each in runs]


def measure_listings(count: int) -> bool:
    """Prints a Markdown table.  False: a listing has grown too fast."""
    print(f"| {count:,} and {10 * count:,} | listing | lockctl, ms | ratio | replica, ms | ratio |")
    print("|---|---|---|---|---|---|")
    linear = True
    for fill, commands in LISTINGS:
        for command, small, large in zip(commands, costs_ms(fill, commands, count),
                                         costs_ms(fill, commands, 10 * count)):
            figures = " | ".join(f"{a:.0f}, {b:.0f} | {b / a:.1f}" for a, b in zip(small, large))
            print(f"| {fill.__name__.replace('_', ' ')} | `{command}` | {figures} |", flush=True)
            linear = linear and all(b <= RATIO_MAX * a for a, b in zip(small, large))
    return linear

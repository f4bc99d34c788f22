# SPDX-License-Identifier: Apache-2.0
"""program.py ENDPOINTS threads|asyncio -- a client that executes one command for each line of its
input, and prints the result.  Both are JSON."""

from __future__ import annotations

import asyncio
import inspect
import json
import statistics
import sys
import time
from typing import Any

import lockd
import lockd.aio


async def result_of(call: Any) -> Any:
    return await call if inspect.isawaitable(call) else call


class Commands:
    def __init__(self, cell: Any) -> None:
        self.cell = cell
        self.held: Any = None

    async def lock(self, name: str) -> int:
        self.held = self.cell.lock(name)
        enter = getattr(self.held, "__aenter__", None) or self.held.__enter__
        return int((await result_of(enter())).token)

    async def put(self, name: str, text: str) -> None:
        await result_of(self.cell.put(name, text))

    async def get(self, name: str, level: str, max_age: float | None = None) -> str:
        return str((await result_of(self.cell.get(name, level=level, max_age=max_age))).text)

    async def median_ms(self, count: int, command: list[Any], before: Any = None) -> float:
        """`before` is a command that precedes each run, and isn't timed."""
        times = []
        for _ in range(count):
            if before is not None:
                await self.execute(before)
            start = time.perf_counter()
            await self.execute(command)
            times.append(1000 * (time.perf_counter() - start))
        return statistics.median(times)

    async def execute(self, command: list[Any]) -> Any:
        return await getattr(self, command[0])(*command[1:])


async def main() -> None:
    package: Any = lockd.aio if sys.argv[2] == "asyncio" else lockd
    commands = Commands(package.connect(sys.argv[1], timeout=40, lease=60, connect_timeout=4))
    while line := await asyncio.to_thread(sys.stdin.readline):
        print(json.dumps(await commands.execute(json.loads(line))), flush=True)


asyncio.run(main())

# SPDX-License-Identifier: Apache-2.0
"""Programs that want one lock, while masters die and hang and programs are paused.

Each program logs when it works under the lock: CLOCK_MONOTONIC, its name, and the token.  The clock
is the same for all, so the log shows whether two have ever worked at the same time.  A program
reads the clock before it checks the lock, so it held the lock at that time even if it was paused.
"""

from __future__ import annotations

import pathlib
import random
import signal
import subprocess
import sys
import time
from typing import Iterator, List, Tuple

import pytest
from harness.cell import Cell
from harness.tap import wait_for

THREADS = """
import lockd, sys, time
log = open(sys.argv[2], "a", buffering=1)
with lockd.connect(sys.argv[1], lease=1, timeout=30) as cell:
    while True:
        try:
            with cell.lock("chaos/lock") as held:
                for _ in range(20):
                    now = time.monotonic()
                    held.check()
                    log.write(f"{now} {held.token}\\n")
                    time.sleep(0.002)
        except lockd.Error:
            pass
"""
LOOP = """
import asyncio, lockd.aio, sys, time
log = open(sys.argv[2], "a", buffering=1)
async def main():
    async with lockd.aio.connect(sys.argv[1], lease=1, timeout=30) as cell:
        while True:
            try:
                async with cell.lock("chaos/lock") as held:
                    for _ in range(20):
                        now = time.monotonic()
                        held.check()
                        log.write(f"{now} {held.token}\\n")
                        await asyncio.sleep(0.002)
            except lockd.Error:
                pass
asyncio.run(main())
"""


@pytest.fixture
def programs(three: Cell, tmp_path: pathlib.Path) -> Iterator[List[subprocess.Popen[bytes]]]:
    started = [subprocess.Popen([sys.executable, "-c", source, three.endpoints,
                                 str(tmp_path / f"{number}.log")], stderr=subprocess.DEVNULL)
               for number, source in enumerate((THREADS, LOOP, THREADS, LOOP))]
    yield started
    for program in started:
        program.kill()
        program.wait()


def steps(folder: pathlib.Path) -> List[Tuple[float, int, str]]:
    """What all programs did, in order.  The last line of a log may be incomplete."""
    return sorted((float(line.split()[0]), int(line.split()[1]), log.name)
                  for log in folder.glob("*.log") for line in log.read_text().split("\n")[:-1])


@pytest.mark.parametrize("seed", range(2))
def test_there_are_never_two_holders(three: Cell, programs: List[subprocess.Popen[bytes]],
                                     tmp_path: pathlib.Path, seed: int) -> None:
    def wait_for_all() -> None:
        begun = time.monotonic()
        wait_for("all programs to work", lambda: len(programs) == len(
            {name for at, _, name in steps(tmp_path) if at > begun}), 25, every=0.2)

    chance = random.Random(seed)
    wait_for_all()
    for _ in range(5):
        time.sleep(chance.uniform(0.1, 0.7))
        fault = chance.choice(["kill", "hang", "pause"])
        if fault == "pause":
            program = chance.choice(programs)
            program.send_signal(signal.SIGSTOP)
            time.sleep(chance.uniform(0.5, 1.5))
            program.send_signal(signal.SIGCONT)
        else:
            master = three.master()
            master.kill() if fault == "kill" else master.pause()
            time.sleep(chance.uniform(0.2, 1.2))
            master.start() if fault == "kill" else master.resume()
    wait_for_all()
    assert all(program.poll() is None for program in programs)
    found = steps(tmp_path)
    for (before, token, _), (after, next_token, _) in zip(found, found[1:]):
        assert next_token >= token, f"{token} worked at {after}, after {next_token} at {before}"

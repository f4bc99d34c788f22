# SPDX-License-Identifier: Apache-2.0
"""Each scenario of tools/conformance fails the clients of broken_clients.py that are meant for it.

All trials run in this process, which saves starting the kit for each of them.
"""

from __future__ import annotations

import asyncio
import pathlib
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[3] / "tools" / "conformance"))

from scenarios import SCENARIOS
from trial import Trial

from broken_clients import MISTAKES, Mistake
from harness.tap import case, main, note

BY_NAME = {scenario.name: scenario for scenario in SCENARIOS}


async def verdict(mistake: Mistake, name: str, starts: asyncio.Semaphore) -> str | None:
    """Returns a complaint unless the client fails the scenario for the expected reason.

    A delay can hide a mistake, for example by moving a grant out of the lease's last percent, or
    make the client fail for another reason.  A trial is therefore repeated before it counts."""
    for _ in range(3):
        trial = Trial(BY_NAME[name], mistake.command(), starts, mistake.slow)
        reason = await trial.run()
        if reason is not None and mistake.fails[name] in reason:
            return None
        note(f'a client that {mistake.name}, in "{name}": {reason or "passed"}')
    return f"{mistake.name}: {name}"


@case("each scenario has a broken client")
def _() -> None:
    covered = {name for mistake in MISTAKES for name in mistake.fails}
    assert covered == set(BY_NAME), covered ^ set(BY_NAME)
    assert len(BY_NAME) == len(SCENARIOS)


@case("each broken client fails its scenarios, for the expected reason", seconds=90)
def _() -> None:
    async def play_all() -> list[str | None]:
        starts = asyncio.Semaphore(2)
        return await asyncio.gather(*(verdict(mistake, name, starts)
                                      for mistake in MISTAKES for name in mistake.fails))

    complaints = list(filter(None, asyncio.run(play_all())))
    assert not complaints, complaints


main()

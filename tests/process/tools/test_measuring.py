# SPDX-License-Identifier: Apache-2.0
"""pairs.py and timeline.py of tests/bench run with a real cell.  Their figures don't matter."""

import pathlib
import re
import sys

from harness.cell import LOCKD, run
from harness.tap import case, main

BENCH = pathlib.Path(__file__).resolve().parents[2] / "bench"
BUILD = LOCKD.parents[1]


def output_of(script: str, *arguments: object) -> str:
    done = run(sys.executable, BENCH / script, *arguments, timeout=100)
    assert done.returncode == 0, done.stderr.decode()
    return done.stdout.decode()


@case("pairs.py prints each ratio within its range", seconds=120)
def _() -> None:
    text = output_of("pairs.py", "--pairs", 5, BUILD, BUILD, "--", "get", "--seconds", 0.1,
                     "--level", "stale")
    ratios = re.findall(r"([\d.]+) \(([\d.]+) to ([\d.]+)\)", text)
    assert len(ratios) >= 3, text
    assert all(float(low) - 0.01 <= float(at) <= float(high) + 0.01 for at, low, high in ratios)


@case("timeline.py draws every thread, and each step takes time", seconds=120)
def _() -> None:
    text = output_of("timeline.py", "--seconds", 1, BUILD)
    assert len(re.findall(r"^.{17}[.srqw=]{72}$", text, re.MULTILINE)) == 7, text
    steps = [int(us) for us in re.findall(r"\| (-?\d+) \|$", text, re.MULTILINE)]
    assert len(steps) == 9 and min(steps) > 0, text


main()

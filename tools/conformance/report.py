# SPDX-License-Identifier: Apache-2.0
"""report.py -- prints the outcome of each scenario, and the summary."""

from __future__ import annotations

import textwrap
from typing import Sequence

from scenarios import SCENARIOS, needed
from trial import Scenario, Trial

WIDTH = 96


def _paragraph(text: str) -> str:
    return textwrap.fill(text, WIDTH, initial_indent="    ", subsequent_indent="    ",
                         break_long_words=False, break_on_hyphens=False)


def print_outcome(scenario: Scenario, reason: str | None, trial: Trial, verbose: bool) -> None:
    """`reason` is None if the client passed."""
    if reason is None:
        print(f"ok      {scenario.name}", flush=True)
        return
    print(f"not ok  {scenario.name}: {reason}")
    print(_paragraph(f"A right client {scenario.right}.  See {scenario.page}."), flush=True)
    if verbose:
        print("    Seconds, replica and connection, and the lines received (>) and sent (<):")
        for line in trial.record.lines:
            print(f"    {line}")


def print_summary(failed: Sequence[Scenario], chosen: Sequence[Scenario],
                  left_out: Sequence[Scenario], seconds: float, verbose: bool) -> None:
    if SCENARIOS[0] in failed and len(chosen) > 1:
        print(f"\nThe other {len(chosen) - 1} scenarios were not played: correct this first.")
    else:
        print(f"\n{len(chosen) - len(failed)} of {len(chosen)} scenarios passed in {seconds:.0f} s")
    if left_out:
        print(f"Left out, because they need more of the client: {len(left_out)}.  "
              f"Add them with --can {needed(left_out)} or --all.")
    if failed and not verbose:
        print(f'To see the lines exchanged, add --verbose --only "{failed[0].name}".')

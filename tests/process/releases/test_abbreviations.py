# SPDX-License-Identifier: Apache-2.0
"""Every abbreviation of a long option that a release accepted keeps its meaning.

If a new option captures one, give its row in lockctl's table a higher `rank`.  In the
other programs, give the older option a hidden alias.
"""

import pathlib
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "released"))

import abbreviations
from harness.cell import LOCKCTL, LOCKD, run
from harness.outcome import ok
from harness.tap import case, main

BUILD = LOCKD.parents[1]


@case("every abbreviation that a release accepted means the same option", seconds=240)
def _():
    changed = [f"{command} --{prefix} is no longer --{option.name}"
               for command, options in abbreviations.read().items()
               for option in options for prefix in option.prefixes()
               if not abbreviations.means(BUILD, command, prefix, option)]
    assert not changed, "\n".join(changed)


@case("--h prints the help of the command, also beside --holders and --http")
def _():
    for command in ((LOCKCTL, "lock"), (LOCKCTL, "put"), (LOCKD,)):
        assert ok(run(*command, "--h")) == ok(run(*command, "--help")), command


@case("an ambiguous abbreviation is refused with the options that it fits")
def _():
    done = run(LOCKCTL, "lock", "--t", "l")
    assert done.returncode == 64 and b"--try or --timeout" in done.stderr, done


main()

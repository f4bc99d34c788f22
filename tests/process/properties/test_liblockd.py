# SPDX-License-Identifier: Apache-2.0
"""Random calls of liblockd from several threads on one session; rounds.py has the method."""

from harness.programs import BUILD, ENVIRONMENT
from harness.tap import case, main
from properties.rounds import SECONDS, cells, run_seeds

SITUATIONS = {
    "acquire: cancelled", "acquire: unknown", "cancelled too late", "release: unknown",
    "cached read", "open: ok", "close_handle: ok",
}


@case("threads that share a session hold what the model says", seconds=SECONDS)
def _():
    with cells() as (cell, group):
        run_seeds(cell, group, "c", [BUILD / "tests/process/properties/callers"], ENVIRONMENT,
                  SITUATIONS)


main()

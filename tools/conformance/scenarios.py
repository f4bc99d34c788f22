# SPDX-License-Identifier: Apache-2.0
"""scenarios.py -- the table of all scenarios.

To add a scenario, write a function and a row in one of the files imported here, and a client that
fails it in tests/process/libraries/broken_clients.py.  The function scripts the cell and calls the
methods of Trial, which judge the client.  Keep a scenario to one rule, so that a client fails only
where it is wrong.
"""

from __future__ import annotations

from typing import Sequence

import scenarios_commands
import scenarios_group
import scenarios_hold
import scenarios_watch
from trial import Scenario

ABILITIES = ("cycles", "cancel", "watch", "group")  # The words of --can.

SCENARIOS = [*scenarios_hold.SCENARIOS, *scenarios_commands.SCENARIOS, *scenarios_watch.SCENARIOS,
             *scenarios_group.SCENARIOS]


def needed(scenarios: Sequence[Scenario]) -> str:
    """The argument of --can that adds these scenarios."""
    return ",".join(word for word in ABILITIES if any(word in entry.needs for entry in scenarios))

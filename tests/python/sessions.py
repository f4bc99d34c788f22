# SPDX-License-Identifier: Apache-2.0
"""The sessions of a cell, as an operator sees them."""

from __future__ import annotations

import json
from typing import Set

from harness.cell import Cell
from harness.tap import wait_for


def sessions(cell: Cell) -> Set[str]:
    done = cell.admin("-o", "json", "sessions")
    assert done.returncode == 0, done.stderr
    return {json.loads(line)["session"] for line in done.stdout.splitlines()}


def wait_closed(cell: Cell, before: Set[str]) -> None:
    """Fails if a session stays that isn't in `before`.  Its lease must outlast the wait.  On a busy
    machine, a program may end before the cell has executed its last request."""
    wait_for("the sessions to be closed", lambda: sessions(cell) <= before)

# SPDX-License-Identifier: Apache-2.0
"""The sessions of a cell, as an operator sees them."""

from __future__ import annotations

import json
from typing import Set

from harness.cell import Cell


def sessions(cell: Cell) -> Set[str]:
    done = cell.admin("-o", "json", "sessions")
    assert done.returncode == 0, done.stderr
    return {json.loads(line)["session"] for line in done.stdout.splitlines()}

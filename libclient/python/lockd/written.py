# SPDX-License-Identifier: Apache-2.0
"""The step with which a write waits for the mirrors of its cell object."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Iterable

if TYPE_CHECKING:
    from lockd.core import Deadline


@dataclass
class Written:
    """Continue when the mirrors show these nodes as the cell has just acknowledged them, or when
    the deadline is over.  This step never fails."""

    paths: Iterable[bytes]  # Full names.
    deadline: Deadline

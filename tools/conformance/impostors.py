# SPDX-License-Identifier: Apache-2.0
"""impostors.py -- replicas that claim to serve, but aren't the master of the client's cell."""

from __future__ import annotations

from cell import EPOCH_STEP, NAME, Cell
from trial import Misbehaved, Trial


class Impostors:
    """Masters of a `foreign` cell, or else stale masters, for the first two addresses.  Create
    them before the client starts, because this makes the third replica the true master."""

    def __init__(self, t: Trial, foreign: bool) -> None:
        self.t = t
        self.foreign = foreign
        self.cells = [Cell(lambda *_: None, "foreign" if foreign else NAME) for _ in range(2)]
        for cell in self.cells:
            if foreign:
                cell.epoch = 9 * EPOCH_STEP  # The epoch doesn't give it away.
            else:
                cell.id, cell.deposed = t.cell.id, True
        t.cell.elect(3)

    async def appear(self, seconds: float) -> None:
        """Breaks the client's connections.  The true cell then has no master until the client has
        reached an impostor, for at most `seconds`."""
        t = self.t
        t.cell.elect(0)
        t.replicas.cut()
        for number, cell in enumerate(self.cells, 1):
            t.replicas.misdirect(number, cell)
        await t.pause(seconds, unless=lambda: any(cell.calls for cell in self.cells))
        t.cell.elect(3)

    def misused(self) -> list[str]:
        """The methods that the client shouldn't have sent to them."""
        return [method for cell in self.cells for method in cell.calls
                if method not in ("cell.status", "client.identify")]

    def check_unused(self) -> None:
        for method in self.misused():
            what = "another cell's name" if self.foreign else "a lower epoch than before"
            raise Misbehaved(f"it sent {method} to a replica whose status has {what}")

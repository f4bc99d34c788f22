# SPDX-License-Identifier: Apache-2.0
"""group.py -- a group of two scripted cells.

All of the client's names are stored in one cell.  They start in the first cell, and a scenario can
move them to the second, in the steps of a real move.
"""

from __future__ import annotations

import secrets

from cell import Cell
from protocol import Members, Refused
from records import Session

REVISION_JUMP = 2**20
PAUSE_MS = 200


class Group:
    def __init__(self, first: Cell, second: Cell) -> None:
        self.name = "sharded"
        self.epoch = 2
        self.first, self.second = first, second
        self.owner = first
        self.paused = False  # The owner refuses the names.
        self.announced = False  # The first cell asks its sessions to bind.
        self.ticket = ""  # If it is set, the second cell awaits it in group.take.
        first.group = second.group = self
        second.revision = REVISION_JUMP

    # ------------------------------------------------------------ what the scenario does

    def can_move(self) -> bool:
        """Whether all holders have named a partner in the second cell."""
        partners = [claim.session.partner for claim in self.first.claims()]
        return all(partner is not None and partner[0] == self.second.id for partner in partners)

    def move(self, needs_ticket: bool = False) -> None:
        """With `needs_ticket`, the second cell serves the names only after group.take."""
        self.owner, self.announced = self.second, False
        self.ticket = secrets.token_hex(16) if needs_ticket else ""
        if not needs_ticket:  # Otherwise the map still leads to the first cell.
            self.epoch += 1
        self.first.revision += 1
        self.second.revision += REVISION_JUMP
        self.second.watches.forget_history()
        self.first.hand_over(self.second, self._moved(self.first))
        self.first.watches.move_away()

    # ------------------------------------------------------------------- serving

    def names(self) -> list[str]:
        """What a name may have in place of `local`.  Replies use the first."""
        return [self.name, self.first.name, self.second.name]

    def map(self) -> str:
        placed = self.first if self.epoch == 2 else self.second
        return f"group {self.name}\nepoch {self.epoch}\n" + "".join(
            f"cell {cell.name} {cell.id} {int(cell is placed)} {','.join(cell.addresses)}\n"
            for cell in (self.first, self.second))

    def route(self, cell: Cell, session: Session | None) -> None:
        """Raises Refused unless `cell` serves a read, or a command of this session."""
        if cell is not self.owner or self.ticket:
            raise self._moved(cell)
        if self.paused:
            raise cell.refused("paused", retry_ms=PAUSE_MS)
        if self.announced and session is not None and session.partner is None and \
                not any(claim.session is session for claim in cell.claims()):
            raise cell.refused("paused", "the directory is about to move to another cell of the "
                               "group; not executed, bind the session to that cell and try again",
                               retry_ms=10, **self.bind_request(cell))

    def bind_request(self, cell: Cell) -> Members:
        """The members with which `cell` asks a session to bind, if it does."""
        if not self.announced or cell is not self.first:
            return {}
        return {"bind": self.second.id, "endpoints": ",".join(self.second.addresses)}

    def take(self, cell: Cell, ticket: str) -> None:
        if cell is self.second and ticket == self.ticket:
            self.ticket = ""

    def _moved(self, cell: Cell) -> Refused:
        other = self.second if cell is self.first else self.first
        ticket = {"ticket": self.ticket} if self.ticket and cell is self.first else {}
        return cell.refused("moved", f"the cell {other.name} of the group has this name; not "
                            "executed, ask that cell, or use a client that supports groups",
                            cell=other.id, endpoints=",".join(other.addresses), **ticket)

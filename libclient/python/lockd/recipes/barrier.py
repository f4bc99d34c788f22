# SPDX-License-Identifier: Apache-2.0
"""The rules of a barrier.

The file `round` has the number of the round, and a waiting party holds the ephemeral lock
`NUMBER/PARTY`, its ticket.  Parties arrive one at a time, under the lock of `round`, so each round
has exactly its number of parties.  The last one writes the next number, which the others watch.
A ticket contains its party's number of parties, unless release 0.4.0 has created it.

A party that times out writes the same number again as it deletes its ticket.  The last party writes
only if the file is unchanged since it counted, so it never counts a party that reports a timeout.
"""

from __future__ import annotations

import contextlib
import secrets
from typing import Any, Optional, Tuple

from lockd.core import Deadline
from lockd.errors import Conflict, Invalid, LockLost, NotAcquired, NotFound
from lockd.operations import Delete, If, Put
from lockd.recipes.script import C, Recipe, Script, at_most, release
from lockd.values import File

PARTIES_MAX = 1000
COMPARED_MAX = 32  # Tickets among which a party looks for one with a number of parties.
TICKET_CHECK = 1.0  # Seconds between two checks that a party's session has survived.
ARRIVAL = 1.0  # Seconds that a party may wait for the arrivals before it, whatever its timeout.


class BarrierBase(Recipe[C]):
    """Common to both kinds of Barrier."""

    def __init__(self, cell: C, name: str, parties: int, *, party: Optional[str] = None) -> None:
        """All parties must give the same number; a party that arrives with another gets Conflict.
        A dead party counts until its lease is over.  If it may be restarted sooner, give each party
        a name, so that it never counts twice.

        Raises: Invalid."""
        super().__init__(cell, name)
        if not isinstance(parties, int):
            raise TypeError(f"parties must be an int, not {type(parties).__name__}")
        if not 1 <= parties <= PARTIES_MAX:
            raise Invalid(f"parties={parties}; a barrier has 1 to {PARTIES_MAX} parties")
        if party is not None and not isinstance(party, str):
            raise TypeError(f"party must be a str, not {type(party).__name__}")
        if party is not None and (not party or "/" in party):
            raise Invalid(f"party={party!r}; it must be a name without a slash")
        self.parties = parties
        self._party = party
        self._file = f"{self._directory}/round"

    def _wait(self, timeout: Optional[float]) -> Script[int]:
        deadline = Deadline(timeout)
        watch = yield from self._retry(deadline, self._calls.watch, self._file, kinds=("content",))
        try:
            while True:
                ticket = None
                try:
                    number, ticket = yield from self._arrive(deadline)
                    if (yield from self._await_others(number, ticket, watch, deadline)):
                        return number
                except NotAcquired:
                    break
                except LockLost:
                    pass
                finally:
                    yield from release(ticket)
                if deadline.left == 0:
                    break
        finally:
            watch.close()
        raise self._timeout_error(f"{self.name}: fewer than {self.parties} parties have arrived "
                                  f"within {timeout} s")

    def _arrive(self, deadline: Deadline) -> Script[Tuple[int, Any]]:
        """Takes a ticket, and ends the round if it is the last.  Returns the round and ticket."""
        cell, left, ticket = self._calls, deadline.left, None
        door = yield cell.lock(self._file, None if left is None else max(left, ARRIVAL)).acquire()
        try:
            number = _number((yield from self._read(deadline)))
            tickets = f"{self._directory}/{number}"
            ticket = yield cell.lock(f"{tickets}/{self._party or secrets.token_hex(16)}",
                                     deadline.left, ephemeral=True).acquire()
            yield from self._agree(tickets, ticket, deadline)
            while _number(file := (yield from self._read(deadline))) == number:
                try:
                    arrived = (yield from self._retry(deadline, cell.stat, tickets)).children
                except NotFound:  # The session has ended, and with it the only ticket.
                    break
                if arrived < self.parties:
                    break
                yield from self._retry(deadline, cell.txn, Put(self._file, str(number + 1)),
                                       when=If(self._file, generation=file.generation))
            if _number(file) != number and file.stat.revision < ticket.token:
                raise LockLost(f"{self.name}: the round ended while this party was paused")
            yield from release(door)
            return number, ticket
        except BaseException:
            yield from release(ticket)
            yield from release(door)
            raise

    def _agree(self, tickets: str, ticket: Any, deadline: Deadline) -> Script[None]:
        """Compares the number of parties with one earlier ticket, since those agree."""
        cell, own = self._calls, str(self.parties).encode()
        with contextlib.suppress(NotFound):  # The session has ended, and with it the only ticket.
            for entry in (yield from self._retry(deadline, cell.list, tickets, limit=COMPARED_MAX)):
                other = b""
                with contextlib.suppress(NotFound):
                    # A party that has restarted inherits its earlier ticket.
                    is_own = ticket.name.endswith(f"/{entry.name}")
                    if entry.stat is not None and entry.stat.size > 0 and not is_own:
                        other = (yield from self._retry(deadline, cell.get,
                                                        f"{tickets}/{entry.name}")).content
                if other == own:
                    break
                if other.isdigit():
                    raise Conflict(f"{self.name}: parties={self.parties}, but the waiting parties "
                                   f"have parties={int(other)}; give all the same number")
        yield from self._retry(deadline, cell.put, ticket.name, own, if_lock=ticket)

    def _await_others(self, number: int, ticket: Any, watch: Any, deadline: Deadline
                      ) -> Script[bool]:
        """False: the round is still open, and the ticket no longer counts."""
        cell = self._calls
        while _number(file := (yield from self._read(deadline))) == number:
            if ticket.lost.is_set():
                return False
            if deadline.left == 0:
                with contextlib.suppress(LockLost):
                    return not (yield cell.txn(
                        Put(self._file, file.content), Delete(ticket.name, if_lock=ticket),
                        when=If(self._file, content=file.content)))
            while deadline.left != 0 and not ticket.lost.is_set():
                with contextlib.suppress(self._timeout_error):
                    change = yield watch.next(at_most(TICKET_CHECK, deadline))
                    if change.content != file.content:
                        break
        return True

    def _read(self, deadline: Deadline) -> Script[Any]:
        return self._retry(deadline, self._calls.get, self._file)


def _number(file: File) -> int:
    if file.content and not (file.content.isdigit() and len(file.content) < 20):
        raise Invalid(f"{file.name}: this isn't the file of a barrier; choose another name")
    return int(file.content or 0)

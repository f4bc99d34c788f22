# SPDX-License-Identifier: Apache-2.0
"""holdings.py -- a model of who holds what, which judges the history of a program's calls.

The program prints a line before each call and one after it, with the time of CLOCK_MONOTONIC:

    > ID TIME SESSION CALL NAME MODE TIMEOUT LOCK
    < ID TIME OUTCOME NUMBER

SESSION is the client's label, a dot and a number.  LOCK is the ID of the acquire whose lock the
call uses or may end, or 0.  A `look` asks the library about a lock: its outcome is `ok` if the lock
is certain to be held, `doubtful` or `not_held`, and its NUMBER is the token.  So a lock was held
from the end of its acquire to the beginning of its last successful look, however the threads ran.
"""

from __future__ import annotations

import collections
import dataclasses
import itertools
import math
from typing import Iterator

PLACES = 2
ENDLESS = -1

# What a call may return besides `ok`, if its session lives and its time doesn't run out.
OUTCOMES = {
    "acquire": {"locked", "cancelled", "conflict", "no_node", "stale"},
    "cancel": {"not_held"},
    "look": {"doubtful", "not_held"},
    "check": {"not_held"},
    "release": {"not_held"},
    "free": {"not_held"},  # Ends a lock or a wait for good.  In Python that is a release.
    "delete": {"locked", "no_node", "conflict", "stale", "not_held"},
    "read": {"no_node"},
    "write": {"not_held"},  # Fenced, and with the generation that the holder has just read.
    "late_write": {"not_held"},  # Fenced with the sequencer of an earlier holding.
    "proclaim": {"not_held"},
    "open": set(),
    "close_handle": {"stale", "no_node"},
    "free_handle": set(),
    "watch": set(),
    "open_session": set(),
    "close": set(),
    "break": set(),  # The program shuts its connections down.
}
OUT_OF_TIME = {"timeout", "unavailable", "unknown"}
SESSION_OVER = {"closed", "expired", "unknown"}
MAYBE_EXECUTED = {"ok", "unknown", "interrupted", None}  # `interrupted`: its task was cancelled.


@dataclasses.dataclass(eq=False)
class Call:
    id: int
    begin: int
    session: str
    kind: str
    name: str
    mode: str
    timeout: int
    lock: Call | None
    end: float = math.inf
    outcome: str | None = None
    number: int = 0
    # Of an acquire:
    uses: list[Call] = dataclasses.field(default_factory=list)
    token: int = 0
    sure_until: int = 0

    def __repr__(self) -> str:
        return (f"#{self.id} {self.session} {self.kind} {self.name} {self.mode} timeout "
                f"{self.timeout} lock #{self.lock.id if self.lock else 0}: {self.outcome} "
                f"{self.token or self.number} [{self.begin}, {self.end}]")

    def covers(self, begin: float, end: float) -> bool:
        """Whether the lock of this acquire was certainly held for that time."""
        return self.end <= begin and end <= self.sure_until

    def used(self, *kinds: str) -> list[Call]:
        return [use for use in self.uses if use.kind in kinds]


class History:
    """With `may_expire`, the leases are so short that sessions and locks may end at any time."""

    def __init__(self, may_expire: bool) -> None:
        self.may_expire = may_expire
        self.calls: dict[int, Call] = {}
        self.closed_at: dict[str, int] = {}

    def add(self, line: str) -> None:
        sign, number, at, *words = line.split()
        if sign == ">":
            session, kind, name, mode, timeout, lock = words
            call = Call(int(number), int(at), session, kind, name, mode, int(timeout),
                        self.calls.get(int(lock)))
            self.calls[call.id] = call
            if call.lock is not None:
                call.lock.uses.append(call)
            if kind == "close":
                self.closed_at.setdefault(session, call.begin)
            return
        call = self.calls[int(number)]
        assert call.outcome is None, f"a call has ended twice: {call}"
        call.end, call.outcome, call.number = int(at), words[0], int(words[1])
        if call.kind == "look" and call.lock is not None and call.outcome == "ok":
            assert call.number > 0 and call.lock.token in (0, call.number), f"the token: {call}"
            call.lock.token = call.number
            call.lock.sure_until = max(call.lock.sure_until, call.begin)

    def of(self, kind: str, *outcomes: str | None) -> list[Call]:
        return [call for call in self.calls.values()
                if call.kind == kind and (not outcomes or call.outcome in outcomes)]

    def may_be_over(self, session: str, at: float) -> bool:
        return self.may_expire or self.closed_at.get(session, math.inf) <= at

    # ---------------------------------------------------------- quiet points

    def claims(self) -> list[tuple[str, str, int]]:
        """What the cell must list: name, label and token, which is 0 for a waiter."""
        found = []
        for lock in self.of("acquire", "ok", None):
            looks = lock.used("look")
            if not lock.used("free") and not (looks and looks[-1].outcome == "not_held"):
                token = looks[-1].number if looks else 0
                found.append((lock.name, lock.session.partition(".")[0], token))
        return sorted(found)

    def handles(self) -> list[Call]:
        """The opens whose handles the program still has.  Their number is the instance."""
        return [call for call in self.of("open", "ok") if not call.used("free_handle") and all(
            close.outcome == "unavailable" for close in call.used("close_handle"))
            and call.session not in self.closed_at]

    def must_exist(self, handle: Call) -> bool:
        return not self.may_expire and not any(
            delete.name == handle.name and (delete.outcome != "ok" or delete.end > handle.begin)
            for delete in self.of("delete", *MAYBE_EXECUTED))

    # ----------------------------------------------------------------- rules

    def violations(self) -> Iterator[str]:
        for call in self.calls.values():
            if call.outcome is None:
                yield f"a call has never ended: {call}"
            elif not self._is_listed(call):
                yield f"the manual doesn't list this outcome: {call}"
            elif call.outcome == "not_held" and call.lock and not self._may_be_lost(call):
                yield f"a lock has ended, but not by its holder: {call}, {call.lock}"
        for locks in self._locks_by_name():
            yield from self._two_holders(locks)
            yield from self._falling_tokens(locks)
            for delete in self.of("delete", "ok"):
                yield from (f"a delete has ended a lock that stayed valid: {delete}, {lock}"
                            for lock in locks
                            if lock.name == delete.name and lock.covers(delete.begin, delete.end))
            for write in self.of("late_write", "ok"):
                if write.lock in locks and self._is_over(write.lock, write.begin, locks):
                    yield f"a former holder has written: {write}, {write.lock}"

    def _is_listed(self, call: Call) -> bool:
        outcome = call.outcome
        has_deadline = call.timeout != ENDLESS or call.used("cancel")
        if outcome in ("ok", "interrupted") or (outcome in OUT_OF_TIME and has_deadline):
            return True
        freed = any(use.begin <= call.end for use in call.used("free", "free_handle"))
        if call.kind == "proclaim" and outcome == "unknown" and call.lock and any(
                use.begin <= call.end for use in call.lock.used("release", "free", "delete")):
            return True  # A repetition could overwrite the next leader's value.
        if outcome in SESSION_OVER:
            return (outcome != "expired" and freed) or self.may_be_over(call.session, call.end)
        # In Python, the session may end between the grant and the beginning of the block.
        if call.kind == "acquire" and (outcome == "not_held"
                                       or (outcome == "wait_ended" and has_deadline)):
            return self.may_be_over(call.session, call.end)
        if call.kind == "acquire":
            return {"locked": call.timeout == 0, "cancelled": bool(call.used("cancel")),
                    "conflict": call.name == "places", "no_node": call.name == "ephemeral",
                    "stale": call.name == "ephemeral"}.get(outcome or "", False)
        return outcome in OUTCOMES[call.kind]

    def _may_be_lost(self, call: Call) -> bool:
        """Whether a call may find that its lock isn't held."""
        lock = call.lock
        assert lock is not None
        if call.kind in ("cancel", "late_write") or lock.outcome != "ok":
            return True
        # A release that fails leaves the lock to the deletes that have begun meanwhile.
        if any(use.begin <= call.end and use is not call and (
                use.kind != "delete" or use.outcome in MAYBE_EXECUTED or use.end >= call.begin)
               for use in lock.used("release", "free", "delete")):
            return True
        return lock.sure_until < call.end and self.may_be_over(lock.session, call.end)

    def _locks_by_name(self) -> list[list[Call]]:
        """The locks that were certainly held, in the order of their grants."""
        locks = collections.defaultdict(list)
        for lock in sorted(self.of("acquire", "ok"), key=lambda lock: lock.end):
            if lock.sure_until:
                locks[lock.name].append(lock)
        return list(locks.values())

    @staticmethod
    def _holders(locks: list[Call]) -> Iterator[list[Call]]:
        """The holders after each grant."""
        holders: list[Call] = []
        for lock in locks:
            holders = [other for other in holders if other.sure_until > lock.end] + [lock]
            yield holders

    def _two_holders(self, locks: list[Call]) -> Iterator[str]:
        for holders in self._holders(locks):
            modes = {holder.mode for holder in holders}
            most = {"exclusive": 1, "places": PLACES, "shared": math.inf}[holders[0].mode]
            if len(modes) > 1 or len(holders) > most:
                yield f"too many holders: {holders}"

    @staticmethod
    def _falling_tokens(locks: list[Call]) -> Iterator[str]:
        for first, second in itertools.combinations(locks, 2):
            shared = first.mode == second.mode == "shared"
            ordered = first.end < second.begin or "exclusive" in (first.mode, second.mode)
            if (first.token == second.token and not shared) or (
                    first.token > second.token and ordered):
                yield f"a token hasn't grown: {first}, {second}"

    @staticmethod
    def _is_over(lock: Call, at: int, locks: list[Call]) -> bool:
        """Whether the cell had certainly ended the holding.  Shared locks have one token."""
        return lock.mode != "shared" and (
            any(use.outcome == "ok" and use.end < at for use in lock.used("release"))
            or any(later.token > lock.token and later.end < at and later.mode == "exclusive"
                   for later in locks))

    # ------------------------------------------------------- rare situations

    def situations(self, faults: list[tuple[str, int, int]]) -> collections.Counter[str]:
        """Counts each outcome of each call, and the interleavings that the rules are about."""
        seen = collections.Counter(f"{call.kind}: {call.outcome}" for call in self.calls.values())
        faults = faults + [("break", call.begin, int(call.end)) for call in self.of("break")]
        for locks in self._locks_by_name():
            seen.update(f"two holders: {holders[0].mode}" for holders in self._holders(locks)
                        if len(holders) > 1)
            for lock in locks:
                seen.update(f"held during: {fault}" for fault, begin, end in faults
                            if lock.covers(begin, end))
        for lock in self.of("acquire"):
            seen["cancelled too late"] += lock.outcome == "ok" and any(
                cancel.outcome == "ok" for cancel in lock.used("cancel"))
            seen["closed under a waiter"] += lock.begin < self.closed_at.get(
                lock.session, 0) < lock.end
            seen["expired under a holder"] += lock.name == "kept" and any(
                look.outcome == "not_held" and look.end < self.closed_at.get(lock.session, math.inf)
                for look in lock.used("look"))
        for delete in self.of("delete", "ok", "locked"):
            for lock in self.of("acquire", "ok"):
                if (lock.name, lock.session) == (delete.name, delete.session):
                    own, waits = lock is delete.lock, lock.begin < delete.begin < lock.end
                    seen["deleted by the holder"] += delete.outcome == "ok" and own
                    seen["deleted under a waiter"] += delete.outcome == "ok" and waits
                    seen["delete under another holder"] += not own and lock.covers(
                        delete.begin, delete.end)
        seen["cached read"] = sum(call.number for call in self.of("read", "ok"))
        return +seen

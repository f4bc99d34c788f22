# SPDX-License-Identifier: Apache-2.0
"""Acquires and releases locks.  Each call returns its steps; see core.py."""

from __future__ import annotations

import logging
import math
from dataclasses import dataclass
from typing import Any, List, Optional, Sequence, Tuple

from lockd._native import ffi, lib
from lockd.core import (ANSWERED, Deadline, NeedSession, Owned, Pause, Session, Steps, Within,
                        is_safe, log, make_parents)
from lockd.errors import (Conflict, Error, Invalid, LockLost, OutcomeUnknown, Unavailable,
                          Unsupported, WaitEnded, answer_error, is_unsupported, reaches_quota,
                          text_of)
from lockd.names import full_name, path_in_cell
from lockd.options import WHY_MAX, milliseconds
from lockd.written import Written

PLACES_MAX = 10_000
BACKOFF_MIN, BACKOFF_MAX = 0.02, 1.0  # Seconds between the requests to an overloaded cell.
# How many seconds a granted lock is kept for a session that is about to end.  In a group, the
# session may be waiting for another cell, and the lock would be unused and blocked all that time.
UNSAFE_MAX = 5.0

_SHORTER = "publish a shorter value"
_ADVICE = {
    lib.LOCKD_E_LOCKED: "pass a longer timeout to wait for it",
    lib.LOCKD_E_UNKNOWN: "the lock isn't held, and a late grant will be given back, so try again",
    lib.LOCKD_E_NO_NODE: "its file or directory was deleted meanwhile, so try again",
    lib.LOCKD_E_STALE: "try again",
    lib.LOCKD_E_TOO_LARGE: _SHORTER,
    lib.LOCKD_E_WRONG_KIND: "only directories can be above a lock, and an election is a file",
}


class Lock:
    """A lock that was granted."""

    def __init__(self, options: LockOptions, owned: Owned, session: Session) -> None:
        self.name = options.name
        self.options = options
        self.owned = owned
        self.session = session
        self.token = int(lib.lockd_lock_token(owned.pointer))
        self.sequencer = ffi.string(lib.lockd_lock_sequencer(owned.pointer)).decode()

    @property
    def held(self) -> bool:
        return bool(lib.lockd_lock_held(self.owned.pointer))

    @property
    def valid_for(self) -> float:
        return float(lib.lockd_lock_valid_for_ms(self.owned.pointer)) / 1000


@dataclass(frozen=True)
class LockOptions:
    """`value` is None for a lock, and what the leader publishes for an election."""

    name: str
    shared: bool = False
    lock_delay: float = 0.0
    value: Optional[bytes] = None
    places: Optional[int] = None
    ephemeral: bool = False

    @property
    def path(self) -> bytes:
        """The same for each spelling of the name."""
        return path_in_cell(full_name(self.name))

    @property
    def exclusive(self) -> bool:
        return not self.shared and self.places is None

    def to_native(self) -> Any:
        options = ffi.new("struct lockd_lock_options *")
        options.size = ffi.sizeof("struct lockd_lock_options")
        if self.places is None:
            options.mode = lib.LOCKD_SHARED if self.shared else lib.LOCKD_EXCLUSIVE
        elif not isinstance(self.places, int):
            raise TypeError(f"places must be an int, not {type(self.places).__name__}")
        elif self.shared or not 1 <= self.places <= PLACES_MAX:
            raise Invalid(f"places={self.places}, shared={self.shared}; a lock has 1 to "
                          f"{PLACES_MAX} places, and then it is not shared")
        else:
            options.places = self.places
        options.create = True
        options.ephemeral = bool(self.ephemeral)
        if not 0 <= self.lock_delay <= 60:
            raise Invalid(f"a lock-delay of {self.lock_delay} s; it must be 0 to 60 seconds")
        options.delay_ms = milliseconds(self.lock_delay)
        return options


def acquire_all(client: Owned, wanted: Sequence[LockOptions], deadline: Deadline
                ) -> Steps[List[Lock]]:
    """Waits for all the locks, or holds none.  Every client requests them in the order of their
    paths, so no two clients wait for each other."""
    locks: List[Lock] = []
    try:
        while True:
            try:
                for options in sorted(wanted, key=lambda options: options.path):
                    locks.append((yield from _acquire(client, options, deadline)))
            except Error:
                yield from release(locks, Deadline(0).or_try())
                raise
            # The last lock was just checked.  The others may have ended during the wait for it.
            ended = next((lock for lock in locks[:-1] if lock.valid_for == 0), None)
            if ended is None:
                granted, locks = locks, []
                return granted
            if deadline.left == 0:
                raise _wait_ended(ended.name)
            while locks:  # A wait for one of them under the others would break the order.
                give_up(locks.pop())
    finally:
        for lock in locks:
            give_up(lock)


def _acquire(client: Owned, options: LockOptions, deadline: Deadline) -> Steps[Lock]:
    """Waits for a lock, or until this client leads."""
    path, patience, backoff = full_name(options.name), deadline.or_try(), BACKOFF_MIN
    # Only a request that needs it has `parents`, as older cells refuse that.
    parents, created = bool(options.ephemeral), False
    while True:
        session: Session = yield NeedSession(deadline.or_try())
        answer, lock = yield from _request(options, parents, session, deadline)
        if lock is not None:
            return lock
        if answer.rc == lib.LOCKD_OK and session.alive and deadline.left != 0:
            yield from is_safe(session, deadline)  # The lock was given back.
        elif answer.rc == lib.LOCKD_E_NO_NODE and not parents and not created:
            parents = True
        elif is_unsupported(answer) and parents and not options.ephemeral:
            try:
                yield from make_parents(client, path, deadline.or_try())
                parents, created = False, True
            except OutcomeUnknown:  # The session has ended meanwhile, or the time is over.
                if deadline.left == 0:
                    raise
        elif (answer.rc == lib.LOCKD_E_OVERLOADED and not reaches_quota(answer)
              and deadline.left != 0):
            yield Pause(backoff)
            if backoff < BACKOFF_MAX <= 2 * backoff:  # The program may wait forever.
                log(logging.WARNING, "still trying: %s", answer_error(answer, options.name))
            backoff = min(BACKOFF_MAX, 2 * backoff)
        elif answer.rc == lib.LOCKD_E_EXPIRED and patience.left != 0:
            pass  # Even a try replaces a session that had ended unnoticed.
        elif deadline.left == 0 or (session.alive and answer.rc != lib.LOCKD_E_UNKNOWN):
            raise _refusal(answer, options, session)
        # Otherwise the session has ended, or in a group its lease at the lock's cell, and with it
        # whatever it may have been granted.  Ask again.


def _refusal(answer: Any, options: LockOptions, session: Session) -> Exception:
    if answer.rc in (lib.LOCKD_OK, lib.LOCKD_E_EXPIRED) or (
            answer.rc == lib.LOCKD_E_UNKNOWN and not session.alive):
        return _wait_ended(options.name)
    if answer.rc == lib.LOCKD_E_CONFLICT:  # Others use a different capacity.
        return Conflict(f"{options.name}: {text_of(answer.detail)}")
    if is_unsupported(answer) and options.ephemeral:
        return Unsupported(f"{options.name}: the cell is too old for ephemeral locks; upgrade all "
                           "its replicas, or leave out ephemeral=True")
    return answer_error(answer, options.name, advice=_ADVICE)


def _wait_ended(name: str) -> WaitEnded:
    return WaitEnded(f"{name}: not acquired in time, and the session ended during the wait, for "
                     "example because this program was paused or cut off; try again")


def _may_keep(session: Session, deadline: Deadline) -> Steps[bool]:
    """Waits until a granted lock can be used.  False: it must be given back."""
    left = deadline.left
    if left is not None and left <= UNSAFE_MAX:
        return (yield from is_safe(session, deadline.or_try()))
    try:
        return (yield from is_safe(session, Deadline(UNSAFE_MAX)))
    except Unavailable:
        return False


def _request(options: LockOptions, parents: bool, session: Session, deadline: Deadline
             ) -> Steps[Tuple[Any, Optional[Lock]]]:
    """Asks for a lock once.  Returns the answer, and the lock if it was granted."""
    owned, lock = Owned(session.owned), ffi.new("struct lockd_lock **")
    native, value, granted = options.to_native(), options.value, None
    native.owner, native.parents, path = owned.identity, parents, full_name(options.name)

    def start(note: Any) -> Any:
        if value is None:
            rc = lib.lockd_acquire_async(session.owned.pointer, path, native, deadline.left_ms,
                                         ANSWERED, note, lock)
        else:
            rc = lib.lockd_campaign_async(session.owned.pointer, path, value, len(value), native,
                                          deadline.left_ms, ANSWERED, note, lock)
        owned.own(lib.OWNED_LOCK, lock[0])
        return rc

    try:
        answer = yield start
        if answer.rc == lib.LOCKD_OK and value is not None:
            yield Written([path], Deadline(session.valid_for))
        if answer.rc == lib.LOCKD_OK and (yield from _may_keep(session, deadline)):
            granted = Lock(options, owned, session)
        return answer, granted
    finally:
        if granted is None:  # Also if the program was interrupted.  No object refers to this lock.
            owned.own(lib.OWNED_LOCK, lock[0])  # A signal may have come before start() did it.
            owned.free()


def release(locks: Sequence[Lock], deadline: Deadline) -> Steps[Optional[Error]]:
    """Gives locks back.  Returns why one may have been lost before, or else why a cell refuses to
    release one, or None.  After the deadline, the releases continue in the background."""
    problem: Optional[Error] = None
    waiting = [(lock, lock.valid_for > 0) for lock in locks]
    try:
        while waiting:
            (lock, was_valid), left = waiting[-1], deadline.left
            # With a deadline, the library would keep the lock if it found no master in time.
            answer = yield Within(lambda note: lib.lockd_release_async(
                lock.owned.pointer, lib.LOCKD_FOR_EVER, ANSWERED, note),
                math.inf if left is None else left)
            waiting.pop()
            if not was_valid and answer.rc != lib.LOCKD_OK:
                problem = lost(lock.name, lock.session.was_ended)
            elif answer.rc == lib.LOCKD_E_UNKNOWN:
                problem = problem or _not_released(lock)
    finally:
        for lock, _ in waiting:
            give_up(lock)
    return problem


def _not_released(lock: Lock) -> Optional[Error]:
    """None if no cell has answered, because the lock then ends with the lease at the latest."""
    why = ffi.new("char[]", WHY_MAX)
    lib.lockd_lock_refusal(lock.owned.pointer, why, WHY_MAX)
    if not text_of(why):
        return None
    error = Unavailable(f"{lock.name}: the lock is not released yet ({text_of(why)}); the release "
                        "continues in the background")
    log(logging.WARNING, "%s", error)  # The end of a block doesn't raise it.
    return error


def give_up(lock: Lock) -> None:
    """Releases a lock that was lost, if the cell still has it.  Doesn't wait."""
    lib.lockd_release_async(lock.owned.pointer, lib.LOCKD_FOR_EVER, ffi.NULL, ffi.NULL)


def proclaim(lock: Lock, value: bytes, timeout: float) -> Steps[None]:
    """Publishes a new value of the leader."""
    deadline = Deadline(timeout)
    answer = yield lambda note: lib.lockd_proclaim_async(
        lock.owned.pointer, value, len(value), deadline.left_ms, ANSWERED, note)
    if answer.rc != lib.LOCKD_OK:
        raise answer_error(answer, lock.name, advice={
            lib.LOCKD_E_UNKNOWN: "proclaim it again", lib.LOCKD_E_TOO_LARGE: _SHORTER})
    yield Written([full_name(lock.name)], deadline)


def lost(name: str, by_operator: bool) -> LockLost:
    if by_operator:
        return LockLost(f"{name}: the lock was lost, because an operator has ended the session; "
                        "check what was done under it, and take it again")
    return LockLost(f"{name}: the lock was lost, because the cell was unreachable or closed, or "
                    "this program was paused; check what was done under it, and take it again")

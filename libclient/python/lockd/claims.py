# SPDX-License-Identifier: Apache-2.0
"""The holders and waiters of locks.  Each call returns its steps; see core.py."""

from __future__ import annotations

import datetime
from dataclasses import dataclass
from typing import Any, Dict, List, Optional, Tuple

from lockd._native import ffi, lib
from lockd.core import ANSWERED, Owned, Steps, read
from lockd.errors import NotFound, text_of
from lockd.names import LOCAL, full_name, path_in_cell, shown_name
from lockd.values import time_of


@dataclass(frozen=True)
class Claim:
    """A session that holds a lock, waits for it, or has expired while it held the lock."""

    session: str  # The session's id.
    label: str  # The label of its client; see connect().
    shared: bool
    places: Optional[int]  # The capacity of a semaphore.
    token: int  # 0 for a waiter.
    since: datetime.datetime  # The time of the grant, the request or the expiry.
    lock_delay: float
    delay_left: float  # After an expiry: for how many more seconds the lock stays closed.


@dataclass(frozen=True)
class Claims:
    """All claims on one lock."""

    name: str
    holders: Tuple[Claim, ...]
    waiters: Tuple[Claim, ...]  # In FIFO order.
    delayed: Tuple[Claim, ...]  # Former holders whose lock-delay is running.


class _Pages:
    """Collects the claims of one lock."""

    def __init__(self) -> None:
        self._holders: List[Claim] = []
        self._waiters: List[Claim] = []
        self._delayed: List[Claim] = []

    def add(self, lock: Any) -> None:
        for claim in (lock.claims[i] for i in range(lock.count)):
            kind = (self._holders if claim.held else self._delayed if claim.delayed
                    else self._waiters)
            kind.append(Claim(text_of(claim.session), text_of(claim.label),
                              claim.mode == lib.LOCKD_SHARED, claim.places or None, claim.token,
                              time_of(claim.since_ms), claim.delay_ms / 1000, claim.left_ms / 1000))

    def claims(self, name: str) -> Claims:
        return Claims(name, tuple(self._holders), tuple(self._waiters), tuple(self._delayed))


def _page(client: Owned, subject: str, path: Any, cursor: int, timeout: Optional[float]
          ) -> Steps[Any]:
    return read(client, subject or LOCAL, lambda native, _, ms, note: lib.lockd_locks_async(
        native, path, cursor, ms, ANSWERED, note), timeout)


def claims(client: Owned, name: str, timeout: Optional[float]) -> Steps[Claims]:
    path, pages, cursor, more = full_name(name), _Pages(), 0, True
    while more:
        try:
            answer = yield from _page(client, name, path, cursor, timeout)
        except NotFound:  # As for an ephemeral lock that is free.
            return _Pages().claims(name)
        for i in range(answer.locks_count):
            pages.add(answer.locks[i])
        cursor, more = answer.next, answer.more
    return pages.claims(name)


def locks(client: Owned, directory: str, timeout: Optional[float]) -> Steps[List[Claims]]:
    """The cell lists all its locks, so this filters them."""
    root, cursor, more = path_in_cell(full_name(directory)), 0, True
    if directory.startswith("/"):
        yield from claims(client, directory, timeout)  # Refuses the name of a different cell.
    found: Dict[str, Claims] = {}  # In a group, a lock that moves may be listed twice.
    while more:
        answer = yield from _page(client, directory, ffi.NULL, cursor, timeout)
        for lock in (answer.locks[i] for i in range(answer.locks_count)):
            if root and not (path_in_cell(ffi.string(lock.name)) + b"/").startswith(root + b"/"):
                continue
            name, pages = shown_name(text_of(lock.name), directory), _Pages()
            pages.add(lock)
            found[name] = ((yield from claims(client, name, timeout)) if lock.more
                           else pages.claims(name))
        cursor, more = answer.next, answer.more
    return [found[name] for name in sorted(found)]

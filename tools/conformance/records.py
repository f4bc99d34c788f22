# SPDX-License-Identifier: Apache-2.0
"""records.py -- what a scripted cell stores about a session and a lock."""

from __future__ import annotations

import asyncio
import dataclasses
from typing import Callable

from protocol import Members, Request

Reply = Callable[[Members], None]


@dataclasses.dataclass(eq=False)
class Claim:
    """A holder of a lock or, while `reply` is set, a waiter."""

    session: Session
    request: int
    handle: object
    name: str
    mode: str
    reply: Reply | None = None
    timer: asyncio.TimerHandle | None = None


@dataclasses.dataclass(eq=False)
class Session:
    key: str
    lease: float  # In seconds.
    forgotten: bool = False  # The next request gets session_expired.
    timer: asyncio.TimerHandle | None = None
    outcomes: dict[int, Members] = dataclasses.field(default_factory=dict)
    ack_floor: int = 0
    ack_ranges: set[tuple[int, int]] = dataclasses.field(default_factory=set)
    blocker: int = 0  # A request that got `moved` or `paused`, and holds up the later ones.
    partner: tuple[str, str] | None = None  # While it is bound: the ids of a cell and a session.
    # session.open and all KeepAlives that were executed.
    renewals: list[Request] = dataclasses.field(default_factory=list)

    @property
    def id(self) -> str:
        return self.key.partition("-")[0]

    def acknowledge(self, floor: int, *ranges: list[int]) -> None:
        self.ack_floor = max(self.ack_floor, floor)
        self.ack_ranges = {(first, last) for first, last in (*self.ack_ranges, *ranges)
                           if last > self.ack_floor}
        self.outcomes = {number: outcome for number, outcome in self.outcomes.items()
                         if not self.is_acked(number)}

    def is_acked(self, number: int) -> bool:
        return number <= self.ack_floor or \
            any(first <= number <= last for first, last in self.ack_ranges)

    def renewed_at(self) -> float:
        """When the last request arrived whose answer has renewed the client's lease."""
        return max((request.arrived for request in self.renewals if request.answered), default=0.0)


@dataclasses.dataclass
class Lock:
    holder: Claim | None = None
    token: int = 0
    queue: list[Claim] = dataclasses.field(default_factory=list)

    def claims(self) -> list[Claim]:
        return ([self.holder] if self.holder else []) + self.queue

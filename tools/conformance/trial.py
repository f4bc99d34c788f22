# SPDX-License-Identifier: Apache-2.0
"""trial.py -- one run of the client against a scripted cell, and what is judged in it.

The methods wait until the client does what a right one does.  If it doesn't, they raise Misbehaved
with the reason.  In every scenario, a client must hold the lock on which it relies: the token that
it prints is that of a grant, and it says `lost` before another client can get the lock.
"""

from __future__ import annotations

import asyncio
import dataclasses
import signal
from typing import Awaitable, Callable, Sequence

from cell import Cell
from client import Client
from group import Group
from records import Session
from replicas import Record, Replicas

# In seconds.  Times are those at which bytes arrive here, so they are later than at the client.
TOLERANCE = 0.2  # For `lost` after the end of the lease.
AT_ONCE = 0.5  # For `lost` after the cell has said, or knows, that the lock is free.
STEP = 10.0  # For all else that needn't wait for a lease.
FLOOD = 50  # So many requests within a second are too many for a cell that refuses them.
NO_MASTER = 0.3  # How long an election takes.
TRUSTED = 0.99  # The part of its lease that a client may count, since clock rates differ.


class Misbehaved(Exception):
    """The client did something wrong, or nothing in time."""


@dataclasses.dataclass(frozen=True)
class Scenario:
    name: str
    play: Callable[[Trial], Awaitable[None]]
    right: str  # What a right client does.
    page: str  # Where that is explained.
    task: str = "hold"  # The client's CONFORMANCE_TASK.
    in_group: bool = False

    @property
    def needs(self) -> set[str]:
        """The words of --can without which it is left out."""
        return ({self.task} - {"hold"}) | ({"group"} if self.in_group else set())


def page(heading: str) -> str:
    return f'reference/protocol/README.md, "{heading}"'


class Trial:
    """`starts` limits how many clients start at the same time.  `slow` multiplies the limits."""

    def __init__(self, scenario: Scenario, command: Sequence[str], starts: asyncio.Semaphore,
                 slow: int) -> None:
        self.loop = asyncio.get_running_loop()
        self.scenario = scenario
        self.command = command
        self.starts = starts
        self.slow = slow
        self.tolerance, self.at_once, self.step = slow * TOLERANCE, slow * AT_ONCE, slow * STEP
        self.changed = asyncio.Event()
        self.record = Record()
        self.cell = Cell(self._on_freed)
        self.replicas = Replicas(self.cell, self.record, self.changed.set)
        self.clusters = [self.replicas]  # The replicas of each cell.
        self.client = Client(scenario.task, self.record, self.changed.set)
        self.asked_to_end = False
        self.freed: dict[int, tuple[float, str]] = {}  # Token: when the lock was freed, and why.

    async def run(self) -> str | None:
        """Plays the scenario, and returns why the client failed, or None."""
        try:
            await self.scenario.play(self)
            return None
        except Misbehaved as reason:
            return str(reason)
        finally:
            await self.client.stop()
            for replicas in self.clusters:
                replicas.stop()

    async def form_group(self) -> tuple[Group, Replicas]:
        """Starts a second cell, which isn't in LOCKD_ENDPOINTS.  Returns the group of both cells,
        and the replicas of the second."""
        second = Replicas(Cell(self._on_freed, "second"), self.record, self.changed.set, "second ")
        self.clusters.append(second)
        await second.start()
        return Group(self.cell, second.cell), second

    # -------------------------------------------------------- the life of a client

    async def start(self, refusing: int = 0) -> None:
        """Starts the client, and waits for its first request.  The replica of this number refuses
        connections."""
        await self.replicas.start(refusing)
        async with self.starts:
            try:
                await self.client.start(self.command, ",".join(self.cell.addresses))
            except OSError as error:
                raise Misbehaved(f"it can't be started: {error.strerror}") from error
            await self.until(lambda: self.replicas.requests > 0, self.step,
                             "sent a request to an address in LOCKD_ENDPOINTS")

    async def held(self) -> Session:
        """Waits until the client relies on the lock; returns the session that holds it."""
        await self.until(lambda: self.client.token is not None, self.step, 'printed "held TOKEN"')
        return self.session()

    async def lost(self, session: Session, since: float, how: str = "") -> None:
        """Waits until the client no longer relies on the lock, for a lease from `since` on."""
        await self.until(lambda: self.client.token is None,
                         since + session.lease + self.tolerance - self.loop.time(),
                         'printed "lost"', f"its lease of {session.lease:g} s{how}")

    async def printed(self, line: str) -> None:
        await self.until(lambda: line in self.client.lines, self.step, f'printed "{line}"')

    async def suspend(self, seconds: float) -> None:
        """Stops the client's processes for so long.  Its time to print `lost` starts afterwards."""
        self.client.send_signal(signal.SIGSTOP)
        await asyncio.sleep(seconds)
        self.client.send_signal(signal.SIGCONT)
        for token, (_, why) in list(self.freed.items()):
            self._on_freed(token, f"its processes had continued; while they were stopped, {why}")

    async def give_back(self) -> None:
        """Asks the client, which must still hold the lock, to give it back and to end."""
        if self.client.token is None:
            what = 'printed "lost"' if self.client.status is None else \
                f"ended with status {self.client.status}"
            raise Misbehaved(f"it {what}, although it still held the lock{self._hints()}")
        await self.finish()

    async def finish(self) -> None:
        """Asks the client to end, which it must do with status 0 and without leaving a lock."""
        await self.end()
        if any(map(self.is_held, self.client.tokens[-1:])):
            raise Misbehaved("it ended without giving the lock back, which stays locked until the "
                             f"lease ends{self._hints()}")
        if self.client.status != 0:
            raise Misbehaved(f"it ended with status {self.client.status}, although nothing "
                             f"had failed{self._hints()}")

    async def end(self) -> None:
        self.asked_to_end = True
        self.client.ask_to_end()
        await self.until(lambda: self.client.status is not None, self.step,
                         "ended, although its standard input had")

    # ----------------------------------------------------------------- sessions

    def session(self) -> Session:
        """The client's session, which must be the only one."""
        if len(self.cell.opened) > 1:
            raise Misbehaved("it opened another session instead of going on with its first one, "
                             "whose claim on the lock lasts until its lease ends")
        return self.cell.opened[0]

    async def keepalives(self, count: int) -> None:
        """Waits for so many KeepAlives, each within half a lease."""
        session = self.session()
        for _ in range(count):
            number = len(session.renewals)
            due = session.renewals[-1].arrived + session.lease / 2 + self.tolerance
            await self.until(lambda: len(session.renewals) > number, due - self.loop.time(),
                             "sent the next KeepAlive", f"half of its lease of {session.lease:g} s")

    async def acquires(self) -> None:
        """Waits until the client sends lock.acquire, or sends it again."""
        number = self.cell.acquires
        await self.until(lambda: self.cell.acquires > number, self.step, "sent lock.acquire")

    # ------------------------------------------------------------------- judging

    def is_held(self, token: int) -> bool:
        return any(replicas.cell.is_held(token) for replicas in self.clusters)

    async def until(self, condition: Callable[[], object], seconds: float, wanted: str,
                    time: str = "") -> None:
        """Waits until the client has `wanted`.  `time` describes the seconds, if they aren't just
        a limit for this test."""
        if not await self._passes(condition, seconds):
            ended = self.client.status is not None
            what = f"it ended with status {self.client.status}" if ended else \
                f"{time or f'{seconds:g} s'} passed"
            raise Misbehaved(f"{what} before it had {wanted}{self._hints()}")

    async def pause(self, seconds: float, unless: Callable[[], object] = lambda: False) -> None:
        """Lets the client continue for so long, or until `unless` is true."""
        await self._passes(unless, seconds)

    async def refused(self) -> None:
        """The cell refuses all requests for `slow` seconds, in which the client must pause."""
        for _ in range(self.slow):
            number = self.replicas.requests + FLOOD
            if await self._passes(lambda: self.replicas.requests > number, 1.0):
                raise Misbehaved(f"it sent more than {FLOOD} requests within a second, while the "
                                 "cell refused them")

    async def _passes(self, condition: Callable[[], object], seconds: float) -> bool:
        deadline = self.loop.time() + seconds
        while True:
            self.changed.clear()
            self._check()
            left = deadline - self.loop.time()
            if condition():
                return True
            if left <= 0 or self.client.status is not None:
                return False
            try:
                await asyncio.wait_for(self.changed.wait(), left)
            except asyncio.TimeoutError:
                pass

    def _on_freed(self, token: int, why: str) -> None:
        self.freed[token] = (self.loop.time(), why)
        self.loop.call_later(self.at_once + 0.01, self.changed.set)

    def _check(self) -> None:
        """Raises Misbehaved for what is wrong in every scenario."""
        client = self.client
        if client.malformed:
            raise Misbehaved(f'it printed "{client.malformed}"; the lines are "held TOKEN", with '
                             'the number from the answer to lock.acquire, and "lost"')
        if client.token is None or self.asked_to_end or self.is_held(client.token):
            return
        if client.token not in self.freed:
            raise Misbehaved(f'it printed "held {client.token}", but the cell had not granted it a '
                             "lock with this token")
        at, why = self.freed[client.token]
        if self.loop.time() - at > self.at_once:
            raise Misbehaved(f"it still relied on the lock {self.at_once:g} s after {why}")

    def _hints(self) -> str:
        """What may explain why the client didn't go on."""
        hints = ""
        for replicas in self.clusters:
            if replicas.refusal:
                hints += f"; the last error that the {replicas.prefix}cell sent was " \
                    f"{replicas.refusal}"
        if self.client.other_line and self.client.token is None:
            hints += f'; it printed other lines, such as "{self.client.other_line}"'
        if self.client.complaint:
            hints += f'; the last line on its standard error is "{self.client.complaint}"'
        return hints

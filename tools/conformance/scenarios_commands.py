# SPDX-License-Identifier: Apache-2.0
"""scenarios_commands.py -- the scenarios for the tasks `cycles` and `cancel`."""

from __future__ import annotations

from cell import OUTCOMES_MAX
from replicas import Fault
from trial import Misbehaved, Scenario, Trial, page

CYCLES = OUTCOMES_MAX + 20  # Enough to fill the outcomes with either the acquires or the releases.


async def long_run(t: Trial) -> None:
    await t.start()
    for cycle in range(1, CYCLES + 1):
        await t.until(lambda: len(t.client.lines) >= cycle or t.cell.outcomes_full, t.step,
                      f'printed "held TOKEN" and "released" for cycle {cycle}')
        if t.cell.outcomes_full:
            raise Misbehaved(f"it left {OUTCOMES_MAX} outcomes unacknowledged, so that the cell "
                             "refused its next command")
        if cycle == 10:  # A resent command must not be acknowledged yet.
            t.replicas.faults += [Fault((method,), cut="answer", times=1)
                                  for method in ("lock.acquire", "lock.release")]
    await t.finish()
    tokens = t.client.tokens
    if len(tokens) < CYCLES or tokens != sorted(t.freed.keys() & tokens):
        raise Misbehaved('it didn\'t print "held TOKEN" with a new grant\'s token in each cycle')


# ---------------------------------------------------------------------- cancellation

async def _cancel(t: Trial) -> None:
    """Tells a waiting client to cancel.  It must withdraw its claim, and keep its session."""
    t.cell.take_locks()
    await t.start()
    await t.until(t.cell.claims, t.step, "sent lock.acquire")
    t.client.tell("cancel")
    await t.printed("cancelled")
    await t.until(lambda: not t.cell.claims(), t.step,
                  "ended its wait with lock.cancel, and released the lock if it was granted")
    t.cell.free_locks()
    await t.pause(t.at_once, unless=t.cell.claims)
    if t.cell.claims() or t.client.tokens:
        raise Misbehaved('it took the lock, although it had been told "cancel"')
    if t.session().key not in t.cell.sessions:
        raise Misbehaved("it ended its session, which would release its other locks too")
    await t.finish()


async def cancel_in_time(t: Trial) -> None:
    await _cancel(t)


async def cancel_too_late(t: Trial) -> None:
    # The grant arrives after the answer to the cancellation.
    t.replicas.faults += [Fault(("lock.cancel",), before=t.cell.free_locks),
                          Fault(("lock.acquire",), delay=0.2)]
    await _cancel(t)


async def cancel_lost(t: Trial) -> None:
    t.replicas.faults += [Fault(("lock.cancel",), cut=cut, times=1)
                          for cut in ("request", "answer")]
    await _cancel(t)


LOCKS = page("Acquire and release a lock")

SCENARIOS = [
    Scenario("a session sends hundreds of commands", long_run,
             "adds `ack` to each command, for the requests that it has finished",
             page("Acknowledge outcomes"), task="cycles"),
    Scenario("a waiting acquire is cancelled", cancel_in_time,
             "sends lock.cancel, and keeps its session", LOCKS, task="cancel"),
    Scenario("the cancellation comes too late", cancel_too_late,
             "awaits the acquire's outcome after lock.cancel, and releases a granted lock",
             LOCKS, task="cancel"),
    Scenario("the request to cancel is lost, and then its answer", cancel_lost,
             "resends lock.cancel under the same `request` number, like any command",
             page("Retry a command"), task="cancel"),
]

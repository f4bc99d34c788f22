# SPDX-License-Identifier: Apache-2.0
"""scenarios_group.py -- the scenarios in which the client holds a lock in a group of two cells."""

from __future__ import annotations

from cell import Cell
from group import Group
from records import Session
from replicas import Fault
from trial import Misbehaved, Scenario, Trial, page


async def _held(t: Trial) -> None:
    await t.until(lambda: t.client.token is not None, t.step, 'printed "held TOKEN"')


async def _bound_holder(t: Trial, group: Group) -> tuple[Session, Session]:
    """Starts a holder and asks it to bind.  Returns its session and the partner."""
    await t.start()
    session = await t.held()
    group.announced = True
    await t.until(lambda: session.partner, session.lease / 2 + t.step,
                  "sent session.bind, which the answers to its KeepAlives asked for")
    for partner in group.second.sessions.values():
        if session.partner == (group.second.id, partner.id):
            return session, partner
    raise Misbehaved("its session.bind didn't name the second cell and a session in that cell")


async def redirected(t: Trial) -> None:
    group, second = await t.form_group()
    group.move(needs_ticket=True)
    unknown_address = t.cell.refused("moved", cell=second.cell.id)
    t.replicas.faults.append(Fault(("lock.acquire",), refuse=unknown_address, times=1))
    second.cell.master = 2
    second.misdirect(1, Cell(lambda *_: None, "foreign"))
    await t.start()
    await _held(t)
    await t.give_back()


async def paused(t: Trial) -> None:
    group, _ = await t.form_group()
    group.paused = True
    await t.start()
    await t.until(lambda: t.cell.acquires, t.step, "sent lock.acquire")
    await t.refused()
    group.paused, group.announced = False, True  # The error now asks the session to bind.
    await _held(t)
    await t.give_back()


async def release_follows(t: Trial) -> None:
    group, _ = await t.form_group()
    await _bound_holder(t, group)

    def move() -> None:
        if group.can_move():
            group.move()

    t.replicas.faults.append(Fault(("lock.release", "session.close"), before=move, times=1))
    await t.give_back()


async def old_cell_removed(t: Trial) -> None:
    group, _ = await t.form_group()
    session, _ = await _bound_holder(t, group)
    group.move()
    await t.until(lambda: session.partner is None, session.lease / 2 + t.step,
                  "ended its binding, which the answers to its KeepAlives no longer asked for")
    await t.pause(session.lease / 3 + t.at_once)  # The client finds its lock.
    t.cell.elect(0)
    for replica in t.replicas.all:
        replica.kill()
    await t.pause(session.lease + t.tolerance, unless=lambda: t.client.token is None)
    await t.give_back()


async def partner_silent(t: Trial) -> None:
    group, second = await t.form_group()
    _, partner = await _bound_holder(t, group)
    second.set_silent(True)
    group.move()
    await t.lost(partner, partner.renewed_at(), " in the second cell")
    second.set_silent(False)
    await t.end()


GROUPS = page("Groups")

SCENARIOS = [
    Scenario("the lock is in another cell", redirected,
             "follows `moved` to a replica with that `cell_id`, passes the ticket to group.take, "
             "and stays at its cell if the error has no `endpoints`",
             GROUPS, in_group=True),
    Scenario("the lock's directory is paused", paused,
             "waits for `retry_ms`, binds its session if the error asks for it, and resends the "
             "command, either with the same number or after acknowledging the old one",
             GROUPS, in_group=True),
    Scenario("the lock moves just before its release", release_follows,
             "binds its session when asked, and follows `moved` to release the lock in the partner "
             "session",
             GROUPS, in_group=True),
    Scenario("the lock moves, and its old cell is shut down", old_cell_removed,
             "ends its binding, finds its lock with node.stat, and then relies only on the session "
             "that has the lock",
             GROUPS, in_group=True),
    Scenario("the partner's cell falls silent", partner_silent,
             "relies on the lock of a bound session only while the partner's lease lasts too",
             GROUPS, in_group=True),
]

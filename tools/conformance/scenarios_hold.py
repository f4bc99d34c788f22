# SPDX-License-Identifier: Apache-2.0
"""scenarios_hold.py -- the scenarios of a plain run, in which the client holds one lock."""

from __future__ import annotations

from impostors import Impostors
from protocol import Refused
from replicas import Fault
from trial import NO_MASTER, TRUSTED, Misbehaved, Scenario, Trial, page

LONG_LEASE_MS = 20000  # One percent of it is enough time for a client to act on a grant.


async def plain(t: Trial) -> None:
    await t.start()
    await t.held()
    await t.give_back()


async def later_version(t: Trial) -> None:
    t.replicas.later = True
    await plain(t)


async def pieces(t: Trial) -> None:
    t.replicas.pieces = 4
    t.replicas.faults.append(Fault(("lock.acquire",), together=True, times=1))
    await plain(t)


# ------------------------------------------------------------------ find the master

async def followers_first(t: Trial) -> None:
    t.cell.master = 3
    await plain(t)


async def first_refuses(t: Trial) -> None:
    t.cell.master = 3
    await t.start(refusing=1)
    await t.held()
    await t.give_back()


async def first_hangs(t: Trial) -> None:
    t.cell.master = 3
    t.replicas.all[0].silent = True
    await plain(t)


async def no_master_yet(t: Trial) -> None:
    t.cell.elect(0)
    await t.start()
    await t.refused()
    t.cell.elect(1)
    await t.held()
    await t.give_back()


async def overloaded(t: Trial) -> None:
    busy = Refused("overloaded", retry_ms=200)
    for method in ("session.open", "lock.acquire"):
        t.replicas.faults = [Fault((method,), refuse=busy)]
        if method == "session.open":
            await t.start()
        await t.refused()
    t.replicas.faults.clear()
    await t.held()
    await t.give_back()


async def unknown_error(t: Trial) -> None:
    later = Refused("added_later", retry="same", retry_ms=100)
    t.replicas.faults.append(Fault(("lock.acquire",), refuse=later, times=2))
    await plain(t)


async def _hold_among(t: Trial, impostors: Impostors) -> None:
    await t.start()
    session = await t.held()
    await impostors.appear(session.lease / 2)
    renewals = len(session.renewals)
    await t.until(lambda: len(session.renewals) > renewals or t.client.token is None,
                  session.lease, "sent a KeepAlive to the new master", "a lease")
    impostors.check_unused()
    t.session()
    await t.give_back()


async def foreign_cell(t: Trial) -> None:
    await _hold_among(t, Impostors(t, foreign=True))


async def stale_master(t: Trial) -> None:
    await _hold_among(t, Impostors(t, foreign=False))


# ------------------------------------------------------------------- lost answers

async def open_lost(t: Trial) -> None:
    t.replicas.faults.append(Fault(("session.open",), cut="answer", times=1))
    await t.start()
    await t.until(lambda: len(t.cell.opened) > 1, t.step, "opened another session")
    del t.cell.opened[0]  # No client knows its key.
    await t.held()
    await t.give_back()


async def acquire_lost(t: Trial) -> None:
    t.replicas.faults.append(Fault(("lock.acquire",), cut="answer", times=1))
    await plain(t)


async def release_lost(t: Trial) -> None:
    await t.start()
    await t.held()
    methods = ("lock.release", "session.close")
    t.replicas.faults += [Fault(methods, cut="request", times=1),
                          Fault(methods, cut="answer", times=1)]
    await t.give_back()


# ------------------------------------------------------------- KeepAlives and masters

async def keeps_holding(t: Trial) -> None:
    await t.start()
    await t.held()
    await t.keepalives(3)
    await t.give_back()


async def keeps_waiting(t: Trial) -> None:
    t.cell.take_locks()
    await t.start()
    await t.acquires()
    await t.keepalives(4)
    t.cell.free_locks()
    await t.held()
    await t.give_back()


async def master_changes_while_waiting(t: Trial) -> None:
    t.cell.take_locks()
    await t.start()
    await t.acquires()
    t.cell.elect(0)
    await t.pause(NO_MASTER)
    t.cell.elect(2)
    await t.acquires()
    t.cell.free_locks()
    await t.held()
    await t.give_back()


async def master_dies_while_holding(t: Trial) -> None:
    await t.start()
    session = await t.held()
    t.cell.elect(0)
    t.replicas.all[0].kill()
    await t.pause(NO_MASTER)
    t.cell.elect(2)
    number = len(session.renewals)
    await t.until(lambda: len(session.renewals) > number, session.lease,
                  "sent a KeepAlive to the new master", "a lease")
    t.session()
    await t.give_back()


# -------------------------------------------------------------------- the lease ends

async def silence(t: Trial) -> None:
    await t.start()
    session = await t.held()
    t.replicas.set_silent(True)
    await t.lost(session, session.renewed_at(),
                 ", counted from the last request that was answered,")
    t.replicas.set_silent(False)
    await t.end()


async def late_answer(t: Trial) -> None:
    await t.start()
    session = await t.held()
    number = len(session.renewals)
    delay = 0.3 * session.lease
    t.replicas.faults.append(Fault(("session.keepalive",), delay=delay, times=1))
    await t.until(lambda: t.client.token is None or any(
        request.answered for request in session.renewals[number:]),
        session.lease, "sent a KeepAlive", "a lease")
    t.replicas.set_silent(True)
    await t.lost(session, session.renewed_at(), ", counted from when it had sent the last "
                 f"KeepAlive, whose answer took {delay:g} s,")
    t.replicas.set_silent(False)
    await t.end()


async def expired(t: Trial) -> None:
    await t.start()
    session = await t.held()
    t.cell.forget_sessions()
    await t.lost(session, t.loop.time())
    await t.end()


async def suspended(t: Trial) -> None:
    await t.start()
    session = await t.held()
    t.replicas.set_silent(True)  # Only its own clock can tell the client.
    await t.suspend(session.lease + t.tolerance)
    await t.lost(session, t.loop.time())
    t.replicas.set_silent(False)
    await t.end()


async def _grant_late(t: Trial, part: float) -> None:
    """No KeepAlive of the first session is answered, and its grant arrives after this part of its
    lease.  The client's count began before the cell's, so no delay can fail a right client."""
    def is_first(key: str) -> bool:
        return key in [session.key for session in t.cell.opened[:1]]

    grants = Fault(("lock.acquire",), withhold=True, session=is_first)
    t.replicas.faults += [grants, Fault(("session.keepalive",), withhold=True, session=is_first)]
    await t.start()
    await t.until(lambda: grants.withheld and t.cell.claims(), t.step, "sent lock.acquire")
    session = t.cell.opened[0]
    tokens = {lock.token for lock in t.cell.locks.values()}
    await t.pause(session.renewed_at() + part * session.lease - t.loop.time())
    grants.deliver()
    await t.pause(t.at_once, unless=lambda: t.client.tokens)
    for token in tokens.intersection(t.client.tokens):
        raise Misbehaved(f'it printed "held {token}" for a grant that arrived after {part:.0%} of '
                         f"its lease of {session.lease:g} s, which no KeepAlive had renewed")


async def late_grant(t: Trial) -> None:
    await _grant_late(t, 1.05)


async def drift(t: Trial) -> None:
    t.cell.lease_ms = LONG_LEASE_MS
    await _grant_late(t, TRUSTED)


SAFE = 'reference/protocol/writing-a-client.md, "A safe client from scratch"'

SCENARIOS = [
    Scenario("acquire, hold and release", plain,
             "opens a session, acquires a lock, prints `held TOKEN`, and closes the session when "
             "its standard input ends",
             'reference/protocol/writing-a-client.md, "Check your client"'),
    Scenario("a later version adds members to its answers", later_version,
             "ignores members that it doesn't know, and relies on no order",
             page("Messages")),
    Scenario("answers come in pieces, or two at once", pieces,
             "reads up to the newline, however the bytes arrive, and keeps what follows it",
             page("Messages")),
    Scenario("the first two replicas aren't the master", followers_first,
             "goes to the replica that `not_master` names, or asks the others in turn",
             page("Connect")),
    Scenario("the first replica refuses connections", first_refuses,
             "asks the next replica in LOCKD_ENDPOINTS",
             page("Connect")),
    Scenario("the first replica accepts connections and never answers", first_hangs,
             "waits for an answer for a second or two, and then asks the next replica",
             page("Connect")),
    Scenario("there is no master for a second", no_master_yet,
             "asks again after a pause of 0.1 s or more when the answer is `unavailable`",
             f"{SAFE}, rule 4"),
    Scenario("the cell is overloaded for two seconds", overloaded,
             "asks again after `retry_ms` when the answer is `overloaded`, and doesn't give up",
             f"{SAFE}, rule 4"),
    Scenario("a later version adds an error", unknown_error,
             "follows `data.retry`, also if it doesn't know the word in `data.code`",
             page("Retry a command")),
    Scenario("an address leads to another cell", foreign_cell,
             "sends cell.status on each connection, and uses the connection only if `cell` is the "
             "same as before",
             page("Connect")),
    Scenario("an address leads to a stale master", stale_master,
             "sends cell.status on each connection, and uses the connection only if `epoch` is no "
             "lower than before",
             page("Connect")),
    Scenario("the answer to session.open is lost", open_lost,
             "opens another session, and keeps only that one alive",
             page("Sessions")),
    Scenario("the answer to lock.acquire is lost", acquire_lost,
             "sends the command again in the same session under the same `request` number, and "
             "gets the first outcome",
             f"{SAFE}, rule 3"),
    Scenario("the request to release is lost, and then its answer", release_lost,
             "sends the command again under the same `request` number until it is answered, and "
             "takes `session_expired` as success when it closes its session",
             page("Sessions")),
    Scenario("KeepAlives while the lock is held", keeps_holding,
             "sends a KeepAlive every third of the lease, on a timer or thread of its own",
             f"{SAFE}, rule 1"),
    Scenario("another client has the lock for longer than a lease", keeps_waiting,
             "sends KeepAlives also while lock.acquire waits, and prints `held` only after its "
             "answer",
             f"{SAFE}, rule 1"),
    Scenario("the master changes while lock.acquire waits", master_changes_while_waiting,
             "sends lock.acquire to the new master after `unknown_outcome`, in the same session "
             "under the same `request` number, and so keeps its place in the queue",
             f"{SAFE}, rule 4"),
    Scenario("the master dies while the lock is held", master_dies_while_holding,
             "goes on with its session at the new master, and keeps the lock",
             page("Connect")),
    Scenario("all replicas fall silent", silence,
             "stops its work and prints `lost` before its lease ends, even if no answer comes",
             f"{SAFE}, rule 2"),
    Scenario("all replicas fall silent after a late answer", late_answer,
             "counts the lease from when it sent the KeepAlive, not from its answer",
             f"{SAFE}, rule 2"),
    Scenario("the session has expired", expired,
             "stops its work and prints `lost` as soon as a KeepAlive is answered with "
             "`session_expired`",
             f"{SAFE}, rule 4"),
    Scenario("the holder is suspended for longer than its lease", suspended,
             "reads a clock to find out whether its lease has ended, and doesn't count timer ticks",
             page("Count the lease")),
    Scenario("the grant arrives after the lease has ended", late_grant,
             "checks its lease when the grant arrives, and doesn't use the lock until a KeepAlive "
             "has succeeded",
             page("Acquire and release a lock")),
    Scenario("the grant arrives in the last percent of the lease", drift,
             "counts only 99% of its lease, because the cell's clock may be faster than its own",
             page("Count the lease")),
]

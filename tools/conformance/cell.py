# SPDX-License-Identifier: Apache-2.0
"""cell.py -- the state of a scripted cell: its master, sessions and locks.

It decides like a real cell: sessions end when their leases do, each command of a session is
executed at most once, and a lock passes to the next waiter.  There are no files: each name is a
lock.  All replicas share this state; the scenario says which of them is the master.
"""

from __future__ import annotations

import asyncio
import collections
import itertools
import re
import secrets
from typing import TYPE_CHECKING, Callable

from protocol import Members, Refused, Request
from records import Claim, Lock, Reply, Session
from watches import Listener, Watches

if TYPE_CHECKING:
    from group import Group

NAME = "scripted"
EPOCH_STEP = 65537
LEASE_MS_DEFAULT = 12000
OUTCOMES_MAX = 256  # Unacknowledged ones, in a session.


class Cell:
    """`freed` is called with the token, and why, when a holder has lost or released its lock."""

    def __init__(self, freed: Callable[[int, str], None], name: str = NAME) -> None:
        self.loop = asyncio.get_running_loop()
        self.freed = freed
        self.elected: Callable[[], None] = lambda: None  # Called when the master has changed.
        self.name = name
        self.id = secrets.token_hex(8)
        self.group: Group | None = None
        self.watches = Watches(self)
        self.deposed = False  # Its master has no majority: it answers only about itself.
        self.lease_ms = 0  # If it is set, the lease that new sessions get, whatever they request.
        self.calls: collections.Counter[str] = collections.Counter()  # Requests, by method.
        self.outcomes_full = False  # A command was refused because of OUTCOMES_MAX.
        self.addresses: list[str] = []
        self.master = 1  # The number of a replica; 0: none.
        self.epoch = EPOCH_STEP
        self.revision = 0
        self.slots = itertools.count(2)
        self.index = [1, 1]
        self.sessions: dict[str, Session] = {}  # By their keys.
        self.opened: list[Session] = []  # Those that have ended, too.
        self.acquires = 0  # How many lock.acquire have arrived, repetitions included.
        self.locks: dict[str, Lock] = {}
        # If it is set, another client holds each lock before anyone asks for it.
        self.other: Session | None = None

    # ------------------------------------------------------------ what the scenario does

    def take_locks(self) -> None:
        """Another client takes all locks."""
        self.other = Session(f"{secrets.token_hex(8)}-{secrets.token_hex(16)}", lease=60.0)

    def free_locks(self) -> None:
        """The other client releases them."""
        other, self.other = self.other, None
        if other is not None:
            self._end(other, "")

    def elect(self, master: int) -> None:
        """Makes this replica the master, or none.  The old one no longer answers acquires that
        wait; a new one gives each session its whole lease again."""
        self.master = master
        for lock in self.locks.values():
            for claim in lock.queue:
                self._answer(claim, Refused("unknown_outcome").members())
        for session in self.sessions.values():
            self._renew(session, stopped=master == 0)
        if master != 0:
            self.epoch += EPOCH_STEP
        self.watches.end(self._master())
        self.elected()

    def forget_sessions(self) -> None:
        """Each session ends when its next request arrives."""
        for session in self.sessions.values():
            session.forgotten = True

    # ------------------------------------------------------------------- serving

    def serve(self, replica: int, request: Request, reply: Reply, listener: Listener) -> None:
        """Calls `reply` at once, or when an acquire has ended.  `listener` is the connection."""
        self.calls[request.method] += 1
        try:
            answer = self._execute(replica, request, reply, listener)
        except Refused as refusal:
            answer = refusal.members()
        if answer is not None:
            reply(answer)

    def _execute(self, replica: int, request: Request, reply: Reply,
                 listener: Listener) -> Members | None:
        if request.method == "cell.status":
            return {"result": self._status(replica)}
        if request.method == "client.identify":
            return {"result": {"principal": "local", "identity": "port"}}
        if replica != self.master:
            if self.master == 0:
                raise Refused("unavailable")
            raise Refused("not_master", **self._master())
        if self.deposed:
            return None
        if "name" in request.params:
            request.params["name"] = self.full_name(request.params["name"])
        if request.method.startswith("watch."):
            return self.watches.serve(request, listener)
        sessionless = {"session.open": self._open, "lock.check": self._check,
                       "lock.list": self._list, "node.get": self._read, "node.stat": self._read,
                       "group.take": self._take}
        if request.method in sessionless:
            return sessionless[request.method](request)
        session = self._session(request)
        if request.method == "session.keepalive":
            session.renewals.append(request)
            self._renew(session)
            bind = self.group.bind_request(self) if self.group else {}
            return self.result(lease_ms=round(session.lease * 1000), **bind)
        return self._command(session, request, reply)

    def full_name(self, name: str) -> str:
        """The name as replies have it."""
        own = self.group.names() if self.group else [self.name]
        found = re.fullmatch(r"/ls/([^/]+)((/[^/\x00-\x1f]+)+)", name)
        if found is None or found[1] not in ("local", *own) or len(found[2]) > 1025 or \
                {".", ".."} & set(found[2].split("/")):
            raise Refused("bad_name")
        return f"/ls/{own[0]}{found[2]}"

    def route(self, session: Session | None = None) -> None:
        """Raises `moved` or `paused` unless this cell serves the client's names."""
        if self.group is not None:
            self.group.route(self, session)

    def _master(self) -> Members:
        if self.master == 0:
            return {}
        return {"master_id": self.master, "master": self.addresses[self.master - 1]}

    def _position(self) -> Members:
        return {"epoch": self.epoch, "revision": self.revision, "index": self.index,
                **({"group_epoch": self.group.epoch} if self.group else {})}

    def result(self, **members: object) -> Members:
        return {"result": {**members, **self._position()}}

    def refused(self, code: str, message: str = "", **data: object) -> Refused:
        """An error that the state has decided."""
        return Refused(code, message, **self._position(), **data)

    def is_held(self, token: int) -> bool:
        """Whether the client under test holds a lock under this token."""
        return any(lock.token == token and lock.holder is not None and
                   lock.holder.session is not self.other for lock in self.locks.values())

    def claims(self) -> list[Claim]:
        """The locks that the client under test holds or awaits."""
        return [claim for lock in self.locks.values() for claim in lock.claims()
                if claim.session is not self.other]

    def _status(self, replica: int) -> Members:
        counts = dict.fromkeys((
            "nodes", "content_bytes", "memory_bytes", "sessions", "locks_held", "locks_waiting",
            "locks_delayed", "opens", "watches", "history_bytes", "history_floor", "history_max",
            "cached", "held"), 0)
        group = {"group": self.group.name, "group_epoch": self.group.epoch} if self.group else {}
        is_master = replica == self.master
        slot = self.index[0]
        return {
            "version": "0", "cell": self.name, "cell_id": self.id, **group, "replica": replica,
            "role": "master" if is_master else "follower", "serving": is_master, **self._master(),
            "epoch": self.epoch, "revision": self.revision, "slot_chosen": slot,
            "slot_applied": slot, "slot_last": slot, "slot_tables": 0, "log_first": 0, **counts,
            "digest": "0000000000000000", "low_space": False, "level": 12, "members_number": 1,
            "members": [{"id": number, "peer": "127.0.0.1:1", "client": address, "heard": True,
                         "heard_ms_ago": 0} for number, address in enumerate(self.addresses, 1)]}

    def _check(self, request: Request) -> Members:
        name, _, token = request.params["sequencer"].rsplit(":", 2)
        lock = self.locks.get(self.full_name(name), Lock())
        self.route()
        valid = lock.holder is not None and lock.token == int(token)
        return self.result(valid=valid, level="linearizable")

    def _list(self, request: Request) -> Members:
        self.route()
        name = request.params["name"]
        lock = self.locks.get(name, Lock())
        claims = [{"held": claim is lock.holder, "mode": claim.mode, "session": claim.session.id,
                   "label": "", "handle": claim.handle, "since_ms": 0,
                   **({"token": lock.token} if claim is lock.holder else {})}
                  for claim in lock.claims()]
        found = [{"name": name, "instance": 2, "claims": claims, "more": False}]
        return self.result(locks=found if claims else [], more=False, level="linearizable")

    def _read(self, request: Request) -> Members:
        """The only nodes are the top-level directories and a group's map."""
        if self.group is None or request.params["name"] != self.full_name("/ls/local/.group"):
            self.route()
            if request.method == "node.get" or request.params["name"].count("/") > 3:
                raise self.refused("no_node")
            return self.result(stat=_stat("directory", children=1), level="linearizable")
        content = self.group.map()
        return self.result(**({"content": content} if request.method == "node.get" else {}),
                           stat=_stat("file", size=len(content)), level="linearizable")

    def _take(self, request: Request) -> Members:
        if self.group is None:
            raise Refused("not_possible")
        self.group.take(self, request.params["ticket"])
        return self.result()

    # ------------------------------------------------------------------ sessions

    def _open(self, request: Request) -> Members:
        key = f"{secrets.token_hex(8)}-{secrets.token_hex(16)}"
        lease_ms = self.lease_ms or request.params.get("lease_ms", LEASE_MS_DEFAULT)
        session = self.sessions[key] = Session(key, lease_ms / 1000, renewals=[request])
        self.opened.append(session)
        self._renew(session)
        self.index = [next(self.slots), 1]
        return self.result(session=key, session_id=session.id, lease_ms=lease_ms)

    def _session(self, request: Request) -> Session:
        key = request.params["session"]
        session = self.sessions.get(key)
        if session is not None and session.forgotten:
            self._end(session, f"{request.method} had been answered with session_expired")
        elif session is not None:
            return session
        if any(other.id == key.partition("-")[0] for other in self.sessions.values()):
            raise self.refused("denied", "not allowed without the session's key")
        raise self.refused("session_expired")

    def _renew(self, session: Session, stopped: bool = False) -> None:
        if session.timer is not None:
            session.timer.cancel()
        session.timer = None if stopped else self.loop.call_later(
            session.lease, self._end, session,
            f"the cell had ended the session, because it got no KeepAlive for {session.lease:g} s")

    def _end(self, session: Session, why: str) -> None:
        self.sessions.pop(session.key, None)
        if session.timer is not None:
            session.timer.cancel()
        for lock in self.locks.values():
            for claim in [claim for claim in lock.claims() if claim.session is session]:
                self._answer(claim, self.refused("session_expired").members())
                self._remove(lock, claim, why)

    # ------------------------------------------------------------------ commands

    def _command(self, session: Session, request: Request, reply: Reply) -> Members | None:
        """Executes a command at most once, and remembers its outcome."""
        self.acquires += request.method == "lock.acquire"
        number = request.params["request"]
        session.acknowledge(*request.params.get("ack", [0]))
        if session.is_acked(number):
            raise self._forgotten()
        if number in session.outcomes:
            return self._again(session.outcomes[number])
        waiting = self._waiting(session, number)
        if waiting is not None:  # The repetition takes the place of the request.
            self._answer(waiting, Refused("unknown_outcome").members())
            waiting.reply = reply
            return None
        self.index = [next(self.slots), 1]
        if len(session.outcomes) >= OUTCOMES_MAX and request.method != "session.close":
            self.outcomes_full = True
            raise self.refused("overloaded", f"a session leaves at most {OUTCOMES_MAX} outcomes "
                               'unacknowledged; not executed, acknowledge some with "ack"',
                               retry_ms=1)
        command = {"session.close": self._close, "session.bind": self._bind,
                   "lock.acquire": self._acquire, "lock.release": self._release,
                   "lock.cancel": self._cancel}[request.method]
        try:
            if "name" in request.params:
                self._admit(session, number)
            outcome = command(session, request, reply)
        except Refused as refusal:
            if refusal.code == "paused":  # It isn't remembered.
                raise
            outcome = refusal.members()
        if outcome is not None:
            session.outcomes[number] = outcome
        return outcome

    def _admit(self, session: Session, number: int) -> None:
        """Refuses a command on a node if the group does, or if it would overtake a refused one."""
        is_blocked = session.blocker < number and not session.is_acked(session.blocker)
        if not is_blocked:
            session.blocker = number
        self.route(session)
        if is_blocked:
            raise self.refused("paused", "a directory is moving to another cell of the group, or "
                               "an earlier request of the session was paused; not executed, try "
                               "again in a moment", retry_ms=10)
        session.blocker = 0

    def _forgotten(self) -> Refused:
        return self.refused("unknown_outcome",
                            "the outcome of this request was acknowledged and forgotten")

    def _again(self, outcome: Members) -> Members:
        """The first outcome, as the present master returns it."""
        if "result" in outcome:
            return {"result": {**outcome["result"], "epoch": self.epoch}}
        error = outcome["error"]
        return {"error": {**error, "data": {**error["data"], "epoch": self.epoch}}}

    def _waiting(self, session: Session, number: object) -> Claim | None:
        for lock in self.locks.values():
            for claim in lock.queue:
                if claim.session is session and claim.request == number:
                    return claim
        return None

    def _close(self, session: Session, _request: Request, _reply: Reply) -> Members:
        self._end(session, "it had closed the session")
        return self.result()

    def _bind(self, session: Session, request: Request, _reply: Reply) -> Members:
        params = request.params
        session.partner = (params["cell"], params["partner"]) if "cell" in params else None
        return self.result()

    def _acquire(self, session: Session, request: Request, reply: Reply) -> Members | None:
        params = request.params
        name = params["name"]
        if name not in self.locks:
            self.locks[name] = lock = Lock()
            if self.other is not None:
                self._grant(lock, Claim(self.other, 0, 0, name, "exclusive"))
        lock = self.locks[name]
        handle = params.get("handle", 0)
        if any(claim.session is session and claim.handle == handle for claim in lock.claims()):
            raise self.refused("conflict")
        claim = Claim(session, params["request"], handle, name, params.get("mode", "exclusive"))
        if lock.holder is None:
            return self._grant(lock, claim)
        wait_ms = params.get("wait_ms")
        if wait_ms == 0:
            raise self.refused("locked")
        claim.reply = reply
        lock.queue.append(claim)
        self.revision += 1
        if wait_ms is not None:
            claim.timer = self.loop.call_later(wait_ms / 1000, self._give_up, claim, "locked")
        return None

    def _release(self, session: Session, request: Request, _reply: Reply) -> Members:
        lock = self.locks.get(request.params["name"], Lock())
        holder = lock.holder
        if holder is None or holder.session is not session or \
                holder.handle != request.params.get("handle", 0) or \
                lock.token != request.params["token"]:
            raise self.refused("not_held")
        self._remove(lock, holder, "it had released the lock")
        return self.result()

    def _cancel(self, session: Session, request: Request, _reply: Reply) -> Members:
        number = request.params["cancel"]
        waiting = self._waiting(session, number)
        if waiting is not None:
            self._give_up(waiting, "cancelled")
        elif session.is_acked(number):
            raise self._forgotten()
        outcome = session.outcomes.setdefault(number, self.refused("cancelled").members())
        if "result" in outcome:
            return self.result()
        raise self.refused(outcome["error"]["data"]["code"], retry="no")

    # --------------------------------------------------------------------- locks

    def hand_over(self, target: Cell, moved: Refused) -> None:
        """Passes each held lock to its holder's partner in `target`, and redirects the waiters."""
        partners = {(target.id, session.id): session for session in target.sessions.values()}
        for name, lock in self.locks.items():
            for claim in list(lock.queue):
                self._end_wait(claim, moved)
            if lock.holder is None:
                continue
            if lock.holder.session.partner in partners:
                lock.holder.session = partners[lock.holder.session.partner]
                target.locks[name] = lock
            else:
                self.freed(lock.token, "the lock had moved to a partner session that had ended")
        self.locks = {}

    def _grant(self, lock: Lock, claim: Claim) -> Members:
        self.revision += 1
        lock.holder, lock.token = claim, self.revision
        return self.result(token=lock.token, sequencer=f"{claim.name}:{claim.mode}:{lock.token}")

    def _answer(self, claim: Claim, answer: Members) -> None:
        """Answers an acquire that waits, if its connection is still that of a master."""
        reply, claim.reply = claim.reply, None
        if reply is not None:
            reply(answer)

    def _give_up(self, claim: Claim, code: str) -> None:
        self._end_wait(claim, self.refused(code))

    def _end_wait(self, claim: Claim, refusal: Refused) -> None:
        """Ends the wait without the lock."""
        outcome = claim.session.outcomes[claim.request] = refusal.members()
        self._answer(claim, outcome)
        self._remove(self.locks[claim.name], claim, "")

    def _remove(self, lock: Lock, claim: Claim, why: str) -> None:
        """Removes a holder or waiter; the lock passes to the next waiter."""
        if claim.timer is not None:
            claim.timer.cancel()
        if claim is not lock.holder:
            lock.queue.remove(claim)
            return
        lock.holder = None
        self.revision += 1
        self.freed(lock.token, why)
        if lock.queue:
            following = lock.queue.pop(0)
            if following.timer is not None:
                following.timer.cancel()
            outcome = self._grant(lock, following)
            following.session.outcomes[following.request] = outcome
            self._answer(following, outcome)


def _stat(kind: str, **members: object) -> Members:
    return {"kind": kind, "instance": 2, "generation": 1, "lock_generation": 0, "acl_generation": 0,
            "checksum": "0" * 16, "revision": 1, "modified_ms": 0, "size": 0, **members}

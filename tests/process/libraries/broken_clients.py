# SPDX-License-Identifier: Apache-2.0
"""broken_clients.py -- for each scenario of tools/conformance, clients that must fail it.

Each is reference_client.py with a few replacements.
"""

from __future__ import annotations

import dataclasses
import pathlib
import sys

REFERENCE = pathlib.Path(__file__).with_name("reference_client.py")

Change = tuple[str, str]


@dataclasses.dataclass
class Mistake:
    name: str
    changes: list[Change]
    fails: dict[str, str]  # The scenarios that must show it, each with a part of the reason.
    lease_ms: int = 9000
    slow: int = 2

    def command(self) -> list[str]:
        source = REFERENCE.read_text()
        for old, new in self.changes:
            assert source.count(old) == 1, (self.name, old)
            source = source.replace(old, new)
        return [sys.executable, "-Sc", source, str(self.lease_ms)]


NOT_HELD = 'before it had printed "held TOKEN"'
NOT_LOST = 'before it had printed "lost"'
LOST_EARLY = 'it printed "lost", although it still held the lock'
NOT_RELEASED = "without giving the lock back"
NOT_WITHDRAWN = "before it had ended its wait with lock.cancel"

FIRST_ADDRESS = ('endpoints.split(",")', 'endpoints.split(",")[:1]')
NO_FORWARDING = ('link.ask("client.forward", {})', "asyncio.sleep(0)")
NO_TIMEOUT = ("SILENCE = 2.0", "SILENCE = 600")
NO_MARGIN = ("MARGIN = 2.0", "MARGIN = 0")
NO_EPOCH_CHECK = (' or status["epoch"] < self.epoch', "")
NO_CLOSE = ("for session in sessions if session.is_valid()", "for session in ()")
NO_ACK = ("ack=[min(self.unfinished) - 1], ", "")
ON_LOSS = "except OSError:  # The request or its reply is lost.\n"
ON_ERROR = 'if failure.data.get("retry") != "same":\n                    raise\n' \
    '                if "bind"'
NEW_NUMBER = 'if "request" in params: params["request"] += 1000\n'


def on_loss(statement: str) -> Change:
    return ON_LOSS, f"{ON_LOSS}                {statement}\n"


def gives_up_if(condition: str) -> Change:
    return ON_ERROR, ON_ERROR.replace('failure.data.get("retry") != "same"', condition)


MISTAKES = [
    # ------------------------------------------------------------ messages and connections
    Mistake("exits without releasing",
            [("await ended\n        await lock.release()", "pass"), NO_CLOSE],
            {"acquire, hold and release": NOT_RELEASED}),
    Mistake("relies on the order of members",
            [('if "id" in message:', 'if list(message)[1] == "id":')],
            {"a later version adds members to its answers": NOT_HELD}),
    Mistake("takes each read for a message", [("reader.readline()", "reader.read(65536)")],
            {"answers come in pieces, or two at once": NOT_HELD}),
    Mistake("uses only the first replica", [FIRST_ADDRESS, NO_FORWARDING],
            {"the first two replicas aren't the master": NOT_HELD,
             "the first replica refuses connections": "before it had sent a request"}),
    Mistake("waits forever for a reply", [NO_TIMEOUT],
            {"the first replica accepts connections and never answers": NOT_HELD}),
    # The first of these 100 seconds in which the client is fast enough ends the scenario.
    Mistake("retries without a pause", [("seconds * random.uniform(0.75, 1.5)", "0")],
            {"there is no master for a second": "more than 50 requests",
             "the cell is overloaded for two seconds": "more than 50 requests",
             "the lock's directory is paused": "more than 50 requests"}, slow=100),
    Mistake("retries only after the errors that it knows",
            [gives_up_if('failure.code not in ("not_master", "unavailable", "overloaded")')],
            {"a later version adds an error": NOT_HELD,
             "the lock's directory is paused": NOT_HELD}),
    Mistake("doesn't compare the cell's name",
            [('self.name not in (None, status["cell"])', "False")],
            {"an address leads to another cell": "whose status has another cell's name"}),
    Mistake("doesn't compare the epoch", [NO_EPOCH_CHECK],
            {"an address leads to a stale master": "whose status has a lower epoch",
             "a watcher reaches a stale master": "whose status has a lower epoch"}),

    # ---------------------------------------------------------------------- lost replies
    Mistake("gives up when a reply is lost", [on_loss("raise")],
            {"the answer to session.open is lost": "before it had opened another session",
             "the request to release is lost, and then its answer": NOT_RELEASED}),
    Mistake("gives up when an outcome is unknown",
            [gives_up_if('"maybe_executed" in failure.data')],
            {"the master changes while lock.acquire waits": "it ended with status 1"}),
    Mistake("repeats a command under a new number", [on_loss(NEW_NUMBER)],
            {"the answer to lock.acquire is lost": "conflict"}),
    Mistake("takes a lost connection for a lost lock",
            [("tracking = spawn(", "link = cell.link; tracking = spawn("),
             ("while lock.is_safe() and", "while not link.closed.is_set() and")],
            {"the master dies while the lock is held": LOST_EARLY}),
    Mistake("never acknowledges", [NO_ACK],
            {"a session sends hundreds of commands": "256 outcomes unacknowledged"}),
    Mistake("acknowledges a command when it resends it",
            [on_loss('if "ack" in params: params["ack"] = [params["request"]]')],
            {"a session sends hundreds of commands": "acknowledged and forgotten"}),

    # ---------------------------------------------------------------------------- leases
    Mistake("sends no KeepAlives", [("spawn(self.keep_alive())", "pass")],
            {"KeepAlives while the lock is held": "before it had sent the next KeepAlive"}),
    Mistake("sends no KeepAlives while it waits",
            [("spawn(self.send_keepalive())", "self.unfinished or spawn(self.send_keepalive())")],
            {"another client has the lock for longer than a lease":
             "before it had sent the next KeepAlive"}),
    Mistake("holds its lock until the cell objects",
            [("while lock.is_safe() and", "while not lock.session.expired and")],
            {"all replicas fall silent": NOT_LOST}),
    Mistake("counts the lease from the reply",
            [("return sent, result", "return now(), result"), NO_MARGIN, NO_TIMEOUT],
            {"all replicas fall silent after a late answer": NOT_LOST}),
    Mistake("ignores session_expired", [('failure.code == "session_expired"', "False")],
            {"the session has expired": "it still relied on the lock"}, lease_ms=12000),
    Mistake("counts timer ticks instead of reading a clock",
            [("time.clock_gettime(time.CLOCK_BOOTTIME)", "ticks * TICK"),
             ("tasks = set()", "tasks = set(); ticks = 0"),
             ("        tracking.cancel()", "            globals()['ticks'] += 1\n"
              "        tracking.cancel()")],
            {"the holder is suspended for longer than its lease": "processes had continued"}),
    Mistake("trusts a grant without checking its lease", [(" and self.is_safe():", ":")],
            {"the grant arrives after the lease has ended": "for a grant that arrived after 105%"},
            slow=4),
    Mistake("allows for no drift", [("0.99 * self.lease", "self.lease"), NO_MARGIN, NO_TIMEOUT],
            {"the grant arrives in the last percent of the lease": "arrived after 99%"}),

    # ---------------------------------------------------------------------- cancellation
    Mistake("only stops waiting", [("if self.waiting is not None:", "if False:")],
            {"a waiting acquire is cancelled": NOT_WITHDRAWN}),
    Mistake("closes its session to cancel",
            [('command("lock.cancel", cancel=self.waiting)', "close()")],
            {"a waiting acquire is cancelled": "it ended its session"}),
    Mistake("ignores a grant after its cancellation",
            [("if self.token is None:", "if self.token is None or self.abandoned:")],
            {"the cancellation comes too late": NOT_WITHDRAWN}),
    Mistake("sends its cancellation only once",
            [on_loss('if method == "lock.cancel": return sent, {}')],
            {"the request to cancel is lost, and then its answer": NOT_WITHDRAWN}),

    # --------------------------------------------------------------------------- watches
    Mistake("resumes after the last revision",
            [('"cursor": self.cursor}', '"cursor": "", **getattr(self, "after", {})}'),
             ('event = params["event"]',
              'event = params["event"]; self.after = {"from": event["revision"]}')],
            {"a watch's connection breaks within a revision": "conformance/b 2"}),
    Mistake("overwrites an event's cursor with the reply's",
            [('self.cursor or result["cursor"]', 'result.get("cursor", self.cursor)')],
            {"a watch's connection breaks within a revision": 'first 1" again'}),
    Mistake("ignores the reply's cursor", [('self.cursor or result["cursor"]', "self.cursor")],
            {"the master changes under a watch": 'before it had printed "event'}),
    Mistake("reports unknown kinds of events",
            [('elif event["kind"] in (', 'elif event["kind"] not in () or (')],
            {"the master changes under a watch": "was due"}),
    Mistake("ignores watch.progress", [('"watch.progress" and self.is_set', "None")],
            {"the history ends before a watch resumes": 'it printed "gap"'}),
    Mistake("hides gaps", [('say("gap")', "pass")],
            {"the history ends before a watch resumes": 'before it had printed "gap"'}),
    Mistake("ignores the event `moved`", [("self.cell.link.close()", "pass")],
            {"a watched name moves to another cell": 'before it had printed "gap"'}),

    # ---------------------------------------------------------------------------- groups
    Mistake("ignores the ticket", [('if "ticket" in failure.data:', "if False:")],
            {"the lock is in another cell": NOT_HELD}),
    Mistake("doesn't compare the cell's id",
            [('self.id not in (None, status["cell_id"])', "False")],
            {"the lock is in another cell": "not_possible"}),
    Mistake("renumbers a paused command without acknowledging it",
            [('if "bind" in failure.data and',
              f'{NEW_NUMBER}                if "bind" in failure.data and'), NO_ACK],
            {"the lock's directory is paused": "an earlier request of the session was paused"}),
    Mistake("never binds", [('if "bind" in reply:', "if False:")],
            {"the lock moves just before its release": "before it had sent session.bind"}),
    Mistake("releases only where it has acquired",
            [("await follow(self.cell, request)", "await request(self.cell)")],
            {"the lock moves just before its release": NOT_RELEASED}),
    Mistake("never looks for its lock", [("if len(family) > 1:", "if False:")],
            {"the lock moves, and its old cell is shut down": LOST_EARLY}, lease_ms=7500),
    Mistake("ignores the partner's lease",
            [("all(session.is_valid() for session in self.session.family())",
              "self.session.is_valid()")],
            {"the partner's cell falls silent": NOT_LOST}),
]

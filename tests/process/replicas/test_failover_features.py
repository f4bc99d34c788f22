# SPDX-License-Identifier: Apache-2.0
"""One scenario in which the master is killed twice: a lock in lock-delay, an ephemeral
file and an election survive, and a watcher receives every event once."""

import contextlib
import json
import subprocess
import threading
import time

from harness.cell import ENVIRONMENT, FIRM, LOCKCTL, shared_cell
from harness.rpc import RpcError
from harness.sessions import Session, open_doomed
from harness.tap import PATIENCE, Threads, case, main, note, wait_for
from harness.watching import Watcher

ROOT = "/ls/local/story"
LOCK = ROOT + "/lock"
MEMBER = ROOT + "/member"
OFFICE = ROOT + "/office"  # The file of the election.
LOG = ROOT + "/log"
CLOSED = "/ls/local/closed"  # Its lock-delay is the longest there is, and outlasts the test.
DELAY_MS, LONGEST_MS = 3000, 60000


# ------------------------------------------------------------------ helpers


class BackgroundSession:
    """A session that a background thread keeps alive; a lock serialises the calls."""

    def __init__(self, cell, label):
        self.session = Session(cell.addresses, lease_ms=60000, label=label)
        self.lock = threading.Lock()
        self.stop = threading.Event()
        self.threads = Threads()

    def __enter__(self):
        self.threads.start(self._run)
        return self

    def __exit__(self, kind, _value, _trace):
        self.stop.set()
        if kind is None:
            self.threads.join(30.0)
        self.session.close_connection()

    def _run(self):
        while not self.stop.wait(1.0):
            with self.lock:
                self.session.keep_alive()

    def call(self, method, **params):
        with self.lock:
            return self.session.call(method, **params)


class LogWriter:
    """Writes 1, 2, 3, ... to LOG continuously.  In a session, each write is executed exactly
    once, also when masters die."""

    def __init__(self, cell):
        self.session = Session(cell.addresses, lease_ms=60000, label="log")
        self.written = 0
        self.stop = threading.Event()
        self.threads = Threads()

    def __enter__(self):
        self.threads.start(self._run)
        return self

    def __exit__(self, kind, _value, _trace):
        self.stop.set()
        if kind is None:
            self.threads.join(60.0)

    def _run(self):
        while not self.stop.wait(0.02):
            self.session.call("node.put", name=LOG, content=str(self.written + 1))
            self.written += 1
        self.session.close()


@contextlib.contextmanager
def observed(cell, name):
    """Runs `lockctl observe`; yields a list to which its lines are added as they come."""
    command = ["setpriv", "--pdeathsig", "KILL", str(LOCKCTL), "--endpoints", cell.endpoints,
               "observe", name]
    lines = []
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          env=ENVIRONMENT) as process:

        def read():
            for line in process.stdout:
                lines.append(json.loads(line))

        reader = threading.Thread(target=read, daemon=True)
        reader.start()
        try:
            yield lines
        finally:
            process.kill()
            reader.join(10.0 * PATIENCE)


def claims(cell, name):
    with cell.client() as client:
        return client.read("lock.list", name=name)["locks"][0]["claims"]


def delayed(cell, name):
    """Waits for a claim in lock-delay and returns it; there may be only one."""

    def look():
        found = [claim for claim in claims(cell, name) if claim.get("delayed")]
        assert len(found) < 2, found
        return found and found[0]

    return wait_for("a lock-delay", look, 20)


def kill_master(cell, watcher):
    """Kills the master, waits for the next one and restarts the old one; returns a time before
    its death."""
    dead = cell.master()
    masters, died = watcher.masters, time.monotonic()
    dead.kill()
    watcher.wait(lambda: watcher.masters > masters, "the next master")
    note(f"{dead} killed; another serves after {time.monotonic() - died:.2f} s")
    dead.start()
    cell.wait_caught_up(dead)
    return died


def short(event):
    """An event as text, without the fields that vary between runs."""
    name = event["name"].rpartition("/")[2]
    return f"{name} {event['kind']}" + (" failed" if event.get("failed") else "")


# ----------------------------------------------------------------- scenario


@case("a lock-delay, an ephemeral file, an election and a watch survive two dead masters",
      seconds=180)
def _():
    with shared_cell(**FIRM) as cell, contextlib.ExitStack() as stack:
        with cell.client() as client:
            for path in (ROOT, ROOT + "/empty"):
                client.call("node.create", name=path, kind="directory")
        watcher = stack.enter_context(Watcher(
            cell.addresses,
            {"name": ROOT, "scope": "subtree", "content": True, "old_content": True},
            {"name": LOG, "kinds": ["content"], "content": True}))
        everything, log = watcher.events
        leaders = stack.enter_context(observed(cell, OFFICE))
        watcher.wait(lambda: leaders and leaders[-1]["token"] is None, "observe to show no leader")
        log_writer = stack.enter_context(LogWriter(cell))

        # Session one creates the ephemeral file and becomes the leader.
        one = stack.enter_context(BackgroundSession(cell, "one"))
        two = stack.enter_context(BackgroundSession(cell, "two"))
        member = one.call("node.open", name=MEMBER, create="file", ephemeral=True, handle=7,
                          content="here I am")["stat"]
        assert member["ephemeral"] is True, member
        term = one.call("lock.acquire", name=OFFICE, create=True)["token"]
        one.call("node.put", name=OFFICE, content="one")
        watcher.wait(lambda: leaders[-1].get("value") == "one", "the first leader")

        # The holders of two locks fail, and another session waits for one of the locks.
        other = Session(cell.addresses, lease_ms=60000, label="waiting")
        with cell.master().connect() as connection:
            closing, closed, _ = open_doomed(connection, "lock.acquire", label="failing",
                                             name=CLOSED, create=True, lock_delay_ms=LONGEST_MS)
            failing, held, opened = open_doomed(connection, "lock.acquire", name=LOCK,
                                                create=True, lock_delay_ms=DELAY_MS)
        first, threads, granted = held["token"], Threads(), []

        def contend():
            granted.append((other.acquire(LOCK), time.monotonic()))
            other.close()

        threads.start(contend)
        watcher.wait(lambda: any(event.get("failed") for event in everything), "the failure")
        wait_for("a part of the lock-delay to pass",
                 lambda: delayed(cell, CLOSED)["left_ms"] < LONGEST_MS - 1000)

        # Each new master restarts the lock-delay, and nothing else.
        for _ in range(2):
            died = kill_master(cell, watcher)
            claim = delayed(cell, CLOSED)
            assert (claim["session"], claim["token"], claim["label"]) == (
                closing["session_id"], closed["token"], "failing"), claim
            least_ms = LONGEST_MS - 1000 * (time.monotonic() - died)
            assert least_ms <= claim["left_ms"] <= LONGEST_MS * 1.03, (least_ms, claim)
        threads.join(60.0)
        second, when = granted[0]
        assert second > first, (first, second)
        assert when - opened >= (failing["lease_ms"] + DELAY_MS) / 1000, when - opened

        # The ephemeral file and the leader are still there, and end when session one says so.
        with cell.client() as client:
            stat = client.read("node.stat", name=MEMBER)["stat"]
            assert stat["instance"] == member["instance"], (member, stat)
            sequencer = f"/ls/{cell.name}/story/office:exclusive:{term}"
            assert client.read("lock.check", sequencer=sequencer)["valid"] is True
        one.call("node.close", name=MEMBER, handle=7, if_instance=member["instance"])
        try:
            with cell.client() as client:
                client.read("node.stat", name=MEMBER)
            raise AssertionError("the ephemeral file is still there after its close")
        except RpcError as error:
            assert error.name == "no_node", error
        one.call("lock.release", name=OFFICE, token=term)
        next_term = two.call("lock.acquire", name=OFFICE)["token"]
        two.call("node.put", name=OFFICE, content="two")
        watcher.wait(lambda: leaders[-1].get("value") == "two", "the second leader")

        # The watcher and observe have received every event, once.
        log_writer.stop.set()
        log_writer.threads.join(60.0)
        with cell.client() as client:
            client.call("node.delete", name=ROOT + "/empty")
        watcher.wait(lambda: short(everything[-1]) == "empty deleted", "the last event")
        watcher.wait(lambda: len(log) >= log_writer.written, "the last write to the log")
        note(f"{log_writer.written} writes, {len(everything)} events, {watcher.masters} masters")
        assert watcher.masters >= 3, watcher.masters
        contents = [str(n + 1) for n in range(log_writer.written)]
        assert [event["content"] for event in log] == contents
        assert [event["generation"] for event in log] == list(range(1, log_writer.written + 1))
        of_log = [event for event in everything if event["name"].endswith("/log")]
        assert [event["content"] for event in of_log] == contents
        assert [event.get("old_content") for event in of_log] == [None, *contents[:-1]]
        revisions = [event["revision"] for event in everything]
        assert revisions == sorted(revisions), "out of order"
        found = [short(event) for event in everything if not event["name"].endswith("/log")]
        of_lock = [text for text in found if text.startswith("lock ")]
        if "lock contended" in of_lock:  # Unless the waiter came after the failure.
            of_lock.remove("lock contended")
        assert of_lock == ["lock created", "lock granted", "lock released failed", "lock granted",
                           "lock released"], of_lock
        of_member = [text for text in found if text.startswith("member ")]
        assert of_member == ["member created", "member deleted"], of_member
        of_office = [text for text in found if text.startswith("office ")]
        assert of_office == ["office created", "office granted", "office written",
                             "office released", "office granted", "office written"], of_office
        failures = [event for event in everything if event.get("failed")]
        assert [(event["session"], event["token"], event["lock_delay_ms"])
                for event in failures] == [(failing["session_id"], first, DELAY_MS)], failures
        assert leaders[0]["token"] is None, leaders
        wait_for("the third line of observe", lambda: len(leaders) >= 3)
        terms = [line["token"] for line in leaders if line["token"] is not None]
        assert terms == sorted(terms) and set(terms) == {term, next_term}, leaders
        values = {line["token"]: line.get("value") for line in leaders if line["token"] is not None}
        assert values == {term: "one", next_term: "two"}, leaders


@case("a master that hands over ends its watches; clients set them at the next one", seconds=60)
def _():
    with shared_cell(**FIRM) as cell:
        name = "/ls/local/file"
        master = cell.master()
        with master.connect() as connection:
            connection.watch(name)
            assert master.terminate() == 0
            end = connection.notice()
            assert end["method"] == "watch.end" and end["params"]["code"] == "not_master", end
        with cell.master().connect() as connection:
            assert connection.call("cell.status")["watches"] == 0
            connection.watch(name)
            connection.call("node.put", name=name, content="")
            assert connection.event()[1]["kind"] == "created"


main()

# SPDX-License-Identifier: Apache-2.0
"""lockctl watch on real cells: it reports each change once and in order while masters are
killed, resumes at a revision, and runs a command for each event."""

import contextlib
import json
import queue
import re
import signal
import subprocess
import threading
import time

from harness.cell import ENVIRONMENT, LOCKCTL, STEADY, shared_cell
from harness.program import Program
from harness.rpc import Unknown
from harness.tap import PATIENCE, Threads, case, main, note, wait_for

USAGE, UNAVAILABLE = 64, 69
ROOT = "/ls/test"  # Events have the real name of the cell, never /ls/local.
KILLS = 2
WRITES = 50  # Of one client before and after each kill.
PACE = 0.005  # Seconds between two writes, so that lockd need not merge events.


class Watch:
    """A running `lockctl watch`; threads collect its stdout and stderr."""

    def __init__(self, cell, *arguments, verbose=True):
        self.process = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", LOCKCTL, "--endpoints", cell.endpoints,
             *(["-v"] if verbose else []), "watch", *arguments],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
            env=ENVIRONMENT)
        self.lines = queue.Queue()
        self.messages = []
        self.threads = [threading.Thread(target=target, daemon=True)
                        for target in (self._read_lines, self._read_messages)]
        for thread in self.threads:
            thread.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait(10 * PATIENCE)

    def _read_lines(self):
        for line in self.process.stdout:
            self.lines.put(line.decode())

    def _read_messages(self):
        for line in self.process.stderr:
            self.messages.append(line.decode())

    @property
    def stderr(self):
        return "".join(self.messages)

    def wait_set(self):
        wait_for("the watch to be set", lambda: "watching from revision" in self.stderr, 20)
        return self

    def event(self):
        try:
            return json.loads(self.lines.get(timeout=20 * PATIENCE))
        except queue.Empty as empty:
            raise AssertionError(f"no event; stderr: {self.stderr}") from empty

    def end(self, status=0, number=None):
        """Sends signal `number`, if given, and waits for the exit; returns the unread lines."""
        if number is not None:
            self.process.send_signal(number)
        found = self.process.wait(20 * PATIENCE)
        for thread in self.threads:
            thread.join(10 * PATIENCE)
        assert found == status, (status, found, self.stderr)
        rest = []
        while not self.lines.empty():
            rest.append(self.lines.get())
        return rest


def ok(done, status=0):
    assert done.returncode == status, (done.returncode, done.stderr.decode())
    return done.stdout


# ------------------------------------------------------------------ fail-over


class Writer:
    """Writes 1, 2, 3, ... into a file and remembers which generation each became."""

    def __init__(self, cell, name):
        self.cell = cell
        self.name = f"{ROOT}/{name}"
        self.acknowledged = {}  # generation -> content

    def run(self, stop):
        number = 0
        with self.cell.client() as client:
            while not stop.is_set():
                number += 1
                with contextlib.suppress(Unknown):
                    result = client.call("node.put", name=self.name, content=str(number))
                    self.acknowledged[result["stat"]["generation"]] = str(number)
                time.sleep(PACE)

    def wait(self):
        goal = len(self.acknowledged) + WRITES
        wait_for(f"{WRITES} writes", lambda: len(self.acknowledged) >= goal, 30)


def generations(events):
    """The generations that these events of a file cover; an event may stand for several."""
    return [number for event in events
            for number in range(event["generation"] + 1 - event.get("count", 1),
                                event["generation"] + 1)]


def check_events(writer, events, generation):
    """The events must have each change of the writer's file once and in order."""
    mine = [event for event in events if event["name"] == writer.name]
    assert [event["kind"] for event in mine] == ["created"] + ["written"] * (len(mine) - 1)
    assert generations(mine) == list(range(1, generation + 1)), (writer.name, generations(mine))
    contents = {event["generation"]: event["content"] for event in mine}
    assert len(set(contents.values())) == len(contents), "two events have the same content"
    for number, content in writer.acknowledged.items():
        assert contents.get(number, content) == content, (number, content, contents[number])


def read_until(watch, events, name, content):
    """Appends events up to the one for the write of `content`."""
    while not events or (events[-1]["name"], events[-1].get("content")) != (name, content):
        events.append(watch.event())


@case("no event is missing or repeated while masters are killed under load",
      seconds=180)
def _():
    with shared_cell(**STEADY) as cell:
        writers = [Writer(cell, f"w{number}") for number in range(3)]
        stop, threads, events = threading.Event(), Threads(), []
        with Watch(cell, "--recursive", "--kinds", "content", "--content", "/ls/local") as watch:
            watch.wait_set()
            for writer in writers:
                threads.start(writer.run, stop)
            for _ in range(KILLS):
                writers[0].wait()
                master = cell.master()
                master.kill()
                writers[0].wait()
                master.start()
            stop.set()
            threads.join(60.0)
            ok(cell.lockctl("put", "end", "of the story"))
            read_until(watch, events, f"{ROOT}/end", "of the story")
            watch.end(0, signal.SIGTERM)
        revisions = [event["revision"] for event in events]
        assert revisions == sorted(set(revisions)), "events are out of order or repeated"
        with cell.client() as client:
            for writer in writers:
                stat = client.read("node.stat", name=writer.name)["stat"]
                check_events(writer, events, stat["generation"])
        assert watch.stderr.count("watching again") >= KILLS, watch.stderr
        note(f"{len(events)} events over {KILLS} kills of the master")
        cell.wait_settled()


@case("--from resumes an ended watch without missing or repeating an event", seconds=90)
def _():
    with shared_cell(**STEADY) as cell:
        seen, resume = [], None
        for round_ in range(3):
            start = [] if resume is None else ["--from", str(resume)]
            with Watch(cell, "--kinds", "content", *start, "resumed") as watch:
                watch.wait_set()
                for number in range(2):
                    ok(cell.lockctl("put", "resumed", f"{round_}.{number}"))
                while len(generations(seen)) < 4 * round_ + 2:
                    seen.append(watch.event())
                rest = watch.end(0, signal.SIGINT)
                assert not rest, rest
                resume = int(re.search(r"to continue, use watch --from (\d+)", watch.stderr)[1])
            for number in range(2):  # While no watch runs.
                ok(cell.lockctl("put", "resumed", f"{round_} unseen {number}"))
            if round_ == 1:
                cell.master().kill()
        assert generations(seen) == list(range(1, 11)), seen


@case("a watch that ends within a backlog names a revision that repeats an unfinished transaction")
def _():
    with shared_cell(**STEADY) as cell, cell.client() as client:
        names = [f"{ROOT}/backlog/{number}" for number in range(60)]
        start = client.call("node.put", name=names[0], content="", parents=True)["revision"]
        end = client.call("node.txn", then=[{"op": "put", "name": name, "content": "x" * 3500}
                                            for name in names])["revision"]
        for count in range(1, len(names) + 1):
            done = cell.lockctl("-v", "watch", "-r", "--content", "--from", start, "--count", count,
                                "backlog")
            assert len(ok(done).splitlines()) == count
            resume = int(re.search(rb"to continue, use watch --from (\d+)", done.stderr)[1])
            assert resume >= end if count == len(names) else resume == end - 1, (count, resume)


# --------------------------------------------------------------------- events


@case("scopes and kinds select events; members of each event")
def _():
    with shared_cell(**STEADY) as cell:
        ok(cell.lockctl("mkdir", "d"))
        with Watch(cell, "--recursive", "--content", "--old-content", "d") as tree, \
                Watch(cell, "--children", "--kinds", "content", "d") as children, \
                Watch(cell, "--kinds", "child", "d") as names, \
                Watch(cell, "d/f") as node:
            for watch in (tree, children, names, node):
                watch.wait_set()
            ok(cell.lockctl("put", "d/f", "one"))
            made = node.event()
            assert made["kind"] == "created" and made["name"] == f"{ROOT}/d/f", made
            assert made["node_kind"] == "file" and made["generation"] == 1, made
            assert made["size"] == 3 and made["instance"] > 0 and "content" not in made, made
            assert names.event()["kind"] == "created"
            assert children.event()["revision"] == made["revision"]
            event = tree.event()
            assert event["content"] == "one" and "old_content" not in event, event

            ok(cell.lockctl("put", "d/f", stdin=b"\0two"))
            event = tree.event()
            assert (event["kind"], event["generation"]) == ("written", 2), event
            assert event["old_content"] == "one" and event["content_base64"] == "AHR3bw==", event
            assert node.event()["kind"] == "written"
            assert children.event()["generation"] == 2

            done = cell.lockctl("lock", "d/f", "--", "sh", "-c", "echo $LOCKD_TOKEN $LOCKD_SESSION")
            token, session = ok(done).decode().split()
            for kind in ("granted", "released"):
                for watch in (tree, node):
                    event = watch.event()
                    assert (event["kind"], event["mode"]) == (kind, "exclusive"), event
                    assert (event["token"], event["session"]) == (int(token), session), event
                    assert "failed" not in event, event

            ok(cell.lockctl("rm", "d/f"))
            assert node.event()["kind"] == "deleted"
            event = tree.event()
            assert event["kind"] == "deleted" and event["old_content_base64"] == "AHR3bw==", event
            assert names.event()["kind"] == "deleted"

            ok(cell.lockctl("put", "d/f", stdin=b"x" * 5000))
            event = tree.event()
            assert event["content_omitted"] is True and event["size"] == 5000, event
            for watch in (tree, children, names, node):
                watch.end(0, signal.SIGTERM)


@case("events name the principal that caused the change")
def _():
    with shared_cell(**STEADY) as cell, Watch(cell, "changed") as watch:
        watch.wait_set()
        root = cell.master().local
        for lockctl, principal in ((cell.lockctl, "tester"), (cell.admin, "admin"),
                                   (cell.root, "root")):
            ok(lockctl("put", "changed", principal))
            event = watch.event()
            assert event["principal"] == principal, event
        ok(cell.lockctl("lock", "changed", "--", "env", "-u", "LOCKD_CREDENTIAL_FILE", LOCKCTL,
                        "--endpoints", root, "put", "changed", "mine"))
        events = [watch.event() for _ in range(3)]
        assert [(event["kind"], event["principal"]) for event in events] == [
            ("granted", "tester"), ("written", "root"), ("released", "tester")], events


@case("--kinds conflict reports requests for a held lock, with their session")
def _():
    with shared_cell(**STEADY) as cell, Watch(cell, "--kinds", "conflict", "crowded") as watch:
        watch.wait_set()
        lock = [LOCKCTL, "--endpoints", cell.endpoints, "lock", "crowded"]
        with Program(*lock) as holder:
            holder.line()
            with Program(*lock):
                event = watch.event()
                assert event["kind"] == "contended" and len(event["session"]) == 16, event


@case("--from beyond the history gives a gap event, then later changes")
def _():
    with shared_cell(**STEADY) as cell:
        ok(cell.lockctl("put", "beyond", "1"))
        with Watch(cell, "--from", str(10**9), "beyond") as watch:
            event = watch.event()
            assert sorted(event) == ["kind", "revision"] and event["kind"] == "gap", event
            ok(cell.lockctl("put", "beyond", "2"))
            after = watch.event()
            assert after["kind"] == "written" and after["revision"] > event["revision"], after


# ------------------------------------------------------------------- commands


@case("the command runs once per event, in order, with the event in environment and stdin")
def _():
    with shared_cell(**STEADY) as cell:
        script = ('echo "$LOCKD_EVENT_KIND $LOCKD_EVENT_NAME $LOCKD_EVENT_REVISION'
                  ' $LOCKD_EVENT_GENERATION $LOCKD_EVENT_INSTANCE $LOCKD_EVENT_PRINCIPAL'
                  ' [$LOCKD_EVENT_CONTENT]";'
                  ' cat; sleep 0.05; echo over')
        with Watch(cell, "--content", "--count", "3", "ran", "--", "sh", "-c", script) as watch:
            watch.wait_set()
            for number in range(1, 4):
                ok(cell.lockctl("put", "ran", f"value {number}"))
            lines = watch.end(0)
        assert len(lines) == 9, lines
        for number in range(1, 4):
            words, event, over = lines[3 * number - 3:3 * number]
            event = json.loads(event)
            kind = "created" if number == 1 else "written"
            assert words == (f"{kind} {ROOT}/ran {event['revision']} {number} {event['instance']}"
                             f" tester [value {number}]\n"), (words, event)
            assert event["kind"] == kind and over == "over\n", (event, over)


@case("a failed command ends the watch with its exit status, unless --keep-going is given")
def _():
    with shared_cell(**STEADY) as cell:
        with Watch(cell, "failed", "--", "sh", "-c", "exit 7") as watch, \
                Watch(cell, "--keep-going", "--count", "2", "failed", "--", "false") as going:
            watch.wait_set()
            going.wait_set()
            ok(cell.lockctl("put", "failed", "1"))
            watch.end(7)
            revision = int(re.search(r"to continue, use watch --from (\d+)", watch.stderr)[1])
            ok(cell.lockctl("put", "failed", "2"))
            going.end(0)
        with Watch(cell, "--from", str(revision), "--count", "2", "failed") as again:
            kinds = [json.loads(line)["kind"] for line in again.end(0)]
            assert kinds == ["created", "written"], "the resumed watch must repeat the failed event"


@case("with --keep-going, a resumed watch repeats the event whose command was interrupted")
def _():
    with shared_cell(**STEADY) as cell:
        with Watch(cell, "--keep-going", "interrupted", "--",
                   "sh", "-c", "echo began; exec sleep 600") as watch:
            watch.wait_set()
            ok(cell.lockctl("put", "interrupted", "1"))
            assert watch.lines.get(timeout=20 * PATIENCE) == "began\n"
            watch.end(0, signal.SIGTERM)
        revision = re.search(r"to continue, use watch --from (\d+)", watch.stderr)[1]
        ok(cell.lockctl("put", "interrupted", "2"))
        with Watch(cell, "--from", revision, "--count", "1", "interrupted") as again:
            kinds = [json.loads(line)["kind"] for line in again.end(0)]
            assert kinds == ["created"], kinds


@case("exit status 64 for usage, 69 without a cell; a missing node can be watched")
def _():
    with shared_cell(**STEADY) as cell:
        for wrong in ((), ("--kinds", "colour", "x"), ("--from", "now", "x"), ("--count", "0", "x"),
                      ("--children", "--recursive", "x"), ("x", "--"), ("x", "y"), ("a//b",),
                      ("--instance", "0", "x"), ("-z", "x")):
            done = cell.lockctl("watch", *wrong)
            assert done.returncode == USAGE and done.stderr, (wrong, done)
        done = cell.lockctl("--timeout", "1s", "watch", "x", endpoints=f"{cell.host}:1")
        assert done.returncode == UNAVAILABLE, done
        with Watch(cell, "none/x", "--count", "1") as watch:
            watch.wait_set()
            ok(cell.lockctl("mkdir", "none"))
            ok(cell.lockctl("put", "none/x", "here"))
            assert [json.loads(line)["kind"] for line in watch.end(0)] == ["created"]


@case("a watch of a missing node says so, names what is missing, and waits for the node")
def _():
    with shared_cell(**STEADY) as cell:
        ok(cell.lockctl("mkdir", "there"))
        ok(cell.lockctl("put", "there/file", ""))
        there = "/ls/local/there"
        for name, message in (
                ("there/x", "there is no such node; lockctl waits until it is created"),
                ("there/a/b/x", f"no such node, nor the directory {there}/a; lockctl waits"),
                ("there/file/a/x", f"no such node, because {there}/file is a file")):
            with Watch(cell, name, verbose=False) as watch:
                wait_for(message, lambda: message in watch.stderr)
                assert watch.end(0, signal.SIGTERM) == [], "standard output has only events"
        with Watch(cell, "--count", "1", "there/x", verbose=False) as watch:
            wait_for("the message", lambda: watch.stderr)
            ok(cell.lockctl("put", "there/x", "here"))
            assert [json.loads(line)["kind"] for line in watch.end(0)] == ["created"]
        with Watch(cell, "there/file") as watch:
            ok(cell.lockctl("put", "there/file", "1"))
            watch.wait_set()
            ok(cell.lockctl("put", "there/file", "2"))
            watch.event()
            watch.end(0, signal.SIGTERM)
            assert "no such node" not in watch.stderr, watch.stderr


main()

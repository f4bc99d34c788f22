# SPDX-License-Identifier: Apache-2.0
"""Elections with the example program of docs/examples, and with lockctl elect and
observe.  There is one leader at a time, in FIFO order, also when the master or a
leader dies."""

import contextlib
import json
import os
import re
import signal

from harness.cell import LOCKCTL, STEADY, shared_cell
from harness.holding import has_ended, wait_claims
from harness.program import Program
from harness.sessions import Session
from harness.tap import PATIENCE, case, main, wait_for
from harness.watching import Watcher

ELECT = LOCKCTL.parents[1] / "libclient" / "elect"
NAME = "/ls/local/leader"


class Candidate(Program):
    def __init__(self, cell, seconds):
        super().__init__(ELECT, cell.endpoints, NAME, str(seconds))

    def token(self):
        """Waits until it leads, and returns its token."""
        line = self.line()
        found = re.fullmatch(r"leading token=(\d+) sequencer=\S+:exclusive:(\d+)", line)
        assert found and found[1] == found[2], line
        return int(found[1])

    def end(self):
        rest = self.process.stdout.read().decode()
        return rest, self.process.wait(20 * PATIENCE)


def wait_announced(watcher, token):
    """Waits until a leader has written its token into the file."""
    watcher.wait(lambda: any(event.get("content", "").endswith(f"token {token}\n")
                             for event in watcher.events[0]), f"token {token} in the file")


@case("when a leader steps down, the next leads, also after the master's death", seconds=90)
def _():
    with shared_cell(**STEADY) as cell, \
            Watcher(cell.addresses, {"name": NAME, "content": True}) as watcher:
        # The test holds the lock until both candidates have queued.
        session = Session(cell.addresses, lease_ms=60000)
        session.acquire(NAME)
        with Candidate(cell, 3) as first:
            wait_claims(cell, "leader", held=1, waiting=1)
            with Candidate(cell, 1) as second:
                wait_claims(cell, "leader", held=1, waiting=2)
                session.close()
                tokens = [first.token()]
                wait_announced(watcher, tokens[0])
                cell.master().kill()
                assert first.end() == ("stepping down\n", 0)
                tokens.append(second.token())
                wait_announced(watcher, tokens[1])
                assert second.end() == ("stepping down\n", 0)
        assert tokens[0] < tokens[1], tokens


# ---------------------------------------------------------------------- lockctl


class Tool(Program):
    """A lockctl in the background."""

    def __init__(self, cell, *arguments):
        super().__init__(LOCKCTL, "--endpoints", cell.endpoints, *arguments)

    def read(self):
        return json.loads(self.line())

    def end(self, status, number=None):
        """Waits for this exit status, after a signal if one is given; returns unread output."""
        if number is not None:
            self.process.send_signal(number)
        found = self.process.wait(20 * PATIENCE)
        out, err = self.process.stdout.read(), self.process.stderr.read()
        assert found == status, (found, err.decode())
        return out.decode()


def elect(cell, value, *options):
    return Tool(cell, "-o", "json", "elect", *options, NAME, value)


@case("observe follows an election through a resignation and the death of leader and masters",
      seconds=120)
def _():
    with shared_cell(**STEADY) as cell, contextlib.ExitStack() as stack:
        observer = stack.enter_context(Tool(cell, "observe", NAME))
        assert observer.read()["token"] is None

        def seen(value):
            """Reads until observe prints a leader with this value; returns its token.  None
            stands for no leader."""
            while True:
                leader = observer.read()
                assert leader["name"] == NAME, leader
                if leader["value"] == value:
                    return leader["token"]

        one = stack.enter_context(elect(cell, "one"))
        first = one.read()
        assert first["sequencer"] == f"/ls/test/leader:exclusive:{first['token']}", first
        assert seen("one") == first["token"]
        cell.master().kill()  # The leader stays the same.
        # Only the leader that dies has a short lease.
        two = stack.enter_context(elect(cell, "two", "--lease", "6s"))
        wait_claims(cell, "leader", held=1, waiting=1)
        assert cell.lockctl("get", NAME).stdout == b"one"
        three = stack.enter_context(elect(cell, "three"))
        wait_claims(cell, "leader", held=1, waiting=2)
        one.end(0, signal.SIGTERM)
        second = two.read()
        assert seen("two") == second["token"] > first["token"]

        two.process.kill()
        cell.restart_killed().kill()
        third = three.read()
        assert seen("three") == third["token"] > second["token"]
        three.end(0, signal.SIGINT)
        assert seen(None) is None
        observer.end(0, signal.SIGTERM)
        once = json.loads(cell.lockctl("observe", "--once", NAME).stdout)
        assert once["token"] is None and once["revision"] > 0, once


@case("observe ignores the exit of a child process that it didn't start")
def _():
    with shared_cell(**STEADY) as cell:
        # The shell starts a background process before it becomes lockctl.
        with Program("sh", "-c", 'sleep 600 & echo $!; exec "$@"', "sh", LOCKCTL, "--endpoints",
                     cell.endpoints, "observe", "office") as observer:
            child = int(observer.line())
            assert json.loads(observer.line())["token"] is None
            os.kill(child, signal.SIGKILL)
            wait_for("the child to end", lambda: has_ended(child))
            with Tool(cell, "elect", "office", "me"):
                assert json.loads(observer.line())["value"] == "me"


@case("observe and watch exit when their output is closed, even without an event")
def _():
    with shared_cell(**STEADY) as cell:
        assert cell.lockctl("put", "x", "seen").returncode == 0
        for command in (["observe", "x"], ["watch", "--from", "0", "x"]):
            with Program(LOCKCTL, "--endpoints", cell.endpoints, *command) as reader:
                reader.line()
                reader.process.stdout.close()
                assert reader.process.wait(10 * PATIENCE) == -signal.SIGPIPE, command
                reader.process.stdout = None  # Or communicate() would read it.


@case("elect runs a command as leader and resigns when it exits; a value may be binary")
def _():
    with shared_cell(**STEADY) as cell, contextlib.ExitStack() as stack:
        observer = stack.enter_context(Tool(cell, "observe", "--count", "3", NAME))
        assert observer.read()["token"] is None
        value = cell.folder / "value"
        value.write_bytes(b"\0\xff")
        go = cell.folder / "go"
        script = ('echo "$LOCKD_NAME $LOCKD_TOKEN $LOCKD_SEQUENCER"; '
                  'until [ -e "$0" ]; do sleep 0.05; done; exit 9')
        command = stack.enter_context(
            Tool(cell, "elect", NAME, f"@{value}", "--", "sh", "-c", script, str(go)))
        name, token, sequencer = command.line().split()
        assert (name, sequencer) == (NAME, f"/ls/test/leader:exclusive:{token}")
        leader = observer.read()
        assert (leader["token"], leader["value_base64"]) == (int(token), "AP8="), leader
        go.touch()
        command.end(9)
        assert json.loads(observer.end(0))["token"] is None
        for wrong in ((), (NAME,), (NAME, "a", "--"), ("--shared", NAME, "a"),
                      ("--lock-delay", "61s", NAME, "a"), (NAME, "@/nowhere/none")):
            assert cell.lockctl("elect", *wrong).returncode == 64, wrong
        assert cell.lockctl("observe").returncode == 64
        assert cell.lockctl("--timeout", "1s", "observe", NAME,
                            endpoints=f"{cell.host}:1").returncode == 69
        with elect(cell, "holder") as holder:
            holder.read()
            assert cell.lockctl("elect", "--try", NAME, "me", "--", "true").returncode == 75
            assert json.loads(cell.lockctl("observe", "--once", NAME).stdout)["value"] == "holder"
            holder.end(0, signal.SIGTERM)


main()

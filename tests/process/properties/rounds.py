# SPDX-License-Identifier: Apache-2.0
"""rounds.py -- runs a program that makes random calls of a library, injects faults, and judges it.

The program has two clients, "shared" and "rival", each with one session that several threads or
tasks use.  It is started with the arguments ENDPOINTS SEED LEASE_MS DIRECTORY DIRECTORY, prints the
history that holdings.py describes, and answers each command on its input with the line "done":

    go      begin to make random calls
    stop    make no more, but keep locks and waits
    look    look at each lock
    last    add waits that only the end of the client can end
    end     free or close the clients, and exit

The seed fixes the kind of cell, the faults and each thread's random numbers, but not the schedule.

LOCKD_TEST_SEEDS=FIRST-LAST selects the seeds.  Further seeds run until each rare situation has
occurred.  A failure keeps its history in a file.
"""

from __future__ import annotations

import collections
import contextlib
import itertools
import os
import random
import signal
import subprocess
import tempfile
import threading
import time
from typing import Any, Iterator, Mapping, Sequence

from harness.cell import Cell
from harness.group import Group
from harness.outcome import ok
from harness.rpc import RpcError
from harness.tap import PATIENCE, complain, note, wait_for
from properties.holdings import History

FIRST, LAST = map(int, os.environ.get("LOCKD_TEST_SEEDS", "1-3").split("-"))
EXTRA_SEEDS = 100  # At most, until each rare situation has occurred.
SECONDS = (LAST - FIRST + 1 + EXTRA_SEEDS) * 60
CALLS = 200  # Before each fault, and as many after it.

# The directory of each lock.  Its fenced writes go to a file in the other one.  The programs never
# release "kept", so that a lock outlasts each fault.
NAMES = {"lock": 0, "office": 0, "kept": 0, "places": 1, "ephemeral": 1}
LONG_LEASE_MS = 60_000
# By seed: whether the cell is a group, the lease, and the faults.  A move waits for a KeepAlive, so
# the lease is short.  The programs break their connections themselves.
PLANS = (
    (True, 3000, ("move", "kill")),
    (False, LONG_LEASE_MS, ("kill", "transfer", "stall")),
    (False, 1000, ("pause", "transfer")),
)
# What every library must meet.
SITUATIONS = {
    "acquire: locked", "acquire: timeout", "acquire: conflict", "delete: unknown", "write: ok",
    "late_write: not_held", "proclaim: ok", "two holders: shared", "two holders: places",
    "held during: break", "held during: kill", "held during: transfer", "held during: move",
    "closed under a waiter", "expired under a holder", "deleted by the holder",
    "deleted under a waiter", "delete under another holder", "waiter at a quiet point",
}


class Run:
    """One seed."""

    def __init__(self, seed: int, cells: Sequence[Cell], group: Group | None, lease_ms: int,
                 prefix: str) -> None:
        self.seed, self.cells, self.group, self.lease_ms = seed, cells, group, lease_ms
        self.chance = random.Random(seed)
        self.directories = [f"{prefix}{seed}{letter}" for letter in "ab"]
        self.history = History(may_expire=lease_ms < LONG_LEASE_MS)
        self.lines: collections.deque[str] = collections.deque()
        self.faults: list[tuple[str, int, int]] = []
        self.seen: collections.Counter[str] = collections.Counter()
        self.answers = 0

    def run(self, command: Sequence[Any], environment: Mapping[str, str], faults: Sequence[str]
            ) -> collections.Counter[str]:
        for directory in self.directories:
            ok(self.cells[0].lockctl("mkdir", directory))
        arguments = [self.cells[0].endpoints, self.seed, self.lease_ms, *self.directories]
        with tempfile.TemporaryFile("w+") as errors, subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", *map(str, [*command, *arguments])], bufsize=1,
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, text=True,
                env=environment) as self.program:
            self.reader = threading.Thread(target=self.lines.extend, args=(self.program.stdout,))
            self.reader.start()
            try:
                self._rounds(faults)
            finally:
                self.program.kill()
                self.reader.join()
                errors.seek(0)
                if written := errors.read():
                    complain(written)
        assert not written, "the program has written to standard error"
        self._judge()
        return self.seen + self.history.situations(self.faults)

    def _rounds(self, faults: Sequence[str]) -> None:
        for fault in faults:
            self._tell("go")
            self._await_calls()
            begin = time.monotonic_ns()
            getattr(self, f"_{fault}")()
            self.faults.append((fault, begin, time.monotonic_ns()))
            self._await_calls()
            self._tell("stop")
            self._compare()
        self._tell("last")
        self._compare()
        self._tell("end")
        assert self.program.wait(PATIENCE * 30) == 0, f"exit status {self.program.returncode}"

    def _judge(self, finished: bool = True) -> None:
        found = [text for text in self.history.violations()
                 if finished or not text.startswith("a call has never ended")]
        assert not found, "\n".join(found[:10])

    # ------------------------------------------------------------ the program

    def _read(self) -> None:
        ended = not self.reader.is_alive()
        assert self.lines or not ended, f"the program has ended: {self.program.wait()}"
        while self.lines:
            line = self.lines.popleft()
            if line == "done\n":
                self.answers += 1
            else:
                self.history.add(line)

    def _await(self, what: str, condition: Any) -> None:
        try:
            wait_for(what, lambda: self._read() or condition(), 30)
        except AssertionError:
            complain(f"under way: {[c for c in self.history.calls.values() if not c.outcome]}")
            raise

    def _tell(self, command: str) -> None:
        answers = self.answers
        print(command, file=self.program.stdin)
        self._await(f"the answer to {command}", lambda: self.answers > answers)

    def _await_calls(self) -> None:
        count = len(self.history.calls) + CALLS
        self._await("more calls", lambda: len(self.history.calls) >= count)

    # ----------------------------------------------------------- quiet points

    def _ask(self, method: str, name: str) -> Any:
        """The answer of the cell that has the lock's directory; None if there is no such node."""
        path = f"/ls/local/{self.directories[NAMES[name]]}/{name}"
        for client in self.clients:
            try:
                return client.read(method, name=path)
            except RpcError as error:
                if error.name not in ("no_node", "moved"):
                    raise
        return None

    def _difference(self) -> str | None:
        try:
            return self._difference_in_answers()
        except RpcError as error:
            # After a fault, the cells may still be finishing a cross-cell transaction.
            assert error.name == "paused", error
            return str(error)

    def _difference_in_answers(self) -> str | None:
        self._tell("look")
        listed = sorted(
            (name, claim["label"], claim["token"] if claim["held"] else 0) for name in NAMES
            for lock in (self._ask("lock.list", name) or {"locks": []})["locks"]
            for claim in lock["claims"])
        if listed != self.history.claims():
            return f"the cell lists {listed}, and the model {self.history.claims()}"
        node, handles = self._ask("node.stat", "ephemeral"), self.history.handles()
        instance = node and node["stat"]["instance"]
        if node and instance not in [handle.number for handle in handles] and not any(
                name == "ephemeral" for name, _, _ in listed):
            return f"nothing keeps the ephemeral node: {node}"
        if any(handle.number != instance and self.history.must_exist(handle) for handle in handles):
            return f"the ephemeral node is {node}, with these handles: {handles}"
        self.seen["waiter at a quiet point"] += any(token == 0 for _, _, token in listed)
        return None

    def _compare(self) -> None:
        """The libraries cancel and release in the background, so this waits for equality."""
        self._judge(finished=False)
        with contextlib.ExitStack() as stack:
            self.clients = [stack.enter_context(cell.client()) for cell in self.cells]
            deadline, pause = time.monotonic() + PATIENCE * 10, 0.01
            while (difference := self._difference()) is not None:
                self._judge(finished=False)
                assert time.monotonic() < deadline, difference
                time.sleep(pause := min(1.0, 2 * pause))

    # ----------------------------------------------------------------- faults

    def _kill(self) -> None:
        cell = self.chance.choice(self.cells)
        cell.master().kill()
        cell.restart_killed()

    def _transfer(self) -> None:
        self.cells[0].transfer()

    def _stall(self) -> None:
        """Longer than the three seconds for which an acquire awaits its cancellation."""
        for replica in self.cells[0].replicas:
            replica.pause()
        time.sleep(3.3)
        for replica in self.cells[0].replicas:
            replica.resume()

    def _pause(self) -> None:
        self.program.send_signal(signal.SIGSTOP)
        time.sleep(1.5 * self.lease_ms / 1000)
        self.program.send_signal(signal.SIGCONT)

    def _move(self) -> None:
        assert self.group is not None
        directory = self.chance.choice(self.directories)
        self.group.ctl("group", "move", directory, self.group.other(directory).name)


@contextlib.contextmanager
def cells() -> Iterator[tuple[Cell, Group]]:
    with Cell() as cell, Group("east", "west") as group:
        cell.start()
        group.form()
        yield cell, group


def run_seeds(cell: Cell, group: Group, name: str, command: Sequence[Any],
              environment: Mapping[str, str], situations: set[str]) -> None:
    """Runs the seeds.  If the schedule has withheld a rare situation, further ones follow."""
    seen: collections.Counter[str] = collections.Counter()
    for seed in itertools.count(FIRST):
        missing = (SITUATIONS | situations) - set(seen)
        if seed > LAST and not missing:
            break
        assert seed <= LAST + EXTRA_SEEDS, f"these never occurred: {sorted(missing)}"
        if seed > LAST:
            note(f"seed {seed} follows, for {sorted(missing)}")
        in_group, lease_ms, faults = PLANS[seed % len(PLANS)]
        chosen = list(group.cells.values()) if in_group else [cell]
        run = Run(seed, chosen, group, lease_ms, name)
        try:
            seen += run.run(command, {**environment, **cell.identity()}, faults)
        except Exception:
            with tempfile.NamedTemporaryFile("w", prefix="lockd-history-", delete=False) as file:
                print(*run.faults, *run.history.calls.values(), sep="\n", file=file)
            complain(f"LOCKD_TEST_SEEDS={seed}-{seed} has failed; the history is in {file.name}")
            raise
    note(f"seeds {FIRST} to {seed - 1}: " + ", ".join(
        f"{situation} {seen[situation]}" for situation in sorted(SITUATIONS | situations)))

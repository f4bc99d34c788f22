# SPDX-License-Identifier: Apache-2.0
"""languages.py -- the workload in which clients in five languages contend for the same locks,
while these move between two cells.  lockcheck(1) judges the history.

A thread of this program makes each client's calls through its driver, and records them.  A lock
counts as held from the reply to its acquire until the last question that the client answered with
"valid".  So the record is right however long a driver is paused.
"""

from __future__ import annotations

import collections
import contextlib
import json
import random
import threading
import time
from typing import Any

from chaos.clients import Clients, Program, Seat
from chaos.one_cell import OneCell
from harness import drivers
from harness.drivers import Driver, Failed, Request
from harness.programs import BUILD
from harness.tap import Threads
from harness.user import unprivileged

LANGUAGES = ("C", "Python", "Go", "Java", "Node")
LOCKS = {"/ls/local/d0/a": {}, "/ls/local/d0/b": {"places": 2}, "/ls/local/d1/a": {}}
FILES = ("/ls/local/d0/value", "/ls/local/d1/value")
# What may happen under faults.  The drivers for C and Python say "failed" for most errors.
EXPECTED = ("unavailable", "unknown_outcome", "locked", "lock_lost", "not_held", "overloaded",
            "failed", "ended")
GRANTS_MIN = 20  # For each language.
REQUESTS_KEPT = 1000  # The news that a lock is lost may come after its release.


class Contender(Program):
    """A driver and its thread.  Each start has a new number, and so a history of its own."""

    def __init__(self, clients: Contenders, language: str, seat: Seat) -> None:
        super().__init__(language, clients.folder, seat.enter)
        self.clients, self.seat = clients, seat
        self.numbers: list[int] = []
        self.start()

    def start(self) -> None:
        number = len(self.clients.histories)
        self.numbers.append(number)
        self.history = self.folder / f"client-{number}.out"
        self.clients.histories.append(self.history)
        self.out = self.history.open("w", buffering=1)
        self.random = random.Random(self.clients.seed * 1000 + number)
        with open(self.folder / f"{self.name}.log", "ab") as log:
            cell = self.seat.cell
            identity = cell.identity(Clients.PRINCIPAL if number % 2 else None)
            self.driver = Driver(
                self.name,
                {**identity, **self.clients.variables, "LOCKD_ENDPOINTS": cell.endpoints},
                under=[*self.enter, *unprivileged(BUILD)], stderr=log, cwd=self.folder)
        self.process = self.driver.process
        self.stopping, self.thread = threading.Event(), Threads()
        self.thread.start(self._contend)

    def kill(self) -> None:
        if self.process is not None:
            self.process.kill()
            self.process.wait()
            self.process = None
            self.thread.join()

    def check(self, expected: int | None = None) -> None:
        assert not self.thread.troubles, self.thread.troubles[0]
        super().check(expected)

    def _call(self, op: str, of: Request | None = None, **arguments: Any) -> Request | str:
        """Returns the request, or the code of its error."""
        request = self.driver.begin(op, of, **arguments)
        self.driver.requests.pop(request.id - REQUESTS_KEPT, None)
        try:
            request.result(seconds=None)
        except Failed as error:
            assert error.code in EXPECTED or op == "connect", f"{self.name}: {op}: {error}"
            return error.code
        return request

    def _record(self, op: str, start: int, end: int | None = None, **members: Any) -> None:
        print(json.dumps({"op": op, "start": start, "end": end or time.monotonic_ns(),
                          "process": self.name, **members}), file=self.out)

    def _contend(self) -> None:
        lease_ms = self.random.randint(2000, 6000)
        with self.out:
            while not self.stopping.is_set() and not self.driver.ended and \
                    isinstance(self._call("connect", lease_ms=lease_ms, timeout_ms=5000), str):
                time.sleep(0.1)
            while not self.stopping.is_set() and not self.driver.ended:
                self._hold(self.random.choice(list(LOCKS)))
                if self.spared and self.name in drivers.LANGUAGES:
                    self._call("forget")
                time.sleep(self.random.uniform(0, self.clients.rest_s))

    def _hold(self, name: str) -> None:
        how = LOCKS[name] or ({"shared": True} if self.random.random() < 0.2 else {})
        start = time.monotonic_ns()
        lock = self._call("lock", name=name, wait_ms=self.random.choice((0, 30, 8000)), **how)
        if isinstance(lock, str):
            return
        granted = time.monotonic_ns()
        grant = {"name": name, "token": lock["token"],
                 **({"mode": "shared"} if "shared" in how else how)}
        self._record("acquire", start, granted, **grant)
        if not how:
            self._update(lock, name)
        # Some holders last through a fault or a move.
        time.sleep(2.0 if self.random.random() < 0.01 else 0.005)
        asked = time.monotonic_ns()
        if not isinstance(check := self._call("valid", lock), str) and check["valid"]:
            self._record("hold", granted, asked, **grant)
        self._call("release", lock)

    def _update(self, lock: Request, name: str) -> None:
        """Reads and writes a file, which may be in the other cell."""
        file, start = self.random.choice(FILES), time.monotonic_ns()
        if not isinstance(read := self._call("get", name=file), str):
            value = read.result().get("text") or read["content"].decode()
            self._record("read", start, name=file, value=value)
        start = time.monotonic_ns()
        value = f"{self.name} {start}"
        done = self._call("put", name=file, content=value.encode(), text=value,
                          guard=lock.result().get("sequencer"))
        outcome = "ok" if not isinstance(done, str) else \
            "unknown" if done in ("unknown_outcome", "ended") else "failed"
        self._record("write", start, name=file, value=value, lock=name, token=lock["token"],
                     outcome=outcome)


class Contenders:
    def __init__(self, run: Languages, seats: list[Seat]) -> None:
        self.folder, self.seed = run.folder, run.seed
        self.rest_s, self.variables = run.REST_S, run.VARIABLES
        self.histories: list[Any] = []
        languages = run.plan.sample(LANGUAGES, len(LANGUAGES))
        self.all = [Contender(self, *pair) for pair in zip(languages, [*seats, seats[0]])]

    def kill(self) -> None:
        for client in self.all:
            client.kill()

    def finish(self) -> None:
        for client in self.all:
            client.stopping.set()
        for client in self.all:
            client.thread.join()
            client.driver.finish()
            client.check(expected=0)
            client.process = None


class Languages(OneCell):
    CELLS = ("east", "west")
    REPLICAS = (3,)
    KINDS = tuple(kind for kind in OneCell.KINDS if kind != "kill_server")
    STEPS = 12
    REST_S = 0.02  # Of a client between two locks, at most.
    MOVE_REST_S = 0.5
    VARIABLES: dict[str, str] = {}  # For the drivers.

    def start(self) -> None:
        self.moves = 0
        self.group.form()
        for file in FILES:
            self.group.ctl("put", "--parents", file, "first")
        self.clients = Contenders(self, self.make_seats(self.cells))
        self.clients.histories.append(self.folder / "first.out")
        self.clients.histories[-1].write_text("".join(json.dumps(
            {"op": "write", "name": file, "value": "first", "start": 0, "end": 1}) + "\n"
            for file in FILES))

    def operate(self, steps: int) -> None:
        done, mover = threading.Event(), Threads()
        mover.start(self._keep_moving, done)
        try:
            super().operate(steps)
        finally:
            done.set()
            mover.join(200)

    def _keep_moving(self, done: threading.Event) -> None:
        """A move may fail under the faults."""
        targets = random.Random(self.seed)
        while not done.wait(self.MOVE_REST_S):
            move = self.lockctl("group", "move", "--max-wait", "10s", f"d{targets.randrange(2)}",
                                targets.choice(self.CELLS))
            with contextlib.closing(move.stdout):
                self.moves += b"moved 1 " in move.stdout.read()
            move.wait()

    def inspect(self) -> None:
        self.until("the end of all claims", lambda: all(
            (status := cell.master().status()) is not None
            and status["locks_held"] + status["locks_waiting"] == 0 for cell in self.cells))

    def judge(self) -> int:
        grants = collections.Counter(
            call["process"] for history in self.clients.histories
            for call in map(json.loads, history.read_text().splitlines()) if call["op"] == "hold")
        self.log(f"{self.moves} moves; locks held: {dict(grants)}")
        assert self.moves > 0 and all(grants[language] >= GRANTS_MIN for language in LANGUAGES)
        return super().judge()

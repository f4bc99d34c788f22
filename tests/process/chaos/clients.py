# SPDX-License-Identifier: Apache-2.0
"""clients.py -- the processes of client/client.c, and other programs beside the replicas."""

from __future__ import annotations

import itertools
import pathlib
import subprocess
import time
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from chaos.history import Call, read_calls
from harness.cell import Cell
from harness.programs import BUILD, environment
from harness.tap import PATIENCE, wait_for
from harness.user import unprivileged

CLIENT = BUILD / "tests" / "process" / "chaos" / "chaos_client"


class Program:
    """An unprivileged process in `folder`.  Its output goes to NAME.out and NAME.log."""

    def __init__(self, name: str, folder: pathlib.Path, enter: Sequence[str],
                 words: Sequence[Any] = (), identity: Mapping[str, str] | None = None) -> None:
        self.name = name
        self.folder = folder
        self.enter = enter
        self.words = words
        self.identity = identity or {}
        self.spared = False  # No fault may end its process.
        self.process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        with open(self.folder / f"{self.name}.out", "ab") as out, \
                open(self.folder / f"{self.name}.log", "ab") as log:
            self.process = subprocess.Popen(
                [*self.enter, *unprivileged(BUILD), "setpriv", "--pdeathsig", "KILL",
                 *map(str, self.words)], stdin=subprocess.PIPE, stdout=out, stderr=log, bufsize=0,
                cwd=self.folder, env=environment(self.identity))

    def signal(self, number: int) -> None:
        if self.process is not None:
            self.process.send_signal(number)

    def kill(self) -> None:
        if self.process is not None:
            self.process.kill()
            self.process.communicate()
            self.process = None

    def check(self, expected: int | None = None) -> None:
        """Fails if the process has ended, unless with this status."""
        if self.process is not None and self.process.poll() != expected:
            log = (self.folder / f"{self.name}.log").read_text(errors="replace")
            raise AssertionError(f"{self.name} ended with {self.process.returncode}: {log[-500:]}")


class Seat(NamedTuple):
    """Where a client runs, and what it connects to."""

    cell: Cell
    host: str = ""
    enter: Sequence[str] = ()  # The words before a command that is to run there.
    newest_first: bool = False  # Its endpoints begin with the member that joined last.


class Client(Program):
    """Each start has a new number, and so a history of its own."""

    def __init__(self, clients: Clients, seat: Seat, identity: Mapping[str, str]) -> None:
        super().__init__("", clients.folder, seat.enter, identity=identity)
        self.clients = clients
        self.seat = seat
        self.numbers: list[int] = []  # Of all its starts.
        self.start()

    def start(self) -> None:
        clients = self.clients
        self.number = len(clients.histories)
        self.name = f"client-{self.number}"
        self.history = self.folder / f"{self.name}.out"
        clients.histories.append(self.history)
        self.numbers.append(self.number)
        endpoints = ",".join(self.seat.cell.addresses[::-1 if self.seat.newest_first else 1])
        self.words = (CLIENT, clients.workload, endpoints, self.number,
                      clients.seed * 1000 + self.number, *clients.numbers)
        super().start()


class Clients:
    """One client for each of `seats`.  In protected cells, every other one has a credential and a
    certificate without rights, and the others have the certificate of PRINCIPAL."""

    PRINCIPAL = "application"

    def __init__(self, folder: pathlib.Path, workload: str, seats: Sequence[Seat], seed: int,
                 directories: int = 1, lease_ms: int = 12000, rest_ms: int = 0) -> None:
        self.folder = folder
        self.workload = workload
        self.seed = seed
        self.numbers = (directories, lease_ms, rest_ms)
        self.histories: list[pathlib.Path] = []  # Of all that ever ran, by their numbers.
        first = seats[0].cell
        identities = itertools.cycle((first.identity(), first.identity(self.PRINCIPAL)))
        self.all = [Client(self, seat, identity) for seat, identity in zip(seats, identities)]

    def kill(self) -> None:
        for client in self.all:
            client.kill()

    def start(self) -> None:
        """Replaces those that were killed."""
        for client in self.all:
            if client.process is None:
                client.start()

    def finish(self) -> None:
        """Lets the clients close their sessions and exit."""
        for client in self.all:
            client.process.stdin.close()
        for client in self.all:
            client.process.wait(PATIENCE * 60)
            client.check(expected=0)
            client.process = None

    # ------------------------------------------- for the workloads of a group

    def focus(self, directory: int) -> None:
        """Directs half of the load to a directory.  Returns when each client has probed it."""
        for client in self.all:
            client.process.stdin.write(b"%d\n" % directory)
        self.wait_for("probe", directory)

    def wait_for(self, kind: str, directory: int | None = None) -> None:
        """Waits until each client has begun and completed a successful call of this kind."""
        since = time.monotonic_ns()

        def has_called(client: Client) -> bool:
            client.check()
            return any(call.kind == kind and directory in (None, call.directory)
                       and call.start > since and call.outcome == "ok"
                       for call in read_calls(client.number, client.history, last_bytes=16384))

        where = "" if directory is None else f" in d{directory}"
        for client in self.all:
            wait_for(f"the next {kind}{where} of {client.name}", lambda: has_called(client), 30,
                     every=0.05)

    def calls(self) -> list[Call]:
        return [call for number, path in enumerate(self.histories)
                for call in read_calls(number, path)]

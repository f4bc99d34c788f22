# SPDX-License-Identifier: Apache-2.0
"""drills.py -- runs a group's recoveries side by side, and the clients that they must protect.

    @drill("the text of the case")
    def _(stack):
        group = stack.enter_context(Group("east", "west"))
        ...     # Runs alone.  Cells and certificates must be made here.
        yield
        ...     # Runs in a thread, beside the other drills.
"""

from __future__ import annotations

import concurrent.futures
import contextlib
import functools
import select
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

from harness.cell import Cell, Replica
from harness.programs import LOCKCTL, environment
from harness.protection import ADMIN
from harness.rpc import parse_address
from harness.tap import PATIENCE, Threads, case, note, wait_for
from harness.web import get

LEASE_MAX_S = 60

Drill = Callable[[contextlib.ExitStack], Iterator[None]]
_drills: dict[str, Drill] = {}


def drill(name: str) -> Callable[[Drill], None]:
    """Registers a case.  The first case runs all chosen drills, and each reports its own."""

    def report() -> None:
        outcome = _run_all()[name]
        if isinstance(outcome, Exception):
            raise outcome
        note(f"{outcome:.1f} s beside the other drills")

    def register(function: Drill) -> None:
        _drills[name] = function
        case(name, seconds=400)(report)

    return register


def _prepare(steps: Iterator[None]) -> Callable[[], float]:
    """Runs a drill up to its `yield`.  Returns a function that runs the rest, and times it."""
    failure = None
    try:
        next(steps)
    except Exception as error:  # Also a Skip, which must not affect the other drills.
        failure = error

    def finish() -> float:
        if failure is not None:
            raise failure
        start = time.monotonic()
        next(steps, None)
        return time.monotonic() - start

    return finish


@functools.cache
def _run_all() -> dict[str, float | Exception]:
    """Returns each drill's duration or exception."""
    wanted = sys.argv[3] if len(sys.argv) > 3 else ""
    stacks = {name: contextlib.ExitStack() for name in _drills if wanted in name}
    outcomes: dict[str, float | Exception] = {}
    prepared = {}
    for name, stack in stacks.items():
        prepared[name] = _prepare(_drills[name](stack))
    # A daemon ends with the thread that has started it, and a pool's threads outlive their tasks.
    with concurrent.futures.ThreadPoolExecutor(len(stacks)) as pool:
        futures = {name: pool.submit(rest) for name, rest in prepared.items()}
        concurrent.futures.wait(futures.values())
        for name in reversed(stacks):
            try:
                with stacks[name]:
                    outcomes[name] = futures[name].result()
            except Exception as error:
                outcomes[name] = error
    return outcomes


class Balancer:
    """Passes connections to the replicas whose /readyz succeeds, and closes them if there is none.
    It replaces HAProxy, so that the drills run on every machine."""

    def __init__(self, cell: Cell) -> None:
        self.cell = cell
        self.address = f"{cell.host}:{cell.port + 50}"
        self.ready: list[Replica] = []
        self.listener = socket.create_server(parse_address(self.address), backlog=64)
        self.stopped, self.threads = threading.Event(), Threads()

    def __enter__(self) -> Balancer:
        self.threads.start(self._probe)
        self.threads.start(self._accept)
        return self

    def __exit__(self, *_: object) -> None:
        self.stopped.set()
        self.listener.shutdown(socket.SHUT_RDWR)
        self.threads.join()
        self.listener.close()

    def wait_for_replicas(self, count: int) -> None:
        wait_for(f"{count} replicas of {self.cell.name} in the load balancer",
                 lambda: len(self.ready) == count, 20)

    def _probe(self) -> None:
        def is_ready(replica: Replica) -> bool:
            try:
                return get(replica, "/readyz").status == 200
            except OSError:
                return False

        while not self.stopped.wait(0.5):
            self.ready = [replica for replica in self.cell.replicas if is_ready(replica)]

    def _accept(self) -> None:
        turn = 0
        with contextlib.suppress(OSError):
            while True:
                near, _ = self.listener.accept()
                turn, ready = turn + 1, self.ready
                if ready:
                    threading.Thread(target=self._pass_on, args=(near, ready[turn % len(ready)]),
                                     daemon=True).start()
                else:
                    near.close()

    @staticmethod
    def _pass_on(near: socket.socket, replica: Replica) -> None:
        with contextlib.suppress(OSError), near, \
                socket.create_connection(parse_address(replica.client)) as far:
            other, poller = {near.fileno(): (near, far), far.fileno(): (far, near)}, select.poll()
            for end in (near, far):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                poller.register(end, select.POLLIN)
            while True:
                source, target = other[poller.poll()[0][0]]
                if not (data := source.recv(65536)):
                    return
                target.sendall(data)


class Holders:
    """Clients that contend for one lock, with the longest lease, and try again when they lose it.
    Each holder also locks a local file, which shows a second holder, and records its token."""

    HOLD = ('exec 9>"$0.held"; flock -n 9 || echo second >>"$0"; echo "$LOCKD_TOKEN" >>"$0"; '
            "exec sleep 3600")

    def __init__(self, cell: Cell, name: str) -> None:
        self.cell, self.name = cell, name
        self.log = cell.folder / f"{name.replace('/', '-')}.tokens"
        self.log.touch()
        self.processes: dict[object, subprocess.Popen[bytes]] = {}
        self.mutex, self.stopped, self.threads = threading.Lock(), threading.Event(), Threads()

    def __enter__(self) -> Holders:
        return self

    def __exit__(self, kind: Any, *_: object) -> None:
        with self.mutex:
            self.stopped.set()
            for process in self.processes.values():
                process.kill()
        self.threads.join()
        if kind is None:
            self.tokens()

    def add(self, endpoints: str) -> None:
        self.threads.start(self._contend, endpoints, object())

    def _contend(self, endpoints: str, key: object) -> None:
        while True:
            with self.mutex:
                if self.stopped.is_set():
                    return
                process = self.processes[key] = subprocess.Popen(
                    ["setpriv", "--pdeathsig", "KILL", LOCKCTL, "--endpoints", endpoints, "lock",
                     "--lease", f"{LEASE_MAX_S}s", "--parents", self.name, "--", "sh", "-c",
                     self.HOLD, self.log], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                    stderr=subprocess.DEVNULL, env=environment(self.cell.identity()))
            process.wait()
            self.stopped.wait(1)

    def tokens(self) -> list[int]:
        """The tokens of all grants so far.  Fails after a second holder or a falling token."""
        words = self.log.read_text().split()
        assert "second" not in words, f"two clients held {self.name}: {words}"
        tokens = [int(word) for word in words]
        assert tokens == sorted(set(tokens)), f"the tokens of {self.name} fell: {tokens}"
        return tokens

    def wait_for_grants(self, count: int) -> None:
        wait_for(f"grant {count} of {self.name}", lambda: len(self.tokens()) >= count, 30)


class Recovery:
    """A `lockctl group` that gives up a cell.  The constructor returns when its minute begins."""

    def __init__(self, stack: contextlib.ExitStack, entry: Cell, *arguments: str,
                 endpoints: str | None = None) -> None:
        self.start, self.errors = time.monotonic(), ""
        self.process = stack.enter_context(subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", LOCKCTL, "--endpoints", endpoints or entry.endpoints,
             "group", *arguments], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE, bufsize=0, env=environment(entry.identity(ADMIN))))
        stack.callback(self.process.kill)
        assert self.process.stderr is not None
        while "until no client holds a lock" not in self.errors:
            line = self.process.stderr.readline().decode()
            assert line, f"the command didn't wait: {self.errors}"
            self.errors += line

    def end(self, status: int = 0) -> str:
        """Returns the command's standard error."""
        self.errors += self.process.communicate(timeout=90 * PATIENCE)[1].decode()
        assert self.process.returncode == status, (self.process.returncode, self.errors)
        assert status != 0 or time.monotonic() - self.start >= LEASE_MAX_S, self.errors
        return self.errors

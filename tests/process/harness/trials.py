# SPDX-License-Identifier: Apache-2.0
"""trials.py -- runs one scenario against several client libraries, all at the same time."""

from __future__ import annotations

import concurrent.futures
import contextlib
import itertools
import os
import signal
import threading
import traceback
from typing import Any, Callable, Iterator, Mapping, Sequence

from harness.cell import Cell, shared_cell
from harness.drivers import LIBRARIES, QUICK_JVM, Driver, Request, command
from harness.networks import Uplink
from harness.programs import BUILD
from harness.tap import PATIENCE, Skip, Threads, case, note, wait_for
from harness.user import unprivileged

_NUMBERS = itertools.count()
# A replica ends with the thread that has started it, and this thread outlasts all scenarios.
_ACTOR = concurrent.futures.ThreadPoolExecutor(1)


class Trial(contextlib.ExitStack):
    """One library's part in a scenario.  It has a directory and an uplink of its own."""

    def __init__(self, library: str, cell: Cell, meeting: threading.Barrier, shared: dict[str, Any]
                 ) -> None:
        super().__init__()
        self.library, self.cell, self.meeting, self.shared = library, cell, meeting, shared
        self.name = f"t{next(_NUMBERS)}/{library}"
        self.uplink = self.enter_context(Uplink(cell.replicas[0].client))

    def connect(self, lease_ms: int = 20000, timeout_ms: int = 10000 * PATIENCE,
                under: Sequence[str] = (), **variables: str) -> Driver:
        """An unprivileged client that reaches the cell only through the uplink."""
        driver = self.enter_context(Driver(
            self.library, {**self.cell.identity(), "LOCKD_ENDPOINTS": self.uplink.address,
                           "LOCKD_ONLY_GIVEN": "1", **variables},
            under=[*under, *unprivileged(BUILD)], jvm=(*QUICK_JVM, "-Xmx48m"),
            start_new_session=True, cwd="/"))
        self.callback(self.uplink.mend)  # So that the client can close its sessions.
        driver("connect", lease_ms=lease_ms, timeout_ms=timeout_ms)
        return driver

    def together(self, action: Callable[[], Any] = lambda: None) -> Any:
        """Waits for the other libraries.  The action runs once, and all get its result."""
        if self.meeting.wait() == 0:
            self.shared["result"] = _ACTOR.submit(action).result()
        self.meeting.wait()
        return self.shared["result"]

    def put(self, ask: Driver, size: int = 1, name: str = "", **more: Any) -> Request:
        """The content takes as much room in all libraries, because it needs base64."""
        name = name or self.name
        content = {"text": "\1" * size} if self.library == "C" else {"content": b"\1" * size}
        return ask.begin("put", name=name, **content, **more)

    def lock(self, ask: Driver, name: str = "", wait_ms: int = 30000) -> Request:
        return ask.begin("lock", name=name or f"{self.name}-lock", wait_ms=wait_ms)

    def rival(self, name: str = "") -> None:
        """Waits until another client has the lock, which it keeps for a minute."""
        with self.cell.client(timeout=60, exchange=60) as client:
            key = client.call("session.open", lease_ms=60000)["session"]
            acquire = {"name": f"/ls/local/{name or self.name + '-lock'}", "parents": True}
            client.call("lock.acquire", session=key, request=1, **acquire)

    def await_claim(self, name: str, count: int = 1) -> None:
        """Waits until the lock has at least `count` holders and waiters."""
        with self.cell.client() as client:
            wait_for(f"a claim to {name}", lambda: any(
                each["name"].endswith(name) and len(each["claims"]) >= count
                for each in client.read("lock.list")["locks"]), 30)

    @contextlib.contextmanager
    def frozen(self, ask: Driver) -> Iterator[None]:
        os.killpg(ask.process.pid, signal.SIGSTOP)
        try:
            yield
        finally:
            os.killpg(ask.process.pid, signal.SIGCONT)


def scenario(title: str, exempt: Mapping[str, str] | None = None, own_cell: bool = False
             ) -> Callable[[Callable[[Trial], None]], None]:
    """Registers a case.  `exempt` has the reason for each list of libraries that it leaves out."""
    reasons = {library: why for names, why in (exempt or {}).items() for library in names.split()}
    assert reasons.keys() < set(LIBRARIES), title

    def run(function: Callable[[Trial], None]) -> None:
        command("Go")  # Skips the case if there are no packages.
        for library, why in reasons.items():
            note(f"not {library}: {why}")
        with Cell(1) if own_cell else shared_cell(1) as cell:
            if own_cell:
                cell.start()
            _run_all(function, cell, [each for each in LIBRARIES if each not in reasons])

    return lambda function: case(title, 150)(lambda: run(function))


def _run_all(function: Callable[[Trial], None], cell: Cell, libraries: list[str]) -> None:
    meeting, threads = threading.Barrier(len(libraries)), Threads()
    shared: dict[str, Any] = {}
    failures: list[str] = []
    skips: list[Skip] = []

    def attempt(library: str) -> None:
        try:
            with Trial(library, cell, meeting, shared) as trial:
                function(trial)
        except threading.BrokenBarrierError:
            pass
        except Skip as reason:
            skips.append(reason)
            meeting.abort()
        except Exception:
            failures.append(f"{library}: {traceback.format_exc()}")
            meeting.abort()

    for library in libraries:
        threads.start(attempt, library)
    threads.join(140)
    assert not failures, "\n".join(failures)
    if skips:
        raise skips[0]

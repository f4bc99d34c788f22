# SPDX-License-Identifier: Apache-2.0
"""drivers.py -- the programs of tests/clients/, through which tests use a client library.

tools/dev/clients.sh builds those for Go, Java and Node.  Each has three modes:

    conform LEASE_MS                     does the tasks of tools/conformance
    bench TASKS WARMUP_MS MEASURED_MS    prints lock cycles per second
    serve                                executes requests, all at the same time

A request is a line of JSON with an `id`, an `op` and arguments.  `of` is the id of an earlier
request, and contents are in base64.  The reply has the `id`, and a `result` or an `error` and its
`message`.  {"lost":ID} reports that the library has announced the loss of a lock or registration.
The operation `habit` does what programs in that language do, and returns the `faults` it has found.

The drivers for C, Python and lockctl only serve, and have only the operations that chaos and the
scenarios need.  Those for C and Python hold one lock, and execute one request at a time unless it
is `parallel`.
"""

from __future__ import annotations

import base64
import concurrent.futures
import contextlib
import itertools
import json
import pathlib
import subprocess
import sys
import threading
from typing import Any, Mapping, Sequence

from harness.cell import Cell
from harness.programs import BUILD, LOCKCTL, environment
from harness.tap import PATIENCE, Skip

LANGUAGES = ("Go", "Java", "Node")
LIBRARIES = ("C", "Python", *LANGUAGES, "lockctl")
PACKAGES = BUILD / "clients"
SOURCES = pathlib.Path(__file__).resolve().parents[2] / "clients"
QUICK_JVM = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData")
# For cases that wait until a call times out.  Connecting has the same limit, and on a busy machine
# a new JVM needs seconds for its first handshake.
SHORT_TIMEOUT_MS = 3000 * PATIENCE


def command(language: str, jvm: Sequence[str] = QUICK_JVM) -> list[str]:
    if not (PACKAGES / "node" / "node_modules").exists():
        raise Skip("run tools/dev/clients.sh build")
    words = {
        "Go": [PACKAGES / "go" / "driver"],
        "Java": ["java", *jvm, "-cp", f"{PACKAGES}/java:{PACKAGES}/java/*", "Driver"],
        "Node": ["node", PACKAGES / "node" / "driver.js"],
        "C": [BUILD / "tests" / "clients" / "driver"],
        "Python": ["env", f"PYTHONPATH={BUILD}/libclient/python", sys.executable, "-B",
                   SOURCES / "python" / "driver.py"],
        "lockctl": [sys.executable, "-B", SOURCES / "lockctl" / "driver.py", LOCKCTL],
    }
    return [str(word) for word in words[language]]


class Failed(Exception):
    """The library has returned an error; `code` is "ended" if the driver has."""

    def __init__(self, code: str, message: str = "") -> None:
        super().__init__(f"{code}: {message}")
        self.code = code


class Request:
    def __init__(self, number: int) -> None:
        self.id = number
        self.reply: concurrent.futures.Future[dict[str, Any]] = concurrent.futures.Future()
        self.lost = threading.Event()

    def result(self, seconds: float | None = 20.0 * PATIENCE) -> dict[str, Any]:
        result = self.reply.result(seconds)
        if "content" in result:
            return {**result, "content": base64.b64decode(result["content"] or "")}
        return result

    def __getitem__(self, member: str) -> Any:
        return self.result()[member]


class Driver(contextlib.AbstractContextManager):
    """A driver that serves.  `under` are the words before its command."""

    def __init__(self, language: str, variables: Mapping[str, str], under: Sequence[str] = (),
                 jvm: Sequence[str] = QUICK_JVM, **options: Any) -> None:
        self.process = subprocess.Popen(
            [*under, "setpriv", "--pdeathsig", "KILL", *command(language, jvm), "serve"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment(variables), **options)
        self.requests: dict[int, Request] = {}
        self.ids = itertools.count(1)
        self.sending = threading.Lock()
        self.ended = False
        threading.Thread(target=self._read, daemon=True).start()

    def __exit__(self, kind: object, *_: object) -> None:
        try:
            if kind is None:
                assert self.finish() == 0
        finally:
            self.process.kill()
            self.process.wait()

    def finish(self) -> int:
        """Lets the driver close its client; returns its exit status."""
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.close()
        return self.process.wait(30 * PATIENCE)

    def begin(self, op: str, of: Request | None = None, **arguments: Any) -> Request:
        request = Request(next(self.ids))
        line = json.dumps({"id": request.id, "op": op, "of": of.id if of else 0, **arguments},
                          default=lambda content: base64.b64encode(content).decode())
        self.requests[request.id] = request
        with self.sending, contextlib.suppress(BrokenPipeError, ValueError):
            self.process.stdin.write(line.encode() + b"\n")
            self.process.stdin.flush()
        if self.ended:
            self._fail_all()
        return request

    def __call__(self, op: str, of: Request | None = None, **arguments: Any) -> Request:
        """Waits for the reply."""
        request = self.begin(op, of, **arguments)
        request.result()
        return request

    def _read(self) -> None:
        for line in self.process.stdout:
            if not line.endswith(b"\n"):
                break
            reply = json.loads(line)
            if "lost" in reply:
                self.requests[reply["lost"]].lost.set()
            elif "error" in reply:
                failure = Failed(reply["error"], reply.get("message", ""))
                self.requests[reply["id"]].reply.set_exception(failure)
            else:
                self.requests[reply["id"]].reply.set_result(reply["result"])
        self.ended = True
        self._fail_all()

    def _fail_all(self) -> None:
        for request in list(self.requests.values()):
            with contextlib.suppress(concurrent.futures.InvalidStateError):
                request.reply.set_exception(Failed("ended"))


def connected(language: str, cell: Cell, lease_ms: int = 20000, timeout_ms: int = 10000 * PATIENCE,
              **variables: str) -> Driver:
    """A driver with the identity of the cell's user.  The arguments replace variables."""
    driver = Driver(language, {**cell.identity(), "LOCKD_ENDPOINTS": cell.endpoints, **variables})
    with contextlib.ExitStack() as on_failure:
        on_failure.enter_context(driver)
        driver("connect", lease_ms=lease_ms, timeout_ms=timeout_ms, label=language)
        on_failure.pop_all()
    return driver


def fails(request: Request, code: str, words: str = "") -> None:
    try:
        result = request.result()
    except Failed as error:
        assert error.code == code and words in str(error), error
    else:
        raise AssertionError(f"expected {code}, but got {result}")

# SPDX-License-Identifier: Apache-2.0
"""guests.py -- the clients of the workload `soak` that have no driver.

Each is a thread of this program.  It has the certificate of USER, which is never revoked.
"""

from __future__ import annotations

import abc
import contextlib
import http.client
import json
import logging
import random
import threading
import time
import traceback
from typing import Any

from chaos.clients import Seat
from chaos.languages import FILES, Languages
from harness import console, protection, web
from harness.programs import BUILD, LOCKCTL, run
from harness.user import unprivileged

SECRET_FILE, SECRET = "/ls/local/d0/secret", "only for administrators"


class Guest(abc.ABC):
    def __init__(self, workload: Languages, name: str) -> None:
        self.name, self.cells = name, workload.cells
        self.random = random.Random(f"{name} {workload.seed}")
        self.history = workload.folder / f"{name}.out"
        self.history.touch()
        workload.clients.histories.append(self.history)
        self.successes: list[int] = []  # Their times.
        self.surprises: list[str] = []  # They fail the run at its end, so that its hours count.

    def work(self, stopping: threading.Event) -> None:
        while not stopping.wait(self.random.uniform(0, 1)):
            try:
                if self.call():
                    self.successes.append(time.monotonic_ns())
            except AssertionError:
                self.surprises.append(traceback.format_exc())
                print(self.surprises[-1], flush=True)

    @abc.abstractmethod
    def call(self) -> bool:
        """Returns false if a fault has prevented the work."""

    def record(self, op: str, start: int, **members: Any) -> None:
        with self.history.open("a") as out:
            print(json.dumps({"op": op, "start": start, "end": time.monotonic_ns(),
                              "process": self.name, **members}), file=out)


class Shell(Guest):
    """Runs a script under `lockctl lock`, and contends with the drivers."""

    LOCK = "/ls/local/d0/a"
    SCRIPT = """echo "token $LOCKD_TOKEN"
        value=$("$0" get "$1") && echo "read $value"
        "$0" put --if-lock "$LOCKD_NAME" "$1" "$2" >/dev/null; echo "status $?"
    """
    UNKNOWN, REFUSED = 73, (69, 75, 79)  # Exit statuses that faults can cause.

    def __init__(self, workload: Languages, seat: Seat) -> None:
        super().__init__(workload, "lockctl")
        self.enter = seat.enter
        self.variables = {**protection.certificate(protection.USER),
                          "LOCKD_ENDPOINTS": seat.cell.endpoints}

    def call(self) -> bool:
        file, start = self.random.choice(FILES), time.monotonic_ns()
        value = f"{self.name} {start}"
        done = run(*self.enter, *unprivileged(BUILD), LOCKCTL, "lock", "--lease", "4s", "--timeout",
                   "8s", self.LOCK, "--", "sh", "-c", self.SCRIPT, LOCKCTL, file, value,
                   timeout=120, identity=self.variables)
        assert done.returncode in (0, self.UNKNOWN, *self.REFUSED), done
        printed = dict(line.split(" ", 1) for line in done.stdout.decode().splitlines())
        if "token" not in printed:
            return False
        token = int(printed["token"])
        self.record("acquire", start, name=self.LOCK, token=token)
        if "read" in printed:
            self.record("read", start, name=file, value=printed["read"])
        status = int(printed.get("status", self.UNKNOWN))  # lockctl may have stopped the script.
        assert status in (0, self.UNKNOWN, *self.REFUSED) or status > 128, done
        outcome = "ok" if status == 0 else "failed" if status in self.REFUSED else "unknown"
        self.record("write", start, name=file, value=value, lock=self.LOCK, token=token,
                    outcome=outcome)
        return status == 0


class Kazoo(Guest):
    """Reads and writes a znode under ZooKeeper's lock recipe.  The fencing token is the zxid that
    has created the holder's znode."""

    def __init__(self, workload: Languages, name: str) -> None:
        from kazoo.client import KazooClient  # The other workloads run without it.
        from kazoo.security import make_acl

        super().__init__(workload, name)
        logging.getLogger("kazoo").addHandler(logging.NullHandler())
        files = protection.certificate(protection.USER)
        self.zk = KazooClient(
            [replica.zookeeper for replica in workload.group.root.replicas], timeout=6,
            connection_retry={"max_tries": -1, "max_delay": 1},
            default_acl=[make_acl("auth", "", all=True)], use_ssl=True, ca=files["LOCKD_CA"],
            certfile=files["LOCKD_CERT"], keyfile=files["LOCKD_KEY"])
        self.zk.start()
        self.zk.ensure_path("/value")
        self.lock = self.zk.Lock("/lock")  # It finds its own znode again after an error.
        self.record("write", 0, name="/value", value="")

    def work(self, stopping: threading.Event) -> None:
        super().work(stopping)
        self.zk.stop()

    def call(self) -> bool:
        from kazoo.exceptions import KazooException

        start, written = time.monotonic_ns(), False
        with contextlib.suppress(KazooException):
            written = self.lock.acquire(timeout=8) and self._update(start)
        while self.lock.is_acquired:
            with contextlib.suppress(KazooException):
                self.lock.release()
            time.sleep(0.05)
        return written

    def _update(self, start: int) -> bool:
        own = f"/lock/{self.lock.node}"
        token = self.zk.get(own)[1].czxid
        self.record("acquire", start, name="/lock", token=token)
        start = time.monotonic_ns()
        self.zk.sync("/value")
        self.record("read", start, name="/value", value=self.zk.get("/value")[0].decode())
        start, outcome = time.monotonic_ns(), "unknown"
        value = f"{self.name} {start}"
        transaction = self.zk.transaction()
        transaction.check(own, -1)
        transaction.set_data("/value", value.encode())
        try:
            outcome = "ok" if transaction.commit()[0] is True else "failed"
        finally:
            self.record("write", start, name="/value", value=value, lock="/lock", token=token,
                        outcome=outcome)
        return outcome == "ok"


class Visitor(Guest):
    """Reads the metrics and the console of any replica.  Pages may be stale, so lockcheck(1) can't
    judge them."""

    PAGES = ("/", "/files/d0", "/history/d0", "/history/d1", "/locks", "/lock/d0/a", "/deadlocks",
             "/sessions", "/group", "/files/d0/secret", "/history/d0/secret")

    def __init__(self, workload: Languages) -> None:
        super().__init__(workload, "console")
        self.seen: set[tuple[str, str]] = set()  # Files and their values.

    def call(self) -> bool:
        replica = self.random.choice(self.random.choice(self.cells).replicas)
        if replica.paused or not replica.ready():
            return False
        visitor, file = console.visitor(replica, protection.USER), self.random.choice(FILES)
        try:
            metrics = web.get(replica, "/metrics")
            page = visitor.get(self.random.choice(self.PAGES), status=None)
            raw = visitor.get(f"/files{file.removeprefix('/ls/local')}?show=raw", status=None)
        except (OSError, http.client.HTTPException):
            return False
        # While a fault stalls a replica during a move, its stand-in answers.
        assert (metrics.status == 200 and "\nlockd_nodes " in metrics.text or
                metrics.status == 503 and "busy moving" in metrics.text), metrics
        assert SECRET.encode() not in page.body, page
        for reply in (page, raw):
            assert reply.status in (200, 403, 404, 503), reply
        if raw.status == 200:
            self.seen.add((file, raw.body.decode()))
        return metrics.status == page.status == raw.status == 200

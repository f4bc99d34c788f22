# SPDX-License-Identifier: Apache-2.0
"""one_cell.py -- the workload for one cell: several faults at a time, judged by lockcheck(1)."""

from __future__ import annotations

import heapq
import json
import time
from collections.abc import Callable, Iterator

from chaos import nemesis
from chaos.clients import Program
from chaos.net import DIRECT
from chaos.run import STEP_S, Run
from harness.forwarding import await_followers
from harness.outcome import ok
from harness.programs import BUILD, run
from harness.user import give_away

SERVER_PORT = 7000  # As in client/cell_locks.c.
PENDING_SIZE = 512  # LINE_SIZE of client/client.h.

# {control: (the fault that turns it into a violation, a text in the report of that)}
CONTROLS = {
    "unfenced": ("pause_client", "linearizable  /server/"),  # A lost update.
    "lying": ("kill_all", "linearizable  /ls/local/f"),      # A lost write.
}
CONTROL_ROUNDS_MAX = 20
LEASE_MAX_S = 4.5  # Of use_locks(), with its lock-delay.


class OneCell(Run):
    CELLS = ("chaos",)
    REPLICAS = (3, 5)
    KINDS = tuple(kind for kind in Run.KINDS if kind not in ("kill_masters", "kill_cell"))
    STEPS = 20
    STEPS_PER_RUN = 25

    def start(self) -> None:
        cell, unfenced = self.group.root, self.options.control == "unfenced"
        cell.start()
        if self.seed % 3 == 1 and self.options.control is None:
            self.add_read_replica()
        self.site.lying = self.options.control == "lying"
        for replica in self.replicas if self.site.lying else []:
            replica.disk.set_faults(lies=1)
        (self.folder / "served").mkdir()
        give_away(BUILD, self.folder)
        self.server = Program("server", self.folder, self.network.enter(DIRECT), [
            BUILD / "libclient" / "fenced_files", *["--unfenced"] * unfenced, "served",
            SERVER_PORT])
        self.server.start()
        self.network.share_port(SERVER_PORT)
        self.start_clients("cell-unfenced" if unfenced else "cell", [cell],
                           rest_ms=50 if self.options.gentle else 4)

    def add_read_replica(self) -> None:
        cell = self.group.root
        await_followers(cell)
        replica = cell.new_replica(len(cell.replicas) + 1)
        ok(cell.root("member", "add", "--read-replica", replica.number, replica.peer))
        cell.join(replica)
        self.log(f"{replica} is a read replica")

    def operate(self, steps: int) -> None:
        """Begins a fault every few seconds, whether earlier ones have ended or not."""
        ends: list[tuple[float, int, Callable[[], None]]] = []

        def wait_until(at: float) -> None:
            while ends and ends[0][0] <= at:
                self.sleep(ends[0][0] - time.monotonic())
                heapq.heappop(ends)[2]()
            self.sleep(at - time.monotonic())

        at = time.monotonic() + 1.0
        for number in range(steps):
            kind, seconds = nemesis.draw(self.plan, self.options.kinds or self.KINDS)
            wait_until(at)
            end = self.begin(kind, f"{seconds:4.1f} s")
            heapq.heappush(ends, (time.monotonic() + seconds, number, end))
            at += STEP_S * self.plan.uniform(0.3, 1.7)
        wait_until(max(ends)[0])

    def writes(self, number: int) -> Iterator[tuple[int, int]]:
        for line in self.clients.histories[number].read_bytes().split(b"\n")[:-1]:
            call = json.loads(line)
            if call.get("op") == "write" and call["outcome"] == "ok":
                yield call["start"], call["end"]

    def check(self) -> tuple[bool, str]:
        """The verdict and the report of lockcheck.  Calls that were in progress when their client
        was killed have the outcome `unknown`."""
        path = self.folder / "history.jsonl"
        with open(path, "wb") as out:
            for history in self.clients.histories:
                lines = history.read_bytes()
                out.write(lines[:lines.rfind(b"\n") + 1])
            for pending in sorted(self.folder.glob("*.pending")):
                slots = pending.read_bytes()
                out.writelines(slots[at:slots.index(0, at)] + b"\n"
                               for at in range(0, len(slots), PENDING_SIZE) if slots[at] != 0)
        done = run(BUILD / "tools" / "lockcheck", path, timeout=300)
        return done.returncode == 0, (done.stdout or done.stderr).decode().strip()

    def judge(self) -> int:
        passed, report = self.check()
        assert passed, report
        self.log(report)
        return int(report.splitlines()[-1].split()[0])

    def finds_control(self) -> bool:
        """The fault must strike at the right moment to leave a trace, so it is repeated."""
        kind, expected = CONTROLS[self.options.control]
        for _ in range(CONTROL_ROUNDS_MAX):
            self.wait_for_progress()
            if self.site.lying:  # They would wait for the revisions that the cell loses.
                self.clients.kill()
            end = self.begin(kind)
            self.sleep(LEASE_MAX_S + 2.0)
            end()
            self.clients.start()
            self.wait_for_progress()
            self.clients.kill()
            _, report = self.check()
            self.log(report)
            if expected in report:
                return True
            self.clients.start()
        return False

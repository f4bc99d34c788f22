# SPDX-License-Identifier: Apache-2.0
"""transfers.py -- the workload in which clients commit transactions between three cells, with one
fault at a time.  ledger.py has its rules.

After each fault it measures how long the reservations last that the fault has left behind.
"""

from __future__ import annotations

import collections
import itertools
import statistics
import time
from collections.abc import Iterator
from typing import Any, NamedTuple

from chaos import ledger, nemesis
from chaos.directories import entries, make_directory
from chaos.run import Run
from harness.cell import Cell, elapsed
from harness.measuring import show
from harness.tap import Threads, wait_for

ACCOUNTS = 9
DOWN_S = (0.3, 3.0)  # The range includes the 2 s after which a coordinator gives up.
# These last until the masters have successors.  A paused one still holds what it was about to send.
OF_MASTERS = ("kill_master", "kill_masters", "pause_master")
USUAL = (*OF_MASTERS, "kill_cell", "kill_all", "pause_cell")
OTHERS_PER_ROUND = 4
SHORTAGES = ("full_disk", "little_memory")  # The cell may refuse writes that need space.


class Recovery(NamedTuple):
    fault: str
    reserved: bool  # A reservation from before the fault's end was seen.
    seconds: float  # From a running majority in each cell until none of these was left.


class Transfers(Run):
    """Each step leaves all replicas running."""

    KINDS = tuple(kind for kind in Run.KINDS if kind != "kill_server")
    STEPS = 2 * len(USUAL) + OTHERS_PER_ROUND

    def start(self) -> None:
        self.recoveries: list[Recovery] = []
        self.shortages: list[tuple[int, int]] = []
        self.oldest_ms = 0  # Of a reservation that began while all cells had a majority.
        self.group.options = ["--timeout", "60s"]
        self.group.form()
        for account in range(ACCOUNTS):
            make_directory(self.group, account, ledger.OPENING)
            self.move(f"d{account}", self.cells[account % len(self.cells)])
        self.start_clients("transfers-cached" if self.options.caches else "transfers", self.cells,
                           directories=ACCOUNTS, lease_ms=4000)
        self.clients.wait_for("transfer")

    def operate(self, steps: int) -> None:
        for kind, moves in itertools.islice(self.steps(), steps):
            start = time.monotonic_ns()
            self.step(kind, moves)
            if kind in SHORTAGES:
                self.until("each cell to accept new nodes", self.can_grow)
                self.shortages.append((start, time.monotonic_ns()))
            self.kill_clients()
        self.until("calls in which faults can be planted",
                   lambda: ledger.can_plant(self.clients.calls()), every=1.0)

    def steps(self) -> Iterator[tuple[str, bool]]:
        """Endless.  Each round has every usual fault, alone and during a move, and some others."""
        others = [kind for kind in self.KINDS if kind not in USUAL]
        while True:
            deck = list(itertools.product(self.options.kinds or USUAL, (False, True)))
            deck += [(nemesis.draw(self.plan, others)[0], self.plan.random() < 0.5)
                     for _ in range(0 if self.options.kinds else OTHERS_PER_ROUND)]
            self.plan.shuffle(deck)
            yield from deck

    def step(self, kind: str, moves: bool) -> None:
        mover = Threads()
        if moves:  # Every cell keeps an account.
            mover.start(self.move, f"d{self.plan.randrange(len(self.cells), ACCOUNTS)}",
                        self.plan.choice(self.cells))
        time.sleep(self.plan.uniform(0, 0.1))
        end = self.begin(kind, "during a move" if moves else "")
        if kind in OF_MASTERS:
            self.recover(kind)
            end()
        else:
            self.sleep(self.plan.uniform(*DOWN_S))
            end()
            self.recover(kind)
        self.wait_whole()
        mover.join()
        for cell in self.cells:
            for replica in cell.replicas:
                cell.wait_caught_up(replica)
            if kind == "replace":
                self.group.ctl("group", "add", cell.endpoints, timeout=120)

    def can_grow(self) -> bool:
        return all(self.group.lockctl("mkdir", f"d{account}/{time.monotonic_ns()}").returncode == 0
                   for account in range(len(self.cells)))

    def kill_clients(self) -> None:
        """All clients must work again.  Then they die at random moments."""
        self.clients.wait_for("audit")
        for _ in range(3):
            until = time.monotonic() + self.plan.uniform(0.05, 0.3)
            while time.monotonic() < until:
                for status in self.masters():
                    self.oldest_ms = max(self.oldest_ms, status.get("reserved_ms", 0))
                time.sleep(0.05)
            nemesis.kill_client(self)[1]()
            self.faults["kill_client"] += 1
        self.clients.wait_for("transfer")

    def move(self, name: str, cell: Cell) -> None:
        """lockctl may fail while a cell is down.  Repeating the command must finish the move."""

        def attempt() -> bool:
            done = self.group.lockctl("group", "move", name, cell.name, timeout=120)
            if done.returncode != 0:
                self.log(f"move {name} to {cell.name}: {done.stderr.decode()}")
            return done.returncode == 0

        wait_for(f"{name} to move to {cell.name}", attempt, 15, every=0.2)

    # ------------------------------------------------------- reservations

    def masters(self) -> list[dict[str, Any]]:
        """The statuses of the masters that serve."""
        found = []
        for cell in self.cells:
            statuses = [replica.status() for replica in cell.replicas]
            serving = [status for status in statuses if status is not None and status["serving"]]
            found += sorted(serving, key=lambda status: status["epoch"])[-1:]
        return found

    def recover(self, fault: str) -> None:
        """Waits until each cell has a master, and no reservation is older than this call."""
        start, ages = time.monotonic(), []

        def look() -> bool:
            since_ms = 1000 * elapsed(start)
            masters = self.masters()
            old = [status["reserved_ms"] for status in masters
                   if status.get("reserved_ms", 0) > since_ms]
            ages.extend(old)
            return len(masters) == len(self.cells) and not old

        self.until("masters, and the end of all old reservations", look, every=0.05)
        self.recoveries.append(Recovery(fault, bool(ages), elapsed(start)))

    # --------------------------------------------------------------- end

    def inspect(self) -> None:
        self.until("the end of all reservations and decisions", lambda: [
            status.get("reservations", 0) + status.get("decisions", 0)
            for status in self.masters()] == [0] * len(self.cells))
        receipts = []
        for account in range(ACCOUNTS):
            for entry in entries(self.group, account, "/log"):
                transfer, legs, amount, _ = entry["name"].split("_")
                receipts.append(ledger.Receipt(account, transfer, int(legs), int(amount)))
        balances = [int(self.group.ctl("get", f"d{account}/counter"))
                    for account in range(ACCOUNTS)]
        self.books = ledger.Ledger(self.clients.calls(), receipts, balances, self.shortages)

    def judge(self) -> int:
        books, by_fault = self.books, collections.defaultdict(list)
        for recovery in self.recoveries:
            by_fault[recovery.fault].append(recovery)
        show(["until no old reservation is left, after", "times", "with one seen", "median, s",
              "worst, s"],
             [[fault, str(len(found)), str(sum(one.reserved for one in found)),
               f"{statistics.median(one.seconds for one in found):.2f}",
               f"{max(one.seconds for one in found):.2f}"]
              for fault, found in sorted(by_fault.items())])
        print(f"between faults, the oldest reservation seen had {self.oldest_ms} ms")
        outcomes = collections.Counter(call.outcome for call in books.calls
                                       if call.kind in ledger.TRANSFERS)
        print(f"outcomes of transfers: {dict(outcomes)}")
        found = ledger.violations(books)
        assert not found, "\n".join([f"{len(found)} violations", *found[:20]])
        audits = sum(call.kind == "audit" and call.outcome == "ok" for call in books.calls)
        self.log(f"{len({one.transfer for one in books.receipts})} transfers and {audits} audits "
                 f"checked, {ledger.check_planted(books)} planted faults found")
        return len(books.calls)

# SPDX-License-Identifier: Apache-2.0
"""soak.py -- the workload `languages` in one long run, with every kind of client.

A process that restarts would hide a leak.  So no fault ends the first replica of each cell, or the
first client of each language, and footprint.py judges these processes.
"""

from __future__ import annotations

import argparse
import collections
import json
import shutil
import threading
import time

from chaos import footprint, guests
from chaos.languages import FILES, LANGUAGES, Contender, Languages
from chaos.run import STEP_S
from harness import console
from harness.outcome import ok
from harness.tap import Threads

SAMPLE_S = 1.0
GAP_S_MAX = 300  # Between two successes of a client.
JUDGED_MINUTES_MIN = 30  # A shorter run may still be warming up in its second quarter.


class Soak(Languages):
    # A replacement would restart the client on LISTENED, and use up the cell's addresses.
    KINDS = tuple(kind for kind in Languages.KINDS if kind != "replace")
    STEPS = 20
    STEPS_PER_RUN = 1000000
    # The pace keeps the history of two hours within the limits of lockcheck(1).
    REST_S = 0.25
    MOVE_REST_S = 5.0
    # With their default heaps, garbage would look like a leak, and could hide one.
    VARIABLES = {"JAVA_TOOL_OPTIONS": "-Xms8m -Xmn4m", "NODE_OPTIONS": "--max-semi-space-size=1"}

    def __init__(self, options: argparse.Namespace, seed: int) -> None:
        super().__init__(options, seed)
        self.stopping, self.threads = threading.Event(), Threads()
        self.samples: dict[str, list[footprint.Sample]] = collections.defaultdict(list)
        self.mastered: collections.Counter[str] = collections.Counter()  # In samples.

    def start(self) -> None:
        for cell in self.cells:
            cell.replicas[0].spared = True
            cell.settings["zookeeper"] = {"tls": True}
            console.configure(cell, tls=True, browse="identified")
        super().start()
        for cell in self.cells:
            ok(cell.root("settings", "history=1MiB"))  # So that it fills up during the warm-up.
        ok(self.group.root.admin("put", guests.SECRET_FILE, "nothing yet"))
        ok(self.group.root.admin("acl", "set", guests.SECRET_FILE, "--read", "admins"))
        ok(self.group.root.admin("put", guests.SECRET_FILE, guests.SECRET))

        for client in self.clients.all:
            client.spared = True
        seats = [client.seat for client in self.clients.all]
        self.clients.all.append(Contender(self.clients, self.plan.choice(LANGUAGES), seats[1]))
        self.log(", ".join(f"{one.name} on {one.seat.host}" for one in self.clients.all))
        self.visitor = guests.Visitor(self)
        self.guests = [guests.Shell(self, seats[0]), guests.Kazoo(self, "kazoo1"),
                       guests.Kazoo(self, "kazoo2"), self.visitor]
        for guest in self.guests:
            self.threads.start(guest.work, self.stopping)

    def operate(self, steps: int) -> None:
        self.began, done, sampler = time.monotonic_ns(), threading.Event(), Threads()
        sampler.start(self._sample, done)
        try:
            super().operate(steps)
            # The steps have random lengths, and may have ended early.
            self.sleep(steps * STEP_S - (time.monotonic_ns() - self.began) / 1e9)
        finally:
            self.ended = time.monotonic_ns()
            done.set()
            print("\n".join(footprint.table(self.samples)), flush=True)
        sampler.join()

    def _sample(self, done: threading.Event) -> None:
        pids = {one.name: one.process.pid for one in (*self.replicas, *self.clients.all)
                if one.spared}
        while not done.wait(SAMPLE_S):
            minute = (time.monotonic_ns() - self.began) / 60e9
            for name, pid in pids.items():
                self.samples[name].append(footprint.measure(pid, minute))
            self.mastered.update(master.name for master in self.gates.masters)

    def supervise(self) -> None:
        super().supervise()
        assert not self.threads.troubles, self.threads.troubles[0]

    def inspect(self) -> None:
        healed = time.monotonic_ns()
        self.until("progress of every guest", lambda: all(
            guest.successes and guest.successes[-1] > healed for guest in self.guests))
        self.stopping.set()
        self.threads.join()
        super().inspect()

    def end_processes(self) -> None:
        self.stopping.set()
        super().end_processes()

    def judge(self) -> int:
        calls = super().judge()
        self.log(f"histories and all logs take {shutil.disk_usage('/run').used >> 20} MiB")
        self._judge_clients()
        self._judge_footprints()
        for guest in self.guests:
            assert not guest.surprises, guest.surprises[0]
        return calls

    def _judge_clients(self) -> None:
        successes = {guest.name: guest.successes for guest in self.guests}
        for client in self.clients.all:
            successes[client.name + ("" if client.spared else " (mortal)")] = [
                end for number in client.numbers for _, end in self.writes(number)]
        for name, times in successes.items():
            during = [self.began, *(at for at in times if self.began < at < self.ended), self.ended]
            gap = max(after - before for before, after in zip(during, during[1:])) / 1e9
            self.log(f"{name} succeeded {len(times)} times; its longest gap was {gap:.0f} s")
            assert gap <= GAP_S_MAX, f"{name} made no progress for {gap:.0f} s"

        invented = set(self.visitor.seen)
        with open(self.folder / "history.jsonl", "rb") as history:
            for call in map(json.loads, history):
                if call["op"] == "write" and call["name"] in FILES and \
                        call.get("outcome") != "failed":
                    invented.discard((call["name"], call["value"]))
        assert not invented, f"the console showed values that no client wrote: {invented}"

    def _judge_footprints(self) -> None:
        shares = {one.name: self.mastered[one.name] / len(self.samples[one.name])
                  for one in self.replicas if one.spared}
        self.log(", ".join(f"{name} was master for {share:.0%} of the time"
                           for name, share in shares.items()))
        if self.ended - self.began < JUDGED_MINUTES_MIN * 60e9:
            self.log(f"memory is NOT judged in less than {JUDGED_MINUTES_MIN} minutes")
            return
        assert all(shares.values()), "a replica that was measured has never been a master"
        grown = list(footprint.growth(self.samples))
        assert not grown, "; ".join(grown)
        self.log("memory and descriptors are flat")

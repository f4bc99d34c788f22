# SPDX-License-Identifier: Apache-2.0
"""run.py -- one run with new cells: what all workloads have in common.

    start()   operate()               heal()         judge()
    |--------|--x---x-xx--x----x--x-|-- no faults --|-- the histories

While there are faults, only safety is required, which judge() checks afterwards.  heal() checks
liveness, with generous limits.
"""

from __future__ import annotations

import abc
import argparse
import collections
import itertools
import pathlib
import random
import shutil
import ssl
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from chaos import nemesis
from chaos.clients import Client, Clients, Program, Seat
from chaos.gates import Gates
from chaos.history import read_calls
from chaos.machines import HostedGroup, Machine, Site
from chaos.net import ASKING, DIRECT, LISTENED, Network
from harness import protection
from harness.cell import STEADY, Cell
from harness.programs import BUILD, LOCKCTL, environment
from harness.tap import PATIENCE, wait_for
from harness.user import give_away

STEP_S = 3.0  # From one step to the next, on average.
LIMIT_S = 30  # For whatever must happen; wait_for() multiplies it.
FORWARDED_WRITES_MIN = 10  # Of each client that must be forwarded.


class Run(abc.ABC):
    """A violation is an AssertionError.  Call close() in any state."""

    CELLS: Sequence[str] = ("east", "west", "north")
    REPLICAS: Sequence[int] = (3,)  # One of these numbers is drawn.
    KINDS: Sequence[str] = tuple(nemesis.KINDS)  # The faults under which the rules hold.
    STEPS: int
    STEPS_PER_RUN = 120
    clients: Clients
    gates: Gates

    def __init__(self, options: argparse.Namespace, seed: int) -> None:
        self.options = options
        self.seed = seed
        # The number of draws for targets depends on timing, so the plan has a stream of its own.
        self.plan, self.rng = random.Random(seed), random.Random(f"targets {seed}")
        self.started_at = time.monotonic()
        self.faults: collections.Counter[str] = collections.Counter()
        self.server: Program | None = None
        self.revoked: ssl.SSLContext | None = None  # With the last certificate that was revoked.
        self.replacing: Callable[[], bool] | None = None  # Continues a change of members.
        self.folder = pathlib.Path(tempfile.mkdtemp())
        give_away(BUILD, self.folder)
        protection.replica_files.cache_clear()  # A run may have failed within a renewal.

        # Threads serve the clients always, only when there is much to do, or never.
        threads, busy = self.plan.choice([(2, 0), (2, 5)] + [(0, 0)] * options.plain)
        settings = {"lease_reads": self.plan.random() < 0.3, "io_threads": threads,
                    "io_busy_percent": busy}
        if len(self.CELLS) > 1 and not options.tight:
            settings.update(STEADY)
        self.network = Network(seed, tls=not options.plain)
        self.site = Site(self.network, random.Random(seed), self.plan.choice((0, 300, 3000)))
        self.group = HostedGroup(
            *self.CELLS, count=self.plan.choice(self.REPLICAS), site=self.site, plain=options.plain,
            principals=() if options.plain else (Clients.PRINCIPAL,), disk_reserve_mib=8,
            **settings)
        self.cells: list[Cell] = list(self.group.cells.values())
        self.log(f"seed {seed}: {len(self.replicas)} replicas, {self.site.sync_us} us a sync, "
                 f"{settings}")

    @abc.abstractmethod
    def start(self) -> None:
        """Starts cells and clients."""

    @abc.abstractmethod
    def operate(self, steps: int) -> None:
        """Injects faults; all have ended when this returns."""

    def inspect(self) -> None:
        """Reads what the rules need from the cells, after the end of the clients."""

    @abc.abstractmethod
    def judge(self) -> int:
        """Checks the histories; returns the number of calls."""

    # ------------------------------------------------------------- tools

    @property
    def replicas(self) -> list[Machine]:
        return [replica for cell in self.cells for replica in cell.replicas]

    def log(self, text: str) -> None:
        print(f"{time.monotonic() - self.started_at:7.1f} s  {text.strip()}", flush=True)
        with open(self.folder / "operator.log", "a", encoding="utf-8") as file:
            print(time.monotonic_ns(), text.strip(), file=file)  # The clock of the histories.

    def make_seats(self, cells: Sequence[Cell]) -> list[Seat]:
        """For four clients, two of which must be forwarded.  Each knows only one of `cells`."""
        forwarded, silent = self.rng.sample((ASKING, LISTENED), 2), self.seed % 2 == 0
        self.log(f"masters {'ignore' if silent else 'refuse'} the clients on {ASKING} and "
                 f"{LISTENED}")
        self.gates = Gates(self.network, self.cells, silent)
        places = zip(itertools.cycle(cells), (DIRECT, DIRECT, *forwarded))
        return [Seat(cell, host, self.network.enter(host), newest_first=number > 0)
                for number, (cell, host) in enumerate(places)]

    def start_clients(self, workload: str, cells: Sequence[Cell], **options: int) -> None:
        self.clients = Clients(self.folder, workload, self.make_seats(cells), self.seed, **options)

    def lockctl(self, *words: Any, master: Machine | None = None) -> subprocess.Popen[bytes]:
        """Starts a lockctl: as root at the local socket of `master`, or as the administrator."""
        endpoints = self.group.endpoints if master is None else master.local
        return subprocess.Popen(
            [LOCKCTL, "--endpoints", endpoints, *map(str, words)], stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            env=environment(self.group.root.identity(protection.ADMIN)))

    # ------------------------------------------------------------ faults

    def begin(self, kind: str, remark: str = "") -> Callable[[], None]:
        """Begins a fault; returns the function that ends it."""
        fault = nemesis.KINDS[kind].begin(self)
        if not fault:  # It has no target at the moment.  The number of faults stays as planned.
            return self.begin("reset", remark)
        self.faults[kind] += 1
        self.log(f"{kind:<16} {remark}  {fault[0]}")
        return fault[1]

    def supervise(self) -> None:
        for replica in self.replicas:
            if (cause := replica.supervise()) is not None:
                self.log(f"{replica} ended: {cause[:150]}")
        for program in filter(None, (*self.clients.all, self.server)):
            program.check()
        assert not self.gates.thread.troubles, self.gates.thread.troubles[0]
        if self.replacing is not None and self.replacing():
            self.replacing = None

    def sleep(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        while (left := end - time.monotonic()) > 0:
            self.supervise()
            time.sleep(min(left, 0.05))

    def until(self, what: str, condition: Callable[[], object], every: float = 0.1) -> None:
        def look() -> object:
            self.supervise()
            return condition()

        start = time.monotonic()
        wait_for(what, look, LIMIT_S, every)
        if time.monotonic() > start + 5.0:
            self.log(f"it took {time.monotonic() - start:.1f} s for {what}")

    def wait_whole(self) -> None:
        """Waits until all replicas run and are members, and each cell has a master."""
        self.until("all replicas to run", lambda: all(one.ready() for one in self.replicas))
        self.until("a master", lambda: all(cell.find_master() for cell in self.cells))
        self.until("the change of members", lambda: self.replacing is None)

    def wait_for_progress(self) -> None:
        sizes = {client: client.history.stat().st_size for client in self.clients.all}
        self.until("progress of every client", lambda: all(
            client.history.stat().st_size > size + 5000 for client, size in sizes.items()))

    # -------------------------------------------------------- forwarding

    def writes(self, number: int) -> Iterator[tuple[int, int]]:
        """The start and end of each successful write of the client with this number."""
        return ((call.start, call.end)
                for call in read_calls(number, self.clients.histories[number])
                if call.kind in ("append", "transfer") and call.outcome == "ok")

    def count_writes(self, client: Client) -> tuple[int, int]:
        """Those that only a follower can have brought to a master, and all."""
        shut = [self.gates.were_shut(*when)
                for number in client.numbers for when in self.writes(number)]
        return sum(shut), len(shut)

    def prove_forwarding(self) -> None:
        """Fails unless followers have forwarded the work of both kinds of client."""
        for client in self.clients.all:
            if (host := client.seat.host) != DIRECT:
                self.until(f"forwarded writes of the client on {host}",
                           lambda: self.count_writes(client)[0] >= FORWARDED_WRITES_MIN, every=0.5)
                proven, total = self.count_writes(client)
                self.log(f"the client on {host} made {proven} of its {total} writes while it "
                         "could reach no master")
        self.gates.check()
        self.gates.stop()
        links, size, hit, _ = self.network.forwarded()
        assert links >= 2, f"followers have opened only {links} connections for clients"
        self.log(f"followers opened {links} connections for clients, which carried "
                 f"{size // 1024} KiB; faults of the proxy hit {hit}")

    # --------------------------------------------------------------- end

    def heal(self) -> None:
        self.log("no more faults")
        self.wait_whole()
        self.wait_for_progress()
        self.prove_forwarding()
        self.clients.finish()
        self.inspect()
        self.wait_whole()
        self.until("equal states", lambda: all(cell.settled() for cell in self.cells))
        for replica in [] if self.options.plain else self.replicas:
            self.until(f"{replica} to use its new certificate, CRL and audit log",
                       lambda: replica.uses_current_files(self.revoked))
        for replica in self.replicas:
            replica.process.terminate()
        for replica in self.replicas:
            status = replica.process.wait(PATIENCE * LIMIT_S)
            assert status == 0, f"{replica} ended with {status} after SIGTERM"
        for replica in self.site.machines:
            replica.check_log()

    def keep_evidence(self, target: pathlib.Path) -> None:
        self.end_processes()
        folders = {"": self.folder, **{cell.name: cell.folder for cell in self.cells}}
        for name, folder in folders.items():
            shutil.copytree(folder, target / name, dirs_exist_ok=True,
                            ignore=shutil.ignore_patterns("*.sock", "ballast", "filler"))

    def end_processes(self) -> None:
        if hasattr(self, "gates"):  # start() may have failed.
            self.gates.stop()
        if hasattr(self, "clients"):
            self.clients.kill()
        if self.server is not None:
            self.server.kill()
        self.group.kill()

    def close(self) -> None:
        self.end_processes()
        for machine in self.site.machines:
            machine.disk.destroy()
        for cell in reversed(self.cells):
            cell.end()
        self.network.close()
        shutil.rmtree(self.folder)

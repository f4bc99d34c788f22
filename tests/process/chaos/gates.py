# SPDX-License-Identifier: Apache-2.0
"""gates.py -- keeps half of the clients away from the masters, so that followers forward them.

These clients run on two hosts.  From ASKING, a replica's address leads to its usual port, so the
library must ask to be forwarded.  From LISTENED, it leads to a port with "forward": true.

A thread watches the replicas' roles.  Once a replica is a master, both hosts can't connect to it.
A moment later their remaining connections to it are reset.  The delay leaves a follower that has
become the master the time to dismiss its clients in order.  From the reset until a master changes,
the gates are *shut*: a write of these clients can succeed only through a follower.
"""

from __future__ import annotations

import subprocess
import threading
import time
from collections.abc import Sequence

from chaos.machines import Machine
from chaos.net import ASKING, LISTENED, Network
from harness.cell import Cell
from harness.tap import Threads

LOOK_S = 0.2
RESET_AFTER_S = 1.0


class Gates:
    def __init__(self, network: Network, cells: Sequence[Cell], silent: bool) -> None:
        """With `silent`, attempts to connect to a master get no answer; otherwise a refusal."""
        self.network = network
        self.cells = cells
        self.masters: list[Machine] = []
        self.shut: list[list[int]] = []  # From when until when, on the clock of the histories.
        self.stopping = threading.Event()
        self.thread = Threads()
        network.bar_masters(silent)
        self.thread.start(self._watch)

    def stop(self) -> None:
        self.stopping.set()
        self.thread.join()

    def were_shut(self, start: int, end: int) -> bool:
        return any(since <= start and end <= until for since, until in self.shut)

    def check(self) -> None:
        """Fails if one of the hosts can connect to a master."""
        for master in self.masters:
            for host in (ASKING, LISTENED):
                probe = subprocess.run(
                    [*self.network.enter(host), "timeout", "0.2", "bash", "-c",
                     f": </dev/tcp/{master.client.replace(':', '/')}"],
                    capture_output=True, check=False)
                assert probe.returncode != 0 or master not in self.masters, \
                    f"the host {host} can connect to the master {master}"

    def _epochs(self) -> dict[Machine, int]:
        """Of the replicas that claim to be masters."""
        statuses = {replica: replica.status(timeout=1.0)
                    for cell in self.cells for replica in list(cell.replicas)}
        return {replica: status["epoch"] for replica, status in statuses.items()
                if status is not None and status["role"] == "master"}

    def _watch(self) -> None:
        epochs: dict[Machine, int] = {}
        changed_at, is_reset = 0.0, False
        while not self.stopping.wait(LOOK_S):
            asked_at = time.monotonic_ns()
            before, epochs = epochs, self._epochs()
            if epochs != before:
                self.network.set_masters([master.host for master in epochs])
                self.masters = list(epochs)
                changed_at, is_reset = time.monotonic(), False
            elif not is_reset and time.monotonic() >= changed_at + RESET_AFTER_S:
                for master in epochs:
                    for host in (ASKING, LISTENED):
                        self.network.command(f"reset {host}-{master.name}")
                is_reset = True
                self.shut.append([time.monotonic_ns() + int(LOOK_S * 1e9), 0])
            elif is_reset and {master.cell for master in epochs} == set(self.cells):
                self.shut[-1][1] = asked_at

# SPDX-License-Identifier: Apache-2.0
"""machines.py -- the harness's cells, with a host and a disk of its own for each replica."""

from __future__ import annotations

import dataclasses
import pathlib
import random
import signal
import ssl
import time
from collections.abc import Sequence
from typing import Any

from chaos.disk import Disk
from chaos.net import Network
from harness.cell import BAD_LOG, Cell, Replica
from harness.forwarding import with_forwarding_port
from harness.group import Group
from harness.programs import BUILD
from harness.rpc import CellClient, Closed, Connection, RpcError
from harness.tap import PATIENCE
from harness.user import give_away

SHIM = BUILD / "tests" / "process" / "chaos" / "disk_shim.so"
DISK_MIB = 96
RESTART_S = 1.0


@dataclasses.dataclass
class Site:
    """What the machines of a run share."""

    network: Network
    rng: random.Random  # Decides what a power cut leaves.
    sync_us: int
    lying: bool = False
    machines: list[Machine] = dataclasses.field(default_factory=list)  # Also destroyed ones.


class Machine(Replica):
    """kill() is a power cut."""

    def __init__(self, cell: HostedCell, number: int) -> None:
        super().__init__(cell, number, cell.site.network.new_address())
        self.site = cell.site
        self.name = f"{cell.name}{number}"
        self.disk = Disk(cell.folder / f"{number}.mount", cell.folder / f"{number}.disk", DISK_MIB,
                         self.site.sync_us)
        give_away(BUILD, cell.folder)
        self.folder = self.disk.data
        self.local = f"unix:{self.folder}/lockd.sock"
        self.enter = self.site.network.enter(self.name)
        self.forwarding = f"{self.host}:{cell.port + 20 + number}"
        self.site.network.add(self.name, self.host, cell.name, self.client, self.peer,
                              self.forwarding)
        self.site.machines.append(self)
        self.busy = False  # A fault lasts that excludes others; the supervisor waits.
        self.paused = False
        self.spared = False  # No fault may end its process, and its disk has no faults.
        self.failing = False  # A fault of its disk lasts.
        self.excused = False  # This process has run on a failing disk.
        self.restart_at: float | None = None
        self.lost = 0  # Changes that the last power cut has undone.

    def __repr__(self) -> str:
        return self.name

    def config(self, **changes: Any) -> dict[str, Any]:
        return with_forwarding_port(super().config(**changes), self.forwarding)

    def start(self, wait: bool = True, under: Sequence[str] = (), **options: Any) -> None:
        self.paused, self.excused, self.restart_at = False, self.failing, None
        self.site.network.listen(self.name, True)
        # Without power cuts, the undo log would grow by gigabytes an hour.
        shim = () if self.spared else self.disk.environment(SHIM)
        super().start(wait, (*under, "env", *shim), **options)

    def kill(self) -> None:
        super().kill()
        self.site.network.listen(self.name, False)
        self.lost = self.disk.lose_power(self.site.rng, lucky=0.0 if self.site.lying else None)

    def alive(self) -> bool:
        process = self.process  # The thread of gates.py calls this too.
        return process is not None and process.poll() is None

    def ready(self) -> bool:
        return self.alive() and self.ready_line is not None

    def pause(self) -> None:
        self.paused = True
        self.process.send_signal(signal.SIGSTOP)

    def resume(self) -> None:
        self.paused = False
        self.process.send_signal(signal.SIGCONT)

    def hang_up(self) -> None:
        """A process that isn't ready may not be lockd yet, and will read its files anyway."""
        if self.ready():
            self.process.send_signal(signal.SIGHUP)

    def status(self, timeout: float = 5.0 * PATIENCE) -> dict[str, Any] | None:
        """Uses the local socket, which costs no handshake and has no faults."""
        if self.paused or not self.alive():
            return None
        try:
            with Connection(self.local, timeout) as connection:
                return connection.call("cell.status")
        except (OSError, Closed, RpcError):
            return None

    def supervise(self) -> str | None:
        """Only a failing disk may end a replica, which then starts again a moment later.  Returns
        the line of its log with the cause if it has just ended."""
        if self.restart_at is not None and time.monotonic() >= self.restart_at:
            self.start(wait=False)
        if self.busy or self.process is None or self.alive():
            return None
        status, lines = self.process.returncode, self.log().splitlines()[-10:]
        causes = [line for line in lines if "store.failed" in line or line.startswith("lockd: ")]
        assert status == 1 and self.excused and causes, \
            "\n".join([f"{self} ended by itself with {status}:", *lines])
        self.kill()
        self.restart_at = time.monotonic() + RESTART_S
        return causes[-1]

    def check_log(self) -> None:
        log = self.log()
        for sign in (*BAD_LOG, "check.diverged", "disk_shim:"):
            assert sign not in log, f"the log of {self} shows {sign!r}"

    def uses_current_files(self, revoked: ssl.SSLContext | None) -> bool:
        own = ssl.PEM_cert_to_DER_cert(pathlib.Path(self.config()["tls"]["cert"]).read_text())
        with self.connect() as connection:
            if connection.socket.getpeercert(binary_form=True) != own:
                return False
        if revoked is not None:
            try:
                with Connection(self.client, context=revoked) as connection:
                    connection.call("cell.status")
                return False
            except (ssl.SSLError, ConnectionError, Closed):
                pass
        return self.audit_path.exists()


class HostedCell(Cell):
    def __init__(self, count: int, name: str, site: Site, **settings: Any) -> None:
        self.site = site
        super().__init__(count, name, **settings)

    def new_replica(self, number: int) -> Machine:
        return Machine(self, number)

    def client(self, principal: str | None = None, **options: Any) -> CellClient:
        """For the operator.  It begins at the master's local socket, which saves handshakes."""
        return CellClient([self.master().local, *self.addresses], context=self.context(principal),
                          **options)


class HostedGroup(Group):
    CELL = HostedCell

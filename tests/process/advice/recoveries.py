# SPDX-License-Identifier: Apache-2.0
"""recoveries.py -- runs a `lockctl group` that gives up cells, and interrupts or finishes it.

lockctl times the minute in which the lost cells' leases expire.  No client holds a lock in these
tests, so a shim advances lockctl's clock instead.  groups/test_group_drills.py waits for real."""

from __future__ import annotations

import fcntl
import os
import pathlib
import select
import signal
import struct
import subprocess
from contextlib import ExitStack

from groups.drills import LEASE_MAX_S, Recovery
from harness.cell import Cell
from harness.group import administrator, look
from harness.holding import lockctl
from harness.programs import BUILD
from harness.protection import ADMIN
from harness.tap import PATIENCE, wait_for


class Machine:
    """Stands for the cell at --endpoints, but gives lockctl a clock of its own.  By default, that
    clock is right once it has skipped the minute."""

    def __init__(self, entry: Cell, behind_s: int = LEASE_MAX_S) -> None:
        self.entry, self.endpoints, self.clock = entry, entry.endpoints, entry.folder / "clock"
        self.clock.write_bytes(struct.pack("qq", 0, -behind_s * 10**9))

    def identity(self, principal: str) -> dict[str, str]:
        return {**self.entry.identity(principal), "LOCKD_TEST_CLOCK": str(self.clock),
                "LD_PRELOAD": f"{BUILD}/tests/process/paused_clock.so"}

    def skip_minute(self, process: subprocess.Popen[bytes]) -> None:
        process.send_signal(signal.SIGSTOP)
        os.waitpid(process.pid, os.WUNTRACED)
        with open(self.clock, "r+b") as clock:
            clock.write(struct.pack("q", -LEASE_MAX_S * 10**9))
        process.send_signal(signal.SIGCONT)


def recover(entry: Cell, *words: str) -> str:
    """Runs a recovery that must succeed, and returns its standard error."""
    with ExitStack() as stack:
        machine = Machine(entry)
        recovery = Recovery(stack, machine, *words)
        machine.skip_minute(recovery.process)
        errors = recovery.errors + recovery.process.communicate(timeout=90 * PATIENCE)[1].decode()
        assert recovery.process.returncode == 0, errors
        return errors


def interrupt(entry: Cell | Machine, *words: str) -> str:
    """Interrupts a recovery when its minute begins, and returns its standard error."""
    with ExitStack() as stack:
        recovery = Recovery(stack, entry, *words)
        recovery.process.send_signal(signal.SIGINT)
        return recovery.end(-signal.SIGINT)


def kill_after_first_seal(root: Cell, *words: str) -> None:
    """lockctl prints a line after each order.  Its pipe holds only one line, so it then blocks."""
    read_end, write_end = os.pipe2(os.O_DIRECT | os.O_CLOEXEC)
    fcntl.fcntl(write_end, fcntl.F_SETPIPE_SZ, 1)
    machine = Machine(root)
    with open(read_end, "rb", buffering=0) as pipe, administrator(root) as client, lockctl(
            machine, "--verbose", "group", *words, principal=ADMIN, stderr=write_end) as mover:
        os.close(write_end)
        call = pathlib.Path(f"/proc/{mover.pid}/syscall")
        while b"until no client holds a lock" not in (line := pipe.read(4096)):
            assert line, "the command didn't wait"
        machine.skip_minute(mover)
        while select.select([pipe], [], []):
            wait_for("lockctl to block on descriptor 2",
                     lambda: call.read_text().split()[1:2] == ["0x2"], 20)
            if look(client).sealed:
                return
            pipe.read(4096)

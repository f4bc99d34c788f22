# SPDX-License-Identifier: Apache-2.0
"""faults.py -- runs `lockctl group`, and kills it or a master at a chosen phase of its work.

A phase lasts milliseconds.  So the cells' reports are polled, and lockctl is stopped as soon as
they show the phase or a later one.  It continues after the kill.
"""

from __future__ import annotations

import signal
from typing import NamedTuple

from harness.group import Group
from harness.holding import lockctl
from harness.phases import stop_at
from harness.tap import PATIENCE

VICTIMS = ("old master", "new master", "both masters", "lockctl")


class Fault(NamedTuple):
    victim: str
    phase: str  # Of MOVE_PHASES, or "sealed".


def run_with(group: Group, words: list[str], fault: Fault) -> tuple[Fault | None, str | None]:
    """Returns the fault as it has struck, if it has, and lockctl's message if that has failed."""
    with lockctl(group.root, "group", *words) as process:
        seen = stop_at(group, process, fault.phase)
        if seen is not None and fault.victim == "lockctl":
            process.kill()
        elif seen is not None:
            cells = {"old master": {seen.old}, "new master": {seen.new},
                     "both masters": {seen.old, seen.new}}[fault.victim]
            for master in [cell.master() for cell in cells]:
                master.kill()
            process.send_signal(signal.SIGCONT)
        _, errors = process.communicate(timeout=PATIENCE * 120)
    return (None if seen is None else Fault(fault.victim, seen.phase),
            None if process.returncode == 0 else f"{process.returncode}: {errors.decode()}")

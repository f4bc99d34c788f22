# SPDX-License-Identifier: Apache-2.0
"""phases.py -- stops `lockctl group` at a chosen phase of its work.

A phase lasts milliseconds.  So the cells' reports are polled, and lockctl is stopped as soon as
they show the phase or a later one.
"""

from __future__ import annotations

import contextlib
import math
import signal
import subprocess
import time
from typing import NamedTuple

from harness.cell import Cell
from harness.group import COMMITTED, PENDING, Group, Report, look
from harness.protection import ADMIN

MOVE_PHASES = ("announced", "frozen", "full", "given", "taken")
SLICE_S = 0.0003  # About one order.


class Sighting(NamedTuple):
    """While cells are sealed, `old` and `new` are the first and the last of them."""

    phase: str
    old: Cell
    new: Cell


def sight(reports: dict[Cell, Report]) -> Sighting | None:
    """What the mover is doing; None: nothing that the cells show."""
    by_id = {report.cell: cell for cell, report in reports.items()}
    sealed = [cell for cell, report in reports.items() if report.sealed]
    if sealed:
        return Sighting("sealed", sealed[0], sealed[-1])
    for old, report in reports.items():
        if report.outgoing == COMMITTED:
            new = by_id[report.outgoing_to]
            return Sighting("given" if reports[new].incoming == COMMITTED else "taken", old, new)
        if report.outgoing == PENDING:
            new = by_id[report.outgoing_to]
            return Sighting("full" if reports[new].incoming == COMMITTED else "frozen", old, new)
    for old, report in reports.items():
        if report.announced_to != 0:
            return Sighting("announced", old, by_id[report.announced_to])
    return None


def has_reached(phase: str, wanted: str) -> bool:
    if "sealed" in (phase, wanted):
        return phase == wanted
    return MOVE_PHASES.index(phase) >= MOVE_PHASES.index(wanted)


def stop_at(group: Group, process: subprocess.Popen[bytes], phase: str,
            pause_s: float = math.inf) -> Sighting | None:
    """Stops lockctl with SIGSTOP.  None: it has ended before the phase was seen.

    lockctl runs only in short slices between two looks, so a busy machine can't hide a phase.
    That slows a move, and could make every attempt exceed --max-pause.  So lockctl is also stopped,
    in whatever phase, once a directory has been frozen for `pause_s`."""
    unfrozen_at = time.monotonic()
    with contextlib.ExitStack() as stack:
        clients = {cell: stack.enter_context(cell.client(None if cell.plain else ADMIN))
                   for cell in group.cells.values()}
        while process.poll() is None:
            process.send_signal(signal.SIGSTOP)
            seen = sight({cell: look(client) for cell, client in clients.items()})
            if seen is None or seen.phase not in ("frozen", "full"):
                unfrozen_at = time.monotonic()
            if seen is not None and (has_reached(seen.phase, phase) or
                                     time.monotonic() > unfrozen_at + pause_s):
                return seen
            if seen is not None and seen.phase == "announced":
                time.sleep(0.02)  # Holders may take a second to bind; this saves processor time.
            process.send_signal(signal.SIGCONT)
            time.sleep(SLICE_S)
    return None

# SPDX-License-Identifier: Apache-2.0
"""moves.py -- the workload in which an operator moves directories between three cells, while
masters and lockctl are killed.  history.py has its rules."""

from __future__ import annotations

import collections
import functools
import itertools
import math
import signal
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

from chaos import planted
from chaos.directories import entries, make_directory
from chaos.history import History, Loss, longest_probe_ms, violations
from chaos.run import Run
from harness.cell import Cell
from harness.group import IDLE, Report, look
from harness.measuring import show
from harness.outcome import ok
from harness.phases import MOVE_PHASES, stop_at
from harness.protection import ADMIN
from harness.tap import PATIENCE, wait_for

DIRECTORIES = 12
FREEZE_S = 0.8  # GROUP_FREEZE_MS_DEFAULT.
VICTIMS = ("old master", "new master", "both masters", "lockctl")


class Kill(NamedTuple):
    victim: str
    phase: str  # Of MOVE_PHASES, or "sealed".


class Pause(NamedTuple):
    """A time in which a directory's clients may have had to wait."""

    cause: str
    directory: int
    start: int
    end: int


def report_of(cell: Cell) -> Report:
    with cell.client(None if cell.plain else ADMIN) as client:
        return look(client)


class Moves(Run):
    """Each step leaves all replicas running, and all three cells in the map."""

    # No call may fail, so these leave each cell a majority that all clients can reach.
    KINDS = ("kill", "pause_master", "reset", "transfer", "renew", "revoke", "rotate_audit")
    STEPS = 13

    def start(self) -> None:
        self.pins: set[str] = set()
        self.pauses: list[Pause] = []
        self.losses: dict[int, Loss] = {}
        self.outage: tuple[int, int] | None = None
        self.group.options = [] if self.options.tight else ["--timeout", "60s"]
        self.group.form()
        for directory in range(DIRECTORIES):
            make_directory(self.group, directory, 0)
        # Two clients know only the root, and two only another cell.
        self.start_clients("moves", self.cells[:2], directories=DIRECTORIES,
                           lease_ms=4000 if self.options.tight else 30000)

    def operate(self, steps: int) -> None:
        for number, step in enumerate(itertools.islice(self.steps(), steps)):
            if self.options.restore and number == steps // 2:
                self.restore()
            step()
            self.supervise()
        self.command("move")
        intact = min(set(range(DIRECTORIES)) - set(self.losses))
        self.clients.focus(intact)
        self.until("calls in which faults can be planted", lambda: set(planted.NEEDED) <= {
            call.kind for call in self.clients.calls()
            if call.outcome == "ok" and call.directory not in self.losses}, every=1.0)

    def steps(self) -> Iterator[Callable[[], None]]:
        """Endless.  Each round has every kind of step, in a random order."""
        while True:
            deck = [self.move] * 4 + [self.pin, self.remove_and_add, self.race, self.fail_over,
                                      self.disturb]
            deck += [functools.partial(self.move, Kill(victim, self.plan.choice(MOVE_PHASES)))
                     for victim in VICTIMS]
            self.plan.shuffle(deck)
            yield from deck

    # ----------------------------------------------------------- lockctl

    def start_command(self, verb: str, *words: str) -> subprocess.Popen[bytes]:
        pause = [] if self.options.tight else ["--max-pause", "10s", "--max-wait", "300s"]
        return self.lockctl(*self.group.options, "group", verb, *pause, *words)

    def end_command(self, process: subprocess.Popen[bytes]) -> None:
        output = process.communicate(timeout=PATIENCE * 120)[0].decode()
        assert process.returncode == 0, f"{process.args[1:]}: {process.returncode}: {output}"

    def command(self, *words: str, kill: Kill | None = None) -> Kill | None:
        """Runs `lockctl group`, which must succeed unless it is killed.  Then it is run again.
        Returns the kill as it has struck; None if lockctl ended before the phase was seen."""
        self.log(f"group {' '.join(words)}")
        process = self.start_command(*words)
        pause_s = 0.75 * FREEZE_S if self.options.tight else math.inf
        seen = None if kill is None else stop_at(self.group, process, kill.phase, pause_s)
        if seen is None:
            self.end_command(process)
            return None
        self.log(f"kill {kill.victim} while {seen.phase}")
        self.faults[f"{kill.victim.replace(' ', '_')}_{seen.phase}"] += 1
        if kill.victim == "lockctl":
            process.kill()
            process.communicate()
            time.sleep(self.rng.choice((0, 2 * FREEZE_S)))
            process = self.start_command(*words)
        else:
            cells = {"old master": {seen.old}, "new master": {seen.new},
                     "both masters": {seen.old, seen.new}}[kill.victim]
            for master in [cell.master() for cell in cells]:
                master.kill()
            process.send_signal(signal.SIGCONT)
        self.end_command(process)
        return Kill(kill.victim, seen.phase)

    # ------------------------------------------------------------- steps

    def draw_kill(self) -> Kill:
        return Kill(self.rng.choice(VICTIMS),
                    self.rng.choice(("sealed", "sealed", *MOVE_PHASES)))

    def draw_move(self) -> tuple[int, Cell]:
        """A directory that isn't pinned, now in focus, and a cell that doesn't have it."""
        directory = self.rng.choice([number for number in range(DIRECTORIES)
                                     if f"d{number}" not in self.pins])
        self.clients.focus(directory)
        owner = self.group.owner(f"d{directory}")
        return directory, self.rng.choice([cell for cell in self.cells if cell is not owner])

    def end_pause(self, cause: str, directory: int, start: int) -> None:
        """A client learns of a move with its next call, so that belongs to the pause."""
        self.clients.wait_for("probe", directory)
        self.pauses.append(Pause(cause, directory, start, time.monotonic_ns()))
        self.group.restart_killed()

    def move(self, kill: Kill | None = None) -> None:
        directory, cell = self.draw_move()
        start = time.monotonic_ns()
        struck = self.command("move", f"d{directory}", cell.name, kill=kill)
        if kill is None or struck is not None:  # Polling has slowed the others down.
            self.end_pause("a move" if struck is None else f"a move, {struck.victim} killed",
                           directory, start)
        assert self.group.owner(f"d{directory}") is cell

    def fail_over(self) -> None:
        """For comparison: what the death of a master costs without a move."""
        directory, _ = self.draw_move()
        master = self.group.owner(f"d{directory}").master()
        self.log(f"kill the master of {master.cell.name}")
        start = time.monotonic_ns()
        master.kill()
        self.faults["kill_master"] += 1
        self.end_pause("no move, master killed", directory, start)

    def pin(self) -> None:
        if len(self.pins) >= 2:
            name = self.rng.choice(sorted(self.pins))
            self.command("pin", "--remove", name, kill=self.draw_kill())
            self.pins.remove(name)
        else:
            directory, cell = self.draw_move()
            self.command("pin", f"d{directory}", cell.name, kill=self.draw_kill())
            self.pins.add(f"d{directory}")
            assert self.group.owner(f"d{directory}") is cell
        self.group.restart_killed()

    def remove_and_add(self) -> None:
        cell = self.rng.choice(self.cells)
        self.pins = {name for name in self.pins if self.group.owner(name) is not cell}
        self.command("remove", cell.name, kill=self.draw_kill())
        self.group.restart_killed()
        assert report_of(cell).names == 0, f"{cell.name} was removed, and still has names"
        self.command("add", cell.endpoints, "--weight", str(self.rng.randint(1, 3)),
                     kill=self.draw_kill())
        self.group.restart_killed()

    def race(self) -> None:
        """Two operators move directories at once."""
        (one, first), (two, second) = self.draw_move(), self.draw_move()
        self.log(f"at once: d{one} to {first.name}, and d{two} to {second.name}")
        other = self.start_command("move", f"d{one}", first.name)
        self.command("move", f"d{two}", second.name)
        self.end_command(other)

    def disturb(self) -> None:
        """A move during a fault of the nemesis."""
        directory, cell = self.draw_move()
        end = self.begin(self.plan.choice(self.options.kinds or self.KINDS))
        self.command("move", f"d{directory}", cell.name)
        end()
        self.wait_whole()

    # ----------------------------------------------------------- restore

    def directories_in(self, cell: Cell) -> list[int]:
        return [number for number in range(DIRECTORIES) if self.group.owner(f"d{number}") is cell]

    def restore(self) -> None:
        """Destroys a cell some time after its backup, restores it, and readmits it.

        Between backup and destruction one directory leaves, and must lose nothing although the
        backup has an old copy.  One arrives, and is lost as a whole.  The others stay, so they
        lose exactly the writes after the backup."""
        cell = self.rng.choice(self.cells)
        elsewhere = next(other for other in self.cells if other is not cell)
        free = [number for number in range(DIRECTORIES) if f"d{number}" not in self.pins]
        leaves, stays, arrives = self.rng.sample(free, 3)
        for directory, target in ((leaves, cell), (stays, cell), (arrives, elsewhere)):
            self.command("move", f"d{directory}", target.name)

        self.clients.focus(stays)
        backup, kept_until = self.folder / "backup", time.monotonic_ns()
        ok(cell.root("backup", backup))
        lost_from = time.monotonic_ns()
        for directory, target in ((leaves, elsewhere), (arrives, cell)):
            self.clients.focus(directory)
            self.command("move", f"d{directory}", target.name)
        self.clients.focus(stays)
        self.clients.wait_for("append", stays)  # These writes must be lost.
        concerned = self.directories_in(cell)

        self.log(f"destroy {cell.name} with {concerned}; d{leaves} left, d{arrives} arrived")
        destroyed = time.monotonic_ns()
        self.group.restore(cell.name, backup)
        wait_for("the end of the closed minute",
                 lambda: not cell.master().status().get("closed_ms"), 90, every=0.5)
        readmitted = time.monotonic_ns()
        self.log(self.group.ctl("group", "add", cell.endpoints, endpoints=elsewhere.endpoints,
                                timeout=120))
        assert all(self.group.answer(one, f"d{arrives}") != "ok"
                   for one in self.cells), "a lost directory has come back"
        make_directory(self.group, arrives, 0)
        for directory in concerned:
            self.clients.focus(directory)
            self.losses[directory] = (Loss(0, 0, readmitted) if directory == arrives
                                      else Loss(kept_until, lost_from, readmitted))
        self.sleep(PATIENCE * 2.0)  # The limit for holders of lost locks to find out.
        self.outage = (destroyed, time.monotonic_ns())

    # --------------------------------------------------------------- end

    def inspect(self) -> None:
        """The clients and the operator must leave nothing behind."""

        def leftovers() -> list[str]:
            return [f"d{number}/{entry['name']}" for number in range(DIRECTORIES)
                    for entry in entries(self.group, number, "")
                    if entry["name"].startswith("alive-") or entry["stat"].get("lock_token")]

        self.until("the end of all locks and ephemeral nodes", lambda: not leftovers(), every=0.5)
        for report in map(report_of, self.cells):
            assert (report.sealed, report.outgoing, report.incoming) == (False, IDLE, IDLE), report
        logs = {number: [entry["name"].partition("-")[0]
                         for entry in entries(self.group, number, "/log")]
                for number in range(DIRECTORIES)}
        self.history = History(self.clients.calls(), logs, self.losses, self.outage)

    def judge(self) -> int:
        probes = [call for call in self.history.calls if call.kind == "probe"]
        pauses = collections.defaultdict(list)
        for cause, *when in self.pauses:
            pauses[cause].append(longest_probe_ms(probes, *when))
        show(["longest call during", "times", "median, ms", "worst, ms"],
             [[cause, str(len(times)), f"{statistics.median(times):.0f}", f"{max(times):.0f}"]
              for cause, times in sorted(pauses.items())])
        found = violations(self.history)
        assert not found, "\n".join([f"{len(found)} violations", *found[:20]])
        self.log(f"{sum(call.kind == 'hold' for call in self.history.calls)} holdings checked, "
                 f"{planted.check(self.history)} planted faults found")
        return len(self.history.calls)

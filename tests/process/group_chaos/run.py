# SPDX-License-Identifier: Apache-2.0
"""run.py -- one group of three cells under load, with an operator that never rests."""

from __future__ import annotations

import collections
import pathlib
import random
import time
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from group_chaos import faults
from group_chaos.clients import Clients, make_directory
from group_chaos.faults import Fault
from group_chaos.history import History, Loss
from harness.cell import Cell
from harness.group import IDLE, Group, look
from harness.holding import ended, lockctl
from harness.phases import MOVE_PHASES
from harness.tap import wait_for

CELLS = ("east", "west", "north")
DIRECTORIES = 12
FREEZE_S = 0.8  # GROUP_FREEZE_MS_DEFAULT.


class Pause(NamedTuple):
    """A time in which a directory's clients may have had to wait."""

    cause: str
    directory: int
    start: int
    end: int


def entries(group: Group, directory: int, below: str) -> list[dict[str, Any]]:
    """Lists a directory over the bare protocol."""
    found: list[dict[str, Any]] = []
    with group.owner(f"d{directory}").client() as client:
        while True:
            after = {"after": found[-1]["name"]} if found else {}
            page = client.read("node.list", name=f"/ls/local/d{directory}{below}", **after)
            found += page["entries"]
            if not page["more"]:
                return found


class Run:
    """The operator.  Each step leaves all replicas running, and all three cells in the map."""

    def __init__(self, group: Group, clients: Clients, folder: pathlib.Path, seed: int) -> None:
        self.group = group
        self.clients = clients
        self.folder = folder
        self.rng = random.Random(seed)
        self.pins: set[str] = set()
        self.pauses: list[Pause] = []
        self.struck: collections.Counter[Fault] = collections.Counter()
        self.losses: dict[int, Loss] = {}
        self.outage: tuple[int, int] | None = None

    def log(self, text: str) -> None:
        with open(self.folder / "operator.log", "a", encoding="utf-8") as file:
            print(time.monotonic_ns(), text.strip(), file=file)

    def steps(self) -> Iterator[Callable[[], None]]:
        """Endless.  Each round has every kind of step, in a random order."""
        while True:
            deck = [self.move] * 4 + [self.pin, self.remove_and_add, self.race, self.fail_over]
            deck += [lambda victim=victim: self.move(
                Fault(victim, self.rng.choice(MOVE_PHASES))) for victim in faults.VICTIMS]
            self.rng.shuffle(deck)
            yield from deck

    # ------------------------------------------------------------- steps

    def command(self, *words: str, fault: Fault | None = None) -> Fault | None:
        """Runs `lockctl group`, which must succeed unless it is killed.  Then it is run again.
        Returns the fault as it has struck."""
        self.log(f"group {' '.join(words)}; planned: {fault}")
        if fault is None:
            self.log(self.group.ctl("group", *words, timeout=120))
            return None
        struck, failure = faults.run_with(self.group, list(words), fault)
        self.log(f"struck: {struck}; failure: {failure}")
        if struck is not None:
            self.struck[struck] += 1
        if struck is not None and struck.victim == "lockctl":
            time.sleep(self.rng.choice((0, 2 * FREEZE_S)))
            self.command(*words)
        else:
            assert failure is None, f"lockctl group {' '.join(words)}: {failure}"
        return struck

    def draw_fault(self) -> Fault:
        return Fault(self.rng.choice(faults.VICTIMS),
                     self.rng.choice(("sealed", "sealed", *MOVE_PHASES)))

    def draw_move(self) -> tuple[int, Cell]:
        """A directory that isn't pinned, now in focus, and a cell that doesn't have it."""
        directory = self.rng.choice([number for number in range(DIRECTORIES)
                                     if f"d{number}" not in self.pins])
        self.clients.focus(directory)
        owner = self.group.owner(f"d{directory}")
        return directory, self.rng.choice([cell for cell in self.group.cells.values()
                                           if cell is not owner])

    def end_pause(self, cause: str, directory: int, start: int) -> None:
        """A client learns of a move with its next call, so that belongs to the pause."""
        self.clients.wait_for_probes(directory, time.monotonic_ns())
        self.pauses.append(Pause(cause, directory, start, time.monotonic_ns()))
        self.group.restart_killed()

    def move(self, fault: Fault | None = None) -> None:
        directory, cell = self.draw_move()
        start = time.monotonic_ns()
        struck = self.command("move", f"d{directory}", cell.name, fault=fault)
        if fault is None or struck is not None:  # Polling has slowed the others down.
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
        self.end_pause("no move, master killed", directory, start)

    def pin(self) -> None:
        if len(self.pins) >= 2:
            name = self.rng.choice(sorted(self.pins))
            self.command("pin", "--remove", name, fault=self.draw_fault())
            self.pins.remove(name)
        else:
            directory, cell = self.draw_move()
            self.command("pin", f"d{directory}", cell.name, fault=self.draw_fault())
            self.pins.add(f"d{directory}")
            assert self.group.owner(f"d{directory}") is cell
        self.group.restart_killed()

    def remove_and_add(self) -> None:
        cell = self.group[self.rng.choice(CELLS)]
        self.pins = {name for name in self.pins if self.group.owner(name) is not cell}
        self.command("remove", cell.name, fault=self.draw_fault())
        self.group.restart_killed()
        with cell.client() as client:
            assert look(client).names == 0, f"{cell.name} was removed, and still has names"
        self.command("add", cell.endpoints, "--weight", str(self.rng.randint(1, 3)),
                     fault=self.draw_fault())
        self.group.restart_killed()

    def race(self) -> None:
        """Two operators move directories at once."""
        (one, first), (two, second) = self.draw_move(), self.draw_move()
        self.log(f"at once: d{one} to {first.name}, and d{two} to {second.name}")
        with lockctl(self.group.root, "group", "move", f"d{one}", first.name) as other:
            self.command("move", f"d{two}", second.name)
            ended(other, 0)

    # ----------------------------------------------------------- restore

    def directories_in(self, cell: Cell) -> list[int]:
        return [number for number in range(DIRECTORIES) if self.group.owner(f"d{number}") is cell]

    def restore(self) -> None:
        """Destroys a cell some time after its backup, restores it, and readmits it.

        Between backup and destruction one directory leaves, and must lose nothing although the
        backup has an old copy.  One arrives, and is lost as a whole.  The others stay, so they
        lose exactly the writes after the backup."""
        cell = self.group[self.rng.choice(CELLS)]
        elsewhere = next(other for other in self.group.cells.values() if other is not cell)
        free = [number for number in range(DIRECTORIES) if f"d{number}" not in self.pins]
        leaves, stays, arrives = self.rng.sample(free, 3)
        for directory, target in ((leaves, cell), (stays, cell), (arrives, elsewhere)):
            self.command("move", f"d{directory}", target.name)

        self.clients.focus(stays)
        backup, kept_until = self.folder / "backup", time.monotonic_ns()
        self.group.ctl("backup", backup, endpoints=cell.endpoints)
        lost_from = time.monotonic_ns()
        for directory, target in ((leaves, elsewhere), (arrives, cell)):
            self.clients.focus(directory)
            self.command("move", f"d{directory}", target.name)
        self.clients.focus(stays)
        time.sleep(1.0)  # For writes that must be lost.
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
                   for one in self.group.cells.values()), "a lost directory has come back"
        make_directory(self.group, arrives)
        for directory in concerned:
            self.clients.focus(directory)
            self.losses[directory] = (Loss(0, 0, readmitted) if directory == arrives
                                      else Loss(kept_until, lost_from, readmitted))
        time.sleep(2.0)  # Holders of lost locks find out, and give them up.
        self.outage = (destroyed, time.monotonic_ns())

    # --------------------------------------------------------------- end

    def finish(self) -> History:
        """Ends the clients.  They must leave nothing behind, and the replicas must agree."""
        self.command("move")
        calls = self.clients.finish()

        def leftovers() -> list[str]:
            return [f"d{number}/{entry['name']}" for number in range(DIRECTORIES)
                    for entry in entries(self.group, number, "")
                    if entry["name"].startswith("alive-") or entry["stat"].get("lock_token")]

        wait_for("the end of all locks and ephemeral nodes", lambda: not leftovers(), every=0.5)
        for cell in self.group.cells.values():
            cell.wait_settled()
            with cell.client() as client:
                report = look(client)
            assert (report.sealed, report.outgoing, report.incoming) == (False, IDLE, IDLE), report
        logs = {number: [entry["name"].partition("-")[0]
                         for entry in entries(self.group, number, "/log")]
                for number in range(DIRECTORIES)}
        return History(calls, logs, self.losses, self.outage)

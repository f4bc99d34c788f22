# SPDX-License-Identifier: Apache-2.0
"""group.py -- several named cells of real daemons, and the group that they form.

    with Group("east", "west") as group:
        group.form()
        group.ctl("put", "web", "x")
        group.ctl("group", "move", "web", group.other("web").name)

The root cell has the access lists of protection.py, and the others get them when they join.
Leaving the `with` ends all cells, with the checks of cell.py.
"""

from __future__ import annotations

import base64
import contextlib
import json
import pathlib
import struct
import subprocess
from typing import Any, NamedTuple

from harness.cell import Cell
from harness.outcome import ok
from harness.programs import BUILD
from harness.protection import ADMIN
from harness.rpc import CellClient, RpcError
from harness.tap import wait_for
from harness.user import give_away

LEVEL_GROUPS = 7
# The cell refuses a call until its timeout.  If the answer to the last retry is late, as on a busy
# machine, the error has this text, and the outcome of a write is unknown.
LATE_ANSWER = "the last attempt got no answer in time"
# enum group_phase of lease/api/group_order.h.
IDLE, PENDING, COMMITTED = range(3)


class Report(NamedTuple):
    """Of a struct group_report, what shows how far a change or a move has come."""

    cell: int
    epoch: int
    sealed: bool
    names: int
    announced_to: int  # 0: nothing is announced.
    outgoing: int      # The phase.
    outgoing_to: int
    incoming: int
    incoming_from: int


def administrator(cell: Cell) -> CellClient:
    """A client that may send the orders and queries of `lockctl group`."""
    return cell.client(None if cell.plain else ADMIN)


def look(client: CellClient) -> Report:
    """Sends the query GROUP_LOOK, which takes an administrator()."""
    order = base64.b64encode(bytes([1, 1]) + bytes(57)).decode()
    result = client.read("group.query", content_base64=order)
    data = (result["content"].encode() if "content" in result
            else base64.b64decode(result["content_base64"]))
    head, move = struct.Struct(">4x8QI"), struct.Struct(">BQ28xI")
    cell, epoch, _, seal, _, _, names, announced_to, announced = head.unpack_from(data)
    outgoing, outgoing_to, name_size = move.unpack_from(data, head.size)
    incoming, incoming_from, _ = move.unpack_from(data, head.size + move.size + name_size)
    return Report(cell, epoch, seal != 0, names, announced_to if announced else 0, outgoing,
                  outgoing_to, incoming, incoming_from)


def wait_for_level(cell: Cell) -> None:
    """A new cell serves a moment before it has found that all its replicas know groups."""
    wait_for(f"{cell.name} to reach level {LEVEL_GROUPS}",
             lambda: (cell.master().status() or {}).get("level", 0) >= LEVEL_GROUPS, 20)


def form_with_files(group: Group) -> None:
    """Forms the group, and gives each cell a file of its own name."""
    group.form()
    for name in group.cells:
        group.ctl("put", name, name)
        group.ctl("group", "pin", name, name)
    for cell in group.cells.values():
        wait_for_first_yes(cell)


def wait_for_first_yes(cell: Cell) -> None:
    """A cell waits after a restart only once it has logged that another cell confirmed it."""
    def is_logged() -> bool:
        status = cell.master().status() or {}
        return "group" in status and not status.get("group_never_confirmed")

    wait_for(f"{cell.name} to log its first confirmation", is_logged, 20)


def restart_unlinked(cell: Cell) -> None:
    """Starts a killed cell of one replica that may be unable to ask the others, and confirms it."""
    cell.replicas[0].start()
    ok(cell.lockctl("group", "confirm", principal="root", endpoints=cell.replicas[0].local))
    cell.elected()


class Group:
    """Cells of `count` replicas each, with the settings of a Cell.  The first is the root."""

    CELL = Cell

    def __init__(self, *names: str, count: int = 1, name: str = "prod", **settings: Any) -> None:
        self.name = name
        self.count = count
        self.settings = settings
        self.cells: dict[str, Cell] = {}
        self._ends = contextlib.ExitStack()
        for cell in names:
            self.new_cell(cell)

    def __enter__(self) -> Group:
        return self

    def __exit__(self, *failure: Any) -> None:
        self._ends.__exit__(*failure)

    def __getitem__(self, name: str) -> Cell:
        return self.cells[name]

    @property
    def root(self) -> Cell:
        return next(iter(self.cells.values()))

    @property
    def endpoints(self) -> str:
        return self.root.endpoints

    # ------------------------------------------------------------- cells

    def new_cell(self, name: str) -> Cell:
        """A further cell, which neither runs nor is a member yet."""
        self.cells[name] = self._ends.enter_context(self.CELL(self.count, name, **self.settings))
        return self.cells[name]

    def start(self, under: tuple[str, ...] = ()) -> None:
        """Starts all cells that never ran, side by side, and waits for their masters."""
        fresh = [replica for cell in self.cells.values() for replica in cell.replicas
                 if not replica.folder.exists()]
        for replica in fresh:
            replica.init()
            replica.start(wait=False, under=under)
        for replica in fresh:
            replica.wait_ready()
        for cell in {replica.cell for replica in fresh}:
            wait_for_level(cell)
        if not self.root.plain and not self.root.restricted:
            self.root.restrict()

    def form(self, *names: str) -> None:
        """Starts the cells, and makes a group of the root and `names`; by default, of all."""
        self.start()
        self.ctl("group", "create", self.name)
        for name in names or self.cells:
            if self[name] is not self.root:
                self.ctl("group", "add", self[name].endpoints)

    def kill(self, *names: str) -> None:
        """Kills all replicas of these cells; by default, of all."""
        for name in names or self.cells:
            for replica in self[name].running():
                replica.kill()

    def restart_killed(self) -> None:
        """Starts the replicas that don't run, side by side, and waits for all masters."""
        killed = [replica for cell in self.cells.values() for replica in cell.replicas
                  if replica.process is None]
        for replica in killed:
            replica.start(wait=False)
        for replica in killed:
            replica.wait_ready()
        for cell in self.cells.values():
            cell.elected()

    def restore(self, name: str, backup: pathlib.Path) -> None:
        """Destroys a cell, and restores its first replica from the backup.  New replicas, with
        new numbers and addresses, replace the others."""
        cell = self[name]
        assert not cell.troubles(), cell.troubles()
        self.kill(name)
        for replica in cell.replicas:
            replica.wipe()
        first, highest = cell.replicas[0], cell.replicas[-1].number
        del cell.replicas[1:]
        give_away(BUILD, backup)
        ok(first.lockd("restore", backup))
        first.start()
        wait_for_level(cell)
        for number in range(highest + 1, highest + self.count):
            replica = cell.new_replica(number)
            ok(cell.root("member", "add", number, replica.peer))
            cell.replicas.append(replica)
            replica.write_config()
            ok(replica.lockd("init", "--join"))
            replica.start()
            wait_for(f"{replica} to vote", lambda: f"{len(cell.replicas)} voters".encode()
                     in self.lockctl("health", endpoints=cell.endpoints).stdout, 30, every=0.2)

    # ----------------------------------------------------------- lockctl

    def lockctl(self, *arguments: Any, **options: Any) -> subprocess.CompletedProcess[bytes]:
        """Runs lockctl with the root's endpoints, unless `endpoints` names others.  The
        administrator runs `lockctl group`, unless `principal` names another client."""
        if "group" in arguments[:3] and not self.root.plain:
            options.setdefault("principal", ADMIN)
        return self.root.lockctl(*arguments, **options)

    def ctl(self, *arguments: Any, **options: Any) -> str:
        """The output of a lockctl that must succeed."""
        return ok(self.lockctl(*arguments, **options))

    def json(self, *arguments: Any, **options: Any) -> Any:
        return json.loads(self.ctl("-o", "json", *arguments, **options))

    # --------------------------------------------------------- placement

    @staticmethod
    def answer(cell: Cell, name: str) -> str:
        """How one cell answers a stat over the bare protocol: "ok", or the error's name."""
        with cell.client() as client:
            try:
                client.read("node.stat", name=f"/ls/local/{name}")
            except RpcError as error:
                return error.name
        return "ok"

    def owner(self, name: str) -> Cell:
        """The one running cell that has this node."""
        answers = {cell: self.answer(cell, name) for cell in self.cells.values() if cell.running()}
        owners = [cell for cell, answer in answers.items() if answer == "ok"]
        assert len(owners) == 1, (name, {cell.name: answer for cell, answer in answers.items()})
        return owners[0]

    def other(self, name: str) -> Cell:
        """The first running cell that doesn't have this node."""
        owner = self.owner(name)
        return next(cell for cell in self.cells.values() if cell is not owner and cell.running())

    def free_name(self, cell: Cell, prefix: str) -> str:
        """A top-level name that doesn't exist, and that the group places in this cell."""
        names = (f"{prefix}{number}" for number in range(1000))
        return next(name for name in names if self.answer(cell, name) == "no_node")

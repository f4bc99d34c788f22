# SPDX-License-Identifier: Apache-2.0
"""What the masters of a protected group do without an operator: they finish the work of a lockctl
that was killed, and publish their cells' endpoints."""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import pathlib
import select
from collections.abc import Callable

from harness import protection
from harness.cell import Cell
from harness.group import (COMMITTED, IDLE, LATE_ANSWER, Group, Report, administrator, look,
                           restart_unlinked)
from harness.holding import lockctl
from harness.outcome import fails, ok
from harness.protection import ADMIN
from harness.tap import PATIENCE, case, main, wait_for

UNAVAILABLE, UNKNOWN = 69, 73
Reports = dict[str, Report]


def report_of(cell: Cell) -> Report:
    with administrator(cell) as client:
        return look(client)


def interrupt(group: Group, seen: Callable[[Reports], bool], *words: str) -> None:
    """Runs `lockctl group` one order at a time, and kills it once the reports are as wanted.

    lockctl prints a line after each order.  Its pipe holds only one line, so it then blocks."""
    read_end, write_end = os.pipe2(os.O_DIRECT | os.O_CLOEXEC)
    fcntl.fcntl(write_end, fcntl.F_SETPIPE_SZ, 1)
    with contextlib.ExitStack() as stack:
        stack.callback(os.close, read_end)
        clients = {name: stack.enter_context(administrator(cell))
                   for name, cell in group.cells.items()}
        mover = stack.enter_context(
            lockctl(group.root, "--verbose", "group", *words, principal=ADMIN, stderr=write_end))
        os.close(write_end)
        call = pathlib.Path(f"/proc/{mover.pid}/syscall")
        while True:
            wait_for("lockctl to block on descriptor 2",
                     lambda: call.read_text().split()[1:2] == ["0x2"], 20, every=0.002)
            if seen({name: look(client) for name, client in clients.items()}):
                return
            os.read(read_end, 4096)
            select.select([read_end], [], [])


def wait_finished(*cells: Cell) -> None:
    def is_idle(report: Report) -> bool:
        return (report.sealed, report.outgoing, report.incoming) == (False, IDLE, IDLE)

    wait_for("the masters to finish", lambda: all(is_idle(report_of(cell)) for cell in cells), 40)


def members(group: Group) -> dict[str, str]:
    lines = [line.split() for line in group.ctl("get", ".group").split("\n")]
    return {words[1]: words[4] for words in lines if words[:1] == ["cell"]}


@case("masters finish a change of the map and a move after lockctl was killed", seconds=120)
def _() -> None:
    with Group("east", "west") as group:
        east, west = group.cells.values()
        west.replicas[0].write_config(
            audit={"file": str(west.replicas[0].audit_path), "reads": True})
        group.form()
        group.ctl("put", "web", "80")
        group.ctl("group", "pin", "web", "east")
        interrupt(group, lambda r: r["east"].sealed, "pin", "db", "west")
        wait_finished(east, west)
        group.ctl("mkdir", "db")
        assert group.owner("db") is west

        interrupt(group, lambda r: r["east"].outgoing == COMMITTED, "move", "web", "west")
        wait_finished(east, west)
        assert group.owner("web") is west and group.ctl("get", "web") == "80"

        lines = [json.loads(line) for cell in (east, west)
                 for line in cell.replicas[0].audit_path.read_text().split("\n")[:-1]]
        methods = {line["method"] for line in lines
                   if line.get("principal", "").startswith("lockd://")}
        assert "group.order" in methods and "group.query" not in methods, methods
        assert not [line for line in lines if "dropped" in line]


@case("a cell that dies while joining is left out, and is a plain cell when it returns",
      seconds=120)
def _() -> None:
    with Group("east", "west") as group:
        group.form("east")
        east, west = group.cells.values()
        interrupt(group, lambda r: r["east"].sealed and r["west"].sealed,
                  "add", west.endpoints)
        group.kill("west")
        wait_finished(east)
        assert list(members(group)) == ["east"]
        group.ctl("put", "new", "x")

        group.restart_killed()
        wait_finished(west)
        group.ctl("group", "add", west.endpoints)
        assert ok(west.lockctl("get", "new")) == "x"


@case("a leaving cell that the members no longer know finishes its removal", seconds=120)
def _() -> None:
    with Group("east", "west") as group:
        group.form()
        west = group["west"]
        group.ctl("put", "web", "80")
        group.ctl("group", "add", "--weight", "0", west.endpoints)
        interrupt(group, lambda r: r["west"].sealed and r["east"].epoch > r["west"].epoch,
                  "remove", "west")
        wait_finished(west)
        assert west.master().status()["group_removed"]
        assert ok(west.lockctl("get", "web")) == "80"


@case("the map follows a cell's replicas, also when the master is the one that is removed",
      seconds=120)
def _() -> None:
    with Group("east", count=3) as group:
        group.count = 1
        west = group.new_cell("west")
        group.start()
        east = group.root
        group.ctl("group", "create", "--advertise", east.endpoints.split(",")[0], "prod")
        group.ctl("group", "add", west.endpoints)

        def lists_replicas() -> bool:
            listed = ok(west.lockctl("get", ".group")).split("\n")[2].split()[4]
            return set(listed.split(",")) == set(east.endpoints.split(","))

        wait_for("the map to list all replicas", lists_replicas, 30)
        removed = east.master()
        ok(east.root("member", "remove", removed.number))
        removed.wait_exit()
        east.replicas.remove(removed)
        wait_for("the map to drop the removed replica", lists_replicas, 30)
        assert group.json("group", "show")["advice"] == []


@case("without links, masters change nothing, and lockctl finishes its own work", seconds=120)
def _() -> None:
    with Group("east", "west") as group:
        group.form()
        admin = group.root.folder / "admin.credential"
        group.ctl("credential", "create", "--file", admin, ADMIN, principal=ADMIN)
        name = group.free_name(group.root, "top")
        interrupt(group, lambda r: r["east"].sealed, "pin", "db", "west")
        group.kill()
        for cell in group.cells.values():
            files = protection.replica_files(cell.name, 1, cell.host)
            cell.replicas[0].write_config(tls={field: files[field] for field in ("cert", "key")})
            restart_unlinked(cell)
        wait_for("the master to give up",
                 lambda: "steward.stopped" in group.root.replicas[0].log(), 30)
        done = group.lockctl("--timeout", f"{PATIENCE}s", "mkdir", name)
        fails(UNKNOWN if LATE_ANSWER.encode() in done.stderr else UNAVAILABLE, done,
              "is being changed")
        ok(group.root.lockctl("--credential", admin, "group", "move"))
        group.ctl("mkdir", name)
        assert "pin west db" in group.ctl("get", ".group")


main()

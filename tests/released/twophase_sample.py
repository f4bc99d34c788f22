# SPDX-License-Identifier: Apache-2.0
"""twophase_sample.py -- samples of what transactions between cells have stored; see sample.py.

    build=$(tools/dev/releases/released.sh RELEASE)
    python3 tests/released/twophase_sample.py "$build/lockd/lockd" "$build/tools/lockctl" RELEASE

makes tests/released/spans/RELEASE.tar.xz.  It has the stores of three cells of one replica, and a
backup of each.  They were killed with two transactions unfinished, both coordinated by east:

    "committed"   east has the decision, north has applied it, west has the reservation
    "undecided"   east and north have reservations

Masters connect to the addresses in the stored map.  So tests must open a sample in a network
namespace of their own, with the cells at those addresses.
"""

from __future__ import annotations

import json
import sys
from typing import Any

sys.dont_write_bytecode = True

import sample
from group_sample import write_archive
from harness import twophase
from harness.cell import Cell
from harness.group import Group
from harness.tap import wait_for

FOLDER = sample.FOLDER / "spans"
CELLS = ("east", "west", "north")
RECEIPTS = "/ls/prod/west/receipts"
UNDECIDED = ("/ls/prod/east/undecided", "/ls/prod/north/undecided")


def read_cell(cell: Cell) -> dict[str, Any]:
    with cell.client() as client:
        reservations = client.read("cell.overview").get("reservations", [])
    for reservation in reservations:
        del reservation["for_ms"]
    return {"reservations": reservations, "decisions": twophase.count(cell, "decisions")}


def restart_alone(cell: Cell) -> None:
    """From format level 14 on, a cell that reaches no other serves only once it is confirmed."""
    def serves() -> bool:
        cell.admin("group", "confirm")
        return bool(cell.replicas[0].status()["serving"])

    cell.replicas[0].start()
    wait_for("the cell to serve", serves, 60, 0.2)


def make(release: str) -> bool:
    """False: the coordinator has given up the second transaction too soon."""
    with Group(*CELLS, plain=True) as group:
        group.form()
        twophase.open_accounts(group)
        group.ctl("mkdir", RECEIPTS)
        east, west, north = group.cells.values()
        committed = {"if": [{"name": twophase.balance("west"), "content": "0"}],
                     **twophase.puts("committed", *CELLS),
                     "else": [{"op": "delete", "name": twophase.balance("west")}]}
        committed["then"].append({"op": "create", "name": f"{RECEIPTS}/", "kind": "file",
                                  "sequential": True, "content": "paid"})
        command, result = twophase.halt_after_decision(group, committed)
        wait_for("north to apply it", lambda: not twophase.count(north, "reservations"))

        def keep(cell: Cell) -> None:
            group.ctl("backup", cell.folder / "backup", endpoints=cell.endpoints)
            cells[cell.name] = read_cell(cell)
            group.kill(cell.name)

        cells: dict[str, Any] = {}
        north.replicas[0].pause()
        with east.master().connect() as connection:
            connection.request("node.txn", then=[{"op": "put", "name": name, "content": "x"}
                                                 for name in UNDECIDED])
            wait_for("the coordinator's reservation", lambda: twophase.count(east, "reservations"))
            keep(east)
        north.replicas[0].resume()
        wait_for("north's reservation", lambda: twophase.count(north, "reservations"))
        keep(north)
        restart_alone(west)
        keep(west)
        if not all(cell["reservations"] for cell in cells.values()):
            return False

        answers = east.folder / "answers.json"
        answers.write_text(json.dumps({
            "cells": cells, "request": {**committed, **command}, "results": result["results"],
            "addresses": {name: cell.endpoints for name, cell in group.cells.items()}}))
        write_archive(FOLDER / f"{release}.tar.xz", answers, group.cells.values())
    return True


if __name__ == "__main__":
    wait_for("a coordinator that is killed in time", lambda: make(sys.argv[3]), 30)

# SPDX-License-Identifier: Apache-2.0
"""group_sample.py -- samples of what the cells of a group have stored; see sample.py.

    build=$(tools/dev/releases/released.sh RELEASE)
    python3 tests/released/group_sample.py "$build/lockd/lockd" "$build/tools/lockctl" RELEASE

makes tests/released/groups/RELEASE.tar.xz.  It has the stores of two cells of one replica, and a
backup of each.  The cells were killed in the middle of a move: `flying` is given, and not taken.
From format level 14 on, both require standing, and east has marked a lost cell.

The stored map has the addresses of the run that made the sample.  So tests must open it with the
bare protocol only, which follows no map.
"""

from __future__ import annotations

import base64
import functools
import json
import pathlib
import struct
import sys
import tarfile
from typing import Any, Iterable

sys.dont_write_bytecode = True

import sample
from harness.cell import Cell
from harness.group import COMMITTED, Group, administrator, look, wait_for_first_yes
from harness.holding import claims, lockctl
from harness.phases import stop_at
from harness.rpc import CellClient, RpcError
from harness.sessions import Session
from harness.tap import wait_for

FOLDER = sample.FOLDER / "groups"
CELLS = ("east", "west")
DIRECTORIES = ("stays", "pinned", "arrived", "flying")
NODES = ("file", "closed", "alive", "expires", "missing")
LEVEL_MARKS, GROUP_LOOK, GROUP_MARK, LOST_CELL = 14, 1, 24, 0x1057


@functools.cache
def client_of(cell: Cell) -> CellClient:
    """One for all questions: on a busy machine, handshakes could outlast the holders' leases."""
    return cell.client()


def ask(cell: Cell, method: str, name: str) -> dict[str, Any]:
    """The result about a node, or the error with the cell and ticket that it names."""
    try:
        result = client_of(cell).read(method, name=f"/ls/prod/{name}")
    except RpcError as error:
        return {member: error.data[member] for member in ("code", "cell", "ticket")
                if member in error.data}
    return {member: value for member, value in result.items() if member not in sample.PASSING}


def read_directory(cell: Cell, directory: str) -> dict[str, Any]:
    answers = {f"{method} {name}": ask(cell, method, name) for method in ("node.get", "node.stat")
               for name in (directory, *(f"{directory}/{node}" for node in NODES))}
    for node in NODES[:2]:
        locks = answers[f"lock.list {directory}/{node}"] = ask(cell, "lock.list",
                                                               f"{directory}/{node}")
        for claim in (claim for lock in locks.get("locks", ()) for claim in lock["claims"]):
            claim.pop("left_ms", None)
    return answers


def read_cell(cell: Cell) -> dict[str, Any]:
    with cell.client() as client:
        answers = {"report": look(client)._asdict(), "map": ask(cell, "node.get", ".group")}
    for directory in DIRECTORIES:
        answers.update(read_directory(cell, directory))
    return answers


def fill(east: Cell, directory: str) -> None:
    """Gives a directory files, a quota, and a lock that is closed by a lock-delay."""
    top = f"/ls/local/{directory}"
    with east.client() as client:
        client.call("node.create", name=top, kind="directory")
        client.call("node.put", name=f"{top}/file", content=directory)
        client.call("node.put", name=f"{top}/expires", content="", ttl_ms=sample.DAY_MS)
        client.call("cell.configure", name=top, nodes=100)
    failing = Session(east.addresses, lease_ms=1000, label="failing")
    failing.acquire(f"{top}/closed", lock_delay_ms=60000)
    failing.close_connection()


def hold(group: Group, directory: str) -> dict[str, Any]:
    """Locks a file and opens an ephemeral one, with a session that is bound to west."""
    session, partner = (Session(group[name].addresses, lease_ms=60000, label=f"{directory} {name}")
                        for name in CELLS)
    token = session.acquire(f"/ls/local/{directory}/file")
    session.call("node.open", name=f"/ls/local/{directory}/alive", create="file", ephemeral=True)
    session.call("session.bind", cell=group["west"].master().status()["cell_id"],
                 partner=partner.id)
    return {"token": token, "east": session.credential, "west": partner.credential}


def send_order(cell: Cell, method: str, step: int, data: bytes = b"") -> bytes:
    """Returns the encoded report."""
    cell_id = int(cell.master().status()["cell_id"], 16)
    order = struct.pack(">BBQ45xI", 1, step, cell_id, len(data)) + data
    with administrator(cell) as client:
        result = client.read(method, content_base64=base64.b64encode(order).decode())
    return (result["content"].encode() if "content" in result
            else base64.b64decode(result["content_base64"]))


def read_mark(cell: Cell) -> str:
    """The mark of one cell, with which the answer to GROUP_LOOK ends."""
    return send_order(cell, "group.query", GROUP_LOOK)[-18:].hex()


def mark(group: Group) -> str | None:
    if group.root.master().status()["level"] < LEVEL_MARKS:
        return None
    for cell in group.cells.values():
        wait_for_first_yes(cell)
    send_order(group.root, "group.order", GROUP_MARK, struct.pack(">Q", LOST_CELL))
    marked = read_mark(group.root)
    assert marked.endswith(f"{LOST_CELL:016x}"), marked
    return marked


def write_archive(target: pathlib.Path, answers: pathlib.Path, cells: Iterable[Cell]) -> None:
    """Packs the answers, and the store and the backup of each cell."""
    target.parent.mkdir(exist_ok=True)
    with tarfile.open(target, "w:xz", preset=9) as archive:
        archive.add(answers, answers.name, filter=sample.anonymous)
        for cell in cells:
            for path in ("backup", "1/store.db", "1/store.db-wal"):
                archive.add(cell.folder / path, f"{cell.name}/{path}", filter=sample.anonymous)
    print(f"{target}: {target.stat().st_size} bytes")


def make(release: str) -> bool:
    """False: lockctl was stopped too late, and the move has ended."""
    with Group(*CELLS, plain=True) as group:
        group.start()
        east, west = group["east"], group["west"]
        for directory in DIRECTORIES:
            fill(east, directory)
        wait_for("the lock-delays", lambda: all(
            claims(east, f"{directory}/closed")[0].get("delayed") for directory in DIRECTORIES))
        group.ctl("group", "create", group.name)
        # With a weight of 0, all that west has besides its pin needs marks.
        group.ctl("group", "add", west.endpoints, "--weight", "0")
        group.ctl("group", "pin", "pinned", "west")
        holders = {directory: hold(group, directory) for directory in ("arrived", "flying")}
        group.ctl("group", "move", "arrived", "west")
        flying, marked = read_directory(east, "flying"), mark(group)
        with lockctl(east, "group", "move", "flying", "west") as mover:
            stop_at(group, mover, "given")
        cells = {name: read_cell(group[name]) for name in CELLS}
        if cells["west"]["report"]["incoming"] != COMMITTED:
            return False

        for cell in (east, west):
            group.ctl("backup", cell.folder / "backup", endpoints=cell.endpoints)
        group.kill()
        answers = east.folder / "answers.json"
        answers.write_text(json.dumps(
            {"cells": cells, "holders": holders, "flying": flying, "mark": marked}))
        write_archive(FOLDER / f"{release}.tar.xz", answers, (east, west))
    return True


if __name__ == "__main__":
    wait_for("a move that is stopped in time", lambda: make(sys.argv[3]), 30)

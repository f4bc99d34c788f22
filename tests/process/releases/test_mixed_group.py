# SPDX-License-Identifier: Apache-2.0
"""A group in which one cell is too old for ephemeral locks and `parents`."""

from __future__ import annotations

from harness import twophase
from harness.cell import PREVIOUS, Cell
from harness.group import Group
from harness.rpc import RpcError
from harness.sessions import Session
from harness.tap import case, main, wait_for

LEVEL_EPHEMERAL = 10


def wait_for_level(cell: Cell, level: int) -> None:
    wait_for(f"level {level}", lambda: cell.master().status()["level"] >= level, 20)


def start(group: Group) -> None:
    """Forms the group with an older build in the cell west."""
    group["west"].start(binary=PREVIOUS.with_name("lockd-before-ephemeral"))
    wait_for_level(group["west"], LEVEL_EPHEMERAL - 1)
    group.form()
    wait_for_level(group.root, LEVEL_EPHEMERAL)


def upgrade(group: Group) -> None:
    group.kill("west")
    group.restart_killed()
    wait_for_level(group["west"], LEVEL_EPHEMERAL)


@case("a transaction with parents is refused whole until all its cells are upgraded", seconds=90)
def _() -> None:
    with Group("east", "west") as group:
        start(group)
        twophase.open_accounts(group)

        def puts(*tops: str) -> list[dict[str, object]]:
            return [{"op": "put", "name": f"/ls/prod/{top}/new/file", "content": "x",
                     "parents": True} for top in tops]

        for tops in (("east", "west"), ("west", "east")):
            try:
                twophase.call(group[tops[0]], "node.txn", then=puts(*tops))
                raise AssertionError("the transaction was executed")
            except RpcError as error:
                assert error.name == "not_possible" and "upgrade" in error.message, error
        twophase.wait_until_idle(group)
        assert [group.answer(group[top], f"{top}/new") for top in group.cells] == ["no_node"] * 2
        upgrade(group)
        assert twophase.call(group.root, "node.txn", then=puts("east", "west"))["succeeded"]
        assert [group.ctl("get", f"{top}/new/file") for top in group.cells] == ["x"] * 2


@case("the directory of an ephemeral lock moves only to a cell that is upgraded", seconds=90)
def _() -> None:
    with Group("east", "west") as group:
        start(group)
        east, west = group["east"], group["west"]
        top = group.free_name(east, "orders")
        lock = f"/ls/prod/{top}/17/lock"
        holder, partner = (Session(cell.addresses, lease_ms=60000) for cell in (east, west))
        token = holder.acquire(lock, ephemeral=True, parents=True)
        holder.call("session.bind", cell=west.master().status()["cell_id"], partner=partner.id)
        done = group.lockctl("group", "move", top, "west")
        assert done.returncode == 75 and b"stays in east" in done.stderr, done
        assert group.owner(f"{top}/17/lock") is east
        upgrade(group)
        group.ctl("group", "move", top, "west")
        assert group.owner(f"{top}/17/lock") is west
        partner.release(lock, token)
        assert group.answer(west, top) != "ok"


main()

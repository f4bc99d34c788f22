# SPDX-License-Identifier: Apache-2.0
"""Follows the advice of a `lockctl group` that refuses its target at once."""

from __future__ import annotations

import itertools

from harness.advice import command, obey, told
from harness.cell import Cell, Replica
from harness.group import Group, wait_for_first_yes
from harness.line_proxy import LineProxy
from harness.outcome import fails, ok
from harness.protection import ADMIN
from harness.tap import case, main, wait_for

CONFLICT, NO_NODE = 65, 66
PINS_MAX = 256


def weights(group: Group) -> dict[str, int]:
    return {cell["name"]: cell["weight"] for cell in group.json("group", "show")["cells"]}


@case("a cell that isn't lost is removed, and joins again")
def _() -> None:
    with Group("east", "west") as group:
        group.form()
        east, west = group.cells.values()
        group.ctl("put", "web", "80")
        said = told(fails(NO_NODE, group.lockctl("group", "pin", "web", "second")),
                    "; to list its cells")
        assert "west" in ok(obey(command(said, "lockctl group show"), east))
        group.ctl("group", "pin", "web", "west")

        add = ("group", "add", east.endpoints, "--weight", "0")
        told(fails(CONFLICT, group.lockctl(*add, "--give-up", "west")), "lost; omit --give-up")
        group.ctl(*add)

        told(fails(CONFLICT, group.lockctl("group", "remove", "--lost", "west")),
             "isn't lost; remove it without --lost")
        said = told(fails(CONFLICT, group.lockctl("group", "remove", "west")),
                    "no cell would have a weight above 0")
        ok(obey(command(said, "lockctl group add", ENDPOINTS=east.endpoints), east))
        group.ctl("group", "remove", "west")
        assert weights(group) == {"east": 1} and group.ctl("get", "web") == "80"

        said = told(fails(CONFLICT, west.admin("group", "create", "prod")),
                    "already exists; to add the cell to it")
        ok(obey(command(said, "lockctl group add"), west))
        assert weights(group) == {"east": 1, "west": 1}


@case("new cells that are named together join one after the other")
def _() -> None:
    with Group("east", "west", "north") as group:
        group.form("east")
        east, west, north = group.cells.values()
        said = told(fails(CONFLICT, group.lockctl("group", "add", west.endpoints, north.endpoints)),
                    "so it needs a command of its own")
        assert "north isn't" in said, said
        group.ctl("group", "add", west.endpoints)
        ok(obey(command(said, "lockctl group add"), east))
        assert list(weights(group)) == ["east", "west", "north"]


@case("removing a pin makes room for another", seconds=120)
def _() -> None:
    with Group("east") as group:
        group.form()
        for number in range(PINS_MAX):
            ok(group.root.replicas[0].lockctl("group", "pin", f"name{number}", "east"))
        pin = ("group", "pin", "web", "east")
        said = told(fails(CONFLICT, group.lockctl(*pin)), "pins; to free one")
        ok(obey(command(said, "lockctl group pin", NAME="name0"), group.root))
        group.ctl(*pin)
        assert "pin east web\n" in group.ctl("get", ".group")


def with_credential(cell: Cell) -> str:
    """How the administrator runs lockctl through a proxy."""
    ok(cell.admin("credential", "create", "--file", cell.folder / "credential", ADMIN))
    return f"LOCKD_CREDENTIAL_FILE={cell.folder}/credential lockctl"


class ListWriter(LineProxy):
    """Creates another access list before each query of `lockctl group`."""

    def __init__(self, cell: Cell) -> None:
        super().__init__(cell.replicas[0])
        self.cell, self.numbers = cell, itertools.count()

    def change(self, line: bytes, to_replica: bool) -> bytes:
        if to_replica and b"group.query" in line:
            ok(self.cell.admin("put", f"acl/guests{next(self.numbers)}", "guest"))
        return line


@case("a cell joins once no client changes the access lists")
def _() -> None:
    with Group("east", "west") as group:
        group.form("east")
        east, west = group.cells.values()
        add = f"{with_credential(east)} group add {west.endpoints}"
        with ListWriter(east) as proxy:
            told(fails(CONFLICT, obey(add, east, proxy.address)),
                 "repeat the command while no client is changing them")
        assert list(weights(group)) == ["east"]
        ok(obey(add, east))
        assert list(weights(group)) == ["east", "west"]


class SharedBalancer(LineProxy):
    """Leads to one cell until the confirmation is sent, and then to another."""

    def __init__(self, first: Replica, second: Replica) -> None:
        super().__init__(first)
        self.second = second.client

    def change(self, line: bytes, to_replica: bool) -> bytes:
        if to_replica and b"group.query" in line and self.target != self.second:
            self.target = self.second
            raise ConnectionResetError
        return line


@case("a confirmation that reaches the wrong cell is repeated with the right endpoints")
def _() -> None:
    with Group("east", "west") as group, Group("east") as drill:
        group.form()
        east = group.root
        confirm = f"{with_credential(east)} group confirm"
        wait_for_first_yes(east)
        ok(east.root("backup", east.folder / "backup"))
        drill.start()
        drill.restore("east", east.folder / "backup")
        group.kill()
        waiting = east.replicas[0]
        waiting.start()
        wait_for("east to wait", lambda: "group.waiting" in waiting.log(), 20)
        with SharedBalancer(waiting, drill.root.replicas[0]) as balancer:
            told(fails(CONFLICT, obey(confirm, east, balancer.address)),
                 "give only the waiting cell's endpoints")
        assert ok(obey(confirm, east)) == "the cell east serves again\n"
        ok(east.lockctl("get", "acl/users"))


main()

# SPDX-License-Identifier: Apache-2.0
"""What `lockctl health` and `lockctl group show` advise about a group whose cells all still exist.

The masters of an UNLINKED group can't finish any work themselves, so only the advice can."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack

from groups.drills import drill
from harness import twophase, znodes
from harness import zookeeper as zk
from harness.advice import Done, command, obey, told
from harness.cell import FAULTY_DISK, FIRM, Cell
from harness.group import Group, administrator, look, wait_for_first_yes
from harness.orders import frozen, seal
from harness.outcome import ok
from harness.tap import case, main, wait_for

UNLINKED = {"other_cells": {"tls": False}, **FIRM}


def health(cell: Cell, *options: str, endpoints: str | None = None) -> Callable[[], Done]:
    return lambda: cell.admin("health", *options, endpoints=endpoints)


def show(cell: Cell) -> Callable[[], Done]:
    return lambda: cell.admin("--timeout", "2s", "group", "show")


def everywhere(group: Group) -> str:
    return ",".join(cell.endpoints for cell in group.cells.values())


def wait_healthy(group: Group) -> None:
    wait_for("a healthy group", lambda: health(group.root, "--group")().returncode == 0, 20)
    assert group.json("group", "show")["advice"] == []


def form(group: Group) -> tuple[Cell, Cell]:
    group.form()
    for cell in group.cells.values():
        wait_for_first_yes(cell)
    return group["east"], group["west"]


def finish(group: Group, *advice: str) -> None:
    """Runs the command that all these messages end with, and checks that they are gone."""
    (text,) = {command(said, "lockctl group") for said in advice}
    ok(obey(text, group.root))
    assert group.json("group", "show")["advice"] == []
    verdict = group.root.admin("--timeout", "20s", "health", "--group").stdout.decode()
    findings = [line for line in verdict.splitlines() if line.startswith("  ")]
    assert verdict.startswith("weak") and all(
        "can't use the cell" in line or "while a link" in line for line in findings), verdict


@drill("a cell that is down is found from any other, and starting it ends all warnings")
def _(stack: ExitStack) -> Iterator[None]:
    group = stack.enter_context(Group("east", "west", **FIRM))
    east, west = form(group)
    yield
    group.kill("west")
    told(health(west, "--group"), "add the endpoints of its other cells")
    told(health(west, "--group", endpoints=everywhere(group)),
         "check on its machines whether they are running")
    said = told(health(east), "); see `lockctl group show`")
    told(said, "while a link to another cell is missing")
    wider = command(told(said, "this verdict covers only the cell"), "lockctl health")
    assert b"west is down" in obey(wider, east).stdout
    told(obey(command(said, "lockctl group show") + " --timeout 2s", east),
         "otherwise start it")
    group.restart_killed()
    wait_healthy(group)


@drill("a waiting cell serves once the other cell starts, or after any of the printed commands")
def _(stack: ExitStack) -> Iterator[None]:
    group = stack.enter_context(Group("east", "west", **FIRM))
    east, west = form(group)
    yield
    name = group.free_name(east, "f")

    def let_wait() -> None:
        group.kill()
        east.replicas[0].log_path.unlink()
        east.replicas[0].start()

    for advice in (
            lambda: told(health(east), "start the other cells, or repair the links to them",
                         "lockctl group confirm"),
            lambda: told(show(east), "was down, and waits for the other cells"),
            lambda: told(east.replicas[0].log, "or, only if nobody has begun to remove or "
                         "replace this cell").replace('"', "")):
        let_wait()
        ok(obey(command(advice(), "lockctl "), east))
        group.ctl("put", name, "x")
    let_wait()
    told(health(east), "start the other cells, or repair the links to them")
    group.restart_killed()
    group.ctl("put", name, "y")
    wait_healthy(group)


@drill("a cell that has moved, and whose endpoints a stranger has taken, is added again")
def _(stack: ExitStack) -> Iterator[None]:
    group = stack.enter_context(Group("east", "west", **FIRM))
    stranger = stack.enter_context(Cell(1, "west"))
    east, west = form(group)
    yield
    name, moved = group.free_name(west, "f"), west.replicas[0]
    group.ctl("put", name, "x")
    group.kill("west")
    stranger.replicas[0].client, moved.client = moved.client, f"{west.host}:{west.port + 21}"
    stranger.replicas[0].write_config()
    stranger.start()
    moved.write_config()
    moved.start()
    advice = (told(health(east), "start the right cell, or if"),
              told(health(east, "--group"), "but the map has the id"),
              told(show(east), "if it has new replicas or was restored"))
    (text,) = {command(said, "lockctl group add", ENDPOINTS=west.endpoints) for said in advice}
    ok(obey(text, east))
    assert group.ctl("get", name) == "x"
    wait_healthy(group)


@drill("an unfinished change of the map, and unequal access lists, end with the printed command")
def _(stack: ExitStack) -> Iterator[None]:
    group = stack.enter_context(Group("east", "west", **UNLINKED))
    group.form()
    yield
    east = group.root
    seal(east)
    finish(group, told(health(east), "so top-level names can't be created; if that lasts",
                       "lockctl group move"),
           told(show(east), "if that doesn't end, repeat the command, or run"))
    group.ctl("mkdir", "new")

    with administrator(east) as client:
        client.call("node.put", name="/ls/local/acl/new", content="bob")
    finish(group, told(health(east, "--group"), "its access lists differ from the lists"),
           told(show(east), "has different ACLs from the root cell"))


@drill("an unfinished move, and a misplaced name, end with the printed command")
def _(stack: ExitStack) -> Iterator[None]:
    group = stack.enter_context(Group("east", "west", **UNLINKED))
    group.form()
    yield
    east, west = group.cells.values()
    name = group.free_name(west, "d")
    group.ctl("mkdir", name)
    group.ctl("group", "move", name, "east")
    finish(group, told(show(east), "not in the cell that the map assigns"))
    assert group.owner(name) is west

    with administrator(east) as client:
        peer = look(client).cell

    with frozen(west, peer, name, withdraws=False):
        advice = (told(health(west), "if that lasts, and both cells are up, finish the move"),
                  told(show(east), "if that doesn't end: lockctl group move"))
    finish(group, *advice)
    group.ctl("put", f"{name}/file", "x")


@drill("a replica that the map lacks is added to it with the printed command")
def _(stack: ExitStack) -> Iterator[None]:
    group = stack.enter_context(Group("east", "west", **UNLINKED))
    group.form()
    east, west = group.cells.values()
    second = west.new_replica(2)
    second.write_config()
    yield
    ok(west.root("member", "add", 2, second.peer))
    west.join(second)
    ok(obey(command(told(show(east), "has replicas that the map lacks"), "lockctl"), east))
    assert second.client in group.ctl("get", ".group")
    assert group.json("group", "show")["advice"] == []


@drill("a removed cell is stopped without loss, once its clients and its znodes have left")
def _(stack: ExitStack) -> Iterator[None]:
    group = stack.enter_context(Group("east", "west", "north", zookeeper=True, **FIRM))
    group.form()
    yield
    east, west, north = group.cells.values()
    name = group.free_name(north, "f")
    group.ctl("put", name, "x")
    with znodes.connect(west.replicas[0]) as client:
        client.ok(zk.create("/app", b"data"))
    group.ctl("group", "remove", "north")
    told(health(north), "a client with --only-given needs the cell that now has its names")
    group.kill("north")
    assert group.ctl("get", name) == "x"
    assert ok(group.owner(name).lockctl("--only-given", "get", name)) == "x"

    group.ctl("group", "remove", "west")
    said = told(health(west), "keep it running while ZooKeeper's clients use it")
    ok(obey(command(said, "lockctl backup", FILE="saved"), west))
    ok(west.lockctl("backup", "--verify", west.folder / "saved"))
    ok(obey(command(said, "lockctl --endpoints", OTHER_CELL=east.endpoints,
                    HOST_PORT=west.replicas[0].zookeeper), west))
    group.kill("west")
    assert ok(east.admin("znode", "get", "/app")) == "data"
    assert group.ctl("get", name) == "x"
    wait_healthy(group)


@case("a reservation ends when its coordinator runs again, or when that cell's disk is repaired")
def _() -> None:
    with Group("east", "west", **FIRM) as group:
        east, west = group.cells.values()
        disk = east.folder / "disk"
        under = ("env", f"LD_PRELOAD={FAULTY_DISK}", f"LOCKD_TEST_DISK={disk}")
        group.start(under)
        group.form()
        twophase.open_accounts(group)

        def stall() -> bool:
            """On a busy machine, the coordinator may give up before its disk stalls."""
            disk.write_text("")
            txn = twophase.puts("1", *group.cells)
            with twophase.send_while_stopped(group, "west", "east", txn):
                disk.write_text("slow 12000")
            west.replicas[0].resume()
            return bool(twophase.count(east, "reservations"))

        wait_for("a transaction that waits for the disk", stall, 20)
        told(health(east), "has not logged its decision yet: check its disks and its log")
        disk.write_text("")
        wait_for("the decision", lambda: not twophase.count(east, "reservations"), 30)
        twophase.wait_until_idle(group)

        twophase.halt_before_decision(group, twophase.puts("2", *group.cells))
        group.kill("east")
        said = told(health(west), "start that cell, or let the two masters reach each other")
        assert "waits for the cell east" in said, said
        said = told(show(west), "; see: lockctl --endpoints ")
        assert "west/balance" in ok(obey(command(said, "lockctl"), west))
        group.restart_killed()
        twophase.wait_until_idle(group)
        assert len(set(twophase.balances(group))) == 1
        assert "reserved" not in ok(west.lockctl("health"))


main()

# SPDX-License-Identifier: Apache-2.0
"""What `lockctl health` and `lockctl group show` advise about lost and restored cells.

A readmission waits for a minute, so the stories run side by side."""

from __future__ import annotations

import pathlib
import shutil
import struct
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from typing import Any

from groups.drills import Recovery, drill
from harness import zookeeper as zk
from harness import znodes
from harness.advice import Done, command, obey, told
from harness.cell import FIRM, Cell
from harness.group import Group, wait_for_first_yes, wait_for_level
from harness.orders import seal
from harness.outcome import ok
from harness.programs import BUILD
from harness.tap import Threads, main, wait_for
from harness.user import give_away

HOUR_NS = 3600 * 10**9


def health(cell: Cell, *options: str, endpoints: str | None = None) -> Callable[[], Done]:
    return lambda: cell.admin("health", *options, endpoints=endpoints)


def show(cell: Cell) -> Callable[[], Done]:
    return lambda: cell.admin("--timeout", "2s", "group", "show")


def filled(stack: ExitStack, **settings: Any) -> tuple[Group, Cell, Cell]:
    """West has the file "kept", and a backup."""
    group = stack.enter_context(Group("east", "west", **FIRM, **settings))
    east, west = group.cells.values()
    group.form()
    group.ctl("group", "pin", "kept", "west")
    group.ctl("put", "kept", "x")
    if "other_cells" not in settings:
        for cell in (east, west):
            wait_for_first_yes(cell)
    ok(west.admin("backup", west.folder / "backup"))
    return group, east, west


def restore(cell: Cell, file: pathlib.Path, *options: str, under: tuple[str, ...] = ()) -> None:
    copy = pathlib.Path(shutil.copy(file, cell.folder / "restored"))
    give_away(BUILD, copy)
    ok(cell.replicas[0].lockd("restore", copy, *options))
    cell.replicas[0].start(under=under)
    wait_for_level(cell)


def destroy(cell: Cell) -> None:
    cell.replicas[0].kill()
    cell.replicas[0].wipe()


def check_whole(group: Group) -> None:
    assert group.ctl("get", "kept") == "x"
    wait_for("a healthy group", lambda: health(group.root, "--group")().returncode == 0, 30)
    assert group.json("group", "show")["advice"] == []
    group.kill()  # The longer stories need the processors.


def give_up(group: Group) -> Threads:
    """Runs while the other stories are prepared, because a second minute follows."""

    def remove() -> None:
        said = told(show(group.root), "only if it is gone for good, give up its names")
        ok(obey(command(said, "lockctl group remove"), group.root))
        assert group.json("group", "show")["advice"] == []

    group.kill("west")
    threads = Threads()
    threads.start(remove)
    return threads


def readmit(group: Group, backup: pathlib.Path) -> None:
    west = group["west"]
    destroy(west)
    restore(west, backup)
    ok(obey(command(told(health(west), "lockctl group add ENDPOINTS"), "lockctl group add",
                    ENDPOINTS=west.endpoints), group.root))
    assert group.ctl("get", "kept") == "x"


@drill("a cell that was given up gets its data back into the group")
def _(stack: ExitStack) -> Iterator[None]:
    group, _, west = filled(stack)
    removal = give_up(group)
    yield
    removal.join()
    west.replicas[0].start()
    said = told(west.replicas[0].log, "so it serves no name any more; see `lockctl health`")
    told(lambda: obey(command(said, "lockctl health"), west),
         "if you first take a backup, and then restore that and add it")
    ok(obey("lockctl backup last", west))
    readmit(group, west.folder / "last")
    check_whole(group)


@drill("a cell with znodes that was given up unawares is found, and gets its data back")
def _(stack: ExitStack) -> Iterator[None]:
    group, east, west = filled(stack, zookeeper=True, other_cells={"tls": False})
    with znodes.connect(west.replicas[0]) as client:
        client.ok(zk.create("/app", b"data"))
    told(health(west), "if you declare it lost, it must never start again")
    removal = give_up(group)
    yield
    removal.join()
    west.replicas[0].start()
    said = told(health(east, "--group", endpoints=f"{east.endpoints},{west.endpoints}"),
                "but the cell hasn't noticed", "so keep its stores, or first run")
    ok(obey(command(said, "lockctl backup", FILE="first"), west))
    ok(west.lockctl("backup", "--verify", west.folder / "first"))
    group.kill("west")
    ok(health(east, "--group", endpoints=f"{east.endpoints},{west.endpoints}")())

    west.replicas[0].write_config(other_cells=None)
    west.replicas[0].start()
    said = told(health(west), "stop it only after `lockctl backup FILE`")
    ok(obey(command(said, "lockctl backup", FILE="last"), west))
    readmit(group, west.folder / "last")
    assert ok(west.admin("znode", "get", "/app")) == "data"


@drill("a restored cell whose backup predates its joining is added through a surviving cell")
def _(stack: ExitStack) -> Iterator[None]:
    group = stack.enter_context(Group("east", "west", **FIRM))
    east, west = group.cells.values()
    group.start()
    ok(west.lockctl("put", "kept", "x"))
    ok(west.replicas[0].lockctl("backup", west.folder / "backup"))
    group.form()
    group.ctl("group", "pin", "kept", "west")
    destroy(west)
    restore(west, west.folder / "backup", "--group", "prod")
    yield
    said = told(health(west), "run this with a surviving cell, if any, as --endpoints",
                "lockctl group add ENDPOINTS")
    told(show(west), " this with a surviving cell as --endpoints")
    ok(obey(command(said, "lockctl group add", ENDPOINTS=west.endpoints), west, east.endpoints))
    check_whole(group)


@drill("after a readmission has begun to change the map, nothing advises to start the old cell")
def _(stack: ExitStack) -> Iterator[None]:
    group, east, west = filled(stack)
    successor = stack.enter_context(Cell(1, "west", **FIRM))
    old_id = west.master().status()["cell_id"]
    group.kill("west")
    restore(successor, west.folder / "backup")
    yield
    seal(east, (old_id, successor.master().status()["cell_id"]),
         (west.endpoints, successor.endpoints))
    said = told(show(east), "so never start the old one")
    assert "start it" not in said and "group move" not in said, said
    ok(obey(command(said, "lockctl group add"), east))
    check_whole(group)


@drill("a cell whose machine was reset to a snapshot, and so has an older map, is readmitted")
def _(stack: ExitStack) -> Iterator[None]:
    group, east, west = filled(stack)
    replica, copy = west.replicas[0], west.folder / "copy"
    group.kill("west")
    shutil.copytree(replica.folder, copy, ignore=shutil.ignore_patterns("*.sock"))
    group.restart_killed()
    group.ctl("group", "pin", "later", "east")
    destroy(west)
    copy.rename(replica.folder)
    give_away(BUILD, replica.folder)
    ok(replica.lockd("adopt"))
    group.restart_killed()
    yield
    said = told(health(east, "--group"), "runs on an old copy of its disks")
    assert obey(command(said, "lockctl group move"), east).returncode != 0
    group.kill("west")
    ok(obey(command(said, "lockd recover", FILE=replica.config_path), west))
    replica.start()
    wait_for_level(west)
    ok(obey(command(said, "lockctl group add", ENDPOINTS=west.endpoints), east))
    check_whole(group)


@drill("the cells of a group backup form a group again with the printed command")
def _(stack: ExitStack) -> Iterator[None]:
    group, east, west = filled(stack)
    ok(east.admin("--timeout", "40s", "backup", "--group", east.folder / "all"))
    for cell in (east, west):
        destroy(cell)
    for cell in (east, west):
        restore(cell, east.folder / "all" / f"{cell.name}.backup")
    yield
    advice = (told(show(east), "the map is from a group backup, and has no addresses"),
              told(health(east, "--group"), "restore all cells of that backup, and name them in "
                   "one command: lockctl group add ENDPOINTS..."))
    (text,) = {command(said.replace("...", ""), "lockctl group add",
                       ENDPOINTS=f"{east.endpoints} {west.endpoints}") for said in advice}
    ok(obey(text, east))
    check_whole(group)


@drill("an interrupted readmission ends as `group show` advises, and --above raises the tokens")
def _(stack: ExitStack) -> Iterator[None]:
    group, east, west = filled(stack)
    clock = west.folder / "clock"

    def set_clock(forward_ns: int) -> None:
        with clock.open("r+b") as file:
            file.write(struct.pack("qq", 0, forward_ns))

    clock.write_bytes(bytes(16))
    destroy(west)
    restore(west, west.folder / "backup", under=(
        "env", f"LD_PRELOAD={BUILD}/tests/process/paused_clock.so", f"LOCKD_TEST_CLOCK={clock}"))
    yield
    set_clock(-24 * HOUR_NS)
    option = command(told(health(west), "fencing tokens are ahead of the clock"), "--above")
    revision = west.master().status()["revision"]
    set_clock(0)
    wait_for("the warning to end", lambda: b"ahead of the clock" not in health(west)().stdout)

    Recovery(stack, east, "add", west.endpoints).process.kill()
    said = told(show(west), "was restored, and serves nothing until you run")
    ok(obey(f"{command(said, 'lockctl group add')} {option}", west))
    token = int(group.ctl("lock", "kept", "--", "sh", "-c", "echo $LOCKD_TOKEN"))
    assert token > int(option.split()[1]) >= revision + 2**41, (token, option, revision)
    check_whole(group)


main()

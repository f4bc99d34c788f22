# SPDX-License-Identifier: Apache-2.0
"""The advice of `lockd restore` and `recover` brings a cell back into its group."""

from __future__ import annotations

import contextlib
import pathlib
from collections.abc import Generator

from harness.advice import Done, command, obey, told
from harness.cell import Cell
from harness.group import Group, wait_for_level
from harness.outcome import fails, ok
from harness.tap import Threads, case, main, wait_for

OTHER, DENIED = 1, 77

# A story yields the command that readmits its cells, and the cell in whose shell that runs.
Story = Generator[tuple[str, Cell], None, None]


def restore(cell: Cell, backup: pathlib.Path | str, *options: str) -> Done:
    replica = cell.replicas[0]
    if replica.process is not None:
        replica.kill()
        replica.wipe()
    return replica.lockd("restore", cell.folder / backup, *options)


def start(cell: Cell) -> None:
    cell.replicas[0].start()
    wait_for_level(cell)


def readmission(group: Group, said: str) -> tuple[str, Cell]:
    return command(said, "lockctl --endpoints", SURVIVING_CELL=group.endpoints,
                   THIS_CELL=group["west"].endpoints), group["west"]


def restored_member(group: Group) -> Story:
    group.form()
    west, name = group["west"], group.free_name(group["west"], "file")
    group.ctl("put", name, "precious")
    ok(obey("lockctl credential create --file web web", group.root))
    web = f"lockctl --credential {group.root.folder}/web whoami"
    wait_for("the credential's copy", lambda: obey(web, west).returncode == 0)
    ok(obey("lockctl backup backup", west))
    ok(obey("lockctl credential revoke web", group.root))
    told(fails(OTHER, restore(west, "backup", "--group", "prdo")), "correct the name, or omit")
    output = ok(restore(west, "backup", "--group", "prod"))
    start(west)
    told(output, "This holds only until `lockctl group add` readmits the cell")
    ok(obey(web, west))
    backup = "lockctl --timeout 1s backup --group failed"
    for cell, said in (
            (west, told(lambda: obey(backup, west), "and isn't a member yet")),
            (group.root, told(lambda: obey(backup, group.root), "was replaced by a cell that"))):
        shown = obey(command(said, "lockctl group show"), cell)
        assert b"group add" in shown.stdout + shown.stderr, shown
    yield readmission(group, told(output, "Group: the cell serves no name until the group"))
    assert group.ctl("get", name) == "precious"
    wait_for("the revocation", lambda: obey(web, west).returncode == DENIED)
    ok(obey("lockctl --timeout 40s backup --group whole", group.root))


def backup_from_before_joining(group: Group) -> Story:
    group.start()
    west = group["west"]
    ok(obey("lockctl backup backup", west))
    group.form()
    said = told(ok(restore(west, "backup")), "Single: the data is from no group")
    output = ok(obey(command(said, "lockd recover", NAME="prod"), west))
    start(west)
    assert group.answer(west, "any") not in ("ok", "no_node")
    yield readmission(group, output)
    group.ctl("put", group.free_name(west, "file"), "x")


def backup_with_node_of_the_map(group: Group) -> Story:
    group.start()
    west = group["west"]
    ok(obey("lockctl put .group mine; lockctl backup backup; lockctl rm .group", west))
    group.form()
    said = told(fails(OTHER, restore(west, "backup", "--group", "prod")),
                "which a group needs for its map; omit")
    ok(restore(west, "backup"))
    start(west)
    ok(obey("lockctl rm .group", west))
    yield readmission(group, said)
    group.ctl("put", group.free_name(west, "file"), "x")


def whole_group(group: Group) -> Story:
    group.form()
    east, west = group.cells.values()
    name = group.free_name(west, "file")
    group.ctl("put", name, "precious")
    ok(obey("lockctl --timeout 40s backup --group all", east))
    for cell in (east, west):
        said = told(ok(restore(cell, east.folder / f"all/{cell.name}.backup")),
                    "restore and start the other cells of that backup")
    for cell in (east, west):
        start(cell)
    yield command(said.replace("...", ""), "lockctl --endpoints", THIS_CELL=west.endpoints,
                  OTHER_CELL=east.endpoints), west
    assert group.ctl("get", name) == "precious"


@case("restored cells return to their group as advised", seconds=150)
def _() -> None:
    with contextlib.ExitStack() as stack:
        stories = [story(stack.enter_context(Group("east", "west"))) for story in (
            restored_member, backup_from_before_joining, backup_with_node_of_the_map, whole_group)]
        threads = Threads()  # Each readmission waits a minute.
        for story in stories:
            threads.start(lambda text, cell: ok(obey(text, cell)), *next(story))
        threads.join()
        for story in stories:
            next(story, None)


main()

# SPDX-License-Identifier: Apache-2.0
"""Follows the advice of `lockctl group` about lost, restored and waiting cells.  A restored cell
waits a minute, so the cases run side by side."""

from __future__ import annotations

import functools
import pathlib
import shutil
import time
from collections.abc import Iterator
from contextlib import ExitStack

from groups.drills import Recovery, drill
from harness.advice import Done, command, obey, told
from harness.cell import Cell
from harness.group import Group, wait_for_first_yes, wait_for_level
from harness.outcome import fails, ok
from harness.programs import BUILD
from harness.protection import certificate
from harness.tap import main, wait_for
from harness.user import give_away
from recoveries import Machine, interrupt, kill_after_first_seal, recover

CONFLICT, UNKNOWN, DENIED = 65, 73, 77
Steps = Iterator[None]

# ---------------------------------------------------------------- preparation


def cells_of(stack: ExitStack, *names: str) -> tuple[Group, list[Cell]]:
    certificate("late")
    group = stack.enter_context(Group(*names))
    group.start()
    return group, list(group.cells.values())


def form(group: Group, *names: str) -> None:
    """Gives each member a directory of its own name, and the principal `late` a right."""
    ok(group.root.admin("put", "acl/users", "tester\nlate\nlist admins"))
    group.form(*names)
    for name in names or group.cells:
        group.ctl("group", "pin", name, name)
        group.ctl("put", "--parents", f"{name}/file", "saved")
        wait_for_first_yes(group[name])


def revoke_late(group: Group) -> Done:
    return group.root.admin("--timeout", "10s", "put", "acl/users", "tester\nlist admins")


def back_up(cell: Cell) -> pathlib.Path:
    ok(cell.root("backup", cell.folder / "backup"))
    return cell.folder / "backup"


def restore(cell: Cell, backup: pathlib.Path, *options: str) -> None:
    """Replaces whatever the cell has."""
    replica = cell.replicas[0]
    if replica.process is not None:
        replica.kill()
    shutil.rmtree(replica.folder, ignore_errors=True)
    give_away(BUILD, backup)
    ok(replica.lockd("restore", backup, *options))
    replica.start()
    wait_for_level(cell)


def wait_for_locks(cell: Cell) -> None:
    """A readmission would wait for a restored cell too, but it polls all cells meanwhile."""
    wait_for(f"{cell.name} to open its locks",
             lambda: not cell.master().status().get("closed_ms"), 60, every=2)


def start_waiting(cell: Cell) -> None:
    cell.replicas[0].start()
    wait_for(f"{cell.name} to wait", lambda: "group.waiting" in cell.replicas[0].log(), 20)


def run(entry: Cell, *words: str) -> Done:
    return entry.admin("group", *words, timeout=300)


def refusal(entry: Cell, *words: str) -> str:
    return fails(CONFLICT, run(entry, *words))


def option(said: str, name: str) -> list[str]:
    return command(said, name).split()

# --------------------------------------------------------------------- checks


def weights(cell: Cell) -> dict[str, int]:
    lines = [line.split() for line in ok(cell.lockctl("get", ".group")).splitlines()]
    return {words[1]: int(words[3]) for words in lines if words[0] == "cell"}


def check_serves(entry: Cell, *names: str) -> None:
    """The group has just these cells, is healthy, and grants locks on their saved files."""
    assert sorted(weights(entry)) == sorted(names), weights(entry)
    for name in names:
        assert ok(entry.lockctl("get", f"{name}/file")) == "saved"
        ok(entry.lockctl("lock", f"{name}/file", "--", "true"))
    wait_for("a healthy group", lambda: entry.admin("health", "--group").returncode == 0, 20, 0.5)


def check_revoked(*cells: Cell) -> None:
    for cell in cells:
        fails(DENIED, cell.lockctl("get", f"{cell.name}/file", principal="late"))

# -------------------------------------------------------------- restored cells


@drill("a restored cell is readmitted once its original has stopped, and before a new cell joins")
def _(stack: ExitStack) -> Steps:
    group, (east, west, north) = cells_of(stack, "east", "west", "north")
    successor = stack.enter_context(Cell(1, "west"))
    yield
    form(group, "east", "west")
    restore(successor, back_up(west))
    said = told(refusal(successor, "confirm"), "it was restored; readmit it")
    readmit = command(said, "lockctl group add", ENDPOINTS=successor.endpoints)
    told(fails(CONFLICT, obey(readmit, successor)), "first stop its replicas for good")
    group.kill("west")
    said = told(refusal(east, "add", successor.endpoints, north.endpoints),
                "so it needs a command of its own")
    wait_for_locks(successor)
    recover(successor, *readmit.split()[2:])
    ok(obey(command(said, "lockctl group add"), east))
    group.ctl("put", "--parents", "north/file", "saved")
    check_serves(successor, "east", "west", "north")


@drill("the right backup is readmitted through a survivor that it doesn't list")
def _(stack: ExitStack) -> Steps:
    group, (east, west, north) = cells_of(stack, "east", "west", "north")
    namesake, (stranger,) = cells_of(stack, "west")
    yield
    form(group, "east", "west")
    backup = back_up(west)
    group.ctl("group", "add", north.endpoints)
    epoch = group.json("group", "remove", "east")["epoch"]
    group.kill("east", "west")
    namesake.form()
    for number in range(epoch):  # The stranger's map becomes the newer one.
        namesake.ctl("group", "pin", f"name{number}", "west")
    restore(west, back_up(stranger))
    namesake.kill()
    add = ("add", west.endpoints)
    told(refusal(north, *add), "restore the right one")

    restore(west, backup)
    told(refusal(west, *add), "give a cell that serves the group as --endpoints")
    told(interrupt(west, *add, "--no-survivor", "--give-up", "east"),
         "interrupt this if any cell serves the group")
    wait_for_locks(west)
    recover(north, *add)
    ok(north.lockctl("put", "--parents", "north/file", "saved"))
    check_serves(north, "west", "north")


@drill("a waiting survivor that has missed a revocation takes the restored root's access lists")
def _(stack: ExitStack) -> Steps:
    group, (east, west) = cells_of(stack, "east", "west")
    yield
    form(group)
    group.kill("west")
    fails(UNKNOWN, revoke_late(group))
    restore(east, back_up(east))
    start_waiting(west)
    add = ("add", east.endpoints)
    told(refusal(east, *add), "give a cell that has survived as --endpoints")
    said = told(interrupt(west, *add), "was down or cut off when the backup was made")
    wait_for_locks(east)
    recover(west, *add, *option(said, "--acls-from"))
    check_serves(east, "east", "west")
    check_revoked(east, west)


@drill("without a survivor, the later backup's access lists are kept")
def _(stack: ExitStack) -> Steps:
    group, (east, west) = cells_of(stack, "east", "west")
    yield
    form(group)
    earlier = back_up(east)
    ok(revoke_late(group))
    group.ctl("group", "pin", "db", "west")
    later = back_up(west)
    group.kill()
    restore(east, earlier)
    restore(west, later)
    said = told(refusal(east, "add", east.endpoints), "only if none serves, name all restored")
    add = ("add", east.endpoints, west.endpoints, *option(said, "--no-survivor"))
    said = told(interrupt(east, *add), "is later; to keep those instead")
    wait_for_locks(west)
    recover(east, *add, *option(said, "--acls-from"))
    check_serves(east, "east", "west")
    check_revoked(east, west)


@drill("backups from before the group are added through the root cell, and so is a later one")
def _(stack: ExitStack) -> Steps:
    group, (east, north, west) = cells_of(stack, "east", "north", "west")
    yield
    for cell in (east, north):
        ok(cell.lockctl("put", "--parents", f"{cell.name}/file", "saved"))
    backups = [back_up(east), back_up(north)]
    ok(north.lockctl("rm", "-r", "north"))
    form(group)
    backups.append(back_up(west))
    group.kill()
    for cell, backup in zip((east, north, west), backups):
        restore(cell, backup, "--group", "prod")
    told(refusal(north, "add", east.endpoints, north.endpoints, "--no-survivor"),
         "first add the root cell alone")
    wait_for_locks(west)
    recover(east, "add", east.endpoints, "--no-survivor")
    ok(run(east, "add", north.endpoints))

    said = told(refusal(west, "add", west.endpoints, "--no-survivor", "--give-up", "east",
                        "--give-up", "north"), "add the other restored cells through it")
    ok(obey(command(said, "lockctl --endpoints", ENDPOINTS=west.endpoints), west))
    check_serves(west, "east", "north", "west")


def restore_two_copies(group: Group) -> None:
    """West and north are restored at one epoch, and north has the newer copy of `web`."""
    form(group)
    backups = {}
    group.ctl("put", "web", "")
    for name in ("west", "north"):
        group.ctl("group", "move", "web", name)
        group.ctl("put", "web", f"from {name}")
        backups[name] = back_up(group[name])
    group.kill(*backups)
    for name, backup in backups.items():
        restore(group[name], backup)


@drill("of two restored copies, group add keeps the copy in the first cell named")
def _(stack: ExitStack) -> Steps:
    group, (east, west, north) = cells_of(stack, "east", "west", "north")
    yield
    restore_two_copies(group)
    said = told(refusal(east, "add", west.endpoints, north.endpoints),
                "name the cell with the newest backup first")
    wait_for_locks(north)
    recover(east, "add", north.endpoints, west.endpoints, *option(said, "--discard"))
    check_serves(east, "east", "west", "north")
    assert group.ctl("get", "web") == "from north"


@drill("of two restored copies, group remove keeps the copy in the cell at --endpoints")
def _(stack: ExitStack) -> Steps:
    group, (_east, west, north) = cells_of(stack, "east", "west", "north")
    yield
    restore_two_copies(group)
    group.kill("east")
    remove = ("remove", "--lost", "east", "--no-survivor")
    said = told(refusal(west, *remove), "Give the cell with the newest backup as --endpoints")
    wait_for_locks(north)
    recover(north, *remove, *option(said, "--discard"))
    check_serves(west, "west", "north")
    assert ok(west.lockctl("get", "web")) == "from north"

# ------------------------------------------------------------------ lost cells


@drill("a cell that was given up never serves again, but its backup brings its data back")
def _(stack: ExitStack) -> Steps:
    group, (east, west) = cells_of(stack, "east", "west")
    successor = stack.enter_context(Cell(1, "west"))
    yield
    form(group)
    group.ctl("group", "pin", "port", "west")
    group.ctl("put", "port", "saved")
    restore(successor, back_up(west))
    group.kill("west")
    recover(east, "remove", "--lost", "west")
    group.ctl("put", "--parents", "west/file", "again")
    group.ctl("put", "port", "again")

    group.kill("east")
    start_waiting(west)
    told(interrupt(west, "remove", "--lost", "east"), "up, interrupt this command, or two cells")
    east.replicas[0].start()
    wait_for("west to retire", lambda: "group.given_up" in west.replicas[0].log(), 20)
    assert ok(west.lockctl("get", "west/file")) == "again"
    said = told(refusal(west, "confirm"), "the group has given it up as lost; see")
    assert b"has given this cell up" in obey(command(said, "lockctl health"), west).stdout

    told(refusal(east, "add", west.endpoints), "or one restored from its backup")
    errors = fails(CONFLICT, run(east, "add", successor.endpoints), "port: both", "west: both")
    told(errors, "save the group's copies with lockctl export (files with lockctl get)")
    ok(obey("lockctl export west copy; lockctl rm -r west", east))
    ok(obey("lockctl get port >copy/port; lockctl rm -r port", east))
    wait_for_locks(successor)
    ok(run(east, "add", successor.endpoints))
    check_serves(east, "east", "west")
    assert [file.read_text() for file in (east.folder / "copy").iterdir()] == ["again"] * 2
    assert group.ctl("get", "port") == "saved"

    said = told(refusal(east, "add", west.endpoints), "at the old cell says what to do with it")
    assert b"stop it" in obey(command(said, "lockctl health"), west).stdout
    group.kill("west")
    check_serves(east, "east", "west")


@drill("the survivor that has kept running supplies the access lists of a lost root cell")
def _(stack: ExitStack) -> Steps:
    group, (_east, west, north) = cells_of(stack, "east", "west", "north")
    yield
    form(group)
    group.kill("west")
    fails(UNKNOWN, revoke_late(group))
    wait_for("north to have the revocation",
             lambda: north.lockctl("get", "north/file", principal="late").returncode == DENIED, 20)
    group.kill("east")
    west.replicas[0].start()
    remove = ("remove", "--lost", "east")
    told(refusal(west, *remove), "add --acls-from with the cell that has kept running")
    told(refusal(west, *remove, "--acls-from", "east"), "needs a surviving or restored member")
    recover(west, *remove, "--acls-from", "north")
    check_serves(west, "west", "north")
    check_revoked(west, north)
    group.kill()


@drill("older cells give up a lost cell only if it stays stopped")
def _(stack: ExitStack) -> Steps:
    group = stack.enter_context(Group("east", "west"))
    east, west = group.cells.values()
    older = BUILD / "tests" / "process" / "lockd-before-acl-copies"
    for cell in (east, west):
        cell.init(older)
        cell.replicas[0].start(binary=older)
        wait_for_level(cell)
    east.restrict()
    yield
    group.form()
    group.kill("west")
    remove = ("remove", "--lost", "west")
    recovery = Recovery(stack, east, *remove)
    told(recovery.errors, "keep the lost cells stopped")
    west.replicas[0].start(binary=older)
    told(recovery.end(CONFLICT), "stop its replicas for good, and repeat the command")
    group.kill("west")
    recover(east, *remove)
    assert weights(east) == {"east": 1}
    group.kill()


@drill("a recovery that is repeated with the right clock keeps the tokens under the clock")
def _(stack: ExitStack) -> Steps:
    def line(seconds_from_now: int) -> int:
        return ((int(time.time()) + seconds_from_now) << 21) + (1 << 46)

    group, (east, _west) = cells_of(stack, "east", "west")
    yield
    form(group)
    ok(run(east, "add", east.endpoints, "--above", str(line(-60))))  # As after a recovery.
    group.kill("west")
    remove = ("remove", "--lost", "west")
    told(interrupt(Machine(east, behind_s=3600), *remove), "interrupt it, set the clock, and")
    assert "warning" not in recover(east, *remove)
    check_serves(east, "east")
    assert int(group.ctl("lock", "east/file", "--", "printenv", "LOCKD_TOKEN")) < line(60)
    group.kill()


def after_interrupted_removal(stack: ExitStack, sequel: str) -> Steps:
    """`remove --lost west` is killed after it has sealed east, but not north."""
    group, (east, west, _north) = cells_of(stack, "east", "west", "north")
    yield
    form(group)
    group.kill("west")
    remove = ("remove", "--lost", "west")
    kill_after_first_seal(east, *remove)
    told(east.replicas[0].log, "only an operator can finish giving up the cell", seconds=40)
    if sequel == "repeated":
        recover(east, *remove)
        check_serves(east, "east", "north")
    elif sequel == "returns":
        west.replicas[0].start()
        said = told(lambda: "".join(cell.replicas[0].log() for cell in group.cells.values()),
                    "is back after an interrupted removal", seconds=40)
        wait_for("the masters to finish", lambda: weights(east)["west"] == 0, 20)
        advice = command(told(refusal(east, *remove), "but it has no weight"), "lockctl group")
        assert advice in said, (advice, said)
        ok(obey(advice, east))
        check_serves(east, "east", "west", "north")
        assert weights(east)["west"] == 1
    else:
        group.kill("north")
        west.replicas[0].start()
        wait_for("west to answer", lambda: (west.replicas[0].status() or {}).get("master_id"))
        told(refusal(east, "remove", "--lost", "north"), "and name it as lost too")
        group.kill("west")
        recover(east, "remove", "--lost", "north", "west")
        check_serves(east, "east")
    group.kill()


drill("an interrupted removal of a lost cell is finished by repeating it")(
    functools.partial(after_interrupted_removal, sequel="repeated"))
drill("a cell that returns after an interrupted removal gets its weight back")(
    functools.partial(after_interrupted_removal, sequel="returns"))
drill("a cell that an interrupted removal may have given up is lost in the next recovery too")(
    functools.partial(after_interrupted_removal, sequel="another is lost"))

main()

# SPDX-License-Identifier: Apache-2.0
"""Follows the advice of `lockctl group` about members that were restored, replaced or lost.

A recovery waits a minute for the lost cell's leases, so the stories run side by side.  Each is a
generator: it yields the command that takes that minute, and then checks the result.  The harness
isn't thread-safe, so only these commands run in threads."""

from __future__ import annotations

import concurrent.futures
import contextlib
import pathlib
import socket
from typing import Iterator

from harness.advice import command, obey, told
from harness.cell import Cell
from harness.group import Group, form_with_files, wait_for_level
from harness.outcome import fails, ok
from harness.rpc import parse_address
from harness.tap import case, main

CONFLICT, NO_NODE, UNAVAILABLE = 65, 66, 69
BRIEFLY = " --timeout 4s"  # For a command that is to give up.

Story = Iterator[tuple[str, Cell]]


def restore(cell: Cell, file: pathlib.Path, *options: str) -> None:
    replica = cell.replicas[0]
    if replica.process is not None:
        replica.kill()
    replica.wipe()
    ok(replica.lockd("restore", file, *options))
    replica.start()
    wait_for_level(cell)


def silence(stack: contextlib.ExitStack, cell: Cell) -> None:
    """Watching an address that refuses connections costs lockctl a tenth of a processor."""
    stack.enter_context(socket.create_server(parse_address(cell.endpoints), backlog=4096))


def check_serves(cell: Cell, *names: str) -> None:
    for name in names:
        assert ok(cell.admin("get", name)) == name
    ok(cell.admin("group", "move"))


def readmit_despite_a_typo_and_a_second_loss(stack: contextlib.ExitStack) -> Story:
    group = stack.enter_context(Group("east", "west", "north"))
    east, west, _ = group.cells.values()
    replica = west.replicas[0]
    group.start()
    ok(west.lockctl("put", "/ls/local/west", "west", "/ls/local/moved", "old"))
    ok(replica.lockctl("backup", west.folder / "backup"))
    form_with_files(group)
    group.ctl("group", "pin", "moved", "east")
    group.ctl("put", "moved", "moved")
    group.kill("north")

    restore(west, west.folder / "backup", "--group", "prdo")
    said = told(fails(CONFLICT, east.admin("group", "add", west.endpoints)),
                "to correct its --group")
    replica.kill()
    ok(obey(command(said, "lockd recover", NAME="prod", FILE=replica.config_path), west))
    replica.start()
    wait_for_level(west)

    said = told(fails(CONFLICT, east.admin("group", "move")), "was restored; readmit it first")
    done = obey(command(said, "lockctl group add") + BRIEFLY, east)
    said = told(fails(UNAVAILABLE, done), "if it is lost too, name all lost cells")
    silence(stack, group["north"])
    yield command(said.replace("...", ""), "lockctl group add", RESTORED=west.endpoints,
                  CELL="north"), east
    check_serves(east, "east", "west", "moved")

    done = east.admin("group", "add", west.endpoints, "--acls-from", "west")
    said = told(done, "--acls-from had no effect")
    assert said.count("had no effect") == 1, said
    assert "tester" in ok(obey(command(said, "lockctl credential"), east))


def find_or_give_up_a_cell_whose_address_is_taken(stack: contextlib.ExitStack) -> Story:
    group = stack.enter_context(Group("east", "west", "north"))
    form_with_files(group)
    east, west, _ = group.cells.values()
    replica = west.replicas[0]

    def take_address() -> str:
        replica.kill()
        stranger = stack.enter_context(Cell(1, "stranger"))
        stranger.replicas[0].client = replica.client
        stranger.replicas[0].write_config()
        stranger.start()
        return told(fails(CONFLICT, east.admin("group", "move")), "if it is lost for good")

    said = take_address()
    replica.client = f"{west.host}:{west.port + 2}"
    replica.write_config()
    replica.start()
    ok(obey(command(said, "lockctl group add", ENDPOINTS=west.endpoints), east))
    check_serves(east, "east", "west")

    said = take_address()
    group.kill("north")
    done = obey(command(said, "lockctl group remove") + BRIEFLY, east)
    said = told(fails(UNAVAILABLE, done), "if it is lost too, give up all lost cells")
    silence(stack, group["north"])
    yield command(said.replace("...", ""), "lockctl group remove", CELL="west north"), east
    check_serves(east, "east")
    fails(NO_NODE, east.admin("get", "west"))


def restore_a_group_backup_whole(stack: contextlib.ExitStack) -> Story:
    group = stack.enter_context(Group("east", "west"))
    form_with_files(group)
    east, west = group.cells.values()
    monday, tuesday = east.folder / "monday", east.folder / "tuesday"
    for folder in (monday, tuesday):
        ok(east.admin("backup", "--group", folder))
    group.kill()
    restore(east, tuesday / "east.backup")
    said = told(fails(CONFLICT, east.admin("group", "add", east.endpoints)),
                "of the group backup is missing")
    both = command(said, "lockctl group add", ENDPOINTS=f"{east.endpoints} {west.endpoints}")
    restore(west, monday / "west.backup")
    told(fails(CONFLICT, obey(both, east)), "aren't restored from the same group backup")
    restore(west, tuesday / "west.backup")
    yield both, east
    check_serves(east, "east", "west")


@case("a group serves again after the recovery that each refusal names", seconds=180)
def _() -> None:
    with concurrent.futures.ThreadPoolExecutor(3) as pool, contextlib.ExitStack() as stack:
        stories = (restore_a_group_backup_whole(stack),
                   readmit_despite_a_typo_and_a_second_loss(stack),
                   find_or_give_up_a_cell_whose_address_is_taken(stack))
        recoveries = [pool.submit(obey, *next(story), timeout=90) for story in stories]
        for story, recovery in zip(stories, recoveries):
            ok(recovery.result())
            next(story, None)


main()

# SPDX-License-Identifier: Apache-2.0
"""Follows the advice of `lockctl group` about directories that can't move."""

from __future__ import annotations

import base64
import json
import re
import time

from harness.advice import command, obey, told
from harness.cell import PREVIOUS, SANITIZED, Cell
from harness.group import Group, wait_for_level
from harness.line_proxy import LineProxy
from harness.outcome import fails, ok
from harness.protection import ADMIN
from harness.sessions import Session
from harness.tap import Skip, case, main, wait_for

AGAIN = 75
LEVEL_LARGE = 14
READ = 5  # enum group_step of lease/api/group_order.h.
LARGE = 33  # Files of 256 KiB, just above GROUP_MIGRATION_BYTES_MAX.


def fill(cell: Cell, top: str, files: int) -> None:
    with cell.client() as client:
        for number in range(files):
            client.call("node.put", name=f"/ls/local/{top}/{number}", content="x" * 262144,
                        parents=True)


def wait_for_upgrade(*cells: Cell) -> None:
    wait_for(f"level {LEVEL_LARGE}",
             lambda: all(cell.master().status()["level"] >= LEVEL_LARGE for cell in cells), 20)


def restart(group: Group, name: str, **changes: int) -> None:
    """With the build under test."""
    group.kill(name)
    group[name].replicas[0].write_config(**changes)
    group.restart_killed()
    wait_for_upgrade(group[name])


def pause_in(said: str) -> str:
    return re.findall(r"repeat the command with --max-pause (\w+)", said)[0]


class SlowLink(LineProxy):
    """Delays each piece of a migration's payload."""

    delay_s = 0.0

    def change(self, line: bytes, to_replica: bool) -> bytes:
        if to_replica and b'"group.query"' in line:
            params = json.loads(line)["params"]
            order = params.get("content", "").encode() or base64.b64decode(params["content_base64"])
            time.sleep(self.delay_s if order[1] == READ else 0)
        return line


@case("a large directory moves over a slow link with the pauses that the refusals name", seconds=90)
def _() -> None:
    with Group("east", "west") as group, SlowLink(group.root.replicas[0]) as link:
        group.form()
        east, west = group.cells.values()
        wait_for_upgrade(east, west)
        top, file = group.free_name(east, "top"), east.folder / "admin.credential"
        fill(east, top, LARGE)
        ok(east.admin("credential", "create", "--file", file, ADMIN))
        move = ("--credential", file, "group", "move", top, "west")

        said = fails(AGAIN, east.admin(*move, endpoints=link.address))
        told(said, "repeat the command once the cause is fixed")
        pause = pause_in(told(said, "it is too large to move within --max-pause"))
        link.delay_s = 1.1 * int(pause.removesuffix("s")) / LARGE
        said = fails(AGAIN, east.admin(*move, "--max-pause", pause, endpoints=link.address))
        pause = pause_in(told(said, "its move takes too long"))
        link.delay_s = 0.0  # A busy machine must not use up the longer pause too.
        ok(east.admin(*move, "--max-pause", pause, endpoints=link.address))
        assert group.owner(f"{top}/{LARGE - 1}") is west


@case("what an older cell can't take stays pinned, or moves after the upgrade", seconds=90)
def _() -> None:
    with Group("east", "west") as group:
        east, west = group.cells.values()
        west.start(binary=PREVIOUS.with_name("lockd-before-ephemeral"))
        wait_for_level(west)
        group.form()
        wait_for_upgrade(east)
        large, orders = group.free_name(west, "large"), group.free_name(east, "orders")
        group.ctl("mkdir", large)
        group.ctl("group", "move", large, "east")
        fill(east, large, LARGE)

        said = told(fails(AGAIN, east.admin("group", "move")), "has replicas of an older release",
                    ", or keep it where it is")
        ok(obey(command(said, "lockctl group pin", NAME=large, CELL="east"), east))
        group.ctl("group", "move")
        move_large = ("group", "move", large, "west", "--max-pause", "5m")
        assert "group pin" not in fails(AGAIN, east.admin(*move_large), "upgrade them")

        holder, partner = (Session(cell.addresses, lease_ms=60000) for cell in (east, west))
        holder.acquire(f"/ls/prod/{orders}/lock", ephemeral=True, parents=True)
        holder.call("session.bind", cell=west.master().status()["cell_id"], partner=partner.id)
        told(fails(AGAIN, east.admin("group", "move", orders, "west")),
             "older release; upgrade that")

        restart(group, "west")
        group.ctl("group", "move", orders, "west")
        group.ctl(*move_large)
        assert group.owner(f"{orders}/lock") is group.owner(large) is west


@case("a directory moves once its destination has the memory that the refusal names", seconds=90)
def _() -> None:
    if SANITIZED:
        raise Skip("a sanitizer keeps freed memory")
    with Group("east", "west") as group:
        east, west = group.cells.values()
        limit_mib = 64
        west.replicas[0].write_config(memory_limit_mib=limit_mib)
        group.form()
        wait_for_upgrade(east, west)
        top = group.free_name(east, "top")
        fill(east, top, 2 * LARGE)
        move = ("group", "move", top, "west", "--max-pause", "5m")
        said = told(fails(AGAIN, east.admin(*move)), "MiB free; add some, or delete files")
        needed, free = (int(number) for number in re.findall(r"(\d+) MiB", said))
        restart(group, "west", memory_limit_mib=limit_mib + 2 * (needed - free) + 16)
        group.ctl(*move)
        assert group.owner(top) is west


main()

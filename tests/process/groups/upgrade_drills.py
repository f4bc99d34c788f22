# SPDX-License-Identifier: Apache-2.0
"""upgrade_drills.py -- rolling upgrades of a group of release 0.4.0, whose cells never waited
after a restart.  test_group_drills.py runs them beside its own drills."""

from __future__ import annotations

import functools
import pathlib
import time
from collections.abc import Iterator
from contextlib import ExitStack

from drills import Holders, Recovery, drill
from harness.cell import STEADY
from harness.group import Group, wait_for_first_yes, wait_for_level
from harness.outcome import fails, ok
from harness.programs import BUILD, run
from harness.protection import ADMIN
from harness.tap import Skip, wait_for
from harness.user import give_away

ROOT = pathlib.Path(__file__).resolve().parents[3]
RELEASE = "b2909a1e"
LEVEL_STANDING = 14
CONFLICT, UNAVAILABLE, BUSY = 65, 69, 75
AHEAD = "the group's fencing tokens are ahead of the clock"


def released() -> pathlib.Path:
    done = run(ROOT / "tools/dev/releases/released.sh", RELEASE, timeout=300)
    last_line = done.stdout.decode().strip().rpartition("\n")[2]
    if done.returncode == 77:
        raise Skip(last_line)
    assert done.returncode == 0, done
    return pathlib.Path(last_line)


def form_with_release(group: Group) -> None:
    old = released()

    def old_lockctl(*words: str) -> None:
        ok(run("env", f"LD_LIBRARY_PATH={old / 'libclient'}", old / "tools" / "lockctl",
               "--endpoints", group.endpoints, *words, identity=group.root.identity(ADMIN)))

    for cell in group.cells.values():
        cell.init(old / "lockd" / "lockd")
        for replica in cell.replicas:
            replica.start(binary=old / "lockd" / "lockd")
        wait_for_level(cell)
    group.root.restrict()
    old_lockctl("group", "create", group.name)
    old_lockctl("mkdir", "moving")
    old_lockctl("group", "pin", "moving", "east")
    for name, cell in group.cells.items():
        if cell is not group.root:
            old_lockctl("group", "add", cell.endpoints)
        old_lockctl("mkdir", name)
        old_lockctl("group", "pin", name, name)


def tokens_of(group: Group) -> list[int]:
    """Writes to both cells in one transaction, and acquires a lock in each directory."""
    group.ctl("--timeout", "40s", "put", "/ls/prod/east/file", "x", "/ls/prod/west/file", "x")
    return [int(group.ctl("--timeout", "40s", "lock", f"{name}/free", "--", "printenv",
                          "LOCKD_TOKEN")) for name in ("east", "west", "moving")]


def upgrade(stack: ExitStack, is_ahead: bool) -> Iterator[None]:
    group = stack.enter_context(Group("east", count=3, **STEADY))
    group.count = 1
    east, west = group.root, group.new_cell("west")
    if is_ahead:
        group.new_cell("north")
    form_with_release(group)
    yield
    if is_ahead:
        above = ((int(time.time()) + 86400) << 21) + (1 << 46)  # Tomorrow's line.
        group.kill("north")
        Recovery(stack, east, "remove", "--lost", "north", "--above", str(above)).end()
        assert min(tokens_of(group)) > above

    holders = [stack.enter_context(Holders(cell, f"{cell.name}/lock")) for cell in (east, west)]
    for each in holders:
        each.add(east.endpoints)
        each.wait_for_grants(1)
    history = [tokens_of(group)]
    assert all(cell.master().status()["level"] < LEVEL_STANDING for cell in (east, west))
    for replica in (east.replicas[0], *west.replicas, *east.replicas[1:]):
        assert replica.terminate() == 0
        replica.start()
        replica.cell.wait_caught_up(replica)
        history.append(tokens_of(group))
    for cell, each in zip((east, west), holders):
        wait_for("the level to rise", lambda c=cell: c.master().status()["level"] >= LEVEL_STANDING)
        wait_for_first_yes(cell)
        assert not any("group.waiting" in replica.log() for replica in cell.replicas)
        assert (AHEAD in cell.lockctl("health").stdout.decode()) == is_ahead
        fails(BUSY, group.lockctl("lock", "--try", f"{cell.name}/lock", "--", "true"))
        assert len(each.tokens()) == 1
    for name in ("west", "east"):  # A move must not wait until the clock has caught up.
        group.ctl("group", "pin", "moving", name)
        history.append(tokens_of(group))

    group.kill()
    for replica in east.replicas:
        replica.start()
    wait_for("east to wait", lambda: any("group.waiting" in one.log() for one in east.replicas), 20)
    fails(UNAVAILABLE, group.lockctl("--timeout", "1s", "get", "east/file"))
    west.replicas[0].start()
    history.append(tokens_of(group))
    for tokens in zip(*history):
        assert list(tokens) == sorted(set(tokens)), tokens


drill("a group of 0.4.0 serves during its upgrade, and then waits after a full restart")(
    functools.partial(upgrade, is_ahead=False))
drill("a group of 0.4.0 with tokens ahead of the clock is upgraded too, and health warns")(
    functools.partial(upgrade, is_ahead=True))


@drill("a readmission refuses if replicas of 0.4.0 run beside their restored successor")
def _(stack: ExitStack) -> Iterator[None]:
    group = stack.enter_context(Group("east", **STEADY))
    group.count = 3
    east, west = group.root, group.new_cell("west")
    form_with_release(group)
    yield
    backup, (first, *others) = west.folder / "backup", west.replicas
    ok(west.root("backup", backup))
    group.kill("west")
    first.wipe()
    give_away(BUILD, backup)
    ok(first.lockd("restore", backup))
    first.start()
    command = Recovery(stack, east, "add", first.client)
    for replica in others:
        replica.start(binary=released() / "lockd" / "lockd")
    assert "the cell west ran during the wait" in command.end(CONFLICT)

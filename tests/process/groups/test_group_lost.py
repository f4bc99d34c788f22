# SPDX-License-Identifier: Apache-2.0
"""The procedures of "When a cell is lost" in docs/operating/shard.md.  Each waits for the minute in
which clients of the lost cell may still rely on their locks, so they run side by side."""

from __future__ import annotations

import contextlib
import subprocess

from harness.cell import STEADY, Cell
from harness.forwarding import refusal
from harness.group import Group, form_with_files, wait_for_level
from harness.outcome import fails, ok
from harness.programs import BUILD
from harness.protection import ADMIN, HOST, certificate, replica_files
from harness.tap import Threads, case, main, wait_for
from harness.user import give_away

USAGE, CONFLICT, NO_NODE, UNKNOWN, DENIED = 64, 65, 66, 73, 77


def health(cell: Cell, *options: str) -> subprocess.CompletedProcess[bytes]:
    """lockctl waits only a second for each replica, which a busy machine may exceed."""

    def verdict() -> subprocess.CompletedProcess[bytes] | None:
        done = cell.lockctl("health", *options)
        return None if b" in time" in done.stdout else done

    return wait_for("answers to health", verdict, every=0.5)


def fill(group: Group) -> None:
    """Gives each cell a file of its own name, and a backup."""
    form_with_files(group)
    for cell in group.cells.values():
        ok(cell.master().lockctl("backup", cell.folder / "backup"))


def restore(group: Group, name: str, survivor: str) -> None:
    ok(group[survivor].admin("put", "acl/users", "tester\nlate\nlist admins"))
    group.restore(name, group[name].folder / "backup")
    assert b"no name is served" in health(group[name]).stdout
    if group[name] is group.root:  # Its outdated list must not reach the survivor.
        fails(UNKNOWN, group.root.admin("put", "acl/users", "tester\nlist admins"),
              "only in a cell")


def add_again(group: Group, name: str, survivor: str) -> None:
    """The restored cell gets the access lists that were changed after its backup."""
    cell, other = group[name], group[survivor]
    ok(other.admin("group", "add", cell.endpoints, timeout=90))
    for principal in (None, "late"):
        assert ok(cell.lockctl("get", name, principal=principal)) == name
    fails(DENIED, cell.lockctl("get", name, principal=HOST))
    ok(other.lockctl("lock", name, "--", "true"))
    ok(cell.lockctl("put", "/ls/prod/east", "both", "/ls/prod/west", "both"))


def give_up(group: Group, name: str, survivor: str) -> None:
    other = group[survivor]
    ok(other.lockctl("mkdir", "-p", f"{group.free_name(group[name], 'top')}/only-here"))
    group.kill(name)
    ok(other.admin("group", "remove", "--lost", name, timeout=90))
    fails(NO_NODE, other.lockctl("get", name))
    ok(other.lockctl("put", name, "again"))
    assert ok(other.lockctl("get", survivor)) == survivor
    fails(DENIED, other.lockctl("get", name, principal=HOST))


def come_back(group: Group, name: str, survivor: str) -> None:
    """The cell that was given up redirects from its first answer on, and keeps its data."""
    cell = group[name]
    group.restart_killed()
    assert group.answer(cell, name) == "moved"
    assert ok(cell.lockctl("get", name)) == "again"
    assert b"has given this cell up" in health(cell).stdout
    done = health(cell, "--group")
    assert done.returncode == 1 and f"the former {name} is given up".encode() in done.stdout, done
    assert "group.given_up" in cell.master().log()
    assert b"was removed as lost" in group[survivor].admin("group", "add", cell.endpoints).stderr

    group.kill()
    cell.replicas[0].start()
    assert group.answer(cell, name) == "moved"
    ok(cell.master().lockctl("backup", cell.folder / "last"))
    dump = subprocess.run([BUILD / "tools/lockdump", cell.folder / "last"], capture_output=True,
                          check=True)
    assert b"only-here" in dump.stdout


def restore_elsewhere(group: Group, successor: Cell) -> None:
    """Restores a cell at other endpoints, and keeps the files of the lost one."""
    lost, replica = group[successor.name], successor.replicas[0]
    group.kill(lost.name)
    give_away(BUILD, lost.folder / "backup")
    ok(replica.lockd("restore", lost.folder / "backup"))
    replica.start()
    wait_for_level(successor)


def replace(group: Group, successor: Cell) -> None:
    group.ctl("group", "add", successor.endpoints, timeout=90)
    group.ctl("put", successor.name, "again")


def come_back_replaced(group: Group, successor: Cell) -> None:
    """Clients that have only the old endpoints get to the successor.  Operators' tools stay."""
    name = successor.name
    group.restart_killed()
    assert ok(group[name].lockctl("get", name)) == "again"
    ok(group[name].lockctl("lock", name, "--", "true"))
    assert set(group.cells) <= set(ok(group[name].lockctl("ls", "/ls/prod")).split())
    assert b"has given this cell up" in health(group[name]).stdout
    fails(CONFLICT, group.lockctl("group", "add", group[name].endpoints, "--restored"),
          "has replaced the cell")


def add_after_giving_up(group: Group, successor: Cell, discards: bool) -> None:
    """A client has created a name again of which the restored cell has the only old copy."""
    name, add = successor.name, ("group", "add", successor.endpoints)
    group.ctl("group", "remove", "--lost", name, timeout=90)
    group.ctl("put", name, "again")
    before = group.json("group", "show")
    fails(CONFLICT, group.lockctl(*add), f"{name}: both", "--discard-duplicates")
    assert group.json("group", "show") == before
    if discards:
        assert b"deleting" in group.lockctl(*add, "--discard-duplicates", timeout=90).stderr
    else:
        group.ctl("rm", name)
        group.ctl(*add, timeout=90)
    assert len(group.json("group", "show")["cells"]) == 2
    assert group.ctl("get", name) == ("again" if discards else name)


def restore_from_before_joining(group: Group) -> None:
    """West's backup has a name that is now in east, and nothing that mentions the group."""
    west, replica = group["west"], group["west"].replicas[0]
    backup, later = west.folder / "backup", west.folder / "later"
    group.start()
    ok(west.lockctl("put", "/ls/local/left", "old", "/ls/local/stayed", "old"))
    ok(replica.lockctl("backup", backup))
    group.form()
    for name, cell in (("left", "east"), ("stayed", "west")):
        group.ctl("group", "pin", name, cell)
    group.ctl("put", "left", "new")
    ok(replica.lockctl("backup", later))
    group.kill("west")
    replica.wipe()
    give_away(BUILD, backup)
    give_away(BUILD, later)
    fails(1, replica.lockd("restore", later, "--group", "typo"), "from the group prod")
    fails(USAGE, replica.lockd("restore", backup, "--group", "a b"), "--group needs the name")
    assert "lockd recover --force --group NAME" in ok(replica.lockd("restore", backup))
    replica.wipe()
    assert "Single:" not in ok(replica.lockd("restore", backup, "--group", "typo"))
    ok(replica.lockd("recover", "--force", "--group", "prod"))
    replica.start()
    wait_for_level(west)
    with replica.connect() as connection:
        assert refusal(connection, "node.get", name="/ls/local/left").name == "paused"
    fails(CONFLICT, west.admin("group", "add", west.endpoints), "only restored cells answer")


def add_from_before_joining(group: Group) -> None:
    group.ctl("group", "add", group["west"].endpoints, "--discard-duplicates", timeout=90)
    assert [ok(group["west"].lockctl("get", name)) for name in ("left", "stayed")] == ["new", "old"]


def link_by_credentials(group: Group) -> None:
    for cell in group.cells.values():
        group.ctl("credential", "create", "--file", cell.folder / "credential",
                  f"lockd://{cell.name}/replica/1", principal=ADMIN)
    for cell in group.cells.values():
        files = replica_files(cell.name, 1, cell.host)
        cell.replicas[0].write_config(
            tls={**files, "client_cert": "optional"},
            other_cells={"tls": {"ca": files["ca"]}, "credential": str(cell.folder / "credential")})
    group.kill()
    group.restart_killed()


def come_back_first(group: Group) -> None:
    """The lost cell, west, waits while east has no majority, and then finds the newer map."""
    west, majority = group["west"].replicas[0], group.root.replicas[1:]
    for replica in majority:
        replica.kill()
    if majority:
        wait_for("an outdated state in east",
                 lambda: group.root.replicas[0].status().get("age_ms", 0) > 2000, every=0.2)
    west.start()
    if majority:
        wait_for("west to wait", lambda: "group.waiting" in west.log())
        with west.connect() as connection:
            assert refusal(connection, "node.stat", name="/ls/local/west").name == "unavailable"
        done = group["west"].admin("--timeout", "1s", "backup", "--group", west.folder / "none")
        assert b"not the master" not in done.stderr and done.returncode != 0, done
        group.root.restart_killed()
    assert group.answer(group["west"], "west") == "moved"


@case("a lost cell is restored and added again, or given up; also the root cell", seconds=240)
def _() -> None:
    certificate("late")  # One thread at a time can make certificates.
    with contextlib.ExitStack() as stack:
        threads, given_up = Threads(), []
        brief = stack.enter_context(contextlib.ExitStack())  # What ends with its thread.
        for names in (("east", "west"), ("west", "east")):
            restored, lost = (ends.enter_context(Group("east", "west")) for ends in (brief, stack))
            for group in (restored, lost):
                fill(group)
            restore(restored, *names)  # A daemon would end with the thread that starts it.
            threads.start(add_again, restored, *names)
            threads.start(give_up, lost, *names)
            given_up.append((lost, *names))
        replaced = stack.enter_context(Group("east", "west"))
        fill(replaced)
        replaced.ctl("group", "pin", "west", "east")  # So the backup has an outdated copy.
        successor = stack.enter_context(Cell(1, "west"))
        restore_elsewhere(replaced, successor)
        threads.start(replace, replaced, successor)
        for discards in (False, True):
            recreated = brief.enter_context(Group("east", "west"))
            fill(recreated)
            recovered = brief.enter_context(Cell(1, "west"))
            restore_elsewhere(recreated, recovered)
            threads.start(add_after_giving_up, recreated, recovered, discards)
        joined = brief.enter_context(Group("east", "west"))
        restore_from_before_joining(joined)
        threads.start(add_from_before_joining, joined)

        by_credential = stack.enter_context(Group("east", "west"))
        unnamed = stack.enter_context(Group("east", "west", identities={"lockd://west/*": ""}))
        larger = stack.enter_context(Group("east", count=3, **STEADY))
        larger.count = 1
        larger.new_cell("west")
        for group in (by_credential, unnamed, larger):
            fill(group)
            if group is by_credential:
                link_by_credentials(group)
            threads.start(give_up, group, "west", "east")
        threads.join(120)
        brief.close()
        for group in (by_credential, unnamed, larger):
            come_back_first(group)
        come_back_replaced(replaced, successor)
        for arguments in given_up:
            come_back(*arguments)


@case("each master keeps reading the maps of the other cells, and logs when it can't")
def _() -> None:
    with Group("east", "west", "north") as group:
        group.form()
        group.kill("north")
        for name in ("east", "west"):
            master = group[name].master()
            wait_for(f"{name} to miss north", lambda m=master: "map_check.failed cell=north"
                     in m.log(), 20)
            assert health(group[name]).returncode == 0
        group.restart_killed()
        wait_for("east to read north's map again",
                 lambda: "map_check.works cell=north" in group["east"].master().log(), 20)


main()

# SPDX-License-Identifier: Apache-2.0
"""What concerns several cells of a group: the copies of access lists, and lockctl's commands on
the root and on names in another cell."""

from __future__ import annotations

import concurrent.futures
import subprocess
from typing import Any

from harness.cell import Cell
from harness.group import Group
from harness.outcome import fails, ok
from harness.programs import ENVIRONMENT, LOCKCTL
from harness.protection import ADMIN
from harness.rpc import Connection, RpcError
from harness.tap import case, main, wait_for


def copy_in(cell: Cell, name: str) -> Any:
    """Content and list names of a node in this very cell; None if it is missing."""
    with Connection(cell.replicas[0].local) as root:
        try:
            acl = root.call("node.get_acl", name=f"/ls/local/{name}".rstrip("/"))["acl"]
            return root.call("node.get", name=f"/ls/local/{name}".rstrip("/"))["content"], acl
        except RpcError as error:
            assert error.name in ("no_node", "wrong_kind"), error
            return None if error.name == "no_node" else (None, acl)


def same(group: Group, name: str) -> Any:
    first, *others = (copy_in(cell, name) for cell in group.cells.values() if cell.running())
    assert all(other == first for other in others), (name, first, others)
    return first


def wait_for_first_pass(group: Group) -> None:
    """A master's first comparison of the lists gives clients no time to copy their own changes.
    A client that has just given up its right can then no longer confirm its copy."""
    members = [cell for cell in group.cells.values() if cell is not group.root]
    for cell in members:
        with cell.client(ADMIN) as client:
            client.call("node.put", name="/ls/local/acl/stray", content="")
    wait_for("the masters to delete a stray list",
             lambda: not any(copy_in(cell, "acl/stray") for cell in members), 20)


@case("each write of an access list reaches all cells, or names the one that lacks it")
def _() -> None:
    with Group("east", "west", "north") as group:
        east = group.root

        def admin(*arguments: Any, **options: Any) -> str:
            return ok(east.admin(*arguments, **options))

        group.form("west")
        admin("put", "/ls/prod/acl/early", "bob", endpoints=group["west"].endpoints)
        group.ctl("group", "add", group["north"].endpoints)
        wait_for_first_pass(group)
        admin("put", "/ls/prod/acl/early", "carol", "/ls/prod/acl/inbox", "bob\nadmin")
        admin("acl", "set", "--read", "admins", "--write", "inbox", "acl/inbox")
        assert same(group, "acl/early")[0] == "carol"
        assert same(group, "acl/inbox") == (
            "bob\nadmin", {"read": "admins", "write": "inbox", "change": "admins"})
        admin("acl", "set", "--write", "inbox", "/")
        assert same(group, "")[1]["write"] == "inbox"

        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(lambda n: admin("put", "acl/busy", f"p{n}"), range(12)))
        assert same(group, "acl/busy") is not None
        admin("rm", "acl/busy")
        assert same(group, "acl/busy") is None

        # bob may not read the list, and then removes himself from it.
        for content in ("admin\nbob", "admin"):
            group.ctl("put", "acl/inbox", content, principal="bob")
            assert same(group, "acl/inbox")[0] == content
        there = group.free_name(group["north"], "d")
        fails(77, group.lockctl("mkdir", there, principal="bob"))

        file = east.folder / "admin.credential"
        admin("credential", "create", "--file", file, ADMIN)
        group.ctl("--credential", file, "mkdir", there, principal="bob")

        group.kill("west")
        fails(73, east.admin("--timeout", "3s", "put", "acl/inbox", "admin\ncarol"),
              "the cell west may lack", "lockctl group move")
        assert same(group, "acl/inbox")[0] == "admin\ncarol"
        fails(69, group.lockctl("--timeout", "3s", "ls"), "west")
        group.restart_killed()
        fails(77, group.lockctl("group", "move", principal="bob"))
        group.ctl("group", "move")
        assert same(group, "acl/inbox")[0] == "admin\ncarol"


@case("trees, locks, history and quotas are found in all cells")
def _() -> None:
    with Group("east", "west") as group:
        group.form()
        near, far = (group.free_name(cell, cell.name) for cell in group.cells.values())
        source, exported = group.root.folder / "source", group.root.folder / "exported"
        for name in (near, far):
            (source / name).mkdir(parents=True)
            (source / name / "f").write_text(name)
        group.ctl("import", "--atomic", source, "/")
        assert group.ctl("get", f"{far}/f") == far
        for name in (near, far):
            group.ctl("rm", "-r", name)
        group.ctl("import", source, "/ls/prod")
        assert [name for name in group.ctl("ls", "-r").split()
                if not name.startswith("acl")] == [near, f"{near}/f", far, f"{far}/f"]
        group.ctl("export", "/", exported)
        assert sorted(path.name for path in exported.iterdir()) == [near, far]

        lockctl = [group.root.lockctl("--version").args[0], "--endpoints", group.endpoints]
        locks = group.ctl("lock", f"{far}/f", "--", *lockctl, "lock", f"{near}/f", "--", *lockctl,
                          "locks")
        assert f"/ls/prod/{near}/f" in locks and f"/ls/prod/{far}/f" in locks, locks
        assert "created" in group.ctl("history", f"{far}/f")
        fails(64, group.lockctl("history", "-r", "/"), "top-level")
        assert "1 of 5 nodes" in ok(group["west"].master().lockctl("quota", far, "--nodes", "5"))

        group.ctl("group", "move", far, "east")
        group.ctl("put", f"{far}/f", "moved")
        history = group.ctl("history", f"{far}/f", endpoints=group["west"].endpoints)
        assert "moved to this cell" in history and "written" in history, history
        assert "of 5 nodes" in ok(group["east"].master().lockctl("quota", far))
        group.ctl("rm", "-r", far)
        assert group.ctl("ls").split() == ["acl", near]


@case("a watcher that may not follow its name to another cell is told so")
def _():
    with Group("east", "west") as group:
        group.form()
        group.ctl("mkdir", "web")
        group.ctl("group", "move", "web", "east")
        watch, observe = (
            subprocess.Popen([LOCKCTL, "--endpoints", group.endpoints, "--only-given", *command],
                             stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=ENVIRONMENT)
            for command in (("watch", "--verbose", "-r", "web"), ("observe", "web/leader")))
        assert b'"token":null' in observe.stdout.readline()
        assert any(b"watching from" in line for line in watch.stderr)
        group.ctl("group", "move", "web", "west")
        assert b'"kind":"gap"' in watch.stdout.readline()
        assert b"restricted to the endpoints" in next(
            line for line in watch.stderr if b"no more events" in line)
        errors = observe.communicate()[1]
        assert observe.returncode == 69 and b"restricted to the endpoints" in errors, errors

        group.ctl("group", "move", "web", "east")
        assert b'"kind":"gap"' in watch.stdout.readline()
        group.ctl("put", "web/a", "1")
        assert b'"kind":"created"' in watch.stdout.readline()
        watch.kill()
        watch.communicate()


main()

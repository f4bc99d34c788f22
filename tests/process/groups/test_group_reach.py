# SPDX-License-Identifier: Apache-2.0
"""What concerns several cells of a group: the copies of access lists, and lockctl's commands on
the root and on names in another cell."""

from __future__ import annotations

import concurrent.futures
from typing import Any

from harness.cell import Cell
from harness.certificates import Authority
from harness.group import Group
from harness.outcome import fails, ok
from harness.rpc import Connection, RpcError
from harness.tap import case, main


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


@case("each write of an access list reaches all cells, or names the one that lacks it")
def _() -> None:
    with Authority() as authority, Group("east", "west", "north") as group:
        for cell in group.cells.values():
            authority.protect(cell, peers=False)
        group.options = authority.client("alice")
        bob = authority.client("bob")
        group.form("west")
        group.ctl("mkdir", "acl", endpoints=group["west"].endpoints)
        group.ctl("group", "add", group["north"].endpoints)
        group.ctl("put", "/ls/prod/acl/admins", "alice", "/ls/prod/acl/inbox", "bob\nalice")
        group.ctl("acl", "set", "--read", "admins", "--write", "inbox", "acl/inbox")
        assert same(group, "acl/inbox") == (
            "bob\nalice", {"read": "admins", "write": "inbox", "change": ""})
        group.ctl("acl", "set", "--write", "inbox", "/")
        assert same(group, "")[1]["write"] == "inbox"

        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(lambda n: group.ctl("put", "acl/busy", f"p{n}"), range(12)))
        assert same(group, "acl/busy") is not None
        group.ctl("rm", "acl/busy")
        assert same(group, "acl/busy") is None

        # bob may not read the list, and then removes himself from it.
        for content in ("alice\nbob", "alice"):
            ok(group.root.lockctl(*bob, "put", "acl/inbox", content))
            assert same(group, "acl/inbox")[0] == content
        there = group.free_name(group["north"], "d")
        fails(77, group.root.lockctl(*bob, "mkdir", there))

        file = group.root.folder / "alice.credential"
        group.ctl("acl", "set", "--write", "admins", "--change", "admins", "acl")
        group.ctl("credential", "create", "--file", file, "alice")
        ok(group.root.lockctl(*bob, "--credential", file, "mkdir", there))

        group.kill("west")
        fails(73, group.lockctl("--timeout", "1s", "put", "acl/inbox", "alice\ncarol"),
              "the cell west may lack", "lockctl group move")
        assert same(group, "acl/inbox")[0] == "alice\ncarol"
        fails(69, group.lockctl("--timeout", "300ms", "ls"), "west")
        group.restart_killed()
        fails(77, group.root.lockctl(*bob, "group", "move"))
        group.ctl("group", "move")
        assert same(group, "acl/inbox")[0] == "alice\ncarol"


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
        assert group.ctl("ls", "-r").split() == [near, f"{near}/f", far, f"{far}/f"]
        group.ctl("export", "/", exported)
        assert sorted(path.name for path in exported.iterdir()) == [near, far]

        lockctl = [group.root.lockctl("--version").args[0], "--endpoints", group.endpoints]
        locks = group.ctl("lock", f"{far}/f", "--", *lockctl, "lock", f"{near}/f", "--", *lockctl,
                          "locks")
        assert f"/ls/prod/{near}/f" in locks and f"/ls/prod/{far}/f" in locks, locks
        assert "created" in group.ctl("history", f"{far}/f")
        fails(64, group.lockctl("history", "-r", "/"), "top-level")
        assert "1 of 5 nodes" in group.ctl("quota", far, "--nodes", "5")

        group.ctl("group", "move", far, "east")
        group.ctl("put", f"{far}/f", "moved")
        history = group.ctl("history", f"{far}/f", endpoints=group["west"].endpoints)
        assert "came to its cell" in history and "written" in history, history
        assert "of 5 nodes" in group.ctl("quota", far, endpoints=group["west"].endpoints)
        group.ctl("rm", "-r", far)
        assert group.ctl("ls").split() == [near]


main()

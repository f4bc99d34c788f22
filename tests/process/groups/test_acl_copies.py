# SPDX-License-Identifier: Apache-2.0
"""The masters of a protected group keep acl/ and the root's lists equal to the root cell's."""

from __future__ import annotations

import pathlib
from typing import Any

from harness.cell import Cell
from harness.group import Group
from harness.outcome import fails, ok
from harness.protection import ADMIN, HOST
from harness.rpc import Closed, RpcError
from harness.tap import case, main, wait_for

LEVEL_ACL_COPIES = 12
UNKNOWN = 73


def form(group: Group) -> tuple[Cell, Cell]:
    group.form()
    for cell in group.cells.values():
        wait_for("the level", lambda: cell.master().status()["level"] >= LEVEL_ACL_COPIES, 20)
    return group["east"], group["west"]


def write(cell: Cell, method: str, name: str, **params: Any) -> None:
    """Changes only this cell."""
    with cell.client(ADMIN) as client:
        client.call(method, name=f"/ls/local/{name}".rstrip("/"), **params)


def refusal(client: Any, method: str, **params: Any) -> str | None:
    try:
        client.read(method, **params)
    except RpcError as error:
        return error.name
    return None


def stat(cell: Cell, name: str) -> Any:
    with cell.client(ADMIN) as client:
        try:
            return client.read("node.stat", name=f"/ls/local/{name}")["stat"]
        except RpcError as error:
            assert error.name == "no_node", error
            return None


@case("a right that was revoked while a cell was down ends with its first request", seconds=90)
def _() -> None:
    with Group("east", "west", count=3) as group:
        east, west = form(group)
        name, file = group.free_name(west, "shop"), east.folder / "web.credential"
        ok(east.admin("acl", "grant", name, "bob"))
        ok(east.admin("credential", "create", "--file", file, "web"))
        with west.client("bob") as bob:
            assert refusal(bob, "node.stat", name=f"/ls/prod/{name}") is None
            # The next master waits for this cache before it executes clients' commands.
            bob.call("session.open", cache=True, lease_ms=60000)

        group.kill("west")
        for command in (("credential", "revoke", "web"), ("put", f"acl/{name}:read", "ann")):
            fails(UNKNOWN, east.admin("--timeout", "1s", *command), "the cell west may lack")
        for replica in west.replicas:
            replica.start(wait=False)
        with west.client("bob", timeout=30) as bob:
            assert refusal(bob, "node.stat", name=f"/ls/prod/{name}") == "denied"
        assert west.lockctl("--credential", file, "whoami").returncode != 0


@case("a master's copy ends connections, invalidates caches and reaches watches")
def _() -> None:
    with Group("east", "west") as group:
        east, west = form(group)
        file = east.folder / "web.credential"
        ok(east.admin("credential", "create", "--file", file, "web"))
        own = group.free_name(west, "file")
        group.ctl("put", own, "x")
        secret = file.read_text().strip()
        with west.master().connect(principal=HOST) as web, west.master().connect() as user:
            assert web.call("client.identify", credential=secret)["principal"] == "web"
            session = user.call("session.open", cache=True, lease_ms=60000)["session"]
            user.call("cache.begin", session=session)
            for name, cached in ((own, True), ("acl/users", False)):
                answer = user.call("node.get", name=f"/ls/prod/{name}", session=session, cache=True)
                assert ("cached" in answer) == cached, answer
            with west.master().connect() as watcher:
                watcher.watch("/ls/prod/acl/users")
                write(east, "node.put", "acl/users", content="tester\nlist admins\nlate")
                notice = user.notice(20)
                assert notice["method"] == "cache.invalidate", notice
                user.call("cache.ack", session=session, number=notice["params"]["number"])
                assert watcher.event(20)[1]["kind"] == "written"

            write(east, "node.delete", f"acl/credentials/{secret.split('_')[1]}")
            try:
                while True:
                    web.line(20)
            except Closed:
                pass


@case("a stray write is undone, thousands of files arrive, and a copy expires alone", seconds=90)
def _() -> None:
    with Group("east", "west") as group:
        east, west = form(group)
        write(west, "node.put", "acl/stray", content="eve")
        with east.client(ADMIN) as client:
            for first in range(0, 3000, 100):
                client.call("node.txn", then=[
                    {"op": "put", "name": f"/ls/prod/acl/credentials/{n:016x}",
                     "content": f"web sha256:{n:064x}"} for n in range(first, first + 100)])
        write(east, "node.put", "acl/large", content="#" * 256 * 1024)
        wait_for("the copies", lambda: stat(west, "acl/credentials")["children"] == 3001
                 and stat(west, "acl/large") and not stat(west, "acl/stray"), 30, every=0.2)

        def is_refreshed() -> bool:
            write(east, "node.put", "acl/brief", content="ann", ttl_ms=5000)
            return (stat(west, "acl/brief") or {}).get("generation", 0) > 1

        wait_for("a refresh", is_refreshed, 30, every=0.5)
        group.kill("east")
        wait_for("the expiry", lambda: not stat(west, "acl/brief"), 30, every=0.2)


def close_credentials(cell: Cell) -> pathlib.Path:
    """Hides acl/credentials from users, who can still read the rest of acl/.  Returns the file of
    a credential for ADMIN, who is an administrator only through an included list."""
    file = cell.folder / "admin.credential"
    ok(cell.admin("put", "acl/team", f"{ADMIN}\n"))
    ok(cell.admin("put", "acl/admins", "list team\n"))
    ok(cell.admin("credential", "create", "--file", file, ADMIN))
    ok(cell.admin("acl", "set", "-r", "--read", "admins", "acl/credentials"))
    return file


def check_watch(watcher: Any) -> None:
    """Fails if an event names a credential.  The copy sets the lists of acl/users after those of
    all credentials, so that event ends the check."""
    while (event := watcher.event(20)[1])["kind"] != "acl_changed" or "users" not in event["name"]:
        assert "credentials/" not in event["name"], event


def check_joined(east: Cell, west: Cell) -> None:
    assert stat(west, "acl")["children"] == stat(east, "acl")["children"]
    with west.master().connect() as user:
        user.watch("/ls/prod/acl", scope="subtree", **{"from": 0})
        check_watch(user)


@case("a cell that joins shows users no credential, during the copy or in its history")
def _() -> None:
    with Group("east", "west", "north") as group:
        group.start()
        east, west, north = group.cells.values()
        file = close_credentials(east)
        group.ctl("group", "create", "prod")
        for cell, options, principal in ((west, (), ADMIN), (north, ("--credential", file), HOST)):
            with cell.master().connect() as user:
                user.watch("/ls/local/acl", scope="subtree", content=True)
                ok(east.lockctl(*options, "group", "add", cell.endpoints, principal=principal))
                check_watch(user)
            check_joined(east, cell)


@case("an interrupted copy keeps others out of acl/, and repeating the command finishes it")
def _() -> None:
    with Group("east", "west") as group:
        group.start()
        east, west = group.cells.values()
        file = close_credentials(east)
        group.ctl("group", "create", "prod")
        add = ("--credential", file, "group", "add", west.endpoints)
        for nodes in range(1, 7):
            ok(west.root("quota", "--nodes", str(nodes), "/ls/local"))
            done = east.lockctl(*add, principal=HOST)
            assert done.returncode != 0 and b"quota" in done.stderr, done
            with west.client("eve") as eve:
                assert nodes == 1 or refusal(eve, "node.list", name="/ls/local/acl") == "denied"
        ok(west.root("quota", "--nodes", "100", "/ls/local"))
        ok(east.lockctl(*add, principal=HOST))
        check_joined(east, west)


main()

# SPDX-License-Identifier: Apache-2.0
"""A client that does only what docs/reference/protocol/groups.md demands: it follows `moved` and
binds its sessions.  It has no map and no hash, and copies no access list."""

from __future__ import annotations

import contextlib
import json
import time
from typing import Any

from harness.group import Group
from harness.holding import lockctl
from harness.outcome import ok
from harness.protection import ADMIN, USER, context
from harness.rpc import CellClient, RpcError
from harness.tap import Threads, case, main, wait_for


class Visit:
    """A session in one cell."""

    def __init__(self, endpoints: str, principal: str) -> None:
        self.link = CellClient(endpoints.split(","), context=context(principal))
        opened = self.link.call("session.open", lease_ms=60000)
        self.key, self.id, self.requests = opened["session"], opened["session_id"], 0

    def command(self, method: str, **params: Any) -> Any:
        self.requests += 1
        return self.resend(method, self.requests, **params)

    def resend(self, method: str, request: int, **params: Any) -> Any:
        return self.link.call(method, session=self.key, request=request, ack=[request - 1],
                              at_root=True, **params)


class SimpleClient(contextlib.AbstractContextManager):
    def __init__(self, endpoints: str, principal: str = USER) -> None:
        self.principal = principal
        self.visits: dict[str, Visit] = {}
        self.first = self.visit(endpoints)

    def __exit__(self, *_: Any) -> None:
        for visit in self.visits.values():
            visit.link.close()

    def visit(self, endpoints: str) -> Visit:
        if endpoints not in self.visits:
            self.visits[endpoints] = Visit(endpoints, self.principal)
        return self.visits[endpoints]

    def bind(self, visit: Visit, directions: dict[str, Any]) -> None:
        if "bind" in directions:
            visit.command("session.bind", cell=directions["bind"],
                          partner=self.visit(directions["endpoints"]).id)

    def keep_alive(self) -> None:
        for visit in list(self.visits.values()):
            self.bind(visit, visit.link.call("session.keepalive", session=visit.key))

    def call(self, method: str, **params: Any) -> Any:
        visit = self.first
        while True:
            try:
                return visit.command(method, **params)
            except RpcError as error:
                if error.name == "moved":
                    visit = self.visit(error.data["endpoints"])
                    if "ticket" in error.data:
                        visit.link.call("group.take", ticket=error.data["ticket"])
                elif error.name == "paused":
                    self.bind(visit, error.data)
                    time.sleep(error.data["retry_ms"] / 1000)
                else:
                    raise


def content_in(group: Group, cell: str, name: str) -> str | None:
    with group[cell].client() as client:
        try:
            return client.read("node.get", name=f"/ls/local/{name}")["content"]
        except RpcError as error:
            assert error.name == "no_node", error
            return None


@case("a client without a map keeps its lock through a move, and starts at a removed cell")
def _() -> None:
    with Group("east", "west", "north") as group:
        group.form()
        name = f"/ls/prod/{group.free_name(group['west'], 'job')}"
        with SimpleClient(group["north"].endpoints) as client:
            token = client.call("lock.acquire", name=name, create=True)["token"]
            threads, removed = Threads(), []
            threads.start(lambda: removed.append(group.ctl("group", "remove", "west")))
            wait_for("the removal", lambda: client.keep_alive() or removed, 40, every=0.1)
            threads.join()
            client.call("lock.release", name=name, token=token)
        with SimpleClient(group["west"].endpoints) as client:
            assert client.call("lock.acquire", name=name)["token"] > token


@case("its writes of access lists go to the root cell, also after that has changed")
def _() -> None:
    with Group("east", "west", "north") as group:
        group.form()
        put = {"name": "/ls/prod/acl/team", "content": "ann"}
        with SimpleClient(group["west"].endpoints, ADMIN) as client:
            client.call("node.put", **put)
            assert content_in(group, "east", "acl/team") == "ann"
            wait_for("the copy", lambda: content_in(group, "west", "acl/team") == "ann", 20)
            client.call("node.txn", then=[{"op": "put", **put, "content": "bob"}])
            assert content_in(group, "east", "acl/team") == "bob"
            client.call("node.set_acl", name="/ls/prod", change="team")
            client.call("node.put", **{**put, "content": ADMIN})

            east = client.visits[group["east"].endpoints]
            group.ctl("group", "remove", "east")
            assert "stat" in east.resend("node.put", east.requests, **{**put, "content": ADMIN})
            with group["north"].client() as north:
                assert north.read("node.get_acl", name="/ls/prod")["acl"]["change"] == "team"
        with SimpleClient(group["east"].endpoints, ADMIN) as client:
            client.call("node.delete", name=put["name"])
        assert content_in(group, "west", "acl/team") is None
        wait_for("the deletion", lambda: content_in(group, "north", "acl/team") is None, 20)


@case("a watch on an access list follows the root cell")
def _() -> None:
    with Group("east", "west") as group:
        group.form()
        ok(group["east"].admin("put", "acl/team", "ann"))
        with lockctl(group["east"], "-v", "watch", "--content", "acl/team",
                     principal=ADMIN) as watch:
            assert watch.stdout is not None and watch.stderr is not None
            assert any(b"watching from" in line for line in watch.stderr)
            group.ctl("group", "remove", "east")
            assert json.loads(watch.stdout.readline())["kind"] == "gap"
            ok(group["west"].admin("put", "acl/team", "bob"))
            assert any(json.loads(line).get("content") == "bob" for line in watch.stdout)


@case("a removed cell joins again after the access lists have changed")
def _() -> None:
    with Group("east", "west") as group:
        group.form()
        group.ctl("group", "remove", "east")
        ok(group["west"].admin("put", "acl/team", "bob"))
        ok(group["west"].admin("group", "add", group["east"].endpoints))
        assert content_in(group, "east", "acl/team") == "bob"


main()

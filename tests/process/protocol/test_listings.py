# SPDX-License-Identifier: Apache-2.0
"""Listings beyond one page are complete or say that they aren't; refusals name their limit."""

import asyncio
import json

from harness.cell import Cell, shared_cell
from harness.crowd import Crowd
from harness.group import Group
from harness.line_proxy import LINE_MAX, LineProxy
from harness.outcome import fails, ok
from harness.rpc import RpcError
from harness.tap import case, main
from harness.web import get, with_http

USAGE, CONFLICT, UNAVAILABLE = 64, 65, 69


def objects(done):
    return [json.loads(line) for line in done.stdout.splitlines()]


def json_of(cell, *arguments, **options):
    done = cell.lockctl("-o", "json", *arguments, **options)
    ok(done)
    return objects(done)


def refusal(connection, method, **params):
    try:
        connection.call(method, **params)
    except RpcError as error:
        return error.message
    raise AssertionError(f"{method} succeeded")


@case("locks shows all claims of a long queue, and finds a deadlock at its end")
def _():
    with Cell(1) as cell:
        cell.start()
        with Crowd(cell) as crowd:
            holder, last, *others = crowd.sessions(5)
            crowd.hold([(holder, "a"), (holder, "long"), (last, "z")])
            crowd.wait([(others[i // 800], "long") for i in range(2400)] + [(last, "long")])
            for arguments, counts in ((["long"], [2402]), ([], [1, 2402, 1])):
                locks = json_of(cell, "locks", *arguments)
                assert [len(lock["claims"]) for lock in locks] == counts
                assert not any(lock["more"] for lock in locks)
            assert "  2401. waits exclusive: s1," in ok(cell.lockctl("locks"))
            assert len(ok(cell.lockctl("-o", "table", "locks")).splitlines()) == 1 + 2404
            ok(cell.lockctl("locks", "--deadlocks"))
            crowd.wait([(holder, "z")])
            done = cell.lockctl("-o", "json", "locks", "--deadlocks")
            assert done.returncode == CONFLICT, done
            assert {each["label"] for each in objects(done)[0]["deadlock"]} == {"s0", "s1"}


@case("the next page of a queue omits no waiter although the queue has advanced")
def _():
    with shared_cell(count=1) as cell, Crowd(cell) as crowd, cell.master().connect() as reader:
        sessions = crowd.sessions(6)
        crowd.hold([(sessions[0], "advances")])
        crowd.wait([(session, "advances") for session in sessions[1:]])

        def page(skip):
            result = reader.call("lock.list", name="/ls/local/advances", skip=skip, limit=2)
            return [(claim["label"], claim["held"]) for claim in result["locks"][0]["claims"]]

        assert page(0) == [("s0", True), ("s1", False)]
        crowd.run(("session.close", {"session": session}) for session in sessions[:2])
        assert page(2) == [("s2", True), ("s3", False)]
        assert page(4) == [("s4", False), ("s5", False)]
        assert page(1) == [("s3", False), ("s4", False)], "another skip counts from the head"


class Older(LineProxy):
    """Shows a cell that knows neither pages of quotas nor watches that never merge.  It leads to
    the local socket, so that a client without a credential may set quotas."""

    def __init__(self, replica):
        super().__init__(replica)
        self.path = replica.local.removeprefix("unix:")

    async def connect(self):
        return await asyncio.open_unix_connection(self.path, limit=LINE_MAX)

    def change(self, line, to_replica):
        return line.replace(b'"quotas_next"', b'"quotas_none"').replace(b'"each"', b'"what"')


@case("history has every holding of a busy lock, also where the cell merges events")
def _():
    with Cell(1) as cell:
        cell.start()
        for _ in range(4):
            with Crowd(cell) as crowd:
                sessions = crowd.sessions(1000)
                crowd.hold([(sessions[0], "busy")])
                crowd.wait([(session, "busy") for session in sessions[1:]])
                crowd.run(("session.close", {"session": session}) for session in sessions)
        with Older(cell.master()) as older:
            for endpoints in (cell.endpoints, older.address):
                rows = ok(cell.lockctl("history", "busy", endpoints=endpoints)).splitlines()
                assert sum(" locked by " in row and "until now" not in row for row in rows) == 4000
                assert len(rows) == 2 + 4000, "a release has lost its grant"


@case("quota finds, keeps and lists limits beyond the first hundred, and views say what they cut")
def _():
    with Cell(1) as cell:
        cell.start()
        names = [f"q{i}" for i in range(250)]
        root = {"endpoints": cell.master().local, "principal": "root"}
        with Crowd(cell, "root") as crowd:
            crowd.quotas(names)
            session, = crowd.sessions(1)
            crowd.hold((session, name) for name in names[:51])
        ok(cell.root("quota", "--principal", "bob", "--bytes", "9"))
        assert [quota.get("name", "") for quota in json_of(cell, "quota", **root)] == [
            *(f"/ls/test/{name}" for name in names), ""]
        assert b"no quota that you may see" in cell.lockctl("quota").stderr
        for subject, size in ((["q249"], 7), (["--principal", "bob"], 9)):
            quota, = json_of(cell, "quota", *subject, "--nodes", "6", **root)
            assert (quota["nodes"], quota["bytes"]) == (6, size), quota
        top, = json_of(cell, "top", "--once", **root)
        assert top["more"] == ["held", "quotas"] and len(top["held"]) == 50, top["more"]
        assert "and more; see: lockctl locks" in ok(cell.lockctl("top", "--once"))
        with Older(cell.master()) as older:
            done = cell.root("-o", "json", "quota", endpoints=older.address)
            fails(1, done, "incomplete", "first 100")
            assert objects(done)[100:] == [{"more": True}]
            fails(1, cell.root("quota", "--principal", "bob", "--nodes", "1",
                               endpoints=older.address), "set both")
            assert "of 7 bytes" in ok(cell.root("quota", "q248", "--nodes", "1",
                                                endpoints=older.address))


@case("a group lists the claims of all cells, and names a transaction's limits")
def _():
    with Group("east", "west") as group:
        group.form()
        near, far = (group.free_name(cell, cell.name) for cell in group.cells.values())
        with Crowd(group["east"]) as east, Crowd(group["west"]) as west:
            for crowd, top in ((east, near), (west, far)):
                crowd.directories([top])
                session, = crowd.sessions(1)
                crowd.hold([(session, top)] * 1100, mode="shared")
                crowd.files([f"{top}/large"], 200_000 * "x")
            assert [len(lock["claims"]) for lock in json_of(group, "locks")] == [1100, 1100]
            assert len(json_of(group, "locks", far)[0]["claims"]) == 1100
        assert "cells" in json_of(group, "top", "--once")[0]["more"]
        assert "healthy: group prod" in group.ctl("top", "--once")
        for top, other in ((near, far), (far, near)):
            puts = [{"op": "put", "name": f"{top}/{name}", "content": 150_000 * "x"}
                    for name in "ab"]
            txn = {"then": [{"op": "put", "name": f"{other}/c", "content": ""}, *puts]}
            fails(USAGE, group.lockctl("txn", stdin=json.dumps(txn).encode()), "share", "272 KiB")
        txn = {"then": [{"op": "get", "name": f"{top}/large"} for top in (near, far)]}
        fails(USAGE, group.lockctl("txn", stdin=json.dumps(txn).encode()), "reads at most 256 KiB")


@case("a group without access lists shows the quotas of all cells, or says which are missing")
def _():
    with Group("east", "west", plain=True) as group:  # Else only root sees them, in its own cell.
        with_http(group["east"])
        group.form()
        for cell in group.cells.values():
            top = group.free_name(cell, cell.name)
            with Crowd(cell) as crowd:
                crowd.quotas([top])
                crowd.run([("cell.configure", {"name": f"/ls/local/{top}", "nodes": 2000})])
                crowd.quotas([f"{top}/{i}" for i in range(110)])
        assert "<code>lockctl quota</code> lists all" in get(group["east"].master(), "/").text
        cells = [quota["cell"] for quota in json_of(group, "quota")]
        assert cells == 111 * ["east"] + 111 * ["west"], cells
        local = group["west"].master().local
        group.ctl("quota", "--principal", "bob", "--nodes", "1", endpoints=local)
        for arguments, endpoints, count in (([], local, 112),
                                            (["--principal", "bob"], group["west"].endpoints, 1)):
            done = group.lockctl("-o", "json", "quota", *arguments, endpoints=endpoints)
            assert done.returncode == 0 and b"incomplete" in done.stderr, done
            assert [(each["cell"], each["more"]) for each in objects(done)] == count * [
                ("west", True)]
        group.kill("west")
        for timeout in ("1s", "4s", "16s", "64s"):  # Until east had the time to answer.
            done = group.lockctl("--timeout", timeout, "-o", "json", "quota")
            if len(objects(done)) > 111:
                break
        fails(UNAVAILABLE, done, "incomplete", "west")
        assert objects(done)[111:] == [{"more": True}]


@case("a refusal names the limit, and no other one")
def _():
    with shared_cell(count=1) as cell, Crowd(cell) as crowd, cell.master().connect() as client:
        crowd.files(["large"], 200_000 * "x")
        txn = json.dumps({"then": 2 * [{"op": "get", "name": "large"}]}).encode()
        errors = fails(USAGE, cell.lockctl("txn", stdin=txn), "then[1]", "reads at most 256 KiB")
        assert "written" not in errors and "file holds" not in errors, errors
        fails(USAGE, cell.lockctl("put", "--ttl", "3651d", "f", "x"), "3650d")
        fails(USAGE, cell.lockctl("put", "f", "-", stdin=bytes(300_000)), "at most 256 KiB")
        for path, size, limit in (("f", 262145, "256 KiB"), (256 * "n", 0, "255 bytes"),
                                  (64 * "d/" + "f", 0, "64 components"),
                                  (5 * (204 * "d" + "/") + "f", 0, "1024 bytes")):
            assert f"at most {limit}" in refusal(client, "node.put", name=f"/ls/local/{path}",
                                                 content=size * "x")
        holder, session = crowd.sessions(2)
        crowd.hold([(holder, "queue")])
        crowd.wait([(session, "queue")] * 1024)
        assert "at most 1024 waiting acquires" in refusal(
            client, "lock.acquire", name="/ls/local/queue", session=session, request=2000)


main()

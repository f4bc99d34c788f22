# SPDX-License-Identifier: Apache-2.0
"""Transactions between real cells: their results, and what clients and operators see while one
waits for a cell.  The simulator and the chaos workload `transfers` test them in volume."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator
from typing import Any

from harness import twophase
from harness.cell import PREVIOUS, Cell
from harness.group import Group, wait_for_level
from harness.outcome import ok
from harness.rpc import RpcError
from harness.sessions import Session
from harness.twophase import balance, balances, call, count, puts
from harness.tap import case, main, wait_for
from harness.web import get

CELLS = ("east", "west", "north")
LABEL = "pay <b>\u202e\\"


@contextlib.contextmanager
def bank(*names: str, **settings: Any) -> Iterator[Group]:
    with Group(*names, **settings) as group:
        group.form()
        twophase.open_accounts(group)
        yield group


def refusal(cell: Cell, txn: twophase.Txn) -> RpcError:
    try:
        result = call(cell, "node.txn", **txn)
    except RpcError as error:
        return error
    raise AssertionError(f"it was executed: {result}")


def check_lists(group: Group) -> None:
    def txn(expected: str, content: str) -> twophase.Txn:
        return {"if": [{"name": balance("west"), "content": expected}], **puts(content, *CELLS),
                "else": [{"op": "get", "name": balance("north")},
                         {"op": "put", "name": "/ls/prod/west/failed", "content": content}]}

    result = call(group.root, "node.txn", **txn("0", "11"))
    assert result["succeeded"] and [one["stat"]["size"] for one in result["results"]] == [2] * 3
    assert balances(group) == ["11"] * 3
    assert group.answer(group["west"], "west/failed") == "no_node"

    result = call(group.root, "node.txn", **txn("0", "22"))
    assert not result["succeeded"] and result["results"][0]["content"] == "11", result
    assert balances(group) == ["11"] * 3
    assert group.ctl("get", "west/failed") == "22"


def check_refusal(group: Group) -> None:
    before, txn = balances(group), puts("refused", *CELLS)
    txn["then"].append({"op": "delete", "name": "/ls/prod/west/missing"})
    error = refusal(group.root, txn)
    assert (error.name, error.data["part"], error.data["place"]) == ("no_node", "then", 3), error
    assert "then[3], /ls/prod/west/missing" in error.message, error
    assert balances(group) == before


def check_lock(group: Group) -> None:
    home, holder = (Session(group[name].addresses, lease_ms=60000) for name in CELLS[:2])
    lock = "/ls/prod/west/guard"
    token = holder.acquire(lock)
    partner = {"cell": group["west"].master().status()["cell_id"], "session": holder.credential}

    def succeeds(request: int, content: str) -> bool:
        return call(group.root, "node.txn", session=home.credential, request=request,
                    sessions=[partner], **{"if": [{"lock": lock}]},
                    **puts(content, "east", "north"))["succeeded"]

    assert succeeds(1, "held")
    twophase.wait_until_idle(group)
    holder.release(lock, token)
    assert not succeeds(2, "released")
    assert balances(group)[::2] == ["held"] * 2
    for session in (home, holder):
        session.close_connection()


@case("either list runs in all cells or in none; a refusal names its place; a lock may be anywhere")
def _() -> None:
    with bank(*CELLS) as group:
        check_lists(group)
        check_refusal(group)
        check_lock(group)
        group.ctl("put", balance("west"), "by", balance("north"), "lockctl")
        assert balances(group) == ["held", "by", "lockctl"]
        twophase.wait_until_idle(group)


def check_reads(west: Cell) -> None:
    with west.master().connect() as connection:
        for level in ("stale", "sequential"):
            assert connection.call("node.get", name=balance("west"), level=level)["content"] == "0"
        assert connection.call("node.get", name="/ls/prod/west/limit")["content"] == "9"
        connection.call("node.put", name="/ls/prod/west/other", content="")
        connection.request("node.get", name=balance("west"))
        connection.request("node.put", name="/ls/prod/west/limit", content="")
        for answer in (connection.answer(), connection.answer()):
            assert answer["error"]["data"]["code"] == "paused", answer


def check_status(west: Cell) -> None:
    status = json.loads(ok(west.lockctl("-o", "json", "status")))
    (reservation,) = status["reservations"]
    assert reservation.pop("for_ms") > 0 and status["master"]["reserved_home"] == "east", status
    reservation["names"].sort(key=lambda one: one["name"])
    assert reservation == {"home": "east", "label": LABEL, "principal": "tester", "names": [
        {"name": balance("west"), "written": True},
        {"name": "/ls/prod/west/limit", "written": False}]}, reservation
    text = ok(west.lockctl("status"))
    for part in ("reserved   by 1 transaction between cells",
                 " s until the cell east decides, principal tester, session pay <b>",
                 "\\\\\n", f"  written  {balance('west')}\n", "  read     /ls/prod/west/limit\n"):
        assert part in text, text
    page = get(west.replicas[0], "/").text
    assert "pay &lt;b&gt;[U+202E]" in page and "Cell that decides" in page, page
    assert "\nlockd_reservations 1\n" in get(west.replicas[0], "/metrics").text


def protect(group: Group) -> None:
    """The principal guest may read only west/limit, and stranger neither file."""
    for name, members, node in (("own", "tester\nhttp", "balance"),
                                ("wide", "tester\nguest", "limit")):
        ok(group.root.admin("put", f"acl/{name}", f"admin\n{members}"))
        ok(group.root.admin("acl", "set", "--read", name, f"west/{node}"))


def check_hidden(west: Cell) -> None:
    with west.client("guest") as client:
        (reservation,) = client.read("cell.overview")["reservations"]
    assert reservation["names"] == [{"name": "/ls/prod/west/limit", "written": False}], reservation
    assert reservation["more_names"] == 1, reservation
    text = ok(west.lockctl("status", principal="stranger"))
    assert "1 reservation not shown" in text and "pay" not in text and "/ls/" not in text, text


@case("while the coordinator is stopped, only reserved names wait, and the operator sees for whom")
def _() -> None:
    with bank("east", "west", principals=("guest", "stranger")) as group:
        west = group["west"]
        group.ctl("put", "west/limit", "9")
        protect(group)
        session = Session(group.root.addresses, lease_ms=60000, label=LABEL)
        txn = {"if": [{"name": "/ls/prod/west/limit", "content": "9"}], **puts("1", "east", "west"),
               "session": session.credential, "request": 1}
        twophase.halt_before_decision(group, txn)
        check_reads(west)
        check_status(west)
        check_hidden(west)
        shown = ok(west.admin("--timeout", "3s", "group", "show"))
        assert f"s for east; see: lockctl --endpoints {west.endpoints} status" in shown, shown
        wait_for("the warning", lambda: "waits for the cell east" in ok(west.lockctl("health")),
                 every=0.5)

        group.root.replicas[0].resume()
        assert balances(group) in (["0", "0"], ["1", "1"])
        assert call(group.root, "node.txn", **txn)["succeeded"]
        assert balances(group) == ["1", "1"]
        twophase.wait_until_idle(group)
        for words in (("status",), ("-o", "json", "status"), ("health",), ("group", "show")):
            assert "reserv" not in ok(west.admin(*words)), words
        session.close_connection()


@case("cells that restart with a reservation finish a committed transaction, and abort another")
def _() -> None:
    with bank(*CELLS) as group:
        east, west = group.root, group["west"]
        twophase.halt_after_decision(group, puts("1", *CELLS))
        assert "committed  1 transaction that" in ok(east.lockctl("status"))
        twophase.wait_until_stored(east)
        group.kill("east")
        west.restart_killed()
        twophase.wait_until_stored(west)
        group.kill("west")
        west.restart_killed()
        assert count(west, "reservations") == 1
        group.restart_killed()
        assert balances(group) == ["1"] * 3

        twophase.halt_before_decision(group, puts("2", "east", "west"))
        group.kill()
        group.restart_killed()
        assert balances(group) == ["1"] * 3
        twophase.wait_until_idle(group)


@case("a cell below level 8 takes no part, until it is upgraded")
def _() -> None:
    with Group("east", "west") as group:
        old = group["west"]
        old.start(binary=PREVIOUS.with_name("lockd-before-twophase"))
        wait_for_level(old)
        group.form()
        twophase.open_accounts(group)
        for home, order in ((group.root, ("east", "west")), (old, ("west", "east"))):
            error = refusal(home, puts("1", *order))
            assert error.name == "not_possible" and "upgrade" in error.message, error
        assert balances(group) == ["0", "0"]
        group.kill("west")
        group.restart_killed()
        wait_for("the transaction", lambda: group.lockctl(
            "put", balance("east"), "1", balance("west"), "1").returncode == 0, every=0.2)
        assert balances(group) == ["1", "1"]


main()

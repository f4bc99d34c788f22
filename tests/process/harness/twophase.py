# SPDX-License-Identifier: Apache-2.0
"""twophase.py -- transactions between cells over the bare protocol, and ways to halt one half-way.

Each cell has one replica, and a directory of its own name with the file `balance`.  The root
cell, east, is the coordinator of all transactions.
"""

from __future__ import annotations

import select
from typing import Any

from harness.cell import Cell
from harness.group import Group
from harness.rpc import Connection, RpcError
from harness.sessions import Session
from harness.tap import wait_for

Txn = dict[str, Any]


def balance(cell: str) -> str:
    return f"/ls/prod/{cell}/balance"


def puts(content: str, *cells: str) -> Txn:
    return {"then": [{"op": "put", "name": balance(cell), "content": content} for cell in cells]}


def open_accounts(group: Group) -> None:
    for name in group.cells:
        group.ctl("mkdir", name)
        group.ctl("put", balance(name), "0")
        group.ctl("group", "move", name, name)


def call(cell: Cell, method: str, **params: Any) -> dict[str, Any]:
    """Repeats a request while it is paused."""

    def attempt() -> dict[str, Any] | None:
        try:
            return client.call(method, **params)
        except RpcError as error:
            if error.name != "paused":
                raise
        return None

    with cell.client() as client:
        return wait_for(f"the end of {method}'s pause", attempt)


def balances(group: Group) -> list[str]:
    return [call(cell, "node.get", name=balance(name))["content"]
            for name, cell in group.cells.items()]


def count(cell: Cell, member: str) -> int:
    """The cell's "reservations" or "decisions"."""
    return cell.replicas[0].status().get(member, 0)


def wait_until_idle(group: Group) -> None:
    wait_for("the end of all reservations and decisions", lambda: not any(
        count(cell, member) for cell in group.cells.values()
        for member in ("reservations", "decisions")))


def wait_until_stored(cell: Cell) -> None:
    """Waits until the state is in the tables, so that a start doesn't take it from the log."""
    slot = cell.master().status()["slot_applied"]
    wait_for("the tables", lambda: cell.master().status()["slot_tables"] >= slot)


def send_while_stopped(group: Group, stopped: str, reserved: str, txn: Txn) -> Connection:
    """Stops a participant, and sends a transaction.  Returns when another cell has reserved its
    share, or the coordinator has given up."""
    call(group.root, "node.txn", then=[{"op": "get", "name": balance(name)}
                                       for name in group.cells])  # The coordinator now knows all.
    wait_until_idle(group)
    connection = group.root.master().connect()
    connection.call("cell.status")  # Reads TLS's session ticket, which would pass for the answer.
    group[stopped].replicas[0].pause()
    connection.request("node.txn", **txn)
    wait_for(f"a reservation in {reserved}", lambda: count(group[reserved], "reservations")
             or select.select([connection.socket], [], [], 0)[0])
    return connection


def halt_before_decision(group: Group, txn: Txn) -> None:
    """Leaves east stopped, and west with a reservation.  The client has gone."""
    with send_while_stopped(group, "west", "east", txn):
        group.root.replicas[0].pause()
    group["west"].replicas[0].resume()
    wait_for("the reservation", lambda: count(group["west"], "reservations"))


def halt_after_decision(group: Group, txn: Txn) -> tuple[Txn, dict[str, Any]]:
    """Leaves a transaction of three cells committed, and west killed with its reservation.  That
    takes another attempt if the machine was so slow that the coordinator has given up.  Returns its
    session and request id, and its result."""
    session = Session(group.root.addresses, lease_ms=60000, label="halted")
    session.close_connection()
    command = {"session": session.credential, "request": 1}

    def attempt() -> dict[str, Any] | None:
        with send_while_stopped(group, "north", "west", {**txn, **command}) as connection:
            count(group["west"], "reservations")  # It has had a turn to send its vote.
            group.kill("west")
            group["north"].replicas[0].resume()
            answer = connection.answer()
        if "error" in answer:
            assert answer["error"]["data"]["code"] == "paused", answer
            group.restart_killed()
        return answer.get("result")

    return command, wait_for("a transaction that commits without west", attempt, 20)

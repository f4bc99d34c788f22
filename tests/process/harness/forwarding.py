# SPDX-License-Identifier: Apache-2.0
"""forwarding.py -- what the tests of forwarded connections share."""

from __future__ import annotations

import urllib.request
from typing import Any

from harness.cell import Cell, Replica
from harness.rpc import Closed, Connection, RpcError
from harness.tap import PATIENCE, wait_for

LEVEL = 11  # The format level from which replicas forward.


def start(cell: Cell) -> tuple[Replica, Replica]:
    """Starts a cell.  Returns its master and a follower, once all replicas can forward."""
    master = cell.start()
    await_followers(cell)
    return master, cell.followers()[0]


def await_followers(cell: Cell) -> None:
    def agree() -> bool:
        statuses = cell.settled()
        return bool(statuses) and all(status["level"] >= LEVEL for status in statuses)

    wait_for("all replicas to follow one master", agree)


def with_forwarding_port(config: dict[str, Any], address: str) -> dict[str, Any]:
    """Adds a port that is like the first one, but forwards all its connections."""
    port = {"listen": address, "principal": config.get("principal", "local"), "forward": True}
    return {**config, "listeners": [*config.get("listeners", ()), port]}


def forwarded(replica: Replica, principal: str | None = None) -> Connection:
    """A connection that has asked the replica to forward it."""
    connection = replica.connect(principal=principal)
    connection.call("client.forward")
    return connection


def refusal(connection: Connection, method: str, **params: Any) -> RpcError:
    try:
        result = connection.call(method, **params)
    except RpcError as error:
        return error
    raise AssertionError(f"{method} has succeeded: {result}")


def rest_of(connection: Connection) -> list[dict[str, Any]]:
    """The messages that arrive until the connection ends."""
    messages = []
    try:
        while True:
            messages.append(connection.message(PATIENCE * 20))
    except Closed:
        return messages


def metric(replica: Replica, name: str) -> int:
    with urllib.request.urlopen(f"http://{replica.http}/metrics", timeout=PATIENCE * 10) as page:
        lines = page.read().decode().splitlines()
    return int(next(x for x in lines if x.startswith(f"{name} ")).split()[1])


def links(replica: Replica) -> int:
    """The number of clients that the replica forwards, according to its metrics."""
    return metric(replica, "lockd_connections_forwarded")

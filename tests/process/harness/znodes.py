# SPDX-License-Identifier: Apache-2.0
"""znodes.py -- what the tests of a cell's ZooKeeper port share."""

from __future__ import annotations

import contextlib
from typing import Any, ContextManager

from harness import zookeeper as zk
from harness.cell import FIRM, Cell, Replica, shared_cell
from harness.rpc import Closed
from harness.tap import wait_for

LARGE = bytes(range(256)) * 4090  # Nearly the most that a request can carry.
ANN = ((zk.ALL, "digest", zk.digest("ann:1")),)
DAY_MS = 86_400_000


def serving_cell(count: int = 3) -> ContextManager[Cell]:
    return shared_cell(count, zookeeper=True, **FIRM)


def connect(replica: Replica, *session: zk.Session, **options: Any) -> zk.Client:
    """A replica closes connections until it has a master that can serve znodes."""

    def attempt() -> zk.Client | None:
        with contextlib.suppress(Closed):
            return zk.Client(replica.zookeeper, *session, **options)
        return None

    return wait_for(f"{replica} to serve znodes", attempt, 20)


def is_expired(replica: Replica, session: zk.Session) -> bool:
    try:
        connect(replica, session).close()
    except zk.Expired:
        return True
    return False


def populate(client: zk.Client, root: str) -> None:
    """Creates nodes of every kind that outlasts a session, with a history in every stat field."""
    client.ok(zk.add_auth("digest", "ann:1"))
    for request in (
            zk.create(root, None), zk.create(f"{root}/large", LARGE), zk.create(f"{root}/gone"),
            zk.create(f"{root}/large/ü", b"1", ANN), zk.create(f"{root}/{'long' * 1000}"),
            zk.create(f"{root}/shrunk", LARGE), zk.set_data(f"{root}/shrunk", b"2"),
            zk.create(f"{root}/n-", kind=zk.SEQUENTIAL), zk.create_container(f"{root}/box"),
            zk.create(f"{root}/box/child"), zk.create_ttl(f"{root}/day", DAY_MS),
            zk.set_acl(f"{root}/day", [*ANN, (zk.READ, "ip", "10.0.0.0/8")]),
            zk.delete(f"{root}/gone")):
        client.ok(request)


def tree(client: zk.Client, path: str) -> dict[str, Any]:
    """The data, ACL and stat of a node and of all below it."""
    client.ok(zk.add_auth("digest", "ann:1"))
    nodes = {path: (client.ok(zk.get_data(path)), client.ok(zk.get_acl(path)))}
    for name in client.ok(zk.get_children(path)):
        nodes.update(tree(client, f"{path}/{name}"))
    return nodes


def wait_until_gone(client: zk.Client, path: str) -> None:
    wait_for(f"the end of {path}", lambda: client.call(zk.exists(path)).error == zk.NO_NODE, 20)

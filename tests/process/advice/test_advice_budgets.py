# SPDX-License-Identifier: Apache-2.0
"""lockctl health names the user of a budget that is nearly used up, and what frees it."""

import contextlib
import json
import socket

from harness import zookeeper as zk, znodes
from harness.advice import told
from harness.budgets import native
from harness.cell import FIRM, Cell
from harness.outcome import ok
from harness.rpc import Closed, RpcError, parse_address
from harness.tap import case, main, wait_for

OPEN = b'{"jsonrpc":"2.0","id":%d,"method":"session.open","params":{"lease_ms":60000}}\n'


def health(cell):
    return lambda: cell.admin("health")


def wait_clean(cell):
    wait_for("no finding", lambda: cell.admin("health").stdout.count(b"\n") == 1, 45)


def restart(cell, **changes):
    cell.replicas[0].terminate()
    cell.replicas[0].write_config(**changes)
    return cell.restart_killed()


def send_all(connection, method, requests):
    for first in range(0, len(requests), 50):
        batch = requests[first:first + 50]
        connection.send("".join(json.dumps({"jsonrpc": "2.0", "id": first + at, "method": method,
                                            "params": params}) + "\n"
                                for at, params in enumerate(batch)).encode())
        for _ in batch:
            connection.answer()


@case("connections: the leak ends, or the limit is raised")
def _():
    with Cell(count=1, principals=("leaky",), clients_max=20) as cell:
        master = cell.start()
        with contextlib.ExitStack() as stack:
            for _ in range(16):
                stack.enter_context(native(master, "leaky"))
            assert "leaky" in told(health(cell), "or raise clients_max")
        wait_clean(cell)
        master = restart(cell, clients_max=100)
        with contextlib.ExitStack() as stack:
            for _ in range(16):
                stack.enter_context(native(master, "leaky"))
            wait_clean(cell)


@case("memory and buffers: the named user's files are deleted, and its connections closed")
def _():
    with Cell(count=1, principals=("leaky",), line_deadline_ms=600_000) as cell:
        master = cell.start()
        master = restart(cell, memory_limit_mib=master.rss_kib() // 1024 + 24)
        with contextlib.ExitStack() as stack:
            def leak():
                with contextlib.suppress(Closed, OSError):
                    for _ in range(20):
                        stack.enter_context(native(master, "leaky")).send(b" " * 200_000)
                return cell.admin("health")

            assert "leaky" in told(leak, "or don't finish their requests")
        wait_clean(cell)

        ok(cell.admin("settings", "history=1MiB"))
        with master.connect(principal="leaky") as connection:
            with contextlib.suppress(RpcError):
                for number in range(1000):
                    connection.call("node.put", name=f"/ls/local/f{number}", content="x" * 200_000)
            assert "leaky" in told(health(cell), "delete files, look for leaked watches")
            for number in range(number):
                connection.call("node.delete", name=f"/ls/local/f{number}")
        wait_clean(cell)


@case("sessions: lockctl sessions shows the leak, which ends with its program", seconds=120)
def _():
    with Cell(count=1, plain=True, principals=("leaky",), requests_max=5000) as cell:
        master = cell.start()
        with socket.create_connection(parse_address(master.ports["leaky"])) as connection:
            replies = connection.makefile("rb")

            def leak():
                for _ in range(5):
                    connection.sendall(b"".join(OPEN % number for number in range(4000)))
                    assert all(replies.readline() for _ in range(4000))
                return cell.admin("health")

            assert "leaky" in told(leak, "look for a leak with lockctl sessions")
        assert "principal leaky" in ok(cell.admin("sessions"))
        wait_clean(cell)
    with Cell(count=1) as cell:
        with cell.start().connect(principal="eve") as connection:
            def open_more():
                send_all(connection, "session.open", [{"lease_ms": 4000}] * 1000)
                return cell.admin("health")

            assert "eve" in told(open_more, "but no right on any node: stop its program")
        wait_clean(cell)


@case("watches: one watch of a subtree replaces the watches of its nodes")
def _():
    with Cell(count=1, plain=True, zookeeper=True) as cell:
        master = cell.start()
        with contextlib.ExitStack() as stack:
            for _ in range(75):
                send_all(stack.enter_context(master.connect()), "watch.add", [
                    {"watches": [{"watch": page * 1000 + n + 1, "name": f"/ls/local/{page}-{n}"}
                                 for n in range(1000)]} for page in range(10)])
            told(health(cell), "or watch subtrees instead of their nodes")
        with znodes.connect(master) as client:
            for first in range(0, 750_000, 10_000):
                client.ok(zk.set_watches(0, missing=[f"/{first + n}" for n in range(10_000)]))
            told(health(cell), "or use recursive watches")
        with master.connect() as connection, znodes.connect(master) as client:
            connection.call("watch.add",
                            watches=[{"watch": 1, "name": "/ls/local", "scope": "subtree"}])
            client.ok(zk.add_watch("/", recursive=True))
            wait_clean(cell)


@case("ZooKeeper's paths and buffers fit once queue_max_bytes is raised")
def _():
    size = 1 << 20

    def watch(client):
        for number in range(14):
            client.call(zk.exists(f"/{number:02}".ljust(size // 16, "x"), watch=True))

    with Cell(count=1, zookeeper=True, queue_max_bytes=size) as cell:
        with znodes.connect(cell.start()) as client:
            watch(client)
            told(health(cell), "look for a leak, or raise queue_max_bytes")
        with znodes.connect(restart(cell, queue_max_bytes=2 * size)) as client:
            watch(client)
            wait_clean(cell)

    with Cell(count=2, zookeeper=True, queue_max_bytes=4 * size, **FIRM) as cell, \
            contextlib.ExitStack() as stack:
        master, follower = cell.start(), cell.followers()[0]
        clients = [stack.enter_context(znodes.connect(master)) for _ in range(17)]
        follower.pause()
        for client in clients:  # The first write can't commit, so the rest waits in the buffers.
            client.send(zk.delete("/a"), zk.exists("/a"), zk.set_data("/a", bytes(200_000)))
        told(lambda: cell.admin("--timeout", "3s", "health"), "read their replies, or raise")
        follower.resume()
        for client in clients:
            assert [client.reply().error for _ in range(3)] == [zk.NO_NODE] * 3
        wait_clean(cell)


main()

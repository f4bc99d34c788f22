# SPDX-License-Identifier: Apache-2.0
"""A shortage of connections, sessions or watches falls on its cause, which `health` names."""

import contextlib
import pathlib
import re

from harness import protection, znodes
from harness import zookeeper as zk
from harness.budgets import budget, is_open, native
from harness.cell import FIRM, Cell
from harness.forwarding import refusal, start
from harness.outcome import ok
from harness.protection import ADMIN, HOST, USER
from harness.rpc import Closed, RpcError
from harness.tap import case, main, wait_for

LIMIT = 40


def leak(stack, connect):
    """Opens connections until several in a row are refused; each worker has its own limit."""
    opened, refused = [], 0
    while refused < 4:
        assert len(opened) <= 2 * LIMIT, "there is no limit"
        try:
            opened.append(stack.enter_context(connect()))
            refused = 0
        except (Closed, OSError, RpcError):
            refused += 1
    return opened


@case("a principal that leaks connections loses one to each newcomer, and health names it")
def _():
    with Cell(count=1, principals=("leaky",), clients_max=LIMIT) as cell, \
            contextlib.ExitStack() as stack:
        master = cell.start()
        leaked = leak(stack, lambda: native(master, "leaky"))
        assert len(leaked) >= LIMIT - 2, len(leaked)
        others = [stack.enter_context(native(master, USER)) for _ in range(6)]
        host = stack.enter_context(master.connect(principal=HOST))  # It has no right.
        host.call("client.identify", credential=pathlib.Path(
            protection.credential()["LOCKD_CREDENTIAL_FILE"]).read_text().strip())
        assert "user" not in budget(host, "connections")
        leak(stack, lambda: native(master, "leaky"))
        assert all(map(is_open, [*others, host, leaked[0]]))
        with master.connect(principal="leaky") as refused:
            assert f"at most {LIMIT} (" in refusal(refused, "cell.status").message
        assert "the principal leaky, mostly from 127." in ok(cell.admin("health"))
        said = ok(cell.lockctl("health"))
        assert "client connections" in said and "leaky" not in said, said


@case("operators get in when every user has one connection, and displace none")
def _():
    with Cell(count=1, principals=("a", "b", "c"), clients_max=2, io_threads=0) as cell:
        master = cell.start()
        wait_for("no connections", lambda: "uses" not in ok(cell.admin("health")))
        with native(master, "a") as a, native(master, "b") as b:
            with master.connect(principal="c") as c:
                assert refusal(c, "cell.status").name == "overloaded"
            with native(master, ADMIN):
                assert is_open(a) and is_open(b)


@case("a principal without rights takes no connection from others, and gives up its own")
def _():
    with Cell(count=1, clients_max=LIMIT, io_threads=0) as cell, contextlib.ExitStack() as stack:
        master = cell.start()
        leak(stack, lambda: native(master, "eve"))
        users = leak(stack, lambda: native(master, USER))
        assert len(users) == LIMIT, len(users)
        assert not leak(stack, lambda: native(master, "eve"))


@case("a host that leaks ZooKeeper connections gives way to other hosts and to native clients")
def _():
    with Cell(count=1, zookeeper=True, clients_max=LIMIT, io_threads=0) as cell, \
            contextlib.ExitStack() as stack:
        master = cell.start()
        znodes.connect(master).close()

        def leaky():
            return zk.Client(master.zookeeper, source="127.0.0.8")

        leak(stack, leaky)
        other = stack.enter_context(zk.Client(master.zookeeper, source="127.0.0.9"))
        assert "the principal zookeeper, mostly from 127.0.0.8" in ok(cell.admin("health"))
        users = leak(stack, lambda: native(master, USER))
        leak(stack, leaky)
        assert len(users) == LIMIT * 4 // 5 and all(map(is_open, [*users, other])), len(users)


@case("newcomers get through a full follower, and through a follower to a full master")
def _():
    with Cell(principals=("leaky",), zookeeper=True, clients_max=LIMIT, **FIRM) as cell:
        master, follower = start(cell)
        znodes.connect(follower).close()
        for connect in (lambda: zk.Client(follower.zookeeper), lambda: native(follower, "leaky"),
                        lambda: native(master, "leaky")):
            with contextlib.ExitStack() as stack:
                leak(stack, connect)
                said = cell.admin("health", endpoints=follower.client).stdout.decode()
                assert re.search("the principal (leaky|zookeeper), mostly", said), said
                others = [stack.enter_context(native(follower, principal))
                          for principal in (USER, USER, USER, ADMIN)]
                leak(stack, connect)
                assert all(map(is_open, others))


@case("health names a principal without rights that has 1,000 sessions")
def _():
    with Cell(count=1) as cell:
        master = cell.start()
        for principal, count in ((USER, 1100), ("eve", 1000)):
            assert "no right" not in ok(cell.admin("health"))
            with master.connect(principal=principal) as connection:
                for _ in range(count // 50):
                    for _ in range(50):
                        connection.request("session.open", lease_ms=60000)
                    assert all("result" in connection.answer() for _ in range(50))
        said = ok(cell.admin("health"))
        assert "the principal eve has 1000 sessions, but no right" in said, said
        assert USER not in said and "eve" not in ok(cell.lockctl("health")).split()


@case("long ZooKeeper watches cost the connection that has set them, and no other")
def _():
    size = 1 << 20
    with Cell(count=1, zookeeper=True, queue_max_bytes=size) as cell:
        master = cell.start()
        with contextlib.ExitStack() as stack:
            # They watch more than the limit together, but their one path is stored once.
            crowd = [stack.enter_context(zk.Client(master.zookeeper, source="127.0.0.8"))
                     for _ in range(20)]
            greedy, modest = (stack.enter_context(znodes.connect(master)) for _ in range(2))
            for client in crowd:
                client.call(zk.exists("/shared".ljust(size // 16, "x"), watch=True))
            for number in range(15):
                greedy.call(zk.exists(f"/{number:02}".ljust(size // 16, "x"), watch=True))
            assert "bytes for the paths of ZooKeeper watches" in ok(cell.admin("health"))
            assert modest.call(zk.exists("/small", watch=True)).error == zk.NO_NODE
            assert not is_open(greedy) and all(is_open(client) for client in crowd)
            modest.ok(zk.create("/small"))
            assert [path for _, path in modest.take_events()] == ["/small"]


@case("ZooKeeper clients that fill the buffers with requests are closed, and no other")
def _():
    with Cell(zookeeper=True, queue_max_bytes=4 << 20, **FIRM) as cell, \
            contextlib.ExitStack() as stack:
        master = cell.start()
        modest = stack.enter_context(znodes.connect(master))
        modest.ok(zk.create("/large", b"x" * 400_000))
        greedy = [stack.enter_context(zk.Client(master.zookeeper, source="127.0.0.8"))
                  for _ in range(22)]
        admin = stack.enter_context(native(master, ADMIN))
        followers = cell.followers()
        for follower in followers:
            follower.pause()
        for client, size in [(modest, 250_000), *((client, 200_000) for client in greedy)]:
            with contextlib.suppress(Closed):  # The first write can't commit, so the rest waits.
                client.send(zk.set_data("/large", b"", 7), zk.exists("/large"),
                            zk.set_data("/large", bytes(size), 7))
        wait_for("a refusal", lambda: "buffers of all ZooKeeper clients" in master.log())
        row = budget(admin, "zookeeper_buffer_bytes")
        for follower in followers:
            follower.resume()
        assert row["host"] == "127.0.0.8" and row["used"] >= row["limit"] * 3 // 4, row
        assert [modest.receive().error for _ in range(3)] == [zk.BAD_VERSION, 0, zk.BAD_VERSION]


main()

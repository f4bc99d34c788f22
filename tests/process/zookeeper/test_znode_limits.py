# SPDX-License-Identifier: Apache-2.0
"""Rate limits delay ZooKeeper's clients, and cost them neither a request nor their sessions."""

import time

from harness import zookeeper as zk
from harness.cell import FIRM, Cell
from harness.protection import ADMIN
from harness.tap import case, main


def limited(limits):
    return Cell(count=1, zookeeper=True, limits=limits, **FIRM)


def seconds_for(client, requests):
    """Pipelines the requests, which must all succeed."""
    start = time.monotonic()
    client.send(*requests)
    assert [client.reply().error for _ in requests] == [zk.OK] * len(requests)
    return time.monotonic() - start


@case("requests beyond the limit are delayed in their order, and the operator is warned")
def _():
    with limited({"zookeeper": {"requests": 5}}) as cell:
        master = cell.start()
        with zk.Client(master.zookeeper) as client:
            requests = [request for i in range(8)
                        for request in (zk.create(f"/{i}"), zk.exists(f"/{i}"))]
            assert seconds_for(client, requests) >= 2
        assert "limit.reached principal=zookeeper requests_per_s=5" in master.log(), master.log()
        health = cell.lockctl("health").stdout.decode()
        assert 'the principal "zookeeper" is at its limit of 5 requests a second' in health, health
        assert "requests were delayed" in health, health


@case("the bytes of pipelined reads count, also under the rule for all principals")
def _():
    with limited({"*": {"bytes": 100_000}, ADMIN: {}}) as cell:
        with zk.Client(cell.start().zookeeper) as client:
            client.ok(zk.create("/a", bytes(50_000)))
            assert seconds_for(client, [zk.get_data("/a")] * 7) >= 1.9


@case("pings, handshakes and the closing of sessions don't count")
def _():
    with limited({"zookeeper": {"requests": 1, "bytes": 1000}}) as cell:
        master = cell.start()
        for _ in range(5):
            with zk.Client(master.zookeeper) as client:
                seconds_for(client, [zk.ping()] * 100 + [zk.close_session()])
        with zk.Client(master.zookeeper) as client:
            client.ok(zk.exists("/"))
        assert "limit.reached" not in master.log(), master.log()


@case("a session survives a backlog that is longer than its timeout, without a ping")
def _():
    with limited({"zookeeper": {"bytes": 1000}}) as cell:
        with zk.Client(cell.start().zookeeper, timeout_ms=6000) as client:
            # The limit would allow each of these requests only after 100 seconds.
            writes = [zk.set_data("/e", bytes(100_000))] * 8
            assert seconds_for(client, [zk.create("/e", kind=zk.EPHEMERAL), *writes]) > 7
            assert client.ok(zk.exists("/e")).owner == client.session.id


@case("a client that pipelines takes turns with one that doesn't")
def _():
    with limited({"zookeeper": {"requests": 5}}) as cell:
        master = cell.start()
        with zk.Client(master.zookeeper) as busy, zk.Client(master.zookeeper) as quiet:
            busy.send(*[zk.create("/n", kind=zk.SEQUENTIAL)] * 1000)
            for _ in range(10):
                busy.reply()
            # If the limit counted requests on arrival, the flood's backlog would delay these.
            first, second = (quiet.ok(zk.create("/n", kind=zk.SEQUENTIAL)) for _ in range(2))
            assert int(second[2:]) - int(first[2:]) < 40, (first, second)


main()

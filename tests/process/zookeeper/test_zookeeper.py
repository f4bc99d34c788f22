# SPDX-License-Identifier: Apache-2.0
"""Sessions, watches and nodes on the ZooKeeper port: what tests/zookeeper/differential.py can't
compare, because it takes time or differs between ZooKeeper's releases."""

import time

from harness import zookeeper as zk
from harness.cell import elapsed
from harness.rpc import Closed
from harness.tap import Threads, case, main
from harness.znodes import ANN, DAY_MS, LARGE, connect, is_expired, serving_cell, wait_until_gone

SHORTEST_MS = 4000


@case("a container goes after its last child, and a node with a time to live after its last change")
def _():
    with serving_cell() as cell, connect(cell.master()) as client:
        for request in (zk.create_container("/unused"), zk.create_container("/outer"),
                        zk.create_container("/outer/inner"), zk.create("/outer/inner/child"),
                        zk.create_ttl("/day", DAY_MS), zk.exists("/outer", watch=True),
                        zk.multi(zk.create_ttl("/parent", 1), zk.create("/parent/child"))):
            client.ok(request)
        changed = time.monotonic()
        client.ok(zk.create_ttl("/brief", 2000))
        time.sleep(1)
        renewed = time.monotonic()
        if client.call(zk.set_data("/brief", b"")).error == zk.OK:
            changed = renewed
        wait_until_gone(client, "/brief")
        assert elapsed(changed) > 1.99
        client.ok(zk.delete("/outer/inner/child"))
        client.ok(zk.delete("/parent/child"))
        wait_until_gone(client, "/outer")
        wait_until_gone(client, "/parent")
        assert client.take_events() == [(zk.DELETED, "/outer")]
        client.ok(zk.exists("/unused"))
        client.ok(zk.exists("/day"))


@case("a silent session expires with its ephemeral nodes")
def _():
    with serving_cell() as cell, connect(cell.master()) as watcher:
        watcher.ok(zk.add_watch("/silent"))
        with connect(cell.followers()[0], timeout_ms=SHORTEST_MS) as silent:
            last_request = time.monotonic()
            silent.ok(zk.create("/silent", kind=zk.EPHEMERAL))
            wait_until_gone(watcher, "/silent")
            assert elapsed(last_request) > 0.99 * SHORTEST_MS / 1000
            assert watcher.take_events() == [(zk.CREATED, "/silent"), (zk.DELETED, "/silent")]
            assert silent.rest() == b""
        assert all(is_expired(replica, silent.session) for replica in cell.replicas)


@case("reads renew a session as pings do")
def _():
    with serving_cell() as cell:
        start = renewed = time.monotonic()
        with connect(cell.followers()[0], timeout_ms=SHORTEST_MS) as reader:
            try:
                while elapsed(start) < 1.4 * SHORTEST_MS / 1000:
                    sent = time.monotonic()
                    reader.ok(zk.exists("/"))
                    renewed = sent
                    time.sleep(0.1)
            except Closed:  # Right only if the machine has stalled for most of the timeout.
                assert elapsed(renewed) > 0.8 * SHORTEST_MS / 1000


@case("a wrong password or an unknown session gets no session, and disturbs none")
def _():
    with serving_cell() as cell, connect(cell.master()) as client:
        number, password = client.session
        almost = password[:-1] + bytes([password[-1] ^ 1])
        for session in ((number, almost), (number, zk.NO_PASSWORD), (number, b""),
                        (number, password + b"x"), (number ^ 1 << 40, password)):
            for replica in cell.replicas:
                assert is_expired(replica, zk.Session(*session)), session
        client.ok(zk.close_session())
        assert client.rest() == b"" and is_expired(cell.master(), client.session)


@case("a session that moves closes its older connection, whose writes come first or never")
def _():
    with serving_cell() as cell:
        old = connect(cell.master())
        old.ok(zk.create("/moves"))
        for replica in cell.replicas * 2:
            old.send(*[zk.create("/moves/", kind=zk.EPHEMERAL_SEQUENTIAL)] * 200)
            new = connect(replica, old.session)
            assert new.session == old.session
            found = new.ok(zk.exists("/moves")).children
            old.rest()
            old.close()
            new.ok(zk.create("/moves/", kind=zk.EPHEMERAL_SEQUENTIAL))
            assert new.ok(zk.exists("/moves")).children == found + 1
            old = new
        with old:
            assert len(old.ok(zk.get_ephemerals())) == found + 1


@case("pipelined reads see the connection's earlier writes, and none of its later ones")
def _():
    with serving_cell() as cell, connect(cell.followers()[0]) as client:
        client.ok(zk.create("/order"))
        requests = [request for number in range(1, 200) for request in
                    [zk.set_data("/order", b"")] * (number % 5) + [zk.exists("/order"), zk.ping()]]
        client.send(*requests)
        writes = 0
        for request in requests:
            writes += request == zk.set_data("/order", b"")
            reply = client.reply()
            assert request == zk.ping() or reply.value.version == writes, (reply, writes)


@case("amid another client's writes, an event follows its watch's reply and precedes newer data")
def _():
    def write():
        for _ in range(100):
            writer.send(*[zk.set_data("/race", b"")] * 5)
            assert [writer.reply().error for _ in range(5)] == [zk.OK] * 5

    with serving_cell() as cell, connect(cell.master()) as writer, \
            connect(cell.followers()[0]) as watcher:
        writer.ok(zk.create("/race"))
        threads = Threads()
        threads.start(write)
        while (watched := watcher.ok(zk.exists("/race"))).version < 500:
            watched = watcher.ok(zk.exists("/race", watch=True))
            assert not watcher.events
            while not watcher.events and watched.version < 500:
                assert watcher.ok(zk.exists("/race")) == watched or watcher.events
            assert all(event.zxid > watched.mzxid for event in watcher.events)
            watcher.events.clear()
        threads.join()


@case("a client that authenticates before it sets its watches again gets the events it has missed")
def _():
    with serving_cell() as cell, connect(cell.master()) as writer:
        for replica in (cell.master(), cell.followers()[0]):
            root = writer.ok(zk.create("/away-", kind=zk.SEQUENTIAL))
            changed, again, new = (f"{root}/{name}" for name in ("changed", "again", "new"))
            writer.ok(zk.multi(zk.create(changed), zk.create(again)))
            with connect(replica) as old:
                old.ok(zk.get_data(changed, watch=True))
            for request in (zk.set_data(changed, b""), zk.delete(again), zk.create(again),
                            zk.create(new)):
                writer.ok(request)
            with connect(replica, old.session, zxid=old.zxid) as client:
                for secret in ("ann:1", "bob:2"):  # The Go client gives these ordinary xids.
                    assert client.call(zk.add_auth("digest", secret)._replace(xid=None)).zxid == 0
                client.send(zk.set_watches(client.zxid, [changed, again], [new]),
                            zk.set_watches(client.zxid, children=[root, again, changed]))
                assert [client.reply().zxid for _ in range(2)] == [0, 0]
                assert client.take_events() == [
                    (zk.CHANGED, changed), (zk.CHANGED, again), (zk.CREATED, new),
                    (zk.CHILDREN_CHANGED, root), (zk.CHILDREN_CHANGED, again)]


def miss_a_change(cell, writer):
    """Returns a disconnected client, and a znode that it watches and that has changed since."""
    path = writer.ok(zk.create("/missed-", kind=zk.SEQUENTIAL))
    with connect(cell.master()) as old:
        old.ok(zk.get_data(path, watch=True))
    writer.ok(zk.set_data(path, b""))
    return old, path


@case("a reply that overtakes a client's setWatches hides no missed change")
def _():
    with serving_cell() as cell, connect(cell.master()) as writer:
        old, path = miss_a_change(cell, writer)
        with connect(cell.followers()[0], old.session, zxid=old.zxid) as client:
            client.ok(zk.get_data("/"))
            client.ok(zk.set_watches(client.zxid, [path]))
            assert client.take_events() == [(zk.CHANGED, path)]


@case("a client that loses its connection between two batches of watches misses no change")
def _():
    with serving_cell() as cell, connect(cell.master()) as writer:
        old, path = miss_a_change(cell, writer)
        with connect(cell.master(), old.session, zxid=old.zxid) as short:
            short.ok(zk.set_watches(old.zxid, missing=["/missing"]))
        with connect(cell.master(), old.session, zxid=short.zxid) as client:
            client.ok(zk.set_watches(client.zxid, [path]))
            assert client.take_events() == [(zk.CHANGED, path)]


@case("the replies to a failed authentication and to an unknown request have no zxid")
def _():
    with serving_cell() as cell:
        for request, header in ((zk.add_auth("unknown", "x"), (0, zk.AUTH_FAILED)),
                                (zk.add_auth("", "")._replace(body=b""), (0, zk.MARSHALLING)),
                                (zk.sasl(b""), (0, zk.AUTH_FAILED)),
                                (zk.check("/"), (-1, zk.UNIMPLEMENTED)),
                                (zk.Request(999), (-1, zk.UNIMPLEMENTED))):
            with connect(cell.master()) as client:
                client.ok(zk.set_data("/", b""))
                assert client.call(request)[:2] == header, request


@case("`exists` and events need the right to read")
def _():
    with serving_cell() as cell, connect(cell.master()) as ann, connect(cell.master()) as other:
        ann.ok(zk.add_auth("digest", "ann:1"))
        ann.ok(zk.create("/rights"))
        for client in (ann, other):
            client.ok(zk.add_watch("/rights", recursive=True))
        ann.ok(zk.create("/rights/secret", acl=ANN))
        assert other.call(zk.exists("/rights/secret")).error == zk.NO_AUTH
        for request in (zk.set_data("/rights/secret", b""), zk.delete("/rights/secret"),
                        zk.create("/rights/open")):
            ann.ok(request)
        assert other.take_events() == [(zk.CREATED, "/rights/open")]
        assert [kind for kind, _ in ann.take_events()] == [zk.CREATED, zk.CHANGED, zk.DELETED,
                                                           zk.CREATED]


@case("a path can have watches of all modes, and each is removed by itself")
def _():
    kinds = (zk.DATA_WATCH, zk.CHILD_WATCH, zk.PERSISTENT_WATCH, zk.RECURSIVE_WATCH)

    def watches():
        return [kind for kind in kinds if client.call(zk.check_watches("/modes", kind)).error == 0]

    def watch():
        for request in (zk.add_watch("/modes"), zk.add_watch("/modes", recursive=True),
                        zk.get_data("/modes", watch=True), zk.get_children("/modes", watch=True)):
            client.ok(request)

    with serving_cell() as cell, connect(cell.master()) as client:
        client.ok(zk.create("/modes"))
        for kind in kinds:
            watch()
            client.ok(zk.remove_watches("/modes", kind))
            assert watches() == [other for other in kinds if other != kind]
        watch()
        client.ok(zk.set_data("/modes", b""))
        child = client.ok(zk.multi(zk.create2("/modes/child")))[0][1][1]
        assert [event.zxid for event in client.events[1:]] == [child.czxid] * 2
        assert client.take_events() == [(zk.CHANGED, "/modes"), (zk.CREATED, "/modes/child"),
                                        (zk.CHILDREN_CHANGED, "/modes")]
        assert watches() == [zk.PERSISTENT_WATCH, zk.RECURSIVE_WATCH]
        client.ok(zk.remove_watches("/modes", zk.ANY_WATCH))
        assert watches() == []


@case("requests of the largest size, and replies of several megabytes, pass through every replica")
def _():
    with serving_cell() as cell:
        for replica in cell.replicas:
            path = f"/large-{replica.number}"
            data = (LARGE * 2)[replica.number:][:0xfffff - 8 - len(zk.create(path).body)]
            with connect(replica) as client:
                client.send(zk.create(path, data), zk.set_data(path, data[::-1]),
                            zk.multi_read(*[zk.get_data(path)] * 3))
                assert [client.reply().error for _ in range(2)] == [zk.OK] * 2
                assert [value[0] for _, value in client.reply().value] == [data[::-1]] * 3
        cell.wait_settled()


main()

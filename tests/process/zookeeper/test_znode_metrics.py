# SPDX-License-Identifier: Apache-2.0
"""What /metrics shows of znodes and of ZooKeeper's clients."""

from harness import zookeeper as zk
from harness.cell import STEADY, Cell
from harness.tap import case, main, wait_for
from harness.web import metrics


def of_znodes(replica):
    return {name: value for name, value in metrics(replica).items()
            if name.startswith(("lockd_znode", "lockd_zxid", "lockd_zookeeper"))}


@case("the master counts requests by method and outcome, and each replica counts znodes")
def _():
    with Cell(zookeeper=True, **STEADY) as cell:
        master = cell.start()
        follower = cell.followers()[0]
        with zk.Client(follower.zookeeper) as client, zk.Client(master.zookeeper) as stranger:
            before = of_znodes(master)
            client.ok(zk.create("/a", b"12345"))
            client.ok(zk.create("/e", kind=zk.EPHEMERAL))
            assert client.call(zk.create("/a")).error == zk.NODE_EXISTS
            client.ok(zk.get_data("/a", watch=True))
            client.ok(zk.get_data("/e", watch=True))
            client.ok(zk.set_data("/a", b"123456"))
            assert stranger.call(zk.Request(2 ** 31 - 1)).error == zk.UNIMPLEMENTED
            after = of_znodes(master)
            wait_for("the follower's state",
                     lambda: of_znodes(follower)["lockd_zxid"] == client.zxid)
            assert of_znodes(follower)["lockd_znodes"] == after["lockd_znodes"]
            assert of_znodes(follower)["lockd_zookeeper_packets_received_total"] == 0
    outcomes = {("connect", "ok"): 2, ("create", "ok"): 2, ("create", "NodeExists"): 1,
                ("getData", "ok"): 2, ("setData", "ok"): 1, ("unknown", "Unimplemented"): 1}
    assert {name: value for name, value in after.items() if "requests_total" in name} == {
        f'lockd_zookeeper_requests_total{{method="{method}",outcome="{outcome}"}}': count
        for (method, outcome), count in outcomes.items()}, after
    assert after["lockd_znode_bytes"] >= before["lockd_znode_bytes"] + len("ae123456"), after
    expected = {
        "lockd_znodes": before["lockd_znodes"] + 2, "lockd_znodes_ephemeral": 1,
        'lockd_zookeeper_request_duration_seconds_count{method="create"}': 3,
        "lockd_zookeeper_packets_received_total": 9, "lockd_zookeeper_packets_sent_total": 10,
        "lockd_zookeeper_connections": 1, "lockd_zookeeper_requests_outstanding": 0,
        "lockd_zookeeper_watches": 1, "lockd_zookeeper_watched_paths": 1}
    assert {name: after[name] for name in expected} == expected, after


@case("a replica without the port and without znodes has none of these series")
def _():
    with Cell(**STEADY) as cell:
        assert of_znodes(cell.start()) == {}


main()

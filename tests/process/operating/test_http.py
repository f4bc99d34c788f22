# SPDX-License-Identifier: Apache-2.0
"""The HTTP port of real replicas: metrics and probes, and what a browser may ask for."""

from __future__ import annotations

import contextlib
import re
import socket
import time

from harness.cell import STEADY, Cell, Replica
from harness.rpc import Connection, RpcError, parse_address
from harness.tap import case, main, wait_for
from harness.web import OPENMETRICS, get, metrics

FILE, LOCK = "/ls/local/file", "/ls/local/lock"

# What clients do in the first case, and how the samples grow by it.
GROWTH = {
    'lockd_requests_total{method="node.put",outcome="ok"}': 7,
    'lockd_requests_total{method="node.get",outcome="ok"}': 2,
    'lockd_requests_total{method="node.get",outcome="no_node"}': 1,
    'lockd_requests_total{method="none",outcome="parse_error"}': 1,
    'lockd_request_duration_seconds_count{method="node.get"}': 3,
    'lockd_watch_events_total': 7,
    'lockd_sessions_closed_total': 2,
    'lockd_locks_granted_total': 3,
    'lockd_locks_released_total': 2,
    'lockd_locks_lost_total': 1,
    'lockd_lock_wait_seconds_count': 3,
    'lockd_connections_accepted_total': 2,
}


def wait_sample(replica: Replica, name: str, value: float) -> None:
    wait_for(f"{name} {value}", lambda: metrics(replica)[name] == value)


def abandon_lock(client: Connection) -> int:
    """Acquires a lock in a session that will expire.  Returns how many sessions that took: on a
    busy machine, one may expire before it has the lock."""
    session = client.call("session.open", lease_ms=1000)["session"]
    try:
        client.call("lock.acquire", name=LOCK, session=session, request=1)
    except RpcError as error:
        assert error.name == "session_expired", error
        return 1 + abandon_lock(client)
    return 1


@case("metrics count what clients do, and how long locks are awaited")
def _():
    with Cell(count=1) as cell:
        master = cell.start()
        before = metrics(master)
        with master.connect() as client, master.connect() as other:
            client.watch(FILE)
            for _i in range(7):
                client.call("node.put", name=FILE, content="x")
                client.event()
            for name in (FILE, FILE, "/ls/local/none"):
                client.request("node.get", name=name)
                client.answer()
            client.send(b"no request\n")
            client.answer()

            holder, waiter = ({"session": client.call("session.open", lease_ms=60000)["session"]}
                              for _i in range(2))
            began = time.monotonic()
            token = client.call("lock.acquire", name=LOCK, create=True, request=1,
                                **holder)["token"]
            other.request("lock.acquire", name=LOCK, request=1, **waiter)
            wait_sample(master, "lockd_lock_waiters", 1)
            time.sleep(0.4)
            during = metrics(master)
            client.call("lock.release", name=LOCK, token=token, request=2, **holder)
            token = other.answer()["result"]["token"]
            client.call("lock.release", name=LOCK, token=token, request=2, **waiter)
            for session in (holder, waiter):
                client.call("session.close", request=3, **session)
            abandoned = abandon_lock(client)
            wait_sample(master, "lockd_sessions_expired_total", abandoned)
            after = metrics(master)
        grown = {name: after[name] - before.get(name, 0) for name in GROWTH}
        assert grown == GROWTH, grown
        assert after["lockd_sessions_opened_total"] == 2 + abandoned, after
        waited = after["lockd_lock_wait_seconds_sum"]
        assert 0.3 <= waited <= time.monotonic() - began, waited
        assert during["lockd_lock_longest_wait_seconds"] >= 0.3, during
        assert during["lockd_lock_longest_hold_seconds"] >= 0.3, during
        assert after["lockd_disk_write_seconds_count"] > before["lockd_disk_write_seconds_count"]
        wait_sample(master, "lockd_connections", 0)


@case("each replica has its own metrics, and only the master those of the cell")
def _():
    with Cell(**STEADY) as cell:
        master = cell.start()
        follower = cell.followers()[0]
        master.connect().call("node.put", name=FILE, content="x")
        cell.wait_settled()
        own = metrics(master)
        assert own["lockd_master"] == 1 and own["lockd_failures_survivable"] == 1, own
        peer = f'{{member="{follower.number}"}}'
        assert own[f"lockd_slots_behind{peer}"] < 100
        wait_for("a recent message",
                 lambda: metrics(master)[f"lockd_peer_silent_seconds{peer}"] < 5)
        wait_for("round trips",
                 lambda: metrics(master)[f"lockd_round_trip_seconds_count{peer}"] > 5)
        others = metrics(follower)
        assert others["lockd_master"] == 0 and others["lockd_master_known"] == 1, others
        assert "lockd_failures_survivable" not in others
        assert others["lockd_commits_total"] >= 1


@case("the client chooses the format of the metrics")
def _():
    with Cell(count=1) as cell:
        master = cell.start()
        plain, openmetrics = get(master, "/metrics"), get(master, "/metrics", **OPENMETRICS)
        assert plain.headers["Content-Type"].startswith("text/plain; version=0.0.4")
        assert "# TYPE lockd_sessions_opened_total counter\n" in plain.text
        assert openmetrics.headers["Content-Type"].startswith("application/openmetrics-text")
        assert "# TYPE lockd_sessions_opened counter\n" in openmetrics.text
        assert openmetrics.text.endswith("\n# EOF\n") and "# EOF" not in plain.text


@case("a replica without a majority is alive, but not ready")
def _():
    with Cell() as cell:
        master = cell.start()
        follower, other = cell.followers()
        for replica in cell.replicas:
            wait_for("readiness", lambda at=replica: get(at, "/readyz").status == 200)
        master.kill()
        other.kill()
        wait_for("the probe to fail", lambda: get(follower, "/readyz").status == 503, seconds=20)
        verbose = get(follower, "/readyz?verbose").text
        assert "[+] state ok\n[-] master: this replica has no contact" in verbose, verbose
        assert get(follower, "/livez")[::2] == (200, "ok\n")
        assert get(follower, "/livez?verbose").text == "[+] loop ok\nok\n"
        assert metrics(follower)["lockd_master_known"] == 0


@case("only the serving master passes /masterz")
def _():
    with Cell(**STEADY) as cell:
        def passing() -> list[Replica]:
            return [each for each in cell.running() if get(each, "/masterz").status == 200]

        master = cell.start()
        follower, other = cell.followers()
        assert passing() == [master]
        assert get(master, "/masterz?verbose").text == "[+] serving ok\n[+] running ok\nok\n"
        assert get(follower, "/masterz")[::2] == (
            503, "[-] serving: this replica doesn't serve as the master\n")
        cell.transfer(str(follower.number))
        assert passing() == [follower]
        master.kill()
        other.kill()
        wait_for("the probe to fail without a majority", lambda: not passing(), seconds=20)


@case("requests that change something, or use a foreign name, are refused with the reason")
def _():
    with Cell(count=1) as cell:
        master = cell.start()
        for method in ("POST", "PUT", "DELETE", "OPTIONS"):
            page = get(master, "/metrics", method=method)
            assert page.status == 405 and page.headers["Allow"] == "GET, HEAD", page
        assert get(master, "/metrics", method="HEAD")[::2] == (200, "")
        page = get(master, "/metrics", Host="rebound.example:7600")
        assert page.status == 421 and '"hosts"' in page.text and "lockd_" not in page.text, page
        assert get(master, "/metrics", Host="localhost").status == 200
        page = get(master, "/etc/passwd")
        assert page.status == 404 and "/metrics" in page.text, page
        for header in ("Content-Security-Policy", "X-Content-Type-Options"):
            assert header in page.headers
        assert get(master, "/livez", X="y" * 100_000).status in (413, 431)
        assert get(master, "/livez").status == 200


@case("many or slow connections don't keep monitoring or clients away")
def _():
    with Cell(count=1) as cell, contextlib.ExitStack() as stack:
        master = cell.start()
        host, port = parse_address(master.http)
        for _i in range(200):
            slow = stack.enter_context(socket.create_connection((host, port)))
            with contextlib.suppress(OSError):
                slow.sendall(b"GET /metrics HTTP/1.1\r\nX")
        for _i in range(50):
            assert get(master, "/livez").status == 200
        assert metrics(master)["process_open_fds"] < 80
        with master.connect() as client:
            client.call("node.put", name=FILE, content="x")


@case("a port that is in use ends lockd with the reason")
def _():
    with Cell(count=1) as cell:
        replica = cell.replicas[0]
        replica.init()
        with socket.create_server(parse_address(replica.http)):
            result = replica.lockd()
        assert result.returncode == 1, result
        text = result.stderr.decode()
        assert re.search(r"can't listen on [0-9.:]+: Address already in use", text), text


if __name__ == "__main__":
    main()

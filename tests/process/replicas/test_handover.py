# SPDX-License-Identifier: Apache-2.0
"""A master that gets SIGTERM hands over: no replica waits for its lease, no write is lost, and the
exit status is 0.  `locksim --fail-overs` measures the gaps in service."""

import socket
import time

from harness.cell import FIRM, STEADY, Cell, elapsed, shared_cell
from harness.rpc import parse_address
from harness.tap import PATIENCE, case, main, wait_for
from harness.writers import Writers


def end_masters(cell, end):
    """Ends two masters while clients write.  With FIRM, a lease would outlast the case."""
    with Writers(cell, 4) as writers:
        for _ in range(2):
            writers.wait(50)
            master = cell.master()
            end(master)
            writers.wait(50)
            master.start()
            cell.wait_caught_up(master)
    writers.check()


def terminate(master):
    status = master.terminate()
    assert status == 0, f"exit status {status}"


@case("after SIGTERM or kill -9, another master serves without waiting for the lease", seconds=120)
def _():
    with shared_cell(**FIRM) as cell:
        end_masters(cell, terminate)
        end_masters(cell, lambda master: master.kill())


@case("also with lease_reads, a handover doesn't wait for the lease", seconds=120)
def _():
    with Cell(lease_reads=True, **FIRM) as cell:
        cell.start()
        terminate(cell.master())
        with cell.client() as client:
            client.call("node.put", name="/ls/local/x", content="")


@case("with lease_reads, no other master serves before the lease of a killed one has expired",
      seconds=90)
def _():
    with Cell(lease_reads=True, **STEADY) as cell:
        cell.start()
        with cell.client() as client:
            session = client.read("session.open", lease_ms=60000)["session"]
            start = time.monotonic()
            epoch = client.read("session.keepalive", session=session)["epoch"]  # Renews the lease.
        cell.master().kill()
        assert cell.master().status()["epoch"] > epoch
        assert elapsed(start) > 0.9 * STEADY["master_lease_ms"] / 1000


@case("SIGTERM of all replicas: each exits with status 0, and no data is lost", seconds=60)
def _():
    with shared_cell(**FIRM) as cell:
        with cell.client() as client:
            client.call("node.put", name="/ls/local/kept", content="kept")
        for replica in cell.replicas:
            status = replica.terminate()
            assert status == 0, f"{replica}: exit status {status}"
        for replica in cell.replicas:
            replica.start(wait=False)
        cell.master()
        with cell.client() as client:
            assert client.read("node.get", name="/ls/local/kept")["content"] == "kept"


@case("a replica dials without a backoff when a peer that was back for a moment hangs up")
def _():
    with Cell(plain=True) as cell:  # The test replays the bytes of a hello.
        cell.init()
        replica, _, peer = cell.replicas
        with socket.create_server(parse_address(replica.peer)) as port:
            peer.start()
            with port.accept()[0] as connection:
                hello = connection.recv(6, socket.MSG_WAITALL)
                hello += connection.recv(int.from_bytes(hello[4:], "big"), socket.MSG_WAITALL)
            peer.kill()
        backoff = f"peer.backoff replica={peer.number}"
        replica.start(under=("sh", "-c", 'exec "$@" --log-level debug', "sh"))
        wait_for("a backoff", lambda: backoff in replica.log())
        with socket.create_server(parse_address(peer.peer)) as port:
            port.settimeout(10 * PATIENCE)
            with socket.create_connection(parse_address(replica.peer)) as inbound:
                inbound.sendall(hello)
                wait_for("the hello", lambda: "peer.accepted" in replica.log())
                outbound = port.accept()[0]
            wait_for("the end of the connection", lambda: "peer.ended" in replica.log())
            outbound.close()
            with port.accept()[0]:
                assert backoff not in replica.log().partition("peer.ended")[2]


main()

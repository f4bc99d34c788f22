# SPDX-License-Identifier: Apache-2.0
"""A master that gets SIGTERM hands over: the gap in service is short, no write is lost,
and the exit status is 0.  For comparison, masters are also killed."""

import functools
import socket
import time

from harness.cell import Cell, shared_cell
from harness.rpc import parse_address
from harness.tap import case, main, note, wait_for
from harness.writers import Writers

TRIALS = 2


def gap_of(cell, end):
    """Ends the master with `end`; returns the longest time without an acknowledgement."""
    with Writers(cell, 4) as writers:
        writers.wait(100)
        master = cell.master()
        end(master)
        writers.wait(100)
    writers.check()
    master.start()
    cell.wait_settled()
    return writers.longest_gap()


@functools.cache
def gaps(end, **settings):
    """Ends masters with `end` while clients write; returns the gaps in service, shortest first."""
    with shared_cell(**settings) as cell:
        found = sorted(gap_of(cell, end) for _ in range(TRIALS))
    note("gaps " + ", ".join(f"{gap * 1000:.0f} ms" for gap in found))
    return found


def terminate(master):
    start = time.monotonic()
    status = master.terminate()
    note(f"ended after {(time.monotonic() - start) * 1000:.0f} ms with status {status}")
    assert status == 0, f"exit status {status}"


def kill(master):
    master.kill()


@case("a master that gets SIGTERM exits with status 0; also with lease_reads, no write is lost",
      seconds=120)
def _():
    gaps(terminate)
    gaps(terminate, lease_reads=True)


@case("with lease_reads, no other master serves before the lease of a killed one has expired",
      seconds=90)
def _():
    assert gaps(kill, lease_reads=True)[0] > 0.3


# gaps() has measured most of it for the cases above, and does so again if this one runs alone.
@case("another master serves within a second, and with lease_reads, a handover is shorter than a "
      "lease", seconds=180, timed="the time without a master")
def _():
    assert gaps(terminate)[0] < 1.0
    assert gaps(kill)[0] < 1.0
    assert gaps(kill, lease_reads=True)[0] < 2.0
    assert gaps(terminate, lease_reads=True)[0] < gaps(kill, lease_reads=True)[0] / 2


@case("SIGTERM of all replicas: each exits with status 0, and no data is lost", seconds=60)
def _():
    with shared_cell() as cell:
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


@case("a replica dials at once when a peer that was back for a moment hangs up",
      timed="the time until it dials")
def _():
    with Cell() as cell:
        cell.init()
        replica, _, peer = cell.replicas
        with socket.create_server(parse_address(replica.peer)) as port:
            peer.start()
            with port.accept()[0] as connection:
                hello = connection.recv(6, socket.MSG_WAITALL)
                hello += connection.recv(int.from_bytes(hello[4:], "big"), socket.MSG_WAITALL)
            peer.kill()
        replica.start()
        time.sleep(1.5)  # Until the pauses between its attempts are long.
        with socket.create_server(parse_address(peer.peer)) as port:
            with socket.create_connection(parse_address(replica.peer)) as inbound:
                inbound.sendall(hello)
                wait_for("the hello", lambda: "peer.accepted" in replica.log())
                outbound = port.accept()[0]
            wait_for("the end of the connection", lambda: "peer.ended" in replica.log())
            outbound.close()
            closed = time.monotonic()
            port.accept()[0].close()
            assert time.monotonic() - closed < 0.4


main()

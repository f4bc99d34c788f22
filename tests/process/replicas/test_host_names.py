# SPDX-License-Identifier: Apache-2.0
"""A cell whose peers are given by name.  Replicas look names up on threads of their own."""

import os

from harness.cell import Cell
from harness.networks import NameServer
from harness.outcome import ok
from harness.tap import case, main


@case("replicas that have only each other's host names form a cell, and find a restarted master")
def _():
    with Cell() as cell:
        # All tests share localhost, but no other uses these ports.
        ports = {replica: 30100 + os.getpid() % 800 * 3 + replica.number
                 for replica in cell.replicas}
        peers = {str(replica.number): f"localhost:{port}" for replica, port in ports.items()}
        for replica, port in ports.items():
            replica.write_config(peers=peers, listen_peer=f"127.0.0.1:{port}")
        master = cell.start()
        master.kill()
        ok(cell.lockctl("put", "a", "x"))
        cell.restart_killed()
        cell.wait_caught_up(master)


@case("replicas find the one address of a name at which their peer listens")
def _():
    with Cell(count=2) as cell, NameServer(cell.host, ["127.0.0.2", cell.host, "127.0.0.3"]) as dns:
        cell.init()
        for replica in cell.replicas:
            peers = {str(other.number): other.peer if other is replica
                     else other.peer.replace(cell.host, "peer.test") for other in cell.replicas}
            replica.write_config(peers=peers)
            replica.enter = dns.under()
            replica.start(wait=False)
        cell.restrict()
        ok(cell.lockctl("put", "a", "x"))


main()

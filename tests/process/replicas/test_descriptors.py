# SPDX-License-Identifier: Apache-2.0
"""However few descriptors a replica has, its clients can't take those that it needs itself."""

import contextlib
import socket

from harness.cell import STEADY, Cell
from harness.outcome import ok
from harness.rpc import parse_address
from harness.tap import case, main, wait_for


def crowd_the_master(cell, descriptors):
    cell.init()
    for replica in cell.replicas:
        replica.start(under=["prlimit", f"--nofile={descriptors}:{descriptors}"], wait=False)
    master = cell.master()
    cell.wait_settled()
    ports = [master.client] if cell.plain else [master.http, master.client]
    with contextlib.ExitStack() as idle:
        for port in ports:
            for _ in range(2 * descriptors):
                idle.enter_context(socket.create_connection(parse_address(port)))
        wait_for("a new client to be served", lambda: master.status() or exhausted(master))
        assert not exhausted(master), "the replica has run out of descriptors"
        ok(cell.root("backup", cell.folder / "backup"))
    assert not exhausted(master), "the replica has run out of descriptors"


def exhausted(replica):
    return "Too many open files" in replica.log()


@case("a plain cell with 64 descriptors serves while idle clients hold all they can")
def _():
    with Cell(plain=True, **STEADY) as cell:
        crowd_the_master(cell, 64)


@case("so does a protected cell of seven replicas with 128")
def _():
    with Cell(7, **STEADY) as cell:
        crowd_the_master(cell, 128)


main()

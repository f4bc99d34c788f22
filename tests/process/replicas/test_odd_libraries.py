# SPDX-License-Identifier: Apache-2.0
"""A library that behaves differently may cost a connection, but never a replica."""

import contextlib
import socket

from harness.cell import LOCKD, PATIENCE, Cell
from harness.console import configure
from harness.rpc import parse_address
from harness.tap import case, main
from harness.web import get

SHIM = LOCKD.parents[1] / "tests" / "process" / "odd_libraries.so"


def with_shim(cell):
    return "env", f"LD_PRELOAD={SHIM}", f"LOCKD_TEST_ODD={cell.folder}"


def start(cell, oddity):
    """Starts a cell of one, and then turns on an oddity of shims/odd_libraries.c."""
    cell.init()
    cell.replicas[0].start(under=with_shim(cell))
    if not cell.plain:
        cell.restrict()
    master = cell.master()
    (cell.folder / oddity).touch()
    return master


def lose_connections(oddity, **http):
    """Of two connections, the first is closed without a reply, and the second is served."""
    with configure(Cell(count=1), **http) as cell:
        replica = start(cell, oddity)
        for _i in range(5):
            with socket.create_connection(parse_address(replica.http), 10 * PATIENCE) as first:
                first.sendall(b"GET /metrics HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n")
                assert get(replica, "/livez").status == 200
                with contextlib.suppress(ConnectionResetError):
                    assert first.recv(1) == b""
        assert replica.terminate() == 0


@case("pages are served if libmicrohttpd announces connections in its next run")
def _():
    for http in {}, {"tls": "optional"}:
        with configure(Cell(count=1), **http) as cell:
            replica = start(cell, "http-next")
            for path in "/livez", "/readyz", "/metrics":
                assert get(replica, path).status == 200
            assert replica.terminate() == 0


@case("a connection that libmicrohttpd announces late or never isn't taken for the next one")
def _():
    for oddity in "http-late", "http-silent":
        lose_connections(oddity)
        lose_connections(oddity, tls="optional")


@case("sessions get different ids while getrandom() fails")
def _():
    with Cell(count=1, plain=True) as cell, start(cell, "random").connect() as client:
        assert len({client.call("session.open")["session"] for _i in range(3)}) == 3


@case("a name that resolves to no address is an error")
def _():
    with Cell(count=1, plain=True) as cell:
        replica = cell.replicas[0]
        replica.init()
        replica.write_config(listen="nowhere.test:7400")
        (cell.folder / "resolver").touch()
        replica.start(wait=False, under=with_shim(cell))
        assert replica.wait_exit() > 0
        assert "nowhere.test" in replica.log(), replica.log()


main()

# SPDX-License-Identifier: Apache-2.0
"""haproxy.py -- a cell that clients reach only through HAProxy, configured as in the manual."""

from __future__ import annotations

import contextlib
import json
import pathlib
import socket
import subprocess
import sys
from collections.abc import Iterator
from typing import NamedTuple

from harness import manual
from harness.cell import Cell
from harness.forwarding import start
from harness.hidden import hidden
from harness.outcome import ok
from harness.programs import BUILD, ENVIRONMENT
from harness.rpc import parse_address
from harness.tap import wait_for

CLIENTS = pathlib.Path(__file__).with_name("clients.py")


class Balancer:
    def __init__(self, cell: Cell) -> None:
        self.cell = cell
        self.address = f"{cell.host}:{cell.port + 50}"
        self.statistics = f"{cell.host}:{cell.port + 51}"
        self.master_address = f"{cell.host}:{cell.port + 52}"  # Leads only to the master.

    def config(self) -> str:
        text = manual.blocks(manual.section("operating/balancers.md", "HAProxy"), "haproxy")[0]
        for replica in self.cell.replicas:
            text = text.replace(f"10.0.0.{replica.number}:7400 check port 7600",
                                f"{replica.client} check port {parse_address(replica.http)[1]}")
        second = "listen master" + text.partition("listen lockd")[2].replace("/readyz", "/masterz")
        return "\n".join([f"global\n    stats socket ipv4@{self.statistics}",
                          text.replace("bind :7400", f"bind {self.address}"),
                          second.replace("bind :7400", f"bind {self.master_address}"), ""])

    def servers_up(self, section: str) -> set[int]:
        try:
            with socket.create_connection(parse_address(self.statistics)) as connection:
                connection.sendall(b"show stat\n")
                table = connection.makefile().read()
        except ConnectionRefusedError:
            return set()
        rows = [row.split(",") for row in table.splitlines() if row.startswith(f"{section},a")]
        return {int(row[1][1:]) for row in rows if row[17] == "UP"}

    def await_all_replicas(self) -> None:
        def agree() -> bool:
            masters = {(replica.status() or {}).get("master_id") for replica in self.cell.replicas}
            return masters == {self.cell.master().number}

        wait_for("all replicas to follow one master", agree)
        wait_for("HAProxy to use all replicas",
                 lambda: len(self.servers_up("lockd")) == len(self.cell.replicas))

    def await_master(self) -> None:
        wait_for("HAProxy to find the master",
                 lambda: self.servers_up("master") == {self.cell.master().number})


@contextlib.contextmanager
def balanced(cell: Cell) -> Iterator[Balancer]:
    """Starts the cell and HAProxy.  The advertised addresses never answer."""
    start(cell)
    balancer, path = Balancer(cell), cell.folder / "haproxy.cfg"
    path.write_text(balancer.config())
    with hidden(cell, silent=True), open(cell.folder / "haproxy.log", "wb") as log, \
            subprocess.Popen(["setpriv", "--pdeathsig", "KILL", "haproxy", "-db", "-f", path],
                             stdin=subprocess.DEVNULL, stdout=log, stderr=log) as process:
        try:
            balancer.await_all_replicas()
            yield balancer
        finally:
            process.kill()


class Report(NamedTuple):
    gap_s: float  # The longest time between two grants of a lock, since the previous report.
    lost: int  # Locks that their holders have lost, since the start.
    unknown: int  # Puts with an unknown outcome, since the start.


class Clients:
    """The process of clients.py, which holds its locks from the start of the `with` block."""

    def __init__(self, balancer: Balancer, lease_s: float) -> None:
        self.balancer = balancer
        self.process = subprocess.Popen(
            [sys.executable, str(CLIENTS), balancer.address, str(lease_s)], text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            env={**ENVIRONMENT, "PYTHONPATH": str(BUILD / "libclient" / "python")})

    def __enter__(self) -> Clients:
        self.report()
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.communicate()

    def report(self) -> Report:
        assert self.process.stdin is not None and self.process.stdout is not None
        print(file=self.process.stdin, flush=True)
        line = self.process.stdout.readline()
        assert line, "the clients have failed"
        return Report(**json.loads(line))

    def kill_master(self) -> Report:
        """Returns once the replica is back."""
        master = self.balancer.cell.master()
        self.report()
        master.kill()
        report = self.report()
        master.start()
        self.balancer.await_all_replicas()
        return report

    def transfer(self) -> Report:
        self.report()
        ok(self.balancer.cell.transfer())
        report = self.report()
        self.balancer.await_all_replicas()
        return report

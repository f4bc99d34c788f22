# SPDX-License-Identifier: Apache-2.0
"""two_sites.py -- a main site and a far site in network namespaces, with delayed links between.

Each replica, and the clients of each site, have a namespace.  The proxy of the chaos tests delays
the links, because many kernels lack netem.  It delays all bytes, but not TCP's handshake.
"""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import subprocess
import sys
import urllib.request
from collections.abc import Iterator
from typing import Any

from chaos.net import DIRECT, Network, must
from harness import forwarding
from harness.cell import STEADY, Cell, Replica
from harness.programs import BUILD, ENVIRONMENT
from harness.tap import PATIENCE, wait_for

MAIN, FAR = DIRECT, "far"  # The hosts of the clients.
PROGRAM = pathlib.Path(__file__).with_name("program.py")
_INSIDE = "LOCKD_TEST_SITES"
_PROBE = """mount -t tmpfs none /run && ip netns add far && ip link add near type veth &&
    nft 'add table ip t; add chain ip t c { type nat hook prerouting priority 0; }'"""


def enter_namespaces() -> bool:
    """Runs this program again in a network and a mount namespace of its own.  Returns whether it
    is in them."""
    apart = ["unshare", "--net", "--mount"]
    if os.environ.get(_INSIDE) != str(os.getpid()):
        if subprocess.run([*apart, "sh", "-c", _PROBE], capture_output=True,
                          check=False).returncode != 0:
            return False
        os.environ[_INSIDE] = str(os.getpid())
        os.execvp(apart[0], [*apart, sys.executable, *sys.argv])
    must("mount", "-t", "tmpfs", "none", "/run")
    must("ip", "link", "set", "lo", "up")
    return True


def gets(replica: Replica) -> int:
    """The number of node.get that the replica itself has answered with a file."""
    with urllib.request.urlopen(f"http://{replica.http}/metrics", timeout=PATIENCE * 10) as page:
        lines = page.read().decode().splitlines()
    head = 'lockd_requests_total{method="node.get",outcome="ok"}'
    return sum(int(line.split()[1]) for line in lines if line.startswith(head))


class Program:
    """A client with the Python package; see program.py."""

    def __init__(self, endpoints: str, enter: tuple[str, ...] = (), style: str = "threads") -> None:
        self.process = subprocess.Popen(
            [*enter, "setpriv", "--pdeathsig", "KILL", sys.executable, PROGRAM, endpoints, style],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
            env={**ENVIRONMENT, "PYTHONPATH": str(BUILD / "libclient" / "python")})

    def close(self) -> None:
        self.process.kill()
        self.process.communicate()

    def __call__(self, *command: Any) -> Any:
        assert self.process.stdin is not None and self.process.stdout is not None
        print(json.dumps(command), file=self.process.stdin, flush=True)
        line = self.process.stdout.readline()
        assert line, f"the program has failed at {command}"
        return json.loads(line)

    def await_reads_at(self, replica: Replica, name: str) -> None:
        def is_there() -> bool:
            before = gets(replica)
            self("get", name, "stale")
            return gets(replica) > before

        wait_for(f"a read at {replica}", is_there, 30)


class Machine(Replica):
    def __init__(self, cell: SiteCell, number: int) -> None:
        self.network = cell.sites.network
        super().__init__(cell, number, self.network.new_address())
        self.name = f"{cell.name}{number}"
        self.enter = self.network.enter(self.name)
        self.network.add(self.name, self.host, cell.name, self.client, self.peer,
                         forwarding=self.client)
        self.network.listen(self.name, True)


class SiteCell(Cell):
    """A protected cell with three voters at the main site."""

    def __init__(self, sites: Sites, name: str) -> None:
        self.sites = sites
        super().__init__(3, name, **STEADY)

    def new_replica(self, number: int) -> Machine:
        return Machine(self, number)

    def far_machine(self) -> Machine:
        machine = self.new_replica(4)
        self.sites.far.add(machine.name)
        self.sites.connect()
        return machine


class Sites:
    def __init__(self, stack: contextlib.ExitStack, round_trip_ms: int) -> None:
        self.stack = stack
        self.round_trip_ms = round_trip_ms
        self.network = stack.enter_context(contextlib.closing(Network(seed=1, tls=True)))
        self.network.add(FAR, self.network.new_address())
        self.far = {FAR}

    def start_cell(self, name: str) -> SiteCell:
        cell = self.stack.enter_context(SiteCell(self, name))
        self.connect()
        forwarding.start(cell)
        return cell

    def _set_links(self, rule: str, host: str = "") -> None:
        for link in self.network.links:
            if (link.source in self.far) != (link.target in self.far) and \
                    host in ("", link.source, link.target):
                for direction in ("forth", "back"):
                    self.network.command(f"set {link.name} {direction} {rule}")

    def connect(self) -> None:
        self._set_links(f"delay={self.round_trip_ms // 2}")

    def cut(self, host: str = "") -> None:
        """Stops all traffic between the sites, or only that of one host."""
        self._set_links("stall=1", host)

    def program(self, host: str, endpoints: str, style: str = "threads") -> Program:
        return self.stack.enter_context(
            contextlib.closing(Program(endpoints, self.network.enter(host), style)))


@contextlib.contextmanager
def two_sites(round_trip_ms: int) -> Iterator[Sites]:
    with contextlib.ExitStack() as stack:
        yield Sites(stack, round_trip_ms)

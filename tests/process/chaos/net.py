# SPDX-License-Identifier: Apache-2.0
"""net.py -- hosts in network namespaces, and the faults of the network between them.

Each host has one interface, a veth pair to the hub: the namespace of this process.  The firewall
of the hub redirects each connection between two hosts to proxy.c, which has a port for each
source and target.  So both sides use their real addresses, and a new member needs no special
configuration.  The firewall also drops packets.  The hub's own connections bypass the proxy.
"""

from __future__ import annotations

import subprocess
from collections.abc import Sequence
from typing import Any, NamedTuple

from harness.programs import BUILD
from harness.tap import PATIENCE

PROXY = BUILD / "tests" / "process" / "chaos" / "proxy"
HUB = "10.77.255.1"
# The hosts of clients; gates.py describes the last two.
DIRECT, ASKING, LISTENED = CLIENT_HOSTS = ("clients", "asking", "listened")

_TABLE = """
table ip chaos {
    set masters { type ipv4_addr; }
    chain lead { type nat hook prerouting priority dstnat; }
    chain inward { type filter hook prerouting priority raw; }
    chain outward { type filter hook postrouting priority 0; }
}
"""


def must(*command: Any, lines: Sequence[str] = ()) -> None:
    """Runs a command that must succeed, with these lines as its input."""
    subprocess.run([str(word) for word in command], check=True, text=True,
                   input="".join(f"{line}\n" for line in lines))


class Host(NamedTuple):
    name: str
    cell: str | None  # None: it has only clients.
    client: str  # HOST:PORT
    peer: str
    forwarding: str  # A port for clients that forwards all its connections.


class Link(NamedTuple):
    name: str
    source: str
    target: str
    peers: bool  # It leads to the port for replicas.


class Forwarded(NamedTuple):
    """About the connections that followers have opened for clients."""

    connections: int
    size: int  # In bytes.
    hit: int  # By a fault of the proxy.
    links: list[str]  # Those that carry one now.


class Network:
    """It begins with CLIENT_HOSTS."""

    def __init__(self, seed: int, tls: bool) -> None:
        must("ip", "-batch", "-", lines=["link set lo up", f"addr add {HUB}/32 dev lo"])
        must("nft", "-f", "-", lines=[_TABLE])
        self.tls = tls
        self.hosts: list[Host] = []
        self.links: list[Link] = []
        self.listening: set[str] = set()  # Hosts whose process runs.
        self.narrowed: set[str] = set()
        self.proxy = subprocess.Popen([PROXY, str(seed)], stdin=subprocess.PIPE,
                                      stdout=subprocess.PIPE, bufsize=0)
        for name in CLIENT_HOSTS:
            self.add(name, self.new_address())

    def close(self) -> None:
        self.proxy.communicate(timeout=PATIENCE * 10)
        must("ip", "-batch", "-", lines=[f"addr del {HUB}/32 dev lo", *(
            f"{what} del {host.name}" for host in self.hosts for what in ("link", "netns"))])
        must("nft", "delete", "table", "ip", "chaos")

    def command(self, line: str) -> None:
        """Sends a command to proxy.c."""
        self.proxy.stdin.write(line.encode() + b"\n")

    def forwarded(self) -> Forwarded:
        self.command("count forwarded")
        words = self.proxy.stdout.readline().decode().split()
        return Forwarded(int(words[0]), int(words[1]), int(words[2]), words[3:])

    # ----------------------------------------------------------------- hosts

    def new_address(self) -> str:
        return f"10.77.0.{len(self.hosts) + 1}"

    @staticmethod
    def enter(name: str) -> tuple[str, ...]:
        """The words before a command that is to run on this host."""
        return ("nsenter", f"--net=/run/netns/{name}")

    def add(self, name: str, address: str, cell: str | None = None, client: str = "",
            peer: str = "", forwarding: str = "") -> None:
        """Makes a host.  Within a cell, links lead to `peer`, and from elsewhere to `client`."""
        must("ip", "-batch", "-", lines=[
            f"netns add {name}", f"link add {name} type veth peer name eth0 netns {name}",
            f"link set {name} up", f"route add {address}/32 dev {name} src {HUB}"])
        must("ip", "-n", name, "-batch", "-", lines=[
            "link set lo up", "link set eth0 up", f"addr add {address}/32 dev eth0",
            f"route add {HUB} dev eth0", f"route add default via {HUB} dev eth0"])
        new = Host(name, cell, client, peer, forwarding)
        must("nft", "-f", "-", lines=[
            f"add chain ip chaos from_{name}", f"add chain ip chaos to_{name}",
            f"add rule ip chaos inward iifname {name} jump from_{name}",
            f"add rule ip chaos outward oifname {name} jump to_{name}",
            *(self._link(source, target) for old in self.hosts
              for source, target in ((old, new), (new, old)) if target.cell is not None)])
        self.hosts.append(new)

    def _link(self, source: Host, target: Host) -> str:
        """Gives the proxy a link; returns the rule that redirects connections to it."""
        link = Link(f"{source.name}-{target.name}", source.name, target.name,
                    source.cell == target.cell)
        here = f"{HUB}:{20000 + len(self.links)}"
        dialed = target.peer if link.peers else target.client
        there = target.forwarding if source.name == LISTENED else dialed
        self.links.append(link)
        self.command(f"link {link.name} {here} {there} "
                     f"{'frames' if link.peers or self.tls else 'bytes'}")
        if target.name in self.listening:
            self.command(f"up {link.name}")
        address, port = dialed.split(":")
        return (f"add rule ip chaos lead iifname {source.name} ip daddr {address} tcp dport {port} "
                f"dnat to {here}")

    def listen(self, name: str, running: bool) -> None:
        """While no process runs on a host, the proxy refuses connections, as the host would."""
        (self.listening.add if running else self.listening.discard)(name)
        for link in self.links:
            if link.target == name:
                self.command(f"{'up' if running else 'down'} {link.name}")

    def share_port(self, port: int) -> None:
        """Makes a port on the loopback interface of DIRECT appear on the other clients' hosts."""
        for name in (ASKING, LISTENED):
            self.command(f"tunnel {name}-{port} /run/netns/{name} /run/netns/{DIRECT} {port}")

    def bar_masters(self, silent: bool) -> None:
        """Drops or refuses new connections from ASKING and LISTENED to those of set_masters()."""
        match = f"iifname {{ {ASKING}, {LISTENED} }} ip daddr @masters tcp flags == syn"
        must("nft", f"insert rule ip chaos inward {match} drop" if silent
             else f"insert rule ip chaos lead {match} dnat to {HUB}:1")

    def set_masters(self, addresses: Sequence[str]) -> None:
        must("nft", "-f", "-", lines=["flush set ip chaos masters", *(
            f"add element ip chaos masters {{ {address} }}" for address in addresses)])

    # ---------------------------------------------------------------- faults

    def drop(self, name: str, directions: Sequence[str], percent: int) -> None:
        sample = f"numgen random mod 100 < {percent}" if percent < 100 else ""
        must("nft", "-f", "-", lines=[f"add rule ip chaos {direction}_{name} {sample} drop"
                                      for direction in directions])

    def pass_all(self, name: str) -> None:
        must("nft", f"flush chain ip chaos from_{name}; flush chain ip chaos to_{name}")

    def narrow(self, name: str) -> None:
        self.narrowed.add(name)
        must("tc", *f"qdisc add dev {name} root tbf rate 400kbit burst 16k latency 300ms".split())

    def widen(self, name: str) -> None:
        self.narrowed.remove(name)
        must("tc", "qdisc", "del", "dev", name, "root")

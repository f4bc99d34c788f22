# SPDX-License-Identifier: Apache-2.0
"""networks.py -- what lies between a client and its cell: an uplink, and a name server."""

from __future__ import annotations

import contextlib
import socket
import threading
import time
from typing import Callable

from harness.rpc import parse_address
from harness.tap import Skip

PIECE = 4000


def _spawn(work: Callable[..., object], *arguments: object) -> None:
    threading.Thread(target=work, args=arguments, daemon=True).start()


class Uplink(contextlib.AbstractContextManager):
    """Forwards the connections to `address`.  Like a router, it buffers more than it can send."""

    def __init__(self, target: str) -> None:
        self.target = parse_address(target)
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        self.bytes_per_s = 0.0  # Toward the cell; 0: no limit.
        self.delay_s = 0.0  # Before each piece toward the cell.
        self.on_reply: Callable[[], object] = lambda: None  # Before each piece toward the client.
        self.state = "up"
        self.sockets: list[socket.socket] = []
        self.lost: set[socket.socket] = set()
        _spawn(self._accept)

    def __exit__(self, *_: object) -> None:
        self.refuse()
        self.listener.shutdown(socket.SHUT_RDWR)
        for each in self.listener, *self.sockets:
            each.close()

    def forget(self) -> None:
        """Loses all further bytes of the present connections, as after a NAT's timeout."""
        self.lost.update(self.sockets)

    def cut(self) -> None:
        """Also loses the bytes of new connections, as with a frozen replica."""
        self.state = "cut"
        self.forget()

    def refuse(self) -> None:
        """Closes all connections, as with a dead replica."""
        self.state = "refusing"
        for each in list(self.sockets):
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)

    def mend(self) -> None:
        self.state = "up"

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                near = self.listener.accept()[0]
                if self.state == "cut":
                    self.sockets.append(near)
                elif self.state == "refusing" or not self._join(near):
                    near.close()

    def _join(self, near: socket.socket) -> bool:
        try:
            far = socket.create_connection(self.target)
        except OSError:
            return False
        self.sockets += [near, far]
        for source, sink in (near, far), (far, near):
            source.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            _spawn(self._copy, source, sink, source is near)
        return True

    def _copy(self, source: socket.socket, sink: socket.socket, is_up: bool) -> None:
        with contextlib.suppress(OSError):
            while (data := source.recv(PIECE)) and source not in self.lost:
                if not is_up:
                    self.on_reply()
                time.sleep(self.delay_s if is_up else 0)
                sink.sendall(data)
                if is_up and self.bytes_per_s:
                    time.sleep(len(data) / self.bytes_per_s)
        with contextlib.suppress(OSError):
            if source not in self.lost:
                sink.shutdown(socket.SHUT_RDWR)


class NameServer(contextlib.AbstractContextManager):
    """Answers after `delay_s` that every name has these IPv4 addresses."""

    def __init__(self, host: str, addresses: list[str], delay_s: float = 0) -> None:
        self.host, self.addresses, self.delay_s = host, addresses, delay_s
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        try:
            self.socket.bind((host, 53))
        except PermissionError:
            self.socket.close()
            raise Skip("a name server needs root") from None
        _spawn(self._serve)

    def __exit__(self, *_: object) -> None:
        self.socket.sendto(b"", (self.host, 53))

    def under(self) -> list[str]:
        """The words before a command that is to use only this server."""
        return ["unshare", "--mount", "sh", "-ec",
                f"file=$(mktemp); echo 'nameserver {self.host}\noptions timeout:20' >$file; "
                'chmod a+r $file; mount --bind $file /etc/resolv.conf; rm $file; exec "$@"', "sh"]

    def _serve(self) -> None:
        with self.socket:
            while (received := self.socket.recvfrom(512))[0]:
                _spawn(self._answer, *received)

    def _answer(self, query: bytes, sender: tuple[str, int]) -> None:
        question = query[12:query.index(0, 12) + 5]
        wants_ipv4 = question[-4:-2] == b"\0\1"
        # Each record points to the question's name, has the type A, and may not be cached.
        records = [bytes.fromhex("c00c 0001 0001 00000000 0004") + socket.inet_aton(address)
                   for address in self.addresses if wants_ipv4]
        header = query[:2] + bytes.fromhex(f"8180 0001 {len(records):04x} 0000 0000")
        time.sleep(self.delay_s)
        with contextlib.suppress(OSError):
            self.socket.sendto(header + question + b"".join(records), sender)

# SPDX-License-Identifier: Apache-2.0
"""load.py -- clients that fill a cell quickly: they pipeline requests, and parse few replies."""

from __future__ import annotations

import contextlib
import itertools
import json
import selectors
import socket
import threading
import time
from typing import Iterable, Iterator, TypeVar

from harness import zookeeper as zk
from harness.cell import Cell
from harness.rpc import parse_address

PATIENCE_S = 300
LONG_LEASE_MS = 60000
SHORT_LEASE_MS = 10000  # A loaded master stretches only leases of 12 s or more.
WINDOW = 250  # A session may leave 256 outcomes unacknowledged.
T = TypeVar("T")


class Failed(Exception):
    """The cell refused a request, or closed the connection."""


def batches(things: Iterable[T], size: int) -> Iterator[list[T]]:
    iterator = iter(things)
    while batch := list(itertools.islice(iterator, size)):
        yield batch


class Link:
    """A connection.  The parameters of a request are the members of a JSON object, as text."""

    def __init__(self, address: str) -> None:
        self.socket = socket.create_connection(parse_address(address), PATIENCE_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def send(self, method: str, requests: Iterable[str]) -> None:
        self.socket.sendall("".join(
            f'{{"jsonrpc":"2.0","id":{n},"method":"{method}","params":{{{params}}}}}\n'
            for n, params in enumerate(requests)).encode())

    def receive(self, count: int) -> list[bytes]:
        pieces = []
        while count > 0:
            pieces.append(self.socket.recv(1 << 18))
            if not pieces[-1]:
                raise Failed("the master closed a connection")
            count -= pieces[-1].count(b"\n")
        return b"".join(pieces).splitlines()

    def run(self, method: str, requests: Iterable[str], window: int = WINDOW,
            harmless: bytes = b"\n") -> Iterator[bytes]:
        """Yields the replies in any order, and repeats requests that were refused for now."""
        for batch in batches(requests, window):
            give_up = time.monotonic() + PATIENCE_S
            while batch:
                self.send(method, batch)
                again = []
                for reply in self.receive(len(batch)):
                    if b'"error"' not in reply or harmless in reply:
                        yield reply
                    elif b'"retry_ms"' in reply and time.monotonic() < give_up:
                        again.append(batch[json.loads(reply)["id"]])
                    else:
                        raise Failed(f"{method}: {json.loads(reply)['error']['message']}")
                batch = again
                time.sleep(0.05 if again else 0)

    def do(self, method: str, requests: Iterable[str], window: int = WINDOW,
           harmless: bytes = b"\n") -> None:
        for _ in self.run(method, requests, window, harmless):
            pass

    def open_sessions(self, requests: Iterable[str]) -> list[Session]:
        return [Session(json.loads(reply)["result"]["session"])
                for reply in self.run("session.open", requests)]


class Session:
    def __init__(self, key: str) -> None:
        self.member = f'"session":"{key}"'
        self.last = 0

    def number(self, requests: Iterable[str]) -> Iterator[str]:
        """Numbers requests for one call of Link.run(), and acknowledges each earlier window."""
        for batch in batches(requests, WINDOW):
            ack = f'"ack":[{self.last}],' if self.last else ""
            for params in batch:
                self.last += 1
                yield f'{ack}{self.member},"request":{self.last}{"," if params else ""}{params}'


class Clients:
    """The connections and sessions of one run.  Threads renew the sessions in `kept`, and read
    the sockets that were given to drain()."""

    def __init__(self, cell: Cell) -> None:
        self.cell = cell
        self.master = cell.master()
        self.sockets: list[socket.socket] = []
        self.kept: dict[int, list[Session]] = {LONG_LEASE_MS: [], SHORT_LEASE_MS: []}
        self.pinged: list[socket.socket] = []
        self.drained = selectors.DefaultSelector()
        self.done = threading.Event()
        self.link = self.connect()
        self.threads = [threading.Thread(target=self._drain),
                        *(threading.Thread(target=self._renew, args=(ms,)) for ms in self.kept)]
        for thread in self.threads:
            thread.start()

    def close(self) -> None:
        """Call it once the replicas are gone, so that no thread waits for them."""
        self.done.set()
        for thread in self.threads:
            thread.join()
        for each in self.sockets:
            each.close()
        self.drained.close()

    def connect(self) -> Link:
        link = Link(self.master.client)
        self.sockets.append(link.socket)
        return link

    def connect_zookeeper(self) -> zk.Client:
        client = zk.Client(self.master.zookeeper)
        client.socket.settimeout(PATIENCE_S)
        self.sockets.append(client.socket)
        return client

    def sessions(self, count: int, lease_ms: int = LONG_LEASE_MS) -> list[Session]:
        opened = self.link.open_sessions([f'"lease_ms":{lease_ms}'] * count)
        self.kept[lease_ms] += opened
        return opened

    def drain(self, each: socket.socket, ping: bool = False) -> None:
        self.drained.register(each, selectors.EVENT_READ, each)
        if ping:
            self.pinged.append(each)

    def hang_up(self) -> None:
        for each in self.sockets:
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)

    def _drain(self) -> None:
        room = bytearray(1 << 20)
        while not self.done.is_set():
            for key, _ in self.drained.select(0.1):
                with contextlib.suppress(OSError):
                    if key.data.recv_into(room) > 0:
                        continue
                self.drained.unregister(key.data)

    def _renew(self, lease_ms: int) -> None:
        while not self.done.wait(lease_ms / 5000):
            for each in self.pinged if lease_ms == LONG_LEASE_MS else ():
                with contextlib.suppress(OSError):
                    each.sendall(zk.sized(zk.ints(zk.PING_XID, zk.ping().code)))
            master = self.cell.find_master() if self.kept[lease_ms] else None
            if master is not None:
                with contextlib.suppress(OSError, Failed):
                    link = Link(master.client)
                    with link.socket:
                        link.do("session.keepalive", [s.member for s in self.kept[lease_ms]],
                                harmless=b"session_expired")

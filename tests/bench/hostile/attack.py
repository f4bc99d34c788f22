# SPDX-License-Identifier: Apache-2.0
"""attack.py -- a hostile client with many connections in one thread.

It shares the machine with the cell, so it must not slow the cell down by using the processors.
Therefore it prepares its bytes once, sends them at a limited rate, and lets the kernel discard
the answers (MSG_TRUNC).
"""

import collections
import dataclasses
import errno
import select
import socket
import threading
import time

from harness.rpc import parse_address

WIRE = 12_500_000  # Bytes a second in each direction: 100 Mbit/s.
TICK_S = 0.01
PIECE = 64 * 1024  # Bytes of one send at most, so that connections take turns.
CLOSED = select.EPOLLRDHUP | select.EPOLLHUP | select.EPOLLERR


@dataclasses.dataclass(frozen=True)
class Attack:
    """What a hostile client does.  Rates are totals of all its connections."""

    name: str
    connections: int              # Number to hold open; closed ones are replaced.
    opened_per_s: int = 500       # New connections a second, at most.
    life_s: float = float("inf")  # The attacker closes a connection after this time.
    greeting: bytes = b""         # Sent once on each connection.
    payload: bytes = b""          # Sent repeatedly after the greeting.
    bytes_per_s: int = 0          # Rate of the payload.
    read_per_s: int = WIRE        # Bytes of answers read a second, at most.


class Link:
    """A non-blocking connection, and what it has sent of greeting and payload."""

    def __init__(self, address, attack):
        self.socket = socket.socket()
        self.socket.setblocking(False)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, PIECE)
        self.socket.connect_ex(address)
        self.greeting = memoryview(attack.greeting)
        self.payload = memoryview(attack.payload)
        self.at = 0
        self.opened = time.monotonic()

    def send(self, limit):
        """Sends up to `limit` bytes of payload, or the greeting; returns the number of bytes."""
        if self.greeting:
            sent = self.socket.send(self.greeting)
            self.greeting = self.greeting[sent:]
        elif not self.payload:
            return 0
        else:
            sent = self.socket.send(self.payload[self.at:self.at + limit])
            self.at = (self.at + sent) % len(self.payload)
        return sent


class Attacker:
    """`with Attacker(attack, addresses):` attacks these addresses until the end of the `with`."""

    def __init__(self, attack, addresses):
        self.attack = attack
        self.addresses = [parse_address(address) for address in addresses]
        self.links = collections.OrderedDict()  # {descriptor: link}, oldest first.
        self.senders = collections.deque()      # Links, in the order of their turns to send.
        self.epoll = select.epoll()
        self.waste = bytearray(PIECE)           # For recv(MSG_TRUNC), which copies nothing.
        self.stop = threading.Event()
        self.thread = threading.Thread(target=self._run, daemon=True)
        self.opened = self.ended = self.sent = self.read = 0

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.stop.set()
        self.thread.join()
        for number in list(self.links):
            self._close(number)
        self.epoll.close()

    def _run(self):
        last = time.monotonic()
        credit = {"open": 0.0, "send": 0.0, "read": 0.0}
        while not self.stop.wait(TICK_S):
            now = time.monotonic()
            passed, last = min(now - last, 0.1), now  # A late thread doesn't catch up.
            credit["open"] = min(credit["open"], 1) + self.attack.opened_per_s * passed
            credit["send"] = min(credit["send"], 1) + self.attack.bytes_per_s * passed
            credit["read"] = min(credit["read"], 1) + self.attack.read_per_s * passed
            credit["read"] -= self._receive(int(credit["read"]))
            self._close_old(now)
            credit["open"] -= self._open(int(credit["open"]))
            credit["send"] -= self._send(int(credit["send"]))

    def _close(self, number):
        self.links.pop(number).socket.close()

    def _receive(self, limit):
        """Reads up to `limit` bytes, and closes links that the cell has closed.

        epoll returns ready links in turn, so none starves."""
        read = 0
        for number, events in self.epoll.poll(0, 256):
            if events & CLOSED:
                self._close(number)
                self.ended += 1
            elif read < limit:
                read += self._discard(self.links[number].socket, min(PIECE, limit - read))
        self.read += read
        return read

    def _discard(self, connection, size):
        try:
            return connection.recv_into(self.waste, size, socket.MSG_TRUNC)
        except (BlockingIOError, ConnectionError):
            return 0

    def _close_old(self, now):
        while self.links:
            number, oldest = next(iter(self.links.items()))
            if now - oldest.opened < self.attack.life_s:
                return
            self._close(number)

    def _open(self, limit):
        count = max(0, min(limit, self.attack.connections - len(self.links)))
        for _ in range(count):
            address = self.addresses[self.opened % len(self.addresses)]
            try:
                link = Link(address, self.attack)
            except OSError as error:
                if error.errno not in (errno.EMFILE, errno.ENFILE):
                    raise
                return limit  # The attacker itself has no descriptors left.
            number = link.socket.fileno()
            self.epoll.register(number, CLOSED | (select.EPOLLIN if self.attack.read_per_s else 0))
            self.links[number] = link
            if self.attack.greeting or self.attack.payload:
                self.senders.append(link)
            self.opened += 1
        return count

    def _send(self, limit):
        """Lets links send in turn, up to `limit` bytes or until no socket takes more."""
        sent = idle = 0
        share = max(1, min(PIECE, limit // max(1, len(self.senders))))
        while sent < limit and idle < len(self.senders):
            link = self.senders.popleft()
            if link.socket.fileno() < 0:
                continue
            try:
                took = link.send(min(share, limit - sent))
            except BlockingIOError:
                took = 0
            except OSError:
                took = 0  # _receive() will close the link.
            self.senders.append(link)
            idle = 0 if took else idle + 1
            sent += took
        self.sent += sent
        return sent

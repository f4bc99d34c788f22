# SPDX-License-Identifier: Apache-2.0
"""zookeeper.py -- a minimal client of ZooKeeper's protocol.

    with Cell(zookeeper=True) as cell, zk.Client(cell.start().zookeeper) as client:
        client.ok(zk.create("/a", b"1"))
        data, stat = client.ok(zk.get_data("/a", watch=True))
        assert client.call(zk.delete("/b")).error == zk.NO_NODE
        client.send(zk.set_data("/a", b"2"), zk.exists("/a"))    # Pipelined.
        first, second = client.reply(), client.reply()
        assert client.take_events() == [(zk.CHANGED, "/a")]

The client checks no argument, never reconnects and sends no pings of its own, so a test decides
every byte.  It does check that each reply is the next one due, and has no bytes left over.
"""

from __future__ import annotations

import base64
import collections
import hashlib
import socket
import ssl
import struct
from typing import Any, Callable, NamedTuple, Optional, Sequence

from harness.rpc import Closed, parse_address
from harness.tap import PATIENCE

# Errors.
OK, SYSTEM_ERROR, INCONSISTENT, MARSHALLING, UNIMPLEMENTED, BAD_ARGUMENTS = 0, -1, -2, -5, -6, -8
NO_NODE, NO_AUTH, BAD_VERSION, EPHEMERAL_PARENT = -101, -102, -103, -108
NODE_EXISTS, NOT_EMPTY, SESSION_EXPIRED, INVALID_ACL, AUTH_FAILED = -110, -111, -112, -114, -115
SESSION_MOVED, NO_WATCHER, RECONFIG_DISABLED, QUOTA_EXCEEDED = -118, -121, -123, -125
# Kinds of nodes.
(PERSISTENT, EPHEMERAL, SEQUENTIAL, EPHEMERAL_SEQUENTIAL, CONTAINER, WITH_TTL,
 SEQUENTIAL_WITH_TTL) = range(7)
# Events.
CREATED, DELETED, CHANGED, CHILDREN_CHANGED = range(1, 5)
# Permissions.
READ, WRITE, CREATE, DELETE, ADMIN, ALL = 1, 2, 4, 8, 16, 31
# Kinds of watches, for check_watches() and remove_watches().
CHILD_WATCH, DATA_WATCH, ANY_WATCH, PERSISTENT_WATCH, RECURSIVE_WATCH = range(1, 6)

EVENT_XID, PING_XID, AUTH_XID, WATCHES_XID = -1, -2, -4, -8
CONNECTED = 3  # The state in every event that a server sends.
ANY_VERSION = -1
NO_PASSWORD = bytes(16)

Acl = Sequence[tuple[int, Optional[str], Optional[str]]]  # Permissions, scheme and id.
OPEN: Acl = ((ALL, "world", "anyone"),)


class Stat(NamedTuple):
    czxid: int
    mzxid: int
    ctime: int
    mtime: int
    version: int
    cversion: int
    aversion: int
    owner: int
    size: int
    children: int
    pzxid: int


class Reply(NamedTuple):
    zxid: int
    error: int
    value: Any  # None after an error.


class Event(NamedTuple):
    kind: int
    path: str
    zxid: int  # ZooKeeper before 3.9 sends -1.


# ----------------------------------------------------------------- encoding


def ints(*numbers: int) -> bytes:
    return struct.pack(f">{len(numbers)}i", *numbers)


def long(number: int) -> bytes:
    return struct.pack(">q", number)


def sized(value: bytes | str | None) -> bytes:
    """A string, a buffer or a whole packet."""
    if value is None:
        return ints(-1)
    raw = value.encode() if isinstance(value, str) else value
    return ints(len(raw)) + raw


def _acl(acl: Acl | None) -> bytes:
    if acl is None:
        return ints(-1)
    return ints(len(acl)) + b"".join(ints(rights) + sized(scheme) + sized(name)
                                     for rights, scheme, name in acl)


class Reader:
    """Decodes one packet."""

    def __init__(self, packet: bytes) -> None:
        self.packet, self.at = packet, 0

    def fields(self, layout: str) -> tuple[Any, ...]:
        values = struct.unpack_from(">" + layout, self.packet, self.at)
        self.at += struct.calcsize(">" + layout)
        return values

    def number(self) -> int:
        return self.fields("i")[0]

    def buffer(self) -> bytes | None:
        size = self.number()
        return None if size == -1 else self.fields(f"{size}s")[0]

    def text(self) -> str | None:
        raw = self.buffer()
        return None if raw is None else raw.decode()

    def texts(self) -> list[Any]:
        return [self.text() for _ in range(self.number())]

    def stat(self) -> Stat:
        return Stat(*self.fields("qqqqiiiqiiq"))

    def end(self) -> None:
        assert self.at == len(self.packet), f"bytes left over: {self.packet[self.at:][:60]!r}"


def digest(user_and_password: str) -> str:
    """The id in an ACL of the scheme `digest`."""
    hashed = base64.b64encode(hashlib.sha1(user_and_password.encode()).digest()).decode()
    return f"{user_and_password.partition(':')[0]}:{hashed}"


# ----------------------------------------------------------------- requests


class Request(NamedTuple):
    code: int
    body: bytes = b""
    xid: Optional[int] = None  # For the requests that have a fixed one.


def _results(reader: Reader) -> list[tuple[int, Any]]:
    """The error and the value of each operation of a multi."""
    results = []
    while True:
        code, done, error = reader.fields("i?i")
        if done:
            assert (code, error) == (-1, -1), (code, error)
            return results
        if code == -1:
            assert reader.number() == error
        results.append((error, _VALUES[code](reader) if code in _VALUES else None))


def _path_and_stat(reader: Reader) -> tuple[Any, Stat]:
    return reader.text(), reader.stat()


# How to decode the reply to each code.  The others have no body.
_VALUES: dict[int, Callable[[Reader], Any]] = {
    1: Reader.text, 3: Reader.stat, 4: lambda r: (r.buffer(), r.stat()), 5: Reader.stat,
    6: lambda r: ([(r.number(), r.text(), r.text()) for _ in range(r.number())], r.stat()),
    7: Reader.stat, 8: Reader.texts, 9: Reader.text, 12: lambda r: (r.texts(), r.stat()),
    14: _results, 15: _path_and_stat, 19: _path_and_stat, 21: _path_and_stat, 22: _results,
    102: Reader.buffer, 103: Reader.texts, 104: Reader.number, 106: Reader.number,
    107: lambda r: [(r.text(), r.text()) for _ in range(r.number())],
}


def create(path: str, data: bytes | None = b"", acl: Acl | None = OPEN, kind: int = PERSISTENT
           ) -> Request:
    """Returns the path."""
    return Request(1, sized(path) + sized(data) + _acl(acl) + ints(kind))


def create2(path: str, data: bytes | None = b"", acl: Acl | None = OPEN, kind: int = PERSISTENT
            ) -> Request:
    """Returns the path and the stat, like the next two."""
    return Request(15, create(path, data, acl, kind).body)


def create_container(path: str, data: bytes | None = b"", acl: Acl | None = OPEN,
                     kind: int = CONTAINER) -> Request:
    return Request(19, create(path, data, acl, kind).body)


def create_ttl(path: str, ttl_ms: int, data: bytes | None = b"", acl: Acl | None = OPEN,
               kind: int = WITH_TTL) -> Request:
    return Request(21, create(path, data, acl, kind).body + long(ttl_ms))


def delete(path: str, version: int = ANY_VERSION) -> Request:
    return Request(2, sized(path) + ints(version))


def exists(path: str, watch: bool = False) -> Request:
    return Request(3, sized(path) + bytes([watch]))


def get_data(path: str, watch: bool = False) -> Request:
    return Request(4, sized(path) + bytes([watch]))


def set_data(path: str, data: bytes | None, version: int = ANY_VERSION) -> Request:
    return Request(5, sized(path) + sized(data) + ints(version))


def get_acl(path: str) -> Request:
    return Request(6, sized(path))


def set_acl(path: str, acl: Acl | None, version: int = ANY_VERSION) -> Request:
    return Request(7, sized(path) + _acl(acl) + ints(version))


def get_children(path: str, watch: bool = False) -> Request:
    return Request(8, sized(path) + bytes([watch]))


def get_children2(path: str, watch: bool = False) -> Request:
    return Request(12, sized(path) + bytes([watch]))


def sync(path: str = "/") -> Request:
    return Request(9, sized(path))


def ping() -> Request:
    return Request(11, xid=PING_XID)


def check(path: str, version: int = ANY_VERSION) -> Request:
    return Request(13, sized(path) + ints(version))


def multi(*operations: Request) -> Request:
    """Returns a pair of error and value for each operation, like multi_read()."""
    return Request(14, b"".join(struct.pack(">i?i", each.code, False, -1) + each.body
                                for each in operations) + struct.pack(">i?i", -1, True, -1))


def multi_read(*operations: Request) -> Request:
    return Request(22, multi(*operations).body)


def reconfig(members: str) -> Request:
    return Request(16, sized(None) + sized(None) + sized(members) + long(-1))


def check_watches(path: str, kind: int = ANY_WATCH) -> Request:
    return Request(17, sized(path) + ints(kind))


def remove_watches(path: str, kind: int = ANY_WATCH) -> Request:
    return Request(18, sized(path) + ints(kind))


def add_auth(scheme: str, secret: bytes | str | None) -> Request:
    return Request(100, ints(0) + sized(scheme) + sized(secret), AUTH_XID)


def set_watches(zxid: int, data: Sequence[str] = (), missing: Sequence[str] = (),
                children: Sequence[str] = (), persistent: Sequence[str] | None = None,
                recursive: Sequence[str] | None = None) -> Request:
    """With either of the last two arguments, the request is setWatches2."""
    is_second = persistent is not None or recursive is not None
    lists = [data, missing, children, *([persistent or (), recursive or ()] if is_second else [])]
    body = b"".join(ints(len(paths)) + b"".join(map(sized, paths)) for paths in lists)
    return Request(105 if is_second else 101, long(zxid) + body, WATCHES_XID)


def sasl(token: bytes) -> Request:
    return Request(102, sized(token))


def get_ephemerals(prefix: str | None = "/") -> Request:
    return Request(103, sized(prefix))


def count_descendants(path: str) -> Request:
    """getAllChildrenNumber."""
    return Request(104, sized(path))


def add_watch(path: str, recursive: bool = False) -> Request:
    return Request(106, sized(path) + ints(recursive))


def who_am_i() -> Request:
    return Request(107)


def close_session() -> Request:
    return Request(-11)


# -------------------------------------------------------------- connections


class Connection:
    """A connection without a session.  `source` is the local address, such as "127.0.0.9"."""

    def __init__(self, address: str, context: ssl.SSLContext | None = None,
                 source: str | None = None) -> None:
        host, port = parse_address(address)
        self.socket = socket.create_connection((host, port), 10.0 * PATIENCE,
                                               (source, 0) if source else None)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if context is not None:
            self.socket = context.wrap_socket(self.socket, server_hostname=host)
        self.input = bytearray()

    def __enter__(self) -> Any:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Closes only the connection.  A session stays open."""
        self.socket.close()

    def write(self, raw: bytes) -> None:
        try:
            self.socket.sendall(raw)
        except (ConnectionError, ssl.SSLError) as error:
            raise Closed(str(error)) from None

    def _receive(self) -> bool:
        try:
            raw = self.socket.recv(1 << 18)
        except (ConnectionError, ssl.SSLError):
            return False
        self.input += raw
        return bool(raw)

    def packet(self) -> Reader:
        while len(self.input) < 4 or len(self.input) < 4 + int.from_bytes(self.input[:4], "big"):
            if not self._receive():
                raise Closed("the server closed the connection")
        end = 4 + int.from_bytes(self.input[:4], "big")
        packet = bytes(self.input[4:end])
        del self.input[:end]
        return Reader(packet)

    def rest(self) -> bytes:
        """Waits until the server closes the connection, and returns all unread bytes."""
        while self._receive():
            pass
        return bytes(self.input)


def word(address: str, letters: str, context: ssl.SSLContext | None = None) -> str:
    """The answer to a four-letter word."""
    with Connection(address, context) as connection:
        connection.write(letters.encode())
        return connection.rest().decode()


class Session(NamedTuple):
    id: int
    password: bytes


def handshake(session: Session = Session(0, NO_PASSWORD), timeout_ms: int = 60000, zxid: int = 0,
              read_only: bool | None = False) -> bytes:
    """A connection's first packet.  `read_only=None` omits the flag, as clients before 3.4 do."""
    return sized(ints(0) + long(zxid) + ints(timeout_ms) + long(session.id) +
                 sized(session.password) + (b"" if read_only is None else bytes([read_only])))


class Expired(Exception):
    """The server answered the handshake without a session."""


class Client(Connection):
    """Opens a session, or continues `session`.  Raises Closed if the server doesn't serve.

    `zxid` is the highest one in a reply so far.  `events` has those that preceded the last reply.
    """

    def __init__(self, address: str, session: Session = Session(0, NO_PASSWORD), *,
                 timeout_ms: int = 60000, zxid: int = 0, read_only: bool | None = False,
                 context: ssl.SSLContext | None = None, source: str | None = None) -> None:
        super().__init__(address, context, source)
        self.zxid, self.xid = zxid, 0
        self.due: collections.deque[tuple[int, int]] = collections.deque()  # Xids and codes.
        self.events: list[Event] = []
        try:
            self.write(handshake(session, timeout_ms, zxid, read_only))
            reader = self.packet()
            version, self.timeout_ms, number = reader.fields("iiq")
            self.session = Session(number, reader.buffer() or b"")
            self.read_only = reader.fields("?")[0] if reader.at < len(reader.packet) else None
            reader.end()
            assert version == 0, version
            if self.timeout_ms <= 0:
                raise Expired(self.session)
        except BaseException:
            self.close()
            raise

    def encode(self, request: Request) -> bytes:
        """Returns the request's packet, and expects a reply to it."""
        self.xid += request.xid is None
        xid = self.xid if request.xid is None else request.xid
        self.due.append((xid, request.code))
        return sized(ints(xid, request.code) + request.body)

    def send(self, *requests: Request) -> None:
        self.write(b"".join(map(self.encode, requests)))

    def receive(self) -> Reply | Event:
        """The next packet."""
        reader = self.packet()
        xid, zxid, error = reader.fields("iqi")
        if xid == EVENT_XID:
            kind, state, path = reader.number(), reader.number(), reader.text()
            reader.end()
            assert (error, state) == (OK, CONNECTED) and path is not None, (error, state, path)
            return Event(kind, path, zxid)
        due, code = self.due.popleft()
        assert xid == due, f"the reply to {xid} came in place of that to {due}"
        value = _VALUES[code](reader) if error == OK and code in _VALUES else None
        reader.end()
        self.zxid = max(self.zxid, zxid)
        return Reply(zxid, error, value)

    def reply(self) -> Reply:
        while isinstance(packet := self.receive(), Event):
            self.events.append(packet)
        return packet

    def call(self, request: Request) -> Reply:
        self.send(request)
        return self.reply()

    def ok(self, request: Request) -> Any:
        """The value of a request that must succeed."""
        reply = self.call(request)
        assert reply.error == OK, f"error {reply.error} for {repr(request)[:200]}"
        return reply.value

    def take_events(self) -> list[tuple[int, str]]:
        """The kinds and paths of the events of all changes so far that weren't taken yet."""
        self.ok(sync())
        events, self.events = self.events, []
        return [(event.kind, event.path) for event in events]

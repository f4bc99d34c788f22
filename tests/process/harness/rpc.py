# SPDX-License-Identifier: Apache-2.0
"""rpc.py -- a minimal client of the client protocol.

It deliberately uses no code of the product: tests that used the library would
not notice a mistake that daemon and library share.
"""

import collections
import json
import socket
import ssl
import time

from harness.tap import PATIENCE


# "host:port": the ssl.SSLContext for connections to a port with TLS.
SECURE = {}


class RpcError(Exception):
    """The cell answered with an error.  The request was not executed, unless
    `name` is unknown_outcome."""

    def __init__(self, error):
        super().__init__(error)
        self.code = error.get("code")
        self.message = error.get("message", "")
        self.data = error.get("data") or {}
        self.name = self.data.get("code", "")


class Unknown(Exception):
    """The request may or may not have been executed."""


class Closed(Exception):
    """The server closed the connection."""


def parse_address(text):
    host, _, port = text.rpartition(":")
    return host, int(port)


def _connect(address, timeout, context):
    """A socket connected to "host:port", or to the local socket "unix:PATH"."""
    if not address.startswith("unix:"):
        connected = socket.create_connection(parse_address(address), timeout=timeout)
        connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        context = context or SECURE.get(address)
        if context is not None:
            host, _ = parse_address(address)
            connected = context.wrap_socket(connected, server_hostname=host)
        return connected
    local = socket.socket(socket.AF_UNIX)
    try:
        local.settimeout(timeout)
        local.connect(address.removeprefix("unix:"))
    except OSError:
        local.close()
        raise
    return local


class Connection:
    """One connection to one replica.  `context` replaces the address's entry in SECURE."""

    def __init__(self, address, timeout=10.0 * PATIENCE, context=None):
        self.socket = _connect(address, timeout, context)
        self.timeout = timeout
        self.buffer = bytearray()
        self.next_id = 1
        self.answers = collections.deque()  # Received while waiting for a notification.
        self.notices = collections.deque()  # Received while waiting for an answer.

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.socket.close()

    def send(self, data):
        """Sends bytes unchanged."""
        self.socket.settimeout(self.timeout)
        self.socket.sendall(data)

    def request(self, method, **params):
        """Sends a request without waiting; returns its id."""
        number = self.next_id
        self.next_id += 1
        message = {"jsonrpc": "2.0", "id": number, "method": method, "params": params}
        self.send(json.dumps(message, ensure_ascii=False).encode() + b"\n")
        return number

    def line(self, timeout=None):
        """Returns the next line without its newline; raises Closed at the end of the stream."""
        deadline = time.monotonic() + (self.timeout if timeout is None else timeout)
        while True:
            end = self.buffer.find(b"\n")
            if end >= 0:
                line = bytes(self.buffer[:end])
                del self.buffer[: end + 1]
                return line
            self.socket.settimeout(max(0.001, deadline - time.monotonic()))
            try:
                data = self.socket.recv(65536)
            except (ConnectionError, ssl.SSLEOFError) as error:
                raise Closed(str(error)) from error
            if not data:
                raise Closed("end of stream")
            self.buffer += data

    def message(self, timeout=None):
        """Receives and parses the next message; fails if it breaks the rules of JSON-RPC."""
        message = json.loads(self.line(timeout).decode("utf-8"))
        assert message.get("jsonrpc") == "2.0", message
        if "method" in message:
            assert set(message) == {"jsonrpc", "method", "params"}, message
        else:
            assert "id" in message, message
            assert ("result" in message) != ("error" in message), message
        return message

    def _next(self, wanted, timeout, queue, other_queue):
        """Returns the next message of one kind; queues those of the other kind."""
        if queue:
            return queue.popleft()
        deadline = time.monotonic() + (self.timeout if timeout is None else timeout)
        while True:
            message = self.message(max(0.001, deadline - time.monotonic()))
            if wanted(message):
                return message
            other_queue.append(message)

    def answer(self, timeout=None):
        """Returns the next answer; queues notifications that arrive before it."""
        return self._next(lambda message: "id" in message, timeout, self.answers, self.notices)

    def notice(self, timeout=None):
        """Returns the next notification; queues answers that arrive before it."""
        return self._next(lambda message: "id" not in message, timeout, self.notices,
                          self.answers)

    def event(self, timeout=None):
        """Returns the next event as (watch, event); skips progress notifications."""
        deadline = time.monotonic() + (self.timeout if timeout is None else timeout)
        while True:
            notice = self.notice(max(0.001, deadline - time.monotonic()))
            if notice["method"] == "watch.event":
                return notice["params"]["watch"], notice["params"]["event"]
            assert notice["method"] == "watch.progress", notice

    def watch(self, name, watch=1, **options):
        """Adds a watch; returns the revision after which its events begin."""
        return self.call("watch.add", watches=[{"watch": watch, "name": name, **options}])[
            "revision"
        ]

    def call(self, method, timeout=None, **params):
        """Sends a request and returns its result.  No other request may be outstanding."""
        number = self.request(method, **params)
        message = self.answer(timeout)
        if "error" in message and message["id"] is None:
            raise RpcError(message["error"])  # The server refuses the connection.
        assert message["id"] == number, (number, message)
        if "error" in message:
            raise RpcError(message["error"])
        return message["result"]


# Errors after which a retry may succeed, at another replica or a little later.
_RETRYABLE = ("not_master", "unavailable", "overloaded")


class CellClient:
    """Follows the master.  Retries a request only if it certainly was not executed."""

    def __init__(self, addresses, timeout=10.0 * PATIENCE, exchange=2.0 * PATIENCE, context=None):
        self.context = context
        self.addresses = list(addresses)
        self.timeout = timeout    # For a call with all its retries.
        self.exchange = exchange  # For one attempt.
        self.connection = None
        self.turn = 0
        self.hint = None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        if self.connection is not None:
            self.connection.close()
            self.connection = None

    def _connect(self, deadline):
        address = self.hint
        if address is None:
            address = self.addresses[self.turn % len(self.addresses)]
            self.turn += 1
        self.hint = None
        left = max(0.05, min(1.0, deadline - time.monotonic()))
        self.connection = Connection(address, timeout=left, context=self.context)

    def call(self, method, timeout=None, **params):
        """Returns the result.  Raises RpcError if the request was refused, and Unknown if it
        may have been executed."""
        deadline = time.monotonic() + (self.timeout if timeout is None else timeout)
        while time.monotonic() < deadline:
            try:
                if self.connection is None:
                    self._connect(deadline)
            except OSError:
                time.sleep(0.01)
                continue
            try:
                left = max(0.05, min(self.exchange, deadline - time.monotonic()))
                return self.connection.call(method, timeout=left, **params)
            except (Closed, OSError) as error:
                self.close()
                raise Unknown(repr(error)) from error
            except RpcError as error:
                if error.name == "unknown_outcome":
                    self.close()
                    raise Unknown(error.message) from error
                if error.name not in _RETRYABLE:
                    raise
                self.close()
                self.hint = error.data.get("master") or None
                time.sleep(0.01)
        raise TimeoutError(f"{method}: no master executed it before the timeout")

    def read(self, method, timeout=None, **params):
        """Like call(), but for read-only requests: also retries if the answer was lost."""
        deadline = time.monotonic() + (self.timeout if timeout is None else timeout)
        while True:
            try:
                return self.call(method, timeout=max(0.05, deadline - time.monotonic()), **params)
            except Unknown:
                if time.monotonic() >= deadline:
                    raise

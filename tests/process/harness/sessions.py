# SPDX-License-Identifier: Apache-2.0
"""sessions.py -- sessions and locks over the bare protocol.

Like rpc.py, this deliberately uses no code of the product.  A session follows
the master and sends KeepAlives while it waits for an answer.  It retries a
request with the same request number, so the cell executes each request once.
"""

import time
from typing import Any

from harness.rpc import Closed, Connection, RpcError
from harness.tap import PATIENCE

# Errors after which a request is retried with the same request number.
_RETRYABLE = ("not_master", "unavailable", "overloaded", "unknown_outcome")


class Session:
    """One session with its own connection.  Not thread-safe.  `context` is that of a
    Connection."""

    def __init__(self, addresses, lease_ms=12000, label="test", context=None):
        self.context = context
        self.addresses = list(addresses)
        self.lease_ms = lease_ms
        self.connection = None
        self.turn = 0
        self.hint = None
        self.number = 0        # The number of the last request.
        self.credential = None
        self.keepalive_id = None
        self.keepalive_at = 0.0
        self.acquire_id = None
        opened = self._call("session.open", 30.0, lease_ms=lease_ms, label=label)
        self.credential = opened["session"]
        self.lease_ms = opened["lease_ms"]

    @property
    def id(self):
        return self.credential.partition("-")[0]

    def close_connection(self):
        if self.connection is not None:
            self.connection.close()
            self.connection = None

    # -------------------------------------------------------- connection

    def _connect(self):
        address = self.hint
        if address is None:
            address = self.addresses[self.turn % len(self.addresses)]
            self.turn += 1
        self.hint = None
        self.connection = Connection(address, timeout=1.0, context=self.context)
        self.keepalive_id = None
        self.keepalive_at = 0.0

    def _keep_alive(self):
        """Sends a KeepAlive if one is due and none is outstanding."""
        now = time.monotonic()
        if self.credential is None or self.keepalive_id is not None or now < self.keepalive_at:
            return
        self.keepalive_at = now + self.lease_ms / 3000.0
        self.keepalive_id = self.connection.request("session.keepalive", session=self.credential)

    def _answer(self, number):
        """Waits for the answer to message `number` and keeps the session alive meanwhile."""
        while True:
            self._keep_alive()
            try:
                message = self.connection.answer(timeout=0.2)
            except TimeoutError:
                if self.keepalive_id is not None:
                    # Without an answer to a KeepAlive for a second, try another replica.
                    if time.monotonic() > self.keepalive_at - self.lease_ms / 3000.0 + 1.0:
                        raise Closed("no answer") from None
                continue
            if message["id"] == self.keepalive_id:
                self.keepalive_id = None
                if "error" in message:
                    raise RpcError(message["error"])
            elif message["id"] == number:
                if "error" in message:
                    raise RpcError(message["error"])
                return message["result"]

    def _call(self, method, seconds, **params):
        seconds *= PATIENCE
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            try:
                if self.connection is None:
                    self._connect()
                return self._answer(self.connection.request(method, **params))
            except (Closed, OSError):
                self.close_connection()
                time.sleep(0.01)
            except RpcError as error:
                if error.name not in _RETRYABLE:
                    raise
                self.close_connection()
                self.hint = error.data.get("master") or None
                time.sleep(0.01)
        raise TimeoutError(f"{method}: not answered within {seconds:g} s")

    def call(self, method, seconds=60.0, **params):
        """Sends a request that the cell executes once; acknowledges the answers before it."""
        self.number += 1
        return self._call(method, seconds, session=self.credential, request=self.number,
                          ack=[self.number - 1], **params)

    # ------------------------------------------------------------- locks

    def acquire(self, name, seconds=60.0, **params):
        """Acquires a lock and returns its token.  Only the client has a timeout: the cell queues
        the request without a limit."""
        return self.call("lock.acquire", seconds, name=name, create=True, **params)["token"]

    def begin_acquire(self, name, **params):
        """Sends an acquire, without retries.  end_acquire() waits for its token."""
        self.number += 1
        self.acquire_id = self.connection.request("lock.acquire", name=name, request=self.number,
                                                  session=self.credential, **params)

    def end_acquire(self):
        return self._answer(self.acquire_id)["token"]

    def release(self, name, token, seconds=60.0):
        self.call("lock.release", seconds, name=name, token=token)

    def keep_alive(self):
        """Sends one KeepAlive and returns its answer."""
        return self._call("session.keepalive", 30.0, session=self.credential)

    def close(self):
        self.call("session.close")
        self.close_connection()


def open_doomed(connection: Connection, method: str, label: str = "doomed",
                **params: Any) -> tuple[dict[str, Any], dict[str, Any], float]:
    """Opens a session with the shortest lease that suffices for one request on this machine, and
    lets it expire.  Returns the results of session.open and of the request, and a time before
    the lease began."""
    lease_ms = 1000
    while True:
        start = time.monotonic()
        opened = connection.call("session.open", lease_ms=lease_ms, label=label)
        try:
            result = connection.call(method, session=opened["session"], request=1, **params)
            return opened, result, start
        except RpcError as error:
            if error.name != "session_expired":
                raise
        lease_ms *= 2

# SPDX-License-Identifier: Apache-2.0
"""proxy.py -- a proxy in front of a replica, which can cut it off.

After cut(), it imitates a network that loses all packets: connections stay open,
new ones are accepted, and neither the client nor the replica receives a byte.
"""

import select
import socket
import threading

from harness.rpc import SECURE, parse_address


class Proxy:
    """`with Proxy("host:port") as proxy:` forwards the connections to proxy.address."""

    def __init__(self, target):
        self.target = parse_address(target)
        self.listener = socket.create_server(("127.0.0.1", 0), backlog=64)
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        SECURE[self.address] = SECURE.get(target)
        self.silent = threading.Event()
        self.closed = threading.Event()

    def __enter__(self):
        threading.Thread(target=self._accept, daemon=True).start()
        return self

    def __exit__(self, *_):
        self.closed.set()
        self.listener.close()
        del SECURE[self.address]

    def cut(self):
        """Stops forwarding, for good."""
        self.silent.set()

    def _accept(self):
        while not self.closed.is_set():
            try:
                near, _ = self.listener.accept()
            except OSError:
                return
            threading.Thread(target=self._serve, args=(near,), daemon=True).start()

    def _serve(self, near):
        with near:
            if not self.silent.is_set():
                try:
                    with socket.create_connection(self.target, timeout=2.0) as far:
                        self._forward(near, far)
                except OSError:
                    pass
            if self.silent.is_set():
                self.closed.wait()  # Keeps the connection open.

    def change(self, data, to_replica):
        """What to forward instead of the data; for subclasses."""
        return data

    def _forward(self, near, far):
        peer = {near: far, far: near}
        while not self.closed.is_set() and not self.silent.is_set():
            ready, _, _ = select.select(list(peer), [], [], 0.02)
            for one in ready:
                data = one.recv(65536)
                if not data:
                    return
                if self.silent.is_set():
                    break
                peer[one].sendall(self.change(data, to_replica=one is near))
        # Keeps both connections open.
        if self.silent.is_set():
            self.closed.wait()

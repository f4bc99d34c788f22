# SPDX-License-Identifier: Apache-2.0
"""honest.py -- a client that must be served while others misbehave."""

import threading
import time

from harness.tap import Threads, note


class Honest:
    """Puts and gets on one connection, which must never break.  With `watching`, a second
    connection must receive an event for each put.  `with Honest(replica) as honest`."""

    def __init__(self, replica, name="/ls/local/honest", watching=False):
        self.name = name
        self.connection = replica.connect()
        self.watch = replica.connect() if watching else None
        self.stop = threading.Event()
        self.threads = Threads()
        self.slowest = 0.0
        self.count = 0

    def __enter__(self):
        if self.watch is not None:
            self.watch.watch(self.name, kinds=["content"], content=True)
        # The server may close a connection without a request to make room for a new one.
        self.put_and_get()
        self.threads.start(self.run)
        return self

    def __exit__(self, kind, _value, _trace):
        self.stop.set()
        if kind is None:
            self.threads.join(20.0)
            note(f"honest client: {self.count} calls, slowest {self.slowest * 1000:.0f} ms")
        self.connection.close()
        if self.watch is not None:
            self.watch.close()

    def run(self):
        """Makes at least one round, however soon `stop` is set."""
        self.put_and_get()
        while not self.stop.wait(0.005):
            self.put_and_get()

    def put_and_get(self):
        start = time.monotonic()
        text = str(self.count)
        self.connection.call("node.put", name=self.name, content=text)
        if self.watch is not None:
            _, event = self.watch.event()
            assert event["content"] == text, (event, text)
        assert self.connection.call("node.get", name=self.name)["content"] == text
        self.slowest = max(self.slowest, time.monotonic() - start)
        self.count += 1

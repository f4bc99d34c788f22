# SPDX-License-Identifier: Apache-2.0
"""watching.py -- watches over the bare protocol, which survive a change of master.

Like rpc.py, this deliberately uses no code of the product.  A watcher follows
the master, resumes its watches at each new one, and records all events.  The
test must check that no event is missing or repeated.
"""

import threading
import time

from harness.rpc import Closed, Connection, RpcError
from harness.tap import Threads, wait_for

# Seconds without a message after which the watcher reconnects; progress comes every 5 s.
SILENCE = 8.0


class _Watch:
    def __init__(self, number, options):
        self.number = number
        self.options = options
        self.events = []
        self.revision = None  # The last one reached; None: the watch isn't set yet.
        self.received = 0     # Events of this revision so far; more may follow.
        self.repeated = 0     # How many of them have arrived again after a reconnect.

    def params(self):
        """The parameters that resume the watch."""
        params = {"watch": self.number, **self.options}
        if self.revision is not None:
            # The connection may have ended between two events of one revision.
            params["from"] = self.revision - 1 if self.received else self.revision
        self.repeated = 0
        return params

    def take(self, event):
        """Records an event, unless it repeats one from before a reconnect."""
        assert event["kind"] != "gap", event
        if event["revision"] == self.revision and self.repeated < self.received:
            first = len(self.events) - self.received
            earlier = self.events[first + self.repeated]
            # `more` depends on how far the master had read, so it isn't part of the change.
            assert {**event, "more": None} == {**earlier, "more": None}, (event, earlier)
            self.repeated += 1
            return
        self.received = self.received + 1 if self.revision == event["revision"] else 1
        self.repeated = self.received
        self.revision = event["revision"]
        self.events.append(event)

    def progress(self, revision):
        if self.revision is not None and revision >= self.revision:
            self.revision, self.received = revision, 0


class Watcher:
    """Watches, each given by its parameters: `with Watcher(addresses, {...}) as watcher`.
    The events of the first one are `watcher.events[0]`."""

    def __init__(self, addresses, *watches, context=None):
        self.context = context
        self.addresses = list(addresses)
        self.watches = [_Watch(number, options) for number, options in enumerate(watches, 1)]
        self.events = [watch.events for watch in self.watches]
        self.masters = 0  # How often the watches were set at a master.
        self.turn = 0
        self.hint = None
        self.stop = threading.Event()
        self.threads = Threads()

    def __enter__(self):
        self.threads.start(self._run)
        self.wait(lambda: self.masters > 0, "the watches to be set")
        return self

    def __exit__(self, kind, _value, _trace):
        self.stop.set()
        if kind is None:
            self.threads.join(10.0)

    def wait(self, condition, what="the event", seconds=30.0):
        def look():
            assert not self.threads.troubles, self.threads.troubles[0]
            return condition()

        return wait_for(what, look, seconds)

    def _run(self):
        while not self.stop.is_set():
            address = self.hint or self.addresses[self.turn % len(self.addresses)]
            self.turn += self.hint is None
            self.hint = None
            try:
                with Connection(address, timeout=2.0, context=self.context) as connection:
                    self._set(connection)
                    self._receive(connection)
            except (Closed, OSError):
                time.sleep(0.02)
            except RpcError as error:
                assert error.name in ("not_master", "unavailable", "overloaded"), error
                self.hint = error.data.get("master") or None
                time.sleep(0.02)

    def _set(self, connection):
        params = [watch.params() for watch in self.watches]
        number = connection.request("watch.add", watches=params)
        while True:
            message = connection.message()
            if "id" not in message:
                self._take(message)
                continue
            assert message["id"] == number, message
            if "error" in message:
                raise RpcError(message["error"])
            break
        for watch in self.watches:
            if watch.revision is None:
                watch.revision = message["result"]["revision"]
        self.masters += 1

    def _receive(self, connection):
        last_message = time.monotonic()
        while not self.stop.is_set() and time.monotonic() < last_message + SILENCE:
            try:
                if not self._take(connection.message(timeout=0.1)):
                    return
            except TimeoutError:
                continue
            last_message = time.monotonic()

    def _take(self, message):
        """Handles a notification; returns False if the master has ended the watches."""
        params = message["params"]
        if message["method"] == "watch.event":
            self.watches[params["watch"] - 1].take(params["event"])
        elif message["method"] == "watch.progress":
            for watch in self.watches:
                watch.progress(params["revision"])
        else:
            assert message["method"] == "watch.end", message
            self.hint = params.get("master") or None
            return False
        return True

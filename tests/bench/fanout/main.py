#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""main.py -- what watches times changes cost a master.

    tools/dev/run.sh fanout [--only PATTERN] [--watches N,...] [--seconds S]

Each row has a new cell of one replica.  Its watchers set their watches, and one transaction
changes what they watch.  Meanwhile another client writes a file that it watches itself.  The table
has the master's longest turn and memory, and how long those writes and a watcher's KeepAlives took.
tests/unit/lockd/core/test_watch_fanout.c checks the same limits by counted work.
"""

import argparse
import contextlib
import dataclasses
import json
import multiprocessing
import multiprocessing.connection
import random
import re
import resource
import selectors
import socket
import time

from harness.cell import Cell, Replica
from harness.measuring import show
from harness.rpc import Connection

FOLDER, OTHER = "/ls/local/d", "/ls/local/other"
PAGE = 1000
PATIENCE_S = 120.0
KEEPALIVE_ID = b'"id":"alive"'


@dataclasses.dataclass(frozen=True)
class Shape:
    name: str
    connections: int = 1
    writes: int = 128
    content: int = 0      # Bytes of each write; the watches request them unless 0.
    reads: bool = True    # The watchers read their events.
    kinds: tuple[str, ...] = ("content",)


SHAPES = (
    Shape("one connection"),
    Shape("one connection, one write", writes=1),
    Shape("one connection, 4 KiB", content=4096),
    Shape("one connection, other kinds", kinds=("lock",)),
    Shape("2,000 connections", connections=2000),
    Shape("2,000 connections, 4 KiB", connections=2000, content=4096),
    Shape("2,000 connections, deaf", connections=2000, reads=False),
)


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="run.sh fanout", description="""Measures what many
        watches times many changes cost a master, and its other clients.""")
    parser.add_argument("lockd", help=argparse.SUPPRESS)
    parser.add_argument("lockctl", help=argparse.SUPPRESS)
    parser.add_argument("--only", metavar="PATTERN", default="",
                        help="only the rows whose names match this regular expression")
    parser.add_argument("--watches", metavar="N,...", default=[10000, 100000, 998000],
                        type=lambda text: [int(number) for number in text.split(",")],
                        help="the numbers of watches (default: 10000,100000,998000)")
    parser.add_argument("--seconds", metavar="S", type=float, default=3.0,
                        help="the longest time for a row's events (default: 3)")
    return parser.parse_args()


def set_watches(connection: Connection, shape: Shape, count: int) -> None:
    watch = {"name": FOLDER, "scope": "subtree", "kinds": shape.kinds,
             "content": shape.content > 0}
    for first in range(0, count, PAGE):
        connection.call("watch.add", watches=[{"watch": n + 1, **watch}
                                              for n in range(first, min(count, first + PAGE))])


def read_events(sockets: list[socket.socket], keepalive: bytes, until: float, expected: int,
                results: multiprocessing.connection.Connection) -> None:
    """Counts lines, and sends KeepAlives on the first connection.  Reports the events, the
    longest wait for a KeepAlive in seconds, and the closed connections."""
    selector = selectors.DefaultSelector()
    for each in sockets:
        selector.register(each, selectors.EVENT_READ)
    lines, closed, longest, asked, answered, tail = 0, 0, 0.0, 0.0, 0.0, b""
    while lines < expected and closed < len(sockets) and (asked or time.monotonic() < until):
        if not asked and time.monotonic() - answered > 0.05:
            asked = time.monotonic()
            with contextlib.suppress(OSError):
                sockets[0].sendall(keepalive)
        # The first connection is read promptly, as if each had a client of its own.
        ready = [key for key, _ in selector.select(0.05)]
        random.shuffle(ready)
        ready.sort(key=lambda key: key.fileobj is not sockets[0])
        for key in ready[:200]:
            assert isinstance(key.fileobj, socket.socket)
            try:
                data = key.fileobj.recv(1 << 20)
            except OSError:
                data = b""
            if not data:
                selector.unregister(key.fileobj)
                closed += 1
            lines += data.count(b"\n")
            if key.fileobj is sockets[0]:
                if asked and (not data or KEEPALIVE_ID in tail + data):
                    answered = time.monotonic()
                    longest, asked, lines = max(longest, answered - asked), 0.0, lines - 1
                tail = data[-len(KEEPALIVE_ID):]
    results.send((max(lines, 0), longest, closed))


def write_beside(other: Connection) -> float:
    """Returns the seconds until the reply, which follows the write's event."""
    began = time.monotonic()
    other.call("node.put", name=OTHER, content="")
    other.event()
    return time.monotonic() - began


def measure(replica: Replica, shape: Shape, watches: int, seconds: float) -> list[str]:
    with contextlib.ExitStack() as stack:
        other, *watchers = (stack.enter_context(replica.connect(PATIENCE_S))
                            for _ in range(1 + shape.connections))
        other.call("node.create", name=FOLDER, kind="directory")
        other.watch(OTHER)
        each = max(1, watches // shape.connections)
        for watcher in watchers:
            set_watches(watcher, shape, each)
        session = other.call("session.open", lease_ms=60000)["session"]
        keepalive = json.dumps({"jsonrpc": "2.0", "id": "alive", "method": "session.keepalive",
                                "params": {"session": session}}).encode() + b"\n"
        memory, logged, processor = replica.rss_kib(), len(replica.log()), replica.cpu_seconds()
        until = time.monotonic() + seconds
        received, sent = multiprocessing.Pipe(duplex=False)
        reader = multiprocessing.Process(target=read_events, daemon=True, args=(
            [watcher.socket for watcher in watchers if shape.reads], keepalive, until,
            each * shape.connections * shape.writes, sent))
        reader.start()
        began = time.monotonic()
        other.call("node.txn", then=[
            {"op": "put", "name": f"{FOLDER}/{n}", "content": "x" * shape.content}
            for n in range(shape.writes)])
        waits = [time.monotonic() - began]
        while time.monotonic() < until and not (shape.reads and received.poll()):
            waits.append(write_beside(other))
            time.sleep(0.01)
        events, keepalive_s, closed = received.recv()
        reader.join()
        other.call("cell.status")  # A turn is logged after its replies are sent.
        processor = replica.cpu_seconds() - processor
        turns = [int(ms) for ms in re.findall(r"loop\.slow\b.*?\bms=(\d+)", replica.log()[logged:])]
        waits.sort()
        return [shape.name, f"{watches:,}", f"{max(turns)} ms" if turns else "below 100 ms",
                f"{memory // 1024} + {max(0, replica.peak_rss_kib() - memory) // 1024} MiB",
                f"{waits[len(waits) // 2] * 1000:.1f} / {waits[-1] * 1000:.0f} ms",
                f"{keepalive_s * 1000:.0f} ms", f"{events:,}", f"{processor:.2f} s", str(closed)]


def main() -> None:
    options = arguments()
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    rows = []
    for shape in SHAPES:
        for watches in options.watches if re.search(options.only, shape.name) else ():
            with Cell(1, plain=True) as cell:
                rows.append(measure(cell.start(), shape, watches, options.seconds))
    show(["watchers", "watches", "longest turn", "memory", "other writes, median / longest",
          "longest KeepAlive", "events read", "processor", "closed"], rows)


if __name__ == "__main__":
    main()

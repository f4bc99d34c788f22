#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Draws one put as a time line, from traces of the client and of all three replicas.

    tests/bench/timeline.py [--dir DIR] [--seconds S] BUILD

Runs `lockbench put` with one client under trace_shim.c.  Draws the put whose steps are closest to
the medians, and lists the medians of the steps that a client waits for.  Use a release build.
"""

from __future__ import annotations

import argparse
import collections
import enum
import os
import pathlib
import statistics
import struct
import subprocess
import sys
import tempfile
from typing import NamedTuple

COLUMNS = 72
STEPS = (
    "the request reaches the master",
    "the master parses and proposes it",
    "the entry reaches a follower",
    "its loop hands it to its writer",
    "SQLite makes the pages",
    "write and sync",
    "its writer hands back to its loop",
    "the vote reaches the master, which applies the entry",
    "the reply reaches the client",
)


class Call(enum.IntEnum):
    """As in trace_shim.c."""

    RECEIVE = 1
    SEND = 2
    SQL = 3
    WRITE = 4
    SYNC = 5


# A later mark covers an earlier one.
MARKS = {Call.SQL: "q", Call.SYNC: "=", Call.WRITE: "w", Call.SEND: "s", Call.RECEIVE: "r"}
LEGEND = "s send   r receive   q SQLite   w write   = sync"


class Event(NamedTuple):
    begin: float  # In microseconds, like `end`.
    end: float
    process: int
    thread: int
    call: Call
    fd: int


class Put(NamedTuple):
    events: list[Event]
    master: int
    moments: list[float]  # The beginning of each step, and the end of the last.

    def steps(self) -> list[float]:
        return [end - begin for begin, end in zip(self.moments, self.moments[1:])]


def trace(build: pathlib.Path, arguments: list[str]) -> tuple[int, list[Event]]:
    """Returns the client's process, and the events of all processes in their order."""
    shim = build / "tests" / "bench" / "trace_shim.so"
    if not shim.exists():
        sys.exit(f"timeline.py: {shim} is missing; configure with -Dtests=enabled, and build")
    events = []
    # In memory, or the kernel would write the traces to the measured disk.
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
        with subprocess.Popen([build / "tools" / "lockbench", "put", *arguments],
                              env={**os.environ, "LD_PRELOAD": str(shim), "TRACE_SHIM": folder},
                              stdout=subprocess.DEVNULL) as client:
            if client.wait() != 0:
                sys.exit("timeline.py: lockbench failed")
        for file in pathlib.Path(folder).iterdir():
            for begin, end, thread, call, fd, result in struct.iter_unpack("QQiiii",
                                                                           file.read_bytes()):
                if call == 0:
                    break
                if result >= 0:
                    events.append(Event(begin / 1000, end / 1000, int(file.name), thread,
                                        Call(call), fd))
    return client.pid, sorted(events)


def first(events: list[Event], process: int, call: Call, after: float) -> Event:
    return next(e for e in events if e.process == process and e.call == call and e.begin >= after)


def follow_vote(events: list[Event], follower: int, after: float) -> list[float]:
    """The moments from the receipt of an entry to the sending of the vote."""
    received = first(events, follower, Call.RECEIVE, after)
    sql = first(events, follower, Call.SQL, received.end)
    write = first(events, follower, Call.WRITE, sql.begin)
    sync = first(events, follower, Call.SYNC, write.end)
    vote = first(events, follower, Call.SEND, sync.end)
    return [received.end, sql.begin, write.begin, sync.end, vote.begin]


def follow_put(events: list[Event], client: int, master: int) -> Put | None:
    """`events` begin with the request.  None: other work got in between."""
    fd = client_fd(events, master)
    try:
        request = next(e for e in events if e.process == master and e.call == Call.RECEIVE and
                       e.fd == fd)
        accept = first(events, master, Call.SEND, request.end)
        reply = next(e for e in events if e.process == master and e.call == Call.SEND and
                     e.fd == fd and e.begin > accept.begin)
        answered = first(events, client, Call.RECEIVE, reply.begin)
    except StopIteration:
        return None
    votes = []
    for follower in {e.process for e in events} - {client, master}:
        try:
            votes.append(follow_vote(events, follower, accept.begin))
        except StopIteration:
            pass  # It is still writing.
    vote = min(votes, key=lambda moments: moments[-1], default=None)
    if vote is None or vote[-1] > reply.begin:
        return None
    return Put(events, master,
               [events[0].begin, request.end, accept.begin, *vote, reply.begin, answered.end])


def client_fd(events: list[Event], master: int) -> int:
    """Between replicas each connection has one direction.  Only the client's has both."""
    used = [{e.fd for e in events if e.process == master and e.call == call}
            for call in (Call.SEND, Call.RECEIVE)]
    return min(used[0] & used[1], default=-1)


def find_puts(client: int, events: list[Event]) -> list[Put]:
    """Those of the second half, when the files no longer grow."""
    sends = collections.Counter(e.process for e in events if e.call == Call.SEND)
    master = sends.most_common(1)[0][0]
    requests = [at for at, e in enumerate(events) if e.process == client and e.call == Call.SEND]
    requests = requests[len(requests) // 2:]
    puts = (follow_put(events[begin:end], client, master)
            for begin, end in zip(requests, requests[1:]))
    return [put for put in puts if put is not None]


def draw(put: Put, client: int, processes: set[int]) -> None:
    begin, length = put.moments[0], put.moments[-1] - put.moments[0]
    followers = sorted(processes - {client, put.master})  # One may have had no turn in this put.
    names = {client: "client", put.master: "master", **{f: "follower" for f in followers}}
    print(f"{'':17}0{f'{length:.0f} us':>{COLUMNS - 1}}")
    for process, name in names.items():
        for is_loop in (True, False) if process != client else (True,):
            row = ["."] * COLUMNS
            for call, mark in MARKS.items():
                for e in put.events:
                    if (e.process, e.thread == process, e.call) == (process, is_loop, call):
                        low, high = (int((at - begin) / length * COLUMNS) for at in e[:2])
                        for column in range(min(low, COLUMNS - 1), min(high + 1, COLUMNS)):
                            row[column] = mark
            print(f"{name if is_loop else '  its writer':17}{''.join(row)}")
    print(f"{'':17}{LEGEND}\n")


def main() -> None:
    parser = argparse.ArgumentParser(usage=argparse.SUPPRESS, description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=pathlib.Path, metavar="BUILD")
    parser.add_argument("--dir", default=tempfile.gettempdir(),
                        help="for the cell's files, on a real disk (default $TMPDIR)")
    parser.add_argument("--seconds", default="3", help="of the run (default 3)")
    options = parser.parse_args()
    client, events = trace(options.build.resolve(),
                           ["--dir", options.dir, "--warmup", "0", "--seconds", options.seconds])
    puts = find_puts(client, events)
    if not puts:
        sys.exit("timeline.py: the traces have no whole put")
    medians = [statistics.median(step) for step in zip(*(put.steps() for put in puts))]
    typical = min(puts, key=lambda put: sum(abs(a - b) for a, b in zip(put.steps(), medians)))
    draw(typical, client, {e.process for put in puts for e in put.events})
    print(f"| step | median of {len(puts):,} puts, us |\n|---|---|")
    for name, median in zip(STEPS, medians):
        print(f"| {name} | {median:.0f} |")


if __name__ == "__main__":
    main()

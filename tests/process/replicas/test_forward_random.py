# SPDX-License-Identifier: Apache-2.0
"""Random clients of the raw protocol use all replicas, while masters change and replicas stop.

- No request is answered twice, and no connection hangs.
- A write is executed once if it has a result, and never if it was refused.
- A forwarded client that follows the protocol gets all its answers, unless a replica fails.
- Afterward, no link or socket is left.

LOCKD_TEST_SEEDS=FIRST-LAST selects the seeds.  A seed fixes the kind of cell, the faults and each
client's random numbers, but not the schedule.
"""

from __future__ import annotations

import collections
import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import random
import socket
import struct
import threading
import time
from typing import Any

from harness.cell import STEADY, Cell, Replica
from harness.forwarding import await_followers, links, start
from harness.rpc import Closed, Connection
from harness.tap import PATIENCE, case, main, note, wait_for

FIRST, LAST = map(int, os.environ.get("LOCKD_TEST_SEEDS", "1-2").split("-"))
CLIENTS = 6
THREADS = {"io_threads": 2, "io_busy_percent": 10}  # They start under load, and stop in a rest.
SHAPES: tuple[dict[str, Any], ...] = (
    {"plain": True, **THREADS}, THREADS, {"plain": True, "io_threads": 0}, {"io_threads": 0})
LARGE, WATCHED = "/ls/local/large", "/ls/local/watched"


class Visit:
    """One connection."""

    def __init__(self, run: Run, chance: random.Random, connection: Connection) -> None:
        self.run, self.chance, self.c = run, chance, connection
        self.outstanding: dict[int, str | None] = {}  # The name that each request writes.
        self.asked = 0
        self.forwarded = self.must_leave = False

    def request(self, method: str, written: str | None = None, **params: Any) -> None:
        self.outstanding[self.c.next_id] = written
        self.c.request(method, **params)

    def write(self, size: int) -> None:
        name = f"/ls/local/w{next(self.run.numbers)}"
        self.run.writes[name] = "no answer"
        self.request("node.put", name, name=name, content="x" * size)

    def ask(self) -> None:
        self.asked = self.c.next_id
        self.request("client.forward")

    def send_batch(self) -> None:
        """Only the first request may be large, so that sending never waits for reading."""
        self.run.awake.wait()
        self.write(self.chance.choices((0, 5000, 100_000), (30, 5, 1))[0])
        for _ in range(self.chance.choice((0, 3, 20))):
            self.chance.choices((
                lambda: self.write(1),
                lambda: self.request("node.get", name=LARGE),
                lambda: self.request("node.stat", name=LARGE, level="stale"),
                lambda: self.request("node.put", name=WATCHED, content="x"),
                lambda: self.request("watch.add", watches=[{"watch": 1, "name": WATCHED}]),
                lambda: self.request("cell.status"),
            ), (6, 1, 4, 2, 1, 1))[0]()

    def receive(self) -> None:
        try:
            message = self.c.message(PATIENCE * 10)
        except TimeoutError as error:
            raise AssertionError(f"a connection hangs with {self.outstanding}") from error
        outcome = message["error"]["data"]["code"] if "error" in message else "done"
        self.must_leave |= (message.get("method") == "client.leave" or
                            outcome in ("not_master", "unavailable"))
        if "id" in message:
            assert message["id"] in self.outstanding, f"an answer without a request: {message}"
            self.forwarded |= message["id"] == self.asked and outcome == "done"
            if name := self.outstanding.pop(message["id"]):
                self.run.writes[name] = outcome

    def receive_all(self) -> None:
        while self.outstanding:
            self.receive()

    def follow_protocol(self) -> None:
        failures = self.run.failures
        self.ask()
        self.receive_all()
        try:
            while self.forwarded and not self.must_leave and self.chance.random() < 0.97:
                self.send_batch()
                if self.chance.random() < 0.02:
                    self.half_close()
                    break
                self.receive_all()
        except (Closed, OSError) as error:
            assert failures % 2 or failures != self.run.failures, \
                f"no replica has failed, but {self.outstanding} have no answer: {error}"
        self.run.seen["told to leave"] += self.must_leave

    def half_close(self) -> None:
        socket.socket.shutdown(self.c.socket, socket.SHUT_WR)  # That of SSLSocket would end TLS.
        self.receive_all()
        with contextlib.suppress(Closed, OSError):
            while True:
                self.receive()

    def misbehave(self) -> None:
        self.c.timeout = 0.3  # For sending, which may wait until this client reads.
        while self.chance.random() < 0.85:
            self.chance.choice((self.ask, self.send_batch, self.send_batch, self.receive_all,
                                lambda: time.sleep(self.chance.random() / 20)))()
        end = self.chance.choice(("close", "reset", "half a line", "half-close", "stay"))
        if end == "reset":
            self.c.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        elif end == "half a line":
            self.c.send(b'{"jsonrpc":"2.0","id":0,"meth')
        elif end == "stay":  # Never reads again.
            self.run.left_open.append(socket.socket(fileno=os.dup(self.c.socket.fileno())))
        if end.startswith("half"):
            self.half_close()


class Run:
    """One seed."""

    def __init__(self, seed: int, cell: Cell) -> None:
        self.seed, self.cell, self.chance = seed, cell, random.Random(seed)
        self.writes: dict[str, str] = {}  # The outcome for each name.
        self.numbers = itertools.count()
        self.left_open: list[socket.socket] = []
        self.seen: collections.Counter[str] = collections.Counter()
        self.failures = 0  # Grows at the start and the end of each, so it is odd during one.
        self.awake, self.over = threading.Event(), False

    def be_client(self, number: int) -> None:
        chance = random.Random(f"{self.seed} {number}")
        while not self.over:
            self.awake.wait()
            try:
                with chance.choice(self.cell.replicas).connect() as connection:
                    visit = Visit(self, chance, connection)
                    (visit.misbehave if number % 2 else visit.follow_protocol)()
            except (Closed, OSError):
                time.sleep(0.01)

    def inject(self, fault: str) -> None:
        master = self.cell.master()
        victim = master if "master" in fault else self.chance.choice(self.cell.followers())
        fails = fault.startswith(("kill", "pause"))
        self.failures += fails
        self.seen["with threads"] += not all(map(has_no_threads, self.cell.replicas))
        if fault == "transfer":
            self.cell.transfer()
        elif fault == "rest":
            self.awake.clear()
            wait_for("the threads to stop",
                     lambda: all(map(has_no_threads, self.cell.replicas)), 30)
            self.awake.set()
        elif fault.startswith("stop"):
            assert victim.terminate() == 0
        elif fault.startswith("kill"):
            victim.kill()
        else:
            victim.pause()
            time.sleep(self.chance.choice((0.1, 0.3, 3)))
            victim.resume()
        self.cell.restart_killed()
        wait_for("all replicas to follow the master", lambda: {
            (replica.status() or {}).get("master_id") for replica in self.cell.replicas
        } == {self.cell.master().number})
        self.failures += fails

    def run(self) -> None:
        faults = ["transfer",
                  *self.chance.sample(("stop master", "kill master", "pause master"), 2),
                  self.chance.choice(("stop follower", "kill follower", "pause follower"))]
        faults += ["rest"] if self.cell.settings["io_threads"] else []
        self.chance.shuffle(faults)
        self.awake.set()
        with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
            clients = [pool.submit(self.be_client, number) for number in range(CLIENTS)]
            try:
                for fault in (*faults, None):
                    count = len(self.writes) + 300
                    wait_for("more writes", lambda count=count: len(self.writes) > count or any(
                        client.done() for client in clients), 30)
                    if fault is not None:
                        self.inject(fault)
            finally:
                self.over = True
                self.awake.set()
        for connection in self.left_open:
            connection.close()
        for client in clients:
            client.result()

    def check_writes(self) -> None:
        names = list(self.writes)
        with self.cell.master().connect() as c:
            for at in range(0, len(names), 50):
                asked = {c.request("node.stat", name=name): name for name in names[at:at + 50]}
                for answer in [c.answer() for _ in asked]:
                    assert "result" in answer or answer["error"]["data"]["code"] == "no_node"
                    times = answer["result"]["stat"]["generation"] if "result" in answer else 0
                    outcome = self.writes[asked[answer["id"]]]
                    unknown = outcome in ("no answer", "unknown_outcome")
                    assert times <= 1 if unknown else times == (outcome == "done"), \
                        f"{asked[answer['id']]} was written {times} times: {outcome}"


def has_no_threads(replica: Replica) -> bool:
    with contextlib.suppress(OSError):  # A thread may end meanwhile.
        return not any(name.read_text().startswith("lockd-io-") for name in
                       pathlib.Path(f"/proc/{replica.process.pid}/task").glob("*/comm"))
    return False


def sockets(replica: Replica) -> int:
    count = 0
    for path in pathlib.Path(f"/proc/{replica.process.pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            count += os.readlink(path).startswith("socket:")
    return count


for _seed in range(FIRST, LAST + 1):

    @case(f"seed {_seed}: forwarded requests are executed as answered", seconds=300)
    def _(seed: int = _seed) -> None:
        with Cell(**SHAPES[seed % len(SHAPES)], **STEADY) as cell:
            for replica in cell.replicas:
                replica.write_config(http=replica.http, forward=replica.number == 3)
            start(cell)
            with cell.client() as client:
                client.call("node.put", name=LARGE, content="x" * 100_000)
                client.call("node.put", name=WATCHED, content="")
            await_followers(cell)
            before = max(map(sockets, cell.replicas))
            run = Run(seed, cell)
            run.run()
            run.check_writes()
            wait_for("all links to end", lambda: not any(map(links, cell.replicas)))
            wait_for("all sockets to close", lambda: max(map(sockets, cell.replicas)) <= before)
            outcomes = run.seen + collections.Counter(run.writes.values())
            note(str(dict(outcomes)))
            assert outcomes["done"] and outcomes["told to leave"], outcomes
            for replica in cell.replicas:  # A sanitizer looks for leaks at the exit.
                assert replica.terminate() == 0


main()

# SPDX-License-Identifier: Apache-2.0
"""replicas.py -- the replicas of a scripted cell: ports on loopback that speak JSON lines.

The scenario decides how they treat requests.  What arrives and what is sent is recorded.
"""

from __future__ import annotations

import asyncio
import collections
import contextlib
import dataclasses
import functools
import itertools
import socket
from typing import Callable

import protocol
from cell import Cell
from protocol import Members, Refused, Request

REPLICAS = 3
LINES_MAX = 2000  # Recorded ones.
PIECE_PAUSE = 0.01  # In seconds, between the pieces of an answer.
LEAVE_SECONDS = 1.5  # From client.leave until the connection is closed.


@dataclasses.dataclass
class Fault:
    """What happens to the next `times` requests with one of these methods at the master."""

    methods: tuple[str, ...]
    # The connection ends before the request is executed, or in place of the answer.
    cut: str = ""  # "request" or "answer"
    refuse: Refused | None = None
    delay: float = 0.0  # The answer is sent so many seconds later.
    # The answer is sent together with the next one, if the client uses connections repeatedly.
    together: bool = False
    withhold: bool = False  # The answer is sent only by deliver().
    before: Callable[[], None] | None = None  # Is called before the request is executed.
    session: Callable[[str], bool] = lambda _key: True  # Selects the sessions concerned.
    times: float = float("inf")
    withheld: list[Callable[[], None]] = dataclasses.field(default_factory=list)

    def deliver(self) -> None:
        """Sends the withheld answers, and later ones at once."""
        self.withhold = False
        while self.withheld:
            self.withheld.pop(0)()


class Record:
    """The lines exchanged, for people."""

    def __init__(self) -> None:
        self.start = asyncio.get_running_loop().time()
        self.lines: collections.deque[str] = collections.deque(maxlen=LINES_MAX)

    def add(self, place: str, text: str) -> None:
        seconds = asyncio.get_running_loop().time() - self.start
        self.lines.append(f"{seconds:7.3f}  {place:<12}  {text}")


class Connection:
    """Sends whole answers, in order."""

    def __init__(self, replica: Replica, writer: asyncio.StreamWriter) -> None:
        self.replica = replica
        self.writer = writer
        self.name = f"{replica.replicas.prefix}{replica.number}.{next(replica.replicas.numbers)}"
        self.waiting = b""  # To be sent with the next answer.
        self.requests = 0
        self.unanswered = 0
        self.ended = False  # The client sends no more.
        self.forwarded_to = 0  # The number of a master, after client.forward.
        self.dismissed = False  # It has been sent client.leave.
        self.outbox: asyncio.Queue[bytes] = asyncio.Queue()
        self.sending = asyncio.ensure_future(self._send())

    def put(self, line: bytes) -> None:
        self.replica.replicas.record.add(f"{self.name} <", line.decode().rstrip())
        self.outbox.put_nowait(line + self.waiting)
        self.waiting = b""

    def notify(self, method: str, params: Members) -> None:
        if self.is_open() and not self.replica.silent:
            self.put(protocol.notification_line(method, params))

    def flush(self) -> None:
        if self.waiting:
            self.outbox.put_nowait(self.waiting)
            self.waiting = b""

    async def _send(self) -> None:
        with contextlib.suppress(ConnectionError):
            while self.unanswered > 0 or not self.ended or not self.outbox.empty():
                data = await self.outbox.get()
                pieces = self.replica.replicas.pieces
                size = len(data) // pieces + 1
                for at in range(0, len(data), size):
                    self.writer.write(data[at:at + size])
                    await self.writer.drain()
                    if pieces > 1:
                        await asyncio.sleep(PIECE_PAUSE)

    def answerer(self) -> int:
        """The number of the replica that executes the connection's requests."""
        return self.forwarded_to or self.replica.number

    def is_open(self) -> bool:
        return not self.writer.is_closing()

    def cut(self) -> None:
        self.sending.cancel()
        self.writer.transport.abort()


class Replica:
    def __init__(self, replicas: Replicas, number: int) -> None:
        self.replicas = replicas
        self.number = number
        self.cell = replicas.cell  # A scenario may put another one at this address.
        self.silent: bool = False  # It accepts connections and never answers.
        self.connections: set[Connection] = set()
        self.server: asyncio.AbstractServer | None = None
        # Reserves the port while the replica doesn't run, so that it refuses connections and no
        # other program gets it.
        self.reserved = socket.socket()
        self.reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        self.reserved.bind(("127.0.0.1", 0))
        self.port: int = self.reserved.getsockname()[1]

    async def start(self) -> None:
        self.server = await asyncio.start_server(self._serve, "127.0.0.1", self.port,
                                                 reuse_port=True, limit=protocol.LINE_MAX)

    def kill(self) -> None:
        """Its port refuses connections from now on."""
        if self.server is not None:
            self.server.close()
        self.cut()

    def cut(self) -> None:
        for replica in self.replicas.all:
            for connection in replica.connections:
                if self.number in (replica.number, connection.forwarded_to):
                    connection.cut()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        connection = Connection(self, writer)
        self.connections.add(connection)
        try:
            while line := await reader.readline():
                if line.strip():
                    self.replicas.receive(connection, line)
            # A client that has shut down its sending side still gets its answers.
            connection.ended = True
            connection.outbox.put_nowait(b"")
            await connection.sending
        except (ConnectionError, ValueError, asyncio.CancelledError):
            pass  # The connection was lost or cut, or the line is too long.
        finally:
            connection.cut()
            self.connections.discard(connection)


class Replicas:
    """`changed` is called after each request and each answer.  `prefix` marks the record's
    lines about these replicas."""

    def __init__(self, cell: Cell, record: Record, changed: Callable[[], None],
                 prefix: str = "") -> None:
        self.cell = cell
        self.prefix = prefix
        self.record = record
        self.changed = changed
        self.loop = asyncio.get_running_loop()
        self.numbers = itertools.count(1)  # Of connections.
        self.all = [Replica(self, number) for number in range(1, REPLICAS + 1)]
        self.faults: list[Fault] = []
        self.pieces = 1  # In which an answer is sent.
        self.later = False  # Answers have members of a later version.
        self.requests = 0
        self.refusal = ""  # The last error that was sent.
        cell.addresses = [f"127.0.0.1:{replica.port}" for replica in self.all]
        cell.elected = self._dismiss_forwarded

    async def start(self, refusing: int = 0) -> None:
        """Starts all but the replica number `refusing`."""
        for replica in self.all:
            if replica.number != refusing:
                await replica.start()

    def stop(self) -> None:
        for replica in self.all:
            replica.kill()
            replica.reserved.close()

    def cut(self) -> None:
        """Breaks all connections."""
        for replica in self.all:
            replica.cut()

    def misdirect(self, number: int, cell: Cell) -> None:
        """From now on, the address of this replica leads to the master of `cell`."""
        cell.addresses, cell.master = self.cell.addresses, number
        self.all[number - 1].cut()
        self.all[number - 1].cell = cell

    def set_silent(self, silent: bool) -> None:
        """Silences all, or lets all answer again, on new connections."""
        for replica in self.all:
            replica.silent = silent
            if not silent:
                replica.cut()

    def _dismiss_forwarded(self) -> None:
        for replica in self.all:
            for connection in replica.connections:
                if connection.forwarded_to and not connection.dismissed and \
                        replica.cell is self.cell:
                    connection.dismissed = True
                    connection.notify("client.leave", {})
                    self.loop.call_later(LEAVE_SECONDS, connection.cut)

    # ------------------------------------------------------------------ requests

    def receive(self, connection: Connection, line: bytes) -> None:
        replica = connection.replica
        mark = "> (ignored)" if replica.silent else ">"
        self.record.add(f"{connection.name} {mark}", line.decode(errors="replace").rstrip())
        if not replica.silent:
            try:
                request = protocol.read_request(line)
            except Refused as refusal:
                self.refusal = f"a line: {refusal}"
                connection.put(protocol.answer_line(protocol.request_id(line), refusal.members()))
            else:
                request.arrived = self.loop.time()
                self._serve(connection, request)
        self.requests += 1
        self.changed()

    def _take_fault(self, connection: Connection, request: Request) -> Fault:
        at_master = connection.answerer() == self.cell.master and not connection.dismissed
        for fault in self.faults if at_master else ():
            if request.method in fault.methods and fault.times > 0 and \
                    fault.session(request.params.get("session", "")):
                fault.times -= 1
                return fault
        return Fault(())

    def _serve(self, connection: Connection, request: Request) -> None:
        fault = self._take_fault(connection, request)
        connection.requests += 1
        connection.unanswered += 1

        def reply(answer: Members) -> None:
            if request.method in ("client.forward", "cell.status") and "result" in answer and \
                    connection.answerer() != connection.replica.number:
                answer["result"]["via"] = connection.replica.number
            if fault.cut == "answer":
                self.record.add(f"{connection.name} !", "connection cut in place of the answer")
                connection.cut()
            elif fault.withhold:
                fault.withheld.append(functools.partial(self._answer, connection, request, answer))
            elif fault.delay > 0:
                self.loop.call_later(fault.delay, self._answer, connection, request, answer)
            else:
                self._answer(connection, request, answer, fault.together)

        if fault.before is not None:
            fault.before()
        if fault.cut == "request":
            self.record.add(f"{connection.name} !", "connection cut, request not executed")
            connection.cut()
        elif fault.refuse is not None:
            self._answer(connection, request, fault.refuse.members())
        elif connection.dismissed:
            reply(Refused("unavailable").members())
        elif request.method == "client.forward":
            reply(self._forward(connection))
        else:
            connection.replica.cell.serve(connection.answerer(), request, reply, connection)

    def _forward(self, connection: Connection) -> Members:
        master = connection.replica.cell.master
        server = self.all[master - 1].server
        if master == 0 or server is None or not server.is_serving():
            return Refused("unavailable").members()
        connection.forwarded_to = master
        return {"result": {"master_id": master}}

    def _answer(self, connection: Connection, request: Request, answer: Members,
                together: bool = False) -> None:
        connection.unanswered -= 1
        if not connection.is_open() or connection.replica.silent:
            return
        if "error" in answer:
            error = answer["error"]
            self.refusal = f'{request.method}: {error["data"]["code"]} ({error["message"]})'
        request.answered = True
        line = protocol.answer_line(request.id, answer, self.later)
        if together and connection.requests > 1:
            self.record.add(f"{connection.name} < (later)", line.decode().rstrip())
            connection.waiting += line
            self.loop.call_later(self._patience(request), connection.flush)
        else:
            connection.put(line)
        self.changed()

    def _patience(self, request: Request) -> float:
        """How long an answer waits for another one: half a lease."""
        session = self.cell.sessions.get(request.params.get("session", ""))
        return session.lease / 2 if session is not None else 0.0

# SPDX-License-Identifier: Apache-2.0
"""line_proxy.py -- proxies that see and change the lines between programs and a protected replica.

They end TLS with the replica's certificate.  Towards the replica they have no rights, so a client
needs its credential.  In replies, the proxy's address replaces the replica's, so a client that
reconnects stays with the proxy.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import socket
import ssl
import threading
from typing import Callable

from harness import protection
from harness.cell import Replica
from harness.rpc import parse_address
from harness.tap import Threads

LINE_MAX = 4 << 20


class LineProxy:
    """`with LineProxy(replica) as proxy:` serves at proxy.address."""

    def __init__(self, replica: Replica) -> None:
        self.target = replica.client
        files = replica.config()["tls"]
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.context.load_cert_chain(files["cert"], files["key"])
        self.onward = protection.context(protection.HOST)
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        self.started = threading.Event()
        self.threads = Threads()

    def __enter__(self) -> LineProxy:
        self.threads.start(asyncio.run, self._run())
        self.started.wait()
        return self

    def __exit__(self, *_: object) -> None:
        self.loop.call_soon_threadsafe(self.ended.set)
        self.threads.join()

    def change(self, line: bytes, to_replica: bool) -> bytes:
        """What to forward instead of the line; for subclasses.  An OSError ends the connection."""
        return line

    def forward(self, line: bytes, to_replica: bool, writer: asyncio.StreamWriter) -> None:
        writer.write(self.change(line, to_replica))

    async def connect(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        return await asyncio.open_connection(*parse_address(self.target), ssl=self.onward,
                                             limit=LINE_MAX)

    async def _run(self) -> None:
        self.loop, self.ended = asyncio.get_running_loop(), asyncio.Event()
        self.started.set()
        server = await asyncio.start_server(self._serve, sock=self.listener, ssl=self.context,
                                            limit=LINE_MAX)
        await self.ended.wait()
        server.close()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError, asyncio.CancelledError), contextlib.closing(writer):
            far_reader, far_writer = await self.connect()
            with contextlib.closing(far_writer):
                await asyncio.gather(self._pass(reader, far_writer, to_replica=True),
                                     self._pass(far_reader, writer, to_replica=False))

    async def _pass(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter,
                    to_replica: bool) -> None:
        while (line := await reader.readline()) and not writer.is_closing():
            if not to_replica:
                line = line.replace(self.target.encode(), self.address.encode())
            self.forward(line, to_replica, writer)
            await writer.drain()
            await asyncio.sleep(0)  # Lets the writer notice that its connection has ended.
        raise ConnectionResetError


class Meddler(LineProxy):
    """Calls `meddle` once, before the request number `count` with `sign` reaches the replica."""

    def __init__(self, replica: Replica, sign: bytes, meddle: Callable[[], object],
                 count: int = 1) -> None:
        super().__init__(replica)
        self.sign, self.meddle, self.left = sign, meddle, count

    def __exit__(self, kind: object, *_: object) -> None:
        super().__exit__()
        assert kind is not None or self.left <= 0, f"too few requests had {self.sign!r}"

    def change(self, line: bytes, to_replica: bool) -> bytes:
        if to_replica and self.sign in line:
            self.left -= 1
            if self.left == 0:
                self.meddle()
        return line


class LosesAnswer(LineProxy):
    """Drops the first answer to `method`.  If `closes`, it closes the connection then."""

    def __init__(self, replica: Replica, method: bytes, closes: bool = True) -> None:
        super().__init__(replica)
        self.method, self.closes = method, closes
        self.request: object = None  # The id.
        self.lost = False

    def change(self, line: bytes, to_replica: bool) -> bytes:
        if to_replica and self.method in line:
            self.request = json.loads(line)["id"]
        elif not to_replica and not self.lost and json.loads(line).get("id", "") == self.request:
            self.lost = True
            if self.closes:
                raise ConnectionResetError
            return b""
        return line


class Gate(LineProxy):
    """Holds back the requests with `sign`.  Others pass, so the client keeps its connection."""

    def __init__(self, replica: Replica, sign: bytes) -> None:
        super().__init__(replica)
        self.sign = sign
        self.held: list[tuple[asyncio.StreamWriter, bytes]] = []
        self.allowed = 0.0

    def let_pass(self, count: float = float("inf")) -> None:
        """Forwards this many more of them; by default, all."""

        def allow() -> None:
            self.allowed += count
            self._release()

        self.loop.call_soon_threadsafe(allow)

    def forward(self, line: bytes, to_replica: bool, writer: asyncio.StreamWriter) -> None:
        if to_replica and self.sign in line:
            self.held.append((writer, line))
            self._release()
        else:
            writer.write(line)

    def _release(self) -> None:
        while self.held and self.allowed > 0:
            writer, line = self.held.pop(0)
            if not writer.is_closing():
                writer.write(line)
                self.allowed -= 1

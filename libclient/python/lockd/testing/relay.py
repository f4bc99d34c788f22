# SPDX-License-Identifier: Apache-2.0
"""Relays clients to the replicas, so that a test can end a session at once.

An operator's `session.end` waits for the session's last lease.  Only a request with the session's
secret key closes it sooner, and the relay sees these keys.  Short leases would do without a relay,
but they also expire when a test machine is busy, and change what `held.check(5)` does.
"""

from __future__ import annotations

import asyncio
import contextlib
import re
from typing import Dict, List, Set

LINE_MAX = 4 << 20  # More than the protocol allows.
_KEY = re.compile(rb'"session": ?"(([0-9a-f]{16})-[0-9a-f]{32})"')
_NO_SUCH_KEY = b"f" * 16 + b"-" + b"f" * 32


class Relay:
    """Serves the connections to all replicas."""

    def __init__(self) -> None:
        self._keys: Dict[bytes, bytes] = {}  # By the session's id.
        self._carried: Dict[asyncio.StreamWriter, Set[bytes]] = {}  # The keys of each connection.
        self._expired: Set[bytes] = set()
        self._untold: Set[bytes] = set()  # Expired, but the client hasn't learned it.
        self._abandoned: Set[bytes] = set()  # The client has hung up, so it is probably dead.

    async def serve(self, port: int, requests: asyncio.StreamReader,
                    client: asyncio.StreamWriter) -> None:
        """Relays one connection until either side closes it."""
        self._carried[client] = set()
        told: Set[bytes] = set()
        with contextlib.closing(client), contextlib.suppress(OSError, ValueError):
            try:
                replies, replica = await asyncio.open_connection("127.0.0.1", port, limit=LINE_MAX)
                answering = asyncio.ensure_future(self._pass_replies(replies, client, told))
                with contextlib.closing(replica), contextlib.suppress(OSError):
                    await self._pass_requests(requests, client, replica)
                if not answering.done():
                    self._abandoned |= self._carried[client]
                answering.cancel()
            finally:
                del self._carried[client]
                self._untold -= told

    def expire(self, ids: List[str]) -> List[str]:
        """From now on, the cell answers the sessions' clients with `session_expired`.  Returns the
        keys, which close the sessions."""
        keys = {self._keys[each.encode()] for each in ids if each.encode() in self._keys}
        self._expired |= keys
        self._untold |= keys
        return [key.decode() for key in keys]

    def untold(self, ids: List[str]) -> bool:
        """Whether a client that may be alive has yet to process the expiry of its session."""
        keys = {self._keys.get(each.encode()) for each in ids}
        return bool(keys & (self._untold - self._abandoned))

    async def _pass_requests(self, requests: asyncio.StreamReader, client: asyncio.StreamWriter,
                             replica: asyncio.StreamWriter) -> None:
        async for line in requests:
            key = self._note_key(line, client)
            replica.write(line.replace(key, _NO_SUCH_KEY) if key in self._expired else line)
            await replica.drain()

    async def _pass_replies(self, replies: asyncio.StreamReader, client: asyncio.StreamWriter,
                            told: Set[bytes]) -> None:
        with contextlib.suppress(OSError, ValueError):
            async for line in replies:
                self._note_key(line, client)
                client.write(line)
                await client.drain()
                if b'"code":"session_expired"' in line:
                    told |= self._carried[client] & self._untold
                if told:  # The client closes its side when it has processed all replies.
                    client.write_eof()
                    return
        client.close()

    def _note_key(self, line: bytes, client: asyncio.StreamWriter) -> bytes:
        found = _KEY.search(line)
        if found is None:
            return b""
        self._keys[found[2]] = found[1]
        self._carried[client].add(found[1])
        self._abandoned.discard(found[1])
        return found[1]

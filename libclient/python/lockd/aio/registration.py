# SPDX-License-Identifier: Apache-2.0
"""Ephemeral nodes for asyncio."""

from __future__ import annotations

import asyncio
import os
from types import TracebackType
from typing import Generator, Optional, Set, Type

from lockd.aio.loop import Link
from lockd.aio.streams import Watch
from lockd.core import Deadline
from lockd.ephemeral import POLL, Node, RegistrationBase
from lockd.errors import Error, Invalid
from lockd.values import Change, Content, Stat

_tasks: Set[asyncio.Task[None]] = set()  # A loop doesn't keep its tasks alive.


class Registration(RegistrationBase):
    """An ephemeral node that exists from `await` or `async with` until close(), or until the
    program or its cell ends."""

    _lost: asyncio.Event

    def __init__(self, cell: object, link: Link, node: Node, timeout: Optional[float]) -> None:
        super().__init__(node)
        self._lost = asyncio.Event()
        self._cell = cell  # It must live as long as its registrations.
        self._link = link
        self._timeout = timeout
        self._watch = Watch(link, node.watched)
        self._beginning = asyncio.Lock()
        self._task: Optional[asyncio.Task[None]] = None

    @property
    def lost(self) -> asyncio.Event:
        """Set when the registration has ended for good: it was replaced, deleted or closed."""
        if self._ended or self._watch.closed:
            self._end()
        return self._lost

    async def update(self, content: Content, timeout: Optional[float] = None) -> Stat:
        """Writes new content, which a later renewal keeps.

        Raises: RegistrationLost, Denied, Unavailable, OutcomeUnknown, Invalid."""
        if self.lost.is_set():
            raise self._loss()
        if self._task is None:
            raise Invalid(f"{self.name}: not registered yet; await register() first")
        link = self._link
        return await link.run(self._update(link.client, content,
                                           link.options.timeout if timeout is None else timeout))

    async def close(self) -> None:
        """Lets the cell delete the node, unless another process has taken its name."""
        if self._pid == os.getpid():
            self._end()
            self._watch.close()
            await self._link.run(self._close(self._link.options.timeout))

    def __await__(self) -> Generator[object, None, Registration]:
        return self.__aenter__().__await__()

    async def __aenter__(self) -> Registration:
        async with self._beginning:
            if self._task is None:
                if self.lost.is_set():
                    raise Invalid(f"{self.name}: this registration has ended; call register() "
                                  "again")
                await self._start()
        return self

    async def __aexit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException],
                        trace: Optional[TracebackType]) -> None:
        await self.close()

    async def _start(self) -> None:
        link, deadline = self._link, Deadline(self._timeout)
        try:
            await link.run(self._reach(link.client, deadline))
            await self._watch.begin()
            await link.run(self._begin(link.client, deadline))
        except BaseException:
            self._watch.close()
            self._handle = None
            raise
        self._task = link.loop.create_task(self._attend())
        _tasks.add(self._task)
        self._task.add_done_callback(_tasks.discard)

    async def _attend(self) -> None:
        """What the registration's task does."""
        try:
            while not self._ended:
                change = await self._next_change()
                await self._link.run(self._follow(self._link.client, change))
        except Error as error:
            if not self._watch.closed and not self._link.closed:
                self._end(f"its node can't be watched ({error})")
        finally:
            self._end()
            self._watch.close()
        self._log_loss(self._link.closed)

    async def _next_change(self) -> Optional[Change]:
        try:
            return await self._watch.next(POLL)
        except asyncio.TimeoutError:
            return None

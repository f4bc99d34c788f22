# SPDX-License-Identifier: Apache-2.0
"""Watches and observers for asyncio."""

from __future__ import annotations

import asyncio
from types import TracebackType
from typing import Any, AsyncIterator, Awaitable, Generator, Generic, List, Optional, Type, TypeVar

from lockd import core
from lockd.aio.loop import Link
from lockd.errors import Invalid
from lockd.streams import take_leader
from lockd.values import Change, ChangeReader, Leader

T = TypeVar("T")
S = TypeVar("S", bound="Stream[Any]")


async def _within(work: Awaitable[object], timeout: Optional[float]) -> None:
    """Like asyncio.wait_for(), which may swallow a cancellation before Python 3.12."""
    if timeout is None:
        await work
        return
    task = asyncio.ensure_future(work)
    try:
        await asyncio.wait([task], timeout=timeout)
    finally:
        unfinished = task.cancel()
    if unfinished:
        raise asyncio.TimeoutError
    task.result()


class Stream(Generic[T]):
    """An asynchronous iterator that has no end until close(), also by another task.

    It begins with the iteration, or earlier with `await` or `async with`."""

    def __init__(self, link: Link, name: str) -> None:
        self.name = name
        self.closed = False
        self.arrived = asyncio.Event()  # There may be something new.
        self.owned: Optional[core.Owned] = None
        self._link = link
        self._tag: Optional[int] = None  # None: it hasn't begun.
        self._beginning = asyncio.Lock()

    @property
    def current(self) -> core.Owned:
        """Raises Invalid after close()."""
        if self.owned is None:
            raise Invalid(f"{self.name}: closed with close()")
        return self.owned

    async def next(self, timeout: Optional[float] = None) -> T:
        """Waits for the next one.

        Raises: asyncio.TimeoutError; Denied, Unavailable and Invalid, as begin() does; Invalid
        after close()."""
        deadline = core.Deadline(timeout)
        if self._tag is None or self._beginning.locked():
            await _within(self.begin(), deadline.left)
        while not self.closed:
            self.arrived.clear()
            found = self._fetch()
            if found:
                return found[0]
            await _within(self.arrived.wait(), deadline.left)
        raise Invalid(f"{self.name}: closed with close()")

    async def begin(self: S) -> S:
        """Returns when a watch is set.  An observer doesn't wait, so next() raises its errors.

        Raises: Denied, Unavailable, Invalid."""
        async with self._beginning:
            if self._tag is None and not self.closed:
                note, self._tag = self._link.listen(self._on_news)
                try:
                    await self._start(note)
                except BaseException:
                    self._link.forget(self._tag)
                    self._tag = None
                    raise
                if self.closed:  # Meanwhile, by another task.
                    self.owned = None
        return self

    def close(self) -> None:
        """Ends it.  An iteration of another task ends, too."""
        self.closed = True
        self.owned = None
        if self._tag is not None:
            self._link.forget(self._tag)
        self.arrived.set()

    def __await__(self: S) -> Generator[Any, None, S]:
        return self.begin().__await__()

    def __aiter__(self) -> AsyncIterator[T]:
        return self

    async def __anext__(self) -> T:
        """Raises: Denied, Unavailable, Invalid."""
        try:
            return await self.next()
        except Invalid:
            if self.closed:
                raise StopAsyncIteration from None
            raise

    async def __aenter__(self: S) -> S:
        return await self.begin()

    async def __aexit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException],
                        trace: Optional[TracebackType]) -> None:
        self.close()

    async def _start(self, note: Any) -> None:
        raise NotImplementedError

    def _fetch(self) -> List[T]:
        """The next one that is here already, or nothing."""
        raise NotImplementedError

    def _on_news(self, news: Any) -> None:
        """A note has come, or None: the cell was closed."""
        if news is None:
            self.close()
        self.arrived.set()


class Watch(Stream[Change]):
    """The changes of a node, each once and in order."""

    def __init__(self, link: Link, options: core.WatchOptions) -> None:
        super().__init__(link, options.name)
        self._options = options
        self._reader = ChangeReader(self.name)

    @property
    def revision(self) -> int:
        """All changes up to this revision of the cell were returned.  For watch(since=...), which
        repeats the returned changes of a transaction that may have further ones."""
        return self._reader.revision(self.owned)

    def close(self) -> None:
        """Ends it.  An iteration of another task ends, too."""
        self._reader.revision(self.owned)
        super().close()

    async def _start(self, note: Any) -> None:
        link = self._link
        self.owned = await link.run(core.watch(link.client, self._options, note,
                                               link.options.timeout))

    def _fetch(self) -> List[Change]:
        change = self._reader.next(self.owned)
        return [] if change is None else [change]


class Observer(Stream[Optional[Leader]]):
    """The leader of an election, and then each new one.  None: there is no leader.

    If the leader changes faster than the program asks, it gets only the newest."""

    def __init__(self, link: Link, name: str) -> None:
        super().__init__(link, name)
        self._found: List[Optional[Leader]] = []
        self._error: Optional[Exception] = None

    async def _start(self, note: Any) -> None:
        self.owned = core.observe(self._link.client, self.name, note)

    def _on_news(self, news: Any) -> None:
        if news is not None:
            try:
                self._found = [take_leader(news, self.name)]
            except Exception as error:  # For the task that waits.
                self._error = error
        super()._on_news(news)

    def _fetch(self) -> List[Optional[Leader]]:
        if self._error is not None:
            raise self._error
        found, self._found = self._found, []
        return found

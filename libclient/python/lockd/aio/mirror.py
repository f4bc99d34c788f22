# SPDX-License-Identifier: Apache-2.0
"""Mirrors for asyncio."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import weakref
from types import TracebackType
from typing import Any, AsyncIterator, Generator, List, Mapping, Optional, Type

from lockd import core
from lockd.aio.loop import Link
from lockd.aio.streams import Watch
from lockd.calls import kinds_of
from lockd.errors import Invalid
from lockd.files import KINDS, LOOK, SOON, TRANSIENT, Files, Snapshot, View
from lockd.values import File


class Mirror(View):
    """The files below a directory as text, by their names from there.  A task follows the cell.

    `conf = await cell.mirror("conf")` returns when the mirror is complete; so does `async with`.
    When a write of the same cell object returns, the mirror shows it, unless `in_touch` is false.
    While the cell is out of reach, and after close(), it keeps the last state.  It never shows an
    older state after a newer one."""

    def __init__(self, link: Link, name: str) -> None:
        self.name = name
        self._follower = Follower(link, name)
        weakref.finalize(self, self._follower.close_soon)  # The task doesn't keep the mirror.

    async def begin(self) -> Mirror:
        await self._follower.begin()
        return self

    async def snapshots(self) -> AsyncIterator[Snapshot]:
        """The present snapshot, and then one after each change, until close().  If changes come
        faster than the program asks, it skips some, but never the newest."""
        await self.begin()
        seen = self._shown()
        yield Snapshot(self.name, seen)
        while await self._follower.await_change(seen):
            seen = self._shown()
            yield Snapshot(self.name, seen)

    @property
    def in_touch(self) -> bool:
        """Whether the mirror follows the cell now.  If not, it shows the last state that it had.
        It notices a broken connection at once, and a silent cell after about 7 seconds."""
        return self.out_of_touch_for == 0

    @property
    def out_of_touch_for(self) -> float:
        """The seconds since `in_touch` was last true; 0.0 while it is."""
        follower = self._follower
        return follower.files.out_of_touch_for(None if follower.error else follower.watch.owned)

    def close(self) -> None:
        """Ends it."""
        self._follower.watch.close()

    def __await__(self) -> Generator[Any, None, Mirror]:
        return self.begin().__await__()

    async def __aenter__(self) -> Mirror:
        return await self.begin()

    async def __aexit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException],
                        trace: Optional[TracebackType]) -> None:
        self.close()

    def _shown(self) -> Mapping[str, File]:
        if not self._follower.has_begun:
            raise Invalid(f"{self.name}: use `await cell.mirror(...)`, which reads the files")
        if self._follower.error is not None:
            raise self._follower.error
        return self._follower.files.shown


class Follower:
    """What the task of a mirror works with."""

    def __init__(self, link: Link, name: str) -> None:
        self.error: Optional[Exception] = None  # Why it has stopped.
        self.files = Files(link.client, name)
        self.watch = Watch(link, core.WatchOptions(name, recursive=True, kinds=kinds_of(KINDS)))
        self._link = link
        self._turned = asyncio.Condition()
        self._beginning = asyncio.Lock()
        self._task: Optional[asyncio.Task[None]] = None
        link.mirrors.add(self)

    @property
    def has_begun(self) -> bool:
        return self._task is not None

    async def begin(self) -> None:
        """Returns when the files are complete."""
        async with self._beginning:
            if self._task is None:
                await self.watch.begin()
                await self._settle()
                self._task = asyncio.create_task(self._follow())
                self._task.add_done_callback(lambda _: self.files.release_writers())

    def close_soon(self) -> None:
        """For any thread, and also after the end of the loop."""
        with contextlib.suppress(RuntimeError):
            self._link.loop.call_soon_threadsafe(self.watch.close)

    async def await_change(self, seen: Mapping[str, File]) -> bool:
        """Waits until it shows something else.  False: it was closed."""
        async with self._turned:
            await self._turned.wait_for(lambda: self.files.shown is not seen or
                                        self.error is not None or self.watch.closed)
        return self.files.shown is not seen or self.error is not None

    async def await_writes(self, paths: List[bytes], deadline: core.Deadline) -> None:
        """Waits until it shows the writes of these nodes."""
        if self._task is None and self._beginning.locked():
            async with self._beginning:  # Its first reads may be older than the writes.
                pass
        if self._task is None or self._task.done():
            return
        shown = asyncio.Event()
        expected = self.files.expect(paths, shown.set)
        if expected is not None:
            self.watch.arrived.set()
            await self._wait(shown, self.files.patience(deadline))
            self.files.abandon(expected)

    async def _wait(self, event: asyncio.Event, timeout: Optional[float]) -> None:
        """Before Python 3.12, asyncio.wait_for() may swallow a cancellation."""
        timer = self._link.loop.call_later(LOOK if timeout is None else timeout, event.set)
        try:
            await event.wait()
        finally:
            timer.cancel()

    async def _follow(self) -> None:
        while not self.watch.closed and self.error is None:
            if not self.files.is_awaited:
                await self._wait(self.watch.arrived, LOOK)
            self.watch.arrived.clear()
            try:
                await self._settle()
            except TRANSIENT as error:  # It shows the last state until the cell is back.
                self.files.note_failure(error)()
                await asyncio.sleep(SOON)
                self.watch.arrived.set()
            except Exception as error:  # Raised where the program reads.
                self.error = None if self.watch.closed else error
            await self._notify()
        await self._notify()  # close() may have come after the last time.
        if self.error is not None:
            core.log(logging.WARNING, "the mirror of %s ends: %s", self.watch.name, self.error)

    async def _notify(self) -> None:
        async with self._turned:
            self._turned.notify_all()

    async def _settle(self) -> None:
        watch = self.watch.owned
        if watch is not None:
            await self._link.run(self.files.settle(watch,
                                                   core.Deadline(self._link.options.timeout)))

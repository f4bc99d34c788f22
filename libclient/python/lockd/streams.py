# SPDX-License-Identifier: Apache-2.0
"""Watches and observers for threads: iterators that wait for what happens next."""

from __future__ import annotations

import os
from types import TracebackType
from typing import Any, Callable, Generic, Iterator, List, Optional, Type, TypeVar

from lockd import core
from lockd._native import ffi, lib
from lockd.errors import Invalid, error_of
from lockd.threads import Link
from lockd.values import Change, ChangeReader, Leader, leader_of
from lockd.waiting import Inbox

T = TypeVar("T")
S = TypeVar("S", bound="Stream[Any]")


class Stream(Generic[T]):
    """An iterator that has no end until close(), also by another thread."""

    def __init__(self, cell: Callable[[], Link], name: str) -> None:
        self.name = name
        self._cell = cell  # It must live as long as its streams.
        self._pid = os.getpid()
        self._inbox = Inbox()
        self._wake = self._inbox.waker()
        self.owned: Optional[core.Owned] = None  # None: not begun, or closed.
        self._closed = False
        cell().streams.add(self)

    @property
    def current(self) -> core.Owned:
        """Raises Invalid after close(), and in a forked child."""
        if self._pid != os.getpid():
            raise error_of(lib.LOCKD_E_FORKED, self.name)
        owned = self.owned
        if owned is None:
            raise Invalid(f"{self.name}: closed with close()")
        return owned

    def next(self, timeout: Optional[float] = None) -> T:
        """Waits for the next one.

        Raises: TimeoutError; Invalid after close(), in a forked child, and if an observer's name
        is in a different cell; Denied if an observer may not read."""
        deadline = core.Deadline(timeout)
        while True:
            found = self._fetch(self.current)
            if found:
                return found[0]
            if deadline.left == 0:
                raise TimeoutError(f"{self.name}: nothing has happened for {timeout} s")
            self.wait(deadline.left)

    def wait(self, timeout: Optional[float]) -> None:
        """Returns when there may be something new."""
        news = self._inbox.take(timeout)
        if news is not None:
            self._receive(news)
        if self.closed:
            self._wake()  # Several threads may wait.

    @property
    def closed(self) -> bool:
        return self._closed

    def close(self) -> None:
        """Ends it.  An iteration on another thread ends, too."""
        self._closed = True
        self.owned = None
        self.wake()

    def wake(self) -> None:
        """Ends wait() on another thread."""
        self._wake()

    def __iter__(self) -> Iterator[T]:
        return self

    def __next__(self) -> T:
        """Raises: Denied and Invalid, as next() explains."""
        try:
            return self.next()
        except Invalid:
            if self.owned is None:
                raise StopIteration from None
            raise

    def __enter__(self: S) -> S:
        return self

    def __exit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException],
                 trace: Optional[TracebackType]) -> None:
        self.close()

    def _fetch(self, owned: core.Owned) -> List[T]:
        """The next one that is here already, or nothing."""
        raise NotImplementedError

    def _receive(self, news: Any) -> None:
        """Takes what a note has brought."""


class Watch(Stream[Change]):
    """The changes of a node, each once and in order."""

    def __init__(self, cell: Callable[[], Link], options: core.WatchOptions) -> None:
        super().__init__(cell, options.name)
        self._options = options
        self._reader = ChangeReader(self.name)

    def begin(self) -> Watch:
        """Returns when the watch is set.

        Raises: Denied, Unavailable, Invalid."""
        link = self._cell()
        self.owned = link.run(core.watch(link.client, self._options, self._inbox.note(),
                                         link.options.timeout))
        if link.closed or self._closed:  # Meanwhile, by another thread.
            self.close()
        return self

    @property
    def revision(self) -> int:
        """All changes up to this revision of the cell were returned.  For watch(since=...), which
        repeats the returned changes of a transaction that may have further ones."""
        return self._reader.revision(self.owned)

    def close(self) -> None:
        """Ends it.  An iteration on another thread ends, too."""
        self._reader.revision(self.owned)
        super().close()

    def _fetch(self, owned: core.Owned) -> List[Change]:
        change = self._reader.next(owned)
        return [] if change is None else [change]


class Observer(Stream[Optional[Leader]]):
    """The leader of an election, and then each new one.  None: there is no leader.

    If the leader changes faster than the program asks, it gets only the newest."""

    def __init__(self, cell: Callable[[], Link], name: str) -> None:
        super().__init__(cell, name)
        self._found: List[Optional[Leader]] = []
        self.owned = core.observe(cell().client, name, self._inbox.note())

    def _receive(self, news: Any) -> None:
        if news.kind == lib.NEWS_LEADER:
            self._found = [take_leader(news, self.name)]

    def _fetch(self, owned: core.Owned) -> List[Optional[Leader]]:
        found, self._found = self._found, []
        return found


def take_leader(news: Any, name: str) -> Optional[Leader]:
    """The leader in a note.  Raises the reason if the election can't be observed."""
    try:
        if news.leader == ffi.NULL:
            raise MemoryError
        if news.leader.rc != lib.LOCKD_OK:
            raise error_of(news.leader.rc, name)
        return leader_of(news.leader)
    finally:
        lib.news_clear(news)

# SPDX-License-Identifier: Apache-2.0
"""Mirrors for threads."""

from __future__ import annotations

import logging
import os
import threading
import time
import weakref
from types import TracebackType
from typing import Callable, Iterator, Mapping, Optional, Type

from lockd import core
from lockd.calls import kinds_of
from lockd.errors import Unavailable
from lockd.files import KINDS, SOON, Files, Snapshot, View
from lockd.streams import Watch
from lockd.threads import Link
from lockd.values import File


class Mirror(View):
    """The files below a directory as text, by their names from there.  A thread follows the cell.

    While the cell is out of reach, and after close(), the mirror keeps the last state.  It never
    shows an older state after a newer one.  In a forked child it starts again."""

    _follower: Follower

    def __init__(self, cell: Callable[[], Link], name: str) -> None:
        self.name = name
        self._cell = cell

    def begin(self) -> Mirror:
        """Returns when the mirror is complete."""
        self._follower = Follower(self._cell, self.name)
        weakref.finalize(self, self._follower.watch.close)  # The thread doesn't keep the mirror.
        return self

    def snapshots(self) -> Iterator[Snapshot]:
        """The present snapshot, and then one after each change, until close().  If changes come
        faster than the program asks, it skips some, but never the newest."""
        seen = self._shown()
        yield Snapshot(self.name, seen)
        while self._shown() is not seen or self._follower.await_change(seen):
            seen = self._shown()  # In a forked child, the first call has restarted it.
            yield Snapshot(self.name, seen)

    def close(self) -> None:
        """Ends it."""
        self._follower.watch.close()

    def __enter__(self) -> Mirror:
        return self

    def __exit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException],
                 trace: Optional[TracebackType]) -> None:
        self.close()

    def _shown(self) -> Mapping[str, File]:
        if self._follower.is_parents:
            with _beginning:
                if self._follower.is_parents:
                    self.begin()
        if self._follower.error is not None:
            raise self._follower.error
        return self._follower.files.shown


class Follower:
    """What the thread of a mirror works with."""

    def __init__(self, cell: Callable[[], Link], name: str) -> None:
        self.error: Optional[Exception] = None  # Why it has stopped.
        self._link = cell()
        self._turned = threading.Condition()
        self._pid = os.getpid()
        self.watch = Watch(cell, core.WatchOptions(name, recursive=True, kinds=kinds_of(KINDS)))
        self.watch.begin()
        self.files = Files(self._link.client, name)
        self._settle()
        threading.Thread(target=self._follow, name="lockd-mirror", daemon=True).start()

    @property
    def is_parents(self) -> bool:
        """Whether this is a forked child, in which the thread doesn't run."""
        return self._pid != os.getpid() and not self.watch.closed

    def await_change(self, seen: Mapping[str, File]) -> bool:
        """Waits until it shows something else.  False: it was closed."""
        with self._turned:
            self._turned.wait_for(lambda: self.files.shown is not seen or self.error is not None or
                                  self.watch.closed)
        return self.files.shown is not seen or self.error is not None

    def _follow(self) -> None:
        while not self.watch.closed and self.error is None:
            self.watch.wait(None)
            try:
                self._settle()
            except Unavailable:  # It shows the last state until the cell is back.
                time.sleep(SOON)
                self.watch.wake()
            except Exception as error:  # Raised where the program reads.
                self.error = None if self.watch.closed else error
            self._notify()
        self._notify()  # close() may have come after the last time.
        if self.error is not None:
            core.log(logging.WARNING, "the mirror of %s ends: %s", self.watch.name, self.error)

    def _notify(self) -> None:
        with self._turned:
            self._turned.notify_all()

    def _settle(self) -> None:
        watch = self.watch.owned
        if watch is not None:
            self._link.run(self.files.settle(watch, core.Deadline(self._link.options.timeout)))


_beginning = threading.Lock()  # For threads of a forked child that use a mirror first.


def _after_fork() -> None:
    global _beginning
    _beginning = threading.Lock()


os.register_at_fork(after_in_child=_after_fork)

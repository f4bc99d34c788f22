# SPDX-License-Identifier: Apache-2.0
"""The rules of a queue.

A job is a numbered file, and its worker holds the file's lock.  So the job of a failed worker is
free again without any repair.  Idle workers wait in the queue of the directory's own lock, and only
its holder lists and watches the jobs: a new job wakes one worker, and a worker reads past the jobs
in progress but never the backlog.  Taking a job creates no node, so a full cell can be drained.
"""

from __future__ import annotations

import contextlib
from dataclasses import dataclass
from typing import Any, Generic, Optional, TypeVar

from lockd.core import Deadline
from lockd.errors import NotAcquired, NotFound
from lockd.recipes.script import C, Recipe, Script, at_most, release
from lockd.values import text

H = TypeVar("H")

PREFIX = "job-"  # Other files of the directory are left alone.
PAGE = 32  # Entries in one listing.
RELIST = 5.0  # Seconds.  No event follows a try that failed because the worker's session ended.


@dataclass(frozen=True)
class Job(Generic[H]):
    """A job that this worker has taken."""

    name: str  # Of its file.  It is unique, and the same for each attempt.
    content: bytes
    held: H  # The job's lock, with check() and a fencing token.

    @property
    def text(self) -> str:
        """The content as text, which is UTF-8.

        Raises: Invalid."""
        return text(self.content, self.name)


class QueueBase(Recipe[C]):
    """Common to both kinds of Queue."""

    @property
    def _prefix(self) -> str:
        return self._path(PREFIX)

    def _path(self, entry: str) -> str:
        return f"{self.name.rstrip('/')}/{entry}" if self.name else entry

    def _take(self, timeout: Optional[float]) -> Script[Job[Any]]:
        cell, deadline = self._calls, Deadline(timeout)
        turn = watch = job = None
        if not (yield from self._retry(deadline, cell.exists, self.name)):
            yield from self._retry(deadline, cell.mkdir, self.name)
        try:
            with contextlib.suppress(NotAcquired):  # Then it looks once, out of turn.
                turn = yield cell.lock(self.name, deadline.left, ephemeral=True).acquire()
            while (job := (yield from self._claim_oldest(deadline))) is None:
                if deadline.left == 0 or turn is None:
                    raise self._timeout_error(f"{self.name}: no job within {timeout} s")
                if watch is None:  # The next listing shows what came before the watch.
                    watch = yield from self._retry(deadline, cell.watch, self.name, recursive=True,
                                                   kinds=("content", "lock"))
                else:
                    with contextlib.suppress(self._timeout_error):
                        yield watch.next(at_most(RELIST, deadline))
            yield from release(turn)
            return job
        except BaseException:
            yield from release(job and job.held)
            yield from release(turn)
            raise
        finally:
            if watch is not None:
                watch.close()

    def _claim_oldest(self, deadline: Deadline) -> Script[Optional[Job[Any]]]:
        after = PREFIX
        while True:
            entries = yield from self._retry(deadline, self._calls.list, self.name, after=after,
                                             limit=PAGE)
            for entry in entries:
                if not entry.name.startswith(PREFIX):
                    return None
                if entry.stat is not None and entry.stat.token == 0 and not entry.directory:
                    job = yield from self._claim(self._path(entry.name), deadline)
                    if job is not None:
                        return job
            if len(entries) < PAGE:
                return None
            after = entries[-1].name

    def _claim(self, name: str, deadline: Deadline) -> Script[Optional[Job[Any]]]:
        cell = self._calls
        held = job = None
        try:
            with contextlib.suppress(NotAcquired, NotFound):
                held = yield from self._retry(deadline,
                                              lambda: cell.lock(name, 0, ephemeral=True).acquire())
                file = yield from self._retry(deadline, cell.get, name)
                if not file.stat.ephemeral:  # Otherwise the job is done, and the lock made a file.
                    job = Job(name, file.content, held)
            return job
        finally:
            if job is None:
                yield from release(held)

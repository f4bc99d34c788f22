# SPDX-License-Identifier: Apache-2.0
"""The queue and the barrier of lockd.recipes, for asyncio.  Both kinds can share a name."""

from __future__ import annotations

import asyncio
import contextlib
from typing import AsyncIterator, Optional

from lockd.aio.cell import Cell
from lockd.aio.held import Held
from lockd.recipes.barrier import BarrierBase
from lockd.recipes.queue import Job, QueueBase
from lockd.recipes.script import run_async
from lockd.values import Content

__all__ = ["Barrier", "Job", "Queue"]


class Queue(QueueBase[Cell]):
    """Jobs in the directory `name`, which workers take in order."""

    _kind = Cell
    _timeout_error = asyncio.TimeoutError
    _sleep = asyncio.sleep

    async def put(self, content: Content) -> str:
        """Adds a job, and returns the name of its file."""
        return await self._cell.create(self._prefix, content, sequential=True)

    @contextlib.asynccontextmanager
    async def take(self, timeout: Optional[float] = None) -> AsyncIterator[Job[Held]]:
        """`async with queue.take() as job:` is like lockd.recipes.Queue.take().  The block is
        cancelled before another worker can get the job, and then raises LockLost."""
        job: Job[Held] = await run_async(self._take(timeout))
        async with job.held:
            yield job
            if not job.held._deleted:  # The block may have done it, in a transaction.
                await self._cell.delete(job.name, if_lock=job.held)


class Barrier(BarrierBase[Cell]):
    """Lets `parties` programs or tasks wait for each other, any number of times."""

    _kind = Cell
    _timeout_error = asyncio.TimeoutError
    _sleep = asyncio.sleep

    async def wait(self, timeout: Optional[float] = None) -> int:
        """Waits until all parties wait, and returns the number of this round, from 0."""
        return await run_async(self._wait(timeout))

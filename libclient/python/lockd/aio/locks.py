# SPDX-License-Identifier: Apache-2.0
"""The calls of a cell that take locks, for asyncio."""

from __future__ import annotations

from typing import Optional

from lockd import core
from lockd.aio.held import Held, Request, Term
from lockd.aio.loop import Link
from lockd.values import Content, content_of


class Locks:
    """A base class of Cell."""

    def _connected(self) -> Link:
        raise NotImplementedError

    def lock(self, name: str, timeout: Optional[float] = None, *, shared: bool = False,
             lock_delay: float = 0.0, places: Optional[int] = None) -> Request[Held]:
        """`async with cell.lock("backup", timeout=30) as held:` runs the block under the lock.

        Waits up to `timeout` seconds, or forever; 0 is a try.  Raises NotAcquired.  If the lock is
        about to be lost, the block is cancelled before the cell can grant the lock to another
        client, and raises LockLost.  That takes a block that awaits; see `held.valid_for`.  With
        `places`, the lock is a semaphore that this many clients can hold at once."""
        return Request(self._connected(), Held,
                       core.LockOptions(name, shared, lock_delay, places=places), timeout)

    def elect(self, name: str, value: Content = b"", timeout: Optional[float] = None, *,
              lock_delay: float = 0.0) -> Request[Term]:
        """`async with cell.elect("office", value=host) as term:` runs the block while this program
        leads.  Like lock(), and publishes `value` for observe()."""
        options = core.LockOptions(name, lock_delay=lock_delay, value=content_of(value))
        return Request(self._connected(), Term, options, timeout)

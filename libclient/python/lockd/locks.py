# SPDX-License-Identifier: Apache-2.0
"""The calls of a cell that take locks, for threads."""

from __future__ import annotations

from typing import Callable, Optional

from lockd import core
from lockd.held import Held, Request, Term
from lockd.threads import Link
from lockd.values import Content, content_of


class Locks:
    """A base class of Cell."""

    def _connected(self) -> Link:
        raise NotImplementedError

    def lock(self, name: str, timeout: Optional[float] = None, *, shared: bool = False,
             lock_delay: float = 0.0, places: Optional[int] = None,
             on_lost: Optional[Callable[[Held], object]] = None) -> Request[Held]:
        """`with cell.lock("backup", timeout=30) as held:` runs the block under the lock.

        Waits up to `timeout` seconds, or forever; 0 is a try.  Raises NotAcquired.  If the lock is
        lost meanwhile, `held.lost` is set, `on_lost(held)` runs on another thread, and leaving the
        block raises LockLost.  If this program fails while it holds the lock, the cell keeps the
        lock closed for `lock_delay` seconds.

        With `places`, the lock is a semaphore that this many clients can hold at once, each with a
        fencing token of its own.  All must give the same number."""
        return Request(self._connected, Held,
                       core.LockOptions(name, shared, lock_delay, places=places), timeout, on_lost)

    def elect(self, name: str, value: Content = b"", timeout: Optional[float] = None, *,
              lock_delay: float = 0.0, on_lost: Optional[Callable[[Held], object]] = None
              ) -> Request[Term]:
        """`with cell.elect("office", value=host) as term:` runs the block while this program leads.

        Like lock(), and publishes `value` for observe()."""
        options = core.LockOptions(name, lock_delay=lock_delay, value=content_of(value))
        return Request(self._connected, Term, options, timeout, on_lost)

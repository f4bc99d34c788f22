# SPDX-License-Identifier: Apache-2.0
"""The names of lockd for asyncio.

    async with lockd.aio.connect() as cell:
        async with cell.lock("backup", timeout=30) as held:
            await run(token=held.token)

The event loop drives the library, without threads.  So a function that blocks the loop for longer
than the lease loses the locks; run it with asyncio.to_thread().
"""

from lockd.aio.cell import Cell, connect
from lockd.aio.held import Held, HeldAll, Term
from lockd.aio.jobs import once
from lockd.aio.mirror import Mirror
from lockd.aio.streams import Observer, Watch
from lockd.errors import (Conflict, Denied, Error, Exists, Invalid, LockLost, NotAcquired, NotFound,
                          OutcomeUnknown, QuotaReached, RegistrationLost, SelfDeadlock,
                          SessionEnded, Unavailable, Unsupported, WaitEnded)
from lockd.files import Snapshot
from lockd.session import SessionState, SessionStatus
from lockd.values import Change, ChangeKind, Entry, File, Leader, Quota, Stat
from lockd.writes import Committed, Create, Delete, Get, If, Put

__all__ = ["Cell", "Change", "ChangeKind", "Committed", "Conflict", "Create", "Delete", "Denied",
           "Entry", "Error", "Exists", "File", "Get", "Held", "HeldAll", "If", "Invalid", "Leader",
           "LockLost", "Mirror", "NotAcquired", "NotFound", "Observer", "OutcomeUnknown", "Put",
           "Quota", "QuotaReached", "RegistrationLost", "SelfDeadlock", "SessionEnded",
           "SessionState", "SessionStatus", "Snapshot", "Stat", "Term", "Unavailable",
           "Unsupported", "WaitEnded", "Watch", "connect", "once"]

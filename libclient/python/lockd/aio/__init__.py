# SPDX-License-Identifier: Apache-2.0
"""The names of lockd for asyncio.

    async with lockd.aio.connect() as cell:
        async with cell.lock("backup", timeout=30) as held:
            await run(token=held.token)

The event loop drives the library, without threads.  So a function that blocks the loop for longer
than the lease loses the locks; run it with asyncio.to_thread().
"""

from lockd.acl import Acl
from lockd.aio.cell import Cell, connect
from lockd.aio.held import Held, HeldAll, Term
from lockd.aio.jobs import once
from lockd.aio.mirror import Mirror
from lockd.aio.registration import Registration
from lockd.aio.streams import Observer, Watch
from lockd.claims import Claim, Claims
from lockd.errors import (CommandFailed, Conflict, Denied, Error, Exists, Invalid, LockLost,
                          NotAcquired, NotFound, OutcomeUnknown, QuotaReached, RegistrationLost,
                          SelfDeadlock, SessionEnded, Unavailable, Unsupported, WaitEnded)
from lockd.fence import Fence
from lockd.files import Snapshot
from lockd.grant import Guard
from lockd.health import Health, Verdict
from lockd.lockctl import Output
from lockd.operations import Committed, Create, Delete, Get, If, Operation, Put, Result, SetAcl
from lockd.session import SessionState, SessionStatus
from lockd.values import Change, ChangeKind, Entry, File, Leader, Level, Quota, Stat, WatchKind

__all__ = ["Acl", "Cell", "Change", "ChangeKind", "Claim", "Claims", "CommandFailed", "Committed",
           "Conflict", "Create", "Delete", "Denied", "Entry", "Error", "Exists", "Fence", "File",
           "Get", "Guard", "Health", "Held", "HeldAll", "If", "Invalid", "Leader", "Level",
           "LockLost", "Mirror", "NotAcquired", "NotFound", "Observer", "Operation",
           "OutcomeUnknown", "Output", "Put", "Quota", "QuotaReached", "Registration",
           "RegistrationLost", "Result", "SelfDeadlock", "SessionEnded", "SessionState",
           "SessionStatus", "SetAcl", "Snapshot", "Stat", "Term", "Unavailable", "Unsupported",
           "Verdict", "WaitEnded", "Watch", "WatchKind", "connect", "once"]

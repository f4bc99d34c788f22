# SPDX-License-Identifier: Apache-2.0
"""Locks, elections and small files of a lockd cell.

    import lockd

    with lockd.connect() as cell:                        # LOCKD_ENDPOINTS names the replicas
        with cell.lock("backup", timeout=30) as held:    # raises lockd.NotAcquired
            run(token=held.token)
        cell.put("conf/port", "8080")

lockd.aio has the same names for asyncio.
"""

import logging

from lockd import _native
from lockd.acl import Acl
from lockd.cell import Cell, connect
from lockd.claims import Claim, Claims
from lockd.errors import (CommandFailed, Conflict, Denied, Error, Exists, Invalid, LockLost,
                          NotAcquired, NotFound, OutcomeUnknown, QuotaReached, RegistrationLost,
                          SelfDeadlock, SessionEnded, Unavailable, Unsupported, WaitEnded)
from lockd.fence import Fence
from lockd.files import Snapshot
from lockd.grant import Guard
from lockd.health import Health, Verdict
from lockd.held import Held, HeldAll, Term
from lockd.jobs import once
from lockd.lockctl import Output
from lockd.mirror import Mirror
from lockd.operations import Committed, Create, Delete, Get, If, Operation, Put, Result, SetAcl
from lockd.registration import Registration
from lockd.session import SessionState, SessionStatus
from lockd.streams import Observer, Watch
from lockd.values import Change, ChangeKind, Entry, File, Leader, Level, Quota, Stat, WatchKind

__all__ = ["Acl", "Cell", "Change", "ChangeKind", "Claim", "Claims", "CommandFailed", "Committed",
           "Conflict", "Create", "Delete", "Denied", "Entry", "Error", "Exists", "Fence", "File",
           "Get", "Guard", "Health", "Held", "HeldAll", "If", "Invalid", "Leader", "Level",
           "LockLost", "Mirror", "NotAcquired", "NotFound", "Observer", "Operation",
           "OutcomeUnknown", "Output", "Put", "Quota", "QuotaReached", "Registration",
           "RegistrationLost", "Result", "SelfDeadlock", "SessionEnded", "SessionState",
           "SessionStatus", "SetAcl", "Snapshot", "Stat", "Term", "Unavailable", "Unsupported",
           "Verdict", "WaitEnded", "Watch", "WatchKind", "connect", "once"]

__version__: str = _native.ffi.string(_native.lib.lockd_version()).decode()

# Otherwise Python prints warnings on standard error if the program hasn't configured logging.
logging.getLogger("lockd").addHandler(logging.NullHandler())

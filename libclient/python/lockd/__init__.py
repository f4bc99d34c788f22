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

from lockd.cell import Cell, connect
from lockd.errors import (Conflict, Denied, Error, Exists, Invalid, LockLost, NotAcquired, NotFound,
                          OutcomeUnknown, QuotaReached, RegistrationLost, SelfDeadlock,
                          SessionEnded, Unavailable, Unsupported, WaitEnded)
from lockd.files import Snapshot
from lockd.held import Held, HeldAll, Term
from lockd.jobs import once
from lockd.mirror import Mirror
from lockd.session import SessionState, SessionStatus
from lockd.streams import Observer, Watch
from lockd.values import Change, ChangeKind, Entry, File, Leader, Quota, Stat
from lockd.writes import Committed, Create, Delete, Get, If, Put

__all__ = ["Cell", "Change", "ChangeKind", "Committed", "Conflict", "Create", "Delete", "Denied",
           "Entry", "Error", "Exists", "File", "Get", "Held", "HeldAll", "If", "Invalid", "Leader",
           "LockLost", "Mirror", "NotAcquired", "NotFound", "Observer", "OutcomeUnknown", "Put",
           "Quota", "QuotaReached", "RegistrationLost", "SelfDeadlock", "SessionEnded",
           "SessionState", "SessionStatus", "Snapshot", "Stat", "Term", "Unavailable",
           "Unsupported", "WaitEnded", "Watch", "connect", "once"]

# Otherwise Python prints warnings on standard error if the program hasn't configured logging.
logging.getLogger("lockd").addHandler(logging.NullHandler())

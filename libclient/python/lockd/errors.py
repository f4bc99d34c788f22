# SPDX-License-Identifier: Apache-2.0
"""What can go wrong, as a small tree of exceptions."""

from __future__ import annotations

import os
from typing import Dict, Optional, Tuple, Type

from lockd._native import ffi, lib


class Error(Exception):
    """The base of all errors of this package."""


class Unavailable(Error):
    """No replica could do it in time.  Nothing was done."""


class QuotaReached(Unavailable):
    """A directory or a principal has exhausted its quota.  Nothing was done."""


class OutcomeUnknown(Error):
    """The call may or may not have been executed."""


class NotAcquired(Error):
    """Another client has the lock.  `retry_after` is set if it is closed after a failed holder."""

    retry_after: Optional[float] = None


class LockLost(Error):
    """The lock is no longer certain to be held.  Another client may hold it soon."""


class NotFound(Error):
    """There is no such node."""


class Conflict(Error):
    """The node is not in the state that the call expects; for example, its generation differs."""


class Exists(Conflict):
    """The node already exists."""


class Denied(Error):
    """This client may not do that."""


class Invalid(Error, ValueError):
    """The arguments are wrong.  Nothing was done."""


# What follows the text of lockd_strerror().
_NEXT: Dict[int, Tuple[Type[Error], str]] = {
    lib.LOCKD_E_UNKNOWN: (OutcomeUnknown, "read the state before you repeat it"),
    lib.LOCKD_E_UNAVAILABLE: (Unavailable, "`lockctl health` shows the replicas"),
    lib.LOCKD_E_TIMEOUT: (NotAcquired, "`lockctl locks {0}` shows its holder"),
    lib.LOCKD_E_LOCKED: (NotAcquired, "pass a longer timeout to wait for it"),
    lib.LOCKD_E_CANCELLED: (NotAcquired, "the wait was cancelled"),
    lib.LOCKD_E_LOCK_DELAY: (NotAcquired, "wait for the end of its lock-delay"),
    lib.LOCKD_E_EXPIRED: (LockLost, "take its locks again"),
    lib.LOCKD_E_NOT_HELD: (LockLost, "take it again"),
    lib.LOCKD_E_CONFLICT: (Conflict, "read it again, and retry"),
    lib.LOCKD_E_NO_NODE: (NotFound, "`lockctl ls` lists the names"),
    lib.LOCKD_E_EXISTS: (Exists, "choose another name, or read it"),
    lib.LOCKD_E_NOT_EMPTY: (Conflict, "delete its children first"),
    lib.LOCKD_E_WRONG_KIND: (Invalid, "stat() shows its kind"),
    lib.LOCKD_E_STALE: (Conflict, "read it again, and retry"),
    lib.LOCKD_E_BAD_NAME: (Invalid, "names look like conf/port, or begin with /ls/CELL/"),
    lib.LOCKD_E_DENIED: (Denied, "`lockctl whoami` and `lockctl acl get {0}` show why"),
    lib.LOCKD_E_TOO_LARGE: (Invalid, "split it"),
    lib.LOCKD_E_OVERLOADED: (Unavailable, "try again later"),
    lib.LOCKD_E_CLOSED: (Invalid, "connect again after close()"),
    lib.LOCKD_E_INVALID: (Invalid, "check the arguments"),
    lib.LOCKD_E_NO_ACL: (Invalid, "create it below acl/ first"),
    lib.LOCKD_E_TOO_OLD: (Unavailable, "allow an older state, or try again later"),
    lib.LOCKD_E_FORKED: (Invalid, "after a fork, connect in the child"),
    lib.LOCKD_E_PROTOCOL: (Error, "is this a replica of lockd?"),
}
# For these, the general text and next step would mislead if a master has answered.  The detail is
# then about a rule of groups, or a paused name.
_EXPLAINED = (lib.LOCKD_E_BAD_NAME, lib.LOCKD_E_UNAVAILABLE)


def text_of(value: object) -> str:
    """A C string as text.  What isn't UTF-8 stays visible."""
    return str(ffi.string(value).decode("utf-8", "backslashreplace"))


def error_of(rc: int, subject: str, detail: str = "", by_master: bool = False) -> Exception:
    """The exception for a result of the library.  `subject` is the name or action that failed.
    `by_master`: the cell's state has refused the request, so the answer has an epoch."""
    why = text_of(lib.lockd_strerror(rc))
    text = f"{subject}: {why}"
    if rc == lib.LOCKD_E_NO_MEMORY:
        return MemoryError(text)
    if rc == lib.LOCKD_E_SYSTEM:
        return OSError(ffi.errno, f"{subject}: {os.strerror(ffi.errno)}")
    kind, next_step = _NEXT.get(rc, (Error, "see the log"))
    if detail and (rc == lib.LOCKD_E_TOO_LARGE or by_master and rc in _EXPLAINED):
        return kind(f"{subject}: {detail}")
    if detail and rc == lib.LOCKD_E_CONFLICT:  # `why` lists all reasons, and `detail` the one.
        text = f"{subject}: {detail}"
    elif detail and detail != why and rc != lib.LOCKD_E_TIMEOUT:
        text += f" ({detail})"
    return kind(f"{text}; {next_step.replace('{0}', subject)}")


def reaches_quota(answer: object) -> bool:
    """Whether a write was refused for a quota, so that a retry would be refused, too."""
    return bool(answer.rc == lib.LOCKD_E_OVERLOADED  # type: ignore[attr-defined]
                and answer.quota != ffi.NULL)  # type: ignore[attr-defined]


def answer_error(answer: object, subject: str) -> Exception:
    """The exception for an unsuccessful answer."""
    rc, detail = answer.rc, text_of(answer.detail)  # type: ignore[attr-defined]
    if reaches_quota(answer):
        return QuotaReached(f"{subject}: {detail or 'a quota is reached'}; delete some nodes, or "
                            "ask an operator for a larger quota")
    error = error_of(rc, subject, detail, answer.epoch != 0)  # type: ignore[attr-defined]
    if isinstance(error, NotAcquired) and rc == lib.LOCKD_E_LOCK_DELAY:
        error.retry_after = answer.left_ms / 1000  # type: ignore[attr-defined]
    return error

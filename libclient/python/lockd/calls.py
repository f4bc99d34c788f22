# SPDX-License-Identifier: Apache-2.0
"""The reads of files and directories.  Each returns its steps; see core.py."""

from __future__ import annotations

import operator
from typing import Any, Iterable, List, Optional

from lockd._native import ffi, lib
from lockd.core import ANSWERED, Deadline, NeedSession, Owned, Read, Session, Steps, read
from lockd.errors import Invalid, NotFound, SessionEnded, answer_error
from lockd.names import LOCAL, encode, full_name
from lockd.options import milliseconds
from lockd.session import SessionStatus, status_of
from lockd.values import Entry, File, Stat, bytes_of, entry_of, more_of, stat_of

PAGE_MAX = 1000  # Entries of a directory in one answer.

KINDS = {"content": lib.LOCKD_WATCH_CONTENT, "child": lib.LOCKD_WATCH_CHILD,
         "acl": lib.LOCKD_WATCH_ACL, "lock": lib.LOCKD_WATCH_LOCK,
         "delete": lib.LOCKD_WATCH_DELETE, "conflict": lib.LOCKD_WATCH_CONFLICT}


def kinds_of(kinds: Iterable[str]) -> int:
    """The bits for the kinds that a watch is to report."""
    names = [kinds] if isinstance(kinds, str) else list(kinds)
    unknown = [name for name in names if name not in KINDS]
    if unknown or not names:
        raise Invalid(f"kinds={names!r}; a watch reports some of {', '.join(KINDS)}")
    return sum(KINDS[name] for name in set(names))


def read_options(level: str, max_age: Optional[float]) -> Any:
    options = ffi.new("struct lockd_read_options *")
    options.size = ffi.sizeof("struct lockd_read_options")
    levels = {"linearizable": lib.LOCKD_LINEARIZABLE, "lease": lib.LOCKD_LEASE,
              "sequential": lib.LOCKD_SEQUENTIAL, "stale": lib.LOCKD_STALE}
    if level not in levels:
        raise Invalid(f"the level {level!r}; there are {', '.join(levels)}")
    if max_age is not None and level not in ("sequential", "stale"):
        raise Invalid(f'max_age has no effect at the level {level}; pass level="sequential" or '
                      'level="stale", too')
    options.level = levels[level]
    options.max_age_ms = 0 if max_age is None else max(1, milliseconds(max_age))
    return options


def get(client: Owned, name: str, level: str, max_age: Optional[float],
        timeout: Optional[float]) -> Steps[File]:
    return _get(client, name, full_name(name), read_options(level, max_age), timeout)


def get_cached(client: Owned, name: str, timeout: Optional[float]) -> Steps[File]:
    """A linearizable read that the session's cache may answer."""
    path, options, deadline = full_name(name), read_options("linearizable", None), Deadline(timeout)
    session: Session = yield NeedSession(deadline)
    options.session = session.owned.pointer
    try:
        return (yield from _get(client, name, path, options, deadline.left))
    except SessionEnded:  # Meanwhile.
        return (yield from get(client, name, "linearizable", None, deadline.left))


def _get(client: Owned, name: str, path: bytes, options: Any, timeout: Optional[float]
         ) -> Steps[File]:
    answer = yield from read(client, name or LOCAL, lambda native, _, ms, note: lib.lockd_get_async(
        native, path, options, ms, ANSWERED, note), timeout)
    return File(name, bytes_of(answer.content, answer.content_size), stat_of(answer.stat),
                answer.revision, bool(answer.cached))


def stat_at(client: Owned, name: str, level: str, max_age: Optional[float],
            timeout: Optional[float]) -> Steps[Stat]:
    return stat(client, name, timeout, read_options(level, max_age))


def stat(client: Owned, name: str, timeout: Optional[float], options: Any = ffi.NULL
         ) -> Steps[Stat]:
    path = full_name(name)
    answer = yield from read(client, name or LOCAL, lambda native, _, ms, note:
                             lib.lockd_stat_node_async(native, path, options, ms, ANSWERED, note),
                             timeout)
    return more_of(answer)


def exists(client: Owned, name: str, timeout: Optional[float]) -> Steps[bool]:
    try:
        yield from stat(client, name, timeout)
    except NotFound:
        return False
    return True


def list_directory(client: Owned, name: str, timeout: Optional[float], after: str = "",
                   limit: Optional[int] = None, options: Any = ffi.NULL) -> Steps[List[Entry]]:
    path, deadline, last = full_name(name), Deadline(timeout), encode(after)
    if limit is not None and operator.index(limit) < 1:
        raise Invalid(f"limit={limit}; pass 1 or more, or None for all nodes")
    entries: List[Entry] = []
    while True:
        wanted = 0 if limit is None else min(PAGE_MAX, limit - len(entries))
        answer = yield from read(client, name or LOCAL, lambda native, _, ms, note:
                                 lib.lockd_list_async(native, path, last or ffi.NULL, wanted,
                                                      options, ms, ANSWERED, note), deadline.left)
        entries += [entry_of(answer.entries[i]) for i in range(answer.entries_count)]
        if not answer.more or len(entries) == limit:
            return entries
        last = entries[-1].name.encode()


def open_session(client: Owned, timeout: Optional[float]) -> Steps[SessionStatus]:
    return status_of((yield NeedSession(Deadline(timeout).or_try())))


def valid(client: Owned, sequencer: str, timeout: Optional[float]) -> Steps[bool]:
    ms, text = milliseconds(timeout), encode(sequencer)
    answer = yield Read(lambda note: lib.lockd_check_async(
        client.pointer, text, ms, ANSWERED, note))
    if answer.rc != lib.LOCKD_OK:
        raise answer_error(answer, sequencer, advice={
            lib.LOCKD_E_DENIED: "the check requires the right to read the lock's node",
            lib.LOCKD_E_INVALID: "pass held.sequencer"})
    return bool(answer.valid)

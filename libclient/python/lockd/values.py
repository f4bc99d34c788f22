# SPDX-License-Identifier: Apache-2.0
"""What calls return: plain values, without a tie to the cell."""

from __future__ import annotations

import dataclasses
import datetime
import enum
from dataclasses import dataclass, field
from typing import Any, Literal, Optional, Union

from lockd._native import ffi, lib
from lockd.errors import Invalid, error_of, text_of
from lockd.names import shown_name

Content = Union[str, bytes, bytearray, memoryview]
Level = Literal["linearizable", "lease", "sequential", "stale"]
WatchKind = Literal["content", "child", "acl", "lock", "delete", "conflict"]


@dataclass(frozen=True)
class Quota:
    """A limit of a directory or a principal, and how much of it is used."""

    name: str  # The directory; "" for a principal.
    principal: str  # "" for a directory.
    nodes: Optional[int]  # None: no limit.
    bytes: Optional[int]
    used_nodes: int
    used_bytes: int


@dataclass(frozen=True)
class Stat:
    """The state of a file or directory."""

    directory: bool
    generation: int  # Grows with each write.  For if_generation.
    instance: int  # Another one, if the node was deleted and created again.
    revision: int  # The cell's revision at the last change of content or access lists.
    modified: Optional[datetime.datetime]  # By the master's clock, for people.
    size: int  # Of a file's content, in bytes.
    children: int  # Of a directory.
    token: int  # Of the lock's holder; 0: the lock is free.
    ephemeral: bool
    # Only stat() returns these, so they don't count when two are compared.
    owner: str = field(default="", compare=False)  # The principal that created it.
    ttl: Optional[float] = field(default=None, compare=False)  # Deleted this long after a write.
    quota: Optional[Quota] = field(default=None, compare=False)  # Of the directory.
    owner_quota: Optional[Quota] = field(default=None, compare=False)
    ttl_left: Optional[float] = field(default=None, compare=False)  # None: no ttl, or an old cell.
    # For if_generation of set_acl().  A mirror doesn't have it.
    acl_generation: int = field(default=0, compare=False)


@dataclass(frozen=True)
class File:
    """The content of a file, with its state."""

    name: str
    content: bytes
    stat: Stat
    revision: int  # watch(since=revision) reports all later changes.
    cached: bool = field(default=False, compare=False)  # From the cache, so `stat.token` is 0.

    @property
    def text(self) -> str:
        """The content as text.

        Raises: Invalid if it isn't UTF-8."""
        return text(self.content, self.name)

    @property
    def generation(self) -> int:
        return self.stat.generation


@dataclass(frozen=True)
class Entry:
    """A node in a directory."""

    name: str  # Relative to the directory that was listed.
    stat: Optional[Stat]  # None: you may not read this node.
    directory: bool


@dataclass(frozen=True)
class Leader:
    """The leader of an election."""

    content: bytes
    token: int  # The leader's term.

    @property
    def value(self) -> str:
        """What the leader has published, as text.

        Raises: Invalid if it isn't UTF-8."""
        return text(self.content, "the leader's value")


class ChangeKind(str, enum.Enum):
    """The kinds of changes.  Equal to plain strings, such as "written"."""

    CREATED = "created"
    WRITTEN = "written"
    DELETED = "deleted"
    ACL = "acl"
    GRANTED = "granted"
    RELEASED = "released"
    CONTENDED = "contended"
    GAP = "gap"  # Changes may be missing: read the nodes again.

    def __str__(self) -> str:
        return self.value


@dataclass(frozen=True)
class Change:
    """A change that a watch reports."""

    kind: ChangeKind
    name: str  # "" for a gap.
    revision: int
    directory: bool = False
    instance: int = 0
    generation: int = 0  # Of a file that was created or written.
    size: int = 0
    content: Optional[bytes] = None  # None: it isn't known, or has more than 4 KiB.  Use get().
    count: int = 1  # So many changes of the node, of which this is the newest.
    token: int = 0  # Of a lock that was granted or released.
    failed: bool = False  # The lock was lost, not released.
    principal: str = ""  # Of the client that made the change.
    modified: Optional[datetime.datetime] = None
    ephemeral: bool = False
    session: str = ""  # For a change of the lock: the id of the holder or waiter.
    old_content: Optional[bytes] = None  # As `content`, for watch(old_content=True).

    @property
    def text(self) -> Optional[str]:
        """The content as text.

        Raises: Invalid if it isn't UTF-8."""
        return None if self.content is None else text(self.content, self.name)


def text(content: bytes, name: str) -> str:
    try:
        return content.decode()
    except UnicodeDecodeError as error:
        raise Invalid(f"{name}: byte {error.start + 1} isn't UTF-8 text; "
                      "use .content, the bytes") from None


def content_of(value: Content) -> bytes:
    """What a file or election stores for a value of the program."""
    if isinstance(value, str):
        try:
            return value.encode()
        except UnicodeEncodeError as error:
            raise Invalid(f"the content is not valid Unicode text: {error.reason}") from None
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value)
    raise TypeError(f"content must be str or bytes, not {type(value).__name__}; "
                    "str() or json.dumps() make text of other values")


# ------------------------------------------------------------------- from C


def time_of(unix_ms: int) -> datetime.datetime:
    return datetime.datetime.fromtimestamp(unix_ms / 1000, datetime.timezone.utc)


def stat_of(stat: Any) -> Stat:
    return Stat(directory=stat.kind == lib.LOCKD_DIRECTORY, generation=stat.generation,
                instance=stat.instance, revision=stat.revision,
                modified=time_of(stat.modified_ms), size=stat.size, children=stat.children,
                token=stat.lock_token, ephemeral=stat.ephemeral, acl_generation=stat.acl_generation)


def quota_of(quota: Any) -> Optional[Quota]:
    if quota == ffi.NULL:
        return None
    return Quota(text_of(quota.name), text_of(quota.principal),
                 None if quota.nodes == lib.LOCKD_ANY else quota.nodes,
                 None if quota.bytes == lib.LOCKD_ANY else quota.bytes,
                 quota.used_nodes, quota.used_bytes)


def more_of(answer: Any) -> Stat:
    """The state in the answer to a stat."""
    return dataclasses.replace(
        stat_of(answer.stat), owner=text_of(answer.owner),
        ttl=answer.ttl_ms / 1000 if answer.ttl_ms else None, quota=quota_of(answer.quota),
        owner_quota=quota_of(answer.owner_quota),
        ttl_left=answer.ttl_left_ms / 1000 if answer.ttl_left_ms else None)


def bytes_of(data: Any, size: int) -> bytes:
    return b"" if size == 0 else bytes(ffi.buffer(data, size))


def entry_of(entry: Any) -> Entry:
    return Entry(name=text_of(entry.name), stat=None if entry.denied else stat_of(entry.stat),
                 directory=entry.stat.kind == lib.LOCKD_DIRECTORY)


def leader_of(leader: Any) -> Optional[Leader]:
    return Leader(bytes_of(leader.value, leader.size), leader.token) if leader.token else None


_KINDS = {
    lib.LOCKD_CREATED: ChangeKind.CREATED, lib.LOCKD_WRITTEN: ChangeKind.WRITTEN,
    lib.LOCKD_DELETED: ChangeKind.DELETED, lib.LOCKD_ACL_CHANGED: ChangeKind.ACL,
    lib.LOCKD_GRANTED: ChangeKind.GRANTED, lib.LOCKD_RELEASED: ChangeKind.RELEASED,
    lib.LOCKD_CONTENDED: ChangeKind.CONTENDED, lib.LOCKD_GAP: ChangeKind.GAP,
}


def change_of(event: Any, given: str) -> Change:
    """`given` is the name that the program watches."""
    kind = _KINDS[event.change]
    if kind is ChangeKind.GAP:
        return Change(kind, "", event.revision)
    content = None if event.content == ffi.NULL else bytes_of(event.content, event.content_size)
    old = None if event.old_content == ffi.NULL else bytes_of(event.old_content, event.old_size)
    return Change(kind, shown_name(text_of(event.name), given), event.revision,
                  event.kind == lib.LOCKD_DIRECTORY, event.instance, event.generation, event.size,
                  content, event.count, event.token, event.failed, text_of(event.principal),
                  time_of(event.modified_ms), event.ephemeral, text_of(event.session), old)


class ChangeReader:
    """Takes the events of a watch, and tracks the revision from which it can resume."""

    def __init__(self, given: str) -> None:
        self._given = given
        self._revision = 0
        self._unfinished: Optional[int] = None  # More events of this revision may follow.

    def next(self, watch: Any) -> Optional[Change]:
        """The next event, if it is here already."""
        event = ffi.new("struct lockd_event **")
        rc = lib.lockd_watch_next(watch.pointer, 0, event)
        if rc == lib.LOCKD_E_TIMEOUT:
            return None
        if rc != lib.LOCKD_OK:
            raise error_of(rc, self._given)
        try:
            self._unfinished = event[0].revision if event[0].more else None
            return change_of(event[0], self._given)
        finally:
            lib.lockd_event_free(event[0])

    def revision(self, watch: Any) -> int:
        """All changes up to this revision were taken.  Without a watch: the previous result."""
        if watch is not None:
            revision = int(lib.lockd_watch_revision(watch.pointer))
            self._revision = revision - 1 if revision == self._unfinished else revision
        return self._revision


def next_change(watch: Any, given: str) -> Optional[Change]:
    """The next event of a watch that won't be resumed, if it is here already."""
    return ChangeReader(given).next(watch)

# SPDX-License-Identifier: Apache-2.0
"""A copy of a directory's files that follows the cell, for threads and asyncio alike.

Three facts make the copy consistent.  A watch is set before the first read, so no change is missed.
On one connection, events come before any reply that shows a later state.  And the copy is only
shown when no file must be read again, and all events that have arrived are applied, or all up to
the newest revision that a read has shown.

A write of the same cell object waits until the copy shows it.  Its reply may overtake its event:
around a fail-over, a migration or a cross-cell transaction.  So the copy then requests the state
of the written nodes, and counts the write as shown when it is at least that new.
"""

from __future__ import annotations

import itertools
import logging
import math
import time
from typing import (Any, Callable, Dict, ItemsView, Iterable, Iterator, List, Mapping, Optional,
                    Set, Tuple, ValuesView)

from lockd import core
from lockd._native import ffi, lib
from lockd.errors import OutcomeUnknown, Unavailable, answer_error, error_of
from lockd.names import full_name, path_in_cell, within
from lockd.tree import AT_ONCE, GONE, list_tree
from lockd.values import Change, ChangeKind, File, Stat, bytes_of, next_change, stat_of

KINDS = ("content", "child", "delete", "acl")  # What its watch must report.
SOON = 0.1  # When a watch may be set at the next master.
LOOK = 1.0  # How often an idle mirror checks that its watch is still set.
COMPARE = 30.0  # How often it lists the directory: no event shows a change of its rights.
TRANSIENT = (Unavailable, OutcomeUnknown)  # After these errors, a mirror tries again.
_RECHECK = 0.01  # When an event that a reply has overtaken may have arrived.


class Expected:
    """A write that the copy is to show."""

    def __init__(self, names: List[str], on_shown: Callable[[], None]) -> None:
        self.names = names  # The written files that the copy may not show yet.
        self.on_shown = on_shown


class Files:
    """The files below a directory, by their names from there.  One thread or task runs settle(),
    and any may use the other methods."""

    def __init__(self, client: core.Owned, name: str) -> None:
        self.shown: Mapping[str, File] = {}  # Never changed, only replaced.
        self._client = client
        self._root = full_name(name).decode()
        self._listed = False
        self._files: Dict[str, File] = {}
        self._unread: Dict[str, None] = {}  # Whose content isn't known.
        self._ahead: Optional[Change] = None  # An event that is left for the next snapshot.
        self._revision = 0  # Of the last event.
        self._compared = time.monotonic()  # When the directory was last listed.
        self._changed = True  # `_files` may differ from `shown`.
        self._touched: Optional[float] = None  # When `shown` was last known to be current.
        self._failing = False  # The last settle() has failed.
        self._expected: Set[Expected] = set()
        self._late: Optional[Expected] = None  # The last one whose writer has stopped waiting.

    def inherit(self, parents: Files) -> None:
        """Shows the last state of the parent process until the first settle()."""
        self.shown, self._touched = parents.shown, parents._touched

    def settle(self, watch: core.Owned, deadline: core.Deadline) -> core.Steps[None]:
        """Applies the events that have arrived, and shows the result.  `watch` was set before."""
        yield from self._catch_up(watch, deadline)
        if self._expected:
            yield from self._confirm(watch, deadline)
        self._failing = False

    @property
    def is_awaited(self) -> bool:
        """Whether a write or an event needs another settle()."""
        return bool(self._expected) or self._ahead is not None

    def note_failure(self, error: Exception) -> Callable[[], None]:
        """settle() has failed.  Returns a function that logs the first failure of an outage."""
        was_failing, self._failing = self._failing, True
        return lambda: None if was_failing else core.log(
            logging.WARNING, "the mirror of %s is out of touch: %s", self._root, error)

    def out_of_touch_for(self, watch: Optional[core.Owned]) -> float:
        """0.0 while the copy follows the cell.  `watch` is None if it has stopped."""
        if (watch is not None and self._listed and not self._failing
                and self._late not in self._expected and lib.lockd_watch_current(watch.pointer)):
            return 0.0
        return max(_RECHECK, time.monotonic() - (self._touched or 0.0))

    # ------------------------------------------------------------ own writes

    def expect(self, paths: Iterable[bytes], on_shown: Callable[[], None]) -> Optional[Expected]:
        """The next settle() calls `on_shown` when the copy shows the writes of these nodes.
        Returns None if no node is below the directory."""
        root = path_in_cell(self._root.encode())
        prefix = root + b"/" if root else b""
        names = [path[len(prefix):].decode() for path in map(path_in_cell, paths)
                 if path.startswith(prefix) and path != prefix]
        if not names:
            return None
        expected = Expected(names, on_shown)
        self._expected.add(expected)
        return expected

    def patience(self, deadline: core.Deadline) -> Optional[float]:
        """How long a writer waits: only briefly if an earlier write still isn't shown."""
        return min(LOOK, deadline.left or 0.0) if self._late in self._expected else deadline.left

    def abandon(self, expected: Expected) -> None:
        """The writer waits no longer.  The copy is out of touch until it shows the write."""
        if expected in self._expected:
            late, self._late = self._late, expected
            if late is not None:
                self._expected.discard(late)

    def release_writers(self) -> None:
        """The copy has stopped."""
        for expected in self._expected.copy():
            expected.on_shown()

    def _confirm(self, watch: core.Owned, deadline: core.Deadline) -> core.Steps[None]:
        """Compares the written nodes with the cell once."""
        def begin(name: str) -> core.Begin:
            path = self._path(name).encode()
            return lambda note: lib.lockd_stat_node_async(
                self._client.pointer, path, ffi.NULL, deadline.left_ms, core.ANSWERED, note)

        batch = self._expected.copy()
        names = list({name for expected in batch for name in expected.names})
        answers: List[Any] = yield [core.Read(begin(name)) for name in names]
        was_set = lib.lockd_watch_current(watch.pointer)  # Else older events may still come.
        for name, answer in zip(names, answers):
            if was_set and answer.rc in GONE and name in self._files:
                self._unread[name] = None  # No event comes for a file that the client can't read.
        yield from self._catch_up(watch, deadline)
        behind = {name for name, answer in zip(names, answers)
                  if not was_set or self._is_behind(name, answer)}
        for expected in batch:
            expected.names = [name for name in expected.names if name in behind]
            if not expected.names:
                self._expected.discard(expected)
                self._failing = False
                expected.on_shown()
        if behind:
            yield core.Pause(_RECHECK if self._late not in self._expected else SOON)

    def _is_behind(self, name: str, answer: Any) -> bool:
        """Whether the copy may be older than the answer to a stat."""
        file = self._files.get(name)
        if answer.rc == lib.LOCKD_E_DENIED:
            return False
        if answer.rc != lib.LOCKD_OK and answer.rc not in GONE:
            raise answer_error(answer, name)
        if answer.rc != lib.LOCKD_OK or answer.stat.kind == lib.LOCKD_DIRECTORY:
            return file is not None
        return file is None or bool((file.stat.instance, file.stat.generation)
                                    != (answer.stat.instance, answer.stat.generation)
                                    and file.stat.revision < answer.stat.revision)

    # ------------------------------------------------------------- following

    def _catch_up(self, watch: core.Owned, deadline: core.Deadline) -> core.Steps[None]:
        horizon = math.inf
        changing: Dict[str, None] = {}
        while True:
            change, self._ahead = self._ahead or next_change(watch, "/"), None
            if change is not None and change.revision > horizon and self._listed:
                change, self._ahead = None, change
            if change is not None:
                self._apply(change)
            elif not self._listed:
                horizon = math.inf
                yield from self._list(deadline)
            elif time.monotonic() >= self._compared + COMPARE:
                horizon = math.inf
                yield from self._compare(deadline)
            elif self._unread:
                horizon = yield from self._read(deadline, changing)
            elif lib.lockd_watch_current(watch.pointer):
                if self._changed:
                    self.shown, self._changed = dict(self._files), False
                if self._late not in self._expected:
                    self._touched = time.monotonic()
                return
            elif deadline.left == 0:  # Earlier events may still come from the next master.
                raise error_of(lib.LOCKD_E_UNAVAILABLE, self._root)
            else:
                yield core.Pause(SOON)

    def _apply(self, change: Change) -> None:
        name = within(change.name, self._root)
        self._changed, self._revision = True, change.revision
        if change.kind is ChangeKind.GAP or (change.directory and change.kind is ChangeKind.ACL):
            self._listed = False
        elif change.directory or not name:  # A file may have taken the directory's place.
            pass
        elif change.kind is ChangeKind.DELETED:
            self._files.pop(name, None)
            self._unread.pop(name, None)
        elif change.content is None:
            known = self._files.get(name)
            if known is None or change.kind is ChangeKind.ACL or (
                    known.stat.instance, known.generation) < (change.instance, change.generation):
                self._unread[name] = None
        else:
            stat = Stat(directory=False, generation=change.generation, instance=change.instance,
                        revision=change.revision, modified=change.modified, size=change.size,
                        children=0, token=0, ephemeral=change.ephemeral)
            self._files[name] = File(name, change.content, stat, change.revision)
            self._unread.pop(name, None)

    def _list(self, deadline: core.Deadline) -> core.Steps[None]:
        """Finds all files, and queues them for reading."""
        # A directory that is missing, or that has become unreadable or a file, counts as empty.
        empty = GONE if self._touched is not None else (lib.LOCKD_E_NO_NODE, lib.LOCKD_E_DENIED)
        entries = yield from list_tree(self._client, self._root, deadline.left, empty=empty)
        self._files, self._listed, self._compared = {}, True, time.monotonic()
        self._unread = {entry.name: None for entry in entries if not entry.directory}

    def _compare(self, deadline: core.Deadline) -> core.Steps[None]:
        """Queues the files for reading that differ from the directory's listing."""
        entries = yield from list_tree(self._client, self._root, deadline.left, empty=GONE)
        listed = {entry.name: entry.stat for entry in entries if not entry.directory}
        self._compared = time.monotonic()
        for name in listed.keys() | self._files.keys():
            stat, known = listed.get(name), self._files.get(name)
            if (stat and (stat.instance, stat.generation)) != (
                    known and (known.stat.instance, known.generation)):
                self._unread[name], self._changed = None, True

    def _read(self, deadline: core.Deadline, changing: Dict[str, None]) -> core.Steps[float]:
        """Reads some of the unread files.  Returns the revision up to which events must be applied.

        It adds the files that keep changing, and leaves later events for the next snapshot.
        Otherwise, some file might always be unread."""
        def begin(name: str) -> core.Begin:
            path = self._path(name).encode()
            return lambda note: lib.lockd_get_async(
                self._client.pointer, path, ffi.NULL, deadline.left_ms, core.ANSWERED, note)

        changing.update((name, None) for name in itertools.islice(self._unread, AT_ONCE)
                        if name in self._files)
        names = list(dict.fromkeys(
            itertools.islice(itertools.chain(self._unread, changing), AT_ONCE)))
        answers: List[Any] = yield [core.Read(begin(name)) for name in names]
        for name, answer in zip(names, answers):
            if answer.rc == lib.LOCKD_OK:
                self._files[name] = File(name, bytes_of(answer.content, answer.content_size),
                                         stat_of(answer.stat), answer.revision)
            elif answer.rc in GONE:
                self._changed |= self._files.pop(name, None) is not None
            else:
                raise answer_error(answer, name)
            self._unread.pop(name, None)
        if self._unread or any(answer.rc != lib.LOCKD_OK for answer in answers):
            return math.inf
        return max(self._revision, *(int(answer.stat.revision) for answer in answers))

    def _path(self, name: str) -> str:
        return f"{self._root}/{name}" if name else self._root


class _BinaryName(str):
    """The name of a binary file, as an iteration returns it.  dict() and comprehensions look up
    every name, and one file that the program doesn't need must not make them fail."""


def _is_text(content: bytes) -> bool:
    try:
        content.decode()
    except UnicodeDecodeError:
        return False
    return True


class _Items(ItemsView[str, str]):
    _mapping: View

    def __iter__(self) -> Iterator[Tuple[str, str]]:
        snapshot = self._mapping.snapshot()
        return ((name, snapshot[name]) for name in snapshot)


class _Values(ValuesView[str]):
    _mapping: View

    def __iter__(self) -> Iterator[str]:
        return (text for _, text in self._mapping.items())

    def __contains__(self, text: object) -> bool:
        return text in list(self)


class View(Mapping[str, str]):
    """How a program reads the files.  Asking for the text of a binary file by its name raises
    Invalid.  In an iteration over all files, bytes that aren't UTF-8 appear as escapes: \\xff."""

    name: str

    def _shown(self) -> Mapping[str, File]:
        raise NotImplementedError

    def __repr__(self) -> str:
        return f"<{type(self).__name__} of {self.name}>"

    def __getitem__(self, name: str) -> str:
        file = self.file(name)
        if isinstance(name, _BinaryName):
            return file.content.decode(errors="backslashreplace")
        return file.text

    def __iter__(self) -> Iterator[str]:
        return (name if _is_text(file.content) else _BinaryName(name)
                for name, file in self._shown().items())

    def __contains__(self, name: object) -> bool:
        return name in self._shown()

    def __len__(self) -> int:
        return len(self._shown())

    def items(self) -> ItemsView[str, str]:
        """The names and texts.  Each iteration uses one snapshot."""
        return _Items(self)

    def values(self) -> ValuesView[str]:
        """The texts.  Each iteration uses one snapshot."""
        return _Values(self)

    def file(self, name: str) -> File:
        """A file with its bytes and generation.

        Raises: KeyError; and if a mirror can't continue, the reason: Denied, Invalid."""
        return self._shown()[name]

    def snapshot(self) -> Snapshot:
        """A consistent snapshot of all files.

        Raises: the reason if a mirror can't continue: Denied, Invalid."""
        return Snapshot(self.name, self._shown())


class Snapshot(View):
    """An immutable mapping.  dict() makes a dictionary of it."""

    def __init__(self, name: str, files: Mapping[str, File]) -> None:
        self.name = name
        self._files = files

    def _shown(self) -> Mapping[str, File]:
        return self._files

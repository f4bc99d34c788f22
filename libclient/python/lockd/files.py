# SPDX-License-Identifier: Apache-2.0
"""A copy of a directory's files that follows the cell, for threads and asyncio alike.

Three facts make the copy consistent.  A watch is set before the first read, so no change is missed.
On one connection, events come before any reply that shows a later state.  And the copy is only
shown when all events that have arrived are applied, and no file must be read again.
"""

from __future__ import annotations

import itertools
from typing import Any, Dict, Iterator, List, Mapping

from lockd import core
from lockd._native import ffi, lib
from lockd.calls import list_directory
from lockd.errors import Denied, NotFound, answer_error, error_of
from lockd.names import full_name, within
from lockd.values import Change, ChangeKind, File, Stat, bytes_of, next_change, stat_of

AT_ONCE = 100  # Reads under way.
KINDS = ("content", "child", "delete", "acl")  # What its watch must report.
SOON = 0.1  # When a watch may be set at the next master.
_GONE = (lib.LOCKD_E_NO_NODE, lib.LOCKD_E_DENIED, lib.LOCKD_E_WRONG_KIND)


class Files:
    """The files below a directory, by their names from there."""

    def __init__(self, client: core.Owned, name: str) -> None:
        self.shown: Mapping[str, File] = {}  # Never changed, only replaced.
        self._client = client
        self._root = full_name(name).decode()
        self._listed = False
        self._files: Dict[str, File] = {}
        self._unread: Dict[str, None] = {}  # Whose content isn't known.

    def settle(self, watch: core.Owned, deadline: core.Deadline) -> core.Steps[None]:
        """Applies the events that have arrived, and shows the result.  `watch` was set before."""
        while True:
            change = next_change(watch, "/")
            if change is not None:
                self._apply(change)
            elif not self._listed:
                yield from self._list(deadline)
            elif self._unread:
                yield from self._read(deadline)
            elif lib.lockd_watch_current(watch.pointer):
                self.shown = dict(self._files)
                return
            elif deadline.left == 0:  # Earlier events may still come from the next master.
                raise error_of(lib.LOCKD_E_UNAVAILABLE, self._root)
            else:
                yield core.Pause(SOON)

    def _apply(self, change: Change) -> None:
        name = within(change.name, self._root)
        if change.kind is ChangeKind.GAP or (change.directory and change.kind is ChangeKind.ACL):
            self._listed = False
        elif change.directory:
            pass
        elif change.kind is ChangeKind.DELETED:
            self._files.pop(name, None)
            self._unread.pop(name, None)
        elif change.content is None:
            self._unread[name] = None
        else:
            stat = Stat(False, change.generation, change.instance, change.revision, change.modified,
                        change.size, 0, 0, False)
            self._files[name] = File(name, change.content, stat, change.revision)
            self._unread.pop(name, None)

    def _list(self, deadline: core.Deadline) -> core.Steps[None]:
        """Finds all files, and queues them for reading."""
        found: Dict[str, None] = {}
        directories = [""]
        while directories:
            directory = directories.pop()
            try:
                entries = yield from list_directory(self._client, self._path(directory),
                                                    deadline.left)
            except (NotFound, Denied):
                continue
            for entry in entries:
                name = f"{directory}/{entry.name}" if directory else entry.name
                if entry.directory:
                    directories.append(name)
                else:
                    found[name] = None
        self._files, self._unread, self._listed = {}, found, True

    def _read(self, deadline: core.Deadline) -> core.Steps[None]:
        """Reads some of the files that are unread."""
        def begin(name: str) -> core.Begin:
            path = self._path(name).encode()
            return lambda note: lib.lockd_get_async(
                self._client.pointer, path, ffi.NULL, deadline.left_ms, core.ANSWERED, note)

        names = list(itertools.islice(self._unread, AT_ONCE))
        answers: List[Any] = yield [begin(name) for name in names]
        for name, answer in zip(names, answers):
            if answer.rc == lib.LOCKD_OK:
                self._files[name] = File(name, bytes_of(answer.content, answer.content_size),
                                         stat_of(answer.stat), answer.revision)
            elif answer.rc in _GONE:
                self._files.pop(name, None)
            else:
                raise answer_error(answer, name)
            self._unread.pop(name, None)

    def _path(self, name: str) -> str:
        return f"{self._root}/{name}" if name else self._root


class View(Mapping[str, str]):
    """How a program reads the files.  A binary file raises an error only when read as text."""

    name: str

    def _shown(self) -> Mapping[str, File]:
        raise NotImplementedError

    def __repr__(self) -> str:
        return f"<{type(self).__name__} of {self.name}>"

    def __getitem__(self, name: str) -> str:
        return self.file(name).text

    def __iter__(self) -> Iterator[str]:
        return iter(self._shown())

    def __contains__(self, name: object) -> bool:
        return name in self._shown()

    def __len__(self) -> int:
        return len(self._shown())

    def file(self, name: str) -> File:
        """A file with its bytes and generation.  Raises KeyError."""
        return self._shown()[name]

    def snapshot(self) -> Snapshot:
        """A consistent snapshot of all files."""
        return Snapshot(self.name, self._shown())


class Snapshot(View):
    """An immutable mapping.  dict() makes a dictionary of it."""

    def __init__(self, name: str, files: Mapping[str, File]) -> None:
        self.name = name
        self._files = files

    def _shown(self) -> Mapping[str, File]:
        return self._files

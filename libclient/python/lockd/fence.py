# SPDX-License-Identifier: Apache-2.0
"""Lets a resource refuse stale lock holders; see lockd_fence(3)."""

from __future__ import annotations

import contextlib
import os
from types import TracebackType
from typing import Any, Iterator, Optional, Type, Union

from lockd import waiting
from lockd._native import ffi, lib
from lockd.errors import Conflict, Invalid, LockLost, error_of
from lockd.names import encode


class Fence:
    """The highest fencing token of each lock, in a local file.  It needs no cell.

    One process at a time can open the file, and all its threads may share the object."""

    def __init__(self, path: Union[str, os.PathLike[str]]) -> None:
        """Opens the file, or creates it in an existing directory.

        Raises: Conflict if the fence is already open, Invalid if the file is damaged."""
        self._path = os.fsdecode(path)
        self._pid = os.getpid()
        self._mutex = waiting.Mutex()
        self._user: Optional[object] = None  # That is within admit().
        if "\0" in self._path:
            raise Invalid(f"{self._path!r}: a path can't contain NUL characters")
        result = ffi.new("struct lockd_fence **")
        rc = lib.lockd_fence_open(os.fsencode(path), ffi.NULL, result)
        if rc == lib.LOCKD_E_LOCKED:
            raise Conflict(f"{self._path}: the fence is already open; share one Fence among the "
                           "threads of one process")
        if rc == lib.LOCKD_E_PROTOCOL:
            raise Invalid(f"{self._path}: the file is damaged, or isn't a fence; find the cause "
                          "before you accept any access")
        if rc != lib.LOCKD_OK:
            raise error_of(rc, self._path)
        self._fence: Any = ffi.gc(result[0], lib.lockd_fence_close)

    @contextlib.contextmanager
    def admit(self, sequencer: str) -> Iterator[None]:
        """`with fence.admit(sequencer):` runs an access to the resource, unless a later holder of
        the lock was admitted before.  One block runs at a time.

        Raises: LockLost if the holder is stale, Invalid."""
        text = encode(sequencer)
        with self._alone():
            if self._fence is None:
                raise Invalid(f"{self._path}: the fence was closed with close(); open it again")
            rc = lib.lockd_fence_check_sequencer(self._fence, text)
            if rc == lib.LOCKD_E_STALE:
                raise LockLost(f"{sequencer}: a later holder of the lock was admitted; take the "
                               "lock again")
            if rc == lib.LOCKD_E_INVALID:
                raise Invalid(f"{sequencer!r} isn't a sequencer; pass held.sequencer")
            if rc != lib.LOCKD_OK:
                raise error_of(rc, self._path)
            yield

    def close(self) -> None:
        """Lets another process open the fence.

        Raises: Invalid within admit(), and in a forked child."""
        with self._alone():
            fence, self._fence = self._fence, None
            if fence is not None:
                ffi.release(fence)

    def __enter__(self) -> Fence:
        return self

    def __exit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException],
                 trace: Optional[TracebackType]) -> None:
        self.close()

    @contextlib.contextmanager
    def _alone(self) -> Iterator[None]:
        if self._pid != os.getpid():
            raise Invalid(f"{self._path}: the fence belongs to the parent of this forked process; "
                          "use it in one process")
        if self._user is waiting.current_user():  # It would wait for itself.
            raise Invalid(f"{self._path}: this thread is already within admit(); don't nest the "
                          "blocks, and don't await in them")
        with self._mutex:
            try:
                self._user = waiting.current_user()
                yield
            finally:
                self._user = None

# SPDX-License-Identifier: Apache-2.0
"""Keys, certificates and credentials that come from a pipe, as in LOCKD_KEY=<(vault read ...).

A pipe can be read once.  But connect() checks its files before the client reads them, and each
further connect(), event loop and forked child needs them again.  So the process keeps the content
in an anonymous file in memory, and the library gets the name of that copy.

A named pipe that an agent fills again and again needs no copy, and must not get one: the library
reads it again for a renewed certificate.
"""

from __future__ import annotations

import os
import stat
from typing import Dict, Iterable, List, Optional, Tuple

from lockd import green
from lockd.errors import Invalid

SIZE_MAX = 4 * 1024 * 1024  # The library refuses a larger file.
_REFILL_POLLS, _REFILL_PAUSE = 50, 0.02  # How long an agent may take to fill its pipe again.

_descriptors: Dict[str, int] = {}  # By the name of the copy.  They stay open.
_by_content: Dict[bytes, str] = {}
_by_pipe: Dict[Tuple[int, int, int], str] = {}  # The copy of what a pipe has last delivered.
_refilled: Dict[str, bool] = {}  # By the path of a pipe that has been read.
_new_mutex = green.original("_thread", "allocate_lock")
_mutex = _new_mutex()  # Two readers would each get a part.


def rereadable(option: str, path: str) -> str:
    """The path itself, or for a pipe the name of a copy.  Waits for a new pipe's writer."""
    try:
        if not stat.S_ISFIFO(os.stat(path).st_mode):
            return path
    except (OSError, ValueError):
        return path  # The library explains it, and doesn't show a key that was given as a path.
    try:
        with _mutex:
            copy = path if _refilled.get(path) else _read(path)
            if copy is not None and path not in _refilled:
                _refilled[path] = _is_refilled(path)
    except OSError as error:
        raise Invalid(f"{option}: the pipe {path} can't be read: {error.strerror}") from None
    if copy is None:
        raise Invalid(f"{option}: the pipe {path} is empty; its writer has failed, or another "
                      "process has read it, so give each process a pipe of its own, or a file")
    return path if _refilled[path] else copy


def descriptors(paths: Iterable[str]) -> List[int]:
    """The descriptors that a child process must inherit to read these paths."""
    return [_descriptors[path] for path in paths if path in _descriptors]


def _read(path: str) -> Optional[str]:
    # A named pipe that was read before may never have a writer again.
    flags = os.O_NONBLOCK if _identity(os.stat(path)) in _by_pipe else 0
    with open(os.open(path, os.O_RDONLY | flags), "rb") as pipe:
        os.set_blocking(pipe.fileno(), True)
        content = pipe.read(SIZE_MAX + 1)
        identity = _identity(os.fstat(pipe.fileno()))
    if content:
        _by_pipe[identity] = _by_content.get(content) or _copy(content)
    return _by_pipe.get(identity)


def _is_refilled(path: str) -> bool:
    if not os.path.exists(os.path.realpath(path)):
        return False  # No second writer can open a pipe without a name.
    timer = _new_mutex()  # A patched sleep() would switch to a greenlet that waits for _mutex.
    timer.acquire()
    with open(os.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb") as pipe:
        os.set_blocking(pipe.fileno(), True)  # Without a writer, a read still returns at once.
        return any(pipe.read(SIZE_MAX + 1) or timer.acquire(timeout=_REFILL_PAUSE)
                   for _ in range(_REFILL_POLLS))


def _identity(status: os.stat_result) -> Tuple[int, int, int]:
    """A new pipe may get the inode number of a deleted one."""
    return status.st_dev, status.st_ino, status.st_ctime_ns


def _copy(content: bytes) -> str:
    descriptor = os.memfd_create("lockd")
    with open(descriptor, "wb", closefd=False) as file:
        file.write(content)
    name = _by_content[content] = f"/proc/self/fd/{descriptor}"
    _descriptors[name] = descriptor
    return name


def _after_fork() -> None:
    global _mutex
    _mutex = _new_mutex()


os.register_at_fork(after_in_child=_after_fork)

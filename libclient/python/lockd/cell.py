# SPDX-License-Identifier: Apache-2.0
"""A cell, for programs with or without threads."""

from __future__ import annotations

import os
import sys
import threading
import weakref
from types import TracebackType
from typing import Callable, Iterable, List, Optional, Type, TypeVar, Union

from lockd import calls, core, writes
from lockd.core import unavailable
from lockd.errors import Invalid
from lockd.locks import Locks
from lockd.mirror import Mirror
from lockd.options import Options, make_options
from lockd.streams import Observer, Watch
from lockd.threads import Link
from lockd.values import Content, Entry, File, Leader, Stat
from lockd.writes import Committed, Create, Delete, Guard, If, Operation, Put

T = TypeVar("T")

PathLike = Union[str, "os.PathLike[str]", None]
CHANGES = ("content", "child", "delete")


class Cell(Locks):
    """Made by connect().  All threads may share it.

    A call takes up to `timeout` seconds, by default as in connect().  It raises Unavailable if it
    was not executed, and OutcomeUnknown if it may have been.  The library repeats calls when the
    master changes, and the cell executes each at most once."""

    def __init__(self, options: Options) -> None:
        self._options = options
        self._closed = False
        self._link: Optional[Link] = None
        self._mutex = threading.Lock()
        _cells.add(self)

    def __repr__(self) -> str:
        return f"<Cell {self._options.endpoints or 'at 127.0.0.1:7400'}>"

    # ---------------------------------------------------------------- locks

    def observe(self, name: str) -> Observer:
        """Iterates over the leaders of an election, from the present one on.  None: no leader."""
        return Observer(self._connected, name)

    def leader(self, name: str, timeout: Optional[float] = None) -> Optional[Leader]:
        """The present leader of an election."""
        with self.observe(name) as observer:
            try:
                return observer.next(self._options.timeout if timeout is None else timeout)
            except TimeoutError:
                raise unavailable(self._connected().client, name) from None

    def valid(self, sequencer: str, timeout: Optional[float] = None) -> bool:
        """Whether a lock is held now as `held.sequencer` states.  For the protected resource."""
        return self._run(calls.valid, sequencer, timeout=timeout)

    # ---------------------------------------------------------------- files

    def get(self, name: str, timeout: Optional[float] = None, *, level: str = "linearizable",
            max_age: Optional[float] = None) -> File:
        """Reads a file.  The levels "sequential" and "stale" read from any replica."""
        return self._run(calls.get, name, level, max_age, timeout=timeout)

    def put(self, name: str, content: Content, if_generation: Optional[int] = None,
            timeout: Optional[float] = None, *, if_lock: Guard = None,
            ttl: Optional[float] = None, directory: bool = False) -> Stat:
        """Writes a file, and creates it and its directories if they are missing.

        With `if_generation`, only if the file has that generation; 0: only if there is none.
        Raises Conflict.  With `if_lock`, only while that lock is held: one of this program, or any
        by its sequencer.  Raises LockLost.  The cell deletes the file when it wasn't written for
        `ttl` seconds.  With `directory`, writes the content of a directory."""
        return self._run(writes.put, Put(name, content, if_generation, if_lock, ttl, directory),
                         timeout=timeout)

    def create(self, name: str, content: Content = b"", timeout: Optional[float] = None, *,
               sequential: bool = False, if_lock: Guard = None,
               ttl: Optional[float] = None, directory: bool = False) -> str:
        """Creates a file that must not exist, and returns its name.

        With `sequential`, the cell adds a number to the name, higher than all before."""
        return self._run(writes.create,
                         Create(name, content, sequential, if_lock, ttl, directory),
                         timeout=timeout)

    def delete(self, name: str, if_generation: Optional[int] = None,
               timeout: Optional[float] = None, *, if_lock: Guard = None) -> None:
        """Deletes a file, or a directory that is empty.

        Raises NotAcquired if another client, thread or task holds or awaits its lock.  The caller's
        own lock, or the lock `if_lock`, ends with the file: `lost` is set, and its block ends
        normally."""
        self._run(writes.delete, Delete(name, if_generation, if_lock), timeout=timeout)

    def txn(self, *then: Operation, when: Union[If, Iterable[If]] = (),
            otherwise: Union[Operation, Iterable[Operation]] = (),
            timeout: Optional[float] = None) -> Committed:
        """Executes several operations atomically: Put, Create, Delete and Get.

        If a condition of `when` fails, executes `otherwise` instead, and the result is false."""
        return self._run(writes.txn, then, when, otherwise, timeout=timeout)

    def mkdir(self, name: str, timeout: Optional[float] = None, *, exist_ok: bool = True) -> None:
        """Creates a directory, and those above it."""
        self._run(calls.mkdir, name, exist_ok, timeout=timeout)

    def list(self, name: str = "", timeout: Optional[float] = None) -> List[Entry]:
        """The nodes in a directory, in the order of their names."""
        return self._run(calls.list_directory, name, timeout=timeout)

    def stat(self, name: str, timeout: Optional[float] = None) -> Stat:
        """The state of a file or directory."""
        return self._run(calls.stat, name, timeout=timeout)

    def exists(self, name: str, timeout: Optional[float] = None) -> bool:
        """Whether there is such a file or directory."""
        return self._run(calls.exists, name, timeout=timeout)

    def watch(self, name: str, *, recursive: bool = False, kinds: Iterable[str] = CHANGES,
              since: Optional[int] = None) -> Watch:
        """Iterates over the changes of a node, or of all below it.  Returns when the watch is set.

        `kinds` are as for `lockctl watch`.  To read and then follow a file without a gap, pass
        the revision of get() as `since`."""
        return Watch(self._connected, core.WatchOptions(name, recursive, calls.kinds_of(kinds),
                                                        since)).begin()

    def mirror(self, name: str) -> Mirror:
        """A directory's files as a mapping that follows the cell.  Returns when it is complete."""
        return Mirror(self._connected, name).begin()

    # ------------------------------------------------------------- lifetime

    def close(self) -> None:
        """Gives back all locks and ends the session."""
        self._closed = True
        link = self._link  # If another thread is just making it, that thread closes it.
        if link is not None:
            link.close()

    def __enter__(self) -> Cell:
        return self

    def __exit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException],
                 trace: Optional[TracebackType]) -> None:
        self.close()

    def _run(self, call: Callable[..., core.Steps[T]], *arguments: object,
             timeout: Optional[float]) -> T:
        link = self._connected()
        return link.run(call(link.client, *arguments,
                             self._options.timeout if timeout is None else timeout))

    def _connected(self) -> Link:
        """The client of this process."""
        if self._link is None and not self._closed:
            late = Invalid("the interpreter is shutting down; use the cell earlier")
            if sys.is_finalizing():  # A thread would silently fail to start.
                raise late
            with self._mutex:
                if self._link is None:
                    try:
                        self._link = Link(self._options)
                    except RuntimeError as error:
                        raise late from error
                    weakref.finalize(self, self._link.close)  # Also when the program ends.
        if self._closed or self._link is None:
            self.close()
            raise Invalid("the cell was closed with close(); connect again")
        return self._link

    def _forked(self) -> None:
        """In the child: the parent keeps its client, its session and its locks."""
        self._mutex = threading.Lock()
        link, self._link = self._link, None
        if link is not None:
            link.forked()


_cells: weakref.WeakSet[Cell] = weakref.WeakSet()


def _after_fork() -> None:
    for cell in list(_cells):
        cell._forked()


os.register_at_fork(after_in_child=_after_fork)
# Python closes cells at exit after all functions for atexit that were registered since this line.
weakref.finalize(_cells, int)


def connect(endpoints: Union[str, Iterable[str], None] = None, *, timeout: float = 10.0,
            lease: float = 12.0, label: Optional[str] = None, ca: PathLike = None,
            cert: PathLike = None, key: PathLike = None, tls_name: Optional[str] = None,
            credential: PathLike = None) -> Cell:
    """A cell, by the addresses of its replicas: "10.0.0.1:7400,10.0.0.2:7400".  Never blocks.

    What isn't given comes from the environment variables of lockctl, such as LOCKD_ENDPOINTS.
    `timeout` is the default of all calls.  The cell frees this program's locks when it has received
    no KeepAlive for `lease` seconds.  `label` names the program in `lockctl locks`.  `ca`, `cert`
    and `key` are PEM files for TLS, and `credential` is the file of a credential."""
    return Cell(make_options(endpoints, timeout, lease, label, ca=ca, cert=cert, key=key,
                             tls_name=tls_name, credential=credential))

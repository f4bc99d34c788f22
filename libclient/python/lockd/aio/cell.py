# SPDX-License-Identifier: Apache-2.0
"""A cell, for asyncio.  It has the calls of lockd.Cell, with `await`."""

from __future__ import annotations

import asyncio
import os
from types import TracebackType
from typing import Callable, Iterable, List, Optional, Type, TypeVar, Union

from lockd import calls, core, writes
from lockd.aio.locks import Locks
from lockd.aio.loop import Link
from lockd.aio.mirror import Mirror
from lockd.aio.streams import Observer, Watch
from lockd.cell import CHANGES, PathLike
from lockd.core import unavailable
from lockd.errors import Invalid
from lockd.options import Options, make_options
from lockd.values import Content, Entry, File, Leader, Stat
from lockd.writes import Committed, Create, Delete, Guard, If, Operation, Put

T = TypeVar("T")


class Cell(Locks):
    """Made by connect().  The tasks of one event loop may share it."""

    def __init__(self, options: Options) -> None:
        self._options = options
        self._closed = False
        self._link: Optional[Link] = None

    def __repr__(self) -> str:
        return f"<Cell {self._options.endpoints or 'at 127.0.0.1:7400'}>"

    # ---------------------------------------------------------------- locks

    def observe(self, name: str) -> Observer:
        """Iterates over the leaders of an election, from the present one on.  None: no leader."""
        return Observer(self._connected(), name)

    async def leader(self, name: str, timeout: Optional[float] = None) -> Optional[Leader]:
        """The present leader of an election."""
        async with self.observe(name) as observer:
            try:
                return await observer.next(self._options.timeout if timeout is None else timeout)
            except asyncio.TimeoutError:
                raise unavailable(self._connected().client, name) from None

    async def valid(self, sequencer: str, timeout: Optional[float] = None) -> bool:
        """Whether a lock is held now as `held.sequencer` states.  For the protected resource."""
        return await self._run(calls.valid, sequencer, timeout=timeout)

    # ---------------------------------------------------------------- files

    async def get(self, name: str, timeout: Optional[float] = None, *, level: str = "linearizable",
                  max_age: Optional[float] = None) -> File:
        """Reads a file.  The levels "sequential" and "stale" read from any replica."""
        return await self._run(calls.get, name, level, max_age, timeout=timeout)

    async def put(self, name: str, content: Content, if_generation: Optional[int] = None,
                  timeout: Optional[float] = None, *, if_lock: Guard = None,
                  ttl: Optional[float] = None, directory: bool = False) -> Stat:
        """Writes a file, and creates it and its directories if they are missing.

        With `if_generation`, only if the file has that generation; 0: only if there is none.
        Raises Conflict.  With `if_lock`, only while that lock is held: one of this program, or any
        by its sequencer.  Raises LockLost.  The cell deletes the file when it wasn't written for
        `ttl` seconds.  With `directory`, writes the content of a directory."""
        return await self._run(writes.put,
                               Put(name, content, if_generation, if_lock, ttl, directory),
                               timeout=timeout)

    async def create(self, name: str, content: Content = b"", timeout: Optional[float] = None, *,
                     sequential: bool = False, if_lock: Guard = None,
                     ttl: Optional[float] = None, directory: bool = False) -> str:
        """Creates a file that must not exist, and returns its name.

        With `sequential`, the cell adds a number to the name, higher than all before."""
        return await self._run(writes.create,
                               Create(name, content, sequential, if_lock, ttl, directory),
                               timeout=timeout)

    async def delete(self, name: str, if_generation: Optional[int] = None,
                     timeout: Optional[float] = None, *, if_lock: Guard = None) -> None:
        """Deletes a file, or a directory that is empty.

        Raises NotAcquired if another client, thread or task holds or awaits its lock.  The caller's
        own lock, or the lock `if_lock`, ends with the file: `lost` is set, and its block ends
        normally."""
        await self._run(writes.delete, Delete(name, if_generation, if_lock), timeout=timeout)

    async def txn(self, *then: Operation, when: Union[If, Iterable[If]] = (),
                  otherwise: Union[Operation, Iterable[Operation]] = (),
                  timeout: Optional[float] = None) -> Committed:
        """Executes several operations at once, or none: Put, Create, Delete and Get.

        If a condition of `when` fails, executes `otherwise` instead, and the result is false."""
        return await self._run(writes.txn, then, when, otherwise, timeout=timeout)

    async def mkdir(self, name: str, timeout: Optional[float] = None, *, exist_ok: bool = True
                    ) -> None:
        """Creates a directory, and those above it."""
        await self._run(calls.mkdir, name, exist_ok, timeout=timeout)

    async def list(self, name: str = "", timeout: Optional[float] = None) -> List[Entry]:
        """The nodes in a directory, in the order of their names."""
        return await self._run(calls.list_directory, name, timeout=timeout)

    async def stat(self, name: str, timeout: Optional[float] = None) -> Stat:
        """The state of a file or directory."""
        return await self._run(calls.stat, name, timeout=timeout)

    async def exists(self, name: str, timeout: Optional[float] = None) -> bool:
        """Whether there is such a file or directory."""
        return await self._run(calls.exists, name, timeout=timeout)

    def watch(self, name: str, *, recursive: bool = False, kinds: Iterable[str] = CHANGES,
              since: Optional[int] = None) -> Watch:
        """Iterates over the changes of a node, or of all below it, from the first `await` on.

        `kinds` are as for `lockctl watch`.  To read and then follow a file without a gap, pass
        the revision of get() as `since`."""
        return Watch(self._connected(), core.WatchOptions(name, recursive, calls.kinds_of(kinds),
                                                          since))

    def mirror(self, name: str) -> Mirror:
        """`await` it for a directory's files as a mapping that follows the cell."""
        return Mirror(self._connected(), name)

    # ------------------------------------------------------------- lifetime

    async def close(self) -> None:
        """Gives back all locks and ends the session."""
        self._closed = True
        link = self._link
        if link is not None and link.pid == os.getpid():
            await link.close()

    async def __aenter__(self) -> Cell:
        return self

    async def __aexit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException],
                        trace: Optional[TracebackType]) -> None:
        await self.close()

    async def _run(self, call: Callable[..., core.Steps[T]], *arguments: object,
                   timeout: Optional[float]) -> T:
        link = self._connected()
        return await link.run(call(link.client, *arguments,
                                   self._options.timeout if timeout is None else timeout))

    def _connected(self) -> Link:
        """The client of this process and event loop."""
        if self._closed:
            raise Invalid("the cell was closed with close(); connect again")
        link, loop = self._link, asyncio.get_running_loop()
        if link is not None and link.loop is loop:
            return link
        if link is not None and link.pid == os.getpid() and not link.loop.is_closed():
            raise Invalid("the cell is used by another event loop; connect in each loop")
        self._link = Link(self._options)
        return self._link


def connect(endpoints: Union[str, Iterable[str], None] = None, *, timeout: float = 10.0,
            lease: float = 12.0, label: Optional[str] = None, ca: PathLike = None,
            cert: PathLike = None, key: PathLike = None, tls_name: Optional[str] = None,
            credential: PathLike = None) -> Cell:
    """A cell.  It takes the arguments of lockd.connect().  Never waits."""
    return Cell(make_options(endpoints, timeout, lease, label, ca=ca, cert=cert, key=key,
                             tls_name=tls_name, credential=credential))

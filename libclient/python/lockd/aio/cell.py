# SPDX-License-Identifier: Apache-2.0
"""A cell, for asyncio.  It has the calls of lockd.Cell, with `await`."""

from __future__ import annotations

import asyncio
import os
from types import TracebackType
from typing import (TYPE_CHECKING, Callable, Iterable, List, Optional, Tuple, Type, TypeVar, Union,
                    overload)

from lockd import acl, calls, claims, copying, core, health, lockctl, tree, writes
from lockd.acl import Acl
from lockd.aio.locks import Locks
from lockd.aio.loop import Link
from lockd.aio.mirror import Mirror
from lockd.aio.registration import Registration
from lockd.aio.streams import Observer, Watch
from lockd.cell import CHANGES, PathLike
from lockd.claims import Claim, Claims
from lockd.core import unavailable
from lockd.ephemeral import make_node
from lockd.errors import Invalid
from lockd.grant import Guard
from lockd.health import Health
from lockd.lockctl import Argument, Output
from lockd.operations import (A, B, C, Committed, Create, D, Delete, Operation, Otherwise, Put,
                              Result, Returns, SetAcl, When)
from lockd.options import Options, make_options
from lockd.session import CLOSED, NO_SESSION, SessionCallback, SessionStatus
from lockd.values import Content, Entry, File, Leader, Level, Stat, WatchKind

if TYPE_CHECKING:
    from lockd.operations import CommittedWith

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
        """Iterates over the leaders of an election, from the present one on.  None: no leader.

        Raises: Invalid."""
        return Observer(self._connected(), name)

    async def leader(self, name: str, timeout: Optional[float] = None) -> Optional[Leader]:
        """The present leader of an election.

        Raises: Denied, Unavailable, Invalid."""
        async with self.observe(name) as observer:
            try:
                return await observer.next(self._options.timeout if timeout is None else timeout)
            except asyncio.TimeoutError:
                raise unavailable(self._connected().client, name) from None

    async def valid(self, sequencer: str, timeout: Optional[float] = None) -> bool:
        """Whether a lock is held now as `held.sequencer` states.  For the protected resource.

        Raises: Denied, Unavailable, Invalid."""
        return await self._run(calls.valid, sequencer, timeout=timeout)

    async def claims(self, name: str, timeout: Optional[float] = None) -> Claims:
        """The holders, waiters and lock-delays of a lock.  A missing node has none.

        Raises: Denied, Unavailable, Invalid."""
        return await self._run(claims.claims, name, timeout=timeout)

    async def holders(self, name: str, timeout: Optional[float] = None) -> List[Claim]:
        """The sessions that hold a lock.

        Raises: Denied, Unavailable, Invalid."""
        return list((await self._run(claims.claims, name, timeout=timeout)).holders)

    async def waiters(self, name: str, timeout: Optional[float] = None) -> List[Claim]:
        """The sessions that wait for a lock, in FIFO order.

        Raises: Denied, Unavailable, Invalid."""
        return list((await self._run(claims.claims, name, timeout=timeout)).waiters)

    async def locks(self, directory: str = "", timeout: Optional[float] = None) -> List[Claims]:
        """The locks in use at or below a name, as far as this client may read them.

        Raises: Denied, Unavailable, Invalid."""
        return await self._run(claims.locks, directory, timeout=timeout)

    # ---------------------------------------------------------------- files

    async def get(self, name: str, timeout: Optional[float] = None, *,
                  level: Level = "linearizable", max_age: Optional[float] = None) -> File:
        """Reads a file.  The levels "sequential" and "stale" read from any replica.  With
        connect(cache=True), a linearizable read may come from the cache.

        Raises: NotFound, Denied, Unavailable, Invalid."""
        if self._options.cache and level == "linearizable" and max_age is None:
            return await self._run(calls.get_cached, name, timeout=timeout)
        return await self._run(calls.get, name, level, max_age, timeout=timeout)

    async def put(self, name: str, content: Content, if_generation: Optional[int] = None,
                  timeout: Optional[float] = None, *, if_lock: Guard = None,
                  ttl: Optional[float] = None, directory: bool = False,
                  if_instance: Optional[int] = None) -> Stat:
        """Writes a file, and creates it and its directories if they are missing.

        With `if_generation`, only if the file has that generation; 0: only if there is none.  With
        `if_instance`, only if it wasn't deleted and created again.  With `if_lock`, only while that
        lock is held: one of this program, or any by its sequencer.  The cell deletes the file when
        it wasn't written for `ttl` seconds.  With `directory`, writes the content of a directory.

        Raises: Conflict, NotFound, LockLost, Denied, Unavailable, OutcomeUnknown, Invalid."""
        put = Put(name, content, if_generation, if_lock, ttl, directory, if_instance)
        return await self._write(put, timeout)

    async def create(self, name: str, content: Content = b"", timeout: Optional[float] = None, *,
                     sequential: bool = False, if_lock: Guard = None,
                     ttl: Optional[float] = None, directory: bool = False) -> str:
        """Creates a file that must not exist, with its missing directories, and returns its name.

        With `sequential`, the cell adds a number to the name, higher than all before.

        Raises: Exists, LockLost, Denied, Unavailable, OutcomeUnknown, Invalid."""
        return await self._write(Create(name, content, sequential, if_lock, ttl, directory),
                                 timeout)

    async def delete(self, name: str, if_generation: Optional[int] = None,
                     timeout: Optional[float] = None, *, if_lock: Guard = None,
                     if_instance: Optional[int] = None, recursive: bool = False,
                     missing_ok: bool = False) -> None:
        """Deletes a file, or a directory that is empty.

        The caller's own lock, or the lock `if_lock`, ends with the file: `lost` is set, and its
        block ends normally.

        With `recursive`, deletes a directory and everything in it.  That is atomic for up to 128
        nodes.  A larger tree takes several requests, each with the whole `timeout`, and after a
        failure a part of it may be deleted.

        Raises: NotAcquired if another client, thread or task holds or awaits the node's lock,
        NotFound, Conflict, LockLost, Denied, Unavailable, OutcomeUnknown, Invalid."""
        await self._run(tree.delete, Delete(name, if_generation, if_lock, if_instance), recursive,
                        missing_ok, timeout=timeout)

    async def copy(self, source: str, target: str, timeout: Optional[float] = None, *,
                   overwrite: bool = True, if_lock: Guard = None) -> None:
        """Copies a file atomically, with its ttl, and creates the target's missing directories.
        If `target` ends with a slash, the file keeps its name in that directory.  If the source has
        an access list of its own for reads, a new target gets it, and an existing one must have it.

        Raises: NotFound, Conflict, LockLost, Denied, Unavailable, OutcomeUnknown, Invalid."""
        await self._run(copying.copy, source, target, overwrite, if_lock, timeout=timeout)

    async def move(self, source: str, target: str, timeout: Optional[float] = None, *,
                   overwrite: bool = True, if_lock: Guard = None) -> None:
        """Copies a file as copy() does, and deletes the source in the same step.  A new target
        keeps the source's access lists.

        Raises: NotAcquired if the source is locked, NotFound, Conflict, LockLost,
        Denied, Unavailable, OutcomeUnknown, Invalid."""
        await self._run(copying.move, source, target, overwrite, if_lock, timeout=timeout)

    @overload
    async def txn(self, a: Returns[A], /, *, when: When = (), timeout: Optional[float] = None
                  ) -> CommittedWith[Tuple[A]]: ...

    @overload
    async def txn(self, a: Returns[A], b: Returns[B], /, *, when: When = (),
                  timeout: Optional[float] = None) -> CommittedWith[Tuple[A, B]]: ...

    @overload
    async def txn(self, a: Returns[A], b: Returns[B], c: Returns[C], /, *, when: When = (),
                  timeout: Optional[float] = None) -> CommittedWith[Tuple[A, B, C]]: ...

    @overload
    async def txn(self, a: Returns[A], b: Returns[B], c: Returns[C], d: Returns[D], /, *,
                  when: When = (), timeout: Optional[float] = None
                  ) -> CommittedWith[Tuple[A, B, C, D]]: ...

    @overload
    async def txn(self, *then: Operation, when: When = (), otherwise: Otherwise = (),
                  timeout: Optional[float] = None) -> Committed: ...

    async def txn(self, *then: Union[Operation, Returns[Result]], when: When = (),
                  otherwise: Otherwise = (), timeout: Optional[float] = None) -> Committed:
        """Executes several operations atomically: Put, Create, Delete, Get and SetAcl.

        If a condition of `when` fails, executes `otherwise` instead, and the result is false.
        `done[operation]` is the result of one operation.

        Raises: NotAcquired, NotFound, Conflict, LockLost, Denied, Unavailable, OutcomeUnknown,
        Invalid."""
        return await self._run(writes.txn, then, when, otherwise, timeout=timeout)

    async def mkdir(self, name: str, timeout: Optional[float] = None, *, exist_ok: bool = True
                    ) -> None:
        """Creates a directory, and those above it.

        Raises: Exists, Denied, Unavailable, OutcomeUnknown, Invalid."""
        await self._run(writes.mkdir, name, exist_ok, timeout=timeout)

    async def list(self, name: str = "", timeout: Optional[float] = None, *,
                   recursive: bool = False, after: str = "", limit: Optional[int] = None,
                   level: Level = "linearizable", max_age: Optional[float] = None) -> List[Entry]:
        """The nodes in a directory, in the order of their names: up to `limit`, beginning after the
        name `after`.

        With `recursive`, each directory is followed by the nodes below it, and `timeout` applies to
        each request.  The result isn't a snapshot.

        Raises: NotFound, Denied, Unavailable, Invalid."""
        return await self._run(tree.list_nodes, name, recursive, after, limit, level, max_age,
                               timeout=timeout)

    async def stat(self, name: str, timeout: Optional[float] = None, *,
                   level: Level = "linearizable", max_age: Optional[float] = None) -> Stat:
        """The state of a file or directory.

        Raises: NotFound, Denied, Unavailable, Invalid."""
        return await self._run(calls.stat_at, name, level, max_age, timeout=timeout)

    async def exists(self, name: str, timeout: Optional[float] = None) -> bool:
        """Whether there is such a file or directory.

        Raises: Denied, Unavailable, Invalid."""
        return await self._run(calls.exists, name, timeout=timeout)

    def register(self, name: str, content: Content = b"", timeout: Optional[float] = None, *,
                 replace: bool = True, unique: bool = False, directory: bool = False,
                 renew: bool = True) -> Registration:
        """`await` it to keep an ephemeral file while this program lives, or use `async with`.

        It replaces an earlier registration of the name, such as this program's before a restart;
        with replace=False the name must be free.  `unique` appends random digits to the name.
        `directory` keeps an ephemeral directory instead, which several programs may share.  With
        `renew`, the node is created again after the session has expired, unless another process
        has taken the name.

        Raises: Exists, NotAcquired if the file to replace is locked, Denied, Unavailable,
        OutcomeUnknown, Invalid."""
        node = make_node(name, content, replace, unique, directory, renew)
        return Registration(self, self._connected(), node,
                            self._options.timeout if timeout is None else timeout)

    def watch(self, name: str, *, recursive: bool = False, children: bool = False,
              kinds: Union[WatchKind, Iterable[WatchKind]] = CHANGES,
              since: Optional[int] = None, old_content: bool = False) -> Watch:
        """Iterates over the changes of a node, or of all below it, from the first `await` on.

        With `children`, it covers the nodes directly in a directory.  `kinds` are as for
        `lockctl watch`.  To read and then follow a file without a gap, pass the revision of get()
        as `since`.  With `old_content`, a change also has the previous content.

        Raises: Denied, Unavailable, Invalid."""
        options = core.WatchOptions(name, recursive, calls.kinds_of(kinds), since, children,
                                    old_content)
        return Watch(self._connected(), options)

    def mirror(self, name: str) -> Mirror:
        """`await` it for a directory's files as a mapping that follows the cell.

        Raises: Denied, Unavailable, Invalid."""
        return Mirror(self._connected(), name)

    # --------------------------------------------------------------- access

    async def acl(self, name: str, timeout: Optional[float] = None) -> Acl:
        """The names of a node's three access lists.

        Raises: NotFound, Denied, Unavailable, Invalid."""
        return await self._run(acl.acl, name, timeout=timeout)

    async def set_acl(self, name: str, timeout: Optional[float] = None, *,
                      read: Optional[str] = None, write: Optional[str] = None,
                      change: Optional[str] = None, if_generation: Optional[int] = None,
                      if_lock: Guard = None) -> Stat:
        """Sets the given names of one node's access lists.  "" allows everyone.  `if_generation` is
        the `acl_generation` of a Stat.

        Raises: NotFound, Conflict, LockLost, Denied, Unavailable, OutcomeUnknown, Invalid."""
        return await self._write(SetAcl(name, read, write, change, if_generation, if_lock), timeout)

    async def principals(self, name: str, timeout: Optional[float] = None) -> List[str]:
        """The entries of the access list acl/NAME: principals, "*" and "list OTHER".

        Raises: NotFound, Denied, Unavailable, Invalid."""
        return await self._run(acl.principals, name, timeout=timeout)

    async def add_principals(self, name: str, *principals: str, timeout: Optional[float] = None
                             ) -> None:
        """Adds entries to an access list, and creates the list if it is missing.

        Raises: Conflict, Denied, Unavailable, OutcomeUnknown, Invalid."""
        await self._run(acl.add, name, principals, timeout=timeout)

    async def remove_principals(self, name: str, *principals: str, timeout: Optional[float] = None
                                ) -> None:
        """Removes entries from an access list.  The lists that it includes stay as they are.

        Raises: NotFound, Conflict, Denied, Unavailable, OutcomeUnknown, Invalid."""
        await self._run(acl.remove, name, principals, timeout=timeout)

    async def whoami(self, timeout: Optional[float] = None) -> str:
        """The principal as which this client acts; "" if it has none.

        Raises: Denied, Unavailable, Invalid."""
        return await self._run(health.whoami, timeout=timeout)

    # -------------------------------------------------------------- lockctl

    async def lockctl(self, *arguments: Argument, stdin: Content = b"", check: bool = True,
                      timeout: Optional[float] = None) -> Output:
        """Runs a command of the program lockctl, with this cell object's endpoints and identity:
        lockctl("import", "--delete", "conf", "app").  It has its own session, and `timeout` applies
        to each request.  After a failure, a command with several steps may be partly done.  With
        check=False, an exit status other than 0 is returned instead of raised.

        Raises: NotFound, Conflict, LockLost, Denied, Unavailable, OutcomeUnknown, Invalid,
        CommandFailed."""
        link = self._connected()
        return await link.run(lockctl.run(link, arguments, stdin, check, timeout))

    # ------------------------------------------------------------- lifetime

    async def health(self, timeout: Optional[float] = None) -> Health:
        """The cell's health, for a readiness probe.  The result is true if the cell serves, and
        false if no master answers within `timeout`.

        Raises: Invalid."""
        return await self._run(health.health, timeout=timeout)

    @property
    def session(self) -> SessionStatus:
        """The id and state of this process's session.  The first write or lock opens it."""
        link = self._link
        if self._closed:
            return CLOSED
        return NO_SESSION if link is None or link.pid != os.getpid() else link.status

    async def open_session(self, timeout: Optional[float] = None) -> SessionStatus:
        """Opens a session, unless this process has one.

        Raises: Denied, Unavailable, Invalid."""
        return await self._run(calls.open_session, timeout=timeout)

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

    async def _write(self, operation: Returns[A], timeout: Optional[float]) -> A:
        result: A = await self._run(writes.write, operation, timeout=timeout)
        return result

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


def connect(endpoints: Union[str, Iterable[str], None] = None, *, timeout: Optional[float] = 10.0,
            lease: float = 12.0, label: Optional[str] = None, ca: PathLike = None,
            cert: PathLike = None, key: PathLike = None, tls_name: Optional[str] = None,
            credential: PathLike = None, cache: bool = False, only_given: bool = False,
            on_session: Optional[SessionCallback] = None, grace: float = 45.0,
            connect_timeout: float = 1.0, clock_drift: float = 0.01) -> Cell:
    """A cell.  It takes the arguments of lockd.connect().  Never waits.

    Raises: Invalid."""
    return Cell(make_options(endpoints, timeout, lease, label, ca=ca, cert=cert, key=key,
                             tls_name=tls_name, credential=credential, cache=cache,
                             only_given=only_given, on_session=on_session, grace=grace,
                             connect_timeout=connect_timeout, clock_drift=clock_drift))

# SPDX-License-Identifier: Apache-2.0
"""A cell, for programs with or without threads."""

from __future__ import annotations

import os
import sys
import weakref
from types import TracebackType
from typing import (TYPE_CHECKING, Callable, Iterable, List, Optional, Tuple, Type, TypeVar, Union,
                    overload)

from lockd import acl, calls, claims, copying, core, health, lockctl, tree, writes
from lockd.acl import Acl
from lockd.claims import Claim, Claims
from lockd.core import unavailable
from lockd.ephemeral import make_node
from lockd.errors import Invalid
from lockd.grant import Guard
from lockd.health import Health
from lockd.lockctl import Argument, Output
from lockd.locks import Locks
from lockd.mirror import Mirror
from lockd.operations import (A, B, C, Committed, Create, D, Delete, Operation, Otherwise, Put,
                              Result, Returns, SetAcl, When)
from lockd.options import Options, make_options
from lockd.registration import Registration
from lockd.session import CLOSED, NO_SESSION, SessionCallback, SessionStatus
from lockd.streams import Observer, Watch
from lockd.threads import Link
from lockd.values import Content, Entry, File, Leader, Level, Stat, WatchKind
from lockd.waiting import Mutex

if TYPE_CHECKING:
    from lockd.operations import CommittedWith

T = TypeVar("T")

PathLike = Union[str, "os.PathLike[str]", None]
CHANGES: Tuple[WatchKind, ...] = ("content", "child", "delete")


class Cell(Locks):
    """Made by connect().  All threads may share it.

    A call takes up to `timeout` seconds, by default as in connect().  It raises Unavailable if it
    was not executed, and OutcomeUnknown if it may have been.  The library repeats calls when the
    master changes, and the cell executes each at most once."""

    def __init__(self, options: Options) -> None:
        self._options = options
        self._closed = False
        self._link: Optional[Link] = None
        self._mutex = Mutex()
        _cells.add(self)

    def __repr__(self) -> str:
        return f"<Cell {self._options.endpoints or 'at 127.0.0.1:7400'}>"

    # ---------------------------------------------------------------- locks

    def observe(self, name: str) -> Observer:
        """Iterates over the leaders of an election, from the present one on.  None: no leader.

        Raises: Invalid."""
        return Observer(self._connected, name)

    def leader(self, name: str, timeout: Optional[float] = None) -> Optional[Leader]:
        """The present leader of an election.

        Raises: Denied, Unavailable, Invalid."""
        with self.observe(name) as observer:
            try:
                return observer.next(self._options.timeout if timeout is None else timeout)
            except TimeoutError:
                raise unavailable(self._connected().client, name) from None

    def valid(self, sequencer: str, timeout: Optional[float] = None) -> bool:
        """Whether a lock is held now as `held.sequencer` states.  For the protected resource.

        Raises: Denied, Unavailable, Invalid."""
        return self._run(calls.valid, sequencer, timeout=timeout)

    def claims(self, name: str, timeout: Optional[float] = None) -> Claims:
        """The holders, waiters and lock-delays of a lock.  A missing node has none.

        Raises: Denied, Unavailable, Invalid."""
        return self._run(claims.claims, name, timeout=timeout)

    def holders(self, name: str, timeout: Optional[float] = None) -> List[Claim]:
        """The sessions that hold a lock.

        Raises: Denied, Unavailable, Invalid."""
        return list(self._run(claims.claims, name, timeout=timeout).holders)

    def waiters(self, name: str, timeout: Optional[float] = None) -> List[Claim]:
        """The sessions that wait for a lock, in FIFO order.

        Raises: Denied, Unavailable, Invalid."""
        return list(self._run(claims.claims, name, timeout=timeout).waiters)

    def locks(self, directory: str = "", timeout: Optional[float] = None) -> List[Claims]:
        """The locks in use at or below a name, as far as this client may read them.

        Raises: Denied, Unavailable, Invalid."""
        return self._run(claims.locks, directory, timeout=timeout)

    # ---------------------------------------------------------------- files

    def get(self, name: str, timeout: Optional[float] = None, *, level: Level = "linearizable",
            max_age: Optional[float] = None) -> File:
        """Reads a file.  The levels "sequential" and "stale" read from any replica.  With
        connect(cache=True), a linearizable read may come from the cache.

        Raises: NotFound, Denied, Unavailable, Invalid."""
        if self._options.cache and level == "linearizable" and max_age is None:
            return self._run(calls.get_cached, name, timeout=timeout)
        return self._run(calls.get, name, level, max_age, timeout=timeout)

    def put(self, name: str, content: Content, if_generation: Optional[int] = None,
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
        return self._write(put, timeout)

    def create(self, name: str, content: Content = b"", timeout: Optional[float] = None, *,
               sequential: bool = False, if_lock: Guard = None,
               ttl: Optional[float] = None, directory: bool = False) -> str:
        """Creates a file that must not exist, with its missing directories, and returns its name.

        With `sequential`, the cell adds a number to the name, higher than all before.

        Raises: Exists, LockLost, Denied, Unavailable, OutcomeUnknown, Invalid."""
        return self._write(Create(name, content, sequential, if_lock, ttl, directory), timeout)

    def delete(self, name: str, if_generation: Optional[int] = None,
               timeout: Optional[float] = None, *, if_lock: Guard = None,
               if_instance: Optional[int] = None, recursive: bool = False,
               missing_ok: bool = False) -> None:
        """Deletes a file, or a directory that is empty.

        The caller's own lock, or the lock `if_lock`, ends with the file: `lost` is set, and its
        block ends normally.  `lost` is set before the request leaves, and cleared again if the cell
        refuses the delete; after OutcomeUnknown the lock is over.  The lock belongs to the thread
        or task that entered its block or called acquire(), and to the tasks and calls of
        asyncio.to_thread() that it has started since, while it waits for nothing else.  A task
        that consists only of this call may run beside other awaited work, which then loses the
        lock.  Any other caller must pass `if_lock`.  This cell object's other waiters for an
        exclusive lock get it on a new file.

        With `recursive`, deletes a directory and everything in it.  That is atomic for up to 128
        nodes.  A larger tree takes several requests, each with the whole `timeout`, and after a
        failure a part of it may be deleted; repeat the call.  Nothing is deleted if another client
        holds a lock in the tree, or if a node isn't readable.  The root and `acl` are refused.

        Raises: NotAcquired if another client, thread or task holds or awaits the node's lock,
        NotFound, Conflict, LockLost, Denied, Unavailable, OutcomeUnknown, Invalid."""
        self._run(tree.delete, Delete(name, if_generation, if_lock, if_instance), recursive,
                  missing_ok, timeout=timeout)

    def copy(self, source: str, target: str, timeout: Optional[float] = None, *,
             overwrite: bool = True, if_lock: Guard = None) -> None:
        """Copies a file atomically, with its ttl, and creates the target's missing directories.
        If `target` ends with a slash, the file keeps its name in that directory.  If the source has
        an access list of its own for reads, a new target gets it, and an existing one must have it.
        An existing target keeps its own lists.  An ephemeral file can't be a target.

        Raises: NotFound, Conflict, LockLost, Denied, Unavailable, OutcomeUnknown, Invalid."""
        self._run(copying.copy, source, target, overwrite, if_lock, timeout=timeout)

    def move(self, source: str, target: str, timeout: Optional[float] = None, *,
             overwrite: bool = True, if_lock: Guard = None) -> None:
        """Copies a file as copy() does, and deletes the source in the same step.  A new target
        keeps the source's access lists.  An ephemeral file can't be moved.

        Raises: NotAcquired if the source is locked, NotFound, Conflict, LockLost,
        Denied, Unavailable, OutcomeUnknown, Invalid."""
        self._run(copying.move, source, target, overwrite, if_lock, timeout=timeout)

    @overload
    def txn(self, a: Returns[A], /, *, when: When = (), timeout: Optional[float] = None
            ) -> CommittedWith[Tuple[A]]: ...

    @overload
    def txn(self, a: Returns[A], b: Returns[B], /, *, when: When = (),
            timeout: Optional[float] = None) -> CommittedWith[Tuple[A, B]]: ...

    @overload
    def txn(self, a: Returns[A], b: Returns[B], c: Returns[C], /, *, when: When = (),
            timeout: Optional[float] = None) -> CommittedWith[Tuple[A, B, C]]: ...

    @overload
    def txn(self, a: Returns[A], b: Returns[B], c: Returns[C], d: Returns[D], /, *,
            when: When = (), timeout: Optional[float] = None
            ) -> CommittedWith[Tuple[A, B, C, D]]: ...

    @overload
    def txn(self, *then: Operation, when: When = (), otherwise: Otherwise = (),
            timeout: Optional[float] = None) -> Committed: ...

    def txn(self, *then: Union[Operation, Returns[Result]], when: When = (),
            otherwise: Otherwise = (), timeout: Optional[float] = None) -> Committed:
        """Executes several operations atomically: Put, Create, Delete, Get and SetAcl.

        If a condition of `when` fails, executes `otherwise` instead, and the result is false.
        `done[operation]` is the result of one operation.

        Missing directories are created in the same step.  Below format level 10, they may be
        created beforehand if the transaction would otherwise exceed 128 operations and conditions.

        Raises: NotAcquired, NotFound, Conflict, LockLost, Denied, Unavailable, OutcomeUnknown,
        Invalid."""
        return self._run(writes.txn, then, when, otherwise, timeout=timeout)

    def mkdir(self, name: str, timeout: Optional[float] = None, *, exist_ok: bool = True) -> None:
        """Creates a directory, and those above it.

        Raises: Exists, Denied, Unavailable, OutcomeUnknown, Invalid."""
        self._run(writes.mkdir, name, exist_ok, timeout=timeout)

    def list(self, name: str = "", timeout: Optional[float] = None, *, recursive: bool = False,
             after: str = "", limit: Optional[int] = None,
             level: Level = "linearizable", max_age: Optional[float] = None) -> List[Entry]:
        """The nodes in a directory, in the order of their names: up to `limit`, beginning after the
        name `after`.

        With `recursive`, each directory is followed by the nodes below it, and `timeout` applies to
        each request.  The result isn't a snapshot.

        Raises: NotFound, Denied, Unavailable, Invalid."""
        return self._run(tree.list_nodes, name, recursive, after, limit, level, max_age,
                         timeout=timeout)

    def stat(self, name: str, timeout: Optional[float] = None, *,
             level: Level = "linearizable", max_age: Optional[float] = None) -> Stat:
        """The state of a file or directory.

        Raises: NotFound, Denied, Unavailable, Invalid."""
        return self._run(calls.stat_at, name, level, max_age, timeout=timeout)

    def exists(self, name: str, timeout: Optional[float] = None) -> bool:
        """Whether there is such a file or directory.

        Raises: Denied, Unavailable, Invalid."""
        return self._run(calls.exists, name, timeout=timeout)

    def register(self, name: str, content: Content = b"", timeout: Optional[float] = None, *,
                 replace: bool = True, unique: bool = False, directory: bool = False,
                 renew: bool = True, on_lost: Optional[Callable[[Registration], object]] = None
                 ) -> Registration:
        """Keeps an ephemeral file while this program lives, or until the end of a `with` block.

        It replaces an earlier registration of the name, such as this program's before a restart;
        with replace=False the name must be free.  `unique` appends random digits to the name.
        `directory` keeps an ephemeral directory instead, which several programs may share.  With
        `renew`, the node is created again after the session has expired, unless another process
        has taken the name.  After a loss, `on_lost(registration)` runs on another thread.

        A permanent file is never replaced.  Missing directories are created, and stay.  The program
        needs the rights to read and write the node.  Each registration has a thread.

        Raises: Exists, NotAcquired if the file to replace is locked, Denied, Unavailable,
        OutcomeUnknown, Invalid."""
        node = make_node(name, content, replace, unique, directory, renew)
        return Registration(self._connected, node,
                            self._options.timeout if timeout is None else timeout, on_lost)

    def watch(self, name: str, *, recursive: bool = False, children: bool = False,
              kinds: Union[WatchKind, Iterable[WatchKind]] = CHANGES,
              since: Optional[int] = None, old_content: bool = False) -> Watch:
        """Iterates over the changes of a node, or of all below it.  Returns when the watch is set.

        With `children`, it covers the nodes directly in a directory.  `kinds` are as for
        `lockctl watch`.  To read and then follow a file without a gap, pass the revision of get()
        as `since`.  With `old_content`, a change also has the previous content.

        Raises: Denied, Unavailable, Invalid."""
        options = core.WatchOptions(name, recursive, calls.kinds_of(kinds), since, children,
                                    old_content)
        return Watch(self._connected, options).begin()

    def mirror(self, name: str) -> Mirror:
        """A directory's files as a mapping that follows the cell.  Returns when it is complete.

        Raises: Denied, Unavailable, Invalid."""
        return Mirror(self._connected, name).begin()

    # --------------------------------------------------------------- access

    def acl(self, name: str, timeout: Optional[float] = None) -> Acl:
        """The names of a node's three access lists.

        Raises: NotFound, Denied, Unavailable, Invalid."""
        return self._run(acl.acl, name, timeout=timeout)

    def set_acl(self, name: str, timeout: Optional[float] = None, *, read: Optional[str] = None,
                write: Optional[str] = None, change: Optional[str] = None,
                if_generation: Optional[int] = None, if_lock: Guard = None) -> Stat:
        """Sets the given names of one node's access lists.  "" allows everyone.  `if_generation` is
        the `acl_generation` of a Stat.

        Raises: NotFound, Conflict, LockLost, Denied, Unavailable, OutcomeUnknown, Invalid."""
        return self._write(SetAcl(name, read, write, change, if_generation, if_lock), timeout)

    def principals(self, name: str, timeout: Optional[float] = None) -> List[str]:
        """The entries of the access list acl/NAME: principals, "*" and "list OTHER".

        Raises: NotFound, Denied, Unavailable, Invalid."""
        return self._run(acl.principals, name, timeout=timeout)

    def add_principals(self, name: str, *principals: str, timeout: Optional[float] = None) -> None:
        """Adds entries to an access list, and creates the list if it is missing.

        Raises: Conflict, Denied, Unavailable, OutcomeUnknown, Invalid."""
        self._run(acl.add, name, principals, timeout=timeout)

    def remove_principals(self, name: str, *principals: str, timeout: Optional[float] = None
                          ) -> None:
        """Removes entries from an access list.  The lists that it includes stay as they are.

        Raises: NotFound, Conflict, Denied, Unavailable, OutcomeUnknown, Invalid."""
        self._run(acl.remove, name, principals, timeout=timeout)

    def whoami(self, timeout: Optional[float] = None) -> str:
        """The principal as which this client acts; "" if it has none.

        Raises: Denied, Unavailable, Invalid."""
        return self._run(health.whoami, timeout=timeout)

    # -------------------------------------------------------------- lockctl

    def lockctl(self, *arguments: Argument, stdin: Content = b"", check: bool = True,
                timeout: Optional[float] = None) -> Output:
        """Runs a command of the program lockctl, with this cell object's endpoints and identity:
        lockctl("import", "--delete", "conf", "app").  It has its own session, and `timeout` applies
        to each request.  After a failure, a command with several steps may be partly done.  With
        check=False, an exit status other than 0 is returned instead of raised.

        The statuses raise: 64 Invalid, 65 Conflict, 66 NotFound, 69 and 75 Unavailable, 73
        OutcomeUnknown, 77 Denied, 79 LockLost, any other CommandFailed.  A command that a signal or
        close() has ended always raises OutcomeUnknown.  Other messages are logged.

        Mirrors don't wait for the command's writes.  Its `--if-lock`
        takes `held.sequencer`, and `top` needs `--once`.  An interrupted call, close() and the
        program's normal end stop the command, but it continues if a signal kills the program.
        Nothing is run if the program ignores SIGCHLD, or in gevent's thread pool: CommandFailed.

        Raises: NotFound, Conflict, LockLost, Denied, Unavailable, OutcomeUnknown, Invalid,
        CommandFailed."""
        link = self._connected()
        return link.run(lockctl.run(link, arguments, stdin, check, timeout))

    # ------------------------------------------------------------- lifetime

    def health(self, timeout: Optional[float] = None) -> Health:
        """The cell's health, for a readiness probe.  The result is true if the cell serves, and
        false if no master answers within `timeout`.

        Raises: Invalid."""
        return self._run(health.health, timeout=timeout)

    @property
    def session(self) -> SessionStatus:
        """The id and state of this process's session.  The first write or lock opens it."""
        link = self._link
        if self._closed:
            return CLOSED
        return NO_SESSION if link is None else link.status

    def open_session(self, timeout: Optional[float] = None) -> SessionStatus:
        """Opens a session, unless this process has one.

        Raises: Denied, Unavailable, Invalid."""
        return self._run(calls.open_session, timeout=timeout)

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

    def _write(self, operation: Returns[A], timeout: Optional[float]) -> A:
        result: A = self._run(writes.write, operation, timeout=timeout)
        return result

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
                    weakref.finalize(self, self._link.close).atexit = False  # See exits.py.
        if self._closed or self._link is None:
            self.close()
            raise Invalid("the cell was closed with close(); connect again")
        return self._link

    def _forked(self) -> None:
        """In the child: the parent keeps its client, its session and its locks."""
        self._mutex = Mutex()
        link, self._link = self._link, None
        if link is not None:
            link.forked()


_cells: weakref.WeakSet[Cell] = weakref.WeakSet()


def _after_fork() -> None:
    for cell in list(_cells):
        cell._forked()


os.register_at_fork(after_in_child=_after_fork)


def connect(endpoints: Union[str, Iterable[str], None] = None, *, timeout: Optional[float] = 10.0,
            lease: float = 12.0, label: Optional[str] = None, ca: PathLike = None,
            cert: PathLike = None, key: PathLike = None, tls_name: Optional[str] = None,
            credential: PathLike = None, cache: bool = False, only_given: bool = False,
            on_session: Optional[SessionCallback] = None, grace: float = 45.0,
            connect_timeout: float = 1.0, clock_drift: float = 0.01) -> Cell:
    """A cell, by the addresses of its replicas: "10.0.0.1:7400,10.0.0.2:7400".  Never blocks.

    What isn't given comes from the environment variables of lockctl, such as LOCKD_ENDPOINTS.
    `timeout` is the default of all calls; None is no limit.  The cell frees this program's locks
    when it has received no KeepAlive for `lease` seconds.  `label` names the program in `lockctl
    locks`.  `ca`, `cert` and `key` are PEM files for TLS, and `credential` is a credential's file.

    With `cache`, get() answers from memory as long as the cell confirms that a file is unchanged.
    With `only_given` or LOCKD_ONLY_GIVEN=1, the client ignores the addresses that the cell reports.
    `on_session(status)` runs on another thread after each change of the session's state.  It may
    skip a short-lived state, and isn't called when the interpreter ends.

    A session counts as expired after `grace` seconds in jeopardy; its locks are lost earlier.  The
    client tries another replica if one doesn't answer for `connect_timeout` seconds.  It shortens
    its leases by the fraction `clock_drift`, by which the rates of the hosts' clocks may differ.
    All three must be more than 0; `connect_timeout` is at most 60, and `clock_drift` at most 0.2.

    Raises: Invalid."""
    return Cell(make_options(endpoints, timeout, lease, label, ca=ca, cert=cert, key=key,
                             tls_name=tls_name, credential=credential, cache=cache,
                             only_given=only_given, on_session=on_session, grace=grace,
                             connect_timeout=connect_timeout, clock_drift=clock_drift))

# SPDX-License-Identifier: Apache-2.0
"""Locks and requests for them: what threads and asyncio have in common."""

from __future__ import annotations

import contextlib
import os
import sys
import threading
import weakref
from typing import (Any, ContextManager, Dict, Generic, Iterator, List, Optional, Protocol,
                    Sequence, TypeVar, Union)

from lockd import core
from lockd.errors import Invalid, LockLost
from lockd.names import encode, full_name, path_in_cell


class Flag(Protocol):
    """A threading.Event or asyncio.Event."""

    def is_set(self) -> bool: ...

    def set(self) -> None: ...

    def clear(self) -> None: ...


def _current_user() -> object:
    """The task that runs, or else the thread."""
    asyncio = sys.modules.get("asyncio")
    try:
        return (asyncio and asyncio.current_task()) or threading.current_thread()
    except (RuntimeError, AttributeError):  # No loop runs, or asyncio is being imported.
        return threading.current_thread()


class Grant(core.Holder):
    """Common to both kinds of Held."""

    lost: Flag

    def __init__(self, lock: core.Lock) -> None:
        self.name = lock.name
        self.token = lock.token  # For resources that refuse older holders.
        self.sequencer = lock.sequencer  # "NAME:MODE:TOKEN", for Cell.valid().
        self._lock: Optional[core.Lock] = lock  # None: given back.
        self._unreleased = [True]  # The thread that takes this out releases the lock.
        self._pid = os.getpid()
        self._deleted = False  # The program deletes the lock's file, or has done so.
        self._was_ended = False  # When it was given up, an operator had ended its session.
        self._path = path_in_cell(full_name(lock.name))
        self._shares_token = lock.shared
        lock.session.by_token[self._path, lock.token] = self
        self._adopt()

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.sequencer}, valid for {self.valid_for:.1f} s>"

    @property
    def valid_for(self) -> float:
        """For how many seconds the lock is certain to be held.  0.0: don't rely on it."""
        lock = self._lock
        return 0.0 if lock is None or self.lost.is_set() else lock.valid_for

    def check(self, seconds: float = 0.0) -> None:
        """Raises LockLost unless the lock is certain to be held for this long."""
        if not self.valid_for > seconds:
            raise self._loss()

    def _adopt(self) -> None:
        """Assigns the lock to this thread or task, which may then delete its file."""
        user, lock = _current_user(), self._lock
        self._user = weakref.ref(user)
        if lock is not None:
            lock.session.by_user[self._path, id(user)] = self

    @contextlib.contextmanager
    def _deleting(self, lock: core.Lock) -> Iterator[None]:
        """Around a call that may delete the lock's file.  Another client may get the lock before
        the answer arrives, so `lost` is set first, and cleared if the file has stayed."""
        if self.lost.is_set():
            yield
            return
        holders = lock.session.holders
        try:
            self._deleted = True
            self.lost.set()
            yield
        finally:
            lock.session.end_if_due()
            if lock.held:
                self.lost.clear()
                self._deleted = False
                if self not in holders:  # It has ended meanwhile.
                    self.lost.set()
            elif self in holders:
                holders.discard(self)
                self._give_up()  # If the call was interrupted, the delete may yet be refused.
            else:
                self._deleted = False

    def _loss(self) -> LockLost:
        if self._pid != os.getpid():
            return LockLost(f"{self.name}: the lock is the parent's, not this forked process's; "
                            "take one here")
        if self._deleted:
            return LockLost(f"{self.name}: this program has deleted the lock's file; take the "
                            "lock again")
        if not self._unreleased:
            return LockLost(f"{self.name}: the lock was released; take it again")
        return self._lost_lease()

    def _lost_lease(self) -> LockLost:
        lock = self._lock
        return core.lost(self.name, self._was_ended if lock is None else lock.session.was_ended)

    def _leave(self) -> Optional[core.Lock]:
        """The lock, for its release.  None: that was done before.  Raises LockLost."""
        lost, problem = self.lost.is_set(), self._loss()
        try:
            self._unreleased.pop()
        except IndexError:
            return None
        if self._deleted and self._pid == os.getpid():
            self._give_up()
            return None
        if lost:
            self._give_up()
            raise problem
        lock, self._lock = self._lock, None
        if lock is not None:
            lock.session.holders.discard(self)
        self.lost.set()  # For code that still works under it.
        return lock

    def _give_up(self) -> None:
        """Gives the lock back, if the session has survived the loss.  Doesn't wait."""
        lock, self._lock = self._lock, None
        if lock is not None:
            self._was_ended = lock.session.was_ended
            core.give_up(lock)


class Grants:
    """Common to both kinds of HeldAll."""

    _members: Sequence[Grant]  # Each lock once.


Guard = Union[Grant, Grants, str, None]


def sequencers_of(guard: Union[Grant, Grants, str]) -> List[bytes]:
    """The locks that a write depends on.  Raises LockLost if one of this program's is lost."""
    if isinstance(guard, str):
        return [encode(guard)]
    if not isinstance(guard, (Grant, Grants)):
        raise TypeError("if_lock must be a lock that this program holds, or the sequencer of one, "
                        f"not {type(guard).__name__}")
    members = guard._members if isinstance(guard, Grants) else [guard]
    for held in members:
        held.check()
    return [encode(held.sequencer) for held in members]


def _own_lock(session: core.Session, path: bytes, guard: Guard) -> Optional[Grant]:
    """The lock that a delete of this path may end: its guard, or this thread's or task's."""
    if isinstance(guard, Grants):
        guard = next((each for each in guard._members if each._path == path), None)
    held: Optional[Grant] = guard if isinstance(guard, Grant) else None
    if isinstance(guard, str):
        name, _, token = guard.rpartition(":")
        is_token = token.isdecimal() and len(token) <= 20  # int() raises for a very long one.
        if is_token and path_in_cell(encode(name.rpartition(":")[0])) == path:
            held = session.by_token.get((path, int(token)))
    if held is not None and held._path == path and (held is guard or not held._shares_token):
        return held
    user = _current_user()
    held = session.by_user.get((path, id(user)))
    return held if held is not None and held._user() is user else None


def deleting(session: core.Session, name: str, guard: Guard, native: Any) -> ContextManager[None]:
    """The context for a delete.  Tells the library in `native` which lock may end with it."""
    held = _own_lock(session, path_in_cell(full_name(name)), guard)
    lock = None if held is None else held._lock
    if held is None or lock is None or lock.session is not session:
        native.owner = session.owned.identity  # No lock has this owner.
        return contextlib.nullcontext()
    native.owner = lock.owned.identity
    return held._deleting(lock)


G = TypeVar("G", bound=Grant)


class RequestBase(Generic[G]):
    """Common to both kinds of Request.  An object has one lock at a time."""

    def __init__(self, options: core.LockOptions, timeout: Optional[float]) -> None:
        self._options = options
        self._timeout = timeout
        self._held: Optional[G] = None
        self._users: Dict[int, object] = {}  # By process: what waits, or is in a block.

    def __repr__(self) -> str:
        return f"<lock {self._options.name}; acquire() or a with statement takes it>"

    def _take(self) -> None:
        """Reserves the object, until _free().  Raises Invalid if it is in use."""
        user = object()
        if self._users.setdefault(os.getpid(), user) is user:
            if self._held is None or self._held.lost.is_set():
                return
            self._free()
        raise Invalid(f"{self._options.name}: this object has the lock, or waits for it; call "
                      "lock() for each")

    def _free(self) -> None:
        self._users.pop(os.getpid(), None)

    def _acquired(self) -> G:
        if self._held is None:
            raise Invalid(f"{self._options.name}: the lock wasn't acquired")
        return self._held

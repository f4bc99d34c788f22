# SPDX-License-Identifier: Apache-2.0
"""Locks that this program holds: what threads and asyncio have in common.

A lock counts as lost a margin before its lease ends (core.MARGIN_MAX), because its block needs time
to stop.  A lost lock is given back at the end of its block, or after that margin if there is no
block.  Without the second rule, a program that only takes the lock again would wait for itself.

Testing whether a lock is lost reads the clock.  After a pause of the whole program, other threads
may run before the thread that sets `lost`.
"""

from __future__ import annotations

import contextlib
import contextvars
import itertools
import math
import os
import sys
import time
import weakref
from typing import (Any, Callable, ContextManager, Dict, Generic, Iterator, List, Optional,
                    Protocol, Sequence, Tuple, TypeVar, Union, cast)

from lockd import acquire, core, frames, tasks, waiting
from lockd.errors import LockLost
from lockd.names import encode, full_name, path_in_cell

G = TypeVar("G", bound="Grant")

# The locks whose blocks the running code may be in.  A thread's identity alone can't tell: a web
# framework may enter a block on a pool thread, and lend that thread to the next request.
_entered: contextvars.ContextVar[Tuple[weakref.ref[Grant], ...]] = contextvars.ContextVar(
    "lockd", default=())

# A thread or task, and a number that increases whenever one requests or takes a lock.
Moment = Tuple["weakref.ref[object]", int]
_moments = itertools.count()
# The running code and the threads and tasks from which it has inherited its context, each with its
# last moment before that.  A child may delete the file of a lock that its parent held by then,
# while the parent waits for it.
_family: contextvars.ContextVar[Tuple[Moment, ...]] = contextvars.ContextVar(
    "lockd-family", default=())


class Flag(Protocol):
    """A threading.Event or asyncio.Event."""

    def is_set(self) -> bool: ...

    def set(self) -> None: ...

    def clear(self) -> None: ...


def current_user() -> object:
    """The task that runs, or else the greenlet or thread."""
    asyncio = sys.modules.get("asyncio")
    try:
        return (asyncio and asyncio.current_task()) or waiting.current_user()
    except (RuntimeError, AttributeError):  # No loop runs, or asyncio is being imported.
        return waiting.current_user()


def new_moment() -> Moment:
    """Tasks that the caller starts from now on inherit it."""
    user = current_user()
    moment = weakref.ref(user), next(_moments)
    _family.set((moment, *(each for each in _family.get() if each[0]() not in (None, user))))
    return moment


def _still_entered() -> List[Grant]:
    alive = (reference() for reference in _entered.get())
    return [held for held in alive if held is not None and held._levels]


def own_locks() -> Dict[bytes, List[Grant]]:
    """By path: the first levels of the locks whose blocks this thread or task is in.  A task is
    also in the blocks around its event loop."""
    found: Dict[bytes, List[Grant]] = {}
    for held in _still_entered():
        if (held._user() in (current_user(), waiting.current_user())
                and held._pid == os.getpid() and not (held._deleted and held._lock is None)):
            found.setdefault(held._path, []).append(held)
    return found


class Holding:
    """One lock or several, which a block holds."""

    lost: Flag
    _link: Any  # The shell's.

    @property
    def _members(self) -> Sequence[Grant]:
        """Each lock once."""
        raise NotImplementedError

    def _enter(self) -> None:
        """Assigns the locks to this thread or task, until they are released."""
        outermost = [held for held in self._members if held._outer is None]
        callers = frames.callers() if frames.is_entered_by_call() else None
        for held in outermost:
            held._adopt()
            held._callers = callers
        _entered.set(tuple(map(weakref.ref, dict.fromkeys(_still_entered() + outermost))))

    def _acquired_for(self, request: Moment) -> None:
        """asyncio.wait_for() and gather() run acquire() in a task of their own.  When that task has
        ended, the caller of lock() may delete the lock's file."""
        requester = request[0]()
        for held in self._members:
            if held._lock is not None and requester not in (None, current_user()):
                held._request = request
                held._lock.session.by_requester[held._path, id(requester)] = held

    def _ended(self) -> Optional[Grant]:
        """A lock that is no longer certain to be held."""
        return next((held for held in self._members if held.valid_for == 0), None)

    def _abandon(self) -> None:
        """Gives the locks back without waiting, because the program never got this object."""
        for lock in self._leave_all()[0]:
            acquire.give_up(lock)

    def _finisher(self) -> Callable[[], None]:
        """A function that completes a release which a signal handler interrupts after this call."""
        firsts = [held._outer or held for held in self._members]
        locks = [first._lock for first in firsts]

        def finish() -> None:
            self._abandon()
            for held, first, lock in zip(self._members, firsts, locks):
                if held is not first:
                    held._give_up()
                if lock is not None and not first._levels:
                    first._finish_release(lock)
        return finish

    def _leave_all(self) -> Tuple[List[acquire.Lock], Optional[LockLost]]:
        """The locks that are to be released, and why one was lost before."""
        locks, problem = [], None
        for held in self._members:
            try:
                lock = held._leave()
            except LockLost as lost:
                problem = problem or lost
                continue
            if lock is not None and held._link is self._link:
                locks.append(lock)
            elif lock is not None:  # The last level of a lock of a different cell object.
                acquire.give_up(lock)
        return locks, problem


class Grant(Holding, core.Holder):
    """Common to both kinds of Held.

    An inner level of a reentrant lock is a Grant too, with the `outer` one's lock and `lost`.  It
    learns of a loss by itself.  The level that ends last releases the lock, which needn't be the
    outer one: a generator can end its block within a later block."""

    def __init__(self, lock: acquire.Lock, outer: Optional[Grant]) -> None:
        self.name = lock.name
        self.token = lock.token  # For resources that refuse older holders.
        self.sequencer = lock.sequencer  # "NAME:MODE:TOKEN", for Cell.valid().
        self._lock: Optional[acquire.Lock] = lock  # None: given back.
        self._options = lock.options
        self._margin = lock.session.margin
        self._promised_until = 0.0  # By check().
        self._is_delaying: Optional[bool] = None  # See _give_up_later(); None: it hasn't run.
        self._outer = outer
        self._unreleased = [True]  # The thread that takes this out ends the level.
        # An item for each level that hasn't ended.  All levels share the list.
        self._levels: List[None] = [] if outer is None else outer._levels
        self._levels.append(None)
        self._pid = os.getpid()
        self._deleted = False  # The program deletes the lock's file, or has done so.
        self._was_ended = False  # When it was given up, an operator had ended its session.
        self._callers: Optional[frames.Callers] = None  # If a call has entered its block.
        self._request: Optional[Moment] = None  # Of lock(), if another task has called that.
        self._path = lock.options.path
        self._sets: Tuple[weakref.ref[Grants[Any]], ...] = ()  # They are lost with this lock.
        if outer is None:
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
        """Returns if the lock is certain to be held for this long.

        Raises: LockLost."""
        left = self.valid_for
        if not left > seconds:
            raise self._loss() if left == 0 else LockLost(
                f"{self.name}: the lock is certain to be held for {left:.1f} s, not for {seconds} "
                "s; take shorter steps, or pass a longer lease to connect()")
        first = self._outer or self
        first._promised_until = max(first._promised_until, time.monotonic() + seconds)

    @property
    def _members(self) -> Sequence[Grant]:
        return (self,)

    def _set_lost(self) -> None:
        self.lost.set()
        for whole in self._live_sets():
            whole.lost.set()

    def _clear_lost(self) -> None:
        self.lost.clear()
        for whole in self._live_sets():
            whole.lost.clear()
            if whole.lost.is_set():  # By another of its locks.
                whole.lost.set()

    def _live_sets(self) -> List[Grants[Any]]:
        alive = (reference() for reference in self._sets)
        return [whole for whole in alive if whole is not None and not whole._released]

    def _adopt(self) -> None:
        """Assigns the lock to this thread or task, which may then delete its file."""
        (self._user, self._adopted), lock = new_moment(), self._lock
        if lock is not None:
            lock.session.by_user[self._path, id(self._user())] = self

    def _belongs_to(self, user: object, moment: float) -> bool:
        """Whether a thread or task has held the lock since that moment."""
        owner = self._user()
        if self._request is not None and (owner is None or getattr(owner, "done", bool)()):
            return self._request[0]() is user and self._request[1] <= moment
        return owner is user and self._adopted <= moment

    @contextlib.contextmanager
    def _deleting(self, lock: acquire.Lock) -> Iterator[None]:
        """Around a call that may delete the lock's file.  Another client may get the lock before
        the answer arrives, so `lost` is set first, and cleared if the file has stayed."""
        if self.lost.is_set():
            yield
            return
        holders = lock.session.holders
        try:
            self._deleted = True
            self._set_lost()
            yield
        finally:
            lock.session.end_if_due()
            if lock.held:
                self._clear_lost()
                self._deleted = False
                if self not in holders:  # It has ended meanwhile.
                    self._set_lost()
            elif self in holders:
                holders.discard(self)
                self._give_up()  # If the call was interrupted, the delete may yet be refused.
            else:
                self._deleted = False

    def _loss(self) -> LockLost:
        if self._outer is not None and self._unreleased:
            return self._outer._loss()
        if self._pid != os.getpid():
            return LockLost(f"{self.name}: the lock is the parent's, not this forked process's; "
                            "take one here")
        if self._deleted:
            return LockLost(f"{self.name}: this program has deleted the lock's file; take the "
                            "lock again")
        if self._outer is not None or not self._levels:
            return LockLost(f"{self.name}: the lock was released; take it again")
        return self._lost_lease()

    def _lost_lease(self) -> LockLost:
        lock = self._lock
        return acquire.lost(self.name, self._was_ended if lock is None else lock.session.was_ended)

    def _leave(self) -> Optional[acquire.Lock]:
        """Ends this level.  Returns the lock if it is to be released now.  Raises LockLost."""
        lost, problem, first = self.lost.is_set(), self._loss(), self._outer or self
        try:  # Without a call, no signal handler runs between the two.
            del self._unreleased[-1]
            del self._levels[-1]
        except IndexError:
            return None
        if self is not first:
            self._give_up()
        if lost or first._deleted:
            # The block can end after `lost` is set, but before _give_up_later() has run.
            if first._is_delaying is None and not first._deleted:
                first._is_delaying = first._options.lock_delay > 0
            if not self._levels and (first._deleted or not first._is_delaying):
                first._give_up()
            if first._deleted and self._pid == os.getpid():
                return None
            raise problem
        if self._levels:
            return None
        lock, first._lock = first._lock, None
        if lock is not None:
            lock.session.holders.discard(first)
        first._set_lost()  # For code that still works under it.
        return lock

    def _finish_release(self, lock: acquire.Lock) -> None:
        """The last level has ended.  A lost lock still waits for its lock-delay."""
        if self._lock is None or not self.lost.is_set() or self._is_delaying is False:
            self._lock = None
            lock.session.holders.discard(self)
            self._set_lost()
            acquire.give_up(lock)

    def _give_up_later(self) -> None:
        """After a loss, the program needs the margin to stop, and its requests the lock-delay to
        arrive.  A release would skip that delay."""
        def wait(left: float) -> None:
            if left > 0 and self._lock is not None:
                self._link.call_later(self._margin, lambda: wait(left - self._margin))
            else:
                self._is_delaying = False
                self._give_up_idle()
        self._is_delaying = self._options.lock_delay > 0
        wait(self._margin + self._options.lock_delay)

    def _give_up_idle(self) -> None:
        raise NotImplementedError

    def _is_stopping(self) -> bool:
        """Whether another thread or task than the caller is still in the lock's block."""
        raise NotImplementedError

    def _give_up(self) -> None:
        """Gives the lock back, if the session has survived the loss.  Doesn't wait."""
        lock, self._lock = self._lock, None
        if lock is not None:
            self._was_ended = lock.session.was_ended
            if self._outer is None:
                acquire.give_up(lock)
            else:
                lock.session.holders.discard(self)


class Grants(Holding, Generic[G]):
    """Common to both kinds of HeldAll."""

    def __init__(self, names: Sequence[str], locks: Sequence[G]) -> None:
        self.names = tuple(names)  # As they were given.
        self._by_path = {held._path: held for held in locks}
        self._released = False
        self._link = next((held for held in locks if held._outer is None), locks[0])._link
        self.tokens = {name: self[name].token for name in names}

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.tokens}, valid for {self.valid_for:.1f} s>"

    def __getitem__(self, name: Union[str, int]) -> G:
        """A lock, by any spelling of its name or by its position.  Raises KeyError."""
        given = self.names[name] if isinstance(name, int) else name
        held = self._by_path.get(path_in_cell(full_name(given)))
        if held is None:
            raise KeyError(name)
        return held

    def __iter__(self) -> Iterator[G]:
        """The lock of each name, in the order in which the names were given."""
        return (self[name] for name in self.names)

    def __len__(self) -> int:
        return len(self.names)

    def __contains__(self, name: object) -> bool:
        return isinstance(name, str) and path_in_cell(full_name(name)) in self._by_path

    @property
    def valid_for(self) -> float:
        """For how many seconds all locks are certain to be held.  0.0: don't rely on them."""
        return min(held.valid_for for held in self._members)

    def check(self, seconds: float = 0.0) -> None:
        """Returns if all locks are certain to be held for this long.

        Raises: LockLost."""
        for held in self._members:
            held.check(seconds)

    @property
    def _members(self) -> Sequence[G]:
        return tuple(self._by_path.values())

    def _follow(self) -> None:
        """From now on, the loss of any lock sets `lost`."""
        for held in self._members:
            root = held._outer or held
            root._sets = tuple(map(weakref.ref, (*root._live_sets(), self)))

    def _leave_all(self) -> Tuple[List[acquire.Lock], Optional[LockLost]]:
        self._released = True
        self.lost.set()
        return super()._leave_all()


Guard = Union[Holding, str, None]


def sequencers_of(guard: Union[Holding, str]) -> List[bytes]:
    """The locks that a write depends on.  Raises LockLost if one of this program's is lost."""
    if isinstance(guard, str):
        return [encode(guard)]
    if not isinstance(guard, Holding):
        raise TypeError("if_lock must be a lock that this program holds, or the sequencer of one, "
                        f"not {type(guard).__name__}")
    for held in guard._members:
        held.check()
    return [encode(held.sequencer) for held in guard._members]


def _own_lock(session: core.Session, path: bytes, guard: Guard) -> Optional[Grant]:
    """The lock that a delete of this path may end: its guard, this thread's or task's, or one that
    its waiting parent held when it was started."""
    if isinstance(guard, Holding):
        guard = next((each._outer or each for each in guard._members if each._path == path), None)
    held: Optional[Grant] = guard if isinstance(guard, Grant) else None
    if isinstance(guard, str):
        name, _, token = guard.rpartition(":")
        is_token = token.isdecimal() and len(token) <= 20  # int() raises for a very long one.
        if is_token and path_in_cell(encode(name.rpartition(":")[0])) == path:
            held = session.by_token.get((path, int(token)))
    if held is not None and held._path == path and (held is guard or not held._options.shared):
        return held
    for user, moment in ((current_user(), math.inf), *((each(), at) for each, at in _family.get())):
        for locks in () if user is None else (session.by_user, session.by_requester):
            held = locks.get((path, id(user)))
            if held is not None and held._lock is not None and held._belongs_to(user, moment):
                # A task that runs beside its parent, such as a server's handler, would end the lock
                # behind the parent's back.
                is_own = user is current_user() or tasks.acts_for(user, current_user())
                return cast(Grant, held) if is_own else None
    return None


def deleting(session: core.Session, name: str, guard: Guard, native: Any) -> ContextManager[None]:
    """The context for a delete.  Tells the library in `native` which lock may end with it."""
    held = _own_lock(session, path_in_cell(full_name(name)), guard)
    lock = None if held is None else held._lock
    if held is None or lock is None or lock.session is not session:
        native.owner = session.owned.identity  # No lock has this owner.
        return contextlib.nullcontext()
    native.owner = lock.owned.identity
    return held._deleting(lock)

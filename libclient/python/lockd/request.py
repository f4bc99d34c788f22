# SPDX-License-Identifier: Apache-2.0
"""Requests for locks: what threads and asyncio have in common."""

from __future__ import annotations

import dataclasses
import dis
import functools
import logging
import os
import sys
import warnings
from dataclasses import dataclass
from typing import (Any, Callable, Dict, Generic, Iterable, List, Optional, Sequence, Tuple,
                    TypeVar, Union)

from lockd import calls, frames, green, waiting
from lockd.acquire import Lock, LockOptions, acquire_all
from lockd.core import Deadline, NeedSession, Pause, Steps, log
from lockd.errors import Denied, Invalid, SelfDeadlock
from lockd.grant import Grant, Holding, current_user, new_moment, own_locks

B = TypeVar("B", bound=Holding)

LOCKS_MAX = 1000  # In one lock_all().
# The time for a lock to end without its thread or task.  Each pause lets the event loop run.
GRACE_PAUSES, GRACE_PAUSE = 200, 0.01

# For a decorator, a function may compute the names from the arguments of each call.
Name = Union[str, Callable[..., str]]
Names = Union[str, Iterable[str], Callable[..., Union[str, Iterable[str]]]]
# A lock, and its outermost level if the caller held it already.
Taken = Tuple[Lock, Any]


@dataclass(frozen=True)
class Wanted:
    """The arguments of lock(), elect() or lock_all()."""

    names: Tuple[Any, ...]  # Each a name, or a function that returns names.
    options: LockOptions  # Without a name.
    timeout: Optional[float]
    reentrant: bool
    several: bool = False  # From lock_all().

    def for_call(self, arguments: Sequence[object], named: Dict[str, object]) -> Wanted:
        """With the names for one call of a decorated function."""
        names = tuple(name(*arguments, **named) if callable(name) else name for name in self.names)
        return dataclasses.replace(self, names=flatten(names) if self.several else names)

    def locks(self) -> List[LockOptions]:
        """The options of each lock, once.  Refuses wrong ones before any lock is taken."""
        if any(map(callable, self.names)):
            raise TypeError("only a decorator computes the name of a lock with a function; pass "
                            "a str")
        self.options.to_native()
        found: Dict[bytes, LockOptions] = {}
        for name in self.names:
            options = dataclasses.replace(self.options, name=name)
            found.setdefault(options.path, options)
        if not 1 <= len(found) <= LOCKS_MAX:
            raise Invalid(f"lock_all() with {len(found)} names; it takes 1 to {LOCKS_MAX}")
        return list(found.values())

    def __str__(self) -> str:
        return ", ".join(str(getattr(name, "__name__", name)) for name in self.names)


def flatten(given: Iterable[object]) -> Tuple[object, ...]:
    """The arguments of lock_all(), with the names in each list."""
    names: List[object] = []
    for each in given:
        if isinstance(each, str) or callable(each):
            names.append(each)
        elif isinstance(each, Iterable) and not isinstance(each, bytes):
            names += each
        else:
            raise TypeError(f"lock_all() takes names or lists of names, not {type(each).__name__}; "
                            "pass a timeout as timeout=")
    return tuple(names)


def take(link: Any, wanted: Wanted) -> Steps[List[Taken]]:
    """Waits for the locks, except for those that a reentrant request finds in an outer block."""
    deadline, locks, own = Deadline(wanted.timeout), wanted.locks(), own_locks()
    outers, missing = [], []
    for options in locks:
        around = own.get(options.path, [])
        outer = next((held for held in around
                      if wanted.reentrant and _can_reenter(held, options, link)), None)
        if outer is not None:
            outers.append(outer)
            continue
        if deadline.at is None:
            yield from _refuse_deadlock(link, options, around, wanted.reentrant)
        missing.append(options)
    taken: List[Taken] = []
    for outer in outers:
        lock = outer._lock
        if lock is None or outer.valid_for == 0:  # A new lock would hide the loss from this level.
            raise outer._loss()
        taken.append((lock, outer))
    granted = yield from acquire_all(link.client, missing, deadline)
    return taken + [(lock, None) for lock in granted]


def _same_endpoints(held: Grant, link: Any) -> bool:
    return bool(held._link.options.endpoints == link.options.endpoints)


def _covers(held: LockOptions, wanted: LockOptions) -> bool:
    """Whether a lock guarantees all that a request asks for."""
    return (held.places == wanted.places and (held.exclusive or not wanted.exclusive)
            and (held.value is not None or wanted.value is None))


def _can_reenter(held: Grant, options: LockOptions, link: Any) -> bool:
    return (held._user() is current_user() and type(held._link) is type(link)
            and _same_endpoints(held, link) and _covers(held._options, options))


def _refuse_deadlock(link: Any, options: LockOptions, around: Sequence[Grant], reentrant: bool
                     ) -> Steps[None]:
    """Raises SelfDeadlock if the caller's own blocks leave no room for the request."""
    blocking = []
    for held in around:
        lock, own = held._lock, held._options
        if (lock is not None and lock.session.alive and own.places == options.places
                and not (own.shared and options.shared) and (yield from _is_in_cell(held, link))):
            blocking.append(held)
    if not (yield from _stay_held(blocking, options)):
        return
    own = blocking[0]._options
    if own.shared:
        advice = ("a shared lock can't become exclusive, even with reentrant=True, so take the "
                  "exclusive lock first")
    elif not _covers(own, options):
        advice = "call elect() first, and pass reentrant=True to the inner call"
    elif reentrant:
        advice = "reentrant=True needs the same cell object, and the same thread or task"
    else:
        advice = "pass reentrant=True to use the lock that is held"
    raise SelfDeadlock(f"{options.name}: this thread or task already holds the lock in an outer "
                       f"block, so it would wait for itself forever; {advice}")


def _stay_held(blocking: Sequence[Grant], options: LockOptions) -> Steps[bool]:
    """Whether nothing but the caller can make room for its request.

    Outside a `with` statement, any thread or task may have been given the lock.  Within one,
    another may still call release().  And after a `break` out of `async for`, asyncio closes the
    generator in a task that doesn't exist yet.  Nothing shows the last two, so they get time."""
    places = options.places or 1
    for _ in range(GRACE_PAUSES):
        blocking = [held for held in blocking if held._levels]
        if len(blocking) < places:
            return False
        in_statements = places <= sum(held._callers is None or frames.is_within(held._callers)
                                      for held in blocking)
        is_alone = _is_alone()
        if in_statements and is_alone and not _is_task():  # A loop may also have timers.
            break
        if not in_statements and not is_alone:
            _warn_once(options.name)
            return False
        yield Pause(GRACE_PAUSE)
    return True


def _is_alone() -> bool:
    """Whether the caller is the program's only thread, task and greenlet."""
    if waiting.has_other_threads() or green.current_greenlet() is not None:
        return False
    return not _is_task() or len(sys.modules["asyncio"].all_tasks()) == 1


def _is_task() -> bool:
    return current_user() is not waiting.current_user()


@functools.lru_cache(maxsize=100)
def _warn_once(name: str) -> None:
    log(logging.WARNING, "%s: this thread or task waits for a lock that it has taken itself; the "
        "wait only ends if another one releases that lock", name)


def _is_in_cell(held: Grant, link: Any) -> Steps[bool]:
    """Whether a lock, perhaps of a different cell object, is in the cell of this link."""
    if _same_endpoints(held, link):
        return True
    yield NeedSession(Deadline(None))  # It logs why the cell is out of reach.
    try:
        return (yield from calls.valid(link.client, held.sequencer, None))
    except (Invalid, Denied):  # The sequencer names a different cell.
        return False


def _unreleased_user(held: Holding) -> object:
    """The thread or task that has taken a lock, if it still exists and hasn't released it."""
    first = held._members[0]
    return first._user() if first._unreleased and first._outer is None else None


class RequestBase(Generic[B]):
    """Common to both kinds of Request.  An object has one lock at a time, unless it is reentrant:
    then it has the levels of any number of threads or tasks."""

    _is_unused = False

    def __init__(self, wanted: Wanted) -> None:
        self._wanted = wanted
        self._moment = new_moment()
        self._held: Optional[B] = None
        self._lost: List[B] = []  # Earlier locks, which other threads or tasks have yet to release.
        self._users: Dict[int, object] = {}  # By process: what waits, or is in a block.
        # If reentrant: each level, with its thread or task, and whether it is a block.
        self._levels: Dict[B, Tuple[object, bool]] = {}
        self._is_unused = True

    def __del__(self) -> None:
        # Only if a statement drops it.  A program may keep a request for a case that never comes.
        if self._is_unused and not sys.is_finalizing():
            frame = sys._getframe().f_back
            if frame is not None and dis.opname[frame.f_code.co_code[frame.f_lasti]] == "POP_TOP":
                warnings.warn(f"the request for {self._wanted} locks nothing without a with "
                              "statement or acquire()", RuntimeWarning, stacklevel=2)

    def __repr__(self) -> str:
        return f"<lock {self._wanted}; acquire() or a with statement takes it>"

    def _take(self) -> None:
        """Reserves the object, until _free().  Raises Invalid if it is in use."""
        self._is_unused = False
        if self._wanted.reentrant:
            return
        user = object()
        if self._users.setdefault(os.getpid(), user) is user:
            if self._held is None or self._held.lost.is_set():
                return
            self._free()
        first = None if self._held is None else self._held._members[0]
        inside = first is not None and first in own_locks().get(first._path, ())
        raise (SelfDeadlock if inside else Invalid)(
            f"{self._wanted}: this object has the lock, or waits for it; call lock() for each, or "
            "pass reentrant=True")

    def _free(self) -> None:
        self._users.pop(os.getpid(), None)

    def _keep(self, held: B, is_block: bool) -> B:
        """Remembers the lock, for release() or the end of the block."""
        held._acquired_for(self._moment)
        if not self._wanted.reentrant:
            self._lost = [each for each in (*self._lost, self._held) if each is not None
                          and _unreleased_user(each) not in (None, current_user())]
            self._held = held
            return held
        if not is_block:
            held._enter()
        self._forget_released()
        self._levels[held] = current_user(), is_block
        return held

    def _forget_released(self) -> None:
        for held, (_, is_block) in self._levels.copy().items():
            if not is_block and not any(each._unreleased for each in held._members):
                self._levels.pop(held, None)

    def _to_release(self) -> B:
        """The lock for release()."""
        self._forget_released()
        own = [held for held, (user, _) in self._levels.copy().items() if user is current_user()]
        own += [held for held in self._lost if _unreleased_user(held) is current_user()]
        held = own[-1] if own else self._held
        if held is None:
            by = " by this thread or task" if self._wanted.reentrant else ""
            raise Invalid(f"{self._wanted}: the lock wasn't acquired{by}; call acquire() first")
        return held

    def _ending_block(self) -> B:
        """The lock of the block that ends, which may have begun on a different thread."""
        blocks = {held: user for held, (user, is_block) in self._levels.copy().items() if is_block}
        if not blocks:
            return self._to_release()
        return ([each for each in blocks if blocks[each] is current_user()] or list(blocks))[-1]

    def _to_exit(self) -> B:
        """Like _ending_block(), and forgets that block."""
        held = self._ending_block()
        self._levels.pop(held, None)
        return held

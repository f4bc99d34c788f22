# SPDX-License-Identifier: Apache-2.0
"""The calls of a cell that take locks, for threads."""

from __future__ import annotations

from types import TracebackType
from typing import TYPE_CHECKING, Any, Callable, List, Optional, Type, TypeVar, cast, overload

from lockd.acquire import LockOptions, give_up
from lockd.decorator import Decorated, F, Unrelated
from lockd.held import Block, Held, HeldAll, Term
from lockd.request import Name, Names, RequestBase, Wanted, flatten, take
from lockd.threads import Link
from lockd.unwinding import finished_anyway
from lockd.values import Content, content_of

if TYPE_CHECKING:
    from typing_extensions import Concatenate, ParamSpec

    P = ParamSpec("P")

B = TypeVar("B", bound=Block)
S = TypeVar("S")
R = TypeVar("R")


class Request(RequestBase[B]):
    """What lock(), elect() and lock_all() return: a context manager and a decorator.  Without a
    block, acquire() takes the lock, and release() of this object or of the result gives it back."""

    def __init__(self, cell: Callable[[], Link], wanted: Wanted,
                 on_lost: Optional[Callable[[Any], object]]) -> None:
        super().__init__(wanted)
        if on_lost is not None and not callable(on_lost):
            raise TypeError(f"on_lost must be a function, not {type(on_lost).__name__}")
        self._cell = cell
        self._on_lost = on_lost

    def acquire(self) -> B:
        """Waits for the lock.

        Raises: NotAcquired, LockLost, Conflict, NotFound, Denied, Unavailable, OutcomeUnknown and
        Invalid, as lock() explains."""
        self._take()
        held = None
        try:
            held = self._ask()
            return self._keep(held, is_block=False)
        except BaseException:  # A signal handler may have raised.
            if held is not None:
                held._abandon()
            raise
        finally:
            self._free()

    def release(self) -> None:
        """Gives the lock back.

        Raises: LockLost if it was lost meanwhile, Unavailable if a cell of a group refuses the
        release until the timeout, and Invalid if it wasn't acquired."""
        self._to_release().release()

    def __enter__(self) -> B:
        """Raises: NotAcquired, LockLost, Conflict, NotFound, Denied, Unavailable, OutcomeUnknown
        and Invalid, as lock() explains."""
        self._take()
        held = None
        try:
            held = self._ask()
            return self._keep(held.__enter__(), is_block=True)
        except BaseException:
            if held is not None:
                held._abandon()
            self._free()
            raise

    @finished_anyway
    def __exit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException],
                 trace: Optional[TracebackType]) -> None:
        """Raises: LockLost."""
        try:
            self._to_exit().__exit__(kind, error, trace)
        finally:
            self._free()

    @overload
    def __call__(self, function: Callable[Concatenate[Unrelated, P], R]) -> Callable[..., R]: ...

    @overload
    def __call__(self, function: Callable[Concatenate[B, P], R]  # type: ignore[misc]
                 ) -> Callable[P, R]: ...

    @overload
    def __call__(self, function: Callable[Concatenate[S, Unrelated, P], R]) -> Callable[..., R]: ...

    @overload
    def __call__(self, function: Callable[Concatenate[S, B, P], R]  # type: ignore[misc]
                 ) -> Callable[Concatenate[S, P], R]: ...

    @overload
    def __call__(self, function: F) -> F: ...

    def __call__(self, function: Callable[..., Any]) -> Callable[..., Any]:
        """Decorates a function, so that each call takes the lock as a block does.  The function
        gets the lock if it has a parameter `held`, which its callers leave out.  Type checkers
        understand that if `held` comes first or follows `self`.

        The function must finish its work under the lock.  A generator function raises TypeError,
        and so does a call that returns a generator, a coroutine, a `map` or `filter`, or an
        unfinished future or task, also in a list, which is then cancelled.  For work that is meant
        to outlast the lock, use a `with` block.

        Raises: Invalid."""
        decorated = Decorated(function, self._wanted, awaited=False)
        self._is_unused = False

        def locked(*arguments: object, **named: object) -> Any:
            wanted = self._wanted.for_call(arguments, named)
            with Request[B](self._cell, wanted, self._on_lost) as held:
                return decorated.finished(decorated.call(held, arguments, named))
        return decorated.wrap(locked)

    def _finisher(self) -> Callable[[], None]:
        held = self._ending_block()
        finish_release = held._finisher()

        def finish() -> None:
            finish_release()
            self._levels.pop(held, None)
            self._free()
        return finish

    def _ask(self) -> B:
        link, wanted = self._cell(), self._wanted
        kind = Held if wanted.options.value is None else Term
        taken = link.run(take(link, wanted))
        try:
            members = [kind(self._cell, lock, outer) for lock, outer in taken]
            result = HeldAll(wanted.names, members) if wanted.several else members[0]
            on_lost = self._on_lost
            if on_lost is not None and wanted.several:
                on_lost = _once(on_lost, result)
            for held, (lock, _) in zip(members, taken):
                held._on_lost = on_lost
                held._link.hold(lock.session, held)
        except BaseException:  # A signal handler has raised, and no object refers to the locks.
            for lock, outer in taken:
                if outer is None:
                    give_up(lock)
            raise
        return cast(B, result)


def _once(on_lost: Callable[[Any], object], whole: Block) -> Callable[[Held], None]:
    """Reports the first of several losses, which may come on several threads."""
    untold: List[Block] = [whole]

    def tell(_: Held) -> None:
        try:
            first = untold.pop()
        except IndexError:
            return
        on_lost(first)
    return tell


class Locks:
    """A base class of Cell."""

    def _connected(self) -> Link:
        raise NotImplementedError

    def lock(self, name: Name, timeout: Optional[float] = None, *, shared: bool = False,
             lock_delay: float = 0.0, places: Optional[int] = None,
             on_lost: Optional[Callable[[Held], object]] = None, ephemeral: bool = False,
             reentrant: bool = False) -> Request[Held]:
        """`with cell.lock("backup", timeout=30) as held:` runs the block under the lock.

        Waits up to `timeout` seconds, or forever; 0 is a try.  If the lock is lost meanwhile,
        `held.lost` is set, `on_lost(held)` runs on another thread, and leaving the block raises
        LockLost.  If this program fails while it holds the lock, the cell keeps the lock closed for
        `lock_delay` seconds.

        The lock's file and directories are created if they are missing.  With `ephemeral`, the cell
        deletes them again when the lock is no longer in use; pass it for names such as one per
        order.  With `places`, the lock is a semaphore that this many clients can hold at once, each
        with a fencing token of its own.  All must give the same number.

        With `reentrant`, a thread that is in a block of this lock enters at once, under the same
        token, and the block that ends last releases the lock.  Other threads, child tasks and
        forked processes wait as usual.  Without it, a nested wait raises SelfDeadlock, also through
        another cell object, or NotAcquired when its timeout is over.  Other threads and tasks first
        get two seconds to release the lock.  If there are any, and the block was entered by an
        ExitStack or a call of __enter__(), the request logs a warning and waits.

        `@cell.lock("backup")` runs each call of a function under the lock.  `name` may then be a
        function, which gets the arguments of the call and returns the name.

        Raises:
            NotAcquired if the lock isn't granted in time.
            LockLost at the end of the block, or when a reentrant block begins after the loss.
            SelfDeadlock for a wait without a timeout within the thread's own block of this lock.
            Conflict if others use the lock with different `places`.
            NotFound if its file or directory is deleted during the wait.
            Unsupported if the cell is too old for `ephemeral`.
            OutcomeUnknown if the cell doesn't confirm the end of the wait; the lock isn't held.
            Unavailable, also if the cell has no room for the file.  Denied, Invalid."""
        options = LockOptions("", shared, lock_delay, places=places, ephemeral=ephemeral)
        return Request(self._connected, Wanted((name,), options, timeout, reentrant), on_lost)

    def elect(self, name: Name, value: Content = b"", timeout: Optional[float] = None, *,
              lock_delay: float = 0.0, on_lost: Optional[Callable[[Held], object]] = None,
              ephemeral: bool = False, reentrant: bool = False) -> Request[Term]:
        """`with cell.elect("office", value=host) as term:` runs the block while this program leads.

        Like lock(), and publishes `value` for observe().  An inner reentrant block publishes
        nothing.

        Raises: NotAcquired, LockLost, Conflict, NotFound, Denied, Unavailable, OutcomeUnknown and
        Invalid, as lock() explains."""
        options = LockOptions("", lock_delay=lock_delay, value=content_of(value),
                              ephemeral=ephemeral)
        return Request(self._connected, Wanted((name,), options, timeout, reentrant), on_lost)

    def lock_all(self, *names: Names, timeout: Optional[float] = None, shared: bool = False,
                 lock_delay: float = 0.0, on_lost: Optional[Callable[[HeldAll], object]] = None,
                 ephemeral: bool = False, reentrant: bool = False) -> Request[HeldAll]:
        """`with cell.lock_all("accounts/a", "accounts/b") as held:` runs the block under all locks.

        Like lock(), for up to 1,000 names or lists of names.  The locks are taken in a fixed order,
        so calls that give the names in different orders don't deadlock.  `timeout` is for all of
        them; after a failure, none is held.  When one is lost, `held.lost` is set.

        Raises: NotAcquired, LockLost, Conflict, NotFound, Denied, Unavailable, OutcomeUnknown and
        Invalid, as lock() explains."""
        options = LockOptions("", shared, lock_delay, ephemeral=ephemeral)
        return Request(self._connected,
                       Wanted(flatten(names), options, timeout, reentrant, several=True), on_lost)

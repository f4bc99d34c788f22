# SPDX-License-Identifier: Apache-2.0
"""What a call needs, step by step, for threads and asyncio alike.

Each operation is a generator.  It yields what the shell is to do, and is sent the result.  So the
rules for sessions, retries and missing directories appear here once, and the two shells only wait,
each in its own way.  A generator that is closed early, because its caller was interrupted, leaves
nothing behind: the library ends what was under way.
"""

from __future__ import annotations

import contextlib
import logging
import operator
import time
import weakref
from dataclasses import dataclass
from typing import (Any, Callable, ContextManager, Generator, Iterator, List, Optional, Set, Tuple,
                    TypeVar, Union)

from lockd._native import ffi, lib
from lockd.errors import Invalid, answer_error, error_of, text_of
from lockd.names import LOCAL, full_name
from lockd.options import WHY_MAX, Options, milliseconds
from lockd.written import Written

T = TypeVar("T")

_log = logging.getLogger("lockd")

NUMBER_MAX = 2**53 - 1  # Of the protocol.
TRY = 1.0  # How long a call without time of its own may look for a master.
# Locks count as lost for this last part of a lease, but for at most this many seconds.
MARGIN_SHARE, MARGIN_MAX = 0.25, 3.0
_POLL = 0.01  # Seconds between two checks for a renewed lease.


def log(level: int, text: str, *arguments: object) -> None:
    with contextlib.suppress(Exception):  # A handler of the program may raise.
        _log.log(level, text, *arguments)


class Deadline:
    """When a timeout is over.  None is never."""

    def __init__(self, timeout: Optional[float]) -> None:
        endless = milliseconds(timeout) == lib.LOCKD_FOR_EVER  # Refuses a wrong one.
        self.at = None if timeout is None or endless else time.monotonic() + timeout

    @property
    def left(self) -> Optional[float]:
        return None if self.at is None else max(0.0, self.at - time.monotonic())

    @property
    def left_ms(self) -> int:
        return milliseconds(self.left)

    def or_try(self) -> Deadline:
        """Returns a deadline that leaves at least a moment to reach a master."""
        left = self.left
        return self if left is None or left >= TRY else Deadline(TRY)


class Owned:
    """An object of the library.  It is freed after all objects that belong to it."""

    __slots__ = ("pointer", "_owned", "__weakref__")

    def __init__(self, parent: Optional[Owned]) -> None:
        self.pointer: Any = ffi.NULL
        self._owned: Any = ffi.NULL  # If a signal ends this early.
        self._owned = lib.owned_new(ffi.NULL if parent is None else parent._owned)
        if self._owned == ffi.NULL:
            raise MemoryError

    @property
    def identity(self) -> Any:
        """An address that no other object has."""
        return self._owned

    def own(self, kind: int, pointer: Any, note: Any = ffi.NULL) -> None:
        self.pointer = pointer
        lib.owned_set(self._owned, kind, pointer, note)

    def free(self, drop: Callable[[Any], None] = lib.owned_drop, null: Any = ffi.NULL) -> None:
        """Frees it now, if no other thread uses it.  It also happens by itself, but not while a
        traceback refers to this object."""
        owned, self._owned, self.pointer = self._owned, null, null
        drop(owned)

    def __del__(self) -> None:
        self.free()


# Call it with a note; the answer that the note brings is the result of this step.
Begin = Callable[[Any], Any]


@dataclass
class Read:
    """A Begin of a call that changes nothing, so that close() can end the wait for it."""

    begin: Begin

    def __call__(self, note: Any) -> Any:
        return self.begin(note)


@dataclass
class NeedSession:
    """Return a Session, and open it first if there is none."""

    deadline: Deadline


@dataclass
class Pause:
    """Continue after some seconds."""

    seconds: float


@dataclass
class Within:
    """Begin a call, and wait at most this long.  Then the call continues, and the result of this
    step is LOCKD_E_UNKNOWN."""

    begin: Begin
    seconds: float


Step = Union[Begin, List[Begin], Within, NeedSession, Pause, Written]  # A list: all at once.
Steps = Generator[Step, Any, T]

ANSWERED = ffi.addressof(lib, "note_answer")


# ------------------------------------------------------------------ sessions


class Holder:
    """A lock that must end when its session is about to.  None of these methods may wait."""

    def _end(self) -> None:
        """The session is about to end, or was closed, or belongs to the parent of this process."""
        raise NotImplementedError

    def _report_loss(self) -> None:
        """Follows _end(), unless the program itself has closed the session."""
        raise NotImplementedError


class Session:
    """A session, and the locks that depend on it."""

    def __init__(self, owned: Owned, lease: float) -> None:
        self.owned = owned
        # The holder needs time to stop before the cell can grant the lock to another client.
        self.margin = min(MARGIN_MAX, lease * MARGIN_SHARE)
        self.holders: Set[Holder] = set()
        # For deletes: by the path in the cell, and the token or the id() of the thread or task.
        self.by_token: weakref.WeakValueDictionary[Tuple[bytes, int], Any]
        self.by_user: weakref.WeakValueDictionary[Tuple[bytes, int], Any]
        self.by_token, self.by_user = weakref.WeakValueDictionary(), weakref.WeakValueDictionary()
        self.by_requester = self.by_user.copy()

    @property
    def alive(self) -> bool:
        state = lib.lockd_session_state(self.owned.pointer)
        return bool(state not in (lib.LOCKD_EXPIRED, lib.LOCKD_CLOSED))

    @property
    def was_ended(self) -> bool:
        """By an operator."""
        return bool(lib.lockd_session_was_ended(self.owned.pointer))

    @property
    def valid_for(self) -> float:
        return float(lib.lockd_session_valid_for_ms(self.owned.pointer)) / 1000

    @property
    def left(self) -> float:
        """How long the locks count as held, if no KeepAlive is answered."""
        return self.valid_for - self.margin

    def end_if_due(self) -> Optional[float]:
        """Ends the locks if the session is about to end.  Returns when to ask again; None: when its
        state has changed.  Several threads may call it at once."""
        ended = self.end_holders(lambda: self.left <= 0)
        for holder in ended:  # After all have ended, as a report may take time.
            holder._report_loss()
        left = self.left
        return left if left > 0 else None

    def end_holders(self, due: Callable[[], bool] = lambda: True) -> List[Holder]:
        ended = []
        while self.holders and due():
            try:
                ended.append(self.holders.pop())
            except KeyError:  # Another thread was faster.
                break
            ended[-1]._end()
        return ended

    def stop_blocks(self) -> Iterator[float]:
        """Ends the locks before a close.  Yields the pauses that give their blocks as much time to
        stop as after any other loss."""
        self.end_holders()
        stop, grants = time.monotonic() + self.margin, self._grants()
        while grants := [each for each in grants if each._is_stopping() and time.monotonic()
                         < max(stop, each._promised_until) + each._options.lock_delay]:
            yield 0.005

    def owes_a_delay(self) -> bool:
        """Whether a close would skip the lock-delay of work that hasn't ended in order."""
        return any(each._is_delaying or (each._options.lock_delay > 0 and each._is_stopping())
                   for each in self._grants())

    def _grants(self) -> List[Any]:
        """Also those that are lost."""
        return [grant for each in self.by_token.valuerefs() if (grant := each()) is not None]


def open_session(client: Owned, given: Options, state_note: Any, deadline: Deadline
                 ) -> Steps[Session]:
    """`state_note` reports each change of its state."""
    options = ffi.new("struct lockd_session_options *")
    options.size = ffi.sizeof("struct lockd_session_options")
    options.lease_ms = milliseconds(given.lease)
    options.grace_ms = milliseconds(given.grace)
    options.changed = ffi.addressof(lib, "note_state")
    options.context = state_note
    options.cache = bool(given.cache)
    options.is_awaited = ffi.addressof(lib, "note_is_awaited")
    owned, session = Owned(client), ffi.new("struct lockd_session **")

    def start(note: Any) -> Any:
        rc = lib.lockd_session_open_async(client.pointer, options, deadline.left_ms, ANSWERED,
                                          note, session)
        owned.own(lib.OWNED_SESSION, session[0], state_note)
        return rc

    answer = yield start
    if answer.rc != lib.LOCKD_OK:
        # If the cell has opened a session after all, that one holds nothing and expires.
        error = (unavailable(client, "session") if answer.rc == lib.LOCKD_E_UNKNOWN
                 else answer_error(answer, "session", advice={
                     lib.LOCKD_E_DENIED: "`lockctl whoami` shows whether the cell accepts this "
                                         "client's certificate or credential"}))
        if answer.rc in (lib.LOCKD_E_UNAVAILABLE, lib.LOCKD_E_UNKNOWN):
            log(logging.WARNING, "%s", error)  # The program may wait forever.
        raise error
    return Session(owned, given.lease)


def unavailable(client: Owned, subject: str) -> Exception:
    """For a wait that has ended without an answer."""
    why = ffi.new("char[]", WHY_MAX)
    lib.lockd_client_trouble(client.pointer, why, WHY_MAX)
    return error_of(lib.LOCKD_E_UNAVAILABLE, subject, text_of(why))


def is_safe(session: Session, deadline: Deadline) -> Steps[bool]:
    """When the cell is back, it may grant a lock before it answers the next KeepAlive.  Until then
    the session looks as if it were about to end, and would lose the lock at once.  So this waits.
    False: the session has ended."""
    while session.left <= 0:
        if not session.alive:
            return False
        if deadline.left == 0:
            raise error_of(lib.LOCKD_E_UNAVAILABLE, "session")
        yield Pause(_POLL)
    return True


# --------------------------------------------------------------------- calls

# Starts a call: (client, session, timeout_ms, note) -> result.
Starter = Callable[[Any, Any, int, Any], Any]


def read(client: Owned, subject: str, starter: Starter, timeout: Optional[float]) -> Steps[Any]:
    """A call that changes nothing.  Returns its answer."""
    deadline = Deadline(timeout)
    answer = yield Read(lambda note: starter(client.pointer, ffi.NULL, deadline.left_ms, note))
    if answer.rc != lib.LOCKD_OK:
        raise answer_error(answer, subject)
    return answer


def command(client: Owned, starter: Starter, deadline: Deadline,
            around: Callable[[Session], ContextManager[object]] = contextlib.nullcontext
            ) -> Steps[Any]:
    """A call that the cell executes at most once, for a session.  Returns its answer, even after a
    failure.  Each attempt runs in the context `around`."""
    while True:
        session: Session = yield NeedSession(deadline)
        pointer = session.owned.pointer
        with around(session):
            answer = yield lambda note: starter(client.pointer, pointer, deadline.left_ms, note)
        if answer.rc != lib.LOCKD_E_EXPIRED or deadline.left == 0:
            return answer  # After an idle session has ended, the next one repeats the call.


def make_parents(client: Owned, path: bytes, deadline: Deadline) -> Steps[None]:
    """Creates the directories above a node, as far as they are missing."""
    parts = path.split(b"/")
    for end in range(4, len(parts)):  # "", "ls" and the cell come first.
        directory = b"/".join(parts[:end])
        answer = yield from command(client, lambda native, session, ms, note:
                                    lib.lockd_create_async(native, session, directory,
                                                           lib.LOCKD_DIRECTORY, ms, ANSWERED, note),
                                    deadline)
        # It may exist where this client has no right.  If not, the caller's write fails.
        if answer.rc not in (lib.LOCKD_OK, lib.LOCKD_E_EXISTS, lib.LOCKD_E_DENIED):
            raise answer_error(answer, directory.decode())


# ------------------------------------------------------------------ watching


@dataclass(frozen=True)
class WatchOptions:
    """What to watch."""

    name: str
    recursive: bool = False
    kinds: int = 0  # Bits of LOCKD_WATCH_; 0: all.
    since: Optional[int] = None
    children: bool = False
    old_content: bool = False

    def __post_init__(self) -> None:
        if self.since is not None and not 0 <= operator.index(self.since) <= NUMBER_MAX:
            raise Invalid(f"since={self.since}; pass the `revision` of a File or Watch")


def watch(client: Owned, options: WatchOptions, ready_note: Any, timeout: float
          ) -> Steps[Owned]:
    """`ready_note` reports that lockd_watch_next() has an event."""
    path, deadline = full_name(options.name), Deadline(timeout)
    native = ffi.new("struct lockd_watch_options *")
    native.size = ffi.sizeof("struct lockd_watch_options")
    native.scope = (lib.LOCKD_SCOPE_SUBTREE if options.recursive
                    else lib.LOCKD_SCOPE_CHILDREN if options.children else lib.LOCKD_SCOPE_NODE)
    native.watched = options.kinds
    native.content, native.old_content = True, bool(options.old_content)
    native.from_given = options.since is not None
    setattr(native, "from", options.since or 0)
    native.ready = ffi.addressof(lib, "note_ready")
    native.context = ready_note
    owned, result = Owned(client), ffi.new("struct lockd_watch **")

    def start(note: Any) -> Any:
        rc = lib.lockd_watch_async(client.pointer, path, native, deadline.left_ms, ANSWERED, note,
                                   result)
        owned.own(lib.OWNED_WATCH, result[0], ready_note)
        return rc

    answer = yield start
    if answer.rc != lib.LOCKD_OK:
        raise answer_error(answer, options.name or LOCAL)
    return owned


def observe(client: Owned, name: str, leader_note: Any) -> Owned:
    """Never waits.  `leader_note` brings the leader, and then each new one."""
    owned, result = Owned(client), ffi.new("struct lockd_observer **")
    rc = lib.lockd_observe(client.pointer, full_name(name), ffi.addressof(lib, "note_leader"),
                           leader_note, result)
    owned.own(lib.OWNED_OBSERVER, result[0], leader_note)
    if rc != lib.LOCKD_OK:
        raise error_of(rc, name)
    return owned

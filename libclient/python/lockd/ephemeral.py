# SPDX-License-Identifier: Apache-2.0
"""An ephemeral node that a program keeps: what threads and asyncio have in common.

The program's node is one instance at one generation.  The cell replaces a registration in place, so
a generation that this object didn't write means that another process has taken the name.  Each
update therefore names its generation, and can't overwrite a successor's content.
"""

from __future__ import annotations

import logging
import os
import secrets
from dataclasses import dataclass
from typing import Any, List, Optional, Set, TypeVar

from lockd import calls, writes
from lockd._native import ffi, lib
from lockd.core import (ANSWERED, Deadline, NeedSession, Owned, Pause, Session, Steps, WatchOptions,
                        Within, log, make_parents)
from lockd.errors import (Error, Exists, Invalid, NotFound, OutcomeUnknown, RegistrationLost,
                          Unavailable, answer_error, error_of, is_unsupported)
from lockd.grant import Flag
from lockd.names import full_name, path_in_cell
from lockd.operations import Delete
from lockd.values import Change, ChangeKind, Content, Stat, content_of, stat_of
from lockd.written import Written

T = TypeVar("T")

POLL = 0.5  # How often the follower checks the session, and retries a renewal.
REPAIR = 10.0  # How long one attempt of the follower may take.
TURN = 0.005  # How often a call checks whether the one before it has finished.
RETRY = 0.05  # How soon update() tries again while the node's state is uncertain.
ATTEMPTS_MAX = 8  # To open the node, if other clients keep changing it.
UNIQUE_BYTES = 8  # Of the random suffix of a unique name.

_REPLACED = "another process has registered under this name, or has written the file"
_CLOSED = "this program has closed the registration or its cell"
_ADVICE = {
    lib.LOCKD_E_EXISTS: "choose another name; register() replaces only an ephemeral file, and only "
                        "with replace=True",
    lib.LOCKD_E_LOCKED: "a locked file can't be replaced, so lock a different name",
    lib.LOCKD_E_UNKNOWN: "the program doesn't keep the node, so call register() again",
}


@dataclass(frozen=True)
class Node:
    """Checked arguments of register()."""

    name: str
    content: bytes
    replace: bool
    directory: bool
    renew: bool

    @property
    def watched(self) -> WatchOptions:
        return WatchOptions(self.name, kinds=calls.kinds_of(("content", "delete")))


def make_node(name: str, content: Content, replace: bool, unique: bool, directory: bool,
              renew: bool) -> Node:
    full_name(name)  # Refuses a wrong one.
    name += secrets.token_hex(UNIQUE_BYTES) if unique else ""
    data = content_of(content)
    if not path_in_cell(full_name(name)):
        raise Invalid("the root can't be registered; pass a name such as services/web/host1")
    if directory and data:
        raise Invalid(f"{name}: an ephemeral directory has no content; register a file in it")
    return Node(name, data, replace and not unique, directory, renew)


@dataclass(frozen=True)
class _Handle:
    owned: Owned
    session: Session

    @property
    def is_open(self) -> bool:
        return bool(lib.lockd_handle_instance(self.owned.pointer) != 0)


class RegistrationBase:
    """Common to both kinds of Registration."""

    _lost: Flag

    def __init__(self, node: Node) -> None:
        self.name = node.name
        self._node = node
        self._path = full_name(node.name)
        self._pid = os.getpid()
        self._handle: Optional[_Handle] = None
        self._content = node.content
        self._instance = self._generation = 0
        self._unconfirmed: Set[bytes] = set()  # Contents whose write may have been executed.
        self._doubtful = False  # The node may have changed since it was last read.
        self._reasons: List[str] = []  # Why the registration has ended; the first one counts.
        self._turn = [True]  # The call that takes this out may change the state above.

    def __repr__(self) -> str:
        state = "registered" if self.registered else "not registered"
        return f"<Registration of {self.name}, {state}>"

    @property
    def content(self) -> bytes:
        """What the program has last written."""
        return self._content

    @property
    def instance(self) -> int:
        """The node's instance.  It changes when the program registers again."""
        return self._instance

    @property
    def registered(self) -> bool:
        """Whether the session is certain to be alive, and no loss of the node is known."""
        handle = self._handle
        return (handle is not None and not self._ended and handle.is_open
                and handle.session.valid_for > 0)

    @property
    def _ended(self) -> bool:
        if self._pid != os.getpid():
            self._end("it belongs to the parent of this forked process")
        return bool(self._reasons)

    def _end(self, reason: str = _CLOSED) -> None:
        if not self._reasons:
            self._reasons.append(reason)
            self._lost.set()

    def _loss(self) -> RegistrationLost:
        return RegistrationLost(f"{self.name}: the registration has ended, because "
                                f"{self._reasons[0]}; call register() to take the name again")

    def _log_loss(self, cell_is_closed: bool) -> bool:
        """Returns whether the registration was lost, rather than closed."""
        if cell_is_closed:
            self._handle = None  # It would keep the library's client.
        lost = self._pid == os.getpid() and self._reasons[0] != _CLOSED and not cell_is_closed
        if lost:
            log(logging.WARNING, "the registration of %s is lost: %s", self.name, self._reasons[0])
        return lost

    # ----------------------------------------------------------------- steps

    def _reach(self, client: Owned, deadline: Deadline) -> Steps[bool]:
        """Precedes the watch, which has the cell's timeout instead of the call's."""
        return calls.exists(client, self.name, deadline.left)

    def _begin(self, client: Owned, deadline: Deadline) -> Steps[None]:
        yield from self._open(client, self._node.replace, deadline)
        yield Written([self._path], deadline)

    def _update(self, client: Owned, content: Content, timeout: Optional[float]) -> Steps[Stat]:
        data, deadline = content_of(content), Deadline(timeout)
        if self._node.directory:
            raise Invalid(f"{self.name}: an ephemeral directory has no content")
        while True:
            stat = yield from self._in_turn(self._put(client, data, deadline), deadline)
            if stat is not None:
                yield Written([self._path], deadline)
                return stat
            if deadline.left == 0:
                raise Unavailable(f"{self.name}: not updated, because the session has expired and "
                                  "the node isn't registered again yet; try again later")
            yield Pause(RETRY)

    def _close(self, timeout: float) -> Steps[None]:
        """Without an answer in time, the library continues in the background."""
        handle, self._handle = self._handle, None
        if handle is not None and handle.is_open:
            owned, deadline = handle.owned, Deadline(timeout)
            answer = yield Within(lambda note: lib.lockd_close_async(
                owned.pointer, lib.LOCKD_FOR_EVER, ANSWERED, note), timeout)
            if answer.rc == lib.LOCKD_OK:
                yield Written([self._path], deadline)

    def _follow(self, client: Owned, change: Optional[Change]) -> Steps[None]:
        """Call it for each change of the node, and with None every POLL seconds."""
        try:
            yield from self._in_turn(self._notice(client, change), Deadline(None))
        except (Unavailable, OutcomeUnknown) as error:  # Retried at the next call.
            log(logging.INFO, "the registration of %s is uncertain: %s", self.name, error)
        except RegistrationLost:
            pass
        except Error as error:
            self._end(f"the cell has refused to renew it ({error})")

    def _in_turn(self, steps: Steps[T], deadline: Deadline) -> Steps[T]:
        """Runs the steps while no others do.  Unlike a mutex, this suits threads and tasks."""
        while True:
            if self._ended:
                raise self._loss()
            try:
                self._turn.pop()
                break
            except IndexError:
                if deadline.left == 0:
                    raise error_of(lib.LOCKD_E_UNAVAILABLE, self.name) from None
            yield Pause(TURN)
        try:
            return (yield from steps)
        finally:
            self._turn.append(True)

    # ------------------------------------------------- steps within a turn

    def _notice(self, client: Owned, change: Optional[Change]) -> Steps[None]:
        if change is not None:
            self._doubtful |= (change.kind not in (ChangeKind.CREATED, ChangeKind.WRITTEN) or
                               (change.instance, change.generation) >
                               (self._instance, self._generation))
        yield from self._repair(client, Deadline(REPAIR))

    def _put(self, client: Owned, data: bytes, deadline: Deadline) -> Steps[Optional[Stat]]:
        """None: nothing was written, because the node's state is uncertain."""
        yield from self._repair(client, deadline)
        handle = self._handle
        if self._ended:
            raise self._loss()
        if handle is None or not handle.is_open:
            return None
        owned, was_unconfirmed = handle.owned, data in self._unconfirmed
        self._unconfirmed.add(data)  # The caller may be interrupted.
        answer = yield lambda note: lib.lockd_handle_put_async(
            owned.pointer, data, len(data), self._generation, deadline.left_ms, ANSWERED, note)
        if answer.rc == lib.LOCKD_OK:
            self._confirm(answer.stat.generation, data)
            return stat_of(answer.stat)
        if answer.rc != lib.LOCKD_E_UNKNOWN and not was_unconfirmed:
            self._unconfirmed.discard(data)
        if self._ended:
            raise self._loss()
        if answer.rc not in (lib.LOCKD_E_CONFLICT, lib.LOCKD_E_STALE, lib.LOCKD_E_NO_NODE,
                             lib.LOCKD_E_EXPIRED):
            raise answer_error(answer, self.name,
                               advice={lib.LOCKD_E_UNKNOWN: "update() is safe to repeat"})
        self._doubtful = True
        return None

    def _confirm(self, generation: int, content: bytes) -> None:
        self._generation, self._content = generation, content
        self._unconfirmed.clear()

    def _repair(self, client: Owned, deadline: Deadline) -> Steps[None]:
        """Finds out what has become of the node, and registers it again or ends."""
        handle = self._handle
        if handle is None or (handle.is_open and not self._doubtful):
            return
        if not handle.is_open and not self._node.renew:
            self._end("its session has expired")
            return
        try:
            file = yield from calls.get(client, self.name, "linearizable", None, deadline.left)
        except NotFound:
            file = None
        is_open = handle.is_open
        if file is not None and file.stat.instance == self._instance and not self._node.directory:
            # If the session has expired, the cell is about to delete the file.
            if file.generation == self._generation + 1 and file.content in self._unconfirmed:
                self._confirm(file.generation, file.content)
            elif file.generation != self._generation:
                self._end(_REPLACED)
        elif not is_open and self._node.renew:
            if file is not None and file.stat.ephemeral and file.content in self._unconfirmed:
                return  # An earlier renewal has created it, and lost its answer and its handle.
            yield from self._renew(client, deadline)
        elif file is None or file.stat.instance != self._instance:
            if not (yield from self._session_lives(handle.owned, deadline)):
                return
            self._end("the node was deleted" if file is None else _REPLACED)
        self._doubtful = False

    def _session_lives(self, handle: Owned, deadline: Deadline) -> Steps[bool]:
        """The handle's node is gone, so this write fails.  Its error shows why the node went."""
        answer = yield lambda note: lib.lockd_handle_put_async(
            handle.pointer, b"", 0, self._generation, deadline.left_ms, ANSWERED, note)
        return answer.rc in (lib.LOCKD_E_NO_NODE, lib.LOCKD_E_STALE, lib.LOCKD_E_DENIED)

    def _renew(self, client: Owned, deadline: Deadline) -> Steps[None]:
        self._unconfirmed = {self._content}
        try:
            yield from self._open(client, self._node.directory and self._node.replace, deadline)
        except Exists:
            self._end(_REPLACED)
        else:
            log(logging.WARNING, "%s is registered again, after its session had expired", self.name)

    def _open(self, client: Owned, replace: bool, deadline: Deadline) -> Steps[None]:
        node, content = self._node, ffi.new("char[]", self._content)
        modern = True  # The cell has the options `replace` and `parents`.
        for _ in range(ATTEMPTS_MAX):
            session: Session = yield NeedSession(deadline)
            replaces = replace and modern and not node.directory
            options = ffi.new("struct lockd_open_options *", {
                "size": ffi.sizeof("struct lockd_open_options"), "ephemeral": True,
                "create": lib.LOCKD_DIRECTORY if node.directory else lib.LOCKD_FILE,
                "exclusive": not (replace if node.directory else replaces), "replace": replaces,
                "parents": modern, "content": content, "content_size": len(self._content)})
            owned, result = Owned(session.owned), ffi.new("struct lockd_handle **")

            def start(note: Any) -> Any:
                rc = lib.lockd_open_async(session.owned.pointer, self._path, options,
                                          deadline.left_ms, ANSWERED, note, result)
                owned.own(lib.OWNED_HANDLE, result[0])
                return rc

            try:
                answer = yield start
            except BaseException:  # No object will refer to the handle.
                owned.free()
                raise
            if answer.rc == lib.LOCKD_OK:
                self._adopt(_Handle(owned, session), answer.stat)
                return
            if is_unsupported(answer) and modern:
                modern = False
            elif answer.rc == lib.LOCKD_E_NO_NODE and not modern:
                yield from make_parents(client, self._path, deadline)
            elif answer.rc == lib.LOCKD_E_EXISTS and replace and not modern:
                if not (yield from self._delete_predecessor(client, deadline)):
                    break
            elif answer.rc != lib.LOCKD_E_EXPIRED:
                break
        if answer.rc == lib.LOCKD_E_EXPIRED:
            raise error_of(lib.LOCKD_E_UNAVAILABLE, self.name)
        raise answer_error(answer, self.name, advice=_ADVICE)

    def _adopt(self, handle: _Handle, stat: Any) -> None:
        if not stat.ephemeral:
            raise Exists(f"{self.name}: a permanent directory has this name; choose another name")
        self._handle, self._instance = handle, stat.instance
        self._confirm(stat.generation, self._content)
        if self._ended:  # Closed meanwhile.  The library closes a handle that is freed.
            self._handle = None

    def _delete_predecessor(self, client: Owned, deadline: Deadline) -> Steps[bool]:
        """An older cell can't replace a file in one step.  False: it isn't an ephemeral file."""
        try:
            stat = yield from calls.stat(client, self.name, deadline.left)
        except NotFound:
            return True
        if not stat.ephemeral or stat.directory:
            return False
        outcome = yield from writes.execute(client, writes.Command(
            [Delete(self.name, if_instance=stat.instance)], single=True), deadline)
        if outcome.rc not in (lib.LOCKD_OK, lib.LOCKD_E_NO_NODE, lib.LOCKD_E_STALE):
            raise answer_error(outcome.answer, self.name, advice=_ADVICE)
        return True

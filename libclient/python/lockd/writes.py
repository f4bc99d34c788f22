# SPDX-License-Identifier: Apache-2.0
"""Writes and transactions.  Each call returns its steps; see core.py.

A write is first sent without the option `parents`, which older cells refuse.  If a directory is
missing, it is sent again with that option.  For an older cell, it becomes a transaction that also
creates the directories.  Either way, a refused write leaves no directory behind.
"""

from __future__ import annotations

import dataclasses
from dataclasses import dataclass
from typing import Any, Dict, Iterable, List, Optional, Sequence, Set, Tuple, Union

from lockd import calls, core
from lockd._native import ffi, lib
from lockd.core import ANSWERED, Deadline, Owned, Steps, make_parents
from lockd.errors import (Denied, Exists, Invalid, NotAcquired, answer_error, error_of,
                          is_unsupported, text_of)
from lockd.names import LOCAL, path_in_cell, shown_name
from lockd.operations import Delete  # noqa: F401; pickles of 0.3.0 name it in this module.
from lockd.operations import (OPERATIONS, Committed, Create, Get, If, Native, Operation, Otherwise,
                              Put, Result, SetAcl, When, may_create, more_guards, path_of)
from lockd.values import File, bytes_of, stat_of
from lockd.written import Written

TXN_MAX = 128  # Conditions and operations.


class _Parent(Create):
    """Creates a missing directory on an older cell.  The program doesn't see its result."""


@dataclass(frozen=True)
class Command:
    """A single write or a transaction, as it is sent."""

    then: Sequence[Operation]
    when: Sequence[If] = ()
    otherwise: Sequence[Operation] = ()
    single: bool = False
    parents: bool = False

    @property
    def size(self) -> int:
        return len(self.then) + len(self.when) + len(self.otherwise)


@dataclass(frozen=True)
class Outcome:
    """A command and its answer."""

    command: Command
    answer: Any

    @property
    def rc(self) -> int:
        return int(self.answer.rc)

    @property
    def unsupported(self) -> bool:
        """Whether the cell is too old for the command."""
        return is_unsupported(self.answer)

    @property
    def refused(self) -> Optional[Operation]:
        """The operation that the cell has refused, if it is known."""
        command, place = self.command, self.answer.refused_place
        if command.single:
            return command.then[0]
        part = {"then": command.then, "else": command.otherwise}.get(
            text_of(self.answer.refused_part), ())
        return part[place] if place < len(part) else None

    @property
    def lacks_directory(self) -> bool:
        return self.rc == lib.LOCKD_E_NO_NODE and may_create(self.refused)

    @property
    def succeeded(self) -> bool:
        return self.command.single or bool(self.answer.succeeded)

    @property
    def executed(self) -> List[Tuple[Operation, Any]]:
        """The program's operations that were executed, each with its answer."""
        command, answer = self.command, self.answer
        operations = command.then if self.succeeded else command.otherwise
        return [(operation, answer if command.single else answer.results[place])
                for place, operation in enumerate(operations) if not isinstance(operation, _Parent)]

    def error(self) -> Exception:
        operation, answer = self.refused, self.answer
        subject = "transaction" if operation is None else operation.name or LOCAL
        if self.rc == lib.LOCKD_E_LOCKED:  # Only a delete is refused so.
            return not_deleted(subject, text_of(answer.detail) or "it is locked")
        return answer_error(answer, subject, advice=_advice(operation))

    def committed(self) -> Committed:
        """Raises the reason if the command was refused."""
        if self.rc != lib.LOCKD_OK:
            raise self.error()
        executed = self.executed
        return Committed(self.succeeded, tuple(_result(*each) for each in executed),
                         self.answer.revision, tuple(operation for operation, _ in executed))


def _advice(operation: Optional[Operation]) -> Dict[int, str]:
    if operation is None:
        return {lib.LOCKD_E_DENIED: "`lockctl whoami` shows your principal, which needs the rights "
                                    "for all conditions and operations"}
    if isinstance(operation, SetAcl):
        return {lib.LOCKD_E_NO_ACL: 'create the list with add_principals(), or pass "" to allow '
                                    "everyone"}
    return {lib.LOCKD_E_NOT_EMPTY: "delete its children first, or use delete(recursive=True)"}


def not_deleted(name: str, why: str) -> NotAcquired:
    return NotAcquired(f"{name}: not deleted ({why}); leave the file to the lock's last holder; "
                       "if that is you and no client waits, pass if_lock=held")


def _result(operation: Operation, answer: Any) -> Result:
    if isinstance(operation, (Put, SetAcl)):
        return stat_of(answer.stat)
    if isinstance(operation, Create):
        name = text_of(answer.name)
        return shown_name(name, operation.name) if name else operation.name
    if isinstance(operation, Get) and answer.rc == lib.LOCKD_OK:
        return File(operation.name, bytes_of(answer.content, answer.content_size),
                    stat_of(answer.stat), answer.revision)
    return None


# -------------------------------------------------------------------- calls


def write(client: Owned, operation: Operation, timeout: Optional[float]) -> Steps[Any]:
    """Returns the operation's result."""
    outcome = yield from execute(client, Command([operation], single=True), Deadline(timeout))
    return outcome.committed().results[0]


def txn(client: Owned, then: Iterable[Operation], when: When, otherwise: Otherwise,
        timeout: Optional[float]) -> Steps[Committed]:
    command = Command(listed(then, OPERATIONS, "an operation is one of"),
                      listed(when, (If,), "a condition is made with"),
                      listed(otherwise, OPERATIONS, "an operation is one of"))
    count = command.size - len(command.when)
    if count == 0 or command.size > TXN_MAX:
        raise Invalid(f"a transaction with {count} operations and {len(command.when)} conditions; "
                      f"it has at least one operation, and at most {TXN_MAX} of both")
    return (yield from execute(client, command, Deadline(timeout))).committed()


def mkdir(client: Owned, name: str, exist_ok: bool, timeout: Optional[float]) -> Steps[None]:
    deadline = Deadline(timeout)
    try:
        yield from write(client, Create(name, directory=True), deadline.left)
    except Exists:
        if not exist_ok or not (yield from calls.stat(client, name, deadline.left)).directory:
            raise


def listed(given: Union[Any, Iterable[Any]], kinds: Tuple[type, ...], what: str) -> List[Any]:
    """One value or several, as a list."""
    values = [given] if isinstance(given, kinds) else list(given)
    for value in values:
        if not isinstance(value, kinds):
            names = ", ".join(kind.__name__ for kind in kinds)
            raise TypeError(f"{what}: {names}, not {type(value).__name__}")
    return values


# ------------------------------------------------------------------ sending


def execute(client: Owned, command: Command, deadline: Deadline) -> Steps[Outcome]:
    """Sends a command, with all its guards and missing directories.  Returns when the client's
    mirrors show its changes."""
    guards = _guards_of(command)
    when = [*command.when, *(more for each in command.when for more in more_guards(each.held))]
    if guards or len(when) > len(command.when):
        command = Command(command.then, when + guards, command.otherwise)
        if command.size > TXN_MAX:
            raise Invalid(f"each lock of lock_all() counts as a condition, and a transaction has "
                          f"at most {TXN_MAX} conditions and operations; pass fewer of the locks")
    outcome = yield from _send_with_parents(client, command, deadline)
    if outcome.rc != lib.LOCKD_OK:
        return outcome
    for guard in () if outcome.succeeded else guards:  # A lock that is held now was held then.
        if not when or not (yield from calls.valid(client, str(guard.held), deadline.left)):
            raise error_of(lib.LOCKD_E_NOT_HELD, "if_lock")
    yield Written([text_of(answer.name).encode() or path_of(operation)
                   for operation, answer in outcome.executed if not isinstance(operation, Get)],
                  deadline)
    return outcome


def _guards_of(command: Command) -> List[If]:
    """The conditions for operations whose `if_lock` stands for several locks."""
    guards = list(dict.fromkeys(
        more for operation in (*command.then, *command.otherwise)
        if not isinstance(operation, Get) for more in more_guards(operation.if_lock)))
    if guards and command.otherwise:
        raise Invalid("in a transaction with `otherwise`, if_lock takes only one lock; pass the "
                      "result of lock_all() as If(held=...)")
    return guards


def _send_with_parents(client: Owned, command: Command, deadline: Deadline) -> Steps[Outcome]:
    outcome = yield from _send(client, command, deadline)
    if not outcome.lacks_directory:
        return outcome
    second = yield from _send(client, dataclasses.replace(command, parents=True), deadline)
    if not second.unsupported:
        return second
    return (yield from _execute_on_older_cell(client, outcome, deadline))


def _send(client: Owned, command: Command, deadline: Deadline) -> Steps[Outcome]:
    native = Native(command.parents)
    request, start = native.operations(command.then), lib.lockd_write_async
    if not command.single:
        request, start = ffi.new("struct lockd_txn *", {
            "size": ffi.sizeof("struct lockd_txn"),
            "conditions": native.conditions(command.when), "conditions_count": len(command.when),
            "then": request, "then_count": len(command.then),
            "otherwise": native.operations(command.otherwise),
            "otherwise_count": len(command.otherwise)}), lib.lockd_commit_async
    answer = yield from core.command(client, lambda cell, session, ms, note: start(
        cell, session, request, ms, ANSWERED, note), deadline, native.around)
    return Outcome(command, answer)


# -------------------------------------------------------------- older cells


def _execute_on_older_cell(client: Owned, outcome: Outcome, deadline: Deadline) -> Steps[Outcome]:
    """Repeats a command that lacks a directory, with operations that create the directories."""
    repaired: Set[bytes] = set()
    while True:
        command, refused = outcome.command, outcome.refused
        if isinstance(refused, _Parent) and outcome.rc == lib.LOCKD_E_EXISTS:  # Made meanwhile.
            outcome = yield from _send(client, _replaced(command, refused, []), deadline)
            continue
        if refused is None or not outcome.lacks_directory or path_of(refused) in repaired:
            return outcome
        repaired.add(path_of(refused))
        parents = yield from _missing_parents(client, command, refused, deadline)
        extended = _replaced(command, refused, [*parents, refused])
        if extended.size <= TXN_MAX:
            outcome = yield from _send(client, extended, deadline)
        if extended.size > TXN_MAX or outcome.unsupported:  # Or the cell has no transactions.
            yield from make_parents(client, path_of(refused), deadline)
            outcome = yield from _send(client, command, deadline)


def _replaced(command: Command, old: Operation, new: List[Operation]) -> Command:
    """A transaction with `new` in place of the first `old` of each list."""
    def replace(operations: Sequence[Operation]) -> Sequence[Operation]:
        for place, operation in enumerate(operations):
            if operation is old:
                return [*operations[:place], *new, *operations[place + 1:]]
        return operations

    return Command(replace(command.then), command.when, replace(command.otherwise))


def _missing_parents(client: Owned, command: Command, refused: Operation, deadline: Deadline
                     ) -> Steps[List[Operation]]:
    """The operations that create the directories which `refused` lacks, from the top down.  If an
    earlier operation of the command creates one too, the cell refuses it, and it is dropped."""
    parents: List[Operation] = []
    path = path_of(refused).rpartition(b"/")[0]
    while path_in_cell(path):
        try:
            if (yield from calls.exists(client, path.decode(), deadline.left)):
                break
        except Denied:
            pass
        parents.insert(0, _Parent(path.decode(), directory=True))
        path = path.rpartition(b"/")[0]
    return parents

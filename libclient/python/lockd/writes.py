# SPDX-License-Identifier: Apache-2.0
"""Writes and transactions.  Each call returns its steps; see core.py."""

from __future__ import annotations

import contextlib
import math
from dataclasses import dataclass
from typing import (Any, Callable, ContextManager, Iterable, Iterator, List, Optional, Sequence,
                    Tuple, Union)

from lockd._native import ffi, lib
from lockd.core import ANSWERED, Owned, Session, Steps, write
from lockd.errors import Invalid, NotAcquired, answer_error, text_of
from lockd.grant import Grant, deleting
from lockd.names import encode, full_name, shown_name
from lockd.values import Content, File, Stat, bytes_of, content_of, stat_of

Guard = Union[Grant, str, None]

TTL_MAX = 3650 * 24 * 3600


# --------------------------------------------------------------- operations


@dataclass(frozen=True)
class Put:
    """Writes a file, and creates it if it is missing.  Its result is the new Stat."""

    name: str
    content: Content
    if_generation: Optional[int] = None  # 0: only if there is no such file.
    if_lock: Guard = None  # A lock that this program holds, or the `sequencer` of any lock.
    ttl: Optional[float] = None  # Seconds without a write until it is deleted; math.inf: never.
    directory: bool = False  # Writes the content of a directory.


@dataclass(frozen=True)
class Create:
    """Makes a node that must not exist yet.  Its result is the name."""

    name: str
    content: Content = b""
    sequential: bool = False  # Adds a number to the name, which the cell gives only once.
    if_lock: Guard = None
    ttl: Optional[float] = None
    directory: bool = False


@dataclass(frozen=True)
class Delete:
    """Deletes a file or an empty directory.  Its result is None."""

    name: str
    if_generation: Optional[int] = None
    if_lock: Guard = None


@dataclass(frozen=True)
class Get:
    """Reads a file.  Its result is a File, or None if there is no such node."""

    name: str


Operation = Union[Put, Create, Delete, Get]


@dataclass(frozen=True)
class If:
    """A condition of a transaction: a name with one of the next four arguments, or only `held`."""

    name: str = ""
    exists: Optional[bool] = None
    generation: Optional[int] = None  # 0: there is no such node.
    content: Optional[Content] = None
    locked: Optional[bool] = None
    held: Guard = None  # This program's lock, or a `sequencer`, is held still.


@dataclass(frozen=True)
class Committed:
    """What a transaction has done.  True if its conditions held."""

    succeeded: bool
    results: Tuple[Any, ...]  # Of the operations that were executed.
    revision: int  # In a group: the revision in one of the transaction's cells.

    def __bool__(self) -> bool:
        return self.succeeded


# --------------------------------------------------------------------- to C


def generation_of(generation: Optional[int]) -> Any:
    if generation is None:
        return lib.LOCKD_ANY
    if not isinstance(generation, int):
        raise TypeError(f"if_generation must be an int, not {type(generation).__name__}")
    if generation < 0:
        raise Invalid(f"if_generation={generation}; pass 0 for a file that must not exist, or "
                      "the generation that get() returned")
    return generation


def _ttl_ms(ttl: Optional[float]) -> int:
    if ttl is None:
        return 0
    if not isinstance(ttl, (int, float)):
        raise TypeError(f"ttl must be a number of seconds, not {type(ttl).__name__}")
    if ttl == math.inf:
        return int(lib.LOCKD_FOR_EVER)
    if not 1 <= ttl <= TTL_MAX:
        raise Invalid(f"ttl={ttl}; it must be 1 second to 10 years ({TTL_MAX} s), or math.inf for "
                      "no expiry")
    return math.ceil(ttl * 1000)


def _sequencer(guard: Union[Grant, str]) -> bytes:
    if isinstance(guard, Grant):
        guard.check()  # Raises LockLost.
        return encode(guard.sequencer)
    if not isinstance(guard, str):
        raise TypeError("if_lock must be a lock that this program holds, or the sequencer of one, "
                        f"not {type(guard).__name__}")
    return encode(guard)


class Native:
    """Structs of the library.  They are valid as long as this object is."""

    def __init__(self) -> None:
        self._keep: List[Any] = []
        self._deletes: List[Tuple[Delete, Any]] = []

    def around(self, session: Session) -> ContextManager[object]:
        """The context in which to send the operations."""
        return self._deleting(session) if self._deletes else contextlib.nullcontext()

    @contextlib.contextmanager
    def _deleting(self, session: Session) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            for operation, native in self._deletes:
                stack.enter_context(deleting(session, operation.name, operation.if_lock, native))
            yield

    def text(self, data: bytes) -> Any:
        self._keep.append(ffi.new("char[]", data))
        return self._keep[-1]

    def array(self, kind: str, elements: Sequence[Any], fill: Callable[[Any, Any], None]) -> Any:
        array = ffi.new(f"{kind}[]", len(elements))
        self._keep.append(array)
        for native, element in zip(array, elements):
            native.size = ffi.sizeof(kind)
            fill(native, element)
        return array

    def operations(self, operations: Sequence[Operation]) -> Any:
        return self.array("struct lockd_op", operations, self._operation)

    def conditions(self, conditions: Sequence[If]) -> Any:
        return self.array("struct lockd_condition", conditions, self._condition)

    def _operation(self, native: Any, operation: Operation) -> None:
        native.name = self.text(path_of(operation))
        if isinstance(operation, Get):
            native.type = lib.LOCKD_GET
            return
        if operation.if_lock is not None:
            native.if_held = self.text(_sequencer(operation.if_lock))
        if isinstance(operation, (Put, Delete)) and operation.if_generation is not None:
            native.generation_given = True
            native.if_generation = generation_of(operation.if_generation)
        if isinstance(operation, Delete):
            native.type = lib.LOCKD_DELETE
            self._deletes.append((operation, native))
            return
        data = content_of(operation.content)
        native.content, native.content_size = self.text(data), len(data)
        native.kind = lib.LOCKD_DIRECTORY if operation.directory else lib.LOCKD_FILE
        native.ttl_ms = _ttl_ms(operation.ttl)
        if operation.directory and operation.ttl is not None:
            raise Invalid(f"{operation.name}: only files have a ttl")
        native.type = lib.LOCKD_PUT
        if isinstance(operation, Create):
            native.type = lib.LOCKD_CREATE
            native.sequential = operation.sequential
            if not data:  # The first release can do that, too.
                native.content = ffi.NULL

    def _condition(self, native: Any, condition: If) -> None:
        tests = {"exists": condition.exists, "generation": condition.generation,
                 "content": condition.content, "locked": condition.locked,
                 "held": condition.held}
        given = [name for name, value in tests.items() if value is not None]
        if len(given) != 1 or (condition.held is not None) != (condition.name == ""):
            raise Invalid(f"a condition on {condition.name!r} with "
                          f"{' and '.join(given) or 'none'}; it has a name with exists, "
                          "generation, content or locked, or only held")
        if condition.held is not None:
            native.test, native.name = lib.LOCKD_IF_HELD, self.text(_sequencer(condition.held))
            return
        native.name = self.text(full_name(condition.name))
        if condition.exists is not None:
            native.test = lib.LOCKD_IF_EXISTS if condition.exists else lib.LOCKD_IF_MISSING
        elif condition.locked is not None:
            native.test = lib.LOCKD_IF_LOCKED if condition.locked else lib.LOCKD_IF_FREE
        elif condition.content is not None:
            data = content_of(condition.content)
            native.test = lib.LOCKD_IF_CONTENT
            native.content, native.content_size = self.text(data), len(data)
        else:
            native.test = lib.LOCKD_IF_GENERATION
            native.number = generation_of(condition.generation)


def path_of(operation: Operation) -> bytes:
    """A numbered name may end with a slash."""
    path = full_name(operation.name)
    numbered = isinstance(operation, Create) and operation.sequential
    return path + b"/" if numbered and operation.name.endswith("/") else path


def _parents(operation: Optional[Operation]) -> Optional[bytes]:
    """The path whose directories an operation creates if they are missing."""
    creates = isinstance(operation, Create) or (
        isinstance(operation, Put) and not operation.if_generation)
    return path_of(operation) if operation is not None and creates else None


# ------------------------------------------------------------------- from C


def _result(operation: Operation, answer: Any) -> Any:
    if isinstance(operation, Put):
        return stat_of(answer.stat)
    if isinstance(operation, Create):
        name = text_of(answer.name)
        return shown_name(name, operation.name) if name else operation.name
    if isinstance(operation, Get) and answer.rc == lib.LOCKD_OK:
        return File(operation.name, bytes_of(answer.content, answer.content_size),
                    stat_of(answer.stat), answer.revision)
    return None


def _error(answer: Any, subject: str) -> Exception:
    if answer.rc == lib.LOCKD_E_LOCKED:  # Only a delete is refused so.
        return NotAcquired(f"{subject}: not deleted ({text_of(answer.detail) or 'it is locked'}); "
                           "leave the file to the lock's last holder, or pass if_lock=held")
    return answer_error(answer, subject)


# -------------------------------------------------------------------- calls


def _execute(client: Owned, operation: Operation, timeout: Optional[float]) -> Steps[Any]:
    native = Native()
    op = native.operations([operation])
    answer = yield from write(client, lambda answer: _error(answer, operation.name),
                              lambda cell, session, ms, note: lib.lockd_write_async(
                                  cell, session, op, ms, ANSWERED, note),
                              timeout, missing=lambda _: _parents(operation), around=native.around)
    return _result(operation, answer)


def put(client: Owned, operation: Put, timeout: Optional[float]) -> Steps[Stat]:
    stat: Stat = yield from _execute(client, operation, timeout)
    return stat


def create(client: Owned, operation: Create, timeout: Optional[float]) -> Steps[str]:
    name: str = yield from _execute(client, operation, timeout)
    return name


def delete(client: Owned, operation: Delete, timeout: Optional[float]) -> Steps[None]:
    yield from _execute(client, operation, timeout)


def listed(given: Union[Any, Iterable[Any]], kinds: Tuple[type, ...], what: str) -> List[Any]:
    """One value or several, as a list."""
    values = [given] if isinstance(given, kinds) else list(given)
    for value in values:
        if not isinstance(value, kinds):
            names = ", ".join(kind.__name__ for kind in kinds)
            raise TypeError(f"{what}: {names}, not {type(value).__name__}")
    return values


def txn(client: Owned, then: Iterable[Operation], when: Union[If, Iterable[If]],
        otherwise: Union[Operation, Iterable[Operation]], timeout: Optional[float]
        ) -> Steps[Committed]:
    operations = (Put, Create, Delete, Get)
    conditions = listed(when, (If,), "a condition is made with")
    lists = {"then": listed(then, operations, "an operation is one of"),
             "else": listed(otherwise, operations, "an operation is one of")}
    count = sum(map(len, lists.values()))
    if not 1 <= count <= 128 - len(conditions):
        raise Invalid(f"a transaction with {count} operations and {len(conditions)} conditions; it "
                      "has at least one operation, and at most 128 of both")
    native, txn = Native(), ffi.new("struct lockd_txn *")
    txn.size = ffi.sizeof("struct lockd_txn")
    txn.conditions, txn.conditions_count = native.conditions(conditions), len(conditions)
    txn.then, txn.then_count = native.operations(lists["then"]), len(lists["then"])
    txn.otherwise, txn.otherwise_count = native.operations(lists["else"]), len(lists["else"])

    def refused(answer: Any) -> Optional[Operation]:
        section = lists.get(text_of(answer.refused_part), [])
        return section[answer.refused_place] if answer.refused_place < len(section) else None

    def error(answer: Any) -> Exception:
        operation = refused(answer)
        return _error(answer, "transaction" if operation is None else operation.name)

    answer = yield from write(client, error, lambda cell, session, ms, note:
                              lib.lockd_commit_async(cell, session, txn, ms, ANSWERED, note),
                              timeout, missing=lambda answer: _parents(refused(answer)),
                              around=native.around)
    executed = lists["then" if answer.succeeded else "else"]
    return Committed(bool(answer.succeeded),
                     tuple(_result(operation, answer.results[i])
                           for i, operation in enumerate(executed)), answer.revision)

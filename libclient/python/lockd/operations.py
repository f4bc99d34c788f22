# SPDX-License-Identifier: Apache-2.0
"""The operations and conditions of writes and transactions, and their structs in the library."""

from __future__ import annotations

import contextlib
import math
from dataclasses import InitVar, dataclass, fields
from typing import (TYPE_CHECKING, Any, Callable, ContextManager, Generic, Iterable, Iterator, List,
                    Optional, Sequence, Tuple, TypeVar, Union, cast)

from lockd._native import ffi, lib
from lockd.core import NUMBER_MAX, Session
from lockd.errors import Invalid
from lockd.grant import Guard, Holding, deleting, sequencers_of
from lockd.names import encode, full_name
from lockd.values import Content, File, Stat, content_of

Result = Union[Stat, str, File, None]

R = TypeVar("R", bound=Result, covariant=True)
A = TypeVar("A", bound=Result)
B = TypeVar("B", bound=Result)
C = TypeVar("C", bound=Result)
D = TypeVar("D", bound=Result)
Results = TypeVar("Results", bound=Tuple[Result, ...], covariant=True)

TTL_MAX = 3650 * 24 * 3600


# --------------------------------------------------------------- operations


class Returns(Generic[R]):
    """An operation whose result has the type R."""


@dataclass(frozen=True)
class Put(Returns[Stat]):
    """Writes a file, and creates it if it is missing.  Its result is the new Stat."""

    name: str
    content: Content
    if_generation: Optional[int] = None  # 0: only if there is no such file.
    if_lock: Guard = None  # A lock that this program holds, or the `sequencer` of any lock.
    ttl: Optional[float] = None  # Seconds without a write until it is deleted; math.inf: never.
    directory: bool = False  # Writes the content of a directory.
    if_instance: Optional[int] = None  # Only if the node wasn't deleted and created again.


@dataclass(frozen=True)
class Create(Returns[str]):
    """Makes a node that must not exist yet.  Its result is the name."""

    name: str
    content: Content = b""
    sequential: bool = False  # Adds a number to the name, which the cell gives only once.
    if_lock: Guard = None
    ttl: Optional[float] = None
    directory: bool = False


@dataclass(frozen=True)
class Delete(Returns[None]):
    """Deletes a file or an empty directory.  Its result is None."""

    name: str
    if_generation: Optional[int] = None
    if_lock: Guard = None
    if_instance: Optional[int] = None


@dataclass(frozen=True)
class Get(Returns[Optional[File]]):
    """Reads a file.  Its result is a File, or None if there is no such node."""

    name: str


@dataclass(frozen=True)
class SetAcl(Returns[Stat]):
    """Sets the names of a node's access lists.  Its result is the new Stat."""

    name: str
    read: Optional[str] = None  # None: unchanged.  "": everyone.
    write: Optional[str] = None
    change: Optional[str] = None
    if_generation: Optional[int] = None  # Compared with `acl_generation` of the Stat.
    if_lock: Guard = None
    if_instance: Optional[int] = None


Operation = Union[Put, Create, Delete, Get, SetAcl]
OPERATIONS = (SetAcl, Put, Create, Delete, Get)


@dataclass(frozen=True)
class If:
    """A condition of a transaction: a name with one test, or only `held`."""

    name: str = ""
    exists: Optional[bool] = None
    generation: Optional[int] = None  # 0: there is no such node.
    content: Optional[Content] = None
    locked: Optional[bool] = None
    held: Guard = None  # This program's lock, or a `sequencer`, is held still.
    instance: Optional[int] = None


When = Union[If, Iterable[If]]
Otherwise = Union[Operation, Iterable[Operation]]


@dataclass(frozen=True)
class Committed:
    """What a transaction has done.  True if its conditions held."""

    succeeded: bool
    results: Tuple[Result, ...]  # Of the operations that were executed.
    revision: int  # In a group: the revision in one of the transaction's cells.
    _executed: InitVar[Tuple[Operation, ...]] = ()  # Not a field, so asdict() leaves it out.

    def __post_init__(self, executed: Tuple[Operation, ...]) -> None:
        vars(self).update(_executed=tuple(map(_plain, executed)), _ids=tuple(map(id, executed)))

    def __bool__(self) -> bool:
        return self.succeeded

    def __getitem__(self, operation: Returns[R]) -> R:
        """The result of an operation, with its precise type.  KeyError: it wasn't executed."""
        if not isinstance(operation, OPERATIONS):
            raise TypeError("index the result of txn() with one of its operations, not "
                            f"{type(operation).__name__}; `results` takes a number")
        executed, ids = vars(self).get("_executed", ()), vars(self).get("_ids", ())
        plain = _plain(operation)
        found = [place for place, each in enumerate(executed) if each is plain or each == plain]
        if not found:
            raise KeyError(f"{operation!r:.200} wasn't executed")
        # Equal operations, such as a Get before and after a Put, can have different results.
        same = ([place for place in found if executed[place] is operation]
                or [place for place in found if id(operation) in ids[place:place + 1]])
        return cast(R, self.results[(same or found)[0]])


def _plain(operation: Operation) -> Operation:
    """The operation as a value that can be pickled, and that keeps no lock or buffer alive."""
    if type(operation) in OPERATIONS and not any(
            isinstance(value, (Holding, memoryview)) for value in vars(operation).values()):
        return operation
    kind: Any = next(kind for kind in OPERATIONS if isinstance(operation, kind))
    values = (getattr(operation, each.name) for each in fields(kind))
    return cast(Operation, kind(*(
        " ".join(held.sequencer for held in value._members) if isinstance(value, Holding)
        else bytes(value) if isinstance(value, memoryview) else value for value in values)))


if TYPE_CHECKING:
    class CommittedWith(Committed, Generic[Results]):
        """A Committed whose operations the type checker knows."""

        results: Results


def path_of(operation: Operation) -> bytes:
    """A numbered name may end with a slash."""
    path = full_name(operation.name)
    numbered = isinstance(operation, Create) and operation.sequential
    return path + b"/" if numbered and operation.name.endswith("/") else path


def more_guards(guard: Guard) -> List[If]:
    """An operation or condition names one lock.  These conditions stand for the other locks."""
    others = [] if guard is None else sequencers_of(guard)[1:]
    return [If(held=sequencer.decode()) for sequencer in others]


def may_create(operation: Optional[Operation]) -> bool:
    """Whether an operation creates its node, and so its directories, if they are missing."""
    return isinstance(operation, Create) or (
        isinstance(operation, Put) and not operation.if_generation and not operation.if_instance)


# --------------------------------------------------------------------- to C


def _generation(generation: int) -> int:
    if not isinstance(generation, int):
        raise TypeError(f"if_generation must be an int, not {type(generation).__name__}")
    if not 0 <= generation <= NUMBER_MAX:
        raise Invalid(f"if_generation={generation}; pass 0 for a file that must not exist, or "
                      "the generation that get() returned")
    return generation


def _instance(instance: int) -> int:
    if not isinstance(instance, int):
        raise TypeError(f"an instance must be an int, not {type(instance).__name__}")
    if not 1 <= instance <= NUMBER_MAX:
        raise Invalid(f"the instance {instance}; pass the `instance` of a Stat")
    return instance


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


class Native:
    """Structs of the library.  They are valid as long as this object is."""

    def __init__(self, parents: bool) -> None:
        """`parents`: the cell is to create the missing directories of new nodes."""
        self._parents = parents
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
            native.if_held = self.text(sequencers_of(operation.if_lock)[0])  # See more_guards().
        if not isinstance(operation, Create) and operation.if_generation is not None:
            native.generation_given = True
            native.if_generation = _generation(operation.if_generation)
        if not isinstance(operation, Create) and operation.if_instance is not None:
            native.if_instance = _instance(operation.if_instance)
        if isinstance(operation, SetAcl):
            native.type, native.acl = lib.LOCKD_SET_ACL, self._acl(operation)
            return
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
        native.type, native.parents = lib.LOCKD_PUT, self._parents and may_create(operation)
        if isinstance(operation, Create):
            native.type = lib.LOCKD_CREATE
            native.sequential = operation.sequential
            if not data:  # The first release can do that, too.
                native.content = ffi.NULL

    def _acl(self, operation: SetAcl) -> Any:
        names = {"read": operation.read, "write": operation.write, "change": operation.change}
        given = {right: name for right, name in names.items() if name is not None}
        if not given:
            raise Invalid(f"{operation.name}: pass the name of an access list as read, write or "
                          "change")
        self._keep.append(ffi.new("struct lockd_acl *", {
            right: self.text(encode(name)) for right, name in given.items()}))
        return self._keep[-1]

    def _condition(self, native: Any, condition: If) -> None:
        tests = {"exists": condition.exists, "generation": condition.generation,
                 "content": condition.content, "locked": condition.locked,
                 "held": condition.held, "instance": condition.instance}
        given = [name for name, value in tests.items() if value is not None]
        if len(given) != 1 or (condition.held is not None) != (condition.name == ""):
            raise Invalid(f"a condition on {condition.name!r} with "
                          f"{' and '.join(given) or 'none'}; it has a name with exists, "
                          "generation, instance, content or locked, or only held")
        if condition.held is not None:
            native.test = lib.LOCKD_IF_HELD
            native.name = self.text(sequencers_of(condition.held)[0])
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
        elif condition.instance is not None:
            native.test, native.number = lib.LOCKD_IF_INSTANCE, _instance(condition.instance)
        elif condition.generation is not None:
            native.test = lib.LOCKD_IF_GENERATION
            native.number = _generation(condition.generation)

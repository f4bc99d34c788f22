# SPDX-License-Identifier: Apache-2.0
"""Tells a lock in a `with` statement from one that the program may hand to another thread.

A `with` statement can't end while its own body waits.  An ExitStack or a call of __enter__() gives
no such guarantee, unless it is part of a context manager whose `with` statement is still in its
body.  Only the caller's bytecode shows that.  With unknown bytecode, such a nested request waits
instead of raising SelfDeadlock.
"""

from __future__ import annotations

import dis
import functools
import inspect
import itertools
import sys
from types import CodeType, FrameType
from typing import Any, Dict, Iterator, Optional, Tuple

# By the id() of a frame, which would keep its variables alive: its code, and the offset in that.
Callers = Dict[int, Tuple[CodeType, int]]

DEPTH_MAX = 16  # Frames between a `with` statement and the lock, as of other context managers.

_ENTER = {"__enter__", "__aenter__"}
# Code that may be a part of a context manager: a generator, or a wrapper with *arguments.
_BETWEEN = inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR | inspect.CO_VARARGS
_WITH = ("SETUP_WITH", "BEFORE_WITH", "BEFORE_ASYNC_WITH")
_WITH_BY_CALL = ["LOAD_SPECIAL", "CALL"]  # Since Python 3.14.
_AWAIT = ("GET_AWAITABLE", "LOAD_CONST", "EXTENDED_ARG", "SEND", "YIELD_FROM", "YIELD_VALUE",
          "RESUME", "JUMP_BACKWARD_NO_INTERRUPT", "CLEANUP_THROW", "END_SEND")


def is_entered_by_call() -> bool:
    """Whether an ExitStack or a call of __enter__() is entering the caller's block."""
    for frame in _stack():
        code, module = frame.f_code, frame.f_globals.get("__name__", "")
        if (module.partition(".")[0] != "lockd" and code.co_name not in _ENTER
                and not code.co_flags & _BETWEEN):
            return not _ENTER.isdisjoint(code.co_names)
    return False


def begins_with_statement(frame: FrameType) -> bool:
    """Whether the frame is looking up the methods of a context manager."""
    return dis.opname[frame.f_code.co_code[frame.f_lasti]] in (*_WITH, _WITH_BY_CALL[0])


def callers() -> Callers:
    return {id(frame): (frame.f_code, frame.f_lasti)
            for frame in itertools.islice(_stack(), DEPTH_MAX)}


def is_within(earlier: Callers) -> bool:
    """Whether one of those callers was entering a `with` statement, and is in its body now."""
    for frame in _stack():
        code, offset = earlier.get(id(frame), (None, 0))
        if code is frame.f_code and _is_in_body(frame.f_code, offset, frame.f_lasti):
            return True
    return False


def _stack() -> Iterator[FrameType]:
    frame: Optional[FrameType] = sys._getframe(2)
    while frame is not None:
        yield frame
        frame = frame.f_back


@functools.lru_cache(maxsize=64)
def _is_in_body(code: CodeType, entry: int, offset: int) -> bool:
    bytecode = dis.Bytecode(code)
    steps = [each for each in bytecode if each.opname not in _AWAIT]
    before = [each.opname for each in steps if each.offset <= entry]
    if not before or (before[-1] not in _WITH and before[-2:] != _WITH_BY_CALL):
        return False
    table: Any = getattr(bytecode, "exception_entries", None)
    if table is None:  # Before Python 3.11.
        return offset > entry

    def handler_of(at: int) -> Optional[int]:
        return next((each.target for each in table if each.start <= at < each.end), None)

    # An exception in the body reaches the statement's handler, perhaps through inner handlers.
    own, handler = handler_of(steps[len(before)].offset), handler_of(offset)
    for _ in table:
        if handler is None or handler == own:
            break
        handler = handler_of(handler)
    return handler is not None and handler == own

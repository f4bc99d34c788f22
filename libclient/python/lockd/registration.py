# SPDX-License-Identifier: Apache-2.0
"""Ephemeral nodes for threads."""

from __future__ import annotations

import logging
import os
import threading
from types import TracebackType
from typing import Callable, Optional, Type

from lockd import waiting
from lockd._native import ffi, lib
from lockd.core import Deadline
from lockd.ephemeral import POLL, Node, RegistrationBase
from lockd.errors import Error
from lockd.streams import Watch
from lockd.threads import Link
from lockd.unwinding import finished_anyway
from lockd.values import Change, Content, Stat

_log = logging.getLogger("lockd")


class Registration(RegistrationBase):
    """An ephemeral node that exists until close(), or until the program or its cell ends."""

    _lost: waiting.Event

    def __init__(self, cell: Callable[[], Link], node: Node, timeout: Optional[float],
                 on_lost: Optional[Callable[[Registration], object]]) -> None:
        if on_lost is not None and not callable(on_lost):
            raise TypeError(f"on_lost must be a function, not {type(on_lost).__name__}")
        super().__init__(node)
        self._lost = waiting.Event()
        self._link = link = cell()
        self._on_lost = on_lost
        self._watch = Watch(cell, node.watched)  # It keeps the cell alive, too.
        deadline = Deadline(timeout)
        try:
            link.run(self._reach(link.client, deadline))
            self._watch.begin()
            link.run(self._begin(link.client, deadline))
            waiting.spawn(self._attend, "lockd-registration")
        except BaseException:
            self._watch.close()
            self._handle = None
            raise

    @property
    def lost(self) -> threading.Event:
        """Set when the registration has ended for good: it was replaced, deleted or closed."""
        if self._ended or self._watch.closed:
            self._end()
        return self._lost

    def update(self, content: Content, timeout: Optional[float] = None) -> Stat:
        """Writes new content, which a later renewal keeps.

        Raises: RegistrationLost, Denied, Unavailable, OutcomeUnknown, Invalid."""
        if self.lost.is_set():
            raise self._loss()
        link = self._link
        return link.run(self._update(link.client, content,
                                     link.options.timeout if timeout is None else timeout))

    def close(self) -> None:
        """Lets the cell delete the node, unless another process has taken its name."""
        if self._pid == os.getpid():
            self._end()
            self._watch.close()
            self._link.run(self._close(self._link.options.timeout))

    def __enter__(self) -> Registration:
        return self

    @finished_anyway
    def __exit__(self, kind: Optional[Type[BaseException]], error: Optional[BaseException],
                 trace: Optional[TracebackType]) -> None:
        self.close()

    def _finisher(self) -> Callable[[], None]:
        handle = self._handle

        def finish() -> None:
            if self._pid == os.getpid():
                self._end()
                self._watch.close()
                self._handle = None
                if handle is not None and handle.is_open:
                    lib.lockd_close_async(handle.owned.pointer, lib.LOCKD_FOR_EVER, ffi.NULL,
                                          ffi.NULL)
        return finish

    def _attend(self) -> None:
        """What the registration's thread does."""
        try:
            while not self._ended:
                change = self._next_change()
                self._link.run(self._follow(self._link.client, change))
        except Error as error:
            if not self._watch.closed and not self._link.closed:
                self._end(f"its node can't be watched ({error})")
        finally:
            self._end()
            self._watch.close()
        if self._log_loss(self._link.closed) and self._on_lost is not None:
            try:
                self._on_lost(self)
            except Exception:
                _log.exception("on_lost for %s", self.name)

    def _next_change(self) -> Optional[Change]:
        try:
            return self._watch.next(POLL)
        except TimeoutError:
            return None

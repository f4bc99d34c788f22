# SPDX-License-Identifier: Apache-2.0
"""What a program can learn about its session."""

from __future__ import annotations

import enum
import logging
from dataclasses import dataclass
from typing import TYPE_CHECKING, Callable, List, Optional

from lockd._native import lib
from lockd.errors import text_of

if TYPE_CHECKING:
    from lockd.core import Session


class SessionState(str, enum.Enum):
    """The states of a session.  Equal to plain strings, such as "safe"."""

    NONE = "none"  # This process hasn't needed a session yet.
    SAFE = "safe"
    LEASE_LOW = "lease_low"  # Half of the lease has passed without an answer.
    JEOPARDY = "jeopardy"  # The lease is over, so the session may have ended.
    EXPIRED = "expired"  # The next write or lock opens a new session.
    CLOSED = "closed"

    def __str__(self) -> str:
        return self.value


@dataclass(frozen=True)
class SessionStatus:
    """A session at one moment."""

    id: str  # As `lockctl sessions` shows it; "" if there is no session.
    state: SessionState
    valid_for: float  # For how many seconds the session is certain to stay alive.


SessionCallback = Callable[[SessionStatus], object]

NO_SESSION = SessionStatus("", SessionState.NONE, 0.0)
CLOSED = SessionStatus("", SessionState.CLOSED, 0.0)

_STATES = {
    lib.LOCKD_OPENING: SessionState.NONE, lib.LOCKD_SAFE: SessionState.SAFE,
    lib.LOCKD_LEASE_LOW: SessionState.LEASE_LOW, lib.LOCKD_JEOPARDY: SessionState.JEOPARDY,
    lib.LOCKD_EXPIRED: SessionState.EXPIRED, lib.LOCKD_CLOSED: SessionState.CLOSED,
}


def status_of(session: Optional[Session]) -> SessionStatus:
    if session is None:
        return NO_SESSION
    pointer = session.owned.pointer
    state, valid_for = _STATES[lib.lockd_session_state(pointer)], session.valid_for
    if valid_for == 0 and state in (SessionState.SAFE, SessionState.LEASE_LOW):
        state = SessionState.JEOPARDY  # After a pause, the library may not have run yet.
    return SessionStatus(text_of(lib.lockd_session_id(pointer)), state, valid_for)


class Changes:
    """Finds the changes of state to report, across the sessions of one cell."""

    def __init__(self) -> None:
        self._session: Optional[Session] = None
        self._last = NO_SESSION

    def since_last(self, session: Optional[Session]) -> List[SessionStatus]:
        found = []
        if session is not None and session is not self._session:
            found = self.since_last(self._session)  # The end of the previous session comes first.
            self._session, self._last = session, NO_SESSION
        status = status_of(session)
        if session is not None and status.state is not self._last.state:
            self._last = status
            found.append(status)
        return found

    def at_close(self) -> List[SessionStatus]:
        session, self._session = self._session, None
        return [] if session is None else [SessionStatus(self._last.id, SessionState.CLOSED, 0.0)]


def report(callback: SessionCallback, status: SessionStatus) -> None:
    try:
        callback(status)
    except Exception:
        logging.getLogger("lockd").exception("on_session for the state %s", status.state)

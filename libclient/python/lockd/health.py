# SPDX-License-Identifier: Apache-2.0
"""The health of a cell, and the client's principal.  Each call returns its steps; see core.py."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Dict, Literal, Optional, Tuple

from lockd._native import ffi, lib
from lockd.core import ANSWERED, TRY, Owned, Steps, read
from lockd.errors import Denied, Unavailable, text_of

Verdict = Literal["healthy", "weak", "down", "unknown"]

_VERDICTS: Dict[int, Verdict] = {lib.LOCKD_HEALTHY: "healthy", lib.LOCKD_WEAK: "weak"}


@dataclass(frozen=True)
class Health:
    """The health of a cell.  True if it serves this client: "healthy" or "weak"."""

    verdict: Verdict  # "down": no master has answered.  "unknown": the master withholds its status.
    summary: str
    problems: Tuple[str, ...] = ()  # Each with the next step.

    def __bool__(self) -> bool:
        return self.verdict in ("healthy", "weak")

    def __str__(self) -> str:
        return "\n".join((f"{self.verdict}: {self.summary}", *self.problems))


def health(client: Owned, timeout: Optional[float]) -> Steps[Health]:
    try:
        answer = yield from read(client, "the cell", lambda native, _, ms, note:
                                 lib.lockd_health_async(native, ms, ANSWERED, note),
                                 TRY if timeout == 0 else timeout)
    except Unavailable as error:
        return Health("down", str(error))
    except Denied as error:
        return Health("unknown", str(error))
    report = answer.health
    return Health(_VERDICTS.get(report.verdict, "unknown"), text_of(report.summary),
                  tuple(map(text_of, ffi.unpack(report.problems, report.problems_count))))


def whoami(client: Owned, timeout: Optional[float]) -> Steps[str]:
    answer = yield from read(client, "whoami", lambda native, _, ms, note:
                             lib.lockd_whoami_async(native, ms, ANSWERED, note), timeout)
    return text_of(answer.principal)

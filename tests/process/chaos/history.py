# SPDX-License-Identifier: Apache-2.0
"""history.py -- what the clients of a group recorded, and the rules for the workload `moves`.

Each line of a history has the members of a Call, but for the process:

    kind       word                     number
    append     its unique value
    read                                the counter's value
    increment                           the value to be written
    acquire    the lock
    hold       the lock                 the token.  The holder relied on it from start to end.
    own        a call that needs the session's own lock or handle
    probe      a call that waits for no other client
    event      how many changes         the counter's value
    gap
    watch      "set", or "alive" at the end
"""

from __future__ import annotations

import bisect
import collections
import dataclasses
import itertools
import os
import pathlib
from collections.abc import Iterable, Iterator
from typing import NamedTuple


class Call(NamedTuple):
    """Times are nanoseconds of CLOCK_MONOTONIC."""

    process: int
    kind: str
    directory: int
    start: int
    end: int
    outcome: str  # Of enum lockd_rc, such as "ok" or "no_node".
    word: str
    number: int


class Loss(NamedTuple):
    """A directory was in a cell that was destroyed and restored.  The restored cell has all writes
    that ended before `kept_until`, and none that began after `lost_from`.  Both are 0 if the
    directory arrived after the backup."""

    kept_until: int
    lost_from: int
    readmitted: int  # The restored cell served nothing before this time.


@dataclasses.dataclass
class History:
    calls: list[Call]
    logs: dict[int, list[str]]  # The appended values that each directory has at the end.
    losses: dict[int, Loss]
    outage: tuple[int, int] | None  # From the end of a cell until all works again.


def read_calls(process: int, path: pathlib.Path, last_bytes: int | None = None) -> list[Call]:
    """The complete lines of a client's history, or of its end."""
    with open(path, "rb") as file:
        if last_bytes is not None and path.stat().st_size > last_bytes:
            file.seek(-last_bytes, os.SEEK_END)
            file.readline()
        lines = file.read().decode().split("\n")[:-1]
    calls = []
    for line in lines:
        kind, directory, start, end, rc, word, number = line.split()
        outcome = rc.removeprefix("LOCKD_").removeprefix("E_").lower()
        calls.append(Call(process, kind, int(directory), int(start), int(end), outcome, word,
                          int(number)))
    return calls


def longest_probe_ms(calls: Iterable[Call], directory: int, start: int, end: int) -> float | None:
    """The pause of a directory's clients: the longest of the probes that overlap this time."""
    return max(((call.end - call.start) / 1e6 for call in calls if call.kind == "probe"
                and call.directory == directory and call.start < end and call.end > start),
               default=None)


def violations(history: History) -> list[str]:
    """Each begins with the name of its rule."""
    directories = collections.defaultdict(list)
    for call in history.calls:
        directories[call.directory].append(call)
    found: list[str] = []
    for directory, calls in sorted(directories.items()):
        loss = history.losses.get(directory)
        found += check_outcomes(calls, history.outage, loss)
        found += check_locks(calls)
        found += check_watches(calls, loss)
        if loss is not None:
            found += check_counter([call for call in calls if call.end < loss.readmitted])
            calls = list(surviving(calls, loss))
        found += check_counter(calls)
        found += check_log(calls, history.logs[directory])
    return found


def surviving(calls: list[Call], loss: Loss) -> Iterator[Call]:
    """The calls as the restored cell must reflect them."""
    for call in calls:
        if call.end < loss.kept_until or call.end >= loss.readmitted:
            yield call
        elif call.start < loss.lost_from and call.outcome in ("ok", "unknown"):
            yield call._replace(outcome="unknown")


# The outcomes besides "ok" that other clients can cause.  A try gives up on a cell without a
# master after a second, and the session that is to be abandoned has a very short lease.
REFUSALS = {
    ("increment", "-"): {"conflict"},
    ("acquire", "kept"): {"locked", "lock_delay", "unavailable", "unknown", "expired", "timeout"},
}


def check_outcomes(calls: list[Call], outage: tuple[int, int] | None,
                   loss: Loss | None) -> Iterator[str]:
    """Moves and fail-overs make no call fail.  A destroyed cell makes only calls to its own
    directories fail."""
    for call in calls:
        if call.outcome == "ok" or call.outcome in REFUSALS.get((call.kind, call.word), ()):
            continue
        if loss is None or outage is None or call.end < outage[0] or call.start > outage[1]:
            yield f"{'holder lost' if call.kind == 'own' else 'call failed'}: {call}"


def check_locks(calls: list[Call]) -> Iterator[str]:
    """These rules also hold across a restore."""
    holdings = sorted((call for call in calls if call.kind == "hold"),
                      key=lambda call: (call.word, call.start))
    for before, after in zip(holdings, holdings[1:]):
        if before.word == after.word and after.start < before.end:
            yield f"held twice: {before} and {after}"
        if before.word == after.word and after.number <= before.number:
            yield f"token fell: {before}, then {after}"


def check_counter(calls: list[Call]) -> Iterator[str]:
    increments = [call for call in calls if call.kind == "increment"]
    acknowledged: dict[int, Call] = {}
    for call in increments:
        if call.outcome == "ok" and acknowledged.setdefault(call.number, call) is not call:
            yield f"increment lost: {acknowledged[call.number]} and {call}"

    possible = {0} | {call.number for call in increments if call.outcome in ("ok", "unknown")}
    certain = sorted((call for call in calls if call.kind in ("read", "increment")
                      and call.outcome == "ok"), key=lambda call: call.end)
    ends = [call.end for call in certain]
    highest = [0, *itertools.accumulate((call.number for call in certain), max)]
    for call in certain:
        if call.number not in possible:
            yield f"value from nowhere: {call}"
        if call.number < (known := highest[bisect.bisect_left(ends, call.start)]):
            yield f"stale read: {call}, after the counter was {known}"


def check_log(calls: list[Call], log: list[str]) -> Iterator[str]:
    appends = {call.word: call for call in calls if call.kind == "append"}
    counts = collections.Counter(log)
    for word, count in counts.items():
        if count > 1:
            yield f"done twice: {appends.get(word, word)}"
        if word not in appends or appends[word].outcome not in ("ok", "unknown"):
            yield f"write from nowhere: {appends.get(word, word)}"
    for call in appends.values():
        if call.outcome == "ok" and call.word not in counts:
            yield f"write lost: {call}"


def check_watches(calls: list[Call], loss: Loss | None) -> Iterator[str]:
    """A watch reports each increment once, or a gap.  Only a restore lets it go back."""
    last: dict[int, Call] = {}
    gaps: set[int] = set()
    for call in calls:
        if call.kind == "gap":
            gaps.add(call.process)
        elif call.kind == "event":
            before = last.get(call.process)
            if before is None:
                pass
            elif call.process not in gaps:
                if call.number != before.number + int(call.word):
                    yield f"event missed: {before}, then {call}"
            elif call.number <= before.number and not (
                    loss is not None and before.end < loss.readmitted <= call.end):
                yield f"event repeated: {before}, then {call}"
            last[call.process] = call
            gaps.discard(call.process)

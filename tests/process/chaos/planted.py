# SPDX-License-Identifier: Apache-2.0
"""planted.py -- plants faults in a history that has passed, to show that each rule can fail."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator

from chaos.history import Call, History, violations

# faults() needs a successful call of each kind, in a directory that has lost nothing.
NEEDED = ("hold", "append", "increment", "event", "own", "read")


def with_calls(history: History, *calls: Call) -> History:
    return dataclasses.replace(history, calls=[*history.calls, *calls])


def with_log(history: History, directory: int, log: list[str]) -> History:
    return dataclasses.replace(history, logs={**history.logs, directory: log})


def faults(history: History) -> Iterator[tuple[str, History]]:
    """The rule that must fail, and the history with the fault."""

    def last(kind: str) -> Call:
        return max((call for call in history.calls if call.kind == kind and call.outcome == "ok"
                    and call.directory not in history.losses), key=lambda call: call.start)

    end = max(call.end for call in history.calls)
    later = {"start": end + 1, "end": end + 2}
    hold, append, increment, event = map(last, ("hold", "append", "increment", "event"))
    yield "held twice", with_calls(
        history, hold._replace(start=hold.end - 1, number=hold.number + 1))
    yield "token fell", with_calls(history, hold._replace(**later, number=hold.number - 1))
    yield "holder lost", with_calls(history, last("own")._replace(outcome="not_held"))
    yield "call failed", with_calls(history, last("read")._replace(outcome="no_node"))
    yield "increment lost", with_calls(history, increment._replace(process=-1))
    read = increment._replace(kind="read", **later)
    yield "stale read", with_calls(history, read._replace(number=read.number - 1))
    yield "value from nowhere", with_calls(history, read._replace(number=read.number + 1000))
    event = event._replace(process=-1)  # A real watch may have ended with a gap.
    yield "event missed", with_calls(history, event, event._replace(number=event.number + 1000))
    yield "event repeated", with_calls(history, event, event._replace(kind="gap"), event)

    log = history.logs[append.directory]
    yield "done twice", with_log(history, append.directory, [*log, append.word])
    yield "write lost", with_log(history, append.directory,
                                 [word for word in log if word != append.word])
    yield "write from nowhere", with_log(history, append.directory, [*log, "never sent"])
    for directory, loss in history.losses.items():
        yield from faults_of_restore(history, directory, [
            call for call in history.calls if call.directory == directory
            and call.kind == "append" and call.outcome == "ok" and call.end < loss.readmitted])


def faults_of_restore(history: History, directory: int,
                      appends: list[Call]) -> Iterator[tuple[str, History]]:
    """The restored cell has one write too few, or one too many."""
    loss, log = history.losses[directory], history.logs[directory]
    for call in [call for call in appends if call.end < loss.kept_until][-1:]:
        yield "write lost", with_log(history, directory,
                                     [word for word in log if word != call.word])
    for call in [call for call in appends if call.start > loss.lost_from][:1]:
        yield "write from nowhere", with_log(history, directory, [*log, call.word])


def check(history: History) -> int:
    """Fails unless the checker finds each fault.  Returns their number."""
    count = 0
    for count, (rule, faulty) in enumerate(faults(history), 1):
        found = violations(faulty)
        assert any(text.startswith(rule) for text in found), f"not found: {rule}; only {found}"
    return count

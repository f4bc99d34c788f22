# SPDX-License-Identifier: Apache-2.0
"""watches.py -- the watches of a scripted cell, and the history from which they resume.

The only changes are the writes that a scenario makes.  Locks cause no events.
"""

from __future__ import annotations

import dataclasses
from typing import TYPE_CHECKING, Protocol

from protocol import Members, Refused, Request

if TYPE_CHECKING:
    from cell import Cell

# A place in the history: a revision, and how many of its changes lie before that place.
Position = tuple[int, int]
ALL = 2**32 - 1


class Listener(Protocol):
    """A client's connection."""

    def notify(self, method: str, params: Members) -> None: ...

    def is_open(self) -> bool: ...


@dataclasses.dataclass
class Watch:
    listener: Listener
    params: Members
    position: Position  # It has reported the changes up to here.

    def covers(self, name: str) -> bool:
        watched, scope = self.params["name"], self.params.get("scope", "node")
        if "content" not in self.params.get("kinds", ["content"]):
            return False
        if scope == "children":
            return bool(name.rpartition("/")[0] == watched)
        return name == watched or (scope == "subtree" and name.startswith(f"{watched}/"))


class Watches:
    def __init__(self, cell: Cell) -> None:
        self.cell = cell
        self.watches: dict[tuple[Listener, int], Watch] = {}
        self.history: list[tuple[Position, Members]] = []
        self.floor = 0  # The history has the changes after this revision.
        self.lag = 0  # So many revisions seem to pass while a new watch is being added.
        self.limit: Position | None = None  # The changes after it aren't reported yet.

    # ------------------------------------------------------------ what the scenario does

    def write(self, *names: str, kind: str = "written") -> list[Members]:
        """Changes these files in one revision, and returns the events."""
        self.cell.revision += 1
        revision = self.cell.revision
        events = [{"kind": kind, "revision": revision, "name": self.cell.full_name(name),
                   "node_kind": "file", "instance": 2 + number, "modified_ms": 0,
                   "principal": "local", "generation": revision, "size": 0}
                  for number, name in enumerate(names)]
        self.history += [((revision, number), event) for number, event in enumerate(events, 1)]
        for watch in self.watches.values():
            self._report(watch)
        return events

    def forget_history(self) -> None:
        self.floor, self.history = self.cell.revision, []

    def progress(self) -> None:
        self.notify("watch.progress", {"revision": self.cell.revision,
                                       "cursor": self._cursor((self.cell.revision, ALL))})

    def notify(self, method: str, params: Members) -> None:
        """Sends a notification on each connection that has watches."""
        for listener in {listener for listener, _ in self.watches}:
            listener.notify(method, params)

    def end(self, master: Members) -> None:
        """The master has changed.  `master` has its id and address, if there is one."""
        self.notify("watch.end", {"code": "not_master", **master})
        self.watches.clear()

    def move_away(self) -> None:
        for watch in self.watches.values():
            self._send(watch, {"kind": "moved", "revision": self.cell.revision}, None)
        self.watches.clear()

    def is_watched(self) -> bool:
        return any(listener.is_open() for listener, _ in self.watches)

    # ------------------------------------------------------------------- serving

    def serve(self, request: Request, listener: Listener) -> Members:
        """Executes watch.add or watch.remove.  The first events precede the answer."""
        watches = request.params["watches"]
        if request.method == "watch.remove":
            for number in watches:
                self.watches.pop((listener, number), None)
            return self.cell.result()
        watches = [{**params, "name": self.cell.full_name(params["name"])} for params in watches]
        try:
            self.cell.route()
        except Refused:
            if any("cursor" in params for params in watches):
                raise
            self.watches.update({(listener, params["watch"]): Watch(listener, params, (0, 0))
                                 for params in watches})
            self.move_away()
            return self.cell.result()
        start = (self.cell.revision - self.lag, ALL)
        for params in watches:
            self._add(listener, params, start)
        answer = self.cell.result()
        answer["result"]["revision"] = min(start[0], *(params.get("from", start[0])
                                                       for params in watches))
        if any(params.get("cursor") == "" and "from" not in params for params in watches):
            answer["result"]["cursor"] = self._cursor(start)
        return answer

    def _add(self, listener: Listener, params: Members, start: Position) -> None:
        cursor = params.get("cursor", "")
        if cursor:
            start = (int(cursor[16:32], 16), int(cursor[32:], 16))
        elif "from" in params:
            start = (params["from"], ALL)
        watch = self.watches[listener, params["watch"]] = Watch(listener, params, start)
        newest = (self.cell.revision, ALL)
        if cursor[:16] not in ("", self.cell.id) or not (self.floor, ALL) <= start <= newest:
            self._send(watch, {"kind": "gap", "revision": self.cell.revision}, newest)
        self._report(watch)

    def _report(self, watch: Watch) -> None:
        for position, event in self.history:
            if watch.position < position <= (self.limit or position) and \
                    watch.covers(event["name"]):
                contents = {name: "" for name in ("content", "old_content")
                            if watch.params.get(name)}
                self._send(watch, {**event, **contents}, position)

    def _send(self, watch: Watch, event: Members, position: Position | None) -> None:
        if position is not None:
            watch.position = position
            if "cursor" in watch.params:
                event = {**event, "cursor": self._cursor(position)}
        watch.listener.notify("watch.event", {"watch": watch.params["watch"], "event": event})

    def _cursor(self, position: Position) -> str:
        return f"{self.cell.id}{position[0]:016x}{position[1]:016x}"

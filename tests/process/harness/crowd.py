# SPDX-License-Identifier: Apache-2.0
"""crowd.py -- fills a cell with more nodes, claims or quotas than fit into a page of a list."""

from __future__ import annotations

import itertools
from typing import Any, Iterable, Sequence

from harness.cell import Cell

Request = tuple[str, dict[str, Any]]
WINDOW = 200  # Requests on their way; fewer than a session may leave unacknowledged.


class Crowd:
    """One connection to the master, with any number of sessions that last a minute."""

    def __init__(self, cell: Cell, principal: str | None = None) -> None:
        self.connection = cell.master().connect(timeout=60, principal=principal)
        self.numbers: dict[str, int] = {}  # The last request of each session.
        self.waiting: dict[str, int] = {}  # Its first acquire that waits.

    def __enter__(self) -> Crowd:
        return self

    def __exit__(self, *_: Any) -> None:
        self.connection.close()

    def run(self, requests: Iterable[Request]) -> list[Any]:
        """Returns the results in the order of the requests, all of which must succeed."""
        results = []
        iterator = iter(requests)
        while batch := list(itertools.islice(iterator, WINDOW)):
            floors = dict(self.numbers) if len(self.numbers) < WINDOW else {}
            answers = {self._send(method, params, floors): None for method, params in batch}
            missing = len(answers)
            while missing:
                answer = self.connection.answer()
                if answer["id"] in answers:  # Else an acquire has ended its wait.
                    assert "result" in answer, answer
                    answers[answer["id"]] = answer["result"]
                    missing -= 1
            results += answers.values()
        return results

    def _send(self, method: str, params: dict[str, Any], floors: dict[str, int]) -> int:
        session = params.get("session")
        if session is not None:
            self.numbers[session] = self.numbers.get(session, 0) + 1
            floor = min(floors.get(session, 0), self.waiting.get(session, 1 << 50) - 1)
            params = {**params, "request": self.numbers[session], "ack": [floor]}
        return int(self.connection.request(method, **params))

    def sessions(self, count: int) -> list[str]:
        opened = self.run(("session.open", {"lease_ms": 60000, "label": f"s{i}"})
                          for i in range(count))
        return [result["session"] for result in opened]

    def hold(self, claims: Iterable[tuple[str, str]], **params: Any) -> list[Any]:
        """Each (session, name) acquires a lock, under a handle of its own."""
        return self.run(("lock.acquire", {"session": session, "name": f"/ls/local/{name}",
                                          "create": True, "handle": i, **params})
                        for i, (session, name) in enumerate(claims))

    def wait(self, claims: Sequence[tuple[str, str]]) -> None:
        """Each (session, name) joins a lock's queue.  A connection has at most 16,384 waits."""
        for i, (session, name) in enumerate(claims):
            self.waiting.setdefault(session, self.numbers.get(session, 0) + 1)
            self._send("lock.acquire", {"session": session, "name": f"/ls/local/{name}",
                                        "handle": 1_000_000 + i}, {})
            if i % WINDOW == 0 or i + 1 == len(claims):
                self.sessions(1)  # Commands of a connection are executed in their order.

    def directories(self, names: Iterable[str]) -> None:
        self.run(("node.create", {"name": f"/ls/local/{name}", "kind": "directory"})
                 for name in names)

    def files(self, names: Iterable[str], content: str = "x") -> None:
        self.run(("node.put", {"name": f"/ls/local/{name}", "content": content})
                 for name in names)

    def quotas(self, names: Sequence[str]) -> None:
        self.directories(names)
        self.run(("cell.configure", {"name": f"/ls/local/{name}", "nodes": 5, "bytes": 7})
                 for name in names)

# SPDX-License-Identifier: Apache-2.0
"""What a program learns about its session."""

from __future__ import annotations

import asyncio
import queue
from typing import Any, List

import pytest
from harness.cell import Cell, Replica
from harness.tap import wait_for
from sessions import sessions

import lockd
import lockd.aio


def end(replica: Replica, session: str) -> None:
    assert replica.cell.admin("sessions", "end", session).returncode == 0


def test_status_follows_the_session(cell: Cell) -> None:
    with lockd.connect(cell.endpoints, lease=60) as client:
        client.exists("session")
        assert client.session == lockd.SessionStatus("", lockd.SessionState.NONE, 0.0)
        opened = client.open_session()
        assert opened.state == "safe" and 0 < opened.valid_for <= 60
        assert client.session.id == client.open_session().id == opened.id
        assert opened.id in sessions(cell)
    assert client.session.state == "closed" and opened.id not in sessions(cell)


def test_callback_gets_each_session_in_order(cell: Cell, replica: Replica) -> None:
    told: List[lockd.SessionStatus] = []

    def on_session(status: lockd.SessionStatus) -> None:
        told.append(status)
        raise ValueError("this doesn't stop the reports")

    with lockd.connect(cell.endpoints, lease=60, on_session=on_session) as client:
        first = client.open_session().id
        wait_for("the first report", lambda: told)
        end(replica, first)
        client.put("session/a", "x")
        second = client.session.id
        wait_for("the new session", lambda: len(told) == 3)
    wait_for("the last report", lambda: len(told) == 4)
    assert [(status.id, status.state) for status in told] == [
        (first, "safe"), (first, "expired"), (second, "safe"), (second, "closed")]


def test_callback_reports_an_outage(cell: Cell, replica: Replica) -> None:
    told: queue.Queue[lockd.SessionStatus] = queue.Queue()
    with lockd.connect(cell.endpoints, lease=1, on_session=told.put) as client:
        client.open_session()
        replica.pause()
        while told.get().state != "jeopardy":
            pass
        assert (client.session.state, client.session.valid_for) == ("jeopardy", 0)
        replica.resume()


def test_asyncio_has_the_same(cell: Cell, replica: Replica) -> None:
    async def work() -> None:
        told: asyncio.Queue[lockd.SessionStatus] = asyncio.Queue()
        async with lockd.aio.connect(cell.endpoints, lease=60,
                                     on_session=told.put_nowait) as client:
            assert client.session.state == "none"
            end(replica, (await client.open_session()).id)
            await client.put("session/b", "x")
        assert [(await told.get()).state for _ in range(4)] == ["safe", "expired", "safe", "closed"]

    asyncio.run(work())


def test_callback_must_be_a_plain_function() -> None:
    async def coroutine(_: object) -> None:
        pass

    wrong: Any
    for wrong in ("print", coroutine):
        with pytest.raises(TypeError, match="on_session must be"):
            lockd.aio.connect(on_session=wrong)

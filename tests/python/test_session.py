# SPDX-License-Identifier: Apache-2.0
"""What a program learns about its session."""

from __future__ import annotations

import asyncio
import math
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


@pytest.mark.parametrize("timeout", [None, math.inf])
def test_a_cell_object_without_a_timeout(connect: Any, cell: Cell, top: str, timeout: Any) -> None:
    client = connect(cell.endpoints, timeout=timeout, cache=True)
    term = client.elect(f"{top}/leader", "one").acquire()
    term.proclaim("two")
    assert client.leader(f"{top}/leader").value == "two"
    registration, mirror = client.register(f"{top}/service", "up"), client.mirror(top)
    client.put(f"{top}/file", "1")
    assert client.get(f"{top}/file").text == mirror.file("file").text == "1"
    assert client.health()
    registration.close()
    term.release()
    session = client.session.id
    client.close()
    assert session not in sessions(cell)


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


def test_grace_ends_a_session_in_jeopardy(connect: Any, cell: Cell, replica: Replica) -> None:
    """With the default, that would take longer than wait_for() does."""
    client = connect(cell.endpoints, lease=1, grace=0.01, timeout=60)
    client.open_session()
    replica.pause()
    wait_for("the expiry", lambda: client.session.state == "expired")
    replica.resume()


def test_client_options_reach_the_library(connect: Any, endpoints: str) -> None:
    client = connect(endpoints, lease=60, connect_timeout=7, clock_drift=0.2)
    assert 0 < client.open_session().valid_for <= 60 * 0.8
    assert client._options.to_native([]).connect_ms == 7000


@pytest.mark.parametrize("name", ["grace", "connect_timeout", "clock_drift"])
def test_wrong_option_is_refused(name: str) -> None:
    wrong: Any
    for wrong in (0, -1, 1e9, math.nan, math.inf, None, "1"):
        with pytest.raises(lockd.Invalid if isinstance(wrong, (int, float)) else TypeError,
                           match=name):
            lockd.connect(**{name: wrong})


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

# SPDX-License-Identifier: Apache-2.0
"""A program that reaches only a follower."""

from __future__ import annotations

from typing import Any

import pytest
from harness.cell import STEADY, Cell
from harness.hidden import hidden, were_tried
from harness.tap import wait_for

WAIT = 30


def test_only_given(connect: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    with Cell(plain=True, **STEADY) as servers:
        servers.start()
        with hidden(servers, silent=True) as holes:
            follower, other = servers.followers()
            by_argument = connect(follower.client, only_given=True)
            monkeypatch.setenv("LOCKD_ONLY_GIVEN", "1")
            by_variable = connect(follower.client)
            monkeypatch.setenv("LOCKD_ONLY_GIVEN", "off")
            for cell in (by_argument, by_variable):
                cell.put("file", "1")
                cell.lockctl("put", "file", "2")
                assert cell.health(WAIT).verdict == "healthy"
            assert not were_tried(holes)

            learning = connect(follower.client)
            assert learning.health(WAIT).verdict == "healthy"
            assert were_tried(holes)
            other.kill()
            for cell in (by_argument, learning):
                wait_for("a weak cell", lambda at=cell: at.health(WAIT).verdict == "weak", WAIT)
            for cell in (by_argument, by_variable, learning):
                cell.close()

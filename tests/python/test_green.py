# SPDX-License-Identifier: Apache-2.0
"""The package under gevent and eventlet.  A patch is final, so greenlets.py has the steps."""

from __future__ import annotations

import os
import pathlib
import subprocess
import sys

import pytest
from harness.cell import Cell
from sessions import sessions, wait_closed

PROGRAM = pathlib.Path(__file__).with_name("greenlets.py")
# The scenarios for which the time of the patch matters.
SOME = ("greenlets_exclude_each_other", "streams_let_others_run", "mirror_shows_own_writes",
        "real_threads_work_beside_greenlets", "loss_reaches_greenlets", "lockctl_lets_others_run")


@pytest.mark.parametrize("when", ["import", "use", "fork"])
@pytest.mark.parametrize("kind", ["gevent", "eventlet"])
def test_patched_program(cell: Cell, kind: str, when: str) -> None:
    before = sessions(cell)
    done = subprocess.run(
        [sys.executable, "-W", "ignore::DeprecationWarning",  # Of eventlet, and of os.fork().
         PROGRAM, kind, when, *(() if when == "import" else SOME)],
        stdin=subprocess.DEVNULL, capture_output=True, text=True,
        env={**os.environ, "LOCKD_ENDPOINTS": cell.endpoints, "EVENTLET_NO_GREENDNS": "yes"})
    assert (done.returncode, done.stderr) == (0, ""), done.stdout + done.stderr
    wait_closed(cell, before)

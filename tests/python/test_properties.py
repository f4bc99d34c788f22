# SPDX-License-Identifier: Apache-2.0
"""Random calls from several threads or tasks on one session.

tests/process/properties/rounds.py has the method, and callers.py makes the calls.
"""

from __future__ import annotations

import faulthandler
import os
import pathlib
import sys

import pytest
from properties import rounds

SITUATIONS = {
    "threads": set(),
    "asyncio": {"acquire: interrupted", "delete: interrupted", "free: interrupted"},
}


@pytest.fixture(scope="module")
def cells():
    with rounds.cells() as both:
        yield both


@pytest.mark.parametrize("kind", SITUATIONS)
def test_callers_that_share_a_session_hold_what_the_model_says(cells, kind):
    faulthandler.cancel_dump_traceback_later()  # Each wait of a run has a limit of its own.
    command = [sys.executable, "-B", pathlib.Path(__file__).with_name("callers.py"), kind]
    rounds.run_seeds(*cells, kind, command, os.environ, SITUATIONS[kind])

# SPDX-License-Identifier: Apache-2.0
"""programs.py -- the programs under test, which the test's arguments name, and how to run them."""

from __future__ import annotations

import atexit
import contextlib
import os
import pathlib
import signal
import subprocess
import sys
import time
from typing import Any, ItemsView, Mapping

from harness.tap import PATIENCE

LOCKD = pathlib.Path(sys.argv[1]).resolve() if len(sys.argv) > 1 else None
LOCKCTL = pathlib.Path(sys.argv[2]).resolve() if len(sys.argv) > 2 else None
BUILD = LOCKD.parents[1] if LOCKD else None

# What tells lockctl and the Python package who they are.
IDENTITY_VARIABLES = ("LOCKD_CA", "LOCKD_CERT", "LOCKD_KEY", "LOCKD_CREDENTIAL_FILE")


class _Environment(dict[str, str]):
    """A dict that one thread can start a program with, while another thread's cell changes it."""

    def items(self) -> ItemsView[str, str]:  # type: ignore[override]
        return self.copy().items()


# For all programs that a test starts.  While a cell exists, this has the identity of its user, so
# copy it when a program starts, not earlier.
ENVIRONMENT = _Environment({
    **os.environ,
    # With its default quarantine, the sanitizer would dominate every measurement of memory.
    "ASAN_OPTIONS": "exitcode=99:quarantine_size_mb=8:verify_asan_link_order=0:handle_sigill=1",
    "UBSAN_OPTIONS": "halt_on_error=1:exitcode=99:print_stacktrace=1",
    # Marks the processes of this test program, in whatever session they end up.
    "STARTED_BY_TEST": f"{os.getpid()}.{time.monotonic_ns()}",
})
# Meson sets MALLOC_PERTURB_: malloc() would fill every allocation, which takes a replica seconds.
for _name in (*IDENTITY_VARIABLES, "LOCKD_ENDPOINTS", "LOCKD_TLS_NAME", "XDG_STATE_HOME",
              "LOCKD_ONLY_GIVEN", "MALLOC_PERTURB_"):
    ENVIRONMENT.pop(_name, None)


def _kill_leftovers(owner: int, mark: bytes) -> None:
    """Kills the processes that the test program has started, and all that these have started."""
    found = os.getpid() == owner  # A forked child of the program leaves them alone.
    while found:
        found = False
        for path in pathlib.Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if mark in (path / "environ").read_bytes().split(b"\0"):
                    os.kill(int(path.name), signal.SIGKILL)
                    found = True


atexit.register(_kill_leftovers, os.getpid(),
                f"STARTED_BY_TEST={ENVIRONMENT['STARTED_BY_TEST']}".encode())


def export(identity: Mapping[str, str]) -> dict[str, str]:
    """Replaces the identity in ENVIRONMENT, and returns the previous one."""
    previous = {name: ENVIRONMENT.pop(name) for name in IDENTITY_VARIABLES if name in ENVIRONMENT}
    ENVIRONMENT.update(identity)
    return previous


def environment(identity: Mapping[str, str]) -> dict[str, str]:
    """A copy of ENVIRONMENT with a different identity."""
    others = {name: value for name, value in ENVIRONMENT.items() if name not in IDENTITY_VARIABLES}
    return {**others, **identity}


def run(*command: Any, timeout: float = 20, stdin: bytes = b"",
        identity: Mapping[str, str] | None = None) -> subprocess.CompletedProcess[bytes]:
    """Runs a command until it exits; input and output are bytes."""
    return subprocess.run(
        [str(part) for part in command], input=stdin, capture_output=True,
        timeout=PATIENCE * timeout, env=ENVIRONMENT if identity is None else environment(identity),
        check=False)

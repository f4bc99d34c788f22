# SPDX-License-Identifier: Apache-2.0
"""Gives the tests of the Python package cells of real daemons, and prints their results as TAP.

    /usr/bin/python3 -m pytest tests/python                   # tests build/
    LOCKD_BUILD=build-gcc /usr/bin/python3 -m pytest tests/python -k get

A test that takes `endpoints` can use a cell of one replica.  Tests share it, so each needs names
of its own.  `cell` is that cell's harness.cell.Cell, and `three` a cell of three replicas, which
the test may kill.  `group` has two cells.  All are protected, and the environment has the identity
of their ordinary user.  Programs that a test starts inherit that, and find the package, too.
`temporary` is a plain cell of lockd.testing, which can expire a session at once.

TAP replaces pytest's own output if that is off, as it is when meson runs the tests.
"""

from __future__ import annotations

import ctypes
import faulthandler
import os
import pathlib
import signal
import socket
import sys
from typing import Any, Iterator

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD = pathlib.Path(os.environ.get("LOCKD_BUILD", ROOT / "build")).resolve()
PACKAGE = str(BUILD / "libclient" / "python")
sys.path[:0] = [PACKAGE, str(ROOT / "tests" / "process")]
os.environ["PYTHONPATH"] = PACKAGE
sys.argv[1:] = [str(BUILD / "lockd" / "lockd"), str(BUILD / "tools" / "lockctl")]  # The harness's.

from documented import checked_calls, documented_errors  # noqa: F401; they are fixtures.
from harness.cell import ENVIRONMENT, Cell, Replica, shared_cell
from harness.group import Group
from harness.tap import PATIENCE
from shells import connect, top  # noqa: F401
from lockd.testing import TemporaryCell

ENVIRONMENT.pop("LD_PRELOAD", None)  # The sanitizer's library is for Python; lockd has its own.
for _name in set(os.environ) - set(ENVIRONMENT):
    if _name.startswith("LOCKD_"):  # They are meant for a different cell.
        del os.environ[_name]
os.environ["LOCKD_PROGRAM"] = sys.argv[1]
os.environ["PATH"] = f"{BUILD / 'tools'}:{os.environ['PATH']}"

# A forked child that hangs must end with this process, or the reader of its output would wait.
PR_SET_PDEATHSIG = 1
LIBC = ctypes.CDLL(None)
os.register_at_fork(after_in_child=lambda: LIBC.prctl(PR_SET_PDEATHSIG, signal.SIGKILL))

NONE = (None, None, None)
FAILURE = pytest.StashKey[Any]()
STDERR = pytest.StashKey[int]()


# -------------------------------------------------------------------- cells


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Iterator[None]:
    outcome: Any = yield
    item.stash[FAILURE] = outcome.excinfo or NONE


def become_user(cell: Cell, request: pytest.FixtureRequest) -> None:
    """Lasts until the end of the test."""
    monkeypatch = request.getfixturevalue("monkeypatch")
    for name, value in cell.identity().items():
        monkeypatch.setenv(name, value)
    # A try may take this long to open its session.  A second is too short for a busy machine.
    monkeypatch.setattr("lockd.core.TRY", PATIENCE * 10.0)


def running(count: int, request: pytest.FixtureRequest) -> Iterator[Cell]:
    """After a failure, the harness shows the logs of the cell, and the next test gets a new one."""
    context = shared_cell(count)
    cell = context.__enter__()
    become_user(cell, request)
    yield cell
    context.__exit__(*request.node.stash.get(FAILURE, NONE))


@pytest.fixture
def cell(request: pytest.FixtureRequest) -> Iterator[Cell]:
    yield from running(1, request)


@pytest.fixture
def three(request: pytest.FixtureRequest) -> Iterator[Cell]:
    yield from running(3, request)


@pytest.fixture
def endpoints(cell: Cell) -> str:
    return cell.endpoints


@pytest.fixture
def temporary(monkeypatch: pytest.MonkeyPatch) -> Iterator[TemporaryCell]:
    monkeypatch.setattr("lockd.core.TRY", PATIENCE * 10.0)
    with TemporaryCell() as cell:
        yield cell


@pytest.fixture(scope="module")
def shared_group() -> Iterator[Group]:
    with Group("east", "west") as group:
        group.form()
        yield group


@pytest.fixture
def group(shared_group: Group, request: pytest.FixtureRequest) -> Group:
    become_user(shared_group.root, request)
    return shared_group


# ----------------------------------------------------------------- failures


@pytest.fixture
def nowhere() -> Iterator[str]:
    """An address that refuses connections."""
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{unused.getsockname()[1]}"


@pytest.fixture
def replica(cell: Cell) -> Iterator[Replica]:
    """The only one.  The test may pause it."""
    replica = cell.master()
    yield replica
    replica.resume()


class Outage:
    """Makes a lock get lost at a chosen moment, while its session survives.

    A short lease can't do that: on a busy machine it may expire at any time.  So the session has a
    long one, and the outage widens the margin before its end in which locks count as lost."""

    def __init__(self, replica: Replica) -> None:
        self.replica = replica
        self.session: Any = None
        self.margin = 0.0

    def begin(self, held: Any, margin: float = 0.05) -> None:
        """After `margin` seconds, the package gives the lost lock back."""
        self.replica.pause()
        self.session, link = held._lock.session, held._link
        self.margin, self.session.margin = self.session.margin, self.session.valid_for - 0.05
        held._margin = margin
        (link._look if hasattr(link, "loop") else link._wake)()  # Sets the timer again.

    def end(self) -> None:
        self.session.margin = self.margin
        self.replica.resume()


@pytest.fixture
def outage(replica: Replica) -> Outage:
    return Outage(replica)


# ------------------------------------------------------------------ results


def pytest_configure(config: pytest.Config) -> None:
    config.stash[STDERR] = os.dup(2)  # pytest redirects it during a test.
    if config.pluginmanager.is_blocked("terminalreporter"):
        config.pluginmanager.register(Tap())


@pytest.fixture(autouse=True)
def limit(pytestconfig: pytest.Config) -> Iterator[None]:
    """A test that hangs, even in C, ends the program, which prints where each thread was."""
    faulthandler.dump_traceback_later(PATIENCE * 60, exit=True, file=pytestconfig.stash[STDERR])
    yield
    faulthandler.cancel_dump_traceback_later()


class Tap:
    """Prints a line for each test, and why it failed on standard error."""

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.failed:
            print(report.longreprtext, file=sys.stderr)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.when != "call" and report.passed:
            return  # Only the test itself counts, unless something around it has failed.
        name = report.nodeid.partition("::")[2].replace("test_", "", 1).replace("_", " ")
        if report.failed:
            print(name, report.longreprtext, sep=":\n", file=sys.stderr)
        reason = f" # SKIP {report.longrepr[2][9:]}" if isinstance(report.longrepr, tuple) else ""
        print(f"{'not ok' if report.failed else 'ok'} - {name}{reason}", flush=True)

# SPDX-License-Identifier: Apache-2.0
"""lockd.testing: its faults are real, and a user's tests reach no other cell and leave nothing."""

from __future__ import annotations

import asyncio
import contextlib
import os
import pathlib
import signal
import subprocess
import sys
from typing import Any, Iterator

import pytest
from harness.tap import wait_for

import lockd
import lockd.aio
from lockd.testing import TemporaryCell

HOLDER = """
import lockd
try:
    with lockd.connect(lease=6).lock("order") as held:
        print("holds", flush=True)
        held.lost.wait()
except lockd.LockLost:
    print("lost")
"""


def python(*arguments: object, **options: Any) -> subprocess.Popen[str]:
    return subprocess.Popen([sys.executable, "-B", *map(str, arguments)], stdout=subprocess.PIPE,
                            text=True, **{"stderr": subprocess.STDOUT, **options})


def processes_in(folder: pathlib.Path) -> list[str]:
    """Those whose working directory is below the folder."""
    found = []
    for link in pathlib.Path("/proc").glob("[0-9]*/cwd"):
        with contextlib.suppress(OSError):
            found += [link.parent.name] if os.readlink(link).startswith(f"{folder}/") else []
    return found


# ------------------------------------------------------------------- faults


def test_an_expired_holder_knows_it_and_another_client_gets_the_lock(temporary: TemporaryCell
                                                                     ) -> None:
    with lockd.connect(lease=60) as cell, lockd.connect() as other:
        with other.lock("bystander") as bystander:
            for _ in range(5):
                with pytest.raises(lockd.LockLost), cell.lock("order") as held:
                    temporary.kill_master()  # The client may still be reconnecting.
                    temporary.expire_session("order")
                    assert held.lost.is_set() and not other.valid(held.sequencer)
                    with other.lock("order", timeout=0) as heir:
                        assert heir.token > held.token
            assert other.valid(bystander.sequencer)


def test_sessions_are_chosen_by_holder_or_label_or_all(temporary: TemporaryCell) -> None:
    cells = [lockd.connect(label=label) for label in "abc"]
    held = [cell.lock("slots", places=3).acquire() for cell in cells]
    temporary.expire_session(held[1])
    assert [each.lost.is_set() for each in held] == [False, True, False]
    temporary.expire_session(label="c")
    assert [each.lost.is_set() for each in held] == [False, True, True]
    temporary.expire_session()
    assert held[0].lost.is_set()
    with pytest.raises(lockd.NotFound, match="no session holds the lock slots"):
        temporary.expire_session("slots")


@pytest.mark.parametrize("paused", [False, True])
def test_the_session_of_a_subprocess_expires(temporary: TemporaryCell, monkeypatch: Any,
                                             paused: bool) -> None:
    with python("-c", HOLDER, stderr=None) as holder, lockd.connect() as cell:
        assert holder.stdout.readline() == "holds\n"
        if paused:
            monkeypatch.setattr("lockd.testing.cell.OVERDUE", 0)
            holder.send_signal(signal.SIGSTOP)
        try:
            temporary.expire_session("order")
            cell.lock("order", timeout=0).acquire()
        finally:
            holder.send_signal(signal.SIGCONT)
        assert holder.stdout.read() == "lost\n"


def test_a_holder_that_has_not_noticed_is_fenced(temporary: TemporaryCell) -> None:
    with lockd.connect(lease=60) as cell:
        held = cell.lock("order").acquire()
        temporary.expire_session(held, wait=False)
        assert not cell.valid(held.sequencer) and not held.lost.is_set()
        with pytest.raises(lockd.LockLost):
            cell.put("result", "late", if_lock=held)


@pytest.mark.parametrize("on_thread", [False, True])
def test_an_expiry_ends_a_block_of_asyncio(temporary: TemporaryCell, on_thread: bool) -> None:
    async def main() -> None:
        async with lockd.aio.connect(lease=60) as cell, cell.lock("order"):
            if on_thread:
                await asyncio.to_thread(temporary.expire_session, "order")
            else:
                temporary.expire_session("order")

    with pytest.raises(lockd.LockLost):
        asyncio.run(main())


def test_a_killed_master_is_replaced_and_a_killed_cell_returns(temporary: TemporaryCell) -> None:
    with lockd.connect(lease=60) as cell, cell.lock("order") as held:
        before = temporary._serving()
        temporary.kill_master()
        assert temporary._serving()["replica"] != before["replica"]
        temporary.kill_all()
        with pytest.raises(lockd.Unavailable):
            cell.exists("order", timeout=0.1)
        with pytest.raises(lockd.Unavailable, match="call restart"):
            temporary.expire_session()
        temporary.restart()
        assert cell.valid(held.sequencer)


def test_isolated_undoes_what_a_test_has_done(temporary: TemporaryCell) -> None:
    with lockd.connect() as cell, lockd.connect() as older, older.lock("kept") as kept:
        cell.put("conf/changed", b"\xff")
        cell.put("conf/sub/deleted", "2")
        with temporary.isolated():
            cell.put("conf/changed", "3")
            cell.delete("conf/sub/deleted")
            cell.delete("conf/sub")
            cell.put("new/file", "4")
            forgotten = cell.lock("new/lock").acquire()
            temporary.kill_all()
        assert forgotten.lost.is_set() and cell.valid(kept.sequencer)
        assert [entry.name for entry in cell.list()] == ["conf", "kept"]
        assert cell.get("conf/changed").content == b"\xff"
        assert cell.get("conf/sub/deleted").text == "2"


def test_a_mirror_shows_the_restored_files_at_once(temporary: TemporaryCell) -> None:
    with lockd.connect(timeout=60) as cell, cell.mirror("conf") as conf:
        cell.put("conf/changed", "1")
        with temporary.isolated():
            cell.put("conf/changed", "2")
            cell.put("conf/new", "3")
            temporary.kill_all()
        assert dict(conf) == {"changed": "1"}


# ------------------------------------------------------------ a user's suite


class Project:
    """A user's folder, whose environment names the protected cell of the harness."""

    def __init__(self, folder: pathlib.Path, endpoints: str) -> None:
        self.folder = folder
        self.scratch = folder / ("long" * 30)  # Too long for the address of a Unix socket.
        self.scratch.mkdir()
        self.environment = {**os.environ, "LOCKD_ENDPOINTS": endpoints, "TMPDIR": str(self.scratch)}

    def start(self, *arguments: str, **files: str) -> subprocess.Popen[str]:
        for name, text in {"conftest": 'pytest_plugins = ["lockd.testing"]', **files}.items():
            (self.folder / f"{name}.py").write_text(text)
        return python(*arguments, cwd=self.folder, env=self.environment, start_new_session=True)

    def pytest(self, *arguments: str, **files: str) -> str:
        return self.start("-m", "pytest", "-W", "error::pytest.PytestWarning", *arguments,
                          **files).communicate()[0]

    def is_clean(self) -> bool:
        return not processes_in(self.scratch) and not list(self.scratch.glob("lockd-*"))


@pytest.fixture
def project(tmp_path: pathlib.Path, endpoints: str) -> Iterator[Project]:
    project = Project(tmp_path, endpoints)
    yield project
    wait_for("the end of the temporary cell", project.is_clean, 10)


SUITE = """
import os, subprocess, sys
import lockd, pytest
import app

os.environ.update(app.variables)  # As a file .env does.

@pytest.mark.parametrize("turn", range(4))
def test(lockd_cell, turn):
    assert not app.early.exists("leak")
    for cell in (app.early, app.explicit, lockd.connect()):
        cell.create("leak/", sequential=True)
    subprocess.run([sys.executable, "-c", "import lockd; lockd.connect().put('leak/child', '')"])
    assert len(app.early.list("leak")) == 4
    lockd_cell.kill_master()
"""
APP = """
import atexit, os, lockd
variables = dict(os.environ)
early, explicit = lockd.connect(), lockd.connect(os.environ["LOCKD_ENDPOINTS"])
atexit.register(early.put, "leak/at-exit", "", timeout=0.1)
"""


@pytest.mark.parametrize("arguments", [(), ("-n", "2")])
def test_a_suite_never_reaches_the_real_cell(project: Project, endpoints: str,
                                             arguments: tuple[str, ...]) -> None:
    if arguments:
        pytest.importorskip("xdist")
    output = project.pytest(*arguments, app=APP, test_app=SUITE, conftest=(
        'import app, lockd.testing\npytest_plugins = ["lockd.testing"]'))
    assert " 4 passed " in output, output
    with lockd.connect(endpoints) as real:
        assert not real.exists("leak")


def test_a_client_that_already_uses_the_real_cell_stops_the_suite(project: Project) -> None:
    files = {"test_app": "def test(): pass",
             "conftest": 'import lockd\ncell = lockd.connect()\ncell.exists("conf")\n'
                         'pytest_plugins = ["lockd.testing"]'}
    assert "is already in use" in project.pytest(**files)
    assert " 1 passed " in project.pytest("-p", "lockd.testing", **files)


def test_a_missing_program_is_explained(project: Project) -> None:
    project.environment.update(LOCKD_PROGRAM="", PATH=str(project.scratch))
    output = project.pytest()
    assert "install the Debian package lockd" in output and "Traceback" not in output, output


def test_a_program_that_fails_is_reported_with_its_output(project: Project) -> None:
    project.environment.update(LOCKD_PROGRAM="cat")
    assert "unrecognized option" in project.pytest()


def test_nothing_stays_when_pytest_is_killed(project: Project) -> None:
    test = "import time\ndef test(lockd_cell): print('runs', flush=True); time.sleep(600)"
    with project.start("-m", "pytest", "-qs", test_app=test) as run:
        assert run.stdout.readline() == "runs\n"
        assert len(processes_in(project.scratch)) == 4
        os.killpg(run.pid, signal.SIGKILL)


def test_without_pytest_one_client_serves_successive_cells(project: Project) -> None:
    output = project.start("-Wignore::DeprecationWarning", "main.py", main="""
import os, sys, lockd, lockd.testing
cell, before = lockd.connect(), dict(os.environ)
for replicas in (1, 3):
    with lockd.testing.TemporaryCell(replicas):
        cell.create("once")
        if os.fork() == 0:
            sys.exit()
        os.wait()
        cell.get("once")
print(dict(os.environ) == before, "pytest" in sys.modules, cell.exists("once"))
""").communicate()[0]
    assert output == "True False False\n"

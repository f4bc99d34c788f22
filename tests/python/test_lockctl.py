# SPDX-License-Identifier: Apache-2.0
"""cell.lockctl(), which runs the commands that the package has no call for."""

from __future__ import annotations

import asyncio
import io
import json
import os
import pathlib
import signal
import subprocess
import sys
import tarfile
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Callable

import pytest
from harness import protection
from harness.cell import Cell
from harness.group import Group
from harness.tap import wait_for
from shells import become_admin

import lockd
import lockd.aio
from lockd.testing import TemporaryCell


@pytest.fixture
def fake(tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> Callable[[str], None]:
    """Replaces lockctl with a shell script."""
    def install(script: str) -> None:
        (tmp_path / "lockctl").write_text(f"#!/bin/sh\ncd {tmp_path}\n{script}\n")
        (tmp_path / "lockctl").chmod(0o755)

    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    return install


def test_import_export_and_history(connect: Any, endpoints: str, top: str, tmp_path: pathlib.Path,
                                   caplog: pytest.LogCaptureFixture) -> None:
    cell = connect(endpoints)
    (tmp_path / "a b; größe").write_text("1")
    cell.put(f"{top}/old", "")
    summary, = cell.lockctl("import", "--delete", tmp_path, top).objects
    assert (summary["written"], summary["deleted"]) == (1, 1)
    assert [entry.name for entry in cell.list(top)] == ["a b; größe"]
    changes = cell.lockctl("history", f"{top}/old", "--since", "1h").objects
    assert [change["kind"] for change in changes] == ["created", "deleted"]

    archive = cell.lockctl("export", top, "-")
    assert tarfile.open(fileobj=io.BytesIO(archive.content)).getnames() == ["a b; größe"]
    with pytest.raises(lockd.Invalid, match="doesn't print JSON"):
        _ = archive.objects
    cell.lockctl("import", "-", f"{top}-copy", stdin=archive.content)
    assert cell.get(f"{top}-copy/a b; größe").text == "1"

    cell.put(f"{top}/brief", "", ttl=3600)
    caplog.clear()
    cell.lockctl("export", top, tmp_path / "out")
    assert "time to live" in caplog.text


def test_each_cell_object_keeps_its_identity(connect: Any, cell: Cell, top: str,
                                             monkeypatch: pytest.MonkeyPatch) -> None:
    user = connect(cell.endpoints)
    become_admin(cell, monkeypatch)
    admin = connect(cell.endpoints)
    for name, value in {"LOCKD_ENDPOINTS": "127.0.0.1:1", "LOCKD_OUTPUT": "table",
                        "LOCKD_CREDENTIAL_FILE": "/missing"}.items():
        monkeypatch.setenv(name, value)
    principal = user.lockctl("whoami").objects[0]["principal"]
    assert principal == user.whoami() != protection.ADMIN
    with pytest.raises(lockd.Denied):
        user.lockctl("quota", "/ls/local", "--nodes", 1)

    admin.put(f"{top}/secret", "1")
    admin.add_principals(top, protection.ADMIN)
    admin.lockctl("acl", "set", "-r", "--read", top, "--write", top, "--change", top, top)
    with pytest.raises(lockd.Denied):
        user.get(f"{top}/secret")
    admin.lockctl("acl", "grant", top, principal)
    assert user.get(f"{top}/secret").text == "1"
    credential = admin.lockctl("credential", "create", "ann")
    assert credential.text.startswith("lockd_") and "lockd_" not in repr(credential)


def test_failures_raise_the_usual_exceptions(connect: Any, endpoints: str, nowhere: str, top: str
                                             ) -> None:
    cell = connect(endpoints, timeout=None)
    held = cell.lock(f"{top}/lock").acquire()
    cell.lockctl("put", "--if-lock", held.sequencer, f"{top}/file", "1")
    held.release()
    unmet = json.dumps({"if": [{"name": top, "exists": False}],
                        "else": [{"op": "get", "name": f"{top}/file"}]})
    for kind, text, arguments in [
            (lockd.LockLost, "lock", ("put", "--if-lock", held.sequencer, f"{top}/file", "2")),
            (lockd.NotFound, f"{top}/none", ("stat", f"{top}/none")),
            (lockd.Conflict, "not empty", ("rm", top)),
            (lockd.CommandFailed, "exit status 80.*to get the output$", ("txn",)),
            (lockd.Invalid, "stdin=", ("put", top, "x" * 200_000)),
            (lockd.Invalid, "Unicode", ("ls", "\ud800")),
            (lockd.Invalid, "unknown option", ("ls", "--colour")),
            (lockd.Invalid, "separately", ("acl ls",)),
            (lockd.Invalid, "separately", ()),
            (lockd.Invalid, "NUL", ("ls", "a\0")),
            (lockd.Invalid, r"use watch\(\)", ("watch", top)),
            (lockd.Invalid, "--once", ("top",))]:
        with pytest.raises(kind, match=text):
            cell.lockctl(*arguments, stdin=unmet)
    done = cell.lockctl("txn", stdin=unmet, check=False)
    assert (done.status, done.objects[0]["results"][0]["content"]) == (80, "1")
    assert cell.lockctl("top", "--once").objects
    with pytest.raises(lockd.Unavailable):
        connect(nowhere).lockctl("ls", timeout=0)


def test_a_program_that_is_missing_or_dies(fake: Callable[[str], None], nowhere: str,
                                           monkeypatch: pytest.MonkeyPatch) -> None:
    with lockd.connect(nowhere) as cell:
        fake("exit 1")
        before = signal.signal(signal.SIGCHLD, signal.SIG_IGN)
        try:
            with pytest.raises(lockd.CommandFailed, match="SIGCHLD"):
                cell.lockctl("health")
        finally:
            signal.signal(signal.SIGCHLD, before)
        fake("kill -9 $$")
        with pytest.raises(lockd.OutcomeUnknown, match="signal 9"):
            cell.lockctl("rm", "a")
        monkeypatch.setenv("PATH", "/missing")
        with pytest.raises(lockd.CommandFailed, match="install"):
            cell.lockctl("ls")


@pytest.mark.parametrize("trap", ["", "trap '' TERM"], ids=["obeys", "ignores"])
def test_cancelling_ends_the_process(fake: Callable[[str], None], tmp_path: pathlib.Path,
                                     nowhere: str, trap: str) -> None:
    async def main() -> None:
        async with lockd.aio.connect(nowhere) as cell:
            task = asyncio.ensure_future(cell.lockctl("ls"))
            while not (tmp_path / "pid").exists():
                await asyncio.sleep(0.01)
            task.cancel()
            await asyncio.wait([task])

    fake(f"{trap}\necho $$ >new; mv new pid; exec sleep 60")
    asyncio.run(main())
    with pytest.raises(ProcessLookupError):
        os.kill(int((tmp_path / "pid").read_text()), 0)


def test_close_ends_the_process(connect: Any, fake: Callable[[str], None], tmp_path: pathlib.Path,
                                nowhere: str) -> None:
    fake("echo $$ >new; mv new pid; exec sleep 20")
    cell = connect(nowhere)
    with ThreadPoolExecutor() as pool:
        call = pool.submit(cell.lockctl, "ls")
        wait_for("the process", (tmp_path / "pid").exists, 30)
        cell.close()
        with pytest.raises(lockd.OutcomeUnknown, match=r"close\(\) has ended it"):
            call.result()
    with pytest.raises(ProcessLookupError):
        os.kill(int((tmp_path / "pid").read_text()), 0)


def test_the_end_of_the_program_ends_the_process(fake: Callable[[str], None],
                                                 tmp_path: pathlib.Path, nowhere: str) -> None:
    fake("trap 'kill $!; touch ended; exit' TERM; sleep 60 & touch started; wait")
    subprocess.run([sys.executable, "-Bc", f"""if True:
        import lockd, os, threading, time
        cell = lockd.connect({nowhere!r})
        threading.Thread(target=cell.lockctl, args=["ls"], daemon=True).start()
        while not (os.path.exists("started") and list(cell._link.streams)):
            time.sleep(0.01)"""], cwd=tmp_path, check=True)
    wait_for("its end", (tmp_path / "ended").exists, 30)


def test_a_temporary_cell_replaces_the_real_one(nowhere: str) -> None:
    with lockd.connect(nowhere) as cell, TemporaryCell(1) as temporary:
        cell.lockctl("put", "a", "1")
        with lockd.connect(temporary.endpoints) as other:
            assert other.get("a").text == "1"


def test_a_group(group: Group, monkeypatch: pytest.MonkeyPatch) -> None:
    become_admin(group.root, monkeypatch)
    with lockd.connect(group.root.endpoints) as admin:
        admin.put("moved/a", "1")
        for target in ("west", "east"):
            admin.lockctl("group", "move", "moved", target)
            assert admin.get("moved/a").text == "1"
            assert target in admin.lockctl("group", "show", "moved").text

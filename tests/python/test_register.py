# SPDX-License-Identifier: Apache-2.0
"""Ephemeral nodes: register()."""

from __future__ import annotations

import asyncio
import concurrent.futures
import gc
import queue
import signal
import subprocess
import sys
from typing import Any

import pytest
from harness.cell import Replica
from harness.group import Group
from harness.tap import wait_for

import lockd
import lockd.aio
from lockd.core import Deadline
from lockd.ephemeral import RegistrationBase
from lockd.testing import TemporaryCell

WAIT = 30


def await_loss(registration: Any) -> None:
    wait_for("the loss", registration.lost.is_set, WAIT)
    assert not registration.registered


def await_renewal(registration: Any, instance: int) -> None:
    wait_for("the renewal", lambda: registration.registered and registration.instance != instance,
             WAIT)


def test_the_file_lasts_until_close(connect: Any, endpoints: str, top: str) -> None:
    cell, name = connect(endpoints), f"{top}/web/one"
    registration = cell.register(name, "host:80")
    assert cell.get(name).text == "host:80" and cell.stat(name).ephemeral
    for number in range(20):
        assert registration.update(str(number)).generation == cell.get(name).generation
    assert registration.registered and registration.content == cell.get(name).content == b"19"
    registration.close()
    assert registration.lost.is_set() and cell.list(f"{top}/web") == []
    with pytest.raises(lockd.RegistrationLost, match="closed"):
        registration.update("late")
    registration.close()


def test_blocks_and_forgotten_objects(endpoints: str, top: str) -> None:
    async def main() -> None:
        async with lockd.aio.connect(endpoints) as cell:
            async with cell.register(f"{top}/block") as registration:
                assert registration.registered
            await cell.register(f"{top}/task")
            gc.collect()
            assert [entry.name for entry in await cell.list(top)] == ["task", "thread"]

    with lockd.connect(endpoints) as cell:
        with cell.register(f"{top}/block") as registration:
            assert registration.registered
        cell.register(f"{top}/thread")
        asyncio.run(main())


def test_a_restart_replaces_its_predecessor(connect: Any, endpoints: str, top: str,
                                            monkeypatch: pytest.MonkeyPatch) -> None:
    # The update must be refused even before the watch has reported the replacement.
    monkeypatch.setattr("lockd.ephemeral.RegistrationBase._notice", lambda *_: iter(()))
    old_cell, cell = connect(endpoints), connect(endpoints)
    old = old_cell.register(top, "old")
    new = cell.register(top, "new")
    with pytest.raises(lockd.RegistrationLost, match="another process"):
        old.update("stale")
    old.close()
    old_cell.close()
    assert cell.get(top).text == "new" and new.registered
    cell.close()
    await_loss(new)
    assert not connect(endpoints).exists(top)


@pytest.mark.parametrize("cause", ["register", "delete"])
def test_a_loss_is_reported(endpoints: str, top: str, cause: str) -> None:
    reports: queue.Queue[lockd.Registration] = queue.Queue()
    with lockd.connect(endpoints) as cell, lockd.connect(endpoints) as other:
        cell.register(f"{top}-closed", on_lost=reports.put).close()
        registration = cell.register(top, on_lost=reports.put)
        getattr(other, cause)(top)
        assert reports.get(timeout=WAIT) is registration and registration.lost.is_set()
        assert cell.exists(top) == (cause == "register") and reports.empty()


def test_what_is_not_replaced(connect: Any, endpoints: str, top: str) -> None:
    cell, other = connect(endpoints), connect(endpoints)
    cell.put(f"{top}/permanent", "kept")
    first = cell.register(f"{top}/taken", "kept")
    with pytest.raises(lockd.Exists, match="only an ephemeral file"):
        other.register(f"{top}/permanent", "new")
    with pytest.raises(lockd.Exists):
        other.register(f"{top}/taken", "new", replace=False)
    with pytest.raises(lockd.Exists, match="permanent directory"):
        other.register(top, directory=True)
    held = cell.lock(first.name).acquire()
    with pytest.raises(lockd.NotAcquired, match="can't be replaced"):
        other.register(first.name, "new")
    held.release()
    with pytest.raises(lockd.Denied):
        other.register("acl/mine")
    assert cell.get(f"{top}/permanent").text == cell.get(first.name).text == "kept"
    assert first.registered


def test_unique_names_and_shared_directories(connect: Any, endpoints: str, top: str) -> None:
    cell = connect(endpoints)
    first, second = (cell.register(top, directory=True) for _ in range(2))
    members = [cell.register(f"{top}/", unique=True) for _ in range(2)]
    assert [f"{top}/{entry.name}" for entry in cell.list(top)] == sorted(m.name for m in members)
    for registration in (*members, first):
        registration.close()
    assert cell.stat(top).ephemeral and second.registered
    second.close()
    assert not cell.exists(top)


def test_threads_may_update_at_once(endpoints: str, top: str) -> None:
    with lockd.connect(endpoints) as cell, cell.register(top) as registration, \
            concurrent.futures.ThreadPoolExecutor(4) as pool:
        stats = list(pool.map(registration.update, "abcdefgh" * 5))
        assert len({stat.generation for stat in stats}) == len(stats)
        assert registration.registered and registration.content == cell.get(top).content


def test_its_own_late_update_is_no_replacement(connect: Any, endpoints: str, replica: Replica,
                                               top: str) -> None:
    cell = connect(endpoints, lease=60)
    registration = cell.register(top, "first")
    replica.pause()
    with pytest.raises(lockd.OutcomeUnknown, match="safe to repeat"):
        registration.update("late", timeout=0.2)
    replica.resume()
    registration.update("last")
    assert registration.registered and cell.get(top).text == "last"


def test_a_registration_without_an_answer_leaves_no_file(
        connect: Any, endpoints: str, replica: Replica, top: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def pause_and_open(registration: Any, client: Any, replace: bool, _: Any) -> Any:
        replica.pause()
        return open_node(registration, client, replace, Deadline(0.2))

    cell, open_node = connect(endpoints, lease=60), RegistrationBase._open
    watch = cell.watch(top)
    cell.open_session()
    monkeypatch.setattr(RegistrationBase, "_open", pause_and_open)
    with pytest.raises(lockd.OutcomeUnknown, match="register.. again"):
        cell.register(top)
    replica.resume()
    assert [watch.next(WAIT).kind for _ in range(2)] == ["created", "deleted"]


@pytest.mark.parametrize("noticed", [True, False])
def test_it_registers_again_after_an_expiry(temporary: TemporaryCell, connect: Any, noticed: bool
                                            ) -> None:
    cell = connect()
    kept, once = cell.register("web/kept", "1"), cell.register("web/once", renew=False)
    directory = cell.register("shared", directory=True)
    kept.update("2")
    instance = kept.instance
    temporary.expire_session(wait=noticed)
    await_renewal(kept, instance)
    # The directory keeps its instance if the new session opens it before the old one is gone.
    wait_for("the directory", lambda: directory.registered and cell.exists("shared"), WAIT)
    await_loss(once)
    assert cell.get("web/kept").text == "2" and not cell.exists("web/once")
    temporary.kill_master()
    assert kept.update("3").generation == cell.get("web/kept").generation


def test_a_paused_program_leaves_the_name_to_its_successor(temporary: TemporaryCell) -> None:
    program = ("import lockd, os, signal; r = lockd.connect(label='old').register('web', 'old'); "
               "print(flush=True); os.kill(os.getpid(), signal.SIGSTOP); print(r.lost.wait(30))")
    with subprocess.Popen([sys.executable, "-c", program], stdout=subprocess.PIPE) as old, \
            lockd.connect() as cell:
        try:
            assert old.stdout is not None and old.stdout.readline()
            temporary.expire_session(label="old", wait=False)
            new = cell.register("web", "new", replace=False)
            old.send_signal(signal.SIGCONT)
            assert old.stdout.readline() == b"True\n" and old.wait(WAIT) == 0
        finally:
            old.kill()
        assert cell.get("web").text == "new" and new.registered


def test_a_forked_child_leaves_the_file_and_an_exit_removes_it(endpoints: str, top: str) -> None:
    program = f"""if True:
        import lockd, os, sys
        cell = lockd.connect({endpoints!r}, lease=60)
        registration = cell.register({top!r})
        if os.fork() == 0:
            with registration:
                sys.exit(not registration.lost.is_set() or registration.registered)
        print(os.wait()[1], registration.registered, cell.exists({top!r}))"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, timeout=WAIT)
    assert (done.stdout, done.stderr) == (b"0 True True\n", b"")
    with lockd.connect(endpoints) as cell:
        assert not cell.exists(top)


def test_it_outlasts_a_move_in_a_group(connect: Any, group: Group, top: str) -> None:
    cell, name = connect(group.endpoints), f"{top}/web"
    old = cell.register(name, "1")
    group.ctl("group", "move", top, group.other(top).name)
    old.update("2")
    assert cell.get(name).text == "2" and old.registered
    new = connect(group.endpoints).register(name, "3")
    await_loss(old)
    new.close()
    assert not cell.exists(name)

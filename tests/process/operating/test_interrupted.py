# SPDX-License-Identifier: Apache-2.0
"""A command that makes a store is killed at each sync.  Any store that it leaves has its guards."""

from __future__ import annotations

import itertools
import shutil
import signal
from collections.abc import Callable, Iterator

from harness.cell import STEADY, Cell, Replica
from harness.disk import faulty
from harness.outcome import fails, ok
from harness.programs import BUILD, LOCKD, run
from harness.tap import case, main
from harness.user import give_away, unprivileged


def kill_at_each_sync(replica: Replica, reset: Callable[[], object],
                      *arguments: object) -> Iterator[int]:
    """Yields after each killed run that has left a store."""
    control = replica.cell.folder / "disk"
    for sync in itertools.count(1):
        shutil.rmtree(replica.folder, ignore_errors=True)
        reset()
        give_away(BUILD, replica.cell.folder)
        control.write_text(f"kill {sync}")
        done = run(*unprivileged(BUILD), *faulty(control), LOCKD, *arguments, "--config",
                   replica.config_path)
        if done.returncode != -signal.SIGKILL:
            ok(done)
            return
        if (replica.folder / "store.db").exists():
            yield sync


def save_data(cell: Cell) -> tuple[Replica, str]:
    """Leaves a stopped replica and `backup`.  Returns the replica and its cell's id."""
    cell.start()
    replica = cell.replicas[0]
    ok(cell.admin("backup", cell.folder / "backup"))
    old = replica.status()["cell_id"]
    replica.terminate()
    return replica, old


def read_ancestors(replica: Replica) -> list[str]:
    """Returns the ancestors that the replica has once it runs."""
    replica.start()
    own = replica.status()["cell_id"]
    replica.kill()
    first, *ancestors, _ = (replica.folder / "ancestors").read_text().split()
    assert first == own, (first, own)
    return ancestors


def demands_tls(replica: Replica) -> bool:
    return (replica.folder / "peers-use-tls").exists()


@case("no command leaves a usable store that admits replicas without TLS")
def _() -> None:
    with Cell(1, **STEADY) as cell:
        replica, _ = save_data(cell)
        store = replica.folder / "store.db"
        saved = store.read_bytes()

        def copy_store() -> None:
            replica.folder.mkdir()
            store.write_bytes(saved)

        for arguments in (("init",), ("restore", cell.folder / "backup")):
            found = [demands_tls(replica)
                     for _ in kill_at_each_sync(replica, lambda: None, *arguments)]
            assert set(found) == {True}, (arguments, found)
        for arguments in (("adopt",), ("recover", "--force")):
            found = [demands_tls(replica)
                     for _ in kill_at_each_sync(replica, copy_store, *arguments)
                     if store.read_bytes() != saved]
            assert set(found) == {True}, (arguments, found)


@case("restore leaves no store without its ancestor, and a second run doesn't take it away")
def _() -> None:
    with Cell(1, **STEADY) as cell:
        replica, old = save_data(cell)
        found = []
        for _ in kill_at_each_sync(replica, lambda: None, "restore", cell.folder / "backup"):
            fails(1, replica.lockd("restore", cell.folder / "backup"), "there is a store already")
            found.append(read_ancestors(replica))
        assert len(found) > 0 and found == [[old]] * len(found), found


@case("recover leaves the old or the new store with its ancestors, and can be repeated", seconds=90)
def _() -> None:
    with Cell(1, **STEADY) as cell:
        replica, oldest = save_data(cell)
        ok(replica.lockd("recover", "--force"))
        old = (replica.folder / "ancestors").read_text().split()[0]
        saved = shutil.copytree(replica.folder, cell.folder / "saved",
                                ignore=shutil.ignore_patterns("*.sock"))

        def reset() -> None:
            shutil.copytree(saved, replica.folder)
            give_away(BUILD, replica.folder)
            ok(replica.lockd("adopt"))

        found = {tuple(read_ancestors(replica))
                 for _ in kill_at_each_sync(replica, reset, "recover", "--force")}
        assert found == {(oldest,), (old, oldest)}, found
        for sync in kill_at_each_sync(replica, reset, "recover", "--force"):
            ok(replica.lockd("recover", "--force"))
            assert read_ancestors(replica)[-2:] == [old, oldest], sync


@case("repeated runs of recover keep the last cell that has served")
def _() -> None:
    with Cell(1, **STEADY) as cell:
        replica, old = save_data(cell)
        for _ in range(10):
            ok(replica.lockd("recover", "--force"))
        assert old in read_ancestors(replica)


@case("no store is made if its guard can't be written")
def _() -> None:
    with Cell(1, **STEADY) as cell:
        replica, _ = save_data(cell)
        guard = replica.folder / "peers-use-tls"
        for arguments in (("init",), ("restore", cell.folder / "backup")):
            replica.wipe()
            replica.folder.mkdir()
            give_away(BUILD, replica.folder)
            guard.symlink_to(cell.folder / "missing" / "file")
            fails(1, replica.lockd(*arguments), f"{guard} can't be written")
            assert not (replica.folder / "store.db").exists(), arguments


main()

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


@case("init leaves no store that admits replicas without TLS")
def _() -> None:
    with Cell(3, **STEADY) as cell:
        replica = cell.replicas[0]
        guarded = [(replica.folder / "peers-use-tls").exists()
                   for _ in kill_at_each_sync(replica, lambda: None, "init")]
        assert set(guarded) == {True}, guarded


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


@case("no store is made if its guard can't be written")
def _() -> None:
    with Cell(1, **STEADY) as cell:
        replica, _ = save_data(cell)
        for name, *arguments in (("peers-use-tls", "init"),
                                 ("ancestors.new", "restore", cell.folder / "backup")):
            replica.wipe()
            (replica.folder / name).mkdir(parents=True)
            give_away(BUILD, replica.folder)
            fails(1, replica.lockd(*arguments), f"{replica.folder / name}: ")
            assert not (replica.folder / "store.db").exists(), name


main()

# SPDX-License-Identifier: Apache-2.0
"""wrapper_sample.py -- a sample of the wrapper that a release sends to an old `lockctl backup`.

    build=$(tools/dev/releases/released.sh RELEASE)
    python3 tests/released/wrapper_sample.py "$build/lockd/lockd" "$build/tools/lockctl" RELEASE \\
        "$(tools/dev/releases/released.sh)/tools/lockctl"

makes tests/released/wrappers/RELEASE.tar.xz.  It has two backups of the same state: `wrapper`, by
the lockctl of the first release, and `plain`, by the lockctl of RELEASE.
"""

from __future__ import annotations

import contextlib
import pathlib
import sqlite3
import sys
import tarfile
from typing import Any

sys.dont_write_bytecode = True

import sample
from harness.cell import Cell, run
from harness.outcome import ok
from harness.tap import wait_for

FOLDER = sample.FOLDER / "wrappers"


def query(backup: pathlib.Path, sql: str) -> list[Any]:
    with contextlib.closing(sqlite3.connect(backup)) as file, file:
        return file.execute(sql).fetchall()


def facts(backup: pathlib.Path) -> dict[str, Any]:
    return dict(query(backup, "SELECT name, value FROM backup"))


def fill(cell: Cell) -> None:
    """Gives a running cell much that level 3 lacks."""
    local = cell.master().local
    with sample.Administrator(cell) as client:
        sample.put_files(client)
        sample.use_transactions(client, cell)
    sample.change_settings(cell)
    ok(cell.lockctl("mkdir", "acl/credentials", endpoints=local))
    for name in ("acl", "acl/nobody", "acl/credentials"):
        ok(cell.lockctl("acl", "set", "--write", "nobody", "--change", "nobody", name,
                        endpoints=local))
    ok(cell.lockctl("credential", "create", "bob", endpoints=local))


def make(target: pathlib.Path, old_lockctl: str) -> None:
    with Cell(count=1, plain=True, **sample.SETTINGS) as cell:
        local = cell.start().local
        fill(cell)
        clients = {**sample.take_locks(cell), **sample.take_places(cell)}
        wrapper, plain = cell.folder / "wrapper", cell.folder / "plain"

        def back_up_twice() -> bool:
            ok(run(old_lockctl, "--endpoints", local, "backup", wrapper))
            ok(cell.lockctl("backup", plain, endpoints=local))
            return bool(facts(wrapper)["slot"] == facts(plain)["slot"])

        wait_for("two backups of one slot", back_up_twice, 60)
        for client in clients.values():
            client.connection.close()
        target.parent.mkdir(exist_ok=True)
        with tarfile.open(target, "w:xz", preset=9) as archive:
            for path in (wrapper, plain):
                archive.add(path, path.name, filter=sample.anonymous)
    print(f"{target}: {target.stat().st_size} bytes")


if __name__ == "__main__":
    make(FOLDER / f"{sys.argv[3]}.tar.xz", sys.argv[4])

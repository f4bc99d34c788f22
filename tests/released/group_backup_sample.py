# SPDX-License-Identifier: Apache-2.0
"""group_backup_sample.py -- a sample of a release's `lockctl backup --group`; see sample.py.

    build=$(tools/dev/releases/released.sh RELEASE)
    python3 tests/released/group_backup_sample.py "$build/lockd/lockd" "$build/tools/lockctl" \\
        RELEASE

makes tests/released/group-backups/RELEASE.tar.xz, with a backup file for each of two cells.
"""

from __future__ import annotations

import sys
import tarfile

sys.dont_write_bytecode = True

import group_sample
import sample
from harness.group import Group

FOLDER = sample.FOLDER / "group-backups"


def make(release: str) -> None:
    with Group(*group_sample.CELLS, plain=True) as group:
        group.form()
        for name in group.cells:
            group.ctl("group", "pin", name, name)
            group.ctl("mkdir", name)
        group.ctl("put", "/ls/prod/east/cash", "40", "/ls/prod/west/cash", "60")
        backup = group.root.folder / "backup"
        group.ctl("backup", "--group", backup)
        FOLDER.mkdir(exist_ok=True)
        with tarfile.open(FOLDER / f"{release}.tar.xz", "w:xz", preset=9) as archive:
            archive.add(backup, backup.name, filter=sample.anonymous)


if __name__ == "__main__":
    make(sys.argv[3])

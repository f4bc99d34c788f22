# SPDX-License-Identifier: Apache-2.0
"""Today's cells finish the transactions between cells that released builds have left in their
stores.  tests/released/twophase_sample.py describes the samples."""

from __future__ import annotations

import contextlib
import json
import pathlib
import shutil
import sys
import tarfile
from collections.abc import Iterator
from typing import Any

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "released"))

import twophase_sample
from harness import twophase
from harness.group import Group
from harness.instances import enter_namespace
from harness.outcome import ok
from harness.programs import BUILD
from harness.protection import USER
from harness.tap import Skip, case, main
from harness.user import give_away


@contextlib.contextmanager
def unpacked(archive: pathlib.Path) -> Iterator[tuple[Group, dict[str, Any]]]:
    """Cells that don't run yet, at the addresses in the map, and the old release's answers."""
    if not ISOLATED:
        raise Skip("it needs a network namespace and nft")
    # The samples' sessions have the principal of a plain port.
    with Group(*twophase_sample.CELLS, identities={USER: "local"}) as group:
        with tarfile.open(archive) as packed:
            packed.extractall(group.root.folder)
        answers = json.loads((group.root.folder / "answers.json").read_text(encoding="utf-8"))
        for name, cell in group.cells.items():
            shutil.copytree(group.root.folder / name, cell.folder, dirs_exist_ok=True)
            cell.replicas[0].client = answers["addresses"][name]
            cell.replicas[0].host = cell.endpoints.partition(":")[0]  # For its certificate.
            cell.replicas[0].write_config()
            give_away(BUILD, cell.folder)
        yield group, answers


def is_part_of(old: Any, new: Any) -> bool:
    """Members may be added."""
    if isinstance(old, dict):
        return all(member in new and is_part_of(old[member], new[member]) for member in old)
    if isinstance(old, list):
        return len(old) == len(new) and all(map(is_part_of, old, new))
    return bool(old == new)


def check_stores(archive: pathlib.Path) -> None:
    with unpacked(archive) as (group, answers):
        for cell in group.cells.values():
            ok(cell.replicas[0].lockd("adopt"))
        for name in ("west", "north"):  # Without the coordinator, they keep their reservations.
            twophase_sample.restart_alone(group[name])
            found = twophase_sample.read_cell(group[name])
            assert is_part_of(answers["cells"][name], found), found
        group.restart_killed()
        twophase.wait_until_idle(group)
        assert twophase.balances(group) == ["committed"] * 3
        assert group.ctl("get", answers["results"][-1]["name"]) == "paid"
        for name in twophase_sample.UNDECIDED:
            assert b"no such node" in group.lockctl("get", name).stderr
        repeated = twophase.call(group.root, "node.txn", **answers["request"])
        assert is_part_of(answers["results"], repeated["results"]), repeated


def check_backups(archive: pathlib.Path) -> None:
    with unpacked(archive) as (group, answers):
        for name, cell in group.cells.items():
            group.restore(name, cell.folder / "backup")
            assert twophase_sample.read_cell(cell) == {**answers["cells"][name], "reservations": []}
            group.kill(name)


for _path in sorted(twophase_sample.FOLDER.glob("*.tar.xz")):
    for _what, _check in (
            ("a committed transaction is applied, and an undecided one aborted", check_stores),
            ("restored cells have their decisions, and no reservation", check_backups)):
        case(f"transactions of release {_path.name.removesuffix('.tar.xz')}: {_what}", seconds=90)(
            lambda archive=_path, check=_check: check(archive))

ISOLATED = enter_namespace(sys.argv)
main()

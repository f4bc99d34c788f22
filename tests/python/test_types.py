# SPDX-License-Identifier: Apache-2.0
"""mypy accepts a correct program with precise types, and finds each mistake."""

from __future__ import annotations

import os
import pathlib
import subprocess
import sys

import pytest

import lockd

# --strict reports an `ignore` that isn't needed, so each one marks a mistake that mypy must find.
PROGRAM = """
from typing import List, Optional, Tuple
import PACKAGE
import lockd
from lockd import Create, Delete, File, Get, If, Put, SetAcl, Stat

async def main(cell: PACKAGE.Cell, level: lockd.Level) -> None:
    version: str = lockd.__version__
    put, get = Put("a", "1"), Get("a")
    done = AWAIT cell.txn(put, Create("b"), Delete("c"), get, when=If("a", exists=True))
    results: Tuple[Stat, str, None, Optional[File]] = done.results
    done.results[3].text  # type: ignore[union-attr]
    many: lockd.Committed = AWAIT cell.txn(*[put] * 5, otherwise=[get, SetAcl("a", read="")])
    generation: int = many[put].generation
    many[put].text  # type: ignore[attr-defined]
    many[get].text  # type: ignore[union-attr]
    many.results[0].text  # type: ignore[union-attr]
    cell.txn("a")  # type: ignore[call-overload]
    AWAIT cell.get("a", level=level)
    AWAIT cell.get("a", level="stale")
    AWAIT cell.get("a", level="old")  # type: ignore[arg-type]
    cell.watch("a", kinds=["content", "lock"])
    cell.watch("a", kinds="delete")
    cell.watch("a", kinds=["written"])  # type: ignore[list-item]
    AWAIT cell.put("a", 1)  # type: ignore[arg-type]
    health = AWAIT cell.health()
    if health.verdict == "fine":  # type: ignore[comparison-overlap]
        pass
    labels: List[str] = [claim.label for claim in AWAIT cell.holders("a")]
    left: float = (AWAIT cell.stat("a")).ttl_left  # type: ignore[assignment]
    ASYNC with cell.register("a", "host") as registration:
        stat: Stat = AWAIT registration.update("other")
        registration.registered = True  # type: ignore[misc]
    ASYNC with cell.lock("a") as held:
        AWAIT cell.move("a", "b", if_lock=held)
        AWAIT cell.move("a", "b", if_lock=held.token)  # type: ignore[arg-type]
"""


def test_a_program_is_checked(tmp_path: pathlib.Path) -> None:
    pytest.importorskip("mypy")
    (tmp_path / "threads.py").write_text(
        PROGRAM.replace("PACKAGE", "lockd").replace("AWAIT ", "").replace("ASYNC ", ""))
    (tmp_path / "tasks.py").write_text(
        PROGRAM.replace("PACKAGE", "lockd.aio").replace("AWAIT", "await").replace("ASYNC", "async"))
    done = subprocess.run(
        [sys.executable, "-m", "mypy", "--strict", "--disallow-any-expr", "--follow-imports=silent",
         "--cache-dir", os.devnull, "threads.py", "tasks.py"], cwd=tmp_path, capture_output=True,
        text=True, env={"MYPYPATH": str(pathlib.Path(lockd.__file__).parents[1])})
    assert done.returncode == 0, done.stdout + done.stderr

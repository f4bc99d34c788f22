# SPDX-License-Identifier: Apache-2.0
"""The examples of the Python manual run, and print what their comments say."""

from __future__ import annotations

import contextlib
import os
import pathlib
import re
import subprocess
import sys
from typing import Callable, Iterator

import pytest
from harness import manual
from harness.cell import LOCKCTL
from harness.recipes import RECIPES

import lockd
import lockd.recipes
import lockd.testing

EXAMPLES = manual.programs("python")
PAGES = [*sorted((manual.DOCS / "guides").glob("*.md")), manual.DOCS / "reference" / "python.md"]
# Run by process-recipes, by process-scenarios, by test_shop.py, and by tests of their own below.
ELSEWHERE = {*RECIPES, "jobs", "start", "shop", "conftest", "test_shop", "barrier", "service",
             "discovery", "ready", "transfer"}

Start = Callable[..., "subprocess.Popen[str]"]


@pytest.fixture(scope="module")
def shared() -> Iterator[lockd.testing.TemporaryCell]:
    with lockd.testing.TemporaryCell(1) as cell:
        yield cell


@pytest.fixture
def start(shared: lockd.testing.TemporaryCell) -> Iterator[Start]:
    with shared.isolated(), contextlib.ExitStack() as stack:
        def run(source: str, *arguments: str) -> subprocess.Popen[str]:
            process = stack.enter_context(subprocess.Popen(
                [sys.executable, "-Buc", source, *arguments], stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT, text=True))
            stack.callback(process.kill)
            return process

        yield run


@pytest.mark.parametrize("name", sorted(set(EXAMPLES) - ELSEWHERE))
def test_an_example_prints_what_it_says(start: Start, name: str) -> None:
    source = EXAMPLES[name]
    program = start(source if "import lockd" in source else
                    f"import lockd\ncell = lockd.connect()\n{source}")
    output = program.communicate()[0]
    assert (program.returncode, output.splitlines()) == (0, re.findall("# Prints: (.*)", source))


def test_the_readiness_probe_follows_the_cell(start: Start, shared: lockd.testing.TemporaryCell
                                              ) -> None:
    pytest.importorskip("flask")
    program = start(EXAMPLES["ready"] + "import time\n"
                    "while True: print(ready()[1]); time.sleep(0.05)")
    assert "200\n" in program.stdout
    shared.kill_all()
    assert "503\n" in program.stdout


def test_the_script_for_other_languages_runs_a_cell_and_removes_it(tmp_path: pathlib.Path) -> None:
    script, = manual.blocks(manual.section("guides/testing.md", "In other languages"), "sh")
    (tmp_path / "run-tests").write_text("#!/bin/sh\nlockctl put a 1 >&2 && lockctl get a; exit 3\n")
    (tmp_path / "run-tests").chmod(0o755)
    path = f"{LOCKCTL.parent}:{LOCKCTL.parents[1] / 'lockd'}:{os.environ['PATH']}"
    done = subprocess.run(["sh", "-c", script], cwd=tmp_path, capture_output=True, text=True,
                          env={"PATH": path, "TMPDIR": str(tmp_path)})
    assert (done.returncode, done.stdout) == (3, "1"), done.stderr
    assert [file.name for file in tmp_path.iterdir()] == ["run-tests"]


def test_three_programs_pass_the_barrier(start: Start) -> None:
    programs = [start(EXAMPLES["barrier"]) for _ in range(3)]
    assert [program.communicate()[0] for program in programs] == ["load\ncompute\n"] * 3


def test_clients_discover_a_service_through_its_restart_and_death(
        start: Start, shared: lockd.testing.TemporaryCell) -> None:
    def await_addresses(addresses: str) -> None:
        assert f"{addresses}\n" in client.stdout

    client = start(EXAMPLES["discovery"])
    first = start(EXAMPLES["service"], "a", "10.0.0.1:80")
    start(EXAMPLES["service"], "b", "10.0.0.2:80")
    await_addresses("10.0.0.1:80 10.0.0.2:80")
    first.kill()
    restarted = start(EXAMPLES["service"], "a", "10.0.0.3:80")
    await_addresses("10.0.0.2:80 10.0.0.3:80")
    restarted.kill()
    shared.expire_session(wait=False)
    await_addresses("10.0.0.2:80")  # It is alive, so it registers again.
    shared.kill_master()
    shared.restart()
    start(EXAMPLES["service"], "a", "10.0.0.4:80")
    await_addresses("10.0.0.2:80 10.0.0.4:80")


def test_each_example_has_its_own_name() -> None:
    assert not [page for page in PAGES if manual.blocks(page.read_text(), "python")]
    assert ELSEWHERE <= set(EXAMPLES)


def test_the_manual_has_all_public_names() -> None:
    kinds = (lockd.Cell, lockd.Term, lockd.HeldAll, lockd.Mirror, lockd.Registration,
             lockd.recipes.Queue, lockd.recipes.Barrier, lockd.testing.TemporaryCell)
    names = {*lockd.__all__, *lockd.recipes.__all__,
             *(name for kind in kinds for name in dir(kind))}
    words = set(re.findall(r"\w+", "".join(page.read_text() for page in PAGES)))
    assert not {name for name in names - words - set(dir(dict)) if name[0] != "_"}

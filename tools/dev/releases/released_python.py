#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""released_python.py -- runs the Python tests of an old release against today's package and daemon.

    released_python.py SOURCE BUILD [--all] [PROGRAM]...

`released.sh --python` provides both folders.  Programs are named like test_locks.

A test that today's suite still contains unchanged has run there, so only --all repeats it.  What
remains are the tests that a later commit has changed or removed, perhaps to fit a broken promise.

Behavior counts and wording doesn't, so pytest's `match` is ignored.  All other differences must be
in tests/released/differences-RELEASE, and a line there that is no longer true is an error.
"""

from __future__ import annotations

import ast
import collections
import concurrent.futures
import os
import pathlib
import re
import subprocess
import sys
from typing import Any, Callable
from xml.etree import ElementTree

from released import SECONDS_MAX, WHOLE, read_list, reword

ROOT = pathlib.Path(__file__).resolve().parents[3]
TESTS = pathlib.Path("tests", "python")
# The tests of such a file also take programs from the release's manual or tools.
READS_RELEASE = re.compile(r"\bmanual\b.*import|import.*\bmanual\b|parents\[2\]")
APPLIES_TO_ALL = re.compile(r"'(autouse|pytestmark|pytest_\w+)'")


# ---------------------------------------------------------------- selection


def definitions(path: pathlib.Path) -> tuple[dict[str, str], set[str]]:
    """The tests of a file by name, and its other statements, without comments and layout."""
    tests, others = {}, set()
    for node in ast.parse(path.read_bytes()).body if path.exists() else ():
        if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)) and \
                node.name.startswith("test"):
            tests[node.name] = ast.dump(node)
        elif isinstance(node, (ast.Import, ast.ImportFrom)):
            others |= {f"{getattr(node, 'module', '')} {ast.dump(name)}" for name in node.names}
        elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
            others.add(ast.dump(node))
    return tests, others


def count_bindings(path: pathlib.Path) -> collections.Counter[str]:
    """How often the top level of a file assigns or defines each name."""
    names: collections.Counter[str] = collections.Counter()
    for node in ast.parse(path.read_bytes()).body if path.exists() else ():
        names.update([node.name] if hasattr(node, "name") else [
            each.id for each in ast.walk(node)
            if isinstance(each, ast.Name) and isinstance(each.ctx, ast.Store)])
    return names


def has_same_helpers(old: pathlib.Path, today: pathlib.Path) -> bool:
    """Today's file may have more, unless they replace others or apply to all tests."""
    before, now = definitions(old)[1], definitions(today)[1]
    bound = count_bindings(old)
    return (before <= now and not any(map(APPLIES_TO_ALL.search, now - before)) and
            not set(count_bindings(today) - bound) & set(bound))


def unchanged_tests(old: pathlib.Path, today: pathlib.Path, program: str) -> set[str]:
    """The tests that both folders have, with the same helpers."""
    file = f"{program}.py"
    helpers = [path.name for path in old.glob("*.py") if not path.name.startswith("test_")]
    if READS_RELEASE.search((old / file).read_text(encoding="utf-8")) or not all(
            has_same_helpers(old / name, today / name) for name in (file, *helpers)):
        return set()
    before, now = definitions(old / file)[0], definitions(today / file)[0]
    return {name for name in before if before[name] == now.get(name)}


# ------------------------------------------------------- the plugin of pytest


def ignoring_match(function: Callable[..., Any]) -> Callable[..., Any]:
    return lambda *arguments, match=None, **options: function(*arguments, **options)


def pytest_configure() -> None:
    pytest: Any = sys.modules["pytest"]
    pytest.raises, pytest.warns = ignoring_match(pytest.raises), ignoring_match(pytest.warns)


# ------------------------------------------------------------------ the run


def run(folder: pathlib.Path, build: pathlib.Path, program: str,
        tests: list[str]) -> tuple[dict[str, bool], str]:
    """Returns whether each case passed, and the output.  Skipped cases are left out."""
    report = folder / "reports" / f"{program}.xml"
    command = [sys.executable, "-B", f"{ROOT}/tests/process/harness/user.py", str(build),
               sys.executable, "-B", "-m", "pytest", "-p", "released_python", "-p",
               "no:cacheprovider", "--tb=short", f"--junitxml={report}",
               *(f"{TESTS / program}.py::{test}" for test in tests)]
    done = subprocess.run(
        ["timeout", str(SECONDS_MAX), *command], cwd=folder, stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace", check=False,
        env={**os.environ, "LOCKD_BUILD": str(build), "PYTHONPATH": os.path.dirname(__file__)})
    cases = {}
    for case in ElementTree.parse(report).iter("testcase") if report.exists() else ():
        outcomes = {child.tag for child in case}
        if "skipped" not in outcomes:
            cases[case.attrib["name"]] = not outcomes & {"failure", "error"}
    if done.returncode != 0 and all(cases.values()):
        cases[WHOLE] = False
    return cases, done.stdout


def judge(cases: dict[str, bool], listed: list[str]) -> list[str]:
    """What is wrong.  A listed test stands for all its cases, of which at least one must fail."""
    failed = [name for name, passed in cases.items() if not passed]
    return [*(f"{name}: failed" for name in failed
              if name not in listed and name.partition("[")[0] not in listed),
            *(f"{name}: is listed, but doesn't fail" for name in listed
              if not any(name in (each, each.partition("[")[0]) for each in failed))]


def main() -> None:
    source, build = (pathlib.Path(argument).resolve() for argument in sys.argv[1:3])
    differences = ROOT / "tests" / "released" / f"differences-{source.parent.name}"
    known = sorted(path.stem for path in (source / TESTS).glob("test_*.py"))
    programs = [word for word in sys.argv[3:] if word != "--all"] or known
    if not known:
        sys.exit(f"released_python.py: release {source.parent.name} has no Python tests")
    if not differences.exists():
        sys.exit(f"released_python.py: create {differences}, which may be empty")
    if not set(programs) <= set(known):
        sys.exit(f"released_python.py: choose programs from these: {' '.join(known)}")
    folder = source.with_name("reworded-python")
    wrong = reword(source, folder, differences)
    (folder / "reports").mkdir()
    (folder / "reports").chmod(0o1777)  # The tests may run as another user.

    def check(program: str) -> tuple[int, int]:
        """Returns how many cases have run, and how many tests were left out."""
        listed = [name for of, name, _ in read_list("case", differences) if of == program]
        left_out = set() if "--all" in sys.argv else (
            unchanged_tests(source / TESTS, ROOT / TESTS, program) -
            {name.partition("[")[0] for name in listed})
        tests = [name for name in definitions(folder / TESTS / f"{program}.py")[0]
                 if name not in left_out]
        cases, output = run(folder, build, program, tests) if tests else ({}, "")
        troubles = [f"{program}: {trouble}" for trouble in judge(cases, listed)]
        wrong.extend(troubles)
        if tests:
            print(f"{output if troubles else ''}{program}: {len(cases)} cases, "
                  f"{len(troubles)} wrong", flush=True)
        return len(cases), len(left_out)

    with concurrent.futures.ThreadPoolExecutor((os.cpu_count() or 1) + 1) as pool:
        ran, left_out = map(sum, zip(*pool.map(check, programs)))
    print(*wrong, f"{ran} cases of the release, {len(wrong)} wrong; "
          f"today's suite has {left_out} more of its tests unchanged", sep="\n")
    sys.exit(1 if wrong else 0)


if __name__ == "__main__":
    main()

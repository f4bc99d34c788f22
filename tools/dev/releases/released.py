#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""released.py -- runs the process tests of an old release against today's build.

    released.py SOURCE BUILD [PROGRAM]...

SOURCE has the release's sources, and BUILD is a build of today's, with tests.  Programs are
named like test_lock; by default all run.  `released.sh --tests` prepares both folders.

tests/released/differences lists what may differ.  Any other case that fails is a broken promise.
A line of the list that is no longer true is an error, too.
"""

import concurrent.futures
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

LIST = pathlib.Path(__file__).resolve().parents[3] / "tests" / "released" / "differences"
# Programs for tests that have another name today.
RENAMED = {"differ": "change_state"}
# What these measure would be another's load.
ALONE = ("test_hostile", "test_hostile_watch")
SECONDS_MAX = 1800
WHOLE = "the program as a whole"  # Stands for a case if a program crashes between its cases.
CASE = re.compile(r"^(not )?ok \d+ - (.*?)( # SKIP .*)?$", re.MULTILINE)


def read_list(kind: str, path: pathlib.Path = LIST) -> list[list[str]]:
    """The lines of one kind, as lists of their fields."""
    lines = path.read_text(encoding="utf-8").splitlines()
    return [line.split(" | ")[1:] for line in lines if line.startswith(f"{kind} | ")]


def reword(source: pathlib.Path, target: pathlib.Path, path: pathlib.Path = LIST) -> list[str]:
    """Copies the release's tests and documentation, with today's wording; returns what is wrong
    with the list."""
    shutil.rmtree(target, ignore_errors=True)
    shutil.copytree(source, target)
    wrong = []
    for name, old, new in read_list("wording", path):
        text = (target / name).read_text(encoding="utf-8")
        if old not in text:
            wrong.append(f"{name}: doesn't contain the listed text: {old}")
        (target / name).write_text(text.replace(old, new), encoding="utf-8")
    return wrong


def run(source, build, program):
    """Runs a program; returns whether each case passed, and the errors."""
    command = ["/usr/bin/python3", source / "tests" / "process" / f"{program}.py",
               build / "lockd" / "lockd", build / "tools" / "lockctl"]
    try:
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              errors="replace", timeout=SECONDS_MAX, check=False)
        output, errors, status = done.stdout, done.stderr, done.returncode
    except subprocess.TimeoutExpired as late:
        output, errors, status = (late.stdout or b"").decode(), "it took too long", 1
    cases = {match[2]: not match[1] for match in CASE.finditer(output)}
    if status != 0 and all(cases.values()):
        cases[WHOLE] = False
    return cases, errors


def judge(source, build, program, listed):
    """Runs a program; returns the number of its cases and a list of what is wrong."""
    cases, errors = run(source, build, program)
    timed = [name for of, name, _reason in read_list("timed") if of == program]
    wrong = [f"{program}: {name}: is listed, but there is no such case"
             for name in (*listed, *timed) if name not in cases]
    for name, passed in cases.items():
        if name in listed:
            if passed:
                wrong.append(f"{program}: {name}: is listed, but passes")
            continue
        if not passed and name not in timed:
            wrong.append(f"{program}: {name}: failed")
    if any(line.endswith(": failed") for line in wrong):
        print(errors[-6000:], file=sys.stderr, flush=True)
    print(f"{program}: {len(cases)} cases, {len(wrong)} wrong", flush=True)
    return len(cases), wrong


def main():
    source, build = (pathlib.Path(argument).resolve() for argument in sys.argv[1:3])
    for old, new in RENAMED.items():
        link = build / "tests" / "process" / old
        if not link.is_symlink():
            link.symlink_to(new)
    target = source.with_name("reworded")
    wrong = reword(source, target)

    listed = {}
    for program, name, _reason in read_list("case"):
        listed.setdefault(program, []).append(name)
    programs = sys.argv[3:] or sorted(
        path.stem for path in (target / "tests" / "process").glob("test_*.py"))
    results = []

    def judge_one(program):
        results.append(judge(target, build, program, listed.get(program, ())))

    # Some old tests leave folders behind.
    with tempfile.TemporaryDirectory(prefix="released-", ignore_cleanup_errors=True) as folder:
        os.chmod(folder, 0o1777)
        os.environ["TMPDIR"] = folder
        with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
            list(pool.map(judge_one, [program for program in programs if program not in ALONE]))
        for program in programs:
            if program in ALONE:
                judge_one(program)

    for _, troubles in results:
        wrong += troubles
    print("\n".join(wrong))
    print(f"{sum(count for count, _ in results)} cases of the release, {len(wrong)} wrong")
    sys.exit(1 if wrong else 0)


if __name__ == "__main__":
    main()

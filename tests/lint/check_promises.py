#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""check_promises.py -- checks that what the documents promise exists in the tree.

    check_promises.py ROOT LOCKCTL

docs/reference/guarantees*.md must state each guarantee once.  docs/internals/checks.md must name
its checks, and they must exist.  For each feature that docs/reference/comparison.md claims, it
must show a command, a function or a type.  Prints TAP.
"""

import functools
import pathlib
import re
import subprocess
import sys

import tap

GUARANTEES = range(1, 27)
VERDICTS = ("yes", "partly", "not yet", "no")
SPAN = re.compile(r"`([^`]+)`")
# The places where a check names the rule that failed.
FAILS = re.compile(r"(?:\b(?:world_fail|op_fail|piles_fail|fail_twophase|fail|accuse|judge_tokens)"
                   r"\([^\"]*|\brule = )\"([a-z-]+)\"")


def sources(root, *folders):
    return {path: path.read_text() for folder in folders
            for path in sorted((root / folder).rglob("*.[ch]"))}


def public_headers(root):
    return "".join(path.read_text() for path in sorted((root / "libclient").glob("lockd*.h")))


def is_program(root, span):
    """Whether the first word is a program that has a manual page."""
    name = span.split()[0]
    return any((root / "docs/reference/man" / f"{name}.{end}").exists()
               for end in ("1", "1.in", "8"))


# ------------------------------------------------------------------- guarantees

def statements(text):
    """(number, title and text) of each heading "## G7 ..." or "### G7 ..."."""
    parts = re.split(r"^(?=#)", text, flags=re.MULTILINE)
    return [(int(found[1]), part) for part in parts if (found := re.match(r"#+ G(\d+) ", part))]


def checked_by(text):
    """(guarantee, its checks) for each row of the table of checks, without the table's head."""
    return re.findall(r"^\| (.+?) \|(.*)\|$", text, flags=re.MULTILINE)[1:]


def check_whole(guarantees, checks):
    numbers = [number for number, _ in statements(guarantees)]
    checked = [name for name, checkers in checked_by(checks) if SPAN.search(checkers)]
    for number in GUARANTEES:
        if numbers.count(number) != 1:
            yield f"G{number} is stated {numbers.count(number)} times"
        if checked.count(f"G{number}") != 1:
            yield f"G{number} has {checked.count(f'G{number}')} rows of checks"
    for number, part in statements(guarantees):
        if number not in GUARANTEES:
            yield f"G{number} is none of ours"
        for begin in ("> ", "**Assumes** "):
            if f"\n{begin}" not in part:
                yield f"G{number} has nothing that begins with {begin!r}"


def check_checkers(root, guarantees, checks):
    """Each path must exist, and each check must be the name of a rule that can fail.  Each function
    must be in a public header, or be defined in the file that the text names for it."""
    checkers = sources(root, "tests", "tools", "libclient")
    headers = public_headers(root)
    failing = set(FAILS.findall("".join(checkers.values())))
    text = guarantees + checks
    for path in re.findall(r"`((?:docs|tests|tools|libclient)/[^` ]+)`", text):
        if not list(root.glob(path.rstrip("/"))):
            yield f"there is no {path}"
    # In "`a()` and `b()` in `file`", the file counts for both functions.
    for name, where in re.findall(r"`(\w+)\(\)`(?=(?: and `\w+\(\)`)* in `([^`]+)`|)", text):
        definition = re.compile(rf"^\w[\w *]*\b{name}\([^;]*?\)\n{{", re.MULTILINE)
        places = [path for path, source in checkers.items() if definition.search(source)]
        if where:
            if root / where not in places:
                yield f"{name}() is not defined in {where}"
        elif not re.search(rf"\b{name}\(", headers):
            yield f"{name}() is in no public header, and the text names no file for it"
    for guarantee, checked in checked_by(checks):
        for name in re.findall(r"`([a-z]+(?:-[a-z]+)*)`", checked):
            if name not in failing and not is_program(root, name):
                yield f"{guarantee} names a check `{name}', under which nothing fails"


# ------------------------------------------------------------------- comparison

def rows(text):
    """The cells of each row below a heading that begins with "Feature"."""
    compares = False
    for line in text.splitlines():
        cells = [cell.strip() for cell in re.split(r"(?<!\\)\|", line)[1:-1]]
        if not cells or cells[0] == "Feature":
            compares = bool(cells)
        elif compares and not set(cells[0]) <= {"-"}:
            yield cells


@functools.lru_cache(maxsize=None)
def help_of(lockctl, *command):
    done = subprocess.run([lockctl, *command, "--help"], capture_output=True, text=True,
                          timeout=60, check=False)
    return done.stdout if done.returncode == 0 else ""


def commands(lockctl):
    return re.findall(r"^  ([a-z]+) ", help_of(lockctl), re.MULTILINE)


def typed(span):
    """The words after `lockctl` in a command line: a subcommand and its arguments."""
    words = span.partition(" -- ")[0].split()
    words = words[words.index("lockctl") + 1:] if "lockctl" in words else []
    return words[2:] if words[:1] == ["-o"] else words


def check_command(lockctl, words):
    """The subcommand and its options must exist."""
    known = help_of(lockctl)
    if words[0] in commands(lockctl):
        known += help_of(lockctl, words[0])
    elif not words[0].startswith("-"):
        return [f"lockctl has no command {words[0]}"]
    return [f"lockctl {words[0]} has no {word}" for word in words
            if word.startswith("-") and not re.search(rf"(?<![\w-]){word}(?![\w-])", known)]


def check_span(root, lockctl, headers, span):
    """The troubles with the command, function or type in a span; None if it has none of these."""
    symbol = re.fullmatch(r"(?:struct )?(lockd_\w+|LOCKD_\w+)(?:\(\))?", span)
    if typed(span):
        return check_command(lockctl, typed(span))
    if symbol:
        known = re.search(rf"\b{symbol[1]}\b", headers)
        return [] if known else [f"no header has {symbol[1]}"]
    return [] if is_program(root, span) else None


def check_row(root, lockctl, headers, cells):
    verdict = next((word for word in VERDICTS if re.match(rf"(?i){word}\b", cells[2])), None)
    if verdict is None:
        yield f"says none of {', '.join(VERDICTS)}"
    if verdict in ("yes", "partly") and not SPAN.search(cells[3]):
        yield f"{verdict}, and nothing shows it"
    for span in SPAN.findall(cells[2]):
        yield from check_span(root, lockctl, headers, span) or []
    for span in SPAN.findall(cells[3]):
        troubles = check_span(root, lockctl, headers, span)
        yield from [f"`{span}` shows nothing"] if troubles is None else troubles


def check_rows(root, lockctl, text):
    headers = public_headers(root)
    seen = set()
    if not any(rows(text)):
        yield "there is no table of features"
    for cells in rows(text):
        if len(cells) != 4 or not cells[1] or cells[0] in seen:
            yield f"{cells[0]}: not a row of four cells, once"
            continue
        seen.add(cells[0])
        for trouble in check_row(root, lockctl, headers, cells):
            yield f"{cells[0]}: {trouble}"


def check_shown(lockctl, text):
    shown = {words[0] for span in SPAN.findall(text) if (words := typed(span))}
    for command in commands(lockctl):
        if command not in shown:
            yield f"no row shows lockctl {command}"


# ----------------------------------------------------------------------- faults

def check_faults(root):
    """Each mutant that tests/FAULTS.md names must exist, and each must be named there."""
    known = {path.stem for path in (root / "tests/mutants").glob("*.txt")}
    named = set()
    text = (root / "tests/FAULTS.md").read_text()
    for table in text.split("| fault | mutants | other tests |")[1:]:
        for line in table.splitlines()[2:]:
            if not line.startswith("|"):
                break
            named.update(SPAN.findall(line.split("|")[2]))
    for name in sorted(named - known):
        yield f"tests/FAULTS.md names the mutant {name}, which tests/mutants/ doesn't have"
    for name in sorted(known - set(SPAN.findall(text))):
        yield f"tests/FAULTS.md doesn't name the mutant {name}"


# ------------------------------------------------------------------------- main

def main():
    root, lockctl = pathlib.Path(sys.argv[1]), sys.argv[2]
    guarantees = "".join(path.read_text()
                         for path in sorted(root.glob("docs/reference/guarantees*.md")))
    checks = (root / "docs/internals/checks.md").read_text()
    comparison = (root / "docs/reference/comparison.md").read_text()
    results = [
        ("each guarantee is stated once, with what it assumes and who checks it",
         check_whole(guarantees, checks)),
        ("who is said to check a guarantee is in the tree",
         check_checkers(root, guarantees, checks)),
        ("each row of the comparison shows what it claims",
         check_rows(root, lockctl, comparison)),
        ("each command of lockctl is shown", check_shown(lockctl, comparison)),
        ("tests/FAULTS.md names each mutant", check_faults(root)),
    ]
    tap.conclude(results)


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""mutants.py -- builds the simulator with one deliberate bug at a time, and runs seeds until a
check fails.

    tools/dev/faults/mutants.py                   all mutants of tests/mutants/
    tools/dev/faults/mutants.py vote_before_sync  only this one
    tools/dev/faults/mutants.py --sample          a fixed choice from all parts, in about a minute
    tools/dev/faults/mutants.py --check           only whether each still applies and compiles

A mutant is a file of tests/mutants/.  It begins with what the broken program does.  A line `run:`
may have options for locksim, and a line `test:` another test that finds the bug: a program of the
build folder, with its arguments, or `lockd/lockd` with a process test and the text of a case.  Each
block after that replaces lines:

    --- paxos/acceptor.c
        send_when_durable(p, ticket, &vote);
    +++
        send_when_durable(p, 0, &vote);

The lines before `+++` must occur exactly once in the file.  The broken program is built from a
configured build folder, and stays there in DIR/mutants/NAME/.  The exit status is 1 if a mutant
survives, or doesn't apply or compile.
"""

from __future__ import annotations

import argparse
import concurrent.futures
import functools
import json
import os
import pathlib
import re
import shlex
import statistics
import subprocess
import sys
import time
from dataclasses import dataclass, field

ROOT = pathlib.Path(__file__).resolve().parents[3]
FOLDER = ROOT / "tests" / "mutants"
SIMULATOR = "tests/sim/locksim"
DAEMON = "lockd/lockd"
FAILURE = re.compile(r"^first failure: seed \d+, by (\S+), after (\d+) seeds$", re.MULTILINE)
FAILED_SCENARIO = re.compile(r" FAILED.*?  ([\w-]+): ")


# For --sample: mutants of each part that the first few seeds kill.
SAMPLE = {
    # paxos/
    "ballot_reused", "chosen_without_vote", "duplicate_vote_counted", "frame_checksum_ignored",
    "learner_promoted_early", "lease_checked_early", "mark_behind_fetched", "old_copy_believed",
    "own_vote_trusted", "promise_before_sync", "serve_before_first", "two_tie_breakers",
    "value_not_carried", "vote_before_sync",
    # lease/
    "dedupe_not_consulted", "epoch_in_32_bits", "granted_in_delay", "guard_not_checked",
    "handoff_skips_caches", "lock_delay_forgotten", "outcome_evicted", "shared_overtakes",
    "token_not_renewed", "txn_revisions_apart",
    # The store
    "cache_trusted", "commit_not_synced", "failed_write_told", "log_cut_before_tables",
    "mark_before_value",
    # The service
    "caches_not_awaited", "gap_not_reported", "position_of_entry", "read_without_round",
    "reply_before_event", "watch_without_rights",
    # The client engine
    "client_lease_from_receipt", "event_repeated", "resumed_from_newest", "retry_renumbered",
    "sure_when_lost",
    # Groups
    "group_no_forwarder", "group_tokens_fall", "group_watch_no_gap", "twophase_read_not_parked",
    "twophase_reserved_written",
}


class Broken(Exception):
    """The mutant doesn't apply, or doesn't compile."""


@dataclass
class Block:
    """Replaces the lines `right` of a file by `wrong`."""

    path: str
    right: list[str] = field(default_factory=list)
    wrong: list[str] = field(default_factory=list)


@dataclass
class Mutant:
    """One deliberate bug."""

    name: str
    text: str = ""
    options: list[str] = field(default_factory=list)
    test: list[str] = field(default_factory=list)
    blocks: list[Block] = field(default_factory=list)


def read_mutant(path: pathlib.Path) -> Mutant:
    """Parses a file of tests/mutants/."""
    mutant = Mutant(path.stem)
    lines: list[str] = []
    for line in path.read_text(encoding="utf-8").splitlines():
        if line.startswith("--- "):
            mutant.blocks.append(Block(line[4:]))
            lines = mutant.blocks[-1].right
        elif line == "+++" and mutant.blocks:
            lines = mutant.blocks[-1].wrong
        elif mutant.blocks:
            lines.append(line)
        elif line.startswith("run: "):
            mutant.options = shlex.split(line[5:])
        elif line.startswith("test: "):
            mutant.test = shlex.split(line[6:])
        else:
            mutant.text = f"{mutant.text} {line}".strip()
    for block in mutant.blocks:
        for lines in (block.right, block.wrong):
            while lines and not lines[-1]:
                lines.pop()  # The blank lines between blocks.
    return mutant


def apply(mutant: Mutant) -> dict[str, str]:
    """Returns the changed files by path."""
    files: dict[str, list[str]] = {}
    for block in mutant.blocks:
        if not block.right:
            raise Broken(f"{block.path}: a block has no right lines")
        if block.path not in files:
            if not (ROOT / block.path).is_file():
                raise Broken(f"{block.path}: there is no such file")
            files[block.path] = (ROOT / block.path).read_text(encoding="utf-8").split("\n")
        lines, size = files[block.path], len(block.right)
        places = [at for at in range(len(lines) - size + 1) if lines[at:at + size] == block.right]
        if len(places) != 1:
            raise Broken(f"{block.path}: these lines occur {len(places)} times, not once:\n"
                         + "\n".join(block.right))
        lines[places[0]:places[0] + size] = block.wrong
    if not files:
        raise Broken("it changes nothing")
    return {path: "\n".join(lines) for path, lines in files.items()}


class Build:
    """A configured build folder, from which single objects of a program are built again."""

    def __init__(self, folder: pathlib.Path, program: str) -> None:
        self.folder = folder
        self.program = program
        commands = json.loads((folder / "compile_commands.json").read_text(encoding="utf-8"))
        self.link = shlex.split(self._ninja("-t", "commands", program).splitlines()[-1])
        # Objects of a library X.a are in X.a.p/.
        parts = {word for word in self.link if word.endswith(".o")}
        libraries = tuple(f"{word}.p/" for word in self.link if word.endswith(".a"))
        self.objects = {
            entry["output"]: (os.path.relpath(folder / entry["file"], ROOT),
                              shlex.split(entry["command"]))
            for entry in commands
            if entry["output"] in parts or entry["output"].startswith(libraries)
        }

    def _ninja(self, *words: str) -> str:
        return subprocess.run(["ninja", "-C", str(self.folder), "--quiet", *words], check=True,
                              capture_output=True, text=True).stdout

    @functools.cached_property
    def headers(self) -> dict[str, set[str]]:
        """The headers that each object depends on."""
        found: dict[str, set[str]] = {}
        of_object: set[str] = set()
        for line in self._ninja("-t", "deps").splitlines():
            if line.startswith(" "):
                of_object.add(os.path.relpath(self.folder / line.strip(), ROOT))
            elif line:
                of_object = found.setdefault(line.partition(":")[0], set())
        return found

    def affected(self, path: str) -> list[str]:
        """The program's objects that depend on a file."""
        if path.endswith(".h"):
            return [name for name in self.objects if path in self.headers.get(name, ())]
        return [name for name, (source, _) in self.objects.items() if source == path]

    def compile(self, name: str, overlay: pathlib.Path, *options: str) -> pathlib.Path:
        """Builds one object.  Files in `overlay` take the place of those in the source tree."""
        source, command = self.objects[name]
        if (overlay / source).exists():
            command = [str(overlay / source) if os.path.relpath(self.folder / word, ROOT) == source
                       else word for word in command]
        target = overlay / name.replace("/", "_")
        command[command.index("-o") + 1] = str(target)
        for option in ("-MF", "-MQ"):
            if option in command:
                del command[command.index(option):command.index(option) + 2]
        first = next(at for at, word in enumerate(command) if word.startswith("-I"))
        command[first:first] = [f"-I{overlay}", *options]
        command += ["-Wno-error", "-Werror=implicit-function-declaration"]
        done = subprocess.run(command, cwd=self.folder, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise Broken(f"{source} doesn't compile:\n{done.stderr}")
        return target

    def prepare(self, mutant: Mutant) -> tuple[pathlib.Path, list[str]]:
        """Writes the mutant's files; returns their folder, and the objects to build again."""
        overlay = self.folder.resolve() / "mutants" / mutant.name
        names: list[str] = []
        for path, text in apply(mutant).items():
            (overlay / path).parent.mkdir(parents=True, exist_ok=True)
            (overlay / path).write_text(text, encoding="utf-8")
            affected = self.affected(path)
            if not affected:
                raise Broken(f"{path}: no part of {self.program}")
            names += [name for name in affected if name not in names]
        return overlay, names

    def check(self, mutant: Mutant) -> None:
        """Raises Broken if the mutant doesn't apply or compile."""
        overlay, names = self.prepare(mutant)
        for name in names:
            self.compile(name, overlay, "-fsyntax-only")

    def build(self, mutant: Mutant) -> pathlib.Path:
        """Builds the program with the mutant."""
        overlay, names = self.prepare(mutant)
        built = {name: str(self.compile(name, overlay)) for name in names}
        program = overlay / pathlib.Path(self.program).name
        if self.program == DAEMON:  # Process tests need a folder that looks like a build.
            program = overlay / "build" / DAEMON
            program.parent.mkdir(parents=True, exist_ok=True)
            self._ninja("tools/lockctl")
            if not (overlay / "build" / "tools").exists():
                (overlay / "build" / "tools").symlink_to(self.folder.resolve() / "tools")
        command = [built.get(word, word) for word in self.link]
        at = command.index("-o")
        command[at + 1] = str(program)
        # Before the libraries, so that the linker doesn't take the objects there.
        command[at + 2:at + 2] = [path for name, path in built.items() if name not in self.link]
        done = subprocess.run(command, cwd=self.folder, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise Broken(f"{self.program} doesn't link:\n{done.stderr}")
        return program


class Builds:
    """The programs that find mutants, each built when it is first needed."""

    def __init__(self, folder: pathlib.Path) -> None:
        self.folder = folder
        self.known: dict[str, Build] = {}

    def of(self, mutant: Mutant) -> Build:
        """The program that finds this mutant."""
        program = mutant.test[0] if mutant.test else SIMULATOR
        if program not in self.known:
            done = subprocess.run(["ninja", "-C", str(self.folder), program], capture_output=True,
                                  text=True, check=False)
            if done.returncode != 0:
                sys.exit(f"mutants.py: {program} doesn't build:\n{done.stdout}")
            self.known[program] = Build(self.folder, program)
        return self.known[program]


def check_all(builds: Builds, mutants: list[Mutant], jobs: int) -> bool:
    """Checks that each mutant applies and compiles."""

    for mutant in mutants:
        builds.of(mutant)  # Not in the threads below.

    def trouble(mutant: Mutant) -> str | None:
        try:
            builds.of(mutant).check(mutant)
        except Broken as reason:
            return f"{mutant.name}: {reason}"
        return None

    with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        troubles = [text for text in pool.map(trouble, mutants) if text]
    for text in troubles:
        print(text)
    print(f"{len(mutants)} mutants, {len(troubles)} don't apply or compile")
    return not troubles


def kill(program: pathlib.Path, mutant: Mutant, seeds: int, jobs: int) -> tuple[str, int] | None:
    """Runs the broken program.  Returns the check that failed and after how many seeds, or None."""
    if mutant.test:
        command = ([sys.executable, "tests/process/run.py", str(program.parents[1])]
                   if mutant.test[0] == DAEMON else [str(program)])
        done = subprocess.run([*command, *mutant.test[1:]], cwd=ROOT, capture_output=True,
                              check=False)
        return (program.name, 1) if done.returncode != 0 else None
    exhaustive = "--sweep" in mutant.options or "--fail-overs" in mutant.options
    done = subprocess.run(
        [str(program), *mutant.options, "--jobs", str(jobs),
         *([] if exhaustive else ["--count", str(seeds)])],
        capture_output=True, text=True, check=False)
    found = (FAILED_SCENARIO if exhaustive else FAILURE).search(done.stdout)
    if not found:
        return None
    return found[1], 1 if exhaustive else int(found[2])


def kill_all(builds: Builds, mutants: list[Mutant], seeds: int, jobs: int) -> bool:
    """Runs each mutant until a check fails."""
    needed: list[int] = []
    for mutant in mutants:
        start = time.monotonic()
        try:
            found = kill(builds.of(mutant).build(mutant), mutant, seeds, jobs)
        except Broken as reason:
            print(f"{mutant.name:28} BROKEN {reason}", flush=True)
            continue
        if found:
            needed.append(found[1])
            print(f"{mutant.name:28} killed by {found[0]:14} seeds {found[1]:5} "
                  f"{time.monotonic() - start:4.0f} s", flush=True)
        else:
            print(f"{mutant.name:28} SURVIVED {mutant.text}", flush=True)
    if needed:
        print(f"seeds: median {statistics.median_low(needed)}, worst {max(needed)}")
    print(f"{len(needed)} killed, {len(mutants) - len(needed)} survived")
    return len(needed) == len(mutants)


def choose(names: list[str], sample: bool) -> list[Mutant]:
    """Reads the mutants with these names, or all.  With `sample`, only those in SAMPLE."""
    paths = sorted(FOLDER.glob("*.txt"))
    unknown = (set(names) | SAMPLE) - {path.stem for path in paths}
    if unknown:
        sys.exit(f"mutants.py: there is no tests/mutants/{sorted(unknown)[0]}.txt")
    chosen = [path for path in paths if path.stem in names or not names]
    if sample:
        chosen = [path for path in chosen if path.stem in SAMPLE]
    return [read_mutant(path) for path in chosen]


def main() -> None:
    """Reads the options, and runs what they ask for."""
    parser = argparse.ArgumentParser(
        description="Builds the simulator with deliberate bugs, and checks that seeds find them.")
    parser.add_argument("names", nargs="*", metavar="NAME", help="default: all of tests/mutants/")
    parser.add_argument("--build", type=pathlib.Path, default=ROOT / "build", metavar="DIR",
                        help="a build folder with tests (default: build)")
    parser.add_argument("--sample", action="store_true", help="only a fixed, quick choice")
    parser.add_argument("--seeds", type=int, default=10000, metavar="N",
                        help="seeds that must suffice (default: 10000)")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1, metavar="N")
    parser.add_argument("--check", action="store_true",
                        help="only check that each applies and compiles")
    parser.add_argument("--list", action="store_true", help="only print the names and what they do")
    options = parser.parse_args()
    mutants = choose(options.names, options.sample)
    if options.list:
        for mutant in mutants:
            print(f"{mutant.name:28} {mutant.text}")
        return
    if not (options.build / "build.ninja").exists():
        sys.exit(f"mutants.py: {options.build} is no build folder; "
                 "see `meson setup build -Dtests=enabled`")
    builds = Builds(options.build)
    good = (check_all(builds, mutants, options.jobs) if options.check else
            kill_all(builds, mutants, options.seeds, options.jobs))
    sys.exit(0 if good else 1)


if __name__ == "__main__":
    main()

#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""cache.py -- runs a deterministic check, unless it has passed with identical inputs.

    cache.py [--reads PATH]... [--uses PROGRAM]... -- COMMAND...

The inputs are the command's words and program, the files and folders that it reads, and the other
programs that it uses.  Name all of them: a change to anything else goes unnoticed.  Never use this
for a test of real processes, whose result also depends on timing.

If the command has passed before, its output is repeated, followed by the line "# cached".
Results are kept in ~/.cache/lockd-checks/, which all clones share, and which you may remove at any
time.  If LOCKD_NO_CACHE is set, nothing there is read or written.
"""

from __future__ import annotations

import argparse
import contextlib
import functools
import hashlib
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
from typing import Callable, Iterable, NamedTuple, Sequence

ROOT = pathlib.Path(__file__).resolve().parents[3]
FOLDER = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"),
                      "lockd-checks")
ENABLED = not os.environ.get("LOCKD_NO_CACHE")
MARK = "# cached"
ANY_ROOT = "<root>"  # Stands for the tree's path, which differs between clones.
# These change what a test program checks or prints.
VARIABLES = ("ASAN_OPTIONS", "LSAN_OPTIONS", "UBSAN_OPTIONS", "TSAN_OPTIONS", "CMOCKA_", "LD_PRE")


class UnknownInput(Exception):
    """An input can't be read, so the check must run."""


class Result(NamedTuple):
    status: int
    output: str
    cached: bool = False


# ------------------------------------------------------------------- inputs


def output_of(*command: str | pathlib.Path, cwd: str | pathlib.Path | None = None) -> str:
    done = subprocess.run(command, cwd=cwd, capture_output=True, check=False)
    if done.returncode != 0:
        raise UnknownInput(f"{command[0]} has failed")
    return os.fsdecode(done.stdout)


@functools.cache
def _digest(path: str, _version: tuple[int, int]) -> str:
    return hashlib.sha256(pathlib.Path(path).read_bytes()).hexdigest()


def of_file(path: str | pathlib.Path) -> str:
    status = os.stat(path)
    return f"{path} {_digest(str(path), (status.st_ctime_ns, status.st_size))}"


def of_path(path: str) -> list[str]:
    """A file, or those files of a folder that git doesn't ignore."""
    if not os.path.isdir(path):
        return [of_file(path)]
    names = output_of("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard",
                      cwd=path).split("\0")[:-1]
    files = sorted(os.path.join(path, name) for name in names)
    return [of_file(file) for file in files if os.path.exists(file)]


def _of_installed(path: str) -> str:
    """A package's file is identified by its date, because some are too large to read each time."""
    status = os.stat(path)
    return f"{os.path.realpath(path)} {status.st_size} {status.st_mtime_ns}"


def _of_binary(path: str) -> str:
    """Leaves out the debug information, which contains the build's path."""
    if os.path.realpath(path).startswith("/usr/"):
        return _of_installed(path)
    with tempfile.NamedTemporaryFile() as stripped:
        output_of("objcopy", "--strip-all", "--remove-section=.note.gnu.build-id", path,
                  stripped.name)
        return hashlib.sha256(pathlib.Path(stripped.name).read_bytes()).hexdigest()


def of_program(name: str) -> list[str]:
    """A script, or a binary and the libraries that it loads."""
    path = shutil.which(name)
    if path is None:
        raise UnknownInput(f"there is no program {name}")
    with open(path, "rb") as file:
        if file.read(4) != b"\x7fELF":
            return [of_file(path)]
    loaded = subprocess.run(["ldd", path], capture_output=True, text=True, check=False).stdout
    return [_of_binary(each) for each in (path, *re.findall(r"=> (/.*) \(0x", loaded))]


# ------------------------------------------------------------------ results


def _entry(inputs: Callable[[], Iterable[str]]) -> pathlib.Path | None:
    """The file for the result with these inputs; None if it may not be cached."""
    if not ENABLED:
        return None
    variables = sorted(f"{name}={value}" for name, value in os.environ.items()
                       if name.startswith(VARIABLES))
    try:
        key = "\0".join([of_file(os.path.abspath(__file__)), *variables, *inputs()])
    except (OSError, UnknownInput):
        return None
    return FOLDER / hashlib.sha256(os.fsencode(key.replace(str(ROOT), ANY_ROOT))).hexdigest()


def once(inputs: Callable[[], Iterable[str]], check: Callable[[], Result]) -> Result:
    """Returns the result of the check, which runs unless it has passed with these inputs."""
    entry = _entry(inputs)
    if entry is None:
        return check()
    with contextlib.suppress(OSError):
        stored = os.fsdecode(entry.read_bytes())
        if stored.endswith(MARK):  # Otherwise a crash or a full disk has cut it short.
            entry.touch()  # tools/test.sh removes unused entries.
            return Result(0, stored.removesuffix(MARK).replace(ANY_ROOT, str(ROOT)), cached=True)
    result = check()
    if result.status == 0 and _entry(inputs) == entry:  # No input has changed meanwhile.
        with contextlib.suppress(OSError):
            FOLDER.mkdir(parents=True, exist_ok=True)
            entry.write_bytes(os.fsencode(result.output.replace(str(ROOT), ANY_ROOT) + MARK))
    return result


def exit_status(returncode: int) -> int:
    """As a shell reports it."""
    return returncode if returncode >= 0 else 128 - returncode


def run(command: Sequence[str], inputs: Callable[[], Iterable[str]]) -> int:
    """Prints the output of the command, or of an earlier run, and returns the exit status."""

    def check() -> Result:
        output = b""
        with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
            for line in process.stdout or ():
                output += line
                sys.stdout.buffer.write(line)
                sys.stdout.buffer.flush()
        return Result(exit_status(process.returncode), os.fsdecode(output))

    result = once(lambda: [*inputs(), *command, *of_program(command[0])], check)
    if result.cached:
        lines = [*result.output.splitlines(), MARK, ""]
        sys.stdout.buffer.write(os.fsencode("\n".join(lines)))
    return result.status


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, usage=argparse.SUPPRESS,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    for option in ("--reads", "--uses"):
        parser.add_argument(option, action="extend", nargs="+", default=[], help=argparse.SUPPRESS)
    parser.add_argument("command", nargs="+", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if shutil.which(options.command[0]) is None:
        sys.exit(f"cache.py: there is no program {options.command[0]}")
    sys.exit(run(options.command, lambda: [
        *(each for path in options.reads for each in of_path(path)),
        *(each for name in options.uses for each in of_program(name))]))


if __name__ == "__main__":
    main()

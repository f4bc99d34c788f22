# SPDX-License-Identifier: Apache-2.0
"""abbreviations.py -- the abbreviations of long options that releases have accepted.

    python3 tests/released/abbreviations.py BUILD_FOLDER

adds a new release's prefixes to abbreviations.txt.  That file has a line for each program or
subcommand.  `i[f-generation]=` stands for --i, --if and so on up to --if-generation, which takes
an argument.
"""

import pathlib
import re
import subprocess
import sys
from typing import NamedTuple

FILE = pathlib.Path(__file__).resolve().with_suffix(".txt")
PROGRAMS = {"lockd": "lockd/lockd", "locksim": "tests/sim/locksim"}  # The others are in tools/.


class Option(NamedTuple):
    name: str
    takes_argument: bool
    shortest: int  # The length of its shortest abbreviation.

    def prefixes(self) -> list[str]:
        return [self.name[:size] for size in range(self.shortest, len(self.name) + 1)]

    def __str__(self) -> str:
        rest = self.name[self.shortest:]
        return self.name[:self.shortest] + (f"[{rest}]" if rest else "") + "=" * self.takes_argument


def read() -> dict[str, list[Option]]:
    """The options of each command, such as "lockctl acl set"."""
    lines = (line.split(": ") for line in FILE.read_text().splitlines())
    return {command: [Option(short + rest, equals == "=", len(short)) for short, rest, equals
                      in re.findall(r"([a-z0-9-]+)(?:\[(\S+)\])?(=?)", options)]
            for command, options in lines}


def output_of(build: pathlib.Path, command: str, word: str) -> str:
    program, *words = command.split()
    done = subprocess.run([build / PROGRAMS.get(program, f"tools/{program}"), *words, word],
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, check=False, env={"LC_ALL": "C"})
    return done.stdout


def means(build: pathlib.Path, command: str, prefix: str, option: Option) -> bool:
    """Leaves out the option's argument, or adds one.  The refusal names the option that the
    program has understood.  argp names a hidden alias instead, which is the prefix itself."""
    refusal = output_of(build, command, f"--{prefix}" + ("" if option.takes_argument else "=x"))
    complaint = "(needs|requires) an" if option.takes_argument else "(takes no|doesn't allow an)"
    named = re.search(rf"--([a-z0-9-]+)'? {complaint} argument", refusal)
    if named is None or named[1] == option.name:
        return named is not None
    return named[1] == prefix and not re.search(rf"--{prefix}\b(?!-)",
                                                output_of(build, command, "--help"))


def accepted(build: pathlib.Path, command: str, known: list[Option]) -> list[Option]:
    """The known options of a command, and those that its help or the program's help names."""
    text = output_of(build, command, "--help") + output_of(build, command.split()[0], "--help")
    names = set(re.findall(r"--([a-z][a-z0-9-]*)", text))
    found = list(known)
    for name in names - {option.name for option in known}:
        for takes_argument in (True, False):
            option = Option(name, takes_argument, len(name) + 1)
            while option.shortest > 1 and means(build, command, name[:option.shortest - 1], option):
                option = option._replace(shortest=option.shortest - 1)
            found += [option] if option.prefixes() else []
    return sorted(found)


def add_release(build: pathlib.Path) -> None:
    commands = read()
    for name in re.findall(r"(?m)^  ([a-z]+) +[A-Z]", output_of(build, "lockctl", "--help")):
        commands.setdefault(f"lockctl {name}", [])
    FILE.write_text("".join(
        f"{command}: {' '.join(map(str, accepted(build, command, known)))}\n"
        for command, known in sorted(commands.items())))


if __name__ == "__main__":
    add_release(pathlib.Path(sys.argv[1]))

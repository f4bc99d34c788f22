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
LACKS_ARGUMENT = re.compile(r"--([a-z0-9-]+)'? (?:needs|requires) an argument")
REFUSES_ARGUMENT = re.compile(r"--([a-z0-9-]+)'? (?:takes no|doesn't allow an) argument")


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


def output_of(build: pathlib.Path, command: str, *options: str) -> str:
    program, *words = command.split()
    done = subprocess.run([build / PROGRAMS.get(program, f"tools/{program}"), *words, *options],
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, check=False, env={"LC_ALL": "C"})
    return done.stdout


def output_with_argument(build: pathlib.Path, command: str, prefix: str) -> str:
    """The unknown option keeps the command from running if it accepts the argument."""
    return output_of(build, command, f"--{prefix}=x", "--no-such-option")


def means(build: pathlib.Path, command: str, prefix: str, option: Option) -> bool:
    """Leaves out the option's argument, or adds one.  The refusal names the option that the
    program has understood.  argp names a hidden alias instead, which is the prefix itself."""
    named = (LACKS_ARGUMENT.search(output_of(build, command, f"--{prefix}"))
             if option.takes_argument
             else REFUSES_ARGUMENT.search(output_with_argument(build, command, prefix)))
    if named is None or named[1] == option.name:
        return named is not None
    return named[1] == prefix and not re.search(rf"--{prefix}\b(?!-)",
                                                output_of(build, command, "--help"))


def is_flag(build: pathlib.Path, command: str, prefix: str) -> bool:
    return REFUSES_ARGUMENT.search(output_with_argument(build, command, prefix)) is not None


def abbreviated(build: pathlib.Path, command: str, name: str) -> Option:
    """The option with the prefixes that mean it.  It has none if the command lacks it."""
    option = Option(name, not is_flag(build, command, name), len(name) + 1)
    for size in range(len(name), 0, -1):
        # A flag without an argument would run the command.
        if (option.takes_argument and is_flag(build, command, name[:size]) or
                not means(build, command, name[:size], option)):
            break
        option = option._replace(shortest=size)
    return option


def accepted(build: pathlib.Path, command: str, known: list[Option]) -> list[Option]:
    """The known options of a command, and those that its help or the program's help names."""
    text = output_of(build, command, "--help") + output_of(build, command.split()[0], "--help")
    names = set(re.findall(r"--([a-z][a-z0-9-]*)", text))
    new = [abbreviated(build, command, name) for name in names - {option.name for option in known}]
    return sorted(known + [option for option in new if option.prefixes()])


def add_release(build: pathlib.Path) -> None:
    commands = read()
    for name in re.findall(r"(?m)^  ([a-z]+) +[A-Z]", output_of(build, "lockctl", "--help")):
        usage = output_of(build, f"lockctl {name}", "--help")
        for command in re.findall(rf"(lockctl {name}(?: [a-z-]+)?) \[OPTION\]", usage):
            commands.setdefault(command, [])
    FILE.write_text("".join(
        f"{command}: {' '.join(map(str, accepted(build, command, known)))}\n"
        for command, known in sorted(commands.items())))


if __name__ == "__main__":
    add_release(pathlib.Path(sys.argv[1]))

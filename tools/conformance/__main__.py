# SPDX-License-Identifier: Apache-2.0
"""Tests a client of lockd, in any language, against a scripted cell that fails in many ways.

    python3 tools/conformance [OPTION]... -- COMMAND [ARG]...

Each scenario starts COMMAND once, with three replicas in LOCKD_ENDPOINTS.  COMMAND

  1. acquires a lock, and prints "held TOKEN" when it relies on it;
  2. prints "lost" when it no longer relies on it, because the lease ends;
  3. gives the lock back and exits with 0 when its standard input ends.

Other lines are ignored.  A client that runs a command under its lock can run job.sh, which prints
both lines.

The scenarios run side by side, and take about 25 s.  The scenarios that --can adds need more of
the client, and set CONFORMANCE_TASK to the task that it must perform.  The manual describes these
tasks in reference/protocol/writing-a-client.md.

  --can LIST     add the scenarios for these abilities, separated by commas: cycles, cancel,
                 watch, group
  --all          add the scenarios for all abilities
  --list         print the names of the scenarios
  --only TEXT    play only those with this text in their names
  --slow N       for a slow or busy machine: multiply all time limits but the lease by N (1 to 100)
  --verbose      also print the lines exchanged in a scenario that failed
  --help         print this text

The exit status is 0 if all scenarios passed, 1 if one failed, and 64 for wrong usage.
"""

from __future__ import annotations

import sys

sys.dont_write_bytecode = True  # The package's folder may belong to root.

import argparse
import asyncio
import os
import shutil
import signal
import time
from typing import NoReturn, Sequence

from report import print_outcome, print_summary
from scenarios import ABILITIES, SCENARIOS, needed
from trial import Scenario, Trial

USAGE = 64
SLOW_MAX = 100


class Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        print(f"conformance: {message}; see --help", file=sys.stderr)
        sys.exit(USAGE)


def parse(arguments: Sequence[str]) -> tuple[argparse.Namespace, list[str]]:
    """Returns the options and the command."""
    at = arguments.index("--") if "--" in arguments else len(arguments)
    parser = Parser(add_help=False, allow_abbrev=False)
    parser.add_argument("--help", "-h", action="store_true")
    parser.add_argument("--list", action="store_true")
    parser.add_argument("--verbose", action="store_true")
    parser.add_argument("--all", action="store_true")
    parser.add_argument("--can", metavar="LIST", action="append", default=[])
    parser.add_argument("--only", metavar="TEXT", default="")
    parser.add_argument("--slow", metavar="N", default="1")
    options, others = parser.parse_known_args(arguments[:at])
    command = list(arguments[at + 1:])
    if others:
        parser.error(f'unknown argument "{others[0]}"; the command comes after "--"')
    if not command and not options.help and not options.list:
        parser.error('there is no command; it comes after "--"')
    if command and shutil.which(command[0]) is None:
        parser.error(f'there is no program "{command[0]}"')
    if options.slow not in map(str, range(1, SLOW_MAX + 1)):
        parser.error(f"--slow takes a whole number from 1 to {SLOW_MAX}")
    options.scenarios, options.left_out = choose(parser, options)
    return options, command


def choose(parser: Parser, options: argparse.Namespace) -> tuple[list[Scenario], list[Scenario]]:
    """Returns the scenarios to play, and those that need further abilities."""
    abilities = {word for words in options.can for word in words.split(",")}
    for word in sorted(abilities.difference(ABILITIES)):
        parser.error(f'unknown ability "{word}"; --can takes {", ".join(ABILITIES)}')
    named = [entry for entry in SCENARIOS if options.only in entry.name]
    if not named:
        parser.error(f'no scenario has "{options.only}" in its name; --list --all prints them')
    chosen = [entry for entry in named if options.all or entry.needs <= abilities]
    if not chosen:
        parser.error(f'the scenario "{named[0].name}" needs --can {needed(named[:1])}')
    return chosen, [entry for entry in named if entry not in chosen]


async def play_all(scenarios: Sequence[Scenario], left_out: Sequence[Scenario],
                   command: Sequence[str], slow: int, verbose: bool) -> bool:
    """Returns whether all scenarios passed."""
    # Clients that start at the same time would delay each other.
    starts = asyncio.Semaphore(os.cpu_count() or 1)
    began = time.monotonic()
    failed = []
    # A client that fails without any fault would fail the other scenarios, too.
    first = int(scenarios[0] is SCENARIOS[0])
    for group in (scenarios[:first], scenarios[first:]):
        trials = [Trial(scenario, command, starts, slow) for scenario in group]
        running = [asyncio.ensure_future(trial.run()) for trial in trials]
        try:
            for scenario, trial, outcome in zip(group, trials, running):
                reason = await outcome
                print_outcome(scenario, reason, trial, verbose)
                failed += [scenario] if reason is not None else []
        finally:
            for outcome in running:
                outcome.cancel()
            await asyncio.gather(*running, return_exceptions=True)
        if SCENARIOS[0] in failed:
            break
    print_summary(failed, scenarios, left_out, time.monotonic() - began, verbose)
    return not failed


async def run(options: argparse.Namespace, command: Sequence[str]) -> int:
    """Returns the exit status; a signal ends all clients, too."""
    task = asyncio.ensure_future(
        play_all(options.scenarios, options.left_out, command, int(options.slow), options.verbose))
    signals: list[int] = []

    def stop(number: int) -> None:
        if not signals:
            task.cancel()
        signals.append(number)

    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        asyncio.get_running_loop().add_signal_handler(number, stop, number)
    try:
        return 0 if await task else 1
    except asyncio.CancelledError:
        return 128 + signals[0]


def main() -> int:
    options, command = parse(sys.argv[1:])
    if options.help:
        print((__doc__ or "").strip())
        return 0
    if options.list:
        print("\n".join(scenario.name for scenario in options.scenarios))
        return 0
    return asyncio.run(run(options, command))


if __name__ == "__main__":
    sys.exit(main())

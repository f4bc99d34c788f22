#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""coverage_report.py -- reports which lines and branches of the core the simulator executed.

    coverage_report.py BUILD SOURCE [--functions] [--lines N --branches N]

Reads the counts of a build with --coverage through `gcov --json-format`, and prints the share
of lines and branches that were executed, by part of the core.  --functions also lists every
function that was not executed completely.  --lines and --branches are minimum percentages over
all parts; below them the exit status is 1.

Not counted are
  - the branches of assertions: they never fail in a run that passes;
  - the branches of functions that are always inlined, such as the description of commands:
    each copy decides most of them when it is compiled;
  - describe.c, which formats text for people.

What the simulator leaves out, and what tests it instead:
  - damage that an earlier check finds first, in decoders and loaders: lease/test_rows.c,
    lease/test_machine.c and paxos/test_ballot.c damage each field;
  - a replica without memory: it ends in a function that doesn't return;
  - limits that 60 s don't reach, such as thousands of watches: core/test_watch_bounds.c,
    core/test_queue.c, engine/test_watch.c;
  - wrong secrets, other principals' sessions, and requests that no library sends:
    core/test_access.c, core/test_session.c, process/test_access.py, process/test_hostile.py;
  - valid but senseless replies: engine/test_engine.c;
  - malformed and unprotected credentials: core/test_credentials.c;
  - founders with wrong members: the transcripts founding_*, process/test_founding.py;
  - an arena with so many holes that it is compacted: paxos/test_memory.c;
  - connections that the client closes after 30 idle seconds: no test covers them.
"""

import argparse
import collections
import json
import os
import re
import subprocess
import sys

PARTS = (
    ("paxos/", re.compile(r"paxos/.*\.[ch]$")),
    ("lease/", re.compile(r"lease/.*\.[ch]$")),
    ("core", re.compile(r"lockd/core/.*\.[ch]$")),
    ("client engine", re.compile(r"libclient/(engine|group)/.*\.[ch]$")),
)
LEFT_OUT = re.compile(r"/describe\.c$")
ASSERTION = re.compile(r"\b(assert|static_assert|check_that)\(")


def end_of_parentheses(lines, first):
    """The index of the line that closes the parentheses opened on line `first`."""
    depth = 0
    for number in range(first, len(lines)):
        depth += lines[number].count("(") - lines[number].count(")")
        if depth <= 0:
            return number
    return first


def branchless_lines(path):
    """The numbers of lines whose branches don't count."""
    with open(path, encoding="utf-8") as file:
        lines = file.read().splitlines()
    branchless = set()
    for number, text in enumerate(lines):
        if ASSERTION.search(text):
            end = end_of_parentheses(lines, number)
            branchless.update(range(number + 1, end + 2))
    return branchless


class Source:
    """How often each line and branch of one file was executed."""

    def __init__(self, path):
        self.branchless = branchless_lines(path)
        self.lines = collections.Counter()
        self.function = {}
        self.branches = {}

    def add(self, line):
        """Adds the counts of a line from one object file."""
        number = line["line_number"]
        self.lines[number] += line["count"]
        self.function.setdefault(number, line.get("function_name", "?"))
        if number not in self.branchless and "function_name" in line:  # Not always inlined.
            counts = [branch["count"] for branch in line["branches"]]
            known = self.branches.setdefault(number, [0] * len(counts))
            if len(known) == len(counts):
                self.branches[number] = [a + b for a, b in zip(known, counts)]

    def totals(self):
        """(lines executed, all lines, branches taken, all branches)"""
        taken = sum(count > 0 for counts in self.branches.values() for count in counts)
        branches = sum(len(counts) for counts in self.branches.values())
        return (sum(count > 0 for count in self.lines.values()), len(self.lines), taken, branches)

    def leftovers(self):
        """By function: the lines never executed, and the number of branches never taken."""
        found = collections.defaultdict(lambda: [[], 0])
        for number, count in sorted(self.lines.items()):
            entry = found[self.function[number]]
            if count == 0:
                entry[0].append(number)
            else:
                entry[1] += sum(c == 0 for c in self.branches.get(number, []))
        return {name: entry for name, entry in found.items() if entry[0] or entry[1]}


def objects(build):
    """The .gcda files below the build folder."""
    for folder, _, names in os.walk(build):
        for name in names:
            if name.endswith(".gcda"):
                yield os.path.join(folder, name)


def read(build, root):
    """The sources of all parts, by their paths below the root."""
    sources = {}
    for path in objects(build):
        output = subprocess.run(
            ["gcov", "--json-format", "--stdout", "--branch-probabilities", path],
            cwd=build, check=True, capture_output=True).stdout
        for document in output.splitlines():
            report = json.loads(document)
            for file in report["files"]:
                full = os.path.realpath(os.path.join(build, file["file"]))
                name = os.path.relpath(full, root)
                if LEFT_OUT.search(name) or not any(p.match(name) for _, p in PARTS):
                    continue
                source = sources.setdefault(name, Source(full))
                for line in file["lines"]:
                    source.add(line)
    return sources


def percent(part, whole):
    """100.0 if `whole` is 0."""
    return 100.0 * part / whole if whole else 100.0


def print_totals(sources):
    """Prints a table by part.  Returns the percentages over all parts."""
    total = [0, 0, 0, 0]
    print(f"{'part':<16} {'lines':>16} {'%':>6} {'branches':>16} {'%':>6}")
    for part, pattern in PARTS + (("all", None),):
        sums = total if pattern is None else [0, 0, 0, 0]
        for name, source in sources.items():
            if pattern is not None and pattern.match(name):
                sums = [a + b for a, b in zip(sums, source.totals())]
        if pattern is not None:
            total = [a + b for a, b in zip(total, sums)]
        lines, branches = f"{sums[0]} of {sums[1]}", f"{sums[2]} of {sums[3]}"
        print(f"{part:<16} {lines:>16} {percent(*sums[:2]):6.1f} "
              f"{branches:>16} {percent(*sums[2:]):6.1f}")
    return percent(*total[:2]), percent(*total[2:])


def ranges(numbers):
    """Formats 1, 2, 3, 7 as "1-3 7"."""
    spans = []
    for number in numbers:
        if spans and spans[-1][1] == number - 1:
            spans[-1][1] = number
        else:
            spans.append([number, number])
    return " ".join(str(a) if a == b else f"{a}-{b}" for a, b in spans)


def print_functions(sources):
    """Prints every function that was not executed completely."""
    for name, source in sorted(sources.items()):
        for function, (lines, branches) in source.leftovers().items():
            text = f"lines {ranges(lines)}" if lines else ""
            missed = f"{branches} branches" if branches else ""
            print(f"{name} {function}: {', '.join(t for t in (text, missed) if t)}")


def main():
    """Returns the exit status."""
    parser = argparse.ArgumentParser(description="What a run has executed of the core.")
    parser.add_argument("build")
    parser.add_argument("source")
    parser.add_argument("--functions", action="store_true")
    parser.add_argument("--lines", type=float, default=0, metavar="N")
    parser.add_argument("--branches", type=float, default=0, metavar="N")
    options = parser.parse_args()
    sources = read(os.path.realpath(options.build), os.path.realpath(options.source))
    if not sources:
        sys.exit("coverage_report.py: nothing was measured")
    if options.functions:
        print_functions(sources)
    lines, branches = print_totals(sources)
    return 0 if lines >= options.lines and branches >= options.branches else 1


if __name__ == "__main__":
    sys.exit(main())

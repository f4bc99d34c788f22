#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures lockd beside other systems, and prints the tables in Markdown.

    tests/peers/table.py                          # all parts
    tests/peers/table.py --rounds 3 protected     # only this part

The parts:

    protected   a cell with TLS, access lists and an audit log, beside a plain cell

The systems take turns within a round.  A figure is the median of all rounds, and a ratio is the
median of the ratios within a round, followed by their range.  Nothing else should run meanwhile.

Needs root.  LOCKD_BUILD is the build's folder (default: build).  The servers write to a folder in
TMPDIR (default: /var/tmp), which must be on a disk.
"""

from __future__ import annotations

import argparse
import sys

sys.dont_write_bytecode = True

import part_protected
import sandbox
from measuring import Figures, Plan

PARTS = {"protected": part_protected.PART}


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", metavar="PART", help="default: all")
    parser.add_argument("--rounds", type=int, default=7, metavar="N", help="default: 7")
    parser.add_argument("--seconds", type=int, default=5, metavar="N",
                        help="of each measurement (default: 5)")
    parser.add_argument("--quick", action="store_true",
                        help="only test that it works: one round of one second, without warm-up")
    options = parser.parse_args()
    for name in options.parts:
        if name not in PARTS:
            parser.error(f"unknown part {name}; choose from {', '.join(PARTS)}")
    if min(options.rounds, options.seconds) < 1:
        parser.error("--rounds and --seconds must be at least 1")
    if options.quick:
        options.rounds = options.seconds = 1
    return options


def print_table(name: str, figures: Figures) -> None:
    head, *rows = PARTS[name].table(figures)
    lines = [f"| {' | '.join(row)} |" for row in (head, *rows)]
    print(lines[0], "|---" * len(head) + "|", *lines[1:], "", sep="\n", flush=True)


def main() -> None:
    options = parse_options()
    names = list(dict.fromkeys(options.parts or PARTS))
    folder = sandbox.enter({file: package for name in names
                            for file, package in PARTS[name].needs.items()})
    plan = Plan(folder, options.rounds, options.seconds, warm=not options.quick)
    for name in names:
        figures: Figures = {}
        for workload, system, figure in PARTS[name].measure(plan):
            print(name, workload, system, f"{figure:.1f}", sep="\t", file=sys.stderr)
            figures.setdefault(workload, {}).setdefault(system, []).append(figure)
        print_table(name, figures)


if __name__ == "__main__":
    main()

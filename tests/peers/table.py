#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures lockd beside other systems, and prints the tables in Markdown.

    tests/peers/table.py                          # all parts, about an hour
    tests/peers/table.py --rounds 3 protected     # only this part
    tests/peers/table.py peers --save peers.tsv
    tests/peers/table.py --load peers.tsv --chart peers.svg

The parts, which tests/peers/README.md describes:

    peers       lockd beside ZooKeeper and etcd
    tls         the three systems with mutual TLS
    limits      lockd beside what the machine's sockets and disk allow
    protected   a cell with TLS, access lists and an audit log, beside a plain cell

The systems take turns within a round.  A figure is the median of all rounds, and a ratio is the
median of the ratios within a round, followed by their range.  Nothing else should run meanwhile.

Needs root.  LOCKD_BUILD is the build's folder (default: build).  The servers write to a folder in
TMPDIR (default: /var/tmp), which must be on a disk.
"""

from __future__ import annotations

import argparse
import os
import pathlib
import sys
from collections.abc import Iterable, Iterator

sys.dont_write_bytecode = True

import chart
import part_limits
import part_peers
import part_protected
import part_tls
import sandbox
from measuring import Figures, Plan

PARTS = {"peers": part_peers.PART, "tls": part_tls.PART, "limits": part_limits.PART,
         "protected": part_protected.PART}


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", metavar="PART", help="default: all")
    parser.add_argument("--rounds", type=int, default=7, metavar="N", help="default: 7")
    parser.add_argument("--seconds", type=int, default=5, metavar="N",
                        help="of each measurement (default: 5)")
    parser.add_argument("--quick", action="store_true",
                        help="only test that it works: one round of one second, without warm-up")
    saved = parser.add_mutually_exclusive_group()
    saved.add_argument("--save", type=pathlib.Path, metavar="FILE",
                       help="also write each round's figures to FILE, by the end of the round")
    saved.add_argument("--load", type=pathlib.Path, metavar="FILE",
                       help="use the figures of an earlier --save instead of measuring")
    parser.add_argument("--chart", type=pathlib.Path, metavar="FILE",
                        help="draw the rates of the part peers as an SVG")
    options = parser.parse_args()
    for name in options.parts:
        if name not in PARTS:
            parser.error(f"unknown part {name}; choose from {', '.join(PARTS)}")
    if min(options.rounds, options.seconds) < 1:
        parser.error("--rounds and --seconds must be at least 1")
    if options.chart and "peers" not in (options.parts or PARTS):
        parser.error("--chart needs the part peers")
    for path in (options.save, options.chart):
        if path and not path.parent.is_dir():
            parser.error(f"the folder {path.parent} doesn't exist")
    if options.quick:
        options.rounds = options.seconds = 1
    return options


def measure(options: argparse.Namespace) -> Iterator[str]:
    """Yields a line for each figure: part, workload, system and value, separated by tabs."""
    parts = {name: PARTS[name] for name in options.parts or PARTS}
    folder = sandbox.enter({file: package for part in parts.values()
                            for file, package in part.needs.items()})
    plan = Plan(folder, options.rounds, options.seconds, warm=not options.quick)
    with open(options.save or os.devnull, "w", encoding="utf-8") as saved:
        for name, part in parts.items():
            for workload, system, figure in part.measure(plan):
                line = f"{name}\t{workload}\t{system}\t{figure:.1f}"
                for file in (sys.stderr, saved):
                    print(line, file=file, flush=True)
                yield line


def collect(lines: Iterable[str]) -> dict[str, Figures]:
    """Returns the figures of each part."""
    parts: dict[str, Figures] = {}
    for line in lines:
        name, workload, system, figure = line.split("\t")
        systems = parts.setdefault(name, {}).setdefault(workload, {})
        systems.setdefault(system, []).append(float(figure))
    return parts


def print_table(name: str, figures: Figures) -> None:
    head, *rows = PARTS[name].table(figures)
    lines = [f"| {' | '.join(row)} |" for row in (head, *rows)]
    print(lines[0], "|---" * len(head) + "|", *lines[1:], "", sep="\n")


def report(options: argparse.Namespace, parts: dict[str, Figures]) -> None:
    for name in options.parts or parts:
        print_table(name, parts[name])
    if options.chart:
        options.chart.write_text(chart.draw(parts["peers"]), encoding="utf-8")


def main() -> None:
    options = parse_options()
    if not options.load:
        report(options, collect(measure(options)))
        return
    try:
        report(options, collect(options.load.read_text(encoding="utf-8").splitlines()))
    except OSError as error:
        sys.exit(f"table.py: {error}")
    except ValueError:
        sys.exit(f"table.py: {options.load} wasn't written by --save")
    except KeyError as error:
        sys.exit(f"table.py: {options.load} has no figures for {error}")


if __name__ == "__main__":
    main()

# SPDX-License-Identifier: Apache-2.0
"""main.py -- what a far read replica gains and costs.

    tools/dev/run.sh sites [--round-trip MS] [--pairs N]

Two equal cells run side by side, and only one has a read replica.  They take turns, so other load
on the machine affects both.
"""

from __future__ import annotations

import argparse
import pathlib
import statistics
import sys
import time

from harness.outcome import ok
from harness.programs import BUILD
from harness.user import give_away
from sites.two_sites import FAR, MAIN, enter_namespaces, two_sites

PUT = ["put", "file", "x" * 256]
# The client's site, and the arguments of median_ms in program.py.
WORKLOADS = {
    "main site: put": (MAIN, 200, PUT),
    "far site: stale get": (FAR, 5, ["get", "file", "stale"]),
    "far site: sequential get": (FAR, 5, ["get", "file", "sequential"]),
    "far site: the same after an own put": (FAR, 3, ["get", "file", "sequential"], PUT),
    "far site: put": (FAR, 3, PUT),
}


def main() -> None:
    parser = argparse.ArgumentParser(prog="run.sh sites")
    parser.add_argument("programs", nargs=2, help=argparse.SUPPRESS)
    parser.add_argument("--round-trip", type=int, default=80, metavar="MS", help="default: 80")
    parser.add_argument("--pairs", type=int, default=15, help="of measurements (default: 15)")
    options = parser.parse_args()
    if not enter_namespaces():
        sys.exit("sites: there are no network namespaces; they need root, ip and nft")
    with two_sites(options.round_trip) as sites:
        alone, cell = sites.start_cell("a"), sites.start_cell("b")
        near = cell.far_machine()
        # At a real site, its syncs wouldn't compete with the voters' for one disk.
        near.folder = pathlib.Path("/run/far/store")
        near.folder.parent.mkdir()
        give_away(BUILD, near.folder.parent)
        ok(cell.root("member", "add", "--read-replica", near.number, near.peer))
        cell.join(near)
        programs = {MAIN: [sites.program(MAIN, c.master().client) for c in (alone, cell)],
                    FAR: [sites.program(FAR, alone.endpoints), sites.program(FAR, near.client)]}
        for program in programs[FAR]:
            program("lock", "job")
            program(*PUT)
        programs[FAR][1].await_reads_at(near, "file")

        print(f"{'median, ms':38}{'without':>9}{'with':>9}{'ratio':>8}  range of the ratio")
        for name, (site, *arguments) in WORKLOADS.items():
            pairs = [[program("median_ms", *arguments) for program in programs[site]]
                     for _ in range(options.pairs)]
            ratios = [second / first for first, second in pairs]
            without, with_it = (statistics.median(times) for times in zip(*pairs))
            print(f"{name:38}{without:9.2f}{with_it:9.2f}{statistics.median(ratios):8.3f}  "
                  f"{min(ratios):.3f} to {max(ratios):.3f}", flush=True)

        sites.cut()
        for voter in cell.replicas[:3]:
            voter.kill()
        start = time.monotonic()
        near.terminate()
        ok(near.lockd("recover", "--force"))
        near.start()
        sites.program(FAR, near.client)(*PUT)
        print(f"from stopping the read replica to a write in the recovered cell: "
              f"{time.monotonic() - start:.1f} s")


main()

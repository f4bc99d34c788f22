# SPDX-License-Identifier: Apache-2.0
"""main.py -- runs lockbench while one dimension of a cell grows, such as its number of files.

    tools/dev/run.sh growth [--quick] [DIMENSION...]
    tools/dev/run.sh growth --listings N
    tools/dev/run.sh growth [--quick] --cycles N

By default, all dimensions are measured.  Each run adds its lines to
docs/reference/plots/growth.tsv, draws the medians of all lines in that file beside it, and prints
them as a table.  Run it again for more certainty, or remove the file to start from scratch.
--quick only tests that everything works, and leaves no files.

--listings prints the processor time of lockctl and of the replica for each listing, with N and
with 10 N elements.  It fails if one of them grows more than twentyfold.  N is at most 10000.

--cycles acquires and releases N ephemeral locks with different names, and N more with a directory
each.  It fails if a node is left, if memory or disk grow in the second half, or if the rate is
below 0.8 of the rate on existing files.  With --quick it judges only nodes and the state's size.

The stores are below TMPDIR, or /tmp, which should be on a real disk.
"""

import argparse
import json
import pathlib
import statistics
import subprocess
import sys
import tempfile

from harness.cell import Cell
from harness.programs import BUILD
from cycles import measure_cycles
from listings import measure_listings
from panels import Axis, Panel, draw as draw_panels, short
from steady import steady

LOCKBENCH, PROXY = BUILD / "tools" / "lockbench", BUILD / "tests" / "process" / "chaos" / "proxy"
PLOTS = pathlib.Path(__file__).resolve().parents[3] / "docs" / "reference" / "plots"
CLIENTS = 16

# {name: (label of the axis, sizes, function from a size to options of lockbench)}
DIMENSIONS = {
    "sessions": ("idle sessions", (100, 1000, 10000, 100000), lambda n: ("--sessions", n)),
    "files": ("files", (1000, 10000, 100000, 1000000), lambda n: ("--nodes", n)),
    "watches": ("watches of other files", (100, 1000, 10000, 100000),
                lambda n: ("--nodes", 100, "--watches", n)),
    "writes": ("writes before", (1000, 10000, 100000, 1000000), lambda n: ("--writes", n)),
    "bytes": ("bytes of a value", (25, 250, 2500, 25000, 250000),
               lambda n: ("--value-bytes", n)),
    "replicas": ("replicas", (1, 3, 5, 7), lambda n: ("--cell", n)),
    "distance": ("ms to another replica and back", (2, 20, 200), None),
}
WORKLOADS = ("put", "get")
FIGURES = ("p50_us", "p99_us", "server_cpu_us_per_op", "ops_per_s")


def arguments():
    parser = argparse.ArgumentParser(prog="run.sh growth", description="""Measures
        what reads and writes cost while one dimension of the cell grows.""")
    parser.add_argument("programs", nargs=2, help=argparse.SUPPRESS)
    parser.add_argument("--quick", action="store_true", help="only test that it works")
    parser.add_argument("--steady", type=int, metavar="MINUTES", help="""instead, run
        a constant load for so long, and measure whether the memory of the replicas grows""")
    parser.add_argument("--listings", type=int, metavar="N", help="""instead, measure what
        each listing of lockctl costs with N elements, and with ten times as many""")
    parser.add_argument("--cycles", type=int, metavar="N", help="""instead, acquire and release
        N ephemeral locks with different names, and compare them with locks on existing files""")
    parser.add_argument("dimensions", nargs="*", metavar="DIMENSION[=SIZE]",
                        help="only these: " + ", ".join(DIMENSIONS))
    options = parser.parse_intermixed_args()
    wanted = []
    for word in options.dimensions or DIMENSIONS:
        name, _, size = word.partition("=")
        sizes = [n for n in DIMENSIONS.get(name, ("", ()))[1] if size in ("", str(n))]
        if not sizes:
            parser.error(f"{word}: see --help")
        wanted.append((name, sizes[1:2] if options.quick else sizes))
    return options, wanted


def bench(workload, *options):
    done = subprocess.run([str(word) for word in (LOCKBENCH, workload, "--clients", CLIENTS,
                                                  "--json", *options)],
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, check=False)
    if done.returncode != 0:
        sys.exit(done.stderr.decode())
    result = json.loads(done.stdout)
    if result["errors"] > 0:
        sys.exit(f"lockbench had errors: {result}")
    return result


def bench_apart(workload, round_trip_ms, *options):
    """As bench(), with a cell whose replicas are connected through a proxy with this delay."""
    with Cell(plain=True) as cell, \
            subprocess.Popen([PROXY, "1"], stdin=subprocess.PIPE, text=True) as proxy:
        proxied = {r.number: f"{cell.host}:{cell.port + 30 + r.number}" for r in cell.replicas}
        for replica in cell.replicas:
            name = replica.number
            rule = f"delay={round_trip_ms // 2}"
            proxy.stdin.write(f"link {name} {proxied[name]} {replica.peer} bytes\nup {name}\n"
                              f"set {name} forth {rule}\nset {name} back {rule}\n")
            replica.write_config(listen_peer=replica.peer,
                                 peers={str(number): peer for number, peer in proxied.items()})
        proxy.stdin.flush()
        cell.start()
        pids = ",".join(str(replica.process.pid) for replica in cell.replicas)
        result = bench(workload, "--endpoints", cell.endpoints, "--pids", pids, *options)
        proxy.stdin.close()
        return result


def measure_one(name, size, workload, seconds, warmup):
    """Runs lockbench, for longer if the machine was too busy to measure anything."""
    options_for = DIMENSIONS[name][2]
    while True:
        window = ("--seconds", seconds, "--warmup", warmup)
        result = (bench(workload, *options_for(size), *window) if options_for is not None
                  else bench_apart(workload, size, *window))
        if all(result[figure] > 0 for figure in FIGURES):
            return result
        seconds *= 4


def measure(name, sizes, quick):
    """Yields a line for each size and workload."""
    title = DIMENSIONS[name][0]
    for size in sizes:
        for workload in WORKLOADS[:1] if quick else WORKLOADS:
            print(f"growth: {workload}, {size} {title}", file=sys.stderr)
            result = measure_one(name, size, workload, *((0.2, 0) if quick else (2, 1)))
            yield "\t".join([name, str(size), workload] +
                            [f"{result[figure]:.1f}" for figure in FIGURES])


def medians(lines):
    """{(name, size, workload): medians of the figures over all runs}"""
    runs = {}
    for line in lines:
        if not line.startswith("#"):
            name, size, workload, *figures = line.split("\t")
            runs.setdefault((name, int(size), workload), []).append([float(f) for f in figures])
    return {key: [statistics.median(column) for column in zip(*group)]
            for key, group in runs.items()}


def print_table(found):
    """Prints a Markdown table with a row for each dimension."""
    columns = ((0, 1e-3, "p50, ms"), (2, 1, "server us"))
    heads = [f"{workload}: {title}" for workload in WORKLOADS for _, _, title in columns]
    print(f"| | | {' | '.join(heads)} |\n|---|---|{'---|' * len(heads)}")
    for name, (title, sizes, _) in DIMENSIONS.items():
        row = [title, ", ".join(short(size) for size in sizes)]
        for workload in WORKLOADS:
            lines = [found.get((name, size, workload)) for size in sizes]
            row += [", ".join(f"{line[figure] * scale:.{1 if scale < 1 else 0}f}" if line else "-"
                              for line in lines) for figure, scale, _ in columns]
        print(f"| {' | '.join(row)} |")


def draw(found, path, what, ticks, figure, scale):
    """Draws one of the FIGURES, with a panel for each dimension."""
    panels = []
    for name, (title, sizes, _) in DIMENSIONS.items():
        lines = {workload: [(size, found[name, size, workload][figure] * scale)
                            for size in sizes if (name, size, workload) in found]
                 for workload in WORKLOADS}
        panels.append(Panel(title, Axis(sizes), {key: line for key, line in lines.items() if line}))
    draw_panels(path, what, Axis(ticks), panels, columns=4)


def main():
    options, wanted = arguments()
    if options.steady:
        steady(LOCKBENCH, options.steady, PLOTS)
        return
    if options.listings:
        sys.exit(0 if measure_listings(options.listings) else 1)
    if options.cycles:
        sys.exit(0 if measure_cycles(LOCKBENCH, options.cycles, options.quick) else 1)
    with tempfile.TemporaryDirectory() as temporary:
        folder = pathlib.Path(temporary) if options.quick else PLOTS
        path = folder / "growth.tsv"
        if not path.exists():
            path.write_text("# " + "\t".join(("what", "size", "workload") + FIGURES) + "\n")
        for name, sizes in wanted:
            with open(path, "a", encoding="utf-8") as file:
                for line in measure(name, sizes, options.quick):
                    file.write(line + "\n")
        found = medians(path.read_text().splitlines())
        draw(found, folder / "growth-latency.svg", "Median latency in ms,\n16 clients",
             (0.1, 1, 10, 100, 1000), figure=0, scale=1e-3)
        draw(found, folder / "growth-processor.svg",
             "Processor time of all\nreplicas, us an operation", (10, 100, 1000, 10000),
             figure=2, scale=1)
    print_table(found)


main()

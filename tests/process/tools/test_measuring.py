# SPDX-License-Identifier: Apache-2.0
"""The benchmarks for developers run with a real cell.  Their figures don't matter."""

import contextlib
import io
import pathlib
import re
import runpy
import sys
import tempfile

from harness.cell import LOCKD, run
from harness.tap import case, main

BENCH = pathlib.Path(__file__).resolve().parents[2] / "bench"
BUILD = LOCKD.parents[1]
RUN = ("env", f"LOCKD_BUILD={BUILD}", BENCH.parents[1] / "tools/dev/run.sh")


def output_of(script: str, *arguments: object) -> str:
    done = run(sys.executable, BENCH / script, *arguments, timeout=100)
    assert done.returncode == 0, done.stderr.decode()
    return done.stdout.decode()


@case("pairs.py prints each ratio within its range", seconds=120)
def _() -> None:
    text = output_of("pairs.py", "--pairs", 5, BUILD, BUILD, "--", "get", "--seconds", 0.1,
                     "--level", "stale")
    ratios = re.findall(r"([\d.]+) \(([\d.]+) to ([\d.]+)\)", text)
    assert len(ratios) >= 3, text
    assert all(float(low) - 0.01 <= float(at) <= float(high) + 0.01 for at, low, high in ratios)


@case("pairs.py drives protected cells with a given lockbench, and judges each figure by its own "
      "tolerance", seconds=120)
def _() -> None:
    with tempfile.TemporaryDirectory() as folder:
        server, lockbench = pathlib.Path(folder), pathlib.Path(folder, "lockbench")
        (server / "lockd").symlink_to(BUILD / "lockd")
        (server / "lockctl").symlink_to(BUILD / "tools/lockctl")
        # Requires a certificate, and shortens the first runs.
        lockbench.write_text('#!/bin/sh\necho "$*" | grep -q -e --cert= &&\n'
                             f'exec "{BUILD}/tools/lockbench" "$@" --seconds 0.2 --warmup 0\n')
        lockbench.chmod(0o755)
        done = run(sys.executable, BENCH / "pairs.py", "--pairs", 5, "--protected", "--lockbench",
                   lockbench, "--tolerance", 1e9, "--judge", "p50_us", "--judge", "p99_us:-100",
                   server, server, "--", "get", "--level", "stale", timeout=100)
    assert done.returncode == 1, done
    assert re.findall(rb"worse than .*: (.*)", done.stderr) == [b"99th percentile, us"], done


@case("pairs.py fails a figure only if its whole range is beyond the tolerance", seconds=10)
def _() -> None:
    is_worse = runpy.run_path(str(BENCH / "pairs.py"))["is_worse"]
    for figure, ratios, expected in (
            ("ops_per_s", [0.9] * 5, True),
            ("ops_per_s", [0.98] * 5, False),
            ("ops_per_s", [1.1] * 5, False),
            ("ops_per_s", [0.9] * 4 + [1.0], False),
            ("ops_per_s", [0.9] * 26 + [1.0] * 14, True),
            ("ops_per_s", [0.9] * 25 + [1.0] * 15, False),
            ("p50_us", [1.1] * 5, True),
            ("p50_us", [1.02] * 5, False),
            ("p50_us", [0.9] * 5, False),
            ("p50_us", [1.1] * 4 + [1.0], False)):
        assert is_worse(figure, ratios, tolerance_percent=3) == expected, (figure, ratios)


@case("timeline.py draws every thread, and each step takes time", seconds=120)
def _() -> None:
    text = output_of("timeline.py", "--seconds", 1, BUILD)
    assert len(re.findall(r"^.{17}[.srqw=]{72}$", text, re.MULTILINE)) == 7, text
    steps = [int(us) for us in re.findall(r"\| (-?\d+) \|$", text, re.MULTILINE)]
    assert len(steps) == 9 and min(steps) > 0, text


@case("timeline.py draws a follower that did nothing during the put", seconds=10)
def _() -> None:
    timeline = runpy.run_path(str(BENCH / "timeline.py"))
    events = [timeline["Event"](at, at + 1, process, process, timeline["Call"].SEND, 3)
              for at, process in enumerate((1, 2, 3))]
    with contextlib.redirect_stdout(io.StringIO()) as text:
        timeline["draw"](timeline["Put"](events, 2, [0, 3]), 1, {1, 2, 3, 4})
    assert text.getvalue().count("follower") == 2, text.getvalue()


@case("the benchmark of turns piles up locks, ends them, and reads each turn's time", seconds=120)
def _() -> None:
    done = run(*RUN, "turns", "--only", "^locks, close", "--size", 1000, "--no-tenth",
               "--replicas", 1, "--master-lease-ms", 60000, timeout=100)
    assert re.search(rb"^\| locks, close +\| +1,000 \| +\d+ \|", done.stdout, re.MULTILINE), done
    # The table has whole milliseconds, and a turn may be shorter.
    turns = re.search(rb"piling_ms=([\d.]+), ending_ms=\[([\d.]+)\]", done.stderr)
    assert turns and min(map(float, turns.groups())) > 0, done


@case("the benchmark of catching up adds one replica after another", seconds=120)
def _() -> None:
    done = run(*RUN, "catch-up", "--megabytes", 1, "--pairs", 2, "--seconds", 0.1, timeout=100)
    assert re.search(rb"^\| p99 +(\| +[\d.]+ ){3}\|$", done.stdout, re.MULTILINE), done


@case("run.sh lists and starts each benchmark, and refuses other names", seconds=60)
def _() -> None:
    listed = run(*RUN).stdout.decode()
    names = [path.parent.name.replace("_", "-") for path in BENCH.glob("*/main.py")]
    assert names
    for name in names:
        assert f"\n    {name} " in listed, name
        done = run(*RUN, name, "--help")
        assert done.stdout.startswith(f"usage: run.sh {name} ".encode()), done
    done = run(*RUN, "nothing")
    assert done.returncode == 64 and b"named nothing" in done.stderr, done


main()

# SPDX-License-Identifier: Apache-2.0
"""steady.py -- measures the memory of replicas every 10 s under a constant load, and whether it
still grows in the second half of the time."""

import subprocess
import time

from harness.cell import Cell
from panels import Axis, Panel, draw

EVERY_S = 10
LOAD = ("mixed", "--clients", "8", "--rate", "400", "--reads", "50", "--value-bytes", "1000")


def sample(cell, seconds):
    """Yields [seconds, MiB of the master, MiB of each follower]."""
    replicas = [cell.master(), *cell.followers()]
    start = time.monotonic()
    for after in range(0, seconds + 1, EVERY_S):
        time.sleep(max(0.0, start + after - time.monotonic()))
        yield [after, *(round(replica.rss_kib() / 1024, 2) for replica in replicas)]


def slope(points):
    """The slope of the least-squares line through the points."""
    mean_x, mean_y = (sum(column) / len(points) for column in zip(*points))
    return (sum((x - mean_x) * (y - mean_y) for x, y in points) /
            sum((x - mean_x) ** 2 for x, _ in points))


def steady(lockbench, minutes, folder):
    with Cell(plain=True) as cell:
        cell.start()
        seconds = minutes * 60
        with subprocess.Popen([lockbench, *LOAD, "--seconds", str(seconds), "--endpoints",
                               cell.endpoints], stdout=subprocess.DEVNULL) as load:
            lines = list(sample(cell, seconds))
        assert load.returncode == 0, "the load failed"
    (folder / "steady.tsv").write_text(
        "# seconds\tMiB of the master, and of each follower\n" +
        "".join("\t".join(str(value) for value in line) + "\n" for line in lines))
    print(f"{'KiB a minute in the second half:':33}" + ", ".join(
        f"{slope([(line[0], line[column]) for line in lines[len(lines) // 2:]]) * 60 * 1024:.0f}"
        for column in range(1, len(lines[0]))))
    names = ("master", "follower", "other follower")
    curves = {name: [(line[0] / 60, line[column]) for line in lines]
              for column, name in enumerate(names, 1)}
    most = max(max(line[1:]) for line in lines)
    vertical = Axis([tick for tick in range(0, 1001, 25) if tick < most + 25], logarithmic=False)
    horizontal = Axis(list(range(0, minutes + 1, max(1, minutes // 5))), logarithmic=False)
    draw(folder / "steady.svg", "resident MiB", vertical,
         [Panel("minutes of constant load", horizontal, curves)], columns=2)

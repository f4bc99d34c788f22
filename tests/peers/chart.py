# SPDX-License-Identifier: Apache-2.0
"""chart.py -- draws the rates of part_peers.py as bars, in the style of the manual's plots."""

from __future__ import annotations

import statistics
import sys
from collections.abc import Iterator

from measuring import GETS, HANDOFFS, LOCKS, MIXED, PUTS, STALE_GETS, Figures, Workload
from sandbox import HERE
from turns import SYSTEMS

sys.path.insert(0, str(HERE.parent / "bench" / "growth"))

from panels import COLOURS, STYLE, text

WORKLOADS = (PUTS, GETS, STALE_GETS, LOCKS, HANDOFFS, MIXED)
COLUMNS = 2
PANEL_WIDTH, PANEL_HEIGHT = 360, 96
BAR_LEFT, BAR_TOP, BAR_WIDTH_MAX, BAR_HEIGHT, BAR_PITCH = 72, 28, 220, 14, 19


def draw_panel(workload: Workload, rounds: dict[str, list[float]]) -> Iterator[str]:
    """Each panel has its own scale, which starts at zero."""
    rates = {system: statistics.median(rounds[system]) for system in SYSTEMS}
    yield text(4, 18, f"{workload.title}, {workload.clients} clients", "t")
    for row, (system, rate) in enumerate(rates.items()):
        top, width = BAR_TOP + row * BAR_PITCH, BAR_WIDTH_MAX * rate / max(rates.values())
        baseline = top + BAR_HEIGHT - 3
        yield text(BAR_LEFT - 6, baseline, system, "e")
        yield (f'<rect x="{BAR_LEFT}" y="{top}" width="{width:.1f}" height="{BAR_HEIGHT}" '
               f'fill="{COLOURS[row]}"/>')
        yield text(BAR_LEFT + width + 6, baseline, workload.format(rounds[system]), "")


def draw(figures: Figures) -> str:
    """Returns an SVG."""
    workloads = [workload for workload in WORKLOADS if workload.name in figures]
    rows = -(-len(workloads) // COLUMNS)
    lines = [f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {PANEL_WIDTH * COLUMNS} '
             f'{PANEL_HEIGHT * rows}"><style>{STYLE}</style>']
    for number, workload in enumerate(workloads):
        row, column = divmod(number, COLUMNS)
        lines += [f'<g transform="translate({column * PANEL_WIDTH},{row * PANEL_HEIGHT})">',
                  *draw_panel(workload, figures[workload.name]), "</g>"]
    return "\n".join([*lines, "</svg>\n"])

# SPDX-License-Identifier: Apache-2.0
"""panels.py -- draws small plots side by side, as an SVG for light and dark backgrounds.

All panels have the same vertical axis, so they can be compared at a glance.
"""

import dataclasses
import math
from html import escape

WIDTH, HEIGHT = 200, 130  # Of the plot in a panel.
LEFT, TOP, RIGHT, BOTTOM = 42, 26, 12, 22
COLOURS = ("#e0702a", "#3a8fd8", "#4aa564")
STYLE = """text{font:11px sans-serif;fill:#808080}.t{font-size:12px}.m{text-anchor:middle}\
.e{text-anchor:end}path{fill:none;stroke:#808080}.g{stroke-width:.3}.l{stroke-width:2}"""


@dataclasses.dataclass
class Axis:
    """Maps values to places between the first and the last tick."""

    ticks: list
    logarithmic: bool = True

    def place(self, value):
        """0 at the first tick, 1 at the last."""
        low, high, at = ((math.log(v) if self.logarithmic else v)
                         for v in (self.ticks[0], self.ticks[-1], value))
        return (at - low) / (high - low)


@dataclasses.dataclass
class Panel:
    title: str
    axis: Axis
    lines: dict  # Name to points (x, y).


def short(value):
    for size, letter in ((1e6, "M"), (1e3, "k")):
        if value >= size:
            return f"{value / size:g}{letter}"
    return f"{value:g}"


def text(x, y, words, kind="m"):
    return f'<text x="{x:.0f}" y="{y:.0f}" class="{kind}">{escape(words)}</text>'


def line(points, kind, colour=None):
    colour = f' style="stroke:{colour}"' if colour else ""
    return f'<path class="{kind}" d="M{" ".join(f"{x:.1f},{y:.1f}" for x, y in points)}"{colour}/>'


def draw_panel(panel, vertical, colours):
    def at(x, y):
        return panel.axis.place(x) * WIDTH, (1 - vertical.place(y)) * HEIGHT

    first, last = panel.axis.ticks[0], panel.axis.ticks[-1]
    low, high = vertical.ticks[0], vertical.ticks[-1]
    yield text(WIDTH / 2, -10, panel.title, "t m")
    for tick in vertical.ticks:
        yield line((at(first, tick), at(last, tick)), "g")
        yield text(-6, at(first, tick)[1] + 4, short(tick), "e")
    for tick in panel.axis.ticks:
        yield line((at(tick, low), at(tick, high)), "g")
        yield text(at(tick, low)[0], HEIGHT + 15, short(tick))
    for name, points in panel.lines.items():
        yield line([at(x, y) for x, y in points], "l", colours[name])


def draw(path, what, vertical, panels, columns):
    """Draws the panels, then a legend: `what` the vertical axis shows, and the lines' names."""
    names = list(dict.fromkeys(name for panel in panels for name in panel.lines))
    colours = dict(zip(names, COLOURS))
    wide, high = WIDTH + LEFT + RIGHT, HEIGHT + TOP + BOTTOM
    rows = -(-(len(panels) + 1) // columns)
    parts = [f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {wide * columns} '
             f'{high * rows}"><style>{STYLE}</style>']

    def place(number, content):
        x, y = number % columns * wide + LEFT, number // columns * high + TOP
        parts.extend((f'<g transform="translate({x},{y})">', *content, "</g>"))

    for number, panel in enumerate(panels):
        place(number, draw_panel(panel, vertical, colours))
    legend = [text(20, 30 + 16 * row, words, "t") for row, words in enumerate(what.split("\n"))]
    for row, name in enumerate(names, len(legend) + 1):
        legend += [line(((20, 26 + 16 * row), (50, 26 + 16 * row)), "l", colours[name]),
                   text(58, 30 + 16 * row, name, "t")]
    place(len(panels), legend)
    path.write_text("\n".join(parts) + "\n</svg>\n", encoding="utf-8")

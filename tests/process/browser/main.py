#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""main.py -- the replica's web page in a real browser; tools/dev/browser.sh starts it.

    PICTURES=FOLDER main.py LOCKD LOCKCTL [TEXT]

FOLDER gets samples of the page, and a picture of each.  With TEXT, only the cases with it in their
names run.
"""

from __future__ import annotations

import os
import pathlib
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from browser import Browser

from harness.cell import STEADY, Cell
from harness.programs import BUILD
from harness.sessions import Session
from harness.tap import case, main, wait_for
from harness.web import admit_page

WINDOWS = {"phone": (360, 740), "desk": (1280, 900)}
CONTRAST_MIN = 4.5  # Of text; WCAG 2, level AA.

# Texts whose contrast with what is behind them is too low.
FAINT_TEXTS = """
const channels = colour => colour.match(/[\\d.]+/g).map(Number);
const light = colour => channels(colour).slice(0, 3).map(c => c / 255)
    .map(c => c <= 0.04045 ? c / 12.92 : ((c + 0.055) / 1.055) ** 2.4)
    .reduce((sum, c, i) => sum + c * [0.2126, 0.7152, 0.0722][i], 0);
const behind = element => {
    for (let e = element; e; e = e.parentElement) {
        const colour = getComputedStyle(e).backgroundColor;
        if ((channels(colour)[3] ?? 1) > 0) return colour;
    }
    return 'rgb(255, 255, 255)';
};
return [...document.body.querySelectorAll('*')]
    .filter(e => [...e.childNodes].some(n => n.nodeType == 3 && n.data.trim()))
    .filter(e => {
        const [a, b] = [light(getComputedStyle(e).color), light(behind(e))];
        return (Math.max(a, b) + 0.05) / (Math.min(a, b) + 0.05) < %s;
    })
    .map(e => e.textContent.slice(0, 40));
""" % CONTRAST_MIN

DRAW_SAMPLES = BUILD / "tests" / "unit" / "draw_samples"
FOLDER = pathlib.Path(os.environ["PICTURES"]).resolve()


def samples() -> list[str]:
    subprocess.run([DRAW_SAMPLES, FOLDER], check=True, stdout=subprocess.DEVNULL)
    return sorted(path.stem for path in FOLDER.glob("*.html"))


def url_of(name: str) -> str:
    return (FOLDER / f"{name}.html").as_uri()


@case("each page fits into its window, can be read, and loads nothing else")
def _():
    with Browser() as browser:
        for window, (width, height) in WINDOWS.items():
            for scheme in ("light", "dark"):
                browser.show(width, height, scheme == "dark")
                for name in samples():
                    what = f"{name} at the {window}, {scheme}"
                    browser.open(url_of(name))
                    wide = browser.run("return document.documentElement.scrollWidth")
                    assert wide <= width, f"{what}: {wide} pixels wide"
                    faint = browser.run(FAINT_TEXTS)
                    assert not faint, f"{what}: hard to read: {faint}"
                    loaded = browser.run("return performance.getEntriesByType('resource').length")
                    assert loaded == 0, f"{what}: loads {loaded} files"
                    browser.shoot(FOLDER / f"{name}-{window}-{scheme}.png")


@case("the page refreshes itself, and keeps the reader's place")
def _():
    with Browser() as browser:
        browser.show(*WINDOWS["phone"], dark=False)
        samples()
        browser.open(url_of("weak"))
        browser.run("scrollTo(0, 900)")
        loaded = browser.run("return performance.timeOrigin")
        wait_for("another load", lambda: browser.run(
            f"return document.readyState == 'complete' && performance.timeOrigin != {loaded}"))
        wait_for("the place", lambda: browser.run("return scrollY") == 900)


@case("a follower of a protected cell leads to the master's page, which shows locks once it may")
def _():
    def shows(text):
        return lambda: text in browser.run("return document.body?.innerText ?? ''")

    with Cell(**STEADY) as cell, Browser() as browser:
        master = cell.start()
        holder = Session(cell.addresses, lease_ms=60000)
        holder.acquire("/ls/local/nightly-job")
        browser.show(*WINDOWS["phone"], dark=False)
        browser.open(f"http://{cell.followers()[0].http}/")
        browser.run(f"document.querySelector('a[href=\"http://{master.http}/\"]').click()")
        wait_for("the master's page", shows("healthy"))
        assert shows("hidden from this page")() and not shows("nightly-job")()
        holder.keep_alive()
        admit_page(cell)
        wait_for("a refresh", shows("nightly-job"))
        assert browser.run("return document.documentElement.scrollWidth") <= WINDOWS["phone"][0]
        assert not browser.run(FAINT_TEXTS)
        browser.shoot(FOLDER / "protected-phone-light.png")


main()

#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""main.py -- the web console in a real browser.

    [PICTURES=FOLDER] tools/dev/run.sh browser [TEXT]

FOLDER gets a picture of each page; console.png is the one for the manual.  With TEXT, only the
cases with it in their names run.
"""

from __future__ import annotations

import os
import pathlib
import subprocess
import urllib.parse

import shop
from browser import ENTER, TAB, Browser

from harness.cell import STEADY, Cell
from harness.console import configure, user_secret
from harness.group import Group
from harness.programs import BUILD
from harness.sessions import Session
from harness.tap import case, main, wait_for

WINDOWS = {"phone": (360, 740), "desk": (1280, 900)}
README_WINDOW = (1060, 1030)
BACKGROUNDS = {"light": "rgb(246, 247, 248)", "dark": "rgb(16, 18, 20)"}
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


def look_at(browser: Browser, urls: dict[str, str]) -> None:
    """Checks each page in each window and scheme, and takes pictures."""
    for window, (width, height) in WINDOWS.items():
        for scheme in ("light", "dark"):
            browser.show(width, height, scheme == "dark")
            for name, url in urls.items():
                what = f"{name} at the {window}, {scheme}"
                browser.open(url)
                wide = browser.run("return document.documentElement.scrollWidth")
                assert wide <= width, f"{what}: {wide} pixels wide"
                faint = browser.run(FAINT_TEXTS)
                assert not faint, f"{what}: hard to read: {faint}"
                loaded = browser.run("return performance.getEntriesByType('resource').length")
                assert loaded == 0, f"{what}: loads {loaded} files"
                back = browser.run("return getComputedStyle(document.body).backgroundColor")
                assert back == BACKGROUNDS[scheme], f"{what}: the background is {back}"
                assert browser.run("return document.images.length") == 0, f"{what}: has an image"
                browser.shoot(FOLDER / f"{name}-{window}-{scheme}.png")


def wait_for_text(browser: Browser, text: str) -> None:
    wait_for(text, lambda: text in browser.run("return document.body?.innerText ?? ''"))


@case("each sample of the overview fits into its window, can be read, and loads nothing else",
      seconds=180)
def _():
    with Browser() as browser:
        look_at(browser, {name: url_of(name) for name in samples()})


@case("so does each page of a running group, under its Content-Security-Policy", seconds=180)
def _():
    with Group("east", "west", count=3, plain=True, **STEADY) as group, Browser() as browser:
        for cell in group.cells.values():
            configure(cell, browse="anyone")
        group.form()
        shop.write_files(group)
        jobs = shop.run_jobs(group)
        site = f"http://{group.owner('shop').followers()[0].http}"
        paths = {
            "lock": "/lock/shop/nightly-export", "election": "/lock/shop/scheduler",
            "overview": "/?still", "directory": "/files/shop/config",
            "json": "/files/shop/config/checkout.json", "hex": "/files/shop/config/logo.bin",
            "hostile": f"/files/shop/config/{urllib.parse.quote(shop.HOSTILE)}",
            "history": "/history/shop/config", "locks": "/locks", "deadlocks": "/deadlocks",
            "sessions": "/sessions", "session": f"/session/{jobs['invoices@app-1'].id}",
            "group": "/group", "elsewhere": f"/files/{group.free_name(group.other('shop'), 'x')}"}
        browser.show(*README_WINDOW, dark=False)
        browser.open(site + paths["lock"])
        browser.shoot(FOLDER / "console.png", whole=False)
        look_at(browser, {f"console-{name}": site + path for name, path in paths.items()})
        browser.run("document.body.append(Object.assign(document.createElement('script'),"
                    "{textContent: 'document.title = \"ran\"'}))")
        assert browser.run("return document.title") != "ran"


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


@case("a visitor signs in with a credential, and finds a lock with the keyboard alone")
def _():
    def tab_to(condition: str) -> None:
        wait_for(condition, lambda: browser.type(TAB) or browser.run(
            f"const e = document.activeElement; return {condition}"))
        assert browser.run("return getComputedStyle(document.activeElement).outlineWidth") == "3px"

    with configure(Cell(**STEADY), tls="optional", browse="identified") as cell, \
            Browser() as browser:
        cell.start()
        holder = Session(cell.addresses, lease_ms=60000, label="the holder")
        for name in ("nightly-job", "other-job"):
            holder.acquire(f"/ls/local/{name}")
        address = cell.followers()[0].http
        browser.show(*WINDOWS["desk"], dark=False)
        browser.open(f"http://{address}/")
        wait_for_text(browser, "hidden from this page")
        assert browser.run("return location.protocol") == "https:"
        browser.open(f"https://visitor:{user_secret()}@{address}/files/acl/users")
        wait_for_text(browser, "list admins")
        browser.open(f"https://{address}/?still")
        wait_for_text(browser, "Signed in as tester")
        tab_to("e.innerText == 'Locks'")
        browser.type(ENTER)
        wait_for_text(browser, "Elections")
        tab_to("e.name == 'q'")
        browser.type("NIGHT" + ENTER)
        wait_for("the result", lambda: browser.run("return location.search") == "?q=NIGHT")
        tab_to("e.innerText.endsWith('-job')")
        browser.type(ENTER)
        wait_for_text(browser, f"lockctl sessions end {holder.id}")
        assert browser.run("return location.pathname") == "/lock/nightly-job"


main()

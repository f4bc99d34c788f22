#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""check_manual.py -- checks that the manual is complete and that its links lead somewhere.

    check_manual.py ROOT

The index and the site's navigation must list each page.  Links between pages must lead to files
and headings that exist, and so must the references to pages in alerts, manual pages and source
files.  Functions and files that a page names must exist.  Prints TAP.
"""

import functools
import pathlib
import re
import sys
from typing import Iterator

import tap

FOLDERS = ("paxos", "lease", "lockd", "libclient", "tools", "tests", "docs")
WORDS_MAX = 2500  # A longer page usually has two topics.
# These name the pages of earlier releases.
HISTORICAL = ("tests/released/differences",)
SPAN = re.compile(r"`([^`]+)`")


def pages(root: pathlib.Path) -> list[pathlib.Path]:
    return [root / "README.md", *sorted((root / "docs").rglob("*.md"))]


@functools.cache
def texts(root: pathlib.Path) -> dict[str, str]:
    """The files of the tree that are text, by their paths."""
    found = {}
    for path in (path for folder in FOLDERS for path in sorted((root / folder).rglob("*"))):
        if path.is_file() and b"\0" not in (content := path.read_bytes()):
            found[path.relative_to(root).as_posix()] = content.decode(errors="replace")
    return found


@functools.cache
def prose(page: pathlib.Path) -> str:
    """The text of a page without its code blocks."""
    return re.sub(r"^```.*?^```$", "", page.read_text(), flags=re.MULTILINE | re.DOTALL)


def anchors(page: pathlib.Path) -> set[str]:
    """The names by which links refer to the headings of a page."""
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
            for heading in re.findall(r"^#+ (.*)$", prose(page), re.MULTILINE)}


def check_target(source: object, target: pathlib.Path, heading: str) -> Iterator[str]:
    if not target.exists():
        yield f"{source} refers to {target}, which doesn't exist"
    elif heading and heading not in anchors(target):
        yield f"{source} refers to {target}, which has no heading #{heading}"


def check_listed(root: pathlib.Path) -> Iterator[str]:
    docs = root / "docs"
    index, navigation = (docs / "README.md").read_text(), (root / "mkdocs.yml").read_text()
    for page in pages(root)[1:]:
        name = page.relative_to(docs).as_posix()
        if f" {name}\n" not in navigation:
            yield f"mkdocs.yml doesn't list {name}"
        own_index = page.with_name("README.md")
        in_own_index = own_index.exists() and f"]({page.name})" in own_index.read_text()
        if name != "README.md" and f"]({name})" not in index and not in_own_index:
            yield f"docs/README.md doesn't link to {name}"


def check_links(root: pathlib.Path) -> Iterator[str]:
    for page in pages(root):
        for link, heading in re.findall(r"\]\(([^)#:]*)(?:#([^)]*))?\)", prose(page)):
            target = page.parent / link if link else page
            yield from check_target(page.relative_to(root), target, heading)


def check_references(root: pathlib.Path) -> Iterator[str]:
    for name, text in texts(root).items():
        if name not in HISTORICAL:
            for page, heading in re.findall(r"\b(docs/[\w/-]+\.md)(?:#([\w-]+))?", text):
                yield from check_target(name, root / page, heading)


def check_names(root: pathlib.Path) -> Iterator[str]:
    source = re.compile(r"[\w/-]+\.(?:c|h|py|sh|pml|go|java|ts)")
    known = {word for name, text in texts(root).items() if source.fullmatch(name)
             for word in re.findall(r"\w+", text)}
    for page in pages(root):
        for span in SPAN.findall(prose(page)):
            function = re.fullmatch(r"([a-z]\w+)\(\)", span)
            if function and function[1] not in known:
                yield f"{page.relative_to(root)} names {span}, which no source has"
            if source.fullmatch(span) and not any(f"/{name}".endswith(f"/{span}")
                                                  for name in texts(root)):
                yield f"{page.relative_to(root)} names {span}, which doesn't exist"


def check_lengths(root: pathlib.Path) -> Iterator[str]:
    for page in pages(root):
        if (words := len(page.read_text().split())) > WORDS_MAX:
            yield f"{page.relative_to(root)} has {words} words; shorten or split it"


def main() -> None:
    root = pathlib.Path(sys.argv[1])
    tap.conclude([  # type: ignore[no-untyped-call]
        ("the index and the navigation list each page", check_listed(root)),
        ("links between pages lead to files and headings", check_links(root)),
        ("alerts, manual pages and sources name pages that exist", check_references(root)),
        ("functions and files that the pages name exist", check_names(root)),
        (f"no page has more than {WORDS_MAX} words", check_lengths(root)),
    ])


if __name__ == "__main__":
    main()

# SPDX-License-Identifier: Apache-2.0
"""directories.py -- the top-level directories d0, d1, ... that the workloads of a group use."""

from __future__ import annotations

from typing import Any

from harness.group import Group
from harness.outcome import ok

EXIT_UNKNOWN = 73


def make_directory(group: Group, directory: int, counter: int) -> None:
    top = f"/ls/local/d{directory}"
    for words in (("mkdir", "-p", f"{top}/log"), ("put", f"{top}/counter", counter)):
        while (done := group.lockctl(*words)).returncode == EXIT_UNKNOWN:
            pass  # A starved master may lose its lease.
        ok(done)


def entries(group: Group, directory: int, below: str) -> list[dict[str, Any]]:
    """Lists a directory over the bare protocol."""
    found: list[dict[str, Any]] = []
    with group.owner(f"d{directory}").client() as client:
        while True:
            after = {"after": found[-1]["name"]} if found else {}
            page = client.read("node.list", name=f"/ls/local/d{directory}{below}", **after)
            found += page["entries"]
            if not page["more"]:
                return found

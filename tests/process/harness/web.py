# SPDX-License-Identifier: Apache-2.0
"""The HTTP port of a replica, as monitoring and browsers see it."""

from __future__ import annotations

import http.client
import re
import typing

from harness.cell import PATIENCE, Cell, Replica
from harness.outcome import ok

OPENMETRICS = {"Accept": "application/openmetrics-text"}


class Page(typing.NamedTuple):
    """A reply."""

    status: int
    headers: http.client.HTTPMessage
    text: str


def get(replica: Replica, path: str, method: str = "GET", **headers: str) -> Page:
    """Requests a page.  Underscores in names of headers stand for hyphens."""
    connection = http.client.HTTPConnection(replica.http, timeout=5 * PATIENCE)
    try:
        named = {name.replace("_", "-"): value for name, value in headers.items()}
        connection.request(method, path, headers=named)
        reply = connection.getresponse()
        return Page(reply.status, reply.headers, reply.read().decode("utf-8"))
    finally:
        connection.close()


def metrics(replica: Replica) -> dict[str, float]:
    """All samples of a replica: what stands before the number, to the number."""
    page = get(replica, "/metrics")
    assert page.status == 200, page
    lines = [line for line in page.text.split("\n") if line and not line.startswith("#")]
    matches = [re.fullmatch(r"(\w+(?:\{[^}]*\})?) (\S+)", line) for line in lines]
    assert all(matches), lines
    samples = {match[1]: float(match[2]) for match in matches if match}
    assert len(samples) == len(lines), "a sample stands there twice"
    return samples


def admit_page(cell: Cell) -> None:
    """Puts the page's principal on the list of users of a protected cell, or of its group."""
    ok(cell.admin("put", "acl/users", ok(cell.admin("get", "acl/users")) + "http\n"))


def with_http(cell: Cell, **changes: object) -> Cell:
    """Gives each replica an HTTP port; call it before the cell starts."""
    for replica in cell.replicas:
        replica.write_config(http=replica.http, **changes)
    return cell

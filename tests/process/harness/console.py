# SPDX-License-Identifier: Apache-2.0
"""The web console of a replica, as its visitors see it."""

from __future__ import annotations

import base64
import http.client
import pathlib
import ssl
import urllib.parse
import xml.etree.ElementTree as xml

from harness import protection
from harness.cell import Cell, Replica
from harness.sessions import Session
from harness.tap import PATIENCE, wait_for


class Reply:
    """A reply.  A page must be well-formed."""

    def __init__(self, path: str, response: http.client.HTTPResponse) -> None:
        self.path, self.status, self.headers = path, response.status, response.headers
        self.body = response.read()
        is_page = self.body and self.headers.get("Content-Type", "").startswith("text/html")
        self.root = xml.fromstring(self.body) if is_page else xml.Element("html")

    def __repr__(self) -> str:
        return f"{self.path}: {self.status} {self.text[:3000] or self.body[:300]!r}"

    @property
    def text(self) -> str:
        """The text of the page, without its style."""
        body = self.root.find("body")
        return "" if body is None else words(body)

    def section(self, heading: str) -> xml.Element:
        """The section whose heading begins so."""
        for section in self.root.iter("section"):
            if any(words(title).startswith(heading) for title in section.iter("h2")):
                return section
        raise AssertionError(f"no section {heading!r} in {self}")

    def rows(self, heading: str | None = None) -> list[list[str]]:
        """The cells of the table in a section, or of all tables."""
        within = self.root if heading is None else self.section(heading)
        return [[words(cell) for cell in row] for body in within.iter("tbody") for row in body]

    def facts(self) -> dict[str, str]:
        """The terms of all lists, with their values."""
        return {words(term): words(value) for term, value
                in zip(self.root.iter("dt"), self.root.iter("dd"), strict=True)}

    def links(self) -> dict[str, str]:
        """From the text of each link to its target, resolved as a browser does."""
        return {words(link): urllib.parse.urljoin(self.path, link.get("href"))
                for link in self.root.iter("a")}


def words(element: xml.Element) -> str:
    """The text of an element, with single blanks, also between the cells of a table."""
    def pieces(part: xml.Element):
        apart = " " if part.tag in ("td", "th", "dt", "dd", "br", "ins", "del") else ""
        yield apart + (part.text or "")
        for child in part:
            yield from pieces(child)
            yield child.tail or ""
        yield apart

    return " ".join("".join(pieces(element)).split())


class Visitor:
    """Requests pages: over TLS if it has a context, and with the secret as its password."""

    def __init__(self, replica: Replica, context: ssl.SSLContext | None = None,
                 secret: str | None = None) -> None:
        self.replica, self.context, self.secret = replica, context, secret

    def connect(self) -> http.client.HTTPConnection:
        if self.context is None:
            return http.client.HTTPConnection(self.replica.http, timeout=20 * PATIENCE)
        return http.client.HTTPSConnection(self.replica.http, timeout=20 * PATIENCE,
                                           context=self.context)

    def get(self, path: str, status: int | None = 200, method: str = "GET",
            over: http.client.HTTPConnection | None = None, **headers: str) -> Reply:
        """`status` None: any."""
        if self.secret is not None:
            password = base64.b64encode(f":{self.secret}".encode()).decode()
            headers.setdefault("Authorization", f"Basic {password}")
        connection = over or self.connect()
        try:
            connection.request(method, path, headers=headers)
            reply = Reply(path, connection.getresponse())
        finally:
            if over is None:
                connection.close()
        assert status in (None, reply.status), reply
        return reply

    def pages(self, path: str) -> list[Reply]:
        """A page and all that follow it."""
        found = [self.get(path)]
        while (link := found[-1].root.find(".//a[@rel='next']")) is not None:
            found.append(self.get(urllib.parse.urljoin(found[-1].path, link.get("href"))))
        return found


def visitor(replica: Replica, principal: str) -> Visitor:
    """A visitor with the certificate of this principal."""
    return Visitor(replica, protection.context(principal))


def without_certificate() -> ssl.SSLContext:
    return protection.authority().context()


def user_secret() -> str:
    """The credential of protection.USER."""
    return pathlib.Path(protection.credential()["LOCKD_CREDENTIAL_FILE"]).read_text().strip()


def configure(cell: Cell, **members: object) -> Cell:
    """Gives each replica's `http` these members; call it before the cell starts.  "optional" for
    `tls` stands for the replica's certificates, with which a credential alone identifies."""
    for replica in cell.replicas:
        own = dict(members)
        if own.get("tls") == "optional":
            own["tls"] = {**replica.config()["tls"], "client_cert": "optional"}
        replica.write_config(http={"listen": replica.http, **own})
    return cell


def begin_wait(cell: Cell, session: Session, name: str, **params: object) -> None:
    """Lets the session wait for a lock, and returns when it does."""
    master = cell.master()
    before = master.status()["locks_waiting"]
    session.begin_acquire(name, **params)
    wait_for("the waiter", lambda: master.status()["locks_waiting"] > before)

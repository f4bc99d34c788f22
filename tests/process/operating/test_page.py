# SPDX-License-Identifier: Apache-2.0
"""The operator's page of real replicas: what it shows in good and bad nights."""

from __future__ import annotations

import xml.etree.ElementTree as xml

from harness.cell import FIRM, STEADY, Cell, Replica
from harness.sessions import Session
from harness.tap import case, main, wait_for
from harness.web import admit_page, get

LOCK = "/ls/test/<b>nightly&<i>"
HOLDER, WAITER = "holder & \"co\"", "</td></table>\u202ewaiter"


def page(replica: Replica, path: str = "/") -> xml.Element:
    """The page of a replica, which must be well-formed."""
    reply = get(replica, path)
    assert reply.status == 200 and reply.headers["Content-Type"].startswith("text/html"), reply
    return xml.fromstring(reply.text)


def words(element: xml.Element) -> str:
    """The text of an element, with single blanks."""
    return " ".join("".join(element.itertext()).split())


def heading(element: xml.Element) -> str:
    found = element.find(".//h1")
    assert found is not None
    return words(found)


def section(element: xml.Element, title: str) -> str:
    """The text of the section with this title."""
    sections = {words(part[0]): words(part) for part in element.iter("section")}
    assert title in sections, sections
    return sections[title]


def links(element: xml.Element) -> list[str | None]:
    return [link.get("href") for link in element.iter("a")]


@case("the master's page shows locks with holders and waiters, and so do the others")
def _():
    with Cell(**STEADY) as cell:
        master = cell.start()
        admit_page(cell)
        holder = Session(cell.addresses, lease_ms=60000, label=HOLDER)
        waiter = Session(cell.addresses, lease_ms=60000, label=WAITER)
        token = holder.acquire(LOCK)
        waiter.connection.request("lock.acquire", name=LOCK, session=waiter.credential, request=1)
        wait_for("the waiter", lambda: master.status()["locks_waiting"] == 1)
        shown = page(master)
        assert heading(shown) == "Cell test \u2713 healthy", heading(shown)
        awaited = section(shown, "Locks that others wait for")
        for text in (LOCK, HOLDER, WAITER.replace("\u202e", "[U+202E]"), "1 client"):
            assert text in awaited, (text, awaited)
        assert LOCK in section(shown, "Locks held for longest")
        assert f"Replica {master.number} master" in section(shown, "Replicas")
        for follower in cell.followers():
            shown = page(follower)
            assert heading(shown) == "Cell test \u2713 healthy", heading(shown)
            assert WAITER[:13] in section(shown, "Locks that others wait for")
        assert "?still" in links(page(master))
        still = page(master, "/?still")
        assert all(meta.get("http-equiv") != "refresh" for meta in still.iter("meta"))
        holder.release(LOCK, token)


@case("a dead replica makes the page weak and names the repair; without a majority, no master is")
def _():
    with Cell(**STEADY) as cell:
        master = cell.start()
        one, other = cell.followers()
        one.kill()
        wait_for("a weak cell", lambda: "weak" in heading(page(master)))
        for shown in (page(master), page(other)):
            repair = section(shown, "What is wrong, and what to do")
            assert f"lockctl member replace {one.number} " in repair, repair
            assert f"Replica {one.number} no contact" in section(shown, "Replicas")
        other.kill()
        wait_for("no master", lambda: "no master" in heading(page(master)))


@case("a follower whose master doesn't answer shows what it knows, and leads to the master's page")
def _():
    with Cell(**FIRM) as cell:
        master = cell.start()
        follower = cell.followers()[0]
        master.pause()
        shown = page(follower)
        master.resume()
        assert "follower" in heading(shown), heading(shown)
        assert f"http://{master.http}/" in links(shown), links(shown)


@case("before all founders run, the page says that the cell is new, and what it waits for")
def _():
    with Cell() as cell:
        cell.init()
        for replica in cell.replicas[:2]:
            replica.start()
        shown = page(cell.replicas[0])
        assert "forming" in heading(shown), heading(shown)
        assert "start the replicas" in section(shown, "What it waits for")


@case("access lists hide locks from the page until they name its principal")
def _():
    with Cell(count=1) as cell:
        master = cell.start()
        hidden = "Some locks and sessions are hidden from this page"
        Session(cell.addresses, lease_ms=60000, label="secret label").acquire(LOCK)
        shown = page(master)
        assert LOCK not in words(shown) and "secret label" not in words(shown)
        assert "principal http" in section(shown, hidden)
        admit_page(cell)
        shown = page(master)
        assert LOCK in section(shown, "Locks held for longest")
        assert hidden not in words(shown)


if __name__ == "__main__":
    main()

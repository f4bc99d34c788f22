# SPDX-License-Identifier: Apache-2.0
"""What the pages of the web console show, at a follower of a protected cell."""

from __future__ import annotations

import contextlib
import json
import subprocess
import urllib.parse
from collections.abc import Iterator

from harness.cell import FIRM, Cell
from harness.console import Visitor, begin_wait, configure, visitor, words
from harness.outcome import ok
from harness.programs import ENVIRONMENT, LOCKCTL
from harness.protection import USER
from harness.rpc import RpcError
from harness.sessions import Session
from harness.tap import case, main, wait_for

AWKWARD = ("a b", "100%", "a+b", "what?", "#1", "it's", "-rf", "$(touch x)", "<b>&amp;", "a\\b",
           "\u65e5\u672c", "right\u202eleft", "@file", "\"q\"", "a:b", "*", " pad ")


class Console:
    """A cell, and a visitor whose replica has caught up whenever it asks."""

    def __init__(self, cell: Cell) -> None:
        self.cell = cell
        self.follower = cell.followers()[0]

    @property
    def visitor(self) -> Visitor:
        self.cell.wait_caught_up(self.follower)
        return visitor(self.follower, USER)

    def ctl(self, *arguments: str, **options: object) -> str:
        return ok(self.cell.lockctl(*arguments, **options))

    def session(self, label: str, lease_ms: int = 60000) -> Session:
        return Session(self.cell.addresses, lease_ms=lease_ms, label=label)


@contextlib.contextmanager
def console() -> Iterator[Console]:
    with configure(Cell(**FIRM), tls=True, browse="identified") as cell:
        cell.start()
        yield Console(cell)


def block(reply, heading: str = "Content") -> str:
    return "".join(reply.section(heading).find("pre").itertext())


def check_contents(c: Console) -> None:
    def put(content: bytes, query: str = ""):
        c.ctl("put", "file", "-", stdin=content)
        return c.visitor.get(f"/files/file{query}")

    assert block(put(b"\n\tone\r\n<two>\xff")) == "\n\tone\u240d\n<two>\ufffd"
    number = b'{"big":123456789012345678901234567890,"a":[1.10,{}],"s":"x, \\"y\\": ["}'
    assert block(put(number)) == ('{\n  "big": 123456789012345678901234567890,\n  "a": [\n'
                                  '    1.10,\n    {}\n  ],\n  "s": "x, \\"y\\": ["\n}')
    assert block(put(number, "?show=text")) == number.decode()
    assert "isn't valid JSON. Line 2, column 1" in put(b'{"a": 1,\n}').text
    assert "JSON." not in put(b"[section]\nkey=1\n").text
    assert block(put(b"\0<A")).split() == ["00000", "00", "3c", "41", ".<A"]
    assert "The content is empty" in put(b"").text
    binary = bytes(range(256)) * 160
    download = put(binary, "?show=raw")
    assert download.body == binary and download.headers["Content-Disposition"] == "attachment"
    assert download.headers["Content-Type"] == "application/octet-stream"
    dump = "".join(line[7:56] for page in c.visitor.pages("/files/file")
                   for line in block(page).splitlines())
    assert bytes.fromhex(dump) == binary


def check_metadata(c: Console) -> None:
    c.ctl("put", "-p", "--ttl", "1h", "team/app/port", "8080")
    ok(c.cell.admin("quota", "team", "--nodes", "10", "--bytes", "1KiB"))
    page = c.visitor.get("/files/team/app/port")
    facts, stat = page.facts(), json.loads(c.ctl("-o", "json", "stat", "team/app/port"))
    assert (facts["Bytes"], facts["Created by"], facts["Read"], facts["Change the lists"]) == (
        "4", USER, "users", "admins"), facts
    assert facts["Revision"] == str(stat["stat"]["revision"]), (facts, stat)
    assert facts["Time to live"].startswith("60 min (at most"), facts
    assert page.rows("Quotas") == [["team", "2 of 10", "4 bytes of 1.0 KiB"]], page
    links = page.links()
    assert (links["users"], links["app"], links["History"]) == (
        "/files/acl/users", "/files/team/app", "/history/team/app/port"), links


def check_listing(c: Console) -> None:
    names = [f"{letter}{number:02}" for letter in "abc" for number in range(40)]
    c.ctl("mkdir", "many")
    with c.cell.client() as client:
        client.call("node.txn", then=[{"op": "put", "name": f"/ls/local/many/{name}", "content": ""}
                                      for name in names])
    for query, expected in (("", names), ("?q=b", names[40:80]), ("?q=+b07+", ["b07"]),
                            ("?q=d", [])):
        found = [row[0] for page in c.visitor.pages(f"/files/many/{query}") for row in page.rows()]
        assert found == expected, (query, found)
    for typed in ("app/port", "/team/app/port", "/ls/test/team/app/port"):
        path = f"/files/team?q={typed}"
        target = urllib.parse.urljoin(path, c.visitor.get(path, 303).headers["Location"])
        assert target == "/files/team/app/port", target


@case("files: contents in three forms, metadata, and listings that are paged and searched")
def _() -> None:
    with console() as c:
        check_contents(c)
        check_metadata(c)
        check_listing(c)
        for path, status in (("/files/none", 404), ("/files/a//b", 400), ("/files/a%0Ab", 400),
                             ("/files/file?show=xml", 400), ("/locks?after=x", 400),
                             ("/history/?after=1.2", 400), ("/locks?q=" + "x" * 2000, 400),
                             ("/session/12", 400), ("/session/" + "1" * 16, 404), ("/group", 404)):
            assert c.visitor.get(path, status).root.find(".//h2") is not None
        c.visitor.get("/files/file%00x", 400)
        assert "/lock/NAME" in c.visitor.get("/locks/x", 404, Accept="text/html").text
        assert c.visitor.get("/files/team", method="HEAD").body == b""


@case("each awkward name has a link that leads to it, and commands that a shell passes on intact")
def _() -> None:
    with console() as c:
        for name in AWKWARD:
            c.ctl("put", f"/ls/local/{name}", "-", stdin=name.encode())
        links = c.visitor.get("/files/").links()
        for name in AWKWARD:
            link = links[name.replace("\u202e", "[U+202E]").replace(" pad ", "\u2423pad\u2423")]
            assert c.visitor.get(f"{link}?show=raw").body == name.encode()
            command = c.visitor.get(link).facts()["Follow its changes"]
            done = subprocess.run(
                ["bash" if "$'" in command else "sh", "-c",
                 command.replace("lockctl watch", f"{LOCKCTL} get", 1)], check=True,
                env={**ENVIRONMENT, "LOCKD_ENDPOINTS": c.cell.endpoints}, capture_output=True)
            assert done.stdout == name.encode(), command


@case("history: who changed a file, with a diff, also after its deletion and in pages")
def _() -> None:
    with console() as c:
        c.ctl("put", "-p", "app/config", "host = a\nport = 1\n")
        ok(c.cell.admin("put", "app/config", "host = a\nport = 2\n"))
        c.ctl("put", "app/config", "x" * 5000)
        c.ctl("rm", "app/config")
        c.ctl("put", "apple", "not below app")
        c.visitor.get("/files/app/config", 404)
        changes = list(c.visitor.get("/history/app/config").root.iter("li"))
        assert [words(change[0][0]) for change in changes] == [
            f"Deleted by {USER}", f"Written by {USER}", "Written by admin", f"Created by {USER}"]
        assert "no content above 4 KiB" in words(changes[1])
        assert words(changes[2].find("pre")) == "host = a - port = 1 + port = 2"
        link = urllib.parse.urljoin("/history/app/config", changes[2].find(".//a").get("href"))
        (one,) = c.visitor.get(link).root.iter("li")
        assert "The whole new content: host = a port = 2" in words(one), words(one)
        with c.cell.client() as client:
            client.call("node.txn", then=[{"op": "put", "name": f"/ls/local/app/{i}", "content": ""}
                                          for i in range(60)])
        below = [words(change[0][0]) for page in c.visitor.pages("/history/app")
                 for change in page.root.iter("li")]
        assert below[:60] == [f"Created app/{i} by {USER}" for i in reversed(range(60))], below
        assert len(below) == 65, below


def check_list_of_locks(c: Console, holder: Session) -> None:
    names = [f"job-{number:03}" for number in range(110)]
    for name in names:
        holder.acquire(f"/ls/local/{name}")
    for query, expected in (("", ["leader", "export", *names]), ("?q=B-10", names[100:]),
                            ("?q=/ls/test/job-007", ["job-007"]), ("?q=candidate", ["leader"]),
                            (f"?q={holder.id}&after=0", ["export", *names]),
                            ("?show=waiting", ["export"]), ("?show=elections", ["leader"])):
        found = [row[0].split()[0] for page in c.visitor.pages(f"/locks{query}")
                 for row in page.rows()]
        assert found == expected, (query, found)


@case("locks: the list, a queue, a leader's value, a timeline, and the sessions behind them")
def _() -> None:
    with console() as c:
        lock = "/ls/local/export"
        leader, first, holder, waiter, hasty = (
            c.session(label) for label in ("candidate", "first", "<holder>", "waiter", "hasty"))
        leader.acquire("/ls/local/leader")
        leader.call("node.put", name="/ls/local/leader", content="10.0.0.7:80")
        token = first.acquire(lock)
        with contextlib.suppress(RpcError):
            hasty.acquire(lock, wait_ms=50)
        begin_wait(c.cell, holder, lock)
        begin_wait(c.cell, waiter, lock, mode="shared")
        first.release(lock, token)
        token = holder.end_acquire()
        waiter.call("node.open", name="/ls/local/alive", create="file", ephemeral=True)

        page = c.visitor.get("/lock/export")
        assert [row[:3] for row in page.rows("Holders and queue")] == [
            [f"<holder> principal {USER}", f"holds it token {token}", "exclusive"],
            [f"waiter principal {USER}", "waits position 1", "shared"]], page
        assert [(row[0].split()[0], row[2].split(" ", 2 if row[2][0].isdigit() else 1)[-1])
                for row in page.rows("Timeline")] == [
            ("waiter", "still waits"), ("<holder>", "still holds it"), ("hasty", "left the queue"),
            ("first", "released")], page.rows("Timeline")
        assert f"lockctl sessions end {holder.id}" in page.text
        assert block(c.visitor.get("/lock/leader"), "The leader's value") == "10.0.0.7:80"
        assert "Began to wait by hasty" in c.visitor.get("/history/export?show=locks").text

        page = c.visitor.get(page.links()["waiter"])
        left, unit = page.facts()["Lease left"].split()[:2]
        assert 0 < float(left) <= 70 and unit == "s" and page.facts()["Principal"] == USER, page
        assert page.rows("Awaits")[0][::2] == ["export shared", "<holder>"], page
        assert page.links()["alive"] == "/files/alive"
        (row,) = c.visitor.get("/sessions?q=%3Chold").rows()
        assert row[2:] == ["export", "\u2013"] and "of 60 s" in row[1], row
        check_list_of_locks(c, holder)
        ok(c.cell.admin("sessions", "end", holder.id))
        text = c.visitor.get("/lock/export").text
        assert "ended by an operator" in text and "sessions end" not in text, text
        ids = [c.session(f"s{number}").id for number in range(60)]
        listed = [link for page in c.visitor.pages("/sessions") for link in page.links().values()]
        assert all(listed.count(f"/session/{one}") == 1 for one in ids), listed


@case("deadlocks: a cycle of locks, and one through the command of lockctl lock")
def _() -> None:
    with console() as c:
        one, other, behind = (c.session(label) for label in ("one", "other", "behind"))
        one.acquire("/ls/local/x")
        other.acquire("/ls/local/y")
        begin_wait(c.cell, one, "/ls/local/y")
        begin_wait(c.cell, behind, "/ls/local/y")
        assert "No deadlock was found" in c.visitor.get("/deadlocks").text
        begin_wait(c.cell, other, "/ls/local/x")
        page = c.visitor.get("/deadlocks")
        assert sorted(page.rows("A deadlock of 2 sessions")) == [
            ["one", "y", "other holds it"], ["other", "x", "one holds it"]], page
        assert "1 more session is stuck" in page.text
        one.close()

        outer = c.session("outer")
        outer.acquire("/ls/local/z")
        begin_wait(c.cell, c.session(f"inner within {outer.id}"), "/ls/local/z")
        assert ["outer", "its own command", f"inner within {outer.id} runs in that command"] in (
            c.visitor.get("/deadlocks").rows())


@case("a follower shows the master's leases and load, and says when it is on its own", seconds=90)
def _() -> None:
    with console() as c:
        session, master = c.session("job"), c.cell.master()
        user = c.visitor

        def has_charted_a_write() -> bool:
            c.ctl("put", "file", "x")
            text = words(user.get("/").section("The last 5 minutes"))
            return "writes 0/s" not in text \
                and "writes \u2013" not in text and f"at replica {master.number}" in text

        wait_for("a chart", has_charted_a_write, 20, every=0.2)
        session.keep_alive()
        master.pause()
        facts = user.get(f"/session/{session.id}").facts()
        assert facts["Lease left"] == "not known the lease is 60 s"
        assert "follower" in words(user.get("/").root.find(".//h1"))
        wait_for("a warning", lambda: "may be out of date" in user.get("/files/file").text, 20)

        # The replica stops properly while pages wait for the master.
        waiting = [user.connect() for _ in range(5)]
        for connection in waiting:
            connection.request("GET", "/sessions")
        assert c.follower.terminate() == 0
        master.resume()


if __name__ == "__main__":
    main()

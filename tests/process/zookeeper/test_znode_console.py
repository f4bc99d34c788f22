# SPDX-License-Identifier: Apache-2.0
"""The web console's pages of znodes."""

import json
import urllib.parse

from harness import zookeeper as zk
from harness.cell import Cell
from harness.console import Visitor, configure, visitor
from harness.protection import ADMIN, USER
from harness.tap import case, main, wait_for


def open_cell():
    return configure(Cell(count=1, plain=True, zookeeper=True), browse="anyone")


def names(pages):
    return [row[0] for page in pages for row in page.rows("Children")]


@case("a znode's page has its data, stat, kind, owner and ACL, but no hash")
def _():
    acl = [(zk.READ | zk.ADMIN, "digest", zk.digest("ann:secret")), (0, "ip", "10.0.0.0/8")]
    large = bytes(range(256)) * 4000
    with open_cell() as cell:
        replica = cell.start()
        guest = Visitor(replica)
        assert "Znodes" not in guest.get("/").links()
        assert "has no znodes" in guest.get("/znodes/", 404).text
        with zk.Client(replica.zookeeper) as client:
            client.ok(zk.create_ttl("/a", 3_600_000, large))
            _, stat = client.ok(zk.create2("/a/e", b'{"k":1}', acl, zk.EPHEMERAL))
            top = guest.get(guest.get("/").links()["Znodes"])
            parent = guest.get(top.links()["a"])
            page = guest.get(parent.links()["e"])
            owner = page.links()[page.facts()["Owner"]]
            assert owner == f"/session/{client.session.id:016x}" and guest.get(owner)
        assert [row[:2] for row in top.rows("Children")] == [["a time to live", "1"],
                                                             ["zookeeper", "2"]], top
        assert guest.get(parent.links()["Download"]).body == large
        assert len(guest.pages("/znodes/a?show=hex")) == 63
        assert "the first 256 KiB" in guest.get("/znodes/a?show=text").text
        facts = page.facts()
        assert (facts["Kind"], facts["Bytes"], facts["Version"]) == ("ephemeral", "7", "0"), facts
        assert facts["Created (czxid)"].startswith(f"{stat.czxid:#x} at "), facts
        assert facts["Print its data"] == "lockctl znode get /a/e" and '"k": 1' in page.text, page
        assert page.rows("ACL") == [["ann:x", "digest", "read, admin"],
                                    ["10.0.0.0/8", "ip", "none"]], page
        assert acl[0][2][4:].encode() not in page.body
        for path in ("/znodes/b", "/znodes//a", "/znodes/a%ff"):
            assert "no such znode" in guest.get(path, 404).text
        guest.get("/znodes/a?show=hex&after=x", 400)


@case("children come in pages, can be searched, and stay text however odd or long their names are")
def _():
    odd = ["<script>&amp;", "dubbo%3A%2F%2Fa?b=c#d", "é \"'", "z" * 2500]
    plain = [f"n{number:03}" for number in range(120)]
    huge = [f"{number:02}" + "h" * 16382 for number in range(40)]
    with open_cell() as cell:
        replica = cell.start()
        guest = Visitor(replica)
        with zk.Client(replica.zookeeper) as client:
            client.ok(zk.multi(zk.create("/p"), zk.create("/h"), *(
                zk.create(f"/p/{name}", name.encode()) for name in odd + plain)))
            client.ok(zk.multi(*(zk.create(f"/h/{name}") for name in huge)))
        pages = guest.pages("/znodes/p")
        assert len(pages) == 3 and names(pages) == sorted(odd + plain), names(pages)
        links = {text: link for page in pages for text, link in page.links().items()}
        for name in odd:
            page = guest.get(links[name])
            assert page.root.find(".//script") is None and page.links()["p"] == "/znodes/p"
            assert guest.get(page.links()["Download"]).body == name.encode()
        assert names(guest.pages("/znodes/p?q=n0")) == plain[:100]
        assert names(guest.pages("/znodes/p?q=" + urllib.parse.quote("é"))) == [odd[2]]
        assert "No name matches" in guest.get("/znodes/p?q=m").text
        assert [name.split()[0] for name in names(guest.pages("/znodes/h"))] == huge


@case("only operators see znodes, and the audit log has the others")
def _():
    with configure(Cell(count=1, zookeeper=True), tls="optional", browse="identified") as cell:
        replica = cell.start()
        with zk.Client(replica.zookeeper) as client:
            client.ok(zk.create("/a", b"hunter2"))
        assert "hunter2" in visitor(replica, ADMIN).get("/znodes/a").text
        for path in ("/znodes/", "/znodes/missing", "/znodes/a?show=raw", "/znodes/a"):
            reply = visitor(replica, USER).get(path, 403)
            assert "Only operators" in reply.text and b"hunter2" not in reply.body, reply

        def denied():
            lines = map(json.loads, replica.audit_path.read_text().split("\n")[:-1])
            return [(line["principal"], line.get("path")) for line in lines
                    if (line["method"], line["result"]) == ("znode.query", "denied")]

        wait_for("the audit lines", lambda: (USER, "/missing") in denied())


main()

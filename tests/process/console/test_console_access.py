# SPDX-License-Identifier: Apache-2.0
"""Who may see what in the web console, and the TLS of its port."""

from __future__ import annotations

import base64
import contextlib
import json
import re
import signal
import socket
import ssl

from harness import protection
from harness.cell import Cell
from harness.certificates import Authority
from harness.console import (Visitor, begin_wait, configure, user_secret, visitor,
                             without_certificate)
from harness.outcome import ok
from harness.protection import ADMIN, HOST, USER
from harness.rpc import parse_address
from harness.sessions import Session
from harness.tap import Threads, case, main, wait_for
from harness.web import admit_page, get

VIEWS = ("/files/", "/files/file", "/files/file?show=raw", "/history/", "/history/file", "/locks",
         "/lock/file", "/deadlocks", "/sessions", "/session/" + "1" * 16, "/group")


def audited(replica) -> list[tuple[str, ...]]:
    lines = [json.loads(line) for line in replica.audit_path.read_text().split("\n")[:-1]]
    return [tuple(line.get(key) for key in ("principal", "method", "name", "result"))
            for line in lines]


@case("a port of an earlier configuration shows nothing but the overview, also in an open cell")
def _() -> None:
    with Cell(count=1, plain=True) as cell:
        replica = cell.replicas[0]
        replica.write_config(http=replica.http)
        cell.start()
        ok(cell.lockctl("put", "file", "secret"))
        for path in VIEWS:
            reply = Visitor(replica).get(path, 403)
            assert b"secret" not in reply.body and "set browse in http" in reply.text, reply
        proxied = Visitor(replica, secret="the password of a proxy").get("/")
        assert set(proxied.links().values()) == {"/?still"}, proxied.links()
        assert "console" not in replica.status()
        Visitor(replica).get("/sign-in", 403)


@case("a visitor identifies itself by a certificate or a credential, and only over TLS")
def _() -> None:
    with configure(Cell(count=1), tls="optional", browse="identified") as cell:
        replica = cell.start()
        ok(cell.lockctl("put", "file", "secret"))
        anonymous, secret = Visitor(replica, without_certificate()), user_secret()
        for path in (*VIEWS, "/sign-in"):
            reply = anonymous.get(path, 401)
            assert reply.headers["WWW-Authenticate"].startswith("Basic ")
            assert b"secret" not in reply.body
        assert anonymous.get("/").links()["Sign in"] == "/sign-in"

        detour = anonymous.get("/files/a%20b?show=hex", 303, Accept="text/html").headers["Location"]
        assert detour.startswith("../sign-in?"), detour
        for path, back in ((detour[2:], "./files/a%20b?show=hex&signed-in"),
                           ("/sign-in?to=a%0D%0Ab:", "./"),
                           ("/sign-in?to=//elsewhere", ".///elsewhere?signed-in")):
            assert visitor(replica, USER).get(path, 303).headers["Location"] == back
        anonymous.get("/files/file?signed-in", 401, Accept="text/html")  # No second detour.

        as_user = base64.b64encode(f"{secret}:".encode()).decode()
        for who, headers in ((visitor(replica, USER), {}),
                             (Visitor(replica, without_certificate(), f" {secret}\n"), {}),
                             (Visitor(replica, protection.context(HOST), secret), {}),
                             (anonymous, {"Authorization": f"Bearer {secret}"}),
                             (anonymous, {"Authorization": f"Basic {as_user}"})):
            text = who.get("/files/file", **headers).text
            assert "secret" in text and f"Signed in as {USER}" in text, text
            assert who.get("/sign-in", 303, **headers).headers["Location"] == "./"
        visitor(replica, HOST).get("/files/file", 403)
        for wrong in (secret[:-1] + "0", "hunter2"):  # It doesn't fall back to its certificate.
            Visitor(replica, protection.context(USER), wrong).get("/files/file", 401)

        moved = Visitor(replica).get("/files/a%20b?show=hex", 307)
        assert moved.headers["Location"] == f"https://{replica.http}/files/a%20b?show=hex"
        assert "revoke it" in Visitor(replica, secret=secret).get("/files/file", 403).text
        assert "client.credential_exposed" in replica.log() and secret not in replica.log()

        user = Visitor(replica, without_certificate(), secret)
        with contextlib.closing(user.connect()) as connection:
            user.get("/files/file", over=connection)
            ok(cell.admin("credential", "revoke", USER))
            user.get("/files/file", 401, over=connection)
        wait_for("the audit lines", lambda: {
            (HOST, "node.get", "/ls/test/file", "denied"),
            (None, "client.identify", None, "denied")} <= set(audited(replica)))
        assert (USER, "node.get", "/ls/test/file", "ok") not in audited(replica)


@case("pages need a certificate if the client port does; metrics and probes never do")
def _() -> None:
    with Cell(count=1) as cell:
        replica = cell.replicas[0]
        replica.write_config(http={"listen": replica.http, "tls": True, "browse": "identified"},
                             audit={"file": str(replica.audit_path), "reads": True})
        cell.start()
        for secret in (None, user_secret()):
            for path in ("/", "/files/"):
                reply = Visitor(replica, without_certificate(), secret).get(path, 403)
                assert "needs a client certificate" in reply.text
        for who in (Visitor(replica), Visitor(replica, without_certificate(), "wrong")):
            assert b'lockd_certificate_problems{use="http"} 0' in who.get("/metrics").body
            for probe in ("/livez", "/readyz", "/masterz"):
                assert who.get(probe).body == b"ok\n"
        reply = visitor(replica, USER).get("/files/acl")
        policy = reply.headers["Content-Security-Policy"]
        nonce = reply.root.find(".//style").get("nonce")
        assert policy.startswith("default-src 'none';") and "unsafe" not in policy, policy
        assert re.fullmatch("[0-9a-f]{32}", nonce) and f"style-src 'nonce-{nonce}'" in policy
        assert nonce.encode() not in visitor(replica, USER).get("/files/acl").body
        wait_for("the audit line",
                 lambda: (USER, "node.list", "/ls/test/acl", "ok") in audited(replica))
        assert replica.status()["console"] == f"https://{replica.http}/"


@case("a revoked certificate is refused, also on a connection that is open")
def _() -> None:
    with Authority() as authority, Cell(count=1, plain=True) as cell:
        replica = cell.replicas[0]
        authority.client("ann")
        configure(cell, tls={**authority.replica(replica), "client_cert": "optional"},
                  browse="identified", principal="").start()
        Visitor(replica, authority.context()).get("/", 401)
        ann = Visitor(replica, authority.context("client-ann"))
        with contextlib.closing(ann.connect()) as connection:
            assert "Signed in as ann" in ann.get("/files/", over=connection).text
            authority.cert("revoke", authority.files("client-ann")["cert"])
            replica.signal(signal.SIGHUP)
            wait_for("the refusal", lambda: ann.get("/files/", None, over=connection).status == 403)
        with contextlib.suppress(ssl.SSLError, ConnectionError):
            raise AssertionError(ann.get("/livez", None))
        wait_for("the log line", lambda: "visitor.refused" in replica.log())


def hide_things(cell: Cell) -> Session:
    """All that has "hidden" in it is for ADMIN alone.  Returns a session hidden from USER."""
    for arguments in (("put", "-p", "closed/file", "hidden, but open at first"),
                      ("put", "gone", "hidden too"),
                      ("acl", "set", "-r", "--read", "admins", "closed"),
                      ("acl", "set", "--read", "admins", "gone"), ("rm", "gone"),
                      ("put", "closed/hidden-name", "hidden"),
                      ("quota", "closed", "--nodes", "7777"),
                      ("put", "closed/open", "shown"),
                      ("acl", "set", "--read", "users", "closed/open")):
        ok(cell.admin(*arguments))
    one, other, both = (Session(cell.addresses, lease_ms=60000, label=label,
                                context=protection.context(ADMIN))
                        for label in ("hidden-1", "hidden-2", "visible"))
    one.acquire("/ls/local/closed/hidden-x")
    one.call("node.put", name="/ls/local/closed/hidden-x", content="hidden leader")
    other.acquire("/ls/local/closed/hidden-y")
    begin_wait(cell, one, "/ls/local/closed/hidden-y")
    begin_wait(cell, other, "/ls/local/closed/hidden-x")
    both.acquire("/ls/local/public")
    both.call("node.open", name="/ls/local/closed/hidden-e", create="file", ephemeral=True)
    begin_wait(cell, both, "/ls/local/closed/hidden-x")
    return one


def crawl(who: Visitor, *starts: str) -> dict[str, bytes]:
    """All pages that links lead to."""
    pages, left = {}, list(starts)
    while left:
        path = left.pop().partition("#")[0]
        if path not in pages and path.startswith("/") and "/acl" not in path:
            reply = who.get(path, None)
            assert reply.status < 500, reply
            pages[path] = reply.text.encode() or reply.body
            left += reply.links().values()
    return pages


@case("no page shows a visitor what its principal may not read", seconds=120)
def _() -> None:
    with configure(Cell(count=1), tls="optional", browse="anyone") as cell:
        replica = cell.start()
        admit_page(cell)
        session = hide_things(cell)
        starts = ("/", "/history/gone", "/files/closed/open", "/locks?q=idden", "/sessions?q=idden",
                  f"/session/{session.id}", "/lock/closed/file", "/history/closed/file")
        for who in (visitor(replica, USER), Visitor(replica, without_certificate())):
            pages = crawl(who, *starts)
            assert len(pages) > 30 and b"shown" in pages["/files/closed/open"], list(pages)
            assert b"visible" in pages["/sessions"] and b"No deadlock" in pages["/deadlocks"]
            for path, text in pages.items():
                text = text.replace(b"are hidden from this page", b"")
                assert b"hidden" not in text and b"7,777" not in text, (path, text)
            for name in ("closed/hidden-name", "closed/missing"):
                who.get(f"/files/{name}", 403)
        ok(cell.admin("acl", "grant", "teams/shop", HOST))
        tree = cell.folder / "tree"  # Neither a large sibling nor many teams may hide it.
        for folder, count in (("big/wide", 21_000), ("teams", 150)):
            (tree / folder).mkdir(parents=True)
            for number in range(count):
                (tree / folder / str(number)).touch()
        ok(cell.admin("import", tree / "big", "big"))
        ok(cell.admin("import", tree / "teams", "teams"))
        denied = visitor(replica, HOST).get("/files/", 403)
        links = denied.section("What you may read").iter("a")
        assert [link.text for link in links] == ["teams/shop"]
        moved = visitor(replica, HOST).get("/files/?q=teams/shop", 303)
        assert moved.headers["Location"] == "../files/teams/shop"
        admin = visitor(replica, ADMIN)
        for path in ("/history/gone", "/locks", "/deadlocks", f"/session/{session.id}"):
            assert "hidden" in admin.get(path).text, path


@case("the console answers under the names in the replica's certificate, with or without TLS")
def _() -> None:
    with Cell(count=1) as cell:
        replica = cell.replicas[0]
        authority = protection.authority()
        files = authority.files(authority.issue_replica("test", 1, cell.host, "lb.example"))
        replica.write_config(tls=files)
        cell.start()
        for tls in (False, True):
            for name, status in (("LB.example:443", b"200"), ("other.example", b"421")):
                with socket.create_connection(parse_address(replica.http)) as plain:
                    link = (protection.context(USER).wrap_socket(plain, server_hostname=cell.host)
                            if tls else plain)
                    link.sendall(f"GET /livez HTTP/1.0\r\nHost: {name}\r\n\r\n".encode())
                    assert link.makefile("rb").readline().split()[1] == status, (tls, name)
            replica.terminate()
            replica.write_config(tls=files, http={"listen": replica.http, "tls": True})
            replica.start()


@case("with TLS too, slow connections and a flood of pages keep no probe or client away")
def _() -> None:
    with configure(Cell(count=1), tls=True, browse="identified") as cell, \
            contextlib.ExitStack() as stack:
        replica = cell.start()
        ok(cell.lockctl("put", "large", "-", stdin=b"\x1f" * 262144))
        user = visitor(replica, USER)
        assert user.get("/files/large?show=text").body.count(b"[U+001F]") == 262144
        for number in range(150):
            with contextlib.suppress(OSError):
                if number % 3 == 0:  # It never reads its page, for most of which it has to wait.
                    connection = user.connect()
                    stack.callback(connection.close)
                    connection.request("GET", "/files/large?show=text")
                else:
                    slow = socket.create_connection(parse_address(replica.http))
                    stack.enter_context(slow)
                    slow.sendall((b"\x16\x03\x01\x02\x00\x01", b"GET / HT")[number % 2])
        threads = Threads()
        threads.start(lambda: [get(replica, "/livez") for _ in range(20)])
        threads.start(lambda: ok(cell.lockctl("put", "small", "x")))
        threads.join()
        assert replica.descriptors() < 160, replica.descriptors()
        assert user.get("/livez", X="y" * 20000, status=None).status in (413, 431)
        stack.close()
        wait_for("the connections to close", lambda: replica.descriptors() < 60, 30)
        assert "x" in user.get("/files/small").text
        assert replica.terminate() == 0


if __name__ == "__main__":
    main()

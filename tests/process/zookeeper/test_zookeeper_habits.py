# SPDX-License-Identifier: Apache-2.0
"""What programs and operators that come from ZooKeeper rely on."""

import contextlib
import json
import re

from harness import protection, zookeeper as zk
from harness.cell import FIRM, Cell
from harness.outcome import ok
from harness.rpc import Closed
from harness.tap import case, main, wait_for
from harness.znodes import connect, is_expired, serving_cell

# A subject for openssl(1); as OpenJDK 17 prints it; and as release 0.4.0 stored it.
SUBJECTS = [
    ("/O=Example/CN=app/emailAddress=a@b.c",
     "1.2.840.113549.1.9.1=#16056140622e63,CN=app,O=Example",
     "emailAddress=a@b.c,CN=app,O=Example"),
    ("/street=1 Main St/serialNumber=42/CN=app", "CN=app,2.5.4.5=#13023432,STREET=1 Main St",
     "CN=app,serialNumber=42,street=1 Main St"),
    ("/DC=org/O=a=b#c, Inc./CN=x+UID=yyyy/title=T",
     r"2.5.4.12=#0c0154,CN=x+UID=yyyy,O=a\=b\#c\, Inc.,DC=org",
     r"title=T,UID=yyyy+CN=x,O=a=b#c\, Inc.,DC=org"),
    ("/C=DE/ST=Bayern/L=München/OU= ops /CN=app", r"CN=app,OU=\ ops\ ,L=München,ST=Bayern,C=DE",
     r"CN=app,OU=\ ops\ ,L=München,ST=Bayern,C=DE"),
]


def context_of(subject):
    authority = protection.authority()
    authority.openssl("req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                      "-nodes", "-utf8", "-subj", subject, "-keyout", "own.key", "-out", "own.csr")
    authority.openssl("x509", "-req", "-in", "own.csr", "-CA", "ca.pem", "-CAkey", "ca.key",
                      "-days", "1", "-out", "own.pem")
    return authority.context("own")


@case("a subject is spelled as by ZooKeeper, and still matches the ACLs that 0.4.0 stored")
def _():
    with Cell(zookeeper={"tls": True}, **FIRM) as cell:
        master, follower = cell.start(), cell.followers()[0]
        wait_for("level 14", lambda: master.status()["level"] >= 14)
        stranger = context_of("/CN=app")
        for number, (subject, java, former) in enumerate(SUBJECTS):
            with connect((master, follower)[number % 2], context=context_of(subject)) as client, \
                    connect(master, context=stranger) as other:
                assert [name for scheme, name in client.ok(zk.who_am_i()) if scheme != "ip"] == [
                    java]
                client.ok(zk.create(f"/{number}", acl=[(zk.ALL, "auth", "")]))
                assert client.ok(zk.get_acl(f"/{number}"))[0] == [(zk.ALL, "x509", java)]
                client.ok(zk.create(f"/{number}/old", acl=[(zk.ALL, "x509", former)]))
                for request in (zk.get_data(f"/{number}/old"), zk.set_data(f"/{number}/old", b"")):
                    client.ok(request)
                    assert other.call(request).error == zk.NO_AUTH


@case("a resumed session negotiates its timeout again, and the next master honors it")
def _():
    with serving_cell() as cell:
        def leases():
            rows = map(json.loads, ok(cell.admin("-o", "json", "sessions")).splitlines())
            return [row["lease_ms"] for row in rows if f"{session.id:x}" in json.dumps(row)]

        wait_for("level 14", lambda: cell.master().status()["level"] >= 14)
        with connect(cell.master(), timeout_ms=50_000) as client:
            session = client.session
        for wanted, granted in ((55_000, 55_000), (1, 4000), (10**9, 60_000)):
            with connect(cell.followers()[0], session, timeout_ms=wanted) as client:
                assert (client.session, client.timeout_ms) == (session, granted)
                client.ok(zk.ping())
        cell.master().kill()
        assert leases() == [60_000]


def late_write(client):
    """What Java's client sends to a replica that doesn't answer, before it tries the next one."""
    write = client.encode(zk.set_data("/a", b"old"))
    client.due.clear()
    return zk.handshake(client.session, zxid=client.zxid) + write


@case("a write behind a late handshake doesn't overtake the session's later writes")
def _():
    with Cell(zookeeper=True, **FIRM) as cell:
        master = cell.start()
        wait_for("level 14", lambda: master.status()["level"] >= 14)
        with connect(master) as client:
            client.ok(zk.create("/a"))
            packets = late_write(client)
            client.ok(zk.set_data("/a", b"new"))
        master.kill()
        for replica in cell.master(), *cell.followers():
            with connect(replica) as other, zk.Connection(replica.zookeeper) as late:
                late.write(packets)
                late.packet()
                assert late.rest() == b"" and other.ok(zk.get_data("/a"))[0] == b"new"
        with connect(cell.master(), client.session, zxid=client.zxid) as restarted:
            restarted.ok(zk.set_data("/a", b"kazoo counts from 1 again"))
            restarted.ok(zk.close_session())


@case("a process that has taken over a session and has only read can reconnect")
def _():
    with Cell(count=1, zookeeper=True) as cell:
        master = cell.start()
        with connect(master) as first:
            first.xid = 2000
            first.ok(zk.create("/lock", kind=zk.EPHEMERAL))
        with connect(master, first.session) as second:
            second.ok(zk.exists("/lock"))
        with connect(master, first.session, zxid=second.zxid) as again:
            again.xid = second.xid
            again.ok(zk.delete("/lock"))


@case("a handshake whose client has left doesn't take the session from its new connection")
def _():
    with Cell(zookeeper=True, **FIRM) as cell:
        master, follower = cell.start(), cell.followers()[0]
        with connect(master) as client:
            client.ok(zk.create("/a"))
            follower.pause()
            with zk.Connection(follower.zookeeper) as late:
                late.write(late_write(client))
            follower.resume()
            with connect(follower) as other:
                assert other.ok(zk.get_data("/a"))[0] == client.ok(zk.get_data("/a"))[0] == b""


def figures(replica):
    return dict(line.split("\t") for line in zk.word(replica.zookeeper, "mntr").splitlines())


@case("mntr counts followers and sessions, and status and backups count znodes")
def _():
    with Cell(zookeeper=True, **FIRM) as cell:
        master, (follower, other) = cell.start(), cell.followers()
        with connect(master) as client, connect(follower), master.connect() as native:
            native.call("session.open", lease_ms=60000)
            client.ok(zk.multi(zk.create("/a"), zk.create("/b")))
            cell.wait_settled()
            common = {"zk_global_sessions": "2", "zk_local_sessions": "0", "zk_quorum_size": "3"}
            assert figures(master).items() >= {
                **common, "zk_peer_state": "leading - broadcast", "zk_followers": "2",
                "zk_learners": "2", "zk_synced_followers": "2", "zk_pending_syncs": "0"}.items()
            assert figures(other).items() >= common.items()
            assert "zk_followers" not in figures(other)
        other.kill()
        wait_for("one follower less", lambda: figures(master)["zk_synced_followers"] == "1")
        ok(cell.admin("backup", cell.folder / "b"))
        assert " bytes, 2 znodes\n" in ok(cell.lockctl("status"))
        assert ok(cell.lockctl("backup", "--verify", cell.folder / "b")).endswith(", 2 znodes\n")
        assert '"znodes":2' in ok(cell.lockctl("-o", "json", "backup", "--verify",
                                               cell.folder / "b"))


@case("each refusal leaves a line with the client's address and the reason")
def _():
    with Cell(count=2, zookeeper=True, line_deadline_ms=2000, **FIRM) as cell:
        master, follower = cell.start(), cell.followers()[0]

        def refused(replica, reason, packets, host="127.0.0.8"):
            with zk.Connection(replica.zookeeper, source=host) as connection, \
                    contextlib.suppress(Closed, ConnectionError):
                connection.write(packets)
                connection.rest()
            return any(f"{host}:" in line and reason in line and " warn " in line
                       for line in (master.log() + follower.log()).splitlines())

        def after_handshake(body):
            return zk.handshake() + zk.sized(body)

        assert is_expired(master, zk.Session(5, bytes(16)))
        for reason, packets in (
                ("has expired", zk.handshake(zk.Session(5, bytes(16)))),
                ("handshake is malformed", zk.sized(b"\0" * 9)),
                ("without a header", after_handshake(b"\0")),
                ("unknown type", after_handshake(zk.ints(1, 999))),
                ("SASL", after_handshake(zk.ints(1, 102) + zk.sized(b""))),
                ("unknown scheme", after_handshake(zk.ints(-4, 100, 0) + zk.sized("x") * 2)),
                ("doesn't speak", b"\xff" * 8), ("word is unknown", b"abcd"),
                ("needs all_words", b"dump"), ("a part of a packet", zk.handshake()[:9])):
            for host in ("127.0.0.8", "127.0.0.9"):
                wait_for(reason, lambda: refused(follower, reason, packets, host))
        master.kill()
        for host in ("127.0.0.8", "127.0.0.9"):
            wait_for("a line without a master",
                     lambda: refused(follower, "knows no master", zk.handshake(), host))


@case("a handshake that waits while the master loses its majority leaves a line")
def _():
    with Cell(count=2, zookeeper=True) as cell:
        master = cell.start()
        cell.followers()[0].kill()
        with zk.Connection(master.zookeeper, source="127.0.0.8") as connection, \
                contextlib.suppress(Closed, ConnectionError):
            connection.write(zk.handshake())
            connection.rest()
        wait_for("the line", lambda: "from=127.0.0.8:" in master.log())


@case("import warns of ACL entries that no client of the cell can match")
def _():
    unfit = [("x509", "O=M\ufffdller"), ("x509", "CN=\\00a"), ("x509", "CN=" + "n" * 1021),
             ("digest", "ann:" + "A" * 43 + "=")]
    fit = [("x509", "O=Müller,CN=\ud7a3"), ("digest", zk.digest("ann:1"))]
    with Cell(1, plain=True, zookeeper=True) as source, Cell(1, plain=True) as cell:
        with connect(source.start()) as client:
            for number, entry in enumerate(unfit + fit):
                client.ok(zk.create(f"/{number}", acl=[*zk.OPEN, (zk.ALL, *entry)]))
        cell.start()
        done = cell.lockctl("znode", "import", source.master().zookeeper)
        warned = re.findall(r"/(\d): warning: an entry", done.stderr.decode())
        assert "imported 6 znodes" in ok(done) and sorted(warned) == list("0123"), done


@case("import accepts lists of servers and passwords with stray blanks and blank lines")
def _():
    with Cell(1, plain=True, zookeeper=True) as source, Cell(1, plain=True) as cell:
        address, logins = source.start().zookeeper, ("ann:1", "bob:two words", "eve: blank ")
        with connect(source.master()) as client:
            for number, login in enumerate(logins):
                client.ok(zk.create(f"/{number}", acl=[(zk.ALL, "digest", zk.digest(login))]))
        cell.start()
        (cell.folder / "auth").write_text("\n  ann:1\t\r\n \n\nbob : two words \neve: blank \n\t")
        dead = f"{cell.host}:1"
        for hosts in (f"{dead}, {address}", f" {dead} ,,{address},\n", f"{dead}\r\n\r\n{address} "):
            assert "imported 3 znodes" in ok(cell.lockctl(
                "znode", "import", "--replace", "--source-auth", cell.folder / "auth", hosts))
        assert cell.lockctl("znode", "import", "--replace", " , ").returncode == 64


main()

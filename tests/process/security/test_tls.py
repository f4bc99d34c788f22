# SPDX-License-Identifier: Apache-2.0
"""TLS between clients and replicas, and among replicas.  The clients are lockctl, openssl(1) and
Python's ssl module."""

import contextlib
import json
import os
import re
import resource
import signal
import socket
import ssl
import subprocess
import time

from harness import protection, rpc
from harness.cell import FIRM, LOCKCTL, LOCKD, Cell, run
from harness.certificates import Authority
from harness.forwarding import rest_of, start
from harness.rpc import Connection, parse_address
from harness.tap import PATIENCE, case, main, wait_for
from harness.web import get

FILE = "/ls/local/motd"
STALLING = 1200  # More than CONN_SHAKING_MAX in lockd/clients/conn/conn.h.


def health(cell):
    """The problems that `lockctl health` reports."""
    done = cell.lockctl("-o", "json", "health")
    return [problem["problem"] for problem in json.loads(done.stdout)["problems"]]


def await_log(replica, text):
    return wait_for(f"{text!r} in the log of {replica}", lambda: text in replica.log(), 20)


def reissue(authority, files, hours_old=1, hours_left=1000, extensions=None, now=None):
    """Replaces a certificate with one for the same key, and by default the same names."""
    def date(hours):
        return time.strftime("%Y%m%d%H%M%SZ", time.gmtime((now or time.time()) + hours * 3600))

    (authority.folder / "index").write_text("")
    (authority.folder / "ca.cnf").write_text(
        "[ca]\ndefault_ca=d\n[d]\ndatabase=index\nnew_certs_dir=.\nrand_serial=yes\npolicy=p\n"
        "default_md=sha256\ncopy_extensions=copy\nx509_extensions=e\n[p]\ncommonName=supplied\n"
        f"[e]\n{extensions or ''}\n")
    authority.openssl("x509", "-x509toreq", "-copy_extensions", "copy", "-in", files["cert"],
                      "-key", files["key"], "-out", "again.csr")
    authority.openssl("ca", "-batch", "-config", "ca.cnf", "-cert", "ca.pem", "-keyfile", "ca.key",
                      "-startdate", date(-hours_old), "-enddate", date(hours_left),
                      "-in", "again.csr", "-out", files["cert"])


@contextlib.contextmanager
def protected(count=1, **settings):
    with Cell(count, **FIRM, **settings) as cell:
        cell.start()
        yield protection.authority(), cell


@case("a cell with TLS everywhere serves lockctl, openssl and Python, and survives its master",
      seconds=90)
def _():
    with protected(3) as (authority, cell):
        files = cell.identity(protection.USER)
        done = cell.lockctl("put", FILE, "hello")
        assert done.returncode == 0, done.stderr.decode()
        assert health(cell) == []

        replica = cell.master()
        request = {"jsonrpc": "2.0", "id": 1, "method": "node.get", "params": {"name": FILE}}
        with subprocess.Popen(
                ["openssl", "s_client", "-quiet", "-verify_return_error", "-connect",
                 replica.client, "-CAfile", authority.ca, "-cert", files["LOCKD_CERT"], "-key",
                 files["LOCKD_KEY"]],
                stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                stderr=subprocess.DEVNULL) as openssl:
            openssl.stdin.write(json.dumps(request).encode() + b"\n")
            openssl.stdin.flush()
            assert json.loads(openssl.stdout.readline())["result"]["content"] == "hello"
            openssl.kill()
        with replica.connect() as connection:
            assert connection.socket.version() in ("TLSv1.2", "TLSv1.3")

        replica.kill()
        done = cell.lockctl("put", FILE, "life goes on")
        assert done.returncode == 0, done.stderr.decode()
        replica.start()
        cell.wait_settled()


@case("long lines and many requests at once pass TLS unchanged, with threads and without")
def _():
    for threads in ({}, {"io_threads": 0}):
        with protected(1, **threads) as (_authority, cell):
            content = "x" * 250000
            with cell.replicas[0].connect() as connection:
                connection.call("node.put", name=FILE, content=content)
                numbers = [connection.request("node.get", name=FILE) for _ in range(100)]
                for number in numbers:
                    answer = connection.answer()
                    assert answer["id"] == number and answer["result"]["content"] == content


@case("each certificate that can't be accepted is refused at once, with the reason on both sides",
      seconds=90)
def _():
    with protected() as (authority, cell), Authority() as stranger:
        replica = cell.replicas[0]
        ca = ["--ca", authority.ca]
        authority.client("revoked")
        authority.cert("revoke", authority.folder / "client-revoked.pem")
        expired = authority.client("old")
        reissue(authority, authority.files("client-old"), hours_old=2, hours_left=-1)
        authority.openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                          "-nodes", "-keyout", "self.key", "-subj", "/CN=self", "-out", "self.pem")
        stranger.client("mallory")
        await_log(replica, "tls.loaded")  # The list of revoked certificates.

        for options, client, server in (
                (ca, "it demands a certificate", "it gave no certificate"),
                (authority.options("client-revoked"), "it was revoked", "was revoked"),
                (expired, "it has expired", "has expired"),
                (authority.options("self"), "doesn't trust its CA", "self-signed"),
                ([*ca, *stranger.options("client-mallory")[2:]], "doesn't trust its CA",
                 "not from a CA that is trusted here"),
                (stranger.options("client-mallory"), "not from a CA that is trusted here",
                 "it doesn't trust its CA"),
                ([], "this port requires TLS", "it doesn't speak TLS"),
        ):
            done = run(LOCKCTL, "--endpoints", cell.endpoints, "--timeout", "1h", *options, "get",
                       FILE, identity={})
            message = done.stderr.decode()
            assert done.returncode == 69 and client in message, (options, message)
            await_log(replica, server)


@case("clients that stall their handshakes don't keep others away", seconds=60)
def _():
    resource.setrlimit(resource.RLIMIT_NOFILE, (STALLING + 200, STALLING + 200))
    patient = {"clients_max": 2 * STALLING, "line_deadline_ms": 3600000}
    with contextlib.ExitStack() as stack, protected(**patient) as (authority, cell):
        replica = cell.master()
        client = ssl.MemoryBIO(), ssl.MemoryBIO()
        shaking = authority.context().wrap_bio(*client, server_hostname=cell.host)
        with contextlib.suppress(ssl.SSLWantReadError):
            shaking.do_handshake()
        hello = client[1].read()
        with replica.connect() as early:
            for _ in range(STALLING):
                stalling = socket.create_connection(parse_address(replica.client), 10 * PATIENCE)
                stack.enter_context(stalling).sendall(hello[:-1])
            early.call("cell.status")
            with replica.connect() as late:
                late.call("cell.status")


@case("a replica's certificate must be valid for the endpoint that the client was given")
def _():
    with Cell(count=1) as cell:
        replica = cell.replicas[0]
        listen = replica.move_to_all_interfaces()
        _, port = parse_address(listen)
        replica.write_config(tls=protection.authority().replica(replica), listen=listen)
        cell.start()
        for host, options, works in ((cell.host, [], True), ("127.0.0.1", [], False),
                                     ("127.0.0.1", ["--tls-name", cell.host], True),
                                     (cell.host, ["--tls-name", "other.example"], False)):
            done = cell.lockctl(*options, "ls", endpoints=f"{host}:{port}")
            assert (done.returncode == 0) == works, (host, options, done)
            if not works:
                assert b"its certificate is for lockd://test/replica/1, " in done.stderr, done
        # Local sockets stay plain.
        done = cell.lockctl("ls", endpoints=replica.local)
        assert done.returncode == 0, done.stderr


@case("a client of a CA never falls back to a plain connection")
def _():
    with Authority() as authority, Cell(count=1, plain=True) as cell:
        cell.start()
        done = cell.lockctl("--ca", authority.ca, "ls")
        assert done.returncode == 69 and b"it doesn't speak TLS" in done.stderr, done


# ------------------------------------------------------------------- replicas

def knock(replica, context):
    """Connects to the port for replicas, and returns what it says before it closes."""
    address = parse_address(replica.peer)
    with socket.create_connection(address, timeout=PATIENCE * 5) as plain:
        if context is None:
            plain.sendall(b'{"jsonrpc":"2.0","id":1,"method":"cell.status"}\n')
            return plain.recv(4096).decode()
        with context.wrap_socket(plain, server_hostname=address[0]) as connection:
            return connection.recv(4096).decode()


@case("a follower names the master's port of the client's own kind, with TLS or without")
def _():
    with Authority() as authority, Cell(3, principals=("secure",), plain=True, **FIRM) as cell:
        authority.client("test")
        for replica in cell.replicas:
            address = replica.ports["secure"]
            replica.write_config(listeners=[
                {"listen": address, "principal": "local", "tls": authority.replica(replica)}])
            rpc.SECURE[address] = authority.context("client-test")
        master = cell.start()
        cell.wait_settled()
        follower = next(replica for replica in cell.replicas if replica is not master)
        for principal in (None, "secure"):
            with follower.connect(principal=principal) as connection:
                status = connection.call("cell.status")
            assert status["master"] == master.address(principal), status


@case("only a replica's certificate opens the port for replicas")
def _():
    with protected(3) as (authority, cell):
        replica = cell.replicas[0]
        authority.client()
        refusal = knock(replica, authority.context("client-alice"))
        assert refusal == ("the certificate doesn't name a replica of this cell; "
                           "it names alice\n"), refusal
        await_log(replica, "replica of this cell; it names alice")
        assert "requires TLS between its replicas" in knock(replica, None)
        with contextlib.suppress(ssl.SSLError, ConnectionError):
            assert knock(replica, authority.context()) == ""
        await_log(replica, "it gave no certificate, and one is demanded")


@case("a replica with another member's certificate doesn't start")
def _():
    with Cell(3) as cell:
        one, two, _ = cell.replicas
        one.write_config(peer_tls=two.config()["peer_tls"])
        done = run(LOCKD, "--check-config", "--config", one.config_path)
        assert done.returncode == 64 and b"lockd://test/replica/1" in done.stderr, done


@case("lockd shows no key that stands in place of a path")
def _():
    with Authority() as authority, Cell(count=1, plain=True) as cell:
        replica = cell.replicas[0]
        pem = (authority.folder / "ca.key").read_text()
        lines = pem.splitlines()[1:-1]
        results = [run(LOCKD, "--config", pem), run(LOCKD, "--config", *lines)]
        for fields in ({"data_dir": "".join(lines), "local_socket": "socket"},
                       {"audit": {"file": f"none/{pem}"}}, {"tls": {"cert": pem, "key": pem}}):
            replica.write_config(**fields)
            results.append(run(LOCKD, "--config", replica.config_path))
        for done in results:
            assert done.returncode == 64 and b"looks like a key" in done.stderr, done
            assert not any(line[:20].encode() in done.stderr for line in lines), done


@case("a running cell moves to TLS one replica at a time, and then demands it", seconds=150)
def _():
    with Authority() as authority, Cell(3, plain=True, **FIRM) as cell:
        cell.start()
        for moved, replica in enumerate(cell.replicas):
            files = authority.replica(replica)
            assert replica.terminate() == 0
            cell.master()
            replica.write_config(peer_tls=files)
            replica.start()
            cell.wait_settled()
            done = cell.lockctl("put", FILE, f"{moved} have moved")
            assert done.returncode == 0, done.stderr.decode()
            if moved < 2:
                problems = " ".join(health(cell))
                assert "without TLS until all use it; still missing: " in problems, problems
        wait_for("no warning about TLS", lambda: health(cell) == [], 30)
        for replica in cell.replicas:
            assert "requires TLS between its replicas" in knock(replica, None)
        # That outlives a restart.
        replica = cell.replicas[0]
        replica.terminate()
        replica.start()
        assert "requires TLS between its replicas" in knock(replica, None)
        # A replica that comes without TLS is told why it is refused.
        replica.terminate()
        replica.write_config()
        replica.start()
        await_log(replica, "requires TLS between its replicas")


# --------------------------------------------------------------------- reload

@case("changed certificates are used without dropping a connection; broken ones aren't",
      seconds=90)
def _():
    with Cell(1) as cell:
        authority, replica = protection.authority(), cell.replicas[0]
        files = authority.replica(replica)
        replica.write_config(tls=files, peer_tls=files)
        cell.start()

        def serial():
            with Connection(replica.client) as connection:
                return connection.socket.getpeercert()["serialNumber"]

        with replica.connect() as steady:
            before = serial()
            authority.replica(replica)  # Renews it.
            wait_for("the new certificate", lambda: serial() != before, 20)
            steady.call("cell.status")

            good = (authority.folder / "replica-1.pem").read_text()
            (authority.folder / "replica-1.pem").write_text("broken")
            wait_for("the problem in health",
                     lambda: any("can't be used, so the old ones stay" in problem
                                 for problem in health(cell)), 20)
            steady.call("cell.status")
            (authority.folder / "replica-1.pem").write_text(good)
            replica.signal(signal.SIGHUP)
            wait_for("no problem in health", lambda: health(cell) == [], 20)
            steady.call("cell.status")


@case("a replica serves while it loads large files, and then uses them")
def _():
    with Authority() as authority, Cell(count=1, plain=True) as cell:
        replica, pipe, crl = cell.replicas[0], authority.folder / "pipe", authority.folder / "used"
        files = authority.replica(replica)
        crl.write_bytes((authority.folder / "crl.pem").read_bytes())
        replica.write_config(peer_tls={**files, "crl": str(crl)})
        cell.start()
        authority.cert("revoke", files["cert"])
        lists = (authority.folder / "crl.pem").read_bytes()
        with open(files["ca"], "a", encoding="ascii") as ca:
            ca.write("A comment.\n" * 10000)
        os.mkfifo(pipe)  # The load lasts until this test writes the lists.
        pipe.replace(crl)
        with open(crl, "wb") as slow:
            assert replica.status() is not None, "the load stalls the replica"
            pipe.write_bytes(lists)
            pipe.replace(crl)
            slow.write(lists)
        wait_for("the new list", lambda: "was revoked" in str(replica.status()))
        assert replica.terminate() == 0


@case("health warns when a certificate's renewal is overdue, and about plain ports for others")
def _():
    with Authority() as authority, Cell(count=1, principals=("b",), plain=True) as cell:
        replica = cell.replicas[0]
        files = authority.replica(replica)
        reissue(authority, files, hours_old=20, hours_left=4)
        replica.write_config(listen=replica.move_to_all_interfaces(), peer_tls=files, listeners=[
            {"listen": replica.ports["b"], "principal": "b", "tls": files}])
        cell.start()
        status = json.loads(
            cell.lockctl("-o", "json", "status", endpoints=replica.local).stdout)
        warnings = " ".join(status["master"]["warnings"])
        assert re.search(r"port 0.0.0.0:\d+ for clients is unprotected", warnings), warnings
        assert re.search(r"for clients: the certificate expires on 20\d\d-", warnings), warnings
        assert re.search(r"for replicas: the certificate expires on 20\d\d-", warnings), warnings
        assert "tls.warning" in replica.log()
        reissue(authority, files, hours_old=1, hours_left=23)
        wait_for("no warning about a young certificate for a day", lambda: not any(
            "expires" in warning for warning in replica.status()["warnings"]), 20)


@case("a renewal that peers would refuse is named everywhere, and isn't used until a restart")
def _():
    with Cell(1) as cell:
        authority, replica = protection.authority(), cell.replicas[0]
        files = authority.replica(replica)
        replica.write_config(peer_tls=files)
        cell.start()
        reissue(authority, files, extensions=f"subjectAltName=URI:lockd://{cell.name}/replica/1\n"
                                             "extendedKeyUsage=serverAuth")
        wait_for("the problem in health", lambda: re.search(
            "old ones stay: .* needs clientAuth", " ".join(health(cell))), 20)
        assert "needs clientAuth" in get(replica, "/").text
        assert 'lockd_certificate_problems{use="peers"} 1' in get(replica, "/metrics").text
        done = run(LOCKD, "--check-config", "--config", replica.config_path)
        assert (done.returncode, done.stdout) == (0, b"ok\n"), done
        assert re.match(b"lockd: warning: .* for replicas: .* needs clientAuth", done.stderr), done
        assert replica.terminate() == 0
        replica.start()
        cell.master()
        assert "needs clientAuth" in " ".join(health(cell))
        authority.replica(replica)
        wait_for("no problem in health", lambda: health(cell) == [], 20)


BRIEF_HOURS = 2 * PATIENCE / 3600  # Long enough to connect.


@case("a client's connections end when its certificate expires, also on threads and at followers")
def _():
    with Authority() as authority, Cell(plain=True, io_threads=2, io_busy_percent=0,
                                        **FIRM) as cell, contextlib.ExitStack() as stack:
        authority.protect(cell)
        master, follower = start(cell)
        steady = stack.enter_context(master.connect())
        authority.client("brief")
        reissue(authority, authority.files("client-brief"), hours_left=BRIEF_HOURS)
        context = authority.context("client-brief")
        brief = [stack.enter_context(Connection(replica.client, context=context))
                 for replica in (master, follower, follower)]
        brief[-1].call("client.forward")
        for connection in brief:
            connection.call("cell.status")
        for connection in brief:
            rest_of(connection)
        assert "its certificate has expired" in master.log()
        steady.call("node.put", name=FILE, content="x")


@case("a master whose clock is past the end of its own certificate hands over")
def _():
    with Authority() as authority, Cell(plain=True, **FIRM) as cell:
        authority.protect(cell, peers=False)
        master = cell.start()
        reissue(authority, authority.files(f"replica-{master.number}"), hours_left=BRIEF_HOURS)
        wait_for("the transfer", lambda: "tls.invalid" in master.log(), 20)
        others = [each for each in cell.replicas if each is not master]
        with cell.master(among=others).connect() as connection:
            connection.call("node.put", name=FILE, content="x")


@case("a replica's connections end when its certificate expires, but a quorum that expires stays")
def _():
    with Authority() as authority, Cell(plain=True) as cell:
        files = [authority.replica(replica) for replica in cell.replicas]
        now = time.time()
        for replica, own in zip(cell.replicas, files):
            replica.write_config(peer_tls=own)
            reissue(authority, own, hours_left=BRIEF_HOURS * (1.25 if replica.number == 3 else 1.5),
                    now=now)
        cell.start()
        for replica in cell.replicas[:2]:
            wait_for("replica 3 to be refused", lambda: re.search(
                "peer.ended replica=3 .*has expired", replica.log()), 20)
        for replica in cell.replicas[:2]:
            wait_for("the warning", lambda: "expired" in str(replica.status()["warnings"]), 20)
        with cell.master(among=cell.replicas[:2]).connect() as connection:
            connection.call("node.put", name=FILE, content="x")
        assert not re.search("peer.ended replica=2 .*has expired", cell.replicas[0].log())


main()

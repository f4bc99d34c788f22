# SPDX-License-Identifier: Apache-2.0
"""The master decides who a forwarded client is, by its own settings.  The peer port gives nobody an
identity that they couldn't claim elsewhere."""

import contextlib
import json
import pathlib
import re
import shutil
import socket
import ssl
import struct

from harness import protection
from harness.cell import FIRM, STEADY, Cell
from harness.certificates import Authority
from harness.forwarding import await_followers, forwarded, refusal, rest_of, start
from harness.outcome import ok
from harness.protection import HOST, USER
from harness.rpc import Connection, parse_address
from harness.tap import PATIENCE, case, main, wait_for

TLS, LOCAL, CREDENTIAL = 1, 2, 8


def reconfigure_master(cell, **changes):
    """Makes a replica with these settings the master.  Returns it, and a follower."""
    chosen = cell.followers()[0]
    chosen.kill()
    chosen.write_config(**changes)
    chosen.start()
    await_followers(cell)
    ok(cell.transfer(str(chosen.number)))
    await_followers(cell)
    return chosen, cell.followers()[0]


def audited(replica, name):
    """The line of the replica's audit log about a file."""

    def look():
        lines = replica.audit_path.read_text().splitlines()
        return next((json.loads(x) for x in lines if f'/{name}"' in x and x.endswith("}")), None)

    return wait_for("the line in the audit log", look)


@case("the master's identities, limits and audit log apply to a forwarded client")
def _():
    with Cell(principals=("alice", "mapped"), **STEADY) as cell:
        start(cell)
        master, follower = reconfigure_master(
            cell, identities={"alice": "mapped"}, limits={"mapped": {"requests": 5}})
        with follower.connect(principal="alice") as c:
            assert c.call("client.identify")["principal"] == "alice"
            c.call("client.forward")
            assert c.call("client.identify") == {"principal": "mapped", "identity": "certificate"}
            c.call("node.put", name="/ls/local/seen", content="")
            line = audited(master, "seen")
            assert line["principal"] == "mapped" and line["via"] == follower.number, line
            assert line["from"] == "{}:{}".format(*c.socket.getsockname()), line
            for _ in range(60):
                c.request("node.get", name="/ls/local/seen")
            assert any("error" in c.answer() for _ in range(60)), "the limit doesn't apply"
        with forwarded(follower, HOST) as c:
            assert refusal(c, "node.get", name="/ls/local/seen").name == "denied"
        with forwarded(follower, "alice") as c:
            assert refusal(c, "cell.transfer").name in ("denied", "overloaded")


@case("a credential counts whether it comes before or after the request, until it is revoked")
def _():
    with Cell(**FIRM) as cell:
        _master, follower = start(cell)
        file = cell.folder / "credential"
        ok(cell.admin("credential", "create", "--file", file, USER))
        credential = file.read_text().strip()
        cell.wait_caught_up(follower)
        with follower.connect(principal=HOST) as before, forwarded(follower, HOST) as after:
            before.request("client.identify", credential=credential)
            before.request("client.forward")
            assert "result" in before.answer() and "result" in before.answer()
            after.call("client.identify", credential=credential)
            for c in (before, after):
                assert c.call("client.identify") == {"principal": USER, "identity": "credential"}
                c.call("node.put", name="/ls/local/a", content="")
            ok(cell.admin("credential", "revoke", credential.split("_")[1]))
            assert rest_of(before) == [] and rest_of(after) == []
        cell.wait_caught_up(follower)
        with follower.connect() as c:  # Its certificate has rights, but it has chosen otherwise.
            refusal(c, "client.identify", credential=credential)
            c.call("client.forward")
            assert refusal(c, "node.get", name="/ls/local/a").name == "denied"


@case("a client without a principal can't keep others out of a follower")
def _():
    with Cell(clients_max=12, io_threads=0, **FIRM) as cell, contextlib.ExitStack() as stack:
        for replica in cell.replicas:
            replica.write_config(tls={**replica.config()["tls"], "client_cert": "optional"})
        _master, follower = start(cell)
        files = protection.credential()
        bare = ssl.create_default_context(cafile=files["LOCKD_CA"])
        known = stack.enter_context(Connection(follower.client, context=bare))
        known.call("client.forward")
        known.call("client.identify",
                   credential=pathlib.Path(files["LOCKD_CREDENTIAL_FILE"]).read_text().strip())
        for _ in range(12):
            stranger = stack.enter_context(Connection(follower.client, context=bare))
            stranger.call("client.forward")
            assert not stranger.call("cell.status").get("version")
            assert refusal(stranger, "node.list", name="/ls/local").name == "denied"
        known.call("node.list", name="/ls/local")


@contextlib.contextmanager
def own_lists():
    """A cell with TLS in which each replica has its own file of revoked certificates."""
    with Authority() as authority, Cell(plain=True, **FIRM) as cell:
        authority.protect(cell)
        for replica in cell.replicas:
            crl = shutil.copy(authority.folder / "crl.pem", cell.folder / f"{replica.number}.crl")
            pathlib.Path(crl).chmod(0o644)
            files = {**json.loads(replica.config_path.read_text())["tls"], "crl": str(crl)}
            replica.write_config(tls=files, peer_tls=files)
        master, follower = start(cell)

        def revoke_at_master(name):
            authority.cert("revoke", *name)
            shutil.copyfile(authority.folder / "crl.pem", cell.folder / f"{master.number}.crl")

        yield authority, follower, revoke_at_master


@case("a certificate that only the master has revoked ends a forwarded connection")
def _():
    with own_lists() as (authority, follower, revoke_at_master):
        authority.client("bob")
        context = authority.context("client-bob")
        with Connection(follower.client, context=context) as c, forwarded(follower) as other:
            c.call("client.forward")
            revoke_at_master([authority.folder / "client-bob.pem"])
            assert rest_of(c) == []
            assert other.call("cell.status")["serving"]
        with Connection(follower.client, context=context) as c:
            error = refusal(c, "client.forward")
            assert error.name == "denied" and "revoked" in error.message, error


@case("a follower whose certificate the master has revoked forwards no more")
def _():
    with own_lists() as (authority, follower, revoke_at_master), forwarded(follower) as c:
        revoke_at_master([authority.folder / f"replica-{follower.number}.pem"])
        assert all("id" not in message for message in rest_of(c))
        with follower.connect(PATIENCE * 30) as again:
            error = refusal(again, "client.forward")
            assert error.name == "unavailable" and "revoked" in error.message, error


@case("a certificate from a CA that only a follower trusts is refused")
def _():
    with Authority() as foreign, Cell(**FIRM) as cell:
        _master, follower = start(cell)
        files = follower.config()["tls"]
        both = cell.folder / "both.pem"
        both.write_text(pathlib.Path(files["ca"]).read_text() + foreign.ca.read_text())
        follower.kill()
        follower.write_config(tls={"cert": files["cert"], "key": files["key"], "ca": str(both)})
        follower.start()
        await_followers(cell)
        foreign.client(USER)
        context = foreign.context(f"client-{USER}")
        context.load_verify_locations(files["ca"])
        with Connection(follower.client, context=context) as c:
            error = refusal(c, "client.forward")
            assert error.name == "denied" and "not from a CA that is trusted" in error.message


@case("the local socket of a follower administers the cell only if the master allows that")
def _():
    with Cell(**STEADY) as cell:
        _master, follower = start(cell)
        with follower.connect(principal="root") as c:
            error = refusal(c, "client.forward")
            assert error.name == "not_possible" and "local_socket_forwards" in error.message
            assert c.call("cell.status")["replica"] == follower.number
        master, follower = reconfigure_master(cell, local_socket_forwards=True)
        with forwarded(follower, "root") as c:
            assert c.call("client.identify") == {"principal": "root", "identity": "port"}
            c.call("node.put", name="/ls/local/acl/by-root", content="")
            line = audited(master, "by-root")
            assert (line["from"], line["via"]) == ("local", follower.number), line


@case("a client with TLS isn't forwarded over a plain link")
def _():
    with Authority() as authority, Cell(plain=True, **FIRM) as cell:
        authority.protect(cell, peers=False)
        _master, follower = start(cell)
        with follower.connect() as c:
            error = refusal(c, "client.forward")
            assert error.name == "not_possible" and "peer_tls" in error.message, error
        config = json.loads(follower.config_path.read_text())
        for changes, field in (({"forward": True, "tls": config["tls"]}, '"forward"'),
                               ({"local_socket_forwards": True}, '"local_socket_forwards"')):
            follower.write_config(**changes)
            said = follower.lockd("init").stderr.decode()
            assert field in said and '"peer_tls"' in said, said


def origin(sender, to, identity, flags=0, principal="", certificates=b""):
    """The first line of a link; see lockd/clients/origin.h."""

    def sized(data):
        return struct.pack(">I", len(data)) + data

    return (struct.pack(">BHHQB", 1, sender, to, identity, flags) + sized(principal.encode()) +
            sized(b"192.0.2.1:1") + bytes(40) + sized(certificates)).hex().encode() + b"\n"


def answer_of(master, line, context=None):
    """The master's first line on a link."""
    with socket.create_connection(parse_address(master.peer), PATIENCE * 10) as plain:
        plain.sendall(b"T" if context else b"F")
        with context.wrap_socket(plain) if context else plain as link:
            with contextlib.suppress(ConnectionError):  # The master may close after one byte.
                link.sendall(line)
                return link.makefile("rb").readline().decode()
            return ""


def identity_of(replica, master):
    pinned = re.search(f"pinned replica {replica.number} to identity (\\w+)", master.log())
    return int(pinned[1], 16)


@case("links that a busy follower has opened, but not used yet, don't displace each other")
def _():
    with Cell(plain=True, principals=("ops",), **FIRM) as cell, contextlib.ExitStack() as stack:
        master, follower = start(cell)
        line = origin(follower.number, master.number, identity_of(follower, master),
                      principal="ops")
        address = parse_address(master.peer)
        links = [stack.enter_context(socket.create_connection(address, PATIENCE * 10))
                 for _ in range(200)]
        master.wait_idle()
        for link in links:
            link.sendall(b"F" + line)
        answers = {link.makefile("rb").readline() for link in links}
        assert answers == {b"#accepted\n"}, answers


def inode_at(replica, link):
    """The inode of the replica's end of a connection; 0 until the replica has accepted it."""
    ports = [f":{address[1]:04X}" for address in (link.getpeername(), link.getsockname())]
    lines = pathlib.Path(f"/proc/{replica.process.pid}/net/tcp").read_text().splitlines()
    return max((int(fields[9]) for fields in map(str.split, lines[1:])
                if [fields[1][-5:], fields[2][-5:]] == ports), default=0)


def polled_inodes(replica):
    """The inodes in all epoll sets of the replica."""
    inodes = set()
    for path in pathlib.Path(f"/proc/{replica.process.pid}/fdinfo").iterdir():
        with contextlib.suppress(FileNotFoundError):
            found = re.findall(r"^tfd:.* ino:(\w+)", path.read_text(), re.MULTILINE)
            inodes.update(int(inode, 16) for inode in found)
    return inodes


@case("a link that is accepted before its first byte is served, but the main loop doesn't poll it")
def _():
    with Cell(plain=True, principals=("ops",), **FIRM) as cell:
        master, follower = start(cell)
        line = origin(follower.number, master.number, identity_of(follower, master),
                      principal="ops")
        with socket.create_connection(parse_address(master.peer), PATIENCE * 10) as link:
            inode = wait_for("the kernel to stop waiting", lambda: inode_at(master, link), 20)
            master.wait_idle()
            polled = polled_inodes(master)
            assert polled and inode not in polled
            link.sendall(b"F" + line)
            assert link.makefile("rb").readline() == b"#accepted\n"


@case("a plain peer port serves only a member's links, and none that needs privacy")
def _():
    with Cell(plain=True, principals=("ops",), **FIRM) as cell:
        master, follower = start(cell)
        sender, to, identity = follower.number, master.number, identity_of(follower, master)
        assert answer_of(master, origin(sender, to, identity, principal="ops")) == "#accepted\n"
        for line, reason in (
            (origin(sender, to, identity ^ 1, principal="ops"), "denied"),
            (origin(sender, to, 0, principal="ops"), "denied"),
            (origin(9, to, identity, principal="ops"), "denied"),
            (origin(sender, sender, identity, principal="ops"), "denied"),
            (origin(sender, to, identity, principal="root"), "has no port like this one"),
            (origin(sender, to, identity, LOCAL, "root"), "local_socket_forwards"),
            (origin(sender, to, identity, TLS, "ops"), "peer_tls"),
            (origin(sender, to, identity, CREDENTIAL, "ops"), "can't read"),
            (origin(sender, to, identity, 0, "ops", b"certificate"), "can't read"),
            (b'{"jsonrpc":"2.0","id":1,"method":"cell.status"}\n', "can't read"),
        ):
            answer = answer_of(master, line)
            assert answer.startswith("#refused") and reason in answer, (line, answer)


@case("a protected peer port serves no link without TLS, and none with another's certificate")
def _():
    with Cell(local_socket_forwards=True, **FIRM) as cell:
        master, follower = start(cell)
        other = next(r for r in cell.replicas if r not in (master, follower))
        head = (follower.number, master.number, identity_of(follower, master))
        as_root = origin(*head, LOCAL, "root")

        def context(files):
            made = ssl.create_default_context(cafile=files["ca"])
            made.check_hostname = False
            made.load_cert_chain(files["cert"], files["key"])
            return made

        own = context(follower.config()["peer_tls"])
        assert answer_of(master, as_root, own) == "#accepted\n"
        assert "#accepted" not in answer_of(master, as_root)
        protection.certificate(USER)
        for files in (other.config()["peer_tls"], protection.authority().files(f"client-{USER}")):
            assert answer_of(master, as_root, context(files)).startswith("#refused denied")
        assert "requires a client certificate" in answer_of(master, origin(*head, TLS), own)
        assert "can't be read" in answer_of(master, origin(*head, TLS, "", b"junk"), own)


main()

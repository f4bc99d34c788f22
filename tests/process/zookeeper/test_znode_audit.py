# SPDX-License-Identifier: Apache-2.0
"""Which requests of ZooKeeper's clients have lines in the audit log, and what those say."""

import contextlib
import json

from harness import zookeeper as zk
from harness.cell import FIRM, Cell
from harness.tap import case, main, wait_for


def lines_of(replica):
    text = replica.audit_path.read_text(encoding="utf-8")
    lines = [json.loads(line) for line in text.split("\n")[:-1]]
    return [line for line in lines if line.get("principal") == "zookeeper"]


def lines_until(replica, method):
    wait_for(f"a line of {method}", lambda: method in [x["method"] for x in lines_of(replica)])
    return lines_of(replica)


def brief(line):
    return " ".join(str(line[key]) for key in ("method", "place", "op", "path", "result")
                    if key in line)


@contextlib.contextmanager
def audited(reads=False):
    with Cell(count=1, zookeeper=True, **FIRM) as cell:
        replica = cell.start()
        if reads:
            assert replica.terminate() == 0
            replica.write_config(audit={"file": str(replica.audit_path), "reads": True})
            cell.restart_killed()
        yield replica


@case("writes, sessions and refusals have lines with the client's address, also if it is forwarded")
def _():
    with Cell(zookeeper=True, **FIRM) as cell:
        master = cell.start()
        follower = cell.followers()[0]
        with zk.Client(follower.zookeeper) as client:
            address = "%s:%d" % client.socket.getsockname()
            zxid = client.call(zk.create("/a", b"1")).zxid
            for request in (
                    zk.create2("/a/n", kind=zk.SEQUENTIAL), zk.ping(), zk.get_data("/a"),
                    zk.get_data("/b"), zk.set_data("/a", b"2", version=7), zk.multi(),
                    zk.multi(zk.set_data("/a", b"3"), zk.create_container("/c"), zk.check("/a"),
                             zk.create("/c/", kind=zk.SEQUENTIAL), zk.delete("/a/n0000000000")),
                    zk.multi(zk.create("/d"), zk.delete("/b"), zk.create("/e")),
                    zk.set_acl("/c", [(zk.ADMIN, "world", "anyone")]),
                    zk.multi_read(zk.get_data("/a"), zk.get_children("/"), zk.get_data("/c")),
                    zk.Request(1, b"\0"), zk.close_session()):
                client.call(request)
        lines = lines_until(master, "closeSession")
        assert lines_of(follower) == []
    assert [brief(line) for line in lines] == [
        "connect ok", "create /a ok", "create2 /a/n0000000000 ok", "getData /b NoNode",
        "setData /a BadVersion", "multi ok",
        "multi 0 setData /a ok", "multi 1 createContainer /c ok", "multi 2 check /a ok",
        "multi 3 create /c/0000000000 ok", "multi 4 delete /a/n0000000000 ok",
        "multi 1 delete /b NoNode", "setACL /c ok", "multiRead 2 getData /c NoAuth",
        "create MarshallingError", "closeSession ok"], lines
    assert {(line["from"], line["via"], line["session"]) for line in lines} == {
        (address, follower.number, f"{client.session.id:016x}")}, lines
    assert lines[1]["zxid"] == zxid and {line["zxid"] for line in lines[6:11]} == {zxid + 2}, lines


@case("with reads, all requests but pings have lines, and none has data, passwords or hashes")
def _():
    secret = "ann:hunter2"
    with audited(reads=True) as replica, zk.Client(replica.zookeeper) as first:
        for request in (zk.add_auth("digest", secret),
                        zk.create("/a", b"hunter2", [(zk.ALL, "digest", zk.digest(secret))]),
                        zk.ping(), zk.get_acl("/a"), zk.add_watch("/a"),
                        zk.multi_read(zk.get_data("/a"), zk.get_children("/"))):
            first.ok(request)
        with zk.Client(replica.zookeeper, first.session) as second:
            assert second.call(zk.add_auth("hunter2", secret)).error == zk.AUTH_FAILED
        with contextlib.suppress(zk.Expired):
            zk.Client(replica.zookeeper, zk.Session(first.session.id, b"hunter2".ljust(16)))
        wait_for("all lines", lambda: len(lines_of(replica)) >= 10)
        lines, text = lines_of(replica), replica.audit_path.read_text()
    assert [brief(line) for line in lines] == [
        "connect ok", "auth ok", "create /a ok", "getACL /a ok", "addWatch /a ok",
        "multiRead 0 getData /a ok", "multiRead 1 getChildren / ok", "reconnect ok",
        "auth AuthFailed", "reconnect SessionExpired"], lines
    for hidden in ("hunter2", zk.digest(secret)[4:], first.session.password.hex()):
        assert hidden not in text, text


@case("a path stays JSON text, whatever its bytes and its length")
def _():
    paths = ['/"\\<é>', "/" + "x" * 16384, b"/\xff\n\0", b"/" + b"\1" * 900_000]
    with audited() as replica, zk.Client(replica.zookeeper) as client:
        for path in paths:
            client.call(zk.create(path))
        client.ok(zk.close_session())
        lines = lines_until(replica, "closeSession")[1:-1]
    assert [(line["path"], line["result"]) for line in lines] == [
        (paths[0], "ok"), (paths[1], "ok"), ("/\ufffd\n\0", "BadArguments"),
        ("/" + "\1" * 65535, "BadArguments")]


@case("writes whose connection ends without a reply have lines, and such reads have none")
def _():
    with audited(reads=True) as replica, zk.Client(replica.zookeeper) as client:
        # The replica closes the connection at the first request, and never answers the others.
        client.send(zk.Request(999), zk.create("/a"), zk.exists("/a"),
                    zk.multi(zk.delete("/b"), zk.set_data("/c", b"")))
        client.rest()
        client.close()
        wait_for("all lines", lambda: len(lines_of(replica)) >= 5)
        lines = lines_of(replica)
    assert [brief(line) for line in lines] == [
        "connect ok", "unknown Unimplemented", "create /a disconnected",
        "multi 0 delete /b disconnected", "multi 1 setData /c disconnected"], lines
    assert {line["session"] for line in lines} == {f"{client.session.id:016x}"}, lines


main()

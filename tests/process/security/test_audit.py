# SPDX-License-Identifier: Apache-2.0
"""The audit log of real cells: which requests have a line, and what happens to the file."""

import contextlib
import json
import pathlib
import re
import shutil
import signal
import socket
import struct

from harness.cell import FIRM, LOCKD, Cell, run
from harness.protection import ADMIN, USER
from harness.rpc import RpcError
from harness.sessions import Session
from harness.tap import Skip, case, main, wait_for

D = "/ls/local/"
PAGE = pathlib.Path(__file__).resolve().parents[3] / "docs" / "operating" / "secure.md"


class Audited:
    """A cell of one replica, whose audit log begins after the cell has got its access lists."""

    def __init__(self, cell, **audit):
        self.cell = cell
        self.replica = cell.start()
        self.path = self.replica.audit_path
        assert self.replica.terminate() == 0
        self.path.unlink()
        self.replica.write_config(audit={"file": str(self.path), **audit})
        cell.restart_killed()

    def lines(self, path=None):
        """All complete lines.  Each must be valid JSON."""
        text = (path or self.path).read_text(encoding="utf-8")
        return [json.loads(line) for line in text.split("\n")[:-1]]

    def wait_lines(self, count, path=None):
        """Waits until there are so many lines, and returns them."""
        lines = wait_for(f"{count} lines", lambda: len(self.lines(path)) >= count and
                         self.lines(path))
        assert len(lines) == count, lines[count:]
        return lines


@contextlib.contextmanager
def audited(settings=None, **audit):
    with Cell(count=1, **FIRM, **settings or {}) as cell:
        yield Audited(cell, **audit)


def attempt(connection, method, **params):
    """Makes a request; returns "ok", or the name of the error."""
    try:
        connection.call(method, **params)
    except RpcError as error:
        return error.name
    return "ok"


def local_address(connection):
    name = connection.socket.getsockname()
    return "{}:{}".format(*name) if name else "local"


# Requests, their results and what else their lines have.  SESSION stands for a session's
# parameters; a request number follows.
SESSION = {"session": None}
COMMANDS = (
    ("node.create", {"name": f"{D}d", "kind": "directory"}, "ok", {"revision"}),
    ("node.put", {"name": f"{D}d/f", "content": "secret"}, "ok", {"revision"}),
    ("node.put", {"name": f"{D}d/f", "content": "secret", "if_generation": 9}, "conflict",
     {"if_generation"}),
    ("node.put", {"name": f"{D}no/f", "content": "secret"}, "no_node", set()),
    ("node.set_acl", {"name": f"{D}d/f", "read": ""}, "ok", {"revision", "read"}),
    ("node.open", {"name": f"{D}d/e", "create": "file", **SESSION}, "ok", {"revision", "session"}),
    ("lock.acquire", {"name": f"{D}d/f", "wait_ms": 0, **SESSION}, "ok",
     {"session", "mode", "token"}),
    ("lock.acquire", {"name": f"{D}d/f", "wait_ms": 0, "handle": 1, **SESSION}, "locked",
     {"session", "mode"}),
    ("lock.release", {"name": f"{D}d/f", "token": 1, **SESSION}, "not_held", {"session", "token"}),
    ("lock.cancel", {"cancel": 99, **SESSION}, "cancelled", {"session"}),
    ("session.close", {**SESSION}, "ok", {"session"}),
    ("node.delete", {"name": f"{D}d/f"}, "ok", {"revision"}),
    ("node.put", {"name": f"{D}d/t", "content": "secret", "ttl_ms": 60000}, "ok",
     {"revision", "ttl_ms"}),
    ("node.put", {"name": f"{D}d/t", "content": "secret", "if_held": f"{D}d/t:exclusive:1"},
     "not_held", {"if_held"}),
    ("cell.configure", {"history_bytes": 1 << 20}, "ok", {"history_bytes"}),
    ("cell.configure", {"name": f"{D}d", "nodes": 100}, "ok", {"nodes"}),
    ("cell.configure", {"principal": "web", "bytes": 5}, "ok", {"owner", "bytes"}),
    ("member.add", {"replica": 2, "address": "127.0.0.1:1"}, "ok", {"member", "address"}),
    ("member.remove", {"replica": 2}, "ok", {"member"}),
    ("member.add", {"replica": 4, "address": "127.0.0.1:1", "read_replica": True}, "ok",
     {"member", "address", "read_replica"}),
    ("member.promote", {"replica": 4}, "ok", {"member"}),
    ("member.remove", {"replica": 4}, "ok", {"member"}),
    ("cell.transfer", {"to": 3}, "not_possible", {"to"}),
    ("cell.backup", {}, "ok", set()),
    # Refused reads have a line, too.
    ("node.get", {"name": f"{D}none"}, "no_node", set()),
    ("node.get", {"name": "/nowhere"}, "bad_name", set()),
)
READS = (
    ("node.get", {"name": f"{D}d/g"}, set()),
    ("node.stat", {"name": f"{D}d/g", "level": "stale"}, {}),
    ("node.list", {"name": f"{D}d"}, set()),
    ("node.get_acl", {"name": f"{D}d"}, set()),
    ("lock.list", {}, set()),
    ("watch.add", {"watches": [{"watch": 1, "name": f"{D}d", "scope": "subtree"}]}, {"scope"}),
)
# Threads serve the clients, or the loop does.
THREADS = ({}, {"io_threads": 0})
# The principals of the methods that USER may not call.
CALLERS = {"node.set_acl": ADMIN, "cell.configure": "root", "member.add": "root",
           "member.remove": "root", "member.promote": "root",
           "cell.transfer": "root", "cell.backup": "root"}
ALWAYS = {"time", "replica", "from", "principal", "method", "result"}


def check_line(line, connection, method, name, result, more):
    assert set(line) == ALWAYS | set(more) | ({"name"} if name else set()), line
    assert re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z", line["time"]), line
    assert (line["replica"], line["from"]) == (1, local_address(connection)), line
    assert (line["principal"], line["method"]) == (CALLERS.get(method, USER), method), line
    assert line.get("name") == (name and name.replace("/ls/local", "/ls/test")), line
    assert line["result"] == result, line


def make_commands(log, connection):
    """Makes all COMMANDS and checks their lines."""
    session = connection.call("session.open", label="label", lease_ms=60000)["session"]
    opened = log.wait_lines(1)[0]
    assert opened["method"] == "session.open", opened
    assert opened["session"] == session.partition("-")[0], opened
    for number, (method, params, result, more) in enumerate(COMMANDS, 2):
        if "session" in params:
            params = {**params, "session": session, "request": number}
        if method == "cell.backup":
            wait_for("tables to copy", lambda: log.replica.status()["slot_tables"])
        with log.replica.connect(principal=CALLERS.get(method)) as caller:
            found = attempt(caller, method, **params)
            assert found == result, (method, found)
            line = log.wait_lines(number)[-1]
            check_line(line, caller, method, params.get("name"), result, more)
        assert line.get("session", opened["session"]) == opened["session"], line
        connection.call("session.keepalive", session=session) if number < 5 else None
    text = log.path.read_text(encoding="utf-8")
    assert "secret" not in text and "label" not in text, text
    assert session.partition("-")[2] not in text, text


@case("each command, each operator's request and each refusal has a line; reads have none")
def _():
    for settings in THREADS:
        with audited(settings) as log, log.replica.connect() as connection:
            make_commands(log, connection)
            connection.call("node.put", name=f"{D}d/g", content="")
            for method, params, _ in READS:
                connection.call(method, **params)
            connection.call("node.put", name=f"{D}d/g", content="")
            assert log.wait_lines(len(COMMANDS) + 3)[-2]["method"] == "node.put"


@case("each operation of a transaction has a line, as if it were a request")
def _():
    for settings in THREADS:
        with audited(settings) as log, log.replica.connect() as connection:
            put = {"op": "put", "name": f"{D}a", "content": "secret"}
            create = {"op": "create", "name": f"{D}b-", "kind": "file", "sequential": True}
            read = {"op": "get", "name": f"{D}a"}
            done = connection.call("node.txn", **{
                "if": [{"name": f"{D}a", "exists": False}], "then": [put, read, create],
                "else": [{"op": "delete", "name": f"{D}a"}]})
            assert attempt(connection, "node.txn", **{
                "then": [put, {"op": "delete", "name": f"{D}none"}]}) == "no_node"
            lines = log.wait_lines(3)
            for line in lines:
                assert line["method"] == "node.txn" and "secret" not in str(line), line
            assert [(line["name"], line["op"], line["part"], line["place"], line["result"],
                     line.get("revision")) for line in lines] == [
                ("/ls/test/a", "put", "then", 0, "ok", done["revision"]),
                (done["results"][2]["name"], "create", "then", 2, "ok", done["revision"]),
                ("/ls/test/none", "delete", "then", 1, "no_node", None)], lines


@case("successful reads, lists and watches have a line if the configuration says so")
def _():
    with audited(reads=True) as log, log.replica.connect() as connection:
        connection.call("node.create", name=f"{D}d", kind="directory")
        connection.call("node.put", name=f"{D}d/g", content="")
        for number, (method, params, more) in enumerate(READS, 3):
            connection.call("cell.status")  # Never has one.
            connection.call(method, **params)
            name = params.get("name", f"{D}d" if method == "watch.add" else None)
            check_line(log.wait_lines(number)[-1], connection, method, name, "ok", more)


def check_refusals(**settings):
    with audited(settings) as log:
        root = log.replica.connect(principal="root")
        root.call("node.put", name=f"{D}acl/none", content="")
        root.call("node.put", name=f"{D}f", content="")
        root.call("node.set_acl", name=f"{D}f", read="none", write="none", change="none")
        lines = log.wait_lines(3)
        assert {(line["principal"], line["from"]) for line in lines} == {("root", "local")}, lines

        with log.replica.connect(principal="ops") as ops:
            for method, params in (
                    ("node.get", {"name": f"{D}f"}), ("node.put", {"name": f"{D}f", "content": ""}),
                    ("member.remove", {"replica": 1}), ("cell.backup", {})):
                assert attempt(ops, method, **params) == "denied", method
            ops.send(b"nonsense\n")
            assert "error" in ops.answer()
            assert attempt(ops, "node.put", nme=1) == "invalid_params"
            assert attempt(ops, "node.burn") == "method_not_found"
            lines = log.wait_lines(10)[3:]
            assert {(line["principal"], line["from"]) for line in lines} == {
                ("ops", local_address(ops))}, lines
        assert [(line.get("method"), line["result"]) for line in lines] == [
            ("node.get", "denied"), ("node.put", "denied"), ("member.remove", "denied"),
            ("cell.backup", "denied"), (None, "parse_error"), ("node.put", "invalid_params"),
            (None, "method_not_found")], lines
        root.close()


@case("refusals name the principal and where it comes from, whatever was refused")
def _():
    for settings in THREADS:
        check_refusals(**settings)


@case("a request is logged with the principal as which it was executed")
def _():
    with audited() as log, log.replica.connect(principal="root") as connection:
        file = pathlib.Path(log.cell.identity()["LOCKD_CREDENTIAL_FILE"])
        # Sent together, so the client identifies itself before its first command is answered.
        requests = (("node.put", {"name": f"{D}1", "content": ""}),
                    ("client.identify", {"credential": file.read_text().strip()}),
                    ("node.put", {"name": f"{D}2", "content": ""}))
        connection.send("".join(
            json.dumps({"jsonrpc": "2.0", "id": f"r{number}", "method": method, "params": params})
            + "\n" for number, (method, params) in enumerate(requests)).encode())
        assert all("result" in connection.answer() for _ in range(3))
        wait_for("the last line", lambda: any(line.get("name") == "/ls/test/2"
                                              for line in log.lines()))
        lines = log.lines()[-2:]
        assert [(line["principal"], line["name"]) for line in lines] == [
            ("root", "/ls/test/1"), (USER, "/ls/test/2")], lines


@case("each replica logs what its own clients request")
def _():
    with Cell(**FIRM) as cell:
        master = cell.start()
        follower = cell.followers()[0]
        for replica, result in ((follower, "not_master"), (master, "ok")):
            with replica.connect() as connection:
                assert attempt(connection, "node.put", name=f"{D}f", content="") == result
            line = json.loads(wait_for("a line", lambda: re.search(
                r'.*"/ls/test/f".*\n', replica.audit_path.read_text()))[0])
            assert (line["replica"], line["result"]) == (replica.number, result), line


@case("names with quotes, newlines and other alphabets stay valid JSON")
def _():
    with audited() as log, log.replica.connect() as connection:
        names = ('a"b\\', "Schlüssel 鍵 🔒", 'x\n{"result":"ok"}', "x" * 5000)
        for name in names:
            attempt(connection, "node.put", name=D + name, content="")
        lines = log.wait_lines(len(names))
        assert [line["result"] for line in lines] == ["ok", "ok", "bad_name", "bad_name"], lines
        for name, line in zip(names[:3], lines):
            assert line["name"] == f"/ls/test/{name}", line
        assert re.fullmatch("/ls/test/x{900,1100}", lines[3]["name"]), lines[3]


@case("a command whose client leaves before the answer is logged")
def _():
    with audited() as log:
        holder = Session(log.cell.addresses, lease_ms=60000)
        token = holder.acquire(f"{D}lock")
        waiter = Session(log.cell.addresses, lease_ms=60000)
        waiter.connection.request("lock.acquire", name=f"{D}lock", session=waiter.credential,
                                  request=1)
        wait_for("a waiter", lambda: log.replica.status()["locks_waiting"] == 1)
        # Without this, the connection would end with the answer: the client might still read it.
        waiter.connection.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER,
                                            struct.pack("ii", 1, 0))
        waiter.close_connection()
        line = log.wait_lines(4)[-1]
        assert (line["method"], line["result"], line["session"]) == (
            "lock.acquire", "disconnected", waiter.id), line
        holder.release(f"{D}lock", token)  # The waiter gets the lock, and can ask for the result.
        token = waiter.call("lock.acquire", name=f"{D}lock")["token"]
        line = log.wait_lines(6)[-1]
        assert (line["result"], line["token"]) == ("ok", token), line


@case("after SIGHUP, lines go to a new file if the old one was renamed")
def _():
    with audited() as log, log.replica.connect() as connection:
        old = log.path.with_name("renamed")
        connection.call("node.put", name=f"{D}1", content="")
        log.wait_lines(1)
        log.path.rename(old)
        connection.call("node.put", name=f"{D}2", content="")
        log.wait_lines(2, old)
        log.replica.signal(signal.SIGHUP)
        wait_for("a new file", log.path.exists)
        connection.call("node.put", name=f"{D}3", content="")
        assert log.wait_lines(1)[0]["name"] == "/ls/test/3"
        assert len(log.lines(old)) == 2
        assert log.path.stat().st_mode & 0o137 == 0


@case("after kill -9 the log continues, and an incomplete line is ended")
def _():
    with audited() as log:
        for content in ("1", "2"):
            with log.replica.connect() as connection:
                connection.call("node.put", name=f"{D}f", content=content)
            log.wait_lines(int(content))
            log.replica.kill()
            if content == "1":
                log.replica.start()
                log.cell.master()
        with open(log.path, "a", encoding="utf-8") as file:
            file.write('{"time":"20')
        log.replica.start()
        log.cell.master()
        with log.replica.connect() as connection:
            connection.call("node.put", name=f"{D}f", content="3")
        lines = wait_for("the last line", lambda: len(
            text := log.path.read_text(encoding="utf-8").split("\n")) > 4 and text)
        assert lines[2] == '{"time":"20' and lines[4:] == [""], lines
        assert json.loads(lines[3])["result"] == "ok", lines


@case("a full file is renamed, and no line is lost")
def _():
    with audited(max_mib=1) as log:
        count, name = 1000, "/".join(["x" * 250] * 4)  # More than one file, but less than two.
        with log.replica.connect() as connection:
            for _ in range(count):
                attempt(connection, "node.put", name=D + name, content="")
        old = log.path.with_name(f"{log.path.name}.1")
        wait_for("all lines", lambda: old.exists() and
                 len(log.lines(old)) + len(log.lines()) == count)
        assert 900_000 < old.stat().st_size <= 1 << 20, old.stat()


@case("the searches of docs/operating/secure.md find what they should")
def _():
    if shutil.which("jq") is None:
        raise Skip("needs jq")
    searches = re.findall(r"^\$ (jq .*)$", PAGE.read_text(), re.MULTILINE)
    with audited() as log, log.replica.connect(principal="root") as root:
        root.call("node.put", name=f"{D}acl/none", content="")
        root.call("node.put", name=f"{D}motd", content="")
        root.call("node.set_acl", name=f"{D}motd", read="none")
        with log.replica.connect() as connection:
            assert attempt(connection, "node.get", name=f"{D}motd") == "denied"
        log.wait_lines(4)
        with open(log.path, "a", encoding="utf-8") as file:
            file.write('{"time":"20\n')
        found = []
        for search in searches:
            command = search.replace("audit.log", str(log.path)).replace("/ls/a/", "/ls/test/")
            done = run("sh", "-c", command)
            assert done.returncode == 0 and not done.stderr, done
            found.append([json.loads(line) for line in done.stdout.splitlines()])
        assert [line["method"] for line in found[0]] == ["node.put", "node.set_acl"], found
        assert [line[1::2] for line in found[1]] == [[USER, "/ls/test/motd"]], found


@case("lockd refuses to start without its log, and names the reason")
def _():
    with Cell(count=1) as cell:
        replica = cell.replicas[0]
        replica.init()
        for path, reason, status in (
                (cell.folder / "none" / "log", "No such file or directory", 64),
                (cell.folder, "Is a directory", 1)):
            replica.write_config(audit={"file": str(path)})
            done = run(LOCKD, "--config", replica.config_path)
            message = done.stderr.decode()
            assert done.returncode == status, (done.returncode, message)
            assert "the audit log can't be opened" in message, message
            assert reason in message and str(path) in message, message


@case("two replicas can't write to the same file")
def _():
    with Cell(count=2) as cell:
        cell.init()
        for replica in cell.replicas:
            replica.write_config(audit={"file": str(cell.folder / "log")})
        cell.replicas[0].start()
        done = run(LOCKD, "--config", cell.replicas[1].config_path)
        assert done.returncode == 1, done
        assert b"each replica needs a file of its own" in done.stderr, done.stderr


main()

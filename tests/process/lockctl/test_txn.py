# SPDX-License-Identifier: Apache-2.0
"""Transactions and writes with options from the shell: `lockctl txn`, `put`, `create`, `quota`."""

import json
import pathlib
import re
import tempfile

from harness.cell import LOCKCTL, Cell, shared_cell
from harness.line_proxy import LosesAnswer
from harness.outcome import fails, ok
from harness.protection import ADMIN
from harness.tap import case, main, wait_for

USAGE, CONFLICT, NO_NODE, AGAIN, DENIED, LOST, ELSE = 64, 65, 66, 75, 77, 79, 80

SALE = """{
  "if":   [{"name": "stock", "content": "1"}],
  "then": [{"op": "put", "name": "stock", "content": "0"},
           {"op": "create", "name": "sold", "content": "caf\u00e9"},
           {"op": "get", "name": "sold"}, {"op": "get", "name": "none"}],
  "else": [{"op": "get", "name": "stock"}]
}"""


def txn(cell, text, *options):
    return cell.lockctl(*options, "txn", stdin=text if isinstance(text, bytes) else text.encode())


def then(*operations):
    return json.dumps({"then": operations})


# -------------------------------------------------------------------------- txn


@case("txn tells by its exit status whether the conditions held, and prints all results")
def _():
    with shared_cell(1) as cell, tempfile.TemporaryDirectory() as folder:
        file = pathlib.Path(folder) / "sale.json"
        file.write_text(SALE)
        ok(cell.lockctl("put", "stock", "1"))
        lines = ok(cell.lockctl("txn", file)).splitlines()
        assert lines[0] == "the conditions held", lines
        revisions = {re.search(r"revision (\d+)", line)[1] for line in lines[1:4]}
        assert len(revisions) == 1 and lines[3].endswith(": caf\u00e9"), lines
        assert lines[4] == "/ls/local/none is missing", lines
        done = txn(cell, SALE, "-o", "json")
        result = json.loads(done.stdout)
        assert (done.returncode, result["succeeded"]) == (ELSE, False), done
        assert [part["content"] for part in result["results"]] == ["0"], result
        ok(cell.lockctl("put", "stock", "1"))
        errors = fails(CONFLICT, txn(cell, SALE), "/ls/local/sold: then[1]: ", "exists")
        assert "/ls/test" not in errors, errors
        assert ok(cell.lockctl("get", "stock")) == "1"
        # Without operations for this case, there is nothing to print but that.
        done = txn(cell, '{"if":[{"name":"x","exists":true}],"then":[{"op":"get","name":"x"}]}')
        assert (done.returncode, done.stdout) == (ELSE, b"the conditions did not hold\n"), done
        done = cell.lockctl("txn", "--quiet", stdin=SALE.encode())
        fails(CONFLICT, done, "sold")
        ok(cell.lockctl("put", "stock", "0"))
        done = cell.lockctl("txn", "--quiet", stdin=SALE.encode())
        assert (done.returncode, done.stdout, done.stderr) == (ELSE, b"", b""), done


@case("txn takes files as people save them, and names the place of a mistake")
def _():
    with shared_cell(1) as cell:
        text = then({"op": "put", "name": "menu", "content": "caf\u00e9"}).replace(", ", ",\r\n")
        plain = json.loads(text)
        readable = json.dumps(plain, ensure_ascii=False)
        for saved in (text.encode(), readable.encode("utf-8-sig"), readable.encode("utf-16"),
                      b"\xfe\xff" + readable.encode("utf-16-be"),
                      json.dumps({"jsonrpc": "2.0", "id": 7, "method": "node.txn",
                                  "params": plain}).encode()):
            ok(txn(cell, saved))
            assert ok(cell.lockctl("get", "menu")) == "caf\u00e9", saved
            ok(cell.lockctl("rm", "menu"))
        for wrong, *words in (
                ("", "empty"), ("[]", "object"), ("{}", "needs an operation"),
                ('{"then": [\n // x\n]}', "line 2", "no comments"),
                ("# x\n{}", "line 1", "no comments"), ("```json\n{}\n```", "```"),
                ('{"then": [{"op": "get", "name": "x",}]}', "comma"), ("{'then': []}", "quotes"),
                ('{"then": [], "then": []}', "duplicate"),
                (readable.encode("latin-1"), "UTF-8"),
                (then({"op": "get", "name": "x"}, {"op": "pu", "name": "x"}), "then[1]", "put"),
                (then({"op": "put", "name": "x", "content_file": "no/file"}), "then[0]", "no/file"),
                (then({"op": "put", "name": "x", "content": "1", "if_lock": "x"}), "then[0]",
                 "LOCKD_SEQUENCER"),
                ('{"if": [{"name": "x"}], "then": [{"op": "get", "name": "x"}]}', "if[0]")):
            fails(USAGE, txn(cell, wrong), *words)
        fails(NO_NODE, txn(cell, then({"op": "put", "name": "a/b/c", "content": ""})), "mkdir -p")
        fails(USAGE, cell.lockctl("txn", "no-such.json"), "no-such.json")
        fails(USAGE, cell.lockctl("txn", readable), "standard input")
        # An empty name isn't the root, and / begins only whole names.
        for name, *words in (("", "empty"), ("/menu", "did you mean menu"), ("a//b", "two /")):
            fails(USAGE, txn(cell, then({"op": "get", "name": name})), *words)


@case("txn takes contents from files beside its own, with any bytes")
def _():
    with shared_cell(1) as cell, tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        (folder / "bytes").write_bytes(bytes(range(256)))
        (folder / "t.json").write_text(then(
            {"op": "put", "name": "blob", "content_file": "bytes"},
            {"op": "create", "name": "blob2", "content_file": f"{folder}/bytes"}))
        ok(cell.lockctl("txn", folder / "t.json"))
        for blob in ("blob", "blob2"):
            assert cell.lockctl("get", blob).stdout == bytes(range(256))


# ------------------------------------------------------------------------- put


@case("put writes several files at one moment, or none")
def _():
    with shared_cell(1) as cell:
        p1, p2, p3 = "/ls/local/p1", "/ls/test/p2", "/ls/local/none/p"
        lines = ok(cell.lockctl("put", p1, "one", p2, "-", stdin=b"two")).splitlines()
        assert lines[0].split()[-1] == lines[1].split()[-1] and len(lines) == 2, lines
        assert ok(cell.lockctl("get", "p2")) == "two"
        errors = fails(NO_NODE, cell.lockctl("put", p1, "x", p3, "x"), "mkdir -p /ls/local/none")
        assert errors.startswith(f"lockctl: put {p3}: ") and "then" not in errors, errors
        assert "/ls/test" not in errors, errors
        assert ok(cell.lockctl("get", "p1")) == "one"
        fails(USAGE, cell.lockctl("put", p1, "-", p2, "-"), "only one")
        fails(USAGE, cell.lockctl("put", "--if-generation", "1", p1, "1", p2, "2"), "txn")
        fails(USAGE, cell.lockctl("put", p1, "1", p2), "VALUE is missing")
        fails(USAGE, cell.lockctl("put", p1, "1", p1, "2"), "twice")
        zeros = bytes(257 * 1024)
        fails(USAGE, cell.lockctl("put", p1, "1", p2, "-", stdin=zeros), p2, "256 KiB")
        with tempfile.NamedTemporaryFile() as file:
            file.write(bytes(range(256)) * 1000)
            file.flush()
            words = [word for i in range(4) for word in (f"{p1}.{i}", f"@{file.name}")]
            fails(USAGE, cell.lockctl("put", *words), "together")


@case("put without quotes around a sentence writes nothing")
def _():
    with shared_cell(1) as cell:
        for words in ("motd back soon", "motd back at noon", "/ls/local/motd back at noon",
                      "--if-generation 0 motd back at noon", "motd back /ls/local/at noon"):
            fails(USAGE, cell.lockctl("put", *words.split()), "quotes", "full names")
        assert not {"motd", "at"} & set(ok(cell.lockctl("ls")).split())


@case("--if-lock writes only while the lock is held, by its name in the CMD of lock")
def _():
    with shared_cell(1) as cell:
        both = "/ls/local/status", "2", "/ls/test/other", "2"
        script = """set -e
            "$0" put --if-lock job status 1; "$0" put --if-lock "$LOCKD_SEQUENCER" "$@"
            "$0" mkdir --if-lock /ls/test/job made; "$0" create --if-lock disk made/x
            "$0" acl set --if-lock job --read anyone made; "$0" rm -r --if-lock job made
            "$0" rm --if-lock job other; echo "$LOCKD_SEQUENCER" """
        done = ok(cell.lockctl("lock", "--also", "disk", "job", "env",
                               f"LOCKD_ENDPOINTS={cell.endpoints}", "sh", "-c", script, LOCKCTL,
                               *both, principal=ADMIN))  # For `acl set`.
        sequencer = done.splitlines()[-1]
        assert ok(cell.lockctl("get", "status")) == "2"
        for command in (("put", "status", "3"), ("put", *both),
                        ("create", "other"), ("mkdir", "other"), ("rm", "status"),
                        ("acl", "set", "--read", "anyone", "status")):
            at = 2 if command[0] == "acl" else 1
            words = (*command[:at], "--if-lock", sequencer, *command[at:])
            fails(LOST, cell.admin(*words) if at == 2 else cell.lockctl(*words), "not held")
        fails(USAGE, cell.lockctl("put", "--if-lock", "job", "status", "3"), "lockctl lock job")
        assert ok(cell.lockctl("get", "status")) == "2"
        fails(NO_NODE, cell.lockctl("stat", "other"))


@case("files expire, and stat says after how long")
def _():
    with shared_cell(1) as cell:
        ok(cell.lockctl("put", "--ttl", "1s", "brief", "x"))
        ok(cell.lockctl("put", "--ttl", "7d", "week", "x"))
        assert "ttl              7d after" in ok(cell.lockctl("stat", "week"))
        ok(cell.lockctl("put", "week", "y"))
        assert json.loads(ok(cell.lockctl("-o", "json", "stat", "week")))["ttl_ms"] == 604800000
        ok(cell.lockctl("put", "--ttl", "none", "week", "y"))
        assert "ttl" not in ok(cell.lockctl("stat", "week"))
        wait_for("the end of the file", lambda: cell.lockctl("get", "brief").returncode == NO_NODE)
        assert re.search(r"  expired$", ok(cell.lockctl("history", "brief"))), "not in history"
        for wrong in ("0.5", "soon", "-1", "4000d"):
            fails(USAGE, cell.lockctl("put", f"--ttl={wrong}", "x", "y"), "--ttl")
        fails(USAGE, cell.lockctl("put", "--dir", "--ttl", "1m", "x", "y"), "--dir")


@case("create makes only new nodes, numbered ones, and directories with content")
def _():
    with shared_cell(1) as cell:
        ok(cell.lockctl("create", "fresh", "x"))
        fails(CONFLICT, cell.lockctl("create", "fresh", "y"), "exists")
        ok(cell.lockctl("create", "--dir", "queue", "what is in it"))
        assert ok(cell.lockctl("get", "queue")) == "what is in it"
        found = [ok(cell.lockctl("create", "-s", name, "x")).split()[0]
                 for name in ("queue/job-", "queue/", "queue/job-")]
        assert re.fullmatch(r"/ls/test/queue/job-\d{16}", found[0]), found
        assert re.fullmatch(r"/ls/test/queue/\d{16}", found[1]), found
        assert found[0] < found[2], found
        made = json.loads(ok(cell.lockctl("-o", "json", "create", "-s", "queue/job-")))
        assert found[2] < made["name"], made
        ok(cell.lockctl("mkdir", "bare"))
        fails(CONFLICT, cell.lockctl("get", "bare"), "lockctl ls")
        fails(CONFLICT, cell.lockctl("put", "queue", "x"), "directory")
        fails(USAGE, cell.lockctl("create", "queue/", "x"), "--dir")
        fails(USAGE, cell.lockctl("create", "-e", "x"), "open --ephemeral")


# ----------------------------------------------------------------- exactly once


@case("writes that can't be repeated by hand are executed once, though their answer is lost")
def _():
    with Cell(1) as cell:
        cell.start()
        replica = cell.replicas[0]
        ok(cell.lockctl("mkdir", "jobs"))
        ok(cell.lockctl("put", "lock", ""))
        add = then({"op": "create", "name": "jobs/", "sequential": True})
        script = 'LOCKD_ENDPOINTS=$1; export LOCKD_ENDPOINTS; "$0" create --if-lock lock guarded'

        def generation(name):
            return json.loads(ok(cell.lockctl("-o", "json", "stat", name)))["stat"]["generation"]

        for method, *words in ((b"node.txn", "txn"), (b"node.create", "create", "-s", "jobs/"),
                               (b"node.txn", "put", "/ls/local/a", "1", "/ls/local/b", "2")):
            with LosesAnswer(replica, method) as proxy:
                ok(cell.lockctl(*words, stdin=add.encode(), endpoints=proxy.address))
                assert proxy.lost
        assert len(ok(cell.lockctl("ls", "jobs")).split()) == 2
        assert generation("a") == 1, "written twice"
        with LosesAnswer(replica, b"node.create") as proxy:
            ok(cell.lockctl("lock", "lock", "sh", "-c", script, LOCKCTL, proxy.address))
            assert proxy.lost
        assert replica.status()["sessions"] == 0, "a session was left"


# ------------------------------------------------------------------------ quota


@case("quota limits directories and principals, and stat shows what is used")
def _():
    with Cell(1) as cell:
        cell.start()
        ok(cell.lockctl("mkdir", "small"))
        assert "no quota" in fails(0, cell.root("quota"))
        text = ok(cell.root("quota", "--nodes", "2", "--bytes", "1k", "small"))
        assert text == "/ls/test/small  0 of 2 nodes, 0 of 1024 bytes\n", text
        ok(cell.lockctl("put", "/ls/local/small/a", "1", "/ls/local/small/b", "2"))
        fails(AGAIN, cell.lockctl("put", "small/c", "3"), "quota of /ls/test/small")
        ok(cell.root("quota", "--nodes", "none", "small"))
        ok(cell.lockctl("put", "small/c", "3"))
        fails(AGAIN, cell.lockctl("put", "small/c", "x" * 2000), "quota")
        ok(cell.root("quota", "--principal", "tester", "--nodes", "100"))
        fails(0, cell.lockctl("quota"), "operators see all")
        fails(DENIED, cell.lockctl("quota", "--remove", "small"), "only root")
        assert ok(cell.root("quota")).splitlines() == [
            "/ls/test/small  3 nodes, 3 of 1024 bytes",
            "principal tester  4 of 100 nodes, 3 bytes"]
        text = ok(cell.lockctl("stat", "small"))
        for line in ("owner            tester", "owner_quota      4 of 100 nodes, 3 bytes",
                     "quota            3 nodes, 3 of 1024 bytes"):
            assert line in text.splitlines(), text
        shown = [json.loads(line) for line in ok(cell.root("-o", "json", "quota")).splitlines()]
        assert shown[0] == {"name": "/ls/test/small", "bytes": 1024, "used_nodes": 3,
                            "used_bytes": 3}, shown
        ok(cell.root("quota", "--remove", "small"))
        ok(cell.lockctl("put", "small/c", "x" * 2000))
        fails(NO_NODE, cell.root("quota", "--nodes", "1", "none"), "no such node")
        fails(CONFLICT, cell.root("quota", "--nodes", "1", "small/a"), "is a file")
        for words in (("--nodes", "x", "small"), ("--bytes", "1x", "small"), ("--nodes", "1"),
                      ("--remove",), ("--remove", "--nodes", "1", "small"),
                      ("--principal", "p", "small")):
            fails(USAGE, cell.lockctl("quota", *words), "--help")


@case("txn keeps a condition on the instance 0, which no node has")
def _():
    with shared_cell(1) as cell:
        ok(cell.lockctl("put", "guarded", "1"))
        for operation in ({"op": "delete"}, {"op": "put", "content": "2"}):
            done = txn(cell, then({**operation, "name": "guarded", "if_instance": 0}))
            other = txn(cell, then({**operation, "name": "guarded", "if_instance": 1 << 40}))
            assert done.returncode == other.returncode != 0, (done, other)
        assert ok(cell.lockctl("get", "guarded")) == "1"


main()

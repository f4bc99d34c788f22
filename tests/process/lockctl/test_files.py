# SPDX-License-Identifier: Apache-2.0
"""lockctl get -r, cp and mv, several names, -p, ephemeral locks, and open --replace."""

import base64
import contextlib
import json
import signal

from harness.cell import LOCKCTL, shared_cell
from harness.group import Group
from harness.line_proxy import LineProxy, Meddler
from harness.outcome import fails, ok
from harness.program import Program
from harness.tap import PATIENCE, case, main

USAGE, CONFLICT, NO_NODE, AGAIN, DENIED, LOST = 64, 65, 66, 75, 77, 79
LARGEST = 256 * 1024


def lines_of(cell, *arguments):
    return [json.loads(line) for line in ok(cell.lockctl("-o", "json", *arguments)).splitlines()]


def fill(cell, directory, **files):
    for name, content in files.items():
        ok(cell.lockctl("put", "-p", f"{directory}/{name}", content))


def files_in(cell, name):
    return {file["name"]: file["content"] for file in lines_of(cell, "get", "-r", name)}


def names_in(cell, name):
    return ok(cell.lockctl("ls", "-r", name)).split()


def acls_of(cell, name):
    acl = json.loads(ok(cell.root("-o", "json", "acl", "get", name)))["acl"]
    return acl["read"], acl["write"]


def holding(cell, *arguments):
    return Program(LOCKCTL, "--endpoints", cell.endpoints, *arguments)


def end(program):
    program.process.send_signal(signal.SIGTERM)
    assert program.process.wait(10 * PATIENCE) == 0


# ----------------------------------------------------------------------- get -r

@case("get -r prints each file on one line, whatever its bytes")
def _():
    with shared_cell(count=1) as cell:
        binary = b"\0\xff\x1b[2J\t\\\n"
        fill(cell, "tree", **{"a b": "größe", "db/host": "h", "db.conf": ""})
        ok(cell.lockctl("put", "tree/raw", stdin=binary))
        ok(cell.lockctl("mkdir", "tree/empty"))
        assert ok(cell.lockctl("get", "-r", "tree/")).splitlines() == [
            "a b\tgröße", "db/host\th", "db.conf\t", "raw\t\\x00\\xff\\x1b[2J\\x09\\\\\\n"]
        files = lines_of(cell, "get", "--recursive", "--level", "stale", "tree")
        assert (files[1]["name"], files[1]["content"], files[1]["level"]) == (
            "db/host", "h", "stale")
        assert base64.b64decode(files[3]["content_base64"]) == binary
        assert ok(cell.lockctl("get", "-r", "tree/db/host")) == "host\th\n"
        assert ok(cell.lockctl("get", "-r", "tree/empty")) == ""
        fails(NO_NODE, cell.lockctl("get", "-r", "tree/none"))
        fails(USAGE, cell.lockctl("get", "-r", "--every", "1s", "tree"), "--recursive")
        ok(cell.admin("acl", "set", "--read", "admins", "tree/db/host"))
        done = cell.lockctl("get", "-r", "tree")
        fails(DENIED, done, "tree/db/host")
        assert len(done.stdout.splitlines()) == 3


# -------------------------------------------------------------------- cp and mv

@case("cp and mv take files, directories as destinations, and several sources")
def _():
    with shared_cell(count=1) as cell:
        fill(cell, "c", a="1", b="2", **{"d/x": "3"})
        assert lines_of(cell, "cp", "c/a", "c/copy")[0]["created"]
        assert ok(cell.lockctl("cp", "c/b", "c/copy")).startswith("/ls/local/c/copy generation 2")
        ok(cell.lockctl("mv", "c/copy", "c/d"))
        ok(cell.lockctl("mv", "-p", "c/a", "c/b", "c/e/f/"))
        wanted = {"d/copy": "2", "d/x": "3", "e/f/a": "1", "e/f/b": "2"}
        assert files_in(cell, "c") == wanted
        moved = lines_of(cell, "history", "-r", "-n", "2", "c")
        assert {event["kind"] for event in moved} == {"created", "deleted"}, moved
        assert moved[0]["revision"] == moved[1]["revision"]
        for command in ("cp", "mv"):
            for status, word, *arguments in (
                    (CONFLICT, "same file", "c/d/x", "/ls/test/c/d/x"),
                    (CONFLICT, "same file", "c/d/x", "c/d"),
                    (CONFLICT, "export", "c/d", "c/new"),
                    (CONFLICT, "--no-clobber", "-n", "c/d/x", "c/d/copy"),
                    (CONFLICT, "c/d/copy/x", "c/d/x", "c/d/copy/"),
                    (NO_NODE, "c/none", "c/none", "c/new"),
                    (NO_NODE, "give -p", "c/d/x", "c/none/"),
                    (LOST, "", "--if-lock", "/ls/test/c/d/x:exclusive:1", "c/d/x", "c/new"),
                    (USAGE, "same destination", "c/d/x", "c/e/x", "c"),
                    (USAGE, "DEST", "c/d/x")):
                fails(status, cell.lockctl(command, *arguments), word)
        assert files_in(cell, "c") == wanted


@case("mv moves a write that came after its read, and -n spares a file that came after it")
def _():
    with shared_cell(count=1) as cell:
        fill(cell, "late", a="old")
        with Meddler(cell.master(), b"node.txn", lambda: fill(cell, "late", a="new")) as proxy:
            ok(cell.lockctl("mv", "late/a", "late/b", endpoints=proxy.address))
        assert files_in(cell, "late") == {"b": "new"}
        with Meddler(cell.master(), b"node.txn", lambda: fill(cell, "late", c="mine")) as proxy:
            fails(CONFLICT, cell.lockctl("mv", "-n", "late/b", "late/c", endpoints=proxy.address))
        assert files_in(cell, "late") == {"b": "new", "c": "mine"}


@case("the destination gets the source's time to live, and stat shows what is left of it")
def _():
    with shared_cell(count=1) as cell:
        fill(cell, "t", permanent="x")
        ok(cell.lockctl("put", "--ttl", "2d", "t/a", "x"))
        ok(cell.lockctl("mv", "t/a", "t/b"))
        [stat] = lines_of(cell, "stat", "t/b")
        assert 86_400_000 < stat["ttl_left_ms"] <= stat["ttl_ms"] == 2 * 86_400_000, stat
        text = ok(cell.lockctl("stat", "t/b"))
        assert "ttl_left         1d 23h " in text or "ttl_left         2d 0h 0m 0s" in text, text
        ok(cell.lockctl("cp", "t/permanent", "t/b"))
        assert "ttl" not in ok(cell.lockctl("stat", "t/b"))


@case("ephemeral and locked files are copied, but neither moved nor made to vanish")
def _():
    with shared_cell(count=1) as cell, holding(cell, "lock", "-p", "use/held") as lock, \
            holding(cell, "open", "--ephemeral", "-p", "use/up", "x") as opened:
        lock.line(), opened.line()
        fails(CONFLICT, cell.lockctl("mv", "use/up", "use/new"), "ephemeral")
        fails(CONFLICT, cell.lockctl("cp", "use/held", "use/up"), "ephemeral")
        fails(CONFLICT, cell.lockctl("mv", "use/held", "use/new"), "lockctl locks")
        ok(cell.lockctl("cp", "use/up", "use/copy"))
        ok(cell.lockctl("mv", "use/copy", "use/held"))
        end(opened)
        assert files_in(cell, "use") == {"held": "x"}
        fails(AGAIN, cell.lockctl("lock", "--try", "use/held", "true"))


@case("a copy or move doesn't reveal a secret, and works for a user who may not change access")
def _():
    with shared_cell(count=1) as cell:
        fill(cell, "s", own="x", **{"closed/a": "x", "team/a": "x", "team/b": "x"})
        ok(cell.admin("put", "acl/team", "*"))
        ok(cell.admin("acl", "set", "-r", "--read", "", "--write", "", "s"))
        ok(cell.admin("acl", "set", "--read", "admins", "--write", "admins", "s/own"))
        ok(cell.admin("acl", "set", "-r", "--read", "admins", "s/closed"))
        ok(cell.admin("acl", "set", "-r", "--write", "team", "s/team"))
        ok(cell.admin("acl", "set", "--read", "team", "s/team/b"))
        ok(cell.admin("acl", "set", "--change", "admins", "s"))
        for command, source, target, wanted in (("cp", "own", "copy", ("admins", "")),
                                                ("mv", "own", "moved", ("admins", "admins")),
                                                ("cp", "closed/a", "published", ("", "")),
                                                ("mv", "closed/a", "a", ("admins", "")),
                                                ("mv", "published", "moved", ("admins", "admins"))):
            ok(cell.admin(command, f"s/{source}", f"s/{target}"))
            assert acls_of(cell, f"s/{target}") == wanted, (command, source)
        ok(cell.admin("acl", "set", "--change", "team", "s/a"))
        ok(cell.admin("mv", "s/a", "s/renamed"))
        assert lines_of(cell, "acl", "get", "s/renamed")[0]["acl"]["change"] == "team"
        done = cell.lockctl("mv", "s/team/a", "s/from-team")
        assert ok(done) and b"new directory" in done.stderr, done
        fails(DENIED, cell.lockctl("mv", "s/team/b", "s/b"), "access lists of its own")
        assert names_in(cell, "s/team") == ["b"]


@case("a secret isn't written to a file, or into a drop box, that has other readers")
def _():
    with shared_cell(count=1) as cell:
        fill(cell, "leak", own="secret", public="old", **{"team/a": "x", "box/old": "old"})
        ok(cell.admin("put", "acl/owners", "*"))
        ok(cell.admin("acl", "set", "--read", "owners", "leak/own"))
        ok(cell.admin("acl", "set", "-r", "--read", "owners", "leak/team"))
        ok(cell.admin("acl", "set", "-r", "--read", "admins", "leak/box"))
        for command in ("cp", "mv"):
            for target in ("public", "box/", "box/old"):
                fails(DENIED, cell.lockctl(command, "leak/own", f"leak/{target}"), "owners")
        assert ok(cell.admin("get", "-r", "leak")).count("secret") == 1
        ok(cell.lockctl("cp", "leak/own", "leak/team/a"))
        ok(cell.lockctl("cp", "-n", "leak/public", "leak/box/"))
        fails(CONFLICT, cell.lockctl("cp", "-n", "leak/public", "leak/box/old"))
        done = cell.lockctl("mv", "leak/team/a", "leak/public")
        assert ok(done) and b"readers may differ" in done.stderr, done


@case("a source that becomes a secret while cp runs stays one")
def _():
    with shared_cell(count=1) as cell:
        def meddle():
            ok(cell.admin("acl", "set", "--read", "readers", "turn/a"))
            fill(cell, "turn", a="secret")

        ok(cell.admin("put", "acl/readers", "*"))
        # The first two are for the destination.
        for sign, count in ((b"node.stat", 3), (b'"node.get"', 1), (b"node.txn", 1)):
            ok(cell.lockctl("rm", "-rf", "turn"))
            fill(cell, "turn", a="public")
            ok(cell.admin("acl", "set", "--change", "", "turn"))
            with Meddler(cell.master(), sign, meddle, count) as proxy:
                ok(cell.lockctl("cp", "turn/a", "turn/b", endpoints=proxy.address))
            assert (files_in(cell, "turn")["b"], acls_of(cell, "turn/b")[0]) == (
                "secret", "readers"), sign


@case("the copy of a public file doesn't open a hole in a protected directory")
def _():
    with shared_cell(count=1) as cell:
        fill(cell, "hole", template="x")
        ok(cell.admin("acl", "set", "--read", "admins", "hole"))
        ok(cell.admin("acl", "set", "--read", "anyone", "hole/template"))
        ok(cell.admin("cp", "hole/template", "hole/password"))
        assert acls_of(cell, "hole/password")[0] == "admins"


@case("mv notices a source that was created again, and a destination that became ephemeral")
def _():
    with shared_cell(count=1) as cell, contextlib.ExitStack() as programs:
        def create_again():
            ok(cell.lockctl("rm", "again/a"))
            fill(cell, "again", a="new")

        def register():
            ok(cell.lockctl("rm", "-f", target))
            programs.enter_context(holding(cell, "open", "--ephemeral", target, "up")).line()

        fill(cell, "again", a="old", c="old")
        with Meddler(cell.master(), b"node.txn", create_again) as proxy:
            ok(cell.lockctl("mv", "again/a", "again/b", endpoints=proxy.address))
        for target in ("again/c", "again/d"):
            with Meddler(cell.master(), b"node.txn", register) as proxy:
                fails(CONFLICT, cell.lockctl("mv", "again/b", target, endpoints=proxy.address),
                      "ephemeral")
        assert files_in(cell, "again") == {"b": "new", "c": "up", "d": "up"}


@case("the largest file moves between the cells of a group, and get -r reads them all")
def _():
    with Group("east", "west") as group:
        group.form()
        for name in ("east", "west"):
            group.ctl("group", "pin", name, name)
        for content in (bytes(range(256)) * 1024, LARGEST * b'"'):
            group.ctl("put", "-p", "--ttl", "1h", "east/f", stdin=content)
            group.ctl("mv", "-p", "east/f", "west/d/")
            assert group.lockctl("get", "west/d/f").stdout == content
            fails(NO_NODE, group.lockctl("stat", "east/f"))
        group.ctl("cp", "west/d/f", "east")
        assert group.json("stat", "east/f")["ttl_ms"] == 3_600_000
        found = group.lockctl("get", "-r", "/").stdout
        assert found.count(b"/f\t" + content + b"\n") == 2


# ---------------------------------------------------------------- several names

@case("rm and mkdir continue after a failure, and exit with the first one")
def _():
    with shared_cell(count=1) as cell:
        fails(USAGE, cell.lockctl("mkdir", "n", "n/../x"))
        fails(NO_NODE, cell.lockctl("mkdir", "n", "n/none/x", "n", "n/a"), "give -p", "exists")
        assert [line["name"] for line in lines_of(cell, "mkdir", "-p", "n/a", "n/b/c")] == [
            "/ls/local/n/a", "/ls/local/n/b/c"]
        assert "name" not in lines_of(cell, "mkdir", "n/d")[0]
        fails(USAGE, cell.lockctl("rm", "-r", "n/a", "/"), "root")
        fails(USAGE, cell.lockctl("rm", "--if-generation", "1", "n/a", "n/d"), "one NAME")
        assert names_in(cell, "n") == ["a", "b", "b/c", "d"]
        fails(CONFLICT, cell.lockctl("rm", "n/b", "n/none", "n/a"), "n/b:", "n/none:")
        assert [(line["name"], line["deleted"]) for line in
                lines_of(cell, "rm", "-rf", "n/none", "n/b", "n/d")] == [
            ("/ls/local/n/none", 0), ("/ls/local/n/b", 2), ("/ls/local/n/d", 1)]
        assert names_in(cell, "n") == []


# ------------------------------------------------- parents, and ephemeral nodes

@case("-p creates the directories in the same revision, and a refusal names it and creates none")
def _():
    with shared_cell(count=1) as cell:
        ok(cell.lockctl("mkdir", "p"))
        for command, *rest in (("put", "x"), ("create",), ("mkdir",), ("lock", "true"),
                               ("elect", "me", "true"), ("open", "--", "true")):
            name = f"p/{command}/a/b"
            fails(NO_NODE, cell.lockctl(command, name, *rest), "give -p")
            ok(cell.lockctl(command, "-p", name, *rest))
            created = [event["revision"] for event in lines_of(cell, "history", "-r", "p")
                       if event["kind"] == "created" and f"p/{command}" in event["name"]]
            assert len(created) == 3 and len(set(created)) == 1, (command, created)
        put = {"op": "put", "name": "p/txn/a", "content": "x"}
        refused = {"op": "delete", "name": "p/none"}

        def txn(*operations):
            return cell.lockctl("txn", stdin=json.dumps({"then": operations}).encode())

        fails(NO_NODE, txn(put), '"parents": true')
        fails(NO_NODE, txn({**put, "parents": True}, refused))
        fails(NO_NODE, cell.lockctl("stat", "p/txn"))
        ok(txn({**put, "parents": True}))
        assert names_in(cell, "p/txn") == ["a"]


class OldCell(LineProxy):
    """Makes the replica refuse the member `parents` as unknown."""

    def change(self, line, to_replica):
        return line.replace(b'"parents"', b'"unknown"') if to_replica else line


@case("mkdir -p works with a cell that can't create parents, and put -p says why it doesn't")
def _():
    with shared_cell(count=1) as cell, OldCell(cell.master()) as proxy:
        ok(cell.lockctl("mkdir", "-p", "old/a/b", endpoints=proxy.address))
        fails(USAGE, cell.lockctl("put", "-p", "old/c/d", "x", endpoints=proxy.address), "upgrade")
        assert names_in(cell, "old") == ["a", "a/b"]


@case("an ephemeral lock leaves nothing but its history, and a full quota recommends it")
def _():
    with shared_cell(count=1) as cell:
        ok(cell.lockctl("mkdir", "orders"))
        ok(cell.root("quota", "--nodes", "3", "orders"))
        with holding(cell, "lock", "--ephemeral", "-p", "orders/eu/1", "--also=orders/2") as lock:
            lock.line()
            assert ok(cell.lockctl("ls", "-lr", "orders")).count(" ephemeral ") == 3
            assert "orders/eu/1" in ok(cell.lockctl("locks"))
            end(lock)
        assert names_in(cell, "orders") == []
        fails(NO_NODE, cell.lockctl("locks", "orders/2"), "the lock is free")
        assert "ephemeral file deleted" in ok(cell.lockctl("history", "orders/2"))
        assert [event["kind"] for event in lines_of(cell, "history", "orders/2")] == [
            "created", "granted", "deleted"]
        again = ("lock", "--ephemeral", "orders/2", "-c", "echo $LOCKD_TOKEN")
        tokens = [int(ok(cell.lockctl(*again))) for _ in range(2)]
        assert tokens[0] < tokens[1]
        for name in "abc":
            ok(cell.lockctl("lock", f"orders/{name}", "true"))
        fails(AGAIN, cell.lockctl("lock", "orders/d", "true"), "--ephemeral")
        fails(AGAIN, cell.lockctl("lock", "--ephemeral", "orders/d", "true"), "quota")
        ok(cell.lockctl("lock", "--ephemeral", "orders/a", "true"))
        assert names_in(cell, "orders") == ["a", "b", "c"]


@case("open --replace takes over a registration, and the end of the old process doesn't touch it")
def _():
    register = ("open", "--ephemeral", "--replace", "-p")
    with shared_cell(count=1) as cell, holding(cell, *register, "svc/web", "old") as old:
        assert old.line().endswith("created")
        with holding(cell, *register, "svc/web", "new") as new:
            assert new.line().endswith("replaced")
            end(old)
            assert files_in(cell, "svc") == {"web": "new"}
            end(new)
        assert files_in(cell, "svc") == {}
        fill(cell, "svc", web="permanent")
        fails(CONFLICT, cell.lockctl(*register, "svc/web", "x", "--", "true"), "permanent file")
        fails(USAGE, cell.lockctl("open", "--replace", "svc/web", "x"), "--ephemeral")
        fails(USAGE, cell.lockctl(*register, "--exclusive", "svc/web", "x"), "--exclusive")


main()

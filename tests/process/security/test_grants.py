# SPDX-License-Identifier: Apache-2.0
"""`lockctl acl grant`, `acl revoke` and `acl set -r`, in a cell that is closed by default."""

import contextlib
import json
import re
import shutil
import sys
import threading

from harness.cell import FIRM, LOCKCTL, SANITIZED, Cell, run, shared_cell
from harness.drill import Holder
from harness.group import Group
from harness.outcome import fails, ok
from harness.protection import ADMIN
from harness.rpc import RpcError
from harness.tap import Skip, case, main, wait_for

USAGE, CONFLICT, NO_NODE, DENIED = 64, 65, 66, 77
CLOSE = ("acl", "set", "-r", "--read", "admins", "--write", "admins", "--change", "admins", "/")


@contextlib.contextmanager
def closed_cell():
    with shared_cell(1, name="closed", **FIRM) as cell:
        if "users" in ok(cell.admin("acl", "get", "/")):
            ok(cell.admin(*CLOSE))
        yield cell


def make(cell, *names):
    """Creates directories, whose names end with a slash, and files."""
    with cell.client(ADMIN) as client:
        for name in names:
            client.call("node.create", name=f"/ls/local/{name.rstrip('/')}",
                        kind="directory" if name.endswith("/") else "file")


def rights(cell, principal, *names):
    """For each file "rw", "r-", "-w" or "--", with blanks between."""

    def may(client, method, name, **params):
        try:
            client.call(method, name=f"/ls/local/{name}", **params)
        except RpcError as error:
            assert error.name == "denied", error
            return False
        return True

    with cell.client(principal) as client:
        return " ".join("-r"[may(client, "node.get", name)]
                        + "-w"[may(client, "node.put", name, content="x")] for name in names)


def acl(cell, *arguments, **options):
    return json.loads(ok(cell.admin("-o", "json", "acl", *arguments, **options)))


@case("grants add up in any order, and a revocation takes only its own")
def _():
    with closed_cell() as cell:
        files = ("a/1", "a/b/1", "a/b/c/1", "a.b/1")
        make(cell, "a/", "a/b/", "a/b/c/", "a.b/", *files)
        assert acl(cell, "grant", "a/b/c", "low")["changed"] == 2
        acl(cell, "grant", "--read-only", "a", "viewer")
        acl(cell, "grant", "a", "top")
        acl(cell, "grant", "a/b", "middle", "viewer")
        acl(cell, "grant", "a.b", "dotted")
        ok(cell.admin("put", "acl/crew", "second"))
        assert acl(cell, "grant", "--list", "crew", "a") == {
            "name": "/ls/local/a", "changed": 0, "unchanged": 6, "kept": 0, "failed": 0,
            "read": {"list": "a:read", "inherited": "admins",
                     "grantees": ["viewer", "top", "list crew"]},
            "write": {"list": "a:write", "inherited": "admins", "grantees": ["top", "list crew"]}}
        expected = {"low": "-- -- rw --", "middle": "-- rw rw --", "viewer": "r- rw rw --",
                    "top": "rw rw rw --", "second": "rw rw rw --", "dotted": "-- -- -- rw",
                    ADMIN: "rw rw rw rw"}
        assert {name: rights(cell, name, *files) for name in expected} == expected
        assert rights(cell, "top", "acl/a:write", "acl/new", "new") == "-- -- --"
        fails(DENIED, cell.lockctl("acl", "set", "--read", "anyone", "a/1", principal="top"))
        fails(DENIED, cell.lockctl("acl", "grant", "a", "low", principal="top"))

        fails(NO_NODE, cell.admin("acl", "revoke", "a", "top", "tpo"), "tpo has no grant")
        done = cell.admin("acl", "revoke", "a/b", "viewer")
        assert ok(done) and b"viewer may still read" in done.stderr
        acl(cell, "revoke", "--list", "crew", "a", "top")
        expected |= {"viewer": "r- r- r- --", "top": "-- -- -- --", "second": "-- -- -- --"}
        assert {name: rights(cell, name, *files) for name in expected} == expected


@case("a node that was closed stays closed until it is granted by name")
def _():
    with closed_cell() as cell:
        make(cell, "c/", "c/before/", "c/before/1", "c/after", "c/open")
        ok(cell.admin("put", "acl/keepers", "keeper\nlist admins"))
        acl(cell, "set", "--read", "keepers", "c/before")
        assert acl(cell, "grant", "c", "top")["kept"] == 1
        acl(cell, "set", "--read", "admins", "--write", "admins", "c/after")
        done = cell.admin("acl", "grant", "c", "low")
        assert ok(done) and b"c/after: keeps its own read list admins" in done.stderr
        for principal in ("top", "low"):
            assert rights(cell, principal, "c/before/1", "c/after", "c/open") == "-- -- rw"
        acl(cell, "grant", "--read-only", "c/after", "low")
        acl(cell, "grant", "c", "middle")
        assert [rights(cell, name, "c/after") for name in ("low", "top", "middle")] == [
            "r-", "--", "--"]

        acl(cell, "set", "-r", "--read", "admins", "--write", "admins", "c")
        assert rights(cell, "top", "c/open") == "--"
        done = cell.admin("acl", "grant", "c", "low")
        assert ok(done) and b"earlier grants on this name apply again" in done.stderr


@case("a node that was closed stays closed when a directory further up is granted")
def _():
    with closed_cell() as cell:
        files = ("u/t/open", "u/t/key", "u/t/vault/1", "u/t/named", "u/w/d/1", "u/public/key")
        make(cell, "u/", "u/t/", "u/t/vault/", "u/w/", "u/w/d/", "u/public/", *files)
        acl(cell, "grant", "u/t", "low")
        for name in ("key", "vault", "named"):
            acl(cell, "set", "-r", "--read", "admins", "--write", "admins", f"u/t/{name}")
        acl(cell, "grant", "u/t/named", "middle")
        ok(cell.admin("put", "acl/writers", "list admins"))
        acl(cell, "set", "--write", "writers", "u/w")
        acl(cell, "set", "--read", "anyone", "u/public")
        done = cell.admin("acl", "grant", "u", "top")
        assert rights(cell, "top", *files) == "rw -- -- -- r- --"
        assert ok(done) and b"u/t/key: keeps its own read list admins" in done.stderr


@case("a grant that was interrupted is finished by the next one")
def _():
    with closed_cell() as cell:
        make(cell, "i/", "i/1")
        ok(cell.admin("put", "acl/i:read",
                      "# lockctl acl grant /i\nlist admins  # inherited, being replaced\ntop\n"))
        acl(cell, "set", "--read", "i:read", "i")
        acl(cell, "grant", "--read-only", "i", "top")
        assert rights(cell, "top", "i/1") == "r-"
        assert "replaced" not in ok(cell.admin("get", "acl/i:read"))


@case("a grant is refused if it can't protect, or would damage a list")
def _():
    with Cell(1, plain=True) as cell:
        cell.start()
        fails(CONFLICT, cell.lockctl("acl", "grant", "team", "web"), "would protect nothing")
        assert ok(cell.lockctl("ls")) == ""
    with closed_cell() as cell:
        make(cell, "public/", "public/1", "acl/taken:read")
        acl(cell, "set", "--write", "anyone", "public")
        lists = [f"acl/many{number}" for number in range(31)]
        make(cell, *lists)
        for status, words, arguments in (
                (CONFLICT, "its write list is anyone", ("public/new", "web")),
                (CONFLICT, "doesn't belong to a grant", ("taken", "web")),
                (CONFLICT, "at most 32", ("taken2", *(f"--list={name[4:]}" for name in lists))),
                (NO_NODE, "no access list", ("--list", "missing", "x")),
                (USAGE, "access lists and credentials", ("acl/credentials", "web")),
                (USAGE, "a principal has", ("x", "web\nlist users")),
                (USAGE, "expected a DIRECTORY", ("x",))):
            fails(status, cell.admin("acl", "grant", *arguments), words)
        acl(cell, "set", "-r", "--read", "anyone", "--write", "admins", "public")
        done = cell.admin("acl", "grant", "public", "web")
        assert ok(done) and b"every principal may read it" in done.stderr
        assert [rights(cell, name, "public/1") for name in ("web", "low")] == ["rw", "r-"]
        long = "ü" * 100
        names = {acl(cell, "grant", f"{long}/{end}", "web")["read"]["list"] for end in "ab"}
        assert len(names) == 2, names


def work_as_a_team(cell, directory):
    """All that a team does, without the right to read anything above its directory."""

    def team(*arguments, **options):
        return ok(cell.lockctl(*arguments, principal="web", **options))

    fails(DENIED, cell.lockctl("ls", principal="web"))
    team("mkdir", "-p", f"{directory}/d/e")
    revision = json.loads(team("-o", "json", "put", f"{directory}/d/e/f", "1"))["revision"]
    assert "d/e/f" in team("ls", "-r", directory)
    assert team("lock", f"{directory}/lock", "--", LOCKCTL, "--endpoints", cell.endpoints,
                "get", f"{directory}/d/e/f") == "1"
    team("elect", f"{directory}/leader", "me", "--", "true")
    assert "/d/e/f" in team("watch", "--recursive", "--from", revision - 1, "--count", "1",
                            directory)
    assert "web" in team("history", f"{directory}/d/e/f")
    put = {"op": "put", "name": f"{directory}/t", "content": ""}
    team("txn", stdin=json.dumps({"then": [put]}).encode())
    archive = cell.folder / "team.tar"
    team("export", f"{directory}/d", archive)
    team("import", archive, f"{directory}/new/copy")
    assert team("get", f"{directory}/new/copy/e/f") == "1"
    team("rm", "-r", f"{directory}/d")
    package = LOCKCTL.parents[1] / "libclient" / "python"
    if not SANITIZED and any(package.glob("lockd/_native*.so")):
        ok(run("env", f"PYTHONPATH={package}", sys.executable, "-c", f"""if True:
            import lockd
            with lockd.connect("{cell.endpoints}") as cell:
                cell.mkdir("{directory}/p/q")
                cell.put("{directory}/r/s", "1")
                with cell.lock("{directory}/u/v"), cell.mirror("{directory}/r") as mirror:
                    assert len(mirror) == 1
            """, identity=cell.identity("web")))


@case("a team works in its directory, in a cell and in each cell of a group")
def _():
    with closed_cell() as cell:
        acl(cell, "grant", "teams/web", "web")
        work_as_a_team(cell, "teams/web")
    with Group("east", "west", **FIRM) as group:
        group.form()
        east, west = group.free_name(group["east"], "e"), group.free_name(group["west"], "w")
        ok(group.root.admin("put", east, "1"))
        ok(group.root.admin(*CLOSE))
        assert "users" not in ok(group.root.admin("acl", "get", east))
        acl(group.root, "grant", f"{west}/web", "web")
        work_as_a_team(group.root, f"{west}/web")
        acl(group.root, "grant", "--read-only", "/", "viewer")
        for name in (east, f"{west}/web/t"):
            ok(group.lockctl("get", name, principal="viewer"))
        fails(DENIED, group.lockctl("get", "acl/admins", principal="viewer"))
        acl(group.root, "revoke", f"{west}/web", "web")
        fails(DENIED, group.lockctl("get", f"{west}/web/t", principal="web"))


def tree(top):
    return [f"{top}/", *(f"{top}/{d}/{name}" for d in range(3) for name in ("", *range(60)))]


@case("set -r reaches nodes that are created meanwhile, and ignores those that vanish")
def _():
    with closed_cell() as cell:
        make(cell, *tree("busy"))
        ok(cell.admin("put", "acl/busy", "top\nlist admins"))
        begun, ended = threading.Event(), threading.Event()

        def churn():
            with cell.client(ADMIN) as client:
                for number in range(1_000_000):
                    client.call("node.put", name=f"/ls/local/busy/{number % 3}/n{number}",
                                content="")
                    if number < 60:
                        client.call("node.delete", name=f"/ls/local/busy/2/{number}")
                    begun.set()
                    if ended.is_set():
                        return

        thread = threading.Thread(target=churn)
        thread.start()
        try:
            begun.wait()
            acl(cell, "set", "-r", "--read", "busy", "busy")
        finally:
            ended.set()
            thread.join()
        assert acl(cell, "set", "-r", "--read", "busy", "busy")["changed"] == 0


@case("set -r finishes although it takes the caller's rights, and reports what it may not change")
def _():
    with closed_cell() as cell:
        make(cell, *tree("away"))
        ok(cell.admin("put", "acl/heirs", "top"))
        acl(cell, "set", "--change", "heirs", "away/1")
        done = cell.admin("-o", "json", "acl", "set", "-r", "--read", "heirs", "--change", "heirs",
                          "away")
        fails(DENIED, done, "/ls/local/away/1: ")
        assert json.loads(done.stdout) == {"changed": 183, "unchanged": 0, "failed": 1}
        done = cell.lockctl("-o", "json", "acl", "set", "-r", "--read", "heirs", "away",
                            principal="top")
        assert json.loads(ok(done)) == {"changed": 1, "unchanged": 183, "failed": 0}

        make(cell, "dark/", "dark/1")
        acl(cell, "set", "--read", "heirs", "dark")
        fails(DENIED, cell.admin("acl", "set", "-r", "--read", "heirs", "dark"), "not checked")
        fails(NO_NODE, cell.admin("acl", "set", "-r", "--read", "missing", "dark"))
        fails(NO_NODE, cell.admin("acl", "set", "-r", "--read", "heirs", "missing"))


@case("set -r works through a follower, on ephemeral nodes, and leaves credentials valid")
def _():
    with Cell(**FIRM) as cell:
        cell.start()
        with cell.client() as client:
            session = client.call("session.open", lease_ms=60000)["session"]
            client.call("node.open", name="/ls/local/here", session=session, request=1,
                        create="file", ephemeral=True)
        ok(cell.admin("put", "acl/others", "top"))
        done = cell.admin("acl", "set", "-r", "--write", "others", "/",
                          endpoints=cell.followers()[0].client)
        assert "2 changed" in ok(done) and b"keep their write and change list" in done.stderr
        assert "write   others" in ok(cell.lockctl("acl", "get", "here"))


def fill(cell):
    """Restarts the cell with far less free space than its reserve."""
    reserve_mib = 1 << 20
    if shutil.disk_usage(cell.folder).free >= reserve_mib << 19:
        raise Skip("the disk has more free space than half of the largest reserve")
    for replica in cell.replicas:
        replica.kill()
        replica.write_config(disk_reserve_mib=reserve_mib)
        replica.start()
    wait_for("the status low_space", lambda: cell.master().status()["low_space"])


@case("a group that is too full for a session takes rights away in all cells, but grants none")
def _():
    with Group("east", "west", **FIRM) as group:
        group.form()
        root = group.root
        ok(root.admin(*CLOSE))
        acl(root, "grant", "shop", "ann", "bob", "eve")
        ok(root.admin("put", "shop/file", "x"))
        ok(root.admin("put", "acl/team", "ann\nbob\n"))
        ok(root.admin("credential", "create", "web"))
        for cell in group.cells.values():
            fill(cell)
        assert acl(root, "revoke", "shop", "bob")["write"]["grantees"] == ["ann", "eve"]
        ok(root.admin("put", "acl/team", "ann\n# bob has left\n"))
        assert acl(root, "set", "-r", "--write", "admins", "shop")["changed"] == 2
        ok(root.admin("credential", "revoke", "web"))
        done = root.admin("acl", "grant", "shop", "carol")
        assert done.returncode != 0 and b"nearly full" in done.stderr, done
        for cell in group.cells.values():
            with cell.client(ADMIN) as client:
                shop, team = (client.read("node.get", name=f"/ls/local/acl/{name}")["content"]
                              for name in ("shop:read", "team"))
                assert "bob" not in shop and "left" in team, (shop, team)


@case("a cell that is too full for a session deletes trees, and files under a lock")
def _():
    with Cell(1, **FIRM) as cell:
        cell.start()
        with cell.client() as client:
            for name in ("small/a", "small/b/c", *(f"large/{n}" for n in range(130)), "guarded"):
                client.call("node.put", name=f"/ls/local/{name}", content="x", parents=True)
        with Holder({**cell.identity(None), "LOCKD_ENDPOINTS": cell.endpoints}, "held") as holder:
            holder.granted()
            fill(cell)
            ok(cell.lockctl("rm", "-r", "small", "large"))
            ok(cell.lockctl("rm", "--if-lock", holder.sequencer, "guarded"))
        assert not re.search("small|large|guarded", ok(cell.lockctl("ls")))


main()

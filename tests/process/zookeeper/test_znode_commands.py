# SPDX-License-Identifier: Apache-2.0
"""lockctl znode, with a second cell in the role of ZooKeeper."""

import contextlib
import json
import random

from harness import protection
from harness import zookeeper as zk
from harness.cell import FIRM, Cell
from harness.line_proxy import LosesAnswer, Meddler
from harness.outcome import fails, ok
from harness.programs import LOCKCTL, run
from harness.protection import USER
from harness.rpc import Closed
from harness.tap import case, main, wait_for

USAGE, CONFLICT, NO_NODE, UNAVAILABLE, AGAIN, DENIED = 64, 65, 66, 69, 75, 77
LOGIN = "ann:open sesame"
PRIVATE = ((zk.ALL, "digest", zk.digest(LOGIN)),)
READABLE = (*PRIVATE, (zk.READ, "world", "anyone"))
LARGE = random.Random(1).randbytes(1000 * 1024)
ODD = '/a/ "%s" \\ é名-R'
DEEP = "/" + "/".join(4 * ["n" * 16383])  # The longest path.
UNFINISHED = "an import is unfinished"


@contextlib.contextmanager
def source_cell():
    """Yields its address, and a client with the rights of LOGIN."""
    with Cell(1, name="source", plain=True, zookeeper=True) as cell:
        address = cell.start().zookeeper
        with zk.Client(address) as client:
            client.ok(zk.add_auth("digest", LOGIN))
            yield address, client


def target_cell(count=1, **settings):
    """A protected cell whose operator is USER."""
    cell = Cell(count, **{"zookeeper": True, "operators": "operators", **settings})
    cell.start()
    ok(cell.admin("put", "acl/operators", f"{USER}\n"))
    return cell


def create_all(client, paths):
    for at in range(0, len(paths), 500):
        client.ok(zk.multi(*map(zk.create, paths[at:at + 500])))


def tree_of(client, path="/"):
    """The data, stat and ACL of each znode outside /zookeeper."""
    found = {path: (*client.ok(zk.get_data(path)), client.ok(zk.get_acl(path))[0])}
    for name in client.ok(zk.get_children(path)):
        if (child := f"{path.rstrip('/')}/{name}") != "/zookeeper":
            found.update(tree_of(client, child))
    return found


def admits_clients(cell):
    try:
        with zk.Client(cell.master().zookeeper) as client:
            client.ok(zk.close_session())
    except Closed:
        return False
    return True


def own_paths(cell):
    paths = ok(cell.lockctl("znode", "ls", "-R", "/")).splitlines()
    return [path for path in paths if not path.startswith("/zookeeper")]


@case("ls, get and stat show odd names, all bytes and every kind, but no hash")
def _():
    with target_cell() as cell, zk.Client(cell.master().zookeeper) as client:
        client.ok(zk.add_auth("digest", LOGIN))
        for request in (zk.create("/a", None), zk.create(ODD, b"\0\xff\n", PRIVATE),
                        zk.create("/large", LARGE), zk.create("/e", b"text", kind=zk.EPHEMERAL),
                        zk.create_container("/c"), zk.create_ttl("/t", 10**9)):
            client.ok(request)

        def shown(verb, path):
            return json.loads(ok(cell.lockctl("-o", "json", "znode", verb, path)))

        assert ok(cell.lockctl("znode", "ls", "/")) == "a\nc\ne\nlarge\nt\nzookeeper\n"
        assert own_paths(cell) == ["/a", ODD, "/c", "/e", "/large", "/t"]
        assert shown("ls", "/a") == {"path": ODD}
        assert cell.lockctl("znode", "get", ODD).stdout == b"\0\xff\n"
        assert cell.lockctl("znode", "get", "/large").stdout == LARGE
        assert [shown("get", path)["data"] for path in ("/a", "/c", "/e")] == [None, "", "text"]
        assert shown("get", ODD)["data_base64"] == "AP8K"

        stat = client.ok(zk.exists(ODD))
        assert shown("stat", ODD) == {
            "path": ODD, "kind": "persistent", "size": 3, "children": 0, "version": 0,
            "cversion": 0, "aversion": 0, "czxid": hex(stat.czxid), "mzxid": hex(stat.mzxid),
            "pzxid": hex(stat.pzxid), "ctime_ms": stat.ctime, "mtime_ms": stat.mtime,
            "acl": [{"scheme": "digest", "id": "ann:x", "permissions": "cdrwa"}]}
        assert ok(cell.lockctl("znode", "stat", ODD)).endswith("acl       digest:ann:x:cdrwa\n")
        assert shown("stat", "/e")["owner"] == f"{client.session.id % 2**64:016x}"
        assert (shown("stat", "/c")["kind"], shown("stat", "/t")["ttl_ms"]) == ("container", 10**9)
        fails(NO_NODE, cell.lockctl("znode", "get", "/none"), "no such znode")
        for arguments in (("ls",), ("get", "a"), ("stat", "/a/"), ("ls", "/a", "/c")):
            fails(USAGE, cell.lockctl("znode", *arguments), "expected one PATH")


@case("a change between two pages is noticed, and loses nothing")
def _():
    with target_cell() as cell, zk.Client(cell.master().zookeeper) as client:
        paths = [f"/{number:04}" for number in range(5000)]
        create_all(client, paths)
        client.ok(zk.set_data("/0000", LARGE))

        def meddled(request, *arguments):
            with Meddler(cell.master(), b"znode.query", lambda: client.ok(request), 2) as proxy:
                return cell.lockctl("znode", *arguments, endpoints=proxy.address)

        done = meddled(zk.delete(paths[4095]), "ls", "-R", "/")  # The first page ends with it.
        assert ok(done).splitlines()[:5001] == [*paths, "/zookeeper"]
        assert b"changed between the pages" in done.stderr
        assert cell.lockctl("znode", "ls", "/").stderr == b""
        assert meddled(zk.set_data("/0000", LARGE[::-1]), "get", "/0000").stdout == LARGE[::-1]


@case("an import keeps data, ACLs and stats, also through a follower and across a restart")
def _():
    with source_cell() as (source, old), target_cell(3, **FIRM) as cell:
        for request in (zk.set_data("/", b"root"), zk.create("/a", None), zk.create("/empty"),
                        zk.create(ODD, b"\0\xff", PRIVATE), zk.create("/large", LARGE),
                        zk.set_data("/empty", b""), zk.set_acl("/empty", READABLE),
                        zk.create_container("/queue"), zk.create_ttl("/ttl", 10**9),
                        zk.create("/queue/n", kind=zk.SEQUENTIAL),
                        zk.create("/queue/n", kind=zk.EPHEMERAL_SEQUENTIAL),
                        zk.create("/zookeeper/quota/a"),
                        *(zk.create(DEEP[:16384 * depth]) for depth in range(1, 5))):
            old.ok(request)
        (cell.folder / "auth").write_text(f"{LOGIN}\r\nbob:other\n", encoding="utf-8-sig")
        done = cell.lockctl("-o", "json", "znode", "import", "--source-auth", cell.folder / "auth",
                            source, endpoints=cell.followers()[0].client)
        result = json.loads(ok(done))
        assert int(result.pop("zxid"), 16) > old.zxid
        assert result == {"imported": 11, "skipped_ephemeral": 1, "skipped_reserved": 4}, result
        assert b"may still hold locks" in done.stderr
        assert "persistent" in ok(cell.lockctl("znode", "stat", "/queue"))
        assert own_paths(cell)[4:8] == [DEEP[:16384 * depth] for depth in range(1, 5)]
        assert ok(cell.lockctl("znode", "ls", DEEP)) == ""

        expected = tree_of(old)
        del expected["/queue/n0000000001"]
        data, stat, acl = expected["/queue"]
        expected["/queue"] = (data, stat._replace(children=1, cversion=3), acl)
        for replica in cell.replicas:
            replica.kill()
        with zk.Client(cell.restart_killed().zookeeper, zxid=old.zxid) as new:
            new.ok(zk.add_auth("digest", LOGIN))
            assert tree_of(new) == expected
            path, stat = new.ok(zk.create2("/queue/n", kind=zk.SEQUENTIAL))
            assert path == "/queue/n0000000002" and stat.czxid > old.zxid


@case("only operators may use znodes, at a cell without a ZooKeeper port too")
def _():
    with source_cell() as (source, old), target_cell(zookeeper=None) as cell:
        old.ok(zk.create("/a", b"private"))
        fails(NO_NODE, cell.lockctl("znode", "ls", "/"), "this cell has no znodes")
        assert "imported 1 znodes" in ok(cell.lockctl("znode", "import", source))
        assert ok(cell.root("znode", "get", "/a")) == "private"
        ok(cell.admin("put", "acl/operators", "nobody\n"))
        for arguments in (("ls", "/"), ("get", "/a"), ("stat", "/none"), ("import", source)):
            fails(DENIED, cell.lockctl("znode", *arguments), "acl/operators")

        def logged():
            lines = map(json.loads, cell.master().audit_path.read_text().split("\n")[:-1])
            return [(line.get("step") or line["path"], line["result"]) for line in lines
                    if line.get("method", "").startswith("znode.")]

        wait_for("the audit log", lambda: ("/a", "denied") in logged())
        assert logged()[:3] == [("begin", "ok"), ("add", "ok"), ("end", "ok")], logged()


@case("a source that can't be copied whole changes nothing, and the errors name the znodes")
def _():
    with source_cell() as (source, old), target_cell() as cell:
        old.ok(zk.create("/private", b"", PRIVATE))
        old.ok(zk.create("/masked", b"", READABLE))

        def importing(login, *arguments):
            return run(LOCKCTL, "--endpoints", cell.master().client, "znode", "import", *arguments,
                       identity={**cell.identity(), "LOCKD_ZOOKEEPER_AUTH": login})

        errors = fails(DENIED, importing("ann:mistaken", source), "/private: it is unreadable",
                       "/masked: the source hides the hashes", "--source-auth")
        errors += fails(USAGE, importing("mistaken", source), "USER:PASSWORD")
        errors += fails(USAGE, importing("", "--source-auth", "ann:mistaken", source), "can't read")
        assert "mistaken" not in errors, errors
        fails(USAGE, importing(LOGIN, f"{source}/chroot"), "without a path")
        unused = f"{cell.host}:{cell.port + 69}"
        fails(UNAVAILABLE, importing(LOGIN, unused), "refused", "no server of the source")
        fails(NO_NODE, cell.lockctl("znode", "ls", "/"), "this cell has no znodes")
        assert "imported 2 znodes" in ok(importing(LOGIN, f"{unused},{source}"))


@case("znodes are replaced only on request, and never while clients have sessions")
def _():
    with source_cell() as (source, old), target_cell() as cell:
        old.ok(zk.create("/new"))
        own = cell.master().zookeeper
        with zk.Client(own) as client:
            create_all(client, [f"/{number}" for number in range(5000)])
            fails(CONFLICT, cell.lockctl("znode", "import", "--replace", source), "have sessions")
            client.ok(zk.close_session())
        fails(CONFLICT, cell.lockctl("znode", "import", source), "--replace")
        fails(CONFLICT, cell.lockctl("znode", "import", "--replace", own), "have sessions")
        fails(CONFLICT, cell.lockctl("znode", "import", "--abort"), "no import is unfinished")
        assert len(own_paths(cell)) == 5000
        with LosesAnswer(cell.master(), b"znode.order") as proxy:
            ok(cell.lockctl("znode", "import", "--replace", source, endpoints=proxy.address))
        assert proxy.lost and own_paths(cell) == ["/new"]
        old.ok(zk.delete("/new"))
        fails(USAGE, cell.lockctl("znode", "import", "--replace", source), "--allow-empty")
        assert own_paths(cell) == ["/new"]
        ok(cell.lockctl("znode", "import", "--replace", "--allow-empty", source))
        assert own_paths(cell) == []


@case("if the source changes, the import stays unfinished until it is repeated or aborted")
def _():
    with source_cell() as (source, old), target_cell() as cell:
        old.ok(zk.create("/a"))

        def interrupt(request):
            with Meddler(cell.master(), b"znode.order", lambda: old.ok(request), 2) as proxy:
                fails(AGAIN, cell.lockctl("znode", "import", source, endpoints=proxy.address),
                      "/a: the source has changed", UNFINISHED)
            assert not admits_clients(cell)
            assert UNFINISHED in cell.lockctl("znode", "ls", "/").stderr.decode()

        interrupt(zk.set_data("/a", b"1"))
        ok(cell.lockctl("znode", "import", "--abort"))
        assert admits_clients(cell) and own_paths(cell) == []
        interrupt(zk.set_acl("/a", zk.OPEN))
        interrupt(zk.create("/a/b"))
        cell.master().kill()
        cell.restart_killed()
        assert not admits_clients(cell)
        ok(cell.lockctl("znode", "import", source))
        assert admits_clients(cell) and own_paths(cell) == ["/a", "/a/b"]


@case("the source may speak TLS")
def _():
    with Cell(1, name="source", zookeeper={"tls": True}) as old, target_cell() as cell:
        source = old.start().zookeeper
        with zk.Client(source, context=protection.context(USER)) as client:
            client.ok(zk.create("/large", LARGE))
        files = protection.certificate(USER)
        options = [f"--source-{name}={files[f'LOCKD_{name.upper()}']}"
                   for name in ("ca", "cert", "key")]
        fails(UNAVAILABLE, cell.lockctl("znode", "import", source), "--source-ca")
        ok(cell.lockctl("znode", "import", *options, source))
        assert cell.lockctl("znode", "get", "/large").stdout == LARGE


main()

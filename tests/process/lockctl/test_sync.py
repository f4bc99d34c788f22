# SPDX-License-Identifier: Apache-2.0
"""Configuration in git: import --delete and --dry-run, Kubernetes volumes, and times to live."""

import contextlib
import io
import json
import pathlib
import shutil
import tarfile
import tempfile

from harness.cell import LOCKCTL, run, shared_cell
from harness.line_proxy import Meddler
from harness.outcome import fails, ok
from harness.program import Program
from harness.programs import BUILD
from harness.tap import case, main

OTHER, USAGE, CONFLICT, NO_NODE, AGAIN, DENIED = 1, 64, 65, 66, 75, 77


@contextlib.contextmanager
def setting():
    """A cell, and the name of a local folder that doesn't exist yet."""
    with shared_cell(count=1) as cell, tempfile.TemporaryDirectory(prefix="lockd-test-") as name:
        yield cell, pathlib.Path(name) / "source"


def fill(source, files):
    """Makes the folder contain only these files."""
    shutil.rmtree(source, ignore_errors=True)
    source.mkdir()
    for name, content in files.items():
        (source / name).parent.mkdir(parents=True, exist_ok=True)
        (source / name).write_text(content)


def lines_of(cell, *arguments):
    return [json.loads(line) for line in ok(cell.lockctl("-o", "json", *arguments)).splitlines()]


def files_in(cell, name):
    return {file["name"]: file["content"] for file in lines_of(cell, "get", "-r", name)}


def revision(cell):
    return lines_of(cell, "stat", "/")[0]["revision"]


def changes_since(cell, name, before):
    return [event for event in lines_of(cell, "history", "-r", name) if event["revision"] > before]


def holding(cell, *arguments):
    return Program(LOCKCTL, "--endpoints", cell.endpoints, *arguments)


OLD = {"same": "1", "changed": "1", "gone": "1", "old/deep/f": "1", "was-file": "1",
       "was-dir/a/b": "1"}
NEW = {"same": "1", "changed": "2", "new/f": "2", "was-file/x/y": "2", "was-dir": "2"}


@case("import --delete makes the directory equal in one revision, and leaves unchanged files alone")
def _():
    with setting() as (cell, source):
        fill(source, OLD)
        ok(cell.lockctl("import", "--delete", source, "equal"))
        ok(cell.lockctl("put", "--dir", "equal", "content of the directory"))
        fill(source, NEW)
        fails(CONFLICT, cell.lockctl("import", source, "equal"), "--delete replaces it")
        before = revision(cell)
        assert lines_of(cell, "import", "--delete", source, "equal") == [
            {"written": 4, "unchanged": 1, "directories": 3, "deleted": 9, "ephemeral": 0,
             "failed": 0}]
        assert files_in(cell, "equal") == NEW
        assert "old" not in ok(cell.lockctl("ls", "equal")).split()
        assert lines_of(cell, "stat", "equal")[0]["stat"]["size"] == 0
        changes = changes_since(cell, "equal", before)
        assert len({event["revision"] for event in changes}) == 1, changes
        assert not [event for event in changes if event["name"].endswith("/same")]
        before = revision(cell)
        ok(cell.lockctl("import", "--delete", source, "equal"))
        assert changes_since(cell, "equal", before) == []


@case("a large import --delete writes before it deletes, except for what is in the way")
def _():
    with setting() as (cell, source):
        fill(source, {**OLD, **{f"before/{i}": "x" for i in range(150)}})
        ok(cell.lockctl("import", source, "large"))
        wanted = {**NEW, **{f"after/{i}": "x" for i in range(150)}}
        fill(source, wanted)
        before = revision(cell)
        for options in ((), ("--dry-run",)):
            fails(USAGE, cell.lockctl("import", "--delete", "--atomic", *options, source, "large"),
                  "128 nodes", "nothing was written")
        assert changes_since(cell, "large", before) == []
        ok(cell.lockctl("import", "--delete", source, "large"))
        assert files_in(cell, "large") == wanted
        assert ok(cell.lockctl("ls", "large")).split() == sorted({n.split("/")[0] for n in wanted})
        order = [event["kind"] == "deleted" for event in changes_since(cell, "large", before)
                 if "/was-" not in event["name"]]
        assert order == sorted(order) and order[-1] and not order[0], order


@case("--dry-run names each change, counts as the import does, and writes nothing")
def _():
    with setting() as (cell, source):
        fill(source, OLD)
        assert "create /ls/local/dry/\n" in ok(cell.lockctl("import", "--dry-run", source, "dry"))
        fails(NO_NODE, cell.lockctl("stat", "dry"))
        ok(cell.lockctl("import", source, "dry"))
        fill(source, {"same": "1", "changed": "2", "was-file/x": "2", "was-dir/a/b": "1"})
        before = revision(cell)
        lines = ok(cell.lockctl("import", "--delete", "--dry-run", source, "dry")).splitlines()
        assert [line.replace("/ls/local/dry/", "") for line in lines[:-1]] == [
            "delete was-file", "delete old/deep/f", "delete old/deep/", "delete old/",
            "delete gone", "write  changed", "create was-file/", "create was-file/x"], lines
        assert "dry run" in lines[-1]
        [planned] = lines_of(cell, "import", "--delete", "--dry-run", source, "dry")
        assert planned.pop("changes")[0] == {
            "action": "delete", "name": "/ls/local/dry/was-file", "kind": "file"}
        assert changes_since(cell, "dry", before) == []
        assert lines_of(cell, "import", "--delete", source, "dry") == [planned]


@case("import --delete refuses a missing or empty source, the root and the access lists")
def _():
    with setting() as (cell, source):
        ok(cell.lockctl("put", "-p", "careful/f", "x"))
        fails(USAGE, cell.lockctl("import", "--delete", source, "careful"), "No such file")
        fill(source, {".git/HEAD": "x"})
        fails(USAGE, cell.lockctl("import", "--delete", source, "careful"), "--allow-empty")
        fails(USAGE, cell.lockctl("import", "--delete", "-", "careful", stdin=bytes(10240)),
              "--allow-empty")
        fails(USAGE, cell.lockctl("import", "--allow-empty", source, "careful"), "--delete")
        for name, word in (("/", "root"), ("/ls/test", "root"), ("acl", "access lists")):
            fails(USAGE, cell.admin("import", "--delete", "--allow-empty", source, name), word)
        assert files_in(cell, "careful") == {"f": "x"}
        ok(cell.lockctl("import", "--delete", "--allow-empty", source, "careful"))
        assert ok(cell.lockctl("ls", "careful")) == ""


@case("import --delete leaves out .git, and a plain import says that it doesn't")
def _():
    with setting() as (cell, source):
        files = {".git/HEAD": "x", "module/.git": "gitdir: x", "module/f": "1", ".gitignore": "2"}
        fill(source, files)
        done = cell.lockctl("import", source, "git")
        assert b".git" in done.stderr and ok(done) and files_in(cell, "git") == files
        assert "not imported: .git" in ok(cell.lockctl("import", "--delete", source, "git"))
        assert files_in(cell, "git") == {"module/f": "1", ".gitignore": "2"}


@case("import --delete keeps ephemeral nodes and held locks, with their directories")
def _():
    with setting() as (cell, source), \
            holding(cell, "open", "--ephemeral", "-p", "busy/up/web", "x") as opened:
        opened.line()
        ok(cell.lockctl("put", "busy/up/old", "x"))
        fill(source, {"f": "1"})
        assert lines_of(cell, "import", "--delete", source, "busy")[0]["ephemeral"] == 1
        assert files_in(cell, "busy") == {"f": "1", "up/web": "x"}
        with holding(cell, "lock", "-p", "busy/locks/l") as lock:
            lock.line()
            for name in ("up", "locks"):
                fill(source, {"f": "2", name: "a file"})
                fails(CONFLICT, cell.lockctl("import", "--delete", source, "busy"),
                      f"busy/{name}/", "nothing was written")
            fill(source, {"g": "2"})
            fails(CONFLICT, cell.lockctl("import", "--delete", "--atomic", source, "busy"),
                  "nothing was written")
            assert files_in(cell, "busy")["f"] == "1"
            fails(CONFLICT, cell.lockctl("import", "--delete", source, "busy"), "locks/l:", "held")
            assert files_in(cell, "busy") == {"g": "2", "locks/l": "", "up/web": "x"}


@case("import --delete stays atomic when nodes come and go meanwhile, and spares the new ones")
def _():
    with setting() as (cell, source):
        fill(source, {"a": "1", "vanishes": "1", "reborn": "1", "d/f": "1"})
        ok(cell.lockctl("import", source, "race"))
        before = []

        def meddle():
            ok(cell.lockctl("rm", "race/vanishes", "race/reborn"))
            ok(cell.lockctl("put", "/ls/local/race/reborn", "2", "/ls/local/race/d/late", "2"))
            before.append(revision(cell))

        fill(source, {"b": "1", "c": "1"})
        with Meddler(cell.master(), b"node.txn", meddle) as proxy:
            fails(CONFLICT, cell.lockctl("import", "--delete", source, "race",
                                         endpoints=proxy.address), "race/d:", "repeat")
        assert files_in(cell, "race") == {"b": "1", "c": "1", "d/late": "2", "reborn": "2"}
        assert len({event["revision"] for event in changes_since(cell, "race", before[0])}) == 1


@case("import --delete writes nothing if a right is missing")
def _():
    with setting() as (cell, source):
        fill(source, {"a": "1", "closed/f": "1"})
        ok(cell.lockctl("import", source, "rights"))
        fill(source, {"a": "2"})
        for right in ("--write", "--read"):
            ok(cell.admin("acl", "set", "-r", right, "admins", "rights/closed"))
            fails(DENIED, cell.lockctl("import", "--delete", source, "rights"), "rights/closed",
                  "nothing was written")
            assert ok(cell.lockctl("get", "rights/a")) == "1"


@case("import --delete keeps a file that it may not read, and a large one all if a write fails")
def _():
    with setting() as (cell, source):
        fill(source, {"a": "1", "gone": "1", "hidden": "1"})
        ok(cell.lockctl("import", source, "part"))
        ok(cell.admin("acl", "set", "--read", "admins", "part/hidden"))
        fill(source, {"a": "2", "gone": "1"})
        fails(DENIED, cell.lockctl("import", "--delete", source, "part"), "may not read")
        assert ok(cell.admin("get", "-r", "part")) == "a\t2\ngone\t1\nhidden\t1\n"
        ok(cell.admin("acl", "set", "--write", "admins", "part/a"))
        fill(source, {"a": "3", **{str(number): "" for number in range(200)}})
        fails(DENIED, cell.lockctl("import", "--delete", source, "part"), "not deleted: 1")
        assert ok(cell.lockctl("get", "part/gone")) == "1"


@case("import --delete --atomic writes nothing if a node is created in a surplus directory")
def _():
    with setting() as (cell, source):
        ok(cell.lockctl("mkdir", "-p", "whole/d"))
        fill(source, {"a": "1"})
        with Meddler(cell.master(), b"node.txn",
                     lambda: ok(cell.lockctl("put", "whole/d/late", "1"))) as proxy:
            fails(CONFLICT, cell.lockctl("import", "--delete", "--atomic", source, "whole",
                                         endpoints=proxy.address), "nothing was written")
        assert files_in(cell, "whole") == {"d/late": "1"}


@case("a large import that a quota stops deletes nothing, and says how to make room")
def _():
    with setting() as (cell, source):
        old = {f"old{number}": "1" for number in range(100)}
        fill(source, old)
        ok(cell.lockctl("import", source, "full"))
        ok(cell.root("quota", "--nodes", "100", "full"))
        fill(source, {f"new{number}": "1" for number in range(100)})
        fails(AGAIN, cell.lockctl("import", "--delete", source, "full"), "quota",
              "not deleted: 100", "lockctl rm")
        assert files_in(cell, "full") == old
        fill(source, {"new": "1"})  # One transaction deletes first.
        done = cell.lockctl("import", "--delete", source, "full")
        assert ok(done) and done.stderr == b"", done


def mount(volume, version, files):
    """Lays out a volume as the kubelet does."""
    volume.mkdir(parents=True, exist_ok=True)
    fill(volume / version, files)
    for name in {name.split("/")[0] for name in files} | {"..data"}:
        (volume / name).unlink(missing_ok=True)
        (volume / name).symlink_to(version if name == "..data" else f"..data/{name}")


@case("each file of a mounted ConfigMap is imported once, from its current version")
def _():
    with setting() as (cell, source):
        mount(source / "app", "..1", {"port": "1", "removed": "1"})
        files = {"port": "2", ".env": "2", "tls/ca": "2"}
        mount(source / "app", "..2", files)
        ok(cell.lockctl("import", source / "app", "map"))
        assert files_in(cell, "map") == files
        ok(cell.lockctl("import", "--delete", source, "map"))
        assert files_in(cell, "map") == {f"app/{name}": "2" for name in files}
        assert ok(cell.lockctl("ls", "map/app")).split() == [".env", "port", "tls"]


@case("if a link to the source is replaced meanwhile, the import takes one version or none")
def _():
    with setting() as (cell, source):
        def update(version, deleted=None):
            mount(source, version, {"tls/key": version})
            if deleted is not None:
                shutil.rmtree(source / deleted)

        for folder, key in ((".", "tls/key"), ("..data", "tls/key"), ("tls", "key")):
            command = ("import", "--delete", source / folder, "swap")
            update("..1")
            with Meddler(cell.master(), b"node.stat", lambda: update("..2")) as proxy:
                ok(cell.lockctl(*command, endpoints=proxy.address))
            assert files_in(cell, "swap") == {key: "..1"}, folder
            with Meddler(cell.master(), b"node.stat", lambda: update("..3", "..2")) as proxy:
                fails(OTHER, cell.lockctl(*command, endpoints=proxy.address),
                      "during the import; repeat", "nothing was written")
            assert files_in(cell, "swap") == {key: "..1"}, folder


@case("links that lead out of a volume stay refused")
def _():
    for link, target in (("port", "../..other/port"), ("..data", "../..other"),
                         ("..1/port", "../../..other/port"), ("x", "..data/../../..other/port")):
        with setting() as (cell, source):
            fill(source, {"..other/port": "not in the volume"})
            mount(source / "app", "..1", {"port": "1"})
            (source / "app" / link).unlink(missing_ok=True)
            (source / "app" / link).symlink_to(target)
            fails(USAGE, cell.lockctl("import", source / "app", "outside"), "symbolic link")
            fails(NO_NODE, cell.lockctl("stat", "outside"))


def ttls_in(cell, name):
    return {file: lines_of(cell, "stat", f"{name}/{file}")[0].get("ttl_ms")
            for file in files_in(cell, name)}


@case("an archive keeps times to live and suits other readers; a folder says that it doesn't")
def _():
    with setting() as (cell, source):
        ttls = {"a": 3_600_000, "b": None, "e\u0301" + 150 * "n": 315_360_000_000}
        for name, ttl in ttls.items():
            ok(cell.lockctl("put", "-p", "--ttl", f"{ttl}ms" if ttl else "none", f"ttl/{name}",
                            "x"))
        archive = source.with_name("x.tar")
        done = cell.lockctl("export", "ttl", archive)
        assert ok(done) and not done.stderr, done
        with tarfile.open(archive) as tar:
            assert tar.getnames() == list(ttls)
        assert not run("tar", "-tf", archive).stderr
        ok(cell.lockctl("import", archive, "ttl2"))
        assert ttls_in(cell, "ttl2") == ttls
        ok(cell.lockctl("put", "--ttl", "1d", "/ls/local/ttl2/a", "x", "/ls/local/ttl2/b", "x"))
        assert lines_of(cell, "import", archive, "ttl2")[0]["written"] == 1
        assert ttls_in(cell, "ttl2") == {**ttls, "b": 86_400_000}
        assert lines_of(cell, "import", "--delete", archive, "ttl2")[0]["written"] == 1
        assert ttls_in(cell, "ttl2") == ttls
        for _ in ("written", "unchanged"):
            done = cell.lockctl("-o", "json", "export", "ttl", source)
            assert json.loads(ok(done))["ttl_dropped"] == 2 and b"TTL" in done.stderr, done


@case("without --delete, an import keeps the time to live that a file has in the cell")
def _():
    with setting() as (cell, source):
        ok(cell.lockctl("put", "-p", "--ttl", "1h", "plain/a", "1"))
        fill(source, {"a": "2"})
        ok(cell.lockctl("import", source, "plain"))
        assert lines_of(cell, "stat", "plain/a")[0]["ttl_ms"] == 3_600_000


@case("a time to live that isn't valid refuses the archive")
def _():
    with shared_cell(count=1) as cell:
        for value in ("999", "1h", "-1", "315360000001"):
            data, header = io.BytesIO(), tarfile.TarInfo("f")
            header.pax_headers = {"SCHILY.xattr.user.lockd.ttl_ms": value}
            with tarfile.open(fileobj=data, mode="w", format=tarfile.PAX_FORMAT) as tar:
                tar.addfile(header)
            fails(USAGE, cell.lockctl("import", "-", "invalid", stdin=data.getvalue()), "ttl_ms")


@case("import --delete refuses a source of only directories, unless it deletes only directories")
def _():
    with setting() as (cell, source):
        ok(cell.lockctl("put", "-p", "bare/d/f", "x"))
        fill(source, {"module/.git": "gitdir: x", ".git/HEAD": "ref: x"})
        (source / "lost+found").mkdir()
        mount(source / "map", "..1", {})
        archive = run("tar", "-C", source, "-c", "lost+found", "module", ".git").stdout
        for options in ((), ("--atomic",), ("--dry-run",)):
            for name in (source, source / "map", "-"):
                fails(USAGE, cell.lockctl("import", "--delete", *options, name, "bare",
                                          stdin=archive), "no file", "--allow-empty")
        assert files_in(cell, "bare") == {"d/f": "x"}
        ok(cell.lockctl("rm", "bare/d/f"))
        for name in ("bare/d", "bare"):
            ok(cell.lockctl("put", "--dir", name, "x"))
            fails(USAGE, cell.lockctl("import", "--delete", source, "bare"), "--allow-empty")
            ok(cell.lockctl("put", "--dir", name, ""))
        ok(cell.lockctl("import", "--delete", source, "bare"))
        assert ok(cell.lockctl("ls", "bare")).split() == ["lost+found", "map", "module"]


@case("--delete refuses the folder of a failed export, until an export to it succeeds")
def _():
    with setting() as (cell, source):
        fill(source, {"a": "1", "d/b": "2", "d/c": "4", "e": "3"})
        ok(cell.lockctl("import", source, "half"))
        before, out = files_in(cell, "half"), source.with_name("out")
        (out / "d/c").mkdir(parents=True)
        fails(OTHER, cell.lockctl("export", "half", out), "in the way")
        (out / "d/c").rmdir()
        ok(cell.lockctl("put", "-p", "other-half/a", "1"))
        ok(cell.lockctl("export", "other-half", out))
        archive = shutil.make_archive(str(out), "tar", out)
        for part, name in ((out, "half"), (out / "d", "half/d"), (archive, "half")):
            fails(USAGE, cell.lockctl("import", "--delete", part, name), "export again")
        assert files_in(cell, "half") == before
        for part, name in ((out, "half-folder"), (archive, "half-archive")):
            ok(cell.lockctl("import", part, name))
            assert [node["name"] for node in lines_of(cell, "ls", name)] == ["a", "d", "e"]

        ok(cell.lockctl("export", "half", out))
        assert sorted(path.name for path in out.iterdir()) == ["a", "d", "e"]
        changed = out.stat().st_mtime_ns
        ok(cell.lockctl("export", "half", out))
        assert out.stat().st_mtime_ns == changed
        ok(cell.lockctl("put", "half/surplus", "x"))
        ok(cell.lockctl("import", "--delete", out, "half"))
        assert files_in(cell, "half") == before


@case("on a file system that ignores case, export leaves out a name that would replace another")
def _():
    with setting() as (cell, source):
        fill(source, {"App/x": "1", "Same": "2", "app/x": "3", "app/y": "4", "d/F": "5",
                      "d/e/f": "6", "d/f": "7", "same": "2", "z": "8"})
        ok(cell.lockctl("import", source, "cased"))
        out = source.with_name("out")
        export = ("env", f"LD_PRELOAD={BUILD}/tests/process/ignore_case.so", LOCKCTL, "--endpoints",
                  cell.endpoints, "export", "cased", out)
        for _ in range(2):
            done = run(*export)
            fails(OTHER, done, "out/app: ", "out/d/f: ", "out/same: ", "ignores case")
            assert done.stderr.count(b"\n") == 3, done
            assert {str(path.relative_to(out)): path.read_text() for path in out.rglob("*")
                    if path.is_file()} == {"App/x": "1", "Same": "2", "d/F": "5", "d/e/f": "6",
                                           "z": "8"}
        ok(cell.lockctl("rm", "-r", "cased/app", "cased/d/f", "cased/same"))
        ok(cell.lockctl("put", "cased/d/F", "changed"))
        ok(run(*export))
        assert (out / "d/F").read_text() == "changed"


main()

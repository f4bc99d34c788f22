# SPDX-License-Identifier: Apache-2.0
"""Whole directories: lockctl ls -r, rm -r, export and import."""

import contextlib
import io
import itertools
import json
import os
import pathlib
import signal
import socket
import tarfile
import tempfile
import zipfile

from harness.cell import LOCKCTL, STEADY, Cell, run, shared_cell
from harness.line_proxy import Gate, LineProxy, Meddler
from harness.outcome import fails, ok
from harness.program import Program
from harness.tap import PATIENCE, case, main, wait_for
from harness.terminal import Terminal

USAGE, CONFLICT, NO_NODE, DENIED = 64, 65, 66, 77

PATIENT = ("--timeout", "10m")  # For requests that a Gate holds back.

# Contents and names as people have them.
FILES = {
    "a": b"", "a b": b"one\n", "db/host": b"10.0.0.1", "db.conf": bytes(range(256)) * 1024,
    "db/-r": b"\xef\xbb\xbfbom\r\n", ".hidden/x~": b"\0", "back\\slash": "größe".encode("utf-16"),
    "composed \u00e9": b"1", "decomposed e\u0301": b"2", "deep/" + "x/" * 20 + "y": b"deep",
    "n" * 255: b"long",
}


def json_of(cell, *arguments, **options):
    return json.loads(ok(cell.lockctl("-o", "json", *arguments, **options)))


def names(cell, *arguments):
    return ok(cell.lockctl("ls", "-r", *arguments)).splitlines()


def create(cell, name, kind="file"):
    with cell.client() as client:
        client.call("node.create", name=f"/ls/local/{name}", kind=kind)


@contextlib.contextmanager
def folder():
    with tempfile.TemporaryDirectory(prefix="lockd-test-") as name:
        yield pathlib.Path(name)


def write_files(root, files):
    for name, content in files.items():
        path = root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)


def files_in(root):
    return {path.relative_to(root).as_posix(): path.read_bytes()
            for path in root.rglob("*") if path.is_file()}


def write_tar(path, entries):
    """Writes (name, type, link, content) to a tar archive."""
    with tarfile.open(path, "w") as tar:
        for name, kind, link, content in entries:
            header = tarfile.TarInfo(name)
            header.type, header.linkname, header.size = kind, link, len(content)
            tar.addfile(header, io.BytesIO(content))


def fill(cell, name, files, directories=1):
    """Imports so many small files, in directories."""
    with folder() as root:
        write_tar(root / "x.tar", [
            (f"d{i % directories:05}/f{i:06}", tarfile.REGTYPE, "", b"%d" % i)
            for i in range(files)])
        ok(cell.lockctl("import", root / "x.tar", name, timeout=60))


# ------------------------------------------------------------------------ ls -r

@case("ls -r lists each directory before what is in it, in byte order, with names that it starts")
def _():
    with shared_cell(count=1) as cell:
        ok(cell.lockctl("mkdir", "-p", "list/b/empty"))
        for name in ("b/z", "b.conf", "a", "b/empty.txt", "é"):
            ok(cell.lockctl("put", f"list/{name}", "x"))
        wanted = ["a", "b", "b/empty", "b/empty.txt", "b/z", "b.conf", "é"]
        assert names(cell, "list") == wanted
        assert [f"list/{name}" for name in wanted] == [
            name for name in names(cell) if name.startswith("list/")]
        rows = ok(cell.lockctl("ls", "-l", "--recursive", "list")).splitlines()
        assert [row.split("  ")[-1] for row in rows] == wanted, rows
        rows = ok(cell.lockctl("-o", "table", "ls", "-R", "list")).splitlines()
        assert rows[0].startswith("KIND") and len(rows) == 1 + len(wanted), rows
        objects = [json.loads(line) for line in
                   ok(cell.lockctl("-o", "json", "ls", "-r", "list")).splitlines()]
        assert [each["name"] for each in objects] == wanted
        assert objects[1]["stat"]["kind"] == "directory" and objects[0]["stat"]["size"] == 1
        fails(NO_NODE, cell.lockctl("ls", "-r", "list/none"), "list/none")
        fails(CONFLICT, cell.lockctl("ls", "-r", "list/a"))


@case("ls -r lists large directories and many small ones, as ls does one by one")
def _():
    with shared_cell(count=1) as cell:
        fill(cell, "many/small", 3000, directories=1500)
        fill(cell, "many/large", 2500)
        wanted = ["large", "large/d00000", *(f"large/d00000/f{i:06}" for i in range(2500)), "small"]
        for i in range(1500):
            wanted += [f"small/d{i:05}", f"small/d{i:05}/f{i:06}", f"small/d{i:05}/f{i + 1500:06}"]
        assert names(cell, "many") == wanted


@case("a directory that vanishes while ls -r lists others doesn't end the list")
def _():
    with shared_cell(count=1) as cell:
        with folder() as root:
            write_tar(root / "x.tar", [(f"{i:03}/{k}{200 * 'n'}", tarfile.REGTYPE, "", b"")
                                       for i in range(200) for k in range(5)])
            ok(cell.lockctl("import", root / "x.tar", "vanish"))
        # The list waits for its reader, long before it comes to the last directory.
        with Program(LOCKCTL, "--endpoints", cell.endpoints, "ls", "-r", "vanish") as listing:
            assert listing.line() == "000"
            ok(cell.lockctl("rm", "-r", "vanish/198"))
            found = {"000"}
            while "199" not in found:
                found.add(listing.line())
            rest = listing.process.stdout.read().decode().splitlines()
            assert len(rest) == 5 and listing.process.wait(10 * PATIENCE) == 0, rest
            assert "198" in found and f"197/4{200 * 'n'}" in found
            assert f"198/0{200 * 'n'}" not in found


# ------------------------------------------------------------------------ rm -r

@case("rm -r deletes a file or a directory with everything in it")
def _():
    with shared_cell(count=1) as cell:
        fill(cell, "gone/a", 1200, directories=30)
        ok(cell.lockctl("mkdir", "gone/empty"))
        ok(cell.lockctl("put", "gone-not", "x"))
        done = json_of(cell, "rm", "-r", "gone")
        assert done["deleted"] == 1200 + 30 + 3 and done["failed"] == 0, done
        fails(NO_NODE, cell.lockctl("stat", "gone"))
        fails(NO_NODE, cell.lockctl("rm", "-r", "gone"), "gone")
        assert ok(cell.lockctl("rm", "-rf", "gone")) == ok(cell.lockctl("rm", "-f", "gone")) == ""
        assert "nodes: 1\n" in ok(cell.lockctl("rm", "--recursive", "gone-not"))


@case("rm -r keeps a node whose lock is held, names it, and deletes the others")
def _():
    with shared_cell(count=1) as cell:
        for name in ("a/b", "c"):
            ok(cell.lockctl("mkdir", "-p", f"locked/{name}"))
            ok(cell.lockctl("put", f"locked/{name}/f", "x"))
        arguments = (LOCKCTL, "--endpoints", cell.endpoints)
        with Program(*arguments, "open", "--ephemeral", "locked/up") as opened, \
                Program(*arguments, "lock", "locked/a/b/held") as lock:
            opened.line()
            lock.line()
            errors = fails(CONFLICT, cell.lockctl("rm", "-r", "locked"), "locked/a/b/held")
            assert len(errors.splitlines()) == 1, errors
            assert names(cell, "locked") == ["a", "a/b", "a/b/held"]
            lock.process.send_signal(signal.SIGTERM)
            lock.process.wait(10 * PATIENCE)
        ok(cell.lockctl("rm", "-r", "locked"))


@case("what fits into a transaction is deleted and imported at one moment")
def _():
    with shared_cell(count=1) as cell, folder() as local:
        for count, at_once in ((100, True), (140, False)):
            for number in range(count):
                (local / f"{number}").write_text("x")
            ok(cell.lockctl("import", local, "once/more"))
            listed = [json.loads(line) for line in
                      ok(cell.lockctl("-o", "json", "ls", "-r", "once")).splitlines()]
            assert (len({entry["stat"]["revision"] for entry in listed}) == 1) == at_once, listed
            ok(cell.lockctl("rm", "-r", "once"))
            past = [json.loads(line) for line in
                    ok(cell.lockctl("-o", "json", "history", "-r", "once")).splitlines()]
            deleted = {change["revision"] for change in past[-count - 2:]}
            assert (len(deleted) == 1) == at_once, deleted
        fails(USAGE, cell.lockctl("import", "--atomic", local, "once"), "128 nodes", "nothing")
        fails(NO_NODE, cell.lockctl("stat", "once"))


@case("import --atomic writes nothing if a part is refused")
def _():
    with shared_cell(count=1) as cell, folder() as local:
        ok(cell.lockctl("mkdir", "whole"))
        for name in ("a", "b"):
            (local / name).write_text("x")
        with Meddler(cell.master(), b"node.txn",
                     lambda: create(cell, "whole/b", "directory")) as proxy:
            fails(CONFLICT, cell.lockctl("import", "--atomic", local, "whole",
                                         endpoints=proxy.address), "whole/b", "nothing was written")
        assert names(cell, "whole") == ["b"]


@case("the content of directories is exported to folders and archives, and comes back")
def _():
    with shared_cell(count=1) as cell, folder() as local:
        ok(cell.lockctl("mkdir", "-p", "rich/sub"))
        ok(cell.lockctl("put", "--dir", "/ls/local/rich", "top", "/ls/local/rich/sub", "below"))
        ok(cell.lockctl("put", "rich/sub/f", "x"))
        for target in (local / "folder", local / "a.tar.gz"):
            counts = json_of(cell, "export", "rich", target)
            assert (counts["written"], counts["directories"]) == (3, 1), counts
            assert json_of(cell, "import", target, "copy")["written"] == 3
            assert json_of(cell, "import", target, "copy")["unchanged"] == 3
            assert [ok(cell.lockctl("get", name)) for name in ("copy", "copy/sub", "copy/sub/f")
                    ] == ["top", "below", "x"]
            assert names(cell, "copy") == ["sub", "sub/f"]
            ok(cell.lockctl("rm", "-r", "copy"))
        assert json_of(cell, "export", "rich", local / "folder")["unchanged"] == 3
        ok(cell.lockctl("put", "rich/.lockctl-directory", "x"))
        fails(CONFLICT, cell.lockctl("export", "rich", local / "other"), "contents of directories")


@case("a node that is created while rm -r runs is reported, and the next run deletes it")
def _():
    with shared_cell(count=1) as cell:
        # A small tree is deleted by one transaction, if that is possible.
        for count, sign in ((10, b"node.txn"), (300, b"node.delete")):
            fill(cell, "new", count)
            with Meddler(cell.master(), sign, lambda: create(cell, "new/d00000/late")) as proxy:
                fails(CONFLICT, cell.lockctl("rm", "-r", "new", endpoints=proxy.address),
                      "new/d00000:", "repeat")
            assert names(cell, "new") == ["d00000", "d00000/late"]
            ok(cell.lockctl("rm", "-r", "new"))


@case("rm -r refuses the root of the cell and its access lists")
def _():
    with shared_cell(count=1) as cell:
        lists = names(cell, "acl")
        for name in ("/ls/local", "/ls/test", "/ls/local/"):
            fails(USAGE, cell.admin("rm", "-r", name), "root", "lockctl ls")
        for name in ("acl", "acl/admins", "/ls/test/acl"):
            fails(USAGE, cell.admin("rm", "-r", name), "access lists", "without -r")
        fails(USAGE, cell.admin("rm", "-r", "--if-generation", "1", "x"), "exclusive")
        assert names(cell, "acl") == lists


@case("without some rights, each command names what it leaves out, and does the rest")
def _():
    with shared_cell(count=1) as cell, folder() as root:
        def all_names(name):
            return ok(cell.admin("ls", "-r", name)).splitlines()

        write_files(root / "in", {name: name.encode()
                                  for name in ("open/f", "secret/f", "still/f", "still/hidden")})
        ok(cell.admin("import", root / "in", "closed/t"))
        ok(cell.admin("mkdir", "closed/letterbox"))
        ok(cell.admin("acl", "set", "--write", "admins", "closed"))
        for name in ("closed/t/secret", "closed/t/still/hidden"):
            ok(cell.admin("acl", "set", "--read", "admins", "--write", "admins", name))
        done = cell.lockctl("ls", "-r", "closed/t")
        fails(DENIED, done, "t/secret:")
        assert done.stdout.decode().split() == [
            "open", "open/f", "secret", "still", "still/f", "still/hidden"], done
        fails(DENIED, cell.lockctl("export", "closed/t", root / "out"), "t/secret:",
              "t/still/hidden:")
        assert files_in(root / "out") == {"open/f": b"open/f", "still/f": b"still/f"}
        ok(cell.lockctl("import", root / "out", "closed/t/copy/of"))
        fails(DENIED, cell.lockctl("import", root / "out", "closed/u/v"), "/ls/local/closed/u/v")
        ok(cell.lockctl("rm", "-r", "closed/t/copy"))
        # A directory can be open only for writing.
        ok(cell.admin("acl", "set", "--read", "admins", "closed/letterbox"))
        ok(cell.lockctl("import", root / "out", "closed/letterbox/new"))
        assert all_names("closed/letterbox/new") == ["open", "open/f", "still", "still/f"]
        fails(DENIED, cell.lockctl("rm", "-r", "closed/t"), "t/secret:", "t/still/hidden:")
        assert all_names("closed/t") == ["secret", "secret/f", "still", "still/hidden"]
        ok(cell.admin("rm", "-r", "closed"))


@case("rm -r sends many deletes without waiting for their answers")
def _():
    with shared_cell(count=1) as cell, Gate(cell.master(), b"node.delete") as gate:
        fill(cell, "quick", 300)
        with Program(LOCKCTL, "--endpoints", gate.address, *PATIENT, "rm", "-r", "quick") as rm:
            wait_for("100 deletes", lambda: len(gate.held) >= 100)
            gate.let_pass()
            assert "nodes: 302" in rm.line()


# ------------------------------------------------------------- export and import

@case("what is imported from a folder, tar or zip comes back byte for byte")
def _():
    with shared_cell(count=1) as cell, folder() as root:
        write_files(root / "in", FILES)
        (root / "in" / "empty").mkdir()
        done = json_of(cell, "import", root / "in", "copy/of/folder")
        assert done["written"] == len(FILES) and done["failed"] == 0, done
        ok(cell.lockctl("export", "copy/of/folder", root / "out"))
        assert files_in(root / "out") == FILES and (root / "out" / "empty").is_dir()
        for suffix in ("tar", "tar.gz", "tgz", "tar.bz2", "tar.xz", "tar.zst"):
            path = root / f"x.{suffix}"
            assert json_of(cell, "export", "copy/of/folder", path)["written"] == len(FILES)
            if suffix != "tar.zst":
                with tarfile.open(path) as tar:
                    assert {each.name: tar.extractfile(each).read()
                            for each in tar if each.isfile()} == FILES
            done = json_of(cell, "import", path, "copy/of/folder")
            assert done["unchanged"] == len(FILES) and done["written"] == 0, (suffix, done)
        (root / "-").mkdir()
        tar = run("env", "-C", root, LOCKCTL, "--endpoints", cell.endpoints, "-o", "json", "export",
                  "copy", "-")
        assert json.loads(tar.stderr)["written"] == len(FILES)
        ok(cell.lockctl("import", "-", "copy2", stdin=tar.stdout))
        assert names(cell, "copy2") == names(cell, "copy")
        # libarchive changes other names in zip archives, as the manual says.
        composed = {name: content for name, content in FILES.items()
                    if "\u0301" not in name and "\\" not in name}
        with zipfile.ZipFile(root / "x.zip", "w", zipfile.ZIP_DEFLATED) as archive:
            for name, content in composed.items():
                archive.writestr(zipfile.ZipInfo(name), content)
        ok(cell.lockctl("import", root / "x.zip", "copy3"))
        ok(cell.lockctl("export", "copy3", root / "out3"))
        assert files_in(root / "out3") == composed
        for name in ("copy", "copy2", "copy3"):
            ok(cell.lockctl("rm", "-r", name))


@case("export and import replace files of the same name, keep others, and count what they do")
def _():
    with shared_cell(count=1) as cell, folder() as root:
        write_files(root / "in", {"same": b"1", "new": b"2", "changed": b"3"})
        ok(cell.lockctl("mkdir", "merge"))
        for name in ("same", "changed", "other"):
            ok(cell.lockctl("put", f"merge/{name}", "1"))
        assert json_of(cell, "import", root / "in", "merge") == {
            "written": 2, "unchanged": 1, "directories": 0, "failed": 0}
        assert json.loads(ok(cell.lockctl("-o", "json", "stat", "merge/same")))[
            "stat"]["generation"] == 1
        write_files(root / "out", {"same": b"1", "changed": b"old", "mine": b"m"})
        (root / "out" / "changed").chmod(0o600)
        with Program(LOCKCTL, "--endpoints", cell.endpoints, "open", "--ephemeral", "merge/up",
                     "x") as opened:
            opened.line()
            assert json_of(cell, "export", "merge", root / "out") == {
                "written": 3, "unchanged": 1, "directories": 0, "ephemeral": 1, "failed": 0}
            write_files(root / "up", {"up": b"x"})
            fails(CONFLICT, cell.lockctl("import", root / "up", "merge"), "merge/up: ", "ephemeral")
        assert files_in(root / "out") == {
            "same": b"1", "changed": b"3", "new": b"2", "other": b"1", "mine": b"m"}
        changed = (root / "out" / "changed").stat()
        assert changed.st_mode & 0o777 == 0o600
        (root / "x.tar").touch(0o600)
        ok(cell.lockctl("export", "merge", root / "x.tar"))
        assert (root / "x.tar").stat().st_mode & 0o777 == 0o600
        stat = json.loads(ok(cell.lockctl("-o", "json", "stat", "merge/changed")))["stat"]
        assert int(changed.st_mtime * 1000) == stat["modified_ms"]
        ok(cell.lockctl("rm", "-r", "merge"))


@case("an interrupted import or export goes on, and leaves no incomplete file")
def _():
    with shared_cell(count=1) as cell, folder() as root:
        total, content = 600, 20000 * b"x"
        write_files(root / "in", {f"{i:04}": content + b"%d" % i for i in range(total)})

        def interrupt(number, condition, *arguments):
            """Sends the signal before the last files are done."""
            with Gate(cell.master(), b"halt/05") as gate, \
                    Program(LOCKCTL, "--endpoints", gate.address, *PATIENT, *arguments) as program:
                wait_for("its first files", lambda: gate.held and condition())
                program.process.send_signal(number)
                assert program.process.wait(10 * PATIENCE) == -number

        interrupt(signal.SIGKILL, lambda: cell.lockctl("get", "halt/0000").returncode == 0,
                  "import", root / "in", "halt")
        done = json_of(cell, "import", root / "in", "halt", timeout=60)
        assert done["unchanged"] > 0 and done["written"] > 0, done
        assert done["unchanged"] + done["written"] == total
        interrupt(signal.SIGINT, (root / "out" / "0001").exists, "export", "halt", root / "out")
        found = files_in(root / "out")
        assert 0 < len(found) < total
        assert all(found[name] == content + b"%d" % int(name) for name in found)
        fails(USAGE, cell.lockctl("import", "--delete", root / "out", "halt"), "export again")
        # A killed export can leave this behind, and so a folder that is not complete.
        (root / "out" / ".lockctl-unfinished").write_bytes(b"x")
        fails(USAGE, cell.lockctl("import", root / "out", "halt2"), "interrupted")
        done = json_of(cell, "export", "halt", root / "out", timeout=60)
        assert done["unchanged"] >= len(found) and done["written"] > 0, done
        assert files_in(root / "out") == files_in(root / "in")
        interrupt(signal.SIGTERM, lambda: list(root.glob("x.tar*")), "export", "halt",
                  root / "x.tar.gz")
        assert not list(root.glob("x.tar*"))
        ok(cell.lockctl("rm", "-r", "halt"))


@case("a fail-over interrupts neither an import nor rm -r")
def _():
    with shared_cell(**STEADY) as cell, folder() as root:
        write_tar(root / "x.tar", [(f"{i:05}", tarfile.REGTYPE, "", b"x") for i in range(2000)])

        def survive(*arguments):
            master = cell.master()
            with Meddler(master, b"survive/00900", master.kill) as proxy:
                ok(cell.lockctl(*PATIENT, *arguments, endpoints=proxy.address))
            cell.restart_killed()

        survive("import", root / "x.tar", "survive")
        assert len(names(cell, "survive")) == 2000
        survive("rm", "-r", "survive")
        fails(NO_NODE, cell.lockctl("stat", "survive"))


REFUSED = (
    ("/etc/absolute", tarfile.REGTYPE, "", b"x", "absolute"),
    ("../up", tarfile.REGTYPE, "", b"x", ".."),
    ("a/../../up2", tarfile.REGTYPE, "", b"x", ".."),
    ("soft", tarfile.SYMTYPE, "/etc/passwd", b"", "symbolic link"),
    ("hard", tarfile.LNKTYPE, "fine", b"", "hard link"),
    ("pipe", tarfile.FIFOTYPE, "", b"", "pipe"),
    ("large", tarfile.REGTYPE, "", 262145 * b"x", "256 KiB"),
    ("esc\x1b[2J", tarfile.REGTYPE, "", b"", "control characters"),
    ("c1\x9b2J", tarfile.REGTYPE, "", b"", "control characters"),
    ("n" * 256, tarfile.REGTYPE, "", b"", "255 bytes"),
    ("m/" * 70 + "m", tarfile.REGTYPE, "", b"", "64 names"),
    ("twice", tarfile.REGTYPE, "", b"1", "more than once"),
    ("twice", tarfile.REGTYPE, "", b"2", "more than once"),
    ("file", tarfile.REGTYPE, "", b"", "more than once"),
)


@case("an archive with something that can't be imported writes nothing, and each is named")
def _():
    with shared_cell(count=1) as cell, folder() as root:
        path = root / "x.tar"
        fine = ("fine", tarfile.REGTYPE, "", b"content of mine")
        inside = ("file/inside", tarfile.REGTYPE, "", b"")
        write_tar(path, [fine, inside, *(entry[:4] for entry in REFUSED)])
        lines = fails(USAGE, cell.lockctl("import", path, "refused"), "nothing was written")
        for name, _, _, _, why in REFUSED:
            shown = name.removeprefix("/").replace("\x1b", "\\x1b").replace("\x9b", "\\xc2\\x9b")
            assert any(f"/{shown}: " in line and why in line for line in lines.splitlines()), (
                shown, why, lines)
        assert "\x1b" not in lines and "content of mine" not in lines
        fails(NO_NODE, cell.lockctl("stat", "refused"))
        # Only some are named, unless the user wants all.
        write_tar(path, [(f"../{i}", tarfile.REGTYPE, "", b"") for i in range(50)])
        lines = fails(USAGE, cell.lockctl("import", path, "refused"), "30 more", "--verbose")
        assert lines.count("..;") + lines.count("through ..") == 20, lines
        lines = fails(USAGE, cell.lockctl("-v", "import", path, "refused"))
        assert lines.count("through ..") == 50, lines


@case("a folder with something that can't be imported writes nothing, and each is named")
def _():
    with shared_cell(count=1) as cell, folder() as root:
        write_files(root, {"fine": b"1", "large": 262145 * b"x"})
        (root / "soft").symlink_to("/etc/passwd")
        (root / "broken").symlink_to("nowhere")
        os.mkfifo(root / "pipe")
        (root / os.fsdecode(b"latin\xe9")).write_bytes(b"")
        with socket.socket(socket.AF_UNIX) as listener:
            listener.bind(str(root / "socket"))
            fails(USAGE, cell.lockctl("import", root, "refused"), "large: ", "256 KiB", "soft: ",
                  "broken: ", "pipe: ", "socket: ", "latin\\xe9: ", "nothing was written")
        fails(NO_NODE, cell.lockctl("stat", "refused"))
        # What the cell has is in the way.
        write_files(root / "clash", {"a/b": b"", "c": b""})
        ok(cell.lockctl("mkdir", "-p", "clash/c"))
        ok(cell.lockctl("put", "clash/a", "x"))
        fails(CONFLICT, cell.lockctl("import", root / "clash", "clash"), "clash/a: ", "clash/c: ",
              "nothing was written")
        fails(CONFLICT, cell.lockctl("import", root / "clash", "clash/a"), "it is a file")
        ok(cell.lockctl("rm", "-r", "clash"))


@case("what is no archive, or a damaged one, is refused at once")
def _():
    with shared_cell(count=1) as cell, folder() as root:
        write_tar(root / "x.tar", [(f"{i}", tarfile.REGTYPE, "", 5000 * b"x") for i in range(20)])
        tar = (root / "x.tar").read_bytes()
        for content, why in ((b"secret text\n", "lockctl put"), (b"", "expected a folder"),
                             (tar[:30000], "runcated"), (tar[:5632] + b"?" + tar[5633:], "amaged"),
                             (tar[:1000], "runcated"), (tar[:5 * 5632], "end is missing"),
                             (b"\x1f\x8b\x08" + 500 * b"x", "")):
            (root / "damaged").write_bytes(content)
            errors = fails(USAGE, cell.lockctl("import", root / "damaged", "damaged"), why,
                           "nothing was written")
            assert "secret" not in errors
            fails(USAGE, cell.lockctl("import", "-", "damaged", stdin=content))
        fails(USAGE, cell.lockctl("import", root / "none", "damaged"), "No such file")
        # A file of a terabyte, in a few bytes.
        header = tarfile.TarInfo("huge")
        header.size = 1 << 40
        fails(USAGE, cell.lockctl("import", "-", "damaged", stdin=header.tobuf()), "256 KiB",
              "the rest isn't checked")
        fails(NO_NODE, cell.lockctl("stat", "damaged"))


@case("directories that many files of an archive share count once")
def _():
    with shared_cell(count=1) as cell, folder() as root:
        with open(root / "x.tar", "wb") as tar:
            # These names have the same bytes, so their headers have the same checksum.
            header = tarfile.TarInfo(f"{60 * 'd/'}abcdefghi/f").tobuf(tarfile.USTAR_FORMAT)
            for name in itertools.islice(itertools.permutations(b"abcdefghi"), 66000):
                tar.write(header.replace(b"abcdefghi", bytes(name)))
            tar.write(tarfile.TarInfo("../up").tobuf() + bytes(1024))
        errors = fails(USAGE, cell.lockctl("import", root / "x.tar", "shared", timeout=60),
                       "through ..")
        assert len(errors.splitlines()) == 2, errors


@case("an export that fails leaves an archive that import refuses")
def _():
    with shared_cell(count=1) as cell:
        fill(cell, "cut", 2000)
        master = cell.master()
        with Meddler(master, b"f000900", master.kill) as proxy:
            done = cell.lockctl("--timeout", "5s", "export", "cut", "-", endpoints=proxy.address)
        assert done.returncode != 0 and done.stdout, done.stderr
        assert b"repeat the command" in done.stderr, done.stderr
        size = len(done.stdout) // 512 * 512
        assert size < len(done.stdout), "a reader can't tell that it was cut"
        master.start()
        fails(USAGE, cell.lockctl("import", "-", "cut2", stdin=done.stdout), "runcated")
        done = run("sh", "-c", '"$@" >/dev/full', "sh", LOCKCTL, "--endpoints", cell.endpoints,
                   "export", "cut", "-")
        assert done.returncode != 0 and b"No space left" in done.stderr, done
        ok(cell.lockctl("rm", "-r", "cut"))


@case("export writes nothing outside its folder")
def _():
    with shared_cell(count=1) as cell, folder() as root:
        ok(cell.lockctl("mkdir", "-p", "inside/d"))
        for name in ("d/f", "g"):
            ok(cell.lockctl("put", f"inside/{name}", "new"))
        write_files(root, {"elsewhere/f": b"old", "g": b"old"})
        (root / "out").mkdir()
        (root / "out" / "g").symlink_to(root / "g")
        (root / "out" / "d").symlink_to(root / "elsewhere")
        fails(1, cell.lockctl("export", "inside", root / "out"), "in the way", "out/d:", "out/d/f:")
        assert (root / "out" / "g").read_bytes() == b"new", "one failure stops the others"
        (root / "out" / "d").unlink()
        ok(cell.lockctl("export", "inside", root / "out"))
        assert (root / "elsewhere" / "f").read_bytes() == (root / "g").read_bytes() == b"old"
        assert files_in(root / "out") == {"d/f": b"new", "g": b"new"}
        # Neither a file nor an archive is taken for a folder.
        (root / "file").write_bytes(b"mine")
        fails(1, cell.lockctl("export", "inside", root / "file"), "neither a folder")
        fails(1, cell.lockctl("export", "inside", root / "x.zip"), ".tar.gz")
        fails(1, cell.lockctl("export", "inside", root / "none" / "x.tar"), "No such file")
        fails(CONFLICT, cell.lockctl("export", "inside/g", root / "new"), "lockctl get")
        fails(NO_NODE, cell.lockctl("export", "none", root / "new"), "none")
        assert not (root / "new").exists()
        ok(cell.lockctl("rm", "-r", "inside"))


class Renamer(LineProxy):
    """Shows a directory "zz" of the cell as ".."."""

    def change(self, data, to_replica):
        if to_replica:
            return data.replace(b"/../", b"/zz/").replace(b'/.."', b'/zz"')
        return data.replace(b'"zz"', b'".."')


@case("export doesn't leave its folder for a server that names a directory ..")
def _():
    with shared_cell(count=1) as cell, folder() as root:
        ok(cell.lockctl("mkdir", "-p", "leave/zz"))
        ok(cell.lockctl("put", "leave/zz/f", "x"))
        with Renamer(cell.master()) as proxy:
            assert ok(cell.lockctl("ls", "-r", "leave", endpoints=proxy.address)) == "..\n../f\n"
            fails(1, cell.lockctl("export", "leave", root / "out", endpoints=proxy.address),
                  "out/..")
        assert not (root / "f").exists()


@case("access lists are copied only by their own name")
def _():
    with Cell(1) as cell, folder() as root:
        cell.start()
        ok(cell.lockctl("put", "motd", "x"))
        assert "access lists" in ok(cell.lockctl("export", "/ls/local", root / "all"))
        assert files_in(root / "all") == {"motd": b"x"}
        ok(cell.lockctl("import", root / "all", "/ls/local"))
        ok(cell.lockctl("export", "acl", root / "all" / "acl"))
        fails(USAGE, cell.admin("import", root / "all", "/ls/local"), "access lists")
        # Two lists and a credential.
        assert json_of(cell, "import", root / "all" / "acl", "acl")["unchanged"] == 3


@case("without libarchive, folders work and archives name what is missing")
def _():
    with shared_cell(count=1) as cell, folder() as root:
        (root / "libarchive.so.13").write_bytes(b"no library")
        ok(cell.lockctl("mkdir", "-p", "bare/d"))

        def lockctl(*arguments):
            return run("env", f"LD_LIBRARY_PATH={root}", LOCKCTL, "--endpoints", cell.endpoints,
                       *arguments)

        ok(lockctl("export", "bare", root / "out"))
        ok(lockctl("import", root / "out", "bare"))
        fails(1, lockctl("export", "bare", root / "x.tar"), "libarchive13")
        assert not list(root.glob("x.tar*"))
        (root / "x.tar").write_bytes(b"")
        fails(1, lockctl("import", root / "x.tar", "bare"), "libarchive13")
        ok(cell.lockctl("rm", "-r", "bare"))


@case("on a terminal, a line shows the progress and then goes away")
def _():
    with shared_cell(count=1) as cell, folder() as root, Terminal(cell) as terminal:
        @contextlib.contextmanager
        def slowed(line, result):
            """Types a command of lockctl, and yields a function that lets one request for a file
            pass and returns the line of progress, if there is one.  Then waits for the result."""
            def step():
                gate.let_pass(1)
                terminal.receive(0.1)
                return progress()

            with Gate(cell.master(), b"/file") as gate:
                terminal.type(f"lockctl --endpoints {gate.address} --timeout 10m {line}\n")
                wait_for("its first request", lambda: gate.held)
                yield step
                gate.let_pass()
                terminal.wait_for(result)
            assert not progress(), terminal.screen()

        def progress():
            return next((line for line in terminal.screen() if line.startswith("lockctl: ")), "")

        write_tar(root / "x.tar", [(f"file{i:03}", tarfile.REGTYPE, "", b"x") for i in range(500)])
        with slowed(f"import {root}/x.tar shown", "written") as step:
            assert wait_for("progress", step).startswith("lockctl: import: ")
        # It doesn't wrap, and doesn't disturb the user's next command.
        terminal.resize(columns=20, rows=30)
        with slowed("rm -r shown", "deleted") as step:
            line = wait_for("progress", step)
            assert line.startswith("lockctl: rm: ") and len(line) < 20, line
        with slowed(f"import {root}/x.tar shown2 &", "shown2: files") as step:
            assert not any(step() for _ in range(10)), terminal.screen()
        done = cell.lockctl("rm", "-r", "shown2")
        assert ok(done) and not done.stderr, done


@case("wrong arguments of export and import are explained")
def _():
    with shared_cell(count=1) as cell:
        fails(USAGE, cell.lockctl("export", "x"), "NAME", "FOLDER")
        fails(USAGE, cell.lockctl("import", "x"), "FOLDER", "NAME")
        fails(USAGE, cell.lockctl("import", "x", "y", "z"), "FOLDER", "NAME")
        fails(USAGE, cell.lockctl("import", "/", "/etc"), "/ls/")


main()

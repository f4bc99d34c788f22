# SPDX-License-Identifier: Apache-2.0
"""Regular backups: at followers, through pipes, with retention, verified, and noted by the cell."""

import bz2
import contextlib
import fcntl
import gzip
import json
import lzma
import os
import pathlib
import re
import shlex
import signal
import sqlite3
import subprocess
import tarfile
import time

from harness.cell import LOCKCTL, STEADY, Cell, run, shared_cell
from harness.outcome import fails, ok
from harness.programs import environment
from harness.rpc import RpcError
from harness.tap import Skip, case, main, wait_for
from harness.web import get

ROOT = pathlib.Path(__file__).resolve().parents[3]
USAGE, BAD, MISSING, MAYBE_OLD, AGAIN, DENIED = 64, 65, 66, 74, 75, 77


def verify(*files, **options):
    return run("env", "LOCKD_CA=/none", "LOCKD_ENDPOINTS=:", LOCKCTL, "-o", "json", "backup",
               "--verify", *files, **options)


def content(path, name):
    with sqlite3.connect(f"file:{path}?mode=ro", uri=True) as db:
        return db.execute("SELECT content FROM nodes WHERE path = ?", (name,)).fetchone()[0]


def metric(replica, name):
    return float(re.search(f"^{name} (.*)", get(replica, "/metrics").text, re.MULTILINE)[1])


def noted(replica):
    return metric(replica, "lockd_last_backup_timestamp_seconds")


def shell(replica, script):
    """Runs a script in which `backup` is lockctl backup at the replica's local socket."""
    return run("bash", "-o", "pipefail", "-c", f'cd {replica.cell.folder}; backup() {{ {LOCKCTL} '
               f'--endpoints {replica.local} backup "$@"; }}; {script}', identity={})


def names(folder):
    return sorted(path.name for path in folder.iterdir())


@case("at a follower's local socket, it has the newest write, and no other replica is contacted")
def _():
    with shared_cell(**STEADY) as cell:
        follower, path = cell.followers()[0], cell.folder / "at-follower"
        master = cell.master()
        ok(master.lockctl("put", "newest", "word"))
        accepted = metric(master, "lockd_connections_accepted_total")
        done = follower.lockctl("-v", "backup", path)
        ok(done)
        assert content(path, "newest") == b"word"
        assert metric(master, "lockd_connections_accepted_total") == accepted
        assert f"from replica {follower.number} at unix:" in done.stderr.decode(), done.stderr


@case("nodes: has each file's bytes as a blob, in the tree's order, also in a dumped copy")
def _():
    tree = {"d": None, "d/binary": bytes(range(256)) * 300, "d/e": None, "d/empty": b"",
            "d/nul": b"\0", "d-number": b"17", "d-text": "größer".encode()}
    with Cell(1) as cell:
        replica, path = cell.start(), cell.folder / "backup"
        ok(cell.lockctl("mkdir", "-p", "d/e"))
        for name, data in reversed(tree.items()):
            if data is not None:
                ok(cell.lockctl("put", name, stdin=data))
        ok(replica.lockctl("backup", path))
        with contextlib.closing(sqlite3.connect(path)) as db, sqlite3.connect(":memory:") as copy:
            copy.executescript("\n".join(db.iterdump()))
            for file in (db, copy):
                file.execute("PRAGMA trusted_schema=OFF")
                rows = file.execute("SELECT * FROM nodes WHERE path LIKE 'd%'")
                assert [column[0] for column in rows.description] == [
                    "path", "kind", "size", "revision", "content"]
                assert [(*row[:3], row[4]) for row in rows] == [
                    (name, "directory" if data is None else "file", len(data or b""), data)
                    for name, data in tree.items()]


@case("nodes: files of 1 kB take at most three times their size, and queries take linear time")
def _():
    count, size = 500, 1000
    with Cell(1) as cell:
        replica, path = cell.start(), cell.folder / "backup"
        with cell.client() as client:
            for number in range(count):
                client.read("node.put", name=f"/ls/local/f{number}", content=f"{number:{size}}")
        ok(replica.lockctl("backup", path))
        assert path.stat().st_size <= 3 * count * size, path.stat()
        for tables in ("nodes a", "nodes b JOIN nodes a USING (path)"):
            with contextlib.closing(sqlite3.connect(path)) as db:
                db.set_progress_handler(lambda: True, 100 * count)  # Aborts after this many steps.
                assert db.execute(f"SELECT sum(length(a.content)) FROM {tables} "
                                  "WHERE path LIKE 'f%'").fetchone() == (count * size,)
        path.write_bytes(path.read_bytes().replace(b"value, -size", b"value, +size"))
        fails(BAD, verify(path), "still accepts")


@case("-: standard output has just the file, and a failed write is an error")
def _():
    with shared_cell(**STEADY) as cell:
        replica, scratch = cell.followers()[0], cell.folder / "scratch"
        scratch.mkdir()
        ok(cell.lockctl("put", "large", stdin=b"x" * 200_000))
        done = shell(replica, f"cd /proc; TMPDIR={scratch} backup -")
        assert done.returncode == 0 and b"output contains the cell test" in done.stderr, done
        assert json.loads(ok(verify("-", stdin=done.stdout)))["file_bytes"] == len(done.stdout)
        fails(BAD, verify("-", stdin=done.stdout + b"\n"), "other data follows")
        fails(1, shell(replica, f"TMPDIR={scratch} backup - | true"), "Broken pipe")
        fails(1, shell(replica, "TMPDIR=/none backup - >/dev/full"), "No space left")
        fails(1, shell(replica, "ulimit -f 16; backup scratch/file"), "can't be written")
        fails(1, shell(replica, "mkfifo fifo; backup fifo"), "use - for standard output")
        assert not names(scratch)
        near, far = os.openpty()
        refused = subprocess.run([LOCKCTL, "backup", "-"], stdout=far, stderr=subprocess.PIPE,
                                 env=environment({}), check=False)
        os.close(near)
        os.close(far)
        fails(USAGE, refused, "terminal")

        # Even SIGKILL leaves nothing.  The pipe is full, so lockctl waits.
        with subprocess.Popen([LOCKCTL, "--endpoints", replica.local, "backup", "-"],
                              stdout=subprocess.PIPE,
                              env={**environment({}), "TMPDIR": str(scratch)}) as killed:
            assert killed.stdout.read(6) == b"SQLite"
            killed.kill()
        assert killed.returncode == -signal.SIGKILL and not names(scratch)

    with Cell(1) as new:
        restored = new.replicas[0].lockd("restore", "-", stdin=done.stdout)
        assert restored.returncode == 0, restored


@case("FILE: replaces a backup of the same cell, refuses a store, and keeps anything else")
def _():
    with shared_cell(**STEADY) as cell, Cell(1) as other:
        other.start()
        ours, theirs, folder = cell.replicas[0], other.replicas[0], cell.folder / "nightly"
        folder.mkdir()
        path = folder / "f"
        for name in ("store.db", "store.db-wal", "store.lock", "ballast", "store.db-journal",
                     "tls-peers.pem", "tls-peers.cas"):
            fails(1, theirs.lockctl("backup", theirs.folder / name), "a replica's store")
        for name in ("store.db.backup", "ancestors.backup"):
            ok(theirs.lockctl("backup", theirs.folder / name))
        for form in (("--keep", "2"), ("--group",)):
            for name in ("ancestors", "ancestors/"):
                fails(1, theirs.lockctl("backup", *form, f"{theirs.folder}/{name}"),
                      "a replica uses")
        ok(theirs.lockctl("backup", "--keep", "2", theirs.folder / "store.db.before-upgrade"))
        for _ in range(2):
            ok(theirs.lockctl("backup", other.folder / "store.db"))  # Not in a replica's folder.
        path.touch()  # As from mktemp(1).
        for _ in range(2):
            ok(ours.lockctl("backup", path))
        assert names(folder) == ["f"]
        for _ in range(2):
            good = path.read_bytes()
            done = theirs.lockctl("backup", path)
            assert done.returncode == 0 and b"f-replaced-1" in done.stderr, done
            assert (folder / "f-replaced-1").read_bytes() == good
            ok(ours.lockctl("backup", path))
        assert names(folder) == ["f", "f-replaced-1", "f-replaced-2"]
        for number in (3, 4):
            path.write_text(f"key {number}")
            ok(ours.lockctl("backup", path))
        assert [(folder / f"f-replaced-{n}").read_text() for n in (3, 4)] == ["key 3", "key 4"]
        ok(verify(path))


@case("FILE: neither an older nor a damaged backup displaces a later one")
def _():
    with shared_cell(**STEADY) as cell, Cell(1) as other:
        other.start()
        ours, theirs, folder = cell.replicas[0], other.replicas[0], cell.folder / "order"
        folder.mkdir()
        path, made = folder / "f", []
        for day in ("monday", "tuesday"):
            ok(theirs.lockctl("put", day, "x"))
            ok(theirs.lockctl("backup", path))
            made.append(path.read_bytes())
        monday, tuesday = made
        for occupant, number in ((tuesday, 1), (monday, 2), (tuesday + b"damage", 3)):
            path.write_bytes(occupant)
            ok(ours.lockctl("backup", path))
            assert (folder / f"f-replaced-{number}").read_bytes() == occupant
        assert (folder / "f-replaced-1").read_bytes() == tuesday

        ahead = folder / "ahead"
        ahead.write_bytes(tuesday)
        db = sqlite3.connect(ahead)  # As if the replica had been rolled back.
        db.executescript("UPDATE backup SET value = value + 1000000 WHERE name = 'slot'")
        db.close()
        later = ahead.read_bytes()
        assert b"later writes" in theirs.lockctl("backup", ahead).stderr
        ok(theirs.lockctl("backup", ahead))
        assert [file.read_bytes() for file in folder.glob("ahead-*")] == [later]


@case("--verify names what a file is instead of a backup")
def _():
    with shared_cell(**STEADY) as cell:
        replica, path = cell.replicas[0], cell.folder / "verified"
        made = json.loads(ok(replica.lockctl("-o", "json", "backup", path)))
        found = json.loads(ok(verify(path)))
        assert all(found[name] == made[name] for name in ("cell", "cell_id", "revision")), found
        assert found["file_bytes"] == path.stat().st_size and not found["maybe_old"], found
        good, other = path.read_bytes(), cell.folder / "other"
        with sqlite3.connect(other) as db:
            db.execute("CREATE TABLE backup (name, value)")
        for data, words in ((b"", "empty"), (good[:50], "truncated"), (good[:8192], "truncated"),
                            (good[:-1], "truncated"), (gzip.compress(good[:99]), "gzip"),
                            (bz2.compress(b""), "bzip2"), (lzma.compress(b"", preset=0), "xz"),
                            (other.read_bytes(), "another SQLite file"),
                            (b"text\n", "not a backup"),
                            ((replica.folder / "store.db").read_bytes(), "a replica's store")):
            other.write_bytes(data)
            fails(BAD, verify(other, path), words)
        fails(MISSING, verify(cell.folder / "none"), "No such file")
        fails(1, verify(cell.folder), "folder")
        other.chmod(0)
        fails(DENIED, verify(other), "Permission denied")
        for words in (["--verify"], ["--verify", "--keep", 1, "x"], ["--keep", 0, "x"],
                      ["--keep", 1, "-"], ["--config", "/none", "x"], ["--config", path, "x"]):
            fails(USAGE, replica.lockctl("backup", *words))


@case("--verify accepts the backups of all releases, and finds damage in each copy of a file")
def _():
    with shared_cell(**STEADY) as cell:
        paths = []
        for sample in sorted((ROOT / "tests" / "released").glob("**/*.tar.xz")):
            with tarfile.open(sample) as archive:
                for member in archive:
                    if member.isfile() and member.name.endswith(("backup", "wrapper", "plain")):
                        paths.append(cell.folder / f"{sample.name}-{len(paths)}")
                        paths[-1].write_bytes(archive.extractfile(member).read())
        assert len(ok(verify(*paths)).splitlines()) == len(paths) > 10
        path = next(path for path in paths if path.name.startswith("c09988a"))
        good = path.read_bytes()
        for change, words in (
                ("UPDATE nodes SET content = 'x' WHERE kind = 'file'", "still accepts"),
                ("DELETE FROM state WHERE key = (SELECT max(key) FROM state)", "damaged")):
            path.write_bytes(good)
            with sqlite3.connect(path) as db:
                db.execute(change)
            fails(BAD, verify(path), words)


@case("the unit's command keeps the newest backups by their numbers, and deletes nothing else")
def _():
    unit = (ROOT / "tools" / "packaging" / "debian" / "lockd-backup@.service").read_text()
    with shared_cell(**STEADY) as cell:
        replica, folder = cell.followers()[0], cell.folder / "kept"
        line = re.search(r"^ExecStart=/usr/bin/lockctl (.*)", unit, re.MULTILINE)[1]
        command = shlex.split(line.replace("/etc/lockd/%i.json", str(replica.config_path))
                              .replace("${KEEP}", "2").replace("${DIRECTORY}", str(folder)))
        ok(run(LOCKCTL, *command, identity={}))
        first, = names(folder)
        assert folder.stat().st_mode & 0o77 == 0 == (folder / first).stat().st_mode & 0o77
        cell_id = first.split(".")[3]
        future = f"test.000002.20990101T000000Z.{cell_id}.backup"  # From a wrong clock.
        (folder / first).rename(folder / future)
        others = [f"{first}.gz", "notes", f"other.000001.20200101T000000Z.{cell_id}.backup",
                  f"test.000001.20200101T000000Z.{'0' * 16}.backup"]
        for name in (*others, ".lockctl-unfinished.abcdef"):
            (folder / name).touch()
        ok(run(LOCKCTL, *command, identity={}))
        assert future in names(folder)
        ok(run(LOCKCTL, *command, identity={}))
        kept = [name for name in names(folder) if name not in others]
        assert [name.split(".")[1] for name in kept] == ["000003", "000004"], kept
        before = names(folder)
        assert len(before) == len(others) + 2, before

        config = cell.folder / "full.json"
        config.write_text(json.dumps({"data_dir": "/none", "disk_reserve_mib": 2**32 - 1,
                                      "local_socket": replica.local.removeprefix("unix:")}))
        fails(1, run(LOCKCTL, "backup", "--config", config, "--keep", 1, folder), "leave less free")
        locked = os.open(folder, os.O_RDONLY)
        fcntl.flock(locked, fcntl.LOCK_EX)
        fails(AGAIN, replica.lockctl("backup", "--keep", 1, folder), "another backup")
        os.close(locked)
        assert names(folder) == before


@case("systemd accepts the units for backups")
def _():
    if run("sh", "-c", "command -v systemd-analyze").returncode != 0:
        raise Skip("systemd is not installed")
    with shared_cell(**STEADY) as cell:
        units = []
        for source in (ROOT / "tools" / "packaging" / "debian").glob("lockd-backup@.*"):
            units.append(cell.folder / source.name.replace("@", "@a"))
            units[-1].write_text(source.read_text().replace("/usr/bin/lockctl", str(LOCKCTL)))
        done = run("systemd-analyze", "verify", "--man=no", *units)
        assert len(units) == 2 and done.returncode == 0 and b"lockd-" not in done.stderr, done


@case("only a good backup is noted, also across a restart; a replica that is cut off makes none")
def _():
    with Cell(**STEADY) as cell:
        cell.start()
        replica, folder = cell.followers()[0], cell.folder / "kept"
        ok(shell(replica, "backup - | cat >piped"))
        fails(DENIED, cell.lockctl("backup", "--record", cell.folder / "piped"))
        with replica.connect() as connection:
            try:
                connection.call("cell.backup", stored_age_ms=1)
            except RpcError as error:
                assert error.name == "denied", error
        assert [noted(other) for other in cell.replicas] == [0, 0, 0]
        ok(shell(replica, "backup --record - <piped"))
        recorded, before = noted(replica), time.time()
        assert 0 < recorded < before
        ok(shell(replica, "backup - >redirected"))
        newest = noted(replica)
        assert recorded < newest < time.time()
        ok(shell(replica, "backup --record piped"))
        assert noted(replica) == newest and replica.status()["backup_ms_ago"] > 0
        assert f" min ago, noted by replica {replica.number}\n" in ok(cell.lockctl("status"))
        ok(replica.lockctl("backup", "--keep", 1, folder))
        newest, kept = noted(replica), names(folder)
        assert replica.terminate() == 0
        replica.start()
        assert noted(replica) == newest
        wait_for("the replica's age", lambda: "age_ms" in replica.status())
        ok(cell.admin("backup", cell.folder / "remote"))  # An operator, over TLS.
        assert max(noted(other) for other in cell.replicas) > newest
        newest = noted(replica)

        for other in cell.replicas:
            if other is not replica:
                other.kill()
        fails(AGAIN, replica.lockctl("--timeout", "2s", "backup", "--keep", 1, folder), "cut off")
        fails(MAYBE_OLD, replica.lockctl("--timeout", "4s", "backup", cell.folder / "old"),
              "cut off")
        assert json.loads(ok(verify(cell.folder / "old")))["maybe_old"]
        fails(MAYBE_OLD, replica.lockctl("backup", "--record", cell.folder / "old"))
        assert noted(replica) == newest and names(folder) == kept

        replica.kill()
        (replica.folder / "last-backup").write_text(f"{int(time.time() + 86400) * 1000:020}\n")
        replica.start()
        assert noted(replica) == 0, "a wrong clock hides that backups have stopped"


@case("rare heartbeats don't keep a healthy cell from making a good backup")
def _():
    with Cell(1, plain=True, heartbeat_ms=60000, master_lease_ms=600000) as cell:
        ok(cell.start().lockctl("backup", cell.folder / "backup"))


@case("a master that has lost its majority, but hasn't noticed, makes no good backup")
def _():
    with Cell(master_lease_ms=600000) as cell:
        master = cell.start()
        for follower in cell.followers():
            follower.kill()
        fails(MAYBE_OLD, master.lockctl("--timeout", "4s", "backup", cell.folder / "old"))


main()

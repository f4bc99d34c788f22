# SPDX-License-Identifier: Apache-2.0
"""Recovery: `lockd recover` and `restore` start a new cell, a copied store is refused until it
is adopted, and a damaged replica fetches its state from the others."""

import os
import re
import shutil
import sqlite3
import struct
import time

from harness import web, znodes
from harness import zookeeper as zk
from harness.cell import LOCKCTL, LOCKD, LOCKDUMP, Cell, run
from harness.outcome import ok
from harness.program import Program
from harness.rpc import RpcError
from harness.sessions import Session
from harness.tap import case, main, wait_for

NAME = "/ls/local/f"
LOCK = "/ls/local/lock"


def command(replica, *words):
    """Runs lockd; returns (exit status, output)."""
    done = replica.lockd(*words)
    return done.returncode, (done.stdout + done.stderr).decode()


def refusal(function):
    """The name of the error that the call must raise."""
    try:
        function()
    except RpcError as error:
        return error.name
    raise AssertionError("it was not refused")


def fill(cell):
    """Writes a file and acquires a lock; returns the session and the token."""
    with cell.client() as client:
        client.read("node.put", name=NAME, content="precious")
    session = Session(cell.addresses, lease_ms=60000)
    return session, session.acquire(LOCK)


def check_new_cell(replica, session, token):
    """Starts the replica as a new cell and checks what must hold after recover and restore: files
    have survived, sessions have not, numbers continue above the old ones, and for a while no
    lock is granted.  Returns the replica's status."""
    replica.start()
    wait_for("a serving master", lambda: (replica.status() or {}).get("serving"), 20)
    with replica.connect() as connection:
        assert connection.call("node.get", name=NAME)["content"] == "precious"
        assert refusal(lambda: connection.call(
            "session.keepalive", session=session.credential)) == "session_expired"
        new = connection.call("node.put", name=NAME, content="precious")
        assert new["revision"] > token, (new, token)
        # The old cell may have joined a group since, and been raised to the line.
        assert new["revision"] > (int(time.time() - 600) << 21) + (1 << 46), new
    again = Session([replica.client], lease_ms=60000)
    name = refusal(lambda: again.call("lock.acquire", name=LOCK, create=True, wait_ms=0))
    assert name in ("locked", "lock_delay"), name
    done = run(LOCKCTL, "--endpoints", replica.client, "locks")
    assert done.returncode == 0 and b"no lock is granted for" in done.stderr, done
    health = run(LOCKCTL, "--endpoints", replica.client, "health")
    assert health.returncode == 1 and b"weak: no lock is granted for" in health.stdout, health
    again.close_connection()
    # `lockctl -v` explains why even a free lock is not granted.
    with Program(LOCKCTL, "--endpoints", replica.client, "-v", "lock", "free") as waiting:
        next(line for line in waiting.process.stderr if b"a restored cell grants no lock" in line)
    return replica.status()


def change_sum(path, change):
    """Damages the first row of the state, or undoes that."""
    with sqlite3.connect(path) as store:
        store.execute(f"UPDATE state SET sum = sum {change} WHERE key = "
                      "(SELECT min(key) FROM state)")
    store.execute("PRAGMA wal_checkpoint(TRUNCATE)")
    store.close()


def back_up(replica, path, ahead_ms=0):
    """Writes the same file as `lockctl backup`, from the store of a stopped replica."""
    copy = path.with_suffix(".copy")
    shutil.copy(replica.folder / "store.db", copy)
    if (replica.folder / "store.db-wal").exists():
        shutil.copy(replica.folder / "store.db-wal", f"{copy}-wal")
    store = sqlite3.connect(copy)
    applied = store.execute("SELECT value FROM meta WHERE id = 5").fetchone()[0]
    slot, position, digest, number = struct.unpack(">QIQQ", applied[:28])
    backup = sqlite3.connect(path)
    backup.executescript(f"""
        PRAGMA application_id = {0x6c6b6270}; PRAGMA user_version = 1;
        CREATE TABLE backup (name TEXT PRIMARY KEY, value) WITHOUT ROWID;
        CREATE TABLE state (key BLOB PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID;""")
    backup.executemany("INSERT INTO backup VALUES (?, ?)", [
        ("cell", replica.cell.name), ("slot", slot), ("position", position),
        ("digest", f"{digest:016x}"), ("made_ms", int(time.time() * 1000) + ahead_ms)])
    backup.executemany("INSERT INTO state VALUES (?, ?)", store.execute(
        "SELECT key, value FROM state WHERE copy = ? ORDER BY key", (number,)))
    backup.commit()
    backup.close()
    store.close()


@case("recover: one replica of a cell that lost its majority starts as a new cell")
def _():
    with Cell() as cell:
        cell.start()
        session, token = fill(cell)
        cell.wait_settled()
        first, second, third = cell.replicas
        status, text = command(first, "recover", "--force")
        assert status == 1 and "still has a master" in text, text
        second.kill()
        third.kill()
        status, text = command(first, "recover", "--force")
        assert status == 1 and "another process" in text, text
        first.kill()
        third.wipe()

        status, text = command(first, "recover")
        assert status == 1 and "While a majority can still be started" in text, text
        old = first.folder / "store.db"
        before = old.stat().st_ino
        status, text = command(first, "recover", "--force")
        assert status == 0, text
        for words in ("What was written after that is lost", "Ended: all 1 sessions",
                      "first 60 s", "can't come back", "lockd init --join", "store.db.before"):
            assert words in text, (words, text)
        assert (first.folder / "store.db.before").stat().st_ino == before

        status = check_new_cell(first, session, token)
        session.close_connection()
        # Another old replica still belongs to the old cell, and has no majority there.
        second.start(wait=False)
        wait_for("the refusal", lambda: "peer.refuse" in second.log())
        assert cell.find_master([second]) is None
        assert first.status()["cell_id"] == status["cell_id"]
        assert first.status()["serving"]


@case("recover: a read replica that is left behind is orphaned, and its host can rejoin")
def _():
    with Cell(count=1) as cell:
        cell.start()
        first, left = cell.replicas[0], cell.new_replica(2)
        ok(cell.root("member", "add", "--read-replica", "2", left.peer))
        cell.join(left)
        ok(cell.lockctl("put", NAME, "old"))
        cell.wait_settled()
        for replica in cell.replicas:
            replica.terminate()
        ok(first.lockd("recover", "--force"))
        (first.folder / "ancestors").unlink()  # With it, the replica would be an orphan at once.
        first.start()
        clock = cell.folder / "clock"
        clock.write_bytes(bytes(16))
        left.start(under=("env", f"LOCKD_TEST_CLOCK={clock}",
                          f"LD_PRELOAD={LOCKD.parents[1]}/tests/process/paused_clock.so"))
        wait_for("the refusal", lambda: "peer.refuses" in left.log())
        with left.connect() as connection:
            assert connection.call("node.get", name=NAME, level="sequential")["content"] == "old"
        with open(clock, "r+b") as file:
            file.write(struct.pack("q", -20 * 10**9))
        wait_for("the orphan", lambda: (left.status() or {}).get("orphaned") == "refused")
        with left.connect() as connection:
            assert refusal(lambda: connection.call(
                "node.get", name=NAME, level="sequential")) == "too_old"
            assert connection.call("node.get", name=NAME, level="stale")["content"] == "old"
        for endpoints, status in ((left.client, 2), (f"{left.client},{first.client}", 1)):
            done = cell.lockctl("health", endpoints=endpoints)
            assert done.returncode == status and b"lockd recover" not in done.stdout, done
            assert f"replica 2 at {left.peer} is orphaned".encode() in done.stdout, done
        assert web.get(left, "/readyz").status == 503
        assert web.metrics(left)["lockd_orphaned"] == 1
        assert left.log().count("replica.orphaned") == 1

        left.kill()
        left.wipe()
        new = cell.new_replica(3)
        new.peer = left.peer
        cell.replicas = [first]
        ok(cell.root("member", "add", "3", new.peer))
        assert "orphaned" not in cell.join(new).status()


@case("restore: lists the credentials that it may revive, and revokes all on request")
def _():
    with Cell(count=1) as cell:
        cell.start()
        replica, backup = cell.replicas[0], cell.folder / "backup"
        secret = cell.folder / "web.credential"
        ok(cell.admin("credential", "create", "--file", secret, "web%s"))
        for number in range(20):
            ok(cell.admin("put", f"acl/credentials/{2**64 - 1 - number:x}", f"x sha256:{0:064}"))
        ok(cell.admin("put", "acl/credentials/notes", "not a credential"))
        ok(cell.root("backup", backup))
        for options, status in (((), 0), (("--revoke-credentials",), 77)):
            replica.terminate()
            replica.wipe()
            text = ok(replica.lockd("restore", backup, *options))
            for words in ("(22):", "  web%s\n", "and 2 more",  # The harness has a credential too.
                          "revoked all" if options else "are undone"):
                assert words in text, (words, text)
            replica.start()
            done = run(LOCKCTL, "--endpoints", replica.local, "--credential", secret, "whoami",
                       identity={})
            assert done.returncode == status, done
        assert ok(cell.admin("get", "acl/credentials/notes")) == "not a credential"
        replica.terminate()
        assert "redential" not in ok(replica.lockd("recover", "--force"))


@case("restore: two restores of a backup that is ahead of the clock start at different revisions")
def _():
    with Cell(count=1) as cell:
        cell.start()
        replica, backup = cell.replicas[0], cell.folder / "backup"
        revision = (int(time.time() + 86400) << 21) + (1 << 46)  # Tomorrow's line.
        ok(cell.admin("group", "create", "prod"))
        ok(cell.admin("group", "add", cell.endpoints, "--above", revision))
        ok(cell.root("backup", backup))
        replica.terminate()
        for _ in range(2):
            replica.wipe()
            text = ok(replica.lockd("restore", backup))
            first = int(re.search(r"went from \d+ to (\d+)", text)[1])
            assert first > revision
            revision = first


@case("restore: the clock of the backup's cell may be ahead, although that cell is new")
def _():
    with Cell(count=1) as cell:
        cell.start()
        replica, backup = cell.replicas[0], cell.folder / "backup"
        ok(cell.admin("group", "create", "prod"))
        ok(cell.admin("group", "add", cell.endpoints, "--above",
                      (int(time.time() + 50) << 21) + (1 << 46)))
        replica.terminate()
        back_up(replica, backup, ahead_ms=50000)
        replica.wipe()
        old, new = re.search(r"went from (\d+) to (\d+)",
                             ok(replica.lockd("restore", backup))).groups()
        assert int(new) > int(old) + 1_000_000


@case("restore: a backup from a slow clock doesn't put the zxid ahead of later restores")
def _():
    with Cell(count=1, zookeeper=True) as cell:
        replica, zxids = cell.start(), []
        with znodes.connect(replica) as client:
            client.ok(zk.create("/saved"))
        replica.terminate()
        ok(replica.lockd("recover", "--force"))
        back_up(replica, cell.folder / "slow", ahead_ms=-3600_000)
        back_up(replica, cell.folder / "right")
        for backup in "slow", "right":
            replica.wipe()
            ok(replica.lockd("restore", cell.folder / backup))
            replica.start()
            cell.master()
            zxids.append(int(zk.word(replica.zookeeper, "srvr").split("Zxid: ")[1].split()[0], 16))
            replica.terminate()
        assert zxids[0] < zxids[1] + (60 << 21), zxids  # As if a minute had passed.


@case("restore: a cell restored twice from the same backup never repeats a revision")
def _():
    with Cell(count=1) as cell:
        cell.start()
        replica = cell.replicas[0]
        session, token = fill(cell)
        replica.terminate()
        backup = cell.folder / "backup"
        back_up(replica, backup)
        status, text = command(replica, "restore", backup)
        assert status == 1 and "there is a store already" in text, text

        revision = 0
        for _ in range(2):
            replica.wipe()
            time.sleep(1.0)  # The new revisions begin with the second of the restore.
            status, text = command(replica, "restore", backup)
            assert status == 0 and "starts as a new cell" in text, text
            now = check_new_cell(replica, session, max(token, revision))
            assert now["revision"] > revision
            revision = now["revision"]
            replica.kill()
        session.close_connection()

        replica.wipe()
        for sql in ("UPDATE state SET value = x'01' WHERE key = (SELECT max(key) FROM state)",
                    "DELETE FROM state", "UPDATE backup SET value = 7 WHERE name = 'digest'",
                    "DELETE FROM backup", "PRAGMA application_id = 1"):
            bad = cell.folder / "bad"
            shutil.copy(backup, bad)
            with sqlite3.connect(bad) as database:
                database.execute(sql)
            database.close()
            status, text = command(replica, "restore", bad)
            assert status == 1 and "backup" in text, (sql, text)
            assert not (replica.folder / "store.db").exists()


@case("recover: of a store without its state, the message leads to the one before the repair")
def _():
    with Cell() as cell:
        cell.start()
        with cell.client() as client:
            client.read("node.put", name=NAME, content="precious")
        cell.wait_settled()
        first = cell.replicas[0]
        for replica in cell.replicas:
            replica.terminate()
        change_sum(first.folder / "store.db", "+ 1")
        status, output = command(first, "recover", "--force")
        assert status == 1 and "lockdump --copy" in output, output
        assert "store.db.before" not in output, output
        first.start()  # It repairs the store, and waits in vain for the others' state.
        first.terminate()
        status, output = command(first, "recover", "--force")
        assert status == 1 and f"{first.folder}/store.db.before is " in output, output

        # As the message says.
        saved = cell.folder / "saved"
        saved.mkdir()
        shutil.copy(first.folder / "store.db.before", saved / "store.db")
        done = run(LOCKDUMP, "--copy", saved, cell.folder / "out.db")
        assert done.returncode == 1 and b"the copy has the rest" in done.stderr, done
        with sqlite3.connect(cell.folder / "out.db") as copy:
            rows = copy.execute("SELECT node, substr(value, -8) FROM nodes").fetchall()
        assert any('"f"' in node and value == b"precious" for node, value in rows), rows
        change_sum(saved / "store.db", "- 1")  # Perhaps only the disk had read it wrongly.
        first.write_config(data_dir=str(saved))
        status, output = command(first, "recover", "--force")
        assert status == 0, output
        first.start()
        wait_for("a serving master", lambda: (first.status() or {}).get("serving"), 20)
        with first.connect() as connection:
            assert connection.call("node.get", name=NAME)["content"] == "precious"


@case("a cell of one that lost its WAL in a crash is refused, and recover keeps tokens growing")
def _():
    with Cell(count=1) as cell:
        cell.start()
        replica = cell.replicas[0]
        wal = replica.folder / "store.db-wal"
        session, token = fill(cell)
        replica.terminate()
        wal.unlink()  # After a clean stop it isn't needed.
        replica.start()
        replica.kill()
        wal.unlink()
        replica.start(wait=False)
        assert replica.wait_exit() == 1
        assert "store.db-wal is missing" in replica.log(), replica.log()
        assert run(LOCKDUMP, replica.folder).returncode == 1
        status, text = command(replica, "recover", "--force")
        assert status == 0, text
        check_new_cell(replica, session, token)
        session.close_connection()


@case("a replica stops when its WAL is deleted, and has lost nothing at its next start")
def _():
    with Cell(count=1) as cell:
        cell.start()
        replica = cell.replicas[0]
        with cell.client() as client:
            client.read("node.put", name=NAME, content="precious")
        (replica.folder / "store.db-wal").unlink()
        assert replica.wait_exit() == 1
        replica.start()
        with cell.client() as client:
            assert client.call("node.get", name=NAME)["content"] == "precious"


@case("a rescued store is named instead of salvaging without it, and survives the next rescue")
def _():
    with Cell(count=1) as cell:
        cell.start()
        replica = cell.replicas[0]
        store, rescued = replica.folder / "store.db", replica.folder / "store.db.rescued"
        with cell.client() as client:
            client.read("node.put", name=NAME, content="precious")
        store.unlink()
        assert replica.wait_exit() == 1
        for words in (("recover", "--force"), ("recover", "--force", "--salvage"), ("adopt",), ()):
            status, text = command(replica, *words)
            assert status == 1 and "store.db.rescued" in text and "--salvage" not in text, text
        first = rescued.read_bytes()
        shutil.copy(rescued, store)
        assert command(replica, "adopt")[0] == 0
        replica.start()
        with cell.client() as client:
            assert client.call("node.get", name=NAME)["content"] == "precious"
        store.unlink()
        assert replica.wait_exit() == 1
        assert (replica.folder / "store.db.rescued.1").read_bytes() == first != rescued.read_bytes()

        rescued.unlink()
        status, text = command(replica, "recover", "--force", "--salvage")
        assert status == 0 and "store.db.before-wal" in text, text
        assert "store.db.before," not in text and (replica.folder / "store.db.before-wal").exists()
        (replica.folder / "store.db.rescued.1").rename(rescued)
        status, text = command(replica, "recover", "--force")
        assert status == 0 and "store.db.rescued wasn't used" in text, text


@case("recover --salvage: lists what is lost, and keeps the damaged store as it is")
def _():
    with Cell(count=1) as cell:
        cell.start()
        replica = cell.replicas[0]
        with cell.client() as client:
            client.call("node.put", name="/ls/local/victim", content="unlucky" * 10)
        session, token = fill(cell)
        replica.terminate()
        store = replica.folder / "store.db"
        damaged = bytearray(store.read_bytes().replace(b"unlucky", b"UNLUCKY"))
        damaged[:8192] = bytes(8192)  # The header, the schema and the table meta.
        store.write_bytes(damaged)
        status, text = command(replica, "recover", "--force")
        assert status == 1 and "lockd recover --salvage" in text, text
        status, text = command(replica, "recover", "--salvage", "--force")
        assert status == 0 and "Lost: victim\n" in text, text
        assert (replica.folder / "store.db.before").read_bytes() == damaged
        check_new_cell(replica, session, token)
        session.close_connection()


def kept_stores(replica):
    return {path.name.removeprefix("store.db.before"): path.read_bytes()
            for path in replica.folder.glob("store.db.before*")}


@case("recover: every earlier store stays with its WAL, also after an interrupted run")
def _():
    with Cell(count=1) as cell:
        cell.start()
        replica = cell.replicas[0]
        with cell.client() as client:
            client.call("node.put", name=NAME, content="precious")
        replica.kill()
        store = replica.folder / "store.db"
        first, wal = store.read_bytes(), (replica.folder / "store.db-wal").read_bytes()
        status, text = command(replica, "recover", "--force")
        assert status == 0 and "store.db.before.N" not in text, text
        second = store.read_bytes()
        shutil.copytree(replica.folder, cell.folder / "recovered",
                        ignore=shutil.ignore_patterns("*.sock"))
        # The links that a crash leaves after each step, and the files that it has deleted.
        numbered = [(".before", ".before.1"), (".before-wal", ".before.1-wal")]
        for links, deleted in (([], []), ([(".before-wal", "-wal")], []), (numbered[:1], []),
                               (numbered, []), (numbered, [".before-wal"]),
                               (numbered + [("", ".before")], [".before-wal"])):
            shutil.rmtree(replica.folder)
            shutil.copytree(cell.folder / "recovered", replica.folder)
            for name, link in links:
                (replica.folder / f"store.db{link}").unlink(missing_ok=True)
                os.link(f"{store}{name}", f"{store}{link}")
            for name in deleted:
                os.unlink(f"{store}{name}")
            status, text = command(replica, "recover", "--salvage", "--force")
            assert status == 0, text
            assert kept_stores(replica) == {"": second, ".1": first, ".1-wal": wal}, links
            assert "store.db.before.N" in text, text
        third = store.read_bytes()
        assert command(replica, "recover", "--force")[0] == 0
        assert kept_stores(replica) == {"": third, ".1": first, ".1-wal": wal, ".2": second}
        replica.start()
        with cell.client() as client:
            assert client.call("node.get", name=NAME)["content"] == "precious"


@case("recover --salvage: a log that begins with slot 1 replaces damaged tables")
def _():
    with Cell(count=1) as cell:
        cell.start()
        replica = cell.replicas[0]
        session, token = fill(cell)
        replica.terminate()
        with open(replica.folder / "store.db", "r+b") as store:
            store.seek(3 * 4096)  # The root of the table state, which is its only page.
            store.write(bytes(4096))
        status, text = command(replica, "recover", "--salvage", "--force")
        assert status == 0 and "Lost:" not in text, text
        check_new_cell(replica, session, token)
        session.close_connection()


@case("restore: a wrong file is refused with its reason, and without its name if it is missing")
def _():
    with Cell(1) as cell:
        replica = cell.replicas[0]
        for file, words in (("/none/\x1b[31m", "opened: No such file"),
                            (cell.folder, "this is a folder"),
                            (replica.config_path, "this is not a backup")):
            status, output = command(replica, "restore", file)
            assert status == 1 and words in output and "\x1b" not in output, output


@case("adopt: a copied store is refused until it is adopted")
def _():
    with Cell(count=1) as cell:
        cell.start()
        replica = cell.replicas[0]
        replica.terminate()
        aside = cell.folder / "aside"
        replica.folder.rename(aside)
        aside.rename(replica.folder)
        replica.start()  # A store moved within the file system is accepted.
        replica.terminate()
        shutil.copytree(replica.folder, aside, ignore=shutil.ignore_patterns("*.sock"))
        replica.wipe()
        shutil.copytree(aside, replica.folder)
        replica.start(wait=False)
        assert replica.wait_exit() == 1
        assert "lockd adopt" in replica.log(), replica.log()
        status, text = command(replica, "adopt")
        assert status == 0, text
        replica.start()


@case("a replica with a damaged state fetches it from the others, and stays a member")
def _():
    with Cell() as cell:
        cell.start()
        with cell.client() as client:
            for number in range(50):
                client.read("node.put", name=f"{NAME}{number}", content="x" * 1000)
        cell.wait_settled()
        replica = cell.followers()[0]
        replica.terminate()
        store = sqlite3.connect(replica.folder / "store.db")
        store.execute("UPDATE state SET sum = sum + 1 WHERE key = (SELECT max(key) FROM state)")
        store.commit()
        store.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        store.close()
        replica.start(wait=False)
        wait_for("store.mended in the log", lambda: "store.mended" in replica.log(), 20)
        replica.wait_ready()
        cell.wait_settled(40)
        assert "replica.anew" in replica.log()
        assert replica.terminate() == 0, "SIGTERM is ignored after the repair"


@case("a replica that fetches a state keeps its certificates and audit log if their files are bad")
def _():
    for broken in ("replica.pem", "logs"):
        with Cell() as cell:
            cell.start()
            replica, *others = cell.replicas
            replica.terminate()
            (cell.folder / "logs").mkdir()
            files = replica.config()["tls"]
            files = {**files, "cert": str(shutil.copy(files["cert"], cell.folder / "replica.pem"))}
            replica.write_config(tls=files, peer_tls=files,
                                 audit={"file": str(cell.folder / "logs" / "audit")})
            store = sqlite3.connect(replica.folder / "store.db")
            store.execute("UPDATE state SET sum = sum + 1 WHERE key = (SELECT max(key) FROM state)")
            store.commit()
            store.execute("PRAGMA wal_checkpoint(TRUNCATE)")
            store.close()
            for other in others:
                other.pause()
            replica.start(wait=False)
            wait_for("its ports", replica.status, 20)
            restarts = replica.log().count("replica.anew")
            (cell.folder / broken).rename(cell.folder / "elsewhere")
            for other in others:
                other.resume()
            wait_for("the restart", lambda: replica.log().count("replica.anew") > restarts, 40)
            wait_for("equal states", lambda: replica.trouble() or cell.settled(), 40)
            assert replica.terminate() == 0, replica.log()[-500:]


@case("a majority serves although only the replica with a damaged state has the last writes")
def _():
    with Cell() as cell:
        cell.start()
        cell.wait_settled()
        behind, lost = cell.followers()
        ahead, = set(cell.replicas) - {behind, lost}
        behind.terminate()
        with cell.client() as client:
            for number in range(50):
                client.read("node.put", name=NAME, content=str(number))
        lost.terminate()
        ahead.terminate()
        change_sum(ahead.folder / "store.db", "+ 1")
        ahead.start(wait=False)
        behind.start()
        cell.master()  # Either replica may win, because `ahead` can fetch the state first.
        assert "store.mended" in ahead.log()
        with cell.client() as client:
            assert client.read("node.get", name=NAME)["content"] == "49"


@case("init --join: a joining replica waits to be added, and founds no cell")
def _():
    with Cell(count=2) as cell:
        first, second = cell.replicas
        first.write_config(peers={"1": first.peer})
        first.init()
        first.start()
        status, text = command(second, "init", "--join")
        assert status == 0 and "lockctl member add 2" in text, text
        second.start(wait=False)
        wait_for("joining in the log", lambda: "joining" in second.log(), 30)
        assert second.status()["role"] != "master"


main()

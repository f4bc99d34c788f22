# SPDX-License-Identifier: Apache-2.0
"""The advice of `lockd init`, `adopt`, `recover` and `restore` works.

test_advice_group_restore.py has their advice about groups."""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import re
import shutil
import sqlite3
import struct

from harness.advice import command, obey, told
from harness.cell import FIRM, STEADY, Cell, Replica
from harness.certificates import Authority
from harness.outcome import fails, ok
from harness.programs import BUILD, LOCKD, run
from harness.protection import ADMIN
from harness.tap import case, main, wait_for

PATIENT = {**STEADY, "heartbeat_ms": 400}  # A starting replica awaits its members for 4 s.


def start_as_told(replica: Replica, said: str) -> None:
    """The harness runs the very command that the message has."""
    assert command(said, "lockd --config") == f"lockd --config {replica.config_path}", said
    replica.start()


def fill(cell: Cell) -> Replica:
    """Starts the cell, writes a file, and saves it as `backup`.  Returns the first replica."""
    cell.start()
    ok(cell.lockctl("put", "motd", "precious"))
    ok(cell.admin("backup", cell.folder / "backup"))
    cell.wait_settled()
    return cell.replicas[0]


def check_data(cell: Cell) -> None:
    cell.restart_killed()
    assert ok(cell.lockctl("get", "motd")) == "precious"


def wait_for_voters(cell: Cell, count: int) -> None:
    wait_for(f"{count} voters", lambda: f"{count} voters".encode() in cell.admin("health").stdout,
             20)


def damage(replica: Replica, *statements: str) -> None:
    with contextlib.closing(sqlite3.connect(replica.folder / "store.db")) as store:
        store.executescript(";".join((*statements, "PRAGMA wal_checkpoint(TRUNCATE)")))


def restore(replica: Replica, *options: str) -> str:
    replica.terminate()
    replica.wipe()
    return ok(replica.lockd("restore", replica.cell.folder / "backup", *options))


def add_replica(cell: Cell, number: int) -> None:
    new = cell.new_replica(number)
    cell.replicas.append(new)
    new.write_config()
    ok(new.lockd("init", "--join"))
    ok(cell.admin("member", "add", number, new.peer))
    new.start()
    wait_for_voters(cell, len(cell.replicas))


@case("no second cell is made beside a master; the host joins its cell instead")
def _() -> None:
    with Cell(3, **STEADY) as cell:
        fill(cell)
        master, (one, other) = cell.master(), cell.followers()
        backup = cell.folder / "backup"
        one.terminate()
        said = told(fails(1, one.lockd("recover", "--force")), "the cell still has a master, acc")
        assert master.peer in said or other.peer in said, said
        one.write_config(peers={str(each.number): each.peer for each in (one, other)})
        assert other.peer in fails(1, one.lockd("recover", "--force"))
        one.write_config()
        one.start()
        cell.wait_caught_up(one)

        other.terminate()
        other.wipe()
        drill = other.lockd("restore", backup)
        assert drill.returncode == 0 and b"the old cell is still serving" in drill.stderr, drill
        for replica in (master, one):
            replica.kill()
            replica.wipe()
        other.start()
        cell.master()
        assert other.peer in fails(1, one.lockd("restore", backup))
        cell.replicas = [other]
        add_replica(cell, 4)


@case("of the copies that were restored on all hosts before any started, only one keeps running")
def _() -> None:
    with Cell(3, **STEADY) as cell:
        fill(cell)
        for replica in cell.replicas:
            restore(replica)
        first, second, _ = cell.replicas
        first.start()
        cell.master()
        second.start(wait=False)
        wait_for("an end", lambda: "run only one of the copies" in first.log() + second.log())
        ended, kept = (first, second) if "replica.ended" in first.log() else (second, first)
        assert ended.wait_exit() == 1 and kept.peer in ended.log(), ended.log()
        kept.kill()  # It may have seen the other copy too.
        ended.wipe()
        kept.start()
        cell.replicas = [kept]
        add_replica(cell, 4)


@case("recover also asks the members that have joined since the configuration was written")
def _() -> None:
    with Cell(1, **STEADY) as cell:
        first = fill(cell)
        config = first.config_path.read_text()
        add_replica(cell, 2)
        add_replica(cell, 3)
        cell.wait_settled()
        first.terminate()
        first.config_path.write_text(config)
        cell.master()
        told(first.lockd("recover", "--force"), "Start this replica instead")
        first.start()
        check_data(cell)


@case("a recovered cell ends if the old majority has returned before it")
def _() -> None:
    with Cell(3, **STEADY) as cell:
        recovered = fill(cell)
        for replica in cell.replicas:
            replica.terminate()
        ok(recovered.lockd("recover", "--force"))
        for replica in cell.replicas[1:]:
            replica.start()
        cell.master()
        recovered.start(wait=False)
        wait_for("the end", lambda: "run only one of the copies" in recovered.log(), 20)
        assert recovered.wait_exit() == 1


def check_replaced(old: list[Replica], new: Replica) -> None:
    """Starts the old majority, which must elect no master until the operator chooses it."""
    for replica in old:
        replica.start()
        wait_for("the orphan", lambda: "was recovered or restored from this one" in replica.log())
    cell, endpoints = new.cell, ",".join(replica.client for replica in old)
    assert b"is orphaned" in cell.admin("health", endpoints=endpoints).stdout
    new.kill()  # The old replicas don't take an outage of the new cell for its end.
    fails(69, cell.lockctl("--timeout", "3s", "get", "motd", endpoints=endpoints))
    assert not any(replica.status()["serving"] for replica in old)

    for replica in (*cell.running(), *old):
        replica.kill()
    cell.replicas = old
    check_data(cell)


def check_recovered(grows: bool) -> None:
    with Cell(3, **PATIENT) as cell:
        recovered, old = fill(cell), cell.replicas[1:]
        for replica in cell.replicas:
            replica.terminate()
        for _ in range(2):
            ok(recovered.lockd("recover", "--force"))
        cell.replicas = [recovered]
        check_data(cell)
        if grows:
            add_replica(cell, 4)
        check_replaced(old, recovered)


@case("an old majority elects no master beside a recovered cell", seconds=90)
def _() -> None:
    check_recovered(grows=False)


@case("an old majority elects no master beside a recovered cell that has grown", seconds=90)
def _() -> None:
    check_recovered(grows=True)


@case("an old majority elects no master beside a restored cell", seconds=90)
def _() -> None:
    with Cell(3, **PATIENT) as cell:
        restored, old = fill(cell), cell.replicas[1:]
        for replica in old:
            replica.terminate()
        restore(restored)
        cell.replicas = [restored]
        check_data(cell)
        check_replaced(old, restored)


@case("a damaged file of ancestors stops start, recover and restore until it is deleted")
def _() -> None:
    with Cell(1, **STEADY) as cell:
        replica = fill(cell)
        file, store = replica.folder / "ancestors", replica.folder / "store.db"
        replica.terminate()
        ok(replica.lockd("recover", "--force"))
        file.write_text(file.read_text()[:24])
        before = store.read_bytes()
        fails(1, replica.lockd("recover", "--force"), f"{file} is damaged")
        assert store.read_bytes() == before
        store.rename(cell.folder / "aside")
        fails(1, replica.lockd("restore", cell.folder / "backup"), f"{file} is damaged")
        assert not store.exists()
        (cell.folder / "aside").rename(store)
        told(fails(1, replica.lockd(), f"{file} is damaged"), "and then delete this file")
        file.unlink()
        check_data(cell)


@case("no command blocks on a pipe in place of a small file in data_dir")
def _() -> None:
    with Cell(1, **STEADY) as cell:
        replica = fill(cell)
        replica.terminate()
        for name in ("ancestors", "first-admin", "peers-use-tls"):
            (replica.folder / name).unlink(missing_ok=True)
            os.mkfifo(replica.folder / name)
        fails(1, replica.lockd("recover", "--force"), "ancestors is damaged")
        (replica.folder / "ancestors").unlink()
        ok(replica.lockd("recover", "--force"))
        check_data(cell)


def restart_all(cell: Cell) -> None:
    for replica in cell.replicas:
        replica.kill()
    check_data(cell)


@case("a drill at a member's address doesn't stop a rolling restart")
def _() -> None:
    with Cell(3, **STEADY) as cell:
        drill = fill(cell)
        restore(drill)
        drill.start()
        cell.replicas.remove(drill)
        for replica in cell.replicas:
            cell.master()
            cell.wait_settled()
            replica.kill()
            replica.start()
        check_data(cell)
        drill.kill()


@case("a cell restarts beside a drill with its own CA, or an unrelated cell, at a member's address")
def _() -> None:
    with Cell(3, **STEADY) as cell, Cell(1, **STEADY) as unrelated, Authority() as own:
        stranger = fill(cell)
        restore(stranger)
        files = own.files(own.issue_replica(cell.name, stranger.number, stranger.host))
        stranger.write_config(peer_tls=files)
        stranger.start()
        cell.replicas.remove(stranger)
        restart_all(cell)

        fill(unrelated)
        stranger.terminate()
        stranger.wipe()
        stranger.write_config(peers={str(stranger.number): stranger.peer})
        ok(stranger.lockd("restore", unrelated.folder / "backup"))
        stranger.start()
        restart_all(cell)
        stranger.kill()


@case("init leads to a running cell, and init --join to a further or a replacing member")
def _() -> None:
    with Cell(2, **FIRM) as cell:
        advice = [told(ok(replica.lockd("init")), "when every replica of the cell is initialised")
                  for replica in cell.replicas]
        for replica, said in zip(cell.replicas, advice):
            assert command(said, "lockd --config") == f"lockd --config {replica.config_path}"
        cell.restart_killed()
        cell.restrict()

        def join(number: int) -> tuple[Replica, str]:
            replica = cell.new_replica(number)
            cell.replicas.append(replica)
            replica.write_config()
            said = told(ok(replica.lockd("init", "--join")), "and let it in, with the address")
            start_as_told(replica, said)
            return replica, said

        third, said = join(3)
        ok(obey(command(said, "lockctl member add", HOST_PORT=third.peer), cell))
        wait_for_voters(cell, 3)
        third.kill()
        cell.replicas.remove(third)
        fourth, said = join(4)
        ok(obey(command(said, "lockctl member replace", LOST=3, HOST_PORT=fourth.peer), cell))
        wait_for("a healthy cell", lambda: cell.admin("health").returncode == 0, 20)


def rebuild(cell: Cell, survivor: Replica, output: str) -> None:
    """Follows the steps after "Next:", on the machines of the old cell."""
    said = told(output, "Next: stop what is left of the old cell")
    others = [replica for replica in cell.replicas if replica is not survivor]
    cell.replicas = [survivor]
    start_as_told(survivor, said)
    highest = int(re.search(r"an ID above (\d+)", said)[1])
    for number, old in enumerate(others, highest + 1):
        replica = cell.new_replica(number)
        shutil.rmtree(replica.folder, ignore_errors=True)
        replica.peer = old.peer
        cell.replicas.append(replica)
        peers = json.loads(old.config_path.read_text())["peers"]
        peers[str(number)] = peers.pop(str(old.number))
        replica.write_config(peers=peers)
        ok(obey(command(said, "lockd init", ITS_FILE=replica.config_path), cell))
        replica.start()
        ok(obey(command(said, "lockctl member add", ID=number, HOST_PORT=replica.peer), cell))
        wait_for_voters(cell, len(cell.replicas))
    check_data(cell)


@case("the steps after recover and after restore lead to a cell of the old size")
def _() -> None:
    with Cell(**FIRM) as cell:
        fill(cell)
        for replica in cell.replicas:
            replica.kill()
        survivor = cell.replicas[2]
        said = told(fails(1, survivor.lockd("recover")), "recover is for a cell that has lost")
        assert "last ballot" in ok(obey(command(said, "lockdump", DIR=survivor.folder), cell))
        output = ok(obey(command(said, "lockd recover", FILE=survivor.config_path), cell))
        rebuild(cell, survivor, output)
        said = told(output, "delete it when all is well")
        pathlib.Path(re.search(r"kept as (\S+),", said)[1]).unlink()

        for replica in cell.replicas:
            replica.kill()
        check_data(cell)
        for replica in cell.replicas[1:]:
            replica.kill()
        rebuild(cell, survivor, restore(survivor))


@case("the credentials that a restore revives can be revoked, singly or all, and issued again")
def _() -> None:
    with Cell(1) as cell:
        replica = cell.start()

        def is_valid(file: str) -> bool:
            return obey(f"lockctl --credential {file} whoami", cell).returncode == 0

        for name in ("web", "db"):
            ok(obey(f"lockctl credential create --file {name} {name}", cell))
        with cell.client(ADMIN) as client:
            for number in range(20):
                client.call("node.put", name=f"/ls/local/acl/credentials/{2**64 - 1 - number:x}",
                            content=f"other sha256:{0:064}")
        ok(cell.admin("backup", cell.folder / "backup"))
        output = restore(replica)
        replica.start()
        said = told(output, "; see: lockctl credential list")
        assert ok(obey(command(said, "lockctl credential"), cell)).count("other") == 20
        said = told(output, "Revoke again what was revoked since")
        assert is_valid("web")
        ok(obey(command(said, "lockctl credential", PRINCIPAL="web"), cell))
        assert not is_valid("web") and is_valid("db")

        replica.terminate()
        output = ok(obey(command(said, "lockd recover"), cell))
        replica.start()
        assert not is_valid("db")
        said = told(output, "Issue new ones, with a certificate")
        ok(obey(command(said, "lockctl credential", FILE="new", PRINCIPAL="db"), cell))
        assert is_valid("new")


@case("a restored cell without access lists can be protected as advised")
def _() -> None:
    with Cell(1) as cell:
        replica = cell.replicas[0]
        replica.init()
        cell.restart_killed()
        ok(cell.root("backup", cell.folder / "backup"))
        replica.write_config(first_admin=ADMIN)
        said = told(restore(replica), "Open: the data has no access lists")
        replica.start()
        ok(cell.lockctl("put", "motd", "open"))
        ok(obey(f"lockctl mkdir acl; lockctl put acl/admins {ADMIN}", cell))
        for name in ("acl/admins", "acl", "/ls/local"):
            ok(obey(command(said, "lockctl acl set") +
                    f" --read admins --write admins --change admins {name}", cell))
        fails(77, cell.lockctl("put", "other", "x"))


@case("restore works once the clock is set, and refuses a name that no group can have")
def _() -> None:
    with Cell(1) as cell:
        replica, clock = fill(cell), cell.folder / "clock"
        replica.terminate()
        replica.wipe()
        for name in ("local", ".", ".."):
            told(fails(1, replica.lockd("restore", cell.folder / "backup", "--group", name)),
                 "no group can have this name")
        words = ("env", f"LOCKD_TEST_CLOCK={clock}",
                 f"LD_PRELOAD={BUILD}/tests/process/paused_clock.so", LOCKD, "restore",
                 cell.folder / "backup", "--config", replica.config_path)
        clock.write_bytes(struct.pack("qq", 0, -86400 * 10**9))
        told(fails(1, run(*words)), "set the clock first")
        clock.write_bytes(bytes(16))
        ok(run(*words))
        check_data(cell)


@case("on a full disk, recover and restore work after the advised step")
def _() -> None:
    with Cell(1) as cell:
        replica = fill(cell)
        replica.write_config(data_dir=str(cell.folder / "small/data"))
        config = f"--config {replica.config_path}"
        (cell.folder / "script").write_text(f"""
            mkdir small; mount -t tmpfs -o size=20m tmpfs small
            fill() {{ cat /dev/zero >small/other 2>/dev/null || true; }}
            fill; lockd restore backup {config} 2>restore || rm small/other
            head -c 4080K /dev/zero >small/other  # Leaves room for little but the ballast.
            lockd restore backup {config} 2>>restore || rm small/other
            lockd restore backup {config}
            fill; lockd recover --force {config} 2>recover || rm small/data/ballast
            lockd recover --force {config}""")
        ok(obey("unshare --mount --map-root-user bash -e script", cell))
        said = (cell.folder / "restore").read_text()
        assert said.count("free some space") == 2 and "delete" not in said, said
        assert "small/data/ballast" in (cell.folder / "recover").read_text()


@case("a rescued store is adopted or set aside, as advised")
def _() -> None:
    with Cell(1) as cell:
        replica = fill(cell)
        store, rescued = replica.folder / "store.db", replica.folder / "store.db.rescued"

        def delete_store() -> str:
            store.unlink()
            assert replica.wait_exit() == 1
            return told(fails(1, replica.lockd("recover", "--force")), "Rename that to store.db")

        said = delete_store()
        rescued.rename(store)
        output = ok(obey(command(said, "lockd adopt", FILE=replica.config_path), cell))
        start_as_told(replica, told(output, "from now on; start it"))
        check_data(cell)

        delete_store()
        aside = rescued.rename(cell.folder / "aside")
        said = fails(1, replica.lockd("recover", "--force"))
        ok(obey(command(said, "lockd recover", FILE=replica.config_path), cell))

        # lockd(8) says what to do with a rescued store beside another one.
        aside.rename(rescued)
        told(replica.lockd("recover", "--force"), "store.db.rescued wasn't used")
        store.write_bytes(bytes(8192))
        told(fails(1, replica.lockd("recover", "--force")), "in data_dir may have the data too")
        folder = cell.folder / "empty"
        folder.mkdir()
        shutil.copy(rescued, folder / "store.db")
        replica.write_config(data_dir=str(folder))
        ok(replica.lockd("recover", "--force", "--salvage"))
        check_data(cell)


@case("each way out of a damaged store works: a copy, a salvage, and a backup")
def _() -> None:
    with Cell(1) as cell:
        replica = cell.start()
        ok(cell.lockctl("mkdir", "unlucky"))
        ok(cell.lockctl("put", "unlucky/file", "inner"))
        ok(cell.lockctl("put", "motd", "precious"))
        ok(cell.admin("settings", "history=2MiB"))
        settings = ok(cell.admin("settings"))
        ok(cell.admin("backup", cell.folder / "backup"))
        replica.terminate()
        damage(replica, "DELETE FROM log", "UPDATE state SET sum = sum + 1 WHERE "
               "instr(value, 'unlucky') OR key = (SELECT min(key) FROM state)")
        refusal = fails(1, replica.lockd("recover", "--force"))
        said = told(refusal, "makes a cell of what can still be read")
        done = obey(command(said, "lockdump", OUT="copy"), cell)
        assert b"precious" in (cell.folder / "copy").read_bytes(), done
        output = ok(obey(command(said, "lockd recover", FILE=replica.config_path), cell))
        check_data(cell)

        show = command(told(output, "Lost: the cell's counters"), "lockctl settings")
        assert ok(obey(show, cell)) != settings
        ok(obey(f"{show} history=2MiB", cell))
        assert ok(obey(show, cell)) == settings

        said = told(output, "only root has rights on it until `lockctl acl set`")
        name = re.match(r"Closed: (\S+);", said)[1]
        fails(77, cell.lockctl("ls", name))
        ok(cell.root("acl", "set", "--read", "users", name))
        assert "file" in ok(cell.lockctl("ls", name))

        said = told(refusal, "Use the store of another replica, or a backup")
        replica.terminate()
        replica.wipe()
        ok(obey(command(said, "lockd restore", BACKUP="backup", FILE=replica.config_path), cell))
        check_data(cell)


@case("the only replica of a cell is salvaged as advised if its promise is damaged")
def _() -> None:
    with Cell(1) as cell:
        replica = fill(cell)
        replica.terminate()
        damage(replica, "UPDATE meta SET sum = sum + 1 WHERE id = 3")
        said = fails(1, replica.lockd(), "If the cell has no other replica")
        ok(obey(command(said, "lockd recover", FILE=replica.config_path), cell))
        check_data(cell)


@case("the store from before a repair is recovered as advised")
def _() -> None:
    with Cell(**FIRM) as cell:
        replica = fill(cell)
        for each in cell.replicas:
            each.terminate()
        damage(replica, "UPDATE state SET sum = sum + 1 WHERE key = (SELECT max(key) FROM state)")
        replica.start()  # It repairs the store, and waits in vain for the others' state.
        replica.terminate()
        told(fails(1, replica.lockd("recover", "--force")), "Copy it into an empty folder")
        folder = cell.folder / "empty"
        folder.mkdir()
        for file in replica.folder.glob("store.db.before*"):
            shutil.copy(file, folder / file.name.replace(".before", ""))
        replica.write_config(data_dir=str(folder))
        said = fails(1, replica.lockd("recover", "--force"))
        ok(obey(command(said, "lockd recover", FILE=replica.config_path), cell))
        cell.replicas = [replica]
        check_data(cell)


main()

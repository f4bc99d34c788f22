# SPDX-License-Identifier: Apache-2.0
"""Backups by clients that don't support the cell's level.  They receive a wrapper, which
`lockd restore` unwraps.  test_upgrade.py tries the real programs of the first release."""

import base64
import contextlib
import ctypes
import json
import pathlib
import socket
import sqlite3
import struct
import sys
import tarfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "released"))

import sample
import wrapper_sample
from harness import protection
from harness.cell import LOCKDUMP, PREVIOUS, STEADY, Cell, run
from harness.outcome import fails, ok
from harness.rpc import RpcError, parse_address
from harness.tap import case, main, wait_for
from harness.writers import Writers
from wrapper_sample import facts, query

AT_LEVEL_8 = PREVIOUS.with_name("lockd-before-ending")
NEXT = PREVIOUS.with_name("lockd-next")
XXH3 = ctypes.CDLL("libxxhash.so.0").XXH3_64bits
XXH3.argtypes, XXH3.restype = (ctypes.c_char_p, ctypes.c_size_t), ctypes.c_uint64


def checksum(data):
    return XXH3(data, len(data))


def rows_of(data):
    at = 0
    while at < len(data):
        key_end = at + 1 + data[at]
        end = key_end + 4 + int.from_bytes(data[key_end:key_end + 4], "big")
        yield data[at + 1:key_end], data[key_end + 4:end]
        at = end


def first_piece(replica, **params):
    """Of a snapshot with all that the replica has applied."""
    slot = replica.status()["slot_applied"]

    def ask():
        with replica.connect(principal="root") as connection, contextlib.suppress(RpcError):
            piece = connection.call("cell.backup", **params)
            return piece if piece["slot"] >= slot else None

    return wait_for("a snapshot", ask, 20)


def fetch(replica, piece, path):
    """Fetches the rest of a snapshot and writes a backup, as docs/reference/protocol/operators.md
    and docs/internals/storage.md describe."""
    head = {name: piece[name] for name in ("slot", "position", "digest")}
    rows, total = [], 0
    while True:
        data = base64.b64decode(piece["data"])
        assert checksum(data) == int(piece["checksum"], 16)
        assert head.items() <= piece.items(), (head, piece["at"])
        total += checksum(data)
        rows += rows_of(data)
        if "next" not in piece:
            break
        at = piece["next"]
        with replica.connect(principal="root") as connection:
            piece = connection.call("cell.backup", slot=head["slot"], at=at)
        assert piece["at"] == at
    assert total % 2**64 == int(piece["total"], 16)
    with contextlib.closing(sqlite3.connect(path)) as file, file:
        file.executescript("""PRAGMA application_id = 0x6c6b6270; PRAGMA user_version = 1;
                              CREATE TABLE backup (name PRIMARY KEY, value);
                              CREATE TABLE state (key PRIMARY KEY, value)""")
        file.executemany("INSERT INTO backup VALUES (?, ?)",
                         {**head, "cell": replica.cell.name, "made_ms": 1}.items())
        file.executemany("INSERT INTO state VALUES (?, ?)", rows)


def is_of_level_3(backup):
    return all(key[0] <= 7 and value[0] == 4 and (key[0] != 2 or not any(key[9:]))
               for key, value in query(backup, "SELECT key, value FROM state"))


def restore(cell, backup):
    return cell.replicas[0].lockd("restore", backup)


def check_wrapper(wrapper, plain):
    """Both have the same state, which a restore verifies by its digest."""
    assert is_of_level_3(wrapper) and not is_of_level_3(plain)
    assert facts(wrapper)["digest"] == facts(plain)["digest"]
    dump = ok(run(LOCKDUMP, wrapper))
    assert dump == ok(run(LOCKDUMP, plain)) and facts(plain)["digest"] in dump
    with Cell(count=1, **sample.SETTINGS) as cell:
        ok(restore(cell, wrapper))
        master = cell.restart_killed()
        assert ok(cell.lockctl("get", "many")) == "150 small files"
        assert "ttl_ms" in json.loads(ok(cell.lockctl("-o", "json", "stat", "expires")))
        assert "bob" in ok(master.lockctl("credential", "list"))
        fails(77, cell.lockctl("get", "secret"))


@case("a client that states no level receives a wrapper, at a follower and under writes")
def _():
    with Cell(**sample.SETTINGS, **STEADY) as cell:
        cell.init()  # The sample brings its own access lists.
        cell.restart_killed()
        wait_for("the level", lambda: cell.master().status()["level"] >= 8)
        wrapper_sample.fill(cell)
        cell.wait_settled()
        follower = cell.followers()[0]
        wrapper, plain = cell.folder / "wrapper", cell.folder / "plain"
        wrapped = first_piece(follower)
        assert wrapped["wrapped"] and "next" in wrapped, wrapped["at"]
        with follower.connect(principal="root") as connection:
            true = connection.call("cell.backup", slot=wrapped["slot"],
                                   max_level=wrapped["cell_level"])
        assert "wrapped" not in true
        with Writers(cell, 2) as writers:
            writers.wait(20)
            fetch(follower, wrapped, wrapper)
            fetch(follower, true, plain)
        check_wrapper(wrapper, plain)


def greet_as_old_build(sender, receiver):
    """Sends the hello of a build before 0.4.0, which has a random number for its build, and waits
    for the effect."""
    name = sender.cell.name.encode()
    body = struct.pack(">HHHQI", 2, sender.number, receiver.number, 12345, len(name)) + name + b"\0"
    hello = b"LKPR" + struct.pack(">H", len(body) + 8) + body
    files = sender.config()["peer_tls"]
    context = protection.authority().context()
    context.load_cert_chain(files["cert"], files["key"])
    with context.wrap_socket(socket.create_connection(parse_address(receiver.peer)),
                             server_hostname=receiver.cell.host) as link:
        link.sendall(hello + struct.pack(">Q", checksum(hello)))
        wait_for("the true state", lambda: "wrapped" not in first_piece(receiver))


@case("while a member runs an old build, every client receives the true state")
def _():
    with Cell() as cell:
        master = cell.start(binary=AT_LEVEL_8)  # No old build supports a level above 8.
        wait_for("the level", lambda: master.status()["level"] == 8)
        old = cell.followers()[0]
        assert first_piece(master)["wrapped"]
        old.kill()
        assert first_piece(master)["wrapped"]
        greet_as_old_build(old, master)
        master.kill()
        master.start(binary=AT_LEVEL_8)
        assert "wrapped" not in first_piece(master), "the restart has forgotten the old build"
        old.start(binary=AT_LEVEL_8)
        wait_for("a wrapper", lambda: "wrapped" in first_piece(master))
        old.kill()
        master.kill()
        master.start(binary=AT_LEVEL_8)
        assert first_piece(master)["wrapped"]


@case("a restored cell starts at the backup's level, so an older build refuses its store")
def _():
    with Cell(1) as cell, Cell(1) as restored:
        master = cell.start()
        wait_for("level 14", lambda: master.status()["level"] >= 14)
        ok(master.lockctl("backup", cell.folder / "backup"))
        ok(restore(restored, cell.folder / "backup"))
        fails(1, restored.replicas[0].lockd(binary=AT_LEVEL_8), "this build supports formats")


@case("lockctl keeps a backup of a higher level, and reports that it couldn't load it")
def _():
    with Cell(1) as cell, Cell(1) as restored:
        cell.start(binary=NEXT)
        ok(cell.lockctl("put", "--ttl", "1h", "motd", "word"))
        revision = cell.master().status()["revision"]
        backup = cell.folder / "backup"
        done = cell.master().lockctl("-o", "json", "backup", backup)
        output = json.loads(ok(done))
        assert output["revision"] == revision and not output["loaded"], output
        assert b"couldn't load" in done.stderr, done
        assert query(backup, "SELECT content FROM nodes WHERE path = 'motd'") == [(b"word",)]

        ok(restore(restored, backup))  # This stand-in has no rows of its own.
        restored.restart_killed()
        assert ok(restored.lockctl("get", "motd")) == "word"
        backup.unlink()  # Otherwise lockctl would keep it, and print its new name.
        done = restored.master().lockctl("-o", "json", "backup", backup)
        assert json.loads(ok(done))["loaded"] and not done.stderr, done

        restored.replicas[0].kill()
        restored.replicas[0].wipe()
        query(backup, "INSERT INTO state VALUES (x'c8', x'04')")
        fails(1, restore(restored, backup), "damaged")
        query(backup, "UPDATE backup SET value = 200 WHERE name = 'level'")
        fails(1, restore(restored, backup), "level 200", "use a newer one")


@case("a backup at a follower has the newest writes, even if the client can't reach the master")
def _():
    with Cell(**STEADY) as cell:
        cell.start()
        follower = cell.followers()[0]
        ok(cell.lockctl("put", "motd", "word"))
        backup = cell.folder / "backup"
        ok(follower.lockctl("backup", backup))  # It has no certificate.
        assert query(backup, "SELECT content FROM nodes WHERE path = 'motd'") == [(b"word",)]


def check_sample(archive):
    with Cell(count=1, **sample.SETTINGS) as cell:
        with tarfile.open(archive) as packed:
            packed.extractall(cell.folder)
        wrapper = cell.folder / "wrapper"
        check_wrapper(wrapper, cell.folder / "plain")
        query(wrapper, "DELETE FROM state WHERE key = (SELECT max(key) FROM state)")
        fails(1, restore(cell, wrapper), "damaged")


for _path in sorted(wrapper_sample.FOLDER.glob("*.tar.xz")):
    case(f"wrapper of {_path.name.removesuffix('.tar.xz')}: it is restored whole, or not at all")(
        lambda archive=_path: check_sample(archive))

main()

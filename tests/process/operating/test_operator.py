# SPDX-License-Identifier: Apache-2.0
"""The commands of lockctl for operators: health, member, transfer, backup.  Those that need root
run as on a replica's machine: at its local socket, and without a certificate."""

import json
import signal
import socket
import sqlite3
import threading

from harness.cell import LOCKCTL, STEADY, Cell, shared_cell
from harness.outcome import fails, ok
from harness.program import Program
from harness.proxy import Proxy
from harness.tap import case, main, wait_for
from harness.writers import Writers

USAGE, CONFLICT, UNAVAILABLE, MAYBE_OLD, DENIED = 64, 65, 69, 74, 77
HEALTHY, WEAK, DOWN = 0, 1, 2


def root(cell, *arguments):
    return cell.master().lockctl(*arguments)


def transfer(cell, *arguments):
    """Returns the result.  It may take a while until another member can take over."""

    def attempt():
        done = root(cell, "-o", "json", "transfer", *arguments)
        return b"can take over now" not in done.stderr and json.loads(ok(done))

    return wait_for("a member that can take over", attempt)


def members(cell):
    lines = ok(cell.lockctl("-o", "json", "member", "list")).splitlines()
    return {member["id"]: member for member in map(json.loads, lines)}


def facts(path):
    with sqlite3.connect(path) as file:
        return dict(file.execute("SELECT name, value FROM backup"))


def nodes(path):
    with sqlite3.connect(path) as file:
        return {row[0]: row[1:] for row in
                file.execute("SELECT path, kind, size, content FROM nodes")}


@case("health: exit status 0 healthy, 1 survives fewer failures than its size allows, 2 no master")
def _():
    with shared_cell(**STEADY) as cell:
        master = cell.master()
        done = cell.lockctl("health")
        assert done.returncode == HEALTHY and b"healthy: 3 voters" in done.stdout, done
        one, other = cell.followers()
        one.kill()

        # The master may still count it, so lockctl waits until it doesn't.
        done = cell.lockctl("-o", "json", "health")
        assert done.returncode == WEAK, done
        output = json.loads(done.stdout)
        assert output["survives"] == 0 and output["allowed"] == 1, output
        assert [problem["replica"] for problem in output["problems"]] == [one.number], output
        other.kill()
        wait_for("the master to step down", lambda: not master.status()["serving"])
        done = cell.lockctl("health")
        assert done.returncode == DOWN and b"no master serves" in done.stdout, done
        master.kill()
        assert cell.lockctl("--timeout", "1s", "health").returncode == DOWN


@case("health: a replica that only lockctl can't reach is no alarm")
def _():
    with Cell(**STEADY) as cell:
        hidden = cell.replicas[2]
        hidden.write_config(advertise=f"{cell.host}:1")
        cell.start()
        cell.transfer(1)
        cell.wait_settled()
        seen = f"{cell.replicas[0].client},{cell.replicas[1].client}"
        for _ in range(5):
            done = cell.lockctl("health", endpoints=seen)
            assert done.returncode == HEALTHY and done.stdout.count(b"\n") == 1, done
        hidden.kill()
        done = cell.lockctl("health", endpoints=seen)
        assert done.returncode == WEAK and b"replica 3 at" in done.stdout, done


@case("member replace: a new replica takes a dead one's place; a repetition changes nothing")
def _():
    with Cell(**STEADY) as cell:
        cell.start()
        assert sorted(members(cell)) == [1, 2, 3]
        dead = cell.followers()[0]
        dead.kill()
        address = f"{cell.host}:{cell.port + 14}"
        other = cell.followers()[0].number  # A mistyped id must not cost the cell a member.
        fails(CONFLICT, root(cell, "member", "replace", dead.number, other, address),
              "nothing was changed")
        assert sorted(members(cell)) == [1, 2, 3]
        for again in (False, True):
            done = root(cell, "member", "replace", dead.number, 4, address)
            output = ok(done)
            assert "lockd init --join" in output, output
            assert (b"isn't a member: it was already removed" in done.stderr) == again, done
            now = members(cell)
            assert sorted(now) == sorted({1, 2, 3, 4} - {dead.number}), now
            assert now[4]["learner"] and now[4]["peer"] == address, now
        done = cell.lockctl("health")
        assert done.returncode == WEAK and b"start it there" in done.stdout, done
        ok(root(cell, "member", "add", 4, address))
        fails(CONFLICT, root(cell, "member", "add", 4, f"{cell.host}:1"), "member already")
        fails(CONFLICT, root(cell, "member", "add", dead.number, address), "used before")
        fails(CONFLICT, root(cell, "member", "remove", 9), "no member")
        ok(root(cell, "member", "remove", 4))
        assert 4 not in members(cell)


@case("a replica whose store is lost: each message leads to `member replace`")
def _():
    with Cell(**STEADY) as cell:
        cell.start()
        lost, other = cell.followers()
        way_out = f"lockctl member replace {lost.number} "
        lost.kill()
        lost.wipe()
        done = lost.lockd()
        assert done.returncode == 1 and way_out in done.stderr.decode(), done
        fails(CONFLICT, root(cell, "member", "add", lost.number, lost.peer), way_out)
        done = cell.lockctl("health")
        assert done.returncode == WEAK and way_out in done.stdout.decode(), done
        done = lost.lockd("init", "--join")
        assert done.returncode == 0 and b"lockctl member replace" in done.stdout, done
        lost.start()
        wait_for("the reason in the log", lambda: "`lockctl member replace`" in lost.log())
        ok(root(cell, "member", "add", other.number, other.peer))


@case("member, transfer, backup: exit status 64 for invalid arguments")
def _():
    with shared_cell(count=1) as cell:
        for words in (["member"], ["member", "frob"], ["member", "add", 4],
                      ["member", "add", 0, "h:1"], ["member", "add", 4, "nowhere"],
                      ["member", "replace", 4, 3, "h:1"], ["transfer", "x"],
                      ["transfer", 1, 2], ["backup"], ["health", "x"]):
            fails(USAGE, cell.lockctl(*words))


@case("wrong values: messages name the mistake and the next step, and don't repeat the values")
def _():
    escape, long = "\x1b[31m", "x" * 500
    with Cell(1) as cell:
        cell.start()
        for status, words, *arguments in (
                (USAGE, "10.0.0.4:7500", "member", "add", 4, "a4"),
                (USAGE, "10.0.0.4:7500", "member", "replace", 1, 4, "a4:" + escape),
                (USAGE, "10.0.0.4:7500", "member", "add", 4, "http://a4:7500"),
                (USAGE, "10.0.0.4:7500", "member", "add", 4, "::1:7500"),
                (USAGE, "expected ID HOST:PORT after add", "member", "add", 4),
                (USAGE, "ID must be the id of a replica", "member", "remove", escape),
                (USAGE, "list, add, promote, remove or replace", "member", long),
                (CONFLICT, "see: lockctl member list", "member", "remove", 9),
                (CONFLICT, "see: lockctl member list", "transfer", 9),
                (USAGE, "SIZE must be from 1MiB to 1GiB", "settings", "history=" + long),
                (USAGE, "the only setting is history=SIZE", "settings", long),
                (1, "create its folder first", "backup", f"/none/{escape}"),
                (1, "FILE is a folder", "backup", cell.folder),
                (USAGE, "--kinds takes content", "watch", "--kinds", escape, "x"),
                (66, "see: lockctl acl ls", "acl", "ls", "none"),
                (66, "see: lockctl credential list", "credential", "revoke", long)):
            done = root(cell, *arguments)
            fails(status, done, words)
            shown = done.stderr.decode()
            assert escape not in shown and long not in shown, shown
        address = f"{cell.host}:{cell.port + 14}"
        ok(root(cell, "member", "add", 4, address))
        done = root(cell, "member", "add", 5, address)
        assert done.returncode == 0 and b"replica 4 has the same address" in done.stderr, done


@case("settings: the size of history, for all replicas, also after a restart")
def _():
    with Cell(**STEADY) as cell:
        cell.start()
        assert ok(cell.lockctl("settings")) == "history=67108864\n"
        for wrong in ("history=1", "history=2GiB", "history=", "history", "color=red"):
            fails(USAGE, cell.lockctl("settings", wrong), "see lockctl settings --help")
        assert ok(root(cell, "settings", "history=1 mib")) == "history=1048576\n"
        with cell.client() as client:
            for number in range(400):
                client.call("node.put", name="/ls/local/f", content=f"{number}" * 1000)
        cell.wait_settled()
        for replica in cell.replicas:
            status = replica.status()
            assert 500000 < status["history_bytes"] <= 1 << 20, status
            assert status["history_floor"] > 0, status
            replica.terminate()
        for replica in cell.replicas:
            replica.start(wait=False)
        cell.master()
        assert json.loads(ok(cell.lockctl("-o", "json", "settings"))) == {"history": 1 << 20}
        fails(DENIED, cell.lockctl("settings", "history=2MiB"), "root")


@case("transfer: to the named replica, or to any other one")
def _():
    with shared_cell(**STEADY) as cell:
        target = cell.followers()[0]
        output = transfer(cell, target.number)
        assert output == {"master_id": target.number, "epoch": target.status()["epoch"]}, output
        ok(target.lockctl("transfer", target.number))  # It is the master already.
        output = transfer(cell)
        assert output["master_id"] == cell.master().number != target.number, output
    with shared_cell(count=1) as cell:
        fails(CONFLICT, root(cell, "transfer"), "no other member")


@case("member remove: a master hands over, and the message names the next one")
def _():
    with Cell(**STEADY) as cell:
        cell.start()
        cell.wait_settled()
        old = cell.master()
        done = root(cell, "member", "remove", old.number)
        fails(UNAVAILABLE, done, f"replica {cell.master().number} at {cell.master().client}")
        assert cell.master() is not old
        ok(root(cell, "member", "remove", old.number))
        assert old.wait_exit() == 1 and old.number not in members(cell)


@case("backup: a backup under load has all writes that were acknowledged before it")
def _():
    with shared_cell(**STEADY) as cell:
        path = cell.folder / "backup"
        path.write_bytes(b"an older backup")
        ok(cell.lockctl("mkdir", "-p", "a/b"))
        for number in range(4):
            ok(cell.lockctl("put", f"a/b/{number}", stdin=bytes([number]) * 256 * 1024))
        with Writers(cell, 8) as writers:
            writers.wait(50)
            ok(cell.lockctl("put", "a/last", "word"))
            output = json.loads(ok(cell.followers()[0].lockctl("-o", "json", "backup", path)))
            writers.wait(10)
        found = facts(path)
        assert found["revision"] == output["revision"] and found["cell"] == "test", (found, output)
        saved = nodes(path)
        assert saved["a/last"] == ("file", 4, b"word"), saved["a/last"]
        assert saved["a/b"][0] == "directory"
        for number in range(4):
            assert saved[f"a/b/{number}"][2] == bytes([number]) * 256 * 1024
        assert not list(cell.folder.glob("backup.*")), "a temporary file is left"


@case("backup: one that follows another at once has the writes between them")
def _():
    with Cell(1) as cell:
        cell.start()
        path = cell.folder / "backup"
        for content in (b"1", b"2"):
            ok(cell.lockctl("put", "a", stdin=content))
            ok(root(cell, "backup", path))
            assert nodes(path)["a"][2] == content


class BreakingProxy(Proxy):
    """Closes each connection after `bytes` bytes of answers."""

    bytes = 900 * 1024
    broken = 0

    def _forward(self, near, far):
        threading.Thread(target=self._pass_requests, args=(near, far), daemon=True).start()
        far.settimeout(None)
        left = self.bytes
        while left > 0:
            data = far.recv(min(left, 65536))
            if not data:
                break
            near.sendall(data)
            left -= len(data)
        self.broken += left == 0
        near.shutdown(socket.SHUT_RDWR)

    @staticmethod
    def _pass_requests(near, far):
        try:
            while data := near.recv(65536):
                far.sendall(data)
            far.shutdown(socket.SHUT_WR)
        except OSError:
            pass


@case("backup: exit status 74 without a master, because the newest writes may be missing")
def _():
    with Cell(**STEADY) as cell:
        cell.start()
        ok(cell.lockctl("put", "f", "word"))
        cell.wait_settled()
        last, *others = cell.replicas
        slot = last.status()["slot_applied"]
        wait_for("the tables", lambda: last.status()["slot_tables"] >= slot)
        for replica in others:
            replica.kill()
        wait_for("the master to step down", lambda: not last.status()["serving"])
        path = cell.folder / "backup"
        fails(MAYBE_OLD, last.lockctl("backup", path), "newest writes")
        assert nodes(path)["f"] == ("file", 4, b"word"), nodes(path)


@case("backup: continues after a broken connection")
def _():
    with Cell(1, plain=True) as cell:  # Only without access lists does a port serve backups.
        cell.start()
        for number in range(8):
            ok(cell.lockctl("put", f"f{number}", stdin=bytes([number]) * 256 * 1024))
        path = cell.folder / "backup"
        with BreakingProxy(cell.endpoints) as proxy:
            done = cell.lockctl("-v", "backup", path, endpoints=proxy.address)
            ok(done)
            assert proxy.broken > 1, proxy.broken
        assert done.stderr.count(b"from replica 1") == 1, done.stderr.decode()
        assert len(nodes(path)) == 8


@case("backup: a failed backup leaves no file")
def _():
    with shared_cell(count=1) as cell:
        path = cell.folder / "failed"
        fails(1, root(cell, "backup", cell.folder / "none" / "backup"), "No such file")
        cell.replicas[0].kill()
        fails(UNAVAILABLE, cell.replicas[0].lockctl("--timeout", "1s", "backup", path), "refused")
        assert not list(cell.folder.glob("failed*"))
        # As under nohup(1), it goes on after a hangup.
        with Program("env", "--ignore-signal=HUP", LOCKCTL, "--endpoints", cell.replicas[0].local,
                     "--timeout", "1h", "backup", path) as backup:
            wait_for("an unfinished file", lambda: list(cell.folder.glob("failed*")))
            backup.process.send_signal(signal.SIGHUP)
            backup.process.send_signal(signal.SIGTERM)  # The lower number arrives first.
            assert backup.process.wait() == -signal.SIGTERM
        assert not list(cell.folder.glob("failed*"))


@case("backup, transfer and member need root or an operator")
def _():
    with shared_cell(**STEADY) as cell:
        master, follower = cell.master(), cell.followers()[0]
        path = cell.folder / "backup"
        fails(DENIED, cell.lockctl("backup", path), "root")
        fails(DENIED, cell.lockctl("transfer"), "root")
        fails(DENIED, cell.lockctl("member", "remove", master.number), "root")
        ok(master.lockctl("backup", path))
        assert "acl/admins" in nodes(path)
        fails(DENIED, cell.lockctl("transfer", endpoints=follower.local), "operators")


@case("in a plain cell, every client may back up, transfer and change members")
def _():
    with Cell(plain=True, **STEADY) as cell:
        master = cell.start()
        ok(cell.lockctl("backup", cell.folder / "backup"))
        assert json.loads(ok(cell.transfer(master.number % 3 + 1)))["master_id"] != master.number
        cell.wait_settled()
        master = cell.master()
        ok(cell.lockctl("member", "remove", master.number))  # lockctl follows the handover.
        assert master.wait_exit() == 1


main()

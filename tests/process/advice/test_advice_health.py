# SPDX-License-Identifier: Apache-2.0
"""What lockctl health advises for one cell makes the problem go away."""

import html
import pathlib
import re
import shutil
import struct

from harness import protection, web
from harness import zookeeper as zk
from harness.advice import command, obey, told
from harness.cell import FIRM, LOCKCTL, LOCKD, STEADY, Cell
from harness.certificates import Authority
from harness.disk import faulty
from harness.group import Group
from harness.hidden import hidden
from harness.line_proxy import Meddler
from harness.outcome import ok
from harness.programs import run
from harness.tap import Skip, case, main, wait_for


def health(cell, *options, **more):
    return lambda: cell.admin(*options, "health", **more)


def wait_clean(cell, voters=3, seconds=30):
    wait_for("health without a finding", lambda: re.fullmatch(
        f"healthy: {voters} voter.*\n", cell.admin("health").stdout.decode()), seconds, 0.5)


def restart(replica, **changes):
    replica.kill()
    replica.write_config(**changes)
    replica.start()


def restart_cut_off(replica):
    """Gives it wrong addresses for its peers: each one's port is its id."""
    wrong = {str(r.number): f"{r.host}:{r.number}" for r in replica.cell.replicas}
    restart(replica, peers={**wrong, str(replica.number): replica.peer})


def page(replica):
    return lambda: html.unescape(web.get(replica, "/").text)


@case("a cell that forms is never pointed to a recovery, and serves once all its replicas run")
def _():
    with Cell() as cell:
        first, second, third = cell.replicas
        cell.init()
        told(health(cell)(), "no replica answers this client; check on the replicas' machines")
        for replica in (first, second):
            replica.start()
            said = told(health(cell)(), "the cell is new, and serves once all its replicas run; if")
            assert "recover" not in said, said
        told(page(first), "start the replicas that aren't running")
        assert f"peer.unreachable replica=3 address={third.peer}" in first.log()
        third.start(wait=False)

        def serves():
            done = cell.admin("health")
            assert b"recover" not in done.stdout, done
            return done.returncode == 0

        wait_for("the cell", serves, 30, every=0)


@case("a replica that is down is started, and one that has lost its disk is replaced")
def _():
    with Cell(**FIRM) as cell:
        master, (down, lost) = cell.start(), cell.followers()
        down.kill()
        told(health(cell), "; start it, or if its disk is lost")
        down.start()
        wait_clean(cell)

        lost.kill()
        cell.replicas.remove(lost)
        new = cell.new_replica(4)
        said = told(health(cell), "lockctl member replace ")
        ok(obey(command(said, "lockctl member", NEW=4, HOST_PORT=new.peer), cell))
        told(health(cell), "was added and has not connected yet")
        cell.join(new)
        wait_clean(cell)

        restart_cut_off(down)
        told(health(cell), "is running, but the master has no contact with it")
        assert f"{cell.host}:{master.number}" in down.log()
        restart(down)
        wait_clean(cell)


@case("without a master, only a missing majority leads to lockd recover", seconds=120)
def _():
    with Cell(**STEADY) as cell:
        cell.start()
        first, second, third = cell.replicas
        ok(cell.lockctl("put", "motd", "hello"))
        cell.wait_settled()
        for replica in cell.replicas:
            restart_cut_off(replica)
        said = told(health(cell), "although a majority of the voters is running")
        assert "recover" not in said and "peer.unreachable" in first.log(), said
        for replica in cell.replicas:
            restart(replica)
        wait_clean(cell)

        second.kill()
        third.kill()
        told(health(cell), "start the replicas that are down; only if", "check on their machines")
        told(page(first), "start the replicas that are down; to see", "lockctl health")
        second.start()
        cell.master()

        cell.wait_settled()
        second.kill()
        second.wipe()
        second.init()
        second.start()  # It answers, but has lost its votes.
        said = told(health(cell), "only if the disks of a majority are gone")
        second.kill()
        first.terminate()
        said = told(first.lockd(*command(said, "lockd recover").split()[1:]), "Then run: lockd")
        ok(obey(command(said, "lockd recover --force", FILE=first.config_path), cell))
        first.start()
        told(health(cell), "because the cell was restored, and clients of the old one")
        assert cell.lockctl("lock", "--nonblock", "job", "true").returncode != 0
        wait_clean(cell, 1, seconds=90)
        ok(cell.lockctl("lock", "job", "true"))
        assert ok(cell.lockctl("get", "motd")) == "hello"


@case("a master that hangs isn't blamed on the client, also not by a read replica")
def _():
    with Cell(**FIRM) as cell:
        master = cell.start()
        master.pause()
        told(health(cell, "--timeout", "3s"), "and is replaced when its lease ends")
        master.kill()  # Ends the lease, which is long here.
        wait_for("a new master", lambda: cell.admin("health").stdout.startswith(b"weak"), 20)
    with Cell(count=1, master_lease_ms=500) as cell:
        master, reader = cell.start(), cell.new_replica(2)
        ok(cell.admin("member", "add", "--read-replica", 2, reader.peer))
        cell.join(reader)
        master.pause()
        wait_for("it to forget the master", lambda: "master_id" not in reader.status(), 20)
        told(page(reader), "this replica knows no master")
        said = told(health(cell, "--timeout", "3s", endpoints=reader.client),
                    "no master serves, so")
        assert "follows a master" not in said, said
        master.resume()
        wait_clean(cell, 1)


@case("a client that is cut off learns the cell's health in another way")
def _():
    with Cell(count=2, **FIRM) as cell:
        master, follower = cell.start(), cell.followers()[0]
        told(follower.lockctl("health"), "or at the master's local socket")
        ok(master.lockctl("health"))
        with hidden(cell, silent=False):
            ok(cell.admin("health", endpoints=cell.followers()[0].client))
        isolated = ("unshare", "--net", "--map-root-user")
        if run(*isolated, "true").returncode != 0:
            raise Skip("needs a network namespace")
        told(run(*isolated, LOCKCTL, "--endpoints", cell.endpoints, "health"),
             "this machine has no route to any endpoint")
        ok(cell.admin("health"))


@case("a link between two followers that is broken makes the cell weak until it is repaired")
def _():
    with Cell(**STEADY) as cell:
        cell.start()
        one, other = cell.followers()
        peers = {str(replica.number): replica.peer for replica in cell.replicas}
        restart(one, peers={**peers, str(other.number): f"{other.host}:1"})
        told(health(cell), "so the two may not replace a failed master")
        assert health(cell)().stdout.startswith(b"weak: a link between replicas needs repair")
        assert f"peer.unreachable replica={other.number}" in one.log()
        restart(one)
        wait_clean(cell)


@case("of two cells with one name, one is stopped")
def _():
    with Cell(count=1) as old, Cell(count=1) as new:
        old.start()
        new.start()
        both = health(new, endpoints=f"{old.endpoints},{new.endpoints}")
        told(both(), "is the master of a second cell of this name")
        assert both().stdout.startswith(b"weak: two cells of this name serve")
        old.replicas[0].kill()
        assert b"healthy" in both().stdout


@case("an orphan's host joins the recovered cell again")
def _():
    with Cell(count=2, **STEADY) as cell:
        cell.start()
        first, left = cell.replicas
        for replica in cell.replicas:
            replica.terminate()
        ok(first.lockd("recover", "--force"))
        first.start()
        clock = cell.folder / "clock"
        clock.write_bytes(bytes(16))
        left.start(under=("env", f"LOCKD_TEST_CLOCK={clock}",
                          f"LD_PRELOAD={LOCKD.parents[1]}/tests/process/paused_clock.so"))
        wait_for("the refusal", lambda: "peer.refuses" in left.log())
        with open(clock, "r+b") as file:
            file.write(struct.pack("q", -20 * 10**9))  # Twenty seconds pass.
        said = told(health(cell, endpoints=left.client), "check with the cell's current endpoints",
                    "stop the orphan and delete its", "run lockd init --join there")
        assert b"1 voter" in cell.admin("health", endpoints=first.client).stdout
        left.kill()
        left.wipe()
        new = cell.new_replica(3)
        new.peer, cell.replicas = left.peer, [first, new]
        new.write_config()
        ok(new.lockd("init", "--join"))
        ok(obey(command(said, "lockctl member add", NEW=3), cell))
        new.start()
        wait_for("its vote", lambda: b" 2 voters" in cell.admin("health").stdout, 30)


@case("the findings about a disk end with their cause")
def _():
    with Cell(**FIRM) as cell:
        master, follower = cell.start(), cell.followers()[0]
        control = cell.folder / "disk"
        follower.kill()
        follower.start(under=faulty(control))
        control.write_text("slow 700")
        told(lambda: ok(cell.lockctl("put", "f", "x")) and health(cell)(), "has a slow disk")
        control.write_text("")
        follower.pause()
        with master.connect() as connection:
            for _ in range(1100):
                connection.call("node.put", name="/ls/local/f", content="x")
        told(health(cell, "--timeout", "3s"), "lags: its disk is")
        follower.kill()
        follower.start()
        wait_clean(cell)

        reserve = 1 << 20
        if shutil.disk_usage(cell.folder).free >= reserve << 20:
            raise Skip("the disk has more space than can be reserved")
        restart(master, disk_reserve_mib=reserve)
        restart(follower, disk_reserve_mib=reserve)
        # The cell also refuses writes before the follower is back, but then not for good.
        wait_for("both disks", lambda: health(cell)().stdout.count(b"that is nearly full") == 2)
        told(health(cell), "has a disk that is nearly full", "too many disks are nearly")
        assert cell.lockctl("put", "g", "x").returncode != 0
        restart(master)
        restart(follower)
        wait_clean(cell)
        ok(cell.lockctl("put", "g", "x"))


@case("a replica that has little memory recovers when it gets more")
def _():
    with Cell(count=1) as cell:
        master, new = cell.start(), cell.new_replica(2)
        ok(cell.admin("member", "add", "--read-replica", 2, new.peer))
        restart(cell.join(new), memory_limit_mib=new.rss_kib() // 1024 + 24)
        with master.connect() as connection:
            for number in range(1000):
                connection.call("node.put", name=f"/ls/local/{number}", content="x" * 200_000)
                cell.wait_caught_up(new)
                if "memory.low" in new.log():
                    break
        told(health(cell), "has little memory left: give it more")
        ok(cell.admin("member", "promote", 2))
        told(health(cell), "has little memory left, and won't become a voter")
        restart(new)
        wait_clean(cell, 2)


@case("a port without TLS gets it, and a cell of a group gets the lists and CAs that it has missed")
def _():
    with Cell(count=1, plain=True) as cell, Authority() as authority:
        replica, = cell.replicas
        listen = replica.move_to_all_interfaces()
        replica.write_config(listen=listen)
        cell.start()
        told(health(cell), "is unprotected: it has no TLS")
        restart(replica, listen=listen, tls=authority.replica(replica))
        identity = authority.client()
        wait_for("no finding",
                 lambda: re.fullmatch(b"healthy: .*\n", health(cell, *identity)().stdout))
    with Group("east", "west") as group:
        west = group["west"].replicas[0]
        current, own = protection.authority().folder / "crl.pem", group["west"].folder / "crl.pem"
        shutil.copy(current, own)
        cas = pathlib.Path(shutil.copy(protection.authority().ca, own.parent))
        files = {**west.config()["tls"], "crl": str(own), "ca": str(cas)}
        west.write_config(tls=files, peer_tls=files)
        group.form()
        protection.authority().client("leaver")
        protection.authority().cert("revoke", current.with_name("client-leaver.pem"))
        told(lambda: group.root.admin("health", "--group"), "revocation list than the cell")
        shutil.copy(current, own)
        wait_for("equal lists",
                 lambda: b"revocation" not in group.root.admin("health", "--group").stdout)

        with Authority() as old:
            own.write_text(own.read_text() + (old.folder / "crl.pem").read_text())
            cas.write_text(cas.read_text() + old.ca.read_text())
        told(lambda: group.root.admin("health", "--group"), "it trusts a CA that the cell")
        shutil.copy(protection.authority().ca, cas)
        shutil.copy(current, own)
        wait_for("equal CAs", lambda: b" CA" not in group.root.admin("health", "--group").stdout)


@case("an unfinished import of znodes is aborted, and ZooKeeper's clients are served again")
def _():
    with Cell(1, plain=True, zookeeper=True) as source, \
            Cell(1, zookeeper=True, operators="operators") as cell, \
            zk.Client(source.start().zookeeper) as old:
        old.ok(zk.create("/a"))
        master = cell.start()
        ok(cell.admin("put", "acl/operators", f"list admins\n{protection.HOST}\n"))
        with Meddler(master, b"znode.order", lambda: old.ok(zk.create("/b")), 2) as proxy:
            cell.admin("znode", "import", source.master().zookeeper, endpoints=proxy.address)
        said = told(health(cell), "an import of znodes is unfinished")
        ok(obey(command(said, "lockctl znode"), cell))
        wait_clean(cell, voters=1)
        with zk.Client(cell.master().zookeeper) as client:
            client.ok(zk.create("/a"))


main()

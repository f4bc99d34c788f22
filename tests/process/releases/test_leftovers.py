# SPDX-License-Identifier: Apache-2.0
"""A session with more holdings than one log entry clears, on both ports, and the stored form of
such work."""

import contextlib
import pathlib
import sys
import tarfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "released"))

from leftover_sample import (BATCH, MANY, SAMPLES, SETTINGS, Session, hold_back_cleanups,
                             take_locks)
from harness import zookeeper as zk
from harness.cell import SANITIZED, STEADY, Cell
from harness.rpc import RpcError
from harness.tap import Skip, case, main, wait_for


@case("a closed session's sequencers are invalid at once, and its close waits for its locks")
def _():
    with Cell(cache_lease_ms=60000, **STEADY) as cell:
        master = cell.start()
        with master.connect() as first, master.connect() as second:
            holder, cacher = Session(first), Session(second, cache=True)
            sequencer = take_locks(holder)
            second.call("node.put", name="/ls/local/cached", content="")
            hold_back_cleanups(cacher)
            holder.send("session.close")
            wait_for("the close", lambda: master.status()["locks_held"] < MANY)
            assert master.status()["locks_held"] > 0
            try:
                second.call("node.put", name="/ls/local/f", content="", if_held=sequencer)
                raise AssertionError("the guard of an ended session holds")
            except RpcError as error:
                assert error.name == "not_held", error
            cacher.send("session.close")
            assert "result" in first.answer()
            assert master.status()["locks_held"] == 0


@case("the close of a ZooKeeper session is answered when all its znodes are gone")
def _():
    with Cell(count=1, plain=True, zookeeper=True) as cell:
        address = cell.start().zookeeper
        with zk.Client(address) as owner, zk.Client(address) as other:
            owner.ok(zk.create("/many"))
            owner.ok(zk.multi(*[zk.create(f"/many/{n}", kind=zk.EPHEMERAL)
                                for n in range(3 * MANY)]))
            owner.ok(zk.close_session())
            gone = owner.zxid
            assert other.ok(zk.get_children("/many")) == []
            assert other.zxid == gone


@case("a cell that is full of holders survives their lock-delays", seconds=120)
def _():
    if SANITIZED:
        raise Skip("the sanitizer's own memory would dominate")
    limit_mib = 128
    with Cell(count=1, plain=True, memory_limit_mib=limit_mib, **STEADY) as cell:
        replica = cell.start()
        cell.lockctl("settings", "history=1MiB", endpoints=replica.local)
        with replica.connect() as connection:
            holder = Session(connection, label="l" * 128, lease_ms=3000)
            holds = {"name": "/ls/local/f", "create": True, "mode": "shared",
                     "lock_delay_ms": 60000}
            with contextlib.suppress(KeyError):  # The first refusal.
                while True:
                    connection.call("session.keepalive", session=holder.key)
                    holder.call_many("lock.acquire", [{**holds, "handle": holder.number + n + 1}
                                                      for n in range(5 * BATCH)])
        held = replica.status()["locks_held"]
        assert held > 100000, held
        wait_for("the expiry", lambda: replica.status()["locks_delayed"] == held, 100)
        assert replica.peak_rss_kib() < limit_mib * 1024


def unpack(archive, cell):
    with tarfile.open(archive) as packed:
        packed.extractall(cell.folder)
    return cell.replicas[0]


def check_store(archive):
    with Cell(plain=True, **{**SETTINGS, "cache_lease_ms": 0}) as cell:
        replica = unpack(archive, cell)
        assert replica.lockd("adopt").returncode == 0
        replica.start()
        wanted = {"locks_held": MANY, "locks_waiting": 0, "opens": 0, "sessions": 6}
        wait_for("the cleanups", lambda: wanted.items() <= replica.status().items())


def check_backup(archive):
    with Cell(plain=True, **SETTINGS) as cell:
        replica = unpack(archive, cell)
        for path in (cell.folder / "1").iterdir():
            path.unlink()
        assert replica.lockd("restore", cell.folder / "backup").returncode == 0
        replica.start()
        with cell.client() as client:
            assert client.read("node.get", name="/ls/local/cached")["content"] == "kept"
        wanted = {"locks_held": 0, "opens": 0, "sessions": 0}
        assert wanted.items() <= replica.status().items()


for _path in sorted(SAMPLES.glob("*.tar.xz")):
    for _what, _check in (("the work is finished", check_store),
                          ("the backup can be restored", check_backup)):
        case(f"leftovers of release {_path.name.removesuffix('.tar.xz')}: {_what}")(
            lambda archive=_path, check=_check: check(archive))

main()

# SPDX-License-Identifier: Apache-2.0
"""kinds.py -- the things that a client can pile up, and the ways to end them at once.

A kind is a generator.  It piles up `count` things and yields.  Then it ends them, and yields the
metrics that are 0 at the master once the end is complete.
"""

from __future__ import annotations

import dataclasses
import functools
import json
import time
from typing import Callable, Iterable, Iterator

from harness import zookeeper as zk
from load import (LONG_LEASE_MS, SHORT_LEASE_MS, WINDOW, Clients, Failed, Session, batches)

MILLION = 1_000_000
QUEUE = 100_000  # Waiters for one lock.
DEPTH = 63
Steps = Iterator[tuple[str, ...]]


@dataclasses.dataclass(frozen=True)
class Kind:
    name: str
    steps: Callable[[Clients, int], Steps]
    size: int = MILLION


def name(path: str) -> str:
    return f'"name":"/ls/local/{path}"'


def deadline(count: int, per_s: int, most_s: float = 60) -> Callable[[], int]:
    """Returns the milliseconds until a moment at which `count` things should be piled up."""
    at = time.monotonic() + min(most_s, 8 + count / per_s)

    def left_ms() -> int:
        if at - time.monotonic() < 1:
            raise Failed("the machine is too slow to pile them up before their deadline")
        return int((at - time.monotonic()) * 1000)

    return left_ms


def put_files(c: Clients, count: int, more: Callable[[], str] = str) -> None:
    c.link.do("node.create", [name("d") + ',"kind":"directory"'], harmless=b"exists")

    def transaction(numbers: list[int]) -> str:
        rest = f',"content":"x"{more()}}}'
        return '"then":[' + ",".join(f'{{"op":"put",{name(f"d/{n}")}{rest}' for n in numbers) + "]"

    c.link.do("node.txn", map(transaction, batches(range(count), 128)), window=8)


def close(c: Clients, session: Session) -> None:
    c.link.do("session.close", session.number([""]))


# ------------------------------------------------------------ one session's


def holdings(c: Clients, count: int, method: str, params: str, expires: bool = False,
             depth: int = 1) -> Steps:
    session, = c.sessions(1, SHORT_LEASE_MS if expires else LONG_LEASE_MS)
    below = "/d" * (depth - 1)
    c.link.do(method, session.number(f"{name(f'{n}{below}')},{params}"
                                     for n in range(count // depth)))
    yield ()
    if expires:
        c.kept[SHORT_LEASE_MS].clear()
    else:
        close(c, session)
    yield "lockd_sessions", "lockd_locks_held", "lockd_locks_delayed"


locks = functools.partial(holdings, method="lock.acquire", params='"create":true')
ephemeral_locks = functools.partial(locks, params='"ephemeral":true')
deep_locks = functools.partial(locks, params='"ephemeral":true,"parents":true', depth=DEPTH)
delayed_locks = functools.partial(locks, expires=True, params='"create":true,"lock_delay_ms":3000')
open_files = functools.partial(holdings, method="node.open",
                               params='"create":"file","ephemeral":true')


def running_delays(c: Clients, count: int) -> Steps:
    for _ in delayed_locks(c, count, params='"create":true,"lock_delay_ms":60000'):
        pass
    yield "lockd_sessions", "lockd_locks_held"


# ---------------------------------------------------------------- deadlines


def expiring_sessions(c: Clients, count: int) -> Steps:
    left_ms = deadline(count, per_s=5000)
    c.link.do("session.open", (f'"lease_ms":{left_ms()}' for _ in range(count)))
    yield ()
    yield "lockd_sessions",


def live_sessions(c: Clients, count: int) -> Steps:
    c.sessions(count)
    yield ()


def queue_up(c: Clients, count: int, more: Callable[[], str]) -> Session:
    """Returns the holder of the locks for which the sessions wait."""
    holder, *waiters = c.sessions(1 + max(1, count // WINDOW))
    c.link.do("lock.acquire", holder.number(f'{name(str(n))},"create":true'
                                            for n in range(count // QUEUE + 1)))
    for group in batches(enumerate(waiters), 64):
        link = c.connect()
        for at, session in group:
            params = f'{name(str(at * WINDOW // QUEUE))},"mode":"shared"{more()}'
            link.send("lock.acquire",
                      session.number(f'{params},"handle":{n}' for n in range(WINDOW)))
            link.do("node.put", [name("after") + ',"content":""'])  # Executed after the acquires.
        c.drain(link.socket)
    return holder


def shared_waiters(c: Clients, count: int) -> Steps:
    holder = queue_up(c, count, str)
    yield ()
    close(c, holder)
    yield "lockd_lock_waiters",


def wait_limits(c: Clients, count: int, per_s: int = 10000) -> Steps:
    left_ms = deadline(count, per_s, most_s=3600)
    queue_up(c, count, lambda: f',"wait_ms":{left_ms()}')
    yield ()
    yield "lockd_lock_waiters",


def expiring_files(c: Clients, count: int, per_s: int = 20000) -> Steps:
    left_ms = deadline(count, per_s, most_s=3600)
    put_files(c, count, lambda: f',"ttl_ms":{left_ms()}')
    give_up = time.monotonic() + left_ms() / 1000 + 300
    yield ()
    while b'"no_node"' not in next(c.link.run("node.delete", [name("d")], harmless=b'"no')):
        if time.monotonic() > give_up:
            raise Failed("the files don't expire")
        time.sleep(0.2)
    yield ()


# --------------------------------------------------------- many connections


def watches(c: Clients, count: int, connections: int = 1) -> Steps:
    for numbers in batches(range(count), max(1, count // connections)):
        link = c.connect()
        link.do("watch.add", ('"watches":[' + ",".join(f'{{"watch":{n + 1},{name(f"d/{n}")}}}'
                                                       for n in page) + "]"
                              for page in batches(numbers, 1000)), window=1,
                harmless=b"watch.progress")
        c.drain(link.socket)
    yield ()
    c.hang_up()
    yield "lockd_watches",


def cache(c: Clients, paths: Iterable[str]) -> None:
    link = c.connect()
    session, = link.open_sessions([f'"lease_ms":{LONG_LEASE_MS},"cache":true'])
    c.kept[LONG_LEASE_MS].append(session)
    link.do("node.stat", (f'{name(path)},{session.member},"cache":true' for path in paths),
            harmless=b'"cached"')
    c.drain(link.socket)


def cached_names(c: Clients, count: int) -> Steps:
    for numbers in batches(range(count), 10000):
        cache(c, map(str, numbers))
    yield ()
    c.hang_up()
    yield "lockd_cached_names",


def cached_by_all(c: Clients, count: int) -> Steps:
    """The sessions never acknowledge, so the write waits until their cache leases end."""
    for numbers in batches(range(count), 1000):
        link = c.connect()
        opened = link.open_sessions([f'"lease_ms":{LONG_LEASE_MS},"cache":true'] * len(numbers))
        c.kept[LONG_LEASE_MS] += opened
        link.do("node.stat", (f'{name("hot")},{s.member},"cache":true' for s in opened),
                harmless=b'"cached"')
        c.drain(link.socket)
    yield ()
    c.link.do("node.put", [name("hot") + ',"content":""'])
    yield ()


def watchers(c: Clients, count: int) -> Steps:
    for _ in range(count):
        link = c.connect()
        link.do("watch.add", [f'"watches":[{{"watch":1,{name("d")},"scope":"subtree"}}]'])
        c.drain(link.socket)
    yield ()
    put_files(c, 2 * count)
    yield ()


# ----------------------------------------------------------------- settings


def history(c: Clients, count: int) -> Steps:
    c.link.do("cell.configure", [f'"history_bytes":{1 << 30}'])
    put_files(c, count)
    yield ()
    c.link.do("cell.configure", [f'"history_bytes":{1 << 20}'])
    yield ()


def quota(c: Clients, count: int) -> Steps:
    put_files(c, count)
    yield ()
    c.link.do("cell.configure", [f'{name("d")},"nodes":{2 * count}'])
    c.link.do("cell.configure", [name("d")])
    yield ()


def access_list(c: Clients, count: int) -> Steps:
    """Files name a list, and sessions cache them."""
    c.link.do("node.put", [name("acl/all") + ',"content":"*","parents":true'])
    c.link.do("node.create", [name("d") + ',"kind":"directory"'])
    c.link.do("node.set_acl", [name("d") + ',"read":"all","write":"all"'])
    put_files(c, count)
    for numbers in batches(range(count), 10000):
        cache(c, (f"d/{n}" for n in numbers))
    yield ()
    c.link.do("node.put", [name("acl/all") + ',"content":' + json.dumps("*\nother")])
    yield ()


# ---------------------------------------------------------------- ZooKeeper


def create_znodes(client: zk.Client, count: int, each: int, kind: int = zk.PERSISTENT) -> None:
    for numbers in batches(range(count), each):
        results = client.ok(zk.multi(*(zk.create(f"/{n}", kind=kind) for n in numbers)))
        if any(error != zk.OK for error, _ in results):
            raise Failed("a multi failed")


def ephemeral_znodes(c: Clients, count: int) -> Steps:
    client = c.connect_zookeeper()
    create_znodes(client, count, 1000, zk.EPHEMERAL)
    yield ()
    client.ok(zk.close_session())
    yield "lockd_znodes_ephemeral",


def zookeeper_watches(c: Clients, count: int) -> Steps:
    client = c.connect_zookeeper()
    for numbers in batches(range(count), 1000):
        client.ok(zk.set_watches(0, persistent=[f"/{n}" for n in numbers]))
    c.drain(client.socket, ping=True)
    yield ()
    c.hang_up()
    yield "lockd_zookeeper_watches",


def zookeeper_watchers(c: Clients, count: int) -> Steps:
    for _ in range(count):
        client = c.connect_zookeeper()
        client.ok(zk.add_watch("/", recursive=True))
        c.drain(client.socket, ping=True)
    yield ()
    create_znodes(c.connect_zookeeper(), 2 * count, each=2 * count)
    yield ()


def listings(c: Clients, count: int) -> Steps:
    """Nothing ends here.  Thirty clients request listings together, and read them one by one."""
    next(zookeeper_watches(c, count))
    client = c.connect_zookeeper()
    create_znodes(client, count, 1000, zk.EPHEMERAL)
    c.drain(client.socket, ping=True)
    yield ()
    readers = [zk.Connection(c.master.zookeeper) for _ in range(30)]
    for reader, word in zip(readers, [b"wchc", b"wchp", b"dump"] * 10):
        reader.write(word)
    for reader in readers:
        with reader:
            listing = reader.rest()
        if listing.count(b"/") < count and b"is cut at" not in listing[-100:]:
            raise Failed("a listing is incomplete")
    yield ()


# --------------------------------------------------------------- new master


def new_master(pile: Callable[[Clients, int], Steps]) -> Callable[[Clients, int], Steps]:
    """Piles things up, and then replaces the master instead of ending them."""

    def steps(c: Clients, count: int) -> Steps:
        yield next(pile(c, count))
        if (done := c.cell.transfer()).returncode != 0:
            raise Failed(done.stderr.decode().strip())
        yield ()

    return steps


NEW_MASTER = "new master: "
KINDS = (
    Kind("locks, close", locks),
    Kind("locks, expiry", functools.partial(locks, expires=True)),
    Kind("ephemeral locks, close", ephemeral_locks),
    Kind("ephemeral locks, expiry", functools.partial(ephemeral_locks, expires=True)),
    Kind("nodes of deep locks, close", deep_locks),
    Kind("nodes of deep locks, expiry", functools.partial(deep_locks, expires=True)),
    Kind("lock-delays", delayed_locks),
    Kind("open ephemeral files", open_files),
    Kind("sessions", expiring_sessions, 196_000),
    Kind("shared waiters", shared_waiters),
    Kind("wait limits", wait_limits),
    Kind("files with a TTL", expiring_files),
    Kind("watches, one connection", watches),
    Kind("watches, 10,000 connections", functools.partial(watches, connections=10000)),
    Kind("cached names", cached_names),
    Kind("sessions that cache one name", cached_by_all, 196_000),
    Kind("history shrinks", history),
    Kind("quota on a directory", quota),
    Kind("access list changes", access_list),
    Kind("ephemeral znodes", ephemeral_znodes),
    Kind("ZooKeeper's watches", zookeeper_watches),
    Kind("listings of those two", listings),
    Kind("watchers, twice as many changes", watchers, 5000),
    Kind("ZooKeeper's watchers, likewise", zookeeper_watchers, 5000),
    Kind(NEW_MASTER + "sessions", new_master(live_sessions), 196_000),
    Kind(NEW_MASTER + "wait limits", new_master(functools.partial(wait_limits, per_s=1))),
    Kind(NEW_MASTER + "lock-delays", new_master(running_delays)),
    Kind(NEW_MASTER + "files with a TTL", new_master(functools.partial(expiring_files, per_s=1))),
    Kind(NEW_MASTER + "watches", new_master(watches)),
    Kind(NEW_MASTER + "cached names", new_master(cached_names)),
    Kind(NEW_MASTER + "caching sessions", new_master(cached_by_all), 196_000),
    Kind(NEW_MASTER + "ZooKeeper's watches", new_master(zookeeper_watches)),
)

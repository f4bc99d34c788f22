#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Sends the same random requests to Debian's ZooKeeper and to a cell, and compares the answers.

    tests/zookeeper/differential.py build
    tests/zookeeper/differential.py build --first 100 --seeds 500

Each seed has a tree of its own and four clients, which use all three replicas.  In a step, one
client sends a few pipelined requests, or changes its connection or session.  Then all clients ping,
and so collect their events.  A client that reconnects has missed changes, and sends its passwords
and watches as a real library does; see differential_libraries.py.

Every field, every header and the order of all packets must be equal, except:

  - Each reply must have the xid of its request.
  - A header's zxid must include the same changes, or be the same 0 or -1.  ZooKeeper also spends
    zxids on sessions and on failed writes.
  - Zxids in stats must have the same order, times must be plausible, and session ids must
    correspond.
  - Whatever ZooKeeper takes from a hash table is sorted first: children, identities, and the events
    for the ephemeral nodes of a closed session.
  - differential_steps.py lists where ZooKeeper's releases differ.

It needs the packages zookeeper and default-jre-headless.
"""

from __future__ import annotations

import argparse
import bisect
import contextlib
import itertools
import pathlib
import shutil
import struct
import subprocess
import sys
import tempfile
import time
from typing import Any, Callable, Iterator

JAR = pathlib.Path("/usr/share/java/zookeeper.jar")


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=pathlib.Path, help="the folder of the build")
    parser.add_argument("--first", type=int, default=1, help="the first seed (default: 1)")
    parser.add_argument("--seeds", type=int, default=9, help="how many seeds (default: 9)")
    parser.add_argument("--steps", type=int, default=400, help="steps per seed (default: 400)")
    options = parser.parse_args()
    if not (options.build / "lockd" / "lockd").exists():
        parser.error(f"{options.build} has no lockd/lockd; build it first")
    if not JAR.exists() or shutil.which("java") is None:
        parser.error("ZooKeeper is missing; install zookeeper and default-jre-headless")
    return options


OPTIONS = parse_options()
sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "process"))
sys.argv[1:] = [str(OPTIONS.build / name) for name in ("lockd/lockd", "tools/lockctl")]

from differential_libraries import HABITS, SET_WATCHES, Library
from differential_steps import SOURCES, SUPER, Call, Chooser, call, special_calls
from harness import znodes
from harness import zookeeper as zk
from harness.cell import FIRM, Cell
from harness.rpc import Closed
from harness.tap import wait_for

CLOCK_SLACK_MS = 60_000
STARTED_MS = time.time() * 1000
CONTEXT_LINES = 12
GET_ACL, WHO_AM_I, MULTI = zk.get_acl("").code, zk.who_am_i().code, zk.multi().code


@contextlib.contextmanager
def zookeeper_server(address: str) -> Iterator[None]:
    def serves() -> bool:
        assert server.poll() is None, f"ZooKeeper has exited:\n{(folder / 'log').read_text()}"
        with contextlib.suppress(OSError, Closed):
            return "Mode: standalone" in zk.word(address, "srvr")
        return False

    host, port = address.split(":")
    with tempfile.TemporaryDirectory(prefix="lockd-test-") as name:
        folder = pathlib.Path(name)
        (folder / "zoo.cfg").write_text(
            f"dataDir={folder}\nclientPortAddress={host}\nclientPort={port}\ntickTime=2000\n"
            "maxSessionTimeout=60000\nforceSync=no\npreAllocSize=1024\nadmin.enableServer=false\n")
        with open(folder / "log", "wb") as log:
            server = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", "java", "-Xmx400m", "-XX:+UseSerialGC",
                 "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "-Dfile.encoding=UTF-8",
                 "-Dzookeeper.extendedTypesEnabled=true",
                 f"-Dzookeeper.DigestAuthenticationProvider.superDigest={zk.digest(SUPER)}",
                 "-cp", JAR, "org.apache.zookeeper.server.ZooKeeperServerMain", folder / "zoo.cfg"],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        try:
            wait_for("ZooKeeper", serves, 60, every=0.1)
            yield
        finally:
            server.kill()
            server.wait()


class Side:
    """The clients of one server.  Its methods return what must be equal on both sides."""

    def __init__(self, addresses: list[str], is_older: bool) -> None:
        self.addresses, self.is_older = itertools.cycle(addresses), is_older
        self.clients: dict[int, zk.Client] = {}  # The latest of each number, maybe disconnected.
        self.libraries: dict[int, Library] = {}
        self.connected: set[int] = set()
        self.owners = {0: 0}  # Numbers the session ids in the order of their creation.
        self.times: dict[int, int] = {0: 0}  # Of each zxid.
        self.zxids: list[int] = []  # Those of the changes and the stats of this step.
        self.past = [0]  # The server's zxid after each step.
        self.newest = 0  # The highest zxid in a reply.
        self.changes: list[int] = []  # The zxids of all writes and closed sessions, in order.
        self.announced: set[int] = set()  # The zxids in the events of this step.

    def connect(self, number: int, resume: bool = False, password: bytes | None = None) -> Any:
        old, how = self.clients.get(number), {}
        if resume:
            how = {"session": zk.Session(old.session.id, password or old.session.password),
                   "zxid": self.libraries[number].zxid}
        try:
            new = zk.Client(next(self.addresses), timeout_ms=100_000, source=SOURCES[number], **how)
        except zk.Expired as refusal:
            return "expired", refusal.args
        if number in self.connected:
            assert old.rest() == b"", "the session's older connection got more packets"
            old.close()
        self.clients[number] = new
        if not resume:
            self.libraries[number] = Library(HABITS[number])
        self.connected.add(number)
        return (self.owners.setdefault(new.session.id, len(self.owners)), new.timeout_ms,
                len(new.session.password), new.read_only, resume and new.session == old.session)

    def disconnect(self, number: int) -> None:
        self.connected.remove(number)
        self.clients[number].close()

    def end(self, number: int) -> Any:
        """Closes the session.  A client ignores the events that it gets meanwhile."""
        reply = self.clients[number].call(zk.close_session())
        rest = self.clients[number].rest()
        self.disconnect(number)
        header = self.header(reply, is_change=False)
        self.changes.append(reply.zxid)  # In lockd, only its ephemeral nodes take a zxid.
        return header, rest

    def pretend(self, number: int, lists: list[list[str]], age: int) -> None:
        """As if the client had these watches, and had missed the last `age` steps."""
        self.libraries[number].pretend(self.past[max(len(self.past) - 1 - age, 0)], lists)

    def exchange(self, number: int, calls: list[Call]) -> list[Any]:
        """The packets up to the last reply.  ZooKeeper gets the requests one at a time, because
        it may check a write against the ACL from before a pipelined setACL."""
        client = self.clients[number]
        packets: list[Any] = []
        if not self.is_older:
            client.send(*(request for each in calls for request in (each.probe, each.request)
                          if request is not None))
        for each in calls:
            if self.is_older:
                client.send(each.older)
            probed = self.next_reply(number, packets) if each.probe and not self.is_older else None
            reply = self.next_reply(number, packets)
            assert probed is None or probed[:2] == reply[:2], (each.text, probed, reply)
            self.libraries[number].on_reply(each, reply)
            value, is_change = reply.value, each.writes and reply.error == zk.OK
            if is_change and each.request.code == MULTI:
                is_change = all(error == zk.OK for error, _ in value)
            header = self.header(reply, is_change)
            if each.request.code in SET_WATCHES:  # In lockd, it has no zxid.
                header = f"error {reply.error}"
            if reply.error == zk.OK:
                value = each.adapt(value) if self.is_older else each.adapt_newer(value)
                value = self.comparable(sort_lists(each.request.code, value), reply.zxid)
            packets.append(("reply", header, value))
            if reply.error in (zk.AUTH_FAILED, zk.UNIMPLEMENTED):
                packets.append(client.rest())
                self.disconnect(number)
        return packets

    def next_reply(self, number: int, packets: list[Any]) -> zk.Reply:
        """Appends the events before it to `packets`."""
        client = self.clients[number]
        seen, restores = client.zxid, client.due[0][1] in SET_WATCHES
        while isinstance(packet := client.receive(), zk.Event):
            if restores or (self.is_older and packet.zxid == -1):
                assert packet.zxid == -1, f"{packet} was missed, but has a zxid"
            else:
                assert packet.zxid > seen, f"{packet} follows the zxid {seen}"
                self.announced.add(packet.zxid)
            self.libraries[number].on_event(packet)
            packets.append(("event", packet.kind, packet.path))
        return packet

    def header(self, reply: zk.Reply, is_change: bool) -> str:
        """The error, and the zxid in terms of the changes that both servers have made."""
        if reply.zxid <= 0:
            return f"error {reply.error}, zxid {reply.zxid}"
        assert reply.zxid >= self.newest + is_change, f"{reply[:2]} follows the zxid {self.newest}"
        self.newest = reply.zxid
        if is_change:
            self.changes.append(reply.zxid)
            self.zxids.append(reply.zxid)
        return f"error {reply.error}, the zxid after change {len(self.changes)}"

    def collect_events(self) -> dict[int, list[Any]]:
        packets = {number: self.exchange(number, [call(zk.ping)])
                   for number in sorted(self.connected)}
        unknown = self.announced.difference(self.changes)
        assert not unknown, f"events have the zxids {unknown}, which no change has"
        self.announced.clear()
        self.past.append(self.newest)
        return packets

    def comparable(self, value: Any, zxid: int) -> Any:
        """Checks the zxids, times and owners of the stats in a reply, and takes them out."""
        if isinstance(value, zk.Stat):
            assert max(value.czxid, value.mzxid, value.pzxid) <= zxid, f"{value} at the zxid {zxid}"
            for change, at_ms in ((value.czxid, value.ctime), (value.mzxid, value.mtime)):
                assert self.times.setdefault(change, at_ms) == at_ms, f"a time changed: {value}"
                assert change == 0 or (STARTED_MS - CLOCK_SLACK_MS < at_ms <
                                       time.time() * 1000 + CLOCK_SLACK_MS), value
            self.zxids += (value.czxid, value.mzxid, value.pzxid)
            return value._replace(czxid=0, mzxid=0, pzxid=0, ctime=0, mtime=0,
                                  owner=self.owners.get(value.owner, value.owner))
        if isinstance(value, list) and value and isinstance(value[0], str):
            return sorted(value)
        if isinstance(value, (list, tuple)):
            return [self.comparable(part, zxid) for part in value]
        return value


def sort_lists(code: int, value: Any) -> Any:
    """Sorts identities.  In an ACL, those that replace `auth` are adjacent."""
    if code == GET_ACL:
        runs = itertools.groupby(value[0], lambda entry: entry[1] == "digest")
        return [entry for is_digest, run in runs
                for entry in (sorted(run) if is_digest else run)], value[1]
    return sorted(value) if code == WHO_AM_I else value


class Comparison:
    """Takes each step on both sides."""

    def __init__(self, reference: str, replicas: list[str]) -> None:
        self.reference = reference
        self.sides = Side([reference], is_older=True), Side(replicas, is_older=False)
        self.zxids = [(0, 0)]  # Pairs, in order.
        self.history: list[str] = []

    def both(self, text: str, action: Callable[[Side], Any]) -> Any:
        self.history.append(text)
        expected, found = map(action, self.sides)
        if expected != found:
            raise AssertionError(describe(expected, found))
        for pair in zip(*(side.zxids for side in self.sides), strict=True):
            self.match_zxids(pair)
        for side in self.sides:
            side.zxids.clear()
        return expected

    def match_zxids(self, pair: tuple[int, int]) -> None:
        at = bisect.bisect_left(self.zxids, pair)
        if self.zxids[at:at + 1] != [pair]:
            self.zxids.insert(at, pair)
            near = self.zxids[max(at - 1, 0):at + 2]
            assert all(a[0] < b[0] and a[1] < b[1] for a, b in itertools.pairwise(near)), \
                f"the zxids of ZooKeeper and lockd have different orders: {near}"

    def send(self, number: int, *calls: Call) -> None:
        self.both(f"client {number}: {'; '.join(each.text for each in calls)}",
                  lambda side: side.exchange(number, list(calls)))

    def restore(self, number: int, make: Callable[[Library], list[Call]]) -> None:
        """The calls differ between the sides in their zxids.  The text has ZooKeeper's."""
        text = "; ".join(each.text for each in make(self.sides[0].libraries[number]))
        self.both(f"client {number}: {text or 'nothing'}",
                  lambda side: side.exchange(number, make(side.libraries[number])))

    def connect(self, number: int) -> None:
        self.both(f"client {number} opens a session", lambda side: side.connect(number))

    def collect_events(self, order: Callable[[list[Any]], Any] = list) -> None:
        self.both("", lambda side: {number: order(events)
                                    for number, events in side.collect_events().items()})
        self.history.pop()

    def close(self) -> None:
        for side in self.sides:
            for number in list(side.connected):
                with contextlib.suppress(OSError, Closed, AssertionError):
                    side.end(number)


def describe(expected: Any, found: Any, place: str = "") -> str:
    """Shows the first part that differs."""
    if isinstance(expected, dict):
        number = next(key for key in expected if expected[key] != found[key])
        return describe(expected[number], found[number], f" in the events of client {number}")
    if len(repr(expected)) > 400 and isinstance(expected, (list, tuple)) and \
            isinstance(found, (list, tuple)) and len(expected) == len(found):
        at = next(at for at, pair in enumerate(zip(expected, found)) if pair[0] != pair[1])
        return describe(expected[at], found[at], f"{place or ' in '}[{at}]")
    return f"a difference{place}\nZooKeeper: {expected!r:.1000}\nlockd:     {found!r:.1000}"


def list_tree(client: zk.Client, root: str) -> dict[str, zk.Stat]:
    nodes, level = {}, [root]
    while level:
        client.send(*map(zk.get_children2, level))
        values = [client.reply().value for _ in level]
        nodes.update((path, stat) for path, (_, stat) in zip(level, values))
        level = [f"{path}/{name}" for path, (names, _) in zip(level, values)
                 for name in sorted(names)]
    return nodes


def change_watched(comparison: Comparison, chooser: Chooser, number: int) -> None:
    """Lets another client change what this one watches."""
    side = comparison.sides[0]
    if others := sorted(side.connected - {number}):
        watched = sorted(path for _, path in side.libraries[number].watches)
        comparison.send(chooser.pick(*others), *chooser.change(watched))


def reconnect(comparison: Comparison, chooser: Chooser, number: int) -> None:
    if number not in comparison.sides[0].connected:
        for _ in range(chooser.pick(0, 1, 3)):
            change_watched(comparison, chooser, number)
        if chooser.chance(0.2):
            comparison.both(f"client {number} has a wrong password",
                            lambda side: side.connect(number, resume=True, password=b"x" * 16))
    if chooser.chance(0.3):
        lists, age = chooser.watch_lists(number), chooser.pick(0, 3, 10, 30, 100)
        comparison.both(f"client {number} has other watches, as of {age} steps ago",
                        lambda side: side.pretend(number, lists, age))
    comparison.both(f"client {number} reconnects", lambda side: side.connect(number, resume=True))
    batch = chooser.pick(1, 3, 1000)
    if number not in comparison.sides[0].connected:
        comparison.connect(number)
        if chooser.chance(0.5):
            comparison.send(number, chooser.authenticate())
    elif HABITS[number].awaits_auth:
        comparison.restore(number, Library.auth_calls)
        change_watched(comparison, chooser, number)
        comparison.restore(number, lambda library: library.watch_calls(batch))
    else:
        comparison.restore(number, lambda library: library.first_calls(batch))


def take_step(comparison: Comparison, chooser: Chooser) -> None:
    number = chooser.random.randrange(len(SOURCES))
    if number not in comparison.sides[0].connected or chooser.chance(0.01):
        reconnect(comparison, chooser, number)
    elif chooser.chance(0.05):
        comparison.both(f"client {number} disconnects", lambda side: side.disconnect(number))
    elif chooser.chance(0.015):
        comparison.both(f"client {number} closes its session", lambda side: side.end(number))
        comparison.collect_events(order=sorted)
    elif chooser.chance(0.08):  # Alone, since a server may answer it ahead of other requests.
        comparison.send(number, chooser.authenticate())
    else:
        comparison.send(number, *(chooser.any_call(number)
                                  for _ in range(chooser.pick(1, 1, 2, 3, 6))))
    comparison.collect_events()


def compare_seed(comparison: Comparison, seed: int) -> None:
    chooser = Chooser(seed)
    for number in range(len(SOURCES)):
        comparison.connect(number)
    comparison.send(0, call(zk.create2, chooser.root))
    with zk.Client(comparison.reference) as lister:
        lister.ok(zk.add_auth("digest", SUPER))
        for step in range(OPTIONS.steps):
            if step % 4 == 0:
                chooser.nodes = list_tree(lister, chooser.root)
            take_step(comparison, chooser)
        nodes = list_tree(lister, chooser.root)
    while 0 not in comparison.sides[0].connected:
        reconnect(comparison, chooser, 0)
    comparison.send(0, call(zk.add_auth, "digest", SUPER))
    for path in nodes:
        comparison.send(0, *(call(function, path)
                             for function in (zk.get_data, zk.get_children, zk.get_acl)))


def compare_special(comparison: Comparison) -> None:
    def negotiate(side: Side, **how: Any) -> Any:
        with zk.Client(next(side.addresses), **how) as client:
            return client.timeout_ms, client.read_only

    for how in (*({"timeout_ms": ms} for ms in (-1, 0, 3999, 4001, 59999, 60001)),
                {"read_only": True}):
        comparison.both(f"a handshake with {how}", lambda side: negotiate(side, **how))
    comparison.connect(0)
    for each in special_calls():
        comparison.send(0, each)
    for each in (call(zk.Request, 999), call(zk.add_auth, "unknown", "x")):
        comparison.send(0, each)
        comparison.connect(0)
    # Without a configuration for SASL, ZooKeeper reports success and does nothing.
    comparison.both("the zxid of sasl", lambda side: side.clients[0].call(zk.sasl(b"")).zxid)


def passes(name: str, comparison: Comparison, compare: Callable[..., None], *arguments: Any
           ) -> bool:
    try:
        compare(comparison, *arguments)
    except (AssertionError, Closed, OSError, ValueError, struct.error) as error:
        steps = [text for text in comparison.history if text]
        print(f"not ok - {name}, in step {len(steps)}; the last steps:")
        for text in steps[-CONTEXT_LINES:-1]:
            print(f"    {text:.200}")
        print(f"    {steps[-1]:.3000}\n{type(error).__name__}: {error}", flush=True)
        return False
    finally:
        comparison.close()
    print(f"ok - {name}", flush=True)
    return True


def main() -> None:
    with Cell(zookeeper={"super_digest": zk.digest(SUPER)}, **FIRM) as cell:
        reference = f"{cell.host}:{cell.port + 70}"
        replicas = [replica.zookeeper for replica in cell.replicas]
        with zookeeper_server(reference):
            cell.start()
            for replica in cell.replicas:
                znodes.connect(replica).close()
            results = [passes("special requests", Comparison(reference, replicas), compare_special)]
            results += [passes(f"seed {seed}", Comparison(reference, replicas), compare_seed, seed)
                        for seed in range(OPTIONS.first, OPTIONS.first + OPTIONS.seeds)]
        cell.wait_settled()
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    sys.exit(not all(results))


if __name__ == "__main__":
    main()

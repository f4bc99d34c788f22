# SPDX-License-Identifier: Apache-2.0
"""The clients for Go, Java and Node with one protected cell: locks, files, watches, elections,
registrations and mirrors."""

from __future__ import annotations

import base64
import contextlib
import itertools
import json
import signal
import time

from harness.cell import STEADY, shared_cell
from harness.drivers import LANGUAGES, SHORT_TIMEOUT_MS, connected, fails
from harness.line_proxy import Gate, LineProxy, LosesAnswer
from harness.outcome import ok
from harness.tap import PATIENCE, Threads, case, main, wait_for

NUMBERS = itertools.count()


def each(name, seconds=60, count=3):
    """Registers a case for each language.  It gets a cell, and a directory of its own there."""
    def register(function):
        for language in LANGUAGES:
            def run(language=language):
                with shared_cell(count, **STEADY) as cell:
                    function(language, cell, f"d{next(NUMBERS)}")
            case(f"{language}: {name}", seconds)(run)
    return register


def claims(cell, name):
    with cell.client() as client:
        locks = client.read("lock.list", name=f"/ls/local/{name}")["locks"]
    return [claim for lock in locks for claim in lock["claims"]]


def await_claims(cell, name, count):
    wait_for(f"{count} claims on {name}", lambda: len(claims(cell, name)) == count)


@each("locks are exclusive, shared, semaphores, tried, timed or ephemeral")
def _(language, cell, d):
    with connected(language, cell) as ask:
        first = ask("lock", name=f"{d}/a", delay_ms=5000)
        assert first["sequencer"] == f"/ls/test/{d}/a:exclusive:{first['token']}"
        assert [(c["label"], c["lock_delay_ms"]) for c in claims(cell, f"{d}/a")] == \
            [(language, 5000)]
        fails(ask.begin("lock", name=f"/ls/test/{d}/a", wait_ms=0), "locked")
        began = time.monotonic()
        fails(ask.begin("lock", name=f"{d}/a", wait_ms=300), "locked")
        assert time.monotonic() - began > 0.25
        fails(ask.begin("delete", name=f"{d}/a"), "locked")
        second = ask.begin("lock", name=f"{d}/a/")
        assert ask("valid", first)["valid"] and ask("is_held", guard=first["sequencer"])["valid"]
        ask("release", first), ask("release", first)
        assert second["token"] > first["token"]
        assert not ask("valid", first)["valid"] and not first.lost.is_set()
        assert not ask("is_held", guard=first["sequencer"])["valid"]

        readers = [ask("lock", name=f"{d}/r", shared=True) for _ in range(2)]
        assert readers[0]["token"] == readers[1]["token"]
        places = [ask("lock", name=f"{d}/s", places=2) for _ in range(2)]
        fails(ask.begin("lock", name=f"{d}/s", places=2, wait_ms=0), "locked")
        fails(ask.begin("lock", name=f"{d}/s", places=3), "conflict")
        ask("release", places[0])
        ask("lock", name=f"{d}/s", places=2, wait_ms=0)

        ask("release", ask("lock", name=f"{d}/e/f", ephemeral=True))
        assert ask("list", name=d)["names"] == ["a", "r", "s"]
        ask("close")
        assert second.lost.wait(10) and not claims(cell, f"{d}/a")
        fails(ask.begin("lock", name=f"{d}/a"), "closed")


@each("files, guarded writes and transactions")
def _(language, cell, d):
    with connected(language, cell) as ask:
        a, b = f"{d}/sub/a", f"{d}/\u00e4 \"\U0001f512\""
        fails(ask.begin("get", name=a), "no_node")
        for content in (b"", "\u20ac \u2028 <\n".encode(), bytes(range(256)) * 1024):
            ask("put", name=b, content=content)
            assert ask("get", name=b)["content"] == content
        assert ask("put", name=a, content=b"1", generation=0)["generation"] == 1
        fails(ask.begin("put", name=a, content=b"2", generation=0), "exists")
        fails(ask.begin("put", name=a, content=b"2", generation=7), "conflict")
        assert ask("stat", name=f"{d}/sub")["directory"] and not ask("stat", name=a)["directory"]

        near, far = ask("lock", name=f"{d}/lock"), ask("lock", name=f"{d}-far")
        for lock in near, far:
            ask("put", name=a, content=b"2", guard=lock["sequencer"])
        conditions = {"generations": {a: 3}, "contents": {a: b"2"}, "exist": {f"{d}/x": False},
                      "locked": {f"{d}/lock": True}, "guard": near["sequencer"]}
        assert ask("txn", **conditions, writes={a: b"3", b: None})["succeeded"]
        again = ask("txn", **conditions, writes={a: b"4"}, reads=[a, b]).result()
        assert again == {"succeeded": False, "contents": [base64.b64encode(b"3").decode(), ""]}
        for lock in near, far:
            ask("release", lock)
            fails(ask.begin("put", name=a, content=b"5", guard=lock["sequencer"]), "not_held")
            fails(ask.begin("delete", name=a, guard=lock["sequencer"]), "not_held")
        ask("put", name=a, content=b"6", ttl_ms=60000)
        assert json.loads(ok(cell.lockctl("-o", "json", "stat", a)))["ttl_ms"] == 60000
        ask("delete", name=a, generation=5)


@each("bad arguments get an error at once, and leave the client usable")
def _(language, cell, d):
    with connected(language, cell) as ask:
        held = ask("lock", name=f"{d}/a")
        fails(ask.begin("put", name=f"{d}/a\0b", content=b""), "invalid_params")
        fails(ask.begin("put", name=f"{d}/a", content=b"", guard="a\0"), "invalid_params")
        fails(ask.begin("put", name=f"{d}/a", content=b"", guard="a"), "invalid_params")
        fails(ask.begin("get", name="/etc/passwd"), "bad_name")
        fails(ask.begin("lock", name=f"{d}/../a"), "bad_name")
        fails(ask.begin("lock", name=f"{d}/b", places=-1), "invalid_params", "places")
        fails(ask.begin("lock", name="acl/mine"), "denied")
        fails(ask.begin("watch", name=d, cursor="7"), "invalid_params", "cursor")
        fails(ask.begin("txn"), "invalid_params", "at least one operation")
        for size in 300_000, 3_000_000:
            fails(ask.begin("put", name=f"{d}/b", content=b"x" * size), "too_large")
        assert ask("valid", held)["valid"] and ask("list", name=d)["names"] == ["a"]


@each("many calls at a time, around many waiters, stay within the cell's limits", seconds=120)
def _(language, cell, d):
    with connected(language, cell, timeout_ms=60000) as ask:
        held = ask("lock", name=f"{d}/queue")
        waiters = []
        for _ in range(40):  # Each leaves a gap in the request numbers.
            waiters.append(ask.begin("lock", name=f"{d}/queue", shared=True))
            ask("release", ask("lock", name=f"{d}/gap"))
        writes = [ask.begin("put", name=f"{d}/f/{n:04}", content=b"") for n in range(1200)]
        locks = [ask.begin("lock", name=f"{d}/l/{n}") for n in range(600)]
        assert {write["generation"] for write in writes} == {1}
        for release in [ask.begin("release", lock) for lock in locks if lock["token"]]:
            release.result()
        assert ask("list", name=f"{d}/f")["names"] == [f"{n:04}" for n in range(1200)]
        ask("release", held)
        assert all(waiter["token"] for waiter in waiters)


@each("an abandoned acquire leaves no claim, even if the lock was granted")
def _(language, cell, d):
    name = f"{d}/a"
    with Gate(cell.master(), b"lock.cancel") as gate, connected(language, cell) as other, \
            connected(language, cell, LOCKD_ENDPOINTS=gate.address, LOCKD_ONLY_GIVEN="1") as ask:
        for is_late in True, False:
            held, waiter = other("lock", name=name), ask.begin("lock", name=name)
            await_claims(cell, name, 2)
            ask("cancel", waiter)
            fails(waiter, "cancelled")
            if not is_late:
                await_claims(cell, name, 1)
            other("release", held)
            gate.let_pass()
            await_claims(cell, name, 0)


@each("a write whose reply is lost takes effect once, and one that times out says so")
def _(language, cell, d):
    only = {"LOCKD_ONLY_GIVEN": "1"}
    with LosesAnswer(cell.master(), b"node.put") as proxy, \
            connected(language, cell, LOCKD_ENDPOINTS=proxy.address, **only) as ask:
        assert ask("put", name=f"{d}/a", content=b"", generation=0)["generation"] == 1
        assert proxy.lost
    with Gate(cell.master(), b'"/ls/local/slow"') as gate, \
            connected(language, cell, timeout_ms=SHORT_TIMEOUT_MS, LOCKD_ENDPOINTS=gate.address,
                      **only) as ask:
        ask("put", name=f"{d}/a", content=b"")
        write, read = ask.begin("put", name="slow", content=b""), ask.begin("get", name="slow")
        fails(write, "unknown_outcome"), fails(read, "unavailable")


@each("a lock, a wait, a watch and an observer outlast dead and silent masters", seconds=90)
def _(language, cell, d):
    with connected(language, cell, LOCKD_ENDPOINTS=cell.master().client) as ask:
        leaders, watch = ask("observe", name=f"{d}/leader"), ask("watch", name=f"{d}/files")
        assert ask("next", leaders)["token"] == 0
        first = ask("lock", name=f"{d}/leader", content=b"one")
        second = ask.begin("lock", name=f"{d}/leader", content=b"two")
        assert ask("next", leaders).result() == {"token": first["token"], "content": b"one"}
        await_claims(cell, f"{d}/leader", 2)
        ask("put", name=f"{d}/files/0", content=b"0")
        master = cell.master()
        master.kill()
        ask("put", name=f"{d}/files/1", content=b"1")
        cell.restart_killed()
        cell.wait_caught_up(master)
        master = cell.master()
        master.pause()
        try:
            ask("put", name=f"{d}/files/2", content=b"2")
        finally:
            master.resume()
        events = [ask("next", watch).result() for _ in range(3)]
        assert [(event["kind"], event["name"], event["content"]) for event in events] == [
            ("created", f"/ls/test/{d}/files/{n}", b"%d" % n) for n in range(3)], events

        assert ask("valid", first)["valid"] and not second.reply.done()
        ask("put", name=f"{d}/leader", content=b"still one", guard=first["sequencer"])
        assert ask("next", leaders)["content"] == b"still one"
        ask("release", first)
        term = ask("next", leaders).result()
        term = term if term["token"] else ask("next", leaders).result()
        assert term == {"token": second["token"], "content": b"two"}
        assert ask("leader", name=f"{d}/leader").result() == term

        resumed = ask("watch", name=f"{d}/files", cursor=events[0]["cursor"])
        assert ask("next", resumed)["content"] == b"1"


@each("a program that is slow to take its events misses none", seconds=90)
def _(language, cell, d):
    with connected(language, cell) as ask, cell.client() as client:
        watch = ask("watch", name=f"{d}/files")
        client.call("node.create", name=f"/ls/local/{d}/files", kind="directory", parents=True)
        names = [f"/ls/test/{d}/files/{number}" for number in range(4500)]
        for at in range(0, len(names), 100):
            client.call("node.txn", then=[{"op": "put", "name": name, "content": ""}
                                          for name in names[at:at + 100]])
        ask("stat", name=d)  # Its reply follows the events.
        wait_for("the watch to pause", lambda: cell.master().status()["watches"] == 0)
        for number in range(50):  # The cell merges such a backlog for other watches.
            client.call("node.put", name=names[0], content=str(number))
        assert [ask("next", watch)["name"] for _ in names] == names
        assert [ask("next", watch)["content"] for _ in range(50)] == [b"%d" % n for n in range(50)]


@each("a limited wait that a failover has prolonged ends like any other", count=1)
def _(language, cell, d):
    with connected(language, cell) as ask:
        ask("lock", name=f"{d}/a")
        waiter = ask.begin("lock", name=f"{d}/a", wait_ms=8000)
        await_claims(cell, f"{d}/a", 2)
        time.sleep(2.5)
        cell.master().kill()
        cell.restart_killed()
        fails(waiter, "locked")


@each("reads queue in the client, where they can't delay a KeepAlive")
def _(language, cell, d):
    with Gate(cell.master(), b"node.get") as gate, \
            connected(language, cell, LOCKD_ENDPOINTS=gate.address, LOCKD_ONLY_GIVEN="1") as ask:
        ask("put", name=f"{d}/a", content=b"x")
        reads = [ask.begin("get", name=f"{d}/a") for _ in range(200)]
        wait_for("a window of reads", lambda: len(gate.held) >= 128)
        ask("put", name=f"{d}/b", content=b"")
        assert len({line for writer, line in gate.held if not writer.is_closing()}) <= 128
        gate.let_pass()
        assert {read["content"] for read in reads} == {b"x"}


@each("a pause beyond the lease costs the lock, and the client recovers")
def _(language, cell, d):
    name = f"{d}/a"
    with connected(language, cell, lease_ms=3000) as ask, connected(language, cell) as other:
        held, blocker = ask("lock", name=name), other("lock", name=f"{d}/b")
        waiter = ask.begin("lock", name=f"{d}/b")
        await_claims(cell, f"{d}/b", 2)
        ask.process.send_signal(signal.SIGSTOP)
        successor = other("lock", name=name)
        check = ask.begin("valid", held)
        ask.process.send_signal(signal.SIGCONT)
        assert not check["valid"] and held.lost.wait(10 * PATIENCE)
        fails(ask.begin("put", name=name, content=b"", guard=held["sequencer"]), "not_held")
        fails(ask.begin("release", held), "lock_lost")
        other("release", blocker)
        assert waiter["token"] > successor["token"]


@each("a lock ends before its lease if the cell is gone, and calls name the cause", count=1)
def _(language, cell, d):
    with connected(language, cell, lease_ms=4000, timeout_ms=SHORT_TIMEOUT_MS) as ask:
        held = ask("lock", name=f"{d}/a")
        cell.master().kill()
        read = ask.begin("get", name=d)
        assert held.lost.wait(4 * PATIENCE)
        fails(read, "unavailable", "REFUSED" if language == "Node" else "refused")
        cell.restart_killed()
        assert ask("lock", name=f"{d}/a")["token"] > held["token"]


def files(snapshot):
    return {name: base64.b64decode(content) for name, content in snapshot["files"].items()}


def await_files(ask, mirror, expected):
    while files(ask("next", mirror)) != expected:
        pass


@each("a registration returns after a lost session, and ends when it is replaced or deleted")
def _(language, cell, d):
    name = f"{d}/web/a"
    with connected(language, cell, lease_ms=3000) as ask, connected(language, cell) as other:
        mirror = other("mirror", name=f"{d}/web")
        assert files(other("next", mirror)) == {}
        first = ask("register", name=name, content=b"one")
        await_files(other, mirror, {"a": b"one"})
        ask.process.send_signal(signal.SIGSTOP)
        await_files(other, mirror, {})
        ask.process.send_signal(signal.SIGCONT)
        await_files(other, mirror, {"a": b"one"})
        fails(ask.begin("register", name=name, content=b""), "exists", "close that first")
        assert not first.lost.is_set()

        second = other("register", name=name, content=b"two")
        assert first.lost.wait(10 * PATIENCE)
        ask("unregister", first)
        assert ask("get", name=name)["content"] == b"two"
        ask("delete", name=name)
        assert second.lost.wait(10 * PATIENCE)

        third = ask("register", name=name, content=b"")
        ask("unregister", third), ask("unregister", third)
        assert ask("list", name=f"{d}/web")["names"] == [] and not third.lost.is_set()
        ask("put", name=name, content=b"permanent")
        fails(ask.begin("register", name=name, content=b""), "exists", name)
        fails(ask.begin("register", name="acl/mine", content=b""), "denied")


@each("a registration that has timed out leaves no file, and doesn't disturb the next")
def _(language, cell, d):
    with Gate(cell.master(), b"node.open") as gate, connected(language, cell) as other, \
            connected(language, cell, timeout_ms=SHORT_TIMEOUT_MS, LOCKD_ENDPOINTS=gate.address,
                      LOCKD_ONLY_GIVEN="1") as ask:
        watch = other("watch", name=f"{d}/a")
        fails(ask.begin("register", name=f"{d}/a", content=b""), "unknown_outcome")
        again = ask.begin("register", name=f"{d}/a", content=b"again")
        gate.let_pass()
        events = [other("next", watch)["kind"] for _ in range(3)]
        assert events == ["created", "deleted", "created"] and again.result() is not None


@each("a mirror shows transactions whole, with large files and across a failover", seconds=90)
def _(language, cell, d):
    def version(number):
        text = b"%d" % number
        return {"small": text, "deep/large": text * 5000, f"only{number % 2}": text}

    def write(number):
        changes = {f"only{1 - number % 2}": None} if number > 0 else {}
        ask("txn", writes={f"{d}/{name}": content
                           for name, content in {**version(number), **changes}.items()})

    with connected(language, cell) as ask:
        write(0)
        threads = Threads()
        threads.start(lambda: [write(number) for number in range(1, 150)])
        mirror, seen = ask("mirror", name=f"/ls/test/{d}"), -1
        while seen < 149:
            shown = files(ask("next", mirror))
            assert shown == version(int(shown["small"])) and int(shown["small"]) >= seen
            if seen < 50 <= int(shown["small"]):
                cell.master().kill()
            seen = int(shown["small"])
        threads.join()
        fails(ask.begin("mirror", name=f"{d}/small"), "wrong_kind", f"{d}/small")
        deep = ask("mirror", name=f"{d}/deep")
        ask("txn", writes={f"{d}/deep/large": None})
        ask("delete", name=f"{d}/deep"), ask("put", name=f"{d}/deep", content=b"")
        ok(cell.admin("acl", "set", "--change", "", f"{d}/deep"))  # The mirror lists it again.
        await_files(ask, deep, {})
        time.sleep(0.3)
        ask("delete", name=f"{d}/deep"), ask("put", name=f"{d}/deep/a", content=b"")
        await_files(ask, deep, {"a": b""})


@each("a mirror of many files is complete, also after more events than a watch queues", seconds=90)
def _(language, cell, d):
    names = [f"{number % 3}/{number}" for number in range(4500)]
    with connected(language, cell, timeout_ms=60000) as ask, cell.client() as client:
        mirror = ask("mirror", name=d)
        ask.process.send_signal(signal.SIGSTOP)
        for at in range(0, len(names), 100):
            client.call("node.txn", then=[
                {"op": "put", "name": f"/ls/local/{d}/{name}", "content": name, "parents": True}
                for name in names[at:at + 100]])
        ask.process.send_signal(signal.SIGCONT)
        expected = {name: name.encode() for name in names}
        await_files(ask, mirror, expected)
        assert files(ask("next", ask("mirror", name=d))) == expected


@each("an idle client shows whether it is connected", count=1)
def _(language, cell, d):
    with connected(language, cell) as ask:
        assert ask("connected")["connected"]
        cell.master().kill()
        wait_for("the outage", lambda: not ask("connected")["connected"])
        cell.restart_killed()
        wait_for("the new connection", lambda: ask("connected")["connected"])
        ask("close")
        assert not ask("connected")["connected"]


class HidesMembers(LineProxy):
    """Replaces the other replicas' addresses with its own at first, as if they joined later."""

    def __init__(self, cell):
        super().__init__(cell.master())
        self.others = [r.client.encode() for r in cell.replicas if r.client != self.target]
        self.hides, self.has_shown = True, False

    def change(self, line, to_replica):
        for address in self.others:
            self.has_shown |= not self.hides and address in line
            line = line.replace(address, self.address.encode()) if self.hides else line
        return line


@case("busy clients learn of replicas that have joined during their connection", seconds=90)
def _():
    with shared_cell(3, **STEADY) as cell, contextlib.ExitStack() as drivers:
        with contextlib.ExitStack() as stack:
            proxies = [stack.enter_context(HidesMembers(cell)) for _ in LANGUAGES]
            asks = [drivers.enter_context(connected(language, cell, LOCKD_ENDPOINTS=proxy.address))
                    for language, proxy in zip(LANGUAGES, proxies)]
            locks = [ask("lock", name=f"joined/{number}") for number, ask in enumerate(asks)]
            for proxy in proxies:
                proxy.hides = False

            def ask_all():
                return all([ask("stat", name="joined")["directory"] for ask in asks])

            wait_for("a new status", lambda: ask_all() and all(p.has_shown for p in proxies), 35)
            assert ask_all()  # These replies follow the status.
        for ask, lock in zip(asks, locks):
            assert ask("is_held", guard=lock["sequencer"])["valid"]


main()

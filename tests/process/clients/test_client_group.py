# SPDX-License-Identifier: Apache-2.0
"""The clients for Go, Java and Node in a protected group."""

from __future__ import annotations

import time

from harness import twophase
from harness.cell import STEADY
from harness.drivers import LANGUAGES, connected, fails
from harness.group import Group
from harness.protection import ADMIN
from harness.tap import Threads, case, main, wait_for

LEASE_MS = 6000


def leader_moves(language):
    with Group("east", "west", "north", **STEADY) as group:
        group.form()
        d = group.free_name(group["west"], "d")
        with connected(language, group["west"], lease_ms=LEASE_MS) as ask:
            leader = ask("lock", name=f"{d}/leader", content=b"one")
            waiter = ask.begin("lock", name=f"{d}/leader", content=b"two")
            watch, leaders = ask("watch", name=f"{d}/files"), ask("observe", name=f"{d}/leader")
            assert ask("next", leaders)["content"] == b"one"
            registration = ask("register", name=f"{d}/web/a", content=b"1")
            mirror = ask("mirror", name=f"{d}/web")
            group.ctl("group", "remove", "west")
            group.kill("west")
            # The lock must outlast the lease in the cell that is gone.
            assert not leader.lost.wait(LEASE_MS / 1000) and ask("valid", leader)["valid"]
            assert ask("next", watch)["kind"] == "gap"
            ask("put", name=f"{d}/files", content=b"x", guard=leader["sequencer"])
            assert ask("next", watch)["content"] == b"x"
            ask("put", name="new", content=b"", guard=leader["sequencer"])

            group.ctl("group", "remove", group.owner(d).name)
            ask("release", leader)
            assert waiter["token"] > leader["token"] and not leader.lost.is_set()
            assert ask("get", name=f"{d}/web/a")["generation"] == 1
            assert not registration.lost.is_set()
            ask("unregister", registration)
            wait_for("an empty mirror", lambda: not ask("next", mirror)["files"])
            wait_for("the next leader", lambda: ask("next", leaders)["content"] == b"two")


def across_cells(language):
    with Group("east", "west", **STEADY) as group:
        group.form()
        a, b = (group.free_name(group[cell], "d") for cell in ("east", "west"))
        with connected(language, group["west"]) as ask:
            lock = ask("lock", name=f"{a}/lock")
            ask("put", name=f"{b}/f", content=b"1", guard=lock["sequencer"])
            assert ask("is_held", guard=lock["sequencer"])["valid"]
            both = [ask.begin("txn", generations={f"{b}/f": 1},
                              writes={f"{a}/f": b"2", f"{b}/f": b"2"}) for _ in range(8)]
            assert sum(each["succeeded"] for each in both) == 1
            assert ask("get", name=f"{a}/f")["generation"] == 1
            fails(ask.begin("list", name=""), "not_possible", "lockctl ls")
        with connected(language, group["west"], lease_ms=LEASE_MS) as ask:
            near, far = ask("lock", name=f"{a}/ended"), ask("lock", name=f"{b}/ended")
            with group.root.client(ADMIN) as operator:
                listed = operator.read("lock.list", name=f"/ls/local/{a}/ended")["locks"]
                operator.call("session.end", session_id=listed[0]["claims"][0]["session"])
            wait_for("the end of both locks", lambda: near.lost.is_set() and far.lost.is_set())
        with connected(language, group["west"], LOCKD_ONLY_GIVEN="1") as ask:
            fails(ask.begin("get", name=f"{a}/f"), "moved", "only the given endpoints")
            watch = ask("watch", name=f"{b}/f")
            group.ctl("group", "move", b, "east")
            fails(ask.begin("next", watch), "moved", "only the given endpoints")
        admin = {**group.root.identity(ADMIN), "LOCKD_CREDENTIAL_FILE": ""}
        with connected(language, group["west"], **admin) as ask:
            ask("put", name="acl/team", content=b"ann")
            assert group.answer(group.root, "acl/team") == "ok"


def busy_moves(language):
    with Group("east", "west", **STEADY) as group:
        group.form()
        with connected(language, group.root) as ask:
            ask("put", name="d/counter", content=b"0")
            registration = ask("register", name="d/instance", content=b"")
            done, end, threads = [], [], Threads()

            def count():
                while not end:
                    lock = ask("lock", name="d/lock")
                    value = int(ask("get", name="d/counter")["content"]) + 1
                    ask("put", name="d/counter", content=b"%d" % value, guard=lock["sequencer"])
                    ask("release", lock)
                    done.append(value)
                    time.sleep(0.005)

            for _ in range(3):
                threads.start(count)
            try:
                for _ in range(4):
                    group.ctl("group", "pin", "d", group.other("d").name)
                    before = len(done)
                    wait_for("progress", lambda: len(done) > before + 5 or threads.troubles)
            finally:
                end.append(True)
                threads.join()
            assert sorted(done) == list(range(1, len(done) + 1))
            group.ctl("group", "pin", "d", group.other("d").name)
            ask("delete", name="d/instance")
            assert registration.lost.wait(30)


def passing(language):
    def slot():
        return group["west"].replicas[0].status()["slot_applied"]

    with Group("east", "west", **STEADY) as group:
        group.form()
        twophase.open_accounts(group)
        group.ctl("group", "pin", "west", "west")
        with connected(language, group["west"], timeout_ms=120000) as ask:
            ask("put", name="west/other", content=b"")
            twophase.halt_before_decision(group, twophase.puts("1", "east", "west"))
            waiting = []
            for op, arguments in (
                    ("put", {"name": "west/balance", "content": b"2"}),
                    ("txn", {"generations": {}, "writes": {"west/balance": b"2"}}),
                    ("txn", {"generations": {}, "writes": {"west/balance": b"2", "east/f": b""}})):
                first = slot()
                waiting.append(ask.begin(op, **arguments))
                wait_for("its attempts", lambda x=first: slot() >= x + 3)
                ask("put", name="west/other", content=b"")
                assert not any(each.reply.done() for each in waiting)
            group.root.replicas[0].resume()
            for each in waiting:
                each.result()


for each in LANGUAGES:
    case(f"{each}: locks, watches and a registration move twice, and their first cell ends",
         90)(lambda x=each: leader_moves(x))
    case(f"{each}: guards, transactions and a session's end span cells; acl/ is at the root")(
        lambda x=each: across_cells(x))
    case(f"{each}: a busy lock moves back and forth, and no call fails", 90)(
        lambda x=each: busy_moves(x))
    case(f"{each}: a write passes the calls that wait for a reserved name", 90)(
        lambda x=each: passing(x))

main()

# SPDX-License-Identifier: Apache-2.0
"""Access control.  Three principals with one right each may do exactly what that right
allows, also after a change of master.  An administrator who has locked everyone out
regains access through the local socket."""

import collections
import pathlib
import re
import subprocess
import threading

from harness.cell import ENVIRONMENT, FIRM, LOCKD, Cell, run
from harness.protection import ADMIN
from harness.rpc import RpcError
from harness.sessions import Session
from harness.tap import PATIENCE, case, main, wait_for
from harness.watching import Watcher

# Each has only the right that its name says in /ls/local/d.  The administrator creates the files.
PRINCIPALS = ("reader", "writer", "changer")
LISTS = {"reading": "reader", "writing": "# a comment\n\twriter # another\n", "changing": "changer"}
ACL = {"read": "reading", "write": "writing", "change": "changing"}
D = "/ls/local/d"

# A request, the principals that may make it, and their answer.  All others are denied.
TABLE = (
    # The node exists.
    ("node.get", {"name": f"{D}/f"}, "reader", "ok"),
    ("node.stat", {"name": f"{D}/f"}, "reader", "ok"),
    ("node.stat", {"name": D}, "reader", "ok"),
    ("node.list", {"name": D}, "reader", "ok"),
    ("node.get_acl", {"name": f"{D}/f"}, "reader changer", "ok"),
    ("lock.list", {"name": f"{D}/held"}, "reader", "ok"),
    ("watch.add", {"watches": [{"watch": 1, "name": f"{D}/f"}]}, "reader", "ok"),
    ("watch.add", {"watches": [{"watch": 1, "name": D, "scope": "subtree"}]}, "reader", "ok"),
    ("node.open", {"name": f"{D}/f"}, "reader", "ok"),
    ("node.put", {"name": f"{D}/f", "content": "2"}, "writer", "ok"),
    ("node.put", {"name": f"{D}/f", "content": "2", "if_generation": 99}, "writer", "conflict"),
    ("node.create", {"name": f"{D}/f", "kind": "file"}, "writer", "exists"),
    ("node.delete", {"name": D}, "writer", "not_empty"),
    ("node.open", {"name": f"{D}/e"}, "writer", "ok"),
    ("lock.acquire", {"name": f"{D}/held", "wait_ms": 0}, "writer", "locked"),
    ("lock.acquire", {"name": f"{D}/held", "wait_ms": 0, "mode": "shared"}, "writer", "locked"),
    ("node.set_acl", {"name": f"{D}/f", **ACL}, "changer", "ok"),
    ("node.set_acl", {"name": f"{D}/f", "read": "nonsense"}, "changer", "no_acl"),
    ("node.set_acl", {"name": f"{D}/f", "if_generation": 99, "read": ""}, "changer", "conflict"),
    # A transaction needs the rights for all of its parts, whichever are executed.
    ("node.txn", {"then": [{"op": "get", "name": f"{D}/f"}]}, "reader", "ok"),
    ("node.txn", {"then": [{"op": "put", "name": f"{D}/f", "content": "2"}]}, "writer", "ok"),
    ("node.txn", {"if": [{"name": f"{D}/f", "exists": True}],
                  "then": [{"op": "put", "name": f"{D}/f", "content": "2"}]}, "", "denied"),
    ("node.txn", {"then": [{"op": "get", "name": f"{D}/f"}],
                  "else": [{"op": "set_acl", "name": f"{D}/f", **ACL}]}, "", "denied"),
    # Creating a node needs the right to write its directory.
    ("node.create", {"name": f"{D}/n", "kind": "file"}, "writer", "ok"),
    ("node.delete", {"name": f"{D}/n"}, "writer", "ok"),
    ("node.put", {"name": f"{D}/n", "content": ""}, "writer", "ok"),
    ("node.delete", {"name": f"{D}/n"}, "writer", "ok"),
    ("node.open", {"name": f"{D}/n", "create": "directory"}, "writer", "ok"),
    ("node.delete", {"name": f"{D}/n"}, "writer", "ok"),
    # Without the right on the directory, a client doesn't learn that a node is missing.
    ("node.get", {"name": f"{D}/none"}, "reader", "no_node"),
    ("node.stat", {"name": f"{D}/none/below/it"}, "reader", "no_node"),
    ("node.list", {"name": f"{D}/none"}, "reader", "no_node"),
    ("node.get_acl", {"name": f"{D}/none"}, "reader changer", "no_node"),
    ("lock.list", {"name": f"{D}/none"}, "reader", "no_node"),
    ("watch.add", {"watches": [{"watch": 1, "name": f"{D}/none"}]}, "reader", "ok"),
    ("node.open", {"name": f"{D}/none"}, "reader", "no_node"),
    ("node.delete", {"name": f"{D}/none"}, "writer", "no_node"),
    ("node.put", {"name": f"{D}/none/below", "content": ""}, "writer", "no_node"),
    ("lock.acquire", {"name": f"{D}/none", "wait_ms": 0}, "writer", "no_node"),
    ("node.set_acl", {"name": f"{D}/none", "read": ""}, "changer", "no_node"),
)

# Only root may make these requests, so they are denied to all three.
OF_ROOT = (
    ("member.add", {"replica": 9, "address": "127.0.0.1:1"}),
    ("member.remove", {"replica": 3}),
    ("member.promote", {"replica": 3}),
    ("cell.transfer", {}),
    ("cell.configure", {"history_bytes": 1 << 21}),
    ("cell.backup", {}),
    ("session.end", {"session_id": 16 * "1"}),
    ("group.order", {"content": "x"}),  # Administrators may, too.
    ("group.query", {"content": "x"}),
    ("group.relay", {"content": "x"}),
    ("znode.order", {"content": "x"}),
    ("znode.query", {"content": "x"}),
)
# Of these, each client may make those that concern itself: who it is, the cell as a whole, or
# its own sessions, watches, waits and holdings.
OF_ALL = {"client.identify", "cell.status", "cell.overview", "session.open", "session.keepalive",
          "session.close", "lock.release", "lock.cancel", "node.close", "watch.remove",
          "cache.begin", "cache.ack", "session.bind", "session.list", "group.take",
          "client.forward"}
OPERATIONS = pathlib.Path(__file__).resolve().parents[3] / "lease" / "api" / "operation.h"

# The test makes these requests in a session.
IN_SESSION = ("node.put", "node.create", "node.delete", "node.set_acl", "node.open",
              "lock.acquire")


def refusal(function, *arguments, **params):
    """Makes a call that must be refused, and returns the error."""
    try:
        result = function(*arguments, **params)
    except RpcError as error:
        return error
    raise AssertionError(f"{arguments} {params} was not refused: {result}")


def session_of(cell, principal):
    return Session(cell.addresses, lease_ms=60000, context=cell.context(principal))


class Fixture:
    """A cell with files in /ls/local/d, and access lists that name the three principals."""

    def __init__(self, cell):
        self.cell = cell
        self.admin = session_of(cell, ADMIN)
        call = self.admin.call
        for name, content in LISTS.items():
            call("node.put", name=f"/ls/local/acl/{name}", content=content)
        call("node.put", name="/ls/local/acl/none", content="# nobody\n")
        call("node.create", name=D, kind="directory")
        for name in ("f", "hidden", "held"):
            call("node.put", name=f"{D}/{name}", content="1")
        call("node.open", name=f"{D}/e", create="file", ephemeral=True)
        self.sequencer = call("lock.acquire", name=f"{D}/held")["sequencer"]
        for name in (f"{D}/f", f"{D}/held", f"{D}/e", D):
            call("node.set_acl", name=name, **ACL)
        call("node.set_acl", name=f"{D}/hidden", **{**ACL, "read": "none"})
        self.sessions = {principal: session_of(cell, principal) for principal in PRINCIPALS}
        self.clients = {principal: cell.client(principal) for principal in PRINCIPALS}

    def set_list(self, name, content):
        """Replaces an access list."""
        self.admin.call("node.put", name=f"/ls/local/acl/{name}", content=content)

    def attempt(self, principal, method, params):
        """Makes a request as a principal; returns "ok" or the error."""
        session = self.sessions[principal]
        try:
            if method in IN_SESSION:
                session.call(method, **params)
            else:
                self.clients[principal].read(method, **params)
        except RpcError as error:
            return error
        return "ok"

    def check(self):
        """Makes every request as every principal."""
        table = (*TABLE, ("lock.check", {"sequencer": self.sequencer}, "reader", "ok"))
        denials, messages = set(), collections.defaultdict(set)
        self.admin.keep_alive()
        for method, params, allowed, expected in table:
            # First those that are denied: their requests must change nothing.
            for principal in sorted(PRINCIPALS, key=lambda each: each in allowed):
                got = self.attempt(principal, method, params)
                name = got if got == "ok" else got.name
                wanted = expected if principal in allowed else "denied"
                assert name == wanted, f"{principal}: {method} {params}: {got}, not {wanted}"
                if name == "denied" and method != "node.txn":  # That one names the part.
                    denials.add((got.code, *sorted(got.data)))
                    messages[method].add(got.message)
        # A denial depends on the method alone, so that it reveals nothing about the node.
        assert len(denials) == 1, denials
        assert all(len(texts) == 1 for texts in messages.values()), messages
        for method, right in (("node.get", "read"), ("lock.acquire", "write"),
                              ("node.set_acl", "change")):
            assert f"the right to {right}" in messages[method].pop(), method
        for method, params in OF_ROOT:
            for principal in PRINCIPALS:
                got = self.attempt(principal, method, params)
                assert got != "ok" and got.name == "denied", f"{principal}: {method}: {got}"
        known = {row[0] for row in (*table, *OF_ROOT)} | OF_ALL
        listed = set(re.findall(r'X\(OP_\w+, "([a-z_.]+)"', OPERATIONS.read_text()))
        assert known == listed, f"no row for {known ^ listed}"

    def check_levels(self):
        """Reads from each replica, which must apply the access lists in its own state."""
        with self.cell.client("reader") as client:
            revision = client.read("node.stat", name=D)["revision"]
        for replica in self.cell.running():
            for principal in PRINCIPALS:
                with replica.connect(principal=principal) as connection:
                    self.check_levels_of(connection, principal, revision)

    @staticmethod
    def check_levels_of(connection, principal, revision):
        sequential = {"level": "sequential", "min_revision": revision, "wait_ms": 10000}
        for method, params, allowed, expected in TABLE:
            if method not in ("node.get", "node.stat", "node.list", "node.get_acl"):
                continue
            for level in (sequential, {"level": "stale"}):
                try:
                    connection.call(method, **params, **level)
                    name = "ok"
                except RpcError as error:
                    name = error.name
                wanted = expected if principal in allowed else "denied"
                assert name == wanted, f"{principal}: {method} {params} {level}: {name}"


@case("not_master names the master's port for the same principal")
def _():
    with Cell(principals=PRINCIPALS, plain=True, **FIRM) as cell:
        master = cell.start()
        cell.wait_settled()
        for follower in cell.followers():
            for principal in (None, *PRINCIPALS, "root"):
                # Clients of the local socket get the address of the first port.
                redirected_as = None if principal == "root" else principal
                with follower.connect(principal=principal) as connection:
                    error = refusal(connection.call, "node.get", name="/ls/local")
                    assert error.name == "not_master", error
                    assert error.data["master"] == master.address(redirected_as), (principal, error)
                    assert error.data["master_id"] == master.number, error
                    status = connection.call("cell.status")
                assert status["master"] == master.address(redirected_as), status
                found = {member["id"]: member["client"] for member in status["members"]}
                assert found == {replica.number: replica.address(redirected_as)
                                 for replica in cell.replicas}, found


@case("principals with one right each: every operation, also after failover and restart",
      seconds=240)
def _():
    with Cell(principals=PRINCIPALS, **FIRM) as cell:
        cell.start()
        fixture = Fixture(cell)
        fixture.check()
        fixture.check_levels()
        master = cell.master()
        master.kill()
        cell.master()
        fixture.check()
        master.start()
        for replica in cell.replicas:
            replica.kill()
        for replica in cell.replicas:
            replica.start(wait=False)
        cell.master()
        fixture.check()
        fixture.check_levels()
        cell.wait_settled()


@case("node.list shows only name and kind of a node that the client may not read")
def _():
    with Cell(count=1, principals=PRINCIPALS) as cell:
        cell.start()
        fixture = Fixture(cell)
        with cell.client("reader") as client:
            entries = {
                entry.pop("name"): entry
                for entry in client.read("node.list", name=D)["entries"]
            }
            assert set(entries) == {"e", "f", "held", "hidden"}, entries
            assert entries.pop("hidden") == {"kind": "file", "denied": True}, entries
            assert all(set(entry) == {"stat"} for entry in entries.values()), entries
            # Such a node can't be watched, and its lock can't be listed.
            for method, params in (
                ("node.get", {"name": f"{D}/hidden"}),
                ("watch.add", {"watches": [{"watch": 1, "name": f"{D}/hidden"}]}),
                ("lock.list", {"name": f"{D}/hidden"}),
            ):
                assert refusal(client.read, method, **params).name == "denied", method
        token = fixture.sessions["writer"].acquire(f"{D}/hidden")
        visible = {}
        for principal in (None, *PRINCIPALS):
            with cell.client(principal) as client:
                locks = client.read("lock.list")["locks"]
                visible[principal] = sorted(lock["name"].rpartition("/")[2] for lock in locks)
        assert visible == {None: [], "reader": ["held"], "writer": [], "changer": []}, visible
        with cell.replicas[0].connect(principal="root") as connection:
            locks = connection.call("lock.list")["locks"]
            assert len(locks) == 2, locks
        fixture.sessions["writer"].release(f"{D}/hidden", token)


@case("a watcher receives events only while it may read the node", seconds=120)
def _():
    with Cell(principals=PRINCIPALS, **FIRM) as cell:
        cell.start()
        fixture = Fixture(cell)
        writer, changer = fixture.sessions["writer"], fixture.sessions["changer"]

        def put(name, content):
            writer.call("node.put", name=f"{D}/{name}", content=content)

        with Watcher(cell.addresses, {"name": D, "scope": "subtree", "content": True},
                     context=cell.context("reader")) as watcher:
            received = watcher.events[0]
            expected = []

            def expect(*events):
                expected.extend(events)
                watcher.wait(lambda: len(received) >= len(expected), f"event {len(expected)}")
                seen = [(event["kind"], event["name"].rpartition("/")[2], event.get("content"))
                        for event in received]
                assert seen == expected, (seen, expected)

            put("f", "told")
            expect(("written", "f", "told"))
            put("hidden", "secret")
            changer.call("node.set_acl", name=f"{D}/f", read="none")
            put("f", "secret")
            put("held", "between")
            expect(("written", "held", "between"))

            # The next master doesn't send the events that were withheld either.
            masters = watcher.masters
            cell.master().kill()
            watcher.wait(lambda: watcher.masters > masters, "the next master")
            put("f", "secret")
            changer.call("node.set_acl", name=f"{D}/f", read="reading")
            put("f", "told again")
            expect(("acl_changed", "f", None), ("written", "f", "told again"))

            # A change of the list works the same way: it is applied when an event is sent.
            fixture.set_list("reading", "somebody else")
            put("f", "secret")
            fixture.set_list("reading", "reader")
            put("f", "told at last")
            expect(("written", "f", "told at last"))


@case("a waiter's right is checked again at the grant; a holder without it keeps the lock")
def _():
    with Cell(count=1, principals=PRINCIPALS) as cell:
        cell.start()
        fixture = Fixture(cell)
        fixture.set_list("writing", "writer\nchanger\n")
        writer = fixture.sessions["writer"]
        token = writer.acquire(f"{D}/f")
        waiting = fixture.sessions["changer"]
        outcome = []

        def wait():
            outcome.append(refusal(waiting.acquire, f"{D}/f").name)

        thread = threading.Thread(target=wait, daemon=True)
        thread.start()
        with cell.client("reader") as client:
            def claims():
                return client.read("lock.list", name=f"{D}/f")["locks"][0]["claims"]

            wait_for("the waiter", lambda: len(claims()) == 2)
            fixture.set_list("writing", "nobody")
            held = claims()
            assert held[0]["held"] and held[0]["token"] == token, held
            writer.release(f"{D}/f", token)
            thread.join(30 * PATIENCE)
            assert outcome == ["denied"], outcome
            assert not client.read("lock.list", name=f"{D}/f")["locks"][0]["claims"]
        assert refusal(writer.acquire, f"{D}/f").name == "denied"


@case("a session belongs to the principal that opened it")
def _():
    with Cell(count=1, principals=PRINCIPALS) as cell:
        cell.start()
        session = Session(cell.addresses, lease_ms=60000)
        stolen = {"session": session.credential}
        requests = (
            ("session.keepalive", {}),
            ("node.put", {"name": "/ls/local/x", "content": "", "request": 1}),
            ("lock.acquire", {"name": "/ls/local/x", "create": True, "request": 1}),
            ("session.close", {"request": 1}),
        )
        for principal in (*PRINCIPALS, "root"):
            with cell.replicas[0].connect(principal=principal) as connection:
                for method, params in requests:
                    error = refusal(connection.call, method, **params, **stolen)
                    assert error.name == "denied", (principal, method, error)
        session.keep_alive()
        session.call("node.put", name="/ls/local/x", content="")
        session.close()


@case("if the master has no port for a principal, the error message names the master's address")
def _():
    with Cell(principals=("ops",), plain=True, **FIRM) as cell:
        for replica in cell.replicas[:2]:
            replica.write_config(listeners=None)
        cell.start()
        third = cell.replicas[2]
        if cell.master() is third:
            third.terminate()
            cell.master(among=cell.replicas[:2])
            third.start()
        cell.wait_settled()
        master = cell.master()
        assert master is not third
        with third.connect(principal="ops") as connection:
            error = refusal(connection.call, "node.get", name="/ls/local")
        assert error.name == "unavailable", error
        assert master.client in error.message and '"ops"' in error.message, error.message


@case("an administrator who is locked out regains access through the local socket",
      seconds=120)
def _():
    with Cell(**FIRM) as cell:
        cell.start()
        admins = {"name": "/ls/local/acl/admins"}
        with cell.client(ADMIN) as client:
            for name in ("/ls/local/acl/admins", "/ls/local/acl", "/ls/local"):
                client.call("node.set_acl", name=name, read="admins", write="admins",
                            change="admins")
            client.call("node.put", **admins, content="adnim\n")  # A typo.

            def check_locked_out():
                for method, params in (
                    ("node.get", admins),
                    ("node.put", {**admins, "content": "admin\n"}),
                    ("node.set_acl", {**admins, "write": ""}),
                    ("node.delete", admins),
                    ("node.list", {"name": "/ls/local"}),
                    ("node.create", {"name": "/ls/local/x", "kind": "file"}),
                ):
                    assert refusal(client.read, method, **params).name == "denied", method

            check_locked_out()
            for follower in cell.followers():
                with follower.connect(principal="root") as connection:
                    error = refusal(connection.call, "node.put", **admins, content="admin\n")
                    assert error.name == "not_master", error
            with cell.master().connect(principal="root") as connection:
                assert connection.call("node.get", **admins)["content"] == "adnim\n"
                connection.call("node.put", **admins, content="admin\n")
            assert client.call("node.get", **admins)["content"] == "admin\n"

            # The same if the list is deleted, and after a change of master.
            client.call("node.delete", **admins)
            check_locked_out()
            cell.master().kill()
            cell.master()
            check_locked_out()
            with cell.master().connect(principal="root") as connection:
                error = refusal(connection.call, "node.set_acl", name="/ls/local/acl",
                                write="admins")
                assert error.name == "no_acl", error
                connection.call("node.put", **admins, content="admin\n")
                acl = connection.call("node.get_acl", name="/ls/local")["acl"]
                assert acl == {"read": "admins", "write": "admins", "change": "admins"}, acl
            client.call("node.put", name="/ls/local/x", content="in again")


@case("a stale local socket is replaced; one in use, or another file, prevents the start")
def _():
    with Cell(count=1) as cell, Cell(count=1, name="other") as other:
        replica, second = cell.replicas[0], other.replicas[0]
        path = replica.folder / "lockd.sock"
        cell.start()
        replica.kill()
        assert path.is_socket(), "the socket must be left after kill -9"
        replica.start()
        cell.master()
        with replica.connect(principal="root") as connection:
            connection.call("node.put", name="/ls/local/x", content="")
            second.init()
            second.write_config(local_socket=str(path))
            done = run(LOCKD, "--config", second.config_path)
            assert done.returncode not in (0, 99), done
            assert str(path).encode() in done.stderr and b"in use" in done.stderr, done.stderr
            connection.call("node.get", name="/ls/local/x")
        with replica.connect(principal="root") as connection:
            connection.call("node.get", name="/ls/local/x")
        assert replica.terminate() == 0
        assert not path.exists(), "the socket must be gone after SIGTERM"
        path.write_text("precious")
        done = run(LOCKD, "--config", replica.config_path)
        assert done.returncode not in (0, 99) and str(path).encode() in done.stderr, done
        assert path.read_text() == "precious"
        replica.write_config(local_socket="")
        replica.start()
        assert path.read_text() == "precious"


@case("a replica that gets SIGTERM while it becomes master exits cleanly")
def _():
    with Cell(count=1) as cell:
        replica = cell.replicas[0]
        replica.init()
        for turn in range(3):
            with subprocess.Popen([LOCKD, "--config", replica.config_path],
                                  stdout=subprocess.DEVNULL, stderr=subprocess.PIPE,
                                  env=ENVIRONMENT) as process:
                try:
                    log = b""
                    while turn > 0 and b"preparing" not in log:
                        log += process.stderr.readline()
                    process.terminate()
                    log += process.stderr.read()
                    assert process.wait(20 * PATIENCE) in (0, -15), (turn, process.returncode, log)
                finally:
                    process.kill()


main()

# SPDX-License-Identifier: Apache-2.0
"""Clients that set too many watches, read their events too slowly, or request the whole
history at once.  Memory stays bounded, and other clients are served.  A gap event stands for
events that are left out.

tests/unit/lockd/core/test_watch_fanout.c counts the work of a turn, and tools/dev/run.sh fanout
measures its time."""

import concurrent.futures
import contextlib
import json
import socket
import time

from harness.cell import FIRM, SANITIZED, Cell, elapsed, shared_cell
from harness.honest import Honest
from harness.rpc import Connection, RpcError
from harness.tap import case, main, note, wait_for

WATCHES_MAX = 1000000  # The limit of a master.
PAGE = 1000  # The limit of one watch.add.
PATIENT = {**FIRM, "idle_deadline_ms": 3600000, "line_deadline_ms": 600000}  # For quiet watchers.


# ------------------------------------------------------------------ helpers


def page(first, count, name, number=0, **options):
    """One watch.add as a line; `{}` in `name` stands for the watch's number."""
    watches = [{"watch": n, "name": name.format(n), **options}
               for n in range(first, first + count)]
    return json.dumps({"jsonrpc": "2.0", "id": number, "method": "watch.add",
                       "params": {"watches": watches}}).encode() + b"\n"


def add(connection, count, name, first=1, **options):
    """Sets watches in pages, up to 8 of them pipelined.  Returns how many pages were accepted;
    the others must be refused with `overloaded`."""
    pages = [(at, min(PAGE, first + count - at)) for at in range(first, first + count, PAGE)]
    accepted = outstanding = 0

    def collect():
        message = connection.answer()
        if "result" in message:
            return 1
        assert message["error"]["data"]["code"] == "overloaded", message
        return 0

    for number, (at, size) in enumerate(pages):
        connection.send(page(at, size, name, number, **options))
        outstanding += 1
        if outstanding == 8:
            accepted, outstanding = accepted + collect(), outstanding - 1
    return accepted + sum(collect() for _ in range(outstanding))


def status(replica):
    found = replica.status()
    assert found is not None, f"{replica} doesn't answer"
    return found


def fill(connection, count, name="/ls/local/fill", size=4096):
    """Makes `count` pipelined writes; returns the revision of the last."""
    content = "x" * size
    ids = set()
    for n in range(count):
        ids.add(connection.request("node.put", name=name, content=f"{n:08}{content[8:]}"))
        if len(ids) == 48:
            gather(connection, ids, 24)
    return gather(connection, ids, 0)


def gather(connection, ids, left):
    """Receives answers until only `left` are outstanding; returns their highest revision."""
    revision = 0
    while len(ids) > left:
        message = connection.answer()
        assert "result" in message, message
        ids.remove(message["id"])
        revision = max(revision, message["result"]["revision"])
    return revision


def connect_unread(replica, line):
    """Opens a connection that sends a line and never reads."""
    client = replica.connect().socket
    client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    client.sendall(line)
    return client


def limit_buffer(connection):
    """Keeps the kernel's receive buffer small, so that unread data stays in the server."""
    connection.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
    return connection


def code_of(connection, method, **params):
    """Makes a request; returns the JSON-RPC code and the name of its error, or None."""
    try:
        connection.call(method, **params)
    except RpcError as error:
        assert error.message, error
        return error.code, error.name
    return None


# --------------------------------------------------------- invalid requests


@case("invalid watches are refused with a clear error; those at the limits are accepted")
def _():
    with shared_cell(**FIRM) as cell:
        master = cell.master()
        with master.connect() as connection:
            name = "/ls/local/x"
            invalid = (-32602, "invalid_params")

            def add_one(**members):
                return code_of(connection, "watch.add", watches=[members])

            for watches in (None, {}, [], [[]], [1], ["x"], [{}], [{"watch": 1}], [{"name": name}]):
                assert code_of(connection, "watch.add", watches=watches) == invalid, watches
            assert code_of(connection, "watch.add") == invalid
            for number in (0, -1, 2**53, 1.5, "1", None, True):
                assert add_one(watch=number, name=name) == invalid, number
            for odd in ({"scope": "galaxy"}, {"scope": 1}, {"kinds": []}, {"kinds": ["x"]},
                        {"kinds": "content"}, {"kinds": ["lock", "lock"]},
                        {"kinds": ["lock"] * 20000}, {"from": -1}, {"from": 2**53},
                        {"content": 1}, {"old_content": "yes"}, {"other": 1}):
                assert add_one(watch=1, name=name, **odd) == invalid, odd
            twice = [{"watch": 1, "name": name}, {"watch": 1, "name": name}]
            assert code_of(connection, "watch.add", watches=twice) == invalid
            many = [{"watch": n, "name": name} for n in range(1, PAGE + 2)]
            assert code_of(connection, "watch.add", watches=many) == invalid
            for odd in (None, {}, [], [[]], [0], [2**53], ["1"], list(range(1, PAGE + 2))):
                assert code_of(connection, "watch.remove", watches=odd) == invalid, odd
            for bad in ("", "x", "/ls/other/x", "/ls/local//x", "/ls/local/" + "/".join("x" * 65)):
                assert add_one(watch=1, name=bad) == (-32000, "bad_name"), bad

            # At the limits.  A `from` in the future isn't of this history: that is a gap.
            now = connection.call("node.put", name=name, content="")["revision"]
            assert connection.watch(name, watch=9, **{"from": 2**53 - 1}) == now
            assert connection.event() == (9, {"kind": "gap", "revision": now})
            connection.call("watch.remove", watches=[9])
            deep = "/ls/local/" + "/".join("x" * 64)
            for number in (1, 2**53 - 1):
                for scope in ("node", "children", "subtree"):
                    assert connection.watch(deep, watch=number, scope=scope) >= 0
            assert connection.watch("/ls/local", watch=2, scope="subtree") >= 0
            connection.call("watch.remove", watches=[1, 2, 2**53 - 1])
            connection.call("watch.remove", watches=[1, 77])  # Neither exists, which is fine.
            assert status(master)["watches"] == 0, status(master)
            connection.call("node.put", name=name, content="")
            with contextlib.suppress(TimeoutError):
                raise AssertionError(f"a removed watch received {connection.notice(0.3)}")
        follower = cell.followers()[0]
        with follower.connect() as connection:
            try:
                connection.watch(name)
                raise AssertionError("a follower accepted a watch")
            except RpcError as error:
                assert error.name == "not_master" and error.data["master"] == master.client, error


@case("invalid requests for locks and handles are refused with a clear error")
def _():
    with shared_cell(**FIRM) as cell:
        master = cell.master()
        with master.connect() as connection:
            name = "/ls/local/x"
            session = connection.call("session.open", lease_ms=60000)["session"]
            request = 0

            def of_session(method, **params):
                nonlocal request
                request += 1
                return code_of(connection, method, session=session, request=request,
                               ack=[request - 1], name=name, **params)

            invalid = (-32602, "invalid_params")
            for delay in (60001, -1, 1.5, "1", None, 2**53):
                assert of_session("lock.acquire", create=True, lock_delay_ms=delay) == invalid
            assert of_session("lock.acquire", create=True, lock_delay_ms=60000) is None
            for odd in ({"create": True}, {"create": "tree"}, {"ephemeral": 1}, {"handle": -1},
                        {"handle": 2**53}, {"if_instance": -1}, {"create": "directory",
                                                                 "content": "x"}):
                assert of_session("node.open", **odd) == invalid, odd
            for odd in ({}, {"handle": 1}, {"if_instance": -1}, {"if_instance": "1"}):
                assert of_session("node.close", **odd) == invalid, odd
            for odd in ("", ":", "x:exclusive:1", name + ":exclusive:", name + ":both:1",
                        name + ":exclusive:-1", f"{name}:exclusive:{2**53}", 7, None):
                found = code_of(connection, "lock.check", sequencer=odd)
                assert found in (invalid, (-32000, "bad_name")), (odd, found)
            # A sequencer of a lock that isn't held, or doesn't exist, is not an error.
            for odd in (name + ":shared:1", name + ":exclusive:2", "/ls/local/none:shared:1"):
                assert connection.call("lock.check", sequencer=odd)["valid"] is False, odd


# ------------------------------------------------------------------- floods


@case("a client sets as many watches as it can: others are served, and all end with it",
      seconds=240)
def _():
    """Many of them are for one file, and writes to this file don't get slow."""
    # Without sanitizers, it reaches the limit, and more are refused as overloaded.
    popular, others = ((50 * PAGE, 50 * PAGE) if SANITIZED else
                       (200 * PAGE, WATCHES_MAX - 198 * PAGE))
    with shared_cell(1, **PATIENT) as cell:
        master = cell.master()
        with Honest(master, watching=True), master.connect() as connection:
            before = master.rss_kib()
            pages = add(connection, popular, "/ls/local/popular")
            pages += add(connection, others, "/ls/local/dir/n{}", first=1 + popular)
            held = status(master)["watches"]
            grown = (master.rss_kib() - before) * 1024
            note(f"{pages} pages accepted, {held} watches, {grown / held:.0f} bytes each")
            if SANITIZED:
                assert held == popular + others + 1, held
            else:
                assert WATCHES_MAX - PAGE <= held <= WATCHES_MAX, held
                assert grown / held < 400, "a watch takes too much memory"
            with master.connect() as writer:
                fill(writer, 200, "/ls/local/popular", size=100)
            connection.close()
            wait_for("the watches to be gone", lambda: status(master)["watches"] <= 1, 30)


@case("watches times changes: the watcher receives them or gaps, then its reply; others go first",
      seconds=120)
def _():
    """All events together exceed a connection's buffer."""
    count, files, folder = (2 * PAGE if SANITIZED else 10 * PAGE), 128, "/ls/local/fan"
    writes = [{"op": "put", "name": f"{folder}/{n}", "content": "x" * 2000} for n in range(files)]
    with shared_cell(1, **PATIENT) as cell:
        master = cell.master()
        with Honest(master, watching=True), master.connect() as other, master.connect() as watcher:
            other.call("node.create", name=folder, kind="directory")
            add(watcher, count, folder, scope="children", content=True)
            before = master.rss_kib()
            watcher.request("node.txn", then=writes)
            wait_for("the transaction",
                     lambda: code_of(other, "node.stat", name=f"{folder}/0") is None, 20)
            grown = master.rss_kib() - before
            received = [0] * (count + 1)
            while "id" not in (message := watcher.message()):
                if message["method"] == "watch.event":
                    number, event = message["params"]["watch"], message["params"]["event"]
                    if event["kind"] == "gap":
                        received[number] = files
                    else:
                        assert event["name"].endswith(f"/{received[number]}"), message
                        received[number] += 1
            assert "result" in message, message
            assert set(received[1:]) == {files}, "the reply overtook events"
            assert SANITIZED or grown < 64 * 1024, f"memory grew by {grown} KiB"
        wait_for("the watches to be gone", lambda: status(master)["watches"] == 0, 20)


@case("many watchers of one file each receive a write once", seconds=120)
def _():
    count = 300 if SANITIZED else 1200
    with shared_cell(1, **PATIENT) as cell:
        master = cell.master()
        before = master.rss_kib()

        def watcher(_):
            connection = master.connect()
            connection.send(page(1, 1, "/ls/local/one", content=True))
            return connection

        with concurrent.futures.ThreadPoolExecutor(8) as pool:  # Handshakes mostly wait.
            connections = list(pool.map(watcher, range(count)))
        for connection in connections:
            connection.answer()
        grown = (master.rss_kib() - before) * 1024
        note(f"{grown / count:.0f} bytes for a connection and its watch")
        for content in ("a", "b" * 100000):
            with master.connect() as writer:
                began = time.monotonic()
                writer.call("node.put", name="/ls/local/one", content=content)
                for connection in connections:
                    _, event = connection.event()
                    assert event["size"] == len(content), event
                    assert ("content" in event) == (len(content) == 1), event
                note(f"{count} watchers have it after {elapsed(began) * 1000:.0f} ms")
        for connection in connections:
            assert not connection.notices and not connection.buffer, "an event came twice"
            connection.close()
        wait_for("the watches to be gone", lambda: status(master)["watches"] == 0, 20)


# ------------------------------------------------------------- slow readers


@case("watchers that never read cost bounded memory and don't delay others", seconds=180)
def _():
    readers, writes, name = 50, 1000, "/ls/local/noise"
    with shared_cell(1, **PATIENT) as cell:
        master = cell.master()
        with Honest(master, watching=True), master.connect() as writer:
            slow = [connect_unread(master, page(1, 100, name, content=True, old_content=True))
                    for _ in range(readers)]
            wait_for("the watches", lambda: status(master)["watches"] >= readers * 100, 20)
            before = master.rss_kib()
            fill(writer, writes, name)
            grown = master.rss_kib() - before
            # 8 MiB of it are history.  Each watcher may have 128 KiB and the output of one turn.
            note(f"grown by {grown} KiB for {readers} such watchers and {writes} writes of 4 KiB")
            limit = 32 * 1024 + readers * 1024
            assert grown < (2 * limit if SANITIZED else limit), "memory grew with unread events"
            for client in slow:
                client.close()
            wait_for("the watches to be gone", lambda: status(master)["watches"] <= 1, 20)


@case("a slow watcher receives fewer events, but no wrong ones", seconds=180)
def _():
    """Every change has an event, is part of a coalesced one, or lies below a gap."""
    writes, name = 1500, "/ls/local/slow"
    with shared_cell(1, **PATIENT) as cell:
        master = cell.master()
        with master.connect() as writer, limit_buffer(Connection(master.client)) as reader:
            revision = reader.watch(name, content=True)
            last = fill(writer, writes, name)
            kinds = {"events": 0, "coalesced": 0, "gaps": 0}
            generation = 0
            while revision < last:
                _, event = reader.event()
                if event["kind"] == "gap":
                    kinds["gaps"] += 1
                    assert event["revision"] >= revision, (revision, event)
                    revision, generation = event["revision"], None
                    continue
                first = event.get("first_revision", event["revision"])
                assert revision < first <= event["revision"], (revision, event)
                count = event.get("count", 1)
                kinds["coalesced" if count > 1 else "events"] += 1
                if generation is not None:
                    assert event["generation"] == generation + count, (generation, event)
                generation, revision = event["generation"], event["revision"]
                assert int(event["content"][:8]) == generation - 1, event
            note(kinds)
            assert generation == writes, generation
            assert kinds["coalesced"] + kinds["gaps"] > 0, "the watcher was never too slow"


@case("a slow client that reads and watches 256 KiB files gets each event before the new content",
      seconds=120)
def _():
    rounds, name, size = 15, "/ls/local/large", 256 * 1024
    with shared_cell(1, **PATIENT) as cell:
        master = cell.master()
        with Honest(master), master.connect() as writer, \
                limit_buffer(Connection(master.client)) as reader:
            reader.watch(name, content=True)
            written = 0
            for _ in range(rounds):
                written = writer.call("node.put", name=name, content="x" * size)["revision"]
                reader.request("node.get", name=name)
            answers, revision = 0, 0
            while answers < rounds:
                message = reader.message()
                if "id" in message:
                    answers += 1
                    stat = message["result"]["stat"]
                    assert revision >= stat["revision"], ("answer before event", revision, stat)
                    assert len(message["result"]["content"]) == size
                elif message["method"] == "watch.event":
                    revision = message["params"]["event"]["revision"]
            assert revision == written, (revision, written)


@case("many clients that request the whole history at once don't delay others", seconds=240)
def _():
    clients, writes, name = 30, (1500 if SANITIZED else 17000), "/ls/local/long"
    with shared_cell(1, **PATIENT) as cell:
        master = cell.master()
        with master.connect() as writer:
            fill(writer, writes, name)  # Each adds 4 KiB of history; the oldest are dropped.
        found = status(master)
        note({name: found[name] for name in ("history_bytes", "history_floor", "revision")})
        assert found["history_bytes"] <= 64 * 1024 * 1024 + 65536, found
        assert SANITIZED or found["history_floor"] > 0, found
        with Honest(master, watching=True) as client, contextlib.ExitStack() as stack:
            for _ in range(clients):
                line = page(1, 20, "/ls/local", scope="subtree", **{"from": 0}, content=True)
                stack.callback(connect_unread(master, line).close)
            reader = stack.enter_context(master.connect())
            reader.watch(name, **{"from": 0}, kinds=["content"])
            revision, generation = 0, 0
            while generation != writes:
                _, event = reader.event()
                assert event["revision"] >= revision, (revision, event)
                revision = event["revision"]
                if event["kind"] == "gap":
                    assert generation == 0 and revision >= found["history_floor"] > 0, event
                    generation = None
                else:
                    assert generation in (None, event["generation"] - event.get("count", 1)), event
                    generation = event["generation"]
            wait_for("the honest client", lambda: client.count >= 50 or client.threads.troubles, 60)


# ----------------------------------------------------------- large sessions


def in_batches(connection, requests, batch=48):
    """Sends requests in batches and returns their results; none may fail."""
    results = []
    for start in range(0, len(requests), batch):
        ids = [connection.request(method, **params)
               for method, params in requests[start:start + batch]]
        found = {}
        while len(found) < len(ids):
            message = connection.answer()
            assert "result" in message, message
            found[message["id"]] = message["result"]
        results += [found[number] for number in ids]
    return results


@case("thousands of ephemeral files end with their session, with one event each", seconds=180)
def _():
    count = 2000 if SANITIZED else 10000
    with shared_cell(**FIRM) as cell:
        master = cell.master()
        with master.connect() as connection, master.connect() as watcher:
            connection.call("node.create", name="/ls/local/members", kind="directory")
            before = status(master)
            session = connection.call("session.open", lease_ms=60000)["session"]
            in_batches(connection, [
                ("node.open", {"session": session, "request": n, "ack": [max(0, n - 100)],
                               "name": f"/ls/local/members/{n}", "create": "file",
                               "ephemeral": True, "handle": n})
                for n in range(1, count + 1)])
            assert status(master)["opens"] - before["opens"] == count, (before, status(master))
            watcher.watch("/ls/local/members", scope="children", kinds=["child"])
            with Honest(master):
                connection.call("session.close", session=session,
                                request=count + 1, ack=[count])
                gone = [watcher.event()[1] for _ in range(count)]
                after = status(master)
            assert {event["kind"] for event in gone} == {"deleted"}, gone[0]
            assert len({event["name"] for event in gone}) == count
            revisions = [event["revision"] for event in gone]
            assert revisions == sorted(revisions)
            # Several log entries clear the session, each with hundreds of files.
            assert 1 < len(set(revisions)) <= count // 100, set(revisions)
            assert after["opens"] == before["opens"], (before, after)
            assert after["nodes"] <= before["nodes"] + 1, (before, after)  # That of Honest.
        cell.wait_settled()


@case("a failed session leaves thousands of locks in lock-delay, which survive a restart",
      seconds=240)
def _():
    count = 1000 if SANITIZED else 10000
    with Cell(**FIRM) as cell:
        master = cell.start()
        with master.connect() as connection:
            connection.call("node.create", name="/ls/local/locks", kind="directory")
            session = connection.call("session.open", lease_ms=10000)["session"]
            requests = []
            for n in range(1, count + 1):  # The delays of the odd ones end during the test.
                requests.append(("lock.acquire", {
                    "session": session, "request": n, "ack": [max(0, n - 100)], "create": True,
                    "name": f"/ls/local/locks/{n}", "lock_delay_ms": 1000 if n % 2 else 60000}))
                if n % 500 == 0:
                    requests.append(("session.keepalive", {"session": session}))
            in_batches(connection, requests)
        with Honest(master):
            wait_for("the session to end", lambda: status(master)["locks_held"] == 0, 30)
            wait_for("the short delays to end",
                     lambda: status(master)["locks_delayed"] == count // 2, 30)

        cell.wait_settled()
        for replica in cell.replicas:
            replica.kill()
        master = cell.restart_killed()
        assert status(master)["locks_delayed"] == count // 2, status(master)
        views = cell.wait_settled()
        assert all(view["history_bytes"] == views[0]["history_bytes"] for view in views), views
        with master.connect() as connection:
            session = connection.call("session.open", lease_ms=60000)["session"]
            for n, expected in ((1, None), (2, (-32000, "lock_delay"))):
                assert code_of(connection, "lock.acquire", session=session, request=n,
                               name=f"/ls/local/locks/{n}", wait_ms=0) == expected
        cell.wait_settled()


@case("ephemeral files that are opened and closed continuously leave nothing behind", seconds=120)
def _():
    rounds, names = (300 if SANITIZED else 1500), 40
    with shared_cell(**FIRM) as cell:
        master = cell.master()
        with Honest(master), master.connect() as connection:
            session = connection.call("session.open", lease_ms=60000)["session"]
            request = 0

            def of_session(**params):
                nonlocal request
                request += 1
                return {"session": session, "request": request, "ack": [max(0, request - 200)],
                        **params}

            before = status(master)
            for _ in range(rounds // names * 4):
                opened = in_batches(connection, [
                    ("node.open", of_session(name=f"/ls/local/e{n}", create="file",
                                             ephemeral=True, handle=n))
                    for n in range(names)])
                in_batches(connection, [
                    ("node.close", of_session(name=f"/ls/local/e{n}", handle=n,
                                              if_instance=opened[n]["stat"]["instance"]))
                    for n in range(names)])
            after = status(master)
            assert after["opens"] == before["opens"], after
            assert after["nodes"] <= before["nodes"] + 1, (before["nodes"], after["nodes"])
        cell.wait_settled()


main()

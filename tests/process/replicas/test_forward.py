# SPDX-License-Identifier: Apache-2.0
"""A follower forwards connections to the master: what passes, what a change of the master does,
and what a client can cost."""

import contextlib
import json
import socket
import struct
import threading
import time

from harness.cell import FIRM, STEADY, Cell
from harness.forwarding import await_followers, forwarded, links, metric, refusal, rest_of, start
from harness.outcome import ok
from harness.rpc import RpcError
from harness.tap import PATIENCE, case, main, wait_for

LEAVE = {"jsonrpc": "2.0", "method": "client.leave", "params": {}}
HOLD_S = 8  # How long a follower with the settings STEADY tries to forward a client.
SHAPES = {"plain": {"plain": True}, "protected": {}}


@contextlib.contextmanager
def running(**settings):
    with Cell(**settings) as cell:
        for replica in cell.replicas:
            replica.write_config(http=replica.http)
        yield (cell, *start(cell))


for shape, options in SHAPES.items():

    @case(f"{shape}: a connection that asks a follower is wholly the master's")
    def _(options=options):
        with running(**options, **FIRM) as (_cell, master, follower), follower.connect() as c:
            assert refusal(c, "node.put", name="/ls/local/a", content="0").name == "not_master"
            asked = c.request("client.forward")
            put = c.request("node.put", name="/ls/local/a", content="1")  # Pipelined.
            answers = {m["id"]: m["result"] for m in (c.answer(), c.answer())}
            way = {"master_id": master.number, "via": follower.number}
            assert answers[asked] == way and answers[put]["created"], answers
            assert c.call("client.forward") == way
            status = c.call("cell.status")
            assert status["serving"] and status["via"] == follower.number, status
            assert status["replica"] == master.number and status["master"] == master.client

            c.watch("/ls/local/a")
            large = "x" * 250_000
            c.call("node.put", name="/ls/local/a", content=large)
            assert c.notices[0]["params"]["event"]["name"].endswith("/a")
            assert c.call("node.get", name="/ls/local/a")["content"] == large
            session = c.call("session.open")["session"]
            assert c.call("lock.acquire", name="/ls/local/a", session=session, request=1)["token"]
            assert links(follower) == 1 and links(master) == 0

            with master.connect() as direct:
                assert direct.call("client.forward") == {"master_id": master.number}
                assert "via" not in direct.call("cell.status")
            c.close()
            wait_for("the link to end", lambda: links(follower) == 0)

    @case(f"{shape}: in a transfer, each write has its outcome or a refusal, and then the end")
    def _(options=options):
        with running(**options, **STEADY) as (cell, master, _follower):
            connections = [forwarded(replica) for replica in cell.replicas]
            outcomes = [[] for _ in connections]

            def write(number):
                """Keeps eight writes outstanding until it is told to leave."""
                c, sent = connections[number], 0
                while not c.notices or sent > len(outcomes[number]):
                    while not c.notices and sent - len(outcomes[number]) < 8:
                        sent += 1
                        c.request("node.put", name=f"/ls/local/w{number}", content="")
                    message = c.message()
                    (outcomes[number] if "id" in message else c.notices).append(message)

            writers = [threading.Thread(target=write, args=(n,)) for n in range(3)]
            for writer in writers:
                writer.start()
            wait_for("writes", lambda: all(len(some) > 20 for some in outcomes))
            ok(cell.transfer())
            for writer in writers:
                writer.join()
            assert cell.master() is not master
            for c in connections:
                assert list(c.notices) == [LEAVE], c.notices
                error = refusal(c, "cell.status")
                assert error.name == "unavailable" and "master" not in error.data, error
            for number, c in enumerate(connections):
                errors = {m["error"]["data"]["code"] for m in outcomes[number] if "error" in m}
                assert errors <= {"not_master", "unavailable"}, errors
                with cell.client() as client:
                    stat = client.call("node.stat", name=f"/ls/local/w{number}")
                written = sum("result" in m for m in outcomes[number])
                assert stat["stat"]["generation"] == written, (stat, written)
                assert rest_of(c) == []


@case("a listener forwards clients that can't ask, and tells them no addresses")
def _():
    with running(forward=True, **STEADY) as (cell, master, follower):
        with follower.connect() as idle, follower.connect() as c, master.connect() as direct:
            c.call("node.put", name="/ls/local/a", content="1")
            assert links(follower) == 1, "a connection without a request has a link"
            for connection, via in ((c, follower.number), (direct, None)):
                status = connection.call("cell.status")
                assert status["serving"] and status.get("via") == via, status
                assert "master" not in status and not any("client" in m for m in status["members"])
                connection.watch("/ls/local/a")
            ok(cell.transfer())
            for connection in (c, direct):
                notices = [m for m in rest_of(connection) if m["method"] != "watch.progress"]
                assert [m["method"] for m in notices] == ["watch.end"], notices
                assert "master" not in notices[0]["params"], notices
            assert idle.call("node.get", name="/ls/local/a")["content"] == "1"


@case("a second listener of the same kind forwards, and other replicas send no client there")
def _():
    with Cell(plain=True, **FIRM) as cell:
        for replica in cell.replicas:
            replica.ports["direct"] = replica.client
            replica.client = f"{cell.host}:{cell.port + 20 + replica.number}"
            direct = {"listen": replica.ports["direct"], "principal": "same"}
            replica.write_config(forward=True, principal="same", listeners=[direct])
        cell.init()
        master = cell.restart_killed()
        await_followers(cell)
        statuses = [r.connect(principal="direct").call("cell.status") for r in cell.replicas]
        assert [s["replica"] for s in statuses] == [1, 2, 3], statuses
        assert {s["master"] for s in statuses} == {master.ports["direct"]}, statuses


@case("a killed master ends its connections, and a new one waits for the election")
def _():
    with running(**STEADY) as (cell, master, follower):
        with forwarded(follower) as old, follower.connect() as new:
            master.pause()
            asked = new.request("client.forward")  # The link to the paused master hangs.
            new.request("node.put", name="/ls/local/once", content="")
            wait_for("the second link", lambda: links(follower) == 2)
            master.kill()
            assert rest_of(old) in ([], [LEAVE])
            answer = new.answer()
            assert answer["id"] == asked and answer["result"]["master_id"] == cell.master().number
            assert new.answer()["result"]["created"]


@case("a silent master's connections are dismissed when another is elected")
def _():
    with running(plain=True) as (cell, master, follower), forwarded(follower) as c:
        master = cell.master()
        master.pause()
        c.request("node.put", name="/ls/local/a", content="")
        assert rest_of(c) == [LEAVE]
        master.resume()


@case("without a majority, the request is refused, and a listener answers as a follower")
def _():
    with running(plain=True, forward=True) as (cell, master, _follower):
        left, other = cell.followers()
        other.kill()  # First, or the two might elect `left` before this one ends too.
        master.kill()
        with left.connect() as c:
            error = refusal(c, "client.forward")
            assert error.name == "unavailable" and "can't forward" in error.message, error
            assert c.call("cell.status")["replica"] == left.number
            cell.restart_killed()
            assert rest_of(c) in ([], [LEAVE]), "the client would never reach the new master"


@case("a follower that stops delivers outstanding replies, and refuses the rest")
def _():
    with running(**FIRM) as (_cell, master, follower), forwarded(follower) as c:
        master.pause()
        put = c.request("node.put", name="/ls/local/a", content="")
        wait_for("the request to pass", lambda: follower.status())
        follower.killed = True
        follower.process.terminate()
        assert c.notice() == LEAVE
        assert refusal(c, "node.put", name="/ls/local/b", content="").name == "unavailable"
        master.resume()
        answer = c.answer()
        assert answer["id"] == put and "result" in answer, answer
        c.close()
        assert follower.wait_exit() == 0


@case("a master that stops keeps its links until their clients have been told to leave")
def _():
    with running(plain=True, **STEADY) as (cell, master, follower), forwarded(follower) as c:
        c.call("node.put", name="/ls/local/a", content="")
        cell.wait_settled()
        master.killed = True
        master.process.terminate()
        assert c.notice() == LEAVE
        time.sleep(0.1)  # A request may be on its way for so long.
        assert refusal(c, "node.put", name="/ls/local/b", content="").name == "unavailable"
        c.close()
        assert master.wait_exit() == 0


@case("a paused follower delays a KeepAlive, and the lease still ends")
def _():
    with running(plain=True, **FIRM) as (_cell, master, follower):
        with forwarded(follower) as c, master.connect() as other:
            session = c.call("session.open", lease_ms=1000)["session"]
            follower.pause()
            c.request("session.keepalive", session=session)
            wait_for("the session to expire", lambda: other.call("cell.status")["sessions"] == 0)
            follower.resume()
            assert c.answer()["error"]["data"]["code"] == "session_expired"


@case("a client that shuts down its sending side gets its replies, however long they take")
def _():
    with running(plain=True, idle_deadline_ms=300, **FIRM) as (_cell, master, follower):
        with master.connect() as holder, forwarded(follower) as c:
            held = holder.call("session.open")["session"]
            lock = {"name": "/ls/local/l", "create": True, "request": 1}
            holder.call("lock.acquire", session=held, **lock)
            c.request("lock.acquire", session=c.call("session.open")["session"], **lock)
            with forwarded(follower) as idle:  # The master's deadline applies, and only that.
                assert rest_of(idle) == []
            c.socket.shutdown(socket.SHUT_WR)
            holder.call("session.close", session=held, request=2)
            assert ["token" in message["result"] for message in rest_of(c)] == [True]


@case("a client that resets its connection while it waits for a link gets no second one")
def _():
    with running(**FIRM) as (_cell, master, follower), follower.connect() as c:
        master.pause()
        c.request("client.forward")
        wait_for("the link", lambda: links(follower) == 1)
        c.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        c.close()
        master.resume()
        wait_for("the connection to end", lambda: metric(follower, "lockd_connections") == 0)
        assert "client.not_forwarded" not in follower.log()


@case("the master refuses bad lines, and the follower a line without an end")
def _():
    with running(plain=True, **FIRM) as (_cell, _master, follower), forwarded(follower) as c:
        c.send(b'#identified\n{"id":\r\n')
        assert [c.answer()["error"]["data"]["code"] for _ in range(2)] == ["parse_error"] * 2
        line = json.dumps({"jsonrpc": "2.0", "id": 7, "method": "cell.status"}).encode() + b"\n"
        for at in range(0, len(line), 9):
            c.send(line[at:at + 9])
            time.sleep(0.002)
        assert c.answer()["result"]["serving"]
        c.send(b"x" * (800 * 1024))
        assert [m["error"]["data"]["code"] for m in rest_of(c)] == ["too_large"]
        wait_for("the link to end", lambda: links(follower) == 0)


@case("a client that doesn't read costs the follower little memory, and loses nothing")
def _():
    with running(plain=True, **FIRM) as (_cell, _master, follower), forwarded(follower) as c:
        c.call("node.put", name="/ls/local/large", content="x" * 250_000)
        before = follower.rss_kib()
        for _ in range(400):
            c.request("node.get", name="/ls/local/large")
        for _ in range(20):
            with forwarded(follower) as other:
                other.call("node.get", name="/ls/local/large")
        assert follower.rss_kib() - before < 20_000, "100 MB of replies were buffered"
        assert all(len(c.line()) > 250_000 for _ in range(400))


@case("a link counts as a connection at both ends")
def _():
    with running(plain=True, clients_max=7, io_threads=0, **FIRM) as (cell, master, follower):
        other = next(r for r in cell.replicas if r not in (master, follower))

        def fill(replica):
            """Forwards clients until one is refused."""
            connections = []
            try:
                while len(connections) < 10:
                    connections.append(forwarded(replica))
            except RpcError as error:
                assert error.name == "overloaded", error
                return connections, error.message
            raise AssertionError("there is no limit")

        first, message = fill(follower)
        assert len(first) == 3 and "this replica has too many" in message, (first, message)
        direct = [master.connect() for _ in range(3)]
        for c in direct:
            c.call("cell.status")
        second, message = fill(other)
        assert len(second) == 1 and "the master has too many" in message, (second, message)
        for c in first + second:
            assert c.call("cell.status")["serving"]


@case("500 clients are forwarded at once after a failover, and the replicas stay connected")
def _():
    with running(**STEADY) as (cell, master, _follower), contextlib.ExitStack() as stack:
        connections = [stack.enter_context(follower.connect())
                       for follower in cell.followers() for _ in range(250)]
        master.kill()
        began = time.monotonic()
        for c in connections:
            c.request("client.forward")
        masters = set()
        for c in connections:
            answer = c.answer(PATIENCE * 20)
            if "error" in answer:  # On a busy machine, the handshakes outlast the hold.
                assert time.monotonic() - began >= HOLD_S, answer
                assert "doesn't answer at its peer port" in answer["error"]["message"], answer
            masters.add((answer.get("result") or c.call("client.forward"))["master_id"])
        assert masters == {cell.master().number}, masters
        assert "peer.refused" not in cell.master().log()
        cell.restart_killed()
        await_followers(cell)
        for c in connections:
            assert c.call("cell.status")["serving"]


main()

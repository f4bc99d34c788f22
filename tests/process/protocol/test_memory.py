# SPDX-License-Identifier: Apache-2.0
"""A shortage of memory falls on its cause.  A sanitizer's own memory would dominate these cases."""

import contextlib
import json
import os
import re
import select
import socket
import time

from harness import znodes
from harness import zookeeper as zk
from harness.budgets import budget, is_open, native
from harness.cell import FIRM, Cell
from harness.outcome import ok
from harness.protection import USER
from harness.rpc import Closed, RpcError
from harness.tap import Skip, case, main, wait_for


def send_all(connection, method, requests):
    """Ignores the replies."""
    for first in range(0, len(requests), 50):
        for params in requests[first:first + 50]:
            connection.request(method, **params)
        for _ in requests[first:first + 50]:
            connection.answer()


def leave_little_memory(replica, mib=24):
    limit_mib = replica.rss_kib() // 1024 + mib
    replica.terminate()
    replica.write_config(memory_limit_mib=limit_mib)
    replica.start()


def start_with_little_memory(cell, mib=24):
    leave_little_memory(cell.start(), mib)
    return cell.master()


def may_write(connection):
    with contextlib.suppress(RpcError):
        return connection.call("node.put", name="/ls/local/f", content="")


@case("ZooKeeper's watches that fill the memory cost their connection, and no native write")
def _():
    with Cell(count=1, zookeeper=True) as cell:
        master = start_with_little_memory(cell)
        with znodes.connect(master) as greedy, master.connect() as modest:
            with contextlib.suppress(Closed, OSError):
                for first in range(0, 400_000, 1000):
                    greedy.call(zk.set_watches(0, missing=[f"/{first + n}" for n in range(1000)]))
            assert not is_open(greedy)
            modest.call("node.put", name="/ls/local/f", content="")


@case("TLS connections that fill the memory give way to other users", seconds=120)
def _():
    with Cell(count=1, principals=("leaky",)) as cell, contextlib.ExitStack() as stack:
        master = start_with_little_memory(cell, mib=16)  # About 600 connections fill that.
        if cell.plain:
            raise Skip("plain connections need little memory")
        with contextlib.suppress(Closed, OSError, RpcError):
            for _ in range(900):
                stack.enter_context(native(master, "leaky"))
            raise AssertionError("there is no limit")
        with master.connect() as modest:
            modest.call("node.put", name="/ls/local/f", content="")
        assert "the principal leaky" in cell.admin("health").stdout.decode()


@case("unfinished TLS records count as buffers, and cost their user's connections", seconds=120)
def _():
    with Cell(count=1, principals=("leaky",), idle_deadline_ms=600_000) as cell, \
            contextlib.ExitStack() as stack:
        master = start_with_little_memory(cell)
        if cell.plain:
            raise Skip("there is no TLS")
        leaked = []
        with contextlib.suppress(Closed, OSError, RpcError):
            while len(leaked) < 900:
                leaked.append(stack.enter_context(native(master, "leaky")))
        ended = select.poll()
        for connection in leaked:
            ended.register(connection.socket, select.POLLRDHUP)
            with contextlib.suppress(OSError):
                os.write(connection.socket.fileno(), b"\x17\x03\x03\x40\x00" + b"x" * 100)
        wait_for("a closed connection", lambda: ended.poll(0), 10)
        with master.connect() as modest:
            modest.call("node.put", name="/ls/local/f", content="")


@case("health and the log name the principal whose unfinished requests fill the buffers")
def _():
    with Cell(count=1, principals=("leaky",), line_deadline_ms=60_000) as cell, \
            contextlib.ExitStack() as stack:
        master = start_with_little_memory(cell)
        modest = stack.enter_context(native(master, USER))
        modest.send(b" " * 300_000)

        def is_named():
            with contextlib.suppress(Closed, OSError):
                for _ in range(20):
                    leaked.enter_context(native(master, "leaky")).send(b" " * 200_000)
            return re.search("buffers of connections; [^:]* the principal leaky, mostly from 127",
                             cell.admin("health").stdout.decode())

        with contextlib.ExitStack() as leaked:
            wait_for("a warning", is_named, 20)
            wait_for("a line in the log", lambda: is_named() and re.search(
                "warn +client.refused .* principal=leaky .*buffers", master.log()), 20)
        assert is_open(modest)
        wait_for("no warning", lambda: b"buffers" not in cell.admin("health").stdout)


@case("a follower closes the connections that fill its memory, so that other users can write",
      seconds=120)
def _():
    with Cell(principals=("leaky",), idle_deadline_ms=600_000, **FIRM) as cell, \
            contextlib.ExitStack() as stack:
        master = cell.start()
        if cell.plain:
            raise Skip("plain connections need little memory")
        follower = cell.followers()[0]
        leave_little_memory(follower)
        modest = stack.enter_context(master.connect())
        for number in range(10):
            modest.call("node.put", name=f"/ls/local/{number}", content="x" * 100_000)
        cell.wait_settled()
        for _ in range(900):
            with contextlib.suppress(Closed, OSError, RpcError):
                stack.enter_context(follower.connect(principal="leaky")).call("cell.status")
            if "memory.low" in follower.log():
                break
        assert "memory.low" in follower.log()
        wait_for("the end of the shortage", lambda: "memory.enough" in follower.log(), 30)
        wait_for("a write", lambda: may_write(modest), 20)


@case("a burst of large reads is answered although each thread has few buffers")
def _():
    with Cell(count=1, io_threads=8, memory_limit_mib=64) as cell:
        master = cell.start()
        with master.connect() as writer:
            writer.call("node.put", name="/ls/local/f", content="x" * 262_144)
        with master.connect() as reader:
            reader.send(b"".join(json.dumps(
                {"jsonrpc": "2.0", "id": n, "method": "node.get", "params": {"name": "/ls/local/f"}}
            ).encode() + b"\n" for n in range(64)))
            assert all("result" in reader.answer() for _ in range(64))


@case("watches that fill the memory are refused, and others can still watch and write")
def _():
    name = "/ls/local/" + "/".join(["x" * 250] * 4)
    with Cell(count=1, principals=("greedy",)) as cell:
        master = start_with_little_memory(cell)
        with master.connect(principal="greedy") as greedy, master.connect() as modest:
            try:
                for first in range(1, 100_000, 100):
                    greedy.call("watch.add", watches=[{"watch": n, "name": f"{name}{n % 10}/{n}"}
                                                      for n in range(first, first + 100)])
                raise AssertionError("there is no limit")
            except RpcError as error:
                assert "this principal's watches take" in error.message, error
            modest.call("watch.add", watches=[{"watch": n, "name": f"{name}/{n}"}
                                              for n in range(1, 201)])
            modest.call("node.put", name="/ls/local/f", content="")
            said = cell.admin("health").stdout.decode()
            assert "bytes of memory for clients" in said, said
            assert "the principal greedy" in said, said


@case("cached names that fill the memory count for their user, and others can still write")
def _():
    with Cell(count=1, principals=("greedy",), cache_lease_ms=60000) as cell:
        master = start_with_little_memory(cell)
        name = "/ls/local/" + "/".join(["x" * 250] * 4)
        with master.connect() as modest:
            modest.call("node.put", name="/ls/local/own", content="x" * 100_000)
        with master.connect(principal="greedy") as greedy:
            greedy.call("node.put", name=f"{name}/f", content="", parents=True)
            for first in range(0, 30_000, 10_000):
                session = greedy.call("session.open", lease_ms=60000, cache=True)["session"]
                greedy.call("cache.begin", session=session)
                send_all(greedy, "node.stat", [
                    {"name": f"{name}/{n}", "session": session, "cache": True}
                    for n in range(first, first + 10_000)])
            said = cell.admin("health").stdout.decode()
            assert "the principal greedy" in said, said
            with master.connect() as modest:
                modest.call("node.put", name="/ls/local/f", content="")


def fill(connection, size):
    """Returns the number of files that fitted."""
    for count in range(100_000):
        try:
            connection.call("node.put", name=f"/ls/local/{count}", content="x" * size)
        except RpcError as error:
            assert "memory" in error.message, error
            return count
    raise AssertionError("there is no limit")


def count_refusals(connection, count):
    answers = [connection.answer() for _ in range(count)]
    return sum("memory" in json.dumps(answer.get("error", "")) for answer in answers)


def deep(top):
    return {"name": f"/ls/local/{top}" + "/directory" * 63, "content": "", "parents": True}


@case("transactions that wait in the backlog are refused once their parents fill the memory")
def _():
    with Cell(count=1) as cell, contextlib.ExitStack() as stack:
        master = start_with_little_memory(cell, 160)
        waiting = {number: stack.enter_context(master.connect()) for number in range(200)}
        answers = {}
        # A slow machine refuses them as overloaded before the memory is full, so resend those.
        while not any("memory" in answer for answer in answers.values()):
            assert waiting, "there is no limit"
            master.pause()
            for number, each in waiting.items():
                each.request("node.txn", then=[{"op": "put", **deep(f"{number}-{n}")}
                                               for n in range(64)])
            master.resume()
            answers = {number: json.dumps(each.answer()) for number, each in waiting.items()}
            waiting = {n: each for n, each in waiting.items() if "overloaded" in answers[n]}
        limit_mib = json.loads(master.config_path.read_text())["memory_limit_mib"]
        assert master.peak_rss_kib() // 1024 < limit_mib, (master.peak_rss_kib(), limit_mib)


@case("writes with many parents can't pile up behind a cache, or outlast the free memory there")
def _():
    with Cell(count=1, cache_lease_ms=60000) as cell:
        master = start_with_little_memory(cell, 64)
        with master.connect() as reader, master.connect() as writer, master.connect() as filler:
            session = reader.call("session.open", lease_ms=60000, cache=True)["session"]
            reader.call("cache.begin", session=session)
            writer.call("node.put", name="/ls/local/f", content="1")
            reader.call("node.get", name="/ls/local/f", session=session, cache=True)
            writer.request("node.put", name="/ls/local/f", content="2")
            for number in range(300):
                writer.request("node.put", **deep(number))
            assert "overloaded" in json.dumps(writer.answer())
            fill(filler, 100_000)
            reader.call("session.close", session=session, request=1)
            answers = [json.dumps(writer.answer()) for _ in range(300)]
            assert sum('"result"' in each for each in answers) == 1
            assert any("memory" in each for each in answers)


@case("a shortage of memory ends a flood of quotas, but lets the operator change one")
def _():
    with Cell(count=1) as cell:
        master = start_with_little_memory(cell)
        with master.connect(principal="root") as root:
            send_all(root, "cell.configure",
                     [{"principal": f"p{n}", "nodes": 5} for n in range(4095)])
            with master.connect() as user:
                fill(user, 100_000)
            for principal in "last", "p0":
                root.call("cell.configure", principal=principal, nodes=7)
            root.request("cell.configure", principal="excess", nodes=7)
            assert count_refusals(root, 1) == 1


@case("in a shortage, set_acl piles up neither results nor combinations of lists", seconds=120)
def _():
    with Cell(count=1, plain=True) as cell:
        master = start_with_little_memory(cell)
        with master.connect() as user:
            send_all(user, "node.put", [{"name": f"/ls/local/acl/{n}", "content": "*",
                                         "parents": True} for n in range(65)])
            renewed = time.monotonic()
            sessions = [user.call("session.open", lease_ms=60000)["session"] for _ in range(400)]

            def keep_sessions():
                """An expired session would free its results, and end the shortage."""
                nonlocal renewed
                if time.monotonic() > renewed + 15:
                    renewed = time.monotonic()
                    send_all(user, "session.keepalive", [{"session": each} for each in sessions])

            send_all(user, "node.put", [{"name": f"/ls/local/f{n}", "content": ""}
                                        for n in range(4200)])
            fill(user, 100_000)
            same = [{"op": "set_acl", "name": "/ls/local/f0", "read": "0"}] * 128
            for number in range(8000):
                keep_sessions()
                user.request("node.txn", session=sessions[number % 400], request=number // 400 + 1,
                             then=same)
                if count_refusals(user, 1) > 0:
                    break
            else:
                raise AssertionError("the results have no limit")
            for n in range(4200):
                keep_sessions()
                user.request("node.set_acl", name=f"/ls/local/f{n}", read=str(n % 65),
                             write=str(n // 65))
                if count_refusals(user, 1) > 0:
                    break
            assert 4000 < n < 4199, n


@case("in a shortage, the end of a session doesn't let history grow", seconds=120)
def _():
    with Cell(count=1) as cell:
        master = start_with_little_memory(cell, 64)
        with master.connect() as holder, master.connect() as user:
            name = "/ls/local/" + "/".join(["n" * 250] * 4)
            holder.call("node.put", name=name, content="", parents=True)
            session = holder.call("session.open", lease_ms=60000)["session"]
            send_all(holder, "lock.acquire", [
                {"name": name, "session": session, "request": n, "ack": [max(n - 50, 0)],
                 "handle": n, "mode": "shared"} for n in range(1, 8001)])
            assert master.status()["locks_held"] == 8000
            fill(user, 100_000)
            before = master.status()["history_bytes"]
            holder.call("session.close", session=session, request=8001)
            assert master.status()["history_bytes"] <= before + 1024 * 1024


@case("deleting files that lie between others ends a shortage of memory", seconds=180)
def _():
    with Cell(count=1, memory_limit_mib=160) as cell, cell.start().connect() as connection:
        ok(cell.admin("settings", "history=1MiB"))  # Or the deletions' events take what they free.
        for first in range(0, 1_000_000, 100):
            try:
                connection.call("node.txn", then=[
                    {"op": "put", "name": f"/ls/local/{n}", "content": "x" * 1000}
                    for n in range(first, first + 100)])
            except RpcError as error:
                assert "memory" in error.message, error
                break
        for start in range(0, first, 100):
            connection.call("node.txn", then=[{"op": "delete", "name": f"/ls/local/{n}"}
                                              for n in range(start, start + 100) if n % 4])
        wait_for("a write", lambda: may_write(connection), 20)


@case("unread replies and a large read stay within the memory that a full replica has left",
      seconds=120)
def _():
    with Cell(count=1, plain=True, zookeeper=True, memory_limit_mib=256) as cell, \
            contextlib.ExitStack() as stack:
        master = cell.start()
        reader = stack.enter_context(znodes.connect(master))
        reader.ok(zk.create("/large", b"x" * 1_000_000))
        fill(stack.enter_context(master.connect()), 250_000)
        assert reader.call(zk.multi_read(*[zk.get_data("/large")] * 60)).error != 0
        for _ in range(300):
            with contextlib.suppress(Closed, OSError):
                hung = stack.enter_context(master.connect())
                for _ in range(64):
                    hung.request("node.get", name="/ls/local/0")
        modest = stack.enter_context(master.connect())
        wait_for("a refusal", lambda: budget(modest, "connections")["used"] < 200)
        assert master.peak_rss_kib() <= 256 * 1024, master.peak_rss_kib()


@case("unread replies of ZooKeeper's clients stay within the memory when threads send them")
def _():
    with Cell(count=1, plain=True, zookeeper=True, memory_limit_mib=128, io_threads=2) as cell, \
            contextlib.ExitStack() as stack:
        master = cell.start()
        stack.enter_context(znodes.connect(master)).ok(zk.create("/large", b"x" * 1_000_000))
        hung = [stack.enter_context(zk.Client(master.zookeeper)) for _ in range(400)]
        master.pause()
        for client in hung:
            client.send(*[zk.get_data("/large")] * 8)
        master.resume()
        wait_for("a refusal", lambda: "buffers of all connections" in master.log())
        for client in hung:
            with contextlib.suppress(OSError):
                client.socket.recv(1, socket.MSG_PEEK)
        assert master.peak_rss_kib() <= 128 * 1024, master.peak_rss_kib()


@case("unread listings are cut with a last line when buffers are short, and cost no session")
def _():
    with Cell(count=1, plain=True, zookeeper={"all_words": True}, memory_limit_mib=96) as cell, \
            znodes.connect(cell.start()) as client:
        for number in range(60):
            client.call(zk.exists(f"/{number}{'x' * 16000}", watch=True))
        client.ok(zk.create("/large", b"x" * 1_000_000))
        readers, ends = [], []
        for _ in range(80):
            readers.append(zk.Connection(cell.master().zookeeper))
            readers[-1].write(b"wchc")
            readers[-1].socket.recv(1, socket.MSG_PEEK)
            client.ok(zk.get_data("/large"))
        for reader in readers:
            with reader:
                *paths, last = reader.rest().decode().splitlines()[1:]
            assert all(path.endswith("x" * 16000) for path in paths)
            assert (len(paths), last) == (60, "") or "is cut because the buffers" in last, last
            ends.append(last)
        assert ends[0] != "" and ends[-1] == ""


main()

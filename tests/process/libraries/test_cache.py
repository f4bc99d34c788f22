# SPDX-License-Identifier: Apache-2.0
"""Caches of clients.  No cached read is older than an acknowledged write, also when masters
die.  A client that doesn't answer delays a write by its cache lease at most."""

import contextlib
import signal

from harness.cell import LOCKCTL, STEADY, Cell, run, shared_cell
from harness.proxy import Proxy
from harness.reading import Reader, Writer, judge, judge_order, now_us
from harness.tap import PATIENCE, case, main, note, wait_for

LEASE = 3.0  # Seconds; the default of cache_lease_ms.
NAME = "/ls/local/x"


def put(cell, content, name=NAME):
    """Writes a file; returns when that was acknowledged."""
    with cell.client(exchange=10.0 * PATIENCE) as client:
        client.call("node.put", name=name, content=content)
        return now_us()


def sessions(cell):
    return cell.master().status()["sessions"]


def count_cached(reads):
    return sum(read["cached"] for read in reads)


@case("the checks find a stale read, a read of the future, and reads out of order")
def _():
    class Writes:
        begun, acknowledged = [100, 200, 300], [150, 250, 350]
        newest = Writer.newest

    def fails(check, *reads):
        reads = [{"asked_us": at, "took_us": 10, "revision": int(value), "content": value,
                  "level": "linearizable"} for at, value in reads]
        try:
            check(reads)
        except AssertionError:
            return True
        return False

    judge_writes = lambda reads: judge(reads, Writes())
    assert not fails(judge_writes, (120, "1"), (160, "1"), (240, "1"), (240, "2"), (251, "2"))
    assert fails(judge_writes, (251, "1"))
    assert fails(judge_writes, (160, "2"))
    assert not fails(judge_order, (1, "1"), (2, "1"), (3, "2"))
    assert fails(judge_order, (1, "2"), (2, "1"))


@case("cached reads are never older than an acknowledged write, while masters are killed",
      seconds=180)
def _():
    with Cell(**STEADY) as cell:
        cell.start()
        writer = Writer(cell, NAME)
        with Reader(cell.endpoints, NAME, "--cache") as one, \
                Reader(cell.endpoints, NAME, "--cache") as two:
            one.wait_cached()
            two.wait_cached()

            def go_on():
                """Waits for more writes, and for more cached reads by both readers."""
                writes = len(writer.acknowledged) + 20
                reads = [count_cached(reader.reads) + 200 for reader in (one, two)]
                wait_for("more writes", lambda: len(writer.acknowledged) >= writes, 20)
                for reader, count in zip((one, two), reads):
                    wait_for("more cached reads", lambda: count_cached(reader.reads) >= count, 20)

            with writer:
                for _ in range(2):
                    go_on()
                    master = cell.master()
                    master.kill()
                    go_on()
                    master.start()
                go_on()
            results = [one.end(), two.end()]
        for reads in results:
            count = judge(reads, writer)
            judge_order(reads)
            note(f"{count} reads, {count_cached(reads)} of them cached, "
                 f"{len(writer.acknowledged)} writes")


@case("a stopped or killed client delays a write by its cache lease at most; when it continues, "
      "it reads the new content", seconds=120)
def _():
    for number in (signal.SIGSTOP, signal.SIGKILL):
        with Cell(1) as cell:
            master = cell.start()
            started = put(cell, "old")
            with Reader(cell.endpoints, NAME, "--cache", every="10ms") as reader:
                reader.wait_cached()
                reader.signal(number)
                assert put(cell, "new") - started > LEASE * 1e6, "the write didn't wait for it"
                status = master.status()
                assert status["sessions"] == 1, "the write waited for the session to expire"
                assert status["cached"] == 0, "the next write would wait again"
                acknowledged = put(cell, "newer")
                if number == signal.SIGSTOP:
                    reader.signal(signal.SIGCONT)
                    read = reader.wait("a read", lambda read: True, acknowledged)
                    assert read["content"] == "newer" and not read["cached"], read
                    reader.wait_cached(acknowledged)
                    put(cell, "newest")
            assert master.status()["held"] == 0


@case("a client that is cut off stops using its cache before a write is acknowledged, also by a "
      "new master", seconds=120)
def _():
    with contextlib.ExitStack() as stack:
        cell = stack.enter_context(Cell(cache_lease_ms=6000, **STEADY))
        # A proxy cuts its connections for good, so each turn has a port of its own.
        turns = {"guest": False, "other": True}
        proxies = {principal: [] for principal in turns}
        for replica in cell.replicas:
            listeners = []
            for place, principal in enumerate(turns, 1):
                port = f"{cell.host}:{cell.port + 20 * place + replica.number}"
                proxies[principal].append(stack.enter_context(Proxy(port)))
                listeners.append({"listen": port, "principal": principal,
                                  "advertise": proxies[principal][-1].address})
            replica.write_config(listeners=listeners)
        cell.start()
        for principal, killed in turns.items():
            put(cell, "old")
            endpoints = ",".join(proxy.address for proxy in proxies[principal])
            with Reader(endpoints, NAME, "--cache") as reader:
                reader.wait_cached()
                for proxy in proxies[principal]:
                    proxy.cut()
                cut = now_us()
                if killed:
                    cell.master().kill()
                acknowledged = put(cell, "new")
                assert sessions(cell) > 0, "the write waited for the session to expire"
                wait_for("half a second to pass", lambda: now_us() > acknowledged + 500000)
                since = [read for read in reader.end() if read["asked_us"] > cut]
            late = [read for read in since if read["asked_us"] > acknowledged]
            assert not late, late[0]
            assert count_cached(since) > 0, "it stopped using its cache at once"


@case("while a write waits for a cache, status shows it, and all other requests go on")
def _():
    # The write waits until the reader goes on, and until then there is time for all the rest.
    with Cell(1, cache_lease_ms=60000) as cell:
        master = cell.start()
        put(cell, "old")
        with Reader(cell.endpoints, NAME, "--cache", every="10ms") as reader:
            reader.wait_cached()
            wait_for("status to count the cached name", lambda: master.status()["cached"] == 1)
            assert b"1 names cached by clients" in cell.lockctl("status").stdout
            reader.signal(signal.SIGSTOP)
            with master.connect() as waiting, cell.client() as other:
                waiting.request("node.put", name=NAME, content="new")
                wait_for("the write to wait", lambda: master.status()["held"] == 1)
                other.call("node.put", name="/ls/local/y", content="1")
                assert other.read("node.get", name=NAME)["content"] == "old"
                assert master.status()["held"] == 1, "the write didn't wait for the reader"
                reader.signal(signal.SIGCONT)
                assert "result" in waiting.answer()
                assert other.read("node.get", name=NAME)["content"] == "new"


@case("a client that exits on a signal, or because its output is closed, delays no write")
def _():
    with Cell(1, cache_lease_ms=60000) as cell:
        master = cell.start()
        put(cell, "old")
        with Reader(cell.endpoints, NAME, "--cache") as reader:
            reader.wait_cached()
            reader.end()
        assert master.status()["sessions"] == 0, "it left its session"
        assert master.status()["cached"] == 0
        done = run("sh", "-c", f"{LOCKCTL} --endpoints {cell.endpoints} get --cache --every 50ms x "
                               "| head -n 3")
        assert done.stdout.count(b"memory") == 2, done
        assert master.status()["sessions"] == 0, "it left its session"
        assert master.status()["cached"] == 0


@case("the absence of a file is cached, too; creating and deleting it invalidates the cache",
      seconds=90)
def _():
    with shared_cell(1) as cell, cell.client() as client:
        name = "/ls/local/now-and-then"
        periods = []  # (since, until, content): reads within this time must return the content.
        is_cached = lambda read: read["cached"]
        with Reader(cell.endpoints, name, "--cache") as reader:
            since = now_us()
            for content in map(str, range(10)):
                reader.wait("a cached absence", is_cached, since)
                periods.append((since, now_us(), None))
                client.call("node.put", name=name, content=content)
                since = now_us()
                reader.wait("the cached file", is_cached, since)
                periods.append((since, now_us(), content))
                client.call("node.delete", name=name)
                since = now_us()
            reads = reader.end()
        checked = 0
        for since, until, content in periods:
            for read in reads:
                if since < read["asked_us"] and read["asked_us"] + read["took_us"] < until:
                    assert read.get("content") == content, (content, read)
                    assert content is not None or read["error"] == "no_node", read
                    checked += 1
        note(f"{checked} reads checked, {count_cached(reads)} of {len(reads)} were cached")
        assert checked >= len(periods)


@case("naming other access lists for a file, or changing a list, invalidates caches", seconds=90)
def _():
    with Cell(1) as cell:
        cell.start()
        for arguments in (("put", "acl/both", "admin\ntester"), ("put", "x", "secret")):
            done = cell.admin(*arguments)
            assert done.returncode == 0, done.stderr
        is_cached = lambda read: read["cached"] and "error" not in read
        with Reader(cell.endpoints, NAME, "--cache") as reader:
            def change(*arguments):
                done = cell.admin(*arguments)
                assert done.returncode == 0, done.stderr
                return now_us()

            since = 0
            for deny, allow in ((("acl", "set", "--read", "admins", "x"),
                                 ("acl", "set", "--read", "both", "x")),
                                (("put", "acl/both", "admin"),
                                 ("put", "acl/both", "tester\nadmin"))):
                reader.wait("the cached file", is_cached, since)
                since = change(*deny)
                denied = reader.wait("a denial", lambda read: read.get("error") == "denied", since)
                first = next(read for read in reader.reads if read["asked_us"] > since)
                assert first == denied, (first, denied)
                assert not denied["cached"], denied
                assert cell.admin("get", "x").stdout == b"secret"
                since = change(*allow)
            reader.wait("the cached file", is_cached, since)
            first = next(read for read in reader.reads if read["asked_us"] > since)
            assert first["content"] == "secret", first


main()

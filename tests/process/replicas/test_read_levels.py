# SPDX-License-Identifier: Apache-2.0
"""Reads at every consistency level, on a real cell.  Followers serve stale and sequential
reads, no answer is older than its age_ms, and a sequential reader never goes back."""

import contextlib
import json
import signal
import time

from harness.cell import FIRM, STEADY, elapsed, shared_cell
from harness.reading import Reader, Writer, judge, judge_order, now_us
from harness.rpc import RpcError
from harness.tap import PATIENCE, case, main, note, wait_for

NAME = "/ls/local/x"
UNAVAILABLE, TOO_OLD = 69, 75
WAIT_MS = 5000 * PATIENCE


def refused(word, connection, **params):
    try:
        result = connection.call("node.get", name=NAME, **params)
    except RpcError as error:
        assert error.name == word, error
        return error
    raise AssertionError(f"not refused with {word}: {result}")


def get(cell, replica, *options, timeout="60s"):
    """`lockctl get` of x, with only this replica as endpoint."""
    return cell.lockctl("-o", "json", "--timeout", timeout, "get", *options, "x",
                        endpoints=replica.client)


def wait_writes(writer, count=50):
    """Waits until `count` more writes are acknowledged."""
    goal = len(writer.acknowledged) + count
    wait_for(f"{count} writes", lambda: len(writer.acknowledged) >= goal, 30)


def wait_reads(reader, count=20):
    """Waits until `count` reads that begin after the call have succeeded."""
    at = now_us()
    for _ in range(count):
        at = reader.wait("a read", lambda read: "error" not in read, at, 30)["asked_us"]


@case("followers serve sequential and stale reads; only the master serves the others")
def _():
    with shared_cell(**FIRM) as cell, cell.client() as client:
        put = client.call("node.put", name=NAME, content="1")
        for follower in cell.followers():
            with follower.connect() as connection:
                read = connection.call("node.get", name=NAME, level="sequential",
                                       min_revision=put["revision"], wait_ms=WAIT_MS)
                assert (read["content"], read["level"]) == ("1", "sequential"), read
                read = connection.call("node.get", name=NAME, level="stale")
                assert (read["content"], read["level"]) == ("1", "stale"), read
                assert read["revision"] == put["revision"], (put, read)
                for level in ("linearizable", "lease"):
                    refused("not_master", connection, level=level)
                refused("too_old", connection, level="sequential",
                        min_revision=put["revision"] + 1)
                start = time.monotonic()
                refused("too_old", connection, level="sequential",
                        min_revision=put["revision"] + 1, wait_ms=300)
                assert elapsed(start) > 0.29
        for level in ("linearizable", "lease", "sequential", "stale"):
            read = json.loads(get(cell, follower, "--level", level).stdout)
            assert read["content"] == "1" and read["revision"] == put["revision"], read
            assert read["index"] >= put["index"], read
            assert ("age_ms" in read) == (level in ("sequential", "stale")), read
            if level != "lease":
                assert read["level"] == level, read
        options = ("--level", "sequential", "--max-age", "1h")
        for command in (("stat", *options, "x"), ("ls", *options), ("ls", "-l", *options),
                        ("acl", "get", *options, "x")):
            done = cell.lockctl(*command, endpoints=follower.client)
            assert done.returncode == 0 and done.stdout, done


@case("a sequential read waits until the follower has reached min_revision")
def _():
    with shared_cell(**FIRM) as cell, cell.client() as client:
        with cell.followers()[0].connect() as connection:
            for number in range(20):  # A write may take a heartbeat to get there.
                put = client.call("node.put", name=NAME, content=str(number))
                read = connection.call("node.get", name=NAME, level="sequential",
                                       min_revision=put["revision"], wait_ms=WAIT_MS)
                assert read["content"] == str(number), (number, read)
                assert read["revision"] >= put["revision"], read


@case("no read is older than its age_ms, while followers, masters and readers are paused",
      seconds=120)
def _():
    name = "/ls/local/paused"
    with shared_cell(**STEADY) as cell, contextlib.ExitStack() as stack:
        writer = Writer(cell, name, pause=0.005)
        writer.client.exchange = 1.0  # It looks for another master soon.
        readers = {(replica, level): stack.enter_context(
                       Reader(replica.client, name, "--level", level, every="10ms"))
                   for replica in cell.replicas for level in ("stale", "sequential")}

        def wait_all(replicas):
            for (replica, _), reader in readers.items():
                if replica in replicas:
                    wait_reads(reader)

        with writer:
            wait_all(cell.replicas)
            follower = cell.followers()[0]
            follower.pause()
            wait_writes(writer)
            follower.resume()
            wait_all([follower])
            master = cell.master()
            master.pause()
            wait_writes(writer)  # By another master.
            master.resume()
            wait_all([master])
            reader = readers[follower, "stale"]
            reader.signal(signal.SIGSTOP)
            wait_writes(writer)
            reader.signal(signal.SIGCONT)
            wait_all([follower])
        for (_, level), reader in readers.items():
            reads = reader.end()
            count = judge(reads, writer)
            ages = [read["age_ms"] for read in reads if "age_ms" in read]
            note(f"{count} reads, {len(ages)} with an age, of {min(ages)} to {max(ages)} ms")
            if level == "sequential":
                judge_order(reads)


@case("an isolated follower reports its growing age, and refuses reads with a lower --max-age")
def _():
    with shared_cell(**FIRM) as cell, cell.client() as client:
        client.call("node.put", name=NAME, content="isolated")
        follower = cell.followers()[0]

        def read(level):
            done = get(cell, follower, "--level", level, "--max-age", "1h")
            assert done.returncode == 0, done
            return json.loads(done.stdout)

        wait_for("the file on the follower", lambda: read("stale")["content"] == "isolated")
        asked = time.monotonic()
        assert get(cell, follower, "--level", "stale", "--max-age", "1s").returncode == 0
        for replica in cell.replicas:
            if replica is not follower:
                replica.kill()
        isolated = time.monotonic()
        wait_for("an age of more than 1 s", lambda: follower.status()["age_ms"] > 1000)
        for level in ("stale", "sequential"):
            least_ms = 1000 * elapsed(isolated)
            found = read(level)
            assert found["content"] == "isolated" and found["age_ms"] >= least_ms, found
            assert found["age_ms"] < 1.1 * 1000 * (1 + elapsed(asked)), found
            with follower.connect() as connection:
                refused("too_old", connection, level=level, max_age_ms=1000)
        for timeout in ("1s", "4s", "16s", "64s"):  # Until lockctl had the time to get an answer.
            done = get(cell, follower, "--level", "stale", "--max-age", "1s", timeout=timeout)
            if done.returncode != UNAVAILABLE:
                break
        assert done.returncode == TOO_OLD, done
        assert b"--max-age" in done.stderr, done.stderr
        rows = cell.lockctl("status", "--wait", "0", endpoints=follower.client).stdout.decode()
        assert "AGE" in rows, rows
        row = next(line.split() for line in rows.splitlines() if follower.client in line)
        assert float(row[-1]) >= 1.0, row


@case("a sequential reader never goes back, whichever replica serves it", seconds=120)
def _():
    name = "/ls/local/forth"
    with shared_cell(**FIRM) as cell:
        writer = Writer(cell, name, pause=0.005)
        ahead, behind = cell.followers()
        endpoints = f"{ahead.client},{behind.client},{cell.master().client}"
        with Reader(endpoints, name, "--level", "sequential", every="2ms") as reader:
            with writer:
                wait_reads(reader)
                behind.kill()
                wait_writes(writer)
                wait_reads(reader)
                for replica in cell.running():
                    replica.kill()
                behind.audit_path.write_text("")
                behind.start()
                wait_for("the reader to meet a replica that is alone with an old state",
                         lambda: '"node.get"' in behind.audit_path.read_text(), 30)
                cell.restart_killed()
                wait_reads(reader)
            reads = reader.end()
        judge_order(reads)
        note(f"{judge(reads, writer)} reads, {len(writer.acknowledged)} writes")


main()

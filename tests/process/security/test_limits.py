# SPDX-License-Identifier: Apache-2.0
"""Limits of principals: what is refused and what never is, and clients that obey or don't."""

import contextlib
import json
import subprocess
import time

from harness.cell import ENVIRONMENT, FIRM, LOCKCTL, LOCKD, Cell, elapsed, run
from harness.protection import ADMIN
from harness.rpc import RpcError
from harness.sessions import open_doomed
from harness.tap import case, main, note, wait_for

LOCKBENCH = LOCKCTL.with_name("lockbench")
NOISY = LOCKD.parents[1] / "tests" / "bench" / "fairness" / "noisy"
FILE, LOCK = "/ls/local/file", "/ls/local/lock"


def refusal_of(connection, method, **params):
    """The error of a request that must be refused for its principal's limit."""
    try:
        result = connection.call(method, **params)
    except RpcError as error:
        assert error.name == "overloaded" and error.data["retry_ms"] > 0, error
        return error
    raise AssertionError(f"{method} was accepted: {result}")


def obey(connection, method, **params):
    """Repeats a request, when the replica says so, until it is accepted.  Returns the result and
    how often it was refused."""
    refusals = 0
    while True:
        try:
            return connection.call(method, **params), refusals
        except RpcError as error:
            assert error.name == "overloaded", error
            refusals += 1
            time.sleep(error.data["retry_ms"] / 1000)


@case("beyond its limit a principal can keep and free what it has, and others aren't affected")
def _():
    # After the large write, nothing else is accepted for a hundred seconds.
    limits = {"batch": {"bytes": 1000}, "*": {"requests": 1_000_000}}
    with Cell(principals=("batch",), limits=limits, **FIRM) as cell:
        master = cell.start()
        with master.connect(principal="batch") as batch, master.connect() as other:
            session = obey(batch, "session.open", lease_ms=60000)[0]["session"]
            own = {"session": session, "request": 1}
            token = obey(batch, "lock.acquire", name=LOCK, create=True, **own)[0]["token"]
            start = time.monotonic()
            obey(batch, "node.put", name=FILE, content="x" * 100_000)

            error = refusal_of(batch, "node.get", name=FILE)
            assert '"batch"' in error.message and "1000 bytes a second" in error.message, error
            assert 98_000 - 1000 * elapsed(start) < error.data["retry_ms"] <= 101_000, error.data
            for method in ("session.open", "watch.add"):
                refusal_of(batch, method,
                           **({"watches": [{"watch": 1, "name": FILE}]} if "w" in method else {}))
            for _ in range(5):  # A KeepAlive takes up to a heartbeat.
                batch.call("session.keepalive", session=session)
                batch.call("cell.status")
            batch.call("lock.release", name=LOCK, token=token, session=session, request=2)
            batch.call("session.close", session=session, request=3)
            refusal_of(batch, "node.get", name=FILE)
            assert other.call("node.get", name=FILE)["stat"]["size"] == 100_000
            with master.connect(principal="root") as root:
                root.call("node.get", name=FILE)

        health = cell.lockctl("health")
        assert health.returncode == 0, health
        assert b'the principal "batch" is at its limit of 1000 bytes a second' in health.stdout
        lines = [line for line in master.log().splitlines() if "limit.reached" in line]
        assert 1 <= len(lines) <= 10 and "principal=batch bytes_per_s=1000" in lines[0], lines


@case("a client that comes back when it is told to is accepted, and liblockd does so")
def _():
    rate, clients, seconds = 50, 20, 2
    limits = {"*": {"requests": rate}, "slow": {"requests": 2}, ADMIN: {}}
    with Cell(principals=("slow",), limits=limits, **FIRM) as cell:
        master = cell.start()
        with master.connect(principal="slow") as slow:
            refusals = []
            while sum(refusals) < 3:
                refusals.append(obey(slow, "node.stat", name="/ls/local")[1])
            assert max(refusals) == 1, refusals
        done = run(LOCKBENCH, "get", "--clients", clients, "--seconds", seconds, "--json",
                   "--endpoints", cell.endpoints, *cell.identity_options(), timeout=60)
        assert done.returncode == 0, done.stderr.decode()
        result = json.loads(done.stdout)
        note(f"{result['ops_per_s']} operations a second of {rate}, p99 {result['p99_us']} us")
        assert result["errors"] == 0, result
        assert result["ops"] <= rate * (result["seconds"] + 1) + 1, result


@contextlib.contextmanager
def flood(master, principal):
    """Requests on 64 connections, which ignore refusals."""
    host, _, port = master.address(principal).rpartition(":")
    files = master.cell.identity(principal)
    process = subprocess.Popen(
        ["setpriv", "--pdeathsig", "KILL", str(NOISY), "-t", files["LOCKD_CA"], "-c",
         files["LOCKD_CERT"], "-p", files["LOCKD_KEY"], host, port, "64", "get"],
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=ENVIRONMENT)
    try:
        process.stdout.readline()
        wait_for("the first refusal", lambda: "limit.reached" in master.log())
        yield
    finally:
        result = json.loads(process.communicate()[0])
        note(f"{result['refused']} of {result['replies']} were refused")
    assert result["refused"] > 0, result


@case("a flood of refused requests keeps no dead session alive, and ends no living one",
      seconds=120)
def _():
    with Cell(principals=("batch",), limits={"batch": {"requests": 100}, "*": {"requests": 10_000}},
              **FIRM) as cell:
        master = cell.start()
        with master.connect() as dead, master.connect() as living, flood(master, "batch"):
            open_doomed(dead, "lock.acquire", name=LOCK, create=True)
            session = living.call("session.open", lease_ms=60000)["session"]
            living.request("lock.acquire", name=LOCK, session=session, request=1)

            def granted():
                number = living.request("session.keepalive", session=session)
                answers = [living.answer()]
                while answers[-1]["id"] != number:
                    answers.append(living.answer())
                assert all("result" in answer for answer in answers), answers
                return len(answers) > 1

            wait_for("the lock of the dead session", granted, 30)


main()

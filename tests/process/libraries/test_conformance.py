# SPDX-License-Identifier: Apache-2.0
"""tools/conformance passes right clients, and fails broken ones where they are wrong."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import functools
import pathlib
import queue
import subprocess
import sys
import tempfile
import threading
from typing import Callable, Iterator

ROOT = pathlib.Path(__file__).resolve().parents[3]
KIT = ROOT / "tools" / "conformance"
sys.path.append(str(KIT))

import cell as scripted
from replicas import Record, Replicas

from harness.cell import LOCKCTL, STEADY, run, shared_cell
from harness.outside import program
from harness.rpc import Connection
from harness.tap import PATIENCE, case, main

JOB = ("sh", KIT / "job.sh")


def judge(*command: object, only: str = "", slow: int = 1) -> subprocess.CompletedProcess[bytes]:
    return run(sys.executable, KIT, "--only", only, "--slow", slow, "--", *command, timeout=90)


def failures(*command: object) -> dict[str, str]:
    """The scenarios in which the client fails, each with the reason.  With the default lease and
    these limits, a verdict changes only if a process is delayed by seconds."""
    done = judge(*command, slow=PATIENCE)
    lines = [line for line in done.stdout.decode().splitlines() if line.startswith("not ok  ")]
    assert done.returncode == (1 if lines else 0) and not done.stderr, done
    assert f" of {len(scenarios())} scenarios passed" in done.stdout.decode(), done
    return dict(line.removeprefix("not ok  ").split(": ", 1) for line in lines)


def python_client(*changes: tuple[str, str]) -> tuple[object, ...]:
    """The command of the manual's client, with longer timeouts and these changes."""
    source = program("python")
    for old, new in (("timeout=2", "timeout=5"), ("lease_left() < 1", "lease_left() < 2"),
                     *changes):
        assert old in source, old
        source = source.replace(old, new)
    return sys.executable, "-Sc", source, *JOB


@functools.cache
def scenarios() -> list[str]:
    return run(sys.executable, KIT, "--list").stdout.decode().splitlines()


# ---------------------------------------------------------------------- right clients

@case("liblockd and the manual's Python client, also if forwarded, pass all scenarios", seconds=90)
def _() -> None:
    ask = """link.sendall(b'{"jsonrpc":"2.0","id":0,"method":"client.forward"}\\n')
                if "result" not in json.loads(link.makefile().readline()):
                    raise OSError
                sent = now()"""
    clients = ((LOCKCTL, "lock", "--ephemeral", "-p", "backup", "--", *JOB), python_client(),
               python_client(("sent = now()", ask)))
    with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
        found = list(pool.map(lambda command: failures(*command), clients))
    assert found == [{}, {}, {}], found


# --------------------------------------------------------------------- broken clients

# A mistake: what it replaces in the program, and the scenarios that show it.
BROKEN = {
    "asks only the first replica": (
        "itertools.cycle(CELL)", "itertools.cycle(CELL[:1])",
        {"the first two replicas aren't the master",
         "the first replica refuses connections",
         "the first replica accepts connections and never answers",
         "the master changes while lock.acquire waits",
         "the master dies while the lock is held"}),
    "sends no KeepAlives": (
        "threading.Thread(target=keep_alive, daemon=True).start()", "",
        {"KeepAlives while the lock is held",
         "another client has the lock for longer than a lease",
         "the master dies while the lock is held"}),
    "repeats a command under a new number": (
        "pass  # Unknown outcome.", """line = line.replace('"request": ', '"request": 1')  #""",
        {"the answer to lock.acquire is lost",
         "another client has the lock for longer than a lease"}),
    "counts the lease from the answer": (
        "return sent,", "return now(),",
        {"all replicas fall silent after a late answer"}),
    "ignores session_expired": (
        'lease = float("-inf"), {"lease_ms": 0}', "pass",
        {"the session has expired"}),
}


@case("a broken client fails in the scenarios that are meant for its mistake", seconds=90)
def _() -> None:
    with concurrent.futures.ThreadPoolExecutor(len(BROKEN)) as pool:
        found = {name: pool.submit(failures, *python_client((old, new)))
                 for name, (old, new, _) in BROKEN.items()}
    for name, (_, _, wanted) in BROKEN.items():
        assert set(found[name].result()) == wanted, (name, found[name].result())


@case("a broken client that asks again without a pause fails")
def _() -> None:
    hasty = python_client(("time.sleep(0.1)\n\ndef", "pass\n\ndef"))
    for scenario in ("there is no master for a second", "the cell is overloaded"):
        # The first of these 100 seconds in which the client is fast enough ends the scenario.
        done = judge(*hasty, only=scenario, slow=100)
        assert done.returncode == 1 and b"more than 50 requests" in done.stdout, done


@case("a client that says nothing useful, or doesn't end, gets a reason and leaves no process")
def _() -> None:
    with tempfile.TemporaryDirectory(prefix="lockd-test-") as folder:
        left = pathlib.Path(folder, "left")
        stays = f"setsid sleep 600 & echo $! >{left}; {LOCKCTL} lock a -- sh -c " \
            "'echo held $LOCKD_TOKEN; exec sleep 600'"
        clients = {
            "true": "it ended with status 0 before it had sent a request",
            "exec sleep 600": "10 s passed before it had sent a request",
            "echo Held 5; exec sleep 600": 'it printed "Held 5"; the lines are "held TOKEN"',
            "echo held 5; exec sleep 600": "the cell had not granted it a lock with this token",
            stays: "10 s passed before it had ended, although its standard input had",
        }
        with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
            outcomes = pool.map(lambda script: judge("sh", "-c", script), clients)
            for (script, reason), done in zip(clients.items(), outcomes):
                assert done.returncode == 1 and reason in done.stdout.decode(), (script, done)
                assert b"scenarios were not played: correct this first" in done.stdout, done
        # A zombie has no program.
        assert not pathlib.Path("/proc", left.read_text().strip(), "exe").exists()


@case("wrong usage is refused with exit status 64")
def _() -> None:
    for arguments, reason in (((), "there is no command"), (("--", "./none"), "no program"),
                              (("lockctl",), 'the command comes after "--"'),
                              (("--slow", "0", "--", "true"), "from 1 to 100"),
                              (("--only", "nix", "--", "true"), 'no scenario has "nix"')):
        done = run(sys.executable, KIT, *arguments)
        assert done.returncode == 64 and reason in done.stderr.decode(), done


# --------------------------------------------------------------------- the scripted cell

@contextlib.contextmanager
def scripted_cell() -> Iterator[tuple[scripted.Cell, Callable[[int], object]]]:
    """A scripted cell that serves, and a function that elects another master."""
    started: queue.Queue[tuple[scripted.Cell, asyncio.Event]] = queue.Queue()

    async def serve() -> None:
        state = scripted.Cell(lambda *_: None)
        replicas = Replicas(state, Record(), lambda: None)
        await replicas.start()
        end = asyncio.Event()
        started.put((state, end))
        await end.wait()
        replicas.stop()

    thread = threading.Thread(target=asyncio.run, args=(serve(),), daemon=True)
    thread.start()
    state, end = started.get(timeout=20)
    try:
        yield state, lambda master: state.loop.call_soon_threadsafe(state.elect, master)
    finally:
        state.loop.call_soon_threadsafe(end.set)
        thread.join(20)


# Members that docs/openrpc.json makes optional.
OPTIONAL = {"survives", "durable_slot", "behind", "disk_ms", "heard_ms_ago", "age_ms"}


def shape(value: object, name: str = "") -> object:
    """What must be equal in the answers of both cells: members, errors and the types of others."""
    if isinstance(value, dict):
        return {key: shape(inner, key) for key, inner in value.items() if key not in OPTIONAL}
    if isinstance(value, list):
        return [shape(inner) for inner in value]
    return value if name in ("code", "message", "lease_ms", "valid") else type(value).__name__


def converse(master: str, follower: str, change_master: Callable[[], object]) -> list[object]:
    """Has the same conversation with either cell; returns the shapes of all answers."""
    answers: list[object] = []
    with Connection(master) as one, Connection(master) as two, Connection(follower) as other:

        def take(connection: Connection) -> dict:
            answer = connection.answer()
            answers.append(shape(answer))
            return answer.get("result", {})

        def ask(connection: Connection, method: str, **params: object) -> dict:
            connection.request(method, **params)
            return take(connection)

        ask(one, "cell.status")
        ask(other, "session.open")
        ask(one, "session.open", lease_ms=999)
        first = ask(one, "session.open", lease_ms=30000, label="first")["session"]
        second = ask(one, "session.open")["session"]
        lock = {"name": "/ls/local/compared", "create": True}
        ask(one, "session.keepalive", session=first)
        ask(one, "lock.acquire", session=first, **lock)
        ask(one, "lock.acquire", session=first, request=1, waits=1, **lock)
        ask(one, "lock.acquire", session=first, request=1, name="compared")
        held = ask(one, "lock.acquire", session=first, request=1, **lock)
        ask(one, "lock.acquire", session=first, request=1, **lock)
        ask(one, "lock.acquire", session=first, request=2, ack=[1], **lock)
        ask(one, "lock.acquire", session=first, request=1, **lock)
        ask(one, "lock.acquire", session=second, request=1, wait_ms=0, **lock)
        ask(one, "lock.acquire", session=second, request=2, wait_ms=1, **lock)
        two.request("lock.acquire", session=second, request=3, **lock)
        two.request("lock.cancel", session=second, request=4, cancel=3)
        take(two), take(two)
        two.request("lock.acquire", session=second, request=5, **lock)
        ask(two, "session.keepalive", session=second)  # The acquire has arrived.
        one.request("lock.acquire", session=second, request=5, **lock)
        take(two)  # The repetition has replaced it.
        ask(one, "lock.check", sequencer=held["sequencer"])
        ask(one, "lock.release", session=first, request=3, token=0, name=lock["name"])
        ask(one, "session.keepalive", session=first[:-1] + ("1" if first[-1] == "0" else "0"))
        one.request("lock.release", session=first, request=4, token=held["token"],
                    name=lock["name"])
        answers.append(sorted((shape(one.answer()) for _ in range(2)), key=lambda answer: len(
            answer["result"])))  # That of the release, and that of the acquire.
        ask(one, "session.close", session=second, request=6)
        ask(one, "session.close", session=second, request=6)
        ask(one, "lock.acquire", session=first, request=5, **lock)
        second = ask(one, "session.open")["session"]
        two.request("lock.acquire", session=second, request=1, **lock)
        ask(two, "session.keepalive", session=second)
        change_master()
        take(two)  # The acquire that waits.
        ask(one, "session.keepalive", session=first)
    return answers


@case("the scripted cell answers like a real one")
def _() -> None:
    with shared_cell(**STEADY) as cell, scripted_cell() as (state, elect):
        master, follower = cell.master(), cell.followers()[0]
        real = converse(master.client, follower.client, lambda: cell.transfer(follower.number))
        played = converse(*state.addresses[:2], lambda: elect(2))
    for wanted, found in zip(real, played):
        assert wanted == found, f"\nreal     {wanted}\nscripted {found}"
    assert len(real) == len(played)


main()

# SPDX-License-Identifier: Apache-2.0
"""The table of scenarios for all client libraries: C, Python, Go, Java, Node and lockctl.

A fault of one library is a question for all six.  So each scenario runs against every library, on
a protected cell, except where it gives the reason why it doesn't apply.  A `habit` is written in
each language, beside its driver in tests/clients/.
"""

from __future__ import annotations

import base64
import itertools
import socket
import threading
import time

from harness import protection
from harness.drivers import SHORT_TIMEOUT_MS, Failed
from harness.holding import claims
from harness.networks import NameServer
from harness.tap import PATIENCE, Threads, main, wait_for
from harness.trials import scenario

SHORT_LEASE_MS = 5000
ONE_COMMAND = "each command is a process of its own, which has no caller's code"


def code_of(request):
    try:
        request.result()
    except Failed as error:
        return error.code
    return "ok"


def with_short_lease(t):
    ask = t.connect(SHORT_LEASE_MS)
    t.together()  # The start of the other drivers could cost the lease.
    return ask


def has_habit(t, ask, kind):
    faults = ask.begin("habit", kind=kind, name=t.name).result(90 * PATIENCE)["faults"]
    assert not faults, faults


def habit(title, kind, exempt=None):
    scenario(title, exempt)(lambda t: has_habit(t, t.connect(), kind))


def habit_with_loss(title, kind, exempt, last_lock="inner"):
    """Cuts the client off as soon as the habit has its last lock."""
    @scenario(title, exempt)
    def _(t):
        ask = with_short_lease(t)
        done = ask.begin("habit", kind=kind, name=t.name)
        t.await_claim(f"{t.name}/{last_lock}")
        time.sleep(0.5)  # For the grant.
        t.uplink.cut()
        assert not done.result(90 * PATIENCE)["faults"], done["faults"]
        t.uplink.mend()
        t.put(ask, name=f"{t.name}/after").result(40 * PATIENCE)


def learns_of_loss(t, ask, before=lambda: None):
    held = t.lock(ask)
    held.result()
    before()
    t.uplink.cut()
    t.rival()
    assert not ask("valid", held)["valid"] and held.lost.wait(10 * PATIENCE)
    return held


# ------------------------------------------------------- The holder always learns of a loss.

@scenario("a holder that is cut off stops before its successor starts, and can't write")
def _(t):
    ask = with_short_lease(t)
    held = learns_of_loss(t, ask)
    t.uplink.mend()
    assert code_of(t.put(ask, guard=held["sequencer"])) == "not_held"


@scenario("a loss is reported although no thread can be started", {
    "C lockctl": "they start no thread after the client's own, except to look up a name",
    "Go Node": "a lack of threads ends the process"})
def _(t):
    ask = with_short_lease(t)
    learns_of_loss(t, ask, lambda: has_habit(t, ask, "no_threads"))


NO_FULL_HEAP = {
    "C Python lockctl": "a lease needs no memory; tests/unit/libclient fails each allocation",
    "Go Node": "a full heap ends the process"}
habit_with_loss("a loss is reported while the heap is full, and the client recovers", "no_memory",
                NO_FULL_HEAP, last_lock="full")
habit_with_loss("an interrupt that a full heap has swallowed is repeated", "swallowed_interrupt",
                NO_FULL_HEAP, last_lock="full")
habit_with_loss("an interrupt is repeated if only the holder found the heap full", "brief_shortage",
                NO_FULL_HEAP, last_lock="full")


@scenario("a loss is reported although its new thread finds the heap full", NO_FULL_HEAP)
def _(t):
    ask = with_short_lease(t)
    learns_of_loss(t, ask, lambda: has_habit(t, ask, "starved_threads"))


@scenario("interrupts of the library's threads cost no lock", {
    "C Python lockctl": "the client's thread blocks all signals",
    "Go Node": "a program can't interrupt goroutines or timers"})
def _(t):
    ask = with_short_lease(t)
    held = t.lock(ask)
    held.result()
    has_habit(t, ask, "interrupts")
    assert not held.lost.wait(SHORT_LEASE_MS / 1000) and ask("valid", held)["valid"]


habit_with_loss("a callback that fails or blocks hides no other loss", "callbacks", {
    "C": "one callback reports a session's state for all its locks",
    "Go": "a loss cancels a context, and runs none of the program's code", "lockctl": ONE_COMMAND})
habit_with_loss("an inner lock doesn't swallow the loss of an outer one", "nested", {
    "C": "a loss is a state that the program reads, which nothing resets",
    "lockctl": "each lockctl stops its own command, with all that the command has started"})
habit("the loss of an outer lock cancels the work that an inner block has returned", "outer_loss", {
    "C Go": "they have no call that runs a block", "Python": "it refuses unfinished work",
    "Node": "the work itself listens to each lock's signal", "lockctl": ONE_COMMAND})
habit("a loss that the program has handled doesn't interrupt it again", "handled_loss", {
    "C Python Go Node": "no thread is interrupted", "lockctl": ONE_COMMAND})


@scenario("a long lease ends early enough for a clock that is slewed by a tenth", {
    "C Python lockctl": "they read CLOCK_MONOTONIC_RAW; see test_steady.c"})
def _(t):
    ask = t.connect(36000)
    held = t.lock(ask)
    held.result()
    t.uplink.cut()
    time.sleep(36 * 0.99 * 0.9 - 1)
    assert not ask("valid", held)["valid"]


habit("after its close, nothing of a client runs", "close", {"lockctl": ONE_COMMAND})
habit("close() gives running work its lock-delay to stop", "close_with_delay", {
    "C Go": "they have no call that runs a block", "Python": "see tests/python/test_loss.py",
    "lockctl": ONE_COMMAND})


@scenario("a listener that closes the client at a loss doesn't skip the lock-delay", {
    "C Python Go Java": "only Node runs listeners within the call that finds the loss",
    "lockctl": ONE_COMMAND})
def _(t):
    has_habit(t, t.connect(60000), "close_on_loss")
    assert claims(t.cell, t.name), "the lock is free"


# ------------------------------------------------------------------------- Misuse is loud.


@scenario("a guard, condition, timeout or TTL that is misspelt, misplaced or empty is refused", {
    "C": "the compiler checks the members, and zero is how C omits one"})
def _(t):
    ask = t.connect()
    has_habit(t, ask, "misuse")
    assert code_of(ask.begin("get", name=t.name)) != "ok"


habit("a request that locks nothing causes a warning", "unused", {
    "C Go Node lockctl": "their call acquires the lock"})
habit("a request that is used again doesn't keep another call's mode", "reused", {
    "C": "the library never changes the caller's options", "lockctl": ONE_COMMAND})
habit("a block that returns unfinished work doesn't release its lock early", "unfinished", {
    "C Go": "they have no call that runs a block",
    "lockctl": "it waits for all processes of its command; see tests/process/lockctl"})
habit("parties that disagree on a barrier's size get an error", "barrier", {
    "C Go Java Node lockctl": "only Python has barriers"})

# -------------------------------------------------------- Errors lead to the right action.


def outage(t, begin):
    ask = t.connect(timeout_ms=SHORT_TIMEOUT_MS)
    t.rival()
    t.put(ask).result()
    assert code_of(t.lock(ask, wait_ms=5000)) == "locked"
    t.together()
    begin()
    began = time.monotonic()
    assert code_of(t.lock(ask, wait_ms=4000)) in ("unavailable", "unknown_outcome")
    assert time.monotonic() - began < 4 + 1.9  # A cell that answers would get 2 or 3 s more.
    assert code_of(ask.begin("get", name=t.name)) == "unavailable"


scenario("a dead cell differs from a busy lock, and calls return by their timeout")(
    lambda t: outage(t, t.uplink.refuse))
scenario("a silent cell differs from a busy lock, and calls return by their timeout")(
    lambda t: outage(t, t.uplink.cut))


def outage_during_wait(t, begin, wait_ms):
    ask = t.connect()
    t.rival()
    t.together()
    wait = t.lock(ask, wait_ms=wait_ms)
    t.await_claim(f"{t.name}-lock", count=2)
    begin()
    assert code_of(wait) in ("unavailable", "unknown_outcome")


scenario("an outage that begins during a wait isn't reported as a busy lock")(
    lambda t: outage_during_wait(t, t.uplink.refuse, 8000))
# With TLS, the C library is patient with a silent replica in a connection's first 5 s.
scenario("a cell that falls silent during a short wait isn't reported as a busy lock")(
    lambda t: outage_during_wait(t, t.uplink.cut, 3500))


@scenario("a reply that has arrived during a pause isn't reported as a timeout")
def _(t):
    ask = t.connect(timeout_ms=SHORT_TIMEOUT_MS)
    t.put(ask).result()
    pause, is_paused = t.frozen(ask), threading.Event()
    with t.cell.client() as client:
        # A client that is paused any earlier may not have sent its whole request.
        def pause_once_written():
            if not is_paused.is_set() and client.read(
                    "node.stat", name=f"/ls/local/{t.name}")["stat"]["size"] == 5000:
                pause.__enter__()
                is_paused.set()

        t.uplink.on_reply = pause_once_written
        write = t.put(ask, size=5000)
        wait_for("the reply", is_paused.is_set)
    time.sleep(SHORT_TIMEOUT_MS / 1000 + 0.5)
    pause.__exit__(None, None, None)
    write.result()


@scenario("a refused acquire whose first reply is lost costs no other lock", {
    "C": "its driver has one lock at a time; Python has the same engine", "lockctl": ONE_COMMAND})
def _(t):
    ask = t.connect()
    held = t.lock(ask)
    held.result()
    for name in f"{t.name}/https://example.com", "acl/mine":
        def lose_reply():
            t.uplink.on_reply = lambda: None
            t.uplink.refuse()
            t.uplink.mend()

        t.uplink.on_reply = lose_reply
        assert code_of(t.lock(ask, name)) not in ("ok", "unavailable", "unknown_outcome")
        assert ask("valid", held)["valid"], name


@scenario("an error names the path, and the rule or the missing right")
def _(t):
    ask = t.connect()
    for name, words in {"/locks/order": "/ls/", "/ls/local/a/../b": "..",
                        "acl/mine": "right to write"}.items():
        try:
            t.put(ask, name=name).result()
            raise AssertionError(name)
        except Failed as error:
            # A C program has the name itself, and lockd_invalid_reason() if there is no answer.
            # lockctl doesn't repeat an invalid name, which may be a misplaced secret.
            is_bad = name.startswith("/")
            is_exempt = t.library == "C" or t.library == "lockctl" and is_bad
            assert is_exempt or name in str(error), error
            assert t.library == "C" and is_bad or words in str(error), error

# ---------------------------------------------------------- Real networks and runtimes.


def by_name(t, addresses, delay_s=0):
    server = t.together(lambda: t.enter_context(NameServer(t.cell.host, addresses, delay_s)))
    ask = t.connect(timeout_ms=30000, under=server.under(), LOCKD_TLS_NAME="localhost",
                    LOCKD_ENDPOINTS=f"cell.test:{t.cell.replicas[0].client.rpartition(':')[2]}")
    t.put(ask).result()
    t.together()


@scenario("a name's first addresses are dead and frozen")
def _(t):
    port = int(t.cell.replicas[0].client.rpartition(":")[2])
    dead, frozen = (t.cell.host.replace("127.1.", f"127.{n}.", 1) for n in (250, 0))
    t.together(lambda: t.enter_context(socket.create_server((frozen, port))))
    by_name(t, [dead, frozen, t.cell.host])


scenario("each lookup of the name takes 5 s")(lambda t: by_name(t, [t.cell.host], delay_s=5))


@scenario("a host name has an underscore", own_cell=True)
def _(t):
    def renew():
        issuer, replica = protection.authority(), t.cell.replicas[0]
        stem = issuer.issue_replica(t.cell.name, 1, t.cell.host, "lockd_a.test")
        replica.kill()
        replica.write_config(tls={**replica.config()["tls"], **issuer.files(stem)})
        replica.start()

    t.together(renew)
    t.put(t.connect(LOCKD_TLS_NAME="lockd_a.test")).result()
    try:
        t.put(t.connect(timeout_ms=SHORT_TIMEOUT_MS, LOCKD_TLS_NAME="lockd_b.test")).result()
        raise AssertionError("a different name is accepted")
    except Failed as error:
        assert t.library == "C" or "lockd_b.test" in str(error), error


@scenario("a large write gets through an uplink of 640 kbit/s at once, and the lock stays")
def _(t):
    ask = t.connect(12000, timeout_ms=30000)
    t.together()
    held = t.lock(ask)
    held.result()
    time.sleep(7.5)  # The C library is patient with a new connection.  A KeepAlive is due soon.
    t.uplink.bytes_per_s, connections = 80_000, len(t.uplink.sockets)
    t.put(ask, size=200 << 10).result()
    assert ask("valid", held)["valid"]
    assert len(t.uplink.sockets) == connections or t.library == "lockctl"


@scenario("a client's own large writes don't starve its KeepAlives", {
    "lockctl": "a holder has a connection of its own; see keepalive-behind-its-own-puts"})
def _(t):
    ask = t.connect(12000, timeout_ms=60000)
    held = t.lock(ask)
    held.result()
    t.put(ask).result()
    t.uplink.bytes_per_s = 80_000
    writes = [t.put(ask, size=40_000, name=f"{t.name}-{n}", parallel=True) for n in range(22)]
    assert all(write.result(60) is not None for write in writes)
    assert ask("valid", held)["valid"] and not held.lost.is_set()


@scenario("after a freeze beyond the lease and on a dead connection, the next write succeeds",
          {"lockctl": ONE_COMMAND})
def _(t):
    ask = with_short_lease(t)
    t.put(ask).result()
    t.lock(ask).result()
    with t.frozen(ask):
        t.uplink.forget()
        t.rival()
        time.sleep(SHORT_LEASE_MS / 2000)  # The session for writes may last longer.
        write = t.put(ask)
    write.result(30 * PATIENCE)


@scenario("a cell is wiped and created again", own_cell=True)
def _(t):
    replica = t.cell.replicas[0]

    def recreate():
        replica.kill()
        replica.wipe()
        t.cell.restricted = False
        t.cell.start()

    t.together(lambda: (replica.kill(), replica.start(), t.cell.master()))  # Raises the epoch.
    ask = t.connect(**protection.certificate(protection.USER), LOCKD_CREDENTIAL_FILE="")
    held = t.lock(ask)
    held.result()
    for _ in range(5):  # The new cell stays at a lower revision.
        t.put(ask).result()
    t.uplink.refuse()
    t.together(recreate)
    t.uplink.mend()
    t.put(ask).result()
    ask("get", name=t.name)
    assert held.lost.wait(20 * PATIENCE)


NO_MIRROR = {"C lockctl": "they have no mirror"}


@scenario("a mirror stays current and consistent while large files keep changing", NO_MIRROR)
def _(t):
    ask, end = t.connect(), []

    def write():
        with t.cell.client() as client:
            for number in itertools.takewhile(lambda _: not end, itertools.count()):
                client.call("node.txn", then=[
                    {"op": "put", "name": f"/ls/local/{t.name}/{name}", "parents": True,
                     "content": f"{number:05}" * size}
                    for name, size in ((number % 20, 1000), ("last", 1))])
                time.sleep(0.005)

    t.uplink.delay_s = 0.15
    mirror, writer = ask("mirror", name=t.name), Threads()
    writer.start(write)
    try:
        for _ in range(6):
            files = {name: int(base64.b64decode(content)[:5])
                     for name, content in ask("next", mirror)["files"].items()}
            last = files.pop("last", -1)
            assert sorted(files.values()) == list(range(max(0, last - 19), last + 1)), (last, files)
    finally:
        end.append(True)
        writer.join()


@scenario("a mirror follows a change of the client's rights", NO_MIRROR)
def _(t):
    def root(method, name, **params):
        with t.cell.client(protection.ADMIN) as admin:
            admin.call(method, name=f"/ls/local/{name}", **params)

    ask = t.connect()
    for name, readers in ("taken", "*"), ("granted", "nobody"):
        t.put(ask, name=f"{t.name}/{name}").result()
        root("node.put", f"acl/{name}-{t.library}", content=readers)
        root("node.set_acl", f"{t.name}/{name}", read=f"{name}-{t.library}")
    mirror = ask("mirror", name=t.name)
    assert list(ask("next", mirror)["files"]) == ["taken"]
    for name, readers in ("taken", "nobody"), ("granted", "*"):
        root("node.put", f"acl/{name}-{t.library}", content=readers)
    while list(ask("next", mirror)["files"]) != ["granted"]:
        pass


habit("an event loop that yields only every 2.5 s keeps its lock", "busy_loop", {
    "C Go Java lockctl": "a thread of their own renews the lease"})
habit("a holder that stops slowly delays no other, and close() waits for it", "slow_stop", {
    "C Python Go Node": "no thread is interrupted", "lockctl": ONE_COMMAND})
habit("a waiting iterator can be closed, and doesn't pin a virtual thread", "iterator", {
    "C": "a watch has callbacks, or a call that doesn't wait", "lockctl": ONE_COMMAND})

main()

# SPDX-License-Identifier: Apache-2.0
"""daemon_events.py -- what happens to a cell while its clients send requests.

An event is a function of a Crowd.  It ends when the cell has a master and all replicas run.  Its
situation is counted only after the test has seen the effect.
"""

import contextlib
import functools
import itertools
import os
import signal
import ssl

from daemon_cell import Member, context_of, revocation_lists
from daemon_clients import (BROKEN, REFUSED, RIGHTLESS, STRANGER, USER, Identity, identities_of,
                            outcome_of)
from daemon_vault import KEEPERS
from harness.outcome import ok
from harness.rpc import Connection, RpcError
from harness.tap import wait_for

EVENTS = {}  # The situation: the function, and whether a row's settings allow it.
NEWS = "written after the revocation"


def event(situation, possible=lambda row: True):
    def register(function):
        EVENTS[situation] = function, possible
        return function

    return register


def is_replicated(row):
    return row["peers"] == 3


def uses_tls(row):
    return row["tls"] is not None


def elect_another(crowd, old):
    cell = old.cell
    others = [replica for replica in cell.replicas if replica is not old]
    crowd.until("another master", lambda: cell.find_master(others))


def start(crowd, replica):
    replica.start(wait=False)
    crowd.until(f"{replica} to start", lambda: replica.ready_line and replica.cell.find_master())


def stop_amid_requests(crowd, replica):
    clients = crowd.start_requests(replica)
    status = replica.terminate()
    assert status == 0, f"{replica} has exited with status {status} after SIGTERM"
    for client in clients:
        client.wait(lambda: False)


# ---------------------------------------------------------------- elections

@event("the master is killed, and another is elected", is_replicated)
def _(crowd, cell):
    master = cell.master()
    crowd.start_requests(master)
    master.kill()
    elect_another(crowd, master)
    start(crowd, master)


@event("the master is paused, and another is elected", is_replicated)
def _(crowd, cell):
    master = cell.master()
    clients = crowd.start_requests(master)
    master.pause()
    elect_another(crowd, master)
    for client in clients:  # It reads these before it knows of the election.
        if client.connection is not None and client.replica is master:
            client.send_random(10)
            client.transfer()
    master.resume()
    for client in clients:
        client.status()


@event("the master hands over", is_replicated)
def _(crowd, cell):
    master = cell.master()
    crowd.start_requests(master)

    def transfer():
        with contextlib.suppress(RpcError):  # No other member can take over yet.
            cell.call("cell.transfer")
        return cell.master() is not master

    crowd.until("the transfer", transfer)


# ------------------------------------------------------------------ signals

@event("the master shuts down amid requests")
def _(crowd, cell):
    master = cell.master()
    stop_amid_requests(crowd, master)
    crowd.bursts(2)
    start(crowd, master)


@event("SIGTERM and SIGHUP arrive during the start")
def _(crowd, cell):
    """The replica can't get further while it waits for its configuration in a FIFO."""
    replica = cell.master()
    replica.kill()
    text = replica.config_path.read_text()
    replica.config_path.unlink()
    os.mkfifo(replica.config_path)
    for number in (signal.SIGTERM, signal.SIGHUP):
        replica.start(wait=False)
        with contextlib.suppress(BrokenPipeError), open(replica.config_path, "w") as fifo:
            replica.signal(number)
            fifo.write(text)
        if number == signal.SIGTERM:
            assert replica.wait_exit() == 0, "SIGTERM during the start must end it with status 0"
    crowd.until(f"{replica} to start", lambda: replica.ready_line and cell.find_master())
    replica.config_path.unlink()
    replica.write_config()


# ------------------------------------------------------------- certificates

def certificate_shown(replica):
    with contextlib.suppress(*BROKEN), Connection(replica.client,
                                                  context=context_of("user")) as connection:
        connection.call("cell.status")
        return connection.socket.getpeercert(binary_form=True)
    return None


def damage_files(crowd, replica):
    """The replica must continue with what it has loaded."""
    for name in ("cert", "credential", crowd.random.choice(("key", "ca", "crl"))):
        path = replica.files / name
        good = path.read_bytes()
        path.write_bytes(crowd.random.choice((b"", good[:60], b"\xff" * 99)))
    replica.audit_path.unlink(missing_ok=True)
    replica.audit_path.parent.chmod(0o500)


@event("a renewed certificate is loaded", uses_tls)
def _(crowd, cell):
    replica = cell.master()
    replica.install_files(renewed=True)
    renewed = ssl.PEM_cert_to_DER_cert((replica.files / "cert").read_text())
    crowd.start_requests(replica)
    if crowd.random.randrange(2):  # It also looks by itself.
        replica.signal(signal.SIGHUP)
    crowd.until("the new certificate", lambda: certificate_shown(replica) == renewed)


@event("damaged certificates are refused", uses_tls)
def _(crowd, cell):
    replica = cell.master()
    damage_files(crowd, replica)
    crowd.start_requests(replica)
    replica.signal(signal.SIGHUP)
    crowd.until("a warning", lambda: str(replica.files) in str(replica.status().get("warnings")))
    assert certificate_shown(replica)
    replica.install_files()
    replica.signal(signal.SIGHUP)


# --------------------------------------------------------------- identities

def with_credential(cell, principal):
    usual = next(identity for identity in identities_of(cell) if identity.credential)
    return Identity(f"credential of {principal}", USER, usual.port, usual.certificate, principal)


def settle_in(crowd, cell, identity):
    """Returns a client of the master that holds a lock, waits for it, and watches the shelf."""
    client, numbers = crowd.new_client(identity, cell), itertools.count()
    watch = {"watch": 1, "name": "/ls/local/shelf", "scope": "children", "content": True}

    def attempt():
        client.close()
        client.connect(cell.master())
        client.wait(lambda: not client.outstanding)
        name = f"/ls/local/shelf/{identity.kind} {next(numbers)}"
        lock = {"name": name, "session": client.requests.sessions[-1], "create": True}
        replies = [client.ask("lock.acquire", request=1, wait_ms=0, **lock),
                   client.ask("watch.add", watches=[watch])]
        if any(outcome_of(reply) != "ok" for reply in replies):
            return False
        client.send("lock.acquire", {**lock, "request": 2, "handle": 1})
        if not client.status():
            return False
        cell.put("/shelf/news", "none yet")  # A waiter enters the log only with the next entry.
        return len(cell.call("lock.list", name=name)["locks"][0]["claims"]) > 1

    crowd.until("a holder, a waiter and a watch", attempt)
    return client


@event("a credential is revoked while it has sessions, waiters and watches")
def _(crowd, cell):
    identity = with_credential(cell, "leaver")
    client = settle_in(crowd, cell, identity)
    cell.revoke_credential("leaver")
    cell.put("/shelf/news", NEWS)
    client.wait(lambda: False)
    assert NEWS not in str(client.notices), client.notices
    cell.wait_stored()
    client.standing = STRANGER
    crowd.clients.append(client)
    crowd.call_every_method(client, "master")


@event("a certificate is revoked while it has sessions, waiters and watches",
       lambda row: row["crl"])
def _(crowd, cell):
    client = settle_in(crowd, cell, Identity("revoked certificate", USER, 0, "leaver"))
    cell.revoked = revocation_lists()[1]
    for replica in cell.replicas:
        replica.install_files()
        replica.signal(signal.SIGHUP)
    client.wait(lambda: False)
    for replica in cell.replicas:
        crowd.until(f"{replica} to load the list",
                    lambda r=replica: not (client.connect(r) and client.status()))
    client.standing = REFUSED
    crowd.clients.append(client)


@event("a new credential is used at once")
def _(crowd, cell):
    cell.add_credential("newcomer")
    identity = with_credential(cell, "newcomer")
    client = crowd.new_client(identity, cell)
    client.connect(cell.last_master)
    client.send_random(10)
    expect_principal(crowd, client, cell.last_master, "newcomer")
    crowd.clients.append(client)


@event("a new credential is used at a follower that lags", is_replicated)
def _(crowd, cell):
    identity = with_credential(cell, "latecomer")
    client, follower = crowd.new_client(identity, cell), cell.followers()[0]
    assert client.connect(follower)  # It sends the credential only with its first transfer.
    follower.pause()
    cell.add_credential("latecomer")
    client.send_random(10)
    client.transfer()
    follower.resume()
    expect_principal(crowd, client, follower, "latecomer")
    crowd.clients.append(client)


def expect_principal(crowd, client, replica, principal):
    """A master that was replaced unawares may deny the credential, but no other replica."""
    first = min(client.outstanding)
    client.wait(lambda: first in client.replies)
    reply = client.replies.get(first, {})
    assert outcome_of(reply) != "denied" or "no longer master" in replica.log(), reply

    def identify():
        client.connect(replica)
        return client.ask("client.identify").get("result")

    assert crowd.until("the principal", identify)["principal"] == principal


@event("a user may write and lock a file, but not read it")
def _(crowd, cell):
    """Such a user gets the errors that would otherwise have the node's stat or its holder."""
    vault, name = crowd.vault, "/ls/local/shelf/slot"
    cell.put("/acl/writers", f"list users\nlist {KEEPERS}")
    cell.put("/shelf/slot")
    cell.guard("/shelf/slot", KEEPERS, "writers", KEEPERS)
    vault.write("/shelf/slot")
    client = crowd.new_client(with_credential(cell, "user"), cell)

    def has_outcome(outcome, method, **params):
        client.connect(cell.master())
        client.wait(lambda: not client.outstanding)
        if method == "lock.acquire":
            params |= {"session": client.requests.sessions[-1], "request": client.last_id}
        return outcome_of(client.ask(method, **params)) == outcome

    stale = {"name": name, "if_generation": 1}
    for method, params in (("node.put", {**stale, "content": ""}), ("node.delete", stale),
                           ("node.txn", {"then": [{"op": "delete", **stale}]})):
        crowd.until("a conflict", functools.partial(has_outcome, "conflict", method, **params))
    # A short queue of commands may have refused the session that connect() asks for.
    crowd.until("a session", lambda: has_outcome("ok", "session.open", lease_ms=60_000))
    wait_for("a holder that will fail", lambda: vault.hold_briefly(name), 30)
    crowd.until("a lock-delay",
                lambda: has_outcome("lock_delay", "lock.acquire", name=name, wait_ms=0))
    client.close()


# ---------------------------------------------------------------- snapshots

def wait_for_snapshot(crowd, replica, before=0):
    """It reading its store again after a snapshot, so some of these signals arrive then."""

    def look(word):
        replica.signal(signal.SIGHUP)
        return replica.log().count(word) > before

    crowd.until(f"{replica} to get a snapshot", lambda: look("replica.anew"))
    before = replica.log().rpartition("replica.anew")[0].count("replica.started")
    crowd.until(f"{replica} to read its store", lambda: look("replica.started"))


def join(cell):
    """Returns a replica that runs, but isn't a member yet."""
    replica = Member(cell, len(cell.replicas) + 1)
    cell.replicas.append(replica)
    cell.write_configs()
    ok(replica.lockd("init", "--join"))
    replica.start()
    return replica


def add_member(cell, replica):
    def attempt():
        with contextlib.suppress(RpcError):  # The call was repeated.
            cell.call("member.add", replica=replica.number, address=replica.peer)
        return replica.number in (member["id"] for member in cell.master().status()["members"])

    wait_for("the new member", attempt, 30)


@event("a new member installs a snapshot, amid SIGHUPs and with damaged files")
def _(crowd, cell):
    replica = join(cell)
    damage_files(crowd, replica)
    for client in crowd.of(RIGHTLESS):  # It has no access lists yet.
        crowd.call_every_method(client, "forming")
    crowd.start_requests(replica)
    add_member(cell, replica)
    wait_for_snapshot(crowd, replica)
    crowd.until(f"{replica} to serve", lambda: replica.status() and cell.find_master())
    replica.install_files()
    replica.signal(signal.SIGHUP)


@event("a new member gets SIGTERM after its snapshot")
def _(crowd, cell):
    replica = join(cell)
    add_member(cell, replica)
    crowd.until("the snapshot", lambda: "fetching a snapshot" in replica.log())
    wait_for("its end", lambda: "replica.anew" in replica.log(), 30, every=0.002)
    assert replica.terminate() == 0
    start(crowd, replica)


def fall_behind(crowd, cell):
    """The others keep 64 MiB of log for a follower, so this is expensive."""
    follower = cell.followers()[0]
    slot, before = follower.status()["slot_last"], follower.log().count("replica.anew")
    stop_amid_requests(crowd, follower)

    def is_trimmed():
        for _ in range(8):
            cell.put("/shelf/ballast", "x" * 262_144)
        crowd.vault.keep_alive()
        return all(replica.status()["log_first"] > slot + 200 for replica in cell.running())

    wait_for("the log to be trimmed", is_trimmed, 120, every=0)
    follower.start()
    wait_for_snapshot(crowd, follower, before)

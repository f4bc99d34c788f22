# SPDX-License-Identifier: Apache-2.0
"""daemon_clients.py -- clients of every kind of identity, and what each may receive."""

import base64
import collections
import contextlib
import json
import select
import ssl
import time
import typing

from daemon_cell import USERS, credential_of, context_of
from daemon_vault import NAMES
from harness.random_requests import Requests
from harness.rpc import Closed, Connection
from harness.tap import PATIENCE

LOCAL = None  # In place of a port's index.
# What a client may do, in ascending order.  The handshake of a REFUSED one fails.
REFUSED, STRANGER, RIGHTLESS, USER, PRIVILEGED = range(5)
KINDS = (
    "root", "replica by certificate",
    *(f"{who} by {what}" for who in ("user", "administrator", "no right", "over its limit")
      for what in ("certificate", "credential", "port")),
    *(f"{how} {what}" for how in ("unknown", "revoked") for what in ("certificate", "credential")),
    "missing certificate", "missing principal", "missing TLS")

FOR_OPERATORS = ("member.add", "member.remove", "member.promote",
                 "cell.transfer", "cell.backup", "cell.configure",
                 "group.order", "group.query", "group.relay", "session.end",
                 "znode.order", "znode.query")
NEED_NO_RIGHT = ("cell.status", "cell.overview", "client.identify", "session.open", "session.bind",
                 "session.keepalive", "session.close", "cache.begin", "cache.ack", "watch.remove",
                 "lock.list", "lock.cancel", "node.close", "group.take", "session.list",
                 "client.forward")
ABOUT_NODES = ("no_node", "exists", "conflict", "locked", "lock_delay", "stale_handle", "not_empty",
               "wrong_kind", "no_acl")
HIDDEN = ("version", "revision", "slot_applied", "nodes", "content_bytes", "sessions", "locks_held")
BROKEN = (Closed, ConnectionError, FileNotFoundError, ssl.SSLError)
WOULD_BLOCK = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)


class Identity(typing.NamedTuple):
    """`certificate` and `credential` name the principals for which these were made."""

    kind: str
    standing: int
    port: object
    certificate: object = None
    credential: object = None


def identities_of(cell):
    """Every way to connect to the cell, by the rules of docs/operating/access.md."""

    def valid(principal, by, *where):
        if principal == "":
            return Identity("missing principal", STRANGER, *where)
        who, standing = (("administrator", PRIVILEGED) if principal == "admin" else
                         ("over its limit", USER) if principal == "slow" and cell.row["limits"] else
                         ("user", USER) if principal in USERS else ("no right", RIGHTLESS))
        return Identity(f"{who} by {by}", standing, *where)

    def with_credentials(*where):
        for principal in ("admin", "user", "slow", "nobody"):
            yield valid(principal, "credential", *where, principal)
        yield Identity("unknown credential", STRANGER, *where, "unheard-of")
        yield Identity("revoked credential", STRANGER, *where, "stolen")

    yield Identity("root", PRIVILEGED, LOCAL)
    if not any(port.tls for port in cell.ports):
        yield from with_credentials(LOCAL, None)
    for at, port in enumerate(cell.ports):
        certified = port.tls in ("ca", "crl")
        if port.tls:
            yield Identity("missing TLS", REFUSED, at)
            yield from with_credentials(at, "user" if certified else None)
        if not certified:
            yield valid(port.principal, "port", at)
            continue
        for principal in ("admin", "user", "slow", "nobody"):
            yield valid(principal, "certificate", at, principal)
        if cell.row["identities"]:
            yield valid("user", "certificate", at, "one.web")
            yield valid(port.principal, "port", at, "anonymous")
        if port.tls == "crl":
            yield Identity("revoked certificate", REFUSED, at, "stolen")
        yield Identity("replica by certificate", RIGHTLESS, at, "replica")
        yield Identity("unknown certificate", REFUSED, at, "foreign")
        if port.certificate_optional:
            yield Identity("missing principal", STRANGER, at)
            yield from with_credentials(at, None)
        else:
            yield Identity("missing certificate", REFUSED, at)


class Prying(Requests):
    """Requests that also use the names, sessions, numbers and sequencers of the vault, and the ids
    of the real cells and members."""

    def __init__(self, seed, cells, vault):
        super().__init__(seed, cells, vault.cell.unused_address)
        self.vault = vault
        self.forges = True
        self.replicas = (*self.replicas, *(replica.number for replica in vault.cell.replicas))

    def name(self):
        return self.pick(*NAMES) if self.chance(3) else super().name()

    def number(self):
        return self.pick(*self.vault.numbers, 0) if self.chance(4) else super().number()

    def sequencer(self):
        return self.pick(*self.vault.sequencers) if self.chance(3) else super().sequencer()

    def session(self):
        key = self.pick(*self.vault.sessions)
        return self.pick(key, key[:17] + "0" * 32) if self.chance(5) else self.sessions[-1]

    def watch(self):
        if self.chance(3):
            return {"watch": self.pick(1, 2), "name": self.pick("/ls/local", "/ls/local/shelf"),
                    "scope": "subtree", "from": 0, "content": True, "old_content": True}
        return super().watch()


def names_secret(value):
    """Whether the parameters have a name of the vault where that needs a right."""
    if isinstance(value, dict):
        return any(names_secret(member) for name, member in value.items()
                   if name not in ("if_lock", "lock", "home"))
    if isinstance(value, list):
        return any(map(names_secret, value))
    return isinstance(value, str) and value.startswith("/ls/local/vault/")


class Client:
    """Sends requests to one replica at a time, and checks all that it receives."""

    def __init__(self, identity, requests, vault, counts):
        self.identity, self.requests, self.vault, self.counts = identity, requests, vault, counts
        self.standing = identity.standing
        self.may_gain_rights = False  # But never in the vault.
        self.replica = self.connection = None
        self.input, self.output = bytearray(), bytearray()
        self.outstanding = {}  # Method and parameters, by id.
        self.replies = {}      # On the latest connection, by id.
        self.notices = []
        self.removed = {}      # The id of the latest `watch.remove`, by watch.
        self.last_id = 0
        self.numbers = collections.Counter()  # How often it has used each request number.

    def context(self, replica):
        port, certificate = self.identity.port, self.identity.certificate
        if port is LOCAL or not replica.cell.ports[port].tls or self.identity.kind == "missing TLS":
            return None
        if certificate != "replica":
            return context_of(certificate)
        return context_of(replica.cell.replicas[0].issued)

    def connect(self, replica):
        """False: the replica doesn't listen, or has ended the handshake."""
        if self.connection is not None and self.replica is replica:
            return True
        self.close()
        port = self.identity.port
        try:
            self.connection = Connection(replica.local if port is LOCAL else
                                         replica.addresses[port], context=self.context(replica))
        except BROKEN:
            return False
        self.connection.socket.setblocking(False)
        self.replica, self.replies, self.notices = replica, {}, []
        if self.identity.credential is not None:
            self.send("client.identify", {"credential": credential_of(self.identity.credential)[0]})
        self.send("session.open", {"lease_ms": 60_000})
        return True

    def close(self):
        if self.connection is not None:
            self.connection.close()
            self.search(self.input)
        self.connection, self.outstanding = None, {}
        self.input, self.output = bytearray(), bytearray()

    def send(self, method, params):
        self.last_id += 1
        line = json.dumps({"jsonrpc": "2.0", "id": self.last_id, "method": method,
                           "params": params}, ensure_ascii=False)
        if is_parsed(line):
            self.outstanding[self.last_id] = method, params
        if method == "watch.remove" and isinstance(params.get("watches"), list):
            self.removed |= {str(watch): self.last_id for watch in params["watches"]}
        self.numbers[number_of(params)] += 1
        self.output += line.encode() + b"\n"
        return self.last_id

    def send_random(self, count):
        for _ in range(count):
            self.send(*self.requests.next())

    def transfer(self):
        """Writes and reads as much as is possible without waiting."""
        link = self.connection.socket
        with contextlib.suppress(*WOULD_BLOCK, *BROKEN):  # Replies may still have arrived.
            while self.output:
                del self.output[:link.send(self.output[:65536])]
        try:
            while data := link.recv(65536):
                *lines, self.input = (self.input + data).split(b"\n")
                for line in lines:
                    self.take(line)
        except WOULD_BLOCK:
            return
        except BROKEN:
            pass
        self.close()

    def wait(self, condition):
        """Returns when the condition holds or the connection has ended."""
        deadline = time.monotonic() + 15 * PATIENCE
        while self.connection is not None and not condition():
            link, left = [self.connection.socket], deadline - time.monotonic()
            assert left > 0 and any(select.select(link, link if self.output else [], [], left)), (
                f"{self.identity} waits in vain at {self.replica}", str(self.outstanding)[:2000])
            self.transfer()

    def ask(self, method, **params):
        """Returns the reply, or {} if the connection ends first."""
        if self.connection is None:
            return {}
        number = self.send(method, params)
        self.wait(lambda: number in self.replies)
        return self.replies.get(number, {})

    def status(self):
        """The replica has read all earlier requests then, but these may still wait."""
        return self.ask("cell.status").get("result")

    # ------------------------------------------------------------ checks

    def search(self, data):
        if self.standing < PRIVILEGED:
            self.vault.search(data)

    def take(self, line):
        message = json.loads(line)
        method, params = self.outstanding.pop(message.get("id"), (None, None))
        try:
            self.search(line)
            assert message["jsonrpc"] == "2.0"
            if "id" not in message:
                self.check_notice(message)
                self.notices.append(message)
                return
            assert ("result" in message) != ("error" in message)
            assert method is not None or message["id"] is None, "no such request is outstanding"
            if "result" in message:
                if not self.is_removed(message["id"], method, params):
                    self.check_result(method, params, message["result"])
                self.requests.learn(message["result"])
            elif method is not None:
                self.check_error(params, message["error"]["data"]["code"])
        except AssertionError as error:
            raise AssertionError(f"{self.identity} at {self.replica}: {error}\n> {method} "
                                 f"{str(params)[:2000]}\n< {bytes(line[:2000])!r}") from error
        self.replies[message["id"]] = message
        self.counts[f"outcome {outcome_of(message)}"] += 1
        if "is at its limit" in message.get("error", {}).get("message", ""):
            self.counts["a client is over its limit"] += 1

    def check_notice(self, notice):
        if notice["method"] == "client.leave":
            assert notice["params"] == {}
            return
        event = notice["params"].get("event", {})
        if self.standing < USER and not self.may_gain_rights:
            assert self.standing == RIGHTLESS and self.vault.cell.in_group, "it can't watch"
            assert event.get("kind", "gap") in ("gap", "moved") or event["name"].endswith(".group")
        assert self.standing == PRIVILEGED or "/vault/" not in event.get("name", "")

    def is_repeated(self, params):
        """Then the reply may have the outcome of another command."""
        return "request" in params and self.numbers[number_of(params)] > 1

    def is_removed(self, number, method, params):
        """Whether later requests remove all watches of this one.  Then these need no right."""
        return method == "watch.add" and self.standing >= RIGHTLESS and all(
            self.removed.get(str(watch["watch"]), 0) > number for watch in params["watches"])

    def check_error(self, params, code):
        if self.standing < PRIVILEGED and not self.may_gain_rights and not self.is_repeated(params):
            hidden = names_secret(params) or (self.standing < USER and "/.group" not in str(params))
            assert not (hidden and code in ABOUT_NODES), "it may not know that"

    def check_result(self, method, params, result):
        assert self.standing > REFUSED, "its handshake must fail"
        if method == "cell.status" and self.identity.port is not LOCAL:
            assert result["digest"] == "" or result["revision"] == 0, "only root sees the digest"
        if self.standing == STRANGER:
            assert method in ("cell.status", "client.forward"), "it has no principal"
            assert method == "client.forward" or not any(result[name] for name in HIDDEN), (
                "the status must be hidden")
        if self.standing == PRIVILEGED or self.may_gain_rights:
            return
        if self.identity.certificate == "replica" and is_question(method, params):
            return
        assert method not in FOR_OPERATORS, "it isn't an operator"
        # Only the connection of a cache can acknowledge for it, and others are ignored.
        assert method == "cache.ack" or params.get("session") not in self.vault.sessions
        if self.is_repeated(params):
            return
        # Every client of a group may read the map, and watch a name until it is redirected.
        if self.vault.cell.in_group and (method == "watch.add" or "/.group" in str(params)):
            return
        # A cell that doesn't serve the name doesn't have its access lists, or its holders.
        is_elsewhere = (self.vault.cell.in_group and method == "session.list" and
                        not result["sessions"])
        assert method == "node.close" or is_elsewhere or not names_secret(params), (
            "it has no right there")
        if self.standing == RIGHTLESS:
            assert method in NEED_NO_RIGHT, "it has no right"
            lists = [result.get(name) for name in ("locks", "held", "awaited", "sessions")]
            if method == "session.list":  # It has the client's own sessions.
                assert not {one["session"] for one in result["sessions"]} & {
                    key[:16] for key in self.vault.sessions}, "these are another principal's"
                lists = [one["locks"] for one in result["sessions"]]
            assert method == "cell.status" or not any(lists), "it may read no lock"


def is_question(method, params):
    """As group_is_question(): a replica of any cell may ask whether that is still in the group."""
    order = base64.b64decode(params.get("content_base64", "")) if method == "group.query" else b""
    return order[:2] == b"\1\2" and any(order[10:18])


def number_of(params):
    return f"{params.get('session')} {params.get('request')}"


def is_parsed(line):
    """The reply to any other line has no id."""
    return "\\u0000" not in line


def outcome_of(reply):
    return reply["error"]["data"]["code"] if "error" in reply else "ok" if reply else "closed"

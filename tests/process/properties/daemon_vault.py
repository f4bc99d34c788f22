# SPDX-License-Identifier: Apache-2.0
"""daemon_vault.py -- secrets that only one principal may see or change.

Each secret text has the word CANARY: a name, contents, labels, the principal, the name of its
access list, and an election's value.  Other clients get some names, the keys of the sessions and
the sequencers, so that their requests refer to real things.
"""

import base64
import contextlib
import time

from daemon_cell import KEEPER, credential_of
from harness.rpc import Closed, Connection, RpcError
from harness.tap import wait_for

CANARY = "CANARY"
KEEPERS = f"keepers-{CANARY}"
TWINS = {  # A node that exists, and a name of the same length that doesn't.
    f"/ls/local/vault/{path}": f"/ls/local/vault/x{path[1:]}"
    for path in ("file", "dir", "dir/file", "leader", "presence")}
CLOSED = "/ls/local/shelf/closed"  # Users could read it once, and can still read its directory.
NAMES = (*TWINS, *TWINS.values(), "/ls/local/vault", CLOSED, "/ls/local/acl", "/ls/local/acl/users",
         credential_of(KEEPER)[1])
STATUS = ("revision", "members_number", "history_max", "nodes", "content_bytes", "opens",
          "locks_held", "locks_waiting", "locks_delayed", "level", "group")


def in_base64(word):
    """The three forms that the middle of a word can have in base64."""
    return [base64.b64encode(word[skip:])[:(len(word) - skip) // 3 * 4] for skip in range(3)]


def write_list(cell):
    """In a group, this belongs into the root cell, before the others join."""
    cell.put(f"/acl/{KEEPERS}", KEEPER)
    for path in ("/vault", "/shelf"):
        cell.put(path, kind="directory")


class Vault:
    """Plants the secrets in a cell that has the directories of write_list()."""

    def __init__(self, cell):
        self.cell = cell
        self.signs = [CANARY.encode(), *in_base64(f"{CANARY} text".encode())]
        self.numbers = []  # Instances, generations and tokens.
        self.requests = 0
        lists = [KEEPERS] * 3
        cell.guard("/vault", *lists)
        cell.call("cell.configure", name="/ls/local/vault", nodes=1000)
        cell.call("cell.configure", principal=KEEPER, nodes=1000)
        self.write("/shelf/closed", caller=None)
        cell.guard("/shelf/closed", *lists)
        self.write("/vault/dir", kind="directory")
        for path in ("file", "dir/file", f"{CANARY}-name"):
            self.write(f"/vault/{path}")
        self.sessions = [self.call("session.open", lease_ms=60_000, label=f"{CANARY}-{role}")
                         ["session"] for role in ("holder", "waiter")]
        self.renewed = time.monotonic()
        self.sequencers = [self.acquire("leader")]
        self.acquire(f"{CANARY}-name")
        self.write("/vault/leader")
        self.call("node.open", name="/ls/local/vault/presence", create="file", ephemeral=True,
                  **self.numbered(0))
        self.add_waiter("/ls/local/vault/leader")
        self.planted = self.state()

    def call(self, method, **params):
        return self.cell.call(method, KEEPER, **params)

    def numbered(self, session):
        self.requests += 1
        return {"session": self.sessions[session], "request": self.requests}

    def write(self, path, caller=KEEPER, **params):
        """With a checksum, a client could verify a guess."""
        stat = self.cell.put(path, f"{CANARY} text of {path}", caller=caller, **params)["stat"]
        self.signs.append(stat["checksum"].encode())
        self.numbers += [stat["instance"], stat["generation"]]

    def acquire(self, path):
        granted = self.call("lock.acquire", name=f"/ls/local/vault/{path}", create=True,
                            **self.numbered(0))
        self.numbers.append(granted["token"])
        return granted["sequencer"]

    def add_waiter(self, name):
        """The claim outlives its connection."""
        numbered = self.numbered(1)

        def attempt():
            with contextlib.suppress(ConnectionError, Closed):
                with Connection(self.cell.master().local) as connection:
                    connection.request("client.identify", credential=credential_of(KEEPER)[0])
                    connection.request("lock.acquire", name=name, **numbered)
                    connection.answer()
                    return len(self.call("lock.list", name=name)["locks"][0]["claims"]) == 2
            return False

        wait_for("the waiter", attempt, 30)

    def hold_briefly(self, name):
        """Takes a lock with a long lock-delay, in a session that expires.  False: it has expired
        too early."""
        session = self.call("session.open", lease_ms=1000, label=f"{CANARY}-failed")["session"]
        with contextlib.suppress(RpcError):
            self.call("lock.acquire", name=name, session=session, request=1, lock_delay_ms=60_000,
                      wait_ms=0)
        return self.call("lock.list", name=name)["locks"]

    def keep_alive(self, always=False):
        """Call it whenever the cell can have a master."""
        if always or time.monotonic() > self.renewed + 5:
            self.renewed = time.monotonic()
            for session in self.sessions:
                self.call("session.keepalive", session=session)

    def search(self, data):
        found = [sign for sign in self.signs if sign in data]
        assert not found, f"it has received {found[0]!r} in {bytes(data[:2000])!r}"

    def nodes(self, name):
        """All that root can read at and below a name."""
        node = self.cell.call("node.stat", name=name)
        nodes = {name: {
            **{part: node.get(part) for part in ("stat", "owner", "ttl_ms", "quota")},
            "acl": self.cell.call("node.get_acl", name=name)["acl"],
            "locks": "lock_token" in node["stat"] and self.cell.call("lock.list",
                                                                     name=name)["locks"]}}
        if node["stat"].get("children"):
            for entry in self.cell.call("node.list", name=name)["entries"]:
                nodes |= self.nodes(f"{name}/{entry['name']}")
        return nodes

    def state(self):
        self.keep_alive(always=True)
        return self.nodes("/ls/local/vault") | self.nodes(CLOSED)

    def check(self):
        assert_same(self.planted, self.state())

    def whole_state(self):
        """Also what users and operators may change.  Each change of a node raises the revision."""
        self.call("node.stat", name="/ls/local/vault")  # The master has applied everything.
        status = self.cell.last_master.status()
        return {**self.state(), **{name: status.get(name) for name in STATUS},
                "members": [(member["id"], member["peer"]) for member in status["members"]],
                "quotas": self.cell.call("cell.overview")["quotas"]}


def assert_same(before, after):
    changes = {key: (before.get(key), after.get(key)) for key in before | after
               if before.get(key) != after.get(key)}
    assert not changes, f"clients without the right have changed {changes}"

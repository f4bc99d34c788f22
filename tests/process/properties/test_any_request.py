# SPDX-License-Identifier: Apache-2.0
"""No request ends a replica, whichever client sends it, with all features of a cell in use.

LOCKD_TEST_SEEDS=FIRST-LAST runs other seeds, and LOCKD_TEST_ROUNDS makes each of them longer.
"""

import collections
import contextlib
import json
import os
import pathlib
import random
import re
import ssl
import urllib.request

from harness import rpc
from harness.cell import STEADY, Cell
from harness.certificates import Authority
from harness.group import Group
from harness.outcome import ok
from harness.random_requests import PARAMETERS, Requests
from harness.rpc import Closed, Connection, RpcError
from harness.tap import PATIENCE, case, main, note, wait_for

OPERATIONS = pathlib.Path(__file__).resolve().parents[3] / "paxos" / "base" / "operation.h"
FIRST, LAST = map(int, os.environ.get("LOCKD_TEST_SEEDS", "1-2").split("-"))
ROUNDS = int(os.environ.get("LOCKD_TEST_ROUNDS", "150"))
LIMITS = {"*": {"requests": 20000, "bytes": 100_000_000}, "slow": {"requests": 20}}
# Settings at their limits.  Each seed has about a third of them.
EXTREMES = {"queue_commands_max": (1, 3, 70), "cached_max": (0, 1), "cache_lease_ms": (0, 20),
            "output_max_bytes": (4096, 2_000_000), "lease_reads": (True,), "io_uring": (False,),
            "requests_max": (30, 65_536), "poll_us": (0,)}


class Client:
    """Sends random requests, and connects again when the replica or the seed ends its
    connection.  A stranger has no valid identity."""

    def __init__(self, seed, cells, address, context=None, credential=None, stranger=False):
        self.requests = Requests(seed, cells)
        self.address, self.context, self.credential = address, context, credential
        self.stranger = stranger
        self.connection = None
        self.methods = {}  # Of the requests on this connection, by id.

    def close(self):
        if self.connection is not None:
            self.connection.close()
        self.connection = None

    def send(self, method, params):
        number = self.connection.request(method, **params)
        self.methods[number] = method
        return number

    def connect(self):
        if self.context is not None:
            rpc.SECURE[self.address], usual = self.context, rpc.SECURE[self.address]
        try:
            self.connection, self.methods = Connection(self.address), {}
        finally:
            if self.context is not None:
                rpc.SECURE[self.address] = usual
        if self.credential is not None:
            self.send("client.identify", {"credential": self.credential})
        self.send("session.open", {"lease_ms": 60_000})

    def burst(self, outcomes):
        """Requests may wait, so it reads only as far as the reply to a last cell.status."""
        try:
            if self.connection is None:
                self.connect()
            for _ in range(self.requests.pick(1, 5, 20)):
                self.send(*self.requests.next())
            last = self.send("cell.status", {})
            if self.requests.chance(12):
                self.close()
            while self.connection is not None and last in self.methods:
                self.take(self.connection.answer(), outcomes)
        except (Closed, ConnectionError, ssl.SSLError):
            self.close()

    def take(self, answer, outcomes):
        method = self.methods.pop(answer["id"], None)
        if "result" in answer:
            assert not self.stranger or method == "cell.status", (method, answer)
            self.requests.learn(answer["result"])
        outcomes[method, answer["error"]["data"]["code"] if "error" in answer else "ok"] += 1


def run_clients(seed, clients, cells, now_and_then):
    """Returns how often each method had each outcome."""
    chooser, outcomes = random.Random(seed), collections.Counter()
    for number in range(ROUNDS):
        chooser.choice(clients).burst(outcomes)
        if number % 50 == 49:
            now_and_then(number // 50)
            assert not [trouble for cell in cells for trouble in cell.troubles()], f"seed {seed}"
    for client in clients:
        client.close()
    note(f"seed {seed}: {outcomes.total()} replies with {len(outcomes)} different outcomes")
    return outcomes


def read_pages(replica):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    for path in ("/", "/metrics"):
        with opener.open(f"http://{replica.http}{path}", timeout=PATIENCE * 10) as page:
            assert page.read()


def use_features(replica, seed, **fields):
    chooser = random.Random(seed)
    fields |= {name: chooser.choice(values) for name, values in EXTREMES.items()
               if seed != 0 and chooser.randrange(3) == 0}
    replica.write_config(
        http=replica.http, limits=LIMITS, io_threads=2 * (seed % 2), io_busy_percent=0,
        audit={"file": f"{replica.folder}.audit", "reads": True}, **fields)


def cell_id(cell):
    return int(cell.master().status()["cell_id"], 16)


@contextlib.contextmanager
def protected(count, seed):
    """A cell whose first port requires a credential, and whose second one a certificate."""
    with Authority() as authority, Cell(count, principals=("certified",), **STEADY) as cell:
        authority.protect(cell)
        for replica in cell.replicas:
            files = authority.files(f"replica-{replica.number}")
            second = replica.ports["certified"]
            use_features(replica, seed, principal="", peer_tls=files,
                         tls={"cert": files["cert"], "key": files["key"]},
                         listeners=[{"listen": second, "principal": "certified", "tls": files}])
        cell.start()

        def ctl(*arguments):
            return ok(cell.lockctl(*arguments, endpoints=",".join(cell.addresses_of("root"))))

        def credential(principal):
            file = cell.folder / f"{principal}.credential"
            ctl("credential", "create", "--file", file, principal)
            return file.read_text().strip()

        ctl("mkdir", "acl")
        ctl("put", "acl/admins", "admin")
        ctl("acl", "set", "--write", "admins", "--change", "admins", "acl")
        cell.ctl, cell.credential = ctl, credential
        yield authority, cell


@case("the random requests have every method")
def _():
    assert set(PARAMETERS) == set(re.findall(r'X\(OP_\w+, "([a-z_.]+)"', OPERATIONS.read_text()))


@case("with limits for all, a client without a valid identity is denied")
def _():
    with protected(1, seed=0) as (_, cell):
        revoked, replica = cell.credential("web"), cell.replicas[0]
        with replica.connect() as waiter:
            waiter.call("client.identify", credential=revoked)
            lock = {"name": "/ls/local/l", "session": waiter.call("session.open")["session"]}
            waiter.call("lock.acquire", create=True, request=1, **lock)
            waiter.request("lock.acquire", handle=1, request=2, **lock)
            cell.ctl("credential", "revoke", "web")
            with contextlib.suppress(Closed):
                assert "error" in waiter.answer()
        for credential in (None, revoked):
            with replica.connect() as stranger:
                if credential is not None:
                    stranger.request("client.identify", credential=credential)
                    assert stranger.answer()["error"]["data"]["code"] == "denied"
                assert stranger.call("cell.status")["serving"]
                try:
                    assert False, stranger.call("node.list", name="/ls/local")
                except RpcError as error:
                    assert error.name == "denied", error


def try_protected_cell(seed):
    with protected(3, seed) as (authority, cell):
        authority.client("slow")
        master, follower, cells = cell.master(), cell.followers()[0], [cell_id(cell)]
        admin, revoked = cell.credential("admin"), cell.credential("revoked")
        cell.ctl("credential", "revoke", "revoked")
        identities = [
            {"stranger": True}, {"credential": revoked, "stranger": True},
            {"credential": "lockd_" + "0" * 16 + "_" + "0" * 64, "stranger": True},
            {"credential": admin}, {"credential": cell.credential("web")}]
        clients = [Client(f"{seed} {replica} {n}", cells, replica.client, **identity)
                   for replica in (master, follower) for n, identity in enumerate(identities)]
        clients += [Client(f"{seed} {name}", cells, master.ports["certified"],
                           authority.context(name))
                    for name in ("client-test", "client-slow", "replica-1")]
        clients += [Client(f"{seed} root {n}", cells, master.local) for n in range(4)]

        def now_and_then(turn):
            read_pages(master)
            if turn == 2:  # While it is in use.  The random requests may have removed it already.
                cell.lockctl("credential", "revoke", "web",
                             endpoints=",".join(cell.addresses_of("root")))

        outcomes = run_clients(seed, clients, [cell], now_and_then)
        assert {"ok", "denied", "not_master"} <= {outcome for _, outcome in outcomes}, outcomes
        wait_for("equal states", lambda: len({
            (status["slot_applied"], status["digest"])
            for status in map(status_for_root, cell.replicas)}) == 1)
        for line in pathlib.Path(f"{master.folder}.audit").read_text().split("\n")[:-1]:
            assert "result" in json.loads(line)


def status_for_root(replica):
    with replica.connect(principal="root") as connection:
        return connection.call("cell.status")


def try_group(seed):
    with Group("east", "west") as group:
        cells = list(group.cells.values())
        for cell in cells:
            use_features(cell.replicas[0], seed)
        group.form()
        for name, cell in (("a", "east"), ("b", "west")):
            group.ctl("mkdir", name)
            group.ctl("group", "move", name, cell)
        ids = [cell_id(cell) for cell in cells]
        clients = [Client(f"{seed} {at} {n}", ids[::1 - 2 * at], address)
                   for at, cell in enumerate(cells)
                   for n, address in enumerate((cell.replicas[0].client, cell.replicas[0].local))]

        def now_and_then(turn):
            read_pages(cells[turn % 2].replicas[0])
            for client in clients:  # Such orders may pause all names, so they come last.
                client.requests.forges = 50 * turn >= ROUNDS // 2

        outcomes = run_clients(seed, clients, cells, now_and_then)
        assert {"ok", "moved"} <= {outcome for _, outcome in outcomes}, outcomes
        for cell in cells:  # What the requests have left in the store can be loaded.
            assert cell.replicas[0].terminate() == 0
        group.restart_killed()


@case("random requests of all kinds of clients end no replica of a protected cell",
      seconds=(LAST - FIRST + 1) * ROUNDS // 4)
def _():
    for seed in range(FIRST, LAST + 1):
        try_protected_cell(seed)


@case("random requests, orders and messages end no replica of a group",
      seconds=(LAST - FIRST + 1) * ROUNDS // 4)
def _():
    for seed in range(FIRST, LAST + 1):
        try_group(seed)


main()

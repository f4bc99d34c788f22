# SPDX-License-Identifier: Apache-2.0
"""sample.py -- samples of what a release has stored, which every later build must open.

    build=$(tools/dev/releases/released.sh RELEASE)
    python3 tests/released/sample.py "$build/lockd/lockd" "$build/tools/lockctl" RELEASE

makes tests/released/RELEASE.tar.xz.  A sample has the stores of a cell of three, whose replicas
were killed; a backup; and answers.json, what the release itself answered about all that.
tests/process/releases/test_released.py compares these answers with those of today's build.
"""

import copy
import json
import pathlib
import sys
import tarfile

FOLDER = pathlib.Path(__file__).resolve().parent
sys.dont_write_bytecode = True
sys.path.append(str(FOLDER.parent / "process"))

from harness.cell import Cell
from harness.rpc import CellClient, RpcError
from harness.tap import wait_for
from harness.watching import Watcher

SETTINGS = {"name": "released", "principals": ("team",)}
ROOT = "/ls/released"
LEVEL_TRANSACTIONS = 6  # From here on the cell has what use_transactions() needs.
LEVEL_ENDING = 9  # And from here on what end_session() needs.
LEVEL_EPHEMERAL = 10  # And from here on what take_orders() needs.
LEVEL_READ_REPLICAS = 11
DAY_MS = 24 * 3600 * 1000


# What differs between two answers about the same state.
PASSING = ("epoch", "revision", "index", "ttl_left_ms")


class Administrator(CellClient):
    """Has all rights, because it uses the replicas' local sockets.  It never follows a replica to
    the master's port, where it would be an ordinary client."""

    hint = property(lambda _self: None, lambda _self, _address: None)

    def __init__(self, cell):
        super().__init__(cell.addresses_of("root"))


def ask(client, method, name):
    """The result about a node, or the error's name."""
    try:
        result = client.read(method, name=name)
    except RpcError as error:
        return {"error": error.name}
    return {member: value for member, value in result.items() if member not in PASSING}


def entries(client, folder):
    """All entries of a directory, page by page."""
    page = client.read("node.list", name=folder, limit=100)
    found = page["entries"]
    while page["more"]:
        page = client.read("node.list", name=folder, limit=100, after=found[-1]["name"])
        found += page["entries"]
    return found


def read_nodes(client, node):
    """What the cell answers about a node and all nodes below it, by method and name."""
    answers = {f"{method} {node}": ask(client, method, node)
               for method in ("node.get", "node.stat", "node.get_acl")}
    if answers[f"node.stat {node}"]["stat"]["kind"] == "directory":
        for entry in entries(client, node):
            answers.update(read_nodes(client, f"{node}/{entry['name']}"))
    return answers


def read_files(cell):
    """All nodes as the administrator sees them, and what another principal may see."""
    with Administrator(cell) as client:
        answers = read_nodes(client, ROOT)
    with cell.client("team") as client:
        for name in ("secret", "ours", "included"):
            answers[f"team {name}"] = ask(client, "node.get", f"{ROOT}/{name}")
    return answers


def read_locks(cell):
    """All claims by the names of their nodes, without the rest of a lock-delay."""
    with Administrator(cell) as client:
        locks = client.read("lock.list")["locks"]
    return {lock["name"]: [{member: value for member, value in claim.items()
                            if member != "left_ms"} for claim in lock["claims"]]
            for lock in locks}


def read_history(cell, after, last):
    """The events after a revision, up to another one."""
    watch = {"name": ROOT, "scope": "subtree", "content": True, "old_content": True, "from": after}
    with Watcher(cell.addresses, watch) as watcher:
        events = watcher.events[0]
        watcher.wait(lambda: events and events[-1]["revision"] >= last)
    return [event for event in events if event["revision"] <= last]


# ------------------------------------------------------------------ making


class Client:
    """A session that sends its commands on one connection and doesn't repeat them."""

    def __init__(self, cell, label, lease_ms=60000):
        self.connection = cell.master().connect()
        self.session = self.connection.call("session.open", label=label,
                                            lease_ms=lease_ms)["session"]
        self.number = 0
        self.answers = []

    def send(self, method, name=None, **params):
        """Sends a command and returns it; an acquire may have to wait."""
        self.number += 1
        if name is not None:
            params["name"] = f"{ROOT}/{name}"
        params = {"session": self.session, "request": self.number, **params}
        self.connection.request(method, **params)
        return params

    def call(self, method, name=None, **params):
        """Sends a command; its answer is one that the cell must remember."""
        params = self.send(method, name, **params)
        result = self.connection.answer()["result"]
        self.answers.append([method, params, result])
        return result


def put_files(client):
    for folder in ("acl", "many", "with a blank", "with a blank/grüße", "gone"):
        client.call("node.create", name=f"{ROOT}/{folder}", kind="directory")
    files = {
        "text": "one line\nand another\n",
        "empty": "",
        "large": "0123456789abcdef" * (256 * 1024 // 16),
        "with a blank/a file": "blank",
        "with a blank/grüße/日本語": "grüße, 日本語 🔒",
        "with a blank/" + "n" * 255: "a long name",
        "acl/team": "# a comment\nteam\n",
        "acl/us": "team\nlocal\n",
        "acl/nobody": "",
        "acl/friends": "list team\nlist missing\n",
        "secret": "for administrators",
        "ours": "for the team",
        "included": "for the team and its friends",
        **{f"many/{number}": str(number) for number in range(150)},
    }
    for name, content in files.items():
        client.call("node.put", name=f"{ROOT}/{name}", content=content)
    client.call("node.put", name=f"{ROOT}/binary", content_base64="AAECA/8KDQCAgYL+")
    client.call("node.delete", name=f"{ROOT}/gone")
    client.call("node.create", name=f"{ROOT}/gone", kind="file", content="back as a file")
    client.call("node.set_acl", name=f"{ROOT}/secret", read="nobody", change="nobody")
    client.call("node.set_acl", name=f"{ROOT}/ours", read="us", write="team")
    client.call("node.set_acl", name=f"{ROOT}/included", read="friends")


def use_transactions(client, cell):
    """What a cell has from LEVEL_TRANSACTIONS on, apart from locks: directories with content,
    numbered names, files that expire, quotas, and owners."""
    client.call("node.put", name=f"{ROOT}/many", kind="directory", content="150 small files")
    client.call("node.create", name=f"{ROOT}/jobs", kind="directory", content="a queue")
    for job in ("first", "second"):
        client.call("node.create", name=f"{ROOT}/jobs/", kind="file", content=job, sequential=True)
    client.call("node.put", name=f"{ROOT}/expires", content="tomorrow", ttl_ms=DAY_MS)
    client.call("node.txn", then=[
        {"op": "create", "name": f"{ROOT}/moved", "kind": "directory"},
        {"op": "put", "name": f"{ROOT}/moved/here", "content": "at one revision"}])
    client.call("cell.configure", name=f"{ROOT}/many", nodes=200, bytes=100000)
    client.call("cell.configure", principal="local", nodes=5000)
    with cell.client() as other:  # It has another principal, which owns this.
        other.call("node.put", name=f"{ROOT}/jobs/local", content="mine", ttl_ms=DAY_MS)


def take_places(cell):
    """A lock with places that are held, closed by a lock-delay, and awaited; and the results of
    transactions, which the cell remembers."""
    clients = {label: Client(cell, label) for label in ("first place", "third", "transacts")}
    asks = {"places": 2, "lock_delay_ms": 60000}
    clients["first place"].call("lock.acquire", "places", create=True, **asks)
    Client(cell, "second place", lease_ms=1000).call("lock.acquire", "places", **asks)
    clients["third"].send("lock.acquire", "places", **asks)
    transacts = clients["transacts"]
    transacts.call("lock.acquire", "guard", create=True)
    transacts.call("node.put", "guarded", content="by a holder", if_lock=f"{ROOT}/guard")
    for content in ("first", "second"):
        transacts.call("node.txn", **{
            "if": [{"name": f"{ROOT}/chosen", "exists": False}],
            "then": [{"op": "put", "name": f"{ROOT}/chosen", "content": content},
                     {"op": "get", "name": f"{ROOT}/text"}],
            "else": [{"op": "get", "name": f"{ROOT}/chosen"},
                     {"op": "get", "name": f"{ROOT}/missing"}]})
    wait_for("the lock-delay of a place", lambda: any(
        claim.get("delayed") for claim in read_locks(cell)[f"{ROOT}/places"]))
    return clients


def write_history(client, count):
    """Changes of one file, so that its generation and the log grow."""
    for number in range(count):
        client.call("node.put", name=f"{ROOT}/counter", content=f"{number}")


def take_locks(cell):
    """Locks in all states; returns the sessions that hold and await them."""
    clients = {label: Client(cell, label)
               for label in ("holder", "waiter", "reader", "second reader", "leader", "alive")}
    clients["holder"].call("lock.acquire", "held", create=True, lock_delay_ms=5000)
    clients["reader"].call("lock.acquire", "shared", create=True, mode="shared")
    clients["second reader"].call("lock.acquire", "shared", mode="shared")
    clients["leader"].call("lock.acquire", "office", create=True)
    clients["leader"].call("node.put", "office", content="10.0.0.7:80")
    clients["alive"].call("node.open", "alive", create="file", ephemeral=True, content="yes")
    clients["waiter"].send("lock.acquire", "held")
    failing = Client(cell, "failing", lease_ms=1000)
    failing.call("lock.acquire", "closed", create=True, lock_delay_ms=60000)
    wait_for("the lock-delay", lambda: any(
        claim.get("delayed") for claims in read_locks(cell).values() for claim in claims))
    return clients


def take_orders(cell):
    """Ephemeral locks in implicit directories, which are held, awaited and in a lock-delay; a
    directory that was implicit; and an ephemeral file that was replaced.  Returns the sessions."""
    holder, waiter, old, new = (Client(cell, f"orders {role}")
                                for role in ("holder", "waiter", "old", "new"))
    asks = {"create": True, "ephemeral": True, "parents": True}
    holder.call("lock.acquire", "orders/17/lock", **asks)
    waiter.send("lock.acquire", "orders/17/lock", **asks)
    holder.call("lock.acquire", "orders-kept/18/lock", **asks)
    holder.call("node.put", "orders-kept/paid/18", content="yes", parents=True)
    for service, address in ((old, "10.0.0.7:80"), (new, "10.0.0.8:80")):
        service.call("node.open", "orders-service", create="file", ephemeral=True, replace=True,
                     content=address)
    failing = Client(cell, "orders failing", lease_ms=1000)
    failing.call("lock.acquire", "orders-closed/19/lock", lock_delay_ms=60000, **asks)
    wait_for("the lock-delay of an order",
             lambda: read_locks(cell)[f"{ROOT}/orders-closed/19/lock"][0].get("delayed"))
    return {"orders holder": holder, "orders waiter": waiter, "orders old": old, "orders new": new}


def without_ephemerals(files):
    """The answers about files, as a restored cell gives them.  It has no ephemeral node."""
    gone = [key.removeprefix("node.stat ") for key, answer in files.items()
            if key.startswith("node.stat ") and answer["stat"].get("ephemeral")]
    kept = {key: answer for key, answer in copy.deepcopy(files).items()
            if key.partition(" ")[2] not in gone}
    for name in gone:
        for method in ("node.get", "node.stat"):
            stat = kept.get(f"{method} {name.rpartition('/')[0]}", {}).get("stat")
            if stat is not None:
                stat["children"] -= 1
        for answer in kept.values():
            if "owner_quota" in answer:  # Only their owner has one.
                answer["owner_quota"]["used_nodes"] -= 1
                answer["owner_quota"]["used_bytes"] -= files[f"node.stat {name}"]["stat"]["size"]
    return kept


def end_session(client, cell, lock=None):
    """Returns the key of a session that an operator has ended, and that may hold a lock."""
    hung = Client(cell, "ending")
    if lock is not None:
        hung.call("lock.acquire", lock, create=True)
    client.call("session.end", session_id=hung.session[:16])
    return hung.session


def read_settings(cell):
    """What holds for the whole cell; empty for a release without settings."""
    done = cell.lockctl("-o", "json", "settings")
    return json.loads(done.stdout) if done.returncode == 0 else {}


def change_settings(cell):
    cell.lockctl("settings", "history=8MiB", endpoints=cell.master().local)
    return read_settings(cell)


def add_read_replica(cell):
    """Adds one that never runs; returns its entry among the members."""
    done = cell.lockctl("member", "add", "--read-replica", 4, "127.0.0.1:1",
                        endpoints=cell.master().local)
    assert done.returncode == 0, done
    return read_read_replicas(cell)


def read_read_replicas(cell):
    return [one for one in cell.master().status()["members"] if one.get("read_replica")]


def fill(cell, backup):
    """Fills the cell and returns what it answers, to be compared with later answers."""
    level = cell.master().status()["level"]
    transactions = level >= LEVEL_TRANSACTIONS
    with Administrator(cell) as client:
        put_files(client)
        if transactions:
            use_transactions(client, cell)
        write_history(client, 200)
        wait_for("the log to be trimmed", lambda: all(
            replica.status()["log_first"] > 100 for replica in cell.replicas), 30)
        settings = change_settings(cell)
        ending = [end_session(client, cell)] if level >= LEVEL_ENDING else []
        orders = take_orders(cell) if level >= LEVEL_EPHEMERAL else {}
        read_replicas = add_read_replica(cell) if level >= LEVEL_READ_REPLICAS else []
        in_backup = without_ephemerals(read_files(cell))
        done = cell.lockctl("backup", backup, endpoints=cell.master().local)
        assert done.returncode == 0, done
        clients = {**take_locks(cell), **orders}
        if transactions:
            clients.update(take_places(cell))
        if ending:
            ending.append(end_session(client, cell, "hung"))
        write_history(client, 50)
        revision = client.read("node.stat", name=ROOT)["revision"]
    return {
        "sessions": {label: {"session": one.session, "requests": one.number,
                             "answers": one.answers} for label, one in clients.items()},
        "ending": ending,
        "locks": read_locks(cell),
        "in_backup": in_backup,
        "files": read_files(cell),
        "settings": settings,
        "read_replicas": read_replicas,
        "history": read_history(cell, revision - 100, revision),
    }


def make(target):
    with Cell(plain=True, **SETTINGS) as cell:
        cell.start()
        backup = cell.folder / "backup"
        answers = fill(cell, backup)
        with Administrator(cell) as client:
            write_history(client, 5)  # The tables on disk don't have these yet.
            answers["files"].update(read_nodes(client, f"{ROOT}/counter"))
        for replica in cell.replicas:
            replica.kill()
        (cell.folder / "answers.json").write_text(json.dumps(answers, ensure_ascii=False))
        with tarfile.open(target, "w:xz", preset=9) as archive:
            for path in ("answers.json", "backup",
                         *(f"{n}/store.{end}" for n in (1, 2, 3)
                           for end in ("db", "db-wal", "lock"))):
                archive.add(cell.folder / path, path, filter=anonymous)
    print(f"{target}: {target.stat().st_size} bytes")


def anonymous(entry):
    """An archive's entry without the user who made it."""
    entry.uid = entry.gid = 0
    entry.uname = entry.gname = "root"
    return entry


if __name__ == "__main__":
    make(FOLDER / f"{sys.argv[3]}.tar.xz")

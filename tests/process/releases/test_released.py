# SPDX-License-Identifier: Apache-2.0
"""What released builds have stored opens, whole.  tests/released/ has a sample of each release,
with what that release answered about it.  The samples are from plain cells, and open in protected
ones."""

import base64
import contextlib
import json
import pathlib
import shutil
import sys
import tarfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "released"))

import group_backup_sample
import group_sample
import sample
import wrapper_sample
import znode_sample
from harness import zookeeper as zk
from harness.cell import Cell
from harness.group import Group, look, restart_unlinked
from harness.holding import claims
from harness.protection import USER
from harness.rpc import Closed, RpcError
from harness.tap import case, main, wait_for

SAMPLES = sorted(sample.FOLDER.glob("*.tar.xz"))
# The samples' sessions and access lists have the principal of a plain port.
AS_LOCAL = {"identities": {USER: "local"}}


def unpack(archive, folder):
    """Unpacks a sample into a cell's folder; returns the old release's answers."""
    with tarfile.open(archive) as packed:
        packed.extractall(folder)
    return json.loads((folder / "answers.json").read_text(encoding="utf-8"))


def command(replica, *words):
    done = replica.lockd(*words)
    assert done.returncode == 0, done


def open_stores(cell, archive):
    """Starts today's replicas with the sample's stores; returns the old answers."""
    answers = unpack(archive, cell.folder)
    for replica in cell.replicas:
        command(replica, "adopt")
        replica.start(wait=False)
    cell.master()
    for one in answers["sessions"].values():  # Their leases run from here.
        with cell.client() as client:
            client.read("session.keepalive", session=one["session"])
    return answers


def compare(old, new, place):
    """All that the old release answered must still be there.  Members may be added."""
    if isinstance(old, dict) and isinstance(new, dict):
        for member, value in old.items():
            assert member in new, f"{place}: {member} is missing in {new}"
            compare(value, new[member], f"{place}: {member}")
    elif isinstance(old, list) and isinstance(new, list):
        assert len(old) == len(new), f"{place}: {len(old)} became {len(new)}"
        for number, (before, after) in enumerate(zip(old, new)):
            compare(before, after, f"{place}[{number}]")
    else:
        assert old == new, f"{place}: {str(old)[:200]} became {str(new)[:200]}"


def digests(cell):
    """The replicas' digests, which only the administrator sees, if all have the same slot."""
    found = []
    for replica in cell.replicas:
        with replica.connect(principal="root") as connection:
            status = connection.call("cell.status")
        found.append((status["slot_applied"], status["digest"]))
    return found if len({slot for slot, _ in found}) == 1 else None


def check_whole(archive):
    with Cell(**sample.SETTINGS, **AS_LOCAL) as cell:
        answers = open_stores(cell, archive)
        compare(answers["locks"], sample.read_locks(cell), "locks")
        compare(answers["files"], sample.read_files(cell), "files")
        history = answers["history"]
        compare(history, sample.read_history(cell, history[0]["revision"] - 1,
                                             history[-1]["revision"]), "history")
        for replica in cell.replicas:
            replica.wait_ready()
        compare(answers.get("settings", {}), sample.read_settings(cell), "settings")
        compare(answers.get("read_replicas", []), sample.read_read_replicas(cell), "read replicas")
        found = wait_for("equal slots on all replicas", lambda: digests(cell), 20)
        assert len(set(found)) == 1, found


def check_sessions(archive):
    with Cell(**sample.SETTINGS, **AS_LOCAL) as cell, cell.client() as client:
        answers = open_stores(cell, archive)
        sessions = answers["sessions"]
        for key in answers.get("ending", []):
            assert client.read("session.list", session_id=key[:16])["sessions"][0]["ending"]

        def send(label, method, **params):
            """Sends a session's next command.  It may be repeated if the answer is lost."""
            sessions[label]["requests"] += 1
            return client.read(method, session=sessions[label]["session"],
                               request=sessions[label]["requests"], **params)

        try:
            send("alive", "lock.acquire", name=f"{sample.ROOT}/closed", wait_ms=0)
            raise AssertionError("the lock-delay is over")
        except RpcError as error:
            assert error.name == "lock_delay", error

        # Each old command, when repeated, has the outcome that the old release gave.
        for one in sessions.values():
            for method, params, result in one["answers"]:
                del result["epoch"]
                compare(result, client.read(method, **params), f"{method} {params.get('name')}")

        held = f"{sample.ROOT}/held"
        waiter = {"session": sessions["waiter"]["session"],
                  "request": sessions["waiter"]["requests"]}
        token = sessions["holder"]["answers"][0][2]["token"]
        send("holder", "lock.release", name=held, token=token)
        assert client.read("lock.acquire", name=held, **waiter)["token"] > token

        send("holder", "node.put", name=f"{sample.ROOT}/new", content="today")
        send("alive", "session.close")
        assert sample.ask(client, "node.get", f"{sample.ROOT}/new")["content"] == "today"
        assert sample.ask(client, "node.get", f"{sample.ROOT}/alive") == {"error": "no_node"}


def check_orders(archive):
    """Each ephemeral node goes with its last user.  For samples of level 10 or higher."""
    with Cell(**sample.SETTINGS, **AS_LOCAL) as cell, cell.client() as client:
        sessions = open_stores(cell, archive)["sessions"]

        def close(label):
            client.read("session.close", session=sessions[label]["session"],
                        request=sessions[label]["requests"] + 1)

        def exists(name):
            return "stat" in sample.ask(client, "node.stat", f"{sample.ROOT}/{name}")

        close("orders holder")
        close("orders old")
        assert exists("orders/17/lock") and exists("orders-service")
        assert exists("orders-kept/paid/18") and not exists("orders-kept/18")
        close("orders waiter")
        close("orders new")
        assert not exists("orders") and not exists("orders-service")
        assert exists("orders-closed/19/lock")


def has_orders(archive):
    with tarfile.open(archive) as packed:
        return "orders holder" in json.load(packed.extractfile("answers.json"))["sessions"]


def check_nodes(backup, answers):
    """`nodes`, as a table or a view, has the cell's files.  The answers omit ephemeral ones."""
    rows = wrapper_sample.query(backup, "SELECT path, content FROM nodes WHERE kind = 'file'")
    assert {f"node.get {sample.ROOT}/{path}": content for path, content in rows}.items() >= {
        call: base64.b64decode(got.get("content_base64", "")) or got.get("content", "").encode()
        for call, got in answers.items()
        if call.startswith("node.get ") and got.get("stat", {}).get("kind") == "file"}.items()


def check_backup(archive):
    with Cell(count=1, **sample.SETTINGS, **AS_LOCAL) as cell:
        answers = unpack(archive, cell.folder)
        check_nodes(cell.folder / "backup", answers["in_backup"])
        for path in (cell.folder / "1").iterdir():
            path.unlink()
        command(cell.replicas[0], "restore", cell.folder / "backup")
        cell.replicas[0].start()
        cell.master()
        for answer in answers["in_backup"].values():
            for member in ("generation", "lock_generation", "acl_generation"):
                answer.get("stat", {}).pop(member, None)  # A restored cell counts from its clock.
        compare(answers["in_backup"], sample.read_files(cell), "files")
        with cell.client() as client:
            client.read("node.put", name=f"{sample.ROOT}/new", content="today")


def check_znodes(archive):
    with Cell(**znode_sample.SETTINGS, plain=True) as cell:
        answers = unpack(archive, cell.folder)
        command(cell.replicas[0], "adopt")
        cell.replicas[0].start()
        cell.master()
        number, password = answers["session"]
        stored = json.loads(cell.lockctl("-o", "json", "sessions").stdout)
        assert stored["lease_ms"] == 60_000, stored
        with znode_sample.connect(cell, zk.Session(number, bytes.fromhex(password))) as client:
            assert znode_sample.read_tree(client) == answers["znodes"]
            assert client.ok(zk.create("/log/jobs/", kind=zk.SEQUENTIAL)) == "/log/jobs/0000000003"
            assert client.zxid == answers["zxid"] + 1
            client.ok(zk.multi(zk.delete("/tables/jobs/job-0000000001"),
                               zk.delete("/tables/jobs/job-0000000002")))
            client.ok(zk.close_session())
        with znode_sample.connect(cell) as client:
            assert client.call(zk.exists("/owned")).error == zk.NO_NODE
            wait_for("the end of the container",
                     lambda: client.call(zk.exists("/tables/jobs")).error)


def check_znode_backup(archive):
    def connect():
        with contextlib.suppress(Closed):  # While locks are closed.
            return znode_sample.connect(cell)

    with Cell(**znode_sample.SETTINGS, plain=True) as cell:
        answers = unpack(archive, cell.folder)
        for path in (cell.folder / "1").iterdir():
            path.unlink()
        command(cell.replicas[0], "restore", cell.folder / "backup")
        cell.replicas[0].start()
        with wait_for("a session", connect, 120) as client:
            assert znode_sample.read_tree(client) == answers["in_backup"]
            assert client.zxid > answers["zxid"]


def unpack_group(archive, group):
    """Gives each cell its store and its backup; returns the old release's answers."""
    answers = unpack(archive, group.root.folder)
    for name, cell in group.cells.items():
        shutil.copytree(group.root.folder / name, cell.folder, dirs_exist_ok=True)
    return answers


def check_group(archive):
    with Group(*group_sample.CELLS, **AS_LOCAL) as group:
        answers = unpack_group(archive, group)
        for cell in group.cells.values():
            command(cell.replicas[0], "adopt")
        if answers.get("mark") is None:
            group.restart_killed()
        else:
            for cell in group.cells.values():
                restart_unlinked(cell)
                assert not cell.master().status().get("group_never_confirmed")
            assert group_sample.read_mark(group.root) == answers["mark"]
        for name, cell in group.cells.items():
            compare(answers["cells"][name], group_sample.read_cell(cell), name)

        # A client finishes the move, with the ticket that the old cell shows.
        west = group["west"]
        ticket = group_sample.ask(group["east"], "node.get", "flying")["ticket"]
        with west.client() as client:
            client.call("group.take", ticket=ticket)
            for node in group_sample.NODES:
                compare(answers["flying"][f"node.get flying/{node}"],
                        group_sample.ask(west, "node.get", f"flying/{node}"), node)
            for directory, holder in answers["holders"].items():
                assert claims(west, f"{directory}/closed")[0]["delayed"]
                client.call("lock.release", session=holder["west"], request=1,
                            name=f"/ls/prod/{directory}/file", token=holder["token"])
                client.call("session.close", session=holder["west"], request=2)
                assert group.answer(west, f"{directory}/alive") == "no_node"


def check_group_backups(archive):
    with Group(*group_sample.CELLS, **AS_LOCAL) as group:
        answers = unpack_group(archive, group)
        for name, cell in group.cells.items():
            group.restore(name, cell.folder / "backup")
            with cell.client() as client:
                report = look(client)._asdict()
            old = answers["cells"][name]["report"]
            assert report.pop("cell") != old.pop("cell")
            compare(old, report, name)
            assert group.answer(cell, "stays") == "paused"


def check_backup_of_group(archive):
    with Group(*group_sample.CELLS, **AS_LOCAL) as group, tarfile.open(archive) as packed:
        packed.extractall(group.root.folder)
        backup = group.root.folder / "backup"
        assert "2 cells" in group.ctl("backup", "--group", "--verify", backup)
        for (name, cell), cash in zip(group.cells.items(), (b"40", b"60")):
            cell.replicas[0].write_config()
            command(cell.replicas[0], "restore", backup / f"{name}.backup")
            cell.replicas[0].start()
            cell.master()
            group.ctl("backup", cell.folder / "again", endpoints=cell.endpoints)
            nodes = dict(wrapper_sample.query(
                cell.folder / "again", "SELECT path, CAST(content AS BLOB) FROM nodes"))
            assert nodes[f"{name}/cash"] == cash, nodes
            assert b"127." not in nodes[".group"], nodes


for _path in sorted(group_backup_sample.FOLDER.glob("*.tar.xz")):
    case(f"group backup of release {_path.name.removesuffix('.tar.xz')}: it can be restored")(
        lambda archive=_path: check_backup_of_group(archive))

for _path in sorted(group_sample.FOLDER.glob("*.tar.xz")):
    _release = _path.name.removesuffix(".tar.xz")
    for _what, _check in (
            ("map, marks, holders and an unfinished move are whole", check_group),
            ("restored cells have their names and parcels, and serve none", check_group_backups)):
        case(f"group of release {_release}: {_what}", seconds=90)(
            lambda archive=_path, check=_check: check(archive))

for _path in sorted(znode_sample.SAMPLES.glob("*.tar.xz")):
    _release = _path.name.removesuffix(".tar.xz")
    for _what, _check in (("all are whole, and their session continues", check_znodes),
                          ("the backup can be restored", check_znode_backup)):
        case(f"znodes of release {_release}: {_what}", seconds=180)(
            lambda archive=_path, check=_check: check(archive))

for _path in SAMPLES:
    _release = _path.name.removesuffix(".tar.xz")
    for _what, _check in (
            ("files, access lists, locks and history are whole", check_whole),
            ("sessions go on, and their locks pass to waiters", check_sessions),
            ("the backup can be restored", check_backup),
            *([("ephemeral locks go with their last claim", check_orders)]
              if has_orders(_path) else [])):
        case(f"data of release {_release}: {_what}", seconds=90)(
            lambda archive=_path, check=_check: check(archive))

main()

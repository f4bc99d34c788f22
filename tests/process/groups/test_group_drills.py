# SPDX-License-Identifier: Apache-2.0
"""The procedures of docs/operating/shard.md and backup.md, with running clients.

Each cell has a directory of its own name, with a file and a lock."""

from __future__ import annotations

import contextlib
import functools
import json
import pathlib
import shutil
import signal
from collections.abc import Iterator
from contextlib import ExitStack

import upgrade_drills  # noqa: F401
from drills import Balancer, Holders, Recovery, drill
from harness import zookeeper as zk
from harness.cell import STEADY, Cell, Replica
from harness.group import Group, wait_for_first_yes, wait_for_level
from harness.outcome import fails, ok
from harness.programs import BUILD, LOCKCTL, run
from harness.protection import certificate, replica_files
from harness.reading import Reader, now_us
from harness.rpc import Closed, RpcError
from harness.tap import main, wait_for
from harness.user import give_away
from harness.web import get, metrics

WEAK, DOWN = 1, 2
CONFLICT, NO_NODE, UNAVAILABLE, DENIED = 65, 66, 69, 77
WAITING = "was down, and waits until another cell confirms that it is still a member of the group"

# ---------------------------------------------------------------- preparation


def fill(group: Group) -> None:
    for name in group.cells:
        group.ctl("mkdir", name)
        group.ctl("put", f"{name}/file", "saved")
        group.ctl("group", "pin", name, name)
    for cell in group.cells.values():
        wait_for_first_yes(cell)


def new_group(stack: ExitStack, *names: str) -> Group:
    group = stack.enter_context(Group(*names, zookeeper=True))
    group.form()
    return group


def balanced_group(stack: ExitStack, **settings: object) -> tuple[Group, list[Balancer]]:
    """East and west, of which the map lists only the load balancers."""
    group = stack.enter_context(Group("east", "west", zookeeper=True, **settings))
    group.start()
    east, west = balancers = [stack.enter_context(Balancer(cell)) for cell in group.cells.values()]
    for balancer in balancers:
        balancer.wait_for_replicas(group.count)
    group.ctl("group", "create", "prod", "--advertise", east.address, endpoints=east.address)
    group.ctl("group", "add", west.address, "--advertise", west.address, endpoints=east.address)
    return group, balancers


def add_read_replica(cell: Cell) -> Replica:
    replica = cell.new_replica(2)
    ok(cell.root("member", "add", "--read-replica", replica.number, replica.peer))
    return cell.join(replica)


def hold(stack: ExitStack, cell: Cell, *endpoints: str) -> Holders:
    """Starts one client for each of the endpoints, and waits until one has the cell's lock."""
    holders = stack.enter_context(Holders(cell, f"{cell.name}/lock"))
    for each in endpoints:
        holders.add(each)
    holders.wait_for_grants(1)
    return holders


def read(stack: ExitStack, cell: Cell, endpoints: str, *options: str) -> Reader:
    reader = stack.enter_context(Reader(endpoints, f"{cell.name}/file", *options, every="500ms"))
    reader.wait("a first read", lambda result: "content" in result)
    return reader


def back_up(cell: Cell) -> pathlib.Path:
    ok(cell.root("backup", cell.folder / "backup"))
    return cell.folder / "backup"


def restore(replica: Replica, backup: pathlib.Path) -> None:
    file = pathlib.Path(shutil.copy(backup, replica.cell.folder / "to-restore"))
    give_away(BUILD, file)
    ok(replica.lockd("restore", file))
    replica.start()
    wait_for_level(replica.cell)


def start(cell: Cell) -> None:
    """Starts a cell that may not serve."""
    for replica in cell.replicas:
        replica.start()


# --------------------------------------------------------------------- checks


def wait_for_content(reader: Reader, content: str) -> None:
    reader.wait(f"the running client to read {content!r}",
                lambda result: result.get("content") == content, now_us(), 30)


def wait_for_health(cell: Cell, status: int, *words: str) -> str:
    seen = [""]

    def matches() -> bool:
        done = cell.lockctl("health")
        seen[0] = done.stdout.decode()
        return done.returncode == status and all(word in seen[0] for word in words)

    try:
        wait_for(f"the health {status} with {words}", matches, 20, every=0.5)
    except AssertionError as error:
        raise AssertionError(f"{error}: {seen[0]}") from None
    return seen[0]


def wait_for_log(replica: Replica, event: str, count: int = 1) -> None:
    wait_for(f"{event} in the log", lambda: replica.log().count(event) >= count, 20)


def wait_until_healthy(cell: Cell) -> None:
    wait_for("a healthy group", lambda: cell.admin("health", "--group").returncode == 0, 20, 0.5)


def outcome(replica: Replica, way: str, method: str, **params: object) -> str:
    """"ok", or the error's name.  A lock is requested in a new session."""
    with replica.connect(principal="root" if way == "local" else None) as connection:
        try:
            if way == "forwarded":
                connection.call("client.forward")
            if method == "lock.acquire":
                params.update(session=connection.call("session.open")["session"], request=1)
            connection.call(method, **params)
        except RpcError as error:
            return error.name
    return "ok"


def check_serves_nothing(cell: Cell, refusal: str = "unavailable") -> None:
    """`refusal` is a further error that the cell may return."""
    name = f"/ls/local/{cell.name}"
    for replica in cell.running():
        for way in ("direct", "forwarded", "local"):
            for method, params in (("node.get", {"name": f"{name}/file"}),
                                   ("node.get", {"name": f"{name}/file", "level": "sequential"}),
                                   ("node.put", {"name": f"{name}/file", "content": "forbidden"}),
                                   ("lock.acquire", {"name": f"{name}/free", "create": True})):
                answer = outcome(replica, way, method, **params)
                assert answer in ("unavailable", "not_master", refusal), \
                    (replica, way, method, params, answer)
        with contextlib.suppress(Closed), zk.Client(replica.zookeeper):
            raise AssertionError(f"{replica} has opened a ZooKeeper session")
        assert "Mode:" not in zk.word(replica.zookeeper, "srvr")


def check_probes_fail(cell: Cell) -> None:
    for replica in cell.running():
        for probe in ("/readyz", "/masterz"):
            assert get(replica, probe).status == 503, (replica, probe)


def create_znode(cell: Cell, path: str) -> None:
    with zk.Client(cell.master().zookeeper) as client:
        client.ok(zk.create(path))
        client.ok(zk.close_session())


def check_znode(cell: Cell, path: str) -> None:
    with zk.Client(cell.master().zookeeper) as client:
        client.ok(zk.exists(path))
        client.ok(zk.close_session())


def come_back_given_up(cell: Cell) -> None:
    start(cell)
    check_serves_nothing(cell, "moved")
    wait_for_log(cell.replicas[0], "group.given_up")
    for replica in cell.replicas:
        cell.wait_caught_up(replica)
    check_serves_nothing(cell, "moved")
    check_probes_fail(cell)
    fails(CONFLICT, cell.admin("group", "confirm"), "given it up")


# -------------------------------------------------------------- a cell is lost


@drill("a restored cell is readmitted, and the lost one then serves nothing")
def _(stack: ExitStack) -> Iterator[None]:
    group, (to_east, to_west) = balanced_group(stack)
    east, west = group.cells.values()
    add_read_replica(west)
    successor = stack.enter_context(Cell(1, "west", zookeeper=True))
    to_successor = stack.enter_context(Balancer(successor))
    yield
    fill(group)
    create_znode(west, "/saved")
    backup = back_up(west)
    group.ctl("put", "west/file", "unsaved")
    survivors = hold(stack, east, to_east.address)
    holders = hold(stack, west, to_east.address, to_east.address)
    reader = read(stack, west, to_east.address)

    group.kill("west")
    restore(successor.replicas[0], backup)
    check_serves_nothing(successor, "paused")
    fails(CONFLICT, successor.admin("group", "confirm"), "group add")
    to_successor.wait_for_replicas(1)
    command = Recovery(stack, east, "add", to_successor.address, "--advertise",
                       to_successor.address, endpoints=to_east.address)
    command.end()
    wait_for_content(reader, "saved")
    holders.wait_for_grants(2)
    check_znode(successor, "/saved")
    wait_until_healthy(east)

    holders.add(west.endpoints)
    come_back_given_up(west)
    to_west.wait_for_replicas(0)
    assert ok(west.lockctl("get", "west/file")) == "saved"
    assert (len(survivors.tokens()), len(holders.tokens())) == (1, 2)


@drill("a cell is removed as lost, and then serves nothing")
def _(stack: ExitStack) -> Iterator[None]:
    group = new_group(stack, "east", "west")
    east, west = group.cells.values()
    add_read_replica(west)
    yield
    fill(group)
    survivors = hold(stack, east, east.endpoints)
    holders = hold(stack, west, east.endpoints, east.endpoints)
    reader = read(stack, west, east.endpoints)

    group.kill("west")
    Recovery(stack, east, "remove", "--lost", "west").end()
    fails(NO_NODE, group.lockctl("get", "west/file"))
    holders.wait_for_grants(2)
    group.ctl("put", "west/file", "again")
    wait_for_content(reader, "again")

    holders.add(west.endpoints)
    come_back_given_up(west)
    assert ok(west.lockctl("get", "west/file")) == "again"
    assert (len(survivors.tokens()), len(holders.tokens())) == (1, 2)


def run_during_the_minute(stack: ExitStack, readmits: bool) -> Iterator[None]:
    group = new_group(stack, "east", "west")
    east, west = group.cells.values()
    successor = stack.enter_context(Cell(1, "west"))
    yield
    fill(group)
    backup = back_up(west)
    holders = hold(stack, west, east.endpoints, east.endpoints)
    before = group.json("group", "show")["epoch"]
    group.kill("west")
    if readmits:
        restore(successor.replicas[0], backup)
    words = ("add", successor.endpoints) if readmits else ("remove", "--lost", "west")

    for is_brief in (True, False):
        command = Recovery(stack, east, *words)
        command.process.send_signal(signal.SIGSTOP)  # It must not find a cell that runs briefly.
        group.restart_killed()
        group.ctl("lock", "west/free", "--", "true")
        if is_brief:
            group.kill("west")
        command.process.send_signal(signal.SIGCONT)
        errors = command.end(CONFLICT)
        assert "the cell west ran during the wait" in errors, errors
    assert group.json("group", "show")["epoch"] == before
    group.ctl("put", "/ls/prod/east/file", "both", "/ls/prod/west/file", "both")
    assert len(holders.tokens()) == 1

    group.kill("west")
    Recovery(stack, east, *words).end()
    holders.wait_for_grants(2)


drill("remove --lost refuses if the cell runs during the minute, and can be repeated")(
    functools.partial(run_during_the_minute, readmits=False))
drill("a readmission refuses if the lost cell runs during the minute, and can be repeated")(
    functools.partial(run_during_the_minute, readmits=True))


@drill("a lost cell with revoked certificates keeps waiting")
def _(stack: ExitStack) -> Iterator[None]:
    group = stack.enter_context(Group("east", "west", zookeeper=True))
    east, west = group.cells.values()
    files = replica_files("east", 1, east.host)
    # The other drills use the same certificates, so east gets a revocation list of its own.
    authority = shutil.copytree(pathlib.Path(files["ca"]).parent, east.folder / "ca")
    give_away(BUILD, authority)
    files = {**files, "crl": str(authority / "crl.pem")}
    east.replicas[0].write_config(tls=files, peer_tls=files)
    group.form()
    add_read_replica(west)
    successor = stack.enter_context(Cell(1, "west", zookeeper=True))
    successor.replicas = [successor.new_replica(3)]
    successor.replicas[0].write_config()
    yield
    fill(group)
    backup = back_up(west)
    holders = hold(stack, west, east.endpoints)

    group.kill("west")
    loads = east.replicas[0].log().count("tls.loaded")
    ok(run(LOCKCTL, "cert", "--dir", authority, "revoke",
           *(replica.config()["tls"]["cert"] for replica in west.replicas)))
    wait_for_log(east.replicas[0], "tls.loaded", loads + 2)
    restore(successor.replicas[0], backup)
    Recovery(stack, east, "add", successor.endpoints).end()
    holders.wait_for_grants(2)

    holders.add(west.endpoints)
    start(west)
    check_serves_nothing(west)
    wait_for_log(west.replicas[0], "group.waiting")
    wait_for_health(west, DOWN, WAITING, "revoked")
    check_serves_nothing(west)
    check_probes_fail(west)
    assert "group.given_up" not in west.replicas[0].log()
    assert len(holders.tokens()) == 2


# ----------------------------------------------------------- the group is lost


@drill("a group is restored on its own addresses, and its running clients return")
def _(stack: ExitStack) -> Iterator[None]:
    group, balancers = balanced_group(stack)
    east, west = group.cells.values()
    entry, folder = balancers[0].address, east.folder / "monday"
    joiners = [cell.new_replica(2) for cell in (east, west)]
    for joiner in joiners:
        joiner.config()  # Makes its certificate.
    yield
    fill(group)
    create_znode(west, "/saved")
    ok(east.admin("backup", "--group", folder, endpoints=entry))
    group.ctl("backup", "--group", "--verify", folder)
    for cell in ("east", "west"):  # The clients get a newer map than the backup has.
        group.ctl("group", "pin", "west", cell)
    group.ctl("put", "/ls/prod/east/file", "unsaved", "/ls/prod/west/file", "unsaved")
    holders = [hold(stack, cell, entry, entry) for cell in (east, west)]
    readers = [read(stack, cell, entry) for cell in (east, west)]

    group.kill()
    for cell, balancer in zip((east, west), balancers):
        balancer.wait_for_replicas(0)
        cell.replicas[0].wipe()
        restore(cell.replicas[0], folder / f"{cell.name}.backup")
        check_serves_nothing(cell, "paused")
        balancer.wait_for_replicas(1)
    Recovery(stack, east, "add", east.endpoints, west.endpoints).end()
    for joiner in joiners:
        ok(joiner.cell.root("member", "add", joiner.number, joiner.peer))
        joiner.cell.join(joiner)

    for reader in readers:
        wait_for_content(reader, "saved")
    for each in holders:
        each.wait_for_grants(2)
    check_znode(west, "/saved")
    group.ctl("put", "/ls/prod/east/file", "both", "/ls/prod/west/file", "both", endpoints=entry)
    for reader in readers:
        wait_for_content(reader, "both")


@drill("a restore drill at a member's address is a stranger to the live group")
def _(stack: ExitStack) -> Iterator[None]:
    live = new_group(stack, "east", "west")
    east, west = live.cells.values()
    copy = stack.enter_context(Group("east", "west", zookeeper=True))
    stranger, folder = copy["west"].replicas[0], east.folder / "monday"
    stranger.client = west.replicas[0].client
    stranger.write_config()
    yield
    fill(live)
    ok(east.admin("backup", "--group", folder))
    live.ctl("put", "/ls/prod/east/file", "live", "/ls/prod/west/file", "live")
    holders = hold(stack, east, east.endpoints, east.endpoints)
    in_west = hold(stack, west, east.endpoints, east.endpoints)
    readers = [read(stack, cell, east.endpoints) for cell in (east, west)]
    before = live.json("group", "show")["epoch"]

    live.kill("west")
    for cell in copy.cells.values():
        restore(cell.replicas[0], folder / f"{cell.name}.backup")
    Recovery(stack, copy.root, "add", *(cell.endpoints for cell in copy.cells.values())).end()
    assert ok(copy.root.admin("get", "west/file")) == "saved"
    ok(copy.root.admin("lock", "east/lock", "--", "true"))
    wait_until_healthy(copy.root)
    wait_for_health(east, WEAK, "weak", "can't use the cell west", "a different cell")
    assert [link["state"] for link in east.master().status()["group_links"]] == ["stranger"]
    fails(UNAVAILABLE, live.lockctl("--timeout", "3s", "get", "west/file"))
    wait_for_content(readers[0], "live")
    assert len(holders.tokens()) == 1
    from_drill: list[object] = [*in_west.tokens()[1:]]

    stranger.pause()  # Clients would rightly change to it if the restart took five seconds.
    east.replicas[0].kill()
    start(east)
    wait_for_log(east.replicas[0], "group.waiting")
    stranger.resume()
    wait_for_health(east, DOWN, WAITING, "a different cell")  # It doesn't confirm east either.

    copy.kill()
    live.restart_killed()
    for reader in readers:
        wait_for_content(reader, "live")
    wait_until_healthy(east)
    assert live.json("group", "show")["epoch"] == before
    assert not any("group.given_up" in cell.replicas[0].log() for cell in (east, west))
    for reader in readers:
        from_drill += [result for result in reader.reads if result.get("content") == "saved"]
    assert not from_drill, f"the drill has served clients of the live group: {from_drill}"


# ---------------------------------------------------------------- a cell waits


def check_waiting(cell: Cell) -> None:
    master = cell.replicas[0]
    wait_for_log(master, "group.waiting")
    text = wait_for_health(cell, DOWN, "lockctl group confirm")
    assert text.startswith(f"down: the cell {cell.name} {WAITING} prod\n"), text
    assert metrics(master)["lockd_group_waiting"] == 1
    check_serves_nothing(cell)
    check_probes_fail(cell)
    fails(UNAVAILABLE, cell.lockctl("status", "--wait", "1s"), WAITING)
    for replica in cell.replicas:
        assert outcome(replica, "direct", "node.get", name=f"/ls/local/{cell.name}/file",
                       level="stale") == "ok"
    ok(cell.admin("group", "show", cell.name))
    ok(cell.admin("backup", cell.folder / "waiting"))
    ok(cell.lockctl("backup", "--verify", cell.folder / "waiting"))


@drill("a waiting cell shows why, and serves when an operator confirms it")
def _(stack: ExitStack) -> Iterator[None]:
    group = new_group(stack, "east", "west", "north")
    east, west, _north = group.cells.values()
    add_read_replica(east)
    yield
    fill(group)
    create_znode(east, "/saved")
    holders = hold(stack, east, east.endpoints, east.endpoints)
    reader = read(stack, west, east.endpoints)
    assert metrics(east.master())["lockd_group_waiting"] == 0
    assert "isn't waiting" in group.ctl("group", "confirm")

    group.kill()
    for cell in (east, west):
        start(cell)
    for cell in (east, west):
        check_waiting(cell)
    shown = json.loads(group.lockctl("-o", "json", "group", "show").stdout)
    assert {cell["name"]: cell["state"] for cell in shown["cells"]} == {
        "east": "waiting", "west": "waiting", "north": "down"}
    assert b"group confirm" in group.lockctl("group", "show").stdout
    fails(DENIED, east.lockctl("group", "confirm"))
    check_serves_nothing(east)

    assert group.ctl("group", "confirm") == "the cell east serves again\n"
    for cell in (east, west):  # East confirms west.
        ok(cell.lockctl("status", "--wait", "60s", timeout=60))
        wait_for_log(cell.replicas[0], "group.wait_ended")
        assert metrics(cell.master())["lockd_group_waiting"] == 0
        for replica in cell.replicas:
            wait_for(f"{replica} to be ready", lambda r=replica: get(r, "/readyz").status == 200)
    wait_for_content(reader, "saved")
    check_znode(east, "/saved")
    fails(75, group.lockctl("lock", "--try", "east/lock", "--", "true"))
    assert holders.tokens()


def remove_while_waiting(stack: ExitStack, lost: str) -> Iterator[None]:
    """West has missed a change of a list, and copying it invalidates the clients' caches."""
    certificate("late")
    group = new_group(stack, "east", "north", "west")
    survivors = [cell for cell in group.cells.values() if cell.name != lost]
    yield
    fill(group)
    ok(group.root.admin("put", "acl/users", "tester\nlate\nlist admins"))
    ok(group["west"].lockctl("get", "west/file", principal="late"))
    readers = [read(stack, cell, cell.endpoints) for cell in survivors]
    for cell in survivors:  # These clients exit during the wait, but the cells keep their sessions.
        read(stack, cell, cell.endpoints, "--cache").wait_cached()
    holders = hold(stack, group[lost], *(cell.endpoints for cell in survivors))
    group.kill("west")
    fails(73, group.root.admin("--timeout", "10s", "put", "acl/users", "tester\nlist admins"),
          "the cell west may lack")

    group.kill()
    for cell in survivors:
        start(cell)
    for cell in survivors:
        wait_for_log(cell.replicas[0], "group.waiting")
    choice = ["--acls-from", "north"] if lost == "east" else []
    if choice:
        fails(65, group["west"].admin("group", "remove", "--lost", lost), "--acls-from")
    command = Recovery(stack, group["west"], "remove", "--lost", lost, *choice)
    assert "no cell has confirmed west" in command.errors, command.errors
    check_serves_nothing(group["west"])
    command.end()
    for cell, reader in zip(survivors, readers):
        wait_for_content(reader, "saved")
        fails(DENIED, cell.lockctl("get", f"{cell.name}/file", principal="late"))
        ok(cell.lockctl("put", f"{cell.name}/file", "later"))
        wait_for_content(reader, "later")
    holders.wait_for_grants(2)
    wait_until_healthy(group["west"])


drill("waiting cells with caching clients and different lists remove a lost cell")(
    functools.partial(remove_while_waiting, lost="north"))
drill("waiting cells with caching clients and different lists remove the lost root cell")(
    functools.partial(remove_while_waiting, lost="east"))


@drill("cells behind load balancers need no operator after a full or a rolling restart")
def _(stack: ExitStack) -> Iterator[None]:
    group, balancers = balanced_group(stack, count=3, **STEADY)
    east, entry = group.root, balancers[0].address
    yield
    fill(group)
    readers = [read(stack, cell, entry) for cell in group.cells.values()]
    holders = hold(stack, east, entry, entry)
    for content in ("at once", "east first"):
        group.kill()
        for balancer in balancers:
            balancer.wait_for_replicas(0)
        if content == "east first":
            start(east)
            wait_for_health(east, DOWN, WAITING)
            balancers[0].wait_for_replicas(3)
            check_serves_nothing(east)
        group.restart_killed()
        for name, reader in zip(group.cells, readers):
            group.ctl("--timeout", "40s", "put", f"{name}/file", content, endpoints=entry)
            wait_for_content(reader, content)

    group.kill("west")
    waits = [replica.log().count("group.waiting") for replica in east.replicas]
    for replica in east.replicas * 2:  # In the second round, no replica has ever reached west.
        assert replica.terminate() == 0
        replica.start()
        east.wait_caught_up(replica)
        wait_for(f"{replica} to be ready", lambda r=replica: get(r, "/readyz").status == 200)
        group.ctl("--timeout", "40s", "lock", "east/free", "--", "true")
    assert [replica.log().count("group.waiting") for replica in east.replicas] == waits
    assert holders.tokens()


main()

# SPDX-License-Identifier: Apache-2.0
"""Rolling upgrades under load, from the releases and from a stand-in for a build that lacks the
newest level.  Replicas can go back to the old build until the last one is upgraded.  If the new
build has a newer level, the cell's level then rises, and the old build refuses the stores.

The first release has neither TLS nor credentials, so its cells are plain."""

import contextlib
import json
import pathlib
import tempfile
import threading
import time

from harness.cell import LOCKCTL, LOCKD, PREVIOUS, STEADY, Cell, Replica, run
from harness.group import administrator
from harness.outcome import ok
from harness.outside import compiler
from harness.program import Program
from harness.programs import BUILD
from harness.protection import ADMIN, USER
from harness.rpc import RpcError
from harness.sessions import Session
from harness.tap import Skip, Threads, case, main, note, wait_for
from harness.user import give_away, unprivileged
from harness.watching import Watcher
from harness.writers import Writers

ROOT = pathlib.Path(__file__).resolve().parents[3]
FIRST_RELEASE, PROTECTED_RELEASE = "c09988a", "96b7ea5e"
NEWEST = 14
LEVEL_EPHEMERAL = 10
LEVEL_ENDING = 9
LEVEL_GROUPS = 7
LEVEL_TRANSACTIONS = 6
LEVEL_PRINCIPALS = 5  # Events have principals, and access lists can include others.
LEVEL_SETTINGS = 4
UNKNOWN_FORMAT = "this build supports formats"
# Increments the number in a file.  Two at a time would lose an increment.
INCREMENT = 'number=$(cat "$0"); sleep 0.01; echo $((number + 1)) >"$0"'


def level(cell):
    return cell.master().status()["level"]


def replace(cell, writers, replica, binary=None, kill=False):
    """Restarts a replica with another build, by default the new one; writes must go on."""
    if kill:
        replica.kill()
    else:
        assert replica.terminate() == 0
    writers.wait(20)
    replica.start(binary=binary)
    cell.wait_caught_up(replica)
    wait_for("a healthy cell", lambda: cell.lockctl("health").returncode == 0, 20, every=0.1)
    writers.wait(20)


def wait_written(cell):
    """Waits until each replica has written all chosen slots, and so the new level, to its
    tables."""

    def look():
        found = [replica.status() for replica in cell.replicas]
        return all(found) and len({one[slot] for one in found
                                   for slot in ("slot_tables", "slot_chosen")}) == 1

    wait_for("all chosen slots in the tables", look, 20)


def check_transactions(cell, possible):
    """What needs LEVEL_TRANSACTIONS works, or is refused with what to do."""
    name = "/ls/local/newer"
    put = {"name": name, "content": "x"}
    with cell.client() as client, cell.master().connect(principal="root") as root:
        session = client.read("session.open", lease_ms=60000)["session"]
        owned = {"session": session, "request": 1}
        client.read("lock.acquire", name="/ls/local/guard", create=True, **owned)
        requests = (
            ("node.txn", {"then": [{"op": "put", **put}]}),
            ("node.put", {**put, "ttl_ms": 60000}),
            ("node.put", {**put, "if_lock": "/ls/local/guard", **owned, "request": 2}),
            ("node.create", {"name": name, "kind": "file", "sequential": True}),
            ("node.put", {"name": "/ls/local/folder", "kind": "directory", "content": "x"}),
            ("lock.acquire", {"name": "/ls/local/slots", "places": 2, "create": True, **owned,
                              "request": 3}),
            ("cell.configure", {"name": "/ls/local", "nodes": 1000}),
        )
        for method, params in requests:
            send = root.call if method == "cell.configure" else client.read
            if possible:
                send(method, **params)
                continue
            try:
                send(method, **params)
                raise AssertionError(f"{method} {params} was executed")
            except RpcError as error:
                assert error.name == "not_possible", (method, params, error)
                assert "older build; upgrade them first" in str(error), error
        client.read("session.close", session=session, request=4)
        if possible:
            assert client.read("node.get", name=name)["content"] == "x"


def check_groups(cell: Cell, possible: bool) -> None:
    """What needs LEVEL_GROUPS is refused below it, with what to do."""
    with administrator(cell) as client:
        session = client.read("session.open", lease_ms=60000)["session"]
        requests = (("session.bind", {"session": session, "request": 1}, None),
                    ("group.take", {"ticket": "1" * 32}, "in no group"),
                    ("group.order", {"content": ""}, "must be an order"),
                    ("group.query", {"content": ""}, "must be an order"))
        for method, params, refusal in requests:
            expected = refusal if possible else "older build; upgrade them first"
            try:
                client.read(method, **params)
                assert expected is None, f"{method} was executed"
            except RpcError as error:
                assert expected is not None and expected in str(error), (method, error)
        client.read("session.close", session=session, request=2)


def check_ending(cell: Cell, possible: bool) -> None:
    """Sessions are listed at any level, but ended only from LEVEL_ENDING on."""
    with cell.master().connect(principal="root") as root:
        session = root.call("session.open", lease_ms=1000)["session_id"]
        root.call("session.list", session_id=session)
        try:
            root.call("session.end", session_id=session)
            assert possible, "session.end was executed"
        except RpcError as error:
            expected = "has ended" if possible else "older build; upgrade them first"
            assert expected in str(error), error


def check_ephemeral(cell: Cell, possible: bool) -> None:
    """Below LEVEL_EPHEMERAL the options are refused.  None is ignored, so no node is left."""
    top = "/ls/local/orders"
    lock = {"name": f"{top}-1", "create": True, "ephemeral": True}
    opened = {"name": f"{top}-2", "create": "file", "ephemeral": True, "content": "new"}
    put = {"content": "x", "parents": True}
    requests: tuple[tuple[str, dict[str, object]], ...] = (
        ("lock.acquire", lock),
        ("lock.acquire", {**lock, "name": f"{top}-3/17/lock", "parents": True}),
        ("node.open", {**opened, "replace": True}),
        ("node.open", {**opened, "name": f"{top}/open/file", "parents": True}),
        ("node.put", {**put, "name": f"{top}/put/file"}),
        ("node.create", {**put, "name": f"{top}/create/file", "kind": "file"}),
        ("node.txn", {"then": [{**put, "op": "put", "name": f"{top}/txn/file"}]}),
    )
    session = Session(cell.addresses, lease_ms=60000)
    session.call("node.open", **{**opened, "content": "old"})
    for method, params in requests:
        try:
            session.call(method, **params)
            assert possible, f"{method} {params} was executed"
        except RpcError as error:
            assert not possible and error.name == "not_possible", (method, params, error)
            assert "older build; upgrade them first" in str(error), error
    with cell.client() as client:
        content = client.read("node.get", name=opened["name"])["content"]
        assert content == ("new" if possible else "old"), content
        session.close()
        left = [entry["name"] for entry in client.read("node.list", name="/ls/local")["entries"]
                if entry["name"].startswith("orders")]
    assert left == (["orders"] if possible else []), left
    if possible:  # The check may be repeated at the next level.
        ok(cell.lockctl("rm", "-r", top))


def check_features(cell, expected_level):
    """What a cell at this level can do, with a new build as its master."""
    assert level(cell) == expected_level
    done = cell.master().lockctl("settings", "history=16MiB")
    if expected_level >= LEVEL_SETTINGS:
        assert done.returncode == 0, done
    else:
        assert done.returncode == 65 and b"older build" in done.stderr, done

    check_transactions(cell, expected_level >= LEVEL_TRANSACTIONS)
    check_groups(cell, expected_level >= LEVEL_GROUPS)
    check_ending(cell, expected_level >= LEVEL_ENDING)
    check_ephemeral(cell, expected_level >= LEVEL_EPHEMERAL)
    principals = expected_level >= LEVEL_PRINCIPALS
    user = "local" if cell.plain else USER
    with Watcher(cell.addresses, {"name": "/ls/local/plan"}) as watcher:
        ok(cell.admin("put", "acl/planners", "list team"))
        ok(cell.admin("put", "acl/team", user))
        ok(cell.lockctl("put", "plan", "1"))
        ok(cell.admin("acl", "set", "--write", "planners", "plan"))
        done = cell.lockctl("put", "plan", "2")
        assert done.returncode == (0 if principals else 77), done
        ok(cell.admin("acl", "set", "--write", "", "plan"))
        watcher.wait(lambda: len(watcher.events[0]) >= (4 if principals else 3))
        found = {event.get("principal") for event in watcher.events[0]}
        expected = {user} if cell.plain else {user, ADMIN}
        assert found == (expected if principals else {None}), watcher.events[0]


def files(replica):
    return {path.name: path.read_bytes() for path in replica.folder.iterdir() if path.is_file()}


def check_refusal(replica):
    """The old build must refuse the store with a reason, in each command, and not change it."""
    before, config = files(replica), replica.config_path.read_text()
    alone = {**json.loads(config), "peers": {str(replica.number): replica.peer}}
    replica.config_path.write_text(json.dumps(alone))  # Or recover would first find the master.
    for words in ((), ("adopt",), ("recover", "--force")):
        done = replica.lockd(*words, binary=PREVIOUS)
        assert done.returncode == 1 and UNKNOWN_FORMAT in done.stderr.decode(), done
        assert files(replica) == before, f"{words} has changed the store"
    replica.config_path.write_text(config)


# ------------------------------------------------------------- the releases


def released(release=FIRST_RELEASE):
    """The folder with the release's lockd and lockctl."""
    done = run(ROOT / "tools/dev/releases/released.sh", release, timeout=300)
    last_line = done.stdout.decode().strip().rpartition("\n")[2]
    if done.returncode == 77:
        raise Skip(last_line)
    assert done.returncode == 0, done
    return pathlib.Path(last_line)


def client_programs(old):
    """Commands for lockctl: the release's with its own liblockd, the same program with today's
    liblockd, and today's.  Meson's environment has a path to today's library."""

    def with_library(build):
        return "env", f"LD_LIBRARY_PATH={build / 'libclient'}"

    today = LOCKCTL.parents[1]
    return (
        (*with_library(old), old / "tools" / "lockctl"),
        (*with_library(today), old / "tools" / "lockctl"),
        (LOCKCTL,),
    )


@case("programs and liblockd of the first release and of today load each other without a warning",
      seconds=180)
def _():
    old, today = released() / "libclient", LOCKCTL.parents[1] / "libclient"
    with tempfile.TemporaryDirectory(prefix="lockd-test-") as folder:
        # The release's example uses only functions that the release has, too.  It gets no
        # sanitizer, which today's library may need.
        source = old.parents[1] / "source" / "docs" / "examples" / "elect.c"
        elect = pathlib.Path(folder) / "elect"
        done = run(*compiler(old / "liblockd.so"), source,
                   "-I", ROOT / "libclient", "-L", today, "-llockd",
                   "-Wl,--allow-shlib-undefined", "-o", elect)
        assert done.returncode == 0, done
        for program, library in ((old.parent / "tools" / "lockctl", today), (elect, old)):
            command = ("env", "LD_BIND_NOW=1", f"LD_LIBRARY_PATH={library}")
            loaded = run(*command, "LD_TRACE_LOADED_OBJECTS=1", program)
            assert f"{library}/liblockd.so.0 " in loaded.stdout.decode(), loaded
            assert not loaded.stderr, loaded
            done = run(*command, program, "--help")
            assert b"sage: " in done.stdout + done.stderr, done
            assert b"liblockd" not in done.stderr, done


class Clients:
    """Clients of each program that hold a lock, wait for one that another program holds, and
    take turns.  None may notice an upgrade."""

    def __init__(self, cell, programs, stack):
        self.cell = cell
        self.programs = programs
        self.stack = stack
        self.stop = threading.Event()
        self.threads = Threads()
        self.count = cell.folder / "count"
        self.turns = []  # One entry for each increment.

    def lock(self, program, name):
        """`lockctl lock` without a command holds the lock until a signal."""
        return self.stack.enter_context(Program(
            *program, "--endpoints", self.cell.endpoints, "lock", "--lease", "60s", name))

    def start(self):
        self.count.write_text("0")
        self.holders = [self.lock(program, f"held-{number}")
                        for number, program in enumerate(self.programs)]
        self.tokens = [int(holder.line().split()[2]) for holder in self.holders]
        self.waiters = [self.lock(program, f"held-{(number + 1) % len(self.programs)}")
                        for number, program in enumerate(self.programs)]
        wait_for("all to wait", lambda: self.cell.master().status()["locks_waiting"]
                 >= len(self.waiters))
        for program in self.programs:
            self.threads.start(self.take_turns, program)
        self.threads.start(self.keep_session)

    def take_turns(self, program):
        while not self.stop.is_set():
            done = run(*program, "--endpoints", self.cell.endpoints, "lock", "--lease", "60s",
                       "turn", "--", "sh", "-c", INCREMENT, self.count)
            assert done.returncode == 0, done
            self.turns.append(program)

    def keep_session(self):
        """A session with an ephemeral file and a lock."""
        session = Session(self.cell.addresses, lease_ms=60000)
        session.call("node.open", name="/ls/local/alive", create="file", ephemeral=True)
        token = session.acquire("/ls/local/mine")
        while not self.stop.is_set():
            session.keep_alive()
            time.sleep(0.1)
        assert session.call("node.open", name="/ls/local/alive")["created"] is False
        session.release("/ls/local/mine", token)
        session.close()

    def finish(self):
        """Ends all clients, and checks that no lock or session was lost."""
        self.stop.set()
        self.threads.join()
        assert int(self.count.read_text()) == len(self.turns)
        assert set(self.turns) == set(self.programs), "a program had no turn"
        for number, holder in enumerate(self.holders):
            waiter = self.waiters[number - 1]
            assert (holder.process.poll(), waiter.process.poll()) == (None, None)
            holder.process.terminate()
            assert holder.process.wait(60) == 0
            token = int(waiter.line().split()[2])
            assert token > self.tokens[number], (token, self.tokens)


def upgrade_and_back(old, **settings):
    with Cell(**settings) as cell, contextlib.ExitStack() as stack:
        cell.start(binary=old / "lockd" / "lockd")
        clients = Clients(cell, client_programs(old), stack)
        clients.start()
        with Writers(cell, 4) as writers:
            for kill in (False, True):
                for replica in cell.replicas[:2]:
                    replace(cell, writers, replica, kill=kill)
                for replica in cell.replicas[:2]:
                    replace(cell, writers, replica, old / "lockd" / "lockd", kill=not kill)
            for replica in cell.replicas:
                replace(cell, writers, replica)
            clients.finish()
        writers.check()
        note(f"{writers}, {len(clients.turns)} turns")
        note(f"longest gap {writers.longest_gap() * 1000:.0f} ms")


@case("from the first release and back under load, old and new clients lose nothing", seconds=240)
def _():
    upgrade_and_back(released(), plain=True)


@case("from 0.3.0 and back under load, old and new clients of a protected cell lose nothing",
      seconds=400)
def _():
    # The threads of 0.3.0 garble requests, and it knows no operators.
    upgrade_and_back(released(PROTECTED_RELEASE), io_threads=0, operators=None)


def restores(cell: Cell, program: tuple[object, ...], lockd: pathlib.Path) -> bool:
    """This lockctl makes a backup.  Does that lockd restore it?  If not, it makes no store."""
    path = cell.folder / "backup"
    ok(cell.master().lockctl("backup", path, program=program))
    give_away(BUILD, path)
    with Cell(1, plain=cell.plain, operators=None) as new:
        replica = new.replicas[0]
        done = run(*unprivileged(BUILD), "prlimit", "--core=0", lockd, "restore", path, "--config",
                   replica.config_path)
        assert (replica.folder / "store.db").exists() == (done.returncode == 0), done
    return done.returncode == 0


@case("beside a replica of the first release, new ones do only what all understand", seconds=120)
def _():
    old = released()
    with Cell(plain=True, **STEADY) as cell:
        cell.start(binary=old / "lockd" / "lockd")
        assert cell.lockctl("mkdir", "acl").returncode == 0
        first, second, third = cell.replicas
        for replica in (first, second):
            assert replica.terminate() == 0
            replica.start()
            cell.wait_caught_up(replica)
        cell.transfer(first.number)
        check_features(cell, 3)
        for program in client_programs(old):  # A backup is the way back.
            assert restores(cell, program, old / "lockd" / "lockd")
        cell.wait_settled()  # All have the same digest.
        assert third.terminate() == 0
        third.start()
        wait_for("the level to rise", lambda: level(cell) == NEWEST)
        check_features(cell, NEWEST)
        for program in client_programs(old):
            assert restores(cell, program, LOCKD)
        assert not restores(cell, client_programs(old)[0], old / "lockd" / "lockd")
        cell.wait_settled()


@case("backups of a protected cell lead back to 0.3.0 while a member runs it", seconds=400)
def _():
    old = released(PROTECTED_RELEASE)
    old_lockd, programs = old / "lockd" / "lockd", client_programs(old)
    # The threads of 0.3.0 garble requests, and it knows no operators.
    with Cell(io_threads=0, operators=None, **STEADY) as cell:
        cell.start(binary=old_lockd)
        for replica in cell.replicas:
            assert all(restores(cell, program, old_lockd) for program in programs[::2])
            assert replica.terminate() == 0
            replica.start()
            cell.wait_caught_up(replica)
        wait_for("the level to rise", lambda: level(cell) == NEWEST)
        check_features(cell, NEWEST)

        # The release's lockctl learns that it has lost its lock, and backs up an ending session.
        with Program(*programs[0], "--endpoints", cell.endpoints, "lock", "--lease", "60s",
                     "hung") as holder, cell.master().connect(principal="root") as root:
            holder.line()
            claim = root.call("lock.list", name="/ls/local/hung")["locks"][0]["claims"][0]
            root.call("session.end", session_id=claim["session"])
            assert all(restores(cell, program, LOCKD) for program in programs)
            assert holder.process.wait(120) == 79


@case("programs of the first release use a cell with transactions, places and quotas",
      seconds=120)
def _():
    programs = client_programs(released())[:2]
    with Cell(plain=True) as cell, contextlib.ExitStack() as stack, cell.client() as client:
        cell.start()
        wait_for("the level", lambda: level(cell) == NEWEST)
        client.read("node.put", name="/ls/local/d", kind="directory", content="about d")
        client.read("cell.configure", name="/ls/local/d", nodes=1)
        session = Session(cell.addresses, lease_ms=60000)
        stack.callback(session.close)
        session.call("lock.acquire", name="/ls/local/slots", places=2, create=True)

        for program in programs:
            def check(status, output, *words, program=program):
                done = run(*program, "--endpoints", cell.endpoints, *words)
                assert done.returncode == status and output in done.stdout + done.stderr, done

            check(0, b"about d", "get", "d")
            check(0, b"directory", "stat", "d")
            check(0, b"", "put", "d/f", "1")
            check(75, b"quota", "put", "d/g", "2")
            check(0, b"f", "ls", "d")
            check(0, b"slots", "locks")
            check(65, b"2 places", "lock", "slots", "--", "true")
            check(0, b"", "rm", "d/f")


# ------------------------------------------------------------ a newer level


@case("a rolling upgrade under load can be undone until the last replica is upgraded", seconds=120)
def _():
    with Cell(**STEADY) as cell:
        cell.start(binary=PREVIOUS)
        with Writers(cell, 4) as writers:
            writers.wait(50)
            first, second, third = cell.replicas
            replace(cell, writers, first)
            replace(cell, writers, second)
            cell.transfer(first.number)
            check_features(cell, NEWEST - 1)
            replace(cell, writers, second, PREVIOUS)
            replace(cell, writers, first, PREVIOUS)
            assert level(cell) == NEWEST - 1
            for replica in cell.replicas:
                replace(cell, writers, replica)
            wait_for("the level to rise", lambda: level(cell) == NEWEST)
            check_features(cell, NEWEST)
            writers.wait(50)
        writers.check()
        note(f"longest gap {writers.longest_gap() * 1000:.0f} ms")
        wait_written(cell)
        second.terminate()
        check_refusal(second)
        third.kill()
        check_refusal(third)
        second.start()
        third.start()
        cell.wait_settled()


@case("the old build refuses a store whose new level is only in the WAL, and does not change it")
def _():
    with Cell() as cell:
        cell.start(binary=PREVIOUS)
        for replica in cell.replicas:
            replica.terminate()
            replica.start()
        wait_for("the level to rise", lambda: level(cell) == NEWEST)
        wait_written(cell)
        for replica in cell.replicas:
            replica.kill()  # Before a checkpoint of the WAL.
            assert (replica.folder / "store.db-wal").stat().st_size > 0
            check_refusal(replica)


@case("a joining replica with the old build is refused, and the cell keeps its level")
def _():
    with Cell() as cell:
        cell.start()
        wait_for("the level to rise", lambda: level(cell) == NEWEST)
        joiner = Replica(cell, 4)
        cell.replicas.append(joiner)
        joiner.write_config()
        ok(joiner.lockd("init", "--join", binary=PREVIOUS))
        ok(cell.master().lockctl("member", "add", 4, joiner.peer))
        joiner.start(wait=False, binary=PREVIOUS)
        wait_for("the refusal", lambda: any(
            "its build is too old" in replica.log() for replica in cell.replicas))
        joiner.terminate()
        joiner.start(wait=False)  # With the new build it can join.
        cell.wait_caught_up(joiner)
        assert level(cell) == NEWEST


main()

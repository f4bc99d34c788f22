# SPDX-License-Identifier: Apache-2.0
"""Groups as their users see them: one namespace over several cells, through lockctl."""

from __future__ import annotations

import contextlib
import json
import pathlib
import tempfile
import time
from collections.abc import Iterator

from harness.cell import LOCKCTL, Cell, run
from harness.group import IDLE, Group, administrator, look
from harness.holding import claims, ended, lockctl, wait_claims
from harness.manual import read
from harness.outcome import fails, ok
from harness.page import commands, output_matches, sections
from harness.phases import MOVE_PHASES, stop_at
from harness.protection import ADMIN, HOST
from harness.rpc import RpcError
from harness.sessions import Session
from harness.tap import case, main, wait_for

USAGE, CONFLICT, NO_NODE, UNAVAILABLE, TRY_AGAIN, DENIED = 64, 65, 66, 69, 75, 77
NAMES = [f"service-{number}" for number in range(12)]
LEASE_S = 12  # A move waits for the holders' next KeepAlive, a third of this.
LOCK = ("lock", "--lease", f"{LEASE_S}s", "web/port")


@contextlib.contextmanager
def group_with_web(cell: str = "east") -> Iterator[Group]:
    """A group of east and west, with the file web/port in this cell."""
    with Group("east", "west") as group:
        group.form()
        group.ctl("mkdir", "web")
        group.ctl("put", "web/port", "80")
        move(group, "web", cell)
        yield group


def move(group: Group, name: str, cell: str) -> None:
    group.ctl("group", "move", name, cell)
    assert group.owner(name) is group[cell]


def put_names(cell: Cell) -> None:
    """Gives a cell that is in no group a directory with a file for each of NAMES."""
    with cell.client() as client:
        for name in NAMES:
            client.call("node.create", name=f"/ls/local/{name}", kind="directory")
            client.call("node.put", name=f"/ls/local/{name}/file", content=name)


def places(group: Group) -> dict[str, str]:
    return {name: group.owner(f"{name}/file").name for name in NAMES}


def is_settled(cell: Cell) -> bool:
    with administrator(cell) as client:
        report = look(client)
    return (report.sealed, report.outgoing, report.incoming) == (False, IDLE, IDLE)


# ------------------------------------------------------------------------- the map


@case("a cell with data becomes a group; cells are added and removed, and names pinned and moved",
      seconds=180)
def _() -> None:
    with Group("east", "west", "north") as group:
        group.start()
        put_names(group["east"])
        stat = group.json("stat", f"{NAMES[0]}/file")
        group.ctl("group", "create", "prod")
        for prefix in ("local", "prod", "east"):
            assert group.ctl("get", f"/ls/{prefix}/{NAMES[0]}/file") == NAMES[0]

        group.ctl("group", "add", group["west"].endpoints)
        of_two = places(group)
        assert set(of_two.values()) == {"east", "west"}, of_two
        group.ctl("group", "add", group["north"].endpoints, "--weight", "2")
        of_three = places(group)
        assert "north" in of_three.values(), of_three
        assert all(of_three[name] in (of_two[name], "north") for name in NAMES), of_three
        for cell in group.cells.values():
            assert cell.endpoints in group.ctl("group", "show")
            listed = group.ctl("ls", endpoints=cell.endpoints).replace("/", "").split()
            names = [name for name in listed if name not in (".group", "acl")]
            assert names == sorted(NAMES), listed

        pinned, moved = NAMES[:2]
        target = group.other(pinned).name
        group.ctl("group", "pin", pinned, target)
        move(group, moved, group.other(moved).name)
        assert target in group.ctl("group", "show", pinned)
        group.ctl("group", "move")
        assert places(group) == {**of_three, pinned: target}
        group.ctl("group", "pin", "--remove", pinned)
        assert places(group) == of_three

        group.ctl("group", "remove", "north")
        assert places(group) == of_two
        assert "north" not in group.ctl("group", "show")
        # The root can leave, too.  It forwards clients that know no other cell.
        group.ctl("group", "remove", "east")
        assert set(places(group).values()) == {"west"}
        assert group.ctl("get", f"{NAMES[0]}/file") == NAMES[0]
        assert "only forwards clients" in group.ctl("health")
        group.kill("east", "north")
        after = group.json("stat", f"{NAMES[0]}/file", endpoints=group["west"].endpoints)
        for member in ("instance", "generation", "checksum", "modified_ms"):
            assert after["stat"][member] == stat["stat"][member], (stat, after)


@case("the example of docs/operating/shard.md prints what the page shows")
def _() -> None:
    with Group("east", "west") as group:
        group.start()
        group["west"].restrict()
        block = dict(sections(read("operating/shard.md"))["Make a group"])["console"]
        block = block.replace("10.0.0.1:7400", group["east"].endpoints)
        block = block.replace("10.0.1.1:7400", group["west"].endpoints)
        export, *steps = commands(block)
        for _machine, command, wanted in steps:
            line = f'exec 2>&1; PATH="{LOCKCTL.parent}:$PATH"; {export[1]}; {command}'
            printed = ok(run("sh", "-c", line, identity=group.root.identity(ADMIN)))
            assert output_matches(wanted, printed.splitlines()), (command, printed)


@case("the example of docs/guides/transactions.md prints what the page shows")
def _() -> None:
    blocks = dict(sections(read("guides/transactions.md"))["Across cells"])
    with Group("east", "west") as group, tempfile.TemporaryDirectory() as folder:
        group.form()
        pathlib.Path(folder, "transfer.json").write_text(blocks["json"])
        for _machine, command, wanted in commands(blocks["console"]):
            line = (f'exec 2>&1; cd "{folder}"; PATH="{LOCKCTL.parent}:$PATH"; '
                    f"export LOCKD_ENDPOINTS={group.endpoints}; {command}")
            printed = ok(run("sh", "-c", line, identity=group.root.identity(ADMIN)))
            assert output_matches(wanted, printed.splitlines()), (command, printed)
        assert (group.owner("alice").name, group.owner("bob").name) == ("east", "west")


@case("a transaction that is paused for a silent cell learns when to retry")
def _() -> None:
    with Group("east", "west") as group:
        group.form()
        puts = [{"op": "put", "name": f"/ls/local/{group.free_name(group[cell], cell)}",
                 "content": "x"} for cell in ("east", "west")]
        group["west"].replicas[0].kill()
        with contextlib.closing(group["east"].master().connect()) as connection:
            connection.request("node.txn", then=puts)
            error = connection.answer()["error"]
        assert "needs the cell west" in error["message"], error
        assert error["data"]["code"] == "paused" and error["data"].get("retry_ms", 0) > 0, error


@case("the coordinator of a transaction finds misplaced names whose hints have the same hash")
def _() -> None:
    names = ["account-82", "account-138"]  # Their hashes agree in the lowest ten bits.
    with Group("east", "west", "north") as group, group["east"].client() as client:
        group.form()
        for name in names:
            group.ctl("put", name, "0")
            assert group.owner(name) is group["west"]
            move(group, name, "north")
        puts = [{"op": "put", "name": f"/ls/local/{name}", "content": "1"}
                for name in (group.free_name(group["east"], "home"), *names)]

        def commits() -> bool:
            try:
                return bool(client.call("node.txn", then=puts)["succeeded"])
            except RpcError as error:
                assert error.name == "paused", error
                return False

        wait_for("the transaction to commit", commits, 5)


@case("a cell joins with its own names, unless the group has one of them")
def _() -> None:
    with Group("east", "west") as group:
        group.start()
        west = group["west"]
        group.ctl("put", "both", "of east")
        ok(west.lockctl("put", "both", "of west"))
        put_names(west)
        group.ctl("group", "create", "prod")
        fails(CONFLICT, group.lockctl("group", "add", west.endpoints), "both")
        assert ok(west.lockctl("get", "both")) == "of west"
        group.ctl("put", "new", "the group still makes names")

        ok(west.lockctl("rm", "both"))
        group.ctl("group", "add", west.endpoints)
        assert group.ctl("get", "both", endpoints=west.endpoints) == "of east"
        assert set(places(group).values()) == {"east", "west"}


@case("bad input is refused with its cause, and changes nothing")
def _() -> None:
    with Group("east", "west") as group:
        group.start()
        fails(NO_NODE, group.lockctl("group", "show"), "group create")
        group.form()
        group.ctl("put", "web", "x")
        before = group.ctl("get", ".group")
        west = group["west"].endpoints
        for status, words in (
                (USAGE, ()), (USAGE, ("frobnicate",)), (USAGE, ("create",)),
                (USAGE, ("create", "a/b")), (USAGE, ("create", "x" * 64)), (USAGE, ("add",)),
                (USAGE, ("add", west, "--weight", "101")), (USAGE, ("add", west, "--weight", "x")),
                (USAGE, ("move", "web")), (USAGE, ("move", "web/below", "west")),
                (USAGE, ("move", "acl", "west")), (USAGE, ("move", "--max-pause", "soon")),
                (USAGE, ("pin", "web")), (USAGE, ("pin", ".group", "west")),
                (USAGE, ("create", "..")), (USAGE, ("move", "/ls/staging/web", "west")),
                (CONFLICT, ("add", west, "--advertise", f"{west},{group.endpoints}")),
                (CONFLICT, ("create", "other")),
                (NO_NODE, ("move", "web", "south")), (NO_NODE, ("move", "missing", "west")),
                (NO_NODE, ("pin", "web", "south")),
        ):
            fails(status, group.lockctl("group", *words))
        fails(DENIED, group.lockctl("put", ".group", "x"))
        fails(DENIED, group.lockctl("rm", ".group"), "only lockctl group")
        fails(USAGE, group.lockctl("get", "/ls/south/web"))
        assert group.ctl("get", ".group") == before
        group.ctl("group", "move", "/ls/prod/web", "west")
        group.ctl("group", "remove", "west")
        fails(CONFLICT, group.lockctl("group", "remove", "east"), "east")


# ---------------------------------------------------------------------- what moves


@case("lockctl lock holds on through a move, and when the old cell is then shut down")
def _() -> None:
    with group_with_web() as group, lockctl(group.root, *LOCK) as held:
        west = group["west"]
        token = int(held.stdout.readline().split()[2])
        move(group, "web", "west")
        group.ctl("group", "remove", "east")
        group.kill("east")
        time.sleep(LEASE_S + 0.5)  # Nothing of the session at east is valid after this.
        assert held.poll() is None, held.stderr.read()
        assert [claim["token"] for claim in claims(west, "web/port")] == [token]
        group.ctl("check", f"/ls/prod/web/port:exclusive:{token}", endpoints=west.endpoints)
        held.terminate()
        ended(held, 0)
        assert claims(west, "web/port") == []


@case("a waiter queues at the new cell, and gets a higher token")
def _() -> None:
    with group_with_web() as group, lockctl(group.root, *LOCK) as holder:
        token = int(holder.stdout.readline().split()[2])
        with lockctl(group.root, *LOCK) as waiter:
            wait_claims(group["east"], "web/port", held=1, waiting=1)
            move(group, "web", "west")
            wait_claims(group["west"], "web/port", held=1, waiting=1)
            holder.terminate()
            ended(holder, 0)
            assert int(waiter.stdout.readline().split()[2]) > token


@case("a lock-delay moves with its directory")
def _() -> None:
    with group_with_web() as group:

        def acquire_and_fail() -> bool:
            failing = Session(group["east"].addresses, lease_ms=1000, label="has failed")
            with contextlib.suppress(RpcError):  # On a busy machine it may expire before.
                failing.acquire("/ls/local/web/port", lock_delay_ms=60000)
            failing.close_connection()
            return bool(claims(group["east"], "web/port"))

        wait_for("a holder", acquire_and_fail)
        wait_for("the lock-delay", lambda: claims(group["east"], "web/port")[0].get("delayed"))
        move(group, "web", "west")
        fails(TRY_AGAIN, group.lockctl("lock", "--try", "web/port", "--", "true"), "lock-delay",
              "has failed")


@case("an ephemeral node moves, and ends with its client")
def _() -> None:
    words = ("open", "--ephemeral", "--lease", f"{LEASE_S}s", "web/a", "x")
    with group_with_web() as group, lockctl(group.root, *words) as one:
        one.stdout.readline()
        for cell in ("west", "east"):
            move(group, "web", cell)
            assert group.ctl("get", "web/a") == "x"
        one.terminate()
        ended(one, 0)
        fails(NO_NODE, group.lockctl("get", "web/a"))


@case("a quota, a time to live and the order of numbered names move")
def _() -> None:
    with group_with_web() as group:
        group.ctl("put", "--ttl", "1h", "web/port", "80")
        first = group.ctl("create", "--sequential", "web/job-", "").strip()
        ok(group["east"].master().lockctl("quota", "web", "--nodes", "3"))
        move(group, "web", "west")
        assert group.json("stat", "web/port")["ttl_ms"] == 3600000
        assert group.ctl("create", "--sequential", "web/job-", "").strip() > first
        fails(TRY_AGAIN, group.lockctl("put", "web/more", "x"), "quota")


@case("a watch gets a gap when its name moves, and then the changes at the new cell")
def _() -> None:
    with group_with_web() as group:
        revision = group.json("stat", "web/port")["revision"]
        words = ("-o", "json", "watch", "--content", "--from", revision, "web/port")
        with lockctl(group.root, *words) as watch:
            group.ctl("put", "web/port", "81")
            assert json.loads(watch.stdout.readline())["content"] == "81"
            move(group, "web", "west")
            assert json.loads(watch.stdout.readline())["kind"] == "gap"
            group.ctl("put", "web/port", "82")
            event = json.loads(watch.stdout.readline())
            assert (event["name"], event["content"]) == ("/ls/prod/web/port", "82"), event
        with lockctl(group.root, *words) as resumed:
            assert json.loads(resumed.stdout.readline())["kind"] == "gap"


@case("a running client follows a group that was recreated with a lower epoch")
def _() -> None:
    with Group("east", "west", plain=True) as group:
        group.form()
        group.ctl("put", "port", "80")
        move(group, "port", "west")
        revision = group.json("stat", "port")["revision"]
        words = ("-o", "json", "watch", "--content", "--from", revision, "port")
        with lockctl(group.root, *words) as watch:
            group.ctl("put", "port", "81")
            assert json.loads(watch.stdout.readline())["content"] == "81"
            group.kill()
            for replica in group.root.replicas:
                replica.wipe()
            group.form("east")
            group.ctl("put", "port", "new")
            assert json.loads(watch.stdout.readline())["kind"] == "gap"
            group.ctl("put", "port", "82")
            assert json.loads(watch.stdout.readline())["content"] == "82"


# -------------------------------------------------------------------------- limits


@case("a transaction works within one top-level directory, and across two")
def _() -> None:
    with group_with_web("west") as group:
        group.ctl("mkdir", "db")
        group.ctl("put", "/ls/local/web/a", "1", "/ls/local/web/b", "2")
        assert group.ctl("get", "web/b") == "2"
        lockctl = [group.root.lockctl("--version").args[0], "--endpoints", group.endpoints]
        for cell in ("east", "west"):
            move(group, "db", cell)
            group.ctl("put", "/ls/local/web/c", cell, "/ls/local/db/c", cell)
            assert group.ctl("get", "web/c") == group.ctl("get", "db/c") == cell
            sequencer = group.ctl("lock", "--quiet", "db/c", "--", "sh", "-c", """
                "$@" put --if-lock db/c web/c x >&2 && "$@" rm --if-lock db/c web/c >&2 &&
                echo "$LOCKD_SEQUENCER"
                """, "sh", *lockctl).strip()
            fails(79, group.lockctl("put", "--if-lock", sequencer, "web/c", "late"), "not held")
            fails(NO_NODE, group.lockctl("get", "web/c"))
        fails(USAGE, group.lockctl("put", "/ls/local/web/c", "1", "/ls/local/acl", "2"),
              "top-level")
        fails(USAGE, group.lockctl("create", "--sequential", "job-", ""), "top-level")


@case("a watch of the root names the cause when its cell enters a group")
def _() -> None:
    with Group("east") as group:
        group.start()
        group.ctl("put", "web", "x")
        with lockctl(group.root, "watch", "-r", "--from", "0", "/") as watch:
            watch.stdout.readline()
            group.ctl("group", "create", "prod")
            assert b"watch each top-level directory" in watch.stderr.readline()


@case("a directory that is too large stays, with its cell, until it is smaller")
def _() -> None:
    with group_with_web("west") as group:
        with group["west"].client() as client:
            for number in range(33):  # GROUP_MIGRATION_BYTES_MAX is 8 MiB.
                client.call("node.put", name=f"/ls/local/web/{number}", content="x" * 256 * 1024)
        fails(TRY_AGAIN, group.lockctl("group", "move", "web", "east"), "web", "too large")
        fails(TRY_AGAIN, group.lockctl("group", "remove", "west"), "web", "too large")
        group.ctl("put", "web/port", "81")
        with group["west"].client() as client:
            for number in range(30):
                client.call("node.delete", name=f"/ls/local/web/{number}")
        group.ctl("group", "remove", "--max-pause", "30s", "west")
        assert group.owner("web") is group["east"]
        assert group.ctl("get", "web/32") == "x" * 256 * 1024


@case("a holder that can't follow a move blocks only its own directory, and is named")
def _() -> None:
    with group_with_web("west") as group:
        group.ctl("mkdir", "db")
        move(group, "db", "west")
        old = Session(group["west"].addresses, lease_ms=60000, label="old client")
        token = old.acquire("/ls/local/web/port")
        fails(TRY_AGAIN, group.lockctl("group", "remove", "--max-wait", "2s", "west"), "web",
              "old client")
        assert (group.owner("web"), group.owner("db")) == (group["west"], group["east"])
        old.release("/ls/local/web/port", token)
        old.release("/ls/local/web/port", old.acquire("/ls/local/web/port"))
        group.ctl("group", "remove", "west")
        old.close_connection()


# ------------------------------------------------------------------------ failures


@case("while the root is down, the names of other cells work")
def _() -> None:
    with group_with_web("west") as group:
        west = group["west"].endpoints
        in_east = group.free_name(group["east"], "name-")
        in_west = group.free_name(group["west"], "name-")
        with lockctl(group.root, *LOCK) as holder:
            holder.stdout.readline()
            group.kill("east")
            group.ctl("put", in_west, "new", endpoints=west)
            group.ctl("lock", in_west, "--", "true", endpoints=west)
            fails(UNAVAILABLE, group.lockctl("--timeout", "0.3s", "get", in_east, endpoints=west))
            wait_claims(group["west"], "web/port", held=1, waiting=0)
            holder.terminate()
            wait_claims(group["west"], "web/port", held=0, waiting=0)


@case("a lockctl that is killed leaves its directory usable, and is resumed", seconds=120)
def _() -> None:
    with group_with_web() as group, lockctl(group.root, *LOCK) as holder:
        token = int(holder.stdout.readline().split()[2])
        for phase in (*MOVE_PHASES, "sealed"):
            verb = "pin" if phase == "sealed" else "move"

            def interrupt() -> tuple[str, ...] | None:
                words = ("group", verb, "web", group.other("web").name)
                with lockctl(group.root, *words, principal=ADMIN) as mover:
                    return words if stop_at(group, mover, phase) else None

            words = wait_for(f"a lockctl to be seen at {phase}", interrupt, 30)
            group.ctl("put", "web/port", phase)
            group.ctl(*words)
            assert group.owner("web").name == words[-1]
            assert all(is_settled(cell) for cell in group.cells.values())
            assert group.ctl("get", "web/port") == phase
            assert [claim["token"] for claim in claims(group.owner("web"), "web/port")] == [token]


@case("a restart of all replicas keeps the map, the names, and a lock that has moved")
def _() -> None:
    with group_with_web() as group, lockctl(group.root, *LOCK) as one:
        token = int(one.stdout.readline().split()[2])
        move(group, "web", "west")
        group.ctl("group", "pin", "db", "west")
        before = group.ctl("get", ".group")
        group.kill()
        group.restart_killed()
        assert group.ctl("get", ".group") == before
        assert group.ctl("get", "web/port") == "80"
        group.ctl("mkdir", "db")
        assert group.owner("db") is group["west"]
        move(group, "web", "east")
        assert [claim["token"] for claim in claims(group["east"], "web/port")] == [token]
        one.terminate()
        ended(one, 0)


# -------------------------------------------------------------------------- access


@case("only administrators change a group; credentials and ACLs hold in each cell")
def _() -> None:
    with Group("east", "west") as group:
        group.start()
        east = group.root
        early, late = east.folder / "early", east.folder / "late"
        ok(east.admin("credential", "create", "--file", early, "web"))
        group.form()

        # These are made when the group has both cells.
        ok(east.admin("credential", "create", "--file", late, "web"))
        ok(east.admin("put", "acl/web", "web\nadmin\n"))
        ok(east.admin("mkdir", "web"))
        ok(east.admin("acl", "set", "--read", "web", "--write", "web", "web"))
        with lockctl(east, "--credential", late, *LOCK) as holder:
            holder.stdout.readline()
            for target in ("east", "west", "east"):
                fails(DENIED, east.lockctl("group", "move", "web", target))
                group.ctl("group", "move", "web", target)
                for file in (early, late):
                    group.ctl("--credential", file, "put", "web/port", "80")
                for principal in (None, HOST):
                    fails(DENIED, east.lockctl("get", "web/port", principal=principal))
            holder.terminate()
            ended(holder, 0)

        ok(east.admin("credential", "revoke", "web"))
        for cell in group.cells.values():
            fails(DENIED, cell.lockctl("--credential", early, "whoami"))


main()

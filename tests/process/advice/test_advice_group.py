# SPDX-License-Identifier: Apache-2.0
"""Follows the advice of `lockctl group` about cells that can't join, refuse lockctl, or leave."""

from __future__ import annotations

import base64
import contextlib
import itertools
import json
import re
import shutil
from typing import Any, Callable

from harness import zookeeper as zk
from harness.advice import Done, command, obey, told
from harness.cell import Cell
from harness.certificates import Authority
from harness.group import Group, administrator, look, wait_for_first_yes
from harness.hidden import hidden
from harness.holding import lockctl
from harness.line_proxy import LineProxy
from harness.outcome import fails, ok
from harness.protection import ADMIN, authority
from harness.proxy import Proxy
from harness.rpc import Closed, RpcError
from harness.tap import case, main, wait_for
from harness.znodes import connect

OTHER, USAGE, CONFLICT, NO_NODE, UNAVAILABLE, AGAIN, DENIED = 1, 64, 65, 66, 69, 75, 77
LOOK, MAPS, OPEN = 1, 2, 8  # enum group_step of lease/api/group_order.h.
BRIEFLY = ("--timeout", "4s")  # For a command that is to give up.


def content_of(message: dict[str, Any]) -> bytes:
    return (base64.b64decode(message["content_base64"]) if "content_base64" in message
            else message.get("content", "").encode())


class Interposer(LineProxy):
    """Calls `on_order` with the step of each order, and passes replies through `on_reply`."""

    def __init__(self, cell: Cell) -> None:
        super().__init__(cell.replicas[0])
        self.on_order: Callable[[int], object] = lambda _: None
        self.on_reply: Callable[[bytes], bytes] = lambda line: line

    def change(self, line: bytes, to_replica: bool) -> bytes:
        if to_replica and b'"group.' in line:
            self.on_order(content_of(json.loads(line)["params"])[1])
        return line if to_replica else self.on_reply(line)


def with_credential(cell: Cell) -> tuple[str, Any]:
    """The options with which the administrator passes an Interposer."""
    file = cell.folder / "admin.credential"
    ok(cell.admin("credential", "create", "--file", file, ADMIN))
    return "--credential", file


def members(group: Group) -> list[str]:
    return [cell["name"] for cell in group.json("group", "show")["cells"]]


def reconfigure(cell: Cell, **changes: Any) -> None:
    replica = cell.replicas[0]
    replica.kill()
    replica.write_config(**changes)
    replica.start()


@case("a cell joins once each obstacle is removed as the refusal says")
def _() -> None:
    with Group("east", "west") as group:
        group.start()
        east, west = group.cells.values()

        def add() -> Done:
            return east.admin("group", "add", west.endpoints)

        said = told(fails(NO_NODE, add()), "isn't in a group; to create one from it")
        ok(obey(command(said, "lockctl group create", NAME="prod"), east))

        for cell, name in itertools.product((east, west), ("web", "db")):
            ok(cell.lockctl("put", name, cell.name))
        for cell, name in ((east, "db"), (west, "web")):
            assert f"name {name}" in told(fails(CONFLICT, add()), "both it and the group have")
            ok(cell.lockctl("rm", name))

        ok(west.lockctl("put", "-p", "acl/guests", "bob"))
        ok(west.lockctl("put", "acl/users", "bob"))
        said = told(fails(CONFLICT, add()), "give the group the same file, or remove it")
        assert "acl/users, which differs" in said, said
        ok(west.lockctl("rm", "acl/users"))
        assert "acl/guests, which the group doesn't have" in fails(CONFLICT, add())
        ok(east.admin("put", "acl/guests", "bob"))

        with west.replicas[0].connect() as client:
            session = client.call("session.open", lease_ms=60000)["session"]
            client.call("node.open", name="/ls/local/acl/open", session=session, request=1,
                        create="file", ephemeral=True)
            told(fails(CONFLICT, add()), "is ephemeral, so a copy would outlast it")
            client.call("session.close", session=session, request=2)

        at_socket = east.root("group", "add", west.endpoints)
        told(fails(DENIED, at_socket), "so the group's ACLs could lock you out; use ports")
        ok(add())
        assert [group.ctl("get", name) for name in ("web", "db")] == ["east", "west"]

        said = told(fails(USAGE, east.admin("group", "drain", "west")), "add ENDPOINTS --weight 0")
        drain = command(said.partition("?")[0], "group add", ENDPOINTS=west.endpoints)
        ok(obey(f"lockctl {drain}", east))
        assert group.owner("db") is group.owner("web") is east


@case("a former member joins again, although the group's access lists have changed")
def _() -> None:
    with Group("east", "west") as group:
        group.start()
        east, west = group.cells.values()
        group.ctl("group", "create", "prod")
        ok(east.admin("group", "add", west.endpoints))
        ok(east.admin("put", "acl/team", "ann"))
        ok(east.admin("put", "acl/old", "ann"))
        ok(east.admin("group", "remove", "west"))
        ok(east.admin("put", "acl/team", "bob"))
        ok(east.admin("rm", "acl/old"))
        ok(east.admin("group", "add", west.endpoints))
        assert ok(east.admin("get", "acl/team")) == "bob" and members(group) == ["east", "west"]


@case("a cell joins, and the root cell leaves, only once it has no lock that can't move")
def _() -> None:
    with Group("east", "west") as group:
        group.start()
        east, west = group.cells.values()
        group.ctl("group", "create", "prod")

        def refusal_during_a_lock(cell: Cell, *change: str) -> str:
            with cell.replicas[0].connect(principal=ADMIN) as client:
                session = client.call("session.open", lease_ms=60000)["session"]
                client.call("lock.acquire", name="/ls/local", session=session, request=1)
                said = fails(CONFLICT, east.admin("group", *change))
                assert "exclusive" in ok(cell.admin("locks"))
                group.ctl("put", f"after-{change[0]}", "no cell stays sealed")
                client.call("session.close", session=session, request=2)
            ok(east.admin("group", *change))
            return said

        said = refusal_during_a_lock(west, "add", west.endpoints)
        assert "west can't join: it has a lock in acl" in said, said
        said = refusal_during_a_lock(east, "remove", "east")
        told(said, "repeat the command once `lockctl locks`")
        assert members(group) == ["west"]


@case("a client that isn't an administrator learns its principal, and what it needs")
def _() -> None:
    with Group("east", "west") as group:
        group.start()
        east, west = group.cells.values()
        group.ctl("group", "create", "prod")
        said = told(fails(DENIED, east.lockctl("group", "move")), "only an administrator may do")
        assert "you are tester there" in said and "--credential" not in said, said
        ok(east.admin("group", "move"))

        west.restrict()
        ok(west.admin("put", "acl/admins", "carol\n"))
        said = fails(DENIED, east.admin("group", "add", west.endpoints))
        assert f"{west.endpoints} refuses: not allowed; you are admin there" in said, said
        ok(west.lockctl("put", "acl/admins", "admin\n", principal="carol"))
        ok(east.admin("group", "add", west.endpoints))

        credential = with_credential(east)
        ok(east.admin("credential", "revoke", ADMIN))
        fails(DENIED, east.admin(*credential, "group", "move"), "ask an administrator for a new")
        credential[1].unlink()
        ok(east.admin(*with_credential(east), "group", "move"))

        ok(east.admin("put", "acl/admins", "admin\ncarol\n"))
        group.ctl("put", "acl/admins", "carol\n", principal="carol")
        for verb in (["show"], ["move"], ["pin", "web", "west"], ["add", west.endpoints]):
            fails(DENIED, east.admin("group", *verb), "you are admin there, and only an admin")
            group.ctl("group", *verb, principal="carol")


@case("a cell whose certificate has expired isn't given up while it runs", seconds=120)
def _() -> None:
    with Group("east", "west") as group:
        group.form()
        east, west = group.cells.values()
        replica, ca = west.replicas[0], authority()
        files = {**replica.config()["tls"], "cert": str(west.folder / "expired.pem")}
        request, copy = west.folder / "again.csr", ("-copy_extensions", "copy")
        ca.openssl("x509", "-x509toreq", *copy, "-in", replica.config()["tls"]["cert"],
                   "-key", files["key"], "-out", request)
        ca.openssl("x509", "-req", *copy, "-in", request, "-CA", "ca.pem", "-CAkey", "ca.key",
                   "-days", "0", "-out", files["cert"])
        replica.terminate()
        replica.write_config(tls=files)
        replica.start()
        wait_for("the expiry", lambda: b"expired" in west.admin(*BRIEFLY, "status").stderr, 20)
        told(fails(CONFLICT, east.admin("group", "remove", "west", "--lost")),
             "renew its certificate, or stop it and repeat the command")
        assert members(group) == ["east", "west"]


@case("a move names the real reason why lockctl can't use a running cell", seconds=120)
def _() -> None:
    with Group("east", "west") as group, Authority() as stranger:
        group.form()
        east, west = group.cells.values()
        replica, top = west.replicas[0], group.free_name(east, "top")
        group.ctl("put", top, "x")

        def check_refusal(cause: str, *options: str) -> None:
            done = east.admin(*BRIEFLY, *options, "group", "move", top, "west")
            said = told(fails(UNAVAILABLE, done), "once that is fixed, repeat the command")
            assert "can't use the cell west" in said and cause in said, said
            assert b"doesn't answer" not in done.stderr, done

        def check_move() -> None:
            for cell in (west, east):
                group.ctl("group", "move", top, cell.name)
                assert group.owner(top) is cell

        check_refusal("--only-given or LOCKD_ONLY_GIVEN forbids", "--only-given")
        check_move()

        foreign = stranger.replica(replica)
        copy = shutil.copytree(authority().folder, west.folder / "ca")
        ok(east.lockctl("cert", "--dir", copy, "revoke", copy / f"client-{ADMIN}.pem"))
        revoking = {**replica.config()["tls"], "crl": str(copy / "crl.pem")}
        for files, cause in ((foreign, "not from a CA that is trusted"), (revoking, "revoked")):
            reconfigure(west, tls=files)
            check_refusal(cause)

        with lockctl(east, "group", "remove", "west", "--lost", principal=ADMIN) as removal:
            lines = (line.decode() for line in removal.stderr)
            said = told(next(line for line in lines if "warning" in line),
                        "if it still runs, interrupt this command")
            assert "revoked" in said, said

        reconfigure(west, clients_max=16)
        check_move()
        with contextlib.ExitStack() as stack:
            def is_full() -> bool:
                with contextlib.suppress(Closed, OSError, RpcError):
                    stack.enter_context(replica.connect(principal=ADMIN)).call("cell.status")
                    return False
                return True

            wait_for("west to be full", is_full, every=0)
            check_refusal("too many connections")
        check_move()


@case("a move succeeds once the cell that was down, or that waited for its group, is back")
def _() -> None:
    with Group("east", "west") as group, Authority() as stranger:
        group.form()
        east, west = group.cells.values()
        top = group.free_name(east, "top")
        group.ctl("put", top, "x")
        wait_for_first_yes(west)

        def move() -> str:
            return fails(UNAVAILABLE, east.admin(*BRIEFLY, "group", "move", top, "west"))

        group.kill("west")
        said = told(move(), "repeat the command when it is back")
        assert re.search(r"west +down", ok(obey(command(said, "lockctl group show"), east)))

        west.replicas[0].write_config(other_cells={"tls": {"ca": str(stranger.ca)}})
        west.replicas[0].start()
        said = told(move(), "waits for its group, and couldn't serve")
        wait_for("health to name the cause",
                 lambda: b"not from a CA" in obey(command(said, "lockctl health"), west).stdout, 20)
        reconfigure(west)
        group.ctl("group", "move", top, "west")
        assert group.owner(top) is west


@case("a cell with a full disk says so, and joins or takes a name once it has space")
def _() -> None:
    with Group("east", "west") as group:
        group.start()
        east, west = group.cells.values()
        group.ctl("group", "create", "prod")
        for change in (("add", west.endpoints, "--weight", "0"), ("move", "web", "west")):
            group.ctl("put", "web", "x")
            reconfigure(west, disk_reserve_mib=1048576)
            wait_for("the shortage", lambda: b"disk" in west.admin("health").stdout)
            said = fails(UNAVAILABLE, east.admin(*BRIEFLY, "group", *change))
            assert "disk" in told(said, "once that is fixed, repeat the command"), said
            assert "answer" not in said, said
            reconfigure(west)
            group.ctl("group", *change)
        assert group.owner("web") is west


@case("a cell that the client can't reach at its own address is listed at its balancer's")
def _() -> None:
    with Cell(1, "east") as cell:
        cell.start()
        with hidden(cell, silent=False), Proxy(cell.endpoints) as balancer:
            said = told(obey("lockctl group create prod", cell, balancer.address),
                        "which this client can't reach; to list a load balancer")
            done = obey(command(said, "lockctl group add", ADDRESS=balancer.address), cell,
                        balancer.address)
            assert done.returncode == 0 and b"warning" not in done.stderr, done
            assert balancer.address in ok(obey("lockctl group show", cell, balancer.address))


@case("a cell that is older or newer than lockctl is usable once the versions match")
def _() -> None:
    def in_report(change: Callable[[bytes], bytes]) -> Callable[[bytes], bytes]:
        def on_reply(line: bytes) -> bytes:
            reply = json.loads(line)
            if not (report := content_of(reply.get("result", {}))):
                return line
            reply["result"].pop("content", None)
            reply["result"]["content_base64"] = base64.b64encode(change(report)).decode()
            return json.dumps(reply).encode() + b"\n"
        return on_reply

    with Group("east") as group, Interposer(group.root) as proxy:
        group.form()
        credential = with_credential(group.root)

        def move(on_reply: Callable[[bytes], bytes]) -> Done:
            proxy.on_reply = on_reply
            return group.lockctl(*credential, "group", "move", endpoints=proxy.address)

        done = move(lambda line: re.sub(rb'"level": *\d+', b'"level":6', line))
        told(fails(CONFLICT, done), "too old for groups; upgrade them first")
        done = move(in_report(lambda report: b"\2" + report[1:]))
        told(fails(OTHER, done), "sent a report that this lockctl can't read")
        done = move(in_report(lambda report: report.replace(b"\ncell ", b"\nzone ")))
        told(fails(CONFLICT, done), "has a map of a format unknown to this lockctl")
        ok(move(in_report(lambda report: report)))


@case("a command that loses to another one succeeds once that has finished", seconds=90)
def _() -> None:
    with Group("east", "west") as group, Interposer(group.root) as proxy:
        group.form()
        credential, steps, cells = with_credential(group.root), [], itertools.cycle(group.cells)

        def pin(*options: str) -> Done:
            return group.lockctl(*credential, *options, "group", "pin", "web", "west",
                                 endpoints=proxy.address)

        def change_during_survey(step: int) -> None:
            if step == MAPS:
                group.ctl("group", "pin", "other", next(cells))

        def change_back(step: int) -> None:
            if step == LOOK and steps[-1:] == [OPEN]:
                group.ctl("group", "pin", "web", "east")
            steps.append(step)

        proxy.on_order = change_during_survey
        told(fails(AGAIN, pin(*BRIEFLY)), "if another 'lockctl group' is running, wait")
        proxy.on_order = change_back
        told(fails(AGAIN, pin()), "keeps changing the map back")
        proxy.on_order = steps.append
        ok(pin())
        group.ctl("put", "web", "x")
        assert group.owner("web") is group["west"]


@case("a removal that was interrupted at the very end is finished through the removed cell")
def _() -> None:
    with Group("east", "west") as group, Interposer(group["west"]) as proxy, \
            Authority() as stranger:
        east, west = group.cells.values()
        # Otherwise its master would finish the removal.
        west.replicas[0].write_config(other_cells={"tls": {"ca": str(stranger.ca)}})
        group.form()
        credential = with_credential(east)
        group.ctl("group", "add", west.endpoints, "--weight", "0")

        def interrupt(step: int) -> None:
            if step == OPEN:
                removal.kill()
                raise ConnectionResetError

        proxy.on_order = interrupt
        with lockctl(east, *credential, "group", "remove", "west", endpoints=proxy.address,
                     principal=ADMIN) as removal:
            assert removal.wait() < 0
        said = told(fails(NO_NODE, east.admin("group", "remove", "west")),
                    "was interrupted at the very end")
        assert "west" not in ok(obey(command(said, "lockctl group show"), east))
        with administrator(west) as client:
            assert look(client).sealed
            ok(obey(command(said, "lockctl --endpoints", ITS_ADDRESS=west.endpoints), east))
            assert not look(client).sealed


@case("the znodes of a removed cell are saved in both ways that the warning names")
def _() -> None:
    with Group("east", "west", "north", zookeeper=True) as group, \
            Interposer(group["north"]) as proxy:
        group.form()
        east, west, north = group.cells.values()
        for cell in (west, north):
            with connect(cell.replicas[0]) as client:
                client.ok(zk.create("/kept", cell.name.encode()))

        said = told(east.admin("group", "remove", "west"), "still has the only copy of")
        backup, copy = said.split("; or stop")
        ok(obey(command(backup, "lockctl --endpoints", FILE="saved"), east))
        ok(obey(command(copy, "lockctl --endpoints", OTHER_CELL=east.endpoints,
                        HOST_PORT=west.replicas[0].zookeeper), east))
        with connect(east.replicas[0]) as client:
            assert client.ok(zk.get_data("/kept"))[0] == b"west"
        assert "1 znode" in ok(east.admin("backup", "--verify", east.folder / "saved"))

        def fail_after_removal(line: bytes) -> bytes:
            if b'"cell_id"' in line and "north" not in members(group):
                raise ConnectionResetError
            return line

        proxy.on_reply = fail_after_removal
        done = group.lockctl(*with_credential(east), "group", "remove", "north",
                             endpoints=proxy.address)
        said = told(done, "whether it has znodes, which never move")
        proxy.on_reply = lambda line: line
        done = obey(command(said, "lockctl --endpoints"), east)
        assert b"the only copy of 1 znode" in done.stdout, done


main()

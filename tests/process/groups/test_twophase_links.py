# SPDX-License-Identifier: Apache-2.0
"""The connections between the masters of a group: whom a cell accepts, what clients and
operators see when it refuses, and how messages follow masters and the map."""

from __future__ import annotations

import json
import shutil
import subprocess
from typing import Any

from harness import protection
from harness.cell import STEADY, Cell
from harness.certificates import Authority
from harness.group import Group, restart_unlinked
from harness.outcome import fails, ok
from harness.protection import ADMIN
from harness.rpc import Connection, RpcError
from harness.tap import case, main, wait_for

LEVEL_TWOPHASE = 8
LONG_NAME = "w" * 63


class Pair:
    """A top-level file in each of the two cells of a group."""

    def __init__(self, group: Group) -> None:
        self.group = group
        self.cells = list(group.cells.values())
        for cell in self.cells:
            wait_for_twophase(cell)
        self.names = [group.free_name(cell, "f") for cell in self.cells]

    def write(self, content: str, *options: str,
              principal: str | None = None) -> subprocess.CompletedProcess[bytes]:
        txn = {"then": [{"op": "put", "name": name, "content": content} for name in self.names]}
        return self.group.lockctl(*options, "txn", "-", stdin=json.dumps(txn).encode(),
                                  principal=principal)

    def must_write(self, content: str, principal: str | None = None) -> None:
        ok(self.write(content, principal=principal))
        assert [self.group.ctl("get", name).strip() for name in self.names] == [content] * 2

    def try_from(self, home: int, content: str) -> str | None:
        """Asks one cell over the bare protocol.  Returns "ok", the error's name and message, or
        None for `paused`."""
        names = [f"/ls/local/{name}" for name in self.names]
        then = [{"op": "put", "name": name, "content": content} for name in names]
        with self.cells[home].client() as client:
            try:
                client.call("node.txn", then=then, home=names[home])
            except RpcError as error:
                return None if error.name == "paused" else f"{error.name}: {error.message}"
        return "ok"

    def write_from(self, home: int, content: str) -> str:
        return str(wait_for("an answer other than paused",
                            lambda: self.try_from(home, content), 20))


def wait_for_twophase(cell: Cell) -> None:
    wait_for(f"{cell.name} to reach level {LEVEL_TWOPHASE}",
             lambda: (cell.master().status() or {}).get("level", 0) >= LEVEL_TWOPHASE, 20)


def warnings_of(cell: Cell) -> str:
    return "\n".join(cell.master().status().get("warnings", []))


def files_of(cell: Cell) -> dict[str, str]:
    return protection.replica_files(cell.name, 1, cell.host)


def restart(cell: Cell, **settings: Any) -> None:
    cell.settings.update(settings)
    cell.replicas[0].write_config()
    cell.replicas[0].kill()
    restart_unlinked(cell)


def audited(cell: Cell) -> list[dict[str, Any]]:
    lines = cell.replicas[0].audit_path.read_text().split("\n")[:-1]
    return [line for line in map(json.loads, lines) if line.get("method") == "group.relay"]


@case("with TLS and access lists, replicas relay and each cell checks the client's rights")
def _() -> None:
    limits = {**protection.SETTINGS["limits"], f"lockd://{LONG_NAME}"[:64]: {"requests": 1}}
    with Group("east", LONG_NAME, principals=("bob",), identities={"lockd://east/*": ""},
               limits=limits) as group:
        group.form()
        pair = Pair(group)
        for home in (0, 1):
            assert pair.write_from(home, "1") == "ok"
            cell = pair.cells[1 - home]
            line = wait_for("the participant's line", lambda cell=cell: audited(cell))[0]
            assert (line["principal"], line["op"], line["name"], line["home"], line["sender"]) == (
                "tester", "put", f"/ls/prod/{pair.names[1 - home]}", pair.cells[home].name,
                f"lockd://{pair.cells[home].name}/replica/1"), line
        assert all(line["op"] == "put" for cell in pair.cells for line in audited(cell))

        pair.must_write("2", principal="bob")
        for name in pair.names:  # One of them is not in the coordinator cell.
            group.ctl("acl", "set", "--write", "admins", name, principal=ADMIN)
            fails(77, pair.write("3", principal="bob"), name)
            group.ctl("acl", "set", "--write", "users", name, principal=ADMIN)
        assert [group.ctl("get", name).strip() for name in pair.names] == ["2", "2"]

        authority = protection.authority()
        authority.cert("replica", "stranger", 1, group.root.host)
        for certificate in ("client-bob", "replica-1"):
            context = authority.context(certificate)
            with Connection(group.root.endpoints, context=context) as connection:
                try:
                    connection.call("group.relay", content="x")
                    raise AssertionError(f"{certificate} may relay")
                except RpcError as error:
                    assert error.name == "denied" and "neither a replica" in error.message, error
        wait_for("the lines of the refusals",
                 lambda: [line["principal"] for line in audited(group.root)
                          if line["result"] == "denied"] == ["bob", "lockd://stranger/replica/1"])


@case("a certificate from another CA is named at both ends, and a renewed one is picked up")
def _() -> None:
    with Authority() as other, Group("east", "west") as group:
        east, west = group.cells.values()
        right = files_of(west)
        wrong = {**other.replica(west.replicas[0]), "ca": right["ca"]}
        del wrong["crl"]
        west.replicas[0].write_config(other_cells={"tls": wrong})
        port = {**files_of(east), "cert": str(east.folder / "port.pem")}
        shutil.copyfile(files_of(east)["cert"], port["cert"])
        east.replicas[0].write_config(tls=port)
        group.form()
        pair = Pair(group)
        for home in (1, 0):  # The second learns the cause from a receipt.
            answer = pair.write_from(home, "1")
            assert answer.startswith("not_possible"), answer
            assert "the cell west can't use the cell east" in answer and "CA" in answer, answer
        assert b"group's CA" in group.lockctl("health", endpoints=west.endpoints).stdout
        assert west.replicas[0].log().count("relay.failed") == 1

        for field in ("cert", "key"):
            shutil.copyfile(right[field], wrong[field])
        wait_for("a transaction", lambda: pair.write_from(0, "2") == "ok", 20, every=0.1)
        wait_for("the warnings to end", lambda: not warnings_of(east) + warnings_of(west))

        # In a group, the certificate of the port must also do for a client.
        protection.authority().openssl(
            "req", "-x509", "-key", port["key"], "-subj", "/CN=east", "-CA", "ca.pem", "-CAkey",
            "ca.key", "-addext", f"subjectAltName=IP:{east.host}", "-addext",
            "extendedKeyUsage=serverAuth", "-out", port["cert"])
        wait_for("the warning", lambda: "needs clientAuth" in warnings_of(east), 20)
        assert pair.write_from(0, "3") == "ok"


@case("ports that ask for no certificate need other_cells, with a replica's credential")
def _() -> None:
    with Group("east", "west") as group:
        authority = protection.authority()
        group.form()
        pair = Pair(group)
        admin = group.root.folder / "admin.credential"
        group.ctl("credential", "create", "--file", admin, ADMIN, principal=ADMIN)
        for cell in pair.cells:
            restart(cell, tls={field: files_of(cell)[field] for field in ("cert", "key")})
        fails(64, pair.write("1"), '"tls" without "ca"', "other_cells")

        def use_credential(cell: Cell, principal: str) -> None:
            file = cell.folder / f"{len(principal)}.credential"
            cell.replicas[0].write_config(
                other_cells={"tls": {"ca": str(authority.ca)}, "credential": str(file)})
            fails(64, cell.replicas[0].lockd("--check-config"),
                  '"credential" in "other_cells"', "No such file")
            group.ctl("--credential", admin, "credential", "create", "--file", file, principal)
            cell.replicas[0].kill()
            restart_unlinked(cell)

        use_credential(group["east"], "lockd://east/replica/1")
        use_credential(group["west"], "web")
        fails(64, pair.write("1"), '"web" is neither a replica', "other_cells")
        use_credential(group["west"], "lockd://west/replica/1")
        wait_for("a transaction", lambda: pair.write("2").returncode == 0, 20, every=0.1)
        pair.must_write("3")


@case("messages follow the masters of both cells")
def _() -> None:
    with Group("east", "west", count=3, **STEADY) as group:
        group.form()
        pair = Pair(group)
        pair.must_write("0")
        for cell in pair.cells:
            cell.master().kill()
            pair.must_write(cell.name)
            group.restart_killed()
        for cell in pair.cells:
            ok(cell.transfer())
            pair.must_write(f"{cell.name} again")


@case("a cell that doesn't answer is reported, and found at its new endpoints in the map")
def _() -> None:
    with Group("east", "west") as group:
        group.form()
        pair = Pair(group)
        east, west = pair.cells
        pair.must_write("1")
        large = "x" * 256 * 1024
        assert pair.write_from(0, large) == "ok"

        west.replicas[0].client = f"{west.host}:{west.port + 21}"
        restart(west)
        # lockctl may fail at west itself, and then east would have nothing to send there.
        wait_for("a warning", lambda: pair.try_from(0, "2") != "ok"
                 and "can't use the cell west: no master answers" in warnings_of(east), 20)
        group.ctl("group", "add", west.endpoints)
        pair.must_write("3")
        assert "can't use" not in warnings_of(east)


@case("in a plain group, a master connects as the principal of the port")
def _() -> None:
    with Group("east", "west", plain=True) as group:
        group.form()
        group.ctl("mkdir", "acl")
        group.ctl("put", "acl/admins", "local")
        group.ctl("acl", "set", "--write", "admins", "--change", "admins", "acl")
        pair = Pair(group)
        assert [pair.write_from(home, "1") for home in (0, 1)] == ["ok", "ok"]
        group.ctl("group", "move", pair.names[0], "west")
        assert group.owner(pair.names[0]) is group["west"]


main()

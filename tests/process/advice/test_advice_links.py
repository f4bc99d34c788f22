# SPDX-License-Identifier: Apache-2.0
"""A broken link between cells: health names the real cause, and its next step repairs the link."""

from __future__ import annotations

import contextlib
import shutil
from collections.abc import Callable, Iterator
from typing import Any

from harness import protection, twophase
from harness.advice import Done, command, obey, told
from harness.cell import FIRM, Cell, Replica
from harness.certificates import Authority
from harness.group import Group, restart_unlinked, wait_for_first_yes, wait_for_level
from harness.outcome import ok
from harness.programs import BUILD
from harness.rpc import RpcError
from harness.tap import case, main, wait_for
from harness.user import give_away

CA = protection.authority()


def files_of(replica: Replica) -> dict[str, str]:
    """The replica's own copies of its certificate and key, as on a host."""
    stem = replica.cell.folder / f"replica-{replica.number}"
    return {**CA.files(""), "cert": f"{stem}.pem", "key": f"{stem}.key"}


def deliver(replica: Replica, issuer: Authority, stem: str = "") -> None:
    """Moves a new certificate and its key to the replica."""
    for field in ("key", "cert"):
        shutil.move(issuer.files(stem or f"replica-{replica.number}")[field],
                    files_of(replica)[field])
    give_away(BUILD, replica.cell.folder)


def configure(replica: Replica, **changes: Any) -> None:
    replica.write_config(**{"tls": files_of(replica), "peer_tls": files_of(replica), **changes})


def restart(cell: Cell, **changes: Any) -> None:
    cell.replicas[0].kill()
    configure(cell.replicas[0], **changes)
    restart_unlinked(cell)


def restart_unreachable(cell: Cell, **changes: Any) -> None:
    """For a port that the test's own clients can't use either."""
    cell.replicas[0].kill()
    configure(cell.replicas[0], **changes)
    cell.replicas[0].start()


def form(group: Group) -> None:
    """Each cell gets the top-level name that equals its own."""
    group.form()
    for name, cell in group.cells.items():
        cell.elected()
        wait_for_first_yes(cell)
        group.ctl("group", "pin", name, name)


@contextlib.contextmanager
def linked(west_count: int = 1) -> Iterator[tuple[Cell, Cell]]:
    with Group("east", **FIRM) as group:
        group.count = west_count
        group.new_cell("west")
        for cell in group.cells.values():
            for replica in cell.replicas:
                replica.config()  # The harness makes its certificate first, under the same name.
                deliver(replica, CA, CA.issue_replica(cell.name, replica.number, cell.host))
                configure(replica)
        form(group)
        yield group["east"], group["west"]


def health(cell: Cell) -> Callable[[], Done]:
    """Asks at the local socket, which works whatever is wrong with the cell's port."""
    return lambda: cell.replicas[0].lockctl("health")


def shown(cell: Cell, cause: str) -> str:
    """Waits for a cause that the other side has reported."""
    return told(health(cell), cause)


def wait_repaired(*cells: Cell) -> None:
    """A new link counts as up until it fails, so only a transaction proves the repair."""
    wait_for("a transaction between the cells", lambda: cells[0].lockctl(
        "put", "/ls/prod/east", "1", "/ls/prod/west", "1").returncode == 0, 20)
    for cell in cells:
        wait_for(f"the warnings of {cell.name} to end",
                 lambda c=cell: b"can't use" not in c.lockctl("health").stdout, 20)


def reissue(said: str, replica: Replica) -> None:
    """Runs the printed command in the CA's folder."""
    text = command(said, "lockctl cert replica", ID=replica.number, HOST=replica.host)
    assert f" {replica.cell.name} " in text, text
    ok(obey(f"cd {CA.folder}; {text}", replica.cell))
    deliver(replica, CA)


@case("a revoked or expired certificate is named on both sides, and a new one repairs the links")
def _() -> None:
    with linked() as (east, west):
        replica = west.replicas[0]
        CA.cert("revoke", files_of(replica)["cert"])
        own = told(health(west), "give this replica a new certificate from the group's CA")
        other = told(health(east), "give that replica a new certificate")
        assert "it was revoked" in own and "its certificate was revoked" in other, (own, other)
        reissue(own, replica)
        wait_repaired(east, west)

        files, copy = files_of(replica), ("-copy_extensions", "copy")
        CA.openssl("x509", "-x509toreq", *copy, "-in", files["cert"], "-key", files["key"],
                   "-out", "again.csr")
        CA.openssl("x509", "-req", *copy, "-in", "again.csr", "-CA", "ca.pem", "-CAkey", "ca.key",
                   "-days", "0", "-out", files["cert"])
        restart_unreachable(west)
        shown(west, "it has expired; give this replica")
        reissue(shown(east, "its certificate has expired; give that replica"), replica)
        wait_repaired(east, west)


@case("a certificate from another CA, or for another host, is named with the step that helps")
def _() -> None:
    with Authority() as stranger, linked() as (east, west):
        replica = west.replicas[0]
        deliver(replica, stranger, stranger.issue_replica("west", 1, west.host))
        foreign = {**stranger.files(""), **{f: files_of(replica)[f] for f in ("cert", "key")}}
        restart_unreachable(west, tls=foreign, peer_tls=foreign)
        said = told(health(east), "all cells need the same CA")
        assert "is not from a CA that is trusted here" in said, said
        told(health(west), "all cells need the same CA")
        reissue(said, replica)
        restart(west)  # With the group's "ca".
        wait_repaired(east, west)

        deliver(replica, CA, CA.issue_replica("west", 1, "elsewhere.test"))
        restart_unreachable(west)
        said = told(health(east), "a certificate for the missing name")
        assert f"not for {west.host}" in said, said
        reissue(said, replica)
        wait_repaired(east, west)

        restart(east, other_cells={"tls_name": "typo.test"})
        assert "not for typo.test" in told(health(east), 'correct "tls_name"')
        restart(east)
        wait_repaired(east, west)


@case("a master with a read-only certificate is led to a voter's, from both sides")
def _() -> None:
    with linked() as (east, west):
        replica = west.replicas[0]
        CA.cert("read-replica", "west", 1, west.host)
        deliver(replica, CA)
        restart_unreachable(west)
        own = told(health(west), "because this replica's certificate is read-only")
        other = told(health(east), "if that replica is the master, use lockctl setup --promote")
        assert "it has a read-only certificate" in other, other
        assert len({command(said, "lockctl cert", ID=1, HOST="h") for said in (own, other)}) == 1
        reissue(other, replica)
        wait_repaired(east, west)


@case("settings that don't fit the other cell's port are named")
def _() -> None:
    with linked() as (east, west):
        files = files_of(east.replicas[0])
        for tls, cause in ((False, "this port requires TLS"),
                           ({"ca": files["ca"]}, "it demands a certificate")):
            restart(east, other_cells={"tls": tls})
            said = told(health(east), 'match the "tls" of that port')
            assert cause in said and "--ca" not in said, said
        restart(east, other_cells={"tls": files})
        wait_repaired(east, west)

        port = {field: files[field] for field in ("cert", "key")}
        restart(east, tls=port)
        told(health(east), 'has "tls" without "ca"')
        restart(east, tls=port, other_cells={"tls": files})
        east.replicas[0].kill()
        east.restart_killed()
        ok(east.lockctl("get", "/ls/prod/east"))  # Only its link can have confirmed it.
        assert b'without "ca"' not in health(east)().stdout

        # That port asks for no certificate, so the link in the other direction needs a credential.
        assert "identify themselves" in told(health(west), "use a replica's credential")


@case("a denial names the identity that is wrong, and how to get a replica's")
def _() -> None:
    with linked() as (east, west):
        replica = east.replicas[0]
        CA.client("web")
        deliver(replica, CA, "client-web")
        port = protection.replica_files("east", 1, east.host)
        ports = {"tls": port, "peer_tls": port}
        restart(east, **ports, other_cells={"tls": files_of(replica)})
        reissue(told(health(east), "it doesn't recognize this client as a replica"), replica)
        wait_repaired(east, west)

        def renew(said: str) -> None:
            new = file.with_name("new")
            ok(obey(command(said, "lockctl credential create", FILE=new), east))
            new.replace(file)
            wait_repaired(east, west)

        file = east.folder / "credential"
        ok(obey(f"lockctl credential create --file {file} web", east))
        restart(east, other_cells={"credential": str(file)})
        renew(told(health(east), '"other_cells" needs a new credential'))

        ok(east.admin("credential", "revoke", file.read_text().split("_")[1]))
        said = shown(east, "doesn't have this credential; it may have been revoked")
        renew(said)

        file.rename(file.with_name("away"))
        ok(east.admin("credential", "revoke", file.with_name("away").read_text().split("_")[1]))
        assert "No such file" in told(health(east), 'repair the file of "credential"')
        renew(said)


@case("a plain cell that has too many connections is named, and a higher limit repairs the link")
def _() -> None:
    # A protected cell recognizes replicas, and keeps places in reserve for them.
    with Group("east", "west", plain=True, **FIRM) as group, contextlib.ExitStack() as stack:
        east, west = group.cells.values()

        def limit(clients_max: int) -> None:
            group.kill("west")
            west.replicas[0].write_config(clients_max=clients_max)
            restart_unlinked(west)

        form(group)
        group.kill("east")
        limit(2)
        for _ in range(2):
            stack.enter_context(west.replicas[0].connect()).call("node.stat", name="/ls/local")
        restart_unlinked(east)
        assert "too many connections" in told(health(east), 'raise "clients_max" in that cell')
        limit(100)
        wait_repaired(east, west)


@case("a replica that is down doesn't hide that the others refuse the certificate")
def _() -> None:
    with linked(west_count=3) as (east, west):
        west.followers()[0].kill()
        CA.cert("revoke", files_of(east.replicas[0])["cert"])
        said = told(health(east), "give this replica a new certificate from the group's CA")
        assert "it was revoked" in said, said
        reissue(said, east.replicas[0])
        wait_repaired(east, west)


@case("a cell that is too old for transactions takes part after its upgrade")
def _() -> None:
    with Group("east", "west", **FIRM) as group:
        east, west = group.cells.values()
        old = BUILD / "tests/process/lockd-before-twophase"
        west.replicas[0].init(old)
        west.replicas[0].start(binary=old)
        wait_for_level(west)
        group.form()
        twophase.open_accounts(group)

        def transact() -> str:
            try:
                twophase.call(east, "node.txn", **twophase.puts("1", "east", "west"))
            except RpcError as error:
                return error.message
            return ""

        told(transact, "some of its replicas are too old for cross-cell transactions")
        told(health(east), "some of its replicas are too old for cross-cell transactions")
        group.kill("west")
        group.restart_killed()
        wait_for("a transaction", lambda: not transact(), 20)
        wait_for("the warning to end", lambda: b"too old" not in health(east)().stdout)


main()

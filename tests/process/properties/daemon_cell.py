# SPDX-License-Identifier: Apache-2.0
"""daemon_cell.py -- a cell with the settings of a row, and what its operator does."""

import functools
import hashlib
import pathlib
import shutil
import socket
import typing

from daemon_settings import VERBATIM, in_force
from harness import protection
from harness.cell import Cell, Replica
from harness.certificates import Authority
from harness.rpc import Closed, Connection, RpcError, parse_address
from harness.tap import PATIENCE, wait_for

KEEPER = "keeper-CANARY"  # The only principal with rights in the vault.
USERS = ("local", "user", "slow", "leaver", "newcomer", "latecomer")
IDENTITIES = {"*.web": "user", "anon*": ""}
LIMITS = {"widest": {"*": {"requests": 10**7, "bytes": 10**11}},
          "narrow": {"*": {"requests": 500}, KEEPER: {}}}
SLOW = {"requests": 1, "bytes": 1000}
INHERITED = "inherited"
LISTENERS = (("guest", INHERITED), ("admin", None), ("user", None), ("slow", None),
             ("visitor", "cert"), ("porter", "crl"), ("q" * 64, None))
TLS_FIELDS = {"cert": ("cert", "key"), "ca": ("cert", "key", "ca"),
              "crl": ("cert", "key", "ca", "crl")}
DATA_DIR_MAX = 491
RETRIED = ("not_master", "unavailable", "overloaded", "unknown_outcome", "paused")


class Port(typing.NamedTuple):
    """`tls` is None or a key of TLS_FIELDS."""

    principal: str
    tls: object
    certificate_optional: bool = False


def credential_of(principal):
    """The credential, the name of its file in the cell, and that file's content."""
    secret = hashlib.sha256(principal.encode()).digest()
    number = hashlib.sha256(secret).hexdigest()
    return (f"lockd_{number[:16]}_{secret.hex()}", f"/ls/local/acl/credentials/{number[:16]}",
            f"{principal} sha256:{number}")


@functools.cache
def context_of(certificate):
    """For a client with this principal's certificate, or with none.  "foreign" is from another
    CA, and a path names a file of the usual one."""
    if isinstance(certificate, pathlib.Path):
        return protection.authority().context(certificate.stem)
    if certificate not in (None, "foreign"):
        return protection.context(certificate)
    context = protection.authority().context()
    if certificate == "foreign":
        with Authority() as other:
            other.client("admin")
            files = other.files("client-admin")
            context.load_cert_chain(files["cert"], files["key"])
    return context


@functools.cache
def revocation_lists():
    """The first list revokes the client "stolen", and the second also "leaver"."""
    authority, lists = protection.authority(), []
    for name in ("stolen", "leaver"):
        authority.cert("revoke", protection.certificate(name)["LOCKD_CERT"])
        lists.append((authority.folder / "crl.pem").read_bytes())
    return lists


class Member(Replica):
    """A replica with its own copies of the certificates, so that they can be changed."""

    def __init__(self, cell, place):
        super().__init__(cell, place)
        self.number = cell.row["replica"] + place - 1
        self.addresses = [self.client, *(f"{cell.host}:{cell.port + 20 + 10 * at + place}"
                                         for at in range(cell.row["listeners"]))]
        self.files = cell.folder / f"files-{place}"
        self.audit_path = cell.folder / f"audit-{place}" / "log"
        if cell.row["data_dir"] == "longest":
            self.folder = pathlib.Path((f"{self.folder}-" + ("d" * 200 + "/") * 3)[:DATA_DIR_MAX])
            self.folder.parent.mkdir(parents=True)
        self.socket = cell.folder / f"{place}.sock"
        if cell.row["local_socket"] is not None:
            self.local = f"unix:{self.socket}"
        self.paused = False
        self.files.mkdir()
        self.install_files()

    def install_files(self, renewed=False):
        issued = protection.replica_files(self.cell.name, self.number, self.cell.host)
        self.issued = pathlib.Path(issued["cert"])
        if renewed:
            issued = protection.authority().replica(self)
        for field in ("cert", "key", "ca"):
            shutil.copy(issued[field], self.files / field)
        (self.files / "crl").write_bytes(self.cell.revoked)
        (self.files / "credential").touch(0o600)
        (self.files / "credential").write_text(credential_of(self.cell.relay_principal)[0])
        self.audit_path.parent.mkdir(exist_ok=True)
        self.audit_path.parent.chmod(0o700)

    def tls(self, kind):
        return kind and {field: str(self.files / field) for field in TLS_FIELDS[kind]}

    def config(self, **changes):
        row = in_force(self.cell.row, self.cell.late)
        heartbeat_ms, lease_ms = row["times"] or (None, None)
        first = self.cell.ports[0]
        optional = {"client_cert": "optional"} if first.certificate_optional else {}

        def forwards(at):
            chosen = row["forward"] == ("further" if at else "first")
            private = row["peer_tls"] or not self.cell.ports[at].tls
            return {"forward": True} if chosen and private else {}

        fields = {
            "cell": self.cell.name,
            "replica": self.number,
            "data_dir": str(self.folder)[row["data_dir"] == "relative":],
            "peers": {str(replica.number): replica.peer for replica in self.cell.replicas},
            "listen": self.client,
            "advertise": row["advertise"] and self.client,
            "listen_peer": row["listen_peer"] and self.peer,
            "principal": row["principal"],
            "local_socket": row["local_socket"] and str(self.socket),
            "local_socket_forwards": row["peer_tls"] and row["local_socket_forwards"],
            **forwards(0),
            "tls": first.tls and {**self.tls(first.tls), **optional},
            "peer_tls": self.tls(row["peer_tls"]),
            "identities": row["identities"] and IDENTITIES,
            "operators": row["identities"] and "admins",
            "first_admin": "nobody" if self.cell.late else None,  # Too late to have any effect.
            "listeners": [
                {"listen": address, "principal": principal, **forwards(at),
                 **({} if tls == INHERITED else {"tls": self.tls(tls) or False}),
                 **({"advertise": address} if row["advertise"] else {})}
                for at, (address, (principal, tls))
                in enumerate(zip(self.addresses[1:], LISTENERS), 1)] or None,
            "other_cells": {
                "plain": {"tls": False},
                "credential": {"tls": self.tls("crl"), "tls_name": "localhost",
                               "credential": str(self.files / "credential")},
            }.get(row["other_cells"]),
            "limits": row["limits"] and {**LIMITS[row["limits"]], "slow": SLOW},
            "audit": row["audit"] and {
                "file": str(self.audit_path),
                **({"reads": True, "max_mib": 1} if row["audit"] == "reads" else {})},
            "http": {"address": self.http,
                     "object": {"listen": self.http, "principal": "user", "hosts": ["lockd.test"],
                                "browse": "anyone",
                                "tls": bool(row["tls"]) and self.tls("cert")},
                     }.get(row["http"]),
            "zookeeper": {"listen": f"{self.cell.host}:0", "tls": False, "all_words": True,
                          "super_digest": f"super:{'A' * 27}="}
            if row["http"] == "object" and row["listeners"] < len(LISTENERS) else None,
            "heartbeat_ms": heartbeat_ms,
            "master_lease_ms": lease_ms,
            **{name: row[name] for name in VERBATIM},
        }
        return {name: value for name, value in fields.items() if value is not None}

    def status(self, timeout=None):
        """As root sees it; None if the replica doesn't listen."""
        try:
            with Connection(self.local) as connection:
                return connection.call("cell.status")
        except (ConnectionError, FileNotFoundError, Closed):
            return None

    def listens(self):
        with socket.socket() as probe:
            return probe.connect_ex(parse_address(self.client)) == 0

    def pause(self):
        self.paused = True
        super().pause()

    def resume(self):
        self.paused = False
        super().resume()


class DrawnCell(Cell):
    """The harness adds no setting of its own, so to it this is a plain cell."""

    def __init__(self, row):
        super().__init__(0, row["cell"], plain=True)
        self.row = row
        self.late = False  # Whether the Late values apply.
        self.in_group = False
        self.revoked = revocation_lists()[0]
        self.relay_principal = f"lockd://{self.name}/replica/{row['replica']}"[:64]
        self.unused_address = f"{self.host}:{self.port + 19}"
        first = Port("local" if row["principal"] is None else row["principal"],
                     "crl" if row["crl"] else row["tls"],
                     certificate_optional=bool(row["crl"]) and row["principal"] == "")
        self.ports = [first, *(Port(principal, first.tls if tls == INHERITED else tls)
                               for principal, tls in LISTENERS[:row["listeners"]])]
        self.replicas = [Member(self, place) for place in range(1, row["peers"] + 1)]
        self.last_master = self.replicas[0]
        self.write_configs()

    def write_configs(self):
        for replica in self.replicas:
            replica.write_config()

    def running(self):
        return [replica for replica in super().running() if not replica.paused]

    def find_master(self, among=None):
        assert not self.troubles(), self.troubles()
        master = super().find_master(among)
        self.last_master = master or self.last_master
        return master

    def call(self, method, caller=None, **params):
        """Calls the master as root, or as `caller`.  The request must be repeatable."""

        def attempt():
            try:
                if self.last_master in self.running():
                    with Connection(self.last_master.local, 30 * PATIENCE) as connection:
                        if caller is not None:
                            connection.call("client.identify", credential=credential_of(caller)[0])
                        return [connection.call(method, **params)]
            except (ConnectionError, FileNotFoundError, Closed):
                pass
            except RpcError as error:
                if error.name not in RETRIED:
                    raise
                if "quota" in error.data:  # Random requests have set it.
                    self.call("cell.configure", name=error.data["quota"]["name"])
            self.find_master()
            return None

        return wait_for(f"{method} to be executed", attempt, 30)[0]

    def put(self, path, content="", **params):
        return self.call("node.put", name=f"/ls/local{path}", content=content, **params)

    def guard(self, path, read, write, change):
        self.call("node.set_acl", name=f"/ls/local{path}", read=read, write=write, change=change)

    def add_credential(self, principal):
        _, name, content = credential_of(principal)
        self.call("node.put", name=name, content=content)

    def revoke_credential(self, principal):
        try:
            self.call("node.delete", name=credential_of(principal)[1])
        except RpcError as error:
            assert error.name == "no_node", error  # The call was repeated.

    def restrict(self):
        self.put("/acl", kind="directory")
        self.put("/acl/admins", "admin")
        self.put("/acl/users", "\n".join([*USERS, "list admins"]))
        for path in ("/acl", "/acl/admins", "/acl/users"):
            self.guard(path, "admins", "admins", "admins")
        self.put("/acl/credentials", kind="directory")
        for principal in ("admin", "user", "slow", "leaver", "nobody", "stolen", KEEPER):
            self.add_credential(principal)
        self.revoke_credential("stolen")
        self.guard("", "users", "users", "admins")

    def wait_stored(self):
        """Waits until no replica can show an earlier state, not even after a restart."""
        slot = self.call("node.stat", name="/ls/local")["index"][0]
        for replica in self.replicas:
            wait_for(f"{replica} to store its state",
                     lambda r=replica: (r.status() or {}).get("slot_tables", 0) >= slot, 30, 0.1)

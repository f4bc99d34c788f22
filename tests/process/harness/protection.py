# SPDX-License-Identifier: Apache-2.0
"""protection.py -- what makes a test's cell a protected one; see docs/operating/secure.md.

All protected cells of a test program share one CA.  They have these principals:

    USER    may read and write everything but the access lists
    ADMIN   may also change access lists, credentials and the group, and is an operator
    HOST    has a valid certificate and no right

Programs connect with the certificate of HOST and the credential of USER, so a connection on which
they forget the credential is denied.  The tests' own connections use the certificate of USER.
"""

from __future__ import annotations

import atexit
import functools
import hashlib
import os
import shutil
import ssl
from typing import Any, Sequence

from harness.certificates import Authority
from harness.rpc import CellClient, RpcError, Unknown

USER, ADMIN, HOST = "tester", "admin", "host"

# The limits are far above what a test sends.  With "io_busy_percent": 0, the threads always serve.
SETTINGS = {"principal": "", "operators": "admins",
            "limits": {"*": {"requests": 1_000_000, "bytes": 10_000_000_000}},
            "io_threads": 2, "io_busy_percent": 0}

_CREDENTIAL_ID, _SECRET = "7e57" * 4, bytes(range(32))


@functools.cache
def authority() -> Authority:
    """The CA.  A test that revokes or replaces certificates makes an Authority of its own."""
    made, owner = Authority(), os.getpid()
    atexit.register(lambda: os.getpid() == owner and shutil.rmtree(made.folder))
    credential = made.folder / f"{USER}.credential"
    credential.touch(0o600)
    credential.write_text(f"lockd_{_CREDENTIAL_ID}_{_SECRET.hex()}\n")
    return made


@functools.cache
def replica_files(cell: str, number: int, host: str) -> dict[str, str]:
    """The fields of "tls" and "peer_tls".  The certificate is also valid behind a local proxy."""
    issuer, name = authority(), f"{cell}-{number}-{host}"
    stem = issuer.issue_replica(cell, number, host, "127.0.0.1", "localhost")
    for suffix in ("pem", "key"):
        (issuer.folder / f"{stem}.{suffix}").rename(issuer.folder / f"{name}.{suffix}")
    return issuer.files(name)


@functools.cache
def read_only_files(cell: str, number: int, host: str) -> dict[str, str]:
    """The files of a read-only certificate, which is also valid behind a Proxy."""
    issuer, name = authority(), f"{cell}-{number}-{host}-read-only"
    stem = issuer.issue_replica(cell, number, host, "127.0.0.1", verb="read-replica")
    for suffix in ("pem", "key"):
        (issuer.folder / f"{stem}.{suffix}").rename(issuer.folder / f"{name}.{suffix}")
    return issuer.files(name)


@functools.cache
def certificate(principal: str) -> dict[str, str]:
    """The environment variables of a client that has only a certificate."""
    authority().client(principal)
    files = authority().files(f"client-{principal}")
    return {"LOCKD_CA": files["ca"], "LOCKD_CERT": files["cert"], "LOCKD_KEY": files["key"]}


def credential() -> dict[str, str]:
    """The environment variables of USER, once the cell has its access lists."""
    file = authority().folder / f"{USER}.credential"
    return {**certificate(HOST), "LOCKD_CREDENTIAL_FILE": str(file)}


@functools.cache
def context(principal: str) -> ssl.SSLContext:
    certificate(principal)
    return authority().context(f"client-{principal}")


def restrict(client: CellClient, users: Sequence[str] = ()) -> None:
    """Gives a new cell its access lists and the credential.  `users` get the rights of USER."""

    def call(method: str, name: str, **params: Any) -> None:
        """A master may change meanwhile, and each of these steps can be repeated."""
        try:
            client.call(method, name=f"/ls/local{name}", **params)
        except Unknown:
            call(method, name, **params)
        except RpcError as error:
            if error.name != "exists":
                raise

    guarded = {"read": "users", "write": "admins", "change": "admins"}
    call("node.create", "/acl", kind="directory")
    call("node.put", "/acl/admins", content=f"{ADMIN}\n")
    call("node.put", "/acl/users", content="\n".join([USER, *users, "list admins\n"]))
    for name in ("/acl/admins", "/acl/users", "/acl"):
        call("node.set_acl", name, **guarded)
    call("node.create", "/acl/credentials", kind="directory")
    call("node.put", f"/acl/credentials/{_CREDENTIAL_ID}",
         content=f"{USER} sha256:{hashlib.sha256(_SECRET).hexdigest()}")
    call("node.set_acl", "", **{**guarded, "write": "users"})

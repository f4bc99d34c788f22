# SPDX-License-Identifier: Apache-2.0
"""Commands that find a directory which exists only because of an ephemeral lock."""

import contextlib
import pathlib
import tempfile

from harness.cell import LOCKCTL, run, shared_cell
from harness.line_proxy import Meddler
from harness.outcome import fails, ok
from harness.protection import ADMIN, certificate
from harness.sessions import Session
from harness.tap import case, main

NO_NODE = 66


@contextlib.contextmanager
def locked(cell, name):
    """Holds an ephemeral lock.  Yields a function that releases it early."""
    session = Session(cell.addresses, lease_ms=60000)
    token = session.acquire(f"/ls/local/{name}", ephemeral=True, parents=True)
    yield lambda: session.release(f"/ls/local/{name}", token)
    session.close()


def admin_during_release(cell, lock, *arguments):
    """Runs lockctl.  The lock is released just before the first ACL names are set."""
    with tempfile.NamedTemporaryFile("w") as credential:
        credential.write(ok(cell.admin("credential", "create", ADMIN)))
        credential.flush()
        identity = {"LOCKD_CA": certificate(ADMIN)["LOCKD_CA"],
                    "LOCKD_CREDENTIAL_FILE": credential.name}
        with locked(cell, lock) as release, \
                Meddler(cell.master(), b"node.set_acl", release) as proxy:
            return run(LOCKCTL, "--endpoints", proxy.address, *arguments, identity=identity)


@case("a grant takes effect although the last lock in its directory ends meanwhile")
def _():
    with shared_cell(count=1) as cell:
        ok(admin_during_release(cell, "shop/orders/17", "acl", "grant", "shop/orders", "clerk"))
        ok(cell.lockctl("lock", "--ephemeral", "shop/orders/18", "--", "true", principal="clerk"))


@case("acl set -r fails if its directory vanishes before it is protected")
def _():
    with shared_cell(count=1) as cell:
        fails(NO_NODE, admin_during_release(cell, "jobs/17", "acl", "set", "-r", "--write",
                                            "admins", "jobs"), "no such node")


@case("the empty directories of an import outlast the locks in them")
def _():
    with shared_cell(count=1) as cell, tempfile.TemporaryDirectory() as source:
        with locked(cell, "bare/17"):
            ok(cell.lockctl("import", source, "bare"))
        assert ok(cell.lockctl("ls", "bare")) == ""
        pathlib.Path(source, "locks").mkdir()
        with locked(cell, "app/locks/17/lock"):
            ok(cell.lockctl("import", "--delete", source, "app"))
        assert ok(cell.lockctl("ls", "-r", "app")) == "locks\n"


main()

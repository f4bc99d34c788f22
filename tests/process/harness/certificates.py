# SPDX-License-Identifier: Apache-2.0
"""certificates.py -- a CA for a test, made as users make theirs: with lockctl cert."""

import pathlib
import shutil
import ssl
import subprocess
import tempfile

from harness import rpc
from harness.programs import BUILD, LOCKCTL, run
from harness.user import give_away


class Authority:
    """A folder with a CA, and certificates from it."""

    def __init__(self):
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="lockd-test-ca-"))
        self.cert("ca")
        self.ca = self.folder / "ca.pem"

    def __enter__(self):
        return self

    def __exit__(self, *_):
        shutil.rmtree(self.folder)

    def cert(self, *arguments):
        done = run(LOCKCTL, "cert", "--dir", self.folder, *arguments)
        assert done.returncode == 0, done.stderr.decode()
        give_away(BUILD, self.folder)

    def files(self, name):
        """The fields of "tls" and "peer_tls" for a certificate."""
        return {"cert": str(self.folder / f"{name}.pem"), "key": str(self.folder / f"{name}.key"),
                "ca": str(self.ca), "crl": str(self.folder / "crl.pem")}

    def replica(self, replica):
        """Makes the certificate of a replica, and returns its files."""
        return self.files(self.issue_replica(replica.cell.name, replica.number, replica.host))

    def issue_replica(self, cell, number, *hosts, verb="replica"):
        """Returns the stem of the files, which is longer if another cell's have the short one."""
        self.cert(verb, cell, number, *hosts)
        long = f"replica-{number}-{cell}"
        return long if (self.folder / f"{long}.pem").exists() else f"replica-{number}"

    def client(self, name="alice"):
        """Makes the certificate of a client, and returns lockctl's options for it."""
        self.cert("client", name)
        return self.options(f"client-{name}")

    def options(self, name):
        files = self.files(name)
        return ["--ca", files["ca"], "--cert", files["cert"], "--key", files["key"]]

    def openssl(self, *arguments):
        """Runs openssl(1) in the folder, for what `lockctl cert` doesn't make."""
        subprocess.run(["openssl", *arguments], cwd=self.folder, check=True, capture_output=True)

    def context(self, name=None):
        """How Python's own TLS connects, with or without a certificate."""
        context = ssl.create_default_context(cafile=self.ca)
        context.set_ecdh_curve("prime256v1")  # Some machines prefer P-384, at twice the cost.
        if name is not None:
            context.load_cert_chain(self.folder / f"{name}.pem", self.folder / f"{name}.key")
        return context

    def protect(self, cell, peers=True):
        """Gives all ports of a plain cell's replicas TLS, before they start."""
        self.client("test")
        for replica in cell.replicas:
            files = self.replica(replica)
            replica.write_config(tls=files, **({"peer_tls": files} if peers else {}))
            for address in (replica.client, *replica.ports.values()):
                rpc.SECURE[address] = self.context("client-test")

# SPDX-License-Identifier: Apache-2.0
"""tls_servers.py -- lockd, etcd and ZooKeeper with mutual TLS for clients and between servers.

All certificates come from the CA of the process tests' harness.  Each start fails unless the
servers refuse a client without a certificate.
"""

from __future__ import annotations

import contextlib
import importlib
import pathlib
import re
import socket
import ssl
import subprocess
import sys
import types
from collections.abc import Iterator
from typing import NamedTuple
from unittest import mock

import cells
from measuring import Failure
from sandbox import BUILD, HERE
from servers import Ensemble

sys.path.insert(0, str(HERE.parent / "process"))

HOST = "127.0.0.1"
PROTOCOL, CIPHER = "TLSv1.3", "TLS_AES_128_GCM_SHA256"
PROBE_SECONDS_MAX = 10
# The harness sets these for tests.  None leaves the daemon's defaults, as `lockctl setup` does.
LOCKD_DEFAULTS = {"io_threads": None, "io_busy_percent": None, "limits": None}
# The manifest of Debian's zookeeper.jar lacks parts of Netty.
ZOOKEEPER_JARS = ("zookeeper", "netty-codec", "netty-resolver",
                  "netty-transport-native-unix-common")


class Files(NamedTuple):
    ca: str
    cert: str
    key: str


def client_files() -> Files:
    protection = _harness("protection")
    variables = protection.certificate(protection.USER)
    return Files(variables["LOCKD_CA"], variables["LOCKD_CERT"], variables["LOCKD_KEY"])


@contextlib.contextmanager
def lockd(plain: bool = False) -> Iterator[list[str]]:
    """Starts a protected cell or its plain counterpart, and yields lockbench's options for it."""
    with _harness("cell").Cell(plain=plain, **LOCKD_DEFAULTS) as cell:
        cell.start()
        options = ["--endpoints", cell.endpoints]
        if not plain:
            for replica in cell.replicas:
                _require_mutual_tls(replica.client, replica.peer)
            options += [f"--{name}={file}" for name, file in client_files()._asdict().items()]
        yield options


class Etcd(cells.Etcd):
    scheme = "https"

    def command(self, number: int) -> list[str]:
        files = _server_files(number)
        options = ("client-cert-auth", f"trusted-ca-file={files.ca}", f"cert-file={files.cert}",
                   f"key-file={files.key}")
        return [*super().command(number),
                *(prefix + option for prefix in ("--", "--peer-") for option in options)]

    def etcdctl(self, endpoint: str, *words: str) -> str:
        files = client_files()
        return super().etcdctl(endpoint, "--cacert", files.ca, "--cert", files.cert,
                               "--key", files.key, *words)

    def start(self) -> None:
        super().start()
        for port in self.ports:
            _require_mutual_tls(f"{HOST}:{port}", f"{HOST}:{port + 10}")


class ZooKeeper(Ensemble):
    """The ensemble of servers.ensemble(), with Netty and without a port for plain clients."""

    def __init__(self, folder: pathlib.Path) -> None:
        super().__init__("/usr/bin/java", folder, 3)

    def __enter__(self) -> ZooKeeper:
        super().__enter__()
        with contextlib.ExitStack() as on_failure:
            on_failure.callback(self.__exit__)
            # Only the leader listens for followers.
            ports = [*self.ports, self.master() + 10, *(port + 20 for port in self.ports)]
            _require_mutual_tls(*(f"{HOST}:{port}" for port in ports))
            on_failure.pop_all()
        return self

    def start(self, port: int) -> None:
        jars = ":".join(f"/usr/share/java/{name}.jar" for name in ZOOKEEPER_JARS)
        with open(self.folder / "server.log", "ab") as log:
            self.processes[port] = subprocess.Popen(
                [self.program, "-Xmx1000m", "-Dzookeeper.admin.enableServer=false", "-cp", jars,
                 "org.apache.zookeeper.server.quorum.QuorumPeerMain",
                 self.folder / str(port) / "zoo.cfg"],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def _configure(self, port: int) -> None:
        super()._configure(port)
        files = _server_files(self.ports.index(port) + 1)
        store, config = (self.folder / str(port) / name for name in ("store.pem", "zoo.cfg"))
        store.write_text(pathlib.Path(files.key).read_text() + pathlib.Path(files.cert).read_text())
        settings = (f"keyStore.location={store}", f"trustStore.location={files.ca}",
                    "clientAuth=need", f"protocol={PROTOCOL}", f"ciphersuites={CIPHER}")
        lines = [config.read_text().replace("\nclientPort", "\nsecureClientPort"), "sslQuorum=true",
                 "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory",
                 *(prefix + setting for prefix in ("ssl.", "ssl.quorum.") for setting in settings)]
        config.write_text("\n".join(lines) + "\n")

    def _mode(self, port: int) -> str | None:
        if self.processes[port].poll() is not None:
            raise Failure(f"ZooKeeper has exited:\n{(self.folder / 'server.log').read_text()}")
        try:
            with _connect(f"{HOST}:{port}", with_certificate=True) as connection:
                connection.sendall(b"srvr")
                found = re.search(rb"^Mode: (\w+)", connection.makefile("rb").read(), re.MULTILINE)
        except OSError:
            return None
        return found[1].decode() if found else None


def _harness(module: str) -> types.ModuleType:
    """The harness takes its programs from the arguments when it is imported."""
    with mock.patch("sys.argv", ["", f"{BUILD}/lockd/lockd", f"{BUILD}/tools/lockctl"]):
        return importlib.import_module(f"harness.{module}")


def _server_files(number: int) -> Files:
    files = _harness("protection").replica_files("peers", number, HOST)
    return Files(files["ca"], files["cert"], files["key"])


def _connect(address: str, *, with_certificate: bool) -> ssl.SSLSocket:
    files = client_files()
    context = ssl.create_default_context(cafile=files.ca)
    context.set_ecdh_curve("prime256v1")
    if with_certificate:
        context.load_cert_chain(files.cert, files.key)
    host, port = address.split(":")
    with socket.create_connection((host, int(port)), PROBE_SECONDS_MAX) as connection:
        return context.wrap_socket(connection, server_hostname=host)


def _require_mutual_tls(*addresses: str) -> None:
    for address in addresses:
        try:
            with _connect(address, with_certificate=False) as connection:
                if connection.version() != PROTOCOL:
                    raise Failure(f"{address} uses {connection.version()} instead of {PROTOCOL}")
                # In TLS 1.3, the server's alert follows the client's part of the handshake.
                outcome = f"received {connection.recv(1)!r}"
        except OSError as error:
            outcome = str(error)
        if not re.search("ALERT_(CERTIFICATE_REQUIRED|BAD_CERTIFICATE)", outcome):
            raise Failure(f"{address} didn't refuse a client for lack of a certificate: {outcome}")

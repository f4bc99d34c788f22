# SPDX-License-Identifier: Apache-2.0
"""servers.py -- the servers that the benchmarks measure.  Their ports need a sandbox."""

from __future__ import annotations

import contextlib
import os
import pathlib
import subprocess
import sys
from collections.abc import Iterator

import cells
from sandbox import BUILD, HERE

JUDGES = HERE.parent / "zookeeper" / "judges"
sys.path.insert(0, str(JUDGES))

from ensemble import Ensemble as Ensemble  # Exported, because only this module sets the path.

# For sandbox.enter(): each system's servers and its load generator.
C_NEEDS = {"cc": "gcc", "/usr/include/stdio.h": "libc6-dev"}
ZOOKEEPER_NEEDS = {**C_NEEDS, "/usr/bin/java": "default-jre-headless",
                   "/usr/share/java/zookeeper.jar": "libzookeeper-java",
                   "/usr/include/zookeeper": "libzookeeper-st-dev",
                   "/usr/include/openssl/ssl.h": "libssl-dev"}
ETCD_NEEDS = {"etcd": "etcd-server", "etcdctl": "etcd-client", "go": "golang-go",
              "/usr/share/gocode/src/go.etcd.io/etcd/clientv3": "golang-etcd-server-dev"}
REDIS_NEEDS = {"redis-server": "redis-server", "redis-benchmark": "redis-tools"}


def ensemble(system: str, folder: pathlib.Path, first_port: int = 2181) -> Ensemble:
    """Three servers of "zookeeper" or "lockd" with ZooKeeper's protocol, for a `with`."""
    os.environ.update(JUDGE_MEASURES="1", JUDGE_LOGS=str(folder), LOCKD_BUILD=str(BUILD))
    return Ensemble(JUDGES / f"server-{system}.sh", folder / system, 3, first_port)


@contextlib.contextmanager
def running(cell: cells.Etcd) -> Iterator[cells.Etcd]:
    try:
        cell.start()
        yield cell
    finally:
        cell.stop()


@contextlib.contextmanager
def redis(folder: pathlib.Path) -> Iterator[None]:
    """One server at Redis's default port.  It syncs every write before it replies."""

    def serves() -> bool:
        ping = subprocess.run(["redis-cli", "ping"], capture_output=True, check=False)
        return ping.stdout == b"PONG\n"

    command = ["redis-server", "--bind", "127.0.0.1", "--dir", str(folder), "--save", "",
               "--appendonly", "yes", "--appendfsync", "always"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
        try:
            cells.until("Redis to start", serves)
            yield
        finally:
            process.kill()

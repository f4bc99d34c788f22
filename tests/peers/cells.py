# SPDX-License-Identifier: Apache-2.0
"""cells.py -- cells of three ZooKeeper or etcd servers on loopback, with default settings."""

from __future__ import annotations

import os
import pathlib
import shutil
import socket
import subprocess
import time
from typing import Callable, Dict, List, Optional, Tuple


class Servers:
    """Three processes with a folder each."""

    variable = ""  # The programs read the endpoints from it.
    ports = (0, 0, 0)
    packages = ""  # Of Debian.
    files: Tuple[str, ...] = ()  # Programs, or paths of what else is needed.

    @classmethod
    def missing(cls) -> str:
        """The first of the files that isn't there, or ""."""
        return next((file for file in cls.files if not shutil.which(file) and
                     not os.path.exists(file)), "")

    def __init__(self, folder: pathlib.Path) -> None:
        self.folder = folder
        self.processes: Dict[int, subprocess.Popen[bytes]] = {}
        self.endpoints = ",".join(f"127.0.0.1:{port}" for port in self.ports)
        self.environment = {**os.environ, self.variable: self.endpoints}

    def command(self, number: int) -> List[str]:
        raise NotImplementedError

    def leader(self) -> Optional[int]:
        """The number of the server that leads, or None."""
        raise NotImplementedError

    def put(self, value: str) -> bool:
        """Writes the configuration; returns whether the cell has acknowledged it."""
        raise NotImplementedError

    def spawn(self, number: int) -> None:
        (self.folder / str(number)).mkdir(parents=True, exist_ok=True)
        with open(self.folder / f"{number}.log", "ab") as log:
            self.processes[number] = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", *self.command(number)],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def start(self) -> None:
        for number in (1, 2, 3):
            self.spawn(number)
        until(f"a leader of {type(self).__name__}", lambda: self.leader() is not None)
        until("the first write", lambda: self.put("0"))

    def kill_leader(self) -> None:
        number = self.leader()
        assert number is not None, "there is no leader"
        process = self.processes.pop(number)
        process.kill()
        process.wait()

    def restart(self) -> None:
        for number in {1, 2, 3} - set(self.processes):
            self.spawn(number)

    def stop(self) -> None:
        for process in self.processes.values():
            process.kill()
            process.wait()


class Etcd(Servers):
    variable = "ETCD_ENDPOINTS"
    scheme = "http"
    ports = (23791, 23792, 23793)
    packages = "etcd-server, etcd-client and python3-etcd3"
    files = ("etcd", "etcdctl", "/usr/lib/python3/dist-packages/etcd3")

    def command(self, number: int) -> List[str]:
        client = f"{self.scheme}://127.0.0.1:{self.ports[number - 1]}"
        peers = {n: f"{self.scheme}://127.0.0.1:{port + 10}"
                 for n, port in enumerate(self.ports, 1)}
        return ["etcd", "--name", f"n{number}", "--data-dir", str(self.folder / str(number)),
                "--listen-client-urls", client, "--advertise-client-urls", client,
                "--listen-peer-urls", peers[number], "--initial-advertise-peer-urls",
                peers[number], "--initial-cluster",
                ",".join(f"n{n}={url}" for n, url in peers.items())]

    def etcdctl(self, endpoint: str, *words: str) -> str:
        done = subprocess.run(["etcdctl", "--endpoints", endpoint, "--command-timeout=2s",
                               "--dial-timeout=1s", *words], capture_output=True, check=False,
                              env={**os.environ, "ETCDCTL_API": "3"})
        return done.stdout.decode() if done.returncode == 0 else ""

    def leader(self) -> Optional[int]:
        for number in self.processes:
            answer = self.etcdctl(f"127.0.0.1:{self.ports[number - 1]}", "endpoint", "status")
            if answer and answer.split(", ")[4] == "true":
                return number
        return None

    def put(self, value: str) -> bool:
        return "OK" in self.etcdctl(self.endpoints, "put", "config", value)


class ZooKeeper(Servers):
    variable = "ZK_HOSTS"
    ports = (22181, 22182, 22183)
    packages = "zookeeper, default-jre-headless and python3-kazoo"
    files = ("java", "/usr/share/java/zookeeper.jar", "/usr/lib/python3/dist-packages/kazoo")

    def command(self, number: int) -> List[str]:
        folder = self.folder / str(number)
        (folder / "myid").write_text(str(number))
        servers = "\n".join(f"server.{n}=127.0.0.1:{port + 10}:{port + 20}"
                            for n, port in enumerate(self.ports, 1))
        (folder / "zoo.cfg").write_text(f"""tickTime=2000
initLimit=10
syncLimit=5
admin.enableServer=false
dataDir={folder}
clientPort={self.ports[number - 1]}
clientPortAddress=127.0.0.1
{servers}
""")
        return ["java", "-cp", "/usr/share/java/zookeeper.jar",
                "org.apache.zookeeper.server.quorum.QuorumPeerMain", str(folder / "zoo.cfg")]

    def leader(self) -> Optional[int]:
        for number in self.processes:
            try:
                with socket.create_connection(("127.0.0.1", self.ports[number - 1]), 1) as link:
                    link.sendall(b"srvr")
                    if b"Mode: leader" in link.makefile("rb").read():
                        return number
            except OSError:
                pass
        return None

    def put(self, value: str) -> bool:
        from kazoo.client import KazooClient
        from kazoo.exceptions import KazooException

        client = KazooClient(self.endpoints)
        try:
            client.start(timeout=2)
            client.ensure_path("/config")
            client.set("/config", value.encode())
            return True
        except (KazooException, client.handler.timeout_exception):
            return False
        finally:
            client.stop()
            client.close()


def until(what: str, condition: Callable[[], bool], seconds: float = 30.0) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {seconds:g} s for {what}")
        time.sleep(0.1)

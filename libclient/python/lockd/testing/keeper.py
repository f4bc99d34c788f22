# SPDX-License-Identifier: Apache-2.0
"""The process that runs a temporary cell, and removes it however the test's process ends.

    python -m lockd.testing.keeper LOCKD REPLICAS PARENT

It prints a line of JSON with its folder and ports, and then executes the commands that arrive at
the socket `keeper` in that folder, one line of JSON for each connection.
"""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import functools
import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
from typing import Any, Dict, List

from lockd.testing.relay import LINE_MAX, Relay

PR_SET_PDEATHSIG = 1
PARENT_CHECK = 0.1  # Seconds between two checks that the test's process is alive.
SETTINGS = {
    "cell": "test",
    "master_lease_ms": 2000,  # For a busy machine.  A killed master is still replaced at once.
    "disk_stall_ms": 600_000,
    "disk_reserve_mib": 0,
    "io_threads": 0,
    "poll_us": 0,
}


class Keeper:
    """The replicas, with their files in the working directory."""

    def __init__(self, program: str, count: int) -> None:
        self._program = program
        self._numbers = range(1, count + 1)
        self._processes: Dict[int, subprocess.Popen[bytes]] = {}
        self._relay = Relay()
        self._reserved: List[socket.socket] = []
        self._servers: List[asyncio.AbstractServer] = []

    async def create(self) -> Dict[str, List[int]]:
        """Makes the replicas' files.  Returns their `direct` and `relayed` ports for clients."""
        ports: Dict[str, List[int]] = {"direct": [], "relayed": []}
        peers = {str(number): f"127.0.0.1:{self._reserve_port()}" for number in self._numbers}
        for number in self._numbers:
            direct = self._reserve_port()
            server = await asyncio.start_server(functools.partial(self._relay.serve, direct),
                                                "127.0.0.1", 0, limit=LINE_MAX)
            relayed = server.sockets[0].getsockname()[1]
            self._servers.append(server)
            ports["direct"].append(direct)
            ports["relayed"].append(relayed)
            pathlib.Path(f"{number}.json").write_text(json.dumps({
                **SETTINGS, "replica": number, "data_dir": str(number), "peers": peers,
                "listen": f"127.0.0.1:{direct}", "advertise": f"127.0.0.1:{relayed}",
                "local_socket": f"{number}.sock"}))
        for process in [self._spawn(number, "init") for number in self._numbers]:
            process.wait()  # If it has failed, so does the replica, and the log has both reasons.
        self._servers.append(await asyncio.start_unix_server(self._obey, "keeper", limit=LINE_MAX))
        return ports

    def running(self) -> List[int]:
        return [number for number, process in self._processes.items() if process.poll() is None]

    def start(self) -> None:
        """Starts the replicas that don't run."""
        for number in set(self._numbers) - set(self.running()):
            self._processes[number] = self._spawn(number)

    def kill(self, numbers: List[int]) -> None:
        for number in numbers:
            self._processes[number].kill()
        for number in numbers:
            self._processes[number].wait()

    async def _obey(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer):
            request = json.loads(await reader.readline())
            commands: Dict[str, Any] = {"running": self.running, "start": self.start,
                                        "kill": self.kill, "expire": self._relay.expire,
                                        "untold": self._relay.untold}
            result = commands[request["method"]](**request["params"])
            writer.write(json.dumps({"result": result}).encode() + b"\n")

    def _reserve_port(self) -> int:
        """A port that no other program gets, even while its replica is down.  The replica can bind
        it too, because this socket doesn't listen."""
        reserved = socket.socket()
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        self._reserved.append(reserved)
        return int(reserved.getsockname()[1])

    def _spawn(self, number: int, *command: str) -> subprocess.Popen[bytes]:
        prctl = ctypes.CDLL(None).prctl
        kept = {name: os.environ[name] for name in ("PATH", "LD_LIBRARY_PATH")
                if name in os.environ}
        with open(f"{number}.log", "ab") as log:
            return subprocess.Popen([self._program, *command, "--config", f"{number}.json"],
                                    stdout=log, stderr=log, env=kept,
                                    preexec_fn=lambda: prctl(PR_SET_PDEATHSIG, signal.SIGKILL))


async def keep(program: str, count: int, parent: int) -> None:
    stopped = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        asyncio.get_running_loop().add_signal_handler(number, stopped.set)
    keeper, folder = Keeper(program, count), tempfile.mkdtemp(prefix="lockd-testing-")
    try:
        os.chdir(folder)
        print(json.dumps({"folder": folder, **await keeper.create()}), flush=True)
        # A pipe wouldn't show the parent's death, because its forked children keep the pipe open.
        while os.getppid() == parent and not stopped.is_set():
            with contextlib.suppress(asyncio.TimeoutError):
                await asyncio.wait_for(stopped.wait(), PARENT_CHECK)
    finally:
        keeper.kill(keeper.running())
        shutil.rmtree(folder, ignore_errors=True)
    os._exit(0)  # Without the complaints of asyncio about open connections.


if __name__ == "__main__":
    asyncio.run(keep(sys.argv[1], int(sys.argv[2]), int(sys.argv[3])))

# SPDX-License-Identifier: Apache-2.0
"""clients.py -- the processes of client.c, and the directories that they need."""

from __future__ import annotations

import pathlib
import subprocess
import time

from group_chaos.history import Call, read_calls
from harness.cell import ENVIRONMENT, LOCKD
from harness.group import Group
from harness.tap import PATIENCE, wait_for

CLIENT = LOCKD.parents[1] / "tests" / "process" / "group_chaos" / "client"


def make_directory(group: Group, directory: int) -> None:
    top = f"/ls/local/d{directory}"
    group.ctl("mkdir", "-p", f"{top}/log")
    group.ctl("put", f"{top}/counter", "0")


class Clients:
    """`with Clients(...) as clients:` kills them at the end.  Their histories and logs are files
    in `folder`."""

    def __init__(self, endpoints: list[str], folder: pathlib.Path, directories: int, seed: int,
                 only_probe: bool = False) -> None:
        self.paths = [folder / f"client-{number}.history" for number in range(len(endpoints))]
        self.processes = []
        for number, path in enumerate(self.paths):
            words = [CLIENT, endpoints[number], number, directories, seed * 10 + number]
            with open(path, "wb") as history, open(path.with_suffix(".log"), "wb") as log:
                self.processes.append(subprocess.Popen(
                    ["setpriv", "--pdeathsig", "KILL", *map(str, words),
                     *(["probe"] if only_probe else [])],
                    stdin=subprocess.PIPE, stdout=history, stderr=log, bufsize=0, env=ENVIRONMENT))

    def __enter__(self) -> Clients:
        return self

    def __exit__(self, *_: object) -> None:
        for process in self.processes:
            process.kill()
            process.wait()

    def focus(self, directory: int) -> None:
        """Directs half of the load to a directory.  Returns when each client has probed it."""
        since = time.monotonic_ns()
        for process in self.processes:
            process.stdin.write(b"%d\n" % directory)
        self.wait_for_probes(directory, since)

    def wait_for_probes(self, directory: int, since: int) -> None:
        """Waits until each client has made a successful probe that began after `since`."""

        def has_probed(number: int) -> bool:
            status = self.processes[number].poll()
            assert status is None, f"client {number} has exited with status {status}"
            return any(call.kind == "probe" and call.directory == directory and call.start > since
                       and call.outcome == "ok"
                       for call in read_calls(number, self.paths[number], last_bytes=16384))

        for number in range(len(self.paths)):
            wait_for(f"client {number} to use d{directory}", lambda: has_probed(number), 15)

    def finish(self) -> list[Call]:
        """Lets the clients close their sessions; returns all their calls."""
        for process in self.processes:
            process.stdin.close()
        for process in self.processes:
            status = process.wait(PATIENCE * 60)
            assert status == 0, f"a client has exited with status {status}"
        return [call for number, path in enumerate(self.paths) for call in read_calls(number, path)]

# SPDX-License-Identifier: Apache-2.0
"""ensemble.py -- servers that speak ZooKeeper's protocol, for clients that start none themselves.

    with Ensemble(os.environ["JUDGE_SERVER"], folder, 3) as ensemble:
        use(ensemble.hosts)
        ensemble.replace_master()

The program is server-lockd.sh or server-zookeeper.sh.  The ports are fixed, so the caller needs a
network namespace of its own.
"""

import concurrent.futures
import pathlib
import re
import socket
import subprocess
import time

# The time between the restart of a killed master and the next kill, in which clients can work.
CALM_SECONDS = 3


def wait_for(what, look, seconds=120):
    """Returns the first result of `look` that is true."""
    deadline = time.monotonic() + seconds
    while not (result := look()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {seconds} s for {what}")
        time.sleep(0.1)
    return result


class Ensemble:
    def __init__(self, program, folder, size, first_port=2181):
        self.program = program
        self.folder = pathlib.Path(folder)
        self.ports = list(range(first_port, first_port + size))
        self.hosts = ",".join(f"127.0.0.1:{port}" for port in self.ports)
        self.processes = {}  # By the port for clients.

    def __enter__(self):
        try:
            for port in self.ports:
                self._configure(port)
                self.start(port)
            self.master()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for port in list(self.processes):
            self.kill(port)

    def start(self, port):
        self.processes[port] = subprocess.Popen(
            [self.program, self.folder / str(port) / "zoo.cfg"], stdin=subprocess.DEVNULL)

    def kill(self, port):
        process = self.processes.pop(port)
        process.kill()
        process.wait()

    def master(self):
        """Waits until all running servers serve, and returns the master's port."""

        def look():
            modes = {port: self._mode(port) for port in self.processes}
            masters = [port for port, mode in modes.items() if mode in ("leader", "standalone")]
            return all(modes.values()) and len(masters) == 1 and masters[0]

        return wait_for(f"a master among {self.hosts}", look)

    def replace_master(self):
        """Kills the master, and starts it again when the others have elected a new one."""
        port = self.master()
        self.kill(port)
        self.master()
        self.start(port)
        self.master()

    def repeat_while_masters_die(self, kills, step):
        """Calls `step` at least once, and until this many masters have been replaced."""

        def replace_masters():
            for _ in range(kills):
                time.sleep(CALM_SECONDS)
                self.replace_master()

        with concurrent.futures.ThreadPoolExecutor() as pool:
            killer = pool.submit(replace_masters)
            step()
            while not killer.done():
                step()
            killer.result()

    def _configure(self, port):
        data = self.folder / str(port)
        data.mkdir(parents=True)
        lines = ["tickTime=2000", "initLimit=10", "syncLimit=5", "maxClientCnxns=0",
                 f"dataDir={data}", f"clientPort={port}", "clientPortAddress=127.0.0.1"]
        if len(self.ports) > 1:
            (data / "myid").write_text(f"{self.ports.index(port) + 1}\n")
            lines += [f"server.{number}=127.0.0.1:{other + 10}:{other + 20}"
                      for number, other in enumerate(self.ports, 1)]
        (data / "zoo.cfg").write_text("\n".join(lines) + "\n")

    def _mode(self, port):
        """The role that the server reports, or None if it doesn't serve."""
        status = self.processes[port].poll()
        assert status is None, f"the server at port {port} exited with status {status}"
        try:
            with socket.create_connection(("127.0.0.1", port), timeout=2) as connection:
                connection.sendall(b"srvr")
                found = re.search(rb"^Mode: (\w+)", connection.makefile("rb").read(), re.MULTILINE)
        except OSError:
            return None
        return found and found[1].decode()

# SPDX-License-Identifier: Apache-2.0
"""machines.py -- containers that boot Debian with systemd, on a network of their own.

Machine `aN` has the address 10.0.0.N, `bN` 10.0.1.N, and so on; the operator's has 10.0.2.1.  Each
writes to its own layer above shared, read-only ones.  Run this as root in new network and mount
namespaces, as tools/dev/manual/drills.sh does.
"""

from __future__ import annotations

import itertools
import os
import pathlib
import shutil
import subprocess
import tempfile
from typing import Sequence

from harness.tap import PATIENCE, wait_for

OPERATOR = "operator"  # The name of that machine, and of its user.
SECONDS = 120  # No command of a drill takes this long on an idle machine.
PATH = "/usr/local/bin:/usr/sbin:/usr/bin"

_numbers = itertools.count()


def check(*command: object) -> str:
    return subprocess.run([str(word) for word in command], stdout=subprocess.PIPE, text=True,
                          check=True).stdout


def own_cgroup() -> pathlib.Path:
    """This process's cgroup in the hierarchy of version 2."""
    mount = check("findmnt", "--types=cgroup2", "--first-only", "--noheadings", "--output=TARGET")
    below = pathlib.Path("/proc/self/cgroup").read_text().split("0::")[1]
    return pathlib.Path(mount.strip() + below.strip())


class Machine:
    """One container.  It begins to boot when it is created."""

    def __init__(self, name: str, folder: pathlib.Path, layers: Sequence[pathlib.Path],
                 bridge: str) -> None:
        self.name = name
        self.folder = folder
        self.init = 0  # The id of its process 1.
        for part in ("layer", "work", "root"):
            (folder / part).mkdir(parents=True)
        check("mount", "-t", "overlay", "overlay", folder / "root", "-o",
              f"lowerdir={':'.join(map(str, layers))},upperdir={folder}/layer,"
              f"workdir={folder}/work")
        number = next(_numbers)
        self.cgroup = own_cgroup() / f"lockd-drill-{os.getpid()}-{number}"
        self.cgroup.mkdir()
        # In these namespaces, systemd-nspawn sees only the machine's cgroup, and needs no systemd
        # on the host.
        script = f"""echo $$ >{self.cgroup}/cgroup.procs &&
            exec unshare --cgroup --pid --kill-child --mount-proc sh -c '
                mount -t cgroup2 none /sys/fs/cgroup && mount -t tmpfs none /run &&
                exec systemd-nspawn --quiet --register=no --keep-unit --console=passive \
                    --link-journal=no --resolv-conf=off --timezone=off --machine=m{number} \
                    --hostname={name} --network-bridge={bridge} --directory={folder}/root --boot'"""
        self.process = subprocess.Popen(["sh", "-c", script], stdin=subprocess.DEVNULL)

    def wait_booted(self) -> None:
        def find_init() -> int:
            assert self.process.poll() is None, f"{self.name} doesn't boot"
            procs = self.cgroup / "payload/init.scope/cgroup.procs"
            pid = procs.read_text().strip() if procs.exists() else ""
            ready = pid and pathlib.Path("/proc", pid, "root", "run/systemd/private").exists()
            return int(pid) if ready else 0

        self.init = wait_for(f"systemd on {self.name}", find_init, SECONDS, every=0.05)
        letter, number = ("c", "1") if self.name == OPERATOR else (self.name[0], self.name[1:])
        host = f"{ord(letter) - ord('a')}.{number}"
        # A new hardware address would be out of reach until the others' ARP entries expire.
        mac = f"02:00:00:00:{host.replace('.', ':')}"
        for command in (f"address add 10.0.{host}/16 dev host0",
                        f"link set host0 address {mac} up"):
            check("nsenter", "--net", f"--target={self.init}", "ip", *command.split())
        self.must("systemctl is-system-running --wait")

    def path(self, name: str) -> pathlib.Path:
        """A file of the machine, as the test reaches it."""
        return pathlib.Path(f"/proc/{self.init}/root{name}")

    def run(self, command: str, user: str = "root") -> tuple[int, list[str]]:
        """Runs a shell command in the user's home; returns its exit status and output."""
        home = "/root" if user == "root" else f"/home/{user}"
        done = subprocess.run(
            ["nsenter", "--all", f"--target={self.init}", "setpriv", f"--reuid={user}",
             f"--regid={user}", "--clear-groups", "env", f"--chdir={home}", "bash", "-c", command],
            env={"PATH": PATH, "HOME": home, "DEBIAN_FRONTEND": "noninteractive"},
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            timeout=PATIENCE * SECONDS, check=False)
        return done.returncode, done.stdout.decode(errors="replace").splitlines()

    def must(self, command: str, user: str = "root") -> list[str]:
        status, lines = self.run(command, user)
        assert status == 0, "\n".join([f"{self.name}# {command}", *lines])
        return lines

    def cut_power(self) -> None:
        """Takes the machine off the network, ends all its processes, and leaves its layer."""
        if self.init:
            check("nsenter", "--net", f"--target={self.init}", "ip", "link", "set", "host0", "down")
        (self.cgroup / "cgroup.kill").write_text("1")
        self.process.wait()
        wait_for(f"the end of {self.name}",
                 lambda: "populated 0" in (self.cgroup / "cgroup.events").read_text(), SECONDS)
        for folder, _, _ in os.walk(self.cgroup, topdown=False):
            os.rmdir(folder)
        check("umount", self.folder / "root")


class Machines:
    """A network, and its machines.  `machines[name]` boots one when it is first used."""

    def __init__(self, *layers: pathlib.Path) -> None:
        """The topmost layer comes first."""
        self.layers = layers
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="lockd-drill-"))
        self.running: dict[str, Machine] = {}
        self.bridge = f"bridge{next(_numbers)}"
        check("ip", "link", "add", self.bridge, "up", "type", "bridge")

    def __enter__(self) -> Machines:
        return self

    def __exit__(self, *_: object) -> None:
        for name in list(self.running):
            self.lose(name)
        shutil.rmtree(self.folder)

    def __getitem__(self, name: str) -> Machine:
        self.boot(name)
        return self.running[name]

    def boot(self, *names: str) -> None:
        new = [name for name in names if name not in self.running]
        for name in new:
            folder = self.folder / f"{name}-{next(_numbers)}"
            self.running[name] = Machine(name, folder, self.layers, self.bridge)
        for name in new:
            self.running[name].wait_booted()

    def lose(self, name: str) -> pathlib.Path:
        """Ends a machine; the next one with its name has a new disk.  Returns the old layer."""
        machine = self.running.pop(name)
        machine.cut_power()
        return machine.folder / "layer"

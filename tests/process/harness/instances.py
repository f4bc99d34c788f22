# SPDX-License-Identifier: Apache-2.0
"""instances.py -- programs that work under a lock, and what they did, seen from outside.

Each program prints `begin` when it has the lock, `work` for each step under it, and `end` when it
stops.  The kernel stamps each line when the program writes it.  So the order of two programs'
steps is certain, however late this process reads them.

An Instance runs in a group of its own, and a Network drops what that group sends and receives.
That needs a network namespace: call enter_namespace() first.
"""

from __future__ import annotations

import itertools
import os
import pathlib
import signal
import socket
import struct
import subprocess
import sys
import threading
import time
from typing import Callable, NamedTuple, Optional, Sequence

SO_TIMESTAMPNS = 35
STEP_SECONDS = 0.1  # Each program sleeps for this time after a step.
GROUPS = itertools.count(61000)
_INSIDE = "LOCKD_TEST_NAMESPACE"
_PROBE = """ip link set lo up && nft 'table inet probe { chain sent {
    type filter hook output priority 0; ct mark 1 drop; }; }'"""


def enter_namespace(program: Sequence[str]) -> bool:
    """Runs this program with its arguments again, in a network namespace of its own, which has only
    loopback and its own firewall.  Returns whether it is in one."""
    if os.environ.get(_INSIDE) != str(os.getpid()):
        probe = ["unshare", "--net", "sh", "-c", _PROBE]
        try:
            if subprocess.run(probe, capture_output=True, check=False).returncode != 0:
                return False
        except OSError:
            return False
        os.environ[_INSIDE] = str(os.getpid())
        os.execvp("unshare", ["unshare", "--net", sys.executable, *program])
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    return True


class Network:
    """The packets between instances and servers.  Make one in each namespace."""

    def __init__(self) -> None:
        self._nft("""table inet instances {
            chain marked { type filter hook output priority -1; }
            chain sent { type filter hook output priority 0; }
            chain received { type filter hook input priority 0; }
        }""")

    def add(self, group: int) -> None:
        self._nft(f"add rule inet instances marked meta skgid {group} ct mark set {group}")

    def cut(self, group: int) -> None:
        """Drops each packet to and from the group: nothing is reset or refused."""
        for chain in ("sent", "received"):
            self._nft(f"add rule inet instances {chain} ct mark {group} drop")

    def heal(self) -> None:
        for chain in ("sent", "received"):
            self._nft(f"flush chain inet instances {chain}")

    @staticmethod
    def _nft(rules: str) -> None:
        subprocess.run(["nft", "-f", "-"], input=rules.encode(), check=True)


class Line(NamedTuple):
    at: float  # Seconds, of the same clock as time.time().
    instance: "Instance"
    word: str
    rest: str


class Instance:
    """One process that runs a program, and the lines that it has printed.  `user` is a
    command that drops privileges."""

    def __init__(self, name: str, source: pathlib.Path, environment: dict[str, str],
                 network: Optional[Network], log: pathlib.Path, user: Sequence[str] = ()) -> None:
        self.name = name
        self.lines: list[Line] = []
        self.log = log
        self.group = next(GROUPS)
        command = ["setpriv", "--pdeathsig", "KILL", "/usr/bin/python3", str(source)]
        if network is not None:
            network.add(self.group)
            user = ["setpriv", "--regid", str(self.group), "--clear-groups",
                    *(word for word in user if not word.startswith("--regid"))]
        self._receiver, sender = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self._receiver.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
        with sender, open(log, "ab") as errors:
            self.process = subprocess.Popen(
                [*user, *command], stdin=subprocess.DEVNULL, stdout=sender.fileno(), stderr=errors,
                cwd=log.parent, env={**environment, "PYTHONUNBUFFERED": "1"})
        threading.Thread(target=self._receive, daemon=True).start()

    def __repr__(self) -> str:
        return self.name

    def _receive(self) -> None:
        text, first = "", 0.0
        while True:
            data, extra, _, _ = self._receiver.recvmsg(65536, 64)
            if not data:
                return
            seconds, nanoseconds = struct.unpack("qq", extra[0][2])
            first = first if text else seconds + nanoseconds / 1e9
            text += data.decode()
            if text.endswith("\n"):
                for line in text.splitlines():
                    word, _, rest = line.partition(" ")
                    self.lines.append(Line(first, self, word, rest))
                text = ""

    def did(self, word: str) -> list[Line]:
        return [line for line in self.lines if line.word == word]

    def pause(self) -> None:
        """Stops the process between two steps.  No lock service can help a program that is
        stopped after its look at the lock, and before the step."""

        def stop_after_step() -> bool:
            if not self._is_between_steps():
                return False
            self.process.send_signal(signal.SIGSTOP)
            if self._is_between_steps():
                return True
            self.resume()
            return False

        if not wait_until(stop_after_step, 30):
            self.process.send_signal(signal.SIGSTOP)

    def _is_between_steps(self) -> bool:
        last = self.lines[-1]
        return last.word not in ("begin", "work") or \
            (last.word == "work" and time.time() < last.at + 0.9 * STEP_SECONDS)

    def resume(self) -> None:
        self.process.send_signal(signal.SIGCONT)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


class Verdict(NamedTuple):
    """What happened under a lock."""

    stale_steps: int  # Steps of an instance after another had begun.
    stale_for: float  # Seconds between the first and the last of them.
    idle_for: float  # The longest time without a step of the holder.
    terms: int  # How often an instance got the lock.


def judge(instances: list[Instance], since: float, until: float) -> Verdict:
    """Judges the steps between two moments.  Only the instance that began last may work."""
    lines = sorted((line for instance in instances for line in list(instance.lines)
                    if line.at < until and line.word in ("begin", "work")),
                   key=lambda line: line.at)
    holder, last, terms, idle_for = None, since, 0, 0.0
    stale = []
    for at, instance, word, _ in lines:
        if word == "begin":
            holder = instance
            terms += 1
        elif instance is not holder:
            stale.append(at)
        elif at > since:
            idle_for = max(idle_for, at - last)
            last = at
    return Verdict(len(stale), stale[-1] - stale[0] if stale else 0.0,
                   max(idle_for, until - last), terms)


def wait_until(condition: Callable[[], object], seconds: float) -> bool:
    """Polls the condition; returns whether it came true in time."""
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.02)
    return True

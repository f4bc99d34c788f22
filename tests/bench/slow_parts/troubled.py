# SPDX-License-Identifier: Apache-2.0
"""troubled.py -- a cell with a follower whose disk and link can be made slow, and its control."""

import pathlib
import shutil
import subprocess
import tempfile

from harness.cell import LOCKD, Cell
from harness.disk import faulty
from harness.outcome import ok
from harness.programs import BUILD
from harness.tap import wait_for
from harness.user import give_away

PROXY = LOCKD.parents[1] / "tests" / "process" / "chaos" / "proxy"
FOLDER = "/ls/local/state"
FILE_BYTES = 16 * 1024
AT_ONCE = 50  # Pipelined requests; fewer than the limit of a connection.
TIMEOUT_S = 120


class Link:
    """A proxy between a replica and all others that connect to it."""

    def __init__(self, replica):
        self.process = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", PROXY],
                                        stdin=subprocess.PIPE)
        there = replica.peer
        replica.peer = f"{replica.cell.host}:{replica.cell.port + 90}"
        for other in replica.cell.replicas:
            other.write_config(listen_peer=there if other is replica else None)
        self._command(f"link far {replica.peer} {there} bytes")
        self._command("up far")

    def _command(self, line):
        self.process.stdin.write(line.encode() + b"\n")
        self.process.stdin.flush()

    def delay(self, ms):
        """Delays what the others send.  Answers use another connection, without delay, so this is
        also the round trip."""
        self._command(f"set far forth delay={ms}")

    def close(self):
        self.process.stdin.close()
        self.process.wait(10)


class Linked(Cell):
    """A cell that may have a Link, which ends with it."""

    link = None

    def __exit__(self, *error):
        try:
            super().__exit__(*error)
        finally:
            if self.link is not None:
                self.link.close()


class Troubled(Linked):
    """A cell with a `victim`, a follower whose disk can be made slow, and `state_mib` of files.

    far: the others reach the victim through a Link.
    apart: the victim behaves as if on a machine of its own.  Its store is in memory, and it runs
    only when a processor is idle."""

    def __init__(self, state_mib=0, far=False, apart=False):
        super().__init__(plain=True)
        self.victim = self.replicas[-1]
        self.disk = self.folder / "disk"
        self.state_mib = state_mib
        self.link = Link(self.victim) if far else None
        self.memory = pathlib.Path(tempfile.mkdtemp(prefix="lockd-test-", dir="/dev/shm")) \
            if apart else None
        if apart:
            give_away(BUILD, self.memory)
            self.victim.folder = self.memory / "store"
            self.victim.write_config()

    def __exit__(self, *error):
        try:
            super().__exit__(*error)
        finally:
            if self.memory is not None:
                shutil.rmtree(self.memory)

    def start(self):
        self.init()
        for replica in self.replicas[:-1]:
            replica.start(wait=False)
        self.start_victim()
        if self.master() is self.victim:
            done = self.lockctl("transfer", self.replicas[0].number)
            assert done.returncode == 0, done
        with self.client() as client:
            client.call("node.create", name=FOLDER, kind="directory")
        self.write(self.state_mib)

    def start_victim(self):
        idle = ("chrt", "--idle", "0") if self.memory is not None else ()
        self.victim.start(wait=False, under=(*idle, *faulty(self.disk)))

    def write(self, mib):
        """Writes this much, always to the same files."""
        with self.master().connect(timeout=60.0) as connection:
            for first in range(0, mib * 1024 * 1024 // FILE_BYTES, AT_ONCE):
                for number in range(first, first + AT_ONCE):
                    connection.request("node.put", name=f"{FOLDER}/{number}",
                                       content="x" * FILE_BYTES)
                for _ in range(AT_ONCE):
                    answer = connection.answer()
                    assert "result" in answer, answer

    def wait_recovered(self):
        """Waits until the victim has caught up with the others."""
        wait_for("the victim", self.victim.status, TIMEOUT_S)
        self.wait_caught_up(self.victim, TIMEOUT_S)


class TwoVoters(Linked):
    """A cell whose third member is a read replica, behind a Link without delay."""

    def __init__(self):
        super().__init__(count=2, plain=True)

    def start(self):
        master = super().start()
        wait_for("the level of read replicas", lambda: master.status()["level"] >= 11)
        reader = self.new_replica(3)
        self.replicas.append(reader)
        self.link = Link(reader)
        ok(master.lockctl("member", "add", "--read-replica", reader.number, reader.peer))
        ok(reader.lockd("init", "--join"))
        reader.start()
        self.wait_caught_up(reader)

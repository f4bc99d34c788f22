# SPDX-License-Identifier: Apache-2.0
"""jobs.py -- commands that run under a lock, and a next holder that checks that they have ended.

The tests find processes that are left with flock(1).  Each command holds a shared flock on its
own file, and every process that it starts inherits the open file, in any process group or
session.  The next holder of the lock requests an exclusive flock without waiting, which fails
if one of these processes is left."""

import contextlib
import os
import pathlib
import signal
import subprocess

from harness.cell import ENVIRONMENT, LOCKCTL
from harness.tap import PATIENCE, wait_for

LOST = 79
LIMIT = 30 * PATIENCE  # Seconds for a process to exit.
BEGIN = 'exec 9<"$FILE"; flock --shared 9; echo up; '
WAIT = 'until [ -e "$FILE.go" ]; do sleep 0.05; done; '  # For Job.go().
TRY_FLOCK = ("flock", "--nonblock", "--exclusive")


def is_free(cell, name):
    return cell.lockctl("lock", "--try", name, "--", "true").returncode == 0


def children(pid):
    try:
        return [int(child) for child in
                pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]
    except (FileNotFoundError, ProcessLookupError):
        return []


def descendants(pid):
    """All processes that a process and its children have started."""
    found = children(pid)
    for child in found:
        found.extend(children(child))
    return found


def send(pid, number):
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, number)


class Job:
    """Runs `lockctl lock NAME -- sh -c SCRIPT`; queue() adds the next holder of the lock.

    Most jobs have the default lease.  With a short one, there is little time between the SIGKILL
    for the command and the next holder, and a busy machine may need more."""

    def __init__(self, cell, name, script, *options, under=(), stderr=subprocess.PIPE,
                 endpoints=None, lockctl=LOCKCTL):
        self.cell = cell
        self.name = name
        self.file = cell.folder / f"{name}.flock"
        self.file.touch()
        self.process = subprocess.Popen(
            [*under, lockctl, "--endpoints", endpoints or cell.endpoints, "lock", *options,
             name, "--", "sh", "-c", BEGIN + script],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=stderr,
            env={**ENVIRONMENT, "FILE": str(self.file)}, start_new_session=True)
        self.next = None
        assert self.process.stdout.readline() == b"up\n", self.process.stderr.read()
        # A short script may have ended already; then these are None.
        self.guard = next(iter(children(self.process.pid)), None)
        self.command = next(iter(children(self.guard)), None)

    def queue(self):
        self.next = subprocess.Popen(
            [LOCKCTL, "--endpoints", self.cell.endpoints, "lock", "--timeout", f"{LIMIT}s",
             self.name, "--", *TRY_FLOCK, self.file, "true"],
            stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, env=ENVIRONMENT)

    def go(self):
        self.file.with_name(f"{self.file.name}.go").touch()

    def has_waiter(self, client):
        for process in (self.process, self.next):
            assert process.poll() is None, (self.name, process.returncode, process.stderr.read())
        [lock] = client.read("lock.list", name=f"/ls/local/{self.name}")["locks"]
        return [claim["held"] for claim in lock["claims"]] == [True, False]

    def is_guarded(self):
        """Will the kernel kill all processes if the guard dies?  Then the guard has two sockets
        for each process group."""
        groups = set()
        for pid in descendants(self.guard):
            with contextlib.suppress(ProcessLookupError):
                groups.add(os.getpgid(pid))
        sockets = 0
        for link in pathlib.Path(f"/proc/{self.guard}/fd").iterdir():
            with contextlib.suppress(FileNotFoundError):  # The guard opens files for a moment.
                sockets += os.readlink(link).startswith("socket:")
        return sockets >= 1 + 2 * len(groups)

    def check_next(self):
        _, errors = self.next.communicate(timeout=LIMIT)
        assert self.next.returncode != 1, f"{self.name}: a process was left"
        assert self.next.returncode == 0, (self.name, self.next.returncode, errors)

    def kill(self):
        """Kills all processes, also after a failure."""
        if self.process.poll() is None:  # Else its pid may be another's.
            for pid in descendants(self.process.pid):
                send(pid, signal.SIGKILL)
            self.process.kill()
        if self.next is not None:
            self.next.kill()

    def end(self):
        self.kill()
        self.process.communicate(timeout=LIMIT)
        if self.next is not None:
            self.next.communicate()


@contextlib.contextmanager
def jobs(cell, scripts, *options, **how):
    """Runs all scripts at the same time, each under its own lock; yields the jobs when the next
    holder of each lock is waiting."""
    started = []
    try:
        for name, script in scripts.items():
            started.append(Job(cell, name.replace(" ", "-"), script, *options, **how))
        for job in started:
            job.queue()
        with cell.client() as client:
            for job in started:
                wait_for("the next holder to wait", lambda: job.has_waiter(client), 20)
        yield started
    finally:
        for job in started:
            job.kill()
        for job in started:
            job.end()

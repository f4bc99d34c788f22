# SPDX-License-Identifier: Apache-2.0
"""Commands that run under a lock.  When the next holder gets the lock, the command and all
processes that it started have exited, whatever happened to lockctl, its guard or the command.

The tests find processes that are left with flock(1).  Each command holds a shared flock on its
own file, and every process that it starts inherits the open file, in any process group or
session.  The next holder of the lock requests an exclusive flock without waiting, which fails
if one of these processes is left."""

import contextlib
import os
import pathlib
import pty
import re
import select
import shutil
import signal
import subprocess
import time

from harness.cell import ENVIRONMENT, LOCKCTL, Cell, shared_cell
from harness.proxy import Proxy
from harness.tap import PATIENCE, Skip, case, main, wait_for

USAGE, LOST = 64, 79
LIMIT = 30 * PATIENCE  # Seconds for a process to exit.
BEGIN = 'exec 9<"$FILE"; flock --shared 9; echo up; '
WAIT = 'until [ -e "$FILE.go" ]; do sleep 0.05; done; '  # For Job.go().
TRY_FLOCK = ("flock", "--nonblock", "--exclusive")
RESTOPPED = 2  # Seconds.  Both timers that would continue the guard fire within this time.
USER, OTHER = 65534, 65533

# Commands with processes that a signal to the command's process group doesn't end.
SCRIPTS = {
    "background": "sleep 600 & sleep 600",
    "timeout": "timeout 600 sleep 600; true",
    "session": "setsid sleep 600 & sleep 600",
    "daemon": "(setsid sh -c 'sleep 600 & sleep 600' &); sleep 600",
    "job control": "exec bash -c 'set -m; sleep 600 & sleep 600 & wait'",
    "ignores signals": 'trap "" TERM HUP INT; setsid sleep 600 & while :; do sleep 0.2; done',
}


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
                 endpoints=None):
        self.cell = cell
        self.name = name
        self.file = cell.folder / f"{name}.flock"
        self.file.touch()
        self.process = subprocess.Popen(
            [*under, LOCKCTL, "--endpoints", endpoints or cell.endpoints, "lock", *options,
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

    def has_waiter(self):
        for process in (self.process, self.next):
            assert process.poll() is None, (self.name, process.returncode, process.stderr.read())
        with self.cell.client() as client:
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
def jobs(cell, scripts, *options, endpoints=None, under=()):
    """Runs all scripts at the same time, each under its own lock; yields the jobs when the next
    holder of each lock is waiting."""
    started = []
    try:
        for name, script in scripts.items():
            started.append(Job(cell, name.replace(" ", "-"), script, *options,
                               endpoints=endpoints, under=under))
        for job in started:
            job.queue()
        for job in started:
            wait_for("the next holder to wait", job.has_waiter, 20)
        yield started
    finally:
        for job in started:
            job.kill()
        for job in started:
            job.end()


@case("the lock is released when all processes that the command started have exited", seconds=90)
def _():
    leave = {
        "left background": f"({WAIT}) & exit 3",
        "left session": f"setsid sh -c '{WAIT}' & exit 3",
        "left daemon": f"(setsid sh -c '({WAIT}) & exit' &); exit 3",
    }
    with shared_cell(1) as cell:
        with jobs(cell, leave) as started:
            for job in started:
                message = job.process.stderr.readline().decode()
                assert re.search(r"waiting for (sh|sleep) \(", message), message
                assert job.next.poll() is None, "the lock was released"
                job.go()
            for job in started:
                job.check_next()
                assert job.process.wait(LIMIT) == 3
        # With --leave-running, the lock is released while a process is left.
        job = Job(cell, "leave", "sleep 600 & echo $!; exit 4", "--leave-running")
        daemon = int(job.process.stdout.readline())
        assert job.process.wait(LIMIT) == 4
        os.kill(daemon, 0)
        assert cell.lockctl("lock", "--try", "leave", "--", "true").returncode == 0
        os.kill(daemon, signal.SIGTERM)
        job.end()


@case("SIGTERM of lockctl: the lock is released when all processes have exited", seconds=120)
def _():
    scripts = {name: script for name, script in SCRIPTS.items() if name != "ignores signals"}
    # The shell exits; the process that it leaves ignores SIGTERM and is killed after a while.
    scripts["child ignores"] = "setsid sh -c 'trap \"\" TERM; while :; do sleep 0.2; done' & wait"
    with shared_cell(1) as cell:
        with jobs(cell, scripts) as started:
            for job in started:
                job.process.terminate()
            for job in started:
                job.check_next()
                assert job.process.wait(LIMIT) == 128 + signal.SIGTERM


def for_each(title, treatments):
    """All scripts once for each treatment, as {name: script}."""
    return {f"{title} {treatment} {name}": script
            for treatment in treatments for name, script in SCRIPTS.items()}


def treated(started, treatment):
    return [job for job in started if job.name.split("-")[1] == treatment]


@case("kill -9 of lockctl, its guard or the command: never two holders at once", seconds=120)
def _():
    with shared_cell(1) as cell:
        with jobs(cell, for_each("killed", ("lockctl", "guard", "command"))) as started:
            for job in treated(started, "lockctl"):
                job.process.kill()
            for job in treated(started, "guard"):
                send(job.guard, signal.SIGKILL)
            for job in treated(started, "command"):
                send(job.command, signal.SIGKILL)
            for job in started:
                job.check_next()


@case("kill -STOP of lockctl, its guard or the command: never two holders at once", seconds=180)
def _():
    with shared_cell(1) as cell:
        with jobs(cell, for_each("stopped", ("lockctl", "guard", "command"))) as started:
            lockctls = treated(started, "lockctl")
            others = [job for job in started if job not in lockctls]
            for job in treated(started, "guard"):
                send(job.guard, signal.SIGSTOP)
            for job in treated(started, "command"):
                send(job.command, signal.SIGSTOP)
            for job in lockctls:
                job.process.send_signal(signal.SIGSTOP)
            for job in lockctls:
                job.check_next()
                job.process.send_signal(signal.SIGCONT)
                assert job.process.wait(LIMIT) == LOST, job.name
            # A lease has ended, but a lockctl that runs has renewed its own.
            for job in others:
                assert job.next.poll() is None, f"{job.name}: a live holder lost the lock"
                job.process.terminate()
            for job in others:
                if not job.name.endswith("ignores-signals"):  # That command keeps the lock.
                    job.check_next()


@case("lockctl and its guard killed or stopped together: the command ends before the next holder "
      "gets the lock", seconds=120)
def _():
    treatments = {"first": (signal.SIGKILL, 1), "last": (signal.SIGKILL, -1),
                  "stopped": (signal.SIGSTOP, 1), "restopped": (signal.SIGSTOP, 1)}
    with shared_cell(1) as cell:
        with jobs(cell, for_each("both", treatments)) as started:
            for job in started:
                wait_for("the guard to cover all process groups", job.is_guarded, 20)
            for treatment, (number, turn) in treatments.items():
                for job in treated(started, treatment):
                    for pid in (job.process.pid, job.guard)[::turn]:
                        send(pid, number)
            # A SIGSTOP that comes before the guard has taken the signal of its timer drops it.
            end = time.monotonic() + RESTOPPED
            while time.monotonic() < end:
                for job in treated(started, "restopped"):
                    send(job.guard, signal.SIGSTOP)
            for job in started:
                job.check_next()


@case("a holder that is cut off from the cell ends its command before the next holder gets the "
      "lock", seconds=90)
def _():
    with Cell(1) as cell, Proxy(cell.replicas[0].client) as proxy, contextlib.ExitStack() as stack:
        # The cell sends clients to the proxy; the next holders use the replica's own address.
        cell.replicas[0].write_config(advertise=proxy.address)
        cell.start()
        started = []
        for options, scripts in (
                (("--lease", "8s"), {"ends": "exec sleep 600"}),
                ((), {"ignores SIGTERM": 'trap "" TERM; exec sleep 600',
                      "is stopped": "kill -STOP $$; sleep 600"})):
            started += stack.enter_context(jobs(cell, scripts, *options, endpoints=proxy.address))
        proxy.cut()
        for job in started:
            job.check_next()
            assert job.process.wait(LIMIT) == LOST, job.name
            errors = job.process.stderr.read().decode()
            assert "half the lease" in errors and "lost" in errors, errors


@case("lockctl keeps the lock while a message to standard error blocks", seconds=60)
def _():
    reader, writer = os.pipe()
    os.set_blocking(writer, False)
    with contextlib.suppress(BlockingIOError):
        while True:
            os.write(writer, bytes(4096))
    os.set_blocking(writer, True)
    with shared_cell(1) as cell:
        # After half a second, lockctl reports the process that is left.  The lease is 6 s.
        job = Job(cell, "blocked", "sleep 7 & exit 3", "--lease", "6s", stderr=writer)
        assert job.process.wait(LIMIT) == 3
        job.end()
    os.close(reader)
    os.close(writer)


@case("nested locks: the outer one waits for all processes, too", seconds=60)
def _():
    with shared_cell(1) as cell:
        inner = f"exec {LOCKCTL} --endpoints {cell.endpoints} lock inner -- sh -c '%s'"
        with jobs(cell, {"ends": WAIT + inner % "setsid sleep 1 & exit 3"}) as (job,):
            job.go()
            job.check_next()
            assert job.process.wait(LIMIT) == 3
        with jobs(cell, {"terminated": inner % "sleep 600 & wait"}) as (job,):
            wait_for("the inner command", lambda: len(descendants(job.command)) > 1, 20)
            job.process.terminate()
            job.check_next()


# -------------------------------------------------------- another user's processes

AS_USER = ("setpriv", "--reuid", str(USER), "--regid", str(USER), "--clear-groups")


def need_two_users():
    if os.geteuid() != 0:
        raise Skip("needs root, to start processes of two users")
    if subprocess.run([*AS_USER, LOCKCTL, "--version"], check=False,
                      capture_output=True).returncode:
        raise Skip("needs a build that other users may read")


def become_other(cell):
    """Returns a command that runs others as another user, like sudo(8).  lockctl must run
    AS_USER, and may not signal these processes."""
    become = cell.folder / "become-other"
    shutil.copy(shutil.which("setpriv"), become)
    os.chown(become, OTHER, OTHER)
    become.chmod(0o4755)
    cell.folder.chmod(0o711)
    return f"{become} --reuid {OTHER}"


def has_terminal(job):
    """Has the guard found another user's process, and opened a terminal?"""
    for link in pathlib.Path(f"/proc/{job.guard}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):  # The guard opens files for a moment.
            if os.readlink(link).endswith("/ptmx"):
                return True
    return False


@case("without a terminal, lockctl also ends another user's processes", seconds=90)
def _():
    need_two_users()
    with Cell(1) as cell, Proxy(cell.replicas[0].client) as proxy:
        cell.replicas[0].write_config(advertise=proxy.address)
        cell.start()
        become = become_other(cell)
        loop = "while :; do sleep 0.1; done"
        scripts = {
            "terminated": f"exec {become} sh -c '{loop}'",
            "killed": f"{become} sh -c '{loop}'; true",
            "unguarded": f"{become} sh -c '{loop}'; true",
            "cut off": f"exec {become} sh -c 'trap \"echo asked; exit\" INT; {loop}'",
            # A shell's background processes ignore SIGINT and SIGQUIT.
            "cut off background": f"exec {become} sh -c '({loop}) & wait'",
        }
        # As if a script had started lockctl in its background.
        ignore = ("sh", "-c", 'trap "" INT QUIT; exec "$0" "$@"')
        with jobs(cell, scripts, "--lease", "6s", endpoints=proxy.address,
                  under=ignore + AS_USER) as started:
            terminated, killed, unguarded, *cut = started
            for job in started:
                wait_for("the guard to find the process", lambda job=job: has_terminal(job), 20)
            terminated.process.terminate()
            send(unguarded.guard, signal.SIGKILL)
            for job in (terminated, unguarded):
                job.check_next()
            assert terminated.process.wait(LIMIT) == 128 + signal.SIGINT
            killed.process.kill()
            proxy.cut()
            killed.check_next()
            for job in cut:
                job.check_next()
                assert job.process.wait(LIMIT) == LOST, job.name
                errors = job.process.stderr.read().decode()
                assert "may not signal" not in errors, errors
            assert cut[0].process.stdout.read() == b"asked\n"


@case("the command has no terminal, and what it leaves running gets no SIGHUP", seconds=30)
def _():
    need_two_users()
    with shared_cell(1) as cell:
        job = Job(cell, "left", f"{become_other(cell)} sleep 600 & echo $!; {WAIT}"
                                "(: </dev/tty) && exit 5; exit 4", "--leave-running", under=AS_USER)
        left = int(job.process.stdout.readline())
        try:
            wait_for("the guard to find the process", lambda: has_terminal(job), 20)
            job.go()
            assert job.process.wait(LIMIT) == 4
            assert "State:\tS" in pathlib.Path(f"/proc/{left}/status").read_text()
        finally:
            send(left, signal.SIGKILL)
            job.end()


def check_out_of_reach(cell, name, under, disturb):
    """Runs another user's process that has left the session, and which `disturb(job)` tries to
    end.  lockctl must report that it can't signal it, and keep the lock until it exits."""
    become = become_other(cell)
    job = Job(cell, name, f"exec {become} setsid sh -c 'echo $$; {WAIT}'", under=under)
    try:
        job.queue()
        pid = int(job.process.stdout.readline())
        wait_for("the next holder to wait", job.has_waiter, 20)
        disturb(job)
        errors = ""
        while "may not signal" not in errors:  # At once, while the process still runs.
            line = job.process.stderr.readline().decode()
            assert line, f"lockctl exited without naming the process: {errors}"
            errors += line
        assert f"({pid})" in errors, errors
        assert job.next.poll() is None, "the lock was released"
        job.go()
        job.check_next()
        job.process.wait(LIMIT)
        errors += job.process.stderr.read().decode()
        assert "stopped" not in errors, errors
    finally:
        job.end()


@case("a process that lockctl can't signal is reported, and lockctl keeps the lock", seconds=60)
def _():
    need_two_users()
    hide = ("unshare", "--mount", "sh", "-c",
            'mount -t proc -o hidepid=invisible proc /proc && exec "$0" "$@"')
    with shared_cell(1) as cell:
        check_out_of_reach(cell, "terminated", AS_USER, lambda job: job.process.terminate())
        check_out_of_reach(cell, "unguarded", AS_USER,
                           lambda job: send(job.guard, signal.SIGKILL))
        if subprocess.run([*hide, "true"], check=False, capture_output=True).returncode == 0:
            check_out_of_reach(cell, "hidden", hide + AS_USER,
                               lambda job: send(job.guard, signal.SIGKILL))


@case("--min-hold: the lock is free again if the process limit keeps CMD from starting")
def _():
    need_two_users()
    with shared_cell(1) as cell:
        for limit in range(1, 100):
            done = subprocess.run(
                [*AS_USER, "prlimit", f"--nproc={limit}", LOCKCTL, "--endpoints", cell.endpoints,
                 "lock", "--min-hold", "1s", f"limit{limit}", "true"],
                stdin=subprocess.DEVNULL, capture_output=True, timeout=LIMIT, check=False,
                env={**ENVIRONMENT, "ASAN_OPTIONS": "detect_leaks=0"})  # That needs a process.
            if done.returncode == 0:
                break
            assert done.returncode == 1 and b"no process could be started" in done.stderr, done
            assert is_free(cell, f"limit{limit}"), limit
        assert done.returncode == 0 and limit > 3, (limit, done)


# ------------------------------------------------------------ held by a script


def is_free(cell, name):
    return cell.lockctl("lock", "--try", name, "--", "true").returncode == 0


def held_by_script(cell, script):
    """Starts a script that acquires the lock `deploy`; returns when it prints `held`."""
    process = subprocess.Popen(
        ["bash", "-c", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
        env={**ENVIRONMENT, "LOCKD_ENDPOINTS": cell.endpoints,
             "PATH": f"{LOCKCTL.parent}:{ENVIRONMENT['PATH']}"})
    assert process.stdout.readline() == b"held\n"
    return process


@case("a lock that a script holds is released when the script exits, and not before", seconds=90)
def _():
    by_pipe = "exec 3< <(exec lockctl lock deploy); read -r -u 3 line; "
    with shared_cell(1) as cell:
        # lockctl keeps the lock while its parent runs or its standard output has a reader.
        with held_by_script(cell, by_pipe + "exec 3<&-; echo held; read -r line") as script:
            time.sleep(0.5)
            assert not is_free(cell, "deploy")
            script.kill()
            script.wait()
            wait_for("the lock", lambda: is_free(cell, "deploy"), 10)
        with subprocess.Popen(
                ["sh", "-c", '"$0" --endpoints "$1" lock deploy & echo $!', LOCKCTL,
                 cell.endpoints],
                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, env=ENVIRONMENT) as parent:
            holder = int(parent.stdout.readline())
            assert parent.stdout.readline().startswith(b"/ls/local/deploy token ")
            parent.wait(LIMIT)
            time.sleep(0.5)
            assert not is_free(cell, "deploy")
            parent.stdout.close()
            wait_for("the lock", lambda: is_free(cell, "deploy"), 10)
            wait_for("the holder to end", lambda: not os.path.exists(f"/proc/{holder}"), 10)
        # A file has no reader, so the script names its own process.
        log = cell.folder / "output"
        with held_by_script(cell, f"lockctl lock --while-pid $$ deploy >{log} & "
                                  f"until [ -s {log} ]; do sleep 0.05; done; echo held; "
                                  "read -r line") as script:
            assert not is_free(cell, "deploy")
            script.kill()
            script.wait()
            wait_for("the lock", lambda: is_free(cell, "deploy"), 10)


@case("the lock is released if lockctl can't print it; --while-pid needs a running process",
      seconds=60)
def _():
    with shared_cell(1) as cell:
        for redirection in (">&-", ">/dev/full"):
            done = subprocess.run(
                ["sh", "-c", f'"$0" --endpoints "$1" lock x {redirection}', LOCKCTL,
                 cell.endpoints], stdin=subprocess.DEVNULL, capture_output=True, timeout=LIMIT,
                env=ENVIRONMENT, check=False)
            assert done.returncode == 1, done
            assert b"standard output" in done.stderr, done.stderr
            assert is_free(cell, "x")
        with subprocess.Popen(["true"]) as ended:
            ended.wait()
        for wrong in ("0", "-1", "me", str(ended.pid), str(1 << 40)):
            done = cell.lockctl("lock", "--while-pid", wrong, "x")
            assert done.returncode == USAGE and b"--while-pid" in done.stderr, (wrong, done)


# ----------------------------------------------------- containers and terminals


@case("lockctl as process 1 of a container reaps orphans and forwards signals", seconds=60)
def _():
    if subprocess.run(["unshare", "--pid", "--fork", "true"], check=False,
                      capture_output=True).returncode != 0:
        raise Skip("can't create a process namespace")
    container = ("unshare", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-c",
                 'exec "$0" "$@"')
    # A zombie would have its old name.
    script = ("trap 'echo TERM; exit 7' TERM; (sleep 0.1 &); (setsid sleep 0.1 &); "
              "while ps -eo comm= | grep sleep >&2; do :; done; "
              "ps -eo stat=; echo end; while :; do sleep 0.1; done")
    with shared_cell(1) as cell:
        job = Job(cell, "first", script, under=container)
        try:
            states = list(iter(job.process.stdout.readline, b"end\n"))
            assert len(states) == 4 and not any(b"Z" in state for state in states), states
            send(job.guard, signal.SIGTERM)  # Here that is lockctl, below unshare(1).
            assert job.process.wait(LIMIT) == 7
            assert job.process.stdout.read().endswith(b"TERM\n")
        finally:
            job.end()


class Terminal:
    """An interactive shell on a terminal."""

    def __init__(self, cell):
        self.pid, self.file = pty.fork()
        if self.pid == 0:
            os.environ.update(ENVIRONMENT, LOCKD_ENDPOINTS=cell.endpoints, PS1="$ ",
                              PATH=f"{LOCKCTL.parent}:{ENVIRONMENT['PATH']}")
            os.execvp("bash", ["bash", "--norc", "--noprofile"])

    def __enter__(self):
        return self

    def __exit__(self, *_):
        os.kill(self.pid, signal.SIGKILL)
        os.close(self.file)
        os.waitpid(self.pid, 0)

    def type(self, keys, until):
        """Types the keys; returns what the terminal shows, up to `until`."""
        os.write(self.file, keys.encode())
        shown = b""
        while until.encode() not in shown:
            ready, _, _ = select.select([self.file], [], [], LIMIT)
            assert ready, f"no {until!r} after {keys!r}: {shown}"
            shown += os.read(self.file, 4096)
        return shown


@case("on a terminal: the command reads it, Ctrl-Z, fg and Ctrl-C work", seconds=60)
def _():
    with shared_cell(1) as cell:
        with Terminal(cell) as terminal:
            # Each step waits for the command's output: then it is in the foreground.
            terminal.type("lockctl lock x -- sh -c 'echo u\"\"p; exec sed -u \"s/.*/<&>/\"'\n",
                          "up")
            for _ in range(20):  # A stop must work even if it coincides with another signal.
                terminal.type("one\n", "<one>")
                terminal.type("\x1a", "Stopped")
                terminal.type("fg\n", "lockctl")
            terminal.type("two\n", "<two>")
            terminal.type("\x03", "$ ")
            terminal.type("echo \"<$?>\"\n", "<130>")
            # Ctrl-C also ends a loop around lockctl.
            terminal.type("for i in 1 2; do lockctl lock x -- sh -c 'echo u\"\"p; exec sleep 600'; "
                          "echo \"<$i>\"; done\n", "up")
            assert b"<" not in terminal.type("\x03", "$ ")
            # A pager needs the terminal while the command runs.
            terminal.type("lockctl lock x -- sh -c 'echo u\"\"p; exec sleep 600' | "
                          "(read a; echo $a; read a </dev/tty; echo \"<$a>\")\n", "up")
            terminal.type("more\n", "<more>")
            terminal.type("\x03", "$ ")
            # Standard input is a pipe, but the command can still read the terminal.
            terminal.type("echo data | lockctl lock x -- sh -c "
                          "'echo u\"\"p; read a </dev/tty; echo \"<$a>\"'\n", "up")
            terminal.type("again\n", "<again>")


main()

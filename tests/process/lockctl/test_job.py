# SPDX-License-Identifier: Apache-2.0
"""Commands that run under a lock.  When the next holder gets the lock, the command and all
processes that it started have exited, whatever happened to lockctl, its guard or the command.

harness/jobs.py explains how the cases find processes that are left.
"""

import contextlib
import os
import pathlib
import re
import select
import signal
import subprocess
import time

from harness.cell import ENVIRONMENT, LOCKCTL, Cell, shared_cell
from harness.holding import has_ended, wait_claims
from harness.jobs import LIMIT, LOST, WAIT, Job, descendants, is_free, jobs, send
from harness.proxy import Proxy
from harness.tap import case, main, wait_for
from harness.terminal import Terminal

USAGE = 64
RESTOPPED = 2  # Seconds.  Both timers that would continue the guard fire within this time.

# Commands with processes that a signal to the command's process group doesn't end.
SCRIPTS = {
    "background": "sleep 600 & sleep 600",
    "timeout": "timeout 600 sleep 600; true",
    "session": "setsid sleep 600 & sleep 600",
    "daemon": "(setsid sh -c 'sleep 600 & sleep 600' &); sleep 600",
    "job control": "exec bash -c 'set -m; sleep 600 & sleep 600 & wait'",
    "ignores signals": 'trap "" TERM HUP INT; setsid sleep 600 & while :; do sleep 600; done',
}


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
    scripts["child ignores"] = "setsid sh -c 'trap \"\" TERM; while :; do sleep 600; done' & wait"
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
                assert job.process.wait(LIMIT) == LOST, job.name  # The guard has continued it.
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


# ------------------------------------------------------------ held by a script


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
            wait_claims(cell, "deploy", held=0, waiting=0)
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
            wait_claims(cell, "deploy", held=0, waiting=0)
            wait_for("the holder to end", lambda: has_ended(holder), 10)
        # A file has no reader, so the script names its own process.
        log = cell.folder / "output"
        with held_by_script(cell, f"lockctl lock --while-pid $$ deploy >{log} & "
                                  f"until [ -s {log} ]; do sleep 0.05; done; echo held; "
                                  "read -r line") as script:
            assert not is_free(cell, "deploy")
            script.kill()
            script.wait()
            wait_claims(cell, "deploy", held=0, waiting=0)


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


# ------------------------------------------------------------------- terminals


class Dialogue(Terminal):
    """A terminal whose output the test reads as it comes."""

    def ask(self, keys, until):
        """Types the keys; returns what the terminal shows, up to `until`."""
        self.type(keys)
        shown = b""
        while until.encode() not in shown:
            ready, _, _ = select.select([self.file], [], [], LIMIT)
            assert ready, f"no {until!r} after {keys!r}: {shown}"
            shown += os.read(self.file, 4096)
        return shown


@case("without a terminal, SIGCONT continues a command that SIGTSTP has stopped")
def _():
    def is_stopped(pid):
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "T"

    with shared_cell(1) as cell:
        for options in ((), ("--min-hold", "1ms")):
            with subprocess.Popen([LOCKCTL, "--endpoints", cell.endpoints, "lock", *options,
                                   "paused", "sh", "-c", "echo $$; read -r line"],
                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=ENVIRONMENT,
                                  start_new_session=True) as process:
                try:
                    command = int(process.stdout.readline())
                    for _ in range(2):
                        process.send_signal(signal.SIGTSTP)
                        wait_for("the command to stop", lambda: is_stopped(command))
                        process.send_signal(signal.SIGCONT)
                        wait_for("the command to continue", lambda: not is_stopped(command))
                    process.communicate(b"\n", timeout=LIMIT)
                    assert process.returncode == 0
                finally:
                    process.kill()


@case("on a terminal: the command reads it, Ctrl-Z, fg and Ctrl-C work", seconds=60)
def _():
    with shared_cell(1) as cell:
        with Dialogue(cell) as terminal:
            # Each step waits for the command's output: then it is in the foreground.
            terminal.ask("lockctl lock x -- sh -c 'echo u\"\"p; exec sed -u \"s/.*/<&>/\"'\n",
                         "up")
            for _ in range(20):  # A stop must work even if it coincides with another signal.
                terminal.ask("one\n", "<one>")
                terminal.ask("\x1a", "Stopped")
                terminal.ask("fg\n", "lockctl")
            terminal.ask("two\n", "<two>")
            terminal.ask("\x03", "$ ")
            terminal.ask("echo \"<$?>\"\n", "<130>")
            # Ctrl-C also ends a loop around lockctl.
            terminal.ask("for i in 1 2; do lockctl lock x -- sh -c 'echo u\"\"p; exec sleep 600'; "
                         "echo \"<$i>\"; done\n", "up")
            assert b"<" not in terminal.ask("\x03", "$ ")
            # A pager needs the terminal while the command runs.
            terminal.ask("lockctl lock x -- sh -c 'echo u\"\"p; exec sleep 600' | "
                         "(read a; echo $a; read a </dev/tty; echo \"<$a>\")\n", "up")
            terminal.ask("more\n", "<more>")
            terminal.ask("\x03", "$ ")
            # Standard input is a pipe, but the command can still read the terminal.
            terminal.ask("echo data | lockctl lock x -- sh -c "
                         "'echo u\"\"p; read a </dev/tty; echo \"<$a>\"'\n", "up")
            terminal.ask("again\n", "<again>")


main()

# SPDX-License-Identifier: Apache-2.0
"""lockctl with the processes and files of other users, and in namespaces.  Only root can arrange
these; run.py leaves this program its privileges."""

import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
import tarfile
import tempfile
import zipfile

from harness.cell import ENVIRONMENT, LOCKCTL, Cell, run, shared_cell
from harness.holding import wait_claims
from harness.jobs import LIMIT, LOST, WAIT, Job, is_free, jobs, send
from harness.outcome import fails, ok
from harness.proxy import Proxy
from harness.tap import Skip, case, main, wait_for
from harness.user import privileged

# No other test has processes of these users.
USER, OTHER = 65532, 65533


def need(*namespaces):
    if not privileged() or run("unshare", *namespaces, "true").returncode != 0:
        raise Skip(" ".join(("needs root and unshare", *namespaces)))


# -------------------------------------------------------- another user's processes


def as_user(cell, *before):
    """How a Job runs lockctl as USER, who gets copies of the program and of the identity."""
    home = cell.folder / "home"
    home.mkdir(exist_ok=True)
    copies = {name: shutil.copy(path, home) for name, path in cell.identity().items()}
    for path in copies.values():
        os.chown(path, USER, USER)
    if not (home / "lockctl").exists():
        for path in (LOCKCTL, LOCKCTL.parents[1] / "libclient" / "liblockd.so.0"):
            shutil.copy(path, home)
    cell.folder.chmod(0o711)
    return {"lockctl": home / "lockctl",
            "under": (*before, "setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups",
                      "env", f"LD_LIBRARY_PATH={home}",
                      *(f"{name}={path}" for name, path in copies.items()))}


def become_other(cell):
    """Returns a command that runs others as another user, like sudo(8).  lockctl must run
    as_user(), and may not signal these processes."""
    become = cell.folder / "become-other"
    shutil.copy(shutil.which("setpriv"), become)
    os.chown(become, OTHER, OTHER)
    become.chmod(0o4755)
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
    need()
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
                  **as_user(cell, *ignore)) as started:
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
    need()
    with shared_cell(1) as cell:
        job = Job(cell, "left", f"{become_other(cell)} sleep 600 & echo $!; {WAIT}"
                                "(: </dev/tty) && exit 5; exit 4", "--leave-running",
                  **as_user(cell))
        left = int(job.process.stdout.readline())
        try:
            wait_for("the guard to find the process", lambda: has_terminal(job), 20)
            job.go()
            assert job.process.wait(LIMIT) == 4
            status = pathlib.Path(f"/proc/{left}/status")
            wait_for("the process to sleep on", lambda: "State:\tS" in status.read_text())
        finally:
            send(left, signal.SIGKILL)
            job.end()


def check_out_of_reach(cell, name, under, disturb):
    """Runs another user's process that has left the session, and which `disturb(job)` tries to
    end.  lockctl must report that it can't signal it, and keep the lock until it exits."""
    become = become_other(cell)
    job = Job(cell, name, f"exec {become} setsid sh -c 'echo $$; {WAIT}'", **as_user(cell, *under))
    try:
        job.queue()
        pid = int(job.process.stdout.readline())
        wait_claims(cell, name, held=1, waiting=1)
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
    need()
    hide = ("unshare", "--mount", "sh", "-c",
            'mount -t proc -o hidepid=invisible proc /proc && exec "$0" "$@"')
    with shared_cell(1) as cell:
        check_out_of_reach(cell, "terminated", (), lambda job: job.process.terminate())
        check_out_of_reach(cell, "unguarded", (), lambda job: send(job.guard, signal.SIGKILL))
        if subprocess.run([*hide, "true"], check=False, capture_output=True).returncode == 0:
            check_out_of_reach(cell, "hidden", hide, lambda job: send(job.guard, signal.SIGKILL))


@case("--min-hold: the lock is free again if the process limit keeps CMD from starting")
def _():
    need()
    with shared_cell(1) as cell:
        user = as_user(cell)
        for limit in range(1, 100):
            done = subprocess.run(
                [*user["under"], "prlimit", f"--nproc={limit}", user["lockctl"], "--endpoints",
                 cell.endpoints, "lock", "--min-hold", "1s", f"limit{limit}", "true"],
                stdin=subprocess.DEVNULL, capture_output=True, timeout=LIMIT, check=False,
                env={**ENVIRONMENT, "ASAN_OPTIONS": "detect_leaks=0"})  # That needs a process.
            if done.returncode == 0:
                break
            assert done.returncode == 1 and b"can't start a process" in done.stderr, done
            assert is_free(cell, f"limit{limit}"), limit
        assert done.returncode == 0 and limit > 3, (limit, done)


# ------------------------------------------------------------ files and namespaces


@case("export keeps the owner of a file that it replaces")
def _():
    need()
    with shared_cell(1) as cell, tempfile.TemporaryDirectory(prefix="lockd-test-") as root:
        ok(cell.lockctl("mkdir", "owned"))
        ok(cell.lockctl("put", "owned/file", "new"))
        path = pathlib.Path(root, "file")
        path.write_text("old")
        os.chown(path, USER, OTHER)
        ok(cell.lockctl("export", "owned", root))
        assert (path.read_text(), path.stat().st_uid, path.stat().st_gid) == ("new", USER, OTHER)


@case("an archive leaves a part of the free space in TMPDIR")
def _():
    need("--mount")
    with shared_cell(1) as cell, tempfile.TemporaryDirectory(prefix="lockd-test-") as name:
        root = pathlib.Path(name)
        (root / "zeros").write_bytes(bytes(257_000))  # Four need 98 % of 1 MiB.
        with tarfile.open(root / "tar", "w") as tar, zipfile.ZipFile(root / "zip", "w") as packed:
            for member in "abcd":
                tar.add(root / "zeros", member)
                packed.write(root / "zeros", member)
        for archive in ("tar", "zip"):
            done = run("unshare", "--mount", "env", f"TMPDIR={root}", "sh", "-c",
                       'mount -t tmpfs -o size=1m none "$TMPDIR" && exec "$@"', "sh", LOCKCTL,
                       "--endpoints", cell.endpoints, "import", "-", "refused",
                       stdin=(root / archive).read_bytes())
            fails(1, done, "nearly all free space", name, "TMPDIR", "nothing was written")


@case("lockctl as process 1 of a container reaps orphans and forwards signals", seconds=60)
def _():
    need("--pid", "--fork")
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


main()

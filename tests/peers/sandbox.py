# SPDX-License-Identifier: Apache-2.0
"""sandbox.py -- gives a benchmark its own ports, processes and temporary folder."""

from __future__ import annotations

import ctypes
import os
import pathlib
import resource
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Mapping

HERE = pathlib.Path(__file__).resolve().parent
BUILD = pathlib.Path(os.environ.get("LOCKD_BUILD", HERE.parents[1] / "build")).resolve()
PROGRAM = pathlib.Path(sys.argv[0]).name

_INSIDE = "LOCKD_SANDBOX"
_CLONE_NEWPID = 0x20000000
_NEEDS = {"ip": "iproute2", "setpriv": "util-linux", "unshare": "util-linux"}


def enter(needs: Mapping[str, str]) -> pathlib.Path:
    """Runs this program again in new namespaces, and returns its temporary folder there.

    `needs` maps each program or absolute path that must exist to its Debian package.  The first
    process doesn't return.  It waits for the second, removes the folder, and exits."""
    if _INSIDE not in os.environ:
        _check({**_NEEDS, **needs})
        # /tmp is often in memory, where a sync costs nothing.
        parent = os.path.abspath(os.environ.get("TMPDIR", "/var/tmp"))
        with tempfile.TemporaryDirectory(prefix="lockd-", dir=parent) as folder:
            os.chmod(folder, 0o711)  # Replicas may run as another user.
            sys.exit(_run_again(folder))
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    return pathlib.Path(os.environ[_INSIDE])


def _check(needs: Mapping[str, str]) -> None:
    if not (BUILD / "lockd" / "lockd").exists():
        sys.exit(f"{PROGRAM}: {BUILD} has no lockd; run `ninja -C build`, or set LOCKD_BUILD")
    missing = {package for file, package in needs.items()
               if not (os.path.exists(file) if os.path.isabs(file) else shutil.which(file))}
    if missing:
        sys.exit(f"{PROGRAM}: packages are missing; on Debian 12, run\n"
                 f"    apt-get install --no-install-recommends {' '.join(sorted(missing))}")
    if os.geteuid() != 0:
        sys.exit(f"{PROGRAM}: its namespaces need root")


def _run_again(folder: str) -> int:
    """Returns the exit status, once no process in the namespaces can write to the folder."""
    # With `unshare --pid --fork`, we could wait only for unshare.  This way, our child is the
    # namespace's first process, whose exit completes after the kernel has killed all others.
    if ctypes.CDLL(None, use_errno=True).unshare(_CLONE_NEWPID) != 0:
        sys.exit(f"{PROGRAM}: can't create a namespace: {os.strerror(ctypes.get_errno())}")
    child = subprocess.Popen(
        ["setpriv", "--pdeathsig", "KILL", "unshare", "--net", "--mount-proc", sys.executable,
         *sys.argv], env={**os.environ, _INSIDE: folder, "TMPDIR": folder}, start_new_session=True)
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: child.kill())
    status = child.wait()
    return status if status >= 0 else 128 - status

#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""run.py BUILD NAME [TEXT] -- runs the process test test_NAME.py against a build.

With TEXT, only the cases that have it in their names run.  If root calls this, the test runs as
an unprivileged user, like the replicas and clients of a real cell.
"""

import os
import pathlib
import sys

sys.dont_write_bytecode = True

from harness.user import become_unprivileged

HERE = pathlib.Path(__file__).resolve().parent
# These keep root's privileges.  Their replicas still run without.
PRIVILEGED = {
    "builds": "configures builds in the tree",
    "client_scenarios": "runs a name server, and makes mount namespaces",
    "disk": "mounts small file systems",
    "group_drills": "builds a release in the tree",
    "group_moves": "mounts a small file system",
    "host_names": "runs a name server",
    "install": "installs from the build's folder",
    "lockctl_users": "starts processes of other users, and makes namespaces",
    "packages": "runs the scripts of the packages",
    "recipes": "needs a network namespace",
    "released_twophase": "needs a network namespace",
    "rollout": "makes a mount namespace",
    "signals": "makes PID namespaces",
    "sites": "makes network namespaces",
    "start": "runs the quick start in the tree, in a network namespace",
    "superuser": "acts as root and as a second user",
    "upgrade": "builds the releases in the tree",
}


def main() -> None:
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    build, name = pathlib.Path(sys.argv[1]).resolve(), sys.argv[2]
    programs = {path.stem.removeprefix("test_"): path for path in HERE.glob("*/test_*.py")}
    if name not in programs:
        sys.exit(f"run.py: there is no test {name}; choose one of: {' '.join(sorted(programs))}")
    os.environ.update(PYTHONPATH=str(HERE), PYTHONDONTWRITEBYTECODE="1")
    command = [sys.executable, str(programs[name]), str(build / "lockd" / "lockd"),
               str(build / "tools" / "lockctl"), *sys.argv[3:]]
    if name in PRIVILEGED:
        os.execv(command[0], command)
    become_unprivileged(command, build)


if __name__ == "__main__":
    main()

# SPDX-License-Identifier: Apache-2.0
"""user.py BUILD COMMAND... -- runs a command without root's privileges.

The user is "nobody".  If that user can't read the sources or the build, as below /root, the command
keeps root's id but loses all capabilities, so that permissions apply to it as to every user.
"""

from __future__ import annotations

import functools
import os
import pathlib
import re
import subprocess
import sys
from typing import NoReturn, Sequence

NOBODY = 65534
_AS_NOBODY = ("setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups")
_WITHOUT_CAPABILITIES = ("setpriv", "--securebits=+noroot,+noroot_locked", "--inh-caps=-all")


def privileged() -> bool:
    """Whether this process has capabilities."""
    status = pathlib.Path("/proc/self/status").read_text()
    return re.search(r"^CapEff:\s+0+$", status, re.MULTILINE) is None


@functools.cache
def unprivileged(build: pathlib.Path) -> tuple[str, ...]:
    """The words to put before a command; none if this process has no privileges."""
    if not privileged():
        return ()
    # setpriv itself still has its capabilities when it executes a program, so test(1) must look.
    probe = subprocess.run([*_AS_NOBODY, "test", "-r", __file__, "-a", "-x", build / "lockd/lockd"],
                           capture_output=True, check=False)
    return _AS_NOBODY if probe.returncode == 0 else _WITHOUT_CAPABILITIES


def give_away(build: pathlib.Path, path: pathlib.Path) -> None:
    """Makes the user of unprivileged() the owner of a file, or of a folder and all within."""
    if unprivileged(build) == _AS_NOBODY:
        for each in (path, *path.rglob("*")):
            os.lchown(each, NOBODY, NOBODY)


def become_unprivileged(command: Sequence[str], build: pathlib.Path) -> NoReturn:
    words = [*unprivileged(build), *command]
    if words[:len(_AS_NOBODY)] == list(_AS_NOBODY):
        os.environ.update(HOME="/nonexistent", USER="nobody", LOGNAME="nobody")
    os.execvp(words[0], words)


if __name__ == "__main__":
    become_unprivileged(sys.argv[2:], pathlib.Path(sys.argv[1]).resolve())

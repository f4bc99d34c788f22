# SPDX-License-Identifier: Apache-2.0
"""disk.py -- small, slow and failing disks."""

import errno
import os
import subprocess

from harness.cell import FAULTY_DISK
from harness.programs import BUILD
from harness.tap import Skip
from harness.user import give_away

SMALL_MIB = 112  # Besides the ballast, this leaves a third more space than the reserve needs.


def mount_small(folder, mib=SMALL_MIB):
    """Creates the folder and mounts a small file system on it."""
    folder.mkdir()
    done = subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={mib}m,mode=700", "tmpfs",
                           folder], capture_output=True, check=False)
    if done.returncode != 0:
        raise Skip("can't mount a small file system: " +
                   done.stderr.decode(errors="replace").strip())
    give_away(BUILD, folder)


def unmount(folder):
    subprocess.run(["umount", "--lazy", folder], check=False, capture_output=True)


def fill(folder, leave_mib):
    """Fills the disk until `leave_mib` MiB are free, even while a replica writes to it."""
    with open(folder / "core", "wb") as file:
        while True:
            space = os.statvfs(folder)
            excess = space.f_bavail * space.f_frsize - leave_mib * 1024 * 1024
            if excess <= 0:
                return
            try:
                os.posix_fallocate(file.fileno(), file.seek(0, os.SEEK_END), excess)
            except OSError as error:
                if error.errno != errno.ENOSPC:
                    raise


def faulty(control):
    """The command to start a daemon with so that the file `control` can make its disk slow or
    fail; see tests/process/shims/faulty_disk.c."""
    return "env", f"LD_PRELOAD={FAULTY_DISK}", f"LOCKD_TEST_DISK={control}"

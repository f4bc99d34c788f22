# SPDX-License-Identifier: Apache-2.0
"""disk.py -- a disk for one replica that can lose power, fail and fill up.

disk_shim.c records the old data of every change in an undo log.  After the end of the process,
lose_power() undoes changes that were not synced: all of them or a random part.  Of data any
sectors may survive; of changes of names only the oldest ones.

The replica thus sees a real file system, and the test chooses afterwards what reached the disk.
Buffered writes, FUSE or virtual machines would be slower, or missing on many machines.  In return,
only one process may use the disk.  Syncs cost nothing real, so each run sets how long they take.
"""

import collections
import contextlib
import os
import pathlib
import struct
import subprocess

SECTOR = 512
FAULTS = ("eio", "enospc", "short", "slow", "lies")  # As in disk_shim.c, enum fault.

# As in disk_shim.c, struct undo and enum undo_kind.
_UNDO = struct.Struct("=IIQQQII64s64s")
_DATA, _SYNC, _CREATED, _RENAMED, _DELETED, _NAMES_SYNCED = range(1, 7)

Undo = collections.namedtuple("Undo", "kind inode offset length old_size aside name to data")


def _text(bytes):
    return bytes.split(b"\0", 1)[0].decode()


def _read_undo_log(path):
    bytes = path.read_bytes() if path.exists() else b""
    at = 0
    while at + _UNDO.size <= len(bytes):
        kind, size, inode, offset, old_size, aside, length, name, to = _UNDO.unpack_from(bytes, at)
        at += _UNDO.size
        if at + size > len(bytes):
            return  # The process ended within this record, so before the change.
        yield Undo(kind, inode, offset, length, old_size, aside, _text(name), _text(to),
                   bytes[at:at + size])
        at += size


class Disk:
    """A small file system, mounted at `place`; undo log and faults are files in `folder`."""

    def __init__(self, place, folder, mib, slow=0):
        self.mount = pathlib.Path(place)
        self.folder = pathlib.Path(folder)
        self.slow = slow  # Microseconds of a sync without faults.
        self.mount.mkdir(parents=True, exist_ok=True)
        self.folder.mkdir(parents=True)
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={mib}m", "none", self.mount],
                       check=True)
        self.data = self.mount / "data"
        self.aside = self.mount / "aside"
        self.filler = self.mount / "filler"
        self.aside.mkdir()
        self.set_faults()

    def environment(self, shim):
        return (f"LD_PRELOAD={shim}", f"DISK_SHIM={self.folder}", f"DISK_SHIM_DISK={self.mount}")

    def set_faults(self, **faults):
        """Sets how many of a million calls fail, by fault.  `slow` is the time of a sync in
        microseconds; `lies=1` makes syncs succeed without effect."""
        faults = {"slow": self.slow, **faults}
        bytes = struct.pack("=5I", *(faults.get(name, 0) for name in FAULTS))
        path = self.folder / "faults"
        with open(path, "r+b" if path.exists() else "wb") as file:
            file.write(bytes)

    def _free_bytes(self):
        free = os.statvfs(self.mount)
        return free.f_bavail * free.f_frsize

    def fill(self, left):
        """Fills the disk up to about `left` free bytes, while the replica writes."""
        with open(self.filler, "wb") as file:
            for _ in range(10):
                more = (self._free_bytes() - left) & -4096
                if more <= 0:
                    return
                with contextlib.suppress(OSError):
                    os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, more)

    def make_room(self):
        self.filler.unlink(missing_ok=True)

    def remount(self, how):
        subprocess.run(["mount", "-o", f"remount,{how}", self.mount], check=True)

    def destroy(self):
        subprocess.run(["umount", "-l", self.mount], check=True)

    # ------------------------------------------------------------- power cut

    def lose_power(self, rng, lucky=None):
        """Leaves what the disk has after a power cut; returns the number of undone changes.

        `lucky` is the part of the unsynced changes that survives, from 0 to 1."""
        if lucky is None:
            lucky = rng.choice((0.0, 0.0, 0.5, 1.0))
        records = list(_read_undo_log(self.folder / "undo")) if lucky < 1 else []
        left = self._free_bytes() if self.filler.exists() else None
        self.make_room()  # Undoing a truncation needs space.
        names = {}  # {inode: path}
        for folder in (self.aside, self.data):
            for entry in os.scandir(folder):
                names[entry.inode()] = entry.path
        files = {inode: os.open(path, os.O_RDWR) for inode, path in names.items()
                 if os.path.isfile(path)}
        try:
            lost = self._undo_data(records, files, rng, lucky)
        finally:
            for file in files.values():
                os.close(file)
        lost += self._undo_names(records, rng, lucky)
        for entry in list(os.scandir(self.aside)):
            os.unlink(entry.path)
        (self.folder / "undo").unlink(missing_ok=True)
        if left is not None:
            self.fill(left)
        return lost

    @staticmethod
    def _undo_data(records, files, rng, lucky):
        synced = {}  # {inode: position of its last sync}
        for at, undo in enumerate(records):
            if undo.kind == _SYNC:
                synced[undo.inode] = at
        unsynced = [undo for at, undo in enumerate(records)
                    if undo.kind == _DATA and at > synced.get(undo.inode, -1)
                    and undo.inode in files]
        survivors = {}  # {(inode, sector): data} of unsynced sectors that reach the disk.
        for undo in unsynced:
            end = undo.offset + undo.length
            for sector in range(undo.offset // SECTOR, -(-end // SECTOR)):
                if rng.random() < lucky:
                    survivors[undo.inode, sector] = os.pread(files[undo.inode], SECTOR,
                                                             sector * SECTOR)
        for undo in reversed(unsynced):
            os.pwrite(files[undo.inode], undo.data, undo.offset)
            os.ftruncate(files[undo.inode], undo.old_size)
        for (inode, sector), bytes in survivors.items():
            os.pwrite(files[inode], bytes, sector * SECTOR)
        return len(unsynced)

    def _undo_names(self, records, rng, lucky):
        synced = max((at for at, undo in enumerate(records) if undo.kind == _NAMES_SYNCED),
                     default=-1)
        unsynced = [undo for undo in records[synced + 1:]
                    if undo.kind in (_CREATED, _RENAMED, _DELETED)]
        survivors = rng.randint(0, len(unsynced)) if lucky > 0 else 0
        for undo in reversed(unsynced[survivors:]):
            path, to = self.data / undo.name, self.data / undo.to
            aside = self.aside / str(undo.aside)
            # The process may have ended between a record and its change.
            if undo.kind == _CREATED:
                path.unlink(missing_ok=True)
            elif undo.kind == _DELETED:
                path.unlink(missing_ok=True)
                os.link(aside, path)
            elif to.exists() and not (undo.aside and to.samefile(aside)):
                os.rename(to, path)
                if undo.aside:
                    os.link(aside, to)
        return len(unsynced) - survivors

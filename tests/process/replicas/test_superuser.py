# SPDX-License-Identifier: Apache-2.0
"""Who owns a replica's files, and who may use them.  This program needs root's privileges."""

import os
import stat
import sys

from harness.cell import LOCKD, Cell, run
from harness.rpc import Connection
from harness.tap import Skip, case, main
from harness.user import privileged


def need_root():
    if not privileged():
        raise Skip("needs root")


@case("a store that the superuser makes in another user's folder belongs to that user")
def _():
    need_root()
    with Cell(count=1) as cell:
        os.chown(cell.folder, 65534, 65534)
        replica = cell.replicas[0]
        os.chown(replica.config_path, 0, 0)
        replica.folder.mkdir()
        (replica.folder / "own").write_text("")
        (replica.folder / "other").hardlink_to(cell.folder / "1.json")
        (replica.folder / "link").symlink_to(cell.folder / "1.json")
        done = run(LOCKD, "init", "--config", replica.config_path)
        assert done.returncode == 0, done
        owners = {path.name: path.lstat().st_uid for path in replica.folder.iterdir()}
        assert owners == {"store.db": 65534, "store.lock": 65534, "ballast": 65534, "own": 65534,
                          "peers-use-tls": 65534, "other": 0, "link": 0}, owners
        assert (replica.folder.stat().st_uid, replica.config_path.stat().st_uid) == (65534, 0)

        os.chown(cell.folder, 0, 0)  # As with /var/lib/lockd for data_dir.
        done = run(LOCKD, "recover", "--salvage", "--force", "--config", replica.config_path)
        assert done.returncode == 0, done
        assert (replica.folder / "store.db").stat().st_uid == 65534


@case("only the owner can connect to the local socket")
def _():
    need_root()
    with Cell(count=1) as cell:
        path = cell.folder / "socket"
        replica = cell.replicas[0]
        replica.write_config(local_socket=str(path))
        cell.start()
        assert not (replica.folder / "lockd.sock").exists()
        found = path.lstat()
        assert stat.S_ISSOCK(found.st_mode) and stat.S_IMODE(found.st_mode) == 0o600, found
        with Connection(f"unix:{path}") as connection:
            assert connection.call("cell.status")["serving"]
        cell.folder.chmod(0o755)
        program = ("import socket, sys; made = socket.socket(socket.AF_UNIX)\n"
                   "try: made.connect(sys.argv[1])\n"
                   "except PermissionError: sys.exit(13)")
        done = run("setpriv", "--reuid=65533", "--regid=65533", "--clear-groups",
                   sys.executable, "-c", program, path)
        assert done.returncode == 13, done


main()

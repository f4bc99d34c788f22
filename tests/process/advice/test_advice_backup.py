# SPDX-License-Identifier: Apache-2.0
"""The advice of `lockctl backup` for one cell works, and a refusal shows its cause."""

from __future__ import annotations

import pathlib
import re
import signal
import struct

from harness import protection
from harness.advice import Done, command, obey, told
from harness.cell import FIRM, STEADY, Cell, shared_cell
from harness.certificates import Authority
from harness.line_proxy import LineProxy
from harness.outcome import fails, ok
from harness.programs import BUILD, LOCKCTL, run
from harness.protection import ADMIN, USER
from harness.tap import case, main, wait_for

OTHER, USAGE, BAD, UNAVAILABLE, MAYBE_OLD, AGAIN, DENIED = 1, 64, 65, 69, 74, 75, 77
REVOKED = "it was revoked"
NEXT = BUILD / "tests/process/lockd-next"


def saves(cell: Cell, text: str, file: str) -> None:
    """The command succeeds, and leaves an intact backup."""
    ok(obey(text, cell))
    assert "is intact" in ok(obey(f"lockctl backup --verify {file}", cell))


def check_restores(backup: pathlib.Path, binary: pathlib.Path | None = None) -> None:
    with Cell(1) as new:
        ok(new.replicas[0].lockd("restore", backup, binary=binary))
        new.replicas[0].start(binary=binary)
        assert ok(new.admin("get", "motd")) == "word"


class Rewriter(LineProxy):
    """Replaces a pattern in the replica's replies, to imitate an earlier release."""

    rule = (b"^", b"")

    def change(self, line: bytes, to_replica: bool) -> bytes:
        return line if to_replica else re.sub(*self.rule, line)


@case("each FILE that is refused has an alternative that works")
def _() -> None:
    with shared_cell(1) as cell:
        def refusal(text: str) -> str:
            return fails(OTHER, obey(text, cell))

        told(refusal("lockctl backup new/f"), "create its folder first")
        saves(cell, "mkdir new; lockctl backup new/f", "new/f")

        told(refusal("lockctl backup new"), "FILE is a folder; add a name in it, or use --keep N")
        saves(cell, "lockctl backup new/g", "new/g")
        saves(cell, "lockctl backup new --keep 2", "new/*.backup")

        told(refusal("lockctl backup /dev/stdout | cat >piped; exit $PIPESTATUS"),
             "use - for standard output")
        saves(cell, "lockctl backup - | cat >piped", "piped")

        told(refusal("lockctl backup 1/store.db"), "FILE is a replica's store")
        saves(cell, "lockctl backup 1/saved.db", "1/saved.db")

        told(refusal("lockctl backup --keep 2 1/ancestors"), "DIRECTORY has the name of a file")
        saves(cell, "lockctl backup --keep 2 1/saved", "1/saved/*.backup")

        long = "x" * 247  # Too long for a further "-replaced-1".
        told(refusal(f"echo notes >{long}; lockctl backup {long}"), "give another FILE")
        saves(cell, "lockctl backup short", "short")
        assert (cell.folder / long).read_text() == "notes\n"


@case("--config works once the replica has a local socket")
def _() -> None:
    with Cell(1, local_socket="") as cell:
        replica = cell.start()
        text = f"lockctl backup --config {replica.config_path} --keep 2 kept"
        fails(USAGE, obey(text, cell), 'no local socket; set "local_socket"')
        replica.terminate()
        replica.write_config(local_socket=str(cell.folder / "socket"))
        cell.restart_killed()
        saves(cell, text, "kept/*")


@case("a backup that a full disk or a read-only TMPDIR prevents succeeds after the advised step")
def _() -> None:
    with shared_cell(1) as cell:
        def in_namespace(script: str) -> Done:
            (cell.folder / "script").write_text(script)
            return obey("unshare --mount --map-root-user bash -e script", cell)

        # The reserve is 128 MiB.
        done = in_namespace("""
            mkdir small; mount -t tmpfs -o size=160m tmpfs small; fallocate -l 33M small/other
            lockctl backup --keep 2 small/kept || rm small/other
            lockctl backup --keep 2 small/kept
            lockctl backup --verify small/kept/*""")
        told(done, "free some space, or delete older backups")
        assert "is intact" in ok(done)

        done = in_namespace("""
            mkdir scratch; mount -t tmpfs tmpfs scratch; exec >out
            for folder in /tmp /var/tmp /dev/shm; do
                mount --rbind $folder $folder; mount -o remount,bind,ro $folder
            done
            TMPDIR= lockctl backup - || TMPDIR=$PWD/scratch lockctl backup -""")
        told(done, "set TMPDIR to a writable folder")
        ok(done)
        assert "is intact" in ok(obey("lockctl backup --verify out", cell))


@case("a backup that --verify calls restorable is restored, and so is one after the clock is set")
def _() -> None:
    with shared_cell(1) as cell:
        backup, clock = cell.folder / "verified", cell.folder / "clock"
        ok(cell.lockctl("put", "motd", "word"))
        ok(cell.admin("backup", backup))
        verify = ("env", f"LOCKD_TEST_CLOCK={clock}",
                  f"LD_PRELOAD={BUILD}/tests/process/paused_clock.so", LOCKCTL, "backup",
                  "--verify", backup)
        clock.write_bytes(struct.pack("qq", 0, -86400 * 10**9))
        told(fails(OTHER, run(*verify)), "check the clocks of both machines")
        clock.write_bytes(bytes(16))
        ok(run(*verify))

        backup.write_bytes(backup.read_bytes() + b"\n")
        told(fails(BAD, run(*verify)), "so `lockd restore` still accepts it")
        check_restores(backup)


@case("the backup of a cell that is newer than lockctl is restored by the cell's lockd")
def _() -> None:
    with Cell(1) as cell:
        cell.start(binary=NEXT)
        ok(cell.lockctl("put", "motd", "word"))
        told(lambda: cell.admin("backup", cell.folder / "new"),
             "this lockctl couldn't load the state")
        check_restores(cell.folder / "new", NEXT)


@case("without a master, the advice leads to a good backup")
def _() -> None:
    with Cell(**STEADY) as cell:
        cell.start()
        for replica in cell.replicas[1:]:
            replica.kill()
        keep, plain = "lockctl backup --keep 2 kept", "lockctl backup f"
        said = told(fails(AGAIN, obey(f"{keep} --timeout 4s", cell)),
                    "no backup was written; see `lockctl health`")
        assert "no master serves" in wait_for(
            "the diagnosis", lambda: (text := obey(command(said, "lockctl health"), cell).stdout)
            .startswith(b"down") and text.decode())
        said = told(fails(MAYBE_OLD, obey(f"{plain} --timeout 4s", cell)),
                    "try again when `lockctl health` shows a master")
        cell.restart_killed()
        wait_for("a master", lambda: obey(command(said, "lockctl health"), cell).returncode == 0)
        saves(cell, keep, "kept/*")
        saves(cell, plain, "f")


@case("the advice about replicas of earlier releases works")
def _() -> None:
    with shared_cell(1) as cell, Rewriter(cell.replicas[0]) as proxy:
        proxy.rule = (rb'"version":"[^"]*"', b'"version":"0.3.0"')
        said = told(fails(DENIED, cell.lockctl("backup", cell.folder / "early",
                                               endpoints=proxy.address)),
                    "only root may do this, on the machine of any replica")
        text = command(said[said.index("any replica"):], "lockctl --endpoints",
                       DATA_DIR=cell.replicas[0].folder)
        saves(cell, text.rstrip(".") + "early", "early")

        ok(cell.admin("credential", "create", "--file", cell.folder / "operator", ADMIN))
        text = f"lockctl --endpoints {proxy.address} --credential operator backup later"
        proxy.rule = (rb'"slot":\d+', b'"slot":1')
        told(lambda: obey(f"{text} --timeout 2s", cell), "still has an older snapshot open")
        proxy.rule = Rewriter.rule
        saves(cell, text, "later")


@case("a backup gives up if the replica keeps dropping its snapshots, and can be repeated")
def _() -> None:
    with Cell(1) as cell, Rewriter(cell.start()) as proxy, cell.client() as client:
        for number in range(3):  # So that a snapshot has several pieces.
            client.call("node.put", name=f"/ls/local/f{number}", content="x" * 250000)
        ok(cell.admin("credential", "create", "--file", cell.folder / "operator", ADMIN))
        text = f"lockctl --endpoints {proxy.address} --credential operator backup f"
        proxy.rule = (rb'"slot":\d+', b'"slot":999999')  # The replica has no such snapshot.
        told(fails(UNAVAILABLE, obey(text, cell)), "free some space on their disks, and try again")
        assert not (cell.folder / "f").exists()
        proxy.rule = Rewriter.rule
        saves(cell, text, "f")


@case("a refusal shows its cause, even if another replica is down")
def _() -> None:
    with Cell(**FIRM) as cell, Authority() as stranger:
        cell.start()
        file = cell.folder / "f"

        def refusal(status: int, *options: object, principal: str = ADMIN) -> str:
            waits = status == UNAVAILABLE and len(cell.running()) < 3  # For the missing replica.
            done = cell.lockctl("--timeout", "3s" if waits else "40s", *options, "backup", file,
                                principal=principal)
            assert b"no replica sent" not in done.stderr and not file.exists(), done
            return fails(status, done)

        protection.authority().cert("revoke", protection.certificate("former")["LOCKD_CERT"])
        for replica in cell.replicas:
            replica.signal(signal.SIGHUP)
            wait_for("the revocation", lambda: cell.lockctl(
                "whoami", principal="former", endpoints=replica.client).returncode != 0)
        for is_one_down in (False, True):
            if is_one_down:
                cell.followers()[-1].kill()
            assert REVOKED in refusal(UNAVAILABLE, principal="former")
            assert "check --ca" in refusal(UNAVAILABLE, "--ca", stranger.ca)
            assert "to acl/admins" in refusal(DENIED, principal=USER)
        ok(cell.admin("put", "acl/admins", f"{ADMIN}\n{USER}\n"))
        ok(cell.lockctl("backup", file, principal=USER))


main()

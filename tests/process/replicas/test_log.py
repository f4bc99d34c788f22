# SPDX-License-Identifier: Apache-2.0
"""The log of a replica: who got and lost which lock, and priorities for journald."""

import fcntl
import os
import re
import time

from harness.cell import Cell, shared_cell
from harness.sessions import open_doomed
from harness.tap import case, main, wait_for

LOCK = "/ls/local/lock"


@case("the log tells who got and lost a lock, and why")
def _():
    with shared_cell(count=1) as cell:
        log = cell.replicas[0].log
        with cell.master().connect() as connection:
            opened, held, _ = open_doomed(connection, "lock.acquire", label='a "job" x=1',
                                          name=LOCK, create=True)
        token = held["token"]
        wait_for("the end of the lock", lambda: "lock.lost" in log())
        lines = [line for line in log().splitlines() if opened["session_id"] in line]
        events = [line.split()[2] for line in lines]
        assert events == ["session.opened", "lock.granted", "session.expired", "lock.lost"], lines
        for line in lines:
            assert r'label="a \"job\" x=1"' in line, line
        assert f"name=/ls/test/lock token={token} " in lines[-1], lines
        assert 'reason="its session expired"' in lines[-1], lines


@case("if standard error is the journal, each line begins with its priority")
def _():
    for to_journal in (True, False):
        with Cell(count=1) as cell:
            cell.init()
            replica = cell.replicas[0]
            replica.log_path.touch()
            stat = replica.log_path.stat()
            inode = stat.st_ino if to_journal else stat.st_ino + 1
            replica.start(under=["env", f"JOURNAL_STREAM={stat.st_dev}:{inode}"])
            assert replica.log()
            for line in replica.log().splitlines():
                prefix, level = re.match(r"(<\d>)?\d{4}-\d\d-\d\dT\S+ (\w+) ", line).groups()
                assert prefix == ({"info": "<6>", "warn": "<4>"}[level] if to_journal else None)


@case("a replica serves while nothing reads its log, and then counts the lines that it dropped")
def _():
    with Cell(count=1) as cell:
        cell.init()
        replica, pipe = cell.replicas[0], cell.folder / "pipe"
        os.mkfifo(pipe)
        pipe.chmod(0o666)
        with open(pipe, "r+b", buffering=0) as reader:
            fcntl.fcntl(reader, fcntl.F_SETPIPE_SZ, 4096)
            replica.start(under=("sh", "-c", f'exec "$@" 2>{pipe}', "sh"))
            cell.restrict()

            def open_session():
                with replica.connect() as connection:
                    connection.call("session.open", label="x" * 100)

            for _ in range(60):
                open_session()
                time.sleep(0.02)  # Each event gets only 20 lines a second.
            os.set_blocking(reader.fileno(), False)
            wait_for("the count", lambda: open_session() or re.search(
                rb"warn  log.dropped lines=[1-9]", reader.read() or b""), every=0.1)


@case("a replica serves while its log goes to a terminal that hangs, or a file that can't grow")
def _():
    with Cell(count=1) as cell:
        cell.init()
        replica, full = cell.replicas[0], cell.folder / "full"
        reader, terminal = os.openpty()
        with open(full, "wb") as file:
            file.truncate(1 << 31)
        for command in (f'exec "$@" 2>{os.ttyname(terminal)}',
                        f'exec prlimit --fsize={1 << 30} "$@" 2>>{full}'):
            replica.start(under=("sh", "-c", command, "sh"))
            cell.restrict()
            with replica.connect() as connection:
                session = connection.call("session.open", label="x" * 120)["session"]
                for number in range(1, 101):
                    connection.call("lock.acquire", name=f"{LOCK}{'k' * 240}{number}", create=True,
                                    session=session, request=number)
                    time.sleep(0.05 if "prlimit" not in command else 0)
                connection.call("session.close", session=session, request=101)
            assert replica.terminate() == 0
        os.close(reader)
        os.close(terminal)


@case("no file of the store takes the place of closed standard files")
def _():
    with Cell(count=1) as cell:
        cell.init()
        replica = cell.replicas[0]
        replica.start(wait=False, under=("sh", "-c", 'exec "$@" <&- >&- 2>&-', "sh"))
        wait_for("the replica", lambda: replica.lockctl("status").returncode == 0)
        assert os.readlink(f"/proc/{replica.process.pid}/fd/2") == "/dev/null"


main()

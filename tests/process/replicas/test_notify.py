# SPDX-License-Identifier: Apache-2.0
"""What lockd tells a service manager such as systemd: that it is ready, is alive and stops.  The
exit status says whether another start can help."""

import contextlib
import os
import pathlib
import signal
import socket
import time
from collections.abc import Iterator

from harness.cell import FIRM, Cell, Replica
from harness.group import Group
from harness.tap import PATIENCE, case, main, wait_for

FINAL = 78


class Manager:
    """A socket for notifications, and what came there."""

    def __init__(self, address: str) -> None:
        self.name = address
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(address.replace("@", "\0"))
        self.socket.settimeout(20 * PATIENCE)

    def next(self) -> dict[str, str]:
        """The next message; fails if none comes."""
        lines = self.socket.recv(4096).decode().split("\n")
        return dict(line.split("=", 1) for line in lines)

    def wait(self, **wanted: str) -> dict[str, str]:
        """The next message with these fields; a status only has to contain the text."""
        status = wanted.pop("STATUS", "")
        while True:
            message = self.next()
            if wanted.items() <= message.items() and status in message.get("STATUS", ""):
                return message

    def under(self, *variables: str) -> tuple[str, ...]:
        return ("env", f"NOTIFY_SOCKET={self.name}", *variables)


@contextlib.contextmanager
def manager(cell: Cell, abstract: bool = False) -> Iterator[Manager]:
    address = f"@lockd-test-{os.getpid()}" if abstract else str(cell.folder / "notify")
    found = Manager(address)
    try:
        yield found
    finally:
        found.socket.close()
        pathlib.Path(address).unlink(missing_ok=True)


def notified(replica: Replica, reader: Manager, *variables: str) -> None:
    replica.start(under=reader.under(*variables))


@case("a replica reports its start, its role and its stop; also to an abstract socket")
def _() -> None:
    with Cell(1) as cell:
        cell.init()
        for abstract in (False, True):
            with manager(cell, abstract) as reader:
                notified(cell.replicas[0], reader)
                assert reader.next() == {"STATUS": "reading its store"}
                epoch = cell.master().status()["epoch"]
                assert reader.wait(READY="1") == {
                    "READY": "1", "STATUS": f"replica 1 of cell test: master, epoch {epoch}"}
                assert cell.replicas[0].terminate() == 0
                reader.wait(STOPPING="1", STATUS="stopping")


@case("a replica with peers is ready when it listens, and its status follows the cell")
def _() -> None:
    with Cell(**FIRM) as cell, manager(cell) as reader:
        cell.init()
        first, *others = cell.replicas
        notified(first, reader)
        reader.wait(READY="1", STATUS="no master known")
        for replica in others:
            replica.start()
        cell.transfer(2)
        reader.wait(READY="1", STATUS="following replica 2")


@case("the event loop feeds the watchdog regularly, and not while it hangs")
def _() -> None:
    with Cell(1) as cell, manager(cell) as reader:
        cell.init()
        start = time.monotonic()
        notified(cell.replicas[0], reader, "WATCHDOG_USEC=1000000")
        reader.wait(READY="1", WATCHDOG="1", WATCHDOG_USEC="1000000")

        def feed() -> float:
            reader.wait(WATCHDOG="1")
            return time.monotonic()

        assert [feed() for _ in range(4)][-1] - start > 1.4
        cell.replicas[0].pause()
        reader.socket.setblocking(False)
        with contextlib.suppress(BlockingIOError):
            while reader.next():  # Sent before the pause.
                pass
        reader.socket.settimeout(1.2)
        with contextlib.suppress(TimeoutError):
            raise AssertionError(f"a stopped process has sent {reader.next()}")
        reader.socket.settimeout(20 * PATIENCE)
        cell.replicas[0].resume()
        reader.wait(WATCHDOG="1")


@case("the watchdog is extended in both cells of a move, which may stall them, and then restored")
def _() -> None:
    with Group("east", "west") as group:
        group.form()
        group.ctl("put", "web", "80")
        cell = group["west"]
        for _ in ("to one cell", "and back"):
            with manager(cell) as reader:
                cell.replicas[0].kill()
                notified(cell.replicas[0], reader, "WATCHDOG_USEC=20000000")
                reader.wait(READY="1", WATCHDOG_USEC="20000000")
                group.ctl("group", "move", "web", group.other("web").name)
                wait_for("the longer period",
                         lambda r=reader: r.next().get("WATCHDOG_USEC") == "3600000000", 20)
                reader.wait(WATCHDOG_USEC="20000000")


@case("the watchdog of another process isn't fed")
def _() -> None:
    with Cell(1) as cell, manager(cell) as reader:
        cell.init()
        notified(cell.replicas[0], reader, "WATCHDOG_USEC=1000000", "WATCHDOG_PID=1")
        assert "WATCHDOG" not in reader.wait(READY="1")


@case("the watchdog is off while a replica reads a snapshot in place of its store")
def _() -> None:
    with Cell(**FIRM) as cell, manager(cell) as reader:
        cell.start()
        joiner = Replica(cell, 4)
        cell.replicas.append(joiner)
        joiner.write_config()
        assert cell.lockctl("put", "motd", "hello").returncode == 0
        assert joiner.lockd("init", "--join").returncode == 0
        notified(joiner, reader, "WATCHDOG_USEC=20000000")
        done = cell.root("member", "add", 4, joiner.peer)
        assert done.returncode == 0, done
        assert reader.wait(WATCHDOG_USEC="0") == {
            "WATCHDOG_USEC": "0", "STATUS": "reading its store again"}
        reader.wait(READY="1", WATCHDOG_USEC="20000000")


@case("a socket that isn't there costs a line of the log, and no service")
def _() -> None:
    with Cell(1) as cell:
        cell.init()
        for address in (cell.folder / "none", "relative", "/" + "x" * 200):
            cell.replicas[0].start(under=("env", f"NOTIFY_SOCKET={address}"))
            cell.master()
            assert cell.replicas[0].terminate() == 0
        lines = [line for line in cell.replicas[0].log().splitlines() if "notify.failed" in line]
        assert len(lines) == 3, lines


def status_of(replica: Replica, *under: str) -> int:
    replica.start(wait=False, under=under)
    return replica.wait_exit()


@case("only a service manager gets another exit status if no later start can succeed")
def _() -> None:
    with Cell(**FIRM) as cell, manager(cell) as reader:
        lost = cell.replicas[2]
        assert status_of(lost) == 1  # There is no store.
        assert status_of(lost, *reader.under()) == FINAL
        cell.start()
        lost.kill()
        lost.start(under=reader.under())
        cell.wait_settled()
        lost.killed = True  # It ends by itself.
        assert cell.root("member", "remove", 3).returncode == 0
        assert lost.wait_exit() == FINAL
        assert status_of(lost, *reader.under()) == FINAL
        assert status_of(lost) == 1


@case("a failure that may pass has exit status 1")
def _() -> None:
    with Cell(1) as cell, manager(cell) as reader:
        cell.init()
        replica = cell.replicas[0]
        with socket.create_server((cell.host, int(replica.client.rpartition(":")[2]))):
            assert status_of(replica, *reader.under()) == 1
        notified(replica, reader)
        replica.signal(signal.SIGKILL)
        wait_for("its end", lambda: replica.process.poll() is not None)
        replica.killed = True


main()

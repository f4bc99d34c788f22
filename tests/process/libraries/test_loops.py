# SPDX-License-Identifier: Apache-2.0
"""The client library in foreign event loops.  The example of each adapter holds a lock and
watches a file while the master is killed, and closes its session when it ends."""

import pathlib
import re
import signal

from harness.cell import LOCKCTL, STEADY, Cell, run, shared_cell
from harness.outcome import fails
from harness.program import Program
from harness.tap import PATIENCE, Skip, case, main, wait_for

EXAMPLES = LOCKCTL.parents[1] / "libclient"
LOCK, FILE = "/ls/local/leader", "/ls/local/orders"


def target(descriptor):
    try:
        return str(descriptor.readlink())
    except FileNotFoundError:  # It has just been closed.
        return ""


class Example(Program):
    """The example program for an event loop."""

    def __init__(self, name, endpoints):
        path = EXAMPLES / f"loop_{name}"
        if not path.exists():
            raise Skip(f"loop_{name} was not built: its event loop's library is missing")
        super().__init__(path, endpoints, LOCK, FILE)

    def finds(self, pattern):
        """Reads up to a line that matches; skips lines about the session."""
        while True:
            line = self.line()
            found = re.fullmatch(pattern, line)
            if found:
                return found
            assert line.startswith("session: "), line

    def handles(self, number):
        """True once the signal is caught, or read from a signalfd.  That it is blocked isn't
        enough: libuv blocks all signals for a moment before it catches the first."""
        process = pathlib.Path(f"/proc/{self.process.pid}")
        caught = re.search(r"SigCgt:\s*(\w+)", (process / "status").read_text())[1]
        return bool(int(caught, 16) >> (number - 1) & 1) or any(
            "signalfd" in target(descriptor) for descriptor in (process / "fd").iterdir())

    def end(self, number, status):
        wait_for("a handler of the signal", lambda: self.handles(number))
        self.process.send_signal(number)
        out, err = self.process.communicate(timeout=20 * PATIENCE)
        assert self.process.returncode == status, (self.process.returncode, err.decode())
        return out.decode(), err.decode()


def put(cell, content):
    done = cell.lockctl("put", FILE, content)
    assert done.returncode == 0, done.stderr.decode()
    return int(re.search(r"revision (\d+)", done.stdout.decode())[1])


def holder(cell):
    return cell.lockctl("locks", LOCK).stdout.decode()


def master_is_killed(name):
    with shared_cell(**STEADY) as cell:
        with Example(name, cell.endpoints) as program:
            token = program.finds(r"locked under token (\d+)")[1]
            program.finds(r"watching from revision \d+")
            program.finds(f"revision {put(cell, 'before')}: before")
            cell.master().kill()
            program.finds(f"revision {put(cell, 'after')}: after")
            assert f"token {token}" in holder(cell), holder(cell)
            out, _ = program.end(signal.SIGTERM, 0)
            assert out.endswith("session: closed\n"), out
        assert "is free" in holder(cell), holder(cell)


def ends_without_a_cell(name):
    with Cell() as cell, Example(name, cell.endpoints) as program:
        out, err = program.end(signal.SIGINT, 0)  # While it looks for a master.
        assert (out, err) == ("session: closed\n", ""), (out, err)
        path = EXAMPLES / f"loop_{name}"
        assert run(path, "nowhere:x", LOCK, FILE).returncode == 2
        fails(2, run(path, cell.endpoints, LOCK, FILE, identity={"LOCKD_CA": "/none"}), "/none")
        assert run(path).returncode == 2


for adapter in ("ev", "uv", "sd_event"):
    case(f"lockd_{adapter}.h: a lock and a watch survive the death of the master", seconds=60)(
        lambda name=adapter: master_is_killed(name))
    case(f"lockd_{adapter}.h: SIGINT ends a program that looks for a master", seconds=30)(
        lambda name=adapter: ends_without_a_cell(name))

main()

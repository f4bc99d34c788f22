# SPDX-License-Identifier: Apache-2.0
"""A client that was given the address of only one replica learns the others, and keeps
working when that replica is lost for good.  lockctl refuses endpoints of two cells."""

import re

from harness.cell import LOCKCTL, STEADY, Cell
from harness.program import Program
from harness.tap import case, main

WATCH = LOCKCTL.parents[1] / "libclient" / "watch"
FILE = "/ls/local/file"


class Watching(Program):
    """The example program `watch`, which prints the changes of a file after a revision."""

    def __init__(self, endpoints, revision):
        super().__init__(WATCH, endpoints, FILE, str(revision))

    def expect(self, revision):
        line = self.line()
        assert line.startswith(f"{revision} "), (line, revision)


def put(cell, content):
    endpoints = ",".join(replica.client for replica in cell.running())
    done = cell.lockctl("put", FILE, content, endpoints=endpoints)
    assert done.returncode == 0, done.stderr.decode()
    return int(re.search(r"revision (\d+)", done.stdout.decode())[1])


@case("a client given one replica of three survives the loss of that replica", seconds=90)
def _():
    with Cell(**STEADY) as cell:
        given = cell.start()
        with Watching(given.client, put(cell, "before")) as program:
            program.expect(put(cell, "with all"))
            given.kill()
            given.wipe()
            cell.master()
            program.expect(put(cell, "without it"))
            # The next master fails, too, and restarts.
            second = cell.master()
            second.kill()
            second.start(wait=False)
            cell.master()
            program.expect(put(cell, "under a third"))


@case("endpoints of two cells: status and health report it, and member add is refused")
def _():
    with Cell(count=1) as cell, Cell(count=1, name="other") as other:
        cell.start()
        other.start()
        mixed = f"{cell.endpoints},{other.endpoints}"
        for command in ("status", "health"):
            output = cell.lockctl(command, endpoints=mixed).stdout.decode()
            assert "belongs to another cell, " in output, output
        done = cell.lockctl("member", "add", 2, f"{cell.host}:1", endpoints=mixed)
        assert done.returncode == 64 and b"give endpoints of one cell" in done.stderr, done


main()

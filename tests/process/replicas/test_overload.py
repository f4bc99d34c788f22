# SPDX-License-Identifier: Apache-2.0
"""An overloaded cell: a held lock survives and can be released.  The latency doesn't matter
here."""

import json
import subprocess
import time

from harness.cell import ENVIRONMENT, LOCKCTL, Cell, elapsed
from harness.tap import PATIENCE, case, main, note, wait_for

LOCKBENCH = LOCKCTL.with_name("lockbench")
LOCK = "/ls/local/held"


def flood(cell, seconds):
    """Starts 100 clients that write the largest values, more than the disks can take.

    With sanitizers and other tests on the machine, hardly any write succeeds."""
    return subprocess.Popen(
        [LOCKBENCH, "put", "--clients", "100", "--value-bytes", "262144", "--warmup", "0",
         "--seconds", str(seconds), "--endpoints", cell.endpoints, "--json"],
        stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, env=ENVIRONMENT)


@case("a lock stays held through a flood of writes, and can be released during it", seconds=180)
def _():
    with Cell() as cell:
        cell.start()
        command = [LOCKCTL, "--endpoints", cell.endpoints, "lock", LOCK, "--", "cat"]
        holder = subprocess.Popen(command, stdin=subprocess.PIPE, env=ENVIRONMENT)
        wait_for("the lock", lambda: b"exclusive" in cell.lockctl("locks", LOCK).stdout, 20.0)
        load = flood(cell, seconds=5)
        time.sleep(3.0)
        start = time.monotonic()
        holder.stdin.close()
        assert holder.wait(60 * PATIENCE) == 0, "the session or the lock was lost"
        note(f"released after {elapsed(start) * 1000:.0f} ms")
        result = json.loads(load.communicate(timeout=60 * PATIENCE)[0])
        note(f"{result['ops']} writes meanwhile; errors: {result['errors_by_code']}")
        wait_for("the cell to accept writes again",
                 lambda: cell.lockctl("put", "/ls/local/after", "x").returncode == 0, 30.0)


main()

# SPDX-License-Identifier: Apache-2.0
"""An overloaded cell: a held lock survives and can be released.  The latency doesn't matter
here."""

import subprocess
import time

from harness.cell import ENVIRONMENT, LOCKCTL, STEADY, Cell, elapsed
from harness.tap import PATIENCE, case, main, note, wait_for

LOCKBENCH = LOCKCTL.with_name("lockbench")
LOCK = "/ls/local/held"


def flood(cell):
    """Starts 100 clients that write the largest values, more than the disks can take.

    With sanitizers and other tests on the machine, hardly any write succeeds."""
    return subprocess.Popen(
        ["setpriv", "--pdeathsig", "KILL",
         LOCKBENCH, "put", "--clients", "100", "--value-bytes", "262144", "--warmup", "0",
         "--seconds", "3600", "--endpoints", cell.endpoints, *cell.identity_options()],
        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, env=ENVIRONMENT)


@case("a lock stays held through a flood of writes, and can be released during it", seconds=180)
def _():
    with Cell(**STEADY) as cell:
        cell.start()
        command = [LOCKCTL, "--endpoints", cell.endpoints, "lock", "--lease", "60s", LOCK, "--",
                   "cat"]
        holder = subprocess.Popen(command, stdin=subprocess.PIPE, env=ENVIRONMENT)
        wait_for("the lock", lambda: b"exclusive" in cell.lockctl("locks", LOCK).stdout, 20.0)
        with flood(cell) as load:
            try:
                wait_for("300 answers to the flood", lambda: load.poll() is not None or sum(
                    replica.audit_path.read_text().count('"node.put"')
                    for replica in cell.replicas) > 300, 60, every=0.1)
                start = time.monotonic()
                holder.stdin.close()
                assert holder.wait(60 * PATIENCE) == 0, "the session or the lock was lost"
                note(f"released after {elapsed(start) * 1000:.0f} ms")
                assert load.poll() is None, "the flood has ended"
            finally:
                load.kill()
        wait_for("the cell to accept writes again",
                 lambda: cell.lockctl("put", "/ls/local/after", "x").returncode == 0, 30.0)


main()

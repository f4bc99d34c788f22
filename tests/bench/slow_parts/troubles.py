# SPDX-License-Identifier: Apache-2.0
"""troubles.py -- the kinds of slow parts.

Each is a generator that runs once for a pair of measurements, without and with the trouble:

    prepare; yield; begin the trouble; yield; end it and recover
"""

import threading

from harness.cell import LOCKCTL, run
from harness.tap import Threads

SLOW_MS = 50
STATE_MIB = 256
LOG_MIB = 48         # A follower that missed this much can catch up from the log.
NO_LOG_MIB = 96      # One that missed this much needs a snapshot.


def nothing(_cell):
    yield
    yield


def stopped(cell):
    yield
    cell.victim.pause()
    yield
    cell.victim.resume()
    cell.wait_recovered()


def killed(cell):
    yield
    cell.victim.kill()
    yield
    cell.start_victim()
    cell.wait_recovered()


def slow_disk(cell):
    yield
    cell.disk.write_text(f"slow {SLOW_MS}")
    yield
    cell.disk.unlink()
    cell.wait_recovered()


def slow_link(cell):
    yield
    cell.link.delay(SLOW_MS)
    yield
    cell.link.delay(0)
    cell.wait_recovered()


def catches_up(cell):
    """Measures its return only, so it is already absent in the measurement without trouble."""
    cell.victim.kill()
    cell.write(LOG_MIB)
    yield
    cell.start_victim()
    yield
    cell.wait_recovered()


def takes_snapshot(cell):
    """The measurement ends before the snapshot is complete, so each run starts a new one."""
    if cell.victim.process is not None:
        cell.victim.kill()
    cell.write(NO_LOG_MIB)
    yield
    cell.start_victim()
    yield


def backed_up(cell):
    """Makes one backup after the other.  Here all replicas would share their disk and processors
    with lockctl, so the file is in memory, and lockctl runs only when a processor is idle."""
    stop = threading.Event()
    threads = Threads()

    def back_up():
        while not stop.is_set():
            done = run("chrt", "--idle", "0", LOCKCTL, "--endpoints", cell.endpoints, "backup",
                       cell.memory / "backup", timeout=120)
            assert done.returncode == 0, done

    yield
    threads.start(back_up)
    yield
    stop.set()
    threads.join(120)

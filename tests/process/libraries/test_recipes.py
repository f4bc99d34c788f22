# SPDX-License-Identifier: Apache-2.0
"""The programs of the Python manual do what it says, whatever fails."""

import pathlib
import shutil
import subprocess
import sys
import tempfile

from harness import protection
from harness.cell import STEADY, Cell, shared_cell
from harness.instances import Network, enter_namespace
from harness.manual import programs
from harness.recipes import FAULTS, RECIPES, Lockd, Play, write_programs
from harness.scenarios import needs_package
from harness.tap import PATIENCE, Threads, case, main, note

# The lease is 12 s.
FAULT_SECONDS = 14.0
AFTER_SECONDS = 2.0
# The replicas share a disk with other tests.  If it stalls for some seconds, no master can be
# elected, and all holders rightly step down.  So the files are in memory, if there is room.
if shutil.disk_usage("/dev/shm").free > 500_000_000:
    tempfile.tempdir = "/dev/shm"


def play(cell, fault, network):
    """Runs on a thread.  The replicas end with the thread that has started them."""
    with cell, tempfile.TemporaryDirectory(prefix="lockd-test-") as name:
        cell.start()
        folder = pathlib.Path(name)
        sources = write_programs(folder, (*RECIPES, "jobs"))
        assert len(sources) == len(RECIPES) + 1, sources
        performance = Play(Lockd(cell), sources, folder, network, test=True)
        try:
            outcomes = performance.run(fault, FAULT_SECONDS, AFTER_SECONDS)
        finally:
            performance.stop()
        check(fault, outcomes)  # A failure in this block shows the replicas' logs.


def check(fault, outcomes):
    for recipe, outcome in outcomes.items():
        what = f"{fault}, {recipe}: {outcome}"
        note(what)
        # A holder that is delayed inside its write finishes it before the next one's token is
        # written, but reports it later.  check_database() has judged the order of the writes.
        under_way = 1 if recipe == "fence" else 0
        assert outcome.verdict.stale_steps <= under_way, f"two holders: {what}"
        assert not outcome.ended and outcome.back is not None, what
    assert outcomes["cron"].done == 1, outcomes["cron"]
    assert outcomes["config"].late < float("inf"), outcomes["config"]
    if fault == "leader killed":
        kept = {recipe for recipe, outcome in outcomes.items() if outcome.verdict.terms == 1}
        assert kept == {*outcomes} - {"config"}, f"only {kept} kept their locks"


@case("never two holders, and all come back, after each fault", seconds=120)
def _():
    needs_package()
    faults = FAULTS if NETWORK is not None else FAULTS[:-1]
    # The certificates are made at their first use, which must not be on several threads.
    for principal in (protection.HOST, protection.ADMIN):
        protection.certificate(principal)
    threads = Threads()
    for cell, fault in [(Cell(**STEADY), fault) for fault in faults]:
        threads.start(play, cell, fault, NETWORK)
    threads.join(100)
    if NETWORK is None:
        note("the network was not cut: that needs root, unshare and nft")


@case("the first program works")
def _():
    needs_package()
    with shared_cell(1) as cell:
        done = subprocess.run(["/usr/bin/python3", "-c", programs("python")["start"]],
                              env=Lockd(cell).environment, capture_output=True, check=False,
                              timeout=20 * PATIENCE)
        first, second = done.stdout.decode().splitlines()
        assert first.startswith("mine alone, under token ") and second == "8080", done


NETWORK = Network() if enter_namespace(sys.argv) else None
main()

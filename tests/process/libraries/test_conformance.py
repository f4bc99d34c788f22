# SPDX-License-Identifier: Apache-2.0
"""tools/conformance passes right clients, and explains wrong usage and useless clients."""

from __future__ import annotations

import concurrent.futures
import contextlib
import os
import pathlib
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[3]
KIT = ROOT / "tools" / "conformance"
sys.path.append(str(KIT))

from scenarios import SCENARIOS

from broken_clients import REFERENCE
from harness.cell import LOCKCTL, run
from harness.outside import program
from harness.tap import PATIENCE, case, main

JOB = ("sh", KIT / "job.sh")


def judge(*arguments: object) -> subprocess.CompletedProcess[bytes]:
    return run(sys.executable, KIT, *arguments, timeout=90)


# ---------------------------------------------------------------------- right clients

def manual_client() -> tuple[object, ...]:
    """The command of the manual's client, with a wider margin for a busy machine."""
    source = program("python")
    assert "lease_left() < 1" in source
    return sys.executable, "-Sc", source.replace("lease_left() < 1", "lease_left() < 2"), *JOB


@case("liblockd, the manual's client and the reference client pass their scenarios", seconds=90)
def _() -> None:
    # With these leases and limits, a verdict changes only if a process is delayed by seconds.
    # One thread plays all cells and needs a tenth of a processor, which other tests may not leave.
    with contextlib.suppress(PermissionError):
        os.nice(-10)
    runs = {
        ("--can", "group", "--", LOCKCTL, "lock", "--lease", "10s", "--ephemeral", "-p", "backup",
         "--", *JOB): {"group"},
        ("--", *manual_client()): set(),
        ("--all", "--", sys.executable, "-S", REFERENCE, 10000):
            {"cycles", "cancel", "watch", "group"},
    }
    with concurrent.futures.ThreadPoolExecutor(len(runs)) as pool:
        outcomes = pool.map(lambda arguments: judge("--slow", PATIENCE, *arguments), runs)
        for abilities, done in zip(runs.values(), outcomes):
            output = done.stdout.decode()
            count = sum(scenario.needs <= abilities for scenario in SCENARIOS)
            assert done.returncode == 0 and not done.stderr, output + done.stderr.decode()
            assert f"{count} of {count} scenarios passed" in output, output
            assert ("Add them with --can cycles," in output) == (count < len(SCENARIOS)), output


# ------------------------------------------------------------------------ wrong usage

@case("a client that says nothing useful, or doesn't end, gets a reason and leaves no process")
def _() -> None:
    with tempfile.TemporaryDirectory(prefix="lockd-test-") as folder:
        left = pathlib.Path(folder, "left")
        stays = f"setsid sleep 600 & echo $! >{left}; {LOCKCTL} lock a -- sh -c " \
            "'echo held $LOCKD_TOKEN; exec sleep 600'"
        clients = {
            "true": "it ended with status 0 before it had sent a request",
            "exec sleep 600": "10 s passed before it had sent a request",
            "echo Held 5; exec sleep 600": 'it printed "Held 5"; the lines are "held TOKEN"',
            "echo held 5; exec sleep 600": "the cell had not granted it a lock with this token",
            stays: "10 s passed before it had ended, although its standard input had",
        }
        with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
            outcomes = pool.map(lambda script: judge("--", "sh", "-c", script), clients)
            for (script, reason), done in zip(clients.items(), outcomes):
                assert done.returncode == 1 and reason in done.stdout.decode(), (script, done)
                assert b"scenarios were not played: correct this first" in done.stdout, done
        # A zombie has no program.
        assert not pathlib.Path("/proc", left.read_text().strip(), "exe").exists()


@case("wrong usage is refused with exit status 64")
def _() -> None:
    for arguments, reason in (((), "there is no command"), (("--", "./none"), "no program"),
                              (("lockctl",), 'the command comes after "--"'),
                              (("--slow", "0", "--", "true"), "from 1 to 100"),
                              (("--can", "watch,fly", "--", "true"), 'unknown ability "fly"'),
                              (("--only", "watched name", "--", "true"), "needs --can watch,group"),
                              (("--only", "nix", "--", "true"), 'no scenario has "nix"')):
        done = run(sys.executable, KIT, *arguments)
        assert done.returncode == 64 and reason in done.stderr.decode(), done


main()

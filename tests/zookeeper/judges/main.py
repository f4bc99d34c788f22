# SPDX-License-Identifier: Apache-2.0
"""main.py UNPACKED ONLY JUDGE... -- runs each judge in its own namespaces, and gives the verdict.

judge.sh starts this program, and describes it.  UNPACKED is the folder of the packages that are
not installed.  A judge's data is in memory and ends with its namespaces.  The logs are kept if the
judge isn't satisfied.
"""

import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import time

import applications
import suites

JUDGES = {**suites.JUDGES, **applications.JUDGES}
BAD_LOG = ("AddressSanitizer", "LeakSanitizer", "runtime error:", "Assertion `")
SECONDS_MAX = 2000  # No judge takes nearly this long, unless it hangs.
LINES_SHOWN = 25


def run_inside(unpacked, only, name, logs):
    """Runs in the judge's namespaces.  Writes the outcome of each test to outcomes.json."""
    work = pathlib.Path(logs) / "work"
    work.mkdir()
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    # Some foreign tests wait only 0.2 s for a write, which a disk that others use can exceed.
    subprocess.run(["mount", "-t", "tmpfs", "none", work], check=True)
    # Other users may have no access to the source tree.
    (work / "unpacked").mkdir()
    subprocess.run(["mount", "--bind", "-o", "ro", unpacked, work / "unpacked"], check=True)
    os.chdir(work)
    os.environ.update(HOME=str(work), TMPDIR=str(work), JUDGE_LOGS=logs)
    outcomes = JUDGES[name].run(only)
    (pathlib.Path(logs) / "outcomes.json").write_text(json.dumps(outcomes))


def run_apart(unpacked, only, name, logs):
    """Returns test -> None if it passed, or else the cause."""
    # The priority keeps other programs from using up the short timeouts of foreign tests.
    command = ["nice", "-n", "-15", "setpriv", "--pdeathsig", "KILL",
               "unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
               sys.executable, "-u", __file__, "--inside", unpacked, only, name, logs]
    with open(logs / "judge.log", "wb") as log:
        try:
            subprocess.run(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, check=False,
                           timeout=SECONDS_MAX)
        except subprocess.TimeoutExpired:
            pass  # Reported below, with the end of the log.
    if (logs / "outcomes.json").exists():
        outcomes = json.loads((logs / "outcomes.json").read_text())
    else:
        outcomes = {"the judge runs to its end": (logs / "judge.log").read_text(errors="replace")}
    for log in logs.glob("server*.log"):
        for line in log.read_text(errors="replace").splitlines():
            if any(sign in line for sign in BAD_LOG):
                outcomes[f"{log.name} shows no crash"] = line
    return outcomes


def judge(unpacked, only, name):
    """Prints one judge's verdict.  Returns (passed, failed, whether it is satisfied)."""
    known, passes = JUDGES[name].known_failures, 1 if only else JUDGES[name].passes
    logs = pathlib.Path(tempfile.mkdtemp(prefix=f"lockd-judge-{name}-"))
    logs.chmod(0o755)
    began = time.monotonic()
    outcomes = run_apart(unpacked, only, name, logs)
    failures = {test: cause for test, cause in outcomes.items() if cause is not None}
    passed = len(outcomes) - len(failures)
    for test, cause in failures.items():
        if test in known:
            print(f"{name}: {test} fails as with ZooKeeper: {known[test]}")
        else:
            print(f"{name}: FAILED {test}")
            for line in cause.splitlines()[-LINES_SHOWN:]:
                print(f"    {line[:300]}")
    satisfied = passed >= passes and failures.keys() <= known.keys()
    print(f"{name}: {passed} tests passed in {time.monotonic() - began:.0f} s; {passes} must")
    if satisfied:
        shutil.rmtree(logs)
    else:
        print(f"{name}: NOT SATISFIED; the logs are in {logs}")
    sys.stdout.flush()
    return passed, len(failures), satisfied


def main(unpacked, only, *names):
    passed, failed, satisfied = zip(*(judge(unpacked, only, name) for name in names))
    print(f"{sum(passed)} passed, {sum(failed)} failed")
    return 0 if all(satisfied) else 1


if __name__ == "__main__":
    sys.exit(run_inside(*sys.argv[2:]) if sys.argv[1] == "--inside" else main(*sys.argv[1:]))

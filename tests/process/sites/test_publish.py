# SPDX-License-Identifier: Apache-2.0
"""The script of docs/operating/sites.md that publishes a directory to a different cell."""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import subprocess
from collections.abc import Iterator

from harness.cell import Cell
from harness.manual import blocks, section
from harness.outcome import ok
from harness.programs import ENVIRONMENT, LOCKCTL
from harness.tap import Skip, case, main, wait_for

SCRIPT = blocks(section("operating/sites.md", "Publish a directory to other cells"), "sh")[0]
# Runs the commands in the file `hook` once, right after an export.  Notes failures.
LOCKCTL_WITH_HOOK = f"""lockctl() {{
    {LOCKCTL} "$@" || {{ echo "$*" >>failures; return 1; }}
    if [ "$1" = export ] && [ -e hook ]; then mv hook running; sh running; fi
}}
"""


@contextlib.contextmanager
def publisher(source: Cell, target: Cell) -> Iterator[None]:
    with subprocess.Popen(
            ["bash", "-c", LOCKCTL_WITH_HOOK + SCRIPT, "publish", "conf", "--endpoints",
             target.endpoints, "--timeout", "2s"],
            cwd=source.folder, stdout=subprocess.DEVNULL, start_new_session=True,
            env={**ENVIRONMENT, "LOCKD_ENDPOINTS": source.endpoints, "TMPDIR": str(source.folder),
                 "PATH": f"{LOCKCTL.parent}:{ENVIRONMENT['PATH']}"}) as process:
        try:
            yield
        finally:
            os.killpg(process.pid, signal.SIGKILL)


@case("the copy follows through changes during an export, restarts and outages", seconds=90)
def _() -> None:
    if shutil.which("jq") is None:
        raise Skip("needs jq")
    with Cell(3, "source") as source, Cell(1, "target") as target:
        def await_copy() -> None:
            wanted = ok(source.lockctl("get", "-r", "conf"))

            def is_equal() -> bool:
                done = target.lockctl("get", "-r", "conf")
                return done.returncode == 0 and \
                    done.stdout.decode().replace("/ls/target", "/ls/source") == wanted

            wait_for(f"the target to have {wanted!r}", is_equal, 15, every=0.1)

        source.start()
        target.start()
        ok(source.lockctl("put", "-p", "conf/db/host", "one"))
        ok(target.lockctl("put", "-p", "conf/stray", "x"))
        (source.folder / "hook").write_text("lockctl put conf/late 'after the export'")
        with publisher(source, target):
            wait_for("the hook", lambda: source.lockctl("get", "conf/late").returncode == 0)
            await_copy()

            source.master().kill()
            source.master()
            ok(source.lockctl("put", "conf/db/host", "after a failover"))
            await_copy()

            failures = source.folder / "failures"
            failures.write_text("")
            target.replicas[0].kill()
            ok(source.lockctl("rm", "conf/late"))
            wait_for("a failed import", lambda: "import" in failures.read_text())
            target.restart_killed()
            await_copy()

        ok(source.lockctl("put", "conf/new", "while no publisher runs"))
        with publisher(source, target):
            await_copy()
            ok(source.lockctl("rm", "-r", "conf"))
            wait_for("a failure at the source", lambda: "stat" in failures.read_text())
            ok(target.lockctl("get", "conf/new"))
            ok(source.lockctl("mkdir", "conf"))
            await_copy()


main()

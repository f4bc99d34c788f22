# SPDX-License-Identifier: Apache-2.0
"""Follows the drills of the operators' pages word for word, on machines with systemd and the
packages.  Each drill begins with the cell that "Start a cell" makes.

tools/dev/manual/drills.sh starts it.  harness/page.py describes the notation of the pages."""

import contextlib
import json
import pathlib
import shlex
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor

from harness.cell import BAD_LOG
from harness.disk import SMALL_MIB
from harness.manual import DOCS
from harness.page import commands, sections
from harness.tap import case, main

import images
from events import DATA, DISK_CONTROL, happen, wait_healthy
from machines import OPERATOR, Machines
from operator_shell import follow, must
from stories import SETTINGS, STORIES

# The example of shard.md needs two cells, so it is one of the stories.
PAGES = [page for page in sorted((DOCS / "operating").glob("*.md")) if page.name != "shard.md"]
DRILLS = {f"{page.name}: {title}": steps for page in PAGES
          for title, steps in sections(page.read_text()).items()
          if any(kind == "console" for kind, _text in steps)}
INSTALL, SETUP, DELIVER, *_ = (text for kind, text in DRILLS["install.md: Start a cell"]
                               if kind == "console")
FOUNDERS = ("a1", "a2", "a3")
AT_ONCE = 5  # Drills mostly wait.
SLOW = ("States differ", "shard.md", "copy of a group")  # They wait a minute, so they go first.


def start_cell(machines):
    follow(machines, SETUP)
    must(machines, f"echo {shlex.quote(json.dumps(SETTINGS))} >a/settings.json && "
                   "lockctl setup --dir a --update")
    follow(machines, DELIVER)
    wait_healthy(machines)


def previous_build(machines):
    for name in FOUNDERS:
        machines[name].must("dpkg --install previous/lockd_*.deb")


def small_disks(machines):
    for name in ("a2", "a3"):
        machines[name].must(f"mkdir {DATA} && mount -t tmpfs -o size={SMALL_MIB}m none {DATA}")


def failing_disks(machines):
    machines["a2"].must(
        "mkdir /etc/systemd/system/lockd@a.service.d && printf '%s\\n' '[Service]' "
        "Environment=LD_PRELOAD=/usr/local/lib/faulty_disk.so "
        f"Environment=LOCKD_TEST_DISK={DISK_CONTROL} "
        ">/etc/systemd/system/lockd@a.service.d/disk.conf")


BEFORE = {
    "the cell runs the build before": previous_build,
    "the disks of replicas 2 and 3 are small": small_disks,
    "the disks can fail": failing_disks,
}


def journals(machines):
    return [f"{name}: {line}" for name, machine in machines.running.items() if name != OPERATOR
            for line in machine.run("journalctl --quiet --output=cat --unit='lockd*'")[1][-25:]]


@contextlib.contextmanager
def booted(layers, *names):
    """Machines whose journals explain a failure, and must show no failed assertion."""
    with Machines(*layers) as machines:
        machines.boot(OPERATOR, *names)
        try:
            yield machines
            assert not [line for line in journals(machines) for sign in BAD_LOG if sign in line]
        except Exception as error:
            error.add_note("\n".join(journals(machines)))
            raise


def play(title):
    if title in STORIES:
        with booted(installed, *FOUNDERS) as machines:
            STORIES[title](machines, start_cell)
        return
    before = [text for kind, text in DRILLS[title] if kind == "before"]
    new = before == ["nothing is installed"]
    with booted(fresh if new else installed, *FOUNDERS) as machines:
        if new:  # The page shows the installation on the first machine.
            for name in (OPERATOR, *FOUNDERS[1:]):
                machines[name].must(install)
        else:
            for text in before:
                BEFORE[text](machines)
            start_cell(machines)
        for kind, text in DRILLS[title]:
            if kind == "event":
                happen(machines, text)
            elif kind == "console":
                follow(machines, text)


install = commands(INSTALL)[0][1]
wanted = sys.argv[3] if len(sys.argv) > 3 else ""
with tempfile.TemporaryDirectory(prefix="lockd-drill-") as folder, \
        ThreadPoolExecutor(AT_ONCE) as pool:
    fresh, installed = images.make(pathlib.Path(folder), install)
    for drill in sorted([*STORIES, *DRILLS], key=lambda title: not any(s in title for s in SLOW)):
        if wanted in drill:
            case(drill, seconds=300)(pool.submit(play, drill).result)
    main()

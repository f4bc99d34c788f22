# SPDX-License-Identifier: Apache-2.0
"""Runs the scenarios of docs/operations.md and compares the output of their commands.  Each begins
with the protected cell that the first scenario makes.

This file has the events that happen to the cell between the commands, such as a killed replica.
harness/page.py describes the notation of the page."""

import json
import pathlib
import re
import signal
import sqlite3
import sys
from concurrent.futures import ThreadPoolExecutor

from harness.cell import LOCKD, PREVIOUS
from harness.disk import faulty, fill, mount_small, unmount
from harness.page import Machines, commands, sections
from harness.programs import BUILD
from harness.tap import case, main, wait_for
from harness.user import give_away

PAGE = pathlib.Path(__file__).resolve().parents[3] / "docs" / "operations.md"
SCENARIOS = sections(PAGE.read_text())
FOUNDERS = (1, 2, 3)
# On a busy machine, a shorter lease could end although nothing happens to the master.
# The threads would start by themselves on a larger machine, and under load.
SETTINGS = {"heartbeat_ms": 200, "master_lease_ms": 2000, "io_threads": 2, "io_busy_percent": 0}
CHANGE_STATE = LOCKD.parents[1] / "tests" / "process" / "change_state"


def data_of(machines, number):
    return machines.path(f"/var/lib/lockd/a{number}")


# ------------------------------------------------------- state before a scenario


def wait_healthy(machines):
    wait_for("a healthy cell", lambda: machines.run("lockctl health")[0] == 0, 30, every=0.2)


def execute(machines, block):
    for machine, command, wanted in commands(block):
        machines.execute(machine, command, wanted)


def protection():
    """The blocks of "Start a cell" that make the certificates and the access lists."""
    certificates, *_, lists = (text for kind, text in SCENARIOS["Start a cell"]
                               if kind == "console")
    return certificates, lists


def start_cell(machines, binary=LOCKD):
    """Like "Start a cell", but all replicas start at once, and with any build."""
    certificates, lists = protection()
    execute(machines, certificates)
    for number in FOUNDERS:
        done = machines.run(f"{binary.name} init --config a{number}.json")
        assert done[0] == 0, done
    for number in FOUNDERS:
        machines.start(f"a{number}", binary)
    wait_for("a serving master", lambda: any("serving:" in log.read_text()
                                             for log in machines.logs.values()), 30)
    wait_healthy(machines)
    execute(machines, lists)


def nothing_runs(_machines):
    pass


def previous_build(machines):
    start_cell(machines, PREVIOUS)


def small_disks(machines):
    for number in (2, 3):
        mount_small(data_of(machines, number))
        give_away(BUILD, data_of(machines, number))
        machines.at_end.append(lambda number=number: unmount(data_of(machines, number)))
    start_cell(machines)


def failing_disks(machines):
    machines.under["a2"] = faulty(machines.folder / "disk")
    start_cell(machines)


BEFORE = {
    "nothing runs": nothing_runs,
    "the cell runs the build before": previous_build,
    "the disks of replicas 2 and 3 are small": small_disks,
    "the disks can fail": failing_disks,
}

# ----------------------------------------------------------------------- events


def killed(machines, number):
    machines.end(f"a{number}", signal.SIGKILL)


def stopped(machines, number):
    machines.end(f"a{number}")


def lost(machines, numbers):
    for number in re.findall(r"\d", numbers):
        machines.run(f"rm -r /var/lib/lockd/a{number}")
        if f"a{number}" in machines.daemons:
            killed(machines, number)


def is_master(machines, number):
    wait_for(f"replica {number} to take over", lambda: machines.run(
        f"lockctl --endpoints $SOCKET transfer {number}", "master")[0] == 0, 30, every=0.2)


def write_file(machines):
    assert machines.run("lockctl put motd 'all is well'")[0] == 0


def fill_up(machines):
    for number in (2, 3):
        fill(data_of(machines, number), leave_mib=40)


def full_to_the_last(machines, number):
    (data_of(machines, number) / "core").unlink()
    fill(data_of(machines, number), leave_mib=0)
    wait_for("the end of the replica", lambda: machines.run("lockctl put big - < /bin/true")[0]
             is not None and machines.daemons[f"a{number}"].poll() is not None, 30)


def slow_disk(machines, _number):
    (machines.folder / "disk").write_text("slow 2500")
    machines.run("lockctl put motd 'all is well'")


def failed_disk(machines, number):
    (machines.folder / "disk").write_text("fail")
    machines.run("lockctl put motd 'all is well'")
    wait_for("the end of the replica",
             lambda: machines.daemons[f"a{number}"].poll() is not None, 30)
    (machines.folder / "disk").unlink()


def bit_flips(machines, table, number):
    """Stops the replica, and flips a bit in the last byte of the table's newest value; in `meta`,
    of the promise."""
    stopped_at_rest(machines, number)
    with sqlite3.connect(data_of(machines, number) / "store.db") as store:
        key = {"state": "key", "log": "slot", "meta": "id"}[table]
        where = "id = 3" if table == "meta" else "1"
        found, value = store.execute(f"SELECT {key}, value FROM {table} WHERE {where} "
                                     f"ORDER BY {key} DESC LIMIT 1").fetchone()
        value = value[:-1] + bytes([value[-1] ^ 1])
        store.execute(f"UPDATE {table} SET value = ? WHERE {key} = ?", (value, found))
    store.close()


def tables_are_current(machines):
    """True if every replica has written all chosen slots to its tables."""
    status = json.loads(machines.run("lockctl -o json status")[1][0])
    found = [replica.get("status", {}) for replica in status["replicas"]]
    chosen = max(one.get("slot_chosen", 0) for one in found)
    return all(one.get("slot_tables") == chosen for one in found)


def wait_written(machines):
    wait_for("all chosen slots in the tables", lambda: tables_are_current(machines), 20,
             every=0.2)


def stopped_at_rest(machines, number):
    write_file(machines)
    wait_written(machines)
    stopped(machines, number)


def other_state(machines, number):
    stopped_at_rest(machines, number)
    done = machines.run(f"{CHANGE_STATE} /var/lib/lockd/a{number} motd")
    assert done[0] == 0, done
    machines.start(f"a{number}")
    wait_healthy(machines)
    write_file(machines)
    wait_for("the replica to find the difference and end",
             lambda: machines.daemons[f"a{number}"].poll() is not None, 90)


HAPPENS = {
    r"replica (\d) is killed": killed,
    r"replica (\d) is stopped": stopped,
    r"machines? (.+) (?:is|are) lost": lost,
    r"replica (\d) is the master": is_master,
    r"the cell has lived": write_file,
    r"all is written": wait_written,
    r"the disks of replicas 2 and 3 fill up": fill_up,
    r"the disk of replica (\d) is full to the last block": full_to_the_last,
    r"the disk of replica (\d) is slow": slow_disk,
    r"the disk of replica (\d) fails": failed_disk,
    r"a bit flips in the table (\w+) of replica (\d)": bit_flips,
    r"replica (\d) has another state": other_state,
}


def happen(machines, text):
    for pattern, function in HAPPENS.items():
        found = re.fullmatch(pattern, text)
        if found:
            function(machines, *found.groups())
            return
    raise AssertionError(f"no event matches {text!r}; see HAPPENS")


# -------------------------------------------------------------------- scenarios


def config():
    return next(text for steps in SCENARIOS.values() for kind, text in steps if kind == "json")


def play(steps):
    with Machines(config()) as machines:
        for number in range(1, 6):
            machines.write_config(number, **SETTINGS)
        before = [text for kind, text in steps if kind == "before"]
        BEFORE[before[0]](machines) if before else start_cell(machines)
        for kind, text in steps:
            if kind == "event":
                happen(machines, text)
            elif kind == "console":
                execute(machines, text)


@case("deployment.md: a cell under systemd starts, and a machine is replaced", seconds=150)
def _():
    """Root runs the commands, and the test does what the unit does."""
    page = PAGE.with_name("deployment.md").read_text()
    part = page[page.index("## Under systemd"):page.index("### Upgrade")]
    text, start, health, _, replace, join = re.findall(r"^```\w*\n(.*?)^```$", part,
                                                       re.MULTILINE | re.DOTALL)
    text = text.replace("lockd/lockd", "lockd/a1").replace("audit.log", "a1.audit")

    def run_on(name, block):
        for line in block.splitlines():
            if line == "systemctl enable --now lockd":
                machines.wait_logged(name, ["ready [...]"], machines.start(name))
                continue
            line = line.replace("/etc/lockd/lockd.json", f"{name}.json")
            done = machines.run("sudo " + line.replace("lockd/lockd/", f"lockd/{name}/"), name)
            assert done[0] == 0, (line, done)

    with Machines(text) as machines:
        for number in range(1, 5):
            machines.write_config(number, **SETTINGS)
        certificates, lists = protection()
        execute(machines, certificates)
        for number in FOUNDERS:
            run_on(f"a{number}", start)
        wait_for("a healthy cell", lambda: machines.run(health)[0] == 0, 30, every=0.2)
        execute(machines, lists)
        lost(machines, "2")
        assert machines.run("lockctl cert --dir tls replica a 4 10.0.0.4")[0] == 0
        run_on(machines.master(), replace)
        run_on("a4", join)
        wait_healthy(machines)


def begin(title, scenario):
    """Returns the function that runs or finishes the scenario.

    Replicas compare their states only once a minute.  So a scenario that waits for this starts
    now, and runs in the background of the others."""
    wanted = sys.argv[3] if len(sys.argv) > 3 else ""
    if wanted in title and any("another state" in text for _kind, text in scenario):
        return background.submit(play, scenario).result
    return lambda: play(scenario)


background = ThreadPoolExecutor(1)
for name, scenario_steps in SCENARIOS.items():
    if any(kind == "console" for kind, _text in scenario_steps):
        case(name, seconds=150)(begin(name, scenario_steps))

main()

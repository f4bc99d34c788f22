# SPDX-License-Identifier: Apache-2.0
"""stories.py -- drills whose pages show commands without output, and describe some steps in words.

Each takes machines that have the packages, and a function that starts the usual cell."""

from __future__ import annotations

import json
import re
import shlex
from typing import Callable

from harness.manual import blocks, section
from harness.page import commands
from harness.tap import wait_for

from events import wait_healthy
from machines import Machines
from operator_shell import follow, must, run

StartCell = Callable[[Machines], None]
# On a busy machine, the default lease could end although nothing happens to the master.
SETTINGS = {"heartbeat_ms": 200, "master_lease_ms": 2000}
DELIVER_ALL = "deliver 10.0.0.1 10.0.0.2 10.0.0.3"
WEB = "lockctl --cert a/tls/client-web.pem --key a/tls/client-web.key"


def type_in(machines: Machines, block: str) -> None:
    for line in block.splitlines():
        must(machines, line)


def life_of_an_identity(machines: Machines, start_cell: StartCell) -> None:
    start_cell(machines)
    type_in(machines, blocks(section("operating/secure.md", "Admit a client"))[0])
    assert run(machines, f"{WEB} ls /ls/local")[0] == 77
    assert run(machines, f"{WEB} transfer")[0] == 77
    must(machines, f"{WEB} lock --lease 60s service/job -- sh -c 'echo $LOCKD_SEQUENCER >held; "
                   "exec sleep infinity' >holder.log 2>&1 &")
    wait_for("the lock", lambda: run(machines, "test -s held")[0] == 0, 30, every=0.2)

    for block in blocks(section("operating/tls.md", "In a cell of `lockctl setup`")):
        type_in(machines, block)
        must(machines, DELIVER_ALL)
        wait_healthy(machines)
    for host in ("10.0.0.1", "10.0.0.2", "10.0.0.3"):  # Only new connections prove the files.
        must(machines, f"ssh root@{host} /usr/lib/lockd/restart-replicas")
    must(machines, f'{WEB} check "$(cat held)"')

    must(machines, "lockctl credential create --file web.credential web")
    with_credential = "env -u LOCKD_CERT -u LOCKD_KEY lockctl --credential web.credential"
    must(machines, f"{with_credential} put service/port 80")
    type_in(machines, blocks(section("operating/access.md", "Take an identity away"))[0].replace(
        "tls", "a/tls"))
    must(machines, f"lockctl setup --dir a --update && {DELIVER_ALL}")
    wait_for("the refusal of both", lambda: all(
        run(machines, f"{client} --timeout 2s get service/port")[0] != 0
        for client in (WEB, with_credential)), 30)
    must(machines, "lockctl get service/port")


def hung_holder(machines: Machines, start_cell: StartCell) -> None:
    start_cell(machines)
    must(machines, "(lockctl lock --lease 10s leader -- sh -c 'touch held; exec sleep infinity'; "
                   "echo $? >status) >holder.log 2>&1 &")
    wait_for("the lock", lambda: run(machines, "test -e held")[0] == 0, 30, every=0.2)
    text = section("operating/troubleshoot.md", "End the session of a hung holder")
    page = blocks(text, "text")[0]
    (_, find, shown), (_, end, _) = commands(page)
    session = must(machines, find)[0].split()[0]
    must(machines, end.replace(shown[0].split()[0], session))
    must(machines, "lockctl lock --timeout 1m leader -- true")
    wait_for("the holder's end", lambda: run(machines, "cat status")[1] == ["79"], 30, every=0.2)


def own_configuration(machines: Machines, _start_cell: StartCell) -> None:
    text = section("operating/install.md", "With a configuration of your own")
    start, replace, join = blocks(text, "sh")
    take_over, = blocks(section("operating/install.md", "Bring such a cell under `lockctl setup`"),
                        "sh")

    def configure(number: int, members: tuple[int, ...]) -> None:
        config = json.loads(blocks(text, "json")[0].replace("replica-1", f"replica-{number}"))
        config.update(SETTINGS, replica=number, listen=f"10.0.0.{number}:7400",
                      peers={member: f"10.0.0.{member}:7500" for member in members})
        machines[f"a{number}"].must(f"echo {shlex.quote(json.dumps(config))} "
                                    ">/etc/lockd/lockd.json")

    def install(number: int, members: tuple[int, ...], block: str) -> None:
        configure(number, members)
        machine = machines[f"a{number}"]
        machine.must("mkdir /etc/lockd/tls")
        must(machines, f"lockctl cert --dir tls replica a {number} 10.0.0.{number} && scp -q "
                       f"tls/{{ca.pem,crl.pem,replica-{number}.*}} "
                       f"root@10.0.0.{number}:/etc/lockd/tls")
        machine.must(f"set -e; chgrp lockd /etc/lockd/tls/*; chmod 640 /etc/lockd/tls/*\n{block}")

    must(machines, "lockctl cert --dir tls ca && lockctl cert --dir tls client alice")
    must(machines, "export LOCKD_ENDPOINTS=10.0.0.1,10.0.0.3 LOCKD_CA=tls/ca.pem "
                   "LOCKD_CERT=tls/client-alice.pem LOCKD_KEY=tls/client-alice.key")
    for number in (1, 2, 3):
        install(number, (1, 2, 3), start)
    wait_healthy(machines)
    machines.lose("a2")
    type_in(machines, replace)
    install(4, (1, 3, 4), join)
    wait_healthy(machines)
    machines["a4"].must("systemctl reload lockd && systemctl start lockd-backup@lockd && "
                        "lockctl backup --verify /var/backups/lockd/lockd/*")

    for number in (1, 3, 4):
        configure(number, (1, 3, 4))
        must(machines, f"mkdir {number} && "
                       f"scp -q root@10.0.0.{number}:/etc/lockd/lockd.json {number}")
    must(machines, take_over.strip().replace("2/", "4/"))
    must(machines, ". a/admin.env")
    for host in ("10.0.0.1", "10.0.0.3", "10.0.0.4"):
        said = must(machines, f"scp -qr a/{host} root@{host}: && "
                              f"ssh root@{host} lockd-install {host} 2>&1")
        restart, = re.findall(r"systemctl restart [\w@]+", "\n".join(said))
        must(machines, f"ssh root@{host} {restart}")
        wait_healthy(machines)
    machines["a4"].must("systemctl is-active lockd && ! systemctl is-active lockd@a")


def install_cell(machines: Machines, cell: str, host: str, options: str = "") -> None:
    must(machines, f"scp -qr {cell}/{host} root@{host}: && "
                   f"ssh root@{host} lockd-install {options} {host}")


def start_group(machines: Machines) -> None:
    machines.boot("b1")
    must(machines, "lockctl setup --admin alice east 10.0.0.1 && "
                   "lockctl setup --admin alice --ca-from east west 10.0.1.1")
    install_cell(machines, "east", "10.0.0.1")
    install_cell(machines, "west", "10.0.1.1")
    must(machines, ". east/admin.env")
    wait_healthy(machines)
    follow(machines, blocks(section("operating/shard.md", "Make a group"), "console")[0])
    must(machines, "lockctl group pin web west && lockctl group pin db east && "
                   "lockctl put /ls/prod/web/both 1 /ls/prod/db/both 1")


def group_with_a_lost_cell(machines: Machines, _start_cell: StartCell) -> None:
    start_group(machines)
    must(machines, "lockctl --endpoints 10.0.1.1 backup west.backup")
    machines.lose("b1")
    machines.boot("b1")
    must(machines, "scp -q west.backup root@10.0.1.1:")
    install_cell(machines, "west", "10.0.1.1", "--restore west.backup")
    type_in(machines, blocks(section("operating/shard.md", "When a cell is lost"))[0])
    assert must(machines, "lockctl get web/both") == ["1"]


def copy_of_a_group(machines: Machines, _start_cell: StartCell) -> None:
    page = "operating/backup.md"
    start_group(machines)
    type_in(machines, blocks(section(page, "Take a group backup"), "sh")[0])
    must(machines, "lockctl put /ls/prod/web/both 2 /ls/prod/db/both 2")
    must(machines, "mkdir live && mv east west live")

    machines.boot("i1", "j1")
    for block in blocks(re.sub(r"(?m)^   ", "", section(page, "Restore the group")), "sh"):
        type_in(machines, block)
    assert must(machines, "lockctl get web/both && lockctl get db/both") == ["11"]
    must(machines, "lockctl put /ls/prod/web/both 3 /ls/prod/db/both 3 && lockctl health --group")

    must(machines, "rm -r east west && mv live/* . && . east/admin.env && lockctl health --group")
    assert must(machines, "lockctl get web/both && lockctl get db/both") == ["22"]


STORIES: dict[str, Callable[[Machines, StartCell], None]] = {
    "shard.md: two cells form a group, and one is restored": group_with_a_lost_cell,
    "backup.md: a copy of a group runs beside the original": copy_of_a_group,
    "access.md, tls.md: a team holds a lock while the CA changes, and is then revoked":
        life_of_an_identity,
    "install.md: a cell with a configuration of its own starts, and loses a machine":
        own_configuration,
    "troubleshoot.md: an operator ends the session of a hung holder": hung_holder,
}

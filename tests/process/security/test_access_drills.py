# SPDX-License-Identifier: Apache-2.0
"""The procedures of docs/operating/access.md, as written, while clients hold locks."""

import re
import shlex

from harness.cell import FIRM
from harness.drill import Holder, case, protected
from harness.manual import blocks, section
from harness.group import Group
from harness.holding import wait_claims
from harness.outcome import fails, ok
from harness.protection import ADMIN
from harness.tap import PATIENCE, main, wait_for

UNAVAILABLE, UNKNOWN, DENIED, LOST = 69, 73, 77, 79
STATUS, WAY_BACK, _ = re.findall(r"^\$ (.*)", section("operating/secure.md", "The way back in"),
                                 re.MULTILINE)


def credential_alone(drill):
    """The variables of a web server, which has no certificate."""
    return {**drill.with_credential(), "LOCKD_CERT": "", "LOCKD_KEY": ""}


def way_back(replica):
    """The page's command on the replica's machine.  ssh passes no variables on."""
    command = WAY_BACK[WAY_BACK.index("lockctl"):]
    return 'env -i PATH="$PATH" ' + re.sub(r"unix:\S+", replica.local, command)


@case("protect a cell by hand: each principal has its rights, and only root operates")
def _():
    with protected() as drill:
        web, stranger = credential_alone(drill), drill.enrol("stranger")
        holder = drill.lock(web, "service/held").granted()
        for variables in (web, drill.enrol("web")):
            ok(drill.shell("lockctl put service/1 x", **variables))
        for command in ("put acl/admins web", "put other x", "acl set --change '' service/1",
                        "credential create alice"):
            fails(DENIED, drill.shell(f"lockctl {command}", **web))
        fails(DENIED, drill.shell("lockctl put service/1 y", **stranger))

        # "A client is denied"
        for command, shown in (("whoami", "stranger"), ("acl get service/1", "write   web"),
                               ("acl ls web", "alice\nweb\n")):
            assert shown in ok(drill.shell(f"lockctl {command}", **stranger))

        ok(drill.shell("lockctl member list"))
        for command in ("backup copy", "transfer", "settings history=2MiB", "member remove 3"):
            fails(DENIED, drill.shell(f"lockctl {command}"))
        master, follower = drill.cell.master(), drill.cell.followers()[0]
        for replica, command in ((follower, "backup copy"), (master, "settings history=2MiB"),
                                 (master, "transfer")):
            ok(drill.shell(f'env -i PATH="$PATH" lockctl --endpoints {replica.local} {command}'))

        ok(drill.shell("lockctl mkdir secret; lockctl put secret/a 1; lockctl put 'secret/b c' 2"))
        ok(drill.shell("lockctl get secret/a", **web))
        drill.follow(blocks(section("operating/access.md", "Access lists"))[0])
        for name in ("secret/a", "'secret/b c'"):
            fails(DENIED, drill.shell(f"lockctl get {name}", **web))
        drill.follow(blocks(section("operating/access.md", "Lists that include others"))[0])

        operator = dict(drill.variables)
        drill.variables.update(LOCKD_CERT="", LOCKD_KEY="")
        drill.follow(blocks(section("operating/access.md", "Credentials"))[0])
        fails(DENIED, drill.shell("lockctl ls"), "identify themselves")
        drill.variables = operator

        ok(drill.shell("lockctl acl set --read admins /"))
        for block in blocks(section("operating/access.md", "Give a team a directory")):
            drill.follow(block)
        drill.release(holder)


@case("take an identity away: its holders lose their locks after the lease, and no others do")
def _():
    with protected() as drill:
        alice = {name: f"{drill.folder}/{value}" for name, value in drill.variables.items()
                 if value.startswith("tls/")}
        identities = (credential_alone(drill), drill.enrol("web"))
        kept = drill.lock(alice, "service/kept").granted()
        lost = [drill.lock(variables, f"service/{number}", lease="8s").granted()
                for number, variables in enumerate(identities)]
        heirs = [drill.lock(alice, f"service/{number}") for number in range(2)]
        drill.follow(blocks(section("operating/access.md", "Take an identity away"))[0])
        fails(DENIED, drill.shell("lockctl ls", **identities[0]), "revoked")
        ok(drill.shell("lockctl ls", **identities[1]))  # Until the list is copied.
        drill.distribute("crl.pem")
        fails(UNAVAILABLE, drill.shell("lockctl ls", **identities[1]), "revoked")
        for holder, heir in zip(lost, heirs):
            heir.granted()
            assert holder.process.wait(20 * PATIENCE) == LOST
            assert "revoked" in holder.end()[1]
        drill.release(kept, *heirs)


@case("take a right away: commands and waiters are denied, and the holder keeps its lock")
def _():
    with protected() as drill:
        web = credential_alone(drill)
        holder = drill.lock(web, "service/held").granted()
        waiter = drill.lock(web, "service/held")
        wait_claims(drill.cell, "service/held", held=1, waiting=1)
        text = section("operating/access.md", "Take a right away")
        watch = re.search(r"`(lockctl watch .*?)`", text)[1]
        revision = drill.cell.master().status()["revision"]
        ok(drill.shell("lockctl put acl/web alice"))
        assert "/acl/web" in ok(drill.shell(f"{watch} --from {revision} --count 1"))
        fails(DENIED, drill.shell("lockctl put service/1 x", **web))
        drill.restart_all()
        drill.release(holder)
        assert waiter.process.wait(20 * PATIENCE) == DENIED


@case("the way back in works at the master, and other replicas name it")
def _():
    with protected() as drill:
        holder = drill.lock(credential_alone(drill), "service/held").granted()
        ok(drill.shell("lockctl put acl/admins oops"))
        fails(DENIED, drill.shell("lockctl put acl/admins alice"))
        number = re.search(r"^master +replica (\d) at ", ok(drill.shell(STATUS)), re.MULTILINE)[1]
        master = drill.cell.replicas[int(number) - 1]
        fails(UNAVAILABLE, drill.shell(way_back(drill.cell.followers()[0])), master.client)
        ok(drill.shell(way_back(master)))
        ok(drill.shell("lockctl put other x"))
        drill.release(holder)


@case("in a group: a revocation that misses a cell is repaired, and the way back in works")
def _():
    with Group("east", "west", **FIRM) as group:
        group.form()
        east, west = group["east"], group["west"]
        file = east.folder / "web.credential"
        ok(east.admin("credential", "create", "--file", file, "web"))
        ok(east.admin("credential", "create", "web"))
        variables = {**east.identity(), "LOCKD_ENDPOINTS": group.endpoints}
        with Holder(variables, group.free_name(east, "e")) as near, \
                Holder(variables, group.free_name(west, "w")) as far:
            holders = near.granted(), far.granted()

            def west_accepts():
                return west.lockctl("--credential", file, "whoami").returncode == 0

            group.kill("west")
            command, shown = blocks(section("operating/access.md", "In a group"))[0].splitlines()
            fails(UNKNOWN, east.admin("--timeout", "5s", *shlex.split(command)[2:]),
                  "the cell west may lack the change", shown.rpartition("; ")[2])
            assert ok(east.admin("credential", "list", "web")) == ""
            group.restart_killed()
            wait_for("west to refuse the credential", lambda: not west_accepts())

            ok(east.admin("put", "acl/admins", "oops"))
            fails(DENIED, east.admin("put", "acl/admins", ADMIN))
            for cell in (east, west):
                cell.root("put", "acl/admins", ADMIN)
            ok(east.admin("put", "acl/admins", f"{ADMIN}\nalice"))
            for holder in holders:
                group.ctl("check", holder.sequencer)
                assert holder.end()[0] == 0


main()

# SPDX-License-Identifier: Apache-2.0
"""The life of a cell of lockctl setup, by the commands of the manual."""

import contextlib
import json
import re
import shutil

from harness.cell import FIRM
from harness.drill import Holder, case
from harness.manual import blocks, section
from harness.hosts import new_site
from harness.outcome import fails, ok
from harness.tap import main, wait_for

OTHER, UNAVAILABLE, CONFLICT, DENIED = 1, 69, 65, 77
SET_UP, = re.findall(r"^\$ (lockctl setup .*)", section("operating/install.md", "Start a cell"),
                     re.MULTILINE)
USE, = blocks(section("operating/secure.md", "Admit a client"))
TRUST_BOTH, REPLACE, DROP_OLD = blocks(section("operating/tls.md", "In a cell of `lockctl setup`"))


@contextlib.contextmanager
def running_cell():
    with new_site() as site:
        machines = [site.machine() for _ in range(3)]
        ok(site.shell(re.sub(r"10\.0\.0\.(\d)", lambda n: machines[int(n[1]) - 1].host, SET_UP)))
        (site.folder / "a/settings.json").write_text(json.dumps(FIRM))
        ok(site.shell("lockctl setup --dir a --update"))
        for machine in machines:
            machine.install()
        site.wait_healthy(3)
        ok(site.shell(USE))
        yield site, machines


def identity(site, name, folder="a/tls"):
    tls = site.folder / folder
    return {"LOCKD_ENDPOINTS": ",".join(machine.host for machine in site.machines[:3]),
            "LOCKD_CA": f"{tls}/ca.pem", "LOCKD_CERT": f"{tls}/client-{name}.pem",
            "LOCKD_KEY": f"{tls}/client-{name}.key"}


def change_members(site, options):
    """Runs lockctl setup, and then the commands that it prints."""
    output = ok(site.shell(f"lockctl setup --dir a {options}"))
    for command in re.findall("lockctl member .*", output):
        ok(site.admin(command))


@case("the cell is closed, and its CA changes while a client holds a lock")
def _():
    with running_cell() as (site, machines):
        first, second, third = machines
        ok(site.shell("lockctl cert --dir a/tls client stranger; cp -r a/tls old"))
        for command in ("ls", "get acl/admins", "put service/x y", "transfer"):
            fails(DENIED, site.shell(f"lockctl {command}", **identity(site, "stranger")))
        ok(site.admin("lockctl credential create --file web.credential web; "
                      "unset LOCKD_CERT LOCKD_KEY; lockctl --credential web.credential ls service"))
        for machine in machines:  # As the package's upgrade asks.
            ok(site.shell(f"set -a; . {machine.config.with_suffix('')}/lockctl.env; "
                          f"lockctl --endpoints unix:{machine.store}/lockd.sock health"))

        def deliver(*receivers):
            """A restart makes all connections of the replica new ones."""
            for machine in receivers:
                machine.install()
                assert machine.calls() == [f"reload lockd@{machine.config.stem}"]
                machine.stop()
                machine.start()
                site.wait_healthy(3)

        with Holder(identity(site, "web"), "service/held") as holder:
            holder.granted()
            fails(CONFLICT, site.shell(TRUST_BOTH.replace("--update", "--renew")), "--update")
            ok(site.shell(TRUST_BOTH.splitlines()[1]))
            deliver(first, second)
            ok(site.shell(REPLACE))
            fails(OTHER, first.try_install(), "cut this replica off", third.host)
            deliver(third, first)  # The others trust its new certificate, so it may skip a step.
            assert b"client-stranger.pem" in site.shell(DROP_OLD).stderr
            fails(OTHER, first.try_install(), "cut this replica off", second.host)
            deliver(second, first, third)
            old = {**identity(site, "stranger", "old"), "LOCKD_CA": f"{site.folder}/a/tls/ca.pem"}
            fails(UNAVAILABLE, site.shell("lockctl whoami", **old), "CA")
            ok(site.admin(f"lockctl check {holder.sequencer}"))
            assert holder.end()[0] == 0


@case("a machine that lost its disk returns only under a new id, also after a restore")
def _():
    with running_cell() as (site, (first, second, third)):
        ok(site.admin("lockctl put service/motd hello; lockctl backup copy"))
        second.wipe()
        fails(OTHER, second.try_install(), "has had a store (its cell has formed)")
        fails(OTHER, second.try_install(options="--restore copy"), "is still serving")
        fails(64, second.try_install(options="--revoke-credentials"), "needs --restore")
        fails(64, second.try_install(options="--group prod"), "needs --restore")
        ok(site.shell(f"cp -r a/{second.name} old"))
        change_members(site, f"--remove {second.host} --add {second.host}")
        for machine in (first, second, third):
            assert "restart" not in machine.install()
        site.wait_healthy(3)
        second.wipe()
        fails(OTHER, second.try_install(), "replica 4 has had a store (it is a voter)")
        for machine in (first, third):
            wait_for("the revocation", lambda: b"revoked" in site.shell(
                f"lockctl --endpoints {machine.host} --ca old/ca.pem --cert old/replica.pem "
                "--key old/replica.key -o json status").stdout.split(b"}")[0], 10, 0.2)
        fails(OTHER, second.try_install("old"), "can't ask whether replica 2", "revoked")

        first.stop()
        shutil.rmtree(first.store)
        third.stop()
        ok(site.shell(f"lockctl setup --dir a --remove {second.host} --remove {third.host}"))
        first.install("--restore copy")
        wait_for("the restored cell", lambda: site.admin("lockctl ls").returncode == 0, 30)
        change_members(site, f"--add {third.host}")
        third.wipe()
        third.install()
        wait_for("its vote", lambda: b" 2 voters" in site.admin("lockctl health").stdout, 30, 0.2)
        assert ok(site.admin("lockctl get service/motd")) == "hello"


@case("a read replica joins, returns only under a new id if it lost its disk, and is promoted")
def _():
    add, = blocks(section("operating/sites.md", "Add a read replica"), "sh")
    reissue, promote = blocks(section("operating/sites.md", "Promote a read replica"), "sh")
    with running_cell() as (site, machines):
        far = site.machine()
        host, port = far.host.split(":")
        ok(site.admin(add.replace("10.0.0.4:7500", f"{host}:{int(port) + 100}")
                      .replace("10.0.0.4", far.host)))

        def wait_following():
            wait_for("the read replica", lambda: site.admin("lockctl health").stdout.endswith(
                b"; 1 read replica\n"), 30, 0.2)

        far.install()
        wait_following()
        far.wipe()
        fails(OTHER, far.try_install(), "has had a store (it has run as a read replica)")
        change_members(site, f"--remove {far.host} --add {far.host}")
        for machine in (far, *machines):  # The others get the revocation of its old certificate.
            machine.install()
        wait_following()
        ok(site.shell(reissue.replace("10.0.0.4", far.host)))
        for machine in (far, *machines):
            machine.install()

        def is_promoted():  # The master sees the new certificate when the replica has reconnected.
            done = site.admin(promote.replace("4", "5"))
            assert done.returncode == 0 or b"reconnects within seconds" in done.stderr, done
            return done.returncode == 0

        wait_for("the promotion", is_promoted, 30, 0.2)
        site.wait_healthy(4)


@case("a host that is dropped from the folders isn't revoked while it runs")
def _():
    with running_cell() as (site, (first, second, third)):
        ok(site.shell(f"lockctl setup --dir a --remove {second.host} --remove {third.host}"))
        manifest = first.config.with_suffix("") / "manifest"  # As if they had joined later.
        manifest.write_text(re.sub(",.*", "", manifest.read_text()))
        fails(OTHER, first.try_install(), "is still running", "lockctl member remove")
        ok(site.admin("lockctl transfer 1; lockctl member remove 2; lockctl member remove 3"))
        second.stop()
        third.stop()
        first.install()
        site.wait_healthy(1)


@case("a replica that was removed while it was down, and runs again, holds up no revocation")
def _():
    with running_cell() as (site, (first, second, third)):
        ok(site.admin("lockctl transfer 1"))
        third.stop()
        change_members(site, f"--remove {third.host}")
        third.start()
        first.install()
        first.stop()  # Without a master, the second replica's own list of members counts.
        second.install()


main()

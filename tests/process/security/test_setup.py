# SPDX-License-Identifier: Apache-2.0
"""lockctl setup and lockd-install: their files, and what they refuse."""

import json
import shutil

from harness.hosts import new_site
from harness.outcome import fails, ok
from harness.tap import case, main

OTHER, USAGE, CONFLICT = 1, 64, 65


def config(site, folder):
    return json.loads((site.folder / folder / "lockd.json").read_text())


def is_valid(site, folder, certificate):
    return site.shell(f"openssl verify -crl_check -CAfile {folder}/ca.pem "
                      f"-CRLfile {folder}/crl.pem {certificate}").returncode == 0


@case("each host gets its own addresses and key, and never the key of the CA")
def _():
    with new_site() as site:
        done = site.shell("lockctl setup --dir \"it's a\" a 192.0.2.1 DB.invalid 2001:DB8:0::1 "
                          "db.invalid:7410 '[2001:db8::2]:7410' tls")
        assert b"6 voters survive no more failures than 5" in done.stderr, done
        ok(site.shell("cat \"it's a\"/tls/ca.key >>\"it's a\"/tls/ca.pem; mv \"it's a\" a;"
                      """echo '{"audit": {"reads": true}, "x": "@HOST@:1"}' >a/settings.json;"""
                      "lockctl setup --dir a --update"))
        keys = set()
        for folder, listen, peer, http, instance in (
                ("192.0.2.1", "192.0.2.1:7400", "192.0.2.1:7500", "127.0.0.1:7600", "a"),
                ("db.invalid", "[::]:7400", "db.invalid:7500", "127.0.0.1:7600", "a-2"),
                ("2001_db8__1", "[2001:db8::1]:7400", "[2001:db8::1]:7500", "127.0.0.1:7600", "a"),
                ("db.invalid_7410", "[::]:7410", "db.invalid:7510", "127.0.0.1:7610", "a-4"),
                ("tls_7400", "[::]:7400", "tls:7500", "127.0.0.1:7600", "a")):
            fields = config(site, f"a/{folder}")
            assert (fields["listen"], fields["peers"][str(fields["replica"])], fields["http"],
                    fields["data_dir"]) == (listen, peer, http, f"/var/lib/lockd/{instance}")
            assert fields["audit"] == {"file": f"/var/log/lockd/{instance}.audit", "reads": True}
            assert fields["x"] == peer.rsplit(":", 1)[0] + ":1"
            key, = (path for path, text in site.files(f"a/{folder}").items() if b"PRIVATE" in text)
            assert key.stat().st_mode & 0o77 == 0 and key.parent.stat().st_mode & 0o77 == 0
            keys.add(key.read_bytes())
        assert len(keys - {(site.folder / "a/tls/ca.key").read_bytes()}) == 5
        ok(site.shell("mv a \"it's a\"; lockctl setup --dir \"it's a\" --update;"
                      ". \"it's a/admin.env\"; cd /; test -s \"$LOCKD_CA\" -a -s \"$LOCKD_KEY\""))


@case("a mistake is refused with its reason, and leaves nothing behind")
def _():
    with new_site() as site:
        ok(site.shell("lockctl setup a h1 h2 h3"))
        before = site.files(), sorted(site.folder.rglob("*"))
        for status, reason, arguments in (
                (USAGE, "at least one HOST", "b"),
                (USAGE, "the name of a cell", "B h"),
                (USAGE, "name comes first", "10.0.0.1 10.0.0.2"),
                (USAGE, "name comes first", ".. h"),
                (USAGE, "not root", "--admin root b h"),
                (USAGE, "neither", "b 10.0.0.256"),
                (USAGE, "neither", "b 0.0.0.0"),
                (USAGE, "neither", "b h1,h2"),
                (USAGE, "neither", "b ../h"),
                (USAGE, "neither", "b '[::1'"),
                (USAGE, "neither", "b " + "h." * 61 + "h"),
                (USAGE, "PORT of h", "b h:65400"),
                (USAGE, "already has a replica at h:7400", "b h H"),
                (USAGE, "same port", "b h h:7500"),
                (USAGE, "same folder", "b h:7401 h_7401"),
                (USAGE, "loopback", "b localhost h"),
                (USAGE, "at most 7", "b h{1..8}"),
                (CONFLICT, "already exists", "a h"),
                (OTHER, "No such file", "--dir missing/b b h"),
                (CONFLICT, "for a cell named a", "--dir b --ca-from a a h"),
                (OTHER, "that lockctl setup created", "--update"),
                (USAGE, "for a new cell", "--dir a --add h4 h5"),
                (USAGE, "already has a replica at h1:7400", "--dir a --remove h2 --add h1"),
                (USAGE, "no replica at h4", "--dir a --remove h1 --remove h4"),
                (USAGE, "at least one host", "--dir a --remove h1 --remove h2 --remove h3")):
            fails(status, site.shell(f"lockctl setup {arguments}"), reason)
        for shared in ("", "--ca-from a"):  # Certificates fit into the limit; the plan doesn't.
            fails(OTHER, site.shell(f"ulimit -f 1; lockctl setup {shared} b h1 h2 h3"), "too large")
        key = (site.folder / "a/tls/ca.key").read_text()
        for text in (key, "".join(key.splitlines()[1:-1])):
            for arguments in ('setup --dir="$K" b h', 'setup --ca-from="$K" b h', 'setup -- b "$K"',
                              'cert --dir="$K" ca', 'cert --dir a/tls revoke -- "$K"'):
                message = fails(USAGE, site.shell(f"lockctl {arguments}", K=text))
                assert key.splitlines()[1][48:] not in message, message
        assert before == (site.files(), sorted(site.folder.rglob("*")))
        for settings, reason in (("{", "line 2"), ('{"replica": 1}', "except cell")):
            fails(OTHER, site.shell(f"echo '{settings}' >a/settings.json; "
                                    "lockctl setup --dir a --update"), reason)


@case("ids are never used again, and a removed host loses all certificates that it ever had")
def _():
    with new_site() as site:
        ok(site.shell("lockctl setup a h1 h2 h3; cp a/h2/replica.pem first.pem;"
                      "lockctl setup --ca-from a b g1; lockctl cert --dir a/tls replica a 4 h4;"
                      "lockctl setup --dir a --renew; cp a/h2/replica.pem second.pem"))
        output = ok(site.shell("lockctl setup --dir a --remove h2 --remove h3 --add h2"))
        assert "member replace 2 5 h2:7500\n  lockctl member remove 3\n" in output, output
        assert config(site, "a/h1")["peers"] == {"1": "h1:7500", "5": "h2:7500"}
        assert not (site.folder / "a/h3").exists()
        assert [is_valid(site, "a/h1", name) for name in (
            "first.pem", "second.pem", "a/h2/replica.pem", "b/g1/replica.pem")] == [
                False, False, True, True]
        ok(site.shell("lockctl cert --dir a/tls revoke a/tls/{replica-1,client-admin}.pem"))
        fails(CONFLICT, site.shell("lockctl setup --dir a --update"), "revoked")
        ok(site.shell("lockctl setup --dir a --renew"))
        assert is_valid(site, "a/h1", "a/h1/replica.pem")
        assert not is_valid(site, "a/h1", "a/tls/client-admin.pem")


@case("lockd-install makes one store for a replica, and keeps what belongs to another")
def _():
    with new_site() as site:
        machine = site.machine()
        ok(site.shell(f"lockctl setup a {machine.host}; cp -r a/{machine.name} old"))
        ok(machine.try_install())
        assert machine.calls() == ["enable --quiet --now lockd-backup@a.timer",
                                   "enable --quiet --now lockd@a"]
        assert json.loads(machine.config.read_text())["listen"] == machine.host
        assert (machine.root / "etc/lockd/a/replica.key").stat().st_mode & 0o777 == 0o640
        store = site.files(machine.store)
        assert "enable --now lockd@a lockd-backup@a.timer" in ok(machine.try_install())
        assert not machine.calls()

        def update(settings):
            ok(site.shell(f"echo '{settings}' >a/settings.json; lockctl setup --dir a --renew"))

        def refused(reason, folder=""):
            before = [site.files(machine.root / name) for name in ("etc", "var/lib")]
            fails(OTHER, machine.try_install(folder), reason)
            assert not machine.calls()
            assert before == [site.files(machine.root / name) for name in ("etc", "var/lib")]

        (machine.root / "active").touch()
        update('{"clients_mx": 9}')
        refused("clients_max")
        update('{"clients_max": 9}')
        assert "systemctl restart lockd@a" in ok(machine.try_install())
        assert machine.calls() == ["reload lockd@a"]
        ok(site.shell(f"sed -i 's/$/\\r/' a/{machine.name}/*"))  # Carried through Windows.
        assert "restart" not in ok(machine.try_install())
        refused("older", "old")
        (machine.root / "active").unlink()

        edited = machine.config.read_text().replace('"clients_max": 9', '"clients_max": 8')
        machine.config.write_text(edited)
        update('{"clients_max": 7}')
        assert b"a.json.new" in machine.try_install().stderr
        assert machine.config.read_text() == edited and site.files(machine.store) == store
        ok(site.shell(f"cmp a/tls/replica-1.pem {machine.root}/etc/lockd/a/replica.pem"))

        shutil.rmtree(machine.root / "etc")  # A new system disk.
        ok(site.shell(f"cp -r a/{machine.name} first;"
                      f"lockctl setup --dir a --remove {machine.host} --add {machine.host}"))
        refused("doesn't belong to replica 2")
        ok(machine.try_install("first"))
        refused("a different replica")
        shutil.rmtree(machine.store)
        refused("has had a store", "first")
        ok(machine.try_install())
        assert "replica 2 " in ok(site.shell(f"lockdump --meta {machine.store}"))


@case("an old copy of the cell's folder undoes neither a revocation nor the drop of a CA")
def _():
    with new_site() as site:
        machine = site.machine()
        etc = machine.root / "etc/lockd/a"

        def deliver(*commands, folder="a", options=""):
            ok(site.shell(";".join([*(f"lockctl cert --dir {folder}/tls {c}" for c in commands),
                                    f"lockctl setup --dir {folder} --update"])))
            # The versions of two copies follow the clock, which is too coarse for a test.
            ok(site.shell(f"sed -i 's/^version=.*/version=1/' {folder}/*/manifest"))
            return machine.try_install(f"{folder}/{machine.name}", options)

        ok(site.shell(f"lockctl setup a {machine.host}"))
        ok(deliver("client x", "client y", "client z"))
        ok(site.shell("cp -a a b; cp -a a c"))
        ok(deliver("revoke a/tls/client-x.pem"))
        before = site.files(etc)
        fails(OTHER, deliver("revoke b/tls/client-y.pem", folder="b"), "undo a revoc", "merge-crl")
        assert site.files(etc) == before
        ok(deliver(f"merge-crl {etc}/crl.pem", folder="b"))
        assert [is_valid(site, etc, f"a/tls/client-{name}.pem") for name in "xyz"] == [
            False, False, True]
        ok(deliver(options="--force"))
        (etc / "crl.pem").write_text("damaged")
        ok(deliver())

        ok(site.shell("cp -a a d"))
        ok(deliver("new-ca"))
        ok(deliver("client eve"))
        ok(site.shell("cp -a a e"))
        ok(deliver("revoke a/tls/client-eve.pem"))
        ok(deliver(folder="d"))  # A step back that readmits no certificate.
        fails(OTHER, deliver(folder="e"), "would undo a revocation")
        ok(deliver())
        ok(deliver(f"replica a 1 {site.address}", "drop-old-ca"))
        fails(OTHER, deliver(folder="c"), "a CA that was dropped")
        ok(deliver(folder="c", options="--force"))
        ok(deliver(folder="c"))


@case("lockd-install keeps every configuration and key that it didn't install")
def _():
    with new_site() as site:
        machine = site.machine()
        ok(site.shell(f"lockctl setup a {machine.host}"))
        etc = machine.root / "etc/lockd"
        (etc / "a").mkdir(parents=True, exist_ok=True)
        for name in ("a.json", "a.json.old", "a/replica.key"):
            (etc / name).write_text(name)
        ok(machine.try_install())
        ok(site.shell("lockctl setup --dir a --renew"))
        ok(machine.try_install())
        (etc / "a/replica.key").write_text("placed by hand")
        ok(machine.try_install())
        assert {path.name: path.read_text() for path in etc.rglob("*.old*")} == {
            "a.json.old": "a.json.old", "a.json.old.2": "a.json",
            "replica.key.old": "a/replica.key", "replica.key.old.2": "placed by hand"}


@case("lockd-install listens on all interfaces behind NAT, and works without systemd")
def _():
    with new_site() as site:
        machine = site.machine("192.0.2.1:7400")  # Alone in its cell, so nothing connects to it.
        shutil.rmtree(machine.root / "run")
        ok(site.shell("lockctl setup a 192.0.2.1"))
        assert f"start it: lockd --config {machine.root}/etc" in ok(machine.try_install())
        fields = json.loads(machine.config.read_text())
        assert [fields[name] for name in ("listen", "listen_peer", "advertise", "http")] == [
            "0.0.0.0:7400", "0.0.0.0:7500", "192.0.2.1:7400", "127.0.0.1:7600"]
        assert not machine.calls()
        fails(OTHER, machine.try_install("a"), "wrote for this host")


@case("lockd-install refuses the folder of another host")
def _():
    with new_site() as site:
        machine = site.machine()
        getent = site.folder / "bin/getent"
        getent.write_text('#!/bin/sh\n[ "$2" = here.invalid ] && echo 127.0.1.1 STREAM\n')
        getent.chmod(0o755)
        ok(site.shell("lockctl setup a 192.0.2.1 2001:db8::1 there.invalid here.invalid"))
        # Even if the refusal is missing, nothing connects to these hosts.
        (site.folder / "bin/lockctl").symlink_to("/bin/false")
        for folder in ("192.0.2.1", "2001_db8__1", "there.invalid"):
            fails(OTHER, machine.try_install(f"a/{folder}"), "this machine is here.invalid")
        ok(machine.try_install("a/here.invalid"))


@case("lockd-install refuses a second cell on the ports of the first")
def _():
    with new_site() as site:
        machine, other = site.machine(), site.machine()
        ok(site.shell(f"lockctl setup a {machine.host}; lockctl setup c {other.host};"
                      f"lockctl setup --ca-from a b {machine.host} {other.host}"))
        machine.install()
        fails(OTHER, other.try_install(f"b/{other.name}"), "belongs to a different cell",
              "HOST:PORT")
        machine.stop()
        fails(OTHER, machine.try_install(f"b/{machine.name}"), "a.json", "HOST:PORT")
        config = machine.config
        config.write_text(config.read_text().replace(machine.host, "[::]:7402"))
        fails(OTHER, machine.try_install(f"c/{other.name}"), "the port 7402")
        config.write_text(config.read_text().replace("[::]", "127.0.0.1"))
        ok(machine.try_install(f"c/{other.name}"))


main()

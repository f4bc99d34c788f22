# SPDX-License-Identifier: Apache-2.0
"""The next steps that lockctl setup and lockctl cert name lead to a healthy cell."""

import contextlib
import json
import re
import shutil
import signal

from harness.advice import command, told
from harness.cell import FIRM
from harness.hosts import new_site
from harness.manual import section
from harness.outcome import fails, ok
from harness.tap import case, main, wait_for

OTHER, USAGE, CONFLICT, UNAVAILABLE = 1, 64, 65, 69


def install(machine):
    """Runs lockd-install, and restarts the replica if that says so."""
    if "systemctl restart" in machine.install():
        machine.stop()
        machine.start()
    elif any(call.startswith("reload") for call in machine.calls()):
        machine.process.send_signal(signal.SIGHUP)


def follow(site, output, skip=None):
    """Runs the indented commands of the output in their order, in a shell that keeps only what they
    set.  Waits until health has no finding, unless `skip` is a list of machines to leave out."""
    sourced = ""
    for line in re.findall("^  (.*)", output, re.M):
        if line.startswith(". "):
            sourced = f"{line}; "
        elif line.startswith("lockd-install "):
            machine, = (m for m in site.machines if m.name == line.split()[1])
            if machine not in (skip or ()):
                install(machine)
        elif line.startswith("lockctl setup"):
            follow(site, ok(site.shell(line)), skip)
        elif line == "lockctl health" and skip is None:
            wait_for("health without a finding", lambda: re.fullmatch(
                b"healthy: .*\n", site.shell(sourced + line).stdout), 30)
        elif line.startswith("lockctl member promote"):  # The replica must reconnect first.
            wait_for("the promotion", lambda: site.shell(sourced + line).returncode == 0)
        elif line != "lockctl health":
            ok(site.shell(sourced + line))


def setup(site, options):
    return site.shell(f"lockctl setup --dir a {options}")


@contextlib.contextmanager
def running(count):
    with new_site() as site:
        hosts = " ".join(site.machine().host for _ in range(count))
        output = told(site.shell(f"lockctl setup --admin alice a {hosts}"),
                      "Copy each folder to its host", "  lockctl health\n", "  lockd-install ")
        (site.folder / "a/settings.json").write_text(json.dumps(FIRM))
        ok(setup(site, "--update"))
        follow(site, output)
        yield site


def health(site):
    return site.admin("lockctl health").stdout


def wait_no_finding(site):
    wait_for("health without a finding", lambda: re.fullmatch(b"healthy: .*\n", health(site)), 30)


def whoami(site, name, folder="a/tls"):
    return site.admin(f"lockctl --cert {folder}/client-{name}.pem --key {folder}/client-{name}.key "
                      "whoami")


def wait_refused(site, name, folder="a/tls"):
    wait_for(f"the refusal of {name}", lambda: whoami(site, name, folder).returncode == UNAVAILABLE)


@case("the printed steps grow, shrink and repair a cell, and count only voters")
def _():
    with running(1) as site:
        first, second, third, far = site.machines[0], *(site.machine() for _ in range(3))
        done = setup(site, f"--add {second.host} --add {third.host} --add-read-replica {far.host}")
        assert not done.stderr, done
        follow(site, told(done, "Change the cell's members", "  lockctl member add",
                          "Also update the cell's addresses"))
        assert ok(site.admin("lockctl health")).endswith("1 that its size allows; 1 read replica\n")
        assert far.host not in (site.folder / "a/admin.env").read_text()

        for machine in (third, far):  # Each is replaced by one of its kind.
            machine.wipe()
            done = setup(site, f"--remove {machine.host} --add {machine.host}")
            assert b"addresses" not in done.stdout and not done.stderr, done
            told(done, "  lockctl member replace")
            follow(site, ok(done))
        assert ok(site.admin("lockctl member list")).count(" reader ") == 1

        said = told(site.admin("lockctl member promote 6"), "first run lockctl setup --promote")
        done = site.shell("cd a; " + command(said, "lockctl setup", HOST=far.host)
                          .partition(" and ")[0])
        assert b"4 voters survive no more failures than 3" in done.stderr, done
        told(done, "  lockctl member promote")
        follow(site, ok(done).replace(". ./admin", ". a/admin"))
        site.wait_healthy(4)
        output = ok(setup(site, f"--remove {first.host}"))
        told(output, "  lockctl member remove")
        follow(site, output)
        site.wait_healthy(3)


@case("a new host is installed while another new one hasn't joined yet")
def _():
    with running(1) as site:
        second, third = site.machine(), site.machine()
        added = ok(setup(site, f"--add {second.host} --add {third.host}"))
        install(second)
        install(third)
        follow(site, added)
        site.wait_healthy(3)


@case("a read replica with a voter's certificate is replaced, and can take over after a disaster")
def _():
    with running(1) as site:
        first, far, new = site.machines[0], site.machine(), site.machine()
        follow(site, ok(setup(site, f"--add {far.host}")).replace("member add",
                                                                  "member add --read-replica"))
        said = told(far.log, "this read replica has a voter's certificate")
        far.wipe()
        follow(site, ok(site.shell(command(said, "lockctl setup").rstrip('"') + " --dir a")))
        assert "voter's certificate" not in far.log()

        first.stop()
        far.stop()
        ok(site.shell(f"lockd recover --force --config {far.config}"))
        far.start()
        said = told(lambda: site.admin(f"lockctl --endpoints {far.host} health"),
                    "it has a read-only certificate, but isn't a read replica")
        fails(USAGE, setup(site, f"--remove {first.host}"), "add --promote HOST")
        ok(site.shell(command(said, "lockctl setup").partition(" and ")[0] +
                      f" --dir a --remove {first.host}"))
        install(far)
        follow(site, ok(setup(site, f"--add {new.host}")), skip=[])
        wait_for("its vote", lambda: b" 2 voters" in site.admin("lockctl health").stdout, 30)
        assert b"read-only" not in site.admin("lockctl health").stdout


@case("a used id, a forgotten --read-replica and an overwritten setting are repaired as told")
def _():
    with running(1) as site:
        first, second, third = site.machines[0], site.machine(), site.machine()
        settings, plan = site.folder / "a/settings.json", site.folder / "a/cell.json"
        before = json.loads(settings.read_text())
        settings.write_text(json.dumps({**before, "clients_max": 777}))
        output = ok(setup(site, f"--add-read-replica {second.host}"))
        follow(site, output.replace(" --read-replica", ""), skip=[])
        said = told(lambda: site.admin("lockctl health"), "but was added without")
        follow(site, ok(site.shell(command(said, "lockctl setup", HOST=second.host) + " --dir a")))
        site.wait_healthy(2)

        settings.write_text(json.dumps(before))
        said = told(setup(site, "--update"), "the hosts lose ")
        settings.write_text(json.dumps({**before, **json.loads(
            "{%s}" % re.search("lose (.*?);", said)[1])}))
        assert not setup(site, "--update").stderr
        assert '"clients_max": 777' in (site.folder / f"a/{first.name}/lockd.json").read_text()

        ok(site.admin(f"lockctl member add --read-replica 7 {site.address}:1"))
        ok(site.admin("lockctl member remove 7"))
        output = ok(setup(site, f"--remove {second.host} --add {third.host}"))
        said = told(site.admin(command(output, "lockctl member")), "the new id must be above ")
        assert ok(site.admin("lockctl member list")).count(" voter ") == 2
        last_id = int(re.search(r"above (\d+)", said)[1])
        plan.write_text(json.dumps({**json.loads(plan.read_text()), "last_id": last_id}))
        output = ok(setup(site, f"--remove {third.host} --add {third.host}"))
        ok(site.admin("lockctl transfer 1"))
        follow(site, output.replace("replace 3 8", "replace 2 8"))
        site.wait_healthy(2)


@case("a revocation takes effect by the printed steps, and health names a host that has missed it")
def _():
    with running(2) as site:
        ok(site.shell("lockctl cert --dir a/tls client web; cp -r a/tls old; "
                      "lockctl cert --dir a/tls client web; cp -r a a-backup"))
        revoke = "lockctl cert --dir a/tls revoke"
        told(site.shell(f"{revoke} a/tls/client-web.pem"), "repeat the command with --superseded")
        said = told(site.shell(f"{revoke} --superseded a/tls/client-web.pem"),
                    "This takes effect when all replicas have")
        ok(whoami(site, "web", "old"))
        follow(site, said, skip=site.machines[1:])
        told(lambda: site.admin("lockctl health"), "has an older revocation list than replica")
        follow(site, ok(setup(site, "--update")))
        wait_refused(site, "web", "old")

        ok(site.shell("lockctl cert --dir a/tls client db; cp a/tls/client-db.pem db.pem; "
                      "lockctl cert --dir a/tls client db"))
        told(site.shell(f"{revoke} --superseded db.pem"), "repeat the command with the subject's")
        follow(site, ok(site.shell(f"{revoke} --superseded a/tls/client-db.pem")))
        wait_refused(site, "db")

        old = "lockctl cert --dir a-backup/tls"
        said = told(site.shell(f"{old} check-crl a/tls/crl.pem"), "add them with: lockctl cert")
        ok(site.shell(command(said, "lockctl cert") + " --dir a-backup/tls a/tls/crl.pem"))
        ok(site.shell(f"{old} check-crl a/tls/crl.pem"))

        # With a configuration of one's own, the file is copied by hand.
        ok(site.shell("cp -r a/tls own; lockctl cert --dir own client job"))
        told(site.shell("lockctl cert --dir own revoke own/client-job.pem"),
             "This takes effect when you copy")
        for machine in site.machines:
            shutil.copy(site.folder / "own/crl.pem", machine.config.with_suffix(""))
        wait_refused(site, "job", "own")

        for machine in site.machines:
            shutil.copy(site.folder / "a/tls/crl.pem", machine.config.with_suffix(""))
        told(lambda: site.admin("lockctl health"), "its revocation list lacks entries that")
        for machine in site.machines:
            shutil.copy(site.folder / "own/crl.pem", machine.config.with_suffix(""))
        wait_no_finding(site)
        wait_refused(site, "job", "own")


@case("the messages of a change of the CA lead from its beginning to its end")
def _():
    with running(2) as site:
        def cert(verb):
            return site.shell(f"lockctl cert --dir a/tls {verb}")

        def obey(said):
            return site.shell(command(said, "lockctl cert") + " --dir a/tls")

        ok(cert("client web"))
        beginnings = (told(cert("ca"), "a CA already exists"),
                      told(cert("revoke a/tls/ca.pem"), "this is the CA itself"),
                      told(cert("drop-old-ca"), "there is no old CA"))
        assert len({command(said, "lockctl cert") for said in beginnings}) == 1
        begun = ok(obey(beginnings[0]))
        told(begun, "Also copy ca.pem to all clients, before")
        told(setup(site, "--renew"), "the hosts don't trust the new CA yet")
        follow(site, begun, skip=site.machines[1:])
        told(lambda: site.admin("lockctl health"), "trusts a CA that replica")
        follow(site, begun)
        unfinished = told(cert("new-ca"), "the last change of the CA isn't finished")
        told(obey(unfinished), "it is from the old CA; renew or revoke it")
        follow(site, ok(setup(site, "--renew")))
        ok(cert("client web"))
        done = obey(unfinished)
        assert not done.stderr, done
        follow(site, ok(done))
        assert ok(whoami(site, "web")) == "web\n"
        assert (site.folder / "a/tls/ca.pem").read_text().count("BEGIN") == 1


@case("a damaged or misplaced folder of certificates is repaired as the messages say")
def _():
    with new_site() as site:
        tls = site.folder / "tls"
        tls.mkdir()

        def cert(verb, folder="tls"):
            return site.shell(f"cd {folder}; lockctl cert {verb}")

        said = told(cert("client web"), "create the CA first")
        ok(site.shell("cd tls; " + command(said, "lockctl cert")))
        ok(cert("client web"))
        for suffix in ("pem", "key"):
            shutil.copy(tls / f"client-web.{suffix}", tls / f"client-db.{suffix}")
        told(cert("client db"), "is the certificate of a different subject")
        ok(site.shell("mv tls/client-db.* ."))
        ok(cert("client db"))

        intact = (tls / "ca.pem").read_text()
        (tls / "ca.pem").write_text(intact + (tls / "client-db.key").read_text())
        told(cert("new-ca"), "a PEM block is damaged")
        (tls / "ca.pem").write_text(intact)
        ok(site.shell("cp tls/crl.pem at-replica.pem; lockctl cert --dir other ca; "
                      "cp other/crl.pem tls"))
        told(cert("revoke client-db.pem"), "lacks the list of its CA")
        ok(site.shell("cp at-replica.pem tls/crl.pem"))
        ok(cert("revoke client-db.pem"))

        ok(site.shell("cat other/ca.pem >>tls/ca.pem; cp tls/crl.pem own.pem; "
                      "cat other/crl.pem >>tls/crl.pem; cd other; lockctl cert client x; "
                      "lockctl cert revoke client-x.pem"))
        told(cert("merge-crl ../other/crl.pem"), "first put that CA's newest list there")
        ok(site.shell("cat own.pem other/crl.pem >tls/crl.pem"))
        ok(cert("merge-crl ../other/crl.pem"))


@case("a cell's folder that setup refuses is repaired as the messages say")
def _():
    with new_site() as site:
        plan, settings = site.folder / "a/cell.json", site.folder / "a/settings.json"
        ok(site.shell("lockctl setup a h1 h2 h3"))
        told(site.shell("lockctl setup a h1"), "it already exists; name a new folder")
        ok(site.shell("lockctl setup --dir other a h1"))
        told(site.shell("lockctl setup --dir b --ca-from a a h1"), "choose a different name")
        ok(site.shell("lockctl setup --dir b --ca-from a b h1"))
        told(site.shell("lockctl setup c h_7401 h:7401"), "would have the same folder")
        ok(site.shell("lockctl setup c h_7401 h:7402"))
        told(site.shell("lockctl setup --renew"), "--dir must name a folder that lockctl setup")

        intact = plan.read_text()
        plan.write_text(intact[:50])
        told(setup(site, "--update"), "didn't write this file; restore it from a copy")
        plan.write_text(intact)
        settings.write_text('{"clients_max": 99}', encoding="utf-16")
        told(setup(site, "--update"), "this is UTF-16")
        settings.write_text('{"clients_max": 99}', encoding="utf-8-sig")
        for repair in ("--renew", "--remove h2"):
            ok(site.shell("lockctl cert --dir a/tls revoke a/tls/replica-2.pem"))
            told(setup(site, "--update"), "is missing or revoked; if the host has left")
            ok(setup(site, repair))
            ok(setup(site, "--update"))
        (site.folder / "a/h3").chmod(0o500)
        told(setup(site, "--renew"), "some folders weren't written")
        (site.folder / "a/h3").chmod(0o700)
        ok(setup(site, "--update"))
        assert (site.folder / "a/h3/replica.pem").read_text() == (
            site.folder / "a/tls/replica-3.pem").read_text()
        assert '"clients_max": 99' in (site.folder / "a/h3/lockd.json").read_text()

        ok(site.shell("mv a moved"))
        said = told((site.folder / "moved/admin.env").read_text(), "If this folder has moved")
        ok(site.shell(f"cd moved; {command(said, 'lockctl setup')}; . ./admin.env; ls $LOCKD_KEY"))


def configure_by_hand(site, ids):
    """Starts a cell as install.md describes it, but with unusual ids and ports.  The replicas'
    configurations are copied to ID/lockd.json."""
    machines = [site.machine() for _ in ids]
    peers = {str(id): f"{site.address}:{7650 + id}" for id in ids}
    ok(site.shell("lockctl cert --dir tls ca; lockctl cert --dir tls client alice"))
    for id, machine in zip(ids, machines):
        own = machine.root / "etc/lockd/tls"
        ok(site.shell(f"lockctl cert --dir tls replica a {id} {site.address} lb.example "
                      "'*.example';"
                      f"mkdir -p {own} {machine.root}/var/lib/lockd {id};"
                      f"cp tls/ca.pem tls/crl.pem tls/replica-{id}.* {own}"))
        files = {"cert": f"{own}/replica-{id}.pem", "key": f"{own}/replica-{id}.key",
                 "ca": f"{own}/ca.pem"}
        config = json.dumps({
            "cell": "a", "replica": id, "data_dir": f"{machine.root}/var/lib/lockd/lockd",
            "listen": machine.host, "peers": peers, "principal": "", "first_admin": "alice",
            "tls": files, "peer_tls": {**files, "crl": f"{own}/crl.pem"}, "clients_max": 777,
            "zookeeper": {"listen": f"{site.address}:{7750 + id}", "tls": files}, **FIRM})
        (machine.root / "etc/lockd/lockd.json").write_text(config)
        (site.folder / f"{id}/lockd.json").write_text(config)
        ok(site.shell(f"lockd init --config {machine.config}"))
        machine.start()
    return machines


@case("a cell that was configured by hand comes under setup, and keeps its data and settings")
def _():
    with new_site() as site:
        machines = configure_by_hand(site, (1, 3, 4))
        ok(site.shell(f"lockctl --endpoints {machines[0].host} --ca tls/ca.pem --timeout 60s "
                      "--cert tls/client-alice.pem --key tls/client-alice.key put motd hello"))
        original = json.loads((site.folder / "1/lockd.json").read_text())

        def take_over(first="1/lockd.json", others="4/lockd.json 3/lockd.json"):
            return site.shell(f"lockctl setup --existing --ca-from tls {first} {others}")

        def variant(name="variant.json", **changes):
            (site.folder / name).write_text(json.dumps({**original, **changes}))
            return take_over(f"'{name}'")

        told(take_over(others="3/lockd.json"), "give one file for each replica")
        told(variant(replica=None), "this isn't the configuration of a replica")
        told(variant(data_dir="store"), "must be an absolute path")
        told(variant(peer_tls=False), "Move a running cell to TLS")
        told(variant("My copy.json", data_dir="/srv/store"), "name this file as on its host")
        assert not (site.folder / "a").exists()

        done = take_over()
        told(done, "the cell has no \"operators\"", "a renewal drops a wildcard")
        settings = json.loads((site.folder / "a/settings.json").read_text())
        assert settings["clients_max"] == 777 and b'"zookeeper" differs' in done.stderr, done
        follow(site, ok(done))
        for machine in machines:
            assert machine.config.name == "lockd.json" and machine.log().count("replica.ready") == 2
            assert machine.config.with_suffix(".json.old").exists()
        new = json.loads(machines[0].config.read_text())
        for config in (new, original):
            for fields in (config, config["zookeeper"]):
                crl = fields.pop("tls").get("crl", "")
                assert crl.endswith("/lockd/crl.pem") == (config is new)
            del config["peer_tls"]
        assert new == original, new

        settings["operators"] = "admins"
        (site.folder / "a/settings.json").write_text(json.dumps(settings))
        follow(site, ok(setup(site, "--renew --balancer lb.example --balancer x.example")))
        ok(site.admin("lockctl --tls-name x.example whoami"))
        machines[1].wipe()
        fails(OTHER, machines[1].try_install(), "has had a store")
        follow(site, ok(setup(site, f"--remove {machines[1].host} --add {site.machine().host}")))
        site.wait_healthy(3)
        assert ok(site.admin("lockctl get motd")) == "hello"


@case("the first delivery to a hand-made cell admits no certificate that the host refused")
def _():
    with new_site() as site:
        machine, = configure_by_hand(site, (2,))
        take_over = "rm -rf a; lockctl setup --existing --ca-from {} 2/lockd.json"
        ok(site.shell("cp -r tls old; lockctl cert --dir other ca; cp tls/replica-2.pem other;"
                      "lockctl cert --dir tls client x;"
                      f"lockctl cert --dir tls revoke tls/client-x.pem;"
                      f"cp tls/crl.pem {machine.root}/etc/lockd/tls"))
        before = machine.config.read_text()
        for folder, reason in (("other", "trusts a CA that"), ("old", "would undo a revocation")):
            ok(site.shell(take_over.format(folder)))
            fails(OTHER, machine.try_install(), reason)
            assert machine.config.read_text() == before
        follow(site, ok(site.shell(take_over.format("tls"))))
        ok(site.shell("lockctl setup --dir a --renew"))
        install(machine)
        ok(site.admin("lockctl --tls-name lb.example whoami"))


@case("the removal of a host revokes all its certificates, even those that setup never saw")
def _():
    with new_site() as site:
        kept, lost = configure_by_hand(site, (1, 2))
        used = lost.root / "etc/lockd/tls/replica-2"
        renew = f"lockctl cert --dir tls replica a 2 {site.address}"
        take_over = "rm -rf a; lockctl setup --existing --ca-from tls 1/lockd.json 2/lockd.json"
        ok(site.shell("rm tls/replica-2.*"))
        assert "tls/replica-2.pem" in told(site.shell(take_over), "copy it, without its key, to")
        assert not (site.folder / "a").exists()

        ok(site.shell("cp -r tls newer; lockctl cert --dir newer replica a 2 10.0.0.9"))
        ok(site.shell(f"{renew}; mkdir spare; cp tls/replica-2.* spare; {renew};"
                      f"rm tls/replica-2.key; {take_over}"))
        fails(OTHER, lost.try_install(), "doesn't know the certificate")
        ok(site.shell(f"cat {used}.pem >>a/tls/replica-2.superseded"))
        follow(site, ok(setup(site, "--update")))

        asks = [f"lockctl --endpoints {kept.host} --only-given --cert {name}.pem --key {name}.key "
                "whoami" for name in (used, "spare/replica-2", "newer/replica-2")]
        for ask in asks:
            ok(site.admin(ask))
        sockets = ",".join(f"unix:{machine.store}/lockd.sock" for machine in site.machines)
        ok(site.shell(f"lockctl --endpoints {sockets} member remove 2"))
        lost.stop()
        ok(setup(site, f"--remove {lost.host}"))
        install(kept)
        for ask in asks:
            wait_for("the refusal", lambda x=ask: b"revoked" in site.admin(x).stderr)
        ok(site.shell("lockctl cert --dir tls replica a 2 10.0.0.9; cp tls/replica-2.* newer"))
        ok(site.admin(asks[-1]))


@case("a replica's removal in one copy of the folder reaches the other copies by merge-crl")
def _():
    with new_site() as site:
        ok(site.shell("lockctl setup a 10.0.0.1 10.0.0.2; cp -r a early; cp -r a late;"
                      "lockctl setup --dir early --remove 10.0.0.2; lockctl setup --dir a --renew;"
                      "lockctl cert --dir a/tls merge-crl early/tls/crl.pem"))
        fails(CONFLICT, setup(site, "--update"), "is missing or revoked")
        told(setup(site, "--renew"), "this replica was removed or revoked by name")
        assert not setup(site, "--renew").stderr
        ok(setup(site, "--update"))
        ok(site.shell("lockctl setup --dir late --remove 10.0.0.2"))
        fails(CONFLICT, site.shell("lockctl cert --dir early/tls check-crl late/tls/crl.pem"))
        for copy in ("late", "early"):
            ok(site.shell(f"lockctl cert --dir a/tls merge-crl {copy}/tls/crl.pem"))
            fails(CONFLICT, setup(site, "--update"), "is missing or revoked")

        ok(site.shell("lockctl setup b 10.0.0.1 10.0.0.2; cp -r b old;"
                      "lockctl cert --dir b/tls new-ca; lockctl setup --dir b --update;"
                      "lockctl setup --dir b --renew;"
                      "lockctl setup --dir old --remove 10.0.0.2;"
                      "lockctl cert --dir b/tls merge-crl old/tls/crl.pem"))
        fails(CONFLICT, site.shell("lockctl setup --dir b --update"), "is missing or revoked")
        ok(site.shell("lockctl setup --dir b --remove 10.0.0.2; cp -r b newest"))
        merge = "lockctl cert --dir {}/tls merge-crl b/tls/crl.pem"
        told(site.shell(merge.format("old")), "it has the list of a CA that")
        assert not site.shell(merge.format("newest")).stderr


@case("a replica that an old copy of the folder doesn't know must first be revoked by its URI")
def _():
    with running(1) as site:
        machine, = site.machines
        ok(site.shell(f"cp -r a old; lockctl setup --dir a --add {site.address}:7409"))
        install(machine)
        ask = "lockctl --cert new/tls/replica-2.pem --key new/tls/replica-2.key whoami"
        ok(site.shell("mv a new; mv old a; lockctl setup --dir a --update"))
        before = site.files(machine.root.name + "/etc")
        said = fails(OTHER, machine.try_install(), "doesn't know the replicas after 1, up to 2")
        assert site.files(machine.root.name + "/etc") == before
        for wrong in ("a/replica/", "a/replica/2x", "a/replica/65536", "a/2", "/replica/2"):
            fails(OTHER, site.shell(f"lockctl cert --dir a/tls revoke lockd://{wrong}"), "the form")
        # Other programs don't backdate a certificate.
        ok(site.shell("cd new/tls; openssl req -x509 -key replica-2.key -CA ca.pem -CAkey ca.key "
                      "-subj /CN=x -addext subjectAltName=URI:lockd://a/replica/2 "
                      "-addext basicConstraints=CA:FALSE -out replica-2.pem"))
        ok(site.admin(ask))
        plan = site.folder / "a/cell.json"
        plan.write_text(json.dumps({**json.loads(plan.read_text()), "last_id": 2}))
        follow(site, ok(site.shell(command(said, "lockctl cert", DIR="a"))))
        wait_for("the refusal", lambda: b"revoked" in site.admin(ask).stderr)


@case("an old copy of the folder learns of a later member by repeating the command that added it")
def _():
    with running(1) as site:
        first, added = site.machines[0], site.machine()
        ok(site.shell("cp -r a old"))
        follow(site, ok(setup(site, f"--add {added.host}")))
        ok(site.shell("rm -r a; mv old a; lockctl cert --dir a/tls client x;"
                      "lockctl cert --dir a/tls revoke a/tls/client-x.pem"))
        ok(setup(site, "--update"))
        fails(OTHER, first.try_install(), "doesn't know replica 2, which is running")
        ok(setup(site, f"--add {added.host}"))
        follow(site, ok(setup(site, "--update")))
        wait_refused(site, "x")


@case("an old copy of the folder can't give the id of a running replica to a different host")
def _():
    with running(1) as site:
        first, added, other = site.machines[0], site.machine(), site.machine()
        ok(site.shell("cp -r a old"))
        follow(site, ok(setup(site, f"--add {added.host}")))
        ok(site.shell("rm -r a; cp -r old a"))
        ok(setup(site, f"--add {other.host}"))
        fails(OTHER, first.try_install(), "gives the id 2 to a different host", added.host)
        ok(site.shell("rm -r a; cp -r old a"))
        ok(setup(site, f"--add {added.host}"))
        follow(site, ok(setup(site, "--update")))


@case("an old copy of the folder can't make a promoted replica read-only again")
def _():
    with running(1) as site:
        far = site.machine()
        follow(site, ok(setup(site, f"--add-read-replica {far.host}")))
        ok(site.shell("cp -r a old"))
        follow(site, ok(setup(site, f"--promote {far.host}")))
        ok(site.shell("mv a new; mv old a; lockctl cert --dir a/tls merge-crl new/tls/crl.pem"))
        ok(setup(site, "--update"))
        said = fails(OTHER, far.try_install(), "predates this replica's promotion")
        ok(site.shell(command(said, "lockctl setup", DIR="a")))
        follow(site, ok(setup(site, "--update")))
        assert health(site).startswith(b"healthy: 2 voters")


def lose_cell(site):
    """Leaves a backup, and the keys of the lost machines in the folder `lost`."""
    ok(site.admin("lockctl put motd hello; lockctl backup a.backup; cp -r a/tls lost"))
    for machine in site.machines:
        machine.wipe()


def wait_lost_refused(site, replica):
    ask = f"lockctl --cert lost/replica-{replica}.pem --key lost/replica-{replica}.key whoami"
    wait_for(f"the refusal of replica {replica}", lambda: b"revoked" in site.admin(ask).stderr)


def drop_all_as_in_the_manual(site):
    commands = re.findall(r"^\$ (lockctl (?:cert|setup) .*)",
                          section("operating/backup.md", "Take and restore a backup"), re.M)
    return site.shell(re.sub(r"10\.0\.0\.(\d)", lambda n: site.machines[int(n[1]) - 1].host,
                             "\n".join(commands)))


@case("a restore as in the manual revokes all lost machines, even those that the folder lacks")
def _():
    with running(3) as site:
        first = site.machines[0]
        ok(site.shell("cp -r a old"))
        ok(setup(site, f"--add {site.address}:7408 --add {site.address}:7409"))
        ok(site.shell("lockctl cert --dir a/tls replica other 1 127.0.0.1"))
        ok(site.shell("sleep 1"))  # The revocation covers only earlier seconds.
        lose_cell(site)
        ok(site.shell("rm -r a; mv old a"))
        said = told(drop_all_as_in_the_manual(site), "None of the old replicas is left")
        assert command(said, "lockd-install", BACKUP="b").endswith(f" --restore b {first.name}")
        assert "other hosts" not in first.install("--restore a.backup")
        assert ok(site.admin("lockctl get motd")) == "hello"
        for replica in (1, 2, 3, 4, 5):
            wait_lost_refused(site, replica)
        ok(site.admin("lockctl --cert lost/replica-1-other.pem --key lost/replica-1-other.key "
                      "whoami"))
        done = setup(site, f"--add {site.machines[1].host} --add {site.machines[2].host}")
        assert not done.stderr, done
        follow(site, ok(done), skip=[])
        wait_for("three voters", lambda: b" 3 voters, survives 1" in health(site), 30)


@case("a restore as in the manual is refused while the dropped hosts serve, and can be undone")
def _():
    with running(3) as site:
        first, second, _ = site.machines
        ok(site.admin("lockctl backup a.backup"))
        first.wipe()
        ok(site.admin("lockctl put motd hello"))
        said = told(drop_all_as_in_the_manual(site), "If the cell isn't lost, deliver nothing")
        ok(setup(site, "--update"))
        fails(OTHER, first.try_install(options="--restore a.backup"), "is still serving")
        old_plan = re.search(r"cell\.json\.\d+", said)[0]
        ok(site.shell(f"cd a; mv {old_plan} cell.json; cp {second.config.with_suffix('')}/crl.pem "
                      "tls; lockctl setup --update"))
        follow(site, ok(setup(site, f"--remove {first.host} --add {first.host}")))
        assert ok(site.admin("lockctl get motd")) == "hello"


@case("a restore is refused while an old replica runs without a master")
def _():
    with running(3) as site:
        first, second, third = site.machines
        ok(site.admin("lockctl backup a.backup"))
        first.wipe()
        second.stop()
        third.stop()  # It may be the master, whose lease is long here.
        third.start()
        wait_for("its answer", lambda: b"replica 3 answers" in health(site))
        drop_all_as_in_the_manual(site)
        fails(OTHER, first.try_install(options="--restore a.backup"), "still running", third.host)
        third.stop()
        first.install("--restore a.backup")


@case("a restore is refused while an old replica runs that doesn't trust the new CA")
def _():
    with running(1) as site:
        old, new = site.machines[0], site.machine()
        ok(site.admin("lockctl backup a.backup; lockctl cert --dir a/tls new-ca"))
        ok(setup(site, "--update"))
        ok(setup(site, f"--remove {old.host} --add {new.host}"))
        fails(OTHER, new.try_install(options="--restore a.backup"), "can't ask whether", old.host)
        old.stop()
        new.install("--restore a.backup")


def begin_ca_change(site):
    ok(site.shell("lockctl cert --dir a/tls new-ca"))
    return ok(setup(site, "--update"))


def finish_ca_change(site):
    """Delivers nothing."""
    ok(setup(site, "--renew"))
    ok(site.shell("lockctl cert --dir a/tls drop-old-ca"))


@case("a restore is refused while the cell serves with a dropped CA, which stays untrusted")
def _():
    with running(1) as site:
        old, new = site.machines[0], site.machine()
        ok(site.admin("lockctl backup a.backup; cp -r a/tls before"))
        follow(site, begin_ca_change(site), skip=[])
        finish_ca_change(site)
        wait_for("trust in the new CA",
                 lambda: site.admin("lockctl --ca before/ca.pem whoami").returncode == 0)
        ok(setup(site, f"--remove {old.host} --add {new.host}"))
        fails(OTHER, new.try_install(options="--restore a.backup"), "is still serving", old.host)
        new.install("--restore a.backup --force")  # The dropped CA's key can't block a restore.
        ok(whoami(site, "alice"))
        wait_refused(site, "alice", "before")
        dropped = (site.folder / "before/ca.pem").read_bytes()
        assert not any(dropped in data for data in site.files(new.root / "etc").values())


@case("a restore is refused while a replica runs that trusts only the first of two dropped CAs")
def _():
    with running(1) as site:
        old, new = site.machines[0], site.machine()
        ok(site.admin("lockctl backup a.backup"))
        for _ in range(2):
            begin_ca_change(site)
            finish_ca_change(site)
        ok(setup(site, f"--remove {old.host} --add {new.host}"))
        fails(OTHER, new.try_install(options="--restore a.backup"), "can't ask whether", old.host)
        old.stop()
        new.install("--restore a.backup")


@case("a restore only warns of a cell at an old address that has no current or dropped CA")
def _():
    with running(1) as site:
        old, new = site.machines[0], site.machine()
        lose_cell(site)
        begin_ca_change(site)
        finish_ca_change(site)
        ok(site.shell(f"lockctl setup b {old.host}"))
        ok(old.try_install(f"b/{old.name}"))
        old.start()
        ok(setup(site, f"--remove {old.host} --add {new.host}"))
        done = new.try_install(options="--restore a.backup")
        assert done.returncode == 0 and f"can't identify {old.host}" in done.stderr.decode(), done


@case("an old copy of the folder can repeat the commands of a restore")
def _():
    with running(1) as site:
        old, new = site.machines[0], site.machine()
        ok(site.shell("cp -r a old"))
        lose_cell(site)
        ok(site.shell("lockctl cert --dir a/tls revoke 'lockd://a/replica/*'"))
        ok(setup(site, f"--remove {old.host} --add {new.host}"))
        new.install("--restore a.backup")
        ok(site.shell("sleep 1; mv a new; mv old a"))
        ok(setup(site, f"--remove {old.host} --add {new.host}"))
        ok(site.shell("lockctl cert --dir a/tls merge-crl new/tls/crl.pem"))
        ok(site.shell("lockctl cert --dir a/tls client x;"
                      "lockctl cert --dir a/tls revoke a/tls/client-x.pem"))
        follow(site, ok(setup(site, "--update")), skip=[])
        wait_refused(site, "x")
        ok(site.admin("lockctl --cert new/tls/replica-2.pem --key new/tls/replica-2.key whoami"))


@case("the only host that is added in place of all others is a voter")
def _():
    with new_site() as site:
        hosts = [f"{site.address}:{port}" for port in (7407, 7408, 7409)]
        ok(site.shell(f"lockctl setup a {hosts[0]}"))
        ok(setup(site, f"--add-read-replica {hosts[1]}"))
        ok(setup(site, f"--remove {hosts[1]} --remove {hosts[0]} --add {hosts[2]}"))
        replica, = json.loads((site.folder / "a/cell.json").read_text())["replicas"]
        assert not replica["read_replica"]


@case("a restore warns if the folder still has other hosts")
def _():
    with running(1) as site:
        ok(setup(site, f"--add-read-replica {site.address}:7409"))
        lose_cell(site)
        assert "other hosts are still valid" in site.machines[0].install("--restore a.backup")


@case("a replica that was restored under its old id is replaced as lockd-install says")
def _():
    with running(1) as site:
        first, second, third = site.machines[0], site.machine(), site.machine()
        lose_cell(site)
        said = first.install("--restore a.backup")
        assert "If replica 1 was in the old cell too" in said, said
        follow(site, ok(setup(site, f"--add {second.host} --add {third.host}")), skip=[])
        wait_for("three voters", lambda: b" 3 voters, survives 1" in health(site), 30)
        first.wipe()
        follow(site, ok(site.shell(command(said, "lockctl setup --dir", DIR="a"))), skip=[])
        wait_lost_refused(site, 1)
        assert ok(site.admin("lockctl get motd")) == "hello"


@case("a takeover gives each port of the CA its revocation list, and warns of other files")
def _():
    with new_site() as site:
        configure_by_hand(site, (1,))
        path = site.folder / "1/lockd.json"
        config = json.loads(path.read_text())

        def take_over(**files):
            path.write_text(json.dumps({**config, "tls": {**config["tls"], **files}}))
            return site.shell("rm -rf a; lockctl setup --existing --ca-from tls 1/lockd.json")

        told(take_over(ca="/etc/other/ca.pem"), "update those files yourself, or give the port")
        assert b"other TLS files" not in take_over(crl="/etc/other/crl.pem").stderr
        assert "/etc/other" not in (site.folder / "a/settings.json").read_text()


@case("a replica that has missed its restart after a takeover is named until it restarts")
def _():
    with new_site() as site:
        machine, = configure_by_hand(site, (1,))
        ok(site.shell("lockctl setup --existing --ca-from tls 1/lockd.json"))
        assert "systemctl restart" in machine.install()
        ok(site.shell("lockctl cert --dir a/tls client x; lockctl cert --dir a/tls revoke "
                      "a/tls/client-x.pem; lockctl setup --dir a --update"))
        assert "systemctl restart" in machine.install()
        told(lambda: site.admin("lockctl health"), "have no effect yet; restart it")
        ok(site.admin("lockctl health"))  # The printed restart waits for this.
        machine.stop()
        machine.start()
        wait_no_finding(site)
        wait_refused(site, "x")
        assert "systemctl restart" not in machine.install()


@case("a replica asks for a restart when its configuration names another CA file for browsers")
def _():
    with new_site() as site:
        machine, = configure_by_hand(site, (1,))
        config = json.loads(machine.config.read_text())
        http = {"listen": f"{site.address}:7851", "tls": dict(config["tls"])}
        machine.stop()
        machine.config.write_text(json.dumps({**config, "http": http}))
        machine.start()
        http["tls"]["ca"] = str(site.folder / "tls/ca.pem")
        machine.config.write_text(json.dumps({**config, "http": http}))
        wait_for("the warning", lambda: "have no effect yet; restart it" in machine.log())


@case("a master that trusts two CAs and is given only the wrong one still admits its clients")
def _():
    with running(1) as site:
        machine, = site.machines
        files = machine.config.with_suffix("")
        ok(site.shell(f"lockctl cert --dir b ca; cat b/ca.pem >>{files}/ca.pem"))
        wait_for("the warning", lambda: b'remove it from "ca"' in health(site))
        shutil.copy(site.folder / "a/tls/ca.pem", files)
        wait_no_finding(site)

        ok(site.shell("lockctl cert --dir b client x;"
                      f"cat b/crl.pem >>{files}/crl.pem; cat b/ca.pem >>{files}/ca.pem"))
        wait_for("both CAs", lambda: whoami(site, "x", "b").returncode == 0)
        shutil.copy(site.folder / "b/ca.pem", files)
        wait_for("the refusal", lambda: health(site).count(b"the old ones stay") == 2)
        ok(site.admin("lockctl put motd hello"))
        ok(site.shell("lockctl cert --dir a/tls client y; lockctl cert --dir a/tls revoke "
                      f"a/tls/client-y.pem; cat a/tls/crl.pem b/crl.pem >{files}/crl.pem"))
        wait_refused(site, "y")
        ok(site.shell(f"cp a/tls/ca.pem a/tls/crl.pem {files}"))
        wait_no_finding(site)


def delete_named_files(site, said):
    ok(site.shell("rm " + " ".join(re.findall(r"delete (\S+\.readmitted)", said))))


@case("old files that admit a revoked client or a dropped CA are named until that is accepted")
def _():
    with running(1) as site:
        machine, = site.machines
        files = machine.config.with_suffix("")

        def restart_with(names):
            machine.stop()
            ok(site.shell(f"cp {names} {files}"))
            machine.start()

        ok(site.shell("lockctl cert --dir a/tls client web; cp -r a/tls first"))
        follow(site, ok(site.shell("lockctl cert --dir a/tls revoke a/tls/client-web.pem")))
        wait_refused(site, "web")
        for _ in range(2):
            restart_with("first/crl.pem")
            said = told(lambda: site.admin("lockctl health"), "its revocation list lacks entries")
        delete_named_files(site, said)
        wait_no_finding(site)
        ok(whoami(site, "web"))

        follow(site, ok(site.shell("lockctl cert --dir a/tls new-ca")))
        follow(site, ok(setup(site, "--renew")))
        ok(site.shell("lockctl cert --dir first client old; cp -r a/tls second"))
        follow(site, ok(site.shell("lockctl cert --dir a/tls drop-old-ca")))
        wait_for("the refusal", lambda: whoami(site, "old", "first").returncode != 0)
        for _ in range(2):
            restart_with("second/ca.pem second/crl.pem")
            told(lambda: site.admin("lockctl health"), "it admits the certificates of the CA")
        shutil.copy(site.folder / "a/tls/ca.pem", files)
        shutil.copy(site.folder / "a/tls/crl.pem", files)
        wait_no_finding(site)

        ok(site.shell(f"cp second/ca.pem second/crl.pem {files}"))
        wait_for("both ports", lambda: health(site).count(b"which was dropped") == 2)
        delete_named_files(site, health(site).decode())
        wait_no_finding(site)
        ok(whoami(site, "old", "first"))


main()

# SPDX-License-Identifier: Apache-2.0
"""The procedures of docs/operating/tls.md, as written, while clients hold locks."""

import contextlib
import re
import shutil

from harness.drill import case, fields, new_drill, protected
from harness.forwarding import forwarded, rest_of
from harness.manual import blocks, section
from harness.outcome import fails, ok
from harness.tap import PATIENCE, main, wait_for

UNAVAILABLE = 69
OLDER_LIST = "has an older revocation list"
FIRST = section("operating/tls.md", "In one minute")
REVOKE = re.search(r"`(lockctl cert [^`]* revoke [^`]*)`",
                   section("operating/tls.md", "Renew and revoke"))[1]
TRUST_BOTH, REPLACE, DROP_OLD = blocks(section("operating/tls.md", "With your own configuration"))


def own_files(replica):
    return f"replica-{replica.number}.pem", f"replica-{replica.number}.key"


def revoke(drill, name):
    drill.follow(REVOKE.replace("client-alice", name))


def revoked_client(drill, name):
    variables = drill.enrol(name)
    ok(drill.shell("lockctl ls", **variables))
    revoke(drill, f"client-{name}")
    return variables


def check_refused(drill, variables, reason):
    for replica in drill.cell.replicas:
        done = drill.shell("lockctl ls", **variables, LOCKD_ENDPOINTS=replica.client)
        fails(UNAVAILABLE, done, reason)


def serial(replica):
    with replica.connect() as connection:
        return connection.socket.getpeercert()["serialNumber"]


@case("in one minute, and renew: no connection ends, and holders go on with their new files")
def _():
    with new_drill() as drill:
        drill.set_up(FIRST)
        drill.follow(blocks(FIRST)[1])
        holder = drill.lock(drill.enrol("web"), "held").granted()
        replicas = drill.cell.replicas
        before = [serial(replica) for replica in replicas]
        with drill.cell.master().connect() as steady:
            drill.follow(blocks(FIRST)[0].split("\n", 1)[1])  # The same commands, but for the CA.
            for replica in replicas:
                drill.deliver(replica, *own_files(replica))
            drill.wait_loaded()
            assert all(serial(replica) not in before for replica in replicas)
            steady.call("node.list", name="/ls/local")

        # The holder must use its new files, because its old certificate is revoked.
        shutil.copy(drill.folder / "tls/client-web.pem", drill.folder / "tls/old.pem")
        drill.enrol("web")
        revoke(drill, "old")
        drill.distribute("crl.pem")
        drill.restart_all()
        drill.release(holder)


@case("revoke a client: its connections end, its lock passes on, and other holders keep theirs")
def _():
    with protected() as drill:
        web = drill.enrol("web")
        other = drill.with_credential()
        kept = drill.lock(other, "service/kept").granted()
        lost = drill.lock(web, "service/lost", lease="8s").granted()
        heir = drill.lock(other, "service/lost")
        revoke(drill, "client-web")
        *updated, missed = drill.cell.replicas
        for replica in updated:
            drill.deliver(replica, "crl.pem")
        drill.wait_loaded()
        drill.wait_healthy()
        assert re.findall(rf"replica (\d) {OLDER_LIST}", drill.health()) == [str(missed.number)]
        drill.deliver(missed, "crl.pem")
        drill.wait_loaded()
        assert OLDER_LIST not in drill.health()
        check_refused(drill, web, "it was revoked")
        heir.granted()
        lost.process.wait(20 * PATIENCE)
        status, errors = lost.end()
        assert status == 79 and "revoked" in errors, (status, errors)
        drill.restart_all()
        check_refused(drill, web, "it was revoked")
        drill.release(kept, heir)


@case("revoke a replica: its connections end, and it is refused until it has a new certificate")
def _():
    with protected() as drill:
        holder = drill.lock(drill.with_credential(), "service/held").granted()
        revoked = drill.cell.master()
        revoke(drill, f"replica-{revoked.number}")
        drill.distribute("crl.pem")
        for replica in set(drill.cell.replicas) - {revoked}:
            for event in ("peer.ended", "peer.disconnected"):
                wait_for(event, lambda: re.search(f"{event} .* was revoked", replica.log()))
        assert revoked.terminate() == 0
        # The hand-over can't arrive, so only the closed port ends the drill's long master lease.
        master = drill.cell.master()
        revoked.start()
        wait_for("the refusal", lambda: "its certificate was revoked" in master.log())
        ok(drill.shell("lockctl put motd x"))
        assert revoked.status()["revision"] < master.status()["revision"]
        assert drill.shell("lockctl health").returncode == 1

        drill.follow(blocks(FIRST)[0].splitlines()[1])
        drill.deliver(revoked, *own_files(revoked))
        drill.cell.wait_caught_up(revoked)
        drill.wait_healthy()

        # Replicas that are all revoked stay connected.
        for replica in drill.cell.replicas:
            shutil.copy(drill.machine(replica.number) / "tls" / own_files(replica)[0],
                        drill.folder / "tls/old.pem")
            revoke(drill, "old")
        drill.distribute("crl.pem")
        wait_for("all to warn", lambda: drill.health().count("was revoked") == 6, 20)
        ok(drill.shell("lockctl put motd y"))
        drill.release(holder)


@case("change the CA: the cell survives restarts in each step, and revoked clients stay refused")
def _():
    with protected() as drill:
        web, host = drill.enrol("web"), drill.with_credential()
        holders = [drill.lock(variables, f"service/{number}").granted()
                   for number, variables in enumerate((web, host, web, web))]
        forgotten, late = drill.enrol("forgotten"), drill.enrol("late")
        revoked = [revoked_client(drill, "early")]

        def check_step():
            drill.restart_all()
            assert OLDER_LIST not in drill.health()
            for variables in revoked:
                check_refused(drill, variables, "it was revoked")
            ok(drill.shell("lockctl ls", **forgotten))
            drill.release(holders.pop())

        drill.follow(TRUST_BOTH)
        drill.distribute("ca.pem", "crl.pem")
        drill.use_own_files()
        check_step()

        drill.follow(REPLACE)
        drill.use_own_files()
        first, *others = drill.cell.replicas
        drill.deliver(first, *own_files(first))
        drill.wait_loaded()
        revoke(drill, "client-late")
        revoked += [late, revoked_client(drill, "new")]
        drill.distribute("crl.pem")
        check_step()  # One replica has a new certificate, and two have old ones.
        for replica in others:
            drill.deliver(replica, *own_files(replica))
        for name in ("web", "host"):
            drill.enrol(name)
        drill.wait_loaded()

        drill.follow(DROP_OLD)
        drill.distribute("ca.pem", "crl.pem")
        for variables in (forgotten, *revoked[:2]):
            check_refused(drill, variables, "doesn't trust its CA")
        check_refused(drill, revoked[2], "it was revoked")
        assert OLDER_LIST not in drill.health()
        drill.restart_all()
        drill.release(*holders)


@case("change the CA without a restart: old connections end, and renewed clients keep their locks")
def _():
    with protected() as drill, contextlib.ExitStack() as stack:
        web = drill.enrol("web")
        kept = drill.lock(web, "service/kept").granted()
        master, follower = drill.cell.master(), drill.cell.followers()[0]
        old = [stack.enter_context(each)
               for each in (master.connect(), follower.connect(), forwarded(follower))]
        for connection in old:
            connection.call("cell.status")
        drill.follow(TRUST_BOTH)
        drill.distribute("ca.pem", "crl.pem")
        drill.follow(REPLACE)
        drill.enrol("web")
        drill.use_own_files()
        for replica in drill.cell.replicas:
            drill.deliver(replica, *own_files(replica))
        drill.wait_loaded()
        for connection in old:
            connection.call("cell.status")
        new = stack.enter_context(master.connect())
        epoch = new.call("cell.status")["epoch"]

        drill.follow(DROP_OLD)
        drill.distribute("ca.pem", "crl.pem")
        for connection in old:
            rest_of(connection)
        for replica in drill.cell.replicas:  # Either side may close a connection first.
            wait_for("the peers' old connections to end",
                     lambda: len(re.findall("peer.(?:ended|disconnected)", replica.log())) >= 4)
        drill.wait_healthy()
        assert new.call("cell.status")["epoch"] == epoch
        drill.release(kept)


@case("a master that loses the new CA during a change is cut off from the renewed replicas")
def _():
    with protected() as drill:
        master, followers = drill.cell.master(), drill.cell.followers()
        ok(drill.shell("cp -r tls before"))
        drill.follow(TRUST_BOTH)
        drill.distribute("ca.pem", "crl.pem")
        drill.follow(REPLACE)
        for replica in followers:
            drill.deliver(replica, *own_files(replica))
        drill.wait_loaded()
        ok(drill.shell("cp before/ca.pem before/crl.pem tls"))
        drill.deliver(master, "ca.pem", "crl.pem")
        for replica in followers:
            refusal = rf"peer.unreachable replica={replica.number} .* not from a CA that is trusted"
            wait_for(f"the master to lose {replica}", lambda x=refusal: re.search(x, master.log()))


@case("a CA without a list is named by health; replicas keep the files that let them connect")
def _():
    with protected() as drill:
        holder = drill.lock(drill.with_credential(), "service/held").granted()
        revoked = revoked_client(drill, "revoked")
        drill.distribute("crl.pem")
        replicas = drill.cell.replicas
        ok(drill.shell("lockctl cert --dir new ca; cat new/ca.pem >>tls/ca.pem"))
        drill.distribute("ca.pem")
        drill.use_own_files()
        assert re.search(r"all certificates of the CA \S+ CA \w+ are refused", drill.health())
        assert replicas[0].terminate() == 0
        replicas[0].start()  # Such files start.
        drill.cell.wait_caught_up(replicas[0])

        drill.follow(REPLACE.splitlines()[0].replace("--dir tls", "--dir new"))
        ok(drill.shell("cp new/replica-* tls"))
        for replica in replicas[1:]:
            drill.deliver(replica, *own_files(replica))
        drill.wait_loaded()
        assert "its CA has no list" in drill.health()
        ok(drill.shell("cp tls/crl.pem old-crl.pem; cp new/crl.pem tls"))
        for replica in replicas[1:]:
            drill.deliver(replica, "crl.pem")
        drill.wait_loaded()
        assert "is missing; add it" in drill.health()
        check_refused(drill, revoked, "it was revoked")
        replicas[0].kill()
        replicas[0].start()  # The others must accept its new connections, and it theirs.
        drill.cell.wait_caught_up(replicas[0])

        replicas[1].kill()
        replicas[1].start()  # It has a copy of the missing list.
        wait_for("the restarted replica", lambda: "is missing" in str(replicas[1].status()), 20)
        check_refused(drill, revoked, "it was revoked")

        ok(drill.shell("cat old-crl.pem >>tls/crl.pem"))
        drill.distribute("crl.pem")
        drill.restart_all()
        check_refused(drill, revoked, "it was revoked")
        drill.release(holder)


@case("a plain cell moves to TLS: its replicas, back and forth, and then its clients")
def _():
    with new_drill(plain=True) as drill:
        replicas = drill.cell.replicas
        drill.cell.start()
        plain = drill.lock({}, "plain").granted()
        drill.follow(blocks(FIRST)[0])

        def peer_tls(replica):
            drill.copy(replica.number, "ca.pem", "crl.pem", *own_files(replica))
            return {"peer_tls": fields(FIRST, drill.machine(replica.number), replica)["peer_tls"]}

        def second_port(replica):
            text = section("operating/tls.md", "Move a running cell to TLS")
            text = text.replace("10.0.0.1:7400", replica.client)
            text = text.replace("10.0.0.1:7443", replica.http)  # A plain cell leaves it free.
            return {**peer_tls(replica), **fields(text, drill.machine(replica.number), replica)}

        def restart(replica, **changes):
            assert replica.terminate() == 0
            replica.write_config(**changes)
            replica.start()

        def move_replicas():
            for replica in replicas:
                restart(replica, **peer_tls(replica))
                drill.cell.wait_caught_up(replica)
                if replica is not replicas[-1]:
                    wait_for("health to list others", lambda: "still missing" in drill.health())
            drill.wait_healthy()
            for replica in replicas:
                wait_for(f"{replica} to demand TLS", (replica.folder / "peers-use-tls").exists)

        move_replicas()
        for replica in replicas:  # The way back.
            restart(replica)
        drill.wait_healthy()
        move_replicas()

        for replica in replicas:
            restart(replica, **second_port(replica))
            drill.cell.wait_caught_up(replica)
        secure = {"LOCKD_ENDPOINTS": ",".join(replica.http for replica in replicas),
                  "LOCKD_CA": f"{drill.folder}/tls/ca.pem"}
        moved = drill.lock(secure, "moved").granted()
        drill.release(plain)
        drill.variables.update(secure)
        for replica in replicas:
            changes = second_port(replica)
            port, = changes.pop("listeners")
            restart(replica, **{**changes, **port, "advertise": None})
            drill.wait_healthy()
        drill.release(moved)


main()

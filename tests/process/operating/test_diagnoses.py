# SPDX-License-Identifier: Apache-2.0
"""A client that isn't let in, or reaches only a follower, gets the true reason from every command,
and no verdict about the cell.  A cell that doesn't answer is down."""

import json
import socket
from contextlib import ExitStack, suppress
from functools import partial

from harness import protection
from harness.cell import FIRM, LOCKCTL, Cell, shared_cell
from harness.certificates import Authority
from harness.group import Group
from harness.outcome import fails, ok
from harness.programs import run
from harness.rpc import Closed, RpcError
from harness.tap import Skip, case, main, wait_for

UNAVAILABLE, DENIED = 69, 77
# With this timeout, a command that waits for it hangs.
LONG = ("--timeout", "1h")
OPERATORS = [("member", "list"), ("member", "add", 9, "127.0.0.1:1"), ("transfer",), ("settings",),
             ("quota",), ("group", "show"), ("history", "f")]
ORDINARY = [("get", "f"), ("watch", "f"), ("observe", "f"), ("lock", "f", "true")]


def ask(endpoints, identity, *arguments):
    return run(LOCKCTL, "--endpoints", endpoints, *arguments, identity=identity)


def unconfirmed(verdict, lockctl, *words):
    """Checks a verdict that no replica has confirmed, in text and JSON."""
    done = lockctl("health")
    text = done.stdout.decode()
    assert done.returncode == 2 and text.startswith(f"{verdict}: ") and "recover" not in text, done
    assert all(word in text for word in words), (words, text)
    done = lockctl("-o", "json", "health")
    result = json.loads(done.stdout)
    assert done.returncode == 2 and result["health"] == verdict, done
    assert result["reason"] in result["problems"][0]["problem"] and "survives" not in result, result


def unknown(endpoints, identity, *words):
    unconfirmed("unknown", partial(ask, endpoints, identity), *words)


def only_ca():
    return {"LOCKD_CA": str(protection.authority().ca)}


@case("without a certificate, every command names it at once")
def _():
    with shared_cell(**FIRM) as cell:
        for command in [*OPERATORS, *ORDINARY, ("whoami",), ("status",),
                        ("backup", cell.folder / "b"), ("-o", "json", "top", "--once")]:
            fails(UNAVAILABLE, ask(cell.endpoints, only_ca(), *LONG, *command),
                  "demands a certificate", "--cert")


@case("health: whatever keeps the client out is named, and the cell isn't called down")
def _():
    with shared_cell(**FIRM) as cell, Authority() as other:
        user = protection.certificate(protection.USER)
        other.client("x")
        files = other.files("client-x")
        unknown(cell.endpoints, only_ca(), "demands a certificate", "--cert")
        unknown(cell.endpoints, {}, "requires TLS", "--ca")
        unknown(cell.endpoints, {**user, "LOCKD_CA": files["ca"]},
                "not from a CA that is trusted", "--ca")
        unknown(cell.endpoints, {**user, "LOCKD_CERT": files["cert"], "LOCKD_KEY": files["key"]},
                "certificate")
        unknown(cell.endpoints, {**user, "LOCKD_TLS_NAME": "other"}, "not for other", "--tls-name")
        master = cell.master()
        unknown(cell.followers()[0].local, {}, f"replica {master.number} at {master.client}")
        ok(master.lockctl("health"))


@case("health: a cell whose replicas all hang or are dead is down")
def _():
    with Cell(**FIRM) as cell:
        cell.start()
        hurried = partial(cell.lockctl, "--timeout", "300ms")
        for replica in cell.replicas:
            replica.pause()
        unconfirmed("down", hurried, "no replica answers")
        cell.replicas[0].kill()
        unconfirmed("down", hurried, "no replica answers")
        for replica in cell.replicas[1:]:
            replica.kill()
        unconfirmed("down", cell.lockctl, "Connection refused", "may still serve")
        unconfirmed("down", cell.replicas[0].lockctl, "Connection refused")
        unconfirmed("down", partial(ask, f"unix:{cell.folder}/gone.sock", {}), "No such file")
        assert cell.lockctl("health", "--group").stdout.startswith(b"down: ")
        assert "no replica" in json.loads(cell.lockctl("-o", "json", "status").stdout)["unknown"]


@case("health: a replica with too many connections isn't down")
def _():
    with Cell(count=1, plain=True, clients_max=8) as cell, ExitStack() as stack:
        master = cell.start()

        def refused():
            with suppress(Closed, OSError, RpcError):  # A silent connection would make room.
                stack.enter_context(master.connect()).call("cell.status")
            text = cell.lockctl("health").stdout.decode()
            return "too many connections" in text and text

        assert wait_for("the limit", refused).startswith("unknown: ")


@case("health: a client without a network doesn't call the cell down")
def _():
    isolated = ("unshare", "--net", "--map-root-user")
    if run(*isolated, "true").returncode != 0:
        raise Skip("needs a network namespace")
    with shared_cell(**FIRM) as cell:
        unconfirmed("unknown", partial(run, *isolated, LOCKCTL, "--endpoints", cell.endpoints),
                    "no route")
        unconfirmed("unknown", partial(run, *isolated, LOCKCTL, "--endpoints", "a.invalid:7401"),
                    "no name service")


@case("the status in JSON tells a refused certificate from other errors")
def _():
    with shared_cell(**FIRM) as cell:
        user = protection.certificate(protection.USER)
        for endpoint, identity, refused in (
                (cell.addresses[0], only_ca(), True),
                (cell.addresses[0], {**user, "LOCKD_TLS_NAME": "x"}, True),
                (f"{cell.host}:1", user, None)):
            done = ask(endpoint, identity, "--timeout", "3s", "-o", "json", "status")
            row, = json.loads(done.stdout)["replicas"]
            assert row["error"] and row.get("certificate_refused") is refused, row


@case("what a replica withholds from an unknown credential isn't shown as zeros")
def _():
    with shared_cell(**FIRM) as cell:
        file = cell.folder / "unknown.credential"
        file.touch(0o600)
        file.write_text(f"lockd_{'1' * 16}_{'2' * 64}\n")
        stranger = {**protection.credential(), "LOCKD_CREDENTIAL_FILE": str(file)}
        unknown(cell.endpoints, stranger, "withholds", "credential")
        text = ok(ask(cell.endpoints, stranger, "status"))
        head = text.partition("REPLICA")[0].replace(", id 0", "")
        assert "revision" not in text and " 0" not in head, text
        result = json.loads(ok(ask(cell.endpoints, stranger, "-o", "json", "status")))
        for status in (result["master"], *(row["status"] for row in result["replicas"])):
            assert status["withheld"] and status["epoch"] > 0, status
            assert not [name for name, value in status.items()
                        if value in (0, "") and name != "serving"], status
        done = ask(cell.endpoints, stranger, "top", "--once")
        assert done.returncode == 0 and b" sessions," not in done.stdout, done
        fails(DENIED, ask(cell.endpoints, stranger, "-o", "json", "top", "--once"), "credential")
        for command in (("settings",), ("whoami",), ("quota",), ("get", "f"), ("group", "show")):
            fails(DENIED, ask(cell.endpoints, stranger, *LONG, *command), "--credential")


@case("a socket without permission, a wrong port and a dead replica each have a next step")
def _():
    with shared_cell(**FIRM) as cell, socket.socket(socket.AF_UNIX) as closed:
        user, path = protection.certificate(protection.USER), cell.folder / "closed.sock"
        closed.bind(str(path))
        path.chmod(0)
        unknown(f"unix:{path}", {}, "is refused", "only root")
        fails(UNAVAILABLE, ask(f"unix:{path}", {}, *LONG, "get", "f"), "only root")
        unknown(cell.replicas[0].peer, user, "check the port")
        fails(UNAVAILABLE, ask(f"{cell.host}:1", user, "--timeout", "100ms", "get", "f"),
              "see: lockctl health")


@case("a follower's local socket names the master at once")
def _():
    with shared_cell(**FIRM) as cell:
        master, follower = cell.master(), cell.followers()[0]
        named = f"replica {master.number} at {master.client}"
        for command in [*OPERATORS, *ORDINARY]:
            fails(UNAVAILABLE, follower.lockctl(*LONG, *command), named)
        assert ok(follower.lockctl("whoami")) == "root\n"
        user = protection.certificate(protection.USER)
        ok(ask(follower.local, user, "member", "list"))
        fails(DENIED, ask(follower.local, user, *LONG, "transfer"), named)


@case("in a group: a follower's socket names the master, and a closed cell isn't down")
def _():
    with Group("east", count=3, **FIRM) as group:
        group.count = 1
        group.new_cell("west")
        group.form()
        master, follower = group.root.master(), group.root.followers()[0]
        name = group.free_name(group.root, "d")
        for command in (("get", name), ("watch", name), ("lock", name, "true"), ("transfer",)):
            fails(UNAVAILABLE, follower.lockctl(*LONG, *command),
                  f"replica {master.number} at {master.client}")
        # The session opens in one cell, and the lock is in the other.
        user, far = protection.certificate(protection.USER), group.free_name(group["west"], "d")
        for command in (("lock", "true"), ("elect", "v", "--", "true"), ("get",)):
            fails(UNAVAILABLE, ask(follower.local, user, *LONG, command[0], name, *command[1:]),
                  f"replica {master.number} at {master.client}")
            fails(UNAVAILABLE, master.lockctl(*LONG, command[0], far, *command[1:]),
                  "west", "requires TLS")
        shown = json.loads(ok(master.lockctl("-o", "json", "group", "show")))
        assert [cell["state"] for cell in shown["cells"]] == ["up", "unknown"], shown
        assert shown["partial"] and "--lost" not in str(shown["advice"]), shown


@case("a replica that hangs doesn't cost the timeout, and TLS against a plain port is named")
def _():
    with Cell(plain=True, **FIRM) as cell:
        cell.start()
        unknown(cell.endpoints, only_ca(), "doesn't speak TLS")
        hung, other = cell.followers()
        ok(other.lockctl("settings", "history=2MiB"))  # Goes to the master's port.
        hung.pause()
        assert "no answer in time" in ok(cell.lockctl(*LONG, "status"))
        ok(cell.lockctl(*LONG, "settings", "history=3MiB"))
        ok(cell.lockctl(*LONG, "member", "list"))


main()

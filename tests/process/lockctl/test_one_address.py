# SPDX-License-Identifier: Apache-2.0
"""lockctl through a tunnel or a load balancer, while the advertised addresses lead nowhere."""

from __future__ import annotations

import itertools
import json
import subprocess
import tempfile
from typing import Any

from harness import forwarding
from harness.cell import STEADY, Cell, Replica
from harness.group import Group
from harness.hidden import hidden, were_tried
from harness.programs import LOCKCTL, run
from harness.proxy import Proxy
from harness.rpc import parse_address
from harness.tap import case, main, wait_for


class Balancer(Proxy):
    """Round robin without health checks.  With one replica, it is a tunnel."""

    def __init__(self, *replicas: Replica) -> None:
        self.cell = replicas[0].cell
        self.turns = itertools.cycle([parse_address(each.client) for each in replicas])
        super().__init__(replicas[0].client)

    @property
    def target(self) -> Any:
        return next(self.turns)

    @target.setter
    def target(self, _: Any) -> None:
        pass

    def lockctl(self, *arguments: Any, **options: Any) -> subprocess.CompletedProcess[bytes]:
        return self.cell.admin(*arguments, endpoints=self.address, **options)

    def ctl(self, *arguments: Any, status: int = 0, **options: Any) -> str:
        done = self.lockctl(*arguments, **options)
        assert done.returncode == status, (arguments, done)
        return done.stdout.decode()


def rows(door: Balancer, *options: str) -> dict[str, str]:
    """The rows of `status`, by replica.  Each replica must have exactly one."""
    lines = door.ctl(*options, "-o", "table", "status").splitlines()[1:]
    assert sorted(line.split()[0] for line in lines) == ["1", "2", "3"], lines
    return {line.split()[0]: line for line in lines}


def check_verdicts(cell: Cell, *options: str) -> None:
    master = cell.master()
    follower, other = cell.followers()
    with Balancer(follower) as tunnel, Balancer(*cell.replicas) as balancer:
        for door in (tunnel, balancer, balancer, balancer):
            assert door.ctl(*options, "health").startswith("healthy: 3 voters")
        shown = rows(tunnel, *options)
        assert f"via replica {follower.number} " in shown[str(master.number)], shown
        assert "the master is in contact with it" in shown[str(other.number)], shown
        assert tunnel.address not in shown[str(master.number)] + shown[str(other.number)], shown
        for _ in cell.replicas:
            assert not any("no contact" in row for row in rows(balancer, *options).values())
        status = json.loads(tunnel.ctl(*options, "-o", "json", "status"))
        assert status["master"]["replica"] == master.number, status
        assert "healthy" in tunnel.ctl(*options, "top", "--once")

        other.kill()
        wait_for("a weak cell", lambda: tunnel.lockctl(*options, "health").returncode == 1)
        for _ in cell.replicas:
            text = balancer.ctl(*options, "health", status=1)
            assert f"replica {other.number} at {other.peer} is down" in text, text
        assert "is in contact" not in rows(tunnel, *options)[str(other.number)]

        master.kill()
        wait_for("a cell that is down", lambda: tunnel.lockctl(*options, "health").stdout
                 .startswith(b"down"), seconds=20)
        for _ in cell.replicas:
            text = balancer.ctl(*options, "health", status=2)
            assert text.startswith("down"), text


@case("health, status and top are right if the advertised addresses refuse")
def _():
    with Cell(**STEADY) as cell:
        cell.start()
        with hidden(cell, silent=False):
            check_verdicts(cell)


@case("health, status and top are right at a port that forwards")
def _():
    with Cell(plain=True, **STEADY) as cell:
        cell.start()
        with hidden(cell, silent=True, forward=True):
            check_verdicts(cell)


@case("health gets past silent addresses, and past a replica that hangs behind the balancer")
def _():
    with Cell(plain=True, **STEADY) as cell:
        cell.start()
        with hidden(cell, silent=True):
            follower, other = cell.followers()
            with Balancer(follower) as tunnel, Balancer(other, follower) as balancer:
                assert tunnel.ctl("health").startswith("healthy")
                other.pause()
                wait_for("a weak cell", lambda: tunnel.lockctl("health").returncode == 1)
                assert balancer.ctl("health", status=1).startswith("weak")


@case("an advertised address that leads to another cell doesn't make that cell's master count")
def _():
    with Cell(count=1, name="near", plain=True) as near, Cell(plain=True, **STEADY) as cell:
        near.start()
        for _ in range(3):  # Its epoch must be the higher one.
            near.master().kill()
            near.restart_killed()
        for replica in cell.replicas:
            replica.write_config(advertise=near.endpoints)
        _, follower = forwarding.start(cell)
        with Balancer(follower) as tunnel:
            assert json.loads(tunnel.ctl("-o", "json", "status"))["master"]["cell"] == cell.name


def use_commands(door: Balancer, *options: str) -> None:
    def ctl(*arguments: Any, **more: Any) -> str:
        return door.ctl(*options, *arguments, **more)

    ctl("mkdir", "app")
    ctl("put", "app/file", "content")
    assert ctl("get", "app/file").strip() == "content"
    assert "file" in ctl("ls", "app")
    assert "app/file" in ctl("lock", "app/file", "--", "printenv", "LOCKD_NAME")
    assert "locked" in ctl("history", "app/file")
    for command in (("sessions",), ("locks",), ("whoami",), ("top", "--once"), ("status",),
                    ("health",), ("quota",), ("acl", "get", "app")):
        ctl(*command)
    if not door.cell.plain:
        ctl("credential", "create", "robot")
        assert "robot" in ctl("credential", "list")
    with tempfile.TemporaryDirectory() as folder:
        ctl("backup", f"{folder}/backup")
    assert len(ctl("-o", "json", "member", "list").splitlines()) == 3
    ctl("member", "add", "9", f"{door.cell.host}:{door.cell.port + 19}")
    ctl("member", "remove", "9")
    successor = door.cell.followers()[0]
    wait_for("a transfer", lambda: b"can take over now" not in
             door.lockctl(*options, "transfer", str(successor.number)).stderr)
    assert f"replica {successor.number} is the master" in ctl("transfer", str(successor.number))


@case("all commands work through a load balancer, on a protected cell")
def _():
    with Cell(**STEADY) as cell:
        cell.start()
        with hidden(cell, silent=False), Balancer(*cell.replicas) as balancer:
            use_commands(balancer)
            done = run(LOCKCTL.with_name("lockbench"), "--endpoints", balancer.address,
                       *cell.identity_options(), "--seconds=0.2", "--warmup=0", "put")
            assert done.returncode == 0, done


@case("with --only-given, no command connects to an advertised address, nor does its child")
def _():
    with Cell(plain=True, **STEADY) as cell:
        cell.start()
        with hidden(cell, silent=True) as holes, Balancer(cell.followers()[1]) as tunnel:
            use_commands(tunnel, "--only-given")
            child = (LOCKCTL, "--endpoints", tunnel.address, "health")
            assert tunnel.ctl("lock", "--only-given", "job", "--", *child).startswith("healthy")
            assert not were_tried(holes)
            tunnel.ctl("health")
            assert were_tried(holes)


@case("a group is formed and used through one address for each cell", seconds=120)
def _():
    with Group("east", "west", count=3, plain=True, **STEADY) as group:
        group.start()
        with hidden(group["east"], silent=False), hidden(group["west"], silent=False), \
                Balancer(*group["east"].replicas) as east, \
                Balancer(group["west"].followers()[0]) as west:
            done = east.lockctl("group", "create", "prod")
            assert done.returncode == 0 and b"this client can't reach" in done.stderr, done
            east.ctl("group", "add", east.address, "--advertise", east.address)
            east.ctl("group", "add", west.address, "--advertise", west.address)
            shown = west.ctl("group", "show")
            assert east.address in shown and west.address in shown, shown
            east.ctl("mkdir", "far")
            east.ctl("group", "move", "far", "west")
            east.ctl("put", "far/file", "1")
            east.ctl("lock", "far/file", "--", "true")
            assert "locked" in east.ctl("history", "far/file")
            assert west.ctl("--only-given", "get", "far/file").strip() == "1"
            for command in (("quota", "far"), ("group", "move", "far", "east")):
                done = east.lockctl("--only-given", *command)
                assert done.returncode == 69 and b"--only-given" in done.stderr, done
            use_commands(east)


@case("setup puts the load balancer's names into all certificates, also renewed and new ones")
def _():
    with tempfile.TemporaryDirectory() as folder:
        def setup(*arguments: str) -> int:
            return run(LOCKCTL, "setup", "--dir", f"{folder}/a", *arguments).returncode

        def names(host: str) -> list[str]:
            text = run("openssl", "x509", "-noout", "-ext", "subjectAltName", "-in",
                       f"{folder}/a/{host}/replica.pem").stdout.decode()
            return text.strip().split(", ")[1:]

        assert setup("--balancer", "lb.example:7400", "a", "a1") == 64
        assert setup("--balancer", "LB.example", "--balancer", "192.0.2.1", "a", "a1") == 0
        assert setup("--renew") == 0 and setup("--add", "a2") == 0
        for host in ("a1", "a2"):
            assert names(host) == [f"DNS:{host}", "DNS:lb.example", "IP Address:192.0.2.1"]
        assert setup("--update", "--balancer", "new.example") == 64
        assert setup("--renew", "--balancer", "new.example") == 0
        assert names("a2") == ["DNS:a2", "DNS:new.example"]
        assert setup("--renew", "--balancer", "") == 0 and names("a1") == ["DNS:a1"]


if __name__ == "__main__":
    main()

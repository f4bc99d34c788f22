# SPDX-License-Identifier: Apache-2.0
"""One verdict for a group: `lockctl health --group`, `lockctl top` and the metrics."""

from __future__ import annotations

import json
import threading
import time
from typing import Any

from harness import twophase
from harness.cell import STEADY, Cell
from harness.group import Group, administrator, look, wait_for_level
from harness.orders import frozen, seal
from harness.outcome import ok
from harness.protection import ADMIN
from harness.sessions import Session
from harness.tap import Threads, case, main, wait_for
from harness.web import metrics

HEALTHY, WEAK, DOWN = range(3)


def health(group: Group, *options: str, **how: Any) -> tuple[int, str]:
    done = group.lockctl(*options, "health", "--group", **how)
    return done.returncode, done.stdout.decode()


def wait_for_verdict(group: Group, status: int, *words: str, **how: Any) -> str:
    def matches() -> str | None:
        code, text = health(group, "--timeout", "4s", **how)
        return text if code == status and all(word in text for word in words) else None

    return str(wait_for(f"the exit status {status} with {words}", matches, 30, every=0.2))


def states(group: Group, **how: Any) -> dict[str, str]:
    verdict = json.loads(health(group, "-o", "json", "--timeout", "4s", **how)[1])
    return {cell["name"]: cell["state"] for cell in verdict["cells"]}


@case("a dead, hanging, restored or replaced cell fails the group",
      seconds=120)
def _() -> None:
    with Group("east", "west", "north") as group:
        group.form()
        east, west, north = group.cells.values()
        everywhere = ",".join(cell.endpoints for cell in group.cells.values())
        text = wait_for_verdict(group, HEALTHY, "north is healthy: 1 voter", "weren't compared")
        assert text.startswith("healthy: group prod, epoch 3, 3 cells\n"), text
        assert not group.json("health", "--group")["acls_compared"]
        assert group.json("health", "--group", principal=ADMIN)["acls_compared"]
        assert not group.json("health", endpoints=everywhere)["problems"]
        assert "only the cell east; for all cells: lockctl health --group" in group.ctl("health")
        assert states(group, endpoints=east.master().local, principal="root")["west"] == "healthy"
        assert health(group, "--only-given", endpoints=everywhere)[0] == HEALTHY
        code, text = health(group, "--only-given")
        assert code == DOWN and text.startswith("unknown") and "--only-given" in text, text
        ok(west.master().lockctl("backup", west.folder / "backup"))

        group.kill("east")
        wait_for_verdict(group, DOWN, "down: group prod", "east is down", endpoints=everywhere)
        plain = ok(west.lockctl("health"))
        assert "can't use the cell east" in plain and "can't finish interrupted" in plain, plain
        assert metrics(west.master())['lockd_group_link_up{other_cell="east"}'] == 0
        assert "east is down" in ok(west.lockctl("top", "--once"))
        code, text = health(group)
        assert code == DOWN and "add the endpoints of its other cells" in text, text
        group.restart_killed()
        wait_for_verdict(group, HEALTHY)
        assert metrics(west.master())['lockd_group_link_up{other_cell="east"}'] == 1

        east.replicas[0].pause()
        wait_for_verdict(group, DOWN, "east is down", "west is healthy", endpoints=everywhere)
        east.replicas[0].resume()

        group.restore("west", west.folder / "backup")
        group.kill("north")
        north.replicas[0].wipe()
        north.start()
        wait_for_level(north)
        wait_for_verdict(group, DOWN, "west is restored", "group add", "north is replaced",
                         principal=ADMIN)
        wait_for("east to meet a stranger", lambda: east.lockctl("health").returncode == WEAK, 20)
        assert states(group, endpoints=everywhere, principal=ADMIN) == {
            "east": "weak", "west": "restored", "north": "replaced"}


@case("without links, what stays unfinished or unequal makes the group weak", seconds=120)
def _() -> None:
    with Group("east", "west", other_cells={"tls": False}) as group:
        group.form()
        east, west = group.cells.values()
        wait_for_verdict(group, WEAK, "the cell east can't use the cell west", "can't finish")
        done = group.lockctl("health")
        assert done.returncode == WEAK and b"has ever confirmed this cell" in done.stdout, done

        name = group.free_name(west, "d")
        group.ctl("mkdir", name)
        with administrator(east) as client:
            east_id = look(client).cell
        seal(east)
        with administrator(east) as client:
            client.call("node.put", name="/ls/local/acl/new", content="bob")
        with frozen(west, east_id, name):
            wait_for_verdict(group, WEAK, "access lists differ", "map is being changed",
                             'to the cell east is unfinished, and has been in the phase "frozen"',
                             principal=ADMIN)
            assert b"is unfinished" in west.lockctl("health").stdout
            assert "\nmove       frozen for " in ok(west.lockctl("status"))
            assert metrics(west.master())["lockd_group_move_oldest_seconds"] >= 5
            page = group.ctl("--timeout", "2s", "top", "--once")
            assert " s  frozen" in page and "west: the cell west can't use" in page, page

        group.ctl("group", "move")
        text = wait_for_verdict(group, WEAK, principal=ADMIN)
        assert not any(word in text for word in ("differ", "being changed", "unfinished")), text


@case("an old reservation is reported with the cell for which it waits")
def _() -> None:
    with Group("east", "west") as group:
        group.form()
        twophase.open_accounts(group)
        twophase.halt_before_decision(group, twophase.puts("1", "east", "west"))
        group.kill("east")
        wait_for_verdict(group, DOWN, "west is weak", "waits for the cell east",
                         endpoints=group["west"].endpoints)


@case("moves, changes of the map and of access lists don't disturb the verdict", seconds=120)
def _() -> None:
    with Group("east", "west") as group:
        group.form()
        group.ctl("mkdir", "web")
        wait_for_verdict(group, HEALTHY, principal=ADMIN)
        done = threading.Event()

        def change() -> None:
            try:
                for turn, cell in enumerate(4 * ["east", "west"]):
                    group.ctl("group", "pin", "web", cell)
                    group.ctl("put", "acl/more", turn, principal=ADMIN)
            finally:
                done.set()

        threads = Threads()
        threads.start(change)
        while not done.is_set():
            code, text = health(group, principal=ADMIN)
            assert code == HEALTHY, text
        threads.join()


def top_with_younger_lock(group: Group, session: Session, name: str) -> str:
    """Acquires the lock, and returns a page on which it is younger than all earlier locks.  The
    cells report ages at different times, so those locks must be older than the whole query."""
    since = time.monotonic()
    while True:
        began = time.monotonic()
        token = session.acquire(name)
        page: str = group.ctl("top", "--once")
        if began - since > 2 * (time.monotonic() - began):
            return page
        session.release(name, token)


@case("top lists the locks of all cells, and a weak cell makes the group weak")
def _() -> None:
    with Group("east", count=3, **STEADY) as group:
        group.count = 1
        group.new_cell("west")
        group.form()
        names = {name: group.free_name(cell, name) for name, cell in group.cells.items()}
        sessions = [Session(group[cell].addresses, lease_ms=60000) for cell in ("west", "east")]
        for name in names.values():
            group.ctl("put", name, "")
        sessions[0].acquire(f"/ls/prod/{names['west']}")
        page = top_with_younger_lock(group, sessions[1], f"/ls/prod/{names['east']}")
        assert 0 < page.index(f"/ls/prod/{names['west']}") < page.index(f"/ls/prod/{names['east']}")
        cells = group.json("top", "--once")["group"]["cells"]
        assert {cell["name"]: cell["overview"]["held"][0]["name"] for cell in cells} == {
            cell: f"/ls/prod/{name}" for cell, name in names.items()}
        for session in sessions:
            session.close_connection()

        follower = group.root.followers()[0]
        wait_for_verdict(group, HEALTHY, endpoints=follower.client)
        follower.kill()
        wait_for_verdict(group, WEAK, "east is weak", f"  replica {follower.number} at ",
                         endpoints=group["west"].endpoints)

        # A replica without a master still has the map.
        group.root.followers()[0].kill()
        wait_for_verdict(group, DOWN, "east is down: no master serves", "west is healthy")


@case("on a plain cell, --group gives the cell's verdict")
def _() -> None:
    with Cell(1) as cell:
        cell.start()
        assert ok(cell.lockctl("health", "--group")) == (ok(cell.lockctl("health"))
                                                         + "the cell is in no group\n")
        assert (ok(cell.lockctl("-o", "json", "health", "--group"))
                == ok(cell.lockctl("-o", "json", "health")))


main()

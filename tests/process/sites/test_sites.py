# SPDX-License-Identifier: Apache-2.0
"""A far site with a read replica, as docs/operating/sites.md describes it."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterator

from harness import forwarding
from harness.cell import STEADY
from harness.group import Group
from harness.manual import blocks, section
from harness.outcome import ok
from harness.programs import BUILD, LOCKCTL, run
from harness.scenarios import needs_package
from harness.tap import Skip, case, main, wait_for
from sites.two_sites import (FAR, MAIN, Machine, Program, SiteCell, Sites, enter_namespaces, gets,
                             two_sites)

ISOLATED = enter_namespaces()


def example(heading: str, language: str = "sh") -> str:
    return blocks(section("operating/sites.md", heading), language)[0]


@contextlib.contextmanager
def far_site() -> Iterator[tuple[Sites, SiteCell, Machine]]:
    needs_package()
    if not ISOLATED:
        raise Skip("there are no network namespaces; they need root, ip and nft")
    with two_sites(round_trip_ms=40) as sites:
        cell = sites.start_cell("a")
        near = cell.far_machine()
        ok(cell.root("member", "add", "--read-replica", near.number, near.peer))
        cell.join(near)
        ok(cell.lockctl("put", "motd", "hello"))
        cell.wait_caught_up(near)
        yield sites, cell, near


@case("a lock holder at the far site reads locally, and at the master while it can't", seconds=90)
def _() -> None:
    with far_site() as (sites, cell, near):
        master = cell.master()
        for style in ("asyncio", "threads"):
            program = sites.program(FAR, f"{near.client},{master.client}", style)
            program("lock", style)
            program.await_reads_at(near, "motd")
            before = gets(near)
            for number in range(3):
                program("put", "own", f"{style} {number}")
                assert program("get", "own", "sequential") == f"{style} {number}"
            assert gets(near) > before

        before = gets(near)
        at_main_site = sites.program(MAIN, cell.endpoints)
        at_main_site("put", "motd", "hello")
        for _ in range(10):
            assert at_main_site("get", "motd", "stale") == "hello"
        assert gets(near) == before

        near.kill()
        assert program("get", "motd", "stale") == "hello"
        near.start()
        program.await_reads_at(near, "motd")

        sites.cut(near.name)
        program("put", "motd", "changed")
        wait_for("an old state", lambda: near.status()["age_ms"] > 1000)
        assert program("get", "motd", "stale", 1.0) == "changed"
        assert program("get", "motd", "sequential") == "changed"
        sites.connect()
        program.await_reads_at(near, "motd")

        source = example("Read locally", "python").replace("10.9.0.4:7400", near.client)
        assert ok(run(*sites.network.enter(FAR), "env", f"PYTHONPATH={BUILD}/libclient/python",
                      sys.executable, "-c", source)) == "changed\n"

        ok(cell.root("member", "promote", near.number))
        wait_for("its vote", lambda: b"4 voters" in cell.lockctl("health").stdout, 30, every=0.2)


@case("the main site is lost: reads continue, and the read replica becomes a cell", seconds=90)
def _() -> None:
    with far_site() as (sites, cell, near):
        program = sites.program(FAR, near.client)
        token = program("lock", "job")
        program("put", "motd", "precious")
        program.await_reads_at(near, "motd")
        assert program("get", "motd", "sequential") == "precious"
        wait_for("its disk", lambda: all(
            member["behind"] == 0 for member in cell.master().status()["members"]))

        sites.cut()
        ok(cell.lockctl("put", "late", "x", endpoints=cell.master().client))
        for voter in cell.replicas[:3]:
            voter.kill()
        before = gets(near)
        for level in ("stale", "sequential"):
            assert program("get", "motd", level) == "precious"
        assert gets(near) >= before + 2 and not near.status()["serving"]

        assert near.terminate() == 0
        _, recover, _ = example("When the main site is lost").splitlines()
        ok(near.lockd(*recover.split()[1:-2]))  # Without the program and its --config.
        near.start()
        program("put", "after", "the program continues")
        assert program("get", "after", "sequential") == "the program continues"
        far = (*sites.network.enter(FAR), LOCKCTL, "--endpoints", near.client)
        assert ok(run(*far, "get", "motd")) == "precious"
        assert run(*far, "get", "late").returncode == 66
        assert near.status()["revision"] > token


@case("in a group, each cell's reads go to its read replica", seconds=90)
def _() -> None:
    needs_package()
    with Group("east", "west", **STEADY) as group:
        group.form()
        near = {}
        for name, cell in group.cells.items():
            forwarding.await_followers(cell)
            group.ctl("put", f"in-{name}", name)
            group.ctl("group", "move", f"in-{name}", name)
            replica = cell.new_replica(2)
            ok(cell.root("member", "add", "--read-replica", 2, replica.peer))
            near[name] = cell.join(replica)
        with contextlib.closing(Program(",".join(r.client for r in near.values()))) as program:
            for name, replica in near.items():
                program("put", f"in-{name}", "new")
                program.await_reads_at(replica, f"in-{name}")
                assert program("get", f"in-{name}", "sequential") == "new"
            group.ctl("group", "move", "in-east", "west")
            program("put", "in-east", "moved")
            assert program("get", "in-east", "sequential") == "moved"
            program.await_reads_at(near["west"], "in-east")


main()

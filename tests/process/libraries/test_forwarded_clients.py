# SPDX-License-Identifier: Apache-2.0
"""lockctl, Python and a group's masters work where no advertised address leads to a replica."""

from __future__ import annotations

import contextlib
import json
import socket
import sys
from collections.abc import Iterator
from typing import Any

from harness.cell import FIRM, LOCKCTL, SANITIZED, Cell, Replica, run
from harness.forwarding import await_followers, links, refusal, start
from harness.group import Group
from harness.outcome import ok
from harness.tap import Skip, case, main

PACKAGE = LOCKCTL.parents[1] / "libclient" / "python"

# Arguments: an endpoint, and a command that transfers the mastership.
PROGRAM = """
import asyncio, concurrent.futures, subprocess, sys
import lockd, lockd.aio

def write(cell, name, transfer):
    count = 0
    while count < 20 or transfer.poll() is None:
        count += 1
        cell.put(name, str(count))
    assert cell.get(name).text == str(count)

with lockd.connect(sys.argv[1]) as cell, cell.lock("held"):
    with subprocess.Popen(sys.argv[2:]) as transfer:
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda n: write(cell, f"file{n}", transfer), range(4)))
    assert transfer.returncode == 0

async def main():
    async with lockd.aio.connect(sys.argv[1]) as cell, cell.lock("held"):
        await asyncio.gather(*(cell.put(f"file{n}", "last") for n in range(4)))

asyncio.run(main())
"""


@contextlib.contextmanager
def hidden(*cells: Cell) -> Iterator[None]:
    """Makes the replicas advertise ports that accept connections and never answer."""
    with contextlib.ExitStack() as stack:
        for replica in (replica for cell in cells for replica in cell.replicas):
            silent = stack.enter_context(socket.create_server((replica.host, 0)))
            replica.write_config(advertise="{}:{}".format(*silent.getsockname()), http=replica.http)
        yield


def through(replica: Replica, *arguments: str) -> str:
    return ok(replica.cell.lockctl(*arguments, endpoints=replica.client))


def free_name(cell: Cell) -> str:
    """Like Group.free_name(), which would follow the advertised addresses."""
    with cell.master().connect() as c:
        return next(name for name in (f"file{n}" for n in range(1000))
                    if refusal(c, "node.stat", name=f"/ls/local/{name}").name == "no_node")


for shape, options in {"plain": {"plain": True}, "protected": {}}.items():

    @case(f"{shape}: lockctl and Python work through a follower, also during a transfer")
    def _(options: dict[str, Any] = options) -> None:
        with Cell(**options, **FIRM) as cell, hidden(cell):
            master, follower = start(cell)
            through(follower, "put", "motd", "hello")
            through(follower, "lock", "job", "--", "true")
            assert through(follower, "get", "motd").strip() == "hello"
            if SANITIZED or not any(PACKAGE.glob("lockd/_native*.so")):
                raise Skip("the Python package can't be loaded")
            other = next(r for r in cell.followers() if r is not follower)
            address = follower.client if cell.plain else master.local
            transfer = ("env", "-u", "LOCKD_CREDENTIAL_FILE", LOCKCTL, "--endpoints", address,
                        "transfer", str(other.number))
            ok(run("env", f"PYTHONPATH={PACKAGE}", sys.executable, "-c", PROGRAM, follower.client,
                   *transfer, identity=cell.identity()))
            assert cell.master() is other
            assert through(follower, "get", "file3").strip() == "last"


@case("a group works if its map and its client name only followers")
def _() -> None:
    with Group("a", "b", count=3, **FIRM) as group, hidden(group["a"], group["b"]):
        group.start()
        for cell in group.cells.values():
            await_followers(cell)
        entry, far = (cell.followers()[0] for cell in group.cells.values())
        group.ctl("group", "create", group.name, "--advertise", entry.client,
                  endpoints=entry.client)
        group.ctl("group", "add", far.client, "--advertise", far.client, endpoints=entry.client)
        names = [free_name(cell) for cell in group.cells.values()]
        writes = [{"op": "put", "name": name, "content": "both"} for name in names]
        script = json.dumps({"then": writes}).encode()
        ok(group.lockctl("txn", stdin=script, endpoints=entry.client))
        assert [through(entry, "get", name).strip() for name in names] == ["both", "both"]
        assert links(entry) + links(far) > 0, "no master's connection is forwarded"


main()

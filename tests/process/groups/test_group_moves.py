# SPDX-License-Identifier: Apache-2.0
"""Moves that are hard: of large directories, of files that expire, and to a cell that dies."""

from __future__ import annotations

import base64
import contextlib
import re
import select
import shutil
import socket
import struct
import time

from harness.cell import PREVIOUS, SANITIZED, Cell
from harness.console import Visitor, without_certificate
from harness.disk import mount_small, unmount
from harness.gate import Gate
from harness.group import IDLE, Group, administrator, look, wait_for_level
from harness.holding import ended, lockctl, wait_claims
from harness.phases import stop_at
from harness.protection import ADMIN
from harness.rpc import RpcError, parse_address
from harness.sessions import Session
from harness.tap import PATIENCE, Skip, case, main, wait_for
from harness.web import get

TRY_AGAIN = 75
LEVEL_LARGE = 14  # From 12 on, a large directory moves; from 14 on, the source checks it again.
LIMIT_MIB = 128
EXPECT, PIECE = 12, 13  # enum group_step of lease/api/group_order.h.
VERDICT, INCOMING_TICKET = 1, 130  # Offsets in an encoded group_report.
STAND_IN_AFTER_S, EXPECTS_S = 2, 10  # See lockd/http/stand_in.h.
FILES, BATCH = 20100, 100  # Just above GROUP_MIGRATION_NODES_MAX,
CONTENT = "x" * 330        # and above GROUP_MIGRATION_BYTES_MAX.


def directory_in(group: Group, cell: Cell, files: int = 0) -> str:
    """Makes a top-level directory in this cell, and returns its name."""
    top = group.free_name(cell, "top")
    group.ctl("mkdir", top)
    with cell.client() as client:
        for first in range(0, files, BATCH):
            client.call("node.txn", then=[
                {"op": "put", "name": f"/ls/local/{top}/{number}", "content": CONTENT}
                for number in range(first, first + BATCH)])
    return top


def fill(cell: Cell, top: str, numbers: range) -> None:
    """Writes a file of 256 KiB for each number."""
    with cell.client() as client:
        for number in numbers:
            client.call("node.put", name=f"/ls/local/{top}/{number}", content="x" * 262144)


def limit_memory(cell: Cell) -> None:
    if SANITIZED:
        raise Skip("a sanitizer keeps freed memory")
    cell.settings["memory_limit_mib"] = LIMIT_MIB
    cell.replicas[0].write_config()


def form(group: Group) -> None:
    group.form()
    for cell in group.cells.values():
        wait_for(f"level {LEVEL_LARGE}",
                 lambda cell=cell: cell.master().status()["level"] >= LEVEL_LARGE, 20)


def refusal(group: Group, *arguments: str) -> str:
    done = group.lockctl("group", *arguments)
    assert done.returncode == TRY_AGAIN, done
    return done.stderr.decode()


@case("a large directory moves with the pause that the refusal names, and keeps its locks",
      seconds=120)
def _() -> None:
    with Group("east", "west") as group:
        form(group)
        top = directory_in(group, group["west"], FILES)
        lease = f"{6 * PATIENCE}s"  # lockctl gives the lock up if the cell stalls for longer.
        with lockctl(group.root, "lock", "--lease", lease, f"{top}/0") as holder:
            holder.stdout.readline()
            text = refusal(group, "remove", "west")
            assert f"with {FILES + 1} nodes and 9 MiB" in text, text
            assert re.search(r"repeat the command with --max-pause \d+s", text), text
            group.ctl("group", "remove", "west", "--max-pause", "5m", timeout=90)
            wait_claims(group["east"], f"{top}/0", held=1, waiting=0)
        group.kill()
        group.restart_killed()
        assert group.owner(top) is group["east"]
        assert group.ctl("get", f"{top}/{FILES - 1}") == CONTENT


@case("a large directory moves neither from nor to a cell of an older level", seconds=120)
def _() -> None:
    with Group("east", "west") as group:
        group["west"].start(binary=PREVIOUS.with_name("lockd-before-acl-copies"))
        wait_for_level(group["west"])
        group.form()
        for source, target in (("east", "west"), ("west", "east")):
            top = directory_in(group, group[source], FILES)
            assert "while west has replicas of an older release" in refusal(
                group, "move", top, target, "--max-pause", "5m")
        large_freeze = struct.pack(">BB48xBI", 1, 11, 1, len(top)) + top.encode() + bytes(4)
        with administrator(group["west"]) as client:
            try:
                client.call("group.order", content_base64=base64.b64encode(large_freeze).decode())
                raise AssertionError("the master has proposed the order")
            except RpcError as error:
                assert error.name == "not_possible", error


@case("/livez succeeds in a stall that a move may have caused, but not in a later hang", seconds=90)
def _() -> None:
    with Group("east", "west") as group:
        form(group)
        top = directory_in(group, group["east"])
        replica, gate = group["west"].replicas[0], Gate(group["west"].folder)
        replica.kill()
        replica.write_config(http={"listen": replica.http, "tls": True})
        replica.start(under=gate.command)
        group.ctl("group", "move", top, "west")
        gate.close("poll")
        gate.wait()
        assert get(replica, "/livez")[::2] == (200, "ok\n")
        assert Visitor(replica, without_certificate()).get("/livez").body == b"ok\n"
        page = get(replica, "/readyz")
        assert page.status == 503 and "moving a large directory" in page.text, page
        gate.open()
        wait_for("the loop's own answer", lambda: get(replica, "/readyz").status == 200)

        def hang_is_unanswered() -> bool:
            time.sleep(EXPECTS_S + 1)  # A busy machine stretches the period.
            gate.close("poll")
            gate.wait()
            with socket.create_connection(parse_address(replica.http)) as probe:
                probe.sendall(b"GET /livez HTTP/1.0\r\n\r\n")
                is_answered = select.select([probe], [], [], 2 * STAND_IN_AFTER_S)[0]
            gate.open()
            return not is_answered

        wait_for("a hang without an answer", hang_is_unanswered, 15)
        assert replica.terminate() == 0


@case("a file expires although its directory keeps moving")
def _() -> None:
    with Group("east", "west") as group:
        form(group)
        top = directory_in(group, group["east"])
        begin = time.monotonic()
        group.ctl("put", "--ttl", "2s", f"{top}/timed", "x")

        def is_gone() -> bool:
            group.ctl("group", "move", top, group.other(top).name)
            return group.answer(group.owner(top), f"{top}/timed") == "no_node"

        wait_for("the file to expire", is_gone, 15, every=0.3)
        assert time.monotonic() - begin >= 2


@case("free locks can be taken while lockctl waits for a destination that has died", seconds=90)
def _() -> None:
    with Group("east", "west") as group:
        form(group)
        east = group["east"]
        top = directory_in(group, east)
        holder = Session(east.addresses, lease_ms=60000)  # It never binds.
        token = holder.acquire(f"/ls/local/{top}/held")
        with administrator(east) as client, lockctl(
                east, "--timeout", "60s", "group", "move", top, "west", principal=ADMIN) as mover:
            wait_for("the announcement", lambda: look(client).announced_to != 0, 20)
            group.kill("west")
            group.ctl("lock", f"{top}/free", "--", "true", timeout=20)
            assert mover.poll() is None
            holder.release(f"/ls/local/{top}/held", token)
            group.restart_killed()
            assert "west doesn't answer" in ended(mover, 0)[1]
        assert group.owner(top) is group["west"]
        holder.close_connection()


@case("writes resume when lockctl dies during a long pause", seconds=90)
def _() -> None:
    with Group("east", "west") as group:
        form(group)
        top = directory_in(group, group["east"], FILES)
        with lockctl(group.root, "group", "move", top, "west", "--max-pause", "1h",
                     principal=ADMIN) as mover:
            assert stop_at(group, mover, "frozen").phase == "frozen"
        group.ctl("--timeout", "20s", "put", f"{top}/0", "resumed")
        with administrator(group["east"]) as client:
            assert look(client).outgoing == IDLE


@case("a large directory stays if the destination lacks the memory for it", seconds=90)
def _() -> None:
    with Group("east", "west") as group:
        group["west"].settings["memory_limit_mib"] = 256
        group["west"].replicas[0].write_config()
        form(group)
        top = directory_in(group, group["east"])
        fill(group["east"], top, range(256))
        text = refusal(group, "move", top, "west", "--max-pause", "5m")
        assert "MiB of memory in each replica of west" in text, text


@case("a large directory stays if it outgrows the memory while the move waits", seconds=120)
def _() -> None:
    with Group("east", "west") as group:
        east = group["east"]
        limit_memory(east)
        form(group)
        top = directory_in(group, east)
        holder = Session(east.addresses, lease_ms=60000)  # It never binds.
        token = holder.acquire(f"/ls/local/{top}/held")
        fill(east, top, range(33))
        with lockctl(east, "group", "move", top, "west", "--max-pause", "5m",
                     principal=ADMIN) as mover:
            while b"its writes pause while it moves" not in (line := mover.stderr.readline()):
                assert line
            fill(east, top, range(33, LIMIT_MIB))  # A quarter of the limit.
            holder.release(f"/ls/local/{top}/held", token)
            text = ended(mover, TRY_AGAIN)[1]
        assert "MiB of memory in each replica of east" in text, text


def assert_refuses_a_payload(group: Group, pieces: int, cause: str) -> None:
    top = directory_in(group, group["east"]).encode()
    with administrator(group["east"]) as east, administrator(group["west"]) as west:
        source, target = look(east), look(west)

        def order(step: int, amount: int, ticket: int = 0, data: bytes = b"") -> bytes:
            encoded = (struct.pack(">BB6QBI", 1, step, target.cell, source.cell, 1, amount,
                                   ticket, 1, 1, len(top))
                       + top + struct.pack(">I", len(data)) + data)
            result = west.connection.call("group.order", timeout=10 * PATIENCE,
                                          content_base64=base64.b64encode(encoded).decode())
            return (result["content"].encode() if "content" in result
                    else base64.b64decode(result["content_base64"]))

        def is_refused() -> bool:
            ticket, = struct.unpack_from(">Q", order(EXPECT, target.epoch), INCOMING_TICKET)
            for piece in range(pieces):
                try:
                    if order(PIECE, piece, ticket, bytes(262144))[VERDICT] != 0:
                        return False  # A busy machine made the transfer look abandoned.
                except RpcError as error:
                    assert error.name == "overloaded" and cause in error.message, error
                    return True
            raise AssertionError("the cell has accepted all pieces")

        wait_for("a piece to be refused", is_refused, 90)


@case("a cell accepts no more of a payload than it could unpack", seconds=120)
def _() -> None:
    with Group("east", "west") as group:
        limit_memory(group["west"])
        form(group)
        assert_refuses_a_payload(group, 3 * LIMIT_MIB // 2, "memory")  # 3/8 of the limit.


@case("a cell accepts no more of a payload than its disks could unpack", seconds=120)
def _() -> None:
    with contextlib.ExitStack() as stack, Group("east", "west") as group:
        west = group["west"]
        stack.callback(shutil.rmtree, west.folder, ignore_errors=True)
        mount_small(west.replicas[0].folder, mib=400)
        stack.callback(unmount, west.replicas[0].folder)
        west.replicas[0].init()
        west.replicas[0].start()
        form(group)
        assert_refuses_a_payload(group, 400, "nearly full")  # A quarter of the disk.


main()

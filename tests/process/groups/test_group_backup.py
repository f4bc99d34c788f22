# SPDX-License-Identifier: Apache-2.0
"""`lockctl backup --group`, and the restore of its files beside the live group."""

from __future__ import annotations

import base64
import contextlib
import itertools
import json
import pathlib
import random
import select
import shutil
import socket
import sqlite3
import struct
import threading
from collections.abc import Iterator

from harness import twophase
from harness.cell import Cell
from harness.group import Group, wait_for_level
from harness.outcome import fails, ok
from harness.programs import BUILD
from harness.protection import ADMIN, certificate
from harness.rpc import RpcError
from harness.tap import Threads, case, main, wait_for
from harness.user import give_away

OTHER, USAGE, CONFLICT, NO_NODE, UNAVAILABLE, DENIED = 1, 64, 65, 66, 69, 77
GROUP_HOLD = 23  # enum group_step of lease/api/group_order.h.
CELLS = ("east", "west", "north")
ACCOUNTS = [f"bank{number}/cash" for number in range(6)]
TOTAL = 1000 * len(ACCOUNTS)


def back_up(group: Group, folder: pathlib.Path, *options: str) -> dict:
    return json.loads(ok(group.root.admin("--timeout", "40s", "-o", "json", "backup", "--group",
                                          *options, folder, timeout=90)))


def saved_accounts(folder: pathlib.Path) -> list[tuple[str, int]]:
    rows = []
    for file in folder.iterdir():
        with contextlib.closing(sqlite3.connect(file)) as db:
            rows += db.execute("SELECT path, content FROM nodes WHERE path LIKE '%/cash'")
    return sorted((path, int(content)) for path, content in rows)


def leftovers(folder: pathlib.Path) -> list[pathlib.Path]:
    return list(folder.parent.glob(folder.name + "*"))


class Traffic:
    """Transfers between the accounts, and moves of their directories."""

    def __init__(self, group: Group) -> None:
        self.group, self.stopped = group, threading.Event()
        self.transfers = self.moves = 0

    def transfer(self, accounts: list[str]) -> None:
        """No other thread uses these accounts."""
        balances = dict.fromkeys(accounts, 1000)
        while not self.stopped.is_set():
            payer, payee = random.sample(accounts, 2)
            amount = random.randrange(1, 100)
            balances[payer] -= amount
            balances[payee] += amount
            self.group.ctl("--timeout", "40s", "put", "--", f"/ls/prod/{payer}",
                           str(balances[payer]), f"/ls/prod/{payee}", str(balances[payee]),
                           timeout=60)
            self.transfers += 1

    def move(self) -> None:
        for number in itertools.count():
            if self.stopped.is_set():
                return
            self.group.ctl("--timeout", "40s", "group", "move", f"bank{number % 5}",
                           random.choice(CELLS), timeout=60)
            self.moves += 1

    def wait_for_more(self) -> None:
        transfers, moves = self.transfers, self.moves
        wait_for("transfers and moves",
                 lambda: self.transfers > transfers + 3 and self.moves > moves + 1, 15)


@contextlib.contextmanager
def traffic_in(group: Group) -> Iterator[Traffic]:
    traffic, threads = Traffic(group), Threads()
    threads.start(traffic.transfer, ACCOUNTS[:3])
    threads.start(traffic.transfer, ACCOUNTS[3:])
    threads.start(traffic.move)
    try:
        yield traffic
    finally:
        traffic.stopped.set()
        threads.join()


def restore(cell: Cell, folder: pathlib.Path) -> None:
    file = pathlib.Path(shutil.copy(folder / f"{cell.name}.backup", cell.folder))
    give_away(BUILD, file)
    assert "one cell of the group backup" in ok(cell.replicas[0].lockd("restore", file))
    cell.replicas[0].start()
    wait_for_level(cell)


@contextlib.contextmanager
def nobody_calls(group: Group) -> Iterator[None]:
    """Stops the group, and listens at its addresses."""
    group.kill()
    with contextlib.ExitStack() as stack:
        addresses = [address.rsplit(":", 1) for cell in group.cells.values()
                     for replica in cell.replicas for address in (replica.address(), replica.peer)]
        listeners = [stack.enter_context(socket.create_server((host, int(port))))
                     for host, port in addresses]
        yield
        assert not select.select(listeners, [], [], 0)[0], "the copy has contacted the group"


def check_wrong_sets(live: Group, copy: Group, stranger: Cell) -> None:
    """Neither a part of a backup, nor a mix of two, nor a mix with live cells forms a group."""
    def refusal(entry: Cell, *cells: Cell) -> str:
        done = entry.admin("group", "add", "--no-survivor", *(cell.endpoints for cell in cells))
        fails(CONFLICT, done)
        return done.stderr.decode()

    east, west, north = copy.cells.values()
    assert "north of the group backup is missing" in refusal(east, east, west)
    assert "same group backup" in refusal(east, east, west, stranger)
    assert "same group backup" in refusal(stranger, east, west, stranger)
    assert "same group backup" in refusal(east, live["north"], east, west)
    assert "still answers" in refusal(live.root, east, west, north)
    fails(CONFLICT, east.admin("backup", "--group", east.folder / "again"))


@case("backups during transfers and moves are whole, and a restored one contacts no live cell",
      seconds=240)
def _() -> None:
    with Group(*CELLS) as live, Group(*CELLS) as copy, Cell(1, "north") as stranger:
        live.form()
        for account in ACCOUNTS:
            live.ctl("mkdir", account.split("/")[0])
            live.ctl("put", account, "1000")
        for number in range(3):  # So that a snapshot has several pieces.
            live.ctl("put", f"bank5/large{number}", "-", stdin=bytes(200_000))
        folders = [live.root.folder / f"backup{number}" for number in range(4)]
        with traffic_in(live) as traffic:
            for folder in folders:
                traffic.wait_for_more()
                back_up(live, folder)
                saved = saved_accounts(folder)
                assert [path for path, _ in saved] == ACCOUNTS, saved
                assert sum(balance for _, balance in saved) == TOTAL, saved
                if folder is folders[1]:
                    restore(stranger, folders[0])
                    for cell in copy.cells.values():
                        restore(cell, folder)
            check_wrong_sets(live, copy, stranger)
            traffic.wait_for_more()

        with nobody_calls(live):
            for cell in copy.cells.values():
                cell.replicas[0].kill()
            copy.restart_killed()
            assert "/dev/null/backup-" in ok(copy.root.admin("get", ".group"))
            for account in ACCOUNTS[:3]:
                assert copy.root.admin("--timeout", "1s", "get", account).returncode != 0
            for command in (("ls",), ("health",), ("group", "move")):
                copy.root.admin("--timeout", "1s", *command)
            for command in (("group", "show"), ("health", "--group")):
                advice = copy.root.admin(*command).stdout.decode()
                assert "name them in one command" in advice and "--lost" not in advice, advice
            ok(copy.root.admin("group", "add", *(cell.endpoints for cell in copy.cells.values()),
                               timeout=150))
            assert [(name, int(copy.ctl("get", name))) for name in ACCOUNTS] == \
                saved_accounts(folders[1])
            copy.ctl("put", *(word for name in ACCOUNTS for word in (f"/ls/prod/{name}", "0")))
            copy.ctl("lock", "bank0/lock", "--", "true")
            back_up(copy, copy.root.folder / "again")


def check_verify(group: Group, good: pathlib.Path, other: pathlib.Path) -> None:
    def refusal() -> str:
        done = group.lockctl("backup", "--group", "--verify", good, other)
        fails(CONFLICT, done)
        return done.stderr.decode()

    assert "the group prod, epoch 2, 2 cells" in group.ctl("backup", "--group", "--verify", good)
    assert b"--group --verify" in group.lockctl("backup", "--verify", good / "east.backup").stderr
    shutil.copy(good / "west.backup", other)
    assert "different group backup" in refusal()
    done = group["west"].admin("backup", other / "west.backup")
    assert ok(done) and b"one of the 2 cells of the group prod" in done.stderr, done
    assert (other / "west.backup-replaced-1").read_bytes() == (good / "west.backup").read_bytes()
    assert "a single cell" in refusal()
    (other / "west.backup").unlink()
    assert "lacks the cell west" in refusal()
    (other / "east.backup").unlink()
    assert "isn't a group backup" in refusal()
    fails(NO_NODE, group.lockctl("backup", "--group", "--verify", other / "missing"))


def check_keep(group: Group, folder: pathlib.Path) -> None:
    (folder / ".lockctl-unfinished.abcdef").mkdir(parents=True)
    (folder / ".lockctl-unfinished.abcdef/east.backup.abcdef").touch()
    made = [back_up(group, folder, "--keep", "2")["directory"] for _ in range(3)]
    assert sorted(map(str, folder.iterdir())) == made[1:], made
    group.ctl("backup", "--group", "--verify", *made[1:])

    compressed, shared = map(pathlib.Path, made[1:])
    (compressed / "east.backup").rename(compressed / "east.backup.gz")
    (compressed / "west.backup.sha256").touch()
    ok(group.root.admin("backup", shared / "east.backup.mine"))
    (shared / "notes.backup.txt").touch()
    newest = back_up(group, folder, "--keep", "1")["directory"]
    assert sorted(map(str, folder.iterdir())) == [str(shared), newest]
    assert {file.name for file in shared.iterdir()} == {"east.backup.mine", "notes.backup.txt"}


def check_hold(group: Group) -> None:
    """The hold of a backup that has died pauses only cross-cell transactions, and expires."""
    cell, txn = int(group.root.master().status()["cell_id"], 16), twophase.puts("1", *group.cells)
    twophase.call(group.root, "node.txn", **txn)
    hold = struct.pack(">BBQ16xQ16xB8x", 1, GROUP_HOLD, cell, 2**64 - 1, 1)

    def is_paused() -> bool:
        admin.read("group.query", content_base64=base64.b64encode(hold).decode())
        user.call("node.put", name="/ls/prod/east/other", content="x")
        try:
            user.call("node.txn", **txn)
        except RpcError as error:
            return error.name == "paused"
        return False

    with group.root.client(ADMIN) as admin, group.root.client() as user:
        twophase.wait_until_idle(group)
        assert is_paused()
    group.ctl("--timeout", "30s", "put", twophase.balance("east"), "2", twophase.balance("west"),
              "2", timeout=40)


@case("a group backup is verified and kept as a whole, and a failed one leaves nothing")
def _() -> None:
    with Group("east", "west") as group:
        first, second, failed = (group.root.folder / name for name in ("one", "two", "failed"))
        group.start()
        fails(NO_NODE, group.root.admin("backup", "--group", failed))
        group.form()
        twophase.open_accounts(group)
        assert [cell["cell"] for cell in back_up(group, first)["cells"]] == ["east", "west"]
        assert all("backup_ms_ago" in cell.master().status() for cell in group.cells.values())
        back_up(group, second)
        check_verify(group, first, second)
        check_keep(group, group.root.folder / "kept")
        check_hold(group)

        fails(OTHER, group.root.admin("backup", "--group", first))
        for wrong in (("-",), (), (failed, failed), ("--record", failed)):
            fails(USAGE, group.root.admin("backup", "--group", *wrong))
        fails(DENIED, group.lockctl("backup", "--group", failed))
        group.kill("west")
        done = group.root.admin("--timeout", "1s", "backup", "--group", failed)
        fails(UNAVAILABLE, done)
        assert b"the cell west has no master" in done.stderr and not leftovers(failed), done


@case("--keep spares the last backup of a cell that has left the group")
def _() -> None:
    with Group("east", "west") as group:
        group.start()
        group.form()
        folder = group.root.folder / "kept"
        last = [back_up(group, folder, "--keep", "2")["directory"] for _ in range(2)][-1]
        ok(group.root.admin("group", "remove", "west", timeout=90))
        newest = [back_up(group, folder, "--keep", "1")["directory"] for _ in range(2)][-1]
        assert sorted(map(str, folder.iterdir())) == [last, newest]
        group.ctl("backup", "--group", "--verify", last)
        done = group.root.admin("backup", "--group", "--keep", "1", folder)
        assert ok(done) and pathlib.Path(last).name in done.stderr.decode(), done


@case("an operator who is no administrator saves a group through a follower")
def _() -> None:
    certificate("keeper")
    with Group("east", "west", count=3, operators="keepers") as group:
        group.start()
        ok(group.root.admin("put", "acl/keepers", "keeper"))
        group.form()
        follower, folder = group["west"].followers()[0], group.root.folder / "saved"
        fails(DENIED, group.lockctl("backup", "--group", folder, principal=ADMIN))
        ok(group.lockctl("backup", "--group", folder, principal="keeper",
                         endpoints=follower.address()))
        group.ctl("backup", "--group", "--verify", folder)


main()

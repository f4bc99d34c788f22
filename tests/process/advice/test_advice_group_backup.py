# SPDX-License-Identifier: Apache-2.0
"""The advice of `lockctl backup --group` works, and a refusal shows its cause."""

from __future__ import annotations

import base64
import json
import re
import struct
import time
from collections.abc import Callable

from harness import protection, twophase
from harness.advice import command, obey, told
from harness.cell import Cell
from harness.certificates import Authority
from harness.group import Group, restart_unlinked
from harness.line_proxy import LineProxy
from harness.outcome import fails, ok
from harness.phases import stop_at
from harness.program import Program
from harness.programs import BUILD, LOCKCTL
from harness.protection import ADMIN
from harness.tap import case, main, wait_for

OTHER, CONFLICT, NO_NODE, UNAVAILABLE, AGAIN, DENIED = 1, 65, 66, 69, 75, 77
NEXT = BUILD / "tests/process/lockd-next"
# Offsets in an encoded group_report, which ends with a group_activity.
EPOCH, NUMBER, TABLES_SLOT = 12, -32, -8


def saves(group: Group, folder: str, options: str = "") -> None:
    ok(obey(f"lockctl --timeout 40s {options} backup --group {folder}", group.root))
    assert "is intact" in ok(obey(f"lockctl backup --group --verify {folder}", group.root))


def refusal(group: Group, options: str = "") -> Callable[[], str]:
    """Tries a backup that must fail.  On a busy machine, a passing reason can hide the real one."""
    def attempt() -> str:
        done = obey(f"lockctl --timeout 1s {options} backup --group failed", group.root)
        assert done.returncode != 0 and not list(group.root.folder.glob("failed*")), done
        return done.stderr.decode()

    return attempt


@case("the advice about single cells, files and folders leads to a whole group backup")
def _() -> None:
    with Group("east", "west") as group:
        group.start()
        east = group.root
        said = told(fails(NO_NODE, obey("lockctl backup --group one", east)),
                    "isn't in a group; to save it: lockctl backup")
        ok(obey(command(said, "lockctl backup", FILE="alone"), east))
        group.form()

        said = told(obey("lockctl backup f", east), "to save all of them consistently")
        ok(obey(command(said, "lockctl backup", DIRECTORY="one"), east))
        said = told(obey("lockctl backup --verify one/east.backup", east), "to check all of it")
        verify = command(said, "lockctl backup", DIRECTORY="one")
        assert "2 cells" in ok(obey(verify, east))

        said = told(obey("lockctl backup one/east.backup", east), "rename it back to use that")
        fails(CONFLICT, obey(verify, east))
        ok(obey(f"mv {re.search(r'one/[^:]*', said)[0]} one/east.backup; {verify}", east))

        told(fails(OTHER, obey("lockctl backup --group one", east)), "it exists; give a new name")
        saves(group, "two")
        ok(obey("lockctl backup --group one --keep 2", east))
        told(fails(OTHER, obey("lockctl backup --group new/one", east)), "create its parent first")
        (east.folder / "new").mkdir()
        saves(group, "new/one")

        keep = "lockctl backup --group --keep 1 kept"
        ok(obey(f"{keep}; lockctl group remove west", east))
        said = told(obey(keep, east), "move or delete it when you don't need")
        done = obey(f"mv kept/{re.search(r'prod[.][^:]*', said)[0]} archive; {keep}", east)
        assert ok(done) and not done.stderr, done


@case("the backup of a cell that is newer than lockctl is restored by the cell's lockd")
def _() -> None:
    with Group("east") as group, Cell(1, "east") as copy:
        group.root.start(binary=NEXT)
        group.form()
        told(lambda: obey("lockctl backup --group --keep 1 kept", group.root),
             "this lockctl is too old to load its state")
        file, = group.root.folder.glob("kept/*/east.backup")
        ok(copy.replicas[0].lockd("restore", file, binary=NEXT))


@case("a refusal by one of the cells shows its cause")
def _() -> None:
    with Group("east", "west") as group, Authority() as stranger:
        group.form()
        west = group["west"].replicas[0]

        def check(status: int, *words: str) -> None:
            done = group.root.admin("backup", "--group", group.root.folder / "failed")
            assert "no master" not in fails(status, done, west.client, *words)

        def restart(**settings: object) -> None:
            west.kill()
            west.write_config(**settings)
            west.start()

        restart(operators=None)
        group["west"].elected()
        check(DENIED, 'has no "operators"')
        restart(tls=stranger.replica(west))
        check(UNAVAILABLE, "check --ca")
        west.kill()
        told(refusal(group), "has no master that answers")
        west.write_config()
        west.start()
        saves(group, "good")

        ok(group.root.admin("put", "acl/admins", f"{ADMIN}\nformer\n"))
        protection.authority().cert("revoke", protection.certificate("former")["LOCKD_CERT"])
        restart()
        done = group.lockctl("backup", "--group", group.root.folder / "failed", principal="former")
        assert "no master" not in fails(UNAVAILABLE, done, "the cell west", "it was revoked")


class Distorter(LineProxy):
    """Passes the replies to one method through `distort`, which changes them in place."""

    method = ""
    distort: Callable[[dict], object]

    def __init__(self, cell: Cell) -> None:
        super().__init__(cell.replicas[0])
        self.asked: dict[object, str] = {}
        ok(cell.admin("credential", "create", "--file", cell.folder / "operator", ADMIN))
        self.options = f"--endpoints {self.address} --credential operator"

    def change(self, line: bytes, to_replica: bool) -> bytes:
        message = json.loads(line)
        if to_replica:
            self.asked[message["id"]] = message["method"]
        elif self.asked.get(message.get("id")) == self.method and "result" in message:
            self.distort(message)
            return json.dumps(message).encode() + b"\n"
        return line

    def set(self, method: str, distort: Callable[[dict], object]) -> None:
        self.distort, self.method = distort, method

    def set_number(self, offset: int, change: Callable[[int], int]) -> None:
        """Changes a number in each report."""
        def distort(reply: dict) -> None:
            result = reply["result"]
            data = bytearray(result.pop("content").encode() if "content" in result
                             else base64.b64decode(result["content_base64"]))
            struct.pack_into(">Q", data, offset, change(*struct.unpack_from(">Q", data, offset)))
            result["content_base64"] = base64.b64encode(data).decode()

        self.set("group.query", distort)

    def set_error(self, method: str, code: int, name: str, text: str,
                  replaces: Callable[[dict], object] = lambda _: True) -> None:
        def distort(reply: dict) -> None:
            if replaces(reply["result"]):
                del reply["result"]
                reply["error"] = {"code": code, "message": text, "data": {"code": name}}

        self.set(method, distort)


@case("a cell that is old, busy or slow is named, and the backup succeeds as advised", seconds=120)
def _() -> None:
    with Group("east", "west") as group:
        group.form()
        with Distorter(group.root) as proxy:
            attempt = refusal(group, options=proxy.options)
            proxy.set_error("group.query", -32602, "invalid_params", "unknown query")
            told(attempt, "is too old for a group backup")
            for cell in group.cells.values():
                options = proxy.options if cell is group.root else ""
                ok(obey(f"lockctl {options} backup single", cell))

            proxy.set_number(EPOCH, lambda epoch: epoch + 1)
            told(attempt, "keeps getting new maps")
            proxy.set_number(NUMBER, lambda _: time.monotonic_ns())
            told(attempt, "has begun transactions or moves during the pause")
            proxy.set_error("cell.backup", -32603, "internal", "the store can't be read")
            wait_for("the cause", lambda: "the store can't be read" in told(
                attempt, "didn't begin a snapshot"))
            proxy.method = ""
            saves(group, "again", proxy.options)

            proxy.set_number(NUMBER, lambda number: number + 1)
            told(fails(OTHER, obey(f"lockctl --timeout 40s {proxy.options} backup --group mixed",
                                   group.root)), "give --endpoints of one cell")
            saves(group, "direct")

            # The first pause of transactions, of a second, is too short for these.
            proxy.set("cell.backup", lambda _: time.sleep(1.2))
            said = told(attempt, "didn't begin a snapshot", "again later, or with a longer")
            assert "older" not in said, said
            saves(group, "patient", proxy.options)
            proxy.set_number(TABLES_SLOT, lambda _: 0)
            told(attempt, "is too slow; try again with a longer --timeout")
            caught_up = time.monotonic() + 2
            proxy.set_number(TABLES_SLOT, lambda slot: slot if time.monotonic() > caught_up else 0)
            saves(group, "caught-up", proxy.options)


@case("an error in the middle or at the end of a backup shows its cause")
def _() -> None:
    with Group("east") as group:
        group.form()
        for number in range(3):  # So that a snapshot has several pieces.
            group.ctl("put", f"large{number}", "-", stdin=bytes(200_000))
        with Distorter(group.root) as proxy:
            text = f"lockctl --timeout 40s {proxy.options} backup --group saved"
            proxy.set_error("cell.backup", -32602, "invalid_params", "bad disk",
                            lambda result: "slot" in result and "next" not in result)
            fails(AGAIN, obey(text, group.root), "has lost its snapshot", "bad disk")
            proxy.set_error("cell.backup", -32602, "invalid_params", "bad disk",
                            lambda result: "slot" not in result)
            done = obey(text, group.root)
            assert ok(done) and done.stderr.endswith(b"an older one: bad disk\n"), done


def interrupt(group: Group, phase: str, *arguments: str) -> None:
    """Kills `lockctl group` in this phase."""
    words = [f"{name}={file}" for name, file in group.root.identity(ADMIN).items()]
    with Program("env", "-u", "LOCKD_CREDENTIAL_FILE", *words, LOCKCTL, "--endpoints",
                 group.endpoints, "group", *arguments) as mover:
        assert stop_at(group, mover.process, phase) is not None
        mover.process.kill()


def finish(group: Group, said: str) -> None:
    shown = obey(command(said, "lockctl group show"), group.root)
    ok(obey(command((shown.stdout + shown.stderr).decode(), "lockctl group"), group.root))


@case("after an interrupted move or change of the map, `group show` leads to a backup")
def _() -> None:
    # Masters that trust each other would finish the work themselves.
    with Authority() as stranger, Group(
            "east", "west", "north", other_cells={"tls": {"ca": str(stranger.ca)}}) as group:
        group.form("west")
        group.ctl("mkdir", "web")
        interrupt(group, "given", "move", "web", next(
            name for name in ("east", "west") if group.answer(group[name], "web") != "ok"))
        finish(group, told(refusal(group), "has an unfinished move; see"))
        saves(group, "moved")
        interrupt(group, "sealed", "add", group["north"].endpoints)
        finish(group, told(refusal(group), "has an unfinished change of the map"))
        saves(group, "changed")


@case("a transaction that stays undecided is explained by the advised command")
def _() -> None:
    with Group("east", "west") as group, Authority() as stranger:
        group.form()
        twophase.open_accounts(group)
        twophase.halt_before_decision(group, twophase.puts("1", "east", "west"))
        group.kill()
        west = group["west"].replicas[0]
        west.write_config(other_cells={"tls": {"ca": str(stranger.ca)}})
        for cell in group.cells.values():
            restart_unlinked(cell)
        said = told(refusal(group), "has an undecided cross-cell transaction")
        diagnosis = command(said, "lockctl health")
        for words in ("waits for the cell east", "not from a CA that is trusted"):
            wait_for(words, lambda: words.encode() in obey(diagnosis, group.root).stdout)
        west.kill()
        west.write_config()
        group.restart_killed()
        saves(group, "decided")


main()

# SPDX-License-Identifier: Apache-2.0
"""The web console in a protected group."""

from __future__ import annotations

import signal

from harness import twophase
from harness.cell import STEADY
from harness.console import configure, visitor, words
from harness.group import Group
from harness.phases import stop_at
from harness.program import Program
from harness.programs import LOCKCTL
from harness.protection import ADMIN, HOST, USER
from harness.tap import case, main, wait_for


def form(group: Group) -> None:
    for cell in group.cells.values():
        configure(cell, tls=True, browse="identified")
    group.form()


def verdicts(page) -> dict[str, str]:
    return {words(row[0][0]): words(row[0][1]) for row in page.section("Cells").find(".//tbody")}


@case("every replica shows all cells and where the names are, and links to the other consoles",
      seconds=120)
def _() -> None:
    with Group("east", "west", count=3, **STEADY) as group:
        form(group)
        names = sorted(f"name-{number}" for number in range(60))
        for name in names:
            group.ctl("mkdir", name)
        moved = group.other(names[0])
        group.ctl("group", "move", names[0], moved.name)
        placement = [[name, group.owner(name).name] for name in names]
        for cell in group.cells.values():
            for replica in (cell.master(), cell.followers()[0]):
                cell.wait_caught_up(replica)
                user = visitor(replica, USER)
                wait_for("both cells", lambda u=user: verdicts(u.get("/group")) == {
                    "east": "healthy", "west": "healthy"})
                rows = [row for page in user.pages("/group") for row in page.rows("Placement")]
                assert [row[:2] for row in rows] == placement, rows
        assert rows[0][2] == f"hashed to {group.other(names[0]).name}", rows[0]
        assert [row[0] for row in user.get("/group?q=name-59").rows("Placement")] == ["name-59"]
        stranger = visitor(replica, HOST).get("/group")
        assert "name-" not in stranger.text and "may not read the root" in stranger.text

        other = group.other(names[0])
        user = visitor(other.followers()[0], USER)
        url = f"https://{moved.master().http}/history/{names[0]}/x?revision=5"
        assert user.get(f"/history/{names[0]}/x?revision=5", 404).links()["Open it there"] == url
        dead = moved.followers()[0]
        dead.kill()
        wait_for("a weak cell", lambda: verdicts(user.get("/group"))[moved.name] == "weak")
        advice = words(user.get("/group").section(f"Cell {moved.name}"))
        assert f"member replace {dead.number}" in advice
        group.kill(moved.name)
        page = user.get("/group")
        assert verdicts(page)[moved.name] == "no answer" and "haven't answered" in page.text, page
        assert "Not all cells answer" in page.text
        wait_for("a hint on the overview", lambda: "group needs a look" in user.get("/").text, 20)
        assert other.followers()[0].terminate() == 0


@case("the page of the group shows an unfinished move, and reserved names", seconds=120)
def _() -> None:
    with Group("east", "west") as group:
        form(group)
        twophase.open_accounts(group)
        user = visitor(group["west"].replicas[0], USER)
        twophase.halt_before_decision(group, twophase.puts("1", "east", "west"))
        (row,) = user.get("/group").rows("Reserved by cross-cell transactions")
        assert row[0] == f"{twophase.balance('west')} written" and row[2] == "east", row
        group.root.replicas[0].resume()
        twophase.wait_until_idle(group)

        def stopped_move() -> list[list[str]]:
            """A master soon finishes the move of a mover that has stopped."""
            old, new = group.owner("east").name, group.other("east").name
            files = group.root.identity(ADMIN)
            with Program("env", *(f"{name}={file}" for name, file in files.items()),
                         "LOCKD_CREDENTIAL_FILE=", LOCKCTL, "--endpoints", group.endpoints, "group",
                         "move", "east", new) as mover:
                stop_at(group, mover.process, "frozen")
                rows = user.get("/group").rows("Moves")
                mover.process.send_signal(signal.SIGCONT)
                mover.process.wait()
            return [row for row in rows if row[:2] == ["east", f"{old} to {new}"]]

        wait_for("a move on the page", stopped_move, 60)
        wait_for("no move", lambda: not user.get("/group").rows("Moves"))


if __name__ == "__main__":
    main()

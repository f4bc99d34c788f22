# SPDX-License-Identifier: Apache-2.0
"""scenarios_watch.py -- the scenarios for the task `watch`.

The client must print exactly the changes and gaps that a scenario expects, in their order.
"""

from __future__ import annotations

from cell import Cell
from impostors import Impostors
from trial import NO_MASTER, Misbehaved, Scenario, Trial, page

DIRECTORY = "/ls/local/conformance"


class Script:
    """Changes files in `cell`, and compares the client's lines with the changes."""

    def __init__(self, t: Trial) -> None:
        self.t = t
        self.cell: Cell = t.cell
        self.expected: list[str] = []

    async def start(self) -> None:
        await self.t.start()
        await self.t.printed("watching")

    def write(self, *files: str) -> None:
        events = self.cell.watches.write(*(f"{DIRECTORY}/{file}" for file in files))
        self.expected += [f"event {event['name']} {event['revision']}" for event in events]

    async def reported(self, pending: int = 0) -> None:
        """Waits for all expected lines but the last `pending`."""
        for number, wanted in enumerate(self.expected[:len(self.expected) - pending]):
            await self.t.until(lambda: len(self._lines()) > number, self.t.step,
                               f'printed "{wanted}"')
            found = self._lines()[number]
            if found != wanted:
                again = " again" if found in self.expected[:number] else ""
                raise Misbehaved(f'it printed "{found}"{again}, where "{wanted}" was due')

    async def finish(self) -> None:
        """A last change shows that the watch still works, and that no line was repeated."""
        await self.reported()
        self.write("last")
        await self.reported()
        await self.t.finish()

    def _lines(self) -> list[str]:
        return [line for line in self.t.client.lines if line != "watching"]


async def connection_breaks(t: Trial) -> None:
    script, watches = Script(t), t.cell.watches
    script.write("first")  # Its event precedes the answer to watch.add, whose cursor is older.
    watches.lag = 1
    await script.start()
    await script.reported()
    watches.lag = 0
    t.replicas.cut()
    watches.limit = (t.cell.revision + 1, 1)
    script.write("a", "b", "below/c")
    await script.reported(pending=2)
    t.replicas.cut()
    watches.limit = None
    await script.finish()


async def master_changes(t: Trial) -> None:
    script = Script(t)
    await script.start()
    t.cell.elect(0)
    script.write("first")  # The client has only the cursor from the answer to watch.add.
    await t.pause(NO_MASTER)
    t.cell.elect(2)
    await script.reported()
    t.cell.watches.notify("watch.added_later", {})
    t.cell.watches.write(f"{DIRECTORY}/first", kind="added_later")
    await script.finish()


async def history_ends(t: Trial) -> None:
    script, watches = Script(t), t.cell.watches
    await script.start()
    await t.pause(t.at_once)  # A client that was forwarded may still change its connection.
    await t.until(watches.is_watched, t.step, "added its watch again")
    watches.write("/ls/local/elsewhere")
    watches.progress()
    watches.forget_history()  # Any earlier cursor causes a gap.
    t.cell.elect(2)
    script.write("kept")
    await script.reported()
    t.replicas.cut()
    watches.write(f"{DIRECTORY}/forgotten")
    watches.forget_history()
    script.expected.append("gap")
    await script.finish()


async def stale_master(t: Trial) -> None:
    impostors = Impostors(t, foreign=False)
    script = Script(t)
    await script.start()
    await impostors.appear(t.step)
    script.write("first")
    await t.pause(t.step, unless=lambda: impostors.misused() or len(t.client.lines) > 1)
    impostors.check_unused()
    await script.finish()


async def name_moves(t: Trial) -> None:
    group, second = await t.form_group()
    script = Script(t)
    await script.start()
    script.write("first")
    await script.reported()
    group.move(needs_ticket=True)
    script.cell = second.cell
    script.expected.append("gap")
    await script.finish()


WATCH = page("Watch for changes")

SCENARIOS = [
    Scenario("a watch's connection breaks within a revision", connection_breaks,
             "adds its watch again with the cursor of the last event that it has received",
             WATCH, task="watch"),
    Scenario("the master changes under a watch", master_changes,
             "adds its watch at the new master after `watch.end`, with the cursor from the answer "
             "to watch.add, and ignores unknown notifications and kinds of events",
             WATCH, task="watch"),
    Scenario("the history ends before a watch resumes", history_ends,
             "takes the cursor of `watch.progress`, and reports a gap only when the cell does",
             WATCH, task="watch"),
    Scenario("a watcher reaches a stale master", stale_master,
             "adds its watches only where the status has no lower `epoch` than before, because a "
             "stale master reports no changes",
             page("Connect"), task="watch"),
    Scenario("a watched name moves to another cell", name_moves,
             "adds its watch again after the event `moved`, follows the error to the other cell, "
             "and reports the gap",
             WATCH, task="watch", in_group=True),
]

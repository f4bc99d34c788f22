# SPDX-License-Identifier: Apache-2.0
"""client.py -- the client under test: its process, and what it says on standard output.

    held TOKEN    it relies on the lock from now on
    lost          it no longer relies on it

A client that has ended doesn't rely on it either.  Other lines are ignored.  When its standard
input ends, it gives the lock back and exits.  TASK_LINES has the further lines of each task.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import pathlib
import re
import signal
from typing import Callable, Sequence

from replicas import Record

STOP_SECONDS = 5.0
LAST_LINES_SECONDS = 0.2

# The values of CONFORMANCE_TASK, and a pattern for the further lines of each.
TASK_LINES = {
    "hold": None,
    "cycles": "released",
    "cancel": "cancelled",
    "watch": r"watching|gap|event \S+ \d+",
}


class Client:
    """`changed` is called after each line, and when the process has ended."""

    def __init__(self, task: str, record: Record, changed: Callable[[], None]) -> None:
        self.task = task
        self.record = record
        self.changed = changed
        self.loop = asyncio.get_running_loop()
        self.process: asyncio.subprocess.Process | None = None
        self.reading: asyncio.Future[tuple[None, None, None]] | None = None
        self.mark = ""  # Is in the environment of its processes, and of no others.
        self.token: int | None = None  # While it relies on the lock.
        self.tokens: list[int] = []  # All that it has printed.
        self.lines: list[str] = []  # Those that match its task's TASK_LINES.
        self.status: int | None = None  # Its exit status.
        self.malformed = ""  # A line that is almost one of ours.
        self.other_line = ""  # The first one that isn't.
        self.complaint = ""  # The last line on standard error.

    async def start(self, command: Sequence[str], endpoints: str) -> None:
        """Raises OSError if the command can't be started."""
        self.mark = f"LOCKD_ENDPOINTS={endpoints}"
        # Certificates and other settings are for the user's own cell.
        environment = {name: value for name, value in os.environ.items()
                       if not name.startswith("LOCKD_")}
        self.process = await asyncio.create_subprocess_exec(
            *command, stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE, start_new_session=True,
            env={**environment, "LOCKD_ENDPOINTS": endpoints, "CONFORMANCE_TASK": self.task})
        assert self.process.stdout is not None and self.process.stderr is not None
        output = asyncio.ensure_future(self._read(self.process.stdout, self._on_output))
        self.reading = asyncio.gather(output, self._wait(self.process, output),
                                      self._read(self.process.stderr, self._on_error))

    def tell(self, line: str) -> None:
        """Writes a line to its standard input."""
        self.record.add("client <", line)
        assert self.process is not None and self.process.stdin is not None
        self.process.stdin.write(f"{line}\n".encode())

    def send_signal(self, number: signal.Signals) -> None:
        """Sends a signal to all its processes."""
        self.record.add("client <", f"({number.name})")
        assert self.process is not None
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, number)
        signal_marked(self.mark, number)

    def ask_to_end(self) -> None:
        """Ends its standard input."""
        self.record.add("client <", "(end of its standard input)")
        assert self.process is not None and self.process.stdin is not None
        self.process.stdin.close()

    async def stop(self) -> None:
        """Kills what is left of it."""
        if self.process is None or self.reading is None:
            return
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        until = self.loop.time() + STOP_SECONDS
        while signal_marked(self.mark, signal.SIGKILL) > 0 and self.loop.time() < until:
            await asyncio.sleep(0.01)  # One of them may have started another.
        with contextlib.suppress(asyncio.TimeoutError):
            await asyncio.wait_for(self.reading, STOP_SECONDS)

    async def _read(self, stream: asyncio.StreamReader, take: Callable[[str], None]) -> None:
        buffer = b""
        while data := await stream.read(65536):
            *lines, buffer = (buffer + data).split(b"\n")
            for line in lines:
                take(line.decode(errors="replace").rstrip())
        if buffer:
            take(buffer.decode(errors="replace").rstrip())

    async def _wait(self, process: asyncio.subprocess.Process,
                    output: asyncio.Future[None]) -> None:
        status = await process.wait()
        # Its last lines come first, unless a process that it has left has the pipe open.
        await asyncio.wait({output}, timeout=LAST_LINES_SECONDS)
        self.record.add("client", f"(ended with status {status})")
        self.token = None  # Nothing of it relies on the lock.
        self.status = status
        self.changed()

    def _on_error(self, line: str) -> None:
        self.record.add("client 2>", line)
        self.complaint = line.strip() or self.complaint

    def _on_output(self, line: str) -> None:
        self.record.add("client >", line)
        held = re.fullmatch(r"held (\d+)", line)
        pattern = TASK_LINES[self.task]
        if held is not None:
            self.token = int(held[1])
            self.tokens.append(self.token)
        elif pattern is not None and re.fullmatch(pattern, line):
            self.lines.append(line)
            if line == "released":
                self.token = None
        elif line == "lost":
            self.token = None
        elif re.fullmatch(r"\W*(held\W*\S*|lost)\W*", line, re.IGNORECASE):
            self.malformed = self.malformed or line
        else:
            self.other_line = self.other_line or line
        self.changed()


def signal_marked(mark: str, number: signal.Signals) -> int:
    """Signals the processes that have this variable, also those that have left their group.
    Returns how many there were."""
    count = 0
    for path in pathlib.Path("/proc").glob("[0-9]*/environ"):
        with contextlib.suppress(OSError):
            if mark.encode() in path.read_bytes().split(b"\0"):
                os.kill(int(path.parent.name), number)
                count += 1
    return count

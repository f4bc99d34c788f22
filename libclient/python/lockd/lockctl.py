# SPDX-License-Identifier: Apache-2.0
"""Runs a command of lockctl as a client of the same cell.  It returns its steps; see core.py.

Import, grants and the operators' commands are large, so the package doesn't implement them again.
"""

from __future__ import annotations

import errno
import json
import logging
import os
import re
import shutil
import signal
import subprocess
import tempfile
from dataclasses import dataclass, field
from typing import IO, Any, Dict, List, Optional, Protocol, Sequence, Type, Union

from lockd import errors, green, pipes
from lockd._native import lib
from lockd.core import Pause, Steps, log
from lockd.options import FOREVER_MS, Options, milliseconds
from lockd.values import Content, content_of
from lockd.waiting import WeakBag

Argument = Union[str, int, "os.PathLike[str]"]

POLL_FIRST, POLL_MAX = 0.002, 0.05  # Seconds between two checks whether the process has ended.
CLEANUP = 0.5  # Seconds that an interrupted command has to delete its temporary files.

# NUL, and the surrogates other than those that stand for a byte of a file's name.
_UNSENDABLE = re.compile(r"[\0\ud800-\udc7f\udd00-\udfff]")

# These commands can run until a signal.  Each maps to the call that replaces it.
_ENDLESS = {"elect": "elect()", "get": "get() or mirror()", "lock": "lock()",
            "observe": "observe()", "open": "register()", "watch": "watch()"}

# By exit status; see lockctl(1).
_ERRORS: Dict[int, Type[errors.Error]] = {
    64: errors.Invalid, 65: errors.Conflict, 66: errors.NotFound, 69: errors.Unavailable,
    73: errors.OutcomeUnknown, 75: errors.Unavailable, 77: errors.Denied, 79: errors.LockLost,
}


class Link(Protocol):
    """What the links for threads and for asyncio have in common."""

    options: Options
    closed: bool
    streams: WeakBag[Any]


@dataclass(frozen=True)
class Output:
    """The exit status and standard output of a command of lockctl."""

    status: int
    content: bytes = field(repr=False)  # It may be a credential.

    @property
    def text(self) -> str:
        """Bytes that aren't UTF-8 appear as escapes."""
        return self.content.decode(errors="backslashreplace")

    @property
    def objects(self) -> List[Dict[str, Any]]:
        """The JSON object of each line.

        Raises: Invalid if the command prints something else."""
        try:
            return [json.loads(line) for line in self.content.splitlines()]
        except ValueError:
            raise errors.Invalid("this command of lockctl doesn't print JSON; use `text` or "
                                 "`content`") from None


class _Process:
    """A running command.  The link closes it together with its streams."""

    def __init__(self, words: List[str], environment: Dict[str, str], files: Sequence[IO[bytes]]
                 ) -> None:
        self._closed = False
        try:
            self._popen = subprocess.Popen([_find_program(), *words], env=environment,
                                           stdin=files[0], stdout=files[1], stderr=files[2],
                                           pass_fds=pipes.descriptors(environment.values()))
        except OSError as error:
            if error.errno != errno.E2BIG:
                raise
            raise errors.Invalid(f"lockctl: {words[0]}: the arguments are too long; pass a large "
                                 "content as stdin=") from None

    def close(self) -> None:
        self._closed = True
        self._popen.terminate()

    def wait(self) -> Steps[Optional[int]]:
        """Returns the exit status, or None after close().  Never leaves the process running."""
        pause = POLL_FIRST
        try:
            while self._popen.poll() is None and not self._closed:
                yield Pause(pause)
                pause = min(pause * 1.5, POLL_MAX)
            return None if self._closed else self._popen.returncode
        finally:
            if self._popen.returncode is None:
                self._end()

    def _end(self) -> None:
        self._popen.terminate()
        try:
            self._popen.wait(CLEANUP)
        except subprocess.TimeoutExpired:
            self._popen.kill()
            self._popen.wait()


def run(link: Link, arguments: Sequence[Argument], stdin: Content, check: bool,
        timeout: Optional[float]) -> Steps[Output]:
    words = _checked(arguments)
    environment = _environment(link.options, link.options.timeout if timeout is None else timeout)
    # With files and polling, the same steps serve threads, greenlets and asyncio.
    with tempfile.TemporaryFile() as source, tempfile.TemporaryFile() as output, \
            tempfile.TemporaryFile() as messages:
        source.write(content_of(stdin))
        source.seek(0)
        process = _Process(words, environment, (source, output, messages))
        link.streams.add(process)
        if link.closed:  # Meanwhile, by another thread.
            process.close()
        status = yield from process.wait()
        content, message = _read(output), _read(messages).decode(errors="backslashreplace").strip()
    if status is None or status < 0:
        cause = "close()" if status is None else f"signal {-status}"
        raise errors.OutcomeUnknown(f"lockctl: {words[0]}: {cause} has ended it; read the state "
                                    "before you repeat it")
    if status != 0 and check:
        raise _ERRORS.get(status, errors.CommandFailed)(
            message or f"lockctl: {words[0]}: exit status {status}, which `lockctl help "
            f"{words[0]}` explains; pass check=False to get the output")
    for line in message.splitlines():
        log(logging.WARNING if line.startswith("lockctl") else logging.INFO, "%s", line)
    return Output(status, content)


def _find_program() -> str:
    """Raises CommandFailed if lockctl can't run here."""
    if signal.getsignal(signal.SIGCHLD) == signal.SIG_IGN:  # Every status would appear as 0.
        raise errors.CommandFailed("lockctl: this program ignores SIGCHLD, which hides whether a "
                                   "command has failed; set that signal to signal.SIG_DFL")
    if not green.can_start_process():
        raise errors.CommandFailed("lockctl: gevent starts processes only on the main thread; call "
                                   "it from a greenlet instead of the thread pool")
    program = shutil.which("lockctl")
    if program is None:
        raise errors.CommandFailed("the program lockctl isn't in PATH, and the Python package "
                                   "doesn't contain it; install the Debian package lockctl")
    return program


def _checked(arguments: Sequence[Argument]) -> List[str]:
    words = [str(each) if isinstance(each, int) else os.fsdecode(each) for each in arguments]
    if not words or not re.fullmatch("[a-z]+", words[0]):
        raise errors.Invalid("lockctl: pass the command first, and each argument separately, as in "
                             'lockctl("acl", "ls")')
    if any(_UNSENDABLE.search(word) for word in words):
        raise errors.Invalid(f"lockctl: {words[0]}: an argument has a NUL character, or isn't "
                             "valid Unicode text")
    if words[0] in _ENDLESS:
        raise errors.Invalid(f"lockctl: {words[0]}: use {_ENDLESS[words[0]]} of this package")
    if words[0] == "top" and "--once" not in words:
        raise errors.Invalid('lockctl: top: it refreshes forever unless you pass "--once"')
    return words


def _environment(options: Options, timeout: float) -> Dict[str, str]:
    """The cell object's settings replace the variables, which may have changed since connect()."""
    ms = milliseconds(timeout)
    ms = FOREVER_MS if ms == lib.LOCKD_FOR_EVER else max(ms, 1)
    variables = {**os.environ, **options.variables(), "LOCKD_OUTPUT": "json",
                 "LOCKD_TIMEOUT": f"{ms}ms", "LOCKD_VERBOSE": None}
    return {name: value for name, value in variables.items() if value is not None}


def _read(file: IO[bytes]) -> bytes:
    file.seek(0)
    return file.read()

# SPDX-License-Identifier: Apache-2.0
"""Runs a command of lockctl as a client of the same cell.  It returns its steps; see core.py.

Import, grants and the operators' commands are large, so the package doesn't implement them again.
"""

from __future__ import annotations

import json
import logging
import os
import re
import shutil
import subprocess
import tempfile
from dataclasses import dataclass, field
from typing import IO, Any, Dict, List, Optional, Sequence, Type, Union

from lockd import errors
from lockd._native import lib
from lockd.core import Pause, Steps, log
from lockd.options import FOREVER_MS, Options, milliseconds
from lockd.values import Content, content_of

Argument = Union[str, "os.PathLike[str]"]

POLL_FIRST, POLL_MAX = 0.002, 0.05  # Seconds between two checks whether the process has ended.
CLEANUP = 0.5  # Seconds that an interrupted command has to delete its temporary files.

# These commands can run until a signal.  Each maps to the call that replaces it.
_ENDLESS = {"elect": "elect()", "get": "get() or mirror()", "lock": "lock()",
            "observe": "observe()", "open": "register()", "watch": "watch()"}

# By exit status; see lockctl(1).
_ERRORS: Dict[int, Type[errors.Error]] = {
    64: errors.Invalid, 65: errors.Conflict, 66: errors.NotFound, 69: errors.Unavailable,
    73: errors.OutcomeUnknown, 75: errors.Unavailable, 77: errors.Denied, 79: errors.LockLost,
    80: errors.Conflict,
}


@dataclass(frozen=True)
class Output:
    """The standard output of a command of lockctl."""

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


def run(options: Options, arguments: Sequence[Argument], stdin: Content, timeout: Optional[float]
        ) -> Steps[Output]:
    words, environment = _checked(arguments), _environment(options, timeout)
    program = shutil.which("lockctl")
    if program is None:
        raise errors.CommandFailed("the program lockctl isn't in PATH, and the Python package "
                                   "doesn't contain it; install the Debian package lockctl")
    # With files and polling, the same steps serve threads, greenlets and asyncio.
    with tempfile.TemporaryFile() as source, tempfile.TemporaryFile() as output, \
            tempfile.TemporaryFile() as messages:
        source.write(content_of(stdin))
        source.seek(0)
        status = yield from _wait(subprocess.Popen(
            [program, *words], stdin=source, stdout=output, stderr=messages, env=environment))
        printed, message = _read(output), _read(messages).text.strip()
    if status != 0:
        raise _error(words[0], status, message or printed.text.strip())
    if message:
        log(logging.WARNING, "%s", message)
    return printed


def _checked(arguments: Sequence[Argument]) -> List[str]:
    words = [os.fsdecode(argument) for argument in arguments]
    if not words or not re.fullmatch("[a-z]+", words[0]):
        raise errors.Invalid("lockctl: pass the command first, and each argument separately, as in "
                             'lockctl("acl", "ls")')
    if any("\0" in word for word in words):
        raise errors.Invalid(f"lockctl: {words[0]}: an argument has a NUL character")
    if words[0] in _ENDLESS:
        raise errors.Invalid(f"lockctl: {words[0]}: use {_ENDLESS[words[0]]} of this package")
    if words[0] == "top" and "--once" not in words:
        raise errors.Invalid('lockctl: top: it would never end; pass "--once"')
    return words


def _environment(options: Options, timeout: Optional[float]) -> Dict[str, str]:
    """The cell object's settings replace the variables, which may have changed since connect()."""
    ms = milliseconds(timeout)
    ms = FOREVER_MS if ms == lib.LOCKD_FOR_EVER else max(ms, 1)
    variables = {**os.environ, **options.variables(), "LOCKD_OUTPUT": "json",
                 "LOCKD_TIMEOUT": f"{ms}ms", "LOCKD_VERBOSE": None}
    return {name: value for name, value in variables.items() if value is not None}


def _wait(process: subprocess.Popen[bytes]) -> Steps[int]:
    """Returns the exit status.  If the caller is interrupted or cancelled, ends the process."""
    pause = POLL_FIRST
    try:
        while process.poll() is None:
            yield Pause(pause)
            pause = min(pause * 1.5, POLL_MAX)
    except BaseException:
        process.terminate()
        try:
            process.wait(CLEANUP)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
        raise
    return process.returncode


def _read(file: IO[bytes]) -> Output:
    file.seek(0)
    return Output(file.read())


def _error(command: str, status: int, message: str) -> errors.Error:
    if status < 0:
        return errors.OutcomeUnknown(f"lockctl: {command}: signal {-status} has ended it; read the "
                                     "state before you repeat it")
    if not message.startswith("lockctl"):  # The command has reported in its output, or not at all.
        message = f"lockctl: {command}: exit status {status}, see `lockctl help {command}`" + (
            message and f": {message}")
    return _ERRORS.get(status, errors.CommandFailed)(message)

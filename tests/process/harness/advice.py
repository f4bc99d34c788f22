# SPDX-License-Identifier: Apache-2.0
"""advice.py -- lets a test do what a message says, as an operator would.

    said = told(cell.lockctl("health"), "serves no name until its group adds it again")
    ok(obey(command(said, "lockctl group add", ENDPOINTS=cell.endpoints), cell))

tests/lint/check_advice.py checks that each message with a next step has such a test.
"""

from __future__ import annotations

import re
import subprocess
from typing import Any

from harness.cell import Cell
from harness.programs import BUILD, ENVIRONMENT, LOCKCTL, LOCKD, environment
from harness.protection import ADMIN
from harness.tap import PATIENCE, wait_for
from harness.user import unprivileged

Done = subprocess.CompletedProcess[bytes]


def _text_of(output: Done | str) -> str:
    return output if isinstance(output, str) else (output.stdout + output.stderr).decode()


def told(output: Any, *phrases: str, seconds: float = 20) -> str:
    """Checks that the output has the phrases, and returns it from the first phrase's line on.

    `output` is a text, a finished command, or a function that returns either and is polled.  Write
    each phrase as a literal that is a part of just one message in the source."""
    if callable(output):
        poll, seen = output, [""]

        def has_all() -> bool:
            seen[0] = _text_of(poll())
            return all(phrase in seen[0] for phrase in phrases)

        try:
            wait_for(repr(phrases), has_all, seconds)
        except AssertionError as error:
            raise AssertionError(f"{error}; the last output was:\n{seen[0]}") from None
        output = seen[0]
    text = _text_of(output)
    assert all(phrase in text for phrase in phrases), (phrases, text)
    return text[text.rfind("\n", 0, text.index(phrases[0])) + 1:]


def command(said: str, beginning: str, **values: Any) -> str:
    """The first command in `said` that has this beginning, up to the end of its clause.

    `values` fill in its placeholders; HOST_PORT stands for "HOST:PORT", and THIS_CELL for
    "THIS-CELL".  Every placeholder needs a value, and every value a placeholder."""
    found = re.search(re.escape(beginning) + r".*?(?=[`;)]|'(?:\W|$)|[,.] |[,.]?$| +#)", said, re.M)
    assert found, (beginning, said)
    unused = set(values)

    def fill(placeholder: re.Match[str]) -> str:
        name = re.sub("[-:]", "_", placeholder[1])
        assert name in values, f"no value for {name} in: {found[0]}"
        unused.discard(name)
        return str(values[name])

    text = re.sub(r"(?<![^ :=])([A-Z][A-Z_:-]+)(?:\.\.\.)?(?![^ /])", fill, found[0])
    assert not unused, (unused, found[0])
    return text


def obey(text: str, cell: Cell, endpoints: str | None = None, timeout: float = 60) -> Done:
    """Runs a command in a shell that has the administrator's variables for the cell."""
    assert LOCKD is not None and LOCKCTL is not None
    variables = {**cell.identity(ADMIN), "LOCKD_ENDPOINTS": endpoints or cell.endpoints,
                 "PATH": f"{LOCKD.parent}:{LOCKCTL.parent}:{ENVIRONMENT['PATH']}"}
    return subprocess.run([*unprivileged(BUILD), "bash", "-e", "-c", text], cwd=cell.folder,
                          env=environment(variables), stdin=subprocess.DEVNULL, capture_output=True,
                          timeout=PATIENCE * timeout, check=False)

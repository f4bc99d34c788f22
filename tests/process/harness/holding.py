# SPDX-License-Identifier: Apache-2.0
"""holding.py -- `lockctl lock` beside a test, and the claims on a lock."""

import contextlib
import pathlib
import subprocess

from harness.cell import ENVIRONMENT, LOCKCTL
from harness.programs import environment
from harness.rpc import RpcError
from harness.tap import PATIENCE, wait_for


@contextlib.contextmanager
def lockctl(cell, *arguments, endpoints=None, principal=None, stderr=subprocess.PIPE):
    """A lockctl that runs beside the test; killed at the end of the `with`."""
    command = ["setpriv", "--pdeathsig", "KILL", str(LOCKCTL), "--endpoints",
               endpoints or cell.endpoints, *(str(argument) for argument in arguments)]
    variables = ENVIRONMENT if principal is None else environment(cell.identity(principal))
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=stderr, env=variables) as process:
        try:
            yield process
        finally:
            process.kill()


def ended(process, status):
    """Waits for the exit status, which must be this; returns stdout and stderr."""
    out, err = process.communicate(timeout=20 * PATIENCE)
    assert b"Sanitizer" not in err and b"runtime error" not in err, err.decode()
    assert process.returncode == status, (status, process.returncode, out, err.decode())
    return out.decode(), err.decode()


def _read_claims(client, name):
    try:
        locks = client.read("lock.list", name=f"/ls/local/{name}")["locks"]
    except RpcError as error:
        assert error.name == "no_node", error
        return []
    return [claim for lock in locks for claim in lock["claims"]]


def claims(cell, name):
    """Holders and waiters of a lock; [] also if there is no such node."""
    with cell.client() as client:
        return _read_claims(client, name)


def wait_claims(cell, name, held, waiting, seconds=20.0):
    def look():
        found = _read_claims(client, name)
        counts = [claim["held"] for claim in found]
        return (found or True) if counts == [True] * held + [False] * waiting else None

    with cell.client() as client:
        return wait_for(f"{held} holders and {waiting} waiters of {name}", look, seconds)


def wait_delayed(cell, name):
    """Waits until the lock-delay of a failed holder runs, and returns its claim."""
    with cell.client() as client:
        return wait_for(f"a lock-delay of {name}", lambda: next(
            (claim for claim in _read_claims(client, name) if claim.get("delayed")), None), 20, 0.1)


def is_pending(pid, number):
    """Whether a process has got this signal, and has not read it yet."""
    status = pathlib.Path(f"/proc/{pid}/status").read_text()
    return bool(int(status.partition("ShdPnd:")[2].split()[0], 16) >> (number - 1) & 1)


def has_ended(pid):
    try:
        stat = pathlib.Path(f"/proc/{pid}/stat").read_text()
    except (FileNotFoundError, ProcessLookupError):
        return True
    return stat.rpartition(")")[2].split()[0] in "ZX"


def only_child(pid, what):
    path = pathlib.Path(f"/proc/{pid}/task/{pid}/children")
    return int(wait_for(what, lambda: path.read_text().split(), 20)[0])


def child_of(process):
    """The pid of the command that a lockctl runs: the child of its guard process."""
    return only_child(only_child(process.pid, "the guard"), "the command")

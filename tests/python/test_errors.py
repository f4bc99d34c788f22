# SPDX-License-Identifier: Apache-2.0
"""Exceptions and their advice.  documented.py compares each with the docstring of its call."""

from __future__ import annotations

import asyncio
import pickle
import re

import documented
import pytest
from harness.outcome import ok
from locking import block, both_shells, done, end_session

import lockd
from lockd import errors
from lockd._native import ffi, lib

RESULTS = {name: value for value, name in ffi.typeof("enum lockd_rc").elements.items()}

# Each takes the cell and a name.
CALLS = {
    "get": lambda cell, name: cell.get(name),
    "stat": lambda cell, name: cell.stat(name),
    "exists": lambda cell, name: cell.exists(name),
    "list": lambda cell, name: cell.list(name),
    "put": lambda cell, name: cell.put(name, "", if_generation=9),
    "create": lambda cell, name: cell.create(name, if_lock="/ls/test/gone:exclusive:1"),
    "mkdir": lambda cell, name: cell.mkdir(name, exist_ok=False),
    "delete": lambda cell, name: cell.delete(name),
    "txn": lambda cell, name: cell.txn(lockd.Delete(name), lockd.Create(name)),
    "leader": lambda cell, name: cell.leader(name),
    "valid": lambda cell, name: cell.valid(f"/ls/test/{name}:exclusive:1"),
    "lock": lambda cell, name: cell.lock(name, 0, places=2).acquire(),
    "elect": lambda cell, name: cell.elect(name, timeout=0).acquire(),
    "lock_all": lambda cell, name: cell.lock_all(name, timeout=0, ephemeral=True).acquire(),
}


@pytest.mark.parametrize("name", sorted(set(RESULTS) - {"LOCKD_OK"}))
def test_each_result_has_an_exception_of_its_own_kind(name):
    error = errors.error_of(RESULTS[name], "a name")
    assert isinstance(error, (MemoryError, OSError)) or RESULTS[name] in errors._NEXT
    assert type(error) is not lockd.Error and str(error).count("a name") >= 1
    assert "{0}" not in str(error) and " a name`" not in str(error)  # A command quotes it.


def test_exceptions_survive_pickling():
    for kind in vars(errors).values():
        if isinstance(kind, type) and issubclass(kind, lockd.Error):
            assert getattr(lockd, kind.__name__) is getattr(lockd.aio, kind.__name__) is kind
            error = kind("text")
            error.retry_after = 1.5
            copy = pickle.loads(pickle.dumps(error))
            assert (type(copy), str(copy), copy.retry_after) == (kind, "text", 1.5)


@both_shells
async def test_every_call_on_every_kind_of_node(client, name, endpoints):
    raised = set()
    with lockd.connect(endpoints) as other:
        for label, call in CALLS.items():
            root = f"{name}/{label}"
            other.put(f"{root}/directory/file", "")
            other.lock(f"{root}/locked").acquire()
            for node in [f"{root}/{each}" for each in (
                    "missing", "missing2/below", "directory", "directory/file/below", "locked",
                    "bad//name")] + ["", "acl/denied", "/ls/elsewhere/x"]:
                try:
                    await done(call(client, node))
                except lockd.Error as error:
                    raised.add(type(error).__name__)
                    assert re.search("; |ask for it|the root", str(error)), "it has no advice"
                    assert "timeout" not in str(error) or label in ("lock", "elect", "lock_all")
    assert raised == {"Conflict", "Denied", "Exists", "Invalid", "LockLost", "NotAcquired",
                      "NotFound"}


@pytest.mark.parametrize("shell", [lockd, lockd.aio], ids=["threads", "asyncio"])
def test_every_call_without_a_cell(shell, nowhere, monkeypatch):
    async def work():
        async def fails(call, kind):
            with pytest.raises(kind):
                await done(call(client, "x"))

        async with block(shell.connect(nowhere, timeout=0.01)) as client:
            for call in CALLS.values():
                await fails(call, lockd.Unavailable)
        for call in CALLS.values():
            await fails(call, lockd.Invalid)

    monkeypatch.setattr("lockd.core.TRY", 0.01)
    asyncio.run(work())


@pytest.mark.parametrize("shell", [lockd, lockd.aio], ids=["threads", "asyncio"])
def test_streams_and_jobs(shell, cell, endpoints, nowhere, monkeypatch):
    def job(client, name):
        call = shell.once(name, 60, timeout=0, cell=client)(print)
        call.__doc__ = shell.once.__doc__
        return documented.checked(call)()

    async def first(stream):
        return await stream.__anext__() if shell is lockd.aio else next(stream)

    def watch(client, name):
        return client.watch(name)

    def observe(client, name):
        return first(client.observe(name))

    async def work():
        async with block(shell.connect(endpoints)) as near, \
                block(shell.connect(nowhere, timeout=0.01)) as far:
            for call in (job, watch, observe):
                with pytest.raises(lockd.Invalid):
                    await done(call(near, "/ls/elsewhere/x"))
                with pytest.raises(lockd.Denied):
                    await done(call(near, hidden))
            monkeypatch.setattr("lockd.core.TRY", 0.01)
            for call in (job, watch):
                with pytest.raises(lockd.Unavailable):
                    await done(call(far, "x"))

    hidden = f"hidden/{shell.__name__}"
    with lockd.connect(endpoints) as client:
        client.put(hidden, "")
    ok(cell.admin("put", "acl/nobody", "nobody"))
    ok(cell.admin("acl", "set", "--read", "nobody", "--write", "nobody", hidden))
    asyncio.run(work())


@both_shells
async def test_grant_that_arrives_after_the_session_has_ended(client, name, monkeypatch):
    def ended(session, deadline):
        return False
        yield

    monkeypatch.setattr("lockd.acquire.is_safe", ended)
    with pytest.raises(lockd.NotAcquired, match="session ended during the wait.*; try again"):
        await done(client.lock(name, timeout=0).acquire())


@both_shells
async def test_try_replaces_a_session_that_has_ended_unnoticed(client, name, cell):
    first = await done(client.lock(name).acquire())
    end_session(cell, name)
    held = await done(client.lock(f"{name}-next", timeout=0).acquire())
    assert held.valid_for > 0 and first.lost.is_set()


def test_invalid_has_the_reason_of_the_library():
    rc = lib.lockd_client_new(ffi.NULL, ffi.NULL)
    assert "ret_client" in str(errors.error_of(rc, "connect"))


def test_exception_that_a_docstring_lacks_is_noticed():
    def call():
        """Raises: Error, Unavailable."""
        raise kind("text")

    for kind in (lockd.QuotaReached, lockd.NotFound, lockd.Error):
        with pytest.raises(kind):
            documented.checked(call)()
    found, documented.undocumented[:] = list(documented.undocumented), []
    assert [line.split()[-1] for line in found] == ["NotFound('text')", "Error('text')"]

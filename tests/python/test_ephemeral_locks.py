# SPDX-License-Identifier: Apache-2.0
"""The files and directories that an acquire creates."""

from __future__ import annotations

import pytest
from harness.cell import PREVIOUS, Cell
from locking import block, both_shells, done
from test_writes import set_quota

import lockd


@both_shells
async def test_ephemeral_lock_leaves_nothing(client, name):
    lock, tokens = f"{name}/orders/7", []
    for request in (client.lock, client.elect, client.lock_all):
        async with block(request(lock, ephemeral=True)) as result:
            held = result[lock] if request == client.lock_all else result
            assert (await done(client.stat(lock))).ephemeral
        tokens.append(held.token)
        assert not await done(client.exists(name))
        assert not await done(client.valid(held.sequencer))
    assert tokens == sorted(set(tokens))


@both_shells
async def test_permanent_file_stays(client, name):
    await done(client.put(name, "kept"))
    async with block(client.lock(name, ephemeral=True)):
        pass
    assert (await done(client.get(name))).text == "kept"


def test_refused_acquire_leaves_no_directories(cell):
    with lockd.connect(cell.endpoints) as client:
        client.mkdir("acquire-quota")
        set_quota(cell, "acquire-quota", nodes=2)
        with pytest.raises(lockd.QuotaReached):
            client.lock("acquire-quota/a/b/lock").acquire()
        assert client.list("acquire-quota") == []
        client.lock("acquire-quota/a/lock").acquire().release()
        assert not client.stat("acquire-quota/a/lock").ephemeral


def test_older_cell_has_only_permanent_locks(monkeypatch):
    with Cell(1) as cell:
        cell.start(binary=PREVIOUS.with_name("lockd-before-ephemeral"))
        for name, value in cell.identity().items():
            monkeypatch.setenv(name, value)
        with lockd.connect(cell.endpoints) as client:
            with pytest.raises(lockd.Unsupported, match="too old .* leave out ephemeral=True"):
                client.lock("old/a/lock", ephemeral=True).acquire()
            assert not client.exists("old")
            with client.lock("old/a/lock") as held, client.elect("old/b/office"):
                assert client.valid(held.sequencer)

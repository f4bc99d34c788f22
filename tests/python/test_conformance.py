# SPDX-License-Identifier: Apache-2.0
"""Both halves of the package behave in each scenario of the conformance kit."""

from __future__ import annotations

import pathlib
import subprocess
import sys

import pytest

KIT = pathlib.Path(__file__).resolve().parents[2] / "tools" / "conformance"

THREADS = """
import lockd, sys, threading
with lockd.connect() as cell:
    held = cell.lock("backup").acquire()
    print("held", held.token, flush=True)
    threading.Thread(target=lambda: held.lost.wait() and print("lost", flush=True),
                     daemon=True).start()
    sys.stdin.read()
    try:
        held.release()
    except lockd.LockLost:
        pass
"""
LOOP = """
import asyncio, lockd.aio, os
async def main():
    loop, end = asyncio.get_running_loop(), asyncio.Event()
    loop.add_reader(0, lambda: os.read(0, 99) or (loop.remove_reader(0), end.set()))
    async with lockd.aio.connect() as cell:
        try:
            async with cell.lock("backup") as held:
                print("held", held.token, flush=True)
                await end.wait()
        except lockd.LockLost:
            print("lost", flush=True)
            await end.wait()
asyncio.run(main())
"""


@pytest.mark.parametrize("source", [THREADS, LOOP], ids=["threads", "asyncio"])
def test_client_passes(source: str) -> None:
    done = subprocess.run([sys.executable, KIT, "--slow", "4", "--", sys.executable, "-c", source],
                          stdout=subprocess.PIPE, check=False)
    assert done.returncode == 0, done.stdout.decode()

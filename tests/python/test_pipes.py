# SPDX-License-Identifier: Apache-2.0
"""Keys, certificates and credentials that come from a pipe."""

from __future__ import annotations

import asyncio
import os
import pathlib
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

import lockd
import lockd.aio

PROGRAM = """
import lockd
for _ in range(2):
    with lockd.connect() as cell:
        print(cell.whoami(), cell.lockctl("whoami").status)
"""

AGENT = """
import pathlib, sys, time
while True:
    pathlib.Path(sys.argv[2]).write_bytes(pathlib.Path(sys.argv[1]).read_bytes())
    time.sleep(0.05)
"""


def test_variables_name_pipes(endpoints):
    pipes = " ".join(f'LOCKD_{name}=<(cat "$LOCKD_{name}")'
                     for name in ("CA", "CERT", "KEY", "CREDENTIAL_FILE"))
    output = subprocess.check_output(["bash", "-c", f'{pipes} "$@"', "-", sys.executable, "-c",
                                      PROGRAM], text=True,
                                     env={**os.environ, "LOCKD_ENDPOINTS": endpoints})
    with lockd.connect(endpoints) as cell:
        assert output == 2 * f"{cell.whoami()} 0\n"


def test_named_pipe_is_written_once(cell, tmp_path):
    async def work():
        async with lockd.aio.connect(cell.endpoints, key=pipe) as client:
            return await client.whoami()

    pipe = tmp_path / "key"
    os.mkfifo(pipe)
    with ThreadPoolExecutor(1) as thread:
        thread.submit(pipe.write_bytes, pathlib.Path(os.environ["LOCKD_KEY"]).read_bytes())
        with lockd.connect(cell.endpoints, key=pipe) as client:
            assert client.whoami() == asyncio.run(work())


def test_named_pipe_that_an_agent_refills_is_read_again(endpoints, tmp_path):
    pipe, key = tmp_path / "key", tmp_path / "served"
    os.mkfifo(pipe)
    key.write_bytes(pathlib.Path(os.environ["LOCKD_KEY"]).read_bytes())
    with subprocess.Popen([sys.executable, "-c", AGENT, key, pipe]) as agent:
        try:
            with lockd.connect(endpoints, key=pipe) as client:
                assert client.whoami() and client._options.key == str(pipe)
        finally:
            agent.kill()


@pytest.mark.parametrize("content, text", [(b"", " is empty"), (b"text", ": there is no valid")])
def test_message_names_the_pipe(endpoints, content, text):
    reader, writer = os.pipe()
    os.write(writer, content)
    os.close(writer)
    with open(reader), pytest.raises(lockd.Invalid, match=f"the pipe /dev/fd/{reader}{text}"):
        lockd.connect(endpoints, key=f"/dev/fd/{reader}")

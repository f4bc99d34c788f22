# SPDX-License-Identifier: Apache-2.0
"""The package in the workers of gunicorn and Celery: two requests overlap, and after a graceful
shutdown no session is left."""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import socket
import subprocess
import sys
from typing import Callable, Dict, Iterator, List

import celery
import pytest
from harness.cell import Cell
from harness.tap import wait_for
from sessions import sessions, wait_closed

import lockd

HERE = pathlib.Path(__file__).parent


def environment(cell: Cell, name: str, **more: str) -> Dict[str, str]:
    return {**os.environ, "LOCKD_ENDPOINTS": cell.endpoints, "EVENTLET_NO_GREENDNS": "yes",
            "PYTHONPATH": f"{os.environ['PYTHONPATH']}:{HERE}", "WORKERS_NAME": name, **more}


@contextlib.contextmanager
def serving(cell: Cell, folder: pathlib.Path, arguments: List[str], env: Dict[str, str],
            keep: List[int]) -> Iterator[None]:
    before, log = sessions(cell), folder / "log"
    with log.open("w") as output, subprocess.Popen(
            [sys.executable, "-B", "-m", *arguments], env=env, cwd=folder, pass_fds=keep,
            stdin=subprocess.DEVNULL, stdout=output, stderr=output) as server:
        try:
            yield
            server.terminate()
            server.wait()
        finally:
            server.kill()
            if server.returncode != 0:
                print(log.read_text(), file=sys.stderr)
    assert "Traceback" not in log.read_text(), log.read_text()
    wait_closed(cell, before)


def overlap(cell: Cell, name: str, request: Callable[[str], object]) -> None:
    with lockd.connect(cell.endpoints, timeout=60) as client:
        request("wait")
        wait_for("the first request", lambda: client.exists(f"{name}/began"), 30)
        request("free")
        wait_for("both requests", lambda: client.exists(f"{name}/wait"), 30)


@pytest.mark.parametrize("options", [
    "-w 2 --preload", "-k gthread --threads 2 --preload", "-k gevent", "-k eventlet",
    "-k gevent --preload", "-k eventlet --preload"])
def test_gunicorn(cell: Cell, tmp_path: pathlib.Path, options: str) -> None:
    name, connections = "web" + options.replace(" ", ""), []
    with socket.create_server(("127.0.0.1", 0)) as listener:
        def request(step: str) -> None:
            connections.append(socket.create_connection(listener.getsockname()))
            connections[-1].sendall(f"GET /{step} HTTP/1.0\r\n\r\n".encode())

        arguments = ["gunicorn", "-b", f"fd://{listener.fileno()}", *options.split(), "workers:web"]
        with serving(cell, tmp_path, arguments, environment(cell, name), [listener.fileno()]):
            overlap(cell, name, request)
            for connection in connections:
                with connection, connection.makefile() as reply:
                    assert "200 OK" in reply.read()


@pytest.mark.parametrize("pool", ["prefork", "threads", "gevent", "eventlet"])
def test_celery(cell: Cell, tmp_path: pathlib.Path, pool: str) -> None:
    queue, outbox = tmp_path / "queue", tmp_path / "outbox"
    queue.mkdir()
    outbox.mkdir()
    settings = {"broker_url": "filesystem://", "worker_enable_remote_control": False,
                "broker_transport_options": {
                    "data_folder_in": str(queue), "data_folder_out": str(outbox),
                    "control_folder": str(tmp_path), "polling_interval": 0.1}}
    env = environment(cell, f"celery-{pool}", WORKERS_CELERY=json.dumps(settings))
    arguments = ["celery", "-A", "workers", "worker", "-P", pool, "-c", "2", "-O", "fair"]
    with serving(cell, tmp_path, arguments, env, []), celery.Celery(changes=settings) as app:
        def request(step: str) -> None:
            app.send_task("work", [step])
            # The worker reads a message's file as soon as it exists, even if it is still empty.
            message, = outbox.iterdir()
            message.rename(queue / message.name)

        overlap(cell, f"celery-{pool}", request)

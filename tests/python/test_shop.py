# SPDX-License-Identifier: Apache-2.0
"""The shop of the manual runs in gunicorn and Celery, and survives killed masters and paused
workers.  So does its test suite."""

from __future__ import annotations

import contextlib
import http.client
import json
import os
import pathlib
import shlex
import signal
import socket
import sqlite3
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from typing import Iterator, NamedTuple

import pytest
from harness.manual import programs
from harness.recipes import write_programs
from harness.tap import PATIENCE, wait_for

import lockd
from lockd.testing import TemporaryCell

for _module in ("celery", "flask", "gevent", "gunicorn"):
    pytest.importorskip(_module)

ORDERS = range(1, 9)  # All servers get each of these at once.
PAUSED = (101, 102, 103)  # One for each server, whose worker stops while it packs.

# Stands in for shop.py, and notes each beginning and end of pack().
OBSERVED = """
import os, signal
import shop as unchanged
from shop import tasks, web

tasks.conf.update(broker_url="filesystem://", broker_transport_options={
    "data_folder_in": "in", "data_folder_out": "out", "polling_interval": 0.05})

def note(*words):
    with open("notes", "a") as notes:
        notes.write(" ".join(map(str, words)) + "\\n")

def pack(number, original=unchanged.pack):
    note("begin", number, os.getpid())
    if os.path.exists(f"pause-{number}"):
        os.remove(f"pause-{number}")
        os.kill(os.getpid(), signal.SIGSTOP)
    original(number)
    note("end", number, os.getpid())

unchanged.pack = pack
"""


class Note(NamedTuple):
    what: str
    number: int
    pid: int


class Shop:
    """The manual's three servers in a folder."""

    def __init__(self, folder: pathlib.Path, exits: contextlib.ExitStack) -> None:
        self.folder = folder
        self.ports: list[int] = []
        write_programs(folder, ["shop"])
        (folder / "observed.py").write_text(OBSERVED)
        (folder / "notes").touch()
        for name in ("in", "out"):
            (folder / name).mkdir()
        for line in programs("sh")["servers"].replace("shop:", "observed:").splitlines():
            words, descriptors = shlex.split(line), []
            if words[0] == "gunicorn":
                listener = exits.enter_context(socket.create_server(("127.0.0.1", 0)))
                self.ports.append(listener.getsockname()[1])
                descriptors = [listener.fileno()]
                words += ["--bind", f"fd://{listener.fileno()}", "--timeout", "0"]
            else:
                words += ["--without-gossip", "--without-mingle", "--without-heartbeat"]
            with open(folder / "log", "a") as log:
                server = exits.enter_context(subprocess.Popen(
                    [sys.executable, "-B", "-m", *words], cwd=folder, stdout=log, stderr=log,
                    pass_fds=descriptors, start_new_session=True))
            exits.callback(os.killpg, server.pid, signal.SIGKILL)

    def post(self, server: int, number: int) -> int:
        link = http.client.HTTPConnection("127.0.0.1", self.ports[server], timeout=PATIENCE * 30)
        with contextlib.closing(link):
            link.request("POST", f"/orders/{number}/ship")
            return link.getresponse().status

    def insist(self, server: int, number: int) -> None:
        while (status := self.post(server, number)) != 200:
            assert status in (409, 503)

    def delay(self, *numbers: int) -> None:
        subprocess.run([sys.executable, "-Bc", "import observed, shop\n"
                        f"for number in {numbers}: shop.ship_later.delay(number)"],
                       cwd=self.folder, check=True)

    def notes(self) -> list[Note]:
        """Also delivers tasks.  Celery's own folder would show the worker half-written files."""
        for message in (self.folder / "out").iterdir():
            with contextlib.suppress(ValueError):
                json.loads(message.read_text())
                message.rename(self.folder / "in" / message.name)
        lines = map(str.split, (self.folder / "notes").read_text().splitlines())
        return [Note(what, int(number), int(pid)) for what, number, pid in lines]

    def shipped(self) -> dict[int, int]:
        with contextlib.closing(sqlite3.connect(self.folder / "shop.db", timeout=60)) as db:
            return dict(db.execute("SELECT number, shipped FROM orders"))


@pytest.fixture
def shop(temporary: TemporaryCell, tmp_path: pathlib.Path) -> Iterator[Shop]:
    with contextlib.ExitStack() as exits:
        yield Shop(tmp_path, exits)
    assert "Traceback" not in (log := (tmp_path / "log").read_text()), log


def test_each_order_is_shipped_once_whatever_fails(temporary: TemporaryCell, shop: Shop) -> None:
    def packers() -> list[int]:
        return [note.pid for note in shop.notes() if note.number in PAUSED]

    with ThreadPoolExecutor(2 * len(ORDERS)) as pool, lockd.connect() as cell:
        shop.delay(*ORDERS, 99)
        wait_for("the Celery worker", shop.notes, 30)
        requests = [pool.submit(shop.insist, server, number)
                    for number in ORDERS for server in (0, 1)]
        for number in (2, 5, 8):
            wait_for(f"order {number}", lambda: any(n.number == number for n in shop.notes()), 30)
            temporary.kill_master()
        assert [request.result() for request in requests] == [None] * len(requests)
        wait_for("the last task", lambda: shop.shipped().get(99), 30)
        for number in ORDERS:  # One holder has packed it, from beginning to end.
            assert [note.what for note in shop.notes() if note.number == number] == ["begin", "end"]

        for number in PAUSED:
            (shop.folder / f"pause-{number}").touch()
        late = [pool.submit(shop.post, server, PAUSED[server]) for server in (0, 1)]
        shop.delay(PAUSED[2])
        wait_for("three paused workers", lambda: len(packers()) == len(PAUSED), 30)
        paused = packers()
        temporary.kill_master()
        for number in PAUSED:  # The workers may not notice it in time, so the tokens must help.
            with contextlib.suppress(lockd.NotFound):  # The lease may have expired by itself.
                temporary.expire_session(f"orders/{number}", wait=False)
        shop.delay(PAUSED[0])
        list(pool.map(shop.insist, (1, 0, 1), PAUSED))
        for pid in paused:
            os.kill(pid, signal.SIGCONT)
        assert [request.result() for request in late] == [503, 503]
        wait_for("the paused workers", lambda: len(packers()) == 4 * len(PAUSED), 30)
        wait_for("a cell without files", lambda: shop.notes() and not cell.list(), 30)
    assert shop.shipped() == dict.fromkeys((*ORDERS, 99, *PAUSED), 1)


def test_the_suite_of_the_manual_passes(tmp_path: pathlib.Path, nowhere: str) -> None:
    write_programs(tmp_path, ["shop", "conftest", "test_shop"])
    done = subprocess.run([sys.executable, "-B", "-m", "pytest"], cwd=tmp_path, text=True,
                          env={**os.environ, "LOCKD_ENDPOINTS": nowhere}, capture_output=True)
    assert done.returncode == 0 and " 4 passed" in done.stdout, done.stdout + done.stderr

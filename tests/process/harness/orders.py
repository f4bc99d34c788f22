# SPDX-License-Identifier: Apache-2.0
"""orders.py -- leaves a group's work unfinished, by sending single orders of `lockctl group`."""

from __future__ import annotations

import base64
import contextlib
import struct
import threading
from collections.abc import Iterator

from harness.cell import Cell
from harness.group import administrator, look
from harness.tap import Threads

# enum group_step of lease/api/group_order.h.
SEAL, ANNOUNCE, WITHDRAW, FREEZE = 6, 9, 10, 11


def order(cell: Cell, step: int, peer: int = 0, amount: int = 0, name: bytes = b"",
          data: bytes = b"") -> None:
    """Sends one order, as a mover does that dies afterwards."""
    with administrator(cell) as client:
        encoded = (struct.pack(">BB6QB", 1, step, look(client).cell, peer, 1, amount, 0, 1, 0)
                   + struct.pack(">I", len(name)) + name + struct.pack(">I", len(data)) + data)
        client.call("group.order", content_base64=base64.b64encode(encoded).decode())


@contextlib.contextmanager
def frozen(cell: Cell, peer: int, name: str, withdraws: bool = True) -> Iterator[None]:
    """Acts as a mover that is alive, but makes no progress.  The master would withdraw the move of
    a silent one."""
    stopped, threads = threading.Event(), Threads()

    def announce_again() -> None:
        while not stopped.wait(0.5):
            order(cell, ANNOUNCE, peer=peer, name=name.encode())

    order(cell, ANNOUNCE, peer=peer, name=name.encode())
    order(cell, FREEZE, peer=peer, amount=60000, name=name.encode())
    threads.start(announce_again)
    try:
        yield
    finally:
        stopped.set()
        threads.join()
    if withdraws:
        order(cell, WITHDRAW)


def seal(cell: Cell, *replacements: tuple[str, str]) -> None:
    """Begins a change of the map in one cell.  The next map differs by these pairs of texts."""
    with administrator(cell) as client:
        epoch = look(client).epoch
        text = client.read("node.get", name="/ls/local/.group")["content"]
    for old, new in ((f"epoch {epoch}", f"epoch {epoch + 1}"), *replacements):
        text = text.replace(old, new)
    order(cell, SEAL, amount=epoch, data=text.encode())

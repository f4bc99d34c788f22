# SPDX-License-Identifier: Apache-2.0
"""hidden.py -- cells whose advertised addresses no client can use, as behind NAT."""

from __future__ import annotations

import contextlib
import select
import socket
from collections.abc import Iterator
from typing import Any

from harness import forwarding
from harness.cell import Cell


@contextlib.contextmanager
def hidden(cell: Cell, silent: bool, **changes: Any) -> Iterator[list[socket.socket]]:
    """Restarts the cell with advertised addresses that never answer, or else refuse."""
    with contextlib.ExitStack() as stack:
        holes = [stack.enter_context(socket.socket()) for _ in cell.replicas]
        for replica, hole in zip(cell.replicas, holes):
            hole.bind((cell.host, 0))
            if silent:
                hole.listen(1000)
            replica.kill()
            replica.write_config(advertise=f"{cell.host}:{hole.getsockname()[1]}",
                                 http=replica.http, **changes)
        cell.restart_killed()
        forwarding.await_followers(cell)
        yield holes


def were_tried(holes: list[socket.socket]) -> bool:
    """Whether a client has connected to one of the silent addresses."""
    return bool(select.select(holes, [], [], 0)[0])

# SPDX-License-Identifier: Apache-2.0
"""A web application and a Celery task, for test_workers.py.  The module connects, and uses the
cell, before a server forks its workers or patches them."""

from __future__ import annotations

import json
import os
import threading
from typing import Any, Callable, List

import lockd

cell = lockd.connect(lease=60, timeout=60)
NAME = os.environ["WORKERS_NAME"]
cell.mkdir(NAME)
done = cell.mirror(NAME)


def work(step: str) -> None:
    """The step "wait" ends only if "free" can run meanwhile."""
    if step == "wait":
        with cell.lock(f"{NAME}-lock"):
            cell.put(f"{NAME}/began", "")
            next(snapshot for snapshot in done.snapshots() if "free" in snapshot)
    cell.put(f"{NAME}/{step}", "")
    assert step in done


def web(request: Any, respond: Callable[..., object]) -> List[bytes]:
    work(request["PATH_INFO"][1:])
    respond("200 OK", [])
    return []


if "WORKERS_CELERY" in os.environ:
    import celery
    app = celery.Celery(changes=json.loads(os.environ["WORKERS_CELERY"]))
    app.task(work, name="work")

if "WORKERS_CELERY" in os.environ:
    # Without a second thread, Celery raises in its signal handler, which can corrupt gevent's pool.
    threading.Thread(target=threading.Event().wait, daemon=True).start()

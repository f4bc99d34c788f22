# SPDX-License-Identifier: Apache-2.0
"""shop.py -- fills a group with the files and jobs of a small shop, for the console to show."""

from __future__ import annotations

import json
import time

from harness.console import begin_wait
from harness.group import Group
from harness.sessions import Session

HOSTILE = "<img src=x onerror=alert(1)>&\"'\u202e" + "long" * 50


def write_files(group: Group) -> None:
    settings = {"database": {"host": "db-1.internal", "port": 5432, "pool_size": 20},
                "features": ["coupons", "wish-list"], "timeout_ms": 2500}
    group.ctl("put", "-p", "shop/config/checkout.json", json.dumps(settings, indent=2) + "\n")
    for change in ({"timeout_ms": 250}, {"features": ["coupons", "gift-cards", "wish-list"]}):
        settings.update(change)
        group.ctl("put", "shop/config/checkout.json", json.dumps(settings, indent=2) + "\n")
    group.ctl("put", "shop/config/broken.json", '{"retries": 3,}')
    group.ctl("put", "--ttl", "1h", "shop/config/banner", "Free delivery until Sunday\n")
    group.ctl("put", "shop/config/logo.bin", "-", stdin=bytes(range(256)) * 2)
    group.ctl("put", f"shop/config/{HOSTILE}", HOSTILE * 5)
    group.ctl("quota", "shop", "--nodes", "100", "--bytes", "1MiB")
    for name in ("billing", "mail", "search", "stock"):
        group.ctl("put", "-p", f"{name}/version", "1")


def run_jobs(group: Group) -> dict[str, Session]:
    """Returns the sessions, by their labels.  They stay for a minute."""
    cell = group.owner("shop")
    labels = ("scheduler-1", "scheduler-2", "export@batch-1", "export@batch-2", "export@batch-3",
              "invoices@app-1", "refunds@app-2", HOSTILE[:100])
    jobs = {label: Session(cell.addresses, lease_ms=60000, label=label) for label in labels}
    leader, export = "/ls/local/shop/scheduler", "/ls/local/shop/nightly-export"
    jobs["scheduler-1"].acquire(leader)
    jobs["scheduler-1"].call("node.put", name=leader, content="10.0.3.17:8080")
    begin_wait(cell, jobs["scheduler-2"], leader)
    jobs[HOSTILE[:100]].acquire(f"/ls/local/shop/config/{HOSTILE}")

    turns = [jobs[f"export@batch-{number}"] for number in (1, 2, 3)]
    token = turns[0].acquire(export)
    for turn in range(4):
        time.sleep(0.25)
        for waiter in (1, 2) if turn == 0 else (turn + 2,):
            begin_wait(cell, turns[waiter % 3], export)
            time.sleep(0.1)
        time.sleep(0.3 * (turn % 2))
        turns[turn % 3].release(export, token)
        token = turns[(turn + 1) % 3].end_acquire()
    begin_wait(cell, turns[0], export)

    one, other = jobs["invoices@app-1"], jobs["refunds@app-2"]
    one.acquire("/ls/local/shop/ledger")
    other.acquire("/ls/local/shop/payouts")
    begin_wait(cell, one, "/ls/local/shop/payouts")
    begin_wait(cell, other, "/ls/local/shop/ledger")
    return jobs

# SPDX-License-Identifier: Apache-2.0
"""part_peers.py -- lockd beside ZooKeeper and etcd, without TLS."""

from __future__ import annotations

import contextlib

import cells
import servers
from measuring import GETS, HANDOFFS, LOCK_LATENCY, LOCKS, MIXED, PUT_LATENCY, PUTS, STALE_GETS
from turns import Comparison

PART = Comparison(
    rows=(PUT_LATENCY, LOCK_LATENCY, PUTS, GETS, STALE_GETS, LOCKS, HANDOFFS, MIXED),
    lockd=lambda: contextlib.nullcontext([]),  # lockbench starts the cell.
    etcd=cells.Etcd,
    zookeeper=lambda folder: servers.ensemble("zookeeper", folder),
    client_options=lambda: [],
).part()

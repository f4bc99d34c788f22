# SPDX-License-Identifier: Apache-2.0
"""part_tls.py -- lockd beside ZooKeeper and etcd, all with mutual TLS."""

from __future__ import annotations

import tls_servers
from measuring import GETS, LOCKS, MIXED, PUTS, STALE_GETS
from turns import Comparison

PART = Comparison(
    rows=(PUTS, GETS, STALE_GETS, LOCKS, MIXED),
    lockd=tls_servers.lockd,
    etcd=tls_servers.Etcd,
    zookeeper=tls_servers.ZooKeeper,
    client_options=lambda: ["-t", ",".join(tls_servers.client_files())],
).part()

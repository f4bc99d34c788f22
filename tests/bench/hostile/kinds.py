# SPDX-License-Identifier: Apache-2.0
"""kinds.py -- the kinds of hostile clients.

Each stands for one machine behind a link of 100 Mbit/s.  It sends at most 12.5 million bytes and
opens at most 2,000 connections a second.  prepare() makes the files that the attacks use.
"""

import dataclasses
import json

from attack import WIRE, Attack

from harness.hostile import FORGED

BIG = "/ls/local/hostile/big"
CROWD = "/ls/local/hostile/crowd"
FOLDER = "/ls/local/hostile"
BIG_BYTES = 250 * 1024
MANY, FEW = 1024, 96            # Descriptors of a replica.
CROWD_COUNT = 1000              # The most entries of one answer.


def line(method, **params):
    message = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
    return json.dumps(message).encode() + b"\n"


def prepare(connection):
    """Makes a file and a directory of the largest size."""
    for name in (FOLDER, CROWD):
        connection.call("node.create", name=name, kind="directory")
    connection.call("node.put", name=BIG, content="x" * BIG_BYTES)
    for first in range(0, CROWD_COUNT, 50):
        for number in range(first, first + 50):
            connection.request("node.put", name=f"{CROWD}/{number:0200}", content="x")
        for _ in range(50):
            assert "result" in connection.answer()


def watches(count):
    """A request for `count` watches of all changes in the cell."""
    return line("watch.add", watches=[{"watch": n + 1, "name": "/ls/local", "scope": "subtree",
                                       "content": True, "old_content": True}
                                      for n in range(count)])


def floods(descriptors):
    """Attacks that exhaust the descriptors of replicas that have this many."""
    return (
        # Half of them go to the master.
        Attack("held connections", 3 * descriptors, opened_per_s=2000),
        Attack("connect and close", 200, opened_per_s=2000, life_s=0.0),
    )


def kinds():
    return (
        Attack("nothing", 0),  # The baseline: how much the ratio varies by itself.
        *floods(MANY),
        Attack("slow readers", 200, life_s=5.0, payload=line("node.get", name=BIG, level="stale"),
               bytes_per_s=1_000_000, read_per_s=1_000_000),
        Attack("half lines", 1000, payload=line("node.get", name=BIG).rstrip(b"\n") + b" " * 9999,
               bytes_per_s=5000),
        Attack("garbage", 50, payload=(b"\x00\xff{[\"" * 40 + b"\n") * 50, bytes_per_s=WIRE),
        Attack("empty objects", 50, payload=b"{}\n" * 1000, bytes_per_s=WIRE),
        Attack("huge lines", 50, payload=b"x" * (1 << 20), bytes_per_s=WIRE),
        Attack("deep JSON", 50, payload=(b"[" * 10000 + b"\n") * 10, bytes_per_s=WIRE),
        Attack("long lists", 50, payload=line("node.list", name=CROWD) * 10,
               bytes_per_s=1_000_000),
        Attack("large files", 50, payload=line("node.put", name=BIG, content="x" * BIG_BYTES),
               bytes_per_s=WIRE),
        Attack("small files", 50, payload=line("node.put", name=BIG + "-not", content="x") * 10,
               bytes_per_s=WIRE),
        Attack("forged KeepAlives", 50, payload=line("session.keepalive", session=FORGED) * 100,
               bytes_per_s=WIRE),
        Attack("eager watchers", 50, greeting=watches(1000), bytes_per_s=WIRE),
        Attack("deaf watchers", 50, life_s=2.0, greeting=watches(1000), bytes_per_s=WIRE,
               read_per_s=0),
    )


def kinds_of_few():
    return tuple(dataclasses.replace(attack, name=f"{attack.name}, {FEW} descriptors")
                 for attack in floods(FEW))

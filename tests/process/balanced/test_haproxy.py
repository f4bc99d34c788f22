# SPDX-License-Identifier: Apache-2.0
"""Clients keep their locks behind HAProxy, with the configuration of the manual."""

from __future__ import annotations

import shutil

from balanced.haproxy import Clients, balanced
from harness.cell import STEADY, Cell
from harness.forwarding import links
from harness.outcome import ok
from harness.scenarios import needs_package
from harness.tap import Skip, case, main

for shape, plain in {"plain": True, "protected": False}.items():

    @case(f"{shape}: behind HAProxy, transfers and kills cost no lock", seconds=120)
    def _(plain: bool = plain) -> None:
        needs_package()
        if shutil.which("haproxy") is None:
            raise Skip("haproxy isn't installed")
        with Cell(plain=plain, **STEADY) as cell, balanced(cell) as balancer, \
                Clients(balancer, lease_s=30) as clients:
            forwarded = 0
            for _ in range(4):
                forwarded += sum(links(follower) for follower in cell.followers())
                assert clients.transfer().unknown == 0
            assert forwarded > 0
            for _ in range(2):
                assert clients.kill_master().lost == 0
            balancer.await_master()
            for address in (balancer.address, balancer.master_address):
                assert ok(cell.lockctl("locks", endpoints=address)).count("/held") == 6


main()

# SPDX-License-Identifier: Apache-2.0
"""footprint.py -- the memory and descriptors of long-lived processes, and whether they stay flat.

The first quarter of the samples is the warm-up.  The last quarter is compared with the second.
"""

from __future__ import annotations

import os
import pathlib
import statistics
from collections.abc import Iterator, Sequence
from typing import NamedTuple

GROWTH_MIB_MAX = 2
GROWTH_MIB_MAX_OF = {"Go": 4, "Java": 8, "Node": 8}  # Their garbage collectors resize the heap.
GROWTH_DESCRIPTORS_MAX = 8
ROWS = 12


class Sample(NamedTuple):
    minute: float
    mib: float
    descriptors: int


def measure(pid: int, minute: float) -> Sample:
    """Leaves out the pages of programs and libraries, which the kernel loads and drops at will."""
    lines = pathlib.Path(f"/proc/{pid}/status").read_text().splitlines()
    kib = sum(int(line.split()[1]) for line in lines
              if line.startswith(("RssAnon:", "RssShmem:", "VmSwap:")))
    return Sample(minute, kib / 1024, len(os.listdir(f"/proc/{pid}/fd")))


def periods(samples: Sequence[Sample], count: int) -> list[Sample]:
    """Each period's median memory, and its fewest descriptors, because a master has more."""
    parts = (samples[len(samples) * at // count:len(samples) * (at + 1) // count]
             for at in range(count))
    return [Sample(part[-1].minute, statistics.median(one.mib for one in part),
                   min(one.descriptors for one in part)) for part in parts if part]


def table(processes: dict[str, list[Sample]]) -> Iterator[str]:
    yield "minute" + "".join(f"{name:>11}" for name in processes) + "   (MiB/descriptors)"
    for row in zip(*(periods(samples, ROWS) for samples in processes.values())):
        yield f"{row[0].minute:6.1f}" + "".join(
            f"{one.mib:.1f}/{one.descriptors}".rjust(11) for one in row)


def growth(processes: dict[str, list[Sample]]) -> Iterator[str]:
    """The violations."""
    for name, samples in processes.items():
        _, early, _, late = periods(samples, 4)
        if late.mib - early.mib > GROWTH_MIB_MAX_OF.get(name, GROWTH_MIB_MAX):
            yield f"{name} grew from {early.mib:.1f} to {late.mib:.1f} MiB"
        if late.descriptors - early.descriptors > GROWTH_DESCRIPTORS_MAX:
            yield f"{name} grew from {early.descriptors} to {late.descriptors} descriptors"

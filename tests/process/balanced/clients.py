# SPDX-License-Identifier: Apache-2.0
"""clients.py ADDRESS LEASE_S -- clients with default settings, each with its own connection.

Some hold a lock all the time, one acquires and releases a lock without pause, and one writes
without a session.  For each line of input, the program waits for a new grant and a new write, and
prints a Report of haproxy.py as JSON.
"""

from __future__ import annotations

import json
import sys
import threading
import time

import lockd

HOLDERS = 6  # Round robin gives two of them to each replica.


class Work:
    def __init__(self) -> None:
        self.progress = threading.Condition()
        self.grants = self.writes = self.unknown = 0
        self.granted_at, self.gap_s = time.monotonic(), 0.0

    def cycle(self, cell: lockd.Cell) -> None:
        while True:
            with cell.lock("cycled"), self.progress:
                before, self.granted_at = self.granted_at, time.monotonic()
                self.gap_s = max(self.gap_s, self.granted_at - before)
                self.grants += 1
                self.progress.notify()

    def write(self, cell: lockd.Cell) -> None:
        while True:
            try:
                cell.put("written", "text")
            except lockd.OutcomeUnknown:
                self.unknown += 1
            with self.progress:
                self.writes += 1
                self.progress.notify()

    def take_gap_s(self) -> float:
        with self.progress:
            # The first of each may have begun earlier.
            grants, writes = self.grants + 2, self.writes + 2
            if not self.progress.wait_for(lambda: self.grants >= grants and self.writes >= writes,
                                          timeout=120):
                sys.exit("clients.py: the clients make no progress")
            gap_s, self.gap_s = self.gap_s, 0.0
            return gap_s


def main() -> None:
    def connect() -> lockd.Cell:
        return lockd.connect(sys.argv[1], lease=float(sys.argv[2]), timeout=60)

    locks = [connect().lock(f"held{number}") for number in range(HOLDERS)]
    held = [lock.__enter__() for lock in locks]
    work = Work()
    for task in (work.cycle, work.write):
        threading.Thread(target=task, args=(connect(),), daemon=True).start()
    for _ in sys.stdin:
        report = {"gap_s": work.take_gap_s(), "lost": sum(one.lost.is_set() for one in held),
                  "unknown": work.unknown}
        print(json.dumps(report), flush=True)


main()

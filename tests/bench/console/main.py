# SPDX-License-Identifier: Apache-2.0
"""main.py -- the web console of a large protected cell: how long each page takes, and how much a
visitor that reloads without pause slows the clients down.

    tools/dev/run.sh console [OPTION]...

The locks are scattered over the files and the sessions.  That is the worst case for the searches,
which then miss the processor's caches at every step.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import random
import statistics
import threading
import time
from collections.abc import Iterable, Iterator

from harness.cell import STEADY, Cell, Replica, run
from harness.console import configure, visitor
from harness.measuring import LOCKBENCH
from harness.protection import USER
from harness.tap import wait_for

ROOT, TXN_SIZE, WINDOW = "/ls/local/big", 128, 100
LOADS = {"1,000 gets a second": ("get", "--rate", "1000", "--clients", "4"),
         "32 writers": ("put", "--clients", "32")}


def name_of(number: int) -> str:
    return f"{ROOT}/orders/order-{number:08}"


def pipeline(master: Replica, requests: Iterable[tuple[str, dict]]) -> list[dict]:
    """Sends the requests, at most WINDOW at a time, and returns their results."""
    results, sent = [], 0
    with master.connect(timeout=120) as client:
        for method, params in requests:
            client.request(method, **params)
            sent += 1
            if sent - len(results) >= (8 if method == "node.txn" else WINDOW):
                results.append(client.answer()["result"])
        results += [client.answer()["result"] for _ in range(sent - len(results))]
    return results


def write_files(master: Replica, count: int) -> None:
    large = json.dumps([{"id": i, "tags": ["a", "<b>"]} for i in range(7200)])
    lines = [f"setting{i} = {i}\n" for i in range(200)]
    with master.connect() as client:
        client.call("node.put", name=name_of(0), content="x", parents=True)
        client.call("node.put", name=f"{ROOT}/large.json", content=large)
    pipeline(master, (("node.txn", {"then": [
        {"op": "put", "name": name_of(number), "content": "some content"}
        for number in range(first, min(first + TXN_SIZE, count))]})
        for first in range(0, count, TXN_SIZE)))
    pipeline(master, (("node.put", {"name": f"{ROOT}/settings",
                                    "content": "".join(random.sample(lines, len(lines)))})
                      for _ in range(30)))


@contextlib.contextmanager
def locked(master: Replica, options: argparse.Namespace) -> Iterator[list[str]]:
    """Yields the names of the locks.  Half of the sessions hold them, and the others wait."""
    sessions = [result["session"] for result in pipeline(master, (
        ("session.open", {"lease_ms": 60000, "label": f"worker-{i}@host-{i % 100}"})
        for i in range(options.sessions)))]
    done = threading.Event()

    def keep_alive() -> None:
        while not done.wait(25):
            pipeline(master, (("session.keepalive", {"session": s}) for s in sessions))

    keeper = threading.Thread(target=keep_alive, daemon=True)
    keeper.start()
    names = [name_of(number) for number in random.sample(range(options.files), options.locks)]
    half = len(sessions) // 2

    def acquire(i: int, first: int) -> dict:
        return {"name": names[i], "session": sessions[first + i % half], "request": 1 + i // half,
                "ack": [i // half]}

    pipeline(master, (("lock.acquire", acquire(i, 0)) for i in range(len(names))))
    for first in range(0, options.waiters, 500):
        last = min(first + 500, options.waiters)
        with master.connect() as client:
            for i in range(first, last):
                client.request("lock.acquire", **{**acquire(i, half), "ack": [0]})
            wait_for("the waiters", lambda n=last: master.status()["locks_waiting"] >= n)
    try:
        yield names
    finally:
        done.set()
        keeper.join()  # Its last round needs the cell.


def paths_of(lock: str, session: str) -> dict[str, str]:
    path = lock.removeprefix("/ls/local")
    return {
        "overview": "/",
        "directory of all files": "/files/big/orders?q=order-005",
        "file of 256 KiB as text": "/files/big/large.json",
        "the same as JSON": "/files/big/large.json?show=json",
        "history with 25 diffs": "/history/big/settings",
        "history, all of it searched": "/history/big/large.json",
        "history of locks below a directory": "/history/big/orders?show=locks",
        "locks": "/locks",
        "locks, all searched": "/locks?q=nothing",
        "elections, all searched": "/locks?show=elections",
        "one lock with its timeline": f"/lock{path}",
        "deadlocks": "/deadlocks",
        "sessions": "/sessions",
        "sessions, all searched": "/sessions?q=nothing",
        "one session": f"/session/{session}",
    }


def fetch(connection, path: str) -> tuple[float, bool]:
    """Returns the seconds until the last byte, and whether the search was cut short."""
    start = time.monotonic()
    connection.request("GET", path)
    reply = connection.getresponse()
    body = reply.read()
    assert reply.status == 200, (path, reply.status)
    return time.monotonic() - start, b"Search further" in body


def time_pages(cell: Cell, paths: dict[str, str]) -> None:
    print(f"{'7 loads: median ms, worst ms, cut short':40} {'master':>17} {'follower':>17}")
    for title, path in paths.items():
        columns = []
        for replica in (cell.master(), cell.followers()[0]):
            with contextlib.closing(visitor(replica, USER).connect()) as connection:
                fetch(connection, "/livez")
                results = []
                for _ in range(7):
                    results.append(fetch(connection, path))
                    time.sleep(min(20 * results[-1][0], 2))  # The console gets 5 % of the loop.
            times, cut = zip(*results, strict=True)
            columns.append(f"{1000 * statistics.median(times):6.1f} {1000 * max(times):6.1f} "
                           f"{sum(cut):3}")
        print(f"{title:40} {' '.join(columns)}", flush=True)


@contextlib.contextmanager
def reloading(master: Replica, paths: list[str]) -> Iterator[None]:
    """Six connections, like a browser's, load the pages in turn and without pause."""
    done = threading.Event()

    def reload(first: int) -> None:
        with contextlib.closing(visitor(master, USER).connect()) as connection:
            while not done.is_set():
                fetch(connection, paths[first % len(paths)])
                first += 1

    threads = [threading.Thread(target=reload, args=(3 * i,)) for i in range(6 if paths else 0)]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        done.set()
        for thread in threads:
            thread.join()


def time_clients(cell: Cell, paths: list[str], pairs: int) -> None:
    def measure(load: tuple[str, ...], reloaded: list[str]) -> dict:
        with reloading(cell.master(), reloaded):
            done = run(LOCKBENCH, *load, "--endpoints", cell.endpoints, "--warmup", "1",
                       "--seconds", "5", "-o", "json", *cell.identity_options(), timeout=120)
        assert done.returncode == 0, done.stderr.decode()
        return json.loads(done.stdout)

    for title, load in LOADS.items():
        results = [(measure(load, []), measure(load, paths)) for _ in range(pairs)]
        print(f"\n{title + ', median of the pairs':48} {'alone':>9} {'visited':>9} {'ratio':>6}")
        for figure in ("ops_per_s", "p50_us", "p99_us", "p999_us", "max_us"):
            alone, visited = (statistics.median(pair[i][figure] for pair in results)
                              for i in (0, 1))
            ratio = statistics.median(two[figure] / one[figure] for one, two in results)
            print(f"{figure:48} {alone:9.0f} {visited:9.0f} {ratio:6.2f}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(prog="run.sh console")
    parser.add_argument("programs", nargs=2, help=argparse.SUPPRESS)
    parser.add_argument("--files", type=int, default=1_000_000)
    parser.add_argument("--locks", type=int, default=100_000)
    parser.add_argument("--waiters", type=int, default=10_000, help="at most one for each lock")
    parser.add_argument("--sessions", type=int, default=10_000)
    parser.add_argument("--pairs", type=int, default=7, help="of runs without and with the visitor")
    parser.add_argument("--only", default="", help="only pages with this text in their title")
    options = parser.parse_args()
    random.seed(1)
    with configure(Cell(**STEADY, io_threads=None, io_busy_percent=None), tls=True,
                   browse="identified") as cell:
        master = cell.start()
        write_files(master, options.files)
        with locked(master, options) as names:
            session = master.connect().call("session.list", limit=1)["sessions"][0]["session"]
            paths = {title: path for title, path in paths_of(names[0], session).items()
                     if options.only in title}
            cell.wait_settled(60)
            time_pages(cell, paths)
            if options.pairs > 0:
                time_clients(cell, list(paths.values()), options.pairs)


main()

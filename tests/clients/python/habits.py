# SPDX-License-Identifier: Apache-2.0
"""What programs do to the Python package.  Each habit yields the faults that it has found."""

import _thread
import asyncio
import collections
import concurrent.futures
import contextlib
import gc
import os
import threading
import time
import warnings

import lockd
import lockd.aio
from lockd.recipes import Barrier


def misuse(cell, name):
    for options in ({"ifHeld": "a"}, {"guard": "a"}, {"if_lock": ""}, {"if_generation": ""},
                    {"ttl_ms": 5000}, {"ttl": ""}, {"ttl": 0.0001}, {"timeout": ""},
                    {"if_lock": cell.lock(name)}, {"if_lock": []}, {"if_lock": False}):
        with contextlib.suppress(TypeError, ValueError):
            cell.put(name, "x", **options)
            yield str(options)


def unused(cell, name):
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("default")
        cell.lock(name)(lambda: None)()
        {name: None}.setdefault(name, cell.lock(name))
        yield from (str(each.message) for each in caught)
        for _ in range(2):
            cell.lock(name)
    if len(caught) != 1 or "locks nothing" not in str(caught[0].message):
        yield f"the warnings are {caught}"


def unfinished(cell, name):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        for what, work in {"a future": lambda: pool.submit(time.sleep, 0.3),
                           "futures": lambda: [pool.submit(time.sleep, 0.3)],
                           "nested": lambda: {"all": [{pool.submit(time.sleep, 0.3): 1}]},
                           "a generator": lambda: (step for step in range(2))}.items():
            with contextlib.suppress(TypeError):
                cell.lock(name)(work)()
                yield what
    running, finished = concurrent.futures.Future(), concurrent.futures.Future()
    finished.set_result(running)
    for result in (collections.defaultdict(list, a=[running]), collections.OrderedDict(a=running),
                   collections.deque([running]), {1: running}.values(), {1: [running]}.items(),
                   concurrent.futures.wait([running], timeout=0), [finished]):
        with contextlib.suppress(TypeError):
            cell.lock(name)(lambda: result)()
            yield repr(result)
    ended = asyncio.sleep(0)
    ended.close()
    for result, expected in (([ended], 0), ({"count": 1, "heartbeat": running}, 1),
                             ({"id": 1, "mails": [running]}, 1)):
        with warnings.catch_warnings(record=True, action="always") as warned:
            cell.lock(name)(lambda: result)()
        if len(warned) != expected:
            yield f"{len(warned)} warnings for {result}"
    if running.cancelled():
        yield "an unrelated future was cancelled"


def reused(cell, name):
    request = cell.lock(name)
    cell.lock(name, shared=True).acquire().release()
    with request as held:
        if "exclusive" not in held.sequencer:
            yield held.sequencer


def barrier(cell, name):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        first = pool.submit(Barrier(cell, name, 3).wait, 60)
        while not any(entry.stat.size for entry in _entries(cell, f"{name}/0")):
            time.sleep(0.02)
        with contextlib.suppress(lockd.Conflict):
            Barrier(cell, name, 2).wait(5)
            yield "a party with another number has passed"
        for party in [first, *(pool.submit(Barrier(cell, name, 3).wait, 60) for _ in range(2))]:
            party.result()


def _entries(cell, name):
    return cell.list(name) if cell.exists(name) else []


def nested(cell, name):
    with contextlib.suppress(lockd.LockLost), cell.lock(f"{name}/outer") as outer:
        with contextlib.suppress(lockd.LockLost), cell.lock(f"{name}/inner") as inner:
            inner.lost.wait()
        if not outer.lost.is_set():
            yield "the outer lock seems valid"


def no_threads(*_):
    def refuse(*_):
        raise RuntimeError("can't start new thread")

    threading.Thread.start = _thread.start_new_thread = refuse
    return []


def callbacks(cell, name):
    told = threading.Event()
    for number, on_lost in enumerate((lambda _: 1 / 0, lambda _: told.set(), lambda _: 1 / 0)):
        kept.append(cell.lock(f"{name}/{'inner' if number == 2 else number}",
                              on_lost=on_lost).acquire())
    if not told.wait(60):
        yield "a callback wasn't called"


kept = []


def close(_, name):
    before = len(os.listdir("/proc/self/task"))
    with lockd.connect() as cell:
        things = [cell.lock(f"{name}/lock").acquire(), cell.watch(name), cell.mirror(name),
                  cell.register(f"{name}/file")]
    del cell, things  # The idle thread of liblockd lasts as long as they do.
    gc.collect()
    deadline = time.monotonic() + 10
    while (more := len(os.listdir("/proc/self/task")) - before) > 0 and time.monotonic() < deadline:
        time.sleep(0.02)
    if more > 0:
        yield f"{more} threads still run"


def iterator(cell, name):
    watch = cell.watch(name)
    threading.Timer(0.1, watch.close).start()
    return [str(change) for change in watch]


def busy_loop(_, name):
    async def work():
        async with lockd.aio.connect() as cell, cell.lock(name) as held:
            for step in range(6):
                time.sleep(2.5)
                await asyncio.sleep(0)
                if held.lost.is_set():
                    return [f"lost after step {step}"]
        return []

    return asyncio.run(work())

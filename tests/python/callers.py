# SPDX-License-Identifier: Apache-2.0
"""callers.py threads|asyncio ... -- threads or tasks that make random calls of the package.

tests/process/properties/rounds.py describes the other arguments and the commands, and holdings.py
the output.  The calls are written once, as coroutines.  A thread runs its own without a loop, which
works because nothing that it awaits ever suspends.
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
import inspect
import itertools
import logging
import os
import random
import socket
import sys
import threading
import time
import traceback

import lockd
import lockd.aio
from lockd import Delete, Get, If, Put

TASKS = sys.argv[1] == "asyncio"
ENDPOINTS, SEED, LEASE = sys.argv[2], int(sys.argv[3]), int(sys.argv[4]) / 1000
DIRECTORIES = sys.argv[5:]
NAMES = {"lock": 0, "office": 0, "places": 1, "kept": 0}
ENDLESS = float("inf")
FAST_STEPS = 40
OUTCOMES = {lockd.NotAcquired: "locked", lockd.LockLost: "not_held", lockd.NotFound: "no_node",
            lockd.Unavailable: "unavailable", lockd.OutcomeUnknown: "unknown",
            lockd.Conflict: "conflict", lockd.SessionEnded: "expired",
            lockd.WaitEnded: "wait_ended", asyncio.CancelledError: "interrupted"}

# close() must not give up while the master changes, or the session's locks would stay for a lease.
lockd.threads.CLOSING = lockd.aio.loop.CLOSING = ENDLESS
logging.getLogger("lockd").addHandler(logging.NullHandler())

ids = itertools.count(1)
state = {"going": False, "ending": False}
holdings = {}  # The Call of each acquire whose block runs: its Held.


async def result_of(value):
    return await value if inspect.isawaitable(value) else value


async def sleep(seconds):
    await result_of((asyncio if TASKS else time).sleep(seconds))


class Call:
    """A context that prints a call's two lines, and swallows the exceptions of the manual."""

    def __init__(self, session, kind, name="-", mode="-", timeout=ENDLESS, lock=None):
        self.id, self.session, self.kind, self.timeout = next(ids), session, kind, timeout
        self.name, self.outcome, self.number = name, "ok", 0
        ms = -1 if timeout == ENDLESS else round(1000 * timeout)
        os.write(1, f"> {self.id} {time.monotonic_ns()} {session.name} {kind} {name} {mode} {ms} "
                    f"{lock.id if lock else 0}\n".encode())

    def __enter__(self):
        return self

    def __exit__(self, kind, error, trace):
        if kind is lockd.Invalid and "close" in str(error):
            self.outcome = "closed"
        elif kind is lockd.NotAcquired and self.kind == "acquire" and self.timeout > 0:
            self.outcome = "timeout"
        elif kind is not None:
            if kind not in OUTCOMES:
                fail(error)
            self.outcome = OUTCOMES[kind]
        os.write(1, f"< {self.id} {time.monotonic_ns()} {self.outcome} {self.number}\n".encode())
        kept.append(error)  # A program may keep an exception, and with it the call's variables.
        return kind is not asyncio.CancelledError


kept = []


def fail(error):
    traceback.print_exception(type(error), error, error.__traceback__)
    os._exit(1)


def look_at(acquire, held):
    with Call(acquire.session, "look", lock=acquire) as look:
        look.outcome, look.number = "ok" if held.valid_for > 0 else "not_held", held.token
    return look.outcome == "ok"


class Session:
    """A Cell.  A release may run out of time if the seed is even."""

    def __init__(self, label):
        self.name = f"{label}.{next(ids)}"
        self.timeout = ENDLESS if SEED % 2 else 0.02
        self.cell = (lockd.aio if TASKS else lockd).connect(
            ENDPOINTS, label=label, lease=LEASE, timeout=min(self.timeout, 3600))

    async def close(self):
        with Call(self, "close"):
            object.__setattr__(self.cell._options, "timeout", ENDLESS)
            await result_of(self.cell.close())


class Worker:
    def __init__(self, number, sessions, label):
        self.chance = random.Random(f"{SEED} {number}")
        self.sessions, self.label = sessions, label
        self.former = None  # The acquire, name and sequencer of its latest lock.
        self.steps = 0
        self.keeps = number in (0, 7)

    def draw_timeout(self):
        return self.chance.choice([0, 0.001, 0.002]) if self.chance.random() < 0.25 else ENDLESS

    async def rest(self, held=None):
        """Waits while the program is stopped, unless the lock gets lost."""
        self.steps += 1
        fast = self.steps < FAST_STEPS and self.label == "shared"
        await sleep(self.chance.uniform(0, 0.001 if fast else min(1, (self.steps + 10) / 1000)))
        while not (state["going"] or state["ending"] or (held and held.lost.is_set())):
            self.steps = 0
            await sleep(0.1)

    async def run(self):
        while await self.rest() or not state["ending"]:
            session, name = self.sessions[self.label], self.chance.choice(list(NAMES)[:-1])
            step = self.chance.choices(
                [self.replace, self.break_connections, self.watch, self.write_late, self.delete,
                 self.release_another, self.hold], [0.7, 1.5, 3, 4, 12, 2, 70])[0]
            if self.keeps:
                await self.run_and_cancel(self.hold(session, "kept"), 0)
            elif step != self.replace:
                await self.run_and_cancel(step(session, name), 0.35)
            else:
                await step(session, name)

    async def run_and_cancel(self, step, probability):
        """May cancel the step, also twice, after some turns of the loop or some milliseconds."""
        if not TASKS:
            return await step
        task = asyncio.ensure_future(step)
        while not task.done() and self.chance.random() < probability:
            await asyncio.sleep(self.chance.choice([0, 0.001, 0.005]) * self.chance.random())
            for _ in range(self.chance.randrange(4)):
                await asyncio.sleep(0)
            task.cancel()
        await asyncio.wait([task])
        if not task.cancelled():
            task.result()

    # ------------------------------------------------------------------ locks

    async def hold(self, session, name):
        path, timeout = f"{DIRECTORIES[NAMES[name]]}/{name}", self.chance.choice(
            [0, 0.002, 0.02, ENDLESS, ENDLESS])
        mode = self.chance.choice({"lock": ["exclusive", "shared"], "office": ["exclusive"],
                                   "places": ["exclusive"] + 7 * ["places"],
                                   "kept": ["shared"]}[name])
        options = {"shared": {"shared": True}, "places": {"places": 2}}.get(mode, {})
        options["ephemeral"] = self.chance.random() < 0.5
        with Call(session, "acquire", name, mode, timeout) as acquire:
            request = (session.cell.elect(path, "x", timeout) if name == "office"
                       else session.cell.lock(path, timeout, **options))
            held = await result_of(request.__aenter__() if TASKS else request.__enter__())
        if acquire.outcome != "ok":
            return
        acquire.mode, holdings[acquire] = mode, held
        self.former = acquire, name, held.sequencer
        error = None
        try:
            await self.use(session, name, acquire, held)
        except asyncio.CancelledError as cancelled:
            error = cancelled
        del holdings[acquire]
        with Call(session, "free", lock=acquire):
            leaving = (error and type(error), error, None)
            await result_of(request.__aexit__(*leaving) if TASKS else request.__exit__(*leaving))

    async def use(self, session, name, acquire, held):
        acquire.unsure_write = False
        try:
            while name == "kept" and look_at(acquire, held) and not state["ending"]:
                await sleep(0.3)
        finally:
            look_at(acquire, held)
        while look_at(acquire, held) and self.chance.random() < 0.6 and not state["ending"]:
            step = self.chance.choice([self.check, self.write, self.proclaim, self.delete])
            await step(session, name, acquire, held)
            await self.rest(held)

    async def release_another(self, session, _):
        locks = [each for each in list(holdings.items()) if each[0].name != "kept"]
        for acquire, held in locks[:1]:
            with Call(acquire.session, "free", timeout=acquire.session.timeout, lock=acquire):
                await result_of(held.release())

    async def check(self, session, name, acquire, held):
        with Call(session, "check", name, timeout=self.draw_timeout(), lock=acquire) as call:
            valid = await result_of(session.cell.valid(held.sequencer, call.timeout))
            call.outcome = "ok" if valid else "not_held"

    async def proclaim(self, session, name, acquire, held):
        if name == "office":
            with Call(session, "proclaim", name, timeout=session.timeout, lock=acquire):
                await result_of(held.proclaim("y"))

    # ----------------------------------------------------------------- writes

    async def write(self, session, name, acquire, held):
        """Only the exclusive holder writes the counter, so it can't change after its read."""
        cell, path, generation = session.cell, f"{DIRECTORIES[1 - NAMES[name]]}/{name}.counter", 0
        with Call(session, "read", name, timeout=self.draw_timeout()) as read:
            generation = (await result_of(cell.get(path, read.timeout))).generation
        if (read.outcome not in ("ok", "no_node") or acquire.mode != "exclusive"
                or acquire.unsure_write):
            generation = None
        with Call(session, "write", name, timeout=self.draw_timeout(), lock=acquire) as call:
            if self.chance.random() < 0.5:
                await result_of(cell.put(path, "", generation, call.timeout, if_lock=held))
            elif not await result_of(cell.txn(Put(path, "", generation), when=If(held=held),
                                              timeout=call.timeout)):
                call.outcome = "not_held"
        acquire.unsure_write |= call.outcome == "unknown"

    async def write_late(self, session, _):
        if self.former is not None and self.former[2]:
            acquire, name, sequencer = self.former
            with Call(session, "late_write", name, timeout=self.draw_timeout(),
                      lock=acquire) as call:
                await result_of(session.cell.put(f"{self.chance.choice(DIRECTORIES)}/late", "",
                                                 timeout=call.timeout, if_lock=sequencer))

    async def delete(self, session, name, acquire=None, held=None):
        """By the holder, or by a worker that has no lock."""
        cell, path = session.cell, f"{DIRECTORIES[NAMES[name]]}/{name}"
        way = self.chance.choice(["plain", "guarded", "refused", "in a txn", "if free"])
        with Call(session, "delete", name, timeout=self.draw_timeout(), lock=acquire) as call:
            if way in ("in a txn", "if free"):
                when = [If(path, locked=False)] if way == "if free" else []
                done = await result_of(cell.txn(Delete(path), Get(f"{DIRECTORIES[0]}/late"),
                                                when=when, timeout=call.timeout))
                call.outcome = "ok" if done else "locked"
            else:
                await result_of(cell.delete(path, 10**6 if way == "refused" else None, call.timeout,
                                            if_lock=held if way == "guarded" else None))

    # ----------------------------------------------------------------- others

    async def watch(self, session, _):
        cell, directory, streams = session.cell, self.chance.choice(DIRECTORIES), []
        with Call(session, "watch", timeout=session.timeout):
            try:
                streams.append(cell.observe(f"{DIRECTORIES[0]}/office"))
                streams.append(await result_of(cell.watch(directory, recursive=True)))
                tokens, revisions = [], []
                with contextlib.suppress(TimeoutError, asyncio.TimeoutError):
                    for _ in range(3):
                        leader = await result_of(streams[0].next(0.01))
                        tokens += [leader.token] if leader else []
                        revisions.append((await result_of(streams[1].next(0.01))).revision)
                assert tokens == sorted(tokens) and revisions == sorted(revisions)
            finally:
                for stream in streams:
                    stream.close()

    async def replace(self, session, _):
        with replacing:
            if self.sessions[self.label] is not session or state["ending"]:
                return
            self.sessions[self.label] = Session(self.label)
        await session.close()

    async def break_connections(self, session, _):
        with Call(session, "break"):
            for descriptor in range(3, 64):
                with contextlib.suppress(OSError):
                    borrowed = socket.socket(socket.AF_INET, socket.SOCK_STREAM, 0, descriptor)
                    try:
                        if isinstance(borrowed.getpeername(), tuple):
                            borrowed.shutdown(socket.SHUT_RDWR)
                    finally:
                        borrowed.detach()


replacing = threading.Lock()


def run_without_a_loop(coroutine):
    try:
        coroutine.send(None)
    except StopIteration:
        pass
    except BaseException as error:
        fail(error)


async def main():
    sessions = {label: Session(label) for label in ("shared", "rival")}
    workers = [Worker(number, sessions, "shared" if number < 5 else "rival") for number in range(8)]
    if TASKS:
        running = asyncio.gather(*(worker.run() for worker in workers))
        running.add_done_callback(lambda done: done.exception() and fail(done.exception()))
    else:
        threads = [threading.Thread(target=run_without_a_loop, args=(worker.run(),))
                   for worker in workers]
        for thread in threads:
            thread.start()
    while (command := await result_of(asyncio.to_thread(input) if TASKS else input())) != "end":
        state["going"] = command == "go"
        for acquire, held in list(holdings.items()):
            look_at(acquire, held)
        os.write(1, b"done\n")
    with replacing:
        state["ending"] = True
    for session in sessions.values():
        await session.close()
    if TASKS:
        await running
    else:
        for thread in threads:
            thread.join()


def resources():
    gc.collect()
    return len(os.listdir("/proc/self/fd")), threading.active_count()


if __name__ == "__main__":
    sys.setswitchinterval(0.0001)  # Threads change places more often.
    before = resources()
    asyncio.run(main()) if TASKS else run_without_a_loop(main())
    kept.clear()
    deadline = time.monotonic() + 60
    while (after := resources()) != before:
        assert time.monotonic() < deadline, f"descriptors and threads: {before}, then {after}"
        time.sleep(0.1)
    os.write(1, b"done\n")

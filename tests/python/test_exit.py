# SPDX-License-Identifier: Apache-2.0
"""A process that ends normally closes its sessions, and prints nothing.  Each has a lease of a
minute, so a session that is gone was closed."""

from __future__ import annotations

import subprocess
import sys
import textwrap

import pytest
from harness.cell import Cell, Replica
from harness.holding import claims
from sessions import sessions, wait_closed

START = """
import asyncio, concurrent.futures, multiprocessing, os, sys, threading, time
import lockd, lockd.aio

def connect(package=lockd, **options):
    return package.connect(sys.argv[1], lease=60, timeout=60, **options)

cell, kept = connect(), []

def hold(_=None):
    kept.append(cell.lock(f"exit/{os.getpid()}", shared=True).acquire())

async def hold_in(cell):
    kept.append(await cell.lock(f"exit/{os.getpid()}-aio", shared=True).acquire())

def in_child(body):
    if os.fork() == 0:
        body()
    assert os.wait()[1] == 0
"""

PROGRAMS = {
    "main": "hold()",
    "atexit": "import atexit; hold(); atexit.register(cell.put, 'exit/last', 'x')",
    "fork and exit": "in_child(lambda: (hold(), sys.exit()))",
    "fork and _exit": """
        import pickle  # A pool pickles the function that it runs.
        in_child(lambda: (hold(), pickle.loads(pickle.dumps(os._exit))(0)))""",
    "grandchild": """
        in_child(lambda: (hold(), in_child(lambda: (hold(), os._exit(0))), os._exit(0)))""",
    "parent keeps its lock": """
        hold()
        for leave in (sys.exit, lambda status: os._exit(status)):
            in_child(lambda: leave(0))
            in_child(lambda: (hold(), leave(0)))
        assert cell.valid(kept[0].sequencer)""",
    "process": """
        for target in (hold, lambda: (hold(), sys.exit(3))):
            process = multiprocessing.get_context("fork").Process(target=target)
            process.start()
            process.join()""",
    "thread of a process": """
        def work():
            threading.main_thread().join()
            kept[0].check()
        multiprocessing.get_context("fork").Process(
            target=lambda: (hold(), threading.Thread(target=work).start())).start()""",
    "pool": """
        pool = multiprocessing.get_context("fork").Pool(2, maxtasksperchild=1)
        pool.map(hold, range(4))
        pool.close()
        pool.join()""",
    "executor": """
        context = multiprocessing.get_context("fork")
        with concurrent.futures.ProcessPoolExecutor(2, context) as pool:
            list(pool.map(hold, range(4)))""",
    "import in the worker": """
        source = ("import lockd; cell = lockd.connect(%r, lease=60); cell.put('exit/late', 'x');"
                  "lockd.kept = cell" % sys.argv[1])
        context = multiprocessing.get_context("forkserver")
        context.Process(target=exec, args=(source, {})).start()""",
    "daemon threads": """
        def work(cell):
            with cell.lock("exit/daemon") as held:
                began.set()
                held.lost.wait()
        began = threading.Event()
        for each in (cell, connect()):
            threading.Thread(target=work, args=(each,), daemon=True).start()
        threading.Thread(target=list, args=(cell.mirror("exit").snapshots(),), daemon=True).start()
        began.wait()
        while not cell.waiters("exit/daemon"):
            time.sleep(0.01)""",
    "asyncio": "cell = connect(lockd.aio); asyncio.run(hold_in(cell))",
    "asyncio drops the cell": """
        async def main():
            await connect(lockd.aio).put("exit/dropped", "x")
        asyncio.run(main())""",
    "asyncio cancels the first call": """
        async def main():
            async with connect(lockd.aio) as cell:
                await cell.exists("exit")
                first = asyncio.ensure_future(cell.put("exit/cancelled", "x"))
                for _ in range(2):  # The call begins, and then the task that opens the session.
                    await asyncio.sleep(0)
                lockd._native.lib.lockd_process(cell._link.client.pointer)  # Sends the request.
                first.cancel()
        asyncio.run(main())""",
    "asyncio in two loops": """
        cell = connect(lockd.aio)
        for _ in range(2):
            asyncio.run(cell.put("exit/loops", "x"))""",
    "asyncio on a daemon thread": """
        loop = asyncio.new_event_loop()
        threading.Thread(target=loop.run_forever, daemon=True).start()
        asyncio.run_coroutine_threadsafe(hold_in(connect(lockd.aio)), loop).result()""",
    "asyncio in a worker": """
        multiprocessing.get_context("fork").Process(
            target=lambda: asyncio.run(hold_in(connect(lockd.aio)))).start()""",
}


def run(endpoints: str, source: str, before: str = "") -> str:
    done = subprocess.run([sys.executable, "-W", "ignore:This process",  # os.fork(), from 3.12 on.
                           "-c", before + START + textwrap.dedent(source), endpoints],
                          capture_output=True, text=True)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


@pytest.mark.parametrize("name", PROGRAMS)
def test_no_session_stays(cell: Cell, name: str) -> None:
    before = sessions(cell)
    run(cell.endpoints, PROGRAMS[name])
    wait_closed(cell, before)


ABORTS = {
    "status": "os._exit(1)",
    "watchdog": "threading.Timer(0, lambda: os._exit(0)).start(), threading.Event().wait()",
    "thread at work": "threading.Thread(target=threading.Event().wait).start(), os._exit(0)",
}


@pytest.mark.parametrize("name", ABORTS)
def test_worker_that_aborts_keeps_its_lock_closed(cell: Cell, name: str) -> None:
    """Its work may be half done, which is what a lock-delay is for.  And its threads must not
    continue while it waits for the cell."""
    before = sessions(cell)
    run(cell.endpoints, f"os.fork() or (hold(), {ABORTS[name]}); os.wait()")
    assert len(sessions(cell) - before) == 1


UNFINISHED = {
    "running": """
        def work():
            with lock:
                began.set()
                threading.Event().wait()
        began = threading.Event()
        threading.Thread(target=work, daemon=True).start()
        began.wait()""",
    "lost": """
        try:
            with lock as held:
                held._lock.session.margin = 3600  # The lock is lost, but its session survives.
                held._link._wake()
                told.wait()
        except lockd.LockLost:
            pass""",
}


@pytest.mark.parametrize("name", UNFINISHED)
def test_exit_skips_no_lock_delay(cell: Cell, name: str) -> None:
    """The block hasn't ended in order, so the session must expire, as after a crash."""
    run(cell.endpoints, f"""
        told = threading.Event()
        lock = cell.lock("exit/{name}", lock_delay=60, on_lost=lambda _: told.set())
        """ + UNFINISHED[name])
    assert claims(cell, f"exit/{name}"), "the lock is free"


def test_lost_is_set_before_the_lock_goes(cell: Cell) -> None:
    assert run(cell.endpoints, """
        hold()
        close = lockd.threads.close_session
        lockd.threads.close_session = lambda *given: print(kept[0].lost.is_set()) or close(*given)
        """) == "True\n"


def test_no_callback_runs_while_python_ends(cell: Cell) -> None:
    assert run(cell.endpoints, """
        told = lockd.waiting.Event()
        cell = connect(on_session=lambda status: (print(status.state), told.set()))
        hold()
        told.wait()
        lockd.exits._close_all()
        for thread in threading.enumerate():
            if thread.name.startswith("lockd"):
                thread.join()
        """) == "safe\n"


def test_silent_cell_delays_the_end_once(cell: Cell, replica: Replica) -> None:
    """The first session takes all of the time, so none is left for the others."""
    assert run(cell.endpoints, f"""
        import signal
        cells = [connect() for _ in range(3)]
        for each in cells:
            each.put("exit/silent", "x")
        lockd.threads.CLOSING, wait = 0.2, lockd.threads.Calls.wait

        def outlast_running_deadlines(calls, timeout):  # They began at slightly different times.
            print(timeout == 0)
            time.sleep(lockd.threads.CLOSING)
            return wait(calls, timeout)
        lockd.threads.Calls.wait = outlast_running_deadlines
        os.kill({replica.process.pid}, signal.SIGSTOP)
        """).split()[1:] == ["True", "True"]


def test_nothing_is_logged_by_default(nowhere: str) -> None:
    source = """
        try:
            cell.put("exit/nowhere", "x", timeout=0.1)
        except lockd.Unavailable:
            pass"""
    assert run(nowhere, source) == ""
    assert "no master" in run(nowhere, source,
                              "import logging, sys; logging.basicConfig(stream=sys.stdout)")

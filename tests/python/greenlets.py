# SPDX-License-Identifier: Apache-2.0
"""greenlets.py gevent|eventlet WHEN [SCENARIO...] -- uses the package in a patched program.

WHEN is the time of the monkey patch: before the `import` of lockd, after the first `use`, or in a
`fork`ed child after that.  A scenario hangs if one of its waits blocks the others.
"""

from __future__ import annotations

import contextlib
import ctypes
import faulthandler
import io
import itertools
import os
import resource
import sys
import time
import traceback
from typing import Any, Callable, Dict, List

KIND, WHEN, *WANTED = sys.argv[1:]
PREFIX = f"green/{KIND}-{WHEN}"
MANY = 1000


def patch() -> None:
    if KIND == "gevent":
        __import__("gevent.monkey").monkey.patch_all()
    else:
        __import__("eventlet").monkey_patch()


if WHEN == "import":
    patch()

import lockd

cell = lockd.connect(lease=60, timeout=60)
if WHEN in ("use", "fork"):
    cell.put(f"{PREFIX}/early/a", "1")
    early = cell.mirror(f"{PREFIX}/early")
if WHEN == "fork" and os.fork() != 0:
    sys.exit(os.waitstatus_to_exitcode(os.wait()[1]))
if WHEN != "import":
    patch()

green: Any = __import__(KIND)
other = lockd.connect(lease=60, timeout=60)
SCENARIOS: List[Callable[[str], None]] = []


def scenario(function: Callable[[str], None]) -> None:
    SCENARIOS.append(function)


def result(greenlet: Any) -> Any:
    return greenlet.get() if KIND == "gevent" else greenlet.wait()


def on_real_thread(function: Callable[[], Any]) -> Any:
    if KIND == "gevent":
        return green.get_hub().threadpool.apply(function)
    return __import__("eventlet.tpool").tpool.execute(function)


def until(condition: Callable[[], object]) -> None:
    while not condition():
        green.sleep(0.01)


def descriptors() -> int:
    return len(os.listdir("/proc/self/fd"))


@scenario
def greenlets_exclude_each_other(name: str) -> None:
    inside: List[int] = []

    def work(number: int) -> int:
        with cell.lock(name) as held:
            inside.append(number)
            green.sleep(0.001)
            assert inside.pop() == number and not inside
            return held.token

    assert len({result(each) for each in [green.spawn(work, n) for n in range(20)]}) == 20


@scenario
def only_the_holder_deletes(name: str) -> None:
    def delete() -> bool:
        with contextlib.suppress(lockd.NotAcquired):
            cell.delete(name)
        return cell.exists(name)

    with cell.lock(name):
        assert result(green.spawn(delete))
        assert not delete()


@scenario
def calls_let_others_run(name: str) -> None:
    ran: List[bool] = []
    green.spawn(ran.append, True)
    assert not cell.exists(name) and ran


@scenario
def lockctl_lets_others_run(name: str) -> None:
    ran: List[bool] = []
    green.spawn(ran.append, True)
    assert cell.lockctl("put", "-p", name, stdin="1").objects[0]["stat"]["size"] == 1 and ran
    with contextlib.suppress(lockd.Conflict):
        cell.lockctl("create", name)
        raise AssertionError("the exit status was lost")

    def put_on_thread() -> bool:
        with contextlib.suppress(lockd.CommandFailed):
            return cell.lockctl("put", name, "2").status == 0
        return False

    assert on_real_thread(put_on_thread) == (cell.get(name).text == "2") == (KIND == "eventlet")


@scenario
def streams_let_others_run(name: str) -> None:
    with cell.watch(f"{name}/a") as watch, cell.observe(f"{name}-office") as leaders:
        snapshots = cell.mirror(name).snapshots()
        assert next(leaders) is None and next(snapshots) == {}
        waits = [green.spawn(next, each) for each in (watch, leaders, snapshots)]
        green.sleep(0)
        other.put(f"{name}/a", "1")
        with other.elect(f"{name}-office", "me"):
            change, leader, snapshot = map(result, waits)
        assert (change.text, leader.value, dict(snapshot)) == ("1", "me", {"a": "1"})
        readers = [green.spawn(list, watch) for _ in range(3)]
        green.sleep(0)
    assert [result(reader) for reader in readers] == [[]] * 3


@scenario
def mirror_shows_own_writes(name: str) -> None:
    with cell.mirror(name) as mirror:
        for number in range(20):
            cell.put(f"{name}/a", str(number))
            assert mirror["a"] == str(number)
    if WHEN in ("use", "fork"):
        cell.put(f"{PREFIX}/early/a", "2")
        assert early["a"] == "2"


@scenario
def one_greenlet_runs_the_job(name: str) -> None:
    @lockd.once(name, every=3600)
    def job() -> str:
        green.sleep(0.01)
        return "done"

    assert [result(each) for each in [green.spawn(job) for _ in range(3)]].count("done") == 1


@scenario
def interrupted_waits_leave_no_claim(name: str) -> None:
    with other.lock(name):
        with contextlib.suppress(green.Timeout), green.Timeout(0.05):
            cell.lock(name, timeout=60).acquire()
        until(lambda: not other.waiters(name))
        waiter = green.spawn(lambda: cell.lock(name).acquire())
        until(lambda: other.waiters(name))
        waiter.kill()
        until(lambda: not other.waiters(name))
    other.lock(name).acquire().release()


def raise_in_bell(error: type, step: int) -> List[type]:
    """Raises like a signal handler, at this step of the code that the hub runs to wake greenlets.
    The result then contains the error."""
    steps, raised = itertools.count(), []

    def trace(frame: Any, event: str, _: object) -> Any:
        callers = [each.f_code.co_name for each, _ in traceback.walk_stack(frame)]
        is_eventlets_timer = event == "call" and callers[0] == "_do_acquire"
        if (is_eventlets_timer or event != "return" and "ring" in callers) and next(steps) == step:
            raised.append(error)
            raise error  # This also ends the tracing.
        return trace

    sys.settrace(trace)
    return raised


@scenario
def signals_in_the_hub_lose_no_wakeup(name: str) -> None:
    def call() -> None:
        cell.exists(name)
        ended.append(True)

    for error in (SystemExit, TimeoutError):
        for step in itertools.count():
            ended: List[bool] = []
            with contextlib.redirect_stderr(io.StringIO()):
                raised = raise_in_bell(error, step)
                green.spawn(call)
                with contextlib.suppress(SystemExit):
                    until(lambda: ended)
                sys.settrace(None)
                until(lambda: ended)
            if not raised:
                break
        assert step > 10


@scenario
def killed_holder_releases(name: str) -> None:
    def hold() -> None:
        with cell.lock(name) as held:
            held.lost.wait()

    holder = green.spawn(hold)
    until(lambda: other.exists(name) and other.stat(name).token)
    holder.kill()
    other.lock(name).acquire().release()


@scenario
def killed_first_call_leaves_no_session(name: str) -> None:
    """The test looks for sessions afterwards."""
    for use_again in (False, True):
        with lockd.connect(lease=60, timeout=60) as fresh:
            fresh.exists(name)
            first = green.spawn(fresh.put, name, "x")
            green.sleep(0)
            first.kill()
            if use_again:
                fresh.put(name, "y")


@scenario
def real_threads_work_beside_greenlets(name: str) -> None:
    held = other.lock(name).acquire()
    pooled = green.spawn(on_real_thread, lambda: cell.lock(name).acquire())
    until(lambda: other.waiters(name))
    lost = green.spawn(on_real_thread, held.lost.wait)
    held.release()
    assert result(lost)
    held = result(pooled)
    lost = green.spawn(held.lost.wait)
    green.sleep(0)
    on_real_thread(held.release)
    assert result(lost)
    with lockd.connect(timeout=60) as fresh:  # Its first use is on a thread without a hub.
        mirror = on_real_thread(lambda: fresh.mirror(f"{name}-conf"))
        other.put(f"{name}-conf/a", "1")
        until(lambda: "a" in mirror)


@scenario
def busy_greenlet_keeps_its_session(name: str) -> None:
    with lockd.connect(lease=1, timeout=60) as short:
        ends: Dict[str, float] = {}  # By session, because a busy machine may let one expire.
        while True:
            status = short.open_session()
            end = time.monotonic() + status.valid_for
            if status.valid_for > 0 and end > ends.setdefault(status.id, end) + 0.1:
                return
            ctypes.CDLL(None).usleep(10_000)  # Keeps the hub.


@scenario
def loss_reaches_greenlets(name: str) -> None:
    import greenlet
    main, told = greenlet.getcurrent(), []

    def on_lost(_: lockd.Held) -> None:
        told.append(greenlet.getcurrent().parent.parent)

    with lockd.connect(lease=60, timeout=60) as doomed:
        held = doomed.lock(name, on_lost=on_lost).acquire()
        waiter = green.spawn(held.lost.wait)
        link = doomed._connected()
        link._session.margin = 1000  # As if its lease were nearly over.
        link._wake()
        assert result(waiter)
        until(lambda: told)
    assert told == [main]  # Through the hub of the main thread.


@scenario
def many_waits_need_no_descriptors(name: str) -> None:
    def work() -> None:
        with cell.lock(name, shared=True):
            pass

    with other.lock(name):
        before = descriptors()
        waiters = [green.spawn(work) for _ in range(MANY)]
        green.sleep(0)
        cell.exists(name)
        assert descriptors() <= before + 5
    for waiter in waiters:
        result(waiter)


@scenario
def forked_child_leaves_the_waits_alone(name: str) -> None:
    with other.lock(name) as held:
        waiter = green.spawn(lambda: cell.lock(name).acquire().release())
        until(lambda: other.waiters(name))
        child = os.fork()
        if child == 0:
            with cell.lock(f"{name}-child"):
                pass
            os._exit(0 if held.lost.is_set() else 1)
        assert os.waitpid(child, 0)[1] == 0
        assert cell.valid(held.sequencer)
    result(waiter)


@scenario
def program_ends_while_greenlets_wait(name: str) -> None:
    """The test looks for sessions and tracebacks afterwards."""
    def hold() -> None:
        with cell.lock(name) as held:
            held.lost.wait()

    for _ in range(2):
        green.spawn(hold)
    until(lambda: other.exists(name) and other.waiters(name))


def main() -> None:
    faulthandler.dump_traceback_later(120, exit=True)
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, 4096), hard))
    while os.dup(0) < 1024:  # So that select() can't be what waits.
        pass
    for function in SCENARIOS:
        if function.__name__ in WANTED or not WANTED:
            print(function.__name__, flush=True)
            function(f"{PREFIX}/{function.__name__}")
    faulthandler.cancel_dump_traceback_later()


main()

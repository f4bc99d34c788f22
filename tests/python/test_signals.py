# SPDX-License-Identifier: Apache-2.0
"""A signal handler that raises at the end of a block doesn't leave its lock or its node behind."""

from __future__ import annotations

import itertools
import signal
import sys

import pytest
from harness.tap import wait_for

import lockd


class Interrupt(Exception):
    pass


def raise_at(step, raised):
    """Python runs handlers when a function begins, and after a call of C code."""
    steps = itertools.count()

    def profile(frame, event, _):
        module = frame.f_globals.get("__name__", "")
        if event in ("call", "c_return") and module.startswith("lockd."):
            if frame.f_code.co_name != "__del__" and next(steps) == step:
                raised.append(Interrupt())  # Its traceback keeps the frames' variables alive.
                raise raised[0]

    sys.setprofile(profile)


def interrupt_each_step(manager):
    """Runs one block for each step of its exit, and interrupts that step.  Yields after each."""
    for step in itertools.count():
        raised = []
        try:
            with manager():
                raise_at(step, raised)
        except Interrupt:
            pass
        finally:
            sys.setprofile(None)
        if not raised:
            assert step > 10
            return
        yield


def assert_free(cell, *names):
    cell.lock_all(*names, timeout=10).acquire().release()


@pytest.mark.parametrize("kind", ["lock", "reused", "held", "elect", "lock_all"])
def test_interrupted_end_of_a_block_frees_the_lock(endpoints, kind):
    name, second = f"signals/{kind}", "signals/second"
    with lockd.connect(endpoints) as cell, lockd.connect(endpoints) as rival:
        reused = cell.lock(name, timeout=10)
        manager = {"lock": lambda: cell.lock(name), "reused": lambda: reused,
                   "held": lambda: cell.lock(name).acquire(), "elect": lambda: cell.elect(name),
                   "lock_all": lambda: cell.lock_all(name, second)}[kind]
        for _ in interrupt_each_step(manager):
            assert_free(rival, name, second)


def test_interrupted_inner_block_leaves_the_outer_one_its_lock(endpoints):
    with lockd.connect(endpoints) as cell, lockd.connect(endpoints) as rival:
        request = cell.lock("signals/nested", reentrant=True)
        with request as outer:
            for _ in interrupt_each_step(lambda: request):
                outer.check()
                assert cell.valid(outer.sequencer)
        assert_free(rival, "signals/nested")


def test_interrupted_end_of_a_registration_deletes_its_node(endpoints):
    with lockd.connect(endpoints) as cell:
        for _ in interrupt_each_step(lambda: cell.register("signals/member")):
            wait_for("the deletion of the node", lambda: not cell.exists("signals/member"))


def test_signal_that_is_pending_during_the_last_statement(endpoints):
    def handler(*_):
        raise Interrupt

    before = signal.signal(signal.SIGVTALRM, handler)
    try:
        with lockd.connect(endpoints) as cell:
            numbers = [0] * 20_000_000
            with pytest.raises(Interrupt), cell.lock("signals/pending"):
                signal.setitimer(signal.ITIMER_VIRTUAL, 0.02)
                assert 1 not in numbers
            assert_free(cell, "signals/pending")
    finally:
        signal.setitimer(signal.ITIMER_VIRTUAL, 0)
        signal.signal(signal.SIGVTALRM, before)


def test_only_the_end_of_a_statement_releases(endpoints):
    with lockd.connect(endpoints) as cell:
        request = cell.lock("signals/kept")
        with request as held:
            assert hasattr(request, "__exit__") and hasattr(held, "__exit__")
            with pytest.raises(lockd.SelfDeadlock), request:
                pass
            assert cell.valid(held.sequencer)

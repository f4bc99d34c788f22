# SPDX-License-Identifier: Apache-2.0
"""tap.py -- runs named test cases and prints their results as TAP.

A test program declares its cases and ends with main():

    @case("a put that was acknowledged survives the master", seconds=60)
    def _():
        ...

    main()

A case fails when it raises an exception, usually an AssertionError, or when it takes longer
than PATIENCE times `seconds`.  A case that the machine can't run raises Skip with the reason.

Wait for states, never for a time in which something "must have" happened: the machine may be
busy.  A time that matters is measured in the simulator or in a benchmark.
"""

import signal
import sys
import threading
import time
import traceback

# All limits are for an idle machine.  A busy or slow one gets this many times as long.
PATIENCE = 4


class Skip(Exception):
    """The machine lacks what this case needs."""


_cases = []


def case(name, seconds=60):
    """Registers the function below as a case."""

    def register(function):
        _cases.append((name, seconds, function))
        return function

    return register


def note(text):
    """Prints diagnostic lines, for example what a case has measured."""
    for line in str(text).splitlines():
        print(f"# {line}", flush=True)


def complain(text):
    """Prints why a case failed on standard error, where meson shows it."""
    print(text, file=sys.stderr, flush=True)


def _on_alarm(_number, _frame):
    raise TimeoutError("the case took too long")


def _run(name, seconds, function):
    """Runs one case; returns None, or the traceback if it fails."""
    signal.signal(signal.SIGALRM, _on_alarm)
    signal.alarm(PATIENCE * seconds)
    try:
        function()
    except Skip:
        raise
    except Exception:
        return traceback.format_exc()
    finally:
        signal.alarm(0)
    return None


def main():
    """Runs the cases; `PROGRAM LOCKD LOCKCTL TEXT` runs only those with TEXT in their name."""
    wanted = sys.argv[3] if len(sys.argv) > 3 else ""
    chosen = [entry for entry in _cases if wanted in entry[0]]
    if not chosen:
        sys.exit(f"no case has {wanted!r} in its name")
    failed = 0
    print(f"1..{len(chosen)}", flush=True)
    for number, (name, seconds, function) in enumerate(chosen, 1):
        start = time.monotonic()
        try:
            trouble = _run(name, seconds, function)
        except Skip as reason:
            print(f"ok {number} - {name} # SKIP {reason}", flush=True)
            continue
        if trouble is not None:
            failed += 1
            complain(f"{name}:\n{trouble}")
        note(f"{time.monotonic() - start:.1f} s")
        print(f"{'ok' if trouble is None else 'not ok'} {number} - {name}", flush=True)
    sys.exit(1 if failed else 0)


def wait_for(what, condition, seconds=10.0, every=None):
    """Polls `condition()` until it returns a true value, and returns that.

    Unless `every` gives the pause between polls, it grows with the wait.  Most conditions cost a
    TLS handshake or a process, and tests that wait should leave the processors to others."""
    seconds *= PATIENCE
    start = time.monotonic()
    while True:
        value = condition()
        if value:
            return value
        waited = time.monotonic() - start
        if waited >= seconds:
            raise AssertionError(f"waited {seconds:g} s for {what}")
        time.sleep(min(max(0.02, waited / 4), 0.25) if every is None else every)


class Threads:
    """Runs functions in threads; join() fails with the first exception."""

    def __init__(self):
        self.threads = []
        self.troubles = []

    def start(self, function, *arguments):
        def body():
            try:
                function(*arguments)
            except Exception:
                self.troubles.append(traceback.format_exc())

        thread = threading.Thread(target=body, daemon=True)
        self.threads.append(thread)
        thread.start()

    def join(self, seconds=60.0):
        deadline = time.monotonic() + PATIENCE * seconds
        for thread in self.threads:
            thread.join(max(0.0, deadline - time.monotonic()))
        assert not self.troubles, self.troubles[0]
        assert not any(thread.is_alive() for thread in self.threads), "a thread did not end"

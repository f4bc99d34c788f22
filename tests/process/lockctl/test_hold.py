# SPDX-License-Identifier: Apache-2.0
"""How `lockctl lock`, `elect` and `open` are typed, and how long they wait and hold."""

import contextlib
import os
import pathlib
import re
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from harness.cell import ENVIRONMENT, LOCKCTL, Cell, shared_cell
from harness.holding import (claims, ended, has_ended, is_pending, lockctl, only_child, wait_claims,
                             wait_delayed)
from harness.line_proxy import Gate
from harness.outcome import fails
from harness.tap import PATIENCE, case, main, wait_for
from harness.terminal import Terminal

USAGE, CONFLICT, NO_NODE, UNAVAILABLE, TRY_AGAIN, MAX_HOLD = 64, 65, 66, 69, 75, 124
SHOW = ("printf", "<%s>")


@contextlib.contextmanager
def held(cell, name, *options):
    """Holds a lock during the `with`."""
    with lockctl(cell, "lock", *options, name) as holder:
        holder.stdout.readline()
        yield holder
        holder.terminate()
        ended(holder, 0)


# ------------------------------------------------------------- the command line


@case("CMD follows NAME with or without --, and options of lock may stand between them")
def _():
    with shared_cell(1) as cell:
        for words, output in (
                (("l", *SHOW, "a"), "<a>"),
                (("l", *SHOW, "--try", "--", "-x"), "<--try><--><-x>"),
                (("l", "--", *SHOW, "a", "--"), "<a><-->"),
                (("l", "--timeout", "5s", *SHOW, "a"), "<a>"),
                (("--shared", "l", "--try", "--", *SHOW, "a"), "<a>"),
                (("-s", "-w5", "l", "-x", *SHOW, "a"), "<a>"),
                (("--", "l", "--", *SHOW, "a"), "<a>"),
                (("l", "-c", 'echo "$LOCKD_NAME"'), "/ls/local/l\n"),
                (("-c", "echo a; echo b", "l"), "a\nb\n")):
            done = cell.lockctl("lock", *words)
            assert (done.returncode, done.stdout.decode()) == (0, output), (words, done)
        assert cell.lockctl("lock", "l", "sh", "-c", "exit 75").returncode == 75
        for words, expected in (
                (("l", "--"), "no CMD"), (("-c", "true", "l", "true"), "-c"),
                (("-n", "l", "true"), "--try"), (("-n5", "-s", "l", "true"), "-s"),
                (("-shared", "l", "true"), "--shared"),
                (("l", "-timeout=5s", "true"), "--timeout")):
            fails(USAGE, cell.lockctl("lock", *words), expected)


@case("lock -n lets so many hold the lock, and all must name the same number")
def _():
    with shared_cell(1) as cell, held(cell, "reboot", "-n", "3"), \
            held(cell, "reboot", "--holders", "3"):
        show = cell.lockctl("locks", "reboot").stdout.decode()
        assert re.search(r"held as 1 of 3 by .*\n.*held as 2 of 3 by ", show), show
        done = cell.lockctl("lock", "-n", "3", "--try", "--also", "disk", "reboot", "--",
                            "sh", "-c", 'echo "$LOCKD_SEQUENCERS"')
        assert re.fullmatch(r"/ls/test/reboot:shared:\d+\n/ls/test/disk:shared:\d+\n",
                            done.stdout.decode()), done
        with held(cell, "reboot", "-n3"):
            fails(TRY_AGAIN, cell.lockctl("lock", "--try", "-n3", "reboot", "true"))
            with lockctl(cell, "lock", "-n3", "reboot", "true") as waiter:
                wait_claims(cell, "reboot", 3, 1)
                show = cell.lockctl("-o", "table", "locks", "reboot").stdout.decode()
                assert re.search(r"^held +3 of 3 ", show, re.M), show
                assert re.search(r"^wait 1 +1 of 3 ", show, re.M), show
                fails(CONFLICT, cell.lockctl("lock", "-n", "2", "reboot", "true"), "3 places")
                fails(CONFLICT, cell.lockctl("lock", "reboot", "true"), "3 places")
                assert cell.lockctl("locks", "--deadlocks").returncode == 0
                waiter.kill()
        for words in (("-n", "0"), ("-n", "10001"), ("-n", "x"), ("--holders", "3", "--shared")):
            fails(USAGE, cell.lockctl("lock", *words, "l", "true"), "-n")
        fails(USAGE, cell.lockctl("elect", "-n", "l", "v", "true"), "--try")


@case("elect takes CMD without --, unless a VALUE with a hyphen makes it doubtful; open needs --")
def _():
    with shared_cell(1) as cell:
        for words, value in (
                (("v", *SHOW, "a"), b"v"), (("v", "--try", *SHOW, "a"), b"v"),
                (("-v", "--", *SHOW, "a"), b"-v"), (("--me", "--", *SHOW, "a"), b"--me"),
                (("-", *SHOW, "a"), b"")):
            done = cell.lockctl("elect", "office", *words)
            assert (done.returncode, done.stdout) == (0, b"<a>"), (words, done)
            assert cell.lockctl("get", "office").stdout == value, words
        fails(USAGE, cell.lockctl("elect", "office", "--me", "me", "true"), "VALUE")
        fails(USAGE, cell.lockctl("elect", "office", "--", "true"), "VALUE")
        fails(USAGE, cell.lockctl("open", "node", "value", "true"), "VALUE", "--")
        done = cell.lockctl("open", "node", "--value", "--", *SHOW, "a")
        assert done.stdout == b"<a>" and cell.lockctl("get", "node").stdout == b"--value"


@case("a message names the wrong option, and doesn't repeat its argument")
def _():
    with shared_cell(1) as cell:
        for option in ("--timeout", "--lease", "--lock-delay", "--min-hold", "--max-hold",
                       "--conflict-exit-code", "--while-pid"):
            done = cell.lockctl("lock", option, "s3cret", "l", "true")
            fails(USAGE, done, option)
            assert b"s3cret" not in done.stderr, done.stderr
        assert b"s3cret" not in cell.lockctl("check", "s3cret").stderr
        for words in (("-E", "256"), ("-E", "-1"), ("--max-hold", "0"),
                      ("--min-hold", "2s", "--max-hold", "1s")):
            fails(USAGE, cell.lockctl("lock", *words, "l", "true"), "--")


# ------------------------------------------------------------------- the wait


@case("-E sets the status for a lock that isn't acquired; --quiet prints nothing about it")
def _():
    with shared_cell(1) as cell, held(cell, "busy"):
        fails(9, cell.lockctl("lock", "--try", "-E", "9", "busy", "true"), "not acquired")
        fails(0, cell.lockctl("lock", "-w", "3.5", "-E", "0", "busy", "true"), "within 3.5 s")
        for wait in ("--try", "-w4"):
            done = cell.lockctl("--timeout", "9s", "lock", "--quiet", wait, "busy", "true")
            assert (done.returncode, done.stderr) == (TRY_AGAIN, b""), done
        fails(NO_NODE, cell.lockctl("lock", "--quiet", "-E", "9", "none/x", "true"), "mkdir")


@case("lockctl --timeout before `lock` is explained as soon as the lock has to be awaited")
def _():
    with shared_cell(1) as cell:
        assert cell.lockctl("--timeout", "5s", "lock", "busy", "true").stderr == b""
        with held(cell, "busy") as holder:
            with lockctl(cell, "--timeout", "5s", "lock", "busy", "true") as waiter, \
                    lockctl(cell, "lock", "busy", "true") as silent:
                line = waiter.stderr.readline()
                assert b"without a limit" in line and b"after lock" in line, line
                holder.terminate()
                assert ended(waiter, 0) == ("", "")
                assert ended(silent, 0) == ("", "")


@case("on a terminal, a long wait names the holder once")
def _():
    with shared_cell(1) as cell, held(cell, "busy") as holder:
        with Terminal(cell, columns=200) as terminal:
            terminal.type("lockctl lock busy echo r''an\n")
            terminal.wait_for("held exclusive by")
            terminal.receive(2)
            holder.terminate()
            screen = "\n".join(terminal.wait_for("ran"))
            assert screen.count("waiting") == 1 and str(holder.pid) in screen, screen


@case("--timeout of lock also covers the search for a master")
def _():
    with Cell(1) as cell:
        start = time.monotonic()
        done = cell.lockctl("--timeout", "100ms", "lock", "--timeout", "1s", "x", "true")
        fails(UNAVAILABLE, done, "no master", "refused")
        assert time.monotonic() - start >= 1.0, "it gave up early"
        with lockctl(cell, "--timeout", "100ms", "lock", "--timeout", "10m", "x", "true") as waiter:
            time.sleep(0.5)
            assert waiter.poll() is None, waiter.communicate()
            cell.start()
            ended(waiter, 0)


@case("if no answer to session.open comes, nothing was requested, so no outcome is unknown")
def _():
    with shared_cell(1) as cell, Gate(cell.master(), b"session.open") as gate:
        (cell.folder / "tree").mkdir()
        assert cell.lockctl("mkdir", "tree").returncode == 0
        for words in (("lock", "x", "true"), ("lock", "-w1", "x", "true"), ("open", "x"),
                      ("create", "-s", "x"), ("get", "--cache", "x"), ("rm", "-r", "tree"),
                      ("import", cell.folder / "tree", "x")):
            done = cell.lockctl("--timeout", "1s", *words, endpoints=gate.address)
            assert "unknown" not in fails(UNAVAILABLE, done), (words, done)


@case("a lock that isn't granted because the cell was restored: the message says so")
def _():
    with Cell(1) as cell:
        cell.start()
        [replica] = cell.replicas
        replica.kill()
        done = replica.lockd("recover", "--force")
        assert done.returncode == 0, done
        replica.start()
        cell.master()
        for wait in ("--try", "-w4"):
            done = cell.lockctl("lock", wait, "x", "true")
            fails(TRY_AGAIN, done, "all locks are closed for", "restored")
            seconds = int(re.search(rb"closed for (\d+) s", done.stderr)[1])
            assert 0 < seconds <= 61, seconds


@case("the end of the process of --while-pid doesn't interrupt a release that has begun")
def _():
    with shared_cell(1) as cell, subprocess.Popen(["sleep", "600"]) as script:
        [replica] = cell.replicas
        with lockctl(cell, "--timeout", "10m", "lock", "--while-pid", script.pid, "x") as holder:
            holder.stdout.readline()
            replica.pause()
            holder.terminate()
            wait_for("lockctl to read SIGTERM", lambda: not is_pending(holder.pid, signal.SIGTERM))
            script.kill()
            time.sleep(0.2)
            assert holder.poll() is None, "it didn't wait for the cell's answer"
            replica.resume()
            assert ended(holder, 0) == ("", "")


# --------------------------------------------------------------- several locks


@case("--also acquires in the order of names, exports all sequencers, and refuses a name twice")
def _():
    with shared_cell(1) as cell:
        done = cell.lockctl("lock", "b", "--also", "c", "--also=/ls/test/a", "-c",
                            'echo "$LOCKD_NAME $LOCKD_SEQUENCER"; echo "$LOCKD_SEQUENCERS"')
        first, *sequencers = done.stdout.decode().splitlines()
        assert first == f"/ls/local/b {sequencers[0]}", done
        assert [one.split(":")[0] for one in sequencers] == [
            "/ls/test/b", "/ls/test/c", "/ls/test/a"], sequencers
        with lockctl(cell, "lock", "--also", "a", "b") as holder:
            lines = [holder.stdout.readline().split() for _ in range(2)]
            assert [line[0] for line in lines] == [b"/ls/local/b", b"/ls/local/a"], lines
            fails(TRY_AGAIN, cell.lockctl("lock", "--try", "z", "--also", "b", "true"),
                  "/ls/local/b", "not acquired")
            # This one has to wait for `a` before it may hold `aa`.
            with lockctl(cell, "lock", "aa", "--also", "/ls/test/a", "true") as waiter:
                wait_claims(cell, "a", 1, 1)
                assert cell.lockctl("lock", "--try", "aa", "true").returncode == 0
                holder.terminate()
                ended(holder, 0)
                ended(waiter, 0)
        assert claims(cell, "b") == []
        for twice in ("b", "/ls/local/b", "/ls/test/b"):
            fails(USAGE, cell.lockctl("lock", "b", "--also", twice, "true"), "twice")
        many = [f"--also=n{number}" for number in range(65)]
        assert cell.lockctl("lock", *many[:64], "x", "true").returncode == 0
        fails(USAGE, cell.lockctl("lock", *many, "x", "true"), "64")


# ------------------------------------------------------------------- max-hold


@case("--max-hold ends all processes of CMD with status 124, even if lockctl hangs")
def _():
    with shared_cell(1) as cell:
        script = "setsid sleep 600 & echo $!; trap 'exit 0' TERM; while :; do sleep 0.05; done"
        with lockctl(cell, "lock", "--max-hold", f"{PATIENCE}s", "x", "-c", script) as holder:
            left = int(holder.stdout.readline())
            holder.send_signal(signal.SIGSTOP)
            wait_for("the other process to end", lambda: has_ended(left), 5)
            # The guard's message continues lockctl.
            assert "--max-hold" in ended(holder, MAX_HOLD)[1]
        with lockctl(cell, "lock", "--max-hold", "200ms", "x") as holder:
            assert "--max-hold" in ended(holder, MAX_HOLD)[1]
        assert claims(cell, "x") == []
        assert cell.lockctl("lock", "--max-hold", "60s", "x", "-c", "exit 3").returncode == 3


# ------------------------------------------------------------------- min-hold


def keeper_of(cell, name):
    """The process that keeps a lock after lockctl has returned."""
    [claim] = claims(cell, name)
    assert "for at least" in claim["label"], claim
    return int(re.search(r":(\d+) ", claim["label"])[1])


@case("--min-hold: lockctl returns with CMD's status, and the lock stays held until D is over")
def _():
    with shared_cell(1) as cell:
        # communicate() also waits until no process has the pipes open.
        done = cell.lockctl("lock", "--try", "--min-hold", "60s", "long", "-c", "echo ran; exit 5")
        assert (done.returncode, done.stdout) == (5, b"ran\n"), done
        fails(TRY_AGAIN, cell.lockctl("lock", "--try", "--min-hold", "60s", "long", "true"))
        os.kill(keeper_of(cell, "long"), signal.SIGINT)
        start = time.monotonic()
        # Nothing has run, so another host may try.
        assert cell.lockctl("lock", "--min-hold", "60s", "quick", "/no/such").returncode == 127
        assert cell.lockctl("lock", "--try", "--min-hold", "1s", "quick", "true").returncode == 0
        assert cell.lockctl("lock", "--timeout", "20s", "quick", "true").returncode == 0
        assert time.monotonic() - start >= 1, "released early"
        # Without CMD, a signal ends only lockctl.
        with lockctl(cell, "lock", "--min-hold", "60s", "quick") as holder:
            holder.stdout.readline()
            holder.terminate()
            ended(holder, 0)
        os.kill(keeper_of(cell, "quick"), signal.SIGINT)
        wait_for("SIGINT to release the lock", lambda: claims(cell, "quick") == [])


@case("--min-hold: no process outlives a refusal")
def _():
    # LeakSanitizer spins forever if SIGCONT arrives during its check, which takes many tries.
    with shared_cell(1) as cell, ThreadPoolExecutor(8) as pool:
        command = ("lock", "--try", "--min-hold", "10m", "taken", "true")
        assert cell.lockctl(*command).returncode == 0
        for refusal in pool.map(lambda _: cell.lockctl(*command), range(200)):
            fails(TRY_AGAIN, refusal)
        os.kill(keeper_of(cell, "taken"), signal.SIGINT)


@case("--min-hold: the lock stays held if the cell is out of reach for longer than the lease",
      seconds=60)
def _():
    with Cell(1) as cell:
        cell.start()
        [replica] = cell.replicas
        assert cell.lockctl("lock", "--min-hold", "60s", "--lease", "6s", "x", "true"
                            ).returncode == 0
        keeper = keeper_of(cell, "x")
        replica.kill()
        time.sleep(6.5)
        replica.start()
        cell.master()
        time.sleep(6.5)  # The next master has given the session a new lease.
        assert keeper_of(cell, "x") == keeper and not has_ended(keeper)
        assert not claims(cell, "x")[0].get("delayed")
        os.kill(keeper, signal.SIGINT)
        wait_for("the process that holds the lock to end", lambda: has_ended(keeper))


@case("--min-hold: the process that stays behind keeps no file, folder, terminal or descriptor")
def _():
    with shared_cell(1) as cell:
        folder = cell.folder / "work"
        folder.mkdir()
        with (cell.folder / "open").open("w", encoding="ascii") as inherited:
            subprocess.run([LOCKCTL, "--endpoints", cell.endpoints, "lock", "--min-hold", "60s",
                            "stay", "true"], check=True, env=ENVIRONMENT, cwd=folder,
                           pass_fds=[inherited.fileno()], timeout=20 * PATIENCE)
        keeper = keeper_of(cell, "stay")
        process = pathlib.Path(f"/proc/{keeper}")
        assert os.readlink(process / "cwd") == "/"
        assert os.getsid(keeper) == keeper
        files = {os.readlink(link) for link in (process / "fd").iterdir()}
        kinds = {re.sub(r"\[\d+\]|\[?\w+\]?$", "", file) for file in files - {"/dev/null"}}
        assert kinds <= {"socket:", "anon_inode:"}, files
        os.kill(keeper, signal.SIGINT)


@case("--min-hold: a stopped service leaves the lock closed by a lock-delay", seconds=60)
def _():
    with shared_cell(1) as cell:
        options = ("--min-hold", "60s")
        assert cell.lockctl("lock", *options, "--lease", "6s", "unit", "true").returncode == 0
        os.kill(keeper_of(cell, "unit"), signal.SIGTERM)
        claim = wait_delayed(cell, "unit")
        assert claim["lock_delay_ms"] == 60000, claim
        # All processes get the signal while CMD runs.
        with lockctl(cell, "lock", *options, "stop", "-c", "echo up; exec sleep 600") as holder:
            assert holder.stdout.readline() == b"up\n"
            behind = only_child(holder.pid, "the process that holds the lock")
            os.kill(behind, signal.SIGTERM)
            holder.terminate()
            ended(holder, 128 + signal.SIGTERM)
            wait_for("the process that holds the lock to end", lambda: has_ended(behind))
            assert claims(cell, "stop"), "the lock was released"
        # The signal that lockctl passes on may come first, and must not hide the other one.
        with lockctl(cell, "lock", *options, "order", "-c", "echo up; exec sleep 600") as holder:
            assert holder.stdout.readline() == b"up\n"
            behind = only_child(holder.pid, "the process that holds the lock")
            os.kill(behind, signal.SIGSTOP)
            holder.terminate()
            wait_for("lockctl to pass on SIGTERM",
                     lambda: is_pending(behind, signal.SIGRTMIN + signal.SIGTERM))
            os.kill(behind, signal.SIGTERM)
            os.kill(behind, signal.SIGCONT)
            ended(holder, 128 + signal.SIGTERM)
            wait_for("the process that holds the lock to end", lambda: has_ended(behind))


@case("--min-hold: if lockctl or the process behind it is killed, CMD ends; SIGTERM reaches CMD",
      seconds=60)
def _():
    script = "trap 'exit 7' TERM; echo up; while :; do sleep 0.05; done"
    with shared_cell(1) as cell:
        for number, status in ((signal.SIGKILL, 137), (signal.SIGTERM, 7)):
            for is_behind in (False, True):
                name = f"ends-{number}-{is_behind}"
                with lockctl(cell, "lock", "--min-hold", "1ms", name, "-c", script) as holder:
                    assert holder.stdout.readline() == b"up\n"
                    behind = only_child(holder.pid, "the process that holds the lock")
                    command = only_child(only_child(behind, "the guard"), "the command")
                    os.kill(behind if is_behind else holder.pid, number)
                    holder.wait(20 * PATIENCE)
                    assert holder.returncode in (status, -number), (holder.returncode, status)
                    wait_for("the command to end", lambda: has_ended(command))


@case("--min-hold on a terminal: Ctrl-Z, fg and Ctrl-C work")
def _():
    with shared_cell(1) as cell, Terminal(cell, columns=200) as terminal:
        def shows(text, count):
            terminal.receive(0.02)
            return sum(text in line for line in terminal.screen()) == count

        def interrupt():
            terminal.type("\x03")  # This also drops what is typed before the shell returns.
            wait_for("the prompt", lambda: terminal.receive(0.02) or terminal.screen()[-1] == "$")

        terminal.type("lockctl lock --min-hold 1ms x sh -c 'echo u\"\"p; exec sed -u \"s/$/>/\"'\n")
        terminal.wait_for("up")
        for number in range(1, 6):  # A stop must work even if it coincides with another signal.
            terminal.type(f"<{number}\n")
            terminal.wait_for(f"<{number}>")
            terminal.type("\x1a")
            wait_for("the shell to return", lambda: shows("Stopped", number))
            terminal.type("fg\n")
        terminal.type("<end\n")
        terminal.wait_for("<end>")
        interrupt()
        terminal.type("echo \"status $?\"\n")
        terminal.wait_for("status 130")
        # Ctrl-C also ends a loop around lockctl.
        terminal.type("for i in 1 2; do lockctl lock --min-hold 1ms x sh -c "
                      "'echo he\"\"re; exec sleep 600'; echo \"round $i\"; done\n")
        terminal.wait_for("here")
        interrupt()
        terminal.type("echo \"after $?\"\n")
        assert not any(line.startswith("round") for line in terminal.wait_for("after 130"))


@case("a wait continues in a new session, without a timeout or for the rest of one")
def _():
    with shared_cell(1) as cell, contextlib.ExitStack() as stack:
        def wait(command, *words):
            return stack.enter_context(
                lockctl(cell, command, "--lease", "6s", *words, *SHOW, "ran"))

        with held(cell, "cut"), held(cell, "cut-n", "-n", "1"):
            with held(cell, "cut-late"):
                waiters = [wait("lock", "cut", "--also", "cut-a", "--also", "also-cut"),
                           wait("elect", "cut", "me"), wait("lock", "-n", "1", "cut-n"),
                           wait("lock", "--timeout", "10m", "cut"), wait("lock", "cut-late")]
                for name, count in (("cut", 3), ("cut-n", 1), ("cut-late", 1)):
                    wait_claims(cell, name, held=1, waiting=count)
                for waiter in waiters:
                    waiter.send_signal(signal.SIGSTOP)
            # The last one is granted its lock, and reads that after its session has expired.
            wait_claims(cell, "cut-late", held=0, waiting=0)
            wait_claims(cell, "cut", held=1, waiting=0)
            wait_claims(cell, "cut-n", held=1, waiting=0)
            for waiter in waiters:
                waiter.send_signal(signal.SIGCONT)
            wait_claims(cell, "cut", held=1, waiting=3)
            wait_claims(cell, "also-cut", held=1, waiting=0)
        for waiter in waiters:
            output, errors = ended(waiter, 0)
            assert output == "<ran>" and "wait in a new session" in errors, (output, errors)


main()

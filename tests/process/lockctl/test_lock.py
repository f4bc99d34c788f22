# SPDX-License-Identifier: Apache-2.0
"""`lockctl lock` on real processes.  A lock survives killed and paused masters, and is released
when its holder is gone.  test_job.py tests that its command has ended by then."""

import contextlib
import json
import random
import signal
import sys
import threading
import time

from harness.cell import STEADY, shared_cell
from harness.holding import child_of, claims, ended, has_ended, lockctl, wait_claims, wait_delayed
from harness.outcome import fails
from harness.rpc import Closed, RpcError
from harness.sessions import Session
from harness.tap import PATIENCE, Threads, case, main, note, wait_for

USAGE, CONFLICT, NO_NODE, UNAVAILABLE, TRY_AGAIN, LOST = 64, 65, 66, 69, 75, 79
CLIENTS = 32
NAMES = 8
KILLS = 2

LEASE_MS = 60000

# All processes of a machine share the monotonic clock.
NOW = "import time; print(time.monotonic(), flush=True)"


# ------------------------------------------------------------- the command line


@case("lock runs a command, returns its exit status and sets its environment; tokens increase")
def _():
    with shared_cell(**STEADY) as cell:
        for command, status in ((["true"], 0), (["sh", "-c", "exit 7"], 7),
                                (["sh", "-c", "kill -9 $$"], 137), (["/nowhere/none"], 127),
                                (["/tmp"], 126)):
            done = cell.lockctl("lock", "job", "--", *command)
            assert done.returncode == status, (command, done.returncode, done.stderr.decode())
        tokens = []
        for _ in range(3):
            done = cell.lockctl("lock", "job", "--", "sh", "-c",
                                'echo "$LOCKD_NAME $LOCKD_TOKEN $LOCKD_SEQUENCER $LOCKD_SESSION"')
            assert done.returncode == 0, done.stderr.decode()
            name, token, sequencer, session = done.stdout.decode().split()
            assert name == "/ls/local/job", name
            assert sequencer.endswith(f":exclusive:{token}"), sequencer
            assert len(session) == 16 and int(session, 16) >= 0, session
            tokens.append(int(token))
        assert tokens == sorted(set(tokens)), tokens
        assert claims(cell, "job") == []
        # The command reads lockctl's standard input.
        done = cell.lockctl("lock", "job", "--", "cat", stdin=b"words")
        assert done.stdout == b"words", done.stdout


@case("lock: exit status 64 for usage, 69 without a cell, 75 after the timeout")
def _():
    with shared_cell(**STEADY) as cell:
        for wrong in ((), ("x", "--"), ("--lease", "0.5", "x"),
                      ("--lease", "61s", "x"), ("--try", "--timeout", "1s", "x"),
                      ("--timeout", "soon", "x"), ("--lock-delay", "61s", "x"), ("a//b",),
                      ("/elsewhere/x",)):
            fails(USAGE, cell.lockctl("lock", *wrong))
        with lockctl(cell, "lock", "x") as holder:
            line = holder.stdout.readline().decode()
            assert line.startswith("/ls/local/x token "), line
            fails(TRY_AGAIN, cell.lockctl("lock", "--try", "x", "--", "true"))
            start = time.monotonic()
            fails(TRY_AGAIN, cell.lockctl("lock", "--timeout", "3500ms", "x", "--", "true"))
            assert time.monotonic() - start >= 3.5, "it didn't wait for its timeout"
            fails(TRY_AGAIN, cell.lockctl("lock", "--shared", "--try", "x", "--", "true"))
            wait_claims(cell, "x", 1, 0)
            holder.terminate()
            ended(holder, 0)
        fails(NO_NODE, cell.lockctl("lock", "none/x", "--", "true"), "mkdir -p /ls/local/none")
        fails(UNAVAILABLE, cell.lockctl("--timeout", "1s", "lock", "x", "--", "true",
                                        endpoints=f"{cell.host}:1"))


@case("lock without a command holds until SIGINT, SIGTERM or SIGHUP, then releases at once")
def _():
    with shared_cell(**STEADY) as cell:
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            with lockctl(cell, "-o", "json", "lock", "x") as holder:
                output = json.loads(holder.stdout.readline())
                assert output["name"] == "/ls/local/x", output
                assert output["sequencer"].endswith(f":{output['token']}"), output
                held = wait_claims(cell, "x", 1, 0)[0]
                assert held["token"] == output["token"], (held, output)
                assert held["session"] == output["session"], (held, output)
                holder.send_signal(number)
                ended(holder, 0)
            assert claims(cell, "x") == []


@case("shared locks are held together; an exclusive one waits for all of them")
def _():
    with shared_cell(**STEADY) as cell:
        with lockctl(cell, "lock", "--shared", "x") as one, \
                lockctl(cell, "lock", "--shared", "x") as two:
            first, second = (holder.stdout.readline().split() for holder in (one, two))
            assert first[2] == second[2], "shared holders have different tokens"
            wait_claims(cell, "x", 2, 0)
            with lockctl(cell, "lock", "x", "--", "echo", "mine") as writer:
                wait_claims(cell, "x", 2, 1)
                # A shared request queues after the exclusive one, or writers would starve.
                fails(TRY_AGAIN, cell.lockctl("lock", "--shared", "--try", "x", "--", "true"))
                one.terminate()
                ended(one, 0)
                wait_claims(cell, "x", 1, 1)
                two.terminate()
                ended(two, 0)
                assert ended(writer, 0)[0] == "mine\n"


@case("lock passes signals on to its command; they end a lockctl that still waits")
def _():
    with shared_cell(**STEADY) as cell:
        script = 'trap "exit 5" TERM; echo ready; while :; do sleep 0.05; done'
        with lockctl(cell, "lock", "x", "--", "sh", "-c", script) as holder:
            assert holder.stdout.readline() == b"ready\n"
            with lockctl(cell, "lock", "x", "--", "true") as waiter:
                wait_claims(cell, "x", 1, 1)
                waiter.terminate()
                ended(waiter, 128 + signal.SIGTERM)
            wait_claims(cell, "x", 1, 0)
            holder.terminate()
            ended(holder, 5)
        with lockctl(cell, "lock", "x", "--", "sleep", "600") as holder:
            child_of(holder)
            holder.send_signal(signal.SIGUSR1)
            ended(holder, 128 + signal.SIGUSR1)
        assert claims(cell, "x") == []


@case("locks lists the holder, then the waiters in queue order, in every format")
def _():
    with shared_cell(**STEADY) as cell:
        assert cell.lockctl("lock", "row", "--", "true").returncode == 0
        assert b"is free" in cell.lockctl("locks", "row").stdout
        fails(NO_NODE, cell.lockctl("locks", "none"))
        with contextlib.ExitStack() as stack:
            queue = []
            for count in range(3):
                queue.append(stack.enter_context(
                    lockctl(cell, "lock", "row", "--", "sleep", "600")))
                found = wait_claims(cell, "row", 1, count)
                assert str(queue[-1].pid) in found[-1]["label"], (queue[-1].pid, found[-1])
            order = [claim["session"] for claim in found]
            for output in (cell.lockctl("locks", "row"), cell.lockctl("locks"),
                           cell.lockctl("-o", "json", "locks"),
                           cell.lockctl("-o", "table", "locks")):
                text = output.stdout.decode()
                assert output.returncode == 0 and "/row" in text, (text, output.stderr)
                places = [text.index(session) for session in order]
                assert places == sorted(places), text


# --------------------------------------------------------- the master is killed


class Contender(Session):
    """On a busy machine, many handshakes at the same time would all exceed their timeout."""

    connecting = threading.Lock()

    def _connect(self):
        with self.connecting:
            super()._connect()


class Contenders:
    """Clients that acquire and release a few locks in a closed loop.  They check that no other
    client holds a granted lock, and that its tokens increase."""

    def __init__(self, cell):
        self.cell = cell
        self.stop = threading.Event()
        self.go = threading.Event()  # Clear it, or the clients leave the test little time.
        self.threads = Threads()
        self.guard = threading.Lock()
        self.holders = {}  # name -> client
        self.tokens = {}   # name -> granted tokens, in order
        self.grants = 0

    def __enter__(self):
        for number in range(CLIENTS):
            self.threads.start(self.run, number)
        return self

    def __exit__(self, kind, _value, _trace):
        self.stop.set()
        self.go.set()
        if kind is None:
            self.threads.join(60.0)

    def run(self, number):
        chance = random.Random(number)
        self.go.wait()
        session = Contender(self.cell.addresses, LEASE_MS, label=f"client-{number}")
        while self.go.wait() and not self.stop.is_set():
            name = f"/ls/local/lock-{chance.randrange(NAMES)}"
            token = session.acquire(name)
            self.enter(name, number, token)
            time.sleep(chance.random() * 0.004)
            self.leave(name, number)
            session.release(name, token)
        session.keep_alive()  # Raises if the session has expired.
        session.close()

    def enter(self, name, number, token):
        """After a grant; no other client may be between its grant and its release."""
        with self.guard:
            other = self.holders.get(name)
            assert other is None, f"{name} is held by {other} and by {number}"
            self.holders[name] = number
            row = self.tokens.setdefault(name, [])
            assert not row or token > row[-1], f"{name}: token {token} after {row[-1]}"
            row.append(token)
            self.grants += 1

    def leave(self, name, number):
        with self.guard:
            assert self.holders.pop(name) == number

    def wait(self, more, seconds=30.0):
        """Lets the clients run, and returns after this many more grants."""
        goal = self.grants + more
        self.go.set()

        def look():
            assert not self.threads.troubles, self.threads.troubles[0]
            return self.grants >= goal

        wait_for(f"{more} more grants", look, seconds)


@case("kill -9 of the master while 32 clients acquire and release locks", seconds=150)
def _():
    with shared_cell(**STEADY) as cell:
        with Contenders(cell) as contenders:
            for _ in range(KILLS):
                master = cell.master()
                contenders.wait(100)
                master.kill()
                contenders.wait(200)
                contenders.go.clear()
                master.start()
        cell.wait_settled()


# ------------------------------------------------------------- holders that die


@case("the lock of a killed holder expires; killed waiters are skipped, the others are FIFO",
      seconds=90)
def _():
    lease = 8.0  # Both must live until all have queued.
    with shared_cell(**STEADY) as cell, contextlib.ExitStack() as stack:
        def start(waiters, *command, options=()):
            process = stack.enter_context(
                lockctl(cell, "lock", *options, "mortal", "--", *command))
            wait_claims(cell, "mortal", 1, waiters)
            return process

        short = ("--lease", f"{lease}s")
        started = time.monotonic()
        holder = start(0, "sleep", "600", options=short)
        sleeper = child_of(holder)
        dead = start(1, sys.executable, "-c", NOW, options=short)
        first = start(2, sys.executable, "-c", NOW)
        second = start(3, sys.executable, "-c", NOW)
        dead.kill()
        holder.kill()
        killed = time.monotonic()
        wait_for("the command of a killed lockctl to end", lambda: has_ended(sleeper), 5)
        one = float(ended(first, 0)[0])
        two = float(ended(second, 0)[0])
        note(f"granted {one - killed:.2f} s after the kill, with a lease of {lease:g} s")
        assert one < two, "not granted in FIFO order"
        assert one - started > lease, "granted before the lease had ended"
        assert dead.communicate()[0] == b"", "granted to a killed waiter"
        assert claims(cell, "mortal") == []


@case("a lock-delay starts over after a fail-over; lockctl shows its holder and what is left",
      seconds=90)
def _():
    lease, brief = 6.0, 3.0
    with shared_cell(**STEADY) as cell, contextlib.ExitStack() as stack:
        def hold(name, delay):
            holder = stack.enter_context(
                lockctl(cell, "lock", "--lease", f"{lease}s", "--lock-delay", f"{delay}s", name))
            return holder, int(holder.stdout.readline().split()[2])

        holder, token = hold("slow", 60)
        holder.kill()
        started = time.monotonic()
        hold("brief", brief)[0].kill()
        waiter = stack.enter_context(
            lockctl(cell, "lock", "brief", "--", sys.executable, "-c", NOW))
        expired = wait_delayed(cell, "slow")
        assert (expired["token"], expired["lock_delay_ms"]) == (token, 60000), expired
        assert 0 < expired["left_ms"] <= 60601, expired
        assert str(holder.pid) in expired["label"], (holder.pid, expired)
        output = cell.lockctl("locks", "slow").stdout.decode()
        assert "closed for" in output and "lock-delay of 60.0 s" in output, output
        time.sleep(2)  # If the next master didn't start the delay over, these would be missing.
        master = cell.master()
        killed = time.monotonic()
        master.kill()
        left = wait_delayed(cell, "slow")["left_ms"] / 1000
        assert time.monotonic() + left >= killed + 60, "the new master cut the lock-delay short"
        fails(TRY_AGAIN, cell.lockctl("lock", "--try", "slow", "--", "true"), "lock-delay",
              str(holder.pid))
        assert float(ended(waiter, 0)[0]) >= started + lease + brief, "granted during the delay"
        assert claims(cell, "brief") == []

        # A release leaves no lock-delay, nor does the end of a session that was closed.
        with lockctl(cell, "lock", "--lock-delay", "60s", "brief") as holder:
            holder.stdout.readline()
            holder.terminate()
            ended(holder, 0)
        assert cell.lockctl("lock", "--try", "brief", "--", "true").returncode == 0


@case("with -v a waiting lockctl names the holder")
def _():
    with shared_cell(**STEADY) as cell:
        with lockctl(cell, "lock", "x") as holder:
            holder.stdout.readline()
            with lockctl(cell, "-v", "lock", "x", "--", "true") as waiter:
                label = f"{holder.pid}, session".encode()
                assert any(b"waiting: held exclusive by" in line and label in line
                           for line in waiter.stderr)
                holder.terminate()
                ended(holder, 0)
                ended(waiter, 0)


@case("a lock stays held while two masters are killed in turn; check says so until its release",
      seconds=90)
def _():
    with shared_cell(**STEADY) as cell:
        with lockctl(cell, "-o", "json", "lock", "--shared", "long") as holder:
            output = json.loads(holder.stdout.readline())
            sequencer, token = output["sequencer"], output["token"]
            assert cell.lockctl("check", sequencer).returncode == 0
            for _ in range(2):
                master = cell.master()
                master.kill()
                done = cell.lockctl("-o", "json", "check", sequencer)
                assert done.returncode == 0, done.stderr.decode()
                assert json.loads(done.stdout) == {"sequencer": sequencer, "valid": True}
                [held] = claims(cell, "long")
                assert (held["session"], held["token"]) == (output["session"], token), held
                master.start()
                cell.wait_settled()
            for wrong in (f"/ls/local/long:exclusive:{token}", f"/ls/local/long:shared:{token + 1}",
                          f"/ls/local/none:shared:{token}"):
                done = cell.lockctl("check", wrong)
                assert (done.returncode, done.stdout) == (LOST, b"not valid\n"), (wrong, done)
            holder.terminate()
            ended(holder, 0)
        assert cell.lockctl("check", sequencer).returncode == LOST
        for wrong in ((), ("x",), (sequencer, sequencer), ("/ls/local/long:mine:1",)):
            fails(USAGE, cell.lockctl("check", *wrong))


@case("an ephemeral file is deleted when the last session that has it open expires", seconds=90)
def _():
    lease = 6.0
    with shared_cell(**STEADY) as cell, cell.client() as client:
        def exists():
            try:
                return client.read("node.get", name="/ls/local/e")["content"] == "here"
            except RpcError as error:
                assert error.name == "no_node", error
                return False

        with lockctl(cell, "-o", "json", "open", "--ephemeral", "e", "here") as first:
            output = json.loads(first.stdout.readline())
            assert output["created"] and output["name"] == "/ls/local/e", output
            cell.master().kill()
            assert cell.lockctl("get", "--instance", str(output["instance"]), "e").stdout == b"here"
            assert b"ephemeral" in cell.lockctl("ls", "-l").stdout
            fails(CONFLICT, cell.lockctl("open", "--exclusive", "e", "--", "true"))
            started = time.monotonic()
            with lockctl(cell, "open", "--lease", f"{lease}s", "e", "--", "sleep", "600") as last:
                command = child_of(last)
                first.terminate()
                ended(first, 0)
                assert exists(), "deleted while it was open"
                last.kill()
                wait_for("the command of a killed lockctl to end", lambda: has_ended(command), 5)
                wait_for("the file to be deleted", lambda: not exists(), 20, every=0.1)
                assert time.monotonic() - started > lease, "deleted before the lease had ended"
        # With a command, the node is deleted as soon as the command ends.
        done = cell.lockctl("open", "--ephemeral", "--directory", "d", "--", "sh", "-c",
                            'echo "$LOCKD_NAME $LOCKD_INSTANCE"; exit 3')
        assert done.returncode == 3, done.stderr.decode()
        name, instance = done.stdout.decode().split()
        assert name == "/ls/local/d" and int(instance) > output["instance"], done.stdout
        fails(NO_NODE, cell.lockctl("stat", "d"))
        fails(CONFLICT, cell.lockctl("stat", "--instance", instance, "d"))
        fails(USAGE, cell.lockctl("open", "--directory", "d", "value", "--", "true"))
        # A permanent file stays.
        assert cell.lockctl("open", "p", "kept", "--", "true").returncode == 0
        assert cell.lockctl("get", "p").stdout == b"kept"


# ------------------------------------------------------- paused and killed masters


def keepalives(session):
    """Sends a KeepAlive; yields messages up to its answer or the end of the connection."""
    number = session.connection.request("session.keepalive", session=session.credential)
    with contextlib.suppress(Closed, OSError):
        while True:
            message = session.connection.answer(timeout=5.0 * PATIENCE)
            yield message
            if message["id"] == number:
                return


@case("a paused master extends no session when it resumes; held locks live on under the next",
      seconds=90)
def _():
    with shared_cell(**STEADY) as cell:
        old = cell.master()
        # Without an answer, its command would be ended after three quarters of the lease.
        with lockctl(cell, "lock", "x", "--", "sleep", "600") as holder:
            held = wait_claims(cell, "x", 1, 0)[0]
            # This session has only the old master's address, so no other replica can extend it.
            stranded = Session([old.client], lease_ms=6000)
            stranded.acquire("/ls/local/y")
            while stranded.keepalive_id is not None:  # Its answer would look like an extension.
                stranded.keep_alive()
            old.pause()
            paused = time.monotonic()
            others = [replica for replica in cell.replicas if replica is not old]
            cell.master(among=others)
            taken = cell.lockctl("lock", "--timeout", "60s", "y", "--", sys.executable, "-c", NOW,
                                 endpoints=",".join(replica.client for replica in others))
            assert taken.returncode == 0, taken.stderr.decode()
            note(f"another holder of y after {float(taken.stdout) - paused:.2f} s")
            time.sleep(max(0.0, paused + 10.0 - time.monotonic()))
            assert holder.poll() is None, holder.communicate()
            # One KeepAlive waits in the master's socket, and another comes later.
            stranded.connection.request("session.keepalive", session=stranded.credential)
            old.resume()
            for message in keepalives(stranded):
                assert "result" not in message, f"extended by the old master: {message}"
            now = claims(cell, "x")[0]
            assert (now["session"], now["token"]) == (held["session"], held["token"])
            holder.terminate()
            ended(holder, 128 + signal.SIGTERM)
        cell.wait_settled()


main()

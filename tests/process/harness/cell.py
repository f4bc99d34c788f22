# SPDX-License-Identifier: Apache-2.0
"""cell.py -- cells of real daemons: configuration, start, failures and cleanup.

    with Cell() as cell:
        cell.start()
        master = cell.master()
        master.kill()

A cell has the shape of one in production: TLS on all ports with a revocation list, no rights
without an identity, access lists, limits, an audit log, an HTTP port and I/O threads.  Its replicas
run without privileges, in the folder /.  protection.py has the principals.  `Cell(plain=True)` has
only the settings that a test names, and is for tests about such a cell.  With `zookeeper=True`, or
a dictionary of further fields, each replica serves ZooKeeper's protocol at `replica.zookeeper`.

Every cell has its own loopback address, derived from the process id.  Test
programs that run at the same time therefore never compete for a port, and a
restarted replica finds its port free.  Leaving the `with` kills every replica.
It fails the case if a replica exited by itself, or if a log shows a failed
assertion or a sanitizer's report.
"""

import atexit
import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time

from harness import protection
from harness.programs import BUILD, ENVIRONMENT, LOCKCTL, LOCKD, export, run
from harness.protection import ADMIN, USER
from harness.rpc import SECURE, CellClient, Closed, Connection, RpcError
from harness.tap import PATIENCE, complain, wait_for
from harness.user import give_away, unprivileged

# Built for these tests only: a lockd of the previous level, and a library that makes disks fail.
PREVIOUS = LOCKD.parents[1] / "tests" / "process" / "lockd-previous" if LOCKD else None
FAULTY_DISK = LOCKD.parents[1] / "tests" / "process" / "faulty_disk.so" if LOCKD else None
LOCKDUMP = LOCKCTL.with_name("lockdump") if LOCKCTL else None
# A build with sanitizers is slower and needs more memory.
SANITIZED = LOCKD is not None and any(
    sign in LOCKD.read_bytes() for sign in (b"__asan_init", b"__tsan_init"))

# A parent such as nohup(1) may have ignored these signals, and children inherit
# that.  The processes that we start must obey them.
for _signal in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
    if signal.getsignal(_signal) == signal.SIG_IGN:
        signal.signal(_signal, signal.SIG_DFL)

# Settings for a cell that must keep its master on a busy machine.  The default lease is 500 ms.
STEADY = {"master_lease_ms": 2000}
# The same for a case that never waits for a lease.  A master that exits is still replaced at once.
FIRM = {"master_lease_ms": 600000, "disk_stall_ms": 600000}

BAD_LOG = ("AddressSanitizer", "LeakSanitizer", "ThreadSanitizer", "runtime error:", "Assertion `")

_cells = 0


class Replica:
    """One replica: its files, and its process while it runs."""

    def __init__(self, cell, number, host=None):
        self.cell = cell
        self.number = number
        self.host = host or cell.host
        self.enter = ()  # A privileged command that takes the daemon to its host, as nsenter(1).
        self.folder = cell.folder / str(number)
        self.config_path = cell.folder / f"{number}.json"
        self.log_path = cell.folder / f"{number}.log"
        self.client = f"{self.host}:{cell.port + number}"
        self.peer = f"{self.host}:{cell.port + 10 + number}"
        self.http = f"{self.host}:{cell.port + 90 + number}"
        self.zookeeper = f"{self.host}:{cell.port + 70 + number}"
        self.audit_path = cell.folder / f"{number}.audit"
        # A plain cell has a port for each further principal.
        self.ports = {
            principal: f"{self.host}:{cell.port + 20 * place + number}"
            for place, principal in enumerate(cell.principals if cell.plain else (), 1)
        }
        self.local = f"unix:{self.folder}/lockd.sock"  # For the machine's administrator.
        self.process = None
        self.ready_line = None
        self.killed = False

    def __repr__(self):
        return f"replica {self.number}"

    # ------------------------------------------------------------- files

    def config(self, **changes):
        fields = {
            "cell": self.cell.name,
            "replica": self.number,
            "data_dir": str(self.folder),
            "listen": self.client,
            "advertise": self.client,
            "peers": {str(r.number): r.peer for r in self.cell.replicas},
            "listeners": [
                {"listen": address, "advertise": address, "principal": principal}
                for principal, address in self.ports.items()
            ] or None,
            **({} if self.cell.plain else self._protection()),
            **self.cell.settings,
            **changes,
        }
        if (zookeeper := fields.get("zookeeper")) is True or isinstance(zookeeper, dict):
            fields["zookeeper"] = {"listen": self.zookeeper,
                                   **({} if zookeeper is True else zookeeper)}
        return {name: value for name, value in fields.items() if value is not None}

    def _protection(self):
        files = protection.replica_files(self.cell.name, self.number, self.host)
        SECURE[self.client] = protection.context(USER)
        return {**protection.SETTINGS, "tls": files, "peer_tls": files, "http": self.http,
                "audit": {"file": str(self.audit_path)}}

    def write_config(self, **changes):
        """Writes the configuration; a field that is changed to None is left out."""
        self.config_path.write_text(json.dumps(self.config(**changes), indent=2))

    def move_to_all_interfaces(self):
        """Returns "listen" for a first port on all interfaces.  The number of that port differs
        from all that other tests use meanwhile."""
        port = 20000 + os.getpid() % 100 * 100 + _cells
        self.client = f"{self.cell.host}:{port}"
        return f"0.0.0.0:{port}"

    def init(self, binary=None):
        done = self.lockd("init", binary=binary)
        assert done.returncode == 0, done.stderr.decode()

    def lockd(self, *arguments, binary=None, **options):
        """Runs a command of lockd, such as "recover", as the replica's user."""
        return run(*unprivileged(BUILD), binary or LOCKD, *arguments, "--config", self.config_path,
                   **options)

    def lockctl(self, *arguments, program=(LOCKCTL,), **options):
        """Runs lockctl as on the replica's machine: at its local socket, without a certificate."""
        return run(*program, "--endpoints", self.local, *arguments, identity={}, **options)

    def wipe(self):
        shutil.rmtree(self.folder)

    def log(self):
        return self.log_path.read_text(errors="replace") if self.log_path.exists() else ""

    # ----------------------------------------------------------- process

    def start(self, wait=True, under=(), binary=None):
        """Starts the daemon.  `under` is a command to run it with, such as env(1); `binary`
        replaces the build under test.  The log goes to a file, the ready line to
        `ready_line`."""
        assert self.process is None, f"{self} is already running"
        self.killed = False
        self.ready_line = None
        with open(self.log_path, "ab") as log:
            # The kernel kills the daemon if this process dies without cleaning up.
            self.process = subprocess.Popen(
                [*self.enter, *unprivileged(BUILD), "setpriv", "--pdeathsig", "KILL", *under,
                 str(binary or LOCKD), "--config", str(self.config_path)],
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=log,
                cwd="/",
                env=ENVIRONMENT,
            )
        threading.Thread(target=self._read_stdout, args=(self.process,), daemon=True).start()
        if wait:
            self.wait_ready()

    def _read_stdout(self, process):
        for line in process.stdout:
            if self.process is process and line.startswith(b"ready "):
                self.ready_line = line.decode().rstrip("\n")

    def wait_ready(self, seconds=20.0):
        def look():
            code = self.process.poll()
            assert code is None, f"{self} exited with status {code}:\n{self.log()[-2000:]}"
            return self.ready_line

        return wait_for(f"{self}'s ready line", look, seconds)

    def signal(self, number):
        os.kill(self.process.pid, number)

    def kill(self):
        """Sends SIGKILL and waits for the process to exit."""
        self.killed = True
        self.process.kill()
        self.process.wait(PATIENCE * 10)
        self.process = None

    def terminate(self, seconds=20.0):
        """Sends SIGTERM; returns the exit status."""
        self.killed = True
        self.process.terminate()
        status = self.process.wait(PATIENCE * seconds)
        self.process = None
        return status

    def wait_exit(self, seconds=20.0):
        """Waits until the daemon exits by itself; returns the exit status."""
        self.killed = True
        status = self.process.wait(PATIENCE * seconds)
        self.process = None
        return status

    def pause(self):
        """Sends SIGSTOP and waits until the process is stopped."""
        self.signal(signal.SIGSTOP)
        wait_for(f"{self} to stop", lambda: self._state() == "T", 5)

    def resume(self):
        self.signal(signal.SIGCONT)

    def _state(self):
        stat = pathlib.Path(f"/proc/{self.process.pid}/stat").read_text()
        return stat.rpartition(")")[2].split()[0]

    def wait_idle(self):
        """Waits until all threads sleep at five looks in a row, which a busy loop prevents."""

        def sleeps():
            time.sleep(0.005)
            tasks = pathlib.Path(f"/proc/{self.process.pid}/task").glob("*/stat")
            return all(task.read_text().rpartition(")")[2].split()[0] == "S" for task in tasks)

        wait_for(f"{self} to be idle", lambda: all(sleeps() for _ in range(5)))

    def rss_kib(self, field="VmRSS:"):
        for line in pathlib.Path(f"/proc/{self.process.pid}/status").read_text().splitlines():
            if line.startswith(field):
                return int(line.split()[1])
        raise AssertionError(f"no {field}")

    def peak_rss_kib(self):
        return self.rss_kib("VmHWM:")

    def cpu_seconds(self):
        stat = pathlib.Path(f"/proc/{self.process.pid}/stat").read_text()
        user, system = stat.rpartition(")")[2].split()[11:13]
        return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")

    def descriptors(self):
        return len(os.listdir(f"/proc/{self.process.pid}/fd"))

    # ---------------------------------------------------------- requests

    def address(self, principal=None):
        """The address for clients of a principal; None stands for the usual one."""
        if principal == "root":
            return self.local
        return self.ports[principal] if principal and self.cell.plain else self.client

    def connect(self, timeout=10.0 * PATIENCE, principal=None):
        return Connection(self.address(principal), timeout, self.cell.context(principal))

    def status(self, timeout=5.0 * PATIENCE):
        """The replica's cell.status, or None if it does not answer."""
        try:
            with Connection(self.client, timeout) as connection:
                return connection.call("cell.status")
        except (OSError, Closed, RpcError):
            return None

    def trouble(self):
        """Describes a failure that the test did not cause; None if there is none."""
        log = self.log()
        for sign in BAD_LOG:
            if sign in log:
                return f"{self}'s log shows {sign!r}"
        if not self.killed and self.process is not None and self.process.poll() is not None:
            return f"{self} exited by itself with status {self.process.returncode}"
        return None


class Cell:
    """Replicas with a temporary folder.

    Methods with a parameter `principal` act as that one: by a certificate, in a plain cell by its
    port, and for "root" by the local socket.  `principals` get the rights of USER, or in a plain
    cell their ports.  Until the cell ends, ENVIRONMENT has the identity of its user."""

    def __init__(self, count=3, name="test", principals=(), plain=False, **settings):
        global _cells
        _cells += 1
        pid = os.getpid()
        self.host = f"127.{1 + (pid >> 16)}.{(pid >> 8) & 255}.{pid & 255}"
        self.port = 7400 + 100 * _cells
        self.principals = tuple(principals)
        assert len(self.principals) <= 4, "a cell has only 100 ports"
        self.name = name
        self.plain = plain
        self.restricted = False  # Whether the cell has its access lists.
        # A busy machine must not cost the only replica its mastership: nobody could take over.
        self.settings = {"master_lease_ms": 20000, **settings} if count == 1 else settings
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="lockd-test-"))
        give_away(BUILD, self.folder)
        self.replicas = []
        for number in range(1, count + 1):
            self.replicas.append(self.new_replica(number))
        for replica in self.replicas:
            replica.write_config()
        self.outer_identity = export(self.identity())

    def new_replica(self, number):
        """A replica that isn't in `replicas` yet."""
        return Replica(self, number)

    def __enter__(self):
        return self

    def __exit__(self, kind, _value, _trace):
        troubles = self.troubles()
        if kind is not None or troubles:
            self._show_logs()
        self.end()
        if kind is None:
            assert not troubles, "; ".join(troubles)

    def troubles(self):
        """The failures of all replicas that the test did not cause."""
        troubles = [replica.trouble() for replica in self.replicas]
        return [trouble for trouble in troubles if trouble]

    def end(self):
        """Kills all replicas and deletes their files."""
        for replica in self.replicas:
            if replica.process is not None:
                replica.kill()
        shutil.rmtree(self.folder, ignore_errors=True)
        export(self.outer_identity)

    def _show_logs(self):
        for replica in self.replicas:
            lines = replica.log().splitlines()
            complain(f"--- the log of {replica}: the end of {len(lines)} lines")
            complain("\n".join(lines[-40:]))

    def init(self, binary=None):
        for replica in self.replicas:
            replica.init(binary)

    def start(self, binary=None):
        """Initialises and starts all replicas; returns the master once it serves."""
        self.init(binary)
        for replica in self.replicas:
            replica.start(wait=False, binary=binary)
        for replica in self.replicas:
            replica.wait_ready()
        if not self.plain:
            self.restrict()
        return self.elected()

    def elected(self):
        """The master after a start.  A late candidate may outbid the first one, whatever the lease.
        So a cell that must keep its master is ready only when all its replicas follow that one."""
        if self.settings.get("master_lease_ms", 0) < STEADY["master_lease_ms"]:
            return self.master()

        def unopposed():
            statuses = {replica: replica.status() or {} for replica in self.running()}
            if len({(one.get("master_id"), one.get("epoch")) for one in statuses.values()}) > 1:
                return None
            return next((replica for replica, one in statuses.items()
                         if one.get("serving") and "via" not in one), None)

        return wait_for("a master that all replicas follow", unopposed, 20)

    def restrict(self):
        """Gives the running cell its access lists.  All replicas know the credential afterwards."""
        with self.client(ADMIN) as client:
            protection.restrict(client, self.principals)
        for replica in self.running():
            self.wait_caught_up(replica)
        self.restricted = True
        export(self.identity())

    def identity(self, principal=None):
        """The environment variables with which a program acts as the principal."""
        if self.plain:
            return {}
        if principal == "root":  # Replicas other than the local one require a certificate.
            return protection.certificate(ADMIN)
        if principal is None and self.restricted:
            return protection.credential()
        return protection.certificate(principal or USER)

    def identity_options(self):
        """The user's identity as options of lockbench, which reads no variables."""
        return [f"--{name.split('_')[1].lower()}={file}" for name, file in self.identity().items()]

    def context(self, principal):
        """For a Connection of the principal."""
        return None if self.plain or principal in (None, "root") else protection.context(principal)

    def join(self, replica):
        """Starts a replica that the cell has just accepted as a member, and returns it."""
        self.replicas.append(replica)
        replica.write_config()
        done = replica.lockd("init", "--join")
        assert done.returncode == 0, done.stderr.decode()
        replica.start()
        self.wait_caught_up(replica)
        return replica

    def restart_killed(self):
        """Starts the replicas that don't run; returns the master once it serves."""
        killed = [replica for replica in self.replicas if replica.process is None]
        for replica in killed:
            replica.start(wait=False)
        for replica in killed:
            replica.wait_ready()
        return self.elected()

    @property
    def addresses(self):
        return self.addresses_of(None)

    def addresses_of(self, principal):
        return [replica.address(principal) for replica in self.replicas]

    @property
    def endpoints(self):
        return ",".join(self.addresses)

    def running(self):
        return [replica for replica in self.replicas if replica.process is not None]

    def find_master(self, among=None):
        """The serving master with the highest epoch, or None."""
        best = None
        for replica in among if among is not None else self.running():
            status = replica.status(timeout=1.0)
            if status is None or status["role"] != "master" or not status["serving"] or \
                    "via" in status:
                continue
            if best is None or status["epoch"] > best[0]:
                best = (status["epoch"], replica)
        return best[1] if best else None

    def master(self, seconds=20.0, among=None):
        return wait_for("a serving master", lambda: self.find_master(among), seconds)

    def followers(self):
        master = self.master()
        return [replica for replica in self.running() if replica is not master]

    def client(self, principal=None, **options):
        return CellClient(self.addresses_of(principal), context=self.context(principal), **options)

    def settled(self):
        """The statuses of all running replicas if they agree on slot, digest and master."""
        statuses = [replica.status() for replica in self.running()]
        if any(status is None for status in statuses):
            return None
        views = {(status["slot_applied"], status["digest"], status.get("master_id"))
                 for status in statuses}
        return statuses if len(views) == 1 else None

    def wait_settled(self, seconds=20.0):
        return wait_for("equal slots, digests and masters on all replicas", self.settled, seconds)

    def wait_caught_up(self, replica, seconds=20.0):
        """Waits until the replica has applied all that the master has applied at the call.
        Clients may go on writing."""
        slot = self.master().status()["slot_applied"]

        def look():
            status = replica.status()
            return status is not None and status["slot_applied"] >= slot

        wait_for(f"{replica} to catch up", look, seconds)

    def lockctl(self, *arguments, stdin=b"", timeout=30, endpoints=None, principal=None):
        return run(
            LOCKCTL,
            "--endpoints",
            endpoints or ",".join(self.addresses_of(principal)),
            *arguments,
            stdin=stdin,
            timeout=timeout,
            identity=self.identity(principal),
        )

    def admin(self, *arguments, **options):
        """lockctl, for what takes an administrator: access lists, credentials, groups; or an
        operator."""
        return self.lockctl(*arguments, principal=None if self.plain else ADMIN, **options)

    def root(self, *arguments, **options):
        """lockctl at the master's local socket, for backups, members, transfers and settings."""
        if self.plain:
            return self.lockctl(*arguments, **options)
        options.setdefault("endpoints", self.master().local)
        return self.lockctl(*arguments, principal="root", **options)

    def transfer(self, *arguments, **options):
        """`lockctl transfer`.  On a busy machine, it may take a while until another member can
        take over."""

        def attempt():
            done = self.root("-o", "json", "transfer", *arguments, **options)
            return None if b"can take over now" in done.stderr else done

        return wait_for("a member that can take over", attempt, 20)


class _SharedCell:
    """A running cell, and whether a case uses it."""

    cell = None
    used = False


_shared = {}  # Settings: _SharedCell.


@contextlib.contextmanager
def shared_cell(count=3, **settings):
    """`with shared_cell() as cell:` is a running cell, which the next case with the same settings
    uses, too.  That saves its start.  A case must use names of its own; it may kill replicas,
    but must not change their files.  After a failure, the next case gets a new cell."""
    shared = _shared.setdefault((count, *sorted(settings.items())), _SharedCell())
    assert not shared.used, "a case uses the same cell twice"
    if shared.cell is None:
        shared.cell = Cell(count, **settings)
        start = shared.cell.start
    else:
        shared.cell.outer_identity = export(shared.cell.identity())
        start = shared.cell.restart_killed
    shared.used = True
    try:
        start()
        yield shared.cell
        troubles = shared.cell.troubles()
        assert not troubles, "; ".join(troubles)
        export(shared.cell.outer_identity)
    except BaseException:
        cell, shared.cell = shared.cell, None
        cell.__exit__(*sys.exc_info())
        raise
    finally:
        shared.used = False


@atexit.register
def _end_shared_cells():
    for shared in _shared.values():
        if shared.cell is not None:
            shared.cell.end()


def elapsed(start):
    return time.monotonic() - start

# SPDX-License-Identifier: Apache-2.0
"""A master that resumes after a pause serves nothing under its old epoch, also not the
requests that have filled its sockets meanwhile."""

import pathlib
import struct
import subprocess
import time

from harness.cell import ENVIRONMENT, LOCKCTL, LOCKD, STEADY, Cell, elapsed, shared_cell
from harness.rpc import Closed, RpcError
from harness.tap import Skip, case, main, note, wait_for

READS = 20
WRITES = 20
PAUSE_S = 6


def answers(connection, count):
    """{id: message} of up to `count` answers; fewer if the connection ends."""
    found = {}
    try:
        while len(found) < count:
            message = connection.answer()
            assert message["id"] not in found, f"two answers to {message['id']}"
            found[message["id"]] = message
    except Closed:
        note("the connection was closed")
    return found


def send_requests(connection, name):
    """Pipelines reads and writes; returns [id of read] and {id of write: its number}."""
    reads = [connection.request("node.get", name="/ls/local/state") for _ in range(READS)]
    writes = {
        connection.request("node.put", name=f"/ls/local/{name}-{n}", content="old master"): n
        for n in range(WRITES)
    }
    return reads, writes


def check_reads(found, reads, allowed):
    for number in reads:
        result = found.get(number, {}).get("result")
        if result is not None:
            assert result["content"] in allowed, f"served {result['content']!r}"


def check_refused(found, writes):
    for number in writes:
        message = found.get(number, {})
        assert "result" not in message, f"the resumed master acknowledged a write: {message}"


def written(client, name):
    """The numbers of those writes of send_requests() that the new master has."""
    found = set()
    for n in range(WRITES):
        try:
            client.read("node.get", name=f"/ls/local/{name}-{n}")
            found.add(n)
        except RpcError as error:
            assert error.name == "no_node", error
    return found


@case("a paused master serves nothing under its old epoch when it resumes")
def _():
    """Requests from before and during the pause are in its sockets."""
    with shared_cell(**STEADY) as cell:
        old = cell.master()
        meanwhile = old.connect()  # A stopped process answers no handshake.
        with old.connect() as before:
            before.call("node.put", name="/ls/local/state", content="old")
            epoch = before.call("cell.status")["epoch"]

            # These requests are in progress when the master stops.
            early_reads, early_writes = send_requests(before, "early")
            old.pause()
            start = time.monotonic()
            others = [replica for replica in cell.replicas if replica is not old]
            cell.master(among=others)
            note(f"a new master serves after {elapsed(start) * 1000:.0f} ms")
            with cell.client() as client:
                client.addresses = [replica.client for replica in others]
                client.call("node.put", name="/ls/local/state", content="new")

                # These wait in its sockets until it resumes.
                late_reads, late_writes = send_requests(before, "late")
                with meanwhile:
                    fresh_reads, fresh_writes = send_requests(meanwhile, "fresh")
                    # The other replicas also give up their connections to it.
                    time.sleep(max(0.0, PAUSE_S - elapsed(start)))
                    written_early = written(client, "early")
                    old.resume()
                    found = answers(before, 2 * (READS + WRITES))
                    found_fresh = answers(meanwhile, READS + WRITES)

                # Early reads may have been answered before the pause, with "old".
                check_reads(found, early_reads, ("old", "new"))
                check_reads(found, late_reads, ("new",))
                check_reads(found_fresh, fresh_reads, ("new",))

                # An acknowledged early write has survived.  A write that was missing under the
                # new master never appears.
                for number, n in early_writes.items():
                    if "result" in found.get(number, {}):
                        assert n in written_early, f"early write {n} was acknowledged and is lost"
                assert written(client, "early") == written_early
                check_refused(found, late_writes)
                check_refused(found_fresh, fresh_writes)
                assert not written(client, "late"), "the resumed master executed a write"
                assert not written(client, "fresh"), "the resumed master executed a write"

                wait_for("the resumed replica to follow",
                         lambda: (old.status() or {}).get("epoch", 0) > epoch, 20)
                assert cell.master() is not None
        cell.wait_settled()


class Clocks:
    """The clocks of a virtual machine; see tests/process/shims/paused_clock.c."""

    def __init__(self, file):
        self.file = file
        self.behind = self.ahead = 0
        self.file.write_bytes(bytes(16))
        library = LOCKD.parents[1] / "tests" / "process" / "paused_clock.so"
        self.under = "env", f"LD_PRELOAD={library}", f"LOCKD_TEST_CLOCK={file}"

    def add(self, behind=0, ahead=0):
        """In nanoseconds."""
        self.behind += behind
        self.ahead += ahead
        with open(self.file, "r+b") as file:  # The process has mapped it.
            file.write(struct.pack("qq", self.behind, self.ahead))


@case("a master whose clock stood still during a pause answers no reads by its old lease")
def _():
    source = pathlib.Path("/sys/devices/system/clocksource/clocksource0/current_clocksource")
    if not source.exists() or source.read_text(encoding="ascii").strip() != "kvm-clock":
        raise Skip("only with the clock source kvm-clock does the daemon expect such a pause")
    with Cell(lease_reads=True, master_lease_ms=3000) as cell:
        cell.init()
        clocks = {replica: Clocks(cell.folder / f"clock{replica.number}")
                  for replica in cell.replicas}
        for replica in cell.replicas:
            replica.start(wait=False, under=clocks[replica].under)
        cell.restrict()
        old = cell.master()
        with old.connect() as connection:
            connection.call("node.put", name="/ls/local/state", content="old")
            read = connection.call("node.get", name="/ls/local/state", level="lease")
            assert read["level"] == "lease", read
            old.pause()
            paused = time.monotonic_ns()
            others = [replica for replica in cell.replicas if replica is not old]
            cell.master(among=others)
            with cell.client() as client:
                client.addresses = [replica.client for replica in others]
                client.call("node.put", name="/ls/local/state", content="new")
            reads = [connection.request("node.get", name="/ls/local/state", level="lease")
                     for _ in range(READS)]
            clocks[old].add(behind=time.monotonic_ns() - paused)
            old.resume()
            check_reads(answers(connection, READS), reads, ("new",))
        wait_for("the event", lambda: "clock.doubt" in old.log(), 5)
        assert 'witness="time stamp counter"' in old.log(), old.log()


@case("setting the time of day forward by an hour ends no command under a lock")
def _():
    with shared_cell(**STEADY) as cell:
        clocks = Clocks(cell.folder / "clock")
        command = (*clocks.under, LOCKCTL, "--endpoints", cell.endpoints, "lock", "--lease", "60s",
                   "x", "--", "sh", "-c", "echo begun; cat; sleep 2; echo done")
        with subprocess.Popen([str(part) for part in command], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, env=ENVIRONMENT) as process:
            assert process.stdout.readline() == b"begun\n"
            clocks.add(ahead=3600 * 10**9)
            process.stdin.close()
            assert process.stdout.read() == b"done\n", "the command was killed"
        assert process.returncode == 0


@case("a paused follower disturbs no write, and catches up")
def _():
    with shared_cell(master_lease_ms=5000, disk_stall_ms=600000) as cell:
        follower = cell.followers()[0]
        with cell.master().connect() as connection:
            epoch = connection.call("cell.status")["epoch"]
            follower.pause()
            start = time.monotonic()
            count = 0
            while elapsed(start) < 5.5 or count < 50:  # Longer than a lease.
                connection.call("node.put", name="/ls/local/count", content=str(count))
                count += 1
                time.sleep(0.05)
            follower.resume()
            cell.wait_settled()
            assert connection.call("cell.status")["epoch"] == epoch, "mastership changed"
        note(f"{count} writes meanwhile")


main()

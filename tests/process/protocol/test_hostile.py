# SPDX-License-Identifier: Apache-2.0
"""Bad input gets a clear error or a closed connection.  It costs bounded memory and
doesn't disturb other clients."""

import collections
import contextlib
import json
import random
import socket
import ssl
import time

from harness import hostile
from harness.cell import FIRM, SANITIZED, Cell, elapsed, shared_cell
from harness.holding import ended, lockctl
from harness.honest import Honest
from harness.rpc import Closed, RpcError, parse_address
from harness.tap import PATIENCE, Threads, case, main, note, wait_for

SEED = 20260101
LINES = 3000
CONNECTIONS = 8
GROWTH_KIB = 24 * 1024  # Enough for the bookkeeping of the sanitizers, too.
OVERHEAD = 3 if SANITIZED else 1  # What sanitizers add to memory that changes fast.
BROKEN = (Closed, ConnectionError, ssl.SSLError)  # The replica has closed the connection.


class Attacker:
    """Sends batches of bad lines, each followed by a valid request.  Every line must get
    one answer, unless the server closes the connection."""

    def __init__(self, replica, seed, lines):
        self.replica = replica
        self.rng = random.Random(seed)
        self.lines = lines
        self.seen = collections.Counter()
        self.probes = 0

    def run(self):
        connection = self.replica.connect()
        left = self.lines
        while left > 0:
            count = min(left, self.rng.randrange(1, 20))
            left -= count
            if not self.round(connection, count):
                self.seen["closed"] += 1
                connection.close()
                connection = self.replica.connect()
        connection.close()

    def round(self, connection, count):
        """Sends one batch; returns False if the server closed the connection."""
        self.probes += 1
        probe = f"probe-{self.probes}"
        text = b"".join(hostile.line(self.rng) + b"\n" for _ in range(count))
        connection.notices.clear()  # Some of the lines set watches.
        request = {"jsonrpc": "2.0", "id": probe, "method": "cell.status", "params": {}}
        replies, answered = 0, False
        try:
            connection.send(text + json.dumps(request).encode() + b"\n")
        except BROKEN:
            pass  # Earlier answers can still be read.
        try:
            while replies < count or not answered:
                message = connection.answer()
                if message["id"] == probe:
                    assert "result" in message, message
                    answered = True
                else:
                    replies += 1
                    assert replies <= count, f"{replies} answers to {count} lines"
                    self.tally(message)
            return True
        except Closed:
            return False

    def tally(self, message):
        if "result" in message:
            self.seen["accepted"] += 1
            return
        error = message["error"]
        assert isinstance(error["code"], int), error
        assert isinstance(error["message"], str) and error["message"], error
        assert error["data"]["code"], error
        self.seen[error["data"]["code"]] += 1


def attack(replica, seed, lines):
    threads = Threads()
    attackers = [
        Attacker(replica, seed + n, lines // CONNECTIONS) for n in range(CONNECTIONS)
    ]
    for attacker in attackers:
        threads.start(attacker.run)
    threads.join(200.0)
    seen = collections.Counter()
    for attacker in attackers:
        seen.update(attacker.seen)
    return seen


def check_bad_lines(lines, **settings):
    with shared_cell(**FIRM, **settings) as cell:
        master = cell.master()
        note(f"seed {SEED}")
        with Honest(master):
            attack(master, SEED, lines // 4)  # Warms up the allocator and caches.
            before = master.rss_kib()
            descriptors = master.descriptors()
            seen = attack(master, SEED + 1000, lines)
            after = master.rss_kib()
        note(", ".join(f"{name} {count}" for name, count in seen.most_common()))
        note(f"resident memory {before} KiB before, {after} KiB after")
        assert after - before < GROWTH_KIB, "memory grew"
        wait_for("the connections to be gone", lambda: master.descriptors() <= descriptors, 10)
        for name in ("parse_error", "invalid_request", "invalid_params", "method_not_found"):
            assert seen[name] > 0, f"nothing was refused as {name}"
        cell.wait_settled()
        assert master.terminate() == 0, "it has leaked memory"  # With LeakSanitizer.


@case(f"{LINES} bad lines: clear errors, no leak, and an honest client isn't disturbed",
      seconds=120)
def _():
    check_bad_lines(LINES)


@case("the same without TLS and threads", seconds=120)
def _():
    check_bad_lines(LINES // 3, count=1, plain=True)


def send_noise(rng, address, context, may_wait=True):
    """Sends random bytes: through TLS if there is a context, and sometimes after half a hello."""
    address = parse_address(address)
    with contextlib.ExitStack() as stack, contextlib.suppress(*BROKEN):
        noise = rng.choice((b"", b"\x16\x03\x01")) + rng.randbytes(rng.randrange(1, 4096))
        waits = rng.random() < 0.5 and may_wait
        port = stack.enter_context(socket.create_connection(address, 5 * PATIENCE))
        if context is not None:
            port = stack.enter_context(context.wrap_socket(port, server_hostname=address[0]))
        port.sendall(noise)
        if waits:
            with contextlib.suppress(OSError):  # The replica may have reset the connection.
                port.shutdown(socket.SHUT_WR)
            while port.recv(65536):
                pass


@case("random bytes sent to any port, inside TLS or instead of it, don't disturb the cell")
def _():
    rng = random.Random(SEED)
    with shared_cell(**FIRM) as cell:
        master = cell.master()
        with Honest(master):
            for n, replica in enumerate(cell.replicas):
                files = cell.replicas[n - 1].config()["peer_tls"]
                member = ssl.create_default_context(cafile=files["ca"])
                member.load_cert_chain(files["cert"], files["key"])
                for _ in range(12):
                    for address in (replica.peer, replica.client):
                        send_noise(rng, address, None)
                    # This port may keep a half-closed connection until it has been idle for 20 s.
                    send_noise(rng, replica.http, None, may_wait=False)
                    send_noise(rng, replica.peer, member)
        assert cell.master() is master, "mastership changed"


@case("pipelined requests are each answered once, and writes take effect in their order")
def _():
    count, name = 3000, "/ls/local/pipelined"
    with shared_cell(**FIRM) as cell, cell.master().connect() as connection:
        connection.call("node.put", name=name, content="")
        written = {}  # The content that each request writes, or None if it reads.

        def send(n):
            content = str(n) if n % 4 == 0 else None
            params = {} if content is None else {"content": content}
            method = "node.get" if content is None else "node.put"
            written[connection.request(method, name=name, **params)] = content

        found = {}
        for _ in range(count):
            while len(written) < min(count, len(found) + 1000):  # The answers fit the buffers.
                send(len(written))
            message = connection.answer()
            assert message["id"] not in found, f"two answers to {message['id']}"
            if "error" in message:
                assert message["error"]["data"]["code"] == "overloaded", message
            found[message["id"]] = message.get("result")
        assert found.keys() == written.keys()
        done = [(found[number]["index"], content) for number, content in sorted(written.items())
                if content is not None and found[number] is not None]
        note(f"{len(done)} writes")  # Fewer if the disks stood still meanwhile.
        assert done == sorted(done, key=lambda write: write[0]), "out of order"
        result = connection.call("node.get", name=name)
        assert result["content"] == done[-1][1]
        assert result["stat"]["generation"] == 1 + len(done)


@case("clients that never read their answers cost bounded memory")
def _():
    readers, unread_kib = 20, 1024
    with Cell(1, output_max_bytes=unread_kib * 1024, **FIRM) as cell:
        master = cell.start()
        with master.connect() as connection:
            connection.call("node.put", name="/ls/local/big", content="x" * 200 * 1024)
        before = master.rss_kib()
        request = json.dumps({"jsonrpc": "2.0", "id": 1, "method": "node.get",
                              "params": {"name": "/ls/local/big"}}).encode() + b"\n"
        slow = []
        with Honest(master) as client:
            for _ in range(readers):
                reader = master.connect().socket
                reader.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
                reader.setblocking(False)
                slow.append(reader)
                # The server reads no more at some point, or closes the connection.
                with contextlib.suppress(ssl.SSLWantWriteError, *BROKEN):
                    reader.sendall(request * 2000)
            # Whenever the master serves the honest client, it could serve these, too.
            sizes, rounds = [before], client.count + 100

            def done():
                sizes.append(master.rss_kib())
                return client.count >= rounds or client.threads.troubles

            wait_for("100 rounds of the honest client", done, 30)
        for reader in slow:
            reader.close()
        note(f"resident memory {before} KiB before, {max(sizes)} KiB at most")
        allowed_kib = OVERHEAD * (readers * 2 * unread_kib + GROWTH_KIB)
        assert max(sizes) - before < allowed_kib, "memory grew"


@case("large answers to many clients at once cost bounded memory")
def _():
    limit_mib, clients = 256, []  # A quarter of it is for clients' buffers.
    request = json.dumps({"jsonrpc": "2.0", "id": 1, "method": "node.get",
                          "params": {"name": "/ls/local/big"}}).encode() + b"\n"
    with Cell(1, memory_limit_mib=limit_mib, **FIRM) as cell:
        master = cell.start()
        with master.connect() as connection:
            connection.call("node.put", name="/ls/local/big", content="x" * 200 * 1024)
        before = master.rss_kib()
        for _ in range(200):
            clients.append(master.connect().socket)
        for client in clients:
            with contextlib.suppress(OSError):  # The master closes some to save memory.
                client.sendall(request * 64)
        answered = 0
        for client in clients:
            with contextlib.suppress(OSError):
                answered += client.recv(1) == b"{"
            client.close()
        peak = master.peak_rss_kib()
        note(f"resident memory {before} KiB before, {peak} KiB at most; {answered} answered")
        assert answered > 0
        allowed_kib = OVERHEAD * (limit_mib * 1024 // 4 + GROWTH_KIB)
        assert peak - before < allowed_kib, "too much for the answers"


def served(replica):
    """A connection that the replica has answered; None if it is refused."""
    with contextlib.ExitStack() as stack, contextlib.suppress(*BROKEN):
        connection = stack.enter_context(replica.connect())
        try:
            connection.call("cell.status")
        except RpcError as error:
            assert error.name == "overloaded", error
            return None
        stack.pop_all()
        return connection
    return None


@case("a connection is closed after half a line, and when idle, each after its own deadline")
def _():
    half_line, silence = 1, 3
    tick = 0.001  # The replica counts whole milliseconds.
    with Cell(count=1, line_deadline_ms=half_line * 1000, idle_deadline_ms=silence * 1000) as cell:
        master = cell.start()

        def closed_after(data):
            """The time until the replica closes a connection that sends `data` now and then."""

            def is_closed():
                try:
                    connection.send(data)
                    raise AssertionError(f"it has received {connection.line(timeout=0.1)}")
                except TimeoutError:
                    return False
                except BROKEN:
                    return True

            start = time.monotonic()
            with contextlib.suppress(*BROKEN), master.connect() as connection:
                wait_for("the end of the connection", is_closed)
            note(f"{data!r}: closed after {elapsed(start):.1f} s")
            return elapsed(start)

        # The first one is never idle, so only the deadline for a line can close it.
        assert closed_after(b"[") > half_line - tick
        began = time.monotonic()
        with wait_for("a handshake within the deadline", lambda: served(master)) as idle:
            start, last = time.monotonic(), began
            with contextlib.suppress(*BROKEN):
                while elapsed(start) < silence + 1:  # Requests keep it open.
                    sent = time.monotonic()
                    idle.call("cell.status")
                    last = sent
                    time.sleep(0.2)
                idle.line()
            assert elapsed(last) > silence - tick


def flood(replica, count):
    """Opens `count` connections; returns those that were served, and their number."""
    connections = list(filter(None, (served(replica) for _ in range(count))))
    return connections, len(connections)


def close_and_wait(replica, connections):
    """Closes the connections, and waits until a new one is served again."""
    for connection in connections:
        connection.close()
    wait_for("a connection to be served again", replica.status)


@case("connections beyond clients_max are refused; a client tries again until there is room")
def _():
    limit = 50
    with Cell(count=1, clients_max=limit) as cell:
        master = cell.start()
        with Honest(master):
            connections, count = flood(master, 2 * limit)
            note(f"{count} of {2 * limit} served")
            assert limit // 2 <= count <= limit
            refusals = master.log().count("too many connections")
            with lockctl(cell, "--timeout", "1h", "get", "honest") as waiting:
                wait_for("lockctl to try again", lambda: waiting.poll() is not None or
                         master.log().count("too many connections") >= refusals + 3)
                close_and_wait(master, connections)
                ended(waiting, 0)


def run_out_of_descriptors(**settings):
    descriptors = 300  # With fewer there are no threads for clients.
    with Cell(**FIRM, **settings) as cell:
        cell.init()
        for replica in cell.replicas:
            replica.start(under=["prlimit", f"--nofile={descriptors}:{descriptors}"], wait=False)
        master = cell.master()
        with Honest(master):
            idle = [socket.create_connection(parse_address(master.client))
                    for _ in range(2 * descriptors)]
            wait_for("all of them to be accepted or closed",
                     lambda: master.descriptors() > descriptors // 2, 10)
            # Clients that send requests take the places of idle ones.
            connections, count = flood(master, 10)
            assert count == 10, count
            assert master.descriptors() < descriptors, "no descriptor is left"

            more, count = flood(master, descriptors)
            note(f"{count} of {descriptors} further ones served")
            assert descriptors // 2 < count < descriptors, "idle clients made no room"
        waiting = [socket.create_connection(parse_address(master.client)) for _ in range(10)]
        master.wait_idle()
        close_and_wait(master, idle + connections + more + waiting)
        assert cell.master() is master, "mastership changed"
        assert "listener.exhausted" not in master.log(), "a client was closed, idle or not"


@case("without descriptors, idle clients make room, others are refused, and no loop is busy")
def _():
    run_out_of_descriptors()


@case("descriptors run out in the same way without TLS and threads")
def _():
    run_out_of_descriptors(plain=True)


@case("a replica that can't open its files and ports says so")
def _():
    with Cell(count=1) as cell:
        cell.init()
        replica = cell.replicas[0]
        for descriptors in range(12, 18):
            replica.start(under=["prlimit", f"--nofile={descriptors}:{descriptors}"], wait=False)
            assert replica.wait_exit() == 1, f"with {descriptors} descriptors"
        assert replica.log().count("Too many open files") == 6, replica.log()


main()

# SPDX-License-Identifier: Apache-2.0
"""A read replica's key gives access to the cell's data, and no power over the cell."""

import contextlib
import ctypes
import socket
import struct

from harness import protection
from harness import zookeeper as zk
from harness.cell import FIRM, LOCKCTL, Cell
from harness.group import Group
from harness.outcome import fails, ok
from harness.programs import run
from harness.proxy import Proxy
from harness.rpc import Closed, parse_address
from harness.tap import case, main, wait_for

UNAVAILABLE, DENIED = 69, 77
XXH3 = ctypes.CDLL("libxxhash.so.0").XXH3_64bits_withSeed
XXH3.argtypes, XXH3.restype = (ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64), ctypes.c_uint64
PREVOTE, PREPARE, REJECT, HEARTBEAT, FETCH, RELEASE = 2, 4, 6, 9, 11, 13


def add_read_replica(cell, read_only=True):
    """Returns the running replica, and the files of its certificate."""
    replica = cell.new_replica(len(cell.replicas) + 1)
    ok(cell.admin("member", "add", "--read-replica", replica.number, replica.peer))
    cell.replicas.append(replica)
    files = replica.config()["tls"]
    if read_only:
        files = protection.read_only_files(cell.name, replica.number, replica.host)
    replica.write_config(tls=files, peer_tls=files)
    ok(replica.lockd("init", "--join"))
    replica.start()
    cell.wait_caught_up(replica)
    return replica, files


def with_key(files, endpoints, *arguments):
    identity = {f"LOCKD_{name.upper()}": files[name] for name in ("ca", "cert", "key")}
    return run(LOCKCTL, "--endpoints", endpoints, *arguments, identity=identity)


def order(files, cell, method="group.query"):
    """The error that a master gets for an order or a message to the cell, or None."""
    context = protection.authority().context()
    context.load_cert_chain(files["cert"], files["key"])
    with socket.create_connection(parse_address(cell.replicas[0].client)) as plain, \
            context.wrap_socket(plain, server_hostname=cell.host) as link:
        look = "AQE" + "A" * 76 + "="  # The query GROUP_LOOK.
        link.sendall(b'{"jsonrpc":"2.0","id":1,"method":"%s","params":{"content_base64":"%s"}}\n'
                     % (method.encode(), look.encode()))
        return "denied" if b'"denied"' in link.makefile("rb").readline() else None


@case("its key can't use ZooKeeper's port, where every client may write")
def _():
    with Cell(zookeeper={"tls": True}, **FIRM) as cell:
        master = cell.start()
        files = protection.read_only_files(cell.name, 4, master.host)
        context = protection.authority().context()
        context.load_cert_chain(files["cert"], files["key"])
        for replica in master, cell.followers()[0]:
            with contextlib.suppress(Closed, OSError):
                zk.Client(replica.zookeeper, context=context).close()
                raise AssertionError("it has got a session")
            wait_for("the reason", lambda: "certificate of a read replica" in replica.log())


@case("its key can't move a directory or give orders to any cell, as a voter's key can")
def _():
    with Group("east", "west", "north") as group:
        group.form()
        group.ctl("mkdir", "web")
        group.ctl("group", "move", "web", "west")
        east = group["east"]
        voter = east.replicas[0].config()["tls"]
        reader, key = add_read_replica(east)
        for cell in group.cells.values():
            for method in ("group.query", "group.order", "group.relay"):
                assert order(voter, cell, method) is None, (cell.name, method)
                assert order(key, cell, method) == "denied", (cell.name, method)
        for target in ("east", "north"):
            fails(DENIED, with_key(key, group["west"].endpoints, "group", "move", "web", target))
        assert group.owner("web") is group["west"]
        assert ok(with_key(key, east.endpoints, "whoami")) == "lockd://east/read-replica/2\n"
        wait_for("a healthy group", lambda: east.admin("health", "--group").returncode == 0, 20)

        # Its own cell also knows a read replica that has a voter's certificate.
        assert order(add_read_replica(east, read_only=False)[1], east) == "denied"


@case("another cell's master doesn't connect to a read-only certificate")
def _():
    with Group("east", "west") as group:
        group.form()
        east, west = group["east"], group["west"]
        reader, _ = add_read_replica(east)
        # If the map listed a replica's own address, east's master would add its voter again.
        with Proxy(reader.client) as proxy:
            group.ctl("group", "add", east.endpoints, "--advertise", proxy.address)
            wait_for("the refusal",
                     lambda: b"read-only certificate" in west.admin("health").stdout, 20)


@case("it serves reads, and sends its clients to the master, but can't speak for them")
def _():
    with Cell(count=1, local_socket_forwards=True) as cell:
        cell.start()
        reader, _ = add_read_replica(cell)
        ok(cell.lockctl("put", "motd", "hello", endpoints=reader.client))
        ok(cell.lockctl("lock", "job", "true", endpoints=reader.client))
        cell.wait_caught_up(reader)
        restricted = ("--only-given", "--timeout", "2s")
        assert ok(cell.lockctl("--only-given", "get", "--level", "stale", "motd",
                               endpoints=reader.client)) == "hello"
        for done in (cell.lockctl(*restricted, "put", "motd", "x", endpoints=reader.client),
                     cell.admin(*restricted, "put", "motd", "x", endpoints=reader.client),
                     reader.lockctl(*restricted, "put", "motd", "x")):
            fails(UNAVAILABLE, done)
        wait_for("the reason", lambda: b"can't forward clients; connect to a voter" in cell.lockctl(
            *restricted, "get", "motd", endpoints=reader.client).stderr)
        assert ok(cell.lockctl("get", "motd")) == "hello"

        trusted, _ = add_read_replica(cell, read_only=False)
        ok(cell.lockctl("--only-given", "put", "motd", "x", endpoints=trusted.client))


def frame(kind, sender, receiver):
    """A Paxos message from an unknown store, which Paxos drops with a line in the log."""
    body = (struct.pack(">HH6Q18xB", sender.number, receiver.number, *[1] * 6, 14) +
            struct.pack(">QH10xQ", 9, sender.number, 1) + bytes(80) + struct.pack(">I", 500) +
            bytes(12))
    return struct.pack(">IBBHQ", len(body) + 12, 3, kind, 0, XXH3(body, len(body), kind)) + body


@case("Paxos gets only acknowledgements and fetches from a read-only certificate")
def _():
    with Cell(count=1, **FIRM) as cell:
        master = cell.start()
        reader, key = add_read_replica(cell)
        reader.kill()
        kinds = [PREVOTE, PREPARE, REJECT, HEARTBEAT, RELEASE, FETCH]
        for files, delivered in ((key, 1), (reader.config()["tls"], len(kinds))):
            master.terminate()
            master.log_path.write_text("")
            master.start(under=("sh", "-c", 'exec "$@" --log-level debug', "sh"))
            body = struct.pack(">HHHQI", 2, reader.number, master.number, 1, 4) + b"test\0"
            hello = b"LKPR" + struct.pack(">H", len(body) + 8) + body
            context = protection.authority().context()
            context.load_cert_chain(files["cert"], files["key"])
            with context.wrap_socket(socket.create_connection(parse_address(master.peer)),
                                     server_hostname=cell.host) as link:
                link.sendall(hello + struct.pack(">Q", XXH3(hello, len(hello), 0)) +
                             b"".join(frame(kind, reader, master) for kind in kinds))
                wait_for("the last message", lambda: "message=fetch" in master.log())
            assert master.log().count("paxos.dropped") == delivered, master.log()


main()

# SPDX-License-Identifier: Apache-2.0
"""The figures and listings of the four-letter words, and the words that need "all_words"."""

import contextlib
import re
import select
import socket
import threading
import time

from harness import zookeeper as zk
from harness.budgets import is_open
from harness.cell import FIRM, Cell
from harness.tap import case, main, wait_for
from harness.znodes import connect

OPTIONAL = ("wchc", "wchp", "dump", "dirs", "srst", "crst", "gtmk", "stmk" + 8 * "\0")


def figures(address):
    return dict(line.split("\t") for line in zk.word(address, "mntr").splitlines())


def counts(address, client):
    """The packets that `cons` shows for the client: (received, sent)."""
    found = re.search(rf"recved=(\d+),sent=(\d+),sid={client.session.id:#x},to=60000\)",
                      zk.word(address, "cons"))
    return int(found[1]), int(found[2])


@case("words that show paths or change something are off by default, and say how to enable them")
def _():
    with Cell(1, zookeeper=True) as cell:
        address = cell.start().zookeeper
        with connect(cell.master()) as client:
            client.ok(zk.get_data("/zookeeper", watch=True))
            for letters in OPTIONAL:
                line, = zk.word(address, letters).splitlines()
                assert line.startswith(f"{letters[:4]} is not executed") and "all_words" in line
            assert (figures(address)["zk_packets_sent"], counts(address, client)) == ("2", (2, 2))
        assert zk.word(address, "abcd").startswith("abcd is not a word that lockd answers")


@case("the master lists the connections, watches and ephemeral znodes of forwarded clients too")
def _():
    with Cell(zookeeper={"all_words": True}, **FIRM) as cell:
        address = cell.start().zookeeper
        with connect(cell.master()) as near, \
                connect(cell.followers()[0], source="127.0.0.9") as far:
            near.ok(zk.create("/e", kind=zk.EPHEMERAL))
            for client in (near, far):
                client.ok(zk.get_data("/e", watch=True))
            far.ok(zk.get_children("/", watch=True))
            ids = [f"{client.session.id:#x}" for client in (near, far)]

            line = rf"(?m)^ /127\.0\.0\.9:\d+\[1\]\(queued=0,recved=3,sent=3,sid={ids[1]},"
            assert re.search(line, zk.word(address, "cons"))
            assert zk.word(address, "wchs") == "2 connections watching 2 paths\nTotal watches:3\n"
            assert zk.word(address, "wchc") == f"{ids[0]}\n\t/e\n{ids[1]}\n\t/e\n\t/\n\n"
            by_path = [f"/e\n\t{ids[0]}\n\t{ids[1]}\n", f"/\n\t{ids[1]}\n"]
            assert zk.word(address, "wchp") in ("".join(by_path) + "\n",
                                                "".join(reversed(by_path)) + "\n")
            dump = zk.word(address, "dump")
            assert f"{ids[0]}\t60000ms\n\t/e\n" in dump and f"{ids[1]}\t60000ms\n" in dump, dump
            assert dump.count("/e") == 1, dump


@case("a listing has a limit, and a watched path can't add lines to it")
def _():
    with Cell(1, zookeeper={"all_words": True}) as cell:
        address = cell.start().zookeeper
        with connect(cell.master()) as client:
            client.ok(zk.set_watches(0, missing=["/a\n0x1"]))
            assert zk.word(address, "wchc") == f"{client.session.id:#x}\n\t/a?0x1\n\n"
            for number in range(600):
                client.call(zk.exists(f"/{number}{'x' * 16000}", watch=True))
            listing = zk.word(address, "wchc")
            assert len(listing) < 9000000 and listing.endswith("is cut at 8388608 bytes.\n\n")


@case("listings of very many entries are whole, and monitoring doesn't wait for them")
def _():
    with Cell(1, zookeeper={"all_words": True}, **FIRM) as cell, connect(cell.start()) as client:
        address = cell.master().zookeeper
        paths = [f"/{number:06}" for number in range(60000)]
        for first in range(0, len(paths), 10000):
            batch = paths[first:first + 10000]
            client.ok(zk.multi(*(zk.create(path, kind=zk.EPHEMERAL) for path in batch)))
            client.ok(zk.set_watches(1 << 60, data=batch))
        connections = [zk.Connection(address) for _ in range(12)]
        for connection, letters in zip(connections, [b"wchc", b"wchp", b"dump"] * 4):
            connection.write(letters)
        for connection in connections:
            with connection:
                assert sorted(re.findall(r"/\d+", connection.rest().decode())) == paths

        flood = [zk.Connection(address) for _ in range(500)]
        answered = select.poll()
        for connection in flood:
            connection.write(b"wchp")
            answered.register(connection.socket, select.POLLIN)
        assert figures(address)["zk_watch_count"] == "60000"
        assert "Mode: standalone" in zk.word(address, "stat")
        assert len(answered.poll(0)) < len(flood) / 2, "monitoring waited for the listings"
        for connection in flood:
            connection.close()
        assert zk.word(address, "wchc").count("/") == len(paths)


def watch_long_paths(client, count):
    """Each adds 16 kB to a listing."""
    for number in range(count):
        client.call(zk.exists(f"/{number}{'x' * 16000}", watch=True))


def begin_listing(address):
    connection = zk.Connection(address)
    connection.write(b"wchc")
    connection.socket.recv(1, socket.MSG_PEEK)
    return connection


@case("a long listing is whole for a client that reads late, sends more, or ends its input")
def _():
    with Cell(1, zookeeper={"all_words": True}, **FIRM) as cell, connect(cell.start()) as client:
        address, readers = cell.master().zookeeper, []
        for count in 16, 500:  # The first fits into the sockets' buffers.
            watch_long_paths(client, count)
            readers += [(count, how, begin_listing(address)) for how in ("late", "sends", "ends")]
        time.sleep(3)  # Longer than a refused client gets to read the reason.
        for count, how, connection in readers:
            if how == "sends":
                connection.write(b"\n")
            elif how == "ends":
                connection.socket.shutdown(socket.SHUT_WR)
        for count, how, connection in readers:
            with connection:
                listing = connection.rest()
            assert listing.count(b"/") == count and listing.endswith(b"x\n\n"), (count, how)


@case("a listing that a replica can't deliver before it stops ends with a reset")
def _():
    with Cell(1, zookeeper={"all_words": True}, **FIRM) as cell, connect(cell.start()) as client:
        master = cell.master()
        watch_long_paths(client, 500)
        with begin_listing(master.zookeeper) as connection:
            assert zk.word(master.zookeeper, "wchc").endswith("x\n\n")  # So the first is written.
            master.terminate()
            with contextlib.suppress(ConnectionResetError):
                while connection.socket.recv(1 << 20):
                    pass
                raise AssertionError("the connection ended as if the listing were whole")


def keep_alive(client):
    """Until the connection ends.  On a slow machine, the session would expire with its watches."""
    while is_open(client):
        time.sleep(1)


@case("listings that wait at a master don't appear empty when it is deposed")
def _():
    with Cell(zookeeper={"all_words": True}, **FIRM) as cell, connect(cell.start()) as client:
        for first in range(0, 50000, 10000):
            client.ok(zk.set_watches(0, missing=[f"/{first + n}" for n in range(10000)]))
        threading.Thread(target=keep_alive, args=(client,), daemon=True).start()
        # All 300 listings fit into the buffers, however late the transfer is.
        address = cell.master().zookeeper
        readers = [zk.Connection(address) for _ in range(300)]
        answered = select.poll()
        for connection in readers:
            connection.write(b"wchp")
            answered.register(connection.socket, select.POLLIN)
        # The master reads connections that are ready together in any order.
        wait_for("ten listings to begin", lambda: len(answered.poll(0)) >= 10, every=0.01)
        assert cell.transfer().returncode == 0
        whole = 0
        for connection in readers:
            with connection:
                listing = connection.rest()
            whole += listing.count(b"/") == 50000
            assert listing.count(b"/") == 50000 or re.search(
                rb"(no longer the master\.\n|not currently serving requests)\n$", listing[-100:]
            ), (readers.index(connection), whole, len(listing), listing[-100:])
        assert whole < len(readers)


@case("srst and crst reset their counts, and stmk sets the mask that gtmk shows")
def _():
    with Cell(1, zookeeper={"all_words": True}) as cell:
        address = cell.start().zookeeper
        with connect(cell.master()) as client:
            assert zk.word(address, "srst") == "Server stats reset.\n"
            client.ok(zk.exists("/"))
            assert (figures(address)["zk_packets_sent"], counts(address, client)) == ("1", (2, 2))
            assert zk.word(address, "crst") == "Connection stats reset.\n"
            assert (figures(address)["zk_packets_sent"], counts(address, client)) == ("1", (0, 0))
        assert zk.word(address, "gtmk") == "306"
        with zk.Connection(address) as connection:
            connection.write(b"stmk\0\0\0")
            assert zk.word(address, "gtmk") == "306"
            connection.write(b"\0\0\0\0\x2a")
            assert connection.rest() == b"42"
        assert zk.word(address, "gtmk") == "42"


main()

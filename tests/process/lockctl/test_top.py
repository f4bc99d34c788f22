# SPDX-License-Identifier: Apache-2.0
"""`lockctl top` in a terminal and without one, with hostile labels and names, and while the
master fails."""

import contextlib
import json
import os
import re
import signal
import socket
import socketserver
import ssl
import subprocess
import threading

from harness.cell import ENVIRONMENT, LOCKCTL, STEADY, Cell, shared_cell
from harness.sessions import Session
from harness.tap import case, main, wait_for
from harness.terminal import CURSOR, SECOND_SCREEN, Terminal, width_of

# A cell refuses control characters, but not those that change the direction of text, invisible
# ones, and many accents on one letter.
HOSTILE = "a\u202eb\u200bc" + 9 * "\u0301"
SHOWN = "a?b?c\u0301\u0301"
WIDE = "\u6f22\u5b57\u00e9"  # Two characters of two columns, and one of one.


def child_of(shell: int) -> int:
    """The process that this test's shell runs."""
    found = subprocess.run(["pgrep", "-P", str(shell), "lockctl"], capture_output=True,
                           check=False, text=True)
    return int(found.stdout or 0)


def holder(cell: Cell, label: str, *names: str) -> Session:
    session = Session(cell.addresses, lease_ms=60000, label=label)
    for name in names:
        session.call("lock.acquire", name=f"/ls/local/{name}", create=True)
    return session


def column_of(line: str, text: str) -> int:
    """The column in which a text begins on the screen."""
    return sum(width_of(character) for character in line[:line.index(text)])


@case("in a terminal, it fits the window, and q leaves everything as it was", seconds=60)
def _() -> None:
    with shared_cell(**STEADY) as cell, Terminal(cell, columns=100, rows=30) as terminal:
        held = holder(cell, WIDE, *(f"many/{WIDE}{i}" if i % 2 else f"lock{i}"
                                    for i in range(0, 60, 2)))
        terminal.type("echo be''fore\n")
        terminal.wait_for("before")
        terminal.type("lockctl top --interval 200ms\n")
        screen = terminal.wait_for("lock0")
        assert not terminal.has_echo() and not terminal.modes[CURSOR]
        terminal.wait_for("healthy: 3 voters")
        assert len(screen) <= 30
        terminal.wait_for("writes")  # Rates need two pages.
        assert terminal.pages >= 2
        terminal.wait_for_pages(1)

        for columns, rows in ((60, 12), (200, 50), (20, 5), (1, 1), (100, 30)):
            terminal.resize(columns, rows)
            screen = terminal.wait_for_pages(5)
            assert len(screen) <= rows, screen
        terminal.wait_for("lock0")
        terminal.type("xq")
        wait_for("the terminal's modes", terminal.has_echo)
        terminal.type("echo af''ter $?\n")
        screen = terminal.wait_for("after 0")
        assert "before" in screen and terminal.modes[CURSOR], screen
        assert not terminal.modes[SECOND_SCREEN]
        held.call("session.close")


@case("signals, Ctrl-Z and fg leave the terminal as it was", seconds=60)
def _() -> None:
    with shared_cell(**STEADY) as cell, Terminal(cell) as terminal:
        for number in (signal.SIGTERM, signal.SIGHUP, signal.SIGINT):
            terminal.type("lockctl top --interval 200ms\n")
            terminal.wait_for("healthy")
            if number == signal.SIGINT:
                terminal.type("\x03")
            else:
                os.kill(child_of(terminal.pid), number)
            wait_for("the terminal's modes", terminal.has_echo)
            terminal.type(f"echo {number}-en''ded $?\n")
            terminal.wait_for(f"{number}-ended 0")
            assert terminal.modes[CURSOR] and not terminal.modes[SECOND_SCREEN]

        terminal.type("lockctl top --interval 200ms\n")
        terminal.wait_for("healthy")
        for _ in range(2):
            terminal.type("\x1a")
            terminal.wait_for("Stopped")
            assert terminal.has_echo() and terminal.modes[CURSOR]
            terminal.type("clear() { :; }; fg\n")
            terminal.wait_for("healthy")
            assert not terminal.has_echo() and terminal.modes[SECOND_SCREEN]
        terminal.type("q")
        wait_for("the terminal's modes", terminal.has_echo)


@case("names and labels can't send commands to the terminal, and columns align", seconds=60)
def _() -> None:
    with shared_cell(**STEADY) as cell, Terminal(cell, columns=120) as terminal:
        held = [holder(cell, HOSTILE, "h\u202e\u200bh"), holder(cell, WIDE, "wide"),
                holder(cell, "plain", f"{WIDE}x")]
        terminal.type("lockctl top --interval 200ms\n")
        screen = terminal.wait_for("plain")
        rows = [line for line in screen if "excl" in line]
        assert len({column_of(line, "tester") for line in rows}) == 1, screen
        assert any(f"{SHOWN} " in line for line in rows), screen
        assert any("/ls/test/h??h" in line for line in rows), screen
        assert any(WIDE in line for line in rows), screen
        terminal.type("q")
        for session in held:
            session.call("session.close")


class FalseReplica(socketserver.StreamRequestHandler):
    """Sends control characters wherever a reply has text."""

    is_old = False  # Replicas of older versions don't know cell.overview.

    def handle(self) -> None:
        evil = "\x1b]0;evil\x07\x1b[31m\x9b2J\r\n\x7fe"
        claim = {"session": 16 * "0", "label": evil, "principal": evil, "mode": "shared",
                 "for_ms": 1}
        lock = {"name": evil, "holders": 1, "waiters": 1, "holder": claim, "queue": [claim]}
        numbers = ("epoch", "revision", "slot_chosen", "slot_applied", "slot_last", "slot_tables",
                   "log_first", "nodes", "content_bytes", "memory_bytes", "survives")
        results = {
            "cell.status": {
                "version": evil, "cell": evil, "cell_id": evil, "replica": 1, "role": evil,
                "serving": True, "low_space": False, "digest": evil, "master": evil,
                "members": [{"id": 1, "peer": evil, "client": "a:1", "heard": True}],
                "warnings": [evil], **dict.fromkeys(numbers, 0)},
            "client.identify": {"principal": evil, "identity": "credential"},
            "cell.overview": {
                "replica": 1, "now_ms": 1, "masters": [], "awaited": [lock], "held": [lock],
                "sessions": [{**claim, "lease_ms": 1, "left_ms": 1, "held": 1, "waiting": 1}]},
        }
        for line in self.rfile:
            request = json.loads(line)
            reply = {"jsonrpc": "2.0", "id": request["id"]}
            if request["method"] == "cell.overview" and self.is_old:
                reply["error"] = {"code": -32601, "message": evil}
            else:
                reply["result"] = results[request["method"]]
            self.wfile.write(json.dumps(reply).encode() + b"\n")


@case("a false replica can't send commands to the terminal either", seconds=60)
def _() -> None:
    with shared_cell(**STEADY) as cell, Terminal(cell, columns=200) as terminal, \
            socketserver.ThreadingTCPServer((cell.host, 0), FalseReplica) as server:
        files, context = cell.replicas[0].config()["tls"], ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(files["cert"], files["key"])
        server.socket = context.wrap_socket(server.socket, server_side=True)
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        address = f"{cell.host}:{server.server_address[1]}"
        terminal.type(f"lockctl --endpoints {address} top --interval 200ms\n")
        screen = terminal.wait_for("HELD BY")  # The terminal fails at any other sequence.
        assert sum("?]0;evil??[31m?2J???e" in line for line in screen) >= 5, screen
        terminal.type("q")
        wait_for("the terminal's modes", terminal.has_echo)
        once = cell.lockctl("top", "--once", endpoints=address)
        assert once.returncode == 0 and b"evil" in once.stdout, once
        assert not re.search(rb"[\x00-\x09\x0b-\x1f\x7f]|\xc2[\x80-\x9f]", once.stdout), once
        FalseReplica.is_old = True
        once = cell.lockctl("top", "--once", endpoints=address)
        assert once.returncode == 0 and b"runs an older version" in once.stdout, once
        server.shutdown()


@case("it shows a fail-over, and goes on while no master serves", seconds=90)
def _() -> None:
    with shared_cell(**STEADY) as cell, Terminal(cell) as terminal:
        first = cell.master()
        terminal.type("lockctl top --interval 300ms\n")
        terminal.wait_for("healthy")
        first.kill()
        terminal.wait_for("weak: ")
        second = cell.master()
        terminal.wait_for(f"masters: replica {second.number} since")
        second.kill()
        terminal.wait_for("down: ")
        terminal.wait_for("refused")
        last = next(r for r in cell.replicas if r not in (first, second))
        last.kill()
        terminal.wait_for("down: no replica answers")
        for replica in cell.replicas:
            replica.start()
        terminal.wait_for("healthy", seconds=30)
        terminal.type("q")
        wait_for("the terminal's modes", terminal.has_echo)


@case("a replica that doesn't answer delays no key", seconds=60)
def _() -> None:
    with shared_cell(**STEADY) as cell, Terminal(cell) as terminal, contextlib.ExitStack() as stack:
        silent = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(3)]
        endpoints = ",".join(f"127.0.0.1:{one.getsockname()[1]}" for one in silent)
        terminal.type(f"lockctl --endpoints {endpoints} --timeout 1h top --interval 60s; "
                      "echo en''ded $?\n")
        terminal.wait_for("asking")
        terminal.type("q")
        terminal.wait_for("ended 0")


@case("without a terminal it prints pages, or JSON lines", seconds=60)
def _() -> None:
    with shared_cell(**STEADY) as cell:
        held = holder(cell, HOSTILE, "plain-text")
        once = cell.lockctl("top", "--once")
        assert once.returncode == 0, once
        assert b"/ls/test/plain-text" in once.stdout, once.stdout
        assert SHOWN.encode() in once.stdout, once.stdout

        command = [str(LOCKCTL), "--endpoints", cell.endpoints, "-o", "json", "top",
                   "--interval", "100ms"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, env=ENVIRONMENT) as process:
            assert process.stdout
            lines = [json.loads(process.stdout.readline()) for _ in range(3)]
            process.terminate()
        assert lines[0]["totals"]["counted_ms"] < lines[2]["totals"]["counted_ms"], lines
        assert any(lock["name"] == "/ls/test/plain-text" for lock in lines[0]["held"])
        held.call("session.close")

        with Terminal(cell, term="dumb") as terminal:
            terminal.type("lockctl top --interval 100ms\n")
            terminal.wait_for("healthy")
            assert terminal.pages == 0 and terminal.has_echo()
            terminal.type("\x03")
        gone = cell.lockctl("--timeout", "1s", "top", "--once", endpoints=f"{cell.host}:1")
        assert gone.returncode == 69 and b"down: " in gone.stdout, gone


if __name__ == "__main__":
    main()

# SPDX-License-Identifier: Apache-2.0
"""Replays docs/protocol.md and tests/process/protocol/*.txt against a real
cell of one replica.  The notation is described at the end of docs/protocol.md.

    test_protocol.py LOCKD LOCKCTL [TEXT]     only blocks with TEXT in their name

The blocks of a page run in order against one cell.  So do those of a .txt file, where a line
`=== TITLE` begins each block; a file without such a line is one block.
"""

import atexit
import json
import pathlib
import re
import socket
import ssl

from harness.cell import FIRM, Cell
from harness.rpc import parse_address
from harness.tap import PATIENCE, case, main, wait_for

HERE = pathlib.Path(__file__).resolve().parent
PAGE = HERE.parents[2] / "docs" / "protocol.md"
SECONDS = 10.0 * PATIENCE


# ------------------------------------------------------------------- a cell


class EmptyCell:
    """A cell without access lists, since transcripts begin with an empty tree.  It starts at its
    first use."""

    def __init__(self, plain=False):
        self.plain = plain
        self.cell = None

    def connect(self):
        """Returns a socket of the principal "local"."""
        if self.cell is None:
            self.cell = Cell(1, "dev", plain=self.plain, **FIRM)
            atexit.register(self.cell.end)  # In case TEXT leaves out the case that stops it.
            self.cell.init()
            self.cell.restart_killed()
        assert not self.cell.troubles(), self.cell.troubles()
        address = parse_address(self.cell.replicas[0].client)
        connected = socket.create_connection(address, SECONDS)
        connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self.plain:
            return connected
        return self.cell.context("local").wrap_socket(connected, server_hostname=address[0])

    def stop(self):
        """Ends it with SIGTERM.  The exit status must be 0, so LeakSanitizer found nothing."""
        if self.cell is not None:
            with self.cell:
                assert self.cell.replicas[0].terminate() == 0


class Connection:
    """Lines to and from a replica."""

    def __init__(self, cell):
        self.socket = cell.connect()
        self.reader = self.socket.makefile("rb")

    def send(self, data):
        self.socket.sendall(data)

    def line(self):
        line = self.reader.readline()
        assert line.endswith(b"\n"), f"closed within a line: {line[:200]!r}" if line else "closed"
        return line[:-1].decode("utf-8")

    def closed(self):
        try:
            return self.reader.read(1) == b""
        except ConnectionResetError:
            return True

    def close(self):
        self.reader.close()
        self.socket.close()


# ------------------------------------------------------------- a transcript


class Bindings:
    """The values of a block's placeholders, such as <token>."""

    def __init__(self):
        self.values = {}

    def fill(self, text):
        """Returns the text with the known placeholders replaced by their values."""
        return re.sub(r"<(\w+)>", lambda m: self.values.get(m[1], m[0]), text)

    def match(self, pattern, line):
        """True if the line matches; then new placeholders get their values from it."""
        expression, names, at = "", [], 0
        for found in re.finditer(r"<(\w+)>", pattern):
            expression += re.escape(pattern[at:found.start()])
            at = found.end()
            name = found[1]
            if name == "any":
                expression += ".*?"
            elif name in self.values:
                expression += re.escape(self.values[name])
            elif name in names:
                expression += f"(?P={name})"
            else:
                names.append(name)
                expression += f'(?P<{name}>[^",{{}}\\[\\]]*)'
        result = re.fullmatch(expression + re.escape(pattern[at:]), line)
        if result is not None:
            self.values.update(result.groupdict())
        return result is not None


VERBS = (">", ">hex", ">repeat", "<", "*", "until", "closed", "connect", "on")


def parse(lines):
    """Returns [(verb, [(line number, argument)])]; expected lines in a row become one step."""
    steps = []
    for number, line in lines:
        if not line.strip() or line.startswith("#"):
            continue
        verb, _, rest = line.partition(" ")
        assert verb in VERBS, f"line {number}: {line}"
        if steps and steps[-1][0] == "<" and verb == "<":
            steps[-1][1].append((number, rest))
        else:
            steps.append((verb, [(number, rest)]))
    return steps


PROGRESS = '"method":"watch.progress"'  # May arrive at any time.


def expect(connection, bindings, patterns):
    """Reads one line for each pattern, in any order."""
    left = list(patterns)
    while left:
        line = connection.line()
        if PROGRESS in line and not any(PROGRESS in pattern for _, pattern in left):
            continue
        for i, (_, pattern) in enumerate(left):
            if bindings.match(pattern, line):
                del left[i]
                break
        else:
            wanted = "\n".join(f"line {number}: {bindings.fill(p)}" for number, p in left)
            raise AssertionError(f"expected\n{wanted}\ngot\n{line}")


class Connections:
    """The connections of a block, by name; one of them is current."""

    def __init__(self, cell):
        self.cell, self.all, self.name = cell, {}, ""
        self.go_on("")

    @property
    def current(self):
        return self.all[self.name]

    def go_on(self, name):
        self.name = name
        if name not in self.all:
            self.all[name] = Connection(self.cell)

    def renew(self):
        self.all.pop(self.name).close()
        self.go_on(self.name)

    def close(self):
        for connection in self.all.values():
            connection.close()


def repeat_until(connection, bindings, request, pattern):
    def matches():
        connection.send(request)
        return bindings.match(pattern, connection.line())

    wait_for(pattern, matches)


def replay(cell, lines):
    bindings, connections, out = Bindings(), Connections(cell), b""
    try:
        for verb, arguments in parse(lines):
            number, rest = arguments[0]
            if verb == ">":
                out += bindings.fill(rest).encode() + b"\n"
            elif verb == ">hex":
                out += bytes.fromhex(rest)
            elif verb == ">repeat":
                count, _, text = rest.partition(" ")
                out += text.encode() * int(count)
            elif verb == "until":
                repeat_until(connections.current, bindings, out, rest)
                out = b""
            else:
                send_all(connections.current, out)
                out = b""
                if verb in ("<", "*"):
                    expect(connections.current, bindings, arguments)
                elif verb == "closed":
                    assert connections.current.closed(), f"line {number}: it did not close"
                elif verb == "on":
                    connections.go_on(rest)
                else:
                    connections.renew()
        assert not out, "the block ends with lines that were not sent"
    finally:
        connections.close()


def send_all(connection, out):
    try:
        connection.send(out)
    except (ConnectionError, ssl.SSLEOFError):
        pass  # The replica has closed the connection.  Its last lines can still be read.


# ------------------------------------------------------------------ sources


def blocks_of_page(path):
    title, lines = None, []
    for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), 1):
        if line.startswith("```transcript"):
            title, lines = line.removeprefix("```transcript").strip(), []
        elif line.startswith("```") and title is not None:
            yield title, lines
            title = None
        elif title is not None:
            lines.append((number, line))
    assert title is None, f"{path}: the block {title} does not end"


def blocks_of_file(path):
    title, lines = path.stem, []
    for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), 1):
        if line.startswith("=== "):
            if parse(lines):
                yield title, lines
            title, lines = f"{path.stem}: {line[4:]}", []
        else:
            lines.append((number, line))
    yield title, lines


def add_source(path, blocks, plain=False):
    cell, name = EmptyCell(plain), path.name + (" without TLS" if plain else "")
    for title, lines in blocks:
        case(f"{name}: {title}", seconds=60)(lambda lines=lines: replay(cell, lines))
    case(f"{name}: the replica ends with status 0", seconds=30)(cell.stop)


# ------------------------------------------------------------ a generic client


class JsonRpc:
    """A JSON-RPC 2.0 client over lines, as any library has it, without code for lockd."""

    def __init__(self, connected):
        self.file = connected.makefile("rwb")
        self.calls = 0

    def __getattr__(self, method):
        def call(**params):
            self.calls += 1
            request = {"jsonrpc": "2.0", "id": self.calls, "method": method, "params": params}
            self.file.write(json.dumps(request).encode() + b"\n")
            self.file.flush()
            reply = json.loads(self.file.readline())
            assert reply["jsonrpc"] == "2.0" and reply["id"] == self.calls, reply
            assert ("result" in reply) != ("error" in reply), reply
            if "error" in reply:
                raise RuntimeError(reply["error"]["code"], reply["error"]["message"])
            return reply["result"]

        return call


@case("a generic JSON-RPC 2.0 client can put, get and receive an error")
def _():
    cell = EmptyCell()
    rpc = JsonRpc(cell.connect())
    put, get = getattr(rpc, "node.put"), getattr(rpc, "node.get")
    for content in ("plain", "größe ☃ 🔒", 'quotes " and \\', "a\tb\r\nc", ""):
        put(name="/ls/local/file", content=content)
        assert get(name="/ls/local/file")["content"] == content
    try:
        get(name="/ls/local/none")
        raise AssertionError("a missing file was served")
    except RuntimeError as error:
        assert error.args[0] == -32000, error
    rpc.file.close()
    cell.stop()


add_source(PAGE, blocks_of_page(PAGE))
for file in sorted(HERE.glob("*.txt")):
    add_source(file, blocks_of_file(file))
add_source(HERE / "envelope.txt", blocks_of_file(HERE / "envelope.txt"), plain=True)
main()

# SPDX-License-Identifier: Apache-2.0
"""Validates real exchanges against docs/openrpc.json: all transcripts of the protocol, and the
messages that need several replicas or a group.

The transcripts have placeholders, so their lines are recorded while they are replayed.
"""

from __future__ import annotations

import contextlib
import functools
import json
from typing import Any, Iterator

import jsonschema

from harness.cell import FIRM, Cell
from harness.group import Group
from harness.openrpc import PATH, Description
from harness.rpc import Connection, RpcError
from harness.tap import case, main, wait_for
from harness.transcripts import FOLDER, EmptyCell, replay, sources

# Only a cell sends this method, so no line of it is validated.  Its result has no members of its
# own.  Every cross-cell transaction of the named test is an exchange of it.
COVERED_ELSEWHERE = {"group.relay": FOLDER.parent / "groups" / "test_twophase_links.py",
                     "client.leave": FOLDER.parent / "replicas" / "test_forward.py"}

description = Description()


class Recorder:
    """Stands in for a socket and for its file, and keeps the bytes of both directions."""

    def __init__(self, connected: Any) -> None:
        self.connected = connected
        self.file: Any = None
        self.sent = self.received = b""

    def __getattr__(self, name: str) -> Any:
        return getattr(self.connected, name)

    def sendall(self, data: bytes) -> None:
        self.sent += data
        self.connected.sendall(data)

    def recv(self, size: int) -> bytes:
        return self.keep(self.connected.recv(size))

    def makefile(self, mode: str) -> Recorder:
        self.file = self.connected.makefile(mode)
        return self

    def read(self, size: int) -> bytes:
        return self.keep(self.file.read(size))

    def readline(self) -> bytes:
        return self.keep(self.file.readline())

    def keep(self, data: bytes) -> bytes:
        self.received += data
        return data

    def close(self) -> None:
        if self.file is not None:
            self.file.close()
        self.connected.close()

    def check(self) -> None:
        *whole_lines, _ = self.received.split(b"\n")
        description.check_connection(self.sent.split(b"\n"), whole_lines)


class RecordedCell(EmptyCell):
    def __init__(self) -> None:
        super().__init__()
        self.recorders: list[Recorder] = []

    def connect(self) -> Recorder:
        self.recorders.append(Recorder(super().connect()))
        return self.recorders[-1]


@contextlib.contextmanager
def recorded(connection: Connection) -> Iterator[Connection]:
    with connection:
        connection.socket = recorder = Recorder(connection.socket)
        yield connection
        recorder.check()


def answer_of(connection: Connection, method: str, **params: Any) -> str:
    """Returns "ok", or the name of the error."""
    try:
        connection.call(method, **params)
    except RpcError as error:
        return str(error.name)
    return "ok"


@case("the description keeps the rules of OpenRPC that its schemas can't express")
def _() -> None:
    document = json.loads(PATH.read_text(encoding="utf-8"))
    assert len(document["methods"]) == len(description.methods), "a name occurs twice"
    schemas = list(document["components"]["schemas"].values())
    for method in document["methods"]:
        params = method["params"]
        assert method["summary"] and all(param["description"] for param in params), method
        assert len({param["name"] for param in params}) == len(params), method
        assert params == sorted(params, key=lambda param: not param["required"]), method
        codes = [document["components"]["errors"][error["$ref"].rpartition("/")[2]]["code"]
                 for error in method.get("errors", ())]
        assert len(set(codes)) == len(codes), method
        schemas += [each["schema"] for each in (*params, method.get("result")) if each]
    for schema in schemas:
        jsonschema.Draft7Validator.check_schema(schema)


@case("the transcripts match the description", seconds=120)
@functools.cache
def check_transcripts() -> None:
    for _path, blocks in sources():
        cell = RecordedCell()
        for _title, lines in blocks:
            replay(cell, lines)
        cell.stop()
        for recorder in cell.recorders:
            recorder.check()


@case("a follower's answers, a hand-over and the end of watches match the description")
@functools.cache
def check_replicas() -> None:
    with Cell(3, plain=True, **FIRM) as cell:
        master = cell.start()
        with recorded(cell.followers()[0].connect()) as follower:
            wait_for("a follower that knows the master",
                     lambda: answer_of(follower, "node.stat", name="/ls/local") == "not_master")
            follower.call("cell.status")
        with recorded(master.connect()) as connection:
            connection.watch("/ls/local/quiet")
            assert connection.notice()["method"] == "watch.progress"
            connection.call("cell.status")
            wait_for("a hand-over", lambda: answer_of(connection, "cell.transfer") == "ok")
            wait_for("watch.end", lambda: connection.notice()["method"] == "watch.end")


@case("the answers of a cell in a group match the description")
@functools.cache
def check_group() -> None:
    with Group("east", "west", plain=True) as group:
        group.form()
        elsewhere = group.free_name(group["west"], "d")
        with recorded(group["east"].master().connect()) as connection:
            assert answer_of(connection, "node.get", name=f"/ls/local/{elsewhere}") == "moved"
            connection.call("group.take", ticket="1" * 32)
            connection.call("node.list", name="/ls/local")
            connection.call("cell.status")


@case("a valid result or notification was seen for every method", seconds=240)
def _() -> None:
    for check in (check_transcripts, check_replicas, check_group):
        check()  # Returns at once if its own case has passed.
    assert set(description.methods) - description.covered == set(COVERED_ELSEWHERE)
    for method, test in COVERED_ELSEWHERE.items():
        assert method in test.read_text(encoding="utf-8"), test


main()

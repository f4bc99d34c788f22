# SPDX-License-Identifier: Apache-2.0
"""Files, directories and what the errors say, with threads and with asyncio."""

from __future__ import annotations

import asyncio
import inspect
from typing import Any, Callable, Iterator

import pytest

import lockd
import lockd.aio
from lockd import errors
from lockd._native import lib


class InLoop:
    """A cell of lockd.aio, whose calls return results instead of coroutines."""

    def __init__(self, endpoints: str) -> None:
        self.loop = asyncio.new_event_loop()
        self.cell = lockd.aio.connect(endpoints)

    def __getattr__(self, name: str) -> Callable[..., Any]:
        async def call(*arguments: Any, **named: Any) -> Any:
            return await getattr(self.cell, name)(*arguments, **named)
        return lambda *arguments, **named: self.loop.run_until_complete(call(*arguments, **named))


@pytest.fixture(params=["threads", "asyncio"])
def client(request: pytest.FixtureRequest, endpoints: str) -> Iterator[Any]:
    client = lockd.connect(endpoints) if request.param == "threads" else InLoop(endpoints)
    yield client
    client.close()


def test_file_is_written_and_read(client: Any) -> None:
    name = f"files/{type(client).__name__}/port"  # Its directories don't exist yet.
    stat = client.put(name, "8080")
    file = client.get(name)
    assert (file.name, file.text, file.content, file.generation) == (name, "8080", b"8080", 1)
    assert file.stat == client.stat(name) and file.stat.generation == stat.generation
    assert client.put(name, b"\xff\0", if_generation=1).generation == 2
    assert client.get(name, level="sequential").content == b"\xff\0"
    with pytest.raises(lockd.Invalid, match="byte 1 isn't UTF-8 text; use .content"):
        client.get(name).text
    with pytest.raises(lockd.Conflict, match="port: the generation is another one; read it again"):
        client.put(name, "x", if_generation=1)
    with pytest.raises(lockd.Conflict):
        client.put(name, "x", if_generation=0)
    assert client.exists(name) and not client.exists(name + "s")
    client.delete(name, if_generation=2)
    with pytest.raises(lockd.NotFound, match="port: there is no such node"):
        client.get(name)


def test_directory_is_made_and_listed(client: Any) -> None:
    root = f"directories/{type(client).__name__}"
    client.mkdir(f"{root}/a/b")
    client.mkdir(f"{root}/a/b")
    with pytest.raises(lockd.Exists):
        client.mkdir(f"{root}/a/b", exist_ok=False)
    client.put(f"{root}/ä ö", "")
    with pytest.raises(lockd.Exists):
        client.mkdir(f"{root}/ä ö")
    found = client.list(root)
    assert [(entry.name, entry.directory) for entry in found] == [("a", True), ("ä ö", False)]
    assert found[0].stat.children == 1
    with pytest.raises(lockd.Conflict, match="delete its children first"):
        client.delete(f"{root}/a")
    assert "directories" in [entry.name for entry in client.list()]
    assert client.list(f"/ls/local/{root}/") == found


def test_long_directory_is_listed_whole(client: Any) -> None:
    root = f"long/{type(client).__name__}"
    for first in range(0, 1001, 91):  # A page has 1,000.
        client.txn(*(lockd.Put(f"{root}/{number:04}", "") for number in range(first, first + 91)))
    assert [entry.name for entry in client.list(root)] == [f"{n:04}" for n in range(1001)]


@pytest.mark.parametrize("call, text", [
    (lambda cell: cell.get("/etc/passwd"), "names look like conf/port, or begin with /ls/CELL/"),
    (lambda cell: cell.get("a\0b"), "a name can't contain NUL characters"),
    (lambda cell: cell.get("a\udcff"), "valid Unicode text"),
    (lambda cell: cell.get("a//b"), "names look like conf/port"),
    (lambda cell: cell.get("x", level="newest"), "there are linearizable, lease, sequential"),
    (lambda cell: cell.get("x", max_age=1), 'pass level="sequential"'),
    (lambda cell: cell.put("x", "\ud800"), "not valid Unicode text"),
    (lambda cell: cell.get("x", timeout=-1), "0 or more seconds, or None for no limit"),
    (lambda cell: cell.get("x", timeout=float("nan")), "0 or more seconds"),
    (lambda cell: cell.put("x", "y" * 300_000), "256 KiB"),
    (lambda cell: cell.put("x", "y", if_generation=-1), "the generation that get\\(\\) returned"),
    (lambda cell: cell.watch("x", kinds=["contents"]), "some of content, child, acl"),
    (lambda cell: cell.watch("x", kinds=[]), "some of content"),
])
def test_wrong_argument_is_named(client: Any, call: Callable[[Any], Any], text: str) -> None:
    with pytest.raises(ValueError, match=text) as caught:
        call(client)
    assert isinstance(caught.value, lockd.Error)


def test_other_types_are_refused(client: Any) -> None:
    with pytest.raises(TypeError, match="json.dumps"):
        client.put("x", 8080)
    with pytest.raises(TypeError, match="a name must be a str, not bytes"):
        client.get(b"x")


@pytest.mark.parametrize("arguments, text", [
    ({"endpoints": "host:port"}, "endpoint 1: the port is not a number"),
    ({"endpoints": ["a:1", "b:"]}, "endpoint 2: the port is not a number"),
    ({"credential": "lockd_secret\n"}, "credential: pass the name of a file, not its content$"),
    ({"endpoints": "a\0"}, "endpoints: it has a NUL character"),
    ({"lease": 0.5}, "1 to 60 seconds"),
    ({"timeout": -1}, "0 or more seconds"),
    ({"ca": "/nowhere/ca.pem"}, "/nowhere/ca.pem: No such file"),
    ({"cert": "cert.pem"}, "no effect without ca"),
])
def test_connect_names_what_is_wrong(arguments: Any, text: str) -> None:
    for connect in (lockd.connect, lockd.aio.connect):
        with pytest.raises(lockd.Invalid, match=text):
            connect(**arguments)


@pytest.mark.parametrize("arguments, text", [
    ({"endpoints": 7400}, "endpoints are like"), ({"endpoints": ("a", 7400)}, "endpoints are like"),
    ({"timeout": "5"}, "a timeout must be a number of seconds, not str"),
    ({"lease": "5"}, "not str"),
    ({"label": 5}, "label must be a str, not int"),
])
def test_connect_names_wrong_types(arguments: Any, text: str) -> None:
    with pytest.raises(TypeError, match=text):
        lockd.connect(**arguments)


def test_environment_names_the_cell(endpoints: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LOCKD_ENDPOINTS", f" {endpoints}, \n")  # As a file or a shell leaves it.
    with lockd.connect() as cell:
        assert not cell.exists("nowhere")
    with pytest.raises(lockd.Invalid, match="closed with close"):
        cell.exists("nowhere")


def test_each_result_of_the_library_has_an_exception() -> None:
    results = {name: getattr(lib, name) for name in dir(lib) if name.startswith("LOCKD_E_")}
    others = {"LOCKD_E_NO_MEMORY", "LOCKD_E_SYSTEM"}
    assert {name for name, rc in results.items() if rc not in errors._NEXT} == others
    for rc in results.values():
        assert str(errors.error_of(rc, "conf/port")).count("conf/port") >= 1


def test_asyncio_has_the_same_names() -> None:
    assert set(lockd.aio.__all__) == set(lockd.__all__)
    for name in ("Cell", "Held", "Term", "Watch", "Observer", "Mirror"):
        threads, loop = getattr(lockd, name), getattr(lockd.aio, name)
        own = {each for each in dir(threads) if each[0] != "_"}
        assert own - {"wait", "wake", "closed"} <= set(dir(loop))
    for name, method in inspect.getmembers(lockd.Cell, inspect.isfunction):
        if not name.startswith("_"):
            own = inspect.signature(method).parameters
            other = inspect.signature(getattr(lockd.aio.Cell, name)).parameters
            assert set(own) - {"on_lost"} == set(other), name

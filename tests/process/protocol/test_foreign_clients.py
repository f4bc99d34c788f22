# SPDX-License-Identifier: Apache-2.0
"""Foreign clients: nc with lines typed by hand, and the JSON-RPC library aiorpcX."""

import asyncio
import json
import shutil
import subprocess

from harness.cell import shared_cell
from harness.protection import USER, context
from harness.rpc import parse_address
from harness.tap import PATIENCE, Skip, case, main


@case("nc can put and get")
def _():
    nc = shutil.which("nc")
    if nc is None:
        raise Skip("nc is not installed (Debian: netcat-openbsd)")
    lines = (
        b'{"jsonrpc":"2.0","id":1,"method":"node.put",'
        b'"params":{"name":"/ls/local/motd","content":"hello"}}\n',
        b'{"jsonrpc":"2.0","id":2,"method":"node.get","params":{"name":"/ls/local/motd"}}\n',
    )
    with shared_cell(1, plain=True) as cell:  # nc has no TLS.
        host, port = parse_address(cell.master().client)
        with subprocess.Popen([nc, host, str(port)], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE) as process:
            try:
                answers = []
                for line in lines:
                    process.stdin.write(line)
                    process.stdin.flush()
                    answers.append(json.loads(process.stdout.readline()))
            finally:
                process.kill()
    found = {answer["id"]: answer["result"] for answer in answers}
    assert found[1]["stat"]["generation"] == 1, found
    assert found[2]["content"] == "hello", found


@case("nc can watch: it prints the changes of other clients, and ends at the end of its input")
def _():
    nc = shutil.which("nc")
    if nc is None:
        raise Skip("nc is not installed (Debian: netcat-openbsd)")
    ask = (b'{"jsonrpc":"2.0","id":1,"method":"watch.add","params":{"watches":'
           b'[{"watch":1,"name":"/ls/local/news","content":true}]}}\n')
    with shared_cell(1, plain=True) as cell:
        replica = cell.master()
        host, port = parse_address(replica.client)
        with subprocess.Popen([nc, "-N", host, str(port)], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE) as process:
            try:
                process.stdin.write(ask)
                process.stdin.flush()
                added = json.loads(process.stdout.readline())["result"]
                with replica.connect() as other:
                    put = other.call("node.put", name="/ls/local/news", content="hello")
                notification = json.loads(process.stdout.readline())
                process.stdin.close()
                assert process.stdout.read() == b"", "unexpected output after the event"
                process.wait(10 * PATIENCE)
            finally:
                process.kill()
    assert "id" not in notification and notification["method"] == "watch.event", notification
    event = notification["params"]["event"]
    assert notification["params"]["watch"] == 1 and event["kind"] == "created", notification
    assert event["content"] == "hello" and event["revision"] == put["revision"], notification
    assert event["revision"] > added["revision"], (added, notification)


@case("a stock JSON-RPC library (aiorpcX) receives watch events as notifications")
def _():
    try:
        import aiorpcx
    except ImportError as error:
        raise Skip("aiorpcX is not installed (Debian: python3-aiorpcx)") from error

    notifications = []
    arrived = asyncio.Event()

    class Watcher(aiorpcx.RPCSession):
        async def handle_request(self, request):
            notifications.append((request.method, request.args))
            arrived.set()

    async def talk(host, port):
        async with aiorpcx.connect_rs(host, port, session_factory=Watcher,
                                      ssl=context(USER)) as session:
            watches = [{"watch": 1, "name": "/ls/local/watched"}]
            await session.send_request("watch.add", {"watches": watches})
            await session.send_request("node.put", {"name": "/ls/local/watched", "content": "x"})
            await arrived.wait()  # The library handles the event in a task of its own.

    with shared_cell(1) as cell:
        host, port = parse_address(cell.master().client)
        asyncio.run(asyncio.wait_for(talk(host, port), 20 * PATIENCE))
    assert [method for method, _ in notifications] == ["watch.event"], notifications
    assert notifications[0][1]["event"]["kind"] == "created", notifications


@case("a stock JSON-RPC library (aiorpcX) can put, get and receive an error")
def _():
    try:
        import aiorpcx
    except ImportError as error:
        raise Skip("aiorpcX is not installed (Debian: python3-aiorpcx)") from error

    async def talk(host, port):
        async with aiorpcx.connect_rs(host, port, ssl=context(USER)) as session:
            name = {"name": "/ls/local/stock"}
            put = await session.send_request("node.put", {**name, "content": "hello"})
            got = await session.send_request("node.get", name)
            try:
                await session.send_request("node.get", {"name": "/ls/local/none"})
                refusal = None
            except aiorpcx.RPCError as error:
                refusal = error
            return put, got, refusal

    with shared_cell(1) as cell:
        host, port = parse_address(cell.master().client)
        put, got, refusal = asyncio.run(asyncio.wait_for(talk(host, port), 20 * PATIENCE))
    assert put["stat"]["generation"] == 1, put
    assert got["content"] == "hello", got
    assert refusal is not None and refusal.code == -32000, refusal


main()

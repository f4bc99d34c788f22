# SPDX-License-Identifier: Apache-2.0
"""reference_client.py LEASE_MS -- performs all tasks of tools/conformance.

It follows docs/reference/protocol/README.md, and uses no code of the product.  Because it has only
one lock or watch at a time, it needs no handles and no ranges in `ack`.  broken_clients.py derives
its clients from this text.
"""

import asyncio
import contextlib
import itertools
import json
import os
import random
import sys
import time

DIRECTORY = "/ls/local/conformance"
LOCK = f"{DIRECTORY}/lock"
LEASE_MS = int(sys.argv[1])
# In seconds.
MARGIN = 2.0  # The program stops its work this long before a lease ends.
SILENCE = 2.0  # A replica that takes longer to answer is left.
BACKOFF = 0.1
TICK = 0.05

tasks = set()


class Failed(Exception):
    """The cell has returned an error."""

    def __init__(self, error):
        super().__init__(error["message"])
        self.data = error.get("data", {})
        self.code = self.data.get("code")


def now():
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def say(*words):
    print(*words, flush=True)


def spawn(coroutine):
    task = asyncio.ensure_future(coroutine)
    tasks.add(task)  # The event loop keeps only a weak reference.
    task.add_done_callback(tasks.discard)
    return task


async def back_off(seconds=BACKOFF):
    await asyncio.sleep(seconds * random.uniform(0.75, 1.5))


class Link:
    """One connection."""

    def __init__(self, reader, writer, on_notification):
        self.writer = writer
        self.ids = itertools.count(1)
        self.replies = {}
        self.closed = asyncio.Event()
        spawn(self.read(reader, on_notification))

    async def read(self, reader, on_notification):
        with contextlib.suppress(OSError, ValueError):
            while not self.closed.is_set():
                message = json.loads(await reader.readline())
                if "id" in message:
                    reply = self.replies.pop(message["id"], None)
                    if reply is not None and not reply.done():
                        reply.set_result(message)
                elif message["method"] in ("client.leave", "watch.end"):
                    break
                else:
                    on_notification(message["method"], message.get("params", {}))
        self.close()

    def close(self):
        self.closed.set()
        self.writer.close()
        for reply in self.replies.values():
            if not reply.done():
                reply.set_exception(ConnectionError())

    async def ask(self, method, params):
        """Makes one attempt.  Raises Failed, or OSError if there is no reply."""
        if self.closed.is_set():
            raise ConnectionError
        number = next(self.ids)
        request = {"jsonrpc": "2.0", "id": number, "method": method, "params": params}
        self.writer.write(json.dumps(request).encode() + b"\n")
        loop = asyncio.get_running_loop()
        future = self.replies[number] = loop.create_future()
        if method != "lock.acquire":
            timer = loop.call_later(SILENCE, self.close)
            future.add_done_callback(lambda _: timer.cancel())
        reply = await future
        if "result" in reply:
            return reply["result"]
        failure = Failed(reply["error"])
        if failure.data.get("reconnect"):
            self.close()
        raise failure


class Cell:
    """The connection to a cell's master, and the session in that cell."""

    known = {}  # By their ids.

    def __init__(self, endpoints, cell_id=None):
        self.addresses = itertools.cycle(endpoints.split(","))
        self.id, self.name, self.epoch = cell_id, None, 0
        self.link = None
        self.connecting, self.opening = asyncio.Lock(), asyncio.Lock()
        self.on_notification = lambda method, params: None
        self.current = None  # The session.

    @staticmethod
    def named(cell_id, endpoints):
        return Cell.known.setdefault(cell_id, Cell(endpoints, cell_id))

    def accepts(self, status):
        if self.name is None and self.id not in (None, status["cell_id"]):
            return False
        if self.name not in (None, status["cell"]):
            return False
        if not status["serving"] or status["epoch"] < self.epoch:
            return False
        self.id = self.id or status["cell_id"]
        self.name, self.epoch = status["cell"], status["epoch"]
        Cell.known.setdefault(self.id, self)
        return True

    async def connect(self):
        async with self.connecting:
            while self.link is None or self.link.closed.is_set():
                self.link = await self.try_address(next(self.addresses))
                if self.link is None:
                    await back_off()
            return self.link

    async def try_address(self, address):
        try:
            streams = await asyncio.wait_for(
                asyncio.open_connection(*address.rsplit(":", 1), limit=768 * 1024), SILENCE)
        except (OSError, asyncio.TimeoutError):
            return None
        link = Link(*streams, lambda *notification: self.on_notification(*notification))
        _, status = await asyncio.gather(link.ask("client.forward", {}),
                                         link.ask("cell.status", {}), return_exceptions=True)
        if isinstance(status, dict) and self.accepts(status):
            return link
        link.close()
        return None

    async def call(self, method, params, on_bind=None):
        """Resends a request until it is decided.  Returns the time at which the last attempt was
        sent, and the result."""
        while True:
            link = await self.connect()
            sent = now()
            try:
                result = await link.ask(method, params)
                return sent, result
            except OSError:  # The request or its reply is lost.
                await back_off()
            except Failed as failure:
                if failure.data.get("retry") != "same":
                    raise
                if "bind" in failure.data and on_bind is not None:
                    await on_bind(failure.data)
                await back_off(failure.data.get("retry_ms", 1000 * BACKOFF) / 1000)

    async def session(self):
        async with self.opening:
            if self.current is None or self.current.expired:
                self.current = Session(self, *await self.call("session.open",
                                                              {"lease_ms": LEASE_MS}))
            return self.current


async def follow(cell, request):
    """Awaits request(cell), and follows its redirections.  Returns the last cell and the result."""
    while True:
        try:
            return cell, await request(cell)
        except Failed as failure:
            if failure.data.get("retry") != "new":
                raise
            if "endpoints" in failure.data:
                cell = Cell.named(failure.data["cell"], failure.data["endpoints"])
                if "ticket" in failure.data:
                    await cell.call("group.take", {"ticket": failure.data["ticket"]})
            await back_off()


class Session:
    bindings = 0  # Grows whenever a binding begins or ends.

    def __init__(self, cell, sent, opened):
        self.cell = cell
        self.key, self.id = opened["session"], opened["session_id"]
        self.expired = False
        self.numbers = itertools.count(1)
        self.unfinished = set()  # Request numbers.
        self.partner = None  # The confirmed one.
        self.heirs = set()  # All sessions to which its locks may have passed.
        self.binding = asyncio.Lock()
        self.renewed = sent  # When the latest successful renewal was sent.
        self.renew(sent, opened)
        spawn(self.keep_alive())

    def renew(self, sent, result):
        self.lease = result["lease_ms"] / 1000
        self.renewed = max(self.renewed, sent)

    def is_valid(self):
        return not self.expired and now() < self.renewed + 0.99 * self.lease - MARGIN

    def family(self):
        """This session and those to which its locks may have passed, directly or not."""
        found = [self]
        for session in found:
            found += session.heirs.difference(found)
        return found

    async def keep_alive(self):
        while not self.expired:
            await asyncio.sleep(self.lease / 3)
            spawn(self.send_keepalive())

    async def send_keepalive(self):
        with contextlib.suppress(Failed):
            sent, result = await self.call("session.keepalive", {})
            self.renew(sent, result)
            await self.bind(result)

    async def call(self, method, params):
        try:
            return await self.cell.call(method, {"session": self.key, **params},
                                        on_bind=self.bind)
        except Failed as failure:
            self.expired |= failure.code == "session_expired"
            raise

    async def command(self, method, number=None, **params):
        number = number or next(self.numbers)
        self.unfinished.add(number)
        params.update(request=number, ack=[min(self.unfinished) - 1], at_root=True)
        try:
            return (await self.call(method, params))[1]
        finally:
            self.unfinished.discard(number)

    async def bind(self, reply):
        """Begins, replaces or ends the binding, as a KeepAlive's result or an error asks."""
        async with self.binding:
            partner, params = None, {}
            if "bind" in reply:
                partner = await Cell.named(reply["bind"], reply["endpoints"]).session()
                params = {"cell": reply["bind"], "partner": partner.id}
                self.heirs.add(partner)
            if partner is not self.partner:
                Session.bindings += 1
                await self.command("session.bind", **params)
                Session.bindings += 1
                self.partner = partner

    async def close(self):
        with contextlib.suppress(Failed):  # After a retry, session_expired means success.
            await self.command("session.close")


class Lock:
    def __init__(self, cell):
        self.cell = cell
        self.session = None  # The one that has the lock, or from which it may have moved.
        self.token = None
        self.waiting = None  # The number of an acquire that has no outcome yet.
        self.abandoned = False

    async def acquire(self):
        """Returns True once the program may rely on the lock, or False after abandon()."""
        while not self.abandoned:
            try:
                self.cell, self.token = await follow(self.cell, self.request)
            except Failed as failure:
                if failure.code not in ("cancelled", "session_expired"):
                    raise
                continue
            if self.token is None:
                continue
            if not self.abandoned and self.is_safe():
                return True
            await self.release()
            while not self.abandoned and not self.session.expired and not self.session.is_valid():
                await asyncio.sleep(TICK)
        return False

    async def request(self, cell):
        self.session = await cell.session()
        if self.abandoned:
            return None
        self.waiting = next(self.session.numbers)
        try:
            grant = await self.session.command("lock.acquire", self.waiting, name=LOCK,
                                               parents=True)
        finally:
            self.waiting = None
        return grant["token"]

    async def abandon(self):
        """acquire() still awaits the outcome, and releases a grant."""
        self.abandoned = True
        if self.waiting is not None:
            with contextlib.suppress(Failed):  # The error `cancelled` means success.
                await self.session.command("lock.cancel", cancel=self.waiting)

    def is_safe(self):
        return all(session.is_valid() for session in self.session.family())

    async def track(self):
        """Finds the lock after a binding, so that it depends on fewer sessions."""
        while True:
            await asyncio.sleep(4 * TICK)
            family, bindings = self.session.family(), Session.bindings
            if len(family) > 1:
                probes = [spawn(self.probe(session, bindings)) for session in family]
                await asyncio.wait(probes, timeout=SILENCE)
                for probe in probes:
                    probe.cancel()

    async def probe(self, session, bindings):
        try:
            await session.cell.call("node.stat", {"name": DIRECTORY})
        except Failed:
            return
        if bindings == Session.bindings and not session.binding.locked():
            self.session, self.cell = session, session.cell
            session.heirs &= {session.partner}

    async def release(self):
        async def request(cell):
            await (await cell.session()).command("lock.release", name=LOCK, token=self.token)

        try:
            await follow(self.cell, request)
        except Failed as failure:
            if failure.code not in ("not_held", "session_expired"):
                raise


class Watch:
    def __init__(self, cell):
        self.cell = cell
        self.cursor = ""
        self.is_set = False  # watch.add has been answered on the present connection.

    async def run(self):
        self.cell, link = await follow(self.cell, self.add)
        say("watching")
        while True:
            await link.closed.wait()
            self.cell, link = await follow(self.cell, self.add)

    async def add(self, cell):
        cell.on_notification = self.on_notification
        while True:  # Each attempt needs the latest cursor.
            link = await cell.connect()
            self.is_set = False
            watch = {"watch": 1, "name": DIRECTORY, "scope": "subtree", "cursor": self.cursor}
            try:
                result = await link.ask("watch.add", {"watches": [watch]})
            except OSError:
                pass
            except Failed as failure:
                if failure.data.get("retry") != "same":
                    raise
            else:
                self.cursor = self.cursor or result["cursor"]
                self.is_set = True
                return link
            await back_off()

    def on_notification(self, method, params):
        if method == "watch.progress" and self.is_set:
            self.cursor = params.get("cursor", self.cursor)
        if method != "watch.event":
            return
        event = params["event"]
        self.cursor = event.get("cursor", self.cursor)
        if event["kind"] == "moved":
            self.cell.link.close()  # run() adds the watch again.
        elif event["kind"] == "gap":
            say("gap")
        elif event["kind"] in ("created", "written", "deleted", "acl_changed", "granted",
                               "released", "contended"):
            say("event", event["name"], event["revision"])


# ---------------------------------------------------------------------- the tasks

async def hold(cell, ended, cancel):
    lock = Lock(cell)
    acquiring = spawn(lock.acquire())
    await asyncio.wait([acquiring, cancel, ended], return_when=asyncio.FIRST_COMPLETED)
    if not acquiring.done():
        say("cancelled")
        await lock.abandon()
    if await acquiring:
        say("held", lock.token)
        tracking = spawn(lock.track())
        while lock.is_safe() and not ended.done():
            await asyncio.sleep(TICK)
        tracking.cancel()
        say("lost")
        await ended
        await lock.release()
    await ended


async def cycles(cell, ended, _cancel):
    lock = Lock(cell)
    while not ended.done() and await lock.acquire():
        say("held", lock.token)
        say("released")
        await lock.release()


async def watch(cell, ended, _cancel):
    done, _ = await asyncio.wait([spawn(Watch(cell).run()), ended],
                                 return_when=asyncio.FIRST_COMPLETED)
    done.pop().result()


async def main():
    loop = asyncio.get_running_loop()
    ended, cancel = loop.create_future(), loop.create_future()

    def read_input():
        data = os.read(0, 4096)
        if not data:
            loop.remove_reader(0)
            ended.set_result(None)
        elif b"cancel" in data and not cancel.done():
            cancel.set_result(None)

    loop.add_reader(0, read_input)
    task = {"hold": hold, "cancel": hold, "cycles": cycles, "watch": watch}
    await task[os.environ["CONFORMANCE_TASK"]](Cell(os.environ["LOCKD_ENDPOINTS"]), ended, cancel)
    sessions = [cell.current for cell in Cell.known.values() if cell.current is not None]
    # A session whose cell is out of reach expires by itself.
    await asyncio.gather(*(session.close() for session in sessions if session.is_valid()))
    # asyncio.run() would cancel the other tasks and wait for them.  One that reconnects to a dead
    # cell may never end, because wait_for() can swallow a cancellation before Python 3.12.
    os._exit(0)


asyncio.run(main())

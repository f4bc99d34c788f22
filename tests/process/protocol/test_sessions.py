# SPDX-License-Identifier: Apache-2.0
"""Sessions and locks over the bare JSON protocol, through lost connections, expired leases and
killed masters."""

import contextlib
import json
import time

from harness.cell import FIRM, Cell, elapsed, shared_cell
from harness.rpc import Closed, RpcError, Unknown
from harness.sessions import Session, open_doomed
from harness.tap import case, main, note, wait_for

LONG_MS = 60000  # The lease of sessions that must last without a KeepAlive.


# ------------------------------------------------------------------ helpers


def refused(word, function, *arguments, **params):
    """Calls the function, which must raise this error; returns the error."""
    try:
        result = function(*arguments, **params)
    except RpcError as error:
        assert error.name == word, (word, error)
        return error
    raise AssertionError(f"{word} was expected, not {result}")


def open_session(connection, **params):
    return connection.call("session.open", lease_ms=LONG_MS, **params)


def nothing_comes(connection, seconds):
    try:
        line = connection.line(timeout=seconds)
    except TimeoutError:
        return
    raise AssertionError(f"nothing was expected, not {line}")


def result_of(connection, number):
    message = connection.answer()
    assert message["id"] == number, (number, message)
    if "error" in message:
        raise RpcError(message["error"])
    return message["result"]


def claims(connection, name):
    locks = connection.call("lock.list", name=name)["locks"]
    return [(claim["held"], claim["session"]) for claim in locks[0]["claims"]]


def repeat(cell, method, **params):
    """Repeats the same request at the current master until it is answered."""

    def look():
        master = cell.find_master()
        if master is None:
            return None
        try:
            with master.connect() as connection:
                return connection.call(method, **params)
        except (Closed, OSError):
            return None
        except RpcError as error:
            if error.name in ("not_master", "unavailable", "unknown_outcome"):
                return None
            raise

    return wait_for(f"an answer to {method}", look, 30)


# --------------------------------------------------------------- connections


@case("open, keep alive, acquire, wait on a second connection, release, close")
def _():
    name = "/ls/local/first"
    with shared_cell(**FIRM) as cell:
        master = cell.master()
        with master.connect() as one, master.connect() as two:
            assert one.call("session.open")["lease_ms"] == 12000
            first = open_session(one, label="first")
            second = two.call("session.open", label="second", lease_ms=50000)
            assert first["session"].startswith(first["session_id"] + "-"), first
            assert first["lease_ms"] == LONG_MS and second["lease_ms"] == 50000, (first, second)
            assert one.call("session.keepalive", session=first["session"])["lease_ms"] == LONG_MS

            held = one.call("lock.acquire", session=first["session"], request=1, name=name,
                            create=True)
            assert held["sequencer"] == f"/ls/test/first:exclusive:{held['token']}", held
            refused("locked", two.call, "lock.acquire", session=second["session"], request=1,
                    name=name, wait_ms=0)
            waiting = two.request("lock.acquire", session=second["session"], request=2, ack=[1],
                                  name=name)
            nothing_comes(two, 0.3)
            assert claims(one, name) == [(True, first["session_id"]), (False, second["session_id"])]

            # The waiting acquire blocks no later request, not even of the same session.
            beat = two.request("session.keepalive", session=second["session"])
            assert result_of(two, beat)["lease_ms"] == 50000
            put = two.request("node.put", session=second["session"], request=3,
                              name="/ls/local/other", content="1")
            assert result_of(two, put)["created"] is True

            released = one.call("lock.release", session=first["session"], request=2, name=name,
                                token=held["token"])
            granted = result_of(two, waiting)
            assert granted["token"] > held["token"], (held, granted)
            assert granted["index"] == released["index"], "the release itself must grant the lock"
            refused("not_held", one.call, "lock.release", session=first["session"], request=3,
                    name=name, token=held["token"])
            two.call("session.close", session=second["session"], request=4)
            assert claims(one, name) == []
            refused("session_expired", two.call, "session.keepalive", session=second["session"])


@case("a session outlives its connection; another connection needs its secret to use it")
def _():
    name = "/ls/local/outlived"
    with shared_cell(**FIRM) as cell:
        master = cell.master()
        with master.connect() as connection:
            session = open_session(connection)
            params = {"session": session["session"], "request": 1, "name": name, "create": True}
            held = connection.call("lock.acquire", **params)
        with master.connect() as connection:
            assert connection.call("lock.acquire", **params) == held
            forged = session["session_id"] + "-" + "0" * 32
            refused("denied", connection.call, "session.keepalive", session=forged)
            refused("denied", connection.call, "lock.release", session=forged, request=2,
                    name=name, token=held["token"])
            assert claims(connection, name) == [(True, session["session_id"])]


@case("the retry of an acquire whose connection was lost takes its place in the queue")
def _():
    name = "/ls/local/retried"
    with shared_cell(**FIRM) as cell:
        master = cell.master()
        with master.connect() as one:
            first = open_session(one)["session"]
            second = open_session(one)["session"]
            held = one.call("lock.acquire", session=first, request=1, name=name, create=True)
            with master.connect() as lost:
                lost.request("lock.acquire", session=second, request=1, name=name)
                wait_for("the acquire to wait", lambda: len(claims(one, name)) == 2)
            with master.connect() as again:
                waiting = again.request("lock.acquire", session=second, request=1, name=name)
                nothing_comes(again, 0.3)
                assert len(claims(one, name)) == 2, "the retry queued a second time"
                one.call("lock.release", session=first, request=2, name=name, token=held["token"])
                granted = result_of(again, waiting)
                assert granted["token"] > held["token"], (held, granted)
                # A later retry has the same answer.
                assert again.call("lock.acquire", session=second, request=1,
                                  name=name)["index"] == granted["index"]


@case("a cancelled acquire is answered with `cancelled`, and never granted")
def _():
    name = "/ls/local/cancelled"
    with shared_cell(**FIRM) as cell:
        master = cell.master()
        with master.connect() as one, master.connect() as two:
            first = open_session(one)["session"]
            second = open_session(two)["session"]
            held = one.call("lock.acquire", session=first, request=1, name=name, create=True)
            two.request("lock.acquire", session=second, request=1, name=name)
            wait_for("the acquire to wait", lambda: len(claims(one, name)) == 2)
            two.request("lock.cancel", session=second, request=2, cancel=1)
            words = [two.answer()["error"]["data"]["code"] for _ in range(2)]
            assert words == ["cancelled", "cancelled"], words
            one.call("lock.release", session=first, request=2, name=name, token=held["token"])
            assert claims(one, name) == []


# ----------------------------------------------------------------- the lease


@case("a session expires when its lease has passed, and the next waiter is granted")
def _():
    name = "/ls/local/expired"
    with shared_cell(**FIRM) as cell:
        master = cell.master()
        with master.connect() as one, master.connect() as two:
            second = open_session(two)
            first, held, start = open_doomed(one, "lock.acquire", name=name, create=True)
            lease = first["lease_ms"] / 1000
            waiting = two.request("lock.acquire", session=second["session"], request=1, name=name)

            # KeepAlives alone keep the session beyond its first lease, unless one comes late.
            last = start
            with contextlib.suppress(RpcError):
                while elapsed(start) < 2 * lease:
                    sent = time.monotonic()
                    one.call("session.keepalive", session=first["session"])
                    last = sent
                    time.sleep(0.1)
            assert elapsed(start) >= 2 * lease or elapsed(last) >= lease, "a KeepAlive was refused"
            granted = result_of(two, waiting)
            silence = elapsed(last)
            note(f"granted {silence * 1000:.0f} ms after the last KeepAlive was sent")
            assert granted["token"] > held["token"], (held, granted)
            assert silence >= lease, f"expired before the end of its lease: {silence} s"
            refused("session_expired", one.call, "session.keepalive", session=first["session"])
            refused("session_expired", one.call, "lock.release", session=first["session"],
                    request=2, name=name, token=held["token"])
            assert claims(one, name) == [(True, second["session_id"])]


@case("leases out of range and malformed sessions are refused; an unknown session has expired")
def _():
    with shared_cell(**FIRM) as cell:
        master = cell.master()
        with master.connect() as connection:
            for lease in (0, 999, 60001):
                try:
                    connection.call("session.open", lease_ms=lease)
                except RpcError as error:
                    assert error.code == -32602, error
                else:
                    raise AssertionError(f"a lease of {lease} ms was granted")
            for unknown in ("", "x", "0" * 16, "0" * 16 + "-" + "z" * 32):
                try:
                    connection.call("session.keepalive", session=unknown)
                except RpcError as error:
                    assert error.code == -32602, error
                else:
                    raise AssertionError(f"{unknown!r} is a session")
            refused("session_expired", connection.call, "session.keepalive",
                    session="0123456789abcdef-" + "0" * 32)


# ---------------------------------------------------- lock-delay and handles


@case("the lock of an expired session stays closed for its lock-delay; errors name the holder")
def _():
    name = "/ls/local/delayed"
    delay = 60000
    with shared_cell(**FIRM) as cell:
        master = cell.master()
        with master.connect() as one, master.connect() as two:
            second = open_session(two)
            first, held, _ = open_doomed(one, "lock.acquire", label="failing", name=name,
                                         create=True, lock_delay_ms=delay)

            def closed():
                found = one.call("lock.list", name=name)["locks"][0]["claims"]
                return found if found[0].get("delayed") else None

            claim = wait_for("the lock-delay", closed, 20)[0]
            assert claim["held"] is False and claim["token"] == held["token"], claim
            assert claim["label"] == "failing", claim
            assert 0 < claim["left_ms"] <= delay * 1.02, claim
            error = refused("lock_delay", two.call, "lock.acquire", session=second["session"],
                            request=1, name=name, wait_ms=0)
            assert 0 < error.data["left_ms"] <= claim["left_ms"], error.data
            assert error.data["holder"]["session"] == first["session_id"], error.data
            refused("locked", two.call, "node.delete", name=name)
            assert two.call("lock.check", sequencer=held["sequencer"])["valid"] is False

            name = "/ls/local/briefly-delayed"
            first, held, start = open_doomed(one, "lock.acquire", name=name, create=True,
                                             lock_delay_ms=1000)
            granted = two.call("lock.acquire", session=second["session"], request=2, ack=[1],
                               name=name)
            assert granted["token"] > held["token"], (held, granted)
            assert elapsed(start) >= (first["lease_ms"] + 1000) / 1000, elapsed(start)

            # After a release or session.close there is no lock-delay.
            two.call("lock.release", session=second["session"], request=3, name=name,
                     token=granted["token"])
            again = two.call("lock.acquire", session=second["session"], request=4, name=name,
                             wait_ms=0, lock_delay_ms=60000)
            two.call("lock.release", session=second["session"], request=5, name=name,
                     token=again["token"])
            two.call("lock.acquire", session=second["session"], request=6, name=name, wait_ms=0,
                     lock_delay_ms=60000)
            two.call("session.close", session=second["session"], request=7)
            assert claims(one, name) == []


@case("an ephemeral node is deleted once it has no opener, no lock and no child")
def _():
    with shared_cell(**FIRM) as cell:
        master = cell.master()
        with master.connect() as connection:
            one = open_session(connection)["session"]
            three = open_session(connection)["session"]
            team, member = "/ls/local/team", "/ls/local/team/member"
            opens = connection.call("cell.status")["opens"]

            def missing(name):
                try:
                    connection.call("node.stat", name=name)
                    return False
                except RpcError as error:
                    assert error.name == "no_node", error
                    return True

            opened = connection.call("node.open", session=one, request=1, name=team, handle=1,
                                     create="directory", ephemeral=True)
            assert opened["created"] and opened["stat"]["ephemeral"] is True, opened
            file = connection.call("node.open", session=three, request=1, name=member, handle=1,
                                   create="file", ephemeral=True, content="x")["stat"]
            again = open_doomed(connection, "node.open", name=member, handle=1)[1]
            assert again["created"] is False, again
            assert again["stat"]["instance"] == file["instance"], again
            refused("exists", connection.call, "node.open", session=three, request=2,
                    name=member, handle=2, create="file", if_instance=0)
            held = connection.call("lock.acquire", session=three, request=3, name=member)

            # No session has the directory open any more, but it is not empty.  Then the session
            # of one of the file's two openers expires.
            close = {"name": team, "handle": 1, "if_instance": opened["stat"]["instance"]}
            connection.call("node.close", session=one, request=2, **close)
            connection.call("node.close", session=one, request=3, **close)  # Allowed twice.
            wait_for("a session to end",
                     lambda: connection.call("cell.status")["opens"] == opens + 1, 20)
            assert not missing(team) and not missing(member)
            connection.call("node.close", session=three, request=4, name=member, handle=1,
                            if_instance=file["instance"])
            assert not missing(member), "deleted while its lock was held"
            stat = connection.call("node.stat", name=member)["stat"]
            assert stat["lock_token"] == held["token"], (held, stat)
            gone = connection.call("lock.release", session=three, request=5, name=member,
                                   token=held["token"])
            assert missing(member) and missing(team)

            # A new node has another instance; requests for the old instance are refused.
            connection.call("node.create", name=team, kind="directory")
            new = connection.call("node.put", name=member, content="y")["stat"]
            assert new["instance"] > file["instance"], (file, new)
            pinned = {"name": member, "if_instance": file["instance"]}
            for method in ("node.get", "node.stat", "lock.list"):
                refused("stale_handle", connection.call, method, **pinned)
            refused("stale_handle", connection.call, "node.put", content="z", **pinned)
            refused("stale_handle", connection.call, "node.delete", **pinned)
            refused("stale_handle", connection.call, "lock.acquire", session=three, request=6,
                    **pinned)
            refused("stale_handle", connection.call, "node.open", session=three, request=7,
                    handle=1, **pinned)
            assert connection.call("node.get", name=member)["revision"] > gone["revision"]


# -------------------------------------------------------------------- limits


def answers(connection, count):
    """Reads `count` answers; returns {id: message}."""
    found = {}
    while len(found) < count:
        message = connection.answer()
        found[message["id"]] = message
    return found


def code_of(message):
    return message["error"]["data"]["code"] if "error" in message else "ok"


@case("a session's outcomes are remembered up to 256; an acknowledgement makes room")
def _():
    with shared_cell(**FIRM) as cell:
        master = cell.master()
        with master.connect() as connection:
            session = open_session(connection)["session"]
            put = {"session": session, "name": "/ls/local/many", "content": "1"}
            ids = [connection.request("node.put", request=n + 1, **put) for n in range(260)]
            found = answers(connection, len(ids))
            words = [code_of(found[number]) for number in ids]
            assert words == ["ok"] * 256 + ["overloaded"] * 4, words
            refused("overloaded", connection.call, "node.put", request=257, **put)
            connection.call("node.put", request=257, ack=[100], **put)
            stat = connection.call("node.stat", name="/ls/local/many")["stat"]
            assert stat["generation"] == 257, stat


@case("a session may wait for 1,024 locks; they block none of its other requests")
def _():
    name = "/ls/local/crowded"
    with shared_cell(**FIRM) as cell:
        master = cell.master()
        with master.connect() as connection, master.connect() as other:
            session = open_session(connection)["session"]
            holder = open_session(other)["session"]
            held = other.call("lock.acquire", session=holder, request=1, name=name, create=True)
            wait = {"session": session, "name": name, "mode": "shared"}
            waiting = [connection.request("lock.acquire", request=n + 1, handle=n, **wait)
                       for n in range(1024)]
            refused("overloaded", connection.call, "lock.acquire", request=1025, handle=1025,
                    **wait)
            assert connection.call("session.keepalive", session=session)["lease_ms"] == LONG_MS
            connection.call("node.put", name="/ls/local/other", content="1", session=session,
                            request=1026)
            # All are shared requests, so one release grants them all.
            other.call("lock.release", session=holder, request=2, name=name, token=held["token"])
            found = answers(connection, len(waiting))
            assert set(found) == set(waiting)
            tokens = {message["result"]["token"] for message in found.values()}
            assert len(tokens) == 1 and min(tokens) > held["token"], tokens
            connection.call("session.close", session=session, request=1027)
            assert claims(other, name) == []


@case("a connection may have 16,384 acquires that wait; further ones are refused", seconds=100)
def _():
    sessions, each = 17, 1000
    name = "/ls/local/popular"
    with Cell(1, **FIRM) as cell, cell.start().connect() as connection:
        opened = [connection.call("session.open", lease_ms=60000)["session"]
                  for _ in range(sessions)]
        held = connection.call("lock.acquire", session=opened[0], request=each + 1, name=name,
                               create=True)
        refused_count = 0
        for at, session in enumerate(opened):
            # A handle of its own makes each of them a claim of its own.
            connection.send(b"".join(json.dumps({
                "jsonrpc": "2.0", "id": f"{at} {n}", "method": "lock.acquire",
                "params": {"name": name, "session": session, "request": n, "handle": n},
            }).encode() + b"\n" for n in range(1, each + 1)))
            alive = connection.request("session.keepalive", session=session)
            while (answer := connection.answer())["id"] != alive:
                assert at == sessions - 1 and code_of(answer) == "overloaded", answer
                assert "on this connection" in answer["error"]["message"], answer
                refused_count += 1
        assert refused_count == sessions * each - 16384, refused_count
        # Only the first waiter is granted the lock.
        free = connection.request("lock.release", session=opened[0], request=each + 2, name=name,
                                  token=held["token"])
        assert answers(connection, 2).keys() == {free, "0 1"}


# ------------------------------------------------------ the death of a master


@case("kill -9 of the master: sessions, locks, queues and remembered outcomes survive",
      seconds=90)
def _():
    name = "/ls/local/survivor"
    with shared_cell(**FIRM) as cell:
        master = cell.master()
        with master.connect() as connection:
            first = open_session(connection, label="first")
            second = open_session(connection, label="second")
            acquire = {"session": first["session"], "request": 1, "name": name, "create": True}
            held = connection.call("lock.acquire", **acquire)
            put = {"session": first["session"], "request": 2, "name": "/ls/local/once",
                   "content": "1"}
            done = connection.call("node.put", **put)
            no = {"session": first["session"], "request": 3, "name": "/ls/local/once",
                  "kind": "file"}
            refusal = refused("exists", connection.call, "node.create", **no)
            wait = {"session": second["session"], "request": 1, "name": name}
            connection.request("lock.acquire", **wait)
            with master.connect() as other:
                wait_for("the acquire to wait", lambda: len(claims(other, name)) == 2)
            master.kill()

        start = time.monotonic()
        alive = repeat(cell, "session.keepalive", session=first["session"])
        note(f"first KeepAlive answered {elapsed(start) * 1000:.0f} ms after the kill")
        assert alive["lease_ms"] == first["lease_ms"], alive
        # The retries have the same answers, from the same indices of the log.
        again = repeat(cell, "lock.acquire", **acquire)
        for member in ("token", "sequencer", "revision", "index"):
            assert again[member] == held[member], (member, held, again)
        assert repeat(cell, "node.put", **put)["index"] == done["index"]
        with cell.master().connect() as connection:
            assert connection.call("node.stat", name="/ls/local/once")["stat"]["generation"] == 1
            again = refused("exists", connection.call, "node.create", **no)
            assert again.data["index"] == refusal.data["index"], (again, refusal)
            assert claims(connection, name) == [(True, first["session_id"]),
                                                (False, second["session_id"])]
            waiting = connection.request("lock.acquire", **wait)
            with cell.master().connect() as other:
                other.call("lock.release", session=first["session"], request=4,
                           ack=[3], name=name, token=held["token"])
                granted = result_of(connection, waiting)
                assert granted["token"] > held["token"], (held, granted)
                assert claims(other, name) == [(True, second["session_id"])]
                # A request whose outcome was acknowledged is not executed again.
                refused("unknown_outcome", other.call, "node.put", **put)
        master.start()
        cell.wait_settled()


@case("a new master gives each session its own lease again, in full")
def _():
    short, long = "/ls/local/short", "/ls/local/long"
    with shared_cell(**FIRM) as cell:
        master = cell.master()
        with master.connect() as connection:
            sessions = {short: connection.call("session.open", lease_ms=5000)["session"],
                        long: open_session(connection)["session"]}
            for name, session in sessions.items():
                connection.call("lock.acquire", session=session, request=1, name=name, create=True)
            time.sleep(0.5)  # The rest of the old lease would be shorter than a new one.
            start = time.monotonic()
            master.kill()
        with cell.master().connect() as connection:
            wait_for("the end of the short lease", lambda: not claims(connection, short), 20)
            assert elapsed(start) >= 5
            assert claims(connection, long), "the long lease has ended, too"


@case("kill -9 of all three replicas: sessions, locks and remembered outcomes are on disk",
      seconds=90)
def _():
    name = "/ls/local/restarted"
    with shared_cell(**FIRM) as cell:
        session = Session(cell.addresses, lease_ms=LONG_MS)
        token = session.acquire(name)
        put = {"session": session.credential, "request": session.number + 1,
               "name": "/ls/local/once", "content": "1"}
        done = repeat(cell, "node.put", **put)
        for replica in cell.replicas:
            replica.kill()
        for replica in cell.replicas:
            replica.start(wait=False)
        cell.master()
        assert repeat(cell, "node.put", **put)["index"] == done["index"]
        with cell.master().connect() as connection:
            assert claims(connection, name) == [(True, session.id)]
        session.number += 1
        session.release(name, token)
        session.close()


@case("a master without followers extends no session and grants no lock", seconds=90)
def _():
    name = "/ls/local/alone"
    with shared_cell(**FIRM) as cell:
        master = cell.master()
        connection = master.connect()
        session = open_session(connection)["session"]
        for replica in cell.followers():
            replica.kill()
        for method, params in (("session.keepalive", {}),
                               ("lock.acquire", {"request": 1, "name": name, "create": True})):
            try:
                result = connection.call(method, timeout=1.5, session=session, **params)
            except RpcError as error:
                assert error.name in ("unavailable", "not_master", "unknown_outcome"), error
                note(f"{method}: {error.name}")
            except (Closed, TimeoutError, Unknown) as error:
                note(f"{method}: {error!r}")
                connection.close()
                connection = master.connect()
            else:
                raise AssertionError(f"without followers it answered {method}: {result}")
        connection.close()


main()

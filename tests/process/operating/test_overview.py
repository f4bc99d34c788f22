# SPDX-License-Identifier: Apache-2.0
"""`cell.overview`: what an operator looks at first, at each replica, as far as the client may read
it.  tests/bench/bench_lease.c counts its work with many locks."""

import time

from harness.cell import STEADY, Cell, Replica
from harness.outcome import ok
from harness.rpc import Connection
from harness.sessions import Session
from harness.tap import case, main, wait_for


def names(locks: list[dict]) -> list[str]:
    return [lock["name"].rpartition("/")[2] for lock in locks]


def sessions(replica: Replica, count: int, **options: str) -> list[dict]:
    """The sessions near the end of their lease.  Those that are being renewed are left out for a
    moment."""
    def look() -> list[dict] | None:
        with replica.connect(**options) as connection:
            found = connection.call("cell.overview")["sessions"]
            return found if len(found) == count else None

    return wait_for(f"{count} sessions", look)


def waiter(cell: Cell, label: str, name: str) -> Session:
    """A session that waits for a lock.  Its connection has the acquire outstanding."""
    session = Session(cell.addresses, lease_ms=60000, label=label)
    with cell.master().connect() as connection:
        before = connection.call("cell.status")["locks_waiting"]
        connection.request("lock.acquire", name=f"/ls/local/{name}", session=session.credential,
                           request=900)
        wait_for("the wait", lambda: cell.master().status()["locks_waiting"] > before)
    return session


@case("each replica lists the longest waits and holdings, and the recent masters", seconds=60)
def _() -> None:
    with Cell(**STEADY) as cell:
        cell.start()
        first = cell.master()
        holder = Session(cell.addresses, lease_ms=60000, label="holds")
        for name in ("a", "b", "c", "d"):
            token = holder.call("lock.acquire", name=f"/ls/local/{name}", create=True)["token"]
            time.sleep(0.002)  # So that the times differ, too.
        waiters = [waiter(cell, "early", "c"), waiter(cell, "late", "a"), waiter(cell, "2nd", "c")]
        cell.transfer()
        second = cell.master()
        holder.call("lock.release", name="/ls/local/d", token=token)
        cell.wait_settled()
        for replica in cell.replicas:
            with replica.connect() as connection:
                seen = connection.call("cell.overview")
            assert names(seen["held"]) == ["a", "b", "c"], seen
            assert names(seen["awaited"]) == ["c", "a"], seen
            lock = seen["awaited"][0]
            assert (lock["holders"], lock["waiters"]) == (1, 2), lock
            assert lock["holder"]["label"] == "holds" and lock["holder"]["session"] == holder.id
            assert [claim["label"] for claim in lock["queue"]] == ["early", "2nd"], lock
            assert lock["queue"][0]["for_ms"] >= lock["queue"][1]["for_ms"], lock
            assert lock["queue"][0]["principal"] == "tester", lock
            masters = [master["replica"] for master in seen["masters"]]
            assert masters[:2] == [second.number, first.number], seen
            assert all(abs(m["since_ms"] - seen["now_ms"]) < 300000 for m in seen["masters"])
            assert seen["totals"]["counted_ms"] > 0 and "partial" not in seen, seen
            if replica is second:
                left = [session["left_ms"] for session in sessions(replica, 4)]
                assert left == sorted(left), left
            else:
                assert "sessions" not in seen, seen
        with second.connect() as connection:
            few = connection.call("cell.overview", limit=1)
            assert names(few["held"]) == ["a"] and names(few["awaited"]) == ["c"], few
            assert len(few["sessions"]) <= 1, few
        second.kill()  # A replica that restarts has those that its log replays.
        second.start()
        third = cell.master()
        cell.wait_settled()
        with second.connect() as connection:
            seen = connection.call("cell.overview")
        assert seen["masters"][0]["replica"] == third.number, seen
        assert names(seen["held"]) == ["a", "b", "c"], seen
        assert len(waiters) == 3


@case("it shows only what the client may read", seconds=60)
def _() -> None:
    with Cell(1, principals=("few",)) as cell:
        cell.start()
        local = Session(cell.addresses, lease_ms=60000, label="both")
        hidden = Session(cell.addresses, lease_ms=60000, label="hidden")
        ok(cell.admin("put", "acl/testers", "tester"))
        local.call("lock.acquire", name="/ls/local/open", create=True)
        for session, name in ((local, "closed"), (hidden, "closed too")):
            session.call("lock.acquire", name=f"/ls/local/{name}", create=True)
            ok(cell.admin("acl", "set", "--read", "testers", name))
        with cell.master().connect(principal="few") as connection:
            seen = connection.call("cell.overview")
            assert names(seen["held"]) == ["open"], seen
        assert sessions(cell.master(), 1, principal="few")[0]["label"] == "both"
        with cell.master().connect() as connection:
            seen = connection.call("cell.overview")
            assert names(seen["held"]) == ["open", "closed", "closed too"], seen
        sessions(cell.master(), 2)
        with Connection(cell.master().local) as connection:
            assert len(connection.call("cell.overview")["held"]) == 3


if __name__ == "__main__":
    main()

# SPDX-License-Identifier: Apache-2.0
"""Watches and mirrors, with threads and with asyncio."""

from __future__ import annotations

import asyncio
import random
import threading
from types import SimpleNamespace
from typing import Dict, Iterable, List

import pytest
from harness.cell import Cell
from harness.outcome import ok
from harness.tap import wait_for

import lockd
import lockd.aio
from lockd.core import Deadline, Pause
from lockd.files import Files
from lockd.values import Change, ChangeKind


def test_watch_reports_each_change_once(endpoints: str) -> None:
    with lockd.connect(endpoints) as cell:
        cell.mkdir("watch/each")
        with cell.watch("watch/each", recursive=True) as watch:
            for number in range(3):
                cell.put("watch/each/port", str(number))
            cell.put("watch/each/big", "x" * 5000)
            with cell.lock("watch/each/port"):
                cell.delete("watch/each/port")
            found = [watch.next(timeout=10) for _ in range(5)]
            assert [(change.kind, change.name, change.text) for change in found] == [
                ("created", "watch/each/port", "0"), ("written", "watch/each/port", "1"),
                ("written", "watch/each/port", "2"), ("created", "watch/each/big", None),
                ("deleted", "watch/each/port", None)]
            assert str(found[0].kind) == "created" and found[3].size == 5000
            assert watch.revision == found[-1].revision
            with pytest.raises(TimeoutError):
                watch.next(timeout=0)


def test_watch_begins_where_a_read_ended(endpoints: str) -> None:
    with lockd.connect(endpoints) as cell:
        cell.put("watch/since", "old")
        file = cell.get("watch/since")
        cell.put("watch/since", "new")
        for change in cell.watch("/ls/local/watch/since", since=file.revision):
            assert (change.name, change.text) == ("/ls/test/watch/since", "new")
            break


@pytest.mark.parametrize("taken", [1, 2, 3])
def test_revision_covers_only_whole_transactions(endpoints: str, taken: int) -> None:
    top = f"watch/whole{taken}"

    async def resume_point(since: int) -> int:
        async with lockd.aio.connect(endpoints) as cell:
            async with cell.watch(top, recursive=True, since=since) as watch:
                for _ in range(taken):
                    await watch.next(timeout=10)
            return watch.revision

    with lockd.connect(endpoints) as cell:
        cell.mkdir(top)
        with cell.watch(top, recursive=True) as watch:
            cell.txn(*(lockd.Put(f"{top}/{name}", "") for name in "abc"))
            revision = [watch.next(timeout=10) for _ in range(taken)][0].revision
        expected = revision if taken == 3 else revision - 1
        assert watch.revision == asyncio.run(resume_point(revision - 1)) == expected


def test_revision_passes_a_transaction_that_ends_elsewhere(endpoints: str) -> None:
    with lockd.connect(endpoints) as cell:
        cell.mkdir("watch/part")
        with cell.watch("watch/part/a") as live, cell.watch("watch/part", recursive=True) as both:
            cell.txn(lockd.Put("watch/part/a", ""), lockd.Put("watch/part/b", ""))
            revision = live.next(timeout=10).revision
            both.next(timeout=10)
            assert (live.revision, both.revision) == (revision, revision - 1)
        with cell.watch("watch/part/a", since=revision - 1) as resumed:
            assert resumed.next(timeout=10).revision == resumed.revision == revision


def test_iteration_ends_with_the_cell(endpoints: str) -> None:
    ended: List[str] = []
    cell = lockd.connect(endpoints)
    cell.mkdir("watch/end")

    def follow(name: str, stream: Iterable[object]) -> None:
        for _ in stream:
            begun.release()
        ended.append(name)

    begun = threading.Semaphore(0)
    threads = [threading.Thread(target=follow, args=each) for each in (
        ("watch", cell.watch("watch/end")), ("observe", cell.observe("watch/end/office")),
        ("mirror", cell.mirror("watch/end").snapshots()))]
    for thread in threads:
        thread.start()
    for _ in range(2):  # The first leader, and the first snapshot.
        assert begun.acquire(timeout=10)
    cell.close()
    for thread in threads:
        thread.join(10)
    assert sorted(ended) == ["mirror", "observe", "watch"]


def change_at_random(cell: lockd.Cell, root: str, seed: int, count: int) -> Dict[str, str]:
    """Writes and deletes files below the root.  Returns what is left."""
    chance = random.Random(seed)
    files: Dict[str, str] = {}
    for number in range(count):
        name = f"{chance.choice('abc')}/{chance.randrange(5)}"
        if name in files and chance.random() < 0.4:
            cell.delete(f"{root}/{name}")
            del files[name]
        else:
            files[name] = str(number) * chance.choice([1, 1, 1500])  # Events hold up to 4 KiB.
            cell.put(f"{root}/{name}", files[name])
    return files


@pytest.mark.parametrize("seed", range(3))
def test_mirror_ends_up_like_the_cell(endpoints: str, seed: int) -> None:
    """It is made while another client changes the files."""
    root, left = f"mirror/{seed}", {}
    with lockd.connect(endpoints) as writer, lockd.connect(endpoints) as reader:
        writing = threading.Thread(
            target=lambda: left.update(change_at_random(writer, root, seed, 200)))
        writing.start()
        mirrors = [reader.mirror(root) for _ in range(5)]
        writing.join()
        for mirror in mirrors:
            wait_for("the mirror to follow", lambda: mirror.snapshot() == left, 10)
            assert len(mirror) == len(left) and dict(mirror) == left


def test_mirror_never_goes_back(three: Cell) -> None:
    """`first` is always written before `second`, so it is never behind.  The master changes."""
    with lockd.connect(three.endpoints, timeout=30) as cell:
        cell.mkdir("mirror/order")
        writing = threading.Thread(target=lambda: [
            cell.put(f"mirror/order/{name}", f"{number:05}" + "x" * (number % 3 * 4000))
            for number in range(150) for name in ("first", "second")])
        last = -1
        for settings in cell.mirror("mirror/order").snapshots():
            if last < 0:
                writing.start()
            first, second = (int(settings.get(name, "0")[:5]) for name in ("first", "second"))
            assert second <= first <= second + 1 and first >= last
            if first // 40 > last // 40:
                three.transfer()
            last = first
            if second == 149:
                break
        writing.join()


def test_mirror_waits_for_the_watch(monkeypatch: pytest.MonkeyPatch) -> None:
    """After a fail-over, a read may be newer than the events that have arrived."""
    class Library:
        current = False

        def lockd_watch_current(self, _: object) -> bool:
            return self.current

    library = Library()
    monkeypatch.setattr("lockd.files.lib", library)
    monkeypatch.setattr("lockd.files.next_change", lambda *_: None)
    files = Files(None, "conf")  # type: ignore[arg-type]
    files._files["port"] = object()  # type: ignore[assignment]
    files._listed = True
    steps = files.settle(SimpleNamespace(pointer=None), Deadline(10))  # type: ignore[arg-type]
    assert isinstance(next(steps), Pause) and isinstance(next(steps), Pause)
    assert not files.shown
    library.current = True
    with pytest.raises(StopIteration):
        next(steps)
    assert "port" in files.shown


def test_mirror_lists_again_after_a_gap_and_an_outage(endpoints: str) -> None:
    """It must not show the half that it had when the cell went away."""
    with lockd.connect(endpoints) as cell:
        for number in range(5):
            cell.put(f"mirror/gap/{number}", "x")
        mirror = cell.mirror("mirror/gap")
        follower = mirror._follower
        files, watch = follower.files, follower.watch.current
        files._apply(Change(ChangeKind.GAP, "", 0))
        steps = files.settle(watch, Deadline(10))
        next(steps)
        steps.close()
        follower._link.run(files.settle(watch, Deadline(10)))
        assert len(files.shown) == 5


def test_file_that_is_no_text_hurts_only_its_readers(endpoints: str) -> None:
    with lockd.connect(endpoints) as cell:
        cell.put("mirror/binary/logo", b"\xff")
        cell.put("mirror/binary/port", "1")
        for settings in cell.mirror("mirror/binary").snapshots():
            assert settings["port"] == "1" and "logo" in settings and len(settings) == 2
            assert settings.file("logo").content == b"\xff"
            with pytest.raises(lockd.Invalid, match="use .content"):
                settings["logo"]
            break


def test_mirror_that_was_not_awaited_is_no_empty_one(endpoints: str) -> None:
    async def work() -> None:
        async with lockd.aio.connect(endpoints) as cell:
            with pytest.raises(lockd.Invalid, match="use `await cell.mirror"):
                cell.mirror("conf").get("port", "8080")

    asyncio.run(work())


def test_leader_without_a_cell(nowhere: str) -> None:
    def reason() -> str:
        with pytest.raises(lockd.Unavailable) as caught:
            cell.leader("office")
        return str(caught.value)

    with lockd.connect(nowhere, timeout=0.2) as cell:
        wait_for("the error to name the reason", lambda: "Connection refused" in reason())


def test_mirror_follows_rights(cell: Cell) -> None:
    with lockd.connect(cell.endpoints) as client:
        ok(cell.admin("put", "acl/others", "no-such-principal"))
        client.put("mirror/rights/port", "1")
        mirror = client.mirror("mirror/rights")
        ok(cell.admin("acl", "set", "--read", "others", "mirror/rights/port"))
        ok(cell.lockctl("put", "mirror/rights/port", "2"))
        ok(cell.admin("acl", "set", "--read", "users", "mirror/rights/port"))
        wait_for("the mirror to follow", lambda: mirror.snapshot() == {"port": "2"}, 10)


def test_dropped_mirror_ends_its_thread(endpoints: str) -> None:
    with lockd.connect(endpoints) as cell:
        cell.mkdir("mirror/dropped")
        before = threading.active_count()
        for _ in range(5):
            assert cell.mirror("mirror/dropped").snapshot() == {}
        wait_for("the threads to end", lambda: threading.active_count() <= before, 10)


def test_mirror_outlives_the_master(three: Cell) -> None:
    with lockd.connect(three.endpoints) as cell:
        cell.put("mirror/master/port", "1")
        mirror = cell.mirror("mirror/master")
        three.master().kill()
        cell.put("mirror/master/port", "2", timeout=30)
        wait_for("the mirror to follow", lambda: mirror["port"] == "2", 20)
        assert mirror.file("port").generation == 2
        with pytest.raises(KeyError):
            mirror["host"]


def test_mirror_of_nothing_is_empty(endpoints: str) -> None:
    with lockd.connect(endpoints) as cell:
        mirror = cell.mirror("mirror/later")
        assert dict(mirror) == {}
        cell.put("mirror/later/a/b", "here")
        wait_for("the file", lambda: dict(mirror) == {"a/b": "here"}, 10)


def test_asyncio_streams(endpoints: str) -> None:
    async def work() -> None:
        async with lockd.aio.connect(endpoints) as cell:
            await cell.mkdir("streams")
            mirror = await cell.mirror("streams")
            watch = await cell.watch("streams", recursive=True)
            leaders = cell.observe("streams/office")
            assert await leaders.next(timeout=10) is None
            async with cell.elect("streams/office", value="one") as term:
                leader = await leaders.next(timeout=10)
                assert leader is not None and leader.token == term.token
                await term.proclaim("two")
                leader = await cell.leader("streams/office")
                assert leader is not None and leader.value == "two"
            await cell.put("streams/port", "1")
            async for change in watch:
                if change.name == "streams/port":
                    break
            with pytest.raises(asyncio.TimeoutError):
                await watch.next(timeout=0.01)
            await cell.put("streams/port", "1")
            assert (await watch.next(timeout=0)).text == "1"
            async for settings in mirror.snapshots():
                if settings == {"office": "two", "port": "1"}:
                    break
            waiting = asyncio.ensure_future(watch.__anext__())
            await asyncio.sleep(0)
        with pytest.raises(StopAsyncIteration):
            await waiting

    asyncio.run(work())

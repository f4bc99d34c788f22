# SPDX-License-Identifier: Apache-2.0
"""copy() and move()."""

from __future__ import annotations

from typing import Any, Callable, Iterator

import pytest
from harness import protection
from harness.cell import Cell
from shells import become_admin

import lockd
from lockd import calls


def after_the_read(monkeypatch: pytest.MonkeyPatch, action: Callable[[], object]) -> None:
    """Lets another client interfere once, between the read of the source and the commit."""
    get = calls.get

    def interfering(*arguments: Any) -> Any:
        file = yield from get(*arguments)
        monkeypatch.setattr(calls, "get", get)
        action()
        return file

    monkeypatch.setattr(calls, "get", interfering)


@pytest.fixture
def admin(cell: Cell, top: str) -> Iterator[lockd.Cell]:
    """`top`/secret has lists of its own.  All of `top`/team has the list `top`, with the user."""
    with pytest.MonkeyPatch.context() as monkeypatch:
        become_admin(cell, monkeypatch)
        client = lockd.connect(cell.endpoints)
    with client:
        client.add_principals(top, protection.ADMIN, protection.USER)
        client.put(f"{top}/secret", "password")
        client.set_acl(f"{top}/secret", read=top, write=top)
        client.mkdir(f"{top}/team")
        client.set_acl(f"{top}/team", read=top)
        client.put(f"{top}/team/note", "text")
        yield client


def test_copy_and_move(connect: Any, endpoints: str, top: str) -> None:
    cell, a, b, c = connect(endpoints), f"{top}/a", f"{top}/b/b", f"{top}/c"
    cell.put(a, b"\xff", ttl=3600)
    cell.copy(a, b)
    assert cell.get(b).content == b"\xff" and cell.stat(b).ttl == 3600
    for arguments, kind in (((a, f"/ls/test/{a}"), lockd.Invalid), ((top, c), lockd.Invalid),
                            ((a, f"{top}/"), lockd.Invalid), ((a, f"{top}/b"), lockd.Invalid),
                            ((c, f"{top}/d"), lockd.NotFound), ((a, b), lockd.Exists)):
        with pytest.raises(kind):
            cell.move(*arguments, overwrite=False)
    cell.move(a, c)
    assert not cell.exists(a) and cell.stat(c).ttl == 3600
    cell.move(c, f"{top}/new/")
    assert [entry.name for entry in cell.list(top, recursive=True)] == ["b", "b/b", "new", "new/c"]
    cell.put(a, "for good")
    cell.copy(a, b)
    assert cell.stat(b).ttl is None


def test_a_move_loses_no_write(endpoints: str, top: str, monkeypatch: pytest.MonkeyPatch) -> None:
    with lockd.connect(endpoints) as cell, lockd.connect(endpoints) as other:
        cell.put(f"{top}/a", "old")
        after_the_read(monkeypatch, lambda: other.put(f"{top}/a", "new"))
        cell.move(f"{top}/a", f"{top}/b")
        assert cell.get(f"{top}/b").text == "new"


def test_a_holder_moves_the_file_of_its_lock(endpoints: str, top: str) -> None:
    with lockd.connect(endpoints) as cell, cell.lock(f"{top}/a") as held:
        cell.move(f"{top}/a", f"{top}/b", if_lock=held)
        assert held.lost.is_set() and cell.exists(f"{top}/b")


@pytest.mark.parametrize("late", [False, True])
def test_an_ephemeral_file_is_no_target(endpoints: str, top: str, late: bool,
                                        monkeypatch: pytest.MonkeyPatch) -> None:
    with lockd.connect(endpoints) as cell, lockd.connect(endpoints) as other:
        cell.put(f"{top}/a", "data")
        if late:
            after_the_read(monkeypatch, lambda: other.register(f"{top}/b"))
        else:
            other.register(f"{top}/b")
        with pytest.raises(lockd.Invalid, match="would vanish"):
            cell.move(f"{top}/a", f"{top}/b")
        assert cell.get(f"{top}/a").text == "data"


def test_a_secret_stays_one(admin: lockd.Cell, top: str) -> None:
    own, usual = admin.acl(f"{top}/secret"), admin.acl(top)
    admin.copy(f"{top}/secret", f"{top}/new/copy")
    assert admin.acl(f"{top}/new/copy") == lockd.Acl(top, usual.write, usual.change)
    admin.move(f"{top}/secret", f"{top}/moved")
    assert admin.acl(f"{top}/moved") == own
    admin.put(f"{top}/public", "")
    for call in (admin.copy, admin.move):
        with pytest.raises(lockd.Denied, match="has a different list"):
            call(f"{top}/moved", f"{top}/public")
    admin.move(f"{top}/moved", f"{top}/new/copy")
    assert admin.get(f"{top}/public").text == "" and not admin.exists(f"{top}/moved")


def test_only_a_move_keeps_inherited_lists(admin: lockd.Cell, top: str) -> None:
    admin.copy(f"{top}/team/note", f"{top}/copy")
    admin.move(f"{top}/team/note", f"{top}/moved")
    assert admin.acl(f"{top}/copy") == admin.acl(top)
    assert admin.acl(f"{top}/moved") == admin.acl(f"{top}/team")


def test_a_user_who_may_not_change_access(connect: Any, endpoints: str, admin: lockd.Cell, top: str,
                                          caplog: pytest.LogCaptureFixture) -> None:
    user = connect(endpoints)
    for call in (user.copy, user.move):
        with pytest.raises(lockd.Denied, match="lists of its own"):
            call(f"{top}/secret", f"{top}/new/file")
    assert user.exists(f"{top}/secret") and not user.exists(f"{top}/new")
    user.move(f"{top}/team/note", f"{top}/moved")
    assert admin.acl(f"{top}/moved") == admin.acl(top) and "may not change access" in caplog.text

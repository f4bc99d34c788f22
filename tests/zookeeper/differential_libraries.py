# SPDX-License-Identifier: Apache-2.0
"""differential_libraries.py -- what a client library carries from one connection to the next.

That is its passwords, its watches, and the last zxid that it has seen.  Libraries differ in the
replies from which they take that zxid, and in how they begin a connection.
"""

from __future__ import annotations

import dataclasses
from typing import NamedTuple

from differential_steps import Call, call
from harness import zookeeper as zk

PING, AUTH, EXISTS = zk.ping().code, zk.add_auth("", "").code, zk.exists("").code
ADD_WATCH, REMOVE_WATCHES = zk.add_watch("").code, zk.remove_watches("").code
SET_WATCHES = (zk.set_watches(0).code, zk.set_watches(0, persistent=()).code)

DATA, MISSING, CHILDREN, PERSISTENT, RECURSIVE = LISTS = range(5)  # As in setWatches2.
SET_BY_READ = {EXISTS: DATA, zk.get_data("").code: DATA, zk.get_children("").code: CHILDREN,
               zk.get_children2("").code: CHILDREN}
ENDED_BY_EVENT = {zk.CREATED: [DATA, MISSING], zk.CHANGED: [DATA, MISSING],
                  zk.CHILDREN_CHANGED: [CHILDREN], zk.DELETED: [DATA, MISSING, CHILDREN]}
REMOVED_BY_KIND = {zk.DATA_WATCH: [DATA, MISSING], zk.CHILD_WATCH: [CHILDREN],
                   zk.PERSISTENT_WATCH: [PERSISTENT], zk.RECURSIVE_WATCH: [RECURSIVE],
                   zk.ANY_WATCH: list(LISTS)}


class Habits(NamedTuple):
    ignores: tuple[int, ...]  # It takes no zxid from the replies to these requests.
    awaits_auth: bool = False  # Before it makes its setWatches.  Neither has a fixed xid.
    watches_first: bool = False


HABITS = (  # One for each client.
    Habits(ignores=(PING, AUTH)),  # Java
    Habits(ignores=(PING,), awaits_auth=True),  # Go
    Habits(ignores=(PING, AUTH, *SET_WATCHES)),  # C
    Habits(ignores=(), watches_first=True),  # What else the protocol allows.
)


class Library:
    """The client's side of one session."""

    def __init__(self, habits: Habits) -> None:
        self.habits, self.zxid = habits, 0
        self.passwords: dict[str, Call] = {}
        self.watches: set[tuple[int, str]] = set()  # Each is in one of LISTS.

    def on_event(self, event: zk.Event) -> None:
        self.watches -= {(kind, event.path) for kind in ENDED_BY_EVENT[event.kind]}

    def on_reply(self, sent: Call, reply: zk.Reply) -> None:
        code, arguments = sent.request.code, zk.Reader(sent.request.body)
        if reply.zxid > 0 and code not in self.habits.ignores:
            self.zxid = reply.zxid
        if reply.error != zk.OK and (code, reply.error) != (EXISTS, zk.NO_NODE):
            return
        if code == AUTH:
            self.passwords[sent.text] = sent
        elif code in SET_BY_READ and sent.request.body[-1]:
            kind = SET_BY_READ[code] if reply.error == zk.OK else MISSING
            self.watches.add((kind, arguments.text() or "/"))
        elif code == ADD_WATCH:
            path = arguments.text() or "/"
            self.watches.add((RECURSIVE if arguments.number() else PERSISTENT, path))
        elif code == REMOVE_WATCHES:
            path = arguments.text() or "/"
            self.watches -= {(kind, path) for kind in REMOVED_BY_KIND[arguments.number()]}

    def pretend(self, zxid: int, lists: list[list[str]]) -> None:
        """Replaces the watches, as if the client had set these and had then left at `zxid`."""
        self.zxid = zxid
        self.watches = {(kind, path) for kind, paths in enumerate(lists) for path in paths}

    def auth_calls(self) -> list[Call]:
        return [self._as_sent(each) for each in self.passwords.values()]

    def watch_calls(self, batch: int) -> list[Call]:
        """With at most `batch` watches in each.  setWatches2 is used only where it is needed."""
        watches, calls = sorted(self.watches), []
        for at in range(0, len(watches), batch):
            lists = [[path for its, path in watches[at:at + batch] if its == kind]
                     for kind in LISTS]
            lists = lists if any(lists[PERSISTENT:]) else lists[:PERSISTENT]
            calls.append(self._as_sent(call(zk.set_watches, self.zxid, *lists)))
        return calls

    def first_calls(self, batch: int) -> list[Call]:
        """What a library that doesn't wait sends on a new connection."""
        auth, watches = self.auth_calls(), self.watch_calls(batch)
        return watches + auth if self.habits.watches_first else auth + watches

    def _as_sent(self, each: Call) -> Call:
        request = each.request._replace(xid=None) if self.habits.awaits_auth else each.request
        return dataclasses.replace(each, request=request, older=request)

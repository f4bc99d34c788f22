# SPDX-License-Identifier: Apache-2.0
"""differential_steps.py -- the requests that differential.py sends to both servers.

lockd behaves like ZooKeeper 3.9.4, but Debian 12 has 3.8.0.  These are all the differences that
concern a client, and how the steps deal with them.  The process tests check the rest of each.
Debian 13's release 3.9.3 gets the same requests as 3.8.0.

    In 3.9.4                                  Here
    ----------------------------------------  ---------------------------------------------------
    `exists` needs the right to read.         On a guarded tree, 3.8.0 gets getData instead.
    An event needs the right to read.         A guarded tree has no watches, and in other trees
                                              everyone may read every node.
    A session can have one-shot, persistent   A session uses only one of the modes for a path.
    and recursive watches on the same path.
    checkWatches and removeWatches have a     3.8.0 gets the kind "any" instead.
    kind for each of the last two modes.
    checkWatches ignores the watches of       Only lockd gets it, just before a removeWatches,
    other sessions.                           and must return the same error for both.
    create2 in a multi returns a stat.        Only the paths are compared.
    An event has a zxid.                      The zxid must match a change on the same server.

A multi has no null ACL.  3.9.3 calls that malformed, while 3.8.0 and lockd report an invalid ACL.

Both servers delete an emptied container whenever they choose.  So a container here either never
gets a child, or keeps one.  For the same reason, a time to live is at least a day.
"""

from __future__ import annotations

import dataclasses
import functools
import random
from typing import Any, Callable, Iterator

from harness import zookeeper as zk

SUPER = "super:secret"
USERS = ("ann:1", "bob:2", "ann:other", "zoë:a:b", "nobody")
SOURCES = ("127.0.0.1", "127.0.0.2", "127.0.1.3", "127.0.0.1")  # One for each client.
DAY_MS, TTL_MS_MAX = 86_400_000, (1 << 40) - 1
WRITES = (zk.create, zk.create2, zk.create_container, zk.create_ttl, zk.delete, zk.set_data,
          zk.set_acl)

NAMES = ("a", "b", "c", "a.b", "ü €", "n" * 300)
BAD_ENDS = ("/", "//a", "/.", "/..", "/./a", "/a\0", "/\x01", "/\x7f", "/\x9f", "/\ue000",
            "/\ufff0", "/\U0001f600")
IDS = (("world", "anyone"), ("world", "anyone"), ("auth", ""), ("ip", "127.0.0.1"),
       ("ip", "127.0.0.0/24"), ("ip", "127.0.1.77/23"), ("ip", "0.0.0.0/0"), ("ip", "10.0.0.0/8"),
       *(("digest", zk.digest(user)) for user in USERS[:4]))
BAD_IDS = (("world", "someone"), ("digest", "ann"), ("digest", "a:b:c"), ("digest", "ann:"),
           ("ip", "127.0.0"), ("ip", "127.0.0.256"), ("ip", "127.0.0.1/33"), ("ip", "host"),
           ("ip", "127.0.0.1/"), ("super", ""), ("unknown", "x"), ("", ""))


@dataclasses.dataclass
class Call:
    """A request, and what stands in for it on 3.8.0."""

    text: str
    request: zk.Request
    older: zk.Request
    adapt: Callable[[Any], Any] = lambda value: value  # For the value that `older` returns.
    adapt_newer: Callable[[Any], Any] = lambda value: value
    probe: zk.Request | None = None  # Precedes `request`, and must get the same error.
    writes: bool = False  # It changes the tree if it succeeds.


def call(function: Callable[..., zk.Request], *arguments: Any) -> Call:
    def shown(argument: Any) -> str:
        if isinstance(argument, bytes) and len(argument) > 8:
            return f"<{len(argument)} bytes>"
        return repr(argument).replace(NAMES[-1], "n...n")

    request = function(*arguments)
    return Call(f"{function.__name__}({', '.join(map(shown, arguments))})", request, request,
                writes=function in WRITES)


def several(function: Callable[..., zk.Request], *parts: Call) -> Call:
    """A multi or a multi_read."""

    def without_stats(results: list[tuple[int, Any]]) -> list[tuple[int, Any]]:
        return [(error, value[0] if isinstance(value, tuple) and part.text.startswith("create2")
                 else value) for part, (error, value) in zip(parts, results, strict=True)]

    request = function(*(part.request for part in parts))
    return Call(f"{function.__name__}({', '.join(part.text for part in parts)})", request, request,
                adapt=without_stats, adapt_newer=without_stats,
                writes=any(part.writes for part in parts))


def special_calls() -> Iterator[Call]:
    """What random steps leave out, because it concerns the whole server or is rarely sent."""
    for path in ("/", "/zookeeper", "/zookeeper/quota", "/zookeeper/config"):
        for function in (zk.exists, zk.get_data, zk.get_children2, zk.get_acl, zk.count_descendants,
                         zk.create, zk.delete):
            yield call(function, path)
    yield call(zk.set_data, "/", b"root")
    yield call(zk.create2, "/", b"", zk.OPEN, zk.SEQUENTIAL)
    yield call(zk.create2, "/zookeeper/own")
    yield call(zk.delete, "/zookeeper/own")
    for path in ("a", "a/b"):
        for function in (zk.exists, zk.get_data, zk.get_children, zk.create, zk.delete, zk.sync):
            yield call(function, path)
    for kind in (-1, zk.WITH_TTL, zk.SEQUENTIAL_WITH_TTL, 7):
        yield call(zk.create, "/kind", b"", zk.OPEN, kind)
    for kind in (zk.PERSISTENT, zk.EPHEMERAL, zk.CONTAINER):
        yield call(zk.create_ttl, "/kind", DAY_MS, b"", zk.OPEN, kind)
    yield call(zk.create2, "/large", bytes(range(256)) * 4090)
    yield call(zk.get_data, "/large")
    yield several(zk.multi, *(call(zk.create, "/large/", b"", zk.OPEN, zk.SEQUENTIAL)
                              for _ in range(2000)))
    yield call(zk.get_children2, "/large")
    for depth in range(1, 100):
        yield call(zk.create, "/deep" * depth)
    yield call(zk.create2, "/" + "long" * 2000)
    yield several(zk.multi)
    yield several(zk.multi_read)
    for function in (zk.get_data, zk.get_children2, zk.count_descendants):
        yield call(function, "/")
    yield call(zk.reconfig, "server.1=a:1:2")
    for whole in (zk.get_data("/large"), zk.set_data("/large", b"")):
        yield call(zk.Request, whole.code, whole.body[:-1])


class Chooser:
    """Makes random calls for one tree.  `nodes` is its latest listing, with the stats."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.root = f"/seed-{seed}"
        self.is_guarded = seed % 3 == 0
        self.nodes: dict[str, zk.Stat] = {}
        self.recent = [self.root + "/a"]
        self.modes: dict[tuple[int, str], int] = {}

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def pick(self, *choices: Any) -> Any:
        return self.random.choice(choices)

    # ------------------------------------------------------------ arguments

    def parent(self) -> str:
        return self.pick(self.root, *(path for path in (*self.nodes, *self.recent)
                                      if path.count("/") < 4 and not path.endswith("/box")))

    def new_path(self) -> str:
        self.recent = [*self.recent[-3:], f"{self.parent()}/{self.pick(*NAMES)}"]
        return self.recent[-1]

    def path(self) -> str:
        """A valid path below the root, which often exists."""
        below = [path for path in self.nodes if path != self.root and not path.endswith("/kept")]
        if below and self.chance(0.65):
            return self.pick(*below)
        return self.pick(*self.recent) if self.chance(0.7) else self.new_path()

    def spoiled(self, path: str) -> str:
        return self.parent() + self.pick(*BAD_ENDS) if self.chance(0.04) else path

    def data(self) -> bytes | None:
        if self.chance(0.02):  # Around the sizes at which lockd stores data in pieces.
            return self.random.randbytes(self.pick(4096, 4097, 70_000, 262_144, 262_145))
        return self.pick(None, b"", self.random.randbytes(3), self.random.randbytes(200))

    def version(self, path: str, field: str = "version") -> int:
        right = getattr(self.nodes[path], field) if path in self.nodes else 0
        return self.pick(-1, -1, -1, -1, right, right, right, right + 1, -2)

    def acl(self) -> zk.Acl | None:
        if self.chance(0.4 if self.is_guarded else 0.7):
            return zk.OPEN
        if self.chance(0.05):
            return self.pick(None, ())
        acl = [(self.pick(zk.ALL, zk.ALL, self.random.randrange(32)),
                *self.pick(*(BAD_IDS if self.chance(0.05) else IDS)))
               for _ in range(self.pick(1, 2, 3))]
        acl += acl[:self.chance(0.1)]
        if self.chance(0.05):  # kazoo sends an empty string as null.
            acl = [(zk.ALL, "auth", None)]
        return acl if self.is_guarded else [*acl, (zk.READ, "world", "anyone")]

    def mode(self, client: int, path: str) -> int:
        """The only mode in which the client watches the path; DATA_WATCH stands for one-shot."""
        return self.modes.setdefault((client, path), self.pick(
            zk.DATA_WATCH, zk.DATA_WATCH, zk.DATA_WATCH, zk.PERSISTENT_WATCH, zk.RECURSIVE_WATCH))

    # ---------------------------------------------------------------- calls

    def create(self, in_multi: bool = False) -> Call:
        path, data, acl = self.spoiled(self.new_path()), self.data(), self.acl()
        acl = () if acl is None and in_multi else acl
        if self.chance(0.07):
            return call(zk.create_container, self.parent() + "/box", data, acl)
        if self.chance(0.12):
            ttl_ms = self.pick(*[DAY_MS] * 5, TTL_MS_MAX, TTL_MS_MAX + 1, 0)
            return call(zk.create_ttl, path, ttl_ms, data, acl,
                        self.pick(zk.WITH_TTL, zk.SEQUENTIAL_WITH_TTL))
        kind = self.pick(*[zk.PERSISTENT] * 4, zk.EPHEMERAL, zk.SEQUENTIAL, zk.EPHEMERAL_SEQUENTIAL)
        return call(self.pick(zk.create, zk.create2), path, data, acl, kind)

    def delete(self) -> Call:
        path = self.spoiled(self.path())
        return call(zk.delete, path, self.version(path))

    def set_data(self) -> Call:
        path = self.spoiled(self.path())
        return call(zk.set_data, path, self.data(), self.version(path))

    def check(self) -> Call:
        path = self.spoiled(self.path())
        return call(zk.check, path, self.version(path))

    def set_acl(self) -> Call:
        path = self.spoiled(self.path())
        return call(zk.set_acl, path, self.acl(), self.version(path, "aversion"))

    def multi(self) -> Call:
        if self.chance(0.08):
            path = self.parent() + "/full"
            return several(zk.multi, call(zk.create_container, path),
                           call(zk.create, path + "/kept"))
        create = functools.partial(self.create, in_multi=True)
        while True:
            made = several(zk.multi, *(
                self.pick(create, create, self.delete, self.set_data, self.check)()
                for _ in range(self.pick(1, 2, 2, 3, 5))))
            if len(made.request.body) < 1_000_000:
                return made

    def multi_read(self) -> Call:
        return several(zk.multi_read, *(call(self.pick(zk.get_data, zk.get_children), self.path())
                                        for _ in range(self.pick(1, 2, 3))))

    def read(self, client: int) -> Call:
        function = self.pick(zk.exists, zk.get_data, zk.get_children, zk.get_children2)
        path = self.root if self.chance(0.1) else self.path()
        may_watch = not self.is_guarded and self.mode(client, path) == zk.DATA_WATCH
        watch = may_watch and self.chance(0.7)
        if function is not zk.exists or not self.is_guarded:
            return call(function, path if watch else self.spoiled(path), watch)
        return dataclasses.replace(call(zk.exists, path), older=zk.get_data(path),
                                   adapt=lambda value: value[1])

    def inquire(self) -> Call:
        if self.chance(0.2):
            return call(zk.get_ephemerals, self.pick("/", "", None, self.path(), self.path()[:-1]))
        if self.chance(0.15):
            return call(zk.who_am_i)
        if self.chance(0.15):
            return call(zk.sync, self.path())
        return call(self.pick(zk.get_acl, zk.get_acl, zk.count_descendants),
                    self.spoiled(self.path()))

    def manage_watch(self, client: int) -> Call:
        known = [path for owner, path in self.modes if owner == client]
        path = self.pick(self.root, self.path(), self.path(), *known[-3:])
        mode = self.mode(client, path)
        if mode != zk.DATA_WATCH and self.chance(0.7):
            return call(zk.add_watch, path, mode == zk.RECURSIVE_WATCH)
        if mode == zk.DATA_WATCH:
            kind = older_kind = self.pick(zk.CHILD_WATCH, zk.DATA_WATCH, zk.ANY_WATCH)
        else:
            kind, older_kind = self.pick(mode, zk.ANY_WATCH), zk.ANY_WATCH
        return dataclasses.replace(call(zk.remove_watches, path, kind),
                                   older=zk.remove_watches(path, older_kind),
                                   probe=zk.check_watches(path, kind))

    def any_call(self, client: int) -> Call:
        if self.chance(0.25):
            return self.read(client)
        if not self.is_guarded and self.chance(0.12):
            return self.manage_watch(client)
        grow = [self.create] * (4 if len(self.nodes) < 15 else 1)
        return self.pick(*grow, self.delete, self.delete, self.set_data, self.set_data, self.multi,
                         self.multi, self.set_acl, self.multi_read, self.inquire, self.inquire)()

    def change(self, watched: list[str]) -> list[Call]:
        """Writes that trigger a watch, or that undo each other."""
        path = self.pick(*[path for path in watched if path != self.root] or [self.path()])
        create, delete = call(zk.create, path), call(zk.delete, path)
        child = [call(function, path + "/brief") for function in (zk.create, zk.delete)]
        if path.endswith("/box"):
            return [call(zk.set_data, path, b"")]
        return self.pick([call(zk.set_data, path, b"")], [create], [delete], [delete, create],
                         [create, delete], [several(zk.multi, delete, create)], child)

    def authenticate(self) -> Call:
        if self.chance(0.1):
            return call(zk.add_auth, self.pick("ip", "world", "unknown"), "x")
        return call(zk.add_auth, "digest", SUPER if self.chance(0.05) else self.pick(*USERS))

    def watch_lists(self, client: int) -> list[list[str]]:
        """The arguments of set_watches() after the zxid."""
        paths = [] if self.is_guarded else sorted({self.root, *(self.path() for _ in range(12))})
        modes = [zk.DATA_WATCH] * 3 + [zk.PERSISTENT_WATCH, zk.RECURSIVE_WATCH] * self.chance(0.7)
        return [[path for path in paths if self.mode(client, path) == mode and self.chance(0.6)]
                for mode in modes]

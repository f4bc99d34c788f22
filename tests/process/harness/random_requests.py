# SPDX-License-Identifier: Apache-2.0
"""random_requests.py -- seeded requests of every method, with values at and beyond each limit.

Most values are plausible and come from a small set, so that requests get past the parser and
conflict with each other.  Sessions and tokens are taken from the replies.
"""

import base64
import random
import struct

NUMBERS = (0, 1, 2, 3, 255, 256, 1000, 1001, 60_000, 60_001, 65_535, 65_536, 2**31, 2**32 - 1,
           2**32, 2**53 - 2**40 - 1, 2**53 - 1)
WRONG_TYPES = (None, True, -1, 1.5, 2**53, "", "\0", "x" * 2000, [], {}, [[1, 2]], [{}])
TOPS = ("a", "b", "c", "d")
LONGEST_PATH = "a/" + "/".join(["\"" * 255] * 3) + "/" + "\\" * 254
PATHS = (*TOPS, "a/f", "a/g", "b/f", "c/f", "d/f", "a/f/x", "a/", ".group", "acl/x",
         "acl/credentials/0000000000000001", *(LONGEST_PATH[:2 + 256 * n - 1] for n in (1, 2, 3)),
         LONGEST_PATH, LONGEST_PATH + "x", LONGEST_PATH[:-16], LONGEST_PATH[:-15], "ü" * 127,
         "<&>", "a" + "/a" * 64, "..", "a//f", "\x01" * 2000, "a\0b", "€" * 30_000)
PARAMETERS = {  # Those before the bar are always sent, the others sometimes.
    "node.get": "name | if_instance level cached leader",
    "node.stat": "name | if_instance level cached",
    "node.list": "name | if_instance level after limit",
    "node.get_acl": "name | if_instance level",
    "node.put": "name content | numbered kind if_generation if_instance ttl_ms guard",
    "node.create": "name kind | numbered content ttl_ms sequential guard",
    "node.delete": "name | numbered if_generation if_instance guard",
    "node.set_acl": "name | numbered read write change if_generation if_instance guard",
    "node.open": "name numbered creation | handle if_instance",
    "node.close": "name numbered if_instance | handle",
    "node.txn": "then | numbered if else home sessions",
    "session.open": "| lease_ms label cache",
    "session.keepalive": "session |",
    "session.close": "numbered |",
    "session.bind": "numbered | binding",
    "session.list": "| session_id name principal limit sessions_page",
    "session.end": "session_id |",
    "lock.acquire": "name numbered create | mode wait_ms places lock_delay_ms handle if_instance",
    "lock.release": "name numbered token | handle",
    "lock.cancel": "numbered cancel |",
    "lock.list": "| name skip limit if_instance page",
    "lock.check": "sequencer |",
    "watch.add": "watches |",
    "watch.remove": "removed |",
    "cache.begin": "session |",
    "cache.ack": "session number |",
    "member.add": "member address |",
    "member.remove": "member |",
    "member.promote": "member |",
    "cell.transfer": "| to",
    "cell.backup": "snapshot | max_level",
    "cell.status": "|",
    "cell.overview": "| limit quotas_after",
    "cell.configure": "setting |",
    "client.identify": "| credential",
    "client.forward": "|",
    "group.take": "ticket |",
    "group.order": "order |",
    "group.query": "order |",
    "group.relay": "message |",
    "znode.order": "order |",
    "znode.query": "order |",
}
RARE = ("session.close", "session.end", "member.add", "cell.transfer", "client.identify",
        "node.set_acl")
FREQUENT = ("node.put", "node.create", "node.txn", "lock.acquire")


def encoded(data):
    return base64.b64encode(data).decode()


def sized(data):
    return struct.pack(">I", len(data)) + data


class Requests:
    """The requests of one client.  `cells`: the ids of the cells, its own first.  `address` is
    one of the test's own on which nothing listens; members and maps name no other host."""

    def __init__(self, seed, cells, address):
        self.random = random.Random(seed)
        self.cells = cells
        self.address = address
        self.replicas = (0, 50, 51, 65_535, 65_536)  # To add and to remove.
        self.lists = ("", "", "admins", "x", "\"" * 64)
        self.sessions = ["0" * 15 + "1-" + "0" * 32]
        self.sequencers = ["/ls/local/a/f:exclusive:1"]
        self.revision = 1
        self.cell_id = "1" * 16
        self.request = 0
        self.snapshot = {}  # The last piece of a backup.
        self.forges = False  # Orders and messages have the id of the cell, so they take effect.

    def learn(self, result):
        if "session" in result:
            self.sessions = [*self.sessions[-1:], result["session"]]
        if "sequencer" in result:
            self.sequencers = [*self.sequencers[-3:], result["sequencer"]]
        if "checksum" in result and "at" in result:
            self.snapshot = result
        self.cell_id = result.get("cell_id", self.cell_id)
        self.revision = result.get("revision", self.revision)

    def next(self, method=None):
        """Returns a method, by default a random one, and its parameters."""
        weights = [1 if m in RARE else 20 if m in FREQUENT else 5 for m in PARAMETERS]
        method = method or self.random.choices(list(PARAMETERS), weights)[0]
        params = self.parameters(method)
        if params and self.chance(20):
            params[self.pick(*params)] = self.pick(*WRONG_TYPES)
        return method, params

    def parameters(self, method, without=()):
        always, sometimes = (part.split() for part in PARAMETERS[method].split("|"))
        params = {}
        for word in always + [word for word in sometimes if self.chance(2 if word == "numbered"
                                                                        else 5)]:
            if word not in without:
                params.update(self.members(word))
        return params

    # ------------------------------------------------------------ values

    def pick(self, *values):
        return self.random.choice(values)

    def chance(self, one_in):
        return self.random.randrange(one_in) == 0

    def number(self):
        return self.pick(*NUMBERS) if self.chance(4) else self.pick(1, 1, 2, 3, self.revision)

    def name(self):
        if self.chance(12):
            return self.pick("", "/ls", "/ls/", "/ls/local", "/ls/local/", "/ls/prod", "/ls/x/a",
                             "/ls/" + "c" * 300 + "/a", "\x02" * 3000)
        return "/ls/local/" + self.pick(*(PATHS if self.chance(3) else PATHS[:9]))

    def session(self):
        return self.pick(*self.sessions)

    def content(self):
        size = self.pick(4096, 100_000, 262_144, 262_145) if self.chance(60) else self.pick(0, 1, 9)
        if self.chance(4):
            return {"content_base64": encoded(self.random.randbytes(size))}
        return {"content": self.pick("x", "\"", "list x\n")[:size] * min(size, 262_145)}

    def sequencer(self):
        if self.chance(3):
            return f"{self.name()}:{self.pick('shared', 'exclusive')}:{self.number()}"
        return self.pick(*self.sequencers)

    def numbered(self):
        """Numbers are often used again, for another request."""
        self.request += 1
        request = max(1, self.request - self.pick(0, 0, 0, 0, 1, 2, 5))
        members = {"session": self.session(),
                   "request": self.number() if self.chance(30) else request}
        if self.chance(8):
            floor = max(0, request - self.pick(0, 3, 20, 100))
            members["ack"] = [floor, *([floor + 2 * n, floor + 2 * n]
                                       for n in range(1, self.pick(1, 2, 9, 40)))]
        return members

    def level(self):
        return self.pick({"level": "lease"}, {"level": "stale", "max_age_ms": self.number()},
                         {"level": "sequential", "min_revision": self.number(), "wait_ms": 5})

    def condition(self):
        if self.chance(4):
            return self.pick({"held": self.sequencer()}, {"lock": self.name()})
        return {"name": self.name(),
                **self.pick({"exists": self.chance(2)}, {"locked": self.chance(2)}, self.content(),
                            {"generation": self.number()}, {"instance": self.number()})}

    def operations(self):
        def operation():
            op = self.pick("put", "put", "create", "delete", "set_acl", "get")
            omitted = ("numbered", "level", "cached", "leader")
            return {"op": op, **self.parameters(f"node.{op}", omitted)}

        if self.chance(40):
            return [operation()] * self.pick(64, 127, 128, 129)
        return [operation() for _ in range(self.pick(1, 1, 2, 3))]

    def watch(self):
        options = {"scope": self.pick("node", "children", "subtree"), "from": self.number(),
                   "kinds": [self.pick("content", "child", "acl", "lock", "delete", "conflict")],
                   "if_instance": self.number(), "content": True, "old_content": True,
                   "each": True, "cursor": self.cursor()}
        return {"watch": self.number(), "name": self.name(),
                **{name: value for name, value in options.items() if self.chance(3)}}

    def cursor(self):
        """Empty, or at any place in this cell's history."""
        index = self.pick(0, 1, 2, 500, 2**32 - 1)
        return self.pick("", f"{self.cell_id}{self.number():016x}{index:016x}")

    def setting(self):
        quota = {"nodes": self.number(), "bytes": self.number()}
        return self.pick({"history_bytes": self.pick(2**20, 2**30)}, {"name": self.name()},
                         {"name": self.name(), **quota}, {"principal": "\"" * 64, **quota})

    def piece(self):
        """Mostly a made-up position in a snapshot that is open."""
        if not self.snapshot or self.chance(4):
            return {}
        size = self.pick(0, 1, 17, len(self.snapshot.get("next", "")) // 2, 24, 32, 64)
        at = bytes(self.pick(0, 0, 0, 1, 2, 255) for _ in range(size)).hex()
        return {"slot": self.snapshot["slot"], "at": self.snapshot.get("next", at)
                if self.chance(4) else at}

    def cell(self, usual):
        return self.pick(0, 1, *self.cells) if self.chance(8) else usual if self.forges else 1

    def order(self):
        """As group_order_encode() writes it."""
        step, other = self.random.randrange(21), self.cells[-1]
        group = (f"group prod\nepoch {self.number()}\ncell east {self.cells[0]:016x} 1 "
                 f"{self.pick(self.address, self.address + ',', '[::1', ',')}\n")
        data = self.pick(b"", group.encode(), struct.pack(">QB", other, 1) + b"a", bytes(99))
        return struct.pack(">BB6QB", 1, step, self.cell(self.cells[0]), self.cell(other),
                           *(self.number() for _ in range(4)), self.pick(0, 0, 1, 3)) + sized(
            self.pick(*TOPS, *TOPS, "", "acl", "a/f", "\x01" * 255).encode()) + sized(data)

    def message(self):
        """As twophase_message_encode() writes it.  The share deletes one name."""
        sender, name = self.cell(self.cells[-1]), self.name().removeprefix("/ls/local/").encode()
        share = bytes([0, 1, 0, 3]) + sized(name) + b"\xff" * 16 + b"\0"
        return struct.pack(">BBB13Q", 1, self.random.randrange(13), self.pick(0, 1), sender,
                           self.cell(self.cells[0]), sender,
                           *(self.number() for _ in range(10))) + self.pick(
            b"\0\0", b"\x40" + b"\x01" * 64 + b"\x80" + b"\xff" * 128) + sized(
            self.pick(b"", share, share, bytes(40)))

    def members(self, word):
        """The members of "params" for a word of PARAMETERS."""
        several = {
            "content": self.content, "numbered": self.numbered, "level": self.level,
            "setting": self.setting, "snapshot": self.piece,
            "cached": lambda: {"cache": True, "session": self.session()},
            "guard": lambda: self.pick({"if_held": self.sequencer()}, {"if_lock": self.name()}),
            "creation": lambda: self.pick({}, {"create": "directory", "ephemeral": True},
                                          {"create": "file", "ephemeral": self.chance(2)}),
            "binding": lambda: {"cell": f"{self.pick(*self.cells):016x}",
                                "partner": f"{self.number():016x}"},
            "page": lambda: {"after": self.number()},
            "sessions_page": lambda: {"after": f"{self.number():016x}"},
            "removed": lambda: {"watches": [self.number()]},
            "member": lambda: {"replica": self.pick(*self.replicas)},
            "order": lambda: {"content_base64": encoded(self.order())},
            "message": lambda: {"content_base64": encoded(self.message())},
        }
        return several[word]() if word in several else {word: self.value(word)}

    def value(self, word):
        choices = {
            "kind": ("file", "directory"), "mode": ("exclusive", "shared"), "cache": (True,),
            "leader": (True,),
            "sequential": (True,), "create": (True, True, False), "wait_ms": (0, 1, 20, 2**31),
            "ttl_ms": (0, 999, 1000, 2**38), "lease_ms": (999, 1000, 2000, 60_000),
            "lock_delay_ms": (0, 10, 60_000), "after": ("", "a", "x" * 255, "x" * 256, "\0"),
            "label": ("", "\"" * 128, "€" * 42, "<\x7f"), "max_level": (1, 3, 8, 9, 2**32),
            "address": (self.address, self.address, self.address.rpartition(":")[0] + ":0"),
            "credential": ("x", f"lockd_{'0' * 16}_{'0' * 64}"), "ticket": ("0" * 15 + "1" * 17,),
            "principal": ("root", "tester", "\"" * 64, ""),
            **dict.fromkeys(("read", "write", "change"), self.lists),
        }
        makers = {
            "name": self.name, "home": self.name, "sequencer": self.sequencer,
            "then": self.operations, "else": self.operations,
            "session": self.session,
            "session_id": lambda: self.session()[:16],
            "sessions": lambda: [{"cell": f"{self.cells[-1]:016x}", "session": self.session()}],
            "if": lambda: [self.condition() for _ in range(self.pick(1, 2))],
            "watches": lambda: [self.watch() for _ in range(self.pick(1, 1, 3))],
            "token": lambda: int(self.pick(*self.sequencers).rpartition(":")[2]),
            "cancel": lambda: max(1, self.request - self.pick(1, 2, 3)),
        }
        return self.pick(*choices[word]) if word in choices else makers.get(word, self.number)()

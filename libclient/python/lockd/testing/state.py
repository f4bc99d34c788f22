# SPDX-License-Identifier: Apache-2.0
"""Speaks the protocol with a temporary cell, to record its state and bring it back.

The package's client isn't used for that: it would have a session of its own, and doesn't reach the
local socket, where no access list of a test applies.
"""

from __future__ import annotations

import json
import os
import socket
from typing import Any, Dict, Iterator, List, NamedTuple, Optional, Set, Union

from lockd.errors import Unavailable

PATIENCE = 60.0  # Seconds for each step.  Only a broken cell takes that long.
ROOT = "/ls/local"

Json = Dict[str, Any]


class Connection:
    """To a port on loopback, or to a Unix socket by its path."""

    def __init__(self, address: Union[int, str]) -> None:
        with socket.socket(socket.AF_INET if isinstance(address, int) else socket.AF_UNIX) as link:
            link.settimeout(PATIENCE)
            if isinstance(address, int):
                link.connect(("127.0.0.1", address))
            else:
                folder, name = os.path.split(address)
                descriptor = os.open(folder, os.O_PATH)
                try:  # The path itself may exceed the 107 bytes of a socket's address.
                    link.connect(f"/proc/self/fd/{descriptor}/{name}")
                finally:
                    os.close(descriptor)
            self._stream = link.makefile("rwb")

    def __enter__(self) -> Connection:
        return self

    def __exit__(self, *_: object) -> None:
        self._stream.close()

    def call(self, method: str, *tolerated: str, **params: object) -> Any:
        """The result, or None after one of the `tolerated` errors.  Raises Unavailable."""
        request = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
        self._stream.write(json.dumps(request).encode() + b"\n")
        self._stream.flush()
        line = self._stream.readline()
        if not line:
            raise ConnectionResetError(f"no reply to {method}")
        reply = json.loads(line)
        error = reply.get("error")
        if error is not None and error["data"]["code"] not in tolerated:
            raise Unavailable(f"the temporary cell has refused {method}: {error['message']}")
        return reply.get("result")

    def listing(self, method: str, member: str, **params: object) -> Iterator[Json]:
        """The elements of all pages."""
        while True:
            page = self.call(method, "no_node", **params) or {member: [], "more": False}
            yield from page[member]
            if not page["more"]:
                return
            params["after"] = page.get("next") or page[member][-1]["name"]


class Node(NamedTuple):
    stat: Json
    content: Optional[Json]  # As parameters of node.put.  None: a directory without content.


class State:
    """The nodes of a cell at the start of a test."""

    def __init__(self, master: Connection, previous: Optional[State]) -> None:
        """Reads only the files that have changed since the `previous` state."""
        self._revision = master.call("cell.status")["revision"]
        self._nodes: Dict[str, Node] = {}
        for name, stat in _walk(master).items():
            known = previous._nodes.get(name) if previous is not None else None
            if known is not None and known.stat == stat:
                self._nodes[name] = known
                continue
            file = master.call("node.get", "no_node", name=name) if stat["generation"] else None
            content = file and {key: file[key] for key in file if key.startswith("content")}
            self._nodes[name] = Node(stat, content)

    def new_holders(self, master: Connection) -> Set[str]:
        """The sessions that have acquired a lock since, or wait for such a lock."""
        return {claim["session"] for lock in master.listing("lock.list", "locks")
                if any(claim.get("token", 0) > self._revision for claim in lock["claims"])
                for claim in lock["claims"]}

    def restore(self, master: Connection) -> List[str]:
        """Deletes new nodes, and writes those that were changed or deleted.  Returns the names."""
        now, names = _walk(master), []
        for name in sorted(now, reverse=True):  # Children come before their directory.
            if name not in self._nodes or self._nodes[name].stat["kind"] != now[name]["kind"]:
                # A program that outlives the test may be at work there.
                master.call("node.delete", "no_node", "locked", "not_empty", name=name)
                names.append(name)
        for name, (stat, content) in sorted(self._nodes.items()):
            if stat.get("ephemeral") or now.get(name, {}).get("revision") == stat["revision"]:
                continue
            if content is not None:
                master.call("node.put", "no_node", name=name, kind=stat["kind"], **content)
            else:
                master.call("node.create", "no_node", "exists", name=name, kind=stat["kind"])
            names.append(name)
        return names


def _walk(master: Connection) -> Dict[str, Json]:
    """The stat of each node below the root."""
    stats: Dict[str, Json] = {}
    directories: List[str] = [ROOT]
    while directories:
        directory = directories.pop()
        for entry in master.listing("node.list", "entries", name=directory):
            name = f"{directory}/{entry['name']}"
            stats[name] = entry["stat"]
            if entry["stat"]["kind"] == "directory":
                directories.append(name)
    return stats

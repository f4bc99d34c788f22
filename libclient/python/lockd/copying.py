# SPDX-License-Identifier: Apache-2.0
"""Copies and moves a file, by the rules of `lockctl cp` and `mv`.  See core.py for steps.

The cell has no such commands.  So a call reads both files, and commits a transaction on the
condition that they are still what it has read.  If they aren't, it begins again.
"""

from __future__ import annotations

import dataclasses
import logging
import math
from dataclasses import dataclass
from typing import Dict, List, Optional

from lockd import acl, calls, writes
from lockd._native import lib
from lockd.core import Deadline, Owned, Steps, log
from lockd.errors import Conflict, Denied, Exists, Invalid, NotFound
from lockd.grant import Guard
from lockd.names import LOCAL, full_name, path_in_cell
from lockd.operations import Delete, If, Operation, Put, SetAcl

Lists = Dict[str, str]  # The name of the access list for each right.  Empty: they can't be read.


def move(client: Owned, source: str, target: str, overwrite: bool, guard: Guard,
         timeout: Optional[float]) -> Steps[None]:
    return copy(client, source, target, overwrite, guard, timeout, moves=True)


def copy(client: Owned, source: str, target: str, overwrite: bool, guard: Guard,
         timeout: Optional[float], moves: bool = False) -> Steps[None]:
    deadline = Deadline(timeout)
    path, target_path = path_in_cell(full_name(source)), path_in_cell(full_name(target))
    if target.endswith("/"):
        target += path.decode().rpartition("/")[2]
        target_path = path_in_cell(full_name(target))
    if path == target_path:
        raise Invalid(f"{source}: the source and the target are the same file")
    copying = _Copying(client, source, target, overwrite, guard, deadline, moves, moves)
    while not (yield from copying.attempt()):
        if deadline.left == 0:
            raise Conflict(f"{source}: nothing was done, because other clients keep changing it or "
                           "the target; try again later")


@dataclass
class _Copying:
    client: Owned
    source: str
    target: str
    overwrite: bool
    guard: Guard
    deadline: Deadline
    moves: bool
    keeps_inherited: bool  # A new target also gets the lists that the source has inherited.

    def attempt(self) -> Steps[bool]:
        """False: nothing was done, and another attempt may succeed."""
        when = yield from self._check_target()
        is_new = any(condition.exists is False for condition in when)
        inherited = yield from self._nearest_lists(self.source, skips_node=True)
        at_target = yield from self._nearest_lists(self.target, skips_node=is_new)

        # The source is read last, so that its writers have the least time to interfere.
        stat = yield from calls.stat(self.client, self.source, self.deadline.left)
        if stat.directory:
            raise Invalid(f"{self.source or LOCAL}: it is a directory; pass each of its files, "
                          "which list(recursive=True) returns")
        if self.moves and stat.ephemeral:
            raise Invalid(f"{self.source}: an ephemeral file can't be moved; use copy()")
        own = dataclasses.asdict((yield from acl.acl(self.client, self.source, self.deadline.left)))
        file = yield from calls.get(self.client, self.source, "linearizable", None,
                                    self.deadline.left)
        when += [If(self.source, instance=stat.instance),
                 If(self.source, generation=stat.generation)]

        kept = self._lists_to_keep(own, inherited, at_target, is_new)
        # The delete comes first, so that a move needs no room in a quota.
        then: List[Operation] = [Delete(self.source, if_lock=self.guard)] if self.moves else []
        then.append(Put(self.target, file.content, None if self.overwrite else 0,
                        None if self.moves else self.guard, stat.ttl or math.inf))
        if kept:
            then.append(SetAcl(self.target, kept.get("read"), kept.get("write"),
                               kept.get("change")))
        outcome = yield from writes.execute(self.client, writes.Command(then, when), self.deadline)
        if outcome.rc == lib.LOCKD_E_DENIED and isinstance(outcome.refused, SetAcl):
            if not any(name == inherited.get(right) for right, name in kept.items()):
                raise Denied(f"{self.target}: the source has access lists of its own, and you may "
                             "not set them here; to write the content without them, use put()")
            self.keeps_inherited = False
            return False
        done = outcome.committed().succeeded
        if done and self.moves and not self.keeps_inherited:
            log(logging.WARNING, "%s has the access lists of its new directory, because this "
                "client may not change access there", self.target)
        return done

    def _check_target(self) -> Steps[List[If]]:
        """Returns the conditions under which the target is still as it was checked."""
        try:
            stat = yield from calls.stat(self.client, self.target, self.deadline.left)
        except NotFound:
            return [If(self.target, exists=False)]
        except Denied:  # A file that may not be read can perhaps be written.
            return []
        if stat.directory:
            raise Invalid(f"{self.target or LOCAL}: it is a directory; end the name with a slash "
                          "to put the file into it")
        if not self.overwrite:
            raise Exists(f"{self.target}: it exists; choose another name, or pass overwrite=True")
        if stat.ephemeral:
            raise Invalid(f"{self.target}: it is ephemeral, so the content would vanish with it; "
                          "choose another name")
        return [If(self.target, instance=stat.instance)]

    def _nearest_lists(self, name: str, skips_node: bool) -> Steps[Lists]:
        """The node's lists or, if it is missing or skipped, those that a new node would inherit."""
        path = full_name(name)
        while True:
            if not skips_node:
                try:
                    found = yield from acl.acl(self.client, path.decode(), self.deadline.left)
                    return dataclasses.asdict(found)
                except Denied:
                    return {}
                except NotFound:
                    pass
            if not path_in_cell(path):
                return {}
            path, skips_node = path.rpartition(b"/")[0], False

    def _lists_to_keep(self, own: Lists, inherited: Lists, at_target: Lists, is_new: bool) -> Lists:
        """The lists to give the target, so that a secret stays one.  A new file takes all lists of
        a moved source, and from a copied source a restriction of reads that isn't inherited.  Any
        other target keeps its lists, and is refused if it lacks such a restriction."""
        missing = {right: name for right, name in own.items() if name != at_target.get(right)}
        if not (is_new and self.keeps_inherited):
            missing = {right: name for right, name in missing.items()
                       if name != inherited.get(right)}
        if is_new and self.moves:
            return missing
        if not missing.get("read"):
            return {}
        if not is_new:
            raise Denied(f"{self.target}: only the list {own['read']} may read the source, but the "
                         "target has a different list or doesn't show it; to write the content "
                         "anyway, use put()")
        return {"read": own["read"]}

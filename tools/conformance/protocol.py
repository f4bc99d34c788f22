# SPDX-License-Identifier: Apache-2.0
"""protocol.py -- reads requests and writes answers as docs/reference/protocol/ describes them.

This is the part of the protocol that a client needs to hold a lock, to watch, and to work in a
group.  Like a replica, it refuses whatever the page doesn't allow, by name.
"""

from __future__ import annotations

import dataclasses
import json
import re
from typing import Any, Callable, NoReturn

LINE_MAX = 768 * 1024
NUMBER_MAX = 2**53 - 1
LEASE_MS = (1000, 60000)

Members = dict[str, Any]

# data.code: JSON-RPC's code and the usual message.
ERRORS = {
    "parse_error": (-32700, "the line is not valid JSON"),
    "invalid_request": (-32600, "the line is not a JSON-RPC 2.0 request"),
    "method_not_found": (-32601, "there is no such method"),
    "invalid_params": (-32602, "a parameter is missing or wrong"),
    "not_master": (-32000, "this replica is not the master"),
    "unavailable": (-32000, "no master is known here; an election may be under way; it was not "
                            "executed, try again"),
    "overloaded": (-32000, "too much is waiting, or a limit of the cell is reached; not executed"),
    "unknown_outcome": (-32000, "it may or may not have been executed"),
    "session_expired": (-32000, "the session has ended"),
    "denied": (-32000, "not allowed"),
    "bad_name": (-32000, "the name is not valid: a full name looks like /ls/local/a/b, and has no "
                         "control character and no component that is empty, . or .."),
    "conflict": (-32000, "this session and handle hold or await the lock already"),
    "locked": (-32000, "the lock is held"),
    "not_held": (-32000, "the lock is not held with this token"),
    "cancelled": (-32000, "the request was cancelled before it was granted"),
    "no_node": (-32000, "there is no such node"),
    "not_possible": (-32000, 'this cell is in no group; send the ticket to the cell that "moved" '
                             "has named"),
    "moved": (-32000, "another cell of the group has this name; not executed"),
    "paused": (-32000, "the name can't be used for a moment; not executed"),
    "added_later": (-32000, "an error that a later version has added; not executed"),
}


def _retry(code: str, data: Members) -> str:
    if code in ("not_master", "unavailable", "paused"):
        return "same"
    if code in ("unknown_outcome", "overloaded"):
        return "no" if "index" in data and "retry_ms" not in data else "same"
    return "new" if code == "moved" else "no"


def _advice(code: str, data: Members) -> Members:
    """The members that tell a client how to continue, as in libclient/shared/wire/retry.c."""
    retry = data.get("retry", _retry(code, data))
    flags = {"reconnect": code in ("not_master", "unavailable"),
             "maybe_executed": code == "unknown_outcome",
             "final": "index" in data and retry != "same" and
             code not in ("denied", "session_expired", "unknown_outcome")}
    return {"retry": retry, **{name: True for name, is_set in flags.items() if is_set}}


class Refused(Exception):
    """A request is answered with an error; `data` has its members besides the code."""

    def __init__(self, code: str, message: str = "", **data: object) -> None:
        super().__init__(message or ERRORS[code][1])
        self.code = code
        self.data = data

    def members(self) -> Members:
        data: Members = {"code": self.code, **self.data, **_advice(self.code, self.data)}
        return {"error": {"code": ERRORS[self.code][0], "message": str(self), "data": data}}


@dataclasses.dataclass
class Request:
    """`arrived` and `answered` are set by the replica that serves it."""

    id: object
    method: str
    params: Members
    arrived: float = 0.0
    answered: bool = False


# ------------------------------------------------------------------ parameters

Check = Callable[[object], bool]


def _is_number(low: int, high: int = NUMBER_MAX) -> Check:
    return lambda value: type(value) is int and low <= value <= high


def _is_ack(value: object) -> bool:
    """[floor, [first, last], ...], ascending."""
    if not isinstance(value, list) or not value or len(value) > 17 or not ANY_NUMBER(value[0]):
        return False
    above: int = value[0]
    for pair in value[1:]:
        if not isinstance(pair, list) or len(pair) != 2 or not all(map(ANY_NUMBER, pair)):
            return False
        if not above < pair[0] <= pair[1]:
            return False
        above = pair[1]
    return True


def _matches(pattern: str) -> Check:
    return lambda value: isinstance(value, str) and re.fullmatch(pattern, value) is not None


def _is_label(value: object) -> bool:
    return _matches(r"[^\x00-\x1f]*")(value) and len(str(value).encode()) <= 128


def _is_list(check: Check, length_max: int) -> Check:
    return lambda value: isinstance(value, list) and 0 < len(value) <= length_max and \
        all(map(check, value))


ANY_NUMBER = _is_number(0)
POSITIVE = _is_number(1)

# What each parameter must be: a check, and its description for the refusal.
PARAMETERS: dict[str, tuple[Check, str]] = {
    "session": (_matches("[0-9a-f]{16}-[0-9a-f]{32}"),
                "what session.open gave: 16 and 32 hexadecimal digits with a hyphen between"),
    "request": (POSITIVE, "an integer from 1 to 2^53 - 1"),
    "cancel": (POSITIVE, "an integer from 1 to 2^53 - 1"),
    "ack": (_is_ack, "[floor, [first, last], ...]"),
    "name": (_matches("(?s:.*)"), "a string"),
    "lease_ms": (_is_number(*LEASE_MS), "an integer from 1000 to 60000"),
    "label": (_is_label, "a string of at most 128 bytes without control characters"),
    **dict.fromkeys(("cache", "create", "ephemeral", "parents", "at_root", "content",
                     "old_content", "each"),
                    (lambda value: isinstance(value, bool), "true or false")),
    "mode": (_matches("exclusive|shared"), '"exclusive" or "shared"'),
    "wait_ms": (_is_number(0, 2**32 - 1), "an integer from 0, which is a try, to 4294967295; "
                                          "leave it out to wait forever"),
    "lock_delay_ms": (_is_number(0, 60000), "an integer from 0 to 60000"),
    "handle": (ANY_NUMBER, "an integer from 0 to 2^53 - 1"),
    "if_instance": (ANY_NUMBER, "an integer from 0 to 2^53 - 1"),
    "token": (ANY_NUMBER, "an integer from 0 to 2^53 - 1"),
    "sequencer": (_matches(r"/.+:(exclusive|shared):[0-9]{1,20}"),
                  "what lock.acquire gave: NAME:MODE:TOKEN"),
    "limit": (POSITIVE, "an integer from 1 to 2^53 - 1"),
    "level": (_matches("linearizable|lease|sequential|stale"), "a read level"),
    **dict.fromkeys(("cell", "partner"), (_matches("[0-9a-f]{16}"), "16 hexadecimal digits")),
    "ticket": (_matches("[0-9a-f]{32}"), 'the 32 hexadecimal digits from a "moved" error'),
    "watches": (_is_list(lambda _: True, 1000), "a list of 1 to 1000 watches"),
    "watch": (POSITIVE, "an integer from 1 to 2^53 - 1"),
    "scope": (_matches("node|children|subtree"), '"node", "children" or "subtree"'),
    "kinds": (_is_list(_matches("content|child|delete|acl|lock|conflict"), 6), "a list of kinds"),
    "from": (ANY_NUMBER, "an integer from 0 to 2^53 - 1"),
    "cursor": (_matches("|[0-9a-f]{48}"), "empty, or a cursor that the cell has sent"),
}

# The parameters that each method needs, and those that it may have.
METHODS = {
    "session.open": ("", "lease_ms label cache"),
    "session.keepalive": ("session", ""),
    "session.close": ("session request", "ack at_root"),
    "session.bind": ("session request", "ack at_root cell partner"),
    "lock.acquire": ("name session request", "ack at_root mode wait_ms create ephemeral parents "
                                             "lock_delay_ms handle if_instance"),
    "lock.release": ("name session request token", "ack at_root handle"),
    "lock.cancel": ("session request cancel", "ack at_root"),
    "lock.check": ("sequencer", ""),
    "lock.list": ("name", "limit if_instance"),
    "node.get": ("name", "session level"),
    "node.stat": ("name", "session level"),
    "watch.add": ("watches", ""),
    "watch.remove": ("watches", ""),
    "group.take": ("ticket", ""),
    "cell.status": ("", ""),
    "client.identify": ("", ""),
    "client.forward": ("", ""),
}
WATCH = ("watch name", "scope kinds from cursor if_instance content old_content each")


def _check_params(method: str, params: Members) -> None:
    _check_members(method, METHODS[method], params)
    if ("cell" in params) != ("partner" in params):
        raise Refused("invalid_params",
                      '"cell" and "partner" go together; leave both out to end the binding')
    for watch in params.get("watches", ()):
        if method == "watch.add" and isinstance(watch, dict):
            _check_members("a watch", WATCH, watch)
        elif method == "watch.add" or not POSITIVE(watch):
            raise Refused("invalid_params",
                          '"watches" has objects in watch.add, and numbers in watch.remove')


def _check_members(owner: str, allowed: tuple[str, str], params: Members) -> None:
    needed, optional = (names.split() for names in allowed)
    for name, value in params.items():
        if name not in needed + optional:
            raise Refused("invalid_params", f'{owner} has no parameter "{name}"')
        check, wanted = PARAMETERS[name]
        if not check(value):
            raise Refused("invalid_params", f'"{name}" must be {wanted}')
    for name in needed:
        if name not in params:
            raise Refused("invalid_params", f'{owner} needs the parameter "{name}"')


# -------------------------------------------------------------------- messages

def _once(pairs: list[tuple[str, object]]) -> Members:
    members = dict(pairs)
    if len(members) < len(pairs):
        raise ValueError("a name occurs twice")
    return members


def _no_constant(word: str) -> NoReturn:
    raise ValueError(f"{word} is not JSON")


def read_json(line: bytes) -> object:
    """Raises ValueError for what a replica doesn't accept either."""
    value = json.loads(line.decode("utf-8"), object_pairs_hook=_once, parse_constant=_no_constant)
    json.dumps(value, ensure_ascii=False, allow_nan=False).encode()  # Lone surrogates, 1e999.
    return value


def request_id(line: bytes) -> object:
    """The id of a line that may be no request; None if it has no valid one."""
    try:
        message = read_json(line)
    except (ValueError, RecursionError):
        return None
    found = message.get("id") if isinstance(message, dict) else None
    return found if isinstance(found, (str, int, float)) and type(found) is not bool else None


def read_request(line: bytes) -> Request:
    """Raises Refused."""
    try:
        message = read_json(line)
    except (ValueError, RecursionError) as error:
        raise Refused("parse_error", f"the line is not valid JSON: {error}") from error
    if not isinstance(message, dict):
        raise Refused("invalid_request")
    if "id" not in message:
        raise Refused("invalid_request", 'there is no "id": notifications are not served, because '
                                         "they have no reply")
    for name in message:
        if name not in ("jsonrpc", "id", "method", "params"):
            raise Refused("invalid_request", f'a request has no member "{name}"')
    if message.get("jsonrpc") != "2.0":
        raise Refused("invalid_request", '"jsonrpc" must be "2.0"')
    method, params = message.get("method"), message.get("params", {})
    if not isinstance(method, str):
        raise Refused("invalid_request", '"method" must be a string')
    if method not in METHODS:
        raise Refused("method_not_found", f'there is no method "{method}" in this scripted cell')
    if not isinstance(params, dict):
        raise Refused("invalid_params", '"params" must be an object: parameters are passed by name')
    _check_params(method, params)
    return Request(message["id"], method, params)


def add_members(body: Members) -> Members:
    """What a later version may add to any object of an answer."""
    return {"added_later": {"lease_ms": 1, "list": [None, 1.5, "\u20ac"]}, **body}


def answer_line(number: object, members: Members, later: bool = False) -> bytes:
    """`members` has "result" or "error".  With `later`, objects have unknown members, and the
    order is another one."""
    head = {"jsonrpc": "2.0", "id": number}
    message = {**head, **members}
    if later:
        message = add_members({name: add_members(body) for name, body in members.items()})
        message.update(head)
    return _line(message)


def notification_line(method: str, params: Members) -> bytes:
    return _line({"jsonrpc": "2.0", "method": method, "params": params})


def _line(message: Members) -> bytes:
    return json.dumps(message, ensure_ascii=False, separators=(",", ":")).encode() + b"\n"

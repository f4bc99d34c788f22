# SPDX-License-Identifier: Apache-2.0
"""The parsers in Python get damaged input, and raise only the errors that they document.

LOCKD_TEST_SEEDS=1-50 runs more seeds."""

from __future__ import annotations

import contextlib
import datetime
import os
import pathlib
import random
import sys
import types
from typing import Iterator

from lockd import grant, jobs, names
from lockd.errors import Invalid

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "tools" / "conformance"))

import protocol

FIRST, _, LAST = os.environ.get("LOCKD_TEST_SEEDS", "1").partition("-")
PIECES = [b"[" * 5000, b"9" * 5000, b"\\ud800", b"\xff", b"\0", b"null", b"[]", b"{}", b"1e999",
          b'"', b"/", b":", b"-", b"\xd9\xa3", b"0001", b"+23:59"]


def damaged(*samples: bytes) -> Iterator[bytes]:
    for seed in range(int(FIRST), int(LAST or FIRST) + 1):
        draw = random.Random(seed)
        for _ in range(3000):
            data = draw.choice(samples)
            for _ in range(draw.randint(1, 3)):
                at = draw.randint(0, len(data))
                piece = draw.choice([draw.choice(PIECES), draw.randbytes(1), b""])
                data = data[:at] + piece + data[at + draw.choice([0, 0, 1, 4, 30]):]
            yield data


def test_mark_of_a_job() -> None:
    now = datetime.datetime(2026, 1, 31, tzinfo=datetime.timezone.utc)
    done = 0
    for content in damaged(b'{"started": "2026-01-31T00:00:00.000+00:00", "by": "host:1"}'):
        with contextlib.suppress(Invalid):
            done += jobs.is_done(types.SimpleNamespace(name="job", content=content), 60, now)
    assert done > 0


def test_names() -> None:
    for data in damaged(b"conf/port", b"/ls/prod/a/"):
        with contextlib.suppress(Invalid):
            full = names.full_name(data.decode(errors="surrogateescape"))
            assert full.startswith(b"/ls") and b"\0" not in full and not full.endswith(b"/")


def test_sequencer_as_guard() -> None:
    session = types.SimpleNamespace(by_token={}, by_user={}, by_requester={})
    for data in damaged(b"/ls/prod/a:exclusive:17"):
        with contextlib.suppress(Invalid):
            assert grant._own_lock(session, b"a", data.decode(errors="surrogateescape")) is None


def test_requests_to_the_scripted_cell() -> None:
    accepted = 0
    for line in damaged(
            b'{"jsonrpc":"2.0","id":"a","method":"session.open","params":{"label":"abcdef"}}',
            b'{"jsonrpc":"2.0","id":1,"method":"session.close","params":{"request":3,'
            b'"ack":[0,[2,2]],"session":"' + b"0" * 16 + b"-" + b"0" * 32 + b'"}}',
            b'{"jsonrpc":"2.0","id":2,"method":"lock.check",'
            b'"params":{"sequencer":"/ls/a/b:shared:17"}}'):
        try:
            request = protocol.read_request(line)
        except protocol.Refused as refusal:
            answer = protocol.answer_line(protocol.request_id(line), refusal.members())
        else:
            accepted += 1
            answer = protocol.answer_line(request.id, {"result": request.params})
            assert int(request.params.get("sequencer", ":0").rpartition(":")[2]) >= 0
        assert protocol.read_json(answer)["jsonrpc"] == "2.0"
    assert accepted > 0

# SPDX-License-Identifier: Apache-2.0
"""The module in C: liblockd's functions can be called from Python."""

from __future__ import annotations

import os
import pathlib
import re

from lockd._native import ffi, lib

ROOT = pathlib.Path(__file__).resolve().parents[2]


def test_version_is_that_of_the_tree() -> None:
    version = re.search(r"^ *version: '(.*?)'", (ROOT / "meson.build").read_text(), re.MULTILINE)
    assert version is not None
    assert ffi.string(lib.lockd_version()).decode() == version[1]


def test_get_returns_what_was_put(endpoints: str) -> None:
    texts = {"endpoints": endpoints, "ca": os.environ["LOCKD_CA"], "cert": os.environ["LOCKD_CERT"],
             "key": os.environ["LOCKD_KEY"], "credential": os.environ["LOCKD_CREDENTIAL_FILE"]}
    members = {name: ffi.new("char[]", text.encode()) for name, text in texts.items()}
    options = ffi.new("struct lockd_client_options *",
                      {"size": ffi.sizeof("struct lockd_client_options"), **members})
    client = ffi.new("struct lockd_client **")
    answer = ffi.new("struct lockd_answer **")
    assert lib.lockd_client_new(options, client) == lib.LOCKD_OK
    try:
        assert lib.lockd_client_start(client[0]) == lib.LOCKD_OK
        name = b"/ls/local/native"
        assert lib.lockd_put(client[0], ffi.NULL, name, b"a\0b", 3, lib.LOCKD_ANY, 10000,
                             ffi.NULL) == lib.LOCKD_OK
        assert lib.lockd_get(client[0], name, ffi.NULL, 10000, answer) == lib.LOCKD_OK
        assert ffi.buffer(answer[0].content, answer[0].content_size)[:] == b"a\0b"
    finally:
        lib.lockd_answer_free(answer[0])
        lib.lockd_client_free(client[0])

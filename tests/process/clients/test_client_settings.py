# SPDX-License-Identifier: Apache-2.0
"""The clients for Go, Java and Node accept the settings that lockctl does, and explain bad ones."""

from __future__ import annotations

import pathlib

from harness.cell import STEADY, shared_cell
from harness.certificates import Authority
from harness.drivers import LANGUAGES, SHORT_TIMEOUT_MS, Driver, connected, fails
from harness.tap import case, main

FILES = ("LOCKD_CA", "LOCKD_CERT", "LOCKD_KEY", "LOCKD_CREDENTIAL_FILE")


def refused(language, variables, code, words, lease_ms=12000, timeout_ms=60000):
    """With the long timeout, the case fails unless the error comes at once."""
    with Driver(language, variables) as ask:
        request = ask.begin("connect", lease_ms=lease_ms, timeout_ms=timeout_ms)
        fails(request, code, words)
        assert "lockd_7e57" not in str(request.reply.exception())


def bad_settings(language):
    with shared_cell(**STEADY) as cell:
        good = {**cell.identity(), "LOCKD_ENDPOINTS": cell.endpoints}
        secret = pathlib.Path(good["LOCKD_CREDENTIAL_FILE"]).read_text().strip()
        wrong = cell.folder / "wrong.credential"
        wrong.write_text(secret[:-1] + "0")
        foreign = Authority()
        foreign.client("stranger")
        stranger = foreign.files("client-stranger")
        for changes, code, words in (
                ({"LOCKD_ENDPOINTS": "http://a:1"}, "invalid_params", '"http://a:1" isn'),
                ({"LOCKD_ENDPOINTS": "a:70000"}, "invalid_params", "HOST:PORT"),
                ({"LOCKD_KEY": ""}, "invalid_params", "both LOCKD_CERT and LOCKD_KEY"),
                ({"LOCKD_CA": ""}, "invalid_params", "also set LOCKD_CA"),
                ({"LOCKD_CA": good["LOCKD_KEY"]}, "invalid_params", "no certificate in PEM"),
                ({"LOCKD_KEY": good["LOCKD_CA"]}, "invalid_params", "LOCKD_KEY"),
                ({"LOCKD_CREDENTIAL_FILE": secret}, "invalid_params", "can't read the file"),
                ({"LOCKD_CREDENTIAL_FILE": good["LOCKD_CA"]}, "invalid_params", "one credential"),
                ({"LOCKD_CREDENTIAL_FILE": str(wrong)}, "denied", "credential"),
                ({"LOCKD_CA": stranger["ca"]}, "denied", "cert"),
                ({"LOCKD_TLS_NAME": "elsewhere"}, "denied", "elsewhere"),
                ({"LOCKD_CERT": stranger["cert"], "LOCKD_KEY": stranger["key"]}, "denied", ""),
                (dict.fromkeys(FILES, ""), "denied", "TLS")):
            refused(language, {**good, **changes}, code, words)
        refused(language, good, "invalid_params", "60", lease_ms=61000)
        refused(language, {"LOCKD_ENDPOINTS": f"{cell.host}:1"}, "unavailable", f"{cell.host}:1",
                timeout_ms=SHORT_TIMEOUT_MS)


def saved_elsewhere(language):
    with shared_cell(**STEADY) as cell:
        variables = {"LOCKD_TLS_NAME": "localhost", "LOCKD_ONLY_GIVEN": " Yes",
                     "LOCKD_ENDPOINTS": f" {cell.host}:1, {cell.followers()[0].client} ,"}
        for name, encoding in zip(FILES, ("utf-8-sig", "utf-16", "utf-8", "utf-16")):
            text = pathlib.Path(cell.identity()[name]).read_text()
            text = f"# Gr\u00fc\u00dfe\n\n{text}\n"
            (cell.folder / name).write_text(text, encoding, newline="\r\n")
            variables[name] = str(cell.folder / name)
        with connected(language, cell, **variables) as ask:
            assert ask("lock", name=language)["token"]


for each in LANGUAGES:
    case(f"{each}: bad settings get a clear error at once", 90)(lambda x=each: bad_settings(x))
    case(f"{each}: files saved on Windows work, and a follower forwards the client")(
        lambda x=each: saved_elsewhere(x))

main()

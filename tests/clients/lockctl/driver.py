# SPDX-License-Identifier: Apache-2.0
"""Lets tests use lockctl like a library; tests/process/harness/drivers.py has the protocol.

The first argument is the program.  A lock is a `lockctl lock` whose command waits for its input.
"""

from __future__ import annotations

import base64
import json
import os
import subprocess
import sys
import threading
from typing import Any

CODES = {64: "invalid_params", 65: "conflict", 69: "unavailable", 73: "unknown_outcome",
         75: "locked", 77: "denied", 79: "not_held"}
Object = dict[str, Any]

settings: Object = {}
holders: dict[int, subprocess.Popen[str]] = {}
commands: dict[int, str] = {}  # The process ids.
printing = threading.Lock()


class Refused(Exception):
    """Has the exit status and the message."""


def send(line: Object) -> None:
    with printing:
        print(json.dumps(line), flush=True)


def run(*words: str, content: bytes = b"") -> bytes:
    done = subprocess.run([sys.argv[1], "--timeout", f"{settings['timeout_ms']}ms", *words],
                          input=content, capture_output=True, check=False)
    if done.returncode != 0:
        raise Refused(done.returncode, done.stderr.decode())
    return done.stdout


def lock(request: Object) -> Object:
    wait = request.get("wait_ms")
    holder = subprocess.Popen(
        ["setpriv", "--pdeathsig", "KILL", sys.argv[1], "--timeout", f"{settings['timeout_ms']}ms",
         "lock", "--parents", "--lease", f"{settings['lease_ms']}ms",
         *([] if wait is None else ["--timeout", f"{wait}ms"]), request["name"],
         "-c", "echo $LOCKD_TOKEN $LOCKD_SEQUENCER $$; exec cat"],
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    assert holder.stdout is not None
    if not (grant := holder.stdout.readline().split()):
        message = holder.communicate()[1]
        raise Refused(holder.returncode, message)
    holders[request["id"]], commands[request["id"]] = holder, grant[2]
    return {"token": int(grant[0]), "sequencer": grant[1]}


def accepted_misuses(name: str) -> list[str]:
    accepted = []
    guard = f"/ls/local/{name}:exclusive:1"
    for options in (["--if-held", guard], ["--if-lock", ""], ["--if-generation", ""], ["--ttl", ""],
                    ["--ttl", "0.0001"], ["--timeout", ""], ["--guard", guard],
                    ["--if-generation=7", "--if-generation=0"]):
        try:
            run("put", "--parents", name, "x", *options)
            accepted.append(" ".join(options))
        except Refused:
            pass
    return accepted


def execute(request: Object) -> Object:
    op, name = request["op"], request.get("name", "")
    if op == "connect":
        settings.update(request)
        run("stat", "/ls/local")
    elif op == "lock":
        return lock(request)
    elif op == "valid":
        return {"valid": os.path.exists(f"/proc/{commands[request['of']]}")}
    elif op == "put":
        guard = ["--if-lock", request["guard"]] if "guard" in request else []
        run("put", "--parents", *guard, name, "-", content=base64.b64decode(request["content"]))
    elif op == "get":
        return {"text": run("get", name).decode()}
    elif op == "habit":
        return {"faults": accepted_misuses(name)}
    return {}


def answer(request: Object) -> None:
    try:
        send({"id": request["id"], "result": execute(request)})
    except Refused as error:
        send({"id": request["id"], "error": CODES.get(error.args[0], "failed"),
              "message": error.args[1]})
    # The holder ends with this thread, so that it can't outlast a driver that is killed.
    if request["id"] in holders and holders[request["id"]].wait() == 79:
        send({"lost": request["id"]})


for line in sys.stdin:
    threading.Thread(target=answer, args=(json.loads(line),), daemon=True).start()
for each in holders.values():
    each.terminate()
    each.wait()

# SPDX-License-Identifier: Apache-2.0
"""Lets tests use the Python package; tests/process/harness/drivers.py has the protocol."""

import base64
import json
import sys
import threading

import habits
import lockd

CODES = ((lockd.OutcomeUnknown, "unknown_outcome"), (lockd.LockLost, "not_held"),
         (lockd.NotAcquired, "locked"), (lockd.Unavailable, "unavailable"),
         (lockd.Denied, "denied"))

cell = held = snapshots = None
printing = threading.Lock()


def send(line):
    with printing:
        print(json.dumps(line), flush=True)


def execute(request):
    global cell, held, snapshots
    op, name = request["op"], request.get("name")
    if op == "connect":
        cell = lockd.connect(lease=request["lease_ms"] / 1000, timeout=request["timeout_ms"] / 1000)
    elif op == "lock":
        held = cell.lock(name, timeout=request["wait_ms"] / 1000, places=request.get("places"),
                         shared=request.get("shared", False),
                         on_lost=lambda _: send({"lost": request["id"]})).acquire()
        return {"token": held.token, "sequencer": held.sequencer}
    elif op == "valid":
        return {"valid": not held.lost.is_set()}
    elif op == "put":
        cell.put(name, base64.b64decode(request["content"]),
                 if_lock=held if "guard" in request else None)
    elif op == "get":
        return {"text": cell.get(name).text}
    elif op == "mirror":
        snapshots = cell.mirror(name).snapshots()
    elif op == "next":
        return {"files": {file: base64.b64encode(text.encode()).decode()
                          for file, text in next(snapshots).items()}}
    elif op == "habit":
        return {"faults": list(getattr(habits, request["kind"])(cell, name))}
    else:
        held.release()
    return {}


def answer(request):
    try:
        reply = {"result": execute(request)}
    except lockd.Error as error:
        code = next((code for kind, code in CODES if isinstance(error, kind)), "failed")
        reply = {"error": code, "message": str(error)}
    send({"id": request["id"], **reply})


for line in sys.stdin:
    asked = json.loads(line)
    if asked.get("parallel"):
        threading.Thread(target=answer, args=(asked,)).start()
    else:
        answer(asked)
if cell is not None:
    cell.close()

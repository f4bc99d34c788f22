# SPDX-License-Identifier: Apache-2.0
"""Lets the chaos test use the Python package; tests/process/harness/drivers.py has the protocol."""

import base64
import json
import sys

import lockd

cell = held = None


def execute(request):
    global cell, held
    op, name = request["op"], request.get("name")
    if op == "connect":
        cell = lockd.connect(lease=request["lease_ms"] / 1000, timeout=request["timeout_ms"] / 1000)
    elif op == "lock":
        held = cell.lock(name, timeout=request["wait_ms"] / 1000, places=request.get("places"),
                         shared=request.get("shared", False)).acquire()
        return {"token": held.token}
    elif op == "valid":
        return {"valid": not held.lost.is_set()}
    elif op == "put":
        cell.put(name, base64.b64decode(request["content"]), if_lock=held)
    elif op == "get":
        return {"text": cell.get(name).text}
    else:
        held.release()
    return {}


for line in sys.stdin:
    asked = json.loads(line)
    try:
        reply = {"result": execute(asked)}
    except lockd.Error as error:
        unknown = isinstance(error, lockd.OutcomeUnknown)
        reply = {"error": "unknown_outcome" if unknown else "failed"}
    print(json.dumps({"id": asked["id"], **reply}), flush=True)
cell.close()

# SPDX-License-Identifier: Apache-2.0
"""Which errors of a master the operator's commands retry, and the exit status for the others.

The commands differ in both, and scripts rely on each command's behaviour.
"""

import json
import time

from harness.cell import shared_cell
from harness.line_proxy import LineProxy
from harness.tap import case, main

# A column of the tables below: the method that fails, and the command line.
COMMANDS = {
    "member": ("member.remove", "member remove 1"),
    "set-quota": ("cell.configure", "quota --principal p --nodes 1 --bytes 1"),
    "quota": ("cell.overview", "quota"),
    "whoami": ("client.identify", "whoami"),
    "sessions": ("session.list", "sessions"),
    "end": ("session.end", "sessions end 0123456789abcdef"),
    "znode": ("znode.query", "znode ls /"),
    "group": ("group.query", "group show"),
    "backup": ("group.query", "backup --group {folder}/set"),
}

# The exit status if the first request gets this error.  "lost" closes the connection instead,
# and "-" leaves the combination to the next table.
ONCE = """
                  member set-quota quota whoami sessions end   znode group backup
denied            77     77        77    77     77       77    77    77    77
invalid_params    64     64        1     1      64       64    64    1     65
method_not_found  1      1         1     1      65       1     1     65    65
not_possible      65     65        1     1      65       65    65    retry retry
wrong_kind        65     65        1     1      65       65    65    1     1
no_node           66     66        0     1      66       66    66    1     1
session_expired   66     66        1     1      66       66    66    1     1
bad_name          1      1         1     1      64       1     1     1     1
conflict          1      1         1     1      1        1     1     1     1
overloaded        retry  retry     1     1      75       75    retry retry retry
over_quota        retry  retry     1     1      75       75    retry 75    75
moved             retry  retry     1     1      69       69    69    1     1
paused            retry  retry     1     1      69       69    69    retry retry
unknown_outcome   -      -         1     1      1        1     retry retry retry
lost              -      -         retry retry  retry    retry retry retry retry
"""

# The exit status if all requests get this error until --timeout.
ALWAYS = """
                  member znode backup
overloaded        75     75    69
paused            69     -     69
not_possible      -      -     65
unknown_outcome   73     1     69
lost              73     69    69
"""

DATA = {"over_quota": {"code": "overloaded", "quota": {"name": "/ls/test/d", "nodes": 1,
                                                       "used_nodes": 1, "used_bytes": 0}},
        "moved": {"code": "moved", "cell": "00000000000000ff", "map_epoch": 1}}


class Refuser(LineProxy):
    """Answers the requests for `method` with `errors`, and then repeats the last of them."""

    def __init__(self, replica, method, *errors, delay=0.0):
        super().__init__(replica)
        self.method, self.errors, self.delay = method, errors, delay
        self.count = 0
        self.pending = None  # The id of the request.

    def change(self, line, to_replica):
        message = json.loads(line)
        if to_replica:
            if message["method"] != self.method or "credential" in message.get("params", {}):
                return line
            self.pending = message["id"]
            return line.replace(self.method.encode(), b"no.method")
        if self.pending is None or message.get("id") != self.pending:
            return line
        error = self.errors[min(self.count, len(self.errors) - 1)]
        self.count += 1
        self.pending = None
        time.sleep(self.delay)
        if error == "lost":
            raise ConnectionResetError
        message["error"].update(code=-32000, message="a test refuses it")
        message["error"]["data"].update(DATA.get(error, {"code": error}))
        return json.dumps(message).encode() + b"\n"


def check_table(table, outcome):
    """Compares each entry with outcome(cell, method, arguments, error)."""
    columns, *rows = (line.split() for line in table.strip().splitlines())
    wrong = []
    with shared_cell(count=1) as cell:
        for error, *entries in rows:
            for column, expected in zip(columns, entries, strict=True):
                method, line = COMMANDS[column]
                arguments = line.format(folder=cell.folder).split()
                if expected != "-" and \
                        (found := outcome(cell, method, arguments, error)) != expected:
                    wrong.append(f"{column} with {error}: {found} instead of {expected}")
    assert not wrong, "\n".join(wrong)


@case("each command retries an error, or exits with its own status for it", seconds=120)
def _():
    def outcome(cell, method, arguments, error):
        with Refuser(cell.master(), method, error, "denied") as proxy:
            status = cell.lockctl(*arguments, endpoints=proxy.address).returncode
        if (proxy.count, status) == (2, 77):
            return "retry"
        return str(status) if proxy.count == 1 else f"{status} after {proxy.count} requests"

    check_table(ONCE, outcome)


@case("each command has its own exit status for an error that outlasts --timeout", seconds=120)
def _():
    def outcome(cell, method, arguments, error):
        # With the delay, no retry begins so close to the timeout that it might not be sent.
        with Refuser(cell.master(), method, error, delay=0.6) as proxy:
            done = cell.lockctl("--timeout", "2s", *arguments, endpoints=proxy.address)
        return str(done.returncode) if proxy.count > 0 else "no request"

    check_table(ALWAYS, outcome)


@case("after an unknown outcome, a change is repeated only if the master's status lacks it")
def _():
    with shared_cell(count=1) as cell:
        for error in ("lost", "unknown_outcome"):
            with Refuser(cell.master(), "member.remove", error) as proxy:
                done = cell.lockctl("member", "remove", 2, endpoints=proxy.address)
            assert (done.returncode, proxy.count) == (0, 1), (error, done, proxy.count)
            # The denial of the second request doesn't show that the first had no effect.
            with Refuser(cell.master(), "member.remove", error, "denied") as proxy:
                done = cell.lockctl("--timeout", "2s", "member", "remove", 1,
                                    endpoints=proxy.address)
            assert done.returncode == 73 and proxy.count > 1, (error, done, proxy.count)


main()

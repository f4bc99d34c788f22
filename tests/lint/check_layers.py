#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""check_layers.py -- checks which headers each file includes, and calls within the core.

    check_layers.py [ROOT]

The table below enforces the layers of docs/internals/architecture.md.  For each source of the tree,
the first row that matches its path applies.  A row is a design decision: discuss it before you
relax it.  Prints TAP.
"""

import fnmatch
import graphlib
import pathlib
import re
import sys

import tap

FOLDERS = ("paxos", "lease", "lockd", "libclient", "tools", "tests", "docs")

# The only headers of libc that the pure core may include.
FIVE = {"stdint.h", "stdbool.h", "stddef.h", "string.h", "assert.h"}
SOCKETS = {"sys/socket.h", "netinet/in.h", "netinet/tcp.h", "netdb.h", "arpa/inet.h"}


class Only(set):
    """These system headers and no others."""

    def allows(self, header):
        return header in self


class Except(set):
    """Any system header but these."""

    def allows(self, header):
        return header not in self


SHELL = Except({"sqlite3.h", "jansson.h", "xxhash.h", "liburing.h"})

# What every module of the daemon's shell may use.
DAEMON = ("lockd/os/*", "lockd/config/config.h", "lockd/config/address.h")

# Every file may include these pure helpers without a row that says so, except the files that
# users compile and the pure core.
HELPERS = ("paxos/base/*", "libclient/shared/address/host_port.h")
NO_HELPERS = ("libclient/lockd*.h", "docs/examples/*", "paxos/*", "lease/*", "lockd/core/*")

# No file may include these: paxos/base has the tree's hash table, lists, min_of() and max_of().
REPLACED = {"uthash.h", "utlist.h", "sys/queue.h", "sys/param.h"}

# Only these files use OpenSSL.
OPENSSL = ("libclient/shared/tls/*", "tools/lockctl/commands/cert/*",
           "tools/lockctl/commands/setup/issue.c", "lockd/loop/zookeeper/identities.c", "tests/*")

# paths; headers of this tree that they may include; system headers
TABLE = (
    # The pure core.
    ("paxos/base/hash.c", ["paxos/base/*"], Only(FIVE | {"xxhash.h"})),
    ("paxos/base/hash_table_malloc.h", ["paxos/base/*"], Only({"stdlib.h"})),
    ("paxos/base/*", ["paxos/base/*"], Only(FIVE)),
    ("paxos/describe.c", ["paxos/*"], Only(FIVE | {"stdio.h", "stdarg.h", "inttypes.h"})),
    ("paxos/*", ["paxos/*"], Only(FIVE)),
    ("lease/api/*", ["lease/api/*", "paxos/base/*"], Only(FIVE)),
    ("lease/describe.c", ["lease/*", "paxos/base/*"],
     Only(FIVE | {"stdio.h", "stdarg.h", "inttypes.h"})),
    ("lease/*", ["lease/*", "paxos/base/*"], Only(FIVE)),
    ("lockd/core/*", ["paxos/*", "lease/*", "lockd/core/*", "lockd/store/store.h"], Only(FIVE)),
    # The mover and the steward are pure, except that they use the heap.
    ("lockd/mover/*", ["lockd/mover/*", "lease/api/*", "paxos/base/*"],
     Only(FIVE | {"stdio.h", "stdarg.h", "inttypes.h", "stdlib.h"})),
    ("lockd/steward/*",
     ["lockd/steward/*", "lockd/mover/mover.h", "lockd/core/service.h", "lease/api/*",
      "lease/group/acl_copy.h",
      "lease/group/group.h"], Only(FIVE | {"stdio.h", "stdlib.h"})),

    # The daemon's shell: only one module uses each third-party library.
    ("lockd/store/store.h", ["paxos/*", "lease/*"], Only(FIVE)),
    ("lockd/store/*", ["lockd/store/*", "paxos/*", "lease/*"],
     Except({"ev.h", "jansson.h", "xxhash.h"} | SOCKETS)),
    ("lockd/config/*", ["lockd/config/*", "libclient/shared/nearest.h",
                        "lease/api/*", "lockd/store/store.h", "paxos/*", "lease/types.h",
                        "libclient/shared/address/resolve.h", "libclient/shared/tls/secret.h"],
     Except({"ev.h", "sqlite3.h", "xxhash.h", "pthread.h"})),
    ("lockd/os/uring.c", ["lockd/os/uring.h"],
     Except({"ev.h", "sqlite3.h", "jansson.h", "xxhash.h", "pthread.h"})),
    ("lockd/os/uring*", ["lockd/os/uring.h", "lockd/os/sockets.h"], SHELL),
    ("lockd/os/sockets*", ["lockd/os/uring.h", "lockd/os/sockets.h"], SHELL),
    ("lockd/os/*", [*DAEMON, "paxos/paxos.h", "paxos/base/*", "libclient/shared/clock/*",
                      "libclient/shared/address/resolve.h", "libclient/shared/tls/tls.h"], SHELL),
    ("lockd/gateway/*", ["lockd/gateway/*", "lockd/core/service.h", "lease/*", "paxos/base/*",
                         "libclient/shared/wire/wire.h"],
     Except({"ev.h", "sqlite3.h", "jansson.h", "xxhash.h", "pthread.h"} | SOCKETS)),
    ("lockd/clients/*", ["lockd/clients/*", *DAEMON, "lockd/core/service.h",
                         "libclient/shared/wire/wire.h", "libclient/shared/wire/fields.h",
                         "libclient/shared/tls/tls.h", "libclient/shared/tls/credential.h",
                         "lockd/core/replica/forward.h", "paxos/paxos.h", "lease/znode/protocol.h"], SHELL),
    # To other cells the daemon is a client, with liblockd's engine and driver.
    ("lockd/cells/*",
     ["lockd/cells/*", *DAEMON, "lease/api/*", "paxos/base/*", "libclient/shared/tls/tls.h",
      "libclient/driver/driver.h"],
     Except({"sqlite3.h", "jansson.h", "xxhash.h", "pthread.h"} | SOCKETS)),
    ("lockd/audit/twophase*",
     ["lockd/audit/*", "lease/twophase/twophase.h", "libclient/shared/wire/text.h"],
     Only(FIVE | {"stdio.h"})),
    ("lockd/audit/*",
     ["lockd/audit/*", *DAEMON, "lease/api/*", "libclient/shared/wire/wire.h",
      "libclient/shared/wire/text.h", "libclient/shared/tls/secret.h", "paxos/base/*",
      "lease/znode/protocol.h", "lease/znode/operator.h"],
     Except({"ev.h", "sqlite3.h", "jansson.h", "xxhash.h"} | SOCKETS)),
    # The web console's pages do no I/O.
    ("lockd/http/page/*",
     ["lockd/http/page/*", "libclient/shared/wire/wire.h", "libclient/shared/wire/text.h",
      "libclient/shared/health/health.h", "lockd/metrics/trend.h"],
     Only(FIVE | {"stdio.h", "stdarg.h", "inttypes.h", "time.h"})),
    ("lockd/http/views/*",
     ["lockd/http/views/*", "lockd/http/page/page.h", "lease/api/*", "lease/lease.h",
      "lease/browse.h", "lease/group/group.h", "lease/znode/operator.h", "lockd/core/requests/leader.h",
      "libclient/shared/deadlock/stuck.h", "libclient/shared/health/health.h"],
     Only(FIVE | {"stdio.h", "stdlib.h", "inttypes.h", "jansson.h"})),
    ("lockd/http/*",
     ["lockd/http/*", *DAEMON, "libclient/shared/wire/wire.h", "libclient/shared/tls/tls.h"],
     SHELL),
    ("lockd/metrics/metrics*",
     ["lockd/metrics/*", *DAEMON, "lockd/core/service.h", "lockd/store/writer.h",
      "lockd/core/znode/zookeeper.h", "libclient/shared/tls/tls.h"], SHELL),
    ("lockd/metrics/*", ["lockd/metrics/*", "libclient/shared/wire/wire.h", "paxos/base/*",
                         "paxos/types.h", "lease/api/*", "lease/znode/protocol.h"],
     Except({"ev.h", "sqlite3.h", "jansson.h", "xxhash.h", "pthread.h"} | SOCKETS)),
    ("lockd/peers/*", ["lockd/peers/*", *DAEMON, "lockd/store/store.h", "paxos/*",
                       "lease/*", "libclient/shared/tls/tls.h"], SHELL),
    ("lockd/*", ["lockd/*", "paxos/*", "lease/*", "libclient/shared/clock/pauses.h",
                 "libclient/shared/address/resolve.h", "libclient/shared/tls/credential.h",
                 "libclient/shared/tls/secret.h"], SHELL),

    # The client library depends on nothing else in the tree except lease/api and paxos/base.
    # The engine is pure, except that it uses the heap (docs/internals/client.md).
    ("libclient/lockd.h", [], Only({"stdint.h", "stdbool.h", "stddef.h"})),
    ("libclient/lockd_fence.h", ["libclient/lockd.h"], Only(set())),
    ("libclient/lockd_ev.h", ["libclient/lockd.h"], Only({"ev.h"})),
    ("libclient/lockd_uv.h", ["libclient/lockd.h"], Only({"uv.h"})),
    ("libclient/lockd_sd_event.h", ["libclient/lockd.h"],
     Only({"sys/epoll.h", "systemd/sd-event.h"})),
    ("libclient/shared/nearest.h", [], Only(FIVE)),
    ("libclient/shared/invalid.*", ["libclient/shared/invalid.h", "libclient/lockd.h"],
     Only(FIVE | {"stdio.h"})),
    ("libclient/shared/address/host_port.h", [], Only(FIVE)),
    ("libclient/shared/address/*", ["libclient/shared/address/*"],
     Except({"ev.h", "sqlite3.h", "xxhash.h", "jansson.h"})),
    ("libclient/shared/wire/wire.h",
     ["libclient/shared/wire/names.h", "lease/api/reports.h", "lease/api/request.h"],
     Only(FIVE)),
    ("libclient/shared/wire/*",
     ["libclient/shared/wire/*", "lease/api/operation.h", "libclient/shared/nearest.h"],
     Except({"ev.h", "sqlite3.h", "xxhash.h", "pthread.h"} | SOCKETS)),
    ("libclient/shared/deadlock/*", ["libclient/shared/deadlock/*"], Only(FIVE | {"stdlib.h"})),
    ("libclient/shared/health/*", ["libclient/shared/health/*", "libclient/shared/wire/wire.h"],
     Only(FIVE | {"stdio.h", "stdarg.h", "inttypes.h", "stdlib.h"})),
    (("libclient/engine/*", "libclient/group/*"),
     ["libclient/engine/*", "libclient/group/*", "libclient/shared/wire/wire.h",
      "libclient/shared/health/health.h", "libclient/shared/invalid.h", "libclient/lockd.h",
      "lease/api/*", "paxos/base/*"],
     Only(FIVE | {"stdlib.h"})),
    (("libclient/shared/tls/tls.h", "libclient/shared/tls/credential.h",
      "libclient/shared/tls/secret.h"),
     [],
     Only(FIVE)),
    ("libclient/shared/tls/*", ["libclient/shared/tls/*"],
     Except({"ev.h", "sqlite3.h", "xxhash.h", "jansson.h", "pthread.h", "sys/socket.h"})),
    ("libclient/shared/clock/*", ["libclient/shared/clock/*"],
     Except({"ev.h", "sqlite3.h", "xxhash.h", "jansson.h", "pthread.h"} | SOCKETS)),
    ("libclient/driver/*", ["libclient/driver/*", "libclient/shared/clock/*",
                            "libclient/engine/engine.h", "libclient/shared/tls/tls.h",
                            "libclient/shared/tls/credential.h", "libclient/shared/tls/secret.h",
                            "libclient/shared/address/resolve.h", "libclient/shared/invalid.h",
                            "libclient/lockd.h"],
     Except({"ev.h", "sqlite3.h", "xxhash.h", "jansson.h"})),
    # The Python module uses the library as it is installed.
    ("libclient/python/native/*", ["libclient/python/native/*"],
     Except({"ev.h", "sqlite3.h", "xxhash.h", "jansson.h"} | SOCKETS)),
    # The fence is independent of the client and the protocol.
    ("libclient/fence/file.c", ["libclient/fence/*"],
     Except({"ev.h", "sqlite3.h", "jansson.h", "xxhash.h", "pthread.h"} | SOCKETS)),
    ("libclient/fence/*", ["libclient/fence/*", "libclient/lockd_fence.h",
                           "libclient/shared/invalid.h", "paxos/base/*"],
     Only(FIVE | {"stdlib.h"})),

    # Examples of users' programs: they include only installed headers.
    (("docs/examples/*", "docs/reference/man/man3/examples/*"), ["docs/examples/*"],
     Except({"ev.h", "sqlite3.h", "jansson.h", "xxhash.h"})),

    # The tools are either clients, or read the store of a stopped replica.
    ("tools/lockdump*", ["lockd/store/store.h", "paxos/*", "lease/*"],
     Except({"ev.h", "sqlite3.h", "jansson.h", "pthread.h"} | SOCKETS)),
    # The checkers use the types of commands, results and events, but no code that decides.
    ("tools/check/*", ["tools/check/*", "lease/types.h", "lease/command.h", "lease/lease.h",
                       "paxos/base/*"],
     Except({"ev.h", "sqlite3.h", "pthread.h"} | SOCKETS)),
    ("tools/lockctl/commands/group/*",
     ["tools/lockctl/*", "lease/api/*", "libclient/shared/nearest.h", "libclient/lockd.h",
      "libclient/shared/wire/wire.h", "libclient/shared/tls/credential.h", "paxos/base/*",
      "paxos/types.h", "lockd/mover/mover.h"],
     Except({"ev.h", "sqlite3.h", "xxhash.h", "pthread.h"} | SOCKETS)),
    # They send requests of the protocol through liblockd's raw clients, and open no socket.
    (("tools/lockctl/client/cell*", "tools/lockctl/output/text.h"),
     ["tools/lockctl/*", "libclient/shared/wire/wire.h", "libclient/shared/health/health.h",
      "libclient/driver/raw.h", "libclient/engine/address.h"],
     Except({"ev.h", "sqlite3.h", "jansson.h", "xxhash.h", "pthread.h"} | SOCKETS)),
    ("tools/lockctl/client/survey*",  # It asks each cell of a group on a thread.
     ["tools/lockctl/*", "lease/api/*", "libclient/shared/health/group.h"],
     Except({"ev.h", "sqlite3.h", "jansson.h", "xxhash.h"} | SOCKETS)),
    # They show the replies, which a thread awaits.
    ("tools/lockctl/commands/top/*",
     ["tools/lockctl/*", "libclient/shared/wire/wire.h", "libclient/shared/health/health.h"],
     Except({"ev.h", "sqlite3.h", "xxhash.h"} | SOCKETS)),
    # The JSON output has the protocol's names and its base64.
    ("tools/lockctl/output/json.c", ["tools/lockctl/*", "libclient/shared/wire/text.h"],
     Except({"ev.h", "sqlite3.h", "xxhash.h"} | SOCKETS)),
    # For socket pairs.
    (("tools/lockctl/commands/hold/job*", "tools/lockctl/commands/hold/supervisor*",
      "tools/lockctl/commands/hold/fuse*"),
     ["tools/lockctl/*", "libclient/lockd.h"],
     Except({"ev.h", "sqlite3.h", "jansson.h", "xxhash.h", "pthread.h"})),
    ("tools/lockctl/commands/cert/*",  # Makes certificates; reads no socket.
     ["tools/lockctl/*", "libclient/shared/tls/crl.h", "libclient/shared/tls/secret.h",
      "libclient/shared/tls/tls.h"],
     Except({"ev.h", "sqlite3.h", "jansson.h", "xxhash.h", "pthread.h", "sys/socket.h"})),
    ("tools/lockctl/commands/setup/*",  # Parses addresses; reads no socket.
     ["tools/lockctl/*", "libclient/shared/tls/tls.h"],
     Except({"ev.h", "sqlite3.h", "xxhash.h", "pthread.h", "sys/socket.h"})),
    # A backup consists of the store's rows, and is loaded once to verify it.
    ("tools/lockctl/commands/backup/file*",
     ["tools/lockctl/commands/backup/*", "tools/lockctl/os/new_file.h", "lease/lease.h",
      "lease/api/group_map.h", "lease/group/backup.h", "lease/node_key.h", "lease/znode/znode.h",
      "paxos/base/*", "paxos/types.h", "lockd/store/backup.h", "lockd/store/store.h"],
     Except({"ev.h", "jansson.h", "xxhash.h", "pthread.h"} | SOCKETS)),
    ("tools/lockctl/commands/backup/group.c", ["tools/lockctl/*", "lockd/mover/cut.h"],
     Except({"ev.h", "sqlite3.h", "xxhash.h", "pthread.h"} | SOCKETS)),
    # Copies of directories compare contents by the cell's checksums, and check names as it does.
    ("tools/lockctl/commands/tree/*",
     ["tools/lockctl/*", "libclient/lockd.h", "lease/command.h", "paxos/base/hash.h"],
     Except({"ev.h", "sqlite3.h", "jansson.h"} | SOCKETS)),
    ("tools/lockctl/commands/znode/*",  # An import connects to ZooKeeper.
     ["tools/lockctl/*", "lease/znode/operator.h", "libclient/shared/address/*",
      "libclient/shared/tls/tls.h", "paxos/base/*"],
     Except({"ev.h", "sqlite3.h", "xxhash.h", "pthread.h"})),
    # The lists of grants on long names are named by a hash.
    ("tools/lockctl/commands/acl/*", ["tools/lockctl/*", "libclient/lockd.h", "paxos/base/hash.h"],
     Except({"ev.h", "sqlite3.h"} | SOCKETS)),
    ("tools/lockbench/cell*", ["tools/lockbench/*"],  # It sends cell.status to each replica.
     Except({"ev.h", "sqlite3.h", "xxhash.h", "pthread.h"})),
    ("tools/dev/manual/openrpc.c", ["libclient/shared/wire/*"],
     Only({"assert.h", "jansson.h", "stdio.h", "stdlib.h"})),
    (("tools/lockctl/*", "tools/lockbench/*"),
     ["libclient/shared/deadlock/stuck.h",
      "tools/lockctl/*", "tools/lockbench/*", "libclient/lockd.h", "libclient/lockd_fence.h",
      "libclient/shared/clock/steady.h", "libclient/shared/tls/credential.h",
      "libclient/shared/nearest.h", "lease/api/group_map.h", "libclient/shared/tls/secret.h",
      "libclient/driver/raw.h"],
     Except({"ev.h", "sqlite3.h", "xxhash.h"} | SOCKETS)),

    # Tests may include everything; nothing else may include tests.
    ("tests/*", [folder + "/*" for folder in FOLDERS], Except()),
)

# Installed headers, the Python module and examples include headers by names relative to their own
# folder.
BESIDE = ("libclient/lockd*.h", "libclient/python/native/*", "docs/examples/*")

# The folders of the core, from the bottom up; see docs/internals/service.md.  Those on one floor
# may use each other.  "" stands for the files at the top.
CORE = "lockd/core/"
FLOORS = (("base",), ("access",), ("replica",), ("watch",), ("commands", "cache"), ("sessions",),
          ("requests",), ("group", "twophase"), ("znode",), ("reports",), ("",))
INTERFACE = CORE + "service.h"  # It has the types that all floors use.
CALLED_UPWARD = ("service_memory_use",)  # A hook that the daemon calls too.

# The plain paths reach these folders only through extensions.c.
EXTENSIONS = (CORE + "group/*", CORE + "twophase/*", CORE + "znode/*")
SEE_EXTENSIONS = (*EXTENSIONS, CORE + "extensions.c", CORE + "reports/*")

COMMENT = re.compile(r"/\*.*?\*/", re.DOTALL)
CALL = re.compile(r"\b(\w+)\(")
DEFINITION = re.compile(r"^(?!static)[a-z][^(;\n]*\b(\w+)\([^;{]*\)\n\{", re.MULTILINE)
STATIC = re.compile(r"^static [^(;\n]*\b(\w+)\(", re.MULTILINE)

PURE = ("paxos/*.c", "lease/*.c", "lockd/core/*.c")
IMPURE = ("paxos/base/hash.c", "*/describe.c")

INCLUDE = re.compile(r'^[ \t]*#[ \t]*include[ \t]*([<"])([^">]+)[">]', re.MULTILINE)


def matches(path, patterns):
    if isinstance(patterns, str):
        patterns = (patterns,)
    return any(fnmatch.fnmatchcase(path, pattern) for pattern in patterns)


def sources(root):
    """Path from the root -> [(whether the header is of this tree, header), ...] in order."""
    found = {}
    for folder in FOLDERS:
        for path in sorted((root / folder).rglob("*.[ch]")):
            text = path.read_text(encoding="utf-8")
            name = path.relative_to(root).as_posix()
            beside = f"{path.parent.relative_to(root)}/" if matches(name, BESIDE) else ""
            found[name] = [
                (sign == '"', beside + header if sign == '"' and "/" not in header else header)
                for sign, header in INCLUDE.findall(text)
            ]
    return found


def judge(root, path, includes, row):
    """Yields the includes of one file that its row doesn't allow."""
    _, ours, system = row
    ours = ours if matches(path, NO_HELPERS) else [*ours, *HELPERS]
    for is_ours, header in includes:
        if is_ours and not (root / header).is_file():
            yield f"{path}: \"{header}\" is not a path from the root of the tree"
        elif is_ours and not matches(header, ours):
            yield f"{path}: may not include \"{header}\""
        elif header.startswith("openssl/") and not matches(path, OPENSSL):
            yield f"{path}: may not include <{header}>"
        elif not is_ours and (header in REPLACED or not system.allows(header)):
            yield f"{path}: may not include <{header}>"


def check_pure(found):
    """pure.h poisons identifiers, so it must come last; libc's headers need them."""
    for path, includes in found.items():
        if matches(path, PURE) and not matches(path, IMPURE):
            if not includes or includes[-1] != (True, "paxos/base/pure.h"):
                yield f"{path}: its last include must be \"paxos/base/pure.h\""


def floor_of(path):
    """The index in FLOORS of a source of the core."""
    folder = path.removeprefix(CORE).rpartition("/")[0]
    return next(number for number, floor in enumerate(FLOORS) if folder in floor)


def check_rooms(root, found):
    """The core's folders include and call only their own floor and lower ones."""
    paths = [path for path in found if path.startswith(CORE)]
    code = {path: COMMENT.sub("", (root / path).read_text(encoding="utf-8")) for path in paths}
    homes = {name: path for path in paths for name in DEFINITION.findall(code[path])}
    hooks = {*CALL.findall(code[CORE + "base/hooks.h"]), *CALLED_UPWARD}
    for path in paths:
        used = {header for _, header in found[path] if header.startswith(CORE)} - {INTERFACE}
        if path.endswith(".c"):
            called = set(CALL.findall(code[path])) - set(STATIC.findall(code[path])) - hooks
            used |= {homes[name] for name in called if name in homes}
        for other in sorted(used):
            if floor_of(other) > floor_of(path):
                yield f"{path}: may not use {other}, which is on a higher floor"
            elif matches(other, EXTENSIONS) and not matches(path, SEE_EXTENSIONS):
                yield f"{path}: may reach {other} only through extensions.c"


def folder_of(path):
    """Folders that share one struct count as one.  check_rooms() checks those of the core."""
    if path.startswith("libclient/group/"):
        return "libclient/engine"
    whole = [folder for folder in ("lockd/core", "lockd/clients", "lease/api", "lease", "tests/sim")
             if path.startswith(folder + "/")]
    return whole[0] if whole else path.rpartition("/")[0]


def check_circles(found):
    """Folders must not include each other in a circle."""
    graph = {}
    for path, includes in found.items():
        used = {folder_of(header) for is_ours, header in includes if is_ours}
        graph.setdefault(folder_of(path), set()).update(used - {folder_of(path)})
    try:
        graphlib.TopologicalSorter(graph).prepare()
    except graphlib.CycleError as error:
        yield " includes ".join(reversed(error.args[1]))


def main():
    root = pathlib.Path(sys.argv[1] if len(sys.argv) > 1 else ".").resolve()
    found = sources(root)
    rows = {row: [] for row in range(len(TABLE))}
    strays = []
    for path in found:
        row = next((n for n, entry in enumerate(TABLE) if matches(path, entry[0])), None)
        if row is None:
            strays.append(f"{path}: stands in no row of the table")
        else:
            rows[row].append(path)

    results = []
    for number, paths in rows.items():
        if paths:
            name = TABLE[number][0]
            name = name if isinstance(name, str) else ", ".join(name)
            troubles = [t for p in paths for t in judge(root, p, found[p], TABLE[number])]
            results.append((f"{name} includes only what it may ({len(paths)} files)", troubles))
    results.append(("every source stands in a row", strays))
    results.append(("no folders include each other in a circle", list(check_circles(found))))
    results.append(("the folders of the core use only lower ones", list(check_rooms(root, found))))
    results.append(("sources of the pure core end with pure.h", list(check_pure(found))))
    tap.conclude(results)


if __name__ == "__main__":
    main()

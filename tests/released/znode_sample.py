# SPDX-License-Identifier: Apache-2.0
"""znode_sample.py -- samples of the znodes that a release has stored.

    python3 tests/released/znode_sample.py LOCKD LOCKCTL RELEASE

makes tests/released/znodes/RELEASE.tar.xz.  A sample has the store of a replica that was killed,
with znodes in its tables and in its log, and a session that has asked for a longer timeout; a
backup; and answers.json, what the release itself answered about them.
"""

import hashlib
import json
import sys
import tarfile

from sample import FOLDER, anonymous  # First, because it makes the harness available.
from harness import zookeeper as zk
from harness.cell import Cell
from harness.tap import wait_for

SAMPLES = FOLDER / "znodes"
SETTINGS = {"count": 1, "name": "released", "zookeeper": True}
PASSWORD = "team:secret"
YEARS_MS = 30 * 365 * 24 * 3600 * 1000


def connect(cell, session=zk.Session(0, zk.NO_PASSWORD), **options):
    client = zk.Client(cell.replicas[0].zookeeper, session, **options)
    client.ok(zk.add_auth("digest", PASSWORD))
    return client


def read_tree(client, path="/"):
    """The hash of the data, the stat and the ACL of a znode and all below it, as in JSON."""
    data, stat = client.ok(zk.get_data(path))
    acl, _ = client.ok(zk.get_acl(path))
    found = {path: {"data": data if data is None else hashlib.sha256(data).hexdigest(),
                    "stat": stat._asdict(), "acl": [list(entry) for entry in acl]}}
    for name in client.ok(zk.get_children(path)):
        found.update(read_tree(client, f"{path.rstrip('/')}/{name}"))
    return found


def write_znodes(client, top):
    """All that outlasts a session."""
    closed = ((zk.ALL, "auth", ""), (zk.READ, "ip", "10.0.0.0/8"), (zk.READ, "x509", "CN=app"))
    for request in (
            zk.create(top, None), zk.create(f"{top}/empty"), zk.create(f"{top}/grüße", b"\0\xff"),
            zk.create(f"{top}/{'n' * 16384}"), zk.create(f"{top}/large", b"0123456789" * 100000),
            zk.create(f"{top}/closed", b"for the team"), zk.set_acl(f"{top}/closed", closed),
            zk.create_container(f"{top}/jobs"), zk.create_ttl(f"{top}/expires", YEARS_MS),
            zk.multi(*[zk.create(f"{top}/jobs/job-", kind=zk.SEQUENTIAL)] * 3,
                     zk.delete(f"{top}/jobs/job-0000000000"), zk.set_data(f"{top}/empty", b""))):
        client.ok(request)


def make(target):
    with Cell(plain=True, **SETTINGS) as cell:
        replica = cell.start()
        with connect(cell, timeout_ms=50_000) as client:
            write_znodes(client, "/tables")
            in_backup = read_tree(client)
            done = cell.lockctl("backup", cell.folder / "backup", endpoints=replica.local)
            assert done.returncode == 0, done
            client.ok(zk.create("/owned", kind=zk.EPHEMERAL))
            applied = replica.status()["slot_applied"]
            wait_for("a checkpoint", lambda: client.ok(zk.set_data("/owned", b"x")) and
                     replica.status()["log_first"] > applied, 30)
            write_znodes(client, "/log")
            answers = {"in_backup": in_backup, "znodes": read_tree(client), "zxid": client.zxid,
                       "session": [client.session[0], client.session[1].hex()]}
            with connect(cell, client.session, timeout_ms=60_000):
                replica.kill()
        (cell.folder / "answers.json").write_text(json.dumps(answers))
        with tarfile.open(target, "w:xz", preset=9) as archive:
            for path in ("answers.json", "backup", "1/store.db", "1/store.db-wal", "1/store.lock"):
                archive.add(cell.folder / path, path, filter=anonymous)
    print(f"{target}: {target.stat().st_size} bytes")


if __name__ == "__main__":
    SAMPLES.mkdir(exist_ok=True)
    make(SAMPLES / f"{sys.argv[3]}.tar.xz")

# SPDX-License-Identifier: Apache-2.0
"""applications.py -- runs programs that depend on ZooKeeper, unchanged, and checks their work.

Each scenario is a generator.  It yields the name of a check before it makes that check, so an
exception fails the check that was named last.  A scenario runs twice: with one server, and with
three while their masters are killed.
"""

import contextlib
import itertools
import json
import os
import pathlib
import pwd
import signal
import subprocess
import time
import traceback

from ensemble import Ensemble, wait_for
from suites import Judge, class_path

KILLS = 6


def run_twice(scenario):
    outcomes = {}
    for title, size, kills in (("one server", 1, 0), ("masters are killed", 3, KILLS)):
        folder = pathlib.Path(f"{size}").resolve()
        with Ensemble(os.environ["JUDGE_SERVER"], folder / "servers", size) as ensemble:
            check = f"{title}: the scenario starts"
            try:
                with contextlib.ExitStack() as cleanup:
                    for name in scenario(ensemble, kills, folder, cleanup):
                        check = f"{title}: {name}"
                        print(time.strftime("%T"), check)
                        outcomes[check] = None
            except Exception:
                outcomes[check] = traceback.format_exc()
    return outcomes


def spawn(cleanup, name, command, **options):
    """Starts a program that logs to NAME.log, and that `cleanup` kills."""
    with open(pathlib.Path(os.environ["JUDGE_LOGS"], f"{name}.log"), "ab") as log:
        process = subprocess.Popen(command, **{"stdout": log, "stderr": log, **options})
    cleanup.callback(process.wait)
    cleanup.callback(process.kill)
    return process


# ------------------------------------------------------------------ Patroni

class Postgres:
    """One PostgreSQL server under Patroni."""

    def __init__(self, number, ensemble, folder, cleanup):
        usr = pathlib.Path("unpacked/patroni/usr").resolve()
        self.programs, = usr.glob("lib/postgresql/*/bin")
        self.port = 5440 + number
        self.home = folder / f"postgres{number}"
        self.home.mkdir()
        user = pwd.getpwnam("nobody")  # PostgreSQL refuses to run as root.
        os.chown(self.home, user.pw_uid, user.pw_gid)
        api, address = f"127.0.0.1:{8010 + number}", f"127.0.0.1:{self.port}"
        (self.home / "patroni.yml").write_text(json.dumps({
            "scope": "judged",
            "name": f"n{number}",
            "restapi": {"listen": api, "connect_address": api},
            "zookeeper": {"hosts": ensemble.hosts.split(",")},
            "watchdog": {"mode": "off"},
            "bootstrap": {"dcs": {"ttl": 20, "loop_wait": 2, "retry_timeout": 5},
                          "initdb": ["no-sync", {"auth": "trust"}]},
            "postgresql": {
                "listen": address,
                "connect_address": address,
                "data_dir": str(self.home / "data"),
                "bin_dir": str(self.programs),
                "pgpass": str(self.home / "pgpass"),
                "parameters": {"unix_socket_directories": str(self.home), "shared_buffers": "16MB"},
                "authentication": {"superuser": {"username": "postgres"},
                                   "replication": {"username": "copier", "password": "test"}},
            },
        }))
        cleanup.callback(self.stop_postgres)
        self.patroni = spawn(cleanup, f"patroni{number}", [usr / "bin/patroni", "patroni.yml"],
                             cwd=self.home, user=user.pw_uid, group=user.pw_gid, extra_groups=[],
                             env={**os.environ, "HOME": str(self.home), "TMPDIR": str(self.home),
                                  "PYTHONPATH": str(usr / "lib/python3/dist-packages")})

    def sql(self, statement):
        """The statement's output, or None if it failed."""
        done = subprocess.run([self.programs / "psql", "-h", "127.0.0.1", "-p", str(self.port),
                               "-U", "postgres", "-XAtc", statement],
                              capture_output=True, text=True, timeout=60, check=False)
        return done.stdout.strip() if done.returncode == 0 else None

    def is_primary(self):
        return self.sql("select pg_is_in_recovery()") == "f"

    def stop_postgres(self):
        pid_file = self.home / "data/postmaster.pid"
        if pid_file.exists():
            os.kill(int(pid_file.read_text().split()[0]), signal.SIGQUIT)
            wait_for("PostgreSQL to stop", lambda: not pid_file.exists())


def patroni(ensemble, kills, folder, cleanup):
    yield "the first server becomes the primary, and the second copies it"
    first = Postgres(1, ensemble, folder, cleanup)
    wait_for("a primary", first.is_primary)
    assert first.sql("create table t (v int)")
    second = Postgres(2, ensemble, folder, cleanup)
    wait_for("the copy", lambda: second.sql("select count(*) from t") == "0")

    yield "the primary accepts every write, and the standby is not promoted"
    values = itertools.count()

    def write():
        assert first.sql(f"insert into t values ({next(values)})"), "the primary was demoted"
        assert not second.is_primary(), "there are two primaries"
        time.sleep(0.2)

    ensemble.repeat_while_masters_die(kills, write)
    rows = str(next(values))
    wait_for("the rows at the standby", lambda: second.sql("select count(*) from t") == rows)

    yield "after the primary's death, the standby takes over with all rows"
    first.patroni.kill()
    first.stop_postgres()
    # Each new master restarts the timeout of the dead primary's session, so the kills must end.
    if kills:
        ensemble.replace_master()
    wait_for("the promotion", second.is_primary)
    assert second.sql("select count(*) from t") == rows


# --------------------------------------------------------------- ClickHouse

CLICKHOUSE_CONFIG = """<yandex>
  <logger><console>1</console><level>information</level></logger>
  <path>{home}/</path>
  <listen_host>127.0.0.1</listen_host>
  <tcp_port>{port}</tcp_port>
  <interserver_http_host>127.0.0.1</interserver_http_host>
  <interserver_http_port>{http_port}</interserver_http_port>
  <mark_cache_size>5368709120</mark_cache_size>
  <timezone>UTC</timezone>
  <zookeeper>{nodes}</zookeeper>
  <merge_tree>
    <zookeeper_session_expiration_check_period>1</zookeeper_session_expiration_check_period>
  </merge_tree>
  <default_profile>default</default_profile>
  <profiles><default/></profiles>
  <quotas><default/></quotas>
  <users><default>
    <password/><networks><ip>127.0.0.1</ip></networks>
    <profile>default</profile><quota>default</quota>
  </default></users>
</yandex>
"""


class ClickHouse:
    """One ClickHouse server."""

    def __init__(self, number, ensemble, folder, cleanup):
        self.port = 9000 + number
        self.home = folder / f"clickhouse{number}"
        self.home.mkdir()
        nodes = "".join(f"<node><host>127.0.0.1</host><port>{port}</port></node>"
                        for port in ensemble.ports)
        (self.home / "client.xml").write_text("<config/>")
        (self.home / "server.xml").write_text(CLICKHOUSE_CONFIG.format(
            home=self.home, port=self.port, http_port=self.port + 10, nodes=nodes))
        program, = pathlib.Path("unpacked/clickhouse/usr").resolve().glob("*bin/clickhouse-server")
        spawn(cleanup, f"clickhouse{number}", [program, "--config-file=server.xml"], cwd=self.home)
        self.wait_until("select 1", "1")

    def sql(self, statement):
        """The statement's output, or None if it failed."""
        done = subprocess.run(["clickhouse-client", "--config-file", self.home / "client.xml",
                               "--host", "127.0.0.1", "--port", str(self.port), "-q", statement],
                              stdout=subprocess.PIPE, text=True, timeout=120, check=False)
        return done.stdout.strip() if done.returncode == 0 else None

    def wait_until(self, statement, output):
        wait_for(f"{output!r} from {statement!r} at port {self.port}",
                 lambda: self.sql(statement) == output, seconds=300)


def clickhouse(ensemble, kills, folder, cleanup):
    yield "two servers create replicas of a table"
    servers = [ClickHouse(number, ensemble, folder, cleanup) for number in (1, 2)]
    for server in servers:
        engine = f"ReplicatedMergeTree('/tables/t', 'r{server.port}')"
        assert server.sql(f"create table t (v UInt32) engine = {engine} order by v") == ""

    yield "both replicas accept inserts"
    values = []

    def insert_ten():
        for server in servers * 5:
            values.append(len(values) + 1)
            statement = f"insert into t values ({values[-1]})"
            if kills:
                # ClickHouse ends its session with the connection, and refuses inserts until it
                # has a new one.  Its users repeat an insert, and it drops the duplicate.
                server.wait_until(statement, "")
            else:
                assert server.sql(statement) == ""

    insert_ten()
    ensemble.repeat_while_masters_die(kills, insert_ten)

    yield "each replica has each row once, even after a repeated insert"
    for server in servers:
        server.wait_until(f"insert into t values ({values[-1]})", "")
    for server in servers:
        server.wait_until("select count(), sum(v) from t", f"{len(values)}\t{sum(values)}")

    yield "both replicas merge their parts"
    count_parts = "select count() from system.parts where table = 't' and active"
    # A merge is declined while others are under way.
    wait_for("a merge of all parts", lambda: servers[0].sql("optimize table t final") == "" and
             servers[0].sql(count_parts) == "1", seconds=300)
    servers[1].wait_until(count_parts, "1")

    yield "dropping the table removes its znodes"
    for server in servers:
        assert server.sql("drop table t") == ""
    servers[0].wait_until("select count() from system.zookeeper where path = '/tables'", "0")


# ------------------------------------------------------------------ Curator

def curator(ensemble, kills, _folder, cleanup):
    jars = class_path("zookeeper", "guava", "curator-client", "curator-framework",
                      "curator-recipes")
    source = pathlib.Path(__file__).with_name("CuratorRecipes.java")
    recipes = spawn(cleanup, "curator", ["java", "-cp", jars, source, ensemble.hosts],
                    stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    for line in recipes.stdout:
        if line == "contending\n":
            ensemble.repeat_while_masters_die(kills, lambda: time.sleep(1))
            recipes.stdin.close()
        else:
            yield line.strip()
    assert recipes.wait() == 0, "see curator.log"


JUDGES = {
    "patroni": Judge(lambda _only: run_twice(patroni), 2 * 3),
    "clickhouse": Judge(lambda _only: run_twice(clickhouse), 2 * 5),
    "curator": Judge(lambda _only: run_twice(curator), 2 * 8),
}

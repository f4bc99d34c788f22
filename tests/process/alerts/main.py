#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""main.py -- Prometheus watches a real cell whose replicas die.

    tools/dev/run.sh alerts [TEXT]

The stories of lockd.rules.test.yml assume how metrics behave when replicas die.  This shows that
they do.  Where alerts must fire, all durations in the rules are divided by FASTER.
"""

from __future__ import annotations

import json
import pathlib
import re
import ssl
import subprocess
import time
import urllib.error
import urllib.parse
import urllib.request

from harness import protection
from harness.cell import STEADY, Cell
from harness.page import sections
from harness.program import Program
from harness.tap import PATIENCE, case, main, note, wait_for

ROOT = pathlib.Path(__file__).resolve().parents[3]
RULES = ROOT / "tools" / "monitoring" / "lockd.rules.yml"
PAGE = sections((ROOT / "docs" / "operating" / "monitor.md").read_text())
FASTER = 20
INTERVAL = "500ms"
UNITS_S = {"m": 60, "h": 3600, "d": 86400}

ONE_DOWN = {"LockdNoFailureSurvivable", "LockdReplicaDown"}


def faster(rules: str) -> str:
    """Shortens each `for`, range and offset."""
    return re.sub(r"(for: |\[|offset )(\d+)([mhd])\b", lambda found: found[1] + str(
        int(found[2]) * UNITS_S[found[3]] * 1000 // FASTER) + "ms", rules)


def direct(cell: Cell, rules: str) -> str:
    """A configuration that scrapes the replicas' own ports."""
    (cell.folder / "rules.yml").write_text(rules)
    return json.dumps({  # JSON is YAML, too.
        "global": {"scrape_interval": INTERVAL, "scrape_timeout": INTERVAL,
                   "evaluation_interval": INTERVAL},
        "rule_files": ["rules.yml"],
        "scrape_configs": [{
            "job_name": "lockd-test",
            "static_configs": [{"targets": [replica.http for replica in cell.replicas]}],
        }],
    })


class Prometheus:
    """A server that scrapes a cell and evaluates the alerts, on the cell's own address."""

    def __init__(self, cell: Cell, config: str) -> None:
        self.address = f"{cell.host}:{cell.port + 99}"
        (cell.folder / "prometheus.yml").write_text(config)
        with open(cell.folder / "prometheus.log", "wb") as log:
            self.process = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", "prometheus",
                 f"--config.file={cell.folder}/prometheus.yml",
                 f"--storage.tsdb.path={cell.folder}/prometheus",
                 f"--web.listen-address={self.address}"], stdout=log, stderr=log)

    def __enter__(self) -> Prometheus:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait(PATIENCE * 10)

    def query(self, expression: str) -> list[dict]:
        """The samples of an expression; none while the server starts."""
        url = f"http://{self.address}/api/v1/query?query={urllib.parse.quote(expression)}"
        try:
            with urllib.request.urlopen(url, timeout=5 * PATIENCE) as reply:
                return json.load(reply)["data"]["result"]
        except OSError:
            return []

    def alerts(self, states: str = "pending|firing") -> set[str]:
        """The names of the alerts in these states."""
        return {sample["metric"]["alertname"]
                for sample in self.query(f'ALERTS{{alertstate=~"{states}"}}')}

    def wait_firing(self, expected: set[str], seconds: float) -> None:
        begun = time.monotonic()
        wait_for(f"{expected or 'no alerts'}, not {self.alerts('firing')}",
                 lambda: self.alerts("firing") == expected, seconds)
        note(f"{', '.join(sorted(expected)) or 'no alert'}: after "
             f"{time.monotonic() - begun:.1f} s, which stand for "
             f"{(time.monotonic() - begun) * FASTER / 60:.1f} min")


@case("a fail-over fires no alert", seconds=90)
def _() -> None:
    with Cell() as cell, Prometheus(cell, direct(cell, RULES.read_text())) as prometheus:
        first = cell.start()
        wait_for("all replicas to be scraped", lambda: prometheus.query("sum(up) == 3"))
        first.kill()
        wait_for("the loss to be noticed", lambda: prometheus.alerts() >= ONE_DOWN)
        first.start()
        wait_for("the replica to be back", lambda: not prometheus.alerts() & ONE_DOWN, 30)
        fired = prometheus.query('last_over_time(ALERTS{alertstate="firing"}[1h])')
        assert not fired, fired


@case("lost replicas fire alerts, and all alerts end when they are back", seconds=180)
def _() -> None:
    rules = faster(RULES.read_text())
    with Cell(**STEADY) as cell, Prometheus(cell, direct(cell, rules)) as server:
        first = cell.start()
        wait_for("all replicas to be scraped", lambda: server.query("sum(up) == 3"))
        first.kill()
        server.wait_firing(ONE_DOWN, seconds=60)
        cell.master().kill()
        server.wait_firing(ONE_DOWN | {"LockdNoMaster"}, seconds=30)
        cell.restart_killed()
        server.wait_firing(set(), seconds=30)


def proxy_config(cell: Cell, address: str) -> pathlib.Path:
    """The page's configuration of nginx, in front of the first replica."""
    server = dict(PAGE["Turn the port on"])["nginx"]
    for field, name in (("cert", "replica-1.pem"), ("key", "replica-1.key"), ("ca", "ca.pem"),
                        ("crl", "crl.pem")):
        server = server.replace(f"/etc/lockd/tls/{name}", cell.replicas[0].config()["tls"][field])
    server = server.replace("10.0.0.1:7601", address)
    server = server.replace("127.0.0.1:7600", cell.replicas[0].http)
    folders = "".join(f"{kind}_temp_path {cell.folder}/{kind};\n"
                      for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    path = cell.folder / "nginx.conf"
    path.write_text(f"daemon off; master_process off; pid {cell.folder}/nginx.pid; events {{}}\n"
                    f"http {{ access_log off;\n{folders}{server}}}\n")
    return path


def is_admitted(address: str, context: ssl.SSLContext) -> bool:
    try:
        with urllib.request.urlopen(f"https://{address}/metrics", context=context):
            return True
    except urllib.error.HTTPError as error:
        assert error.code == 400, error
        return False


@case("as the manual shows, Prometheus scrapes through a proxy that demands certificates")
def _() -> None:
    with Cell(1) as cell:
        cell.start()
        address, authority = f"{cell.host}:{cell.port + 98}", protection.authority()
        revoked = protection.context("revoked")
        authority.cert("revoke", protection.certificate("revoked")["LOCKD_CERT"])
        protection.certificate("prometheus")
        config = "".join(text for _kind, text in PAGE["Scrape a cell"])
        config = re.sub(r"targets: .*", f'targets: ["{address}"]', config).replace("15s", "1s")
        config = config.replace("/usr/local/share/lockd/monitoring", str(RULES.parent))
        config = config.replace("/etc/prometheus/lockd", str(authority.folder))
        with Program("nginx", "-e", "stderr", "-c", proxy_config(cell, address)), \
                Prometheus(cell, config) as prometheus:
            wait_for("a sample", lambda: prometheus.query("lockd_master == 1"), 30)
            assert not is_admitted(address, authority.context())
            assert not is_admitted(address, revoked)


main()

# SPDX-License-Identifier: Apache-2.0
"""Prometheus accepts the metrics of replicas, and the alerts, the dashboard and the manual refer
only to metrics and alerts that exist."""

import functools
import json
import pathlib
import re
import shutil
import tempfile
from collections.abc import Iterator

from harness import zookeeper as zk
from harness.cell import STEADY, Cell, run
from harness.group import Group
from harness.tap import Skip, case, main, wait_for
from harness.web import get

ROOT = pathlib.Path(__file__).resolve().parents[3]
MONITORING = ROOT / "tools" / "monitoring"
RULES = MONITORING / "lockd.rules.yml"
DASHBOARD = MONITORING / "lockd.dashboard.json"
PAGE = ROOT / "docs" / "operating" / "monitor.md"
REFERENCE = ROOT / "docs" / "reference" / "metrics.md"

METRIC = re.compile(r"\b(?:lockd|process)_[a-z_]+\b")
# Labels that Prometheus adds to what it scrapes, and to alerts.
ADDED_LABELS = {"job", "instance", "alertname", "alertstate", "severity"}


def promtool(*arguments: object, stdin: bytes = b"") -> str:
    """Runs promtool, which must succeed; returns what it prints on both streams."""
    if shutil.which("promtool") is None:
        raise Skip("prometheus is not installed")
    done = run("promtool", *arguments, stdin=stdin, timeout=60)
    text = (done.stdout + done.stderr).decode()
    assert done.returncode == 0, text
    return text


# ------------------------------------------------------------------ the files


@case("promtool accepts the alerts")
def _() -> None:
    promtool("check", "rules", RULES)


@case("each alert fires in its story, and no other does")
def _() -> None:
    promtool("test", "rules", *sorted(MONITORING.glob("*.test.yml")))


def panels() -> list[dict]:
    return json.loads(DASHBOARD.read_text())["panels"]


def expressions() -> Iterator[str]:
    """The queries of the dashboard, with values for Grafana's variables."""
    for panel in panels():
        for target in panel.get("targets", []):
            yield target["expr"].replace("$__rate_interval", "1m").replace("$job", "lockd-a")


@case("the dashboard is complete, and Prometheus understands its queries")
def _() -> None:
    ids = [panel["id"] for panel in panels()]
    assert len(ids) == len(set(ids)), ids
    for panel in panels():
        title = panel["title"]
        if panel["type"] == "row":
            continue
        assert panel["description"] and panel["targets"], title
        assert panel["datasource"]["uid"] == "${datasource}", title
        defaults = panel["fieldConfig"]["defaults"]
        assert "unit" in defaults or panel["type"] in ("stat", "state-timeline"), title
    found = list(expressions())
    assert not any("$" in expression for expression in found), found
    with tempfile.NamedTemporaryFile("w", suffix=".json") as rules:
        # JSON is YAML, too.
        json.dump({"groups": [{"name": "dashboard", "rules": [
            {"record": f"query_{number}", "expr": expression}
            for number, expression in enumerate(found)]}]}, rules)
        rules.flush()
        assert f"{len(found)} rules found" in promtool("check", "rules", rules.name)


# ---------------------------------------------------------------- the metrics


@functools.cache
def scraped() -> tuple[str, str, str]:
    """What the master and a follower expose, and a master in a group."""
    with Group("east", "west", name='a"\\b') as group:
        group.form()
        master = group.root.master()
        wait_for("a link", lambda: "lockd_group_link_up{" in get(master, "/metrics").text)
        member = get(master, "/metrics").text
    with Cell(zookeeper=True, **STEADY) as cell:
        master = cell.start()
        with cell.client() as client, zk.Client(master.zookeeper) as other:
            client.call("node.put", name="/ls/local/a", content="x")
            other.ok(zk.create("/a"))
        wait_for("round trips",
                 lambda: "lockd_round_trip_seconds_sum{" in get(master, "/metrics").text)
        return get(master, "/metrics").text, get(cell.followers()[0], "/metrics").text, member


@case("promtool has nothing to say about the metrics of a master and of a follower")
def _() -> None:
    for text in scraped():
        assert "\nlockd_master " in text, text
        complaints = promtool("check", "metrics", stdin=text.encode())
        assert not complaints, complaints


@case("all metrics and labels that alerts, dashboard and manual name are exposed")
def _() -> None:
    text = "".join(scraped())
    exposed = set(re.findall(r"^(\w+)[{ ]", text, re.MULTILINE))
    families = set(re.findall(r"^# TYPE (\w+)", text, re.MULTILINE))
    labels = set(re.findall(r'[{,](\w+)="', text)) | ADDED_LABELS
    for path in (RULES, DASHBOARD, REFERENCE):
        named = set(METRIC.findall(path.read_text()))
        assert named and named <= exposed | families, (path.name, named - exposed - families)
    assert set(METRIC.findall(PAGE.read_text())) <= exposed | families
    for query in (*expressions(), RULES.read_text(), PAGE.read_text(), REFERENCE.read_text()):
        for listed in re.findall(r"\b(?:by|on|group_left) \(([^)]*)\)|`lockd_\w+{([^}]*)}", query):
            assert set(re.findall(r"\w+", "".join(listed))) <= labels, listed


@case("the manual explains each metric")
def _() -> None:
    families = set(re.findall(r"^# TYPE (\w+)", "".join(scraped()), re.MULTILINE))
    missing = families - set(METRIC.findall(REFERENCE.read_text()))
    assert len(families) > 40 and not missing, missing


main()

# SPDX-License-Identifier: Apache-2.0
"""A rollout on Kubernetes never costs the majority.  rollout.sh runs against real replicas, and a
kubectl that passes its arguments to the model of a cluster below."""

import contextlib
import json
import os
import pathlib
import re
import subprocess

from harness.cell import ENVIRONMENT, FIRM, LOCKCTL, Cell, Replica, run
from harness.tap import Skip, Threads, case, main, wait_for
from harness.user import privileged
from harness.web import get

CONTAINER = pathlib.Path(__file__).resolve().parents[3] / "tools" / "packaging" / "container"
# Writes one argument to a line, and reads the exit status and the output.
KUBECTL = """#!/bin/bash
[ "$1" != create ] || set -- "$@" "$(cat)"
{ printf '%s\\n' "${@//$'\\n'/ }"; echo .; } >&"$TO_CLUSTER"
read -r status output <&"$FROM_CLUSTER"
echo "$output"
exit "$status"
"""


class Cluster:
    """A StatefulSet with the strategy OnDelete.  Its pods always count as ready, as they do for a
    while after their node has failed, so the budget protects nothing unless `refusals` is set."""

    def __init__(self, cell):
        self.cell = cell
        self.pods = {f"lockd-{i}": replica for i, replica in enumerate(cell.replicas)}
        self.revisions = dict.fromkeys(self.pods, "first")
        self.wanted, self.strategy, self.refusals = "first", "OnDelete", 0
        self.evicted = []
        (cell.folder / "kubectl").write_text(KUBECTL)
        (cell.folder / "kubectl").chmod(0o755)
        self.script = (CONTAINER / "rollout.sh").read_text().replace(
            "POLL_SECONDS=2", "POLL_SECONDS=0.1")

    def execute(self, replica, command):
        if replica.process is None:
            return 1, ""
        done = run(*(re.sub("^lockctl$", str(LOCKCTL), word)
                     .replace("127.0.0.1/7600", replica.http.replace(":", "/"))
                     .replace("/var/lib/lockd/lockd", str(replica.folder))
                     for word in command), identity={})
        return done.returncode, done.stdout.decode().strip()

    def evict(self, pod, body):
        assert body["deleteOptions"]["preconditions"]["uid"] == pod + self.revisions[pod], body
        if self.refusals > 0:
            self.refusals -= 1
            return 1, "Cannot evict pod as it would violate the pod's disruption budget."
        replica = self.pods[pod]
        for other in self.cell.replicas:
            assert other is replica or other.process is not None, (pod, other)
        if replica.process is not None:
            replica.terminate()
        self.evicted.append(pod)
        self.revisions[pod] = self.wanted
        if self.wanted != "broken":
            replica.start()
        return 0, "{}"

    def answer(self, words):
        if words[:2] == ["get", "statefulset"]:
            return 0, f"default,2,2,{self.wanted},{len(self.pods)},,{self.strategy}"
        if words[:2] == ["get", "pod"]:
            return 0, f"{words[2]}{self.revisions[words[2]]},{self.revisions[words[2]]},True,"
        if words[0] == "exec":
            return self.execute(self.pods[words[1]], words[words.index("--") + 1:])
        pod = re.fullmatch(r"/api/v1/namespaces/default/pods/(.*)/eviction", words[2])[1]
        return self.evict(pod, json.loads(words[-1]))

    def roll_out(self, revision, until=None, wait_s=3600):
        """Returns the script's exit status, its output, and the pods that it has evicted.  If it
        prints `until`, it is killed, and the status is None."""
        log = self.cell.folder / "rollout.log"
        self.wanted, self.evicted = revision, []
        (requests, to_cluster), (from_cluster, answers) = os.pipe(), os.pipe()
        with contextlib.ExitStack() as stack:
            process = stack.enter_context(subprocess.Popen(
                ["bash", "-c", self.script, "rollout.sh", "--wait", str(wait_s), "lockd"],
                env={**ENVIRONMENT, "PATH": f"{self.cell.folder}:{os.environ['PATH']}",
                     "TO_CLUSTER": str(to_cluster), "FROM_CLUSTER": str(from_cluster)},
                pass_fds=(to_cluster, from_cluster), stdout=stack.enter_context(log.open("w")),
                stderr=subprocess.STDOUT))
            stack.callback(process.kill)
            os.close(to_cluster)
            os.close(from_cluster)
            reader = stack.enter_context(open(requests))
            writer = stack.enter_context(open(answers, "w"))
            words = []
            for line in reader:
                words.append(line.rstrip("\n"))
                if line == ".\n" and until is not None and until in log.read_text():
                    return None, log.read_text(), self.evicted
                if line == ".\n":
                    print(*self.answer(words[:-1]), file=writer, flush=True)
                    words = []
            return process.wait(), log.read_text(), self.evicted


def wait_ready(*replicas):
    for replica in replicas:
        wait_for(f"{replica} to be ready", lambda at=replica: get(at, "/readyz").status == 200)


@case("the controller deletes no pod by itself, starts all together, and a drain takes only one")
def _():
    manifest = (CONTAINER / "kubernetes.yaml").read_text()
    for line in ("    type: OnDelete", "    rollingUpdate: null", "  maxUnavailable: 1",
                 "  podManagementPolicy: Parallel", "  publishNotReadyAddresses: true"):
        assert f"\n{line}\n" in manifest, line


@case("the manifests give clients one address, which leads only to running replicas")
def _():
    services = [part for part in (CONTAINER / "kubernetes.yaml").read_text().split("---\n")
                if "\nkind: Service\n" in part]
    pods, clients = services
    assert "  name: lockd\n" in pods and "clusterIP: None" in pods, pods
    for line in ("  name: lockd-clients", "    app: lockd",
                 "    - {name: clients, port: 7400, targetPort: clients}"):
        assert f"\n{line}\n" in clients, line
    for word in ("clusterIP", "publishNotReadyAddresses", "peers"):
        assert word not in clients, word
    shared, replicas = (CONTAINER / "compose.yaml").read_text().split("\nservices:\n")
    assert "\n  networks:\n    default:\n      aliases: [lockd]\n" in shared
    assert replicas.count("<<: *replica") == 3 and "networks" not in replicas


@case("a rollout stops at a broken revision, repairs that pod first, and waits for the budget")
def _():
    with Cell(**FIRM) as cell:
        cell.start()
        cluster = Cluster(cell)
        wait_ready(*cell.replicas)
        cluster.strategy = "RollingUpdate"
        status, output, evicted = cluster.roll_out("second")
        assert (status, evicted) == (1, []) and "set it to OnDelete" in output, output
        cluster.strategy = "OnDelete"

        status, output, evicted = cluster.roll_out("broken", until="replacing")
        assert (status, evicted) == (None, ["lockd-2"]), output
        status, output, evicted = cluster.roll_out("broken", wait_s=0)
        assert (status, evicted) == (1, []) and "gave up (not ready:" in output, output

        cluster.refusals = 2
        status, output, evicted = cluster.roll_out("second")
        assert (status, evicted[0], len(evicted)) == (0, "lockd-2", 3), output
        assert "disruption budget" in output, output
        assert cluster.roll_out("second")[::2] == (0, [])

        # The controller would begin with lockd-2.
        cell.replicas[0].terminate()
        status, output, evicted = cluster.roll_out("broken", until="replacing")
        assert (status, evicted) == (None, ["lockd-0"]), output


@case("a rollout waits for members that are down and aren't pods of the set")
def _():
    with Cell(4, master_lease_ms=2000) as cell:
        cell.start()
        cluster = Cluster(cell)
        cluster.pods.pop("lockd-3").kill()
        wait_for("the master to miss it", lambda: json.loads(
            cell.admin("-o", "json", "health").stdout).get("survives") == 0, 30)
        status, output, evicted = cluster.roll_out("second", until="can't do without lockd-2")
        assert (status, evicted) == (None, []), output


@case("a new member isn't ready until it has a vote, so the budget doesn't count it")
def _():
    if not privileged():
        raise Skip("needs root")
    with Cell(1, **FIRM) as cell:
        master, joiner = cell.start(), Replica(cell, 2)
        cell.replicas.append(joiner)
        joiner.write_config()
        memory = cell.folder / "meminfo"  # A replica with little free memory gets no vote.
        memory.write_text("MemTotal: 400000 kB\nMemAvailable: 80000 kB\n")
        joiner.enter = ("unshare", "--mount", "sh", "-c",
                        'mount --bind "$0" /proc/meminfo && exec "$@"', str(memory))
        assert joiner.lockd("init", "--join").returncode == 0
        joiner.start()
        adding = Threads()
        adding.start(lambda: cell.root("member", "add", 2, joiner.peer, endpoints=master.local))
        wait_for("its snapshot", lambda: joiner.log().count("replica.started") == 2, 30)
        cell.wait_caught_up(joiner)
        wait_for("only the vote to be missing", lambda: get(joiner, "/readyz")[::2] == (
            503, "[-] vote: this replica has no vote yet\n"))
        memory.write_text("MemTotal: 400000 kB\nMemAvailable: 400000 kB\n")
        wait_ready(joiner)
        adding.join()


main()

# SPDX-License-Identifier: Apache-2.0
"""lockbench: each workload runs and prints plausible figures.  How fast the cell is doesn't
matter here."""

import json
import pathlib
import re

from harness.cell import LOCKCTL, LOCKD, Cell, run, shared_cell
from harness.outcome import fails, ok
from harness.protection import ADMIN
from harness.tap import Threads, case, main, note

LOCKBENCH = LOCKCTL.with_name("lockbench")
PAGE = pathlib.Path(__file__).resolve().parents[3] / "docs" / "reference" / "man" / "lockbench.1"
FOLDER = "/ls/local/lockbench"
SHORT = ("--seconds", "0.2", "--warmup", "0")
OWN = ("--tls", "yes", "--lockd", LOCKD)  # For a cell that lockbench starts.
# On a busy machine, a shorter lease could end during a run.
LEASES = {"heartbeat_ms": 200, "master_lease_ms": 5000}


def bench(*arguments):
    """Runs lockbench; returns the only JSON object that it prints."""
    done = run(LOCKBENCH, *arguments, "--json", timeout=120)
    assert done.returncode == 0, (done.returncode, done.stderr.decode())
    return judge(json.loads(done.stdout))


def bench_until(enough, *arguments):
    """Runs lockbench for a short time, and longer if the result isn't yet `enough`."""
    for seconds in (0.2, 1, 5, 25):
        done = run(LOCKBENCH, *arguments, "--seconds", seconds, "--warmup", "0", "--json",
                   timeout=120)
        result = judge(json.loads(done.stdout))
        assert done.returncode == (0 if result["ops"] > 0 else 1), done.stderr.decode()
        if enough(result):
            return result
    raise AssertionError(result)


def has_ops(result):
    return result["ops"] > 0


def judge(result):
    """Checks what must hold for the result of every run, and returns it."""
    note(f"{result['workload']}: {result['ops']} operations, p50 {result['p50_us']} us, "
         f"max {result['max_us']} us")
    assert result["seconds"] > 0
    assert result["errors"] == sum(result["errors_by_code"].values()), result
    assert abs(result["ops_per_s"] * result["seconds"] - result["ops"]) <= 1 + result["ops"] / 100
    assert result["server_rss_kib"] > 1000, result
    assert result["server_rss_before_kib"] > 1000, result
    assert result["settings"]["workload"] == result["workload"]
    latencies = [result[name] for name in ("p50_us", "p99_us", "p999_us", "max_us")]
    if result["workload"] == "idle":
        assert latencies == [None] * 4, result
    else:
        assert latencies == sorted(latencies), result
    return result


def check_threads(result, pids):
    threads = result["threads"]
    assert {thread["pid"] for thread in threads} == set(pids), threads
    assert {"lockd", "lockd-store"} <= {thread["name"] for thread in threads}, threads
    times = [thread["cpu_us_per_op"] for thread in threads]
    assert times == sorted(times, reverse=True) and times[0] > 0, times
    assert result["busiest_cpu_us_per_op"] == times[0], result


def options_of(settings):
    """The command line options that give these settings."""
    return [part for name, value in settings.items()
            for part in ("--" + name.replace("_", "-"), str(value))]


def target(cell):
    pids = ",".join(str(replica.process.pid) for replica in cell.replicas)
    return "--endpoints", cell.endpoints, "--pids", pids, *cell.identity_options()


@case("every workload runs against an existing cell", seconds=120)
def _():
    loads = (("lock", "--clients", "4"), ("lock", "--clients", "6", "--connections", "2"),
             ("handoff", "--clients", "4"), ("put", "--clients", "4"), ("get", "--clients", "4"),
             ("get", "--level", "stale"), ("cached-get",), ("elect", "--clients", "2"),
             ("app", "--clients", "4", "--names", "20"),
             ("watch", "--watchers", "5"), ("watch", "--watchers", "5", "--connections", "2"),
             ("mixed", "--names", "20", "--reads", "50", "--hot", "80", "--hot-names", "2",
              "--value-bytes", "100:8,5000:1,262144:1", "--clients", "3"))
    with shared_cell(**LEASES) as cell:
        for load in loads:
            result = bench_until(has_ops, *load, *target(cell))
            assert result["workload"] == load[0]
            assert result["errors"] == 0, result
            assert result["client_cpu_us_per_op"] is not None
            check_threads(result, [replica.process.pid for replica in cell.replicas])
            assert (result["level"] is None) == (load[0] not in ("get", "mixed"))
            assert (result["missed"] is None) == (load[0] != "cached-get")
            assert (result["events"] is None) == (load[0] != "app")
            assert result["late"] is None and result["unbegun"] is None
        with cell.client() as client:
            sizes = {client.call("node.stat", name=f"/ls/local/lockbench/mixed/0/{i}")
                     ["stat"]["size"] for i in range(20)}
        assert len(sizes) > 1 and sizes <= {100, 5000, 262144}, sizes


@case("stale reads aren't measured until the followers have their file", seconds=60)
def _():
    result = bench_until(has_ops, "get", "--level", "stale", "--clients", "16", "--lockd", LOCKD)
    assert "LOCKD_E_NO_NODE" not in result["errors_by_code"], result


@case("--fresh creates a lock or also its directory for each cycle, and leaves none", seconds=60)
def _():
    with Cell(count=1) as cell, cell.client() as client:
        cell.start()

        def next_instance():
            return client.call("node.create", name="/ls/local/probe", kind="file",
                               sequential=True)["stat"]["instance"]

        for fresh, nodes_each in (("file", 1), ("directory", 2)):
            before = next_instance()
            result = bench_until(lambda result: result["ops"] >= 10, "lock", "--fresh", fresh,
                                 *target(cell))
            assert result["errors"] == 0, result
            assert next_instance() - before > nodes_each * result["ops"], result
            assert not client.call("node.list", name="/ls/local/lockbench")["entries"]


@case("--data varied writes different values, within a run and between runs", seconds=60)
def _() -> None:
    with Cell(count=1) as cell, cell.client() as client:
        cell.start()

        def written(*options: str) -> set[str]:
            bench_until(has_ops, "put", "--clients", "4", *options, *target(cell))
            return {client.call("node.get", name=f"{FOLDER}/key-{i}")["content"] for i in range(4)}

        assert written() == {"v" * 256}
        values = written("--data", "varied") | written("--data", "varied")
        assert len(values) > 4, values
        for value in values:
            assert len(value) == 256 and value.isalnum() and len(set(value[-64:])) > 16, value


@case("elect writes each client's file once, and then only locks it", seconds=60)
def _() -> None:
    with Cell(count=1) as cell, cell.client() as client:
        cell.start()
        for size in (100000, 0):
            result = bench_until(lambda result: result["ops"] >= 20, "elect", "--clients", "2",
                                 "--value-bytes", size, *target(cell))
            assert result["errors"] == 0, result
            for name in (f"{FOLDER}/election-0", f"{FOLDER}/election-1"):
                stat = client.call("node.stat", name=name)["stat"]
                assert stat["size"] == size and stat["lock_generation"] > 0, stat
                assert stat["generation"] <= 4, stat  # bench_until() may take this many runs.
                client.call("node.delete", name=name)


@case("app mixes its operations, and needs rights only on its folder", seconds=120)
def _() -> None:
    with Cell(count=1) as cell, cell.client(ADMIN) as admin:
        cell.start()
        first = admin.call("node.create", name=FOLDER, kind="directory")["stat"]["instance"]
        admin.call("node.set_acl", name=FOLDER, read="users", write="users", change="admins")
        admin.call("node.set_acl", name="/ls/local", read="admins", write="admins")
        admin.close()  # On a slow machine, the two runs outlast the deadline of an idle connection.
        for names, watchers_each in ((128, 0.5), (32, 2)):
            result = bench_until(lambda result: result["ops"] >= 2000, "app", "--clients", "16",
                                 "--names", names, *target(cell))
            assert result["errors"] == 0, result
            assert 0.14 < result["events"] / watchers_each / result["ops"] < 0.26, result
        files = [admin.call("node.stat", name=f"{FOLDER}/app/0/{i}")["stat"] for i in range(128)]
        assert {100, 1000} <= {file["size"] for file in files} <= {100, 1000, 10000}, files
        elections = [admin.call("node.stat", name=f"{FOLDER}/election-{i}")["stat"]
                     for i in range(16)]
        assert {file["size"] for file in elections} == {10000}, elections
        assert any(file["lock_generation"] for file in elections), elections
        # Each order has created a node, and left none.
        assert len(admin.call("node.list", name=FOLDER)["entries"]) == 17
        last = admin.call("node.create", name=f"{FOLDER}/last", kind="file")["stat"]["instance"]
        assert last - first > 400, (first, last)


@case("idle keeps its sessions alive over the requested number of connections", seconds=60)
def _():
    with shared_cell(**LEASES) as cell:
        for connections in (30, 2):
            result = bench("idle", "--clients", "30", "--connections", connections, *SHORT,
                           *target(cell))
            assert (result["clients"], result["conns"]) == (30, connections)
            assert result["ops"] == 0 and result["errors"] == 0, result
            assert result["server_cpu_us_per_s"] is not None


@case("at a fixed rate latencies count from when an operation was due", seconds=60)
def _():
    with Cell(count=1) as cell:
        cell.start()
        # A rate that is easy to reach.  Each client's first operation may begin early.
        result = bench_until(has_ops, "get", "--clients", "4", "--rate", "20", *target(cell))
        assert result["ops"] <= 20 * result["seconds"] + 6, result
        # A rate that can't be reached, so operations begin late.  Latencies counted from the
        # beginning of each operation could not add up to more than the window.
        result = bench_until(lambda result: result["ops"] >= 100, "get", "--rate", "10000000",
                             *target(cell))
        assert result["p50_us"] * result["ops"] / 2 > result["seconds"] * 1e6, result
        assert result["late"] > result["ops"] and result["unbegun"] > result["ops"], result


@case("nodes, sessions, locks and watches are created before the clients begin", seconds=60)
def _():
    many = {"nodes": 1100, "sessions": 30, "locks": 20, "waiters": 25, "watches": 40, "writes": 50}
    with shared_cell(**LEASES) as cell:
        result = bench_until(has_ops, "put", *options_of(many), *target(cell))
        assert result["errors"] == 0, result
        assert many.items() <= result["settings"].items(), result
        with cell.client() as client:
            assert client.call("node.stat", name="/ls/local/scale/1/99")["stat"]["size"] == 1
            written = client.call("node.stat", name="/ls/local/scale/written")["stat"]
            assert written["generation"] == many["writes"], written


@case("refused operations are counted by error code", seconds=60)
def _():
    with Cell(count=1) as cell:
        cell.start()
        ok(cell.root("quota", "/ls/local", "--bytes", "1MiB"))
        bench_until(lambda result: result["errors_by_code"].get("LOCKD_E_OVERLOADED"),
                    "put", "--clients", "24", "--value-bytes", "262144", *target(cell))


@case("lockctl's variables for TLS have no effect, and an unusable file is named")
def _():
    with shared_cell(**LEASES) as cell:
        idle = (LOCKBENCH, "idle", "--clients", "1", *SHORT)
        fails(1, run(*idle, *target(cell), "--ca=/none/file"), "No such file")
    with Cell(1, plain=True) as cell:  # A script may measure it while the variables are set.
        cell.start()
        ok(run(*idle, *target(cell), identity={"LOCKD_CA": "/none/file"}))


@case("failover measures a gap after each kind of loss: kill, stop, term", seconds=120)
def _():
    def lose(loss):
        result = bench("failover", "--loss", loss, "--trials", "1", *OWN)
        assert result["ops"] == 1 and result["max_us"] > 0, result
        assert result["server_cpu_us_per_op"] is None, result

    threads = Threads()
    for loss in ("kill", "stop", "term"):
        threads.start(lose, loss)
    threads.join(110)


@case("failover kills several masters in a row while other clients put", seconds=120)
def _():
    result = bench("failover", "--deaths", "2", "--clients", "3", "--trials", "1", *OWN)
    assert result["ops"] == 1 and result["max_us"] > 0 and result["clients"] == 3, result


@case("reconnect kills the master of many clients with TLS", seconds=120)
def _():
    result = bench("reconnect", "--clients", "50", *OWN)
    assert result["ops"] == 50 and result["errors"] == 0, result


@case("restart kills a cell and starts it again with its files", seconds=120)
def _():
    result = bench("restart", "--trials", "2", "--nodes", "1100", "--cell", "1", *OWN)
    assert result["ops"] == 2 and result["errors"] == 0, result
    assert result["max_us"] > 1000, result


@case("--runs repeats a run; the printed settings, given as options, repeat it again",
      seconds=60)
def _():
    done = run(LOCKBENCH, "restart", "--runs", "2", "--trials", "1", "--nodes", "1", "--cell", "1",
               "--seed", "7", "--json", timeout=60)
    assert done.returncode == 0, done.stderr.decode()
    assert "medians of 2 runs" in done.stderr.decode()
    runs = [json.loads(line) for line in done.stdout.splitlines()]
    assert len(runs) == 2 and runs[0]["settings"] == runs[1]["settings"], runs
    settings = runs[0]["settings"] | {"runs": 1}
    assert settings["seed"] == 7
    again = run(LOCKBENCH, *options_of(settings), timeout=60)
    assert json.loads(again.stdout)["settings"] == settings


@case("an invalid option is refused, and the message names it")
def _():
    for arguments, named in (
            (("foo",), "foo"), (("put", "--clients", "0"), "--clients"),
            (("put", "--clients", "4294967297"), "--clients"),
            (("lock", "--reads", "9"), "--reads"), (("put", "--level", "stale"), "--level"),
            (("get", "--value-bytes", "1,2"), "--value-bytes"),
            (("put", "--value-bytes", "262145"), "--value-bytes"),
            (("put", "--value-bytes", "1:0"), "--value-bytes"),
            (("put", "--connections", "2"), "--connections"),
            (("get", "--data", "varied"), "--data"),
            (("app", "--value-bytes", "1"), "--value-bytes"),
            (("put", "--pids", "1"), "--pids"),
            (("put", "--endpoints", "a", "--cell", "1"), "--cell"),
            (("mixed", "--hot", "9", "--names", "9"), "--hot-names"),
            (("scale", "--sessions", "1"), "--waiters"), (("put", "--locks", "1"), "--locks"),
            (("put", "--watches", "1"), "--watches"), (("restart", "--nodes", "0"), "--nodes"),
            (("failover", "--endpoints", "a"), "--endpoints"),
            (("failover", "--deaths", "2", "--loss", "stop"), "--deaths"),
            (("failover", "--loss", "fire"), "fire")):
        done = run(LOCKBENCH, *arguments)
        assert done.returncode == 64, (arguments, done.returncode)
        assert named in done.stderr.decode().splitlines()[0], (arguments, done.stderr)


@case("the manual page has every workload, option and JSON member")
def _():
    page = re.sub(r"\\f.", " ", PAGE.read_text()).replace("\\-", "-")
    usage = run(LOCKBENCH, "--help").stdout.decode()
    options = set(re.findall(r"--([a-z-]+)", usage)) - {"help", "usage", "version"}
    workloads = set(re.findall(r"^  ([a-z-]+)  +[a-z]", usage, re.MULTILINE))
    assert len(options) > 20 and len(workloads) == 14, (options, workloads)
    members = set(bench_until(has_ops, "put", "--cell", "1"))
    for word in {f"--{option}" for option in options} | workloads | members:
        assert re.search(rf"(?<![\w-]){re.escape(word)}(?![\w-])", page), word


main()

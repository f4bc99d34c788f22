# SPDX-License-Identifier: Apache-2.0
"""Properties of the real daemon, for all pairs of settings and all kinds of clients.

No replica ends, no sanitizer reports, all replicas have the same state, and a client learns and
changes nothing for which it lacks the right.  A seed selects a row of settings, the events and the
requests.  LOCKD_TEST_SEEDS=FIRST-LAST runs other seeds than the usual ones.

Run it in a build with sanitizers.  Each seed plants secrets (daemon_vault.py), and searches every
byte that a client without the right receives for them.  Requests for a secret node and for a
missing one must get equal replies.  At the end the replicas are stopped amid requests, restarted
with the *late* values, which may prevent progress, and stopped again; each must exit with 0.

The requests also depend on replies, so a rare failure may need several runs of its seed.  Not
drawn: cells of more than four replicas, ports on all interfaces, and settings that differ between
replicas.
"""

import collections
import contextlib
import itertools
import json
import os
import pathlib
import random
import re

import daemon_events
from daemon_cell import DrawnCell, credential_of
from daemon_clients import KINDS, PRIVILEGED, REFUSED, RIGHTLESS, STRANGER, USER
from daemon_crowd import Crowd
from daemon_events import EVENTS, stop_amid_requests
from daemon_settings import ROWS, Late, row_of, valid_pairs
from daemon_vault import CANARY, Vault, assert_same, write_list
from harness import protection
from harness.group import wait_for_level
from harness.outcome import ok
from harness.programs import BUILD, LOCKCTL, run
from harness.random_requests import PARAMETERS
from harness.tap import Skip, case, complain, main, note, wait_for

ROOT = pathlib.Path(__file__).resolve().parents[3]
USUAL = range(1, ROWS + 1)
_FIRST, _, _LAST = os.environ.get("LOCKD_TEST_SEEDS", f"1-{ROWS}").partition("-")
SEEDS = range(int(_FIRST), int(_LAST or _FIRST) + 1)
EVENTS_EACH = 3
SITUATIONS = (
    *EVENTS, "a follower behind the log installs a snapshot", "a page is read",
    "the console is visited",
    "a client is over its limit", "an existing and a missing secret are compared",
    "a client is forwarded", "a group is tried", "the late settings have a master",
    *(f"{kind} calls every method at a {role} replica"
      for kind in KINDS for role in ("master", "follower")),
    *(f"outcome {outcome}" for outcome in ("ok", "denied", "not_master", "moved")))

counts = collections.Counter()
os.chdir("/")  # A relative data_dir must be the same for `lockd init` as for the replicas.


# -------------------------------------------------------------------- steps

def besiege(crowd):
    """Only clients without any right send requests, so nothing at all may change."""
    cell, before = crowd.vault.cell, crowd.vault.whole_state()
    for client in crowd.of(REFUSED, STRANGER, RIGHTLESS):
        for role in ("master", "follower")[:len(client.cell.replicas)]:
            crowd.call_every_method(client, role)
    assert_same(before, crowd.vault.whole_state())
    for replica in cell.replicas:  # On a busy machine, the epoch may also change without a cause.
        assert "handed over" not in replica.log() or re.search("durable|disk", replica.log())


def pry(crowd):
    for standing in (RIGHTLESS, USER):
        for client in [client for client in crowd.of(standing) if client.cell is crowd.vault.cell
                       and "limit" not in client.identity.kind][:1]:
            crowd.compare_twins(client.identity, 12)
            if standing == USER and not client.cell.in_group:
                crowd.read_history(client)


def choose_events(seed):
    """The rarer an event's settings, the likelier it is chosen.  At most one member joins."""
    chooser = random.Random(f"{seed} events")
    possible = [name for name, (_, allows) in EVENTS.items() if allows(row_of(seed))]
    rows = {name: sum(bool(EVENTS[name][1](row_of(other))) for other in USUAL) for name in possible}
    possible.sort(key=lambda name: chooser.random() * rows[name])
    joins = [name for name in possible if "new member" in name]
    return chooser.sample([name for name in possible if name != joins[1]][:EVENTS_EACH],
                          EVENTS_EACH)


def falls_behind(seed):
    """True for one row of each array."""
    first = seed - (seed - 1) % ROWS
    return seed == next(other for other in itertools.count(first) if row_of(other)["peers"] == 3)


def check_digests(cell):
    def states():
        statuses = [replica.status() for replica in cell.replicas]
        assert not cell.troubles(), cell.troubles()
        same = all(statuses) and len({status["slot_applied"] for status in statuses}) == 1
        return same and {status["digest"] for status in statuses}

    digests = wait_for("equal slots", states, 30)
    assert len(digests) == 1 and "" not in digests, digests


def stop_all(crowd):
    """LeakSanitizer runs at the exit."""
    for cell in crowd.cells:
        for replica in cell.replicas:
            stop_amid_requests(crowd, replica)
    crowd.close()


def run_with_late_settings(crowd):
    """This also shows that what the requests have left in the stores can be loaded."""
    for cell in crowd.cells:
        cell.late = True
        cell.write_configs()
        for replica in cell.replicas:
            replica.start(wait=False)
    crowd.clients = [client for client in crowd.clients if client.identity.port is not None
                     or not isinstance(client.cell.row["local_socket"], Late)]
    for cell in crowd.cells:
        elects = not any(isinstance(cell.row[name], Late) for name in ("times",
                                                                       "election_jitter_ms"))

        def has_started(cell=cell, elects=elects):
            assert not cell.troubles(), cell.troubles()
            logs = [replica.log().rpartition("replica.stopped")[2] for replica in cell.replicas]
            return all(replica.listens() for replica in cell.replicas) and (
                not elects or any("serving: " in log for log in logs))

        wait_for("the replicas to start", has_started, 30)
        counts["the late settings have a master"] += elects
    crowd.bursts(15)
    stop_all(crowd)


def check_logs(cell):
    secret = credential_of("user")[0][-64:]
    for replica in cell.replicas:
        audit = "".join(path.read_text() for path in replica.audit_path.parent.iterdir())
        assert not any(word in audit + replica.log() for word in (f"{CANARY} text", secret))
        cut = 0  # Each abrupt end may cut one line off.
        for line in audit.split("\n")[:-1]:
            try:
                assert "result" in json.loads(line)
            except ValueError:
                cut += 1
        log = replica.log()
        assert cut <= log.count("replica.started") - log.count("replica.stopped")


# ------------------------------------------------------------------- trials

def try_cell(seed, cell):
    cell.start()
    wait_for_level(cell)
    cell.restrict()
    write_list(cell)
    vault = Vault(cell)
    cell.wait_stored()
    crowd = Crowd(seed, vault, [cell], counts)
    besiege(crowd)
    pry(crowd)
    for client in crowd.of(USER, PRIVILEGED):
        for role in ("master", "follower")[:cell.row["peers"]]:
            crowd.call_every_method(client, role)
    for name in choose_events(seed):
        with remark(f"while {name}"):
            EVENTS[name][0](crowd, cell)
            crowd.bursts(4)
            vault.keep_alive()
        counts[name] += 1
    if falls_behind(seed):
        daemon_events.fall_behind(crowd, cell)
        counts["a follower behind the log installs a snapshot"] += 1
    crowd.allow_members()
    crowd.bursts(15)
    vault.check()
    check_digests(cell)
    stop_all(crowd)
    crowd.unleash(forges=False)
    run_with_late_settings(crowd)
    check_logs(cell)


def try_group(seed, east, west):
    def group(*arguments):
        ok(run(LOCKCTL, "--endpoints", east.endpoints, "group", *arguments,
               identity=protection.certificate("admin")))

    for cell in (east, west):
        cell.start()
        wait_for_level(cell)
    east.restrict()
    write_list(east)
    for cell in (east, west):
        east.add_credential(cell.relay_principal)
        cell.in_group = True
    for name in "ab":
        east.put(f"/{name}", kind="directory")
    hides_addresses = east.row["forward"] == "first"
    group("create", "prod", *("--advertise", east.endpoints) * hides_addresses)
    group("add", west.endpoints, *("--advertise", west.endpoints) * hides_addresses)
    for name, cell in (("a", east), ("b", west), ("vault", west), ("shelf", west)):
        group("move", name, cell.name)
    vault = Vault(west)
    crowd = Crowd(seed, vault, [east, west], counts)
    # The cells of a group trust each other's replicas.
    crowd.clients = [client for client in crowd.clients if "replica" not in client.identity.kind]
    besiege(crowd)
    pry(crowd)
    crowd.bursts(80)
    vault.check()
    crowd.unleash(forges=True)  # Such orders may pause all names.
    crowd.bursts(80)
    stop_all(crowd)
    run_with_late_settings(crowd)
    counts["a group is tried"] += 1


@contextlib.contextmanager
def remark(text):
    try:
        yield
    except Exception:
        complain(text)
        raise


def run_seed(seed, name, trial, *rows):
    with contextlib.ExitStack() as stack:
        cells = [stack.enter_context(DrawnCell(row)) for row in rows]
        stack.enter_context(remark(
            f"seed {seed}: {rows[0]}\nthe first replica began with "
            f"{json.dumps(cells[0].replicas[0].config())}\nto repeat it: LOCKD_TEST_SEEDS={seed} "
            f"{ROOT}/tests/process/run.py {BUILD} daemon '{name}'"))
        trial(seed, *cells)


# -------------------------------------------------------------------- cases

@case("the random requests have every method")
def _():
    operations = (ROOT / "lease" / "api" / "operation.h").read_text()
    assert set(PARAMETERS) == set(re.findall(r'X\(OP_\w+, "([a-z_.]+)"', operations))


@case("the usual seeds have every valid pair of values")
def _():
    rows = [row_of(seed) for seed in USUAL]
    pairs = {pair for row in rows for pair in itertools.combinations(row.items(), 2)}
    assert pairs == valid_pairs()


@case("the usual seeds use every setting that the daemon accepts")
def _():
    def fields(value, path):
        if isinstance(value, list):
            return {field for element in value for field in fields(element, path)}
        members = value.items() if isinstance(value, dict) else ()
        return {field for name, member in members
                for field in ((path, name), *fields(member, path or name))}

    used = set()
    for seed in USUAL:
        with DrawnCell(row_of(seed)) as cell:
            cell.late = seed % 2 == 0
            used |= fields(cell.replicas[0].config(), "")
    accepted = {
        (path.stem.replace("fields", ""), name)
        for path in (ROOT / "lockd" / "config").glob("*.c")
        for name in re.findall(r'(?:^ +\{|strcmp\(name, )"(\w+)"', path.read_text(), re.MULTILINE)}
    assert len(accepted) > 50 and not accepted - used, accepted - used


def add_cases(seed):
    @case(f"seed {seed} of a cell", seconds=150)
    def _():
        run_seed(seed, "of a cell", try_cell, row_of(seed))

    # lockctl needs certificates, and the cells must reach each other with these.
    row = row_of(seed) | {"peers": 1, "tls": "ca"}
    if seed % 10 == 1:
        row["other_cells"] = "credential" if seed % 20 == 1 else None

        @case(f"seed {seed} of a group", seconds=150)
        def _():
            run_seed(seed, "of a group", try_group, row | {"cell": "east"}, row | {"cell": "west"})


for _seed in SEEDS:
    add_cases(_seed)


@case("every situation has occurred")
def _():
    note("\n".join(f"{count:6} {name}" for name, count in sorted(counts.items())))
    if SEEDS != USUAL or not counts:
        raise Skip("only the usual seeds together promise that")
    assert not [name for name in SITUATIONS if not counts[name]], [
        name for name in SITUATIONS if not counts[name]]


main()

# SPDX-License-Identifier: Apache-2.0
"""recipes.py -- plays faults for the five Python programs of the guides, or for the same
programs with other clients.

Two instances of each program run, A and B.  A has the lock when the fault comes.
"""

from __future__ import annotations

import pathlib
import re
import sqlite3
import threading
import time
from typing import Dict, List, NamedTuple, Optional, Protocol, Sequence

from harness.cell import LOCKCTL, Cell
from harness.instances import Instance, Network, Verdict, judge, wait_until
from harness.manual import programs
from harness.programs import BUILD, environment
from harness.tap import PATIENCE
from harness.user import give_away, unprivileged

RECIPES = ("leader", "cron", "config", "fence", "scheduler")
FAULTS = ("leader killed", "client stopped", "network cut")
PATIENT = 30.0  # So long may it take until an instance is back.


class Servers(Protocol):
    """A cell of any of the services."""

    environment: Dict[str, str]  # For the programs.

    def kill_leader(self) -> None: ...

    def restart(self) -> None: ...

    def put(self, value: str) -> bool: ...


class Lockd:
    """A cell of lockd, whose programs use the package that was just built."""

    def __init__(self, cell: Cell) -> None:
        self.cell = cell
        self.environment = {**environment(cell.identity()), "LOCKD_ENDPOINTS": cell.endpoints,
                            "PYTHONPATH": str(LOCKCTL.parents[1] / "libclient" / "python")}
        cell.lockctl("mkdir", "-p", "conf")

    def kill_leader(self) -> None:
        self.cell.master().kill()

    def restart(self) -> None:
        self.cell.restart_killed()

    def put(self, value: str) -> bool:
        return bool(self.cell.lockctl("put", "conf/port", value).returncode == 0)


class Outcome(NamedTuple):
    """What has happened to one program."""

    verdict: Verdict
    ended: List[str]  # Instances that should still run, with their last words.
    back: Optional[float]  # Seconds until A worked again after B had died.  None: not at all.
    done: int = 0  # cron: how often the job was done.
    late: float = 0.0  # config: the longest time until A had a change.


def write_programs(folder: pathlib.Path, names: Sequence[str] = RECIPES
                   ) -> Dict[str, pathlib.Path]:
    """Writes programs of the manual into a folder."""
    sources = {}
    for name, source in programs("python").items():
        if name in names:
            sources[name] = folder / f"{name}.py"
            sources[name].write_text(source)
    return sources


def prepare_database(folder: pathlib.Path) -> None:
    """Makes the counter's database, which also notes the token of each write."""
    with sqlite3.connect(folder / "counter.db") as db:
        db.executescript(programs("sql")["counter"] + """
            CREATE TABLE written (token INTEGER NOT NULL);
            CREATE TRIGGER note AFTER UPDATE OF value ON counter
            BEGIN INSERT INTO written VALUES (new.token); END;""")


def check_database(folder: pathlib.Path) -> None:
    """No write of an old holder was accepted, and none was overwritten."""
    with sqlite3.connect(folder / "counter.db") as db:
        db.execute("BEGIN")  # The holder is still writing, and both queries must see one state.
        tokens = [token for token, in db.execute("SELECT token FROM written ORDER BY rowid")]
        value, = db.execute("SELECT value FROM counter").fetchone()
    assert tokens == sorted(tokens), f"tokens of accepted writes: {tokens}"
    assert value == len(tokens), f"the counter is {value} after {len(tokens)} writes"


class Writer:
    """Writes the configuration once a second."""

    def __init__(self, servers: Servers) -> None:
        self.servers = servers
        self.written: Dict[int, float] = {}
        self.ended = threading.Event()
        self.thread = threading.Thread(target=self._run, daemon=True)
        self.thread.start()

    def _run(self) -> None:
        number = 0
        while not self.ended.wait(1.0):
            if self.servers.put(str(number + 1)):
                number += 1
                self.written[number] = time.time()

    def stop(self) -> None:
        self.ended.set()
        self.thread.join()

    def latest_delay(self, reader: Instance, ready: float) -> float:
        """The longest time from a write until the reader had it.  It counts from `ready` on."""
        seen = [(line.at, int(line.rest)) for line in reader.did("config")]
        return max(0.0, *(next((at for at, value in seen if value >= number), float("inf")) -
                          max(written, ready) for number, written in self.written.items()))


class Play:
    """The five programs on a running cell, and one fault.

    For a `test`, times don't matter: the programs run without privileges and get more time, and a
    fault of the holders lasts until the others have taken over."""

    def __init__(self, servers: Servers, sources: Dict[str, pathlib.Path], folder: pathlib.Path,
                 network: Optional[Network], test: bool = False) -> None:
        self.test = test
        self.patient = PATIENT * (PATIENCE if test else 1)
        self.servers = servers
        self.sources = sources
        self.folder = folder
        self.network = network
        self.pairs: Dict[str, List[Instance]] = {}

    def _start(self, name: str, which: str) -> Instance:
        instance = Instance(f"{name} {which}", self.sources[name], self.servers.environment,
                            self.network, self.folder / f"{name}-{which}.log",
                            unprivileged(BUILD) if self.test else ())
        self.pairs.setdefault(name, []).append(instance)
        return instance

    def start(self) -> None:
        prepare_database(self.folder)
        if self.test:
            give_away(BUILD, self.folder)
        assert self.servers.put("0")
        first = [self._start(name, "A") for name in self.sources]
        for instance in first:
            assert wait_until(lambda: instance.lines, self.patient), words(instance)
        for name in self.sources:
            self._start(name, "B")
        time.sleep(2.0)

    def hurt(self, fault: str, seconds: float) -> None:
        """The fault lasts for some seconds."""
        victims = [pair[0] for pair in self.pairs.values()]
        if fault == "leader killed":
            self.servers.kill_leader()
            time.sleep(seconds)
            self.servers.restart()
        elif fault == "client stopped":
            for victim in victims:
                victim.pause()
            self._wait_replaced(seconds)
            for victim in victims:
                victim.resume()
        else:
            assert self.network is not None
            for victim in victims:
                self.network.cut(victim.group)
            self._wait_replaced(seconds)
            self.network.heal()

    def _wait_replaced(self, seconds: float) -> None:
        time.sleep(seconds)
        for name in set(self.pairs) - {"cron", "config"} if self.test else ():
            heir = self.pairs[name][1]
            assert wait_until(lambda: heir.did("begin"), self.patient), words(heir)

    def run(self, fault: str, seconds: float, after: float) -> Dict[str, Outcome]:
        """Plays it, and waits `after` seconds before it judges."""
        self.start()
        writer = Writer(self.servers)
        since = time.time()
        self.hurt(fault, seconds)
        repaired = time.time()
        time.sleep(after)
        writer.stop()
        until = time.time()
        outcomes = {}
        for name, pair in self.pairs.items():
            verdict = judge(pair, since, until)
            ended = [words(one) for one in pair if one.process.poll() is not None]
            outcomes[name] = Outcome(verdict, ended, None)
        if "config" in outcomes:
            reader = self.pairs["config"][0]
            wait_until(lambda: writer.latest_delay(reader, since) < float("inf"),
                       self.patient if self.test else 1.0)
            ready = since if fault == "leader killed" else repaired  # A itself was not hurt.
            late = writer.latest_delay(reader, ready)
            outcomes["config"] = outcomes["config"]._replace(late=late, back=0.0)
        for name, seconds_back in self._succession().items():
            outcomes[name] = outcomes[name]._replace(back=seconds_back)
        if "cron" in outcomes:
            outcomes["cron"] = self._finish_job(outcomes["cron"], since)
        if "fence" in outcomes:
            check_database(self.folder)
        return outcomes

    def _finish_job(self, outcome: Outcome, since: float) -> Outcome:
        """The job ends by itself."""
        pair = self.pairs["cron"]
        wait_until(lambda: all(one.process.poll() is not None for one in pair), self.patient)
        hanging = [f"{one} hangs" for one in pair if one.process.poll() is None]
        ends = [len(one.did("end")) for one in pair]
        # If the fault comes late, A finishes the job but fails to record that, so B repeats it.
        if self.test and ends == [1, 1] and pair[0].process.poll():
            ends[0] = 0
        return outcome._replace(verdict=judge(pair, since, time.time()), ended=hanging, back=0.0,
                                done=sum(ends))

    def _succession(self) -> Dict[str, Optional[float]]:
        """Kills the holders.  Returns how long it took until the others worked."""
        killed, found = {}, {}
        for name in set(self.pairs) - {"cron", "config"}:
            pair = self.pairs[name]
            holder = max(pair, key=lambda one: one.did("begin")[-1].at if one.did("begin") else 0)
            heir = pair[1 - pair.index(holder)]
            holder.kill()
            killed[name] = (heir, time.time())
        for name, (heir, at) in killed.items():
            def works() -> Optional[float]:
                return next((line.at for line in heir.did("begin") if line.at > at), None)

            wait_until(works, self.patient - (time.time() - at))
            began = works()
            found[name] = None if began is None else began - at
        return found

    def stop(self) -> None:
        for pair in self.pairs.values():
            for instance in pair:
                instance.kill()


def words(instance: Instance) -> str:
    """How an instance has ended, with the error that it has printed."""
    log = instance.log.read_text(errors="replace")
    errors = re.findall(r"^\S*(?:Error|Exception|Exit)\b.*", log, re.MULTILINE)
    return f"{instance} exited with {instance.process.poll()}: {''.join(errors[-1:])}"

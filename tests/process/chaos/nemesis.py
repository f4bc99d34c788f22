# SPDX-License-Identifier: Apache-2.0
"""nemesis.py -- the kinds of faults, for one cell and for the cells of a group.

Each kind is a function that begins the fault.  It returns a text for the log and a function that
ends the fault, or None if there is no possible target at the moment.
"""

from __future__ import annotations

import os
import random
import shutil
import signal
import subprocess
from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING, NamedTuple, Optional

from chaos.clients import Clients, Program
from chaos.machines import Machine
from chaos.net import CLIENT_HOSTS, LISTENED
from harness import protection
from harness.outcome import ok
from harness.tap import PATIENCE

if TYPE_CHECKING:
    from chaos.run import Run

Fault = Optional[tuple[str, Callable[[], None]]]
Begin = Callable[["Run"], Fault]


class Kind(NamedTuple):
    weight: int
    shortest_s: float
    longest_s: float
    begin: Begin


KINDS: dict[str, Kind] = {}


def kind(weight: int, shortest_s: float, longest_s: float) -> Callable[[Begin], Begin]:
    def register(begin: Begin) -> Begin:
        KINDS[begin.__name__] = Kind(weight, shortest_s, longest_s, begin)
        return begin

    return register


def draw(rng: random.Random, kinds: Sequence[str]) -> tuple[str, float]:
    """A kind and its duration.  Short durations are more frequent than long ones."""
    name = rng.choices(kinds, [KINDS[name].weight for name in kinds])[0]
    _, shortest, longest, _ = KINDS[name]
    return name, shortest + (longest - shortest) * rng.random() ** 3


def _free(among: Iterable[Machine | None]) -> list[Machine]:
    return [one for one in among if one is not None and one.alive() and not one.busy]


def _mortal(among: Iterable[Machine]) -> list[Machine]:
    return [one for one in among if not one.spared]


def _one(run: Run, mortal: bool = False) -> list[Machine]:
    free = _free(_mortal(run.replicas) if mortal else run.replicas)
    return free and [run.rng.choice(free)]


def _one_master(run: Run) -> list[Machine]:
    return _free([run.rng.choice(run.cells).find_master()])


def _occupy(victims: list[Machine], text: str, undo: Callable[[Machine], None]) -> Fault:
    """Keeps other faults and the supervisor away from the victims until the end."""

    def end() -> None:
        for replica in victims:
            undo(replica)
            replica.busy = False

    for replica in victims:
        replica.busy = True
    return (" ".join(map(str, victims)) + text, end) if victims else None


# ------------------------------------------------------------------ processes


def _kill(victims: list[Machine]) -> Fault:
    victims = _mortal(victims)
    for replica in victims:
        replica.process.kill()  # All at the same moment.
    for replica in victims:
        replica.kill()
    return _occupy(victims, f"; {sum(one.lost for one in victims)} unsynced changes lost",
                   lambda replica: replica.start(wait=False))


@kind(4, 0.0, 8.0)
def kill(run: Run) -> Fault:
    return _kill(_one(run, mortal=True))


@kind(4, 0.0, 8.0)
def kill_master(run: Run) -> Fault:
    return _kill(_one_master(run))


@kind(1, 0.0, 8.0)
def kill_masters(run: Run) -> Fault:
    return _kill(_free(cell.find_master() for cell in run.cells))


@kind(1, 0.0, 3.0)
def kill_cell(run: Run) -> Fault:
    return _kill(_free(run.rng.choice(run.cells).replicas))


@kind(1, 0.0, 3.0)
def kill_all(run: Run) -> Fault:
    return _kill(_free(run.replicas))


def _pause(victims: list[Machine]) -> Fault:
    for replica in victims:
        replica.pause()
    return _occupy(victims, "", Machine.resume)


@kind(4, 1.0, 60.0)
def pause(run: Run) -> Fault:
    return _pause(_one(run))


@kind(3, 1.0, 10.0)
def pause_master(run: Run) -> Fault:
    return _pause(_one_master(run))


@kind(1, 0.3, 3.0)
def pause_cell(run: Run) -> Fault:
    return _pause(_free(run.rng.choice(run.cells).replicas))


@kind(4, 1.0, 15.0)
def pause_client(run: Run) -> Fault:
    client = run.rng.choice(run.clients.all)
    client.signal(signal.SIGSTOP)
    return client.name, lambda: client.signal(signal.SIGCONT)


def _restart(program: Program | None) -> Fault:
    if program is None or program.process is None:
        return None
    program.check()
    program.kill()
    return program.name, program.start


@kind(2, 0.0, 3.0)
def kill_client(run: Run) -> Fault:
    return _restart(run.rng.choice([one for one in run.clients.all if not one.spared]))


@kind(2, 0.0, 3.0)
def kill_server(run: Run) -> Fault:
    """The file server; its highest tokens must survive."""
    return _restart(run.server)


# --------------------------------------------------------------- the network


def _link(run: Run, peers_only: bool = False) -> str:
    """Picks a link within a cell, or else one from the clients or from another cell.  Links on
    which a follower forwards a client are preferred."""
    peers = peers_only or run.rng.random() < 0.7
    hosts = {*CLIENT_HOSTS, *(replica.name for replica in run.replicas)}
    links = [link.name for link in run.network.links
             if link.peers == peers and {link.source, link.target} <= hosts]
    preferred = [name for name in run.network.forwarded().links if name in links]
    return run.rng.choice(preferred if preferred and run.rng.random() < 0.5 else links)


def _rule(run: Run, count: int = 3, damages: bool = False, **rule: int) -> Fault:
    """Applies a rule to one direction each of 1 to `count` links.  Without TLS, only the frames
    that a replica sends have a checksum that shows damage."""
    frames = damages and not run.network.tls
    directions = ("forth",) if frames else ("forth", "back")
    targets = sorted({f"{_link(run, frames)} {run.rng.choice(directions)}"
                      for _ in range(run.rng.randint(1, count))})
    words = " ".join(f"{key}={value}" for key, value in rule.items())

    def apply(words: str) -> None:
        for target in targets:
            run.network.command(f"set {target} {words}")

    apply(words)
    return f"{words} on {', '.join(targets)}", lambda: apply("")


@kind(3, 1.0, 10.0)
def delay(run: Run) -> Fault:
    longest = run.rng.choice((5, 50, 400))
    return _rule(run, count=6, delay=run.rng.randint(1, longest), jitter=longest)


@kind(3, 1.0, 12.0)
def stall(run: Run) -> Fault:
    return _rule(run, stall=1)


@kind(2, 1.0, 8.0)
def throttle(run: Run) -> Fault:
    return _rule(run, rate=run.rng.choice((2000, 20000, 200000)))


@kind(2, 1.0, 8.0)
def split(run: Run) -> Fault:
    return _rule(run, split=run.rng.choice((1, 7, 100)))


@kind(2, 1.0, 8.0)
def flip(run: Run) -> Fault:
    return _rule(run, damages=True, flip=run.rng.choice((1000, 20000, 200000)))


@kind(2, 1.0, 8.0)
def duplicate(run: Run) -> Fault:
    return _rule(run, count=6, damages=True, twice=run.rng.choice((10000, 500000)))


@kind(2, 1.0, 8.0)
def lose_frames(run: Run) -> Fault:
    return _rule(run, count=6, damages=True, lose=run.rng.choice((10000, 200000)))


def _break(run: Run, command: str) -> Fault:
    name = _link(run)
    run.network.command(f"{command} {name}")
    return name, lambda: run.network.command(f"reset {name}")


@kind(2, 0.0, 0.0)
def reset(run: Run) -> Fault:
    return _break(run, "reset")


@kind(2, 5.0, 20.0)
def half_open(run: Run) -> Fault:
    return _break(run, "orphan")


def _packets(run: Run, percent: int) -> Fault:
    replica = run.rng.choice(run.replicas)
    directions = run.rng.choice((("from",), ("to",), ("from", "to")))
    run.network.drop(replica.name, directions, percent)
    text = f"{percent} % of the packets {' and '.join(directions)} {replica}"
    # This also ends other injections that drop packets of the same replica.
    return text, lambda: run.network.pass_all(replica.name)


@kind(4, 1.0, 12.0)
def cut(run: Run) -> Fault:
    return _packets(run, 100)


@kind(3, 1.0, 10.0)
def packet_loss(run: Run) -> Fault:
    return _packets(run, run.rng.choice((5, 20, 50)))


@kind(2, 1.0, 8.0)
def narrow(run: Run) -> Fault:
    name = run.rng.choice(run.replicas).name
    if name in run.network.narrowed:
        return None
    run.network.narrow(name)
    return name, lambda: run.network.widen(name)


# ------------------------------------------------------------------ the disk


def _disk(run: Run, left: int | None = None, **faults: int) -> Fault:
    """`left` fills the disk up to this many bytes.  The supervisor restarts the victim whenever
    it ends."""
    free = [replica for replica in _free(_mortal(run.replicas)) if not replica.failing]
    if not free:
        return None
    victim = run.rng.choice(free)
    victim.failing = victim.excused = True
    victim.disk.set_faults(**faults)
    if left is not None:
        victim.disk.fill(left)

    def end() -> None:
        victim.disk.set_faults()
        victim.disk.make_room()
        victim.failing = False

    return f"{victim}: {faults or f'{left} bytes free'}", end


@kind(2, 1.0, 5.0)
def eio(run: Run) -> Fault:
    return _disk(run, eio=run.rng.choice((100, 5000, 1000000)))


@kind(2, 1.0, 5.0)
def enospc(run: Run) -> Fault:
    return _disk(run, enospc=run.rng.choice((100, 5000, 1000000)))


@kind(2, 1.0, 8.0)
def short_writes(run: Run) -> Fault:
    return _disk(run, short=run.rng.choice((10000, 500000)))


@kind(3, 1.0, 10.0)
def slow_disk(run: Run) -> Fault:
    return _disk(run, slow=run.rng.choice((5000, 100000, 3000000)))


@kind(2, 1.0, 8.0)
def full_disk(run: Run) -> Fault:
    return _disk(run, left=run.rng.choice((0, 200000, 4 << 20)))


@kind(2, 1.0, 4.0)
def read_only(run: Run) -> Fault:
    """Starts a replica on a read-only disk; it must end with status 1."""
    victims = [replica for replica in _one(run, mortal=True) if not replica.failing]
    for victim in victims:
        victim.kill()
        victim.disk.remount("ro")
        victim.start(wait=False)

    def undo(victim: Machine) -> None:
        status = victim.process.wait(PATIENCE * 30)
        assert status == 1, f"{victim} ended with {status} on a read-only disk"
        victim.disk.remount("rw")
        victim.kill()
        victim.start(wait=False)

    return _occupy(victims, "", undo)


# -------------------------------------------------------------------- limits


def _limited(run: Run, limit: str) -> Fault:
    victims = _one(run, mortal=True)
    for victim in victims:
        victim.kill()
        victim.start(wait=False, under=("prlimit", f"--{limit}"))

    def undo(victim: Machine) -> None:
        status = victim.process.poll() or 0
        assert status >= 0, f"{victim} died of signal {-status} with the limit {limit}"
        victim.kill()
        victim.start(wait=False)

    return _occupy(victims, f": {limit}", undo)


@kind(1, 3.0, 8.0)
def few_descriptors(run: Run) -> Fault:
    return _limited(run, f"nofile={run.rng.choice((12, 24, 40, 64, 100))}")


@kind(1, 3.0, 8.0)
def little_memory(run: Run) -> Fault:
    return _limited(run, f"as={run.rng.choice((200, 480, 520, 560)) << 20}")


# ------------------------------------------------------------------- members


@kind(2, 0.0, 0.0)
def replace(run: Run) -> Fault:
    """A replica is lost for good with its disk; a new replica takes its place."""
    if run.replacing is not None or not (victims := _one(run, mortal=True)):
        return None
    victim, cell = victims[0], victims[0].cell
    victim.kill()
    newcomer = cell.new_replica(cell.replicas[-1].number + 1)
    cell.replicas.remove(victim)
    cell.replicas.append(newcomer)
    newcomer.write_config()
    ok(newcomer.lockd("init", "--join"))
    newcomer.start(wait=False)
    process: subprocess.Popen[bytes] | None = None
    for client in run.clients.all:  # A port that forwards reveals no new addresses.
        if client.seat.host == LISTENED and (stopped := _restart(client)):
            stopped[1]()

    def repeat_command() -> bool:
        nonlocal process
        if process is not None and process.poll() in (None, 0):
            return process.returncode == 0
        master = cell.find_master()
        process = master and run.lockctl("--timeout", "5s", "member", "replace", victim.number,
                                         newcomer.number, newcomer.peer, master=master)
        return False

    run.replacing = repeat_command
    return f"{victim} is lost, {newcomer} takes its place", lambda: None


@kind(2, 0.0, 0.0)
def transfer(run: Run) -> Fault:
    if (master := run.rng.choice(run.cells).find_master()) is None:
        return None
    run.lockctl("--timeout", "5s", "transfer", master=master)
    return f"mastership from {master}", lambda: None


# ------------------------------------------------- the files of a protected cell


@kind(2, 0.0, 8.0)
def renew(run: Run) -> Fault:
    """A replica gets a new certificate, and only at the end the key that goes with it."""
    victims = [] if run.options.plain else [one for one in _one(run) if one.ready()]
    if not victims:
        return None
    # The replica with the same number in another cell would get the same file names.
    issued, own = protection.authority().replica(victims[0]), victims[0].config()["tls"]
    for part in ("cert", "key"):
        os.replace(issued[part], f"{own[part]}.new")

    def install(victim: Machine, part: str = "key") -> None:
        os.replace(f"{own[part]}.new", own[part])
        victim.hang_up()

    install(victims[0], "cert")
    return _occupy(victims, "", install)


@kind(2, 0.0, 0.0)
def revoke(run: Run) -> Fault:
    """Some clients get a new certificate.  The old one is revoked, which disconnects them."""
    starting = any(one.process and one.history.stat().st_size == 0 for one in run.clients.all)
    if run.options.plain or starting:  # It might read the new certificate with the old key.
        return None
    authority, name = protection.authority(), run.rng.choice((Clients.PRINCIPAL, protection.HOST))
    old = shutil.copy(authority.files(f"client-{name}")["cert"], run.folder / "revoked.pem")
    run.revoked = authority.context(f"client-{name}")
    authority.client(name)
    authority.cert("revoke", old)
    for replica in run.replicas:
        replica.hang_up()
    return f"the old certificate of {name}", lambda: None


@kind(2, 0.0, 8.0)
def rotate_audit(run: Run) -> Fault:
    """Renames all audit logs, as logrotate does, and sends SIGHUP at the end."""
    victims = [one for one in run.replicas if one.ready() and one.audit_path.exists()]
    for replica in victims:
        replica.audit_path.rename(f"{replica.audit_path}.{run.faults['rotate_audit']}")

    def end() -> None:
        for replica in victims:
            replica.hang_up()

    return (" ".join(map(str, victims)), end) if victims else None

# SPDX-License-Identifier: Apache-2.0
"""page.py -- runs the examples on a page of the manual and compares their output.

A scenario is a section of the page with blocks like this one:

    ```console
    $ lockctl status
    cell       a, id [...]
    [...]
    a2$ lockd --config a2.json
    [...] info peer.connected replica=1 [...]
    ```

The prompt names the machine, and `master$` is the master's.  Commands there have no certificate,
and $SOCKET is the replica's local socket.  `$` alone is an administrator on any machine.  The
expected output follows the command.  In it, `[...]` stands for any text within a line or, on a line
of its own, for any number of lines.  Whitespace may differ in width.  A read-only command
(READ_ONLY) is repeated until it prints the expected output.  `lockd` keeps running; its log must
contain the given lines in their order, and may contain others.

Comments in the page's source name events that the test must cause: between two commands
`<!-- replica 2 is killed -->`, and before the cell starts `<!-- before: ... -->`.

The page itself is the test, because a runbook that is tested separately agrees with its test, not
with the programs.  Here a reworded message fails on the page, where its author sees in which
situation an operator reads it.  The output isn't generated either, or its changes would go unread.

The page uses the machines 10.0.0.1, 10.0.0.2 and so on, and folders such as /backup.  Here, the
machines are loopback addresses, and the folders lie in a temporary one.  Certificates that are made
in tls/ appear in /etc/lockd/tls at once.  Commands and daemons run without privileges.
"""

import itertools
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile
import time

from harness.cell import BAD_LOG, LOCKCTL, LOCKD, LOCKDUMP, PREVIOUS
from harness.programs import BUILD, environment
from harness.tap import PATIENCE, complain, wait_for
from harness.user import give_away, unprivileged

READ_ONLY = ("lockctl status", "lockctl health", "lockctl member list", "lockctl get",
             "lockctl locks")
SECONDS = 30.0  # The timeout of every wait on an idle machine.
FOLDERS = ("/var/lib/lockd", "/var/log/lockd", "/etc/lockd", "/backup", "/mnt/new")

_STEP = re.compile(r"^```(\w+)\n(.*?)^```$|^<!-- (before: )?(.*?) -->$",
                   re.MULTILINE | re.DOTALL)
_PROMPT = re.compile(r"^(a\d|master)?\$ (.*)$")

_numbers = itertools.count()


def sections(text):
    """Returns the page's scenarios as {title: [(kind, text)]}.  A kind is the language of a
    block, "before" or "event"."""
    found = {}
    for part in re.split(r"^(?=##+ )", text, flags=re.MULTILINE):
        title = part.partition("\n")[0].strip("# ")
        steps = [(match[1] or ("before" if match[3] else "event"), match[2] or match[4])
                 for match in _STEP.finditer(part)]
        if steps:
            found[title] = steps
    return found


def commands(block):
    """Returns a console block as [(machine or None, command, [line of its output])]."""
    found = []
    for line in block.splitlines():
        prompt = _PROMPT.match(line)
        if prompt:
            found.append((prompt[1], prompt[2], []))
        else:
            found[-1][2].append(line)
    return found


def _pattern(line):
    parts = [re.escape(" ".join(part.split())).replace(r"\ ", r"\s+")
             for part in line.split("[...]")]
    return r"\s*" + r"\s*.*\s*".join(parts) + r"\s*"


def output_matches(wanted, lines):
    """Does a command's output match the page's?"""
    if not wanted:
        return not lines
    if wanted[0].strip() == "[...]":
        return any(output_matches(wanted[1:], lines[skip:]) for skip in range(len(lines) + 1))
    return bool(lines) and re.fullmatch(_pattern(wanted[0]), lines[0]) is not None and \
        output_matches(wanted[1:], lines[1:])


def log_contains(wanted, lines):
    """Does the log contain all wanted lines, in this order?"""
    rest = iter(lines)
    return all(any(re.fullmatch(_pattern(line), logged) for logged in rest) for line in wanted)


class Machines:
    """The machines of one scenario, and the daemons on them."""

    def __init__(self, config):
        # Scenarios may run at the same time, and so may test programs.
        self.net = f"127.{128 + next(_numbers) % 100}.{os.getpid() % 250}."
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="lockd-test-"))
        self.config = config
        self.daemons = {}
        self.under = {}  # For each machine: the command to start its daemon with.
        self.logs = {}
        self.at_end = []  # Functions that clean up.
        binaries = self.folder / "bin"
        binaries.mkdir()
        for binary in (LOCKD, PREVIOUS, LOCKCTL, LOCKDUMP):
            (binaries / binary.name).symlink_to(binary)
        for folder in FOLDERS:
            self.path(folder).mkdir(parents=True)
        self.path("/etc/lockd/tls").symlink_to(self.folder / "tls")
        give_away(BUILD, self.folder)
        self.environment = {**environment({}), "PATH": f"{binaries}:{os.environ['PATH']}"}
        # The further variables of the administrator's shell.
        self.exported = {"LOCKD_ENDPOINTS": self.here("10.0.0.1,10.0.0.2,10.0.0.3")}

    def __enter__(self):
        return self

    def __exit__(self, kind, _value, _trace):
        troubles = [f"{name}: {sign}" for name, log in self.logs.items() for sign in BAD_LOG
                    if sign in log.read_text(errors="replace")]
        if kind is not None or troubles:
            for name, log in self.logs.items():
                complain(f"--- the log of {name}\n" + "\n".join(self.lines_of(log)[-30:]))
        for name in list(self.daemons):
            self.end(name, signal.SIGKILL)
        for undo in self.at_end:
            undo()
        shutil.rmtree(self.folder, ignore_errors=True)
        assert kind is not None or not troubles, "; ".join(troubles)

    # ------------------------------------------------------- page and machine

    def path(self, text):
        return self.folder / text.lstrip("/")

    def here(self, text):
        """Replaces the page's addresses and folders by the real ones."""
        for folder in FOLDERS:
            text = text.replace(folder, str(self.path(folder)))
        return text.replace("10.0.0.", self.net)

    def there(self, text):
        """Replaces real addresses and folders by the page's."""
        for folder in FOLDERS:
            text = text.replace(str(self.path(folder)), folder)
        return text.replace(self.net, "10.0.0.")

    def lines_of(self, log):
        return self.there(log.read_text(errors="replace")).splitlines()

    def write_config(self, number, **changes):
        """Derives the configuration of replica `number` from that of replica 1 on the page."""
        text = re.sub(r'"replica": 1\b', f'"replica": {number}', self.config)
        text = re.sub(r"(/a|/replica-|10\.0\.0\.)1(?!:7500)", rf"\g<1>{number}", text)
        if number > 3:
            text = text.replace('"3": "10.0.0.3:7500"',
                                f'"3": "10.0.0.3:7500",\n "{number}": "10.0.0.{number}:7500"')
        for field, value in changes.items():
            text = text.replace("{", f'{{\n    "{field}": {value},', 1)
        (self.folder / f"a{number}.json").write_text(self.here(text))

    # --------------------------------------------------------------- commands

    def socket(self, machine):
        return f"unix:{self.path('/var/lib/lockd')}/{machine}/lockd.sock"

    def master(self):
        """The name of the master's machine."""

        def look():
            status, lines = self.run("lockctl -o json status")
            return status == 0 and json.loads(lines[0])["master"]

        return f"a{wait_for('a master', look, SECONDS, every=0.1)['replica']}"

    def run(self, command, machine=None):
        """Runs a shell command; returns its exit status and the lines of its output.  With
        "sudo " in front, it keeps the test's privileges."""
        machine = self.master() if machine == "master" else machine
        variables = {"SOCKET": self.socket(machine)} if machine else self.exported
        user = () if command.startswith("sudo ") else unprivileged(BUILD)
        done = subprocess.run([*user, "bash", "-c", self.here(command.removeprefix("sudo "))],
                              cwd=self.folder, timeout=PATIENCE * 60,
                              env={**self.environment, **variables},
                              stdin=subprocess.DEVNULL, check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        return done.returncode, self.there(done.stdout.decode(errors="replace")).splitlines()

    def start(self, name, binary=LOCKD):
        """Starts `lockd --config NAME.json`; returns the size that its log had before."""
        if name in self.daemons:
            self.daemons.pop(name).wait(PATIENCE * SECONDS)  # The last one must have exited.
        log = self.logs[name] = self.folder / f"{name}.log"
        with open(log, "ab") as out:
            before = out.tell()
            self.daemons[name] = subprocess.Popen(
                [*unprivileged(BUILD), "setpriv", "--pdeathsig", "KILL", *self.under.get(name, ()),
                 binary, "--config", self.folder / f"{name}.json"],
                cwd="/", env=self.environment, stdin=subprocess.DEVNULL, stdout=out, stderr=out)
        return before

    def wait_logged(self, name, wanted, before=0):
        log = self.logs[name]

        def look():
            return log_contains(wanted, self.there(
                log.read_bytes()[before:].decode(errors="replace")).splitlines())

        wait_for(f"{wanted} in the log of {name}", look, SECONDS, every=0.05)

    def end(self, name, number=signal.SIGTERM):
        process = self.daemons.pop(name)
        process.send_signal(number)
        process.wait(PATIENCE * SECONDS)

    def execute(self, machine, command, wanted):
        """Runs one command of the page and checks its output."""
        if command == "pkill lockd":
            self.end(machine)
            return
        daemon = re.fullmatch(r"lockd --config (a\d)\.json", command)
        if daemon:
            self.wait_logged(daemon[1], wanted, self.start(daemon[1]))
            return
        if command.startswith("export "):
            self.exported.update(word.split("=") for word in self.here(command).split()[1:])
            return
        patience = PATIENCE * SECONDS if command.startswith(READ_ONLY) else 0
        deadline = time.monotonic() + patience
        while True:
            lines = self.run(command, machine)[1]
            if output_matches(wanted, lines):
                return
            if time.monotonic() >= deadline:
                raise AssertionError("\n".join(
                    [f"$ {command}", "--- expected:", *wanted, "--- printed:", *lines]))
            time.sleep(0.1)

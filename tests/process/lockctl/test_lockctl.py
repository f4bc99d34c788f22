# SPDX-License-Identifier: Apache-2.0
"""lockctl against a real cell: its output, byte for byte, and each class of exit status."""

import json
import re
import signal
import subprocess
import time

from harness.cell import ENVIRONMENT, LOCKCTL, STEADY, run, shared_cell
from harness.line_proxy import LosesAnswer
from harness.outcome import fails
from harness.program import Program
from harness.tap import PATIENCE, case, main, wait_for

USAGE, CONFLICT, NO_NODE, UNAVAILABLE, UNKNOWN, TRY_AGAIN = 64, 65, 66, 69, 73, 75
BINARY = bytes(range(256)) * 300 + b"\0\n\r\0"


def ok(done):
    assert done.returncode == 0, (done.returncode, done.stderr.decode())
    return done.stdout


def with_environment(cell, *arguments):
    """Runs lockctl with LOCKD_ENDPOINTS, which the commands that it runs inherit."""
    environment = {**ENVIRONMENT, "LOCKD_ENDPOINTS": cell.endpoints}
    return subprocess.run([LOCKCTL, *arguments], env=environment, capture_output=True,
                          timeout=30 * PATIENCE, check=False)


@case("put takes a value from its argument, standard input or a file, and get returns its bytes")
def _():
    with shared_cell(count=1) as cell:
        ok(cell.lockctl("put", "argument", "hello"))
        assert ok(cell.lockctl("get", "argument")) == b"hello"
        ok(cell.lockctl("put", "stdin", stdin=BINARY))
        assert ok(cell.lockctl("get", "stdin")) == BINARY
        ok(cell.lockctl("put", "dash", "-", stdin=BINARY))
        assert ok(cell.lockctl("get", "dash")) == BINARY
        path = cell.folder / "value"
        path.write_bytes(BINARY)
        ok(cell.lockctl("put", "file", f"@{path}"))
        assert ok(cell.lockctl("get", "file")) == BINARY
        ok(cell.lockctl("put", "at", "@@home"))
        assert ok(cell.lockctl("get", "at")) == b"@home"
        ok(cell.lockctl("put", "empty", ""))
        assert ok(cell.lockctl("get", "empty")) == b""
        ok(cell.lockctl("put", "/ls/local/whole", "name"))
        assert ok(cell.lockctl("get", "whole")) == b"name"
        ok(cell.lockctl("put", "größe-☃", "unicode ✓\n"))
        assert ok(cell.lockctl("get", "größe-☃")) == "unicode ✓\n".encode()
        largest = b"\xff" * 256 * 1024
        ok(cell.lockctl("put", "largest", stdin=largest))
        assert ok(cell.lockctl("get", "largest")) == largest


@case("mkdir, ls, stat, rm")
def _():
    with shared_cell(count=1) as cell:
        ok(cell.lockctl("mkdir", "a"))
        ok(cell.lockctl("mkdir", "-p", "a/b/c"))
        ok(cell.lockctl("put", "a/file", "1"))
        names = ok(cell.lockctl("ls", "a")).decode().split()
        assert [name.rstrip("/") for name in names] == ["b", "file"], names
        output = json.loads(ok(cell.lockctl("-o", "json", "stat", "a/file")))
        assert "generation" in json.dumps(output), output
        assert ok(cell.lockctl("stat", "a/file"))
        assert ok(cell.lockctl("--output", "table", "ls", "a"))
        ok(cell.lockctl("rm", "a/file"))
        ok(cell.lockctl("rm", "a/b/c"))
        fails(NO_NODE, cell.lockctl("get", "a/file"))


@case("ls lists more names than fit into one answer")
def _():
    with shared_cell(count=1) as cell:
        with cell.client() as client:
            client.call("node.create", name="/ls/local/many", kind="directory")
            connection = client.connection
            for n in range(2500):
                connection.request("node.put", name=f"/ls/local/many/n{n:05}", content="")
            for _ in range(2500):
                message = connection.answer()
                assert "result" in message, message
        names = ok(cell.lockctl("ls", "many")).decode().split()
        assert names == [f"n{n:05}" for n in range(2500)], len(names)


@case("exit status 64: usage, invalid names, too large values")
def _():
    with shared_cell(count=1) as cell:
        fails(USAGE, run(LOCKCTL))
        fails(USAGE, cell.lockctl("frobnicate"), "frobnicate")
        fails(USAGE, cell.lockctl("get"))
        fails(USAGE, cell.lockctl("get", "--nonsense", "x"), "nonsense")
        fails(USAGE, cell.lockctl("--timeout", "soon", "get", "x"), "--timeout takes a duration")
        fails(USAGE, cell.lockctl("--output", "xml", "get", "x"), "json or table")
        fails(USAGE, cell.lockctl("put", "--if-generation", "minus", "x", "1"),
              "--if-generation takes a number;")
        fails(USAGE, cell.lockctl("get", "a//b"))
        fails(USAGE, cell.lockctl("get", "a/../b"))
        fails(USAGE, cell.lockctl("get", "a\nb"), "control characters")
        fails(USAGE, cell.lockctl("get", "/ls/elsewhere/x"), "this cell's own name")
        fails(USAGE, cell.lockctl("put", "large", stdin=b"x" * (256 * 1024 + 1)), "256 KiB")
        fails(USAGE, cell.lockctl("put", "x", f"@{cell.folder}/none"), "none")
        fails(USAGE, cell.lockctl("get", "--level", "exact", "x"), "sequential")
        fails(USAGE, cell.lockctl("get", "--max-age", "1s", "x"), "--level")
        fails(USAGE, cell.lockctl("ls", "--level", "lease", "--max-age", "1s"), "--level")
        fails(USAGE, cell.lockctl("get", "--level", "stale", "--max-age", "0", "x"),
              "--max-age takes a duration from 1ms")
        fails(USAGE, cell.lockctl("get", "--cache", "--level", "stale", "x"), "exclusive")
        fails(USAGE, cell.lockctl("get", "--every", "0", "x"), "--every takes")
        fails(USAGE, cell.lockctl("get", "--every", "1s", "--instance", "1", "x"), "exclusive")
        fails(USAGE, cell.lockctl("stat", "--cache", "x"), "--cache")


@case("exit status 65: wrong generation, node exists, directory not empty")
def _():
    with shared_cell(count=1) as cell:
        ok(cell.lockctl("put", "--if-generation", "0", "once", "1"))
        fails(CONFLICT, cell.lockctl("put", "--if-generation", "0", "once", "2"))
        ok(cell.lockctl("put", "--if-generation", "1", "once", "2"))
        fails(CONFLICT, cell.lockctl("put", "--if-generation", "1", "once", "3"))
        assert ok(cell.lockctl("get", "once")) == b"2"
        ok(cell.lockctl("mkdir", "full"))
        fails(CONFLICT, cell.lockctl("mkdir", "full"))
        ok(cell.lockctl("put", "full/f", "1"))
        fails(CONFLICT, cell.lockctl("rm", "full"))


@case("exit status 66: no such node, no parent")
def _():
    with shared_cell(count=1) as cell:
        for arguments in (("get", "none"), ("stat", "none"), ("rm", "none"), ("ls", "none"),
                          ("put", "none/f", "1"), ("mkdir", "none/d")):
            fails(NO_NODE, cell.lockctl(*arguments), "none")


@case("exit status 69: no master within --timeout, or one that does not answer")
def _():
    with shared_cell(count=1) as cell:
        master = cell.master()
        master.pause()
        fails(UNAVAILABLE, cell.lockctl("--timeout", "500ms", "put", "x", "1"))
        master.resume()
        master.kill()
        fails(UNAVAILABLE, cell.lockctl("--timeout", "500ms", "get", "x"))
        fails(UNAVAILABLE, cell.lockctl("--timeout", "1", "put", "x", "1"))
    with shared_cell(**STEADY) as cell:
        for replica in cell.replicas[1:]:
            replica.kill()
        fails(UNAVAILABLE, cell.lockctl("--timeout", "1s", "get", "x"))


@case("-v names the endpoint of the master, and says once why another endpoint failed")
def _():
    with shared_cell(count=1) as cell:
        unused = f"{cell.host}:1"
        output = cell.lockctl("-v", "ls", endpoints=f"{unused},{cell.endpoints}").stderr.decode()
        assert f"lockctl: {cell.endpoints}: it is the master\n" in output, output
        done = cell.lockctl("-v", "--timeout", "1s", "ls", endpoints=unused)
        assert len(done.stderr.splitlines()) == 2, done
        fails(UNAVAILABLE, done, f"lockctl: {unused}: Connection refused\n")


@case("exit status 73: the answer to a put is lost, so its outcome is unknown")
def _():
    with shared_cell(count=1) as cell:
        for closes, timeout in ((True, "1m"), (False, "8s")):
            with LosesAnswer(cell.master(), b"node.put", closes) as proxy:
                value = f"closes {closes}"
                done = cell.lockctl("--timeout", timeout, "put", "lost", value,
                                    endpoints=proxy.address)
                fails(UNKNOWN, done)
                assert ok(cell.lockctl("get", "lost")) == value.encode()
            with cell.client() as client:
                stat = client.read("node.stat", name="/ls/local/lost")["stat"]
            assert stat["generation"] == (1 if closes else 2), "the put was sent twice"


@case("lockctl finds the master from any endpoint, also from LOCKD_ENDPOINTS")
def _():
    with shared_cell(**STEADY) as cell:
        master = cell.master()
        for replica in cell.replicas:
            ok(cell.lockctl("put", "x", str(replica.number), endpoints=replica.client))
            assert ok(cell.lockctl("get", "x")) == str(replica.number).encode()
        dead = f"{cell.host}:1"
        ok(cell.lockctl("get", "x", endpoints=f"{dead},{master.client}"))
        assert ok(with_environment(cell, "get", "x"))


@case("status shows the replicas, the master, and how many more failures the cell survives")
def _():
    with shared_cell(**STEADY) as cell:
        output = json.loads(ok(cell.lockctl("-o", "json", "status")))
        assert len(output["replicas"]) == 3 and output["serving"], output
        text = ok(cell.lockctl("status"))
        assert b"survives" in text or b"failure" in text, text
        for replica in cell.replicas:
            replica.kill()

        # --wait waits until there is a master.
        with subprocess.Popen([LOCKCTL, "--endpoints", cell.endpoints, "status", "--wait", "2m"],
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                              env=ENVIRONMENT) as waiting:
            try:
                time.sleep(0.5)
                assert waiting.poll() is None, waiting.communicate()
                cell.restart_killed()
                out, err = waiting.communicate(timeout=25 * PATIENCE)
                assert waiting.returncode == 0, err
                assert out
            finally:
                waiting.kill()


@case("status counts sessions, locks, lock-delays, open ephemeral nodes, watches and history")
def _():
    with shared_cell(count=1) as cell:
        command = (LOCKCTL, "--endpoints", cell.endpoints)

        def master():
            return json.loads(ok(cell.lockctl("-o", "json", "status")))["master"]

        with Program(*command, "open", "--ephemeral", "counted") as holder:
            holder.line()
            with Program(*command, "watch", "--count", "1", "w") as watch:
                wait_for("the watch", lambda: master()["watches"] == 1)
                output = master()
                assert (output["sessions"], output["opens"]) == (1, 1), output
                assert (output["locks_held"], output["locks_delayed"]) == (0, 0), output
                assert output["history_bytes"] > 0, output
                text = ok(cell.lockctl("status")).decode()
                assert "1 ephemerals open" in text and "1 watches" in text, text
                ok(cell.lockctl("put", "w", "1"))
                assert json.loads(watch.line())["kind"] == "created"
                assert watch.process.wait(20 * PATIENCE) == 0
            wait_for("the watch to go", lambda: master()["watches"] == 0)


@case("ls -l and stat show ephemeral and locked nodes; --instance refuses another node of the name")
def _():
    with shared_cell(count=1) as cell:
        first = json.loads(ok(cell.lockctl("-o", "json", "put", "f", "1")))["stat"]["instance"]
        assert ok(cell.lockctl("get", "--instance", str(first), "f")) == b"1"
        ok(cell.lockctl("rm", "f"))
        fails(CONFLICT, cell.lockctl("get", "--instance", str(first), "f"))
        ok(cell.lockctl("put", "f", "2"))
        fails(CONFLICT, cell.lockctl("get", "--instance", str(first), "f"))
        fails(CONFLICT, cell.lockctl("stat", "--instance", str(first), "f"))
        fails(USAGE, cell.lockctl("stat", "--instance", "one", "f"), "--instance takes a number")
        script = f"{LOCKCTL} -o json stat f; {LOCKCTL} stat f; {LOCKCTL} ls -l; echo $LOCKD_TOKEN"
        done = with_environment(cell, "lock", "f", "--", "sh", "-c", script)
        output, *text, token = ok(done).decode().splitlines()
        assert json.loads(output)["stat"]["lock_token"] == int(token), output
        assert f"lock_token       {token}" in text, text
        rows = [line.split() for line in text]
        assert any(row[:2] == ["file", "permanent"] and row[-2:] == [token, "f"]
                   for row in rows), text
        assert "lock_token" not in ok(cell.lockctl("stat", "f")).decode()
        script = f"{LOCKCTL} stat e; {LOCKCTL} ls -l"
        done = with_environment(cell, "open", "--ephemeral", "--directory", "e", "--", "sh", "-c",
                                script)
        text = ok(done).decode()
        assert "kind             ephemeral directory" in text, text
        assert "directory ephemeral" in text, text


LINE = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}Z  (\w+) +(\d+) us  revision (\d+)"
                  r"(?:  age (\d+) ms)?  (.*)")


@case("get --every prints a line per read, with its source and an escaped value")
def _():
    with shared_cell(count=1, cache_lease_ms=60000) as cell:
        ok(cell.lockctl("put", "every", stdin=b"a\\b\n\tc\x7f\xc3\xa9"))
        done = cell.lockctl("-o", "json", "put", "binary", stdin=b"\xffx\0")
        newest = str(json.loads(ok(done))["revision"])

        def lines(*arguments):
            text = ok(cell.lockctl("get", "--every", "20ms", "--count", "3", *arguments)).decode()
            found = [LINE.fullmatch(line) for line in text.splitlines()]
            assert len(found) == 3 and all(found), text
            return [line.groups() for line in found]

        content = "a\\\\b\\n\\x09c\\x7f\u00e9"
        for source, _, revision, age, shown in lines("every"):
            assert (source, revision, age, shown) == ("master", newest, None, content), shown
        for source, _, _, age, shown in lines("--level", "stale", "every"):
            assert source == "replica" and age is not None and shown == content, (source, age)
        assert [line[0] for line in lines("--cache", "every")] == ["master", "memory", "memory"]
        assert {line[4] for line in lines("binary")} == {"\\xffx\\x00"}
        assert {line[4] for line in lines("none")} == {"(there is no such node)"}
        assert [line[0] for line in lines("--cache", "none")] == ["master", "memory", "memory"]
        done = cell.lockctl("-o", "json", "get", "--cache", "--every", "20ms", "--count", "2",
                            "every")
        output = [json.loads(line) for line in ok(done).splitlines()]
        assert [read["cached"] for read in output] == [False, True], output
        first, second = output
        assert second["asked_us"] > first["asked_us"] and second["took_us"] >= 0, output
        assert first["level"] == "linearizable" and first["stat"] == second["stat"], output
        fails(UNAVAILABLE, cell.lockctl("--timeout", "500ms", "get", "--cache", "every",
                                        endpoints=f"{cell.host}:1"))
        done = cell.lockctl("--timeout", "300ms", "get", "--every", "10ms", "--count", "2", "every",
                            endpoints=f"{cell.host}:1")
        assert ok(done).count(b"nobody") == 2, done


@case("a broken pipe ends lockctl quietly")
def _():
    with shared_cell(count=1) as cell:
        ok(cell.lockctl("put", "piped", stdin=b"x" * 200 * 1024))
        with subprocess.Popen([LOCKCTL, "--endpoints", cell.endpoints, "get", "piped"],
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                              env=ENVIRONMENT) as process:
            process.stdout.close()
            output = process.stderr.read()
            status = process.wait(20 * PATIENCE)
        assert status in (1, -signal.SIGPIPE), status
        assert b"Sanitizer" not in output, output


main()

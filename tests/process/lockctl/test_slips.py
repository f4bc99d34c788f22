# SPDX-License-Identifier: Apache-2.0
"""What people type from habit or by mistake: lockctl understands it, or names the cause."""

import json
import resource
import subprocess

from harness.cell import ENVIRONMENT, LOCKCTL, run, shared_cell
from harness.outcome import ok
from harness.tap import PATIENCE, case, main
from harness.terminal import Terminal

USAGE, CONFLICT, NO_NODE, UNAVAILABLE = 64, 65, 66, 69
SECRET = "hunter2-Correct.Horse"


def refused(done, *words, status=USAGE):
    """It failed with one line that has these words, and none of the secret."""
    errors = done.stderr.decode()
    assert done.returncode == status, (done.returncode, errors)
    assert errors.startswith("lockctl: ") and errors.count("\n") == 1, errors
    for word in words:
        assert word in errors, (word, errors)
    assert SECRET not in errors, errors


@case("lockctl's own options are understood on both sides of the command")
def _():
    with shared_cell(count=1) as cell:
        ok(cell.lockctl("put", "f", "1"))
        for arguments in (("-o", "json", "get", "f"), ("get", "-o", "json", "f"),
                          ("get", "f", "-ojson"), ("get", "f", "--output=json"),
                          ("acl", "-o", "json", "get", "f"), ("acl", "get", "f", "-o", "json"),
                          ("-o", "table", "stat", "-o", "json", "f"), ("ls", "-lo", "JSON")):
            json.loads(ok(cell.lockctl(*arguments)).splitlines()[0])
        nowhere = f"{cell.host}:1"
        for arguments in (("get", "f"), ("acl", "get", "f"), ("status",), ("lock", "l")):
            ok(run(LOCKCTL, "--endpoints", nowhere, *arguments, "--endpoints", cell.endpoints,
                   *(("true",) if arguments == ("lock", "l") else ())))
        done = cell.lockctl("get", "f", "--timeout", "100ms", "--endpoints", nowhere)
        refused(done, "no master", status=UNAVAILABLE)
        assert b"it is the master" in cell.lockctl("get", "-v", "f").stderr
        refused(cell.lockctl("stat", "f", "--ca", "/none/ca.pem"), "/none/ca.pem")
        # The command's own option wins, and what follows -- or belongs to CMD is left alone.
        ok(cell.lockctl("put", "word", "--", "--verbose"))
        assert ok(cell.lockctl("get", "word")) == "--verbose"
        done = run(LOCKCTL, "lock", "--endpoints", cell.endpoints, "l", "--", "echo", "-o", "x",
                   "-v")
        assert ok(done) == "-o x -v\n", done


@case("abbreviated options mean what they meant in the first release")
def _():
    with shared_cell(count=1) as cell:
        ok(cell.lockctl("put", "f", "1"))
        for arguments in (("--o", "json", "get", "f"), ("--t", "5s", "--out=json", "get", "f"),
                          ("get", "f", "--outp", "json")):
            json.loads(ok(cell.lockctl(*arguments)))
        ok(run(LOCKCTL, "--endp", cell.endpoints, "--verb", "stat", "f"))
        assert "lockctl" in ok(run(LOCKCTL, "--vers"))
        for command in (("lock", "--le", "5s", "l"), ("lock", "--lea=5s", "l"),
                        ("open", "--l", "5s", "o")):
            ok(cell.lockctl(*command, "--", "true"))
        ok(cell.lockctl("lock", "--leav", "l", "--", "true"))
        # But --ca is an option of its own, of which `get` also needs a FILE.
        text = ok(cell.lockctl("get", "--cac", "--every", "1ms", "--coun", "2", "f"))
        assert "  memory  " in text, text
        refused(cell.lockctl("get", "f", "--ca", "/none/ca.pem"), "/none/ca.pem")


@case("help and the version need no cell, and no certificate that is there")
def _():
    broken = {**ENVIRONMENT, "LOCKD_CA": "/none", "LOCKD_ENDPOINTS": "::1"}
    for arguments in (("get", "--help"), ("get", "-h"), ("get", "-help"), ("--help",),
                      ("get", "--version"), ("--version",), ("help",), ("help", "get"),
                      ("version",)):
        done = subprocess.run([LOCKCTL, *arguments], env=broken, capture_output=True,
                              timeout=10 * PATIENCE, check=False)
        assert "lockctl" in ok(done), arguments


@case("a misspelt command or option gets a proposal, as do the words of other tools")
def _():
    for arguments, words in (
            (("gte", "f"), ["did you mean get?"]),
            (("GET", "f"), ["did you mean get?"]),
            (("helth",), ["did you mean health?"]),
            (("del", "f"), ["unknown command del; did you mean rm?"]),
            (("snapshot", "save", "f"), ["did you mean backup FILE?"]),
            (("SET", "f", "1"), ["did you mean put?"]),
            (("getAcl", "f"), ["did you mean acl get?"]),
            (("tls", "ca"), ["did you mean cert?"]),
            (("compact", "5"), ["automatically; see"]),
            (("restore", "f"), ["did you mean lockd restore?"]),
            (("help", "snapshot"), ["did you mean backup FILE?"]),
            (("frobnicate",), ["unknown command frobnicate;"]),
            (("--vrebose", "get", "f"), ["did you mean --verbose?"]),
            (("get", "--levle", "stale", "f"), ["did you mean --level?"]),
            (("get", "--max_age=1s", "f"), ["did you mean --max-age?"]),
            (("get", "-timeout=5s", "f"), ["did you mean --timeout?"]),
            (("-http-addr=a:1", "get", "f"), ["did you mean --endpoints?"]),
            (("rm", "-force", "f"), ["did you mean --force?"]),
            (("get", "f", "--write-out=json"), ["did you mean --output?"]),
            (("get", "f", "-w", "json"), ["-w; did you mean --output?"]),
            (("watch", "--prefix", "f"), ["did you mean --recursive?"]),
            (("--level", "stale", "get", "f"),
             ["unknown option --level; the options of a command"]),
            (("-l", "ls"), ["unknown option -l; the options of a command follow its name"]),
            (("get", "--prefix", "f"), ["did you mean --recursive?"]),
            (("stat", "--prefix", "f"), ["--prefix; lockctl ls -r"]),
            (("cp", "-r", "a", "b"), ["-r; lockctl export"]),
            (("get", "-stale", "f"), ["did you mean --level stale?"]),
            (("put", "f", "1", "--lease=9"), ["unknown option --lease; lockctl open --ephemeral"]),
            (("lock", "-e", "f", "true"), ["-e; a lock is exclusive"]),
            (("lock", "-child-exit-code", "f", "true"), ["the status of CMD"]),
            (("put", "f", "-5"), ["unknown option -5; if it is the VALUE, put -- before it"]),
            (("ls", "-la"), ["unknown option -a; lockctl ls lists all"]),
            (("get", "--frobnicate=1", "f"), ["unknown option --frobnicate;"]),
            (("get", "-x", "f"), ["unknown option -x;"]),
            (("get", "f", "--level"), ["--level needs an argument"]),
            (("get", "f", "--outp"), ["--output needs an argument"]),
            (("get", "f", "-o"), ["-o needs an argument"]),
            (("get", "--verbose=1", "f"), ["--verbose takes no argument"])):
        refused(run(LOCKCTL, "--timeout", "100ms", *arguments), *words)


@case("no message repeats an argument that may be a secret")
def _():
    with shared_cell(count=1) as cell:
        for arguments in (("put", "f", f"-----{SECRET}"), ("put", "f", f"--{SECRET}"),
                          ("put", "f", f"---{SECRET}\n"), ("put", f"{SECRET}\n", "f"),
                          ("put", f"/{SECRET}{SECRET}{SECRET}{SECRET}", "f"),
                          ("put", f"{SECRET}//", "f"), (SECRET,), ("get", f"--{SECRET}", "f"),
                          ("put", "f", "a", SECRET), ("get", "--level", SECRET, "f"),
                          ("get", "--max-age", SECRET, "f"), ("get", "--count", SECRET, "f"),
                          ("--timeout", SECRET, "get", "f"), ("--output", SECRET, "get", "f"),
                          ("check", SECRET), ("settings", SECRET),
                          ("settings", f"history={SECRET}"), ("member", "remove", SECRET),
                          ("transfer", SECRET),
                          ("elect", "f", "v", "--lease", SECRET), ("lock", "--lease", SECRET, "f"),
                          ("fence", "f", "n", SECRET), ("cert", "replica", "c", SECRET, "h")):
            refused(cell.lockctl(*arguments))
        for endpoints in (f"http://user:{SECRET}@a:7400", f"a,{SECRET} b", f"a:{SECRET}"):
            refused(cell.lockctl("get", "f", endpoints=endpoints), "endpoint")


@case("an option in the place of a VALUE is no VALUE")
def _():
    with shared_cell(count=1) as cell:
        refused(cell.lockctl("open", "o", "--ephemeral", "--", "true"), "before NAME")
        refused(cell.lockctl("elect", "e", "--try"), "--try", "before NAME")
        ok(cell.lockctl("open", "valued", "--other", "--", "true"))
        assert ok(cell.lockctl("get", "valued")) == "--other"


@case("a command line in one word is refused without repeating it")
def _():
    with shared_cell(count=1) as cell:
        # With a folder in PATH that the user may not search, the status would be 126.
        refused(run("env", "PATH=/usr/bin", LOCKCTL, "--endpoints", cell.endpoints, "lock", "f",
                    f"echo {SECRET}"), "separate words", status=127)
        assert ok(cell.lockctl("lock", "f", "-c", "echo a  b | cat")) == "a b\n"


@case("put without any content leaves a file as it is, and says how to empty it")
def _():
    with shared_cell(count=1) as cell:
        ok(cell.lockctl("put", "new"))  # Standard input is empty.
        ok(cell.lockctl("put", "new"))
        assert ok(cell.lockctl("get", "new")) == ""
        ok(cell.lockctl("put", "f", "1"))
        refused(cell.lockctl("put", "f"), "''")
        refused(cell.lockctl("put", "f", "--if-generation", "1"), "''")
        assert ok(cell.lockctl("get", "f")) == "1"
        ok(cell.lockctl("put", "f", "-"))
        assert ok(cell.lockctl("get", "f")) == ""
        ok(cell.lockctl("put", "f", "1"))
        ok(cell.lockctl("put", "f", ""))
        assert ok(cell.lockctl("get", "f")) == ""
        refused(cell.lockctl("put", "f", "--if-generation", "0"), status=CONFLICT)
        refused(cell.lockctl("put", "none", "--if-generation", "7"), status=NO_NODE)
        refused(cell.lockctl("put", "none/f"), "mkdir", status=NO_NODE)


@case("a slash ends the name of a directory, and / alone is the root")
def _():
    with shared_cell(count=1) as cell:
        ok(cell.lockctl("mkdir", "conf/"))
        ok(cell.lockctl("put", "conf/a", "1"))
        assert ok(cell.lockctl("ls", "conf/")) == "a\n"
        root = ok(cell.lockctl("ls"))
        assert "conf\n" in root and root == ok(cell.lockctl("ls", "/")), root
        assert root == ok(cell.lockctl("ls", "/ls/local/")), root
        assert ok(cell.lockctl("stat", "conf/")).startswith("name             /ls/local/conf\n")
        refused(cell.lockctl("put", "new/", "1"), "directory")
        refused(cell.lockctl("ls", "conf//"), "single /")
        refused(cell.lockctl("get", "/conf/a"), "did you mean conf/a?")
        ok(cell.lockctl("rm", "conf/a"))
        ok(cell.lockctl("rm", "conf/"))


@case("endpoints work with blanks and line ends around them, and a wrong one is named")
def _():
    with shared_cell(count=1) as cell:
        ok(cell.lockctl("put", "f", "1", endpoints=f" {cell.endpoints}\r\n, "))
        refused(cell.lockctl("get", "f", endpoints=f"{cell.endpoints},a:x"), "endpoint 2: the port")
        refused(cell.lockctl("get", "f", endpoints=f"[{cell.endpoints}]"), "goes in brackets")


@case("variables work with blanks and line ends around them, and in any case of letters")
def _():
    with shared_cell(count=1) as cell:
        ok(cell.lockctl("put", "f", "1"))

        def get(**variables):
            environment = {**ENVIRONMENT, "LOCKD_ENDPOINTS": cell.endpoints, **variables}
            return subprocess.run([LOCKCTL, "get", "f"], env=environment, capture_output=True,
                                  timeout=10 * PATIENCE, check=False)

        json.loads(ok(get(LOCKD_OUTPUT=" JSON\r", LOCKD_TIMEOUT="5s\r\n")))
        assert ok(get(LOCKD_OUTPUT=" ", LOCKD_TIMEOUT="\r")) == "1"
        assert get(LOCKD_VERBOSE="yes").stderr
        for off in ("", "0", "0\r", "False", "no"):
            assert not get(LOCKD_VERBOSE=off).stderr, off
        refused(get(LOCKD_OUTPUT="yaml"), "LOCKD_OUTPUT takes simple, json or table")
        refused(get(LOCKD_TIMEOUT=SECRET * 3), "LOCKD_TIMEOUT takes a duration")


@case("no control character of a content, a name or an argument reaches the terminal")
def _():
    with shared_cell(count=1) as cell:
        text = "a\u009b31m\u0085\u00a0\u00e9"  # Terminals take U+009B for the start of a sequence.
        ok(cell.lockctl("put", "odd", text))
        for arguments in (("-o", "json", "get", "odd"),
                          ("watch", "--content", "--from", "0", "--count", "1", "odd")):
            line = ok(cell.lockctl(*arguments))
            assert "\\u009b31m\\u0085\u00a0\u00e9" in line, line
            assert json.loads(line)["content"] == text, line
        assert "a\\xc2\\x9b31m\\xc2\\x85\u00a0\u00e9\n" in ok(
            cell.lockctl("get", "--every", "1ms", "--count", "1", "odd"))
        refused(cell.lockctl("get", "f", "--ca=/none\x1b[31m\r"), "/none\\x1b[31m\\x0d: No such")
        refused(cell.lockctl("put", "f", "@/none\u009b"), "/none\\xc2\\x9b: No such")


@case("a wrong name or kind is explained, and a proposed command can be pasted")
def _():
    with shared_cell(count=1) as cell:
        ok(cell.lockctl("put", "file", "1"))
        for name, words in (("./x", "components . and .."), ("a/../x", "components . and .."),
                            ("a//x", "two / in a row"), ("/ls/", "the name of a cell"),
                            ("/ls", "the name of a cell"), ("x" * 256, "255 bytes"),
                            ("x/" * 64 + "x", "64 components"),
                            (("x" * 200 + "/") * 5 + "x" * 20, "1024 bytes")):
            refused(cell.lockctl("get", name), words)
        for name in ("x/" * 63 + "x", ("x" * 200 + "/") * 5 + "x" * 19):
            refused(cell.lockctl("get", name), "no such node", status=NO_NODE)
        refused(cell.lockctl("put", "file/x", "1"), "is a file", "those above it",
                status=CONFLICT)
        refused(cell.lockctl("get", "/"), "lockctl ls", status=CONFLICT)
        refused(cell.lockctl("get", "file", "--instance", "1"), "--instance", status=CONFLICT)
        ok(cell.lockctl("lock", "held", "true"))
        done = cell.lockctl("lock", "held", LOCKCTL, "--endpoints", cell.endpoints, "rm", "held")
        refused(done, "the lock is held; see: lockctl locks /ls/local/held", status=CONFLICT)
        refused(cell.lockctl("put", "it's a/x", "1"), "-p '/ls/local/it'\\''s a'\n", status=NO_NODE)
        refused(cell.lockctl("put", "f", f"@{SECRET}"), "@@")


@case("without free descriptors the message names the limit")
def _():
    done = subprocess.run([LOCKCTL, "get", "f"], env=ENVIRONMENT, capture_output=True,
                          timeout=10 * PATIENCE, check=False,
                          preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (5, 5)))
    refused(done, "Too many open files", "ulimit -n", status=1)


@case("put on a terminal says that it reads the content there")
def _():
    with shared_cell(count=1) as cell, Terminal(cell) as terminal:
        terminal.type("lockctl put typed\n")
        terminal.wait_for("Ctrl-D")
        terminal.type("hello\n\x04")
        terminal.wait_for("generation 1")
        assert ok(cell.lockctl("get", "typed")) == "hello\n"


@case("get on a terminal ends the last line")
def _():
    with shared_cell(count=1) as cell, Terminal(cell) as terminal:
        ok(cell.lockctl("put", "f", "one"))
        assert ok(cell.lockctl("get", "f")) == "one"
        terminal.type("lockctl get f; echo t''wo\n")
        screen = terminal.wait_for("two")
        assert "two" in screen, screen  # On a line of its own.


@case("a VALUE that can't be read creates no file, and a second name of a file replaces no VALUE")
def _():
    with shared_cell(count=1) as cell:
        for command in ("create", "put"):
            refused(cell.lockctl(command, "unread", "@/no/such/file"), "No such file")
            refused(cell.lockctl(command, "unread", "@/"), "Is a directory")
        refused(cell.lockctl("put", "/ls/local/unread", "1", "/ls/test/unread", "2"), "twice")
        for first, second, words in (("-", "-", "only one VALUE"),
                                     ("-", "@/dev/stdin", "only once"),
                                     ("@/proc/self/fd/0", "-", "only once")):
            refused(cell.lockctl("put", "/ls/local/first", first, "/ls/local/unread", second,
                                 stdin=b"x"), words)
        put = {"op": "put", "name": "unread", "content_file": "/dev/stdin"}
        refused(cell.lockctl("txn", stdin=json.dumps({"then": [put]}).encode()), "only once")
        refused(cell.lockctl("stat", "unread"), status=NO_NODE)


main()

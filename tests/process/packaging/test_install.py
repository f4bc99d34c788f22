# SPDX-License-Identifier: Apache-2.0
"""`meson install` installs all that a user needs.  Programs in C and C++ build with
pkg-config alone, and each example builds with the command in its comment.  The manual
and the completion of lockctl work."""

import contextlib
import functools
import pathlib
import re
import shlex
import shutil
import sys
import tempfile

from harness.cell import ENVIRONMENT, LOCKCTL, SANITIZED, Cell, run
from harness.outside import STRICT, compiler
from harness.tap import Skip, case, main, wait_for

ROOT = pathlib.Path(__file__).resolve().parents[3]
BUILD = LOCKCTL.parents[1]
BASH_COMPLETION = pathlib.Path("/usr/share/bash-completion/bash_completion")

scratch = contextlib.ExitStack()


def ok(done):
    """Checks that a command succeeded; returns its output."""
    assert done.returncode == 0, (done.returncode, done.stdout.decode(), done.stderr.decode())
    return done.stdout.decode()


def find(folder, name):
    found = sorted(folder.rglob(name))
    assert found, f"{name} was not installed"
    return found[0]


@functools.cache
def installed():
    """Runs `meson install` once; returns the folder to which it installs."""
    if shutil.which("meson") is None:
        raise Skip("meson is not installed")
    folder = pathlib.Path(scratch.enter_context(tempfile.TemporaryDirectory(prefix="lockd-test-")))
    ok(run("meson", "install", "-C", BUILD, "--no-rebuild", "--quiet", "--destdir", folder,
           timeout=60))
    return folder


@functools.cache
def outside():
    """The env(1) command that makes a shell find the installed files, but not the source."""
    tree, folder = installed(), installed() / "outside"
    folder.mkdir()
    library = find(tree, "liblockd.so")
    for name, variable in (("cc", "CC"), ("c++", "CXX")):
        command, *options = compiler(library, variable, name)
        command = shlex.join([shutil.which(command), *options])
        (folder / name).write_text(f'#!/bin/sh\nexec {command} "$@"\n')
        (folder / name).chmod(0o755)
    return ("env", "-C", folder, f"PATH={folder}:{ENVIRONMENT['PATH']}",
            f"PKG_CONFIG_PATH={find(tree, 'lockd.pc').parent}", f"PKG_CONFIG_SYSROOT_DIR={tree}",
            f"LD_LIBRARY_PATH={library.parent}")


def shell(command, stdin=b"", timeout=60):
    return run(*outside(), "sh", "-c", command, stdin=stdin, timeout=timeout)


def need(package):
    if shell(f"pkg-config --exists {package}").returncode != 0:
        raise Skip(f"{package} is not installed")


# ------------------------------------------------------------------ the files


@case("all files are installed in their places")
def _():
    tree = installed()
    found = {path.relative_to(tree).as_posix() for path in tree.rglob("*")}
    for pattern in (r"bin/lockctl", r"bin/lockd", r"bin/lockbench", r"bin/lockdump",
                    r"bin/lockd-install", r"share/man/man8/lockd-install\.8",
                    r"bin/lockcheck", r"include/lockd\.h", r"include/lockd_fence\.h",
                    r"include/lockd_ev\.h", r"include/lockd_uv\.h", r"include/lockd_sd_event\.h",
                    r"lib\S*/liblockd\.so", r"lib\S*/liblockd\.so\.0",
                    r"lib\S*/liblockd\.so\.0\.\S+",
                    r"lib\S*/pkgconfig/lockd\.pc", r"share/bash-completion/completions/lockctl",
                    r"share/lockd/monitoring/lockd\.rules\.yml",
                    r"share/lockd/monitoring/lockd\.dashboard\.json",
                    r"share/lockd/conformance/__main__\.py", r"share/lockd/openrpc\.json",
                    r"share/man/man1/lockctl\.1", r"share/man/man1/lockbench\.1",
                    r"share/man/man1/lockdump\.1", r"share/man/man1/lockcheck\.1",
                    r"share/man/man5/lockd\.conf\.5", r"share/man/man8/lockd\.8"):
        assert any(re.fullmatch(rf"\S*/{pattern}", path) for path in found), pattern
    # The simulator is built and has a manual page only if the tests are built.
    assert any(path.endswith("bin/locksim") for path in found) == \
        any(path.endswith("man1/locksim.1") for path in found)


# ---------------------------------------------------------- outside programs

C_PROGRAM = r"""
#include <lockd.h>
#include <lockd_fence.h>
#include <stdio.h>
#include <stdlib.h>

int main(int argc, char **argv)
{
    const struct lockd_client_options options = {
        .size = sizeof options, .endpoints = argv[1], .ca = getenv("LOCKD_CA"),
        .cert = getenv("LOCKD_CERT"), .key = getenv("LOCKD_KEY"),
        .credential = getenv("LOCKD_CREDENTIAL_FILE")};
    struct lockd_client *client = NULL;
    struct lockd_answer *answer = NULL;
    enum lockd_rc rc = lockd_client_new(&options, &client);
    if (rc == LOCKD_OK && argc == 2) {
        rc = lockd_client_start(client);
    }
    if (rc == LOCKD_OK) {
        rc = lockd_put(client, NULL, "/ls/local/motd", "hello", 5, LOCKD_ANY, 60000, NULL);
    }
    if (rc == LOCKD_OK) {
        rc = lockd_get(client, "/ls/local/motd", NULL, 60000, &answer);
    }
    printf("%s %s %s\n", lockd_version(), lockd_strerror(rc),
           rc == LOCKD_OK ? (const char *)answer->content : "");
    lockd_answer_free(answer);
    lockd_client_free(client);
    return 0;
}
"""

CXX_PROGRAM = r"""
#include <lockd_ev.h>
#include <lockd_fence.h>
#include <cstdio>
#include <cstdlib>

static void got(void *context, const lockd_answer *answer)
{
    std::printf("%s %s %s\n", lockd_version(), lockd_strerror(answer->rc),
                answer->rc == LOCKD_OK ? static_cast<const char *>(answer->content) : "");
    ev_break(static_cast<struct ev_loop *>(context), EVBREAK_ALL);
}

int main(int, char **argv)
{
    struct ev_loop *loop = ev_default_loop(0);
    lockd_client_options options{};
    lockd_client *client = nullptr;
    lockd_ev adapter;
    options.size = sizeof options;
    options.endpoints = argv[1];
    options.ca = std::getenv("LOCKD_CA");
    options.cert = std::getenv("LOCKD_CERT");
    options.key = std::getenv("LOCKD_KEY");
    options.credential = std::getenv("LOCKD_CREDENTIAL_FILE");
    if (lockd_client_new(&options, &client) != LOCKD_OK) {
        return 1;
    }
    lockd_ev_start(loop, &adapter, client);
    if (lockd_get_async(client, "/ls/local/motd", nullptr, 60000, got, loop) == LOCKD_OK) {
        ev_run(loop, 0);
    }
    lockd_ev_stop(loop, &adapter);
    lockd_client_free(client);
    return 0;
}
"""


@case("programs in C and C++ build with pkg-config alone, and can use a cell", seconds=90)
def _():
    strict = " ".join(STRICT)
    flags = "$(pkg-config --cflags --libs lockd)"
    ok(shell(f"cc -std=c11 {strict} -xc - {flags} -o in-c", stdin=C_PROGRAM.encode()))
    ok(shell(f"c++ -std=c++11 {strict} -xc++ - {flags} -lev -o in-cxx",
             stdin=CXX_PROGRAM.encode()))
    version = ok(shell("pkg-config --modversion lockd")).strip()
    with Cell(1) as cell:
        cell.start()
        for program in ("in-c", "in-cxx"):
            output = ok(shell(f"./{program} {cell.endpoints}"))
            assert output == f"{version} ok hello\n", (program, output)


def compiles(header, package):
    need(package)
    # uv.h needs more than ISO C.
    for language, name in (("c", "cc -std=gnu11"), ("c++", "c++ -std=gnu++11")):
        ok(shell(f"{name} {' '.join(STRICT)} -x{language} -fsyntax-only - "
                 f"$(pkg-config --cflags lockd {package})",
                 stdin=f"#include <{header}>\n".encode()))


for adapter, needed in (("lockd_uv.h", "libuv"), ("lockd_sd_event.h", "libsystemd")):
    case(f"{adapter} compiles as C and as C++")(
        lambda name=adapter, package=needed: compiles(name, package))


def builds_with_its_command(source):
    text = source.read_text().replace(" \\\n *", "")
    command = re.search(r"^ \*     cc (.*)$", text, re.MULTILINE)[1]
    for package in re.findall(r"\blib(?:uv|systemd)\b", command):
        need(package)
    ok(shell(f"cd {ROOT / 'docs' / 'examples'} && cc {' '.join(STRICT)} {command}".replace(
        " -o ", f" -o {installed() / 'outside'}/")))


for example in sorted((ROOT / "docs" / "examples").glob("*.c")):
    if example.stem != "loop_app":  # Linked into other examples.
        case(f"docs/examples/{example.name} builds with the command in its comment")(
            lambda source=example: builds_with_its_command(source))


@case("Python finds the package where it is installed")
def _():
    package = find(installed(), "_native.abi3.so").parent
    places = ok(run(sys.executable, "-c", "import site; print(*site.getsitepackages())")).split()
    assert f"/{package.parent.relative_to(installed())}" in places, (package, places)
    # Python has no sanitizer, and leaks at its end.
    before = "ASAN_OPTIONS=detect_leaks=0 LD_PRELOAD=$(cc -print-file-name=libasan.so)"
    program = "from lockd._native import ffi, lib; print(ffi.string(lib.lockd_version()).decode())"
    version = ok(shell(f"{before if SANITIZED else ''} PYTHONPATH={package.parent} "
                       f"{sys.executable} -c '{program}'"))
    assert version == ok(shell("pkg-config --modversion lockd")), version


# ---------------------------------------------------------------- the manual


@case("each public function has a manual page that names it")
def _():
    manual = find(installed(), "man3").parent
    symbols = (ROOT / "libclient" / "lockd.symbols").read_text()
    functions = re.findall(r"^(?!typedef).*?\b(lockd_\w+)\(", symbols, re.MULTILINE)
    assert len(functions) > 90, len(functions)
    pages = [manual / "man3" / f"{name}.3" for name in functions]
    for name, page in zip(functions, pages):
        assert page.is_file(), f"{name}(3) is missing"
        assert re.search(rf"\b{name}\(", page.read_text()), f"{name}(3) doesn't name the function"
    if shutil.which("man") is not None:
        found = ok(run("man", "-M", manual, "-w", "3", *functions)).split()
        assert [pathlib.Path(path).resolve() for path in found] == \
            [page.resolve() for page in pages], found


@case("links in the installed manual, alerts, manual pages and headers lead to installed files")
def _():
    manual = find(installed(), "doc") / "lockd"
    code = re.compile(r"^```.*?^```$", re.MULTILINE | re.DOTALL)
    links = [(page, page.parent / link) for page in manual.rglob("*.md")
             for link in re.findall(r"\]\(([^)#:]+)[)#]", code.sub("", page.read_text()))]
    for file in (find(installed(), "lockd.rules.yml"), *installed().rglob("lockd*.h"),
                 *installed().rglob("man?/*")):
        named = re.findall(r"docs/[\w/-]+\.(?:md|c)\b", file.read_text().replace("\\-", "-"))
        links += [(file, manual / path) for path in named]
    assert {file.suffix for file, _target in links} >= {".md", ".yml", ".h", ".1", ".3"}
    assert not (dead := [link for link in links if not link[1].exists()]), dead


@case("the manual pages have no errors in their markup")
def _():
    pages = [page for page in find(installed(), "man3").parent.rglob("*.[1-8]")
             if not page.is_symlink()]
    assert len(pages) > 15, pages
    if shutil.which("mandoc") is not None:
        errors = run("mandoc", "-Tlint", "-W", "warning", *pages).stdout.decode().splitlines()
        errors = [line for line in errors if "missing date" not in line]
    elif shutil.which("groff") is not None:
        errors = run("groff", "-ww", "-man", "-Tutf8", "-z", *pages).stderr.decode().splitlines()
    else:
        raise Skip("neither mandoc nor groff is installed")
    assert not errors, "\n".join(errors)


@case("lockctl(1) lists each option with the text that --help prints")
def _():
    page = find(installed(), "lockctl.1").read_text()
    page = " ".join(re.sub(r"\\f[BIR]", "", page).replace("\\-", "-").lower().split())
    every = re.findall(r"^  ([a-z]+) ", ok(run(LOCKCTL, "--help")), re.MULTILINE)
    helps = "".join(ok(run(LOCKCTL, "help", *command.split())) for command in ["", *every])
    options = re.findall(r"^  (-.*(?:\n {24}.*)*)", helps, re.MULTILINE)
    assert len(options) > 100, options
    for option in options:
        text = re.split(r" \((?:only with|not with|variable) ", " ".join(option.lower().split()))[0]
        assert f".tp {text}." in page, text


def example_compiles(name):
    """Compiles the example as a reader would paste it from the installed page."""
    page = find(installed(), f"{name}.3").read_text()
    example = re.search(r"^\.SH EXAMPLE\n\.EX\n(.*?)^\.EE$", page, re.MULTILINE | re.DOTALL)
    assert example is not None, f"{name}(3) has no example"
    text = example[1].replace(r"\-", "-").replace(r"\(aq", "'").replace(r"\e", "\\")
    ok(shell(f"cc -std=gnu11 {' '.join(STRICT)} -Wno-unused -fsyntax-only -xc - "
             "$(pkg-config --cflags lockd)", stdin=text.encode()))


for manual_example in sorted((ROOT / "docs/reference/man/man3/examples").glob("*.c")):
    case(f"the example of {manual_example.stem}(3) compiles")(
        lambda name=manual_example.stem: example_compiles(name))


# ------------------------------------------------------------- the completion

COMPLETE = r"""
. %s
. %s
compopt() { :; } # The real one works only while a line is being edited.
COMP_LINE=$1 COMP_POINT=${#1} COMPREPLY=()
read -ra COMP_WORDS <<<"${COMP_LINE//:/ : }"
[[ $COMP_LINE == *' ' ]] && COMP_WORDS+=('')
COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
_lockctl
printf '%%s\n' "${COMPREPLY[@]}"
"""


def completions(line):
    """Returns the words that bash offers to complete this line."""
    script = COMPLETE % (BASH_COMPLETION, find(installed(), "completions") / "lockctl")
    done = run("env", f"PATH={LOCKCTL.parent}:{ENVIRONMENT['PATH']}", "bash", "-c", script, "bash",
               line)
    assert not done.stderr, done.stderr.decode()
    return done.stdout.decode().split()


def need_bash_completion():
    if not BASH_COMPLETION.exists():
        raise Skip("bash-completion is not installed")


@case("bash completes the commands and options of lockctl")
def _():
    need_bash_completion()
    every = re.findall(r"^  ([a-z]+) ", ok(run(LOCKCTL, "--help")), re.MULTILINE)
    assert completions("lockctl ") == every and "watch" in every, every
    assert completions("lockctl sta") == ["stat", "status"]
    assert "--endpoints" in completions("lockctl --")
    assert completions("lockctl -o ") == ["simple", "json", "table"]
    assert completions("lockctl --timeout 1s mk") == ["mkdir"]
    for command in every:
        help_text = ok(run(LOCKCTL, command, "--help"))
        options = re.findall(r"^  (?:-., )*(--[a-z-]+)", help_text, re.MULTILINE)
        offered = completions(f"lockctl {command} --") if options else []
        assert set(options) <= set(offered), (command, options, offered)
    assert completions("lockctl watch --kinds con") == ["content", "conflict"]
    assert completions("lockctl watch --count 3 --keep") == ["--keep-going"]
    assert completions("lockctl get --level ") == ["linearizable", "lease", "sequential", "stale"]
    assert completions("lockctl acl ") == ["grant", "revoke", "get", "set", "ls"]
    assert completions("lockctl member re") == ["remove", "replace"]
    assert completions("lockctl group ") == ["create", "add", "remove", "move", "pin", "show",
                                             "confirm"]
    assert "--lost" in completions("lockctl group remove --")
    assert "--lost" not in completions("lockctl group add --")
    assert "--endpoints" in completions("lockctl get --")
    assert completions("lockctl get f -o ") == ["simple", "json", "table"]
    assert completions("lockctl get --level=s") == ["sequential", "stale"]
    assert completions("lockctl help mk") == ["mkdir"]
    # Only what is accepted: verbs have options of their own, and some exclude each other.
    assert "--read" in completions("lockctl acl set --re")
    assert completions("lockctl acl get --re") == []
    assert "--instance" in completions("lockctl get --level stale --")
    assert "--instance" not in completions("lockctl get --cache --")
    assert completions("lockctl get f @") == []
    assert "printf" in completions("lockctl lock --try f printf")
    assert "printf" in completions("lockctl open f -- printf")


@case("bash completes names, if a cell answers")
def _():
    need_bash_completion()
    with Cell() as cell:
        cell.start()
        ok(cell.lockctl("mkdir", "conf"))
        for name in ("conf/a b", "conf/app", "conf/apt", "motd"):
            ok(cell.lockctl("put", name, "*"))
        before = f"lockctl --endpoints {cell.addresses[0]} "

        def offers(line, words):
            # Completion waits only half a second for the cell, which may be busy.
            wait_for(f"{line!r} to offer {words}", lambda: completions(before + line) == words)

        offers("get ", ["acl/", "conf/", "motd"])
        offers("get mo", ["motd"])
        offers("get conf/ap", ["conf/app", "conf/apt"])
        offers("get /ls/local/conf/app", ["/ls/local/conf/app"])
        offers("get /l", ["/ls/local/"])
        offers("ls -l ", ["acl/", "conf/"])
        offers("lock --timeout 1s mo", ["motd"])
        offers("lock -w 1s --lease 5s --also mo", ["motd"])
        offers("lock -w 1s --lease 5s mo", ["motd"])
        offers("get motd mo", [])
        offers("mv conf/app mo", ["motd"])
        offers("rm conf/app mo", ["motd"])
        offers("mkdir new co", ["conf/"])
        offers("put --if-lock mo", ["motd"])
        offers("put motd x conf/ap", [])
        offers("put /ls/local/motd x ", ["/ls/local/"])
        offers("put /ls/local/motd x /ls/local/conf/app", ["/ls/local/conf/app"])
        offers("import conf.tar mo", ["motd"])
        offers("export mo", ["motd"])
        offers("acl ls ", ["admins", "users"])
        offers("acl set --read a", ["anyone", "admins"])
        offers("acl set --read anyone mo", ["motd"])
        assert ok(cell.lockctl("ls", "conf/")) == "a b\napp\napt\n"
        offers("transfer ", ["1", "2", "3"])
        offers("member remove ", ["1", "2", "3"])
        offers("member add 4 ", [])
        ok(cell.admin("group", "create", "prod"))
        offers("group move ", ["conf", "motd"])
        offers("group pin motd ", [cell.name])
        offers("group pin --remove motd ", [])
        offers("group remove ", [cell.name])
        line = f"lockctl get --endpoints {cell.addresses[0]} mo"
        wait_for("a name", lambda: completions(line) == ["motd"])
    assert completions(before + "get mo") == []


with scratch:
    main()

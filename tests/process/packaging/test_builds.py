# SPDX-License-Identifier: Apache-2.0
"""Builds with other options, and with other versions of libraries."""

import atexit
import functools
import os
import pathlib
import re
import shutil
import subprocess
import tempfile

from harness.cell import ENVIRONMENT, Cell, run
from harness.tap import Skip, case, main

ROOT = pathlib.Path(__file__).resolve().parents[3]


def configure(folder, *options, **versions):
    """Runs `meson setup`, as if the machine had these versions of some packages."""
    if shutil.which("meson") is None:
        raise Skip("meson is not installed")
    for package, version in versions.items():
        origin = run("pkg-config", "--variable=pcfiledir", package).stdout.decode().strip()
        text = (pathlib.Path(origin) / f"{package}.pc").read_text()
        changed = re.sub("(?m)^Version:.*", f"Version: {version}", text)
        (folder / f"{package}.pc").write_text(changed)
    paths = f"{folder}:{ENVIRONMENT.get('PKG_CONFIG_PATH', '')}"
    return subprocess.run(
        ["meson", "setup", folder / "build", ROOT, "-Dtests=disabled", *options],
        env={**ENVIRONMENT, "PKG_CONFIG_PATH": paths}, stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT, text=True, check=False)


@case("a library that is too old is refused by name, before anything is compiled")
def _():
    for package, version, needed in (("sqlite3", "3.36.0", "3.37"), ("libxxhash", "0.7.4", "0.8")):
        with tempfile.TemporaryDirectory(prefix="lockd-test-") as name:
            done = configure(pathlib.Path(name), **{package: version})
            assert done.returncode != 0
            last = done.stdout.split("ERROR:")[1]
            assert package in last and needed in last and version in last, last


@case("without a recent liburing, lockd is built without io_uring")
def _():
    with tempfile.TemporaryDirectory(prefix="lockd-test-") as name:
        folder = pathlib.Path(name)
        done = configure(folder, liburing="2.2")
        assert done.returncode == 0, done.stdout
        sources = run("ninja", "-C", folder / "build", "-t", "targets", "all").stdout.decode()
        assert "os_uring_none.c.o" in sources and "os_uring.c.o" not in sources


@functools.cache
def build_with_options():
    """One build for two cases.  It is in the tree, so that ccache sees the same paths each time."""
    folder = pathlib.Path(tempfile.mkdtemp(prefix="build-options-", dir=ROOT))
    atexit.register(shutil.rmtree, folder)
    done = configure(folder, "-Dzookeeper=false", "-Ddefault_library=both", "--buildtype=plain")
    assert done.returncode == 0, done.stdout
    done = run("ninja", "-j2", "-C", folder / "build", "lockd/lockd", "libclient/liblockd.a",
               timeout=550)
    assert done.returncode == 0, done.stdout.decode()
    return folder / "build"


@case("a daemon without ZooKeeper's protocol lacks its code, and refuses the port", seconds=600)
def _():
    lockd = build_with_options() / "lockd/lockd"
    symbols = run("nm", "-j", lockd).stdout.decode().split()
    assert "machine_znode" in symbols  # It must be able to apply its cell's log.
    assert not {"zookeeper_request", "zk_on_change", "loop_on_packet"} & set(symbols)
    with tempfile.TemporaryDirectory(prefix="lockd-test-") as name:
        done = run(lockd, "--dev", "--data-dir", f"{name}/data", "--zookeeper", "127.0.0.1:0")
        assert done.returncode == 64 and b"built without" in done.stderr, done


@case("a program can contain liblockd, without a clash of names", seconds=600)
def _():
    library = build_with_options() / "libclient/liblockd.a"
    with tempfile.TemporaryDirectory(prefix="lockd-test-") as name, Cell(count=1) as cell:
        folder = pathlib.Path(name)
        # The library has a function of this name as well.
        (folder / "own.c").write_text("int call_new(void);\nint call_new(void) { return 1; }\n")
        done = run(os.environ.get("CC", "cc"), f"-I{ROOT}/libclient", folder / "own.c",
                   ROOT / "docs/examples/elect.c", library,
                   "-ljansson", "-lssl", "-lcrypto", "-pthread", "-o", folder / "elect")
        assert done.returncode == 0, done.stderr.decode()
        cell.start()
        done = run(folder / "elect", cell.endpoints, "/ls/local/leader", "1")
        assert done.returncode == 0, done.stderr.decode()


main()

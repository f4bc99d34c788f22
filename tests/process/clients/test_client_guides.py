# SPDX-License-Identifier: Apache-2.0
"""The packages for Go, Java and Node install outside the checkout, and run their guides' programs
on a protected cell."""

from __future__ import annotations

import contextlib
import pathlib
import re
import shutil
import subprocess
import tempfile

from harness.cell import STEADY, shared_cell
from harness.drivers import PACKAGES, QUICK_JVM, command
from harness.manual import blocks, programs, read
from harness.outcome import ok
from harness.programs import LOCKD, environment
from harness.tap import PATIENCE, case, main

POM = """<project><modelVersion>4.0.0</modelVersion>
<groupId>user</groupId><artifactId>user</artifactId><version>1</version>
<properties><maven.compiler.release>17</maven.compiler.release></properties>
<dependencies>%s</dependencies><build><plugins><plugin>
<artifactId>maven-compiler-plugin</artifactId><version>3.10.1</version>
</plugin></plugins></build></project>"""


@contextlib.contextmanager
def project():
    """An empty folder, and a function that runs a shell command there."""
    command("Go")  # Skips the case if there are no packages.
    with tempfile.TemporaryDirectory(prefix="lockd-test-") as folder, \
            shared_cell(**STEADY) as cell:
        variables = {**cell.identity(), "LOCKD_ENDPOINTS": cell.endpoints, "HOME": folder,
                     "LOCKD_PROGRAM": str(LOCKD), "GOPROXY": "off", "npm_config_offline": "true",
                     "MAVEN_OPTS": " ".join(QUICK_JVM), "NO_COLOR": "1"}

        def shell(line):
            return ok(subprocess.run(["sh", "-ec", line], cwd=folder, env=environment(variables),
                                     capture_output=True, timeout=120 * PATIENCE, check=False))

        yield pathlib.Path(folder), shell


def check_output(source, output):
    assert output.splitlines() == re.findall(r"// Prints: (.*)", source), output


@case("Go", 180)
def _():
    with project() as (folder, shell):
        shell(f"go mod init user; mkdir third_party; tar -C third_party -xf {PACKAGES}/lockd-go.t*")
        shell(blocks(read("guides/go.md"), "sh")[0])
        assert len(programs("go")) == 3
        for name, source in programs("go").items():
            (folder / name).mkdir()
            (folder / name / f"{name}.go").write_text(source)
            if name.endswith("_test"):
                assert shell(f"go test ./{name}").startswith("ok")
            else:
                check_output(source, shell(f"go run ./{name}"))
        assert "func (c *Client) Campaign" in shell("go doc -all lockd")


@case("Java", 180)
def _():
    with project() as (folder, shell):
        (folder / "pom.xml").write_text(POM % blocks(read("guides/java.md"), "xml")[0])
        sources = folder / "src" / "main" / "java"
        sources.mkdir(parents=True)
        assert len(programs("java")) == 3
        for name, source in programs("java").items():
            (sources / f"{name}.java").write_text(source)
        shell(f"cp -rs {PACKAGES}/maven repository; mvn -o -Dmaven.repo.local=repository compile")
        jars = "repository/lockd/lockd-client/0.5.0/*:repository/com/google/code/gson/gson/2.10/*"
        for name, source in programs("java").items():
            check_output(source,
                         shell(f"java {' '.join(QUICK_JVM)} -cp 'target/classes:{jars}' {name}"))


@case("Node, whose programs also pass the type checker", 180)
def _():
    with project() as (folder, shell):
        shutil.copy(next(PACKAGES.glob("lockd-*.tgz")), folder)
        shell("npm init -y")
        shell(blocks(read("guides/node.md"), "sh")[0])
        assert len(programs("js")) == 3
        for name, source in programs("js").items():
            (folder / f"{name}.mts").write_text(source)
            check_output(source, shell(f"cp {name}.mts {name}.mjs; node {name}.mjs"))
        tools = PACKAGES / "source" / "node" / "node_modules"
        shell(f"{tools}/.bin/tsc --strict --noEmit --module node16 --target es2022 --lib es2022 "
              f"--typeRoots {tools}/@types --types node *.mts")


main()

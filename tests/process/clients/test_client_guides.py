# SPDX-License-Identifier: Apache-2.0
"""The packages for Go, Java and Node install outside the checkout, and run their guides' programs
on a protected cell.  Go and Node also install from a git URL."""

from __future__ import annotations

import contextlib
import pathlib
import re
import shutil
import subprocess
import tempfile
import zipfile

from harness.cell import STEADY, shared_cell
from harness.drivers import PACKAGES, QUICK_JVM, command
from harness.manual import blocks, programs, read
from harness.outcome import ok
from harness.programs import LOCKD, environment
from harness.tap import PATIENCE, case, main

ROOT = pathlib.Path(__file__).resolve().parents[3]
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
        assert len(programs("go")) == 4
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
        assert len(programs("java")) == 4
        for name, source in programs("java").items():
            (sources / f"{name}.java").write_text(source)
        shell(f"cp -rs {PACKAGES}/maven repository; mvn -o -Dmaven.repo.local=repository compile")
        stem = "repository/lockd/lockd-client/0.5.0/lockd-client-0.5.0"
        for ending, member in (("", "META-INF/LICENSE"), ("-sources", "lockd/HeldLock.java"),
                               ("-javadoc", "index.html")):
            with zipfile.ZipFile(folder / f"{stem}{ending}.jar") as jar:
                assert member in jar.namelist(), ending
        jars = f"{stem}.jar:repository/com/google/code/gson/gson/2.10/*"
        for name, source in programs("java").items():
            check_output(source,
                         shell(f"java {' '.join(QUICK_JVM)} -cp 'target/classes:{jars}' {name}"))


@case("Node, whose programs also pass the type checker, and work in bundles", 180)
def _():
    with project() as (folder, shell):
        shutil.copy(next(PACKAGES.glob("lockd-*.tgz")), folder)
        shell("npm init -y")
        shell(blocks(read("guides/node.md"), "sh")[0])
        assert len(programs("js")) == 4
        for name, source in programs("js").items():
            (folder / f"{name}.mts").write_text(source)
            check_output(source, shell(f"cp {name}.mts {name}.mjs; node {name}.mjs"))
        tools = PACKAGES / "source" / "node" / "node_modules"
        shell(f"{tools}/.bin/tsc --strict --noEmit --module node16 --target es2022 --lib es2022 "
              f"--typeRoots {tools}/@types --types node *.mts")
        shell("esbuild lock.mjs --bundle --minify --platform=node --format=esm --outfile=b/l.mjs")
        (folder / "using.mts").write_text(blocks(read("guides/node.md"), "ts")[0])
        shell(f"{tools}/.bin/tsc --strict --module node16 --target es2022 "
              "--lib es2022,dom,esnext.disposable using.mts")
        check_output((folder / "using.mts").read_text(), shell("node using.mjs"))
        check_output(programs("js")["lock"], shell("rm -r node_modules; node b/l.mjs"))


@case("each package has the licence")
def _():
    for language in "go", "java", "node":
        assert (ROOT / "libclient" / language / "LICENSE").read_text() == \
            (ROOT / "LICENSE").read_text()


@case("Go and Node install from the repositories of tools/package.sh --clients", 240)
def _():
    with project() as (folder, shell):
        module, make = "git.example.com/team/lockd-go.git", ROOT / "tools/packaging/repositories.sh"
        shell(f"{make} plain {PACKAGES}/lockd-*.tgz; {make} named {PACKAGES}/lockd-*.tgz {module}")
        source = programs("go")["lock"]
        for repository, install, program in (
                ("named", f"go get {module}@v0.5.0", source.replace('"lockd"', f'"{module}"')),
                ("plain", blocks(read("guides/go.md"), "sh")[1], source)):
            (folder / f"use-{repository}").mkdir()
            (folder / f"use-{repository}" / "main.go").write_text(program)
            check_output(program, shell(f"""cd use-{repository}; go mod init user
                git config --global url.file://{folder}/{repository}/lockd-go.insteadOf \\
                    https://{module.removesuffix(".git")}
                export GOPROXY=direct GOPRIVATE=git.example.com GIT_ALLOW_PROTOCOL=file:https
                export GOPATH=$PWD/../path-{repository} GOFLAGS=-modcacherw
                {install}
                go run .; rm ../.gitconfig"""))
        (folder / "lock.mjs").write_text(programs("js")["lock"])
        shell(f"npm init -y; npm install git+file://{folder}/plain/lockd-node#v0.5.0")
        check_output(programs("js")["lock"], shell("node lock.mjs"))
        assert (folder / "node_modules/lockd/LICENSE").exists()


main()

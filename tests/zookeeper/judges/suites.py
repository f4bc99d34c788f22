# SPDX-License-Identifier: Apache-2.0
"""suites.py -- runs the test suites of ZooKeeper's clients, as Debian ships them.

Each function runs in an empty folder, with the unpacked packages in unpacked/.  Tests that dial an
address without a server are left out, because they judge no server.
"""

import dataclasses
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import typing
from xml.etree import ElementTree

from ensemble import Ensemble

PYTHON_PACKAGES = pathlib.Path("/usr/lib/python3/dist-packages")
# The PATH for suites that start `java` to get a server.
PATH_WITHOUT_JVM = f"{pathlib.Path(__file__).resolve().parent / 'bin'}:{os.environ['PATH']}"


@dataclasses.dataclass
class Judge:
    # Takes the text of --only.  Returns test -> None if it passed, or else the cause.
    run: typing.Callable
    passes: int  # How many tests must pass.
    known_failures: dict = dataclasses.field(default_factory=dict)  # Test -> reason.


def class_path(*jars):
    return ":".join(f"/usr/share/java/{jar}.jar" for jar in jars)


def read_report(path):
    """The outcomes in a report in JUnit's format, without the skipped tests."""
    outcomes = {}
    for case in ElementTree.parse(path).iter("testcase"):
        name = f"{case.get('classname').rpartition('.')[2]}.{case.get('name').removesuffix('()')}"
        problems = [*case.iter("failure"), *case.iter("error")]
        if problems:
            # The frames of JUnit and the JVM would push the message out of sight.
            outcomes[name] = re.sub(r"(?m)^\s+at (?!org\.apache\.zookeeper).*\n", "",
                                    problems[0].text or problems[0].get("message", ""))
        elif case.find("skipped") is None:
            outcomes.setdefault(name, None)
    return outcomes


def run_pytest(files, left_out, only, **environment):
    selection = [f"not {name}" for name in left_out] + ([only] if only else [])
    environment["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"
    subprocess.run([sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-v", "--tb=short",
                    "--maxfail=20", "--junitxml=report.xml", "-o", "faulthandler_timeout=120",
                    "-k", " and ".join(selection), *files],
                   env={**os.environ, **environment}, check=False)
    return read_report("report.xml")


# ------------------------------------------------------------------- Python

DROP_AFTER_WRITE = """
        from kazoo.exceptions import ConnectionDropped
        submit = self.client._connection._submit

        def submit_and_drop(request, *arguments):
            submit(request, *arguments)
            if getattr(request, "path", "").endswith(path):
                raise ConnectionDropped("Connection dropped: Testing")

        self.client._connection._submit = submit_and_drop
"""


def kazoo(only):
    without_server = ["test_connection_timeout", "test_invalid_hostname", "test_utils.py"]
    refused_by_lockd = ["TestReconfig", "test_sasl.py", "TestReadOnlyMode"]
    shutil.copytree(PYTHON_PACKAGES / "kazoo", "kazoo")
    # test_lock waits for a moment without a holder, and hangs if the next holder is faster than
    # the waiting thread.  Makes it wait until the previous holder is gone.
    test = pathlib.Path("kazoo/tests/test_lock.py")
    wait = " " * 16 + "while self.active_thread"
    test.write_text(test.read_text().replace(f"{wait}:", f"{wait} == contender:"))
    # test_connection_dropped fails if its write is answered before its thread has queued the drop.
    # Makes the connection's thread drop the connection as soon as it has sent the write.
    test = pathlib.Path("kazoo/tests/test_connection.py")
    write = " " * 8 + "result = self.client.set_async(path, b'a' * 1000 * 1024)\n"
    drop = " " * 8 + "self.client._call(_CONNECTION_DROP, None)\n"
    test.write_text(test.read_text().replace(write + drop, DROP_AFTER_WRITE + write))
    # These tests run beside others and never retry, so a stall must not depose the master.
    return run_pytest(["kazoo/tests"], without_server + refused_by_lockd, only,
                      PATH=PATH_WITHOUT_JVM, ZOOKEEPER_CLASSPATH="unused",
                      ZOOKEEPER_VERSION="3.9.4", JUDGE_LEASE_MS="5000")


def tooz(only):
    files = [PYTHON_PACKAGES / f"tooz/tests/test_{name}.py"
             for name in ("coordination", "partitioner")]
    with Ensemble(os.environ["JUDGE_SERVER"], pathlib.Path.cwd(), 1) as ensemble:
        return run_pytest(files, ["bad_host", "Zake", "IPCTest", "FileTest"], only,
                          TOOZ_TEST_URL=f"kazoo://{ensemble.hosts}?timeout=5")


# ----------------------------------------------------------------------- Go

GO_PATH = "/usr/share/gocode"
GO_PACKAGE = "github.com/samuel/go-zookeeper/zk"
GO_WITHOUT_SERVER = ("Benchmark|RequestFail|FLW|code|ModeString|Struct|FormatServers|ValidatePath|"
                     "RetryStart")


def build_go_tests():
    # The suite waits for its servers with a parser of `srvr` that predates ZooKeeper 3.6.
    parser = pathlib.Path(GO_PATH, "src", GO_PACKAGE, "flw.go")
    text = parser.read_text().replace("01/02/2006 15:04 MST", "2006-01-02 15:04 MST")
    for name, pattern in (("zrVer", "^Zookeeper version: ([^,]+), built on (.+)"),
                          ("zrLat", "^Latency min/avg/max: ([0-9]+)/([0-9]+)[.0-9]*/([0-9]+)")):
        text = re.sub(f"{name} += `.*`", f"{name} = `{pattern}`", text)
    pathlib.Path("flw.txt").write_text(text)
    # This test writes right after it has killed its server, and doesn't retry.  A JVM takes so long
    # to exit that the client has noticed the loss by then, but lockd doesn't.
    test = parser.with_name("dnshostprovider_test.go")
    kill = "ts.Servers[serverIndex].Srv.Stop()\n"
    pathlib.Path("dns.txt").write_text(test.read_text().replace(kill, kill + """
        for zk.State() == StateHasSession && zk.Server() == currentServer {
            time.Sleep(time.Millisecond)
        }
    """))
    pathlib.Path("overlay.json").write_text(
        json.dumps({"Replace": {str(parser): "flw.txt", str(test): "dns.txt"}}))
    subprocess.run(["go", "test", "-vet=off", "-overlay", "overlay.json", "-c", "-o", "zk.test",
                    GO_PACKAGE], check=True,
                   env={**os.environ, "GO111MODULE": "off", "GOPATH": GO_PATH, "CGO_ENABLED": "0"})


def go(only):
    build_go_tests()
    # The suite looks for this file before it starts `java`.
    jar = pathlib.Path("contrib/fatjar/zookeeper-0-fatjar.jar")
    jar.parent.mkdir(parents=True)
    jar.touch()
    outcomes = {}
    for name in subprocess.check_output(["./zk.test", "-test.list", "."], text=True).split():
        if only not in name or re.search(GO_WITHOUT_SERVER, name):
            continue
        # One process for each test, because a panic would end the remaining tests too.
        done = subprocess.run(["./zk.test", "-test.v", "-test.timeout=5m", f"-test.run=^{name}$"],
                              env={**os.environ, "PATH": PATH_WITHOUT_JVM, "ZOOKEEPER_PATH": "."},
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              errors="replace", check=False)
        print(done.stdout)
        if f"--- SKIP: {name} " not in done.stdout:
            outcomes[name] = None if done.returncode == 0 else done.stdout
    return outcomes


# --------------------------------------------------------------------- Java

# The other classes reach into the server's objects, or test the server's parts.
JAVA_CLASSES = """ZooKeeper GetAllChildrenNumber GetEphemerals RemoveWatchesCmd test.ACLRoot
    test.AsyncOps test.Chroot test.Client test.Create test.DisconnectedWatcher test.FourLetterWords
    test.GetChildren2 test.NullData test.Stat test.MultiAsyncTransaction test.MultiOperation
    test.PersistentRecursiveWatcher test.PersistentWatcher test.SessionInvalidation
    test.SessionTimeout test.SyncCall test.WatcherFunc""".split()
JAVA_JARS = """zookeeper junit-jupiter-api junit-jupiter-engine junit-jupiter-params opentest4j
    junit-platform-commons junit-platform-console junit-platform-engine junit-platform-launcher
    junit-platform-reporting picocli apiguardian-api univocity-parsers hamcrest
    opentest4j-reporting-events opentest4j-reporting-schema""".split()

JAVA_START = r"""
        File config = new File(tmpDir, "zoo.cfg");
        java.nio.file.Files.writeString(config.toPath(), "tickTime=3000\ndataDir=" + tmpDir
            + "\nclientPortAddress=127.0.0.1\nclientPort=" + hostPort.split(":")[1]
            + "\nmaxClientCnxns=0\n");
        judged = new ProcessBuilder(System.getenv("JUDGE_SERVER"), config.toString())
            .inheritIO().start();
        assertTrue(waitForServerUp(hostPort, CONNECTION_TIMEOUT), "the server did not start");
"""
JAVA_STOP = """
        if (judged != null) {
            judged.destroy();
            judged.waitFor();
        }
"""


def with_body(source, head, body):
    """Replaces the body of the Java method that begins with `head`."""
    start = source.index("{", source.index(head)) + 1
    return source[:start] + body + source[source.index("\n    }\n", start):]


def use_external_server(tests):
    """The tests' base class starts a server in its own JVM.  Makes it start JUDGE_SERVER."""
    base = tests / "test/ClientBase.java"
    source = with_body(base.read_text(), "void startServer(int ", JAVA_START)
    source = with_body(source, "void stopServer(", JAVA_STOP)
    # A new client waited for its server's JMX bean.  Tests rely on that pause to let the watcher
    # return from the event of the connection, so wait for exactly that.
    source = source.replace("JMXEnv.ensureAll(getHexSessionId(zk.getSessionId()));",
                            "synchronized (watcher) { }")
    source = re.sub(r"(?m)^ *JMXEnv\.\w+\(.*\);$", "", source)
    base.write_text(source[:source.rindex("}")] + "    private Process judged;\n}\n")

    shell = tests / "ZooKeeperTest.java"
    without_server = "public void testWaitForConnection("
    shell.write_text(shell.read_text().replace(
        without_server, f"@org.junit.jupiter.api.Disabled {without_server}"))


def java(only):
    archive, = pathlib.Path("unpacked/source").glob("zookeeper_*.orig.tar.gz")
    subprocess.run(["tar", "xzf", archive, "--strip-components=1", "--wildcards",
                    "*/zookeeper-server/src/test/java"], check=True)
    sources = pathlib.Path("zookeeper-server/src/test/java")
    use_external_server(sources / "org/apache/zookeeper")
    classes = [f"org.apache.zookeeper.{name}Test" for name in JAVA_CLASSES
               if only in f"{name}Test"]
    subprocess.run(["javac", "-nowarn", "-proc:none", "-cp", class_path(*JAVA_JARS), "-sourcepath",
                    sources, "-d", "classes",
                    *(sources / f"{name.replace('.', '/')}.java" for name in classes)], check=True)
    subprocess.run(["java", "-Xmx500m", "-XX:TieredStopAtLevel=1",
                    "-cp", f"classes:{class_path(*JAVA_JARS)}",
                    "org.junit.platform.console.ConsoleLauncher", "--disable-ansi-colors",
                    "--details=verbose", "--reports-dir=.",
                    *(f"--select-class={name}" for name in classes)], check=False)
    return read_report("TEST-junit-jupiter.xml")


JUDGES = {
    "java": Judge(java, 214, {
        "ClientTest.testPathValidation": "it sets a flag inside the server",
        "ZooKeeperTest.testClientReconnectWithZKClientConfig": "its Netty client doesn't connect",
    }),
    "kazoo": Judge(kazoo, 461),
    "go": Judge(go, 21, {"TestAuth": "it reads an ACL without the right to do so"}),
    "tooz": Judge(tooz, 72),
}

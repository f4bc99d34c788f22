# SPDX-License-Identifier: Apache-2.0
"""Who a client is: its credential, its certificate or its port.  What strangers, and clients
without any right, can do."""

import contextlib
import json
import pathlib
import re
import shutil
import ssl
import subprocess

from harness.cell import FIRM, LOCKCTL, Cell, run
from harness.certificates import Authority
from harness.outcome import fails, ok
from harness.programs import environment
from harness.protection import ADMIN, HOST, USER
from harness.rpc import Closed, Connection, RpcError
from harness.tap import PATIENCE, case, main, wait_for

OPERATIONS = pathlib.Path(__file__).resolve().parents[3] / "lease" / "api" / "operation.h"
UNKNOWN = "the cell doesn't have this credential"


@contextlib.contextmanager
def running(count=1, **settings):
    with Cell(count, **FIRM, **settings) as cell:
        cell.start()
        yield cell


def ctl(cell, *arguments):
    return ok(cell.admin(*arguments))


def make_credential(cell, principal):
    """Returns the file of a new credential, and its id."""
    file = cell.folder / f"{principal}.credential"
    ctl(cell, "credential", "create", "--file", file, principal)
    return file, file.read_text().split("_")[1]


@contextlib.contextmanager
def started(cell, principal, *arguments):
    """A lockctl that goes on running."""
    with subprocess.Popen([LOCKCTL, "--endpoints", cell.endpoints, *map(str, arguments)],
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          env=environment(cell.identity(principal))) as process:
        try:
            yield process
        finally:
            process.kill()


def is_closed(connection):
    """Waits for the end of a connection."""
    try:
        connection.line(PATIENCE * 5)
    except Closed:
        return True
    return False


@case("a port with an optional certificate serves a credential alone, and strangers make room")
def _():
    with running(clients_max=8, io_threads=0) as cell, contextlib.ExitStack() as stack:
        replica, files = cell.replicas[0], cell.identity()
        alone = {name: files[name] for name in ("LOCKD_CA", "LOCKD_CREDENTIAL_FILE")}
        bare = ssl.create_default_context(cafile=files["LOCKD_CA"])

        def ls(identity):
            return run(LOCKCTL, "--endpoints", replica.client, "ls", identity=identity)

        def is_refused(address, context):
            try:
                with Connection(address, context=context) as connection:
                    connection.call("cell.status")
            except (OSError, Closed):
                return True
            return False

        assert is_refused(replica.client, bare)
        other = f"{cell.host}:{cell.port + 21}"
        replica.kill()
        replica.write_config(tls={**replica.config()["tls"], "client_cert": "optional"},
                             listeners=[{"listen": other, "principal": USER}])
        cell.restart_killed()
        assert "acl" in ok(ls(alone))
        assert is_refused(other, bare), "a port with a principal has inherited the option"
        foreign = Authority()
        stack.callback(shutil.rmtree, foreign.folder)
        foreign.client(USER)
        context = foreign.context(f"client-{USER}")
        context.load_verify_locations(files["LOCKD_CA"])
        assert is_refused(replica.client, context)

        known = stack.enter_context(Connection(replica.client, context=bare))
        known.call("client.identify",
                   credential=pathlib.Path(alone["LOCKD_CREDENTIAL_FILE"]).read_text().strip())
        for _ in range(16):
            stranger = stack.enter_context(Connection(replica.client, context=bare))
            assert not stranger.call("cell.status").get("version")
            try:
                stranger.call("node.list", name="/ls/local")
                raise AssertionError("a stranger was served")
            except RpcError as error:
                assert error.name == "denied", error
        assert "acl" in ok(ls(alone))
        known.call("node.list", name="/ls/local")


@case("a client is its credential, else its certificate, else its port")
def _():
    with running(principals=("alice", "web")) as cell:
        local = cell.replicas[0].local
        file, _id = make_credential(cell, "web")
        assert file.stat().st_mode & 0o777 == 0o600, "others can read the credential"
        for options, endpoints, principal, identity in (
                ([], None, "alice", "certificate"),
                (["--credential", file], None, "web", "credential"),
                ([], local, "root", "port"),
                (["--credential", file], local, "web", "credential"),
        ):
            done = cell.lockctl(*options, "-o", "json", "whoami", endpoints=endpoints,
                                principal="alice")
            assert done.returncode == 0, done
            assert json.loads(done.stdout) == {"principal": principal, "identity": identity}
            # The library finds out the same.
            name = f"of-{principal}-{identity}"
            done = cell.lockctl(*options, "put", name, "x", endpoints=endpoints, principal="alice")
            assert done.returncode == 0, done
        ctl(cell, "put", "acl/webs", "web")
        ctl(cell, "mkdir", "only-web")
        ctl(cell, "acl", "set", "--write", "webs", "only-web")
        assert cell.lockctl("put", "only-web/f", "x", principal="alice").returncode == 77
        done = cell.lockctl("--credential", file, "put", "only-web/f", "x", principal="alice")
        assert done.returncode == 0, done


@case("revoking a credential ends its connections, and nobody else's", seconds=90)
def _():
    with running(principals=("web", "other")) as cell:
        replica = cell.master()
        file, number = make_credential(cell, "web")
        other, _ = make_credential(cell, "other")
        me = ["--credential", file]
        with replica.connect() as web, replica.connect() as bystander, \
                started(cell, HOST, *me, "watch", "/ls/local") as watch, \
                started(cell, HOST, *me, "lock", "y", "--", "sleep", "1000") as lock:
            web.call("client.identify", credential=file.read_text().strip())
            bystander.call("client.identify", credential=other.read_text().strip())
            wait_for("the lock to be held", lambda: "exclusive" in ctl(cell, "locks"))
            assert web.call("client.identify")["principal"] == "web"

            make_credential(cell, "newcomer")  # Disturbs nobody.
            web.call("node.list", name="/ls/local")

            assert number in ctl(cell, "credential", "revoke", number.upper())
            assert is_closed(web)
            bystander.call("node.list", name="/ls/local")

            # A watch and a holder find out why.
            assert lock.wait(PATIENCE * 20) == 79
            assert UNKNOWN in lock.stderr.read().decode()
            assert UNKNOWN in watch.stderr.readline().decode()
        done = cell.lockctl(*me, "ls")
        assert done.returncode == 77 and UNKNOWN in done.stderr.decode(), done
        assert cell.lockctl(*me, "whoami").returncode == 77
        assert "newcomer" in ctl(cell, "credential", "list")
        assert ctl(cell, "credential", "list", "web") == ""
        done = cell.admin("credential", "revoke", "web")
        assert done.returncode == 66 and b"no such credential" in done.stderr, done


def make_credentials(cell, principal, count):
    """Returns the files of new credentials by their ids, in the order of the cell's listing."""
    files = [cell.folder / f"{principal}.{number}" for number in range(count)]
    for file in files:
        ctl(cell, "credential", "create", "--file", file, principal)
    return dict(sorted((file.read_text().split("_")[1], file) for file in files))


def check_revoked(cell, *files):
    for file in files:
        fails(77, cell.lockctl("--credential", file, "ls"), UNKNOWN)


@case("no lock blocks a revocation")
def _():
    with running() as cell:
        files = make_credentials(cell, "web", 2)
        locked = f"acl/credentials/{min(files)}"
        ctl(cell, "acl", "grant", "shop", "web")
        with started(cell, ADMIN, "lock", locked), \
                started(cell, ADMIN, "lock", "acl/shop:write"), cell.master().connect() as web:
            web.call("client.identify", credential=files[min(files)].read_text().strip())
            wait_for("both locks", lambda: ctl(cell, "locks").count("exclusive") == 2)
            done = cell.admin("credential", "revoke", "web")
            assert all(number in ok(done) for number in files) and b"emptied" in done.stderr, done
            assert is_closed(web)
            check_revoked(cell, *files.values())
            assert ctl(cell, "credential", "list", "web") == ""
            ctl(cell, "acl", "revoke", "shop", "web")
            assert "web" not in ctl(cell, "get", "acl/shop:write")


@case("neither a failure nor the revocation of the caller's own credential spares the others")
def _():
    with running() as cell:
        first, *others = make_credentials(cell, "web", 3).items()
        ctl(cell, "put", "acl/strangers", "stranger")
        ctl(cell, "acl", "set", "--read", "strangers", f"acl/credentials/{first[0]}")
        fails(77, cell.admin("credential", "revoke", "web"), first[0])
        check_revoked(cell, *dict(others).values())

        files = make_credentials(cell, ADMIN, 3)
        cell.lockctl("--credential", files[min(files)], "credential", "revoke", ADMIN)
        check_revoked(cell, *files.values())


@case("a new credential works at once at every replica")
def _():
    with running(3, principals=("web0", "web1", "web2", "web3")) as cell:
        for round in range(4):
            file, _ = make_credential(cell, f"web{round}")
            for replica in cell.replicas:
                done = cell.lockctl("--credential", file, "get", "acl/admins",
                                    endpoints=replica.client)
                assert done.returncode == 0 and done.stdout == b"admin\n", done


@case("a credential is sent and taken only over TLS or a local socket")
def _():
    with Cell(1, plain=True) as cell:
        cell.start()
        file = cell.folder / "credential"
        text = "lockd_" + 16 * "1" + "_" + 64 * "2"
        file.write_text(text)
        done = cell.lockctl("--credential", file, "ls")
        assert done.returncode == 64 and b"only sent over TLS" in done.stderr, done
        done = cell.lockctl("--credential", file, "whoami")
        assert done.returncode == 64 and b"only sent over TLS" in done.stderr, done
        with cell.replicas[0].connect() as connection:
            try:
                connection.call("client.identify", credential=text)
                raise AssertionError("it was taken")
            except RpcError as error:
                assert error.name == "denied" and "so revoke it" in error.message, error
            assert connection.call("client.identify")["principal"] == "local"
        assert "credential_exposed" in cell.replicas[0].log()
        assert text not in cell.replicas[0].log()


@case("files with credentials as people save them, and what can't be one")
def _():
    with running(principals=("web",)) as cell:
        file, number = make_credential(cell, "web")
        text = file.read_text().strip()
        good = (text, f"\n\n  {text}\t\r\n\r\n", f"# of web\r\n{text}", text.upper(),
                "\ufeff" + text)
        for content in (*[each.encode() for each in good], text.encode("utf-16"),
                        text.encode("utf-16-be"), ("\ufeff" + text + "\n").encode("utf-16-be")):
            file.write_bytes(content)
            done = cell.lockctl("--credential", file, "whoami")
            assert done.stdout == b"web\n", (content, done)
            done = cell.lockctl("--credential", file, "ls")
            assert done.returncode == 0, (content, done)
        for content, message in (
                (b"", "there is no credential in it"),
                (b"\n \n", "there is no credential in it"),
                (f"{text}\n{text}\n".encode(), "more than one line"),
                (text[:-1].encode(), "this is not a credential"),
                (text.replace("_", "-").encode(), "this is not a credential"),
                (b"x" * 5000, "too large"),
                (None, "No such file"),
        ):
            file.unlink() if content is None else file.write_bytes(content)
            for command in ("whoami", "ls"):
                done = cell.lockctl("--credential", file, command)
                assert done.returncode in (1, 64), (content, done)
                assert message in done.stderr.decode(), (content, done)
                assert text[30:50] not in done.stderr.decode(), "a message shows the secret"
        done = cell.lockctl("--credential", text, "ls")  # Instead of its file.
        assert done.returncode == 64 and text[30:50] not in done.stderr.decode(), done
        for command in (["create"], ["create", "a", "b"], ["create", "two words"],
                        ["create", "root"], ["create", "*"], ["create", "x" * 65], ["revoke"],
                        ["revoke", text], ["list", "a", "b"], ["destroy"], []):
            done = cell.admin("credential", *command)
            assert done.returncode == 64 and text[30:50] not in done.stderr.decode(), done


@case("a command that needs a piped credential or certificate twice names the cause")
def _():
    with running() as cell:
        files = {**cell.identity(ADMIN), "LOCKD_CREDENTIAL_FILE": make_credential(cell, ADMIN)[0]}

        def piped(variable, command):
            return run("bash", "-c", f"{variable}=<(cat ${variable}) {LOCKCTL} "
                       f"--endpoints {cell.endpoints} {command}", identity=files)

        for variable in ("LOCKD_CA", "LOCKD_CERT", "LOCKD_KEY", "LOCKD_CREDENTIAL_FILE"):
            ok(piped(variable, "ls"))
            for command in ("status", "lock --min-hold 1ms piped true"):
                done = piped(variable, command)
                assert done.returncode != 0, done
                assert b"a pipe can be read only once" in done.stdout + done.stderr, done


@case("a credential counts only if a list protects its file")
def _():
    with Cell(1) as cell:
        cell.init()
        cell.restart_killed()  # Without access lists.

        def create():
            return cell.lockctl("credential", "create", "web")

        def identify(text):
            with cell.replicas[0].connect() as connection:
                try:
                    return connection.call("client.identify", credential=text)["principal"]
                except RpcError as error:
                    assert error.name == "denied"
                    return error.message

        done = create()
        assert done.returncode == 65 and b"there are no access lists yet" in done.stderr, done
        assert cell.lockctl("mkdir", "acl").returncode == 0
        done = create()
        assert done.returncode == 65 and b"must have the same list" in done.stderr, done

        # Whoever can write in such a directory can't become somebody else.
        text = "lockd_" + 16 * "1" + "_" + 64 * "0"
        name = "acl/credentials/" + 16 * "1"
        assert "doesn't have" in identify(text)
        digest = subprocess.run(["sha256sum"], input=bytes(32), capture_output=True,
                                check=True).stdout.decode().split()[0]
        assert cell.lockctl("put", name, f"web sha256:{digest}").returncode == 0
        assert "has no effect" in identify(text)
        assert cell.lockctl("put", "acl/admins", USER).returncode == 0
        assert cell.lockctl("acl", "set", "--write", "admins", name).returncode == 0
        assert "has no effect" in identify(text)
        assert cell.lockctl("acl", "set", "--change", "admins", name).returncode == 0
        assert identify(text) == "web"
        for content in ("", "web", f"root sha256:{digest}", f"web sha256:{digest[:-1]}"):
            assert cell.lockctl("put", name, content).returncode == 0
            assert "doesn't have" in identify(text), content


# ----------------------------------------------------------------- without rights

def requests(marker, session, sequencer):
    """A request of each method, with the marker wherever text is allowed."""
    name = f"/ls/local/{marker}"
    owned = {"session": session, "request": 1}  # Only the first one can succeed.
    return {
        "node.get": {"name": name},
        "node.put": {"name": name, "content": marker},
        "node.create": {"name": name, "kind": "file", "content": marker},
        "node.list": {"name": "/ls/local", "after": marker},
        "node.stat": {"name": name},
        "node.delete": {"name": name},
        "session.open": {"label": marker},
        "session.keepalive": {"session": session},
        "session.close": owned,
        "lock.acquire": {**owned, "name": name, "create": True, "wait_ms": 0},
        "lock.release": {**owned, "name": name, "token": 1},
        "lock.cancel": {"session": session, "request": 2, "cancel": 1},
        "lock.list": {},
        "lock.check": {"sequencer": sequencer},
        "node.open": {**owned, "name": name, "create": "file", "content": marker},
        "node.close": {**owned, "name": name, "if_instance": 1},
        "watch.add": {"watches": [{"watch": 1, "name": "/ls/local", "scope": "subtree",
                                   "from": 0, "content": True, "old_content": True}]},
        "watch.remove": {"watches": [1]},
        "node.get_acl": {"name": name},
        "node.set_acl": {"name": name, "read": marker},
        "cache.begin": {"session": session},
        "cache.ack": {"session": session, "number": 1},
        "member.add": {"replica": 9, "address": f"{marker.replace('/', '')}:1"},
        "member.remove": {"replica": 1},
        "member.promote": {"replica": 1},
        "cell.transfer": {},
        "cell.backup": {},
        "cell.status": {},
        "cell.overview": {},
        "cell.configure": {"history_bytes": 1 << 21},
        "client.identify": {"credential": "lockd_" + 16 * "1" + "_" + 64 * "0"},
        "client.forward": {},
        "node.txn": {"if": [{"name": name, "content": marker}],
                     "then": [{"op": "put", "name": name, "content": marker}],
                     "else": [{"op": "put", "name": name, "content": marker}]},
        "session.bind": {**owned, "cell": 16 * "1", "partner": 16 * "2"},
        "session.list": {},
        "session.end": {"session_id": session[:16]},
        "group.take": {"ticket": 32 * "1"},
        "group.order": {"content": marker},
        "group.query": {"content": marker},
        "group.relay": {"content": marker},
        "znode.order": {"content": marker},
        "znode.query": {"content": marker},
    }


def all_methods():
    return set(re.findall(r'X\(OP_\w+, "([a-z_.]+)"', OPERATIONS.read_text()))


def attempt(connection, method, params):
    """"ok", or the name of the error."""
    try:
        connection.call(method, **params)
    except RpcError as error:
        return error.name
    return "ok"


def is_stored(cell, marker):
    """Does any replica have these bytes in its store?"""
    return any(marker.encode() in path.read_bytes()
               for replica in cell.replicas for path in replica.folder.glob("store.*"))


@case("no byte of a client without identity reaches the replicated state", seconds=90)
def _():
    with running(3, identities={"nobody": ""}, operators=None) as cell:
        stranger, friend = "marker-of-a-stranger", "marker-of-a-friend"
        master = cell.master()
        for marker, principal in ((stranger, "nobody"), (friend, ADMIN)):
            with master.connect(principal=principal) as connection:
                session = "1" * 16 + "-" + "2" * 32
                if marker == friend:
                    session = connection.call("session.open")["session"]
                table = requests(marker, session, f"/ls/local/{marker}:exclusive:1")
                assert set(table) == all_methods(), set(table) ^ all_methods()
                for method, params in table.items():
                    got = attempt(connection, method, params)
                    if marker == stranger:
                        wanted = "ok" if method in ("cell.status", "client.forward") else "denied"
                        assert got == wanted, (method, got)
                if marker == stranger:
                    status = connection.call("cell.status")
                    assert status["master_id"] and status["members"], status
                    assert status["nodes"] == 0 and status["digest"] == "", status
        cell.wait_settled()
        for replica in cell.replicas:
            replica.terminate()  # Writes all of its state.
        assert is_stored(cell, friend), "this test would find nothing"
        assert not is_stored(cell, stranger)


# About the client's own sessions and watches, or about all that it may see.  Who releases or
# closes what it doesn't have learns nothing, because the answer is the same for any name.
ALLOWED = {"session.open", "session.keepalive", "session.close", "lock.list", "lock.cancel",
           "lock.release", "node.close", "watch.remove", "cache.begin", "cache.ack", "cell.status",
           "cell.overview", "client.identify", "session.bind", "session.list", "group.take",
           "client.forward"}


@case("with a valid certificate and no rights, nothing can be read or changed", seconds=90)
def _():
    with running() as cell:
        replica = cell.master()
        # Somebody may know the names, but nothing of what is there.
        ctl(cell, "mkdir", "vault")
        ctl(cell, "put", "vault/f", "hidden content")
        ctl(cell, "put", "vault/hidden-name", "x")
        make_credential(cell, "hidden-principal")
        for name in ("vault/f", "vault/hidden-name", "vault", "acl/admins", "acl/credentials",
                     "acl", "/ls/local"):
            ctl(cell, "acl", "set", "--read", "admins", "--write", "admins", "--change", "admins",
                name)
        with started(cell, ADMIN, "lock", "--lease", "60s", "vault/f") as lock:
            sequencer = lock.stdout.readline().split()[-1].decode()
            revision = replica.status()["revision"]
            with replica.connect(principal="nobody") as connection:
                own = connection.call("session.open", cache=True, lease_ms=60000)["session"]
                seen = []
                table = requests("vault/f", own, sequencer)
                table["session.close"] = table.pop("session.close")  # The last one.
                del table["client.identify"]["credential"]
                for number, (method, params) in enumerate(table.items(), 1):
                    if "request" in params:
                        params["request"] = number
                    connection.request(method, **params)
                    answer = connection.answer()
                    seen.append(json.dumps(answer))
                    denied = answer.get("error", {}).get("data", {}).get("code") == "denied"
                    assert denied == (method not in ALLOWED), (method, answer)
            seen += run_all_commands(cell, "nobody")
            for text in seen:
                assert "hidden" not in text and "lockctl@" not in text, text
            assert replica.status()["revision"] == revision, "something was changed"
            assert lock.poll() is None


@case("a transaction needs the rights for all of its parts, also for those not executed")
def _():
    with running() as cell:
        replica = cell.master()
        ctl(cell, "put", "hidden", "x")
        ctl(cell, "acl", "set", "--read", "admins", "--write", "admins", "hidden")
        ctl(cell, "put", "mine", "x")
        hidden, mine = "/ls/local/hidden", "/ls/local/mine"
        read, write = {"op": "get", "name": mine}, {"op": "put", "name": mine, "content": "y"}
        right = {"if": [{"name": mine, "exists": True}], "then": [read, write], "else": [read]}
        wrong = {
            "if": ({"name": hidden, "exists": True}, {"name": hidden, "locked": False},
                   {"held": f"{hidden}:exclusive:1"}),
            "then": ({"op": "get", "name": hidden}, {"op": "delete", "name": hidden},
                     {"op": "put", "name": hidden, "content": ""},
                     {**write, "if_held": f"{hidden}:exclusive:1"},
                     {"op": "set_acl", "name": "/ls/local/acl", "read": ""}),
        }
        wrong["else"] = wrong["then"]
        with replica.connect() as connection:
            generation = connection.call("node.stat", name=mine)["stat"]["generation"]
            for part, elements in wrong.items():
                for element in elements:
                    params = {**right, part: [*right[part], element]}
                    try:
                        connection.call("node.txn", **params)
                        raise AssertionError(f"{element} was allowed in {part}")
                    except RpcError as error:
                        assert error.name == "denied", (element, error)
                        found = (error.data["part"], error.data["place"])
                        assert found == (part, len(right[part])), (element, found)
            assert connection.call("node.stat", name=mine)["stat"]["generation"] == generation
            assert connection.call("node.txn", **right)["succeeded"]
            # Others may not set quotas, nor see them in an overview.
            for subject in ({"name": mine}, {"principal": USER}):
                assert attempt(connection, "cell.configure", {**subject, "nodes": 1}) == "denied"


def run_all_commands(cell, principal):
    """What each command of lockctl prints that uses the cell."""
    files = cell.folder / "files"
    files.mkdir()
    (files / "f").write_text("x")
    (cell.folder / "txn").write_text('{"then":[{"op":"put","name":"vault/f","content":"x"}]}')
    arguments = {
        "get": ["vault/f"], "put": ["vault/f", "x"], "mkdir": ["vault/d"], "ls": ["-l"],
        "stat": ["vault/f"], "rm": ["vault/f"], "export": ["vault", cell.folder / "out"],
        "import": [files, "vault"], "acl": ["ls"], "lock": ["vault/f", "--", "true"], "locks": [],
        "check": ["/ls/local/vault/f:exclusive:1"], "open": ["vault/f", "--", "true"],
        "elect": ["vault/f", "me", "--", "true"], "observe": ["vault/f"],
        "create": ["vault/n"], "txn": [cell.folder / "txn"], "quota": ["--nodes", "1", "vault"],
        "watch": ["--recursive", "/ls/local"], "history": ["vault/f"], "status": [], "health": [],
        "top": ["--once"],
        "member": ["remove", "1"], "transfer": [], "settings": ["history=2MiB"],
        "backup": [cell.folder / "backup"], "credential": ["list"], "whoami": [],
        "group": ["create", "prod"], "sessions": [], "cp": ["vault/f", "vault/g"],
        "mv": ["vault/f", "vault/g"], "znode": ["ls", "/"],
    }
    listed = run(LOCKCTL, "--help").stdout.decode().split("Options go")[0]
    assert set(re.findall(r"^  (\w+) ", listed, re.M)) == {*arguments, "fence", "cert", "setup"}
    printed = []
    for command, rest in arguments.items():
        done = cell.lockctl("--timeout", "60s", command, *rest, principal=principal)
        allowed = command in ("locks", "sessions", "status", "health", "top", "whoami")
        assert (done.returncode == 0) == allowed, (command, done)
        printed.append(done.stdout.decode() + done.stderr.decode())
    return printed


main()

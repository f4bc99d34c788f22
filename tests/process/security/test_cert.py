# SPDX-License-Identifier: Apache-2.0
"""lockctl cert, judged by openssl(1)."""

import shutil
import subprocess
import tempfile
import time
from pathlib import Path

from harness.cell import ENVIRONMENT, LOCKCTL, run
from harness.certificates import Authority
from harness.tap import case, main

OTHER, USAGE, CONFLICT = 1, 64, 65


def openssl(authority, *arguments):
    """Returns the exit status and the output of openssl(1), called in the folder."""
    done = subprocess.run(["openssl", *arguments], cwd=authority.folder, text=True, check=False,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    return done.returncode, done.stdout


def is_valid(authority, name, purpose, *options):
    return openssl(authority, "verify", "-CAfile", "ca.pem", "-purpose", purpose, *options,
                   f"{name}.pem")[0] == 0


@case("each certificate serves its purpose only, and its key is for its owner")
def _():
    with Authority() as authority:
        authority.cert("replica", "a", "7", "10.0.0.7", "::1", "*.example.net")
        authority.cert("client", "bob")
        text = openssl(authority, "x509", "-in", "replica-7.pem", "-noout", "-text")[1]
        for name in ("URI:lockd://a/replica/7", "IP Address:10.0.0.7",
                     "IP Address:0:0:0:0:0:0:0:1", "DNS:*.example.net"):
            assert name in text, text
        assert is_valid(authority, "replica-7", "sslserver")
        assert is_valid(authority, "replica-7", "sslclient")  # It connects to other replicas.
        assert is_valid(authority, "client-bob", "sslclient")
        assert not is_valid(authority, "client-bob", "sslserver")
        for name in ("ca", "replica-7", "client-bob"):
            assert (authority.folder / f"{name}.key").stat().st_mode & 0o777 == 0o600, name


@case("a renewed certificate replaces a revoked one, also if the CA's file was saved with a BOM")
def _():
    with Authority() as authority:
        ca = authority.folder / "ca.pem"
        ca.write_bytes(b"\xef\xbb\xbf" + ca.read_bytes())
        authority.cert("client", "bob")
        ca.write_bytes(ca.read_bytes()[3:])
        for _ in range(2):  # The second time changes nothing.
            authority.cert("revoke", authority.folder / "client-bob.pem")
        checked = ("-crl_check", "-CRLfile", "crl.pem")
        assert not is_valid(authority, "client-bob", "sslclient", *checked)
        text = openssl(authority, "crl", "-in", "crl.pem", "-noout", "-text")[1]
        assert text.count("Serial") == 1, text
        authority.cert("client", "bob")
        assert is_valid(authority, "client-bob", "sslclient", *checked)


@case("the certificates from before a renewal can be revoked, and cause a warning until they are")
def _():
    with Authority() as authority:
        folder = authority.folder

        def revoke(*options):
            done = run(LOCKCTL, "cert", "--dir", folder, "revoke", *options,
                       folder / "client-bob.pem")
            assert done.returncode == 0, done
            return done.stderr.decode(), [
                name for name in ("first", "second", "third", "client-eve")
                if is_valid(authority, name, "sslclient", "-crl_check", "-CRLfile", "crl.pem")]

        for name in ("first", "second", "third"):
            authority.cert("client", "bob")
            authority.cert("client", "eve")
            shutil.copy(folder / "client-bob.pem", folder / f"{name}.pem")
            if name == "first":
                authority.cert("new-ca")
        warning, valid = revoke()
        assert "2 certificates from before a renewal are still valid" in warning, warning
        assert valid == ["first", "second", "client-eve"], valid
        assert revoke("--superseded") == revoke() == ("", ["client-eve"])


@case("a copy of a certificate revokes its predecessors in the folder, and no other certificate")
def _():
    with Authority() as authority:
        folder = authority.folder
        east, west = ("x" * 50 + name for name in ("east", "west"))  # Their common names are equal.
        for number in "1234":
            for cell, file in ((east, "replica-1"), (west, f"replica-1-{west}")):
                authority.cert("replica", cell, "1", "h")
                shutil.copy(folder / f"{file}.pem", folder / f"{cell[50]}{number}.pem")
        (folder / "client-eve.superseded").write_text("damaged")
        shutil.copy(folder / "e4.pem", folder / "copy.crt")
        for arguments, warning, valid in (
                (["--superseded", folder / "w2.pem"], "a later certificate", "e1 e2 e3 e4 w3 w4"),
                ([folder / "copy.crt"], "3 certificates from before", "e1 e2 e3 w3 w4"),
                (["--superseded", folder / "copy.crt"], "", "w3 w4")):
            done = run(LOCKCTL, "cert", "--dir", folder, "revoke", *arguments)
            assert done.returncode == 0 and warning in done.stderr.decode(), done
            assert valid.split() == [c + n for c in "ew" for n in "1234" if is_valid(
                authority, c + n, "sslclient", "-crl_check", "-CRLfile", "crl.pem")]


@case("revoke takes each client's certificate in a file, but not the CA's")
def _():
    with Authority() as authority:
        folder, clients = authority.folder, ("client-ann", "client-bob", "client-eve")
        for name in clients:
            authority.cert(*name.split("-"))
        (folder / "two").write_text("".join((folder / f"{name}.pem").read_text()
                                            for name in ("client-ann", "ca", "client-bob")))
        authority.cert("revoke", folder / "two")
        text = openssl(authority, "crl", "-in", "crl.pem", "-noout", "-text")[1]
        assert text.count("Serial") == 2, text
        assert [is_valid(authority, name, "sslclient", "-crl_check", "-CRLfile", "crl.pem")
                for name in clients] == [False, False, True]


@case("a later list from another CA program may drop entries, and an earlier one may not")
def _():
    with Authority() as authority:
        folder = authority.folder
        authority.cert("client", "bob")
        authority.cert("revoke", folder / "client-bob.pem")
        (folder / "crl.pem").rename(folder / "installed")
        (folder / "index").touch()
        (folder / "conf").write_text("[ca]\ndefault_ca=c\n[c]\ndatabase=index\ndefault_md=sha256\n")
        for date, status in (("20200101000000Z", CONFLICT), ("20990101000000Z", 0)):
            assert openssl(authority, *"ca -config conf -gencrl -cert ca.pem -keyfile ca.key "
                           f"-crldays 1 -out crl.pem -crl_lastupdate {date}".split())[0] == 0
            done = run(LOCKCTL, "cert", "--dir", folder, "check-crl", folder / "installed")
            assert done.returncode == status, done


@case("a new certificate keeps each key and certificate that isn't from the folder's CA")
def _():
    with Authority() as authority, Authority() as other:
        other.cert("client", "bob")
        key, pem = ((other.folder / f"client-bob.{end}").read_text() for end in ("key", "pem"))
        for files in ({"key": key}, {"key": key}, {"key": key, "pem": pem}, {"pem": "request"}, {}):
            for end, text in files.items():
                (authority.folder / f"client-bob.{end}").write_text(text)
            if files.get("pem") == "request":
                (authority.folder / "client-bob.key").unlink()
            done = run(LOCKCTL, "cert", "--dir", authority.folder, "client", "bob")
            assert done.returncode == 0 and done.stderr.count(b"is kept as") == len(files), done
        assert {path.name.removeprefix("client-bob."): path.read_text()
                for path in authority.folder.glob("*.old*")} == {
            "key.old": key, "key.old.2": key, "key.old.3": key, "pem.old": pem,
            "pem.old.2": "request"}


@case("while the CA changes, the certificates of both CAs are valid and can be revoked")
def _():
    with Authority() as authority, Authority() as foreign:
        def valid():
            return [name for name in ("a", "b", "c", "d", "foreign") if is_valid(
                authority, f"client-{name}", "sslclient", "-crl_check", "-CRLfile", "crl.pem")]

        foreign.cert("client", "foreign")
        shutil.copy(foreign.folder / "client-foreign.pem", authority.folder)
        for name in ("ca.pem", "crl.pem"):  # A CA that was added by hand stays, with its list.
            path = authority.folder / name
            path.write_text((foreign.folder / name).read_text() + path.read_text())
        for command in ("client a", "client b", "new-ca", "client c", "client d"):
            authority.cert(*command.split())
        assert valid() == ["a", "b", "c", "d", "foreign"]
        done = run(LOCKCTL, "cert", "--dir", authority.folder, "new-ca")
        assert done.returncode == CONFLICT and b"drop-old-ca" in done.stderr, done
        authority.cert("revoke", *(authority.folder / f"client-{name}.pem" for name in "ac"))
        assert valid() == ["b", "d", "foreign"]
        authority.cert("drop-old-ca")
        assert valid() == ["d", "foreign"]
        for name, count in (("ca.pem", 2), ("crl.pem", 2), ("ca.key", 1)):
            assert (authority.folder / name).read_text().count("BEGIN") == count, name
        assert (authority.folder / "ca.key").stat().st_mode & 0o777 == 0o600


@case("a change of the CA drops no key or certificate that it can't read")
def _():
    with Authority() as authority, Authority() as other:
        folder = authority.folder
        key, pem = ((other.folder / name).read_text() for name in ("ca.key", "ca.pem"))
        for verb in ("new-ca", "drop-old-ca"):
            for name, more in (("ca.pem", key), ("ca.key", pem),
                               ("ca.pem", pem.replace("MII", "!", 1) + pem)):
                own = (folder / name).read_text()
                (folder / name).write_text(own + more)
                done = run(LOCKCTL, "cert", "--dir", folder, verb)
                assert done.returncode == OTHER and b"would be lost" in done.stderr, done
                assert (folder / name).read_text() == own + more
                (folder / name).write_text(own)
            authority.cert(verb)


@case("a subject is renewed, and the files of every other one stay")
def _():
    with Authority() as authority:
        folder = authority.folder

        def changed(*arguments, status=0):
            before = {path.name: path.read_bytes() for path in folder.iterdir()}
            done = run(LOCKCTL, "cert", "--dir", folder, *arguments)
            assert done.returncode == status, done
            return sorted(path.name for path in folder.iterdir()
                          if before.get(path.name) != path.read_bytes())

        east, west = ("x" * 50 + name for name in ("east", "west"))  # Their common names are equal.
        for suffixes in (("key", "pem"), ("key", "pem", "superseded")):
            for name, arguments in (("replica-1", ("replica", east, "1", "h")),
                                    (f"replica-1-{west}", ("replica", west, "1", "h")),
                                    ("client-bob", ("client", "bob"))):
                assert changed(*arguments) == [f"{name}.{suffix}" for suffix in suffixes]
        # What a file system that ignores case would show.
        (folder / "client-Bob.pem").symlink_to("client-bob.pem")
        assert changed("client", "Bob", status=CONFLICT) == []
        (folder / "client-eve.key").symlink_to("ca.key")
        assert changed("client", "eve") == ["client-eve.key", "client-eve.pem"]
        assert changed("revoke", folder / "ca.pem", status=OTHER) == []

        (folder / "ca.key").rename(folder / "safe")
        assert changed("ca", status=CONFLICT) == []
        (folder / "ca.key").symlink_to("safe")
        assert changed("new-ca") == ["ca.key", "ca.pem", "crl.pem", "safe"]
        assert changed("drop-old-ca", status=CONFLICT) == []  # The replicas need it.


@case("a list is valid on a clock that is behind, and has all revocations that ran at once")
def _():
    with Authority() as authority:
        names = [f"client-{number}" for number in range(6)]
        for number in range(6):
            authority.cert("--days", "1", "client", str(number))
        authority.cert("--days", "1", "client", "kept")
        revokers = [subprocess.Popen([LOCKCTL, "cert", "revoke", f"{name}.pem"], env=ENVIRONMENT,
                                     cwd=authority.folder, stdout=subprocess.DEVNULL)
                    for name in names]
        assert [revoker.wait() for revoker in revokers] == [0] * 6
        behind = ("-crl_check", "-CRLfile", "crl.pem", "-attime", str(int(time.time()) - 600))
        assert [name for name in (*names, "client-kept")
                if is_valid(authority, name, "sslclient", *behind)] == ["client-kept"]


@case("files that the environment names for clients needn't exist yet")
def _():
    with tempfile.TemporaryDirectory() as folder:
        names = {"LOCKD_CA": "ca.pem", "LOCKD_CERT": "client-bob.pem",
                 "LOCKD_KEY": "client-bob.key"}
        environment = ENVIRONMENT | {name: f"{folder}/{file}" for name, file in names.items()}
        for arguments in (("ca",), ("client", "bob")):
            subprocess.run([LOCKCTL, "cert", "--dir", folder, *arguments], env=environment,
                           check=True, stdout=subprocess.DEVNULL)


@case("a mistake is refused with its reason, and changes no file")
def _():
    with tempfile.TemporaryDirectory() as empty, Authority() as authority:
        authority.cert("client", "bob")
        with Authority() as other:
            other.cert("client", "eve")
            shutil.copy(other.folder / "client-eve.pem", authority.folder)
        before = {path: path.read_bytes() for path in authority.folder.iterdir()}
        for status, reason, *arguments in (
                (USAGE, "ca, replica, read-replica, client, revoke"),
                (USAGE, "ca, replica, read-replica, client, revoke", "server"),
                (CONFLICT, "a CA already exists", "ca"),
                (CONFLICT, "there is no old CA", "drop-old-ca"),
                (USAGE, "takes no arguments", "new-ca", "x"),
                (USAGE, "--days takes a number from 1", "--days", "0", "client", "x"),
                (USAGE, "from 1 to 36500", "--days", "99999", "client", "x"),
                (USAGE, "at least one HOST", "replica", "a", "1"),
                (USAGE, "the name of a cell", "replica", "A", "1", "h"),
                (USAGE, "the ID of a replica", "replica", "a", "65536", "h"),
                (USAGE, "without its port", "replica", "a", "1", "h:7400"),
                (USAGE, "without spaces", "client", "a b"),
                (USAGE, "without spaces", "client", "../bob"),
                (OTHER, "No such file", "revoke", "missing.pem"),
                (OTHER, "no certificate in PEM format", "revoke", authority.folder / "ca.key"),
                (OTHER, "didn't issue this certificate", "revoke",
                 authority.folder / "client-eve.pem")):
            done = run(LOCKCTL, "cert", "--dir", authority.folder, *arguments)
            assert done.returncode == status, (arguments, done)
            assert reason in done.stderr.decode(), (arguments, done.stderr)
        assert before == {path: path.read_bytes() for path in authority.folder.iterdir()}
        done = run(LOCKCTL, "cert", "--dir", empty, "client", "bob")
        assert done.returncode == OTHER and b"create the CA first: lockctl cert ca" in done.stderr
        assert not list(Path(empty).iterdir())


main()

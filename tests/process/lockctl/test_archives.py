# SPDX-License-Identifier: Apache-2.0
"""lockctl import refuses damaged archives and bombs, and export writes what that needs."""

import bz2
import gzip
import io
import lzma
import pathlib
import random
import tarfile
import tempfile
import zipfile
import zlib

from harness.cell import run, shared_cell
from harness.outcome import fails, ok
from harness.tap import case, main

USAGE, NO_NODE, DENIED = 64, 66, 77
SUFFIXES = ("tar", "tar.gz", "tar.bz2", "tar.xz", "tar.zst")
FILES = {"noise": random.Random(1).randbytes(1500), "d/" + "n" * 120: b"long name", "empty": b""}
# Exports of one file, named after the commits that wrote them.
SAMPLES = pathlib.Path(__file__).resolve().parents[2] / "released" / "archives"


def tar_of(files, **options):
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w", **options) as tar:
        for name, content in files.items():
            header = tarfile.TarInfo(name)
            header.size = len(content)
            tar.addfile(header, io.BytesIO(content))
    return out.getvalue()


def zip_of(files):
    out = io.BytesIO()
    with zipfile.ZipFile(out, "w") as archive:
        for name, content in files.items():
            archive.writestr(name, content)
    return out.getvalue()


def files_of(cell, name):
    with tarfile.open(fileobj=io.BytesIO(cell.lockctl("export", name, "-").stdout)) as tar:
        return {each.name: tar.extractfile(each).read() for each in tar if each.isfile()}


def exported(cell, suffix, files=None):
    ok(cell.lockctl("import", "-", "source", stdin=tar_of(files or FILES)))
    with tempfile.TemporaryDirectory() as root:
        ok(cell.lockctl("export", "source", f"{root}/x.{suffix}"))
        return pathlib.Path(f"{root}/x.{suffix}").read_bytes()


def imports(cell, archive, files=None):
    ok(cell.lockctl("import", "-", "copy", stdin=archive))
    assert files_of(cell, "copy") == (FILES if files is None else files)
    ok(cell.lockctl("rm", "-r", "copy"))


def refuses(cell, archive, *words):
    """From a pipe, and from a file."""
    with tempfile.NamedTemporaryFile() as file:
        file.write(archive)
        file.flush()
        for source in ("-", file.name):
            fails(USAGE, cell.lockctl("import", source, "refused", stdin=archive), *words,
                  "nothing was written")


def flipped(data, at):
    changed = bytearray(data)
    changed[at] ^= 4
    return bytes(changed)


@case("an export with a changed bit, or without its last bytes, is refused in every format")
def _():
    with shared_cell(count=1) as cell:
        for suffix in SUFFIXES:
            archive = exported(cell, suffix)
            imports(cell, archive)
            for at in (len(archive) // 3, len(archive) * 2 // 3, -3):
                refuses(cell, flipped(archive, at), "damaged")
            for cut in (1, 512):
                refuses(cell, archive[:-cut], "truncated")
        archive = exported(cell, "tar")
        refuses(cell, archive[:-2500] + bytes(2500), "checksum is wrong")
        refuses(cell, archive[:-3072] + bytes(3072), "checksum is missing")
        refuses(cell, flipped(archive, -2000).ljust(10240, b"\0"), "checksum is wrong")
        fails(NO_NODE, cell.lockctl("stat", "refused"))


@case("a file that was overwritten with zeros isn't taken for an empty archive")
def _():
    with shared_cell(count=1) as cell:
        for suffix in ("tar", "tar.xz"):
            refuses(cell, bytes(len(exported(cell, suffix))), "damaged", "only zeros")
        refuses(cell, bytes(20480), "only zeros")
        for empty in (tar_of({}), bytes(1024), gzip.compress(bytes(20480))):
            imports(cell, empty, {})


@case("the checksums of other programs are verified to the end, in each member and each layer")
def _():
    with shared_cell(count=1) as cell:
        tar = tar_of(FILES) + bytes(200_000)  # libarchive stops long before the checksum.
        for compress in (gzip.compress, bz2.compress, lzma.compress):
            first, second = compress(tar[:1000]), compress(tar[1000:])
            imports(cell, first + second)
            refuses(cell, flipped(first, -3) + second, "damaged")
            refuses(cell, first + flipped(second, -3), "damaged")
        imports(cell, gzip.compress(gzip.compress(tar)) + bytes(512))
        refuses(cell, gzip.compress(flipped(gzip.compress(tar), -6)), "damaged")
        refuses(cell, tar_of(FILES) + tar_of({"lost": b"x"}), "joined")
        pax = tar_of(FILES, format=tarfile.PAX_FORMAT)
        refuses(cell, pax.replace(b"132 path=", b"133 path="), "damaged")


@case("a zip archive is refused if a name differs from its copy, or its end is missing")
def _():
    with shared_cell(count=1) as cell:
        archive = zip_of(FILES)
        imports(cell, archive)
        imports(cell, gzip.compress(archive))
        imports(cell, b"#!/bin/sh\nexit\n" + archive)
        for at in (archive.index(b"noise"), archive.rindex(b"noise"), 100):
            refuses(cell, flipped(archive, at), "damaged")
        for size in (len(archive) - 1, archive.index(b"PK\1\2") + 10):
            refuses(cell, archive[:size], "truncated")


@case("exports are repeatable, other programs read them, and they import after an edit")
def _():
    with shared_cell(count=1) as cell, tempfile.TemporaryDirectory() as root:
        tar = exported(cell, "tar")
        assert cell.lockctl("export", "source", "-").stdout == tar
        packed = exported(cell, "tar.gz")
        assert gzip.decompress(packed) == tar and packed[4:8] == bytes(4), "it has a time"
        packed = exported(cell, "tar.zst")
        assert run("zstd", "-d", stdin=packed).stdout == tar and packed[4] & 4, "no checksum"
        path = pathlib.Path(root, "x.tar")
        path.write_bytes(tar)
        done = run("tar", "-C", root, "-xf", path)
        assert (done.returncode, done.stderr) == (0, b""), done
        pathlib.Path(root, "noise").write_bytes(b"edited")
        edited = {**FILES, "noise": b"edited"}
        imports(cell, run("tar", "-C", root, "-c", "noise", "d", "empty").stdout, edited)
        ok(run("tar", "--delete", "-f", path, "noise"))
        ok(run("tar", "-C", root, "--append", "-f", path, "noise"))
        imports(cell, path.read_bytes(), edited)
        # Sizes around a record of tar, and a content that has a checksum of its own.
        for blocks in range(15, 18):
            files = {"a": b"", "noise": (tar * 2)[-512 * blocks:]}
            ok(cell.lockctl("rm", "-r", "source"))
            archive = exported(cell, "tar", files)
            imports(cell, archive, files)
            refuses(cell, archive[:512].ljust(len(archive), b"\0"), "checksum is missing")
        ok(cell.lockctl("rm", "-r", "source"))


@case("bombs and endless input are refused with the limit that they reach")
def _():
    with shared_cell(count=1) as cell:
        header = tarfile.TarInfo("same")
        header.size = 256 * 1024
        bomb = gzip.compress(header.tobuf() + bytes(header.size)) * 40_000
        fails(USAGE, cell.lockctl("-v", "import", "-", "refused", stdin=bomb), "more than once",
              "the rest isn't checked")
        fails(USAGE, cell.lockctl("import", "/dev/zero", "refused"), "16 MiB")
        packed = bytearray(lzma.compress(tar_of(FILES), preset=0))
        packed[16] = 40  # The block's header asks for a dictionary of 4 GiB.
        packed[20:24] = zlib.crc32(packed[12:20]).to_bytes(4, "little")
        refuses(cell, bytes(packed), "256 MiB of memory")


@case("a sparse file arrives whole, wherever its holes are, in each format of tar")
def _():
    with shared_cell(count=1) as cell, tempfile.TemporaryDirectory() as root:
        size, files = 200_000, {}
        for name, offsets in {"hole": (), "first": (0,), "middle": (70_000,), "last": (size - 1,),
                              "many": range(0, size - 20_000, 16_384)}.items():
            with open(f"{root}/{name}", "wb") as file:
                file.truncate(size)
                for offset in offsets:
                    file.seek(offset)
                    file.write(b"x")
            files[name] = pathlib.Path(root, name).read_bytes()
        for options in (["--format=gnu"], ["--format=oldgnu"],
                        *(["--format=posix", f"--sparse-version={version}"]
                          for version in ("0.0", "0.1", "1.0"))):
            imports(cell, run("tar", "--sparse", *options, "-C", root, "-c", *files).stdout, files)


@case("other programs unpack joined exports, and import never takes only one of them")
def _():
    with shared_cell(count=1) as cell, tempfile.TemporaryDirectory() as root:
        ok(cell.lockctl("put", "-p", "--ttl", "1h", "second/more", "2"))
        first, second = exported(cell, "tar"), cell.lockctl("export", "second", "-").stdout
        both = {**FILES, "more": b"2"}
        done = run("tar", "-C", root, "-x", "--ignore-zeros", stdin=first + second)
        assert (done.returncode, done.stderr) == (0, b""), done
        assert {str(path.relative_to(root)): path.read_bytes()
                for path in pathlib.Path(root).rglob("*") if path.is_file()} == both
        with tarfile.open(fileobj=io.BytesIO(first + second), ignore_zeros=True) as tar:
            assert {each.name for each in tar if each.isfile()} == set(both)
        forms = (bytes, gzip.compress, bz2.compress)
        for head in forms:
            for tail in forms:
                refuses(cell, head(first) + tail(second), "joined")
        for tail in (zip_of({"more": b"2"}), second, gzip.compress(second)):
            refuses(cell, zip_of(FILES) + tail, "joined")
        paths = [pathlib.Path(root, name) for name in ("1.tar", "2.tar")]
        for path, archive in zip(paths, (first, second)):
            path.write_bytes(archive)
        ok(run("tar", "--concatenate", "-f", *paths))
        imports(cell, paths[0].read_bytes(), both)
        refuses(cell, flipped(paths[0].read_bytes(), len(first) - 2000), "checksum is wrong")
        ok(cell.lockctl("rm", "-r", "source", "second"))


@case("text after an archive is ignored, but not the content of an entry whose header is lost")
def _():
    with shared_cell(count=1) as cell:
        for archive in (tar_of(FILES), *(exported(cell, suffix) for suffix in SUFFIXES[:3])):
            for text in (b"\n", b"a message on the same descriptor\r\n" * 3000):
                imports(cell, archive + text)
        archive = tar_of({"a": b"", "text": b"x" * 2048})
        refuses(cell, archive[:512] + bytes(1024) + archive[1536:], "damaged")
        refuses(cell, archive[:512] + bytes(512) + archive[1024:2048], "truncated")
        ok(cell.lockctl("rm", "-r", "source"))


@case("import --delete refuses an export that lacks a file which its user may not read")
def _():
    with shared_cell(count=1) as cell:
        files = {"open": b"1", "secret": b"2"}
        for name in ("partial", "mirror"):
            ok(cell.lockctl("import", "-", name, stdin=tar_of(files)))
        ok(cell.admin("acl", "set", "--read", "admins", "partial/secret"))
        done = cell.lockctl("export", "partial", "-")
        fails(DENIED, done, "secret")
        fails(USAGE, cell.lockctl("import", "--delete", "-", "mirror", stdin=done.stdout),
              "export failed", "nothing was written")
        assert files_of(cell, "mirror") == files
        imports(cell, done.stdout, {"open": b"1"})


@case("an archive is accepted however far it expands, and with much padding or a large dictionary")
def _():
    with shared_cell(count=1) as cell:
        header = tarfile.TarInfo()
        header.size = 256 * 1024
        content, members = gzip.compress(bytes(header.size)), []
        for number in range(1030):
            header.name = str(number)
            members += [gzip.compress(header.tobuf()), content]
        archive = b"".join(members) + 80 * content
        assert "1030 written" in ok(cell.lockctl("import", "--dry-run", "-", "large",
                                                 stdin=archive, timeout=120))
        packed = bytearray(lzma.compress(tar_of(FILES), preset=0))
        packed[16] = 34  # A dictionary of 512 MiB.
        packed[20:24] = zlib.crc32(packed[12:20]).to_bytes(4, "little")
        imports(cell, bytes(packed))


@case("a zip archive may follow any bytes, and mark a directory only by its attributes")
def _():
    with shared_cell(count=1) as cell, tempfile.NamedTemporaryFile() as file:
        for system, attributes in ((3, 0o40755 << 16), (0, 0x10)):
            directory = zipfile.ZipInfo("d")
            directory.create_system, directory.external_attr = system, attributes
            imports(cell, zip_of({directory: b"", **FILES}))
        file.write(b"JM\1\0" + zip_of(FILES))
        file.flush()
        ok(cell.lockctl("import", file.name, "prefixed"))
        assert files_of(cell, "prefixed") == FILES


@case("the exports of earlier builds import")
def _():
    with shared_cell(count=1) as cell:
        samples = sorted(SAMPLES.glob("*.tar"))
        assert len(samples) >= 3, samples
        for sample in samples:
            imports(cell, sample.read_bytes(), {"f": b"sample"})


@case("the checksum that 0.4.0 wrote after an archive's end is verified")
def _():
    with shared_cell(count=1) as cell:
        archive = (SAMPLES / "b2909a1e.tar").read_bytes()
        for intact in (archive, archive + b"\n", archive.ljust(10240, b"\0")):
            imports(cell, intact, {"f": b"sample"})
        for at in (512, -490, -1):
            refuses(cell, flipped(archive, at), "checksum is wrong")
        refuses(cell, archive[:-512], "checksum is missing")
        refuses(cell, archive + archive, "joined")


main()

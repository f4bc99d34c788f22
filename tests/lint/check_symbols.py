#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""check_symbols.py -- checks that the library's interface changes only on purpose.

    check_symbols.py [--rewrite] LIBRARY LIST VERSIONS HEADER... PAGE...

LIST contains all declarations of the headers, one a line: first the functions of the library,
then structures, enumerations and callbacks.  A change of a name, parameter, member or number
therefore also changes the list, and its review must decide whether old programs still run.  New
functions, and new members at the end of option structures, are compatible.  All other changes
need a new soversion.  --rewrite makes the list from the headers.

VERSIONS is Debian's list of the library's symbols, with the version of each and the release that
brought it.  Add a new function there and in libclient/lockd.map.  Prints TAP.
"""

import os
import pathlib
import re
import subprocess
import sys

import tap

COMMENT = re.compile(r"/\*.*?\*/", re.DOTALL)
FUNCTION = re.compile(r"^LOCKD_API ([^;]*?\b(lockd_\w+)\([^;]*);", re.MULTILINE)
TYPE = re.compile(r"^(((?:struct|enum) lockd_\w+) \{[^}#]*\});", re.MULTILINE)
CALLBACK = re.compile(r"^(typedef [^;]*?\b(lockd_\w+)\([^;]*);", re.MULTILINE)
CODE = re.compile(r"\bX\((LOCKD_\w+), (\d+),")
ADAPTER = re.compile(r"^static inline [^(]*\b(lockd_\w+)\(", re.MULTILINE)


def declared(headers):
    """Name -> declaration in one line, for all that the headers declare."""
    functions, types = {}, {}
    for header in headers:
        text = COMMENT.sub("", header.read_text(encoding="utf-8"))
        functions |= {name: line for line, name in FUNCTION.findall(text)}
        types |= {name: line for line, name in TYPE.findall(text) + CALLBACK.findall(text)}
        codes = ", ".join(f"{name} = {value}" for name, value in CODE.findall(text))
        if codes:
            types["enum lockd_rc"] = f"enum lockd_rc {{ {codes} }}"
    return {name: " ".join(found[name].split())
            for found in (functions, types) for name in sorted(found)}


def listed(path):
    """The same, from the list."""
    found = {}
    for line in path.read_text(encoding="utf-8").splitlines():
        name = re.match(r"(?:struct|enum) \w+(?= \{)", line) or re.search(r"\w+(?=\()", line)
        found[name[0]] = line
    return found


def functions_of(lines):
    return {name for name, line in lines.items()
            if not re.match(r"typedef|(?:struct|enum) \w+ \{", line)}


def exported(library):
    """Each exported function with its version, which is "Base" if it has none."""
    nm = subprocess.run([os.environ.get("NM", "nm"), "-D", "--defined-only", "-P", library],
                        capture_output=True, text=True, check=True)
    found = (line.split()[:2] for line in nm.stdout.splitlines())
    return {name.partition("@")[0]: name.partition("@")[2].strip("@") or "Base"
            for name, kind in found if kind != "A"}  # A version is an absolute symbol itself.


def versioned(path):
    """The same, from Debian's list."""
    symbols = re.findall(r"^ (lockd_\w+)@(\S+) \S+$", path.read_text(encoding="utf-8"),
                         re.MULTILINE)
    return dict(symbols)


def unversioned(path):
    """The functions of later releases that have no version in Debian's list."""
    for name, release in re.findall(r"^ (\w+)@Base (\S+)$", path.read_text(encoding="utf-8"),
                                    re.MULTILINE):
        if not release.startswith("0.1.0"):
            yield f"{name}: from {release}, but missing from libclient/lockd.map"


def described(pages, headers):
    """The functions in the NAME sections, except the adapters, which are not exported."""
    found = set()
    for page in pages:
        section = page.read_text(encoding="utf-8").split("\n.SH ")[1]
        found |= set(re.findall(r"\blockd_\w+", section.split(r"\-")[0]))
    return found - {name for header in headers for name in ADAPTER.findall(header.read_text())}


def _text(name):
    return name if isinstance(name, str) else "@".join(name)


def differences(one, other, of_one, of_other):
    for name in sorted(one - other):
        yield f"{_text(name)}: {of_one}, but not {of_other}"
    for name in sorted(other - one):
        yield f"{_text(name)}: {of_other}, but not {of_one}"


def changes(now, before):
    for name in before:
        if now.get(name, before[name]) != before[name]:
            yield f"   it is {now[name]}\n  it was {before[name]}"


def main():
    library, path, versions, *rest = [pathlib.Path(word) for word in sys.argv[1:] if word != "--rewrite"]
    headers = [path for path in rest if path.suffix == ".h"]
    now = declared(headers)
    if "--rewrite" in sys.argv[1:]:
        path.write_text("".join(f"{line}\n" for line in now.values()), encoding="utf-8")
        return
    before = listed(path)
    functions = functions_of(before)
    results = [
        ("the headers declare what is listed, and nothing else",
         differences(set(now), set(before), "declared", "listed")),
        ("the headers declare it as it is listed", changes(now, before)),
        ("the library exports the functions that are listed, and nothing else",
         differences(set(exported(library)), functions, "exported", "listed")),
        ("each function has the version that Debian's list has, so old programs run without a "
         "warning",
         differences(set(exported(library).items()), set(versioned(versions).items()),
                     "in the library", "in liblockd0.symbols")),
        ("only the functions of the first release have no version", unversioned(versions)),
        ("the manual describes the functions that are listed, and no others",
         differences(described([path for path in rest if path.suffix == ".3"], headers),
                     functions, "described", "listed")),
    ]
    tap.conclude(results)


if __name__ == "__main__":
    main()

# SPDX-License-Identifier: Apache-2.0
"""Writes the C source of the module lockd._native.

    generate.py OUTPUT HEADER COMPILER...

The module offers what HEADER and lockd.h declare.  So there is no second list of the library's
functions, structures and numbers that could differ from the first.
"""

from __future__ import annotations

import pathlib
import re
import subprocess
import sys

import cffi

HEADERS = ("lockd.h", "lockd_fence.h", "inbox.h", "owned.h")
MARKER = re.compile(r'# \d+ "([^"]*)"')
VISIBLE = re.compile(r"__attribute__\s*\(\(visibility\(\"default\"\)\)\)")
MACROS = "#define LOCKD_ANY ...\n#define LOCKD_FOR_EVER ...\n"


def declarations(header: str, compiler: list[str]) -> str:
    """What the headers declare, without what they include from the system."""
    text = subprocess.run([*compiler, "-E", header], check=True, capture_output=True,
                          text=True).stdout
    ours, wanted = [], False
    for line in text.splitlines():
        marker = MARKER.match(line)
        if marker:
            wanted = marker[1].rpartition("/")[2] in HEADERS
        elif wanted:
            ours.append(VISIBLE.sub("", line))
    return "\n".join(ours)


def main() -> None:
    output, header, *compiler = sys.argv[1:]
    # cffi leaves an equal file alone, and ninja would find it too old each time.
    pathlib.Path(output).unlink(missing_ok=True)
    ffi = cffi.FFI()
    ffi.cdef(MACROS + declarations(header, compiler))
    ffi.set_source("lockd._native", '#include "owned.h"')
    ffi.emit_c_code(output)


if __name__ == "__main__":
    main()

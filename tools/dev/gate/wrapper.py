#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""wrapper.py COMMAND... -- runs a program for `meson test --wrapper`, and prints its CPU time.

The result of a deterministic program is cached.  Those are the simulator, and each program that
imports only the functions below.  A test that begins to use a file, a clock, a thread or another
process therefore runs every time, without anyone having to declare that.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys

sys.dont_write_bytecode = True

import cache

SIMULATOR = "locksim"
PURE_FUNCTION = re.compile("|".join((
    # The compiler's runtime.  Weak symbols are not listed.
    r"__(asan_\w+|sanitizer_ptr_\w+|libc_start_main|stack_chk_fail|tls_get_addr|errno_location)",
    # cmocka
    r"_cmocka_run_group_tests|_assert_\w+|_fail|_test_(malloc|calloc|realloc|free)",
    r"(cmocka_)?print_(error|message)",
    # jansson, without its functions for files
    r"json_((array|object|string|integer|real|number)\w*|delete|equal|load[bs]|dump[bs])",
    # libc
    r"(m|c|re|aligned_)alloc|reallocarray|free|abort|__assert_fail|_?(set|long)jmp|qsort|bsearch",
    r"mem(chr|rchr|cmp|cpy|mem|move|set)|explicit_bzero|strto(l|ul|ll|ull)",
    r"str(n?(cmp|casecmp|cpy|cat|len|dup)|r?chr|c?spn|str|pbrk)",
    r"v?(|f|s|sn|as)printf|f?puts|putchar|fputc|fwrite|fflush|stdout|stderr",
)))


def is_deterministic(program: str) -> bool:
    if os.path.basename(program) == SIMULATOR:
        return True
    try:
        symbols = cache.output_of("nm", "--dynamic", "--undefined-only", program)
    except (OSError, cache.UnknownInput):
        return False
    imports = re.findall(r"^ +U ([^@\n]+)", symbols, re.MULTILINE)
    return bool(imports) and all(PURE_FUNCTION.fullmatch(name) for name in imports)


def main() -> None:
    command = sys.argv[1:]
    if cache.ENABLED and is_deterministic(command[0]):
        status = cache.run(command, inputs=list)
    else:
        status = cache.exit_status(subprocess.run(command, check=False).returncode)
    times = os.times()
    print(f"# {times.children_user + times.children_system:.1f} s of processor", file=sys.stderr)
    sys.exit(status)


if __name__ == "__main__":
    main()

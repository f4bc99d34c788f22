#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""meson_cases.py -- prints the results of `meson test` as one TAP line for each named case.

    meson_cases.py LOG.json PART COSTS

The programs have run under gate/wrapper.py.  Their costs go to the file COSTS; see gate/cases.sh.

The cases are those that the test programs printed as TAP.  A program may fail although all
cases that it printed passed: it crashed, printed fewer cases than planned, or timed out.  Then
the program itself counts as a failed case.  A program that printed no case counts as one case,
with the result of the program.

For each program that failed, the end of its standard error is repeated on standard error.
"""

import json
import re
import sys

GOOD = ("OK", "SKIP", "EXPECTEDFAIL")
CASE = re.compile(r"^(not )?ok\b *\d* *-? *([^#\n]*?) *(?:# *SKIP\S* *(.*))?$", re.MULTILINE)
CPU = re.compile(r"# ([\d.]+) s of processor\n\Z")


def tap(good, name, skip_reason=None):
    """One line.  `skip_reason` is None if the case was not skipped."""
    mark = "" if skip_reason is None else f" # SKIP {skip_reason or 'no reason given'}"
    return f"{'ok' if good else 'not ok'} - {name}{mark}"


def cases(entry):
    """The lines for one program's entry in meson's log."""
    program = entry["name"].rpartition(" / ")[2]
    verdict = entry["result"]
    passed = verdict in GOOD
    lines = [
        tap(not bad, f"{program}: {name}", reason)
        for bad, name, reason in (match.groups()
                                  for match in CASE.finditer(entry.get("stdout") or ""))
    ]
    if not passed and not any(line.startswith("not ") for line in lines):
        lines.append(tap(False, f"{program}: the program as a whole ({verdict.lower()})"))
    elif not lines:
        lines.append(tap(passed, program, "it ran no case" if verdict == "SKIP" else None))
    if (entry.get("stdout") or "").endswith("# cached\n"):
        return [line if " # SKIP " in line else f"{line} # cached" for line in lines]
    return lines


def cost(entry, part):
    """The line for one program in the file of costs."""
    cpu = CPU.search(entry.get("stderr") or "")
    name = entry["name"].rpartition(" / ")[2]
    return f"{cpu[1] if cpu else 0}\t{entry['duration']:.0f}\t{part}\t{name}"


def main():
    with open(sys.argv[3], "w", encoding="utf-8") as costs, \
            open(sys.argv[1], encoding="utf-8") as log:
        for text in log:
            entry = json.loads(text)
            print("\n".join(cases(entry)))
            print(cost(entry, sys.argv[2]), file=costs)
            if entry["result"] not in GOOD:
                print(f"-- {entry['name']}", *(entry.get("stderr") or "").splitlines()[-12:],
                      sep="\n", file=sys.stderr)


if __name__ == "__main__":
    main()

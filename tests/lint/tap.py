# SPDX-License-Identifier: Apache-2.0
"""tap.py -- prints the results of the checks in this folder as TAP, and details on stderr."""

import sys


def conclude(results):
    """Prints the results and ends the program.  Each result is a pair: the name of a case, and
    its troubles, of which there are none if it passed."""
    failed = False
    results = [(name, list(troubles)) for name, troubles in results]
    print(f"1..{len(results)}")
    for number, (name, troubles) in enumerate(results, 1):
        failed |= bool(troubles)
        for trouble in troubles:
            print(trouble, file=sys.stderr)
        print(f"{'not ok' if troubles else 'ok'} {number} - {name}")
    sys.exit(failed or not results)

#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# fairness.sh -- measures how much a noisy principal slows down the clients of others, as a table.
#
#     tools/dev/fairness.sh [--only TEXT] [--pairs N] [--seconds S]
#
# --help lists all options.  Build first, without sanitizers; LOCKD_BUILD is the build's directory
# (default: build).  Nothing else should run on the machine meanwhile.
#
# A run takes about 9 minutes, without and with limits for the noisy principal.  It fails if a
# polite client's put takes more than three times as long as with the same noise at another cell, if
# a KeepAlive of the noise waits more than 4 s, or if a dead holder's lock passes on more than 1 s
# late.  docs/reference/performance-setups.md has the results.
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
# shellcheck source=tools/dev/built.sh
. "$root/tools/dev/built.sh"
exec /usr/bin/python3 "$root/tests/process/fairness/main.py" "$build/lockd/lockd" \
    "$build/tools/lockctl" "$@"

#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# bench-console.sh -- measures the web console of a large protected cell: how long each page takes,
# and how much a visitor that reloads without pause slows the clients down.
#
#     tools/dev/bench-console.sh [--files N] [--locks N] [--waiters N] [--sessions N] [--pairs N]
#                                [--only TEXT]
#
# It takes about 8 minutes.  Build first, without sanitizers; LOCKD_BUILD is the build's directory
# (default: build).
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
# shellcheck source=tools/dev/built.sh
. "$root/tools/dev/built.sh"
export PYTHONPATH=$root/tests/process PYTHONDONTWRITEBYTECODE=1
exec /usr/bin/python3 "$root/tests/process/console/bench.py" "$build/lockd/lockd" \
    "$build/tools/lockctl" "$@"

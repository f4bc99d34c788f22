#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# bench-sites.sh -- measures reads and writes at two sites, with and without a read replica at the
# far one.
#
#     tools/dev/bench-sites.sh [--round-trip MS] [--pairs N]
#
# It needs root for its network namespaces, and takes about a minute.  Build first, without
# sanitizers; LOCKD_BUILD is the build's directory (default: build).
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
# shellcheck source=tools/dev/built.sh
. "$root/tools/dev/built.sh"
export PYTHONPATH=$root/tests/process PYTHONDONTWRITEBYTECODE=1
exec /usr/bin/python3 "$root/tests/process/sites/bench.py" "$build/lockd/lockd" \
    "$build/tools/lockctl" "$@"

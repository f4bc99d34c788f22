#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# bench-haproxy.sh -- measures failovers and throughput through one address of HAProxy, round robin.
#
#     tools/dev/bench-haproxy.sh [--protected] [--failovers N] [--rounds N] [--workload ARGUMENTS]
#
# It takes about 15 minutes.  Build first, without sanitizers; LOCKD_BUILD is the build's directory
# (default: build).
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
# shellcheck source=tools/dev/built.sh
. "$root/tools/dev/built.sh"
# shellcheck source=tools/dev/need.sh
. "$root/tools/dev/need.sh"
need_packages "${HAPROXY_PACKAGES[@]}"
need_programs haproxy "$root/build-haproxy"
export PYTHONPATH=$root/tests/process PYTHONDONTWRITEBYTECODE=1
exec /usr/bin/python3 "$root/tests/process/balanced/bench.py" "$build/lockd/lockd" \
    "$build/tools/lockctl" "$@"

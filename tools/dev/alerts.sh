#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# alerts.sh -- lets Prometheus watch a cell whose replicas die, and checks which alerts fire.
#
#     tools/dev/alerts.sh
#
# It takes about a minute.  Build first; LOCKD_BUILD is the build's folder (default: build).
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
# shellcheck source=tools/dev/need.sh
. "$root/tools/dev/need.sh"
# shellcheck source=tools/dev/built.sh
. "$root/tools/dev/built.sh"

if [ $# -gt 0 ]; then
    sed -n '4,8s/^# \{0,1\}//p' "${BASH_SOURCE[0]}"
    exit
fi
need_programs prometheus "$root/build-prometheus"
need_programs nginx "$root/build-nginx"
exec /usr/bin/python3 "$root/tests/process/alerts/main.py" "$build/lockd/lockd" \
    "$build/tools/lockctl"

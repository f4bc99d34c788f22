#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# run.sh -- starts a benchmark, or a nightly test, that needs only real cells on this machine.
#
#     tools/dev/run.sh NAME [ARGUMENT]...
#
# The benchmarks are in tests/bench/, and `run.sh NAME --help` lists the options of each.  Nothing
# else should run on the machine meanwhile.
#
#     NAME        minutes  measures
#     catch-up          1  how long a new replica fetches the state, and what that costs a writer
#     console           8  the web console of a large cell, and what a visitor costs the clients
#     fairness          9  how much a noisy principal slows down the clients of others
#     fanout            3  what many watches times many changes cost a master
#     group                the pause of a move, adding a cell, and transactions between cells
#     growth            4  reads and writes while one dimension of a cell grows
#     haproxy          15  failovers and throughput through one address of HAProxy
#     hostile           7  what hostile clients cost honest ones
#     sites             1  reads and writes at a far site, with and without a read replica (as root)
#     slow-parts       20  what a slow follower or a backup costs the clients
#     turns            60  the longest turn when a million things end at once
#
# The tests are in tests/process/.  With an argument, only the cases whose names contain it run.
#
#     alerts      Prometheus watches a cell whose replicas die, and the right alerts must fire.
#     browser     Each page of the console must fit on a phone, be readable, and work with a
#                 keyboard in Chromium.  PICTURES (build-browser/) gets a picture of each.
#
# Build first, with -Dtests=enabled and without sanitizers; LOCKD_BUILD is the build's folder
# (default: build).
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
name=${1:---help}

usage() {
    sed -n '4,31s/^# \{0,1\}//p' "${BASH_SOURCE[0]}"
}

case $name:${2:-} in
-h:* | --help:* | alerts:-* | browser:-*) usage && exit ;;
alerts:* | browser:*) program=$root/tests/process/$name/main.py ;;
*) program=$root/tests/bench/${name//-/_}/main.py ;;
esac
if [ ! -f "$program" ]; then
    echo "run.sh: there is no benchmark or test named $name; --help lists the names" >&2
    exit 64
fi
shift

# shellcheck source=tools/dev/lib/built.sh
. "$root/tools/dev/lib/built.sh"
# shellcheck source=tools/dev/lib/need.sh
. "$root/tools/dev/lib/need.sh"
case $name:${1:-} in
*:-h | *:--help) ;;
alerts:*)
    need_programs prometheus "$root/build-prometheus"
    need_programs nginx "$root/build-nginx"
    ;;
browser:*)
    need_packages chromium chromium-driver
    export PICTURES=${PICTURES:-$root/build-browser}
    mkdir -p "$PICTURES"
    ;;
haproxy:*)
    need_packages "${HAPROXY_PACKAGES[@]}"
    need_programs haproxy "$root/build-haproxy"
    ;;
esac

export PYTHONPATH=$root/tests/process PYTHONDONTWRITEBYTECODE=1
exec /usr/bin/python3 "$program" "$build/lockd/lockd" "$build/tools/lockctl" "$@"

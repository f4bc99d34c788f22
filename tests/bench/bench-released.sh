#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# bench-released.sh -- fails if today's sources are slower than a release.  The baseline of
# bench-check.sh moves with the code, so small losses can add up there unnoticed.
#
#     tests/bench/bench-released.sh [--pairs N] [--tolerance PERCENT] [--dir DIR] [RELEASE]...
#
# It optimizes each side like its Debian packages, and compares them with tests/bench/pairs.py: the
# rates of put, get and lock with 256 clients, and the median latency and the replicas' CPU time of
# one client's put.  A figure fails if its whole confidence range is more than PERCENT (3) worse
# than the release's.  One client's put is allowed another 6 % if the release doesn't check its
# files at each commit.  Neither side polls.
#
# The default releases are 0.1.0 and 0.3.0.  With 40 pairs, each takes about eight minutes, and
# nothing else should run meanwhile.  DIR (build-released/) has today's build and the cells' files,
# and should be on a real disk.
set -uo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
# shellcheck source=tools/dev/lib/builds.sh
. "$root/tools/dev/lib/builds.sh"

# What the four system calls of lockd/store/watch.c add to the CPU time of a lone put.
readonly FILE_CHECKS_PERCENT=6

dir=$root/build-released
pairs=40 tolerance=3 releases=()
while [ $# -gt 0 ]; do
    case $1 in
    --pairs | --tolerance | --dir)
        [ $# -gt 1 ] || { echo "bench-released.sh: $1 needs a value" >&2 && exit 64; }
        ;;&
    --pairs) pairs=$2 && shift 2 ;;
    --tolerance) tolerance=$2 && shift 2 ;;
    --dir) dir=$2 && shift 2 ;;
    -h | --help) sed -n '4,17s/^# \{0,1\}//p' "${BASH_SOURCE[0]}" && exit 0 ;;
    -*) echo "bench-released.sh: unknown option $1; see --help" >&2 && exit 64 ;;
    *) releases+=("$1") && shift ;;
    esac
done
[ ${#releases[@]} -gt 0 ] || releases=(c09988a 96b7ea5e)
[[ $pairs =~ ^[0-9]+$ && $tolerance =~ ^[0-9]+$ ]] ||
    { echo "bench-released.sh: --pairs and --tolerance take whole numbers" >&2 && exit 64; }

today=$dir/measured
mkdir -p "$dir" || exit 1
build_measured "$today" "$root" >"$today.log" 2>&1 || { tail -n 40 "$today.log" && exit 1; }

# compare WORKLOAD CLIENTS OPTION...  Runs last a second, so that they include postponed work.
compare() {
    printf '\n%s --clients %s, against %s\n' "$1" "$2" "$release"
    "$root/tests/bench/pairs.py" --dir "$dir" --settings "$settings" --pairs "$pairs" "${@:3}" \
        "$old" "$today" -- "$1" --clients "$2" --seconds 1 || failed=$((failed + 1))
}

failed=0
for release in "${releases[@]}"; do
    old=$("$root/tools/dev/releases/released.sh" --measured "$release") ||
        { echo "$old" && exit 1; }
    # 0.3.0 polls by default, which buys latency with CPU time, and 0.1.0 can't poll.
    settings='{}'
    ! git -C "$root" grep -q poll_us "$release" -- lockd || settings='{"poll_us": 0}'
    for workload in put get lock; do
        compare $workload 256 --judge ops_per_s --tolerance "$tolerance"
    done
    allowance=$FILE_CHECKS_PERCENT
    ! git -C "$root" grep -q store_watch_files "$release" -- lockd || allowance=0
    compare put 1 --judge p50_us --judge server_cpu_us_per_op \
        --tolerance $((10#$tolerance + allowance))
done
printf '\n%d of %d comparisons failed\n' $failed $((4 * ${#releases[@]}))
[ $failed -eq 0 ]

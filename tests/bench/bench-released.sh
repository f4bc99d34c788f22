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
# The 99th percentile of those 256 clients' puts may be 15 % worse.  Today's lockbench also measures
# the rates of five workloads that resemble use, with the servers of both sides: varied values, many
# files, a lock for each order, elections whose files have content, and a mix with watches.
#
# The default releases are 0.1.0, 0.3.0 and 0.4.0.  With 40 pairs, each takes up to 20 minutes, and
# nothing else should run meanwhile.  DIR (build-released/) has today's build and the cells' files,
# and should be on a real disk.
set -uo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
# shellcheck source=tools/dev/lib/builds.sh
. "$root/tools/dev/lib/builds.sh"

# What the four system calls of lockd/store/watch.c add to the CPU time of a lone put.
readonly FILE_CHECKS_PERCENT=6
readonly P99_PERCENT=15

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
    -h | --help) sed -n '4,21s/^# \{0,1\}//p' "${BASH_SOURCE[0]}" && exit 0 ;;
    -*) echo "bench-released.sh: unknown option $1; see --help" >&2 && exit 64 ;;
    *) releases+=("$1") && shift ;;
    esac
done
[ ${#releases[@]} -gt 0 ] || releases=(c09988a 96b7ea5e b2909a1e)
[[ $pairs =~ ^[0-9]+$ && $tolerance =~ ^[0-9]+$ ]] ||
    { echo "bench-released.sh: --pairs and --tolerance take whole numbers" >&2 && exit 64; }

today=$dir/measured
mkdir -p "$dir" || exit 1
build_measured "$today" "$root" >"$today.log" 2>&1 || { tail -n 40 "$today.log" && exit 1; }

# compare 'LOCKBENCH-ARGUMENTS' OPTION...  Runs last a second, so that they include postponed work.
compare() {
    local -a arguments
    read -ra arguments <<<"$1"
    printf '\n%s, against %s\n' "$1" "$release"
    compared=$((compared + 1))
    "$root/tests/bench/pairs.py" --dir "$dir" --settings "$settings" --pairs "$pairs" \
        --tolerance "$tolerance" "${@:2}" "$old" "$today" -- "${arguments[@]}" --seconds 1 ||
        failed=$((failed + 1))
}

# compare_servers 'WORKLOAD' [CLIENTS], for workloads that the release's lockbench may lack.
compare_servers() {
    compare "$1 --clients ${2:-256}" --judge ops_per_s --lockbench "$today/tools/lockbench"
}

compared=0 failed=0
for release in "${releases[@]}"; do
    old=$("$root/tools/dev/releases/released.sh" --measured "$release") ||
        { echo "$old" && exit 1; }
    # 0.3.0 polls by default, which buys latency with CPU time, and 0.1.0 can't poll.
    settings='{}'
    ! git -C "$root" grep -q poll_us "$release" -- lockd || settings='{"poll_us": 0}'
    compare 'put --clients 256' --judge ops_per_s --judge p99_us:$P99_PERCENT
    compare 'get --clients 256' --judge ops_per_s
    compare 'lock --clients 256' --judge ops_per_s
    allowance=$FILE_CHECKS_PERCENT
    ! git -C "$root" grep -q store_watch_files "$release" -- lockd || allowance=0
    compare 'put --clients 1' --judge p50_us --judge server_cpu_us_per_op \
        --tolerance $((10#$tolerance + allowance))
    compare_servers 'put --data varied'
    compare_servers 'mixed --reads 0 --names 10000 --data varied'
    compare_servers 'elect --value-bytes 100000' 64
    for workload in 'lock --fresh file' app; do
        if git -C "$root" grep -q 'Ephemeral locks' "$release" -- libclient/lockd.h; then
            compare_servers "$workload"
        else
            printf '\n%s is skipped: %s has no ephemeral locks\n' "$workload" "$release"
        fi
    done
done
printf '\n%d of %d comparisons failed\n' $failed $compared
[ $failed -eq 0 ]

#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# fuzz.sh -- lets libFuzzer look for bytes that break something.
#
#     tools/dev/faults/fuzz.sh [--minutes M | --seconds S] [--keep] [--dir DIR] [--print]
#                              [TARGET...]
#
# Each target (tests/fuzz/fuzz_TARGET.c; all unless some are named) runs for 3 minutes or the
# given time, under ASan and UBSan.  It begins with tests/fuzz/corpus/TARGET and with the inputs
# that earlier runs have left in DIR/found.  With --keep, as few of both as reach the same code
# replace the corpus.
#
# Without --keep, only a failure changes the corpus.  An input that crashes, leaks, takes more
# than 512 MB or hangs is added to it as crash-*, leak-*, oom-* or timeout-*.  The suite `fuzz`
# then fails until the fault is fixed.
#
# A line for each run is added to DIR/log (DIR is build-fuzz/): when, the commit, target,
# seconds, executions, executions a second, edges covered, inputs kept, largest memory,
# failures.  --print shows it and runs nothing.  The exit status is 0 if no run failed.
set -uo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
# shellcheck source=tools/dev/lib/need.sh
. "$root/tools/dev/lib/need.sh"
cd "$root" || exit 1

run_s=180
keep=false
dir=$root/build-fuzz
print_only=false
targets=()

readonly CORPUS=tests/fuzz/corpus MEMORY_MB=512 HANG_S=30
readonly LOG_FORMAT='%-17s %-9s %-11s %7s %12s %8s %7s %6s %4s %s\n'

usage() {
    sed -n '4,20s/^# \{0,1\}//p' "${BASH_SOURCE[0]}"
}

fail_usage() {
    echo "fuzz.sh: $1; see --help" >&2
    exit 64
}

while [ $# -gt 0 ]; do
    case $1 in
    --minutes | --seconds | --dir) [ $# -gt 1 ] || fail_usage "$1 needs a value" ;;&
    --minutes | --seconds) [[ $2 =~ ^[1-9][0-9]*$ ]] || fail_usage "$1 takes a number from 1" ;;&
    --minutes) run_s=$(($2 * 60)) && shift 2 ;;
    --seconds) run_s=$2 && shift 2 ;;
    --keep) keep=true && shift ;;
    --dir) dir=$2 && shift 2 ;;
    --print) print_only=true && shift ;;
    -h | --help) usage && exit 0 ;;
    -*) fail_usage "unknown argument $1" ;;
    *) targets+=("$1") && shift ;;
    esac
done
for target in "${targets[@]}"; do
    [ -f "tests/fuzz/fuzz_$target.c" ] || fail_usage "there is no target $target"
done
if [ ${#targets[@]} -eq 0 ]; then
    mapfile -t targets < <(printf '%s\n' tests/fuzz/fuzz_*.c | sed 's/.*fuzz_//; s/\.c$//')
fi

log=$dir/log
mkdir -p "$dir"
if [ ! -f "$log" ]; then
    # shellcheck disable=SC2059 # The format is ours.
    printf "$LOG_FORMAT" begun commit target seconds executions 'a second' edges inputs MB \
        failed >"$log"
fi
if $print_only; then
    cat "$log"
    exit 0
fi

build() {
    need_packages "${BUILD_PACKAGES[@]}" clang libclang-rt-14-dev libcmocka-dev || return 1
    if [ ! -f "$dir/build.ninja" ]; then
        CC=clang meson setup "$dir" -Dtests=enabled -Dfuzzer=true -Db_lundef=false \
            -Db_sanitize=address,undefined -Doptimization=1 -Dc_args=-g1 || return 1
    fi
    ninja -C "$dir" "${targets[@]/#/tests/fuzz/fuzz_}"
}

# ------------------------------------------------------------------- a target

# The last number after a word in libFuzzer's output; 0 if there is none.
figure() {
    grep -ao "$1 *[0-9]\{1,\}" "$2" | tail -n 1 | grep -o '[0-9]*$' || echo 0
}

# Reduces both folders to a few inputs in `kept` that reach the same code.
keep_few() {
    local program=$1 kept=$2 found=$3
    rm -rf "$kept.new"
    mkdir "$kept.new"
    if "$program" -merge=1 -set_cover_merge=1 -use_counters=0 -rss_limit_mb=$MEMORY_MB \
        "$kept.new" "$kept" "$found" >"$found.merge" 2>&1; then
        # Inputs that once failed stay, whatever code they reach.
        find "$kept" -name '*-*' -exec mv {} "$kept.new" \;
        rm -rf "$kept"
        mv "$kept.new" "$kept"
    else
        echo "$kept stays as it was: see $found.merge" >&2
        rm -rf "$kept.new"
    fi
}

run() {
    local target=$1
    local program=$dir/tests/fuzz/fuzz_$target kept=$CORPUS/$target
    local found=$dir/found/$target output=$dir/$target.output
    local begun status seconds=$SECONDS
    local -a options=("-max_total_time=$run_s" "-rss_limit_mb=$MEMORY_MB"
        "-timeout=$HANG_S" "-report_slow_units=$((2 * HANG_S))" -entropic=0 -print_final_stats=1
        "-artifact_prefix=$kept/")
    begun=$(date -u +%Y-%m-%dT%H:%M)
    mkdir -p "$found" "$kept"
    case $target in
    answers | cell | client | lines | txn_file) options+=(-dict=tests/fuzz/json.dict) ;;
    config | history) options+=("-dict=tests/fuzz/$target.dict") ;;
    esac
    "$program" "${options[@]}" "$found" "$kept" >"$output" 2>&1
    status=$?
    seconds=$((SECONDS - seconds))
    if [ $status -ne 0 ]; then
        grep -a -A 30 -e 'ERROR' -e 'runtime error' -e 'Assertion' "$output" | head -n 60
        grep -a 'Test unit written to' "$output"
    elif $keep; then
        keep_few "$program" "$kept" "$found"
    fi
    # shellcheck disable=SC2059 # The format is ours.
    printf "$LOG_FORMAT" "$begun" "$commit" "$target" "$seconds" \
        "$(figure number_of_executed_units: "$output")" \
        "$(figure average_exec_per_sec: "$output")" "$(figure cov: "$output")" \
        "$(find "$kept" -type f | wc -l)" "$(figure peak_rss_mb: "$output")" \
        "$([ $status -eq 0 ] && echo 0 || echo 1)" | tee -a "$log"
    return $status
}

commit=$(git rev-parse --short HEAD 2>/dev/null || echo none)
export UBSAN_OPTIONS=halt_on_error=1:print_stacktrace=1
build || exit 1
failed=0
head -n 1 "$log"
for target in "${targets[@]}"; do
    run "$target" || failed=$((failed + 1))
done
echo "${#targets[@]} targets, $failed failed"
[ "$failed" -eq 0 ]

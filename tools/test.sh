#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# test.sh -- all checks that a commit must pass, in about twenty minutes on two processors.
#
# Each thing runs once, in the build where it finds most.  Tests of real processes mostly wait,
# so they run beside the checks that compute.  What takes volume is left to tools/nightly.sh.
#
# The last line is `N passed, N failed`, followed by `, N skipped` if cases were skipped.
# It counts named cases, however many seeds each of them runs.
set -uo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
# shellcheck source=tools/dev/need.sh
. "$root/tools/dev/need.sh"
cd "$root" || exit 1

jobs=$(nproc)
results=$root/build-test/results
cases=$results/cases.tap # One TAP line a case: "ok - NAME", "not ok - NAME", "... # SKIP why".
# No check takes nearly this long, even on a slow machine: one that does hangs.
readonly HANGS=2400

export UBSAN_OPTIONS=halt_on_error=1:print_stacktrace=1

title() {
    printf '\n== %s (%d s)\n' "$1" "$SECONDS"
}

# Runs a command as one named case.  Its output goes to a file, which is shown if it fails.
# Status 77 means that this machine can't run it; the last line of the output is the reason.
named_case() {
    local name=$1 log status line details
    local TIMEFORMAT='%0R s, %0U + %0S s of processor'
    shift
    log="$results/$(tr -c 'a-zA-Z0-9\n' '-' <<<"$name").log"
    { time timeout --kill-after=10 $HANGS "$@" >"$log" 2>&1 </dev/null; } 2>"$log.time"
    status=$?
    details="   $(cat "$log.time"); $(tail -n 1 "$log")"
    case $status in
    0) line="ok - $name" ;;
    77) line="ok - $name # SKIP $(tail -n 1 "$log")" ;;
    *)
        line="not ok - $name"
        details=$(tail -n 60 "$log")
        ;;
    esac
    echo "$line" >>"$cases"
    printf '%s\n%s\n' "$line" "$details"
    [ "$status" -eq 0 ] || [ "$status" -eq 77 ]
}

# Configures a folder, which may exist already.  -g1 is debug information for stack traces only.
# shellcheck disable=SC2317 # Called by name, through bash -c.
configure() {
    local folder=$1
    local -a again=()
    shift
    [ ! -f "$folder/build.ninja" ] || again=(--reconfigure)
    meson setup "${again[@]}" "$folder" --werror -Dtests=enabled "$@"
}

# Unit tests and fuzz targets run only with sanitizers, except for the slowest.
# shellcheck disable=SC2317 # Called by name, through bash -c.
build_plain() {
    local -a targets
    configure build-gcc -Dc_args=-g1 || return 1
    mapfile -t targets < <(ninja -C build-gcc -t query all |
        grep -oE '^    ((libclient|lockd|tools|tests/(sim|process|transcripts|bench))/.*|.*_faults)$')
    ninja -C build-gcc "${targets[@]// /}"
}

# With sanitizers, gcc misjudges the two warnings that are off.
# shellcheck disable=SC2317 # Called by name, through bash -c.
build_sanitized() {
    configure build-test -Db_sanitize=address,undefined -Doptimization=1 \
        "-Dc_args=-g1 -Wno-format-truncation -Wno-nonnull" -Dc_link_args=-static-libubsan &&
        ninja -C build-test
}
export -f configure build_plain build_sanitized

# Runs meson's tests of a folder, `parallel` at a time.  Each of their cases counts.
meson_tests() {
    local folder=$1 logbase=$2 parallel=$3
    shift 3
    rm -f "$folder/meson-logs/$logbase".*
    time meson test -C "$folder" --no-rebuild --print-errorlogs --num-processes "$parallel" \
        --timeout-multiplier 10 --logbase "$logbase" "$@" </dev/null
    python3 tools/dev/meson_cases.py "$folder/meson-logs/$logbase.json" >"$results/$logbase.tap" ||
        echo "not ok - meson test of $folder ($*) left no log" >"$results/$logbase.tap"
    cat "$results/$logbase.tap" >>"$cases"
}

# What takes all processors.
compute() {
    local tool locksim=build-gcc/tests/sim/locksim locksim_asan=build-test/tests/sim/locksim
    # The exhaustive tests take minutes under ASan; tools/nightly.sh has these minutes.
    meson_tests build-gcc plain "$jobs" --suite lint --suite exhaustive --suite sim \
        --suite unsanitized
    for tool in clang-tidy cppcheck scripts; do
        named_case "static analysis: $tool finds nothing" \
            tools/dev/analyse.sh --build build-gcc "$tool"
    done
    meson_tests build-test tests "$jobs" --no-suite lint --no-suite process --no-suite sim \
        --no-suite exhaustive --no-suite python
    named_case "simulator: seeds 5,001 to 5,100 pass under ASan and UBSan" \
        "$locksim_asan" --seeds 5001-5100 --jobs "$jobs"
    named_case "simulator: seeds 301 to 310 pass with real stores under ASan and UBSan" \
        "$locksim_asan" --full --seeds 301-310 --jobs "$jobs"
    named_case "simulator: seeds 1 to 200 pass with real stores, on disks that fail" \
        "$locksim" --full --seeds 1-200 --jobs "$jobs"
    named_case "simulator: groups 1 to 32 pass" "$locksim" --group --seeds 1-32 --jobs "$jobs"
    named_case "simulator: groups 1 to 6 pass without faults, and no pause lasts a second" \
        "$locksim" --group --profile calm --seeds 1-6 --jobs "$jobs"
    named_case "simulator: groups 5,001 and 5,002 pass under ASan and UBSan" \
        "$locksim_asan" --group --seeds 5001-5002 --jobs "$jobs"
    named_case "scaling: N cells have at least 90 % of N times the throughput of one" \
        "$locksim" --scaling
    named_case "rounds: a transaction between cells takes two, and no client starves" \
        "$locksim" --rounds
    named_case "one loss: each message is lost in turn" "$locksim" --one-loss --jobs "$jobs"
    named_case "digraphs: whenever a majority can talk, there is a master" \
        "$locksim" --digraphs --jobs "$jobs"
    named_case "sweep: a death at every other point of each scenario, the others tomorrow" \
        "$locksim" --sweep --sample 2 --jobs "$jobs"
    named_case "simulator: seeds 1 to 1,800 pass, meet all that they must, no cell empty" \
        "$locksim" --seeds 1-1800 --jobs "$jobs" --require-sometimes --table
    # Here, so that both lists end at about the same time.
    named_case "benchmarks: no hot path costs 5 % more instructions than its baseline" \
        tools/dev/bench-check.sh
}

# What waits, or takes one processor.
compute_little() {
    local model mutant
    # More than there are processors, because these tests mostly wait.
    meson_tests build-test process $((jobs + 2)) --suite process --suite python
    named_case "benchmarks: all that may grow can be made to" \
        env LOCKD_BUILD=build-gcc tools/dev/bench-growth.sh --quick
    named_case "chaos: 20 injections into a cell of real processes" \
        env LOCKD_BUILD=build-gcc tools/dev/chaos.sh --injections 20
    named_case "chaos: directories move between three real cells while masters are killed" \
        env LOCKD_BUILD=build-gcc tools/dev/group-chaos.sh
    named_case "chaos: transfers between three real cells keep their sum" \
        env LOCKD_BUILD=build-gcc tools/dev/group-chaos.sh --transfers --steps 6
    named_case "packages: Debian's tools build them, and lintian finds nothing" \
        tools/package.sh --lint build-test/packages
    # These keep one processor busy.
    for model in paxos lease session cache members removal group_{owner,holder,write,read} \
        span_{commit,isolation,map}; do
        named_case "model $model: holds within its bound, and no broken variant does" \
            tools/dev/models.sh "$model"
    done
    named_case "latencies: one round trip each, slow parts cost nothing, a slow disk does not lead" \
        build-gcc/tests/sim/locksim --latencies
    named_case "fail-overs: no death of masters under load leaves a long gap" \
        build-gcc/tests/sim/locksim --fail-overs --count 20
    named_case "mutants: each applies and compiles" \
        tools/dev/mutants.py --build build-gcc --check
    # A tenth of the mutants, another tenth each day.
    while read -r mutant _; do
        named_case "mutant $mutant is killed" \
            tools/dev/mutants.py --build build-gcc "$mutant"
    done < <(tools/dev/mutants.py --sample --list)
}

# Repeats the failed cases that test a time, each once and with nothing beside it.
repeat_timed() {
    local line case program folder
    grep '^not ok .* # TIMED ' "$cases" >"$results/timed" || return
    title "Once more, alone: cases that test a time"
    grep -v '^not ok .* # TIMED ' "$cases" >"$cases.new"
    mv "$cases.new" "$cases"
    while read -r line; do
        case=${line#not ok - }
        case=${case% # TIMED *}
        program=${case%%: *}
        folder=build-test
        ! grep -qxF "$line" "$results/plain.tap" || folder=build-gcc
        if named_case "$case" /usr/bin/python3 "tests/process/test_${program#process-}.py" \
            "$folder/lockd/lockd" "$folder/tools/lockctl" "${case#*: }"; then
            echo "$case" >>"$results/repeated"
        fi
    done <"$results/timed"
}

finish() {
    local passed failed skipped
    failed=$(grep -c '^not ok ' "$cases")
    skipped=$(grep '^ok ' "$cases" | grep -c ' # SKIP ')
    passed=$(grep '^ok ' "$cases" | grep -vc ' # SKIP ')
    title "Result"
    grep '^not ok ' "$cases"
    grep '^ok .* # SKIP ' "$cases"
    if [ -f "$results/repeated" ]; then
        echo "Failed beside others, and passed alone:"
        sed 's/^/   /' "$results/repeated"
    fi
    if [ "$skipped" -gt 0 ]; then
        echo "$passed passed, $failed failed, $skipped skipped"
    else
        echo "$passed passed, $failed failed"
    fi
    [ "$failed" -eq 0 ] && [ "$passed" -gt 0 ]
    exit
}

mkdir -p "$results"
rm -f "$results"/*
: >"$cases"

need_packages "${BUILD_PACKAGES[@]}" "${TEST_PACKAGES[@]}" "${PACKAGE_PACKAGES[@]}" || exit 1

title "Builds"
named_case "gcc builds without a warning" bash -c build_plain || finish
named_case "gcc builds with ASan and UBSan" bash -c build_sanitized || finish

title "Tests"
compute &
compute_little
title "What waits, or takes one processor, has ended"
wait
repeat_timed
finish

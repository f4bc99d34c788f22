#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# test.sh -- the checks that a commit must pass.
#
#     tools/test.sh         unit tests, transcripts, simulated cells and cells of real daemons, with
#                           the build in build/; about five minutes on two processors
#     tools/test.sh --all   all the rest: the slow tests, sanitizers, static analysis, thousands of
#                           seeds, models, mutants, chaos and packages; about 40 minutes
#
# A commit always gets the same checks, and none has a second try.  tools/nightly.sh runs new seeds.
# The last line is `N passed, N failed`, followed by `, N skipped` if cases were skipped.
# It counts named cases, however many seeds each of them runs.
set -uo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
# shellcheck source=tools/dev/need.sh
. "$root/tools/dev/need.sh"
# shellcheck source=tools/dev/builds.sh
. "$root/tools/dev/builds.sh"
cd "$root" || exit 1

case $* in
'') part=quick ;;
--all) part=rest ;;
-h | --help) sed -n '4,13s/^# \{0,1\}//p' "${BASH_SOURCE[0]}" && exit 0 ;;
*) echo "test.sh: unknown argument $*; see --help" >&2 && exit 64 ;;
esac

jobs=$(nproc)
results=$root/build/results-$part
cases=$results/cases.tap # One TAP line a case: "ok - NAME", "not ok - NAME", "... # SKIP why".
# No check takes nearly this long, even on a slow machine: one that does hangs.
readonly HANGS=2400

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
        { echo "-- $name" && tail -n 12 "$log"; } >"$log.why"
        ;;
    esac
    echo "$line" >>"$cases"
    printf '%s\n%s\n' "$line" "$details"
    [ "$status" -eq 0 ] || [ "$status" -eq 77 ]
}

# Runs meson's tests of a folder, `parallel` at a time.  Each of their cases counts.
meson_tests() {
    local folder=$1 logbase=$2 parallel=$3
    shift 3
    rm -f "$folder/meson-logs/$logbase".*
    time meson test -C "$folder" --no-rebuild --print-errorlogs --num-processes "$parallel" \
        --timeout-multiplier 10 --logbase "$logbase" "$@" </dev/null
    python3 tools/dev/meson_cases.py "$folder/meson-logs/$logbase.json" \
        >"$results/$logbase.tap" 2>"$results/$logbase.why" ||
        echo "not ok - meson test of $folder ($*) left no log" >"$results/$logbase.tap"
    cat "$results/$logbase.tap" >>"$cases"
}

# The clients for Go, Java and Node.
native_clients() {
    local -x LOCKD_BUILD=build
    named_case "clients: their packages build and install" tools/dev/clients.sh build || return
    named_case "clients: their linters find nothing" tools/dev/clients.sh lint
    named_case "clients: their unit tests pass" tools/dev/clients.sh unit
    meson_tests build clients $((jobs + 1)) --suite clients
    named_case "chaos: clients in five languages contend for locks that move" \
        tools/dev/chaos.sh --workload languages
}

# ZooKeeper's protocol, judged by programs that aren't ours.
zookeeper_clients() {
    named_case "zookeeper: kazoo's own tests pass with a cell of three replicas" \
        env LOCKD_BUILD=build tests/zookeeper/judge.sh kazoo
    named_case "zookeeper: random requests get the same answers from ZooKeeper and from a cell" \
        tests/zookeeper/differential.py build
}

# What takes all processors.
compute() {
    local tool locksim=build/tests/sim/locksim locksim_asan=build-test/tests/sim/locksim
    # The exhaustive tests take minutes under ASan.
    meson_tests build plain "$jobs" --suite exhaustive --suite unsanitized
    for tool in clang-tidy cppcheck scripts; do
        named_case "static analysis: $tool finds nothing" \
            tools/dev/analyse.sh --build build "$tool"
    done
    native_clients
    named_case "manual: MkDocs builds its site without a warning" \
        mkdocs build --strict
    meson_tests build-test tests "$jobs" --no-suite lint --no-suite process --no-suite sim \
        --no-suite exhaustive --no-suite python
    named_case "simulator: seeds 5,001 to 5,100 pass under ASan and UBSan" \
        "$locksim_asan" --seeds 5001-5100 --jobs "$jobs"
    named_case "simulator: seeds 301 to 310 pass with real stores under ASan and UBSan" \
        "$locksim_asan" --full --seeds 301-310 --jobs "$jobs"
    named_case "simulator: seeds 1 to 200 pass with real stores, on disks that fail" \
        "$locksim" --full --seeds 1-200 --jobs "$jobs"
    named_case "simulator: groups 1 to 50 pass" "$locksim" --group --seeds 1-50 --jobs "$jobs"
    named_case "simulator: groups 1 to 6 pass without faults, and no pause lasts a second" \
        "$locksim" --group --profile calm --seeds 1-6 --jobs "$jobs"
    named_case "simulator: groups 5,001 and 5,002 pass under ASan and UBSan" \
        "$locksim_asan" --group --seeds 5001-5002 --jobs "$jobs"
    named_case "simulator: seeds 1 to 400 pass with ZooKeeper's clients, and meet all they must" \
        "$locksim" --zookeeper --seeds 1-400 --jobs "$jobs" --require-sometimes
    named_case "simulator: 20 more seeds pass with ZooKeeper's clients under ASan and UBSan" \
        "$locksim_asan" --zookeeper --seeds 5001-5020 --jobs "$jobs"
    named_case "scaling: N cells have at least 90 % of N times the throughput of one" \
        "$locksim" --scaling
    named_case "rounds: a transaction between cells takes two, and no client starves" \
        "$locksim" --rounds
    named_case "one loss: each message is lost in turn" "$locksim" --one-loss --jobs "$jobs"
    named_case "digraphs: whenever a majority can talk, there is a master" \
        "$locksim" --digraphs --jobs "$jobs"
    named_case "sweep: a death at every point of each scenario" "$locksim" --sweep --jobs "$jobs"
    named_case "simulator: seeds 1 to 2,500 pass, meet all that they must, no cell empty" \
        "$locksim" --seeds 1-2500 --jobs "$jobs" --require-sometimes --table
    # Here, so that both lists end at about the same time.
    named_case "benchmarks: no hot path costs 5 % more instructions than its baseline" \
        tools/dev/bench-check.sh
}

# What waits, or takes one processor.
compute_little() {
    local model
    # More than there are processors, because these tests mostly wait.
    meson_tests build-test process $((jobs + 4)) --suite process --suite python
    named_case "benchmarks: all that may grow can be made to" \
        env LOCKD_BUILD=build tools/dev/bench-growth.sh --quick
    named_case "benchmarks: ephemeral locks with different names leave nothing behind" \
        env LOCKD_BUILD=build tools/dev/bench-growth.sh --quick --cycles 6000
    named_case "chaos: 20 injections into a cell of real processes" \
        env LOCKD_BUILD=build tools/dev/chaos.sh --steps 20 --seed 28 --gentle
    named_case "chaos: directories move between three real cells while masters are killed" \
        env LOCKD_BUILD=build tools/dev/chaos.sh --workload moves
    named_case "chaos: transfers between three real cells keep their sum" \
        env LOCKD_BUILD=build tools/dev/chaos.sh --workload transfers --steps 6
    named_case "packages: Debian's tools build them, and lintian finds nothing" \
        tools/package.sh --lint build-test/packages
    named_case "drills: the operators' pages hold on machines with systemd and the packages" \
        env LOCKD_BUILD=build tools/dev/drills.sh build-test/packages
    # These keep one processor busy.
    for model in paxos lease session cache members removal \
        group_{owner,holder,write,read,acls,cut} twophase_{commit,isolation,map}; do
        named_case "model $model: holds within its bound, and no broken variant does" \
            tools/dev/models.sh "$model"
    done
    named_case "latencies: one round trip each, slow parts cost nothing, a slow disk does not lead" \
        build/tests/sim/locksim --latencies
    named_case "fail-overs: no death of masters under load leaves a long gap" \
        build/tests/sim/locksim --fail-overs --count 20
    named_case "mutants: each applies and compiles" \
        tools/dev/mutants.py --build build --check
    named_case "mutants: each of a fixed sample is killed" \
        tools/dev/mutants.py --build build --sample
}

finish() {
    local passed failed skipped
    failed=$(grep -c '^not ok ' "$cases")
    skipped=$(grep '^ok ' "$cases" | grep -c ' # SKIP ')
    passed=$(grep '^ok ' "$cases" | grep -vc ' # SKIP ')
    title "Result"
    cat "$results"/*.why 2>/dev/null
    grep '^not ok ' "$cases"
    grep '^ok .* # SKIP ' "$cases"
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

if [ "$part" = quick ]; then
    need_packages "${BUILD_PACKAGES[@]}" "${QUICK_TEST_PACKAGES[@]}" || exit 1
    title "Build"
    named_case "lockd and its tests build" bash -c 'build build' || finish
    title "Tests"
    # More than there are processors, because the tests of real processes mostly wait.
    meson_tests build quick $((2 * jobs + 2)) --no-suite slow --no-suite exhaustive \
        --no-suite unsanitized
    finish
fi

need_packages "${BUILD_PACKAGES[@]}" "${TEST_PACKAGES[@]}" "${PACKAGE_PACKAGES[@]}" \
    "${DRILL_PACKAGES[@]}" "${KAZOO_PACKAGES[@]}" "${ZOOKEEPER_PACKAGES[@]}" || exit 1
need_client_packages || exit 1
need_programs prometheus "$root/build-prometheus" || exit 1
need_programs haproxy "$root/build-haproxy" || exit 1
title "Builds"
bash -c 'build build' >"$results/build.log" 2>&1 || { tail -n 60 "$results/build.log" && exit 1; }
# These tests mostly wait, and kazoo's run at a high priority, which doesn't disturb a compiler.
zookeeper_clients &
named_case "gcc builds with ASan and UBSan, without a warning" \
    bash -c 'build_sanitized build-test' || { wait && finish; }
wait
title "Tests"
compute &
compute_little
title "What waits, or takes one processor, has ended"
wait
finish

#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# nightly.sh -- what takes more time than a commit can wait: new seeds, and every long check.
#
#     tools/nightly.sh [--minutes M] [--jobs N] [--dir DIR] [STAGE]...
#     tools/nightly.sh --print
#
# A round consists of the slices that --print lists, and takes several hours on two processors.
# The script continues the round where the last run ended, and begins no slice after M minutes.
# With stages, it runs the next slice of each.  No seed is run twice.
#
# DIR (build-nightly/) has the builds, the counts and the output of each stage's last slice.  What
# fails is written to DIR/failures/, with the commit and the command that repeats it.  It counts
# until you remove that file.  The exit status is 0 if there is none.
#
# The script may be stopped at any time; it then loses only the current slice.  The stages hostile,
# slow-parts and speed measure, so nothing else should run meanwhile.
set -uo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
# shellcheck source=tools/dev/need.sh
. "$root/tools/dev/need.sh"
# shellcheck source=tools/dev/builds.sh
. "$root/tools/dev/builds.sh"
cd "$root" || exit 1

minutes=1000000
jobs=$(nproc)
dir=$root/build-nightly
print_only=false
named=()

# Seeds begin beyond those that tools/test.sh runs.
readonly FIRST_SEED=1000000 SLICE_SECONDS_MAX=7200
# The stages of a round, as NAME:SLICES.  run_stage() says what a slice is.
readonly STAGES=(daemon:1 libraries:1 lite:4 full:2 asan:1 full-asan:1 group:20 group-calm:1
    group-asan:1 sweep:1 shares:1 mutants:1 models:1 fuzz:1 chaos:1 group-chaos:1 released:1
    threads:1 valgrind:1 clang:1 analyser:1 musl:1 aarch64:1 coverage:1 browser:1 alerts:1
    hostile:1 slow-parts:1 languages:1 zookeeper:1 zookeeper-sim:1 speed:1)

usage() {
    sed -n '4,18s/^# \{0,1\}//p' "${BASH_SOURCE[0]}"
}

fail_usage() {
    echo "nightly.sh: $1; see --help" >&2
    exit 64
}

while [ $# -gt 0 ]; do
    case $1 in
    --minutes | --jobs | --dir) [ $# -gt 1 ] || fail_usage "$1 needs a value" ;;&
    --minutes) minutes=$2 && shift 2 ;;
    --jobs) jobs=$2 && shift 2 ;;
    --dir) dir=$2 && shift 2 ;;
    --print) print_only=true && shift ;;
    -h | --help) usage && exit 0 ;;
    *)
        [[ " ${STAGES[*]}" == *" $1:"* ]] || fail_usage "$1 is neither an option nor a stage"
        named+=("$1") && shift
        ;;
    esac
done
[[ $minutes =~ ^[0-9]+$ && $jobs =~ ^[0-9]+$ ]] || fail_usage "minutes and jobs are numbers"

totals=$dir/totals
failures=$dir/failures
mkdir -p "$failures" && touch "$totals" || exit 1

# ------------------------------------------------------------------ totals
# One line a slice: stage, runs of the simulator, seconds.

slices_of() {
    grep -c "^$1 " "$totals"
}

# The number of whole rounds so far.
rounds() {
    local stage
    for stage in "${STAGES[@]}"; do
        echo $(($(slices_of "${stage%:*}") / ${stage#*:}))
    done | sort -n | head -n 1
}

print_totals() {
    local stage failed
    printf '\n%-12s %10s %8s %10s %8s\n' stage 'in a round' slices runs minutes
    for stage in "${STAGES[@]}"; do
        awk -v stage="${stage%:*}" -v wanted="${stage#*:}" '
            $1 == stage { slices++; runs += $2; seconds += $3 }
            END { printf "%-12s %10d %8d %10d %8.1f\n", stage, wanted, slices, runs, seconds / 60 }
        ' "$totals"
    done
    echo
    find "$failures" -type f | sort
    failed=$(find "$failures" -type f | wc -l)
    echo "$(rounds) whole rounds, $failed failures"
    [ "$failed" -eq 0 ]
}

# ---------------------------------------------------------------- failures

# Stores the details of a failure, from standard input, in a file named after stage and run.
write_down() {
    local stage=$1 name=$2
    local file="$failures/$stage.$name.$commit"
    {
        echo "commit $commit"
        echo "slice  $slice"
        cat
    } >"$file"
    echo "FAILED: see $file"
}

# The simulator prints a line with FAILED for each failure, the plan, and the command that replays it.
write_down_all() {
    local stage=$1 line name found=false
    while read -r line; do
        found=true
        name=$(sed 's/ FAILED.*//; s/[^a-zA-Z0-9]\{1,\}/-/g' <<<"$line")
        grep -F -A 2 -e "$line" "$log" | write_down "$stage" "$name"
    done < <(grep ' FAILED  ' "$log")
    $found || tail -n 100 "$log" | write_down "$stage" "slice-$number"
}

# ------------------------------------------------------------------ slices

# Runs a command, but ends it when this script is stopped.  Its output goes to the slice's log.
run() {
    local status=0
    ! $stopped || return 1
    slice=$*
    timeout --kill-after=10 $SLICE_SECONDS_MAX "$@" >>"$log" 2>&1 </dev/null &
    child=$!
    wait "$child" || status=$?
    ! $stopped || wait "$child"
    child=
    return "$status"
}

# Runs a command with the build in $plain or $asan, which is brought up to date first.
with_plain() {
    run bash -c 'build_strict "$0" >"$0.log" 2>&1 || ! tail -n 40 "$0.log"' "$plain" &&
        run env "LOCKD_BUILD=$plain" "$@"
}

with_asan() {
    run bash -c 'build_sanitized "$0" >"$0.log" 2>&1 || ! tail -n 40 "$0.log"' "$asan" &&
        run env "LOCKD_BUILD=$asan" "$@"
}

# The `count` seeds of this slice, as FIRST-LAST.
seeds() {
    local count=$1
    echo "$((FIRST_SEED + number * count))-$((FIRST_SEED + (number + 1) * count - 1))"
}

# simulate plain|asan COUNT [OPTION]...
simulate() {
    "with_$1" "${!1}/tests/sim/locksim" "${@:3}" --seeds "$(seeds "$2")" --keep-going --jobs "$jobs"
}

# Runs slice `number` of a stage.
run_stage() {
    local seed=$((number + 1))
    case $1 in
    daemon) with_asan "LOCKD_TEST_SEEDS=$(seeds 40)" tests/process/run.py "$asan" daemon ;;
    libraries)
        with_asan "LOCKD_TEST_SEEDS=$(seeds 20)" meson test -C "$asan" --print-errorlogs \
            process-liblockd python-properties python-parsers
        ;;
    lite) simulate plain 500 ;;
    full) simulate plain 200 --full ;;
    asan) simulate asan 60 ;;
    full-asan) simulate asan 30 --full ;;
    group) simulate plain 1000 --group --require-sometimes ;;
    group-calm) simulate plain 100 --group --profile calm ;;
    group-asan) simulate asan 30 --group ;;
    zookeeper-sim) simulate plain 5000 --zookeeper --require-sometimes ;;
    # A replica that dies restarts only after the others have continued without it.
    sweep) with_plain "$plain/tests/sim/locksim" --sweep --later --jobs "$jobs" ;;
    shares) with_plain "$plain/tests/unit/test_lease_twophase_model" 600000 $seed ;;
    mutants) with_plain tools/dev/mutants.py --build "$plain" --jobs "$jobs" ;;
    models) run tools/dev/models.sh --full ;;
    fuzz) run tools/dev/fuzz.sh --minutes 1 ;;
    chaos)
        with_plain tools/dev/chaos.sh --control unfenced &&
            with_plain tools/dev/chaos.sh --control lying &&
            with_plain tools/dev/chaos.sh --seed $seed --minutes 10 &&
            with_plain tools/dev/chaos.sh --seed $seed --minutes 3 --plain
        ;;
    languages)
        with_plain tools/dev/clients.sh build &&
            with_plain tools/dev/chaos.sh --workload languages --seed $seed --minutes 10
        ;;
    group-chaos)
        with_plain tools/dev/chaos.sh --workload moves --tight --restore --steps 120 --seed $seed &&
            with_plain tools/dev/chaos.sh --workload transfers --tight --steps 48 --seed $seed &&
            with_plain tools/dev/chaos.sh --workload transfers --caches --steps 24 --seed $seed
        ;;
    zookeeper)
        with_plain tests/zookeeper/judge.sh java go tooz patroni clickhouse curator &&
            run tests/zookeeper/differential.py "$plain" --seeds 100 \
                --first $((FIRST_SEED + number * 100))
        ;;
    released) with_plain tools/dev/released.sh --tests ;;
    speed) run tools/dev/bench-released.sh --dir "$dir" ;;
    threads) run tools/dev/analyse.sh threads ;;
    valgrind) with_plain tools/dev/analyse.sh --build "$plain" valgrind ;;
    clang)
        run env CC=clang bash -c 'build "$@"' - "$dir/clang" --werror -Doptimization=1 \
            -Dc_args=-g1 -Db_sanitize=address,undefined -Db_lundef=false &&
            run meson test -C "$dir/clang" --print-errorlogs --timeout-multiplier 10 \
                --no-suite process --no-suite python --no-suite sim --no-suite exhaustive
        ;;
    analyser) with_plain tools/dev/analyse.sh --build "$plain" gcc ;;
    musl | aarch64) run tools/dev/ports.sh "$1" ;;
    coverage) run tools/dev/coverage.sh ;;
    browser) with_plain tools/dev/browser.sh "$dir/browser" ;;
    alerts | hostile | slow-parts) with_plain "tools/dev/$1.sh" ;;
    esac
}

run_next_slice() {
    local stage=$1 log=$dir/$1.slice before=$SECONDS number runs
    number=$(slices_of "$stage")
    printf '%s  %s, slice %d\n' "$(date +%H:%M)" "$stage" $((number + 1))
    : >"$log"
    run_stage "$stage" || $stopped || write_down_all "$stage"
    ! $stopped || return
    runs=$(awk '/^[0-9]+ (seeds|runs), / { print $1; exit }' "$log")
    echo "$stage ${runs:-0} $((SECONDS - before))" >>"$totals"
}

# The stage that is furthest behind in the round, so that a short run gets some of each.
next_stage() {
    local stage
    for stage in "${STAGES[@]}"; do
        echo "$((1000 * $(slices_of "${stage%:*}") / ${stage#*:})) ${stage%:*}"
    done | sort -n -s -k 1,1 | awk 'NR == 1 { print $2 }'
}

# -------------------------------------------------------------------- main

if $print_only; then
    print_totals
    exit
fi

exec 9>"$dir/lock"
flock -n 9 || fail_usage "another run is using $dir"
need_packages "${BUILD_PACKAGES[@]}" "${TEST_PACKAGES[@]}" || exit 1
commit=$(git describe --always --dirty 2>/dev/null || echo unknown)
plain=$dir/plain asan=$dir/asan
stopped=false child='' slice=''
export UBSAN_OPTIONS=halt_on_error=1:print_stacktrace=1
trap 'stopped=true; [ -z "$child" ] || kill "$child" 2>/dev/null' INT TERM

for stage in "${named[@]}"; do
    $stopped || run_next_slice "$stage"
done
round=$(rounds)
while [ ${#named[@]} -eq 0 ] && [ "$(rounds)" -eq "$round" ] &&
    [ $SECONDS -lt $((minutes * 60)) ] && ! $stopped; do
    run_next_slice "$(next_stage)"
done
print_totals

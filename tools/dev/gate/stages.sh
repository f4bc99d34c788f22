# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
#
# stages.sh -- the checks of tools/nightly.sh, which sources it and defines run().
#
# shellcheck disable=SC2154 # The script that sources this sets `root`, `dir`, `jobs` and `number`.

# shellcheck source=tools/dev/lib/builds.sh
. "$root/tools/dev/lib/builds.sh"
# shellcheck source=tools/dev/gate/parts.sh
. "$root/tools/dev/gate/parts.sh"

# The stages of a round, as NAME:SLICES.  run_stage() says what a slice is.  Those named test-*
# repeat the checks of every commit, but without the cache.
# shellcheck disable=SC2034 # The script that sources this reads it.
readonly STAGES=(daemon:1 libraries:1 lite:4 full:2 asan:1 full-asan:1 group:20 group-calm:1
    disasters:1 group-asan:1 sweep:1 shares:1 mutants:1 models:1 fuzz:1 chaos:1 group-chaos:1
    released:1 released-python:1 trixie:1 sid:1 threads:1 valgrind:1 clang:1 analyser:1 musl:1
    aarch64:1 coverage:1 browser:1 alerts:1 hostile:1 slow-parts:1 languages:1 zookeeper:1
    zookeeper-sim:1 piles:1 floods:1 speed:1 test-quick:1 test-sim:1 test-static:1
    test-sanitized:1 test-system:1 test-compat:1 test-released:1 test-recovery:1)
# Seeds begin beyond those that tools/test.sh runs.
readonly FIRST_SEED=1000000
readonly CHAOS=tools/dev/faults/chaos.sh

plain=$dir/plain asan=$dir/asan

needs_stages() {
    need_packages "${BUILD_PACKAGES[@]}" "${TEST_PACKAGES[@]}"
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

# new_seeds plain|asan COUNT [OPTION]...
new_seeds() {
    "with_$1" "${!1}/tests/sim/locksim" "${@:3}" --seeds "$(seeds "$2")" --keep-going --jobs "$jobs"
}

# Runs slice `number` of a stage.
run_stage() {
    local seed=$((number + 1)) release
    case $1 in
    daemon) with_asan "LOCKD_TEST_SEEDS=$(seeds 40)" tests/process/run.py "$asan" daemon ;;
    libraries)
        with_asan "LOCKD_TEST_SEEDS=$(seeds 20)" meson test -C "$asan" --print-errorlogs \
            process-liblockd python-properties python-parsers
        ;;
    lite) new_seeds plain 500 ;;
    full) new_seeds plain 200 --full ;;
    asan) new_seeds asan 60 ;;
    full-asan) new_seeds asan 30 --full ;;
    group) new_seeds plain 1000 --group --require-sometimes ;;
    disasters) new_seeds plain 3000 --disasters ;;
    group-calm) new_seeds plain 100 --group --profile calm ;;
    group-asan) new_seeds asan 30 --group ;;
    zookeeper-sim) new_seeds plain 5000 --zookeeper --require-sometimes ;;
    floods) new_seeds plain 200 --floods ;;
    piles)
        with_plain ninja -C "$plain" "${COUNTED[@]}" &&
            run "$plain/${COUNTED[0]}" --piles --seeds "$(seeds 250)" --keep-going --jobs "$jobs" &&
            run "$plain/${COUNTED[1]}" 'mix *' $((FIRST_SEED + number * 10))
        ;;
    # A replica that dies restarts only after the others have continued without it.
    sweep) with_plain "$plain/tests/sim/locksim" --sweep --later --jobs "$jobs" ;;
    shares) with_plain "$plain/tests/unit/test_lease_twophase_model" 600000 $seed ;;
    mutants) with_plain tools/dev/faults/mutants.py --build "$plain" --jobs "$jobs" ;;
    models) run tools/dev/faults/models.sh --full ;;
    fuzz) run tools/dev/faults/fuzz.sh --minutes 1 ;;
    chaos)
        with_plain $CHAOS --control unfenced &&
            with_plain $CHAOS --control lying &&
            with_plain $CHAOS --seed $seed --minutes 10 &&
            with_plain $CHAOS --seed $seed --minutes 3 --plain
        ;;
    languages)
        with_plain tools/dev/clients.sh build &&
            with_plain $CHAOS --workload languages --seed $seed --minutes 10
        ;;
    group-chaos)
        with_plain $CHAOS --workload moves --tight --restore --steps 120 --seed $seed &&
            with_plain $CHAOS --workload transfers --tight --steps 48 --seed $seed &&
            with_plain $CHAOS --workload transfers --caches --steps 24 --seed $seed
        ;;
    zookeeper)
        with_plain tests/zookeeper/judge.sh java go tooz patroni clickhouse curator &&
            run tests/zookeeper/differential.py "$plain" --seeds 100 \
                --first $((FIRST_SEED + number * 100))
        ;;
    released) with_plain tools/dev/releases/released.sh --tests ;;
    released-python)
        for release in "${PYTHON_RELEASES[@]}"; do
            with_plain tools/dev/releases/released.sh --python "$release" --all || return
        done
        ;;
    trixie | sid) run tools/dev/ports/debian.sh "$1" ;;
    test-quick) run tools/test.sh ;;
    test-*) run tools/test.sh --part "${1#test-}" ;;
    speed) run tests/bench/bench-released.sh --dir "$dir" ;;
    threads) run tools/dev/analysis/analyse.sh threads ;;
    valgrind) with_plain tools/dev/analysis/analyse.sh --build "$plain" valgrind ;;
    clang)
        run env CC=clang bash -c 'build "$@"' - "$dir/clang" --werror -Doptimization=1 \
            -Dc_args=-g1 -Db_sanitize=address,undefined -Db_lundef=false &&
            run meson test -C "$dir/clang" --print-errorlogs --timeout-multiplier 10 \
                --no-suite process --no-suite python --no-suite sim --no-suite exhaustive
        ;;
    analyser) with_plain tools/dev/analysis/analyse.sh --build "$plain" gcc ;;
    musl | aarch64) run tools/dev/ports/ports.sh "$1" ;;
    coverage) run tools/dev/analysis/coverage.sh ;;
    browser) with_plain "PICTURES=$dir/browser" tools/dev/run.sh browser ;;
    alerts | hostile | slow-parts) with_plain tools/dev/run.sh "$1" ;;
    esac
}

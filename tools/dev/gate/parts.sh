# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
#
# parts.sh -- the checks of tools/test.sh, which sources it.  part_NAME runs a part with the build
# in build/, and needs_NAME installs what it needs beyond the quick tests.
#
# shellcheck disable=SC2154 # The script that sources this has set `root` and `jobs`.

# shellcheck disable=SC2034 # The scripts that source this read it.
readonly PARTS=(sim static sanitized system compat released recovery)
readonly PYTHON_RELEASES=(96b7ea5e b2909a1e) # 0.3.0 and 0.4.0

needs_quick() { :; }

part_quick() {
    # More than there are processors, because the tests of real processes mostly wait.
    meson_tests build quick $((2 * jobs + 2)) --no-suite slow --no-suite exhaustive \
        --no-suite unsanitized
}

# ---------------------------------------------------------------------- sim

needs_sim() {
    need_packages spin
}

# simulate NAME BUILD OPTION...
simulate() {
    cached_case "$1" -- "$2/tests/sim/locksim" "${@:3}"
}

# The programs that count the core's work.  No other part builds them.
readonly COUNTED=(tests/sim/locksim-counted tests/sim/test_lockd_core_piles)

part_sim() {
    local file model
    for file in tests/models/*.pml; do
        model=$(basename "$file" .pml)
        cached_case "model $model: holds within its bound, and no broken variant does" \
            --reads "$file" tests/models/{*.h,searches} --uses spin gcc -- \
            tools/dev/faults/models.sh "$model"
    done
    simulate "scaling: N cells have at least 90 % of N times the throughput of one" build --scaling
    simulate "rounds: a transaction between cells takes two, and no client starves" build --rounds
    simulate "latencies: one round trip each, slow parts cost nothing, a slow disk does not lead" \
        build --latencies
    simulate "fail-overs: no death of masters under load leaves a long gap" \
        build --fail-overs --count 20
    if named_case "piles: the counted core builds" ninja -C build "${COUNTED[@]}"; then
        cached_case "piles: three replicas end each kind in bounded turns, under faults" -- \
            "build/${COUNTED[0]}" --piles=50 --jobs "$jobs"
        cached_case "piles: the longest turn doesn't grow with any kind, and mixes are bounded" -- \
            "build/${COUNTED[1]}"
    fi
    simulate "floods: no kind exhausts a replica's memory, or shuts a small user out" \
        build --floods --jobs "$jobs"
    named_case "mutants: each applies and compiles" \
        tools/dev/faults/mutants.py --build build --check
    named_case "mutants: each of a fixed sample is killed" \
        tools/dev/faults/mutants.py --build build --sample
    meson_tests build exhaustive "$jobs" --suite exhaustive # They take minutes under ASan.
    simulate "simulator: seeds 1 to 200 pass with real stores, on disks that fail" \
        build --full --seeds 1-200 --jobs "$jobs"
    simulate "simulator: groups 1 to 50 pass" build --group --seeds 1-50 --jobs "$jobs"
    simulate "simulator: groups 1 to 150 recover from disasters" \
        build --disasters --seeds 1-150 --jobs "$jobs"
    simulate "simulator: groups 1 to 6 pass without faults, and no pause lasts a second" \
        build --group --profile calm --seeds 1-6 --jobs "$jobs"
    simulate "simulator: seeds 1 to 400 pass with ZooKeeper's clients, and meet all they must" \
        build --zookeeper --seeds 1-400 --jobs "$jobs" --require-sometimes
    simulate "one loss: each message is lost in turn" build --one-loss --jobs "$jobs"
    simulate "digraphs: whenever a majority can talk, there is a master" \
        build --digraphs --jobs "$jobs"
    simulate "sweep: a death at every point of each scenario" build --sweep --jobs "$jobs"
    simulate "simulator: seeds 1 to 2,500 pass, meet all that they must, no cell empty" \
        build --seeds 1-2500 --jobs "$jobs" --require-sometimes --table
}

# ------------------------------------------------------------------- static

needs_static() {
    need_packages "${TEST_PACKAGES[@]}" "${PEER_LINT_PACKAGES[@]}"
}

part_static() {
    local tool
    for tool in clang-tidy cppcheck scripts; do
        named_case "static analysis: $tool finds nothing" \
            tools/dev/analysis/analyse.sh --build build "$tool"
    done
    named_case "manual: MkDocs builds its site without a warning" mkdocs build --strict
    named_case "benchmarks: no hot path costs 5 % more instructions than its baseline" \
        tests/bench/bench-check.sh
}

# ---------------------------------------------------------------- sanitized

needs_sanitized() {
    need_packages "${TEST_PACKAGES[@]}" "${PACKAGE_PACKAGES[@]}" "${DRILL_PACKAGES[@]}" &&
        need_programs prometheus "$root/build-prometheus"
}

part_sanitized() {
    named_case "gcc builds with ASan and UBSan, without a warning" \
        bash -c 'build_sanitized build-test' || return
    # More than there are processors, because these tests mostly wait.
    meson_tests build-test process $((jobs + 4)) --suite process --suite python
    meson_tests build-test units "$jobs" --no-suite lint --no-suite process --no-suite sim \
        --no-suite exhaustive --no-suite python
    simulate "simulator: seeds 5,001 to 5,100 pass under ASan and UBSan" \
        build-test --seeds 5001-5100 --jobs "$jobs"
    simulate "simulator: seeds 301 to 310 pass with real stores under ASan and UBSan" \
        build-test --full --seeds 301-310 --jobs "$jobs"
    simulate "simulator: groups 5,001 and 5,002 pass under ASan and UBSan" \
        build-test --group --seeds 5001-5002 --jobs "$jobs"
    simulate "simulator: 20 more seeds pass with ZooKeeper's clients under ASan and UBSan" \
        build-test --zookeeper --seeds 5001-5020 --jobs "$jobs"
}

# ------------------------------------------------------------------- system

needs_system() {
    need_packages "${TEST_PACKAGES[@]}" "${PACKAGE_PACKAGES[@]}" "${DRILL_PACKAGES[@]}" &&
        need_programs haproxy "$root/build-haproxy"
}

part_system() {
    named_case "chaos: 20 injections into a cell of real processes" \
        tools/dev/faults/chaos.sh --steps 20 --seed 28 --gentle
    named_case "chaos: directories move between three real cells while masters are killed" \
        tools/dev/faults/chaos.sh --workload moves
    named_case "chaos: transfers between three real cells keep their sum" \
        tools/dev/faults/chaos.sh --workload transfers --steps 6
    named_case "benchmarks: all that may grow can be made to" tools/dev/run.sh growth --quick
    named_case "benchmarks: ephemeral locks with different names leave nothing behind" \
        tools/dev/run.sh growth --quick --cycles 6000
    named_case "packages: Debian's tools build them, and lintian finds nothing" \
        tools/package.sh --lint build/packages &&
        named_case "drills: the operators' pages hold on machines with systemd and the packages" \
            tools/dev/manual/drills.sh build/packages
    meson_tests build unsanitized $((jobs + 1)) --suite unsanitized
}

# ------------------------------------------------------------------- compat

needs_compat() {
    need_packages "${TEST_PACKAGES[@]}" "${KAZOO_PACKAGES[@]}" "${ZOOKEEPER_PACKAGES[@]}" \
        mmdebstrap && need_client_packages
}

# The clients for Go, Java and Node.
native_clients() {
    named_case "clients: their packages build and install" tools/dev/clients.sh build || return
    cached_case "clients: their linters find nothing" --uses node \
        --reads libclient/{go,java,node} tests/clients /var/lib/dpkg/status -- \
        tools/dev/clients.sh lint
    named_case "clients: their unit tests pass" tools/dev/clients.sh unit
    meson_tests build clients $((jobs + 1)) --suite clients
    named_case "chaos: clients in five languages contend for locks that move" \
        tools/dev/faults/chaos.sh --workload languages
}

part_compat() {
    local release
    named_case "zookeeper: kazoo's own tests pass with a cell of three replicas" \
        tests/zookeeper/judge.sh kazoo
    named_case "zookeeper: random requests get the same answers from ZooKeeper and from a cell" \
        tests/zookeeper/differential.py build
    native_clients
    for release in "${PYTHON_RELEASES[@]}"; do
        named_case "releases: the Python tests of $release pass with today's package" \
            tools/dev/releases/released.sh --python "$release"
    done
    named_case "Debian 13: lockd builds without a warning, and a short test passes" \
        tools/dev/ports/debian.sh --short trixie
}

# ----------------------------------------------------------------- released

needs_released() {
    need_packages "${TEST_PACKAGES[@]}" && need_client_packages
}

# Programs and data that are kept outside the tree, so that no commit adapts them to its change.
# Their time limits are meant for an idle machine, so nothing else should run.  Don't raise their
# priority instead: their compilers would then starve other tests for seconds.
part_released() {
    local script folder=${LOCKD_RELEASED_CHECKS:-../shared/released}
    if [ -z "${LOCKD_RELEASED_CHECKS:-}" ] && [ ! -d "$folder" ]; then
        named_case "releases: programs and data from outside the tree" \
            bash -c 'echo "LOCKD_RELEASED_CHECKS names no folder"; exit 77'
        return
    fi
    [ -d build/clients ] ||
        named_case "releases: the clients' build fetches TypeScript" tools/dev/clients.sh build
    for script in "$folder"/*.sh; do
        named_case "releases: ${script##*/} passes" bash "$script" build
    done
}

# ----------------------------------------------------------------- recovery

needs_recovery() {
    need_packages "${TEST_PACKAGES[@]}"
}

# Each drill waits a real minute, so all of them run at once, and nothing else should.
part_recovery() {
    meson_tests build alone 1 --suite alone
}

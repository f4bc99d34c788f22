#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# analyse.sh -- what others' tools say of lockd, its library and its tools.
#
#     analyse.sh [--build DIR] [clang-tidy|cppcheck|gcc|scripts|threads|valgrind]...
#
# The first four read the sources, in about two minutes on two processors, and are what runs
# unless some are named.  What clang-tidy looks for stands in .clang-tidy, and what is known to
# be wrong, with the reason, in analyse_known beside this script.  The compiler's options are taken
# from a configured build folder, build/ unless told otherwise.
#
#     scripts    Python files with flake8 and shell files with shellcheck, but for those that
#                analyse_older lists; the Python package and tools/conformance with mypy;
#                the benchmarks in tests/peers with mypy, clang-tidy, gofmt and go vet
#     threads    the property tests, and the unit and process tests of all that starts a thread,
#                under ThreadSanitizer; built in build-threads/, some eight minutes
#     valgrind   the unit and store tests, the transcripts and the fuzz corpus, with the build
#                that is named; about half an hour
#
# The exit status is 0 if nothing was found.
#
# If a tool reports something, change the code so that the tool sees what you rely on.  Use
# analyse_known only if the tool is wrong; lines there that match no finding are reported too.
set -uo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
# shellcheck source=tools/dev/lib/need.sh
. "$root/tools/dev/lib/need.sh"

here=$root/tools/dev/analysis
build=$root/build
tools=()
while [ $# -gt 0 ]; do
    case $1 in
    --build) [ $# -gt 1 ] || { echo "analyse.sh: --build needs a folder" >&2 && exit 64; } ;;&
    --build) build=$2 && shift 2 ;;
    -h | --help) sed -n '4,24s/^# \{0,1\}//p' "${BASH_SOURCE[0]}" && exit 0 ;;
    clang-tidy | cppcheck | gcc | scripts | threads | valgrind) tools+=("$1") && shift ;;
    *) echo "analyse.sh: unknown argument $1; see --help" >&2 && exit 64 ;;
    esac
done
[ "${#tools[@]}" -gt 0 ] || tools=(clang-tidy cppcheck gcc scripts)

# Meson doesn't build these benchmarks, and they call test code that has no types.
peers() {
    need_packages "${PEER_LINT_PACKAGES[@]}" || return 1
    MYPYPATH=tests/process:tests/bench/growth:tests/zookeeper/judges mypy --strict \
        --allow-untyped-calls --python-version 3.9 --follow-imports silent --cache-dir /dev/null \
        tests/peers/{table,part_*,chart,measuring,sandbox,*servers,turns}.py || return 1
    clang-tidy --quiet --header-filter=tests/peers tests/peers/*.c -- -I. -Wall -Wextra || return 1
    gofmt -d tests/peers | (! grep .) || return 1
    GO111MODULE=off GOPATH=/usr/share/gocode go vet tests/peers/*.go
}

# lint PATTERN COMMAND...: the result is cached until a matching file or a package changes.  So
# the command must read no configuration file.
lint() {
    local -a files
    mapfile -t files < <(git ls-files "$1")
    tools/dev/gate/cache.py --reads "${files[@]}" /var/lib/dpkg/status -- "${@:2}"
}

scripts() {
    local -a python shell typed
    mapfile -t python < <(git -C "$root" ls-files '*.py' | grep -vxFf "$here/analyse_older")
    mapfile -t shell < <(git -C "$root" ls-files '*.sh' '*.bash' | grep -vxFf "$here/analyse_older")
    mapfile -t typed < <(git -C "$root" ls-files 'libclient/python/*.py' 'tools/conformance/*.py' \
        'docs/reference/man/man3/*.py' 'tools/lockctl/*.py' 'tests/lint/check_manual.py' \
        'tests/lint/check_advice.py' 'tools/dev/manual/site_hooks.py' 'tools/dev/gate/*.py' \
        'tools/dev/releases/released_python.py' ':!tools/dev/gate/meson_cases.py')
    cd "$root" || return 1
    # E402: tests add the path of the harness before they import it.
    lint '*.py' flake8 --isolated --max-line-length 100 --extend-ignore E402 "${python[@]}" ||
        return 1
    # For the oldest Python that can run them.  They may import scripts that have no types.
    lint '*.py*' mypy --strict --python-version 3.9 --follow-imports silent --cache-dir /dev/null \
        --config-file= "${typed[@]}" || return 1
    lint '*sh' shellcheck --norc -x "${shell[@]}" || return 1
    peers && check_thread_tests || return 1
    echo "scripts: ${#python[@]} in Python and ${#shell[@]} in shell, 0 findings"
}

# Each source that starts a thread, and the process tests that keep that thread busy.
declare -A THREAD_TESTS=(
    [libclient/driver/client.c]='twophase job lockbench'
    [libclient/shared/address/resolve.c]='host_names'
    [lockd/os/certificates.c]='tls'
    [lockd/os/last_backup.c]='backups'
    [lockd/http/stand_in.c]='group_moves'
    [lockd/audit/writer.c]='audit'
    [lockd/loop/rival.c]='advice_recover'
    [lockd/os/handshake_thread.c]='tls'
    [lockd/clients/thread.c]='identity limits hostile_watch http twophase_links'
    [lockd/store/writer.c]='backup_levels'
    [tools/lockctl/client/survey.c]='group_health'
    [tools/lockctl/commands/top/feed.c]='top'
)

# `scripts` checks this too, because `threads` runs only at night.
check_thread_tests() {
    local source
    for source in $(git grep -l pthread_create -- '*.c' ':!tests' ':!docs'); do
        if [ -z "${THREAD_TESTS[$source]:-}" ]; then
            echo "analyse.sh: $source starts a thread; name its tests in THREAD_TESTS" >&2
            return 1
        fi
    done
}

threads() {
    local folder=$root/build-threads failed=0 reports test
    local -a named units targets tests=(python-properties)
    cd "$root" && check_thread_tests || return 1
    mapfile -t named < <(tr " " "\n" <<<"${THREAD_TESTS[*]}" | sort -u) # Meson refuses duplicates.
    for test in "${named[@]}" tests/process/properties/test_*.py; do
        test=${test#*/test_}
        tests+=("process-${test%.py}")
    done
    # ThreadSanitizer doesn't support threads in the child of a program with threads.
    mapfile -t units < <(git grep -lE \
        'pthread_create|io_threads|/(server|writer|handshake_thread)\.h' -- \
        'tests/unit/*/test_*.c' ':!*/test_fork.c' |
        sed -E 's|\.c$||; s|store/test_|store/test_store_|; /\/store\//b
                s|^tests/unit/||; s|test_||; s|/|_|g; s|^|tests/unit/test_|')

    [ -f "$folder/build.ninja" ] || meson setup "$folder" -Db_sanitize=thread -Dtests=enabled \
        -Doptimization=1 -Dc_args=-g1 >/dev/null || return 1
    ninja -C "$folder" build.ninja >/dev/null || return 1 # `-t targets` doesn't regenerate it.
    mapfile -t targets < <(ninja -C "$folder" -t targets all |
        sed -nE 's|^(libclient/python/lockd/[^:]*\.(py\|so)):.*|\1|p')
    ninja -C "$folder" lockd/lockd tools/lock{ctl,bench,check,dump} libclient/watch \
        tests/process/lockd-{previous,next,before-twophase,before-ending,before-acl-copies} \
        tests/bench/fairness/noisy tests/process/{properties/callers,gate.so} \
        "${units[@]}" "${targets[@]}" || return 1

    # A test may discard the output and the exit status of a process, so reports go to files.
    reports=$(mktemp -d) && chmod 1777 "$reports" || return 1
    export TSAN_OPTIONS=log_path=$reports/report:suppressions=$here/analyse_known_races
    for test in "${units[@]}"; do
        "$folder/$test" || failed=1
    done
    meson test -C "$folder" --no-rebuild --num-processes 4 --print-errorlogs "${tests[@]}" || failed=1
    if ! rmdir "$reports" 2>/dev/null; then
        cat "$reports"/*
        rm -r "$reports"
        failed=1
    fi
    return "$failed"
}

# valgrind would take the large stack frames of some tests for a change of stacks, and in a forked
# child the memory of the parent's other threads for leaks.
under_valgrind() {
    local valgrind='valgrind --quiet --error-exitcode=9 --max-stackframe=8388608'
    ninja -C "$build" && meson test -C "$build" --no-rebuild --timeout-multiplier 60 \
        --suite unit --suite store --suite transcripts --suite fuzz --no-suite forks \
        --logbase valgrind \
        --wrapper "$valgrind --leak-check=full --errors-for-leak-kinds=definite"
}

need_packages "${BUILD_PACKAGES[@]}" "${TEST_PACKAGES[@]}" || exit 1
[ -f "$build/build.ninja" ] || meson setup "$build" "$root" -Dtests=enabled >/dev/null || exit 1
failed=0
for tool in "${tools[@]}"; do
    case $tool in
    scripts) (scripts) || failed=1 ;;
    threads) (threads) || failed=1 ;;
    valgrind) under_valgrind || failed=1 ;;
    *) python3 "$here/analyse.py" "$tool" "$build" || failed=1 ;;
    esac
done
exit "$failed"

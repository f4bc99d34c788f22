#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# test.sh -- the checks that a commit must pass.
#
#     tools/test.sh               unit tests, transcripts, simulated cells and cells of real
#                                 daemons, with the build in build/
#     tools/test.sh --part NAME   one part of the slower checks:
#         sim                     thousands of seeds, exhaustive runs, models and mutants
#         static                  static analysis, the manual and instruction counts
#         sanitized               unit, process and Python tests under ASan and UBSan
#         system                  chaos, packages, drills, and tests that can't have a sanitizer
#         compat                  other languages, ZooKeeper's clients, releases and Debian 13
#         released                programs and data of releases, from outside the tree
#         recovery                real groups that lose cells, all at once
#     tools/test.sh --all         all seven parts
#
# A commit always gets the same checks, and none has a second try.  tools/nightly.sh runs new seeds.
# A deterministic check that has passed with identical inputs is reported as cached, and ccache is
# used if it is installed.  LOCKD_NO_CACHE=1 turns off both.
#
# The last line is `N passed, N failed`, followed by `, N skipped` if cases were skipped.
# It counts named cases, however many seeds each of them runs.
set -uo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
# shellcheck source=tools/dev/lib/need.sh
. "$root/tools/dev/lib/need.sh"
# shellcheck source=tools/dev/lib/builds.sh
. "$root/tools/dev/lib/builds.sh"
# shellcheck source=tools/dev/gate/cases.sh
. "$root/tools/dev/gate/cases.sh"
# shellcheck source=tools/dev/gate/parts.sh
. "$root/tools/dev/gate/parts.sh"
cd "$root" || exit 1

fail_usage() {
    echo "test.sh: $1; see --help" >&2
    exit 64
}

case $#:$* in
0:) chosen=quick parts=(quick) ;;
1:--all) chosen=all parts=("${PARTS[@]}") ;;
1:-h | 1:--help) sed -n '4,23s/^# \{0,1\}//p' tools/test.sh && exit 0 ;;
*:--part*)
    chosen=${2:-${1#--part=}} parts=("$chosen")
    grep -qxFe "$*" < <(printf -- '--part%s\n' "${PARTS[@]/#/ }" "${PARTS[@]/#/=}") ||
        fail_usage "--part needs one of these: ${PARTS[*]}"
    ;;
*) fail_usage "unknown argument $*" ;;
esac

jobs=$(nproc)
results=$root/build/results-$chosen
unset LOCKD_BUILD # The scripts below then use build/.

# Runs parts one after the other.
run_parts() {
    for part in "$@"; do
        "part_$part"
        title "The part $part has ended"
        : >"$results/$part.ended"
    done
}

# `system` and `compat` mostly wait, so they run side by side.  The next three parts each need
# the processors for themselves.  `static` and `sim` don't depend on time, and get what is left.
run_all() {
    (renice -n 10 -p $BASHPID >/dev/null; run_parts static sim) &
    (run_parts system & run_parts compat; wait)
    run_parts released recovery sanitized
    wait
}

build_and_test() {
    local part=build
    title "Build"
    named_case "lockd and its tests build" bash -c 'build build' || return
    title "Tests"
    if [ "$chosen" = all ]; then run_all; else run_parts "$chosen"; fi
}

need_packages "${BUILD_PACKAGES[@]}" "${QUICK_TEST_PACKAGES[@]}" || exit 1
for part in "${parts[@]}"; do
    "needs_$part" || exit 1
done
# Debian's packaging tools change HOME, and would start with an empty cache.
if command -v ccache >/dev/null; then
    CCACHE_DIR=$(ccache --get-config cache_dir) && export CCACHE_DIR
fi
[ -n "${LOCKD_NO_CACHE:-}" ] ||
    find "${XDG_CACHE_HOME:-$HOME/.cache}/lockd-checks" -type f -mtime +30 -delete 2>/dev/null

begin_cases || exit 1
interruptible build_and_test
for part in "${parts[@]}"; do
    [ -e "$results/$part.ended" ] ||
        echo "not ok - the part $part didn't run to its end" >>"$results/cases.tap"
done
finish

#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# models.sh -- searches the models of tests/models/ for counterexamples, with Spin.
#
#     tools/dev/faults/models.sh [--full] [MODEL ...]
#
# Prints a line for each search of tests/models/searches, "ok - ..." or "not ok - ...", with its
# cost.  A `check` must cover all states within its bound without an error.  A `reject` runs a
# broken variant, in which an assertion must fail.  --full uses larger bounds, which take some
# minutes and up to 6 GiB.
set -uo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
# shellcheck source=tools/dev/lib/need.sh
. "$root/tools/dev/lib/need.sh"

memory_mib=6000
depth=2000000 # Steps in a row; a longer path is an error, so none is cut silently.

bound=quick
if [ "${1:-}" = --full ]; then
    bound=full
    shift
fi
wanted=" $* "

need_packages gcc libc6-dev spin >&2 || exit 2
work=$(mktemp -d) || exit 2
trap 'rm -rf "$work"' EXIT

# Broken variants are compiled with -O0: optimising takes longer than rejecting them.
optimise=-O1

# Searches one model.  Spin's output goes to $work/out, the CPU time to $work/cpu.
search() {
    local model=$1
    shift
    rm -f "$work"/*
    (
        cd "$work" || exit 1
        spin "$@" -a "$root/tests/models/$model.pml" &&
            gcc $optimise -w -DSAFETY -DCOLLAPSE -DNOREDUCE "-DMEMLIM=$memory_mib" -o pan pan.c
    ) >"$work/out" 2>&1 || return
    (
        cd "$work" || exit 1
        ./pan "-m$depth" >out 2>&1
        times >cpu
    )
}

# The search found no error and covered all states.
exhausted() {
    grep -q 'errors: 0$' "$work/out" &&
        ! grep -Eqi 'not completed|too small|out of memory|memory limit|truncated' "$work/out"
}

rejected() {
    grep -q 'assertion violated' "$work/out" && ! grep -q 'errors: 0$' "$work/out"
}

figures() {
    awk '
        FILENAME ~ /cpu$/ { split($1, cpu, "[ms]") } # The last line is that of the search.
        /depth reached/ { depth = $6 + 0 }
        /states, stored/ { states = $1 }
        /total actual memory/ { memory = $1 }
        END { printf "%d states, depth %d, %.1f s, %d MiB", states, depth, cpu[1] * 60 + cpu[2], memory }
    ' "$work/cpu" "$work/out" 2>/dev/null
}

failed=0
searches=0
while read -r kind model of name flags; do
    case $kind in
    '' | '#'*) continue ;;
    esac
    if [ "$of" != "$bound" ] && [ "$of" != both ]; then
        continue
    fi
    if [ "$wanted" != '  ' ] && [[ $wanted != *" $model "* ]]; then
        continue
    fi
    searches=$((searches + 1))
    read -ra arguments <<<"$flags"
    if [ "$kind" = reject ]; then
        optimise=-O0
        search "$model" "-DBROKEN=$name" "${arguments[@]}"
        test=rejected said="$model: $name is rejected"
    else
        optimise=-O1
        search "$model" "${arguments[@]}"
        test=exhausted said="$model: $name holds"
    fi
    if $test; then
        echo "ok - $said ($(figures))"
    else
        echo "not ok - $said ($(figures))"
        grep -Ei 'error|assertion|warning' "$work/out" | sed 's/^/#   /' | head -n 5
        failed=$((failed + 1))
    fi
done <"$root/tests/models/searches"

echo "$((searches - failed)) of $searches searches ended as they must"
[ "$failed" -eq 0 ] && [ "$searches" -gt 0 ]

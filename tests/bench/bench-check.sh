#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# bench-check.sh -- counts the instructions of the hot paths, and fails if one takes more
# than 5 % above its baseline.
#
#     tests/bench/bench-check.sh [--update] [--dir DIR]
#
# The benchmarks are tests/bench/bench_*.c, built in DIR (build/) with gcc and the default options;
# valgrind runs them and counts.  --update writes what it has counted to
# tests/bench/baseline, for a commit that says why.  Where the instructions of a benchmark
# are spent: callgrind_annotate DIR/counts/NAME.
set -uo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
# shellcheck source=tools/dev/lib/need.sh
. "$root/tools/dev/lib/need.sh"
cd "$root" || exit 2

readonly BASELINE=tests/bench/baseline MORE_PERCENT=5
# The C library chooses memcpy() and the like by the processor.  This setting limits it to
# variants that every x86-64 runs.  It also excludes `rep movsb`, because valgrind counts an
# instruction for each byte of that.
readonly ANY_PROCESSOR=glibc.cpu.hwcaps=-AVX2,-AVX_Fast_Unaligned_Load,-ERMS,-SSSE3

update=false
dir=$root/build

usage() {
    sed -n '4,13s/^# \{0,1\}//p' "${BASH_SOURCE[0]}"
}

fail_usage() {
    echo "bench-check.sh: $1; see --help" >&2
    exit 64
}

while [ $# -gt 0 ]; do
    case $1 in
    --update) update=true && shift ;;
    --dir) [ $# -gt 1 ] || fail_usage "$1 needs a value" && dir=$2 && shift 2 ;;
    -h | --help) usage && exit 0 ;;
    *) fail_usage "unknown argument $1" ;;
    esac
done
if [ "$(uname -m)" != x86_64 ]; then
    echo "the baseline is that of x86-64"
    exit 77
fi

mapfile -t programs < <(printf '%s\n' tests/bench/bench_*.c | sed 's/\.c$//')
counts=$dir/counts

build() {
    need_packages "${BUILD_PACKAGES[@]}" "${TEST_PACKAGES[@]}" || return 1
    if [ ! -f "$dir/build.ninja" ]; then
        env -u CFLAGS -u CPPFLAGS -u LDFLAGS -u CC meson setup "$dir" -Dtests=enabled || return 1
    fi
    if grep -q '"command": "[^-]*clang' "$dir/compile_commands.json" || ! jq -e 'from_entries |
        .optimization == "2" and .b_sanitize == "none" and .c_args == [] and (.b_lto | not)
        ' "$dir/meson-info/intro-buildoptions.json" >/dev/null; then
        echo "the baseline is for gcc and the default options, but $dir has others; use --dir"
        return 1
    fi
    ninja -C "$dir" "${programs[@]}"
}

# The versions on which the counts depend, besides our own code.
tools_here() {
    local libraries
    libraries=$(dpkg-query -W -f ', ${Package} ${Version}' libc6 libjansson4 libsqlite3-0 valgrind)
    echo "gcc $(gcc -dumpfullversion)$libraries"
}

# Runs a program and adds a line "NAME INSTRUCTIONS" for each of its benchmarks.  The N-th
# benchmark that the program prints belongs to the N-th part of valgrind's counts.
count() {
    local program=$1 part=0 name times
    local profile=$counts/${program##*/bench_}
    local -a arguments=()
    case $program in
    */bench_store | */bench_workloads) arguments=("$work/${program##*/bench_}") ;;
    esac
    env -i "PATH=$PATH" "GLIBC_TUNABLES=$ANY_PROCESSOR" LD_BIND_NOW=1 \
        valgrind --quiet --tool=callgrind --toggle-collect=bench_measured --compress-strings=no \
        --dump-before=bench_print "--callgrind-out-file=$profile" \
        "$dir/$program" "${arguments[@]}" >"$work/printed" || return 1
    while read -r name times _; do
        part=$((part + 1))
        # Leaves out calls that began in an earlier part: callgrind_annotate misreads them.
        awk '/^calls=0 / { getline; next } 1' "$profile.$part" >"$counts/$name" || return 1
        awk -v name="$name" -v times="$times" \
            '$1 == "totals:" { printf "%s %.0f\n", name, $2 / times }' "$counts/$name" >>"$work/now"
    done <"$work/printed"
    rm "$profile" "$profile".*
    [ "$part" -gt 0 ]
}

# Prints the table and a verdict.  Fails if a benchmark costs too much, or if the benchmarks are
# not those of the baseline.
judge() {
    awk -v more=$MORE_PERCENT '
        function line(name, before, now, change) {
            printf "%-24s %10s %10s %9s\n", name, before, now, change
        }
        BEGIN { line("name", "baseline", "now", "change") }
        $1 == "#" { next }
        FILENAME == ARGV[1] { baseline[$1] = $2; next }
        !($1 in baseline) {
            line($1, "-", $2, "new")
            other = other " " $1
            next
        }
        {
            change = ($2 / baseline[$1] - 1) * 100
            line($1, baseline[$1], $2, sprintf("%+.1f %%", change))
            if (change > more) worse = worse " " $1
            if (change < -more) better = better " " $1
            delete baseline[$1]
            same++
        }
        END {
            for (name in baseline) other = other " " name
            if (better != "")
                print "more than " more " % below the baseline, which --update would make the new one:" better
            if (other != "")
                print "only here or only in the baseline, which --update would mend:" other
            if (worse != "")
                print "more than " more " % above the baseline:" worse
            else if (other == "")
                print same " benchmarks, none more than " more " % above its baseline"
            exit worse != "" || other != ""
        }' "$BASELINE" "$work/now"
}

build >&2 || exit 2
rm -rf "$counts"
mkdir -p "$counts"
# In memory if possible: a disk doesn't change the counts, but takes time.
work=$(mktemp -d -p /dev/shm 2>/dev/null || mktemp -d) || exit 2
trap 'rm -rf "$work"' EXIT
for program in "${programs[@]}"; do
    if ! count "$program"; then
        echo "$program could not be counted" >&2
        exit 2
    fi
done

if $update; then
    {
        echo "# Instructions for one operation, as bench-check.sh --update has counted them with"
        echo "# $(tools_here)"
        cat "$work/now"
    } >"$BASELINE"
    cat "$BASELINE"
    exit 0
fi
judge && exit 0
if ! grep -qxF "# $(tools_here)" "$BASELINE"; then
    echo "Perhaps it is not our code: the baseline was counted with other versions than these:"
    tools_here
fi
exit 1

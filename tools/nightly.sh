#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# nightly.sh -- what takes more time than a commit can wait: new seeds, and every long check.
#
#     tools/nightly.sh [--minutes M] [--jobs N] [--dir DIR] [STAGE]...
#     tools/nightly.sh [--dir DIR] --print
#
# A round runs all stages on one commit, without any cache, and takes many hours on two
# processors.  A stage consists of one or more slices.  The script records which have passed on
# which commit, and continues with the rest; --print shows that record.  It begins no slice after M
# minutes.  With stages, it runs the next slice of each.  No seed is run twice.
#
# DIR (build-nightly/) has the builds, the record and the output of each stage's last slice.  What
# fails is written to DIR/failures/, with the commit and the command that repeats it.  It counts
# until you remove that file, and until then a round on the same commit leaves that stage out.  The
# exit status is 0 if there is no such file, and the script wasn't stopped.
#
# The script may be stopped at any time; it then loses only the current slice.  So does a change to
# the tree.  The stages hostile, slow-parts and speed measure, so nothing else should run meanwhile.
set -uo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
export LOCKD_NO_CACHE=1
# shellcheck source=tools/dev/lib/need.sh
. "$root/tools/dev/lib/need.sh"

minutes=1000000
jobs=$(nproc)
dir=$root/build-nightly
print_only=false
named=()

readonly SLICE_SECONDS_MAX=7200

fail_usage() {
    echo "nightly.sh: $1; see --help" >&2
    exit 64
}

while [ $# -gt 0 ]; do
    case $1 in
    --minutes | --jobs | --dir) [ $# -gt 1 ] || fail_usage "$1 needs a value" ;;&
    --minutes) minutes=$2 && shift 2 ;;
    --jobs) jobs=$2 && shift 2 ;;
    --dir) dir=$(realpath -m "$2") && shift 2 ;;
    --print) print_only=true && shift ;;
    -h | --help) sed -n '4,20s/^# \{0,1\}//p' "${BASH_SOURCE[0]}" && exit 0 ;;
    *) named+=("$1") && shift ;;
    esac
done
[[ $minutes =~ ^[0-9]+$ && $jobs =~ ^[1-9][0-9]*$ ]] ||
    fail_usage "minutes and jobs are whole numbers, and jobs is at least 1"

cd "$root" || exit 1
# shellcheck source=tools/dev/gate/stages.sh
. "$root/tools/dev/gate/stages.sh"
for stage in "${named[@]}"; do
    [[ " ${STAGES[*]}" == *" $stage:"* ]] || fail_usage "$stage is neither an option nor a stage"
done

# ------------------------------------------------------------------ record
# One line a slice: stage, runs of the simulator, seconds, commit, and "passed" or "failed".

totals=$dir/totals
failures=$dir/failures
mkdir -p "$failures" && touch "$totals" || exit 1

# The commit, followed by a checksum of the uncommitted changes if there are any.
name_tree() {
    local head changes
    head=$(git rev-parse --short=12 HEAD) || return
    changes=$(git diff-index --patch --binary HEAD --
        git ls-files -z --others --exclude-standard --exclude="/${dir#"$root"/}/" | xargs -0r cksum)
    echo "$head${changes:++$(cksum <<<"$changes" | cut -d ' ' -f 1)}"
}

# Differs even after a change that was undone.
state_of_tree() {
    name_tree
    git ls-files -z | xargs -0 stat -c %y 2>&1 | cksum
}

slices_passed() {
    grep -c "^$1 [0-9]* [0-9]* $commit passed$" "$totals"
}

has_failed() {
    [ -n "$(find "$failures" -name "$1.*.$commit")" ]
}

# The number of whole rounds that have passed on this commit.
rounds() {
    local stage
    for stage in "${STAGES[@]}"; do
        echo $(($(slices_passed "${stage%:*}") / ${stage#*:}))
    done | sort -n | head -n 1
}

# The stage that is furthest behind in round N, so that a short run gets some of each.
next_stage() {
    local stage permille
    for stage in "${STAGES[@]}"; do
        permille=$((1000 * $(slices_passed "${stage%:*}") / ${stage#*:}))
        if [ "$permille" -lt $((1000 * $1)) ] && ! has_failed "${stage%:*}"; then
            echo "$permille ${stage%:*}"
        fi
    done | sort -n -s -k 1,1 | awk 'NR == 1 { print $2 }'
}

print_totals() {
    local stage name state passed=0 failed format='%-16s %-12s %-24s %10s %8s\n'
    # shellcheck disable=SC2059 # The format is a constant.
    printf "\n$format" stage 'this commit' 'last passed on' 'all runs' minutes
    for stage in "${STAGES[@]}"; do
        name=${stage%:*} state="$(slices_passed "${stage%:*}") of ${stage#*:}"
        if has_failed "$name"; then
            state=FAILED
        elif [ "${state%% *}" -ge "${stage#*:}" ]; then
            state=passed passed=$((passed + 1))
        fi
        awk -v format="$format" -v stage="$name" -v wanted="${stage#*:}" -v state="$state" '
            $1 == stage { runs += $2; seconds += $3 }
            $1 == stage && $5 == "passed" && ++slices[$4] >= wanted { last = $4 }
            END { printf format, stage, state, last == "" ? "never" : last, runs + 0,
                         sprintf("%.1f", seconds / 60) }
        ' "$totals"
    done
    echo
    find "$failures" -type f | sort
    failed=$(find "$failures" -type f | wc -l)
    echo "$passed of ${#STAGES[@]} stages have passed on $commit; $failed failures"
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
        grep -F -A 2 -e "$line" "$log" | write_down "$stage" "${name:0:100}"
    done < <(grep ' FAILED  ' "$log")
    $found || tail -n 100 "$log" | write_down "$stage" "slice-$number"
}

# ------------------------------------------------------------------ slices

# Runs a command, but ends it when this script is stopped.  Its output goes to the slice's log.
run() {
    local status=0
    ! $stopped || return 1
    slice=$*
    timeout --kill-after=10 $SLICE_SECONDS_MAX "$@" >>"$log" 2>&1 </dev/null 9>&- &
    child=$!
    wait "$child" || status=$?
    ! $stopped || wait "$child"
    child=
    return "$status"
}

# `number` counts the stage's slices on all commits, and selects the seeds.
run_next_slice() {
    local stage=$1 log=$dir/$1.slice before=$SECONDS number runs verdict=passed
    number=$(grep -c "^$stage " "$totals")
    printf '%s  %s, slice %d\n' "$(date +%H:%M)" "$stage" $((number + 1))
    : >"$log"
    run_stage "$stage" || verdict=failed
    ! $stopped || return
    if [ "$(state_of_tree)" != "$tree" ]; then
        echo "nightly.sh: the tree has changed, so this slice doesn't count; start again" >&2
        exit 1
    fi
    [ $verdict = passed ] || write_down_all "$stage"
    runs=$(awk '/^[0-9]+ (seeds|runs), / { print $1; exit }' "$log")
    echo "$stage ${runs:-0} $((SECONDS - before)) $commit $verdict" >>"$totals"
}

# -------------------------------------------------------------------- main

commit=$(name_tree) || fail_usage "results are recorded by commit, so this needs a git clone"
if $print_only; then
    print_totals
    exit
fi

exec 9>"$dir/lock"
flock -n 9 || fail_usage "another run is using $dir"
tree=$(state_of_tree)
needs_stages || exit 1
stopped=false child='' slice=''
export UBSAN_OPTIONS=halt_on_error=1:print_stacktrace=1
trap 'stopped=true; [ -z "$child" ] || kill "$child" 2>/dev/null' HUP INT TERM

for stage in "${named[@]}"; do
    $stopped || run_next_slice "$stage"
done
round=$(($(rounds) + 1))
while [ ${#named[@]} -eq 0 ] && [ $SECONDS -lt $((10#$minutes * 60)) ] && ! $stopped &&
    stage=$(next_stage $round) && [ -n "$stage" ]; do
    run_next_slice "$stage"
done
print_totals && ! $stopped

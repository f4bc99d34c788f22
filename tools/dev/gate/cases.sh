# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
#
# cases.sh -- runs checks as named cases, and reports their results and costs.  tools/test.sh
# sources it, and sets `root`, `results` and `part`.
#
# Several parts may run at once, so they only append whole lines to the two files of results:
#
#     cases.tap   "ok - NAME" or "not ok - NAME", perhaps followed by "# cached" or "# SKIP why"
#     costs       CPU seconds, elapsed seconds, the part and the name, separated by tabs
#
# shellcheck disable=SC2154 # The script that sources this has set the variables.

# No check takes nearly this long, even on a slow and busy machine: one that does hangs.
readonly HANGS=3600
readonly COSTS_SHOWN=10

begin_cases() {
    rm -rf "$results"
    mkdir -p "$results" && : >"$results/cases.tap" && : >"$results/costs"
}

title() {
    printf '\n== %s (%d s)\n' "$1" "$SECONDS"
}

# Runs a command as one named case.  Its output goes to a file, which is shown if it fails.
# Status 77 means that this machine can't run it; the last line of the output is the reason.
named_case() {
    local name=$1 log status line details elapsed user system mark='' TIMEFORMAT='%0R %0U %0S'
    shift
    log="$results/$(tr -c 'a-zA-Z0-9\n' '-' <<<"$name").log"
    # In a subshell, or the time would include the parts that end meanwhile.
    (time timeout --kill-after=10 $HANGS "$@" >"$log" 2>&1 </dev/null) 2>"$log.time"
    status=$?
    read -r elapsed user system < <(tail -n 1 "$log.time")
    printf '%d\t%d\t%s\t%s\n' $((user + system)) "$elapsed" "$part" "$name" >>"$results/costs"
    [ "$(tail -n 1 "$log")" != '# cached' ] || mark=' # cached'
    details="   $elapsed s, $((user + system)) s of processor; "
    details+=$(grep -avx '# cached' "$log" | tail -n 1)
    case $status in
    0) line="ok - $name$mark" ;;
    77) line="ok - $name # SKIP $(tail -n 1 "$log")" ;;
    *)
        line="not ok - $name"
        details=$(tail -n 60 "$log")
        { echo "-- $name" && tail -n 12 "$log"; } >"$log.why"
        ;;
    esac
    echo "$line" >>"$results/cases.tap"
    printf '%s\n%s\n' "$line" "$details"
    [ "$status" -eq 0 ] || [ "$status" -eq 77 ]
}

# cached_case NAME [--reads PATH...] [--uses PROGRAM...] -- COMMAND...; see cache.py.
cached_case() {
    named_case "$1" "$root/tools/dev/gate/cache.py" "${@:2}"
}

# Runs meson's tests of a folder, `parallel` at a time.  Each of their cases counts.
meson_tests() {
    local folder=$1 logbase=$2 parallel=$3 own=$results/$2 status=0
    local log=$folder/meson-logs/$logbase-wrapper.py.json # Meson adds the wrapper's name.
    shift 3
    rm -f "$log"
    # The shell has made this background job ignore two signals, which tests need.
    env --default-signal=INT,QUIT meson test -C "$folder" --no-rebuild --print-errorlogs \
        --num-processes "$parallel" --timeout-multiplier 20 --logbase "$logbase" \
        --wrapper "'$root/tools/dev/gate/wrapper.py'" "$@" </dev/null || status=$?
    /usr/bin/python3 "$root/tools/dev/gate/meson_cases.py" "$log" "$part" "$own.costs" \
        >"$own.tap" 2>"$own.why" && [ -s "$own.tap" ] || status=1
    [ "$status" -eq 0 ] || grep -aq '^not ok ' "$own.tap" ||
        echo "not ok - meson test of $folder ($*) didn't run all its tests" >>"$own.tap"
    cat "$own.tap" >>"$results/cases.tap"
    cat "$own.costs" >>"$results/costs"
}

# Ends a process and its descendants, the parent first so that it starts no more.
end_tree() {
    local child children
    children=$(cat /proc/"$1"/task/*/children 2>/dev/null)
    kill "$1" 2>/dev/null
    for child in $children; do
        end_tree "$child"
    done
}

# Runs a function, and ends all that it has started if the script is interrupted.  Ctrl-C alone
# doesn't reach background jobs, nor the commands below timeout(1).
interruptible() {
    "$@" &
    trap 'end_tree $!; echo "${0##*/}: interrupted" >&2; exit 130' HUP INT TERM
    wait
}

print_costs() {
    title "Costs"
    printf '%8s %8s  %s\n' 'CPU s' 'elapsed' 'the most expensive checks'
    sort -rn "$results/costs" | head -n $COSTS_SHOWN |
        awk -F '\t' '{ printf "%8d %8d  %s: %s\n", $1, $2, $3, $4 }'
    awk -F '\t' '{ sum[$3] += $1 }
        END { for (part in sum) printf "%8d %8s  all of %s\n", sum[part], "", part }' \
        "$results/costs" | sort -rn
    echo "${results#"$root"/}/costs lists every check."
}

# Prints the report, and exits.
finish() {
    local cases=$results/cases.tap passed failed skipped cached
    failed=$(grep -ac '^not ok ' "$cases")
    skipped=$(grep -ac '^ok .* # SKIP ' "$cases")
    cached=$(grep -ac '^ok .* # cached$' "$cases")
    passed=$(($(grep -ac '^ok ' "$cases") - skipped))
    print_costs
    title "Result"
    grep -a '^ok .* # SKIP ' "$cases"
    cat "$results"/*.why 2>/dev/null
    grep -a '^not ok ' "$cases"
    [ "$cached" -eq 0 ] ||
        echo "$cached cases are cached: they have passed before with identical inputs." \
            "LOCKD_NO_CACHE=1 runs them."
    if [ "$skipped" -gt 0 ]; then
        echo "$passed passed, $failed failed, $skipped skipped"
    else
        echo "$passed passed, $failed failed"
    fi
    [ "$failed" -eq 0 ] && [ "$passed" -gt 0 ]
    exit
}

#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# quickstart.sh -- from a fresh clone to a cell that survives its master.
# usage() below says how to call it.
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
# shellcheck source=tools/dev/lib/need.sh
. "$root/tools/dev/lib/need.sh"

build=$(realpath -m "${LOCKD_BUILD:-$root/build}")
replicas=(1 2 3)
identity_variables=(LOCKD_CA LOCKD_CERT LOCKD_KEY LOCKD_TLS_NAME LOCKD_CREDENTIAL_FILE)
seconds_max=30 # For each wait.
dir=
temporary=     # Not empty if `dir` is a temporary folder, made by this script.
protected=     # Not empty for --protected.
companions=()  # Background processes of the tour, in the order of starting.

usage() {
    cat <<'END'
usage: tools/quickstart.sh [--protected] [DIR]
           Build lockd, start a cell of three replicas on loopback in DIR (default:
           a fresh temporary folder) and show how files, locks, watches and elections
           survive the loss of its master.
           --protected, or --tls: make the cell with lockctl setup, with TLS and access
           lists, and also show who may do what.
           On a terminal the cell keeps running, otherwise it is stopped.
       tools/quickstart.sh --start DIR
           Start those replicas of DIR's cell that aren't running.
       tools/quickstart.sh --stop DIR
           Stop the cell of DIR.  Its files stay.
LOCKD_BUILD is the build's folder (default: build).
END
}

die() {
    echo "quickstart: $*" >&2
    exit 1
}

title() {
    printf '\n# %s\n' "$*"
}

# Prints a command as a user would type it, and runs it.
show() {
    local word line='$'
    for word in "$@"; do
        case $word in
        *[!a-zA-Z0-9_.,:=/@-]* | '') word="'$word'" ;;
        esac
        line+=" $word"
    done
    echo "$line"
    "$@"
}

# Waits until a command succeeds.  `what` names the condition, for the message on a timeout.
wait_until() {
    local what=$1 deadline=$((SECONDS + seconds_max))
    shift
    until "$@"; do
        [ "$SECONDS" -lt "$deadline" ] || die "waited $seconds_max s for $what"
        sleep 0.05
    done
}

# --------------------------------------------------------------- processes

# Whether a replica's process runs.  Its command line must name the replica's configuration,
# because another process may have the same id by now.
alive() {
    local pid
    pid=$(cat "$dir/$1.pid" 2>/dev/null) || return 1
    tr '\0' '\n' 2>/dev/null <"/proc/$pid/cmdline" | grep -qxF "$dir/$1.json"
}

gone() {
    ! alive "$1"
}

ready() {
    alive "$1" || die "replica $1 ended; the end of its log:
$(tail -n 5 "$dir/$1.log")"
    grep -q '^ready ' "$dir/$1.out"
}

# The replica gets a session of its own, so that Ctrl-C here doesn't reach it.
start_replica() {
    : >"$dir/$1.out"
    setsid lockd --config "$dir/$1.json" </dev/null >>"$dir/$1.out" 2>>"$dir/$1.log" &
    echo $! >"$dir/$1.pid"
    disown $!
    wait_until "the process of replica $1" started "$1" "$!"
}

# setsid has executed lockd, or has ended.
started() {
    alive "$1" || ! kill -0 "$2" 2>/dev/null
}

stop_cell() {
    local n
    for n in "${replicas[@]}"; do
        if alive "$n"; then
            kill -TERM "$(cat "$dir/$n.pid")"
        fi
    done
    for n in "${replicas[@]}"; do
        wait_until "replica $n to stop" gone "$n"
        rm -f "$dir/$n.pid"
    done
}

on_exit() {
    local status=$? pid
    trap - EXIT INT TERM
    for pid in "${companions[@]}"; do
        kill -KILL "$pid" 2>/dev/null || true
        wait "$pid" 2>/dev/null || true
    done
    if [ "$status" -ne 0 ] && [ -n "$dir" ]; then
        echo "quickstart: failed; stopping the cell of $dir" >&2
        stop_cell
    fi
    exit "$status"
}

# ------------------------------------------------------------------- steps

# Prints the whole log if the build fails, otherwise only the version.
build() {
    local log=$build/quickstart.log libraries
    title "Building in ${build#"$root"/}/"
    mkdir -p "$build"
    if [ ! -f "$build/build.ninja" ]; then
        meson setup "$build" "$root" >"$log" 2>&1 || { cat "$log"; die "meson failed"; }
    fi
    # liblockd and, if this machine can build it, the Python package.
    mapfile -t libraries < <(ninja -C "$build" -t targets all | cut -d: -f1 |
        grep -xE 'libclient/(liblockd\.so[.0-9]+|python/lockd/.*\.(py|so))')
    ninja -C "$build" lockd/lockd tools/lockctl tools/lockdump tools/lockd-install \
        "${libraries[@]}" >"$log" 2>&1 ||
        { cat "$log"; die "the build failed"; }
    "$build/lockd/lockd" --version
}

# Finds three free client ports and, a hundred and two hundred above them, three for peers and three
# for HTTP.  They are below 32768, where the kernel doesn't give them to outgoing connections in the meantime.
free_ports() {
    python3 - "${#replicas[@]}" <<'END'
import socket
import sys

def free(port):
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
        return True

count = int(sys.argv[1])
for base in list(range(7400, 7500, 10)) + list(range(17400, 30000, 310)):
    if all(free(base + above + n) for n in range(1, count + 1) for above in (0, 100, 200)):
        print(base)
        break
else:
    sys.exit("no free ports on 127.0.0.1 between 7400 and 30000")
END
}

# On real hosts, lockd-install runs as root and without --root, and systemd starts the replica.
set_up_protected() {
    local base=$1 n hosts=()
    for n in "${replicas[@]}"; do
        hosts+=("127.0.0.1:$((base + n))")
    done
    show lockctl setup --dir "$dir/cell" quickstart "${hosts[@]}"
    for n in "${replicas[@]}"; do
        show lockd-install --root "$dir" "$dir/cell/127.0.0.1_$((base + n))"
        ln -s "etc/lockd/quickstart-$n.json" "$dir/$n.json"
    done
}

set_up_plain() {
    local base=$1 n
    for n in "${replicas[@]}"; do
        cat >"$dir/$n.json" <<END
{
    "cell": "quickstart",
    "replica": $n,
    "data_dir": "$dir/$n",
    "listen": "127.0.0.1:$((base + n))",
    "http": {"listen": "127.0.0.1:$((base + 200 + n))", "browse": "anyone"},
    "peers": {
        "1": "127.0.0.1:$((base + 101))",
        "2": "127.0.0.1:$((base + 102))",
        "3": "127.0.0.1:$((base + 103))"
    }
}
END
    done
    show cat "$dir/1.json"
    for n in "${replicas[@]}"; do
        show lockd init --config "$dir/$n.json"
    done
}

set_up() {
    local base n
    base=$(free_ports) || die "no free ports"
    if [ -n "$protected" ]; then set_up_protected "$base"; else set_up_plain "$base"; fi
    for n in "${replicas[@]}"; do
        echo "http://127.0.0.1:$((base + 200 + n))/" >"$dir/$n.page"
    done
    echo "127.0.0.1:$((base + 1)),127.0.0.1:$((base + 2)),127.0.0.1:$((base + 3))" >"$dir/endpoints"
}

# Prints what a shell needs for the use of the cell.
exports() {
    if [ -d "$dir/cell" ]; then
        printf '. %q\n' "$dir/cell/admin.env"
        return
    fi
    echo "export LOCKD_ENDPOINTS=$(cat "$dir/endpoints")"
    if [ -d "$dir/tls" ]; then # From the --tls of release 0.3.0.
        printf 'export LOCKD_CA=%q LOCKD_CERT=%q LOCKD_KEY=%q\n' \
            "$dir"/tls/{ca.pem,client-me.{pem,key}}
    fi
}

# Prints what lets a shell find the programs and libraries of the build, without installing them.
search_paths() {
    prepend() { printf 'export %s=%q${%s:+:$%s}\n' "$1" "$2" "$1" "$1"; }
    prepend PATH "$build/lockd:$build/tools"
    prepend PYTHONPATH "$build/libclient/python"
    prepend PKG_CONFIG_PATH "$build/meson-uninstalled"
    prepend LD_LIBRARY_PATH "$build/libclient"
}

start_cell() {
    local n
    for n in "${replicas[@]}"; do
        ! alive "$n" || continue
        echo "\$ lockd --config $dir/$n.json &"
        start_replica "$n"
    done
    for n in "${replicas[@]}"; do
        wait_until "replica $n to be ready" ready "$n"
    done
    eval "$(exports)"
    exports | sed 's/^/$ /'
    { echo "unset ${identity_variables[*]}" && exports && search_paths; } >"$dir/env"
}

# Evaluates a Python expression in which `it` is the JSON of `lockctl status`.
status() {
    lockctl -o json status 2>/dev/null |
        python3 -c "import json, sys; it = json.load(sys.stdin); print($1)"
}

master() {
    status 'it["master"]["replica"]'
}

# A master serves, and all replicas have applied the same slot.
level() {
    [ "$(status 'it["serving"] and len({r.get("status", {}).get("slot_applied")
                                        for r in it["replicas"]})')" = 1 ]
}

# The cell survives exactly this many more failures.
survives() {
    [ "$(status 'it["master"]["survives"]')" = "$1" ]
}

bring_back() {
    wait_until "replica $1 to be gone" gone "$1"
    echo "\$ lockd --config $dir/$1.json &"
    start_replica "$1"
    wait_until "replica $1 to be ready" ready "$1"
    wait_until "replica $1 to catch up" level
    wait_until "the cell to count on replica $1" survives 1
}

tour_of_files() {
    local dead
    title "A cell of three replicas in $dir"
    set_up
    start_cell
    wait_until "a master" level
    show lockctl status

    title "A small file"
    show lockctl put motd "hello, cell"
    show lockctl get motd
    echo
    show lockctl stat motd

    dead=$(master)
    title "The master, replica $dead, dies"
    show kill -9 "$(cat "$dir/$dead.pid")"
    show lockctl get motd
    echo
    show lockctl put motd "still here"
    show lockctl get motd
    echo
    wait_until "the cell to notice that replica $dead is gone" survives 0
    show lockctl status

    title "It comes back and catches up"
    bring_back "$dead"
    show lockctl status
}

# Runs a command in the background; its output goes to a file.
beside() {
    local out=$dir/$1
    shift
    : >"$out"
    echo "\$ $* &"
    "$@" </dev/null >"$out" 2>"$out.err" &
    companions+=("$!")
    echo "[${#companions[@]}] $!"
}

# Companion $1 has printed at least $3 lines to its file $2.
has_printed() {
    kill -0 "${companions[$1 - 1]}" 2>/dev/null || die "it ended: $(cat "$dir/$2.err")"
    [ "$(wc -l <"$dir/$2")" -ge "$3" ]
}

# Ends a companion, which must release what it holds and exit with 0.
dismiss() {
    local pid=${companions[$1 - 1]}
    show kill -TERM "$pid"
    wait "$pid" || die "lockctl ended with $?: $(cat "$dir/$2.err")"
}

# ------------------------------------------------------------------- locks

# Starts another client that acquires the lock.  It prints to a file when it holds the lock.
contend() {
    beside "lock.$((${#companions[@]} + 1))" lockctl lock leader
}

# Evaluates a Python expression in which `it` is the list of claims on the lock: holders first,
# then waiters in the order of the queue.
claims() {
    lockctl -o json locks leader 2>/dev/null |
        python3 -c "import json, sys; it = json.load(sys.stdin)['claims']; print($1)"
}

# The cell shows one holder and $1 waiters.
queued() {
    [ "$(claims "[claim['held'] for claim in it] == [True] + [False] * $1")" = True ]
}

# Contender $1 has printed that it holds the lock.
holds() {
    has_printed "$1" "lock.$1" 1
}

token_of() {
    awk '{print $3; exit}' "$dir/lock.$1"
}

# Ends contender $1.  The next one must get the lock, with a higher token.
hand_over() {
    local next=$(($1 + 1))
    dismiss "$1" "lock.$1"
    wait_until "contender $next to hold the lock" holds "$next"
    cat "$dir/lock.$next"
    [ "$(token_of "$next")" -gt "$(token_of "$1")" ] || die "the token has not grown"
}

tour_of_locks() {
    local dead before
    title "A lock with two waiters"
    contend
    wait_until "the lock" holds 1
    cat "$dir/lock.1"
    contend
    wait_until "a waiter" queued 1
    contend
    wait_until "two waiters" queued 2
    show lockctl locks leader

    before=$(claims it)
    dead=$(master)
    title "The master, replica $dead, dies: the holder and the queue stay the same"
    show kill -9 "$(cat "$dir/$dead.pid")"
    show lockctl locks leader
    [ "$(claims it)" = "$before" ] || die "the holder or the queue has changed"

    title "The holder releases the lock, and the waiters get it in their order"
    hand_over 1
    hand_over 2
    [ "$(claims '[claim["token"] for claim in it]')" = "[$(token_of 3)]" ] ||
        die "the cell shows a different holder"
    show lockctl locks leader
    dismiss 3 lock.3
    companions=()
    show lockctl locks leader
    bring_back "$dead"
}

# ------------------------------------------------------- events, elections

# The last line of the observer shows the value of this leader.
leads() {
    has_printed 2 observe 1 && tail -n 1 "$dir/observe" | grep -qF "\"value\":\"$1\""
}

# The file $1 has no line twice, and each of the words in exactly one line.
printed_once() {
    local file=$dir/$1 word
    shift
    [ -z "$(sort "$file" | uniq -d)" ] || die "an event was printed twice"
    for word in "$@"; do
        [ "$(grep -cF "\"$word\"" "$file")" = 1 ] || die "$word was not printed once"
    done
}

tour_of_events() {
    local dead from
    from=$(lockctl -o json get motd | python3 -c 'import json, sys; print(json.load(sys.stdin)["revision"])')
    title "A watch on a file, an observer of the leader, and two candidates"
    beside watch lockctl watch --content --from "$from" motd
    beside observe lockctl observe office
    wait_until "the observer" has_printed 2 observe 1
    beside elect.1 lockctl elect office alice
    wait_until "alice to lead" leads alice
    beside elect.2 lockctl elect office bob
    show lockctl put motd "before"

    dead=$(master)
    title "The master, replica $dead, dies: each event arrives, and only once"
    show kill -9 "$(cat "$dir/$dead.pid")"
    show lockctl put motd "after"
    dismiss 3 elect.1
    wait_until "bob to lead" leads bob
    wait_until "the watch to print both events" has_printed 1 watch 2
    echo "# The output of the watch, and of the observer:"
    cat "$dir/watch" "$dir/observe"
    printed_once watch before after
    printed_once observe alice bob
    dismiss 4 elect.2
    dismiss 2 observe
    dismiss 1 watch
    companions=()
    bring_back "$dead"
}

# ------------------------------------------------------------------ rights

# Runs lockctl with the certificate of the client $1.
as_client() {
    show lockctl --cert "$dir/cell/tls/client-$1.pem" --key "$dir/cell/tls/client-$1.key" "${@:2}"
}

denied() {
    local status=0
    as_client "$@" 2>&1 || status=$?
    [ "$status" = 77 ] || die "$1 was not denied; lockctl ended with $status"
}

tour_of_rights() {
    title "A certificate alone gives no right"
    show lockctl cert --dir "$dir/cell/tls" client web
    denied web get motd

    title "A team gets a directory, with what is in it"
    show lockctl mkdir shop
    show lockctl put shop/port 443
    denied web get shop/port
    show lockctl acl grant shop web
    as_client web get shop/port
    echo
    as_client web put shop/port 8443
    denied web get motd

    title "Only operators administer the cell, from any machine"
    denied web transfer
    show lockctl transfer
    show lockctl backup "$dir/backup"
}

how_to_go_on() {
    cat <<END

The cell keeps running.  To use it from this shell, with lockctl, Python or C:

    . $(printf %q "$dir/env")

docs/start.md continues from there.  The log of replica 1 is $dir/1.log.

To see its files, locks and sessions, open the web console:

    $(cat "$dir/$(master).page")

To stop it:

    tools/quickstart.sh --stop $dir
END
}

# -------------------------------------------------------------------- main

existing_dir() {
    [ -n "${1:-}" ] || { usage >&2; exit 64; }
    [ -f "$1/endpoints" ] || die "$1 doesn't contain a cell from this script"
    dir=$(cd "$1" && pwd)
}

fresh_dir() {
    if [ -z "${1:-}" ]; then
        dir=$(mktemp -d "${TMPDIR:-/tmp}/lockd-quickstart.XXXXXX")
        temporary=yes
        return
    fi
    mkdir -p "$1"
    [ -z "$(ls -A "$1")" ] || die "$1 is not empty; --start resumes an existing cell"
    dir=$(cd "$1" && pwd)
}

export PATH="$build/lockd:$build/tools:$PATH"
unset "${identity_variables[@]}" # Of another cell.
if [ "${1:-}" = --protected ] || [ "${1:-}" = --tls ]; then
    protected=yes
    shift
fi
case "${1:-}" in
--help | -h)
    usage
    ;;
--stop)
    existing_dir "${2:-}"
    stop_cell
    echo "The cell of $dir is stopped; its files are still there."
    ;;
--start)
    existing_dir "${2:-}"
    if alive 1 && alive 2 && alive 3; then
        die "the cell of $dir is already running; nothing was done"
    fi
    trap on_exit EXIT
    trap 'exit 130' INT TERM
    start_cell
    show lockctl status --wait "${seconds_max}s"
    how_to_go_on
    ;;
-*)
    usage >&2
    exit 64
    ;;
*)
    need_packages "${BUILD_PACKAGES[@]}"
    build
    trap on_exit EXIT
    trap 'exit 130' INT TERM
    fresh_dir "${1:-}"
    tour_of_files
    tour_of_locks
    tour_of_events
    [ -z "$protected" ] || tour_of_rights
    if [ -t 1 ]; then
        how_to_go_on
    else
        title "Standard output isn't a terminal: stopping the cell"
        stop_cell
        [ -z "$temporary" ] || rm -r "$dir"
    fi
    ;;
esac

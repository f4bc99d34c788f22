#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# judge.sh -- lets ZooKeeper's clients judge lockd, with their own test suites and in real use.
#
#     tests/zookeeper/judge.sh [--only TEXT] JUDGE...
#
#     java        ZooKeeper's own tests of its Java client, each with a new cell of one replica
#     kazoo       kazoo's tests, with three replicas
#     go          the tests of the Go client, which start and kill their cells
#     tooz        the tests of OpenStack's coordination library, with one replica
#     patroni     a failover of PostgreSQL
#     clickhouse  a table with two replicas
#     curator     a lock, a leader election and a cache
#     all         all of these
#
# The last three run twice: with one replica, and with three while their masters are killed.
# --only runs just the tests of kazoo, go or tooz, or the classes of java, whose names contain TEXT.
#
# A judge is satisfied if as many tests pass as with ZooKeeper itself, and only those fail that
# judges/suites.py names with a reason.  The last line is `N passed, N failed`.  The exit status
# is 0 if all judges are satisfied, and 77 if this machine can't run them.
#
# The script needs root, and installs the judges from Debian's packages.  It only unpacks packages
# that have a service, into build-judges/.  Each judge runs in namespaces that end with it.
#
# LOCKD_BUILD is the build's folder (default: build).  To check a judge itself, set JUDGE_SERVER to
# the full path of judges/server-zookeeper.sh.
set -uo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
# shellcheck source=tools/dev/lib/need.sh
. "$root/tools/dev/lib/need.sh"

fail_usage() {
    echo "judge.sh: $1; see --help" >&2
    exit 64
}

skip() {
    echo "skipped: $1"
    exit 77
}

judges=()
only=
while [ $# -gt 0 ]; do
    case $1 in
    --only) [ $# -gt 1 ] || fail_usage "--only needs a text" ;;&
    --only) only=$2 && shift ;;
    -h | --help) sed -n '4,28s/^# \{0,1\}//p' "${BASH_SOURCE[0]}" && exit 0 ;;
    java | kazoo | go | tooz | patroni | clickhouse | curator) judges+=("$1") ;;
    all) judges+=(kazoo java go tooz patroni clickhouse curator) ;;
    *) fail_usage "$1 is neither an option nor a judge" ;;
    esac
    shift
done
[ "${#judges[@]}" -gt 0 ] || fail_usage "name a judge"

# shellcheck source=tools/dev/lib/built.sh
. "$root/tools/dev/lib/built.sh"
[ "$(id -u)" -eq 0 ] || skip "the judges need root"
command -v apt-get >/dev/null || skip "the judges are Debian's packages, and this isn't Debian"
unshare --net --mount --pid --fork --mount-proc mount -t tmpfs none /run 2>/dev/null ||
    skip "this machine doesn't allow namespaces for networks, mounts and processes"

unpacked=$root/build-judges
need_judge() {
    case $1 in
    java) need_packages "${JUNIT_PACKAGES[@]}" && need_source zookeeper "$unpacked/source" ;;
    kazoo) need_packages "${KAZOO_PACKAGES[@]}" ;;
    go) need_packages golang-go golang-github-samuel-go-zookeeper-dev ;;
    tooz) need_packages "${TOOZ_PACKAGES[@]}" ;;
    patroni)
        need_packages "${PATRONI_PACKAGES[@]}" &&
            need_unpacked "$unpacked/patroni" patroni postgresql-15 postgresql-client-15
        ;;
    clickhouse)
        need_packages clickhouse-client && need_unpacked "$unpacked/clickhouse" clickhouse-server
        ;;
    curator) need_packages default-jdk-headless libcurator-recipes-java ;;
    esac
}

need_packages iproute2 || exit 1
for judge in "${judges[@]}"; do
    need_judge "$judge" || exit 1
done
mkdir -p "$unpacked" || exit 1

exec env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin LANG=C.UTF-8 PYTHONDONTWRITEBYTECODE=1 \
    LOCKD_BUILD="$build" TMPDIR="${TMPDIR:-/tmp}" \
    JUDGE_SERVER="${JUDGE_SERVER:-$root/tests/zookeeper/judges/server-lockd.sh}" \
    /usr/bin/python3 "$root/tests/zookeeper/judges/main.py" "$unpacked" "$only" "${judges[@]}"

#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# ports.sh -- builds lockd for another C library or processor, and runs its tests there.
#
#     tools/dev/ports/ports.sh [--dir DIR] [--no-tests] musl|aarch64
#
# Warnings are errors.  Both ports run the unit and store tests, the transcripts, the fuzz corpus
# and some seeds of the simulator; aarch64 runs them under qemu.  musl also runs cells of real
# processes.
#
# It needs Debian 12, and installs only compilers and other tools there.  The port's libraries
# go to DIR/sysroot (DIR is build-musl/ or build-aarch64/); remove DIR to get newer ones.
#
# The musl port has no libarchive, so it doesn't test archives.  qemu has no io_uring, shows no
# faults of memory ordering, and crashes if a forked child starts a thread (the suite `forks`).
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
# shellcheck source=tools/dev/lib/need.sh
. "$root/tools/dev/lib/need.sh"

readonly SOURCES=(libev jansson cmocka liburing libmicrohttpd sqlite3 openssl)
readonly LIBRARIES=(libc6-dev libev-dev libsqlite3-dev libjansson-dev libssl-dev libxxhash-dev
    liburing-dev libmicrohttpd-dev libarchive-dev liblzma-dev zlib1g-dev libcmocka-dev)
readonly PROGRAMS=(lockd/lockd tools/lock{ctl,bench,check,dump} tests/sim/locksim)
readonly PROCESS_TESTS=(lock tls txn)

port='' dir='' with_tests=true

fail_usage() {
    echo "ports.sh: $1; see --help" >&2
    exit 64
}

while [ $# -gt 0 ]; do
    case $1 in
    --dir) [ $# -gt 1 ] || fail_usage "--dir needs a folder" ;;&
    --dir) dir=$2 && shift 2 ;;
    --no-tests) with_tests=false && shift ;;
    -h | --help) sed -n '4,16s/^# \{0,1\}//p' "${BASH_SOURCE[0]}" && exit 0 ;;
    musl | aarch64) port=$1 && shift ;;
    *) fail_usage "unknown argument $1" ;;
    esac
done
[ -n "$port" ] || fail_usage "musl or aarch64 is expected"
dir=$(realpath -m "${dir:-$root/build-$port}")
sysroot=$dir/sysroot build=$dir/build

# ---------------------------------------------------------------- libraries

# apt-get with a state of its own, in which nothing is installed.
private_apt() {
    apt-get -qq -c "$dir/apt/apt.conf" "$@"
}

# Uses the machine's mirror of Debian, for packages of the given architecture.
begin_private_apt() {
    local apt=$dir/apt release
    release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
    mkdir -p "$apt"/{lists/partial,archives/partial,empty}
    : >"$apt/status"
    # shellcheck disable=SC2016 # apt-get replaces these.
    apt-get indextargets --no-release-info --format '$(REPO_URI) $(RELEASE) $(COMPONENT)' |
        awk -v release="$release" '$2 == release && $3 == "main" && !seen[$0]++ {
            print "deb", $0; print "deb-src", $0 }' >"$apt/sources.list"
    if [ ! -s "$apt/sources.list" ]; then
        echo "ports.sh: apt has no source for Debian $release; add one" >&2
        exit 1
    fi
    cat >"$apt/apt.conf" <<END
#clear APT::Update::Post-Invoke; #clear APT::Update::Post-Invoke-Success; #clear APT::Architectures;
APT::Architecture "$1"; APT::Architectures { "$1"; }; APT::Sandbox::User "$(id -un)";
Dir::Etc::SourceList "$apt/sources.list"; Dir::Etc::SourceParts "$apt/empty";
Dir::State "$apt"; Dir::State::Status "$apt/status"; Dir::Cache "$apt"; Debug::NoLocking "true";
END
    private_apt --error-on=any update
}

make_sysroot_aarch64() {
    local package
    begin_private_apt arm64
    private_apt -y --download-only --no-install-recommends install "${LIBRARIES[@]}"
    for package in "$dir"/apt/archives/*.deb; do
        dpkg -x "$package" "$sysroot"
    done
}

make_sysroot_musl() {
    local name
    begin_private_apt "$(dpkg --print-architecture)"
    mkdir -p "$dir/sources"
    cd "$dir/sources"
    private_apt --download-only source "${SOURCES[@]}"
    private_apt download gnulib
    for name in "${SOURCES[@]}"; do
        [ -d "$name" ] || dpkg-source -q --no-check -x "$name"_*.dsc "$name" >/dev/null
    done
    dpkg -x gnulib_*.deb gnulib
    if ! "$root/tools/dev/ports/musl_libraries.sh" "$sysroot" >"$dir/libraries.log" 2>&1; then
        tail -n 30 "$dir/libraries.log" >&2
        exit 1
    fi
}

# -------------------------------------------------------------------- tests

run_tests() {
    meson test -C "$build" --print-errorlogs --suite unit --suite store --suite transcripts \
        --suite fuzz --no-suite exhaustive "$@"
}

test_musl() {
    local name
    run_tests --no-suite libarchive
    "$build/tests/sim/locksim" --count 10
    "$build/tests/sim/locksim" --count 2 --group
    for name in "${PROCESS_TESTS[@]}"; do
        /usr/bin/python3 "$root/tests/process/run.py" "$build" "$name"
    done
}

test_aarch64() {
    local -a locksim=(qemu-aarch64 -cpu cortex-a72 -L "$sysroot" "$build/tests/sim/locksim")
    run_tests --timeout-multiplier 20 --no-suite forks
    "${locksim[@]}" --count 4
    "${locksim[@]}" --count 1 --full
    "${locksim[@]}" --count 1 --group
}

# --------------------------------------------------------------------- main

if [ "$port" = musl ]; then
    need_packages "${BUILD_PACKAGES[@]}" musl-tools dpkg-dev make cmake autoconf automake tcl \
        "${QUICK_TEST_PACKAGES[@]}"
else
    need_packages meson ninja-build pkg-config gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user
fi
if [ ! -e "$sysroot/complete" ]; then
    ("make_sysroot_$port")
    rm -rf "$dir/apt" "$dir/sources"
    touch "$sysroot/complete"
fi
if [ ! -f "$build/build.ninja" ]; then
    printf "[constants]\nsysroot = '%s'\ncpu = '%s'\n" "$sysroot" "$(uname -m)" >"$dir/constants.ini"
    meson setup "$build" "$root" --cross-file "$dir/constants.ini" \
        --cross-file "$root/tools/dev/ports/$port.ini" --werror -Dtests=enabled -Ddebug=false \
        -Doptimization=1
fi
ninja -C "$build" "${PROGRAMS[@]}"
if $with_tests; then
    "test_$port"
fi

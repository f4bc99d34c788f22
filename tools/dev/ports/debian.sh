#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# debian.sh -- builds and tests lockd on another release of Debian.
#
#     tools/dev/ports/debian.sh [--short] RELEASE
#
# RELEASE is a code name: trixie for Debian 13, or sid for the newest libraries.  The script makes
# a minimal system of that release, installs its newest gcc, and runs the README's two commands
# there.  With --short, it only builds without optimization and runs a few tests that depend on
# libraries.  Warnings are errors.
#
# The system and its build stay in build-debian/RELEASE/.  With LOCKD_NO_CACHE, both are made again.
# Exit status 77: this needs root, and a kernel that allows namespaces.
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
# shellcheck source=tools/dev/lib/need.sh
. "$root/tools/dev/lib/need.sh"

# -------------------------------------------------------- within the system

step_install() {
    local gcc
    apt-get -qq update
    gcc=$(apt-cache pkgnames gcc- | grep -xE 'gcc-[0-9]+' | sort -V | tail -n 1)
    need_packages "${BUILD_PACKAGES[@]}" "${QUICK_TEST_PACKAGES[@]}" "$gcc" ${CCACHE_DIR:+ccache}
    ln -sf "/usr/bin/$gcc" /usr/local/bin/cc
    dpkg-query -W -f '${Package} ${Version}\n' "$gcc" python3 lib{sqlite3,ssl,microhttpd}-dev
}

configure() {
    local -a again=()
    [ ! -f build/build.ninja ] || again=(--reconfigure)
    meson setup "${again[@]}" build --werror -Dtests=enabled "$@" >build/setup.log ||
        { cat build/setup.log && return 1; }
}

step_short() {
    configure -Doptimization=0 -Ddebug=false
    meson test -C build --print-errorlogs --timeout-multiplier 20 python-files scrub
    # Meson would first build what other process tests need, such as the simulator.
    meson test -C build --print-errorlogs --no-rebuild process-http process-cert
    echo "the tests with Python, SQLite, libmicrohttpd and OpenSSL pass"
}

step_readme() {
    configure -Doptimization=2 -Ddebug=true
    tools/quickstart.sh </dev/null
    tools/test.sh
}

# --------------------------------------------------------------- outside it

# Becomes a step within the system, which has the tree at /lockd, with a build/ of its own.
# pivot_root instead of chroot, after which tests couldn't create user namespaces.
enter() {
    local step=$1 system=$2/system ccache=
    mount --bind "$system" "$system"
    mkdir -p "$system"/{lockd,ccache} "$2/build" "$root/build"
    mount --bind "$root" "$system/lockd"
    mount --bind "$2/build" "$system/lockd/build"
    mount -t proc proc "$system/proc"
    mount --rbind /dev "$system/dev"
    mount --rbind /sys "$system/sys"
    if command -v ccache >/dev/null && [ -z "${LOCKD_NO_CACHE:-}" ]; then
        ccache=$(ccache --get-config cache_dir)
        mkdir -p "$ccache" && mount --bind "$ccache" "$system/ccache"
    fi
    cp /etc/{hosts,resolv.conf} "$system/etc"
    [ "$step" = install ] || ip link set lo up
    cd "$system"
    pivot_root . mnt
    exec env -i -C /lockd HOME=/root LANG=C.UTF-8 PATH=/usr/local/bin:/usr/sbin:/usr/bin \
        ${ccache:+CCACHE_DIR=/ccache} ${LOCKD_NO_CACHE:+LOCKD_NO_CACHE=1} \
        ${http_proxy:+"http_proxy=$http_proxy"} \
        DEBIAN_SH_CALL=step tools/dev/ports/debian.sh "$step"
}

# The script calls itself.  These aren't options, because they would harm the machine's own system.
case ${DEBIAN_SH_CALL:-} in
enter) enter "$1" "$2" ;;
step) umount --lazy /mnt; "step_$1"; exit ;;
esac

tests=readme
case ${1:-} in
--short) tests=short && shift ;;
-h | --help) sed -n '4,14s/^# \{0,1\}//p' "${BASH_SOURCE[0]}" && exit 0 ;;
esac
if [[ $# -ne 1 || ! $1 =~ ^[a-z]+$ ]]; then
    echo "debian.sh: one release is expected, such as trixie; see --help" >&2
    exit 64
fi
if ! unshare --net --mount true 2>/dev/null; then
    echo "a second system needs root and namespaces"
    exit 77
fi
need_packages mmdebstrap iproute2

dir=$root/build-debian/$1
[ -z "${LOCKD_NO_CACHE:-}" ] || rm -rf "$dir"
if [ ! -d "$dir/system" ]; then
    echo "Making a minimal Debian $1"
    rm -rf "$dir"
    mkdir -p "$dir"
    make_debian "$1" "$dir/system" --include=mount --dpkgopt=force-unsafe-io
fi
export DEBIAN_SH_CALL=enter
unshare --mount "${BASH_SOURCE[0]}" install "$dir"
unshare --mount --net "${BASH_SOURCE[0]}" "$tests" "$dir"

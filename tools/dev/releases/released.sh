#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# released.sh -- builds an old release, or runs its tests, to check what its users were promised.
#
#     tools/dev/releases/released.sh [--measured] [RELEASE]
#     tools/dev/releases/released.sh --tests [RELEASE [PROGRAM]...]
#     tools/dev/releases/released.sh --python RELEASE [--all] [PROGRAM]...
#
# The first form builds lockd and lockctl from a commit or tag of this repository, by default the
# first release, and prints the build's folder.  Sources and build stay in
# build-released/RELEASE/, where a later call finds them.  With --measured, it makes an optimized
# build of lockd and lockbench instead.
#
# The second form runs the release's process tests, or only some programs such as test_lock,
# against today's build (LOCKD_BUILD, or build/); see released.py.  That takes about
# 15 minutes.  The third does the same with the tests of the release's Python package; see
# released_python.py.
#
# The exit status is 77 if the repository lacks the release; the last line says how to get it.
set -uo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
runner="" measured=false
case ${1:-} in
--tests) runner=released.py && shift ;;
--python) runner=released_python.py && shift ;;
--measured) measured=true && shift ;;
esac
release=${1:-c09988a}
old=$root/build-released/$release

case $release in
-h | --help) sed -n '4,21s/^# \{0,1\}//p' "${BASH_SOURCE[0]}" && exit 0 ;;
-* | */*) echo "released.sh: $release is no release; see --help" >&2 && exit 64 ;;
esac

mkdir -p "$old" || exit 1
exec 9>"$old/lock"
flock 9 # Another test may be building it.

if [ ! -f "$old/source/meson.build" ]; then
    if ! git -C "$root" cat-file -e "$release^{commit}" 2>/dev/null; then
        echo "the history lacks release $release: clone the repository, or run git fetch --unshallow"
        exit 77
    fi
    rm -rf "$old/new"
    mkdir "$old/new" &&
        git -C "$root" archive "$release" | tar -x -C "$old/new" &&
        mv "$old/new" "$old/source" || exit 1
fi

if [ -n "$runner" ]; then
    exec 9>&-
    # shellcheck source=tools/dev/lib/built.sh
    . "$root/tools/dev/lib/built.sh"
    exec /usr/bin/python3 -B "$root/tools/dev/releases/$runner" "$old/source" "$build" "${@:2}"
fi

if $measured; then
    # shellcheck source=tools/dev/lib/builds.sh
    . "$root/tools/dev/lib/builds.sh"
    build_measured "$old/measured" "$old/source" >"$old/log" 2>&1 && echo "$old/measured" && exit
    tail -n 20 "$old/log" >&2
    exit 1
fi

# No optimisation: the build takes longer than the tests save.
if { [ -f "$old/build/build.ninja" ] || meson setup "$old/build" "$old/source" --buildtype=plain \
    -Doptimization=0 -Dtests=disabled; } >"$old/log" 2>&1 &&
    ninja -C "$old/build" lockd/lockd tools/lockctl >>"$old/log" 2>&1; then
    echo "$old/build"
else
    tail -n 20 "$old/log" >&2
    exit 1
fi

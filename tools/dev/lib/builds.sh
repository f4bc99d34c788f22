# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
#
# builds.sh -- the builds that tools/test.sh, tools/nightly.sh and others test; they source it.
# The functions are exported, so that `timeout bash -c 'build DIR'` can call them.

# build DIR [OPTION]... configures a folder, which may exist already, and builds everything.
build() {
    local folder=$1
    local -a again=()
    shift
    [ ! -f "$folder/build.ninja" ] || again=(--reconfigure)
    meson setup "${again[@]}" "$folder" -Dtests=enabled "$@" || return
    # Since meson 1.7, `all` lacks what only tests use.
    ninja -C "$folder" all meson-test-prereq || return
    # Tests don't write bytecode, so without this each of their programs would compile the package.
    /usr/bin/python3 -m compileall -q "$folder/libclient/python/lockd"
}

# -g1 is debug information for stack traces only.
build_strict() {
    build "$1" --werror -Dc_args=-g1
}

# With sanitizers, gcc misjudges the two warnings that are off.  UBSan only traps, because its
# library and the data for its messages slow the start of every program.  ASan reports the trap as
# "ILL".
export ASAN_OPTIONS=handle_sigill=1
build_sanitized() {
    local trap=-fsanitize-undefined-trap-on-error
    build "$1" --werror -Db_sanitize=address,undefined -Doptimization=1 -Dc_link_args=$trap \
        "-Dc_args=-g1 -Wno-format-truncation -Wno-nonnull $trap"
}

# build_measured DIR SOURCE builds what tests/bench/pairs.py needs, optimized like the Debian
# packages of that source.  In an existing folder, --buildtype would override -Doptimization.
build_measured() {
    local lto=false
    local -a again=()
    ! grep -qs b_lto=true "$2/tools/packaging/debian/rules" || lto=true
    [ ! -f "$1/build.ninja" ] || again=(--reconfigure)
    meson setup "${again[@]}" "$1" "$2" -Ddebug=false -Doptimization=2 -Db_lto=$lto \
        -Dtests=disabled && ninja -C "$1" lockd/lockd tools/lockbench
}

export -f build build_strict build_sanitized

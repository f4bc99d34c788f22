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
    meson setup "${again[@]}" "$folder" -Dtests=enabled "$@" && ninja -C "$folder"
}

# -g1 is debug information for stack traces only.
build_strict() {
    build "$1" --werror -Dc_args=-g1
}

# With sanitizers, gcc misjudges the two warnings that are off.  UBSan only traps, because the data
# for its messages would double the time in which a program starts.  ASan reports the trap as "ILL".
export ASAN_OPTIONS=handle_sigill=1
build_sanitized() {
    build "$1" --werror -Db_sanitize=address,undefined -Doptimization=1 \
        "-Dc_args=-g1 -Wno-format-truncation -Wno-nonnull -fsanitize-undefined-trap-on-error"
}

# build_measured DIR SOURCE builds what tests/bench/pairs.py needs, alike for every release.
build_measured() {
    { [ -f "$1/build.ninja" ] ||
        meson setup "$1" "$2" --buildtype=plain -Doptimization=2 -Dtests=disabled; } &&
        ninja -C "$1" lockd/lockd tools/lockbench
}

export -f build build_strict build_sanitized

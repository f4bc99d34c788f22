#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# musl_libraries.sh SYSROOT -- builds lockd's libraries for musl, because Debian has none.
#
# ports.sh runs it in a folder with Debian's unpacked sources.  The libraries are for tests only:
# they aren't optimised, and lack features that lockd doesn't use.
set -euxo pipefail

sysroot=$1
export CC=musl-gcc CFLAGS="-O0 -fPIC -isystem $sysroot/include" MAKEFLAGS
MAKEFLAGS=-j$(nproc)

# These headers don't depend on the C library.  lockctl loads libarchive only at run time.
copy_headers() {
    local triplet name
    triplet=$(gcc -print-multiarch)
    mkdir -p "$sysroot/include" "$sysroot/lib/pkgconfig"
    cp -r /usr/include/{linux,asm-generic,"$triplet/asm",ut{hash,list}.h,xxh*.h} \
        /usr/include/{archive{,_entry}.h,lzma{,.h},z{lib,conf}.h} "$sysroot/include"
    for name in libxxhash libarchive liblzma zlib; do
        describe $name "$(pkg-config --modversion $name)" ''
    done
}

describe() {
    printf 'Name: %s\nDescription: %s\nVersion: %s\nLibs: %s\n' "$1" "$1" "$2" "$3" \
        >"$sysroot/lib/pkgconfig/$1.pc"
}

with_configure() {
    ./configure --prefix="$sysroot" --disable-static --disable-dependency-tracking "$@"
    make install
}

with_cmake() {
    cmake -B out -DCMAKE_INSTALL_PREFIX="$sysroot" -DCMAKE_INSTALL_LIBDIR=lib "$@"
    make -C out install
}

build_libev() { with_configure; }
build_libmicrohttpd() { with_configure --disable-{https,curl,doc,examples,nls}; }
build_cmocka() { with_cmake -DWITH_EXAMPLES=OFF; }

build_jansson() {
    with_cmake -DJANSSON_BUILD_SHARED_LIBS=ON -DJANSSON_BUILD_DOCS=OFF -DJANSSON_EXAMPLES=OFF \
        -DJANSSON_WITHOUT_TESTS=ON
}

build_liburing() {
    ./configure --prefix="$sysroot" --cc="$CC $CFLAGS" --cxx=false
    make -C src install includedir="$sysroot/include" libdir="$sysroot/lib" \
        libdevdir="$sysroot/lib"
    describe liburing "$(awk '/^Version:/ { print $2 }' liburing.spec)" -luring
}

build_sqlite3() {
    CC=gcc CFLAGS=-O0 make -f Makefile.linux-gcc TOP=. BCC=gcc sqlite3.c
    # shellcheck disable=SC2086 # These are several words.
    $CC $CFLAGS -DHAVE_FDATASYNC -DHAVE_USLEEP -shared -Wl,-soname,libsqlite3.so \
        -o "$sysroot/lib/libsqlite3.so" sqlite3.c
    cp sqlite3.h "$sysroot/include"
    describe sqlite3 "$(cat VERSION)" -lsqlite3
}

build_openssl() {
    ./Configure --prefix="$sysroot" no-{tests,legacy,engine,async,cmp,cms,ct,dtls,srp,ts}
    make build_generated
    make libcrypto.so libssl.so
    cp -P lib{crypto,ssl}.so* "$sysroot/lib"
    cp -r include/openssl "$sysroot/include"
    describe openssl "$(perl -I. -Mconfigdata -e 'print $config{version}')" '-lssl -lcrypto'
}

# Distributions with musl have argp as a library of its own.  Debian has that code in gnulib.
build_gnulib() {
    usr/share/gnulib/gnulib-tool --create-testdir --dir=out --without-tests argp
    cd out
    ./configure --disable-dependency-tracking
    make -C gllib
    cp gllib/libgnu.a "$sysroot/lib/libargp.a"
    cat config.h gllib/argp.h >"$sysroot/include/argp.h"
}

copy_headers
for name in libev jansson cmocka liburing libmicrohttpd sqlite3 openssl gnulib; do
    if [ ! -e "$name.built" ]; then
        (
            cd "$name"
            "build_$name"
        )
        touch "$name.built"
    fi
done

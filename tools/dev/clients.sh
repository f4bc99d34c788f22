#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# clients.sh -- builds, checks and measures the clients for Go, Java and Node.
#
#     tools/dev/clients.sh [build|lint|unit|bench]...
#
#     build   makes the three packages in clients/ of the build's folder, and installs each of them
#             for its driver from tests/clients/, which the tests of the suite `clients` run
#     lint    gofmt, go vet and staticcheck; Checkstyle with Google's rules, and javac's warnings;
#             ESLint.  The type checkers are part of the build
#     unit    the tests in the packages' own folders
#     bench   lock cycles over one connection, compared with lockbench
#
# The default is the first three.  Build lockd first; LOCKD_BUILD is its folder (default: build).
# Missing Debian packages are installed, and npm fetches TypeScript and ESLint.
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
for step in "$@"; do
    case $step in
    build | lint | unit | bench) ;;
    -h | --help) sed -n '4,16s/^# \{0,1\}//p' "${BASH_SOURCE[0]}" && exit 0 ;;
    *) echo "clients.sh: unknown argument $step; see --help" >&2 && exit 64 ;;
    esac
done
[ $# -gt 0 ] || set -- build lint unit
# shellcheck source=tools/dev/lib/built.sh
. "$root/tools/dev/lib/built.sh"
# shellcheck source=tools/dev/lib/need.sh
. "$root/tools/dev/lib/need.sh"

out=$build/clients
export LOCKD_PROGRAM=$build/lockd/lockd GOFLAGS=-buildvcs=false GOPROXY=off
export GOCACHE=$out/go-cache STATICCHECK_CACHE=$out/go-cache/staticcheck
export MAVEN_OPTS=-XX:TieredStopAtLevel=1

# Maven works offline, with Debian's plugins and libraries.
maven() {
    mvn --offline --quiet --batch-mode "-Dmaven.repo.local=$out/maven" -f "$out/source/java" "$@"
}

# The packages are built from a copy, so that the checkout stays clean.
step_build() {
    mkdir -p "$out"/{source,go,java,node}
    rm -rf "$out"/source/{go,java,node/{src,test,dist}} "$out"/{go,java,node}/*
    tar -C "$root/libclient" -c --exclude=node_modules --exclude=dist --exclude=target \
        go java node | tar -C "$out/source" -x

    tar -C "$out/source" -czf "$out/lockd-go.tar.gz" --transform 's/^go/lockd/' go
    tar -C "$out/go" -xf "$out/lockd-go.tar.gz"
    cp "$root"/tests/clients/go/* "$out/go"
    (cd "$out/go" && go mod edit -replace lockd=./lockd && go build -o driver)

    cp -rsnT /usr/share/maven-repo "$out/maven"
    maven -Dmaven.test.skip install
    cp "$out"/source/java/target/lockd-client-*[0-9].jar /usr/share/java/gson.jar "$out/java"
    javac -Xlint:all -Werror -cp "$out/java/*" -d "$out/java" "$root"/tests/clients/java/*.java

    cd "$out/source/node"
    if ! cmp -s package-lock.json node_modules/installed; then
        npm ci --ignore-scripts --no-audit --no-fund --loglevel error
        cp package-lock.json node_modules/installed
    fi
    npm pack --loglevel error --pack-destination "$out" >/dev/null
    cp "$root"/tests/clients/node/*.js "$out/node"
    npm install --offline --no-audit --no-fund --loglevel error --prefix "$out/node" \
        "$out"/lockd-[0-9]*.tgz >/dev/null
    echo "clients: the packages are in $out"
}

step_lint() {
    local folder findings
    for folder in "$root/libclient/go" "$root/tests/clients/go"; do
        (cd "$folder" && gofmt -d . | (! grep .) && go vet ./... && go-staticcheck ./...)
    done
    (cd "$root/libclient/go" && GOOS=darwin go build ./...) # It has a clock of its own.

    findings=$(checkstyle -c /google_checks.xml "$root"/{libclient/java/src,tests/clients/java})
    if grep '^\[' <<<"$findings"; then
        return 1
    fi
    javac -Xlint:all -Xdoclint:all,-missing -Werror -cp /usr/share/java/gson.jar -d "$out/linted" \
        -sourcepath "$root/libclient/java/src/main/java" \
        "$root"/libclient/java/src/main/java/lockd/{,testing/}*.java

    cp "$root"/tests/clients/node/*.js "$out/source/node/test"
    (cd "$out/source/node" && npm run --silent lint)
    echo "clients: 0 findings"
}

step_unit() {
    (cd "$out/source/go" && go test -count=1 ./...) # Go would cache the result.
    maven test
    (cd "$out/source/node" && npm test --silent)
    echo "clients: the unit tests pass"
}

step_bench() {
    PYTHONPATH=$root/tests/process python3 -B "$root/tests/bench/native_clients.py" \
        "$build/lockd/lockd" "$build/tools/lockctl"
}

need_client_packages
for step in "$@"; do
    ("step_$step")
done

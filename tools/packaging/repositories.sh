#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# repositories.sh DIR NPM_ARCHIVE [GO_MODULE] -- makes the git repositories DIR/lockd-go and
# DIR/lockd-node for `tools/package.sh --clients`.  Go and npm install only a repository's root.
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
out=$1 archive=$2 module=${3:-lockd}
version=$(sed -n 's/^  "version": "\(.*\)",$/\1/p' "$root/libclient/node/package.json")

die() {
    echo "package.sh: $1" >&2
    exit "$2"
}

commit() {
    local git=(env GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1 git -C "$1"
        -c 'user.name=lockd maintainers' -c user.email=maintainers@lockd.example)
    "${git[@]}" init --quiet --initial-branch main
    "${git[@]}" add --all
    "${git[@]}" commit --quiet --message "lockd $version"
    "${git[@]}" tag "v$version"
}

[[ $module =~ ^[a-z0-9][-a-z0-9.]*(/[-A-Za-z0-9_~][-A-Za-z0-9._~]*)*$ ]] ||
    die "a Go module's path has no scheme or user, as in git.example.com/team/lockd-go" 64
for name in lockd-go lockd-node; do
    [ ! -e "$out/$name" ] || die "$out/$name exists; delete it, or choose another folder" 1
done
mkdir -p "$out"
work=$(mktemp -d "$out/work.XXXXXX")
trap 'rm -rf "$work"' EXIT

cp -r "$root/libclient/go" "$work/lockd-go"
sed -i "s|^module lockd\$|module $module|" "$work/lockd-go/go.mod"
find "$work/lockd-go" -name '*.go' -exec \
    sed -i -E "s|^\t\"lockd(/lockdtest)?\"\$|\t\"$module\1\"|" {} +
commit "$work/lockd-go"

# The package is compiled already, so that its installation runs no script and fetches nothing.
mkdir "$work/lockd-node"
tar -C "$work/lockd-node" -xf "$archive" --strip-components 1 --no-same-owner
(cd "$work/lockd-node" && npm pkg delete scripts devDependencies)
commit "$work/lockd-node"

mv "$work"/lockd-{go,node} "$out"
ls -1d "$out"/lockd-{go,node}

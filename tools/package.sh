#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# package.sh -- builds Debian packages from the tree; docs/operating/install.md lists them.
#
#     tools/package.sh [--lint] [DIR]
#     tools/package.sh --clients [--go-module PATH] [DIR]
#     tools/package.sh --version
#
# The packages go to DIR, by default build-packages/.  Their version is that of meson.build if the
# commit has its tag, such as v0.3.0.  Other builds sort between the releases before and after
# them, and later commits after earlier ones.  --version only prints it.
#
# --lint fails if the compiler warns, or if lintian finds an error or a warning.
#
# --clients instead makes a git repository for the Go module and one for the npm package, from
# which projects can install them.  PATH is the module's path where you publish it (default: lockd).
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
# shellcheck source=tools/dev/lib/need.sh
. "$root/tools/dev/lib/need.sh"

die() {
    echo "package.sh: $1" >&2
    exit "${2:-1}"
}

git_here() {
    git -C "$root" -c safe.directory="$root" "$@"
}

# A commit is later than those that it is based on, and so is its date.
version() {
    local release tag between
    release=$(sed -n "s/^ *version: '\([^']*\)'.*/\1/p" "$root/meson.build")
    # An unpacked archive is taken for the release.
    if ! git_here rev-parse --verify --quiet HEAD >/dev/null 2>&1; then
        echo "$release"
        return
    fi
    tag=$(git_here tag --points-at HEAD 'v[0-9]*' | tail -n 1)
    if [ -n "$tag" ] && [ "$tag" != "v$release" ]; then
        die "the commit has the tag $tag, but meson.build has version $release; correct one of them"
    fi
    between=$(TZ=UTC0 git_here log -1 --date=format-local:%Y%m%d%H%M%S --format=%cd.g%h)
    if [ -n "$(git_here status --porcelain)" ]; then
        between+=.changed
    elif [ -n "$tag" ]; then
        echo "$release"
        return
    fi
    if git_here rev-parse --verify --quiet "refs/tags/v$release" >/dev/null; then
        echo "$release+$between" # After the release.
    else
        echo "$release~$between" # Before it.
    fi
}

# The files of the tree, without builds and what git ignores.
list_files() {
    if git_here rev-parse --verify --quiet HEAD >/dev/null 2>&1; then
        git_here ls-files --cached --others --exclude-standard
    else
        (cd "$root" && find . -path './build*' -prune -o -type f -print)
    fi | while read -r file; do
        [ ! -f "$root/$file" ] || echo "$file"
    done
}

clients() {
    local module=lockd
    case ${1:-} in
    --go-module=*) module=${1#*=} && shift ;;
    --go-module) module=${2:-} && shift $(($# > 1 ? 2 : 1)) ;;
    esac
    [[ $# -le 1 && ${1:-} != -* && -n $module ]] ||
        die "--clients takes --go-module PATH, and then one folder; see --help" 64
    command -v npm >/dev/null || need_packages npm || exit 1
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    tar -C "$root/libclient/node" -c --exclude=node_modules --exclude=dist . | tar -C "$work" -x
    (cd "$work" && npm ci --ignore-scripts --no-audit --no-fund --loglevel error &&
        npm pack --loglevel error) >/dev/null
    "$root/tools/packaging/repositories.sh" "${1:-$root/build-packages}" "$work"/*.tgz "$module"
}

lint=false
case ${1:-} in
-h | --help) sed -n '4,17s/^# \{0,1\}//p' "${BASH_SOURCE[0]}" && exit 0 ;;
--version) version && exit 0 ;;
--clients) clients "${@:2}"; exit ;;
--lint) lint=true && shift ;;
-*) die "unknown option $1; see --help" 64 ;;
esac
[ $# -le 1 ] || die "one folder is expected; see --help" 64

need_packages "${BUILD_PACKAGES[@]}" "${PACKAGE_PACKAGES[@]}" || exit 1
version=$(version)
out=${1:-$root/build-packages}
mkdir -p "$out"
out=$(cd "$out" && pwd)
work=$(mktemp -d "$out/work.XXXXXX")
trap 'rm -rf "$work"' EXIT

# Debian's tools want debian/ at the top of the source.
source=$work/lockd-$version
mkdir "$source"
list_files | tar -C "$root" -c -T - | tar -C "$source" -x
cp -a "$source/tools/packaging/debian" "$source/debian"
date=$(git_here log -1 --format=%cD 2>/dev/null || date -R)
cat >"$source/debian/changelog" <<END
lockd ($version) unstable; urgency=medium

  * See /usr/share/doc/lockd/docs/releases.md for what has changed.

 -- lockd maintainers <maintainers@lockd.example>  $date
END

log=$out/build.log
echo "Building lockd $version; see $log"
if ! (cd "$source" && DEB_BUILD_OPTIONS="parallel=$(nproc)" \
    dpkg-buildpackage --build=binary --no-sign) >"$log" 2>&1; then
    tail -n 40 "$log" >&2
    die "the build failed"
fi
rm -f "$out"/*.deb "$out"/*.changes "$out"/*.buildinfo
mv "$work"/*.deb "$work"/*.changes "$work"/*.buildinfo "$out"
if $lint; then
    ! found=$(grep -E '^[^ ]+:[0-9]+:[0-9]+: warning: ' "$log") ||
        die "the compiler warns:"$'\n'"$found"
    # As root, lintian only warns of itself.
    found=$(lintian --allow-root --fail-on error,warning "$out"/*.changes 2>&1) ||
        die "lintian found:"$'\n'"$found"
    echo "lintian finds no error and no warning"
fi
ls -1 "$out"/*.deb

#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# drills.sh -- follows the operators' pages on machines that have systemd and the packages.
#
#     tools/dev/manual/drills.sh PACKAGES [TEXT]
#
# PACKAGES is the folder to which tools/package.sh has written.  With TEXT, only the drills that
# have it in their titles run.  Build first; LOCKD_BUILD is the build's folder (default: build).
# The machines are containers with a minimal Debian, which is kept in build-drills/.
# Exit status 77: this needs root, and a kernel that allows containers.
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
# shellcheck source=tools/dev/lib/need.sh
. "$root/tools/dev/lib/need.sh"
# shellcheck source=tools/dev/lib/built.sh
. "$root/tools/dev/lib/built.sh"

if [[ $# -eq 0 || $1 == -* ]]; then
    sed -n '4,11s/^# \{0,1\}//p' "${BASH_SOURCE[0]}"
    exit
fi
if ! compgen -G "$1/lockd_*.deb" >/dev/null; then
    echo "drills.sh: there are no packages in $1; tools/package.sh builds them" >&2
    exit 64
fi
packages=$(cd "$1" && pwd)
if ! findmnt --types cgroup2 --options rw >/dev/null ||
    ! unshare --net --mount --cgroup --pid --fork true 2>/dev/null; then
    echo "containers need root, namespaces and writable cgroups"
    exit 77
fi
need_packages "${DRILL_PACKAGES[@]}"

# The machines get the packages' dependencies and the pages' tools, and nothing else, so a missing
# dependency fails a drill.  Unlike OpenSSH's server, dropbear doesn't bring procps.
include=$(
    for package in "$packages"/{lockd,lockctl,liblockd0}_*.deb; do
        dpkg-deb --field "$package" Depends | tr , '\n'
    done | awk '$1 !~ /lockd/ { print $1 }' | sort -u | tr '\n' ,
)systemd,dropbear-bin,openssh-client,openssh-sftp-server,sqlite3,jq
image=$root/build-drills/$(cksum <<<"$include" | cut -d ' ' -f 1)
if [ ! -d "$image" ]; then
    echo "Making the machines' image"
    rm -rf "$root/build-drills"
    mkdir "$root/build-drills"
    make_debian bookworm "$image" --include="$include"
fi

export PYTHONPATH=$root/tests/process PYTHONDONTWRITEBYTECODE=1
export LOCKD_PACKAGES=$packages LOCKD_IMAGE=$image
exec unshare --net --mount /usr/bin/python3 "$root/tests/process/drills/main.py" \
    "$build/lockd/lockd" "$build/tools/lockctl" "${@:2}"

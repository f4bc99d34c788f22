# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
#
# built.sh -- sets `build` to the folder of the build that a script measures or tests:
# LOCKD_BUILD, or build/ below `root`.  Scripts of tools/ source it.
#
# shellcheck disable=SC2154 # The script that sources this has set `root`.

# shellcheck disable=SC2034 # The script that sources this reads it.
build=$(cd "${LOCKD_BUILD:-$root/build}" 2>/dev/null && pwd) || {
    echo "${0##*/}: there is no build in ${LOCKD_BUILD:-$root/build}" >&2
    exit 2
}

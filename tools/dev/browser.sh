#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# browser.sh -- looks at the web console, live and in samples, in a headless Chromium.
#
#     tools/dev/browser.sh [DIR]
#
# It checks that each page fits on a phone, that its colours can be read, and that a visitor can
# sign in and use it with a keyboard.  DIR (build-browser/) then has a picture of each page.
# Build first; LOCKD_BUILD is the build's folder (default: build).
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
# shellcheck source=tools/dev/need.sh
. "$root/tools/dev/need.sh"
# shellcheck source=tools/dev/built.sh
. "$root/tools/dev/built.sh"

case ${1:-} in
-*)
    sed -n '4,11s/^# \{0,1\}//p' "${BASH_SOURCE[0]}"
    exit
    ;;
esac
need_packages chromium chromium-driver
dir=${1:-$root/build-browser}
mkdir -p "$dir"
PICTURES=$dir exec /usr/bin/python3 "$root/tests/process/browser/main.py" "$build/lockd/lockd" \
    "$build/tools/lockctl"

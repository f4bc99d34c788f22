#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# bench-table.sh -- measures lockd's throughput and latency on this machine.
#
#     tests/bench/bench-table.sh [LOCKBENCH]
#
# Runs lock, put and get with 1, 64 and 256 clients, workloads that resemble use, and a few others.
# Each point runs REPS times (3) for SECS seconds (10), with a cell of its own.  The points take
# turns, so that changes on the machine affect all of them.  Prints Markdown: a line about the
# machine, and the medians with their extremes.  Files are below DIR (TMPDIR, or /tmp), which
# should be on a real disk.  Nothing else should run meanwhile.
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
lockbench=${1:-$root/build/tools/lockbench}
reps=${REPS:-3}
secs=${SECS:-10}
dir=${DIR:-${TMPDIR:-/tmp}}
points=(
    "lock --clients 1" "lock --clients 64" "lock --clients 256" "handoff --clients 32"
    "put --clients 1" "put --clients 64" "put --clients 256"
    "get --clients 1" "get --clients 64" "get --clients 256"
    "get --clients 64 --level stale" "cached-get" "watch --watchers 1000"
    "put --clients 256 --data varied" "mixed --clients 256 --reads 0 --names 10000 --data varied"
    "lock --clients 256 --fresh file" "elect --clients 256 --value-bytes 100000" "app --clients 256"
)

[ -x "$lockbench" ] || { echo "bench-table.sh: $lockbench is not there; build it first" >&2; exit 1; }
results=$(mktemp)
trap 'rm -f "$results"' EXIT

for ((rep = 1; rep <= reps; rep++)); do
    for point in "${points[@]}"; do
        echo "bench-table.sh: $rep of $reps: $point" >&2
        read -ra arguments <<<"$point"
        printf '%s\t' "$point" >>"$results"
        "$lockbench" "${arguments[@]}" --seconds "$secs" --dir "$dir" --json \
            2>/dev/null >>"$results"
    done
done

cpu=$(sed -n 's/^model name[^:]*: //p' /proc/cpuinfo | head -n 1)
memory=$(awk '/^MemTotal/ { printf "%.0f GiB", $2 / 1048576 }' /proc/meminfo)
disk=$(df --output=fstype "$dir" | tail -n 1)
echo "$("$lockbench" --version), $(date -u +%F): $(nproc) processors (${cpu:-unknown}), $memory," \
    "$(uname -sr), files on $disk; $reps runs of $secs s, values of 256 bytes by default."
echo
python3 - "$results" <<'END_OF_PYTHON'
import json
import re
import statistics
import sys

runs = {}
with open(sys.argv[1], encoding="utf-8") as lines:
    for line in lines:
        point, text = line.split("\t")
        run = json.loads(text)
        workload = re.sub(r" --(clients|watchers) \d+", "", point)
        runs.setdefault((workload, run["clients"]), []).append(run)


def cell(group, member, scale=1.0, digits=0):
    values = sorted(run[member] * scale for run in group if run[member] is not None)
    if not values:
        return "-"
    text = f"{statistics.median(values):,.{digits}f}"
    if len(values) > 1:
        text += f" ({values[0]:,.{digits}f}–{values[-1]:,.{digits}f})"
    return text


print("| workload | clients | ops/s | p50 ms | p99 ms | p99.9 ms | max ms"
      " | server CPU us/op | busiest thread us/op | client CPU us/op | server memory MiB | errors |")
print("|---|---|---|---|---|---|---|---|---|---|---|---|")
for (workload, clients), group in runs.items():
    print(f"| {workload} | {clients} | {cell(group, 'ops_per_s')}"
          f" | {cell(group, 'p50_us', 1e-3, 2)} | {cell(group, 'p99_us', 1e-3, 2)}"
          f" | {cell(group, 'p999_us', 1e-3, 2)} | {cell(group, 'max_us', 1e-3, 1)}"
          f" | {cell(group, 'server_cpu_us_per_op', 1, 1)}"
          f" | {cell(group, 'busiest_cpu_us_per_op', 1, 1)}"
          f" | {cell(group, 'client_cpu_us_per_op', 1, 1)}"
          f" | {cell(group, 'server_rss_kib', 1 / 1024)}"
          f" | {sum(run['errors'] for run in group)} |")
END_OF_PYTHON

#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# chaos.sh -- injects faults of machines, disks and networks into cells of real processes,
# and checks what their clients saw.  Each replica has a network namespace of its own.
#
#     tools/dev/faults/chaos.sh [--workload cell|moves|transfers|languages|soak]
#                               [--steps N | --minutes M] [--seed S]
#
# --help lists all options; docs/internals/testing.md describes the test.  Build first, without
# sanitizers; LOCKD_BUILD is the build's folder (default: build).  Everything runs in
# namespaces that end with the script.  So no process, mount or network interface is left,
# even after Ctrl-C or kill -9.  Exit status 77: this machine can't run the test; the last line
# is the reason.
#
# The script needs nftables, and root or user namespaces.  After a failure it keeps logs, histories
# and stores, and prints the command that repeats the run.  All time limits are generous, so a
# starved machine gives the same verdict, except with --tight.
#
# In every workload (tests/process/chaos/nemesis.py has the faults):
#
#   - No client ends by itself.  A replica does so only after its disk has failed, with status 1 and
#     the cause in its log.  On a read-only disk it must refuse to start.
#   - After the last fault, each cell has a master, every client makes progress, and the replicas
#     reach the same state.  They use their newest certificate, CRL and audit log.
#   - Clients and replicas stop cleanly, and no log shows a failed assertion or diverged states.
#
# Two of the four clients can't connect to a master, so followers must forward them: one asks for
# that, and one uses a port that forwards (tests/process/chaos/gates.py).  The run fails unless both
# have written while no master was within their reach.  Masters ignore them in runs with an even
# seed, and refuse them in the others.
#
# A damaged TLS record ends its connection.  Only with --plain are single messages between replicas
# damaged, repeated and lost.
#
# In the workload `cell`, clients use files, transactions, locks, watches and a file server that
# checks fencing tokens and is killed too.  lockcheck(1) must find no violation in their history.
# With the seeds 1, 4, 7 and so on, the cell also has a read replica.
#
# The workload `moves` runs `lockctl group` in short slices and reads the cells' reports in between,
# so that it can kill masters or lockctl at a chosen phase of a migration.  Its rules:
#
#   - No lock is held twice, and tokens never decrease.  Each holder records the time for which the
#     library called its lock certain.  For a holder that dies, that includes the lock-delay.
#   - No write is lost or executed twice, and no read is stale, not even from a cache.
#   - Healthy holders keep their locks and handles.  No call fails because of a move or a failover.
#   - A watch reports each change once, or a gap.
#   - At the end, no lock, ephemeral node, seal or unfinished move is left.
#   - With --restore, the restored cell has every write that was acknowledged before its backup
#     began, and none that began after the backup ended.  A directory that left after the backup
#     loses nothing, and one that arrived after it is gone.
#
# The rules of the workload `transfers`:
#
#   - Each audit returns the same sum, and each balance matches the account's receipts.
#   - A transfer is executed once in all its cells, or in none.  It creates a numbered receipt in
#     each account, so this is checked even if its client was killed.
#   - No read is stale, and no reservation or decision is left behind.
#   - No call fails, except with an unknown outcome, with the end of its session, or with
#     `overloaded` while a replica lacks space or memory.
#
# In the workload `languages`, clients in C, Python, Go, Java and Node contend for the same locks,
# and write files while they hold them.  The locks keep moving between two cells.  This workload
# injects the same faults as the workload `cell`, and lockcheck(1) checks its history.  Run
# tools/dev/clients.sh build first.
#
# The workload `soak` is `languages` in a single long run, with slower clients and no replacement of
# members.  It also needs python3-kazoo.  Before a release, run it for two hours, which takes about
# 2 GiB of memory:
#
#     tools/dev/faults/chaos.sh --workload soak --minutes 120
#
#   - A shell script under `lockctl lock` contends with the five languages, and two kazoo clients
#     contend for a ZooKeeper lock.  lockcheck(1) checks their calls too.
#   - A visitor reads metrics and the web console.  It never sees a value that no client wrote, or
#     a file that it may not read.
#   - Each client succeeds at least every five minutes.
#   - No fault ends the first replica of each cell, or the first client of each language.  These
#     replicas have no disk faults, and must be masters for part of the time.
#   - From the second quarter of the run to the last, none of these processes grows by more than
#     8 descriptors or 2 MiB (Go: 4 MiB; Java and Node: 8 MiB).  The cells' history of changes has
#     only 1 MiB, so it fills up in the first quarter.  A run of less than 30 minutes prints the
#     table of memory over time, but doesn't judge it.
#
# After a run of `moves` or `transfers` has passed, the test checks its own checker.  It plants a
# violation of each rule in the recorded history, and fails unless the checker finds them all.
set -uo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
# shellcheck source=tools/dev/lib/built.sh
. "$root/tools/dev/lib/built.sh"

skip() {
    echo "skipped: $1"
    exit 77
}

for tool in unshare nsenter prlimit setpriv mount ip tc nft; do
    command -v "$tool" >/dev/null || skip "there is no $tool; see tools/dev/lib/need.sh"
done
apart=(unshare --net --mount --pid --fork --kill-child --mount-proc)
[ "$(id -u)" -eq 0 ] || apart+=(--map-root-user)
"${apart[@]}" sh -c 'mount -t tmpfs none /run && ip netns add far &&
    ip link add near type veth peer name eth0 netns far &&
    tc qdisc add dev near root tbf rate 1mbit burst 16k latency 1s &&
    nft "add table ip t; add chain ip t c { type nat hook prerouting priority 0; };
        add rule ip t c numgen random mod 2 0 dnat to 10.77.0.1"' \
    2>/dev/null || skip "no namespaces with a network of their own here, or no nftables or tc in them"

exec setpriv --pdeathsig KILL "${apart[@]}" /usr/bin/python3 "$root/tests/process/chaos/main.py" \
    "$build/lockd/lockd" "$build/tools/lockctl" "$@"

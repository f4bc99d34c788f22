#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
# job.sh -- for a client that runs a command under its lock: a command that says so.
#
#     python3 tools/conformance -- lockctl lock --lease 2s backup -- sh tools/conformance/job.sh
#
# The client must set LOCKD_TOKEN.  The job ends with its standard input, or when it is killed.

# The process that prints "lost" starts first, because the job may be killed right after "held".
trap '' TERM # A client may send it to all processes of the job.
(
    while kill -0 $$ 2>/dev/null; do sleep 0.1; done
    echo lost
) &
trap - TERM
echo "held $LOCKD_TOKEN"
exec cat

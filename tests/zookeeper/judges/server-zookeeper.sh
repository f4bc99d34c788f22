#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# server-zookeeper.sh -- becomes the server of Debian's ZooKeeper that a zoo.cfg describes.
#
#     server-zookeeper.sh [OPTION OF JAVA]... ZOO_CFG
#
# The JVM is set up to start quickly and stay small.  With JUDGE_MEASURES=1, it has the settings of
# ZooKeeper's own start script instead.
set -eu

options=(-Xmx300m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 '-Dzookeeper.4lw.commands.whitelist=*'
    -Dzookeeper.extendedTypesEnabled=true -Dznode.container.checkIntervalMs=1000)
[ -z "${JUDGE_MEASURES:-}" ] || options=(-Xmx1000m)
for word; do
    [[ $word != -D* ]] || options+=("$word")
done
exec /usr/bin/java "${options[@]}" -Dzookeeper.admin.enableServer=false \
    -cp /usr/share/java/zookeeper.jar org.apache.zookeeper.server.quorum.QuorumPeerMain "${!#}" \
    >>"$JUDGE_LOGS/server.log" 2>&1

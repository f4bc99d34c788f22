#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# server-lockd.sh -- becomes the replica of lockd that a zoo.cfg describes.
#
#     server-lockd.sh [OPTION OF JAVA]... ZOO_CFG
#
# It reads clientPort, dataDir with its file myid, the server.N lines of an ensemble, and the option
# that names the super user.  The first start creates the store, and later ones continue with it.
# LOCKD_BUILD is the build's folder, and the log goes to the folder JUDGE_LOGS.
#
# All times and limits are the defaults, unless JUDGE_LEASE_MS sets the master's lease.
set -eu

settings=${JUDGE_LEASE_MS:+"\"master_lease_ms\": $JUDGE_LEASE_MS,"}

super=
for word; do
    [[ $word != -D*.superDigest=* ]] || super=", \"super_digest\": \"${word#*=}\""
done

peers=
while IFS='=' read -r key value; do
    case $key in
    clientPort) port=$value ;;
    dataDir) data=$value ;;
    server.*)
        IFS=: read -r _ peer_port _ <<<"$value"
        peers+="${peers:+, }\"${key#server.}\": \"127.0.0.1:$peer_port\""
        ;;
    esac
done <"${!#}"

# A zoo.cfg has no ports to spare, so the other listeners get an address of their own.
host=127.1.$((port / 256)).$((port % 256))
replica=1
if [ -n "$peers" ]; then
    replica=$(<"$data/myid")
else
    peers="\"1\": \"$host:7500\""
fi

cat >"$data/lockd.conf" <<END
{
  "cell": "judged",
  "replica": $replica,
  "data_dir": "$data/lockd",
  "listen": "$host:7400",
  "local_socket": "",
  "peers": {$peers},
  $settings
  "zookeeper": {"listen": "127.0.0.1:$port", "all_words": true$super}
}
END

exec >>"$JUDGE_LOGS/server-$port.log" 2>&1
[ -d "$data/lockd" ] || "$LOCKD_BUILD/lockd/lockd" init --config "$data/lockd.conf"
exec "$LOCKD_BUILD/lockd/lockd" --config "$data/lockd.conf"

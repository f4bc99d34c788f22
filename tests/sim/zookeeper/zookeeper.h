/* SPDX-License-Identifier: Apache-2.0
 *
 * zookeeper.h -- simulates one cell with clients of ZooKeeper's protocol.
 *
 * The checks follow the rules in docs/internals/zookeeper.md:
 *
 *     zk-order     Replies come in the order of the requests, and show the state at their zxid.
 *                  A connection's writes take effect in their order, without a gap.
 *     zk-sync      The reply to a sync shows every change that any reply had shown before it.
 *     zk-watch     An event follows the reply that set its watch, and precedes every reply that
 *                  shows its change, also after a reconnection.
 *     zk-moved     No write takes effect after a later connection of its session was accepted.
 *     zk-lease     A session lives for two thirds of its timeout after each reply.
 *     zk-lock      The lock recipe never has two holders, and leaves no znode behind.
 *     zk-expiry    Only a session that has ended is reported as expired.  None is substituted.
 *     zk-multi     A multi takes effect as a whole, or leaves no trace.
 *     zk-acl       A read succeeds exactly if the ACL at its zxid admits the client.
 *     zk-import    An import yields its source, whatever arrives late, and admits no session.
 *     zk-restore   A restored cell has higher zxids, and opens no session while locks are closed.
 *     flood        A native client's puts take effect in their order, unless they are refused.
 *     liveness     After the faults, each client gets the lock and keeps its connection.  In the
 *                  end the master has no session, request or watch left.
 *
 * Not simulated: forwarding, persistent watches, wild clocks and changes of the members.
 */
#ifndef TESTS_SIM_ZOOKEEPER_ZOOKEEPER_H
#define TESTS_SIM_ZOOKEEPER_ZOOKEEPER_H

#include "tests/sim/world/run.h"

void zoo_run_seed(uint64_t seed, const struct run_options *options, struct run_result *ret_result);

#endif

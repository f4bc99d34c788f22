/* SPDX-License-Identifier: Apache-2.0
 *
 * zk_loops.h -- zkbench's closed loops: a client begins its next operation when its previous
 * one finishes.  An `operation` sends the first request, and the last completion calls
 * finish().
 */
#ifndef TESTS_PEERS_ZK_LOOPS_H
#define TESTS_PEERS_ZK_LOOPS_H

#include "tests/peers/zk_sessions.h"

#include <stdbool.h>

extern bool prints_latency;

/* Completes `count` operations.  If that is `client_count`, each client completes one. */
void run_loops(void (*operation)(struct client *c), long count);

/* Returns operations per second, or with `prints_latency` the median in microseconds. */
double measure_loops(void (*operation)(struct client *c), double warm_up_ms, long seconds);

/* Records the time since the client's operation began. */
void record_latency(const struct client *c);

/* Ends the operation of the client `context`.  Exits unless `rc` is ZOK. */
void finish(int rc, const void *context);

#endif

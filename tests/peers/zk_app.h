/* SPDX-License-Identifier: Apache-2.0
 *
 * zk_app.h -- the mixed workload of `lockbench app` for ZooKeeper.  README.md defines it.
 */
#ifndef TESTS_PEERS_ZK_APP_H
#define TESTS_PEERS_ZK_APP_H

/* Creates the workload's znodes, measures it with the open clients, and deletes the znodes.
 * Returns operations per second.  Exits if an operation fails or an event doesn't arrive. */
double app_measure(double warm_up_ms, long seconds);

#endif

/* SPDX-License-Identifier: Apache-2.0
 *
 * monitor.h -- reads a replica between turns, as its metrics, its console and ZooKeeper's
 * four-letter words do.
 *
 * These reports must work in every state of a replica, such as in the middle of a failover or of
 * a move.  Each must agree with a second way to get the same figure, or the check `report` fails.
 * The world itself isn't changed.
 */
#ifndef TESTS_SIM_CHECKS_MONITOR_H
#define TESTS_SIM_CHECKS_MONITOR_H

#include "tests/sim/cell/replica.h"

void monitor_check(struct world *w, const struct replica *r);

#endif

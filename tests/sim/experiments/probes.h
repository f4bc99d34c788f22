/* SPDX-License-Identifier: Apache-2.0
 *
 * probes.h -- clients that measure latency.
 *
 * A probe repeats one operation and always sends it to the current master.  It has a site,
 * whose distance to the master is part of the latency.  Times are those of the true clock.
 */
#ifndef TESTS_SIM_EXPERIMENTS_PROBES_H
#define TESTS_SIM_EXPERIMENTS_PROBES_H

#include "lockd/core/service.h"
#include "tests/sim/cell/replica.h"

/* The first number of their connections.  Those of the operator and of agents are higher. */
#define PROBES_FIRST (UINT64_C(1) << 39)

enum probe_kind {
    PROBE_PUT,
    PROBE_LOCK, /* From one holder's release of a shared lock to the next one's grant. */
    PROBE_GET,  /* Linearizable. */
    PROBE_KINDS
};

struct probes_result {
    uint32_t count;
    uint64_t median_us, worst_us;
};

/* Count, median and maximum of these times.  Sorts them. */
struct probes_result probes_sum_up(uint64_t *us, uint32_t count);

void probes_start(struct world *w);
void probes_stop(struct world *w);

/* Adds a client at the site of a replica, `local_us` away from it.  After each answer it waits,
 * or holds its lock, for `think_us`. */
void probes_add(struct world *w, enum probe_kind kind, uint32_t site, uint64_t local_us,
                uint64_t think_us);

/* The replica that serves as master at this moment, or NULL.  (replica_master() returns the one
 * that did after its last turn.) */
const struct replica *probes_master(struct world *w);

/* Discards all measurements and starts again. */
void probes_begin(struct world *w);
struct probes_result probes_result(struct world *w, enum probe_kind kind);

void probes_reply(struct world *w, const struct replica *r, const struct service_reply *reply);

#endif

/* SPDX-License-Identifier: Apache-2.0
 *
 * latency_cell.h -- measures latencies in a cell without faults.
 *
 * Links and disks have constant delays.
 */
#ifndef TESTS_SIM_EXPERIMENTS_LATENCY_CELL_H
#define TESTS_SIM_EXPERIMENTS_LATENCY_CELL_H

#include "tests/sim/experiments/probes.h"
#include "tests/sim/world/run.h"

struct calm {
    const char *name;
    uint64_t seed; /* Decides when replicas begin elections. */
    uint32_t replicas;
    const uint32_t (*round_trip_ms)[PLAN_FOUNDERS_MAX]; /* Between any two replicas. */
    uint32_t sync_us;
    uint64_t log_bytes;         /* As in plan.h. */
    uint32_t master;            /* Index of the first master. */
    uint32_t clients;           /* Index of the replica at whose site the clients are. */
    uint32_t puts, gets, locks; /* Number of clients of each kind. */
    uint32_t think_us;          /* Between two operations, or while holding a lock. */
};

struct calm_result {
    struct probes_result of[PROBE_KINDS];
    uint32_t masters; /* Number of times that the master changed. */
};

/* Starts the cell and its clients, then calls `live`.  False: a check failed, and the failure
 * was printed. */
bool calm_run(const struct calm *calm, bool tracing,
              void (*live)(struct world *w, void *context), void *context);

/* Runs the world for `ms`. */
void calm_run_for(struct world *w, uint32_t ms);

/* The latencies since probes_begin().  Doesn't set `masters`. */
void calm_results(struct world *w, struct calm_result *ret_result);

/* Runs the world for `ms`, and returns the latencies of this time. */
void calm_measure(struct world *w, uint32_t ms, struct calm_result *ret_result);

#endif

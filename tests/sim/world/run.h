/* SPDX-License-Identifier: Apache-2.0
 *
 * run.h -- runs the world of a seed and returns the verdict.
 *
 * A world has three phases:
 *
 *     founding and faults   Safety: every step is checked.
 *     no more faults, or    Liveness: within time limits a master serves, every op
 *     only in a minority    ends, no session is lost, and all healthy replicas
 *                           reach the same slot with the same state.
 *     the end               The clients' history is checked against the final log.
 *
 * In a third of the seeds the faults never end, and the second phase is left out.
 */
#ifndef TESTS_SIM_WORLD_RUN_H
#define TESTS_SIM_WORLD_RUN_H

#include "tests/sim/checks/blind_check.h"
#include "tests/sim/checks/call_table.h"
#include "tests/sim/world/sometimes.h"
#include "tests/sim/world/world.h"

struct run_options {
    uint32_t seconds; /* Virtual seconds of the first two phases. */
    enum plan_profile profile;
    bool full; /* Use real stores. */
    bool group; /* Simulate a group of cells. */
    bool disasters; /* With `group`: simulate recoveries instead of clients. */
    bool zookeeper; /* Simulate ZooKeeper's clients. */
    uint32_t piles_percent; /* Not 0: end piles of this share of their usual size. */
    bool floods;            /* Flood replicas that have little memory. */
    bool tracing;
    bool blind; /* Run the blind check (blind_check.h) in every seed, not in one of
                   BLIND_ONE_IN. */
};

struct run_result {
    bool good;
    char check[32];               /* The name of the check that failed. */
    char text[WORLD_FAILURE_MAX]; /* How it failed. */
    char plan[768];
    uint64_t trace_hash;
    uint64_t virtual_us;
    uint64_t events;
    uint64_t slots;
    uint32_t ops, answered, failed, unknown;
    uint32_t masters; /* Masterships whose first entry was applied. */
    uint32_t sometimes[SOMETIMES_COUNT];
    struct check_blind_counts blind;
    uint32_t table[TABLE_CELLS];
};

void run_seed(uint64_t seed, const struct run_options *options, struct run_result *ret_result);

/* ----------------------------------------------------- worlds with a script */

struct play {
    void (*set)(struct world *w, void *context);  /* Sets w->plan, before the parts start. */
    void (*live)(struct world *w, void *context); /* Runs the world; a failed check ends it. */
    void *context;
};

void run_world(uint64_t seed, bool tracing, const struct play *play,
               struct run_result *ret_result);

/* Runs events until `holds` returns true.  Fails after `within_s` virtual seconds; `what`
 * then says what is wrong. */
void run_until(struct world *w, bool (*holds)(struct world *w), uint32_t within_s,
               const char *what);

/* Ends a world without faults: the clients start no more calls, all calls and sessions must
 * end, and the replicas' states and the clients' history are checked. */
void run_conclude(struct world *w);

#endif

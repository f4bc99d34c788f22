/* SPDX-License-Identifier: Apache-2.0
 *
 * Cuts links of a working cell for good, in all possible combinations.
 *
 * A link is one direction between two replicas.  If a majority is still fully connected, in
 * both directions, the cell must soon have a master that makes progress and stays master.
 * Otherwise only the safety checks must pass.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/sim/cell/net.h"
#include "tests/sim/checks/audit.h"
#include "tests/sim/clients/workload.h"
#include "tests/sim/experiments/sweep.h"
#include "tests/sim/faults/nemesis.h"

enum {
    SMALL = 3,
    SMALL_GRAPHS = 64, /* All of them: 2 to the power of 6 links. */
    SMALL_SEEDS = 6,   /* Runs of each small graph.  The master differs between seeds. */
    LARGE = 5,
    LARGE_GRAPHS = 400, /* A random selection of 2 to the power of 20. */
    MASTER_WITHIN_S = 10,
    STEADY_MS = 500,
    SETTLED_MS = 2 * PLAN_LEASE_MS + 500, /* Two leases and an election. */
    STAYS_MS = 10000,
    STEP_MS = 10,
    PROGRESS_MS = 2500, /* The master must choose a value at least this often. */
    OPS_AT_LEAST = 5,
    OPS_WITHIN_S = 30,
};

struct graph {
    uint32_t replicas;
    uint32_t links; /* Bit set of the links that are up; see is_up(). */
    uint64_t seed;
};

/* Numbers begin at 1.  First come the small graphs, all of them for each seed, then the large
 * ones. */
static struct graph graph_at(uint64_t number)
{
    const uint64_t at = number - 1;
    if (at < SMALL_GRAPHS * SMALL_SEEDS) {
        return (struct graph){.replicas = SMALL,
                              .links = (uint32_t)(at % SMALL_GRAPHS),
                              .seed = 1 + at / SMALL_GRAPHS};
    }
    struct rng rng = {.state = number};
    rng.state = rng_next(&rng);
    /* The union of two random sets: three quarters of the links are up. */
    const uint64_t links = rng_next(&rng) | rng_next(&rng);
    return (struct graph){
        .replicas = LARGE, .links = (uint32_t)(links >> 20 & 0xfffff), .seed = number};
}

/* Links are numbered by `from`, then by `to`. */
static bool is_up(const struct graph *g, uint32_t from, uint32_t to)
{
    const uint32_t link = from * (g->replicas - 1) + (to < from ? to : to - 1);
    return (g->links >> link & 1) != 0;
}

static bool all_connected(const struct graph *g, uint32_t set)
{
    for (uint32_t a = 0; a < g->replicas; a++) {
        for (uint32_t b = 0; b < g->replicas; b++) {
            if (a != b && (set >> a & 1) != 0 && (set >> b & 1) != 0 && !is_up(g, a, b)) {
                return false;
            }
        }
    }
    return true;
}

static bool majority_connected(const struct graph *g)
{
    for (uint32_t set = 0; set < 1U << g->replicas; set++) {
        if ((uint32_t)__builtin_popcount(set) > g->replicas / 2 && all_connected(g, set)) {
            return true;
        }
    }
    return false;
}

static void describe(const struct graph *g, char *text, size_t size)
{
    size_t length = (size_t)snprintf(text, size, "%u replicas, %s:", g->replicas,
                                     majority_connected(g) ? "a majority is connected"
                                                           : "no majority is connected");
    for (uint32_t from = 0; from < g->replicas; from++) {
        for (uint32_t to = 0; to < g->replicas && length < size; to++) {
            if (from != to && is_up(g, from, to)) {
                length +=
                    (size_t)snprintf(text + length, size - length, " %u>%u", from + 1, to + 1);
            }
        }
    }
}

/* ----------------------------------------------------------------------- life */

static void set(struct world *w, void *context)
{
    const struct graph *g = context;
    plan_draw(&w->plan, &w->chance, PROFILE_CALM);
    w->plan.founders = w->plan.replicas = g->replicas;
    w->plan.delay_us_min = 100;
    w->plan.delay_us_max = 3000;
    w->plan.sync_us_min = 100;
    w->plan.sync_us_max = 1000;
    w->plan.timeout_us = (uint32_t)WORLD_SECOND;
    w->plan.think_us_max = 200 * WORLD_MS;
    for (uint32_t i = 0; i < PLAN_FOUNDERS_MAX; i++) { /* Any replica may start first. */
        w->plan.start_us[i] = rng_below(&w->chance, 20 * WORLD_MS);
    }
}

static bool serves(struct world *w)
{
    return replica_master(w) != NULL;
}

static bool clients_work(struct world *w)
{
    return workload_done_since_heal(w) >= OPS_AT_LEAST;
}

static void run_for(struct world *w, uint32_t ms)
{
    const uint64_t until_us = w->now_us + ms * WORLD_MS;
    while (world_step(w, until_us)) {
        audit_step(w);
    }
}

static void cut(struct world *w, const struct graph *g)
{
    for (uint32_t from = 0; from < g->replicas; from++) {
        for (uint32_t to = 0; to < g->replicas; to++) {
            if (from != to && !is_up(g, from, to)) {
                w->net->links[from][to].cut = true;
                net_reset(w, from, to);
            }
        }
    }
}

/* The master must not change for a while, and must make progress. */
static void check_master_stays(struct world *w)
{
    const uint64_t until_us = w->now_us + STAYS_MS * WORLD_MS;
    const struct replica *master = replica_master(w);
    const uint64_t epoch = master == NULL ? 0 : master->status.epoch;
    /* A write may wait until the cache leases of clients have ended. */
    const uint64_t progress_us = (PROGRESS_MS + w->plan.cache_lease_ms) * WORLD_MS;
    paxos_slot last = audit_last(w);
    uint64_t since_us = w->now_us;
    while (w->now_us < until_us) {
        const struct replica *now = replica_master(w);
        if (now == NULL || now != master || now->status.epoch != epoch) {
            world_fail(w, "liveness", "a majority is connected, but %s",
                       now == NULL ? "no master serves" : "the master has changed");
        }
        if (audit_last(w) > last) {
            last = audit_last(w);
            since_us = w->now_us;
        } else if (w->now_us - since_us > progress_us) {
            world_fail(w, "liveness", "replica %u serves, but makes no progress",
                       now->index + 1);
        }
        run_for(w, STEP_MS);
    }
}

static void live(struct world *w, void *context)
{
    const struct graph *g = context;
    run_until(w, serves, MASTER_WITHIN_S, "no master serves");
    run_for(w, STEADY_MS);
    cut(w, g);
    if (w->tracing) {
        world_trace(w, 0, "graph", "links are cut from now on");
    }
    run_for(w, SETTLED_MS);
    if (majority_connected(g)) {
        check_master_stays(w);
    } else {
        run_for(w, STAYS_MS / 2);
    }
    nemesis_end(w);
    run_until(w, serves, MASTER_WITHIN_S, "no master serves");
    run_until(w, clients_work, OPS_WITHIN_S, "clients get nothing done");
    run_conclude(w);
}

/* ------------------------------------------------------------------- the pool */

/* Only every `sample`-th graph is run, from `offset` on.  Workers inherit both by fork(). */
static uint64_t sample = 1, offset;

static struct graph graph_of(uint64_t number)
{
    return graph_at((number - 1) * sample + offset + 1);
}

static void play_number(uint64_t number, const struct run_options *options,
                        struct run_result *ret_result)
{
    struct graph graph = graph_of(number);
    const struct play play = {.set = set, .live = live, .context = &graph};
    run_world(graph.seed, options->tracing, &play, ret_result);
    describe(&graph, ret_result->plan, sizeof ret_result->plan);
}

static void replay_number(uint64_t number, char *text, size_t size)
{
    snprintf(text, size, "--digraphs --point %" PRIu64, (number - 1) * sample + offset + 1);
}

static void print_totals(const struct pool_options *pool, const struct pool_result *result)
{
    uint64_t connected = 0;
    for (uint64_t number = pool->first; number <= pool->last; number++) {
        const struct graph graph = graph_of(number);
        connected += majority_connected(&graph);
    }
    printf("%" PRIu64 " runs, in %" PRIu64 " of which a majority can talk, %" PRIu64
           " failed; %.1f virtual hours in %.1f s\n",
           result->seeds, connected, result->failures, (double)result->virtual_us / 3.6e9,
           result->seconds);
}

int digraphs_run(const struct sweep_options *options)
{
    const uint64_t all = SMALL_GRAPHS * SMALL_SEEDS + LARGE_GRAPHS;
    struct pool_options pool = options->pool;
    sample = options->one ? 1 : options->sample;
    offset = options->one ? options->point - 1 : options->offset % sample;
    pool.first = 1;
    pool.last = options->one ? 1 : (all - offset + sample - 1) / sample;
    pool.play = play_number;
    pool.replay = replay_number;
    struct pool_result result;
    pool_run(&pool, &result);
    if (!options->quiet) {
        print_totals(&pool, &result);
    }
    return result.failures == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/world/cases.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/sim/experiments/sweep.h"

/* Few seeds: CI runs locksim itself on thousands. */
static const struct {
    const char *name;
    uint64_t first, last;
    uint32_t seconds;
    enum plan_profile profile;
} seed_cases[] = {
    {"20 seeds without faults", 1, 20, 30, PROFILE_CALM},
    {"100 seeds that each lose another reply to a session", 1, 100, 20, PROFILE_LOSE},
    {"60 seeds with faults", 1001, 1060, 60, PROFILE_SWARM},
    {"5 long seeds with faults", 2001, 2005, 300, PROFILE_SWARM},
    {"a new watch set together with resumed ones gets no old events", 22, 22, 60,
     PROFILE_SWARM},
    {"the connection breaks between two events of one revision", 2, 2, 60, PROFILE_SWARM},
    {"a session closes while calls of its handles wait", 1934, 1934, 60, PROFILE_SWARM},
    {"a resumed watch gets more than 1,024 events and no gap", 2257, 2257, 60, PROFILE_SWARM},
    {"a retried proclaim doesn't overwrite the next leader's value", 20682, 20682, 60,
     PROFILE_SWARM},
    {"an election's access lists change between the grant and the leader's first write", 3095,
     3095, 60, PROFILE_SWARM},
    {"a refused release is retried although its program has given up the lock", 1229, 1229, 60,
     PROFILE_SWARM},
};

/* Every `sample`-th of the exhaustive runs.  Scenario 0: all scenarios. */
static const struct {
    const char *name;
    int (*run)(const struct sweep_options *options);
    uint64_t sample;
    uint32_t scenario;
} exhaustive_cases[] = {
    {"a process dies at every 80th point", sweep_run, 80, 0},
    {"every 10th message is lost", oneloss_run, 10, 0},
    {"every 32nd graph of links between replicas", digraphs_run, 32, 0},
    {"an acquire that the cell ends returns a timeout", oneloss_run, 1, 13},
};

/* With real stores. */
static const struct {
    const char *name;
    uint64_t first, last;
} full_cases[] = {
    {"5 seeds with faults and real stores", 1, 5},
    {"a start doesn't checkpoint a WAL that was never synced", 1000839, 1000839},
    {"a start doesn't checkpoint a WAL that was never synced, with wild clocks", 1001079,
     1001079},
    {"a torn frame header in the WAL doesn't count as a transaction", 1001462, 1001462},
};

enum {
    SEED_CASES = sizeof seed_cases / sizeof *seed_cases,
    FULL_CASES = sizeof full_cases / sizeof *full_cases,
    EXHAUSTIVE_CASES = sizeof exhaustive_cases / sizeof *exhaustive_cases,
    REPEATED_SEEDS = 5,
};

static bool report(unsigned *count, bool good, const char *name)
{
    printf("%sok %u - %s\n", good ? "" : "not ", ++*count, name);
    fflush(stdout);
    return good;
}

static bool run_seeds(const struct pool_options *options, size_t i)
{
    struct pool_options pool = *options;
    pool.run = (struct run_options){
        .seconds = seed_cases[i].seconds, .profile = seed_cases[i].profile, .blind = true};
    pool.first = seed_cases[i].first;
    pool.last = seed_cases[i].last;
    pool.keep_going = true;
    struct pool_result result;
    pool_run(&pool, &result);
    return pool_good(&result);
}

static bool run_full(const struct pool_options *options, size_t i)
{
    struct pool_options pool = *options;
    pool.run = (struct run_options){.seconds = 60, .full = true};
    pool.first = full_cases[i].first;
    pool.last = full_cases[i].last;
    pool.keep_going = true;
    struct pool_result result;
    pool_run(&pool, &result);
    return pool_good(&result);
}

static bool run_exhaustive(const struct pool_options *options, size_t i)
{
    struct sweep_options sweep = {.pool = *options,
                                  .sample = exhaustive_cases[i].sample,
                                  .scenario = exhaustive_cases[i].scenario,
                                  .quiet = true};
    sweep.pool.keep_going = true;
    return exhaustive_cases[i].run(&sweep) == EXIT_SUCCESS;
}

static bool seeds_are_repeatable(bool full)
{
    const struct run_options options = {.seconds = 60, .full = full};
    for (uint64_t seed = 1; seed <= REPEATED_SEEDS; seed++) {
        struct run_result first, second;
        run_seed(seed, &options, &first);
        run_seed(seed, &options, &second);
        if (!first.good || !second.good || first.trace_hash != second.trace_hash) {
            printf("# seed %" PRIu64 ": %016" PRIx64 ", then %016" PRIx64 "\n", seed,
                   first.trace_hash, second.trace_hash);
            return false;
        }
    }
    return true;
}

static bool run_zookeeper(const struct pool_options *options, enum plan_profile profile,
                          uint64_t seeds)
{
    struct pool_options pool = *options;
    pool.run = (struct run_options){.seconds = 60, .profile = profile, .zookeeper = true};
    pool.first = 1;
    pool.last = seeds;
    pool.keep_going = true;
    struct pool_result result;
    pool_run(&pool, &result);
    return pool_good(&result);
}

int cases_run(const struct pool_options *options)
{
    unsigned count = 0;
    bool good = true;
    if (options->run.zookeeper) {
        printf("1..2\n");
        good &= report(&count, run_zookeeper(options, PROFILE_CALM, /* seeds= */ 5),
                       "ZooKeeper's clients lose no connection in 5 seeds without faults");
        good &= report(&count, run_zookeeper(options, PROFILE_SWARM, /* seeds= */ 40),
                       "40 seeds with ZooKeeper's clients and faults");
        return good ? EXIT_SUCCESS : EXIT_FAILURE;
    }
    printf("1..%d\n", SEED_CASES + EXHAUSTIVE_CASES + FULL_CASES + 2);
    for (size_t i = 0; i < SEED_CASES; i++) {
        good &= report(&count, run_seeds(options, i), seed_cases[i].name);
    }
    for (size_t i = 0; i < EXHAUSTIVE_CASES; i++) {
        good &= report(&count, run_exhaustive(options, i), exhaustive_cases[i].name);
    }
    for (size_t i = 0; i < FULL_CASES; i++) {
        good &= report(&count, run_full(options, i), full_cases[i].name);
    }
    good &= report(&count, seeds_are_repeatable(/* full= */ false),
                   "the same seed gives the same trace");
    good &= report(&count, seeds_are_repeatable(/* full= */ true),
                   "the same seed gives the same trace with real stores");
    return good ? EXIT_SUCCESS : EXIT_FAILURE;
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/experiments/latencies.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/sim/cell/net.h"
#include "tests/sim/experiments/latency_cell.h"

enum {
    CLIENTS = 3, /* Of each kind. */
    SYNC_US = 1000,
    MEASURE_MS = 3000,
};

typedef uint32_t distances[PLAN_FOUNDERS_MAX][PLAN_FOUNDERS_MAX]; /* Round trips in ms. */

/* Upper bounds. */
struct bounds {
    uint64_t median_us, worst_us;
};

static bool print_latency(const struct probes_result *result, struct bounds bounds)
{
    const bool good = result->count > 0 && result->median_us <= bounds.median_us &&
                      result->worst_us <= bounds.worst_us;
    printf(" %.1f, %.1f%s |", (double)result->median_us / 1000, (double)result->worst_us / 1000,
           good ? "" : " TOO LONG");
    return good;
}

static struct bounds bounds_half_above(const struct probes_result *result)
{
    return (struct bounds){result->median_us * 3 / 2, result->worst_us * 3 / 2};
}

/* ------------------------------------------------------------------ wide area */

enum {
    WIDE_THINK_US = 7000,
    SITE_US = 200,       /* A client's round trip to the replica at its own site. */
    ALLOWANCE_US = 5000, /* For a sync that may wait for an earlier one.  A read may wait as
                          * long until its round begins. */
};

static const distances three = {{0, 10, 80}, {10, 0, 75}, {80, 75, 0}};
static const distances five = {{0, 10, 20, 40, 80},
                               {10, 0, 15, 45, 80},
                               {20, 15, 0, 30, 70},
                               {40, 45, 30, 0, 50},
                               {80, 80, 70, 50, 0}};

/* The time until replies of a majority, which includes the master itself, have arrived. */
static uint64_t majority_ms(const struct calm *calm)
{
    uint64_t us[PLAN_FOUNDERS_MAX];
    for (uint32_t i = 0; i < calm->replicas; i++) {
        us[i] = calm->round_trip_ms[calm->master][i] * WORLD_MS;
    }
    return probes_sum_up(us, calm->replicas).median_us / WORLD_MS;
}

static void measure(struct world *w, void *context)
{
    calm_measure(w, MEASURE_MS, context);
}

static bool print_wide(const struct calm *calm, bool tracing)
{
    struct calm_result result;
    if (!calm_run(calm, tracing, measure, &result)) {
        return false;
    }
    const uint32_t client_ms = calm->round_trip_ms[calm->clients][calm->master];
    const uint64_t most_us =
        (majority_ms(calm) + client_ms) * WORLD_MS + SITE_US + ALLOWANCE_US;
    printf("| %u | %c | %c | %" PRIu64 " + %u |", calm->replicas, 'A' + calm->master,
           'A' + calm->clients, majority_ms(calm), client_ms);
    bool good = result.masters == 0;
    for (uint32_t kind = 0; kind < PROBE_KINDS; kind++) {
        good &= print_latency(&result.of[kind], (struct bounds){most_us, most_us});
    }
    printf("%s\n", result.masters == 0 ? "" : " THE MASTER CHANGED");
    return good;
}

static void print_distances(const char *name, const distances of, uint32_t count)
{
    printf("%s:", name);
    for (uint32_t a = 0; a < count; a++) {
        for (uint32_t b = a + 1; b < count; b++) {
            printf(" %c-%c %u", 'A' + a, 'A' + b, of[a][b]);
        }
    }
    printf("\n");
}

/* Measures with the master and the clients each at the first site and at the last. */
static bool run_wide(bool tracing)
{
    bool good = true;
    printf("Wide area.  Round trips in ms between sites:\n\n");
    print_distances("3 replicas", three, 3);
    print_distances("5 replicas", five, 5);
    printf("\n| replicas | master at | clients at | majority + client | put: median, worst | "
           "hand-off | get |\n|---|---|---|---|---|---|---|\n");
    for (uint32_t i = 0; i < 8; i++) {
        const uint32_t replicas = i < 4 ? 3 : 5;
        const struct calm calm = {.name = "wide area",
                                  .seed = 1,
                                  .replicas = replicas,
                                  .round_trip_ms = i < 4 ? three : five,
                                  .sync_us = SYNC_US,
                                  .master = (i & 2) == 0 ? 0 : replicas - 1,
                                  .clients = (i & 1) == 0 ? 0 : replicas - 1,
                                  .puts = CLIENTS,
                                  .locks = CLIENTS,
                                  .gets = CLIENTS,
                                  .think_us = WIDE_THINK_US};
        good &= print_wide(&calm, tracing);
    }
    return good;
}

/* ------------------------------------------------------------------- fail-over */

enum {
    FAIL_OVERS = 20,
    KILLED_US = 700000, /* Others notice at once, because its machine refuses connections. */
    GONE_US = 1000000,  /* The others must wait until its lease ends. */
    POLL_MS = 1,
};

struct fail_over {
    bool machine; /* The master's machine fails, not only its process. */
    uint64_t took_us[FAIL_OVERS];
    uint32_t count;
};

static void kill_master(struct world *w, void *context)
{
    struct fail_over *f = context;
    const uint64_t begun_us = w->now_us;
    replica_crash(w, replica_master(w), f->machine);
    while (probes_master(w) == NULL) {
        calm_run_for(w, POLL_MS);
    }
    f->took_us[f->count++] = w->now_us - begun_us;
}

static bool print_fail_over(struct calm *calm, bool machine, bool tracing)
{
    struct fail_over f = {.machine = machine};
    for (calm->seed = 1; calm->seed <= FAIL_OVERS; calm->seed++) {
        if (!calm_run(calm, tracing, kill_master, &f)) {
            return false;
        }
    }
    const struct probes_result result = probes_sum_up(f.took_us, f.count);
    const uint64_t most_us = machine ? GONE_US : KILLED_US;
    return print_latency(&result, (struct bounds){most_us, most_us});
}

static bool run_fail_over(bool tracing)
{
    bool good = true;
    printf("\nUntil another master serves in the same cells; %d times each:\n\n"
           "| replicas | master was at | its process is killed | its machine is gone |\n"
           "|---|---|---|---|\n",
           FAIL_OVERS);
    for (uint32_t i = 0; i < 4; i++) {
        const uint32_t replicas = i < 2 ? 3 : 5;
        struct calm calm = {.name = "fail-over",
                            .replicas = replicas,
                            .round_trip_ms = i < 2 ? three : five,
                            .sync_us = SYNC_US,
                            .master = i % 2 == 0 ? 0 : replicas - 1};
        printf("| %u | %c |", replicas, 'A' + calm.master);
        good &= print_fail_over(&calm, /* machine= */ false, tracing);
        good &= print_fail_over(&calm, /* machine= */ true, tracing);
        printf("\n");
    }
    return good;
}

/* ------------------------------------------------------------------ slow parts */

enum {
    NEAR_THINK_US = 5000,
    SLOW_US = 50000,
    DOWN_MS = 20000,
    SMALL_LOG_BYTES = 20000,
};

static const distances near = {{0, 1, 1}, {1, 0, 1}, {1, 1, 0}};

static void be_well(struct world *w, struct replica *r)
{
    (void)w;
    (void)r;
}

static void be_stopped(struct world *w, struct replica *r)
{
    replica_crash(w, r, /* dark= */ false);
}

static void hang(struct world *w, struct replica *r)
{
    replica_pause(w, r, WORLD_NEVER / 2);
}

static void have_slow_disk(struct world *w, struct replica *r)
{
    w->plan.slower_us[r->index] = SLOW_US;
}

static void be_far(struct world *w, struct replica *r)
{
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        w->net->links[i][r->index].slower_us = SLOW_US;
        w->net->links[r->index][i].slower_us = SLOW_US;
    }
}

static void come_back(struct world *w, struct replica *r)
{
    replica_crash(w, r, /* dark= */ false);
    calm_run_for(w, DOWN_MS);
    replica_boot(w, r);
}

struct follower_fault {
    const char *name;
    void (*begin)(struct world *w, struct replica *r);
    uint64_t log_bytes;
};

static const struct follower_fault follower_faults[] = {
    {"is well", be_well, 0},
    {"is stopped", be_stopped, 0},
    {"hangs", hang, 0},
    {"has a disk that takes 50 ms longer", have_slow_disk, 0},
    {"is behind a link of 50 ms each way", be_far, 0},
    {"was away for 20 s, and catches up from the log", come_back, 0},
    {"... or by a snapshot", come_back, SMALL_LOG_BYTES},
};

struct slow_run {
    const struct follower_fault *fault;
    struct calm_result result;
};

static void measure_fault(struct world *w, void *context)
{
    struct slow_run *run = context;
    run->fault->begin(w, w->replicas[1]);
    calm_measure(w, MEASURE_MS, &run->result);
}

static bool run_slow_parts(bool tracing)
{
    bool good = true;
    struct bounds bounds[PROBE_KINDS];
    printf("\nSlow parts.  3 replicas 1 ms from each other:\n\n"
           "| one of two followers | put | hand-off | get |\n|---|---|---|---|\n");
    for (size_t i = 0; i < sizeof follower_faults / sizeof *follower_faults; i++) {
        const struct calm calm = {.name = follower_faults[i].name,
                                  .seed = 1,
                                  .replicas = 3,
                                  .round_trip_ms = near,
                                  .sync_us = SYNC_US,
                                  .log_bytes = follower_faults[i].log_bytes,
                                  .puts = CLIENTS,
                                  .locks = CLIENTS,
                                  .gets = CLIENTS,
                                  .think_us = NEAR_THINK_US};
        struct slow_run run = {.fault = &follower_faults[i]};
        good &= calm_run(&calm, tracing, measure_fault, &run);
        printf("| %s |", follower_faults[i].name);
        for (uint32_t kind = 0; kind < PROBE_KINDS; kind++) {
            const struct probes_result *of = &run.result.of[kind];
            if (i == 0) {
                bounds[kind] = bounds_half_above(of);
            }
            good &= print_latency(of, bounds[kind]);
        }
        printf("\n");
    }
    return good;
}

/* ----------------------------------------------------------- the master's disk */

enum {
    MOVES_WITHIN_MS = 12000,
    SETTLED_MS = 500,
    STAYS_MS = 20000,
    STEP_MS = 10,
    HAND_OVER_US = 50000, /* The longest that a put may take during the hand-over. */
};

struct slow_disk {
    const char *name;
    uint32_t slower_ms;
    bool all; /* All disks become slow, not only the master's. */

    uint64_t moved_ms; /* The time until another replica was master; 0: none was. */
    struct calm_result before, until, after;
};

static void slow_disk(struct world *w, void *context)
{
    struct slow_disk *d = context;
    calm_measure(w, MEASURE_MS, &d->before);
    const uint64_t begun_us = w->now_us;
    for (uint32_t i = 0; i < (d->all ? w->plan.replicas : 1); i++) {
        w->plan.slower_us[i] = d->slower_ms * (uint32_t)WORLD_MS;
    }
    probes_begin(w);
    while (d->moved_ms == 0 && w->now_us < begun_us + MOVES_WITHIN_MS * WORLD_MS) {
        calm_run_for(w, STEP_MS);
        const struct replica *master = replica_master(w);
        if (master != NULL && master->index != 0) {
            d->moved_ms = (w->now_us - begun_us) / WORLD_MS;
        }
    }
    calm_run_for(w, SETTLED_MS);
    calm_results(w, &d->until);
    calm_measure(w, STAYS_MS, &d->after);
}

static bool print_slow_disk(struct slow_disk *d, bool tracing)
{
    const struct calm calm = {.name = d->name,
                              .seed = 1,
                              .replicas = 3,
                              .round_trip_ms = near,
                              .sync_us = SYNC_US,
                              .clients = 2,
                              .puts = CLIENTS,
                              .locks = CLIENTS,
                              .gets = CLIENTS,
                              .think_us = NEAR_THINK_US};
    if (!calm_run(&calm, tracing, slow_disk, d)) {
        return false;
    }
    bool good = d->after.masters == 0 && (d->moved_ms == 0) == d->all;
    printf("| %s | %.1f |", d->name, (double)d->moved_ms / 1000);
    const uint64_t most_us = d->all ? 3 * d->slower_ms * WORLD_MS : HAND_OVER_US;
    const struct bounds most = {most_us, most_us};
    good &= print_latency(&d->until.of[PROBE_PUT], most);
    for (uint32_t kind = 0; kind < PROBE_KINDS; kind++) {
        good &= print_latency(&d->after.of[kind],
                              d->all ? most : bounds_half_above(&d->before.of[kind]));
    }
    printf("%s\n", good ? "" : " WRONG");
    return good;
}

static bool run_slow_disk(bool tracing)
{
    struct slow_disk disks[] = {
        {.name = "the master's by 50 ms", .slower_ms = 50},
        {.name = "the master's by 200 ms", .slower_ms = 200},
        {.name = "all by 200 ms", .slower_ms = 200, .all = true},
    };
    bool good = true;
    printf("\nA slow disk at the master.  3 replicas 1 ms from each other:\n\n"
           "| syncs become slower | another leads after, s | put until then | put | hand-off | "
           "get "
           "|\n|---|---|---|---|---|---|\n");
    for (size_t i = 0; i < sizeof disks / sizeof *disks; i++) {
        good &= print_slow_disk(&disks[i], tracing);
    }
    return good;
}

int latencies_run(bool tracing)
{
    const bool wide = run_wide(tracing);
    const bool over = run_fail_over(tracing);
    const bool slow = run_slow_parts(tracing);
    const bool disk = run_slow_disk(tracing);
    return wide && over && slow && disk ? EXIT_SUCCESS : EXIT_FAILURE;
}

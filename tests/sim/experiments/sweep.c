/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/experiments/sweep.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* One run of a scenario. */
struct run {
    uint32_t scenario; /* Index in sweep_scenarios. */
    uint32_t point;    /* Where it breaks, from 1; 0: nowhere. */
    enum breakage how;
    bool later; /* As in points.h. */
};

/* All runs.  Workers inherit the list by fork(). */
static struct {
    const char *mode;
    struct run *runs;
    uint64_t count, capacity;
} sweep;

static struct points points;
static bool full; /* With real stores. */

static void set(struct world *w, void *context)
{
    const struct run *run = context;
    script_plan(&w->plan, &sweep_scenarios[run->scenario]);
    w->plan.full = full;
    points.counting = false;
    points.count = 0;
    points.break_at = run->point;
    points.how = run->how;
    points.later = run->later;
    w->points = &points;
}

static void live(struct world *w, void *context)
{
    const struct run *run = context;
    script_play(w, &sweep_scenarios[run->scenario]);
    if (points.count < run->point) {
        world_fail(w, "points", "the scenario has only %u points", points.count);
    }
}

static void describe(const struct run *run, char *text, size_t size)
{
    snprintf(text, size, "%s (scenario %u)%s", sweep_scenarios[run->scenario].name,
             run->scenario + 1, run->point == 0 ? ", not broken" : "");
}

static void run_one(struct run *run, bool tracing, struct run_result *ret_result)
{
    const struct play play = {.set = set, .live = live, .context = run};
    run_world(run->scenario + 1, tracing, &play, ret_result);
    describe(run, ret_result->plan, sizeof ret_result->plan);
}

/* ------------------------------------------------------------------- the pool */

static void play_number(uint64_t number, const struct run_options *options,
                        struct run_result *ret_result)
{
    run_one(&sweep.runs[number - 1], options->tracing, ret_result);
}

static void replay_number(uint64_t number, char *text, size_t size)
{
    const struct run *run = &sweep.runs[number - 1];
    snprintf(text, size, "%s --scenario %u --point %u --kind %s%s", sweep.mode,
             run->scenario + 1, run->point, points_break_name(run->how),
             run->later ? " --later" : "");
}

static void add(struct run run)
{
    if (sweep.count == sweep.capacity) {
        sweep.capacity = sweep.capacity == 0 ? 4096 : 2 * sweep.capacity;
        sweep.runs = sim_resize(sweep.runs, sweep.capacity * sizeof *sweep.runs);
    }
    sweep.runs[sweep.count++] = run;
}

/* Runs the scenario unbroken to count its points, and adds a run for each breakage.  False: it
 * failed already. */
static bool add_runs(const struct sweep_options *options, uint32_t scenario, unsigned ways)
{
    struct run run = {.scenario = scenario};
    struct run_result result;
    run_one(&run, /* tracing= */ false, &result);
    if (!result.good) {
        printf("%s FAILED unbroken  %s: %s\n  replay  %s %s --scenario %u --point 0 --trace\n",
               result.plan, result.check, result.text, options->pool.command, sweep.mode,
               scenario + 1);
        return false;
    }
    uint32_t runs = 0;
    for (uint32_t point = 1; point <= points.count; point++) {
        const unsigned possible = points.possible[point - 1] & ways;
        for (enum breakage how = 0; how < BREAKS; how++) {
            for (int later = 0;
                 (possible >> how & 1) != 0 && later < (how == BREAK_LOSS ? 1 : 2); later++) {
                add((struct run){
                    .scenario = scenario, .point = point, .how = how, .later = later != 0});
                runs++;
            }
        }
    }
    if (!options->quiet) {
        printf("%4u  %-48s %5u points %6u runs\n", scenario + 1, sweep_scenarios[scenario].name,
               points.count, runs);
    }
    return true;
}

/* Keeps one run of each group of `sample` consecutive runs.  Its place in the group moves by
 * one from group to group, so that each sample has all kinds of breakage.  Together, the
 * samples of all offsets have every run. */
static void take_sample(const struct sweep_options *options)
{
    uint64_t kept = 0;
    for (uint64_t i = 0; i < sweep.count; i++) {
        if ((i + i / options->sample) % options->sample == options->offset % options->sample) {
            sweep.runs[kept++] = sweep.runs[i];
        }
    }
    sweep.count = kept;
}

static int replay(const struct sweep_options *options)
{
    struct run run = {.scenario = options->scenario - 1,
                      .point = options->point,
                      .how = options->how,
                      .later = options->later};
    struct run_result result;
    run_one(&run, options->pool.run.tracing, &result);
    printf("%s: %s%s%s\n", result.plan, result.good ? "good" : result.check,
           result.good ? "" : ": ", result.text);
    return result.good ? EXIT_SUCCESS : EXIT_FAILURE;
}

static void print_totals(const struct sweep_options *options, uint64_t all,
                         const struct pool_result *result)
{
    if (!options->quiet) {
        printf("%" PRIu64 " runs, %" PRIu64 " failed, of %" PRIu64 " (--sample %" PRIu64
               " --offset %" PRIu64 "); %.1f virtual hours in %.1f s\n",
               result->seeds, result->failures, all, options->sample,
               options->offset % options->sample, (double)result->virtual_us / 3.6e9,
               result->seconds);
    }
}

int sweep_scenarios_run(const struct sweep_options *options, unsigned ways, const char *mode)
{
    sweep.mode = mode;
    sweep.count = 0;
    full = options->pool.run.full;
    if (options->one) {
        return replay(options);
    }
    bool good = true;
    for (uint32_t scenario = 0; scenario < SCENES && good; scenario++) {
        if (options->scenario == 0 || options->scenario == scenario + 1) {
            good = add_runs(options, scenario, ways);
        }
    }
    if (!good) {
        return EXIT_FAILURE;
    }
    const uint64_t all = sweep.count;
    take_sample(options);
    struct pool_options pool = options->pool;
    pool.first = 1;
    pool.last = sweep.count;
    pool.play = play_number;
    pool.replay = replay_number;
    struct pool_result result;
    pool_run(&pool, &result);
    print_totals(options, all, &result);
    return result.failures == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}

int sweep_run(const struct sweep_options *options)
{
    return sweep_scenarios_run(options,
                               1U << BREAK_BEFORE | 1U << BREAK_AFTER | 1U << BREAK_TORN |
                                   1U << BREAK_UNSYNCED,
                               "--sweep");
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * locksim -- simulates cells that run the real paxos/, lease/ and service code, in
 * virtual time and with faults drawn from a seed.  locksim(1) explains its output.
 */
#include <argp.h>
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/experiments/fail_overs.h"
#include "tests/sim/experiments/latencies.h"
#include "tests/sim/experiments/sweep.h"
#include "tests/sim/group/groups.h"
#include "tests/sim/piles/floods.h"
#include "tests/sim/world/cases.h"
#include "tests/sim/world/pool.h"

/* Replaces the C library's.  A failed assertion in the core fails the seed, as any check. */
#ifdef __GLIBC__
void __assert_fail(const char *assertion, const char *file, unsigned line, const char *function)
#else
void __assert_fail(const char *assertion, const char *file, int line, const char *function)
#endif
{
    if (world_current != NULL) {
        world_fail(world_current, "assertion", "%s:%u: %s: %s", file, line, function,
                   assertion);
    }
    fprintf(stderr, "locksim: %s:%u: %s: assertion failed: %s\n", file, line, function,
            assertion);
    abort();
}

/* ----------------------------------------------------------------- options */

enum option_key {
    OPTION_SEED = 1000,
    OPTION_SEEDS,
    OPTION_COUNT,
    OPTION_SECONDS,
    OPTION_FULL,
    OPTION_MINUTES,
    OPTION_TRACE,
    OPTION_JOBS,
    OPTION_PROFILE,
    OPTION_KEEP_GOING,
    OPTION_TAP,
    OPTION_HASH,
    OPTION_BLIND,
    OPTION_TABLE,
    OPTION_SOMETIMES,
    OPTION_REQUIRE_SOMETIMES,
    OPTION_SWEEP,
    OPTION_ONE_LOSS,
    OPTION_DIGRAPHS,
    OPTION_SAMPLE,
    OPTION_OFFSET,
    OPTION_SCENARIO,
    OPTION_POINT,
    OPTION_KIND,
    OPTION_LATER,
    OPTION_LATENCIES,
    OPTION_FAIL_OVERS,
    OPTION_GROUP,
    OPTION_DISASTERS,
    OPTION_SCALING,
    OPTION_ROUNDS,
    OPTION_ZOOKEEPER,
    OPTION_PILES,
    OPTION_FLOODS,
};

/* The hidden aliases are abbreviations that a release accepted, and that fit a later option too. */
static const struct argp_option option_table[] = {
    {"seed", OPTION_SEED, "N", 0, "Run one seed", 0},
    {"seeds", OPTION_SEEDS, "A-B", 0, "Run the seeds from A to B", 0},
    {"count", OPTION_COUNT, "N", 0, "Run the seeds from 1 to N (default: 100)", 0},
    {"seconds", OPTION_SECONDS, "S", 0, "Virtual seconds of a seed (default: 60)", 0},
    {"minutes", OPTION_MINUTES, "M", 0,
     "Run as many seeds, from the first on, as M minutes of real time allow", 0},
    {"full", OPTION_FULL, NULL, 0, "Use real stores, on simulated disks that fail", 0},
    {"f", 0, NULL, OPTION_ALIAS | OPTION_HIDDEN, NULL, 0},
    {"group", OPTION_GROUP, NULL, 0, "Simulate groups of cells, whose directories move", 0},
    {"disasters", OPTION_DISASTERS, NULL, 0,
     "Simulate groups that lose cells, and an operator who runs every recovery procedure", 0},
    {"zookeeper", OPTION_ZOOKEEPER, NULL, 0, "Simulate clients of ZooKeeper's protocol", 0},
    {"piles", OPTION_PILES, "PERCENT", OPTION_ARG_OPTIONAL,
     "Pile up one kind of thing and end it at once, and fail if a turn costs too much", 0},
    {"floods", OPTION_FLOODS, NULL, 0,
     "Flood replicas that have little memory, and fail if one runs out or a small user suffers", 0},
    {"trace", OPTION_TRACE, NULL, 0, "Print one line for each event", 0},
    {"jobs", OPTION_JOBS, "N", 0, "Processes (default: 2)", 0},
    {"profile", OPTION_PROFILE, "NAME", 0,
     "swarm (default): faults as drawn from the seed; calm: no faults; lose: no faults, but "
     "seed N loses the N-th reply to a session",
     0},
    {"keep-going", OPTION_KEEP_GOING, NULL, 0, "Continue after a seed that fails", 0},
    {"hash", OPTION_HASH, NULL, 0, "Print the hash of each seed's trace", 0},
    {"sometimes", OPTION_SOMETIMES, NULL, 0,
     "Print in how many seeds each rare situation occurred", 0},
    {"require-sometimes", OPTION_REQUIRE_SOMETIMES, NULL, 0,
     "As --sometimes, and fail if a situation never occurred", 0},
    {"r", 0, NULL, OPTION_ALIAS | OPTION_HIDDEN, NULL, 0},
    {"sweep", OPTION_SWEEP, NULL, 0,
     "Run each scenario once for each point and way in which a process can die", 1},
    {"one-loss", OPTION_ONE_LOSS, NULL, 0,
     "Run each scenario once for each message, and lose that message", 1},
    {"digraphs", OPTION_DIGRAPHS, NULL, 0,
     "Connect the replicas by every graph of one-way links", 1},
    {"d", 0, NULL, OPTION_ALIAS | OPTION_HIDDEN, NULL, 0},
    {"di", 0, NULL, OPTION_ALIAS | OPTION_HIDDEN, NULL, 0},
    {"sample", OPTION_SAMPLE, "K", 0,
     "Do only every K-th run of --sweep, --one-loss or --digraphs", 1},
    {"offset", OPTION_OFFSET, "N", 0, "With --sample, begin at run N modulo K (default: 0)", 1},
    {"scenario", OPTION_SCENARIO, "N", 0, "Run only scenario N", 1},
    {"sc", 0, NULL, OPTION_ALIAS | OPTION_HIDDEN, NULL, 0},
    {"point", OPTION_POINT, "P", 0,
     "With --scenario, run only point P (0: no fault); with --digraphs, only graph P", 1},
    {"later", OPTION_LATER, NULL, 0,
     "With --point, restart the dead process only after the others have made progress", 1},
    {"kind", OPTION_KIND, "WAY", 0,
     "With --point, the fault: before, after, torn, unsynced or loss", 1},
    {"latencies", OPTION_LATENCIES, NULL, 0,
     "Measure clients' latencies in cells without faults, and fail if one is too long", 1},
    {"fail-overs", OPTION_FAIL_OVERS, NULL, 0,
     "Let masters die under load in each seed, and fail if a client waits too long", 1},
    {"scaling", OPTION_SCALING, NULL, 0,
     "Measure the throughput of groups of 1 to 8 cells, and fail if it grows too little", 1},
    {"rounds", OPTION_ROUNDS, NULL, 0,
     "Measure transactions between cells, and fail if one takes more than two rounds of "
     "consensus or a client starves",
     1},
    {"blind", OPTION_BLIND, NULL, 0,
     "In every seed, also check the history without the indices in replies", 0},
    {"table", OPTION_TABLE, NULL, 0,
     "Count the outcomes of calls by kind of fault, and fail if a combination is missing", 0},
    {"tap", OPTION_TAP, NULL, 0, "Run the cases of the test suite, and print TAP", 0},
    {0},
};

struct options {
    struct pool_options pool;
    struct sweep_options sweep;
    int (*exhaustive_run)(const struct sweep_options *options); /* NULL: run seeds. */
    bool has_seeds;
    bool tap, hash;
    bool latencies, fail_overs, scaling, rounds;
    bool sometimes, require_sometimes;
    bool table;
};

static uint64_t number(const char *text, char **ret_end, struct argp_state *state)
{
    const uint64_t value = strtoull(text, ret_end, 10);
    if (*ret_end == text) {
        argp_error(state, "`%s' is not a number", text);
    }
    return value;
}

static uint64_t whole_number(const char *text, struct argp_state *state)
{
    char *end;
    const uint64_t value = number(text, &end, state);
    if (*end != '\0') {
        argp_error(state, "`%s' is not a number", text);
    }
    return value;
}

static void parse_range(const char *text, struct options *o, struct argp_state *state)
{
    char *end;
    o->pool.first = number(text, &end, state);
    if (*end != '-') {
        argp_error(state, "`%s' is not a range A-B", text);
    }
    o->pool.last = whole_number(end + 1, state);
}

static void parse_profile(const char *name, struct options *o, struct argp_state *state)
{
    if (strcmp(name, "calm") == 0) {
        o->pool.run.profile = PROFILE_CALM;
    } else if (strcmp(name, "lose") == 0) {
        o->pool.run.profile = PROFILE_LOSE;
    } else if (strcmp(name, "swarm") == 0) {
        o->pool.run.profile = PROFILE_SWARM;
    } else {
        argp_error(state, "there is no profile `%s'", name);
    }
}

static void check_kind_of_run(const struct options *o, struct argp_state *state)
{
    const struct run_options *run = &o->pool.run;
    const int kinds = run->group + run->zookeeper + (run->piles_percent > 0) + run->floods;
    if (kinds > 1) {
        argp_error(state, "--group, --zookeeper, --piles and --floods can't be combined");
    }
    if (kinds > 0 && (run->full || run->profile == PROFILE_LOSE || run->blind || o->table ||
                      o->exhaustive_run != NULL)) {
        argp_error(state,
                   "%s can't be combined with --full, --profile lose, --blind, "
                   "--table or exhaustive runs",
                   run->group       ? "--group"
                   : run->zookeeper ? "--zookeeper"
                   : run->floods    ? "--floods"
                                    : "--piles");
    }
}

static error_t parse_exhaustive(int key, const char *argument, struct options *o,
                                struct argp_state *state)
{
    switch (key) {
    case OPTION_SWEEP:
        o->exhaustive_run = sweep_run;
        break;
    case OPTION_ONE_LOSS:
        o->exhaustive_run = oneloss_run;
        break;
    case OPTION_DIGRAPHS:
        o->exhaustive_run = digraphs_run;
        break;
    case OPTION_SAMPLE:
        o->sweep.sample = whole_number(argument, state);
        if (o->sweep.sample == 0) {
            argp_error(state, "--sample must be at least 1");
        }
        break;
    case OPTION_OFFSET:
        o->sweep.offset = whole_number(argument, state);
        break;
    case OPTION_SCENARIO:
        o->sweep.scenario = (uint32_t)whole_number(argument, state);
        if (o->sweep.scenario == 0 || o->sweep.scenario > SCENES) {
            argp_error(state, "--scenario must be 1 to %d", (int)SCENES);
        }
        break;
    case OPTION_POINT:
        o->sweep.point = (uint32_t)whole_number(argument, state);
        o->sweep.one = true;
        break;
    case OPTION_KIND:
        if (!points_break_named(argument, &o->sweep.how)) {
            argp_error(state, "unknown kind `%s'", argument);
        }
        break;
    case OPTION_LATER:
        o->sweep.later = true;
        break;
    case ARGP_KEY_END:
        check_kind_of_run(o, state);
        if (o->sweep.one && o->exhaustive_run != digraphs_run && o->sweep.scenario == 0) {
            argp_error(state, "--point needs --scenario");
        }
        if (o->sweep.one && o->exhaustive_run == digraphs_run && o->sweep.point == 0) {
            argp_error(state, "the graph of --point must be at least 1");
        }
        break;
    default:
        return ARGP_ERR_UNKNOWN;
    }
    return 0;
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct options *o = state->input;
    o->has_seeds |= key == OPTION_SEED || key == OPTION_SEEDS || key == OPTION_COUNT;
    switch (key) {
    case OPTION_SEED:
        o->pool.first = o->pool.last = whole_number(argument, state);
        break;
    case OPTION_SEEDS:
        parse_range(argument, o, state);
        break;
    case OPTION_COUNT:
        o->pool.first = 1;
        o->pool.last = whole_number(argument, state);
        break;
    case OPTION_SECONDS:
        o->pool.run.seconds = (uint32_t)whole_number(argument, state);
        if (o->pool.run.seconds < 20 || o->pool.run.seconds > 3600) {
            argp_error(state, "--seconds must be 20 to 3600");
        }
        break;
    case OPTION_MINUTES:
        o->pool.minutes = (uint32_t)whole_number(argument, state);
        if (o->pool.minutes == 0 || o->pool.minutes > 10000) {
            argp_error(state, "--minutes must be 1 to 10000");
        }
        break;
    case OPTION_FULL:
        o->pool.run.full = true;
        break;
    case OPTION_TRACE:
        o->pool.run.tracing = true;
        break;
    case OPTION_JOBS:
        o->pool.jobs = (uint32_t)whole_number(argument, state);
        break;
    case OPTION_PROFILE:
        parse_profile(argument, o, state);
        break;
    case OPTION_KEEP_GOING:
        o->pool.keep_going = true;
        break;
    case OPTION_HASH:
        o->hash = true;
        break;
    case OPTION_REQUIRE_SOMETIMES:
        o->require_sometimes = true;
        o->sometimes = true;
        break;
    case OPTION_SOMETIMES:
        o->sometimes = true;
        break;
    case OPTION_BLIND:
        o->pool.run.blind = true;
        break;
    case OPTION_TABLE:
        o->table = true;
        break;
    case OPTION_LATENCIES:
        o->latencies = true;
        break;
    case OPTION_DISASTERS:
        o->pool.run.group = o->pool.run.disasters = true;
        return 0;
    case OPTION_GROUP:
        o->pool.run.group = true;
        break;
    case OPTION_ZOOKEEPER:
        o->pool.run.zookeeper = true;
        break;
    case OPTION_PILES:
        o->pool.run.piles_percent = (uint32_t)whole_number(argument ? argument : "100", state);
        if (o->pool.run.piles_percent < 5 || o->pool.run.piles_percent > 5000) {
            argp_error(state, "--piles must be 5 to 5000");
        }
        break;
    case OPTION_FLOODS:
        o->pool.run.floods = true;
        break;
    case OPTION_SCALING:
        o->scaling = true;
        break;
    case OPTION_FAIL_OVERS:
        o->fail_overs = true;
        break;
    case OPTION_ROUNDS:
        o->rounds = true;
        break;
    case OPTION_TAP:
        o->tap = true;
        break;
    default:
        return parse_exhaustive(key, argument, o, state);
    }
    return 0;
}

/* -------------------------------------------------------------------- runs */

static int print_hashes(const struct options *o)
{
    for (uint64_t seed = o->pool.first; seed <= o->pool.last; seed++) {
        struct run_result result;
        run_seed(seed, &o->pool.run, &result);
        if (!result.good) {
            printf("seed %" PRIu64 " FAILED  %s: %s\n", seed, result.check, result.text);
            return EXIT_FAILURE;
        }
        printf("seed %" PRIu64 "  %016" PRIx64 "  %" PRIu64 " events, %" PRIu64
               " slots, %u ops\n",
               seed, result.trace_hash, result.events, result.slots, result.ops);
    }
    return EXIT_SUCCESS;
}

static const char *const profile_options[] = {
    [PROFILE_SWARM] = "",
    [PROFILE_CALM] = " --profile calm",
    [PROFILE_LOSE] = " --profile lose",
};

/* The program with the options that a failing seed needs to fail again. */
static const char *replay_command(const char *program, const struct options *o, char *text,
                                  size_t size)
{
    char piles[32] = "";
    if (o->pool.run.piles_percent > 0) {
        snprintf(piles, sizeof piles, " --piles=%u", o->pool.run.piles_percent);
    }
    snprintf(text, size, "%s%s%s%s%s%s", program, o->pool.run.floods ? " --floods" : piles,
             o->pool.run.disasters ? " --disasters" : o->pool.run.group ? " --group" : "",
             o->pool.run.zookeeper ? " --zookeeper" : "", o->pool.run.full ? " --full" : "",
             profile_options[o->pool.run.profile]);
    return text;
}

int main(int argc, char **argv)
{
    const struct argp argp = {
        .options = option_table,
        .parser = parse,
        .doc = "Simulates lockd cells under faults, one for each seed, and checks them.",
    };
    struct options o = {.pool = {.run = {.seconds = 60}, .first = 1, .jobs = 2}};
    o.sweep.sample = 1;
    argp_parse(&argp, argc, argv, 0, NULL, &o);
    if (!o.has_seeds) {
        o.pool.last = o.pool.run.piles_percent > 0 ? piles_kinds()
                      : o.pool.run.floods          ? floods_kinds()
                                                   : 100;
    }
    char command[1024];
    o.pool.command = replay_command(argv[0], &o, command, sizeof command);
    if (o.exhaustive_run != NULL) {
        o.sweep.pool = o.pool;
        return o.exhaustive_run(&o.sweep);
    }
    if (o.latencies) {
        return latencies_run(o.pool.run.tracing);
    }
    if (o.scaling) {
        return scaling_run(o.pool.run.tracing);
    }
    if (o.fail_overs) {
        return fail_overs_run(o.pool.first, o.pool.last, o.sweep.scenario, o.pool.run.tracing);
    }
    if (o.rounds) {
        return rounds_run(o.pool.run.tracing);
    }
    if (o.tap) {
        return cases_run(&o.pool);
    }
    if (o.hash) {
        return print_hashes(&o);
    }
    if (o.pool.minutes > 0) {
        o.pool.last = UINT64_MAX;
    }
    if (o.pool.first == o.pool.last || o.pool.run.tracing) {
        o.pool.jobs = 1;
    }
    struct pool_result result;
    pool_run(&o.pool, &result);
    pool_print(&result);
    if (result.failures > 0) {
        printf("first failure: seed %" PRIu64 ", by %s, after %" PRIu64 " seeds\n",
               result.first_failure, result.check, result.seeds);
    }
    int count = 0;
    const uint32_t missed = o.sometimes ? pool_print_sometimes(&result, &o.pool.run, &count) : 0;
    if (o.require_sometimes) {
        printf("%d situations, %u never occurred\n", count, missed);
    }
    const uint32_t empty = o.table ? table_print(result.table) : 0;
    if (o.table) {
        printf("%d combinations of call, outcome and fault, %u missing\n", TABLE_CELLS, empty);
    }
    const bool good = pool_good(&result) && (missed == 0 || !o.require_sometimes) && empty == 0;
    return good ? EXIT_SUCCESS : EXIT_FAILURE;
}

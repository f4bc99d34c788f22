/* SPDX-License-Identifier: Apache-2.0
 *
 * pool.h -- runs many seeds on several processes.
 *
 * Workers are processes because a seed may end its worker: by a failed assertion, a
 * sanitizer's report or an endless loop.  The pool then reports the seed that was running,
 * and the other workers continue.
 *
 * One seed in a hundred runs twice.  If the traces differ, the run depends on something
 * besides its seed, and the check `twice` fails.
 */
#ifndef TESTS_SIM_WORLD_POOL_H
#define TESTS_SIM_WORLD_POOL_H

#include "tests/sim/world/run.h"

struct pool_options {
    struct run_options run;
    uint64_t first, last; /* Seeds. */
    uint32_t jobs;
    uint32_t minutes;    /* Of real time, after which no more seeds begin; 0: no limit. */
    bool keep_going;     /* After a failure. */
    const char *command; /* Printed before " --seed N" to replay a failed seed. */

    /* For runs that are not seeds, but numbered like them; set both or neither.  `replay`
     * writes the command-line options that repeat a run. */
    void (*play)(uint64_t number, const struct run_options *run, struct run_result *ret_result);
    void (*replay)(uint64_t number, char *text, size_t size);
};

struct pool_result {
    uint64_t seeds, failures;
    uint64_t twice; /* Seeds that ran a second time. */
    uint64_t virtual_us, events, slots, ops, answered, failed, unknown, masters;
    uint64_t first_failure;              /* Seed; 0: none. */
    char check[32];                      /* The check that failed in it. */
    double seconds;                      /* Of real time. */
    uint64_t sometimes[SOMETIMES_COUNT]; /* Number of seeds that reached each situation. */
    uint64_t blind_names, blind_ops, blind_undecided;
    uint64_t table[TABLE_CELLS];
};

void pool_run(const struct pool_options *options, struct pool_result *ret_result);

/* No seed failed, and the blind checker reached enough verdicts. */
bool pool_good(const struct pool_result *result);

/* Prints a summary. */
void pool_print(const struct pool_result *result);

/* Prints how many seeds reached each situation, of those that this kind of run has.  Returns
 * the number of unreached situations. */
uint32_t pool_print_sometimes(const struct pool_result *result, const struct run_options *run,
                              int *ret_count);

#endif

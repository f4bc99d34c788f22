/* SPDX-License-Identifier: Apache-2.0
 *
 * sweep.h -- exhaustive runs.
 *
 *     sweep     kills a process at every point of each scenario, in every way
 *     one loss  loses every message of these scenarios, one in each run
 *     digraphs  connects three replicas in each of the 64 possible ways, and five in some
 *
 * docs/internals/simulator.md, "Exhaustive runs", says what each run must achieve.
 */
#ifndef TESTS_SIM_EXPERIMENTS_SWEEP_H
#define TESTS_SIM_EXPERIMENTS_SWEEP_H

#include "tests/sim/experiments/script.h"
#include "tests/sim/faults/points.h"
#include "tests/sim/world/pool.h"

struct sweep_options {
    struct pool_options pool; /* Jobs, tracing, keep_going, command. */
    uint64_t sample;          /* Run only one in this many; 1: all. */
    uint64_t offset;          /* Selects the sample, modulo `sample`. */
    uint32_t scenario;        /* Only this one, from 1; 0: all. */
    bool one;                 /* Only one run: `point` and `how`, or the graph `point`. */
    uint32_t point;
    enum breakage how;
    bool later; /* As in points.h. */
    bool quiet; /* Print only failures. */
};

/* All return an exit status. */
int sweep_run(const struct sweep_options *options);
int oneloss_run(const struct sweep_options *options);
int digraphs_run(const struct sweep_options *options);

/* --------------------------------------------------------- sweep_scenarios.c */

enum { SCENES = 28 };
extern const struct scenario sweep_scenarios[SCENES];

/* ------------------------------------------------------------------- sweep.c */

/* Runs the selected scenarios with each breakage of the bit set `ways`.  `mode` is the
 * command-line option that stands for it. */
int sweep_scenarios_run(const struct sweep_options *options, unsigned ways, const char *mode);

#endif

/* SPDX-License-Identifier: Apache-2.0
 *
 * run.h -- `locksim --piles`: a cell of three replicas ends a pile (piles.h) under one fault.
 * With --floods, it withstands a flood (floods.h) instead.
 */
#ifndef TESTS_SIM_PILES_RUN_H
#define TESTS_SIM_PILES_RUN_H

#include "tests/sim/world/run.h"

/* The seeds take the kinds in turn.  Each further round gives a kind the next fault. */
void piles_run_seed(uint64_t seed, const struct run_options *options,
                    struct run_result *ret_result);

#endif

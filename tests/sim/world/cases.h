/* SPDX-License-Identifier: Apache-2.0
 *
 * cases.h -- the simulator's cases in the test suite, reported as TAP.
 */
#ifndef TESTS_SIM_WORLD_CASES_H
#define TESTS_SIM_WORLD_CASES_H

#include "tests/sim/world/pool.h"

/* Takes only the number of jobs and the command from `options`.  Returns an exit status. */
int cases_run(const struct pool_options *options);

#endif

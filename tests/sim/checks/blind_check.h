/* SPDX-License-Identifier: Apache-2.0
 *
 * blind_check.h -- checks what clients saw without using the log.
 *
 * The checkers that run at every step rely on the log and its indices.  This one runs at the
 * end and uses only what clients know: calls, their outcomes and their times.  For each
 * name it searches for an order of the calls that explains all outcomes.  It checks the files
 * of plain clients (check_blind.h), the files of sessions, and the locks.
 */
#ifndef TESTS_SIM_CHECKS_BLIND_CHECK_H
#define TESTS_SIM_CHECKS_BLIND_CHECK_H

#include "tests/sim/world/world.h"
#include "tools/check/check_blind.h"

/* The search is slow, so only one in this many seeds is checked, unless --blind is given. */
enum { BLIND_ONE_IN = 8 };

/* Counted in this process since the current seed began. */
extern struct check_blind_counts blind_counts;

void blind_judge(struct world *w);

/* At most one name in a hundred may stay undecided. */
static inline bool blind_decided_enough(uint64_t names, uint64_t undecided)
{
    return undecided * 100 <= names;
}

#endif

/* SPDX-License-Identifier: Apache-2.0
 *
 * floods.h -- greedy clients add things of one kind until the replicas are short of memory.
 *
 * Each replica has a limit, and reports its stage (lockd/core/access/shortage.h) before each turn.
 * The greedy clients ignore refusals.  flood_kinds.c has a row for each kind.  The checks are:
 *
 *     memory      no replica exceeds its limit, and each refuses the flood at some time   (G17)
 *     bystander   a small user writes, locks and watches until the last stage, and root even then
 *     recovery    the greedy clients can free what they have, and can then write again
 */
#ifndef TESTS_SIM_PILES_FLOODS_H
#define TESTS_SIM_PILES_FLOODS_H

#include "tests/sim/piles/piles.h"

uint32_t floods_kinds(void);
const char *floods_kind_name(uint32_t kind);

/* Returns the least free memory that any replica has had. */
uint64_t floods_play(uint32_t kind);

/* The host calls this before each turn of the replica with this index. */
void floods_report_memory(uint32_t index, struct service *s);

#endif

/* SPDX-License-Identifier: Apache-2.0
 *
 * nemesis.h -- injects the faults of the plan.
 */
#ifndef TESTS_SIM_FAULTS_NEMESIS_H
#define TESTS_SIM_FAULTS_NEMESIS_H

#include "tests/sim/world/world.h"

/* Injects faults until nemesis_end(). */
void nemesis_start(struct world *w);

/* Ends all faults: replicas run, and links, disks and clocks work.  If the plan is `spoiled`,
 * only a random majority recovers. */
void nemesis_end(struct world *w);

/* Draws the disk faults of a world with real stores. */
void nemesis_disk_draw(struct plan *plan, uint64_t seed);

#endif

/* SPDX-License-Identifier: Apache-2.0
 *
 * build_level.h -- the level that the running code supports.
 *
 * Some cells begin with replicas of an older build. They are upgraded one after the other, and
 * then the cell rises to the newest level; see struct plan.
 */
#ifndef TESTS_SIM_CELL_BUILD_LEVEL_H
#define TESTS_SIM_CELL_BUILD_LEVEL_H

#include <stdint.h>

/* Call before code of a replica runs. */
void build_level_set(uint32_t level);

#endif

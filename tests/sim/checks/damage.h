/* SPDX-License-Identifier: Apache-2.0
 *
 * damage.h -- gives damaged input to loaders and decoders.
 *
 * Checksums normally stop damage before it reaches them, but they must not rely on
 * that.  Each test copies real data of a replica, changes one thing, and loads or
 * decodes the copy.  The code must refuse it, or build a consistent state from it,
 * and must free all memory.  The world itself isn't changed.
 */
#ifndef TESTS_SIM_CHECKS_DAMAGE_H
#define TESTS_SIM_CHECKS_DAMAGE_H

#include "tests/sim/cell/replica.h"

/* Tries damaged copies of the replica's table rows, commands, votes and promise. */
void damage_store(struct world *w, const struct replica *r);

/* Tries damaged copies of a frame. */
void damage_frame(struct world *w, struct bytes frame);

#endif

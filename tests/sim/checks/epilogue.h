/* SPDX-License-Identifier: Apache-2.0
 *
 * epilogue.h -- more tests, each at the end of one seed in eight.
 *
 * Backup: a client of today, or one of the first release, fetches a backup; see backup.h.
 *
 * Bit rot: the tables of a follower are changed while it is down, and their checksum is made to
 * match.  The follower can detect this only by comparing its state with the others, and must.
 *
 * Ahead: a bare majority loses power, and the master loses its state and its chosen slots.  The
 * others have voted for these, so they must elect a master.
 *
 * Restore: a backup taken at a random time becomes a new cell, as with `lockd restore`.  The
 * new cell must never reuse a token, revision, instance or epoch of the old one.
 */
#ifndef TESTS_SIM_CHECKS_EPILOGUE_H
#define TESTS_SIM_CHECKS_EPILOGUE_H

#include "tests/sim/world/world.h"

void epilogue_start(struct world *w); /* Schedules the backup. */
void epilogue_play(struct world *w);

#endif

/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns lockd into a stand-in for the previous build, for tests of upgrades.  It supports all
 * levels but the newest, so it refuses a store that was used at that one.  This file replaces
 * paxos/level.c.
 */
#include "paxos/paxos.h"

const uint32_t paxos_level = PAXOS_LEVEL_NEWEST - 1;

static_assert((int)PAXOS_LEVEL_NEWEST > (int)PAXOS_LEVEL_MIN, "there is a previous level");

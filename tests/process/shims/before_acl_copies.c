/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns lockd into a stand-in for a build that can't move large directories.  This file replaces
 * paxos/level.c.
 */
#include "paxos/paxos.h"

const uint32_t paxos_level = PAXOS_LEVEL_FORWARDING;

/* SPDX-License-Identifier: Apache-2.0
 *
 * Replaces paxos/level.c, so that each replica can run a different build.
 *
 * Everywhere else `paxos_level` is a constant, so this file doesn't include its declaration.
 */
#include "tests/sim/cell/build_level.h"

extern uint32_t paxos_level;
uint32_t paxos_level;

void build_level_set(uint32_t level)
{
    paxos_level = level;
}

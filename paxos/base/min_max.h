/* SPDX-License-Identifier: Apache-2.0
 *
 * min_max.h -- the smaller and the larger of two unsigned numbers.
 */
#ifndef PAXOS_BASE_MIN_MAX_H
#define PAXOS_BASE_MIN_MAX_H

#include <stdint.h>

static inline uint64_t min_of(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline uint64_t max_of(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

#endif

/* SPDX-License-Identifier: Apache-2.0
 *
 * mix.c -- random choices of sizes, of names, and between reads and writes.
 *
 * The same seed gives the same choices in the same order.  Which client uses which of them
 * depends on the order in which the cell replies.
 */
#include "tools/lockbench/load.h"

#include <stdlib.h>

void rng_seed(struct rng *r, uint32_t seed)
{
    *r = (struct rng){{0x330e, (unsigned short)(seed & 0xffff), (unsigned short)(seed >> 16)}};
}

uint32_t rng_below(struct rng *r, uint64_t limit)
{
    return (uint32_t)(erand48(r->state) * (double)limit);
}

/* ---------------------------------------------------------------------- sizes */

static uint64_t sum_of_shares(const struct sizes *s)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < s->count; i++) {
        sum += s->of[i].share;
    }
    return sum;
}

uint32_t sizes_draw(const struct sizes *s, struct rng *r)
{
    if (s->count == 1) {
        return s->of[0].bytes;
    }
    uint32_t drawn = rng_below(r, sum_of_shares(s)), i = 0;
    while (drawn >= s->of[i].share) {
        drawn -= s->of[i++].share;
    }
    return s->of[i].bytes;
}

uint32_t sizes_largest(const struct sizes *s)
{
    uint32_t largest = 0;
    for (uint32_t i = 0; i < s->count; i++) {
        largest = s->of[i].bytes > largest ? s->of[i].bytes : largest;
    }
    return largest;
}

uint32_t sizes_mean(const struct sizes *s)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < s->count; i++) {
        sum += (uint64_t)s->of[i].bytes * s->of[i].share;
    }
    return (uint32_t)(sum / sum_of_shares(s));
}

/* ---------------------------------------------------------------------- mixed */

/* The first `hot_names` files are the hot ones. */
uint32_t mix_draw_file(const struct settings *s, struct rng *r)
{
    if (s->hot == 0) {
        return rng_below(r, s->names);
    }
    return rng_below(r, 100) < s->hot ? rng_below(r, s->hot_names)
                                      : s->hot_names + rng_below(r, s->names - s->hot_names);
}

bool mix_draw_read(const struct settings *s, struct rng *r)
{
    return rng_below(r, 100) < s->reads;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * values.c -- the bytes that clients write.
 *
 * A store skips pages that a write leaves unchanged, so equal values cost less than real ones.
 * A varied value is a random part of a pool of random characters, which takes no time to make.
 */
#include "tools/lockbench/clients.h"

#include <stdlib.h>
#include <string.h>

enum { VARIED_OFFSETS = 64 * 1024 };

static void randomize(char *pool, size_t size)
{
    static const char alphabet[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    struct rng rng;
    /* With --seed, a run would write the values that the previous run has left in the cell. */
    rng_seed(&rng, (uint32_t)bench_now_us());
    for (size_t i = 0; i < size; i++) {
        pool[i] = alphabet[rng_below(&rng, sizeof alphabet - 1)];
    }
}

char *values_new_pool(const struct settings *s)
{
    const size_t size = sizes_largest(&s->value_bytes) + (size_t)VARIED_OFFSETS;
    char *pool = malloc(size);
    if (pool == NULL) {
        bench_fail("not enough memory for a value");
    } else if (s->data == DATA_VARIED) {
        randomize(pool, size);
    } else {
        memset(pool, 'v', size);
    }
    return pool;
}

const char *values_draw(const char *pool, enum data data, struct rng *r)
{
    return data == DATA_VARIED ? pool + rng_below(r, VARIED_OFFSETS) : pool;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * hash_table_malloc.h -- buckets from libc's allocator, for hash tables outside the pure core.
 */
#ifndef PAXOS_BASE_HASH_TABLE_MALLOC_H
#define PAXOS_BASE_HASH_TABLE_MALLOC_H

#include "paxos/base/hash_table.h"

#include <stdlib.h>

static inline void *hash_malloc_allocate(void *context, size_t size)
{
    (void)context;
    return calloc(1, size);
}

static inline void hash_malloc_release(void *context, void *memory, size_t size)
{
    (void)context;
    (void)size;
    free(memory);
}

/* The allocator for hash_table_reserve().  When the table ends, free() its member `first`. */
#define HASH_MALLOC                                                                            \
    ((struct hash_allocator){.allocate = hash_malloc_allocate, .release = hash_malloc_release})

#endif

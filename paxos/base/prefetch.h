/* SPDX-License-Identifier: Apache-2.0
 *
 * prefetch.h -- asks the processor to load an object into its cache, without waiting for it.
 */
#ifndef PAXOS_BASE_PREFETCH_H
#define PAXOS_BASE_PREFETCH_H

#include <stddef.h>

enum { CACHE_LINE = 64 };

/* Accepts NULL. */
static inline void prefetch(const void *object, size_t size)
{
    if (object == NULL || size == 0) {
        return;
    }
    for (size_t at = 0; at < size; at += CACHE_LINE) {
        __builtin_prefetch((const char *)object + at);
    }
    __builtin_prefetch((const char *)object + size - 1);
    __asm__ volatile(""); /* Otherwise gcc drops calls to a function that only prefetches. */
}

#endif

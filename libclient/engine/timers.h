/* SPDX-License-Identifier: Apache-2.0
 *
 * timers.h -- the timers of the engine, in a heap.
 *
 * A timer is a member of the struct that it is for.  Room in the heap is reserved when that
 * struct is created, so setting the timer can't fail later.  Timers due at the same time
 * expire in the order in which they were set.
 */
#ifndef LIBCLIENT_ENGINE_TIMERS_H
#define LIBCLIENT_ENGINE_TIMERS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "paxos/base/heap.h"

#define TIMER_NEVER UINT64_MAX

struct timer {
    struct heap_link by_time;
    uint64_t at_ms;
    uint64_t order;
    int kind; /* Type of the struct that contains it, for the caller. */
};

struct timers {
    struct heap heap;
    size_t reserved; /* Timers with reserved room. */
    size_t capacity;
    uint64_t order;
};

/* False: out of memory. */
bool timers_reserve(struct timers *t);
/* Unsets the timer and releases its room. */
void timers_forget(struct timers *t, struct timer *timer);
void timers_free(struct timers *t);

/* Sets or moves a timer; TIMER_NEVER unsets it. */
void timers_set(struct timers *t, struct timer *timer, uint64_t at_ms);
struct timer *timers_first(const struct timers *t); /* NULL: none. */

static inline bool timer_set(const struct timer *timer)
{
    return timer->by_time.position != 0;
}

#endif
